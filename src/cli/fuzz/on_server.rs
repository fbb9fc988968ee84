//! `sim fuzz --on-server`: the real server that a campaign runs on, and its record in the campaign.

use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::cli::error::{CliError, CliResult};
use crate::cli::fuzz::INCOMPLETE;
use crate::cli::servers::{program_error, run_error};
use sim_fuzz::campaign::Campaign;
use sim_fuzz::kind::FaultKind;
use sim_fuzz::on_server::{FuzzedServer, ServerIdentity};
use sim_fuzz::profile::Profile;
use sim_fuzz::tally::Tally;
use sim_fuzz::trial;
use sim_scenario::units::plural;
use sim_servers::real_runner::{RunError, preflight};
use sim_store::rng::Seed;

/// The server on which a campaign's test cases have run.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(super) struct ServerRecord {
    identity: ServerIdentity,
    /// The path as the user last gave it. It only appears in replay commands, and is never
    /// executed, because a campaign directory may come from someone else.
    path: String,
}

impl ServerRecord {
    pub(super) fn of(
        server: Option<&FuzzedServer>,
        path: Option<&PathBuf>,
    ) -> Option<ServerRecord> {
        Some(ServerRecord {
            identity: server?.identity().clone(),
            path: path?.display().to_string(),
        })
    }

    /// Returns the options of `sim run` that replay a test case.
    pub(super) fn run_args(&self) -> Vec<String> {
        vec!["--server".to_owned(), self.path.clone()]
    }

    /// Describes the server, the faults that were left out, and the runs without a result.
    pub(super) fn notes(&self, tally: &Tally) -> Vec<String> {
        let faults = FuzzedServer::UNSUPPORTED.map(FaultKind::name).join(", ");
        let mut notes = vec![format!("on {}, without the faults {faults}", self.identity)];
        if let Some((seed, error)) = tally.incomplete.first_key_value() {
            let count = plural(tally.incomplete.len(), "test case");
            notes.push(format!("{count} could not be completed, first seed {seed}: {error}"));
        }
        notes
    }
}

pub(super) fn probe(path: Option<&PathBuf>) -> CliResult<Option<FuzzedServer>> {
    path.map(|path| probe_program(path)).transpose()
}

pub(super) fn probe_program(path: &Path) -> CliResult<FuzzedServer> {
    FuzzedServer::probe(path).map_err(program_error)
}

/// Ends the command after a problem of the host, which must not count against a build.
pub(super) fn check_host(problem: Option<&str>) -> CliResult<()> {
    match problem {
        Some(problem) => Err(CliError::usage(problem, "")),
        None => Ok(()),
    }
}

/// Adapts a profile to the server.
pub(super) fn restrict(server: &FuzzedServer, profile: &mut Profile) -> CliResult<()> {
    server.restrict(profile);
    if FaultKind::all().all(|kind| profile.weight(kind) == 0) {
        let message = "real servers support none of the profile's faults";
        return Err(CliError::usage(message, "give another kind of fault a weight"));
    }
    Ok(())
}

/// Fails if the campaign has settings or steps that the server cannot run.
pub(super) fn check(server: &FuzzedServer, campaign: &Campaign) -> CliResult<()> {
    let plan = trial::load(&campaign.plan(Seed(0))).map_err(CliError::Rejected)?;
    preflight(&plan, server.servers()).map_err(|all| run_error(&plan, RunError::Refused(all)))
}

/// Fails unless the campaign in `dir` ran on the expected server, or on the model if that is `None`.
pub(super) fn check_same(
    dir: &Path,
    stored: Option<&ServerRecord>,
    expected: Option<&ServerRecord>,
) -> CliResult<()> {
    let stored = stored.map(|record| &record.identity);
    let expected = expected.map(|record| &record.identity);
    if stored == expected {
        return Ok(());
    }

    let message = format!(
        "{} contains a campaign that ran on {}, not on {}",
        dir.display(),
        target_name(stored),
        target_name(expected)
    );
    Err(CliError::usage(message, "pass the same build to `--on-server` for the whole campaign"))
}

fn target_name(server: Option<&ServerIdentity>) -> String {
    server.map_or("the model".into(), ToString::to_string)
}

/// Fails if any run had no result, because such a search must not count as a pass.
pub(super) fn check_completed(tally: &Tally) -> CliResult<()> {
    if tally.incomplete.is_empty() {
        return Ok(());
    }

    let seeds: Vec<String> = tally.incomplete.keys().take(10).map(u64::to_string).collect();
    let count = plural(tally.incomplete.len(), "test case");
    let hint = format!("replay them with `--show SEED`; the first seeds are {}", seeds.join(", "));
    Err(CliError::Partial(format!("{count} could not be completed"), hint, INCOMPLETE))
}
