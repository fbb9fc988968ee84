//! Derives each node's membership from the node tables, which CLUSTER NODES lists.
//!
//! Redis has no list of members, and while a join or a FORGET spreads, the tables disagree. A node is
//! *established* once it and all established nodes of its cluster list each other. The running
//! established nodes are the *witnesses* whose tables decide. A newcomer that does not know an old
//! member yet therefore does not put that member in doubt.

use fixedbitset::FixedBitSet;
use serde::Serialize;

use crate::page::event::PageEventKind;
use crate::page::selection::ShownNodes;
use sim_analysis::trace::{EventKind, Trace, TraceEvent};
use sim_core::{NodeIx, SLOTS};
use sim_engine::{NodeNo, View};
use sim_node::{AdminCommand, Notice};

/// On a page with more nodes, only the status is reported. The lists would grow with its cube.
const DETAILED_MAX: usize = 20;

#[derive(Serialize, Clone, Copy, Default, PartialEq, Eq)]
#[serde(rename_all = "kebab-case")]
pub(super) enum MembershipStatus {
    Member,
    Joining,
    Leaving,
    /// The node has never run, is alone, or has been forgotten by all witnesses.
    #[default]
    Outside,
}

/// The lists of witnesses are only filled while the node joins or leaves.
#[derive(Serialize, Clone, Default, PartialEq, Eq)]
pub(super) struct PageMembership {
    pub(super) status: MembershipStatus,
    /// The witnesses that list the node.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) known_to: Vec<u32>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) unknown_to: Vec<u32>,
    /// The witnesses that the node does not list.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) lacks: Vec<u32>,
    /// The running nodes that still list an earlier ID of the node.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) old_id_known_to: Vec<u32>,
}

/// A displayed node. Its table is kept while it is down, as it is in nodes.conf.
#[derive(Default)]
struct TrackedNode {
    id: Option<NodeIx>,
    old_ids: Vec<NodeIx>,
    /// The nodes whose current IDs it lists.
    knows: FixedBitSet,
    known_to: FixedBitSet,
    /// True if it lists any other ID, even one of a node that is not displayed.
    has_peers: bool,
    handshakes: Vec<NodeIx>,
    slot_count: usize,
    /// True if it has been forgotten or reset since it was last added to a table.
    is_leaving: bool,
    /// True if its latest administrative command is CLUSTER RESET.
    is_resetting: bool,
    /// True if it has started with a nodes.conf that no earlier process of the run has written.
    has_prepared_table: bool,
    reported: PageMembership,
}

pub(super) struct MembershipTracker<'a> {
    trace: &'a Trace<'a>,
    selected: &'a ShownNodes,
    view: View,
    nodes: Vec<TrackedNode>,
    /// The nodes whose process has loaded its table, and has not crashed or exited.
    running: FixedBitSet,
    established: FixedBitSet,
    has_changed: bool,
}

