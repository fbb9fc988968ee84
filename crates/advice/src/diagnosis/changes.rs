//! Compares repeated listings of one node, such as those from before and after a failover.

use std::collections::BTreeSet;

use crate::diagnosis::evidence::queried_node;
use crate::diagnosis::symptoms::name;
use sim_analysis::trace::format::slots_phrase;
use sim_core::NodeId;
use sim_scenario::listing::{ListedEntry, ListedHealth, NodeListing};

/// Returns true if both listings are CLUSTER NODES replies from the same node.
pub(super) fn is_repeat(first: &NodeListing, second: &NodeListing) -> bool {
    if !is_complete_reply(first) || !is_complete_reply(second) {
        return false;
    }
    queried_node(first).is_some() && queried_node(first) == queried_node(second)
}

fn is_complete_reply(listing: &NodeListing) -> bool {
    listing.has_epochs() && !listing.is_nodes_conf && listing.filter.is_none()
}

/// Describes each member whose state differs between successive listings of one node.
pub(super) fn describe_changes(listings: &[NodeListing]) -> Vec<String> {
    let mut changes = Vec::new();
    for (index, before) in listings.iter().enumerate() {
        let Some(after) = listings[index + 1..].iter().find(|later| is_repeat(before, later))
        else {
            continue;
        };

        let mut compared = BTreeSet::new();
        for entry in before.entries.iter().chain(&after.entries) {
            if entry.flags.handshake || compared.contains(&entry.id) {
                continue;
            }
            compared.insert(entry.id);

            let old = state(before, entry.id);
            let new = state(after, entry.id);
            if old != new {
                changes.push(format!("{}: {old}, then {new}", name(entry)));
            }
        }
    }
    changes
}

fn state(listing: &NodeListing, id: NodeId) -> String {
    let Some(entry) = listing.entries.iter().find(|entry| entry.id == id) else {
        return "not listed".to_owned();
    };
    let flag = match entry.flags.health {
        ListedHealth::Healthy => "",
        ListedHealth::Suspected => " (`fail?`)",
        ListedHealth::Failed => " (`fail`)",
    };
    role(entry) + flag
}

fn role(entry: &ListedEntry) -> String {
    match entry.master {
        Some(master) => format!("replica of {}...", &master.to_string()[..8]),
        None if entry.slots.is_empty() => "no slots".to_owned(),
        None => format!("master of {}", slots_phrase(&entry.slots)),
    }
}
