//! SVG plots of cumulative distributions.
//!
//! A curve that ends below 100% means that the measured event did not occur in every run.

use std::io::{self, Write};
use std::ops::Range;

use plotters::coord::Shift;
use plotters::prelude::*;

use crate::sweep::{Measure, Results, Unit};
use sim_core::Span;

type PlotResult = Result<(), DrawingAreaErrorKind<io::Error>>;

const WIDTH: u32 = 880;
const TITLE_HEIGHT: u32 = 40;
/// The length of the line that identifies a curve in the legend.
const LEGEND_LINE: i32 = 28;
/// The height of one measure's chart, in pixels.
const HEIGHT: u32 = 300;
/// A colour-blind-friendly palette. Curves also differ in their dash patterns.
const COLOURS: [RGBColor; 5] = [
    RGBColor(11, 92, 173),
    RGBColor(200, 80, 0),
    RGBColor(0, 120, 90),
    RGBColor(142, 19, 32),
    RGBColor(90, 90, 90),
];
/// The dash length and gap of each curve. The first curve is solid.
const STROKES: [(u32, u32); 5] = [(400, 0), (12, 5), (5, 4), (20, 8), (2, 4)];

/// Draws one chart per measure, with one curve per named result set.
pub(super) fn svg(
    title: &str,
    curves: &[(String, &Results)],
    out: &mut dyn Write,
) -> io::Result<()> {
    let mut text = String::new();
    draw(title, curves, &mut text).map_err(io::Error::other)?;
    text.retain(is_xml_char);
    out.write_all(text.as_bytes())
}

/// Returns true if the character is allowed in an XML document (XML 1.0 §2.2).
fn is_xml_char(c: char) -> bool {
    matches!(c, '\t' | '\n' | '\r' | ' '..='\u{fffd}' | '\u{10000}'..)
}

fn draw(title: &str, curves: &[(String, &Results)], text: &mut String) -> PlotResult {
    let measures = curves.first().map_or(&[][..], |(_, results)| &results.measures);
    let height = TITLE_HEIGHT + HEIGHT * measures.len() as u32;
    let root = SVGBackend::with_string(text, (WIDTH, height)).into_drawing_area();
    root.fill(&WHITE)?;
    let root = root.titled(title, ("sans-serif", 20))?;

    let areas = root.split_evenly((measures.len().max(1), 1));
    for (index, measure) in measures.iter().enumerate() {
        draw_chart(&areas[index], measure, index, curves)?;
    }
    root.present()
}

/// Draws the chart of one measure, with a curve for each set of results.
fn draw_chart(
    area: &DrawingArea<SVGBackend<'_>, Shift>,
    measure: &Measure,
    measure_index: usize,
    curves: &[(String, &Results)],
) -> PlotResult {
    // Times are stored in microseconds, and shares in parts per million.
    let (scale, unit) = match measure.unit() {
        Unit::Time => (1e-6, "seconds"),
        Unit::Number => (1.0, "number"),
        Unit::Share => (1e-4, "%"),
    };
    let values = curves.iter().flat_map(|(_, results)| results.values(measure_index));
    let x_range = padded_range(values.map(|value| value as f64 * scale));

    let mut chart = ChartBuilder::on(area)
        .caption(&measure.name, ("sans-serif", 16))
        .margin(10)
        .x_label_area_size(40)
        .y_label_area_size(55)
        .build_cartesian_2d(x_range.clone(), 0.0..101.0)?;
    chart.configure_mesh().x_desc(unit).y_desc("% of runs").light_line_style(WHITE).draw()?;

    for (index, (name, results)) in curves.iter().enumerate() {
        let style = COLOURS[index % COLOURS.len()].stroke_width(2);
        let (dash, gap) = STROKES[index % STROKES.len()];
        let points = cdf_points(results, measure_index, scale, x_range.end);
        let series = chart.draw_series(DashedLineSeries::new(points, dash, gap, style))?;
        if !name.is_empty() {
            series.label(name).legend(move |(x, y)| {
                let ends = [(x, y), (x + LEGEND_LINE, y)].into_iter();
                plotters::element::DashedPathElement::new(ends, dash, gap, style)
            });
        }
    }

    if curves.len() > 1 {
        let mut legend = chart.configure_series_labels();
        legend.position(SeriesLabelPosition::LowerRight).legend_area_size(34);
        legend.background_style(WHITE).border_style(COLOURS[4]).draw()?;
    }
    Ok(())
}

/// Returns an axis range that covers the values with a margin, even if they are all equal.
fn padded_range(values: impl Iterator<Item = f64>) -> Range<f64> {
    let mut low = f64::MAX;
    let mut high = f64::MIN;
    for value in values {
        low = low.min(value);
        high = high.max(value);
    }
    if low > high {
        // There are no values.
        low = 0.0;
        high = 1.0;
    }

    let padding = ((high - low) / 20.0).max(high.abs() / 100.0).max(1e-6);
    (low - padding).max(0.0)..high + padding
}

/// Returns the points of the empirical cumulative distribution, as a step function.
fn cdf_points(results: &Results, measure: usize, scale: f64, end: f64) -> Vec<(f64, f64)> {
    let runs = results.runs.len() as f64;
    let mut points = Vec::new();
    let mut percent = 0.0;
    for (index, &Span(value)) in results.distribution(measure).values().iter().enumerate() {
        let x = value as f64 * scale;
        points.push((x, percent));
        percent = 100.0 * (index + 1) as f64 / runs;
        points.push((x, percent));
    }

    // Extend the last step to the edge of the chart.
    if !points.is_empty() {
        points.push((end, percent));
    }
    points
}
