//! Formats the result of looking for a remedy.

use crate::remedy::{
    Rejection, RemedyCost, RemedyEvidence, RemedyObstacle, RemedyReport, RemedyVerdict,
};
use crate::report::exhaustive;
use crate::report::harm::rounded;
use crate::report::layout::wrapped;
use sim_scenario::units::plural;
use sim_store::time::Span;

/// If the unchanged cluster fails less often than this, a useless change could easily pass too.
const CONVINCING_FAILURES: u64 = 3;

/// Returns the verdict and its evidence, followed by a blank line.
#[must_use]
pub fn text(report: &RemedyReport) -> String {
    let lines: Vec<String> =
        paragraphs(report).iter().flat_map(|paragraph| wrapped(paragraph)).collect();
    lines.join("\n") + "\n\n"
}

/// Describes the search for a remedy: the verdict, its evidence and the rejected candidates.
pub(super) fn paragraphs(report: &RemedyReport) -> Vec<String> {
    let tried = plural(report.rejected.len(), "candidate");
    let mut paragraphs = vec![match &report.verdict {
        RemedyVerdict::Survives(evidence) => format!("Remedy: {}", evidence.remedy),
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
    }];

    if let Some(evidence) = evidence(report).filter(|evidence| evidence.passed > 0) {
        paragraphs.push(new_search(evidence));
        paragraphs.extend(cost(evidence));
    }
    paragraphs.extend(rejections(report));
    paragraphs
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
        RemedyObstacle::NoCounterexample => "the first counterexample could not be shrunk",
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

    // Scale the unchanged cluster's failure rate to the test cases that the remedy has passed.
    if unchanged.failed * evidence.passed < CONVINCING_FAILURES * cases {
        lines.push(
            "The unchanged cluster fails too few of these cases to rule out luck.".to_owned(),
        );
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
