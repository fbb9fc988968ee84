//! The master's side of replication: answering the handshake, choosing a full or partial resync,
//! feeding the stream and tracking acknowledgements (A.8, A.9). A replica serves its own replicas
//! in the same way.

use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;

use crate::Node;
use crate::clients::client::Registration;
use crate::clients::command::propagate::MultiState;
use crate::clients::command::{
    self, BAD_PASSWORD, DEFAULT_USER, LOADING, NO_PASSWORD_CONFIGURED, NOT_AUTHENTICATED, Spec,
};
use crate::effect::{Ctx, Effect, LinkId};
use crate::replication::Replication;
use crate::replication::history::FullResyncReason;
use crate::replication::output_buffer::OutputBuffer;
use crate::replication::pending_replicas::PendingReplica;
use crate::replication::resync::ResyncKind;
use crate::wire::replication::{ReplMessage, ReplicationPosition, StreamCommand, Write};
use sim_core::{Args, NodeIx, Release, Since, Slot};
use sim_store::keys::Dump;

const COUNTS_WRITES_WITHOUT_BACKLOG: Since = Since::redis(7, 2);

/// The error for a sync request to a replica that is not connected to its own master.
pub(crate) const NO_MASTER_LINK: &str =
    "NOMASTERLINK Can't SYNC while not connected with my master";

/// The error for a replica that expects a different node ID at this address
/// (`verify-master-id-on-sync`).
pub(super) const WRONG_MASTER_ERROR: &str = "ERR I am another node";

/// A replica connected to this node.
#[derive(Debug, Clone)]
pub struct Replica {
    /// The local end of the connection.
    pub link: LinkId,
    pub(crate) ip: IpAddr,
    /// The address that the replica announced with `replica-announce-ip`, if any.
    pub(crate) announced_address: Option<Arc<str>>,
    /// The replica's listening port, or 0 if it did not send one.
    pub(crate) port: u16,
    /// The release that the replica announced, if any.
    pub(crate) release: Option<Release>,
    /// The connection's `CLIENT LIST` entry.
    pub(crate) registration: Registration,
    /// True for a client that sent `SYNC`, which receives only the RDB.
    pub(crate) is_client: bool,
    pub(crate) stage: ReplicaStage,
    /// The highest offset that the replica has acknowledged.
    pub(crate) ack_offset: u64,
    /// The offset that the replica has fsynced to its append-only file.
    pub(crate) fsynced_offset: u64,
    /// The Unix time of the last acknowledgement, in seconds.
    pub(crate) ack_time: i64,
    pub(crate) output: OutputBuffer,
    /// The RDB transfer in progress, if any.
    pub(super) transfer: Option<DataSetTransfer>,
    /// The Unix time of the sync request, in seconds.
    pub(super) requested_at: i64,
    pub(super) resync: Option<ResyncKind>,
}

/// An RDB file that is being sent to a replica.
#[derive(Debug, Clone)]
pub(super) struct DataSetTransfer {
    pub(super) dump: Arc<Dump>,
    /// The index of the part being sent.
    pub(super) part: usize,
}

/// A replica's sync state on its master (`replstate` in Redis).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ReplicaStage {
    /// Waiting for a background save to start.
    WaitSave,
    /// Waiting for a background save to finish. The value is the replication position of the
    /// snapshot.
    Saving(ReplicationPosition),
    /// Receiving a part of the RDB. The value is the transfer number.
    SendBulk(u32),
    /// The diskless transfer is complete. Streaming will start after the replica's first ACK.
    WaitAck,
    /// Receiving the replication stream.
    Online,
}

