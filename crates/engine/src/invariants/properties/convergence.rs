//! Convergence: the members of the core agree on slots, roles, failures and membership.

use std::collections::BTreeMap;

use crate::invariants::messages::ViolationKind;
use crate::invariants::properties::core::{HealthyCore, Member};
use crate::invariants::{Exemption, Invariant, Report};
use sim_core::{NodeIx, Owners, Time};
use sim_node::NodeRole;

pub(super) fn check(core: &HealthyCore<'_>, deadline: Time, report: &mut Report) {
    check_membership(core, deadline, report);
    let has_several_members = core.members().nth(1).is_some();
    if !has_several_members {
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

/// Checks that each member's slot table matches the masters' own `claims`.
fn check_slots(
    core: &HealthyCore<'_>,
    claims: &Owners<NodeIx>,
    deadline: Time,
    report: &mut Report,
) {
    for member in core.members() {
        report.checked(Invariant::SlotMapsConverge);
        for mismatch in claims.changes(member.view.slots()) {
            // A mismatch is a slot range with its owner in each of the two tables.
            let (claimant, listed_owner) = mismatch.owner;
            // `claims` leaves out the owners outside the core.
            if claimant.is_none() && listed_owner.is_some_and(|id| !core.contains(id)) {
                continue;
            }
            // Only the new owner could correct the member, and it is outside the core too. A former
            // owner that has become its replica announces that itself.
            let slots = (mismatch.first, mismatch.last);
            let listed = listed_owner.and_then(|id| core.member(id));
            let lists_master = listed.is_some_and(|it| it.view.role() == NodeRole::Master);
            if claimant.is_none()
                && lists_master
                && core.is_owned_by(slots, |owner| !core.contains(owner))
            {
                report.exempt(Exemption::UnreachableMaster);
                continue;
            }
            if core.state.ownership.assigned().owner(mismatch.first).is_none() {
                report.exempt(Exemption::UnassignedSlot);
                continue;
            }
            if core.state.operator.is_range_migrating(mismatch.first, mismatch.last) {
                report.exempt(Exemption::OpenSlot);
                continue;
            }

            let kind = if claimant.is_none() {
                ViolationKind::ListedOwnerLacksClaim
            } else if listed_owner.is_none() {
                ViolationKind::UnassignedOnSomeNodes
            } else {
                ViolationKind::OwnerDiffers
            };
            report.add_for_slot(kind, deadline, vec![member.node], Some(mismatch.first));
        }
    }
}

/// Checks that each migrated slot is still in the shard that it was moved to.
fn check_moves(
    core: &HealthyCore<'_>,
    claims: &Owners<NodeIx>,
    deadline: Time,
    report: &mut Report,
) {
    let state = core.state;
    for (slot, target) in state.operator.confirmed_moves() {
        let claimant = claims.owner(slot);
        if claimant.is_some_and(|id| state.ownership.is_same_shard(id, target)) {
            report.checked(Invariant::NoOwnershipRollback);
            continue;
        }

        // There is no verdict while the slot may belong to a node outside the core.
        if core.owners.owner(slot).is_some_and(|owner| !core.contains(owner)) {
            continue;
        }
        if claimant.is_none() && !core.contains(target) {
            continue;
        }

        report.checked(Invariant::NoOwnershipRollback);
        let kind = match claimant {
            Some(_) => ViolationKind::MovedSlotReverted,
            None => ViolationKind::MovedSlotUnassigned,
        };
        let nodes = claimant.into_iter().chain([target]).filter_map(|id| state.view.named(id));
        report.add_for_slot(kind, deadline, nodes.collect(), Some(slot));
    }
}

/// Checks that each member has the right role and no failure flag for every other member.
fn check_peers(core: &HealthyCore<'_>, deadline: Time, report: &mut Report) {
    for Member { id, node, view } in core.members() {
        report.checked(Invariant::FailIsCleared);
        let own_role = comparable_role(core, view.role());

        for peer in core.members().filter(|peer| peer.id != id) {
            let listed_role = peer.view.role_of(id);
            let is_role_correct = match own_role {
                // The master is unknown or outside the core, so the peer may list any master.
                NodeRole::Replica(None) => matches!(listed_role, NodeRole::Replica(_)),
                _ => listed_role == own_role,
            };
            if !is_role_correct {
                report.add_outcome(ViolationKind::RolesDiffer, deadline, vec![node, peer.node]);
            } else if listed_role != view.role() {
                report.exempt(Exemption::UnreachableMaster);
            }
            if peer.view.suspects(id) {
                report.add_outcome(ViolationKind::LiveNodeInPfail, deadline, vec![node, peer.node]);
            }
            if peer.view.marks_failed(id) {
                report.add_outcome(ViolationKind::LiveNodeInFail, deadline, vec![node, peer.node]);
            }
        }
    }
}

/// Leaves out a replica's master if it is outside the core. A node cannot learn the ID of a master
/// that it has never met (§3.8).
fn comparable_role(core: &HealthyCore<'_>, role: NodeRole) -> NodeRole {
    match role {
        NodeRole::Replica(Some(master)) if !core.contains(master) => NodeRole::Replica(None),
        _ => role,
    }
}

/// Checks that no two masters with slots share a config epoch.
fn check_epochs(core: &HealthyCore<'_>, deadline: Time, report: &mut Report) {
    let mut masters_by_epoch = BTreeMap::new();
    for master in core.members().filter(|member| core.masters.contains(&member.id)) {
        report.checked(Invariant::UniqueConfigEpochs);
        let collision = masters_by_epoch.insert(master.view.config_epoch(), master.node);
        if let Some(other) = collision {
            report.add_outcome(ViolationKind::EpochCollision, deadline, vec![other, master.node]);
        }
    }
}

/// Checks that a member and a healthy node that it is connected to know each other, or neither does.
fn check_membership(core: &HealthyCore<'_>, deadline: Time, report: &mut Report) {
    let state = core.state;
    for (peer, peer_view) in state.view.nodes() {
        if !peer_view.is_responsive() || !state.faults.is_healthy(peer) {
            continue;
        }
        let Some(peer_id) = peer_view.id() else { continue };

        // The members of a core know each other by definition.
        if core.contains(peer_id) {
            report.checked(Invariant::MembershipIsMutual);
            continue;
        }

        for member in core.members() {
            let is_mutual = member.view.knows(peer_id) == peer_view.knows(member.id);
            if is_mutual || !state.faults.is_connected(member.node, peer) {
                continue;
            }
            if state.operator.is_removed(member.id) || state.operator.is_removed(peer_id) {
                report.exempt(Exemption::RemovedNode);
            } else {
                let nodes = vec![member.node, peer];
                report.add_outcome(ViolationKind::OneSidedMembership, deadline, nodes);
            }
        }
    }
}

/// Checks that a core with a quorum marks every unreachable node as FAIL.
///
/// A core is a set of healthy, mutually connected nodes, so all its members reach the same nodes.
pub(super) fn check_failure_detection(core: &HealthyCore<'_>, deadline: Time, report: &mut Report) {
    let Some(any_member) = core.members().next() else { return };
    if !core.has_quorum() {
        return;
    }

    let reachable = core.reachable_from(any_member.node);
    for peer in any_member.view.known().filter(|&id| !core.contains(id)) {
        let peer_node = core.state.view.named(peer);
        if peer_node.is_some_and(|node| reachable.contains(&node)) {
            continue;
        }
        // Only nodes that know a peer can report it, so the quorum must know it.
        if !core.members().all(|member| member.view.knows(peer)) {
            report.exempt(Exemption::UnknownPeer);
            continue;
        }
        // Redis stops pinging an ID once another one answers at its address, which harms no client
        // unless that ID owns slots.
        if peer_node.is_none() && !core.masters.contains(&peer) {
            report.exempt(Exemption::RemovedNode);
            continue;
        }

        report.checked(Invariant::FailureDetection);
        for member in core.members() {
            if !member.view.marks_failed(peer) {
                report_undetected(core, member, peer, deadline, report);
            }
        }
    }
}

/// Reports that `member` has not marked the dead or unreachable `peer` as FAIL.
fn report_undetected(
    core: &HealthyCore<'_>,
    member: Member<'_>,
    peer: NodeIx,
    deadline: Time,
    report: &mut Report,
) {
    let peer_node = core.state.view.named(peer);
    let kind = if !member.view.suspects(peer) {
        ViolationKind::FailureUndetected
    } else if peer_node.is_some_and(|node| core.state.view.node(node).is_running()) {
        ViolationKind::UnreachableStuckInPfail
    } else {
        ViolationKind::StuckInPfail
    };

    if let Some(peer_node) = peer_node {
        report.add_outcome(kind, deadline, vec![peer_node, member.node]);
        return;
    }

    // No node has this ID after a reset or a lost nodes.conf, so report its slots instead.
    match member.view.slots().runs().iter().find(|run| run.owner == peer) {
        Some(run) => report.add_unserved(kind, deadline, vec![member.node], (run.first, run.last)),
        None => report.add_outcome(kind, deadline, vec![member.node]),
    }
}
