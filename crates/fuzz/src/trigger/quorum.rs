//! Compares a node's failure flags and its set of masters with the actual state of the cluster.

use std::collections::BTreeSet;

use crate::trigger::history::DetectorContext;
use sim_core::{NodeIx, majority};
use sim_engine::NodeNo;

/// Returns the number of masters with slots, including the IDs that no process has any more.
pub(super) fn master_count(cluster: &DetectorContext) -> usize {
    let owners = cluster.slot_owners();
    let voters = owners.iter().flat_map(|&owner| cluster.view.node(owner).voters());
    let lost: BTreeSet<NodeIx> =
        voters.filter(|&name| cluster.view.named(name).is_none()).collect();
    owners.len() + lost.len()
}

/// Returns true if `node` is a master that can neither serve nor be replaced: it suspects too many
/// masters to be in the majority, but too few suspect it to mark it as FAIL.
pub(super) fn is_down_without_failover(cluster: &DetectorContext, node: NodeNo) -> bool {
    let view = cluster.view.node(node);
    if view.state_ok() {
        return false;
    }

    // A node that has lost nodes.conf claims slots, but under an ID that is not in the cluster.
    let mut owners = cluster.slot_owners();
    owners.retain(|&owner| {
        owner == node || cluster.view.node(owner).id().is_some_and(|id| view.knows(id))
    });
    let is_cut_off = owners.iter().any(|&owner| cluster.are_cut(node, owner));
    if !owners.contains(&node) || !is_cut_off {
        return false;
    }

    let quorum = majority(owners.len());
    let reachable = owners.iter().filter(|&&owner| !flags_as_failing(cluster, node, owner)).count();
    let reporters = owners
        .iter()
        .filter(|&&owner| cluster.is_up(owner) && flags_as_failing(cluster, owner, node))
        .count();
    reachable < quorum && reporters < quorum
}

/// Returns true if `node` is a master that is down because it assigns slots to a failed master, and
/// is cut off from their new owner.
pub(super) fn misses_successor(cluster: &DetectorContext, node: NodeNo) -> bool {
    let view = cluster.view.node(node);
    if view.state_ok() || !cluster.claims_slots(node) {
        return false;
    }

    let mut failed_runs = view.slots().runs().iter().filter(|run| view.marks_failed(run.owner));
    failed_runs.any(|run| {
        cluster.slot_owners().into_iter().any(|owner| {
            let owner_view = cluster.view.node(owner);
            let is_successor = owner_view.id() != Some(run.owner)
                && owner_view.slots().owner(run.first) == owner_view.id();
            is_successor && cluster.are_cut(node, owner)
        })
    })
}

/// Returns true if `observer` flags `subject` as PFAIL or FAIL.
pub(super) fn flags_as_failing(
    cluster: &DetectorContext,
    observer: NodeNo,
    subject: NodeNo,
) -> bool {
    let Some(id) = cluster.view.node(subject).id() else { return false };
    let view = cluster.view.node(observer);
    view.suspects(id) || view.marks_failed(id)
}

/// Returns true if `node` marks a master as FAIL that it cannot reach, although it is connected to
/// a peer that reaches that master and does not flag it.
pub(super) fn keeps_stale_fail(cluster: &DetectorContext, node: NodeNo) -> bool {
    let view = cluster.view.node(node);
    if view.state_ok() {
        return false;
    }

    for owner in cluster.slot_owners() {
        let Some(id) = cluster.view.node(owner).id() else { continue };
        if !view.marks_failed(id) || !cluster.are_cut(node, owner) {
            continue;
        }

        for peer in cluster.all_nodes() {
            let is_bridge = cluster.are_connected(node, peer) && cluster.are_connected(peer, owner);
            if is_bridge && !cluster.view.node(peer).marks_failed(id) {
                return true;
            }
        }
    }
    false
}

pub(super) fn serves_with_wrong_quorum(cluster: &DetectorContext, node: NodeNo) -> bool {
    cluster.view.node(node).state_ok()
        && cluster.claims_slots(node)
        && has_wrong_master_set(cluster, node)
}

/// Returns true if `node` reaches a majority of the masters, but a partition has left it counting
/// so many others that it has no quorum. It counts the `assignees` because of an operator instead.
pub(super) fn lacks_quorum_of_outdated_set(
    cluster: &DetectorContext,
    node: NodeNo,
    assignees: &BTreeSet<NodeIx>,
) -> bool {
    let mut counted = counted_masters(cluster, node);
    counted.retain(|id| !assignees.contains(id) || is_slot_owner(cluster, *id));

    let owners = cluster.slot_owners();
    let reachable = owners.iter().filter(|&&owner| cluster.are_connected(node, owner)).count();
    reachable >= majority(owners.len())
        && reachable < majority(counted.len())
        && has_wrong_master_set(cluster, node)
}

/// Returns true if `node` is cut off from a master, and counts different masters than that master.
pub(super) fn has_wrong_master_set(cluster: &DetectorContext, node: NodeNo) -> bool {
    let counted = counted_masters(cluster, node);
    let owners = cluster.slot_owners();

    // An ordinary failover on the other side only replaces a master that this node still counts.
    let reaches_former_owner = counted
        .iter()
        .filter_map(|&name| cluster.view.named(name))
        .filter(|&master| master != node && !owners.contains(&master))
        .any(|master| cluster.are_connected(node, master));
    if counted.len() == owners.len() && !reaches_former_owner {
        return false;
    }

    owners
        .iter()
        .any(|&owner| cluster.are_cut(node, owner) && counted_masters(cluster, owner) != counted)
}

pub(super) fn is_slot_owner(cluster: &DetectorContext, id: NodeIx) -> bool {
    cluster.view.named(id).is_some_and(|node| cluster.claims_slots(node))
}

fn counted_masters(cluster: &DetectorContext, node: NodeNo) -> BTreeSet<NodeIx> {
    BTreeSet::from_iter(cluster.view.node(node).voters())
}
