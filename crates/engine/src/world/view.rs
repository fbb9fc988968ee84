//! What an outsider that sees everything knows of a cluster: which nodes run, and what each believes of the others.
//!
//! A [`View`] is an observer's memory. It is kept up to date from [records](crate::world::observe) alone and never
//! looks at a node, so it can also be kept of a run that is over and of which only the records are left. It knows as
//! much as it is told: to ask it for roles, slots and epochs, let it want [beliefs](Wants::beliefs); for the rest
//! [`View::BRIEF`] is enough.
//!
//! A node that waits for its disk tells what it has decided when that is done, as it answers nothing until then.
//!
//! ```
//! use std::{cell::RefCell, net::Ipv4Addr, rc::Rc};
//!
//! use sim_node::config::Config;
//! use sim_node::effect::notice::NodeRole;
//! use sim_store::rng::Seed;
//! use sim_store::time::{Span, Time};
//! use sim_engine::world::{Formation, NodeNo, NodeSetup, Setup, View, World};
//!
//! let nodes = (7000..7006).map(|port| {
//!     NodeSetup::new(Ipv4Addr::LOCALHOST.into(), Config { port, ..Config::default() })
//! });
//! let formed = Some(Formation::even(3, 1));
//! let mut world: World = World::new(Setup { formed, ..Setup::new(Seed(1), nodes.collect()) });
//! let view = Rc::new(RefCell::new(View::default()));
//! world.observe(Box::new(Rc::clone(&view)));
//!
//! world.run_until(Time::ZERO + Span::secs(5))?;
//! world.kill(NodeNo(0))?;
//! world.run_until(Time::ZERO + Span::secs(60))?;
//!
//! let view = view.borrow();
//! let dead = view.node(NodeNo(0)).name().expect("it had started");
//! assert!(view.node(NodeNo(1)).holds_failed(dead));
//! assert_eq!(view.node(NodeNo(3)).role(), NodeRole::Master, "its replica has taken over");
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

use std::collections::{BTreeMap, BTreeSet};

use smallvec::SmallVec;

use crate::network::NodeNo;
use crate::world::observe::{Fault, Observer, Record, Wants, What};
use sim_node::config::Mode;
use sim_node::effect::notice::{NodeRole, Notice, Settings};
use sim_node::wire::packet::Epoch;
use sim_store::id::{Ids, NodeIx};
use sim_store::rules::Timing;
use sim_store::slot::owners::Owners;
use sim_store::time::Millis;

/// All nodes, as what they have said makes them out.
#[derive(Debug, Clone, Default)]
pub struct View {
    nodes: Vec<NodeView>,
    /// By name, the node that has had it last.
    names: Vec<Option<NodeNo>>,
}

/// A node and what it believes. Other nodes are called by their names there, as it calls them.
#[derive(Debug, Clone, Default)]
pub struct NodeView {
    runs: bool,
    mute: bool,
    name: Option<NodeIx>,
    state_ok: bool,
    suspected: BTreeSet<NodeIx>,
    failed: BTreeSet<NodeIx>,
    known: BTreeSet<NodeIx>,
    strangers: BTreeSet<NodeIx>,
    reports: BTreeSet<(NodeIx, NodeIx)>,
    roles: BTreeMap<NodeIx, NodeRole>,
    config_epochs: BTreeMap<NodeIx, Epoch>,
    current_epoch: Epoch,
    slots: Owners<NodeIx>,
    master_link: bool,
    settings: Option<Settings>,
}

/// What is known of a node that was never heard of.
static UNHEARD: NodeView = NodeView::new(None);

impl View {
    /// What must be recorded for all but roles, slots, epochs and reports.
    pub const BRIEF: Wants = Wants {
        log: None,
        packets: false,
        links: false,
        faults: true,
        notices: true,
        beliefs: false,
        commands: false,
        disk: false,
    };

    /// What must be recorded for everything.
    pub const FULL: Wants = Wants { beliefs: true, ..View::BRIEF };

    /// Takes note of something that has happened.
    pub fn absorb(&mut self, what: &What<'_>) {
        match *what {
            What::Started { node, mode, .. } => {
                let its = self.node_mut(node);
                *its = NodeView { runs: mode == Mode::Cluster, ..NodeView::new(its.name) };
            }
            What::Crashed { node } | What::Fault(&Fault::Pause(node)) => {
                self.node_mut(node).mute = true;
            }
            What::Fault(&Fault::Resume(node)) => self.node_mut(node).mute = false,
            What::Ended { node, .. } => self.node_mut(node).runs = false,
            What::Notice { node, notice } => {
                if let Notice::Myself(name) = notice {
                    let at = name.0 as usize;
                    self.names.resize(self.names.len().max(at + 1), None);
                    self.names[at] = Some(node);
                }
                self.node_mut(node).hear(notice);
            }
            _ => {}
        }
    }

