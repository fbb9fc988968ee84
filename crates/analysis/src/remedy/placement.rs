//! Describes the moves of nodes, and applies them to a listing.

use std::fmt;
use std::net::SocketAddr;

use crate::domains::{DomainKind, FailureDomain};
use crate::placement::Move;
use crate::remedy::{Change, Remedy};
use sim_engine::NodeNo;
use sim_scenario::listing::{ListedCluster, ListedNode, ListedRole, NodeFacts, NodeInfo};
use sim_scenario::plan::Plan;
use sim_scenario::{Located, ScenarioFile};

/// A [`Move`] with the addresses of its nodes, whose numbers change with the listing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PlacementChange {
    step: Move,
    address: SocketAddr,
    name: String,
    /// The address of the node at the new place, unless this is a failover.
    neighbour: Option<SocketAddr>,
    /// The host or zone of the new place, if the cluster has several.
    place: Option<String>,
}

impl Remedy {
    /// Returns the remedy that consists of `moves` in `plan`. Places are named after `domains`.
    #[must_use]
    pub fn of_moves(moves: &[Move], plan: &Plan, domains: &[FailureDomain]) -> Remedy {
        let place_of = |node: NodeNo| {
            let mut places = domains.iter().filter(|domain| domain.unit != DomainKind::Node);
            places.find(|domain| {
                domain.nodes.contains(&node) && domain.nodes.len() < plan.nodes.len()
            })
        };

        let mut changes = Vec::new();
        for &step in moves {
            let (node, beside) = match step {
                Move::Promote(replica) => (replica, None),
                Move::MoveReplica { replica: node, beside }
                | Move::AddReplica { master: node, beside } => (node, Some(beside)),
            };
            changes.push(Change::Placement(PlacementChange {
                step,
                address: plan.roster.address(node),
                name: plan.name(node),
                neighbour: beside.map(|node| plan.roster.address(node)),
                place: beside.and_then(place_of).map(FailureDomain::label),
            }));
        }
        Remedy(changes)
    }
}

impl PlacementChange {
    /// Returns the key and the value for JSON output.
    pub(super) fn setting(&self) -> (&'static str, String) {
        let key = match self.step {
            Move::Promote(_) => "fail-over",
            Move::MoveReplica { .. } => "move-replica",
            Move::AddReplica { .. } => "add-replica",
        };
        (key, format!("{}{}", self.name, self.place_after("to")))
    }

    fn place_after(&self, preposition: &str) -> String {
        self.place.as_ref().map(|place| format!(" {preposition} {place}")).unwrap_or_default()
    }
}

impl fmt::Display for PlacementChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = &self.name;
        match self.step {
            Move::Promote(_) => write!(f, "a manual failover to {name}"),
            Move::MoveReplica { .. } => {
                write!(f, "moving the replica {name}{}", self.place_after("to"))
            }
            Move::AddReplica { .. } => {
                write!(f, "a new replica of {name}{}", self.place_after("on"))
            }
        }
    }
}

/// Applies `changes` in order. The `[[node]]` table of a moved replica follows it.
pub(super) fn apply(
    changes: &[&PlacementChange],
    cluster: &mut ListedCluster,
    settings: &mut ScenarioFile,
) {
    let original = cluster.nodes.clone();
    let position = |address| original.iter().position(|node| node.address == address);
    for change in changes {
        let Some(index) = position(change.address) else { continue };
        let nodes = &mut cluster.nodes;
        let Some(neighbour) = change.neighbour.and_then(position).map(|it| &original[it]) else {
            promote(nodes, index);
            continue;
        };

        let address = unused_address(nodes, neighbour.address);
        if let Move::AddReplica { .. } = change.step {
            let replica = new_replica(&nodes[index], nodes.len(), address);
            place_beside(nodes.push_mut(replica), neighbour);
            continue;
        }

        let replica = &mut nodes[index];
        place_beside(replica, neighbour);
        // A named host, such as a Kubernetes worker, does not determine the address.
        if neighbour.facts.worker.is_none() && neighbour.address.ip() != replica.address.ip() {
            readdress(replica, address, settings);
        }
    }
}

fn promote(nodes: &mut [ListedNode], replica: usize) {
    let successor = nodes[replica].id;
    let Some(master) = nodes.iter().find(|node| Some(node.id) == nodes[replica].master()).cloned()
    else {
        return;
    };
    for node in
        nodes.iter_mut().filter(|node| node.id == master.id || node.master() == Some(master.id))
    {
        node.role = ListedRole::ReplicaOf(successor);
    }
    nodes[replica].role = master.role;
    nodes[replica].config_epoch = master.config_epoch;
}

fn place_beside(node: &mut ListedNode, neighbour: &ListedNode) {
    node.facts.worker.clone_from(&neighbour.facts.worker);
    node.facts.zone.clone_from(&neighbour.facts.zone);
    if node.facts.worker.is_none() {
        node.host_name.clone_from(&neighbour.host_name);
    }
}

fn readdress(replica: &mut ListedNode, address: SocketAddr, settings: &mut ScenarioFile) {
    let old_ip = replica.address.ip().to_string();
    for Located { value: table, .. } in &mut settings.node {
        if table.port.value == replica.address.port()
            && table.ip.as_ref().is_none_or(|ip| ip.value == old_ip)
        {
            table.ip = Some(Located::new(address.ip().to_string()));
            table.port = Located::new(address.port());
        }
    }
    replica.address = address;
    // The master's INFO only has the old address.
    replica.facts.info.get_or_insert_default().is_link_up.get_or_insert(true);
}

/// Returns the first free port above that of `neighbour`, at the same IP address.
fn unused_address(nodes: &[ListedNode], neighbour: SocketAddr) -> SocketAddr {
    let ports = (neighbour.port()..=u16::MAX).map(|port| SocketAddr::new(neighbour.ip(), port));
    let mut free = ports.filter(|&address| nodes.iter().all(|node| node.address != address));
    free.next().unwrap_or(neighbour)
}

fn new_replica(master: &ListedNode, number: usize, address: SocketAddr) -> ListedNode {
    let info = NodeInfo { is_link_up: Some(true), ..NodeInfo::default() };
    ListedNode {
        id: format!("{number:f>40x}").parse().expect("40 hexadecimal digits are an ID"),
        address,
        host_name: None,
        role: ListedRole::ReplicaOf(master.id),
        config_epoch: 0,
        is_up: true,
        nofailover: false,
        span: 0..0,
        facts: NodeFacts { info: Some(info), ..NodeFacts::default() },
    }
}
