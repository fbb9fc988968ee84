//! Formats the results of a fuzzing campaign as a self-contained HTML page.

mod charts;
mod html;

use crate::report::impact::{Detail, ImpactReport};
use crate::report::page::html::{Html, inline};
use crate::report::ranking::{RankedResult, heading, ranked_results};
use crate::report::replay::{self, FindingFiles};
use crate::report::{CampaignReport, details, remedy, summary, survival};
use crate::trial::impact::ImpactKind;

const HEAD: &str = r#"<!doctype html>
<html lang="en"><head><meta charset="utf-8"><meta name="viewport" content="width=device-width">
<title>sim fuzz report</title><style>
:root { font: 1rem/1.5 system-ui, sans-serif; color: #1b1f24; background: white; }
body { max-width: 56rem; margin: 1.5rem auto; padding: 0 1rem; overflow-wrap: anywhere; }
h1 { font-size: 1.4rem; line-height: 1.3; }
h2 { font-size: 1.15rem; margin-top: 2rem; }
h3 { font-size: 1rem; margin-bottom: .4rem; }
summary { cursor: pointer; padding: .4rem 0; }
code, pre { background: #f3f5f7; border-radius: .3rem; font-size: .85rem; }
pre { overflow-x: auto; padding: .6rem; margin: .5rem 0; }
.command { white-space: pre-wrap; user-select: all; }
.table { overflow-x: auto; overflow-wrap: normal; }
table { border-collapse: collapse; font-size: .9rem; }
th, td { padding: .3rem .5rem; border-bottom: 1px solid #d0d7de; text-align: right; vertical-align: top; }
td:not(:first-child):not(:last-child) { white-space: nowrap; }
th:first-child, td:first-child { text-align: left; padding-left: 0; }
.figures { display: flex; flex-wrap: wrap; gap: 1.5rem; }
figure { margin: 0; flex: 1 1 20rem; max-width: 27rem; }
figcaption { font-size: .9rem; }
svg { width: 100%; height: auto; }
@media (max-width: 30rem) { table { font-size: .8rem; } th, td { padding: .3rem .25rem; } }
</style></head><body>
"#;

/// Renders the page of a campaign whose highest seed is `last_seed`. Its commands work in the directory
/// that the replay command of `report` is meant for.
#[must_use]
pub fn render(report: &CampaignReport<'_>, last_seed: Option<u64>) -> String {
    let mut page = Html::default();
    let impact = ImpactReport::of(report);
    add_verdict(&mut page, report, impact.as_ref());
    if let Some(impact) = &impact {
        add_harm(&mut page, report, impact);
    }
    for paragraph in survival::full_paragraphs(report) {
        page.preformatted(&paragraph.join("\n"));
    }

    let results = ranked_results(report);
    for (index, result) in results.iter().enumerate() {
        if let Some(heading) = heading(&results, index) {
            page.text("h2", heading.trim_end_matches(':'));
        }
        add_result(&mut page, report, result);
    }

    add_totals(&mut page, report, last_seed.filter(|_| impact.is_none()));
    format!("{HEAD}{}</body></html>\n", page.0)
}

fn add_verdict(page: &mut Html, report: &CampaignReport<'_>, impact: Option<&ImpactReport<'_>>) {
    page.text("h1", &report.headline());
    if let Some(impact) = impact.filter(|_| !report.leads_with_impact()) {
        page.text("p", &impact.title());
    }
    let caveats = report.caveat_lines();
    if !caveats.is_empty() {
        page.preformatted(&caveats.join("\n"));
    }

    page.markup("<ul>\n");
    for line in report.promise_lines().iter().chain(&report.context.notes) {
        page.text("li", line);
    }
    page.text(
        "li",
        "Run the commands below in the directory of the campaign, which has `campaign.json`.",
    );
    page.markup("</ul>\n");

    if let Some(remedy) = report.remedy {
        page.text("h2", "Remedy");
        for paragraph in remedy::paragraphs(remedy) {
            page.text("p", &paragraph);
        }
    }
}

fn add_harm(page: &mut Html, report: &CampaignReport<'_>, impact: &ImpactReport<'_>) {
    let stats = impact.impact;
    if !stats.by_fault.0.is_empty() {
        page.text("h2", "Which faults do harm");
        page.text(
            "p",
            "Each test case counts for its longest fault. Its other faults may add to the harm.",
        );
        page.markup("<div class=\"figures\">");
        let outages = charts::heat_map(&stats.by_fault, |share| share.with_outage);
        page.figure(&outages, "Test cases with an outage, out of all in the cell.");
        let losses = charts::heat_map(&stats.by_fault, |share| share.with_lost_writes);
        page.figure(&losses, "Test cases that lose writes, out of all in the cell.");
        page.markup("</div>\n");
    }

    let thresholds = impact.threshold_rows();
    if !thresholds.is_empty() {
        page.text("h2", "How long one fault may last");
        page.table(&thresholds);
    }

    page.text("h2", "How much harm");
    page.text("p", "An outage is for a client on the majority side. The median and the worst leave out those that never end.");
    let rows = impact.count_rows(Detail::Full, usize::MAX);
    page.table(&rows);
    let replay = &report.context.replay;
    if let Some([.., id]) = rows[1..].iter().find(|[.., id]| !id.is_empty()) {
        page.text("p", "To replay a test case, put its ID into this command:");
        page.command(&replay.labelled_lines("", id, usize::MAX));
    }

    page.markup("<div class=\"figures\">");
    for (kind, caption) in [
        (ImpactKind::Outage, "Test cases by their longest outage."),
        (ImpactKind::LostWrites, "Test cases by the writes that they lose."),
    ] {
        if let Some(count) = stats.counts.get(&kind) {
            page.figure(&charts::exceedance(&kind, count), caption);
        }
    }
    page.markup("</div>\n");

    let examples = impact.examples(Detail::Full);
    if !examples.is_empty() {
        page.text("h2", "Examples, the worst first");
    }
    for example in examples {
        page.text("h3", &example.title);
        if !example.steps.is_empty() {
            page.preformatted(&textwrap::dedent(&example.steps.join("\n")));
        }
        page.text("p", &example.explanation);
        page.command(&replay.labelled_lines("", &example.id, usize::MAX));
    }
}

/// Adds a collapsible section. That of a finding has its scenario and its timeline.
fn add_result(page: &mut Html, report: &CampaignReport<'_>, result: &RankedResult<'_>) {
    page.markup(&format!("<details><summary>{}</summary>\n", inline(&result.headline())));
    page.text("p", &details::result_details(report, result).join(" "));
    page.command(&report.context.replay.lines(&result.id(), usize::MAX));

    if let Some(finding) = result.finding {
        let cases = report.stats.violations.get(&finding.signature).map_or(0, |cases| cases.count);
        let frequency = (cases, report.stats.case_count);
        let FindingFiles { scenario, timeline } =
            replay::render_finding_files(finding, frequency, true, report.replays);
        page.preformatted(&scenario);
        page.preformatted(&timeline);
    }
    page.markup("</details>\n");
}

/// Adds the coverage, and a chart of the violations if `last_seed` is given.
fn add_totals(page: &mut Html, report: &CampaignReport<'_>, last_seed: Option<u64>) {
    page.text("h2", "All test cases");
    page.text("p", &summary(report));
    if let Some(chart) = last_seed.and_then(|seed| charts::violation_growth(report.stats, seed)) {
        page.figure(&chart, "Each step marks a new kind of violation.");
    }

    page.markup("<details><summary>Totals and coverage</summary>\n");
    page.text("p", "Here, downtime is for a client that stays with its node.");
    page.markup("<ul>\n");
    for line in details::totals_lines(report) {
        page.text("li", &line);
    }
    page.markup("</ul></details>\n");
}
