//! The counted experiments on one finding, which a campaign stores with it.

use serde::{Deserialize, Serialize};

use crate::causes::attribution::{ConfirmedCause, FailingRun, PlantedRole};
use crate::causes::known::Weakness;
use crate::causes::{FixEffect, TestedChange, ViolationCause};
use crate::trial;
use crate::trial::change::with_version;
use crate::trial::experiment::{Experiment, FailureCount};
use crate::trial::signature::Signature;
use sim_scenario::file::ScenarioFile;
use sim_scenario::step::Step;
use sim_store::rules::Version;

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
pub struct Evidence {
    pub(crate) depth: EvidenceDepth,
    pub(crate) first_seed: u64,
    pub(crate) recurrence: FailureCount,
    pub cause: ViolationCause,
    /// False if the finding only resembles `cause`.
    pub(crate) is_confirmed: bool,
    /// True if the finding's own seed is the only evidence that it needs a planted bug.
    pub(crate) replay_needs_planted_bug: bool,
    /// The effect of removing `cause`.
    pub(crate) change: Option<TestedChange>,

    pub(crate) versions: Vec<(String, FailureCount)>,
    /// The keys of the weaknesses whose triggers occur, if no weakness is confirmed.
    resembled: Vec<String>,
}

impl Evidence {
    /// Runs the experiments. Returns `None` if `file` does not violate `target` on the model.
    #[must_use]
    pub fn gather(
        file: &ScenarioFile,
        target: &Signature,
        depth: EvidenceDepth,
    ) -> Option<Evidence> {
        let run = FailingRun::find(&trial::load(file).ok()?, target)?;
        let experiment = &run.experiment;
        let recurrence = experiment.recurrence();
        let runs_everything = depth == EvidenceDepth::Full && !recurrence.is_too_rare();
        let mut evidence = Evidence {
            depth,
            first_seed: experiment.first_seed(),
            recurrence,
            cause: ViolationCause::Unknown,
            is_confirmed: false,
            replay_needs_planted_bug: false,
            change: None,
            versions: Vec::new(),
            resembled: run.suspects.iter().map(|weakness| weakness.key()).collect(),
        };
        if runs_everything {
            evidence.versions = failures_by_version(file, experiment);
        }

        let mut confirmed = match run.planted_bug() {
            PlantedRole::Needed(confirmed) => Some(confirmed),
            PlantedRole::Undecided => {
                return Some(Evidence { replay_needs_planted_bug: true, ..evidence });
            }
            PlantedRole::Needless => run.confirmed_weakness(),
        };
        if runs_everything && confirmed.is_none() && run.suspects.is_empty() {
            confirmed = run.ending_rule();
        }
        if let Some(ConfirmedCause { cause, change }) = confirmed {
            // A fix may merely remove the occasion for a violation that has another cause.
            let is_confirmed =
                cause.weaknesses().is_empty() || change.effect != FixEffect::Untested;
            if is_confirmed && !cause.is_new() {
                evidence.resembled.clear();
            }
            return Some(Evidence { cause, is_confirmed, change: Some(change), ..evidence });
        }

        let is_unrefuted = |fixed: &_| experiment.compare(fixed).changed == 0;
        if let Some(weakness) = run.closest_suspect(is_unrefuted) {
            evidence.cause = ViolationCause::Known(weakness);
            if !recurrence.is_too_rare() {
                evidence.change = run.test_fix(weakness);
            }
        }
        Some(evidence)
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
        let recurs = self.change.as_ref().is_some_and(|change| change.effect == FixEffect::Recurs);
        recurs && !self.is_confirmed
    }

    pub(crate) fn resembled(&self) -> impl Iterator<Item = &'static Weakness> {
        self.resembled.iter().filter_map(|key| Weakness::from_key(key))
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
            failures.push((name.to_owned(), experiment.occurrence(&plan)));
        }
    }
    failures
}
