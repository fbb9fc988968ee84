//! Decides whether a node that is flagged `fail?` is really down.

use crate::listing::ListedNode;
use crate::listing::entry::{ListedEntry, ListedHealth};
use crate::listing::views::NodeListing;
use sim_store::id::NodeId;
use sim_store::rules::majority;

/// Marks nodes that are only flagged PFAIL as running, and returns their IDs.
///
/// PFAIL normally becomes FAIL once a majority of masters agree, but that cannot happen when half
/// of the masters are down. In that case, a node is still considered down if several listings flag
/// it and no listing shows it as healthy.
pub(super) fn assume_suspects_are_up(
    nodes: &mut [ListedNode],
    views: &[NodeListing],
) -> Vec<NodeId> {
    let masters = || nodes.iter().filter(|node| node.slots().is_some());
    let is_majority_down =
        masters().filter(|node| node.is_up).count() < majority(masters().count());
    let mut suspected = Vec::new();
    for node in nodes.iter_mut().filter(|node| !node.is_up) {
        let entries = || views.iter().flat_map(|view| &view.entries).filter(|it| it.id == node.id);
        let is_suspicion = |it: &ListedEntry| it.flags.health == ListedHealth::Suspected;
        let is_proof = |it: &ListedEntry| {
            it.flags.health == ListedHealth::Failed || it.flags.noaddr || it.port == 0
        };
        let all_agree = entries().count() > 1 && entries().all(|it| it.flags.failing());
        if entries().any(is_suspicion)
            && !entries().any(is_proof)
            && !(is_majority_down && all_agree)
        {
            node.is_up = true;
            suspected.push(node.id);
        }
    }
    suspected
}
