//! Lays out one frame of `sim watch`. A frame shows the state of the cluster, the latest event and
//! its cause, each node's view of its peers, and a history bar (lane) for each node and shard.
//!
//! *Architecture invariant:* every part of a frame describes the time on its clock. Earlier events
//! are labelled with their time, and later ones are not shown.

use crate::cli::watch::axis::LaneAxis;
use crate::cli::watch::lanes::Lanes;
use crate::cli::watch::line::{FAINT, PLAIN, STRONG, StyledLine, truncate};
use crate::cli::watch::pace::{PlaybackPace, PlaybackPosition};
use crate::cli::watch::timing::visible_moments;
use sim_engine::network::NodeNo;
use sim_runner::story::playback::Playback;
use sim_runner::story::timeline::{Shard, Timeline};
use sim_runner::story::{Moment, Story};
use sim_scenario::durations::offset;
use sim_scenario::visible::Visible;
use sim_store::time::Time;

/// The minimum terminal size.
pub(super) const COLUMNS_MIN: usize = 60;
pub(super) const LINES_MIN: usize = 16;
/// With `--at`, idle shards are summarised if the node list would be longer than this.
const LINES_ALL: usize = 40;
/// The height of the legend, including the blank line above it.
const LEGEND_LINES: usize = 3;
const LEGEND: &str = "· no answer   ? PFAIL (1/2: one failure report, and the quorum is two)";
const SERVICE_LEGEND: &str =
    "✕ FAIL   ▲ in an election   clients: ━ served  ╍ held  ▒ refused  ░ no answer";

