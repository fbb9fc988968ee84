//! When two findings are the same one.

use std::borrow::Cow;
use std::fmt;

use sim_engine::invariants::{Breach, Invariant};

/// An invariant and the way in which it was broken.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Signature {
    /// The invariant.
    pub invariant: Invariant,
    /// How it was broken, in a few words.
    pub way: Cow<'static, str>,
}

impl Signature {
    /// That of a breach.
    #[must_use]
    pub fn of(breach: &Breach) -> Signature {
        Signature { invariant: breach.invariant, way: breach.way.into() }
    }

    /// Whether a breach has it.
    pub(super) fn is_of(&self, breach: &Breach) -> bool {
        breach.invariant == self.invariant && breach.way == self.way
    }
}

impl fmt::Display for Signature {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.invariant, self.way)
    }
}
