//! Records when slots changed hands, to date the losses that no full resync marks.

use std::sync::Arc;

use crate::network::NodeNo;
use sim_core::{OwnedRun, Owners, Slot, Time};

#[derive(Debug, Clone, Default)]
pub(super) struct OwnershipHistory {
    /// The last effective owner of each slot, which may be down.
    current: Owners<NodeNo>,
    /// The argument of the last update.
    latest: Arc<Owners<NodeNo>>,
    /// The times at which nodes became the effective owners of slots, oldest first.
    acquisitions: Vec<(Time, OwnedRun<NodeNo>)>,
    /// Oldest first.
    discards: Vec<SlotDiscard>,
}

/// A former owner's deletion of the keys of some slots.
#[derive(Debug, Clone)]
struct SlotDiscard {
    at: Time,
    slots: OwnedRun<NodeNo>,
    /// The former owner's replication offset.
    offset: u64,
}

impl OwnershipHistory {
    /// Records the effective owners from `at` onwards.
    pub(super) fn update(&mut self, at: Time, owners: Arc<Owners<NodeNo>>) {
        if owners == self.latest {
            return;
        }

        for OwnedRun { first, last, owner: (_, new_owner) } in self.current.changes(&owners) {
            if let Some(owner) = new_owner {
                self.current.assign(first, last, Some(owner));
                self.acquisitions.push((at, OwnedRun { first, last, owner }));
            }
        }
        self.latest = owners;
    }

    pub(super) fn record_discard(&mut self, at: Time, slots: OwnedRun<NodeNo>, offset: u64) {
        self.discards.push(SlotDiscard { at, slots, offset });
    }

    /// Returns the first time, not before `since`, at which `node` was the owner of `slot`.
    pub(super) fn owned_at(&self, node: NodeNo, slot: Slot, since: Time) -> Option<Time> {
        let (earlier, later) =
            self.acquisitions.split_at(self.acquisitions.partition_point(|(at, _)| *at <= since));
        let previous = earlier.iter().rfind(|(_, run)| (run.first..=run.last).contains(&slot));
        if previous.is_some_and(|(_, run)| run.owner == node) {
            return Some(since);
        }
        first_time(later, node, slot)
    }

    /// Returns the first time, not before `since`, at which `node` discarded the keys of `slot`.
    pub(super) fn discarded_at(&self, node: NodeNo, slot: Slot, since: Time) -> Option<Time> {
        self.discard(node, slot, since).map(|discard| discard.at)
    }

    /// Returns the replication offset of `node` at [that time](Self::discarded_at).
    pub(super) fn discard_offset(&self, node: NodeNo, slot: Slot, since: Time) -> Option<u64> {
        self.discard(node, slot, since).map(|discard| discard.offset)
    }

    fn discard(&self, node: NodeNo, slot: Slot, since: Time) -> Option<&SlotDiscard> {
        let start = self.discards.partition_point(|discard| discard.at < since);
        self.discards[start..].iter().find(|SlotDiscard { slots, .. }| {
            slots.owner == node && (slots.first..=slots.last).contains(&slot)
        })
    }
}

fn first_time(entries: &[(Time, OwnedRun<NodeNo>)], node: NodeNo, slot: Slot) -> Option<Time> {
    entries
        .iter()
        .find(|(_, run)| run.owner == node && (run.first..=run.last).contains(&slot))
        .map(|(at, _)| *at)
}
