//! `sim sweep`: runs a scenario with many seeds and reports statistics.

use std::io;
use std::num::NonZeroUsize;

use crate::cli::args::{SweepArgs, SweepFormat, version_key};
use crate::cli::error::{CliError, CliResult, ExitStatus, print_error, print_failure};
use crate::cli::input::note;
use crate::cli::jobs;
use crate::cli::load::{hide_passwords, load_text, reject_ignored_override, text};
use crate::cli::output::{OutputFile, OutputKind};
use crate::cli::progress::{Progress, note_slow_build_for};
use crate::cli::servers::{RealServers, replay_command, run_error};
use crate::cli::signal::Signals;
use crate::cli::vary::{parse_vary, without_each_rule};
use crate::cli::versions::keep_only_invariant_checks;
use crate::cli::warnings::print_run_notes;
use sim_analysis::report::{SettingSweep, SweepComparisonReport, SweepReport};
use sim_analysis::sweep::{BadMeasure, Measure, Results, Seeds, Sweep};
use sim_core::{Rule, Seed};
use sim_runner::report::count;
use sim_runner::{Ending, FailedStepStats};
use sim_scenario::plan::Plan;
use sim_scenario::step::{Operation, Step};
use sim_servers::virtual_time::{self, RunError, SweepError, unobservable_reason};

/// `--output` may overwrite the result of an earlier sweep, in any format.
const SWEEP_FILES: OutputKind = OutputKind { name: "the result of a sweep", matches: is_result };

/// Runs `sim sweep`. After a signal, it still reports the runs that have finished.
pub(super) fn run(args: &SweepArgs, out: &mut dyn io::Write, err: &mut dyn io::Write) -> CliResult {
    // Check all inputs and the output file before the first run.
    for pair in args.set.iter().chain(&args.vary) {
        reject_ignored_override(pair, Some(args.seeds), &args.servers)?;
    }
    // Standard input cannot be read again for each case.
    let scenario = text(&args.file)?;
    let mut comparison = comparison(args, &scenario)?;
    let scenarios = comparison.hide_passwords(args, &scenario)?;
    let real = args.servers.probe()?;
    let mut sweeps = Vec::new();
    for (scenario, (_, overrides)) in scenarios.iter().zip(&comparison.cases) {
        sweeps.push(LoadedSweep::load(
            scenario,
            ReplayOptions { args, real_servers: real.as_ref(), overrides },
        )?);
    }
    let output = args.output.as_ref().map(|path| OutputFile::at(path, SWEEP_FILES)).transpose()?;

    let signals = Signals::watch();
    let mut results = Vec::new();
    let mut notes = Vec::new();
    for (LoadedSweep { plan, measures, replay }, (value, _)) in sweeps.iter().zip(&comparison.cases)
    {
        let sweep = Sweep { plan, measures, seeds: args.seeds };
        let stats = FailedStepStats::default();
        results.push(run_sweep(&sweep, jobs::count(&args.jobs), &signals, replay, &stats)?);
        let case = if value.is_empty() {
            String::new()
        } else {
            format!("with {} {value}: ", comparison.key)
        };
        notes.extend(stats.notes(plan).into_iter().map(|note| (case.clone(), note)));
    }
    let finished_runs: usize = results.iter().map(|sweep| sweep.runs.len()).sum();
    let total_runs = args.seeds.count() * sweeps.len();
    let is_partial = finished_runs < total_runs;
    let reported_seeds = truncate_to_common_seeds(&mut results, args.seeds);

    // Never overwrite an earlier result with a partial one.
    let keeps_old_file = is_partial && output.as_ref().is_some_and(OutputFile::has_previous);
    if let Some(seeds) = reported_seeds {
        let title = &sweeps[0].plan.header.title;
        if let Some(output) = output
            && !keeps_old_file
        {
            output.write(|file| print(args, &comparison, title, seeds, &results, file))?;
        } else {
            print(args, &comparison, title, seeds, &results, out)?;
        }
        out.flush()?;
    }

    print_failed_steps(&notes, sweeps.len());

    // With `--without-each`, most cases fail in the same way, so only print the first failure. The
    // table already shows the failure counts.
    let sweeps_shown = if args.without_each { 1 } else { sweeps.len() };
    for (sweep, results) in sweeps.iter().zip(&results).take(sweeps_shown) {
        print_failures(&sweep.replay, &sweep.plan, results, err);
    }

    if is_partial && let Some(signal) = signals.caught() {
        let unit = if sweeps.len() > 1 { "runs" } else { "seeds" };
        let message =
            format!("interrupted after {} of {} {unit}", count(finished_runs), count(total_runs));
        let hint = if keeps_old_file { "the output file was left unchanged" } else { "" };
        return Err(CliError::Partial {
            message,
            hint: hint.to_owned(),
            exit_code: signal.exit_code(),
        });
    }
    // Among failures, the lowest exit code is the most severe.
    let failures = results.iter().map(outcome).filter(|status| *status != ExitStatus::Success);
    Ok(failures.min().unwrap_or(ExitStatus::Success))
}

