//! TCP keepalive for redis-cli's connections.
//!
//! redis-cli enables a 15 s keepalive on each connection. Linux probes after 15 s of idle time,
//! repeats every 5 s, and drops the connection 5 s after the third unanswered probe. While data is
//! unacknowledged, it retransmits with exponential backoff instead.

use crate::admin::host::ConnectionLoss;
use crate::network::Probe;
use crate::network::kernel::{RetransmitSchedule, Segments, TimerWheel};
use sim_store::time::{Span, Time};

const IDLE: Span = Span::secs(15);
const PROBE_INTERVAL: Span = Span::secs(5);
const PROBES: u32 = 3;

/// How long Linux retransmits unacknowledged data with the default `tcp_retries2` of 15.
const RETRANSMIT_TIMEOUT: Span = Span::millis(924_600);

/// Returns the first retransmission time at or after `now` for data first sent at `sent`.
fn next_retransmission(sent: Time, now: Time) -> Time {
    let schedule = RetransmitSchedule {
        wheel: TimerWheel::default(),
        back_off: true,
        segments: Segments::One,
    };
    schedule.next(sent, now)
}

/// The keepalive timer of one connection.
#[derive(Debug, Clone, Copy)]
pub(super) struct Keepalive {
    next: Time,
    state: KeepaliveState,
    lost: Option<ConnectionLoss>,
}

#[derive(Debug, Clone, Copy)]
enum KeepaliveState {
    /// The number of consecutive unanswered probes.
    Probes(u32),
    /// The send time of data that is still unacknowledged.
    Request(Time),
}

impl Keepalive {
    /// Creates the keepalive state for a connection that has just received data.
    pub(super) fn after_receive(now: Time) -> Keepalive {
        Keepalive { next: now + IDLE, state: KeepaliveState::Probes(0), lost: None }
    }

    /// Records outgoing data. Starts the retransmission timer if the data is not acknowledged.
    pub(super) fn sent(&mut self, now: Time, probe: Probe) {
        if probe != Probe::Answered && self.lost.is_none() {
            self.state = KeepaliveState::Request(now);
            self.next = next_retransmission(now, now);
        }
    }

    /// Returns the time of the next probe or retransmission.
    pub(super) fn next(&self) -> Time {
        self.next
    }

    pub(super) fn lost(&self) -> Option<ConnectionLoss> {
        self.lost
    }

    /// Records the result of a probe or retransmission. `awaits_reply` determines which error is
    /// reported if the connection times out.
    pub(super) fn probed(&mut self, now: Time, probe: Probe, awaits_reply: bool) {
        match probe {
            Probe::Reset => self.lost = Some(ConnectionLoss::Reset),
            Probe::Answered => *self = Keepalive::after_receive(now),
            Probe::Unanswered if awaits_reply => self.retry_or_fail(now, ConnectionLoss::NoReply),
            Probe::Unanswered => self.retry_or_fail(now, ConnectionLoss::TimedOut),
        }
    }

    /// Schedules the next probe or retransmission, or records `loss` if this was the last one.
    fn retry_or_fail(&mut self, now: Time, loss: ConnectionLoss) {
        match self.state {
            KeepaliveState::Probes(PROBES) => self.lost = Some(loss),
            KeepaliveState::Probes(count) => {
                self.state = KeepaliveState::Probes(count + 1);
                self.next = now + PROBE_INTERVAL;
            }
            KeepaliveState::Request(since) => {
                let gives_up_at = since + RETRANSMIT_TIMEOUT;
                if now >= gives_up_at {
                    self.lost = Some(loss);
                }
                let next = next_retransmission(since, now + Span::micros(1));
                self.next = next.min(gives_up_at);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Simulates a peer that stops responding at time `silent`. Returns the time and cause of the
    /// connection loss.
    fn run_until_lost(mut keepalive: Keepalive, silent: Time) -> (Time, ConnectionLoss) {
        loop {
            let now = keepalive.next();
            let probe = if now < silent { Probe::Answered } else { Probe::Unanswered };
            keepalive.probed(now, probe, true);
            if let Some(loss) = keepalive.lost() {
                return (now, loss);
            }
        }
    }

    #[test]
    fn idle_connection_times_out_after_30_seconds() {
        let received = Time::ZERO + Span::secs(7);
        let end = (received + Span::secs(30), ConnectionLoss::NoReply);
        assert_eq!(
            run_until_lost(Keepalive::after_receive(received), received + Span::millis(1)),
            end
        );
        let end = (received + Span::secs(60), ConnectionLoss::NoReply);
        assert_eq!(
            run_until_lost(Keepalive::after_receive(received), received + Span::secs(31)),
            end
        );
    }

    #[test]
    fn unacknowledged_data_times_out_after_15_minutes() {
        let mut watch = Keepalive::after_receive(Time::ZERO);
        watch.sent(Time::ZERO + Span::secs(1), Probe::Unanswered);
        let end = Time::ZERO + Span::secs(1) + RETRANSMIT_TIMEOUT;
        assert_eq!(run_until_lost(watch, Time::ZERO), (end, ConnectionLoss::NoReply));
    }

    #[test]
    fn probe_detects_reset_connection() {
        let mut watch = Keepalive::after_receive(Time::ZERO);
        watch.probed(Time::ZERO + IDLE, Probe::Unanswered, false);
        assert_eq!(watch.next(), Time::ZERO + Span::secs(20));
        watch.probed(Time::ZERO + Span::secs(20), Probe::Reset, false);
        assert_eq!(watch.lost(), Some(ConnectionLoss::Reset));
    }
}
