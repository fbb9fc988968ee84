//! The state of the cluster while a log is replayed.

use std::collections::{BTreeMap, BTreeSet};

use crate::trigger::elections::ElectionHistory;
use crate::trigger::members::MemberHistory;
use crate::trigger::slots::MigrationHistory;
use crate::trigger::{IssueTrigger, Triggers};
use sim_core::{NodeIx, Span, Time};
use sim_engine::{Fault, NodeNo, Path, Paths, RecordPayload, Site, View};
use sim_node::{AdminCommand, NodeRole, Notice, SwitchCause};

/// The reason why a replica has not synced with its current master.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum UnsyncedReason {
    Started,
    Demoted,
    /// It executed CLUSTER REPLICATE.
    ReplicateCommand,
    Migrated,
    /// It followed the master of its master into another shard, but that chain no longer existed.
    FollowedStaleChain,
    /// It followed a new master of its own accord, usually after a failover.
    FollowedNewMaster,
}

#[derive(Debug, Clone, Default)]
pub(super) struct NodeHistory {
    /// True once the process has published the view that it started with.
    pub(super) has_initial_view: bool,
    pub(super) is_restarted: bool,
    pub(super) unsynced_reason: Option<UnsyncedReason>,
    /// The cause of the role change that the node is about to publish.
    pending_unsynced_reason: Option<UnsyncedReason>,
    /// True if the role change that the node is about to publish flattens a chain of replicas.
    is_flattening_chain: bool,
    /// The node that has taken over from this one, while this one still acts as a master.
    pub(super) successor: Option<NodeNo>,
    /// The shards that the node has belonged to, ending with the current one. A shard is named
    /// after its first master.
    shards: Vec<NodeNo>,
}

/// The state that all detectors share. They see it as it was before the current event.
pub(super) struct DetectorContext {
    pub(super) now: Time,
    pub(super) view: View,
    paths: Paths,
    /// The paths on which messages are being held back.
    held_paths: BTreeSet<(NodeNo, NodeNo)>,
    /// For each path, the time of the last fault or repair before which it was cut.
    restored_at: BTreeMap<(Site, Site), Time>,
    nodes: Vec<NodeHistory>,
    /// The triggers so far, each with its shard if it is local to one.
    fired_triggers: BTreeSet<(IssueTrigger, Option<NodeNo>)>,
}

pub(super) struct ClusterHistory {
    cluster: DetectorContext,
    elections: ElectionHistory,
    migrations: MigrationHistory,
    members: MemberHistory,
}

impl ClusterHistory {
    pub(super) fn new(size: usize) -> ClusterHistory {
        let node = |number| NodeHistory { shards: vec![NodeNo(number)], ..NodeHistory::default() };
        let cluster = DetectorContext {
            now: Time(0),
            view: View::default(),
            paths: Paths::new(size as u32),
            held_paths: BTreeSet::new(),
            restored_at: BTreeMap::new(),
            nodes: (0..size as u32).map(node).collect(),
            fired_triggers: BTreeSet::new(),
        };
        ClusterHistory {
            cluster,
            elections: ElectionHistory::new(size),
            migrations: MigrationHistory::default(),
            members: MemberHistory::new(size),
        }
    }

    pub(super) fn replay(&mut self, at: Time, event: &RecordPayload<'_>) {
        let cluster = &mut self.cluster;
        cluster.now = at;
        match *event {
            RecordPayload::Notice { node, ref notice } => {
                self.members.on_notice(cluster, node, notice);
                if cluster.node(node).has_initial_view {
                    self.elections.on_notice(cluster, node, notice);
                    self.migrations.on_notice(cluster, node, notice);
                }
            }
            _ => {
                self.elections.on_process_event(cluster, event);
                self.members.on_process_event(cluster, event);
            }
        }
        cluster.apply(event);
    }

    /// Adds the triggers that describe the final state, and returns those that concern `nodes`.
    pub(super) fn finish(mut self, until: Option<Time>, nodes: &[NodeNo]) -> Triggers {
        let cluster = &mut self.cluster;
        cluster.now = until.unwrap_or(cluster.now);
        self.elections.finish(cluster);
        self.members.finish(cluster);
        if until.is_none() {
            self.members.check_earlier_restarts(cluster);
        }
        let is_affected = |shard: NodeNo| {
            nodes.is_empty() || nodes.iter().any(|&node| cluster.node(node).shards.contains(&shard))
        };
        let fired =
            cluster.fired_triggers.iter().filter(|(_, shard)| shard.is_none_or(is_affected));
        fired.map(|&(trigger, _)| trigger).collect()
    }
}

impl DetectorContext {
    /// Records a trigger in the shard of `node`.
    pub(super) fn fire(&mut self, trigger: IssueTrigger, node: NodeNo) {
        self.fired_triggers.insert((trigger, Some(self.shard(node))));
    }

    /// Records a trigger that can affect any shard.
    pub(super) fn fire_cluster_wide(&mut self, trigger: IssueTrigger) {
        self.fired_triggers.insert((trigger, None));
    }

