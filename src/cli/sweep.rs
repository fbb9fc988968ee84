//! `sim sweep`: a scenario under many seeds, and what that came to.

use std::io;
use std::num::NonZeroUsize;

use crate::cli::args::{SweepArgs, SweepFormat, version_key};
use crate::cli::error::{CliError, CliResult, ExitStatus, say, show};
use crate::cli::jobs;
use crate::cli::load::load;
use crate::cli::output::{OutputFile, OutputKind};
use crate::cli::progress::Progress;
use crate::cli::signal::Signals;
use crate::cli::vary::{varied, without_each};
use crate::cli::versions::judge_by_invariants;
use sim_runner::report::sweep::{SweepReport, VariedCase, VariedReport};
use sim_runner::runner::record::Ending;
use sim_runner::story::telling::count;
use sim_runner::sweep::{BadMeasure, Measure, Results, Seeds, Sweep};
use sim_scenario::plan::{Plan, PlannedStep};
use sim_scenario::step::Step;

/// What `--output` may replace: what a sweep has written, in whatever form.
const SWEEPS: OutputKind = OutputKind { name: "the result of a sweep", matches: is_result };

pub(super) fn run(args: &SweepArgs, out: &mut dyn io::Write, err: &mut dyn io::Write) -> CliResult {
    seeds_are_said_once(args)?;
    let comparison = comparison(args)?;
    let settings = || comparison.cases.iter().map(|(_, set)| set);
    let cases = settings().map(|set| {
        let mut plan = load(&args.file, set)?;
        let measures = measures(args, &plan)?;
        if measures.is_empty() {
            judge_by_invariants(&mut plan);
        }
        Ok((plan, measures))
    });
    let cases: Vec<(Plan, Vec<Measure>)> = cases.collect::<CliResult<_>>()?;
    let output = args.output.as_ref().map(|path| OutputFile::at(path, SWEEPS));
    let output = output.transpose()?;
    let signals = Signals::watch();
    let results = cases.iter().map(|(plan, measures)| {
        let sweep = Sweep { plan, measures, seeds: args.seeds };
        carry_out(&sweep, jobs::count(&args.jobs), &signals)
    });
    let mut results: Vec<Results> = results.collect::<Result<_, _>>()?;
    let (done, all): (usize, usize) =
        (results.iter().map(|it| it.runs.len()).sum(), args.seeds.count() * cases.len());
    let seeds = whole_part(&mut results, args.seeds);
    // Half a result replaces no whole one.
    let kept = output.as_ref().is_some_and(|output| done < all && output.has_earlier());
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
    // Without one rule or the other much the same goes wrong. The table counts it.
    let told = if args.without_each { 1 } else { cases.len() };
    for (((plan, _), set), results) in cases.iter().zip(settings()).zip(&results).take(told) {
        tell_failures(args, set, plan, results, err);
    }
    if let Some(signal) = signals.caught().filter(|_| done < all) {
        let what = if comparison.cases.len() > 1 { "runs" } else { "seeds" };
        let message = format!("interrupted after {} of {} {what}", count(done), count(all));
        let hint = if kept { "the file is left as it was" } else { "" };
        return Err(CliError::Partial(message, hint.to_owned(), signal.exit_code()));
    }
    Ok(results
        .iter()
        .map(outcome)
        .filter(|it| *it != ExitStatus::Fine)
        .min()
        .unwrap_or(ExitStatus::Fine))
}

/// Whether a file begins as a table, CSV, JSON or picture of a sweep does.
fn is_result(head: &str) -> bool {
    let first = head.lines().next().unwrap_or_default();
    first.contains("row,seed,ending")
        || (first.starts_with("{\"v\":") && first.contains("\"type\":\"sweep\""))
        || first.starts_with("<svg ")
        || head.lines().any(|line| line.contains("median") && line.contains("p90"))
}

/// Leaves what a report can be about: the same seeds for each sweep. After an interruption these are all seeds
/// of the sweeps that were over, or else the first seeds of the first one. Says which they are.
fn whole_part(results: &mut Vec<Results>, seeds: Seeds) -> Option<Seeds> {
    let whole = results.iter().take_while(|it| it.runs.len() == seeds.count()).count();
    results.truncate(whole.max(1));
    seeds.first_few(results.first()?.runs.len())
}

