//! The default report, which lists as many results as fit on a screen of 80 columns by 24 lines.

use textwrap::core::display_width;

use crate::report::command::ReplayCommand;
use crate::report::layout::{COLUMNS, fitted, printable};
use crate::report::ranking::{RankedResult, ResultClass, heading, ranked};
use crate::report::{CampaignReport, ReportContext, figures, summary};
use sim_store::shared_sort::SharedSort;

/// Leaves one line for the throughput on stderr, and one for the shell's prompt.
const LINES: usize = 22;
/// The summary and the first notes are never left out.
const HEAD_LINES: usize = 6;
/// A longer command is printed once at most, and abbreviated after that.
const COMMAND_LINES: usize = 2;

/// Returns the lines of the report. A result is shown whole or not at all.
pub(super) fn lines(report: &CampaignReport<'_>) -> Vec<String> {
    let results = by_urgency(ranked(report));
    let mut totals = figures::harm(report);
    totals.extend(figures::untested_properties(report.tally));
    let totals = totals.iter().flat_map(|line| fitted(line)).collect();
    let body = Body { report, results, totals };

    // The head must leave room for the most urgent result with a one-line command.
    let min_results = body.results.len().min(1);
    let min_height = body.render(min_results, 1).len();
    let mut lines = head(report, LINES.saturating_sub(min_height).max(HEAD_LINES));

    // Spare lines go to the first replay command, and then to further results.
    let available = LINES.saturating_sub(lines.len());
    let command_lines = available.saturating_sub(min_height) + 1;
    let mut longest_fit = body.render(min_results, command_lines);
    for count in min_results + 1..=body.results.len() {
        let candidate = body.render(count, command_lines);
        if candidate.len() > available {
            break;
        }
        longest_fit = candidate;
    }

    lines.extend(longest_fit);
    lines
}

/// Returns the summary and the notes, truncated to `limit` lines.
fn head(report: &CampaignReport<'_>, limit: usize) -> Vec<String> {
    let mut lines = fitted(&summary(report));
    lines.extend(report.context.notes.iter().flat_map(|note| fitted(note)));
    if lines.len() > limit {
        lines.truncate(limit - 1);
        lines.push("  (continued in the full report)".to_owned());
    }
    lines
}

/// The part of the report below the summary and the notes.
struct Body<'a> {
    report: &'a CampaignReport<'a>,
    results: Vec<RankedResult<'a>>,
    totals: Vec<String>,
}

impl Body<'_> {
    /// Lists the first `count` results. The first command may take `command_lines` lines.
    fn render(&self, count: usize, command_lines: usize) -> Vec<String> {
        let context = self.report.context;
        let (shown, hidden) = self.results.split_at(count);

        let mut listing = entries(self.report, shown, command_lines);
        // Without any violation, offer a test case that has still harmed clients.
        if self.results.is_empty()
            && let Some(worst) = self.report.tally.harm.values().next()
        {
            listing.push("Replay a test case from below:".to_owned());
            listing.extend(command(&context.replay, &worst.seed.to_string(), command_lines));
        }

        let mut lines = vec![String::new()];
        if !listing.is_empty() {
            lines.extend(listing);
            lines.push(String::new());
        }
        lines.extend_from_slice(&self.totals);
        lines.extend(footer(hidden, context));
        lines
    }
}

/// Sorts the results in the order in which they get a place on the screen.
fn by_urgency(mut results: Vec<RankedResult<'_>>) -> Vec<RankedResult<'_>> {
    results.shared_sort_by_key(|result| (result.section(), result.class));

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
    results.shared_sort_by_key(RankedResult::rank);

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
        let count =
            hidden.iter().filter(|result| result.class == class && !result.is_anomaly()).count();
        if count > 0 {
            counts.push(format!("{count} {name}"));
        }
    }

    let anomalies: Vec<_> = hidden.iter().filter(|result| result.is_anomaly()).collect();
    if !anomalies.is_empty() {
        let noun = if anomalies.len() == 1 { "anomaly" } else { "anomalies" };
        let new = anomalies.iter().filter(|result| result.class == ResultClass::New).count();
        let new = if new > 0 { format!(" ({new} NEW)") } else { String::new() };
        counts.push(format!("{} protocol {noun}{new}", anomalies.len()));
    }

    let mut lines = Vec::new();
    if !counts.is_empty() {
        lines = fitted(&format!("not shown: {}", counts.join(", ")));
    }
    let saved =
        context.details.as_ref().map(|path| printable(&format!("details: {}", path.display())));
    lines.push(match saved {
        Some(line) if display_width(&line) <= COLUMNS => line,
        Some(_) => "details: report.txt in --out".to_owned(),
        None => "details: add --full or --out DIR".to_owned(),
    });
    lines
}
