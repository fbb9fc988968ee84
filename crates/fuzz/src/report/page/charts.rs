//! Draws the charts of the HTML report. Each is narrow enough to stay legible on a phone.

use std::io;

use plotters::coord::Shift;
use plotters::prelude::*;
use plotters::style::text_anchor::{HPos, Pos, VPos};

use crate::campaign::impact::ImpactCount;
use crate::campaign::impact::by_fault::{FaultLength, HarmByFault, HarmShare};
use crate::campaign::stats::CampaignStats;
use crate::trial::impact::{ENDLESS, ImpactKind};

type DrawResult = Result<(), DrawingAreaErrorKind<io::Error>>;
type Area<'a> = DrawingArea<SVGBackend<'a>, Shift>;

const WIDTH: u32 = 400;
const CURVE_HEIGHT: u32 = 220;
const ROW_HEIGHT: u32 = 26;
const AXIS_HEIGHT: u32 = 44;
const FONT: (&str, u32) = ("sans-serif", 15);
const LINE_COLOUR: RGBColor = RGBColor(11, 92, 173);
/// The colours of a cell in which no test case has the harm, and in which all have it.
const HARMLESS_COLOUR: RGBColor = RGBColor(236, 242, 248);
const HARMFUL_COLOUR: RGBColor = RGBColor(240, 130, 70);

