//! The shutdown sequence, started by `SHUTDOWN` or SIGTERM (Appendix B.1).
//!
//! Since Redis 7.0, a server with lagging replicas first pauses writes and keeps running until the
//! replicas catch up or `shutdown-timeout` expires. A shutdown can also fail or be aborted, in
//! which case the server continues to run.

use crate::Node;
use crate::clients::command::{self, ShutdownState};
use crate::config::ShutdownFlags;
use crate::effect::{Ctx, Effect, Exit};
use crate::persistence::child::ChildTask;
use crate::persistence::storage::LUA_IS_A_MODULE;
use crate::replication::downstream::Replica;
use crate::table::PeerIx;
use crate::wire::flags::Flags;
use crate::wire::replication::StreamCommand;
use sim_core::{Millis, Rule, Since, args};

const SCHEDULES_SHUTDOWN_WHILE_LOADING: Since = Since::redis(7, 0);
const CANCELS_SLOT_MIGRATION: Since = Since::redis(8, 4);
const SAVES_NODES_CONF: Since = Since::valkey(8, 0);
const ACCEPTS_SHUTDOWN_FAILOVER: Since = Since::valkey(9, 0);

/// A shutdown that is waiting for replicas.
#[derive(Debug, Clone, Copy)]
pub(crate) struct PendingShutdown {
    flags: ShutdownFlags,
    /// The time at which the server stops waiting.
    pub(crate) deadline: Millis,
}

impl Node {
    /// Handles SIGTERM. The next cron run starts the shutdown, except during a load.
    pub(crate) fn handle_sigterm(&mut self, ctx: &mut Ctx<'_>) {
        self.process.terminating = true;
        if !self.is_loading() {
            return;
        }
        if SCHEDULES_SHUTDOWN_WHILE_LOADING.is_in(self.config.version.release()) {
            warning!(self, ctx, "Received shutdown signal during loading, scheduling shutdown.");
            self.prepare_for_shutdown(ctx, ShutdownFlags::default());
        } else {
            warning!(self, ctx, "Received shutdown signal during loading, exiting now.");
            ctx.out.effects.push(Effect::Exit(Exit::Shutdown));
        }
    }

    /// Returns true if a shutdown has been requested and has not completed yet.
    #[inline]
    #[must_use]
    pub fn is_shutting_down(&self) -> bool {
        self.process.terminating || self.server.shutdown.is_some()
    }

    /// Starts or continues a requested shutdown, at the start of `serverCron`.
    pub(crate) fn shutdown_cron(&mut self, ctx: &mut Ctx<'_>) -> ShutdownState {
        let Some(pending) = self.server.shutdown else {
            return self.prepare_for_shutdown(ctx, self.config.shutdown_on_sigterm());
        };

        if ctx.now.millis() >= pending.deadline || self.is_ready_to_shut_down() {
            self.finish_shutdown(ctx, pending.flags)
        } else {
            ShutdownState::Waiting
        }
    }

    /// Starts a shutdown (`prepareForShutdown`). A request during a pending shutdown has no effect.
    pub(crate) fn prepare_for_shutdown(
        &mut self,
        ctx: &mut Ctx<'_>,
        mut flags: ShutdownFlags,
    ) -> ShutdownState {
        if self.server.shutdown.is_some() {
            return ShutdownState::Waiting;
        }
        if self.is_loading() {
            // A partially loaded dataset is never saved.
            flags.save = false;
            flags.nosave = true;
        }

        demoted_warning!(self, ctx, "User requested shutdown...");
        if CANCELS_SLOT_MIGRATION.is_in(self.config.version.release()) {
            self.cancel_migration(ctx, "server shutdown");
        }

        let timeout = self.config.shutdown_timeout();
        let may_wait = self.config.version.has(Rule::ShutdownWaitsForReplicas)
            && !flags.now
            && timeout > Millis(0);
        if !may_wait || self.is_ready_to_shut_down() {
            return self.finish_shutdown(ctx, flags);
        }

        // Pause writes so that the replicas can catch up. The cron completes the shutdown.
        self.server.shutdown =
            Some(PendingShutdown { flags, deadline: ctx.now.millis() + timeout });
        self.request_acks(ctx);
        self.clients.note_pause_start(ctx.now.millis());
        self.clients.paused_for_shutdown = true;
        notice!(self, ctx, "Waiting for replicas before shutting down.");
        ShutdownState::Waiting
    }

