//! Formats the results of a fuzzing campaign as a self-contained HTML page.

use std::fmt::Write as _;

use crate::campaign::stats::CampaignStats;
use crate::report::impact::ImpactReport;
use crate::report::ranking::{RankedResult, heading, ranked_results};
use crate::report::replay::{self, FindingFiles};
use crate::report::{CampaignReport, details, impact_chart, remedy};
use sim_runner::report::XmlEscaped;
use sim_scenario::units::plural;

const STYLE: &str = "
:root { color-scheme: light dark; font: 1rem/1.5 system-ui, sans-serif; }
body { max-width: 60rem; margin: 2rem auto; padding: 0 1rem; }
summary { cursor: pointer; padding: .4rem 0; }
pre { overflow-x: auto; padding: .75rem; border: 1px solid; border-radius: .3rem; font-size: .85rem; }
svg { width: 100%; height: auto; }
polyline { fill: none; stroke: currentColor; stroke-width: 2; }
text, rect { fill: currentColor; font-size: 12px; }
";

/// Renders the page of a campaign.
#[must_use]
pub fn render(report: &CampaignReport<'_>) -> String {
    let mut out = String::new();
    // Writing to a string cannot fail.
    let _ = write!(
        out,
        "<!doctype html>\n<html lang=\"en\"><head><meta charset=\"utf-8\">\
         <meta name=\"viewport\" content=\"width=device-width\"><title>sim fuzz report</title>\
         <style>{STYLE}</style></head><body>\n<h1>sim fuzz report</h1>\n"
    );
    for line in details::header_lines(report) {
        let _ = writeln!(out, "<p>{}</p>", XmlEscaped(&line));
    }
    if let Some(remedy) = report.remedy {
        let _ = writeln!(
            out,
            "<pre tabindex=\"0\">{}</pre>",
            XmlEscaped(remedy::text(remedy).trim_end())
        );
    }

    if let Some(impact) = ImpactReport::of(report) {
        out.push_str(&impact_chart::render(&impact));
    }
    for paragraph in details::full_paragraphs(report) {
        let _ = writeln!(out, "<pre tabindex=\"0\">{}</pre>", XmlEscaped(&paragraph.join("\n")));
    }

    let results = ranked_results(report);
    for (index, result) in results.iter().enumerate() {
        if let Some(heading) = heading(&results, index) {
            let _ = writeln!(out, "<h2>{heading}</h2>");
        }
        entry(&mut out, report, result);
    }

    out.push_str("<h2>All test cases</h2>\n<ul>\n");
    for line in details::totals_lines(report) {
        let _ = writeln!(out, "<li>{}</li>", XmlEscaped(&line));
    }
    out + "</ul>\n" + &signature_growth_chart(report.stats) + "</body></html>\n"
}

/// Renders a result. A finding is a collapsible section with its scenario and timeline.
fn entry(out: &mut String, report: &CampaignReport<'_>, result: &RankedResult<'_>) {
    let mut heading = format!("<strong>{}</strong>", XmlEscaped(&result.headline()));
    for line in details::result_details(report, result) {
        let _ = write!(heading, "<br>{}", XmlEscaped(&line));
    }
    let Some(finding) = result.finding else {
        let _ = writeln!(out, "<p>{heading}</p>");
        return;
    };

    let cases = report.stats.violations.get(&finding.signature).map_or(0, |cases| cases.count);
    let FindingFiles { scenario, timeline } = replay::render_finding_files(
        finding,
        (cases, report.stats.case_count),
        true,
        report.replays,
    );
    let _ = writeln!(
        out,
        "<details><summary>{heading}</summary>\n\
         <pre tabindex=\"0\">{}</pre>\n<pre tabindex=\"0\">{}</pre></details>",
        XmlEscaped(&scenario),
        XmlEscaped(&timeline)
    );
}

/// Plots the cumulative number of distinct signatures by seed.
fn signature_growth_chart(stats: &CampaignStats) -> String {
    const WIDTH: f64 = 800.0;
    const HEIGHT: f64 = 160.0;

    let mut first_seeds: Vec<u64> =
        stats.violations.values().filter_map(|cases| cases.first_seed).collect();
    if first_seeds.is_empty() {
        return String::new();
    }
    first_seeds.sort_unstable();
    let total = first_seeds.len();
    let start = first_seeds[0];
    let end = first_seeds[total - 1];

    // Each signature adds a vertical step. The y axis of SVG points down.
    let mut points = Vec::new();
    for (index, seed) in first_seeds.iter().enumerate() {
        let x = (seed - start) as f64 / (end - start).max(1) as f64 * WIDTH;
        for count in [index, index + 1] {
            let y = HEIGHT - count as f64 / total as f64 * HEIGHT;
            points.push(format!("{x:.1},{y:.1}"));
        }
    }

    let kinds = plural(total, "distinct violation");
    format!(
        "<figure><svg viewBox=\"-4 -16 808 184\" role=\"img\" aria-label=\"Distinct violations by seed\">\
         <polyline points=\"{}\"/><text x=\"0\" y=\"-4\">{kinds}</text></svg>\
         <figcaption>Each step marks a new kind of violation. The first appeared at seed {start} and the last at seed {end}.</figcaption></figure>\n",
        points.join(" ")
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::campaign::stats::FailingCases;
    use crate::{Signature, SignatureKind};
    use sim_engine::Invariant;

    #[test]
    fn chart_steps_at_each_first_seed() {
        let mut stats = CampaignStats { case_count: 11, ..CampaignStats::default() };
        for (message, first) in [("one", 0), ("two", 5)] {
            let signature = Signature {
                invariant: Invariant::OneVotePerEpoch,
                kind: SignatureKind::Text(message.into()),
            };
            let cases =
                FailingCases { count: 1, first_seed: Some(first), ..FailingCases::default() };
            stats.violations.insert(signature, cases);
        }
        let drawn = signature_growth_chart(&stats);
        assert!(drawn.contains("\"0.0,160.0 0.0,80.0 800.0,80.0 800.0,0.0\""), "{drawn}");
        assert_eq!(signature_growth_chart(&CampaignStats::default()), "");
    }
}
