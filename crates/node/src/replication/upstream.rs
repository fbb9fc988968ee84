//! The replica's link to its master: connecting, reconnecting and switching masters (A.1,
//! A.5-A.10).

use crate::Node;
use crate::effect::notice::{Notice, SyncFailure};
use crate::effect::{Ctx, Effect, LinkEnd, LinkId, LinkLoss};
use crate::persistence::loading::DeferredLinkEvent;
use crate::wire::replication::{ReplMessage, ReplicationPosition};
use sim_core::Endpoint;
use sim_store::keys::ReplicationId;

/// What a node does with its replication history when it leaves a master.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum HistoryPolicy {
    /// Allows a partial resync later.
    Keep,
    Discard,
}

/// The state of the link to the master, equivalent to `repl_state` in Redis (A.1).
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MasterLinkState {
    /// No master is configured.
    Idle,
    /// Disconnected. The next replication cron will try to connect.
    Waiting,
    /// The TCP connection is being established.
    Connecting {
        link: LinkId,
        /// The Unix time of the last activity, in seconds.
        last_io: i64,
    },
    /// The replication handshake is in progress.
    Handshake {
        link: LinkId,
        /// The Unix time of the last activity, in seconds.
        last_io: i64,
        /// The command whose reply is pending.
        step: HandshakeStep,
    },
    /// The RDB of a full resync is being transferred.
    Transfer {
        link: LinkId,
        /// The Unix time of the last activity, in seconds.
        last_io: i64,
        /// The replication position that the RDB corresponds to.
        position: ReplicationPosition,
        /// The size of the RDB, or `None` until the header arrives. The size is 0 for a transfer
        /// that ends with an EOF mark.
        size: Option<u64>,
        /// The number of bytes received so far.
        bytes_read: u64,
        /// True if the transfer uses an RDB channel, so that the stream arrives in the meantime.
        has_rdb_channel: bool,
    },
    /// The replica is in sync and applies the replication stream.
    Connected {
        link: LinkId,
        /// The Unix time of the last data received, in seconds.
        last_io: i64,
        /// The position up to which the stream has been applied.
        position: ReplicationPosition,
    },
}

/// A handshake step, named after the command whose reply is pending (A.7).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HandshakeStep {
    Ping,
    /// `AUTH`, sent only if `masterauth` is set.
    Auth,
    /// `REPLCONF listening-port`.
    ListeningPort,
    /// `REPLCONF ip-address`, sent only if `replica-announce-ip` is set.
    Address,
    /// `REPLCONF capa`.
    Capabilities,
    Psync,
    /// `PSYNC`, after the master has offered an RDB channel.
    RdbChannel,
}

impl MasterLinkState {
    /// Returns the link to the master, if there is one.
    #[must_use]
    pub fn link(&self) -> Option<LinkId> {
        match *self {
            MasterLinkState::Idle | MasterLinkState::Waiting => None,
            MasterLinkState::Connecting { link, .. }
            | MasterLinkState::Handshake { link, .. }
            | MasterLinkState::Transfer { link, .. }
            | MasterLinkState::Connected { link, .. } => Some(link),
        }
    }

    /// Returns the Unix time of the last activity on the link, in seconds.
    #[must_use]
    pub(crate) fn last_io(&self) -> Option<i64> {
        match *self {
            MasterLinkState::Idle | MasterLinkState::Waiting => None,
            MasterLinkState::Connecting { last_io, .. }
            | MasterLinkState::Handshake { last_io, .. }
            | MasterLinkState::Transfer { last_io, .. }
            | MasterLinkState::Connected { last_io, .. } => Some(last_io),
        }
    }

    fn touch(&mut self, now: i64) {
        match self {
            MasterLinkState::Idle | MasterLinkState::Waiting => {}
            MasterLinkState::Connecting { last_io, .. }
            | MasterLinkState::Handshake { last_io, .. }
            | MasterLinkState::Transfer { last_io, .. }
            | MasterLinkState::Connected { last_io, .. } => *last_io = now,
        }
    }

    /// Returns true if the RDB being transferred ends with an EOF mark instead of having a known
    /// size.
    #[must_use]
    pub(crate) fn has_eof_mark(&self) -> bool {
        matches!(self, MasterLinkState::Transfer { size: Some(0), .. })
    }

    /// Returns true if the current sync uses an RDB channel.
    pub(super) fn has_rdb_channel(&self) -> bool {
        matches!(
            self,
            MasterLinkState::Handshake { step: HandshakeStep::RdbChannel, .. }
                | MasterLinkState::Transfer { has_rdb_channel: true, .. }
        )
    }

