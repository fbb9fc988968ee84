//! Puts all logs on one clock, using events that several nodes log within a round trip.

use std::collections::BTreeMap;

use crate::incident::fact::LogFact;
use crate::incident::line::Writer;
use crate::incident::log::{NodeLog, UNKNOWN_SKEW};
use crate::incident::reader::LogEntry;
use sim_store::id::NodeId;

/// Offsets that differ by less than this many milliseconds confirm each other.
const TOLERANCE: i64 = 400;
/// The time zones span 26 hours. Lines that are further apart describe different events.
const OFFSET_MAX: i64 = 27 * 3_600_000;
/// The number of most recent occurrences of an anchor that are compared.
const OCCURRENCES: usize = 16;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum ClockAnchor {
    Fail(NodeId),
    Epoch(u64),
    Sync(NodeId),
    /// A partial resync from this offset.
    Continued(u64),
    /// A failed node is reachable again. Nodes notice this up to seconds apart.
    Cleared(NodeId),
}

fn anchors(log: &NodeLog) -> Vec<(ClockAnchor, i64)> {
    let anchors = log.entries.iter().enumerate().rev().filter_map(|(index, entry)| {
        let is_accepted =
            || log.entries.get(index + 1).is_some_and(|it| it.fact == LogFact::Synced);
        let anchor = match entry.fact {
            LogFact::SyncRequest { offset, .. } if is_accepted() => ClockAnchor::Continued(offset),
            LogFact::SyncContinued(offset) => ClockAnchor::Continued(offset),
            LogFact::Fail(id) => ClockAnchor::Fail(id),
            LogFact::ElectionStarted(epoch) | LogFact::Vote { epoch, .. } => {
                ClockAnchor::Epoch(epoch)
            }
            LogFact::SyncRequest { history, .. } | LogFact::SyncMismatch(history) => {
                ClockAnchor::Sync(history)
            }
            LogFact::FailCleared { id, kept_slots: false, .. } => ClockAnchor::Cleared(id),
            _ => return None,
        };
        Some((anchor, entry.at))
    });
    anchors.take(200).collect()
}

/// Shifts all logs to one clock. Without a shared anchor, only
/// the time zone is guessed.
pub(super) fn align(logs: &mut [NodeLog]) {
    let anchors: Vec<_> = logs.iter().map(anchors).collect();
    let weight = |index: usize| {
        let fails = anchors[index].iter().filter(|it| matches!(it.0, ClockAnchor::Fail(_)));
        (fails.count(), anchors[index].len(), usize::MAX - index)
    };
    let mut known: BTreeMap<ClockAnchor, Vec<i64>> = BTreeMap::new();
    let mut next =
        Vec::from_iter((0..logs.len()).max_by_key(|index| weight(*index)).map(|it| (it, 0)));
    while !next.is_empty() {
        for (index, shift) in next {
            for (anchor, at) in &anchors[index] {
                let times = known.entry(*anchor).or_default();
                let is_new = times.iter().all(|it| (it - at - shift).abs() > TOLERANCE);
                times.extend((is_new && times.len() < OCCURRENCES).then_some(at + shift));
            }
            apply(&mut logs[index], shift);
            logs[index].is_aligned = true;
        }
        let pending = || (0..logs.len()).filter(|index| !logs[*index].is_aligned);
        next =
            pending().filter_map(|index| Some((index, offset(&anchors[index], &known)?))).collect();
        if next.is_empty() {
            next = pending()
                .filter_map(|index| Some((index, by_demotion(&logs[index], logs)?)))
                .collect();
        }
    }
    // Keep the clock that most logs agree on.
    let common =
        best(logs.iter().filter(|it| it.is_aligned).map(|it| it.shift).collect()).unwrap_or(0);
    logs.iter_mut().filter(|it| it.is_aligned).for_each(|log| apply(log, -common));
    let fails = known.iter().filter(|(anchor, _)| matches!(anchor, ClockAnchor::Fail(_)));
    let mut failures: Vec<i64> = fails.flat_map(|(_, times)| times).map(|at| at - common).collect();
    let aligned = logs.iter().filter(|it| it.is_aligned).flat_map(|it| &it.entries);
    failures.extend(aligned.filter(|it| it.fact == LogFact::MasterLost).map(|it| it.at).take(200));
    for log in logs.iter_mut().filter(|it| !it.is_aligned) {
        let zone = time_zone(log, &failures);
        apply(log, zone.unwrap_or(0));
    }
}

