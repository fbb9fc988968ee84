//! One cluster from what several nodes say of it.
//!
//! Where they disagree, each node is believed about itself. Of other nodes the entry with the greater config epoch
//! counts, as it does among the nodes themselves.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use indexmap::IndexMap;

use crate::listing::entry::ListedEntry;
use crate::listing::host::{self, ListedHost};
use crate::listing::views::{ListingKind, NodeListing};
use crate::listing::{
    ListedCluster, ListedNode, ListedRole, ListingUse, Mistake, Place, Problem, absent, suspicion,
};
use sim_store::id::NodeId;
use sim_store::rules::majority;
use sim_store::slot::{SLOTS, Slot, SlotSet};

/// All that is said of one node.
pub(super) struct NodeReports {
    /// The entry that is believed.
    pub(super) best: ListedEntry,
    pub(super) host: Option<ListedHost>,
    pub(super) port: u16,
    /// Whether it has spoken itself.
    pub(super) has_spoken: bool,
    pub(super) listed: usize,
    pub(super) failing: usize,
    /// Which listings name it, joined with all that have a node in common.
    pub(super) group: usize,
}

/// A cluster as it is, with what it lacks. All slots have an owner in `cluster`, and all nodes an address, so that
/// it can be simulated.
#[derive(Debug)]
pub struct ClusterSurvey {
    /// The merged cluster.
    pub cluster: ListedCluster,
    /// Slots that no node has. The first master has them in `cluster`.
    pub unowned: SlotSet,
    /// Nodes whose address no listing knows.
    pub lost: Vec<NodeId>,
    /// Masters that are not listed, and where a replica of theirs stands.
    pub missing: Vec<(NodeId, Place)>,
    /// Nodes that are only being met or were there once.
    pub leftovers: Vec<NodeId>,
    /// Nodes that run for all that is known, although they are marked `fail?`.
    pub suspected: Vec<NodeId>,
}

/// One cluster that is whole.
pub(super) fn merge(
    views: &[NodeListing],
    purpose: ListingUse,
) -> Result<ListedCluster, Vec<Mistake>> {
    let survey = survey(views, purpose)?;
    let ClusterSurvey { mut cluster, unowned, lost, missing, suspected, .. } = survey;
    // One whose address and slots are certain is only down.
    if let Some((_, place)) = missing.iter().find(|(id, _)| lost.contains(id)) {
        return wrong(Problem::NoMaster, place.clone(), None);
    }
    let mut nodes = cluster.nodes.iter();
    if let Some(node) = nodes.find(|node| lost.contains(&node.id)) {
        let slots = node.slots().cloned().unwrap_or_default();
        return wrong(Problem::LostAddress(node.id, Box::new(slots)), node.place.clone(), None);
    }
    if let Some((first, last)) = unowned.runs().next() {
        let end = views.iter().flat_map(|view| &view.entries).map(|entry| entry.place.end).max();
        let end = end.unwrap_or(0);
        return wrong(Problem::Uncovered(first.number(), last.number()), end..end, None);
    }
    if purpose == ListingUse::Question && views.iter().all(NodeListing::hides_failures) {
        cluster.notes.push(FAILURES_HIDDEN.to_owned());
    }
    let is_suspected = |node: &&ListedNode| suspected.contains(&node.id);
    let names: Vec<String> =
        cluster.nodes.iter().filter(is_suspected).map(ListedNode::called).collect();
    if !names.is_empty() {
        cluster.notes.push(format!(
            "`fail?` is what one node believes. Taken to run all the same: {}",
            names.join(", ")
        ));
    }
    Ok(cluster)
}

