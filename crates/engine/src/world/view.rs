//! A global view of a cluster: which nodes are running, and how each one sees its peers.
//!
//! A [`View`] is built from [records](crate::world::observe) alone, so it also works on a recorded
//! run. Roles, slots and epochs require a subscription to [view changes](Subscription::views);
//! everything else only needs [`View::BRIEF_SUBSCRIPTION`].
//!
//! If a node is blocked on a disk write, its changes become visible once the write completes. This
//! is also when the node starts replying again.
//!
//! ```
//! use std::{cell::RefCell, net::Ipv4Addr, rc::Rc};
//!
//! use sim_core::{Seed, Span, Time};
//! use sim_engine::{InitialTopology, NodeNo, NodeSetup, Setup, View, World};
//! use sim_node::{NodeRole, config::Config};
//!
//! let nodes = (7000..7006).map(|port| {
//!     NodeSetup::new(Ipv4Addr::LOCALHOST.into(), Config { port, ..Config::default() })
//! });
//! let mut setup = Setup::new(Seed(1), nodes.collect());
//! setup.initial_topology = Some(InitialTopology::evenly_split(3, 1));
//! let mut world: World = World::new(setup);
//! let view = Rc::new(RefCell::new(View::default()));
//! world.observe(Box::new(Rc::clone(&view)));
//!
//! world.run_until(Time::ZERO + Span::secs(5))?;
//! world.kill(NodeNo(0))?;
//! world.run_until(Time::ZERO + Span::secs(60))?;
//!
//! let view = view.borrow();
//! let dead = view.node(NodeNo(0)).id().expect("the node has started");
//! assert!(view.node(NodeNo(1)).marks_failed(dead));
//! assert_eq!(view.node(NodeNo(3)).role(), NodeRole::Master, "the replica should be promoted");
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

use std::collections::BTreeSet;

use fixedbitset::FixedBitSet;
use smallvec::SmallVec;

use crate::network::NodeNo;
use crate::world::id_map::IdMap;
use crate::world::observe::ServiceUpdate;
use crate::world::observe::{Fault, Observer, RecordPayload, Subscription, WorldRecord};
use sim_core::{Ids, Millis, NodeIx, Owners, Timing};
use sim_node::config::Mode;
use sim_node::{ClusterSettings, Epoch, NodeRole, Notice, SyncFailure};

/// The state of every node, reconstructed from the records of a run.
#[derive(Debug, Clone, Default)]
#[warn(missing_docs)]
pub struct View {
    nodes: Vec<NodeView>,
    /// The last node to use each node ID, indexed by `NodeIx`.
    nodes_by_id: Vec<Option<NodeNo>>,
}

/// One node's view of the cluster. Peers are identified by node ID.
#[derive(Debug, Clone, Default)]
pub struct NodeView {
    is_running: bool,
    unresponsive: bool,
    /// True if the node has reported that it holds or refuses writes.
    pub(super) blocks_writes: bool,
    pub(super) is_stalled: bool,
    id: Option<NodeIx>,
    state_ok: bool,
    suspected: BTreeSet<NodeIx>,
    failed: BTreeSet<NodeIx>,
    known: IdMap<()>,
    handshakes: BTreeSet<NodeIx>,
    /// The reporters of each peer, as a set of `NodeIx`.
    reports: IdMap<FixedBitSet>,
    roles: IdMap<NodeRole>,
    config_epochs: IdMap<Epoch>,
    current_epoch: Epoch,
    slots: Owners<NodeIx>,
    master_link: bool,
    sync_failure: Option<SyncFailure>,
    settings: Option<ClusterSettings>,
}

/// The view returned for a node that has produced no records.
static UNKNOWN_NODE: NodeView = NodeView::new(None);

#[warn(missing_docs)]
impl View {
    /// The subscription needed to track everything except roles, slots, epochs and failure reports.
    #[doc(hidden)]
    pub const BRIEF_SUBSCRIPTION: Subscription = Subscription {
        log: None,
        packets: false,
        links: false,
        faults: true,
        notices: true,
        views: false,
        commands: false,
        errors: false,
        keys: false,
        disk: false,
    };

    /// The subscription needed to build a complete view.
    #[doc(hidden)]
    pub const FULL_SUBSCRIPTION: Subscription =
        Subscription { views: true, ..View::BRIEF_SUBSCRIPTION };

