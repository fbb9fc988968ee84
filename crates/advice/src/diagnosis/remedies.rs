//! Proposes remedies for the problems of a cluster in which every shard has a master.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use crate::diagnosis::advice::append_new;
use crate::diagnosis::evidence::{entries_for, queried_node};
use crate::diagnosis::layout::MIN_MASTERS;
use crate::diagnosis::safety::NO_FAILOVER;
use crate::diagnosis::setup::PlaceholderAddress;
use crate::diagnosis::shards::GOSSIP_SECS;
use crate::diagnosis::{Diagnosis, Problem, RemedyKind, spread, stopped_addresses};
use crate::remedy::{Action, FailoverOption};
use sim_core::{NodeId, SharedSort, Slot, SlotSet, majority};
use sim_scenario::listing::{ListedNode, ListedRole};

type ProposedRemedy = Option<(RemedyKind, Vec<Action>)>;

impl Problem {
    /// Returns false for problems that no command resolves.
    pub(crate) fn has_remedies(&self) -> bool {
        !matches!(
            self,
            Problem::Unreachable(_)
                | Problem::BrokenBusLink { .. }
                | Problem::OpenSlotOnReplica(..)
                | Problem::Loading(_)
                | Problem::LinkDown(_)
                | Problem::WrongOwnAddress(_)
                | Problem::SingleHost(_)
                | Problem::NoSpareReplica(..)
                | Problem::ZoneRisk(_)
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
        // redis-cli also counts the stale entry of a master as unreachable.
        let skips_failed_masters =
            self.has_failed_master() || !self.merged.stale_entries.is_empty();

        let (kind, actions) = match problem {
            // Slots.
            Problem::UnownedSlots(_) => (
                RemedyKind::AssignUnownedSlots,
                vec![Action::FixUnownedSlots { via, skips_failed_masters }],
            ),
            Problem::ConflictingOwners { .. } => (RemedyKind::Wait, self.bump_owner_epochs()),
            Problem::OpenSlots(moves) => {
                let mut actions: Vec<_> =
                    moves.iter().filter_map(|open| self.gather_keys(open)).flatten().collect();
                actions.push(Action::Fix { via, skips_failed_masters });
                (RemedyKind::ClusterFix, actions)
            }
            Problem::SkewedSlots(_) => (RemedyKind::Rebalance, vec![Action::Rebalance(via)]),

            // Quorum.
            Problem::FewMasters(_) => layout.add_masters(via)?,
            Problem::EmptyMasters(_) if layout.shards().count() < MIN_MASTERS => {
                layout.add_masters(via)?
            }
            Problem::MastersOnOneHost { total, .. } => layout.spread_masters(*total)?,

            // Replication.
            Problem::EmptyMasters(nodes) => {
                (RemedyKind::Replicate, layout.attach(layout.running_nodes(nodes)))
            }
            Problem::UnknownMaster(nodes) => {
                (RemedyKind::Replicate, layout.attach(self.running_nodes(nodes)))
            }
            Problem::ChainedReplicas(replicas) => {
                (RemedyKind::Replicate, self.flatten_replica_chains(replicas))
            }
            Problem::NoReplica(masters) => layout.assign_replicas(masters)?,
            Problem::NoFailover(masters) => {
                (RemedyKind::EnableFailover, layout.allow_failover(masters))
            }
            Problem::ReplicasOnMasterHost(master) => {
                layout.rotate_replicas().or_else(|| layout.swap_replicas(*master))?
            }

            // Membership.
            Problem::MissingPeers { .. } => (RemedyKind::Meet, self.meet_missing_peers()),
            Problem::NotJoined(_) => (RemedyKind::Join, self.join_non_members(via, layout)),
            Problem::Down(ids) => {
                let nodes = ids.iter().filter_map(|id| self.node(*id));
                (RemedyKind::Start, vec![Action::Start(nodes.map(|node| node.address).collect())])
            }
            Problem::StaleEntries(ids) => (RemedyKind::Forget, self.forget_stale_entries(via, ids)),
            Problem::LostAddress(id) => {
                let mut actions = layout.attach(self.live_replicas(*id));
                actions.push(Action::ForgetEverywhere { via, id: *id });
                (RemedyKind::Forget, actions)
            }
            _ => return None,
        };

        if actions.is_empty() {
            return None;
        }
        Some((kind, actions))
    }

    /// Promotes replicas, so that a majority of the `total` masters survives the loss of any host.
    fn spread_masters(&self, total: usize) -> ProposedRemedy {
        let max_per_host = total - majority(total);
        let replicas = spread::promotions(self, max_per_host)?;

        let failovers = replicas
            .iter()
            .map(|replica| Action::Failover(replica.address, FailoverOption::Planned));
        let waits = replicas.iter().map(|replica| Action::AwaitPromotion(replica.address));
        Some((RemedyKind::FailOver, failovers.chain(waits).collect()))
    }

    /// Settles all disputes in one remedy.
    fn bump_owner_epochs(&self) -> Vec<Action> {
        let mut actions = Vec::new();
        for problem in self.disagreements() {
            if let Problem::ConflictingOwners { slots, .. } = problem
                && let Some(owner) = self.owner_of(&slots)
            {
                append_new(&mut actions, &[Action::BumpEpoch(owner.address)]);
            }
        }
        actions
    }

    /// Introduces every node that lacks peers to one of them, in one remedy.
    fn meet_missing_peers(&self) -> Vec<Action> {
        let mut actions = Vec::new();
        for problem in self.disagreements() {
            if let Problem::MissingPeers { queried: Some(queried), unknown } = problem
                && let Some(from) = self.node(queried)
                && let Some(to) = self.running_nodes(&unknown).next()
            {
                actions.push(Action::Meet { from: from.address, to: to.address });
            }
        }
        if !actions.is_empty() {
            actions.push(Action::Sleep(GOSSIP_SECS));
        }
        actions
    }

    /// Attaches each replica directly to the master of its shard.
    fn flatten_replica_chains(&self, replicas: &[NodeId]) -> Vec<Action> {
        let mut actions = Vec::new();
        for replica in self.running_nodes(replicas) {
            if let Some(master) = replica.master() {
                actions.push(Action::Replicate { node: replica.address, master });
            }
        }
        actions
    }

    fn allow_failover(&self, masters: &[NodeId]) -> Vec<Action> {
        let replicas = self.nofailover_replicas(masters);
        let on = self.running_nodes(&replicas).map(|node| node.address).collect();
        vec![Action::ConfigSet { on, name: NO_FAILOVER, value: "no".to_owned() }]
    }

    fn forget_stale_entries(&self, via: SocketAddr, ids: &[NodeId]) -> Vec<Action> {
        // The ID of a handshake is temporary, and only known to the node that lists it.
        ids.iter()
            .filter(|&&id| entries_for(&self.views, id).any(|entry| !entry.flags.handshake))
            .map(|&id| Action::ForgetEverywhere { via, id })
            .collect()
    }

    /// Returns the remedy to try if the proposal fails. Newer versions count no keys in slots that
    /// a node does not own, so `--cluster fix` would pick a master at random.
    pub(super) fn fallback(&self, problem: &Problem) -> ProposedRemedy {
        let Problem::UnownedSlots(_) = problem else { return None };
        let owners = self.former_owners();
        if owners.is_empty() {
            return None;
        }

        let actions =
            owners.into_iter().map(|(master, slots)| Action::AddSlots(master, Box::new(slots)));
        Some((RemedyKind::AddSlots, actions.collect()))
    }

    /// Groups the unowned slots by the master that is most likely to have owned them last.
    pub(super) fn former_owners(&self) -> BTreeMap<SocketAddr, SlotSet> {
        let mut owners: BTreeMap<SocketAddr, SlotSet> = BTreeMap::new();
        for (first, last) in self.merged.unowned.runs() {
            if let Some(owner) = self.former_owner(first, last) {
                let range: SlotSet = first.up_to(last).collect();
                owners.entry(owner.address).or_default().union_with(&range);
            }
        }
        owners
    }

    /// Guesses the last owner of a range of unowned slots.
    fn former_owner(&self, first: Slot, last: Slot) -> Option<&ListedNode> {
        // One of the listings may still show the owner.
        for entry in self.entries().filter(|entry| entry.slots.contains(first)) {
            if let Some(master) = self.running_masters().find(|master| master.id == entry.id) {
                return Some(master);
            }
        }

        // A large range probably belonged to a master that is now empty.
        if let Some(empty) = self.running_masters().find(|master| master.slots().is_none())
            && self.is_shard_sized(&first.up_to(last).collect())
        {
            return Some(empty);
        }

        // Otherwise, pick the owner of a neighbouring slot.
        let previous = first.number().checked_sub(1).and_then(Slot::new);
        let next = Slot::new(last.number() + 1);
        previous.into_iter().chain(next).find_map(|slot| self.owner_of_slot(slot))
    }

    /// Returns the owner of the first of `slots`.
    pub(super) fn owner_of(&self, slots: &SlotSet) -> Option<&ListedNode> {
        self.owner_of_slot(slots.iter().next()?)
    }

    pub(super) fn owner_of_slot(&self, slot: Slot) -> Option<&ListedNode> {
        self.shards().find(|node| node.slots().is_some_and(|slots| slots.contains(slot)))
    }

    pub(super) fn running_nodes<'a>(
        &'a self,
        ids: &'a [NodeId],
    ) -> impl Iterator<Item = &'a ListedNode> {
        ids.iter().filter_map(|id| self.node(*id)).filter(|node| node.is_up)
    }

    fn attach<'a>(&self, nodes: impl Iterator<Item = &'a ListedNode>) -> Vec<Action> {
        self.distribute_replicas(nodes.map(|node| (node.address, Some(node.machine()))))
    }

    /// Makes each node a replica of the master with the fewest replicas, preferably on another
    /// machine.
    fn distribute_replicas(
        &self,
        nodes: impl Iterator<Item = (SocketAddr, Option<String>)>,
    ) -> Vec<Action> {
        let mut replica_counts: Vec<_> =
            self.shards().map(|master| (master, self.live_replicas(master.id).count())).collect();

        let mut actions = Vec::new();
        for (node, machine) in nodes {
            let best = replica_counts.iter_mut().min_by_key(|(master, count)| {
                let shares_machine = Some(master.machine()) == machine;
                (shares_machine, *count)
            });
            if let Some((master, count)) = best {
                *count += 1;
                actions.push(Action::Replicate { node, master: master.id });
            }
        }
        actions
    }

    /// Joins the empty outsiders. One that claims slots would compete with their owner.
    fn join_non_members(&self, via: SocketAddr, layout: &Diagnosis) -> Vec<Action> {
        let nodes: Vec<SocketAddr> = self.empty_non_members().map(|(address, _)| address).collect();
        if nodes.is_empty() {
            return Vec::new();
        }

        let mut actions: Vec<_> =
            nodes.iter().map(|&from| Action::Meet { from, to: via }).collect();
        actions.push(Action::Sleep(GOSSIP_SECS));
        actions.extend(layout.distribute_replicas(nodes.into_iter().map(|node| (node, None))));
        actions
    }

    /// Returns the simulated address and the ID of each outsider that claims no slots.
    pub(super) fn empty_non_members(&self) -> impl Iterator<Item = (SocketAddr, NodeId)> {
        self.non_members.iter().enumerate().filter_map(|(number, view)| {
            let id = queried_node(view).filter(|id| self.non_member_claims(*id).is_none())?;
            Some((PlaceholderAddress::NonMember.address(number), id))
        })
    }

    /// Assigns slots to empty masters. Adds a new server if there are not enough of them.
    fn add_masters(&self, via: SocketAddr) -> ProposedRemedy {
        let size = self.running_masters().count();
        let add =
            Action::AddNode { node: PlaceholderAddress::NewServer.address(0), via, master: None };
        match MIN_MASTERS.saturating_sub(size) {
            0 => Some((RemedyKind::Rebalance, vec![Action::Rebalance(via)])),
            1 => Some((
                RemedyKind::AddMaster,
                vec![add, Action::Sleep(GOSSIP_SECS), Action::Rebalance(via)],
            )),
            _ => None,
        }
    }

    /// Finds replicas for `masters`, which have none.
    fn assign_replicas(&self, masters: &[NodeId]) -> ProposedRemedy {
        let actions = self.assign_spare_nodes(masters);
        if !actions.is_empty() {
            return Some((RemedyKind::Replicate, actions));
        }

        // Failed masters without slots were replaced in a failover, and rejoin as replicas.
        if self.has_failed_master() {
            return Some((
                RemedyKind::Start,
                vec![Action::Start(stopped_addresses(self.cluster()))],
            ));
        }

        self.running_nodes(masters).next().map(add_replica)
    }

    /// Gives each of `masters` a spare node on another machine as its replica, while there are any.
    fn assign_spare_nodes(&self, masters: &[NodeId]) -> Vec<Action> {
        let mut spares: Vec<&ListedNode> =
            self.cluster().nodes.iter().filter(|node| node.is_up && self.is_spare(node)).collect();
        // Use empty masters before taking replicas from other shards.
        spares.shared_sort_by_key(|node| node.master().is_some());

        let mut actions = Vec::new();
        for master in self.running_nodes(masters) {
            let Some(index) = spares.iter().position(|node| node.machine() != master.machine())
            else {
                continue;
            };
            let spare = spares.remove(index);
            actions.push(Action::Replicate { node: spare.address, master: master.id });

            // Take at most one replica from each master.
            if let Some(donor) = spare.master() {
                spares.retain(|node| node.master() != Some(donor));
            }
        }
        actions
    }

    fn is_spare(&self, node: &ListedNode) -> bool {
        match &node.role {
            ListedRole::Master(slots) => slots.is_empty() && !self.has_replicas(node.id),
            ListedRole::ReplicaOf(master) => {
                self.live_replicas(*master).count() > self.min_replicas().max(1)
            }
        }
    }

    /// Passes one replica of each master that shares a machine with its replicas to another such
    /// master. Returns `None` if more than half of them are on one machine.
    fn rotate_replicas(&self) -> ProposedRemedy {
        let mut replicas: Vec<&ListedNode> = self
            .shards()
            .filter(|master| self.shares_host_with_all_replicas(master))
            .filter_map(|master| self.live_replicas(master.id).next())
            .collect();
        replicas.shared_sort_by_key(|replica| replica.machine());

        // A shift by the size of the largest group takes every replica out of its own group.
        let shift = replicas.chunk_by(|a, b| a.machine() == b.machine()).map(<[_]>::len).max()?;
        if shift * 2 > replicas.len() {
            return None;
        }

        let mut actions = Vec::new();
        for (replica, next) in replicas.iter().zip(replicas.iter().cycle().skip(shift)) {
            actions.push(Action::Replicate { node: replica.address, master: next.master()? });
        }
        Some((RemedyKind::Replicate, actions))
    }

    /// Separates `master` from a replica on the same machine, by swapping replicas with another
    /// master.
    fn swap_replicas(&self, master: NodeId) -> ProposedRemedy {
        let master = self.node(master)?;
        let local = self.live_replicas(master.id).next()?;

        for partner in self.shards().filter(|partner| partner.machine() != local.machine()) {
            let mut replicas = self.live_replicas(partner.id);
            if let Some(remote) = replicas.find(|replica| replica.machine() != master.machine()) {
                let actions = vec![
                    Action::Replicate { node: remote.address, master: master.id },
                    Action::Replicate { node: local.address, master: partner.id },
                ];
                return Some((RemedyKind::Replicate, actions));
            }
        }
        Some(add_replica(master))
    }
}

fn add_replica(master: &ListedNode) -> (RemedyKind, Vec<Action>) {
    let node = PlaceholderAddress::NewServer.address(0);
    let via = master.address;
    (RemedyKind::AddNode, vec![Action::AddNode { node, via, master: Some(master.id) }])
}
