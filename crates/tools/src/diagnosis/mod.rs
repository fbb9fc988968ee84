//! What is wrong with a cluster, as its nodes list it, and what helps.
//!
//! [`Diagnosis::read`] takes the listings of one node or of several. [`Diagnosis::findings`] names what is wrong, the worst
//! first. Each remedy was carried out on simulated nodes before it is named: they are put into the same trouble,
//! and the commands that are printed have to end it.
//!
//! *Architecture invariant:* no address of a listing is ever contacted.

mod beliefs;
mod layout;
mod owners;
mod remedies;
mod service;
mod spread;
mod trial;

pub use trial::RemedyError;

use std::collections::BTreeSet;
use std::net::IpAddr;

use sim_scenario::listing::{
    ClusterSurvey, ListedCluster, ListedNode, Mistake, NodeListing, Origin,
};
use sim_store::id::NodeId;
use sim_store::rules::Version;
use sim_store::slot::{Slot, SlotSet};

/// The listings of a cluster.
#[derive(Debug)]
pub struct Diagnosis {
    survey: ClusterSurvey,
    views: Vec<NodeListing>,
    /// The version on which remedies are tried.
    version: &'static str,
}

/// Something that is wrong, and what was found to help.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Finding {
    /// What is wrong.
    pub trouble: Trouble,
    /// What helps; none if nothing that was tried did.
    pub remedy: Option<Remedy>,
    /// The reason why a remedy could not be tested.
    pub error: Option<RemedyError>,
}

/// What can be wrong, the worst first.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Trouble {
    /// Masters with slots are down, and too few others are left to elect replicas.
    NoMajority {
        /// Those that are down.
        down: Vec<NodeId>,
        /// How many masters have slots.
        of: usize,
    },
    /// Masters with slots are down, and so is every replica that could take over.
    NoHeir(Vec<NodeId>),
    /// Masters with slots are down, and their replicas have not taken over yet.
    NotReplacedYet(Vec<NodeId>),
    /// Masters with slots are down, and their replicas run, but are set never to take over by themselves.
    HeldBack(Vec<NodeId>),
    /// The node that was asked does not know any more where this one is.
    LostAddress(NodeId),
    /// No node has these slots.
    Unowned(SlotSet),
    /// A node does not reach others (`fail?`), and no other listing tells whether they run.
    Suspected {
        /// The node, if its listing says which it is.
        asked: Option<NodeId>,
        /// Those that it does not reach.
        suspects: Vec<NodeId>,
    },
    /// A node does not reach others (`fail?`) that run.
    CutLink {
        /// The node, if its listing says which it is.
        asked: Option<NodeId>,
        /// Those that it does not reach.
        others: Vec<NodeId>,
    },
    /// Nodes disagree about the owner of these slots.
    TwoOwners {
        /// The slots.
        slots: SlotSet,
        /// Each owner, and the nodes that believe in it.
        claims: Vec<(NodeId, Vec<String>)>,
    },
    /// A node does not know others that the rest of the cluster knows.
    Stranger {
        /// The node, if its listing says which it is.
        asked: Option<NodeId>,
        /// Those that it does not know.
        unknown: Vec<NodeId>,
    },
    /// Slots were on their way from one node to another, and still are.
    OpenSlots(Vec<Move>),
    /// All nodes are on one host.
    OneHost(IpAddr),
    /// Only one or two masters have slots: if one dies, no majority is left.
    FewMasters(Vec<NodeId>),
    /// Half of the masters with slots are on one host, or more.
    MastersOnOneHost {
        /// The host.
        host: IpAddr,
        /// The masters on it.
        masters: Vec<NodeId>,
        /// How many masters have slots.
        of: usize,
    },
    /// Masters that have no replica.
    NoReplica(Vec<NodeId>),
    /// Masters, all of whose replicas are set never to take over by themselves.
    NoFailover(Vec<NodeId>),
    /// A master, all of whose replicas are on its own host.
    ReplicasOnItsHost(NodeId),
    /// Nodes without slots that are down.
    Down(Vec<NodeId>),
    /// Masters without slots: they store nothing and have no vote.
    Empty(Vec<NodeId>),
    /// Nodes that were there once, or were never met.
    Leftovers(Vec<NodeId>),
}

/// A slot that is set as migrating, as importing, or both.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Move {
    /// The slot.
    pub slot: Slot,
    /// The node where it is set as migrating.
    pub from: Option<NodeId>,
    /// The node where it is set as importing.
    pub to: Option<NodeId>,
}

/// What was found to help.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Remedy {
    /// What it comes to.
    pub way: Way,
    /// What to type.
    pub commands: Vec<String>,
}

/// What a remedy comes to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Way {
    /// Nothing: it was seen to end by itself.
    Wait,
    /// To see first what a node says.
    Ask,
    /// To start processes again.
    Start,
    /// To promote replicas without a vote.
    TakeOver,
    /// To let replicas take over that do not by themselves.
    Promote,
    /// To let replicas take over by themselves.
    Allow,
    /// To let redis-cli repair it.
    Fix,
    /// To give the owner of slots a new config epoch, so that all nodes believe it.
    Claim,
    /// To give slots to a master.
    AddSlots,
    /// To introduce nodes to each other.
    Meet,
    /// To let replicas take over from masters that run.
    FailOver,
    /// To let nodes copy other masters.
    Replicate,
    /// To add a server that is not there yet.
    AddNode,
    /// To spread the slots.
    Rebalance,
    /// To add an empty server, and spread the slots.
    AddMaster,
    /// To let every node forget others.
    Forget,
}

