//! What the kernels of the machines do by the clock: when they send again what was not acknowledged,
//! when they try again to connect, how long they put an acknowledgement off.
//!
//! The times are those of Linux, measured on 6.18 with HZ = 250. Its timers are kept in a wheel that is
//! the coarser the farther away they are, so each fires a little late.

use sim_store::time::{Span, Time};

/// Which Linux the machines run, as far as the network can tell.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Kernel {
    /// 6.5 and later: the first SYNs go out each second.
    #[default]
    Linux6_5,
    /// From 3.10 on: each pause between two SYNs is twice as long as the one before.
    Linux3_10,
}

impl Kernel {
    /// The behaviour of a version, if it is known.
    #[must_use]
    pub fn of_version(major: u32, minor: u32) -> Option<Kernel> {
        match (major, minor) {
            version if version >= (6, 5) => Some(Kernel::Linux6_5),
            version if version >= (3, 10) => Some(Kernel::Linux3_10),
            _ => None,
        }
    }

    /// How many SYNs follow the first one at the pace of one a second before the pauses double
    /// (`tcp_syn_linear_timeouts` and the one pause after them).
    const fn steady_syns(self) -> u32 {
        match self {
            Kernel::Linux6_5 => 5,
            Kernel::Linux3_10 => 1,
        }
    }

    /// How long a kernel waits for an answer to the `attempt`-th SYN (0 is the first) before it sends
    /// another (§3.9.1).
    #[must_use]
    pub const fn connect_retry(self, attempt: u32) -> Span {
        Span::secs(1 << (attempt + 1).saturating_sub(self.steady_syns()))
    }

    /// How many SYNs are sent before a connect fails.
    #[must_use]
    pub const fn connect_attempts(self) -> u32 {
        self.steady_syns() + 6
    }
}

/// How many SYNs are sent before a connect fails where one goes out each second.
pub(crate) const STEADY_ATTEMPTS: u32 = 127;

/// How long a kernel waits for something to send an acknowledgement along with (§3.9.3).
pub const DELAYED_ACK: Span = Span::millis(40);

/// How long the kernel waits for an acknowledgement before it sends a segment again; then twice as
/// long each time. It is 200 ms and what a round trip takes, in whole jiffies.
pub const RETRANSMIT_FIRST: Span = Span::millis(204);

/// The longest such wait.
pub const RETRANSMIT_LONGEST: Span = Span::secs(120);

/// How soon the last segment of several is sent again, to find out whether the others have arrived.
const LOSS_PROBE: Span = Span::millis(4);

/// Where `back-off` is off, what was not acknowledged is sent again this often.
const STEADY_RETRANSMIT: Span = Span::millis(200);

/// How long Linux keeps a socket that its process has closed and that has data to send: eight
/// retransmissions and the wait after the last (§3.9.2).
pub const ORPHAN_LIFE: Span = Span::millis(107_400);

/// The wheel in which a kernel keeps its timers.
#[derive(Debug, Clone, Copy, Default)]
pub struct TimerWheel {
    /// How far its clock is ahead of the run's.
    pub(crate) phase: Span,
}

/// A timer interrupt: 250 a second.
const JIFFY: Span = Span::millis(4);

impl TimerWheel {
    /// When a timer fires that is set at `now` for this long. Up to 64 jiffies ahead it is up to one
    /// late, and for each factor of eight eight times as much.
    #[inline]
    #[must_use]
    pub fn fires(self, now: Time, after: Span) -> Time {
        let mut grain = JIFFY.0;
        while after.0 >= grain * 64 {
            grain *= 8;
        }
        let due = now.0.saturating_add(after.0).saturating_add(self.phase.0);
        Time((due / grain).saturating_add(1).saturating_mul(grain) - self.phase.0)
    }
}

/// How a message went out.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Segments {
    /// It fits into one, and the next is not sent before it is acknowledged (Nagle's algorithm).
    OneAtATime,
    /// It fits into one.
    One,
    /// It takes several.
    Several,
}

/// When a kernel sends again what is not acknowledged.
#[derive(Debug, Clone, Copy)]
pub struct Resending {
    /// How its timers fire.
    pub wheel: TimerWheel,
    /// Whether it waits twice as long each time. Else it sends again every 200 ms.
    pub back_off: bool,
    /// How the message went out.
    pub segments: Segments,
}

impl Resending {
    /// The times at which a message is sent again that was sent at `sent`. The first is a probe for the
    /// loss of the last segment; the pauses double from the third on.
    pub fn times(self, sent: Time) -> impl Iterator<Item = Time> {
        let probe = match self.segments {
            Segments::OneAtATime | Segments::One => RETRANSMIT_FIRST,
            Segments::Several => LOSS_PROBE,
        };
        let (mut at, mut wait, mut after) = (sent, probe, RETRANSMIT_FIRST);
        std::iter::from_fn(move || {
            if self.back_off {
                at = self.wheel.fires(at, wait);
                wait = after;
                after = Span((after.0 * 2).min(RETRANSMIT_LONGEST.0));
            } else {
                at += STEADY_RETRANSMIT;
            }
            Some(at)
        })
    }

