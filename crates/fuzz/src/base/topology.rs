//! The shards and failure domains of the cluster that a test case starts from.

use std::net::SocketAddr;

use crate::base::FIRST_PORT;
use sim_engine::network::NodeNo;
use sim_engine::world::{Formation, FormedMaster};
use sim_runner::runner::interpreter::{ClusterView, PeerEntry};
use sim_scenario::plan::Plan;
use sim_scenario::roster::{DEFAULT_IP, GroupKind, Roster};
use sim_store::slot::SlotSet;

/// The running members of a cluster, grouped by shard, host and zone.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Topology {
    pub shards: Vec<TopologyShard>,
    /// The members on each host that the scenario names.
    pub hosts: Vec<Vec<NodeNo>>,
    /// The members in each zone that the scenario names.
    pub zones: Vec<Vec<NodeNo>>,
    /// The name and address of every node in the scenario, including non-members.
    pub(crate) roster: Vec<(String, SocketAddr)>,
}

/// A master and its replicas.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TopologyShard {
    /// The running nodes, starting with the master if it is running.
    pub nodes: Vec<NodeNo>,
    pub slots: SlotSet,
}

impl Topology {
    /// Returns the topology of a `[cluster]` table that sets only the number of nodes.
    pub(crate) fn even(masters: u32, replicas: u32) -> Topology {
        let node = |port: u32| (port.to_string(), SocketAddr::new(DEFAULT_IP, port as u16));
        Topology {
            shards: shards(&Formation::even(masters, replicas).masters, u32::MAX),
            hosts: Vec::new(),
            zones: Vec::new(),
            roster: (FIRST_PORT..FIRST_PORT + masters * (1 + replicas)).map(node).collect(),
        }
    }

    /// Returns the cluster that is already formed when `plan` starts. It may have no shards.
    pub(crate) fn formed(plan: &Plan) -> Topology {
        let running = plan.formation.map_or(0, |formation| formation.running);
        Topology::new(shards(&plan.masters, running), &plan.roster)
    }

    /// Returns the cluster that the nodes report during a run.
    pub(crate) fn observed(view: &impl ClusterView, roster: &Roster) -> Topology {
        let has_joined = |&node: &NodeNo| view.is_up(node) && view.known_nodes(node) > Some(1);
        let own_entry = |node| Some((node, view.myself(node)?));
        let members: Vec<_> = roster.members().filter(has_joined).filter_map(own_entry).collect();
        let shard = |&(node, PeerEntry { id, .. }): &(NodeNo, PeerEntry)| {
            let mut slots = SlotSet::default();
            for (first, last, _) in view.slot_ranges(node).into_iter().filter(|run| run.2 == id) {
                slots.insert_run(first, last);
            }
            let replicas = members.iter().filter(|(_, entry)| entry.master == Some(id));
            let nodes = std::iter::once(node).chain(replicas.map(|(node, _)| *node)).collect();
            TopologyShard { nodes, slots }
        };
        let masters = members.iter().filter(|(_, entry)| entry.master.is_none());
        Topology::new(masters.map(shard).collect(), roster)
    }

    fn new(shards: Vec<TopologyShard>, roster: &Roster) -> Topology {
        let is_member = |node: &NodeNo| shards.iter().any(|shard| shard.nodes.contains(node));
        let groups = |kind| {
            let members = |name| roster.group(kind, name).iter().copied().filter(is_member);
            let mut groups: Vec<Vec<NodeNo>> =
                roster.group_names(kind).map(|name| members(name).collect()).collect();
            groups.retain(|group| !group.is_empty());
            // A listed host is known both by its address and by its hostname.
            groups.sort();
            groups.dedup();
            groups
        };
        let (hosts, zones) = (groups(GroupKind::Host), groups(GroupKind::Zone));
        let roster = roster.all().map(|node| (roster.name(node), roster.address(node))).collect();
        Topology { shards, hosts, zones, roster }
    }

    /// Returns all members in ascending order.
    #[must_use]
    pub fn nodes(&self) -> Vec<NodeNo> {
        let mut nodes: Vec<_> = self.shards.iter().flat_map(|it| &it.nodes).copied().collect();
        nodes.sort();
        nodes
    }
}

/// Returns the shards that have a running node. The first `running` nodes are running.
fn shards(masters: &[FormedMaster], running: u32) -> Vec<TopologyShard> {
    let shard = |master: &FormedMaster| {
        let nodes = std::iter::once(master.node).chain(master.replicas.iter().copied());
        let nodes: Vec<NodeNo> = nodes.filter(|node| node.0 < running).collect();
        (!nodes.is_empty()).then(|| TopologyShard { nodes, slots: master.slots.clone() })
    };
    masters.iter().filter_map(shard).collect()
}
