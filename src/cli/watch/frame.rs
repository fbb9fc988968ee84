//! Renders one frame of `sim watch`. A frame shows the latest event and its cause, each node's view
//! of its peers, and a history bar (lane) for each node and shard.

use anstyle::Style;

use crate::cli::watch::lanes::{LaneState, Lanes};
use crate::cli::watch::line::{
    ELECTION, FAILURE, FAINT, OUTAGE, PLAIN, STRONG, SUSPICION, StyledLine, truncate,
};
use crate::cli::watch::pace::{PlaybackPace, PlaybackPosition};
use sim_engine::network::NodeNo;
use sim_node::effect::notice::NodeRole;
use sim_runner::report::width::Width;
use sim_runner::story::narration::{duration, the_slots};
use sim_runner::story::playback::{ElectionProgress, PeerHealth, Playback, ShardService};
use sim_runner::story::timeline::{Shard, Timeline};
use sim_runner::story::{Moment, Story, moments};
use sim_scenario::visible::Visible;
use sim_store::time::{Span, Time};

/// The minimum terminal size.
pub(super) const COLUMNS_MIN: usize = 60;
pub(super) const LINES_MIN: usize = 16;
/// The minimum and maximum width of the node name column.
const NAME: [usize; 2] = [4, 21];
const ROLE: usize = 8;
/// The number of lines reserved for each of the two captions (the event and its cause).
const SENTENCE_LINES: usize = 2;
/// The labels for the counts in the summary rows of shards and nodes.
const SERVICES: [(ShardService, &str, Style); 4] = [
    (ShardService::NoAnswer, "no answer", OUTAGE),
    (ShardService::Refused, "refused", OUTAGE),
    (ShardService::Held, "wait", PLAIN),
    (ShardService::Served, "served", PLAIN),
];
const NODE_STATES: [(LaneState, &str, Style); 4] = [
    (LaneState::Down, "gone", OUTAGE),
    (LaneState::Suspects(PeerHealth::Failed), "✕", FAILURE),
    (LaneState::Suspects(PeerHealth::Suspected), "?", SUSPICION),
    (LaneState::Suspects(PeerHealth::Silent), "·", PLAIN),
];
/// With `--at`, idle shards are summarised if the node list would be longer than this.
const LINES_ALL: usize = 40;
/// An unanswered ping is shown once it has been pending for this long.
const WAIT_MIN: Span = Span::millis(50);
const LEGEND: &str = "· no answer   ? PFAIL (1/2: one failure report, and the quorum is two)";
const SERVICE_LEGEND: &str =
    "✕ FAIL   ▲ in an election   clients: ━ served  ▒ refused  ░ no answer";

/// A finished run, prepared for playback.
pub(super) struct WatchedRun<'s> {
    pub(super) story: &'s Story<'s>,
    pub(super) timeline: Timeline,
    pub(super) moments: Vec<Moment>,
    pub(super) pace: PlaybackPace,
    /// Indices into the timeline's shards. Shards with events come first.
    order: Vec<usize>,
    /// The number of shards that have events.
    busy: usize,
}

/// The playback position and scroll state.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Viewport {
    pub(super) position: PlaybackPosition,
    /// The exact virtual time, if it was given with `--at`.
    pub(super) at: Option<Time>,
    /// The furthest position shown so far.
    pub(super) seen: PlaybackPosition,
    /// The number of node rows scrolled off the top.
    pub(super) scroll: usize,
}

/// The space available for a frame.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct FrameSize {
    pub(super) columns: usize,
    /// The height, or `None` if it is unlimited.
    pub(super) lines: Option<usize>,
}

