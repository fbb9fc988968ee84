//! The experiment behind every claim about a finding: "fails with a of N fresh seeds; with X, b of
//! N".
//!
//! Any change shifts the timing of a run, so a single seed proves nothing. The number of seeds is
//! doubled until the answer is clear.

use std::ops::Range;
use std::sync::OnceLock;

use rayon::prelude::*;
use serde::{Deserialize, Serialize};

use crate::trial;
use crate::trial::active_case::{active_case, with_active_case};
use crate::trial::change::with_seed;
use crate::trial::signature::Signature;
use crate::trial::statistics::fisher_p_value;
use sim_scenario::plan::Plan;

/// Shrinking never uses these seeds, so it cannot have selected for them.
const FIRST_SEED: u64 = 1_001;
const SEEDS_MIN: u32 = 4;
/// It takes more seeds to show that a failure is gone than to show that it is rarer.
pub(crate) const SEEDS_TO_CONFIRM_FIX: u32 = 16;
pub(crate) const SEEDS_MAX: u32 = 64;
/// With fewer failures than this, no difference is significant.
const FAILURES_MIN: u32 = 8;
/// The significance level of each look at the counts.
const ALPHA: f64 = 0.0005;
/// A change only helps if it leaves at most one in this many failures.
const REDUCTION_MIN: u32 = 4;

/// The number of fresh seeds with which a test case fails.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct FailureCount {
    pub(crate) failed: u32,
    pub(crate) seeds: u32,
}

impl FailureCount {
    /// Returns true if there are too few failures to show that any change helps.
    #[must_use]
    pub(crate) fn is_too_rare(self) -> bool {
        self.failed < FAILURES_MIN
    }
}

/// The numbers of failures without and with a change, on the same fresh seeds.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PairedFailures {
    pub(crate) seeds: u32,
    pub(crate) unchanged: u32,
    pub(crate) changed: u32,
}

impl PairedFailures {
    /// Returns true if the change removes most failures, and chance cannot explain that.
    #[must_use]
    pub fn is_improvement(self) -> bool {
        !self.leaves_many_failures() && self.p_value() <= ALPHA
    }

    /// Returns true if too many failures remain for the change to count as a fix.
    pub(crate) fn leaves_many_failures(self) -> bool {
        self.changed * REDUCTION_MIN > self.unchanged
    }

    fn is_decided(self) -> bool {
        let is_futile = self.changed >= 3 && self.leaves_many_failures();
        is_futile || self.is_improvement()
    }

    fn next_seeds(self) -> u32 {
        (self.seeds * 2).max(SEEDS_MIN)
    }

    fn p_value(self) -> f64 {
        let seeds = self.seeds as usize;
        fisher_p_value((self.changed as usize, seeds), (self.unchanged as usize, seeds))
    }
}

/// A failing test case, with its results for the fresh seeds that have run so far.
#[derive(Debug)]
pub struct Experiment<'a> {
    pub(crate) plan: Plan,
    pub(crate) target: &'a Signature,
    outcomes: Vec<OnceLock<bool>>,
}

