//! Where real servers and the simulator differ.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::verify::evidence::{Evidence, Topic};
use crate::verify::significance::{self, Likeness};
use sim_runner::runner::record::Ending;
use sim_runner::sweep::{Distribution, Measure};
use sim_store::time::Span;

/// What a comparison has come to.
#[derive(Debug, Clone)]
pub struct Comparison {
    /// How many real runs there were, and how long the longest took.
    pub runs: usize,
    /// How long the longest of them took.
    pub took: Duration,
    /// How many seeds were simulated.
    pub seeds: usize,
    /// How the runs ended: one that fails in one place only is a difference.
    pub ended: EndedRow,
    /// The times.
    pub times: Vec<TimeRow>,
    /// What was said.
    pub texts: Vec<TextRow>,
}

/// How runs ended.
#[derive(Debug, Clone)]
pub struct EndedRow {
    /// How many real runs have done all steps.
    pub real: usize,
    /// How many simulated ones have.
    pub simulated: usize,
    /// What the first real run that failed came to.
    pub real_failure: Option<String>,
    /// The same of the first simulated run.
    pub simulated_failure: Option<String>,
    /// Whether that is the same.
    pub likeness: Likeness,
}

/// A time, as both have measured it.
#[derive(Debug, Clone)]
pub struct TimeRow {
    /// The measure.
    pub name: String,
    /// The real times.
    pub real: Distribution,
    /// The simulated ones.
    pub simulated: Distribution,
    /// Whether they are the same.
    pub likeness: Likeness,
}

/// What was said on a topic.
#[derive(Debug, Clone)]
pub struct TextRow {
    /// The topic.
    pub topic: Topic,
    /// What differs; nothing, if it is the same.
    pub differences: Vec<SaidDifference>,
}

/// A line that one side says and the other does not.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SaidDifference {
    /// The line, masked.
    pub line: String,
    /// In how many real runs it was said.
    pub real: usize,
    /// In how many simulated ones.
    pub simulated: usize,
}

impl Comparison {
    /// Compares the evidence of real runs with that of simulated ones.
    pub(super) fn of(
        measures: &[Measure],
        real: &[Evidence],
        simulated: &[Evidence],
        took: Duration,
    ) -> Comparison {
        let ended = ended(real, simulated);
        // What comes after a failure is missing.
        let is_whole = |run: &&Evidence| run.ending == Ending::Done;
        let [real_whole, simulated_whole] = [real, simulated].map(|runs| {
            let whole: Vec<&Evidence> = runs.iter().filter(is_whole).collect();
            if whole.is_empty() { runs.iter().collect() } else { whole }
        });
        let all = || real_whole.iter().chain(&simulated_whole);
        let topics: BTreeSet<&Topic> = all().flat_map(|run| run.said.keys()).collect();
        let texts = topics.into_iter().map(|topic| TextRow {
            topic: topic.clone(),
            differences: differences(topic, &real_whole, &simulated_whole),
        });
        let texts = texts.collect();
        let times = measures.iter().enumerate().map(|(place, measure)| {
            let times = |runs: &[&Evidence]| -> Distribution {
                runs.iter().filter_map(|run| run.times[place]).map(Span).collect()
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
        Comparison { runs: real.len(), took, seeds: simulated.len(), ended, times, texts }
    }

    /// Whether nothing differs.
    #[must_use]
    pub fn is_same(&self) -> bool {
        self.ended.likeness != Likeness::Differs
            && self.times.iter().all(|row| row.likeness != Likeness::Differs)
            && self.texts.iter().all(|row| row.differences.is_empty())
    }
}

fn ended(real: &[Evidence], simulated: &[Evidence]) -> EndedRow {
    let done = |runs: &[Evidence]| runs.iter().filter(|run| run.ending == Ending::Done).count();
    let failure = |runs: &[Evidence]| runs.iter().find_map(|run| run.failure.clone());
    let (its, others) = (done(real), done(simulated));
    EndedRow {
        real: its,
        simulated: others,
        real_failure: failure(real),
        simulated_failure: failure(simulated),
        likeness: significance::share(its, real.len(), others, simulated.len()),
    }
}

fn differences(topic: &Topic, real: &[&Evidence], simulated: &[&Evidence]) -> Vec<SaidDifference> {
    let all = || real.iter().chain(simulated);
    let lines: BTreeSet<&String> = all().filter_map(|run| run.said.get(topic)).flatten().collect();
    let count = |runs: &[&Evidence], line: &String| {
        runs.iter()
            .filter(|run| run.said.get(topic).is_some_and(|said| said.contains(line)))
            .count()
    };
    let compare = |line: &String| {
        let (its, others) = (count(real, line), count(simulated, line));
        let likeness = significance::share(its, real.len(), others, simulated.len());
        let difference = SaidDifference { line: line.clone(), real: its, simulated: others };
        (likeness == Likeness::Differs).then_some(difference)
    };
    lines.into_iter().filter_map(compare).collect()
}
