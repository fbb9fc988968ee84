//! Aliases for methods that were renamed after a release. Nothing in the workspace calls them.

use sim_engine::network::NodeNo;
use sim_scenario::diagnostic::Rejected;
use sim_store::renamed_methods;
use sim_store::rules::Version;
use sim_store::time::Span;

use crate::diagnosis::Diagnosis;
use crate::fuzz::Signature;
use crate::fuzz::campaign::{Campaign, Finding, ShrinkCache, ShrinkProgress};
use crate::fuzz::cause::{RuleChange, ViolationCause};
use crate::fuzz::kind::{FaultKind, FaultSource};
use crate::fuzz::known::Weakness;
use crate::fuzz::tally::Tally;
use crate::whatif::answer::Answer;
use crate::whatif::{SortedSample, Trial, TrialRunner, WhatifQuestion};

impl Answer {
    renamed_methods! {
        fn alike(self: &Self) -> Vec<Vec<usize>> = outage_groups;
        fn is_of_the_dead(self: &Self) -> bool = targets_only_down_nodes;
    }
}

impl Campaign {
    renamed_methods! {
        fn cut_down(self: &Self, tally: &Tally, cache: &mut ShrinkCache, should_continue: impl Fn(ShrinkProgress) -> bool) -> Vec<Finding> = findings_with_progress;
    }
}

impl Diagnosis {
    renamed_methods! { fn asked(self: &Self) -> usize = listing_count; }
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

impl Trial {
    renamed_methods! {
        fn cured_after(self: &Self, shards: &[usize]) -> SortedSample<Span> = mitigated_after;
        fn heir(self: &Self, shard: usize) -> Option<NodeNo> = promoted;
        fn over_after(self: &Self, shards: &[usize]) -> SortedSample<Span> = recovered_after;
    }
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
        Weakness::all().iter().find(|it| it.ends.is_none() && it.can_cause(signature, property))
    }

    /// Returns `None`, because no signature identifies its cause without a trigger.
    #[doc(hidden)]
    #[must_use]
    pub fn that_always_breaks(_: &Signature) -> Option<&'static Weakness> {
        None
    }
}

impl WhatifQuestion<'_> {
    renamed_methods! {
        fn answer_in_short(self: &Self, bench: &TrialRunner<'_>) -> Result<Answer, Box<Rejected>> = answer_without_advice;
        fn hasty(self: &Self, bench: &TrialRunner<'_>) -> Option<(usize, usize)> = stall_failovers;
    }
}
