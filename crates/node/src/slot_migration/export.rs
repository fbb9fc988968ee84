//! The source's side of a Redis 8.4 migration. It sends a snapshot from a child, streams the writes
//! made in the meantime, and pauses writes for the handoff.

use crate::Node;
use crate::clients::command::LOADING;
use crate::effect::{Ctx, LinkId};
use crate::slot_migration::task::{SlotTask, TaskSide, TaskState, ranges};
use crate::wire::migration::{MigrationId, SlotMessage, SlotSignal};
use crate::wire::replication::Write;
use sim_store::id::NodeIx;
use sim_store::slot::{Slot, SlotSet};
use sim_store::time::Millis;

impl Node {
    /// Handles a message from the destination.
    pub(super) fn handle_destination_message(
        &mut self,
        ctx: &mut Ctx<'_>,
        link: LinkId,
        message: SlotMessage,
    ) {
        let answer = match message {
            SlotMessage::Auth => Ok("OK"),
            SlotMessage::Applied(offset) => return self.destination_applied(ctx, link, offset),
            _ if self.is_loading() => Err(LOADING.to_owned()),
            SlotMessage::Introduce(node) => match self.bus.table.find(node) {
                Some(_) => Ok("OK"),
                None => Err(format!("ERR Node {} not found in cluster", ctx.ids.id(node))),
            },
            SlotMessage::Sync { id, slots, to } => self
                .begin_export(ctx, link, id, &slots, to)
                .map(|()| "RDBCHANNELSYNCSLOTS")
                .map_err(|why| format!("ERR {why}")),
            SlotMessage::Channel(id) => match self.accept_rdb_channel(ctx, link, id) {
                Ok(()) => return,
                Err(why) => Err(format!("ERR {why}")),
            },
            _ => return,
        };
        self.send_slot_message(
            ctx,
            link,
            match answer {
                Ok(text) => SlotMessage::Fine(text),
                Err(error) => SlotMessage::Refused(error),
            },
        );
    }

    /// Starts an export at the destination's request, or retries one that failed.
    fn begin_export(
        &mut self,
        ctx: &mut Ctx<'_>,
        link: LinkId,
        id: MigrationId,
        slots: &SlotSet,
        to: NodeIx,
    ) -> Result<(), String> {
        let me = self.bus.myself;
        if self.migration_source(slots, false)? != me {
            return Err("This node is not the owner of the slots".to_owned());
        }
        let destination = self.bus.table.find(to);
        let Some(peer) = destination.filter(|&ix| self.bus.table.flags(ix).is_master()) else {
            return Err(format!("Destination node {} is not a master", ctx.ids.id(to)));
        };
        if slots.iter().any(|slot| self.slot_migration.is_trimming(slot)) {
            return Err("Trim job in progress for the slots".to_owned());
        }
        let now = self.process.cached_time;
        let ends = (self.bus.table.node(me), to);
        let fresh = SlotTask::new(id, slots.clone(), TaskSide::Source, ends, now);
        let task = match self.slot_migration.task.as_deref() {
            None => fresh,
            Some(old) if old.state != TaskState::Failed => {
                return Err("Another ASM task is already in progress".to_owned());
            }
            Some(old) if (old.id, &old.slots, old.destination) == (id, slots, to) => {
                old.clone().retry()
            }
            Some(_) => {
                self.cancel_migration(ctx, "new migration requested");
                fresh
            }
        };
        self.begin_backlog(ctx);
        let started = task.started.or(Some(now));
        let task = SlotTask {
            started,
            state: TaskState::WaitRdbchannel,
            main: Some(link),
            last_received: now.0 / 1_000,
            ..task
        };
        self.begin_task(ctx, task);
        let to = ctx.ids.endpoint(self.bus.table.endpoint(peer));
        let keys: usize = slots.iter().map(|slot| self.keys.count_in_slot(slot)).sum();
        let text = format!(
            "Migrate task {id} started for slots: {}, destination address: {}:{}, (number of keys at \
             start: {keys})",
            ranges(slots),
            to.ip_text(),
            to.port
        );
        notice!(self, ctx, "{text}");
        self.propagate_task_state(ctx);
        Ok(())
    }

