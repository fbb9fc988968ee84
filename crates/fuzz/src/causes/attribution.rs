//! Chooses the changes whose effect on a violation is worth an experiment, and runs them.

use serde::{Deserialize, Serialize};

use crate::causes::known::{Weakness, known_fix_reverts, with_fixes};
use crate::causes::planted::PlantedBugs;
use crate::causes::triage::FailureClass;
use crate::causes::{FixEffect, ViolationCause};
use crate::trial::change::{
    RuleChange, changes_between, own_seed_and_others, with_change, with_changes, with_seed,
};
use crate::trial::experiment::{Contrast, Experiment, SEEDS_MAX};
use crate::trial::find_first::find_first;
use crate::trial::signature::{Signature, property};
use crate::trial::{self, LoggedTrial};
use sim_engine::invariants::Invariant;
use sim_scenario::plan::Plan;
use sim_store::shared_sort::SharedSort;

/// The number of other seeds to try if a scenario does not fail with its own, as can happen to a
/// finding on a real server.
const OTHER_SEEDS: u64 = 24;
/// A planted bug gets more seeds than a fix, because it decides the exit code.
const PLANTED_SEEDS_MAX: u32 = 4 * SEEDS_MAX;

/// A change to the servers, and its measured effect on a violation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct TestedChange {
    pub(crate) rules: Vec<RuleChange>,
    pub(crate) removed_defects: Vec<String>,
    pub(crate) contrast: Contrast,
    pub(crate) effect: FixEffect,
}

impl TestedChange {
    fn of(experiment: &Experiment<'_>, changed: &Plan, contrast: Contrast) -> TestedChange {
        TestedChange {
            rules: changes_between(&experiment.plan, changed),
            removed_defects: Vec::new(),
            contrast,
            effect: FixEffect::of(experiment, changed, contrast),
        }
    }

    /// Returns `None` unless the change helps, both in the replay and with fresh seeds.
    fn if_it_helps(experiment: &Experiment<'_>, changed: &Plan) -> Option<TestedChange> {
        if trial::violates(changed, experiment.target) {
            return None;
        }
        let contrast = experiment.compare(changed);
        contrast.helps().then(|| TestedChange::of(experiment, changed, contrast))
    }
}

/// A cause, and the experiment that supports it.
pub(super) struct ConfirmedCause {
    pub(super) cause: ViolationCause,
    pub(super) change: TestedChange,
}

/// Names a violation, and runs only the experiments that decide whether it is new.
pub(crate) fn name(plan: &Plan, target: &Signature) -> ViolationCause {
    let Some(run) = FailingRun::find(plan, target) else { return ViolationCause::Unknown };
    match run.planted_bug() {
        PlantedRole::Needed(confirmed) => return confirmed.cause,
        PlantedRole::Undecided => return ViolationCause::Unknown,
        PlantedRole::Needless => {}
    }
    if let Some(weakness) = run.closest_suspect(|_| true) {
        return ViolationCause::Known(weakness);
    }
    run.confirmed_weakness().map_or(ViolationCause::Unknown, |confirmed| confirmed.cause)
}

/// The part that a test case's planted bugs have in its violation.
pub(super) enum PlantedRole {
    Needed(ConfirmedCause),
    /// The replay needs them, and fresh seeds fail too rarely to rule them out. The finding is new,
    /// because a campaign must not pass for lack of evidence.
    Undecided,
    Needless,
}

/// A run that has the violation, and the weaknesses whose triggers precede it.
pub(super) struct FailingRun<'a> {
    pub(super) experiment: Experiment<'a>,
    /// The weaknesses that were triggered in the affected shards, and can violate the invariant.
    pub(super) suspects: Vec<&'static Weakness>,
    /// The same for the other shards. They only count if an experiment confirms them.
    remote_suspects: Vec<&'static Weakness>,
    /// The weaknesses whose entry lacks either the trigger or the invariant of this run.
    half_matches: Vec<&'static Weakness>,
}

