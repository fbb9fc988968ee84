//! Replays findings on real servers to check that they reproduce outside the simulator.

use std::collections::BTreeMap;
use std::io;
use std::num::NonZeroUsize;
use std::sync::atomic::{AtomicUsize, Ordering};

use crate::cli::args::SearchArgs;
use crate::cli::error::{CliError, CliResult};
use crate::cli::progress::Progress;
use sim_core::Seed;
use sim_fuzz::driver::directory::CampaignDir;
use sim_fuzz::{Finding, FuzzedServer, trial};
use sim_scenario::units::plural;
use sim_servers::comparison::{
    BackendKind, ComparisonSetup, RealReproduction, RealServer, RunBackend, Sample,
    skip_model_only_parts,
};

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
    args.server.iter().map(|path| RealServer::probe(path, None).map_err(CliError::from)).collect()
}

/// Replays each finding on each server and records the outcome in the finding's scenario file.
pub(super) fn replay_all(
    servers: &[RealServer],
    findings: &[Finding],
    dir: &CampaignDir,
    out: &mut dyn io::Write,
) -> CliResult<()> {
    let outcomes = replay_in_parallel(servers, findings)?;

    writeln!(out, "\non real servers")?;
    for (index, outcome) in outcomes {
        let name = dir.finding_name(&findings[index], findings);
        dir.annotate(&name, &format!("# Real servers: {outcome}\n"))?;
        writeln!(out, "  {name}: {outcome}")?;
    }
    Ok(())
}

/// Returns the outcome of each finding, keyed by its index.
fn replay_in_parallel(
    servers: &[RealServer],
    findings: &[Finding],
) -> CliResult<BTreeMap<usize, String>> {
    let total = plural(findings.len(), "finding");
    let progress =
        Progress::start(move |done| format!("{done} of {total} replayed on real servers"));

    // Each worker claims the next finding until none is left.
    let next_index = AtomicUsize::new(0);
    let worker = || -> CliResult<Vec<(usize, String)>> {
        let mut outcomes = Vec::new();
        loop {
            let index = next_index.fetch_add(1, Ordering::Relaxed);
            let Some(finding) = findings.get(index) else { return Ok(outcomes) };
            outcomes.push((index, replay_on_each(finding, servers)?));
            progress.increment();
        }
    };

    std::thread::scope(|scope| {
        let threads: Vec<_> = (0..CONCURRENCY).map(|_| scope.spawn(worker)).collect();
        let mut outcomes = BTreeMap::new();
        for thread in threads {
            let result = thread.join().unwrap_or_else(|payload| std::panic::resume_unwind(payload));
            outcomes.extend(result?);
        }
        Ok(outcomes)
    })
}

fn replay_on_each(finding: &Finding, servers: &[RealServer]) -> CliResult<String> {
    let mut outcomes = Vec::new();
    for server in servers {
        outcomes.push(replay(finding, server)?);
    }
    Ok(outcomes.join("; "))
}

/// Replays a finding on `server` and describes whether the violation occurred.
fn replay(finding: &Finding, server: &RealServer) -> CliResult<String> {
    let mut plan = trial::load(&finding.shrunk.file).map_err(CliError::InvalidScenario)?;
    skip_model_only_parts(&mut plan);

    let backend = match server.best_backend(&plan) {
        Ok((backend, _)) => backend,
        Err(refusal) => return Ok(format!("skipped on {}: {refusal}", server.program)),
    };
    let (runs, label) = match backend.kind() {
        BackendKind::WallClock => (WALL_CLOCK_RUNS, format!("{} (wall clock)", server.program)),
        _ => (VIRTUAL_RUNS, server.program.to_string()),
    };

    let violation = &finding.signature;
    #[cfg_attr(not(target_os = "linux"), allow(unused, reason = "only Linux has virtual time"))]
    if let RunBackend::VirtualTime(servers) = backend {
        let reproductions =
            FuzzedServer::new(servers.clone()).try_count_reproductions(&plan, violation, runs);
        return Ok(match reproductions {
            Ok(Some(seen)) => describe_count(seen, runs, &label),
            Ok(None) => format!("not seen on {label} in {runs} runs, but not fully checked"),
            Err(error) => format!("skipped on {label}: {error}"),
        });
    }

    // Invariants are not checked on the wall clock, so compare their symptoms.
    let setup = ComparisonSetup {
        plan: &plan,
        real: Sample { threads: NonZeroUsize::MIN, ..Sample::new(backend, plan.header.seed, runs) },
        reference: Sample::new(RunBackend::Model, Seed(1), SEEDS),
    };
    Ok(match setup.estimate_violations(violation.invariant) {
        Ok(reproduction) => describe_symptoms(reproduction, &label),
        // Report the error and continue with the other findings.
        Err(error) => format!("skipped on {label}: {error}"),
    })
}

fn describe_symptoms(reproduction: RealReproduction, server: &str) -> String {
    match reproduction {
        RealReproduction::Observed(seen, runs) => describe_count(seen, runs, server),
        RealReproduction::NoBaseline(matching_runs, runs) => {
            format!(
                "same final state as the simulator on {server} in {matching_runs} of {runs} runs"
            )
        }
        RealReproduction::TooRare(seeds) => {
            format!("skipped on {server}: only {seeds} of {SEEDS} seeds trigger the violation")
        }
        RealReproduction::NoSymptom => {
            format!("skipped on {server}: the violation has no visible symptom in replies or logs")
        }
    }
}

fn describe_count(seen: usize, runs: usize, server: &str) -> String {
    match seen {
        0 => format!("not reproduced on {server} in {runs} runs"),
        _ => format!("reproduced on {server} in {seen} of {runs} runs"),
    }
}
