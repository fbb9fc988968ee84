//! The core of a cluster, which is the precondition of availability and convergence.

use std::collections::{BTreeMap, BTreeSet};

use crate::invariants::properties::failovers::FailoverLog;
use crate::invariants::properties::service::SlotAvailability;
use crate::invariants::state::ObservedState;
use crate::network::NodeNo;
use crate::world::view::NodeView;
use sim_core::{NodeIx, Owners, Slot, Time, majority};

/// A set of healthy nodes that know each other and are all directly connected.
pub(super) struct HealthyCore<'a> {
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

/// A node in a [`HealthyCore`].
#[derive(Clone, Copy)]
pub(super) struct Member<'a> {
    pub(super) id: NodeIx,
    pub(super) node: NodeNo,
    pub(super) view: &'a NodeView,
}

impl<'a> HealthyCore<'a> {
    /// Returns the core of each cluster that has a healthy node.
    ///
    /// A core is a set of healthy nodes that know each other and are all directly connected.
    pub(super) fn all(
        state: &'a ObservedState,
        service: &'a SlotAvailability,
        failovers: &'a FailoverLog,
        quiet_since: Time,
    ) -> Vec<HealthyCore<'a>> {
        let mut clusters: BTreeMap<NodeIx, Vec<(NodeIx, NodeNo)>> = BTreeMap::new();
        for (node, view) in state.view.nodes() {
            let is_healthy = view.is_responsive() && state.faults.is_healthy(node);
            if is_healthy && let Some(id) = view.id() {
                clusters.entry(state.ownership.cluster(id)).or_default().push((id, node));
            }
        }

        let mut cores = Vec::with_capacity(clusters.len());
        for (cluster, healthy) in clusters {
            let owners = state.ownership.cluster_owners(cluster);
            let masters = owners.runs().iter().map(|run| run.owner).collect();
            let members = largest_clique(healthy, &masters, state);
            cores.push(HealthyCore {
                state,
                service,
                failovers,
                quiet_since,
                members,
                owners,
                masters,
            });
        }
        cores
    }

    /// Returns true if the core contains a majority of the masters that own slots.
    pub(super) fn has_quorum(&self) -> bool {
        self.masters.iter().filter(|&&id| self.contains(id)).count() >= majority(self.masters.len())
    }

    pub(super) fn contains(&self, id: NodeIx) -> bool {
        self.members.contains_key(&id)
    }

    /// Returns true if a member owns slots in the shard that `master` is or was the master of.
    pub(super) fn has_master_in_shard_of(&self, master: NodeIx) -> bool {
        let ownership = &self.state.ownership;
        self.masters.iter().any(|&id| self.contains(id) && ownership.is_same_shard(id, master))
    }

    /// Returns true if each slot of a range has an owner, and `is_included` accepts them all.
    pub(super) fn is_owned_by(
        &self,
        (first, last): (Slot, Slot),
        is_included: impl Fn(NodeIx) -> bool,
    ) -> bool {
        first.up_to(last).all(|slot| self.owners.owner(slot).is_some_and(&is_included))
    }

    pub(super) fn member(&self, id: NodeIx) -> Option<Member<'a>> {
        let node = *self.members.get(&id)?;
        Some(Member { id, node, view: self.state.view.node(node) })
    }

    /// Returns the members, ordered by ID.
    pub(super) fn members(&self) -> impl Iterator<Item = Member<'a>> {
        self.members.iter().map(|(&id, &node)| Member {
            id,
            node,
            view: self.state.view.node(node),
        })
    }

    /// Returns the responsive nodes that `start` can exchange any traffic with, directly or through
    /// other nodes. The result includes `start`.
    pub(super) fn reachable_from(&self, start: NodeNo) -> Vec<NodeNo> {
        let mut unreached = Vec::new();
        for (node, view) in self.state.view.nodes() {
            if node != start && view.is_responsive() {
                unreached.push(node);
            }
        }

        // A breadth-first search, in which `reached` is also the queue.
        let faults = &self.state.faults;
        let mut reached = vec![start];
        let mut next = 0;
        while let Some(&node) = reached.get(next) {
            let neighbours = unreached.extract_if(.., |peer| !faults.is_link_down(node, *peer));
            reached.extend(neighbours);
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
    // Among those, masters come first.
    nodes.sort_by_key(|(id, _)| (state.operator.is_removed(*id), !masters.contains(id)));

    // Grow a clique from each node that no earlier clique contains.
    let mut best = Vec::new();
    let mut best_masters = 0;
    let mut uncovered = nodes.clone();
    while let Some(&start) = uncovered.first() {
        let clique = grow_clique(start, &nodes, state);
        uncovered.retain(|node| !clique.contains(node));

        let stable_masters = clique
            .iter()
            .filter(|(id, _)| masters.contains(id) && !state.operator.is_removed(*id))
            .count();
        if (stable_masters, clique.len()) > (best_masters, best.len()) {
            best = clique;
            best_masters = stable_masters;
        }
    }
    best.into_iter().collect()
}

/// Returns `start`, followed by each candidate that is linked to all nodes chosen before it.
fn grow_clique(
    start: (NodeIx, NodeNo),
    candidates: &[(NodeIx, NodeNo)],
    state: &ObservedState,
) -> Vec<(NodeIx, NodeNo)> {
    let mut clique = vec![start];
    for &(id, node) in candidates {
        if (id, node) == start {
            continue;
        }
        let is_linked_to_all = clique.iter().all(|&(_, member)| {
            state.faults.is_connected(node, member) && state.are_mutual_peers(node, member)
        });
        if is_linked_to_all {
            clique.push((id, node));
        }
    }
    clique
}
