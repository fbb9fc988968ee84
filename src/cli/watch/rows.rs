//! The picture of `sim watch`: a row for each shard, node and workload.

use anstyle::Style;

use crate::cli::watch::frame::{FrameSize, Viewport, WatchedRun};
use crate::cli::watch::lanes::{LaneState, Lanes, shard_nodes};
use crate::cli::watch::line::{
    ELECTION_STYLE, FAIL_STYLE, OUTAGE_STYLE, PFAIL_STYLE, PLAIN, STRONG, StyledLine, truncate,
};
use crate::cli::watch::service::{shard_service, shard_state};
use crate::cli::watch::timing::loss_times;
use sim_analysis::trace::format::slots_phrase;
use sim_analysis::trace::{
    ElectionProgress, PeerHealth, Playback, ServiceSnapshot, Shard, ShardService,
};
use sim_core::{Span, Time};
use sim_engine::{NodeNo, WorkloadSummary};
use sim_node::NodeRole;
use sim_scenario::durations::duration;
use sim_scenario::escape::Escaped;
use sim_scenario::units::plural;

/// The minimum and maximum width of the node name column.
const NAME_WIDTH_MIN: usize = 4;
const NAME_WIDTH_MAX: usize = 21;
const ROLE_WIDTH: usize = 8;
const NODE_INDENT: &str = "  ";
const STATIONARY_CLIENTS_TITLE: &str = "clients that stay behind:";
/// A label counts the unhealthy peers instead of naming them if there are more than this.
const NAMED_PEERS_MAX: usize = 3;
/// The labels for the counts in the summary rows of shards and nodes.
const SERVICE_LABELS: [(ShardService, &str, Style); 4] = [
    (ShardService::NoReply, "no answer", OUTAGE_STYLE),
    (ShardService::Refused, "refused", OUTAGE_STYLE),
    (ShardService::WritesPaused, "held", OUTAGE_STYLE),
    (ShardService::Served, "served", PLAIN),
];
const NODE_STATES: [(LaneState, &str, Style); 4] = [
    (LaneState::Down, "gone", OUTAGE_STYLE),
    (LaneState::SuspectsPeer(PeerHealth::Failed), "✕", FAIL_STYLE),
    (LaneState::SuspectsPeer(PeerHealth::Suspected), "?", PFAIL_STYLE),
    (LaneState::SuspectsPeer(PeerHealth::PingUnanswered), "·", PLAIN),
];

/// A row of the picture: the present state as text, and its history as a lane.
struct LaneRow {
    label: StyledLine,
    lane: Vec<(String, Style)>,
}

impl LaneRow {
    fn shard_summary(
        shards: &[&Shard],
        service: &ServiceSnapshot<'_>,
        lanes: &Lanes,
        now_column: usize,
    ) -> LaneRow {
        let services: Vec<_> = shards.iter().map(|shard| shard_service(service, shard)).collect();
        let worst = services.iter().copied().max().unwrap_or(ShardService::NoSlots);
        LaneRow {
            label: counts(&plural(shards.len(), "other shard"), &services, &SERVICE_LABELS),
            lane: lanes.shard_lane(shards, worst, now_column),
        }
    }

    fn node_summary(
        shards: &[&Shard],
        playback: &Playback<'_>,
        lanes: &Lanes,
        now_column: usize,
    ) -> LaneRow {
        let nodes: Vec<NodeNo> = shards.iter().copied().flat_map(shard_nodes).collect();
        let states: Vec<_> = nodes.iter().map(|&node| LaneState::of(playback, node)).collect();
        let worst = states.iter().copied().max().unwrap_or(LaneState::Healthy);
        let title = format!("{NODE_INDENT}{}", plural(nodes.len(), "other node"));
        LaneRow {
            label: counts(&title, &states, &NODE_STATES),
            lane: lanes.node_lane(&nodes, worst, now_column),
        }
    }

    fn render(self, lane_start: usize) -> StyledLine {
        let mut line = self.label;
        line.fill_to(lane_start);
        for (text, style) in self.lane {
            line.push(&text, style);
        }
        line
    }
}

