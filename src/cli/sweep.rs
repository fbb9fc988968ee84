//! `sim sweep`: runs a scenario with many seeds and reports statistics.

use std::io;
use std::num::NonZeroUsize;

use crate::cli::args::{SweepArgs, SweepFormat, version_key};
use crate::cli::error::{CliError, CliResult, ExitStatus, print_error, print_failure};
use crate::cli::input::note;
use crate::cli::jobs;
use crate::cli::load::{load, text};
use crate::cli::output::{OutputFile, OutputKind};
use crate::cli::progress::{Progress, note_slow_build_for};
use crate::cli::servers::{RealServers, replay_command, run_error};
use crate::cli::signal::Signals;
use crate::cli::vary::{varied, without_each};
use crate::cli::versions::keep_only_invariant_checks;
use sim_runner::report::sweep::{SweepReport, VariedCase, VariedReport};
use sim_runner::runner::record::Ending;
use sim_runner::story::narration::count;
use sim_runner::sweep::{BadMeasure, Measure, Results, Seeds, Sweep};
use sim_scenario::plan::{Plan, PlannedStep};
use sim_scenario::step::Step;
use sim_servers::real_runner::{self, RunError, SweepError, unobservable};
use sim_store::rng::Seed;
use sim_store::rules::Rule;

/// `--output` may overwrite the result of an earlier sweep, in any format.
const SWEEPS: OutputKind = OutputKind { name: "the result of a sweep", matches: is_result };