    fn node_mut(&mut self, node: NodeNo) -> &mut NodeView {
        if node.index() >= self.nodes.len() {
            self.nodes.resize_with(node.index() + 1, NodeView::default);
        }
        &mut self.nodes[node.index()]
    }

    /// A node and what it believes.
    #[must_use]
    pub fn node(&self, node: NodeNo) -> &NodeView {
        self.nodes.get(node.index()).unwrap_or(&UNHEARD)
    }

    /// All nodes up to the last that was heard of.
    pub fn nodes(&self) -> impl ExactSizeIterator<Item = (NodeNo, &NodeView)> {
        self.nodes.iter().enumerate().map(|(node, its)| (NodeNo(node as u32), its))
    }

    /// Whether a node runs and is a master in its own view.
    #[must_use]
    pub fn is_master(&self, node: NodeNo) -> bool {
        self.node(node).runs() && self.node(node).role() == NodeRole::Master
    }

    /// Whether any node suspects this one (PFAIL).
    #[must_use]
    pub fn is_suspected(&self, node: NodeNo) -> bool {
        let name = self.node(node).name;
        name.is_some_and(|name| self.nodes.iter().any(|other| other.suspects(name)))
    }

    /// Whether this node has failed for any other one: a majority of the masters could not reach it (FAIL).
    #[must_use]
    pub fn has_failed(&self, node: NodeNo) -> bool {
        let name = self.node(node).name;
        name.is_some_and(|name| self.nodes.iter().any(|other| other.holds_failed(name)))
    }

    /// The node that others call so.
    #[must_use]
    pub fn named(&self, name: NodeIx) -> Option<NodeNo> {
        let node = self.names.get(name.0 as usize).copied().flatten();
        node.filter(|&node| self.node(node).name == Some(name))
    }

    /// Whether a node knows all others that answer, and is in no handshake.
    #[must_use]
    pub fn knows_all(&self, node: NodeNo) -> bool {
        let its = self.node(node);
        let is_known = |name| its.name == Some(name) || its.knows(name);
        let mut others = self.nodes.iter().filter(|other| other.answers());
        its.strangers.is_empty() && others.all(|other| other.name.is_some_and(is_known))
    }
}

/// Wants everything.
impl Observer for View {
    fn wants(&self) -> Wants {
        View::FULL
    }

    fn record(&mut self, record: &Record<'_>, _: &Ids) {
        self.absorb(&record.what);
    }
}

impl NodeView {
    const fn new(name: Option<NodeIx>) -> NodeView {
        NodeView {
            runs: false,
            mute: false,
            name,
            state_ok: false,
            suspected: BTreeSet::new(),
            failed: BTreeSet::new(),
            known: BTreeSet::new(),
            strangers: BTreeSet::new(),
            reports: BTreeSet::new(),
            roles: BTreeMap::new(),
            config_epochs: BTreeMap::new(),
            current_epoch: Epoch(0),
            slots: Owners::new(),
            master_link: false,
            settings: None,
        }
    }

    fn hear(&mut self, notice: Notice) {
        match notice {
            Notice::Pfail { about, .. } => {
                self.suspected.insert(about);
            }
            Notice::PfailCleared(about) => {
                self.suspected.remove(&about);
            }
            Notice::Fail { about, .. } => {
                self.suspected.remove(&about);
                self.failed.insert(about);
            }
            Notice::FailCleared(about) => {
                self.failed.remove(&about);
            }
            Notice::State { ok, .. } => self.state_ok = ok,
            Notice::Myself(name) => {
                // Its start may have been before the first record.
                self.runs = true;
                if let Some(old) = self.name.replace(name).filter(|&old| old != name) {
                    self.forget(old);
                }
            }
            Notice::Stranger(about) => {
                self.strangers.insert(about);
            }
            Notice::Known(about) => {
                self.known.insert(about);
            }
            Notice::Forgotten(about) => self.forget(about),
            Notice::Reported { about, by } => {
                self.reports.insert((about, by));
            }
            Notice::ReportOver { about, by } => {
                self.reports.remove(&(about, by));
            }
            Notice::Role { of, role } => {
                self.roles.insert(of, role);
            }
            Notice::Slots { first, last, to, .. } => self.slots.assign(first, last, to),
            Notice::ConfigEpoch { of, epoch } => {
                self.config_epochs.insert(of, epoch);
            }
            Notice::CurrentEpoch(epoch) => self.current_epoch = epoch,
            Notice::MasterLink { up } => self.master_link = up,
            Notice::Settings(settings) => self.settings = Some(settings),
            // What comes of these is told as beliefs.
            Notice::Candidate { .. }
            | Notice::DataTooOld { .. }
            | Notice::Election { .. }
            | Notice::ElectionExpired { .. }
            | Notice::Vote { .. }
            | Notice::VoteRefused { .. }
            | Notice::VoteReceived { .. }
            | Notice::Promoted { .. }
            | Notice::Yields(_)
            | Notice::Migrated { .. }
            | Notice::SlotMigration { .. }
            | Notice::Imported { .. }
            | Notice::Loaded
            | Notice::Serving
            | Notice::Flushed
            | Notice::Stalled(_)
            | Notice::Asleep(_)
            | Notice::Ordered(_)
            | Notice::Obeyed(_)
            | Notice::AllTold => {}
        }
    }

