//! Explains lost writes.
//!
//! A promotion, a restart or a flush can take writes away from a slot's owner. At each such event,
//! the workload's keys are read from the new owner. A lost write is blamed on the first later event
//! that left its key with a lower value.

use std::collections::BTreeMap;

use crate::virtual_time::run::nodes::RealNodes;
use sim_core::{NodeId, Slot, SlotSet, Time};
use sim_engine::{Ack, ClaimPriority, NodeNo, WriteLossCause};
use sim_scenario::listing::NodeLine;

/// An event that may have lost writes.
pub(super) struct DataDivergence {
    pub(super) at: Time,
    pub(super) cause: WriteLossCause,
    /// The slots that the node owned afterwards.
    pub(super) slots: SlotSet,
    /// The values of the keys in these slots just after the event.
    pub(super) values: BTreeMap<String, u32>,
}

impl DataDivergence {
    pub(super) fn is_failover(&self) -> bool {
        matches!(self.cause, WriteLossCause::Failover { .. })
    }
}

/// Returns the time and the cause of the loss of a write. `events` are in time order.
/// `has_resynced` returns true for a stale master that has already discarded its own data.
pub(super) fn find_loss_cause(
    events: &[DataDivergence],
    key: &str,
    ack: Ack,
    has_resynced: impl Fn(NodeNo) -> bool,
) -> Option<(Time, WriteLossCause)> {
    let slot = Slot::of_key(key.as_bytes());
    let (before_ack, after_ack) =
        events.split_at(events.partition_point(|event| event.at < ack.at));

    // The master may already have been replaced when it acknowledged the write.
    let last_failover =
        before_ack.iter().rfind(|event| event.slots.contains(slot) && event.is_failover());
    if let Some(failover) = last_failover
        && let WriteLossCause::Failover { successor, master: Some(master), epoch } = failover.cause
        && master == ack.node
    {
        let cause = WriteLossCause::StaleMaster {
            master,
            successor,
            epoch,
            is_resolved: has_resynced(master),
        };
        return Some((failover.at, cause));
    }

    // Otherwise, blame the first event that left the key with a lower value.
    let event = after_ack
        .iter()
        .find(|event| event.values.get(key).is_some_and(|&value| value < ack.value))?;
    Some((event.at, event.cause))
}

impl RealNodes {
    /// Returns the live node that claims a slot with the highest config epoch. Returns `None` if
    /// the other nodes know of a higher claim by a node that is down.
    pub(super) fn owner(&self, slot: Slot) -> Option<NodeNo> {
        let claims = self.all().filter_map(|node| self.listed_claim(node, slot));
        let (_priority, claimant) = claims.max()?;
        claimant
    }

    /// Returns the priority and the claimant of a slot in a node's table. The claimant is `None` if
    /// it is down. The claim of a live peer is left out, because that peer's own table counts.
    fn listed_claim(&self, node: NodeNo, slot: Slot) -> Option<(ClaimPriority, Option<NodeNo>)> {
        let snapshot = self.states[node.index()].snapshot.as_ref()?;
        let owner = snapshot.lines.iter().find(|line| line.slots.contains(slot))?;
        let priority = ClaimPriority::new(owner.config_epoch, owner.id);

        if owner.id == snapshot.myself()?.id {
            Some((priority, Some(node)))
        } else if self.is_live(owner.id) {
            None
        } else {
            Some((priority, None))
        }
    }

    fn is_live(&self, id: NodeId) -> bool {
        self.all().filter_map(|node| self.own_line(node)).any(|myself| myself.id == id)
    }

    /// Returns a node's line for itself in its last snapshot.
    pub(super) fn own_line(&self, node: NodeNo) -> Option<&NodeLine> {
        self.states[node.index()].snapshot.as_ref()?.myself()
    }

    pub(super) fn is_replica(&self, node: NodeNo) -> bool {
        self.own_line(node).is_some_and(|myself| myself.flags.is_replica())
    }

    /// Returns the slots that a node claims, unless another node has taken them over.
    pub(super) fn owned_slots(&self, node: NodeNo) -> SlotSet {
        let mut slots = SlotSet::default();
        let Some(myself) = self.own_line(node) else { return slots };
        for (first, last) in myself.slots.runs() {
            if self.owner(first) == Some(node) {
                slots.insert_run(first, last);
            }
        }
        slots
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_loss_is_blamed_on_the_first_event_that_lacks_the_write() {
        let (master, successor, slot) = (NodeNo(0), NodeNo(3), Slot::of_key(b"key"));
        let failover = WriteLossCause::Failover { successor, master: Some(master), epoch: 7 };
        let event = |at, cause, value| {
            let mut slots = SlotSet::default();
            slots.insert(slot);
            DataDivergence {
                at: Time(at),
                cause,
                slots,
                values: [("key".to_owned(), value)].into(),
            }
        };
        let events = [event(10, failover, 2), event(20, WriteLossCause::Restart(successor), 0)];
        let cause = |value, at, node| {
            find_loss_cause(&events, "key", Ack { value, at: Time(at), node }, |_| true)
                .map(|(_, it)| it)
        };
        assert_eq!(cause(3, 9, master), Some(failover));
        assert_eq!(cause(2, 8, master), Some(WriteLossCause::Restart(successor)));
        assert_eq!(
            cause(4, 11, master),
            Some(WriteLossCause::StaleMaster { master, successor, epoch: 7, is_resolved: true })
        );
        assert_eq!(cause(3, 12, successor), Some(WriteLossCause::Restart(successor)));
        assert_eq!(cause(1, 21, successor), None);
    }
}