/// One cluster, whatever it lacks.
pub(super) fn survey(
    views: &[NodeListing],
    purpose: ListingUse,
) -> Result<ClusterSurvey, Vec<Mistake>> {
    for view in views.iter().filter(|view| view.kind != ListingKind::Check) {
        slots_once(view)?;
    }
    let entries = || views.iter().flat_map(|view| &view.entries);
    let open: BTreeSet<Slot> =
        entries().flat_map(|entry| &entry.open).map(|open| open.slot).collect();
    let tells_epochs = views.iter().any(NodeListing::tells_epochs);
    let mut reports = reports(views);
    let owners = owners(&reports)?;
    for (index, report) in reports.values_mut().enumerate() {
        let is_its = |slot: &Slot| owners[slot.index()] == Some(index);
        report.best.slots = Slot::all().filter(is_its).collect();
    }
    let mut unowned: SlotSet = Slot::all().filter(|slot| owners[slot.index()].is_none()).collect();
    let leftovers = without_passers_by(&mut reports);
    let missing = absent::add_missing_masters(&mut reports, views);
    if let [(only, _)] = &missing[..]
        && let Some(master) = reports.get_mut(only)
    {
        master.best.slots = std::mem::take(&mut unowned);
    }
    if missing.is_empty() {
        absent::add_unreachable(&mut reports, views, &mut unowned, purpose);
    }
    let has_dead_shard = absent::return_slots(&mut reports, views, &mut unowned);
    let on_one_machine = share_a_machine(&mut reports);
    let lost = house_the_lost(&mut reports);
    let mut nodes = nodes(&reports)?;
    let suspected = match purpose {
        ListingUse::Scenario => Vec::new(),
        ListingUse::Question => suspicion::without_proof(&mut nodes, views),
    };
    if !unowned.is_empty() {
        let masters = nodes.iter_mut().filter_map(|node| match &mut node.role {
            ListedRole::Master(slots) => Some(slots),
            ListedRole::ReplicaOf(_) => None,
        });
        masters.take(1).for_each(|slots| slots.unite(&unowned));
    }
    if !tells_epochs {
        assume_epochs(&mut nodes);
    }
    let mut notes = if tells_epochs { Vec::new() } else { vec![EPOCHS_ASSUMED.to_owned()] };
    notes.extend(on_one_machine.then(|| ON_ONE_MACHINE.to_owned()));
    notes.extend(has_dead_shard.then(|| SLOTS_RETURNED.to_owned()));
    let cluster = ListedCluster { nodes, open_slots: open.len(), current_epoch: None, notes };
    Ok(ClusterSurvey { cluster, unowned, lost, missing, leftovers, suspected })
}

/// Where a listing has only ports, each another one, all nodes are on the machine on which they were asked.
fn share_a_machine(reports: &mut IndexMap<NodeId, NodeReports>) -> bool {
    let ports: BTreeSet<u16> = reports.values().map(|report| report.port).collect();
    let is_homeless = |report: &NodeReports| report.host.is_none() && report.port != 0;
    if ports.len() < reports.len() || !reports.values().all(is_homeless) {
        return false;
    }
    let here = ListedHost::Ip(IpAddr::V4(Ipv4Addr::LOCALHOST));
    reports.values_mut().for_each(|report| report.host = Some(here.clone()));
    true
}

/// Gives nodes without an address one that is called by the beginning of their id, and says which these are.
fn house_the_lost(reports: &mut IndexMap<NodeId, NodeReports>) -> Vec<NodeId> {
    const PORT: u16 = 6_379;
    let is_lost = |report: &&mut NodeReports| {
        (report.host.is_none() || report.port == 0) && !report.best.flags.myself
    };
    let mut lost = Vec::new();
    for report in reports.values_mut().filter(is_lost) {
        let id = report.best.id;
        report.host = Some(ListedHost::Name(id.to_string()[..8].to_owned()));
        report.port = PORT;
        report.failing = report.listed;
        lost.push(id);
    }
    lost
}

const ON_ONE_MACHINE: &str =
    "this output has ports only: all nodes are taken to be on one machine, 127.0.0.1";

const FAILURES_HIDDEN: &str =
    "CLUSTER SLOTS does not show which nodes are down, CLUSTER NODES does: all are taken to run";

const SLOTS_RETURNED: &str = "this output has no slots of shards that are down: those that no other node has are taken for theirs";

const EPOCHS_ASSUMED: &str =
    "this output has no config epochs: each master gets one of its own, from 1 on";