impl Diagnosis {
    /// Reads texts, each with the place where its first byte counts from in messages.
    ///
    /// # Errors
    /// If one of them lists no cluster, or they list several.
    pub fn read(texts: &[(usize, &str)]) -> Result<Diagnosis, Vec<Mistake>> {
        let (survey, views) = sim_scenario::listing::survey(texts)?;
        let origin = texts.iter().find_map(|(_, text)| Origin::of(text));
        let version = origin.map_or_else(Version::newest, Origin::version);
        Ok(Diagnosis { survey, views, version })
    }

    /// A cluster whose listing is whole.
    #[must_use]
    pub fn of(cluster: &ListedCluster) -> Diagnosis {
        let survey = ClusterSurvey {
            cluster: cluster.clone(),
            unowned: SlotSet::default(),
            lost: Vec::new(),
            missing: Vec::new(),
            leftovers: Vec::new(),
            suspected: Vec::new(),
        };
        Diagnosis { survey, views: Vec::new(), version: Version::newest() }
    }

    /// The cluster, as most of what was read says.
    #[must_use]
    pub fn cluster(&self) -> &ListedCluster {
        &self.survey.cluster
    }

    /// How many nodes were asked.
    #[must_use]
    pub fn asked(&self) -> usize {
        self.views.len()
    }

    /// Whether nothing that was read shows which nodes are down.
    #[must_use]
    pub fn is_blind_to_failures(&self) -> bool {
        !self.views.is_empty() && self.views.iter().all(NodeListing::hides_failures)
    }

    /// Whether a master that seems to have no replica may have one that is down.
    #[must_use]
    pub fn may_hide_replicas(&self) -> bool {
        // A check by redis-cli does not tell which of several nodes that it did not reach are masters.
        let missing = self.survey.missing.len();
        let away: BTreeSet<_> = self.views.iter().flat_map(|view| &view.unreachable).collect();
        self.is_blind_to_failures() || missing > 0 && away.len() > missing
    }

    /// Everything that is wrong, the worst first.
    #[must_use]
    pub fn troubles(&self) -> Vec<Trouble> {
        let beliefs = [self.suspicions(), self.disagreements()].concat();
        [self.service(), beliefs, self.open_slots(), self.layout()].concat()
    }

    /// The same with what helps, each tried out.
    #[must_use]
    pub fn findings(&self) -> Vec<Finding> {
        self.with_remedies(self.troubles())
    }

    /// Why slots are not served now, with what helps.
    #[must_use]
    pub fn outages(&self) -> Vec<Finding> {
        self.with_remedies(self.service())
    }

    fn with_remedies(&self, troubles: Vec<Trouble>) -> Vec<Finding> {
        let finding = |trouble| match self.remedy(&trouble).transpose() {
            Ok(remedy) => Finding { trouble, remedy, error: None },
            Err(error) => Finding { trouble, remedy: None, error: Some(error) },
        };
        troubles.into_iter().map(finding).collect()
    }

    /// A node by its id.
    #[must_use]
    pub fn node(&self, id: NodeId) -> Option<&ListedNode> {
        self.cluster().nodes.iter().find(|node| node.id == id)
    }

    /// What messages call a node: its address, or the beginning of its id if that is not known.
    #[must_use]
    pub fn name(&self, id: NodeId) -> String {
        let known = self.node(id).filter(|_| !self.survey.lost.contains(&id));
        known.map_or_else(|| format!("{}...", &id.to_string()[..8]), ListedNode::called)
    }

    /// The masters that have slots.
    fn shards(&self) -> impl Iterator<Item = &ListedNode> + Clone {
        self.cluster().nodes.iter().filter(|node| node.slots().is_some())
    }

    fn replicas(&self, master: NodeId) -> impl Iterator<Item = &ListedNode> + Clone {
        self.cluster().nodes.iter().filter(move |node| node.master() == Some(master))
    }

    /// Masters, and those of their replicas that are down with them.
    #[must_use]
    pub fn with_dead_replicas(&self, masters: &[NodeId]) -> Vec<NodeId> {
        let replicas = masters.iter().flat_map(|master| self.replicas(*master));
        let dead = replicas.filter(|node| !node.is_up).map(|node| node.id);
        masters.iter().copied().chain(dead).collect()
    }

    /// The replicas of masters that run and never take over by themselves.
    #[must_use]
    pub fn held_back(&self, masters: &[NodeId]) -> Vec<NodeId> {
        let replicas = masters.iter().flat_map(|master| self.replicas(*master));
        replicas.filter(|node| node.is_up && node.never_takes_over).map(|node| node.id).collect()
    }

    /// Whether a master and all of its replicas are down.
    fn is_lost(&self, master: &ListedNode) -> bool {
        !master.is_up && self.replicas(master.id).all(|replica| !replica.is_up)
    }

    /// Every machine.
    #[must_use]
    pub fn hosts(&self) -> BTreeSet<IpAddr> {
        self.cluster().nodes.iter().map(|node| node.address.ip()).collect()
    }
}