impl ReplicaStage {
    /// Returns the state's name in `INFO` (A.2).
    #[must_use]
    pub(crate) const fn name(self) -> &'static str {
        match self {
            ReplicaStage::WaitSave | ReplicaStage::Saving(_) => "wait_bgsave",
            ReplicaStage::SendBulk(_) => "send_bulk",
            ReplicaStage::WaitAck | ReplicaStage::Online => "online",
        }
    }

    /// Returns true while a child is writing the RDB for this replica.
    pub(super) const fn is_saving(self) -> bool {
        matches!(self, ReplicaStage::Saving(_))
    }

    /// Returns true once the whole RDB has been sent.
    pub(crate) const fn is_online(self) -> bool {
        matches!(self, ReplicaStage::WaitAck | ReplicaStage::Online)
    }
}

impl Replica {
    /// Creates a replica that has just requested a sync.
    pub(super) fn new(link: LinkId, pending_replica: PendingReplica, unix_now: i64) -> Replica {
        Replica {
            link,
            ip: pending_replica.ip,
            announced_address: pending_replica.announced_address,
            port: pending_replica.port,
            release: pending_replica.release,
            registration: pending_replica.registration,
            is_client: false,
            stage: ReplicaStage::WaitSave,
            ack_offset: 0,
            fsynced_offset: 0,
            ack_time: unix_now,
            output: OutputBuffer::default(),
            transfer: None,
            requested_at: unix_now,
            resync: None,
        }
    }

    /// Returns the seconds since the last acknowledgement, or 0 during a full resync.
    pub(crate) fn lag(&self, unix_now: i64) -> i64 {
        if self.stage.is_online() { unix_now - self.ack_time } else { 0 }
    }

    /// Returns the announced address, or else the connection's IP.
    pub(super) fn address(&self) -> String {
        self.announced_address
            .as_ref()
            .map_or_else(|| self.ip.to_string(), |announced| announced.to_string())
    }
}

impl fmt::Display for Replica {
    /// Formats the replica as `address:port`, as in Redis's log lines.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.port {
            0 => write!(f, "{}:<unknown-replica-port>", self.address()),
            port => write!(f, "{}:{port}", self.address()),
        }
    }
}

impl Replication {
    fn note_command(&mut self, link: LinkId, name: &'static str) {
        if let Some(replica) = self.replica_mut(link) {
            replica.registration.last_command = name;
        } else if let Some(pending_replica) = self.pending_replicas.get_mut(&link) {
            pending_replica.registration.last_command = name;
        }
    }

    pub(super) fn replica_mut(&mut self, link: LinkId) -> Option<&mut Replica> {
        self.replicas.iter_mut().find(|replica| replica.link == link)
    }

    /// Iterates over the replicas that have received the whole RDB.
    pub fn online(&self) -> impl Iterator<Item = &Replica> {
        self.replicas.iter().filter(|replica| replica.stage.is_online())
    }
}

/// Returns the command if `message` is one from a replica.
pub(super) fn command_of(message: &ReplMessage) -> Option<&'static Spec> {
    Some(match message {
        ReplMessage::Ping => const { command::expect_command("ping") },
        ReplMessage::Auth(..) => const { command::expect_command("auth") },
        ReplMessage::ListeningPort(_)
        | ReplMessage::Address(_)
        | ReplMessage::Capabilities
        | ReplMessage::CapabilitiesAndMasterId(_)
        | ReplMessage::CapabilitiesAndVersion(..)
        | ReplMessage::Ack(_)
        | ReplMessage::AckAndFsync(..) => const { command::expect_command("replconf") },
        ReplMessage::Psync(_) => const { command::expect_command("psync") },
        _ => return None,
    })
}

fn needs_auth(message: &ReplMessage) -> bool {
    !matches!(
        message,
        ReplMessage::Auth(..)
            | ReplMessage::Ack(_)
            | ReplMessage::AckAndFsync(..)
            | ReplMessage::Newline
    )
}

/// Returns the node that the replica expects at this address, if the message names one.
fn expected_master(message: &ReplMessage) -> Option<NodeIx> {
    match *message {
        ReplMessage::CapabilitiesAndMasterId(master) => Some(master),
        ReplMessage::CapabilitiesAndVersion(_, master) => master,
        _ => None,
    }
}