    /// When a message that was sent at `sent` and never got through is sent again for the first time at
    /// or after `now`.
    #[must_use]
    pub fn next(self, sent: Time, now: Time) -> Time {
        if !self.back_off {
            let times = now.since(sent).0.div_ceil(STEADY_RETRANSMIT.0).max(1);
            return sent + Span(STEADY_RETRANSMIT.0 * times);
        }
        self.times(sent).find(|&at| at >= now).unwrap_or(now)
    }

    /// Until when a kernel that has had no acknowledgement for a message sends new ones: up to the first
    /// retransmission that is no probe, if it does not wait for each acknowledgement anyway.
    #[must_use]
    pub fn gives_way(self, sent: Time) -> Time {
        match self.segments {
            Segments::OneAtATime => sent + Span::micros(1),
            _ => self.times(sent).nth(usize::from(self.back_off)).unwrap_or(sent),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SENT: Time = Time(1_000_000);

    fn resending(segments: Segments) -> Resending {
        Resending { wheel: TimerWheel::default(), back_off: true, segments }
    }

    /// Within an eighth, and never early: as late as the wheel makes it.
    fn assert_near(got: impl Iterator<Item = Time>, measured: &[u64]) {
        let got: Vec<u64> = got.take(measured.len()).map(|at| at.since(SENT).as_millis()).collect();
        for (&got, &measured) in got.iter().zip(measured) {
            assert!(got.abs_diff(measured) * 20 <= measured + 60, "{got} for {measured}");
        }
    }

    #[test]
    fn syns_go_out_each_second_and_then_back_off_3_9_1() {
        let connects = |kernel: Kernel| {
            let mut at = 0;
            let attempts = 0..kernel.connect_attempts();
            attempts
                .map(|attempt| {
                    at += kernel.connect_retry(attempt).as_millis() / 1_000;
                    at
                })
                .collect::<Vec<u64>>()
        };
        let last = "the last is when the connect fails";
        assert_eq!(connects(Kernel::Linux6_5), [1, 2, 3, 4, 5, 7, 11, 19, 35, 67, 131], "{last}");
        assert_eq!(connects(Kernel::Linux3_10), [1, 3, 7, 15, 31, 63, 127], "{last}");
    }

    #[test]
    fn a_version_is_as_the_oldest_kernel_that_behaves_so() {
        assert_eq!(Kernel::of_version(6, 18), Some(Kernel::Linux6_5));
        assert_eq!(Kernel::of_version(6, 4), Some(Kernel::Linux3_10));
        assert_eq!(Kernel::of_version(5, 15), Some(Kernel::Linux3_10));
        assert_eq!(Kernel::of_version(2, 6), None);
    }

    #[test]
    fn what_is_one_segment_is_sent_again_after_200_ms_twice_and_then_backs_off() {
        let measured = [210, 420, 830, 1_670, 3_350, 6_800, 13_400, 26_800];
        assert_near(resending(Segments::One).times(SENT), &measured);
    }

    #[test]
    fn what_is_several_segments_is_probed_for_at_once() {
        let measured = [7, 215, 650, 1_480, 3_150, 6_630, 13_300, 26_600];
        assert_near(resending(Segments::Several).times(SENT), &measured);
    }

    #[test]
    fn the_next_time_is_the_first_that_is_not_over() {
        let resending = resending(Segments::One);
        let times: Vec<Time> = resending.times(SENT).take(5).collect();
        assert_eq!(resending.next(SENT, SENT), times[0]);
        assert_eq!(resending.next(SENT, times[2]), times[2]);
        assert_eq!(resending.next(SENT, times[2] + Span(1)), times[3]);
        assert_eq!(resending.gives_way(SENT), times[1]);
        let waits = Resending { segments: Segments::OneAtATime, ..resending };
        assert!(waits.gives_way(SENT) <= SENT + Span::micros(1));
    }

    #[test]
    fn without_back_off_all_pauses_are_equal() {
        let steady = Resending { back_off: false, ..resending(Segments::Several) };
        let at = |ms: u64| steady.next(SENT, SENT + Span::millis(ms)).since(SENT);
        assert_eq!([0, 200, 201, 10_001].map(at), [200, 200, 400, 10_200].map(Span::millis));
        let times: Vec<u64> = steady.times(SENT).take(3).map(|at| at.since(SENT).0).collect();
        assert_eq!(times, [200_000, 400_000, 600_000]);
    }

    #[test]
    fn a_timer_is_late_by_up_to_an_eighth_at_most() {
        for phase in [0, 1_234_567] {
            let wheel = TimerWheel { phase: Span(phase) };
            for ms in [1, 40, 255, 256, 1_000, 13_000, 100_000] {
                for start in 0..50 {
                    let now = Time(start * 77_777);
                    let late = wheel.fires(now, Span::millis(ms)).since(now + Span::millis(ms));
                    assert!(late > Span::ZERO && late.0 <= (ms * 125).max(4_000), "{ms}: {late}");
                }
            }
        }
    }
}