/// A finished run, prepared for playback.
pub(in crate::cli) struct WatchedRun<'s> {
    pub(super) story: &'s Story<'s>,
    pub(super) timeline: Timeline,
    pub(super) moments: Vec<Moment>,
    pub(super) pace: PlaybackPace,
    /// Indices into the timeline's shards. Shards with events come first.
    order: Vec<usize>,
    /// The number of shards that have events.
    pub(super) busy: usize,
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
    pub(in crate::cli) fn of(story: &'s Story<'s>) -> WatchedRun<'s> {
        WatchedRun::with_moments(story, Vec::new())
    }

    /// Prepares a run with additional captions, such as the replies to commands.
    pub(in crate::cli) fn with_moments(story: &'s Story<'s>, extra: Vec<Moment>) -> WatchedRun<'s> {
        let timeline = Timeline::of(story);
        let mut moments = visible_moments(story);
        moments.extend(extra.into_iter().filter(|moment| moment.at >= timeline.zero));
        moments.sort_by_key(|moment| moment.at);
        let pace = PlaybackPace::of(&moments, timeline.zero, story.ended);
        let is_busy =
            |&at: &usize| timeline.lines.iter().any(|line| line.involves(&timeline.shards[at]));
        let (mut order, others): (Vec<usize>, Vec<usize>) =
            (0..timeline.shards.len()).partition(is_busy);
        let busy = order.len();
        order.extend(others);
        WatchedRun { story, timeline, moments, pace, order, busy }
    }

    /// Returns the time axis for a frame of the given width.
    pub(super) fn axis(&self, shown: Viewport, columns: usize) -> LaneAxis {
        let lane_columns = columns.saturating_sub(self.lane_column(columns));
        LaneAxis::covering(self.zero(), self.time(shown), self.story.ended, lane_columns)
    }

    pub(super) fn shards(&self) -> impl Iterator<Item = &Shard> {
        self.order.iter().map(|&at| &self.timeline.shards[at])
    }

    pub(super) fn name(&self, node: NodeNo) -> String {
        Visible(self.timeline.names.of_node(node)).to_string()
    }

    /// Renders a frame, after moving `playback` to the time shown.
    pub(super) fn frame(
        &self,
        viewport: Viewport,
        playback: &mut Playback<'_>,
        lanes: &mut Lanes,
        size: FrameSize,
    ) -> Vec<StyledLine> {
        playback.go_to(self.time(viewport));
        let playback = &*playback;
        let mut lines = self.head(viewport, playback, size);
        let axis = self.axis(viewport, size.columns);
        lanes.rescale(self, axis);
        lines.push(self.milestone_labels(viewport, axis, size.columns));
        lines.push(axis.ruler(self.lane_column(size.columns)));
        let mut end: Vec<StyledLine> = self.clients(playback);
        let rows = self.timeline.shards.len() + self.members();
        let mut notes = if playback.now() >= self.story.ended && !size.is_excerpt {
            self.outcome(size.columns)
        } else {
            self.service_notes(playback, size.columns)
        };
        // Drop the legend if that makes room for every node, or for the notes.
        let spare = size.lines.and_then(|all| all.checked_sub(lines.len() + rows + end.len()));
        if !size.is_excerpt && spare.is_none_or(|spare| spare >= LEGEND_LINES + notes.len()) {
            end.push(StyledLine::default());
            end.extend(legend(size.columns));
        }
        let free = size.lines.map_or(LINES_ALL, |all| all.saturating_sub(lines.len() + end.len()));
        let is_short = rows > free;
        let nodes = self.nodes(viewport, playback, lanes, size.columns, is_short);
        let free = if size.lines.is_none() { nodes.len() } else { free };
        let is_all = nodes.len() <= free;
        let count = if is_all { nodes.len() } else { free.saturating_sub(1) };
        let hidden = nodes.len() - count;
        let above = viewport.scroll.min(hidden);
        lines.extend(nodes.into_iter().skip(above).take(count));
        if !is_all {
            let text = format!("{above} lines above, {} below: ↑ ↓", hidden - above);
            lines.push(StyledLine::of(&text, FAINT));
        }
        let free = size.lines.map_or(0, |all| all.saturating_sub(lines.len() + end.len()));
        if size.lines.is_some() && notes.len() > free {
            notes.truncate(free);
            if let [_, .., last] = notes.as_mut_slice() {
                *last = StyledLine::of("  … (enlarge the terminal for more)", FAINT);
            }
        }
        let free = free.saturating_sub(notes.len());
        lines.extend(notes);
        lines.extend(self.history(viewport, free, size.columns));
        lines.extend(end);
        lines
    }

    /// Returns the number of nodes in the cluster.
    pub(super) fn members(&self) -> usize {
        self.story.plan.roster.members().count()
    }

    /// Returns the virtual time being shown.
    pub(super) fn time(&self, shown: Viewport) -> Time {
        shown.at.unwrap_or_else(|| self.pace.time(shown.position))
    }

    /// Returns the time at which the clock shows zero.
    pub(in crate::cli) fn zero(&self) -> Time {
        self.timeline.zero
    }

    /// Formats the time relative to the start of the timeline.
    pub(in crate::cli) fn clock(&self, now: Time) -> String {
        let zero = self.timeline.zero;
        let plus = if now < zero { "" } else { "+" };
        format!("{plus}{} s", offset(now, zero))
    }

    /// Renders the speed of the clock, and the labels of the milestones above the lanes. If labels
    /// overlap, the most recent one wins.
    fn milestone_labels(&self, shown: Viewport, axis: LaneAxis, columns: usize) -> StyledLine {
        let begin = self.lane_column(columns);
        let named = self.moments.iter().enumerate().filter_map(|(number, moment)| {
            let (name, position) = (moment.name?, self.pace.position_of(number));
            let column = (begin + axis.column(moment.at)).min(columns.saturating_sub(name.len()));
            (position <= shown.position).then_some((column, name, position))
        });
        let named: Vec<_> = named.collect();
        let last = named.last().copied();
        let motion = shown.speed.and_then(|speed| self.pace.motion(shown.position, speed));
        let mut line = StyledLine::of(&motion.unwrap_or_default(), STRONG);
        for (column, name, place) in named {
            let is_free = column > line.width() || line.width() == 0;
            let is_last = last.is_some_and(|last| last.2 == place);
            let is_before = last.is_none_or(|last| column + name.len() < last.0);
            if is_free && (is_last || is_before) {
                line.fill_to(column);
                line.push(name, PLAIN);
            }
        }
        line
    }
}

/// Renders the explanation of the symbols.
pub(super) fn legend(columns: usize) -> [StyledLine; 2] {
    [LEGEND, SERVICE_LEGEND].map(|signs| StyledLine::of(&truncate(signs, columns), FAINT))
}
