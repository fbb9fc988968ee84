//! Merges the listings of several nodes into one cluster.
//!
//! If listings disagree, a node's own entry takes precedence. Otherwise the entry with the greater
//! config epoch wins, as it does in the cluster itself.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use indexmap::IndexMap;

use crate::listing::entry::ListedEntry;
use crate::listing::host::{self, ListedHost};
use crate::listing::views::{ListingKind, NodeListing};
use crate::listing::{
    Deployment, ListedCluster, ListedNode, ListedRole, ListingError, ListingErrorKind, ListingUse,
    NodeFacts, TextRange, absent, new_ids, suspicion,
};
use sim_core::{NodeId, Owners, Slot, SlotSet, majority};

/// The merged entries for one node.
pub(super) struct NodeReports {
    /// The most authoritative entry.
    pub(super) best_entry: ListedEntry,
    pub(super) host: Option<ListedHost>,
    pub(super) port: u16,
    /// Whether the input includes this node's own listing.
    pub(super) has_own_listing: bool,
    pub(super) listed_count: usize,
    pub(super) failing_count: usize,
    /// Identifies the cluster that the node belongs to. Listings that have a node in common are put
    /// in the same group.
    pub(super) group: usize,
}

impl NodeReports {
    fn new(entry: &ListedEntry, view: &NodeListing, group: usize) -> NodeReports {
        let is_myself = entry.flags.myself;
        let host = if is_myself && entry.host.is_none() { &view.queried_host } else { &entry.host };
        NodeReports {
            best_entry: entry.clone(),
            host: host.clone(),
            port: entry.port,
            has_own_listing: is_myself,
            listed_count: 1,
            failing_count: usize::from(entry.flags.is_failing() && !is_myself),
            group,
        }
    }

    /// Adds a later listing's report about the same node.
    fn merge_entry(&mut self, later: NodeReports) {
        // Any address is better than none, and an IP address is better than a hostname.
        let is_port_unknown = self.port == 0;
        let has_better_address = match (&self.host, &later.host) {
            (_, None) => false,
            (None, _) | (Some(ListedHost::Name(_)), Some(ListedHost::Ip(_))) => true,
            _ => is_port_unknown,
        };
        if has_better_address {
            self.host = later.host;
            self.port = later.port;
        }

        // The node's own entry wins, and otherwise the greater config epoch. Errors keep pointing
        // at the first entry.
        let is_newer = later.best_entry.config_epoch > self.best_entry.config_epoch;
        if later.has_own_listing || (is_newer && !self.has_own_listing) {
            self.best_entry =
                ListedEntry { span: self.best_entry.span.clone(), ..later.best_entry };
        }

        self.listed_count += later.listed_count;
        self.failing_count += later.failing_count;
        self.has_own_listing |= later.has_own_listing;
    }

    /// Returns true if the node was queried, or if most listings do not flag it as failing.
    fn is_up(&self) -> bool {
        self.has_own_listing
            || self.listed_count - self.failing_count >= majority(self.listed_count)
    }

    fn facts(&self) -> NodeFacts {
        NodeFacts {
            has_unknown_master: self.best_entry.flags.is_replica
                && self.best_entry.master.is_none(),
            is_id_assumed: self.best_entry.details.is_id_assumed,
            bus_port: self.best_entry.details.bus_port.filter(|port| *port != 0),
            ..NodeFacts::default()
        }
    }
}

/// A merged cluster, plus details of what its listings were missing.
///
/// The missing information is filled in so that `cluster` can be simulated: every slot has an owner
/// and every node has an address.
#[derive(Debug)]
pub struct MergedListings {
    pub cluster: ListedCluster,
    /// Slots without an owner. In `cluster` they are assigned to the first master.
    pub unowned: SlotSet,
    /// Nodes that have no address in any listing.
    pub without_address: Vec<NodeId>,
    /// Masters that are missing from the listing, each with the location of one of its replicas.
    pub missing: Vec<(NodeId, TextRange)>,
    /// Nodes that were dropped because they are in handshake or are stale entries.
    pub stale_entries: Vec<NodeId>,
    /// Nodes that are flagged `fail?` but assumed to be running.
    pub suspected: Vec<NodeId>,
}

