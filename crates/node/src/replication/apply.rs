//! Connects replication to the rest of the node: input dispatch, clients and persistence.

use crate::Node;
use crate::clients::client::Pause;
use crate::clients::command::{Spec, redirect_blocked_clients};
use crate::clients::output::ReplyKind;
use crate::effect::admission::PauseReason;
use crate::effect::{Ctx, Effect, Input, LinkId, LinkLoss};
use crate::replication::upstream::link_error_text;
use crate::wire::replication::ReplicationPosition;
use sim_core::resp3::Reply;
use sim_core::text::Level;
use sim_core::{Millis, Rule, Since};

const REDIRECTS_BLOCKED_CLIENTS: Since = Since::valkey(9, 0);

impl Node {
    /// Dispatches an input that concerns a replication link or a child process.
    pub(crate) fn handle_replication(&mut self, ctx: &mut Ctx<'_>, input: Input<'_>) {
        match input {
            Input::ReplUp(end) => self.handle_upstream_connected(ctx, end.id),
            Input::ReplLost(end, loss) => {
                self.log_link_loss(ctx, end.id, loss);
                self.upstream_lost(ctx, end, loss);
                self.handle_replica_closed(ctx, end.id);
            }
            Input::ReplAccepted(end) => self.replica_accepted(ctx, end),
            Input::ReplMessage(end, message) => {
                // A replication link is always opened by the replica.
                if end.id.is_initiator() {
                    self.upstream_message(ctx, end.id, message);
                } else {
                    self.replica_message(ctx, end.id, message);
                }
            }
            Input::TransferDone(number) => self.transfer_done(ctx, number),
            Input::ChildExit(pid) => self.child_exit(ctx, pid),
            _ => {}
        }
    }

    /// Logs a client disconnection for a lost link, if Redis counts that link as a client.
    fn log_link_loss(&self, ctx: &mut Ctx<'_>, link: LinkId, loss: LinkLoss) {
        let replication = &self.replication;
        let is_client = if link.is_initiator() {
            // The master counts as a client only once the sync is complete.
            replication.upstream.link() == Some(link) && replication.upstream.is_connected()
        } else {
            replication.pending_replicas.contains_key(&link) || replication.replica(link).is_some()
        };
        if !is_client {
            return;
        }

        if loss == LinkLoss::Reset {
            let error = link_error_text(loss);
            self.log(ctx, Level::Verbose, format_args!("Reading from client: {error}"));
        } else {
            self.log(ctx, Level::Verbose, format_args!("Client closed connection"));
        }
    }

    /// Resumes processing a replication link that was blocked by a client pause.
    pub(crate) fn resume_replication_link(&mut self, ctx: &mut Ctx<'_>, link: LinkId) {
        if self.replication.upstream.link() == Some(link) {
            self.resume_stream(ctx, link);
        } else {
            self.process_pending_replica(ctx, link);
        }
    }

    /// Updates the command statistics and the cached clock for a command received on a replication
    /// link (§0.3.2).
    pub(super) fn count_command(&mut self, ctx: &Ctx<'_>, spec: &Spec, failed: bool) {
        self.process.cached_time = ctx.now.millis();
        self.server.stats.count_call(spec, &[], self.config.version.release(), failed);
    }

    /// Returns the cached Unix time in seconds (§0.3.2).
    pub(crate) fn unix_now(&self) -> i64 {
        self.process.cached_time.0 / 1_000
    }

    /// Returns true if a client pause is in effect.
    pub(crate) fn clients_paused(&mut self) -> bool {
        self.clients.is_paused(self.process.cached_time)
    }

    /// Pauses writes until the given time.
    pub(crate) fn pause_writes(&mut self, until: Millis) {
        self.clients.note_pause_start(self.process.cached_time);
        self.clients.pause(until, Pause::Writes, PauseReason::Failover);
    }

    /// Restores the replication position from an RDB file, so that a partial resync is possible
    /// after a restart (`loadDataFromDisk`, §13.3.11).
    pub(crate) fn resume_replication(&mut self, ctx: &mut Ctx<'_>, position: ReplicationPosition) {
        if !self.is_master() {
            self.replication.history.adopt(position);
            self.cache_myself(ctx);
        } else if self.config.version.has(Rule::PsyncAfterMasterRestart) {
            // The file may be older than the end of the previous stream, so the old ID is valid
            // only up to the offset in the file.
            let history = &mut self.replication.history;
            let new = history.id;
            history.adopt(position);
            history.shift_replid(new);
            history.ensure_backlog(self.config.repl_backlog_size);
            self.replication.no_replicas_since = ctx.now.secs();
        }
    }

    /// Disconnects blocked clients with an `UNBLOCKED` error, except those that are only waiting
    /// for a pause to end (§11.13). In cluster mode, Valkey 9 redirects them instead.
    pub(crate) fn disconnect_blocked_clients(&mut self, ctx: &mut Ctx<'_>) {
        let release = self.config.version.release();
        if self.in_cluster_mode() && REDIRECTS_BLOCKED_CLIENTS.is_in(release) {
            let clients = self.clients.iter().map(|(link, _)| link).collect();
            redirect_blocked_clients(self, ctx, clients);
            return;
        }

        for link in self.clients.blocked_order.clone() {
            let Some(client) = self.clients.get(link) else { continue };
            let Some(block) = &client.block else { continue };
            if block.is_pause() {
                continue;
            }

            let error = "UNBLOCKED force unblock from blocking operation, instance state changed \
                         (master -> replica?)";
            self.clients.send(ctx, link, Reply::Error(error.to_owned()), ReplyKind::Final);
            ctx.out.effects.push(Effect::CloseClient(link));
            self.clients.remove(link);
        }
    }
}
