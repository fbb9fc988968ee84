//! Formats the result of looking for a remedy.

use crate::remedy::{
    CounterexampleTest, PartialRemedy, Rejection, RemedyCost, RemedyEvidence, RemedyObstacle,
    RemedyReport, RemedyVerdict,
};
use crate::report::harm::rounded;
use crate::report::layout::{indented, wrapped};
use crate::report::{exhaustive, finding_id};
use crate::trial::experiment::Contrast;
use sim_scenario::units::plural;
use sim_store::rng::Seed;
use sim_store::time::Span;

/// Returns the verdict and its evidence, followed by a blank line.
#[must_use]
pub fn text(report: &RemedyReport) -> String {
    let lines: Vec<String> =
        paragraphs(report).iter().flat_map(|paragraph| wrapped(paragraph)).collect();
    lines.join("\n") + "\n\n"
}

/// Returns the change that ends the first counterexample of a search that is still running.
#[must_use]
pub fn candidate(candidate: &PartialRemedy) -> String {
    let mut lines = wrapped(&format!("Remedy for this counterexample: {}", candidate.remedy));
    let counts = pooled_counts(&candidate.counterexamples);
    lines.extend(indented(
        &format!("{counts} It may not cover other counterexamples."),
        "  ",
        "  ",
    ));
    lines.join("\n") + "\n\n"
}

/// Returns the verdict, the counts and the cost in a few lines.
pub(super) fn brief(report: &RemedyReport) -> Vec<String> {
    let mut sentences = Vec::from_iter(report.partial.as_ref().map(shortfall));
    if let Some(evidence) = evidence(report) {
        sentences.push(pooled_counts(&evidence.counterexamples));
        sentences.push(format!("It passes {}.", plural(evidence.passed as usize, "new test case")));
        sentences.extend(brief_cost(evidence.cost));
    }

    let mut lines = wrapped(&headline(report));
    lines.extend(indented(&sentences.join(" "), "  ", "  "));
    lines
}

/// Describes the search for a remedy: the verdict, its evidence and the rejected candidates.
pub(super) fn paragraphs(report: &RemedyReport) -> Vec<String> {
    let mut paragraphs = vec![headline(report)];
    if let Some(partial) = &report.partial {
        paragraphs.push(format!("{} ends the first counterexample.", partial.remedy));
        paragraphs.extend(partial.counterexamples.iter().map(counts));
    }
    if let Some(evidence) = evidence(report).filter(|evidence| evidence.passed > 0) {
        paragraphs.extend(evidence.counterexamples.iter().map(counts));
        paragraphs.push(new_search(evidence));
        paragraphs.extend(cost(evidence));
    }
    paragraphs.extend(rejections(report));
    paragraphs
}

fn headline(report: &RemedyReport) -> String {
    let tried = plural(report.rejected.len(), "candidate");
    match &report.verdict {
        RemedyVerdict::Survives(evidence) if evidence.is_significant() => {
            format!("Remedy: {}", evidence.remedy)
        }
        RemedyVerdict::Survives(evidence) => {
            format!("Unconfirmed remedy, because the failure is too rare: {}", evidence.remedy)
        }
        RemedyVerdict::NoneSurvives => {
            format!("No remedy: none of {tried} (single changes and pairs) survives.")
        }
        RemedyVerdict::CutShort(Some(evidence)) => {
            format!("Unconfirmed remedy, because its search was cut short: {}", evidence.remedy)
        }
        RemedyVerdict::CutShort(None) => {
            format!("The search for a remedy was cut short after {tried}.")
        }
        RemedyVerdict::GaveUp(left) => format!(
            "No remedy among {tried}. The search was cut short at its limit of test cases, with \
             {left} untried."
        ),
        RemedyVerdict::NotTried(obstacle) => {
            format!("Remedies were not tried: {}.", why(*obstacle))
        }
    }
}

pub(super) fn id(test: &CounterexampleTest) -> String {
    let (signature, seed) = &test.hit;
    finding_id(Seed(*seed), signature)
}

fn counts(test: &CounterexampleTest) -> String {
    let Contrast { seeds, unchanged, changed } = test.contrast;
    let replay =
        if test.replay_fails && changed == 0 { ", but its replay still fails" } else { "" };
    format!(
        "{} fails with {unchanged} of {seeds} fresh seeds; with the change, {changed} of {seeds}{replay}.",
        id(test)
    )
}

fn pooled_counts(tests: &[CounterexampleTest]) -> String {
    if let [only] = tests {
        return counts(only);
    }
    let sum =
        |count: fn(Contrast) -> u32| tests.iter().map(|test| count(test.contrast)).sum::<u32>();
    format!(
        "The {} counterexamples fail {} of {} runs with fresh seeds; with the change, {}.",
        tests.len(),
        sum(|contrast| contrast.unchanged),
        sum(|contrast| contrast.seeds),
        sum(|contrast| contrast.changed)
    )
}

