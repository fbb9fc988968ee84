//! What helps, for each trouble. Nothing is named here that did not help simulated nodes.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use crate::diagnosis::layout::FEWEST_MASTERS;
use crate::diagnosis::spread;
use crate::diagnosis::trial::RemedyTrial;
use crate::diagnosis::{Diagnosis, Move, Remedy, Trouble, Way};
use sim_scenario::listing::{ListedCluster, ListedNode, ListedRole};
use sim_store::id::NodeId;
use sim_store::rules::majority;

/// How long a node is not met again that was forgotten.
const FORGOTTEN: &str = "wait 61s";
/// How long a new node takes to be known to all.
const SETTLED: &str = "wait 5s";
pub(super) const SERVED: &str = "wait until cluster ok within 3m";
/// Where a server is that has yet to be bought.
const NEWCOMER: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::new(198, 19, 255, 1)), 6_379);

/// A command line for a node.
pub(super) fn tell(node: &ListedNode, command: &str) -> String {
    format!("redis-cli -h {} -p {} {command}", node.address.ip(), node.address.port())
}

impl Diagnosis {
    pub(super) fn remedy(&self, trouble: &Trouble) -> Option<Remedy> {
        match trouble {
            Trouble::NoMajority { down, of } => {
                let missing = majority(*of) - (of - down.len());
                let all = || self.take_over(down, down.len());
                self.take_over(down, missing).or_else(all).or_else(|| self.start(down))
            }
            Trouble::NoHeir(masters) => self.start(&self.with_dead_replicas(masters)),
            Trouble::Down(down) => self.start(down),
            Trouble::NotReplacedYet(down) => self.wait_or_take_over(down),
            Trouble::HeldBack(down) => self.promote(down),
            Trouble::LostAddress(id) => self.find_again(*id),
            Trouble::Unowned(slots) => self.add_slots(slots),
            Trouble::Suspected { asked, suspects } => self.ask_another(*asked, suspects),
            Trouble::TwoOwners { slots, .. } => self.agree(slots),
            Trouble::Stranger { asked, unknown } => self.meet(*asked, unknown),
            Trouble::OpenSlots(moves) => self.fix(moves),
            Trouble::OneHost(_) | Trouble::CutLink { .. } => None,
            Trouble::FewMasters(masters) => self.more_masters(masters),
            Trouble::MastersOnOneHost { host, of, .. } => self.spread(*host, *of),
            Trouble::NoReplica(masters) if self.may_hide_replicas() => {
                self.ask_another(None, masters)
            }
            Trouble::NoReplica(masters) => self.give_replicas(masters),
            Trouble::NoFailover(masters) => self.allow_failover(masters),
            Trouble::ReplicasOnItsHost(master) => self.swap_replicas(*master),
            Trouble::Empty(masters) => self.employ(masters),
            Trouble::Leftovers(nodes) => self.forget(nodes),
        }
    }

    /// The cluster with this trouble alone: other masters run, and all replicas that do.
    fn with_down(&self, down: &[NodeId]) -> ListedCluster {
        let mut cluster = self.cluster().clone();
        for node in &mut cluster.nodes {
            let is_master = node.slots().is_some();
            node.is_up = !down.contains(&node.id) && (node.is_up || is_master);
        }
        cluster
    }

    /// The cluster with all of its nodes running.
    pub(super) fn healthy(&self) -> ListedCluster {
        let mut cluster = self.cluster().clone();
        cluster.nodes.iter_mut().for_each(|node| node.is_up = true);
        cluster
    }

    /// The remedy, if the trial succeeds with its commands.
    pub(super) fn tried(
        &self,
        way: Way,
        commands: Vec<String>,
        cluster: &ListedCluster,
        mut trial: RemedyTrial,
    ) -> Option<Remedy> {
        trial.cure = commands;
        let works = trial.succeeds(cluster, self.version);
        let commands = trial.cure.iter().map(|command| self.printed(command)).collect();
        works.then_some(Remedy { way, commands })
    }

