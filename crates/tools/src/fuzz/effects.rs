//! What each rule does to all that plans break: how much would end with it, and what would begin.

use std::collections::BTreeSet;

use rayon::prelude::*;

use crate::fuzz::campaign::Campaign;
use crate::fuzz::change::{RuleChange, with_change};
use crate::fuzz::signature::Signature;
use crate::fuzz::trial;
use sim_scenario::diagnostic::Rejected;
use sim_store::rng::Seed;

/// What a change of a rule does.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RuleEffect {
    /// The change.
    pub change: RuleChange,
    /// How many breaches end with it.
    pub ended: u64,
    /// How many breaches there are only with it.
    pub begun: u64,
}

/// What plans break, and what changes of rules would do to that. A breach counts once for each plan and way.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RuleEffects {
    /// How many plans were run.
    pub plans: u64,
    /// How many breaches there are without any change.
    pub breaches: u64,
    /// Each change that changes something, those that end most in front.
    pub effects: Vec<RuleEffect>,
}

impl Campaign {
    /// Runs plans as they are, and once more with each rule that their nodes do not follow, and without each that they do.
    ///
    /// # Errors
    /// If a plan cannot be run, which is a mistake in drawing it.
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

/// What a plan breaks, and what it breaks with each change.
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
