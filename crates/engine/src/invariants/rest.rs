//! A cluster that has settled: which nodes are there, and which belong together.

use std::collections::BTreeSet;

use crate::invariants::dealt::Dealt;
use crate::invariants::electorate::Electorate;
use crate::invariants::situation::Situation;
use crate::invariants::{Invariant, Report};
use crate::network::NodeNo;
use crate::world::View;
use crate::world::view::NodeView;
use sim_store::id::{Ids, NodeIx};
use sim_store::slot::Slot;
use sim_store::time::Time;

/// How things are when the cluster was left alone for long: on one side of the network, if it is cut for good.
pub(crate) struct CalmChecks<'a> {
    /// When that is.
    pub(crate) at: Time,
    /// The beliefs of all nodes.
    pub(crate) view: &'a View,
    /// What names stand for.
    pub(crate) ids: &'a Ids,
    /// What is being done to the cluster.
    pub(crate) situation: &'a Situation,
    /// What administrators have done with slots.
    pub(crate) dealt: &'a Dealt,
    /// The masters that own slots.
    pub(crate) electorate: &'a Electorate,
    /// The nodes that answer, by the clusters that they are in: a node of a cluster knows another one of it and is
    /// known by it.
    pub(crate) clusters: Vec<Vec<NodeNo>>,
    /// The nodes on this side, if there are others.
    side: Option<BTreeSet<NodeNo>>,
    /// Those that cannot talk to another one on this side, though it answers. What they miss is not held against them.
    hindered: BTreeSet<NodeNo>,
    /// The nodes of clusters whose parts have lost each other's addresses. They are hindered, too.
    astray: BTreeSet<NodeNo>,
}

/// What is known of a cluster that was left alone.
#[derive(Clone, Copy)]
pub(super) struct CalmSources<'a> {
    pub(super) view: &'a View,
    pub(super) ids: &'a Ids,
    pub(super) situation: &'a Situation,
    pub(super) dealt: &'a Dealt,
    pub(super) electorate: &'a Electorate,
}

impl<'a> CalmChecks<'a> {
    pub(super) fn new(at: Time, side: Vec<NodeNo>, sources: CalmSources<'a>) -> CalmChecks<'a> {
        let CalmSources { view, ids, situation, dealt, electorate } = sources;
        let answering = || view.nodes().filter(|(_, its)| its.answers()).map(|(node, _)| node);
        let mut there: BTreeSet<NodeNo> = answering().collect();
        let (mut beyond, mut hindered) = (None, BTreeSet::new());
        if situation.is_cut() {
            let side = BTreeSet::from_iter(side);
            there.retain(|node| side.contains(node));
            let reaches_all =
                |&node: &NodeNo| there.iter().all(|&other| situation.can_talk(node, other));
            hindered = there.iter().copied().filter(|node| !reaches_all(node)).collect();
            beyond = Some(side);
        }
        let clusters =
            groups(there, |one, other| know_each_other(view.node(one), view.node(other)));
        let is_split = |cluster: &&Vec<NodeNo>| {
            let can_find = |one, other| {
                know_each_other(view.node(one), view.node(other))
                    && !situation.have_lost_each_other(one, other)
            };
            groups(cluster.iter().copied().collect(), can_find).len() > 1
        };
        let astray: BTreeSet<NodeNo> =
            clusters.iter().filter(is_split).flatten().copied().collect();
        hindered.extend(&astray);
        CalmChecks {
            at,
            view,
            ids,
            situation,
            dealt,
            electorate,
            clusters,
            side: beyond,
            hindered,
            astray,
        }
    }

    /// What had to come has not come. `nodes` are those of which it was expected.
    pub(crate) fn missed(
        &self,
        report: &mut Report,
        invariant: Invariant,
        way: &'static str,
        nodes: Vec<NodeNo>,
    ) {
        if !nodes.iter().any(|node| self.hindered.contains(node)) {
            report.missed(invariant, way, self.at, nodes);
        }
    }

    /// Whether a node on this side cannot talk to another one on it.
    pub(crate) fn is_hindered(&self, node: NodeNo) -> bool {
        self.hindered.contains(&node)
    }

    /// Whether the parts of the cluster of a node have lost each other's addresses.
    pub(crate) fn is_astray(&self, node: NodeNo) -> bool {
        self.astray.contains(&node)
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
        let owns = |its: &NodeView| its.slots().runs().iter().any(|run| run.owner == owner);
        let its = self.clusters.iter().filter(|cluster| cluster.contains(&node));
        its.flat_map(|cluster| self.members(cluster)).any(|(_, its)| owns(its))
    }

    /// Whether each of two masters takes a slot for that of the other one.
    pub(crate) fn is_disowned(&self, slot: Slot, one: NodeIx, other: NodeIx) -> bool {
        let gives = |from, to| {
            self.answering(from).is_some_and(|its: &NodeView| its.slots().owner(slot) == Some(to))
        };
        gives(one, other) && gives(other, one)
    }

    /// The node of a cluster with whose owners of slots most agree.
    pub(crate) fn most_agree_with(&self, cluster: &[NodeNo]) -> NodeNo {
        let owners = |node: NodeNo| self.node(node).slots();
        let all_agree = cluster.iter().all(|&node| owners(node) == owners(cluster[0]));
        let agreeing = |&node: &NodeNo| {
            let like_it = |&&other: &&NodeNo| owners(other) == owners(node);
            (cluster.iter().filter(like_it).count(), std::cmp::Reverse(node))
        };
        match all_agree {
            true => cluster[0],
            false => cluster.iter().copied().max_by_key(agreeing).unwrap_or(cluster[0]),
        }
    }

    /// The node of this name, if it answers on this side.
    pub(crate) fn answering(&self, name: NodeIx) -> Option<&'a NodeView> {
        let node = self.view.named(name)?;
        let is_here = self.side.as_ref().is_none_or(|side| side.contains(&node));
        Some(self.node(node)).filter(|its| is_here && its.answers())
    }
}

/// Whether two nodes know each other.
fn know_each_other(one: &NodeView, other: &NodeView) -> bool {
    let knows = |a: &NodeView, b: &NodeView| b.name().is_some_and(|name| a.knows(name));
    knows(one, other) && knows(other, one)
}

/// The nodes that are linked to each other, directly or through others.
fn groups(
    mut rest: BTreeSet<NodeNo>,
    are_linked: impl Fn(NodeNo, NodeNo) -> bool,
) -> Vec<Vec<NodeNo>> {
    let mut clusters = Vec::new();
    while let Some(first) = rest.pop_first() {
        let mut cluster = vec![first];
        let mut asked = 0;
        while let Some(&node) = cluster.get(asked) {
            let (known, unknown): (BTreeSet<NodeNo>, BTreeSet<NodeNo>) =
                rest.into_iter().partition(|&other| are_linked(node, other));
            rest = unknown;
            cluster.extend(known);
            asked += 1;
        }
        cluster.sort_unstable();
        clusters.push(cluster);
    }
    clusters
}
