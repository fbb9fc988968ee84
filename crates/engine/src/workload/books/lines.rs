//! Which data set comes from which.
//!
//! A line is what one data set has been through. It branches where a replica is promoted (its master
//! may go on), where a process comes back with what its disk had, and where all keys are deleted. How
//! far each key had been counted there tells what both sides have in common: an increment is in all
//! lines that branched off later than it, and in no other.
//!
//! Servers name their lines themselves: by the id of the replication history, which changes with a
//! promotion, and which replicas take over with the data.

use std::collections::BTreeMap;

use crate::network::NodeNo;
use sim_node::Node;
use sim_store::keys::position::ReplicationId;
use sim_store::time::Time;

/// A line, by its number. Later ones have greater numbers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct LineNo(u32);

/// How a line branched off another one.
#[derive(Debug)]
pub(super) struct DataLine {
    /// The other one, if there was any.
    pub(super) parent: Option<LineNo>,
    /// The first of all that it comes from.
    pub(super) root: LineNo,
    /// When.
    pub(super) began: Time,
    /// What made it, by its place among the [incidents](super::WriteBooks::incidents).
    pub(super) incident: Option<usize>,
    /// When others branched off it.
    forks: Vec<Time>,
    /// By key, how far it had been counted. Of those that are missing at the end nothing was there.
    inherited: Box<[u32]>,
}

impl DataLine {
    /// Whether no other line branched off it between two times.
    pub(super) fn is_calm(&self, from: Time, to: Time) -> bool {
        let forks = |until| self.forks.partition_point(|&fork| fork <= until);
        forks(from) == forks(to)
    }

    /// How far a key had been counted when the line began.
    pub(super) fn inherited(&self, key: usize) -> u32 {
        self.inherited.get(key).copied().unwrap_or(0)
    }
}

/// The present line of a node's data.
#[derive(Debug, Clone, Copy)]
struct Stay {
    since: Time,
    line: LineNo,
    /// Whether it only follows others there, and acknowledges nothing.
    follows: bool,
}

/// What a server calls its line: the id of its replication history, and how often all its keys were
/// deleted, which gives the history no new name.
type Name = (ReplicationId, u32);

fn name(node: &Node) -> Name {
    (node.replication.history.id, node.keys.flushes)
}

/// All lines, and which nodes were in which of them when.
#[derive(Debug, Default)]
pub(super) struct DataLines {
    all: Vec<DataLine>,
    named: BTreeMap<Name, LineNo>,
    /// By node. The last stay is the present one, also of a node that is down.
    stays: Vec<Vec<Stay>>,
}

impl std::ops::Index<LineNo> for DataLines {
    type Output = DataLine;

    fn index(&self, line: LineNo) -> &DataLine {
        &self.all[line.0 as usize]
    }
}

impl DataLines {
    /// The line that a node's data are in, or those on its disk if it is down.
    pub(super) fn present(&self, node: NodeNo) -> Option<LineNo> {
        self.stays.get(node.index())?.last().map(|stay| stay.line)
    }

    /// The same. If nothing is known of the node, a line begins with it.
    pub(super) fn present_or_new(&mut self, node: NodeNo) -> LineNo {
        self.present(node).unwrap_or_else(|| {
            let line = self.begin(None, Time::ZERO, None, Box::default());
            self.enter(node, Time::ZERO, line, false);
            line
        })
    }

    /// The lines in which a node may have carried out a command that was sent at some time, latest
    /// first, and whether it is certain that it was that one.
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

    /// A line begins.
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

    /// A node's data are in another line from now on.
    pub(super) fn enter(&mut self, node: NodeNo, since: Time, line: LineNo, follows: bool) {
        if self.stays.len() <= node.index() {
            self.stays.resize(node.index() + 1, Vec::new());
        }
        self.stays[node.index()].push(Stay { since, line, follows });
    }

    /// The line that a node says it is in.
    pub(super) fn named(&self, node: &Node) -> Option<LineNo> {
        self.named.get(&name(node)).copied()
    }

    /// A node says from now on that it is in this line.
    pub(super) fn christen(&mut self, node: &Node, line: LineNo) {
        self.named.insert(name(node), line);
    }

    /// The line that the data of a process come from that has just loaded them from its disk.
    pub(super) fn on_disk(&self, node: &Node) -> Option<LineNo> {
        self.named.get(&(node.keys.copied_in?, node.keys.flushes)).copied()
    }

    /// The line that a replica was in before it was promoted.
    pub(super) fn former(&self, node: &Node) -> Option<LineNo> {
        let (id, _) = node.replication.history.former?;
        self.named.get(&(id, node.keys.flushes)).copied()
    }
}
