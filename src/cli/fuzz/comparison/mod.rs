//! `sim fuzz --baseline`: decides whether a build fails where another one does not.

mod output;
mod suite;

use std::io;
use std::ops::RangeInclusive;
use std::path::Path;

use crate::cli::args::{ComparisonStage, SearchArgs};
use crate::cli::error::{CliError, CliResult, ExitStatus};
use crate::cli::fuzz::comparison::output::{ComparisonOutput, StagePrinter};
use crate::cli::fuzz::{
    INCOMPLETE_EXIT_CODE, NOT_STARTED, on_server, parse_time_limit, show, status,
};
use crate::cli::progress::Progress;
use crate::cli::signal::Signals;
use crate::cli::{input, jobs};
use sim_fuzz::{
    Build, BuildPair, Campaign, ComparisonRun, ComparisonVerdict, InconclusiveReason, SearchStages,
};
use sim_scenario::units::plural;

/// The number of generated test cases if neither `--seeds` nor `--for` is given.
const DEFAULT_CASES: u64 = 100;
/// The value of `--baseline` that selects the model.
const MODEL: &str = "model";

pub(super) fn run(
    args: &SearchArgs,
    new_path: &Path,
    baseline_path: &Path,
    out: &mut dyn io::Write,
) -> CliResult {
    let limit = args.time.as_deref().map(parse_time_limit).transpose()?;
    let signals = Signals::watch();
    let (builds, campaign) = signals.abort_during(NOT_STARTED, || {
        let builds = probe(new_path, baseline_path)?;
        let campaign = super::campaign(args, builds.new.server())?;
        Ok((builds, campaign))
    })?;
    let stages = search_stages(args, &builds, &campaign)?;
    let suite = signals.abort_during(NOT_STARTED, || suite::load(args, &builds))?;
    show::note_unsaved_input(args);

    let compares_behaviour =
        builds.is_same_series() && (!suite.cases.is_empty() || !is_customised(args));
    if args.comparison.failures_only && !compares_behaviour {
        input::warn(
            "`--failures-only` has no effect, because this run compares only failures anyway",
        );
    }

    let mut run = ComparisonRun::start(&builds, jobs::pool(&args.jobs)?, limit, signals.token());
    let mut output =
        ComparisonOutput::open(args, &campaign, &builds, [new_path, baseline_path], out)?;

    let total = plural(suite.cases.len(), "scenario");
    let progress = Progress::start_logged(move |done| format!("{done} of {total}"));
    run.run_suite(suite, &mut StagePrinter { output: &mut output, progress })?;
    let mut stage = "the suite";
    if args.comparison.only != Some(ComparisonStage::Suite) && signals.caught().is_none() {
        stage = "the search";
        let progress = Progress::start_logged(|done| plural(done as usize, "test case"));
        run.search(stages, seeds(args), &mut StagePrinter { output: &mut output, progress })?;
    }

    let signal = signals.caught();
    run.results.is_interrupted = signal.is_some();
    output.finish(&run.results, run.elapsed())?;
    out.flush()?;
    if let Some(signal) = signal {
        let message = format!("comparison stopped by {}: {stage} is unfinished", signal.name());
        return Err(signal.error(message, ""));
    }
    if let Some(signal) = signals.release() {
        return Err(status::late_signal(signal));
    }
    exit_status(run.results.verdict())
}

fn probe(new_path: &Path, baseline_path: &Path) -> CliResult<BuildPair> {
    let new = Build::Server(on_server::probe_program(new_path)?);
    let baseline = if baseline_path.as_os_str() == MODEL {
        Build::Model(new.version())
    } else {
        Build::Server(on_server::probe_program(baseline_path)?)
    };
    Ok(BuildPair { new, baseline })
}

fn search_stages<'a>(
    args: &SearchArgs,
    builds: &BuildPair,
    campaign: &'a Campaign,
) -> CliResult<SearchStages<'a>> {
    // Random scenarios have their own clusters and faults.
    let compares_outcomes =
        builds.is_same_series() && !is_customised(args) && !args.comparison.failures_only;
    if args.comparison.only != Some(ComparisonStage::Outcomes) {
        return Ok(SearchStages { fault_campaign: Some(campaign), compares_outcomes });
    }

    if !builds.is_same_series() {
        let message = "`--only outcomes` needs two programs of the same release series";
        return Err(CliError::usage(
            message,
            "to compare with the model, use `sim verify --random`",
        ));
    }
    if !compares_outcomes {
        let message = "`--only outcomes` cannot be used with a base scenario, `--profile` or `--failures-only`";
        return Err(CliError::usage(message, "remove one of the options"));
    }
    Ok(SearchStages { fault_campaign: None, compares_outcomes })
}

fn is_customised(args: &SearchArgs) -> bool {
    args.scenario.is_some() || args.profile_name() != "default"
}

fn seeds(args: &SearchArgs) -> RangeInclusive<u64> {
    match args.seeds {
        Some(seeds) => seeds.first().0..=seeds.last().0,
        None if args.time.is_some() => 0..=u64::MAX,
        None => 0..=DEFAULT_CASES - 1,
    }
}

fn exit_status(verdict: ComparisonVerdict) -> CliResult {
    let reason = match verdict {
        ComparisonVerdict::Regression => return Ok(ExitStatus::Failure),
        ComparisonVerdict::Unconfirmed | ComparisonVerdict::NoneFound => {
            return Ok(ExitStatus::Success);
        }
        ComparisonVerdict::Inconclusive(reason) => reason,
    };
    let hint = match reason {
        InconclusiveReason::Interrupted | InconclusiveReason::UnfinishedSuite => {
            "allow more time with `--for`"
        }
        _ => "replay any failures that the report lists, or allow more time with `--for`",
    };
    Err(CliError::Partial {
        message: reason.to_string(),
        hint: hint.to_owned(),
        exit_code: INCOMPLETE_EXIT_CODE,
    })
}
