//! The picture of `sim watch`: a row for each shard, node and workload.

use anstyle::Style;

use crate::cli::watch::frame::{Viewport, WatchedRun};
use crate::cli::watch::lanes::{LaneState, Lanes};
use crate::cli::watch::line::{
    ELECTION, FAILURE, OUTAGE, PLAIN, STRONG, SUSPICION, StyledLine, truncate,
};
use crate::cli::watch::timing::loss_times;
use sim_engine::network::NodeNo;
use sim_node::effect::notice::NodeRole;
use sim_runner::story::narration::{duration, the_slots};
use sim_runner::story::playback::{ElectionProgress, PeerHealth, Playback, ShardService};
use sim_runner::story::timeline::Shard;
use sim_scenario::units::plural;
use sim_scenario::visible::Visible;
use sim_store::time::Span;

/// The minimum and maximum width of the node name column.
const NAME: [usize; 2] = [4, 21];
const ROLE: usize = 8;
/// The labels for the counts in the summary rows of shards and nodes.
const SERVICES: [(ShardService, &str, Style); 4] = [
    (ShardService::NoAnswer, "no answer", OUTAGE),
    (ShardService::Refused, "refused", OUTAGE),
    (ShardService::Held, "held", OUTAGE),
    (ShardService::Served, "served", PLAIN),
];
const NODE_STATES: [(LaneState, &str, Style); 4] = [
    (LaneState::Down, "gone", OUTAGE),
    (LaneState::Suspects(PeerHealth::Failed), "✕", FAILURE),
    (LaneState::Suspects(PeerHealth::Suspected), "?", SUSPICION),
    (LaneState::Suspects(PeerHealth::Silent), "·", PLAIN),
];

impl WatchedRun<'_> {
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
    pub(super) fn lane_column(&self, columns: usize) -> usize {
        let rest = columns.saturating_sub(self.view_column());
        self.view_column() + (rest * 2 / 5).clamp(18, 40) + 1
    }

    /// Renders a row for each shard and each of its nodes. If `is_short` is set, shards without
    /// events and their nodes are summarised in two rows.
    pub(super) fn nodes(
        &self,
        shown: Viewport,
        playback: &Playback<'_>,
        lanes: &Lanes,
        columns: usize,
        is_short: bool,
    ) -> Vec<StyledLine> {
        let begin = self.lane_column(columns);
        let at = self.axis(shown, columns).column(self.time(shown));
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
            let line = self.shard(playback, shard, begin - 1);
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
        let line = counts(&plural(counted.len(), "other shard"), &services, &SERVICES);
        lines.push(with_lane(line, lanes.of_shards(counted, worst, at)));
        let nodes =
            counted.iter().flat_map(|shard| [&shard.master].into_iter().chain(&shard.replicas));
        let nodes: Vec<NodeNo> = nodes.copied().collect();
        let states: Vec<LaneState> =
            nodes.iter().map(|&node| LaneState::of(playback, node)).collect();
        let worst = states.iter().copied().max().unwrap_or(LaneState::Healthy);
        let line =
            counts(&format!("  {}", plural(nodes.len(), "other node")), &states, &NODE_STATES);
        lines.push(with_lane(line, lanes.of_nodes(&nodes, worst, at)));
        lines
    }

    /// Renders a shard's slots and their availability to clients.
    fn shard(&self, playback: &Playback<'_>, shard: &Shard, room: usize) -> StyledLine {
        let Some(state) = playback.shard_state(shard) else {
            // A running master can claim slots for which clients use another shard.
            let holder = playback.holder(shard).filter(|&node| playback.is_responsive(node));
            let claimed = holder.map(|node| playback.own_slots(node)).unwrap_or_default();
            return StyledLine::of(&the_slots(&claimed), PLAIN);
        };

        let label = Visible(&state.label(&self.timeline.names)).to_string();
        let twice = playback.served_twice(&state.slots);
        let (slots, label, style) = if !state.service.is_served() {
            (&state.slots, label.as_str(), OUTAGE)
        } else if !twice.is_empty() {
            (&twice, "served twice", FAILURE)
        } else {
            (&state.slots, label.as_str(), if state.is_doomed { FAILURE } else { PLAIN })
        };
        let slots = truncate(&the_slots(slots), room.saturating_sub(label.len() + 1));
        StyledLine::of(&format!("{slots} "), PLAIN).with(label, style)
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
    pub(super) fn clients(&self, playback: &Playback<'_>) -> Vec<StyledLine> {
        let now = playback.now();
        let line = |workload: &sim_engine::workload::Summary| {
            let mut line = StyledLine::of(&format!("clients {}: ", Visible(&workload.name)), PLAIN);
            let out = workload
                .outages
                .iter()
                .filter(|out| out.from <= now && (now < out.to || !out.recovered));
            match out.map(|out| out.from).min() {
                Some(from) => {
                    // The slots may be served again, but the clients have not written to them yet.
                    let text = format!("no write to some slots for {}", duration(now.since(from)));
                    line.push(&text, OUTAGE);
                }
                None => line.push("can write", PLAIN),
            }
            let losses = loss_times(self.story, workload).filter(|(at, _)| *at <= now);
            let lost: u64 = losses.map(|(_, event)| event.lost).sum();
            if lost > 0 {
                let number = sim_runner::story::narration::count(lost);
                line.push(", ", PLAIN);
                line.push(&format!("{number} acknowledged writes lost"), FAILURE);
            }
            line
        };
        self.story.workloads.iter().map(line).collect()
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
