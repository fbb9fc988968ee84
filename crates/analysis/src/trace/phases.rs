//! Divides each outage into consecutive phases, and gives the reason for each.
//!
//! Many slots can be down at once for different reasons. The account follows those that recover
//! last, because they determine the length of the outage. After each recorded decision, it takes
//! the [`PhaseKind`] of those slots.

use std::cmp::Reverse;

pub use crate::trace::shard::PhaseKind;

use crate::trace::Trace;
use crate::trace::shard::TraceCursor;
use sim_core::{Span, Time};
use sim_engine::{Downtime, LONG_STALL, OutagePeriod};

/// The unit in which phases are shown. A shorter phase is added to its neighbour.
pub(super) const RESOLUTION: Span = Span::millis(10);

/// An interval in which at least one slot was not served.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Outage {
    pub from: Time,
    pub to: Time,
    /// True if the run ended first.
    pub(crate) is_ongoing: bool,
    /// Each phase starts when the previous one ends. A change in a figure starts a new one.
    pub phases: Vec<OutagePhase>,
    pub(super) downtime: Downtime,
}

#[derive(Debug, Clone, Copy)]
#[non_exhaustive]
pub struct OutagePhase {
    pub from: Time,
    pub to: Time,
    pub kind: PhaseKind,
}

impl Outage {
    /// Returns the outages on the majority side, except for stalls that even a healthy cluster
    /// has. Real servers do not expose their decisions, so their runs have none.
    #[must_use]
    pub fn all(trace: &Trace<'_>) -> Vec<Outage> {
        let downtime = trace.service.majority_history().downtime();
        let mut intervals = downtime.intervals();
        intervals.retain(|&(from, to)| to.since(from) >= LONG_STALL);
        if trace.is_real() || intervals.is_empty() {
            return Vec::new();
        }

        let mut cursor = TraceCursor::new(trace);
        let mut outages: Vec<Outage> = Vec::new();
        for (from, to) in intervals {
            let all = downtime.periods();
            let periods = &all[all.partition_point(|period| period.from < from)
                ..all.partition_point(|period| period.from <= to)];

            let is_ongoing = periods.iter().any(|period| period.is_ongoing);
            cursor.seek(from);
            let downtime = Downtime::from_iter(periods.iter().copied());
            let mut outage = Outage { from, to, is_ongoing, phases: Vec::new(), downtime };
            for period in critical_path(periods, to) {
                outage.append_phases(&mut cursor, &period);
            }
            outages.push(outage);
        }

        // The start of a timer is only known once the end of its phase is.
        cursor.rewind();
        for outage in &mut outages {
            outage.split_at_next_pings(&mut cursor);
        }
        outages
    }

    /// Returns the outage that is in progress at a time.
    pub(crate) fn at(trace: &Trace<'_>, at: Time) -> Option<Outage> {
        Outage::all(trace).into_iter().find(|outage| (outage.from..=outage.to).contains(&at))
    }

    #[must_use]
    pub(crate) fn length(&self) -> Span {
        self.to.since(self.from)
    }

    /// Returns true if the run ended before the outage did.
    #[must_use]
    pub fn is_ongoing(&self) -> bool {
        self.is_ongoing
    }

    /// Returns the phases as reports show them. Their lengths are rounded, and add up to the printed
    /// length of the outage.
    #[must_use]
    pub fn rounded_phases(&self) -> Vec<OutagePhase> {
        let mut steps = self.phases.clone();
        steps.dedup_by(|next, step| step.try_merge(next));
        let longest = steps.iter().map(OutagePhase::length).max().unwrap_or_default();
        steps.retain(|step| step.length() >= RESOLUTION.min(longest));

        // Rounding the boundaries rather than the lengths keeps the sum exact.
        let mut from = self.from;
        for index in 0..steps.len() {
            // A shorter phase must not make a timer seem longer than its setting.
            let end = match steps.get(index + 1) {
                Some(_) if steps[index].kind.is_node_timeout() => steps[index].to,
                Some(next) => next.from,
                None => self.to,
            };
            let end = end.since(self.from).0;
            let to = self.from + Span(end - end % RESOLUTION.0);
            steps[index] = OutagePhase { from, to, ..steps[index] };
            from = to;
        }
        steps.dedup_by(|next, step| step.try_merge(next));
        steps
    }

    /// Returns the wait of the protocol that is in progress at a time. Other obstacles are omitted,
    /// because the record of service describes them.
    #[must_use]
    pub fn phase_kind_at(outages: &[Outage], at: Time) -> Option<PhaseKind> {
        let phases = &outages.get(outages.partition_point(|outage| outage.to <= at))?.phases;
        OutagePhase::kind_at(phases, at)
    }

