//! A cluster that has settled: which nodes are there, and which belong together.

use std::collections::BTreeSet;

use crate::invariants::electorate::Electorate;
use crate::invariants::fault_state::FaultState;
use crate::invariants::slot_commands::SlotCommands;
use crate::invariants::{Invariant, Report};
use crate::network::NodeNo;
use crate::world::View;
use crate::world::view::NodeView;
use sim_store::id::{Ids, NodeIx};
use sim_store::slot::Slot;
use sim_store::time::Time;

/// How things are when the cluster was left alone for long: on one side of the network, if it is cut for good.
pub(crate) struct QuiescentCluster<'a> {
    /// When that is.
    pub(crate) at: Time,
    /// The beliefs of all nodes.
    pub(crate) view: &'a View,
    /// What names stand for.
    pub(crate) ids: &'a Ids,
    /// What is being done to the cluster.
    pub(crate) fault_state: &'a FaultState,
    /// What administrators have done with slots.
    pub(crate) slot_commands: &'a SlotCommands,
    /// The masters that own slots.
    pub(crate) electorate: &'a Electorate,
    /// The nodes that answer, by the clusters that they are in: a node of a cluster knows another one of it and is
    /// known by it.
    pub(crate) clusters: Vec<Vec<NodeNo>>,
    /// The nodes on this side, if there are others.
    side: Option<BTreeSet<NodeNo>>,
    /// Those that cannot talk to another one on this side, though it answers. What they miss is not held against them.
    partly_cut_off: BTreeSet<NodeNo>,
    /// The nodes of clusters whose parts have lost each other's addresses. They are hindered, too.
    stale_addresses: BTreeSet<NodeNo>,
}

/// What is known of a cluster that was left alone.
#[derive(Clone, Copy)]
pub(super) struct QuiescentSources<'a> {
    pub(super) view: &'a View,
    pub(super) ids: &'a Ids,
    pub(super) fault_state: &'a FaultState,
    pub(super) slot_commands: &'a SlotCommands,
    pub(super) electorate: &'a Electorate,
}