    /// A command with the names that hosts have instead of addresses.
    fn printed(&self, command: &str) -> String {
        // What a scenario calls so is another word in a shell.
        let command = if command == SETTLED { "sleep 5" } else { command };
        let mut command = command.replace(&NEWCOMER.ip().to_string(), "NEW-HOST");
        let mut named: Vec<&ListedNode> = self.cluster().nodes.iter().collect();
        // The longer address first: another one may be its beginning.
        named.sort_by_key(|node| std::cmp::Reverse(node.address.ip().to_string().len()));
        for node in named {
            let called = self.name(node.id);
            let name = if self.survey.lost.contains(&node.id) {
                "ADDRESS"
            } else {
                called.rsplit_once(':').map_or("", |(host, _)| host)
            };
            command =
                command.replace(&node.address.ip().to_string(), name.trim_matches(['[', ']']));
        }
        command
    }

    fn up(&self, id: NodeId) -> Option<&ListedNode> {
        self.node(id).filter(|node| node.is_up)
    }

    /// The replica that is to be promoted: one that takes over by itself, if there is one.
    fn heir(&self, master: NodeId) -> Option<&ListedNode> {
        self.replicas(master).filter(|node| node.is_up).min_by_key(|node| node.never_takes_over)
    }

    /// Lets replicas take over that never do by themselves. The other masters vote.
    fn promote(&self, down: &[NodeId]) -> Option<Remedy> {
        let heirs = down.iter().filter_map(|master| self.heir(*master));
        let commands = heirs.map(|heir| tell(heir, "cluster failover force")).collect();
        let (trouble, goal) = (self.killed(down), vec![SERVED.to_owned()]);
        let trial = RemedyTrial { trouble, goal, ..RemedyTrial::default() };
        self.tried(Way::Promote, commands, &self.with_down(&[]), trial)
    }

    /// Lets replicas take over by themselves. It is tried with one master, if the others are a majority without it.
    fn allow_failover(&self, masters: &[NodeId]) -> Option<Remedy> {
        let replicas = self.held_back(masters);
        let replicas = replicas.iter().filter_map(|id| self.node(*id));
        let command = "config set cluster-replica-no-failover no";
        let commands = replicas.map(|replica| tell(replica, command)).collect();
        let first = masters.first().filter(|_| self.shards().count() >= FEWEST_MASTERS);
        let mut goal = first.map_or_else(Vec::new, |master| self.killed(&[*master]));
        goal.push(SERVED.to_owned());
        let trial = RemedyTrial { goal, ..RemedyTrial::default() };
        self.tried(Way::Allow, commands, &self.healthy(), trial)
    }

    /// Promotes as many replicas as it takes to have a majority of masters again.
    fn take_over(&self, down: &[NodeId], missing: usize) -> Option<Remedy> {
        let heirs: Vec<&ListedNode> =
            down.iter().filter_map(|master| self.heir(*master)).take(missing).collect();
        if heirs.len() < missing {
            return None;
        }
        let commands = heirs.iter().map(|heir| tell(heir, "cluster failover takeover")).collect();
        let (trouble, goal) = (self.killed(down), vec![SERVED.to_owned()]);
        let trial = RemedyTrial { trouble, goal, ..RemedyTrial::default() };
        self.tried(Way::TakeOver, commands, &self.with_down(&[]), trial)
    }

    /// Masters die, and the others notice it. Replicas have their data until then, as in a real cluster.
    fn killed(&self, down: &[NodeId]) -> Vec<String> {
        let nodes =
            down.iter().filter_map(|id| self.node(*id)).map(|node| node.address.to_string());
        vec![format!("kill {}", nodes.collect::<Vec<_>>().join(" ")), "wait 20s".to_owned()]
    }

    /// Replicas take over by themselves, unless something keeps them from it.
    fn wait_or_take_over(&self, down: &[NodeId]) -> Option<Remedy> {
        let (trouble, goal) = (self.killed(down), vec![SERVED.to_owned()]);
        let trial = RemedyTrial { trouble, goal, ..RemedyTrial::default() };
        let forced = self.take_over(down, down.len());
        let by_itself = trial.succeeds(&self.with_down(&[]), self.version);
        let commands = forced.as_ref().map_or_else(Vec::new, |remedy| remedy.commands.clone());
        if by_itself { Some(Remedy { way: Way::Wait, commands }) } else { forced }
    }

