//! The errors of running, storing and merging campaigns.

use std::path::{Path, PathBuf};
use std::{fmt, io};

use sim_scenario::diagnostic::Rejected;

pub(crate) type CampaignResult<T> = Result<T, CampaignError>;

#[derive(Debug, thiserror::Error)]
pub enum CampaignError {
    /// A profile, a base scenario or a generated test case is invalid.
    #[error("{0}")]
    Rejected(Box<Rejected>),
    /// A problem of the host, which must not count against a build.
    #[error("{0}")]
    Host(String),
    /// The observer could not report a result.
    #[error("cannot write the output: {0}")]
    Output(io::Error),
    #[error("cannot write {path}: {error}")]
    Write { path: PathBuf, error: io::Error },
    #[error("cannot start a campaign in {0}: the directory is not empty")]
    NotEmpty(PathBuf),
    #[error("another search is using {0}")]
    InUse(PathBuf),
    #[error("another search has changed the campaign in {0}")]
    Superseded(PathBuf),
    /// The subdirectory for an earlier checker's results is taken.
    #[error("{0} contains another campaign")]
    ArchiveInUse(PathBuf),
    #[error("{path} is not a campaign that can be resumed: {reason}")]
    NotResumable { path: PathBuf, reason: String },
    #[error("{path} contains a campaign with a different {setting}")]
    Mismatch { path: PathBuf, setting: CampaignSetting },
    #[error("{path} contains a campaign that ran on {stored}, not on {expected}")]
    ServerMismatch { path: PathBuf, stored: String, expected: String },
    #[error("no campaigns to merge")]
    NothingToMerge,
    #[error("{path} {conflict}")]
    Unmergeable { path: PathBuf, conflict: MergeConflict },
}

/// A setting that must stay the same when a campaign is resumed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CampaignSetting {
    Bounds,
    Scenario,
    Profile,
    Seeds,
}

impl fmt::Display for CampaignSetting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            CampaignSetting::Bounds => "`--survive` or `--exhaustive` setting or different bounds",
            CampaignSetting::Scenario => "scenario",
            CampaignSetting::Profile => "profile",
            CampaignSetting::Seeds => "first seed or shard",
        })
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum MergeConflict {
    #[error("has results of an earlier version of sim, which cannot be merged with later ones")]
    OutdatedResults,
    #[error("has a different `--survive` or `--exhaustive` setting or different bounds")]
    DifferentBounds,
    #[error("has a different profile or scenario")]
    DifferentSettings,
    #[error("has seeds that overlap with another directory")]
    OverlappingSeeds,
}

/// Returns a function for `map_err` that reports a failure to write `path`.
pub(super) fn write_error(path: &Path) -> impl FnOnce(io::Error) -> CampaignError {
    move |error| CampaignError::Write { path: path.to_owned(), error }
}