/// Names the counterexample that a change ends, and one that it does not cover.
fn shortfall(PartialRemedy { remedy, counterexamples }: &PartialRemedy) -> String {
    let first = id(&counterexamples[0]);
    match counterexamples.iter().find(|test| !test.passes()) {
        Some(uncovered) => format!(
            "{remedy} ends {first}, but does not cover all counterexamples: {}",
            counts(uncovered)
        ),
        None => format!("{remedy} ends {first}, but did not pass a wider search."),
    }
}

/// Names the figures that the remedy makes worse by more than a tenth.
fn brief_cost(RemedyCost { cases, unchanged, changed }: RemedyCost) -> Option<String> {
    let mut costs = Vec::new();
    if changed.confirmed_writes * 10 < unchanged.confirmed_writes * 9 {
        costs.push(format!(
            "{} confirmed writes instead of {}",
            changed.confirmed_writes, unchanged.confirmed_writes
        ));
    }
    if changed.downtime.0 * 10 > unchanged.downtime.0 * 11 {
        let mean = |total: Span| rounded(Span(total.0 / cases));
        costs.push(format!(
            "{} of mean downtime instead of {}",
            mean(changed.downtime),
            mean(unchanged.downtime)
        ));
    }
    (!costs.is_empty()).then(|| format!("Cost: {}.", costs.join(", and ")))
}

pub(super) fn evidence(report: &RemedyReport) -> Option<&RemedyEvidence> {
    match &report.verdict {
        RemedyVerdict::Survives(evidence) | RemedyVerdict::CutShort(Some(evidence)) => {
            Some(evidence)
        }
        _ => None,
    }
}

fn why(obstacle: RemedyObstacle) -> &'static str {
    match obstacle {
        RemedyObstacle::RealServer => "they are only tested on the model",
        RemedyObstacle::MissingShards => "`sim fuzz merge` tries them once all shards are complete",
        RemedyObstacle::EarlierResults => "these results come from an earlier version of sim",
        RemedyObstacle::NoCounterexample => "no counterexample could be shrunk",
        RemedyObstacle::NoRecurrence => "the failure does not recur with fresh seeds",
    }
}

/// Describes the test cases that a remedy has passed, in a random or an exhaustive search.
fn new_search(evidence: &RemedyEvidence) -> String {
    let RemedyEvidence { space, first_seed, planned, passed, .. } = evidence;
    let cases = plural(*passed as usize, "test case");
    let Some(space) = space else {
        let last = first_seed.wrapping_add(planned - 1);
        return format!(
            "New search: no `expect` step fails in {cases} with the same profile, from seeds \
             {first_seed}..{last}."
        );
    };

    let schedules = plural(space.schedules() as usize, "schedule");
    let extent = if *passed == space.cases() {
        format!("all {schedules} ({cases})")
    } else {
        format!("{passed} of the {} test cases for {schedules}", space.cases())
    };
    let bounds = exhaustive::bounds(space).join("; ");
    format!("New search with other seeds: the `expect` steps hold in {extent}: {bounds}.")
}

/// Returns a table that compares the same test cases without and with the remedy.
fn cost(evidence: &RemedyEvidence) -> Vec<String> {
    let RemedyCost { cases, unchanged, changed } = evidence.cost;
    if cases == 0 {
        return vec!["The cost could not be measured.".to_owned()];
    }

    let row = |name: &str, unchanged: &dyn ToString, changed: &dyn ToString| {
        format!("{name:<34}{:>10}{:>10}", unchanged.to_string(), changed.to_string())
    };
    let mean = |total: Span| rounded(Span(total.0 / cases));
    let title = format!("Cost, on the same {}:", plural(cases as usize, "test case"));
    let mut lines = vec![
        row(&title, &"unchanged", &"changed"),
        row("  cases that fail", &unchanged.failed, &changed.failed),
        row("  mean downtime", &mean(unchanged.downtime), &mean(changed.downtime)),
    ];
    if unchanged.ended_down + changed.ended_down > 0 {
        lines.push(row(
            "  cases still down at the end",
            &unchanged.ended_down,
            &changed.ended_down,
        ));
    }
    if unchanged.confirmed_writes + changed.confirmed_writes > 0 {
        lines.push(row(
            "  confirmed writes",
            &unchanged.confirmed_writes,
            &changed.confirmed_writes,
        ));
    }

    lines
}

/// Names the single changes that were ruled out, and counts the pairs.
fn rejections(report: &RemedyReport) -> Vec<String> {
    let mut paragraphs = Vec::new();
    for (rejection, label) in [
        (Rejection::FailsOtherSchedule, "Passes the counterexample, but fails another schedule"),
        (Rejection::FailsFirstCounterexample, "Fails the counterexample"),
        (Rejection::Vacuous, "Leaves writes unconfirmed even without faults"),
        (Rejection::Untestable, "Could not be tested"),
    ] {
        let mut names = Vec::new();
        let mut pairs = 0;
        for (remedy, _) in report.rejected.iter().filter(|(_, reason)| *reason == rejection) {
            if remedy.0.len() == 1 {
                names.push(remedy.to_string());
            } else {
                pairs += 1;
            }
        }
        if pairs > 0 {
            names.push(plural(pairs, "pair"));
        }
        if !names.is_empty() {
            paragraphs.push(format!("{label}: {}.", names.join("; ")));
        }
    }
    paragraphs
}