fn svg(height: u32, draw: impl FnOnce(&Area<'_>) -> DrawResult) -> String {
    let mut text = String::new();
    let area = SVGBackend::with_string(&mut text, (WIDTH, height)).into_drawing_area();
    draw(&area).and_then(|()| area.present()).expect("drawing into a string cannot fail");
    drop(area);
    text
}

/// Draws a cell for each kind and length of fault, with the share of its test cases that are `harmed`.
pub(super) fn heat_map(by_fault: &HarmByFault, harmed: fn(&HarmShare) -> u64) -> String {
    let kinds = Vec::from_iter(by_fault.0.keys().rev());
    let last_column = FaultLength::PERMANENT.0;
    let last_row = kinds.len() as u32 - 1;

    svg(AXIS_HEIGHT + ROW_HEIGHT * kinds.len() as u32, |area| {
        let mut chart = ChartBuilder::on(area)
            .x_label_area_size(AXIS_HEIGHT)
            .y_label_area_size(84)
            .build_cartesian_2d(
                (0..last_column).into_segmented(),
                (0..last_row.max(1)).into_segmented(),
            )?;
        chart
            .configure_mesh()
            .disable_mesh()
            .set_all_tick_mark_size(2)
            .label_style(FONT)
            .axis_desc_style(FONT)
            .x_labels(last_column as usize + 1)
            .y_labels(kinds.len().max(2))
            .x_desc("length of the longest fault, in seconds")
            .x_label_formatter(&|column| centre(column).map(length_label).unwrap_or_default())
            .y_label_formatter(&|row| {
                centre(row)
                    .and_then(|row| kinds.get(row as usize))
                    .map(|kind| (*kind).clone())
                    .unwrap_or_default()
            })
            .draw()?;

        let centred = TextStyle::from(("sans-serif", 14)).pos(Pos::new(HPos::Center, VPos::Center));
        for (row, kind) in (0..).zip(&kinds) {
            for (&FaultLength(column), share) in &by_fault.0[*kind] {
                let corner = |x, y| (SegmentValue::Exact(x), SegmentValue::Exact(y));
                let colour = blend(harmed(share) as f64 / share.cases as f64);
                let mut cell = Rectangle::new(
                    [corner(column, row), corner(column + 1, row + 1)],
                    colour.filled(),
                );
                cell.set_margin(1, 1, 1, 1);
                chart.plotting_area().draw(&cell)?;

                let position = (SegmentValue::CenterOf(column), SegmentValue::CenterOf(row));
                chart.plotting_area().draw(&Text::new(
                    cell_text(harmed(share), share.cases),
                    position,
                    centred.clone(),
                ))?;
            }
        }
        Ok(())
    })
}

fn centre(value: &SegmentValue<u32>) -> Option<u32> {
    match *value {
        SegmentValue::CenterOf(index) => Some(index),
        _ => None,
    }
}

fn length_label(column: u32) -> String {
    let limits = FaultLength::LIMITS;
    match limits.get(column as usize) {
        Some(limit) => format!("<{limit}"),
        None if column == FaultLength::PERMANENT.0 => "forever".to_owned(),
        None => format!("{}+", limits[limits.len() - 1]),
    }
}

/// Returns a fraction, or a percentage if that would not fit.
fn cell_text(harmed: u64, cases: u64) -> String {
    if cases < 100 { format!("{harmed}/{cases}") } else { format!("{}%", harmed * 100 / cases) }
}

fn blend(share: f64) -> RGBColor {
    let mix =
        |from: u8, to: u8| (f64::from(from) + (f64::from(to) - f64::from(from)) * share) as u8;
    let RGBColor(red, green, blue) = HARMLESS_COLOUR;
    RGBColor(mix(red, HARMFUL_COLOUR.0), mix(green, HARMFUL_COLOUR.1), mix(blue, HARMFUL_COLOUR.2))
}

/// Draws how many test cases have at least each size of harm. Outages that never end exceed every size.
pub(super) fn exceedance(kind: &ImpactKind, count: &ImpactCount) -> String {
    let (unit, title) = match kind {
        ImpactKind::LostWrites => (1.0, "acknowledged writes lost"),
        _ => (1_000.0, "longest outage, in seconds"),
    };

    let mut left = count.cases();
    let mut points = vec![(0.0, left)];
    for (&size, cases) in count.sizes.range(..ENDLESS) {
        let x = size as f64 / unit;
        points.extend([(x, left), (x, left - cases)]);
        left -= cases;
    }
    curve(points, title, "test cases with at least that")
}

/// Draws the number of distinct violations up to each seed, until the campaign's `last_seed`.
pub(super) fn violation_growth(stats: &CampaignStats, last_seed: u64) -> Option<String> {
    let mut first_seeds =
        Vec::from_iter(stats.violations.values().filter_map(|cases| cases.first_seed));
    first_seeds.sort_unstable();
    let start = *first_seeds.first()?;

    let mut points = Vec::new();
    for (known, seed) in (0..).zip(&first_seeds) {
        let x = (seed - start) as f64;
        points.extend([(x, known), (x, known + 1)]);
    }
    points.push((last_seed.saturating_sub(start) as f64, first_seeds.len() as u64));
    Some(curve(points, "seeds since the first violation", "distinct violations"))
}

/// Draws a line through `points`, which are in the order of their x values.
fn curve(points: Vec<(f64, u64)>, x_title: &str, y_title: &str) -> String {
    let x_end = points.last().map_or(0.0, |&(x, _)| x).max(1.0) * 1.05;
    let y_end = points.iter().map(|&(_, y)| y).max().unwrap_or(0);
    svg(CURVE_HEIGHT, |area| {
        let mut chart = ChartBuilder::on(area)
            .margin_top(10)
            .margin_right(16)
            .x_label_area_size(AXIS_HEIGHT)
            .y_label_area_size(60)
            .build_cartesian_2d(0.0..x_end, 0..y_end + 1 + y_end / 20)?;
        chart
            .configure_mesh()
            .max_light_lines(1)
            .light_line_style(TRANSPARENT)
            .bold_line_style(BLACK.mix(0.1))
            .label_style(FONT)
            .axis_desc_style(FONT)
            .x_labels(6)
            .y_labels(6)
            .x_label_formatter(&|x| format!("{}", (x * 100.0).round() / 100.0))
            .x_desc(x_title)
            .y_desc(y_title)
            .draw()?;
        chart.draw_series(LineSeries::new(points, LINE_COLOUR.stroke_width(2)))?;
        Ok(())
    })
}