    /// Returns true if every replica has acknowledged the whole stream (`isReadyToShutdown`). A
    /// replica that is still waiting for a full resync counts too.
    fn is_ready_to_shut_down(&self) -> bool {
        self.replication.replicas.iter().all(|replica| self.is_in_sync(replica))
    }

    fn is_in_sync(&self, replica: &Replica) -> bool {
        replica.ack_offset == self.replication.history.offset
    }

    /// Cancels a requested shutdown (`abortShutdown`). Returns false if there is none.
    pub(crate) fn abort_shutdown(&mut self, ctx: &mut Ctx<'_>) -> bool {
        let is_requested = self.is_shutting_down();
        if is_requested {
            self.cancel_shutdown(ctx);
            notice!(self, ctx, "Shutdown manually aborted.");
        }
        is_requested
    }

    fn cancel_shutdown(&mut self, ctx: &mut Ctx<'_>) {
        self.process.terminating = false;
        self.server.shutdown = None;
        self.clients.paused_for_shutdown = false;
        command::fail_blocked_shutdowns(self, ctx);
    }

    /// Saves the dataset and exits, unless that would be unsafe (`finishShutdown`).
    fn finish_shutdown(&mut self, ctx: &mut Ctx<'_>, flags: ShutdownFlags) -> ShutdownState {
        self.log_lagging_replicas(ctx);
        if !self.may_exit(ctx, flags) {
            warning!(
                self,
                ctx,
                "Errors trying to shut down the server. Check the logs for more information."
            );
            self.cancel_shutdown(ctx);
            return ShutdownState::Failed;
        }

        self.persist_before_exit(ctx, flags);
        if self.has_pid_file() {
            notice!(self, ctx, "Removing the pid file.");
        }

        let release = self.config.version.release();
        if self.in_cluster_mode() {
            if flags.failover && self.bus.is_master() {
                self.request_shutdown_failover(ctx);
            }
            if SAVES_NODES_CONF.is_in(release) {
                notice!(self, ctx, "Saving the cluster configuration file before exiting.");
                self.bus.save_and_sync_config(ctx);
            }
        }

        if LUA_IS_A_MODULE.is_in(release) {
            notice!(self, ctx, "Module lua unloaded");
        }
        warning!(self, ctx, "{} is now ready to exit, bye bye...", self.config.version.product());
        ctx.out.effects.push(Effect::Exit(Exit::Shutdown));
        ShutdownState::Done
    }

    /// Kills any child, syncs the append-only file and saves the final RDB snapshot.
    fn persist_before_exit(&mut self, ctx: &mut Ctx<'_>, flags: ShutdownFlags) {
        if let Some(child) = self.server.storage.child.take() {
            if child.task == ChildTask::Rewrite {
                warning!(self, ctx, "There is a child rewriting the AOF. Killing it!");
            } else {
                warning!(self, ctx, "There is a child saving an .rdb. Killing it!");
            }
        }

        if self.config.appendonly {
            notice!(self, ctx, "Calling fsync() on the AOF file.");
            self.server.storage.append_only_size.offset = self.replication.history.offset;
        }

        let has_save_points = !self.config.save.is_empty();
        let wants_snapshot = flags.save || (has_save_points && !flags.nosave);
        if wants_snapshot && !self.is_loading() {
            self.block_for_closing_aof(ctx);
            self.save_final_snapshot(ctx);
            self.block_for_aof_end_offset(ctx);
        }
    }

    fn has_pid_file(&self) -> bool {
        self.config.get("daemonize").is_some_and(|value| value == "yes")
            || self.config.get("pidfile").is_some_and(|path| !path.is_empty())
    }

