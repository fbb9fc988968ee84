//! Collects the slots that an operator's commands move, assign or unassign.

use sim_core::{Ids, SlotSet, Time};
use sim_engine::{NodeNo, Observer, RecordPayload, Subscription, WorldRecord};
use sim_node::{AdminCommand, Notice};

#[derive(Default)]
pub(super) struct MovedSlots {
    pub(super) slots: SlotSet,
    /// The last ADDSLOTS or DELSLOTS. The node reports its slots in separate notices.
    last_assignment: Option<(NodeNo, Time)>,
}

impl Observer for MovedSlots {
    fn subscription(&self) -> Subscription {
        Subscription { notices: true, views: true, ..Subscription::default() }
    }

    fn record(&mut self, record: &WorldRecord<'_>, _: &Ids) {
        let RecordPayload::Notice { node, notice } = record.payload else { return };
        match notice {
            Notice::AdminCommandReceived(
                AdminCommand::Import(slot)
                | AdminCommand::Migrate(slot)
                | AdminCommand::SetSlotNode(slot, _),
            ) => self.slots.insert(slot),
            Notice::AdminCommandReceived(AdminCommand::ChangeSlots) => {
                self.last_assignment = Some((node, record.at));
            }
            Notice::Slots { first, last, .. }
                if self.last_assignment == Some((node, record.at)) =>
            {
                self.slots.insert_run(first, last);
            }
            Notice::SlotsImported { first, last, .. } => self.slots.insert_run(first, last),
            _ => {}
        }
    }
}
