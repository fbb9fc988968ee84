//! Availability: a core with a quorum serves every shard that it has a copy of.

use crate::invariants::messages::ViolationKind;
use crate::invariants::properties::core::{HealthyCore, Member};
use crate::invariants::properties::{handover_bound, recovery_bound};
use crate::invariants::{Exemption, Invariant, Report};
use crate::network::NodeNo;
use crate::world::view::NodeView;
use sim_core::{NodeIx, OwnedRun, Owners, SLOTS, Slot, Time, majority};

/// Checks that a core with a quorum has a master for every slot, and that its members are up.
///
/// A core is a set of healthy, mutually connected nodes.
pub(super) fn check(core: &HealthyCore<'_>, deadline: Time, report: &mut Report) {
    if !core.has_quorum() {
        return;
    }

    let mut unserved =
        Vec::from_iter(core.owners.runs().iter().filter(|run| !has_working_master(core, run)));
    let gaps = Vec::from_iter(gaps(&core.owners));
    let is_covered = unserved.is_empty() && gaps.is_empty();

    // Other slots that are down are reason enough for such an owner to refuse its own (§6.6).
    if !gaps.is_empty() || unserved.iter().any(|run| !awaits_coverage(core, run.owner)) {
        unserved.retain(|run| !awaits_coverage(core, run.owner));
    }
    for run in unserved {
        report_lost_owner(core, run, deadline, report);
    }
    for gap in gaps {
        report_gap(core, gap, deadline, report);
    }

    // A report keeps one violation of each kind, which must be the first to become due.
    let mut members: Vec<_> = core.members().collect();
    members.sort_by_cached_key(|member| state_deadline(core, member.node, deadline));
    for member in members {
        if is_covered || !member.view.settings().require_full_coverage {
            check_state(core, member, deadline, report);
        }
    }
}

/// Returns true if a slot range is served, or claimed by a member of the core.
fn has_working_master(core: &HealthyCore<'_>, run: &OwnedRun<NodeIx>) -> bool {
    if core.contains(run.owner) || core.service.is_served(run.first, run.last) {
        return true;
    }

    // The owner may have died before it announced its claim, leaving the old master in place.
    let mut claims = core.members().flat_map(|member| core.state.ownership.slots_of(member.id));
    claims.any(|&(first, last)| first <= run.first && run.last <= last)
}

/// Returns true for an owner outside the core that requires full coverage, and that reaches a majority
/// of the masters, so that no quorum can replace it.
fn awaits_coverage(core: &HealthyCore<'_>, owner: NodeIx) -> bool {
    let state = core.state;
    let healthy_node = |id| {
        let node = state.view.named(id)?;
        (state.view.node(node).is_responsive() && state.faults.is_healthy(node)).then_some(node)
    };
    let Some(node) = healthy_node(owner) else { return false };

    let masters = core.masters.iter().filter_map(|&id| healthy_node(id));
    let is_reached = |&peer: &NodeNo| {
        peer == node
            || (state.faults.is_connected(node, peer) && state.are_mutual_peers(node, peer))
    };
    state.view.node(node).settings().require_full_coverage
        && masters.filter(is_reached).count() >= majority(core.masters.len())
}

/// Reports a slot range whose owner is lost and has not been replaced, unless it is exempt.
fn report_lost_owner(
    core: &HealthyCore<'_>,
    run: &OwnedRun<NodeIx>,
    deadline: Time,
    report: &mut Report,
) {
    let Some((candidate, copied_at)) = failover_candidate(core, run.owner) else {
        report.exempt(Exemption::NoCopy);
        return;
    };
    if core.state.operator.is_range_migrating(run.first, run.last) {
        report.exempt(Exemption::OpenSlot);
        return;
    }

    // If the shard has a working master, it is only these slots that are down.
    let kind = if core.has_master_in_shard_of(run.owner) || core.masters.contains(&candidate.id) {
        ViolationKind::SlotsWithoutOwner
    } else {
        ViolationKind::MasterNotReplaced
    };
    let deadline = deadline.max(copied_at + recovery_bound(core.state.faults.timeout()));
    report.add_unserved(kind, deadline, vec![candidate.node], (run.first, run.last));
}

/// Returns a member that has the data of `master` and is allowed to fail over, and the time since
/// which some such member has had it.
fn failover_candidate<'a>(core: &HealthyCore<'a>, master: NodeIx) -> Option<(Member<'a>, Time)> {
    let ownership = &core.state.ownership;
    let shard = ownership.shard(master)?;
    let mut candidates = core.members().filter(|member| {
        let leads_other_shard =
            core.masters.contains(&member.id) && !ownership.is_same_shard(member.id, master);
        !member.view.settings().replica_no_failover
            && !leads_other_shard
            && ownership.has_copy(member.node, shard, core.quiet_since)
    });

    let first = candidates.next()?;
    let copied_at = |member: Member<'_>| ownership.copied_at(member.node, shard);
    Some((first, candidates.map(copied_at).fold(copied_at(first), Time::min)))
}

