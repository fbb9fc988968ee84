//! Crons in which nothing is due, or nothing but to look after peers. An idle server runs ten a second, and in most of
//! them it only counts that it did. When it has run one to the end, it knows what the next ones depend on; until that
//! changes they cost next to nothing.

use crate::Node;
use crate::bus::Bus;
use crate::effect::{Ctx, Input};
use crate::table::Census;
use crate::wire::packet::MessageType;
use crate::wire::replication::{ReplMessage, StreamCommand};
use crate::{CLUSTER_CRON_PERIOD, REPLICATION_CRON_PERIOD, STALL};
use sim_store::resp::Args;
use sim_store::time::Millis;

/// What the next crons depend on.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Quiet {
    /// The first run of `serverCron` in which there is something to do that is done every so often.
    until: u64,
    /// The topology of the cluster.
    topology: u64,
    /// A peer that was silent for longer is pinged.
    patience: Millis,
    /// When the keys are saved next, if nothing changes.
    saves_at: Millis,
    /// Something has come since that may have changed the keys and what clients wait for, but nothing else.
    is_old: bool,
}

/// So many runs of the cron are a second: the replication cron, a ping at random and reports come in one of
/// them.
const PERIOD: u64 = REPLICATION_CRON_PERIOD.as_millis() / CLUSTER_CRON_PERIOD.as_millis();

/// How many runs there are before the number of one is a multiple of the period.
const fn runs_before(number: u64) -> u64 {
    (PERIOD - number % PERIOD) % PERIOD
}

impl Node {
    /// Runs a cron if nothing is due in it but to count it. Says whether that is so.
    #[inline]
    pub fn passes_quietly(&mut self, now: Millis) -> bool {
        #[cfg(test)]
        if self.bus.naive {
            return false;
        }
        let table = &self.bus.table;
        let is_quiet = table.census() == Census::default()
            && table.all_answered_since(now - self.process.quiet.patience)
            && self.has_only_peers(now);
        if is_quiet {
            self.process.cached_time = now;
            self.process.cron_loops += 1;
            self.bus.skip_cron();
        }
        is_quiet
    }

    /// Whether there is nothing to do in this cron but to look after peers.
    #[inline]
    fn has_only_peers(&mut self, now: Millis) -> bool {
        let (quiet, bus) = (self.process.quiet, &self.bus);
        let is_so = self.process.cron_loops < quiet.until
            && now - self.process.cached_time <= STALL
            && bus.state_ok
            && !bus.has_deferred_work()
            && bus.table.topology() == quiet.topology
            && bus.table.census().handshakes == 0;
        if is_so && quiet.is_old {
            self.look_again();
        }
        is_so
            && self.process.cron_loops < self.process.quiet.until
            && now < self.process.quiet.saves_at
    }

    /// Runs a cron in which there is nothing to do but to look after peers. Says whether it is one.
    #[inline]
    pub(crate) fn looks_only_after_peers(&mut self, ctx: &mut Ctx<'_>) -> bool {
        #[cfg(test)]
        if self.bus.naive {
            return false;
        }
        let now = ctx.now.millis();
        if !self.has_only_peers(now) {
            return false;
        }
        self.process.cached_time = now;
        self.with_bus(ctx, Bus::look_after_peers);
        self.process.cron_loops += 1;
        true
    }

    /// An input comes after which a cron may find something to do. What pings and pongs change, and the links for them, is
    /// looked at each time.
    #[inline]
    pub(crate) fn disturb(&mut self, input: &Input<'_>) {
        let is_heartbeat = |kind| matches!(kind, MessageType::Ping | MessageType::Pong);
        let quiet = &mut self.process.quiet;
        match input {
            Input::Tick | Input::LinkUp(_) | Input::LinkLost(..) | Input::Accepted(_) => {}
            Input::Packet(_, packet) if is_heartbeat(packet.kind) => {}
            Input::Command(_, args) if is_about_a_key(args) => quiet.is_old = true,
            Input::ReplMessage(_, ReplMessage::Ack(_)) => quiet.is_old = true,
            Input::ReplMessage(_, ReplMessage::Command(StreamCommand::Write(write)))
                if is_about_a_key(write.args()) =>
            {
                quiet.is_old = true;
            }
            _ => quiet.until = 0,
        }
    }

    /// Finds out at the end of a cron in which of the next ones there is nothing to do.
    pub(crate) fn look_ahead(&mut self) {
        self.process.quiet.until = 0;
        if self.in_cluster_mode()
            && self.tick_period() == CLUSTER_CRON_PERIOD
            && !self.process.terminating
            && self.is_calm()
        {
            let loops = self.process.cron_loops;
            let runs = runs_before(loops).min(runs_before(self.bus.cron_iteration + 1));
            self.process.quiet = Quiet {
                until: loops + runs,
                topology: self.bus.table.topology(),
                patience: Bus::ping_interval(&self.config),
                saves_at: self.next_save(),
                is_old: false,
            };
        }
    }

    /// Finds out whether the next crons still have nothing to do, when only keys and what clients wait for can have
    /// changed.
    fn look_again(&mut self) {
        let is_calm = self.is_calm();
        let saves_at = self.next_save();
        let quiet = &mut self.process.quiet;
        quiet.until = if is_calm { quiet.until } else { 0 };
        quiet.saves_at = saves_at;
        quiet.is_old = false;
    }

    fn is_calm(&mut self) -> bool {
        !self.bus.manual_failover.runs()
            && self.clients.are_quiet()
            && self.slot_migration.is_idle()
            && self.keeps_files_as_they_are()
            && (self.bus.is_master() || self.follows_quietly())
    }

    fn follows_quietly(&mut self) -> bool {
        self.replication.master.is_some() && self.bus.is_idle_replica(&self.config)
    }
}

/// Whether a command does nothing but to read or write a key that stays until it is deleted. Not all such commands are
/// known here.
fn is_about_a_key(args: &Args) -> bool {
    matches!(args.first().map(Vec::as_slice), Some(b"INCR" | b"GET" | b"RPUSH" | b"LLEN"))
}
