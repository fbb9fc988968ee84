//! Draws false failovers against detection time as text.

use crate::tradeoff::TradeoffPoint;
use sim_core::Span;
use sim_scenario::durations::human_readable;

/// The number of intervals on each axis, and the number of cells in each interval.
const X_TICKS: usize = 5;
const X_CELLS: usize = 12;
const Y_TICKS: usize = 4;
const Y_CELLS: usize = 3;
/// The room for a label to the right of the last column.
const LABEL_WIDTH: usize = 9;

/// Returns the lines of the plot, or none if fewer than two points have a median detection time.
pub(super) fn plot(points: &[TradeoffPoint]) -> Vec<String> {
    let markers: Vec<PlotMarker> = points.iter().filter_map(PlotMarker::of).collect();
    if markers.len() < 2 {
        return Vec::new();
    }
    let x_step = tick_step(markers.iter().map(|marker| marker.x), X_TICKS);
    let y_step = tick_step(markers.iter().map(|marker| marker.y), Y_TICKS);
    let rows = draw_markers(&markers, x_step, y_step);

    // Print the rows from the top, each after its part of the y axis.
    let mut lines = vec![String::new(), "false failovers per hour, by node timeout".to_owned()];
    for (number, row) in rows.iter().enumerate().rev() {
        let axis = match number % Y_CELLS {
            0 => format!("{:>5} ┤", number / Y_CELLS * y_step),
            _ => "      │".to_owned(),
        };
        lines.push(axis + &row.iter().collect::<String>());
    }

    // Add the x axis.
    let interval = format!("{}┬", "─".repeat(X_CELLS - 1));
    let labels: String = (0..=X_TICKS).map(|tick| format!("{:<X_CELLS$}", tick * x_step)).collect();
    lines.push(format!("      └┬{}", interval.repeat(X_TICKS)));
    lines.push(format!("       {labels}"));
    lines.push(format!("{:>68}", "median detection time in seconds"));
    lines
}

struct PlotMarker {
    /// The median detection time in seconds.
    x: f64,
    /// The number of false failovers per hour.
    y: f64,
    symbol: char,
    label: String,
}

impl PlotMarker {
    fn of(point: &TradeoffPoint) -> Option<PlotMarker> {
        Some(PlotMarker {
            x: point.detection_median_us? as f64 / 1e6,
            y: point.per_hour,
            symbol: if point.unreplaced > 0 { '○' } else { '●' },
            label: human_readable(Span(point.timeout_us)),
        })
    }

    /// Returns the column and the row of the marker.
    fn cell(&self, x_step: usize, y_step: usize) -> (usize, usize) {
        let column = self.x / x_step as f64 * X_CELLS as f64;
        let row = self.y / y_step as f64 * Y_CELLS as f64;
        (column.round() as usize, row.round() as usize)
    }
}

/// Returns the plot area, with the bottom row first.
fn draw_markers(markers: &[PlotMarker], x_step: usize, y_step: usize) -> Vec<Vec<char>> {
    let mut rows = vec![vec![' '; X_TICKS * X_CELLS + LABEL_WIDTH + 2]; Y_TICKS * Y_CELLS + 1];
    for marker in markers {
        let (column, row) = marker.cell(x_step, y_step);
        rows[row][column] = marker.symbol;
    }

    // A label goes to the right of its marker, but only if it fits with a blank on either side.
    for marker in markers {
        let (column, row) = marker.cell(x_step, y_step);
        let label: Vec<char> = format!(" {} ", marker.label).chars().collect();
        let cells = &mut rows[row][column + 1..][..label.len()];
        if cells.iter().all(|&cell| cell == ' ') {
            cells.copy_from_slice(&label);
        }
    }
    rows
}

/// Returns the smallest round step with which `ticks` intervals cover all values.
fn tick_step(values: impl Iterator<Item = f64>, ticks: usize) -> usize {
    let least = values.fold(0.0, f64::max) / ticks as f64;
    let mut steps =
        (0..9).flat_map(|power| [1, 2, 3, 4, 5].map(|digit| digit * 10_usize.pow(power)));
    steps.find(|&step| step as f64 >= least).unwrap_or(usize::MAX / ticks)
}
