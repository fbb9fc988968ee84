//! Finds when the timer began that completed a quorum of PFAIL flags (§6.1).

use crate::trace::causes::silent_since;
use crate::trace::shard::cursor::{CRON_SLACK, SeriesKey, TraceCursor};
use crate::trace::{EventKind, TraceEvent};
use sim_core::{NodeIx, Span, Time};
use sim_engine::{Fault, NodeNo};
use sim_node::{Notice, PfailReason};

/// The ping with which a master starts to wait for a peer.
#[derive(Debug, Clone, Copy)]
pub(in crate::trace) struct TimerStart {
    pub(in crate::trace) voter: NodeNo,
    pub(in crate::trace) at: Time,
    /// True if the ping comes well after half of the timeout.
    pub(in crate::trace) is_late: bool,
}

impl TraceCursor<'_> {
    /// Returns the later ping whose timeout makes a voter flag `master` at `flagged_at`. Returns
    /// `None` if that ping is already pending, or if something else may have started the timer.
    pub(in crate::trace) fn next_ping(
        &self,
        master: NodeNo,
        flagged_at: Time,
    ) -> Option<TimerStart> {
        let events = &self.trace.events;
        let later = &events[events.partition_point(|event| event.at < flagged_at)..];
        let mut instant = later.iter().take_while(|event| event.at == flagged_at);
        instant.find_map(|event| self.timer_start(master, event))
    }

    fn timer_start(&self, master: NodeNo, flag: &TraceEvent) -> Option<TimerStart> {
        let EventKind::Notice(voter, Notice::Pfail { peer, reason }) = flag.kind else {
            return None;
        };
        let PfailReason::PingTimeout { elapsed, timeout: allowed } = reason else { return None };
        if self.trace.node(peer) != Some(master) || !self.is_reporter(voter) {
            return None;
        }

        // A stall or a change of the clock hides the time of the ping.
        let timeout = allowed.span();
        let mut clock_changes = self.series(SeriesKey::ClockChanges(voter)).iter();
        let has_changed_clock = clock_changes.any(|&event| self.trace.events[event].at <= flag.at);
        if elapsed.span() > timeout + CRON_SLACK || has_changed_clock {
            return None;
        }

        // Any packet from the master restarts the timer too, including one that is still in flight.
        let last_packet = self.now + self.trace.plan.header.network.latency_high;
        let is_after_last_packet = last_packet + elapsed.span() < flag.at;
        if !is_after_last_packet || !self.is_unreachable_for(master, peer, voter, timeout) {
            return None;
        }

        // A node pings a peer that has not replied for half the timeout (§7.4.3), but a recent pong
        // time in gossip counts as a reply. After a disturbance, a later ping may not be the first.
        let at = silent_since(flag.at, reason);
        let due = last_packet + timeout.half() + CRON_SLACK;
        if at > due && self.may_have_reset_timer(voter, at) {
            return None;
        }
        // Valkey may delay its first attempt to reconnect by a twentieth of the timeout.
        Some(TimerStart { voter, at, is_late: at > due + Span(timeout.0 / 20) })
    }

    /// Returns true if there is a disturbance before `until`, other than the loss of another node.
    fn may_have_reset_timer(&self, voter: NodeNo, until: Time) -> bool {
        let events = &self.trace.events;
        let all = self.series(SeriesKey::Faults);
        let later = &all[all.partition_point(|&event| events[event].at <= self.now)..];
        let mut before = later.iter().map(|&event| &events[event]).take_while(|it| it.at <= until);
        before.any(|event| match event.kind {
            EventKind::Crashed(node)
            | EventKind::Exited(node, _)
            | EventKind::Fault(
                Fault::Kill(node)
                | Fault::Crash(node)
                | Fault::Terminate(node)
                | Fault::Pause(node)
                | Fault::PowerOff(node),
            ) => node == voter,
            _ => true,
        })
    }

    /// Returns true if nothing that `master` sends from now on reaches `voter` within `timeout`.
    fn is_unreachable_for(&self, master: NodeNo, id: NodeIx, voter: NodeNo, timeout: Span) -> bool {
        let path = self.paths.between(master.into(), voter.into());
        self.process_down_cause(id).is_some() || path.is_closed() || path.delay.low >= timeout
    }
}