/// Merges `views` into a cluster, and fails if the result is incomplete.
pub(super) fn merge(
    views: &[NodeListing],
    purpose: ListingUse,
) -> Result<ListedCluster, Vec<ListingError>> {
    let listings = merge_with_assumptions(views, purpose)?;
    reject_incomplete(&listings, views)?;
    let mut cluster = listings.cluster;

    if purpose == ListingUse::Analysis && views.iter().all(NodeListing::hides_failures) {
        cluster.notes.push(HIDDEN_FAILURES_NOTE.to_owned());
    }

    let suspects: Vec<String> = cluster
        .nodes
        .iter()
        .filter(|node| listings.suspected.contains(&node.id))
        .map(ListedNode::display_name)
        .collect();
    if !suspects.is_empty() {
        cluster.notes.push(format!(
            "assuming that these nodes are running, since `fail?` is only one node's view: {}",
            suspects.join(", ")
        ));
    }
    Ok(cluster)
}

/// Fails if the listings lack a master, an address or the owner of a slot.
fn reject_incomplete(
    listings: &MergedListings,
    views: &[NodeListing],
) -> Result<(), Vec<ListingError>> {
    let nodes = &listings.cluster.nodes;

    // An unlisted master is only an error if its address is unknown too (`lost`). Otherwise, it is
    // treated as down.
    if let Some((_, span)) =
        listings.missing.iter().find(|(id, _)| listings.without_address.contains(id))
    {
        return fail_with(ListingErrorKind::NoMaster, span.clone(), None);
    }

    // With a single listing, a prediction needs the real address of the node that wrote it.
    let needs_address = views.len() == 1 && nodes.len() > 1;
    for node in nodes {
        if node.facts.is_port_assumed || (needs_address && node.facts.is_address_unknown) {
            return fail_with(ListingErrorKind::NoHost, node.span.clone(), None);
        }
    }

    if let Some(node) = nodes.iter().find(|node| listings.without_address.contains(&node.id)) {
        let slots = node.slots().cloned().unwrap_or_default();
        let problem = ListingErrorKind::LostAddress(node.id, Box::new(slots));
        return fail_with(problem, node.span.clone(), None);
    }

    if let Some((first, last)) = listings.unowned.runs().next() {
        let entries = views.iter().flat_map(|view| &view.entries);
        let end = entries.map(|entry| entry.span.end).max().unwrap_or(0);
        let problem = ListingErrorKind::Uncovered(first.number(), last.number());
        return fail_with(problem, end..end, None);
    }
    Ok(())
}

/// Merges `views` into a cluster. Missing information is recorded in the result instead of causing
/// an error.
pub(super) fn merge_with_assumptions(
    views: &[NodeListing],
    purpose: ListingUse,
) -> Result<MergedListings, Vec<ListingError>> {
    for view in views.iter().filter(|view| view.kind != ListingKind::Check) {
        check_unique_owners(view)?;
    }

    // Reconcile the listings.
    let mut reports = collect_reports(views);
    if purpose == ListingUse::Analysis {
        super::addresses::apply_current_addresses(&mut reports, views);
    }
    let mut unowned = resolve_slot_claims(&mut reports)?;
    let stale_entries = remove_stale_entries(&mut reports);

    // Reconstruct the failed nodes that they omit, which may own the remaining slots.
    let missing = absent::add_missing_masters(&mut reports, views);
    match &missing[..] {
        [] => absent::add_unreachable(&mut reports, views, &mut unowned, purpose),
        [(master, _)] => reports[master].best_entry.slots = std::mem::take(&mut unowned),
        // With several missing masters, the listings do not show which one owns which slots.
        _ => {}
    }
    let has_dead_shard = absent::assign_slots_to_dead_shards(&mut reports, views, &mut unowned);

    // A simulation needs an address for every node and an owner for every slot.
    let assumed = assume_addresses(&mut reports, views, purpose);
    let mut nodes = build_nodes(&reports)?;
    add_details(&mut nodes, views);
    assumed.mark(&mut nodes);
    let suspected = match purpose {
        ListingUse::Scenario => Vec::new(),
        ListingUse::Analysis => suspicion::assume_suspects_are_up(&mut nodes, views),
    };
    assign_to_first_master(&mut nodes, &unowned);

    let mut notes = Vec::new();
    if !views.iter().any(NodeListing::has_epochs) {
        assume_epochs(&mut nodes);
        notes.push(ASSUMED_EPOCHS_NOTE.to_owned());
    }
    if assumed.all_on_localhost {
        notes.push(LOCALHOST_NOTE.to_owned());
    }
    if has_dead_shard {
        notes.push(ASSUMED_SLOTS_NOTE.to_owned());
    }

    let cluster = ListedCluster {
        nodes,
        open_slots: count_open_slots(views),
        current_epoch: None,
        notes,
        deployment: Deployment::default(),
        may_be_down: false,
    };
    Ok(MergedListings {
        cluster,
        unowned,
        without_address: assumed.lost,
        missing,
        stale_entries,
        suspected,
    })
}