impl<'a> FailingRun<'a> {
    pub(super) fn find(plan: &Plan, target: &'a Signature) -> Option<FailingRun<'a>> {
        own_seed_and_others(plan.header.seed.0, OTHER_SEEDS)
            .find_map(|seed| FailingRun::of(with_seed(plan.clone(), seed), target))
    }

    fn of(plan: Plan, target: &'a Signature) -> Option<FailingRun<'a>> {
        let LoggedTrial { result, log, .. } = trial::judge_and_log(&plan);
        // A user's script can also fail at a step that is not a promise, such as `wait until`.
        let fails = result.broken.contains(target)
            || (result.is_cut_short() && trial::violates(&plan, target));
        if !fails {
            return None;
        }
        let nearby = FailureClass::of_run(&plan, target, &result.report, &log).triggers;
        let suspects = Weakness::suspects(&plan, target, &nearby);

        let until = target.find_in(&result.report).map(|violation| violation.at);
        let in_any_shard = &[];
        let anywhere = log.triggers(plan.nodes.len(), until, in_any_shard);
        let mut remote_suspects = Weakness::suspects(&plan, target, &anywhere);
        remote_suspects.retain(|weakness| !suspects.contains(weakness));
        let half_matches = Weakness::half_matches(&plan, target, &anywhere);

        let experiment = Experiment::new(plan, target);
        Some(FailingRun { experiment, suspects, remote_suspects, half_matches })
    }

    /// Returns the known weakness, or the side effect of their fixes, that an experiment confirms.
    pub(super) fn confirmed_weakness(&self) -> Option<ConfirmedCause> {
        if !self.suspects.is_empty() {
            return self.single_weakness(&self.suspects).or_else(|| self.several_weaknesses());
        }
        self.single_weakness(&self.remote_suspects)
            .or_else(|| self.side_effect())
            .or_else(|| self.unlisted_symptom())
    }

    /// Returns a weakness whose fix ends the violation and its harm with every seed, although its entry
    /// does not describe this run.
    fn unlisted_symptom(&self) -> Option<ConfirmedCause> {
        find_first(&self.half_matches, |&weakness| {
            let change =
                self.ending_change(&with_change(&self.experiment.plan, weakness.ends?)?)?;
            let is_fix = change.effect == FixEffect::Fixed;
            is_fix.then_some(ConfirmedCause { cause: ViolationCause::Known(weakness), change })
        })
    }

    /// Returns the weakness that the run resembles most. One whose fix ends the violation in this
    /// run comes first, if `is_credible` accepts the fixed test case.
    pub(super) fn closest_suspect(
        &self,
        is_credible: impl Fn(&Plan) -> bool,
    ) -> Option<&'static Weakness> {
        if let [only] = self.suspects[..] {
            return Some(only);
        }
        let Experiment { plan, target, .. } = &self.experiment;
        for &weakness in self.suspects.iter().filter(|weakness| weakness.ends.is_some()) {
            let fixed = with_fixes(plan, &[weakness]);
            if !trial::violates(&fixed, target) && is_credible(&fixed) {
                return Some(weakness);
            }
        }

        let limitation = self.suspects.iter().find(|weakness| weakness.ends.is_none());
        limitation.or(self.suspects.first()).copied()
    }

    /// Measures the effect of the fix for `weakness`, if it has one that the test case lacks.
    pub(super) fn test_fix(&self, weakness: &Weakness) -> Option<TestedChange> {
        let fixed = with_change(&self.experiment.plan, weakness.ends?)?;
        let contrast = self.experiment.compare(&fixed);
        let contrast = self.experiment.extend(contrast, &fixed, self.experiment.recurrence().seeds);
        Some(TestedChange::of(&self.experiment, &fixed, contrast))
    }

    pub(super) fn planted_bug(&self) -> PlantedRole {
        let Experiment { plan, target, .. } = &self.experiment;
        let experiment = Experiment::with_seeds(plan.clone(), target, PLANTED_SEEDS_MAX);

        let mut role = PlantedRole::Needless;
        for bugs in PlantedBugs::of(plan).into_iter().flat_map(PlantedBugs::subsets) {
            let control = bugs.removed_from(plan);
            if trial::violates(&control, target) {
                continue;
            }
            let contrast = experiment.compare(&control);
            if !contrast.helps() {
                if contrast.changed == 0 {
                    role = PlantedRole::Undecided;
                }
                continue;
            }

            let mut change = TestedChange::of(&experiment, &control, contrast);
            change.removed_defects =
                bugs.defects.iter().map(|defect| defect.name().to_owned()).collect();
            let cause = match bugs.defects.first() {
                Some(&defect) => ViolationCause::Defect(defect),
                None => ViolationCause::Altered(bugs.reverts[0]),
            };
            return PlantedRole::Needed(ConfirmedCause { cause, change });
        }
        role
    }

    /// Returns the weakness whose fix helps. A fix that leaves no seed failing beats one that does.
    fn single_weakness(&self, weaknesses: &[&'static Weakness]) -> Option<ConfirmedCause> {
        let mut partial = None;
        for &weakness in weaknesses.iter().filter(|weakness| weakness.ends.is_some()) {
            let Some(change) = self.helpful_fixes(&[weakness]) else { continue };
            let confirmed = ConfirmedCause { cause: ViolationCause::Known(weakness), change };
            if confirmed.change.contrast.changed == 0 {
                return Some(confirmed);
            }
            partial.get_or_insert(confirmed);
        }
        partial
    }

    /// Tries the fixes of all suspects together, and then drops those that are not needed.
    fn several_weaknesses(&self) -> Option<ConfirmedCause> {
        let mut needed = self.suspects.clone();
        needed.retain(|weakness| weakness.ends.is_some());
        if needed.len() < 2 {
            return None;
        }

        let mut change = self.helpful_fixes(&needed)?;
        for index in (0..needed.len()).rev() {
            let removed = needed.remove(index);
            match self.helpful_fixes(&needed) {
                Some(smaller) => change = smaller,
                None => needed.insert(index, removed),
            }
        }
        Some(ConfirmedCause { cause: ViolationCause::Several(needed), change })
    }

    fn helpful_fixes(&self, weaknesses: &[&Weakness]) -> Option<TestedChange> {
        TestedChange::if_it_helps(&self.experiment, &with_fixes(&self.experiment.plan, weaknesses))
    }

    /// Checks whether the violation occurs only because all known fixes are enabled.
    fn side_effect(&self) -> Option<ConfirmedCause> {
        let plan = &self.experiment.plan;
        let reverts = known_fix_reverts(plan)?;
        let change = self.ending_change(&with_changes(plan, reverts.iter().copied()))?;

        let culprit = find_first(&reverts, |&revert| {
            let change = self.ending_change(&with_change(plan, revert)?)?;
            Some(ConfirmedCause { cause: ViolationCause::SideEffect(Some(revert)), change })
        });
        Some(culprit.unwrap_or(ConfirmedCause { cause: ViolationCause::SideEffect(None), change }))
    }

    /// Returns a rule change that ends the violation and its harm.
    pub(super) fn ending_rule(&self) -> Option<ConfirmedCause> {
        let Experiment { plan, target, .. } = &self.experiment;
        let property = property(plan, target);
        let mut rules: Vec<RuleChange> =
            RuleChange::all().filter(|&rule| is_plausible_fix(rule, target, property)).collect();
        // `false` sorts first: try enabling before disabling, and released rules before the others.
        rules.shared_sort_by_key(|change| {
            let disables_rule = !change.has;
            let is_unreleased = change.rule.versions().is_empty();
            (disables_rule, is_unreleased)
        });

        find_first(&rules, |&rule| {
            let change = self.ending_change(&with_change(plan, rule)?)?;
            let is_fix = change.effect == FixEffect::Fixed;
            is_fix.then_some(ConfirmedCause { cause: ViolationCause::Rule(rule), change })
        })
    }

    /// Tests one of many changes. Some of them will look good by chance, so it must pass all seeds.
    fn ending_change(&self, changed: &Plan) -> Option<TestedChange> {
        let change = TestedChange::if_it_helps(&self.experiment, changed)?;
        let contrast = self.experiment.extend(change.contrast, changed, SEEDS_MAX);
        (contrast.changed == 0).then_some(TestedChange { contrast, ..change })
    }
}

fn is_plausible_fix(change: RuleChange, target: &Signature, property: Option<Invariant>) -> bool {
    // A timing rule can only make the violation rarer.
    if change.rule.affects_only_timing() {
        return false;
    }
    if Weakness::fixed_by(change).is_none() {
        return true;
    }

    // The fix for an unrelated weakness can only remove the occasion for the violation, such as the
    // election in which it shows.
    Weakness::all()
        .iter()
        .any(|weakness| weakness.ends == Some(change) && weakness.can_cause(target, property))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::trigger::Triggers;

    #[test]
    #[ignore = "slow"]
    fn a_fix_names_a_violation_that_its_entry_does_not_describe() {
        let root = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
        let text = std::fs::read(root.join("scenarios/found/takeover_is_undone.toml")).unwrap();
        let plan = sim_scenario::load("a.toml", &text, &[]).unwrap();
        let target = trial::first_failure(&plan).unwrap();
        let mut run = FailingRun::find(&plan, &target).unwrap();
        let listed = run.confirmed_weakness().unwrap().cause;

        // Without its trigger, the entry would match only by its invariants.
        let suspects = std::mem::take(&mut run.suspects);
        run.half_matches = Weakness::half_matches(&plan, &target, &Triggers::default());
        assert!(run.half_matches.contains(&suspects[0]));
        assert_eq!(run.unlisted_symptom().unwrap().cause, listed);

        // This entry matches in the same way, but its fix does not end the violation.
        run.half_matches.retain(|weakness| weakness.id == "clock-jumps");
        assert_eq!(run.half_matches.len(), 1);
        assert!(run.unlisted_symptom().is_none());
    }
}
