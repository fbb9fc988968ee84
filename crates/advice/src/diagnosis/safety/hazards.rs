//! Declares the copies that each action can erase, directly or by enabling an election.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use crate::diagnosis::Diagnosis;
use crate::diagnosis::safety::{NO_FAILOVER, SafetyReview};
use crate::remedy::{Action, FailoverOption};
use sim_core::{NodeId, SlotSet};
use sim_scenario::listing::ListedNode;

/// A way to erase keys, or to put them out of the clients' reach.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Hazard {
    /// One copy of the broken shard with this index goes into service, and replaces all others.
    /// Its node claims the slots in its own table, which may not be the listed ones.
    CopySelection(usize),
    /// A quorum forms. Any replica of a failing master may then be elected, however stale it is.
    Elections,
    /// This replica moves to another shard. Until it has synced, it can be elected there with the
    /// keys of its former shard.
    ShardChange(NodeId),
    /// This replica's data replaces its running master's. If both offsets are 0, a replica that has
    /// never synced counts as up to date.
    Handover(NodeId),
    /// The replica at this address starts to enforce its `maxmemory`.
    Eviction(SocketAddr),
    /// The data of these running replicas is replaced by a master's.
    Resync(Vec<NodeId>),
    /// The nodes at the ends of broken links resync or assert their claims. So do nodes that only
    /// seem to be down.
    RestoredLinks,
    /// A master is left without replicas, or these masters gain one. Any replica that has a sibling
    /// may then migrate to another shard, and resync there.
    ReplicaMigration { gaining: Vec<NodeId> },
    /// The files of these stopped nodes are replaced, or the claims in their nodes.conf prevail.
    Rejoin(Vec<NodeId>),
    /// The losers of a dispute delete their keys in its slots, or all keys with their last slot.
    DisputedSlots,
    /// This master takes every slot that it claims from any other owner.
    SlotClaims(NodeId),
    /// The lone node that claims this broken shard also disputes the slots of other shards.
    ForeignClaims(usize),
    /// These slots get an owner, so their keys on any other master are stranded.
    SlotAssignment { slots: Box<SlotSet>, to: Option<SocketAddr> },
    /// A master without slots receives keys, which mix with or replace any that it has.
    SlotlessMaster(SocketAddr, NodeId),
    /// redis-cli and the checks only count the keys of database 0.
    OtherDatabases,
    /// redis-cli closes every open slot, including those with keys that it cannot see.
    OpenSlots,
    /// redis-cli may reassign an open slot before its keys have moved.
    UnmovedKeys,
    /// The marks of a migration from or to this node are cleared, which strands the moved keys.
    MigrationMarks(NodeId),
    /// The input does not show what the action would erase.
    Unknown,
}

impl Hazard {
    pub(super) fn of_reconnection() -> Vec<Hazard> {
        Hazard::with_side_effects(Hazard::RestoredLinks)
    }

    fn of_shard_repair(shard: usize) -> Vec<Hazard> {
        Hazard::with_side_effects(Hazard::CopySelection(shard))
    }

    /// Adds everything that a cluster does by itself once it has more working masters.
    fn with_side_effects(direct: Hazard) -> Vec<Hazard> {
        let migration = Hazard::ReplicaMigration { gaining: Vec::new() };
        vec![direct, migration, Hazard::DisputedSlots, Hazard::Elections]
    }
}

