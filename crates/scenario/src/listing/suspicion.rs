//! `fail?`: what one node believes, and what is made of it.

use crate::listing::ListedNode;
use crate::listing::entry::{ListedEntry, ListedHealth};
use crate::listing::views::NodeListing;
use sim_store::id::NodeId;
use sim_store::rules::majority;

/// Takes nodes to run that are only suspected, and says which these are.
///
/// As soon as most masters suspect a node, it is marked `fail`. Where half of the masters are gone, that never happens:
/// there it is enough that all nodes that were asked agree, if there are several.
pub(super) fn without_proof(nodes: &mut [ListedNode], views: &[NodeListing]) -> Vec<NodeId> {
    let masters = || nodes.iter().filter(|node| node.slots().is_some());
    let is_majority_gone =
        masters().filter(|node| node.is_up).count() < majority(masters().count());
    let mut suspected = Vec::new();
    for node in nodes.iter_mut().filter(|node| !node.is_up) {
        let said = || views.iter().flat_map(|view| &view.entries).filter(|it| it.id == node.id);
        let is_suspicion = |it: &ListedEntry| it.flags.health == ListedHealth::Suspected;
        let is_proof = |it: &ListedEntry| {
            it.flags.health == ListedHealth::Failed || it.flags.noaddr || it.port == 0
        };
        let all_agree = said().count() > 1 && said().all(|it| it.flags.failing());
        if said().any(is_suspicion) && !said().any(is_proof) && !(is_majority_gone && all_agree) {
            node.is_up = true;
            suspected.push(node.id);
        }
    }
    suspected
}
