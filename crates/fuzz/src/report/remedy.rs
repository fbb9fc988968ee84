//! Formats the result of looking for a remedy.

use crate::remedy::{
    CounterexampleTest, PartialRemedy, RemedyCost, RemedyEvidence, RemedyRejection, RemedyReport,
    RemedySkipReason, RemedyVerdict,
};
use crate::report::harm::format_rounded;
use crate::report::layout::{wrap, wrap_with_indents};
use crate::report::{exhaustive, finding_id};
use crate::trial::experiment::PairedFailures;
use sim_core::{Seed, Span};
use sim_scenario::units::plural;

/// Returns the verdict and its evidence, followed by a blank line.
#[must_use]
pub fn text(report: &RemedyReport) -> String {
    let lines: Vec<String> =
        paragraphs(report).iter().flat_map(|paragraph| wrap(paragraph)).collect();
    lines.join("\n") + "\n\n"
}

/// Returns the change that ends the first counterexample of a search that is still running.
#[must_use]
pub fn candidate(candidate: &PartialRemedy) -> String {
    let mut lines = wrap(&format!("Remedy for this counterexample: {}", candidate.remedy));
    let counts = pooled_counts(&candidate.counterexamples);
    lines.extend(wrap_with_indents(
        &format!("{counts} It may not cover other counterexamples."),
        "  ",
        "  ",
    ));
    lines.join("\n") + "\n\n"
}

/// Returns the verdict, the counts and the cost in a few lines.
pub(super) fn brief_lines(report: &RemedyReport) -> Vec<String> {
    let mut sentences = Vec::from_iter(report.partial.as_ref().map(describe_partial_remedy));
    if let Some(evidence) = evidence(report) {
        sentences.push(pooled_counts(&evidence.counterexamples));
        sentences.push(format!(
            "It passes {}.",
            plural(evidence.passed_cases as usize, "new test case")
        ));
        sentences.extend(brief_cost(evidence.cost));
    }

    let mut lines = wrap(&headline(report));
    lines.extend(wrap_with_indents(&sentences.join(" "), "  ", "  "));
    lines
}

/// Describes the search for a remedy: the verdict, its evidence and the rejected candidates.
pub(super) fn paragraphs(report: &RemedyReport) -> Vec<String> {
    let mut paragraphs = vec![headline(report)];
    if let Some(partial) = &report.partial {
        paragraphs.push(format!("{} ends the first counterexample.", partial.remedy));
        paragraphs.extend(partial.counterexamples.iter().map(counts));
    }
    if let Some(evidence) = evidence(report).filter(|evidence| evidence.passed_cases > 0) {
        paragraphs.extend(evidence.counterexamples.iter().map(counts));
        paragraphs.push(describe_verification(evidence));
        paragraphs.extend(cost_table(evidence));
    }
    paragraphs.extend(rejections(report));
    paragraphs
}

fn headline(report: &RemedyReport) -> String {
    let tried = plural(report.rejected.len(), "candidate");
    match &report.verdict {
        RemedyVerdict::Found(evidence) if evidence.is_significant() => {
            format!("Remedy: {}", evidence.remedy)
        }
        RemedyVerdict::Found(evidence) => {
            format!("Unconfirmed remedy, because the failure is too rare: {}", evidence.remedy)
        }
        RemedyVerdict::NoneFound if let [(only, _)] = &report.rejected[..] => {
            format!("No remedy: {only} is not enough.")
        }
        RemedyVerdict::NoneFound => {
            format!("No remedy: none of {tried} (single changes and pairs) survives.")
        }
        RemedyVerdict::Cancelled(Some(evidence)) => {
            format!("Unconfirmed remedy, because its search was cut short: {}", evidence.remedy)
        }
        RemedyVerdict::Cancelled(None) => {
            format!("The search for a remedy was cut short after {tried}.")
        }
        RemedyVerdict::SearchLimitReached(left) => format!(
            "No remedy among {tried}. The search was cut short at its limit of test cases, with \
             {left} untried."
        ),
        RemedyVerdict::NotTried(skip_reason) => {
            format!(
                "Remedies for the promise were not tried: {}.",
                describe_skip_reason(*skip_reason)
            )
        }
    }
}

pub(super) fn id(test: &CounterexampleTest) -> String {
    let (signature, seed) = &test.case;
    finding_id(Seed(*seed), signature)
}

