//! Durability: a write that a surviving replica received is not lost.
//!
//! The write audit names the replica that held each lost write, so nothing is inferred from timing.

use std::collections::BTreeMap;

use crate::invariants::messages::ViolationKind;
use crate::invariants::properties::failovers::{FailoverLog, Promotion};
use crate::invariants::properties::handover_bound;
use crate::invariants::report::LostWriteRecord;
use crate::invariants::state::ObservedState;
use crate::invariants::{Exemption, Invariant, Report};
use crate::network::NodeNo;
use crate::workload::{AuditedWrites, WorkloadSummary, WriteLoss, WriteLossCause, WriteLossEvent};
use sim_core::{Slot, Span, Time};

/// Returns the last time at which a client deleted a key.
pub(super) type DeletionTimes<'a> = &'a dyn Fn(&str) -> Option<Time>;

/// Counts the lost writes of all workloads, and reports those that should have survived.
pub(super) fn check(
    audits: &[AuditedWrites],
    deleted_at: DeletionTimes<'_>,
    log: &FailoverLog,
    state: &ObservedState,
) -> Report {
    let mut report = Report::default();
    for AuditedWrites { summary, holders } in audits {
        if summary.acknowledged == 0 {
            continue;
        }

        report.checked(Invariant::Durability);
        report.checked(Invariant::ReplicatedWritesSurvive);
        if log.promotions.iter().any(|promotion| promotion.is_coordinated) {
            report.checked(Invariant::LosslessManualFailover);
        }
        count_writes(summary, &mut report);

        // A key is numbered by the index of its first lost write, which is unique across workloads.
        let mut key_numbers: BTreeMap<&str, usize> = BTreeMap::new();
        for (loss, &holder) in summary.losses.iter().zip(holders) {
            let event = &summary.events[loss.event];
            let key_number = *key_numbers.entry(&loss.key).or_insert(report.lost_writes.len());
            report.lost_writes.push(LostWriteRecord {
                at: event.at,
                acknowledged: loss.acknowledged.map(|(at, _)| at),
                key: key_number,
                slot: Slot::of_key(loss.key.as_bytes()),
            });

            // A write that is missing because its key was deleted is not a violation.
            let was_deleted =
                deleted_at(&loss.key).is_some_and(|at| is_explained_by_deletion(loss, event, at));
            if was_deleted {
                report.exempt(Exemption::DeletedKey);
            } else {
                check_loss(loss, event, holder, log, state, &mut report);
            }
        }
        report.harm.lost_keys += key_numbers.len() as u64;
    }
    report
}

fn count_writes(summary: &WorkloadSummary, report: &mut Report) {
    report.writes.acknowledged += summary.acknowledged;
    report.harm.lost_writes += summary.losses.len() as u64;
    for event in summary.events.iter().filter(|event| event.lost > 0) {
        *report.writes.lost.entry(event.cause.label().to_owned()).or_default() += event.lost;
    }
}

/// Reports or exempts a write that was lost in `event`. `holder` is a replica that had received it.
fn check_loss(
    loss: &WriteLoss,
    event: &WriteLossEvent,
    holder: Option<NodeNo>,
    log: &FailoverLog,
    state: &ObservedState,
    report: &mut Report,
) {
    // A replica that an operator has moved to another master can no longer be promoted.
    let acked_at = loss.acknowledged.map_or(Time::ZERO, |(at, _)| at);
    let holder = holder.filter(|&node| {
        !log.was_reassigned(node, acked_at..event.at) && !is_replaced_writer(loss, event, node)
    });

    // Replication is asynchronous, so a loss that fits no kind of violation is tolerated.
    if let Some((kind, node)) = classify(loss, event, holder, &log.promotions) {
        let nodes = match holder {
            Some(holder) if holder != node => vec![node, holder],
            _ => vec![node],
        };
        report.add_outcome(kind, event.at, nodes);
    } else if matches!(event.cause, WriteLossCause::Flush(_)) {
        report.exempt(Exemption::DeletedKey);
    } else {
        report.exempt(Exemption::UnreplicatedWrite);
    }

    // Independently of that, a replaced master must stop acknowledging writes in time.
    let bound = handover_bound(state.faults.timeout());
    if let Some(nodes) = find_stale_writer(loss, &log.promotions, bound) {
        report.add_outcome(ViolationKind::ReplacedMasterKeptWriting, event.at, nodes);
    }
}

/// Returns true if a write is missing because a client deleted its key at `deleted_at`.
fn is_explained_by_deletion(loss: &WriteLoss, event: &WriteLossEvent, deleted_at: Time) -> bool {
    // The audit blames the next failover or restart for a missing key, if there is one.
    let acknowledged = loss.acknowledged.map_or(Time::ZERO, |(at, _)| at);
    matches!(event.cause, WriteLossCause::Unknown(_))
        || (acknowledged..=event.at).contains(&deleted_at)
}

