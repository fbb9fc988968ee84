//! The lanes of `sim watch`, which show the state of each node and shard over time.

use std::collections::BTreeMap;

use anstyle::Style;

use crate::cli::watch::axis::LaneAxis;
use crate::cli::watch::frame::WatchedRun;
use crate::cli::watch::line::{ELECTION_STYLE, FAIL_STYLE, OUTAGE_STYLE, PFAIL_STYLE, PLAIN};
use crate::cli::watch::service::shard_service;
use sim_analysis::trace::{PeerHealth, Playback, Shard, ShardService};
use sim_core::Time;
use sim_engine::NodeNo;

/// The state shown for a node. Variants are ordered by increasing severity.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum LaneState {
    Healthy,
    SuspectsPeer(PeerHealth),
    /// The node is a candidate in an election.
    Candidate,
    Down,
}

impl LaneState {
    pub(super) fn of(playback: &Playback<'_>, node: NodeNo) -> LaneState {
        if playback.down_reason(node).is_some() {
            return LaneState::Down;
        }
        if playback.election_progress(node).is_some() {
            return LaneState::Candidate;
        }
        playback.worst_peer_health(node).map_or(LaneState::Healthy, LaneState::SuspectsPeer)
    }

    fn symbol(self) -> (char, Style) {
        match self {
            LaneState::Healthy => ('─', PLAIN),
            LaneState::SuspectsPeer(PeerHealth::PingUnanswered) => ('·', PLAIN),
            LaneState::SuspectsPeer(PeerHealth::Suspected) => ('?', PFAIL_STYLE),
            LaneState::SuspectsPeer(PeerHealth::Failed) => ('✕', FAIL_STYLE),
            LaneState::Candidate => ('▲', ELECTION_STYLE),
            LaneState::Down => (' ', PLAIN),
        }
    }
}

fn service_symbol(service: ShardService) -> (char, Style) {
    match service {
        ShardService::Served => ('━', PLAIN),
        ShardService::WritesPaused => ('╍', OUTAGE_STYLE),
        ShardService::Refused => ('▒', OUTAGE_STYLE),
        ShardService::NoReply => ('░', OUTAGE_STYLE),
        ShardService::NoSlots => (' ', PLAIN),
    }
}

/// The worst state of every node and shard in each terminal column.
#[derive(Debug, Default)]
pub(super) struct Lanes {
    axis: Option<LaneAxis>,
    nodes: BTreeMap<NodeNo, Vec<LaneState>>,
    /// The service on the majority side, by the shard's initial master.
    shards: BTreeMap<NodeNo, Vec<ShardService>>,
    /// The service for the clients that stay behind.
    stationary_clients: BTreeMap<NodeNo, Vec<ShardService>>,
    /// The first time at which the two differ.
    divergences: BTreeMap<NodeNo, Time>,
}

impl Lanes {
    /// Samples the run again if the axis has changed.
    pub(super) fn rescale(&mut self, run: &WatchedRun<'_>, axis: LaneAxis) {
        if self.axis == Some(axis) {
            return;
        }
        *self = Lanes { axis: Some(axis), ..Lanes::default() };

        let mut playback = Playback::of(run.trace);
        let mut majority = run.majority_at(Time::ZERO);
        for time in sample_times(run, axis) {
            playback.seek(time.min(run.trace.ended_at));
            if let Some(majority) = &mut majority {
                majority.seek(playback.now());
            }

            let column = axis.column(time);
            for shard in run.shards() {
                let stayed = shard_service(playback.service_snapshot(), shard);
                let moved =
                    majority.as_ref().map_or(stayed, |snapshot| shard_service(snapshot, shard));
                add_sample(self.shards.entry(shard.master).or_default(), column, moved);
                add_sample(
                    self.stationary_clients.entry(shard.master).or_default(),
                    column,
                    stayed,
                );
                if moved != stayed {
                    self.divergences.entry(shard.master).or_insert(time);
                }

                for node in shard_nodes(shard) {
                    let node_lane = self.nodes.entry(node).or_default();
                    add_sample(node_lane, column, LaneState::of(&playback, node));
                }
            }
        }
    }

