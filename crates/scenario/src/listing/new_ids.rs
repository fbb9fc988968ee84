//! Fits nodes that have lost their nodes.conf into the listings of their former peers.

use std::collections::BTreeSet;

use indexmap::IndexMap;

use crate::listing::host::ListedHost;
use crate::listing::merge::NodeReports;
use sim_core::NodeId;

/// Resolves the addresses of nodes that only appear in their own listing, and returns those that
/// were given a placeholder because they do not know their address.
///
/// If such a node has the address of another ID, that ID loses the address, as it does in the
/// cluster itself when a different node answers.
pub(super) fn resolve_addresses(reports: &mut IndexMap<NodeId, NodeReports>) -> Vec<NodeId> {
    let claimed_addresses: BTreeSet<(ListedHost, u16)> = reports
        .values()
        .filter(|report| is_unknown_to_peers(report))
        .filter_map(|report| Some((report.host.clone()?, report.port)))
        .collect();

    let mut with_placeholder = Vec::new();
    for (id, report) in reports {
        if let Some(host) = report.host.clone() {
            if !report.has_own_listing && claimed_addresses.contains(&(host, report.port)) {
                report.host = None;
            }
        } else if is_unknown_to_peers(report) {
            let short_id = id.to_string()[..8].to_owned();
            report.host = Some(ListedHost::Name(short_id));
            with_placeholder.push(*id);
        }
    }
    with_placeholder
}

fn is_unknown_to_peers(report: &NodeReports) -> bool {
    report.has_own_listing && report.listed_count == 1
}
