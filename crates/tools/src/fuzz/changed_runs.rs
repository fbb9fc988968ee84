//! A quick look at what ends a breach, before its plan is cut down.

use std::collections::{BTreeMap, BTreeSet};

use crate::fuzz::change::{RuleChange, alterations, with_change, with_changes, with_seed};
use crate::fuzz::evidence::own_seed_and_others;
use crate::fuzz::known::Weakness;
use crate::fuzz::signature::Signature;
use crate::fuzz::trial;
use sim_scenario::file::ScenarioFile;
use sim_scenario::plan::Plan;

/// With how many seeds besides its own a plan has to hold, for a change to seem the cause.
const OTHER_SEEDS: u64 = 4;

/// Which of some breaches a plan has when its nodes follow other rules: with its own seed and a few others.
/// [`BreachOrigin`](super::cause::BreachOrigin) looks more closely, at what was cut down.
pub(super) struct ChangedRuns<'a> {
    /// None, if it cannot be run.
    plan: Option<Plan>,
    /// The remedies of known weaknesses that change something.
    changes: Vec<RuleChange>,
    targets: &'a [&'a Signature],
    /// By the places of the changes that were made, and the seed. Each run is made once, whichever breach it is about.
    broken: BTreeMap<(Vec<usize>, u64), BTreeSet<Signature>>,
}

impl<'a> ChangedRuns<'a> {
    pub(super) fn of(file: &ScenarioFile, targets: &'a [&'a Signature]) -> ChangedRuns<'a> {
        let plan = trial::load(file).ok();
        let is_applicable = |change: &RuleChange| {
            plan.as_ref().is_some_and(|plan| with_change(plan, *change).is_some())
        };
        let changes = Weakness::remedies().filter(is_applicable).collect();
        ChangedRuns { plan, changes, targets, broken: BTreeMap::new() }
    }

    /// Whether a breach ends with these remedies together. Many plans are asked that, and a weakness shows in several of them, so
    /// its own seed is enough.
    pub(super) fn end_with(&mut self, remedies: &[RuleChange], target: &Signature) -> bool {
        let places = self.places_of(remedies);
        !places.is_empty() && self.end(&places, 0, target)
    }

    /// Where those of these remedies stand that change something.
    fn places_of(&self, remedies: &[RuleChange]) -> Vec<usize> {
        (0..self.changes.len()).filter(|&at| remedies.contains(&self.changes[at])).collect()
    }

    /// The remedy that seems to end a breach alone.
    pub(super) fn first_that_ends(&mut self, target: &Signature) -> Option<RuleChange> {
        let own = self.plan.as_ref()?.header.seed.0;
        let fitting: Vec<RuleChange> = Weakness::remedies_for(target).collect();
        let all = self.places_of(&fitting);
        // The change with which it ends if all those before it are made, too, is mostly the one that ends it alone.
        let last = first_end(all.len(), |count| !self.breaks(&all[..count], own, target))?;
        let mut likely = std::iter::once(all[last]).chain(all);
        likely.find(|&at| self.end(&[at], OTHER_SEEDS, target)).map(|at| self.changes[at])
    }

    /// Whether these changes end a breach, with the plan's own seed and so many others.
    fn end(&mut self, changes: &[usize], others: u64, target: &Signature) -> bool {
        let Some(own) = self.plan.as_ref().map(|plan| plan.header.seed.0) else { return false };
        !own_seed_and_others(own, others).any(|seed| self.breaks(changes, seed, target))
    }

    fn breaks(&mut self, changes: &[usize], seed: u64, target: &Signature) -> bool {
        let (plan, all, targets) = (&self.plan, &self.changes, self.targets);
        let run = || {
            let Some(plan) = plan else { return BTreeSet::new() };
            let changed = with_changes(plan, changes.iter().map(|&at| all[at]));
            trial::broken_of(&with_seed(changed, seed), targets)
        };
        self.broken.entry((changes.to_vec(), seed)).or_insert_with(run).contains(target)
    }
}

/// Those breaches of a plan that are not there if its nodes follow just the rules of their version, with its own seed and a few
/// others.
pub(super) fn due_to_alterations(
    plan: &Plan,
    mut broken: BTreeSet<Signature>,
) -> BTreeSet<Signature> {
    let back = if broken.is_empty() { Vec::new() } else { alterations(plan) };
    if back.is_empty() {
        return BTreeSet::new();
    }
    let usual = with_changes(plan, back.into_iter());
    for seed in own_seed_and_others(plan.header.seed.0, OTHER_SEEDS) {
        let targets: Vec<&Signature> = broken.iter().collect();
        broken = &broken - &trial::broken_of(&with_seed(usual.clone(), seed), &targets);
        if broken.is_empty() {
            break;
        }
    }
    broken
}

/// The place of the change with which a breach ends if all those before it are made, too. None, if it does not end with all
/// of them. `ends` says whether it does with so many.
pub(super) fn first_end(all: usize, mut ends: impl FnMut(usize) -> bool) -> Option<usize> {
    if !ends(all) {
        return None;
    }
    let (mut too_few, mut enough) = (0, all);
    while enough - too_few > 1 {
        let middle = usize::midpoint(too_few, enough);
        *if ends(middle) { &mut enough } else { &mut too_few } = middle;
    }
    (all > 0).then_some(too_few)
}
