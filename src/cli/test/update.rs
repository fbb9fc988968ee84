//! Decides which snapshot files `sim test` writes.

use crate::cli::args::TestArgs;
use crate::cli::error::{CliError, CliResult};
use crate::cli::input::note;

/// The files to write. The modes are those of insta's `INSTA_UPDATE`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum UpdateMode {
    No,
    /// Proposes a missing or different snapshot in a `.snap.new` file, for `cargo insta review`.
    New,
    /// Stores a missing snapshot, and proposes a different one.
    Unseen,
    /// Stores a missing or different snapshot.
    Always,
    /// Also rewrites a snapshot that matches.
    Force,
}

impl UpdateMode {
    pub(super) fn of(args: &TestArgs) -> CliResult<UpdateMode> {
        let mode = UpdateMode::from_environment()?;

        // A snapshot is the model's output for the scenario as it is written.
        if args.servers.is_given() || !args.set.is_empty() {
            if !matches!(mode, UpdateMode::No | UpdateMode::New) {
                note("INSTA_UPDATE is ignored, because `--server` and `--set` store no snapshots");
            }
            return Ok(UpdateMode::No);
        }
        if args.update && mode != UpdateMode::Force {
            return Ok(UpdateMode::Always);
        }
        Ok(mode)
    }

    #[expect(clippy::disallowed_methods, reason = "the variables do not affect a run")]
    fn from_environment() -> CliResult<UpdateMode> {
        let is_ci = std::env::var("CI").is_ok_and(|ci| !matches!(ci.as_str(), "" | "0" | "false"));
        match std::env::var("INSTA_UPDATE").unwrap_or_default().as_str() {
            "" | "auto" if is_ci => Ok(UpdateMode::No),
            "" | "auto" | "new" => Ok(UpdateMode::New),
            "no" => Ok(UpdateMode::No),
            "unseen" => Ok(UpdateMode::Unseen),
            "always" | "1" => Ok(UpdateMode::Always),
            "force" => Ok(UpdateMode::Force),
            other => Err(CliError::usage(
                format!("invalid value `{other}` of INSTA_UPDATE"),
                "expected auto, no, new, unseen, always or force",
            )),
        }
    }

    /// Returns true if an existing snapshot may be overwritten.
    pub(super) fn replaces(self) -> bool {
        matches!(self, UpdateMode::Always | UpdateMode::Force)
    }
}
