//! Prints a lesson's statistics, which are stored for the built-in lessons and measured otherwise.

use std::num::NonZeroUsize;
use std::thread::available_parallelism;

use crate::built_in::LessonStatistics;
use crate::cli::error::{CliError, CliResult};
use crate::cli::lesson::{LoadedLesson, loader};
use crate::cli::load::name;
use crate::cli::progress::{Progress, note_slow_build_for};
use sim_analysis::lesson::{StatisticError, prepare_statistic_with};
use sim_analysis::report::LessonWriter;
use sim_analysis::sweep::{Seeds, Sweep};
use sim_core::Seed;

const DEFAULT_RUNS: u32 = 1_000;

/// Prints the lesson's statistics. Stored results are used if they cover the same number of runs.
pub(super) fn print_statistics(
    open: &LoadedLesson,
    runs: Option<u32>,
    writer: &mut LessonWriter<'_>,
) -> CliResult<()> {
    let stored = LessonStatistics::for_lesson_text(&open.bytes);
    let runs = runs.or(stored.as_ref().map(|stored| stored.runs)).unwrap_or(DEFAULT_RUNS);
    if runs == 0 || open.lesson.statistics.is_empty() {
        return Ok(());
    }

    writer.heading(&format!("Over {runs} runs with different seeds"))?;
    let Some(stored) = stored.filter(|stored| stored.runs == runs) else {
        return measure(open, runs, writer);
    };
    for sentence in &stored.sentences {
        writer.list_item(sentence)?;
    }
    Ok(())
}

/// Runs the lesson's sweeps and prints each statistic as soon as it is available.
fn measure(open: &LoadedLesson, runs: u32, writer: &mut LessonWriter<'_>) -> CliResult<()> {
    let LoadedLesson { lesson, bytes, path, .. } = open;
    writer.out.flush()?;
    let threads = available_parallelism().unwrap_or(NonZeroUsize::MIN);

    for statistic in &lesson.statistics {
        let prepared = prepare_statistic_with(statistic, &name(path), bytes, &loader(path));
        let prepared = prepared.map_err(|error| match error {
            StatisticError::InvalidScenario(rejected) => CliError::InvalidScenario(rejected),
            StatisticError::InvalidMeasure(error) => {
                CliError::Usage { message: error.message, hint: error.hint }
            }
        })?;

        let seeds = Seeds::up_to(Seed(u64::from(runs - 1)));
        let sweep = Sweep { plan: &prepared.plan, measures: &prepared.measures, seeds };
        note_slow_build_for(seeds.count());
        let progress = Progress::start(move |done| format!("{done} of {runs} runs"));
        let results = sweep
            .run(threads, &|| progress.increment())
            .map_err(|error| CliError::Usage { message: error.to_string(), hint: String::new() })?;
        drop(progress);

        let values: Vec<_> = results.runs.iter().map(|run| prepared.value(run)).collect();
        writer.list_item(&prepared.sentence(&values))?;
        writer.out.flush()?;
    }
    Ok(())
}
