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
const MERGE_WINDOW: Span = Span(250_000);

/// An event list that merges consecutive slot changes as they are added.
///
/// The first change of a window is an event at its own time, and the others are one event at the
/// end of the window. Neither time depends on the changes that follow it.
pub(super) struct PageEvents {
    events: Vec<PageEvent>,
    /// The most recent slot changes of each node, which later changes may be merged into.
    open: BTreeMap<NodeNo, OpenWindow>,
    /// The changes that happened before the event into which they were merged.
    earlier_changes: Vec<SlotChange>,
    /// The latest change in which a node has gained slots in its own view.
    last_gain: Option<OwnerChange>,
    ended_at: Time,
}

struct OpenWindow {
    since: Time,
    /// The indices of the events at `since`.
    first_events: Vec<usize>,
    /// The index of the event that collects the later changes.
    last_event: Option<usize>,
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
    pub(super) fn new(ended_at: Time) -> PageEvents {
        PageEvents {
            events: Vec::new(),
            open: BTreeMap::new(),
            earlier_changes: Vec::new(),
            last_gain: None,
            ended_at,
        }
    }

    /// Appends an event, or merges it into another slot change.
    pub(super) fn add(&mut self, mut event: PageEvent) {
        let PageEventKind::Slots { node, ref runs, from, to } = event.what else {
            // The earlier moves are described before a command or a fault.
            if event.what.node().is_none() || matches!(event.what, PageEventKind::Down { .. }) {
                self.flush_all(Time(event.at));
            }
            return self.events.push(event);
        };
        let node = NodeNo(node);
        let at = Time(event.at);
        let change = OwnerChange::new(from, to);
        let next_index = self.events.len();

        if let Some(window) = self.open.get_mut(&node) {
            let same_change = window.first_events.iter().copied().find(|&index| {
                matches!(self.events[index].what,
                    PageEventKind::Slots { from, to, .. } if OwnerChange::new(from, to) == change)
            });
            if at == window.since {
                if let Some(index) = same_change {
                    return extend(&mut self.events[index], runs);
                }
                window.first_events.push(next_index);
                return self.events.push(event);
            }

            let end = (window.since + MERGE_WINDOW).min(self.ended_at);
            if same_change.is_some() && window.first_events.len() == 1 && at <= end {
                for slot in runs.iter().flat_map(|&(first, last)| first..=last) {
                    let kind = SlotChangeKind::Owner;
                    self.earlier_changes.push(SlotChange { at, node, slot, kind, peer: change.to });
                }
                if let Some(index) = window.last_event {
                    return extend(&mut self.events[index], runs);
                }
                window.last_event = Some(next_index);
                event.at = end.0;
                return self.events.push(event);
            }
        }

        // A master that starts to take slots ends the previous leg of a reshard.
        let is_new_leg = change.to == Some(node) && self.last_gain.replace(change) != Some(change);
        if is_new_leg {
            self.flush_all(at);
        }
        self.flush_node(node, at);
        self.open.insert(
            node,
            OpenWindow { since: at, first_events: vec![next_index], last_event: None },
        );
        self.events.push(event);
    }

    fn flush_all(&mut self, now: Time) {
        let pending = self.open.iter().filter(|(_, window)| window.last_event.is_some());
        for node in Vec::from_iter(pending.map(|(&node, _)| node)) {
            self.flush_node(node, now);
        }
    }

    /// Ends the window of a node by `now`, so that its slot changes precede its next event.
    pub(super) fn flush_node(&mut self, node: NodeNo, now: Time) {
        if let Some(index) = self.open.remove(&node).and_then(|window| window.last_event) {
            let event = &mut self.events[index];
            event.at = event.at.min(now.0);
        }
    }

    /// Returns all events, sorted by time, and the changes that precede their events.
    pub(super) fn finish(mut self) -> (Vec<PageEvent>, Vec<SlotChange>) {
        self.events.shared_sort_by_key(|event| event.at);
        (self.events, self.earlier_changes)
    }
}

/// Adds slot ranges to an event.
fn extend(event: &mut PageEvent, more: &[(u16, u16)]) {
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
        let mut all = PageEvents::new(Time(1_000_000));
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
            Move { at: Time(60_000), seen_by: 7, from: 0, to: 1, slots: vec![7..=7] },
        ];
        let expected = [
            Move { at: Time(10), seen_by: 7, from: 0, to: 1, slots: vec![5..=5] },
            Move { at: Time(12), seen_by: 8, from: 0, to: 1, slots: vec![5..=5] },
            Move { at: Time(250_010), seen_by: 7, from: 0, to: 1, slots: vec![6..=7] },
            Move { at: Time(250_012), seen_by: 8, from: 0, to: 1, slots: vec![6..=6] },
        ];
        assert_eq!(merged(&moves), expected);
    }

    #[test]
    fn merged_moves_keep_their_own_times() {
        let mut all = PageEvents::new(Time(1_000_000));
        for (at, slot) in [(10, 5), (20, 6), (20, 7), (30, 8)] {
            let runs = vec![(slot, slot)];
            all.add(PageEvent::new(
                at,
                PageEventKind::Slots { node: 7, runs, from: None, to: None },
            ));
        }

        let (events, earlier) = all.finish();
        assert_eq!(Vec::from_iter(events.iter().map(|event| event.at)), [10, 250_010]);
        let earlier = Vec::from_iter(earlier.iter().map(|change| (change.at.0, change.slot)));
        assert_eq!(earlier, [(20, 6), (20, 7), (30, 8)]);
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
