//! Tracks the nodes of a test case during generation.

use std::net::SocketAddr;
use std::sync::Arc;

use crate::base::topology::Topology;
use sim_engine::NodeNo;
use sim_scenario::{DEFAULT_IP, Located, NodeTable};

/// The highest client port that leaves room for the bus port, which is 10,000 higher.
const LAST_PORT: u32 = u16::MAX as u32 - BUS_PORT_OFFSET;
const BUS_PORT_OFFSET: u32 = 10_000;

/// The nodes of a test case, indexed in this order: the masters, the first replica of each master,
/// any further replicas, and then the nodes that the test case adds.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct CaseNodes {
    topology: Arc<Topology>,
    /// The number of shards. A shard has the same index as its original master.
    pub(super) masters: u32,
    initial: Vec<InitialNode>,
    added: Vec<AddedNode>,
    removed: Vec<u32>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct InitialNode {
    number: NodeNo,
    shard: u32,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct AddedNode {
    port: u32,
    /// The shard that the node joins or takes its slots from.
    shard: u32,
    slots: u32,
}

impl CaseNodes {
    /// Indexes the nodes of a topology so that each master has the index of its shard.
    pub(super) fn of(topology: &Arc<Topology>) -> CaseNodes {
        let shards = &topology.shards;
        let largest_shard = shards.iter().map(|shard| shard.nodes.len()).max().unwrap_or(0);

        // List the first node of every shard, then the second of every shard, and so on.
        let mut initial = Vec::new();
        for position in 0..largest_shard {
            for (index, shard) in shards.iter().enumerate() {
                if let Some(&number) = shard.nodes.get(position) {
                    initial.push(InitialNode { number, shard: index as u32 });
                }
            }
        }

        CaseNodes {
            topology: Arc::clone(topology),
            masters: shards.len() as u32,
            initial,
            added: Vec::new(),
            removed: Vec::new(),
        }
    }

    /// Returns the initial number of nodes in the cluster.
    pub(super) fn count(&self) -> u32 {
        self.initial.len() as u32
    }

    /// Returns a node's address. An added node shares the IP address of its shard's master.
    pub(super) fn address(&self, node: u32) -> SocketAddr {
        match self.added(node) {
            Some(added) => SocketAddr::new(self.address(added.shard).ip(), added.port as u16),
            None => self.topology.roster[self.number(node).index()].1,
        }
    }

    /// Returns the placeholder for a node's ID, which is only known during the run.
    pub(super) fn id_of(&self, node: u32) -> String {
        match self.added(node) {
            Some(added) => format!("{{{}.id}}", added.port),
            None => format!("{{{}.id}}", self.topology.roster[self.number(node).index()].0),
        }
    }

    /// Returns a node's number in the roster, where the added nodes come last.
    pub(super) fn number(&self, node: u32) -> NodeNo {
        match node.checked_sub(self.count()) {
            Some(index) => NodeNo(self.topology.roster.len() as u32 + index),
            None => self.initial[node as usize].number,
        }
    }

    /// Returns the longest range of slots that a shard owns initially.
    pub(super) fn slots(&self, shard: u32) -> Option<(u16, u16)> {
        let runs = self.topology.shards[shard as usize].slots.runs();
        let runs = runs.map(|(first, last)| (first.number(), last.number()));
        runs.max_by_key(|(first, last)| last - first)
    }

    /// Returns the hosts and zones that contain several nodes, but not all of them.
    pub(super) fn domains(&self) -> Vec<Vec<u32>> {
        let mut domains = Vec::new();
        for group in self.topology.hosts.iter().chain(&self.topology.zones) {
            if (2..self.initial.len()).contains(&group.len()) {
                domains.push(group.iter().filter_map(|&number| self.index_of(number)).collect());
            }
        }
        domains
    }

    /// Returns the initial member that has this roster number.
    fn index_of(&self, number: NodeNo) -> Option<u32> {
        (0..self.count()).find(|&node| self.number(node) == number)
    }

    /// Returns true if a shard has at least as many nodes as it had initially.
    pub(super) fn is_shard_complete(&self, shard: u32) -> bool {
        self.shard(shard).len() >= self.topology.shards[shard as usize].nodes.len()
    }

    pub(super) fn has_removed(&self) -> bool {
        !self.removed.is_empty()
    }

    pub(super) fn numbers(&self, nodes: &[u32]) -> Vec<NodeNo> {
        nodes.iter().map(|&node| self.number(node)).collect()
    }

    /// Returns the current members of a shard, starting with its original master.
    pub(super) fn shard(&self, shard: u32) -> Vec<u32> {
        let mut nodes = self.members();
        nodes.retain(|&node| self.shard_of(node) == shard);
        nodes
    }

    pub(super) fn shard_of(&self, node: u32) -> u32 {
        match self.added(node) {
            Some(added) => added.shard,
            None => self.initial[node as usize].shard,
        }
    }

    pub(super) fn is_original_master(&self, node: u32) -> bool {
        node < self.masters
    }

    /// Returns the shards that own slots initially.
    pub(super) fn shards_with_slots(&self) -> impl Iterator<Item = u32> {
        (0..self.masters).filter(|&shard| self.slots(shard).is_some())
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
        let highest_port = self.all().into_iter().map(|node| self.address(node).port()).max()?;
        let port =
            (u32::from(highest_port) + 1..=LAST_PORT).find(|&port| !self.is_port_taken(port))?;

        let node = self.count() + self.added.len() as u32;
        self.added.push(AddedNode { port, shard, slots: 0 });
        Some(node)
    }

    fn is_port_taken(&self, port: u32) -> bool {
        self.topology.roster.iter().any(|(_, address)| ports_collide(address.port().into(), port))
    }

    /// Records the number of slots assigned to a newly added master.
    pub(super) fn assign_slots(&mut self, node: u32, slots: u32) {
        let index = node.checked_sub(self.count()).map(|index| index as usize);
        if let Some(added) = index.and_then(|place| self.added.get_mut(place)) {
            added.slots = slots;
        }
    }

    pub(super) fn assigned_slots(&self, node: u32) -> u32 {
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
    pub(super) fn node_tables(&self) -> impl Iterator<Item = Located<NodeTable>> {
        let table = |node| {
            let address = self.address(node);
            NodeTable {
                port: Located::new(address.port()),
                ip: (address.ip() != DEFAULT_IP).then(|| Located::new(address.ip().to_string())),
                id: Some(Located::new(added_node_id(address.port().into()))),
                ..NodeTable::default()
            }
        };
        (self.count()..).take(self.added.len()).map(move |node| Located::new(table(node)))
    }
}

/// Returns true if a `[[node]]` table adds a separate node instead of configuring a member of
/// `[cluster]`.
pub(crate) fn is_extra_node(node: &Located<NodeTable>) -> bool {
    !node.value.member.as_ref().is_some_and(|is| is.value)
}

/// Returns the ID for a node added at `port`. The ID starts with the port number so that it is easy
/// to spot in logs.
pub(crate) fn added_node_id(port: u32) -> String {
    format!("{port:0<40}")
}

/// Returns true if the client or bus ports of two nodes collide.
fn ports_collide(one: u32, other: u32) -> bool {
    matches!(one.abs_diff(other), 0 | BUS_PORT_OFFSET)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn added_node_gets_a_free_port() {
        let mut topology = Topology::uniform(3, 1);
        let outsider = |port: u16| (port.to_string(), SocketAddr::new(DEFAULT_IP, port));
        topology.roster.extend([7006, 17_007].map(outsider));
        let mut nodes = CaseNodes::of(&Arc::new(topology));
        let added = [nodes.add(2), nodes.add(0)].map(Option::unwrap);
        assert_eq!(added, [6, 7]);
        assert_eq!(added.map(|node| nodes.address(node).port()), [7008, 7009]);
        assert_eq!(nodes.shard(2), [2, 5, 6]);
        nodes.remove(5);
        assert_eq!(nodes.shard(2), [2, 6]);
        assert_eq!(nodes.members(), [0, 1, 2, 3, 4, 6, 7]);
        assert_eq!(nodes.shard_of(6), 2);
    }
}
