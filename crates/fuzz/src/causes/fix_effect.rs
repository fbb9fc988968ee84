//! Tells a rule that fixes a violation from one that only silences the check.

use serde::{Deserialize, Serialize};

use crate::trial::change::{RuleChange, with_changes};
use crate::trial::experiment::{Experiment, PairedFailures};
use crate::trial::signature::{Signature, property};
use crate::trial::{self, TrialResult, harm};
use sim_engine::Invariant;
use sim_scenario::ScenarioFile;
use sim_scenario::plan::Plan;

/// The effect of a rule change on a violation, from the weakest to the strongest.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum FixEffect {
    /// The violation still occurs.
    Recurs,
    /// The violation is too rare to tell, or the run no longer tests its invariant or its property.
    Untested,
    /// The violation is gone, but writes are still lost or slots stay down, or the property is
    /// violated in another way.
    HarmRemains,
    Fixed,
}

impl FixEffect {
    /// Judges the test case `changed`, for which `experiment` has measured `failures`.
    pub(super) fn of(
        experiment: &Experiment<'_>,
        changed: &Plan,
        failures: PairedFailures,
    ) -> FixEffect {
        let Experiment { plan, target, .. } = experiment;
        if failures.changed > 0 {
            return FixEffect::Recurs;
        }
        let after = trial::run_case_with_promises(changed);
        if after.violations.contains(target) {
            return FixEffect::Recurs;
        }
        if !failures.is_improvement() {
            return FixEffect::Untested;
        }
        FixEffect::between(
            &trial::run_case_with_promises(plan),
            &after,
            target,
            property(plan, target),
        )
    }

    /// Judges a fix by comparing the run `before` it, which violates `target`, with the run `after`
    /// it, which does not. The fix must remove the harm, and not only silence the check.
    fn between(
        before: &TrialResult,
        after: &TrialResult,
        target: &Signature,
        property: Option<Invariant>,
    ) -> FixEffect {
        if after.is_aborted() {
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
        if after.violations.iter().any(|signature| signature.violates(checked)) {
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

/// Runs `file` with and without `changes` on fresh seeds, and returns their effect.
#[must_use]
pub fn fix_effect(file: &ScenarioFile, target: &Signature, changes: &[RuleChange]) -> FixEffect {
    let Ok(plan) = trial::load(file) else { return FixEffect::Untested };
    let changed = with_changes(&plan, changes.iter().copied());
    let experiment = Experiment::new(plan, target);
    FixEffect::of(&experiment, &changed, experiment.compare(&changed))
}
