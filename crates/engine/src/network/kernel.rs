//! TCP timers for retransmission, SYN retries and delayed ACKs.
//!
//! The values were measured on Linux 6.18 with HZ=250. Linux's timer wheel gets coarser for longer
//! timeouts, so every timer fires slightly late.

use sim_core::{Span, Time};

/// The Linux kernel version. Versions with the same TCP timing share a variant.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Kernel {
    /// Linux 6.5 and later, where the first few SYN retries are one second apart.
    #[default]
    Linux6_5,
    /// Linux 3.10 to 6.4, where the SYN timeout doubles after every attempt.
    Linux3_10,
}

impl Kernel {
    /// Returns the model for a kernel version, or `None` if it is older than 3.10.
    #[must_use]
    pub fn of_version(major: u32, minor: u32) -> Option<Kernel> {
        match (major, minor) {
            version if version >= (6, 5) => Some(Kernel::Linux6_5),
            version if version >= (3, 10) => Some(Kernel::Linux3_10),
            _ => None,
        }
    }

    /// Returns the number of one-second SYN timeouts before backoff starts, which is
    /// `tcp_syn_linear_timeouts` plus one.
    const fn linear_syn_timeouts(self) -> u32 {
        match self {
            Kernel::Linux6_5 => 5,
            Kernel::Linux3_10 => 1,
        }
    }

    /// Returns the timeout for the SYN with the given zero-based attempt number (§3.9.1).
    #[must_use]
    pub(crate) const fn connect_retry(self, attempt: u32) -> Span {
        Span::secs(1 << (attempt + 1).saturating_sub(self.linear_syn_timeouts()))
    }

    /// Returns the number of SYNs sent before a connect fails.
    #[must_use]
    pub(crate) const fn connect_attempts(self) -> u32 {
        self.linear_syn_timeouts() + 6
    }
}

/// The number of SYNs sent before a connect fails when SYN backoff is disabled.
pub(crate) const SYN_ATTEMPTS_NO_BACKOFF: u32 = 127;

/// The delayed ACK timeout (§3.9.3).
pub(crate) const DELAYED_ACK: Span = Span::millis(40);

/// The initial retransmission timeout: 200 ms plus one round trip, rounded up to whole jiffies.
pub const RTO_INITIAL: Span = Span::millis(204);

/// The maximum retransmission timeout.
pub(crate) const RTO_MAX: Span = Span::secs(120);

/// The delay before a tail loss probe for a message that spans several segments.
const LOSS_PROBE: Span = Span::millis(4);

/// The retransmission interval when `back-off` is disabled.
const RTO_NO_BACKOFF: Span = Span::millis(200);

/// How long Linux keeps a closed socket that still has unsent data: eight retransmissions plus the
/// final timeout (§3.9.2).
pub(crate) const ORPHAN_TIMEOUT: Span = Span::millis(107_400);

/// A model of the Linux timer wheel.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct TimerWheel {
    /// The offset of the kernel's clock from simulation time.
    pub(crate) phase: Span,
}

/// The timer tick at HZ=250.
const JIFFY: Span = Span::millis(4);

impl TimerWheel {
    /// Returns the time at which a timer set at `now` actually fires. The granularity is one jiffy
    /// for timeouts under 64 jiffies, and grows eightfold at each level of the wheel.
    #[inline]
    #[must_use]
    pub(crate) fn fires_at(self, now: Time, after: Span) -> Time {
        let mut granularity = JIFFY.0;
        while after.0 >= granularity * 64 {
            granularity *= 8;
        }

        // Round up to the next slot of the wheel, on the kernel's clock.
        let due = now.0.saturating_add(after.0).saturating_add(self.phase.0);
        let next_slot = (due / granularity).saturating_add(1);
        Time(next_slot.saturating_mul(granularity) - self.phase.0)
    }
}

/// How a message is split into TCP segments.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Segmentation {
    /// A single segment. Nagle's algorithm delays the next message until this segment is
    /// acknowledged.
    SingleWithNagle,
    /// One segment, sent immediately.
    Single,
    /// Multiple segments.
    Multiple,
}

/// A TCP retransmission schedule.
#[derive(Debug, Clone, Copy)]
pub(crate) struct RetransmitSchedule {
    pub(crate) wheel: TimerWheel,
    /// Whether the timeout doubles after each attempt. If false, it is fixed at 200 ms.
    pub(crate) back_off: bool,
    pub(crate) segments: Segmentation,
}

impl RetransmitSchedule {
    /// Returns the retransmission times for a message first sent at `sent`. The first
    /// retransmission is a tail loss probe. From the third retransmission onwards, the interval
    /// doubles each time.
    pub(crate) fn times(self, sent: Time) -> impl Iterator<Item = Time> {
        let mut last_sent = sent;
        let mut timeout = match self.segments {
            Segmentation::SingleWithNagle | Segmentation::Single => RTO_INITIAL,
            Segmentation::Multiple => LOSS_PROBE,
        };
        let mut next_timeout = RTO_INITIAL;

        std::iter::from_fn(move || {
            if self.back_off {
                last_sent = self.wheel.fires_at(last_sent, timeout);
                timeout = next_timeout;
                next_timeout = Span(next_timeout.0 * 2).min(RTO_MAX);
            } else {
                last_sent += RTO_NO_BACKOFF;
            }
            Some(last_sent)
        })
    }

