//! Compares real runs with simulated runs.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::comparison::observations::{ComparedOutput, RunObservations};
use crate::comparison::significance::{self, Significance};
use crate::comparison::{BackendKind, ComparisonSetup, Sample};
use sim_analysis::sweep::{Distribution, Measure};
use sim_core::{Seed, Span};
use sim_runner::Ending;

/// The result of comparing real and simulated runs of a scenario.
#[derive(Debug, Clone)]
pub struct RunComparison {
    /// The backend of the real runs.
    pub(crate) backend: BackendKind,
    /// The backend of the simulated runs.
    pub(crate) reference: BackendKind,
    /// The number of real runs.
    pub(crate) runs: usize,
    /// The duration of the longest real run.
    pub(crate) longest_run: Duration,
    /// The number of simulated runs.
    pub(crate) seeds: usize,
    pub completion: CompletionRow,
    pub(crate) time_rows: Vec<TimeRow>,
    pub(crate) text_rows: Vec<TextRow>,
}

/// Compares how many real and simulated runs completed the script.
#[derive(Debug, Clone)]
pub struct CompletionRow {
    /// The number of real runs that completed every step.
    pub(crate) real: usize,
    /// The number of simulated runs that completed every step.
    pub(crate) simulated: usize,
    /// The error message of the first real run that failed.
    pub(crate) real_failure: Option<String>,
    /// The seed that replays that run, unless it ran on the wall clock.
    pub real_failure_seed: Option<Seed>,
    /// The error message of the first simulated run that failed.
    pub(crate) simulated_failure: Option<String>,
    pub(crate) significance: Significance,
}

/// The real and simulated distributions of one timing.
#[derive(Debug, Clone)]
pub(crate) struct TimeRow {
    /// The name of the measure.
    pub(crate) name: String,
    pub(crate) real: Distribution,
    pub(crate) simulated: Distribution,
    pub(crate) significance: Significance,
}

/// The differences in one command's output, one node's final state or one log.
#[derive(Debug, Clone)]
pub(crate) struct TextRow {
    pub(crate) source: ComparedOutput,
    /// Empty if there is no significant difference.
    pub(crate) differences: Vec<LineDifference>,
}

/// A line that occurs significantly more often in real runs than in simulated runs, or vice versa.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct LineDifference {
    /// The line, with IDs and counters masked.
    pub(crate) line: String,
    /// The number of real runs that contain the line.
    pub(crate) real: usize,
    /// The number of simulated runs that contain the line.
    pub(crate) simulated: usize,
}

impl RunComparison {
    /// Compares the observations from real and simulated runs.
    pub(super) fn from_runs(
        setup: &ComparisonSetup<'_>,
        measures: &[Measure],
        real: &[RunObservations],
        simulated: &[RunObservations],
        longest_run: Duration,
    ) -> RunComparison {
        let compared = ComparedRuns {
            real: usable_runs(real, simulated),
            simulated: usable_runs(simulated, real),
        };
        RunComparison {
            backend: setup.real.backend.kind(),
            reference: setup.reference.backend.kind(),
            runs: real.len(),
            longest_run,
            seeds: simulated.len(),
            completion: completion_row(&setup.real, real, simulated),
            time_rows: compared.time_rows(measures),
            text_rows: compared.text_rows(),
        }
    }

    /// Returns true if no significant difference was found.
    #[must_use]
    pub fn is_same(&self) -> bool {
        self.completion.significance != Significance::Differs
            && self.time_rows.iter().all(|row| row.significance != Significance::Differs)
            && self.text_rows.iter().all(|row| row.differences.is_empty() || !self.counts(row))
    }

    /// Returns false for logs of the model, most of which have the wording of only one release.
    pub(crate) fn counts(&self, row: &TextRow) -> bool {
        !(row.source.is_log() && self.reference == BackendKind::Model)
    }
}

