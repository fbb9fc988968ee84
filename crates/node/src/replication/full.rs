//! The master's side of a full resync: a child saves an RDB, which is sent to the waiting replicas
//! and followed by the stream (A.9).

use std::sync::Arc;

use crate::Node;
use crate::effect::{Ctx, Effect, LinkId};
use crate::persistence::child::ChildTask;
use crate::replication::downstream::{DataSetTransfer, Replica, ReplicaStage};
use crate::replication::output_buffer::OutputBuffer;
use crate::wire::replication::{ReplMessage, ReplicationPosition, StreamCommand};
use sim_core::{ByRelease, Since};
use sim_store::keys::rdb::RdbFormat;
use sim_store::keys::{Dump, MIN_SCHEDULED_DURATION};

/// A replica with offset 0 counts as empty, so the master does not wait for its periodic PING.
const PINGS_AT_OFFSET_ZERO: Since = Since::valkey(9, 1);
const SYNC_METHOD: ByRelease<&str> = ByRelease("", &[(Since::valkey(8, 0), " using: normal sync")]);

impl Node {
    /// Starts a full resync, sharing the running background save if possible (A.9).
    pub(super) fn full_resync(&mut self, ctx: &mut Ctx<'_>, replica: Replica) {
        let format = self.rdb_format_for(&replica);
        // A diskless transfer cannot be joined once it has started, so it waits for more replicas.
        let is_delayed = self.config.repl_diskless_sync
            && self.config.repl_diskless_sync_delay > 0
            && !replica.is_client;

        self.replication.replicas.push(replica);
        self.begin_backlog(ctx);
        self.offer_rdb_channel(ctx);

        // If the save does not start here, `start_pending_save` starts it later.
        let running_child = self.server.storage.child.as_ref().map(|child| child.task);
        match running_child {
            Some(ChildTask::Save) => self.attach_to_save(ctx, format),
            Some(ChildTask::Stream | ChildTask::Slots) => notice!(
                self,
                ctx,
                "Current BGSAVE has socket target. Waiting for next BGSAVE for SYNC"
            ),
            None | Some(ChildTask::Rewrite) if is_delayed => {
                notice!(self, ctx, "Delay next BGSAVE for diskless SYNC");
            }
            None => self.save_for_replicas(ctx, format),
            Some(ChildTask::Rewrite) => notice!(
                self,
                ctx,
                "No BGSAVE in progress, but another BG operation is active. BGSAVE for \
                 replication delayed"
            ),
        }
    }

    /// Offers a separate RDB channel to the newest replica. The second connection appears only in
    /// the log. The parts of the RDB actually share the main link with the replication stream.
    fn offer_rdb_channel(&mut self, ctx: &mut Ctx<'_>) {
        let Some(replica) = self.replication.replicas.last() else { return };
        let release = self.config.version.release();
        if !release.has_rdb_channel() || !self.config.repl_diskless_sync || replica.is_client {
            return;
        }

        replica.send(ctx, ReplMessage::Status("RDBCHANNELSYNC"));
        notice!(
            self,
            ctx,
            "Replica {replica} is capable of rdb channel synchronization, and partial sync isn't \
             possible. Full sync will continue with dedicated rdb channel."
        );
        notice!(self, ctx, "Replica {replica} asks for synchronization");
        notice!(self, ctx, "Full resync requested by replica {replica} (rdb-channel)");
    }

    /// Creates the backlog and a new replication ID when the first replica connects.
    pub(crate) fn begin_backlog(&mut self, ctx: &mut Ctx<'_>) {
        let replication = &mut self.replication;
        if replication.replicas.len() > 1 || replication.history.backlog.is_some() {
            return;
        }
        replication.history.reset_replid(&mut replication.rng);
        replication.history.ensure_backlog(self.config.repl_backlog_size);
        let history = &self.replication.history;
        notice!(
            self,
            ctx,
            "Replication backlog created, my new replication IDs are '{}' and '{}'",
            history.id,
            history.replid2_text()
        );
    }

    /// Attaches the newest replica to another replica's running save, if there is one.
    fn attach_to_save(&mut self, ctx: &mut Ctx<'_>, format: RdbFormat) {
        let newest = self.replication.replicas.len() - 1;
        let Some((sibling, position)) =
            self.shareable_save(&self.replication.replicas[newest], format)
        else {
            notice!(
                self,
                ctx,
                "Can't attach the replica to the current BGSAVE. Waiting for next BGSAVE for SYNC"
            );
            return;
        };

        // The new replica also needs the commands that have been buffered since the fork.
        let output = sibling.output.clone();
        self.announce_full_resync(ctx, newest, position);
        self.replication.replicas[newest].output = output;
        notice!(self, ctx, "Waiting for end of BGSAVE for SYNC");
    }

