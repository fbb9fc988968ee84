//! Chooses the changes whose effect on a violation is worth an experiment, and runs them.

use serde::{Deserialize, Serialize};

use crate::causes::bounds::retain_within_bounds;
use crate::causes::injected::{InjectedBugs, Insight};
use crate::causes::known::{KnownIssue, known_fix_reverts, with_fixes};
use crate::causes::triage::FailureClass;
use crate::causes::{FixEffect, ViolationCause};
use crate::trial::change::{
    RuleChange, changes_between, seeds_starting_with, with_change, with_changes, with_seed,
};
use crate::trial::experiment::{Experiment, PairedFailures, SEEDS_MAX};
use crate::trial::find_first::find_first;
use crate::trial::signature::{Signature, property, property_in_run};
use crate::trial::{self, LoggedTrial};
use sim_core::SharedSort;
use sim_engine::Invariant;
use sim_scenario::plan::Plan;

/// The number of other seeds to try if a scenario does not fail with its own, as can happen to a
/// finding on a real server.
const OTHER_SEEDS: u64 = 24;
/// A planted bug gets more seeds than a fix, because it decides the exit code.
const DEFECT_SEEDS_MAX: u32 = 4 * SEEDS_MAX;

/// A change to the servers, and its measured effect on a violation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct TestedChange {
    pub(crate) rules: Vec<RuleChange>,
    pub(crate) removed_defects: Vec<String>,
    #[serde(rename = "contrast")]
    pub(crate) failures: PairedFailures,
    pub(crate) effect: FixEffect,
}

impl TestedChange {
    fn of(experiment: &Experiment<'_>, changed: &Plan, failures: PairedFailures) -> TestedChange {
        TestedChange {
            rules: changes_between(&experiment.plan, changed),
            removed_defects: Vec::new(),
            failures,
            effect: FixEffect::of(experiment, changed, failures),
        }
    }

    /// Returns `None` unless the change helps, both in the replay and with fresh seeds.
    fn if_effective(experiment: &Experiment<'_>, changed: &Plan) -> Option<TestedChange> {
        if trial::violates(changed, experiment.target) {
            return None;
        }
        let failures = experiment.compare(changed);
        failures.is_improvement().then(|| TestedChange::of(experiment, changed, failures))
    }
}

/// A cause, and the experiment that supports it.
pub(super) struct ConfirmedCause {
    pub(super) cause: ViolationCause,
    pub(super) change: TestedChange,
}

/// Names a violation, and runs only the experiments that decide whether it is new.
pub(crate) fn classify(plan: &Plan, target: &Signature) -> ViolationCause {
    classify_with(plan, target, Insight::KnowsBugs)
}

/// Like [`classify`], but only considers the planted bugs that `insight` reveals.
pub(crate) fn classify_with(plan: &Plan, target: &Signature, insight: Insight) -> ViolationCause {
    let Some(run) = FailingRun::find(plan, target) else { return ViolationCause::Unknown };
    match run.defect_role(insight) {
        DefectRole::Required(confirmed) => return confirmed.cause,
        DefectRole::Undecided => return ViolationCause::Unknown,
        DefectRole::NotRequired => {}
    }
    if let Some(issue) = run.closest_unrefuted_suspect(|_| true) {
        return ViolationCause::KnownIssue(issue);
    }
    let confirmed = run.confirmed_suspect().or_else(|| run.confirmed_without_suspect());
    confirmed.map_or(ViolationCause::Unknown, |confirmed| confirmed.cause)
}

/// Like [`classify`], for a violation that no change to the servers can end. It can only resemble a
/// weakness.
pub(crate) fn classify_unavoidable(plan: &Plan, target: &Signature) -> ViolationCause {
    let run = FailingRun::find(plan, target);
    let issue = run.and_then(|run| run.closest_unrefuted_suspect(|_| true));
    issue.map_or(ViolationCause::Unknown, ViolationCause::KnownIssue)
}

/// The part that a test case's planted bugs have in its violation.
pub(super) enum DefectRole {
    Required(ConfirmedCause),
    /// The replay needs them, and fresh seeds fail too rarely to rule them out. The finding is new,
    /// because a campaign must not pass for lack of evidence.
    Undecided,
    NotRequired,
}

/// A run that has the violation, and the weaknesses whose triggers precede it.
pub(super) struct FailingRun<'a> {
    pub(super) experiment: Experiment<'a>,
    /// The weaknesses that were triggered in the affected shards, and can violate the invariant.
    pub(super) suspects: Vec<&'static KnownIssue>,
    /// The same for the other shards. They only count if an experiment confirms them.
    other_shard_suspects: Vec<&'static KnownIssue>,
    /// The weaknesses whose entry lacks either the trigger or the invariant of this run.
    partial_matches: Vec<&'static KnownIssue>,
}

