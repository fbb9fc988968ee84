//! Nagle's algorithm on the connecting side, and its interaction with delayed ACKs on the accepting
//! side (§3.9.3).

use crate::network::kernel::{DELAYED_ACK, TimerWheel};
use sim_core::{Span, Time};

/// One iteration of a process's event loop. Writes to a socket within one iteration are sent
/// together.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct LoopIteration {
    pub(crate) at: Time,
    /// Distinguishes iterations that occur at the same instant.
    pub(crate) number: u8,
}

/// The Nagle and delayed ACK state of a connection.
///
/// The connecting side does not send a small segment while an earlier segment is unacknowledged.
/// The accepting side normally sends ACKs immediately. Once its process has replied promptly to a
/// message, it starts delaying ACKs in order to piggyback them on the next reply. It goes back to
/// immediate ACKs when a delayed ACK times out.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Nagle {
    /// The time of the connecting side's last write.
    last_write_at: Time,
    /// The delay in microseconds until the last write is ACKed. A reply may acknowledge it sooner.
    round_trip: u32,
    /// The event loop iteration of the last write.
    iteration: u8,
    /// Whether the accepting side is delaying ACKs (pingpong mode in Linux).
    delays_acks: bool,
    /// Whether a delayed ACK is pending.
    ack_pending: bool,
}

impl Nagle {
    /// Returns the earliest time at which data written in this event loop iteration can be sent.
    #[inline]
    pub(crate) fn may_send_at(&self, iteration: LoopIteration) -> Time {
        let joins_last_write =
            iteration.at == self.last_write_at && iteration.number == self.iteration;
        if joins_last_write { iteration.at } else { self.acknowledged().max(iteration.at) }
    }

    fn acknowledged(&self) -> Time {
        self.last_write_at + Span(self.round_trip.into())
    }

    fn acknowledged_at(&mut self, time: Time) {
        self.round_trip = u32::try_from(time.since(self.last_write_at).0).unwrap_or(u32::MAX);
    }

    /// Records a send from the connecting side. `back` is the latency of the return path.
    #[inline]
    pub(crate) fn on_send(
        &mut self,
        iteration: LoopIteration,
        arrival: Time,
        back: Span,
        wheel: TimerWheel,
    ) {
        self.expire_delayed_ack(iteration.at);
        self.last_write_at = iteration.at;
        self.iteration = iteration.number;

        self.ack_pending = self.delays_acks;
        let ack_sent =
            if self.ack_pending { wheel.fires_at(arrival, DELAYED_ACK) } else { arrival };
        self.acknowledged_at(ack_sent + back);
    }

    /// Records a message from the accepting side. If the connecting side's last write has already
    /// arrived, the ACK is piggybacked on this message.
    #[inline]
    pub(crate) fn on_reply(&mut self, now: Time, received: Time, arrival: Time) {
        if now < received {
            return;
        }
        self.expire_delayed_ack(now);
        self.delays_acks |= now.since(received) < DELAYED_ACK;
        self.ack_pending = false;
        self.acknowledged_at(self.acknowledged().min(arrival));
    }

    /// Marks all sent data as acknowledged.
    pub(crate) fn acknowledge(&mut self, now: Time) {
        self.acknowledged_at(self.acknowledged().min(now));
    }

    fn expire_delayed_ack(&mut self, now: Time) {
        if self.ack_pending && self.acknowledged() <= now {
            self.ack_pending = false;
            self.delays_acks = false;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BACK: Span = Span::micros(500);

    fn at(ms: u64) -> Time {
        Time(ms * 1_000)
    }

    fn pass(ms: u64) -> LoopIteration {
        LoopIteration { at: at(ms), number: 0 }
    }

    /// Sends a message at time `ms` and returns how many milliseconds the next one has to wait.
    fn acknowledged_after(nagle: &mut Nagle, ms: u64) -> u64 {
        nagle.on_send(pass(ms), at(ms), BACK, TimerWheel::default());
        nagle.may_send_at(pass(ms + 1)).since(at(ms)).as_millis()
    }

    /// Returns a connection whose accepting side replied promptly at 10 ms.
    fn answered() -> Nagle {
        let mut nagle = Nagle::default();
        assert_eq!(acknowledged_after(&mut nagle, 10), 1, "the first ACK should be immediate");
        nagle.on_reply(at(10), at(10), at(11));
        nagle
    }

    #[test]
    fn ack_is_delayed_after_prompt_reply_3_9_3() {
        let mut nagle = answered();
        assert!((40..46).contains(&acknowledged_after(&mut nagle, 100)));
    }

    #[test]
    fn delayed_ack_timeout_restores_immediate_acks_3_9_3() {
        let mut nagle = answered();
        acknowledged_after(&mut nagle, 100);
        assert_eq!(acknowledged_after(&mut nagle, 200), 1);
        nagle.on_reply(at(201), at(200), at(202));
        assert!(acknowledged_after(&mut nagle, 300) >= 40);
    }

    #[test]
    fn reply_piggybacks_ack_3_9_3() {
        let mut nagle = answered();
        acknowledged_after(&mut nagle, 100);
        nagle.on_reply(at(105), at(100), at(106));
        assert_eq!(nagle.may_send_at(pass(101)), at(106));
        assert!(acknowledged_after(&mut nagle, 200) >= 40, "ACKs should still be delayed");
    }

    #[test]
    fn crossing_message_does_not_ack() {
        let mut nagle = answered();
        nagle.on_send(pass(100), at(101), BACK, TimerWheel::default());
        nagle.on_reply(at(100), at(101), at(102));
        assert!(nagle.may_send_at(pass(103)) > at(140));
    }

    #[test]
    fn writes_in_one_pass_are_sent_together() {
        let mut nagle = answered();
        nagle.on_send(pass(100), at(100), BACK, TimerWheel::default());
        assert_eq!(nagle.may_send_at(pass(100)), at(100));
        let next = LoopIteration { number: 1, ..pass(100) };
        assert!(nagle.may_send_at(next) > at(140));
    }
}
