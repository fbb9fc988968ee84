//! The tree of replication histories.
//!
//! Each replication ID names a history. A promotion or a restart starts a new history, which
//! inherits some of the writes of its parent.

use std::collections::BTreeMap;

use crate::trace::writes::ShardLayout;
use sim_core::{Slot, Time};
use sim_engine::{Fault, NodeNo, RecordPayload, TrafficRecord, World, WriteLossCause};
use sim_node::{AdminCommand, DatasetState, Notice};
use sim_store::keys::ReplicationId;

/// The index of a history. A parent always has a lower index than its children.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct HistoryId(usize);

/// The writes that a history took over from its parent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum InheritedWrites {
    /// The parent's writes up to this offset, and everything that the parent inherited.
    UpTo(u64),
    Nothing,
    /// None of the writes after this time. The fate of earlier ones is unknown.
    NothingAfter(Time),
    Unknown,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ForkCause {
    /// A replica was promoted with this config epoch.
    Promotion(u64),
    Restart,
    Other,
}

/// The start of a history that has a parent.
#[derive(Debug, Clone, Copy)]
pub(crate) struct HistoryFork {
    parent: HistoryId,
    inherits: InheritedWrites,
    pub(crate) at: Time,
    node: NodeNo,
    cause: ForkCause,
}

impl HistoryFork {
    fn may_drop_writes_since(&self, at: Time) -> bool {
        self.at >= at && self.cause != ForkCause::Other
    }
}

/// The place of a write in the replication stream.
#[derive(Debug, Clone, Copy)]
pub(crate) struct AppliedWrite {
    pub(crate) at: Time,
    pub(crate) node: NodeNo,
    pub(crate) history: HistoryId,
    pub(crate) offset: u64,
}

/// Whether a dataset contains a write.
#[derive(Debug, Clone, Copy)]
pub(crate) enum WriteStatus {
    Kept,
    /// The write was left behind at this fork, if the dataset's ancestry has one to blame.
    Lost(Option<HistoryFork>),
    Unknown,
}

#[derive(Debug, Clone, Copy, Default)]
struct NodeDataset {
    /// The last state in which the node was serving, with its history.
    last_serving_state: Option<(HistoryId, DatasetState)>,
    /// True from the start of a process until it serves.
    is_starting: bool,
    /// True from the exit of a process until the next one serves.
    is_down: bool,
    on_disk: Option<(Option<ReplicationId>, Option<u64>)>,
    lost_power: bool,
    /// The time of the snapshot from which the disk has been restored.
    restored_snapshot: Option<Time>,
}

#[derive(Debug, Clone, Default)]
pub(crate) struct HistoryTree {
    forks: Vec<Option<HistoryFork>>,
    /// The oldest ancestor of each history.
    roots: Vec<HistoryId>,
    /// For each history, the config epoch of the promotion to which its master owes its role.
    promotion_epochs: Vec<Option<u64>>,
    by_id: BTreeMap<ReplicationId, HistoryId>,
    /// The last time at which a master began or completed the import of each slot.
    imports: BTreeMap<Slot, Time>,
    nodes: BTreeMap<NodeNo, NodeDataset>,
    /// The time of each node's disk snapshot.
    snapshots: BTreeMap<NodeNo, Time>,
}

impl HistoryTree {
    /// Follows the datasets of all nodes. The observer needs faults, notices and commands.
    pub(crate) fn record(&mut self, at: Time, payload: &RecordPayload<'_>) {
        match *payload {
            RecordPayload::Traffic(TrafficRecord::Dataset(node, state)) => {
                self.update(at, node, state);
            }
            RecordPayload::Started { node, .. } => self.record_start(node),
            RecordPayload::Exited { node, .. } => {
                self.nodes.entry(node).or_default().is_down = true
            }
            RecordPayload::Fault(&Fault::PowerOff(node)) => self.record_power_loss(node),
            RecordPayload::Fault(&Fault::Snapshot(node)) => {
                self.snapshots.insert(node, at);
            }
            RecordPayload::Fault(&Fault::Restore(node)) => {
                self.nodes.entry(node).or_default().restored_snapshot =
                    self.snapshots.get(&node).copied();
            }
            RecordPayload::Notice {
                notice: Notice::AdminCommandSucceeded(AdminCommand::Import(slot)),
                ..
            } => {
                self.imports.insert(slot, at);
            }
            RecordPayload::Notice { notice: Notice::SlotsImported { first, last, .. }, .. } => {
                self.imports.extend(first.up_to(last).map(|slot| (slot, at)));
            }
            RecordPayload::Notice { node, notice: Notice::Promoted { epoch, .. } } => {
                self.record_promotion(node, epoch.0);
            }
            _ => {}
        }
    }

