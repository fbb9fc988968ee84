//! Fast paths for cron runs that have nothing to do, or only need to check peers.
//!
//! An idle server runs its cron ten times a second, and most runs only increment a counter. After a
//! full run, the node records the conditions under which it will stay idle. While those hold, later
//! runs cost almost nothing.

use crate::Node;
use crate::bus::Bus;
use crate::effect::{Ctx, Input};
use crate::table::PeerCounts;
use crate::wire::packet::MessageType;
use crate::wire::replication::{ReplMessage, StreamCommand};
use crate::{CLUSTER_CRON_PERIOD, REPLICATION_CRON_PERIOD, STALL_THRESHOLD};
use sim_core::{Args, Millis};

/// The conditions under which upcoming cron runs can take a fast path.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct IdleCron {
    /// The next `serverCron` iteration that has a periodic task due.
    next_full_run: u64,
    /// The table's topology counter at the last full run.
    topology_revision: u64,
    /// The time from a peer's last pong until the next ping is due.
    ping_interval: Millis,
    /// The time of the next save point, assuming no further changes.
    next_save: Millis,
    /// True if the keys and blocked clients must be rechecked because an input may have changed
    /// them.
    needs_recheck: bool,
}

/// The number of cron runs per second. The replication cron and the statistics log each run at most
/// once a second.
const PERIOD: u64 = REPLICATION_CRON_PERIOD.as_millis() / CLUSTER_CRON_PERIOD.as_millis();

/// Returns the number of cron runs between run `number` and the next multiple of `PERIOD`.
const fn runs_until_period(number: u64) -> u64 {
    (PERIOD - number % PERIOD) % PERIOD
}

impl Node {
    /// Skips a cron run if no work is due, and returns true if the run was skipped. If this returns
    /// false, the caller must deliver a tick.
    #[inline(always)]
    pub fn try_skip_cron(&mut self, now: Millis) -> bool {
        #[cfg(test)]
        if self.bus.naive {
            return false;
        }
        let table = &self.bus.table;
        let is_quiet = table.counts() == PeerCounts::default()
            && !self.bus.is_random_ping_next()
            && table.all_replied_since(now - self.process.idle_cron.ping_interval)
            && self.needs_only_peer_checks(now);
        if is_quiet {
            self.process.cached_time = now;
            self.process.cron_loops += 1;
            self.bus.skip_cron();
        }
        is_quiet
    }

    /// Returns true if this cron run only needs to check the peers. That is the case while the plan
    /// made by the last full run is valid. Updates the plan if commands may have affected it.
    #[inline(always)]
    fn needs_only_peer_checks(&mut self, now: Millis) -> bool {
        let plan = &self.process.idle_cron;
        let is_stalled = now - self.process.cached_time > STALL_THRESHOLD;
        if self.process.cron_loops >= plan.next_full_run || is_stalled {
            return false;
        }

        let bus = &self.bus;
        let is_cluster_stable = bus.state_ok
            && !bus.has_deferred_work()
            && bus.table.topology_revision() == plan.topology_revision
            && bus.table.counts().handshakes == 0;
        if !is_cluster_stable {
            return false;
        }

        // A recheck can cancel the plan or move the next save point.
        if plan.needs_recheck {
            self.recheck_idle_cron();
        }
        let plan = &self.process.idle_cron;
        self.process.cron_loops < plan.next_full_run && now < plan.next_save
    }

    /// Runs the fast path that only checks peers. Returns false if a full cron run is needed.
    #[inline]
    pub(crate) fn try_peers_only_cron(&mut self, ctx: &mut Ctx<'_>) -> bool {
        #[cfg(test)]
        if self.bus.naive {
            return false;
        }
        let now = ctx.now.millis();
        if !self.needs_only_peer_checks(now) {
            return false;
        }
        self.process.cached_time = now;
        self.with_bus(ctx, Bus::peers_only_cron);
        self.process.cron_loops += 1;
        true
    }

    /// Invalidates the fast path if `input` may create work for the cron. Pings, pongs and link
    /// events are exempt, because their effects are checked on every run.
    #[inline]
    pub(crate) fn invalidate_idle_cron(&mut self, input: &Input<'_>) {
        let plan = &mut self.process.idle_cron;
        match input {
            Input::Tick | Input::LinkUp(_) | Input::LinkLost(..) | Input::Accepted(_) => {}
            Input::Packet(_, packet)
                if matches!(packet.kind, MessageType::Ping | MessageType::Pong) => {}

            // These inputs can only affect the keys and the blocked clients.
            Input::Command(_, args) if is_simple_key_command(args) => plan.needs_recheck = true,
            Input::ReplMessage(_, ReplMessage::Ack(_) | ReplMessage::AckAndFsync(..)) => {
                plan.needs_recheck = true;
            }
            Input::ReplMessage(_, ReplMessage::Command(StreamCommand::Write(write)))
                if is_simple_key_command(write.args()) =>
            {
                plan.needs_recheck = true;
            }

            Input::ReplMessage(_, ReplMessage::Command(StreamCommand::Background(_))) => {}

            // Anything else forces a full cron run.
            _ => {
                plan.next_full_run = 0;
                self.clients.admission.is_stale = true;
            }
        }
    }

    /// Determines how many of the upcoming cron runs can take a fast path. Called after each full
    /// cron run.
    pub(crate) fn plan_idle_crons(&mut self) {
        self.process.idle_cron.next_full_run = 0;
        if self.in_cluster_mode()
            && self.tick_period() == CLUSTER_CRON_PERIOD
            && !self.is_shutting_down()
            && self.is_idle()
        {
            let loops = self.process.cron_loops;
            self.process.idle_cron = IdleCron {
                next_full_run: loops + runs_until_period(loops),
                topology_revision: self.bus.table.topology_revision(),
                ping_interval: Bus::ping_interval(&self.config),
                next_save: self.next_save(),
                needs_recheck: false,
            };
        }
    }

    /// Checks whether the fast path still applies after a change to the keys or the blocked
    /// clients.
    fn recheck_idle_cron(&mut self) {
        if !self.is_idle() {
            self.process.idle_cron.next_full_run = 0;
        }
        self.process.idle_cron.next_save = self.next_save();
        self.process.idle_cron.needs_recheck = false;
    }

    fn is_idle(&mut self) -> bool {
        !self.bus.manual_failover.in_progress()
            && self.clients.is_idle()
            && (self.config.idle_timeout == 0 || self.clients.is_empty())
            && self.slot_migration.is_idle()
            && self.is_storage_idle()
            && !self.has_frequent_background_writes()
            && (self.bus.is_master() || self.is_idle_replica())
    }

    fn is_idle_replica(&mut self) -> bool {
        self.replication.master.is_some() && self.bus.is_idle_replica(&self.config)
    }
}

/// Returns true for a few common single-key commands that never set a TTL. The list does not need
/// to be complete.
fn is_simple_key_command(args: &Args) -> bool {
    matches!(args.first().map(Vec::as_slice), Some(b"INCR" | b"GET" | b"RPUSH" | b"LLEN"))
}
