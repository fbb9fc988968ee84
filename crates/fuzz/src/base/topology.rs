//! The shards and failure domains of the cluster that a test case starts from.

use std::net::SocketAddr;

use crate::base::FIRST_PORT;
use sim_core::{SharedSort, SlotSet};
use sim_engine::{InitialMaster, InitialTopology, NodeNo};
use sim_runner::interpreter::{ClusterView, PeerEntry};
use sim_scenario::plan::Plan;
use sim_scenario::{DEFAULT_IP, GroupKind, NodeDirectory};

/// The running members of a cluster, grouped by shard, host and zone.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Topology {
    pub shards: Vec<TopologyShard>,
    /// The members on each host that the scenario names.
    pub(crate) hosts: Vec<Vec<NodeNo>>,
    /// The members in each zone that the scenario names.
    pub(crate) zones: Vec<Vec<NodeNo>>,
    /// The name and address of every node in the scenario, including non-members.
    pub(crate) roster: Vec<(String, SocketAddr)>,
}

/// A master and its replicas.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TopologyShard {
    /// The running nodes, starting with the master if it is running.
    pub nodes: Vec<NodeNo>,
    pub(crate) slots: SlotSet,
}

impl Topology {
    /// Returns the topology of a `[cluster]` table that sets only the number of nodes.
    pub(crate) fn uniform(masters: u32, replicas: u32) -> Topology {
        let node = |port: u32| (port.to_string(), SocketAddr::new(DEFAULT_IP, port as u16));
        Topology {
            shards: shards(&InitialTopology::evenly_split(masters, replicas).masters, u32::MAX),
            hosts: Vec::new(),
            zones: Vec::new(),
            roster: (FIRST_PORT..FIRST_PORT + masters * (1 + replicas)).map(node).collect(),
        }
    }

    /// Returns the cluster that is already formed when `plan` starts. It may have no shards.
    pub(crate) fn initial(plan: &Plan) -> Topology {
        let running = plan.initial_cluster.map_or(0, |topology| topology.running);
        Topology::new(shards(&plan.masters, running), &plan.roster)
    }

    /// Returns the cluster that the nodes report during a run.
    pub(crate) fn from_running_cluster(
        view: &impl ClusterView,
        directory: &NodeDirectory,
    ) -> Topology {
        let mut members: Vec<(NodeNo, PeerEntry)> = Vec::new();
        for node in directory.members() {
            let has_joined =
                view.is_up(node) && view.known_nodes(node).is_some_and(|known| known > 1);
            if has_joined && let Some(myself) = view.myself(node) {
                members.push((node, myself));
            }
        }

        let mut shards = Vec::new();
        for (master, master_entry) in members.iter().filter(|(_, entry)| entry.master.is_none()) {
            let mut slots = SlotSet::default();
            for (first, last, owner) in view.slot_ranges(*master) {
                if owner == master_entry.id {
                    slots.insert_run(first, last);
                }
            }

            let mut nodes = vec![*master];
            for (replica, entry) in &members {
                if entry.master == Some(master_entry.id) {
                    nodes.push(*replica);
                }
            }
            shards.push(TopologyShard { nodes, slots });
        }
        Topology::new(shards, directory)
    }

    /// Adds the nodes that replicate a replica, as one can after a manual failover.
    pub(crate) fn with_chained_replicas(
        mut self,
        view: &impl ClusterView,
        plan: &Plan,
    ) -> Topology {
        for node in plan.roster.members().filter(|&node| view.is_up(node)) {
            let Some(master) = view.myself(node).and_then(|myself| myself.master) else { continue };
            let is_master = |&other: &NodeNo| view.id(other) == Some(master);
            let shard = self.shards.iter_mut().find(|shard| shard.nodes[1..].iter().any(is_master));
            if let Some(shard) = shard {
                shard.nodes.push(node);
            }
        }
        Topology::new(self.shards, &plan.roster)
    }

    fn new(shards: Vec<TopologyShard>, directory: &NodeDirectory) -> Topology {
        Topology {
            hosts: member_groups(&shards, directory, GroupKind::Host),
            zones: member_groups(&shards, directory, GroupKind::Zone),
            roster: directory
                .all()
                .map(|node| (directory.name(node), directory.address(node)))
                .collect(),
            shards,
        }
    }

    /// Returns all members in ascending order.
    #[must_use]
    pub(crate) fn nodes(&self) -> Vec<NodeNo> {
        let mut nodes: Vec<_> =
            self.shards.iter().flat_map(|shard| &shard.nodes).copied().collect();
        nodes.shared_sort();
        nodes
    }
}

/// Returns the shards that have a running node. The first `running` nodes are running.
fn shards(masters: &[InitialMaster], running: u32) -> Vec<TopologyShard> {
    let mut shards = Vec::new();
    for master in masters {
        let nodes = std::iter::once(master.node).chain(master.replicas.iter().copied());
        let nodes: Vec<NodeNo> = nodes.filter(|node| node.0 < running).collect();
        if !nodes.is_empty() {
            shards.push(TopologyShard { nodes, slots: master.slots.clone() });
        }
    }
    shards
}

/// Groups the nodes of `shards` by host or by zone.
fn member_groups(
    shards: &[TopologyShard],
    directory: &NodeDirectory,
    kind: GroupKind,
) -> Vec<Vec<NodeNo>> {
    let mut groups = Vec::new();
    for name in directory.group_names(kind) {
        let mut members = directory.group(kind, name).to_vec();
        members.retain(|node| shards.iter().any(|shard| shard.nodes.contains(node)));
        if !members.is_empty() {
            groups.push(members);
        }
    }

    // A listed host is known both by its address and by its hostname.
    groups.shared_sort();
    groups.dedup();
    groups
}
