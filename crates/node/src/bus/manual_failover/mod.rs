//! Manual failover: a replica and its master agree on the moment (§8.5, §9.15).
//!
//! The replica asks; the master stops writing and says how far its stream goes; the replica waits
//! until it has processed all of it, and then has itself elected although the master is well.

use crate::Node;
use crate::bus::{Bus, BusLine, Todo};
use crate::effect::{Ctx, LinkId, Notice};
use crate::table::PeerIx;
use crate::wire::flags::Flags;
use crate::wire::packet::{MessageType, Packet};
use sim_store::resp3::Reply;
use sim_store::rules::{Defect, Rule};
use sim_store::time::Millis;

/// A manual failover, on either side of it (§8.1).
#[derive(Debug, Clone, Copy, Default)]
pub struct ManualFailover {
    /// When it is given up; never = none is going on.
    pub end: Millis,
    /// Replica: whether nothing need be waited for any more.
    pub can_start: bool,
    /// Master: the replica that wants my place.
    pub replica: Option<PeerIx>,
    /// Replica: where the paused master's stream ends.
    pub master_offset: Option<u64>,
}

/// The ways of CLUSTER FAILOVER (§9.15).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FailoverMode {
    /// With the master's help.
    Agreed,
    /// FORCE: without the master, with the votes of the others.
    Force,
    /// The same, because the master is about to exit (since Valkey 9.0).
    ForcedByMaster,
    /// TAKEOVER: without asking any node.
    Takeover,
}

/// How it is begun.
enum FailoverStart {
    TakeOver,
    Force,
    /// By asking the master, to which this is my link.
    Ask(LinkId),
}

impl ManualFailover {
    /// Whether one is going on.
    #[must_use]
    pub fn runs(&self) -> bool {
        !self.end.is_never()
    }

    /// Whether the replica may have itself elected now.
    #[must_use]
    pub fn may_go_on(&self) -> bool {
        self.runs() && self.can_start
    }
}

impl Bus {
    /// The replica that wants my place. The cron pings it each time, so that it hears of the end of the stream at
    /// once (§7.4.4).
    pub(crate) fn successor(&self) -> Option<PeerIx> {
        let manual = self.manual_failover;
        manual.replica.filter(|_| manual.runs() && self.is_master())
    }
}

impl Node {
    /// CLUSTER FAILOVER (§9.15, §8.5.1).
    pub(crate) fn start_manual_failover(&mut self, ctx: &mut Ctx<'_>, mode: FailoverMode) -> Reply {
        if self.bus.is_master() {
            return Reply::err("You should send CLUSTER FAILOVER to a replica");
        }
        let Some(master) = self.bus.my_master() else {
            return Reply::err("I'm a replica but my master is unknown to me");
        };
        if self.lacks_data() {
            return Reply::err("I do not have the data of my master yet");
        }
        let link = self.bus.table.link(master);
        let reachable = link.filter(|_| !self.bus.table.flags(master).any(Flags::FAIL));
        let way = match (mode, reachable) {
            (FailoverMode::Takeover, _) => FailoverStart::TakeOver,
            (FailoverMode::Force | FailoverMode::ForcedByMaster, _) => FailoverStart::Force,
            (FailoverMode::Agreed, Some(_))
                if self.bus.rules.defects.has(Defect::ManualFailoversDoNotWait) =>
            {
                FailoverStart::Force
            }
            (FailoverMode::Agreed, Some(link)) => FailoverStart::Ask(link),
            (FailoverMode::Agreed, None) => {
                return Reply::err("Master is down or failed, please use CLUSTER FAILOVER FORCE");
            }
        };
        self.reset_manual_failover();
        self.bus.manual_failover.end = ctx.now.millis() + self.config.timing().manual_failover();
        let client = &self.requester();
        let line = match way {
            FailoverStart::TakeOver => BusLine::TakesOver { client },
            FailoverStart::Ask(_) => BusLine::FailoverAccepted { client },
            FailoverStart::Force if mode == FailoverMode::ForcedByMaster => {
                BusLine::ForceAcceptedFromMaster { client }
            }
            FailoverStart::Force => BusLine::ForceAccepted { client },
        };
        self.log_cluster(ctx, line);
        match way {
            FailoverStart::TakeOver => {
                self.leap(ctx, &[Rule::SuccessorsLeap, Rule::ElectionsComeFirst]);
                self.bump_epoch_without_consensus(ctx);
                self.replace_my_master(ctx, false);
            }
            FailoverStart::Ask(link) => {
                let request = self.message(ctx, MessageType::MfStart);
                self.queue(ctx, link, request);
            }
            FailoverStart::Force => self.bus.manual_failover.can_start = true,
        }
        Reply::ok()
    }

