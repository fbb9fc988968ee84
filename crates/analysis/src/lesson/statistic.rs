//! Lesson statistics, which are measured over many seeds and then inserted into the lesson text.

use thiserror::Error;

use crate::lesson::{ScenarioLoader, line, strip_lesson, to_toml};
use crate::sweep::{BadMeasure, Measure, Run, Unit, nearest_rank};
use sim_runner::Ending;
use sim_runner::report::count;
use sim_scenario::diagnostic::Rejected;
use sim_scenario::plan::{LessonStatistic, Plan};
use sim_scenario::{load, parse};

/// A lesson statistic that is ready to be measured. Run the plan with many seeds, then format the
/// results with [`PreparedStatistic::sentence`].
#[derive(Debug)]
pub struct PreparedStatistic {
    pub plan: Plan,
    /// Holds at most one measure. If there is none, the figure counts completed runs.
    pub measures: Vec<Measure>,
    template: String,
}

/// An error in the definition of a lesson statistic.
#[derive(Debug, Error)]
pub enum StatisticError {
    #[error("{}", .0.diagnostics.first().map_or("", |diagnostic| &diagnostic.message))]
    InvalidScenario(Box<Rejected>),
    #[error("{0}")]
    InvalidMeasure(#[from] BadMeasure),
}

impl From<Box<Rejected>> for StatisticError {
    fn from(rejected: Box<Rejected>) -> StatisticError {
        StatisticError::InvalidScenario(rejected)
    }
}

/// Prepares one of a lesson's figures for measurement.
///
/// # Errors
/// Returns an error if the figure's overrides make the scenario invalid, or if its measure is
/// invalid.
pub fn prepare_statistic(
    statistic: &LessonStatistic,
    name: &str,
    bytes: &[u8],
) -> Result<PreparedStatistic, StatisticError> {
    prepare_statistic_with(statistic, name, bytes, &|text| load(name, text, &[]))
}

/// Like [`prepare_statistic`], with a loader that can read the files that the lesson refers to.
pub fn prepare_statistic_with(
    statistic: &LessonStatistic,
    name: &str,
    bytes: &[u8],
    load: &ScenarioLoader<'_>,
) -> Result<PreparedStatistic, StatisticError> {
    let mut file = parse(name, bytes, &statistic.overrides)?;
    if !statistic.steps.is_empty() {
        file.script.value.steps = statistic.steps.iter().map(|step| line(step)).collect();
    }
    strip_lesson(&mut file);
    let plan = load(to_toml(&file)?.as_bytes())?;
    let measures = statistic.measure.iter().map(|measure| Measure::parse(measure, &plan));
    let measures = measures.collect::<Result<_, _>>()?;
    Ok(PreparedStatistic { plan, measures, template: statistic.sentence.clone() })
}

impl PreparedStatistic {
    /// Returns the value measured in a run, or `None` if the event did not occur.
    #[must_use]
    pub fn value(&self, run: &Run) -> Option<u64> {
        match run.values.first() {
            Some(value) => *value,
            // A figure without a measure counts the completed runs.
            None => (run.ending == Ending::Done).then_some(1),
        }
    }

    /// Fills in the sentence template with the results of the runs.
    #[must_use]
    pub fn sentence(&self, runs: &[Option<u64>]) -> String {
        let mut values: Vec<u64> = runs.iter().copied().flatten().collect();
        values.sort_unstable();

        let units_per_second = self.measures.first().map_or(1e6, |measure| match measure.unit() {
            Unit::Time => 1e6,
            // All other measures that are displayed as times are in milliseconds.
            _ => 1e3,
        });
        let time =
            format_spread(&values, |value| format!("{:.1}", value as f64 / units_per_second), " s");
        let number = format_spread(&values, count, "");
        let frequency = format_frequency(values.len(), runs.len());

        self.template
            .replace("{time}", &time)
            .replace("{number}", &number)
            .replace("{often}", &frequency)
    }
}

/// Formats the range and median of `values`, which must be sorted.
fn format_spread(values: &[u64], text: impl Fn(u64) -> String, unit: &str) -> String {
    let [Some(min), Some(median), Some(max)] =
        [0, 50, 100].map(|percentile| nearest_rank(values, percentile))
    else {
        return "–".to_owned();
    };
    let [low, middle, high] = [min, median, max].map(text);
    if low == high {
        format!("{low}{unit}")
    } else {
        format!("{low} to {high}{unit} (median {middle})")
    }
}

fn format_frequency(runs: usize, of: usize) -> String {
    match runs {
        0 => "never".to_owned(),
        _ if runs == of => "always".to_owned(),
        _ => format!("in {} of {} runs", count(runs), count(of)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::lesson::tests::LESSON;
    use crate::sweep::Sweep;
    use sim_core::Seed;

    #[test]
    fn figures_summarise_their_runs() {
        let lesson = load("lesson", LESSON.as_bytes(), &[]).unwrap().lesson.unwrap();
        let sentences = lesson.statistics.iter().map(|statistic| {
            let measured = prepare_statistic(statistic, "lesson", LESSON.as_bytes()).unwrap();
            let (plan, measures) = (&measured.plan, &measured.measures[..]);
            let sweep = Sweep { plan, measures, seeds: "0..4".parse().unwrap() };
            let runs: Vec<_> =
                (0..5).map(|seed| measured.value(&sweep.run_one(Seed(seed)))).collect();
            measured.sentence(&runs)
        });
        let sentences: Vec<String> = sentences.collect();
        assert_eq!(sentences[0], "A new master after 3.5 to 4.1 s (median 3.7), always.");
        assert_eq!(sentences[1], "Nobody takes over, always.");
    }

    #[test]
    fn formats_frequencies_and_ranges() {
        assert_eq!(format_frequency(892, 1_000), "in 892 of 1,000 runs");
        assert_eq!([format_frequency(0, 5), format_frequency(5, 5)], ["never", "always"]);
        assert_eq!(
            format_spread(&[1, 2, 9], |value| value.to_string(), " s"),
            "1 to 9 s (median 2)"
        );
        assert_eq!(format_spread(&[2, 2], |value| value.to_string(), " s"), "2 s");
    }
}
