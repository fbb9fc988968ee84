//! Durability: a write that a surviving replica received is not lost.
//!
//! The write audit names the replica that held each lost write, so nothing is inferred from timing.

use std::collections::BTreeMap;

use crate::invariants::messages::ViolationKind;
use crate::invariants::properties::failovers::{FailoverLog, Promotion};
use crate::invariants::properties::handover_bound;
use crate::invariants::report::LostWrite;
use crate::invariants::state::ObservedState;
use crate::invariants::{Exemption, Invariant, Report};
use crate::network::NodeNo;
use crate::workload::{AuditedWrites, Cause, Event, Loss};
use sim_store::slot::Slot;
use sim_store::time::{Span, Time};

/// Returns the last time at which a client deleted a key.
pub(super) type DeletionTimes<'a> = &'a dyn Fn(&str) -> Option<Time>;

pub(super) fn check(
    audits: &[AuditedWrites],
    deleted_at: DeletionTimes<'_>,
    log: &FailoverLog,
    state: &ObservedState,
) -> Report {
    let mut report = Report::default();
    let promotions = &log.promotions;
    for AuditedWrites { summary, holders } in audits.iter().filter(|it| it.summary.acknowledged > 0)
    {
        report.checked(Invariant::Durability);
        report.checked(Invariant::ReplicatedWritesSurvive);
        if promotions.iter().any(|it| it.is_coordinated) {
            report.checked(Invariant::ManualFailoversLoseNothing);
        }
        report.writes.acknowledged += summary.acknowledged;
        for event in summary.events.iter().filter(|event| event.lost > 0) {
            *report.writes.lost.entry(event.cause.word().to_owned()).or_default() += event.lost;
        }

        let mut keys: BTreeMap<&str, usize> = BTreeMap::new();
        for (loss, &holder) in summary.losses.iter().zip(holders) {
            let event = &summary.events[loss.event];
            let unused = report.lost_writes.len();
            let key = *keys.entry(&loss.key).or_insert(unused);
            report.lost_writes.push(LostWrite {
                at: event.at,
                acknowledged: loss.acknowledged.map(|(at, _)| at),
                key,
                slot: Slot::of_key(loss.key.as_bytes()),
            });
            if deleted_at(&loss.key).is_some_and(|at| is_explained_by_deletion(loss, event, at)) {
                continue;
            }

            // A replica that an operator has moved to another master can no longer be promoted.
            let acknowledged = loss.acknowledged.map_or(Time::ZERO, |(at, _)| at);
            let was_moved = |node| {
                log.reassignments
                    .iter()
                    .any(|it| it.1 == node && (acknowledged..event.at).contains(&it.0))
            };
            let holder =
                holder.filter(|&node| !was_moved(node) && !is_replaced_writer(loss, event, node));
            match classify(loss, event, holder, promotions) {
                Some((kind, node)) => {
                    let holder = holder.filter(|&it| it != node);
                    report.add_outcome(kind, event.at, [node].into_iter().chain(holder).collect());
                }
                None if matches!(event.cause, Cause::Flush(_)) => {}
                None => report.exempt(Exemption::UnreplicatedWrite),
            }
            if let Some(nodes) =
                find_stale_writer(loss, promotions, handover_bound(state.faults.timeout()))
            {
                report.add_outcome(ViolationKind::ReplacedMasterKeptWriting, event.at, nodes);
            }
        }
        report.harm.lost_keys += keys.len() as u64;
        report.harm.lost_writes += summary.losses.len() as u64;
    }
    report
}

/// Returns true if a write is missing because a client deleted its key at `deleted_at`.
fn is_explained_by_deletion(loss: &Loss, event: &Event, deleted_at: Time) -> bool {
    // The audit blames the next failover or restart for a missing key, if there is one.
    let acknowledged = loss.acknowledged.map_or(Time::ZERO, |(at, _)| at);
    matches!(event.cause, Cause::Unseen(_)) || (acknowledged..=event.at).contains(&deleted_at)
}

