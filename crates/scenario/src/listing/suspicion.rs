//! Decides whether a node that is flagged `fail?` is really down.

use crate::listing::ListedNode;
use crate::listing::entry::{ListedEntry, ListedHealth};
use crate::listing::views::NodeListing;
use sim_core::{NodeId, majority};

/// Marks nodes that are only flagged PFAIL as running, and returns their IDs.
///
/// PFAIL normally becomes FAIL once a majority of masters agree, but that cannot happen when half
/// of the masters are down. In that case, a node is still considered down if several listings flag
/// it and no listing shows it as healthy.
pub(super) fn assume_suspects_are_up(
    nodes: &mut [ListedNode],
    views: &[NodeListing],
) -> Vec<NodeId> {
    let masters = nodes.iter().filter(|node| node.slots().is_some());
    let running_masters = masters.clone().filter(|node| node.is_up).count();
    let has_quorum = running_masters >= majority(masters.count());

    let mut suspected = Vec::new();
    for node in nodes.iter_mut().filter(|node| !node.is_up) {
        let entries: Vec<&ListedEntry> = views
            .iter()
            .flat_map(|view| &view.entries)
            .filter(|entry| entry.id == node.id)
            .collect();
        let is_suspected =
            entries.iter().any(|entry| entry.flags.health == ListedHealth::Suspected);
        if !is_suspected || entries.iter().any(|entry| confirms_failure(entry)) {
            continue;
        }

        let is_unanimous =
            entries.len() > 1 && entries.iter().all(|entry| entry.flags.is_failing());
        if is_unanimous && !has_quorum {
            continue;
        }

        node.is_up = true;
        suspected.push(node.id);
    }
    suspected
}

fn confirms_failure(entry: &ListedEntry) -> bool {
    entry.flags.health == ListedHealth::Failed || entry.flags.noaddr || entry.port == 0
}
