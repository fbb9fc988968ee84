//! `sim test`: runs scenarios in parallel and compares their transcripts with snapshots.

mod case;
mod diff;
pub(super) mod discover;
mod failure;
pub(super) mod junit;
mod layout;
mod migrate;
mod outcome;
mod print;
mod real;
mod seeds;
mod snap_file;
mod update;

use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::sync::mpsc;

use rayon::iter::{ParallelBridge as _, ParallelIterator as _};

use crate::cli::args::TestArgs;
use crate::cli::error::{CliError, CliResult, ExitStatus};
use crate::cli::jobs;
use crate::cli::load::reject_ignored_override;
use crate::cli::output::OutputFile;
use crate::cli::progress::{Progress, note_slow_build_for};
use crate::cli::test::case::{ScenarioTest, TestMode};
use crate::cli::test::outcome::{TestCaseResult, are_all_ignored};
use crate::cli::test::print::TestPrinter;
use crate::cli::test::update::UpdateMode;
use crate::cli::versions;
use crate::cli::warnings::print_run_notes;
use sim_analysis::sweep::Seeds;
use sim_runner::Stopwatch;
use sim_scenario::units::plural;

pub(super) fn run(args: &TestArgs, out: &mut dyn io::Write, err: &mut dyn io::Write) -> CliResult {
    let stopwatch = Stopwatch::start();
    let version = args.version.as_deref().map(versions::named).transpose()?.map(|(name, _)| name);
    for pair in &args.set {
        reject_ignored_override(pair, args.seeds, &args.servers)?;
    }
    let real = args.servers.probe()?;
    let mode = TestMode {
        real_servers: real.as_ref(),
        version,
        seeds: args.seeds,
        overrides: &args.set,
        update: UpdateMode::of(args)?,
        include_ignored: args.include_ignored,
        warnings: args.warnings,
    };

    let found = discover::scenarios(&args.paths)?;
    let selected = discover::filter(&found, &args.filter)?;
    let tests = ScenarioTest::load_all(&selected, &args.paths, mode)?;
    let junit = args.junit.as_deref().map(junit_file).transpose()?;
    let pool = jobs::pool(&args.jobs)?;
    note_slow_build_for(tests.len() * args.seeds.map_or(1, Seeds::count));

    let total = plural(tests.len(), "scenario");
    let progress = Progress::start(move |done| format!("{done} of {total}"));
    let mut out = progress.writer(out);
    let mut printer = TestPrinter::new(&mut out, mode);
    printer.start(tests.len());
    let results = run_in_order(&tests, &pool, |result| {
        progress.increment();
        if !result.notes.is_empty() || !result.warnings.is_empty() {
            progress.hide();
        }
        print_run_notes(&result.notes);
        for warning in &result.warnings {
            // If stderr is closed, the summary still counts the warning.
            let _ = writeln!(err, "{warning}");
        }
        printer.line(result);
    });
    let stale = layout::stale_snapshots(&found.directories);
    let elapsed = stopwatch.elapsed();

    printer.print_failures(&results);
    printer.print_stale(&stale);
    printer.print_summary(&results, found.files.len() - tests.len(), elapsed);
    if let Some(junit) = junit {
        junit.write(|file| junit::write(&results, mode, elapsed, file))?;
    }
    printer.finish()?;

    if are_all_ignored(&results) {
        let hint = if args.seeds.is_some() && real.is_none() {
            "each scenario's line gives the reason; `--seeds` needs `stable = true` in `[test]`"
        } else {
            "each scenario's line gives the reason; `--include-ignored` overrides `ignore` and \
             `model-only`"
        };
        return Err(CliError::usage("every scenario was ignored, so nothing was tested", hint));
    }
    Ok(most_severe_status(&results))
}

pub(super) fn junit_file(path: &Path) -> CliResult<OutputFile> {
    if path.to_string_lossy().trim_end_matches(".new").ends_with(".snap") {
        let message = format!("`--junit {}` could overwrite a snapshot", path.display());
        return Err(CliError::usage(message, "choose a name such as report.xml"));
    }
    OutputFile::at(path, junit::JUNIT_FILES)
}

fn most_severe_status(results: &[TestCaseResult]) -> ExitStatus {
    for status in [ExitStatus::Invalid, ExitStatus::Failure, ExitStatus::Timeout] {
        if results.iter().any(|result| result.status() == status) {
            return status;
        }
    }
    ExitStatus::Success
}

/// Runs the test cases in parallel. Results are reported in the original order, so that the output
/// does not depend on `--jobs`.
fn run_in_order(
    tests: &[ScenarioTest<'_>],
    pool: &rayon::ThreadPool,
    mut report: impl FnMut(&TestCaseResult),
) -> Vec<TestCaseResult> {
    let (sender, receiver) = mpsc::channel();
    let mut results = Vec::new();
    pool.in_place_scope(|scope| {
        scope.spawn(move |_| {
            tests.iter().enumerate().par_bridge().for_each_with(sender, |sender, (index, test)| {
                // Sending cannot fail, because the receiver outlives all senders.
                let _ = sender.send((index, test.run()));
            });
        });

        // Hold each result back until all of its predecessors have been reported.
        let mut early = BTreeMap::new();
        for (index, result) in receiver {
            early.insert(index, result);
            while let Some(result) = early.remove(&results.len()) {
                report(&result);
                results.push(result);
            }
        }
    });
    results
}
