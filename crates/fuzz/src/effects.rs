//! Measures how each rule change affects the violations of a set of test cases (`--with-each`).

use std::collections::BTreeSet;

use rayon::prelude::*;

use crate::campaign::Campaign;
use crate::change::{RuleChange, with_change};
use crate::signature::Signature;
use crate::trial;
use sim_scenario::diagnostic::Rejected;
use sim_store::rng::Seed;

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
        let plans = seeds.par_iter().map(|&seed| {
            let plan = self.case(seed).plan()?;
            let before = trial::judge(&plan).broken;
            let changed = RuleChange::all().map(|change| {
                let changed = with_change(&plan, change)?;
                Some((change, trial::judge(&changed).broken))
            });
            Ok((before, changed.flatten().collect()))
        });
        let plans: Vec<PlanResults> = plans.collect::<Result<_, Box<Rejected>>>()?;
        let mut all = RuleEffects { plans: plans.len() as u64, ..RuleEffects::default() };
        for (before, changed) in &plans {
            all.breaches += before.len() as u64;
            for (change, after) in changed {
                all.add(
                    *change,
                    before.difference(after).count(),
                    after.difference(before).count(),
                );
            }
        }
        all.effects.sort_by_key(|effect| {
            (std::cmp::Reverse(effect.ended), effect.begun, effect.change.rule as u32)
        });
        Ok(all)
    }
}

/// The baseline violations of one test case, and its violations under each rule change.
type PlanResults = (BTreeSet<Signature>, Vec<(RuleChange, BTreeSet<Signature>)>);

impl RuleEffects {
    fn add(&mut self, change: RuleChange, ended: usize, begun: usize) {
        let (ended, begun) = (ended as u64, begun as u64);
        match self.effects.iter_mut().find(|effect| effect.change == change) {
            Some(effect) => {
                (effect.ended, effect.begun) = (effect.ended + ended, effect.begun + begun)
            }
            None => self.effects.push(RuleEffect { change, ended, begun }),
        }
    }
}
