//! Finds the nodes that have each recent write, by their positions in the replication stream.

use std::collections::VecDeque;

use crate::trace::writes::{AppliedWrite, HistoryId, HistoryTree, ShardLayout, WriteStatus};
use sim_core::{Slot, Span, Time};
use sim_engine::{NodeNo, RecordPayload, TrafficRecord, World};
use sim_node::Notice;

/// The interval between samples. No record reports the progress of a replica.
const PERIOD: Span = Span::millis(20);
/// The number of recent writes that are followed.
const WRITES_MAX: usize = 50;

/// The state of an acknowledged write at one time.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum WriteState {
    /// The running or paused nodes that have the write. There may be none.
    Held(Vec<NodeNo>),
    /// The master that owns the slot does not have the write.
    MissingFrom(NodeNo),
    Lost,
    /// A migration or a restart hides the history, or the write is no longer followed.
    Unknown,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct DatasetPosition {
    node: NodeNo,
    history: HistoryId,
    /// The offset of a replica. A master has all of its history.
    offset: Option<u64>,
}

#[derive(Debug, Clone)]
struct FollowedWrite {
    index: usize,
    applied: AppliedWrite,
    slot: Slot,
}

/// A write that the owner of its slot lacks, or may lack, since a sample.
pub(super) struct DoubtfulWrite {
    pub(super) index: usize,
    pub(super) since: Time,
}

#[derive(Debug, Clone, Default)]
pub(super) struct CopySampler {
    followed: VecDeque<FollowedWrite>,
    last_sample: Time,
    /// The time of the last change that must not wait for the next period.
    changed_at: Option<Time>,
    /// Forces the next sample to recheck every write, even if the positions and layout are unchanged.
    is_stale: bool,
    positions: Vec<DatasetPosition>,
    layout: Option<ShardLayout>,
    /// The changes of each write's state, by the index of the write.
    states: Vec<Vec<(Time, WriteState)>>,
}

impl CopySampler {
    /// Starts to follow a write that is acknowledged at `at`.
    pub(super) fn follow(&mut self, at: Time, index: usize, applied: AppliedWrite, slot: Slot) {
        if self.states.len() <= index {
            self.states.resize_with(index + 1, Vec::new);
        }
        self.changed_at = Some(at);
        self.is_stale = true;
        self.followed.push_back(FollowedWrite { index, applied, slot });
        if self.followed.len() > WRITES_MAX
            && let Some(oldest) = self.followed.pop_front()
        {
            self.states[oldest.index].push((at, WriteState::Unknown));
        }
    }

    pub(super) fn record(&mut self, at: Time, payload: &RecordPayload<'_>) {
        match payload {
            // A node reports its dataset with each of its effects, and rarely has a new one.
            RecordPayload::Traffic(TrafficRecord::Dataset(..)) => {}
            RecordPayload::Exited { .. }
            | RecordPayload::Crashed { .. }
            | RecordPayload::Fault(_)
            | RecordPayload::Notice {
                notice:
                    Notice::Promoted { .. }
                    | Notice::AdminCommandSucceeded(_)
                    | Notice::SlotsImported { .. },
                ..
            } => self.is_stale = true,
            _ => return,
        }
        self.changed_at = Some(at);
    }

    pub(super) fn is_needed(&self) -> bool {
        !self.followed.is_empty()
    }

    /// Returns true if the next sample must not wait for its period.
    pub(super) fn is_urgent(&self) -> bool {
        self.is_needed() && self.changed_at.is_some()
    }

    /// Records the states that have changed, and returns the writes that may have just been lost.
    pub(super) fn sample(&mut self, world: &World, histories: &HistoryTree) -> Vec<DoubtfulWrite> {
        let changed_at = self.changed_at.take();
        let is_due = changed_at.is_some() || world.now() >= self.last_sample + PERIOD;
        if self.followed.is_empty() || !is_due {
            return Vec::new();
        }
        self.last_sample = world.now();

        let layout = ShardLayout::of(world);
        let positions = positions(world, histories);
        let is_stale = std::mem::take(&mut self.is_stale);
        if !is_stale && positions == self.positions && self.layout.as_ref() == Some(&layout) {
            return Vec::new();
        }
        let has_new_masters = self.layout.as_ref().is_none_or(|old| old.masters != layout.masters);

        let at = changed_at.unwrap_or(world.now());
        let mut doubtful = Vec::new();
        for write in &self.followed {
            let holders = write.holders(&positions, histories);
            let state = match (holders, layout.owner(write.slot)) {
                (None, _) => WriteState::Unknown,
                (Some(holders), Some(owner)) if !holders.contains(&owner) => {
                    WriteState::MissingFrom(owner)
                }
                (Some(holders), _) => WriteState::Held(holders),
            };

            let states = &mut self.states[write.index];
            let has_changed = states.last().is_none_or(|(_, last)| *last != state);
            let is_news = has_changed || has_new_masters;
            if is_news && !matches!(state, WriteState::Held(_)) {
                doubtful.push(DoubtfulWrite { index: write.index, since: at });
            }
            if has_changed {
                states.push((at, state));
            }
        }
        self.positions = positions;
        self.layout = Some(layout);
        doubtful
    }

    pub(super) fn follows(&self, index: usize) -> bool {
        let is_listed = self.followed.iter().any(|write| write.index == index);
        is_listed && !self.states_of(index).is_empty()
    }

    pub(super) fn states_of(&self, index: usize) -> &[(Time, WriteState)] {
        self.states.get(index).map_or(&[], Vec::as_slice)
    }
}

/// Returns the position of each node that has a process and has loaded its data.
fn positions(world: &World, histories: &HistoryTree) -> Vec<DatasetPosition> {
    let position = |node| {
        let server = world.node(node)?;
        let state = server.dataset_state();
        let history = histories.current(node).filter(|_| state.is_serving)?;
        let offset = (!state.is_master).then_some(server.replication.history.offset);
        Some(DatasetPosition { node, history, offset })
    };
    (0..world.node_count() as u32).map(NodeNo).filter_map(position).collect()
}

impl FollowedWrite {
    /// Returns the nodes that have the write, or `None` if its history is hidden.
    fn holders(
        &self,
        positions: &[DatasetPosition],
        histories: &HistoryTree,
    ) -> Option<Vec<NodeNo>> {
        if histories.has_migrated_since(self.slot, self.applied.at) {
            return None;
        }

        let mut holders = Vec::new();
        for &DatasetPosition { node, history, offset } in positions {
            match histories.status_at(self.applied, history, offset) {
                WriteStatus::Kept => holders.push(node),
                WriteStatus::Lost(_) => {}
                WriteStatus::Unknown => return None,
            }
        }
        Some(holders)
    }
}
