//! The ancestry of datasets.
//!
//! A lineage is the history of one dataset. It forks when a replica is promoted, when a process
//! restarts from disk, and when all keys are flushed. The value of each key at the time of the fork
//! determines which writes the parent and the child have in common.
//!
//! A node's lineage is identified by its replication ID. The ID changes on promotion, and a replica
//! adopts its master's ID along with the data.

use std::collections::BTreeMap;

use crate::network::NodeNo;
use sim_core::Time;
use sim_node::Node;
use sim_store::keys::ReplicationId;

/// The role in which a node holds the data of a lineage.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum LineageRole {
    Master,
    Replica,
}

/// The index of a lineage. Newer lineages have higher indices.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct LineageNo(u32);

/// A lineage and the point at which it forked from its parent.
#[derive(Debug, Clone)]
pub(super) struct DatasetLineage {
    pub(super) parent: Option<LineageNo>,
    /// The oldest ancestor of this lineage.
    pub(super) root: LineageNo,
    pub(super) started_at: Time,
    /// The index in [`incidents`](super::WriteHistory::incidents) of the event that caused the fork.
    pub(super) incident: Option<usize>,
    /// The times at which child lineages forked from this one.
    forks: Vec<Time>,
    /// The value of each key at the fork. Keys past the end of the slice were absent.
    inherited: Box<[u32]>,
}

impl DatasetLineage {
    /// Returns true if this lineage did not fork between `from` and `to`.
    pub(super) fn has_no_fork_between(&self, from: Time, to: Time) -> bool {
        self.forks_until(from) == self.forks_until(to)
    }

    fn forks_until(&self, until: Time) -> usize {
        self.forks.partition_point(|&fork| fork <= until)
    }

    pub(super) fn inherited(&self, key: usize) -> u32 {
        self.inherited.get(key).copied().unwrap_or(0)
    }
}

/// A period during which a node's data belonged to one lineage.
#[derive(Debug, Clone, Copy)]
pub(super) struct LineagePeriod {
    pub(super) since: Time,
    pub(super) lineage: LineageNo,
    /// Whether the node was a replica. Replicas cannot acknowledge writes.
    pub(super) role: LineageRole,
}

/// Identifies a lineage by its replication ID and flush count. The flush count is needed because a
/// flush does not change the replication ID.
type LineageId = (ReplicationId, u32);

fn lineage_id(node: &Node) -> LineageId {
    (node.replication.history.id, node.keys.flush_count)
}

/// All lineages, plus each node's lineage history.
#[derive(Debug, Clone, Default)]
pub(super) struct DatasetLineages {
    all: Vec<DatasetLineage>,
    by_id: BTreeMap<LineageId, LineageNo>,
    /// Each node's lineage history, oldest first. The last entry is the current one, even if the
    /// node is down.
    periods: Vec<Vec<LineagePeriod>>,
}

impl std::ops::Index<LineageNo> for DatasetLineages {
    type Output = DatasetLineage;

    fn index(&self, lineage: LineageNo) -> &DatasetLineage {
        &self.all[lineage.0 as usize]
    }
}

impl DatasetLineages {
    /// Returns the lineage of a node's data. If the node is down, this refers to the data on disk.
    pub(super) fn current(&self, node: NodeNo) -> Option<LineageNo> {
        self.periods.get(node.index())?.last().map(|period| period.lineage)
    }

    /// Returns a node's current lineage, creating one if the node has not been seen before.
    pub(super) fn current_or_new(&mut self, node: NodeNo) -> LineageNo {
        if let Some(lineage) = self.current(node) {
            return lineage;
        }
        let lineage = self.begin(None, Time::ZERO, None, Box::default());
        self.enter(node, Time::ZERO, lineage, LineageRole::Master);
        lineage
    }

    /// Returns a node's periods, starting with the one that was current at `time`.
    pub(super) fn periods_since(&self, node: NodeNo, time: Time) -> &[LineagePeriod] {
        let Some(periods) = self.periods.get(node.index()) else { return &[] };
        let first = periods.iter().rposition(|period| period.since <= time).unwrap_or(0);
        &periods[first..]
    }

    /// Returns true if two lineages descend from the same dataset.
    pub(super) fn are_related(&self, lineage: LineageNo, other: LineageNo) -> bool {
        self[lineage].root == self[other].root
    }

    /// Adds a lineage that forks from `parent`, or a new root if there is no parent.
    ///
    /// A lineage is one version of a shard's dataset. `inherited` holds each key's value at the
    /// fork, and `incident` is the index of the fork's cause.
    pub(super) fn begin(
        &mut self,
        parent: Option<LineageNo>,
        started_at: Time,
        incident: Option<usize>,
        inherited: Box<[u32]>,
    ) -> LineageNo {
        let lineage = LineageNo(u32::try_from(self.all.len()).unwrap_or(u32::MAX));
        let root = parent.map_or(lineage, |parent| self[parent].root);
        if let Some(parent) = parent {
            self.all[parent.0 as usize].forks.push(started_at);
        }

        self.all.push(DatasetLineage {
            parent,
            root,
            started_at,
            incident,
            forks: Vec::new(),
            inherited,
        });
        lineage
    }

    /// Records that a node's data now belongs to the given lineage.
    pub(super) fn enter(
        &mut self,
        node: NodeNo,
        since: Time,
        lineage: LineageNo,
        role: LineageRole,
    ) {
        if self.periods.len() <= node.index() {
            self.periods.resize(node.index() + 1, Vec::new());
        }
        self.periods[node.index()].push(LineagePeriod { since, lineage, role });
    }

    /// Looks up a node's lineage by its replication ID and flush count.
    pub(super) fn lookup(&self, node: &Node) -> Option<LineageNo> {
        self.by_id.get(&lineage_id(node)).copied()
    }

    /// Associates a node's replication ID and flush count with a lineage.
    pub(super) fn register(&mut self, node: &Node, lineage: LineageNo) {
        self.by_id.insert(lineage_id(node), lineage);
    }

    /// Returns the lineage of the data that a node has just loaded from disk.
    pub(super) fn on_disk(&self, node: &Node) -> Option<LineageNo> {
        self.by_id.get(&(node.keys.snapshot_replid?, node.keys.flush_count)).copied()
    }

    /// Returns the lineage that a replica belonged to before its promotion.
    pub(super) fn before_promotion(&self, node: &Node) -> Option<LineageNo> {
        let (id, _) = node.replication.history.replid2?;
        self.by_id.get(&(id, node.keys.flush_count)).copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn periods_start_with_the_one_that_was_current() {
        let node = NodeNo(0);
        let mut lineages = DatasetLineages::default();
        assert!(lineages.periods_since(node, Time(5)).is_empty());

        for since in [Time(10), Time(20)] {
            let lineage = lineages.begin(lineages.current(node), since, None, Box::default());
            lineages.enter(node, since, lineage, LineageRole::Master);
        }
        for (time, first) in [(5, 10), (19, 10), (20, 20), (30, 20)] {
            assert_eq!(lineages.periods_since(node, Time(time))[0].since, Time(first));
        }
    }

    #[test]
    fn lineages_are_related_through_their_root() {
        let mut lineages = DatasetLineages::default();
        let root = lineages.current_or_new(NodeNo(0));
        let other_root = lineages.current_or_new(NodeNo(1));
        let child = lineages.begin(Some(root), Time(10), None, Box::default());

        assert!(lineages.are_related(child, root));
        assert!(!lineages.are_related(child, other_root));
    }
}