    /// Logs each reason not to exit. Returns true if there is none, or if FORCE overrides them.
    fn may_exit(&self, ctx: &mut Ctx<'_>, flags: ShutdownFlags) -> bool {
        if flags.safe && self.is_voting_master() {
            let risk = "This is a voting primary. Shutting down may cause the cluster to go down.";
            if !flags.force {
                warning!(self, ctx, "{risk} Can't exit.");
                return false;
            }
            warning!(self, ctx, "{risk} Exit anyway.");
        }

        let storage = &self.server.storage;
        if storage.awaits_first_rewrite && storage.child_start_time(ChildTask::Rewrite).is_some() {
            if !flags.force {
                warning!(self, ctx, "Writing initial AOF, can't exit.");
                return false;
            }
            warning!(self, ctx, "Writing initial AOF. Exit anyway.");
        }
        true
    }

    fn is_voting_master(&self) -> bool {
        self.cluster().is_some_and(|bus| bus.is_master() && bus.owns_slots(bus.myself))
    }

    /// Logs each replica that has not acknowledged the whole stream, followed by a summary.
    fn log_lagging_replicas(&self, ctx: &mut Ctx<'_>) {
        let replicas = &self.replication.replicas;
        if replicas.is_empty() || !self.config.version.has(Rule::ShutdownWaitsForReplicas) {
            return;
        }

        let master = self.master_term().lower;
        for replica in replicas.iter().filter(|replica| !self.is_in_sync(replica)) {
            let behind = self.replication.history.offset as i64 - replica.ack_offset as i64;
            let lag = replica.lag(self.unix_now());
            let state = replica.stage.name();
            let text = format_args!(
                "Lagging replica {replica} reported offset {behind} behind {master}, lag={lag}, \
                 state={state}."
            );
            self.log(ctx, self.demoted_level(), text);
        }

        let in_sync = replicas.iter().filter(|replica| self.is_in_sync(replica)).count();
        let total = replicas.len();
        notice!(self, ctx, "{in_sync} of {total} replicas are in sync when shutting down.");
    }

    /// Orders the most recently connected replica that is in sync to take over
    /// (`clusterAutoFailoverOnShutdown`).
    fn request_shutdown_failover(&mut self, ctx: &mut Ctx<'_>) {
        let replicas = &self.replication.replicas;

        // The command travels in the replication stream, so every replica must support it.
        let is_supported = replicas.iter().all(|replica| {
            replica.release.is_some_and(|release| ACCEPTS_SHUTDOWN_FAILOVER.is_in(release))
        });
        if !is_supported {
            notice!(
                self,
                ctx,
                "Unable to perform auto failover on shutdown since there are legacy replicas."
            );
            return;
        }

        let skips_nofailover = self.config.version.has(Rule::ShutdownFailoverSkipsNofailover);
        let successor = replicas
            .iter()
            .rev()
            .filter(|replica| replica.stage.is_online() && self.is_in_sync(replica))
            .filter_map(|replica| self.cluster_node_of(ctx, replica))
            .find(|&peer| !skips_nofailover || !self.bus.table.flags(peer).any(Flags::NOFAILOVER));
        let Some(successor) = successor else {
            notice!(
                self,
                ctx,
                "Unable to find a replica to perform the auto failover on shutdown."
            );
            return;
        };

        let id = self.bus.id_of(ctx.ids, successor).to_string();
        let command = args(["CLUSTER", "FAILOVER", "FORCE", "REPLICAID", &id]);
        self.feed(ctx, StreamCommand::write(command));
        notice!(self, ctx, "Perform auto failover to replica {id} on shutdown.");
    }

    /// Returns the cluster node at the address of a connected replica.
    fn cluster_node_of(&self, ctx: &Ctx<'_>, replica: &Replica) -> Option<PeerIx> {
        self.bus.table.replicas(self.bus.myself).iter().copied().find(|&peer| {
            let endpoint = ctx.ids.endpoint(self.bus.table.endpoint(peer));
            endpoint.ip == Some(replica.ip) && endpoint.port == replica.port
        })
    }
}

#[cfg(test)]
mod tests;
