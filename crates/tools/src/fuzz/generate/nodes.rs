//! Tracks the nodes of a test case during generation.

use std::net::SocketAddr;

use sim_engine::network::NodeNo;
use sim_scenario::file::{ClusterTable, NodeTable, ScenarioFile};
use sim_scenario::located::Located;
use sim_scenario::roster::DEFAULT_IP;

pub(crate) const FIRST_PORT: u32 = 7000;

/// The highest client port that leaves room for the bus port, which is 10,000 higher.
const LAST_PORT: u32 = u16::MAX as u32 - BUS_PORT;
const BUS_PORT: u32 = 10_000;

/// The nodes of a test case, indexed in this order: the masters, the first replica of each master,
/// any further replicas, and then the nodes that the test case adds.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct CaseNodes {
    first_port: u32,
    pub(super) masters: u32,
    pub(super) replicas: u32,
    /// The ports used by the scenario's `[[node]]` tables.
    taken: Vec<u32>,
    /// The number of scenario nodes that are not cluster members. They precede the added nodes in
    /// the roster.
    outsiders: u32,
    added: Vec<AddedNode>,
    removed: Vec<u32>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct AddedNode {
    port: u32,
    /// The shard that the node joins or takes its slots from.
    shard: u32,
    slots: u32,
}

impl CaseNodes {
    pub(super) fn new(masters: u32, replicas: u32) -> CaseNodes {
        let (taken, added, removed) = (Vec::new(), Vec::new(), Vec::new());
        CaseNodes { first_port: FIRST_PORT, masters, replicas, taken, outsiders: 0, added, removed }
    }

    pub(super) fn of(file: &ScenarioFile, table: &ClusterTable) -> CaseNodes {
        let replicas = table.replicas_per_master.as_ref().map_or(0, |replicas| replicas.value);
        CaseNodes {
            first_port: table.first_port.as_ref().map_or(FIRST_PORT, |port| port.value.into()),
            taken: file.node.iter().map(|node| node.value.port.value.into()).collect(),
            outsiders: file.node.iter().filter(|node| is_outsider(node)).count() as u32,
            ..CaseNodes::new(table.masters.value, replicas)
        }
    }

    /// Returns the initial number of nodes in the cluster.
    pub(super) fn count(&self) -> u32 {
        self.masters * (1 + self.replicas)
    }

    pub(super) fn port(&self, node: u32) -> u32 {
        self.added(node).map_or(self.first_port + node, |added| added.port)
    }

    pub(super) fn address(&self, node: u32) -> SocketAddr {
        SocketAddr::new(DEFAULT_IP, self.port(node) as u16)
    }

    /// Returns the placeholder for a node's ID, which is only known during the run.
    pub(super) fn id_of(&self, node: u32) -> String {
        format!("{{{}.id}}", self.port(node))
    }

    /// Returns a node's number in the roster.
    pub(super) fn number(&self, node: u32) -> NodeNo {
        NodeNo(if node < self.count() { node } else { node + self.outsiders })
    }

    pub(super) fn numbers(&self, nodes: &[u32]) -> Vec<NodeNo> {
        nodes.iter().map(|&node| self.number(node)).collect()
    }

    /// Returns the current members of a shard, starting with its original master.
    pub(super) fn shard(&self, shard: u32) -> Vec<u32> {
        let first = (0..=self.replicas).map(|round| round * self.masters + shard);
        let added = self.added.iter().zip(self.count()..);
        let added = added.filter(|(added, _)| added.shard == shard).map(|(_, node)| node);
        first.chain(added).filter(|node| !self.removed.contains(node)).collect()
    }

    pub(super) fn shard_of(&self, node: u32) -> u32 {
        self.added(node).map_or(node % self.masters, |added| added.shard)
    }

    /// Returns all nodes that have not been removed.
    pub(super) fn members(&self) -> Vec<u32> {
        let mut members = self.all();
        members.retain(|node| !self.removed.contains(node));
        members
    }

    /// Returns all nodes, including removed ones.
    pub(super) fn all(&self) -> Vec<u32> {
        (0..self.count() + self.added.len() as u32).collect()
    }

    /// Adds a node to `shard`. Returns `None` if no port is available.
    pub(super) fn add(&mut self, shard: u32) -> Option<u32> {
        let node = self.count() + self.added.len() as u32;
        let after = self.added.last().map_or(self.first_port + self.count(), |last| last.port + 1);
        let is_free = |port: &u32| self.taken.iter().all(|&taken| !ports_collide(taken, *port));
        let port = (after..=LAST_PORT).find(is_free)?;
        self.added.push(AddedNode { port, shard, slots: 0 });
        Some(node)
    }

    /// Records the number of slots assigned to a newly added master.
    pub(super) fn give_slots(&mut self, node: u32, slots: u32) {
        let index = node.checked_sub(self.count()).map(|index| index as usize);
        if let Some(added) = index.and_then(|place| self.added.get_mut(place)) {
            added.slots = slots;
        }
    }

    pub(super) fn given_slots(&self, node: u32) -> u32 {
        self.added(node).map_or(0, |added| added.slots)
    }

    fn added(&self, node: u32) -> Option<&AddedNode> {
        node.checked_sub(self.count()).and_then(|index| self.added.get(index as usize))
    }

    pub(super) fn remove(&mut self, node: u32) {
        self.removed.push(node);
    }

    /// Returns a `[[node]]` table for each added node. The IDs are fixed so that steps can refer to
    /// a node that was never started.
    pub(super) fn tables(&self) -> impl Iterator<Item = Located<NodeTable>> {
        let table = |added: &AddedNode| NodeTable {
            port: Located::new(added.port as u16),
            id: Some(Located::new(id(added.port))),
            ..NodeTable::default()
        };
        self.added.iter().map(move |added| Located::new(table(added)))
    }
}

/// Returns true if a `[[node]]` table adds a separate node instead of configuring a member of
/// `[cluster]`.
pub(in crate::fuzz) fn is_outsider(node: &Located<NodeTable>) -> bool {
    !node.value.member.as_ref().is_some_and(|is| is.value)
}

/// Returns the ID for a node added at `port`. The ID starts with the port number so that it is easy
/// to spot in logs.
pub(in crate::fuzz) fn id(port: u32) -> String {
    format!("{port:0<40}")
}

/// Returns true if the client or bus ports of two nodes collide.
fn ports_collide(one: u32, other: u32) -> bool {
    matches!(one.abs_diff(other), 0 | BUS_PORT)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn added_node_gets_a_free_port() {
        let mut nodes = CaseNodes { taken: vec![7006, 17_007], ..CaseNodes::new(3, 1) };
        let added = [nodes.add(2), nodes.add(0)].map(Option::unwrap);
        assert_eq!(added, [6, 7]);
        assert_eq!(added.map(|node| nodes.port(node)), [7008, 7009]);
        assert_eq!(nodes.shard(2), [2, 5, 6]);
        nodes.remove(5);
        assert_eq!(nodes.shard(2), [2, 6]);
        assert_eq!(nodes.members(), [0, 1, 2, 3, 4, 6, 7]);
        assert_eq!(nodes.shard_of(6), 2);
    }
}
