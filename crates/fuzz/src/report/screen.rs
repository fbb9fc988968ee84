//! The default report, which lists as many results as fit on a screen of 80 columns by 24 lines.

use textwrap::core::display_width;

use crate::report::command::ReplayCommand;
use crate::report::layout::{COLUMNS, fitted, printable};
use crate::report::ranking::{RankedResult, ResultClass, heading, ranked};
use crate::report::{CampaignReport, ReportContext, figures, summary};

/// Leaves one line for the throughput on stderr, and one for the shell's prompt.
const LINES: usize = 22;
/// The summary and the first notes are never left out.
const HEAD_LINES: usize = 6;
/// A longer command is printed once at most, and abbreviated after that.
const COMMAND_LINES: usize = 2;

/// Returns the lines of the report. A result is shown whole or not at all.
pub(super) fn lines(report: &CampaignReport<'_>) -> Vec<String> {
    let context = report.context;
    let results = by_urgency(ranked(report));
    let mut totals = figures::harm(report);
    totals.extend(figures::untested_properties(report.tally));
    let totals: Vec<String> = totals.iter().flat_map(|line| fitted(line)).collect();

    let render = |count: usize, command_lines: usize| {
        let mut lines = entries(report, &results[..count], command_lines);
        if let Some(worst) = report.tally.harm.values().next().filter(|_| results.is_empty()) {
            lines.push("Replay a test case from below:".to_owned());
            lines.extend(command(&context.replay, &worst.seed.to_string(), command_lines));
        }
        if !lines.is_empty() {
            lines.push(String::new());
        }
        [vec![String::new()], lines, totals.clone(), footer(&results[count..], context)].concat()
    };

    let mut lines = fitted(&summary(report));
    lines.extend(context.notes.iter().flat_map(|note| fitted(note)));
    let least = results.len().min(1);
    let shortest = render(least, 1).len();
    let limit = LINES.saturating_sub(shortest).max(HEAD_LINES);
    if lines.len() > limit {
        lines.truncate(limit - 1);
        lines.push("  (continued in the full report)".to_owned());
    }

    let room = LINES.saturating_sub(lines.len());
    let command_lines = room.saturating_sub(shortest) + 1;
    let longer = (least + 1..=results.len()).map(|count| render(count, command_lines));
    let longest = longer.take_while(|body| body.len() <= room).last();
    lines.extend(longest.unwrap_or_else(|| render(least, command_lines)));
    lines
}

/// Sorts the results in the order in which they get a place on the screen.
fn by_urgency(mut results: Vec<RankedResult<'_>>) -> Vec<RankedResult<'_>> {
    results.sort_by_key(|result| (result.section(), result.class));

    // A new anomaly sets the exit code. If nothing else does, it comes right after the worst harm.
    let first_failure = results.iter().position(|result| result.class <= ResultClass::New);
    if let Some(index) = first_failure.filter(|&index| index > 1) {
        results[1..=index].rotate_right(1);
    }
    results
}

/// Lists results under their headings. The first command may take `command_lines` lines.
fn entries(
    report: &CampaignReport<'_>,
    results: &[RankedResult<'_>],
    command_lines: usize,
) -> Vec<String> {
    let mut results = results.to_vec();
    results.sort_by_key(RankedResult::rank);

    let mut lines = Vec::new();
    for (index, result) in results.iter().enumerate() {
        lines.extend(heading(&results, index).map(|heading| format!("{heading}:")));
        lines.extend(fitted(&result.headline(report)));
        if !result.is_counterexample(report) {
            let limit = if index == 0 { command_lines } else { COMMAND_LINES };
            lines.extend(command(&report.context.replay, &result.id(), limit));
        }
    }
    lines
}

/// Returns the replay command. Its campaign is abbreviated if it needs more than `limit` lines.
fn command(replay: &ReplayCommand, id: &str, limit: usize) -> Vec<String> {
    let lines = replay.lines(id, COLUMNS);
    if lines.len() <= limit { lines } else { vec![format!("  sim fuzz ... --show {id}")] }
}

/// Counts the results that did not fit, and points to the full report.
fn footer(hidden: &[RankedResult<'_>], context: &ReportContext) -> Vec<String> {
    let mut counts = Vec::new();
    for (class, name) in [
        (ResultClass::FailedPromise, "FAILED"),
        (ResultClass::New, "NEW"),
        (ResultClass::Known, "known"),
        (ResultClass::SideEffect, "caused by fixes"),
        (ResultClass::NotShrunk, "not shrunk"),
    ] {
        let count = hidden.iter().filter(|it| it.class == class && !it.is_anomaly()).count();
        if count > 0 {
            counts.push(format!("{count} {name}"));
        }
    }
    let anomalies: Vec<_> = hidden.iter().filter(|it| it.is_anomaly()).collect();
    if !anomalies.is_empty() {
        let noun = if anomalies.len() == 1 { "anomaly" } else { "anomalies" };
        let new = anomalies.iter().filter(|it| it.class == ResultClass::New).count();
        let new = if new > 0 { format!(" ({new} NEW)") } else { String::new() };
        counts.push(format!("{} protocol {noun}{new}", anomalies.len()));
    }

    let mut lines = Vec::new();
    if !counts.is_empty() {
        lines = fitted(&format!("not shown: {}", counts.join(", ")));
    }
    let saved = context.details.as_ref().map(|it| printable(&format!("details: {}", it.display())));
    lines.push(match saved {
        Some(line) if display_width(&line) <= COLUMNS => line,
        Some(_) => "details: report.txt in --out".to_owned(),
        None => "details: add --full or --out DIR".to_owned(),
    });
    lines
}
