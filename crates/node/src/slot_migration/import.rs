//! The destination's side of a Redis 8.4 migration. It opens two connections to the source, one for
//! the snapshot and one for concurrent writes, and takes over the slots once it has caught up. A
//! failed import is retried every second.

use std::sync::Arc;

use crate::Node;
use crate::effect::{Ctx, Effect, LinkId, LinkLoss};
use crate::slot_migration::task::{SlotTask, TaskSide, TaskState, format_ranges};
use crate::slot_migration::{MigrationEvent, report_milestone};
use crate::table::PeerIx;
use crate::wire::migration::{MigrationId, SlotMessage, SlotSignal};
use sim_core::{Rule, SlotSet};

/// The number of cron runs between retries.
const RETRY_INTERVAL_TICKS: u64 = 10;

impl Node {
    /// Handles `CLUSTER MIGRATION IMPORT` by creating an import task, and returns its ID.
    ///
    /// # Errors
    /// Returns the error text if the slots cannot be imported.
    pub(crate) fn import_slots(
        &mut self,
        ctx: &mut Ctx<'_>,
        slots: SlotSet,
    ) -> Result<MigrationId, String> {
        let owner = self.source_of_new_migration(&slots)?;
        if owner == self.bus.myself {
            return Err("this node is already the owner of the slot range".to_owned());
        }

        // There is at most one task. A new one can only replace a task that has failed.
        if let Some(previous) = &self.slot_migration.task {
            if previous.state != TaskState::Failed {
                return Err("another ASM task is already in progress".to_owned());
            }
            self.cancel_migration(ctx, "new import requested");
        }

        let id = MigrationId::random(&mut self.replication.rng);
        let source = self.bus.table.node(owner);
        let destination = self.bus.table.node(self.bus.myself);
        let now = self.process.cached_time;
        let task = SlotTask::new(id, slots, TaskSide::Destination, source, destination, now);
        self.begin_task(ctx, task);
        Ok(id)
    }

    /// Logs a new task and makes it the current one.
    pub(super) fn begin_task(&mut self, ctx: &mut Ctx<'_>, task: SlotTask) {
        let source = ctx.ids.id(task.source);
        let destination = ctx.ids.id(task.destination);
        let text = format!(
            "{} task {} created: src={source}, dest={destination}, slots={}",
            task.side.log_prefix(),
            task.id,
            format_ranges(&task.slots)
        );
        notice!(self, ctx, "{text}");
        report_milestone(ctx, task.state.name());
        self.slot_migration.task = Some(Box::new(task));
    }

    /// Validates a new migration of `slots` and returns their owner.
    pub(super) fn source_of_new_migration(&self, slots: &SlotSet) -> Result<PeerIx, String> {
        let task = self.slot_migration.task.as_deref();
        let current_import = task.filter(|task| task.side == TaskSide::Destination);
        self.migration_source(slots, current_import)
    }

    /// Validates a migration of `slots` and returns their owner. The slots must all have the same
    /// owner, and must not overlap those of `other_import`.
    fn migration_source(
        &self,
        slots: &SlotSet,
        other_import: Option<&SlotTask>,
    ) -> Result<PeerIx, String> {
        let bus = &self.bus;
        if !bus.is_master() {
            return Err("slot migration not allowed on replica.".to_owned());
        }
        if !bus.slots.importing.is_empty() || !bus.slots.migrating.is_empty() {
            let text = "all slot states must be STABLE to start a slot migration task.";
            return Err(text.to_owned());
        }

        let mut source = None;
        for (first, last) in slots.runs() {
            if let Some(import) = other_import
                && first.up_to(last).any(|slot| import.slots.contains(slot))
            {
                return Err(format!("overlapping import exists for slot range: {first}-{last}"));
            }

            // The range is split into parts that each have one owner.
            for ((part_start, _), owner) in bus.slots.split_by_owner((first, last)) {
                if owner.is_none() {
                    return Err(format!("slot has no owner: {part_start}"));
                }
                if source.is_some() && source != owner {
                    return Err("slots belong to different source nodes".to_owned());
                }
                source = owner;
            }
        }
        source.ok_or_else(|| "no slots".to_owned())
    }

