//! Replays findings on real servers to check that they reproduce outside the simulator.

use std::io;
use std::num::NonZeroUsize;
use std::sync::atomic::{AtomicUsize, Ordering};

use crate::cli::args::SearchArgs;
use crate::cli::error::{CliError, CliResult};
use crate::cli::fuzz::directory::CampaignDir;
use crate::cli::progress::Progress;
use sim_fuzz::campaign::Finding;
use sim_fuzz::on_server::FuzzedServer;
use sim_fuzz::trial;
use sim_scenario::units::plural;
use sim_servers::verify::{
    BackendKind, Experiment, RealReproduction, RealServer, RunBackend, Sample,
    skip_model_only_parts,
};
use sim_store::rng::Seed;

/// The number of findings to replay concurrently. Servers on the wall clock are mostly idle.
const CONCURRENCY: usize = 6;
/// The number of simulated runs used to find a violation's observable symptoms.
const SEEDS: usize = 400;
/// The number of runs per finding and server. Several runs are needed because a violation may
/// depend on a race.
const VIRTUAL_RUNS: usize = 20;
const WALL_CLOCK_RUNS: usize = 3;

/// Probes the server binaries given with `--server`.
pub(super) fn servers(args: &SearchArgs) -> CliResult<Vec<RealServer>> {
    let ask = |path| RealServer::probe(path, None).map_err(CliError::from);
    args.server.iter().map(|path| ask(path)).collect()
}

/// Replays each finding on each server and records the outcome in the finding's scenario file.
pub(super) fn try_all(
    servers: &[RealServer],
    findings: &[Finding],
    dir: &CampaignDir,
    out: &mut dyn io::Write,
) -> CliResult<()> {
    let of = plural(findings.len(), "finding");
    let progress = Progress::start(move |done| format!("{done} of {of} replayed on real servers"));
    let next = AtomicUsize::new(0);
    let work = || {
        let mut outcomes = Vec::new();
        loop {
            let number = next.fetch_add(1, Ordering::Relaxed);
            let Some(finding) = findings.get(number) else { return Ok(outcomes) };
            let seen = servers.iter().map(|server| replay(finding, server));
            outcomes.push((number, seen.collect::<CliResult<Vec<String>>>()?));
            progress.increment();
        }
    };
    let mut outcomes: Vec<(usize, Vec<String>)> = std::thread::scope(|scope| {
        let threads: Vec<_> = (0..CONCURRENCY).map(|_| scope.spawn(work)).collect();
        let outcomes = threads.into_iter().map(|thread| {
            thread.join().unwrap_or_else(|payload| std::panic::resume_unwind(payload))
        });
        outcomes.collect::<CliResult<Vec<_>>>()
    })?
    .concat();
    drop(progress);
    outcomes.sort_by_key(|(number, _)| *number);
    writeln!(out, "\non real servers")?;
    for (number, seen) in outcomes {
        let name = dir.finding_name(&findings[number], findings);
        dir.annotate(&name, &format!("# Real servers: {}\n", seen.join("; ")))?;
        writeln!(out, "  {name}: {}", seen.join("; "))?;
    }
    Ok(())
}

/// Replays a finding on `server` and describes whether the violation occurred.
fn replay(finding: &Finding, server: &RealServer) -> CliResult<String> {
    let mut plan = trial::load(&finding.shrunk.file).map_err(CliError::Rejected)?;
    skip_model_only_parts(&mut plan);
    let backend = match server.best_backend(&plan) {
        Ok((backend, _)) => backend,
        Err(refusal) => return Ok(format!("skipped on {}: {refusal}", server.program)),
    };
    let (runs, server) = match backend.kind() {
        BackendKind::WallClock => (WALL_CLOCK_RUNS, format!("{} (wall clock)", server.program)),
        _ => (VIRTUAL_RUNS, server.program.to_string()),
    };
    let target = &finding.signature;
    if let RunBackend::VirtualTime(servers) = backend
        && (target.invariant.property().is_some() || target.promise().is_some())
    {
        return Ok(match FuzzedServer::new(servers.clone()).reproductions(&plan, target, runs) {
            Ok(seen) => describe_count(seen, runs, &server),
            Err(error) => format!("skipped on {server}: {error}"),
        });
    }
    // The exact safety checks need the internal state of the nodes, so compare their symptoms.
    let experiment = Experiment {
        plan: &plan,
        real: Sample { threads: NonZeroUsize::MIN, ..Sample::new(backend, plan.header.seed, runs) },
        reference: Sample::new(RunBackend::Model, Seed(1), SEEDS),
    };
    Ok(match experiment.sightings(finding.signature.invariant) {
        Ok(RealReproduction::Seen(seen, runs)) => describe_count(seen, runs, &server),
        Ok(RealReproduction::EndedAlike(alike, runs)) => {
            format!("same final state as the simulator on {server} in {alike} of {runs} runs")
        }
        Ok(RealReproduction::TooRare(seeds)) => {
            format!("skipped on {server}: only {seeds} of {SEEDS} seeds trigger the violation")
        }
        Ok(RealReproduction::NoSign) => {
            format!("skipped on {server}: the violation has no visible symptom in replies or logs")
        }
        // Report the error and continue with the other findings.
        Err(error) => format!("skipped on {server}: {error}"),
    })
}

fn describe_count(seen: usize, runs: usize, server: &str) -> String {
    match seen {
        0 => format!("not reproduced on {server} in {runs} runs"),
        _ => format!("reproduced on {server} in {seen} of {runs} runs"),
    }
}
