//! Infers invariant violations on real servers from their logs and final state.
//!
//! The invariant checker cannot inspect real servers. Instead, simulated runs with and without the
//! violation are compared to find the output lines that indicate the violation. The real runs are
//! then searched for those lines.

use std::collections::BTreeMap;

use crate::verify::evidence::{Evidence, Topic};
use sim_store::rules::majority;

/// An estimate of how often real servers violate an invariant.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RealReproduction {
    /// Too few simulated runs violate the invariant, so its symptoms cannot be identified. The
    /// value is the number of violating runs.
    TooRare(usize),
    /// A violating run produces no observable symptoms.
    NoSign,
    /// The number of real runs that show the symptoms, and the total number of real runs.
    Seen(usize, usize),
    /// Nearly all simulated runs violate the invariant, so there is no baseline. Holds the number
    /// of real runs whose final state matches the violating runs, and the total number of real
    /// runs.
    EndedAlike(usize, usize),
}

/// A line counts as a symptom if its frequency differs by at least this much between violating and
/// passing runs.
const MIN_FREQUENCY_GAP: f64 = 0.8;
/// The minimum number of passing runs needed for a baseline.
const MIN_PASSING_RUNS: usize = 10;

/// The output lines used to detect a violation. A missing line can also be a symptom.
#[derive(Debug)]
pub(super) struct Symptoms<'a> {
    /// Each entry is a topic, a line, and a flag that is true if failing runs contain the line.
    lines: Vec<(&'a Topic, &'a str, bool)>,
    /// True if the lines distinguish failing runs from passing runs. If false, they only describe
    /// the final state of the failing runs.
    pub(super) are_distinctive: bool,
}

impl<'a> Symptoms<'a> {
    /// Derives the symptoms by comparing failing and passing runs. Returns `None` if no symptoms
    /// are found.
    pub(super) fn of(violating: &'a [Evidence], passing: &'a [Evidence]) -> Option<Symptoms<'a>> {
        let (in_violating, in_passing) = (line_frequencies(violating), line_frequencies(passing));
        let are_distinctive = passing.len() >= MIN_PASSING_RUNS;
        let lines: Vec<_> = if !are_distinctive {
            // Without a baseline, use only the final state. Logs contain too many irrelevant lines.
            let is_final_state = |topic: &Topic| matches!(topic, Topic::Nodes(_));
            let always = in_violating.iter().filter(|((topic, _), share)| {
                is_final_state(topic) && **share >= MIN_FREQUENCY_GAP
            });
            always.map(|(&(topic, line), _)| (topic, line, true)).collect()
        } else {
            let all = in_violating
                .keys()
                .chain(in_passing.keys().filter(|line| !in_violating.contains_key(*line)));
            let to_symptom = |line: &(&'a Topic, &'a str)| {
                let [breaks, holds] =
                    [&in_violating, &in_passing].map(|of| of.get(line).unwrap_or(&0.0));
                let difference = breaks - holds;
                (difference.abs() >= MIN_FREQUENCY_GAP).then_some((
                    line.0,
                    line.1,
                    difference > 0.0,
                ))
            };
            all.filter_map(to_symptom).collect()
        };
        (!lines.is_empty()).then_some(Symptoms { lines, are_distinctive })
    }

    /// Returns true if `run` shows most of the symptoms. Without a baseline, all symptoms are
    /// required.
    pub(super) fn matches(&self, run: &Evidence) -> bool {
        let has = |topic: &Topic, line: &str| {
            run.said.get(topic).is_some_and(|lines| lines.contains(line))
        };
        let fitting =
            self.lines.iter().filter(|(topic, line, is_present)| has(topic, line) == *is_present);
        match self.are_distinctive {
            true => fitting.count() >= majority(self.lines.len()),
            false => fitting.count() == self.lines.len(),
        }
    }
}

/// Returns the frequency of each log line and final-state line, as a fraction of `runs`.
fn line_frequencies(runs: &[Evidence]) -> BTreeMap<(&Topic, &str), f64> {
    let mut counts: BTreeMap<(&Topic, &str), f64> = BTreeMap::new();
    let of_nodes = runs.iter().flat_map(|run| &run.said);
    for (topic, lines) in of_nodes.filter(|(topic, _)| !matches!(topic, Topic::Output(..))) {
        for line in lines {
            *counts.entry((topic, line)).or_default() += 1.0 / runs.len() as f64;
        }
    }
    counts
}

#[cfg(test)]
mod tests {
    use super::*;
    use sim_runner::runner::record::Ending;

    /// Builds a run with the given final state and log for node 7000.
    fn run(state: &[&str], logged: &[&str]) -> Evidence {
        let lines = |of: &[&str]| of.iter().map(|&line| line.to_owned()).collect();
        let name = || "7000".to_owned();
        Evidence {
            ending: Ending::Done,
            failure: None,
            said: [(Topic::Nodes(name()), lines(state)), (Topic::Log(name()), lines(logged))]
                .into(),
            times: Vec::new(),
            outages: Vec::new(),
        }
    }

    #[test]
    fn symptoms_distinguish_violating_runs() {
        let broken = vec![run(&["7001 master", "7002 master"], &["took over", "ready"]); 30];
        let held = vec![run(&["7001 slave", "7002 master"], &["ready"]); 30];
        let signs = Symptoms::of(&broken, &held).unwrap();
        assert_eq!(signs.lines.len(), 3);
        let with_other_words = run(&["7001 master", "7002 master"], &["took over", "a new line"]);
        assert!(signs.matches(&with_other_words));
        assert!(!signs.matches(&run(&["7001 slave", "7002 master"], &["a new line"])));
        assert!(Symptoms::of(&broken, &broken).is_none(), "identical runs should have no symptoms");
    }

    #[test]
    fn final_state_is_used_without_a_baseline() {
        let broken = vec![run(&["7000 master", "7001 master", "7002 master"], &["ready"]); 30];
        let signs = Symptoms::of(&broken, &[]).unwrap();
        assert!(!signs.are_distinctive);
        let same = run(&["7000 master", "7001 master", "7002 master"], &["something else"]);
        assert!(signs.matches(&same));
        assert!(!signs.matches(&run(&["7000 master", "7001 master", "7002 slave"], &["ready"])));
    }
}
