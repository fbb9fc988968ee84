//! Explains lost writes.
//!
//! A promotion, a restart or a flush can take writes away from a slot's owner. At each such event,
//! the workload's keys are read from the new owner. A lost write is blamed on the first later event
//! that left its key with a lower value.

use std::collections::BTreeMap;

use crate::real_runner::run::nodes::RealNodes;
use crate::real_runner::view::NodeSource as _;
use sim_engine::network::NodeNo;
use sim_engine::workload::{Ack, Cause};
use sim_engine::world::claims::ClaimPriority;
use sim_store::slot::{Slot, SlotSet};
use sim_store::time::Time;

/// An event that may have lost writes.
pub(super) struct DataDivergence {
    pub(super) at: Time,
    pub(super) cause: Cause,
    /// The slots that the node owned afterwards.
    pub(super) slots: SlotSet,
    /// The values of the keys in these slots just after the event.
    pub(super) values: BTreeMap<String, u32>,
}

/// Returns the time and the cause of the loss of a write. `events` are in time order.
pub(super) fn explain(
    events: &[DataDivergence],
    key: &str,
    ack: Ack,
    has_resynced: impl Fn(NodeNo) -> bool,
) -> Option<(Time, Cause)> {
    let slot = Slot::of_key(key.as_bytes());
    let (earlier, later) = events.split_at(events.partition_point(|event| event.at < ack.at));
    let promotions = earlier.iter().filter(|event| event.slots.contains(slot));
    let last_promotion = promotions.rev().find_map(|event| match event.cause {
        Cause::Failover { heir, master, epoch } => Some((event.at, heir, master, epoch)),
        _ => None,
    });
    if let Some((at, heir, Some(master), epoch)) = last_promotion
        && master == ack.by
    {
        return Some((at, Cause::Merge { master, heir, epoch, over: has_resynced(master) }));
    }
    let lacks_write =
        |event: &&DataDivergence| event.values.get(key).is_some_and(|&it| it < ack.value);
    later.iter().find(lacks_write).map(|event| (event.at, event.cause))
}

impl RealNodes {
    /// Returns the live node that claims a slot with the highest config epoch. Returns `None` if
    /// the other nodes know of a higher claim by a node that is down.
    pub(super) fn owner(&self, slot: Slot) -> Option<NodeNo> {
        let snapshots =
            || self.all().filter_map(|it| Some((it, self.states[it.index()].snapshot.as_ref()?)));
        let is_live = |id| snapshots().any(|(_, it)| it.myself().is_some_and(|it| it.id == id));
        let claims = snapshots().filter_map(|(node, snapshot)| {
            let line = snapshot.lines.iter().find(|line| line.slots.contains(slot))?;
            let priority = ClaimPriority::new(line.config_epoch, line.id);
            match snapshot.myself()?.id == line.id {
                true => Some((priority, Some(node))),
                false => (!is_live(line.id)).then_some((priority, None)),
            }
        });
        claims.max()?.1
    }

    /// Returns the slots that a node claims, unless another node has taken them over.
    pub(super) fn owned_slots(&self, node: NodeNo) -> SlotSet {
        let mut slots = SlotSet::default();
        let snapshot = self.snapshot(node);
        let claimed = snapshot.as_ref().and_then(|it| it.myself()).map(|it| it.slots.runs());
        let owned =
            claimed.into_iter().flatten().filter(|&(first, _)| self.owner(first) == Some(node));
        owned.for_each(|(first, last)| slots.insert_run(first, last));
        slots
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_loss_is_blamed_on_the_first_event_that_lacks_the_write() {
        let (master, heir, slot) = (NodeNo(0), NodeNo(3), Slot::of_key(b"key"));
        let failover = Cause::Failover { heir, master: Some(master), epoch: 7 };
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
        let events = [event(10, failover, 2), event(20, Cause::Restart(heir), 0)];
        let cause = |value, at, by| {
            explain(&events, "key", Ack { value, at: Time(at), by }, |_| true).map(|(_, it)| it)
        };
        assert_eq!(cause(3, 9, master), Some(failover));
        assert_eq!(cause(2, 8, master), Some(Cause::Restart(heir)));
        assert_eq!(cause(4, 11, master), Some(Cause::Merge { master, heir, epoch: 7, over: true }));
        assert_eq!(cause(3, 12, heir), Some(Cause::Restart(heir)));
        assert_eq!(cause(1, 21, heir), None);
    }
}
