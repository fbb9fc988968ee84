//! TCP keepalive for redis-cli's connections.
//!
//! redis-cli enables a 15 s keepalive on each connection. Linux probes after 15 s of idle time,
//! repeats every 5 s, and drops the connection 5 s after the third unanswered probe. While data is
//! unacknowledged, it retransmits with exponential backoff instead.

use crate::network::ProbeOutcome;
use crate::network::kernel::{RetransmitSchedule, Segmentation, TimerWheel};
use crate::redis_cli::host::ConnectionLoss;
use sim_core::{Span, Time};

const IDLE_TIME: Span = Span::secs(15);
const PROBE_INTERVAL: Span = Span::secs(5);
const PROBES_MAX: u32 = 3;

/// How long Linux retransmits unacknowledged data with the default `tcp_retries2` of 15.
const RETRANSMIT_TIMEOUT: Span = Span::millis(924_600);

/// Returns the first retransmission time at or after `now` for data first sent at `sent`.
fn next_retransmission(sent: Time, now: Time) -> Time {
    let schedule = RetransmitSchedule {
        wheel: TimerWheel::default(),
        back_off: true,
        segments: Segmentation::Single,
    };
    schedule.next(sent, now)
}

/// The keepalive timer of one connection.
#[derive(Debug, Clone, Copy)]
pub(super) struct Keepalive {
    next_probe_at: Time,
    state: KeepaliveState,
    loss: Option<ConnectionLoss>,
}

#[derive(Debug, Clone, Copy)]
enum KeepaliveState {
    /// The number of consecutive unanswered probes.
    Probing(u32),
    /// The send time of data that is still unacknowledged.
    AwaitingAck(Time),
}

impl Keepalive {
    /// Creates the keepalive state for a connection that has just received data.
    pub(super) fn after_receive(now: Time) -> Keepalive {
        Keepalive { next_probe_at: now + IDLE_TIME, state: KeepaliveState::Probing(0), loss: None }
    }

    /// Records outgoing data. Starts the retransmission timer if the data is not acknowledged.
    pub(super) fn on_send(&mut self, now: Time, probe: ProbeOutcome) {
        if probe != ProbeOutcome::Answered && self.loss.is_none() {
            self.state = KeepaliveState::AwaitingAck(now);
            self.next_probe_at = next_retransmission(now, now);
        }
    }

    /// Returns the time of the next probe or retransmission.
    pub(super) fn next_probe_at(&self) -> Time {
        self.next_probe_at
    }

    pub(super) fn loss(&self) -> Option<ConnectionLoss> {
        self.loss
    }

    /// Records the result of a probe or retransmission. `awaits_reply` determines which error is
    /// reported if the connection times out.
    pub(super) fn on_probe_result(&mut self, now: Time, probe: ProbeOutcome, awaits_reply: bool) {
        match probe {
            ProbeOutcome::Reset => self.loss = Some(ConnectionLoss::Reset),
            ProbeOutcome::Answered => *self = Keepalive::after_receive(now),
            ProbeOutcome::Unanswered if awaits_reply => {
                self.retry_or_fail(now, ConnectionLoss::NoReply)
            }
            ProbeOutcome::Unanswered => self.retry_or_fail(now, ConnectionLoss::TimedOut),
        }
    }

    /// Schedules the next probe or retransmission, or records `loss` if this was the last one.
    fn retry_or_fail(&mut self, now: Time, loss: ConnectionLoss) {
        match self.state {
            KeepaliveState::Probing(PROBES_MAX) => self.loss = Some(loss),
            KeepaliveState::Probing(count) => {
                self.state = KeepaliveState::Probing(count + 1);
                self.next_probe_at = now + PROBE_INTERVAL;
            }
            KeepaliveState::AwaitingAck(since) => {
                let gives_up_at = since + RETRANSMIT_TIMEOUT;
                if now >= gives_up_at {
                    self.loss = Some(loss);
                }
                let next = next_retransmission(since, now + Span::micros(1));
                self.next_probe_at = next.min(gives_up_at);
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
            let now = keepalive.next_probe_at();
            let probe =
                if now < silent { ProbeOutcome::Answered } else { ProbeOutcome::Unanswered };
            keepalive.on_probe_result(now, probe, true);
            if let Some(loss) = keepalive.loss() {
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
        watch.on_send(Time::ZERO + Span::secs(1), ProbeOutcome::Unanswered);
        let end = Time::ZERO + Span::secs(1) + RETRANSMIT_TIMEOUT;
        assert_eq!(run_until_lost(watch, Time::ZERO), (end, ConnectionLoss::NoReply));
    }

    #[test]
    fn probe_detects_reset_connection() {
        let mut watch = Keepalive::after_receive(Time::ZERO);
        watch.on_probe_result(Time::ZERO + IDLE_TIME, ProbeOutcome::Unanswered, false);
        assert_eq!(watch.next_probe_at(), Time::ZERO + Span::secs(20));
        watch.on_probe_result(Time::ZERO + Span::secs(20), ProbeOutcome::Reset, false);
        assert_eq!(watch.loss(), Some(ConnectionLoss::Reset));
    }
}
