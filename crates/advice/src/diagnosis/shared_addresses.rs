//! Finds nodes that are listed at the same address, as behind NAT or a load balancer.

use std::collections::BTreeMap;

use crate::diagnosis::symptoms::name;
use sim_core::NodeId;
use sim_scenario::listing::{ListedEntry, NodeListing};

/// Describes each address that several nodes share, with the IDs of those nodes.
pub(super) fn describe_shared_addresses(listings: &[NodeListing]) -> Vec<String> {
    let mut shared = Vec::new();
    for (address, entries) in entries_by_address(listings) {
        // A replaced node leaves a failing entry at the address of its successor.
        let running = entries.values().filter(|entry| !entry.flags.is_failing()).count();
        if running > 1 || failing_owners(&entries).count() > 1 {
            let ids =
                Vec::from_iter(entries.keys().map(|id| format!("{}...", &id.to_string()[..8])));
            shared.push(format!("{address}: {}", ids.join(", ")));
        }
    }
    shared
}

/// Returns true if several failing masters among `lost` are listed at one address.
///
/// The merge takes the address from such masters if a running node has it too, and so accepts the
/// listings.
pub(super) fn explains_lost_addresses(listings: &[NodeListing], lost: &[NodeId]) -> bool {
    entries_by_address(listings)
        .values()
        .any(|entries| failing_owners(entries).filter(|entry| lost.contains(&entry.id)).count() > 1)
}

type EntriesById<'a> = BTreeMap<NodeId, &'a ListedEntry>;

fn failing_owners<'a>(entries: &EntriesById<'a>) -> impl Iterator<Item = &'a ListedEntry> {
    entries.values().copied().filter(|entry| entry.flags.is_failing() && !entry.slots.is_empty())
}

/// Returns one entry for each node at each address: its own if possible, or else a failing one.
fn entries_by_address(listings: &[NodeListing]) -> BTreeMap<String, EntriesById<'_>> {
    let mut by_address: BTreeMap<String, EntriesById<'_>> = BTreeMap::new();
    for entry in listings.iter().flat_map(|listing| &listing.entries) {
        if entry.host.is_none() || entry.port == 0 || entry.flags.is_transient() {
            continue;
        }
        let chosen = by_address.entry(name(entry)).or_default().entry(entry.id).or_insert(entry);
        if entry.flags.myself || (entry.flags.is_failing() && !chosen.flags.myself) {
            *chosen = entry;
        }
    }
    by_address
}