fn counts(test: &CounterexampleTest) -> String {
    let PairedFailures { seeds, unchanged, changed } = test.failures;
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
    let sum = |count: fn(PairedFailures) -> u32| {
        tests.iter().map(|test| count(test.failures)).sum::<u32>()
    };
    format!(
        "The {} counterexamples fail {} of {} runs with fresh seeds; with the change, {}.",
        tests.len(),
        sum(|failures| failures.unchanged),
        sum(|failures| failures.seeds),
        sum(|failures| failures.changed)
    )
}

/// Names the counterexample that a change ends, and one that it does not cover.
fn describe_partial_remedy(PartialRemedy { remedy, counterexamples }: &PartialRemedy) -> String {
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
        let mean = |total: Span| format_rounded(Span(total.0 / cases));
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
        RemedyVerdict::Found(evidence) | RemedyVerdict::Cancelled(Some(evidence)) => Some(evidence),
        _ => None,
    }
}

fn describe_skip_reason(skip_reason: RemedySkipReason) -> &'static str {
    match skip_reason {
        RemedySkipReason::RealServer => "they are only tested on the model",
        RemedySkipReason::MissingShards => {
            "`sim fuzz merge` tries them once all shards are complete"
        }
        RemedySkipReason::OutdatedResults => "these results come from an earlier version of sim",
        RemedySkipReason::NoCounterexample => "no counterexample could be shrunk",
        RemedySkipReason::NoRecurrence => "the failure does not recur with fresh seeds",
    }
}

/// Describes the test cases that a remedy has passed, in a random or an exhaustive search.
fn describe_verification(evidence: &RemedyEvidence) -> String {
    let RemedyEvidence { space, first_seed, planned_cases, passed_cases, .. } = evidence;
    let cases = plural(*passed_cases as usize, "test case");
    let Some(space) = space else {
        let last = first_seed.wrapping_add(planned_cases - 1);
        return format!(
            "New search: no `expect` step fails in {cases} with the same profile, from seeds \
             {first_seed}..{last}."
        );
    };

    let schedules = plural(space.schedule_count() as usize, "schedule");
    let extent = if *passed_cases == space.case_count() {
        format!("all {schedules} ({cases})")
    } else {
        format!("{passed_cases} of the {} test cases for {schedules}", space.case_count())
    };
    let bounds = exhaustive::bounds(space).join("; ");
    format!("New search with other seeds: the `expect` steps hold in {extent}: {bounds}.")
}

/// Returns a table that compares the same test cases without and with the remedy.
fn cost_table(evidence: &RemedyEvidence) -> Vec<String> {
    let RemedyCost { cases, unchanged, changed } = evidence.cost;
    if evidence.remedy.changes_placement() {
        return Vec::new();
    }
    if cases == 0 {
        return vec!["The cost could not be measured.".to_owned()];
    }

    let row = |name: &str, unchanged: &dyn ToString, changed: &dyn ToString| {
        format!("{name:<34}{:>10}{:>10}", unchanged.to_string(), changed.to_string())
    };
    let mean = |total: Span| format_rounded(Span(total.0 / cases));
    let title = format!("Cost, on the same {}:", plural(cases as usize, "test case"));
    let mut lines = vec![
        row(&title, &"unchanged", &"changed"),
        row("  cases that fail", &unchanged.failed_cases, &changed.failed_cases),
        row("  mean downtime", &mean(unchanged.downtime), &mean(changed.downtime)),
    ];
    if unchanged.cases_ending_down + changed.cases_ending_down > 0 {
        lines.push(row(
            "  cases still down at the end",
            &unchanged.cases_ending_down,
            &changed.cases_ending_down,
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
        (
            RemedyRejection::FailsOtherSchedule,
            "Passes the counterexample, but fails another schedule",
        ),
        (RemedyRejection::FailsFirstCounterexample, "Fails the counterexample"),
        (RemedyRejection::BlocksWrites, "Leaves writes unconfirmed even without faults"),
        (RemedyRejection::Untestable, "Could not be tested"),
    ] {
        let mut names = Vec::new();
        let mut pairs = 0;
        for (remedy, _) in report.rejected.iter().filter(|(_, reason)| *reason == rejection) {
            if remedy.0.len() == 1 || remedy.changes_placement() {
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
