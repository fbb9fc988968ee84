//! Decides why the replies of a peer are late, although it is running and connected.
//!
//! The causes of a PFAIL flag and the phases of an outage both use this decision. Several faults can
//! be active at once, so each is rated by how long it can hold back a reply:
//!
//! | fault | longest silence |
//! |---|---|
//! | a slow disk or a blocking command | the stall that was recorded |
//! | a delay | the round trip |
//! | `drop` or `hold` of messages | the time over which messages were intercepted |
//! | a step of the waiting node's clock | the step |
//! | a stale address | unlimited |
//! | packet loss | the longest plausible series of retransmissions |
//!
//! The longest silence wins. One that is shorter than half the node timeout explains nothing, because
//! a node does not even reconnect in that time.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use crate::trace::stalls::{Stall, StallLog};
use crate::trace::{EventKind, Trace, TraceEvent};
use sim_core::{Span, Time};
use sim_engine::{
    Fault, Interception, LONG_STALL, MessageFilter, MessageMatch, NodeNo, RTO_INITIAL, Site,
};
use sim_node::{MessageType, Notice};

/// The lowest probability, in parts per million, at which a series of lost packets is plausible.
const PLAUSIBLE_PPM: u64 = 100;

/// The number of fsyncs that may be queued behind each other.
pub(in crate::trace) const QUEUED_FSYNCS: u64 = 4;

/// The reason why one node gets no replies from another. If several reasons are sufficient, the
/// first in this order is reported, so observed effects precede estimated ones.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum NoReplyCause {
    Dead,
    /// The process is stopped by a signal, or by DEBUG SLEEP.
    Paused,
    /// The process is blocked by a long save.
    Saving,
    /// The process is blocked by a long flush.
    Flushing,
    /// The process loads a large file at startup.
    Loading,
    /// The node runs under another ID.
    NewId,
    CutOff,

    /// One of the two nodes is waiting for its disk.
    SlowDisk,
    /// One of the two nodes is blocked for another reason, such as MIGRATE.
    Blocked,
    /// A delay makes a round trip take up to this long.
    HighLatency(Span),
    /// The clock of the node that waits has been changed.
    ClockChanged,
    StaleAddress,
    /// Heartbeats are dropped or held.
    Intercepted,
    /// Even without a fault, a round trip takes up to this long.
    ShortTimeout(Span),
    /// This many packets in a thousand are lost.
    PacketLoss(u16),
}

/// A reason for late replies, with its evidence.
#[derive(Debug, Clone, Copy)]
pub(in crate::trace) struct Impairment {
    pub(in crate::trace) cause: NoReplyCause,
    /// The event that caused the impairment, if it is known.
    pub(in crate::trace) event: Option<usize>,
    /// The time at which the impairment began to affect replies.
    pub(in crate::trace) from: Time,
    /// The longest silence that the impairment can cause, up to the node timeout.
    max_delay: Span,
}

impl Impairment {
    /// Returns a key by which the better explanation sorts later.
    pub(in crate::trace) fn rank(&self) -> (Span, Reverse<NoReplyCause>, Option<usize>) {
        (self.max_delay, Reverse(self.cause), self.event)
    }

    /// Returns true if the impairment can cause a timeout by itself.
    pub(super) fn is_sufficient(&self, wait: &ReplyWait) -> bool {
        self.max_delay >= wait.timeout
    }
}

/// A node's wait for a reply from a peer.
#[derive(Debug, Clone, Copy)]
pub(in crate::trace) struct ReplyWait {
    pub(in crate::trace) node: NodeNo,
    pub(in crate::trace) peer: NodeNo,
    pub(in crate::trace) timeout: Span,
    /// The time from which the node has had no reply.
    pub(in crate::trace) since: Time,
    /// Impairments that have ended by this time are ignored.
    pub(in crate::trace) active_after: Time,
    pub(in crate::trace) now: Time,
    /// The number of events that have happened.
    pub(in crate::trace) event_count: usize,
}

/// A series of related events.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum ImpairmentSeries {
    Delays(NodeNo, NodeNo),
    Losses(NodeNo, NodeNo),
    Interceptions(NodeNo, NodeNo),
    Releases(NodeNo, NodeNo),
    /// The first node has a stale address for the second.
    StaleAddresses(NodeNo, NodeNo),
    DiskSpeeds(NodeNo),
    ClockSteps(NodeNo),
    Sleeps(NodeNo),
    Starts(NodeNo),
    Commands,
}