    /// Returns the next retransmission time at or after `now`. `sent` is the message's original
    /// send time.
    #[must_use]
    pub(crate) fn next(self, sent: Time, now: Time) -> Time {
        if !self.back_off {
            let times = now.since(sent).0.div_ceil(RTO_NO_BACKOFF.0).max(1);
            return sent + Span(RTO_NO_BACKOFF.0 * times);
        }
        self.times(sent).find(|&at| at >= now).unwrap_or(now)
    }

    /// Returns the time at which a sender stalls if no ACKs arrive. This is normally the first
    /// retransmission timeout, but with Nagle's algorithm the sender stalls immediately.
    #[must_use]
    pub(crate) fn stalls_at(self, sent: Time) -> Time {
        if self.segments == Segmentation::SingleWithNagle {
            return sent + Span::micros(1);
        }
        // With backoff, a tail loss probe precedes the first timeout.
        let loss_probes = usize::from(self.back_off);
        self.times(sent).nth(loss_probes).unwrap_or(sent)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SENT: Time = Time(1_000_000);

    fn resending(segmentation: Segmentation) -> RetransmitSchedule {
        RetransmitSchedule { wheel: TimerWheel::default(), back_off: true, segments: segmentation }
    }

    /// Asserts that the times are within about 5% of those measured on Linux.
    fn assert_near(got: impl Iterator<Item = Time>, measured: &[u64]) {
        let got: Vec<u64> = got.take(measured.len()).map(|at| at.since(SENT).as_millis()).collect();
        for (&got, &measured) in got.iter().zip(measured) {
            assert!(
                got.abs_diff(measured) * 20 <= measured + 60,
                "got {got} ms, measured {measured} ms"
            );
        }
    }

    #[test]
    fn syn_retries_are_linear_then_exponential_3_9_1() {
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
        let last = "the last entry is the connect timeout";
        assert_eq!(connects(Kernel::Linux6_5), [1, 2, 3, 4, 5, 7, 11, 19, 35, 67, 131], "{last}");
        assert_eq!(connects(Kernel::Linux3_10), [1, 3, 7, 15, 31, 63, 127], "{last}");
    }

    #[test]
    fn kernel_version_selects_model() {
        assert_eq!(Kernel::of_version(6, 18), Some(Kernel::Linux6_5));
        assert_eq!(Kernel::of_version(6, 4), Some(Kernel::Linux3_10));
        assert_eq!(Kernel::of_version(5, 15), Some(Kernel::Linux3_10));
        assert_eq!(Kernel::of_version(2, 6), None);
    }

    #[test]
    fn single_segment_retransmissions_match_linux() {
        let measured = [210, 420, 830, 1_670, 3_350, 6_800, 13_400, 26_800];
        assert_near(resending(Segmentation::Single).times(SENT), &measured);
    }

    #[test]
    fn multi_segment_retransmissions_match_linux() {
        let measured = [7, 215, 650, 1_480, 3_150, 6_630, 13_300, 26_600];
        assert_near(resending(Segmentation::Multiple).times(SENT), &measured);
    }

    #[test]
    fn next_returns_first_pending_retransmission() {
        let resending = resending(Segmentation::Single);
        let times: Vec<Time> = resending.times(SENT).take(5).collect();
        assert_eq!(resending.next(SENT, SENT), times[0]);
        assert_eq!(resending.next(SENT, times[2]), times[2]);
        assert_eq!(resending.next(SENT, times[2] + Span(1)), times[3]);
        assert_eq!(resending.stalls_at(SENT), times[1]);
        let waits = RetransmitSchedule { segments: Segmentation::SingleWithNagle, ..resending };
        assert!(waits.stalls_at(SENT) <= SENT + Span::micros(1));
    }

    #[test]
    fn interval_is_fixed_without_backoff() {
        let steady = RetransmitSchedule { back_off: false, ..resending(Segmentation::Multiple) };
        let at = |ms: u64| steady.next(SENT, SENT + Span::millis(ms)).since(SENT);
        assert_eq!([0, 200, 201, 10_001].map(at), [200, 200, 400, 10_200].map(Span::millis));
        let times: Vec<u64> = steady.times(SENT).take(3).map(|at| at.since(SENT).0).collect();
        assert_eq!(times, [200_000, 400_000, 600_000]);
    }

    #[test]
    fn timers_fire_at_most_an_eighth_late() {
        for phase in [0, 1_234_567] {
            let wheel = TimerWheel { phase: Span(phase) };
            for ms in [1, 40, 255, 256, 1_000, 13_000, 100_000] {
                for start in 0..50 {
                    let now = Time(start * 77_777);
                    let late = wheel.fires_at(now, Span::millis(ms)).since(now + Span::millis(ms));
                    assert!(late > Span::ZERO && late.0 <= (ms * 125).max(4_000), "{ms}: {late}");
                }
            }
        }
    }
}
