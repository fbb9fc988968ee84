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
use sim_node::Node;
use sim_store::keys::position::ReplicationId;
use sim_store::time::Time;

/// The index of a lineage. Newer lineages have higher indices.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct LineageNo(u32);

/// A lineage and the point at which it forked from its parent.
#[derive(Debug)]
pub(super) struct DatasetLineage {
    pub(super) parent: Option<LineageNo>,
    /// The oldest ancestor of this lineage.
    pub(super) root: LineageNo,
    pub(super) began: Time,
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
        let forks = |until| self.forks.partition_point(|&fork| fork <= until);
        forks(from) == forks(to)
    }

    pub(super) fn inherited(&self, key: usize) -> u32 {
        self.inherited.get(key).copied().unwrap_or(0)
    }
}

/// A period during which a node's data belonged to one lineage.
#[derive(Debug, Clone, Copy)]
struct LineagePeriod {
    since: Time,
    lineage: LineageNo,
    /// Whether the node was a replica. Replicas cannot acknowledge writes.
    is_replica: bool,
}

/// Identifies a lineage by its replication ID and flush count. The flush count is needed because a
/// flush does not change the replication ID.
type LineageId = (ReplicationId, u32);

fn lineage_id(node: &Node) -> LineageId {
    (node.replication.history.id, node.keys.flushes)
}

/// All lineages, plus each node's lineage history.
#[derive(Debug, Default)]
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
        self.periods.get(node.index())?.last().map(|stay| stay.lineage)
    }

    /// Returns a node's current lineage, creating one if the node has not been seen before.
    pub(super) fn current_or_new(&mut self, node: NodeNo) -> LineageNo {
        self.current(node).unwrap_or_else(|| {
            let lineage = self.begin(None, Time::ZERO, None, Box::default());
            self.enter(node, Time::ZERO, lineage, false);
            lineage
        })
    }

    /// Returns the lineages in which a node could have executed a command, newest first. The flag
    /// is true for the lineage that was current at time `sent`.
    pub(super) fn candidates(
        &self,
        node: NodeNo,
        sent: Time,
    ) -> impl Iterator<Item = (LineageNo, bool)> + '_ {
        let stays = self.periods.get(node.index()).into_iter().flatten().rev();
        let mut before = false;
        let possible =
            stays.take_while(move |stay| !std::mem::replace(&mut before, stay.since <= sent));
        possible.filter(|stay| !stay.is_replica).map(move |stay| (stay.lineage, stay.since <= sent))
    }

    pub(super) fn begin(
        &mut self,
        parent: Option<LineageNo>,
        began: Time,
        incident: Option<usize>,
        inherited: Box<[u32]>,
    ) -> LineageNo {
        let lineage = LineageNo(u32::try_from(self.all.len()).unwrap_or(u32::MAX));
        let root = parent.map_or(lineage, |parent| self[parent].root);
        if let Some(parent) = parent {
            self.all[parent.0 as usize].forks.push(began);
        }
        self.all.push(DatasetLineage {
            parent,
            root,
            began,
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
        is_replica: bool,
    ) {
        if self.periods.len() <= node.index() {
            self.periods.resize(node.index() + 1, Vec::new());
        }
        self.periods[node.index()].push(LineagePeriod { since, lineage, is_replica });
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
        self.by_id.get(&(node.keys.copied_in?, node.keys.flushes)).copied()
    }

    /// Returns the lineage that a replica belonged to before its promotion.
    pub(super) fn former(&self, node: &Node) -> Option<LineageNo> {
        let (id, _) = node.replication.history.former?;
        self.by_id.get(&(id, node.keys.flushes)).copied()
    }
}
