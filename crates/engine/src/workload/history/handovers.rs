//! Records when slots changed hands, to date the losses that no full resync marks.

use crate::network::NodeNo;
use sim_store::slot::Slot;
use sim_store::slot::owners::{OwnedRun, Owners};
use sim_store::time::Time;

#[derive(Debug, Default)]
pub(super) struct Handovers {
    /// The last effective owner of each slot, which may be down.
    current: Owners<NodeNo>,
    /// The times at which nodes became the effective owners of slots, oldest first.
    gains: Vec<(Time, OwnedRun<NodeNo>)>,
    /// The times at which former owners discarded the keys of slots, oldest first.
    discards: Vec<(Time, OwnedRun<NodeNo>)>,
}

impl Handovers {
    /// Records the effective owners from `at` onwards.
    pub(super) fn update(&mut self, at: Time, owners: &Owners<NodeNo>) {
        for OwnedRun { first, last, owner: (_, new_owner) } in self.current.changes(owners) {
            if let Some(owner) = new_owner {
                self.current.assign(first, last, Some(owner));
                self.gains.push((at, OwnedRun { first, last, owner }));
            }
        }
    }

    pub(super) fn record_discard(&mut self, at: Time, slots: OwnedRun<NodeNo>) {
        self.discards.push((at, slots));
    }

    /// Returns the first time, not before `since`, at which `node` was the owner of `slot`.
    pub(super) fn owned_at(&self, node: NodeNo, slot: Slot, since: Time) -> Option<Time> {
        let (earlier, later) =
            self.gains.split_at(self.gains.partition_point(|(at, _)| *at <= since));
        let previous = earlier.iter().rfind(|(_, run)| (run.first..=run.last).contains(&slot));
        if previous.is_some_and(|(_, run)| run.owner == node) {
            return Some(since);
        }
        first_time(later, node, slot)
    }

    /// Returns the first time, not before `since`, at which `node` discarded the keys of `slot`.
    pub(super) fn discarded_at(&self, node: NodeNo, slot: Slot, since: Time) -> Option<Time> {
        let start = self.discards.partition_point(|(at, _)| *at < since);
        first_time(&self.discards[start..], node, slot)
    }
}

fn first_time(entries: &[(Time, OwnedRun<NodeNo>)], node: NodeNo, slot: Slot) -> Option<Time> {
    entries
        .iter()
        .find(|(_, run)| run.owner == node && (run.first..=run.last).contains(&slot))
        .map(|(at, _)| *at)
}
