//! The default report: the verdict, and as many findings as fit on a screen of 80 by 24.

use textwrap::core::display_width;

use crate::campaign::verdict::FailOn;
use crate::report::layout::{COLUMNS, fitted, indented, printable};
use crate::report::ranking::{RankedResult, ResultClass, ranked, worst_findings};
use crate::report::survival::{ScriptReport, SurvivalReport};
use crate::report::{CampaignReport, entry, figures, remedy, summary};

/// Leaves one line for the throughput on stderr, and one for the shell's prompt.
const LINES: usize = 22;
/// The most lines of notes, such as the bounds.
const NOTE_LINES: usize = 7;
/// A longer command is printed once at most, and abbreviated after that.
const COMMAND_LINES: usize = 2;

/// Returns the lines of the report. The verdict, the first result and the remedy are shown even if
/// they do not fit.
pub(super) fn lines(report: &CampaignReport<'_>) -> Vec<String> {
    if let Some(lines) = SurvivalReport::of(report).and_then(|survival| survival.screen()) {
        return lines;
    }
    let mut lines = head(report);
    let is_full = false;
    for paragraph in
        ScriptReport::stored(report).iter().flat_map(|script| script.paragraphs(is_full))
    {
        lines.push(String::new());
        lines.extend(paragraph);
    }
    let tail = tail(report);

    for (index, result) in results(report).iter().enumerate() {
        let mut entry = vec![String::new()];
        entry.extend(entry::description(result, report.replays));

        let room = LINES.saturating_sub(lines.len() + entry.len() + tail.len());
        let limit = if index == 0 { room.max(COMMAND_LINES + 1) } else { COMMAND_LINES };
        let mut command = report.context.replay.lines(&result.id(), COLUMNS);
        if command.len() > limit {
            command = vec![format!("  sim fuzz ... --show {}", result.id())];
        }
        if index > 0 && command.len() > room {
            continue;
        }
        lines.extend(entry.into_iter().chain(command));
    }
    lines.extend(tail);
    lines
}

/// Returns the verdict, the promises and the notes.
fn head(report: &CampaignReport<'_>) -> Vec<String> {
    let mut lines = fitted(&report.headline());
    lines.extend(report.failed_step_lines());
    lines.extend(report.promise_lines().iter().flat_map(|line| indented(line, "  ", "    ")));

    let mut notes: Vec<_> = report.context.notes.iter().flat_map(|note| fitted(note)).collect();
    if notes.len() > NOTE_LINES {
        notes.truncate(NOTE_LINES - 1);
        notes.push("  (continued in the full report)".to_owned());
    }
    lines.extend(notes);
    lines
}

/// Returns the results in the order in which they get a place on the screen.
fn results<'a>(report: &CampaignReport<'a>) -> Vec<RankedResult<'a>> {
    let broken = &report.verdict.broken;
    let mut worst = worst_findings(report.findings, broken);
    worst.retain(|finding| report.counterexample.is_none_or(|shown| shown.hit() != finding.hit()));

    let mut results: Vec<_> =
        worst.into_iter().map(|finding| RankedResult::of(finding, broken)).collect();
    if results.is_empty() || !broken.is_empty() {
        results.extend(ranked(report).into_iter().filter(|result| result.finding.is_none()));
    }
    if !broken.is_empty() || report.verdict.fail_on == FailOn::Promises {
        results.retain(|result| result.class == ResultClass::FailedPromise);
    }
    results
}

/// Returns the remedy, the number of findings, and the way to the full report.
fn tail(report: &CampaignReport<'_>) -> Vec<String> {
    let mut lines = vec![String::new()];
    if let Some(remedy) = report.remedy {
        lines.extend(remedy::brief(remedy));
        lines.push(String::new());
    }
    lines.extend(figures::allowed_loss(report).iter().flat_map(|line| fitted(line)));
    if report.verdict.fail_on != FailOn::Promises {
        lines.extend(figures::untested_properties(report.tally));
    }

    let saved = report.context.details.as_ref().map(|path| printable(&path.display().to_string()));
    let details = match saved {
        Some(path) if display_width(&path) <= COLUMNS - 2 => path,
        Some(_) => "report.txt in --out".to_owned(),
        None => "add --full or --out DIR".to_owned(),
    };
    lines.extend(fitted(&format!("{}. Details: {details}", summary(report))));
    lines
}
