//! Plots the sizes of each kind of harm for the HTML report.

use std::fmt::Write as _;

use crate::campaign::impact::ImpactCount;
use crate::report::impact::{ImpactReport, format_size};
use crate::trial::impact::{ENDLESS, ImpactKind};
use sim_runner::report::XmlEscaped;

const WIDTH: f64 = 800.0;
const HEIGHT: f64 = 100.0;
const BINS: u64 = 40;

/// Returns a histogram for each kind of harm that has occurred.
pub(super) fn render(report: &ImpactReport<'_>) -> String {
    let counts = report.impact.counts.iter();
    counts.map(|(&kind, counted)| histogram(kind, counted)).collect()
}

fn histogram(kind: ImpactKind, counted: &ImpactCount) -> String {
    let Some((median, worst)) = counted.median_and_worst() else { return String::new() };
    let bin_width = worst / BINS + 1;
    let mut bins = [0_u64; BINS as usize];
    for (size, cases) in counted.sizes.range(..ENDLESS) {
        bins[(size / bin_width) as usize] += cases;
    }
    let tallest = bins.into_iter().max().unwrap_or(1);

    // The y axis of SVG points down. Writing to a string cannot fail.
    let bar_width = WIDTH / BINS as f64;
    let mut bars = String::new();
    for (index, &cases) in bins.iter().enumerate().filter(|&(_, &cases)| cases > 0) {
        let height = cases as f64 / tallest as f64 * HEIGHT;
        let x = index as f64 * bar_width;
        let _ = write!(
            bars,
            "<rect x=\"{x:.0}\" y=\"{:.1}\" width=\"{:.0}\" height=\"{height:.1}\"><title>{cases} from {}</title></rect>",
            HEIGHT - height,
            bar_width - 2.0,
            format_size(kind, index as u64 * bin_width),
        );
    }

    let subject = match kind {
        ImpactKind::LostWrites => "Test cases by their number of lost writes",
        ImpactKind::Outage => "Test cases by their longest outage",
        ImpactKind::LingeringOutage => "Test cases by the time from their last fault to recovery",
    };
    let mut caption = format!("{subject}. The median is {}.", format_size(kind, median));
    if counted.endless_cases() > 0 {
        caption += &format!(" Endless outages ({}) are not shown.", counted.endless_cases());
    }
    format!(
        "<figure><svg viewBox=\"-4 -16 808 136\" role=\"img\" aria-label=\"{subject}\">{bars}\
         <text x=\"0\" y=\"-4\">tallest bar: {tallest}</text><text x=\"0\" y=\"116\">0</text>\
         <text x=\"{WIDTH}\" y=\"116\" text-anchor=\"end\">{}</text></svg>\
         <figcaption>{}</figcaption></figure>\n",
        format_size(kind, bin_width * BINS),
        XmlEscaped(&caption)
    )
}
