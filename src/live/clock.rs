//! Maps wall-clock time to virtual time.

use std::time::Duration;

use sim_core::{Span, Time};

/// How fast virtual time advances.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum Speed {
    /// Real time.
    #[default]
    RealTime,
    /// As fast as possible.
    Max,
    /// Time advances only while a client waits for a reply, or during `SIM wait`.
    Step,
}

/// The virtual time simulated between two socket polls at [`Speed::Max`].
const MAX_SPEED_SLICE: Span = Span::millis(100);

/// The clock of a served cluster. Callers pass in the elapsed wall-clock time, so it can be tested
/// without sleeping.
#[derive(Debug, Clone, Copy)]
pub(super) struct VirtualClock {
    pub(super) speed: Speed,
    /// A virtual time and the elapsed wall-clock time that it corresponds to.
    anchor: (Time, Duration),
}

impl VirtualClock {
    pub(super) fn new(speed: Speed, now: Time, elapsed: Duration) -> VirtualClock {
        VirtualClock { speed, anchor: (now, elapsed) }
    }

    /// Anchors the virtual time `now` to the current wall-clock time.
    pub(super) fn set(&mut self, now: Time, elapsed: Duration) {
        self.anchor = (now, elapsed);
    }

    /// Returns the virtual time that the simulation should advance to.
    pub(super) fn target_time(&self, now: Time, elapsed: Duration) -> Time {
        match self.speed {
            Speed::RealTime => self.wall_time(elapsed),
            Speed::Max => now + MAX_SPEED_SLICE,
            Speed::Step => now,
        }
    }

    fn wall_time(&self, elapsed: Duration) -> Time {
        let (set, then) = self.anchor;
        let passed =
            u64::try_from(elapsed.saturating_sub(then).as_micros()).unwrap_or(u64::MAX / 2);
        set + Span(passed)
    }

    /// Returns how long the server can sleep before `event` is due.
    pub(super) fn wall_time_until(&self, event: Time, elapsed: Duration) -> Duration {
        match self.speed {
            Speed::RealTime => {
                Duration::from_micros(event.0.saturating_sub(self.wall_time(elapsed).0))
            }
            Speed::Max | Speed::Step => Duration::ZERO,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn real_speed_follows_the_wall_clock_from_the_anchor() {
        let ran = Duration::from_secs;
        let mut clock = VirtualClock::new(Speed::RealTime, Time(5_000_000), ran(1));
        assert_eq!(clock.target_time(Time(5_000_000), ran(3)), Time(7_000_000));
        assert_eq!(clock.wall_time_until(Time(8_000_000), ran(3)), ran(1));
        clock.set(Time(60_000_000), ran(3));
        assert_eq!(clock.target_time(Time(60_000_000), ran(4)), Time(61_000_000));
    }

    #[test]
    fn step_speed_does_not_advance_by_itself() {
        let clock = VirtualClock::new(Speed::Step, Time(5), Duration::ZERO);
        assert_eq!(clock.target_time(Time(9), Duration::from_secs(100)), Time(9));
    }
}
