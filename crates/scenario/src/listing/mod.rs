//! Parses descriptions of an existing cluster: the output of CLUSTER NODES, CLUSTER SHARDS, CLUSTER
//! SLOTS or `redis-cli --cluster check`, including the forms that client libraries print.
//!
//! The text is typically pasted from a terminal, a ticket or a log, so it may contain prompts,
//! quotes and line numbers. It can come from any version since 3.0, and from several nodes that
//! disagree. [`read`] merges it into one [`ListedCluster`], or reports the invalid lines.
//!
//! *Architecture invariant:* this module only converts text to data. It never contacts an address.

mod absent;
mod chatter;
mod check;
mod entry;
mod epoch;
mod host;
mod ids;
mod line;
mod lines;
mod merge;
mod mistake;
mod origin;
mod reply;
mod suspicion;
mod values;
mod views;
mod written;

use std::net::SocketAddr;
use std::ops::Range;

pub use crate::listing::entry::ListedHealth;
pub use crate::listing::host::is_made_up;
pub use crate::listing::line::NodeLine;
pub use crate::listing::merge::ClusterSurvey;
pub use crate::listing::mistake::{Mistake, Problem};
pub use crate::listing::origin::Origin;
pub use crate::listing::views::NodeListing;

use sim_store::id::NodeId;
use sim_store::slot::SlotSet;

/// The purpose for which a listing is parsed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ListingUse {
    /// Building a scenario. Scenarios are stored, so the same text must always yield the same
    /// nodes.
    Scenario,
    /// Analysing the current state of the cluster, as `whatif` and `diagnose` do.
    Question,
}

/// A byte range in the input text.
pub type Place = Range<usize>;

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
    pub never_takes_over: bool,
    /// The location of the node's entry in the text.
    pub place: Place,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ListedRole {
    /// A master and its slots, which may be empty.
    Master(Box<SlotSet>),
    ReplicaOf(NodeId),
}

impl ListedCluster {
    /// Returns a note that explains the synthetic addresses, if there are any. Simulated nodes only
    /// print IP addresses, so each hostname is assigned one.
    #[must_use]
    pub fn names_noted(&self) -> Option<String> {
        let named = self.nodes.iter().find(|node| is_made_up(node.address.ip()))?;
        let (name, ip) = (named.host_name.as_ref()?, named.address.ip());
        Some(format!("the listing uses hostnames, so each host is assigned an address, such as {ip} for {name}"))
    }
}

impl ListedNode {
    /// Returns the name that steps use for this node: `IP:PORT`, or `HOSTNAME:PORT` if the IP
    /// address is unknown.
    #[must_use]
    pub fn called(&self) -> String {
        match self.host_name.as_ref().filter(|_| is_made_up(self.address.ip())) {
            Some(name) => format!("{name}:{}", self.address.port()),
            None => self.address.to_string(),
        }
    }

    /// Returns the node's IP address, or its hostname if the address is unknown.
    #[must_use]
    pub fn host(&self) -> String {
        let name = self.host_name.clone().filter(|_| is_made_up(self.address.ip()));
        name.unwrap_or_else(|| self.address.ip().to_string())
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
    text.trim().contains('\n') || text.split_whitespace().any(|word| ids::whole(word).is_some())
}

/// Parses the listings of one or more nodes and merges them into a cluster.
///
/// # Errors
/// Returns all errors if the format is not recognised or the listing is incomplete.
pub fn read(text: &str) -> Result<ListedCluster, Vec<Mistake>> {
    read_for(text, ListingUse::Scenario)
}

/// Like [`read`], but for analysing the cluster's current state.
///
/// [`read`] treats every node flagged `fail?` as down. This function treats such a node as running
/// unless there is stronger evidence.
///
/// # Errors
/// Returns all errors if the format is not recognised or the listing is incomplete.
pub fn read_as_it_is(text: &str) -> Result<ListedCluster, Vec<Mistake>> {
    read_for(text, ListingUse::Question)
}

fn read_for(text: &str, purpose: ListingUse) -> Result<ListedCluster, Vec<Mistake>> {
    let text = lines::without_colours(text);
    let said = views::read(&text)?;
    let mut cluster = merge::merge(&said.views, purpose)?;
    cluster.current_epoch = epoch::greatest(&text);
    cluster.notes.extend(said.notes);
    cluster.notes.extend(passed_over(&text, &said.prose));
    Ok(cluster)
}

/// Parses several listings of one cluster, tolerating unassigned slots and missing nodes. Each text
/// comes with its offset in the combined source.
pub fn survey(texts: &[(usize, &str)]) -> Result<(ClusterSurvey, Vec<NodeListing>), Vec<Mistake>> {
    let (mut views, mut notes, mut current_epoch) = (Vec::new(), Vec::new(), None);
    let shift = |place: &mut Place, start: usize| *place = place.start + start..place.end + start;
    for &(start, text) in texts {
        let text = lines::without_colours(text);
        let mut said = views::read(&text).map_err(|mut mistakes| {
            mistakes.iter_mut().for_each(|mistake| shift(&mut mistake.place, start));
            mistakes
        })?;
        for entry in said.views.iter_mut().flat_map(|view| &mut view.entries) {
            shift(&mut entry.place, start);
        }
        notes.extend(passed_over(&text, &said.prose));
        notes.append(&mut said.notes);
        views.append(&mut said.views);
        current_epoch = current_epoch.max(epoch::greatest(&text));
    }
    let mut survey = merge::survey(&views, ListingUse::Question)?;
    survey.cluster.current_epoch = current_epoch;
    survey.cluster.notes.append(&mut notes);
    Ok((survey, views))
}

/// Returns a note about the lines that were ignored as comments.
fn passed_over(text: &str, prose: &[Place]) -> Option<String> {
    let first = prose.first()?;
    let line = text[..first.start].matches('\n').count() + 1;
    let more =
        if prose.len() > 1 { format!(" (and {} more)", prose.len() - 1) } else { String::new() };
    Some(format!("ignored line {line}{more} as a comment: {}", &text[first.clone()]))
}
