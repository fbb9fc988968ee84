//! Lets the best-ranked replica of a failed master skip the election delay (Valkey 9.1).
//!
//! A replica that has marked its master as FAIL sets a flag in its packets. Once every replica has
//! set it, there is no need to wait for the FAIL message to spread. Valkey 9.1.2 does not clear the
//! flag when the master recovers or when the replica switches to another master.

use crate::bus::{Bus, BusCtx, BusLine, Todo};
use crate::table::PeerIx;
use crate::wire::flags::Flags;
use crate::wire::packet::{Epoch, Packet};
use sim_store::rules::Rule;
use sim_store::time::Millis;

/// The replicas that have marked their master as FAIL.
#[derive(Debug, Clone, Default)]
pub struct Siblings {
    /// True if this node has marked its master as FAIL.
    pub(crate) my_master_failed: bool,
    others: Vec<PeerIx>,
}

impl Bus {
    /// Records whether the sender has marked its master as FAIL.
    pub(super) fn note_sibling(&mut self, sender: PeerIx, packet: &Packet) {
        let knows = packet.flags.any(Flags::MASTER_FAILED);
        let others = &mut self.siblings.others;
        if knows != others.contains(&sender) {
            others.retain(|&other| other != sender);
            others.extend(knows.then_some(sender));
        }
    }

    pub(super) fn forget_sibling(&mut self, ix: PeerIx) {
        self.siblings.others.retain(|&other| other != ix);
    }

    /// Returns true if a node is a master with at least one slot.
    #[must_use]
    pub(crate) fn owns_slots(&self, ix: PeerIx) -> bool {
        self.table.flags(ix).is_master() && self.table.peer(ix).slot_count > 0
    }

    /// Returns true if this replica and its shard both have rank 0, and every replica of `master`
    /// agrees that the master has failed.
    pub(super) fn is_best_replica(&self, ctx: &BusCtx<'_>, master: PeerIx) -> bool {
        let knows = |&ix: &PeerIx| match ix == self.myself {
            true => self.siblings.my_master_failed,
            false => self.siblings.others.contains(&ix),
        };
        !self.manual_failover.in_progress()
            && ctx.replication().rank_offset != 0
            && (self.election.rank, self.election.shard_rank) == (0, 0)
            && self.table.replicas(master).iter().all(knows)
    }

    /// Called when a node is marked as FAIL. If that node is this replica's master, records the
    /// failure and, in some versions, schedules the failover step immediately.
    pub(super) fn check_master_failure(&mut self, ix: PeerIx) {
        if self.is_master() || self.my_master() != Some(ix) {
            return;
        }
        let version = self.rules.version;
        self.siblings.my_master_failed =
            version.has(Rule::BestReplicaAsksAtOnce) || version.has(Rule::BestReplicaForcesVotes);
        if version.has(Rule::FailureActsAtOnce) {
            self.todo.add(Todo::FAILOVER);
        }
    }

    /// Abandons the current election if another node's config epoch has caught up with the
    /// election's epoch. At that point, the election can no longer be won.
    pub(super) fn abandon_stale_election(
        &mut self,
        ctx: &mut BusCtx<'_>,
        rival: PeerIx,
        newer: Epoch,
    ) {
        if !self.rules.version.has(Rule::ElectionsRestart) {
            return;
        }
        let election = &mut self.election;
        let epoch = election.epoch;
        if election.asked && !election.time.is_never() && newer >= epoch {
            election.time = Millis::NEVER;
            self.todo.add(Todo::FAILOVER);
            let by = self.id_of(ctx.ids, rival);
            self.log(ctx, BusLine::ElectionGivenUp { epoch, by, newer });
        }
    }

    /// Resets the election state after a role change, if the simulated version does so.
    pub(super) fn reset_election(&mut self) {
        if self.rules.version.has(Rule::FailureMarksEnd) {
            self.siblings = Siblings::default();
        }
        if self.rules.version.has(Rule::ElectionsRestart) {
            self.election.time = Millis::NEVER;
        }
    }
}
