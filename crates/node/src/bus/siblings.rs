//! Lets the best-ranked replica of a failed master skip the election delay (Valkey 9.1).
//!
//! A replica that has marked its master as FAIL sets a flag in its packets. Once every replica has
//! set it, there is no need to wait for the FAIL message to spread. Valkey 9.1.2 does not clear the
//! flag when the master recovers or when the replica switches to another master.

use crate::bus::{Bus, BusCtx};
use crate::table::PeerIx;

/// The replicas that have marked their master as FAIL.
#[derive(Debug, Clone, Default)]
pub(crate) struct Siblings {
    /// True if this node has marked its master as FAIL.
    pub(crate) my_master_failed: bool,
    reporters: Vec<PeerIx>,
}

impl Siblings {
    /// Records whether `peer` has marked its master as FAIL.
    #[inline]
    pub(super) fn set_master_failed(&mut self, peer: PeerIx, has_failed: bool) {
        let is_recorded = self.reporters.contains(&peer);
        if has_failed && !is_recorded {
            self.reporters.push(peer);
        } else if !has_failed && is_recorded {
            self.forget(peer);
        }
    }

    pub(super) fn forget(&mut self, peer: PeerIx) {
        self.reporters.retain(|&other| other != peer);
    }
}

impl Bus {
    /// Returns true if this replica and its shard both have rank 0, and every replica of `master`
    /// agrees that the master has failed.
    pub(super) fn is_best_replica(&self, ctx: &BusCtx<'_>, master: PeerIx) -> bool {
        !self.manual_failover.in_progress()
            && ctx.replication().rank_offset != 0
            && self.election.rank == 0
            && self.election.shard_rank == 0
            && self.table.replicas(master).iter().all(|&replica| self.has_seen_master_fail(replica))
    }

    fn has_seen_master_fail(&self, replica: PeerIx) -> bool {
        if replica == self.myself {
            self.siblings.my_master_failed
        } else {
            self.siblings.reporters.contains(&replica)
        }
    }
}
