//! The outcome of a test case.

use sim_runner::warnings::Denial;
use std::path::PathBuf;
use std::time::Duration;

use crate::cli::error::{CliError, ExitStatus};
use crate::cli::terminal::width;
use crate::cli::test::seeds::FailedSeeds;
use sim_analysis::report::cause;
use sim_analysis::sweep::Seeds;
use sim_core::Seed;
use sim_runner::SeedDifference;
use sim_runner::report::snapshot;
use sim_scenario::plan::Plan;

/// The number of seeds with which the model is tried after a mismatch on real servers.
const MODEL_SEEDS: u64 = 20;

#[derive(Debug, Clone)]
pub(super) enum CaseOutcome {
    Passed,
    /// The exit code on real servers is right. The snapshot is not stable, so it was not compared.
    ExitCodePassed,
    /// `--update` created the snapshot.
    Created,
    /// `--update` replaced the snapshot.
    Updated,
    /// The scenario was skipped for the given reason.
    Ignored(String),
    /// No snapshot exists. Holds the actual output.
    Missing(String),
    Mismatch {
        stored: String,
        actual: String,
    },
    /// With `--update`, a seed's output differs from that of the scenario's own seed.
    SeedMismatch {
        own_seed: Seed,
        expected: String,
        actual: String,
    },
    /// Some of the runs that `--seeds` or `--server` requested have failed.
    SeedsFailed(FailedSeeds),
    /// The exit code differs from the one that the scenario declares. `error` is the rendered
    /// diagnostic.
    WrongExitCode {
        expected: u8,
        actual: ExitStatus,
        error: Option<String>,
    },
    /// The scenario has warnings that are denied.
    WarningsDenied(Denial),
    /// A real server crashed. Holds the rendered diagnostic.
    Crashed(String),
    /// The scenario or its snapshot could not be loaded. Holds the rendered error.
    Invalid(String),
}

impl CaseOutcome {
    /// Returns true if the snapshot is missing or differs.
    pub(super) fn is_snapshot_failure(&self) -> bool {
        match self {
            CaseOutcome::Missing(_) | CaseOutcome::Mismatch { .. } => true,
            CaseOutcome::SeedsFailed(failed) => failed.first.is_snapshot_failure(),
            _ => false,
        }
    }

    /// Appends the cause to the error of a simulated run. Of several seeds, only the one whose error
    /// is shown is replayed.
    pub(super) fn add_cause(&mut self, plan: &Plan, seed: Seed) {
        match self {
            CaseOutcome::SeedsFailed(failed) => failed.first.add_cause(plan, failed.seeds[0]),
            CaseOutcome::WrongExitCode { error: Some(error), .. } => {
                for line in cause::describe_run(plan, seed, width()).lines() {
                    error.push('\n');
                    error.push_str(line);
                }
            }
            _ => {}
        }
    }

    /// Replays the seeds of a failed `--seeds`, to find out why they differ. With `--update`, they
    /// also have to agree with the scenario's own seed.
    pub(super) fn compare_seeds(&mut self, plan: &Plan, seeds: Option<Seeds>, is_update: bool) {
        let (CaseOutcome::SeedsFailed(failed), Some(seeds)) = (self, seeds) else { return };
        let mut compared: Vec<Seed> = (0..seeds.count()).map(|index| seeds.at(index)).collect();
        if is_update && !compared.contains(&plan.header.seed) {
            compared.insert(0, plan.header.seed);
        }
        let difference = SeedDifference::find(plan, &compared, snapshot::text);
        failed.explanation = difference.map(|found| found.describe(plan, compared.len()));
    }

    /// Explains a snapshot that real servers do not reproduce, if the model does not either with
    /// some seeds.
    pub(super) fn compare_seeds_of_model(&mut self, plan: &Plan) {
        let CaseOutcome::SeedsFailed(failed) = self else { return };
        if !failed.first.is_snapshot_failure() {
            return;
        }
        let seeds: Vec<Seed> = (0..MODEL_SEEDS).map(Seed).collect();
        failed.explanation = SeedDifference::find(plan, &seeds, snapshot::text).map(|found| {
            format!(
                "The model's output also varies among {MODEL_SEEDS} seeds, so this need not be a \
                 difference between the model and the server.\n{}",
                found.describe(plan, seeds.len())
            )
        });
    }
}

impl From<CliError> for CaseOutcome {
    fn from(error: CliError) -> CaseOutcome {
        let mut text = Vec::new();
        error.report(&mut text);
        CaseOutcome::Invalid(String::from_utf8_lossy(&text).into_owned())
    }
}

#[derive(Debug)]
pub(super) struct TestCaseResult {
    pub(super) name: String,
    pub(super) path: PathBuf,
    /// The path of the snapshot, for messages.
    pub(super) snapshot: String,
    /// An explanation if another revision of the model has stored the snapshot.
    pub(super) revision_note: Option<String>,
    /// The denied warnings that keep `--update` from fixing a missing or different snapshot.
    pub(super) denial: Option<Denial>,
    pub(super) outcome: CaseOutcome,
    /// The rendered warnings.
    pub(super) warnings: Vec<String>,
    /// Advice about the output that was to be stored.
    pub(super) notes: Vec<String>,
    pub(super) elapsed: Duration,
}

impl TestCaseResult {
    pub(super) fn status(&self) -> ExitStatus {
        self.outcome.status()
    }
}

pub(super) fn are_all_ignored(results: &[TestCaseResult]) -> bool {
    results.iter().all(|result| matches!(result.outcome, CaseOutcome::Ignored(_)))
}

impl CaseOutcome {
    fn status(&self) -> ExitStatus {
        match self {
            CaseOutcome::Passed
            | CaseOutcome::ExitCodePassed
            | CaseOutcome::Created
            | CaseOutcome::Updated
            | CaseOutcome::Ignored(_) => ExitStatus::Success,
            CaseOutcome::Missing(_)
            | CaseOutcome::WarningsDenied(_)
            | CaseOutcome::Crashed(_)
            | CaseOutcome::Mismatch { .. }
            | CaseOutcome::SeedMismatch { .. }
            | CaseOutcome::WrongExitCode { actual: ExitStatus::Success, .. } => ExitStatus::Failure,
            CaseOutcome::WrongExitCode { actual, .. } => *actual,
            CaseOutcome::SeedsFailed(failed) => failed.first.status(),
            CaseOutcome::Invalid(_) => ExitStatus::Invalid,
        }
    }
}
