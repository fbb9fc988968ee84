//! Finds the replicas that had the writes of a slot when their master gave it up.
//!
//! The keys cannot be read at that point, because a replica either redirects the read or has
//! already deleted them. The replication offsets show what it has received instead.

use crate::virtual_time::run::nodes::RealNodes;
use sim_engine::network::NodeNo;
use sim_store::slot::SlotSet;
use sim_store::time::Time;

/// Slots that a master has stopped claiming.
pub(super) struct YieldedSlots {
    pub(super) at: Time,
    pub(super) term: usize,
    pub(super) slots: SlotSet,
    /// The running replicas that have received all of the master's writes until `at`.
    pub(super) holders: Vec<NodeNo>,
    master: NodeNo,
    offset: i64,
    /// The replicas that have been linked since `at`, but have not reached `offset` yet.
    lagging: Vec<NodeNo>,
}

impl YieldedSlots {
    /// Returns `None` if the master's offset is unknown.
    pub(super) fn new(
        nodes: &RealNodes,
        master: NodeNo,
        term: usize,
        slots: SlotSet,
    ) -> Option<YieldedSlots> {
        let mut yielded = YieldedSlots {
            at: nodes.now(),
            term,
            slots,
            holders: Vec::new(),
            master,
            offset: nodes.states[master.index()].replication_offset?,
            lagging: nodes.all().collect(),
        };
        yielded.follow_offsets(nodes);
        Some(yielded)
    }

    pub(super) fn follow_offsets(&mut self, nodes: &RealNodes) {
        for replica in std::mem::take(&mut self.lagging) {
            let state = &nodes.states[replica.index()];
            // A full resync would advance the offset without delivering the writes.
            if state.master_link != Some(self.master) || state.snapshot.is_none() {
                continue;
            }
            if state.replication_offset.is_some_and(|offset| offset >= self.offset) {
                self.holders.push(replica);
            } else {
                self.lagging.push(replica);
            }
        }
    }
}