    /// Accepts the RDB channel and starts sending the snapshot on it.
    fn accept_rdb_channel(
        &mut self,
        ctx: &mut Ctx<'_>,
        link: LinkId,
        id: MigrationId,
    ) -> Result<(), &'static str> {
        let task = self.slot_migration.task.as_mut().ok_or("No slot migration task in progress")?;
        if (task.side, task.state, task.id) != (TaskSide::Source, TaskState::WaitRdbchannel, id) {
            return Err("Another migration task is already in progress");
        }
        task.channel = Some(link);
        task.channel_state = TaskState::WaitBgsaveStart;
        task.enter(ctx, TaskState::WaitBgsaveStart);
        if self.server.storage.child.is_some() {
            notice!(self, ctx, "BGSAVE for slots snapshot sync delayed");
        }
        self.start_sending_keys(ctx);
        Ok(())
    }

    /// Forks the snapshot child if the task is waiting for it and no other child is running.
    fn start_sending_keys(&mut self, ctx: &mut Ctx<'_>) {
        let Some(task) = &mut self.slot_migration.task else { return };
        let Some(link) = task.channel.filter(|_| task.state == TaskState::WaitBgsaveStart) else {
            return;
        };
        if self.server.storage.child.is_some() {
            return;
        }
        task.enter(ctx, TaskState::SendBulkAndStream);
        task.channel_state = TaskState::RdbchannelTransfer;
        let slots = task.slots.clone();
        const TARGET: &str = "slot migration destination socket";
        notice!(self, ctx, "Starting BGSAVE for SYNC with target: {TARGET} (rdb-channel)");
        self.send_slot_message(ctx, link, SlotMessage::Fine("SLOTSSNAPSHOT"));
        let pid = self.send_keys(ctx, link, &slots);
        notice!(self, ctx, "Background RDB transfer started by pid {pid} to {TARGET}");
    }

    /// Handles the exit of the snapshot child. The destination may already have received the whole
    /// snapshot.
    pub(super) fn keys_are_sent(&mut self, ctx: &mut Ctx<'_>, all: bool) {
        if !all {
            return warning!(self, ctx, "Background transfer error");
        }
        notice!(self, ctx, "Background RDB transfer terminated with success");
        let now = self.unix_now();
        if let Some(task) = &mut self.slot_migration.task
            && task.state == TaskState::SendBulkAndStream
        {
            task.enter(ctx, TaskState::SendStream);
            task.channel_state = TaskState::Completed;
            task.last_received = now;
            notice!(self, ctx, "Streamed slots snapshot transfer succeeded");
        }
    }

    /// Forwards a write to the destination if its slot is being exported.
    pub(crate) fn feed_migration(&mut self, ctx: &mut Ctx<'_>, write: &Write) {
        let Some(slot) = write.slot().or_else(|| slot_of(write)) else { return };
        self.feed_jobs(ctx, slot, write);
        let Some(task) = &mut self.slot_migration.task else { return };
        let is_sent = task.side == TaskSide::Source
            && matches!(task.state, TaskState::SendBulkAndStream | TaskState::SendStream);
        let Some(link) = task.main.filter(|_| is_sent && task.slots.contains(slot)) else { return };
        task.sent += write.wire_bytes();
        self.send_slot_message(ctx, link, SlotMessage::Write(write.clone()));
    }

    /// Records the destination's applied offset, and pauses writes for the handoff once the lag is
    /// small enough.
    pub(super) fn destination_applied(&mut self, ctx: &mut Ctx<'_>, link: LinkId, offset: u64) {
        let now = self.unix_now();
        let max_lag = self.config.slot_handoff_max_lag();
        let Some(task) = self.slot_migration.task.as_mut().filter(|task| task.main == Some(link))
        else {
            return;
        };
        task.last_received = now;
        task.applied = task.applied.max(offset);
        let lag = task.sent - task.applied.min(task.sent);
        let streams = matches!(task.state, TaskState::SendBulkAndStream | TaskState::SendStream);
        if !streams || lag > max_lag {
            return;
        }
        task.enter(ctx, TaskState::Handoff);
        task.paused = Some(self.process.cached_time);
        let (id, slots) = (task.id, ranges(&task.slots));
        self.clients.paused_for_migration = true;
        notice!(
            self,
            ctx,
            "The applied offset lag {lag} is less than the threshold {max_lag}, pausing writes for slot \
             handoff"
        );
        notice!(self, ctx, "Migrate task {id} preparing to handoff for slots: {slots}");
    }

    /// Sends `STREAM-EOF` once writes are paused, which lets the destination take over the slots.
    pub(super) fn end_stream(&mut self, ctx: &mut Ctx<'_>) {
        let Some(task) = &mut self.slot_migration.task else { return };
        // The destination will now close both connections, and this must not be treated as an
        // error.
        let Some(link) = task.main.take() else { return };
        task.channel = None;
        task.channel_state = TaskState::Completed;
        task.enter(ctx, TaskState::StreamEof);
        notice!(
            self,
            ctx,
            "Slot migration command stream drained, sending STREAM-EOF to the destination"
        );
        self.signal_slots(ctx, link, SlotSignal::StreamEnds);
    }

    /// Handles a connection closed by the destination. This is expected on the RDB channel once the
    /// snapshot is complete.
    pub(super) fn destination_lost(&mut self, ctx: &mut Ctx<'_>, link: LinkId) {
        let Some(task) = &mut self.slot_migration.task else { return };
        if task.channel == Some(link) {
            task.channel = None;
            task.channel_state = TaskState::Completed;
            if self.slot_migration.has_keys_to_send() {
                self.stop_sending_keys();
            }
            return;
        }
        self.fail_migration(ctx, "Main and RDB channel clients are disconnected.");
    }

    /// Starts the snapshot if it was delayed. Fails the task if the destination has stopped
    /// responding or the handoff has timed out.
    pub(super) fn export_cron(&mut self, ctx: &mut Ctx<'_>) {
        self.start_sending_keys(ctx);
        let (now, unix_now) = (self.process.cached_time, self.unix_now());
        let limit = self.config.slot_write_pause_timeout();
        let Some(task) = &self.slot_migration.task else { return };
        let waits = task.paused.map_or(Millis(0), |paused| now - paused);
        match task.state {
            TaskState::SendStream if unix_now - task.last_received > self.config.repl_timeout => {
                self.fail_migration(ctx, "Main channel - Connection timeout");
            }
            TaskState::Handoff | TaskState::StreamEof if waits >= limit => {
                let why = format!(
                    "Write pause timeout during slot handoff: destination did not take ownership \
                     within {} ms.",
                    limit.0
                );
                self.fail_migration(ctx, &why);
            }
            _ => {}
        }
    }
}

/// Returns the slot of a write's first key, if it has one.
fn slot_of(write: &Write) -> Option<Slot> {
    let spec = crate::clients::command::spec_of(write.args())?;
    let first = spec.key_positions(write.args()).next()?;
    write.args().get(first).map(|key| Slot::of_key(key))
}
