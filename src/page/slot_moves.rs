//! Merges slot ownership changes to avoid flooding the page with events.
//!
//! Without merging, resharding would emit one event per slot, and a message about scattered slots
//! would emit one per range.

use std::collections::BTreeMap;

use crate::page::event::{PageEvent, PageEventKind};
use sim_engine::network::NodeNo;
use sim_store::shared_sort::SharedSort;

/// The window, in microseconds, within which a node's slot changes are merged.
const MERGE_WINDOW: u64 = 250_000;

/// An event list that merges consecutive slot changes as they are added.
#[derive(Default)]
pub(super) struct PageEvents {
    events: Vec<PageEvent>,
    /// The most recent slot changes of each node, which later changes may be merged into.
    open: BTreeMap<u32, OpenEvent>,
}

struct OpenEvent {
    since: u64,
    until: u64,
    /// Indices into the event list. All of these events have the same timestamp.
    events: Vec<usize>,
}

impl PageEvents {
    /// Appends an event, or merges it into an earlier slot change.
    pub(super) fn add(&mut self, mut event: PageEvent) {
        if let PageEventKind::Slots { node, ref mut runs, from, to } = event.what {
            if let Some(earlier) = self.merge_target(node, event.at, (from, to)) {
                return extend(earlier, event.at, runs);
            }

            let at = event.at;
            let index = self.events.len();
            match self.open.get_mut(&node) {
                Some(open) if open.until == at => open.events.push(index),
                _ => {
                    self.open.insert(node, OpenEvent { since: at, until: at, events: vec![index] });
                }
            }
        }
        self.events.push(event);
    }

    /// Ends merging for this node, so that later slot changes are not moved ahead of its next
    /// event.
    pub(super) fn flush_node(&mut self, node: NodeNo) {
        self.open.remove(&node.0);
    }

    /// Returns the earlier event that this slot change can be merged into, if any, and extends the
    /// node's open group of changes to `now`. `owners` is the old and the new owner.
    fn merge_target(
        &mut self,
        node: u32,
        now: u64,
        owners: (Option<u32>, Option<u32>),
    ) -> Option<&mut PageEvent> {
        let group = self.open.get_mut(&node)?;
        let index = group.events.iter().copied().find(|&index| match self.events[index].what {
            PageEventKind::Slots { from, to, .. } => (from, to) == owners,
            _ => false,
        })?;

        // Merging advances the event's time, which must not separate it from simultaneous changes.
        let is_simultaneous = group.until == now;
        let can_advance = group.events.len() == 1 && now - group.since <= MERGE_WINDOW;
        if !is_simultaneous && !can_advance {
            return None;
        }

        group.until = now;
        Some(&mut self.events[index])
    }

    /// Returns all events, sorted by time.
    pub(super) fn events(mut self) -> Vec<PageEvent> {
        self.events.shared_sort_by_key(|event| event.at);
        self.events
    }
}

/// Adds slot ranges to an event and advances its timestamp to `now`.
fn extend(event: &mut PageEvent, now: u64, more: &[(u16, u16)]) {
    event.at = now;
    let PageEventKind::Slots { runs, .. } = &mut event.what else { return };
    for &(first, last) in more {
        match runs.last_mut() {
            Some(before) if before.1.checked_add(1) == Some(first) => before.1 = last,
            _ => runs.push((first, last)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Merges slot moves, each given as `(time, node, from, to, slot)`. Returns
    /// `(time, node, number of ranges)` for each resulting event.
    fn joined(moves: &[(u64, u32, u32, u32, u16)]) -> Vec<(u64, u32, usize)> {
        let mut all = PageEvents::default();
        for &(at, node, from, to, slot) in moves {
            let runs = vec![(slot, slot)];
            let what = PageEventKind::Slots { node, runs, from: Some(from), to: Some(to) };
            all.add(PageEvent { at, found: false, sent: None, what });
        }
        let summary = |event: &PageEvent| match &event.what {
            PageEventKind::Slots { node, runs, .. } => (event.at, *node, runs.len()),
            _ => unreachable!("the test only adds slot events"),
        };
        all.events().iter().map(summary).collect()
    }

    #[test]
    fn consecutive_slot_moves_are_merged() {
        let moves =
            [(10, 7, 0, 1, 5), (12, 8, 0, 1, 5), (30_000, 7, 0, 1, 6), (31_000, 8, 0, 1, 6)];
        assert_eq!(joined(&moves), [(30_000, 7, 1), (31_000, 8, 1)]);
        assert_eq!(joined(&[(10, 7, 0, 1, 5), (400_000, 7, 0, 1, 6)]).len(), 2);
    }

    #[test]
    fn scattered_slots_are_grouped_by_owner() {
        let moves = [(10, 7, 0, 1, 1), (10, 7, 0, 2, 2), (10, 7, 0, 1, 3), (10, 7, 0, 2, 4)];
        assert_eq!(joined(&moves), [(10, 7, 2), (10, 7, 2)]);
    }

    #[test]
    fn merging_preserves_the_order_of_moves() {
        let moves = [(10, 7, 0, 1, 1), (20, 7, 1, 2, 1), (30, 7, 0, 1, 2)];
        assert_eq!(joined(&moves), [(10, 7, 1), (20, 7, 1), (30, 7, 1)]);
    }
}
