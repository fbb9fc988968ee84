//! Merges slot ownership changes to avoid flooding the page with events.
//!
//! Without merging, resharding would emit one event per slot, and a message about scattered slots
//! would emit one per range. The exact times of the merged changes are kept in a compact form, so
//! that the picture does not lag behind.

use std::collections::BTreeMap;

use crate::page::event::{PageEvent, PageEventKind};
use crate::page::slot_changes::{SlotChange, SlotChangeKind};
use sim_core::{SharedSort, Span, Time};
use sim_engine::NodeNo;

/// The window within which a node's slot changes are merged.
pub(super) const MERGE_WINDOW: Span = Span(250_000);

/// An event list that merges consecutive slot changes as they are added.
#[derive(Default)]
pub(super) struct PageEvents {
    events: Vec<PageEvent>,
    /// The most recent slot changes of each node, which later changes may be merged into.
    open: BTreeMap<NodeNo, OpenEvent>,
    /// The changes that happened before the event into which they were merged.
    earlier_changes: Vec<SlotChange>,
}

struct OpenEvent {
    since: Time,
    until: Time,
    /// Indices into the event list. All of these events have the same timestamp.
    events: Vec<usize>,
    /// The ranges that changed at `until`.
    latest_runs: Vec<(u16, u16)>,
}

/// The old and the new owner of some slots.
#[derive(Clone, Copy, PartialEq, Eq)]
struct OwnerChange {
    from: Option<NodeNo>,
    to: Option<NodeNo>,
}

impl OwnerChange {
    fn new(from: Option<u32>, to: Option<u32>) -> OwnerChange {
        OwnerChange { from: from.map(NodeNo), to: to.map(NodeNo) }
    }
}

impl PageEvents {
    /// Appends an event, or merges it into an earlier slot change.
    pub(super) fn add(&mut self, mut event: PageEvent) {
        if let PageEventKind::Slots { node, ref mut runs, from, to } = event.what {
            let node = NodeNo(node);
            let at = Time(event.at);
            if let Some(earlier) = self.merge_target(node, at, OwnerChange::new(from, to)) {
                extend(earlier, at, runs);
                if let Some(open) = self.open.get_mut(&node) {
                    open.latest_runs.extend_from_slice(runs);
                }
                return;
            }

            let index = self.events.len();
            match self.open.get_mut(&node) {
                Some(open) if open.until == at => open.events.push(index),
                _ => {
                    let latest_runs = runs.clone();
                    let open = OpenEvent { since: at, until: at, events: vec![index], latest_runs };
                    self.open.insert(node, open);
                }
            }
        }
        self.events.push(event);
    }

    /// Ends merging for this node, so that later slot changes are not moved ahead of its next
    /// event.
    pub(super) fn flush_node(&mut self, node: NodeNo) {
        self.open.remove(&node);
    }

    /// Returns the earlier event that this slot change can be merged into, if any, and extends the
    /// node's open group of changes to `now`.
    fn merge_target(
        &mut self,
        node: NodeNo,
        now: Time,
        change: OwnerChange,
    ) -> Option<&mut PageEvent> {
        let group = self.open.get_mut(&node)?;
        let index = group.events.iter().copied().find(|&index| match self.events[index].what {
            PageEventKind::Slots { from, to, .. } => OwnerChange::new(from, to) == change,
            _ => false,
        })?;

        // Merging advances the event's time, which must not separate it from simultaneous changes.
        let is_simultaneous = group.until == now;
        let can_advance = group.events.len() == 1 && now <= group.since + MERGE_WINDOW;
        if !is_simultaneous && !can_advance {
            return None;
        }

        if !is_simultaneous {
            let at = group.until;
            let peer = change.to;
            for slot in group.latest_runs.drain(..).flat_map(|(first, last)| first..=last) {
                let kind = SlotChangeKind::Owner;
                self.earlier_changes.push(SlotChange { at, node, slot, kind, peer });
            }
        }
        group.until = now;
        Some(&mut self.events[index])
    }

    /// Returns all events, sorted by time, and the changes that precede their events.
    pub(super) fn finish(mut self) -> (Vec<PageEvent>, Vec<SlotChange>) {
        self.events.shared_sort_by_key(|event| event.at);
        (self.events, self.earlier_changes)
    }
}

