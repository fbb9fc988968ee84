//! The first test case of a campaign: the base scenario's script, as written.

use serde::{Deserialize, Serialize};

use crate::campaign::{Campaign, Finding};
use crate::causes::{self, ViolationCause};
use crate::shrink::ShrunkCase;
use crate::trial::promise::failed_step;
use crate::trial::signature::Signature;
use crate::trial::{self, LoggedTrial};
use sim_core::Seed;
use sim_engine::Report;
use sim_runner::Summary;
use sim_scenario::ScenarioFile;
use sim_scenario::plan::Plan;
use sim_scenario::step::Step;

/// The seed that stands for the script in a [`Finding`]. The script runs with its own seed.
pub const SCRIPT_SEED: Seed = Seed(u64::MAX);

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum ScriptResult {
    Passed,
    Failed(Signature),
}

impl ScriptResult {
    pub(crate) fn of(failure: Option<&Finding>) -> ScriptResult {
        failure.map_or(ScriptResult::Passed, |it| ScriptResult::Failed(it.signature.clone()))
    }
}

impl Campaign {
    /// Returns the base scenario with its own script, unless that is only a list of promises.
    #[must_use]
    pub fn script(&self) -> Option<ScenarioFile> {
        self.base.as_ref()?.as_written(&self.profile)
    }
}

/// Runs a script on the model, as `sim run` does, and returns its failure.
#[must_use]
pub fn script_failure(file: &ScenarioFile) -> Option<Finding> {
    let plan = trial::load(file).ok()?;
    let LoggedTrial { result, summary, .. } = trial::run(&plan, &trial::full_run_options());
    let signature = signature_of(&plan, &summary, &result.report)?;
    let shrunk = ShrunkCase {
        cause: causes::classify(&plan, &signature),
        ..unshrunk_case(file, &result.report)
    };
    Some(Finding::new(&signature, SCRIPT_SEED, &shrunk))
}

/// Identifies the step at which a script has failed, or the violation that the step reports.
pub(crate) fn signature_of(plan: &Plan, summary: &Summary, report: &Report) -> Option<Signature> {
    summary.failure.as_ref()?;
    let failed = failed_step(plan, summary).or(plan.steps.last())?;
    let Step::ExpectInvariants(expected) = &failed.step else {
        return Some(Signature::of_promise(&failed.text));
    };

    // The step also fails if the script does not test the invariant. The generated faults may.
    let mut violations = report.violations().map(Signature::of);
    violations.find(|signature| expected.iter().any(|&invariant| signature.violates(invariant)))
}

pub(crate) fn unshrunk_case(file: &ScenarioFile, report: &Report) -> ShrunkCase {
    ShrunkCase {
        file: file.clone(),
        candidates_tried: 0,
        cause: ViolationCause::Unknown,
        versions: Vec::new(),
        harm: report.harm(),
        server_evidence: None,
    }
}