fn count_open_slots(views: &[NodeListing]) -> usize {
    let entries = views.iter().flat_map(|view| &view.entries);
    let slots: BTreeSet<Slot> =
        entries.flat_map(|entry| &entry.open_slots).map(|open| open.slot).collect();
    slots.len()
}

/// Leaves each slot with a single owner, and returns the slots that no node claims.
fn resolve_slot_claims(
    reports: &mut IndexMap<NodeId, NodeReports>,
) -> Result<SlotSet, Vec<ListingError>> {
    let owners = owners(reports)?;
    for report in reports.values_mut() {
        report.best_entry.slots = SlotSet::default();
    }

    let mut owned = SlotSet::default();
    for run in owners.runs() {
        reports[run.owner].best_entry.slots.insert_run(run.first, run.last);
        owned.insert_run(run.first, run.last);
    }
    Ok(SlotSet::full().without(&owned))
}

fn assign_to_first_master(nodes: &mut [ListedNode], unowned: &SlotSet) {
    if unowned.is_empty() {
        return;
    }
    for node in nodes {
        if let ListedRole::Master(slots) = &mut node.role {
            slots.union_with(unowned);
            return;
        }
    }
}

/// The nodes whose address had to be made up.
#[derive(Default)]
struct AssumedAddresses {
    all_on_localhost: bool,
    /// Nodes that do not know their own port.
    without_port: Vec<NodeId>,
    /// Nodes that do not know their own host.
    without_host: Vec<NodeId>,
    /// Nodes whose peers have lost their address.
    lost: Vec<NodeId>,
}

impl AssumedAddresses {
    fn mark(&self, nodes: &mut [ListedNode]) {
        for ListedNode { id, facts, .. } in nodes {
            facts.is_address_unknown = self.without_host.contains(id);
            facts.is_port_assumed = self.without_port.contains(id);
            facts.is_host_assumed =
                self.all_on_localhost || facts.is_address_unknown || self.lost.contains(id);
        }
    }
}

/// Fills in the hosts and ports that the listings lack, and returns which nodes were affected.
fn assume_addresses(
    reports: &mut IndexMap<NodeId, NodeReports>,
    views: &[NodeListing],
    purpose: ListingUse,
) -> AssumedAddresses {
    let mut assumed = AssumedAddresses::default();
    if purpose == ListingUse::Analysis {
        assumed.without_port = super::addresses::assume_own_ports(reports);
    }
    assumed.all_on_localhost = assume_localhost(reports);

    // With one listing and one host, `build_nodes` puts a node without an address on that host.
    let has_default_host = views.len() <= 1 && distinct_hosts(reports).len() <= 1;
    if purpose == ListingUse::Analysis && !has_default_host {
        assumed.without_host = new_ids::resolve_addresses(reports);
    }
    if assumed.all_on_localhost && reports.len() == 1 {
        assumed.without_host.extend(reports.keys());
    }

    // This comes last, because resolving a conflict above can take a node's address away.
    assumed.lost = assign_placeholder_hosts(reports);
    assumed
}

fn distinct_hosts(reports: &IndexMap<NodeId, NodeReports>) -> BTreeSet<&ListedHost> {
    reports.values().filter_map(|report| report.host.as_ref()).collect()
}

/// Copies the optional parts of the entries to the nodes.
fn add_details(nodes: &mut [ListedNode], views: &[NodeListing]) {
    let mut facts: BTreeMap<NodeId, &mut NodeFacts> =
        nodes.iter_mut().map(|node| (node.id, &mut node.facts)).collect();
    for ListedEntry { id, details, .. } in views.iter().flat_map(|view| &view.entries) {
        let Some(facts) = facts.get_mut(id) else { continue };
        facts.is_loading |= details.is_loading;
        facts.bus_port = facts.bus_port.or(details.bus_port.filter(|port| *port != 0));
        facts.zone = facts.zone.take().or_else(|| details.zone.clone());
        facts.pod = facts.pod.take().or_else(|| details.pod.clone());
        facts.worker = facts.worker.take().or_else(|| details.worker.clone());
    }
}

/// Places all nodes on 127.0.0.1 if the listing has no hosts and all ports are distinct. Returns
/// true if it did so.
fn assume_localhost(reports: &mut IndexMap<NodeId, NodeReports>) -> bool {
    let ports: BTreeSet<u16> = reports.values().map(|report| report.port).collect();
    let has_only_ports = reports.values().all(|report| report.host.is_none() && report.port != 0);
    if !has_only_ports || ports.len() < reports.len() {
        return false;
    }

    for report in reports.values_mut() {
        report.host = Some(ListedHost::Ip(IpAddr::V4(Ipv4Addr::LOCALHOST)));
    }
    true
}

