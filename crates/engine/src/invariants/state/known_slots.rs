//! The slots for which each node has ever had an owner.

use crate::invariants::per_node::PerNode;
use crate::invariants::state::trigger::NoticeTrigger;
use crate::network::NodeNo;
use crate::world::observe::RecordPayload;
use sim_core::{NodeIx, Owners, Slot};
use sim_node::Notice;

#[derive(Debug, Clone, Default)]
pub(crate) struct KnownSlots(PerNode<SlotHistory>);

#[derive(Debug, Clone, Default)]
struct SlotHistory {
    id: Option<NodeIx>,
    assigned: Owners<()>,
}

impl KnownSlots {
    pub(super) fn apply(&mut self, payload: &RecordPayload<'_>, trigger: NoticeTrigger) {
        let RecordPayload::Notice { node, notice } = *payload else { return };
        match notice {
            // A node with a new ID has lost its nodes.conf, or was reset.
            Notice::OwnId(id) => {
                let history = self.0.of(node);
                if history.id.replace(id).is_some_and(|old_id| old_id != id) {
                    history.assigned = Owners::new();
                }
            }
            Notice::Slots { first, last, to: Some(_), .. } => {
                self.0.of(node).assigned.assign(first, last, Some(()));
            }
            // An operator has told the node to forget the owner.
            Notice::Slots { first, last, to: None, .. } if trigger.command.is_some() => {
                self.0.of(node).assigned.assign(first, last, None);
            }
            _ => {}
        }
    }

    /// Returns true if `node` has had an owner for any slot of a range.
    pub(crate) fn has_known_owner(&self, node: NodeNo, (first, last): (Slot, Slot)) -> bool {
        let Some(history) = self.0.find(node) else { return false };
        history.assigned.runs().iter().any(|run| run.first <= last && first <= run.last)
    }
}
