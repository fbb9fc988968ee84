//! Tracking of write outages as seen by clients.
//!
//! An outage starts at the send time of the first failed write. It ends when a write from any
//! client succeeds, so a single slow client cannot cause an outage. Neither can a client with a
//! stale slot map: no outage is recorded if the same node keeps serving the slots and never rejects
//! a write.
//!
//! Clients only write to some of the slots, so the result of each write is applied to the whole
//! slot range that the master serves. If a client cannot reach any node, its writes are considered
//! to be failing on all slots.
//!
//! A write that WAIT does not confirm has failed too, although its master has executed it.

use std::ops::Range;

use crate::workload::endpoints::EndpointNo;
use sim_core::{SLOTS, SharedSort, Slot, Span, Time};

/// A period during which every attempted write to a slot range failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClientOutage {
    pub first: u16,
    pub last: u16,
    /// The send time of the first failed write.
    pub from: Time,
    /// The time of the next successful write, or the end of the workload if there was none.
    pub to: Time,
    /// Whether the outage ended with a successful write.
    pub recovered: bool,
    /// The parts of the outage in which a master executed the writes, but WAIT did not confirm them.
    pub unconfirmed: Vec<Range<Time>>,
}

impl ClientOutage {
    #[must_use]
    pub fn length(&self) -> Span {
        self.to.since(self.from)
    }

    /// Returns the total time for which WAIT is the reason.
    #[must_use]
    pub fn unconfirmed_time(&self) -> Span {
        Span(self.unconfirmed.iter().map(|period| period.end.since(period.start).0).sum())
    }

    /// Returns the size of the outage in slot-microseconds (slots times duration).
    #[must_use]
    pub fn slot_micros(&self) -> u64 {
        u64::from(self.last - self.first + 1).saturating_mul(self.length().0)
    }
}

/// The details of a failed write attempt.
#[derive(Debug, Clone, Copy)]
pub(crate) struct WriteAttempt {
    pub(crate) sent: Time,
    pub(crate) to: EndpointNo,
    /// Whether the write was routed by the slot map or a redirection, rather than sent to a random
    /// node.
    pub(crate) is_routed: bool,
    /// Whether the node has executed the write, so that only the confirmation by WAIT is missing.
    pub(crate) is_executed: bool,
}

/// The periods of an ongoing outage in which WAIT has confirmed nothing.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct UnconfirmedPeriods {
    ended: Vec<Range<Time>>,
    /// The start of the current period, and the endpoint that has last executed a write.
    current: Option<(Time, EndpointNo)>,
}

/// A slot range whose availability is tracked as a unit.
#[derive(Debug, Clone)]
struct SlotGroup {
    first: u16,
    last: u16,
    /// The endpoint that last served a write in this range.
    last_endpoint: Option<EndpointNo>,
    /// Whether a write to that endpoint has failed since the last successful write.
    has_failed: bool,
    /// The time of the last successful write.
    last_served_at: Time,
    /// The send time of the first failed write since the last success.
    failing_since: Option<Time>,
    unconfirmed: UnconfirmedPeriods,
}

/// Tracks the availability of each slot range and records completed outages.
#[derive(Debug, Clone)]
pub(crate) struct WriteOutages {
    ranges: Vec<SlotGroup>,
    /// The slot ranges in the most recent slot map.
    slot_map: Vec<(u16, u16)>,
    completed: Vec<ClientOutage>,
}

impl WriteOutages {
    pub(crate) fn new() -> WriteOutages {
        let all = SlotGroup {
            first: 0,
            last: SLOTS - 1,
            last_endpoint: None,
            has_failed: false,
            last_served_at: Time::ZERO,
            failing_since: None,
            unconfirmed: UnconfirmedPeriods::default(),
        };
        WriteOutages { ranges: vec![all], slot_map: Vec::new(), completed: Vec::new() }
    }

    /// Updates the tracked ranges to match a new slot map. A range is not merged with its
    /// neighbours while it has an ongoing outage.
    pub(crate) fn regroup(&mut self, slot_map: Vec<(u16, u16)>) {
        let has_split_ranges = slot_map.len() != self.ranges.len();
        if slot_map == self.slot_map && !has_split_ranges {
            return;
        }

        // Both lists are sorted. Cut the old ranges at the new boundaries, and merge the adjacent
        // pieces of each new range that are in the same state.
        let mut old_ranges = std::mem::take(&mut self.ranges).into_iter().peekable();
        for &(first, last) in &slot_map {
            let first_piece = self.ranges.len();
            while let Some(old) = old_ranges.peek()
                && old.first <= last
            {
                let piece = SlotGroup {
                    first: old.first.max(first),
                    last: old.last.min(last),
                    ..old.clone()
                };
                match self.ranges[first_piece..].last_mut() {
                    Some(previous) if previous.failing_since == piece.failing_since => {
                        previous.merge(piece)
                    }
                    _ => self.ranges.push(piece),
                }

                if old.last > last {
                    // The rest of this old range belongs to the next new one.
                    break;
                }
                old_ranges.next();
            }
        }
        self.slot_map = slot_map;
    }

