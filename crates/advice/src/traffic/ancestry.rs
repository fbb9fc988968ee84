//! The tree of replication histories.
//!
//! Each replication ID names a history. A promotion or a restart starts a new history, which
//! inherits some of the writes of its parent.

use std::collections::BTreeMap;

use sim_engine::network::NodeNo;
use sim_node::process::dataset::DatasetState;
use sim_store::keys::position::ReplicationId;
use sim_store::time::Time;

/// The index of a history. A parent always has a lower index than its children.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct HistoryNo(usize);

/// The writes that a history took over from its parent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Inheritance {
    /// The parent's writes up to this offset, and everything that the parent inherited.
    UpTo(u64),
    Nothing,
    Unknown,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ForkCause {
    /// A replica was promoted with this config epoch.
    Promotion(u64),
    Restart,
    Other,
}

/// The start of a history that has a parent.
#[derive(Debug, Clone, Copy)]
pub(super) struct HistoryFork {
    parent: HistoryNo,
    inherits: Inheritance,
    pub(super) at: Time,
    pub(super) node: NodeNo,
    pub(super) cause: ForkCause,
}

/// Whether a dataset contains a write.
#[derive(Debug, Clone, Copy)]
pub(super) enum WriteFate {
    Kept,
    /// The write was left behind at this fork, if the dataset's ancestry has one to blame.
    Lost(Option<HistoryFork>),
    Unknown,
}

#[derive(Debug, Clone, Copy, Default)]
struct NodeDataset {
    /// The last state in which the node was serving, with its history.
    served: Option<(HistoryNo, DatasetState)>,
    /// True from the start of a process until it serves.
    is_starting: bool,
    on_disk: Option<(Option<ReplicationId>, Option<u64>)>,
    lost_power: bool,
}

#[derive(Debug, Default)]
pub(super) struct HistoryTree {
    forks: Vec<Option<HistoryFork>>,
    by_id: BTreeMap<ReplicationId, HistoryNo>,
    nodes: BTreeMap<NodeNo, NodeDataset>,
}

impl HistoryTree {
    pub(super) fn started(&mut self, node: NodeNo) {
        let dataset = self.nodes.entry(node).or_default();
        (dataset.is_starting, dataset.on_disk) = (true, None);
    }

    pub(super) fn lost_power(&mut self, node: NodeNo) {
        self.nodes.entry(node).or_default().lost_power = true;
    }

    /// Attributes the node's current history to its promotion.
    pub(super) fn promoted(&mut self, node: NodeNo, epoch: u64) {
        if let Some(fork) = self.current(node).and_then(|history| self.forks[history.0].as_mut()) {
            fork.cause = ForkCause::Promotion(epoch);
        }
    }

    /// Follows a node's dataset, and starts a history if its replication ID is new.
    pub(super) fn update(&mut self, at: Time, node: NodeNo, state: &DatasetState) {
        let dataset = self.nodes.entry(node).or_default();
        if dataset.is_starting && !state.is_serving {
            dataset.on_disk = state.on_disk.or(dataset.on_disk);
            return;
        }
        let before = *dataset;
        let history = match (before.served, self.by_id.get(&state.id)) {
            (Some((history, last)), _) if last.id == state.id => history,
            (_, Some(&history)) => history,
            _ => {
                let cause = if before.is_starting { ForkCause::Restart } else { ForkCause::Other };
                let origin = self.origin(&before, state);
                let fork = |(parent, inherits)| HistoryFork { parent, inherits, at, node, cause };
                self.add(state.id, origin.map(fork))
            }
        };
        let served = Some((history, *state));
        self.nodes.insert(node, NodeDataset { served, ..NodeDataset::default() });
    }

    /// Returns the parent of a node's new history, and the writes that it inherits.
    fn origin(
        &mut self,
        before: &NodeDataset,
        state: &DatasetState,
    ) -> Option<(HistoryNo, Inheritance)> {
        const ALL: Inheritance = Inheritance::UpTo(u64::MAX);
        if let Some(former) = state.former {
            return Some((self.find_or_add(former.id), Inheritance::UpTo(former.offset)));
        }
        if let Some((Some(id), Some(offset))) = before.on_disk {
            return Some((self.find_or_add(id), Inheritance::UpTo(offset)));
        }
        let (parent, last) = before.served?;
        let is_complete = last.is_master && last.is_persisted && !before.lost_power;
        let inherits = match before.on_disk {
            // A master changes its ID when it creates or frees its backlog.
            _ if !before.is_starting && last.is_master => ALL,
            None if before.is_starting => Inheritance::Nothing,
            Some((Some(id), _)) if id == last.id && is_complete => ALL,
            _ => Inheritance::Unknown,
        };
        Some((parent, inherits))
    }

    fn find_or_add(&mut self, id: ReplicationId) -> HistoryNo {
        self.by_id.get(&id).copied().unwrap_or_else(|| self.add(id, None))
    }

    fn add(&mut self, id: ReplicationId, fork: Option<HistoryFork>) -> HistoryNo {
        let history = HistoryNo(self.forks.len());
        self.forks.push(fork);
        self.by_id.insert(id, history);
        history
    }

    pub(super) fn current(&self, node: NodeNo) -> Option<HistoryNo> {
        Some(self.nodes.get(&node)?.served?.0)
    }

    pub(super) fn is_master(&self, node: NodeNo) -> bool {
        self.nodes.get(&node).and_then(|it| it.served).is_some_and(|(_, state)| state.is_master)
    }

    /// Returns the forks that lead to a history, newest first.
    fn ancestry(&self, history: HistoryNo) -> impl Iterator<Item = HistoryFork> {
        std::iter::successors(self.forks[history.0], |fork| self.forks[fork.parent.0])
    }

    /// Returns true if two histories have a common ancestor, and thus belong to the same shard.
    pub(super) fn are_related(&self, one: HistoryNo, other: HistoryNo) -> bool {
        let root = |history| self.ancestry(history).last().map_or(history, |fork| fork.parent);
        one == other || root(one) == root(other)
    }

    /// Returns true if the ancestry of `head` may have left writes behind after `at`.
    pub(super) fn has_forked_since(&self, head: HistoryNo, at: Time) -> bool {
        self.ancestry(head).any(|fork| fork.at >= at && fork.cause != ForkCause::Other)
    }

    /// Decides whether the history `head` contains the write at `offset` of a related history.
    pub(super) fn fate(&self, written: HistoryNo, offset: u64, mut head: HistoryNo) -> WriteFate {
        let (mut fate, mut last, mut ancestor) = (WriteFate::Kept, None, written);
        // Walk both histories up to their common ancestor.
        while head != ancestor {
            let Some(fork) = self.forks[head.max(ancestor).0] else { return WriteFate::Unknown };
            if ancestor > head {
                ancestor = fork.parent;
                continue;
            }
            (head, last) = (fork.parent, Some(fork));
            match fork.inherits {
                Inheritance::Nothing => fate = WriteFate::Lost(last),
                Inheritance::Unknown if matches!(fate, WriteFate::Kept) => {
                    fate = WriteFate::Unknown
                }
                _ => {}
            }
        }
        let is_cut_off = last
            .is_some_and(|fork| matches!(fork.inherits, Inheritance::UpTo(end) if end < offset));
        if ancestor != written || is_cut_off { WriteFate::Lost(last) } else { fate }
    }
}
