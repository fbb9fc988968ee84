//! Draws false failovers against detection time as text.

use crate::tradeoff::TradeoffPoint;
use sim_scenario::units::human;
use sim_store::time::Span;

/// The number of intervals on each axis, and the number of cells in each interval.
const X_TICKS: usize = 5;
const X_CELLS: usize = 12;
const Y_TICKS: usize = 4;
const Y_CELLS: usize = 3;
/// The room for a label to the right of the last column.
const LABEL_ROOM: usize = 9;

/// Returns the lines of the plot, or none if fewer than two points have a median detection time.
pub(super) fn plot(points: &[TradeoffPoint]) -> Vec<String> {
    let position = |point: &TradeoffPoint| {
        Some((point.detection_median_us? as f64 / 1e6, point.per_hour, *point))
    };
    let points: Vec<(f64, f64, TradeoffPoint)> = points.iter().filter_map(position).collect();
    if points.len() < 2 {
        return Vec::new();
    }
    let x_step = tick_step(points.iter().map(|point| point.0), X_TICKS);
    let y_step = tick_step(points.iter().map(|point| point.1), Y_TICKS);
    let cell = |&(x, y, _): &(f64, f64, TradeoffPoint)| {
        let scale = |value: f64, step: usize, cells: usize| value / step as f64 * cells as f64;
        (scale(x, x_step, X_CELLS).round() as usize, scale(y, y_step, Y_CELLS).round() as usize)
    };
    let mut rows = vec![vec![' '; X_TICKS * X_CELLS + LABEL_ROOM + 2]; Y_TICKS * Y_CELLS + 1];
    for point in &points {
        let (column, row) = cell(point);
        rows[row][column] = if point.2.unreplaced > 0 { '○' } else { '●' };
    }
    for point in &points {
        let ((column, row), label) = (cell(point), human(Span(point.2.timeout_us)));
        let room = &mut rows[row][column + 1..column + 3 + label.len()];
        if room.iter().all(|&letter| letter == ' ') {
            room[1..].iter_mut().zip(label.chars()).for_each(|(cell, letter)| *cell = letter);
        }
    }
    let mut lines = vec![String::new(), "false failovers per hour, by node timeout".to_owned()];
    for (number, row) in rows.iter().enumerate().rev() {
        let axis = match number % Y_CELLS {
            0 => format!("{:>5} ┤", number / Y_CELLS * y_step),
            _ => "      │".to_owned(),
        };
        lines.push(axis + &row.iter().collect::<String>());
    }
    lines.push(format!("      └┬{}", format!("{}┬", "─".repeat(X_CELLS - 1)).repeat(X_TICKS)));
    let labels: String = (0..=X_TICKS).map(|tick| format!("{:<X_CELLS$}", tick * x_step)).collect();
    lines.push(format!("       {labels}"));
    lines.push(format!("{:>68}", "median detection time in seconds"));
    lines
}

/// Returns the smallest round step with which `ticks` intervals cover all values.
fn tick_step(values: impl Iterator<Item = f64>, ticks: usize) -> usize {
    let least = values.fold(0.0, f64::max) / ticks as f64;
    let mut steps =
        (0..9).flat_map(|power| [1, 2, 3, 4, 5].map(|digit| digit * 10_usize.pow(power)));
    steps.find(|&step| step as f64 >= least).unwrap_or(usize::MAX / ticks)
}
