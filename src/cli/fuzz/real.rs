//! Replays findings on real servers to check that they reproduce outside the simulator.

use std::io;
use std::sync::atomic::{AtomicUsize, Ordering};

use crate::cli::args::SearchArgs;
use crate::cli::error::{CliError, CliResult};
use crate::cli::fuzz::folder::Folder;
use crate::cli::progress::Progress;
use sim_scenario::step::Step;
use sim_scenario::units::several;
use sim_tools::fuzz::campaign::Finding;
use sim_tools::fuzz::trial;
use sim_tools::real::program::ServerProgram;
use sim_tools::verify::{Sightings, Verification, impossible};

/// The number of findings to replay concurrently. Real servers are idle most of the time.
const AT_ONCE: usize = 6;
/// The number of simulated runs used to learn the observable symptoms of a violation.
const SEEDS: u64 = 400;
/// The number of runs per finding and server, since a violation may depend on a race.
const RUNS: usize = 3;

/// Probes the server binaries given with `--server`.
pub(super) fn servers(args: &SearchArgs) -> CliResult<Vec<ServerProgram>> {
    let ask = |path| ServerProgram::ask(path).map_err(CliError::from);
    args.server.iter().map(|path| ask(path)).collect()
}

/// Replays each finding on each server and records the outcome in the finding's scenario file.
pub(super) fn try_all(
    servers: &[ServerProgram],
    findings: &[Finding],
    folder: &Folder,
    out: &mut dyn io::Write,
) -> CliResult<()> {
    let of = several(findings.len(), "finding");
    let progress = Progress::start(move |done| format!("{done} of {of} replayed on real servers"));
    let next = AtomicUsize::new(0);
    let work = || {
        let mut said = Vec::new();
        loop {
            let number = next.fetch_add(1, Ordering::Relaxed);
            let Some(finding) = findings.get(number) else { return Ok(said) };
            let seen = servers.iter().map(|server| seen(finding, server));
            said.push((number, seen.collect::<CliResult<Vec<String>>>()?));
            progress.one_more();
        }
    };
    let mut said: Vec<(usize, Vec<String>)> = std::thread::scope(|scope| {
        let threads: Vec<_> = (0..AT_ONCE).map(|_| scope.spawn(work)).collect();
        // A panicking worker has already printed its message, so skip its results.
        let said =
            threads.into_iter().map(|thread| thread.join().unwrap_or_else(|_| Ok(Vec::new())));
        said.collect::<CliResult<Vec<_>>>()
    })?
    .concat();
    drop(progress);
    said.sort_by_key(|(number, _)| *number);
    writeln!(out, "\non real servers")?;
    for (number, seen) in said {
        let name = folder.finding_name(&findings[number]);
        folder.remark(&name, &format!("# Real servers: {}\n", seen.join("; ")))?;
        writeln!(out, "  {name}: {}", seen.join("; "))?;
    }
    Ok(())
}

/// Replays a finding on `server` and describes whether the violation's symptoms appeared.
fn seen(finding: &Finding, server: &ServerProgram) -> CliResult<String> {
    let mut plan = trial::load(&finding.shrunk.file).map_err(CliError::Rejected)?;
    plan.steps.retain(|planned| !matches!(planned.step, Step::ExpectInvariants(_)));
    if let Some(why) = impossible(&plan).first() {
        return Ok(format!("skipped on {server}: {}", why.message));
    }
    let Some(client) = server.client() else {
        return Ok(format!("skipped on {server}: no redis-cli in the same directory"));
    };
    let verification = Verification {
        plan: &plan,
        program: server,
        client: &client,
        runs: RUNS,
        at_once: 1,
        seeds: SEEDS,
        keep: None,
    };
    Ok(match verification.sightings(finding.signature.invariant) {
        Ok(Sightings::Seen(0, runs)) => format!("not reproduced on {server} in {runs} runs"),
        Ok(Sightings::Seen(seen, runs)) => format!("reproduced on {server} in {seen} of {runs} runs"),
        Ok(Sightings::EndedAlike(alike, runs)) => {
            format!("same final state as the simulator on {server} in {alike} of {runs} runs")
        }
        Ok(Sightings::TooRare(seeds)) => {
            format!("skipped on {server}: only {seeds} of {SEEDS} seeds trigger the violation")
        }
        Ok(Sightings::NoSign) => {
            format!("skipped on {server}: the violation has no visible symptom in replies or logs")
        }
        // Report the error and continue with the other findings.
        Err(error) => format!("skipped on {server}: {error}"),
    })
}
