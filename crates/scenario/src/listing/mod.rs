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
mod merge;
mod new_ids;
mod noise;
mod origin;
mod outage;
mod pods;
mod reply;
mod restarts;
mod session;
mod sources;
mod suspicion;
mod tables;
mod values;
mod views;

use std::net::SocketAddr;
use std::ops::Range;

pub use crate::listing::data::{DataFigures, ListedData};
pub use crate::listing::entry::{
    EntryDetails, ListedEntry, ListedFlags, ListedHealth, ListedOpenSlot,
};
pub use crate::listing::error::{ListingError, ListingErrorKind};
pub use crate::listing::evidence::{Evidence, EvidenceKind};
pub use crate::listing::facts::{
    Deployment, Kubernetes, ManagedService, NodeFacts, NodeInfo, ReplicaInfo,
};
pub use crate::listing::host::{ListedHost, is_synthetic};
pub use crate::listing::line::NodeLine;
pub use crate::listing::merge::MergedListings;
pub use crate::listing::origin::Origin;
pub use crate::listing::session::PastedSession;
pub use crate::listing::views::NodeListing;

use crate::listing::sources::Sources;
use sim_core::{NodeId, SlotSet};

/// What a listing will be used for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ListingUse {
    /// The listing is used to build a scenario. Scenarios are saved and rerun, so the same text
    /// must always yield the same nodes.
    Scenario,
    /// The listing is used to analyse the cluster's current state, as in `whatif` and `diagnose`.
    Analysis,
}

/// A byte range in the input text.
pub(crate) type TextRange = Range<usize>;

/// A cluster parsed from a listing, in which every slot has an owner and every replica has a
/// master.
#[derive(Debug, Clone, PartialEq, Eq)]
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
    /// Only [`read_for_analysis`] and [`read_files_for_analysis`] set this.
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
    read_files(&[(0, text)])
}

/// Like [`read`], but for several texts, each with its offset in the combined source. Only one of
/// them needs to have a listing.
///
/// # Errors
/// Fails if a format is not recognised or the listing is incomplete.
pub fn read_files(texts: &[(usize, &str)]) -> Result<ListedCluster, Vec<ListingError>> {
    read_for(texts, ListingUse::Scenario)
}

/// Like [`read`], but for analysing the cluster's current state.
///
/// [`read`] treats every node flagged `fail?` as down. This function treats such a node as running
/// unless there is stronger evidence.
///
/// # Errors
/// Fails if the format is not recognised or the listing is incomplete.
pub fn read_for_analysis(text: &str) -> Result<ListedCluster, Vec<ListingError>> {
    read_files_for_analysis(&[(0, text)])
}

/// Like [`read_for_analysis`], but for several texts (see [`read_files`]).
///
/// # Errors
/// Fails if a format is not recognised or the listing is incomplete.
pub fn read_files_for_analysis(
    texts: &[(usize, &str)],
) -> Result<ListedCluster, Vec<ListingError>> {
    read_for(texts, ListingUse::Analysis)
}

fn read_for(
    texts: &[(usize, &str)],
    purpose: ListingUse,
) -> Result<ListedCluster, Vec<ListingError>> {
    let mut sources = Sources::read(texts);
    if !sources.errors.is_empty() {
        return Err(sources.errors);
    }

    let mut cluster = merge::merge(&sources.views, purpose)?;
    if purpose == ListingUse::Analysis {
        completeness::reject_filtered(&sources.views, &cluster)?;
    }
    sources.add_metadata(&mut cluster)?;
    cluster.notes.append(&mut sources.comment_notes);
    if purpose == ListingUse::Analysis {
        cluster.may_be_down =
            outage::is_outage_possible(&cluster, &sources.views, &sources.signals);
    }
    Ok(cluster)
}

/// Parses several listings of one cluster, tolerating unassigned slots and missing nodes. Each text
/// comes with its offset in the combined source.
pub fn read_merged(
    texts: &[(usize, &str)],
) -> Result<(MergedListings, Vec<NodeListing>), Vec<ListingError>> {
    read_merged_with_evidence(texts).map(|(survey, listings, _)| (survey, listings))
}

/// Like [`read_merged`], but also returns the evidence: error messages, warnings and other unexpected
/// text around the listings.
pub fn read_merged_with_evidence(
    texts: &[(usize, &str)],
) -> Result<(MergedListings, Vec<NodeListing>, Vec<Evidence>), Vec<ListingError>> {
    let mut sources = Sources::read(texts);
    // Unrecognised lines are tolerated, unless the listing turns out to be incomplete.
    if sources.errors.iter().any(|error| error.problem != ListingErrorKind::NoNode) {
        return Err(sources.errors);
    }
    completeness::discard_create_proposals(&mut sources)?;
    let has_masked_hosts = addresses::replace_masked_hosts(&mut sources.views);

    // A node without peers is not merged into the cluster, but its listing is still returned.
    let mut isolated_views = addresses::split_off_isolated_nodes(&mut sources.views);
    let mut listings = merge::merge_with_assumptions(&sources.views, ListingUse::Analysis)?;
    sources.views.append(&mut isolated_views);
    completeness::reject_filtered(&sources.views, &listings.cluster)?;
    completeness::reject_truncated(&sources, &listings)?;

    sources.add_metadata(&mut listings.cluster)?;
    if has_masked_hosts {
        let note =
            "some hosts are redacted, so each is named HOST-OF- and the start of its node's ID";
        listings.cluster.notes.push(note.to_owned());
    }
    Ok((listings, sources.views, sources.signals))
}

/// Returns the valid entries and the evidence in texts that [`read_merged`] may reject.
#[must_use]
pub fn fragments(texts: &[(usize, &str)]) -> (Vec<NodeListing>, Vec<Evidence>) {
    let mut sources = Sources::read(texts);
    sources.add_unassigned_signals();
    addresses::replace_masked_hosts(&mut sources.views);
    (sources.views, sources.signals)
}
