//! Finds problems in the node listings of an existing cluster, and suggests fixes.
//!
//! [`Diagnosis::read`] parses the listings from one or more nodes, and [`Diagnosis::findings`]
//! returns the problems, most severe first. A listing does not determine the cluster's state, so
//! the `safety` module guards each step that can erase a copy. Simulation then shows that the steps
//! work in the histories that reproduce the listing.
//!
//! This module never connects to the addresses in a listing.

mod advice;
mod changes;
mod cluster_info;
mod concerns;
mod evidence;
mod excerpt;
mod history;
mod layout;
mod maintenance;
mod migrations;
mod options;
mod plan;
mod reconnection;
mod recovery;
mod remedies;
mod reproduction;
mod requests;
mod safety;
mod service;
mod shards;
mod shared_addresses;
mod spread;
mod staging;
mod symptoms;
#[cfg(test)]
mod tests;
mod views;
mod zones;

pub(crate) use advice::Phase;
pub use advice::{
    AdviceBranch, BranchCase, Deferral, Finding, KeyLoss, Precondition, Remedy, RemedyError,
    RemedyKind, Safeguard, SafetyTest, Staleness,
};
pub use concerns::{Concern, EvidenceGap};
pub use excerpt::Excerpt;
pub(crate) use history::{has_never_connected, link_down_seconds};
pub use options::ZoneError;
pub(crate) use safety::Shortfall;
pub(crate) use service::Availability;
pub use symptoms::{Symptom, Symptoms};
pub use zones::{ZoneProblem, ZoneRisk};

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};

use crate::start::CredentialError;
use sim_scenario::file::Directives;
use sim_scenario::listing::{
    Evidence, ListedCluster, ListedNode, ListingError, MergedListings, NodeListing, Origin,
};
use sim_store::id::NodeId;
use sim_store::rules::Version;
use sim_store::slot::{Slot, SlotSet};

/// The node listings collected from a cluster, and the combined view derived from them.
#[derive(Debug)]
pub struct Diagnosis {
    survey: MergedListings,
    views: Vec<NodeListing>,
    signals: Vec<Evidence>,
    has_log_warnings: bool,
    /// The listings of nodes that know no peer, and that no member knows.
    outsiders: Vec<NodeListing>,
    /// The server version used to test remedies.
    version: &'static str,
    /// The redis.conf directives used to test remedies.
    directives: Directives,
    credential_error: Option<CredentialError>,
    /// The masters whose replicas lack recent data according to the logs.
    logged_staleness: Vec<(NodeId, Staleness)>,
}

/// A problem in a cluster. The variants are ordered from most to least severe.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Problem {
    /// The only listing is from a node that knows no peer and does not own all slots.
    Lone(NodeId),
    /// These nodes are running at new addresses, and their peers look for them elsewhere.
    Moved(Vec<NodeId>),
    /// These nodes are running, but every other listing flags them as failing.
    Unreachable(Vec<NodeId>),
    /// The master of these replicas was forgotten before a failover, so its slots have no owner.
    Forgotten { replicas: Vec<NodeId>, slots: SlotSet },
    /// Too many masters are down to reach a failover quorum.
    NoMajority {
        down: Vec<NodeId>,
        /// The number of masters that own slots.
        of: usize,
    },
    /// These masters are down, and so are all of their replicas.
    NoHeir(Vec<NodeId>),
    /// These masters are down, and their replicas have not been promoted yet.
    NotReplacedYet(Vec<NodeId>),
    /// These masters are down, and their live replicas have `cluster-replica-no-failover` set.
    HeldBack(Vec<NodeId>),
    /// The queried node no longer knows this peer's address (`noaddr`).
    LostAddress(NodeId),
    /// These slots have no owner.
    Unowned(SlotSet),
    /// A node flags peers as PFAIL, and no other listing shows whether they are up.
    Suspected {
        asked: Option<NodeId>,
        /// The peers flagged as PFAIL.
        suspects: Vec<NodeId>,
    },
    /// A node flags some peers as PFAIL, but another node's listing shows that they are up.
    CutLink {
        /// The queried node, if its listing has a `myself` entry.
        asked: Option<NodeId>,
        others: Vec<NodeId>,
    },
    /// Nodes disagree about the owner of these slots.
    TwoOwners {
        slots: SlotSet,
        /// The competing owners, each with the nodes that report it.
        claims: Vec<(NodeId, Vec<String>)>,
    },
    /// A node is missing some peers that the rest of the cluster knows about.
    Stranger {
        asked: Option<NodeId>,
        /// The peers that are missing from the node's listing.
        unknown: Vec<NodeId>,
    },
    /// Slots are still in the migrating or importing state.
    OpenSlots(Vec<OpenSlotMove>),
    /// A replica has a migrating or importing mark that its master does not show.
    OpenOnReplica(NodeId, SlotSet),
    /// These nodes are loading their data, or are replicas that have not synced yet.
    Loading(Vec<NodeId>),
    /// These replicas report `master_link_status:down`, although their master is up.
    LinkDown(Vec<NodeId>),
    /// These nodes replicate another replica.
    Chained(Vec<NodeId>),
    /// These replicas have a master that the queried node does not know.
    Orphans(Vec<NodeId>),
    /// These nodes know no peer, and no member knows them.
    Outsiders(Vec<NodeId>),
    /// These nodes report another address for themselves than the one that their peers use.
    OwnAddress(Vec<NodeId>),
    /// This master owns far more slots than the others.
    Skewed(NodeId),
    /// All nodes are on one host.
    OneHost(IpAddr),
    /// Only one or two masters own slots, so the cluster loses its quorum if one of them fails.
    FewMasters(Vec<NodeId>),
    /// At least half of the masters that own slots are on one host.
    MastersOnOneHost {
        host: IpAddr,
        masters: Vec<NodeId>,
        /// The number of masters that own slots.
        of: usize,
    },
    /// These masters have no replica.
    NoReplica(Vec<NodeId>),
    /// Every replica of these masters has `cluster-replica-no-failover` set.
    NoFailover(Vec<NodeId>),
    /// All replicas of this master are on the same host as the master.
    ReplicasOnItsHost(NodeId),
    /// The loss of a zone would make slots unavailable.
    Zone(ZoneProblem),
    /// These nodes are down but own no slots.
    Down(Vec<NodeId>),
    /// These masters own no slots, so they cannot vote.
    Empty(Vec<NodeId>),
    /// Stale entries for nodes that were removed or never completed a handshake.
    Leftovers(Vec<NodeId>),
}

