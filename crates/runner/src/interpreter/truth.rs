//! The three-valued logic of assertions.

use std::ops::Not;

/// The value of a check. The order makes `min` the conjunction.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Truth {
    False,
    /// There is no evidence either way, so the check fails, and so does its negation.
    Unknown,
    True,
}

impl Truth {
    /// Returns the conjunction of the values, which is unanswered if there are none.
    pub(super) fn all(values: impl Iterator<Item = Truth>) -> Truth {
        let mut conjunction = None;
        for value in values {
            if value == Truth::False {
                return Truth::False;
            }
            conjunction = Some(value.min(conjunction.unwrap_or(Truth::True)));
        }
        conjunction.unwrap_or(Truth::Unknown)
    }
}

impl From<bool> for Truth {
    fn from(holds: bool) -> Truth {
        if holds { Truth::True } else { Truth::False }
    }
}

impl Not for Truth {
    type Output = Truth;

    fn not(self) -> Truth {
        match self {
            Truth::False => Truth::True,
            Truth::Unknown => Truth::Unknown,
            Truth::True => Truth::False,
        }
    }
}
