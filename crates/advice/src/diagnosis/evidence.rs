//! Finds problems in the details of a listing: addresses, replication and the share of slots.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use crate::diagnosis::{Diagnosis, Problem};
use crate::remedy::NodeAccess;
use sim_scenario::listing::{
    ClusterSurvey, ListedEntry, ListedHost, ListedNode, ListedRole, NodeListing,
};
use sim_store::id::NodeId;
use sim_store::slot::{SLOTS, SlotSet};

/// A master is reported if it owns more than this many times the average of the other masters.
const SKEW_FACTOR: usize = 4;

/// Undoes the assumptions that the survey makes so that a cluster can be simulated, and moves each
/// node that is known to be running but unreachable to the address of its pod.
pub(super) fn correct(survey: &mut ClusterSurvey, views: &[NodeListing]) {
    if let [only] = &survey.cluster.nodes[..]
        && only.facts.is_address_unknown
    {
        // The assumed address of a lone node is never shown.
        survey.cluster.notes.retain(|note| !note.contains("127.0.0.1"));
    }
    for node in &mut survey.cluster.nodes {
        if let ListedRole::Master(slots) = &mut node.role {
            slots.subtract(&survey.unowned);
        }
        let entries = || views.iter().flat_map(|view| &view.entries).filter(|it| it.id == node.id);
        // A node that the masters have forgotten, or have no address for, may never get to FAIL.
        let lacks_node = |view: &NodeListing| {
            view.has_epochs()
                && view.entries.len() > 1
                && view.entries.iter().all(|it| it.id != node.id)
        };
        let is_dropped = views.iter().any(lacks_node) || entries().any(|it| it.flags.noaddr);
        if is_dropped && entries().all(|it| it.flags.failing() || it.flags.noaddr) {
            node.is_up = false;
        }
        if let Some(ip) = node.facts.pod_ip
            && entries().any(|it| it.flags.myself)
            && entries().any(|it| it.flags.failing())
        {
            node.address.set_ip(ip);
        }
    }
}

/// Returns the address in an entry, unless it is missing or a hostname.
pub(super) fn address_in(entry: &ListedEntry) -> Option<SocketAddr> {
    let Some(ListedHost::Ip(ip)) = entry.host else { return None };
    Some(SocketAddr::new(ip, entry.port))
}

pub(super) fn author(view: &NodeListing) -> Option<NodeId> {
    view.entries.iter().find(|entry| entry.flags.myself).map(|entry| entry.id)
}

/// Returns how to reach the node that produced a listing with a single entry.
pub(super) fn endpoint_of(view: &NodeListing) -> Option<NodeAccess> {
    let entry = view.entries.first()?;
    let host = match view.queried_host.as_ref().or(entry.host.as_ref()) {
        Some(ListedHost::Ip(ip)) => ip.to_string(),
        Some(ListedHost::Name(name)) => name.clone(),
        None => "ADDRESS".to_owned(),
    };
    Some(NodeAccess { host, port: entry.port, pod: view.queried_pod.clone() })
}

impl Diagnosis {
    pub(crate) fn entries(&self) -> impl Iterator<Item = &ListedEntry> + Clone {
        self.views.iter().flat_map(|view| &view.entries)
    }

    /// Returns the IDs of the nodes with an entry for which `is_affected` returns true.
    fn with_entry(&self, is_affected: impl Fn(&ListedNode, &ListedEntry) -> bool) -> Vec<NodeId> {
        let nodes = self.cluster().nodes.iter().filter(|node| node.is_up);
        let nodes: BTreeMap<NodeId, &ListedNode> = nodes.map(|node| (node.id, node)).collect();
        let is_found =
            |it: &&ListedEntry| nodes.get(&it.id).is_some_and(|node| is_affected(node, it));
        let found: BTreeSet<NodeId> = self.entries().filter(is_found).map(|it| it.id).collect();
        self.ids(|node| found.contains(&node.id))
    }

    pub(super) fn ids(&self, is_wanted: impl Fn(&ListedNode) -> bool) -> Vec<NodeId> {
        self.cluster().nodes.iter().filter(|node| is_wanted(node)).map(|node| node.id).collect()
    }

    pub(super) fn lone_node(&self) -> Option<NodeId> {
        let [only] = &self.cluster().nodes[..] else { return None };
        (!self.survey.unowned.is_empty() && self.survey.leftovers.is_empty()).then_some(only.id)
    }

    pub(super) fn orphans(&self) -> Vec<NodeId> {
        self.ids(|node| node.facts.is_orphan)
    }

