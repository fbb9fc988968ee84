//! Infers invariant violations on real servers from their logs and final state.
//!
//! The invariant checker cannot inspect real servers. Instead, simulated runs with and without the
//! violation are compared to find the output lines that indicate the violation. The real runs are
//! then searched for those lines.

use std::collections::BTreeMap;

use crate::comparison::observations::{ComparedOutput, RunObservations};
use sim_core::majority;

/// An estimate of how often real servers violate an invariant.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RealReproduction {
    /// Too few simulated runs violate the invariant, so its symptoms cannot be identified. The
    /// value is the number of violating runs.
    TooRare(usize),
    /// A violating run produces no observable symptoms.
    NoSymptom,
    /// The number of real runs that show the symptoms, and the total number of real runs.
    Observed(usize, usize),
    /// Nearly all simulated runs violate the invariant, so there is no baseline. Holds the number
    /// of real runs whose final state matches the violating runs, and the total number of real
    /// runs.
    NoBaseline(usize, usize),
}

/// A line counts as a symptom if its frequency differs by at least this much between violating and
/// passing runs.
const MIN_FREQUENCY_GAP: f64 = 0.8;
/// The minimum number of passing runs needed for a baseline.
const MIN_PASSING_RUNS: usize = 10;

/// The output lines used to detect a violation. A missing line can also be a symptom.
#[derive(Debug)]
pub(super) struct Symptoms<'a> {
    lines: Vec<SymptomLine<'a>>,
    /// True if the lines distinguish failing runs from passing runs. If false, they only describe
    /// the final state of the failing runs.
    pub(super) are_distinctive: bool,
}

#[derive(Debug)]
struct SymptomLine<'a> {
    source: &'a ComparedOutput,
    text: &'a str,
    /// True if violating runs contain the line, and false if they lack it.
    is_present: bool,
}

impl<'a> Symptoms<'a> {
    /// Derives the symptoms by comparing failing and passing runs. Returns `None` if no symptoms
    /// are found.
    pub(super) fn from_runs(
        violating: &'a [RunObservations],
        passing: &'a [RunObservations],
    ) -> Option<Symptoms<'a>> {
        let has_baseline = passing.len() >= MIN_PASSING_RUNS;
        let lines = if has_baseline {
            distinctive_lines(violating, passing)
        } else {
            // Logs contain too many irrelevant lines to be used without a baseline.
            typical_final_state(violating)
        };

        if lines.is_empty() {
            return None;
        }
        Some(Symptoms { lines, are_distinctive: has_baseline })
    }

    /// Returns true if `run` shows most of the symptoms. Without a baseline, all symptoms are
    /// required.
    pub(super) fn matches(&self, run: &RunObservations) -> bool {
        let total = self.lines.len();
        let required = if self.are_distinctive { majority(total) } else { total };
        let shown = self
            .lines
            .iter()
            .filter(|line| run.has_line(line.source, line.text) == line.is_present);
        shown.count() >= required
    }
}

/// Returns the lines that are far more or far less frequent in violating runs than in passing runs.
fn distinctive_lines<'a>(
    violating: &'a [RunObservations],
    passing: &'a [RunObservations],
) -> Vec<SymptomLine<'a>> {
    let mut gaps = line_frequencies(violating);
    for (line, frequency) in line_frequencies(passing) {
        *gaps.entry(line).or_default() -= frequency;
    }

    gaps.into_iter()
        .filter(|(_, gap)| gap.abs() >= MIN_FREQUENCY_GAP)
        .map(|((source, text), gap)| SymptomLine { source, text, is_present: gap > 0.0 })
        .collect()
}

/// Returns the lines of the final state that most of the runs have.
fn typical_final_state(runs: &[RunObservations]) -> Vec<SymptomLine<'_>> {
    let mut lines = Vec::new();
    for ((source, text), frequency) in line_frequencies(runs) {
        if matches!(source, ComparedOutput::NodeTable(_)) && frequency >= MIN_FREQUENCY_GAP {
            lines.push(SymptomLine { source, text, is_present: true });
        }
    }
    lines
}

/// Returns the frequency of each log line and final-state line, as a fraction of `runs`.
fn line_frequencies(runs: &[RunObservations]) -> BTreeMap<(&ComparedOutput, &str), f64> {
    let mut counts: BTreeMap<(&ComparedOutput, &str), f64> = BTreeMap::new();
    let output_lines = runs.iter().flat_map(|run| &run.lines);
    for (output, lines) in output_lines.filter(|(output, _)| {
        matches!(output, ComparedOutput::NodeTable(_) | ComparedOutput::Log(_))
    }) {
        for line in lines {
            *counts.entry((output, line)).or_default() += 1.0 / runs.len() as f64;
        }
    }
    counts
}

#[cfg(test)]
mod tests {
    use super::*;
    use sim_runner::Ending;

    /// Builds a run with the given final state and log for node 7000.
    fn run(state: &[&str], logged: &[&str]) -> RunObservations {
        let lines = |of: &[&str]| of.iter().map(|&line| line.to_owned()).collect();
        let name = || "7000".to_owned();
        RunObservations {
            outcome: Ending::Done,
            failure: None,
            lines: [
                (ComparedOutput::NodeTable(name()), lines(state)),
                (ComparedOutput::Log(name()), lines(logged)),
            ]
            .into(),
            times: Vec::new(),
            outages: Vec::new(),
        }
    }

    #[test]
    fn symptoms_distinguish_violating_runs() {
        let broken = vec![run(&["7001 master", "7002 master"], &["took over", "ready"]); 30];
        let held = vec![run(&["7001 slave", "7002 master"], &["ready"]); 30];
        let signs = Symptoms::from_runs(&broken, &held).unwrap();
        assert_eq!(signs.lines.len(), 3);
        let with_other_words = run(&["7001 master", "7002 master"], &["took over", "a new line"]);
        assert!(signs.matches(&with_other_words));
        assert!(!signs.matches(&run(&["7001 slave", "7002 master"], &["a new line"])));
        assert!(
            Symptoms::from_runs(&broken, &broken).is_none(),
            "identical runs should have no symptoms"
        );
    }

    #[test]
    fn final_state_is_used_without_a_baseline() {
        let broken = vec![run(&["7000 master", "7001 master", "7002 master"], &["ready"]); 30];
        let signs = Symptoms::from_runs(&broken, &[]).unwrap();
        assert!(!signs.are_distinctive);
        let same = run(&["7000 master", "7001 master", "7002 master"], &["something else"]);
        assert!(signs.matches(&same));
        assert!(!signs.matches(&run(&["7000 master", "7001 master", "7002 slave"], &["ready"])));
    }
}