/// An index of everything in a run that can make replies late.
#[derive(Debug, Default)]
pub(in crate::trace) struct ImpairmentIndex {
    index: BTreeMap<ImpairmentSeries, Vec<usize>>,
    pub(in crate::trace) stall_log: StallLog,
}

impl ImpairmentIndex {
    pub(in crate::trace) fn of(events: &[TraceEvent], stall_log: StallLog) -> ImpairmentIndex {
        let mut index: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (position, event) in events.iter().enumerate() {
            for series in series_of(&event.kind) {
                index.entry(series).or_default().push(position);
            }
        }
        ImpairmentIndex { index, stall_log }
    }
}

fn series_of(kind: &EventKind) -> Vec<ImpairmentSeries> {
    let series = match *kind {
        EventKind::Fault(Fault::Delay(Site::Node(from), Site::Node(to), _)) => {
            ImpairmentSeries::Delays(from, to)
        }
        EventKind::Fault(Fault::Loss(Site::Node(from), Site::Node(to), _)) => {
            ImpairmentSeries::Losses(from, to)
        }
        EventKind::Fault(Fault::Trap((from, to, _), _)) => {
            ImpairmentSeries::Interceptions(from, to)
        }
        EventKind::Fault(Fault::Release(from, to)) => ImpairmentSeries::Releases(from, to),
        EventKind::Fault(Fault::SlowDisk(node, _)) => ImpairmentSeries::DiskSpeeds(node),
        EventKind::Fault(Fault::Clock(node, _) | Fault::ClockJump(node, _)) => {
            ImpairmentSeries::ClockSteps(node)
        }
        EventKind::Notice(node, Notice::DebugSleep(_)) => ImpairmentSeries::Sleeps(node),
        EventKind::Started(node, _) | EventKind::Notice(node, Notice::Serving) => {
            ImpairmentSeries::Starts(node)
        }
        EventKind::Input(_) => ImpairmentSeries::Commands,
        EventKind::StaleAddresses { node, ref peers, .. } => {
            return peers
                .iter()
                .map(|&peer| ImpairmentSeries::StaleAddresses(node, peer))
                .collect();
        }
        _ => return Vec::new(),
    };
    vec![series]
}

impl ReplyWait {
    /// Returns the impairment that explains the wait best, unless all are too slight.
    pub(in crate::trace) fn impairment(&self, trace: &Trace<'_>) -> Option<Impairment> {
        let search = ImpairmentSearch { trace, wait: *self };
        let candidates = [
            search.stall(self.peer),
            search.stall(self.node),
            search.latency(),
            search.clock_step(),
            search.stale_address(),
            search.interception(self.node, self.peer),
            search.interception(self.peer, self.node),
            search.loss(),
        ];
        let significant = candidates.into_iter().flatten();
        significant
            .filter(|found| found.max_delay >= self.timeout.half())
            .max_by_key(Impairment::rank)
    }
}

struct ImpairmentSearch<'s> {
    trace: &'s Trace<'s>,
    wait: ReplyWait,
}