/// Gives each master an epoch of its own, as a cluster has it after some time, and replicas that of their master.
fn assume_epochs(nodes: &mut [ListedNode]) {
    let mut epochs = BTreeMap::new();
    for master in nodes.iter_mut().filter(|node| node.slots().is_some()) {
        master.config_epoch = epochs.len() as u64 + 1;
        epochs.insert(master.id, master.config_epoch);
    }
    for node in nodes {
        let epoch = node.master().and_then(|master| epochs.get(&master));
        node.config_epoch = epoch.copied().unwrap_or(node.config_epoch);
    }
}

fn wrong<T>(
    problem: Problem,
    place: Place,
    see: Option<(Place, &'static str)>,
) -> Result<T, Vec<Mistake>> {
    Err(vec![Mistake { problem, place, see }])
}

/// No node gives a slot to two nodes: a view that does is of two clusters.
fn slots_once(view: &NodeListing) -> Result<(), Vec<Mistake>> {
    let mut taken = SlotSet::default();
    for (at, entry) in view.entries.iter().enumerate() {
        let mut again = entry.slots.clone();
        again.subtract(&taken);
        if again.len() < entry.slots.len() {
            let has_one =
                |other: &&ListedEntry| other.slots.iter().any(|slot| entry.slots.contains(slot));
            let first = view.entries[..at].iter().find(has_one);
            let see = first.map(|first| (first.place.clone(), "the other node"));
            return wrong(Problem::TwoClusters, entry.place.clone(), see);
        }
        taken.unite(&entry.slots);
    }
    Ok(())
}

fn reports(views: &[NodeListing]) -> IndexMap<NodeId, NodeReports> {
    let mut reports: IndexMap<NodeId, NodeReports> = IndexMap::new();
    for (group, NodeListing { entries, asked_at, .. }) in views.iter().enumerate() {
        let joined: BTreeSet<usize> = entries
            .iter()
            .filter_map(|entry| reports.get(&entry.id))
            .map(|report| report.group)
            .collect();
        for report in reports.values_mut().filter(|report| joined.contains(&report.group)) {
            report.group = group;
        }
        for entry in entries.iter().cloned() {
            let speaks = entry.flags.myself;
            let host = entry.host.clone().or_else(|| asked_at.clone().filter(|_| speaks));
            let port = entry.port;
            let failing = usize::from(entry.flags.failing() && !speaks);
            let Some(known) = reports.get_mut(&entry.id) else {
                let id = entry.id;
                let (has_spoken, listed) = (speaks, 1);
                let new =
                    NodeReports { best: entry, host, port, has_spoken, listed, failing, group };
                reports.insert(id, new);
                continue;
            };
            let is_better = |known: &ListedHost| {
                matches!((known, &host), (ListedHost::Name(_), Some(ListedHost::Ip(_))))
            };
            if known.host.as_ref().is_none_or(is_better) && host.is_some() {
                (known.host, known.port) = (host, port);
            }
            known.listed += 1;
            known.failing += failing;
            let is_newer = entry.config_epoch > known.best.config_epoch;
            if speaks || is_newer && !known.has_spoken {
                let place = known.best.place.clone();
                known.best = ListedEntry { place, ..entry };
            }
            known.has_spoken |= speaks;
        }
    }
    reports
}

/// The owner of each slot, by its place in the reports.
fn owners(reports: &IndexMap<NodeId, NodeReports>) -> Result<Vec<Option<usize>>, Vec<Mistake>> {
    let mut owners: Vec<Option<usize>> = vec![None; SLOTS.into()];
    for (index, report) in reports.values().enumerate() {
        for slot in report.best.slots.iter() {
            let owner = &mut owners[slot.index()];
            let Some(other) = owner.map(|owner| &reports[owner]) else {
                *owner = Some(index);
                continue;
            };
            if other.group != report.group {
                let see = Some((other.best.place.clone(), "the other node"));
                return wrong(Problem::TwoClusters, report.best.place.clone(), see);
            }
            if report.best.config_epoch > other.best.config_epoch {
                *owner = Some(index);
            }
        }
    }
    Ok(owners)
}

/// Leaves out nodes that are only being met, or were there once, if no other node depends on them.
fn without_passers_by(reports: &mut IndexMap<NodeId, NodeReports>) -> Vec<NodeId> {
    let masters: BTreeSet<NodeId> =
        reports.values().filter_map(|report| report.best.master).collect();
    let mut at: BTreeMap<(Option<ListedHost>, u16), usize> = BTreeMap::new();
    for report in reports.values() {
        *at.entry((report.host.clone(), report.port)).or_default() += 1;
    }
    let mut left_out = Vec::new();
    reports.retain(|id, report| {
        let shares = at[&(report.host.clone(), report.port)] > 1;
        let is_gone = report.best.flags.passing() || shares && report.best.flags.failing();
        let is_needed = !is_gone || !report.best.slots.is_empty() || masters.contains(id);
        left_out.extend((!is_needed).then_some(*id));
        is_needed
    });
    left_out
}

/// The address of each machine that is called by a name.
fn named(reports: &IndexMap<NodeId, NodeReports>) -> BTreeMap<String, IpAddr> {
    let mut known = BTreeMap::new();
    let (mut names, mut taken) = (BTreeSet::new(), BTreeSet::new());
    for report in reports.values() {
        match (&report.host, &report.best.host_name) {
            (Some(ListedHost::Ip(ip)), name) => {
                taken.insert(*ip);
                known.extend(name.clone().map(|name| (name, *ip)));
            }
            (Some(ListedHost::Name(name)), _) => _ = names.insert(name.as_str()),
            (None, _) => {}
        }
    }
    names.retain(|name| !known.contains_key(*name));
    known.extend(host::addresses(names, &taken));
    known
}

fn nodes(reports: &IndexMap<NodeId, NodeReports>) -> Result<Vec<ListedNode>, Vec<Mistake>> {
    let hosts: BTreeSet<&ListedHost> =
        reports.values().filter_map(|report| report.host.as_ref()).collect();
    // Where all nodes are on one machine, so is the one that does not know its address.
    let only = hosts.first().copied().filter(|_| hosts.len() == 1);
    let names = named(reports);
    let mut at: BTreeMap<SocketAddr, Place> = BTreeMap::new();
    let mut nodes = Vec::new();
    for (&id, report) in reports {
        let ListedEntry { host_name, flags, master, config_epoch, slots, place, .. } = &report.best;
        let host = report.host.as_ref().or(only).filter(|_| report.port != 0);
        let (ip, name) = match host {
            Some(ListedHost::Ip(ip)) => (Some(*ip), None),
            Some(ListedHost::Name(name)) => (names.get(name).copied(), Some(name)),
            None => (None, None),
        };
        let Some(ip) = ip else {
            return wrong(Problem::Homeless, place.clone(), None);
        };
        let role = match master {
            Some(master) => ListedRole::ReplicaOf(first_master(reports, *master, place)?),
            None => ListedRole::Master(Box::new(slots.clone())),
        };
        let address = SocketAddr::new(ip, report.port);
        if let Some(first) = at.insert(address, place.clone()) {
            return wrong(Problem::SameAddress, place.clone(), Some((first, "first here")));
        }
        nodes.push(ListedNode {
            id,
            address,
            host_name: name.or(host_name.as_ref()).cloned(),
            role,
            config_epoch: *config_epoch,
            is_up: report.has_spoken || report.listed - report.failing >= majority(report.listed),
            never_takes_over: flags.never_takes_over,
            place: place.clone(),
        });
    }
    Ok(nodes)
}

/// The master at the end of a chain of replicas, which there is for a moment after a failover.
fn first_master(
    reports: &IndexMap<NodeId, NodeReports>,
    master: NodeId,
    replica: &Place,
) -> Result<NodeId, Vec<Mistake>> {
    let mut id = master;
    for _ in 0..reports.len() {
        match reports.get(&id).map(|report| report.best.master) {
            Some(None) => return Ok(id),
            Some(Some(next)) => id = next,
            None => break,
        }
    }
    wrong(Problem::NoMaster, replica.clone(), None)
}
