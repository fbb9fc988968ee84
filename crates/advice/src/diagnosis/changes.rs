//! Compares repeated listings of one node, such as those from before and after a failover.

use std::collections::BTreeSet;

use crate::diagnosis::evidence::author;
use crate::diagnosis::symptoms::name;
use sim_runner::story::narration::the_slots;
use sim_scenario::listing::{ListedEntry, ListedHealth, NodeListing};
use sim_store::id::NodeId;

/// Returns true if both listings are CLUSTER NODES replies from the same node.
pub(super) fn is_repeat(first: &NodeListing, second: &NodeListing) -> bool {
    let is_reply = |listing: &NodeListing| {
        listing.has_epochs() && !listing.is_saved && listing.filter.is_none()
    };
    is_reply(first)
        && is_reply(second)
        && author(first).is_some()
        && author(first) == author(second)
}

/// Describes each member whose state differs between successive listings of one node.
pub(super) fn find(listings: &[NodeListing]) -> Vec<String> {
    let mut changes = Vec::new();
    for (at, before) in listings.iter().enumerate() {
        let Some(after) = listings[at + 1..].iter().find(|it| is_repeat(before, it)) else {
            continue;
        };
        let mut seen = BTreeSet::new();
        for entry in before.entries.iter().chain(&after.entries) {
            if entry.flags.handshake || !seen.insert(entry.id) {
                continue;
            }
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
        None => format!("master of {}", the_slots(&entry.slots)),
    }
}
