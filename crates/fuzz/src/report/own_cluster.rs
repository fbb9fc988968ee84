//! The default report of a random or exhaustive search of the user's cluster. A failure comes first,
//! and then the harm to clients.

use crate::campaign::verdict::CampaignStatus;
use crate::report::brief::{closing_sentences, note_lines, results};
use crate::report::impact::{Detail, ImpactReport};
use crate::report::layout::{COLUMNS, wrap_and_split_words, wrap_with_indents};
use crate::report::ranking::ResultClass;
use crate::report::{CampaignReport, entry, remedy};
use sim_scenario::units::plural;

const LINES_MAX: usize = 30;
const PROMISE_HINT: &str = "To fail for such harm, add a promise. ";
/// The outages that never end get these rows before any example, and more if room is left.
const ENDLESS_ROWS_MIN: usize = 2;
/// The least room for the counterexample and its remedy, if they were printed before the report.
const COUNTEREXAMPLE_LINES: usize = 14;
const CANDIDATE_REMEDY_LINES: usize = 4;
/// With more promises than this, those that have held are only counted.
const LISTED_PROMISES_MAX: usize = 3;

/// Returns the lines of the report. Examples and further failures are left out unless they fit.
pub(super) fn lines(report: &CampaignReport<'_>, impact: &ImpactReport<'_>) -> Vec<String> {
    let mut verdict = wrap_and_split_words(&report.headline());
    verdict.extend(report.caveat_lines());
    let mut title = Vec::new();
    if !report.leads_with_impact() {
        title.push(String::new());
        title.extend(wrap_and_split_words(&impact.title()));
    }
    let shortest_table = paragraph(impact.table(Detail::Brief, ENDLESS_ROWS_MIN));

    let mut remedy = Vec::new();
    if let Some(found) = report.remedy {
        remedy.push(String::new());
        remedy.extend(remedy::brief_lines(found));
    }
    let needs_hint = report.leads_with_impact() && !impact.impact.counts.is_empty();
    let hint = if needs_hint { PROMISE_HINT } else { "" };
    let summary = wrap_and_split_words(&format!("{hint}{}", closing_sentences(report)));

    let mut fixed =
        verdict.len() + remedy.len() + title.len() + shortest_table.len() + 1 + summary.len();
    fixed += counterexample_height(report);

    if !report.leads_with_impact() {
        let mut promises = promise_lines(report, LISTED_PROMISES_MAX);
        if report.counterexample.is_some() && fixed + promises.len() > LINES_MAX {
            promises = promise_lines(report, LISTED_PROMISES_MAX - 1);
        }
        fixed += promises.len();
        verdict.extend(promises);
    }

    // The bounds qualify a verdict. Without one, they give way to the examples. Those of a random
    // search also give way to a counterexample.
    let notes = note_lines(report);
    let is_crowded_out = report.counterexample.is_some() && fixed + notes.len() > LINES_MAX;
    let needs_notes = impact.is_exhaustive() || !(report.leads_with_impact() || is_crowded_out);
    if needs_notes {
        fixed += notes.len();
    }

    let mut room = LINES_MAX.saturating_sub(fixed);
    let failures =
        fitting_entries(report, failures(report), report.counterexample.is_none(), &mut room);
    let mut if_it_fits = |lines: Vec<String>| {
        let lines = paragraph(lines);
        let Some(left) = room.checked_sub(lines.len()) else { return Vec::new() };
        room = left;
        lines
    };
    let thresholds = if_it_fits(impact.threshold_table());
    let examples = impact.examples(Detail::Brief);
    let examples = examples.iter().flat_map(|example| if_it_fits(example.lines())).collect();

    let table = paragraph(impact.table(Detail::Brief, ENDLESS_ROWS_MIN + room));
    room -= table.len() - shortest_table.len();

    let mut lines = [verdict, failures, remedy, title, thresholds, table, examples].concat();
    lines.push(String::new());
    if needs_notes || notes.len() <= room {
        lines.extend(notes);
    }
    lines.extend(summary);
    lines
}

/// Puts an empty line before `lines`, if there are any.
fn paragraph(mut lines: Vec<String>) -> Vec<String> {
    if !lines.is_empty() {
        lines.insert(0, String::new());
    }
    lines
}

/// Returns the number of lines that may have been printed before the report.
fn counterexample_height(report: &CampaignReport<'_>) -> usize {
    let Some(finding) = report.counterexample else { return 0 };
    let entry = entry::text(finding, true, &report.context.replay, report.replays);
    COUNTEREXAMPLE_LINES.max(entry.lines().count() + CANDIDATE_REMEDY_LINES)
}

/// Describes the promises, of which at most `listed_max` get their own lines.
fn promise_lines(report: &CampaignReport<'_>, listed_max: usize) -> Vec<String> {
    let promises = &report.verdict.promises;
    let mut lines = Vec::new();
    let mut others = 0;
    for result in promises {
        if promises.len() <= listed_max || result.is_broken() || result.is_untested() {
            lines.push(format!("{}: {}", result.step(), report.promise_summary(result)));
        } else {
            others += 1;
        }
    }
    if lines.len() > listed_max {
        let omitted = lines.split_off(listed_max - 1).len();
        lines.push(format!("and {omitted} more that failed or could not be checked"));
    }
    if others > 0 {
        lines.push(format!("{} held wherever checked", plural(others, "`expect` step")));
    } else if promises.iter().any(|result| !result.is_fuzzed()) {
        // Only the script itself has checked such a step.
        lines.extend(report.script_line());
    }
    lines.iter().flat_map(|line| wrap_with_indents(line, "  ", "    ")).collect()
}

/// Returns the results that have failed the search, each with its ID.
fn failures(report: &CampaignReport<'_>) -> Vec<(Vec<String>, String)> {
    let mut results = results(report);
    match report.status() {
        CampaignStatus::BrokenPromise => {
            results.retain(|result| result.class == ResultClass::FailedPromise)
        }
        CampaignStatus::NewFinding(_) | CampaignStatus::Violation(_) => {}
        _ => results.clear(),
    }
    results.iter().map(|result| (entry::description(result, report.replays), result.id())).collect()
}

/// Returns the entries that fit into `room`, with their replay commands, and reduces `room`.
/// Commands after the first are abbreviated if that makes room for another entry.
fn fitting_entries(
    report: &CampaignReport<'_>,
    entries: Vec<(Vec<String>, String)>,
    needs_first: bool,
    room: &mut usize,
) -> Vec<String> {
    let command = |id: &str| report.context.replay.lines(id, COLUMNS);
    let full_length: usize =
        entries.iter().map(|(text, id)| 1 + text.len() + command(id).len()).sum();
    let is_tight = full_length > *room;

    let mut lines = Vec::new();
    for (index, (text, id)) in entries.into_iter().enumerate() {
        let mut command = command(&id);
        if is_tight && index > 0 && command.len() > 1 {
            command = vec![format!("  sim fuzz ... --show {id}")];
        }
        let entry = [vec![String::new()], text, command].concat();
        if entry.len() <= *room || (index == 0 && needs_first) {
            *room = room.saturating_sub(entry.len());
            lines.extend(entry);
        }
    }
    lines
}
