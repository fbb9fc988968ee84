//! By what a run tells from outside that it breaks an invariant.
//!
//! Real servers are not judged: only what they print and log is known. Simulated runs of the same scenario, of which some break
//! the invariant and others do not, show which lines are signs of it.

use std::collections::BTreeMap;

use crate::verify::evidence::{Evidence, Topic};
use sim_store::rules::majority;

/// How often real servers have broken an invariant, as far as that can be told.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Sightings {
    /// So many simulated runs break it: too few to know its signs.
    TooRare(usize),
    /// Runs that break it look like those that do not.
    NoSign,
    /// In so many of all runs.
    Seen(usize, usize),
    /// All simulated runs break it, so that nothing tells them from others. So many of all real ones have come to the same end.
    EndedAlike(usize, usize),
}

/// A line is a sign if the shares of runs that have it differ by so much.
const APART: f64 = 0.8;
/// With fewer runs that hold the invariant, the others are only compared with each other.
const HELD_MIN: usize = 10;

/// The lines by which a run is recognised.
#[derive(Debug)]
pub(super) struct Signs<'a> {
    /// Each with whether runs that break the invariant have it.
    lines: Vec<(&'a Topic, &'a str, bool)>,
    /// Whether runs that hold the invariant lack them. Else they are just what nodes say in the end, and all have to be there.
    pub(super) are_special: bool,
}

impl<'a> Signs<'a> {
    /// The signs of runs that break an invariant, beside those that hold it. None, if both look the same.
    pub(super) fn of(broken: &'a [Evidence], held: &'a [Evidence]) -> Option<Signs<'a>> {
        let (breaks, holds) = (shares(broken), shares(held));
        let are_special = held.len() >= HELD_MIN;
        let lines: Vec<_> = if !are_special {
            // What nodes say in the end if it is broken. Logs tell too much that does not matter.
            let is_of_the_end = |topic: &Topic| matches!(topic, Topic::Nodes(_));
            let always = breaks
                .iter()
                .filter(|((topic, _), share)| is_of_the_end(topic) && **share >= APART);
            always.map(|(&(topic, line), _)| (topic, line, true)).collect()
        } else {
            let all = breaks.keys().chain(holds.keys().filter(|line| !breaks.contains_key(*line)));
            let tell = |line: &(&'a Topic, &'a str)| {
                let [breaks, holds] = [&breaks, &holds].map(|of| of.get(line).unwrap_or(&0.0));
                let difference = breaks - holds;
                (difference.abs() >= APART).then_some((line.0, line.1, difference > 0.0))
            };
            all.filter_map(tell).collect()
        };
        (!lines.is_empty()).then_some(Signs { lines, are_special })
    }

    /// Whether a run has most of them, or all if they are not special.
    pub(super) fn are_in(&self, run: &Evidence) -> bool {
        let has =
            |topic: &Topic, line: &str| run.said.get(topic).is_some_and(|said| said.contains(line));
        let fitting =
            self.lines.iter().filter(|(topic, line, is_there)| has(topic, line) == *is_there);
        match self.are_special {
            true => fitting.count() >= majority(self.lines.len()),
            false => fitting.count() == self.lines.len(),
        }
    }
}

/// In which share of the runs nodes say or log each line.
fn shares(runs: &[Evidence]) -> BTreeMap<(&Topic, &str), f64> {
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

    /// A run in which 7000 says some lines in the end, and logs others.
    fn run(said: &[&str], logged: &[&str]) -> Evidence {
        let lines = |of: &[&str]| of.iter().map(|&line| line.to_owned()).collect();
        let name = || "7000".to_owned();
        Evidence {
            ending: Ending::Done,
            failure: None,
            said: [(Topic::Nodes(name()), lines(said)), (Topic::Log(name()), lines(logged))].into(),
            times: Vec::new(),
            outages: Vec::new(),
        }
    }

    #[test]
    fn a_run_is_recognised_by_what_only_those_show_that_break_the_invariant() {
        let broken = vec![run(&["7001 master", "7002 master"], &["took over", "ready"]); 30];
        let held = vec![run(&["7001 slave", "7002 master"], &["ready"]); 30];
        let signs = Signs::of(&broken, &held).unwrap();
        assert_eq!(signs.lines.len(), 3);
        let with_other_words = run(&["7001 master", "7002 master"], &["took over", "a new line"]);
        assert!(signs.are_in(&with_other_words));
        assert!(!signs.are_in(&run(&["7001 slave", "7002 master"], &["a new line"])));
        assert!(Signs::of(&broken, &broken).is_none(), "nothing tells them apart");
    }

    #[test]
    fn where_it_is_always_broken_the_end_counts() {
        let broken = vec![run(&["7000 master", "7001 master", "7002 master"], &["ready"]); 30];
        let signs = Signs::of(&broken, &[]).unwrap();
        assert!(!signs.are_special);
        let same = run(&["7000 master", "7001 master", "7002 master"], &["something else"]);
        assert!(signs.are_in(&same));
        assert!(!signs.are_in(&run(&["7000 master", "7001 master", "7002 slave"], &["ready"])));
    }
}
