//! Finds problems in the details of a listing: addresses, replication and the share of slots.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use crate::diagnosis::advice::append_new;
use crate::diagnosis::{Diagnosis, Problem};
use crate::remedy::NodeAccess;
use sim_core::{NodeId, SLOTS, SharedSort, SlotSet};
use sim_scenario::listing::{
    Evidence, EvidenceKind, ListedEntry, ListedHost, ListedNode, ListedRole, MergedListings,
    NodeListing, is_synthetic,
};

/// A master is reported if it owns more than this many times the average of the other masters.
const SKEW_FACTOR: usize = 4;

/// Undoes the assumptions that the survey makes so that a cluster can be simulated, and moves each
/// node that is known to be running but unreachable to the address of its pod.
pub(super) fn undo_assumptions(listings: &mut MergedListings, views: &[NodeListing]) {
    if let [lone_node] = &listings.cluster.nodes[..]
        && lone_node.facts.is_address_unknown
    {
        // The assumed address of a lone node is never shown.
        listings.cluster.notes.retain(|note| !note.contains("127.0.0.1"));
    }

    for node in &mut listings.cluster.nodes {
        // Take back the unowned slots, which were only assigned for the simulation.
        if let ListedRole::Master(slots) = &mut node.role {
            slots.subtract(&listings.unowned);
        }
        if is_abandoned(views, node.id) {
            node.is_up = false;
        }

        // A node that produced a listing is running, even if its peers flag it as failing.
        if let Some(ip) = node.facts.pod_ip
            && entries_for(views, node.id).any(|entry| entry.flags.myself)
            && entries_for(views, node.id).any(|entry| entry.flags.is_failing())
        {
            node.address.set_ip(ip);
        }
    }
}

/// Marks a node as down if every listing suspects it, and the operator could not connect either.
pub(super) fn confirm_suspects(
    listings: &mut MergedListings,
    views: &[NodeListing],
    evidences: &[Evidence],
) {
    for evidence in evidences {
        let EvidenceKind::ConnectionFailed(host, port) = &evidence.kind else { continue };
        let host = host_text(host);
        for node in &mut listings.cluster.nodes {
            if node.is_on(&host)
                && node.address.port() == *port
                && listings.suspected.contains(&node.id)
                && entries_for(views, node.id).all(|entry| entry.flags.is_failing())
            {
                node.is_up = false;
            }
        }
    }
}

/// Orders the nodes by address, so that the advice does not depend on the order of a listing's lines.
pub(super) fn sort_by_address(listings: &mut MergedListings, views: &mut [NodeListing]) {
    listings.without_address.sort_unstable();
    listings.stale_entries.sort_unstable();
    listings.cluster.nodes.shared_sort_by_key(|node| {
        // Made-up addresses are assigned in the order of the lines.
        if listings.without_address.contains(&node.id) {
            return (true, None, None, 0, node.id);
        }
        let ip = Some(node.address.ip()).filter(|ip| !is_synthetic(*ip));
        (false, ip, node.host_name.clone(), node.address.port(), node.id)
    });

    let positions: BTreeMap<NodeId, usize> =
        listings.cluster.nodes.iter().map(|node| node.id).zip(0..).collect();
    for view in views {
        view.entries.shared_sort_by_key(|entry| (positions.get(&entry.id).copied(), entry.id));
    }
}

pub(super) fn host_text(host: &ListedHost) -> String {
    match host {
        ListedHost::Ip(ip) => ip.to_string(),
        ListedHost::Name(name) => name.clone(),
    }
}

/// Returns true if no peer reaches a node, and some have forgotten it or lost its address. Such a
/// node may never get to FAIL.
fn is_abandoned(views: &[NodeListing], id: NodeId) -> bool {
    let is_forgotten = views
        .iter()
        .filter(|view| view.has_epochs() && view.entries.len() > 1)
        .any(|view| view.entries.iter().all(|entry| entry.id != id));
    let is_dropped = is_forgotten || entries_for(views, id).any(|entry| entry.flags.noaddr);
    is_dropped && entries_for(views, id).all(|entry| entry.flags.is_failing() || entry.flags.noaddr)
}

/// Returns a node's entry from each listing that has one.
pub(super) fn entries_for(views: &[NodeListing], id: NodeId) -> impl Iterator<Item = &ListedEntry> {
    views.iter().flat_map(|view| &view.entries).filter(move |entry| entry.id == id)
}