    /// Updates the view from a record.
    #[doc(hidden)]
    pub fn apply(&mut self, payload: &RecordPayload<'_>) {
        match *payload {
            RecordPayload::Started { node, mode, .. } => {
                // Only the node ID carries over from the previous process.
                let view = self.node_mut(node);
                *view = NodeView { is_running: mode == Mode::Cluster, ..NodeView::new(view.id) };
            }
            RecordPayload::Crashed { node } | RecordPayload::Fault(&Fault::Pause(node)) => {
                self.node_mut(node).unresponsive = true;
            }
            RecordPayload::Fault(&Fault::Resume(node)) => self.node_mut(node).unresponsive = false,
            RecordPayload::Exited { node, .. } => self.node_mut(node).is_running = false,
            RecordPayload::Service(node, ServiceUpdate::Admission(admission)) => {
                self.node_mut(node).blocks_writes = admission.access.cause().is_some();
            }
            RecordPayload::Service(node, update) => {
                self.node_mut(node).is_stalled = matches!(update, ServiceUpdate::Blocked);
            }
            RecordPayload::Notice { node, notice } => {
                if let Notice::OwnId(id) = notice {
                    self.register_id(id, node);
                }
                self.node_mut(node).apply_notice(notice);
            }
            _ => {}
        }
    }

    fn register_id(&mut self, id: NodeIx, node: NodeNo) {
        let index = id.0 as usize;
        if index >= self.nodes_by_id.len() {
            self.nodes_by_id.resize(index + 1, None);
        }
        self.nodes_by_id[index] = Some(node);
    }

    fn node_mut(&mut self, node: NodeNo) -> &mut NodeView {
        if node.index() >= self.nodes.len() {
            self.nodes.resize_with(node.index() + 1, NodeView::default);
        }
        &mut self.nodes[node.index()]
    }

    /// Returns one node's view of the cluster.
    #[doc(hidden)]
    #[must_use]
    pub fn node(&self, node: NodeNo) -> &NodeView {
        self.nodes.get(node.index()).unwrap_or(&UNKNOWN_NODE)
    }

    /// Iterates over the views of all nodes, up to the highest node number seen so far.
    #[doc(hidden)]
    pub fn nodes(&self) -> impl ExactSizeIterator<Item = (NodeNo, &NodeView)> {
        self.nodes.iter().enumerate().map(|(node, view)| (NodeNo(node as u32), view))
    }

    /// Returns true if a node is running and considers itself a master.
    #[must_use]
    pub fn is_master(&self, node: NodeNo) -> bool {
        self.node(node).is_running() && self.node(node).role() == NodeRole::Master
    }

    /// Returns true if a node is running and reports `cluster_state:ok`.
    #[must_use]
    pub fn is_ok(&self, node: NodeNo) -> bool {
        self.node(node).is_running() && self.node(node).state_ok()
    }

    /// Returns true if any node flags this node as PFAIL.
    #[must_use]
    pub fn is_suspected(&self, node: NodeNo) -> bool {
        let id = self.node(node).id;
        id.is_some_and(|id| self.nodes.iter().any(|other| other.suspects(id)))
    }

    /// Returns true if any node marks this node as FAIL.
    #[must_use]
    pub fn has_failed(&self, node: NodeNo) -> bool {
        let id = self.node(node).id;
        id.is_some_and(|id| self.nodes.iter().any(|other| other.marks_failed(id)))
    }

    /// Returns the node that currently has the given node ID.
    #[doc(hidden)]
    #[must_use]
    pub fn named(&self, id: NodeIx) -> Option<NodeNo> {
        let node = self.nodes_by_id.get(id.0 as usize).copied().flatten();
        node.filter(|&node| self.node(node).id == Some(id))
    }

    /// Returns true if a node knows every responsive node and has no handshake in progress.
    #[must_use]
    pub fn knows_all(&self, node: NodeNo) -> bool {
        let view = self.node(node);
        if !view.handshakes.is_empty() {
            return false;
        }

        let mut responsive = self.nodes.iter().filter(|other| other.is_responsive());
        responsive.all(|other| match other.id {
            Some(id) => view.id == Some(id) || view.knows(id),
            None => false,
        })
    }
}

impl Observer for View {
    fn subscription(&self) -> Subscription {
        View::FULL_SUBSCRIPTION
    }

    fn record(&mut self, record: &WorldRecord<'_>, _: &Ids) {
        self.apply(&record.payload);
    }
}

