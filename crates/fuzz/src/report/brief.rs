//! The default report: the verdict, and as many findings as fit on a screen of 80 by 24.

use textwrap::core::display_width;

use crate::report::impact::ImpactReport;
use crate::report::layout::{
    COLUMNS, escape_control_chars, wrap_and_split_words, wrap_with_indents,
};
use crate::report::ranking::{RankedResult, ResultClass, ranked_results, worst_findings};
use crate::report::survival::{ScriptReport, SurvivalReport};
use crate::report::{CampaignReport, entry, own_cluster, remedy, summary, totals};

/// Leaves one line for the throughput on stderr, and one for the shell's prompt.
const LINES_MAX: usize = 22;
/// The most lines of notes, such as the bounds.
const NOTE_LINES_MAX: usize = 7;
/// A longer command is printed once at most, and abbreviated after that.
const COMMAND_LINES_MAX: usize = 2;

/// Returns the lines of the report. The verdict, the first result and the remedy are shown even if
/// they do not fit.
pub(super) fn lines(report: &CampaignReport<'_>) -> Vec<String> {
    if let Some(lines) = SurvivalReport::of(report).and_then(|survival| survival.brief_lines()) {
        return lines;
    }
    if let Some(impact) = ImpactReport::of(report) {
        return own_cluster::lines(report, &impact);
    }
    let mut lines = header_lines(report);
    let is_full = false;
    for paragraph in
        ScriptReport::stored(report).iter().flat_map(|script| script.paragraphs(is_full))
    {
        lines.push(String::new());
        lines.extend(paragraph);
    }
    let tail = footer_lines(report);

    for (index, result) in results(report).iter().enumerate() {
        let mut entry = vec![String::new()];
        entry.extend(entry::description(result, report.replays));

        let lines_left = LINES_MAX.saturating_sub(lines.len() + entry.len() + tail.len());
        let limit =
            if index == 0 { lines_left.max(COMMAND_LINES_MAX + 1) } else { COMMAND_LINES_MAX };
        let mut command = report.context.replay.lines(&result.id(), COLUMNS);
        if command.len() > limit {
            command = vec![format!("  sim fuzz ... --show {}", result.id())];
        }
        if index > 0 && command.len() > lines_left {
            continue;
        }
        lines.extend(entry.into_iter().chain(command));
    }
    lines.extend(tail);
    lines
}

/// Returns the verdict, the promises and the notes.
fn header_lines(report: &CampaignReport<'_>) -> Vec<String> {
    let mut lines = wrap_and_split_words(&report.headline());
    lines.extend(report.caveat_lines());
    lines.extend(
        report.promise_lines().iter().flat_map(|line| wrap_with_indents(line, "  ", "    ")),
    );

    lines.extend(note_lines(report));
    lines
}

pub(super) fn note_lines(report: &CampaignReport<'_>) -> Vec<String> {
    let mut notes: Vec<_> =
        report.context.notes.iter().flat_map(|note| wrap_and_split_words(note)).collect();
    if notes.len() > NOTE_LINES_MAX {
        notes.truncate(NOTE_LINES_MAX - 1);
        notes.push("  (continued in the full report)".to_owned());
    }
    notes
}

/// Returns the results in the order in which they get a place on the screen.
pub(super) fn results<'a>(report: &CampaignReport<'a>) -> Vec<RankedResult<'a>> {
    let promise_violations = &report.verdict.promise_violations;
    let mut worst = worst_findings(report.findings, promise_violations);
    worst.retain(|finding| {
        report.counterexample.is_none_or(|shown| shown.failing_case() != finding.failing_case())
    });

    let mut results: Vec<_> =
        worst.into_iter().map(|finding| RankedResult::of(finding, promise_violations)).collect();
    if results.is_empty() || !promise_violations.is_empty() {
        results
            .extend(ranked_results(report).into_iter().filter(|result| result.finding.is_none()));
    }
    if !promise_violations.is_empty() || !report.verdict.fail_on.counts_invariants() {
        results.retain(|result| result.class == ResultClass::FailedPromise);
    }
    results
}

/// Returns the remedy, the number of findings, and the way to the full report.
fn footer_lines(report: &CampaignReport<'_>) -> Vec<String> {
    let mut lines = vec![String::new()];
    if let Some(remedy) = report.remedy {
        lines.extend(remedy::brief_lines(remedy));
        lines.push(String::new());
    }
    lines.extend(
        totals::allowed_loss_line(report).iter().flat_map(|line| wrap_and_split_words(line)),
    );
    if report.verdict.fail_on.counts_invariants() {
        lines.extend(totals::untested_properties(report.stats));
    }

    lines.extend(wrap_and_split_words(&closing_sentences(report)));
    lines
}

/// Returns the number of findings, and the way to the full report.
pub(super) fn closing_sentences(report: &CampaignReport<'_>) -> String {
    let saved = report
        .context
        .details
        .as_ref()
        .map(|path| escape_control_chars(&path.display().to_string()));
    let details = match saved {
        Some(path) if display_width(&path) <= COLUMNS - 2 => path + " and report.html",
        Some(_) => "report.txt and report.html in --out".to_owned(),
        None => "add --full or --out DIR".to_owned(),
    };
    if report.findings.is_empty() && report.verdict.skips_other_failures {
        return format!("Details: {details}");
    }
    format!("{}. Details: {details}", summary(report))
}
