//! The lanes of `sim watch`, which show the state of each node and shard over time.

use std::collections::BTreeMap;

use anstyle::Style;

use crate::cli::watch::line::{ELECTION, FAILURE, OUTAGE, PLAIN, SUSPICION};
use crate::cli::watch::pace::{PlaybackPace, PlaybackPosition};
use sim_engine::network::NodeNo;
use sim_runner::story::Story;
use sim_runner::story::playback::{PeerHealth, Playback, ShardService};
use sim_runner::story::timeline::Shard;

/// The state shown for a node. Variants are ordered by increasing severity.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum LaneState {
    Healthy,
    Suspects(PeerHealth),
    /// The node is a candidate in an election.
    Candidate,
    Down,
}

impl LaneState {
    pub(super) fn of(playback: &Playback<'_>, node: NodeNo) -> LaneState {
        if playback.down_reason(node).is_some() {
            return LaneState::Down;
        }
        if playback.candidacy(node).is_some() {
            return LaneState::Candidate;
        }
        playback
            .unhealthy_peers(node)
            .into_values()
            .max()
            .map_or(LaneState::Healthy, LaneState::Suspects)
    }

    fn symbol(self) -> (char, Style) {
        match self {
            LaneState::Healthy => ('─', PLAIN),
            LaneState::Suspects(PeerHealth::Silent) => ('·', PLAIN),
            LaneState::Suspects(PeerHealth::Suspected) => ('?', SUSPICION),
            LaneState::Suspects(PeerHealth::Failed) => ('✕', FAILURE),
            LaneState::Candidate => ('▲', ELECTION),
            LaneState::Down => (' ', PLAIN),
        }
    }
}

fn service_symbol(service: ShardService) -> (char, Style) {
    match service {
        ShardService::Served => ('━', PLAIN),
        ShardService::Held => ('╍', OUTAGE),
        ShardService::Refused => ('▒', OUTAGE),
        ShardService::NoAnswer => ('░', OUTAGE),
        ShardService::NoSlots => (' ', PLAIN),
    }
}

/// The state of every node and shard, sampled once per terminal column.
#[derive(Debug, Default)]
pub(super) struct Lanes {
    columns: usize,
    end: PlaybackPosition,
    nodes: BTreeMap<NodeNo, Vec<LaneState>>,
    shards: BTreeMap<NodeNo, Vec<ShardService>>,
}

impl Lanes {
    /// Samples the given shards and their nodes.
    pub(super) fn of(
        story: &Story<'_>,
        pace: &PlaybackPace,
        shards: &[&Shard],
        columns: usize,
    ) -> Lanes {
        let mut lanes = Lanes { columns, end: pace.end(), ..Lanes::default() };
        let mut playback = Playback::of(story);
        for column in 0..columns {
            // Sample the state at the end of the column.
            let full = lanes.position(column + 1).saturating_sub(1);
            playback.go_to(pace.time(full));
            for shard in shards {
                lanes.shards.entry(shard.master).or_default().push(playback.service(shard));
                for &node in [&shard.master].into_iter().chain(&shard.replicas) {
                    lanes.nodes.entry(node).or_default().push(LaneState::of(&playback, node));
                }
            }
        }
        lanes
    }

    /// Returns the playback position at which a column starts.
    fn position(&self, column: usize) -> PlaybackPosition {
        self.end * column as u64 / (self.columns as u64).max(1)
    }

    /// Returns the column that contains a playback position.
    pub(super) fn column(&self, position: PlaybackPosition) -> usize {
        let column = position * self.columns as u64 / self.end.max(1);
        usize::try_from(column).unwrap_or(0).min(self.columns.saturating_sub(1))
    }

    /// Renders a combined lane for `nodes`, showing the worst state in each column. `at` is the
    /// current column.
    pub(super) fn of_nodes(
        &self,
        nodes: &[NodeNo],
        now: LaneState,
        at: usize,
    ) -> Vec<(String, Style)> {
        let lanes = nodes.iter().filter_map(|node| self.nodes.get(node));
        spans(&worst(lanes), now, at, LaneState::symbol)
    }

    /// Returns the combined lane of `shards`, showing the worst availability in each column.
    pub(super) fn of_shards(
        &self,
        shards: &[&Shard],
        now: ShardService,
        at: usize,
    ) -> Vec<(String, Style)> {
        let lanes = shards.iter().filter_map(|shard| self.shards.get(&shard.master));
        spans(&worst(lanes), now, at, service_symbol)
    }
}

/// Returns the column-wise maximum of several lanes.
fn worst<'l, T: Copy + Ord + 'l>(lanes: impl Iterator<Item = &'l Vec<T>>) -> Vec<T> {
    let mut worst: Vec<T> = Vec::new();
    for lane in lanes {
        worst.extend(lane.iter().skip(worst.len()));
        worst.iter_mut().zip(lane).for_each(|(all, one)| *all = (*all).max(*one));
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