/// Returns true if `node` acknowledged a write and lost it by being replaced. It may still hold the
/// write as a replica, but that does not mean that the write was replicated.
fn is_replaced_writer(loss: &WriteLoss, event: &WriteLossEvent, node: NodeNo) -> bool {
    let was_replaced = match event.cause {
        WriteLossCause::Failover { master, .. } => master == Some(node),
        WriteLossCause::StaleMaster { master, .. } => master == node,
        _ => false,
    };
    was_replaced && loss.acknowledged.is_some_and(|(_, writer)| writer == node)
}

/// Returns the kind of violation that a lost write represents, and the node that lacked the write.
///
/// `holder` is a replica that had received the write. Returns `None` if the loss is permitted.
fn classify(
    loss: &WriteLoss,
    event: &WriteLossEvent,
    holder: Option<NodeNo>,
    promotions: &[Promotion],
) -> Option<(ViolationKind, NodeNo)> {
    let was_replicated = holder.is_some();
    match event.cause {
        WriteLossCause::Flush(_) | WriteLossCause::Exit(_) => None,
        WriteLossCause::Restart(_) | WriteLossCause::StaleMaster { .. } if !was_replicated => None,
        WriteLossCause::Migration(node) => Some((ViolationKind::LostAfterMigration, node)),
        WriteLossCause::Unknown(node) => Some((ViolationKind::UnexplainedLoss, node)),
        WriteLossCause::Restart(node) => Some((ViolationKind::MasterRestartedWithoutWrite, node)),
        WriteLossCause::StaleMaster { master, successor, .. } => {
            let was_written_elsewhere =
                loss.acknowledged.is_some_and(|(_, writer)| writer != master);
            if was_written_elsewhere {
                Some((ViolationKind::LostAfterMigration, successor))
            } else {
                Some((ViolationKind::OldOwnerWriteDiscarded, successor))
            }
        }
        WriteLossCause::Failover { successor: winner, .. } => {
            let promotions = promotions_until(promotions, event.at);
            let kind = classify_failover(loss, winner, holder, promotions)?;
            Some((kind, winner))
        }
    }
}

/// Returns the kind of violation for a write that was lost in the last promotion of `winner`.
///
/// `holder` is a replica that had received the write. Returns `None` if the loss is permitted.
fn classify_failover(
    loss: &WriteLoss,
    winner: NodeNo,
    holder: Option<NodeNo>,
    promotions: &[Promotion],
) -> Option<ViolationKind> {
    // These cases are violations even if no replica had received the write.
    if let Some(index) = promotions.iter().rposition(|promotion| promotion.winner == winner) {
        let promotion = &promotions[index];
        if is_write_guaranteed(loss, promotion, &promotions[..index]) {
            return Some(ViolationKind::NewMasterLacksWrites);
        }
        if promotion.was_empty && promotion.was_cut_off_from_copy {
            return Some(ViolationKind::IsolatedEmptyReplicaPromoted);
        }
        if promotion.was_empty {
            return Some(ViolationKind::EmptyReplicaPromoted);
        }
    }

    match holder {
        Some(holder) if holder == winner => Some(ViolationKind::WinnerDroppedWrite),
        Some(_) => Some(ViolationKind::WinnerLackedWrite),
        None => None,
    }
}

/// Returns true if a coordinated failover must preserve a write. This holds if the old master
/// acknowledged the write, and has neither restarted nor been replaced since (§8.5).
fn is_write_guaranteed(loss: &WriteLoss, promotion: &Promotion, earlier: &[Promotion]) -> bool {
    let Some((acked_at, writer)) = loss.acknowledged else { return false };
    if !promotion.is_coordinated || promotion.old_master != Some(writer) {
        return false;
    }
    if acked_at < promotion.old_master_started || acked_at > promotion.at {
        return false;
    }

    match last_promotion_involving(earlier, writer, promotion.at) {
        Some(previous) => previous.winner == writer && previous.at <= acked_at,
        None => true,
    }
}

/// Returns a master that acknowledged a lost write more than `bound` after a replica was elected in
/// its place, along with that replica. This violates the single owner property.
fn find_stale_writer(
    loss: &WriteLoss,
    promotions: &[Promotion],
    bound: Span,
) -> Option<Vec<NodeNo>> {
    let (acked_at, writer) = loss.acknowledged?;
    let promotion = last_promotion_involving(promotions, writer, acked_at)?;
    let was_voted_out = promotion.winner != writer && promotion.is_automatic;
    if !was_voted_out || acked_at <= promotion.at + bound {
        return None;
    }
    Some(vec![writer, promotion.winner])
}

/// Returns the last promotion until `until` in which a node won or was replaced.
fn last_promotion_involving(
    promotions: &[Promotion],
    node: NodeNo,
    until: Time,
) -> Option<&Promotion> {
    promotions_until(promotions, until)
        .iter()
        .rfind(|promotion| promotion.winner == node || promotion.old_master == Some(node))
}

fn promotions_until(promotions: &[Promotion], until: Time) -> &[Promotion] {
    let count = promotions.partition_point(|promotion| promotion.at <= until);
    &promotions[..count]
}
