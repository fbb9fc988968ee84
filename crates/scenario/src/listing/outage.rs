//! Detects input that shows an outage which the merged cluster does not reproduce.

use std::collections::BTreeSet;

use crate::listing::{Evidence, EvidenceKind, ListedCluster, ListedHealth, NodeListing};
use sim_core::{NodeId, SLOTS, SlotSet, majority};

impl NodeListing {
    /// Returns the ID of the queried node, if the listing has a `myself` entry.
    pub fn queried_node(&self) -> Option<NodeId> {
        self.entries.iter().find(|entry| entry.flags.myself).map(|entry| entry.id)
    }

    /// Returns the slots that have an owner.
    pub fn assigned_slots(&self) -> SlotSet {
        let mut slots = SlotSet::default();
        for entry in &self.entries {
            slots.union_with(&entry.slots);
        }
        slots
    }

    /// Returns true if the slot owners that are flagged neither PFAIL nor FAIL are no majority.
    pub fn lacks_quorum(&self) -> bool {
        let owners = self.entries.iter().filter(|entry| !entry.slots.is_empty());
        let reachable = owners.clone().filter(|entry| !entry.flags.is_failing());
        reachable.count() < majority(owners.count())
    }

    /// Returns true if the queried node would have `cluster_state:fail` by default (§6.6).
    pub fn implies_cluster_down(&self) -> bool {
        let has_failed_owner = self
            .entries
            .iter()
            .any(|entry| !entry.slots.is_empty() && entry.flags.health == ListedHealth::Failed);
        has_failed_owner || self.assigned_slots().len() < SLOTS || self.lacks_quorum()
    }
}

/// Returns true if no listing shows a working cluster, although a simulation of `cluster` would.
pub(super) fn is_outage_possible(
    cluster: &ListedCluster,
    views: &[NodeListing],
    evidences: &[Evidence],
) -> bool {
    let witnesses = relevant_listings(views);
    let masters = cluster.nodes.iter().filter(|node| node.slots().is_some());
    let total = masters.clone().count();

    // The simulation reproduces the outage of a stopped master. However, it would also elect a
    // replica with the votes of the suspects that are assumed to be running.
    let running = masters.clone().filter(|node| node.is_up).count();
    if running < total {
        let lacks_quorum =
            !witnesses.is_empty() && witnesses.iter().all(|view| view.lacks_quorum());
        return lacks_quorum && running >= majority(total);
    }

    let reports =
        evidences.iter().filter(|evidence| evidence.kind == EvidenceKind::ClusterDown).count();
    if witnesses.is_empty() {
        // Judge the input as one view, which may have been pasted in pieces.
        let entries = views.iter().flat_map(|view| &view.entries);
        let flagged: BTreeSet<NodeId> =
            entries.filter(|entry| entry.flags.is_failing()).map(|entry| entry.id).collect();
        let reachable = masters.filter(|node| !flagged.contains(&node.id)).count();
        return reports > 0 || reachable < majority(total);
    }

    // CLUSTER INFO does not name its node, so each report may be from the author of any listing.
    reports >= witnesses.len() || witnesses.iter().all(|view| view.implies_cluster_down())
}

/// Returns the listings that could show a working cluster: the last one from each node that has an
/// owner for every slot. A nodes.conf or CLUSTER SLOTS does not show the current state.
fn relevant_listings(views: &[NodeListing]) -> Vec<&NodeListing> {
    let mut queried_nodes = BTreeSet::new();
    let mut witnesses = Vec::new();
    for view in views.iter().rev() {
        if !view.shows_current_state() || view.assigned_slots().len() < SLOTS {
            continue;
        }
        if let Some(author) = view.queried_node()
            && !queried_nodes.insert(author)
        {
            continue;
        }
        witnesses.push(view);
    }
    witnesses
}