/// Prints each note once. It names its cases, unless all `cases` have it.
fn print_failed_steps(notes: &[(String, String)], cases: usize) {
    let is_common =
        |note: &String| notes.iter().filter(|(_, other)| other == note).count() == cases;
    let labelled = notes
        .iter()
        .map(|(case, note)| if is_common(note) { note.clone() } else { format!("{case}{note}") });
    print_run_notes(&Vec::from_iter(labelled));
}

/// One case of a [`SweepComparison`], ready to run.
struct LoadedSweep<'a> {
    plan: Plan,
    measures: Vec<Measure>,
    replay: ReplayOptions<'a>,
}

impl<'a> LoadedSweep<'a> {
    fn load(scenario: &[u8], replay: ReplayOptions<'a>) -> CliResult<LoadedSweep<'a>> {
        let ReplayOptions { args, real_servers, overrides } = replay;
        let mut plan = match real_servers {
            Some(real) => real.load_text(&args.file, scenario, overrides)?,
            None => load_text(&args.file, scenario, overrides)?,
        };

        let measures = measures(args, &plan)?;
        if measures.is_empty() {
            keep_only_invariant_checks(&mut plan);
        }
        Ok(LoadedSweep { plan, measures, replay })
    }
}

/// Returns true if the text looks like the output of a sweep: a table, CSV, JSON or SVG.
fn is_result(head: &str) -> bool {
    let first = head.lines().next().unwrap_or_default();
    first.contains("row,seed,ending")
        || (first.starts_with("{\"v\":") && first.contains("\"type\":\"sweep\""))
        || first.starts_with("<svg ")
        || head.lines().any(|line| line.contains("median") && line.contains("p90"))
}

/// Truncates the results so that all remaining sweeps cover the same seeds, and returns those
/// seeds.
///
/// After an interruption, incomplete sweeps are dropped. If even the first sweep is incomplete, its
/// finished runs are kept.
fn truncate_to_common_seeds(results: &mut Vec<Results>, seeds: Seeds) -> Option<Seeds> {
    let complete = results.iter().take_while(|sweep| sweep.runs.len() == seeds.count()).count();
    results.truncate(complete.max(1));
    seeds.first_few(results.first()?.runs.len())
}

/// The key being varied, with a value and a list of overrides for each sweep.
struct SweepComparison {
    key: String,
    cases: Vec<(String, Vec<String>)>,
}

impl SweepComparison {
    /// Replaces the passwords in the values and overrides. Returns the scenario of each case, with
    /// the matching stand-ins.
    fn hide_passwords(&mut self, args: &SweepArgs, scenario: &[u8]) -> CliResult<Vec<Vec<u8>>> {
        let mut scenarios = Vec::new();
        for (value, overrides) in &mut self.cases {
            let hidden = hide_passwords(&args.file, scenario, overrides)?;
            scenarios.push(hidden.text);
            *overrides = hidden.overrides;

            let varied = overrides.last().filter(|_| args.vary.is_some());
            if let Some((_, hidden_value)) = varied.and_then(|pair| pair.split_once('=')) {
                hidden_value.clone_into(value);
            }
        }
        Ok(scenarios)
    }
}

/// Returns one case for each value of `--vary`, or for each rule disabled by `--without-each`.
fn comparison(args: &SweepArgs, scenario: &[u8]) -> CliResult<SweepComparison> {
    let mut common = args.set.clone();
    common.extend(args.version.as_deref().map(version_key));

    if args.without_each {
        let version = load_text(&args.file, scenario, &common)?.version();
        let rule_name = match args.format() {
            SweepFormat::Table | SweepFormat::Svg => Rule::display_name,
            SweepFormat::Csv | SweepFormat::Json => Rule::name,
        };
        let mut cases = vec![("all rules".to_owned(), common.clone())];
        for (label, rules) in without_each_rule(version, rule_name)? {
            cases.push((label, with_override(&common, rules)));
        }
        return Ok(SweepComparison { key: "rule".to_owned(), cases });
    }

    if let Some(vary) = &args.vary {
        let (key, values) = parse_vary(vary)?;
        let mut cases = Vec::new();
        for value in values {
            cases.push((value.to_owned(), with_override(&common, format!("{key}={value}"))));
        }
        return Ok(SweepComparison { key: key.to_owned(), cases });
    }

    // A plain sweep is a single case without a name.
    Ok(SweepComparison { key: String::new(), cases: vec![(String::new(), common)] })
}

fn with_override(common: &[String], extra: String) -> Vec<String> {
    [common, &[extra]].concat()
}

/// Returns the requested measures. The default is every measure that applies to the scenario.
///
/// The list may be empty if the scenarios check invariants. The sweep then compares their
/// violations instead.
fn measures(args: &SweepArgs, plan: &Plan) -> CliResult<Vec<Measure>> {
    if !args.measure.is_empty() {
        return requested_measures(args, plan);
    }

    let is_comparison = args.without_each || args.vary.is_some();
    let compares_violations = is_comparison
        && plan.steps.iter().any(|planned| matches!(planned.step, Step::ExpectInvariants(_)));
    let mut defaults = Measure::all_of(plan);
    if !compares_violations {
        defaults.extend(Measure::for_other_fault(plan));
    }
    // This measure comes last, because the values in JSON and CSV are identified by position.
    if !compares_violations && !args.servers.is_given() {
        defaults.extend(Measure::for_next_ping(plan));
    }

    let mut measures = Vec::new();
    for measure in defaults {
        if args.servers.is_given()
            && let Some(reason) = unobservable_reason(&measure, plan)
        {
            note(&format!("{}: {reason}", unmeasurable_message(&measure)));
        } else {
            measures.push(measure);
        }
    }

    if measures.is_empty() && !compares_violations {
        let hint = format!("specify one, for example `--measure {}`", example_measure(plan));
        return Err(CliError::usage("no default measure applies to this scenario", &hint));
    }
    Ok(measures)
}

/// Returns a measure that applies to a scenario without faults, quoted for a shell.
fn example_measure(plan: &Plan) -> String {
    const HANDOVER_MEASURE: &str = "command -> promotion";

    let has_failover = plan.steps.iter().any(|planned| planned.step.performs(Operation::Failover));
    if has_failover && Measure::parse(HANDOVER_MEASURE, plan).is_ok() {
        return format!("\"{HANDOVER_MEASURE}\"");
    }
    "slot-seconds".to_owned()
}

/// Parses and validates `--measure`.
fn requested_measures(args: &SweepArgs, plan: &Plan) -> CliResult<Vec<Measure>> {
    let mut measures = Vec::new();
    for text in &args.measure {
        match Measure::parse_all(text, plan) {
            Ok(parsed) => measures.extend(parsed),
            Err(BadMeasure { message, hint }) => return Err(CliError::Usage { message, hint }),
        }
    }

    for (index, measure) in measures.iter().enumerate() {
        if measures[..index].contains(measure) {
            let message = format!("measure `{}` is given twice", measure.name);
            return Err(CliError::usage(message, "remove the duplicate"));
        }
    }

    if args.servers.is_given() {
        for measure in &measures {
            if let Some(reason) = unobservable_reason(measure, plan) {
                return Err(CliError::usage(unmeasurable_message(measure), reason));
            }
        }
    }
    Ok(measures)
}

fn unmeasurable_message(measure: &Measure) -> String {
    format!("`{}` cannot be measured on real servers", measure.name)
}

/// Runs one sweep on the model or on real servers, until it is complete or a signal arrives.
fn run_sweep(
    sweep: &Sweep<'_>,
    threads: NonZeroUsize,
    signals: &Signals,
    replay: &ReplayOptions<'_>,
    stats: &FailedStepStats,
) -> CliResult<Results> {
    let total = sweep.seeds.count();
    note_slow_build_for(total);
    let progress = Progress::start(move |done| format!("{done} of {total} runs"));
    let token = signals.token();
    let after_run = || progress.increment();

    let Some(real) = replay.real_servers else {
        let should_continue = || !token.is_cancelled();
        return sweep
            .run_counting_failures(threads, &should_continue, &after_run, Some(stats))
            .map_err(jobs::thread_spawn_error);
    };

    let results = virtual_time::sweep_counting_failures(
        sweep,
        real.servers(),
        threads,
        &token,
        &after_run,
        stats,
    );
    results.map_err(|error| match error {
        SweepError::ThreadPool(error) => jobs::thread_spawn_error(error),
        SweepError::Run { error: error @ RunError::Unsupported(_), .. } => {
            run_error(sweep.plan, error)
        }
        SweepError::Run { error, .. } if error.is_host_problem() => run_error(sweep.plan, error),
        SweepError::Run { seed, .. } => {
            CliError::Usage { message: error.to_string(), hint: replay.hint(seed) }
        }
    })
}

/// The options that repeat a run of a sweep with `sim run`.
struct ReplayOptions<'a> {
    args: &'a SweepArgs,
    real_servers: Option<&'a RealServers>,
    overrides: &'a [String],
}

