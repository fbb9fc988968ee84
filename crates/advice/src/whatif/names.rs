//! Display names for nodes and hosts. If a listing uses hostnames, the simulator assigns
//! placeholder IP addresses, which must not appear in reports or suggested commands.

use std::net::IpAddr;

use sim_analysis::trace::format::DisplayNames;
use sim_engine::NodeNo;
use sim_scenario::GroupKind;
use sim_scenario::listing::is_synthetic;
use sim_scenario::plan::Plan;

/// Returns a host's IP address, or its hostname if the address is a placeholder.
#[must_use]
pub(crate) fn host(plan: &Plan, ip: IpAddr) -> String {
    let address = ip.to_string();
    if !is_synthetic(ip) {
        return address;
    }

    // The hostname is another host group with these nodes, apart from their Kubernetes worker.
    let nodes = plan.roster.group(GroupKind::Host, &address);
    for name in plan.roster.group_names(GroupKind::Host) {
        let is_worker = nodes.iter().any(|&node| plan.roster.machine(node) == Some(name));
        if name == address || is_worker {
            continue;
        }
        if plan.roster.group(GroupKind::Host, name).iter().any(|node| nodes.contains(node)) {
            return name.to_owned();
        }
    }
    address
}

/// Returns the name of the machine that runs the node at an IP address: its Kubernetes worker if
/// that is known, and otherwise its host.
#[must_use]
pub(crate) fn machine(plan: &Plan, ip: IpAddr) -> String {
    let node = plan.roster.all().find(|&node| plan.roster.address(node).ip() == ip);
    node.and_then(|node| plan.roster.machine(node)).map_or_else(|| host(plan, ip), str::to_owned)
}

/// Returns a node's pod name, which outlives its address, or else `host:port`.
#[must_use]
pub(crate) fn node(plan: &Plan, node: NodeNo) -> String {
    if let Some(pod) = plan.roster.pod(node) {
        return pod.to_owned();
    }
    let address = plan.roster.address(node);
    if is_synthetic(address.ip()) {
        format!("{}:{}", host(plan, address.ip()), address.port())
    } else {
        address.to_string()
    }
}

/// Returns the names of `nodes`, indexed by their position.
pub(crate) fn of(plan: &Plan, nodes: impl IntoIterator<Item = NodeNo>) -> DisplayNames {
    DisplayNames::new(nodes.into_iter().map(|number| node(plan, number)).collect())
}