impl<'a> FailingRun<'a> {
    pub(super) fn find(plan: &Plan, target: &'a Signature) -> Option<FailingRun<'a>> {
        seeds_starting_with(plan.header.seed.0, OTHER_SEEDS)
            .find_map(|seed| FailingRun::of(with_seed(plan.clone(), seed), target))
    }

    fn of(plan: Plan, target: &'a Signature) -> Option<FailingRun<'a>> {
        let LoggedTrial { result, log, .. } = trial::run_case_with_log(&plan);
        // A user's script can also fail at a step that is not a promise, such as `wait until`.
        let fails = result.violations.contains(target)
            || (result.is_aborted() && trial::violates(&plan, target));
        if !fails {
            return None;
        }
        let nearby = FailureClass::of_run(&plan, target, &result.report, &log).triggers;
        let property = property_in_run(&plan, target, &result.report);
        let mut suspects = KnownIssue::suspects(&plan, target, property, &nearby);

        let until = target.find_in(&result.report).map(|violation| violation.at);
        let in_any_shard = &[];
        let anywhere = log.triggers(plan.nodes.len(), until, in_any_shard);
        let mut other_shard_suspects = KnownIssue::suspects(&plan, target, property, &anywhere);
        other_shard_suspects.retain(|issue| !suspects.contains(issue));
        let mut partial_matches = KnownIssue::partial_matches(&plan, target, property, &anywhere);
        retain_within_bounds(
            [&mut suspects, &mut other_shard_suspects, &mut partial_matches],
            &plan,
            target.find_in(&result.report),
        );

        let experiment = Experiment::new(plan, target);
        Some(FailingRun { experiment, suspects, other_shard_suspects, partial_matches })
    }

    /// Returns the suspects that an experiment confirms.
    pub(super) fn confirmed_suspect(&self) -> Option<ConfirmedCause> {
        self.confirm_single_issue(&self.suspects).or_else(|| self.confirm_combined_issues())
    }

    /// Returns another weakness, or a side effect of the known fixes, that an experiment confirms.
    pub(super) fn confirmed_without_suspect(&self) -> Option<ConfirmedCause> {
        self.confirm_single_issue(&self.other_shard_suspects)
            .or_else(|| self.confirm_side_effect())
            .or_else(|| self.confirmed_partial_match())
            .or_else(|| self.confirm_masked_issue())
    }

    /// Returns a suspect and a second weakness, which causes the same violation once the suspect is
    /// fixed. Their fixes together must end it with every seed.
    fn confirm_masked_issue(&self) -> Option<ConfirmedCause> {
        let Experiment { plan, target, .. } = &self.experiment;
        for &first in &self.suspects {
            let Some(fixed) = first.fix.and_then(|fix| with_change(plan, fix)) else { continue };
            let Some(run) = FailingRun::of(fixed, target) else { continue };
            for second in run.suspects {
                if second.fix.is_none() || self.suspects.contains(&second) {
                    continue;
                }
                if let Some(change) = self.test_rule_change(&with_fixes(plan, &[first, second])) {
                    let cause = ViolationCause::MultipleIssues(vec![first, second]);
                    return Some(ConfirmedCause { cause, change });
                }
            }
        }
        None
    }

    /// Returns a weakness whose fix ends the violation and its harm with every seed, although its entry
    /// does not describe this run.
    fn confirmed_partial_match(&self) -> Option<ConfirmedCause> {
        find_first(&self.partial_matches, |&issue| {
            let change = self.test_rule_change(&with_change(&self.experiment.plan, issue.fix?)?)?;
            let is_fix = change.effect == FixEffect::Fixed;
            is_fix.then_some(ConfirmedCause { cause: ViolationCause::KnownIssue(issue), change })
        })
    }

    /// Returns the weakness that the run resembles most, or `None` if experiments refute them all.
    /// `is_credible` only selects among the suspects, so it cannot make a finding new or known.
    pub(super) fn closest_unrefuted_suspect(
        &self,
        is_credible: impl Fn(&Plan) -> bool,
    ) -> Option<&'static KnownIssue> {
        // No experiment can refute a weakness without a fix, or a violation that hardly recurs.
        if self.suspects.is_empty()
            || self.suspects.iter().any(|issue| issue.fix.is_none())
            || self.experiment.measure_recurrence().is_too_rare()
        {
            return self.closest_suspect(is_credible);
        }
        self.suspects.iter().copied().find(|issue| !self.is_refuted(issue))
    }

    /// Returns true if the fix for `issue` leaves the violation in the replay, or with many of the
    /// fresh seeds.
    fn is_refuted(&self, issue: &KnownIssue) -> bool {
        let Experiment { plan, target, .. } = &self.experiment;
        let Some(fixed) = issue.fix.and_then(|fix| with_change(plan, fix)) else { return false };
        trial::violates(&fixed, target) || self.experiment.compare(&fixed).leaves_many_failures()
    }

    /// Returns the weakness that the run resembles most. One whose fix ends the violation in this
    /// run comes first, if `is_credible` accepts the fixed test case.
    fn closest_suspect(&self, is_credible: impl Fn(&Plan) -> bool) -> Option<&'static KnownIssue> {
        if let [only] = self.suspects[..] {
            return Some(only);
        }
        let Experiment { plan, target, .. } = &self.experiment;
        for &issue in self.suspects.iter().filter(|issue| issue.fix.is_some()) {
            let fixed = with_fixes(plan, &[issue]);
            if !trial::violates(&fixed, target) && is_credible(&fixed) {
                return Some(issue);
            }
        }

        let limitation = self.suspects.iter().find(|issue| issue.fix.is_none());
        limitation.or(self.suspects.first()).copied()
    }

