//! `sim tradeoff`: measures detection time and false failovers for several node timeouts.

mod plot;
mod report;

use std::io;

use crate::cli::args::{TradeoffArgs, TradeoffFormat};
use crate::cli::error::{CliError, CliResult, ExitStatus};
use crate::cli::progress::{Progress, note_slow_build_for};
use crate::cli::tradeoff::report::TradeoffReport;
use crate::cli::{jobs, versions};
use crate::tradeoff::{
    DEFAULT_TIMEOUTS, TradeoffCase, TradeoffError, TradeoffPoint, TradeoffSample,
};
use sim_analysis::sweep::{NoThreads, run_in_parallel};
use sim_core::{Seed, Span, Version};

const TIMEOUTS_MAX: usize = 30;

/// Runs `sim tradeoff`, which measures detection time and false failovers for each node timeout.
pub(super) fn run(args: &TradeoffArgs, out: &mut dyn io::Write) -> CliResult {
    let requested_version = args.version.as_deref().map(versions::named).transpose()?;
    let version = requested_version.map(|(name, _)| name);
    let mut cases = Vec::new();
    for timeout in timeouts(args)? {
        cases.push(TradeoffCase::new(timeout, args.jitter, args.pause, version)?);
    }

    if let Some(run) = args.print_scenario {
        let [case] = cases.as_slice() else {
            let message = "`--print-scenario` needs exactly one timeout";
            return Err(CliError::usage(message, "for example, use `--timeouts 2s`"));
        };
        write!(out, "{}", case.scenario(run, Seed(args.seed.into())))?;
        return Ok(ExitStatus::Success);
    }

    let samples = measure(args, &cases)?;
    let samples_by_case = cases.iter().zip(samples.chunks(args.runs as usize));
    let points: Vec<_> =
        samples_by_case.map(|(case, samples)| TradeoffPoint::of(case, samples)).collect();

    let server = requested_version.map_or_else(Version::default, |(_, version)| version).title();
    let report = TradeoffReport { args, version, server, points: &points, samples: &samples };
    match args.format {
        TradeoffFormat::Text => report.text(out)?,
        TradeoffFormat::Csv => report.csv(out)?,
        TradeoffFormat::Json => report.json(out)?,
    }
    Ok(ExitStatus::Success)
}

/// Returns the distinct timeouts in ascending order.
fn timeouts(args: &TradeoffArgs) -> CliResult<Vec<Span>> {
    let mut timeouts =
        if args.timeouts.is_empty() { DEFAULT_TIMEOUTS.to_vec() } else { args.timeouts.clone() };
    timeouts.sort_unstable();
    timeouts.dedup();
    if timeouts.len() > TIMEOUTS_MAX {
        let hint = format!("`--timeouts` accepts at most {TIMEOUTS_MAX} values");
        return Err(CliError::Usage { message: "too many timeouts".to_owned(), hint });
    }
    Ok(timeouts)
}

/// Returns the samples, ordered by timeout and then by seed.
fn measure(args: &TradeoffArgs, cases: &[TradeoffCase]) -> CliResult<Vec<TradeoffSample>> {
    let runs = args.runs as usize;
    let total = cases.len() * runs;
    note_slow_build_for(total);
    let progress = Progress::start(move |done| format!("{done} of {total} runs"));

    run_in_parallel(total, jobs::count(&args.jobs), &|index: usize| {
        let case = &cases[index / runs];
        let seed = Seed(u64::from(args.seed) + (index % runs) as u64);
        let sample = case.sample(seed)?;
        progress.increment();
        Ok(Some(sample))
    })
}

impl From<TradeoffError> for CliError {
    fn from(error: TradeoffError) -> CliError {
        CliError::usage(error.to_string(), "")
    }
}

impl From<NoThreads> for CliError {
    fn from(error: NoThreads) -> CliError {
        jobs::thread_spawn_error(error)
    }
}
