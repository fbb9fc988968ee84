//! Advances virtual time between steps, and decides how long the event loop may sleep.

use std::time::Duration;

use crate::live::clock::Speed;
use crate::live::server::LiveCluster;
use sim_core::{Span, Time};

/// How far virtual time may run ahead of the wall clock while a client waits for a reply.
const LEAD_MAX: Span = Span::millis(5);
/// The poll timeout when no client is waiting. The simulation may fall behind by this much, which
/// is harmless because no client can observe it between polls.
const IDLE_POLL_TIMEOUT: Duration = Duration::from_millis(100);
/// Shorter waits for a reply are busy waits, because poll timeouts are rounded up to a millisecond.
const SPIN_THRESHOLD: Duration = Duration::from_micros(100);
/// The maximum amount of virtual time to simulate between polls when the cluster includes real
/// servers. This limits the latency that those servers see.
const PEER_EXCHANGE_INTERVAL: Span = Span::millis(20);
/// The interval at which watched conditions are evaluated.
const WATCH_INTERVAL: Duration = Duration::from_millis(5);

impl LiveCluster<'_> {
    /// Advances the simulation to the current time. If the cluster includes real servers, time
    /// advances in small increments so that they can keep up.
    pub(super) fn advance_time(&mut self) {
        let now = self.session.now();
        let mut due = self.clock.target_time(now, self.launched_at.elapsed());
        if !self.peers.is_empty() {
            due = due.min(now + PEER_EXCHANGE_INTERVAL);
        }
        if due > now && !self.session.is_in_step() {
            self.session.advance_to(due);
        }
    }

    /// Returns the timeout for the next poll.
    pub(super) fn poll_timeout(&self) -> Duration {
        let has_input = self.unread.iter().any(|&token| self.can_be_read(token));
        if has_input || self.peers.has_unread() || self.queue.has_step() {
            return Duration::ZERO;
        }

        let is_idle = self.watches.is_empty() && self.queue.replays.is_empty();
        let max_sleep = if is_idle { IDLE_POLL_TIMEOUT } else { WATCH_INTERVAL };
        let has_waiting_client = self.pending_replies > 0;
        let wakes_for_events =
            has_waiting_client || self.clock.speed == Speed::Max || !self.peers.is_empty();
        if !wakes_for_events {
            return max_sleep;
        }

        let next_event = self.session.next_event().unwrap_or(Time(u64::MAX));
        let sleep = self.clock.wall_time_until(next_event, self.launched_at.elapsed());
        if has_waiting_client && sleep < SPIN_THRESHOLD {
            Duration::ZERO
        } else {
            sleep.min(max_sleep)
        }
    }

    /// Returns how far virtual time may currently run ahead of the wall clock. A lead would shorten
    /// a delay between the clients and a node.
    pub(super) fn lead(&self) -> Span {
        if self.pending_replies == 0 || self.session.has_client_delay() {
            Span::ZERO
        } else {
            LEAD_MAX
        }
    }

    /// Runs slightly ahead of the wall clock, so that waiting clients get their replies
    /// immediately.
    pub(super) fn run_ahead_for_replies(&mut self) {
        if self.pending_replies == 0 || self.session.is_in_step() {
            return;
        }
        let now = self.session.now();
        let wall = match self.clock.speed {
            Speed::RealTime => self.clock.target_time(now, self.launched_at.elapsed()),
            Speed::Max | Speed::Step => now,
        };
        let limit =
            if self.clock.speed == Speed::RealTime { wall + self.lead() } else { wall + LEAD_MAX };
        while self.pending_replies > 0 && self.session.now() < limit {
            // This also counts events that are not replies, but at worst the call returns early.
            self.session.advance_until_client_events(self.pending_replies, limit);
            self.deliver_client_events();
        }
    }
}
