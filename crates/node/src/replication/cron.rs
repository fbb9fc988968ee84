//! `replicationCron`, which runs once a second (A.4).

use crate::Node;
use crate::effect::{Ctx, LinkId};
use crate::persistence::child::ChildTask;
use crate::replication::downstream::ReplicaStage;
use crate::replication::upstream::MasterLinkState;
use crate::wire::replication::{ReplMessage, StreamCommand};
use sim_core::Since;

const PINGS_ONLY_WHEN_IDLE: Since = Since::redis(8, 0);

impl Node {
    /// Runs the periodic replication tasks in the same order as Redis (A.4).
    pub(crate) fn replication_cron(&mut self, ctx: &mut Ctx<'_>) {
        self.time_out_upstream(ctx);
        if self.replication.upstream == MasterLinkState::Waiting {
            self.connect_upstream(ctx, "Connecting", "");
        }
        if let MasterLinkState::Connected { link, .. } = self.replication.upstream {
            self.acknowledge(ctx, link);
        }

        self.ping_replicas(ctx);
        self.keep_waiting_replicas_alive(ctx);
        self.drop_timed_out_replicas(ctx);
        self.enforce_output_limits(ctx);
        self.free_idle_backlog(ctx);
        self.start_pending_save(ctx);
        self.load_download(ctx);
        self.delete_unused_sync_file(ctx);
        self.count_good_replicas();
        self.replication.cron_loops += 1;
    }

    /// Drops the link to a master that has been silent for longer than `repl-timeout`.
    fn time_out_upstream(&mut self, ctx: &mut Ctx<'_>) {
        let Some(last_io) = self.replication.upstream.last_io() else { return };
        if ctx.now.secs() - last_io <= self.config.repl_timeout {
            return;
        }

        let master = self.master_term().upper;
        match self.replication.upstream {
            MasterLinkState::Connecting { .. } | MasterLinkState::Handshake { .. } => {
                warning!(self, ctx, "Timeout connecting to the {master}...");
                self.retry_upstream(ctx);
            }
            MasterLinkState::Transfer { .. } => {
                warning!(
                    self,
                    ctx,
                    "Timeout receiving bulk data from {master}... If the problem persists try to \
                     set the 'repl-timeout' parameter in redis.conf to a larger value."
                );
                self.retry_upstream(ctx);
            }
            MasterLinkState::Connected { .. } => {
                warning!(self, ctx, "{master} timeout: no data nor PING received...");
                self.drop_master(ctx);
            }
            MasterLinkState::Idle | MasterLinkState::Waiting => {}
        }
    }

    /// Adds a periodic PING to the replication stream. No PING is sent while a manual failover is
    /// waiting for the offsets to match (§8.5.3). A replica only forwards the PINGs from its
    /// master.
    fn ping_replicas(&mut self, ctx: &mut Ctx<'_>) {
        let period = self.config.repl_ping_replica_period;
        let is_due = if PINGS_ONLY_WHEN_IDLE.is_in(self.config.version.release()) {
            self.unix_now() >= self.replication.last_feed_time + period
        } else {
            self.replication.cron_loops % period == 0
        };
        if !is_due || self.replication.replicas.is_empty() {
            return;
        }

        let waits_for_equal_offsets =
            self.bus.manual_failover.in_progress() && self.clients_paused();
        if !waits_for_equal_offsets && self.replication.master.is_none() {
            self.feed(ctx, StreamCommand::Ping);
        }
    }

    /// Sends a newline to the replicas that are waiting for an RDB, so that they do not time out.
    fn keep_waiting_replicas_alive(&self, ctx: &mut Ctx<'_>) {
        let is_diskless = self.server.storage.child_start_time(ChildTask::Stream).is_some();
        for replica in &self.replication.replicas {
            let is_waiting = match replica.stage {
                ReplicaStage::WaitSave => true,
                // During a diskless sync, the replica is already receiving data.
                ReplicaStage::Saving(_) => !is_diskless,
                _ => false,
            };
            if is_waiting {
                replica.send(ctx, ReplMessage::Newline);
            }
        }
    }

    fn drop_timed_out_replicas(&mut self, ctx: &mut Ctx<'_>) {
        let limit = self.unix_now() - self.config.repl_timeout;
        let silent: Vec<LinkId> = self
            .replication
            .online()
            .filter(|replica| replica.ack_time < limit && !replica.is_client)
            .map(|replica| replica.link)
            .collect();
        for link in silent {
            if let Some(replica) = self.replication.replica(link) {
                warning!(self, ctx, "Disconnecting timedout replica (streaming sync): {replica}");
            }
            self.drop_replica(ctx, link);
        }
    }

    /// Applies `rdb-del-sync-files` once no replica needs the file (`removeRDBUsedToSyncReplicas`).
    fn delete_unused_sync_file(&mut self, ctx: &mut Ctx<'_>) {
        let storage = &mut self.server.storage;
        if storage.is_file_for_replicas
            && storage.child.is_none()
            && self.replication.replicas.iter().all(|replica| replica.stage.is_online())
        {
            storage.is_file_for_replicas = false;
            self.delete_sync_file(ctx, "used to feed replicas in a persistence-less instance");
        }
    }

    /// Frees the backlog once the master has had no replicas for `repl-backlog-ttl` seconds. The
    /// replication ID is also changed, because the offset stops advancing without a backlog.
    fn free_idle_backlog(&mut self, ctx: &mut Ctx<'_>) {
        let ttl = self.config.repl_backlog_ttl;
        let idle = self.unix_now() - self.replication.no_replicas_since;
        let replication = &mut self.replication;
        let is_unused = replication.replicas.is_empty()
            && replication.history.backlog.is_some()
            && replication.master.is_none();
        if !is_unused || ttl == 0 || idle <= ttl {
            return;
        }

        replication.history.reset_replid(&mut replication.rng);
        replication.history.backlog = None;
        notice!(
            self,
            ctx,
            "Replication backlog freed after {ttl} seconds without connected replicas."
        );
    }
}