    fn forget(&mut self, node: NodeIx) {
        for set in [&mut self.suspected, &mut self.failed, &mut self.known, &mut self.strangers] {
            set.remove(&node);
        }
        self.reports.retain(|&(about, _)| about != node);
        self.roles.remove(&node);
        self.config_epochs.remove(&node);
    }

    /// Whether its process runs, and is a node of a cluster.
    #[must_use]
    pub fn runs(&self) -> bool {
        self.runs
    }

    /// Whether its process runs and is not stopped, nor writes its crash report.
    #[must_use]
    pub fn answers(&self) -> bool {
        self.runs && !self.mute
    }

    /// Its own name, as soon as it has one. It is kept while the node is down.
    #[must_use]
    pub fn name(&self) -> Option<NodeIx> {
        self.name
    }

    /// Whether the cluster is ok for it.
    #[must_use]
    pub fn state_ok(&self) -> bool {
        self.state_ok
    }

    /// Whether it suspects a node (PFAIL).
    #[must_use]
    pub fn suspects(&self, node: NodeIx) -> bool {
        self.suspected.contains(&node)
    }

    /// Whether a node is in FAIL for it.
    #[must_use]
    pub fn holds_failed(&self, node: NodeIx) -> bool {
        self.failed.contains(&node)
    }

    /// The masters that have told it that a node fails, as far as their word counts.
    pub fn reporters(&self, about: NodeIx) -> impl Iterator<Item = NodeIx> {
        let reports = self.reports.range((about, NodeIx(0))..=(about, NodeIx(u32::MAX)));
        reports.map(|&(_, by)| by)
    }

    /// Whether it knows another node by its real name.
    #[must_use]
    pub fn knows(&self, node: NodeIx) -> bool {
        self.known.contains(&node)
    }

    /// All other nodes that it knows by their real names.
    pub fn known(&self) -> impl ExactSizeIterator<Item = NodeIx> {
        self.known.iter().copied()
    }

    /// What a node does in the cluster, as far as it knows; it may be itself.
    #[must_use]
    pub fn role_of(&self, node: NodeIx) -> NodeRole {
        self.roles.get(&node).copied().unwrap_or_default()
    }

    /// Its own role.
    #[must_use]
    pub fn role(&self) -> NodeRole {
        self.name.map_or(NodeRole::Unknown, |name| self.role_of(name))
    }

    /// Whether a node owns any slots, as far as it knows.
    #[must_use]
    pub fn owns_slots(&self, node: NodeIx) -> bool {
        self.slots.runs().iter().any(|run| run.owner == node)
    }

    /// The masters that own slots, as far as it knows, itself among them if it is one: those that vote.
    #[must_use]
    pub fn voters(&self) -> SmallVec<[NodeIx; 8]> {
        let mut voters = SmallVec::new();
        for owner in self.slots.runs().iter().map(|run| run.owner) {
            if self.role_of(owner) == NodeRole::Master && !voters.contains(&owner) {
                voters.push(owner);
            }
        }
        voters
    }

    /// The configEpoch of a node, as far as it knows; it may be itself.
    #[must_use]
    pub fn config_epoch_of(&self, node: NodeIx) -> Epoch {
        self.config_epochs.get(&node).copied().unwrap_or_default()
    }

    /// Its own configEpoch.
    #[must_use]
    pub fn config_epoch(&self) -> Epoch {
        self.name.map_or(Epoch(0), |name| self.config_epoch_of(name))
    }

    /// The greatest epoch that it has heard of.
    #[must_use]
    pub fn current_epoch(&self) -> Epoch {
        self.current_epoch
    }

    /// Whether its master's stream reaches it.
    #[must_use]
    pub fn master_link(&self) -> bool {
        self.master_link
    }

    /// For how long others may be silent before it suspects them.
    #[must_use]
    pub fn node_timeout(&self) -> Millis {
        self.settings().node_timeout
    }

    /// How long things take for it by the protocol.
    #[must_use]
    pub fn timing(&self) -> Timing {
        Timing::new(self.settings().version, self.node_timeout())
    }

    /// What its configuration says.
    #[must_use]
    pub fn settings(&self) -> Settings {
        self.settings.unwrap_or_default()
    }

    /// The owners of slots, as far as it knows.
    #[must_use]
    pub fn slots(&self) -> &Owners<NodeIx> {
        &self.slots
    }
}