    /// Returns true if the link is up (`master_link_status:up`).
    #[must_use]
    pub fn is_connected(&self) -> bool {
        matches!(self, MasterLinkState::Connected { .. })
    }
}

/// Returns the `strerror` message that Redis logs for a lost link. A clean close does not set
/// `errno`, so Redis prints a stale value, which is usually `EAGAIN`.
pub(super) const fn link_error_text(loss: LinkLoss) -> &'static str {
    match loss {
        LinkLoss::Refused => "Connection refused",
        LinkLoss::Closed => "Resource temporarily unavailable",
        LinkLoss::Reset => "Connection reset by peer",
    }
}

impl Node {
    /// Starts replicating `master` (`replicationSetMaster`, A.5).
    pub(crate) fn set_master(&mut self, ctx: &mut Ctx<'_>, master: Endpoint) {
        self.set_master_with(ctx, master, HistoryPolicy::Keep);
    }

    /// Starts replicating `master`. A partial resync is attempted only if the history is kept.
    pub(crate) fn set_master_with(
        &mut self,
        ctx: &mut Ctx<'_>,
        master: Endpoint,
        history: HistoryPolicy,
    ) {
        let was_master = self.replication.master.is_none();
        if self.replication.master != Some(master) {
            self.set_sync_failure(ctx, None);
        }

        // Clear the master's address before dropping the old link. This prevents a reconnect. It
        // also makes the log lines use the master role character, as in Redis (§13.1).
        self.replication.master = None;

        // If the link is up, cache its position so that we can try a partial resync with the new
        // master.
        if self.replication.upstream.is_connected() {
            self.close_upstream(ctx);
            self.cache_master(ctx, history);
        }
        self.disconnect_blocked_clients(ctx);

        self.replication.master = Some(master);
        if !self.config.version.release().keeps_history_while_syncing() {
            self.drop_replicas(ctx);
        }

        // Abort any handshake or transfer in progress.
        self.close_upstream(ctx);

        // A former master requests a partial resync from its own position.
        if was_master && history == HistoryPolicy::Keep {
            self.discard_cached_master(ctx);
            self.cache_myself(ctx);
        }

        self.replication.upstream = MasterLinkState::Waiting;
        self.connect_upstream(ctx, "Connecting", "");
    }

    /// Caches this master's own replication position, so that it can request a partial resync after
    /// becoming a replica (`replicationCacheMasterUsingMyself`).
    pub(crate) fn cache_myself(&mut self, ctx: &mut Ctx<'_>) {
        let master = self.master_term().lower;
        notice!(
            self,
            ctx,
            "Before turning into a replica, using my own {master} parameters to synthesize a \
             cached {master}: I may be able to synchronize with the new {master} with just a \
             partial transfer."
        );
        self.replication.cached_master = Some(self.replication.history.position());
        self.replication.master_client = self.clients.register(self.unix_now());
    }

    /// Stops replicating and switches to a new replication ID (`replicationUnsetMaster`, A.6).
    pub(crate) fn unset_master(&mut self, ctx: &mut Ctx<'_>) {
        if self.replication.master.is_none() {
            return;
        }
        self.replication.master = None;
        self.set_sync_failure(ctx, None);

        // Redis caches the master and then immediately discards it, and both steps are logged. Any
        // unfinished sync is aborted afterwards.
        if self.replication.upstream.is_connected() {
            self.close_upstream(ctx);
            self.cache_master(ctx, HistoryPolicy::Keep);
        }
        self.discard_cached_master(ctx);
        self.close_upstream(ctx);

        // This node's replicas have to reconnect to learn the new ID.
        self.shift_replication_id(ctx);
        self.drop_replicas(ctx);

        self.replication.upstream = MasterLinkState::Idle;
        self.replication.history.select_pending = true;
        self.replication.no_replicas_since = self.unix_now();
        self.replication.down_since = 0;
    }

    /// Generates a new replication ID and keeps the old one as the secondary ID.
    fn shift_replication_id(&mut self, ctx: &mut Ctx<'_>) {
        let old = self.replication.history.id;
        let new = ReplicationId::random(&mut self.replication.rng);
        self.replication.history.shift_replid(new);

        let limit = self.replication.history.offset + 1;
        demoted_warning!(
            self,
            ctx,
            "Setting secondary replication ID to {old}, valid up to offset: {limit}. \
             New replication ID is {new}"
        );
    }