/// Compares the shares of real and simulated runs that completed the script, and notes the first
/// failure on each side.
fn completion_row(
    real_sample: &Sample<'_>,
    real: &[RunObservations],
    simulated: &[RunObservations],
) -> CompletionRow {
    let real_count = completed_runs(real).count();
    let simulated_count = completed_runs(simulated).count();

    let is_replayable = real_sample.backend.kind() != BackendKind::WallClock;
    let real_failure_seed = match real.iter().position(|run| run.failure.is_some()) {
        Some(index) if is_replayable => Some(real_sample.seed(index)),
        _ => None,
    };

    CompletionRow {
        real: real_count,
        simulated: simulated_count,
        real_failure: real.iter().find_map(|run| run.failure.clone()),
        real_failure_seed,
        simulated_failure: simulated.iter().find_map(|run| run.failure.clone()),
        significance: significance::compare_proportions(
            real_count,
            real.len(),
            simulated_count,
            simulated.len(),
        ),
    }
}

fn completed_runs(runs: &[RunObservations]) -> impl Iterator<Item = &RunObservations> {
    runs.iter().filter(|run| run.outcome == Ending::Done)
}

/// Selects the runs to compare. Failed runs have incomplete output, so they are only used if one of
/// the samples has no others.
fn usable_runs<'e>(
    runs: &'e [RunObservations],
    other_sample: &[RunObservations],
) -> Vec<&'e RunObservations> {
    let (completed, failed): (Vec<_>, Vec<_>) =
        runs.iter().partition(|run| run.outcome == Ending::Done);
    let has_only_failed_peers = completed_runs(other_sample).next().is_none();
    if completed.is_empty() || (has_only_failed_peers && !failed.is_empty()) {
        failed
    } else {
        completed
    }
}

/// The runs whose timings and output are compared.
struct ComparedRuns<'e> {
    real: Vec<&'e RunObservations>,
    simulated: Vec<&'e RunObservations>,
}

impl ComparedRuns<'_> {
    fn all(&self) -> impl Iterator<Item = &RunObservations> {
        self.real.iter().chain(&self.simulated).copied()
    }

    /// Compares each measure and each workload's longest outage, unless no run has a value for it.
    fn time_rows(&self, measures: &[Measure]) -> Vec<TimeRow> {
        let mut rows = Vec::new();
        for (index, measure) in measures.iter().enumerate() {
            let real = measured_times(&self.real, index);
            let simulated = measured_times(&self.simulated, index);
            rows.push(time_row(measure.name.clone(), real, simulated));
        }

        let workloads: BTreeSet<&String> =
            self.all().flat_map(|run| &run.outages).map(|(name, _)| name).collect();
        for workload in workloads {
            let real = longest_outages(&self.real, workload);
            let simulated = longest_outages(&self.simulated, workload);
            rows.push(time_row(format!("{workload} outage"), real, simulated));
        }

        rows.retain(|row| row.real.count() + row.simulated.count() > 0);
        rows
    }

    fn text_rows(&self) -> Vec<TextRow> {
        let sources: BTreeSet<&ComparedOutput> =
            self.all().flat_map(|run| run.lines.keys()).collect();
        sources
            .into_iter()
            .map(|output| TextRow { source: output.clone(), differences: self.differences(output) })
            .collect()
    }

    /// Returns the lines of a topic whose frequency differs significantly between the samples.
    fn differences(&self, output: &ComparedOutput) -> Vec<LineDifference> {
        let lines: BTreeSet<&String> =
            self.all().filter_map(|run| run.lines.get(output)).flatten().collect();

        let mut differences = Vec::new();
        for line in lines {
            let real = self.real.iter().filter(|run| run.has_line(output, line)).count();
            let simulated = self.simulated.iter().filter(|run| run.has_line(output, line)).count();
            let verdict = significance::compare_proportions(
                real,
                self.real.len(),
                simulated,
                self.simulated.len(),
            );
            if verdict == Significance::Differs {
                differences.push(LineDifference { line: line.clone(), real, simulated });
            }
        }
        differences
    }
}

fn time_row(name: String, real: Distribution, simulated: Distribution) -> TimeRow {
    let significance = significance::compare_times(&real, &simulated);
    TimeRow { name, real, simulated, significance }
}

fn measured_times(runs: &[&RunObservations], measure: usize) -> Distribution {
    runs.iter().filter_map(|run| run.times[measure]).map(Span).collect()
}

fn longest_outages(runs: &[&RunObservations], workload: &str) -> Distribution {
    let outages = runs.iter().flat_map(|run| &run.outages);
    outages.filter(|(name, _)| name == workload).map(|(_, longest)| Span(*longest)).collect()
}