    #[inline]
    fn index_of(&self, slot: Slot) -> usize {
        self.ranges.partition_point(|range| range.last < slot.number())
    }

    #[inline]
    fn range(&mut self, slot: Slot) -> &mut SlotGroup {
        let index = self.index_of(slot);
        &mut self.ranges[index]
    }

    /// Returns the time of the last successful write to the range of `slot`.
    pub(crate) fn last_success(&self, slot: Slot) -> Option<Time> {
        let range = &self.ranges[self.index_of(slot)];
        range.last_endpoint.map(|_| range.last_served_at)
    }

    /// Returns true if a write to the range of `slot` has failed since its last successful one.
    pub(crate) fn is_failing(&self, slot: Slot) -> bool {
        self.ranges[self.index_of(slot)].failing_since.is_some()
    }

    pub(crate) fn is_any_failing(&self) -> bool {
        self.ranges.iter().any(|range| range.failing_since.is_some())
    }

    /// Records a failed write, unless it went to a random node or predates the last success.
    pub(crate) fn record_failure(&mut self, slot: Slot, attempt: WriteAttempt) {
        let range = self.range(slot);
        let reached_owner = attempt.is_routed || attempt.is_executed;
        if attempt.sent < range.last_served_at || !reached_owner {
            return;
        }

        if range.last_endpoint.is_none_or(|by| by == attempt.to) {
            range.has_failed = true;
        }
        range.mark_failing(attempt.sent);
        range.unconfirmed.record(attempt);
    }

    #[inline]
    pub(crate) fn record_success(&mut self, slot: Slot, by: EndpointNo, now: Time) {
        let range = self.range(slot);
        range.last_served_at = now;
        let Some(from) = range.failing_since.take() else {
            range.last_endpoint = Some(by);
            return;
        };

        // If the same node has served all along, the failures were due to a stale slot map.
        let was_outage = range.last_endpoint != Some(by) || range.has_failed;
        range.last_endpoint = Some(by);
        range.has_failed = false;
        let outage = range.outage(from, now, true);
        range.unconfirmed = UnconfirmedPeriods::default();
        if was_outage {
            self.completed.push(outage);
        }
    }

    /// Marks all slots as failing because clients have been unable to reach any node since the
    /// given time.
    pub(crate) fn mark_all_unreachable(&mut self, since: Time) {
        for range in &mut self.ranges {
            range.has_failed = true;
            range.mark_failing(since.max(range.last_served_at));
        }
    }

    /// Closes any open outages when the clients stop.
    pub(crate) fn end(&mut self, now: Time) {
        self.completed = self.until(now);
        for range in &mut self.ranges {
            range.last_served_at = now;
            range.failing_since = None;
            range.has_failed = false;
            range.unconfirmed = UnconfirmedPeriods::default();
        }
    }

    /// Returns all outages up to `now`, ordered by start time.
    pub(crate) fn until(&self, now: Time) -> Vec<ClientOutage> {
        let open = self
            .ranges
            .iter()
            .filter_map(|range| Some(range.outage(range.failing_since?, now, false)));
        let mut all: Vec<ClientOutage> = self.completed.iter().cloned().chain(open).collect();
        all.shared_sort_by_key(|outage| (outage.from, outage.first));
        all
    }
}

impl SlotGroup {
    /// Appends the adjacent range `next`. The state of the more recently served range is kept.
    fn merge(&mut self, next: SlotGroup) {
        if next.last_served_at > self.last_served_at {
            *self = SlotGroup { first: self.first, ..next };
        } else {
            self.last = next.last;
        }
    }

    fn mark_failing(&mut self, since: Time) {
        if self.failing_since.is_none_or(|earliest| since < earliest) {
            self.failing_since = Some(since);
        }
    }

    fn outage(&self, from: Time, to: Time, recovered: bool) -> ClientOutage {
        let unconfirmed = self.unconfirmed.until(to);
        ClientOutage { first: self.first, last: self.last, from, to, recovered, unconfirmed }
    }
}

