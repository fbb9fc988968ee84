//! The time axis of the lanes. Every column covers the same duration.

use crate::cli::watch::line::{FAINT, StyledLine};
use sim_core::{Span, Time};
use sim_scenario::durations::human_readable;

/// The number of columns between two ticks.
const TICK_COLUMNS: usize = 10;
/// The column durations that give round ticks, in milliseconds. Longer ones double the last.
const COLUMN_MILLIS: [u64; 21] = [
    1, 2, 5, 10, 20, 50, 100, 200, 300, 500, 1_000, 1_500, 2_000, 3_000, 6_000, 12_000, 30_000,
    60_000, 120_000, 180_000, 360_000,
];
/// The axis covers at least this much of a run, so that the scale does not change at once.
const LENGTH_MIN: Span = Span::secs(5);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct LaneAxis {
    origin: Time,
    column_duration: Span,
    pub(super) columns: usize,
}

impl LaneAxis {
    /// Returns the finest axis that reaches from `origin` to `now`.
    pub(super) fn covering(origin: Time, now: Time, ended: Time, columns: usize) -> LaneAxis {
        let length = now.max(ended.min(origin + LENGTH_MIN)).max(origin).since(origin);
        let needed = length.as_millis() / columns.max(1) as u64 + 1;
        let [.., longest] = COLUMN_MILLIS;
        let millis = COLUMN_MILLIS.into_iter().find(|&millis| millis >= needed);
        let millis = millis.unwrap_or(longest * needed.div_ceil(longest).next_power_of_two());
        LaneAxis { origin, column_duration: Span::millis(millis), columns }
    }

    /// Returns the time at which a column starts.
    pub(super) fn start(self, column: usize) -> Time {
        self.origin + Span(self.column_duration.0 * column as u64)
    }

    /// Returns the column that contains a time. Times before the axis belong to the first column.
    pub(super) fn column(self, at: Time) -> usize {
        (at.max(self.origin).since(self.origin).0 / self.column_duration.0) as usize
    }

    /// Renders the scale, and the ticks for lanes that start at the screen column `left`.
    pub(super) fn ruler(self, left: usize) -> StyledLine {
        let scale = format!("one column = {}", human_readable(self.column_duration));
        let mut line = StyledLine::default();
        line.fill_to(left.saturating_sub(scale.len() + 2));
        line.push(&scale, FAINT);
        for column in (0..self.columns).step_by(TICK_COLUMNS) {
            let label = human_readable(self.start(column).since(self.origin));
            if column + label.len() < self.columns {
                line.fill_to(left + column);
                line.push(&format!("|{label}"), FAINT);
            }
        }
        line
    }
}
