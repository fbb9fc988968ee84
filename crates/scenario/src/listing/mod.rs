//! Parses descriptions of an existing cluster: the output of CLUSTER NODES, CLUSTER SHARDS, CLUSTER
//! SLOTS or `redis-cli --cluster check`, including the forms that client libraries print.
//!
//! The text is typically pasted from a terminal, a ticket or a log, so it may contain prompts,
//! quotes and line numbers. It can come from any version since 3.0, and from several nodes that
//! disagree. [`read`] merges it into one [`ListedCluster`], or reports the invalid lines. Pod
//! tables, node tables and INFO output in the same input add [`NodeFacts`] to the nodes.
//!
//! *Architecture invariant:* this module only converts text to data. It never contacts an address.

mod absent;
mod addresses;
mod check;
mod command;
mod completeness;
mod concatenation;
mod data;
mod deployment;
mod diagnostics;
mod display;
mod entry;
mod epoch;
mod error;
mod evidence;
mod facts;
mod host;
mod ids;
mod info;
mod line;
mod lines;
mod link;
mod merge;
mod new_ids;
mod noise;
mod origin;
mod outage;
mod persistence;
mod pods;
mod reply;
mod restarts;
mod session;
mod sources;
mod suspicion;
mod tables;
pub(crate) mod tls;
mod values;
mod views;
mod zones;

use std::net::SocketAddr;
use std::ops::Range;

pub use crate::listing::data::{DataFigures, ListedData};
pub use crate::listing::entry::{
    EntryDetails, ListedEntry, ListedFlags, ListedHealth, ListedOpenSlot,
};
pub use crate::listing::error::{ListingError, ListingErrorKind};
pub use crate::listing::evidence::{Evidence, EvidenceKind};
pub use crate::listing::facts::{
    Deployment, Kubernetes, ManagedService, NodeFacts, NodeInfo, ReplicaInfo, UnsavedChanges,
};
pub use crate::listing::host::{ListedHost, is_synthetic};
pub use crate::listing::line::NodeLine;
pub use crate::listing::link::{Disconnection, Link, LinkAge};
pub use crate::listing::merge::MergedListings;
pub use crate::listing::origin::Origin;
pub use crate::listing::session::PastedSession;
pub use crate::listing::sources::Listings;
pub use crate::listing::views::NodeListing;
pub use crate::listing::zones::ZoneError;
pub(crate) use crate::listing::{
    command::queried_node, data::rounded, diagnostics::listing_diagnostics, diagnostics::span_in,
    entry::is_endpoint, ids::parse_full as parse_node_id, lines::without_colours,
    noise::is_field_name, session::starts_with_prompt,
};

use sim_core::{NodeId, SharedSort, SlotSet};

/// What a listing will be used for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ListingUse {
    /// The listing is used to build a scenario. Scenarios are saved and rerun, so the same text
    /// must always yield the same nodes.
    Scenario,
    /// The listing is used to analyse the cluster's current state, as in `whatif` and `diagnose`.
    /// A node flagged `fail?` counts as running unless there is stronger evidence.
    Analysis,
}

/// A byte range in the input text.
pub(crate) type TextRange = Range<usize>;

/// A cluster parsed from a listing, in which every slot has an owner and every replica has a
/// master.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ListedCluster {
    /// The nodes, in order of first appearance.
    pub nodes: Vec<ListedNode>,
    /// The number of slots that were being migrated.
    pub open_slots: usize,
    /// The greatest currentEpoch in the text, if any. nodes.conf includes it, but CLUSTER NODES
    /// does not.
    pub current_epoch: Option<u64>,
    /// Notes for the user about assumptions made and lines ignored.
    pub notes: Vec<String>,
    pub deployment: Deployment,
    /// Whether the input shows a lost quorum or `cluster_state:fail` that `nodes` do not reflect.
    /// Only a listing that is read for analysis sets this.
    pub may_be_down: bool,
}

/// A node in a parsed listing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ListedNode {
    pub id: NodeId,
    /// The address for clients.
    pub address: SocketAddr,
    /// The announced hostname, if the listing has one.
    pub host_name: Option<String>,
    pub role: ListedRole,
    pub config_epoch: u64,
    /// False if the other nodes consider this node to be down.
    pub is_up: bool,
    /// Whether the node has the `nofailover` flag.
    pub nofailover: bool,
    /// The location of the node's entry in the text.
    pub span: TextRange,
    pub facts: NodeFacts,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ListedRole {
    /// A master and its slots, which may be empty.
    Master(Box<SlotSet>),
    ReplicaOf(NodeId),
}

impl ListedCluster {
    /// Puts the masters in the order of their slots, and the other nodes in that of their names. Each
    /// server lists the nodes in another order, which must not affect a simulation.
    pub(crate) fn sort(&mut self) {
        self.nodes.shared_sort_by_key(|node| {
            let first_slot = node.slots().and_then(|slots| slots.iter().next());
            // Made-up addresses are assigned in the order of the lines.
            let ip = Some(node.address.ip()).filter(|&ip| !is_synthetic(ip));
            (first_slot.is_none(), first_slot, ip, node.host_name.clone(), node.address.port())
        });
    }

    /// Returns the masters that own slots.
    pub fn slot_owners(&self) -> impl Iterator<Item = &ListedNode> + Clone {
        self.nodes.iter().filter(|node| node.slots().is_some())
    }