impl NodeView {
    const fn new(id: Option<NodeIx>) -> NodeView {
        NodeView {
            is_running: false,
            unresponsive: false,
            blocks_writes: false,
            is_stalled: false,
            id,
            state_ok: false,
            suspected: BTreeSet::new(),
            failed: BTreeSet::new(),
            known: IdMap::new(),
            handshakes: BTreeSet::new(),
            reports: IdMap::new(),
            roles: IdMap::new(),
            config_epochs: IdMap::new(),
            current_epoch: Epoch(0),
            slots: Owners::new(),
            master_link: false,
            sync_failure: None,
            settings: None,
        }
    }

    fn apply_notice(&mut self, notice: Notice) {
        match notice {
            // Failure detection.
            Notice::Pfail { peer: suspect, .. } => {
                self.suspected.insert(suspect);
            }
            Notice::PfailCleared(suspect) => {
                self.suspected.remove(&suspect);
            }
            Notice::Fail { peer: suspect, .. } => {
                self.suspected.remove(&suspect);
                self.failed.insert(suspect);
            }
            Notice::FailCleared(suspect) => {
                self.failed.remove(&suspect);
            }
            Notice::ReportAdded { suspect, reporter } => {
                self.reports.entry(suspect).grow_and_insert(reporter.0 as usize);
            }
            Notice::ReportRemoved { suspect, reporter } => {
                let reporters = self.reports.entry(suspect);
                if reporters.contains(reporter.0 as usize) {
                    reporters.remove(reporter.0 as usize);
                }
            }

            // Membership.
            Notice::OwnId(id) => {
                // The node may have started before this view began receiving records.
                self.is_running = true;
                if let Some(old_id) = self.id
                    && old_id != id
                {
                    self.forget(old_id);
                }
                self.id = Some(id);
            }
            Notice::HandshakeStarted(suspect) => {
                self.handshakes.insert(suspect);
            }
            Notice::NodeAdded(suspect) => {
                self.known.entry(suspect);
            }
            Notice::Forgotten(suspect) => self.forget(suspect),

            // Roles, slots and epochs.
            Notice::Role { node, role } => {
                *self.roles.entry(node) = role;
            }
            Notice::Slots { first, last, to, .. } => self.slots.assign(first, last, to),
            Notice::ConfigEpoch { node, epoch } => {
                *self.config_epochs.entry(node) = epoch;
            }
            Notice::CurrentEpoch(epoch) => self.current_epoch = epoch,

            // The node's own state.
            Notice::State { ok, .. } => self.state_ok = ok,
            Notice::MasterLink { up } => self.master_link = up,
            Notice::SyncFailure(failure) => self.sync_failure = failure,
            Notice::Settings(settings) => self.settings = Some(settings),

            // The effects of these events arrive as separate view change notices.
            Notice::ElectionScheduled { .. }
            | Notice::DataTooOld { .. }
            | Notice::Election { .. }
            | Notice::ElectionExpired { .. }
            | Notice::Vote { .. }
            | Notice::VoteRefused { .. }
            | Notice::VoteReceived { .. }
            | Notice::Promoted { .. }
            | Notice::ManualFailover(_)
            | Notice::ManualElection
            | Notice::ManualFailoverExpired(_)
            | Notice::MasterSwitched(_)
            | Notice::AddressLost { .. }
            | Notice::WritesPaused(_)
            | Notice::ReplicaMigrated { .. }
            | Notice::SlotMigration { .. }
            | Notice::SlotsImported { .. }
            | Notice::Loaded
            | Notice::OutputLimitExceeded { .. }
            | Notice::Serving
            | Notice::Flushed
            | Notice::ClaimChanged
            | Notice::SlotsDiscarded { .. }
            | Notice::Stalled(_)
            | Notice::DebugSleep(_)
            | Notice::Task(..)
            | Notice::AdminCommandReceived(_)
            | Notice::AdminCommandSucceeded(_)
            | Notice::EndOfBatch => {}
        }
    }

    fn forget(&mut self, node: NodeIx) {
        for set in [&mut self.suspected, &mut self.failed, &mut self.handshakes] {
            set.remove(&node);
        }
        self.known.remove(node);
        self.reports.remove(node);
        self.roles.remove(node);
        self.config_epochs.remove(node);
    }

    /// Returns true if the node is running in cluster mode.
    #[must_use]
    pub fn is_running(&self) -> bool {
        self.is_running
    }

    /// Returns true if the node is running and is neither paused nor crashing.
    #[must_use]
    pub fn is_responsive(&self) -> bool {
        self.is_running && !self.unresponsive
    }