/// Gives each node without an address a placeholder hostname based on its ID. Returns the IDs of
/// those nodes.
fn assign_placeholder_hosts(reports: &mut IndexMap<NodeId, NodeReports>) -> Vec<NodeId> {
    const PORT: u16 = 6_379;
    let mut lost = Vec::new();
    for report in reports.values_mut() {
        let has_address = report.host.is_some() && report.port != 0;
        if has_address || report.best_entry.flags.myself {
            continue;
        }

        let id = report.best_entry.id;
        report.host = Some(ListedHost::Name(id.to_string()[..8].to_owned()));
        report.port = PORT;
        report.failing_count = report.listed_count;
        lost.push(id);
    }
    lost
}

const LOCALHOST_NOTE: &str = "the listing has only ports; assuming that all nodes are on 127.0.0.1";

const HIDDEN_FAILURES_NOTE: &str = "CLUSTER SLOTS does not show failures; assuming that all nodes are running (use CLUSTER NODES instead)";

const ASSUMED_SLOTS_NOTE: &str =
    "the listing omits the slots of failed shards; assuming that they own all unassigned slots";

const ASSUMED_EPOCHS_NOTE: &str =
    "the listing has no config epochs; assigning each master a distinct epoch, starting at 1";

/// Gives each master a distinct config epoch, as in a converged cluster. Each replica gets the same
/// epoch as its master.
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

