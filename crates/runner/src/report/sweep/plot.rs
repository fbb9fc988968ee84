//! SVG plots of cumulative distributions.
//!
//! A curve that ends below 100% means that the measured event did not occur in every run.

use std::io::{self, Write};

use plotters::prelude::*;

use crate::sweep::{Results, Unit};
use sim_store::time::Span;

const WIDTH: u32 = 880;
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

fn draw(title: &str, curves: &[(String, &Results)], text: &mut String) -> Result<(), String> {
    let measures = curves.first().map_or(&[][..], |(_, results)| &results.measures);
    let height = 40 + HEIGHT * measures.len() as u32;
    let root = SVGBackend::with_string(text, (WIDTH, height)).into_drawing_area();
    let failed = |error: DrawingAreaErrorKind<_>| error.to_string();
    root.fill(&WHITE).map_err(failed)?;
    let root = root.titled(title, ("sans-serif", 20)).map_err(failed)?;
    for (at, area) in root.split_evenly((measures.len().max(1), 1)).iter().enumerate() {
        let Some(measure) = measures.get(at) else { break };
        let (scale, unit) = match measure.unit() {
            Unit::Time => (1e-6, "seconds"),
            Unit::Number => (1.0, "number"),
            Unit::Share => (1e-4, "%"),
        };
        let values = curves.iter().flat_map(|(_, results)| results.values(at));
        let values = values.map(|value| value as f64 * scale);
        let (low, high) =
            values.fold((f64::MAX, f64::MIN), |(low, high), it| (low.min(it), high.max(it)));
        let (low, high) = if low > high { (0.0, 1.0) } else { (low, high) };
        let padding = ((high - low) / 20.0).max(high.abs() / 100.0).max(1e-6);
        let mut chart = ChartBuilder::on(area)
            .caption(&measure.name, ("sans-serif", 16))
            .margin(10)
            .x_label_area_size(40)
            .y_label_area_size(55)
            .build_cartesian_2d((low - padding).max(0.0)..high + padding, 0.0..101.0)
            .map_err(failed)?;
        let mut mesh = chart.configure_mesh();
        mesh.x_desc(unit).y_desc("% of runs").light_line_style(WHITE).draw().map_err(failed)?;
        for (index, (name, results)) in curves.iter().enumerate() {
            let colour = COLOURS[index % COLOURS.len()];
            let (stroke, gap) = STROKES[index % STROKES.len()];
            let points = cdf_points(results, at, scale, high + padding);
            let style = colour.stroke_width(2);
            let curve = DashedLineSeries::new(points, stroke, gap, style);
            let drawn = chart.draw_series(curve).map_err(failed)?;
            if !name.is_empty() {
                drawn.label(name).legend(move |(x, y)| {
                    let ends = [(x, y), (x + 28, y)].into_iter();
                    plotters::element::DashedPathElement::new(ends, stroke, gap, style)
                });
            }
        }
        if curves.len() > 1 {
            let mut legend = chart.configure_series_labels();
            legend.position(SeriesLabelPosition::LowerRight).legend_area_size(34);
            legend.background_style(WHITE).border_style(COLOURS[4]).draw().map_err(failed)?;
        }
    }
    root.present().map_err(failed)
}

/// Returns the points of the empirical cumulative distribution, as a step function.
fn cdf_points(results: &Results, at: usize, scale: f64, end: f64) -> Vec<(f64, f64)> {
    let all = results.distribution(at);
    let share = |count: usize| 100.0 * count as f64 / results.runs.len().max(1) as f64;
    let mut points = Vec::new();
    for (count, &Span(value)) in all.values().iter().enumerate() {
        let value = value as f64 * scale;
        points.extend([(value, share(count)), (value, share(count + 1))]);
    }
    points.extend((!points.is_empty()).then_some((end, share(all.count()))));
    points
}
