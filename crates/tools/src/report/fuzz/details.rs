//! The full report, with every finding and the complete coverage.

use std::io;
use std::path::Path;

use crate::fuzz::campaign::Finding;
use crate::fuzz::tally::Tally;
use crate::report::fuzz::figures::{self, CoverageGaps};
use crate::report::fuzz::ranking::{RankedResult, ResultClass, describe_harm, ranked};
use crate::report::fuzz::{FuzzReport, ReportContext, directory_name_in, origin, replay, summary};
use sim_scenario::units::plural;
use sim_scenario::visible::Visible;

/// Writes the report. Each finding ends with the path of its scenario in `folder`, or with the
/// scenario itself if `folder` is `None`.
pub(super) fn write(
    report: &FuzzReport<'_>,
    context: Option<&ReportContext>,
    folder: Option<&Path>,
    out: &mut dyn io::Write,
) -> io::Result<()> {
    let FuzzReport { tally, findings } = *report;
    let (command, none) = (context.map(|context| &context.replay), ReportContext::default());
    let context = context.unwrap_or(&none);
    let mut lines = vec![summary(tally, findings, context)];
    lines.extend_from_slice(&context.notes);
    for result in ranked(tally, findings, context) {
        lines.extend([String::new(), title(&result)]);
        lines.extend(facts(tally, &result).iter().map(|line| format!("  {line}")));
        lines.extend(command.iter().flat_map(|command| command.lines(&result.id(), usize::MAX)));
        lines.extend(
            result.finding.iter().flat_map(|finding| scenario(finding, report.findings, folder)),
        );
    }
    lines.push(String::new());
    lines.extend(totals(tally));
    lines.iter().try_for_each(|line| writeln!(out, "{}", Visible(line.trim_end())))
}

/// Describes the harm and the violation.
pub(super) fn title(result: &RankedResult<'_>) -> String {
    let harm = result.harm.map(|harm| format!("{}. ", describe_harm(harm)));
    let failed = if result.class == ResultClass::FailedPromise { "FAILED " } else { "" };
    format!("{}{failed}{}", harm.unwrap_or_default(), result.signature)
}

/// Describes the cause of a result and the test cases that led to it.
pub(super) fn facts(tally: &Tally, result: &RankedResult<'_>) -> Vec<String> {
    let mut lines = match result.finding {
        Some(finding) => {
            let faults = format!("faults: {} (shrunk from seed {})", finding.kinds, result.seed);
            [origin(finding), vec![faults]].concat()
        }
        None => vec![format!("not shrunk, so the cause is unknown (seed {})", result.seed)],
    };
    if let Some(hits) = tally.broken.get(result.signature) {
        let worst = hits.worst.filter(|_| result.finding.is_some());
        let worst =
            worst.map(|it| format!("; worst: {} (seed {})", describe_harm(it.harm), it.seed));
        let cases = plural(hits.count as usize, "test case");
        lines.push(format!("this violation occurred in {cases}{}", worst.unwrap_or_default()));
    }
    lines
}

fn scenario(finding: &Finding, all: &[Finding], folder: Option<&Path>) -> Vec<String> {
    let Some(folder) = folder else {
        let text = replay::annotated(&finding.shrunk.file, &finding.signature);
        return text.lines().map(|line| format!("    {line}")).collect();
    };
    let path = folder.join(directory_name_in(folder, finding, all)).join("scenario.toml");
    vec![format!("  saved as {}", path.display())]
}

/// Describes the harm, the coverage and the exemptions of all test cases.
pub(super) fn totals(tally: &Tally) -> Vec<String> {
    let mut lines = Vec::new();
    let writes = &tally.writes;
    if writes.acknowledged > 0 {
        let lost: u64 = writes.lost.values().sum();
        let causes: Vec<String> =
            writes.lost.iter().map(|(cause, lost)| format!("{cause} {lost}")).collect();
        let causes = if lost == 0 { String::new() } else { format!(" ({})", causes.join(", ")) };
        lines.push(format!("{} acknowledged writes, {lost} lost{causes}", writes.acknowledged));
    }
    lines.extend(figures::harm(tally));
    lines.push(figures::properties(tally));
    for (exemption, cases) in figures::exemptions(tally) {
        let (name, cases) = (exemption.name(), plural(cases as usize, "test case"));
        lines.push(format!("exemption `{name}` in {cases}: {}", exemption.description()));
    }
    let CoverageGaps { invariants, faults, paths } = CoverageGaps::of(tally);
    if !faults.is_empty() {
        lines.push(format!("faults never injected: {}", faults.join(", ")));
    }
    lines.extend(paths.iter().map(|path| format!("never reached: {path}")));
    if !invariants.is_empty() {
        lines.push(format!("invariants never exercised: {}", invariants.join(", ")));
    }
    lines
}