    /// MFSTART: a replica wants my place. I stop writing and tell it how far my stream goes (§5.10).
    pub(crate) fn manual_failover_asked(&mut self, ctx: &mut Ctx<'_>, link: LinkId, from: PeerIx) {
        if self.bus.table.peer(from).replica_of() != Some(self.bus.myself) {
            return;
        }
        let now = ctx.now.millis();
        self.cancel_migration(ctx, "manual failover");
        self.reset_manual_failover();
        self.bus.manual_failover.end = now + self.config.timing().manual_failover();
        self.bus.manual_failover.replica = Some(from);
        self.pause_writes(now + self.config.timing().failover_pause());
        ctx.out.notice(Notice::Yields(self.bus.table.node(from)));
        let by = self.bus.id_of(ctx.ids, from);
        self.log_cluster(ctx, BusLine::FailoverRequested { by });
        // The connection that it came on is assigned to no node, so no pending ping is overwritten.
        self.send_heartbeat(ctx, link, None, MessageType::Ping);
    }

    /// The paused master has said how far its stream goes (§5.1.5d).
    pub(crate) fn note_paused_offset(&mut self, ctx: &mut Ctx<'_>, from: PeerIx, packet: &Packet) {
        let awaited = self.bus.manual_failover.runs()
            && self.bus.manual_failover.master_offset.is_none()
            && !self.bus.is_master()
            && self.bus.my_master() == Some(from);
        if !awaited || !packet.paused {
            return;
        }
        let offset = packet.offset;
        self.bus.manual_failover.master_offset = Some(offset);
        self.bus.todo.add(Todo::MANUAL_FAILOVER);
        self.log_cluster(ctx, BusLine::PausedOffset { offset });
    }

    /// Looks whether all of the paused master's stream is processed (§8.5.6).
    pub(crate) fn manual_failover_step(&mut self, ctx: &mut Ctx<'_>) {
        let manual = self.bus.manual_failover;
        if !manual.runs() || manual.can_start {
            return;
        }
        let Some(goal) = manual.master_offset else { return };
        // Without a link my offset may be one of another history.
        let is_unsure =
            self.bus.rules.version.has(Rule::PlannedFailoversNeedALink) && self.lacks_master();
        if is_unsure || goal != self.replication.processed_offset() {
            self.bus.todo.add(Todo::MANUAL_FAILOVER);
            return;
        }
        self.bus.manual_failover.can_start = true;
        self.bus.todo.add(Todo::FAILOVER);
        self.log_cluster(ctx, BusLine::StreamProcessed);
    }

    /// Gives up a manual failover that takes too long (§7.6).
    pub(crate) fn time_out_manual_failover(&mut self, ctx: &mut Ctx<'_>) {
        let manual = self.bus.manual_failover;
        if manual.runs() && manual.end < ctx.now.millis() {
            self.log_cluster(ctx, BusLine::FailoverTimedOut);
            self.reset_manual_failover();
        }
    }

    /// Forgets the manual failover (§8.5.8). In 6.2.3 the pause goes on until it expires.
    pub(crate) fn reset_manual_failover(&mut self) {
        if self.bus.manual_failover.runs() {
            self.clients_paused();
        }
        if self.bus.manual_failover.replica.is_some()
            && self.bus.rules.version.has(Rule::FailoverPauseEnds)
        {
            self.clients.end_pause();
        }
        self.bus.manual_failover = ManualFailover::default();
    }
}

#[cfg(test)]
mod tests;
