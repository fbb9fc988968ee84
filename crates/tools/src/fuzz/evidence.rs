//! Reruns a test case with many seeds to distinguish a real fix from chance.

use rayon::prelude::*;

use crate::fuzz::change::with_seed;
use crate::fuzz::signature::Signature;
use crate::fuzz::trial;
use sim_runner::runner::LateSeed;
use sim_scenario::plan::Plan;
use sim_store::rng::Seed;
use sim_store::time::Time;

/// The number of failing runs to collect. The probability that an irrelevant change makes all of
/// them pass is below 0.1%.
pub(super) const BREACHES: usize = 8;
/// The minimum number of failing runs needed to determine a cause.
const BREACHES_MIN: usize = 5;

/// Yields `own`, followed by the seeds in `1..=others` that differ from it.
pub(super) fn own_seed_and_others(own: u64, others: u64) -> impl Iterator<Item = u64> {
    std::iter::once(own).chain((1..=others).filter(move |&seed| seed != own))
}

/// The point at which a rerun switches to a different seed.
#[derive(Debug, Clone, Copy)]
pub(super) enum OtherSeeds {
    Throughout,
    From(Time),
}

/// The seeds tried for a test case, split by whether they trigger the target violation.
pub(super) struct BreachRuns<'a> {
    pub target: &'a Signature,
    seeds: OtherSeeds,
    pub broken: Vec<u64>,
    pub held: Vec<u64>,
}

impl BreachRuns<'_> {
    /// Runs `plan` with up to `count` seeds, stopping once `enough` of them trigger `target`.
    pub(super) fn gather<'a>(
        plan: &Plan,
        target: &'a Signature,
        seeds: OtherSeeds,
        count: u64,
        enough: usize,
    ) -> BreachRuns<'a> {
        let mut evidence = BreachRuns { target, seeds, broken: Vec::new(), held: Vec::new() };
        let seeds: Vec<u64> =
            own_seed_and_others(plan.header.seed.0, count.saturating_sub(1)).collect();
        let mut left = &seeds[..];
        while evidence.broken.len() < enough && !left.is_empty() {
            // Run at least as many seeds as are still needed, and enough to keep all threads busy.
            let count = (enough - evidence.broken.len()).max(rayon::current_num_threads());
            let (some, others) = left.split_at(count.min(left.len()));
            left = others;
            let broken: Vec<bool> =
                some.par_iter().map(|&seed| evidence.breaks(plan, seed)).collect();
            for (&seed, is_broken) in some.iter().zip(broken) {
                if evidence.broken.len() < enough {
                    if is_broken { &mut evidence.broken } else { &mut evidence.held }.push(seed);
                }
            }
        }
        evidence
    }

    pub(super) fn are_enough(&self) -> bool {
        self.broken.len() >= BREACHES_MIN
    }

    /// Returns true if `plan` triggers the target violation with this seed.
    pub(super) fn breaks(&self, plan: &Plan, seed: u64) -> bool {
        match self.seeds {
            OtherSeeds::Throughout => {
                !trial::broken_of(&with_seed(plan.clone(), seed), &[self.target]).is_empty()
            }
            OtherSeeds::From(from) => {
                trial::breaks_with(plan, self.target, LateSeed { from, seed: Seed(seed) })
            }
        }
    }

    /// Returns true if none of the sampled seeds triggers the violation in `plan`.
    pub(super) fn ends(&self, plan: &Plan) -> bool {
        // Try the failing seeds first, since they are the most likely to fail again.
        !self.broken.iter().chain(&self.held).any(|&seed| self.breaks(plan, seed))
    }
}
