//! Virtual time, kept in integer microseconds and independent of the host's clock.
//!
//! There are two kinds of time, which must not be mixed. [`Time`] is the engine's time since the
//! start of the run, and is the same for all nodes. [`Wall`] is one process's wall clock, which may
//! be skewed. The cluster protocol uses wall-clock milliseconds ([`Millis`], like `mstime()` in
//! Redis, §0.3.1).

use std::fmt;
use std::ops::{Add, AddAssign, Sub};
use std::time::Duration;

/// A point in virtual time, in microseconds since the start of the run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
#[warn(missing_docs)]
pub struct Time(pub u64);

/// A duration of virtual time, in microseconds.
///
/// It converts to and from [`Duration`]: pass `duration.into()` wherever a `Span` is expected, and
/// read a result with `Duration::from(span)`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
#[warn(missing_docs)]
pub struct Span(pub u64);

/// A process's wall-clock time, in microseconds since the Unix epoch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Wall(pub u64);

/// A wall-clock timestamp or duration in milliseconds. The value is signed because the protocol
/// often subtracts timestamps. A timestamp of 0 means "never" (§2.1).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Millis(pub i64);

/// The sequence number of an event, used to order simultaneous events and to link an event to its
/// cause. A cause always has a lower number than its effects.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct EventId(pub u64);

impl EventId {
    /// The cause recorded for events that originate outside the simulation.
    pub const EXTERNAL: EventId = EventId(0);
}

#[warn(missing_docs)]
impl Time {
    /// The start of the run.
    pub const ZERO: Time = Time(0);

    /// Returns the time elapsed since `earlier`, or zero if `earlier` is later than `self`.
    #[must_use]
    pub fn since(self, earlier: Time) -> Span {
        Span(self.0.saturating_sub(earlier.0))
    }

    /// Like [`Time::since`], for callers that know the order. Debug builds assert it.
    #[doc(hidden)]
    #[must_use]
    #[inline]
    #[track_caller]
    pub fn elapsed_since(self, earlier: Time) -> Span {
        debug_assert!(earlier.0 <= self.0, "{earlier:?} is later than {self:?}");
        self.since(earlier)
    }
}

impl Add<Span> for Time {
    type Output = Time;
    /// Adds a span, saturating at the maximum time.
    fn add(self, span: Span) -> Time {
        Time(self.0.saturating_add(span.0))
    }
}

impl AddAssign<Span> for Time {
    fn add_assign(&mut self, span: Span) {
        *self = *self + span;
    }
}

#[warn(missing_docs)]
impl Span {
    /// A span of zero length.
    pub const ZERO: Span = Span(0);

    /// Creates a span from microseconds.
    #[must_use]
    pub const fn micros(us: u64) -> Span {
        Span(us)
    }

    /// Creates a span from milliseconds.
    #[must_use]
    pub const fn millis(ms: u64) -> Span {
        Span(ms.saturating_mul(1_000))
    }

    /// Creates a span from seconds.
    #[must_use]
    pub const fn secs(s: u64) -> Span {
        Span(s.saturating_mul(1_000_000))
    }

    /// Returns the span multiplied by `2^times`, saturating on overflow.
    #[must_use]
    pub const fn doubled(self, times: u32) -> Span {
        Span(self.0.saturating_mul(2_u64.saturating_pow(times)))
    }

    /// Returns the span multiplied by `factor`, saturating on overflow.
    #[must_use]
    pub const fn times(self, factor: u64) -> Span {
        Span(self.0.saturating_mul(factor))
    }

    /// Returns half the span, rounded down.
    #[must_use]
    pub const fn half(self) -> Span {
        Span(self.0 / 2)
    }

    /// Returns the span in microseconds.
    #[must_use]
    pub const fn as_micros(self) -> u64 {
        self.0
    }

    /// Returns the span in whole milliseconds, rounded down.
    #[must_use]
    pub const fn as_millis(self) -> u64 {
        self.0 / 1_000
    }
}