pub(super) fn run(args: &SweepArgs, out: &mut dyn io::Write, err: &mut dyn io::Write) -> CliResult {
    reject_ignored_overrides(args)?;
    let comparison = comparison(args)?;
    let real = args.servers.probe()?;
    let real = real.as_ref();
    let settings = || comparison.cases.iter().map(|(_, set)| set);
    let cases = settings().map(|set| {
        let mut plan = match real {
            Some(real) => real.load_text(&args.file, &text(&args.file)?, set)?,
            None => load(&args.file, set)?,
        };
        let measures = measures(args, &plan)?;
        if measures.is_empty() {
            keep_only_invariant_checks(&mut plan);
        }
        Ok((plan, measures))
    });
    let cases: Vec<(Plan, Vec<Measure>)> = cases.collect::<CliResult<_>>()?;
    let output = args.output.as_ref().map(|path| OutputFile::at(path, SWEEPS));
    let output = output.transpose()?;
    let signals = Signals::watch();
    let results = cases.iter().zip(settings()).map(|((plan, measures), set)| {
        let sweep = Sweep { plan, measures, seeds: args.seeds };
        run_sweep(&sweep, jobs::count(&args.jobs), &signals, &ReplayOptions { args, real, set })
    });
    let mut results: Vec<Results> = results.collect::<Result<_, _>>()?;
    let (done, all): (usize, usize) =
        (results.iter().map(|it| it.runs.len()).sum(), args.seeds.count() * cases.len());
    let seeds = keep_complete(&mut results, args.seeds);
    // Never overwrite an earlier result with a partial one.
    let kept = output.as_ref().is_some_and(|output| done < all && output.has_previous());
    if let Some(seeds) = seeds {
        let title = &cases[0].0.header.title;
        match output.filter(|_| !kept) {
            Some(output) => {
                output.write(|file| print(args, &comparison, title, seeds, &results, file))?
            }
            None => print(args, &comparison, title, seeds, &results, out)?,
        }
        out.flush()?;
    }
    // With `--without-each`, most cases fail in the same way, so only print the first failure. The
    // table already shows the failure counts.
    let reported = if args.without_each { 1 } else { cases.len() };
    for (((plan, _), set), results) in cases.iter().zip(settings()).zip(&results).take(reported) {
        print_failures(&ReplayOptions { args, real, set }, plan, results, err);
    }
    if let Some(signal) = signals.caught().filter(|_| done < all) {
        let what = if comparison.cases.len() > 1 { "runs" } else { "seeds" };
        let message = format!("interrupted after {} of {} {what}", count(done), count(all));
        let hint = if kept { "the output file was left unchanged" } else { "" };
        return Err(CliError::Partial(message, hint.to_owned(), signal.exit_code()));
    }
    Ok(results
        .iter()
        .map(outcome)
        .filter(|it| *it != ExitStatus::Success)
        .min()
        .unwrap_or(ExitStatus::Success))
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
fn keep_complete(results: &mut Vec<Results>, seeds: Seeds) -> Option<Seeds> {
    let complete = results.iter().take_while(|it| it.runs.len() == seeds.count()).count();
    results.truncate(complete.max(1));
    seeds.first_few(results.first()?.runs.len())
}

/// The key being varied, with a value and a list of overrides for each sweep.
struct Comparison {
    key: String,
    cases: Vec<(String, Vec<String>)>,
}

/// Returns one case for each value of `--vary`, or for each rule disabled by `--without-each`.
fn comparison(args: &SweepArgs) -> CliResult<Comparison> {
    let version = args.version.as_deref().map(version_key);
    let set: Vec<String> = args.set.iter().cloned().chain(version).collect();
    let with = |pair: String| set.iter().cloned().chain([pair]).collect::<Vec<String>>();
    if args.without_each {
        let version = load(&args.file, &set)?.version();
        let rule_name = match args.format {
            SweepFormat::Table | SweepFormat::Svg => Rule::display_name,
            SweepFormat::Csv | SweepFormat::Json => Rule::name,
        };
        let left_out =
            without_each(version, rule_name)?.into_iter().map(|(name, rules)| (name, with(rules)));
        let cases = [("all rules".to_owned(), set.clone())].into_iter().chain(left_out).collect();
        return Ok(Comparison { key: "rule".to_owned(), cases });
    }
    let Some(vary) = &args.vary else {
        return Ok(Comparison { key: String::new(), cases: vec![(String::new(), set)] });
    };
    let (key, values) = varied(vary)?;
    let case = |value: &str| (value.to_owned(), with(format!("{key}={value}")));
    Ok(Comparison { key: key.to_owned(), cases: values.into_iter().map(case).collect() })
}

/// Rejects `--set seed=N`, which would be silently ignored in favour of `--seeds`, and the
/// model's version on real servers.
fn reject_ignored_overrides(args: &SweepArgs) -> CliResult<()> {
    for pair in args.set.iter().chain(&args.vary) {
        let (key, value) = pair.split_once('=').unwrap_or((pair, ""));
        let key = key.replace(['"', '\'', ' '], "");
        if key == "cluster.version" && args.servers.is_given() {
            let message = format!("`{pair}` has no effect, because `--server` selects the version");
            return Err(CliError::usage(message, "run one sweep for each program"));
        }
        if key == "seed" {
            let message =
                format!("`--set {pair}` has no effect, because `--seeds` selects the seeds");
            let hint = format!("to run a single seed, use `--seeds {}`", value.trim());
            return Err(CliError::Usage(message, hint));
        }
    }
    Ok(())
}

/// Returns the requested measures. The default is every measure that applies to the scenario.
///
/// The list may be empty if the scenarios check invariants. The sweep then compares their
/// violations instead.
fn measures(args: &SweepArgs, plan: &Plan) -> CliResult<Vec<Measure>> {
    let requested: Result<Vec<Vec<Measure>>, BadMeasure> =
        args.measure.iter().map(|text| Measure::parse_all(text, plan)).collect();
    let requested =
        requested.map_err(|BadMeasure { message, hint }| CliError::Usage(message, hint))?;
    let requested = requested.concat();
    for (at, measure) in requested.iter().enumerate() {
        if requested[..at].contains(measure) {
            let message = format!("measure `{}` is given twice", measure.name);
            return Err(CliError::usage(message, "remove the duplicate"));
        }
    }
    let unavailable = |measure: &Measure| {
        let reason = unobservable(measure, plan).filter(|_| args.servers.is_given())?;
        Some((format!("`{}` cannot be measured on real servers", measure.name), reason))
    };
    if let Some((message, reason)) = requested.iter().find_map(unavailable) {
        return Err(CliError::usage(message, reason));
    }
    if !args.measure.is_empty() {
        return Ok(requested);
    }
    let mut all = Measure::all_of(plan);
    all.retain(|measure| {
        let Some((message, reason)) = unavailable(measure) else { return true };
        note(&format!("{message}: {reason}"));
        false
    });
    let expects = |step: &PlannedStep| matches!(step.step, Step::ExpectInvariants(_));
    let is_compared = args.without_each || args.vary.is_some();
    if all.is_empty() && !(is_compared && plan.steps.iter().any(expects)) {
        let message = "no default measure applies to this scenario".to_owned();
        let hint = "specify one, for example `--measure \"heal -> ok last\"`".to_owned();
        return Err(CliError::Usage(message, hint));
    }
    Ok(all)
}

fn run_sweep(
    sweep: &Sweep<'_>,
    threads: NonZeroUsize,
    signals: &Signals,
    replay: &ReplayOptions<'_>,
) -> CliResult<Results> {
    let all = sweep.seeds.count();
    note_slow_build_for(all);
    let progress = Progress::start(move |done| format!("{done} of {all} runs"));
    let (should_continue, done) = (|| signals.caught().is_none(), || progress.increment());
    let Some(real) = replay.real else {
        return sweep.run_while(threads, &should_continue, &done).map_err(jobs::no_threads);
    };
    let results = real_runner::sweep(sweep, real.servers(), threads, &should_continue, &done);
    results.map_err(|error| match error {
        SweepError::Threads(error) => jobs::no_threads(error),
        SweepError::Run { error: error @ RunError::Refused(_), .. } => run_error(sweep.plan, error),
        SweepError::Run { seed, .. } => CliError::Usage(error.to_string(), replay.hint(seed)),
    })
}

/// The options that repeat a run of a sweep with `sim run`.
struct ReplayOptions<'a> {
    args: &'a SweepArgs,
    real: Option<&'a RealServers>,
    set: &'a [String],
}

