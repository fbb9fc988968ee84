//! Skips the parts of a cron run that have nothing to do.
//!
//! A server runs its cron ten times a second, and most runs only increment a counter, even during a
//! fault. A full run plans how long the clients and the storage stay idle. Until then, only `clusterCron`
//! runs, and the whole run is skipped if that has no effects either.

use crate::Node;
use crate::bus::Bus;
use crate::effect::{Ctx, Input};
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
        if !self.needs_only_cluster_cron(now) {
            return false;
        }
        // Snapshots also depend on these conditions.
        if self.bus.is_meet_scan_due(now)
            && !self.config.appendonly
            && self.server.storage.child.is_none()
        {
            self.bus.postpone_meet_scan_if_idle(&self.config, now);
        }

        let is_skipped = !self.has_append_only_work() && self.bus.try_skip_cron(&self.config, now);
        if is_skipped {
            self.process.cached_time = now;
            self.process.cron_loops += 1;
        }
        is_skipped
    }

    /// Returns true while the plan of the last full run is valid. Updates the plan if commands may have
    /// affected it.
    #[inline(always)]
    fn needs_only_cluster_cron(&mut self, now: Millis) -> bool {
        let plan = &self.process.idle_cron;
        let is_stalled = now - self.process.cached_time > STALL_THRESHOLD;
        if self.process.cron_loops >= plan.next_full_run
            || is_stalled
            || self.bus.table.topology_revision() != plan.topology_revision
        {
            return false;
        }

        // A recheck can cancel the plan or move the next save point.
        if plan.needs_recheck {
            self.recheck_idle_cron();
        }
        let plan = &self.process.idle_cron;
        self.process.cron_loops < plan.next_full_run && now < plan.next_save
    }

    /// Runs only `clusterCron`. Returns false if a full cron run is needed.
    #[inline]
    pub(crate) fn try_cluster_cron_only(&mut self, ctx: &mut Ctx<'_>) -> bool {
        #[cfg(test)]
        if self.bus.naive {
            return false;
        }
        let now = ctx.now.millis();
        if !self.needs_only_cluster_cron(now) {
            return false;
        }
        self.process.cached_time = now;
        // The reason for an outage can change without a notice.
        self.clients.admission.is_stale |= !self.bus.state_ok;
        self.with_bus(ctx, Bus::cron_with_same_config);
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

    /// Notes that the bus has told the rest of the node to change.
    pub(crate) fn note_bus_decision(&mut self) {
        self.process.idle_cron.needs_recheck = true;
        self.clients.admission.is_stale = true;
    }

    /// Determines how many of the upcoming cron runs can take a fast path. Called after each full
    /// cron run.
    pub(crate) fn plan_idle_crons(&mut self) {
        self.process.idle_cron.next_full_run = 0;
        if self.in_cluster_mode()
            && self.tick_period() == CLUSTER_CRON_PERIOD
            && !self.is_shutting_down()
            && !self.is_loading()
            && self.is_idle()
            && self.bus.is_settled(&self.config)
            && (self.bus.is_master() || self.replication.master.is_some())
        {
            let loops = self.process.cron_loops;
            self.process.idle_cron = IdleCron {
                next_full_run: loops + runs_until_period(loops),
                topology_revision: self.bus.table.topology_revision(),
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
        self.clients.is_idle()
            && (self.config.idle_timeout == 0 || self.clients.is_empty())
            && self.slot_migration.is_idle()
            && self.is_storage_idle()
            && !self.has_frequent_background_writes()
    }
}

/// Returns true for a few common single-key commands that never set a TTL. The list does not need
/// to be complete.
fn is_simple_key_command(args: &Args) -> bool {
    matches!(args.first().map(Vec::as_slice), Some(b"INCR" | b"GET" | b"RPUSH" | b"LLEN"))
}