impl From<Duration> for Span {
    /// Rounds down to whole microseconds, saturating on overflow.
    fn from(duration: Duration) -> Span {
        Span(u64::try_from(duration.as_micros()).unwrap_or(u64::MAX))
    }
}

impl From<Span> for Duration {
    fn from(span: Span) -> Duration {
        Duration::from_micros(span.0)
    }
}

impl From<Duration> for Time {
    /// Returns the time at this distance from the start of the run.
    fn from(elapsed: Duration) -> Time {
        Time::ZERO + Span::from(elapsed)
    }
}

impl From<Time> for Duration {
    /// Returns the time since the start of the run.
    fn from(time: Time) -> Duration {
        Duration::from_micros(time.0)
    }
}

impl Add for Span {
    type Output = Span;
    fn add(self, other: Span) -> Span {
        Span(self.0.saturating_add(other.0))
    }
}

impl Wall {
    /// Returns the time in milliseconds, like `mstime()` in Redis (§0.3.1).
    #[doc(hidden)]
    #[must_use]
    pub const fn millis(self) -> Millis {
        Millis((self.0 / 1_000) as i64)
    }

    /// Returns the microseconds since `earlier`. They are negative if the clock has been set back.
    #[doc(hidden)]
    #[must_use]
    pub const fn micros_since(self, earlier: Wall) -> i64 {
        self.0.wrapping_sub(earlier.0).cast_signed()
    }

    /// Returns the Unix time in whole seconds.
    #[must_use]
    pub const fn secs(self) -> i64 {
        (self.0 / 1_000_000) as i64
    }
}

impl Add<Span> for Wall {
    type Output = Wall;
    fn add(self, span: Span) -> Wall {
        Wall(self.0.saturating_add(span.0))
    }
}

impl Millis {
    /// The sentinel for a protocol timestamp that has never been set (§2.1).
    pub const NEVER: Millis = Millis(0);

    #[must_use]
    pub const fn is_never(self) -> bool {
        self.0 == 0
    }

    #[must_use]
    pub const fn times(self, factor: i64) -> Millis {
        Millis(self.0.saturating_mul(factor))
    }

    #[must_use]
    pub const fn half(self) -> Millis {
        Millis(self.0 / 2)
    }

    #[must_use]
    pub const fn secs(self) -> i64 {
        self.0 / 1_000
    }

    /// Converts a non-negative duration to a [`Span`].
    #[must_use]
    pub const fn span(self) -> Span {
        Span::millis(self.0.unsigned_abs())
    }
}

impl Add for Millis {
    type Output = Millis;
    fn add(self, other: Millis) -> Millis {
        Millis(self.0.saturating_add(other.0))
    }
}

impl Sub for Millis {
    type Output = Millis;
    fn sub(self, other: Millis) -> Millis {
        Millis(self.0.saturating_sub(other.0))
    }
}

impl fmt::Display for Millis {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl fmt::Debug for Span {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        Duration::from(*self).fmt(f)
    }
}

impl fmt::Display for Span {
    /// Formats the span in the largest exact unit, as accepted in scenario files: `250us`,
    /// `1500ms`, `5s`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            us if us % 1_000_000 == 0 => write!(f, "{}s", us / 1_000_000),
            us if us % 1_000 == 0 => write!(f, "{}ms", us / 1_000),
            us => write!(f, "{us}us"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mstime_truncates_to_whole_milliseconds() {
        assert_eq!(Wall(1_622_092_657_507_999).millis(), Millis(1_622_092_657_507));
    }

    #[test]
    fn a_span_prints_in_its_largest_exact_unit() {
        assert_eq!(Span::secs(5).to_string(), "5s");
        assert_eq!(Span::millis(1_500).to_string(), "1500ms");
        assert_eq!(Span::micros(250).to_string(), "250us");
    }

    #[test]
    fn the_far_future_saturates() {
        assert_eq!(Time(u64::MAX) + Span::secs(1), Time(u64::MAX));
    }

    #[cfg(debug_assertions)]
    #[test]
    #[should_panic(expected = "is later than")]
    fn elapsed_since_rejects_reversed_times() {
        let _ = Time(1).elapsed_since(Time(2));
    }
}