/// Returns true if `node` acknowledged a write and lost it by being replaced. It may still hold the
/// write as a replica, but that does not mean that the write was replicated.
fn is_replaced_writer(loss: &Loss, event: &Event, node: NodeNo) -> bool {
    let (Cause::Failover { master: Some(replaced), .. } | Cause::Merge { master: replaced, .. }) =
        event.cause
    else {
        return false;
    };
    replaced == node && loss.acknowledged.is_some_and(|(_, writer)| writer == node)
}

/// Returns the kind of violation that a lost write represents, and the node that lacked the write.
fn classify(
    loss: &Loss,
    event: &Event,
    holder: Option<NodeNo>,
    promotions: &[Promotion],
) -> Option<(ViolationKind, NodeNo)> {
    let writer = loss.acknowledged.map(|(_, by)| by);
    match event.cause {
        Cause::Flush(_) => None,
        Cause::Unseen(node) => Some((ViolationKind::UnexplainedLoss, node)),
        Cause::Restart(node) => holder.map(|_| (ViolationKind::MasterRestartedWithoutWrite, node)),
        Cause::Merge { master, heir, .. } if writer.is_some_and(|it| it != master) => {
            holder.map(|_| (ViolationKind::LostAfterMigration, heir))
        }
        Cause::Merge { heir, .. } => holder.map(|_| (ViolationKind::StaleSideDiscarded, heir)),
        Cause::Failover { heir, .. } => {
            let earlier = &promotions[..promotions.partition_point(|it| it.at <= event.at)];
            let index = earlier.iter().rposition(|it| it.winner == heir);
            let kind = match index.map(|index| (&earlier[index], &earlier[..index])) {
                Some((promotion, before)) if is_write_guaranteed(loss, promotion, before) => {
                    ViolationKind::NewMasterLacksWrites
                }
                Some((promotion, _)) if promotion.was_empty && promotion.was_cut_off_from_copy => {
                    ViolationKind::EmptyReplicaCutOff
                }
                Some((promotion, _)) if promotion.was_empty => ViolationKind::EmptyReplicaPromoted,
                _ if holder? == heir => ViolationKind::DroppedByWinner,
                _ => ViolationKind::WinnerLackedWrite,
            };
            Some((kind, heir))
        }
    }
}

/// Returns true if a coordinated failover must preserve a write. This holds if the old master
/// acknowledged the write, and has neither restarted nor been replaced since (§8.5).
fn is_write_guaranteed(loss: &Loss, promotion: &Promotion, earlier: &[Promotion]) -> bool {
    loss.acknowledged.is_some_and(|(at, by)| {
        promotion.is_coordinated
            && promotion.old_master == Some(by)
            && (promotion.old_master_started..=promotion.at).contains(&at)
            && last_promotion_involving(earlier, by, promotion.at)
                .is_none_or(|it| it.winner == by && it.at <= at)
    })
}

/// Returns a master that acknowledged a lost write more than `bound` after a replica was elected in
/// its place, along with that replica. This violates the single owner property.
fn find_stale_writer(loss: &Loss, promotions: &[Promotion], bound: Span) -> Option<Vec<NodeNo>> {
    let (at, by) = loss.acknowledged?;
    let promotion = last_promotion_involving(promotions, by, at)?;
    (promotion.winner != by && promotion.is_automatic && promotion.at + bound < at)
        .then(|| vec![by, promotion.winner])
}

/// Returns the last promotion until `until` in which a node won or was replaced.
fn last_promotion_involving(
    promotions: &[Promotion],
    node: NodeNo,
    until: Time,
) -> Option<&Promotion> {
    let earlier = &promotions[..promotions.partition_point(|it| it.at <= until)];
    earlier.iter().rfind(|it| it.winner == node || it.old_master == Some(node))
}