    pub(super) fn outsider_name(&self, id: NodeId) -> Option<String> {
        let view = self.outsiders.iter().find(|view| author(view) == Some(id))?;
        let NodeAccess { host, port, pod } = endpoint_of(view)?;
        pod.or_else(|| (host != "ADDRESS").then(|| format!("{host}:{port}")))
    }

    /// Returns the slots that a node outside the cluster claims.
    #[must_use]
    pub fn claims_of_outsider(&self, id: NodeId) -> Option<&SlotSet> {
        let mut entries = self.outsiders.iter().flat_map(|view| &view.entries);
        entries.find(|it| it.id == id && !it.slots.is_empty()).map(|it| &it.slots)
    }

    /// Returns the running nodes that a peer looks for at another address, or at none.
    pub(super) fn moved(&self) -> Vec<NodeId> {
        self.with_entry(|node, entry| {
            let is_elsewhere = address_in(entry).is_some_and(|address| address != node.address);
            entry.flags.noaddr || (is_elsewhere && entry.flags.failing())
        })
    }

    /// Returns the nodes that produced a listing, but that no other listing shows as healthy.
    pub(super) fn unreachable(&self) -> Vec<NodeId> {
        let authors: BTreeSet<NodeId> = self.views.iter().filter_map(author).collect();
        let mut nodes = self.with_entry(|_, it| it.flags.failing() && authors.contains(&it.id));
        let moved = self.moved();
        nodes.retain(|id| !moved.contains(id) && !self.is_reached(*id));
        nodes
    }

    pub(super) fn reachability(&self) -> Vec<Problem> {
        let problems =
            [any(self.moved(), Problem::Moved), any(self.unreachable(), Problem::Unreachable)];
        problems.into_iter().flatten().collect()
    }

    pub(super) fn evidence(&self) -> Vec<Problem> {
        let master = |node: &ListedNode| self.node(node.master()?);
        let info = |node: &ListedNode| node.facts.info.clone().unwrap_or_default();
        let is_loading =
            |node: &ListedNode| node.facts.is_loading || info(node).is_loading == Some(true);
        let link_down = self.ids(|node| {
            info(node).is_link_up == Some(false) && master(node).is_some_and(|it| it.is_up)
        });
        let chained = self.with_entry(|node, entry| {
            let is_relayed = entry.master.is_some() && entry.master != node.master();
            is_relayed
                && node.master().is_some()
                && entry.master.and_then(|id| self.node(id)).is_some_and(|it| it.master().is_some())
        });
        let moved = self.moved();
        let own_address = self.with_entry(|node, entry| {
            entry.flags.myself
                && address_in(entry).is_some_and(|address| address != node.address)
                && !moved.contains(&node.id)
        });
        let orphans = if self.survey.unowned.is_empty() { self.orphans() } else { Vec::new() };
        let problems = [
            any(self.ids(|node| node.is_up && is_loading(node)), Problem::Loading),
            any(link_down, Problem::LinkDown),
            any(chained, Problem::Chained),
            any(orphans, Problem::Orphans),
            any(self.outsiders.iter().filter_map(author).collect(), Problem::Outsiders),
            any(own_address, Problem::OwnAddress),
            self.skewed_master().map(Problem::Skewed),
        ];
        problems.into_iter().flatten().collect()
    }

    fn skewed_master(&self) -> Option<NodeId> {
        let owned = |node: &ListedNode| usize::from(node.slots().map_or(0, SlotSet::len));
        let largest = self.shards().max_by_key(|node| owned(node))?;
        let (others, rest) = (self.shards().count() - 1, usize::from(SLOTS) - owned(largest));
        (owned(largest) * others > SKEW_FACTOR * rest).then_some(largest.id)
    }

    /// Returns the problems of the layout. Replicas without a master are reported on their own.
    pub(super) fn risks(&self) -> Vec<Problem> {
        if self.shards().next().is_none() {
            return Vec::new();
        }
        let orphans = self.orphans();
        let without_orphans = |problem| match problem {
            Problem::Empty(mut ids) => {
                ids.retain(|id| !orphans.contains(id));
                any(ids, Problem::Empty)
            }
            // The owners of the unowned slots are not counted.
            Problem::FewMasters(_) | Problem::MastersOnOneHost { .. }
                if !self.survey.unowned.is_empty() =>
            {
                None
            }
            other => Some(other),
        };
        self.layout().into_iter().filter_map(without_orphans).collect()
    }
}

fn any(ids: Vec<NodeId>, problem: fn(Vec<NodeId>) -> Problem) -> Option<Problem> {
    (!ids.is_empty()).then(|| problem(ids))
}
