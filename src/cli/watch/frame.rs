//! Lays out one frame of `sim watch`. A frame shows the state of the cluster, the latest event and
//! its cause, each node's view of its peers, and a history bar (lane) for each node and shard.
//!
//! *Architecture invariant:* every part of a frame describes the time on its clock. Earlier events
//! are labelled with their time, and later ones are not shown.

use crate::cli::watch::axis::LaneAxis;
use crate::cli::watch::lanes::Lanes;
use crate::cli::watch::line::{FAINT, PLAIN, STRONG, StyledLine, truncate};
use crate::cli::watch::pace::{PlaybackPace, PlaybackPosition};
use crate::cli::watch::service::majority_record;
use crate::cli::watch::timing::visible_moments;
use sim_analysis::trace::{
    Outage, Playback, PlaybackCaption, ServiceSnapshot, Shard, Timeline, Trace,
};
use sim_core::{SharedSort, Time};
use sim_engine::{NodeNo, ServiceRecord};
use sim_scenario::durations::offset;
use sim_scenario::escape::Escaped;

/// The minimum terminal size.
pub(super) const COLUMNS_MIN: usize = 60;
pub(super) const LINES_MIN: usize = 16;
/// With `--at`, idle shards are summarised if the node list would be longer than this.
const PRINTED_ROWS_MAX: usize = 40;
/// The height of the legend, including the blank line above it.
const LEGEND_LINES: usize = 3;
const LEGEND: &str = "· no answer   ? PFAIL (1/2: one failure report, and the quorum is two)";
const SERVICE_LEGEND: &str =
    "✕ FAIL   ▲ in an election   clients: ━ served  ╍ held  ▒ refused  ░ no answer";

/// A finished run, prepared for playback.
pub(in crate::cli) struct WatchedRun<'s> {
    pub(super) trace: &'s Trace<'s>,
    pub(super) timeline: Timeline,
    pub(super) moments: Vec<PlaybackCaption>,
    pub(super) outages: Vec<Outage>,
    /// The service on the majority side, if the scenario's clients get another.
    majority: Option<ServiceRecord>,
    pub(super) pace: PlaybackPace,
    /// Indices into the timeline's shards. Shards with events come first.
    shard_order: Vec<usize>,
    /// The number of shards that have events.
    pub(super) active_shard_count: usize,
}

/// The playback position and scroll state.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Viewport {
    pub(super) position: PlaybackPosition,
    /// The exact virtual time, if it was given with `--at`.
    pub(super) at: Option<Time>,
    /// The number of node rows scrolled off the top.
    pub(super) scroll: usize,
    /// The playback speed in percent, or `None` if the picture stands still.
    pub(super) speed: Option<u64>,
}

/// The space available for a frame.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct FrameSize {
    pub(super) columns: usize,
    /// The height, or `None` if it is unlimited.
    pub(super) lines: Option<usize>,
    /// Omits the title and the legend, for a frame that is printed within other text.
    pub(super) is_excerpt: bool,
}

