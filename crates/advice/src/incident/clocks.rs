//! Puts all logs on one clock, using events that several nodes log within a round trip.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use crate::incident::log::{NodeLog, UNKNOWN_SKEW};
use crate::incident::reader::LogEntry;
use sim_analysis::server_log::fact::LogFact;
use sim_core::NodeId;

/// Offsets that differ by less than this many milliseconds confirm each other.
const TOLERANCE: i64 = 400;
/// The time zones span 26 hours. Lines that are further apart describe different events.
const OFFSET_MAX: i64 = 27 * 3_600_000;
/// The number of most recent occurrences of an anchor that are compared.
const OCCURRENCES: usize = 16;
/// The number of anchors per log, and of lost links overall, that are compared.
const EVENTS_MAX: usize = 200;
/// The largest difference of time zones that is guessed without an anchor.
const ZONE_MAX: i64 = 14 * 3_600_000;
const QUARTER_HOUR: i64 = 900_000;
/// A smaller offset is latency, not skew.
const LATENCY_MAX: i64 = 50;

/// The anchors of one log, with their times on its own clock.
type LogAnchors = Vec<(ClockAnchor, i64)>;
/// The occurrences of each anchor on the clock of the reference log.
type AnchorTimes = BTreeMap<ClockAnchor, Vec<i64>>;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum ClockAnchor {
    Fail(NodeId),
    Epoch(u64),
    Sync(NodeId),
    /// A partial resync from this offset.
    PartialResync(u64),
    /// A failed node is reachable again. Nodes notice this up to seconds apart.
    FailCleared(NodeId),
}

/// Returns the latest events in a log that other nodes also log, with their times.
fn anchors(log: &NodeLog) -> LogAnchors {
    let anchors = log.entries.iter().enumerate().rev().filter_map(|(index, entry)| {
        Some((anchor_of(entry, log.entries.get(index + 1))?, entry.at))
    });
    anchors.take(EVENTS_MAX).collect()
}

fn anchor_of(entry: &LogEntry, next: Option<&LogEntry>) -> Option<ClockAnchor> {
    Some(match entry.fact {
        // The master logs the offset if it accepts the request, and the replication ID otherwise.
        LogFact::SyncRequest { replid, offset } => {
            let is_accepted = next.is_some_and(|next| next.fact == LogFact::Synced);
            if is_accepted { ClockAnchor::PartialResync(offset) } else { ClockAnchor::Sync(replid) }
        }
        LogFact::SyncContinued(offset) => ClockAnchor::PartialResync(offset),
        LogFact::SyncMismatch(replid) => ClockAnchor::Sync(replid),
        LogFact::Fail(id) => ClockAnchor::Fail(id),
        LogFact::FailCleared { id, kept_slots: false, .. } => ClockAnchor::FailCleared(id),
        LogFact::ElectionStarted(epoch) | LogFact::Vote { epoch, .. } => ClockAnchor::Epoch(epoch),
        _ => return None,
    })
}

/// Shifts all logs to one clock. Without a shared anchor, only the time zone is guessed.
pub(super) fn align(logs: &mut [NodeLog]) {
    let known = align_to_reference(logs);

    // Switch from the reference log's clock to the one that most logs agree on.
    let shifts = logs.iter().filter(|log| log.is_aligned).map(|log| log.shift).collect();
    let common_shift = consensus_offset(shifts).unwrap_or(0);
    for log in logs.iter_mut().filter(|log| log.is_aligned) {
        apply(log, -common_shift);
    }

    let failures = failure_times(logs, &known, common_shift);
    for log in logs.iter_mut().filter(|log| !log.is_aligned) {
        if let Some(zone) = time_zone(log, &failures) {
            apply(log, zone);
        }
    }
}

