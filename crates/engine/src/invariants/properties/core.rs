//! The core of a cluster, which is the precondition of availability and convergence.

use std::collections::{BTreeMap, BTreeSet};

use crate::invariants::properties::failovers::FailoverLog;
use crate::invariants::properties::service::SlotAvailability;
use crate::invariants::state::ObservedState;
use crate::network::NodeNo;
use crate::world::view::NodeView;
use sim_store::id::NodeIx;
use sim_store::rules::majority;
use sim_store::slot::owners::Owners;
use sim_store::time::Time;

/// A set of healthy nodes that know each other and are all directly connected.
pub(super) struct Core<'a> {
    pub(super) state: &'a ObservedState,
    pub(super) service: &'a SlotAvailability,
    pub(super) failovers: &'a FailoverLog,
    pub(super) quiet_since: Time,
    members: BTreeMap<NodeIx, NodeNo>,
    /// The true owner of each slot in the whole cluster.
    pub(super) owners: Owners<NodeIx>,
    /// The distinct nodes in `owners`.
    pub(super) masters: BTreeSet<NodeIx>,
}

impl<'a> Core<'a> {
    /// Returns the core of each cluster that has a healthy node.
    pub(super) fn all(
        state: &'a ObservedState,
        service: &'a SlotAvailability,
        failovers: &'a FailoverLog,
        quiet_since: Time,
    ) -> Vec<Core<'a>> {
        let mut clusters: BTreeMap<NodeIx, Vec<(NodeIx, NodeNo)>> = BTreeMap::new();
        for (node, view) in state.view.nodes() {
            let is_healthy = view.is_responsive() && state.faults.is_healthy(node);
            if let Some(id) = view.name().filter(|_| is_healthy) {
                clusters.entry(state.ownership.cluster(id)).or_default().push((id, node));
            }
        }
        let core = |(cluster, healthy)| {
            let owners = state.ownership.cluster_owners(cluster);
            let masters = owners.runs().iter().map(|run| run.owner).collect();
            let members = largest_clique(healthy, &masters, state);
            Core { state, service, failovers, quiet_since, members, owners, masters }
        };
        clusters.into_iter().map(core).collect()
    }

    /// Returns true if the core contains a majority of the masters that own slots.
    pub(super) fn has_quorum(&self) -> bool {
        self.masters.iter().filter(|&&id| self.contains(id)).count() >= majority(self.masters.len())
    }

    pub(super) fn contains(&self, id: NodeIx) -> bool {
        self.members.contains_key(&id)
    }

    pub(super) fn member(&self, id: NodeIx) -> Option<(NodeNo, &'a NodeView)> {
        self.members.get(&id).map(|&node| (node, self.state.view.node(node)))
    }

    /// Returns the ID, number and view of each member.
    pub(super) fn members(&self) -> impl Iterator<Item = (NodeIx, NodeNo, &'a NodeView)> {
        self.members.iter().map(|(&id, &node)| (id, node, self.state.view.node(node)))
    }

    /// Returns the responsive nodes that `start` can exchange any traffic with, directly or through
    /// other nodes. The result includes `start`.
    pub(super) fn reachable_from(&self, start: NodeNo) -> Vec<NodeNo> {
        let others = self.state.view.nodes().filter(|it| it.0 != start && it.1.is_responsive());
        let mut others: Vec<NodeNo> = others.map(|(node, _)| node).collect();
        let (mut reached, mut next) = (vec![start], 0);
        while let Some(&node) = reached.get(next) {
            reached.extend(others.extract_if(.., |it| !self.state.faults.is_link_down(node, *it)));
            next += 1;
        }
        reached
    }
}

/// Returns a set of mutually connected nodes with as many masters as possible.
///
/// The search is greedy. If it misses the best set, fewer nodes are checked.
fn largest_clique(
    mut nodes: Vec<(NodeIx, NodeNo)>,
    masters: &BTreeSet<NodeIx>,
    state: &ObservedState,
) -> BTreeMap<NodeIx, NodeNo> {
    // Membership can flap after CLUSTER FORGET, so prefer nodes that were never forgotten.
    let is_stable_master = |id: &NodeIx| masters.contains(id) && !state.operator.is_removed(*id);
    nodes.sort_by_key(|(id, _)| (state.operator.is_removed(*id), !masters.contains(id)));
    let is_linked = |a, b| state.faults.is_connected(a, b) && state.are_mutual_peers(a, b);
    let size = |clique: &[(NodeIx, NodeNo)]| {
        (clique.iter().filter(|(id, _)| is_stable_master(id)).count(), clique.len())
    };
    let (mut best, mut starts) = (Vec::new(), nodes.clone());
    while let Some(&start) = starts.first() {
        let mut clique = vec![start];
        for &(id, node) in &nodes {
            if node != start.1 && clique.iter().all(|&(_, member)| is_linked(node, member)) {
                clique.push((id, node));
            }
        }
        starts.retain(|start| !clique.contains(start));
        if size(&clique) > size(&best) {
            best = clique;
        }
    }
    best.into_iter().collect()
}
