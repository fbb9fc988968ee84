//! Reruns a test case with many seeds to distinguish a real fix from chance.

use rayon::prelude::*;

use crate::fuzz::change::with_seed;
use crate::fuzz::signature::Signature;
use crate::fuzz::trial;
use sim_runner::runner::LateSeed;
use sim_scenario::plan::Plan;
use sim_store::rng::Seed;
use sim_store::time::Time;

/// The number of failing runs to collect. At this sample size, an irrelevant change has less than a
/// 0.1% chance of making them all pass.
pub(super) const SAMPLE_SIZE: usize = 8;
/// The minimum number of failing runs needed to determine a cause.
const MIN_SAMPLE_SIZE: usize = 5;

/// Yields `own` first, then the remaining seeds in `1..=others`.
pub(super) fn own_seed_and_others(own: u64, others: u64) -> impl Iterator<Item = u64> {
    std::iter::once(own).chain((1..=others).filter(move |&seed| seed != own))
}

/// The point at which a rerun switches to a different seed.
#[derive(Debug, Clone, Copy)]
pub(super) enum Reseed {
    Throughout,
    From(Time),
}

/// The seeds tried for a test case, split into failing and passing seeds.
pub(super) struct SeedSample<'a> {
    pub target: &'a Signature,
    seeds: Reseed,
    pub failing: Vec<u64>,
    pub passing: Vec<u64>,
}

impl SeedSample<'_> {
    /// Runs `plan` with up to `count` seeds, stopping once `enough` of them trigger `target`.
    pub(super) fn gather<'a>(
        plan: &Plan,
        target: &'a Signature,
        seeds: Reseed,
        count: u64,
        enough: usize,
    ) -> SeedSample<'a> {
        let mut evidence = SeedSample { target, seeds, failing: Vec::new(), passing: Vec::new() };
        let seeds: Vec<u64> =
            own_seed_and_others(plan.header.seed.0, count.saturating_sub(1)).collect();
        let mut left = &seeds[..];
        while evidence.failing.len() < enough && !left.is_empty() {
            // Size the batch to cover the failures still needed and to keep all threads busy.
            let count = (enough - evidence.failing.len()).max(rayon::current_num_threads());
            let (batch, others) = left.split_at(count.min(left.len()));
            left = others;
            let broken: Vec<bool> =
                batch.par_iter().map(|&seed| evidence.violates(plan, seed)).collect();
            for (&seed, is_broken) in batch.iter().zip(broken) {
                if evidence.failing.len() < enough {
                    if is_broken { &mut evidence.failing } else { &mut evidence.passing }
                        .push(seed);
                }
            }
        }
        evidence
    }

    pub(super) fn is_sufficient(&self) -> bool {
        self.failing.len() >= MIN_SAMPLE_SIZE
    }

    /// Returns true if `plan` triggers the target violation with this seed.
    pub(super) fn violates(&self, plan: &Plan, seed: u64) -> bool {
        match self.seeds {
            Reseed::Throughout => {
                !trial::triggered(&with_seed(plan.clone(), seed), &[self.target]).is_empty()
            }
            Reseed::From(from) => {
                trial::violates_with(plan, self.target, LateSeed { from, seed: Seed(seed) })
            }
        }
    }

    /// Returns true if none of the sampled seeds triggers the violation in `plan`.
    pub(super) fn is_fixed_in(&self, plan: &Plan) -> bool {
        // Try the failing seeds first, since they are the most likely to fail again.
        !self.failing.iter().chain(&self.passing).any(|&seed| self.violates(plan, seed))
    }
}