impl SafetyReview<'_> {
    #[deny(clippy::wildcard_enum_match_arm, clippy::match_wildcard_for_single_variants)]
    pub(super) fn hazards(&self, action: &Action) -> Vec<Hazard> {
        match action {
            Action::Failover(replica, FailoverOption::Planned) => {
                self.manual_failover_hazards(*replica)
            }
            Action::Failover(replica, FailoverOption::Force | FailoverOption::Takeover) => {
                let mut hazards = match self.broken_shard_at(*replica) {
                    Some(shard) => Hazard::of_shard_repair(shard),
                    None if self.successors.iter().any(|node| node.address == *replica) => {
                        Vec::new()
                    }
                    None => vec![Hazard::Unknown],
                };
                hazards.push(Hazard::Eviction(*replica));
                hazards
            }
            Action::Start(nodes) => {
                nodes.iter().flat_map(|node| self.start_hazards(*node)).collect()
            }
            Action::Meet { from, .. } => self.meet_hazards(*from),
            Action::Replicate { node, master } => match self.broken_shard_at(*node) {
                Some(shard) => vec![
                    Hazard::CopySelection(shard),
                    Hazard::ReplicaMigration { gaining: vec![*master] },
                ],
                None => self.replicate_hazards(*node, *master),
            },
            Action::ForgetEverywhere { id, .. } => {
                match self.broken_shards.iter().position(|shard| shard.master.id == *id) {
                    // This lowers the quorum. The hazards of its slots come with their assignment.
                    Some(shard) => Hazard::of_shard_repair(shard),
                    None => vec![Hazard::MigrationMarks(*id)],
                }
            }
            Action::AddSlots(master, slots) => self.assignment_hazards(slots, Some(*master)),
            Action::FixUnownedSlots { .. } => self.cluster_fix_hazards(),
            // redis-cli would also offer to assign the slots that have no working owner.
            Action::Fix { .. } if self.has_uncovered_slots() => vec![Hazard::Unknown],
            Action::Fix { .. } if self.may_demote_importer() => vec![Hazard::Unknown],
            Action::Fix { .. } => vec![Hazard::UnmovedKeys],
            Action::MoveKeys { .. } => vec![Hazard::OtherDatabases, Hazard::OpenSlots],
            Action::BumpEpoch(master) => {
                let claims = self.ids_at(*master).into_iter().map(Hazard::SlotClaims);
                // The advice for a dispute also has the operator repair the network.
                let others = if self.broken_shards.is_empty() {
                    Hazard::of_reconnection()
                } else {
                    vec![Hazard::DisputedSlots]
                };
                claims.chain(others).collect()
            }
            Action::Rebalance(_) => {
                let mut hazards = self.slotless_master_hazards(|_| true);
                hazards.extend([
                    Hazard::OtherDatabases,
                    Hazard::ReplicaMigration { gaining: Vec::new() },
                ]);
                hazards
            }
            Action::Resume(_) => vec![Hazard::Unknown],
            Action::ConfigSet { on, name, .. } => self.setting_hazards(on, name),

            // redis-cli only adds a node that is empty.
            Action::AddNode { master, .. } => {
                vec![Hazard::ReplicaMigration { gaining: Vec::from_iter(*master) }]
            }

            Action::Import { .. }
            | Action::Migrate { .. }
            | Action::SetSlotStable(..)
            | Action::SetOwner(..)
            | Action::AwaitPromotion(_)
            | Action::Sleep(_) => Vec::new(),
        }
    }

    fn manual_failover_hazards(&self, address: SocketAddr) -> Vec<Hazard> {
        let mut nodes = self.layout.cluster().nodes.iter();
        let Some(replica) = nodes.find(|node| node.address == address) else {
            return vec![Hazard::Unknown];
        };
        let Some(master) = replica.master() else { return vec![Hazard::Unknown] };

        let siblings =
            self.layout.matching_ids(|node| node.master() == Some(master) && node.id != replica.id);
        vec![
            Hazard::MigrationMarks(master),
            Hazard::Resync(siblings),
            Hazard::Handover(replica.id),
            Hazard::Eviction(address),
        ]
    }

    fn replicate_hazards(&self, address: SocketAddr, master: NodeId) -> Vec<Hazard> {
        let mut hazards = self.slotless_master_hazards(|node| {
            node.address == address && !node.facts.has_unknown_master
        });
        hazards.push(Hazard::Resync(self.layout.with_replicas(&self.ids_at(address))));
        if self.layout.replicas(master).all(|replica| replica.address != address) {
            hazards.push(Hazard::ReplicaMigration { gaining: vec![master] });
        }

        // `master` is still listed as a replica if this step also promotes it.
        let shard = self.layout.node(master).and_then(ListedNode::master).unwrap_or(master);
        let moving = self.layout.matching_ids(|node| {
            node.address == address
                && (node.facts.has_unknown_master
                    || node.master().is_some_and(|former| former != shard))
        });
        hazards.extend(moving.into_iter().map(Hazard::ShardChange));
        hazards
    }

    fn slotless_master_hazards(&self, is_affected: impl Fn(&ListedNode) -> bool) -> Vec<Hazard> {
        let masters = self
            .layout
            .running_masters()
            .filter(|node| node.slots().is_none() && is_affected(node));
        masters.map(|node| Hazard::SlotlessMaster(node.address, node.id)).collect()
    }

    fn start_hazards(&self, address: SocketAddr) -> Vec<Hazard> {
        if let Some(shard) = self.broken_shard_at(address) {
            return Hazard::of_shard_repair(shard);
        }
        let started = self.ids_at(address);

        vec![Hazard::Resync(self.layout.with_replicas(&started)), Hazard::Rejoin(started)]
    }

    fn meet_hazards(&self, from: SocketAddr) -> Vec<Hazard> {
        if let Some((_, id)) = self.input.empty_non_members().find(|(address, _)| *address == from)
        {
            return vec![Hazard::SlotlessMaster(from, id)];
        }
        let Some(index) = self.broken_shard_at(from) else { return Hazard::of_reconnection() };

        let mut hazards = Hazard::of_shard_repair(index);
        hazards.push(Hazard::ForeignClaims(index));
        hazards
    }

    fn assignment_hazards(&self, slots: &SlotSet, to: Option<SocketAddr>) -> Vec<Hazard> {
        let mut hazards = Vec::new();
        for (index, shard) in self.broken_shards.iter().enumerate() {
            if !shard.slots.intersection(slots).is_empty() {
                hazards.extend(Hazard::of_shard_repair(index));
            }
        }
        hazards.push(Hazard::ReplicaMigration { gaining: Vec::new() });
        hazards.push(Hazard::SlotAssignment { slots: Box::new(slots.clone()), to });
        hazards
    }

    /// `--cluster fix` also gives away the slots of every other master that is down, and closes
    /// open slots without restoring their marks.
    fn cluster_fix_hazards(&self) -> Vec<Hazard> {
        if self.broken_shards.len() > 1 || !self.input.open_slots_of_masters().is_empty() {
            return vec![Hazard::Unknown];
        }

        let mut slots = self.input.merged.unowned.clone();
        for shard in self.broken_shards {
            slots.union_with(&shard.slots);
        }
        let mut hazards = self.assignment_hazards(&slots, None);
        hazards.extend([Hazard::OtherDatabases, Hazard::OpenSlots]);
        hazards
    }

    /// Enabling failover is harmless, unless the replica's master is failing or it has just moved.
    fn setting_hazards(&self, on: &[SocketAddr], name: &str) -> Vec<Hazard> {
        let exposed = self.input.replicas_of_failing_masters();
        let is_exposed = exposed.iter().any(|replica| on.contains(&replica.address));
        let has_moved = self
            .earlier_actions
            .iter()
            .any(|action| matches!(action, Action::Replicate { node, .. } if on.contains(node)));
        if name != NO_FAILOVER || is_exposed || has_moved {
            return vec![Hazard::Unknown];
        }
        Vec::new()
    }

    /// A master that gives up its last slot becomes a replica, which erases its imported keys.
    fn may_demote_importer(&self) -> bool {
        let moves = self.input.open_slots_of_masters();
        moves.iter().any(|import| {
            let others = moves.iter().map(|open| open.slot).filter(|slot| *slot != import.slot);
            let others: SlotSet = others.collect();
            let mut owned =
                self.input.migration_peers(import).into_iter().filter_map(ListedNode::slots);
            owned.any(|slots| slots.without(&others).is_empty())
        })
    }

    fn has_uncovered_slots(&self) -> bool {
        let assigns =
            |action| matches!(action, &Action::AddSlots(..) | &Action::FixUnownedSlots { .. });
        let are_assigned =
            self.input.merged.unowned.is_empty() || self.earlier_actions.iter().any(assigns);
        !are_assigned || !self.broken_shards.is_empty()
    }

    fn broken_shard_at(&self, address: SocketAddr) -> Option<usize> {
        self.broken_shards.iter().position(|shard| {
            shard.claimant == Some(address) || shard.copies().any(|node| node.address == address)
        })
    }

    fn ids_at(&self, address: SocketAddr) -> Vec<NodeId> {
        self.layout.matching_ids(|node| node.address == address)
    }
}

impl Diagnosis {
    pub(super) fn election_candidates(&self) -> Vec<&ListedNode> {
        let mut replicas = self.replicas_of_failing_masters();
        replicas.retain(|replica| !replica.nofailover);
        replicas
    }

    /// Returns the running replicas whose master is forgotten, down, or flagged in any listing.
    fn replicas_of_failing_masters(&self) -> Vec<&ListedNode> {
        let flagged = self.entries().filter(|entry| entry.flags.is_failing() || entry.flags.noaddr);
        let mut failing: BTreeSet<NodeId> = flagged.map(|entry| entry.id).collect();
        failing.extend(self.matching_ids(|node| !node.is_up));

        let running = self.cluster().nodes.iter().filter(|node| node.is_up);
        running
            .filter(|node| {
                node.facts.has_unknown_master
                    || node.master().is_some_and(|id| failing.contains(&id))
            })
            .collect()
    }

    pub(super) fn with_replicas(&self, ids: &[NodeId]) -> Vec<NodeId> {
        self.matching_ids(|node| {
            ids.contains(&node.id) || node.master().is_some_and(|id| ids.contains(&id))
        })
    }
}