impl Node {
    /// Removes a connected or pending replica after its link has closed (A.10).
    pub(crate) fn handle_replica_closed(&mut self, ctx: &mut Ctx<'_>, link: LinkId) {
        self.replication.pending_replicas.remove(&link);
        if let Some(index) = self.replication.replicas.iter().position(|other| other.link == link) {
            self.remove_replica_at(ctx, index);
        }
    }

    fn remove_replica_at(&mut self, ctx: &mut Ctx<'_>, index: usize) {
        let replica = &self.replication.replicas[index];
        demoted_warning!(self, ctx, "Connection with replica {replica} lost.");
        self.replication.replicas.remove(index);
        if self.replication.replicas.is_empty() {
            self.replication.no_replicas_since = self.unix_now();
        }
        self.count_good_replicas();
    }

    /// Disconnects all replicas, which forces them to resync.
    pub(crate) fn drop_replicas(&mut self, ctx: &mut Ctx<'_>) {
        while let Some(replica) = self.replication.replicas.first() {
            self.drop_replica(ctx, replica.link);
        }
    }

    /// Disconnects one replica.
    pub(crate) fn drop_replica(&mut self, ctx: &mut Ctx<'_>, link: LinkId) {
        ctx.out.effects.push(Effect::ReplClose(link));
        self.clients.remove(link);
        self.handle_replica_closed(ctx, link);
    }

    /// Executes a command from a connected or pending replica.
    pub(super) fn execute_replica_command(
        &mut self,
        ctx: &mut Ctx<'_>,
        link: LinkId,
        message: ReplMessage,
    ) {
        if let Err(error) = self.admit_replica_command(ctx, link, &message) {
            self.send_replica_error(ctx, link, error);
            return;
        }

        match message {
            ReplMessage::Ping => {
                ctx.out.effects.push(Effect::ReplSend(link, ReplMessage::Status("PONG")));
            }
            ReplMessage::Auth(user, password) => {
                self.handle_replica_auth(ctx, link, user.as_deref(), &password);
            }
            ReplMessage::ListeningPort(_)
            | ReplMessage::Address(_)
            | ReplMessage::Capabilities
            | ReplMessage::CapabilitiesAndMasterId(_)
            | ReplMessage::CapabilitiesAndVersion(..) => self.handle_replconf(ctx, link, message),
            ReplMessage::Psync(position) => self.handle_psync(ctx, link, position),
            ReplMessage::Ack(offset) => self.replica_acknowledged(ctx, link, offset),
            ReplMessage::AckAndFsync(offset, fsynced) => {
                if let Some(replica) = self.replication.replica_mut(link) {
                    replica.fsynced_offset = replica.fsynced_offset.max(fsynced);
                }
                self.replica_acknowledged(ctx, link, offset);
            }
            // A loading replica sends newlines, which only refresh the time of its last ACK.
            ReplMessage::Newline => self.record_ack(link, 0),
            _ => {}
        }
    }

    /// Counts a replica's command in the statistics, and checks that it may run.
    fn admit_replica_command(
        &mut self,
        ctx: &Ctx<'_>,
        link: LinkId,
        message: &ReplMessage,
    ) -> Result<(), &'static str> {
        let is_psync = matches!(message, ReplMessage::Psync(_));
        let is_ping = matches!(message, ReplMessage::Ping);
        let refused_while_loading = (is_ping || is_psync) && self.is_loading();

        if let Some(spec) = command_of(message) {
            let will_fail = refused_while_loading || (is_psync && self.replication.lacks_master());
            self.count_command(ctx, spec, will_fail);
            self.replication.note_command(link, spec.name);
        }