impl<'s> WatchedRun<'s> {
    pub(in crate::cli) fn of(trace: &'s Trace<'s>) -> WatchedRun<'s> {
        WatchedRun::with_moments(trace, Vec::new())
    }

    /// Prepares a run with additional captions, such as the replies to commands.
    pub(in crate::cli) fn with_moments(
        trace: &'s Trace<'s>,
        extra: Vec<PlaybackCaption>,
    ) -> WatchedRun<'s> {
        let timeline = Timeline::of(trace);
        let mut captions = visible_moments(trace);
        captions.extend(extra.into_iter().filter(|caption| caption.at >= timeline.time_origin));
        captions.shared_sort_by_key(|caption| caption.at);
        let pace = PlaybackPace::of(&captions, timeline.time_origin, trace.ended_at);

        // Shards that appear in the timeline are listed first.
        let mut busy_shards = Vec::new();
        let mut idle_shards = Vec::new();
        for (index, shard) in timeline.shards.iter().enumerate() {
            if timeline.rows.iter().any(|line| line.involves(shard)) {
                busy_shards.push(index);
            } else {
                idle_shards.push(index);
            }
        }

        let active_shard_count = busy_shards.len();
        let shard_order = [busy_shards, idle_shards].concat();
        let outages = Outage::all(trace);
        let majority = majority_record(&trace.service);
        WatchedRun {
            trace,
            timeline,
            moments: captions,
            outages,
            majority,
            pace,
            shard_order,
            active_shard_count,
        }
    }

    /// Returns a cursor over the service on the majority side, or `None` if the scenario's clients
    /// get the same.
    pub(super) fn majority_at(&self, at: Time) -> Option<ServiceSnapshot<'_>> {
        let mut snapshot = ServiceSnapshot::new(self.majority.as_ref()?);
        snapshot.seek(at);
        Some(snapshot)
    }

    /// Returns the time axis for a frame of the given width.
    pub(super) fn axis(&self, shown: Viewport, columns: usize) -> LaneAxis {
        let lane_columns = columns.saturating_sub(self.lane_column(columns));
        LaneAxis::covering(self.time_origin(), self.time(shown), self.trace.ended_at, lane_columns)
    }

    pub(super) fn shards(&self) -> impl Iterator<Item = &Shard> {
        self.shard_order.iter().map(|&index| &self.timeline.shards[index])
    }

    pub(super) fn name(&self, node: NodeNo) -> String {
        Escaped(self.timeline.names.name(node)).to_string()
    }

    /// Renders a frame, after moving `playback` to the time shown.
    pub(super) fn frame(
        &self,
        viewport: Viewport,
        playback: &mut Playback<'_>,
        lanes: &mut Lanes,
        size: FrameSize,
    ) -> Vec<StyledLine> {
        playback.seek(self.time(viewport));
        let axis = self.axis(viewport, size.columns);
        lanes.rescale(self, axis);

        // The header and the footer are always shown in full.
        let mut header = self.render_header(viewport, playback, size);
        header.push(self.milestone_labels(viewport, axis, size.columns));
        header.push(axis.ruler(self.lane_column(size.columns)));
        let mut footer = self.clients(playback);
        let notes = if playback.now() >= self.trace.ended_at && !size.is_excerpt {
            self.outcome(size.columns)
        } else {
            self.service_notes(playback, size.columns)
        };

        // Drop the legend if that makes room for every node, or for the optional lines. If the
        // nodes do not fit even without it, the legend stays.
        let row_count = self.timeline.shards.len() + self.node_count();
        let needed_lines = header.len() + row_count + footer.len();
        let spare_lines = size.lines.and_then(|height| height.checked_sub(needed_lines));
        let stationary_rows =
            self.shards().filter(|shard| lanes.has_diverged(shard, playback.now()));
        let optional_lines = stationary_rows.count() + notes.len();
        let must_hide_legend =
            spare_lines.is_some_and(|spare_lines| spare_lines < LEGEND_LINES + optional_lines);
        if !size.is_excerpt && !must_hide_legend {
            footer.push(StyledLine::default());
            footer.extend(legend(size.columns));
        }

        let body_height =
            size.lines.map(|height| height.saturating_sub(header.len() + footer.len()));
        let summarise_idle = row_count > body_height.unwrap_or(PRINTED_ROWS_MAX);
        let body_size = FrameSize { lines: body_height, ..size };
        let mut body = self.nodes(viewport, playback, lanes, body_size, summarise_idle);
        if let Some(height) = body_height {
            // The nodes come first. The notes and then the history get the lines that are left.
            body = visible_rows(body, height, viewport.scroll);
            body.extend(clip_notes(notes, height.saturating_sub(body.len())));
            body.extend(self.history(viewport, height.saturating_sub(body.len()), size.columns));
        } else {
            body.extend(notes);
        }
        header.into_iter().chain(body).chain(footer).collect()
    }

    /// Returns the number of nodes in the cluster.
    pub(super) fn node_count(&self) -> usize {
        self.trace.plan.roster.members().count()
    }

    /// Returns the virtual time being shown.
    pub(super) fn time(&self, shown: Viewport) -> Time {
        shown.at.unwrap_or_else(|| self.pace.time(shown.position))
    }

    /// Returns the time at which the clock shows zero.
    pub(in crate::cli) fn time_origin(&self) -> Time {
        self.timeline.time_origin
    }

    /// Formats the time relative to the start of the timeline.
    pub(in crate::cli) fn clock(&self, now: Time) -> String {
        let zero = self.timeline.time_origin;
        let plus = if now < zero { "" } else { "+" };
        format!("{plus}{} s", offset(now, zero))
    }

    /// Renders the speed of the clock, and the labels of the milestones above the lanes. If labels
    /// overlap, the most recent one wins.
    fn milestone_labels(&self, viewport: Viewport, axis: LaneAxis, columns: usize) -> StyledLine {
        let speed_label =
            viewport.speed.and_then(|speed| self.pace.describe_speed(viewport.position, speed));
        let mut line = StyledLine::of(&speed_label.unwrap_or_default(), STRONG);

        // Place each milestone that has been reached, without crossing the right edge.
        let lane_start = self.lane_column(columns);
        let mut labels = Vec::new();
        for (index, caption) in self.moments.iter().enumerate() {
            if let Some(name) = caption.name
                && self.pace.position_of(index) <= viewport.position
            {
                let column = lane_start + axis.column(caption.at);
                labels.push((column.min(columns.saturating_sub(name.len())), name));
            }
        }

        // Drop the labels that would run into the most recent one.
        let Some((latest_column, latest_name)) = labels.pop() else { return line };
        labels.retain(|(column, name)| column + name.len() < latest_column);
        labels.push((latest_column, latest_name));

        for (column, name) in labels {
            let is_free = column > line.width() || line.width() == 0;
            if is_free {
                line.fill_to(column);
                line.push(name, PLAIN);
            }
        }
        line
    }
}