impl<'a> Experiment<'a> {
    #[must_use]
    pub fn new(plan: Plan, target: &'a Signature) -> Experiment<'a> {
        Experiment::with_seeds(plan, target, SEEDS_MAX)
    }

    /// Creates an experiment that may use `seeds_max` seeds, which must be a power of two.
    pub(crate) fn with_seeds(plan: Plan, target: &'a Signature, seeds_max: u32) -> Experiment<'a> {
        Experiment { plan, target, outcomes: vec![OnceLock::new(); seeds_max as usize] }
    }

    /// Returns the first of the consecutive fresh seeds, which never include the test case's own.
    #[must_use]
    pub(crate) fn first_seed(&self) -> u64 {
        let next_block = FIRST_SEED + 1_000;
        if (FIRST_SEED..next_block).contains(&self.plan.header.seed.0) {
            next_block
        } else {
            FIRST_SEED
        }
    }

    /// Measures how often the unchanged test case fails.
    #[must_use]
    pub(crate) fn measure_recurrence(&self) -> FailureCount {
        let mut seeds = FAILURES_MIN;
        loop {
            let count = FailureCount { failed: self.failures(seeds), seeds };
            if !count.is_too_rare() || self.is_exhausted(count) {
                return count;
            }
            seeds *= 2;
        }
    }

    /// Returns true if the unchanged test case fails with one of the first `seeds` fresh seeds.
    pub(crate) fn fails_within(&self, seeds: u32) -> bool {
        self.failures(SEEDS_MIN) > 0 || self.failures(seeds) > 0
    }

    /// Runs the test case without and with a change, until it is clear whether that helps.
    #[must_use]
    pub fn compare(&self, changed: &Plan) -> PairedFailures {
        let mut paired = PairedFailures::default();
        while !self.is_finished(paired) {
            paired = self.extend(paired, changed, paired.next_seeds());
        }
        paired
    }

    /// Like [`Experiment::compare`], but gives up at the first seed that fails with the change.
    pub(crate) fn compare_fix(&self, changed: &Plan) -> Option<PairedFailures> {
        let mut paired = PairedFailures::default();
        while !self.is_finished(paired) {
            paired = self.extend_fix(paired, changed, paired.next_seeds())?;
        }
        Some(paired)
    }

    /// Runs a variant of the test case until it fails, or until it would probably have failed.
    pub(crate) fn run_until_failure(&self, variant: &Plan) -> FailureCount {
        let limit = self.measure_recurrence().seeds.max(SEEDS_TO_CONFIRM_FIX);
        let mut total = FailureCount { failed: 0, seeds: 0 };
        while total.failed == 0 && total.seeds < limit {
            let seeds = (total.seeds * 2).max(SEEDS_MIN);
            total = FailureCount { failed: self.failures_of(variant, total.seeds..seeds), seeds };
        }
        total
    }

    /// Continues a comparison until it has at least this many seeds.
    pub(crate) fn extend(
        &self,
        previous: PairedFailures,
        changed: &Plan,
        seeds: u32,
    ) -> PairedFailures {
        let seeds = seeds.max(previous.seeds);
        let more = self.failures_of(changed, previous.seeds..seeds);
        PairedFailures { seeds, unchanged: self.failures(seeds), changed: previous.changed + more }
    }

    /// Like [`Experiment::extend`], but gives up at the first seed that fails with the change.
    pub(crate) fn extend_fix(
        &self,
        previous: PairedFailures,
        changed: &Plan,
        seeds: u32,
    ) -> Option<PairedFailures> {
        let case = active_case();
        let fails = |index| with_active_case(case, || self.fails(changed, index));
        if (previous.seeds..seeds).into_par_iter().any(fails) {
            return None;
        }
        let seeds = seeds.max(previous.seeds);
        Some(PairedFailures { seeds, unchanged: self.failures(seeds), ..previous })
    }

    fn is_finished(&self, paired: PairedFailures) -> bool {
        let unchanged = FailureCount { failed: paired.unchanged, seeds: paired.seeds };
        paired.seeds > 0 && (paired.is_decided() || self.is_exhausted(unchanged))
    }

    /// Returns true if no seeds are left, or if they are unlikely to bring enough failures.
    fn is_exhausted(&self, FailureCount { failed, seeds }: FailureCount) -> bool {
        let seeds_max = self.outcomes.len() as u32;
        let is_hopeless = seeds >= seeds_max / 4 && failed * seeds_max / seeds < FAILURES_MIN / 2;
        seeds >= seeds_max || is_hopeless
    }

    fn failures(&self, seeds: u32) -> u32 {
        count(0..seeds, |index| {
            *self.outcomes[index as usize].get_or_init(|| self.fails(&self.plan, index))
        })
    }

    fn failures_of(&self, plan: &Plan, indices: Range<u32>) -> u32 {
        count(indices, |index| self.fails(plan, index))
    }

    /// Runs `plan` with the fresh seed at `index`.
    fn fails(&self, plan: &Plan, index: u32) -> bool {
        let reseeded = with_seed(plan.clone(), self.first_seed() + u64::from(index));
        trial::replay_violates(&reseeded, self.target)
    }
}

fn count(indices: Range<u32>, fails: impl Fn(u32) -> bool + Sync) -> u32 {
    let case = active_case();
    indices.into_par_iter().filter(|&index| with_active_case(case, || fails(index))).count() as u32
}

#[cfg(test)]
mod tests {
    use super::*;
    use sim_core::{RngPurpose, Seed};

    #[test]
    fn only_a_large_and_significant_drop_helps() {
        let helps = |seeds, unchanged, changed| {
            PairedFailures { seeds, unchanged, changed }.is_improvement()
        };
        assert!(helps(8, 8, 0) && helps(40, 19, 0) && helps(16, 16, 3));
        assert!(!helps(4, 4, 0) && !helps(10, 1, 0) && !helps(20, 13, 12) && !helps(64, 64, 20));
    }

    #[test]
    fn p_value_matches_the_tea_tasting_experiment() {
        let p_value = PairedFailures { seeds: 4, unchanged: 3, changed: 1 }.p_value();
        assert!((p_value - 17.0 / 70.0).abs() < 1e-12, "{p_value}");
    }

    #[test]
    fn a_change_without_effect_rarely_helps_at_any_failure_rate() {
        let mut rng = Seed(1).small_stream(RngPurpose::TestCase, 0, 0);
        let mut false_claims = 0;
        for percent in (5..100).cycle().take(5_000) {
            let mut paired = PairedFailures::default();
            while paired.seeds < SEEDS_MAX && !paired.is_decided() {
                for _ in 0..paired.seeds.max(SEEDS_MIN) {
                    paired.seeds += 1;
                    paired.unchanged += u32::from(rng.below(100) < percent);
                    paired.changed += u32::from(rng.below(100) < percent);
                }
            }
            false_claims += u32::from(paired.is_improvement());
        }
        assert!(false_claims <= 5, "{false_claims}");
    }
}