    fn start(&self, down: &[NodeId]) -> Option<Remedy> {
        let names =
            || down.iter().filter_map(|id| self.node(*id)).map(|node| node.address.to_string());
        let start = format!("start {}", names().collect::<Vec<_>>().join(" "));
        let mut goal: Vec<String> =
            names().map(|name| format!("wait until all sees {name} ok within 2m")).collect();
        goal.push(SERVED.to_owned());
        let trial = RemedyTrial { trouble: vec![start], goal, ..RemedyTrial::default() };
        self.tried(Way::Start, Vec::new(), &self.with_down(down), trial)
    }

    /// Asks a node that has not been asked yet: a master, or else one that is suspected itself.
    fn ask_another(&self, asked: Option<NodeId>, suspects: &[NodeId]) -> Option<Remedy> {
        let others =
            self.cluster().nodes.iter().filter(|node| node.is_up && Some(node.id) != asked);
        let other =
            others.min_by_key(|node| (suspects.contains(&node.id), node.slots().is_none()))?;
        let commands = vec![self.printed(&tell(other, "cluster nodes"))];
        Some(Remedy { way: Way::Ask, commands })
    }

    /// Introduces a node again whose address was lost.
    fn find_again(&self, id: NodeId) -> Option<Remedy> {
        let speaker =
            self.views.iter().flat_map(|view| &view.entries).find(|entry| entry.flags.myself);
        self.meet(speaker.map(|entry| entry.id), &[id])
    }

    /// Introduces nodes that do not know each other. All that the one knows are on its side.
    fn meet(&self, asked: Option<NodeId>, unknown: &[NodeId]) -> Option<Remedy> {
        let asked = self.node(asked?)?;
        let (there, here): (Vec<&ListedNode>, Vec<&ListedNode>) =
            self.cluster().nodes.iter().partition(|node| unknown.contains(&node.id));
        let other = there.first()?;
        let forget = |from: &[&ListedNode], whom: &[&ListedNode]| -> Vec<String> {
            let each = from.iter().flat_map(|node| {
                whom.iter().map(move |other| tell(node, &format!("cluster forget {}", other.id)))
            });
            each.collect()
        };
        // Replicas do not forget their masters, so these are on the same side, or the trouble is another one.
        let mut trouble = forget(&here, &there);
        trouble.extend(forget(&there, &here));
        trouble.push(FORGOTTEN.to_owned());
        let (ip, port) = (other.address.ip(), other.address.port());
        let command = tell(asked, &format!("cluster meet {ip} {port}"));
        let goal = there
            .iter()
            .map(|node| format!("wait until {} sees {} ok within 2m", asked.address, node.address));
        let trial = RemedyTrial { trouble, goal: goal.collect(), ..RemedyTrial::default() };
        self.tried(Way::Meet, vec![command], &self.healthy(), trial)
    }

    fn fix(&self, moves: &[Move]) -> Option<Remedy> {
        let mut trouble = Vec::new();
        for Move { slot, from, to } in moves {
            let id = |id: &Option<NodeId>| id.and_then(|id| self.node(id));
            let (from, to) = (id(from), id(to));
            let other = |known: &ListedNode| self.shards().find(|node| node.id != known.id);
            let (from, to) = match (from, to) {
                (Some(from), Some(to)) => (from, to),
                (Some(from), None) => (from, other(from)?),
                (None, Some(to)) => (other(to)?, to),
                (None, None) => return None,
            };
            trouble.push(tell(to, &format!("cluster setslot {slot} importing {}", from.id)));
            trouble.push(tell(from, &format!("cluster setslot {slot} migrating {}", to.id)));
        }
        let asked = self.shards().find(|node| node.is_up)?;
        let check = format!("redis-cli --cluster check {}", asked.address);
        let goal = vec![
            SERVED.to_owned(),
            "wait until nodes agree within 1m".to_owned(),
            check,
            "expect not output contains \"slots are open\"".to_owned(),
        ];
        let command = format!("redis-cli --cluster fix {}", asked.address);
        self.tried(
            Way::Fix,
            vec![command],
            &self.healthy(),
            RemedyTrial { trouble, goal, ..RemedyTrial::default() },
        )
    }