impl WatchedRun<'_> {
    fn name_columns(&self) -> usize {
        let nodes = self.trace.plan.roster.members();
        let longest = nodes.map(|node| self.name(node).chars().count()).max().unwrap_or(0);
        longest.clamp(NAME_WIDTH_MIN, NAME_WIDTH_MAX) + 1
    }

    /// Returns the column at which a node's view of its peers starts.
    fn view_column(&self) -> usize {
        NODE_INDENT.len() + self.name_columns() + ROLE_WIDTH
    }

    /// Returns the column at which the lanes start.
    pub(super) fn lane_column(&self, columns: usize) -> usize {
        let rest = columns.saturating_sub(self.view_column());
        self.view_column() + (rest * 2 / 5).clamp(18, 40) + 1
    }

    /// Renders a row for each shard and each of its nodes. If `summarise_idle` is set, shards
    /// without events and their nodes are summarised in two rows. The rows for the clients that
    /// stay behind are omitted unless they all fit.
    pub(super) fn nodes(
        &self,
        viewport: Viewport,
        playback: &Playback<'_>,
        lanes: &Lanes,
        size: FrameSize,
        summarise_idle: bool,
    ) -> Vec<StyledLine> {
        let lane_start = self.lane_column(size.columns);
        let label_width = lane_start - 1;
        let now_column = self.axis(viewport, size.columns).column(self.time(viewport));
        let stationary = playback.service_snapshot();
        let majority = self.majority_at(playback.now());
        let service = majority.as_ref().unwrap_or(stationary);

        // The shards with events come first.
        let shards: Vec<&Shard> = self.shards().collect();
        let detailed_count = if summarise_idle { self.active_shard_count } else { shards.len() };
        let (detailed, summarised) = shards.split_at(detailed_count);

        let has_diverged = |shard: &Shard| lanes.has_diverged(shard, playback.now());
        let mut row_count = if summarised.is_empty() { 0 } else { 2 };
        for &shard in detailed {
            row_count += 1 + usize::from(has_diverged(shard)) + shard_nodes(shard).count();
        }
        let has_room = size.lines.is_none_or(|height| row_count <= height);

        let mut rows = Vec::new();
        for &shard in detailed {
            rows.push(LaneRow {
                label: self.shard(playback, service, shard, label_width),
                lane: lanes.shard_lane(&[shard], shard_service(service, shard), now_column),
            });
            if has_room && has_diverged(shard) {
                rows.push(LaneRow {
                    label: self.stationary_clients_row(stationary, shard, label_width),
                    lane: lanes.stationary_lane(
                        shard,
                        shard_service(stationary, shard),
                        now_column,
                    ),
                });
            }
            for node in shard_nodes(shard) {
                rows.push(LaneRow {
                    label: self.node(playback, node, label_width - self.view_column()),
                    lane: lanes.node_lane(&[node], LaneState::of(playback, node), now_column),
                });
            }
        }
        if !summarised.is_empty() {
            rows.push(LaneRow::shard_summary(summarised, service, lanes, now_column));
            rows.push(LaneRow::node_summary(summarised, playback, lanes, now_column));
        }
        rows.into_iter().map(|row| row.render(lane_start)).collect()
    }

    /// Renders a shard's slots and their availability on the majority side.
    fn shard(
        &self,
        playback: &Playback<'_>,
        service: &ServiceSnapshot<'_>,
        shard: &Shard,
        width: usize,
    ) -> StyledLine {
        let Some(state) = shard_state(service, shard) else {
            // A running master can claim slots for which clients use another shard.
            let holder = playback.slot_owner(shard).filter(|&node| playback.is_responsive(node));
            let claimed = holder.map(|node| playback.own_slots(node)).unwrap_or_default();
            return StyledLine::of(&slots_phrase(&claimed), PLAIN);
        };

        let label = Escaped(&state.label(&self.timeline.names)).to_string();
        let has_dual_master = playback.dual_master_slots(&state.slots);
        // Show the worst condition: an outage, or else the slots that two masters serve.
        let (slots, label, style) = if !state.service.is_served() {
            (&state.slots, label.as_str(), OUTAGE_STYLE)
        } else if !has_dual_master.is_empty() {
            (&has_dual_master, "served twice", FAIL_STYLE)
        } else {
            (&state.slots, label.as_str(), if state.has_doomed_writes { FAIL_STYLE } else { PLAIN })
        };
        let slots = truncate(&slots_phrase(slots), width.saturating_sub(label.len() + 1));
        StyledLine::of(&format!("{slots} "), PLAIN).with(label, style)
    }

    /// Renders a shard's availability to the clients that stay behind.
    fn stationary_clients_row(
        &self,
        service: &ServiceSnapshot<'_>,
        shard: &Shard,
        width: usize,
    ) -> StyledLine {
        let Some(state) = shard_state(service, shard) else {
            return StyledLine::of(
                &truncate(&format!("{STATIONARY_CLIENTS_TITLE} no slots"), width),
                PLAIN,
            );
        };

        let style = if !state.service.is_served() {
            OUTAGE_STYLE
        } else if state.has_doomed_writes {
            FAIL_STYLE
        } else {
            PLAIN
        };
        // A long state must leave enough of the title to identify the lane.
        let label = Escaped(&state.label(&self.timeline.names)).to_string();
        let label = truncate(&label, width / 2);
        let title = truncate(STATIONARY_CLIENTS_TITLE, width - label.chars().count() - 1);
        StyledLine::of(&format!("{title} "), PLAIN).with(&label, style)
    }

    /// Renders a node's name, role and view of its peers.
    fn node(&self, playback: &Playback<'_>, node: NodeNo, view_width: usize) -> StyledLine {
        let (role, name_style) = match playback.node(node).role() {
            NodeRole::Master => ("master", STRONG),
            NodeRole::Replica(_) => ("replica", PLAIN),
            NodeRole::Unknown => ("", PLAIN),
        };

        let mut line = StyledLine::of(NODE_INDENT, PLAIN);
        line.push(&truncate(&self.name(node), NAME_WIDTH_MAX), name_style);
        line.fill_to(NODE_INDENT.len() + self.name_columns());
        line.push(role, PLAIN);
        line.fill_to(self.view_column());

        // Append as much of the view as fits.
        let end = line.width() + view_width;
        for (text, style) in self.view_labels(playback, node) {
            let text = truncate(&text, end.saturating_sub(line.width()));
            line.push(&text, style);
            if line.width() < end {
                line.push(" ", PLAIN);
            }
        }
        line
    }

    /// Returns the labels for a node's election and its unhealthy peers, or for why it is down.
    fn view_labels(&self, playback: &Playback<'_>, node: NodeNo) -> Vec<(String, Style)> {
        if let Some(reason) = playback.down_reason(node) {
            return vec![(reason.to_owned(), OUTAGE_STYLE)];
        }

        let mut labels = Vec::new();
        match playback.election_progress(node) {
            Some(&ElectionProgress::Scheduled(until)) => {
                let left = duration(Span::millis(until.since(playback.now()).as_millis()));
                labels.push((format!("election in {left}"), ELECTION_STYLE));
            }
            Some(ElectionProgress::RequestedVotes { votes, needed }) => {
                labels.push((format!("votes {votes}/{needed}"), ELECTION_STYLE));
            }
            None => {}
        }

        // Group the peers by their health, worst first.
        let unhealthy = playback.unhealthy_peers(node);
        for (state, sign, style) in NODE_STATES {
            let LaneState::SuspectsPeer(health) = state else { continue };
            let peers: Vec<NodeNo> =
                unhealthy.keys().copied().filter(|peer| unhealthy[peer] == health).collect();
            if peers.is_empty() {
                continue;
            }

            let mut text = format!("{sign} {}", self.names_or_count(&peers));
            // For a single suspect, show the progress towards the FAIL quorum.
            if health == PeerHealth::Suspected
                && let [peer] = peers[..]
            {
                let (reports, quorum) = playback.failure_reports(node, peer);
                text += &format!(" {reports}/{quorum}");
            }
            labels.push((text, style));
        }
        labels
    }

    fn names_or_count(&self, peers: &[NodeNo]) -> String {
        if peers.len() > NAMED_PEERS_MAX {
            return format!("{} nodes", peers.len());
        }
        let names: Vec<String> = peers.iter().map(|&peer| self.name(peer)).collect();
        names.join(" ")
    }

    /// Renders the current availability and lost writes of each workload.
    pub(super) fn clients(&self, playback: &Playback<'_>) -> Vec<StyledLine> {
        let now = playback.now();
        self.trace.workloads.iter().map(|workload| self.workload_row(workload, now)).collect()
    }

    /// Renders whether a workload can write at `now`, and how many writes it has lost so far.
    fn workload_row(&self, workload: &WorkloadSummary, now: Time) -> StyledLine {
        let mut line = StyledLine::of(&format!("clients {}: ", Escaped(&workload.name)), PLAIN);

        let begun = workload.outages.iter().filter(|outage| outage.from <= now);
        let ongoing = begun.filter(|outage| now < outage.to || !outage.recovered);
        if let Some(start) = ongoing.map(|outage| outage.from).min() {
            // The slots may be served again, but the clients have not written to them yet.
            let text = format!("no write to some slots for {}", duration(now.since(start)));
            line.push(&text, OUTAGE_STYLE);
        } else {
            line.push("can write", PLAIN);
        }

        let losses = loss_times(self.trace, workload).filter(|(time, _)| *time <= now);
        let lost: u64 = losses.map(|(_, event)| event.lost).sum();
        if lost > 0 {
            let number = sim_runner::report::count(lost);
            line.push(", ", PLAIN);
            line.push(&format!("{number} acknowledged writes lost"), FAIL_STYLE);
        }
        line
    }
}

/// Renders a summary row with the number of shards or nodes in each state.
fn counts<T: PartialEq>(
    title: &str,
    states: &[T],
    kinds: &[(T, &'static str, Style)],
) -> StyledLine {
    let mut line = StyledLine::of(title, PLAIN);
    for (kind, sign, style) in kinds {
        let count = states.iter().filter(|&state| state == kind).count();
        if count > 0 {
            line.push("  ", PLAIN);
            line.push(&format!("{count} {sign}"), *style);
        }
    }
    line
}