    /// Decides whether the current owner of `slot` still has `write`.
    #[must_use]
    pub(crate) fn write_status(
        &self,
        write: AppliedWrite,
        slot: Slot,
        layout: &ShardLayout,
    ) -> WriteStatus {
        let Some(owner_history) = layout.owner(slot).and_then(|owner| self.current(owner)) else {
            return WriteStatus::Unknown;
        };
        if self.has_only_replaced_owner(write, slot, layout) {
            return WriteStatus::Unknown;
        }
        if self.are_related(write.history, owner_history) {
            // The slot may have left its shard and returned, so any fork since then can matter.
            let has_migrated = self.has_migrated_since(slot, write.at);
            let mut forks = self.forks.iter().flatten();
            if has_migrated && forks.any(|fork| fork.may_drop_writes_since(write.at)) {
                return WriteStatus::Unknown;
            }
            return match self.status_in_history(write, owner_history) {
                WriteStatus::Lost(None) => self.status_after_undone_failover(write),
                status => status,
            };
        }

        // The slot has migrated. The time at which the key moved is not recorded, so the write is
        // only known to be safe if neither shard can have dropped it.
        let mut heads = layout.masters.iter().rev().filter_map(|&master| self.current(master));
        let Some(source_history) = heads.find(|&head| self.are_related(write.history, head)) else {
            return WriteStatus::Unknown;
        };
        match self.status_in_history(write, source_history) {
            WriteStatus::Kept if !self.has_forked_since(owner_history, write.at) => {
                WriteStatus::Kept
            }
            _ => WriteStatus::Unknown,
        }
    }

    /// Returns true if the master that claims `slot` had been replaced when `write` was executed,
    /// and its successor is down. That node wins the slot back if it returns.
    pub(super) fn has_only_replaced_owner(
        &self,
        write: AppliedWrite,
        slot: Slot,
        layout: &ShardLayout,
    ) -> bool {
        let Some(owner) = layout.owner(slot) else { return false };
        let stopped = self.nodes.values().filter(|dataset| dataset.is_down);
        let mut last_states = stopped.filter_map(|dataset| dataset.last_serving_state);
        self.was_replaced_by(owner, write.history)
            && last_states.any(|(last, state)| state.is_master && self.was_replaced_by(owner, last))
    }

    /// Returns true if `history` stems from a later promotion in the shard of `master` than its own.
    fn was_replaced_by(&self, master: NodeNo, history: HistoryId) -> bool {
        self.current(master).is_some_and(|own| {
            self.are_related(history, own)
                && self.promotion_epochs[own.0] < self.promotion_epochs[history.0]
        })
    }

    /// Decides about a write whose slot is back with the master that its node had replaced.
    fn status_after_undone_failover(&self, write: AppliedWrite) -> WriteStatus {
        let Some(head) = self.current(write.node) else { return WriteStatus::Unknown };
        let is_restart =
            |fork: &HistoryFork| fork.cause == ForkCause::Restart && fork.at >= write.at;
        match self.status_in_history(write, head) {
            WriteStatus::Lost(fork) => WriteStatus::Lost(fork.filter(is_restart)),
            // A master that has lost its nodes.conf keeps its keys.
            _ if self.ancestry(head).any(|fork| is_restart(&fork)) => WriteStatus::Unknown,
            _ => WriteStatus::Lost(None),
        }
    }

    /// Returns the exit that has taken the last copy of a write, unless a node or a file may have one.
    pub(super) fn exit_of_last_copy(
        &self,
        write: AppliedWrite,
        world: &World,
    ) -> Option<(Time, NodeNo)> {
        let may_have = |history, offset| {
            !matches!(self.status_at(write, history, offset), WriteStatus::Lost(_))
        };

        let mut last_exit = None;
        for (node, keys) in world.copies() {
            if !self.current(node).is_some_and(|history| may_have(history, None)) {
                continue;
            }
            if let Some(server) = world.node(node) {
                // The write can still be on its way to a replica that has a link.
                let is_complete =
                    server.dataset_state().is_serving && server.replication.lacks_master();
                let offset = is_complete.then_some(server.replication.history.offset);
                if may_have(self.current(node)?, offset) {
                    return None;
                }
                continue;
            }

            let is_on_disk = match keys.position {
                Some(file) => {
                    self.by_id.get(&file.id).is_none_or(|&it| may_have(it, Some(file.offset)))
                }
                None => keys.snapshot_replid.is_some() || !keys.is_empty(),
            };
            if is_on_disk {
                return None;
            }
            last_exit = last_exit.max(world.last_exit(node).map(|(at, _)| (at, node)));
        }
        last_exit
    }