impl<'s> WatchedRun<'s> {
    pub(super) fn of(story: &'s Story<'s>) -> WatchedRun<'s> {
        let timeline = Timeline::of(story);
        let moments = moments(story);
        let pace = PlaybackPace::of(&moments, timeline.zero, story.ended);
        let is_busy =
            |&at: &usize| timeline.lines.iter().any(|line| line.involves(&timeline.shards[at]));
        let (mut order, others): (Vec<usize>, Vec<usize>) =
            (0..timeline.shards.len()).partition(is_busy);
        let busy = order.len();
        order.extend(others);
        WatchedRun { story, timeline, moments, pace, order, busy }
    }

    /// Samples the lanes for a frame of the given width.
    pub(super) fn lanes(&self, columns: usize) -> Lanes {
        let shards: Vec<&Shard> = self.shards().collect();
        let room = columns.saturating_sub(self.lane_column(columns));
        Lanes::of(self.story, &self.pace, &shards, room)
    }

    fn shards(&self) -> impl Iterator<Item = &Shard> {
        self.order.iter().map(|&at| &self.timeline.shards[at])
    }

    fn name(&self, node: NodeNo) -> String {
        Visible(self.timeline.names.of_node(node)).to_string()
    }

    fn name_columns(&self) -> usize {
        let nodes = self.story.plan.roster.members();
        let longest = nodes.map(|node| self.name(node).chars().count()).max().unwrap_or(0);
        longest.clamp(NAME[0], NAME[1]) + 1
    }

    /// Returns the column at which a node's view of its peers starts.
    fn view_column(&self) -> usize {
        2 + self.name_columns() + ROLE
    }

    /// Returns the column at which the lanes start.
    fn lane_column(&self, columns: usize) -> usize {
        let rest = columns.saturating_sub(self.view_column());
        self.view_column() + (rest * 2 / 5).clamp(18, 40) + 1
    }

    /// Renders a frame, after moving `playback` to the time shown.
    pub(super) fn frame(
        &self,
        viewport: Viewport,
        playback: &mut Playback<'_>,
        lanes: &Lanes,
        size: FrameSize,
    ) -> Vec<StyledLine> {
        playback.go_to(self.time(viewport));
        let playback = &*playback;
        let mut lines = self.head(viewport, playback, size);
        lines.push(self.milestone_labels(viewport, lanes, size.columns));
        let mut end: Vec<StyledLine> = self.clients(playback);
        end.push(StyledLine::default());
        for signs in [LEGEND, SERVICE_LEGEND] {
            end.push(StyledLine::of(&truncate(signs, size.columns), FAINT));
        }
        let free = size.lines.map_or(LINES_ALL, |all| all.saturating_sub(lines.len() + end.len()));
        let is_short = self.timeline.shards.len() + self.members() > free;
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
        lines.extend(self.history(viewport, free, size.columns));
        lines.extend(end);
        lines
    }

    /// Returns the number of nodes in the cluster.
    pub(super) fn members(&self) -> usize {
        self.story.plan.roster.members().count()
    }

    /// Renders the title and clock, the latest event and its cause.
    fn head(
        &self,
        viewport: Viewport,
        playback: &Playback<'_>,
        size: FrameSize,
    ) -> Vec<StyledLine> {
        let (columns, is_moving) = (size.columns, size.lines.is_some());
        let clock = self.clock(self.time(viewport));
        let plan = self.story.plan;
        let about = format!("seed {}, {}", plan.header.seed.0, plan.servers());
        let title = Visible(&plan.header.title).to_string();
        let title = if title.is_empty() { about.clone() } else { format!("{title} · {about}") };
        let mut first = StyledLine::of(&truncate(&title, columns - clock.len() - 2), FAINT);
        first.fill_to(columns - clock.len());
        first.push(&clock, STRONG);
        let mut lines = vec![first, StyledLine::default()];
        let (what, why) = self.captions(viewport, playback);
        let width = Width::of_terminal(columns);
        for (text, style) in [(what, STRONG), (why, PLAIN)] {
            let mut broken = width.lines(&Visible(&text).to_string());
            if broken.len() > SENTENCE_LINES {
                let rest = broken.split_off(SENTENCE_LINES - 1).join(" ");
                broken.push(truncate(&rest, width.columns().min(columns)));
            }
            // During playback, pad the caption so that the rows below it do not jump. Printed
            // frames need no padding.
            if is_moving {
                broken.resize(SENTENCE_LINES, String::new());
            }
            broken.retain(|line| is_moving || !line.is_empty());
            lines.extend(broken.iter().map(|line| StyledLine::of(&truncate(line, columns), style)));
        }
        lines
    }

    /// Returns two captions. The first describes the latest event. The second describes either its
    /// cause or the oldest unanswered ping.
    fn captions(&self, viewport: Viewport, playback: &Playback<'_>) -> (String, String) {
        let now = self.time(viewport);
        let over = self.pace.shown(viewport.position);
        // An event that involves several nodes is shown as soon as the first node acts.
        let begun = self.moments.get(over).and_then(|next| Some((next, next.text_by(now)?)));
        let last = over.checked_sub(1).map(|last| &self.moments[last]);
        let (last, what) = match (begun, last) {
            (Some((moment, text)), _) => (Some(moment), text),
            (None, Some(moment)) => (Some(moment), moment.text.as_str()),
            (None, None) => (None, "nothing has happened yet"),
        };
        let wait = playback.longest_wait().filter(|(.., since)| now.since(*since) >= WAIT_MIN);
        let why = match (last.and_then(|last| last.because.as_ref()), wait) {
            (Some((at, text)), _) => {
                let before = last.map_or(Span::ZERO, |last| last.at.min(now).since(*at));
                let before = match before {
                    Span::ZERO => String::new(),
                    before => format!(", {} before", duration(before)),
                };
                format!("because {text}{before}")
            }
            (None, Some((node, about, since))) => {
                let allowed = playback.node(node).node_timeout().span();
                format!(
                    "{} has had no answer from {} for {}; the node timeout is {}",
                    self.name(node),
                    self.name(about),
                    duration(now.since(since)),
                    duration(allowed)
                )
            }
            (None, None) => String::new(),
        };
        (sentence(what), sentence(&why))
    }

    /// Returns the virtual time being shown.
    fn time(&self, shown: Viewport) -> Time {
        shown.at.unwrap_or_else(|| self.pace.time(shown.position))
    }

    /// Formats the time relative to the start of the timeline.
    fn clock(&self, now: Time) -> String {
        let zero = self.timeline.zero;
        let sign = if now < zero { '-' } else { '+' };
        let us = now.0.abs_diff(zero.0);
        format!("{sign}{}.{:03} s", us / 1_000_000, us / 1_000 % 1_000)
    }

    /// Renders a row for each shard and each of its nodes. If `is_short` is set, shards without
    /// events and their nodes are summarised in two rows.
    fn nodes(
        &self,
        shown: Viewport,
        playback: &Playback<'_>,
        lanes: &Lanes,
        columns: usize,
        is_short: bool,
    ) -> Vec<StyledLine> {
        let begin = self.lane_column(columns);
        let at = [lanes.column(shown.position), lanes.column(shown.seen)];
        let with_lane = |mut line: StyledLine, lane: Vec<(String, Style)>| {
            line.fill_to(begin);
            lane.iter().for_each(|(text, style)| line.push(text, *style));
            line
        };
        let all: Vec<&Shard> = self.shards().collect();
        let (single, counted) = all.split_at(if is_short { self.busy } else { all.len() });
        let mut lines = Vec::new();
        for &shard in single {
            let service = playback.service(shard);
            let line = self.shard(playback, shard, service);
            lines.push(with_lane(line, lanes.of_shards(&[shard], service, at)));
            for &node in [&shard.master].into_iter().chain(&shard.replicas) {
                let line = self.node(playback, node, begin - self.view_column() - 1);
                let state = LaneState::of(playback, node);
                lines.push(with_lane(line, lanes.of_nodes(&[node], state, at)));
            }
        }
        if counted.is_empty() {
            return lines;
        }
        let services: Vec<ShardService> =
            counted.iter().map(|shard| playback.service(shard)).collect();
        let worst = services.iter().copied().max().unwrap_or(ShardService::NoSlots);
        let line = counts(&format!("{} other shards", counted.len()), &services, &SERVICES);
        lines.push(with_lane(line, lanes.of_shards(counted, worst, at)));
        let nodes =
            counted.iter().flat_map(|shard| [&shard.master].into_iter().chain(&shard.replicas));
        let nodes: Vec<NodeNo> = nodes.copied().collect();
        let states: Vec<LaneState> =
            nodes.iter().map(|&node| LaneState::of(playback, node)).collect();
        let worst = states.iter().copied().max().unwrap_or(LaneState::Healthy);
        let line = counts(&format!("  {} other nodes", nodes.len()), &states, &NODE_STATES);
        lines.push(with_lane(line, lanes.of_nodes(&nodes, worst, at)));
        lines
    }

    /// Renders the labels of the milestones above the lanes. If labels overlap, the most recent one
    /// wins.
    fn milestone_labels(&self, shown: Viewport, lanes: &Lanes, columns: usize) -> StyledLine {
        let begin = self.lane_column(columns);
        let named = self.moments.iter().enumerate().filter_map(|(number, moment)| {
            let (name, position) = (moment.name?, self.pace.position_of(number));
            let column = (begin + lanes.column(position)).min(columns.saturating_sub(name.len()));
            (position <= shown.seen).then_some((column, name, position))
        });
        let named: Vec<_> = named.collect();
        let last = named.iter().rfind(|(.., place)| *place <= shown.position).copied();
        let mut line = StyledLine::default();
        for (column, name, place) in named {
            let is_free = column > line.width() || line.width() == 0;
            let is_last = last.is_some_and(|last| last.2 == place);
            let is_before = last.is_none_or(|last| column + name.len() < last.0 || place > last.2);
            if is_free && (is_last || is_before) {
                line.fill_to(column);
                line.push(name, if place > shown.position { FAINT } else { PLAIN });
            }
        }
        line
    }

    /// Renders a shard's slots and their availability to clients.
    fn shard(&self, playback: &Playback<'_>, shard: &Shard, service: ShardService) -> StyledLine {
        let has = playback.holder(shard).map(|holder| the_slots(&playback.own_slots(holder)));
        let (word, style) = match service {
            ShardService::Served if playback.is_served_twice(shard) => ("served twice", FAILURE),
            ShardService::Served => ("served", PLAIN),
            ShardService::Held => ("writes wait", PLAIN),
            ShardService::Refused => ("refused", OUTAGE),
            ShardService::NoAnswer => ("no answer", OUTAGE),
            ShardService::NoSlots => return StyledLine::of("no slots", PLAIN),
        };
        StyledLine::of(&format!("{} ", has.unwrap_or_default()), PLAIN).with(word, style)
    }

    /// Renders a node's name, role and view of its peers.
    fn node(&self, playback: &Playback<'_>, node: NodeNo, room: usize) -> StyledLine {
        let name = truncate(&self.name(node), NAME[1]);
        let is_master = playback.node(node).role() == NodeRole::Master;
        let mut line = StyledLine::of("  ", PLAIN);
        line.push(&name, if is_master { STRONG } else { PLAIN });
        line.fill_to(2 + self.name_columns());
        let role = match playback.node(node).role() {
            NodeRole::Master => "master",
            NodeRole::Replica(_) => "replica",
            NodeRole::Unknown => "",
        };
        line.push(role, PLAIN);
        line.fill_to(self.view_column());
        let end = line.width() + room;
        for (text, style) in self.view_labels(playback, node) {
            let text = truncate(&text, end.saturating_sub(line.width()));
            line.push(&text, style);
            if line.width() < end {
                line.push(" ", PLAIN);
            }
        }
        line
    }

    fn view_labels(&self, playback: &Playback<'_>, node: NodeNo) -> Vec<(String, Style)> {
        if let Some(how) = playback.down_reason(node) {
            return vec![(how.to_owned(), OUTAGE)];
        }
        let mut labels = Vec::new();
        match playback.candidacy(node) {
            Some(&ElectionProgress::Waits(until)) => {
                let left = duration(Span::millis(until.since(playback.now()).as_millis()));
                labels.push((format!("election in {left}"), ELECTION));
            }
            Some(ElectionProgress::Asks { votes, needed }) => {
                labels.push((format!("votes {votes}/{needed}"), ELECTION));
            }
            None => {}
        }
        let doubts = playback.unhealthy_peers(node);
        let of = |health: PeerHealth| -> Vec<NodeNo> {
            doubts.iter().filter(|(_, level)| **level == health).map(|(&about, _)| about).collect()
        };
        for (state, sign, style) in NODE_STATES {
            let LaneState::Suspects(doubt) = state else { continue };
            let text = match of(doubt).as_slice() {
                [] => continue,
                [one] if doubt == PeerHealth::Suspected => {
                    let (count, needed) = playback.failure_reports(node, *one);
                    format!("{sign} {} {count}/{needed}", self.name(*one))
                }
                some if some.len() <= 3 => {
                    let names: Vec<String> = some.iter().map(|&one| self.name(one)).collect();
                    format!("{sign} {}", names.join(" "))
                }
                some => format!("{sign} {} nodes", some.len()),
            };
            labels.push((text, style));
        }
        labels
    }

    /// Renders the current availability and lost writes of each workload.
    fn clients(&self, playback: &Playback<'_>) -> Vec<StyledLine> {
        let now = playback.now();
        let line = |workload: &sim_engine::workload::Summary| {
            let mut line = StyledLine::of(&format!("clients {}: ", Visible(&workload.name)), PLAIN);
            let out = workload
                .outages
                .iter()
                .filter(|out| out.from <= now && (now < out.to || !out.recovered));
            match out.map(|out| out.from).min() {
                Some(from) => {
                    let text = format!("some slots unwritable for {}", duration(now.since(from)));
                    line.push(&text, OUTAGE);
                }
                None => line.push("can write", PLAIN),
            }
            let lost: u64 = workload
                .events
                .iter()
                .filter(|event| event.at <= now)
                .map(|event| event.lost)
                .sum();
            if lost > 0 {
                let number = sim_runner::story::narration::count(lost);
                line.push(", ", PLAIN);
                line.push(&format!("{number} acknowledged writes lost"), FAILURE);
            }
            line
        };
        self.story.workloads.iter().map(line).collect()
    }

    /// Renders as many earlier events as fit in `room` lines.
    fn history(&self, shown: Viewport, room: usize, columns: usize) -> Vec<StyledLine> {
        let over = self.pace.shown(shown.position).saturating_sub(1);
        // Leave one blank line above the history.
        let count = over.min(room.saturating_sub(1));
        let mut lines = vec![StyledLine::default(); room - count];
        for moment in &self.moments[over - count..over] {
            let text = format!("{:>11}  {}", self.clock(moment.at), Visible(&moment.text));
            lines.push(StyledLine::of(&truncate(&text, columns), FAINT));
        }
        lines
    }
}

/// Renders a summary row with the number of shards or nodes in each state.
fn counts<T: PartialEq>(
    what: &str,
    states: &[T],
    kinds: &[(T, &'static str, Style)],
) -> StyledLine {
    let mut line = StyledLine::of(what, PLAIN);
    for (kind, sign, style) in kinds {
        let count = states.iter().filter(|&state| state == kind).count();
        if count > 0 {
            line.push("  ", PLAIN);
            line.push(&format!("{count} {sign}"), *style);
        }
    }
    line
}

/// Capitalises text and adds a full stop. Commands are left as typed.
fn sentence(text: &str) -> String {
    let is_command = ["redis-cli", "sim "].iter().any(|program| text.starts_with(program));
    let mut letters = text.chars();
    match letters.next() {
        None => String::new(),
        _ if is_command => text.to_owned(),
        Some(first) => format!("{}{}.", first.to_uppercase(), letters.as_str()),
    }
}
