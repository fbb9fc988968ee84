//! Nodes that are down, and that an output leaves out or shows without their slots.

use std::collections::{BTreeMap, BTreeSet};

use indexmap::IndexMap;

use crate::listing::entry::{ListedEntry, ListedFlags, ListedHealth};
use crate::listing::host::ListedHost;
use crate::listing::merge::NodeReports;
use crate::listing::views::{ListingKind, NodeListing};
use crate::listing::{ListingUse, Place, ids};
use sim_store::id::NodeId;
use sim_store::slot::{SLOTS, SlotSet};

/// Masters that do not stand in a check by redis-cli, which leaves out nodes that it cannot reach: replicas know
/// them.
pub(super) fn add_missing_masters(
    reports: &mut IndexMap<NodeId, NodeReports>,
    views: &[NodeListing],
) -> Vec<(NodeId, Place)> {
    let mut missing: Vec<(NodeId, Place)> = Vec::new();
    for report in reports.values() {
        let master = report.best.master.filter(|master| !reports.contains_key(master));
        if let Some(master) = master
            && missing.iter().all(|(known, _)| *known != master)
        {
            missing.push((master, report.best.place.clone()));
        }
    }
    // Only where there is one of each it is certain which is which.
    let away = unreachable(reports, views);
    let only = away.first().filter(|_| away.len() == 1 && missing.len() == 1);
    for (id, place) in &missing {
        let (host, port) = only.map_or((None, 0), |(host, port)| (Some(host.clone()), *port));
        reports.insert(*id, dead(*id, host, port, place.clone()));
    }
    missing
}

/// Adds the nodes that redis-cli could not connect to, where no replica tells which of them are masters.
///
/// Slots that no other node has are theirs: as many of them are masters as would have so many slots. The others are
/// replicas of the masters that have the fewest. A scenario gets them only if it would lack slots without them.
pub(super) fn add_unreachable(
    reports: &mut IndexMap<NodeId, NodeReports>,
    views: &[NodeListing],
    unowned: &mut SlotSet,
    purpose: ListingUse,
) {
    if unowned.is_empty() && purpose == ListingUse::Scenario {
        return;
    }
    let end = reports.values().map(|report| report.best.place.end).max().unwrap_or(0);
    let away = unreachable(reports, views).into_iter();
    let mut away: Vec<NodeReports> = away
        .filter_map(|(host, port)| {
            Some(dead(ids::of_address(&host, port)?, Some(host), port, end..end))
        })
        .collect();
    if away.is_empty() {
        return;
    }
    // How many replicas each master has, and whether it runs: the dead ones come first.
    let mut replicas: BTreeMap<NodeId, (usize, bool)> = BTreeMap::new();
    for report in reports.values().filter(|report| !report.best.slots.is_empty()) {
        replicas.insert(report.best.id, (0, true));
    }
    for master in reports.values().filter_map(|report| report.best.master) {
        replicas.entry(master).and_modify(|(count, _)| *count += 1);
    }
    if !unowned.is_empty() {
        let unserved = usize::from(unowned.len());
        let usual = (usize::from(SLOTS) - unserved) / replicas.len().max(1);
        let usual = usual.max(1);
        // A cluster has its masters on different hosts, if it can.
        let hosts: BTreeSet<ListedHost> = reports
            .values()
            .filter(|report| !report.best.slots.is_empty())
            .filter_map(|report| report.host.clone())
            .collect();
        away.sort_by_key(|node| node.host.as_ref().is_some_and(|host| hosts.contains(host)));
        let masters = ((unserved + usual / 2) / usual).clamp(1, away.len());
        for (master, slots) in away.iter_mut().zip(parts(unowned, masters)) {
            master.best.slots = slots;
            replicas.insert(master.best.id, (0, false));
        }
        *unowned = SlotSet::default();
    }
    for mut node in away {
        if node.best.slots.is_empty() {
            let fewest = replicas.iter_mut().min_by_key(|(_, count)| **count);
            node.best.master = fewest.map(|(master, (count, _))| {
                *count += 1;
                *master
            });
        }
        reports.insert(node.best.id, node);
    }
}

/// Gives slots that no node has to shards that are down. CLUSTER SHARDS shows none of a shard whose nodes have all
/// failed. Says whether there is such a shard.
pub(super) fn return_slots(
    reports: &mut IndexMap<NodeId, NodeReports>,
    views: &[NodeListing],
    unowned: &mut SlotSet,
) -> bool {
    if unowned.is_empty() || views.iter().any(|view| view.kind != ListingKind::Shards) {
        return false;
    }
    let runs = |report: &&NodeReports| !report.best.flags.failing();
    let with_heirs: BTreeSet<NodeId> =
        reports.values().filter(runs).filter_map(|report| report.best.master).collect();
    let mut dead: Vec<&mut ListedEntry> = reports
        .values_mut()
        .map(|report| &mut report.best)
        .filter(|node| node.flags.failing() && node.master.is_none() && node.slots.is_empty())
        .filter(|node| !with_heirs.contains(&node.id))
        .collect();
    if dead.is_empty() {
        return false;
    }
    let slots = parts(unowned, dead.len());
    dead.iter_mut().zip(slots).for_each(|(master, slots)| master.slots = slots);
    *unowned = SlotSet::default();
    true
}

/// So many parts of the same size, in order.
fn parts(slots: &SlotSet, count: usize) -> Vec<SlotSet> {
    let all: Vec<_> = slots.iter().collect();
    let size = all.len().div_ceil(count.max(1)).max(1);
    all.chunks(size).map(|part| part.iter().copied().collect()).collect()
}

/// Where redis-cli could not connect to a node, and no listing names one.
fn unreachable(
    reports: &IndexMap<NodeId, NodeReports>,
    views: &[NodeListing],
) -> Vec<(ListedHost, u16)> {
    let is_listed = |host: &ListedHost, port: u16| {
        reports.values().any(|it| it.host.as_ref() == Some(host) && it.port == port)
    };
    let mut away: Vec<(ListedHost, u16)> = Vec::new();
    for (host, port) in views.iter().flat_map(|view| &view.unreachable) {
        if !is_listed(host, *port) && !away.contains(&(host.clone(), *port)) {
            away.push((host.clone(), *port));
        }
    }
    away
}

/// A master without slots that is down.
fn dead(id: NodeId, host: Option<ListedHost>, port: u16, place: Place) -> NodeReports {
    let best = ListedEntry {
        id,
        host: None,
        port: 0,
        host_name: None,
        flags: ListedFlags { health: ListedHealth::Failed, ..ListedFlags::default() },
        master: None,
        config_epoch: 0,
        slots: SlotSet::default(),
        open: Vec::new(),
        place,
    };
    NodeReports { best, host, port, has_spoken: false, listed: 1, failing: 1, group: 0 }
}