/// What is compared: the key that differs, and the value and the settings of each sweep.
struct Comparison {
    key: String,
    cases: Vec<(String, Vec<String>)>,
}

/// The settings of each sweep: one for each value of `--vary`, or for each rule that is left out.
fn comparison(args: &SweepArgs) -> CliResult<Comparison> {
    let version = args.version.as_deref().map(version_key);
    let set: Vec<String> = args.set.iter().cloned().chain(version).collect();
    let with = |pair: String| set.iter().cloned().chain([pair]).collect::<Vec<String>>();
    if args.without_each {
        let version = load(&args.file, &set)?.version();
        let left_out = without_each(version)?.into_iter().map(|(name, rules)| (name, with(rules)));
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

/// The seed of a scenario counts for nothing here, so `--set seed` would mislead.
fn seeds_are_said_once(args: &SweepArgs) -> CliResult<()> {
    for pair in args.set.iter().chain(&args.vary) {
        let (key, value) = pair.split_once('=').unwrap_or((pair, ""));
        if key.trim().trim_matches(['"', '\'']) == "seed" {
            let message = format!("`--set {pair}` has no effect: `--seeds` gives the seeds");
            let hint = format!("a single one is `--seeds {}`", value.trim());
            return Err(CliError::Usage(message, hint));
        }
    }
    Ok(())
}

/// What is to be measured: whatever can be, if nothing is asked for. A scenario that only expects invariants to hold has
/// no measure, and can be compared by them.
fn measures(args: &SweepArgs, plan: &Plan) -> CliResult<Vec<Measure>> {
    let asked: Result<Vec<Vec<Measure>>, BadMeasure> =
        args.measure.iter().map(|text| Measure::parse_all(text, plan)).collect();
    let asked = asked.map_err(|BadMeasure { message, hint }| CliError::Usage(message, hint))?;
    let asked = asked.concat();
    for (at, measure) in asked.iter().enumerate() {
        if asked[..at].contains(measure) {
            let message = format!("`{}` is asked for twice", measure.name);
            return Err(CliError::usage(message, "each measure has one line"));
        }
    }
    if !args.measure.is_empty() {
        return Ok(asked);
    }
    let all = Measure::all_of(plan);
    let expects = |step: &PlannedStep| matches!(step.step, Step::ExpectInvariants(_));
    let is_compared = args.without_each || args.vary.is_some();
    if all.is_empty() && !(is_compared && plan.steps.iter().any(expects)) {
        let message = "nothing in this scenario has a measure of its own".to_owned();
        let hint = "say what to measure, for example `--measure \"heal -> ok last\"`".to_owned();
        return Err(CliError::Usage(message, hint));
    }
    Ok(all)
}

fn carry_out(sweep: &Sweep<'_>, threads: NonZeroUsize, signals: &Signals) -> CliResult<Results> {
    let all = sweep.seeds.count();
    let progress = Progress::start(move |done| format!("{done} of {all} runs"));
    let goes_on = || signals.caught().is_none();
    let results = sweep.run_while(threads, &goes_on, &|| progress.one_more());
    results.map_err(jobs::no_threads)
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

/// Shows the first run that went wrong, and how to see it.
fn tell_failures(
    args: &SweepArgs,
    set: &[String],
    plan: &Plan,
    results: &Results,
    err: &mut dyn io::Write,
) {
    let Some(first) = results.failures().next() else { return };
    if let Some(failure) = &first.failure {
        show(err, plan, failure);
    }
    let (failed, of, seed) = (results.failures().count(), results.runs.len(), first.seed.0);
    let mut replay = format!("sim run {} --seed {seed}", args.file.display());
    for pair in set {
        replay.push_str(&format!(" --set '{pair}'"));
    }
    let message = format!("{failed} of {of} runs failed, the first with seed {seed}");
    // The exit code tells it, too, if this cannot be written.
    let _ = say(err, &message, &format!("`{replay}` shows it"));
}

/// A failed expectation counts most, then a step that could not be done, then what did not come.
fn outcome(results: &Results) -> ExitStatus {
    let failures = results.failures().filter(|run| run.ending != Ending::Stopped);
    failures.map(|run| ExitStatus::from(run.ending)).min().unwrap_or(ExitStatus::Fine)
}