    /// Discards a trigger in the shard of `node`.
    pub(super) fn retract(&mut self, trigger: IssueTrigger, node: NodeNo) {
        self.fired_triggers.remove(&(trigger, Some(self.shard(node))));
    }

    /// Discards the triggers that describe the previous promotion in the shard of `node`. Once the
    /// shard's data has changed hands again, that promotion does not explain a loss.
    pub(super) fn drop_promotion_triggers(&mut self, node: NodeNo) {
        for trigger in [
            IssueTrigger::SiblingOffsetUnknown,
            IssueTrigger::LowerRankWins,
            IssueTrigger::LiveMasterReplaced,
            IssueTrigger::ForcedFailover,
            IssueTrigger::UnsyncedPromotionAfterStart,
            IssueTrigger::UnsyncedPromotionAfterDemotion,
            IssueTrigger::UnsyncedPromotionAfterReplicate,
            IssueTrigger::UnsyncedPromotionAfterMigration,
            IssueTrigger::UnsyncedPromotionAfterStaleChain,
            IssueTrigger::UnsyncedPromotionWithoutRival,
            IssueTrigger::RestartAfterFail,
        ] {
            self.retract(trigger, node);
        }
    }

    pub(super) fn all_nodes(&self) -> impl Iterator<Item = NodeNo> + use<> {
        (0..self.nodes.len() as u32).map(NodeNo)
    }

    pub(super) fn node(&self, node: NodeNo) -> &NodeHistory {
        &self.nodes[node.index()]
    }

    pub(super) fn shard(&self, node: NodeNo) -> NodeNo {
        self.node(node).shards.last().copied().unwrap_or(node)
    }

    /// Returns true if the last master that `node` began to follow is in another shard than `node` was.
    pub(super) fn has_changed_shard(&self, node: NodeNo) -> bool {
        self.node(node).shards.last_chunk().is_some_and(|[before, now]| before != now)
    }

    /// Returns the other replicas in the shard of `node`, including those that are down.
    pub(super) fn siblings(&self, node: NodeNo) -> Vec<NodeNo> {
        let is_sibling = |&other: &NodeNo| {
            other != node && self.is_replica(other) && self.shard(other) == self.shard(node)
        };
        self.all_nodes().filter(is_sibling).collect()
    }

    pub(super) fn is_replica(&self, node: NodeNo) -> bool {
        matches!(self.view.node(node).role(), NodeRole::Replica(_))
    }

    /// Returns true if the node with this ID is a replica in its own view.
    pub(super) fn is_replica_id(&self, id: NodeIx) -> bool {
        self.view.named(id).is_some_and(|node| self.is_replica(node))
    }

    /// Returns true if `node` still acts as a master although another node has taken over.
    pub(super) fn is_replaced(&self, node: NodeNo) -> bool {
        self.node(node).successor.is_some()
    }

    pub(super) fn master_of(&self, node: NodeNo) -> Option<NodeIx> {
        match self.view.node(node).role() {
            NodeRole::Replica(master) => master,
            NodeRole::Master | NodeRole::Unknown => None,
        }
    }

    /// Returns true if `node` follows a master that, in its view, has failed and has no slots.
    pub(super) fn follows_failed_empty_master(&self, node: NodeNo) -> bool {
        let view = self.view.node(node);
        self.master_of(node)
            .is_some_and(|master| view.marks_failed(master) && !view.owns_slots(master))
    }

    /// Returns true if `node` owns slots in its own view.
    pub(super) fn claims_slots(&self, node: NodeNo) -> bool {
        let view = self.view.node(node);
        view.id().is_some_and(|id| view.owns_slots(id))
    }

    /// Returns the masters with slots that have not been replaced, including those that are down.
    pub(super) fn slot_owners(&self) -> Vec<NodeNo> {
        self.all_nodes()
            .filter(|&node| self.claims_slots(node) && !self.is_replaced(node))
            .collect()
    }

    pub(super) fn responsive_nodes(&self) -> impl Iterator<Item = NodeNo> {
        self.all_nodes().filter(|&node| self.is_up(node))
    }

    /// Returns true if `node` is connected to all owners and to `observer`, as far as they are up.
    pub(super) fn reaches_owners_and_observer(&self, node: NodeNo, observer: NodeNo) -> bool {
        let peers = self.slot_owners().into_iter().chain([observer]);
        peers.filter(|&peer| self.is_up(peer)).all(|peer| self.are_connected(node, peer))
    }

    pub(super) fn is_up(&self, node: NodeNo) -> bool {
        self.view.node(node).is_responsive()
    }

    /// Returns true if both nodes are responsive and neither direction is cut.
    pub(super) fn are_connected(&self, one: NodeNo, other: NodeNo) -> bool {
        self.is_up(one) && self.is_up(other) && !self.are_cut(one, other)
    }

    pub(super) fn are_cut(&self, one: NodeNo, other: NodeNo) -> bool {
        let is_cut = |from: NodeNo, to: NodeNo| self.paths.between(from.into(), to.into()).cut;
        is_cut(one, other) || is_cut(other, one)
    }