    /// Records that a full or partial resync has brought this replica to `position`.
    pub(super) fn mark_upstream_connected(&mut self, link: LinkId, position: ReplicationPosition) {
        let last_io = self.unix_now();
        let replication = &mut self.replication;
        replication.upstream = MasterLinkState::Connected { link, last_io, position };
        replication.has_synced = true;
        replication.has_stale_offset = false;
        replication.down_since = 0;
        replication.history.ensure_backlog(self.config.repl_backlog_size);
    }

    /// Connects to the master. The log line starts with `verb` and ends with `suffix`.
    pub(crate) fn connect_upstream(&mut self, ctx: &mut Ctx<'_>, verb: &str, suffix: &str) {
        let Some(to) = self.replication.master else { return };
        let master = self.master_term().upper;
        notice!(self, ctx, "{verb} to {master} {}:{}{suffix}", to.ip_text(), to.port);

        self.report_lost_transfer(ctx);
        self.replication.early_stream.clear();
        let link = ctx.out.new_link();
        ctx.out.effects.push(Effect::ReplConnect { link, to });
        self.replication.upstream = MasterLinkState::Connecting { link, last_io: self.unix_now() };
        notice!(self, ctx, "{master} <-> REPLICA sync started");
    }

    /// Records why the syncs fail. A replica retries every second, so only changes are reported.
    pub(super) fn set_sync_failure(&mut self, ctx: &mut Ctx<'_>, failure: Option<SyncFailure>) {
        if self.replication.sync_failure != failure {
            self.replication.sync_failure = failure;
            ctx.out.view_notice(|| Notice::SyncFailure(failure));
        }
    }

    /// Aborts the current sync attempt and reconnects immediately (A.4).
    pub(crate) fn retry_upstream(&mut self, ctx: &mut Ctx<'_>) {
        self.close_upstream(ctx);
        self.connect_upstream(ctx, "Reconnecting", " after failure");
    }

    /// Closes the link to the master, whatever its state.
    pub(crate) fn close_upstream(&mut self, ctx: &mut Ctx<'_>) {
        let Some(link) = self.replication.upstream.link() else { return };
        if self.replication.upstream.has_rdb_channel() {
            notice!(self, ctx, "Aborting rdb channel sync");
        }

        self.report_lost_transfer(ctx);
        self.stop_reading_from(link);
        self.replication.download = None;
        if link != LinkId::ENDED {
            ctx.out.effects.push(Effect::ReplClose(link));
        }

        // An established link keeps its state until `cache_master` has read its position.
        if !self.replication.upstream.is_connected() {
            self.replication.upstream = MasterLinkState::Waiting;
        }
    }

    /// Closes an established link to the master and reconnects.
    pub(crate) fn drop_master(&mut self, ctx: &mut Ctx<'_>) {
        self.close_upstream(ctx);
        self.master_lost(ctx);
    }

    /// Caches the replication position of a lost link and reconnects immediately (A.10).
    fn master_lost(&mut self, ctx: &mut Ctx<'_>) {
        self.cache_master(ctx, HistoryPolicy::Keep);
        self.connect_upstream(ctx, "Reconnecting", "");
    }

    fn cache_master(&mut self, ctx: &mut Ctx<'_>, history: HistoryPolicy) {
        let MasterLinkState::Connected { position, .. } = self.replication.upstream else { return };
        let incoming = std::mem::take(&mut self.replication.incoming);
        self.replication.has_dropped_writes = incoming.has_postponed_writes();
        let master = self.master_term().lower;
        demoted_warning!(self, ctx, "Connection with {master} lost.");
        // If a client pause has blocked the stream, the offset includes a command that was never
        // executed. Such an offset must not be cached (§8.5.3b).
        if history == HistoryPolicy::Keep && !incoming.is_paused() {
            notice!(self, ctx, "Caching the disconnected {master} state.");
            self.replication.cached_master = Some(position);
        }
        self.replication.upstream = MasterLinkState::Waiting;
        self.replication.down_since = self.unix_now();
    }

    pub(crate) fn discard_cached_master(&mut self, ctx: &mut Ctx<'_>) {
        if self.replication.cached_master.take().is_some() {
            let master = self.master_term().lower;
            notice!(self, ctx, "Discarding previously cached {master} state.");
        }
    }