fn fail_with<T>(
    problem: ListingErrorKind,
    span: TextRange,
    related: Option<(TextRange, &'static str)>,
) -> Result<T, Vec<ListingError>> {
    Err(vec![ListingError { problem, span, related }])
}

/// Checks that no slot has two owners, which would mean that the listing mixes two clusters.
fn check_unique_owners(view: &NodeListing) -> Result<(), Vec<ListingError>> {
    let mut taken = SlotSet::default();
    for (index, entry) in view.entries.iter().enumerate() {
        let mut new_slots = entry.slots.clone();
        new_slots.subtract(&taken);
        if new_slots.len() < entry.slots.len() {
            let other_owner = view.entries[..index]
                .iter()
                .find(|other| other.slots.iter().any(|slot| entry.slots.contains(slot)));
            let related = other_owner.map(|other| (other.span.clone(), "the other node"));
            return fail_with(ListingErrorKind::MultipleClusters, entry.span.clone(), related);
        }
        taken.union_with(&entry.slots);
    }
    Ok(())
}

/// Combines the entries of all listings by node ID.
///
/// Also groups the nodes by cluster: listings that share a node, directly or through other
/// listings, end up with the same `group` number.
fn collect_reports(views: &[NodeListing]) -> IndexMap<NodeId, NodeReports> {
    let mut reports: IndexMap<NodeId, NodeReports> = IndexMap::new();
    for (group, view) in views.iter().enumerate() {
        // Each listing starts a group, which absorbs the earlier groups that share a node with it.
        let overlapping: BTreeSet<usize> = view
            .entries
            .iter()
            .filter_map(|entry| reports.get(&entry.id))
            .map(|report| report.group)
            .collect();
        for report in reports.values_mut().filter(|report| overlapping.contains(&report.group)) {
            report.group = group;
        }

        for entry in &view.entries {
            let report = NodeReports::new(entry, view, group);
            if let Some(existing) = reports.get_mut(&entry.id) {
                existing.merge_entry(report);
            } else {
                reports.insert(entry.id, report);
            }
        }
    }
    reports
}

/// Returns the owner of each slot, as an index into `reports`.
///
/// The greatest config epoch wins a contested slot. Fails if the claimants are from different
/// clusters.
fn owners(reports: &IndexMap<NodeId, NodeReports>) -> Result<Owners<usize>, Vec<ListingError>> {
    let mut owners: Owners<usize> = Owners::new();
    for (index, report) in reports.values().enumerate() {
        for (first, last) in report.best_entry.slots.runs() {
            let earlier_claims: Vec<_> = owners.within(first, last).collect();
            owners.assign(first, last, Some(index));

            // An earlier claimant gets its slots back, unless its config epoch is lower.
            for claim in earlier_claims {
                let claimant = &reports[claim.owner];
                if claimant.group != report.group {
                    let related = Some((claimant.best_entry.span.clone(), "the other node"));
                    return fail_with(
                        ListingErrorKind::MultipleClusters,
                        report.best_entry.span.clone(),
                        related,
                    );
                }
                if claimant.best_entry.config_epoch >= report.best_entry.config_epoch {
                    owners.assign(claim.first, claim.last, Some(claim.owner));
                }
            }
        }
    }
    Ok(owners)
}

/// Removes handshake entries and stale entries that have no slots or replicas, and returns their
/// IDs.
fn remove_stale_entries(reports: &mut IndexMap<NodeId, NodeReports>) -> Vec<NodeId> {
    let with_replicas: BTreeSet<NodeId> =
        reports.values().filter_map(|report| report.best_entry.master).collect();
    let mut nodes_per_address: BTreeMap<_, usize> = BTreeMap::new();
    for report in reports.values() {
        *nodes_per_address.entry((&report.host, report.port)).or_default() += 1;
    }

    let mut removed = Vec::new();
    for (id, report) in reports.iter() {
        let flags = report.best_entry.flags;
        let shares_address = nodes_per_address[&(&report.host, report.port)] > 1;
        let is_stale = flags.is_transient() || (shares_address && flags.is_failing());
        if is_stale && report.best_entry.slots.is_empty() && !with_replicas.contains(id) {
            removed.push(*id);
        }
    }

    reports.retain(|id, _| !removed.contains(id));
    removed
}

/// Maps each hostname to an IP address.
fn resolve_hostnames(reports: &IndexMap<NodeId, NodeReports>) -> BTreeMap<String, IpAddr> {
    let mut resolved = BTreeMap::new();
    let mut unresolved = BTreeSet::new();
    let mut used_ips = BTreeSet::new();
    for report in reports.values() {
        match &report.host {
            Some(ListedHost::Ip(ip)) => {
                used_ips.insert(*ip);
                if let Some(name) = &report.best_entry.host_name {
                    resolved.insert(name.clone(), *ip);
                }
            }
            Some(ListedHost::Name(name)) => {
                unresolved.insert(name.as_str());
            }
            None => {}
        }
    }

    // A name that never appears next to an IP address gets a synthetic one.
    unresolved.retain(|name| !resolved.contains_key(*name));
    resolved.extend(host::addresses(unresolved, &used_ips));
    resolved
}

/// Converts the reports to nodes. Fails unless each node has an address of its own.
fn build_nodes(
    reports: &IndexMap<NodeId, NodeReports>,
) -> Result<Vec<ListedNode>, Vec<ListingError>> {
    // If a node does not know its own address and all other nodes are on a single host, assume that
    // the node is on that host too.
    let hosts = distinct_hosts(reports);
    let default_host = if hosts.len() == 1 { hosts.first().copied() } else { None };
    let ip_by_name = resolve_hostnames(reports);

    let mut used_addresses: BTreeMap<SocketAddr, TextRange> = BTreeMap::new();
    let mut nodes = Vec::new();
    for (&id, report) in reports {
        let entry = &report.best_entry;
        let span = entry.span.clone();

        let (ip, host_name) = match report.host.as_ref().or(default_host) {
            Some(ListedHost::Ip(ip)) => (Some(ip), entry.host_name.clone()),
            Some(ListedHost::Name(name)) => (ip_by_name.get(name), Some(name.clone())),
            None => (None, None),
        };
        let address = match ip {
            Some(&ip) if report.port != 0 => SocketAddr::new(ip, report.port),
            _ => return fail_with(ListingErrorKind::NoHost, span, None),
        };
        let role = match entry.master {
            Some(master) => ListedRole::ReplicaOf(master_of_chain(reports, master, &span)?),
            None => ListedRole::Master(Box::new(entry.slots.clone())),
        };

        if let Some(first_use) = used_addresses.get(&address) {
            let related = Some((first_use.clone(), "first used here"));
            return fail_with(ListingErrorKind::SameAddress, span, related);
        }
        used_addresses.insert(address, span.clone());

        nodes.push(ListedNode {
            id,
            address,
            host_name,
            role,
            config_epoch: entry.config_epoch,
            is_up: report.is_up(),
            nofailover: entry.flags.nofailover,
            span,
            facts: report.facts(),
        });
    }
    Ok(nodes)
}

/// Follows a chain of replicas to its master. Such chains exist briefly after a failover.
fn master_of_chain(
    reports: &IndexMap<NodeId, NodeReports>,
    master: NodeId,
    replica: &TextRange,
) -> Result<NodeId, Vec<ListingError>> {
    let mut id = master;
    // A longer chain would be a cycle.
    for _ in 0..reports.len() {
        let Some(report) = reports.get(&id) else { break };
        match report.best_entry.master {
            Some(next) => id = next,
            None => return Ok(id),
        }
    }
    fail_with(ListingErrorKind::NoMaster, replica.clone(), None)
}