    /// Returns the replicas that must not migrate to a master without a replica. None has done so in
    /// the real cluster, but one would at the start of a simulation.
    pub(crate) fn pinned_replicas(&self) -> Vec<&ListedNode> {
        let replicas_of = |master: &ListedNode| {
            Vec::from_iter(self.nodes.iter().filter(|node| node.master() == Some(master.id)))
        };
        if self.slot_owners().all(|master| !replicas_of(master).is_empty()) {
            return Vec::new();
        }
        self.nodes.iter().map(replicas_of).filter(|replicas| replicas.len() > 1).flatten().collect()
    }

    /// Returns a note that explains the synthetic IP addresses, if there are any. Simulated nodes
    /// only print IP addresses, so each hostname is assigned a synthetic address.
    #[must_use]
    pub fn hostname_note(&self) -> Option<String> {
        let named = self.nodes.iter().find(|node| is_synthetic(node.address.ip()))?;
        let name = named.host_name.as_ref()?;
        let ip = named.address.ip();
        Some(format!(
            "the listing uses hostnames, so each host is assigned an address, such as {ip} for {name}"
        ))
    }
}

impl ListedNode {
    /// Returns the name that steps use for this node: `IP:PORT`, or `HOSTNAME:PORT` if the IP
    /// address is unknown.
    #[must_use]
    pub fn display_name(&self) -> String {
        match &self.host_name {
            Some(name) if is_synthetic(self.address.ip()) => {
                format!("{name}:{}", self.address.port())
            }
            _ => self.address.to_string(),
        }
    }

    /// Returns the node's IP address, or its hostname if the address is unknown.
    #[must_use]
    pub fn host(&self) -> String {
        match &self.host_name {
            Some(name) if is_synthetic(self.address.ip()) => name.clone(),
            _ => self.address.ip().to_string(),
        }
    }

    /// Returns the node's slots, or `None` for a replica or a master without slots.
    #[must_use]
    pub fn slots(&self) -> Option<&SlotSet> {
        match &self.role {
            ListedRole::Master(slots) if !slots.is_empty() => Some(slots),
            _ => None,
        }
    }

    /// Returns the ID of the node's master, if it is a replica.
    #[must_use]
    pub fn master(&self) -> Option<NodeId> {
        match self.role {
            ListedRole::ReplicaOf(master) => Some(master),
            ListedRole::Master(_) => None,
        }
    }
}

/// Returns true if `text` is an inline listing rather than a file name.
#[must_use]
pub fn is_text(text: &str) -> bool {
    text.trim().contains('\n')
        || text.split_whitespace().any(|word| ids::parse_full(word).is_some())
}

/// Parses the listings of one or more nodes and merges them into a cluster.
///
/// # Errors
/// Fails if the format is not recognised or the listing is incomplete.
pub fn read(text: &str) -> Result<ListedCluster, Vec<ListingError>> {
    Listings::read(&[(0, text)]).cluster(ListingUse::Scenario)
}

impl Listings {
    /// Merges the listings into a cluster.
    ///
    /// # Errors
    /// Fails if a format is not recognised or the listing is incomplete.
    pub fn cluster(mut self, purpose: ListingUse) -> Result<ListedCluster, Vec<ListingError>> {
        if !self.errors.is_empty() {
            return Err(self.errors);
        }

        let mut cluster = merge::merge(&self.views, purpose)?;
        if purpose == ListingUse::Analysis {
            completeness::reject_filtered(&self.views, &cluster)?;
        }
        self.add_metadata(&mut cluster)?;
        cluster.notes.extend(self.ignored_lines.take().map(|lines| lines.note()));
        if purpose == ListingUse::Analysis {
            cluster.may_be_down = outage::is_outage_possible(&cluster, &self.views, &self.signals);
        }
        Ok(cluster)
    }

    /// Merges the listings, tolerating unassigned slots and missing nodes. Also returns each listing,
    /// and the evidence: error messages, warnings and other unexpected text around them.
    ///
    /// # Errors
    /// Fails if an input is not a valid listing, or if the listings describe different clusters.
    pub fn merged(
        mut self,
    ) -> Result<(MergedListings, Vec<NodeListing>, Vec<Evidence>), Vec<ListingError>> {
        // Unrecognised lines are tolerated, unless the listing turns out to be incomplete.
        if self.errors.iter().any(|error| error.problem != ListingErrorKind::NoNode) {
            return Err(self.errors);
        }
        completeness::discard_create_proposals(&mut self)?;
        let has_masked_hosts = addresses::replace_masked_hosts(&mut self.views);

        // A node without peers is not merged into the cluster, but its listing is still returned.
        let mut isolated_views = addresses::split_off_isolated_nodes(&mut self.views);
        let mut listings = merge::merge_with_assumptions(&self.views, ListingUse::Analysis)?;
        self.views.append(&mut isolated_views);
        completeness::reject_filtered(&self.views, &listings.cluster)?;
        completeness::reject_truncated(&self, &listings)?;

        self.add_metadata(&mut listings.cluster)?;
        if has_masked_hosts {
            let note =
                "some hosts are redacted, so each is named HOST-OF- and the start of its node's ID";
            listings.cluster.notes.push(note.to_owned());
        }
        Ok((listings, self.views, self.signals))
    }

    /// Returns the valid entries and the evidence, even if [`Listings::merged`] rejects them.
    #[must_use]
    pub fn fragments(mut self) -> (Vec<NodeListing>, Vec<Evidence>) {
        self.add_unassigned_signals();
        addresses::replace_masked_hosts(&mut self.views);
        (self.views, self.signals)
    }
}
