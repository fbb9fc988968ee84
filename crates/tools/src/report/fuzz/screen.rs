//! The default report, which fits on a screen of 80 columns by 24 lines.

use std::cmp::Reverse;

use textwrap::core::display_width;

use crate::fuzz::tally::Tally;
use crate::report::fuzz::command::ReplayCommand;
use crate::report::fuzz::figures::{self, CoverageGaps};
use crate::report::fuzz::ranking::{RankedResult, ResultClass, ranked};
use crate::report::fuzz::{FuzzReport, ReportContext, summary};
use sim_runner::report::width::Width;
use sim_scenario::units::plural;
use sim_scenario::visible::Visible;

const COLUMNS: usize = 80;
/// Leaves one line for the throughput on stderr, and one for the shell's prompt.
const LINES: usize = 22;
/// The two blank lines around the results, and the last line.
const FRAME_LINES: usize = 3;
/// The lines that are reserved for the first result.
const RESULT_LINES: usize = 3;
/// A longer command is printed once at most, and abbreviated after that.
const COMMAND_LINES: usize = 2;

/// Returns the lines of the report.
pub(super) fn lines(report: &FuzzReport<'_>, context: &ReportContext) -> Vec<String> {
    let FuzzReport { tally, findings } = *report;
    let mut lines = wrapped(&summary(tally, findings, context), 2);
    lines.extend(context.notes.iter().flat_map(|note| wrapped(note, 3)));
    let brief = totals(tally, 1);
    let limit = LINES - FRAME_LINES - RESULT_LINES - brief.len();
    if lines.len() > limit {
        lines.truncate(limit - 1);
        lines.push("  (continued in the full report)".to_owned());
    }
    let mut results = ranked(tally, findings, context);
    results.sort_by_key(|result| result.class);

    let room = |totals: &[String]| (LINES - FRAME_LINES).saturating_sub(lines.len() + totals.len());
    let (shown, mut body) = select(&results, &context.replay, room(&brief));
    if let Some(count) = tally.harm.values().next().filter(|_| results.is_empty()) {
        body.push("Replay a test case from below:".to_owned());
        body.extend(command(&context.replay, &count.seed.to_string(), room(&brief).max(1) - 1));
    }
    let longer = totals(tally, 3);
    let totals = if body.len() <= room(&longer) { longer } else { brief };
    if !body.is_empty() {
        lines.push(String::new());
        lines.extend(body);
    }
    lines.push(String::new());
    lines.extend(totals);
    lines.push(last_line(&results[shown..], context));
    lines
}