/// Returns the smallest difference of time zones that puts the log's last outage near a failure.
fn time_zone(log: &NodeLog, failures: &[i64]) -> Option<i64> {
    let is_outage = |it: &&LogEntry| {
        matches!(
            it.fact,
            LogFact::Shutdown | LogFact::Crash | LogFact::StateFail | LogFact::Starting
        )
    };
    let outage = log.entries.iter().rfind(is_outage)?;
    let zones = failures.iter().filter_map(|at| {
        let zone = nearest_zone(at - outage.at);
        ((at - outage.at - zone).abs() < UNKNOWN_SKEW && zone.abs() <= 14 * 3_600_000)
            .then_some(zone)
    });
    zones.min_by_key(|zone| zone.abs())
}

/// Rounds to a multiple of a quarter of an hour.
fn nearest_zone(offset: i64) -> i64 {
    (offset + 450_000).div_euclid(900_000) * 900_000
}

fn apply(log: &mut NodeLog, shift: i64) {
    log.shift += shift;
    for entry in &mut log.entries {
        entry.at += shift;
        entry.until += shift;
    }
}

/// Returns the offset that the most anchors agree on, preferring the smallest.
fn offset(own: &[(ClockAnchor, i64)], known: &BTreeMap<ClockAnchor, Vec<i64>>) -> Option<i64> {
    let mut offsets: Vec<(i64, bool)> = Vec::new();
    for (anchor, at) in own {
        let is_exact = !matches!(anchor, ClockAnchor::Cleared(_));
        offsets.extend(known.get(anchor).into_iter().flatten().map(|other| (other - at, is_exact)));
    }
    offsets.retain(|it| it.0.abs() <= OFFSET_MAX);
    if offsets.iter().any(|it| it.1) {
        offsets.retain(|it| it.1);
    }
    best(offsets.into_iter().map(|it| it.0).collect())
}

fn best(mut offsets: Vec<i64>) -> Option<i64> {
    offsets.sort_unstable();
    let support = |offset: i64| {
        offsets.partition_point(|it| *it <= offset + TOLERANCE)
            - offsets.partition_point(|it| *it < offset - TOLERANCE)
    };
    let best = offsets.iter().copied().max_by_key(|it| (support(*it), -it.abs()))?;
    // A few milliseconds are latency, not skew.
    let zone = nearest_zone(best);
    Some(if (best - zone).abs() < 50 { zone } else { best })
}

/// Aligns an old master by its demotion, which coincides with the clearing of its FAIL flag.
fn by_demotion(log: &NodeLog, logs: &[NodeLog]) -> Option<i64> {
    let is_demotion =
        |it: &LogEntry| matches!(it.fact, LogFact::Follows(_)) && it.writer == Writer::Master;
    let position = log.entries.iter().rposition(is_demotion)?;
    let demotion = &log.entries[position];
    let own: Vec<NodeId> = log.ids().take(OCCURRENCES).collect();
    let offsets = logs.iter().filter(|it| it.is_aligned).filter_map(|voter| {
        let is_vote = |it: &&LogEntry| matches!(it.fact, LogFact::Vote { to, .. } if demotion.fact == LogFact::Follows(to));
        let vote = voter.entries.iter().rfind(is_vote)?;
        let was_flagged = |id| voter.between(vote.at - 10_000, vote.at).iter().any(|it| it.fact == LogFact::Fail(id));
        let clear = voter.between(vote.at, i64::MAX).iter().find(|it| match it.fact {
            LogFact::FailCleared { id, is_replica: false, .. } if own.is_empty() => was_flagged(id),
            LogFact::FailCleared { id, .. } => own.contains(&id),
            _ => false,
        })?;
        Some(clear.at - demotion.at)
    });
    let offset = offsets.min()?;
    // After a partition, the connections recover at different times.
    let was_cut_off =
        log.entries[..position].iter().rev().take(10).any(|it| it.fact == LogFact::StateFail);
    let (zone, tolerance) = (nearest_zone(offset), if was_cut_off { 3_000 } else { 120 });
    Some(if (offset - zone).abs() < tolerance { zone } else { offset })
}