impl UnconfirmedPeriods {
    fn record(&mut self, attempt: WriteAttempt) {
        if attempt.is_executed {
            // Replies can arrive in another order than the writes were sent.
            let previous_end = self.ended.last().map_or(Time::ZERO, |period| period.end);
            let start = self.current.map_or(attempt.sent, |(start, _)| start.min(attempt.sent));
            self.current = Some((start.max(previous_end), attempt.to));
            return;
        }

        // A failure on another node only shows that one client has a stale slot map.
        if let Some((start, endpoint)) = self.current
            && endpoint == attempt.to
            && start < attempt.sent
        {
            self.ended.push(start..attempt.sent);
            self.current = None;
        }
    }

    fn until(&self, now: Time) -> Vec<Range<Time>> {
        let current = self.current.map(|(start, _)| start..now);
        self.ended.iter().cloned().chain(current).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn slot(number: u16) -> Slot {
        Slot::new(number).unwrap()
    }

    const A: EndpointNo = EndpointNo(0);
    const B: EndpointNo = EndpointNo(1);

    /// Returns a write attempt that was routed to endpoint A.
    fn at(sent: u64) -> WriteAttempt {
        WriteAttempt { sent: Time(sent), to: A, is_routed: true, is_executed: false }
    }

    /// Returns a write that endpoint A has executed, but WAIT has not confirmed.
    fn unconfirmed(sent: u64) -> WriteAttempt {
        WriteAttempt { is_executed: true, ..at(sent) }
    }

    /// Returns a tracker for a cluster with two masters.
    fn outages() -> WriteOutages {
        let mut outages = WriteOutages::new();
        outages.regroup(vec![(0, 99), (100, 16_383)]);
        outages
    }

    fn spans(outages: &WriteOutages, now: u64) -> Vec<(u16, u16, u64, u64, bool)> {
        let span = |outage: ClientOutage| {
            (outage.first, outage.last, outage.from.0, outage.to.0, outage.recovered)
        };
        outages.until(Time(now)).into_iter().map(span).collect()
    }

    #[test]
    fn outage_spans_first_failure_to_next_success() {
        let mut outages = outages();
        outages.record_failure(slot(5), at(10));
        outages.record_failure(slot(6), at(20));
        outages.record_success(slot(200), A, Time(25));
        outages.record_success(slot(7), A, Time(40));
        outages.record_failure(slot(200), at(50));
        let expected = [(0, 99, 10, 40, true), (100, 16_383, 50, 60, false)];
        assert_eq!(spans(&outages, 60), expected);
        assert_eq!(outages.until(Time(60))[0].slot_micros(), 3_000);
    }

    #[test]
    fn failure_sent_before_last_success_is_ignored() {
        let mut outages = outages();
        outages.record_success(slot(5), A, Time(30));
        outages.record_failure(slot(6), at(20));
        assert_eq!(spans(&outages, 60), []);
        outages.record_failure(slot(6), at(45));
        outages.record_failure(slot(7), at(35));
        outages.record_success(slot(5), A, Time(50));
        outages.record_failure(slot(8), at(40));
        assert_eq!(
            spans(&outages, 60),
            [(0, 99, 35, 50, true)],
            "the earliest send should start the outage"
        );
    }

    #[test]
    fn stale_routing_is_not_an_outage() {
        let mut outages = outages();
        outages.record_success(slot(5), A, Time(10));
        outages.record_failure(slot(5), at(20));
        outages.record_success(slot(5), B, Time(30));
        outages.record_failure(slot(6), at(40));
        outages.record_success(slot(5), B, Time(45));
        assert_eq!(spans(&outages, 60), [(0, 99, 20, 30, true)]);
        outages.record_failure(slot(7), WriteAttempt { to: B, is_routed: false, ..at(50) });
        outages.record_failure(slot(8), WriteAttempt { to: B, ..at(55) });
        outages.record_success(slot(5), B, Time(60));
        outages.record_failure(slot(8), at(70));
        outages.record_success(slot(5), A, Time(80));
        let expected = [(0, 99, 20, 30, true), (0, 99, 55, 60, true), (0, 99, 70, 80, true)];
        assert_eq!(spans(&outages, 90), expected, "the slots should end up back on A");
    }

    #[test]
    fn an_outage_keeps_the_periods_that_wait_causes() {
        let mut outages = outages();
        outages.record_success(slot(5), A, Time(5));
        outages.record_failure(slot(5), WriteAttempt { is_routed: false, ..unconfirmed(10) });
        outages.record_failure(slot(6), WriteAttempt { to: B, ..at(15) });
        outages.record_failure(slot(5), at(20));
        outages.record_failure(slot(5), unconfirmed(30));
        outages.record_success(slot(5), A, Time(45));
        outages.record_failure(slot(5), at(50));

        let [first, second] = &outages.until(Time(60))[..] else { panic!() };
        assert_eq!(first.unconfirmed, [Time(10)..Time(20), Time(30)..Time(45)]);
        assert_eq!((first.length(), first.unconfirmed_time()), (Span(35), Span(25)));
        assert_eq!(second.unconfirmed, []);
    }

    #[test]
    fn unreachable_cluster_is_an_outage_of_all_slots() {
        let mut outages = outages();
        outages.record_success(slot(5), A, Time(10));
        outages.record_success(slot(200), B, Time(30));
        outages.mark_all_unreachable(Time(20));
        outages.mark_all_unreachable(Time(25));
        outages.record_success(slot(5), A, Time(50));
        assert_eq!(spans(&outages, 60), [(0, 99, 20, 50, true), (100, 16_383, 30, 60, false)]);
    }

    #[test]
    fn stopping_clients_ends_open_outages() {
        let mut outages = outages();
        outages.record_failure(slot(5), at(10));
        outages.end(Time(20));
        assert_eq!(spans(&outages, 90), [(0, 99, 10, 20, false)]);
        outages.record_success(slot(5), A, Time(100));
        assert_eq!(spans(&outages, 200), [(0, 99, 10, 20, false)]);
    }

    #[test]
    fn migrated_slots_join_their_new_range() {
        let mut outages = outages();
        outages.regroup(vec![(0, 49), (50, 99), (100, 16_383)]);
        outages.record_failure(slot(60), at(10));
        // The original slot map is restored during the outage.
        outages.regroup(vec![(0, 99), (100, 16_383)]);
        outages.record_success(slot(10), A, Time(20));
        outages.record_success(slot(60), A, Time(30));
        outages.regroup(vec![(0, 99), (100, 16_383)]);
        outages.record_failure(slot(10), at(40));
        outages.record_success(slot(60), A, Time(50));
        assert_eq!(spans(&outages, 60), [(50, 99, 10, 30, true), (0, 99, 40, 50, true)]);
    }

    #[derive(Debug, Clone)]
    enum Step {
        Divide(Vec<u16>),
        Fail(u16, u64),
        Succeed(u16),
        End,
    }

    fn step() -> impl Strategy<Value = Step> {
        prop_oneof![
            1 => prop::collection::btree_set(1..SLOTS, 0..5)
                .prop_map(|firsts| Step::Divide(firsts.into_iter().collect())),
            6 => (0..SLOTS, 0..30_u64).prop_map(|(slot, ago)| Step::Fail(slot, ago)),
            6 => (0..SLOTS).prop_map(Step::Succeed),
            1 => Just(Step::End),
        ]
    }

    proptest! {
        #[test]
        fn outages_are_sorted_and_never_overlap(
            steps in prop::collection::vec((step(), 0..10_u64), 1..100)
        ) {
            let (mut outages, mut now) = (WriteOutages::new(), 0);
            for (step, pause) in steps {
                now += pause;
                match step {
                    Step::Divide(firsts) => {
                        let ends = firsts.iter().map(|first| first - 1).chain([SLOTS - 1]);
                        let firsts = [0].into_iter().chain(firsts.iter().copied());
                        outages.regroup(firsts.zip(ends).collect());
                    }
                    Step::Fail(number, ago) => {
                        outages.record_failure(slot(number), at(now.saturating_sub(ago)));
                    }
                    Step::Succeed(number) => outages.record_success(slot(number), A, Time(now)),
                    Step::End => outages.end(Time(now)),
                }
                let ranges = &outages.ranges;
                prop_assert!(ranges[0].first == 0 && ranges[ranges.len() - 1].last == SLOTS - 1);
                prop_assert!(ranges.array_windows().all(|[one, next]| one.last + 1 == next.first));
            }
            let all = outages.until(Time(now));
            prop_assert!(all.is_sorted_by_key(|outage| outage.from));
            for (at, one) in all.iter().enumerate() {
                prop_assert!(one.from <= one.to);
                for other in &all[at + 1..] {
                    let apart = one.last < other.first || other.last < one.first;
                    prop_assert!(apart || one.to <= other.from, "{one:?} {other:?}");
                }
            }
        }
    }
}