    /// Measures the effect of the fix for `issue`, if it has one that the test case lacks.
    pub(super) fn test_fix(&self, issue: &KnownIssue) -> Option<TestedChange> {
        let fixed = with_change(&self.experiment.plan, issue.fix?)?;
        let failures = self.experiment.compare(&fixed);
        let failures =
            self.experiment.extend(failures, &fixed, self.experiment.measure_recurrence().seeds);
        Some(TestedChange::of(&self.experiment, &fixed, failures))
    }

    pub(super) fn defect_role(&self, insight: Insight) -> DefectRole {
        let Experiment { plan, target, .. } = &self.experiment;
        let experiment = Experiment::with_seeds(plan.clone(), target, DEFECT_SEEDS_MAX);

        let mut role = DefectRole::NotRequired;
        for bugs in insight.bugs_in(plan).into_iter().flat_map(InjectedBugs::subsets) {
            let control = bugs.removed_from(plan);
            if trial::violates(&control, target) {
                continue;
            }
            let failures = experiment.compare(&control);
            if !failures.is_improvement() {
                if failures.changed == 0 {
                    role = DefectRole::Undecided;
                }
                continue;
            }

            let mut change = TestedChange::of(&experiment, &control, failures);
            change.removed_defects =
                bugs.defects.iter().map(|defect| defect.name().to_owned()).collect();
            let cause = match bugs.defects.first() {
                Some(&defect) => ViolationCause::Defect(defect),
                None => ViolationCause::RuleOverride(bugs.reverts[0]),
            };
            return DefectRole::Required(ConfirmedCause { cause, change });
        }
        role
    }