/// Returns the address in an entry, unless it is missing or a hostname.
pub(super) fn address_in(entry: &ListedEntry) -> Option<SocketAddr> {
    let Some(ListedHost::Ip(ip)) = entry.host else { return None };
    Some(SocketAddr::new(ip, entry.port))
}

pub(super) fn queried_node(view: &NodeListing) -> Option<NodeId> {
    view.queried_node()
}

/// Returns how to reach the node that produced a listing with a single entry.
pub(super) fn endpoint_of(view: &NodeListing) -> Option<NodeAccess> {
    let entry = view.entries.first()?;
    let host = match view.queried_host.as_ref().or(entry.host.as_ref()) {
        Some(host) => host_text(host),
        None => "ADDRESS".to_owned(),
    };
    Some(NodeAccess { host, port: entry.port, pod: view.queried_pod.clone() })
}

impl Diagnosis {
    pub(crate) fn entries(&self) -> impl Iterator<Item = &ListedEntry> + Clone {
        self.views.iter().flat_map(|view| &view.entries)
    }

    /// Returns the IDs of the running nodes with an entry for which `is_affected` returns true.
    fn ids_with_matching_entry(
        &self,
        is_affected: impl Fn(&ListedNode, &ListedEntry) -> bool,
    ) -> Vec<NodeId> {
        let running: BTreeMap<NodeId, &ListedNode> = self
            .cluster()
            .nodes
            .iter()
            .filter(|node| node.is_up)
            .map(|node| (node.id, node))
            .collect();

        let mut affected = BTreeSet::new();
        for entry in self.entries() {
            if running.get(&entry.id).is_some_and(|node| is_affected(node, entry)) {
                affected.insert(entry.id);
            }
        }
        self.matching_ids(|node| affected.contains(&node.id))
    }

    pub(super) fn matching_ids(&self, is_wanted: impl Fn(&ListedNode) -> bool) -> Vec<NodeId> {
        self.cluster().nodes.iter().filter(|node| is_wanted(node)).map(|node| node.id).collect()
    }

    pub(super) fn isolated_node(&self) -> Option<NodeId> {
        let [only] = &self.cluster().nodes[..] else { return None };
        if self.merged.unowned.is_empty() || !self.merged.stale_entries.is_empty() {
            return None;
        }
        Some(only.id)
    }

    pub(super) fn replicas_of_unknown_master(&self) -> Vec<NodeId> {
        self.matching_ids(|node| node.facts.has_unknown_master)
    }

    pub(super) fn non_member_name(&self, id: NodeId) -> Option<String> {
        let view = self.non_members.iter().find(|view| queried_node(view) == Some(id))?;
        let NodeAccess { host, port, pod } = endpoint_of(view)?;
        match pod {
            Some(pod) => Some(pod),
            None if host == "ADDRESS" => None,
            None => Some(format!("{host}:{port}")),
        }
    }

    /// Returns the number of keys in the INFO of a node outside the cluster.
    pub(crate) fn non_member_keys(&self, id: NodeId) -> Option<u64> {
        self.non_members
            .iter()
            .find(|view| queried_node(view) == Some(id))?
            .isolated_node_info
            .as_ref()?
            .keys
    }

    /// Returns the slots that a node outside the cluster claims.
    #[must_use]
    pub(crate) fn non_member_claims(&self, id: NodeId) -> Option<&SlotSet> {
        let mut entries = self.non_members.iter().flat_map(|view| &view.entries);
        entries.find(|entry| entry.id == id && !entry.slots.is_empty()).map(|entry| &entry.slots)
    }

    /// Returns the running nodes that a peer looks for at another address, or at none.
    pub(super) fn moved_nodes(&self) -> Vec<NodeId> {
        self.ids_with_matching_entry(|node, entry| {
            let is_elsewhere = address_in(entry).is_some_and(|address| address != node.address);
            entry.flags.noaddr || (is_elsewhere && entry.flags.is_failing())
        })
    }

    /// Returns the nodes that produced a listing, but that no other listing shows as healthy.
    pub(super) fn unreachable_nodes(&self) -> Vec<NodeId> {
        let queried_nodes: BTreeSet<NodeId> = self.views.iter().filter_map(queried_node).collect();
        let mut nodes = self.ids_with_matching_entry(|_, entry| {
            entry.flags.is_failing() && queried_nodes.contains(&entry.id)
        });
        let moved = self.moved_nodes();
        nodes.retain(|id| !moved.contains(id) && !self.is_reachable_by_peer(*id));
        nodes
    }