/// An open slot: one that is migrating, importing, or both.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct OpenSlotMove {
    pub slot: Slot,
    /// The node that is migrating the slot away.
    pub from: Option<NodeId>,
    /// The node that is importing the slot.
    pub to: Option<NodeId>,
}

/// Returns true if a listing has a single node, and that node is not a member of `cluster`.
fn is_from_outsider(listing: &NodeListing, cluster: &ListedCluster) -> bool {
    let [entry] = &listing.entries[..] else { return false };
    cluster.nodes.iter().all(|member| member.id != entry.id)
}

fn is_slotless_master(node: &ListedNode) -> bool {
    node.master().is_none() && node.slots().is_none()
}

pub(crate) fn union<'a>(sets: impl IntoIterator<Item = &'a SlotSet>) -> SlotSet {
    let mut all = SlotSet::default();
    for slots in sets {
        all.union_with(slots);
    }
    all
}

/// Returns the addresses of the nodes that are down.
fn stopped_addresses(cluster: &ListedCluster) -> Vec<SocketAddr> {
    cluster.nodes.iter().filter(|node| !node.is_up).map(|node| node.address).collect()
}

impl Diagnosis {
    /// Parses node listings. Each listing comes with its byte offset in the combined source, for
    /// use in diagnostics.
    ///
    /// # Errors
    /// Fails if any input is not a valid listing, or if the listings describe different clusters.
    pub fn read(texts: &[(usize, &str)]) -> Result<Diagnosis, Vec<ListingError>> {
        let (mut listings, views, evidences) =
            sim_scenario::listing::read_merged_with_evidence(texts)?;
        let (outsiders, mut views): (Vec<_>, Vec<_>) =
            views.into_iter().partition(|view| is_from_outsider(view, &listings.cluster));
        evidence::correct(&mut listings, &views);
        evidence::confirm_suspects(&mut listings, &views, &evidences);
        evidence::sort(&mut listings, &mut views);

        let origin = texts.iter().find_map(|(_, text)| Origin::of(text));
        let version = origin.map_or_else(Version::newest, Origin::version);
        Ok(Diagnosis {
            views,
            signals: evidences,
            outsiders,
            version,
            ..Diagnosis::of_survey(listings)
        })
    }

    /// Creates a diagnosis for a cluster whose layout is fully known.
    #[must_use]
    pub fn of(cluster: &ListedCluster) -> Diagnosis {
        Diagnosis::of_survey(MergedListings {
            cluster: cluster.clone(),
            unowned: SlotSet::default(),
            without_address: Vec::new(),
            missing: Vec::new(),
            stale_entries: Vec::new(),
            suspected: Vec::new(),
        })
    }

    fn of_survey(listings: MergedListings) -> Diagnosis {
        Diagnosis {
            survey: listings,
            views: Vec::new(),
            signals: Vec::new(),
            has_log_warnings: false,
            outsiders: Vec::new(),
            version: Version::newest(),
            directives: Directives::default(),
            credential_error: None,
            logged_staleness: Vec::new(),
        }
    }

    /// Returns the cluster layout that most of the listings agree on.
    #[must_use]
    pub fn cluster(&self) -> &ListedCluster {
        &self.survey.cluster
    }

