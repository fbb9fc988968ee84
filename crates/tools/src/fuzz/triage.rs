//! Triage: a cheap search for the fix that removes a violation, run before shrinking.

use std::collections::{BTreeMap, BTreeSet};

use crate::fuzz::change::{
    RuleChange, custom_override_reverts, with_change, with_changes, with_seed,
};
use crate::fuzz::evidence::own_seed_and_others;
use crate::fuzz::known::Weakness;
use crate::fuzz::signature::Signature;
use crate::fuzz::trial;
use sim_scenario::file::ScenarioFile;
use sim_scenario::plan::Plan;

/// The number of extra seeds that must also pass before a rule change counts as the likely fix.
const OTHER_SEEDS: u64 = 4;

/// Reruns a test case with known fixes applied, using its own seed and a few others.
///
/// [`ViolationOrigin`](super::cause::ViolationOrigin) does a more thorough analysis after shrinking.
pub(super) struct TriageRuns<'a> {
    /// `None` if the test case fails to load.
    plan: Option<Plan>,
    /// The known fixes that affect this test case.
    changes: Vec<RuleChange>,
    targets: &'a [&'a Signature],
    /// Caches the violations found in each run, keyed by the indices of the applied changes and the
    /// seed. The cache is shared by all targets.
    broken: BTreeMap<(Vec<usize>, u64), BTreeSet<Signature>>,
}

impl<'a> TriageRuns<'a> {
    pub(super) fn of(file: &ScenarioFile, targets: &'a [&'a Signature]) -> TriageRuns<'a> {
        let plan = trial::load(file).ok();
        let is_applicable = |change: &RuleChange| {
            plan.as_ref().is_some_and(|plan| with_change(plan, *change).is_some())
        };
        let changes = Weakness::fixes().filter(is_applicable).collect();
        TriageRuns { plan, changes, targets, broken: BTreeMap::new() }
    }

    /// Returns true if applying all `fixes` together removes the violation. This check runs often,
    /// so it only tries the original seed. A weakness that is missed here usually shows up in other
    /// test cases.
    pub(super) fn is_fixed_by(&mut self, fixes: &[RuleChange], target: &Signature) -> bool {
        let indices = self.indices_of(fixes);
        !indices.is_empty() && self.is_fixed(&indices, 0, target)
    }

    /// Returns the indices of `fixes` in `self.changes`.
    fn indices_of(&self, fixes: &[RuleChange]) -> Vec<usize> {
        (0..self.changes.len()).filter(|&at| fixes.contains(&self.changes[at])).collect()
    }

    /// Returns a fix that appears to remove the violation on its own.
    pub(super) fn likely_fix(&mut self, target: &Signature) -> Option<RuleChange> {
        let own = self.plan.as_ref()?.header.seed.0;
        let fitting: Vec<RuleChange> = Weakness::fixes_for(target).collect();
        let all = self.indices_of(&fitting);
        // Use bisection to find the shortest prefix of the fixes that removes the violation. The
        // last fix in that prefix is usually sufficient on its own.
        let last = bisect_fixes(all.len(), |count| !self.violates(&all[..count], own, target))?;
        let mut likely = std::iter::once(all[last]).chain(all);
        likely.find(|&at| self.is_fixed(&[at], OTHER_SEEDS, target)).map(|at| self.changes[at])
    }

    /// Returns true if `changes` remove the violation for the original seed and for `others`
    /// additional seeds.
    fn is_fixed(&mut self, changes: &[usize], others: u64, target: &Signature) -> bool {
        let Some(own) = self.plan.as_ref().map(|plan| plan.header.seed.0) else { return false };
        !own_seed_and_others(own, others).any(|seed| self.violates(changes, seed, target))
    }

    fn violates(&mut self, changes: &[usize], seed: u64, target: &Signature) -> bool {
        let (plan, all, targets) = (&self.plan, &self.changes, self.targets);
        let run = || {
            let Some(plan) = plan else { return BTreeSet::new() };
            let changed = with_changes(plan, changes.iter().map(|&at| all[at]));
            trial::triggered(&with_seed(changed, seed), targets)
        };
        self.broken.entry((changes.to_vec(), seed)).or_insert_with(run).contains(target)
    }
}

/// Returns the violations in `broken` that are caused by rule overrides. The plan is rerun without
/// the overrides, using the original seed and a few others. Violations that still occur are
/// excluded.
pub(super) fn caused_by_overrides(
    plan: &Plan,
    mut broken: BTreeSet<Signature>,
) -> BTreeSet<Signature> {
    let reverts = if broken.is_empty() { Vec::new() } else { custom_override_reverts(plan) };
    if reverts.is_empty() {
        return BTreeSet::new();
    }
    let baseline = with_changes(plan, reverts.into_iter());
    for seed in own_seed_and_others(plan.header.seed.0, OTHER_SEEDS) {
        let targets: Vec<&Signature> = broken.iter().collect();
        broken = &broken - &trial::triggered(&with_seed(baseline.clone(), seed), &targets);
        if broken.is_empty() {
            break;
        }
    }
    broken
}

/// Bisects a list of `all` changes to find the shortest prefix that removes a violation. Returns
/// the index of the last change in that prefix, or `None` if even the full list does not help.
///
/// `is_fixed(n)` must return true if the first `n` changes remove the violation.
pub(super) fn bisect_fixes(all: usize, mut is_fixed: impl FnMut(usize) -> bool) -> Option<usize> {
    if !is_fixed(all) {
        return None;
    }
    let (mut too_few, mut enough) = (0, all);
    while enough - too_few > 1 {
        let middle = usize::midpoint(too_few, enough);
        *if is_fixed(middle) { &mut enough } else { &mut too_few } = middle;
    }
    (all > 0).then_some(too_few)
}
