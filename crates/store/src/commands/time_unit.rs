//! The EX, PX, EXAT and PXAT forms of an expiry time.

use sim_core::Millis;

/// The unit and the origin of an expiry argument.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TimeUnit {
    /// The length of the unit in milliseconds.
    pub(super) millis: i64,
    /// Whether the argument is a Unix time.
    pub(super) is_absolute: bool,
}

impl TimeUnit {
    /// Seconds from now.
    pub const EX: TimeUnit = TimeUnit { millis: 1_000, is_absolute: false };
    /// Milliseconds from now.
    pub const PX: TimeUnit = TimeUnit { millis: 1, is_absolute: false };
    /// A Unix time in seconds.
    pub const EXAT: TimeUnit = TimeUnit { millis: 1_000, is_absolute: true };
    /// A Unix time in milliseconds.
    pub const PXAT: TimeUnit = TimeUnit { millis: 1, is_absolute: true };

    /// Parses EX, PX, EXAT or PXAT, ignoring case.
    pub(super) fn named(word: &[u8]) -> Option<TimeUnit> {
        let units =
            [("ex", Self::EX), ("px", Self::PX), ("exat", Self::EXAT), ("pxat", Self::PXAT)];
        units
            .into_iter()
            .find_map(|(name, unit)| word.eq_ignore_ascii_case(name.as_bytes()).then_some(unit))
    }

    /// Returns the base time: the Unix epoch for an absolute argument, or `now` for a relative one.
    pub(super) fn origin(self, now: Millis) -> Millis {
        if self.is_absolute { Millis(0) } else { now }
    }

    /// Converts an argument to a deadline. Returns `None` on overflow.
    pub(super) fn deadline(self, time: i64, now: Millis) -> Option<Millis> {
        time.checked_mul(self.millis)?.checked_add(self.origin(now).0).map(Millis)
    }
}
