//! Records the slots of each node's shard over time, to tell which outages concern a violation.

use std::collections::BTreeMap;

use crate::invariants::state::ObservedState;
use crate::network::NodeNo;
use sim_core::{Slot, Time};
use sim_node::NodeRole;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct ShardLog(BTreeMap<NodeNo, Vec<ShardSlots>>);

#[derive(Debug, Clone, PartialEq, Eq)]
struct ShardSlots {
    since: Time,
    slots: Vec<(Slot, Slot)>,
}

impl ShardLog {
    pub(super) fn update(&mut self, at: Time, state: &ObservedState) {
        for (node, view) in state.view.nodes() {
            let master = match view.role() {
                NodeRole::Replica(master) => master,
                _ => view.id(),
            };
            let Some(master) = master else { continue };
            let slots = state.ownership.slots_of(master);
            if !slots.is_empty() && slots != self.slots_at(node, at) {
                self.0
                    .entry(node)
                    .or_default()
                    .push(ShardSlots { since: at, slots: slots.to_vec() });
            }
        }
    }

    /// Returns the last slots that a node or its master had claimed by `at`.
    pub(super) fn slots_at(&self, node: NodeNo, at: Time) -> &[(Slot, Slot)] {
        let entry = self.0.get(&node).and_then(|log| log.iter().rfind(|entry| entry.since <= at));
        entry.map_or(&[], |entry| &entry.slots)
    }
}
