//! Whether I am the best replica of a master that has failed, and need not wait (Valkey 9.1).
//!
//! A replica that knows of its master's failure says so in its messages. If all of them do, news of the failure need
//! not spread any more. Valkey 9.1.2 does not take the mark back when the replica gets another master.

use crate::bus::{Bus, BusCtx, BusLine, Todo};
use crate::table::PeerIx;
use crate::wire::flags::Flags;
use crate::wire::packet::{Epoch, Packet};
use sim_store::rules::Rule;
use sim_store::time::Millis;

/// The replicas that know of their master's failure.
#[derive(Debug, Clone, Default)]
pub struct Siblings {
    /// Whether I do.
    pub(crate) i_know: bool,
    others: Vec<PeerIx>,
}

impl Bus {
    /// Notes whether a sender says that its master has failed.
    pub(super) fn note_sibling(&mut self, sender: PeerIx, packet: &Packet) {
        let knows = packet.flags.any(Flags::MASTER_FAILED);
        let others = &mut self.siblings.others;
        if knows != others.contains(&sender) {
            others.retain(|&other| other != sender);
            others.extend(knows.then_some(sender));
        }
    }

    /// A node is not known any more.
    pub(super) fn forget_sibling(&mut self, ix: PeerIx) {
        self.siblings.others.retain(|&other| other != ix);
    }

    /// Whether a node is a master that owns slots.
    #[must_use]
    pub(crate) fn owns_slots(&self, ix: PeerIx) -> bool {
        self.table.flags(ix).is_master() && self.table.peer(ix).slot_count > 0
    }

    /// Whether I have the most data, no shard goes before mine, and all replicas of my master know that it has failed.
    pub(super) fn is_best_replica(&self, ctx: &BusCtx<'_>, master: PeerIx) -> bool {
        let knows = |&ix: &PeerIx| match ix == self.myself {
            true => self.siblings.i_know,
            false => self.siblings.others.contains(&ix),
        };
        !self.manual_failover.runs()
            && ctx.replication().rank_offset != 0
            && (self.election.rank, self.election.shard_rank) == (0, 0)
            && self.table.replicas(master).iter().all(knows)
    }

    /// A node has failed: if it is my master, I may have to act.
    pub(super) fn master_may_have_failed(&mut self, ix: PeerIx) {
        if self.is_master() || self.my_master() != Some(ix) {
            return;
        }
        let version = self.rules.version;
        self.siblings.i_know =
            version.has(Rule::BestReplicaAsksAtOnce) || version.has(Rule::BestReplicaForcesVotes);
        if version.has(Rule::FailureActsAtOnce) {
            self.todo.add(Todo::FAILOVER);
        }
    }

    /// A master shows an epoch that is as great as the one in which I have asked for votes: I cannot win any more.
    pub(super) fn note_rival(&mut self, ctx: &mut BusCtx<'_>, rival: PeerIx, newer: Epoch) {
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

    /// My master has changed, or I have become one: the last election was about something else.
    pub(super) fn forget_election(&mut self) {
        if self.rules.version.has(Rule::FailureMarksEnd) {
            self.siblings = Siblings::default();
        }
        if self.rules.version.has(Rule::ElectionsRestart) {
            self.election.time = Millis::NEVER;
        }
    }
}
