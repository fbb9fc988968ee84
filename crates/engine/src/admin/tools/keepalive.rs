//! TCP keepalive for redis-cli's connections.
//!
//! redis-cli enables a 15 s keepalive on each connection. Linux probes after 15 s of idle time,
//! repeats every 5 s, and drops the connection 5 s after the third unanswered probe. While data is
//! unacknowledged, it retransmits with exponential backoff instead.

use crate::admin::host::ConnectionLoss;
use crate::network::Probe;
use crate::network::kernel::{Resending, Segments, TimerWheel};
use sim_store::time::{Span, Time};

const IDLE: Span = Span::secs(15);
const PAUSE: Span = Span::secs(5);
const PROBES: u32 = 3;

/// How long Linux retransmits unacknowledged data with the default `tcp_retries2` of 15.
const RETRANSMITS_FOR: Span = Span::millis(924_600);

/// Returns the first retransmission time at or after `now` for data first sent at `sent`.
fn sends_again(sent: Time, now: Time) -> Time {
    let (wheel, segments) = (TimerWheel::default(), Segments::One);
    Resending { wheel, back_off: true, segments }.next(sent, now)
}

/// The keepalive timer of one connection.
#[derive(Debug, Clone, Copy)]
pub(super) struct Keepalive {
    next: Time,
    silence: KeepaliveState,
    lost: Option<ConnectionLoss>,
}

#[derive(Debug, Clone, Copy)]
enum KeepaliveState {
    /// The number of consecutive unanswered probes.
    Probes(u32),
    /// Data sent at this time is still unacknowledged.
    Request(Time),
}

impl Keepalive {
    /// Returns the state of a connection that has just received data.
    pub(super) fn heard(now: Time) -> Keepalive {
        Keepalive { next: now + IDLE, silence: KeepaliveState::Probes(0), lost: None }
    }

    /// Records outgoing data, starting the retransmission timer if it is not acknowledged.
    pub(super) fn sent(&mut self, now: Time, probe: Probe) {
        if probe != Probe::Answered && self.lost.is_none() {
            self.silence = KeepaliveState::Request(now);
            self.next = sends_again(now, now);
        }
    }

    /// Returns the time of the next probe or retransmission.
    pub(super) fn next(&self) -> Time {
        self.next
    }

    pub(super) fn lost(&self) -> Option<ConnectionLoss> {
        self.lost
    }

    /// Records the result of a probe or retransmission. `awaits_reply` selects the error that a
    /// timeout reports.
    pub(super) fn probed(&mut self, now: Time, probe: Probe, awaits_reply: bool) {
        let timed_out =
            if awaits_reply { ConnectionLoss::NoReply } else { ConnectionLoss::TimedOut };
        match (probe, self.silence) {
            (Probe::Reset, _) => self.lost = Some(ConnectionLoss::Reset),
            (Probe::Answered, _) => *self = Keepalive::heard(now),
            (Probe::Unanswered, KeepaliveState::Probes(PROBES)) => self.lost = Some(timed_out),
            (Probe::Unanswered, KeepaliveState::Probes(count)) => {
                self.silence = KeepaliveState::Probes(count + 1);
                self.next = now + PAUSE;
            }
            (Probe::Unanswered, KeepaliveState::Request(since)) => {
                let gives_up_at = since + RETRANSMITS_FOR;
                if now >= gives_up_at {
                    self.lost = Some(timed_out);
                }
                let next = sends_again(since, now + Span::micros(1));
                self.next = next.min(gives_up_at);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns when and how a connection is lost if the peer stops responding at `silent`.
    fn given_up(mut watch: Keepalive, silent: Time) -> (Time, ConnectionLoss) {
        loop {
            let now = watch.next();
            let probe = if now < silent { Probe::Answered } else { Probe::Unanswered };
            watch.probed(now, probe, true);
            if let Some(loss) = watch.lost() {
                return (now, loss);
            }
        }
    }

    #[test]
    fn a_silent_connection_is_given_up_half_a_minute_after_the_last_word() {
        let heard = Time::ZERO + Span::secs(7);
        let end = (heard + Span::secs(30), ConnectionLoss::NoReply);
        assert_eq!(given_up(Keepalive::heard(heard), heard + Span::millis(1)), end);
        let end = (heard + Span::secs(60), ConnectionLoss::NoReply);
        assert_eq!(given_up(Keepalive::heard(heard), heard + Span::secs(31)), end);
    }

    #[test]
    fn what_is_never_acknowledged_is_sent_again_for_a_quarter_of_an_hour() {
        let mut watch = Keepalive::heard(Time::ZERO);
        watch.sent(Time::ZERO + Span::secs(1), Probe::Unanswered);
        let end = Time::ZERO + Span::secs(1) + RETRANSMITS_FOR;
        assert_eq!(given_up(watch, Time::ZERO), (end, ConnectionLoss::NoReply));
    }

    #[test]
    fn who_forgot_the_connection_resets_it_at_the_next_probe() {
        let mut watch = Keepalive::heard(Time::ZERO);
        watch.probed(Time::ZERO + IDLE, Probe::Unanswered, false);
        assert_eq!(watch.next(), Time::ZERO + Span::secs(20));
        watch.probed(Time::ZERO + Span::secs(20), Probe::Reset, false);
        assert_eq!(watch.lost(), Some(ConnectionLoss::Reset));
    }
}
