//! Convergence: the members of the core agree on slots, roles, failures and membership.

use std::collections::BTreeMap;

use crate::invariants::messages::ViolationKind;
use crate::invariants::properties::core::Core;
use crate::invariants::{Exemption, Invariant, Report};
use sim_node::effect::notice::NodeRole;
use sim_store::id::NodeIx;
use sim_store::slot::owners::Owners;
use sim_store::time::Time;

pub(super) fn check(core: &Core<'_>, deadline: Time, report: &mut Report) {
    check_membership(core, deadline, report);
    if core.members().nth(1).is_none() {
        return;
    }
    report.checked(Invariant::Convergence);
    // A slot is only announced by its owner (§5.8), so claims from outside the core are not compared.
    let claims = core.state.ownership.owners(|id| core.contains(id));
    check_slots(core, &claims, deadline, report);
    check_moves(core, &claims, deadline, report);
    check_peers(core, deadline, report);
    check_epochs(core, deadline, report);
}

fn check_slots(core: &Core<'_>, claims: &Owners<NodeIx>, deadline: Time, report: &mut Report) {
    for (_, node, view) in core.members() {
        report.checked(Invariant::NodesComeToAgree);
        for run in claims.changes(view.slots()) {
            let kind = match run.owner {
                (None, Some(listed)) if !core.contains(listed) => continue,
                _ if core.state.ownership.assigned().owner(run.first).is_none() => {
                    report.exempt(Exemption::UnassignedSlot);
                    continue;
                }
                _ if core.state.operator.is_range_migrating(run.first, run.last) => {
                    report.exempt(Exemption::OpenSlot);
                    continue;
                }
                (None, _) => ViolationKind::SlotsDisowned,
                (_, None) => ViolationKind::UnassignedOnSomeNodes,
                _ => ViolationKind::OwnerDiffers,
            };
            report.add_for_slot(kind, deadline, vec![node], Some(run.first));
        }
    }
}

/// Checks that each migrated slot is still in the shard that it was moved to.
fn check_moves(core: &Core<'_>, claims: &Owners<NodeIx>, deadline: Time, report: &mut Report) {
    let ownership = &core.state.ownership;
    for (slot, target) in core.state.operator.confirmed_moves() {
        let owner = claims.owner(slot);
        let kind = match owner {
            Some(owner) if ownership.shard(owner) == ownership.shard(target) => None,
            _ if core.owners.owner(slot).is_some_and(|it| !core.contains(it)) => continue,
            Some(_) => Some(ViolationKind::MovedSlotReverted),
            None if core.contains(target) => Some(ViolationKind::MovedSlotUnassigned),
            None => continue,
        };
        report.checked(Invariant::MovedSlotsStayMoved);
        if let Some(kind) = kind {
            let nodes =
                owner.into_iter().chain([target]).filter_map(|it| core.state.view.named(it));
            report.add_for_slot(kind, deadline, nodes.collect(), Some(slot));
        }
    }
}

/// Checks that each member has the right role and no failure flag for every other member.
fn check_peers(core: &Core<'_>, deadline: Time, report: &mut Report) {
    // A node cannot learn the ID of a master that it has never met (§3.8).
    let comparable = |role| match role {
        NodeRole::Replica(master) => NodeRole::Replica(master.filter(|&it| core.contains(it))),
        role => role,
    };
    for (id, node, own) in core.members() {
        report.checked(Invariant::FailIsCleared);
        let role = comparable(own.role());
        for (_, peer, view) in core.members().filter(|it| it.0 != id) {
            let listed = comparable(view.role_of(id));
            let is_same = listed == role
                || role == NodeRole::Replica(None) && matches!(listed, NodeRole::Replica(_));
            let problems = [
                (!is_same, ViolationKind::RolesDiffer),
                (view.suspects(id), ViolationKind::LiveNodeInPfail),
                (view.marks_failed(id), ViolationKind::LiveNodeInFail),
            ];
            for (_, kind) in problems.into_iter().filter(|it| it.0) {
                report.add_outcome(kind, deadline, vec![node, peer]);
            }
        }
    }
}

fn check_epochs(core: &Core<'_>, deadline: Time, report: &mut Report) {
    let mut epochs = BTreeMap::new();
    for (_, node, view) in core.members().filter(|it| core.masters.contains(&it.0)) {
        report.checked(Invariant::EpochsComeToDiffer);
        if let Some(other) = epochs.insert(view.config_epoch(), node) {
            report.add_outcome(ViolationKind::EpochCollision, deadline, vec![other, node]);
        }
    }
}

/// Checks that a member and a healthy node that it is connected to know each other, or neither does.
fn check_membership(core: &Core<'_>, deadline: Time, report: &mut Report) {
    let state = core.state;
    for (peer, peer_view) in state.view.nodes() {
        let is_healthy = peer_view.is_responsive() && state.faults.is_healthy(peer);
        let Some(peer_id) = peer_view.name().filter(|_| is_healthy) else { continue };
        if core.contains(peer_id) {
            report.checked(Invariant::MembershipIsMutual);
            continue;
        }
        for (id, node, view) in core.members() {
            if view.knows(peer_id) == peer_view.knows(id) || !state.faults.is_connected(node, peer)
            {
                continue;
            }
            match state.operator.is_removed(id) || state.operator.is_removed(peer_id) {
                true => report.exempt(Exemption::RemovedNode),
                false => report.add_outcome(
                    ViolationKind::OneSidedMembership,
                    deadline,
                    vec![node, peer],
                ),
            }
        }
    }
}

/// Checks that a core with a quorum marks every unreachable node as FAIL.
pub(super) fn check_failure_detection(core: &Core<'_>, deadline: Time, report: &mut Report) {
    let Some((_, first, view)) = core.members().next().filter(|_| core.has_quorum()) else {
        return;
    };
    let reachable = core.reachable_from(first);
    for peer in view.known().filter(|&it| !core.contains(it)) {
        let peer_node = core.state.view.named(peer);
        // Only nodes that know a peer can report it, so the quorum must know it.
        if peer_node.is_some_and(|it| reachable.contains(&it))
            || !core.members().all(|(.., view)| view.knows(peer))
        {
            continue;
        }
        // Redis stops pinging an ID once another one answers at its address, which harms no client
        // unless that ID owns slots.
        if peer_node.is_none() && !core.masters.contains(&peer) {
            report.exempt(Exemption::RemovedNode);
            continue;
        }
        report.checked(Invariant::DeadNodesAreDetected);
        for (_, node, view) in core.members().filter(|it| !it.2.marks_failed(peer)) {
            let kind = if !view.suspects(peer) {
                ViolationKind::NeverPfail
            } else if peer_node.is_some_and(|it| core.state.view.node(it).is_running()) {
                ViolationKind::UnreachableStuckInPfail
            } else {
                ViolationKind::StuckInPfail
            };

            // No node has this ID after a reset or a lost nodes.conf, so report its slots instead.
            let owned = view.slots().runs().iter().find(|run| run.owner == peer);
            if let (None, Some(run)) = (peer_node, owned) {
                report.add_unserved(kind, deadline, vec![node], (run.first, run.last));
            } else {
                report.add_outcome(kind, deadline, peer_node.into_iter().chain([node]).collect());
            }
        }
    }
}
