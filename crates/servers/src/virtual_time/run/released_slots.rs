//! Finds the replicas that had the writes of a slot when their master gave it up.
//!
//! The keys cannot be read at that point, because a replica either redirects the read or has
//! already deleted them. The replication offsets show what it has received instead.

use crate::virtual_time::run::nodes::RealNodes;
use sim_core::{SlotSet, Time};
use sim_engine::NodeNo;

/// Slots that a master has stopped claiming.
pub(super) struct ReleasedSlots {
    pub(super) at: Time,
    pub(super) term: usize,
    pub(super) slots: SlotSet,
    /// The running replicas that have received all of the master's writes until `at`.
    pub(super) synced_replicas: Vec<NodeNo>,
    master: NodeNo,
    offset: i64,
    /// The replicas that have been linked since `at`, but have not reached `offset` yet.
    lagging_replicas: Vec<NodeNo>,
}

impl ReleasedSlots {
    /// Returns `None` if the master's offset is unknown.
    pub(super) fn new(
        nodes: &RealNodes,
        master: NodeNo,
        term: usize,
        slots: SlotSet,
    ) -> Option<ReleasedSlots> {
        let mut released = ReleasedSlots {
            at: nodes.now(),
            term,
            slots,
            synced_replicas: Vec::new(),
            master,
            offset: nodes.states[master.index()].replication_offset?,
            lagging_replicas: nodes.all().collect(),
        };
        released.update_lagging_replicas(nodes);
        Some(released)
    }

    pub(super) fn update_lagging_replicas(&mut self, nodes: &RealNodes) {
        for replica in std::mem::take(&mut self.lagging_replicas) {
            let state = &nodes.states[replica.index()];
            // A full resync would advance the offset without delivering the writes.
            if state.master_link != Some(self.master) || state.snapshot.is_none() {
                continue;
            }
            if state.replication_offset.is_some_and(|offset| offset >= self.offset) {
                self.synced_replicas.push(replica);
            } else {
                self.lagging_replicas.push(replica);
            }
        }
    }
}
