//! Aliases for methods that were renamed after a release. Nothing in the workspace calls them.

use sim_store::renamed_methods;
use sim_store::rules::Version;

use crate::campaign::{Campaign, Finding, ShrinkCache, ShrinkProgress};
use crate::cause::{RuleChange, ViolationCause};
use crate::kind::{FaultKind, FaultSource};
use crate::known::Weakness;
use crate::signature::Signature;
use crate::tally::Tally;

impl Campaign {
    renamed_methods! {
        fn cut_down(self: &Self, tally: &Tally, cache: &mut ShrinkCache, should_continue: impl Fn(ShrinkProgress) -> bool) -> Vec<Finding> = findings_with_progress;
    }
}

impl FaultKind {
    renamed_methods! {
        fn doer(self: Self) -> FaultSource = source;
        fn sentence(self: Self) -> &'static str = description;
        fn usual_weight(self: Self) -> u32 = default_weight;
    }
}

impl Finding {
    renamed_methods! { fn breaks(self: &Self, signature: &Signature) -> bool = covers; }
}

impl RuleChange {
    renamed_methods! { fn remedies(version: Version) -> Vec<RuleChange> = fixes; }
}

impl ShrinkCache {
    renamed_methods! { fn begin_anew(self: &mut Self) = reset_findings; }
}

impl ViolationCause {
    renamed_methods! { fn ends(self: &Self) -> Option<RuleChange> = fix; }
}

impl Weakness {
    renamed_methods! {
        fn that_ends(change: RuleChange) -> Option<&'static Weakness> = fixed_by;
    }

    /// Returns the first protocol limitation that can cause `signature`.
    #[doc(hidden)]
    #[must_use]
    pub fn that_breaks(signature: &Signature) -> Option<&'static Weakness> {
        let property = sim_engine::invariants::violation_property(signature.id());
        Weakness::all()
            .iter()
            .find(|weakness| weakness.ends.is_none() && weakness.can_cause(signature, property))
    }

    /// Returns `None`, because no signature identifies its cause without a trigger.
    #[doc(hidden)]
    #[must_use]
    pub fn that_always_breaks(_: &Signature) -> Option<&'static Weakness> {
        None
    }
}
