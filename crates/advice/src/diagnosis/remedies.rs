//! Proposes remedies for the problems of a cluster in which every shard has a master.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use crate::diagnosis::evidence::author;
use crate::diagnosis::layout::MIN_MASTERS;
use crate::diagnosis::shards::GOSSIP_SECS;
use crate::diagnosis::staging::StandIn;
use crate::diagnosis::{Diagnosis, Problem, RemedyKind, spread};
use crate::remedy::{Action, FailoverMode};
use sim_scenario::listing::{ListedNode, ListedRole};
use sim_store::id::NodeId;
use sim_store::rules::majority;
use sim_store::slot::{Slot, SlotSet};

type ProposedRemedy = Option<(RemedyKind, Vec<Action>)>;

impl Problem {
    /// Returns false for problems that no command resolves.
    pub(crate) fn has_remedies(&self) -> bool {
        !matches!(
            self,
            Problem::Unreachable(_)
                | Problem::CutLink { .. }
                | Problem::OpenOnReplica(..)
                | Problem::Loading(_)
                | Problem::LinkDown(_)
                | Problem::OwnAddress(_)
                | Problem::OneHost(_)
                | Problem::Zone(_)
        )
    }
}

impl Diagnosis {
    /// Returns true if a master is down, including one that has been replaced.
    pub(super) fn has_failed_master(&self) -> bool {
        self.cluster().nodes.iter().any(|node| !node.is_up && node.master().is_none())
    }

    /// Returns an untested remedy. `layout` is the cluster after the earlier remedies of the plan.
    pub(super) fn proposal(&self, problem: &Problem, layout: &Diagnosis) -> ProposedRemedy {
        let via = self.entry_point()?;
        let skips_failed_masters = self.has_failed_master();
        Some(match problem {
            Problem::Unowned(_) => {
                (RemedyKind::Cover, vec![Action::Cover { via, skips_failed_masters }])
            }
            Problem::TwoOwners { slots, .. } => {
                (RemedyKind::Wait, vec![Action::BumpEpoch(self.owner_of(slots)?.address)])
            }
            Problem::Stranger { asked, unknown } => {
                let from = self.node((*asked)?)?.address;
                let to = self.node(*unknown.first()?)?.address;
                (RemedyKind::Meet, vec![Action::Meet { from, to }, Action::Sleep(GOSSIP_SECS)])
            }
            Problem::OpenSlots(moves) => {
                let mut actions: Vec<Action> =
                    moves.iter().flat_map(|it| self.reopen(it)).collect();
                actions.push(Action::Fix { via, skips_failed_masters });
                (RemedyKind::Fix, actions)
            }
            Problem::Chained(replicas) => {
                let attach = |it: &ListedNode| {
                    Some(Action::Replicate { node: it.address, master: it.master()? })
                };
                (RemedyKind::Replicate, self.running(replicas).filter_map(attach).collect())
            }
            Problem::Orphans(nodes) => (RemedyKind::Replicate, layout.attach(self.running(nodes))),
            Problem::Outsiders(_) => (RemedyKind::Join, self.join_outsiders(via, layout)),
            Problem::Skewed(_) => (RemedyKind::Rebalance, vec![Action::Rebalance(via)]),
            Problem::FewMasters(_) => layout.more_masters(via)?,
            Problem::MastersOnOneHost { of, .. } => {
                let replicas = spread::promotions(layout, of - majority(*of))?;
                let promote =
                    |it: &&ListedNode| Action::Failover(it.address, FailoverMode::Planned);
                let wait = replicas.iter().map(|it| Action::AwaitPromotion(it.address));
                (RemedyKind::FailOver, replicas.iter().map(promote).chain(wait).collect())
            }
            Problem::NoReplica(masters) => layout.give_replicas(masters)?,
            Problem::NoFailover(masters) => {
                let replicas = layout.held_back(masters);
                let on = layout.running(&replicas).map(|node| node.address).collect();
                let (name, value) = ("cluster-replica-no-failover", "no".to_owned());
                (RemedyKind::Allow, vec![Action::ConfigSet { on, name, value }])
            }
            Problem::ReplicasOnItsHost(master) => layout.swap_replicas(*master)?,
            Problem::Down(ids) => {
                let nodes = ids.iter().filter_map(|id| self.node(*id));
                (RemedyKind::Start, vec![Action::Start(nodes.map(|it| it.address).collect())])
            }
            Problem::Empty(_) if layout.shards().count() < MIN_MASTERS => {
                layout.more_masters(via)?
            }
            Problem::Empty(nodes) => (RemedyKind::Replicate, layout.attach(layout.running(nodes))),
            Problem::Leftovers(ids) => {
                let forget = |id: &NodeId| Action::ForgetEverywhere { via, id: *id };
                // The ID of a handshake is temporary, and only known to the node that lists it.
                let is_real =
                    |id: &&NodeId| self.entries().any(|it| it.id == **id && !it.flags.handshake);
                (RemedyKind::Forget, ids.iter().filter(is_real).map(forget).collect())
            }
            Problem::LostAddress(id) => {
                let mut actions = layout.attach(self.replicas(*id).filter(|node| node.is_up));
                actions.push(Action::ForgetEverywhere { via, id: *id });
                (RemedyKind::Forget, actions)
            }
            _ => return None,
        })
        .filter(|(_, actions)| !actions.is_empty())
    }