    /// Connects to the source, unless a pause or a pending trim delays the import.
    pub(super) fn start_import(&mut self, ctx: &mut Ctx<'_>) {
        let Some(task) = &self.slot_migration.task else { return };
        let id = task.id;
        let slots = task.slots.clone();

        // Leftover keys in these slots have to be deleted before new ones arrive.
        self.trim_unowned_slots(ctx, &slots);
        if let Some(reason) = self.import_delay_reason(&slots) {
            if !self.slot_migration.has_logged_delay {
                self.slot_migration.has_logged_delay = true;
                let slots = format_ranges(&slots);
                warning!(
                    self,
                    ctx,
                    "Can not start import task {id} for slots: {slots} due to {reason}"
                );
            }
            return;
        }
        self.slot_migration.has_logged_delay = false;

        // The owner may have changed since the task was created.
        match self.migration_source(&slots, None) {
            Ok(source) if source == self.bus.myself => {
                self.cancel_migration(ctx, "slots owned by myself now");
            }
            Ok(source) => self.connect_to_source(ctx, source),
            Err(reason) => self.cancel_migration(ctx, &reason),
        }
    }

    /// Returns the reason why an import of `slots` cannot start yet, if there is one.
    fn import_delay_reason(&mut self, slots: &SlotSet) -> Option<&'static str> {
        let is_paused = self.clients_paused();
        if slots.iter().any(|slot| self.slot_migration.is_trimming(slot)) {
            Some("trim in progress for some of the slots")
        } else if is_paused {
            Some("server paused")
        } else {
            None
        }
    }

    /// Opens the main connection to the current owner of the task's slots.
    fn connect_to_source(&mut self, ctx: &mut Ctx<'_>, owner: PeerIx) {
        let source = self.bus.table.node(owner);
        let endpoint = ctx.ids.endpoint(self.bus.table.endpoint(owner));
        let link = ctx.out.new_link();
        let Some(task) = &mut self.slot_migration.task else { return };

        // Observers are not notified of a retry, unless it has a different source.
        let has_new_source = task.source != source;
        task.source = source;
        if task.retries == 0 || has_new_source {
            ctx.out.notice(task.notice(MigrationEvent::Started));
        }

        task.set_state(ctx, TaskState::Connecting);
        task.started = Some(self.process.cached_time);
        task.main_link = Some(link);

        let id = task.id;
        let slots = format_ranges(&task.slots);
        if has_new_source {
            let source_id = ctx.ids.id(source);
            notice!(
                self,
                ctx,
                "Import task {id} source node changed: slots={slots}, new_source={source_id}"
            );
        }
        let address = format!("{}:{}", endpoint.ip_text(), endpoint.port);
        notice!(
            self,
            ctx,
            "Import task {id} started for slots: {slots}, source address: {address}"
        );

        self.propagate_task_state(ctx);
        ctx.out.effects.push(Effect::ReplConnect { link, to: endpoint });
    }

    /// Starts the handshake on a newly established connection to the source.
    pub(super) fn handle_source_connected(&mut self, ctx: &mut Ctx<'_>, link: LinkId) {
        let Some(task) = &mut self.slot_migration.task else { return };
        if task.rdb_link == Some(link) {
            task.channel_state = TaskState::AuthReply;
        } else {
            task.set_state(ctx, TaskState::AuthReply);
        }
        self.send_slot_message(ctx, link, SlotMessage::Auth);
    }

    /// Handles a message from the source on either connection.
    pub(super) fn handle_source_message(
        &mut self,
        ctx: &mut Ctx<'_>,
        link: LinkId,
        message: SlotMessage,
    ) {
        let now = self.unix_now();
        let Some(task) = &mut self.slot_migration.task else { return };
        if !task.has_link(link) {
            return;
        }
        task.last_received = now;

        let on_rdb_channel = task.rdb_link == Some(link);
        let has_caught_up = task.state == TaskState::WaitStreamEof;
        match message {
            // Replies during the handshakes.
            SlotMessage::Status(_) if on_rdb_channel => self.advance_rdb_handshake(ctx, link),
            SlotMessage::Status(_) => self.advance_main_handshake(ctx, link),
            SlotMessage::Error(error) => self.handle_source_error(ctx, on_rdb_channel, &error),

            // The snapshot.
            SlotMessage::Keys(batch) => self.import_keys(ctx, link, &batch),
            SlotMessage::Signal(SlotSignal::SnapshotEof) => self.finish_snapshot(ctx, link),

            // The stream of writes, which is buffered until the snapshot has been applied.
            SlotMessage::Write(write) if has_caught_up => {
                task.applied += write.wire_bytes();
                self.apply_migrated(ctx, link, &write);
            }
            SlotMessage::Write(write) => task.buffer.push(write),
            SlotMessage::Signal(SlotSignal::StreamEof) if has_caught_up => {
                self.handle_stream_eof(ctx)
            }
            _ => {}
        }
    }

    fn handle_stream_eof(&mut self, ctx: &mut Ctx<'_>) {
        notice!(self, ctx, "CLUSTER SYNCSLOTS STREAM-EOF received when waiting for STREAM-EOF");
        if self.config.version.has(Rule::AbortImportOnSourceFailover) && !self.source_owns_slots() {
            self.fail_migration(ctx, "Slots configuration updated");
        } else {
            self.take_over_slots(ctx);
        }
    }

    /// Returns true if the task's source still owns all of its slots.
    fn source_owns_slots(&self) -> bool {
        let Some(task) = &self.slot_migration.task else { return false };
        let owner = self.migration_source(&task.slots, None);
        owner.is_ok_and(|owner| self.bus.table.node(owner) == task.source)
    }

    /// Advances the main channel's handshake after a successful reply.
    fn advance_main_handshake(&mut self, ctx: &mut Ctx<'_>, link: LinkId) {
        let Some(task) = &mut self.slot_migration.task else { return };

        match task.state {
            TaskState::AuthReply => {
                task.set_state(ctx, TaskState::HandshakeReply);
                let request = SlotMessage::NodeId(task.destination);
                self.log_source_reply(ctx, "AUTH command");
                self.send_slot_message(ctx, link, request);
            }
            TaskState::HandshakeReply => {
                task.set_state(ctx, TaskState::SyncslotsReply);
                let slots = Arc::new(task.slots.clone());
                let request = SlotMessage::Sync { id: task.id, slots, to: task.destination };
                self.log_source_reply(ctx, "SYNCSLOTS CONF command");
                self.send_slot_message(ctx, link, request);
            }
            TaskState::SyncslotsReply => {
                self.log_source_reply(ctx, "SYNCSLOTS SYNC");
                self.open_rdb_channel(ctx);
            }
            _ => {}
        }
    }

    fn log_source_reply(&self, ctx: &mut Ctx<'_>, command: &str) {
        notice!(self, ctx, "Source node replied to {command}, syncslots can continue...");
    }

    /// Opens the second connection to the source, which carries the snapshot.
    fn open_rdb_channel(&mut self, ctx: &mut Ctx<'_>) {
        let Some(task) = &mut self.slot_migration.task else { return };
        task.set_state(ctx, TaskState::InitRdbchannel);
        let Some(peer) = self.bus.table.find(task.source) else {
            self.fail_migration(ctx, "Main channel - Failed to sync with source node");
            return;
        };

        let link = ctx.out.new_link();
        task.rdb_link = Some(link);
        task.channel_state = TaskState::Connecting;

        let source = ctx.ids.id(task.source);
        notice!(
            self,
            ctx,
            "RDB channel connection to source node {source} established, waiting for AUTH reply..."
        );
        let endpoint = ctx.ids.endpoint(self.bus.table.endpoint(peer));
        ctx.out.effects.push(Effect::ReplConnect { link, to: endpoint });
    }

    /// Advances the RDB channel's handshake after a successful reply.
    fn advance_rdb_handshake(&mut self, ctx: &mut Ctx<'_>, link: LinkId) {
        let Some(task) = &mut self.slot_migration.task else { return };

        if task.channel_state == TaskState::AuthReply {
            // The channel is authenticated, so request the snapshot.
            task.channel_state = TaskState::RdbchannelReply;
            let request = SlotMessage::RdbChannel(task.id);
            notice!(
                self,
                ctx,
                "Source node replied to AUTH command, syncslots rdb channel operation can \
                 continue..."
            );
            self.send_slot_message(ctx, link, request);
        } else {
            // The snapshot follows. Writes on the main channel are buffered in the meantime.
            task.channel_state = TaskState::RdbchannelTransfer;
            task.set_state(ctx, TaskState::AccumulateBuffer);
            notice!(
                self,
                ctx,
                "Source node replied to SLOTSSNAPSHOT, syncing slots snapshot can continue..."
            );
        }
    }

    fn handle_source_error(&mut self, ctx: &mut Ctx<'_>, on_channel: bool, error: &str) {
        let Some(task) = &self.slot_migration.task else { return };
        let state = if on_channel { task.channel_state } else { task.state };
        let command = match state {
            TaskState::AuthReply => "AUTH",
            TaskState::HandshakeReply => "CLUSTER SYNCSLOTS CONF",
            TaskState::RdbchannelReply => "CLUSTER SYNCSLOTS RDBCHANNEL",
            _ => "CLUSTER SYNCSLOTS SYNC",
        };

        let channel = if on_channel {
            "RDB channel - Failed to sync with the source node"
        } else {
            "Main channel - Failed to sync with source node"
        };
        let reason = format!("{channel}: Error reply to {command} from the source: -{error}");
        self.fail_migration(ctx, &reason);
    }

    /// Closes the RDB channel once the whole snapshot has arrived.
    fn finish_snapshot(&mut self, ctx: &mut Ctx<'_>, link: LinkId) {
        let Some(task) = &mut self.slot_migration.task else { return };
        task.rdb_link = None;
        task.channel_state = TaskState::Completed;
        task.set_state(ctx, TaskState::ReadyToStream);
        ctx.out.effects.push(Effect::ReplClose(link));
        notice!(self, ctx, "RDB channel snapshot transfer completed for the import task.");
    }

    /// Applies the writes that were buffered during the snapshot transfer.
    pub(super) fn apply_buffer(&mut self, ctx: &mut Ctx<'_>) {
        let Some(task) = &mut self.slot_migration.task else { return };
        let Some(link) = task.main_link else { return };

        let writes = std::mem::take(&mut task.buffer);
        let bytes: u64 = writes.iter().map(|write| write.wire_bytes()).sum();
        notice!(
            self,
            ctx,
            "Starting to stream accumulated buffer for the import task ({bytes} bytes)"
        );
        for write in &writes {
            self.apply_migrated(ctx, link, write);
            // A refused write may end the import.
            if !self.slot_migration.has_link(link) {
                return;
            }
        }

        // Report the offset, from which the source decides when to start the handoff.
        let Some(task) = &mut self.slot_migration.task else { return };
        task.applied = bytes;
        task.set_state(ctx, TaskState::WaitStreamEof);
        notice!(
            self,
            ctx,
            "Successfully streamed accumulated buffer for the import task, applied offset: {bytes}"
        );
        self.send_slot_message(ctx, link, SlotMessage::Ack(bytes));
    }

    /// Fails the task after a connection to the source was refused or lost.
    pub(super) fn source_lost(&mut self, ctx: &mut Ctx<'_>, link: LinkId, loss: LinkLoss) {
        let Some(task) = &mut self.slot_migration.task else { return };
        let error = match loss {
            LinkLoss::Refused => "Connection refused",
            // A clean close does not set `errno`.
            LinkLoss::Closed => "Success",
            LinkLoss::Reset => "Connection reset by peer",
        };

        let reason = if task.rdb_link == Some(link) {
            task.rdb_link = None;
            match task.state {
                TaskState::AccumulateBuffer => "RDB channel - Connection is closed".to_owned(),
                _ => format!("RDB channel - Failed to sync with the source node: {error}"),
            }
        } else {
            task.main_link = None;
            match task.state {
                TaskState::AccumulateBuffer => format!("Main channel - Read error: {error}"),
                TaskState::WaitStreamEof => "Main channel - Connection is closed".to_owned(),
                _ => format!("Main channel - Failed to sync with source node: {error}"),
            }
        };
        self.fail_migration(ctx, &reason);
    }

    /// Runs the periodic import tasks: retrying after a failure, acknowledging the applied offset
    /// and timing out an unresponsive source.
    pub(super) fn import_cron(&mut self, ctx: &mut Ctx<'_>) {
        let Some(task) = self.slot_migration.task.as_deref() else { return };
        let is_silent = self.unix_now() - task.last_received > self.config.repl_timeout;
        let is_retry_due = self.bus.cron_iteration.is_multiple_of(RETRY_INTERVAL_TICKS);
        let would_be_refused =
            self.config.version.has(Rule::FailImportOnRefusedWrite) && self.lacks_good_replicas();

        match task.state {
            TaskState::Failed if is_retry_due && !would_be_refused => {
                self.slot_migration.task = Some(Box::new(task.clone().retry()));
                self.start_import(ctx);
            }
            TaskState::WaitStreamEof => {
                if let Some(link) = task.main_link {
                    self.send_slot_message(ctx, link, SlotMessage::Ack(task.applied));
                }
                if is_silent {
                    self.fail_migration(ctx, "Main channel - Connection timeout");
                }
            }
            TaskState::AccumulateBuffer if is_silent => {
                self.fail_migration(ctx, "RDB channel - Connection timeout");
            }
            _ => {}
        }
    }
}