/// Fills `room` lines with the first of `results`, sorted by harm. Also returns their number.
fn select(
    results: &[RankedResult<'_>],
    replay: &ReplayCommand,
    room: usize,
) -> (usize, Vec<String>) {
    let render = |count: usize, headline_lines: usize| {
        let mut shown = results[..count].to_vec();
        shown.sort_by_key(|result| Reverse(result.harm));
        let entry = |(index, result): (usize, &RankedResult<'_>)| {
            let headline = wrapped(&result.headline(), headline_lines);
            let limit = if index == 0 { room.saturating_sub(2) } else { COMMAND_LINES };
            [headline, command(replay, &result.id(), limit)].concat()
        };
        shown.iter().enumerate().flat_map(entry).collect::<Vec<String>>()
    };
    let fill = |limit: usize, headline_lines| {
        let all = (1..=limit).map(|count| (count, render(count, headline_lines)));
        all.take_while(|(_, lines)| lines.len() <= room).last().unwrap_or_default()
    };
    // Shorten the headlines only if that makes room for more new findings or failed promises.
    let urgent = results.iter().take_while(|result| result.class <= ResultClass::New).count();
    let (full, short) = (fill(results.len(), 2), fill(urgent, 1));
    if short.0 > full.0 { short } else { full }
}

/// Returns the replay command. Its campaign is abbreviated if it needs more than `limit` lines.
fn command(replay: &ReplayCommand, id: &str, limit: usize) -> Vec<String> {
    let lines = replay.lines(id, COLUMNS);
    if lines.len() <= limit { lines } else { vec![format!("  sim fuzz ... --show {id}")] }
}

/// Describes the harm, coverage and exemptions. Each list may take up to `list_lines` lines.
fn totals(tally: &Tally, list_lines: usize) -> Vec<String> {
    let mut lines: Vec<String> = figures::harm(tally).iter().map(|line| clipped(line)).collect();
    lines.extend(wrapped(&figures::properties(tally), 2));

    let CoverageGaps { invariants, faults, paths } = CoverageGaps::of(tally);
    let paths: Vec<String> = paths.iter().map(ToString::to_string).collect();
    let groups = [
        (invariants, "invariant"),
        (faults, "fault kind"),
        (paths.iter().map(String::as_str).collect(), "protocol path"),
    ];
    // The paths have sentences instead of names, so they are only counted.
    let names = groups[0].0.len() + groups[1].0.len();
    let never_tested = |mut named: usize| {
        let mut parts = Vec::new();
        for (group, what) in &groups {
            let (shown, rest) = group.split_at(named.min(group.len()));
            named -= shown.len();
            parts.extend(shown.iter().map(|&name| name.to_owned()));
            let what = if shown.is_empty() { (*what).to_owned() } else { format!("more {what}") };
            parts.extend((!rest.is_empty()).then(|| plural(rest.len(), &what)));
        }
        format!("never tested: {}", parts.join(", "))
    };
    if names + paths.len() > 0 {
        lines.extend(longest_list(names, list_lines, never_tested));
    }

    let exemptions = figures::exemptions(tally);
    let total: u64 = exemptions.iter().map(|(_, cases)| cases).sum();
    let exempted = |named: usize| {
        let each = exemptions[..named].iter().map(|(it, cases)| format!("{} {cases}", it.name()));
        let parts: Vec<String> =
            each.chain((named < exemptions.len()).then(|| "...".into())).collect();
        match named {
            0 => format!("exemptions: {total}"),
            _ => format!("exemptions: {total} ({})", parts.join(", ")),
        }
    };
    if !tally.tested.is_empty() {
        lines.extend(longest_list(exemptions.len(), list_lines, exempted));
    }
    lines
}

/// Returns the text that names the most of `count` items within `limit` lines.
fn longest_list(count: usize, limit: usize, text: impl Fn(usize) -> String) -> Vec<String> {
    let fits = |&named: &usize| {
        // Wrapping is slow, so skip texts that are too long however they are broken. The items are
        // ASCII names, and each line break replaces a space.
        let text = text(named);
        text.len() <= limit.saturating_mul(COLUMNS + 1) && wrapped(&text, usize::MAX).len() <= limit
    };
    wrapped(&text((1..=count).rev().find(fits).unwrap_or(0)), limit)
}

/// Counts the results that did not fit, and points to the full report.
fn last_line(hidden: &[RankedResult<'_>], context: &ReportContext) -> String {
    let classes = [
        (ResultClass::FailedPromise, "FAILED"),
        (ResultClass::New, "NEW"),
        (ResultClass::Known, "known"),
        (ResultClass::SideEffect, "caused by fixes"),
        (ResultClass::NotShrunk, "not shrunk"),
    ];
    let count = |(class, name)| match hidden.iter().filter(|it| it.class == class).count() {
        0 => None,
        count => Some(format!("{count} {name}")),
    };
    let counts: Vec<String> = classes.into_iter().filter_map(count).collect();
    let start = match counts.is_empty() {
        true => "details:".to_owned(),
        false => format!("not shown: {}; details:", counts.join(", ")),
    };
    let places = match &context.details {
        Some(path) => vec![path.display().to_string(), "report.txt in --out".to_owned()],
        None => vec!["add --full or --out DIR".to_owned()],
    };
    let mut lines = places.iter().map(|place| printable(&format!("{start} {place}")));
    let line = lines.find(|line| display_width(line) <= COLUMNS);
    line.unwrap_or_else(|| clipped(&format!("{start} --full")))
}

/// Wraps text with a hanging indent, and cuts it off after `limit` lines.
fn wrapped(text: &str, limit: usize) -> Vec<String> {
    let text = printable(text);
    let mut lines = Width::default().lines(&text);
    if lines.len() > 1 {
        let rest = text[lines[0].len()..].trim_start();
        lines.truncate(1);
        let others = Width::default().minus(2).lines(rest);
        lines.extend(others.iter().map(|line| format!("  {line}")));
    }
    if lines.len() > limit {
        let rest = lines.split_off(limit);
        lines[limit - 1] += &format!(" {}", rest.join(" ").trim_start());
    }
    lines.iter().map(|line| clipped(line)).collect()
}

/// Escapes control characters. Promises and paths come from the user.
fn printable(text: &str) -> String {
    Visible(&text.replace(['\n', '\r', '\t'], " ")).to_string()
}

/// Shortens a line to the width of the screen.
fn clipped(line: &str) -> String {
    if display_width(line) <= COLUMNS {
        return line.to_owned();
    }
    let starts = line.char_indices().map(|(index, _)| &line[..index]);
    let start = starts.take_while(|start| display_width(start) + 3 <= COLUMNS).last();
    format!("{}...", start.unwrap_or_default())
}