impl<'a> MembershipTracker<'a> {
    pub(super) fn new(trace: &'a Trace<'a>, selected: &'a ShownNodes) -> MembershipTracker<'a> {
        let count = trace.plan.nodes.len();
        let empty = FixedBitSet::with_capacity(count);
        let new_node =
            |_| TrackedNode { knows: empty.clone(), known_to: empty.clone(), ..Default::default() };
        let mut tracker = MembershipTracker {
            trace,
            selected,
            view: trace.initial_view().clone(),
            nodes: (0..count).map(new_node).collect(),
            running: empty.clone(),
            established: empty,
            has_changed: true,
        };

        // Each ID is looked up in all tables, so the order does not matter.
        for (node, view) in trace.initial_view().nodes() {
            if let Some(id) = view.id().filter(|_| selected.contains(node)) {
                tracker.set_id(node.index(), id);
                tracker.running.set(node.index(), view.is_running());
                tracker.nodes[node.index()].has_prepared_table = true;
            }
        }
        tracker
    }

    pub(super) fn id(&self, node: NodeNo) -> Option<NodeIx> {
        self.nodes[node.index()].id
    }

    pub(super) fn apply(&mut self, event: &TraceEvent) {
        let is_report = matches!(
            event.kind,
            EventKind::Notice(_, Notice::ReportAdded { .. } | Notice::ReportRemoved { .. })
        );
        if is_report {
            return;
        }
        event.kind.apply_to(&mut self.view);

        let Some(node) = event.kind.node().filter(|&node| self.selected.contains(node)) else {
            return;
        };
        let node = node.index();
        match event.kind {
            EventKind::Crashed(_) | EventKind::Exited(..) => {
                self.running.remove(node);
                self.nodes[node].handshakes.clear();
            }
            EventKind::Notice(_, Notice::OwnId(id)) => self.begin_table(node, id),
            EventKind::Notice(_, Notice::HandshakeStarted(id)) => {
                let own = &mut self.nodes[node];
                own.handshakes.push(id);
                own.is_leaving &= own.has_peers;
            }
            EventKind::Notice(_, Notice::NodeAdded(id)) => {
                self.add_peer(node, id, event.is_loaded_state);
            }
            EventKind::Notice(_, Notice::AdminCommandReceived(command)) => {
                self.nodes[node].is_resetting = command == AdminCommand::Reset;
                return;
            }
            EventKind::Notice(_, Notice::Forgotten(id)) => {
                // After a reset that was refused, gossip can still make the node forget a peer.
                let is_reset = self.nodes[node].is_resetting && event.sender.is_none();
                self.forget_peer(node, id, is_reset);
            }
            // Slots only matter to a node that knows no other.
            EventKind::Notice(_, Notice::Slots { .. }) if self.nodes[node].knows.is_clear() => {}
            _ => return,
        }
        self.has_changed = true;
    }

    /// Handles a start or a hard reset. The entries of the table follow.
    fn begin_table(&mut self, node: usize, id: NodeIx) {
        self.running.insert(node);
        for peer in 0..self.nodes.len() {
            self.set_knows(node, peer, false);
        }
        if self.nodes[node].id != Some(id) {
            self.nodes[node].has_prepared_table = self.nodes[node].id.is_none();
            self.set_id(node, id);
        }
    }

    fn set_id(&mut self, node: usize, id: NodeIx) {
        let own = &mut self.nodes[node];
        own.old_ids.extend(own.id.replace(id));
        own.old_ids.retain(|&old| old != id);
        own.is_leaving = false;
        self.established.remove(node);

        for peer in self.selected.iter().filter(|peer| peer.index() != node) {
            self.set_knows(peer.index(), node, self.view.node(peer).knows(id));
        }
    }

    fn add_peer(&mut self, node: usize, id: NodeIx, is_loaded: bool) {
        let Some(peer) = self.owner_of(id).filter(|&peer| peer != node) else { return };
        self.set_knows(node, peer, true);
        self.nodes[peer].is_leaving &= is_loaded;
    }

    fn forget_peer(&mut self, node: usize, id: NodeIx, is_reset: bool) {
        self.nodes[node].handshakes.retain(|&pending| pending != id);
        let Some(peer) = self.owner_of(id) else { return };
        self.set_knows(node, peer, false);
        if is_reset {
            self.established.remove(node);
            self.nodes[node].is_leaving = true;
        } else {
            self.nodes[peer].is_leaving = true;
        }
    }

    /// Returns the displayed node that has this ID now.
    fn owner_of(&self, id: NodeIx) -> Option<usize> {
        let node = self.trace.node(id)?.index();
        (self.nodes[node].id == Some(id)).then_some(node)
    }

    fn set_knows(&mut self, node: usize, peer: usize, knows: bool) {
        self.nodes[node].knows.set(peer, knows);
        self.nodes[peer].known_to.set(node, knows);
    }

    /// Returns an event for each node whose membership has changed since the last call.
    pub(super) fn changes(&mut self) -> Vec<PageEventKind> {
        if !std::mem::take(&mut self.has_changed) {
            return Vec::new();
        }
        for node in Vec::from_iter(self.running.ones()) {
            self.refresh(node);
        }

        let mut events = Vec::new();
        for cluster in self.clusters() {
            self.update_established(&cluster);
            for node in cluster.ones() {
                let membership = self.membership(node, &cluster);
                let own = &mut self.nodes[node];
                own.is_leaving &= membership.status != MembershipStatus::Member;
                if membership != own.reported {
                    own.reported = membership.clone();
                    let membership = Box::new(membership);
                    events.push(PageEventKind::Membership { node: node as u32, membership });
                }
            }
        }
        events
    }

    /// Updates what a running node's own table implies.
    fn refresh(&mut self, node: usize) {
        let view = self.view.node(NodeNo(node as u32));
        let own = &mut self.nodes[node];
        own.has_peers = view.known().any(|id| Some(id) != own.id);
        if std::mem::take(&mut own.has_prepared_table) && own.has_peers {
            self.established.insert(node);
        }
        if own.has_peers {
            return;
        }

        let runs = view.slots().runs().iter().filter(|run| Some(run.owner) == own.id);
        own.slot_count = runs.map(|run| run.first.up_to(run.last).len()).sum();
        if own.slot_count == usize::from(SLOTS) {
            // One master with all slots is a cluster.
            self.established.insert(node);
        } else if own.slot_count == 0 && self.established.contains(node) {
            // The reset of a real server has no notice.
            self.established.remove(node);
            own.is_leaving = true;
        }
    }

    /// Returns the groups of nodes that are connected by an entry in either direction.
    fn clusters(&self) -> Vec<FixedBitSet> {
        let mut clusters = Vec::new();
        let mut assigned = FixedBitSet::with_capacity(self.nodes.len());
        for first in self.selected.iter().map(NodeNo::index) {
            if assigned.contains(first) {
                continue;
            }

            let mut cluster = FixedBitSet::with_capacity(self.nodes.len());
            cluster.insert(first);
            while let Some(node) = cluster.difference(&assigned).next() {
                assigned.insert(node);
                cluster.union_with(&self.nodes[node].knows);
                cluster.union_with(&self.nodes[node].known_to);
            }
            clusters.push(cluster);
        }
        clusters
    }

    /// Returns the nodes whose tables decide on `node`. While a cluster forms, all of them do.
    fn witnesses(&self, node: usize, cluster: &FixedBitSet) -> FixedBitSet {
        let mut witnesses = cluster & &self.running;
        if !cluster.is_disjoint(&self.established) {
            witnesses.intersect_with(&self.established);
        }
        witnesses.remove(node);
        witnesses
    }

    fn update_established(&mut self, cluster: &FixedBitSet) {
        for node in cluster.ones() {
            if self.is_forgotten(node, cluster) {
                self.established.remove(node);
            }
        }
        for node in cluster.ones() {
            let TrackedNode { knows, known_to, .. } = &self.nodes[node];
            let witnesses = self.witnesses(node, cluster);
            if !witnesses.is_clear() && witnesses.is_subset(knows) && witnesses.is_subset(known_to)
            {
                self.established.insert(node);
            }
        }
    }

    fn is_forgotten(&self, node: usize, cluster: &FixedBitSet) -> bool {
        if !self.nodes[node].is_leaving {
            return false;
        }
        let witnesses = self.witnesses(node, cluster);
        let known_to = &self.nodes[node].known_to;
        if witnesses.is_clear() {
            // While all witnesses are down, their last decision stands.
            let was_outside = self.nodes[node].reported.status == MembershipStatus::Outside;
            return (was_outside || known_to.is_clear()) && !self.established.contains(node);
        }
        witnesses.is_disjoint(known_to)
    }

    fn status(&self, node: usize, cluster: &FixedBitSet) -> MembershipStatus {
        let own = &self.nodes[node];
        if self.established.contains(node) && self.witnesses(node, cluster).is_subset(&own.known_to)
        {
            return MembershipStatus::Member;
        }

        let is_alone = cluster.count_ones(..) == 1 && !own.has_peers && own.handshakes.is_empty();
        if is_alone || self.is_forgotten(node, cluster) {
            MembershipStatus::Outside
        } else if own.is_leaving {
            MembershipStatus::Leaving
        } else {
            MembershipStatus::Joining
        }
    }

    fn membership(&self, node: usize, cluster: &FixedBitSet) -> PageMembership {
        let status = self.status(node, cluster);
        let mut membership = PageMembership { status, ..PageMembership::default() };
        if self.selected.iter().len() > DETAILED_MAX {
            return membership;
        }

        let own = &self.nodes[node];
        if matches!(status, MembershipStatus::Joining | MembershipStatus::Leaving) {
            let witnesses = self.witnesses(node, cluster);
            membership.known_to = numbers(witnesses.intersection(&own.known_to));
            membership.unknown_to = numbers(witnesses.difference(&own.known_to));
            membership.lacks = numbers(witnesses.difference(&own.knows));
        }

        let lists_old_id = |&peer: &usize| {
            let table = self.view.node(NodeNo(peer as u32));
            peer != node && own.old_ids.iter().any(|&id| table.knows(id))
        };
        membership.old_id_known_to = numbers(self.running.ones().filter(lists_old_id));
        membership
    }
}

fn numbers(nodes: impl Iterator<Item = usize>) -> Vec<u32> {
    nodes.map(|node| node as u32).collect()
}