impl ReplayOptions<'_> {
    fn hint(&self, seed: Seed) -> String {
        let servers = self.real.map_or("", RealServers::options);
        let command = replay_command(&self.args.file, servers, seed, self.set);
        format!("run `{command}` to reproduce it")
    }
}

fn print(
    args: &SweepArgs,
    comparison: &Comparison,
    title: &str,
    seeds: Seeds,
    results: &[Results],
    out: &mut dyn io::Write,
) -> io::Result<()> {
    let Comparison { key, cases } = comparison;
    if !key.is_empty() {
        let values = cases.iter().map(|(value, _)| value.clone());
        let cases: Vec<VariedCase> = values.zip(results.iter().cloned()).collect();
        let report = VariedReport { title, seeds, key, cases: &cases };
        return match args.format {
            SweepFormat::Table => report.table(out),
            SweepFormat::Csv => report.csv(out),
            SweepFormat::Json => report.json(out),
            SweepFormat::Svg => report.svg(out),
        };
    }
    results.iter().try_for_each(|results| {
        let report = SweepReport { title, seeds, results };
        match args.format {
            SweepFormat::Table => report.table(out),
            SweepFormat::Csv => report.csv(out),
            SweepFormat::Json => report.json(out),
            SweepFormat::Svg => report.svg(out),
        }
    })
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
    let (failed, of, seed) = (results.failures().count(), results.runs.len(), first.seed.0);
    let message = format!("{failed} of {of} runs failed, the first with seed {seed}");
    // If stderr is closed, the exit code still reports the failure.
    let _ = print_error(err, &message, &replay.hint(first.seed));
}

/// Returns the most severe exit status of all runs. A failed assertion is the most severe, followed
/// by a step that could not run and then a timeout.
fn outcome(results: &Results) -> ExitStatus {
    let failures = results.failures().filter(|run| run.ending != Ending::Stopped);
    failures.map(|run| ExitStatus::from(run.ending)).min().unwrap_or(ExitStatus::Success)
}
