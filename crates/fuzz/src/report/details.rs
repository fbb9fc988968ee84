//! The full report, with every finding and the complete coverage.

use std::io;
use std::path::Path;

use crate::campaign::Finding;
use crate::report::command::wider_search_lines;
use crate::report::entry::operator_action_note;
use crate::report::harm::{describe_harm, harm_sentence};
use crate::report::impact::{Detail, ImpactReport};
use crate::report::origin::describe_origin;
use crate::report::ranking::{RankedResult, ResultClass, heading, ranked_results};
use crate::report::survival::{self, SurvivalReport};
use crate::report::totals::{self, CoverageGaps};
use crate::report::{CampaignReport, ReplayCommand, directory_name_in, remedy, replay, summary};
use crate::trial::harm::HarmMetric;
use sim_scenario::escape::Escaped;
use sim_scenario::units::plural;

/// Writes the report. Each finding ends with the path of its scenario in `folder`, or with the
/// scenario itself if `folder` is `None`.
pub(super) fn write(
    report: &CampaignReport<'_>,
    command: Option<&ReplayCommand>,
    folder: Option<&Path>,
    out: &mut dyn io::Write,
) -> io::Result<()> {
    let mut lines = header_lines(report);
    if let Some(remedy) = report.remedy {
        lines.push(String::new());
        lines.extend(remedy::text(remedy).trim_end().lines().map(str::to_owned));
    }
    for paragraph in full_paragraphs(report) {
        lines.push(String::new());
        lines.extend(paragraph);
    }

    let results = ranked_results(report);
    for (index, result) in results.iter().enumerate() {
        if let Some(heading) = heading(&results, index) {
            lines.extend([String::new(), format!("{heading}:")]);
        }
        lines.extend([String::new(), result.headline()]);
        lines.extend(result_details(report, result).iter().map(|line| format!("  {line}")));
        if let Some(command) = command {
            let unlimited_width = usize::MAX;
            lines.extend(command.lines(&result.id(), unlimited_width));
        }
        if let Some(finding) = result.finding {
            lines.extend(scenario(report, finding, folder));
        }
    }

    lines.push(String::new());
    lines.extend(totals_lines(report));

    for line in lines {
        writeln!(out, "{}", Escaped(line.trim_end()))?;
    }
    Ok(())
}

/// Returns the paragraphs that the full report adds to the findings.
pub(super) fn full_paragraphs(report: &CampaignReport<'_>) -> Vec<Vec<String>> {
    match ImpactReport::of(report) {
        Some(impact) => impact.full_paragraphs(),
        None => survival::full_paragraphs(report),
    }
}

/// Returns the verdict, the promises, the notes and the number of findings.
pub(super) fn header_lines(report: &CampaignReport<'_>) -> Vec<String> {
    let mut lines = vec![report.headline()];
    lines.extend(report.caveat_lines());
    lines.extend(report.promise_lines().iter().map(|line| format!("  {line}")));
    if let Some(impact) = ImpactReport::of(report) {
        if !report.leads_with_impact() {
            lines.push(impact.title());
        }
        lines.extend(impact.threshold_table());
        lines.extend(impact.table(Detail::Full, usize::MAX));
    }
    lines.extend_from_slice(&report.context.notes);
    if SurvivalReport::of(report).is_some() {
        lines.extend(wider_search_lines(report.base_args, usize::MAX));
    }
    lines.push(summary(report));
    lines
}

/// Describes the harm and the cause of a result, and the test cases with the same violation.
pub(super) fn result_details(
    report: &CampaignReport<'_>,
    result: &RankedResult<'_>,
) -> Vec<String> {
    let mut lines = Vec::new();
    if let Some(finding) = result.finding {
        lines.extend(harm_sentence(finding, report.replays));
        lines.extend(describe_origin(finding, report.replays));
        if result.class == ResultClass::FailedPromise {
            lines.extend(operator_action_note(finding));
        }
    }

    let Some(hits) = report.stats.violations.get(result.signature) else { return lines };
    let cases = plural(hits.count as usize, "test case");
    let mut frequency = format!("This kind of violation, from any cause, occurred in {cases}.");
    if let Some(worst) = hits.worst
        && let Some(harm) = HarmMetric::of(worst.harm, result.signature)
    {
        let harm = describe_harm(harm, || report.replay_result_for_seed(worst.seed));
        frequency += &format!(" With all its faults, seed {} {harm}.", worst.seed);
    }
    lines.push(frequency);
    lines
}

fn scenario(report: &CampaignReport<'_>, finding: &Finding, folder: Option<&Path>) -> Vec<String> {
    let Some(folder) = folder else {
        let text = replay::annotated_finding(finding);
        return text.lines().map(|line| format!("    {line}")).collect();
    };
    let path =
        folder.join(directory_name_in(folder, finding, report.findings)).join("scenario.toml");
    let path = report.context.alternatives.get(&path).unwrap_or(&path);
    vec![format!("  saved as {}", path.display())]
}

/// Describes the harm, the coverage and the exemptions of all test cases.
pub(super) fn totals_lines(report: &CampaignReport<'_>) -> Vec<String> {
    let stats = report.stats;
    let mut lines = Vec::new();

    let writes = &stats.writes;
    if writes.acknowledged > 0 {
        let lost: u64 = writes.lost.values().sum();
        let causes: Vec<String> =
            writes.lost.iter().map(|(cause, lost)| format!("{cause} {lost}")).collect();
        let causes = if lost == 0 { String::new() } else { format!(" ({})", causes.join(", ")) };
        lines.push(format!("{} acknowledged writes, {lost} lost{causes}", writes.acknowledged));
    }
    lines.extend(totals::harm_lines(report));

    lines.push(totals::describe_properties(stats));
    for (exemption, cases) in totals::exemptions(stats) {
        let name = exemption.name();
        let cases = plural(cases as usize, "test case");
        lines.push(format!("exemption `{name}` in {cases}: {}", exemption.description()));
    }

    let CoverageGaps { invariants, faults, paths, unchecked_invariants, unchecked_paths } =
        CoverageGaps::of(stats);
    if !faults.is_empty() {
        lines.push(format!("faults never injected: {}", faults.join(", ")));
    }
    lines.extend(paths.iter().map(|path| format!("never reached: {path}")));
    if !invariants.is_empty() {
        lines.push(format!("invariants never exercised: {}", invariants.join(", ")));
    }
    lines.extend(unchecked_paths.iter().map(|path| format!("not checked: whether {path}")));
    if !unchecked_invariants.is_empty() {
        lines.push(format!("invariants not checked: {}", unchecked_invariants.join(", ")));
    }
    lines
}
