//! Manual failover with `CLUSTER FAILOVER` (§8.5, §9.15).
//!
//! 1. The replica sends MFSTART to its master.
//! 2. The master pauses writes and sends its replication offset with the PAUSED flag.
//! 3. The replica waits until it has applied the stream up to that offset.
//! 4. The replica starts an election immediately. The FORCEACK flag lets masters vote even though
//!    the old master has not failed.
//!
//! `FORCE` skips the first three steps, and `TAKEOVER` also skips the election.

use crate::bus::election::PromotedBy;
use crate::bus::{Bus, BusCtx, BusLine, Decision, Todo, defect, later, observe, proposed};
use crate::effect::{LinkId, Notice};
use crate::table::PeerIx;
use crate::wire::flags::Flags;
use crate::wire::packet::{MessageType, Packet};
use sim_core::Millis;
use sim_core::resp3::Reply;

/// Manual failover state on either the master or the replica: the `mf_*` fields in Redis (§8.1).
#[derive(Debug, Clone, Copy, Default)]
pub struct ManualFailover {
    /// The deadline, or `Millis::NEVER` if no manual failover is in progress.
    end: Millis,
    /// On the replica, true once the election may start.
    pub(crate) can_start: bool,
    /// On the master, the replica that requested the failover.
    pub(crate) replica: Option<PeerIx>,
    /// On the replica, the offset reported by the paused master.
    pub(crate) master_offset: Option<u64>,
}

/// The variants of `CLUSTER FAILOVER` (§9.15).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum FailoverMode {
    /// A coordinated failover, which is the default. The master takes part, so that no writes are
    /// lost.
    Coordinated,
    /// `FORCE`: holds an election without contacting the master.
    Force,
    /// `FORCE`, requested by a master that is shutting down (since Valkey 9.0).
    ForcedByMaster,
    /// `TAKEOVER`: promotes the replica without an election.
    Takeover,
}

/// How a manual failover starts.
enum FailoverStart {
    TakeOver,
    Force,
    /// Sends MFSTART to the master on this link.
    SendMfstart(LinkId),
}

impl ManualFailover {
    #[must_use]
    pub fn in_progress(&self) -> bool {
        !self.end.is_never()
    }

    /// Returns true if a manual failover is in progress and its election may start.
    #[must_use]
    pub(crate) fn is_ready(&self) -> bool {
        self.in_progress() && self.can_start
    }
}

impl Bus {
    /// Returns the replica that requested the current manual failover from this master. The cron
    /// pings that replica on every run, so that the replica promptly learns the master's final
    /// replication offset (§7.4.4).
    pub(super) fn manual_failover_replica(&self) -> Option<PeerIx> {
        let manual = self.manual_failover;
        let replica = manual.replica?;
        if manual.in_progress() && self.is_master() { Some(replica) } else { None }
    }

    /// Starts `CLUSTER FAILOVER` for `client`, or returns an error reply if a precondition fails
    /// (§9.15, §8.5.1).
    pub(crate) fn start_manual_failover(
        &mut self,
        ctx: &mut BusCtx<'_>,
        mode: FailoverMode,
        client: &str,
    ) -> Reply {
        if self.is_master() {
            return Reply::err("You should send CLUSTER FAILOVER to a replica");
        }
        let Some(master) = self.my_master() else {
            return Reply::err("I'm a replica but my master is unknown to me");
        };
        if proposed::awaits_first_sync(self, ctx) {
            return Reply::err("I do not have the data of my master yet");
        }
        let Some(start) = self.first_failover_step(mode, master) else {
            return Reply::err("Master is down or failed, please use CLUSTER FAILOVER FORCE");
        };

        // The request replaces any manual failover in progress (§8.5.8).
        self.reset_manual_failover(ctx);
        self.after_decisions_with(ctx, client, move |bus, ctx, client| {
            bus.begin_failover(ctx, mode, start, client)
        });
        Reply::ok()
    }

    /// Returns the first step for `mode`, or `None` if it needs the master and the master is down.
    fn first_failover_step(&self, mode: FailoverMode, master: PeerIx) -> Option<FailoverStart> {
        match mode {
            FailoverMode::Takeover => Some(FailoverStart::TakeOver),
            FailoverMode::Force | FailoverMode::ForcedByMaster => Some(FailoverStart::Force),
            FailoverMode::Coordinated => {
                let link = self.table.link(master)?;
                if self.table.flags(master).any(Flags::FAIL) {
                    return None;
                }
                if defect::forces_manual_failover(self) {
                    return Some(FailoverStart::Force);
                }
                Some(FailoverStart::SendMfstart(link))
            }
        }
    }