impl ReplayOptions<'_> {
    fn hint(&self, seed: Seed) -> String {
        let servers = self.real_servers.map_or("", RealServers::options);
        let command = replay_command(&self.args.file, servers, seed, self.overrides);
        format!("run `{command}` to reproduce it")
    }
}

/// Prints a comparison if a key was varied, and the report of the single sweep otherwise.
fn print(
    args: &SweepArgs,
    comparison: &SweepComparison,
    title: &str,
    seeds: Seeds,
    results: &[Results],
    out: &mut dyn io::Write,
) -> io::Result<()> {
    let SweepComparison { key, cases } = comparison;
    let is_varied = !key.is_empty();
    if is_varied {
        let values = cases.iter().map(|(value, _)| value.clone());
        let cases: Vec<SettingSweep> = values.zip(results.iter().cloned()).collect();
        let report = SweepComparisonReport { title, seeds, key, cases: &cases };
        return match args.format() {
            SweepFormat::Table => report.table(out),
            SweepFormat::Csv => report.csv(out),
            SweepFormat::Json => report.json(out),
            SweepFormat::Svg => report.svg(out),
        };
    }

    let Some(results) = results.first() else { return Ok(()) };
    let report = SweepReport { title, seeds, results };
    match args.format() {
        SweepFormat::Table => report.table(out),
        SweepFormat::Csv => report.csv(out),
        SweepFormat::Json => report.json(out),
        SweepFormat::Svg => report.svg(out),
    }
}

/// Prints the first failed run and the command that reproduces it.
fn print_failures(
    replay: &ReplayOptions<'_>,
    plan: &Plan,
    results: &Results,
    err: &mut dyn io::Write,
) {
    let Some(first) = results.failures().next() else { return };
    if let Some(failure) = &first.failure {
        print_failure(err, plan, failure);
    }

    let failed = results.failures().count();
    let total = results.runs.len();
    let message = format!("{failed} of {total} runs failed, the first with seed {}", first.seed.0);
    // If stderr is closed, the exit code still reports the failure.
    let _ = print_error(err, &message, &replay.hint(first.seed));
}

/// Returns the most severe exit status of all runs. A failed assertion is the most severe, followed
/// by a step that could not run and then a timeout.
fn outcome(results: &Results) -> ExitStatus {
    let failures = results.failures().filter(|run| run.ending != Ending::Stopped);
    failures.map(|run| ExitStatus::from(run.ending)).min().unwrap_or(ExitStatus::Success)
}