impl<'a> QuiescentCluster<'a> {
    pub(super) fn new(
        at: Time,
        side: Vec<NodeNo>,
        sources: QuiescentSources<'a>,
    ) -> QuiescentCluster<'a> {
        let QuiescentSources { view, ids, fault_state, slot_commands, electorate } = sources;
        let responsive_view = || {
            view.nodes().filter(|(_, node_view)| node_view.is_responsive()).map(|(node, _)| node)
        };
        let mut responsive: BTreeSet<NodeNo> = responsive_view().collect();
        let (mut own_side, mut partly_cut_off) = (None, BTreeSet::new());
        if fault_state.is_cut() {
            let side = BTreeSet::from_iter(side);
            responsive.retain(|node| side.contains(node));
            let reaches_all =
                |&node: &NodeNo| responsive.iter().all(|&other| fault_state.can_talk(node, other));
            partly_cut_off = responsive.iter().copied().filter(|node| !reaches_all(node)).collect();
            own_side = Some(side);
        }
        let clusters =
            groups(responsive, |one, other| know_each_other(view.node(one), view.node(other)));
        let is_split = |cluster: &&Vec<NodeNo>| {
            let can_find = |one, other| {
                know_each_other(view.node(one), view.node(other))
                    && !fault_state.have_lost_each_other(one, other)
            };
            groups(cluster.iter().copied().collect(), can_find).len() > 1
        };
        let stale_addresses: BTreeSet<NodeNo> =
            clusters.iter().filter(is_split).flatten().copied().collect();
        partly_cut_off.extend(&stale_addresses);
        QuiescentCluster {
            at,
            view,
            ids,
            fault_state,
            slot_commands,
            electorate,
            clusters,
            side: own_side,
            partly_cut_off,
            stale_addresses,
        }
    }

    /// What had to come has not come. `nodes` are those of which it was expected.
    pub(crate) fn report_missed(
        &self,
        report: &mut Report,
        invariant: Invariant,
        reason: &'static str,
        nodes: Vec<NodeNo>,
    ) {
        if !nodes.iter().any(|node| self.partly_cut_off.contains(node)) {
            report.add_missed_deadline(invariant, reason, self.at, nodes);
        }
    }

    /// Whether a node on this side cannot talk to another one on it.
    pub(crate) fn is_partly_cut_off(&self, node: NodeNo) -> bool {
        self.partly_cut_off.contains(&node)
    }

    /// Whether the parts of the cluster of a node have lost each other's addresses.
    pub(crate) fn has_stale_addresses(&self, node: NodeNo) -> bool {
        self.stale_addresses.contains(&node)
    }

    /// A node and what it believes.
    pub(crate) fn node(&self, node: NodeNo) -> &'a NodeView {
        self.view.node(node)
    }

    /// The nodes of a cluster and what they believe.
    pub(crate) fn members<'c>(
        &self,
        cluster: &'c [NodeNo],
    ) -> impl Iterator<Item = (NodeNo, &'a NodeView)> + use<'a, 'c> {
        let view = self.view;
        cluster.iter().map(move |&node| (node, view.node(node)))
    }

    /// Whether a node owns slots by what the members of this node's cluster believe.
    pub(crate) fn owns_slots(&self, node: NodeNo, owner: NodeIx) -> bool {
        let owns =
            |node_view: &NodeView| node_view.slots().runs().iter().any(|run| run.owner == owner);
        let containing = self.clusters.iter().filter(|cluster| cluster.contains(&node));
        containing.flat_map(|cluster| self.members(cluster)).any(|(_, node_view)| owns(node_view))
    }

    /// Whether each of two masters takes a slot for that of the other one.
    pub(crate) fn is_mutually_disowned(&self, slot: Slot, one: NodeIx, other: NodeIx) -> bool {
        let gives = |from, to| {
            self.responsive_view(from)
                .is_some_and(|node_view: &NodeView| node_view.slots().owner(slot) == Some(to))
        };
        gives(one, other) && gives(other, one)
    }

    /// The node of a cluster with whose owners of slots most agree.
    pub(crate) fn consensus_node(&self, cluster: &[NodeNo]) -> NodeNo {
        let owners = |node: NodeNo| self.node(node).slots();
        let all_agree = cluster.iter().all(|&node| owners(node) == owners(cluster[0]));
        let agreeing = |&node: &NodeNo| {
            let agrees = |&&other: &&NodeNo| owners(other) == owners(node);
            (cluster.iter().filter(agrees).count(), std::cmp::Reverse(node))
        };
        match all_agree {
            true => cluster[0],
            false => cluster.iter().copied().max_by_key(agreeing).unwrap_or(cluster[0]),
        }
    }

    /// The node of this name, if it answers on this side.
    pub(crate) fn responsive_view(&self, name: NodeIx) -> Option<&'a NodeView> {
        let node = self.view.named(name)?;
        let is_here = self.side.as_ref().is_none_or(|side| side.contains(&node));
        Some(self.node(node)).filter(|node_view| is_here && node_view.is_responsive())
    }
}

/// Whether two nodes know each other.
fn know_each_other(one: &NodeView, other: &NodeView) -> bool {
    let knows = |a: &NodeView, b: &NodeView| b.name().is_some_and(|name| a.knows(name));
    knows(one, other) && knows(other, one)
}

/// The nodes that are linked to each other, directly or through others.
fn groups(
    mut remaining: BTreeSet<NodeNo>,
    are_linked: impl Fn(NodeNo, NodeNo) -> bool,
) -> Vec<Vec<NodeNo>> {
    let mut clusters = Vec::new();
    while let Some(first) = remaining.pop_first() {
        let mut cluster = vec![first];
        let mut next = 0;
        while let Some(&node) = cluster.get(next) {
            let (known, unknown): (BTreeSet<NodeNo>, BTreeSet<NodeNo>) =
                remaining.into_iter().partition(|&other| are_linked(node, other));
            remaining = unknown;
            cluster.extend(known);
            next += 1;
        }
        cluster.sort_unstable();
        clusters.push(cluster);
    }
    clusters
}