    /// Returns the node's own ID, once it has one. The ID is retained while the node is down.
    #[must_use]
    pub fn id(&self) -> Option<NodeIx> {
        self.id
    }

    /// Returns true if the node's cluster state is OK.
    #[must_use]
    pub fn state_ok(&self) -> bool {
        self.state_ok
    }

    /// Returns true if this node flags the peer as PFAIL.
    #[must_use]
    pub fn suspects(&self, node: NodeIx) -> bool {
        self.suspected.contains(&node)
    }

    /// Returns true if this node marks the peer as FAIL.
    #[must_use]
    pub fn marks_failed(&self, node: NodeIx) -> bool {
        self.failed.contains(&node)
    }

    /// Returns the peers that are flagged as PFAIL.
    #[doc(hidden)]
    pub fn suspected(&self) -> impl Iterator<Item = NodeIx> {
        self.suspected.iter().copied()
    }

    /// Returns the peers that are marked as FAIL.
    #[doc(hidden)]
    pub fn failed(&self) -> impl Iterator<Item = NodeIx> {
        self.failed.iter().copied()
    }

    /// Returns the masters that have reported the peer as failing to this node.
    pub fn reporters(&self, about: NodeIx) -> impl Iterator<Item = NodeIx> {
        self.reports.get(about).into_iter().flat_map(FixedBitSet::ones).map(|by| NodeIx(by as u32))
    }

    /// Returns true if this node has completed a handshake with the peer.
    #[must_use]
    pub fn knows(&self, node: NodeIx) -> bool {
        self.known.get(node).is_some()
    }

    /// Returns the peers with which this node has completed a handshake.
    pub fn known(&self) -> impl ExactSizeIterator<Item = NodeIx> {
        self.known.ids().iter().copied()
    }

    /// Returns the role of `node` as seen by this node. `node` may be this node's own ID.
    #[must_use]
    pub fn role_of(&self, node: NodeIx) -> NodeRole {
        self.roles.get(node).copied().unwrap_or_default()
    }

    #[must_use]
    pub fn role(&self) -> NodeRole {
        self.id.map_or(NodeRole::Unknown, |id| self.role_of(id))
    }

    /// Returns true if this node's slot map assigns any slot to the given node.
    #[must_use]
    pub fn owns_slots(&self, node: NodeIx) -> bool {
        self.slots.runs().iter().any(|run| run.owner == node)
    }

    /// Returns the masters that own slots in this node's view. Only these masters can vote in a
    /// failover election.
    #[must_use]
    pub fn voters(&self) -> SmallVec<[NodeIx; 8]> {
        let mut voters = SmallVec::new();
        let mut seen = FixedBitSet::new();
        for owner in self.slots.runs().iter().map(|run| run.owner) {
            if self.role_of(owner) == NodeRole::Master && !seen.contains(owner.0 as usize) {
                seen.grow_and_insert(owner.0 as usize);
                voters.push(owner);
            }
        }
        voters
    }

    /// Returns the config epoch of `node` as seen by this node. `node` may be this node's own ID.
    #[must_use]
    pub fn config_epoch_of(&self, node: NodeIx) -> Epoch {
        self.config_epochs.get(node).copied().unwrap_or_default()
    }

    #[must_use]
    pub fn config_epoch(&self) -> Epoch {
        self.id.map_or(Epoch(0), |id| self.config_epoch_of(id))
    }

    /// Returns the node's current epoch.
    #[must_use]
    pub fn current_epoch(&self) -> Epoch {
        self.current_epoch
    }

    /// Returns true if the node's replication link to its master is up.
    #[must_use]
    pub fn master_link(&self) -> bool {
        self.master_link
    }

    /// Returns the reason why the node's syncs with its master fail, if retries cannot help.
    #[must_use]
    pub fn sync_failure(&self) -> Option<SyncFailure> {
        self.sync_failure
    }

    /// Returns the node's `cluster-node-timeout`.
    #[must_use]
    pub fn node_timeout(&self) -> Millis {
        self.settings().node_timeout
    }

    /// Returns the protocol timeouts derived from the node's configuration.
    #[must_use]
    pub fn timing(&self) -> Timing {
        self.settings().timing
    }

    /// Returns the node's cluster settings.
    #[must_use]
    pub fn settings(&self) -> ClusterSettings {
        self.settings.unwrap_or_default()
    }

    /// Returns the node's slot map.
    #[must_use]
    pub fn slots(&self) -> &Owners<NodeIx> {
        &self.slots
    }
}