impl ImpairmentSearch<'_> {
    fn impairment(&self, cause: NoReplyCause, event: Option<usize>, longest: Span) -> Impairment {
        let from = event.map_or(Time::ZERO, |event| self.time_of(event));
        Impairment { cause, event, from, max_delay: longest.min(self.wait.timeout) }
    }

    fn time_of(&self, event: usize) -> Time {
        self.trace.events[event].at
    }

    /// Returns the events of a series that have happened.
    fn past_events(&self, series: ImpairmentSeries) -> &[usize] {
        let events = self.trace.impairments.index.get(&series).map_or(&[][..], Vec::as_slice);
        &events[..events.partition_point(|&event| event < self.wait.event_count)]
    }

    fn last_until(&self, series: ImpairmentSeries, time: Time) -> Option<usize> {
        let events = self.past_events(series);
        events[..events.partition_point(|&event| self.time_of(event) <= time)].last().copied()
    }

    /// Returns the highest value that a path's setting has had during the wait, and its event.
    fn peak_value(&self, series: ImpairmentSeries) -> (u64, Option<usize>) {
        let events = self.past_events(series);
        let earlier =
            events.partition_point(|&event| self.time_of(event) <= self.wait.active_after);
        let settings = events[earlier.saturating_sub(1)..].iter().map(|&event| {
            let value = match self.trace.events[event].kind {
                EventKind::Fault(Fault::Delay(_, _, delay)) => delay.high.0,
                EventKind::Fault(Fault::Loss(_, _, per_mille)) => u64::from(per_mille),
                _ => 0,
            };
            (value, Some(event))
        });
        settings.filter(|&(value, _)| value > 0).max().unwrap_or_default()
    }

    fn stall(&self, node: NodeNo) -> Option<Impairment> {
        let stalls = self.trace.impairments.stall_log.stalls.get(&node)?;
        let begun = &stalls[..stalls.partition_point(|stall| stall.from <= self.wait.now)];
        let is_active = |stall: &&Stall| stall.to.is_none_or(|to| to > self.wait.active_after);
        let length = |stall: &Stall| stall.to.unwrap_or(self.trace.ended_at).since(stall.from);
        let active = begun.iter().rev().take_while(is_active);

        let total = active.clone().fold(Span::ZERO, |total, stall| total + length(stall));
        let stall = active.max_by_key(|stall| length(stall))?;

        // Blame the disk only if a few queued fsyncs can account for the whole stall.
        let sleep = self.last_until(ImpairmentSeries::Sleeps(node), stall.from);
        let sleep = sleep.filter(|&event| self.time_of(event) == stall.from);
        if sleep.is_none()
            && let Some(event) = self.last_until(ImpairmentSeries::DiskSpeeds(node), stall.from)
            && let EventKind::Fault(Fault::SlowDisk(_, fsync)) = self.trace.events[event].kind
            && fsync >= LONG_STALL
            && fsync.times(QUEUED_FSYNCS) >= length(stall)
        {
            // The end of the run may have cut the stall short.
            let longest = if stall.to.is_none() { total.max(fsync) } else { total };
            let found = self.impairment(NoReplyCause::SlowDisk, Some(event), longest);
            return Some(Impairment { from: stall.from, ..found });
        }

        let command = self.last_until(ImpairmentSeries::Commands, stall.from);
        let command = command.filter(|&event| self.time_of(event) + LONG_STALL > stall.from);
        let found = self.impairment(NoReplyCause::Blocked, sleep.or(command), total);
        Some(Impairment { from: stall.from, ..found })
    }

    fn latency(&self) -> Option<Impairment> {
        let ReplyWait { node, peer, timeout, .. } = self.wait;
        let outbound = self.peak_value(ImpairmentSeries::Delays(node, peer));
        let inbound = self.peak_value(ImpairmentSeries::Delays(peer, node));
        let usual_trip = self.trace.plan.header.network.latency_high.times(2);
        let round_trip = usual_trip + Span(outbound.0) + Span(inbound.0);

        // A node drops a link after half the timeout without a reply. Connecting again and repeating
        // the ping then take the other half.
        if round_trip <= timeout.half() {
            return None;
        }
        if usual_trip > timeout.half() && round_trip <= usual_trip.times(2) {
            return Some(self.impairment(NoReplyCause::ShortTimeout(round_trip), None, timeout));
        }
        let (_, event) = outbound.max(inbound);
        Some(self.impairment(NoReplyCause::HighLatency(round_trip), event, timeout))
    }

    /// Only the clock of the waiting node matters, because a peer replies whatever its time is.
    fn clock_step(&self) -> Option<Impairment> {
        let node = self.wait.node;
        let mut offset = self.trace.plan.nodes[node.index()].clock_offset;
        let mut steps = Vec::new();
        for &event in self.past_events(ImpairmentSeries::ClockSteps(node)) {
            let step = match self.trace.events[event].kind {
                EventKind::Fault(Fault::ClockJump(_, by)) => by,
                EventKind::Fault(Fault::Clock(_, to)) => to.saturating_sub(offset),
                _ => 0,
            };
            offset = offset.saturating_add(step);
            if self.time_of(event) >= self.wait.since {
                steps.push(self.impairment(
                    NoReplyCause::ClockChanged,
                    Some(event),
                    Span(step.unsigned_abs()),
                ));
            }
        }
        steps.into_iter().max_by_key(Impairment::rank)
    }

    fn stale_address(&self) -> Option<Impairment> {
        let ReplyWait { node, peer, since, timeout, .. } = self.wait;
        let &event = self.past_events(ImpairmentSeries::StaleAddresses(node, peer)).last()?;

        // A restart may have corrected the address.
        let starts = [node, peer]
            .map(|node| self.past_events(ImpairmentSeries::Starts(node)).last().copied());
        let started = starts.into_iter().flatten().max().map_or(Time::ZERO, |at| self.time_of(at));
        if self.time_of(event) < since.min(started) {
            return None;
        }
        Some(self.impairment(NoReplyCause::StaleAddress, Some(event), timeout))
    }

    fn interception(&self, from: NodeNo, to: NodeNo) -> Option<Impairment> {
        let events = self.past_events(ImpairmentSeries::Interceptions(from, to)).iter();
        events.filter_map(|&event| self.interception_by(event)).max_by_key(Impairment::rank)
    }

    /// Rates the `drop` or `hold` step of an event by the messages that it caught.
    fn interception_by(&self, event: usize) -> Option<Impairment> {
        let EventKind::Fault(Fault::Trap(filter, action)) = self.trace.events[event].kind else {
            return None;
        };
        let (from, to, MessageMatch::Bus(kind)) = filter else { return None };
        let is_heartbeat = matches!(kind, MessageType::Ping | MessageType::Pong);
        let (first, last) = self.interception_times(event, filter, action)?;

        // A node replaces a stuck link within one node timeout.
        let mut end = last + self.wait.timeout;
        match action {
            Interception::Lose(_) if !is_heartbeat => return None,
            Interception::Lose(_) => {}
            // A held message of any type blocks everything behind it on the same connection.
            Interception::Hold if !is_heartbeat && self.wait.now < first => return None,
            Interception::Hold => {
                let mut releases = self.past_events(ImpairmentSeries::Releases(from, to)).iter();
                if let Some(&release) = releases.find(|&&release| self.time_of(release) >= first) {
                    end = end.min(self.time_of(release));
                }
            }
        }
        if end <= self.wait.active_after {
            return None;
        }

        let longest = last.since(first) + self.wait.timeout.half();
        Some(self.impairment(NoReplyCause::Intercepted, Some(event), longest))
    }

    /// Returns the times of the first and the last message that a step intercepted.
    fn interception_times(
        &self,
        event: usize,
        filter: MessageFilter,
        action: Interception,
    ) -> Option<(Time, Time)> {
        let count = match action {
            Interception::Lose(count) => count as usize,
            Interception::Hold => 1,
        };
        let all = &self.trace.impairments.stall_log.interceptions;
        let later = &all[all.partition_point(|&(at, _)| at < self.time_of(event))..];
        let mut times =
            later.iter().filter(|&&(_, other)| other == filter).take(count).map(|&(at, _)| at);

        let first = times.next()?;
        Some((first, times.last().unwrap_or(first)))
    }

    fn loss(&self) -> Option<Impairment> {
        let ReplyWait { node, peer, timeout, .. } = self.wait;
        let outbound = self.peak_value(ImpairmentSeries::Losses(node, peer));
        let inbound = self.peak_value(ImpairmentSeries::Losses(peer, node));
        let (highest, event) = outbound.max(inbound);
        let cause = NoReplyCause::PacketLoss(highest as u16);

        // An exchange fails if a packet is lost in either direction.
        let per_mille = outbound.0 + inbound.0 - outbound.0 * inbound.0 / 1_000;
        Some(self.impairment(cause, Some(event?), retransmission_time(per_mille, timeout)))
    }
}

/// Returns the time that TCP needs for the longest plausible series of losses, up to `limit`.
fn retransmission_time(loss_per_mille: u64, limit: Span) -> Span {
    let mut total = Span::ZERO;
    let mut backoff = RTO_INITIAL;
    let mut probability_ppm = loss_per_mille * 1_000;
    while probability_ppm >= PLAUSIBLE_PPM && total < limit {
        total = total + backoff;
        backoff = backoff.times(2);
        probability_ppm = probability_ppm * loss_per_mille / 1_000;
    }
    total.min(limit)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn heavier_loss_can_cause_a_longer_silence() {
        let millis = |per_mille| retransmission_time(per_mille, Span::secs(15)).as_millis();
        assert_eq!([0, 1, 10, 50, 500, 1_000].map(millis), [0, 204, 612, 1_428, 15_000, 15_000]);
    }
}
