//! Compares real runs with simulated runs.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::verify::evidence::{Evidence, Topic};
use crate::verify::significance::{self, Significance};
use crate::verify::{BackendKind, Experiment, Sample};
use sim_runner::runner::record::Ending;
use sim_runner::sweep::{Distribution, Measure};
use sim_store::rng::Seed;
use sim_store::time::Span;

/// The result of comparing real and simulated runs of a scenario.
#[derive(Debug, Clone)]
pub struct Comparison {
    /// The backend of the real runs.
    pub backend: BackendKind,
    /// The backend of the simulated runs.
    pub reference: BackendKind,
    /// The number of real runs.
    pub runs: usize,
    /// The duration of the longest real run.
    pub took: Duration,
    /// The number of simulated runs.
    pub seeds: usize,
    pub ended: CompletionRow,
    pub times: Vec<TimeRow>,
    pub texts: Vec<TextRow>,
}

/// Compares how many real and simulated runs completed the script.
#[derive(Debug, Clone)]
pub struct CompletionRow {
    /// The number of real runs that completed every step.
    pub real: usize,
    /// The number of simulated runs that completed every step.
    pub simulated: usize,
    /// The error message of the first real run that failed.
    pub real_failure: Option<String>,
    /// The seed that replays that run, unless it ran on the wall clock.
    pub real_failure_seed: Option<Seed>,
    /// The error message of the first simulated run that failed.
    pub simulated_failure: Option<String>,
    pub likeness: Significance,
}

/// The real and simulated distributions of one timing.
#[derive(Debug, Clone)]
pub struct TimeRow {
    /// The name of the measure.
    pub name: String,
    pub real: Distribution,
    pub simulated: Distribution,
    pub likeness: Significance,
}

/// The differences in one command's output, one node's final state or one log.
#[derive(Debug, Clone)]
pub struct TextRow {
    pub topic: Topic,
    /// Empty if there is no significant difference.
    pub differences: Vec<LineDifference>,
}

/// A line that occurs significantly more often in real runs than in simulated runs, or vice versa.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LineDifference {
    /// The line, with IDs and counters masked.
    pub line: String,
    /// The number of real runs that contain the line.
    pub real: usize,
    /// The number of simulated runs that contain the line.
    pub simulated: usize,
}

impl Comparison {
    /// Compares the observations from real and simulated runs.
    pub(super) fn of(
        experiment: &Experiment<'_>,
        measures: &[Measure],
        real: &[Evidence],
        simulated: &[Evidence],
        took: Duration,
    ) -> Comparison {
        let ended = ended(&experiment.real, real, simulated);
        // Failed runs have incomplete output, so they are only used if no run completed.
        let is_complete = |run: &&Evidence| run.ending == Ending::Done;
        let [real_whole, simulated_whole] = [real, simulated].map(|runs| {
            let whole: Vec<&Evidence> = runs.iter().filter(is_complete).collect();
            if whole.is_empty() { runs.iter().collect() } else { whole }
        });
        let all = || real_whole.iter().chain(&simulated_whole);
        let topics: BTreeSet<&Topic> = all().flat_map(|run| run.said.keys()).collect();
        let texts = topics.into_iter().map(|topic| TextRow {
            topic: topic.clone(),
            differences: differences(topic, &real_whole, &simulated_whole),
        });
        let texts = texts.collect();
        let times = measures.iter().enumerate().map(|(index, measure)| {
            let times = |runs: &[&Evidence]| -> Distribution {
                runs.iter().filter_map(|run| run.times[index]).map(Span).collect()
            };
            let (real, simulated) = (times(&real_whole), times(&simulated_whole));
            let likeness = significance::times(&real, &simulated);
            TimeRow { name: measure.name.clone(), real, simulated, likeness }
        });
        let workloads: BTreeSet<&String> =
            all().flat_map(|run| &run.outages).map(|(name, _)| name).collect();
        let outages = workloads.into_iter().map(|name| {
            let longest = |runs: &[&Evidence]| -> Distribution {
                let outages = runs.iter().flat_map(|run| &run.outages);
                outages.filter(|(of, _)| of == name).map(|(_, longest)| Span(*longest)).collect()
            };
            let (real, simulated) = (longest(&real_whole), longest(&simulated_whole));
            let likeness = significance::times(&real, &simulated);
            TimeRow { name: format!("{name} outage"), real, simulated, likeness }
        });
        let times = times.chain(outages);
        let times = times.filter(|row| row.real.count() + row.simulated.count() > 0).collect();
        let (backend, reference) =
            (experiment.real.backend.kind(), experiment.reference.backend.kind());
        Comparison {
            backend,
            reference,
            runs: real.len(),
            took,
            seeds: simulated.len(),
            ended,
            times,
            texts,
        }
    }

    /// Returns true if no significant difference was found.
    #[must_use]
    pub fn is_same(&self) -> bool {
        self.ended.likeness != Significance::Differs
            && self.times.iter().all(|row| row.likeness != Significance::Differs)
            && self.texts.iter().all(|row| row.differences.is_empty())
    }
}

fn ended(sample: &Sample<'_>, real: &[Evidence], simulated: &[Evidence]) -> CompletionRow {
    let done = |runs: &[Evidence]| runs.iter().filter(|run| run.ending == Ending::Done).count();
    let failure = |runs: &[Evidence]| runs.iter().find_map(|run| run.failure.clone());
    let (real_count, simulated_count) = (done(real), done(simulated));
    let is_replayable = sample.backend.kind() != BackendKind::WallClock;
    let first_failed = real.iter().position(|run| run.failure.is_some()).filter(|_| is_replayable);
    CompletionRow {
        real_failure_seed: first_failed.map(|index| sample.seed(index)),
        real: real_count,
        simulated: simulated_count,
        real_failure: failure(real),
        simulated_failure: failure(simulated),
        likeness: significance::share(real_count, real.len(), simulated_count, simulated.len()),
    }
}

fn differences(topic: &Topic, real: &[&Evidence], simulated: &[&Evidence]) -> Vec<LineDifference> {
    let all = || real.iter().chain(simulated);
    let lines: BTreeSet<&String> = all().filter_map(|run| run.said.get(topic)).flatten().collect();
    let count = |runs: &[&Evidence], line: &String| {
        runs.iter()
            .filter(|run| run.said.get(topic).is_some_and(|said| said.contains(line)))
            .count()
    };
    let compare = |line: &String| {
        let (real_count, simulated_count) = (count(real, line), count(simulated, line));
        let likeness =
            significance::share(real_count, real.len(), simulated_count, simulated.len());
        let difference =
            LineDifference { line: line.clone(), real: real_count, simulated: simulated_count };
        (likeness == Significance::Differs).then_some(difference)
    };
    lines.into_iter().filter_map(compare).collect()
}