/// Aligns the logs that share events with a reference log, directly or through other logs.
fn align_to_reference(logs: &mut [NodeLog]) -> AnchorTimes {
    let anchors: Vec<LogAnchors> = logs.iter().map(anchors).collect();
    let mut known = AnchorTimes::new();
    let Some(reference) = reference_log(&anchors) else { return known };

    // The anchors of each newly aligned log may allow further logs to be aligned.
    let mut shifts = vec![(reference, 0)];
    while !shifts.is_empty() {
        for (index, shift) in shifts {
            for &(anchor, at) in &anchors[index] {
                add_occurrence(&mut known, anchor, at + shift);
            }
            apply(&mut logs[index], shift);
            logs[index].is_aligned = true;
        }
        shifts = next_shifts(logs, &anchors, &known);
    }
    known
}

/// Picks the first log with the most FAIL flags, and then with the most anchors.
fn reference_log(anchors: &[LogAnchors]) -> Option<usize> {
    (0..anchors.len()).max_by_key(|&index| {
        let fails =
            anchors[index].iter().filter(|(anchor, _)| matches!(anchor, ClockAnchor::Fail(_)));
        (fails.count(), anchors[index].len(), Reverse(index))
    })
}

fn add_occurrence(known: &mut AnchorTimes, anchor: ClockAnchor, at: i64) {
    let times = known.entry(anchor).or_default();
    let is_new = times.iter().all(|time| (time - at).abs() > TOLERANCE);
    if is_new && times.len() < OCCURRENCES {
        times.push(at);
    }
}

/// Returns the index and the shift of each log that can be aligned now.
fn next_shifts(logs: &[NodeLog], anchors: &[LogAnchors], known: &AnchorTimes) -> Vec<(usize, i64)> {
    let pending = (0..logs.len()).filter(|&index| !logs[index].is_aligned);
    let by_anchors: Vec<_> = pending
        .clone()
        .filter_map(|index| Some((index, offset(&anchors[index], known)?)))
        .collect();
    if !by_anchors.is_empty() {
        return by_anchors;
    }
    pending.filter_map(|index| Some((index, offset_from_demotion(&logs[index], logs)?))).collect()
}

/// Returns the times of the FAIL flags and lost links in the aligned logs, on the common clock.
fn failure_times(logs: &[NodeLog], known: &AnchorTimes, common_shift: i64) -> Vec<i64> {
    let mut failures = Vec::new();
    for (anchor, times) in known {
        if matches!(anchor, ClockAnchor::Fail(_)) {
            failures.extend(times.iter().map(|at| at - common_shift));
        }
    }

    let aligned = logs.iter().filter(|log| log.is_aligned).flat_map(|log| &log.entries);
    let lost_links = aligned.filter(|entry| entry.fact == LogFact::MasterLost);
    failures.extend(lost_links.map(|entry| entry.at).take(EVENTS_MAX));
    failures
}

/// Returns the smallest difference of time zones that puts the log's last outage near a failure.
fn time_zone(log: &NodeLog, failures: &[i64]) -> Option<i64> {
    use LogFact::{Crash, Shutdown, Starting, StateFail};
    let outage = log
        .entries
        .iter()
        .rfind(|entry| matches!(entry.fact, Shutdown | Crash | StateFail | Starting))?;

    failures
        .iter()
        .map(|failed_at| failed_at - outage.at)
        .filter(|&offset| (offset - nearest_zone(offset)).abs() < UNKNOWN_SKEW)
        .map(nearest_zone)
        .filter(|zone| zone.abs() <= ZONE_MAX)
        .min_by_key(|zone| zone.abs())
}

/// Rounds to a multiple of a quarter of an hour.
fn nearest_zone(offset: i64) -> i64 {
    (offset + QUARTER_HOUR / 2).div_euclid(QUARTER_HOUR) * QUARTER_HOUR
}

/// Rounds to a difference of time zones, if one is closer than `tolerance`.
fn snap_to_zone(offset: i64, tolerance: i64) -> i64 {
    let zone = nearest_zone(offset);
    if (offset - zone).abs() < tolerance { zone } else { offset }
}

fn apply(log: &mut NodeLog, shift: i64) {
    log.shift += shift;
    for entry in &mut log.entries {
        entry.at += shift;
        entry.last_repeated_at += shift;
    }
}

