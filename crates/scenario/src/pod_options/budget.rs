//! PodDisruptionBudgets.

use std::fmt;

use crate::units::{self, InvalidValue};

/// The limit that a PodDisruptionBudget puts on evictions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Budget {
    MaxUnavailable(PodCount),
    MinAvailable(PodCount),
}

/// An absolute or relative number of pods.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PodCount {
    Pods(u16),
    Percent(u16),
}

impl Budget {
    pub const ONE_AT_A_TIME: Budget = Budget::MaxUnavailable(PodCount::Pods(1));

    /// Returns how many of `total` pods may be unavailable after an eviction.
    #[must_use]
    pub fn max_unavailable(self, total: usize) -> usize {
        match self {
            Budget::MaxUnavailable(count) => count.of(total),
            Budget::MinAvailable(count) => total.saturating_sub(count.of(total)),
        }
    }
}

impl PodCount {
    /// Parses `2` or `50%`.
    ///
    /// # Errors
    /// Fails if the number is invalid or out of range.
    pub fn parse(text: &str) -> Result<PodCount, InvalidValue> {
        match text.strip_suffix('%') {
            Some(percent) => Ok(PodCount::Percent(units::count(percent, 0, 100)? as u16)),
            None => Ok(PodCount::Pods(units::count(text, 0, u16::MAX.into())? as u16)),
        }
    }

    /// Kubernetes rounds a percentage up, for both kinds of budget.
    fn of(self, total: usize) -> usize {
        match self {
            PodCount::Pods(count) => count.into(),
            PodCount::Percent(percent) => (total * usize::from(percent)).div_ceil(100),
        }
    }
}

impl fmt::Display for Budget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (name, count) = match self {
            Budget::MaxUnavailable(count) => ("max-unavailable", count),
            Budget::MinAvailable(count) => ("min-available", count),
        };
        match count {
            PodCount::Pods(count) => write!(f, "{name} {count}"),
            PodCount::Percent(percent) => write!(f, "{name} {percent}%"),
        }
    }
}
