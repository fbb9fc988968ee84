//! `sim fuzz --on-server`: the real server that a campaign runs on.

use std::path::{Path, PathBuf};

use crate::cli::error::{CliError, CliResult};
use crate::cli::fuzz::INCOMPLETE_EXIT_CODE;
use crate::cli::servers::{program_error, run_error};
use sim_core::Seed;
use sim_fuzz::driver::ABORTED_SEEDS_MAX;
use sim_fuzz::{Campaign, CampaignStats, FaultKind, FuzzedServer, Profile, trial};
use sim_scenario::units::plural;
use sim_servers::virtual_time::{RunError, preflight};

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
    server.restrict_profile(profile);
    if FaultKind::all().all(|kind| profile.weight(kind) == 0) {
        let message = "real servers support none of the profile's faults";
        return Err(CliError::usage(message, "give another kind of fault a weight"));
    }
    Ok(())
}

/// Fails if the campaign has settings or steps that the server cannot run.
pub(super) fn check(server: &FuzzedServer, campaign: &Campaign) -> CliResult<()> {
    let plan = trial::load(&campaign.generate_case(Seed(0))).map_err(CliError::InvalidScenario)?;
    preflight(&plan, server.servers()).map_err(|all| run_error(&plan, RunError::Unsupported(all)))
}

/// Fails if any run had no result, because such a search must not count as a pass.
pub(super) fn check_completed(stats: &CampaignStats) -> CliResult<()> {
    if stats.incomplete_cases.is_empty() {
        return Ok(());
    }

    let seeds: Vec<String> =
        stats.incomplete_cases.keys().take(ABORTED_SEEDS_MAX).map(u64::to_string).collect();
    let count = plural(stats.incomplete_cases.len(), "test case");
    let hint = format!("replay them with `--show SEED`; the first seeds are {}", seeds.join(", "));
    Err(CliError::Partial {
        message: format!("{count} could not be completed"),
        hint,
        exit_code: INCOMPLETE_EXIT_CODE,
    })
}