    pub(super) fn has_migrated_since(&self, slot: Slot, since: Time) -> bool {
        self.imports.get(&slot).is_some_and(|&import| import >= since)
    }

    /// Decides whether a dataset has `write`. The dataset has all of the history `head`, or only
    /// the part up to `offset`.
    pub(super) fn status_at(
        &self,
        write: AppliedWrite,
        head: HistoryId,
        offset: Option<u64>,
    ) -> WriteStatus {
        if !self.are_related(write.history, head) {
            return WriteStatus::Lost(None);
        }

        // Offsets can start again at a restart. A replica of that history has had a full resync.
        let mut forks = self.ancestry(head).take_while(|fork| fork.parent >= write.history);
        let has_restarted = forks.any(|fork| fork.cause == ForkCause::Restart);
        if !has_restarted && offset.is_some_and(|offset| offset < write.offset) {
            return WriteStatus::Lost(None);
        }
        self.status_in_history(write, head)
    }

    /// Returns the place of a write in the dataset of `node`, which has returned its value at `at`.
    pub(super) fn position_of_read(
        &self,
        write: AppliedWrite,
        slot: Slot,
        at: Time,
        node: NodeNo,
    ) -> Option<AppliedWrite> {
        let history = self.current(node)?;
        let offset = if self.has_migrated_since(slot, write.at) {
            // The key may have arrived at any offset.
            u64::MAX
        } else if history == write.history {
            write.offset
        } else {
            // The history has inherited the write.
            0
        };
        Some(AppliedWrite { at, node, history, offset })
    }

    /// Returns the first restart since a write that may have kept it from the dataset of `owner`.
    pub(super) fn possibly_lossy_restart(
        &self,
        write: AppliedWrite,
        owner: NodeNo,
    ) -> Option<HistoryFork> {
        let forks = self.ancestry(self.current(owner)?);
        forks.filter(|fork| fork.at >= write.at && fork.inherits == InheritedWrites::Unknown).last()
    }

    /// Returns the reason why the owner of `slot` lacks a write that was left behind at `fork`.
    #[must_use]
    pub(crate) fn loss_cause(
        &self,
        write: AppliedWrite,
        fork: Option<HistoryFork>,
        slot: Slot,
        layout: &ShardLayout,
    ) -> WriteLossCause {
        let master = write.node;
        let owner = layout.owner(slot).unwrap_or(master);
        let Some(fork) = fork else {
            let is_other_shard =
                self.current(owner).is_some_and(|head| !self.are_related(write.history, head));
            if is_other_shard && self.has_migrated_since(slot, write.at) {
                return WriteLossCause::Migration(owner);
            }
            if !self.was_replaced_by(owner, write.history) {
                return WriteLossCause::Unknown(owner);
            }
            let epoch = layout.config_epoch(owner);
            return WriteLossCause::StaleMaster {
                master,
                successor: owner,
                epoch,
                is_resolved: true,
            };
        };
        match fork.cause {
            // The master had already been replaced when it executed the write.
            ForkCause::Promotion(epoch) if fork.at < write.at => {
                let has_stepped_down = !self.is_master(master);
                WriteLossCause::StaleMaster {
                    master,
                    successor: fork.node,
                    epoch,
                    is_resolved: has_stepped_down,
                }
            }
            ForkCause::Promotion(epoch) => {
                WriteLossCause::Failover { successor: fork.node, master: Some(master), epoch }
            }
            ForkCause::Restart => WriteLossCause::Restart(fork.node),
            ForkCause::Other => WriteLossCause::Unknown(owner),
        }
    }

    pub(crate) fn record_start(&mut self, node: NodeNo) {
        let dataset = self.nodes.entry(node).or_default();
        dataset.is_starting = true;
        dataset.on_disk = None;
    }

    fn record_power_loss(&mut self, node: NodeNo) {
        self.nodes.entry(node).or_default().lost_power = true;
    }

    /// Attributes the node's current history to its promotion.
    fn record_promotion(&mut self, node: NodeNo, epoch: u64) {
        let Some(history) = self.current(node) else { return };
        if let Some(fork) = &mut self.forks[history.0] {
            self.promotion_epochs[history.0] = Some(epoch);
            fork.cause = ForkCause::Promotion(epoch);
        }
    }

