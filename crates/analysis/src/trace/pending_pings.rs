//! Finds the pings that are unanswered at the time of a playback.

use std::collections::BTreeSet;

use crate::trace::deliveries::UnansweredPeriod;
use sim_core::{SharedSort, Time};
use sim_engine::NodeNo;

pub(super) struct PendingPingCursor<'s> {
    /// In the order of their ends. Those that never end come last.
    periods: &'s [UnansweredPeriod],
    /// The indices of the periods that have not begun, latest first.
    upcoming: Vec<usize>,
    ended_count: usize,
    /// The sender, the receiver and the index of each current period.
    current: BTreeSet<(NodeNo, NodeNo, usize)>,
}

impl<'s> PendingPingCursor<'s> {
    pub(super) fn new(periods: &'s [UnansweredPeriod]) -> PendingPingCursor<'s> {
        let mut upcoming = Vec::from_iter(0..periods.len());
        upcoming.shared_sort_by(|&one, &other| periods[other].from.cmp(&periods[one].from));
        PendingPingCursor { periods, upcoming, ended_count: 0, current: BTreeSet::new() }
    }

    /// Moves forwards to `now`. Returns the sender and the receiver of each period that begins or ends.
    pub(super) fn advance(&mut self, now: Time) -> Vec<(NodeNo, NodeNo)> {
        let mut changed = Vec::new();
        while let Some(index) = self.upcoming.pop_if(|&mut index| self.periods[index].from <= now) {
            let UnansweredPeriod { node, peer, .. } = self.periods[index];
            self.current.insert((node, peer, index));
            changed.push((node, peer));
        }
        while let Some(period) = self.periods.get(self.ended_count)
            && period.to.is_some_and(|to| to <= now)
        {
            self.current.remove(&(period.node, period.peer, self.ended_count));
            changed.push((period.node, period.peer));
            self.ended_count += 1;
        }
        changed
    }

    pub(super) fn of_node(&self, node: NodeNo) -> impl Iterator<Item = &'s UnansweredPeriod> {
        let current = self.current.range((node, NodeNo(0), 0)..(NodeNo(node.0 + 1), NodeNo(0), 0));
        current.map(|&(.., index)| &self.periods[index])
    }

    /// Returns the time of the unanswered ping from `node` to `peer`.
    pub(super) fn sent_at(&self, node: NodeNo, peer: NodeNo) -> Option<Time> {
        let &(.., index) = self.current.range((node, peer, 0)..=(node, peer, usize::MAX)).next()?;
        Some(self.periods[index].from)
    }

    /// Returns the current period that began first, among those that match.
    pub(super) fn oldest(
        &self,
        matches: impl Fn(&UnansweredPeriod) -> bool,
    ) -> Option<&'s UnansweredPeriod> {
        let indices = self.current.iter().map(|&(.., index)| index);
        let oldest = indices
            .filter(|&index| matches(&self.periods[index]))
            .min_by_key(|&index| (self.periods[index].from, index))?;
        Some(&self.periods[oldest])
    }
}
