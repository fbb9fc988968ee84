//! Searches for the waits that make all seeds agree.
//!
//! The search finds the first step at which any two seeds differ, and inserts `wait until cluster
//! settles` before that step or an earlier one. This repeats until all seeds agree, or until no wait
//! helps.

use std::collections::BTreeMap;

use super::causes::RandomCause;
use super::comparison::{SeedComparison, SeedRuns};
use sim_core::Seed;
use sim_scenario::condition::Condition;
use sim_scenario::plan::Plan;
use sim_scenario::step::{Step, StepKind};

/// The maximum number of waits to insert.
const WAITS_MAX: usize = 12;
/// The maximum number of places at which a single wait is tried.
const CANDIDATE_POSITIONS_MAX: usize = 6;

/// The result of the search. Steps are given by their index in the plan.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum WaitSearchResult {
    /// All seeds agree if the cluster settles before each of these steps, which may be none.
    SeedsAgree(Vec<usize>),
    /// Two seeds differ by the end of this step, although the cluster has settled before it. Each has
    /// the first line that only it prints.
    Random { step: usize, lines: [(Seed, Option<String>); 2], cause: Option<RandomCause> },
    /// The seeds differ from this step on, and the script fails if it waits there.
    Unknown { step: usize },
    /// The seeds still differ at this step, after the maximum number of waits.
    TooManyWaits { step: usize },
}

pub(super) fn search(runs: SeedRuns<'_>) -> WaitSearchResult {
    let mut waits = Vec::new();
    loop {
        let other = match runs.compare_whole(&waits) {
            SeedComparison::Differs(other) => other,
            SeedComparison::Failed if !waits.is_empty() => {
                return WaitSearchResult::Unknown { step: waits[0] };
            }
            SeedComparison::Equal | SeedComparison::Failed => {
                return WaitSearchResult::SeedsAgree(waits);
            }
        };

        let step = runs.first_difference(&waits, other);
        if waits.len() >= WAITS_MAX {
            return WaitSearchResult::TooManyWaits { step };
        }
        let Some(positions) = missing_waits(runs, &waits, step) else {
            return classify_difference(runs, &waits, step);
        };
        waits.extend(positions);
        waits.sort_unstable();
    }
}

/// Returns the places at which more waits make all seeds agree up to `step`.
fn missing_waits(runs: SeedRuns<'_>, waits: &[usize], step: usize) -> Option<Vec<usize>> {
    let is_enough =
        |added: &[usize]| runs.compare(&[waits, added].concat(), step) == SeedComparison::Equal;
    let mut positions = candidate_positions(runs.plan, step);
    positions.retain(|place| !waits.contains(place));
    if let Some(&place) =
        positions.iter().take(CANDIDATE_POSITIONS_MAX).find(|&&place| is_enough(&[place]))
    {
        return Some(vec![place]);
    }

    // Several races can show only at the end, so wait everywhere, and then drop the needless waits.
    if positions.len() < 2 || !is_enough(&positions) {
        return None;
    }
    for index in (0..positions.len().min(WAITS_MAX)).rev() {
        let mut fewer = positions.clone();
        fewer.remove(index);
        if is_enough(&fewer) {
            positions = fewer;
        }
    }
    Some(positions)
}

/// Returns the places at which a wait could affect `step`, the most natural one first.
fn candidate_positions(plan: &Plan, step: usize) -> Vec<usize> {
    // A wait between two consecutive faults would change what the script tests, so only lengthen the
    // waits that it has, and follow its operations.
    let mut positions = Vec::new();
    for place in (1..=step).rev() {
        let previous = &plan.steps[place - 1];
        let is_operation = matches!(previous.step.kind(), StepKind::Operation(_));
        if (previous.is_waiting_step() || is_operation) && !plan.steps[place].is_waiting_step() {
            positions.push(place);
        }
    }

    let nearest = start_of_group(plan, step);
    positions.retain(|&place| place != nearest);
    let position = if plan.steps[step].is_waiting_step() { positions.len() } else { 0 };
    positions.insert(position, nearest);

    positions.retain(|&place| !follows_settling(plan, place));
    positions
}

/// Returns the first of the queries and assertions that lead up to `step`, not counting comments.
fn start_of_group(plan: &Plan, step: usize) -> usize {
    let start =
        plan.steps[..step].iter().rposition(|other| !other.is_passive()).map_or(0, |at| at + 1);
    (start..step).find(|&index| !matches!(plan.steps[index].step, Step::Note(_))).unwrap_or(step)
}

fn follows_settling(plan: &Plan, place: usize) -> bool {
    let previous = plan.steps[..place].iter().rfind(|step| !step.is_passive());
    previous.is_some_and(|step| matches!(step.step, Step::WaitUntil(Condition::Settled, _)))
}

/// Classifies a difference at `step` that no wait removes.
fn classify_difference(runs: SeedRuns<'_>, waits: &[usize], step: usize) -> WaitSearchResult {
    let SeedRuns { plan, seeds, .. } = runs;
    let mut waits = waits.to_vec();
    let nearest = start_of_group(plan, step);
    if !follows_settling(plan, nearest) {
        waits.push(nearest);
    }

    let SeedComparison::Differs(other) = runs.compare(&waits, step) else {
        return WaitSearchResult::Unknown { step };
    };
    let [one_text, other_text] = [seeds[0], other].map(|seed| runs.output(&waits, seed, step));
    // The cluster may never settle, so that the step is not reached.
    if !one_text.has_reached_step || !other_text.has_reached_step {
        return WaitSearchResult::Unknown { step };
    }

    let lines = [
        (seeds[0], distinctive_line(&one_text.text, &other_text.text)),
        (other, distinctive_line(&other_text.text, &one_text.text)),
    ];
    let cause = RandomCause::find(SeedRuns { seeds: &[seeds[0], other], ..runs }, &waits, step);
    WaitSearchResult::Random { step, lines, cause }
}

/// Returns the first line of `text` that occurs more often there than in `other`.
fn distinctive_line(text: &str, other: &str) -> Option<String> {
    let mut unmatched: BTreeMap<&str, usize> = BTreeMap::new();
    for line in other.lines() {
        *unmatched.entry(line).or_default() += 1;
    }
    for line in text.lines().filter(|line| !line.is_empty()) {
        match unmatched.get_mut(line) {
            Some(count) if *count > 0 => *count -= 1,
            _ => return Some(line.to_owned()),
        }
    }
    None
}
