//! The destination's side of a Redis 8.4 migration. It opens two connections to the source, one for
//! the snapshot and one for concurrent writes, and takes over the slots once it has caught up. A
//! failed import is retried every second.

use std::sync::Arc;

use crate::Node;
use crate::effect::{Ctx, Effect, LinkId, LinkLoss};
use crate::slot_migration::report_milestone;
use crate::slot_migration::task::{SlotTask, TaskSide, TaskState, ranges};
use crate::table::PeerIx;
use crate::wire::migration::{MigrationId, SlotMessage, SlotSignal};
use sim_store::rules::Rule;
use sim_store::slot::SlotSet;

/// The number of cron runs between retries.
const RETRY_RUNS: u64 = 10;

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
        let source = self.migration_source(&slots, false)?;
        if source == self.bus.myself {
            return Err("this node is already the owner of the slot range".to_owned());
        }
        match self.slot_migration.task.as_ref().map(|task| task.state) {
            None => {}
            Some(TaskState::Failed) => self.cancel_migration(ctx, "new import requested"),
            Some(_) => return Err("another ASM task is already in progress".to_owned()),
        }
        let id = MigrationId::random(&mut self.replication.draws);
        let table = &self.bus.table;
        let ends = (table.node(source), table.node(self.bus.myself));
        let now = self.process.cached_time;
        self.begin_task(ctx, SlotTask::new(id, slots, TaskSide::Destination, ends, now));
        Ok(id)
    }

    /// Logs a new task and makes it the current one.
    pub(super) fn begin_task(&mut self, ctx: &mut Ctx<'_>, task: SlotTask) {
        let (source, destination) = (ctx.ids.id(task.source), ctx.ids.id(task.destination));
        let text = format!(
            "{} task {} created: src={source}, dest={destination}, slots={}",
            task.side.title(),
            task.id,
            ranges(&task.slots)
        );
        notice!(self, ctx, "{text}");
        report_milestone(ctx, task.state.name());
        self.slot_migration.task = Some(Box::new(task));
    }

    /// Validates a migration of `slots` and returns their owner. The slots must not overlap the
    /// current import. Set `is_planned` to skip that check when revalidating the current import.
    pub(super) fn migration_source(
        &self,
        slots: &SlotSet,
        is_planned: bool,
    ) -> Result<PeerIx, String> {
        let bus = &self.bus;
        if !bus.is_master() {
            return Err("slot migration not allowed on replica.".to_owned());
        }
        if !bus.slots.importing.is_empty() || !bus.slots.migrating.is_empty() {
            let text = "all slot states must be STABLE to start a slot migration task.";
            return Err(text.to_owned());
        }
        let planned = self
            .slot_migration
            .task
            .as_ref()
            .filter(|task| !is_planned && task.side == TaskSide::Destination);
        let mut source = None;
        for (first, last) in slots.runs() {
            if planned.is_some_and(|task| first.up_to(last).any(|slot| task.slots.contains(slot))) {
                return Err(format!("overlapping import exists for slot range: {first}-{last}"));
            }
            for ((first, _), owner) in bus.slots.parts((first, last)) {
                let owner = owner.ok_or_else(|| format!("slot has no owner: {first}"))?;
                if *source.get_or_insert(owner) != owner {
                    return Err("slots belong to different source nodes".to_owned());
                }
            }
        }
        source.ok_or_else(|| "no slots".to_owned())
    }

    /// Connects to the source, unless a pause or a pending trim delays the import.
    pub(super) fn start_import(&mut self, ctx: &mut Ctx<'_>) {
        let Some(task) = &self.slot_migration.task else { return };
        let (id, slots) = (task.id, task.slots.clone());
        self.trim_foreign(ctx, &slots);
        let waits_for_trim = slots.iter().any(|slot| self.slot_migration.is_trimming(slot));
        if self.clients_paused() || waits_for_trim {
            let why = match waits_for_trim {
                true => "trim in progress for some of the slots",
                false => "server paused",
            };
            if !std::mem::replace(&mut self.slot_migration.logged_wait, true) {
                let slots = ranges(&slots);
                warning!(
                    self,
                    ctx,
                    "Can not start import task {id} for slots: {slots} due to {why}"
                );
            }
            return;
        }
        self.slot_migration.logged_wait = false;
        let source = match self.migration_source(&slots, true) {
            Ok(source) if source == self.bus.myself => {
                return self.cancel_migration(ctx, "slots owned by myself now");
            }
            Ok(source) => source,
            Err(why) => return self.cancel_migration(ctx, &why),
        };
        self.dial_source(ctx, source);
    }

    fn dial_source(&mut self, ctx: &mut Ctx<'_>, source: PeerIx) {
        let (node, to) =
            (self.bus.table.node(source), ctx.ids.endpoint(self.bus.table.endpoint(source)));
        let (now, link) = (self.process.cached_time, ctx.out.new_link());
        let Some(task) = &mut self.slot_migration.task else { return };
        let (id, slots) = (task.id, ranges(&task.slots));
        let has_changed = std::mem::replace(&mut task.source, node) != node;
        if task.retries == 0 || has_changed {
            ctx.out.notice(task.notice(true));
        }
        task.enter(ctx, TaskState::Connecting);
        task.started = Some(now);
        task.main = Some(link);
        if has_changed {
            let new = ctx.ids.id(node);
            notice!(
                self,
                ctx,
                "Import task {id} source node changed: slots={slots}, new_source={new}"
            );
        }
        let address = format!("{}:{}", to.ip_text(), to.port);
        notice!(
            self,
            ctx,
            "Import task {id} started for slots: {slots}, source address: {address}"
        );
        self.propagate_task_state(ctx);
        ctx.out.effects.push(Effect::ReplConnect { link, to });
    }

    /// Starts the handshake on a newly established connection to the source.
    pub(super) fn reached_source(&mut self, ctx: &mut Ctx<'_>, link: LinkId) {
        let Some(task) = &mut self.slot_migration.task else { return };
        match task.channel == Some(link) {
            true => task.channel_state = TaskState::AuthReply,
            false => task.enter(ctx, TaskState::AuthReply),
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
        let Some(task) = self
            .slot_migration
            .task
            .as_mut()
            .filter(|task| task.main == Some(link) || task.channel == Some(link))
        else {
            return;
        };
        task.last_received = now;
        let on_channel = task.channel == Some(link);
        match message {
            SlotMessage::Fine(_) if on_channel => self.advance_rdb_handshake(ctx, link),
            SlotMessage::Fine(_) => self.advance_main_handshake(ctx, link),
            SlotMessage::Refused(error) => self.refused_by_source(ctx, on_channel, &error),
            SlotMessage::Keys(batch) => self.import_keys(ctx, link, &batch),
            SlotMessage::Signal(SlotSignal::SnapshotEnds) => self.finish_snapshot(ctx, link),
            SlotMessage::Write(write) if task.state == TaskState::WaitStreamEof => {
                task.applied += write.wire_bytes();
                self.apply_migrated(ctx, link, &write);
            }
            SlotMessage::Write(write) => task.buffer.push(write),
            SlotMessage::Signal(SlotSignal::StreamEnds)
                if task.state == TaskState::WaitStreamEof =>
            {
                notice!(
                    self,
                    ctx,
                    "CLUSTER SYNCSLOTS STREAM-EOF received when waiting for STREAM-EOF"
                );
                match self.config.version.has(Rule::ImportsComeFromOwners)
                    && !self.source_owns_slots()
                {
                    true => self.fail_migration(ctx, "Slots configuration updated"),
                    false => self.take_over_slots(ctx),
                }
            }
            _ => {}
        }
    }

    /// Returns true if the task's source still owns all of its slots.
    fn source_owns_slots(&self) -> bool {
        let Some(task) = &self.slot_migration.task else { return false };
        let owner = self.migration_source(&task.slots, true);
        owner.is_ok_and(|owner| self.bus.table.node(owner) == task.source)
    }

    /// Advances the main channel's handshake after a successful reply.
    fn advance_main_handshake(&mut self, ctx: &mut Ctx<'_>, link: LinkId) {
        let Some(task) = &mut self.slot_migration.task else { return };
        let (command, next, answer) = match task.state {
            TaskState::AuthReply => (
                "AUTH command",
                TaskState::HandshakeReply,
                SlotMessage::Introduce(task.destination),
            ),
            TaskState::HandshakeReply => (
                "SYNCSLOTS CONF command",
                TaskState::SyncslotsReply,
                SlotMessage::Sync {
                    id: task.id,
                    slots: Arc::new(task.slots.clone()),
                    to: task.destination,
                },
            ),
            TaskState::SyncslotsReply => return self.open_rdb_channel(ctx),
            _ => return,
        };
        task.enter(ctx, next);
        notice!(self, ctx, "Source node replied to {command}, syncslots can continue...");
        self.send_slot_message(ctx, link, answer);
    }

    /// Opens the RDB channel.
    fn open_rdb_channel(&mut self, ctx: &mut Ctx<'_>) {
        notice!(self, ctx, "Source node replied to SYNCSLOTS SYNC, syncslots can continue...");
        let Some(task) = &mut self.slot_migration.task else { return };
        task.enter(ctx, TaskState::InitRdbchannel);
        let source = task.source;
        let Some(peer) = self.bus.table.find(source) else {
            return self.fail_migration(ctx, "Main channel - Failed to sync with source node");
        };
        let (link, to) = (ctx.out.new_link(), ctx.ids.endpoint(self.bus.table.endpoint(peer)));
        task.channel = Some(link);
        task.channel_state = TaskState::Connecting;
        let text = format!(
            "RDB channel connection to source node {} established, waiting for AUTH reply...",
            ctx.ids.id(source)
        );
        notice!(self, ctx, "{text}");
        ctx.out.effects.push(Effect::ReplConnect { link, to });
    }

    /// Advances the RDB channel's handshake after a successful reply.
    fn advance_rdb_handshake(&mut self, ctx: &mut Ctx<'_>, link: LinkId) {
        let Some(task) = &mut self.slot_migration.task else { return };
        let id = task.id;
        if task.channel_state == TaskState::AuthReply {
            task.channel_state = TaskState::RdbchannelReply;
            notice!(
                self,
                ctx,
                "Source node replied to AUTH command, syncslots rdb channel operation can \
                 continue..."
            );
            return self.send_slot_message(ctx, link, SlotMessage::Channel(id));
        }
        task.channel_state = TaskState::RdbchannelTransfer;
        task.enter(ctx, TaskState::AccumulateBuffer);
        notice!(
            self,
            ctx,
            "Source node replied to SLOTSSNAPSHOT, syncing slots snapshot can continue..."
        );
    }

    fn refused_by_source(&mut self, ctx: &mut Ctx<'_>, on_channel: bool, error: &str) {
        let Some(task) = &self.slot_migration.task else { return };
        let state = if on_channel { task.channel_state } else { task.state };
        let command = match state {
            TaskState::AuthReply => "AUTH",
            TaskState::HandshakeReply => "CLUSTER SYNCSLOTS CONF",
            TaskState::RdbchannelReply => "CLUSTER SYNCSLOTS RDBCHANNEL",
            _ => "CLUSTER SYNCSLOTS SYNC",
        };
        let channel = match on_channel {
            true => "RDB channel - Failed to sync with the source node",
            false => "Main channel - Failed to sync with source node",
        };
        let why = format!("{channel}: Error reply to {command} from the source: -{error}");
        self.fail_migration(ctx, &why);
    }

    /// Closes the RDB channel once the whole snapshot has arrived.
    fn finish_snapshot(&mut self, ctx: &mut Ctx<'_>, link: LinkId) {
        let Some(task) = &mut self.slot_migration.task else { return };
        task.channel = None;
        task.channel_state = TaskState::Completed;
        task.enter(ctx, TaskState::ReadyToStream);
        ctx.out.effects.push(Effect::ReplClose(link));
        notice!(self, ctx, "RDB channel snapshot transfer completed for the import task.");
    }

    /// Applies the writes that were buffered during the snapshot transfer.
    pub(super) fn apply_buffer(&mut self, ctx: &mut Ctx<'_>) {
        let Some(task) = &mut self.slot_migration.task else { return };
        let Some(link) = task.main else { return };
        let writes = std::mem::take(&mut task.buffer);
        let bytes: u64 = writes.iter().map(|write| write.wire_bytes()).sum();
        notice!(
            self,
            ctx,
            "Starting to stream accumulated buffer for the import task ({bytes} bytes)"
        );
        for write in &writes {
            self.apply_migrated(ctx, link, write);
        }
        let Some(task) = &mut self.slot_migration.task else { return };
        task.applied = bytes;
        task.enter(ctx, TaskState::WaitStreamEof);
        notice!(
            self,
            ctx,
            "Successfully streamed accumulated buffer for the import task, applied offset: {bytes}"
        );
        self.send_slot_message(ctx, link, SlotMessage::Applied(bytes));
    }

    /// Fails the task after a connection to the source was refused or lost.
    pub(super) fn source_lost(&mut self, ctx: &mut Ctx<'_>, link: LinkId, loss: LinkLoss) {
        let Some(task) = &mut self.slot_migration.task else { return };
        let on_channel = task.channel == Some(link);
        match on_channel {
            true => task.channel = None,
            false => task.main = None,
        }
        let error = match loss {
            LinkLoss::Refused => "Connection refused",
            LinkLoss::Closed => "Success",
            LinkLoss::Reset => "Connection reset by peer",
        };
        let why = match (on_channel, task.state) {
            (true, TaskState::AccumulateBuffer) => "RDB channel - Connection is closed".to_owned(),
            (true, _) => format!("RDB channel - Failed to sync with the source node: {error}"),
            (false, TaskState::AccumulateBuffer) => format!("Main channel - Read error: {error}"),
            (false, TaskState::WaitStreamEof) => "Main channel - Connection is closed".to_owned(),
            (false, _) => format!("Main channel - Failed to sync with source node: {error}"),
        };
        self.fail_migration(ctx, &why);
    }

    /// Runs the periodic import tasks: retrying after a failure, acknowledging the applied offset
    /// and timing out an unresponsive source.
    pub(super) fn import_cron(&mut self, ctx: &mut Ctx<'_>) {
        let (now, timeout) = (self.unix_now(), self.config.repl_timeout);
        let Some(task) = &mut self.slot_migration.task else { return };
        let is_silent = now - task.last_received > timeout;
        match task.state {
            TaskState::Failed if self.bus.cron_iteration.is_multiple_of(RETRY_RUNS) => {
                **task = SlotTask::clone(task).retry();
                self.start_import(ctx);
            }
            TaskState::WaitStreamEof => {
                let (link, applied) = (task.main, task.applied);
                if let Some(link) = link {
                    self.send_slot_message(ctx, link, SlotMessage::Applied(applied));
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
