//! The master's side of a full resync: a child saves an RDB, which is sent to the waiting replicas
//! and followed by the stream (A.9).

use std::sync::Arc;

use crate::Node;
use crate::effect::{Ctx, Effect};
use crate::persistence::child::ChildTask;
use crate::replication::downstream::{DataSetTransfer, Replica, ReplicaStage};
use crate::wire::replication::{Position, ReplMessage};
use sim_store::keys::dump::{self, Dump, MIN_SCHEDULED_DURATION};
use sim_store::keys::rdb::RdbFormat;

impl Node {
    /// Starts a full resync, sharing the running background save if possible (A.9).
    pub(super) fn full_resync(&mut self, ctx: &mut Ctx<'_>, replica: Replica) {
        let (is_client, format) = (replica.is_client, self.format_for(&replica));
        self.replication.replicas.push(replica);
        self.begin_backlog(ctx);
        self.offer_rdb_channel(ctx);
        match self.server.storage.child.as_ref().map(|child| child.task) {
            Some(ChildTask::Save) => self.attach_to_save(ctx, format),
            Some(ChildTask::Stream | ChildTask::Slots) => notice!(
                self,
                ctx,
                "Current BGSAVE has socket target. Waiting for next BGSAVE for SYNC"
            ),
            _ if self.config.repl_diskless_sync
                && self.config.repl_diskless_sync_delay > 0
                && !is_client =>
            {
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
    /// the log. The RDB is actually sent on the main link, before the replication stream.
    fn offer_rdb_channel(&mut self, ctx: &mut Ctx<'_>) {
        let Some(replica) = self.replication.replicas.last() else { return };
        if !self.config.version.release().has_rdb_channel()
            || !self.config.repl_diskless_sync
            || replica.is_client
        {
            return;
        }
        replica.send(ctx, ReplMessage::Fine("RDBCHANNELSYNC"));
        for text in [
            format!(
                "Replica {replica} is capable of rdb channel synchronization, and partial sync isn't \
                 possible. Full sync will continue with dedicated rdb channel."
            ),
            format!("Replica {replica} asks for synchronization"),
            format!("Full resync requested by replica {replica} (rdb-channel)"),
        ] {
            notice!(self, ctx, "{text}");
        }
    }

    /// Creates the backlog and a new replication ID when the first replica connects.
    pub(crate) fn begin_backlog(&mut self, ctx: &mut Ctx<'_>) {
        let replication = &mut self.replication;
        if replication.replicas.len() > 1 || replication.history.backlog.is_some() {
            return;
        }
        replication.history.restart(&mut replication.draws);
        replication.history.ensure_backlog(self.config.repl_backlog_size);
        let history = &self.replication.history;
        notice!(
            self,
            ctx,
            "Replication backlog created, my new replication IDs are '{}' and '{}'",
            history.id,
            history.former_text()
        );
    }

    /// Attaches the newest replica to another replica's running save, if there is one.
    fn attach_to_save(&mut self, ctx: &mut Ctx<'_>, format: RdbFormat) {
        // A `SYNC` client can only share a save with other `SYNC` clients.
        let is_client = self.replication.replicas.last().is_some_and(|newest| newest.is_client);
        let earlier = self.replication.replicas.iter().find_map(|other| match other.stage {
            ReplicaStage::Saving(position) if other.is_client || !is_client => {
                Some((position, other.held_back.clone()))
            }
            _ => None,
        });
        match earlier.filter(|_| format == self.config.rdb_format()) {
            Some((position, held_back)) => {
                if let Some(replica) = self.replication.replicas.last_mut() {
                    replica.held_back = held_back;
                }
                let last = self.replication.replicas.len() - 1;
                self.announce_dump(ctx, last, position);
                notice!(self, ctx, "Waiting for end of BGSAVE for SYNC");
            }
            None => notice!(
                self,
                ctx,
                "Can't attach the replica to the current BGSAVE. Waiting for next BGSAVE for \
                 SYNC"
            ),
        }
    }

    /// Returns the format in which a replica receives the RDB.
    fn format_for(&self, replica: &Replica) -> RdbFormat {
        match replica.is_client {
            true => self.config.rdb_format(),
            false => RdbFormat::for_replica(self.config.version.release(), replica.release),
        }
    }

    /// Returns true if a replica is waiting for a save in the given format to start.
    fn awaits_save(&self, replica: &Replica, format: RdbFormat) -> bool {
        replica.stage == ReplicaStage::WaitSave && self.format_for(replica) == format
    }

    fn awaiting_save(&self, format: RdbFormat) -> impl Iterator<Item = &Replica> {
        self.replication.replicas.iter().filter(move |replica| self.awaits_save(replica, format))
    }

    /// Starts a save if replicas are waiting and no child is running
    /// (`shouldStartChildReplication`). A diskless sync first waits for more replicas, until
    /// `repl-diskless-sync-delay` or `repl-diskless-sync-max-replicas` is reached.
    pub(crate) fn start_pending_save(&mut self, ctx: &mut Ctx<'_>) {
        let mut replicas = self.replication.replicas.iter();
        let first = replicas.find(|replica| replica.stage == ReplicaStage::WaitSave);
        let (Some(first), None) = (first, &self.server.storage.child) else { return };
        let format = self.format_for(first);
        let limit = self.config.diskless_sync_max_replicas();
        if !self.config.repl_diskless_sync
            || limit.is_some_and(|limit| self.awaiting_save(format).count() >= limit)
            || self.unix_now() - first.requested_at >= self.config.repl_diskless_sync_delay
        {
            self.save_for_replicas(ctx, format);
        }
    }

    /// Starts a background save for the replicas that are waiting for an RDB in this format
    /// (`startBgsaveForReplication`).
    fn save_for_replicas(&mut self, ctx: &mut Ctx<'_>, format: RdbFormat) {
        // An older format is never written to disk. Clients that sent `SYNC` need a file.
        let streams = (self.config.repl_diskless_sync || format != self.config.rdb_format())
            && !self.awaiting_save(format).any(|replica| replica.is_client);
        let has_channel = streams && self.config.version.release().has_rdb_channel();
        let target = match streams {
            true if has_channel => "replicas sockets (rdb-channel)",
            true => "replicas sockets",
            false => "disk",
        };
        notice!(self, ctx, "Starting BGSAVE for SYNC with target: {target}");
        if has_channel {
            for replica in self.awaiting_save(format) {
                notice!(
                    self,
                    ctx,
                    "Starting to deliver RDB and replication stream to replica: {replica}"
                );
            }
        }
        if streams {
            self.stream_in_background(ctx, format);
        } else {
            self.save_in_background(ctx, false);
            self.server.storage.is_file_for_replicas = true;
        }
        let position = self.replication.history.position();
        for at in 0..self.replication.replicas.len() {
            if self.awaits_save(&self.replication.replicas[at], format) {
                self.announce_dump(ctx, at, position);
            }
        }
    }

    fn announce_dump(&mut self, ctx: &mut Ctx<'_>, at: usize, position: Position) {
        let replica = &mut self.replication.replicas[at];
        debug_assert_eq!(replica.stage, ReplicaStage::WaitSave, "the sync has already started");
        replica.stage = ReplicaStage::Saving(position);
        self.replication.history.select_pending = true;
        replica.send(ctx, ReplMessage::FullResync(position));
    }

    /// Disconnects the replicas that were waiting on a save that was killed, so that they retry.
    pub(crate) fn drop_replicas_without_dump(&mut self, ctx: &mut Ctx<'_>) {
        let waiting = |replica: &&Replica| matches!(replica.stage, ReplicaStage::Saving(_));
        let replicas = self.replication.replicas.iter().filter(waiting);
        for link in replicas.map(|replica| replica.link).collect::<Vec<_>>() {
            self.drop_replica(ctx, link);
            warning!(self, ctx, "SYNC failed. BGSAVE child returned an error");
        }
    }

    /// Starts sending a finished RDB to the replicas that are waiting for it.
    pub(crate) fn send_dump(&mut self, ctx: &mut Ctx<'_>, dump: &Arc<Dump>) {
        for at in 0..self.replication.replicas.len() {
            let replica = &mut self.replication.replicas[at];
            if matches!(replica.stage, ReplicaStage::Saving(_)) {
                replica.send(ctx, ReplMessage::DumpSize(dump.bytes()));
                replica.sending = Some(DataSetTransfer { dump: Arc::clone(dump), part: 0 });
                self.send_part(ctx, at);
            }
        }
    }

    /// Starts sending the next part of the RDB to a replica.
    fn send_part(&mut self, ctx: &mut Ctx<'_>, at: usize) {
        let replica = &mut self.replication.replicas[at];
        let Some(DataSetTransfer { dump, part }) = &replica.sending else { return };
        let takes = dump::handling_time(dump.part(*part).bytes);
        if takes < MIN_SCHEDULED_DURATION {
            return self.part_sent(ctx, at);
        }
        let number = self.replication.next_transfer();
        self.replication.replicas[at].stage = ReplicaStage::SendBulk(number);
        ctx.out.effects.push(Effect::Transfer { number, takes });
    }

    /// Handles the completion of one part of an RDB transfer.
    pub(super) fn transfer_done(&mut self, ctx: &mut Ctx<'_>, number: u32) {
        let mut replicas = self.replication.replicas.iter();
        if let Some(at) =
            replicas.position(|replica| replica.stage == ReplicaStage::SendBulk(number))
        {
            self.part_sent(ctx, at);
        } else {
            self.stream_next_part(ctx, number);
        }
    }

    fn part_sent(&mut self, ctx: &mut Ctx<'_>, at: usize) {
        let replica = &mut self.replication.replicas[at];
        let Some(DataSetTransfer { dump, part }) = replica.sending.take() else { return };
        replica.send(ctx, ReplMessage::DumpPart(Arc::clone(&dump), part));
        if dump.is_last(part) {
            self.put_online(ctx, at);
        } else {
            replica.sending = Some(DataSetTransfer { dump, part: part + 1 });
            self.send_part(ctx, at);
        }
    }

    /// Flushes the buffered stream to a replica that has received the RDB, and marks it as online.
    pub(super) fn put_online(&mut self, ctx: &mut Ctx<'_>, at: usize) {
        let unix_now = self.unix_now();
        let replica = &mut self.replication.replicas[at];
        for command in std::mem::take(&mut replica.held_back) {
            replica.send(ctx, ReplMessage::Command(command));
        }
        debug_assert_ne!(replica.stage, ReplicaStage::Online, "the sync has already ended");
        replica.stage = ReplicaStage::Online;
        replica.ack_time = unix_now;
        self.count_good_replicas();
        let replica = &self.replication.replicas[at];
        notice!(self, ctx, "Synchronization with replica {replica} succeeded");
    }
}
