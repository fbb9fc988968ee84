//! The ancestry of datasets.
//!
//! A lineage is the history of one dataset. It forks when a replica is promoted, when a process
//! restarts from disk, and when all keys are flushed. The value of each key at a fork identifies
//! the writes that both sides share.
//!
//! Lineages are matched to nodes by replication ID, which changes on promotion and which replicas
//! adopt along with the data.

use std::collections::BTreeMap;

use crate::network::NodeNo;
use sim_node::Node;
use sim_store::keys::position::ReplicationId;
use sim_store::time::Time;

/// The index of a lineage. Newer lineages have higher indices.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct LineNo(u32);

/// A lineage and the point at which it forked from its parent.
#[derive(Debug)]
pub(super) struct DataLine {
    pub(super) parent: Option<LineNo>,
    /// The oldest ancestor of this lineage.
    pub(super) root: LineNo,
    pub(super) began: Time,
    /// The index in [`incidents`](super::WriteBooks::incidents) of the event that caused the fork.
    pub(super) incident: Option<usize>,
    /// The times at which child lineages forked from this one.
    forks: Vec<Time>,
    /// The value of each key at the fork. Keys past the end of the slice were absent.
    inherited: Box<[u32]>,
}

impl DataLine {
    /// Returns true if no lineage forked from this one between the two times.
    pub(super) fn is_calm(&self, from: Time, to: Time) -> bool {
        let forks = |until| self.forks.partition_point(|&fork| fork <= until);
        forks(from) == forks(to)
    }

    pub(super) fn inherited(&self, key: usize) -> u32 {
        self.inherited.get(key).copied().unwrap_or(0)
    }
}

/// A period during which a node's data belonged to one lineage.
#[derive(Debug, Clone, Copy)]
struct Stay {
    since: Time,
    line: LineNo,
    /// Whether the node was a replica, and so could not acknowledge writes.
    follows: bool,
}

/// The identity of a lineage: the replication ID plus a flush count, since a flush does not change
/// the ID.
type Name = (ReplicationId, u32);

fn name(node: &Node) -> Name {
    (node.replication.history.id, node.keys.flushes)
}

/// All lineages, and the lineage of each node over time.
#[derive(Debug, Default)]
pub(super) struct DataLines {
    all: Vec<DataLine>,
    named: BTreeMap<Name, LineNo>,
    /// The periods of each node in time order. The last one is current, even if the node is down.
    stays: Vec<Vec<Stay>>,
}

impl std::ops::Index<LineNo> for DataLines {
    type Output = DataLine;

    fn index(&self, line: LineNo) -> &DataLine {
        &self.all[line.0 as usize]
    }
}

impl DataLines {
    /// Returns the lineage of a node's data, or of its disk if the node is down.
    pub(super) fn present(&self, node: NodeNo) -> Option<LineNo> {
        self.stays.get(node.index())?.last().map(|stay| stay.line)
    }

    /// Returns a node's current lineage, creating one if the node has not been seen before.
    pub(super) fn present_or_new(&mut self, node: NodeNo) -> LineNo {
        self.present(node).unwrap_or_else(|| {
            let line = self.begin(None, Time::ZERO, None, Box::default());
            self.enter(node, Time::ZERO, line, false);
            line
        })
    }

    /// Returns the lineages in which a node could have executed a command sent at `sent`, newest
    /// first. The flag is true for the lineage that was current at the time of sending.
    pub(super) fn candidates(
        &self,
        node: NodeNo,
        sent: Time,
    ) -> impl Iterator<Item = (LineNo, bool)> + '_ {
        let stays = self.stays.get(node.index()).into_iter().flatten().rev();
        let mut before = false;
        let possible =
            stays.take_while(move |stay| !std::mem::replace(&mut before, stay.since <= sent));
        possible.filter(|stay| !stay.follows).map(move |stay| (stay.line, stay.since <= sent))
    }

    pub(super) fn begin(
        &mut self,
        parent: Option<LineNo>,
        began: Time,
        incident: Option<usize>,
        inherited: Box<[u32]>,
    ) -> LineNo {
        let line = LineNo(u32::try_from(self.all.len()).unwrap_or(u32::MAX));
        let root = parent.map_or(line, |parent| self[parent].root);
        if let Some(parent) = parent {
            self.all[parent.0 as usize].forks.push(began);
        }
        self.all.push(DataLine { parent, root, began, incident, forks: Vec::new(), inherited });
        line
    }

    /// Records that a node's data now belongs to the given lineage.
    pub(super) fn enter(&mut self, node: NodeNo, since: Time, line: LineNo, follows: bool) {
        if self.stays.len() <= node.index() {
            self.stays.resize(node.index() + 1, Vec::new());
        }
        self.stays[node.index()].push(Stay { since, line, follows });
    }

    /// Looks up a node's lineage by its replication ID and flush count.
    pub(super) fn named(&self, node: &Node) -> Option<LineNo> {
        self.named.get(&name(node)).copied()
    }

    /// Associates a node's replication ID and flush count with a lineage.
    pub(super) fn christen(&mut self, node: &Node, line: LineNo) {
        self.named.insert(name(node), line);
    }

    /// Returns the lineage of the data that a node has just loaded from disk.
    pub(super) fn on_disk(&self, node: &Node) -> Option<LineNo> {
        self.named.get(&(node.keys.copied_in?, node.keys.flushes)).copied()
    }

    /// Returns the lineage that a replica belonged to before its promotion.
    pub(super) fn former(&self, node: &Node) -> Option<LineNo> {
        let (id, _) = node.replication.history.former?;
        self.named.get(&(id, node.keys.flushes)).copied()
    }
}