/// Returns the offset that the most anchors agree on, preferring the smallest.
fn offset(anchors: &[(ClockAnchor, i64)], known: &AnchorTimes) -> Option<i64> {
    let mut exact = Vec::new();
    let mut approximate = Vec::new();
    for (anchor, at) in anchors {
        let Some(times) = known.get(anchor) else { continue };
        let offsets =
            times.iter().map(|time| time - at).filter(|offset| offset.abs() <= OFFSET_MAX);
        match anchor {
            ClockAnchor::FailCleared(_) => approximate.extend(offsets),
            _ => exact.extend(offsets),
        }
    }
    consensus_offset(exact).or_else(|| consensus_offset(approximate))
}

/// Returns the offset that the most others are close to, preferring the smallest.
fn consensus_offset(mut offsets: Vec<i64>) -> Option<i64> {
    offsets.sort_unstable();
    let best = offsets.iter().copied().max_by_key(|&candidate| {
        let start = offsets.partition_point(|&offset| offset < candidate - TOLERANCE);
        let end = offsets.partition_point(|&offset| offset <= candidate + TOLERANCE);
        (end - start, Reverse(candidate.abs()))
    })?;
    Some(snap_to_zone(best, LATENCY_MAX))
}

/// Aligns an old master by its demotion, which coincides with the clearing of its FAIL flag.
fn offset_from_demotion(log: &NodeLog, logs: &[NodeLog]) -> Option<i64> {
    let position = log.entries.iter().rposition(LogEntry::is_demotion)?;
    let demotion = &log.entries[position];
    let LogFact::BecameReplica(successor) = demotion.fact else { return None };

    let ids: Vec<NodeId> = log.ids().take(OCCURRENCES).collect();
    let voters = logs.iter().filter(|voter| voter.is_aligned);
    let cleared_at =
        voters.filter_map(|voter| old_master_cleared_at(voter, &ids, successor)).min()?;

    // After a partition, the connections recover at different times.
    let mut preceding = log.entries[..position].iter().rev().take(10);
    let was_cut_off = preceding.any(|entry| entry.fact == LogFact::StateFail);
    let tolerance = if was_cut_off { 3_000 } else { 120 };
    Some(snap_to_zone(cleared_at - demotion.at, tolerance))
}

/// Returns when `voter` cleared an old master's FAIL flag, after it had voted for `successor`.
fn old_master_cleared_at(voter: &NodeLog, old_ids: &[NodeId], successor: NodeId) -> Option<i64> {
    let vote = voter
        .entries
        .iter()
        .rfind(|entry| matches!(entry.fact, LogFact::Vote { to, .. } if to == successor))?;

    for entry in voter.entries_between(vote.at, i64::MAX) {
        let LogFact::FailCleared { id, is_replica, .. } = entry.fact else { continue };
        let is_old_master = if old_ids.is_empty() {
            // Its ID is unknown, so accept a master that was flagged shortly before the vote.
            !is_replica && voter.has_entry_between(&LogFact::Fail(id), vote.at - 10_000, vote.at)
        } else {
            old_ids.contains(&id)
        };
        if is_old_master {
            return Some(entry.at);
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: i64 = 3_600_000;

    #[test]
    fn consensus_ignores_outliers_and_latency() {
        assert_eq!(consensus_offset(vec![]), None);
        assert_eq!(consensus_offset(vec![5_100, 0, 5_000]), Some(5_000));
        assert_eq!(consensus_offset(vec![9_000, -2_000]), Some(-2_000));
        assert_eq!(consensus_offset(vec![-HOUR + 49]), Some(-HOUR));
        assert_eq!(consensus_offset(vec![-HOUR + 50]), Some(-HOUR + 50));
    }

    #[test]
    fn a_cleared_flag_only_counts_without_an_exact_anchor() {
        let cleared = ClockAnchor::FailCleared("a".repeat(40).parse().unwrap());
        let epoch = ClockAnchor::Epoch(7);
        let known = AnchorTimes::from([(cleared, vec![1_000]), (epoch, vec![4_000])]);

        assert_eq!(offset(&[(cleared, 0), (epoch, 0)], &known), Some(4_000));
        assert_eq!(offset(&[(cleared, 0), (epoch, 48 * HOUR)], &known), Some(1_000));
    }
}