/// Adds slot ranges to an event and advances its timestamp to `now`.
fn extend(event: &mut PageEvent, now: Time, more: &[(u16, u16)]) {
    event.at = now.0;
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
    use std::ops::RangeInclusive;

    use super::*;

    /// A change of owner in the view of one node.
    #[derive(Debug, PartialEq)]
    struct Move {
        at: Time,
        seen_by: u32,
        from: u32,
        to: u32,
        slots: Vec<RangeInclusive<u16>>,
    }

    fn merged(moves: &[Move]) -> Vec<Move> {
        let mut all = PageEvents::default();
        for &Move { at, seen_by, from, to, ref slots } in moves {
            let runs = slots.iter().map(|range| (*range.start(), *range.end())).collect();
            let what = PageEventKind::Slots { node: seen_by, runs, from: Some(from), to: Some(to) };
            all.add(PageEvent::new(at.0, what));
        }
        all.finish().0.into_iter().map(to_move).collect()
    }

    fn to_move(event: PageEvent) -> Move {
        let PageEventKind::Slots { node, runs, from: Some(from), to: Some(to) } = event.what else {
            unreachable!("the tests only add moves between two owners")
        };
        let slots = runs.into_iter().map(|(first, last)| first..=last).collect();
        Move { at: Time(event.at), seen_by: node, from, to, slots }
    }

    #[test]
    fn consecutive_slot_moves_are_merged() {
        let moves = [
            Move { at: Time(10), seen_by: 7, from: 0, to: 1, slots: vec![5..=5] },
            Move { at: Time(12), seen_by: 8, from: 0, to: 1, slots: vec![5..=5] },
            Move { at: Time(30_000), seen_by: 7, from: 0, to: 1, slots: vec![6..=6] },
            Move { at: Time(31_000), seen_by: 8, from: 0, to: 1, slots: vec![6..=6] },
        ];
        let expected = [
            Move { at: Time(30_000), seen_by: 7, from: 0, to: 1, slots: vec![5..=6] },
            Move { at: Time(31_000), seen_by: 8, from: 0, to: 1, slots: vec![5..=6] },
        ];
        assert_eq!(merged(&moves), expected);
    }

    #[test]
    fn merged_moves_keep_their_own_times() {
        let mut all = PageEvents::default();
        for (at, slot) in [(10, 5), (20, 6), (20, 7), (30, 8)] {
            let runs = vec![(slot, slot)];
            all.add(PageEvent::new(
                at,
                PageEventKind::Slots { node: 7, runs, from: None, to: None },
            ));
        }

        let (events, earlier) = all.finish();
        assert_eq!(Vec::from_iter(events.iter().map(|event| event.at)), [30]);
        let earlier = Vec::from_iter(earlier.iter().map(|change| (change.at.0, change.slot)));
        assert_eq!(earlier, [(10, 5), (20, 6), (20, 7)]);
    }

    #[test]
    fn moves_outside_the_window_stay_separate() {
        let moves = [
            Move { at: Time(10), seen_by: 7, from: 0, to: 1, slots: vec![5..=5] },
            Move { at: Time(400_000), seen_by: 7, from: 0, to: 1, slots: vec![6..=6] },
        ];
        assert_eq!(merged(&moves), moves);
    }

    #[test]
    fn scattered_slots_are_grouped_by_owner() {
        let moves = [
            Move { at: Time(10), seen_by: 7, from: 0, to: 1, slots: vec![1..=1] },
            Move { at: Time(10), seen_by: 7, from: 0, to: 2, slots: vec![2..=2] },
            Move { at: Time(10), seen_by: 7, from: 0, to: 1, slots: vec![3..=3] },
            Move { at: Time(10), seen_by: 7, from: 0, to: 2, slots: vec![4..=4] },
        ];
        let expected = [
            Move { at: Time(10), seen_by: 7, from: 0, to: 1, slots: vec![1..=1, 3..=3] },
            Move { at: Time(10), seen_by: 7, from: 0, to: 2, slots: vec![2..=2, 4..=4] },
        ];
        assert_eq!(merged(&moves), expected);
    }

    #[test]
    fn merging_preserves_the_order_of_moves() {
        let moves = [
            Move { at: Time(10), seen_by: 7, from: 0, to: 1, slots: vec![1..=1] },
            Move { at: Time(20), seen_by: 7, from: 1, to: 2, slots: vec![1..=1] },
            Move { at: Time(30), seen_by: 7, from: 0, to: 1, slots: vec![2..=2] },
        ];
        assert_eq!(merged(&moves), moves);
    }
}
