//! Measures how each rule change affects the violations of a set of test cases (`--with-each`).

use std::cmp::Reverse;

use rayon::prelude::*;

use crate::campaign::Campaign;
use crate::trial;
use crate::trial::change::{RuleChange, with_change};
use sim_scenario::diagnostic::Rejected;
use sim_store::rng::Seed;
use sim_store::shared_sort::SharedSort;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RuleEffect {
    pub change: RuleChange,
    /// The number of violations that the change removes.
    pub ended: u64,
    /// The number of violations that the change introduces.
    pub begun: u64,
}

/// The effects of all rule changes. Each signature is counted at most once per test case.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RuleEffects {
    pub plans: u64,
    /// The baseline number of violations.
    pub breaches: u64,
    /// The applicable changes, sorted by the number of violations removed, highest first.
    pub effects: Vec<RuleEffect>,
}

impl Campaign {
    /// Runs each test case unmodified, and then once for each version rule with that rule toggled.
    ///
    /// # Errors
    /// Fails if a generated test case is invalid, which indicates a bug in the generator.
    pub fn effects(&self, seeds: &[Seed]) -> Result<RuleEffects, Box<Rejected>> {
        let cases: Vec<RuleEffects> =
            seeds.par_iter().map(|&seed| self.effects_on_case(seed)).collect::<Result<_, _>>()?;

        let mut total = RuleEffects::default();
        for case in cases {
            total.merge(case);
        }
        total.effects.shared_sort_by_key(|effect| {
            (Reverse(effect.ended), effect.begun, effect.change.rule as u32)
        });
        Ok(total)
    }

    fn effects_on_case(&self, seed: Seed) -> Result<RuleEffects, Box<Rejected>> {
        let plan = self.case(seed).plan()?;
        let before = trial::judge(&plan).broken;

        let mut effects = Vec::new();
        for change in RuleChange::all() {
            let Some(changed) = with_change(&plan, change) else { continue };
            let after = trial::judge(&changed).broken;
            effects.push(RuleEffect {
                change,
                ended: before.difference(&after).count() as u64,
                begun: after.difference(&before).count() as u64,
            });
        }
        Ok(RuleEffects { plans: 1, breaches: before.len() as u64, effects })
    }
}

impl RuleEffects {
    fn merge(&mut self, other: RuleEffects) {
        self.plans += other.plans;
        self.breaches += other.breaches;
        for effect in other.effects {
            match self.effects.iter_mut().find(|total| total.change == effect.change) {
                Some(total) => {
                    total.ended += effect.ended;
                    total.begun += effect.begun;
                }
                None => self.effects.push(effect),
            }
        }
    }
}