        if refused_while_loading {
            return Err(LOADING.get(self.config.version.release()));
        }
        if needs_auth(message) && !self.is_link_authenticated(link) {
            return Err(NOT_AUTHENTICATED);
        }
        Ok(())
    }

    /// Handles `AUTH [user] password` from a replica.
    fn handle_replica_auth(
        &mut self,
        ctx: &mut Ctx<'_>,
        link: LinkId,
        user: Option<&str>,
        password: &str,
    ) {
        if user.is_none() && self.clients.acl.lacks_default_password() {
            self.send_replica_error(ctx, link, NO_PASSWORD_CONFIGURED);
            return;
        }
        let user = user.map_or(DEFAULT_USER, str::as_bytes);
        if !self.clients.acl.authenticate(user, password.as_bytes()) {
            self.send_replica_error(ctx, link, BAD_PASSWORD);
            return;
        }

        if let Some(pending) = self.replication.pending_replicas.get_mut(&link) {
            pending.is_authenticated = true;
            pending.user = user.to_vec();
        }
        ctx.out.effects.push(Effect::ReplSend(link, ReplMessage::Status("OK")));
    }

    /// Records an option that a replica announces with REPLCONF during the handshake.
    fn handle_replconf(&mut self, ctx: &mut Ctx<'_>, link: LinkId, option: ReplMessage) {
        if let Some(expected) = expected_master(&option)
            && expected != self.bus.table.node(self.bus.myself)
        {
            self.send_replica_error(ctx, link, WRONG_MASTER_ERROR);
            return;
        }

        if let Some(pending) = self.replication.pending_replicas.get_mut(&link) {
            match option {
                ReplMessage::ListeningPort(port) => pending.port = port,
                ReplMessage::Address(address) => pending.announced_address = Some(address),
                ReplMessage::CapabilitiesAndVersion(release, _) => pending.release = Some(release),
                _ => {}
            }
        }
        ctx.out.effects.push(Effect::ReplSend(link, ReplMessage::Status("OK")));
    }

    fn send_replica_error(&mut self, ctx: &mut Ctx<'_>, link: LinkId, error: &'static str) {
        self.server.stats.count_error(error);
        ctx.out.effects.push(Effect::ReplSend(link, ReplMessage::Error(error)));
    }

    fn record_ack(&mut self, link: LinkId, offset: u64) {
        let unix_now = self.unix_now();
        if let Some(replica) = self.replication.replica_mut(link) {
            replica.ack_offset = replica.ack_offset.max(offset);
            replica.ack_time = unix_now;
        }
    }

    fn replica_acknowledged(&mut self, ctx: &mut Ctx<'_>, link: LinkId, offset: u64) {
        self.record_ack(link, offset);
        let unix_now = self.unix_now();
        if let Some(replica) = self.replication.replica_mut(link) {
            replica.output.record_read(offset, unix_now);
        }
        self.finish_diskless_sync(ctx, link);
    }

    /// Handles PSYNC by starting a partial or full resync (A.8).
    fn handle_psync(
        &mut self,
        ctx: &mut Ctx<'_>,
        link: LinkId,
        position: Option<ReplicationPosition>,
    ) {
        if self.replication.lacks_master() {
            self.send_replica_error(ctx, link, NO_MASTER_LINK);
            return;
        }

        let Some(pending) = self.replication.pending_replicas.remove(&link) else { return };
        let mut replica = Replica::new(link, pending, self.unix_now());
        notice!(self, ctx, "Replica {replica} asks for synchronization");

        match self.replication.history.can_continue(position) {
            Ok(missing_bytes) => {
                self.server.stats.sync_partial += 1;
                replica.resync = Some(ResyncKind::Partial);
                self.partial_resync(ctx, replica, missing_bytes);
            }
            Err(reason) => {
                // Without a position, the replica did not request a partial resync.
                if position.is_some() {
                    self.server.stats.sync_refused += 1;
                }
                self.server.stats.sync_full += 1;
                self.log_full_resync_reason(ctx, &replica, position, reason);
                replica.resync = Some(self.full_resync_kind(position, reason));
                self.full_resync(ctx, replica);
            }
        }
    }

    fn full_resync_kind(
        &self,
        position: Option<ReplicationPosition>,
        reason: FullResyncReason,
    ) -> ResyncKind {
        if let (Some(position), FullResyncReason::NoBacklog { is_ahead: false }) =
            (position, reason)
        {
            let missed_bytes = self.replication.history.offset - position.offset;
            if missed_bytes > self.config.repl_backlog_size {
                return ResyncKind::BeyondBacklog { missed_bytes };
            }
        }
        ResyncKind::OtherHistory
    }

    /// Performs a partial resync by sending the missing part of the backlog.
    fn partial_resync(&mut self, ctx: &mut Ctx<'_>, mut replica: Replica, missing_bytes: u64) {
        let history = &self.replication.history;
        let replica_offset = history.offset - missing_bytes;

        replica.send(ctx, ReplMessage::Continue(history.id));
        for command in history.commands_after(replica_offset) {
            replica.send(ctx, ReplMessage::Command(command.clone()));
        }
        notice!(
            self,
            ctx,
            "Partial resynchronization request from {replica} accepted. Sending {missing_bytes} \
             bytes of backlog starting from offset {}.",
            replica_offset + 1
        );

        replica.stage = ReplicaStage::Online;
        replica.output.record_read(replica_offset, self.unix_now());
        self.replication.replicas.push(replica);
        self.count_good_replicas();
    }

    /// Logs why a replica at `position` cannot resync partially.
    fn log_full_resync_reason(
        &self,
        ctx: &mut Ctx<'_>,
        replica: &Replica,
        position: Option<ReplicationPosition>,
        reason: FullResyncReason,
    ) {
        let history = &self.replication.history;
        // PSYNC requests the first byte that the replica does not have.
        let wanted = position.map_or(0, |position| position.offset + 1);

        match (reason, position) {
            (FullResyncReason::ReplidMismatch, Some(position)) => notice!(
                self,
                ctx,
                "Partial resynchronization not accepted: Replication ID mismatch (Replica \
                 asked for '{}', my replication IDs are '{}' and '{}')",
                position.id,
                history.id,
                history.replid2_text()
            ),
            (FullResyncReason::OffsetBeyondReplid2 { limit }, _) => notice!(
                self,
                ctx,
                "Partial resynchronization not accepted: Requested offset for second ID was \
                 {wanted}, but I can reply up to {limit}"
            ),
            (FullResyncReason::NoBacklog { is_ahead }, _) => {
                notice!(
                    self,
                    ctx,
                    "Unable to partial resync with replica {replica} for lack of backlog \
                     (Replica request was: {wanted})."
                );
                if is_ahead {
                    let master = self.master_term().lower;
                    warning!(
                        self,
                        ctx,
                        "Warning: replica {replica} tried to PSYNC with an offset that is \
                         greater than the {master} replication offset."
                    );
                }
            }
            (FullResyncReason::Requested | FullResyncReason::ReplidMismatch, _) => {
                notice!(self, ctx, "Full resync requested by replica {replica}")
            }
        }
    }

    /// Propagates a write that is not tied to a slot (A.3).
    pub(crate) fn propagate(&mut self, ctx: &mut Ctx<'_>, args: impl Into<Arc<Args>>) {
        self.propagate_in(ctx, None, args);
    }

    /// Propagates a write to the replication stream, the append-only file and any running slot
    /// migration (A.3). A replica does not add the write to the stream, because it forwards its
    /// master's stream instead.
    pub(crate) fn propagate_in(
        &mut self,
        ctx: &mut Ctx<'_>,
        slot: Option<Slot>,
        args: impl Into<Arc<Args>>,
    ) {
        if !self.must_propagate() {
            return;
        }
        self.propagate_multi(ctx);

        let write = Write::new(args, slot).in_database(self.keys.selected());
        self.feed_migration(ctx, &write);
        if self.config.appendonly {
            self.server.storage.append_only_size.grow(&write, ctx.now.millis());
        }
        self.add_to_stream(ctx, StreamCommand::Write(write));
    }

    /// Propagates a command such as `PUBLISH` to the replicas but not to the append-only file.
    pub(crate) fn propagate_to_replicas(&mut self, ctx: &mut Ctx<'_>, args: impl Into<Arc<Args>>) {
        if self.replication.has_stream() {
            self.propagate_multi(ctx);
            self.add_to_stream(ctx, StreamCommand::write(args));
        }
    }

    fn propagate_multi(&mut self, ctx: &mut Ctx<'_>) {
        if self.replication.multi_state == MultiState::Begun {
            self.replication.multi_state = MultiState::Propagated;
            self.propagate(ctx, sim_core::args(["MULTI"]));
        }
    }

    /// Returns true if writes have to be propagated to a replication stream, an append-only file or
    /// a slot migration.
    pub(crate) fn must_propagate(&self) -> bool {
        self.replication.has_stream()
            || self.config.appendonly
            || self.slot_migration.is_exporting()
    }

    /// Appends a command to a master's stream, preceded by `SELECT` if necessary.
    fn add_to_stream(&mut self, ctx: &mut Ctx<'_>, command: StreamCommand) {
        let release = self.config.version.release();
        if !self.replication.has_stream() {
            // The offset also identifies the writes that WAITAOF waits for.
            if COUNTS_WRITES_WITHOUT_BACKLOG.is_in(release) && self.replication.master.is_none() {
                self.replication.history.offset += 1;
            }
            return;
        }

        let database = self.keys.selected();
        let history = &mut self.replication.history;
        if history.select_pending || history.selected != database {
            history.select_pending = false;
            history.selected = database;
            self.feed(ctx, StreamCommand::select(database).with_origin(release));
        }
        self.feed(ctx, command.with_origin(release));
    }

    /// Appends a command to the stream, and sends or buffers it for each replica.
    pub(crate) fn feed(&mut self, ctx: &mut Ctx<'_>, command: StreamCommand) {
        self.replication.history.feed(&command);
        if self.replication.master.is_none() {
            self.replication.last_feed_time = self.unix_now();
        }

        let end = self.replication.history.offset;
        for replica in &mut self.replication.replicas {
            replica.stream(ctx, &command, end);
        }
    }

    /// Returns the number of replicas that have acknowledged `offset`, for `WAIT`.
    pub(crate) fn count_acks(&self, offset: u64) -> i64 {
        self.replication.online().filter(|replica| replica.ack_offset >= offset).count() as i64
    }

    /// Sends `REPLCONF GETACK` for a shutdown or for clients blocked in `WAIT`. The request is
    /// postponed during a client pause, because the offset must not advance then (§0.2).
    pub(crate) fn request_acks(&mut self, ctx: &mut Ctx<'_>) {
        if self.clients_paused() {
            return;
        }
        self.replication.acks_wanted = false;
        if self.replication.master.is_none() {
            self.feed(ctx, StreamCommand::GetAck);
        }
    }

    /// Recounts the replicas whose last acknowledgement is within `min-replicas-max-lag`.
    pub(crate) fn count_good_replicas(&mut self) {
        self.clients.admission.is_stale = true;

        let now = self.unix_now();
        let max_lag = self.config.min_replicas_max_lag;
        let good = self.replication.online().filter(|replica| now - replica.ack_time <= max_lag);
        self.replication.good_replicas = good.count() as u32;
    }

    /// Returns true if writes must be rejected because of `min-replicas-to-write`.
    #[must_use]
    pub fn lacks_good_replicas(&self) -> bool {
        self.replication.master.is_none()
            && self.replication.good_replicas < self.config.required_replicas()
    }
}
