//! Reconstructs failed nodes that a listing omits or shows without their slots.

use std::collections::{BTreeMap, BTreeSet};

use indexmap::IndexMap;

use crate::listing::entry::{EntryDetails, ListedEntry, ListedFlags, ListedHealth};
use crate::listing::host::ListedHost;
use crate::listing::merge::NodeReports;
use crate::listing::views::{ListingKind, NodeListing};
use crate::listing::{ListingUse, TextRange, ids};
use sim_core::{NodeId, SLOTS, SharedSort, SlotSet};

/// Adds masters that are only referenced by their replicas. `redis-cli --cluster check` omits the
/// nodes that it cannot reach.
///
/// Returns the ID of each added master, with the location of a replica that refers to it.
pub(super) fn add_missing_masters(
    reports: &mut IndexMap<NodeId, NodeReports>,
    views: &[NodeListing],
) -> Vec<(NodeId, TextRange)> {
    const UNKNOWN_PORT: u16 = 0;

    let mut missing: Vec<(NodeId, TextRange)> = Vec::new();
    for report in reports.values() {
        let Some(master) = report.best_entry.master else { continue };
        if !reports.contains_key(&master) && missing.iter().all(|(id, _)| *id != master) {
            missing.push((master, report.best_entry.span.clone()));
        }
    }

    // The address is only certain if exactly one master is missing and exactly one address is
    // unreachable.
    let (host, port) = match &unlisted_addresses(reports, views)[..] {
        [(host, port)] if missing.len() == 1 => (Some(host.clone()), *port),
        _ => (None, UNKNOWN_PORT),
    };

    for (id, span) in &missing {
        reports.insert(*id, failed_node(*id, host.clone(), port, span.clone()));
    }
    missing
}

/// Adds the unreachable nodes that no replica lists as its master.
///
/// The number of missing masters is estimated from the unowned slots, which are then divided among
/// them. The remaining nodes become replicas of the masters with the fewest replicas. When building
/// a scenario, nothing is added if every slot already has an owner.
pub(super) fn add_unreachable(
    reports: &mut IndexMap<NodeId, NodeReports>,
    views: &[NodeListing],
    unowned: &mut SlotSet,
    purpose: ListingUse,
) {
    if unowned.is_empty() && purpose == ListingUse::Scenario {
        return;
    }
    let mut unreachable = unreachable_nodes(reports, views);
    if unreachable.is_empty() {
        return;
    }

    // Make some of the nodes masters of the unowned slots.
    let mut masters = replica_coverage(reports);
    if !unowned.is_empty() {
        prefer_hosts_without_master(&mut unreachable, reports);
        let missing_masters =
            estimate_missing_masters(unowned, masters.len()).clamp(1, unreachable.len());
        for (node, slots) in unreachable.iter_mut().zip(split_evenly(unowned, missing_masters)) {
            node.best_entry.slots = slots;
            masters.insert(node.best_entry.id, ReplicaCoverage { replicas: 0, is_listed: false });
        }
        *unowned = SlotSet::default();
    }

    // Add all nodes. Each one without slots replicates the master with the fewest replicas.
    for mut node in unreachable {
        if node.best_entry.slots.is_empty()
            && let Some((master, coverage)) =
                masters.iter_mut().min_by_key(|(_, coverage)| **coverage)
        {
            node.best_entry.master = Some(*master);
            coverage.replicas += 1;
        }
        reports.insert(node.best_entry.id, node);
    }
}

/// Orders masters by their number of replicas. On a tie, a master that is not listed comes first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct ReplicaCoverage {
    replicas: usize,
    is_listed: bool,
}

/// Counts the replicas of each slot owner.
fn replica_coverage(reports: &IndexMap<NodeId, NodeReports>) -> BTreeMap<NodeId, ReplicaCoverage> {
    let mut masters = BTreeMap::new();
    for report in reports.values().filter(|report| !report.best_entry.slots.is_empty()) {
        masters.insert(report.best_entry.id, ReplicaCoverage { replicas: 0, is_listed: true });
    }
    for master in reports.values().filter_map(|report| report.best_entry.master) {
        if let Some(coverage) = masters.get_mut(&master) {
            coverage.replicas += 1;
        }
    }
    masters
}