/// Reports a slot range that no node claims, unless it is exempt.
fn report_gap(
    core: &HealthyCore<'_>,
    (first, last): (Slot, Slot),
    deadline: Time,
    report: &mut Report,
) {
    let ownership = &core.state.ownership;
    let Some(last_owner) = ownership.assigned().owner(first) else {
        report.exempt(Exemption::UnassignedSlot);
        return;
    };

    let cluster = ownership.cluster(last_owner);
    let was_in_this_cluster = core.masters.iter().any(|&id| ownership.cluster(id) == cluster);
    if !was_in_this_cluster {
        report.exempt(Exemption::UnassignedSlot);
    } else if core.state.operator.is_range_migrating(first, last) {
        report.exempt(Exemption::OpenSlot);
    } else {
        let nodes = Vec::from_iter(core.state.view.named(last_owner));
        report.add_unserved(ViolationKind::SlotsWithoutOwner, deadline, nodes, (first, last));
    }
}

/// Checks that a member accepts commands.
fn check_state(core: &HealthyCore<'_>, member: Member<'_>, deadline: Time, report: &mut Report) {
    let Member { node, view, .. } = member;
    report.checked(Invariant::Availability);
    report.checked(Invariant::ClusterStateRecovers);
    if view.state_ok() {
        return;
    }

    // The node is excused if each slot with a failing owner is in an unfinished migration.
    let runs = view.slots().runs().iter();
    let failing_runs: Vec<_> =
        runs.filter(|run| view.marks_failed(run.owner) || view.suspects(run.owner)).collect();
    let mut failing_slots = failing_runs.iter().flat_map(|run| run.first.up_to(run.last));
    let all_migrating = failing_slots.all(|slot| core.state.operator.is_partly_assigned(slot));
    if !failing_runs.is_empty() && all_migrating {
        report.exempt(Exemption::OpenSlot);
        return;
    }

    let (kind, witness) = explain_down_state(view, &failing_runs);
    if kind == ViolationKind::DownWithUnassignedSlots && cannot_learn_missing_slots(core, member) {
        report.exempt(Exemption::UnreachableMaster);
        return;
    }
    report.add_for_slot(kind, state_deadline(core, node, deadline), vec![node], witness);
}

/// Returns true if a member has never had an owner for its unassigned slots, and is cut off from the
/// owner of some of them. Only the owner announces a slot (§5.8).
fn cannot_learn_missing_slots(core: &HealthyCore<'_>, member: Member<'_>) -> bool {
    let is_cut_off = |owner| {
        let owner = core.state.view.named(owner);
        owner.is_some_and(|owner| !core.state.faults.is_connected(member.node, owner))
    };
    let gaps = gaps(member.view.slots());
    if gaps.iter().any(|&gap| core.state.known_slots.has_known_owner(member.node, gap)) {
        return false;
    }
    gaps.into_iter().any(|gap| core.is_owned_by(gap, is_cut_off))
}

/// Returns the reason why a node is down, and a slot that shows it. `failing` lists the ranges
/// whose owner the node has flagged as PFAIL or FAIL.
fn explain_down_state(
    view: &NodeView,
    failing: &[&OwnedRun<NodeIx>],
) -> (ViolationKind, Option<Slot>) {
    if let Some(failed) = failing.iter().find(|run| view.marks_failed(run.owner)) {
        return (ViolationKind::DownWithFailingOwner, Some(failed.first));
    }

    // A PFAIL flag does not affect coverage, so a gap takes precedence over it.
    if let Some(&(unassigned, _)) = gaps(view.slots()).first()
        && (failing.is_empty() || view.settings().require_full_coverage)
    {
        return (ViolationKind::DownWithUnassignedSlots, Some(unassigned));
    }

    match failing.first() {
        Some(suspected) => (ViolationKind::DownWithFailingOwner, Some(suspected.first)),
        None => (ViolationKind::DownWithoutReason, None),
    }
}

/// Returns the time from which a node counts as staying down, which may be in the future. A node
/// needs time to hear from the slot owners after it goes down, and after an owner changes.
fn state_deadline(core: &HealthyCore<'_>, node: NodeNo, deadline: Time) -> Time {
    let Some(down_since) = core.service.down_since(node) else { return deadline };
    let claims = core.owners.runs().iter().filter_map(|run| core.state.ownership.claim(run.owner));
    let since = claims.map(|claim| claim.changed_at).fold(down_since, Time::max);
    deadline.max(since + handover_bound(core.state.faults.timeout()))
}

/// Returns the unassigned slot ranges.
fn gaps<T: Copy + Eq>(owners: &Owners<T>) -> Vec<(Slot, Slot)> {
    let mut gaps = Vec::new();
    let mut next = 0;
    for run in owners.runs() {
        gaps.extend(inclusive_range(next, run.first.number()));
        next = run.last.number() + 1;
    }
    gaps.extend(inclusive_range(next, SLOTS));
    gaps
}

/// Returns the first and last slot of `start..end`, or `None` if that range is empty.
fn inclusive_range(start: u16, end: u16) -> Option<(Slot, Slot)> {
    if start >= end {
        return None;
    }
    Some((Slot::new(start)?, Slot::new(end - 1)?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn gaps_are_the_complement_of_the_assigned_slots() {
        assert_eq!(gaps(&Owners::<u8>::new()), [(Slot::FIRST, Slot::LAST)]);

        let mut owners = Owners::full(0);
        let middle = Slot::new(100).unwrap();
        owners.assign(middle, middle, Some(1));
        assert!(gaps(&owners).is_empty());

        let holes = [Slot::FIRST, middle, Slot::LAST];
        for slot in holes {
            owners.assign(slot, slot, None);
        }
        assert_eq!(gaps(&owners), holes.map(|slot| (slot, slot)));
    }
}