    /// Moves so many masters to other hosts that a majority survives the loss of any.
    fn spread(&self, host: IpAddr, of: usize) -> Option<Remedy> {
        let heirs = spread::heirs(self, of.div_ceil(2) - 1)?;
        let commands = heirs.iter().map(|heir| tell(heir, "cluster failover")).collect();
        let goal = ["wait 20s", &format!("kill host {host}"), "wait 20s", SERVED];
        let goal = goal.map(str::to_owned).into();
        self.tried(
            Way::FailOver,
            commands,
            &self.healthy(),
            RemedyTrial { goal, ..RemedyTrial::default() },
        )
    }

    /// Gives slots to masters that have none, or to a server that is not there yet.
    fn more_masters(&self, masters: &[NodeId]) -> Option<Remedy> {
        let asked = self.node(*masters.first()?)?;
        let idle = self
            .cluster()
            .nodes
            .iter()
            .filter(|node| node.is_up && node.master().is_none() && node.slots().is_none());
        let idle = idle.count();
        let rebalance =
            format!("redis-cli --cluster rebalance {} --cluster-use-empty-masters", asked.address);
        let size = |size: usize| {
            vec![
                format!("wait until {} cluster_size {size} within 1m", asked.address),
                SERVED.to_owned(),
            ]
        };
        if masters.len() + idle >= FEWEST_MASTERS {
            let goal = size(masters.len() + idle);
            let trial = RemedyTrial { goal, ..RemedyTrial::default() };
            return self.tried(Way::Rebalance, vec![rebalance], &self.healthy(), trial);
        }
        if masters.len() + idle + 1 < FEWEST_MASTERS {
            return None;
        }
        let add = format!("redis-cli --cluster add-node {NEWCOMER} {}", asked.address);
        let goal = size(FEWEST_MASTERS);
        let trial = RemedyTrial { newcomer: Some(NEWCOMER), goal, ..RemedyTrial::default() };
        // The new node has to be known to all before slots are moved.
        let commands = vec![add, SETTLED.to_owned(), rebalance];
        self.tried(Way::AddMaster, commands, &self.healthy(), trial)
    }

    /// Nodes that have nothing to do, or a master has more than one of, copy the masters without replicas.
    fn give_replicas(&self, bare: &[NodeId]) -> Option<Remedy> {
        let is_idle = |node: &&ListedNode| match &node.role {
            ListedRole::Master(slots) => slots.is_empty() && self.replicas(node.id).count() == 0,
            ListedRole::ReplicaOf(master) => self.replicas(*master).count() > 1,
        };
        let idle = self.cluster().nodes.iter().filter(|node| node.is_up).filter(is_idle);
        let mut idle: Vec<&ListedNode> = idle.collect();
        let mut pairs = Vec::new();
        for master in bare.iter().filter_map(|id| self.node(*id)) {
            let at = idle.iter().position(|node| node.address.ip() != master.address.ip());
            let Some(at) = at else { continue };
            let replica = idle.remove(at);
            // Of the replicas of a master one stays.
            idle.retain(|node| node.master().is_none() || node.master() != replica.master());
            pairs.push((replica, master));
        }
        if pairs.is_empty() {
            if let Some(remedy) = self.welcome_back(bare) {
                return Some(remedy);
            }
            return self.add_node(self.node(*bare.first()?)?);
        }
        self.replicate(&pairs)
    }

    /// A master that is down and has no slots had some before a replica took over. It comes back as a replica.
    fn welcome_back(&self, bare: &[NodeId]) -> Option<Remedy> {
        let mut cluster = self.healthy();
        let (mut start, mut goal) = (Vec::new(), Vec::new());
        let is_gone = |node: &&mut ListedNode| {
            node.master().is_none() && node.slots().is_none() && self.up(node.id).is_none()
        };
        for (node, master) in cluster.nodes.iter_mut().filter(is_gone).zip(bare) {
            node.role = ListedRole::ReplicaOf(*master);
            node.is_up = false;
            start.push(node.address.to_string());
            goal.push(format!(
                "wait until {} info master_link_status = up within 2m",
                node.address
            ));
        }
        if start.len() < bare.len() {
            return None;
        }
        let trouble = vec![format!("start {}", start.join(" "))];
        let trial = RemedyTrial { trouble, goal, ..RemedyTrial::default() };
        self.tried(Way::Start, Vec::new(), &cluster, trial)
    }

