//! What a cluster prints of itself, as people have it: CLUSTER NODES, CLUSTER SHARDS, CLUSTER SLOTS, `redis-cli
//! --cluster check`, or what a client library made of them.
//!
//! The text comes out of a terminal, a ticket or a log: with prompts, quotes and line numbers around it, from any
//! version since 3.0, and from one node or from several that disagree. [`read`] makes one [`ListedCluster`] of it, or
//! says which line is wrong and what was expected there.
//!
//! *Architecture invariant:* pure text in, plain data out. Nothing here knows what the cluster is for, and no
//! address is ever contacted.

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

/// What a listing is read for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ListingUse {
    /// A scenario, which can be stored: the same text always gives the same nodes.
    Scenario,
    /// A question about the cluster as it is now.
    Question,
}

/// A range of bytes in the text that was read.
pub type Place = Range<usize>;

/// A cluster as its nodes list it: every slot has an owner, every replica a master.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ListedCluster {
    /// Its nodes, in the order in which the text names them first.
    pub nodes: Vec<ListedNode>,
    /// How many slots were on their way from one node to another.
    pub open_slots: usize,
    /// The currentEpoch, which a nodes.conf states and CLUSTER NODES does not: the greatest one if several do.
    pub current_epoch: Option<u64>,
    /// What was assumed because the text does not tell it, and what was passed over.
    pub notes: Vec<String>,
}

/// A node of a listing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ListedNode {
    /// Its id.
    pub id: NodeId,
    /// Where clients reach it.
    pub address: SocketAddr,
    /// What its machine is called, if the listing says so.
    pub host_name: Option<String>,
    /// What it does.
    pub role: ListedRole,
    /// Its configEpoch.
    pub config_epoch: u64,
    /// Whether it runs, as far as the others know.
    pub is_up: bool,
    /// Whether it may not take over for its master.
    pub never_takes_over: bool,
    /// Where it stands in the text.
    pub place: Place,
}

/// What a node does.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ListedRole {
    /// It serves these slots, or none.
    Master(Box<SlotSet>),
    /// It copies this master.
    ReplicaOf(NodeId),
}

impl ListedCluster {
    /// Says which address stands for a name. Simulated nodes print addresses only.
    #[must_use]
    pub fn names_noted(&self) -> Option<String> {
        let named = self.nodes.iter().find(|node| is_made_up(node.address.ip()))?;
        let (name, ip) = (named.host_name.as_ref()?, named.address.ip());
        Some(format!("hosts stand here by name: each gets an address, such as {ip} for {name}"))
    }
}

impl ListedNode {
    /// What steps and commands call it: its address, or its name and port where only these are known.
    #[must_use]
    pub fn called(&self) -> String {
        match self.host_name.as_ref().filter(|_| is_made_up(self.address.ip())) {
            Some(name) => format!("{name}:{}", self.address.port()),
            None => self.address.to_string(),
        }
    }

    /// What its machine is called: by its address, or by its name where only that is known.
    #[must_use]
    pub fn host(&self) -> String {
        let name = self.host_name.clone().filter(|_| is_made_up(self.address.ip()));
        name.unwrap_or_else(|| self.address.ip().to_string())
    }

    /// Its slots, if it is a master that has some.
    #[must_use]
    pub fn slots(&self) -> Option<&SlotSet> {
        match &self.role {
            ListedRole::Master(slots) if !slots.is_empty() => Some(slots),
            _ => None,
        }
    }

    /// Its master, if it is a replica.
    #[must_use]
    pub fn master(&self) -> Option<NodeId> {
        match self.role {
            ListedRole::ReplicaOf(master) => Some(master),
            ListedRole::Master(_) => None,
        }
    }
}

/// Whether a text is a listing itself, and not the name of a file that holds one.
#[must_use]
pub fn is_text(text: &str) -> bool {
    text.trim().contains('\n') || text.split_whitespace().any(|word| ids::whole(word).is_some())
}

/// Reads what one node prints of its cluster, or several.
///
/// # Errors
/// If it is none of the known outputs, or not whole: everything that is wrong with it.
pub fn read(text: &str) -> Result<ListedCluster, Vec<Mistake>> {
    read_for(text, ListingUse::Scenario)
}

/// Reads the same for a question about the cluster as it is now. A scenario takes every node that is marked `fail?` for
/// one that does not run; here it runs unless more speaks against it.
///
/// # Errors
/// The same.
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

/// Reads the listings of one cluster, whatever it lacks. Each text has a place where its first byte counts from.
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

/// Names the lines that were taken for remarks.
fn passed_over(text: &str, prose: &[Place]) -> Option<String> {
    let first = prose.first()?;
    let line = text[..first.start].matches('\n').count() + 1;
    let more =
        if prose.len() > 1 { format!(" (and {} more)", prose.len() - 1) } else { String::new() };
    Some(format!("line {line} is taken for a remark{more}: {}", &text[first.clone()]))
}
