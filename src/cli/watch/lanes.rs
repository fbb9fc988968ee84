//! The lanes of `sim watch`, which show the state of each node and shard over time.

use std::collections::BTreeMap;

use anstyle::Style;

use crate::cli::watch::line::{ELECTION, FAILURE, FAINT, OUTAGE, PLAIN, SUSPICION};
use crate::cli::watch::pace::{Place, ShowingPace};
use sim_engine::network::NodeNo;
use sim_runner::story::Story;
use sim_runner::story::playback::{Doubt, Playback, ShardService};
use sim_runner::story::timeline::Shard;

/// The most significant state of a node, in increasing order of severity.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Mood {
    Well,
    Doubts(Doubt),
    /// The node is a candidate in an election.
    Stands,
    Gone,
}

impl Mood {
    pub(super) fn of(playback: &Playback<'_>, node: NodeNo) -> Mood {
        if playback.gone(node).is_some() {
            return Mood::Gone;
        }
        if playback.candidacy(node).is_some() {
            return Mood::Stands;
        }
        playback.doubts(node).into_values().max().map_or(Mood::Well, Mood::Doubts)
    }

    fn sign(self) -> (char, Style) {
        match self {
            Mood::Well => ('─', PLAIN),
            Mood::Doubts(Doubt::Silent) => ('·', PLAIN),
            Mood::Doubts(Doubt::Suspected) => ('?', SUSPICION),
            Mood::Doubts(Doubt::Failed) => ('✕', FAILURE),
            Mood::Stands => ('▲', ELECTION),
            Mood::Gone => (' ', PLAIN),
        }
    }
}

fn service_sign(service: ShardService) -> (char, Style) {
    match service {
        ShardService::Served => ('━', PLAIN),
        ShardService::Held => ('╍', PLAIN),
        ShardService::Refused => ('▒', OUTAGE),
        ShardService::NoAnswer => ('░', OUTAGE),
        ShardService::NoSlots => (' ', PLAIN),
    }
}

/// The state of every node and shard, sampled once per terminal column.
#[derive(Debug, Default)]
pub(super) struct Lanes {
    columns: usize,
    end: Place,
    nodes: BTreeMap<NodeNo, Vec<Mood>>,
    shards: BTreeMap<NodeNo, Vec<ShardService>>,
}

impl Lanes {
    /// Samples the given shards and their nodes.
    pub(super) fn of(
        story: &Story<'_>,
        pace: &ShowingPace,
        shards: &[&Shard],
        columns: usize,
    ) -> Lanes {
        let mut lanes = Lanes { columns, end: pace.end(), ..Lanes::default() };
        let mut playback = Playback::of(story);
        for column in 0..columns {
            // Sample the state at the end of the column.
            let full = lanes.place(column + 1).saturating_sub(1);
            playback.go_to(pace.time(full));
            for shard in shards {
                lanes.shards.entry(shard.master).or_default().push(playback.service(shard));
                for &node in [&shard.master].into_iter().chain(&shard.replicas) {
                    lanes.nodes.entry(node).or_default().push(Mood::of(&playback, node));
                }
            }
        }
        lanes
    }

    /// Returns the playback position at which a column starts.
    fn place(&self, column: usize) -> Place {
        self.end * column as u64 / (self.columns as u64).max(1)
    }

    /// Returns the column that contains a playback position.
    pub(super) fn column(&self, place: Place) -> usize {
        let column = place * self.columns as u64 / self.end.max(1);
        usize::try_from(column).unwrap_or(0).min(self.columns.saturating_sub(1))
    }

    /// Returns the combined lane of `nodes` as styled spans, showing the worst state in each
    /// column. `at` holds the current column and the furthest column seen.
    pub(super) fn of_nodes(
        &self,
        nodes: &[NodeNo],
        now: Mood,
        at: [usize; 2],
    ) -> Vec<(String, Style)> {
        let lanes = nodes.iter().filter_map(|node| self.nodes.get(node));
        pieces(&worst(lanes), now, at, Mood::sign)
    }

    /// Returns the combined lane of `shards`, showing the worst availability in each column.
    pub(super) fn of_shards(
        &self,
        shards: &[&Shard],
        now: ShardService,
        at: [usize; 2],
    ) -> Vec<(String, Style)> {
        let lanes = shards.iter().filter_map(|shard| self.shards.get(&shard.master));
        pieces(&worst(lanes), now, at, service_sign)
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

/// Renders a lane up to the furthest column seen. The current column shows the exact current state,
/// and later columns are dimmed.
fn pieces<T: Copy>(
    states: &[T],
    is: T,
    [now, seen]: [usize; 2],
    sign: impl Fn(T) -> (char, Style),
) -> Vec<(String, Style)> {
    let mut pieces: Vec<(String, Style)> = Vec::new();
    for (column, &state) in states.iter().enumerate().take(seen.max(now) + 1) {
        let (letter, style) = sign(if column == now { is } else { state });
        let style = if column > now { FAINT } else { style };
        match pieces.last_mut() {
            Some((text, same)) if *same == style => text.push(letter),
            _ => pieces.push((letter.to_string(), style)),
        }
    }
    pieces
}
