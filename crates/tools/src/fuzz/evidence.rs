//! Reruns a test case with other seeds to distinguish a real fix from chance.

use std::sync::OnceLock;

use crate::fuzz::change::with_seed;
use crate::fuzz::signature::Signature;
use crate::fuzz::trial;
use sim_scenario::plan::Plan;

/// The number of failing seeds to collect, and the number of seeds to try for that.
const FAILURES: usize = 4;
const SEEDS: u64 = 24;
/// A rule counts as ending a violation if no seed fails with it where this many would fail without
/// it. A rule that only makes the violation 50 times rarer passes this test in under 1% of cases.
const EXPECTED_FAILURES: u64 = 250;
/// The most seeds to run for that test. Nothing is concluded about rarer violations.
const MAX_SEEDS: u64 = 2_000;
/// The number of seeds from which the failure rate is estimated.
const RATE_SEEDS: u64 = 64;

/// Yields `own` first, then the remaining seeds in `1..=others`.
pub(super) fn own_seed_and_others(own: u64, others: u64) -> impl Iterator<Item = u64> {
    std::iter::once(own).chain((1..=others).filter(move |&seed| seed != own))
}

/// A test case and a few seeds with which it violates `target`.
pub(super) struct SeedSample<'a> {
    /// The test case, with the first failing seed.
    pub(super) plan: Plan,
    pub(super) target: &'a Signature,
    failing: Vec<u64>,
    seeds_to_rule_out: OnceLock<Option<u64>>,
}

impl<'a> SeedSample<'a> {
    /// Collects failing seeds, starting with the plan's own. Returns `None` if there are none.
    pub(super) fn gather(plan: &Plan, target: &'a Signature) -> Option<SeedSample<'a>> {
        let seeds = own_seed_and_others(plan.header.seed.0, SEEDS);
        let failing: Vec<u64> =
            seeds.filter(|&seed| violates(plan, target, seed)).take(FAILURES).collect();
        let plan = with_seed(plan.clone(), *failing.first()?);
        Some(SeedSample { plan, target, failing, seeds_to_rule_out: OnceLock::new() })
    }

    /// Returns true if more than one seed fails.
    pub(super) fn is_reproducible(&self) -> bool {
        self.failing.len() > 1
    }

    /// Returns true if any of the failing seeds also fails in `changed`.
    pub(super) fn recurs_in(&self, changed: &Plan) -> bool {
        self.failing.iter().any(|&seed| violates(changed, self.target, seed))
    }

    /// Returns the number of seeds that still fail in `changed`, or `None` if the change does not
    /// help. One seed of a full sample may still fail, because it can have a different cause.
    pub(super) fn failures_left(&self, changed: &Plan) -> Option<usize> {
        let (&first, others) = self.failing.split_first()?;
        if violates(changed, self.target, first) {
            return None;
        }
        let left = others.iter().filter(|&&seed| violates(changed, self.target, seed)).count();
        (left <= self.failing.len() / FAILURES).then_some(left)
    }

    /// Returns the number of seeds that must pass to show that a change does more than make the
    /// violation rarer, or `None` if the violation is too rare for that.
    pub(super) fn seeds_to_rule_out(&self) -> Option<u64> {
        *self.seeds_to_rule_out.get_or_init(|| {
            let failing = (1..=RATE_SEEDS).filter(|&seed| violates(&self.plan, self.target, seed));
            let seeds = (EXPECTED_FAILURES * RATE_SEEDS).checked_div(failing.count() as u64)?;
            (seeds <= MAX_SEEDS).then_some(seeds)
        })
    }

    /// Returns true if there is strong evidence that the violation cannot occur in `changed`.
    pub(super) fn is_ruled_out_in(&self, changed: &Plan) -> bool {
        let passes = |seeds| !(1..=seeds).any(|seed| violates(changed, self.target, seed));
        !self.recurs_in(changed) && self.seeds_to_rule_out().is_some_and(passes)
    }
}

fn violates(plan: &Plan, target: &Signature, seed: u64) -> bool {
    !trial::triggered(&with_seed(plan.clone(), seed), &[target]).is_empty()
}