/// Creates a failed node for each unreachable address that appears in no listing.
fn unreachable_nodes(
    reports: &IndexMap<NodeId, NodeReports>,
    views: &[NodeListing],
) -> Vec<NodeReports> {
    let end = reports.values().map(|report| report.best_entry.span.end).max().unwrap_or(0);
    let mut nodes = Vec::new();
    for (host, port) in unlisted_addresses(reports, views) {
        if let Some(id) = ids::id_from_address(&host, port) {
            nodes.push(failed_node(id, Some(host), port, end..end));
        }
    }
    nodes
}

/// Moves the candidates whose host has no master to the front, since clusters usually spread their
/// masters across hosts.
fn prefer_hosts_without_master(
    candidates: &mut [NodeReports],
    reports: &IndexMap<NodeId, NodeReports>,
) {
    let master_hosts: BTreeSet<&ListedHost> = reports
        .values()
        .filter(|report| !report.best_entry.slots.is_empty())
        .filter_map(|report| report.host.as_ref())
        .collect();
    candidates.shared_sort_by_key(|node| {
        node.host.as_ref().is_some_and(|host| master_hosts.contains(host))
    });
}

/// Estimates how many masters own the `unowned` slots, assuming that all masters own about as many.
fn estimate_missing_masters(unowned: &SlotSet, listed_masters: usize) -> usize {
    let unowned = usize::from(unowned.len());
    let owned = usize::from(SLOTS) - unowned;
    let slots_per_master = (owned / listed_masters.max(1)).max(1);
    (unowned + slots_per_master / 2) / slots_per_master
}

/// Assigns unowned slots to shards that are down, and returns true if there is such a shard.
/// CLUSTER SHARDS lists no slots for a shard whose nodes have all failed.
pub(super) fn assign_slots_to_dead_shards(
    reports: &mut IndexMap<NodeId, NodeReports>,
    views: &[NodeListing],
    unowned: &mut SlotSet,
) -> bool {
    if unowned.is_empty() || views.iter().any(|view| view.kind != ListingKind::Shards) {
        return false;
    }

    let with_live_replicas: BTreeSet<NodeId> = reports
        .values()
        .filter(|report| !report.best_entry.flags.is_failing())
        .filter_map(|report| report.best_entry.master)
        .collect();
    let failed_masters: Vec<&mut ListedEntry> = reports
        .values_mut()
        .map(|report| &mut report.best_entry)
        .filter(|node| node.flags.is_failing() && node.master.is_none() && node.slots.is_empty())
        .filter(|node| !with_live_replicas.contains(&node.id))
        .collect();
    if failed_masters.is_empty() {
        return false;
    }

    let shares = split_evenly(unowned, failed_masters.len());
    for (master, slots) in failed_masters.into_iter().zip(shares) {
        master.slots = slots;
    }
    *unowned = SlotSet::default();
    true
}

/// Splits `slots` into `count` consecutive parts of about equal size.
fn split_evenly(slots: &SlotSet, count: usize) -> Vec<SlotSet> {
    let all: Vec<_> = slots.iter().collect();
    let size = all.len().div_ceil(count.max(1)).max(1);
    all.chunks(size).map(|part| part.iter().copied().collect()).collect()
}

/// Returns the addresses that redis-cli could not connect to and that appear in no listing.
fn unlisted_addresses(
    reports: &IndexMap<NodeId, NodeReports>,
    views: &[NodeListing],
) -> Vec<(ListedHost, u16)> {
    let mut addresses = Vec::new();
    for address in views.iter().flat_map(|view| &view.unreachable) {
        let (host, port) = address;
        let is_listed =
            reports.values().any(|node| node.host.as_ref() == Some(host) && node.port == *port);
        if !is_listed && !addresses.contains(address) {
            addresses.push(address.clone());
        }
    }
    addresses
}

/// Creates an entry for a failed master that has no slots.
fn failed_node(id: NodeId, host: Option<ListedHost>, port: u16, span: TextRange) -> NodeReports {
    let best_entry = ListedEntry {
        id,
        host: None,
        port: 0,
        host_name: None,
        flags: ListedFlags { health: ListedHealth::Failed, ..ListedFlags::default() },
        master: None,
        config_epoch: 0,
        slots: SlotSet::default(),
        open_slots: Vec::new(),
        span,
        details: EntryDetails { is_id_assumed: true, ..EntryDetails::default() },
    };
    NodeReports {
        best_entry,
        host,
        port,
        has_own_listing: false,
        listed_count: 1,
        failing_count: 1,
        group: 0,
    }
}