    /// Returns true if no fault keeps a message from arriving at once.
    pub(super) fn can_deliver(&self, from: NodeNo, to: NodeNo) -> bool {
        self.are_connected(from, to)
            && !self.is_recovering(from, to)
            && !self.is_recovering(to, from)
            && self.paths.between(from.into(), to.into()) == Path::default()
            && !self.held_paths.contains(&(from, to))
    }

    /// Returns true shortly after a cut, when a link may still have to reconnect or to retransmit.
    fn is_recovering(&self, from: NodeNo, to: NodeNo) -> bool {
        let restored = self.restored_at.get(&(from.into(), to.into()));
        restored.is_some_and(|&at| self.now.since(at) <= self.node_timeout(from))
    }

    pub(super) fn node_timeout(&self, node: NodeNo) -> Span {
        self.view.node(node).node_timeout().span()
    }

    fn apply(&mut self, event: &RecordPayload<'_>) {
        match *event {
            RecordPayload::Started { node, incarnation, .. } => {
                let history = &mut self.nodes[node.index()];
                history.has_initial_view = false;
                history.is_restarted = incarnation > 0;
                history.unsynced_reason = Some(UnsyncedReason::Started);
            }
            RecordPayload::Fault(fault) => self.apply_fault(fault),
            RecordPayload::Notice { node, ref notice } => self.apply_notice(node, notice),
            _ => {}
        }
        self.view.apply(event);
    }

    fn apply_fault(&mut self, fault: &Fault) {
        let cut = self.paths.impaired().filter(|(_, _, path)| path.cut);
        self.restored_at.extend(cut.map(|(from, to, _)| ((from, to), self.now)));
        fault.change_paths(&mut self.paths);
        match *fault {
            Fault::Trap((from, to, _), _) => self.held_paths.extend([(from, to)]),
            Fault::Release(from, to) => self.held_paths.retain(|&path| path != (from, to)),
            _ => {}
        }
    }

    /// Tracks the shard, the sync state and the successor of each node.
    fn apply_notice(&mut self, node: NodeNo, notice: &Notice) {
        let history = &mut self.nodes[node.index()];
        match *notice {
            Notice::EndOfBatch => history.has_initial_view = true,
            // A replica can start before its master, whose ID is unknown until now.
            Notice::OwnId(name) if self.view.named(name).is_none() => {
                let shard = self.shard(node);
                for replica in self.all_nodes() {
                    if self.master_of(replica) == Some(name) {
                        self.nodes[replica.index()].shards.push(shard);
                    }
                }
            }
            Notice::MasterLink { up: true } => history.unsynced_reason = None,
            Notice::ReplicaMigrated { .. } => {
                history.pending_unsynced_reason = Some(UnsyncedReason::Migrated)
            }
            Notice::AdminCommandSucceeded(AdminCommand::Replicate) => {
                history.pending_unsynced_reason = Some(UnsyncedReason::ReplicateCommand);
            }
            Notice::MasterSwitched(cause) => {
                history.is_flattening_chain = cause == SwitchCause::SubReplica;
            }
            Notice::Promoted { old_master, .. } => {
                if let Some(old) = self.view.named(old_master)
                    && !self.is_replica(old)
                {
                    self.nodes[old.index()].successor = Some(node);
                }
            }
            Notice::Role { node: of, role: NodeRole::Replica(master) }
                if self.view.node(node).id() == Some(of) =>
            {
                self.record_new_master(node, master.and_then(|master| self.view.named(master)));
            }
            _ => {}
        }
    }

    /// Returns true if `node` is switching to `new_master` as a sub-replica, although neither it nor
    /// its current master belongs to that shard.
    fn follows_stale_chain(&self, node: NodeNo, new_master: NodeNo) -> bool {
        let Some(old_master) = self.master_of(node).and_then(|id| self.view.named(id)) else {
            return false;
        };
        let new_shard = self.shard(new_master);
        self.node(node).is_flattening_chain
            && self.shard(node) != new_shard
            && self.shard(old_master) != new_shard
    }

    /// Records that `node` has become a replica of `master`.
    fn record_new_master(&mut self, node: NodeNo, master: Option<NodeNo>) {
        let was_master = self.view.node(node).role() == NodeRole::Master;
        let is_stale_chain = master.is_some_and(|master| self.follows_stale_chain(node, master));
        let history = &mut self.nodes[node.index()];
        history.successor = None;
        history.is_flattening_chain = false;

        // Keep the most specific reason why the node has to sync.
        if history.pending_unsynced_reason.is_some() {
            history.unsynced_reason = history.pending_unsynced_reason.take();
        } else if is_stale_chain {
            history.unsynced_reason = Some(UnsyncedReason::FollowedStaleChain);
        } else if was_master {
            history.unsynced_reason = Some(UnsyncedReason::Demoted);
        } else if history.unsynced_reason.is_none() {
            history.unsynced_reason = Some(UnsyncedReason::FollowedNewMaster);
        }

        let Some(master) = master else { return };
        let shard = self.shard(master);
        self.nodes[node.index()].shards.push(shard);

        // If the node follows the master that it had replaced, that master has won its slots back.
        if self.node(master).successor == Some(node) {
            self.nodes[master.index()].successor = None;
        }
    }
}
