//! Collects the slots that an operator's commands move, assign or unassign.

use std::collections::BTreeSet;

use sim_core::{Ids, SlotSet};
use sim_engine::{NodeNo, Observer, RecordPayload, Subscription, WorldRecord};
use sim_node::{AdminCommand, Notice};

#[derive(Default)]
pub(super) struct MovedSlots {
    pub(super) slots: SlotSet,
    /// The nodes that have executed ADDSLOTS or DELSLOTS, and not reported the change yet.
    assigning_nodes: BTreeSet<NodeNo>,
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
                self.assigning_nodes.insert(node);
            }
            Notice::Slots { first, last, .. } if self.assigning_nodes.contains(&node) => {
                self.slots.insert_run(first, last);
            }
            Notice::EndOfBatch => {
                self.assigning_nodes.remove(&node);
            }
            Notice::SlotsImported { first, last, .. } => self.slots.insert_run(first, last),
            _ => {}
        }
    }
}
