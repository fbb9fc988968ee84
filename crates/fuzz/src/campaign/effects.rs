//! Measures how each rule change affects the violations of a set of test cases (`--with-each`).

use std::cmp::Reverse;

use rayon::prelude::*;

use crate::campaign::Campaign;
use crate::trial;
use crate::trial::change::{RuleChange, with_change};
use sim_core::{Seed, SharedSort};
use sim_scenario::diagnostic::Rejected;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct RuleEffect {
    pub(crate) change: RuleChange,
    /// The number of violations that the change removes.
    pub(crate) removed: u64,
    /// The number of violations that the change introduces.
    pub(crate) introduced: u64,
}

/// The effects of all rule changes. Each signature is counted at most once per test case.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RuleEffects {
    pub(crate) cases: u64,
    /// The baseline number of violations.
    pub(crate) violations: u64,
    /// The applicable changes, sorted by the number of violations removed, highest first.
    pub(crate) effects: Vec<RuleEffect>,
}

impl Campaign {
    /// Runs each test case unmodified, and then once for each version rule with that rule toggled.
    ///
    /// # Errors
    /// Fails if a generated test case is invalid, which indicates a bug in the generator.
    pub fn rule_effects(&self, seeds: &[Seed]) -> Result<RuleEffects, Box<Rejected>> {
        let cases: Vec<RuleEffects> = seeds
            .par_iter()
            .map(|&seed| self.rule_effects_on_case(seed))
            .collect::<Result<_, _>>()?;

        let mut total = RuleEffects::default();
        for case in cases {
            total.merge(case);
        }
        total.effects.shared_sort_by_key(|effect| {
            (Reverse(effect.removed), effect.introduced, effect.change.rule as u32)
        });
        Ok(total)
    }

    fn rule_effects_on_case(&self, seed: Seed) -> Result<RuleEffects, Box<Rejected>> {
        let plan = self.case(seed).plan()?;
        let before = trial::run_case(&plan).violations;

        let mut effects = Vec::new();
        for change in RuleChange::all() {
            let Some(changed) = with_change(&plan, change) else { continue };
            let after = trial::run_case(&changed).violations;
            effects.push(RuleEffect {
                change,
                removed: before.difference(&after).count() as u64,
                introduced: after.difference(&before).count() as u64,
            });
        }
        Ok(RuleEffects { cases: 1, violations: before.len() as u64, effects })
    }
}

impl RuleEffects {
    fn merge(&mut self, other: RuleEffects) {
        self.cases += other.cases;
        self.violations += other.violations;
        for effect in other.effects {
            match self.effects.iter_mut().find(|total| total.change == effect.change) {
                Some(total) => {
                    total.removed += effect.removed;
                    total.introduced += effect.introduced;
                }
                None => self.effects.push(effect),
            }
        }
    }
}
