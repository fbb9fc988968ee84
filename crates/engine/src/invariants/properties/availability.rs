//! Availability: a core with a quorum serves every shard that it has a copy of.

use crate::invariants::messages::ViolationKind;
use crate::invariants::properties::core::Core;
use crate::invariants::properties::handover_bound;
use crate::invariants::{Exemption, Invariant, Report};
use crate::network::NodeNo;
use crate::world::view::NodeView;
use sim_store::id::NodeIx;
use sim_store::slot::owners::{OwnedRun, Owners};
use sim_store::slot::{SLOTS, Slot};
use sim_store::time::Time;

pub(super) fn check(core: &Core<'_>, deadline: Time, report: &mut Report) {
    if !core.has_quorum() {
        return;
    }
    let mut is_covered = true;
    for run in core.owners.runs() {
        is_covered &= check_owner(core, run, deadline, report);
    }
    for gap in gaps(&core.owners) {
        is_covered = false;
        let ownership = &core.state.ownership;
        let is_own =
            |id| core.masters.iter().any(|&it| ownership.cluster(it) == ownership.cluster(id));
        match ownership.assigned().owner(gap.0).filter(|&id| is_own(id)) {
            None => report.exempt(Exemption::UnassignedSlot),
            Some(_) if core.state.operator.is_range_migrating(gap.0, gap.1) => {
                report.exempt(Exemption::OpenSlot)
            }
            Some(id) => {
                let nodes = Vec::from_iter(core.state.view.named(id));
                report.add_unserved(ViolationKind::SlotsWithoutOwner, deadline, nodes, gap);
            }
        }
    }

    // A report keeps one violation of each kind, which must be the first to become due.
    let mut members: Vec<_> = core.members().collect();
    members.sort_by_cached_key(|&(_, node, _)| state_deadline(core, node, deadline));
    for (_, node, view) in members {
        if is_covered || !view.settings().require_full_coverage {
            check_state(core, node, view, deadline, report);
        }
    }
}

/// Checks that a slot range has a working master, and returns true if it has.
fn check_owner(
    core: &Core<'_>,
    run: &OwnedRun<NodeIx>,
    deadline: Time,
    report: &mut Report,
) -> bool {
    let ownership = &core.state.ownership;
    let claims = |id| ownership.slots_of(id).iter().any(|it| it.0 <= run.first && run.last <= it.1);
    // The owner may have died before it announced its claim, leaving the old master in place.
    if core.contains(run.owner)
        || core.service.is_served(run.first, run.last)
        || core.members().any(|(id, ..)| claims(id))
    {
        return true;
    }
    let copy = core.members().find(|&(_, node, view)| {
        !view.settings().replica_no_failover
            && ownership
                .shard(run.owner)
                .is_some_and(|it| ownership.has_copy(node, it, core.quiet_since))
    });
    // If the shard has a working master, it is only these slots that are down.
    let has_master = core
        .masters
        .iter()
        .any(|&it| core.contains(it) && ownership.shard(it) == ownership.shard(run.owner));
    match copy {
        None => report.exempt(Exemption::NoCopy),
        Some(_) if core.state.operator.is_range_migrating(run.first, run.last) => {
            report.exempt(Exemption::OpenSlot);
        }
        Some((id, node, _)) if has_master || core.masters.contains(&id) => {
            report.add_unserved(
                ViolationKind::SlotsWithoutOwner,
                deadline,
                vec![node],
                (run.first, run.last),
            );
        }
        Some((_, node, _)) => report.add_unserved(
            ViolationKind::MasterNotReplaced,
            deadline,
            vec![node],
            (run.first, run.last),
        ),
    }
    false
}

/// Checks that a member accepts commands.
fn check_state(
    core: &Core<'_>,
    node: NodeNo,
    view: &NodeView,
    deadline: Time,
    report: &mut Report,
) {
    report.checked(Invariant::Availability);
    report.checked(Invariant::ClustersComeBack);
    if view.state_ok() {
        return;
    }
    let operator = &core.state.operator;
    let runs = view.slots().runs().iter();
    let failing: Vec<_> =
        runs.filter(|it| view.marks_failed(it.owner) || view.suspects(it.owner)).collect();
    let is_unfinished = |run: &&OwnedRun<NodeIx>| {
        run.first.up_to(run.last).all(|it| operator.is_partly_assigned(it))
    };
    if !failing.is_empty() && failing.iter().all(is_unfinished) {
        return report.exempt(Exemption::OpenSlot);
    }

    // A PFAIL flag does not affect coverage, so a gap takes precedence over it.
    let gap_decides = view.settings().require_full_coverage
        && !failing.iter().any(|run| view.marks_failed(run.owner));
    let gap = gaps(view.slots()).first().map(|&(first, _)| first);
    let (kind, witness) = if gap.is_some() && (failing.is_empty() || gap_decides) {
        (ViolationKind::DownSlotsUnassigned, gap)
    } else if failing.is_empty() {
        (ViolationKind::DownWithoutReason, None)
    } else {
        let failed = failing.iter().find(|run| view.marks_failed(run.owner));
        (ViolationKind::DownOwnerFailing, Some(failed.unwrap_or(&failing[0]).first))
    };
    report.add_for_slot(kind, state_deadline(core, node, deadline), vec![node], witness);
}

/// Returns the time from which a node counts as staying down, which may be in the future. A node
/// needs time to hear from the slot owners after it goes down, and after an owner changes.
fn state_deadline(core: &Core<'_>, node: NodeNo, deadline: Time) -> Time {
    let Some(down_since) = core.service.down_since(node) else { return deadline };
    let claims = core.owners.runs().iter().filter_map(|run| core.state.ownership.claim(run.owner));
    let since = claims.map(|claim| claim.changed_at).fold(down_since, Time::max);
    deadline.max(since + handover_bound(core.state.faults.timeout()))
}

/// Returns the unassigned slot ranges.
fn gaps<T: Copy + Eq>(owners: &Owners<T>) -> Vec<(Slot, Slot)> {
    let ends = owners.runs().iter().map(|run| run.last.number() + 1);
    let starts = owners.runs().iter().map(|run| run.first.number());
    let ranges = std::iter::once(0).chain(ends).zip(starts.chain([SLOTS]));
    ranges
        .filter(|(from, to)| from < to)
        .filter_map(|(from, to)| Slot::new(from).zip(Slot::new(to - 1)))
        .collect()
}