    /// Records the state of a node's dataset. A history is the stream of writes under one
    /// replication ID, so an unknown ID starts a new one, usually forked from an earlier history.
    pub(crate) fn update(&mut self, at: Time, node: NodeNo, state: &DatasetState) {
        let dataset = self.nodes.entry(node).or_default();
        if dataset.is_starting && !state.is_serving {
            // Remember the position on disk, which `origin` needs once the node serves.
            dataset.on_disk = state.on_disk.or(dataset.on_disk);
            return;
        }

        let before = *dataset;
        let history = if let Some(&known) = self.by_id.get(&state.id) {
            known
        } else {
            let cause = if before.is_starting { ForkCause::Restart } else { ForkCause::Other };
            let origin = self.fork_origin(&before, state);
            let fork =
                origin.map(|(parent, inherits)| HistoryFork { parent, inherits, at, node, cause });
            let history = self.add(state.id, fork);

            // A master keeps its epoch in nodes.conf, even if its data is from before its promotion.
            if let Some((last, _)) = before.last_serving_state.filter(|(_, it)| it.is_master) {
                self.promotion_epochs[history.0] = self.promotion_epochs[last.0];
            }
            history
        };

        let last_serving_state = Some((history, *state));
        self.nodes.insert(node, NodeDataset { last_serving_state, ..NodeDataset::default() });
    }

    /// Returns the replication history that a node's new replication ID forks from, and which of
    /// its writes the node still has. Returns `None` if there is no known parent.
    fn fork_origin(
        &mut self,
        before: &NodeDataset,
        state: &DatasetState,
    ) -> Option<(HistoryId, InheritedWrites)> {
        const ALL: InheritedWrites = InheritedWrites::UpTo(u64::MAX);

        // The node or its disk may record the exact position of the fork.
        if let Some(former) = state.replid2 {
            return Some((self.find_or_add(former.id), InheritedWrites::UpTo(former.offset)));
        }
        if let Some((Some(id), Some(offset))) = before.on_disk {
            return Some((self.find_or_add(id), InheritedWrites::UpTo(offset)));
        }

        // Otherwise the parent is the history that the node last served.
        let (parent, last_served) = before.last_serving_state?;
        if !before.is_starting && last_served.is_master {
            // A master changes its ID when it creates or frees its backlog.
            return Some((parent, ALL));
        }

        // A restart without a file keeps nothing. A file without an offset is only known to be
        // complete if the node persisted every write as a master.
        let is_disk_complete =
            last_served.is_master && last_served.is_persisted && !before.lost_power;
        let inherits = match (before.on_disk, before.restored_snapshot) {
            (None, _) if before.is_starting => InheritedWrites::Nothing,
            (_, Some(snapshot)) => InheritedWrites::NothingAfter(snapshot),
            (Some((Some(id), _)), None) if id == last_served.id && is_disk_complete => ALL,
            _ => InheritedWrites::Unknown,
        };
        Some((parent, inherits))
    }

    fn find_or_add(&mut self, id: ReplicationId) -> HistoryId {
        self.by_id.get(&id).copied().unwrap_or_else(|| self.add(id, None))
    }

    fn add(&mut self, id: ReplicationId, fork: Option<HistoryFork>) -> HistoryId {
        let history = HistoryId(self.forks.len());
        self.forks.push(fork);
        self.roots.push(fork.map_or(history, |fork| self.roots[fork.parent.0]));
        self.promotion_epochs.push(fork.and_then(|fork| self.promotion_epochs[fork.parent.0]));
        self.by_id.insert(id, history);
        history
    }

    #[must_use]
    pub(crate) fn current(&self, node: NodeNo) -> Option<HistoryId> {
        Some(self.nodes.get(&node)?.last_serving_state?.0)
    }

    fn is_master(&self, node: NodeNo) -> bool {
        self.nodes
            .get(&node)
            .and_then(|dataset| dataset.last_serving_state)
            .is_some_and(|(_, state)| state.is_master)
    }

    /// Returns the forks that lead to a history, newest first.
    fn ancestry(&self, history: HistoryId) -> impl Iterator<Item = HistoryFork> {
        std::iter::successors(self.forks[history.0], |fork| self.forks[fork.parent.0])
    }

    /// Returns true if two histories have a common ancestor, and thus belong to the same shard.
    fn are_related(&self, a: HistoryId, b: HistoryId) -> bool {
        self.roots[a.0] == self.roots[b.0]
    }

