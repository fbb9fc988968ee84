//! Whether I am the best replica of a master that has failed, and need not wait (Valkey 9.1).
//!
//! A replica that knows of its master's failure says so in its messages. If all of them do, news of the failure need
//! not spread any more. Valkey 9.1.2 does not take the mark back when the replica gets another master.

use crate::Node;
use crate::bus::{Bus, BusLine, Todo};
use crate::effect::Ctx;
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
    pub(crate) fn note_sibling(&mut self, sender: PeerIx, packet: &Packet) {
        let knows = packet.flags.any(Flags::MASTER_FAILED);
        let others = &mut self.siblings.others;
        if knows != others.contains(&sender) {
            others.retain(|&other| other != sender);
            others.extend(knows.then_some(sender));
        }
    }

    /// A node is not known any more.
    pub(crate) fn forget_sibling(&mut self, ix: PeerIx) {
        self.siblings.others.retain(|&other| other != ix);
    }

    /// Whether a node is a master that owns slots.
    #[must_use]
    pub(crate) fn owns_slots(&self, ix: PeerIx) -> bool {
        self.table.flags(ix).is_master() && self.table.peer(ix).slot_count > 0
    }
}

impl Node {
    /// Whether I have the most data, no shard goes before mine, and all replicas of my master know that it has failed.
    pub(crate) fn is_best_replica(&self, master: PeerIx) -> bool {
        let bus = &self.bus;
        let knows = |&ix: &PeerIx| match ix == bus.myself {
            true => bus.siblings.i_know,
            false => bus.siblings.others.contains(&ix),
        };
        !bus.manual_failover.runs()
            && self.replication.offset_for_rank() != 0
            && (bus.election.rank, bus.election.shard_rank) == (0, 0)
            && bus.table.replicas(master).iter().all(knows)
    }

    /// A node has failed: if it is my master, I may have to act.
    pub(crate) fn master_may_have_failed(&mut self, ix: PeerIx) {
        if self.bus.is_master() || self.bus.my_master() != Some(ix) {
            return;
        }
        let version = self.bus.rules.version;
        self.bus.siblings.i_know =
            version.has(Rule::BestReplicaAsksAtOnce) || version.has(Rule::BestReplicaForcesVotes);
        if version.has(Rule::FailureActsAtOnce) {
            self.bus.todo.add(Todo::FAILOVER);
        }
    }

    /// A master shows an epoch that is as great as the one in which I have asked for votes: I cannot win any more.
    pub(crate) fn note_rival(&mut self, ctx: &mut Ctx<'_>, rival: PeerIx, newer: Epoch) {
        if !self.bus.rules.version.has(Rule::ElectionsRestart) {
            return;
        }
        let election = &mut self.bus.election;
        let epoch = election.epoch;
        if election.asked && !election.time.is_never() && newer >= epoch {
            election.time = Millis::NEVER;
            self.bus.todo.add(Todo::FAILOVER);
            let by = self.bus.id_of(ctx.ids, rival);
            self.log_cluster(ctx, BusLine::ElectionGivenUp { epoch, by, newer });
        }
    }

    /// My master has changed, or I have become one: the last election was about something else.
    pub(crate) fn forget_election(&mut self) {
        if self.bus.rules.version.has(Rule::FailureMarksEnd) {
            self.bus.siblings = Siblings::default();
        }
        if self.bus.rules.version.has(Rule::ElectionsRestart) {
            self.bus.election.time = Millis::NEVER;
        }
    }
}