    /// Returns the server version that remedies are tested on.
    pub(crate) fn version(&self) -> &'static str {
        self.version
    }

    pub(crate) fn has_settings(&self) -> bool {
        !self.directives.0.is_empty()
    }

    /// Returns the number of listings.
    #[must_use]
    pub fn listing_count(&self) -> usize {
        self.views.len() + self.outsiders.len()
    }

    /// Returns true if none of the listings uses a format that shows failed nodes.
    #[must_use]
    pub fn is_blind_to_failures(&self) -> bool {
        !self.views.is_empty() && self.views.iter().all(NodeListing::hides_failures)
    }

    /// Returns true if the listings might omit replicas that are down.
    #[must_use]
    pub fn may_hide_replicas(&self) -> bool {
        // `redis-cli --cluster check` does not report the roles of the nodes that it could not
        // reach.
        let missing = self.survey.missing.len();
        let unreachable: BTreeSet<_> =
            self.views.iter().flat_map(|view| &view.unreachable).collect();
        self.is_blind_to_failures() || (missing > 0 && unreachable.len() > missing)
    }

    /// Returns all problems, most severe first.
    #[must_use]
    pub fn troubles(&self) -> Vec<Problem> {
        if let Some(id) = self.lone_node() {
            return vec![Problem::Lone(id)];
        }

        let mut problems = self.reachability();
        problems.extend(self.service());
        problems.extend(self.suspicions());
        problems.extend(self.disagreements());
        problems.extend(self.open_slots());
        problems.extend(self.node_problems());
        problems.extend(self.risks());
        problems
    }

    /// Returns all problems, each with a verified remedy if one was found.
    #[must_use]
    pub fn findings(&self) -> Vec<Finding> {
        self.plan(self.troubles())
    }

    /// Returns only the problems that currently make slots unavailable, along with their tested
    /// remedies.
    #[must_use]
    pub fn outages(&self) -> Vec<Finding> {
        self.plan(self.outage_problems())
    }

    pub(crate) fn outage_problems(&self) -> Vec<Problem> {
        match self.lone_node() {
            Some(id) => vec![Problem::Lone(id)],
            None => [self.reachability(), self.service()].concat(),
        }
    }

    #[must_use]
    pub fn node(&self, id: NodeId) -> Option<&ListedNode> {
        self.cluster().nodes.iter().find(|node| node.id == id)
    }

    /// Returns a node's address for use in messages, or an abbreviated ID if the address is
    /// unknown.
    #[must_use]
    pub fn name(&self, id: NodeId) -> String {
        let known = self.node(id).filter(|node| self.has_host(node) && !node.facts.is_port_assumed);
        let name = known.map(ListedNode::display_name).or_else(|| self.outsider_name(id));
        name.unwrap_or_else(|| format!("{}...", &id.to_string()[..8]))
    }

    /// Returns the masters that own slots.
    pub(crate) fn shards(&self) -> impl Iterator<Item = &ListedNode> + Clone {
        self.cluster().nodes.iter().filter(|node| node.slots().is_some())
    }

    /// Returns the masters that are up, including those without slots.
    fn running_masters(&self) -> impl Iterator<Item = &ListedNode> {
        self.cluster().nodes.iter().filter(|node| node.is_up && node.master().is_none())
    }

    fn master_of(&self, replica: &ListedNode) -> Option<&ListedNode> {
        self.node(replica.master()?)
    }

    pub(crate) fn live_replicas(&self, master: NodeId) -> impl Iterator<Item = &ListedNode> {
        self.replicas(master).filter(|replica| replica.is_up)
    }

    fn has_replicas(&self, master: NodeId) -> bool {
        self.replicas(master).next().is_some()
    }

    fn replicas(&self, master: NodeId) -> impl Iterator<Item = &ListedNode> + Clone {
        self.cluster().nodes.iter().filter(move |node| node.master() == Some(master))
    }

    /// Returns the given masters, followed by any of their replicas that are down.
    #[must_use]
    pub fn with_dead_replicas(&self, masters: &[NodeId]) -> Vec<NodeId> {
        let replicas = masters.iter().flat_map(|master| self.replicas(*master));
        let dead = replicas.filter(|node| !node.is_up).map(|node| node.id);
        masters.iter().copied().chain(dead).collect()
    }

    /// Returns the live replicas of `masters` that have automatic failover disabled.
    #[must_use]
    pub fn held_back(&self, masters: &[NodeId]) -> Vec<NodeId> {
        let replicas = masters.iter().flat_map(|master| self.replicas(*master));
        replicas.filter(|node| node.is_up && node.nofailover).map(|node| node.id).collect()
    }

    /// Returns true if a master and all of its replicas are down.
    fn is_lost(&self, master: &ListedNode) -> bool {
        !master.is_up && self.replicas(master.id).all(|replica| !replica.is_up)
    }

    /// Returns the IP addresses of all nodes.
    #[must_use]
    pub fn hosts(&self) -> BTreeSet<IpAddr> {
        self.cluster().nodes.iter().map(|node| node.address.ip()).collect()
    }
}