    /// Renders a combined lane for `nodes` up to `column`, showing the worst state in each column.
    pub(super) fn node_lane(
        &self,
        nodes: &[NodeNo],
        current: LaneState,
        column: usize,
    ) -> Vec<(String, Style)> {
        let lanes = nodes.iter().filter_map(|node| self.nodes.get(node));
        spans(&merge_worst(lanes), current, column, LaneState::symbol)
    }

    /// Returns the combined lane of `shards`, showing the worst availability in each column.
    pub(super) fn shard_lane(
        &self,
        shards: &[&Shard],
        current: ShardService,
        column: usize,
    ) -> Vec<(String, Style)> {
        let lanes = shards.iter().filter_map(|shard| self.shards.get(&shard.master));
        spans(&merge_worst(lanes), current, column, service_symbol)
    }

    /// Returns true if the clients that stay behind have had another service from a shard by `now`.
    pub(super) fn has_diverged(&self, shard: &Shard, now: Time) -> bool {
        self.divergences.get(&shard.master).is_some_and(|&since| since <= now)
    }

    /// Returns the lane of a shard for the clients that stay behind.
    pub(super) fn stationary_lane(
        &self,
        shard: &Shard,
        current: ShardService,
        column: usize,
    ) -> Vec<(String, Style)> {
        spans(&self.stationary_clients[&shard.master], current, column, service_symbol)
    }
}

/// Returns the master of a shard, and then its replicas.
pub(super) fn shard_nodes(shard: &Shard) -> impl Iterator<Item = NodeNo> {
    std::iter::once(shard.master).chain(shard.replicas.iter().copied())
}

/// Returns the times at which the lanes are sampled, in ascending order.
fn sample_times(run: &WatchedRun<'_>, axis: LaneAxis) -> Vec<Time> {
    // Sample the first and the last microsecond of each column.
    let mut times = Vec::new();
    for column in 0..axis.columns {
        times.push(axis.start(column));
        times.push(Time(axis.start(column + 1).0 - 1));
    }

    // An outage or election that is shorter than a column must not fall between two samples.
    times.extend(run.moments.iter().map(|moment| moment.at));
    let record = &run.trace.service;
    for history in std::iter::once(&record.clients).chain(&record.majority) {
        // The two histories can also diverge when an outage ends in only one of them.
        times.extend(history.outages().iter().flat_map(|outage| [outage.from, outage.to]));
    }

    let visible = axis.start(0)..axis.start(axis.columns);
    times.retain(|time| visible.contains(time));
    times.sort_unstable();
    times.dedup();
    times
}

/// Records a state in the last column of a lane, or in the next one.
fn add_sample<T: Copy + Ord>(lane: &mut Vec<T>, column: usize, state: T) {
    match lane.get_mut(column) {
        Some(worst) => *worst = state.max(*worst),
        None => lane.push(state),
    }
}

/// Returns the column-wise maximum of several lanes.
fn merge_worst<'l, T: Copy + Ord + 'l>(lanes: impl Iterator<Item = &'l Vec<T>>) -> Vec<T> {
    let mut worst: Vec<T> = Vec::new();
    for lane in lanes {
        for (column, &state) in lane.iter().enumerate() {
            add_sample(&mut worst, column, state);
        }
    }
    worst
}

/// Renders a lane up to the column `now`, which shows the exact state.
fn spans<T: Copy>(
    states: &[T],
    current: T,
    now: usize,
    symbol: impl Fn(T) -> (char, Style),
) -> Vec<(String, Style)> {
    let mut spans: Vec<(String, Style)> = Vec::new();
    for (column, &state) in states.iter().enumerate().take(now + 1) {
        let (letter, style) = symbol(if column == now { current } else { state });
        match spans.last_mut() {
            Some((text, same)) if *same == style => text.push(letter),
            _ => spans.push((letter.to_string(), style)),
        }
    }
    spans
}
