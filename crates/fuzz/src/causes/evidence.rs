//! The counted experiments on one finding, which a campaign stores with it.

use serde::{Deserialize, Serialize};

use crate::causes::attribution::{ConfirmedCause, DefectRole, FailingRun};
use crate::causes::injected::Insight;
use crate::causes::known::KnownIssue;
use crate::causes::{FixEffect, TestedChange, ViolationCause};
use crate::trial;
use crate::trial::change::with_version;
use crate::trial::experiment::{Experiment, FailureCount};
use crate::trial::signature::Signature;
use sim_core::Version;
use sim_scenario::ScenarioFile;
use sim_scenario::step::Step;

/// Selects the experiments to run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum EvidenceDepth {
    /// How often the finding recurs, and whether a suspected cause is confirmed.
    Cause,
    /// Also the other versions and, for a new finding, every rule.
    Full,
}

/// The results of rerunning a finding with fresh seeds.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExperimentResults {
    pub(crate) depth: EvidenceDepth,
    pub(crate) first_seed: u64,
    pub(crate) recurrence: FailureCount,
    pub cause: ViolationCause,
    /// False if the finding only resembles `cause`.
    pub(crate) is_confirmed: bool,
    /// True if the finding's own seed is the only evidence that it needs a planted bug.
    #[serde(rename = "replay_needs_planted_bug")]
    pub(crate) replay_needs_defect: bool,
    /// The effect of removing `cause`. If that is unknown, the effect of the fix for the first weakness
    /// that the finding resembles.
    pub(crate) change: Option<TestedChange>,

    pub(crate) versions: Vec<(String, FailureCount)>,
    /// The keys of the weaknesses whose triggers occur, if no weakness is confirmed.
    #[serde(rename = "resembled")]
    similar_issues: Vec<String>,
}

impl ExperimentResults {
    /// Runs the experiments. Returns `None` if `file` does not violate `target` on the model.
    #[must_use]
    pub fn gather(
        file: &ScenarioFile,
        target: &Signature,
        depth: EvidenceDepth,
    ) -> Option<ExperimentResults> {
        let run = FailingRun::find(&trial::load(file).ok()?, target)?;
        let experiment = &run.experiment;
        let recurrence = experiment.measure_recurrence();
        let runs_everything = depth == EvidenceDepth::Full && !recurrence.is_too_rare();
        let mut results = ExperimentResults {
            depth,
            first_seed: experiment.first_seed(),
            recurrence,
            cause: ViolationCause::Unknown,
            is_confirmed: false,
            replay_needs_defect: false,
            change: None,
            versions: Vec::new(),
            similar_issues: run.suspects.iter().map(|issue| issue.key()).collect(),
        };
        if runs_everything {
            results.versions = failures_by_version(file, experiment);
        }

        let mut confirmed = match run.defect_role(Insight::KnowsBugs) {
            DefectRole::Required(confirmed) => Some(confirmed),
            DefectRole::Undecided => {
                return Some(ExperimentResults { replay_needs_defect: true, ..results });
            }
            DefectRole::NotRequired => run.confirmed_suspect(),
        };
        if confirmed.is_none() {
            let ends_all_failures = |fixed: &_| experiment.compare_fix(fixed).is_some();
            if let Some(issue) = run.closest_unrefuted_suspect(ends_all_failures) {
                results.cause = ViolationCause::KnownIssue(issue);
                if !recurrence.is_too_rare() {
                    results.change = run.test_fix(issue);
                }
                return Some(results);
            }
            confirmed = run.confirmed_without_suspect();
        }
        if runs_everything && confirmed.is_none() {
            confirmed = run.find_fixing_rule();
        }
        if let Some(ConfirmedCause { cause, change }) = confirmed {
            // A fix may merely remove the occasion for a violation that has another cause.
            let is_confirmed =
                cause.known_issues().is_empty() || change.effect != FixEffect::Untested;
            if is_confirmed && !cause.is_new() {
                results.similar_issues.clear();
            }
            return Some(ExperimentResults {
                cause,
                is_confirmed,
                change: Some(change),
                ..results
            });
        }

        // Every suspect is refuted, so the finding is new.
        results.change = run.suspects.first().and_then(|issue| run.test_fix(issue));
        Some(results)
    }

    /// Returns the versions on which at least one fresh seed has failed.
    pub(crate) fn affected_versions(&self) -> Vec<&'static str> {
        let mut names: Vec<_> = Version::ALL.iter().map(|(name, _)| *name).collect();
        names.retain(|name| {
            self.versions.iter().any(|(version, count)| version == name && count.failed > 0)
        });
        names
    }

    /// Returns true if the violation recurs with the fix for the weakness that it resembles.
    pub(crate) fn is_refuted(&self) -> bool {
        let Some(change) = self.change.as_ref().filter(|_| !self.is_confirmed) else {
            return false;
        };
        if self.cause == ViolationCause::Unknown {
            return true;
        }

        // Older campaigns stored the refuted weakness as the cause. Without a failing fresh seed,
        // only the replay can have recurred.
        let fails_in_replay = change.effect == FixEffect::Recurs && change.failures.changed == 0;
        fails_in_replay || change.failures.leaves_many_failures()
    }

    pub(crate) fn similar_issues(&self) -> impl Iterator<Item = &'static KnownIssue> {
        self.similar_issues.iter().filter_map(|key| KnownIssue::from_key(key))
    }
}

/// Runs `file` as `sim run --as VERSION` does, for each version that accepts its settings.
fn failures_by_version(
    file: &ScenarioFile,
    experiment: &Experiment<'_>,
) -> Vec<(String, FailureCount)> {
    if experiment.plan.steps.iter().any(|planned| matches!(planned.step, Step::Upgrade(..))) {
        return Vec::new();
    }

    let mut failures = Vec::new();
    for (name, version) in Version::ALL {
        let Ok(plan) = trial::load(&with_version(file.clone(), name)) else { continue };
        // A node may have a version of its own.
        if plan.nodes.iter().all(|node| node.config.version.release() == version.release()) {
            failures.push((name.to_owned(), experiment.run_until_failure(&plan)));
        }
    }
    failures
}