    /// Returns the remedy to try if the proposal fails. Newer versions count no keys in slots that
    /// a node does not own, so `--cluster fix` would pick a master at random.
    pub(super) fn fallback(&self, problem: &Problem) -> ProposedRemedy {
        let Problem::Unowned(_) = problem else { return None };
        let assign = |(master, slots)| Action::AddSlots(master, Box::new(slots));
        let actions: Vec<Action> = self.former_owners().into_iter().map(assign).collect();
        (!actions.is_empty()).then_some((RemedyKind::AddSlots, actions))
    }

    /// Guesses the last owner of each range of unowned slots: the one in any listing, an empty master
    /// if the range is large, or else the owner of a neighbouring slot.
    pub(super) fn former_owners(&self) -> BTreeMap<SocketAddr, SlotSet> {
        let mut owners: BTreeMap<SocketAddr, SlotSet> = BTreeMap::new();
        let masters = || self.cluster().nodes.iter().filter(|it| it.is_up && it.master().is_none());
        for (first, last) in self.survey.unowned.runs() {
            let range: SlotSet = first.up_to(last).collect();
            let listed = self.entries().filter(|it| it.slots.contains(first));
            let listed = listed.filter_map(|entry| masters().find(|it| it.id == entry.id));
            let empty = masters().filter(|it| it.slots().is_none() && self.is_shard_sized(&range));
            let neighbours = [first.number().checked_sub(1), Some(last.number() + 1)];
            let neighbours = neighbours.into_iter().flatten().filter_map(Slot::new);
            let neighbours =
                neighbours.filter_map(|slot| self.owner_of(&[slot].into_iter().collect()));
            if let Some(owner) = listed.chain(empty).chain(neighbours).next() {
                owners.entry(owner.address).or_default().union_with(&range);
            }
        }
        owners
    }

    pub(super) fn owner_of(&self, slots: &SlotSet) -> Option<&ListedNode> {
        let slot = slots.iter().next()?;
        self.shards().find(|node| node.slots().is_some_and(|slots| slots.contains(slot)))
    }

    fn running<'a>(&'a self, ids: &'a [NodeId]) -> impl Iterator<Item = &'a ListedNode> {
        ids.iter().filter_map(|id| self.node(*id)).filter(|node| node.is_up)
    }