    /// Sets the deadline of an accepted manual failover and takes its first step (§8.5.1).
    fn begin_failover(
        &mut self,
        ctx: &mut BusCtx<'_>,
        mode: FailoverMode,
        start: FailoverStart,
        client: &str,
    ) {
        self.manual_failover.end = ctx.now.millis() + ctx.config.timing().manual_failover();

        let line = match start {
            FailoverStart::TakeOver => BusLine::TakesOver { client },
            FailoverStart::SendMfstart(_) => BusLine::FailoverAccepted { client },
            FailoverStart::Force if mode == FailoverMode::ForcedByMaster => {
                BusLine::ForceAcceptedFromMaster { client }
            }
            FailoverStart::Force => BusLine::ForceAccepted { client },
        };
        self.log(ctx, line);
        observe::manual_failover_started(ctx, mode);

        match start {
            FailoverStart::TakeOver => {
                proposed::skip_missed_epochs(self, ctx);
                self.bump_epoch_without_consensus(ctx);
                self.replace_my_master(ctx, PromotedBy::Takeover);
            }
            FailoverStart::SendMfstart(link) => {
                let request = self.message(ctx, MessageType::MfStart);
                self.queue(ctx, link, request);
            }
            FailoverStart::Force => {
                self.allow_election(ctx);
                if later::starts_forced_failover_at_once(self) {
                    self.todo.add(Todo::MANUAL_FAILOVER);
                }
            }
        }
    }

    /// Lets the election of a manual failover start (`manualFailoverCanStart`).
    fn allow_election(&mut self, ctx: &mut BusCtx<'_>) {
        self.manual_failover.can_start = true;
        later::discard_earlier_election(self, ctx);
    }

    /// Handles MFSTART by pausing writes and sending the replication offset to the replica (§5.10).
    pub(super) fn receive_mfstart(&mut self, ctx: &mut BusCtx<'_>, link: LinkId, from: PeerIx) {
        if self.table.peer(from).replica_of() != Some(self.myself) {
            return;
        }
        let now = ctx.now.millis();
        ctx.push_decision(Decision::CancelMigration("manual failover"));
        self.reset_manual_failover(ctx);
        self.manual_failover.end = now + ctx.config.timing().manual_failover();
        self.manual_failover.replica = Some(from);
        ctx.push_decision(Decision::PauseWrites(now + ctx.config.timing().failover_pause()));
        self.after_decisions(ctx, move |bus, ctx| {
            ctx.out.notice(Notice::WritesPaused(bus.table.node(from)));
            bus.log(ctx, BusLine::FailoverRequested { by: bus.id_of(ctx.ids, from) });
            // Pass `None` as the peer. This is an inbound link, so the peer's pending ping time
            // must not be overwritten.
            bus.send_heartbeat(ctx, link, None, MessageType::Ping);
        });
    }

    /// Records the master's replication offset from the first packet that has the PAUSED flag
    /// (§8.5.5).
    pub(super) fn note_paused_offset(
        &mut self,
        ctx: &mut BusCtx<'_>,
        from: PeerIx,
        packet: &Packet,
    ) {
        let awaited = self.manual_failover.in_progress()
            && self.manual_failover.master_offset.is_none()
            && !self.is_master()
            && self.my_master() == Some(from);
        if !awaited || !packet.paused {
            return;
        }
        let offset = packet.offset;
        self.manual_failover.master_offset = Some(offset);
        self.todo.add(Todo::MANUAL_FAILOVER);
        self.log(ctx, BusLine::PausedOffset { offset });
    }

    /// Allows the election to start once the replica has reached the paused master's offset
    /// (`clusterHandleManualFailover`, §8.5.6).
    pub(super) fn manual_failover_step(&mut self, ctx: &mut BusCtx<'_>) {
        let manual = self.manual_failover;
        if !manual.in_progress() || manual.can_start {
            return;
        }
        let Some(master_offset) = manual.master_offset else { return };

        let has_caught_up = ctx.replication().processed_offset == master_offset;
        if !has_caught_up || proposed::awaits_replication_link(self, ctx) {
            // Check again in the next event loop iteration.
            self.todo.add(Todo::MANUAL_FAILOVER);
            return;
        }

        self.allow_election(ctx);
        self.todo.add(Todo::FAILOVER);
        self.log(ctx, BusLine::StreamProcessed);
    }

    /// Aborts a manual failover that has passed its deadline (§7.6).
    pub(super) fn time_out_manual_failover(&mut self, ctx: &mut BusCtx<'_>) {
        if self.manual_failover.in_progress() && self.manual_failover.end < ctx.now.millis() {
            self.log(ctx, BusLine::FailoverTimedOut);
            self.expired_failovers += u32::from(!self.is_master());
            observe::manual_failover_expired(self, ctx);
            self.reset_manual_failover(ctx);
        }
    }

    /// Clears the manual failover state (§8.5.8). In Redis 6.2.3, clients stay paused until the
    /// pause expires.
    pub(super) fn reset_manual_failover(&mut self, ctx: &mut BusCtx<'_>) {
        if self.manual_failover.in_progress() {
            ctx.push_decision(Decision::ExpirePause);
        }
        if self.manual_failover.replica.is_some() && later::unpauses_after_failover(self) {
            ctx.push_decision(Decision::EndPause);
        }
        self.manual_failover = ManualFailover::default();
    }
}

#[cfg(test)]
mod tests;
