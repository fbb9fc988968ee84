//! Aliases for methods that were renamed after a release. Nothing in the workspace calls them.

use sim_engine::network::NodeNo;
use sim_scenario::diagnostic::Rejected;
use sim_store::renamed_methods;
use sim_store::time::Span;

use crate::diagnosis::Diagnosis;
use crate::whatif::answer::Answer;
use crate::whatif::{SortedSample, Trial, TrialRunner, WhatifQuestion};

impl Answer {
    renamed_methods! {
        fn alike(self: &Self) -> Vec<Vec<usize>> = outage_groups;
        fn is_of_the_dead(self: &Self) -> bool = targets_only_down_nodes;
    }
}

impl Diagnosis {
    renamed_methods! { fn asked(self: &Self) -> usize = listing_count; }
}

impl Trial {
    renamed_methods! {
        fn cured_after(self: &Self, shards: &[usize]) -> SortedSample<Span> = mitigated_after;
        fn heir(self: &Self, shard: usize) -> Option<NodeNo> = promoted;
        fn over_after(self: &Self, shards: &[usize]) -> SortedSample<Span> = recovered_after;
    }
}

impl WhatifQuestion<'_> {
    renamed_methods! {
        fn answer_in_short(self: &Self, bench: &TrialRunner<'_>) -> Result<Answer, Box<Rejected>> = answer_without_advice;
        fn hasty(self: &Self, bench: &TrialRunner<'_>) -> Option<(usize, usize)> = stall_failovers;
    }
}