    fn attach<'a>(&self, nodes: impl Iterator<Item = &'a ListedNode>) -> Vec<Action> {
        self.distribute(nodes.map(|node| (node.address, Some(node.machine()))))
    }

    /// Makes each node a replica of the master with the fewest replicas, preferably on another
    /// machine.
    fn distribute(&self, nodes: impl Iterator<Item = (SocketAddr, Option<String>)>) -> Vec<Action> {
        let count = |master: &ListedNode| self.replicas(master.id).filter(|it| it.is_up).count();
        let mut masters: Vec<_> = self.shards().map(|master| (master, count(master))).collect();
        let attach = |(node, machine): (SocketAddr, Option<String>)| {
            let best = masters
                .iter_mut()
                .min_by_key(|(it, count)| (Some(it.machine()) == machine, *count));
            let (master, count) = best?;
            *count += 1;
            Some(Action::Replicate { node, master: master.id })
        };
        nodes.filter_map(attach).collect()
    }

    /// Joins the empty outsiders. One that claims slots would compete with their owner.
    fn join_outsiders(&self, via: SocketAddr, layout: &Diagnosis) -> Vec<Action> {
        let is_empty = |view| author(view).is_some_and(|id| self.claims_of_outsider(id).is_none());
        let numbers = self.outsiders.iter().enumerate().filter(|(_, view)| is_empty(view));
        let nodes: Vec<_> = numbers.map(|(number, _)| StandIn::Outsider.address(number)).collect();
        let mut actions: Vec<_> =
            nodes.iter().map(|&from| Action::Meet { from, to: via }).collect();
        actions.extend((!nodes.is_empty()).then_some(Action::Sleep(GOSSIP_SECS)));
        actions.extend(layout.distribute(nodes.into_iter().map(|node| (node, None))));
        actions
    }

    /// Assigns slots to empty masters. Adds a new server if there are not enough of them.
    fn more_masters(&self, via: SocketAddr) -> ProposedRemedy {
        let size = self.ids(|node| node.is_up && node.master().is_none()).len();
        let add = Action::AddNode { node: StandIn::NewServer.address(0), via, master: None };
        match MIN_MASTERS.saturating_sub(size) {
            0 => Some((RemedyKind::Rebalance, vec![Action::Rebalance(via)])),
            1 => Some((
                RemedyKind::AddMaster,
                vec![add, Action::Sleep(GOSSIP_SECS), Action::Rebalance(via)],
            )),
            _ => None,
        }
    }

    /// Assigns empty masters and spare replicas to the masters that have no replica.
    fn give_replicas(&self, bare: &[NodeId]) -> ProposedRemedy {
        let is_idle = |node: &&ListedNode| match &node.role {
            ListedRole::Master(slots) => slots.is_empty() && self.replicas(node.id).count() == 0,
            ListedRole::ReplicaOf(master) => {
                self.replicas(*master).filter(|it| it.is_up).count() > 1
            }
        };
        let nodes = || self.cluster().nodes.iter();
        let mut idle: Vec<&ListedNode> =
            nodes().filter(|node| node.is_up).filter(is_idle).collect();
        idle.sort_by_key(|node| node.master().is_some());
        let mut actions = Vec::new();
        for master in self.running(bare) {
            let at = idle.iter().position(|node| node.machine() != master.machine());
            let Some(replica) = at.map(|at| idle.remove(at)) else { continue };
            // Take at most one replica from each master.
            idle.retain(|node| node.master().is_none() || node.master() != replica.master());
            actions.push(Action::Replicate { node: replica.address, master: master.id });
        }
        if !actions.is_empty() {
            return Some((RemedyKind::Replicate, actions));
        }
        // Failed masters without slots were replaced in a failover, and rejoin as replicas.
        let replaced =
            nodes().filter(|it| !it.is_up && it.master().is_none() && it.slots().is_none());
        let replaced: Vec<SocketAddr> = replaced.map(|node| node.address).collect();
        match replaced.is_empty() {
            true => Some(add_replica(self.running(bare).next()?)),
            false => Some((RemedyKind::Start, vec![Action::Start(replaced)])),
        }
    }

    /// Separates `master` from a replica on the same machine, by swapping replicas with another
    /// master.
    fn swap_replicas(&self, master: NodeId) -> ProposedRemedy {
        let master = self.node(master)?;
        let own = self.replicas(master.id).find(|node| node.is_up)?;
        let others = self.shards().filter(|other| other.machine() != own.machine());
        let mut swaps = others.flat_map(|other| self.replicas(other.id).map(move |it| (it, other)));
        let swap =
            swaps.find(|(replica, _)| replica.is_up && replica.machine() != master.machine());
        let Some((replica, other)) = swap else { return Some(add_replica(master)) };
        let attach = |node: &ListedNode, master| Action::Replicate { node: node.address, master };
        Some((RemedyKind::Replicate, vec![attach(replica, master.id), attach(own, other.id)]))
    }
}

fn add_replica(master: &ListedNode) -> (RemedyKind, Vec<Action>) {
    let (node, via) = (StandIn::NewServer.address(0), master.address);
    (RemedyKind::AddNode, vec![Action::AddNode { node, via, master: Some(master.id) }])
}
