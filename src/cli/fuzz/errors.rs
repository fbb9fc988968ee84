//! Adds hints about the command line to the fuzzer's errors.

use crate::cli::error::CliError;
use sim_fuzz::ComparisonError;
use sim_fuzz::driver::directory::PROFILE_FILE;
use sim_fuzz::driver::{CampaignError, CampaignSetting, MergeConflict};
use sim_runner::report::shell;

impl From<CampaignError> for CliError {
    fn from(error: CampaignError) -> CliError {
        let message = error.to_string();
        let hint = match error {
            CampaignError::Rejected(rejected) => return CliError::InvalidScenario(rejected),
            CampaignError::Output(error) => return CliError::Write(error),
            CampaignError::Write { path, error } => {
                return CliError::Create { name: path.display().to_string(), error };
            }
            CampaignError::NotResumable { path, reason } => {
                return CliError::Campaign { name: path.display().to_string(), reason };
            }
            CampaignError::Mismatch { path, setting: CampaignSetting::Profile } => {
                let hint = format!(
                    "resume it with `--profile {}` and without `--as`, or use a new `--out` directory",
                    shell::quote(&path.join(PROFILE_FILE).to_string_lossy())
                );
                return CliError::Usage { message, hint };
            }
            CampaignError::Mismatch { .. } => "use a new `--out` directory for this campaign",
            CampaignError::Host(_) => "",
            CampaignError::NotEmpty(_) => "use a new or empty directory",
            CampaignError::InUse(_) | CampaignError::Superseded(_) => {
                "let that search end, or use another `--out` directory"
            }
            CampaignError::ArchiveInUse(_) => "move it elsewhere, then resume again",
            CampaignError::ServerMismatch { .. } => {
                "pass the same build to `--on-server` for the whole campaign"
            }
            CampaignError::NothingToMerge => "pass one or more campaign directories",
            CampaignError::Unmergeable { conflict, .. } => merge_hint(conflict),
        };
        CliError::usage(message, hint)
    }
}

fn merge_hint(conflict: MergeConflict) -> &'static str {
    match conflict {
        MergeConflict::OutdatedResults => "rerun the command of that shard, then merge again",
        MergeConflict::DifferentBounds | MergeConflict::DifferentSettings => {
            "only shards of the same campaign can be merged"
        }
        MergeConflict::OverlappingSeeds => "pass each shard only once",
    }
}

impl From<ComparisonError> for CliError {
    fn from(error: ComparisonError) -> CliError {
        match error {
            ComparisonError::Rejected(rejected) => CliError::InvalidScenario(rejected),
            ComparisonError::Host(problem) => CliError::usage(problem, ""),
        }
    }
}