    pub(super) fn reachability(&self) -> Vec<Problem> {
        let mut problems = Vec::new();
        push_if_nonempty(&mut problems, Problem::AddressChanged, self.moved_nodes());
        push_if_nonempty(&mut problems, Problem::Unreachable, self.unreachable_nodes());
        problems
    }

    /// Returns the problems with the replication, membership, address or load of single nodes.
    pub(super) fn node_problems(&self) -> Vec<Problem> {
        let mut problems = Vec::new();
        push_if_nonempty(&mut problems, Problem::Loading, self.loading_nodes());
        push_if_nonempty(&mut problems, Problem::LinkDown, self.disconnected_replicas());
        push_if_nonempty(&mut problems, Problem::ChainedReplicas, self.chained_replicas());

        // If there are unowned slots, the orphans are reported as `Problem::Forgotten`.
        if self.merged.unowned.is_empty() {
            push_if_nonempty(
                &mut problems,
                Problem::UnknownMaster,
                self.replicas_of_unknown_master(),
            );
        }

        let mut non_members = Vec::new();
        append_new(
            &mut non_members,
            &Vec::from_iter(self.non_members.iter().filter_map(queried_node)),
        );
        push_if_nonempty(&mut problems, Problem::NotJoined, non_members);
        push_if_nonempty(
            &mut problems,
            Problem::WrongOwnAddress,
            self.nodes_with_wrong_own_address(),
        );
        if let Some(master) = self.skewed_master() {
            problems.push(Problem::SkewedSlots(master));
        }
        problems
    }

    fn loading_nodes(&self) -> Vec<NodeId> {
        self.matching_ids(|node| {
            let in_info = node.facts.info.as_ref().and_then(|info| info.is_loading);
            node.is_up && (node.facts.is_loading || in_info == Some(true))
        })
    }

    /// Returns the replicas whose link is down although their master is up.
    fn disconnected_replicas(&self) -> Vec<NodeId> {
        self.matching_ids(|node| {
            let is_link_up = node.facts.info.as_ref().and_then(|info| info.is_link_up);
            is_link_up == Some(false) && self.master_of(node).is_some_and(|master| master.is_up)
        })
    }

    /// Returns the replicas that some listing shows as replicating another replica.
    fn chained_replicas(&self) -> Vec<NodeId> {
        self.ids_with_matching_entry(|node, entry| {
            if node.master().is_none() || entry.master == node.master() {
                return false;
            }
            let upstream = entry.master.and_then(|id| self.node(id));
            upstream.is_some_and(|upstream| upstream.master().is_some())
        })
    }

    fn nodes_with_wrong_own_address(&self) -> Vec<NodeId> {
        let moved = self.moved_nodes();
        self.ids_with_matching_entry(|node, entry| {
            entry.flags.myself
                && address_in(entry).is_some_and(|address| address != node.address)
                && !moved.contains(&node.id)
        })
    }

    fn skewed_master(&self) -> Option<NodeId> {
        let largest = self.shards().max_by_key(|node| node.slots().map(SlotSet::len))?;
        let largest_share = usize::from(largest.slots()?.len());
        let other_masters = self.shards().count() - 1;
        let other_slots = usize::from(SLOTS) - largest_share;

        let is_skewed = largest_share * other_masters > SKEW_FACTOR * other_slots;
        is_skewed.then_some(largest.id)
    }

    /// Returns the problems of the layout. Replicas without a master are reported on their own.
    pub(super) fn risks(&self) -> Vec<Problem> {
        if self.shards().next().is_none() {
            return Vec::new();
        }

        let orphans = self.replicas_of_unknown_master();
        let has_unowned_slots = !self.merged.unowned.is_empty();
        let mut risks = Vec::new();
        for problem in self.layout_problems() {
            match problem {
                Problem::EmptyMasters(mut ids) => {
                    ids.retain(|id| !orphans.contains(id));
                    push_if_nonempty(&mut risks, Problem::EmptyMasters, ids);
                }
                // These rely on a count of masters, which misses the former owners of the
                // unowned slots.
                Problem::FewMasters(_) | Problem::MastersOnOneHost { .. } if has_unowned_slots => {}
                other => risks.push(other),
            }
        }
        risks
    }
}

/// Adds a problem of the given kind, unless it affects no node.
pub(super) fn push_if_nonempty(
    problems: &mut Vec<Problem>,
    kind: fn(Vec<NodeId>) -> Problem,
    affected: Vec<NodeId>,
) {
    if !affected.is_empty() {
        problems.push(kind(affected));
    }
}
