//! Finds the current address of nodes whose address differs between listings.

use std::collections::BTreeMap;
use std::net::IpAddr;

use indexmap::IndexMap;

use crate::listing::ListedCluster;
use crate::listing::host::{ListedHost, is_synthetic};
use crate::listing::merge::NodeReports;
use crate::listing::views::NodeListing;
use sim_core::NodeId;

/// Gives each running node its current address, and takes that address from any other node.
pub(super) fn apply_current_addresses(
    reports: &mut IndexMap<NodeId, NodeReports>,
    views: &[NodeListing],
) {
    let current = current_addresses(views);
    for (id, report) in reports {
        if let Some(&(ip, port)) = current.get(id) {
            report.host = Some(ListedHost::Ip(ip));
            report.port = port;
        } else if let Some(ListedHost::Ip(ip)) = report.host
            && current.values().any(|address| *address == (ip, report.port))
        {
            report.host = None;
            report.best_entry.flags.noaddr = true;
        }
    }
}

/// Returns the address of each node that is known to be running.
///
/// A peer with a working link is the best evidence. A node's own entry comes last, because it keeps
/// the address from nodes.conf until the node receives a MEET or announces an address.
fn current_addresses(views: &[NodeListing]) -> BTreeMap<NodeId, (IpAddr, u16)> {
    let mut addresses = BTreeMap::new();
    for view in views.iter().filter(|view| view.has_epochs()) {
        for entry in &view.entries {
            let Some(ListedHost::Ip(ip)) = entry.host else { continue };
            let has_working_link = entry.details.is_connected == Some(true)
                && !entry.flags.is_failing()
                && !entry.flags.is_transient();

            if entry.flags.myself {
                let ip = queried_ip_if_isolated(view).unwrap_or(ip);
                addresses.entry(entry.id).or_insert((ip, entry.port));
            } else if has_working_link {
                addresses.insert(entry.id, (ip, entry.port));
            }
        }
    }
    addresses
}

/// Returns the address at which a node was queried, if it reaches none of its peers.
fn queried_ip_if_isolated(view: &NodeListing) -> Option<IpAddr> {
    let Some(ListedHost::Ip(ip)) = view.queried_host else { return None };
    // A loopback address is a tunnel or the default, unless the nodes have such addresses themselves.
    let has_local_nodes = view
        .entries
        .iter()
        .any(|entry| matches!(entry.host, Some(ListedHost::Ip(listed)) if listed.is_loopback()));
    let may_be_own = has_local_nodes && ip.is_ipv4() && ip != std::net::Ipv4Addr::LOCALHOST;
    if (ip.is_loopback() && !may_be_own) || view.entries.len() <= 1 {
        return None;
    }

    let mut peers = view.entries.iter().filter(|entry| !entry.flags.myself);
    let is_isolated = peers.all(|peer| peer.flags.is_failing() || peer.flags.is_transient());
    is_isolated.then_some(ip)
}

/// Flags a node that lists itself at a private address among public peers. Behind NAT, a node only
/// knows its private address, and its peers know it by another.
pub(super) fn flag_private_own_address(cluster: &mut ListedCluster, views: &[NodeListing]) {
    let is_public = |ip: IpAddr| !is_private(ip) && !ip.is_loopback() && !is_synthetic(ip);
    let mut others = cluster.nodes.iter().enumerate().filter(|(_, it)| !is_public(it.address.ip()));
    let (Some((index, node)), None) = (others.next(), others.next()) else { return };

    let mut entries = views.iter().flat_map(|view| &view.entries).filter(|it| it.id == node.id);
    let is_unconfirmed = entries.clone().next().is_some() && entries.all(|it| it.flags.myself);
    if cluster.nodes.len() > 1 && is_private(node.address.ip()) && is_unconfirmed {
        cluster.nodes[index].facts.has_private_own_address = true;
    }
}

fn is_private(ip: IpAddr) -> bool {
    match ip {
        // 100.64.0.0/10 is for carrier-grade NAT.
        IpAddr::V4(ip) => ip.is_private() || ip.is_link_local() || ip.to_bits() >> 22 == 0x191,
        IpAddr::V6(ip) => ip.is_unique_local() || ip.is_unicast_link_local(),
    }
}

/// Gives an unused port to each node that is only listed as `:0 myself`, and returns those nodes.
pub(super) fn assume_own_ports(reports: &mut IndexMap<NodeId, NodeReports>) -> Vec<NodeId> {
    let taken = Vec::from_iter(reports.values().map(|report| report.port));
    let free = (6_379..u16::MAX).filter(|port| !taken.contains(port));
    let portless = reports.values_mut().filter(|report| report.has_own_listing && report.port == 0);

    let mut ids = Vec::new();
    for (report, port) in portless.zip(free) {
        report.port = port;
        ids.push(report.best_entry.id);
    }
    ids
}

/// Gives each node with a redacted host a name of its own, since equal masks do not imply equal
/// hosts. Returns true if there is such a node.
pub(super) fn replace_masked_hosts(views: &mut [NodeListing]) -> bool {
    let mut has_masks = false;
    for entry in views.iter_mut().flat_map(|view| &mut view.entries) {
        if entry.host.as_ref().is_some_and(ListedHost::is_masked) {
            entry.host = Some(ListedHost::Name(format!("HOST-OF-{}", &entry.id.to_string()[..8])));
            has_masks = true;
        }
    }
    has_masks
}

/// Removes and returns the listings of nodes that know no peer and that no other listing mentions.
/// At least one listing remains.
pub(super) fn split_off_isolated_nodes(views: &mut Vec<NodeListing>) -> Vec<NodeListing> {
    let mut lone = Vec::new();
    for index in (0..views.len()).rev() {
        let [node] = &views[index].entries[..] else { continue };
        let is_known_to_peers = views
            .iter()
            .filter(|view| view.entries.len() > 1)
            .flat_map(|view| &view.entries)
            .any(|entry| entry.id == node.id);
        let has_other_listing = views.iter().any(|view| view.entries[0].id != node.id);

        if node.flags.myself && !is_known_to_peers && has_other_listing {
            lone.insert(0, views.remove(index));
        }
    }
    lone
}