    /// Appends the phases of one period.
    fn append_phases(&mut self, cursor: &mut TraceCursor<'_>, period: &OutagePeriod) {
        let mut now = period.from;
        while now < period.to {
            cursor.seek(now);
            let finding = cursor.find_phase(period.into(), self.to);
            let next_change = cursor.next_change(period.service.node, finding.master, period.to);
            let to = next_change.min(finding.until);
            assert!(to > now, "a phase must take time");

            match self.phases.last_mut() {
                Some(last) if is_continued(last.kind, finding.kind, cursor) => last.to = to,
                _ => self.phases.push(OutagePhase { from: now, to, kind: finding.kind }),
            }
            now = to;
        }
    }

    /// Splits each node timeout at the ping of the last master that the quorum needs.
    fn split_at_next_pings(&mut self, cursor: &mut TraceCursor<'_>) {
        for phase in std::mem::take(&mut self.phases) {
            match phase.split_at_ping(cursor) {
                Some(parts) => self.phases.extend(parts),
                None => self.phases.push(phase),
            }
        }
    }
}

impl OutagePhase {
    /// Like [`Outage::phase_kind_at`], for phases in time order.
    #[must_use]
    pub fn kind_at(phases: &[OutagePhase], at: Time) -> Option<PhaseKind> {
        let phase = phases.get(phases.partition_point(|phase| phase.to <= at))?;
        if at < phase.from || matches!(phase.kind, PhaseKind::Obstacle(_) | PhaseKind::Unexplained)
        {
            return None;
        }
        Some(phase.kind)
    }

    #[must_use]
    pub fn length(&self) -> Span {
        self.to.since(self.from)
    }

    fn split_at_ping(self, cursor: &mut TraceCursor<'_>) -> Option<[OutagePhase; 2]> {
        let (PhaseKind::NodeTimeout { master, timeout, .. }
        | PhaseKind::LongerTimeout { master, timeout, .. }) = self.kind
        else {
            return None;
        };
        cursor.seek(self.from);
        let ping = cursor.next_ping(master, self.to)?;
        let voter = ping.voter;
        let is_late = ping.is_late;

        let pending = match self.kind {
            _ if self.to.since(ping.at) != timeout => return None,
            PhaseKind::NodeTimeout { cause, .. } => {
                PhaseKind::PendingPing { master, voter, timeout, cause }
            }
            longer => longer,
        };
        Some([
            OutagePhase {
                to: ping.at,
                kind: PhaseKind::NextPing { master, voter, is_late },
                ..self
            },
            OutagePhase { from: ping.at, kind: pending, ..self },
        ])
    }

    /// Extends the phase by the next one and returns true, if at most the number of flags on a
    /// master differs. The result has the higher number.
    fn try_merge(&mut self, next: &OutagePhase) -> bool {
        match (self.kind, next.kind) {
            (
                PhaseKind::Undetected { master, flags, .. },
                PhaseKind::Undetected { master: next_master, flags: next_flags, .. },
            ) if master == next_master => {
                if next_flags > flags {
                    self.kind = next.kind;
                }
            }
            _ if self.kind == next.kind => {}
            _ => return false,
        }
        self.to = next.to;
        true
    }
}

/// Returns true if `last` still describes the slots that now wait for `next`.
fn is_continued(last: PhaseKind, next: PhaseKind, cursor: &TraceCursor<'_>) -> bool {
    match (last, next) {
        // The nodes of a split cluster refuse clients one after another, for the same reason.
        (
            PhaseKind::NoMajority { node, reachable },
            PhaseKind::NoMajority { reachable: now, .. },
        ) => {
            reachable == now
                && cursor.view.node(node).is_responsive()
                && cursor.count_reachable_shards(node) == now
        }
        _ => last == next,
    }
}

/// Returns consecutive periods that cover an outage. It works backwards from `end`, and stays with
/// the same slots for as long as they were down.
fn critical_path(periods: &[OutagePeriod], mut end: Time) -> Vec<OutagePeriod> {
    let mut path: Vec<OutagePeriod> = Vec::new();
    loop {
        let earlier = &periods[..periods.partition_point(|period| period.from < end)];
        let best = earlier.iter().filter(|period| period.to >= end).max_by_key(|period| {
            let has_same_slots = path
                .last()
                .is_some_and(|next| period.first <= next.last && next.first <= period.last);
            (has_same_slots, period.to, Reverse(period.from))
        });
        let Some(mut period) = best.copied() else { break };

        period.to = end;
        end = period.from;
        path.push(period);
    }
    path.reverse();
    path
}
