//! Fast paths for cron runs that have nothing to do, or only need to check peers.
//!
//! An idle server runs its cron ten times a second, and most runs only increment a counter. After a
//! full run, the node records the conditions that the next runs depend on. As long as those hold,
//! the runs cost almost nothing.

use crate::Node;
use crate::bus::Bus;
use crate::effect::{Ctx, Input};
use crate::table::Census;
use crate::wire::packet::MessageType;
use crate::wire::replication::{ReplMessage, StreamCommand};
use crate::{CLUSTER_CRON_PERIOD, REPLICATION_CRON_PERIOD, STALL};
use sim_store::resp::Args;
use sim_store::time::Millis;

/// The conditions under which upcoming cron runs can take a fast path.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Quiet {
    /// The number of the next `serverCron` run in which a periodic task is due.
    until: u64,
    /// The table's topology counter at the last full run.
    topology: u64,
    /// The pong age at which a peer is due for a ping.
    patience: Millis,
    /// The time of the next save point, assuming no further changes.
    saves_at: Millis,
    /// True if an input may have changed the keys or blocked clients, so that those need to be
    /// checked again.
    is_old: bool,
}

/// The number of cron runs per second. The replication cron, the random ping and the statistics log
/// each run at most once in this period.
const PERIOD: u64 = REPLICATION_CRON_PERIOD.as_millis() / CLUSTER_CRON_PERIOD.as_millis();

/// Returns the number of runs from run `number` to the next multiple of the period.
const fn runs_before(number: u64) -> u64 {
    (PERIOD - number % PERIOD) % PERIOD
}

impl Node {
    /// Counts a cron run and returns true if nothing is due in it. Otherwise returns false, and the
    /// caller must deliver a tick.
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

    /// Returns true if this cron run needs to do nothing except check peers.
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

    /// Runs the peers-only fast path if it applies, and returns whether it did.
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

    /// Invalidates the fast path if `input` may create work for the cron. Pings, pongs and link
    /// events are exempt, because their effects are checked on every run.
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

    /// Works out, after a full cron run, how many of the following runs can take a fast path.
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

    /// Revalidates the fast path after inputs that can only have changed keys and blocked clients.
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

/// Returns true for a few common commands that only read or write one key and never set a TTL. The
/// list does not need to be complete.
fn is_about_a_key(args: &Args) -> bool {
    matches!(args.first().map(Vec::as_slice), Some(b"INCR" | b"GET" | b"RPUSH" | b"LLEN"))
}
