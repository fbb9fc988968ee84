//! Reruns a test case with other seeds to distinguish a real fix from chance.

use std::sync::OnceLock;

use crate::causes::triage::FailureClass;
use crate::trial::change::with_seed;
use crate::trial::harm;
use crate::trial::signature::{Signature, property};
use crate::trial::{self, LoggedTrial, TrialResult};
use crate::trigger::Triggers;
use sim_engine::invariants::Invariant;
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
pub(crate) fn own_seed_and_others(own: u64, others: u64) -> impl Iterator<Item = u64> {
    std::iter::once(own).chain((1..=others).filter(move |&seed| seed != own))
}

/// The effect of a rule change on a violation, from the weakest to the strongest.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum FixEffect {
    /// The violation still occurs.
    Recurs,
    /// The violation is gone, but the run no longer tests its invariant or its property.
    Untested,
    /// The violation is gone, but writes are still lost or slots stay down, or the property is
    /// violated in another way.
    HarmRemains,
    Fixed,
}

impl FixEffect {
    /// Judges a fix by comparing the run `before` it, which violates `target`, with the run `after`
    /// it, which does not. The fix must remove the harm, and not only silence the check.
    fn between(
        before: &TrialResult,
        after: &TrialResult,
        target: &Signature,
        property: Option<Invariant>,
    ) -> FixEffect {
        if after.is_cut_short() {
            return FixEffect::Untested;
        }
        // An expectation from the user's script only has to pass.
        if target.promise().is_some() {
            return FixEffect::Fixed;
        }

        // A change may merely defeat the preconditions of a check.
        let checked = property.unwrap_or(target.invariant);
        if after.report.count(checked) == 0 || after.report.count(target.invariant) == 0 {
            return FixEffect::Untested;
        }
        if after.broken.iter().any(|signature| signature.violates(checked)) {
            return FixEffect::HarmRemains;
        }

        let harm_before = before.report.harm();
        let harm_after = after.report.harm();
        let target_harm = harm::of_failure(&before.report, target);
        let unrelated_losses = harm_before.lost_writes - target_harm.lost_writes;

        let causes_outage = harm_after.is_down && !harm_before.is_down;
        let still_loses_writes =
            target_harm.lost_writes > 0 && harm_after.lost_writes > unrelated_losses;
        let is_still_down =
            checked == Invariant::Availability && target_harm.is_down && harm_after.is_down;
        if causes_outage || still_loses_writes || is_still_down {
            return FixEffect::HarmRemains;
        }
        FixEffect::Fixed
    }
}

/// A test case and a few seeds with which it violates `target`.
pub(crate) struct SeedSample<'a> {
    /// The test case, with the first failing seed.
    pub(crate) plan: Plan,
    pub(crate) target: &'a Signature,
    /// The triggers that occur with that seed.
    pub(crate) triggers: Triggers,
    failing: OnceLock<Vec<u64>>,
    seeds_to_rule_out: OnceLock<Option<u64>>,
}

impl<'a> SeedSample<'a> {
    /// Finds a failing seed, starting with the plan's own. Returns `None` if there is none.
    pub(crate) fn gather(plan: &Plan, target: &'a Signature) -> Option<SeedSample<'a>> {
        for seed in own_seed_and_others(plan.header.seed.0, SEEDS) {
            let plan = with_seed(plan.clone(), seed);
            let LoggedTrial { result, log, .. } = trial::judge_and_log(&plan, None);
            if result.broken.contains(target) {
                let triggers = FailureClass::of_run(&plan, target, &result.report, &log).triggers;
                let failing = OnceLock::new();
                let seeds_to_rule_out = OnceLock::new();
                return Some(SeedSample { plan, target, triggers, failing, seeds_to_rule_out });
            }
        }
        None
    }

    fn failing(&self) -> &[u64] {
        self.failing.get_or_init(|| {
            let own = self.plan.header.seed.0;
            let fails = |&seed: &u64| seed == own || violates(&self.plan, self.target, seed);
            own_seed_and_others(own, SEEDS).filter(fails).take(FAILURES).collect()
        })
    }

    /// Returns the weakest effect that `changed` has on any of the failing seeds.
    pub(crate) fn effect_of(&self, changed: &Plan) -> FixEffect {
        if self.recurs_in(changed) {
            return FixEffect::Recurs;
        }

        let property = property(&self.plan, self.target);
        let mut weakest = FixEffect::Fixed;
        for &seed in self.failing() {
            let before = trial::judge_with_promises(&with_seed(self.plan.clone(), seed));
            let after = trial::judge_with_promises(&with_seed(changed.clone(), seed));
            weakest = weakest.min(FixEffect::between(&before, &after, self.target, property));
        }
        weakest
    }

    /// Returns true if more than one seed fails.
    pub(crate) fn is_reproducible(&self) -> bool {
        self.failing().len() > 1
    }

    /// Returns true if any of the failing seeds also fails in `changed`.
    pub(crate) fn recurs_in(&self, changed: &Plan) -> bool {
        self.failing().iter().any(|&seed| violates(changed, self.target, seed))
    }

    /// Returns the number of seeds that still fail in `changed`, or `None` if the change does not
    /// help. One seed of a full sample may still fail, because it can have a different cause.
    pub(crate) fn failures_left(&self, changed: &Plan) -> Option<usize> {
        if violates(changed, self.target, self.plan.header.seed.0) {
            return None;
        }
        let others = self.failing()[1..].iter();
        let left = others.filter(|&&seed| violates(changed, self.target, seed)).count();
        (left <= self.failing().len() / FAILURES).then_some(left)
    }

    /// Returns the number of seeds that must pass to show that a change does more than make the
    /// violation rarer, or `None` if the violation is too rare for that.
    pub(crate) fn seeds_to_rule_out(&self) -> Option<u64> {
        *self.seeds_to_rule_out.get_or_init(|| {
            let failing = (1..=RATE_SEEDS).filter(|&seed| violates(&self.plan, self.target, seed));
            let seeds = (EXPECTED_FAILURES * RATE_SEEDS).checked_div(failing.count() as u64)?;
            (seeds <= MAX_SEEDS).then_some(seeds)
        })
    }

    /// Returns true if there is strong evidence that the violation cannot occur in `changed`.
    pub(crate) fn is_ruled_out_in(&self, changed: &Plan) -> bool {
        if self.recurs_in(changed) {
            return false;
        }
        let Some(seeds) = self.seeds_to_rule_out() else { return false };
        !(1..=seeds).any(|seed| violates(changed, self.target, seed))
    }
}

fn violates(plan: &Plan, target: &Signature, seed: u64) -> bool {
    trial::violates(&with_seed(plan.clone(), seed), target)
}
