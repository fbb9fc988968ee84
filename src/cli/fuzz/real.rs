//! Findings on real servers: whether what breaks in the simulator breaks there, too.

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
use sim_tools::report::fuzz::folder_name;
use sim_tools::verify::{Sightings, Verification, impossible};

/// How many findings are tried at once: real servers mostly wait.
const AT_ONCE: usize = 6;
/// With how many seeds each is simulated, to know what it looks like.
const SEEDS: u64 = 400;
/// How often each is tried on a server: what is broken may be a race.
const RUNS: usize = 3;

/// The servers on which findings are tried.
pub(super) fn servers(args: &SearchArgs) -> CliResult<Vec<ServerProgram>> {
    let ask = |path| ServerProgram::ask(path).map_err(CliError::from);
    args.server.iter().map(|path| ask(path)).collect()
}

/// Tries findings on real servers, and writes into their scenarios where they were seen.
pub(super) fn try_all(
    servers: &[ServerProgram],
    findings: &[Finding],
    folder: &Folder,
    out: &mut dyn io::Write,
) -> CliResult<()> {
    let of = several(findings.len(), "finding");
    let progress = Progress::start(move |done| format!("{done} of {of} tried on real servers"));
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
        // A panic is our own bug, and is shown by the thread.
        let said =
            threads.into_iter().map(|thread| thread.join().unwrap_or_else(|_| Ok(Vec::new())));
        said.collect::<CliResult<Vec<_>>>()
    })?
    .concat();
    drop(progress);
    said.sort_by_key(|(number, _)| *number);
    writeln!(out, "\non real servers")?;
    for (number, seen) in said {
        let name = folder_name(&findings[number]);
        folder.remark(&name, &format!("# Real servers: {}\n", seen.join("; ")))?;
        writeln!(out, "  {name}: {}", seen.join("; "))?;
    }
    Ok(())
}

/// Whether a server does what the simulated ones do that break the invariant.
fn seen(finding: &Finding, server: &ServerProgram) -> CliResult<String> {
    let mut plan = trial::load(&finding.shrunk.file).map_err(CliError::Rejected)?;
    plan.steps.retain(|planned| !matches!(planned.step, Step::ExpectInvariants(_)));
    if let Some(why) = impossible(&plan).first() {
        return Ok(format!("not tried on {server}, as {}", why.message));
    }
    let Some(client) = server.client() else {
        return Ok(format!("not tried on {server}, as there is no redis-cli beside it"));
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
        Ok(Sightings::Seen(0, runs)) => format!("not seen on {server} in {runs} runs"),
        Ok(Sightings::Seen(seen, runs)) => format!("seen on {server} in {seen} of {runs} runs"),
        Ok(Sightings::EndedAlike(alike, runs)) => {
            format!("ended as in the simulator on {server} in {alike} of {runs} runs")
        }
        Ok(Sightings::TooRare(seeds)) => {
            format!("not tried on {server}, as only {seeds} of {SEEDS} seeds break it")
        }
        Ok(Sightings::NoSign) => {
            format!("not tried on {server}, as nodes say the same if the invariant holds")
        }
        // The others are tried all the same.
        Err(error) => format!("not tried on {server}: {error}"),
    })
}
