//! Formats the results of a fuzzing campaign as a self-contained HTML page.

use std::fmt::Write as _;

use crate::campaign::Finding;
use crate::campaign::tally::Tally;
use crate::report::ranking::{RankedResult, heading, ranked};
use crate::report::replay::{self, Replay};
use crate::report::survival::full_paragraphs;
use crate::report::{CampaignReport, FuzzReport, ReplayCache, ReportContext, details, remedy};
use sim_runner::report::xml::XmlEscaped;
use sim_scenario::units::plural;

const STYLE: &str = "
:root { color-scheme: light dark; font: 1rem/1.5 system-ui, sans-serif; }
body { max-width: 60rem; margin: 2rem auto; padding: 0 1rem; }
summary { cursor: pointer; padding: .4rem 0; }
pre { overflow-x: auto; padding: .75rem; border: 1px solid; border-radius: .3rem; font-size: .85rem; }
svg { width: 100%; height: auto; }
polyline { fill: none; stroke: currentColor; stroke-width: 2; }
text { fill: currentColor; font-size: 12px; }
";

/// Renders the page, with the most harmful findings first.
#[must_use]
pub fn page(tally: &Tally, findings: &[Finding]) -> String {
    page_in(tally, findings, &ReportContext::default())
}

/// Like [`page`], but adds the notes and marks the failed promises.
#[must_use]
pub fn page_in(tally: &Tally, findings: &[Finding], context: &ReportContext) -> String {
    render(&FuzzReport { tally, findings }.with(context, &ReplayCache::default()))
}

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
    for line in details::opening(report) {
        let _ = writeln!(out, "<p>{}</p>", XmlEscaped(&line));
    }
    if let Some(remedy) = report.remedy {
        let _ = writeln!(
            out,
            "<pre tabindex=\"0\">{}</pre>",
            XmlEscaped(remedy::text(remedy).trim_end())
        );
    }

    for paragraph in full_paragraphs(report) {
        let _ = writeln!(out, "<pre tabindex=\"0\">{}</pre>", XmlEscaped(&paragraph.join("\n")));
    }

    let results = ranked(report);
    for (index, result) in results.iter().enumerate() {
        if let Some(heading) = heading(&results, index) {
            let _ = writeln!(out, "<h2>{heading}</h2>");
        }
        entry(&mut out, report, result);
    }

    out.push_str("<h2>All test cases</h2>\n<ul>\n");
    for line in details::totals(report) {
        let _ = writeln!(out, "<li>{}</li>", XmlEscaped(&line));
    }
    out + "</ul>\n" + &growth(report.tally) + "</body></html>\n"
}

/// Renders a result. A finding is a collapsible section with its scenario and timeline.
fn entry(out: &mut String, report: &CampaignReport<'_>, result: &RankedResult<'_>) {
    let mut heading = format!("<strong>{}</strong>", XmlEscaped(&result.headline()));
    for line in details::facts(report, result) {
        let _ = write!(heading, "<br>{}", XmlEscaped(&line));
    }
    let Some(finding) = result.finding else {
        let _ = writeln!(out, "<p>{heading}</p>");
        return;
    };

    let hits = report.tally.broken.get(&finding.signature).map_or(0, |hits| hits.count);
    let Replay { scenario, timeline } =
        replay::explained_with(finding, (hits, report.tally.plans), true, report.replays);
    let _ = writeln!(
        out,
        "<details><summary>{heading}</summary>\n\
         <pre tabindex=\"0\">{}</pre>\n<pre tabindex=\"0\">{}</pre></details>",
        XmlEscaped(&scenario),
        XmlEscaped(&timeline)
    );
}

/// Plots the cumulative number of distinct signatures by seed.
fn growth(tally: &Tally) -> String {
    const WIDTH: f64 = 800.0;
    const HEIGHT: f64 = 160.0;

    let mut first_seeds: Vec<u64> = tally.broken.values().filter_map(|hits| hits.first).collect();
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
    use crate::campaign::tally::Hits;
    use crate::{Signature, SignatureKind};
    use sim_engine::invariants::Invariant;

    #[test]
    fn chart_steps_at_each_first_seed() {
        let mut tally = Tally { plans: 11, ..Tally::default() };
        for (message, first) in [("one", 0), ("two", 5)] {
            let signature = Signature {
                invariant: Invariant::OneVotePerEpoch,
                kind: SignatureKind::Text(message.into()),
            };
            let hits = Hits { count: 1, first: Some(first), ..Hits::default() };
            tally.broken.insert(signature, hits);
        }
        let drawn = growth(&tally);
        assert!(drawn.contains("\"0.0,160.0 0.0,80.0 800.0,80.0 800.0,0.0\""), "{drawn}");
        assert_eq!(growth(&Tally::default()), "");
    }
}
