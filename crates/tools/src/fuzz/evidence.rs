//! Runs of a plan with other seeds, which tell a change that ends a breach from luck.

use rayon::prelude::*;

use crate::fuzz::change::with_seed;
use crate::fuzz::signature::Signature;
use crate::fuzz::trial;
use sim_runner::runner::LateSeed;
use sim_scenario::plan::Plan;
use sim_store::rng::Seed;
use sim_store::time::Time;

/// So many runs that break an invariant are enough to tell a cause: the odds that a change that does nothing ends all of
/// them are below one in a thousand.
pub(super) const BREACHES: usize = 8;
/// With fewer nothing is said.
const BREACHES_MIN: usize = 5;

/// The seed of a plan, and so many others.
pub(super) fn own_seed_and_others(own: u64, others: u64) -> impl Iterator<Item = u64> {
    std::iter::once(own).chain((1..=others).filter(move |&seed| seed != own))
}

/// From when on runs differ from that of the plan.
#[derive(Debug, Clone, Copy)]
pub(super) enum OtherSeeds {
    Throughout,
    From(Time),
}

/// The runs that break an invariant, and all that were tried for them.
pub(super) struct BreachRuns<'a> {
    pub target: &'a Signature,
    seeds: OtherSeeds,
    pub broken: Vec<u64>,
    pub held: Vec<u64>,
}

impl BreachRuns<'_> {
    /// Runs of a plan with so many seeds at most, until enough of them break an invariant.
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
            // So many are needed at least, and no thread is to be idle.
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

    /// Whether there are enough breaches to say anything.
    pub(super) fn are_enough(&self) -> bool {
        self.broken.len() >= BREACHES_MIN
    }

    /// Whether a run of this plan with this seed breaks the invariant.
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

    /// Whether nothing is left of it in this plan.
    pub(super) fn ends(&self, plan: &Plan) -> bool {
        // Those that broke it before tell most, so they come first.
        !self.broken.iter().chain(&self.held).any(|&seed| self.breaks(plan, seed))
    }
}