    /// Starts the handshake once the connection to the master is established (A.7).
    pub(crate) fn handle_upstream_connected(&mut self, ctx: &mut Ctx<'_>, link: LinkId) {
        let MasterLinkState::Connecting { link: current, last_io } = self.replication.upstream
        else {
            return;
        };
        if link != current {
            return;
        }
        notice!(self, ctx, "Non blocking connect for SYNC fired the event.");
        self.replication.upstream =
            MasterLinkState::Handshake { link, last_io, step: HandshakeStep::Ping };
        ctx.out.effects.push(Effect::ReplSend(link, ReplMessage::Ping));
    }

    /// Handles a failed or lost connection to the master.
    pub(crate) fn upstream_lost(&mut self, ctx: &mut Ctx<'_>, end: LinkEnd, loss: LinkLoss) {
        if self.replication.upstream.link() != Some(end.id) {
            return;
        }

        // A replica that is loading, or about to load, notices the loss only afterwards.
        if let MasterLinkState::Transfer { link, .. } = &mut self.replication.upstream {
            *link = LinkId::ENDED;
        }
        if self.is_loading_from(end.id) {
            return self.handle_loss_while_loading(ctx, end, loss);
        }
        if let Some(deferred_events) = self.deferred_download_events() {
            return deferred_events
                .push(DeferredLinkEvent::Lost(LinkEnd { id: LinkId::ENDED, ..end }, loss));
        }

        let error = link_error_text(loss);
        match self.replication.upstream {
            MasterLinkState::Connecting { .. } => {
                warning!(self, ctx, "Error condition on socket for SYNC: {error}");
                self.replication.upstream = MasterLinkState::Waiting;
            }
            MasterLinkState::Handshake { step, .. } => {
                self.handle_loss_in_handshake(ctx, step, loss)
            }
            MasterLinkState::Transfer { .. } if self.downloads_in_thread() => {
                // The main thread reconnects when the next replication cron notices the failure.
                warning!(self, ctx, "Replica bio thread: Error downloading RDB");
                self.replication.upstream = MasterLinkState::Waiting;
            }
            MasterLinkState::Transfer { size: None, .. } => {
                self.handle_loss_awaiting_rdb(ctx, loss)
            }
            MasterLinkState::Transfer { .. } => {
                let error = if loss == LinkLoss::Reset { error } else { "connection lost" };
                let master = self.master_term().upper;
                warning!(self, ctx, "I/O error trying to sync with {master}: {error}");
                self.connect_upstream(ctx, "Reconnecting", " after failure");
            }
            MasterLinkState::Connected { .. } => self.master_lost(ctx),
            MasterLinkState::Idle | MasterLinkState::Waiting => {}
        }
    }

    /// Handles a connection that was lost while waiting for the RDB.
    pub(super) fn handle_loss_awaiting_rdb(&mut self, ctx: &mut Ctx<'_>, loss: LinkLoss) {
        let reason = link_error_text(loss);
        let master = self.master_term().upper;
        warning!(self, ctx, "I/O error reading bulk count from {master}: {reason}");
        self.connect_upstream(ctx, "Reconnecting", " after failure");
    }

    /// Drops the sub-replicas and the backlog, because the dataset is about to be replaced (A.9).
    pub(super) fn discard_history(&mut self, ctx: &mut Ctx<'_>) {
        self.drop_replicas(ctx);
        self.replication.history.backlog = None;
    }

    /// Handles a message from the master.
    pub(crate) fn upstream_message(
        &mut self,
        ctx: &mut Ctx<'_>,
        link: LinkId,
        message: ReplMessage,
    ) {
        if self.replication.upstream.link() != Some(link) {
            return;
        }

        // Messages that follow the RDB are deferred until it has been loaded.
        if let Some(event) = self.deferred_download_events() {
            event.push(DeferredLinkEvent::Message(message));
            return;
        }
        if self.is_loading_from(link) {
            self.receive_while_loading(ctx, message);
            return;
        }

        let unix_now = self.unix_now();
        self.replication.upstream.touch(unix_now);
        match self.replication.upstream {
            MasterLinkState::Handshake { step, .. } => {
                self.handshake_message(ctx, link, step, message)
            }
            MasterLinkState::Transfer { .. } => self.transfer_message(ctx, link, message),
            MasterLinkState::Connected { .. } => {
                if let ReplMessage::Command(command) = message {
                    self.follow_stream(ctx, link, command);
                }
            }
            MasterLinkState::Idle
            | MasterLinkState::Waiting
            | MasterLinkState::Connecting { .. } => {}
        }
    }
}