    fn replicate(&self, pairs: &[(&ListedNode, &ListedNode)]) -> Option<Remedy> {
        let command = |(replica, master): &(&ListedNode, &ListedNode)| {
            tell(replica, &format!("cluster replicate {}", master.id))
        };
        let linked = |(replica, _): &(&ListedNode, &ListedNode)| {
            format!("wait until {} info master_link_status = up within 1m", replica.address)
        };
        let goal = pairs.iter().map(linked).chain([SERVED.to_owned()]).collect();
        let commands = pairs.iter().map(command).collect();
        self.tried(
            Way::Replicate,
            commands,
            &self.healthy(),
            RemedyTrial { goal, ..RemedyTrial::default() },
        )
    }

    fn add_node(&self, master: &ListedNode) -> Option<Remedy> {
        let command = format!(
            "redis-cli --cluster add-node {NEWCOMER} {} --cluster-slave --cluster-master-id {}",
            master.address, master.id
        );
        let goal = vec![
            format!("wait until {NEWCOMER} info master_link_status = up within 1m"),
            SERVED.to_owned(),
        ];
        let trial = RemedyTrial { newcomer: Some(NEWCOMER), goal, ..RemedyTrial::default() };
        self.tried(Way::AddNode, vec![command], &self.healthy(), trial)
    }

    /// A replica of another master on another host changes places with one of its own.
    fn swap_replicas(&self, master: NodeId) -> Option<Remedy> {
        let master = self.node(master)?;
        let own = self.replicas(master.id).find(|node| node.is_up)?;
        let others = self.shards().filter(|other| other.address.ip() != own.address.ip());
        let mut swaps =
            others.flat_map(|other| self.replicas(other.id).map(move |replica| (replica, other)));
        let swap =
            swaps.find(|(replica, _)| replica.is_up && replica.address.ip() != master.address.ip());
        match swap {
            Some((replica, other)) => self.replicate(&[(replica, master), (own, other)]),
            None => self.add_node(master),
        }
    }

    /// Lets masters without slots be replicas, or gives them slots if there are too few others.
    fn employ(&self, empty: &[NodeId]) -> Option<Remedy> {
        let masters: Vec<NodeId> = self.shards().map(|node| node.id).collect();
        if masters.len() < FEWEST_MASTERS {
            return self.more_masters(&masters);
        }
        let few = |master: &&ListedNode| self.replicas(master.id).count();
        let pairs = empty.iter().filter_map(|id| {
            let node = self.up(*id)?;
            let mut elsewhere =
                self.shards().filter(|master| master.address.ip() != node.address.ip()).peekable();
            let master = match elsewhere.peek() {
                Some(_) => elsewhere.min_by_key(few)?,
                None => self.shards().min_by_key(few)?,
            };
            Some((node, master))
        });
        self.replicate(&pairs.collect::<Vec<_>>())
    }

    fn forget(&self, nodes: &[NodeId]) -> Option<Remedy> {
        let asked = self.shards().find(|node| node.is_up)?;
        let mut cluster = self.healthy();
        let mut goal = Vec::new();
        for (id, port) in nodes.iter().zip(7_001..) {
            let address = SocketAddr::new(NEWCOMER.ip(), port);
            goal.push(format!("wait until all sees {address} unknown within 1m"));
            let role = ListedRole::Master(Box::default());
            let like = asked.clone();
            cluster.nodes.push(ListedNode {
                id: *id,
                address,
                role,
                is_up: false,
                host_name: None,
                ..like
            });
        }
        let command =
            |id: &NodeId| format!("redis-cli --cluster call {} cluster forget {id}", asked.address);
        let commands = nodes.iter().map(command).collect();
        self.tried(Way::Forget, commands, &cluster, RemedyTrial { goal, ..RemedyTrial::default() })
    }
}