/// Returns the rows that fit in `height` lines. If some do not, the last line counts them.
fn visible_rows(rows: Vec<StyledLine>, height: usize, scroll: usize) -> Vec<StyledLine> {
    if rows.len() <= height {
        return rows;
    }

    let visible = height.saturating_sub(1);
    let hidden = rows.len() - visible;
    let above = scroll.min(hidden);
    let below = hidden - above;

    let mut lines: Vec<_> = rows.into_iter().skip(above).take(visible).collect();
    lines.push(StyledLine::of(&format!("{above} lines above, {below} below: ↑ ↓"), FAINT));
    lines
}

/// Cuts the notes off after `height` lines, and marks the cut unless that would hide all of them.
fn clip_notes(mut notes: Vec<StyledLine>, height: usize) -> Vec<StyledLine> {
    if notes.len() > height {
        notes.truncate(height);
        if let [_, .., last] = notes.as_mut_slice() {
            *last = StyledLine::of("  … (enlarge the terminal for more)", FAINT);
        }
    }
    notes
}

/// Renders the explanation of the symbols.
pub(super) fn legend(columns: usize) -> [StyledLine; 2] {
    [LEGEND, SERVICE_LEGEND].map(|signs| StyledLine::of(&truncate(signs, columns), FAINT))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rows(letters: &str) -> Vec<StyledLine> {
        letters.chars().map(|letter| StyledLine::of(&letter.to_string(), PLAIN)).collect()
    }

    #[test]
    fn scrolling_stops_at_the_last_row() {
        assert_eq!(visible_rows(rows("abc"), 3, 9), rows("abc"));

        let lines = visible_rows(rows("abcde"), 3, 9);
        assert_eq!(lines[..2], rows("de"));
        assert!(lines[2].text().contains("3 lines above, 0 below"));
    }

    #[test]
    fn the_mark_of_a_cut_never_replaces_the_only_note() {
        assert_eq!(clip_notes(rows("abc"), 1), rows("a"));
        assert!(clip_notes(rows("abc"), 2)[1].text().contains("enlarge"));
        assert_eq!(clip_notes(rows("abc"), 3), rows("abc"));
    }
}