    /// Finds a replica whose running save can also serve `new_replica`. Returns that replica and the
    /// replication position of the snapshot.
    fn shareable_save(
        &self,
        new_replica: &Replica,
        format: RdbFormat,
    ) -> Option<(&Replica, ReplicationPosition)> {
        // A file on disk always has this server's own format.
        if format != self.config.rdb_format() {
            return None;
        }

        for replica in &self.replication.replicas {
            // A `SYNC` client can only share a save with other `SYNC` clients.
            if new_replica.is_client && !replica.is_client {
                continue;
            }
            if let ReplicaStage::Saving(position) = replica.stage {
                return Some((replica, position));
            }
        }
        None
    }

    /// Returns the format in which a replica receives the RDB.
    fn rdb_format_for(&self, replica: &Replica) -> RdbFormat {
        if replica.is_client {
            self.config.rdb_format()
        } else {
            RdbFormat::for_replica(self.config.version.release(), replica.release)
        }
    }

    /// Returns true if a replica is waiting for a save in the given format to start.
    fn awaits_save(&self, replica: &Replica, format: RdbFormat) -> bool {
        replica.stage == ReplicaStage::WaitSave && self.rdb_format_for(replica) == format
    }

    fn replicas_awaiting_save(&self, format: RdbFormat) -> impl Iterator<Item = &Replica> {
        self.replication.replicas.iter().filter(move |replica| self.awaits_save(replica, format))
    }

    /// Starts a save if replicas are waiting and no child is running
    /// (`shouldStartChildReplication`). A diskless sync first waits for more replicas, until
    /// `repl-diskless-sync-delay` or `repl-diskless-sync-max-replicas` is reached.
    pub(crate) fn start_pending_save(&mut self, ctx: &mut Ctx<'_>) {
        if self.server.storage.child.is_some() {
            return;
        }
        let replicas = &self.replication.replicas;
        let Some(oldest) = replicas.iter().find(|replica| replica.stage == ReplicaStage::WaitSave)
        else {
            return;
        };
        let format = self.rdb_format_for(oldest);

        if self.config.repl_diskless_sync {
            let max_replicas = self.config.diskless_sync_max_replicas();
            let has_enough_replicas =
                max_replicas.is_some_and(|max| self.replicas_awaiting_save(format).count() >= max);
            let waited = self.unix_now() - oldest.requested_at;
            if !has_enough_replicas && waited < self.config.repl_diskless_sync_delay {
                return;
            }
        }

        self.save_for_replicas(ctx, format);
    }

    /// Starts a background save for the replicas that are waiting for an RDB in this format
    /// (`startBgsaveForReplication`).
    fn save_for_replicas(&mut self, ctx: &mut Ctx<'_>, format: RdbFormat) {
        // An older format is never written to disk. Clients that sent `SYNC` need a file.
        let prefers_diskless = self.config.repl_diskless_sync || format != self.config.rdb_format();
        let needs_file = self.replicas_awaiting_save(format).any(|replica| replica.is_client);

        if prefers_diskless && !needs_file {
            self.log_diskless_save(ctx, format);
            self.stream_in_background(ctx, format);
        } else {
            notice!(self, ctx, "Starting BGSAVE for SYNC with target: disk");
            self.save_in_background(ctx);
            self.server.storage.is_file_for_replicas = true;
        }

        let position = self.replication.history.position();
        for index in 0..self.replication.replicas.len() {
            if self.awaits_save(&self.replication.replicas[index], format) {
                self.announce_full_resync(ctx, index, position);
            }
        }
    }

    fn log_diskless_save(&self, ctx: &mut Ctx<'_>, format: RdbFormat) {
        if !self.config.version.release().has_rdb_channel() {
            let method = SYNC_METHOD.get(self.config.version.release());
            notice!(self, ctx, "Starting BGSAVE for SYNC with target: replicas sockets{method}");
            return;
        }

        notice!(self, ctx, "Starting BGSAVE for SYNC with target: replicas sockets (rdb-channel)");
        for replica in self.replicas_awaiting_save(format) {
            notice!(
                self,
                ctx,
                "Starting to deliver RDB and replication stream to replica: {replica}"
            );
        }
    }