    /// Returns the weakness whose fix helps. A fix that leaves no seed failing beats one that does.
    fn confirm_single_issue(&self, issues: &[&'static KnownIssue]) -> Option<ConfirmedCause> {
        let mut partial = None;
        for &issue in issues.iter().filter(|issue| issue.fix.is_some()) {
            let Some(change) = self.test_fixes(&[issue]) else { continue };
            let confirmed = ConfirmedCause { cause: ViolationCause::KnownIssue(issue), change };
            if confirmed.change.failures.changed == 0 {
                return Some(confirmed);
            }
            partial.get_or_insert(confirmed);
        }
        partial
    }

    /// Tries the fixes of all suspects together, and then drops those that are not needed.
    fn confirm_combined_issues(&self) -> Option<ConfirmedCause> {
        let mut needed = self.suspects.clone();
        needed.retain(|issue| issue.fix.is_some());
        if needed.len() < 2 {
            return None;
        }

        let mut change = self.test_fixes(&needed)?;
        for index in (0..needed.len()).rev() {
            let removed = needed.remove(index);
            match self.test_fixes(&needed) {
                Some(smaller) => change = smaller,
                None => needed.insert(index, removed),
            }
        }
        Some(ConfirmedCause { cause: ViolationCause::MultipleIssues(needed), change })
    }

    fn test_fixes(&self, issues: &[&KnownIssue]) -> Option<TestedChange> {
        TestedChange::if_effective(&self.experiment, &with_fixes(&self.experiment.plan, issues))
    }

    /// Checks whether the violation occurs only because all known fixes are enabled.
    fn confirm_side_effect(&self) -> Option<ConfirmedCause> {
        let plan = &self.experiment.plan;
        let reverts = known_fix_reverts(plan)?;
        let change = self.test_rule_change(&with_changes(plan, reverts.iter().copied()))?;

        let culprit = find_first(&reverts, |&revert| {
            let change = self.test_rule_change(&with_change(plan, revert)?)?;
            Some(ConfirmedCause { cause: ViolationCause::SideEffect(Some(revert)), change })
        });
        Some(culprit.unwrap_or(ConfirmedCause { cause: ViolationCause::SideEffect(None), change }))
    }

    /// Returns a rule change that ends the violation and its harm.
    pub(super) fn find_fixing_rule(&self) -> Option<ConfirmedCause> {
        let Experiment { plan, target, .. } = &self.experiment;
        let property = property(plan, target);
        let mut rules: Vec<RuleChange> =
            RuleChange::all().filter(|&rule| is_plausible_fix(rule, target, property)).collect();
        // `false` sorts first: try enabling before disabling, and released rules before the others.
        rules.shared_sort_by_key(|change| {
            let disables_rule = !change.enabled;
            let is_unreleased = change.rule.versions().is_empty();
            (disables_rule, is_unreleased)
        });

        find_first(&rules, |&rule| {
            let change = self.test_rule_change(&with_change(plan, rule)?)?;
            let is_fix = change.effect == FixEffect::Fixed;
            is_fix.then_some(ConfirmedCause { cause: ViolationCause::FixedByRule(rule), change })
        })
    }

    /// Tests one of many changes. Some of them will look good by chance, so it must pass all seeds.
    fn test_rule_change(&self, changed: &Plan) -> Option<TestedChange> {
        let experiment = &self.experiment;
        if trial::violates(changed, experiment.target) {
            return None;
        }
        let first = experiment.compare_fix(changed).filter(|first| first.is_improvement())?;
        let failures = experiment.extend_fix(first, changed, SEEDS_MAX)?;
        Some(TestedChange { failures, ..TestedChange::of(experiment, changed, first) })
    }
}

fn is_plausible_fix(change: RuleChange, target: &Signature, property: Option<Invariant>) -> bool {
    // A timing rule can only make the violation rarer.
    if change.rule.affects_only_timing() {
        return false;
    }
    if KnownIssue::fixed_by(change).is_none() {
        return true;
    }

    // The fix for an unrelated weakness can only remove the occasion for the violation, such as the
    // election in which it shows.
    KnownIssue::all()
        .iter()
        .any(|issue| issue.fix == Some(change) && issue.can_cause(target, property))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::trigger::Triggers;

    #[test]
    #[ignore = "slow"]
    fn only_a_suspect_whose_fix_does_not_help_is_refuted() {
        let root = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
        let text = std::fs::read(root.join("scenarios/found/takeover_is_undone.toml")).unwrap();
        let plan = sim_scenario::load("a.toml", &text, &[]).unwrap();
        let target = trial::first_failure(&plan).unwrap();
        let mut run = FailingRun::find(&plan, &target).unwrap();

        let cause = KnownIssue::from_key("replica-loads-master-epoch").unwrap();
        let unrelated = KnownIssue::from_key("clock-jumps").unwrap();
        run.suspects = vec![unrelated, cause];
        assert_eq!(run.closest_unrefuted_suspect(|_| true), Some(cause));
        run.suspects = vec![unrelated];
        assert_eq!(run.closest_unrefuted_suspect(|_| true), None);
    }

    #[test]
    #[ignore = "slow"]
    fn a_fix_names_a_violation_that_its_entry_does_not_describe() {
        let root = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
        let text = std::fs::read(root.join("scenarios/found/takeover_is_undone.toml")).unwrap();
        let plan = sim_scenario::load("a.toml", &text, &[]).unwrap();
        let target = trial::first_failure(&plan).unwrap();
        let mut run = FailingRun::find(&plan, &target).unwrap();
        let listed = run.confirmed_suspect().unwrap().cause;

        // Without its trigger, the entry would match only by its invariants.
        let suspects = std::mem::take(&mut run.suspects);
        run.partial_matches = KnownIssue::partial_matches(
            &plan,
            &target,
            property(&plan, &target),
            &Triggers::default(),
        );
        assert!(run.partial_matches.contains(&suspects[0]));
        assert_eq!(run.confirmed_partial_match().unwrap().cause, listed);

        // This entry matches in the same way, but its fix does not end the violation.
        run.partial_matches.retain(|issue| issue.id == "clock-jumps");
        assert_eq!(run.partial_matches.len(), 1);
        assert!(run.confirmed_partial_match().is_none());
    }
}