    /// Returns true if the ancestry of `head` may have left writes behind after `at`.
    fn has_forked_since(&self, head: HistoryId, at: Time) -> bool {
        self.ancestry(head).any(|fork| fork.may_drop_writes_since(at))
    }

    /// Decides whether the history `head` contains a write of a related history.
    fn status_in_history(&self, write: AppliedWrite, mut head: HistoryId) -> WriteStatus {
        let mut status_if_inherited = WriteStatus::Kept;
        let mut oldest_fork = None;

        // Walk both histories up to their common ancestor. A parent has a lower index than its
        // children, so the history with the higher index takes the next step.
        let mut ancestor = write.history;
        while head != ancestor {
            let younger = head.max(ancestor);
            let Some(fork) = self.forks[younger.0] else { return WriteStatus::Unknown };
            if younger == ancestor {
                ancestor = fork.parent;
                continue;
            }

            // Every fork on the way to `head` may have dropped the data.
            head = fork.parent;
            oldest_fork = Some(fork);
            match fork.inherits {
                InheritedWrites::UpTo(_) => {}
                InheritedWrites::Nothing => status_if_inherited = WriteStatus::Lost(Some(fork)),
                InheritedWrites::NothingAfter(snapshot) if write.at > snapshot => {
                    status_if_inherited = WriteStatus::Lost(Some(fork));
                }
                InheritedWrites::NothingAfter(_) | InheritedWrites::Unknown => {
                    if matches!(status_if_inherited, WriteStatus::Kept) {
                        status_if_inherited = WriteStatus::Unknown;
                    }
                }
            }
        }

        let is_on_other_branch = ancestor != write.history;
        let is_after_fork = oldest_fork.is_some_and(
            |fork| matches!(fork.inherits, InheritedWrites::UpTo(end) if end < write.offset),
        );
        if is_on_other_branch || is_after_fork {
            return WriteStatus::Lost(oldest_fork);
        }
        status_if_inherited
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use sim_store::keys::ReplicationPosition;

    const MASTER: NodeNo = NodeNo(0);

    fn id(number: u32) -> ReplicationId {
        format!("{number:040x}").parse().unwrap()
    }

    fn serving(number: u32) -> DatasetState {
        DatasetState {
            id: id(number),
            replid2: None,
            is_master: true,
            is_serving: true,
            is_persisted: true,
            on_disk: None,
        }
    }

    fn write(history: HistoryId, offset: u64) -> AppliedWrite {
        AppliedWrite { at: Time::ZERO, node: MASTER, history, offset }
    }

    fn update(tree: &mut HistoryTree, node: NodeNo, state: DatasetState) -> HistoryId {
        tree.update(Time::ZERO, node, &state);
        tree.current(node).unwrap()
    }

    #[test]
    fn a_fork_keeps_only_the_replicated_writes() {
        let mut tree = HistoryTree::default();
        let root = update(&mut tree, MASTER, serving(1));
        let replid2 = Some(ReplicationPosition { id: id(1), offset: 100 });
        let head = update(&mut tree, NodeNo(1), DatasetState { replid2, ..serving(2) });
        let sibling = update(&mut tree, NodeNo(2), DatasetState { replid2, ..serving(3) });
        let other_shard = update(&mut tree, NodeNo(3), serving(4));

        std::assert_matches!(tree.status_in_history(write(root, 100), head), WriteStatus::Kept);
        for written in [root, sibling] {
            let status = tree.status_in_history(write(written, 101), head);
            std::assert_matches!(status, WriteStatus::Lost(Some(fork)) if fork.node == NodeNo(1));
        }
        assert!(tree.are_related(head, sibling));
        assert!(!tree.are_related(head, other_shard));
    }

    #[test]
    fn a_restart_keeps_writes_only_with_a_complete_disk() {
        let fate_after_restart = |on_disk, loses_power| {
            let mut tree = HistoryTree::default();
            let root = update(&mut tree, MASTER, serving(1));
            if loses_power {
                tree.record_power_loss(MASTER);
            }
            tree.record_start(MASTER);
            update(&mut tree, MASTER, DatasetState { on_disk, is_serving: false, ..serving(2) });
            let head = update(&mut tree, MASTER, serving(2));
            tree.status_in_history(write(root, 1), head)
        };

        let aof = Some((Some(id(1)), None));
        std::assert_matches!(fate_after_restart(None, false), WriteStatus::Lost(Some(_)));
        std::assert_matches!(fate_after_restart(aof, false), WriteStatus::Kept);
        std::assert_matches!(fate_after_restart(aof, true), WriteStatus::Unknown);
    }
}