    fn announce_full_resync(
        &mut self,
        ctx: &mut Ctx<'_>,
        index: usize,
        position: ReplicationPosition,
    ) {
        let output = OutputBuffer::from_snapshot(position.offset, self.replica_buffer_capacity());
        let is_long = self.has_long_resync();
        let replica = &mut self.replication.replicas[index];
        debug_assert_eq!(replica.stage, ReplicaStage::WaitSave, "the sync has already started");
        replica.output = output;
        replica.stage = ReplicaStage::Saving(position);
        self.replication.history.select_pending = true;
        replica.send(ctx, ReplMessage::FullResync { position, is_long });
    }

    /// Disconnects the replicas that were waiting on a save that was killed, so that they retry.
    pub(crate) fn drop_replicas_without_dump(&mut self, ctx: &mut Ctx<'_>) {
        for link in self.recipients_of_save() {
            self.drop_replica(ctx, link);
            warning!(self, ctx, "SYNC failed. BGSAVE child returned an error");
        }
    }

    /// Returns the links of the replicas for which the child is writing its RDB.
    pub(super) fn recipients_of_save(&self) -> Vec<LinkId> {
        let replicas = self.replication.replicas.iter();
        replicas.filter(|replica| replica.stage.is_saving()).map(|replica| replica.link).collect()
    }

    /// Starts sending a finished RDB to the replicas that are waiting for it.
    pub(crate) fn send_dump(&mut self, ctx: &mut Ctx<'_>, dump: &Arc<Dump>) {
        for index in 0..self.replication.replicas.len() {
            let replica = &mut self.replication.replicas[index];
            if replica.stage.is_saving() {
                replica.send(ctx, ReplMessage::RdbSize(dump.file_size()));
                replica.transfer = Some(DataSetTransfer { dump: Arc::clone(dump), part: 0 });
                self.send_part(ctx, index);
            }
        }
    }

    /// Starts sending the next part of the RDB to a replica.
    fn send_part(&mut self, ctx: &mut Ctx<'_>, index: usize) {
        let replica = &mut self.replication.replicas[index];
        let Some(DataSetTransfer { dump, part }) = &replica.transfer else { return };
        let duration = dump.ballast.time_to_send(dump.part_size(*part).bytes);
        if duration < MIN_SCHEDULED_DURATION {
            return self.part_sent(ctx, index);
        }
        let number = self.replication.next_transfer();
        self.replication.replicas[index].stage = ReplicaStage::SendBulk(number);
        ctx.out.effects.push(Effect::Transfer { number, duration });
    }

    /// Handles the completion of one part of an RDB transfer.
    pub(super) fn transfer_done(&mut self, ctx: &mut Ctx<'_>, number: u32) {
        let stage = ReplicaStage::SendBulk(number);
        match self.replication.replicas.iter().position(|replica| replica.stage == stage) {
            Some(index) => self.part_sent(ctx, index),
            // A diskless transfer belongs to no single replica.
            None => self.stream_next_part(ctx, number),
        }
    }

    fn part_sent(&mut self, ctx: &mut Ctx<'_>, index: usize) {
        let replica = &mut self.replication.replicas[index];
        let Some(DataSetTransfer { dump, part }) = replica.transfer.take() else { return };
        replica.send(ctx, ReplMessage::RdbChunk(Arc::clone(&dump), part));
        if dump.is_last(part) {
            self.put_online(ctx, index);
        } else {
            replica.transfer = Some(DataSetTransfer { dump, part: part + 1 });
            self.send_part(ctx, index);
        }
    }

    /// Flushes the buffered stream to a replica that has received the RDB, and marks it as online.
    pub(super) fn put_online(&mut self, ctx: &mut Ctx<'_>, index: usize) {
        let unix_now = self.unix_now();
        let replica = &mut self.replication.replicas[index];
        for command in std::mem::take(&mut replica.output.held) {
            replica.send(ctx, ReplMessage::Command(command));
        }
        debug_assert_ne!(replica.stage, ReplicaStage::Online, "the sync has already ended");
        replica.stage = ReplicaStage::Online;
        replica.ack_time = unix_now;
        self.count_good_replicas();
        let replica = &self.replication.replicas[index];
        notice!(self, ctx, "Synchronization with replica {replica} succeeded");

        if self.replication.history.offset == 0
            && self.replication.master.is_none()
            && PINGS_AT_OFFSET_ZERO.is_in(self.config.version.release())
        {
            self.feed(ctx, StreamCommand::Ping);
        }
    }
}
