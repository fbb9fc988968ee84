//! The source's side of a Redis 8.4 migration. It sends a snapshot from a child, streams the writes
//! made in the meantime, and pauses writes for the handoff.

use crate::Node;
use crate::clients::command::LOADING;
use crate::effect::{Ctx, LinkId};
use crate::slot_migration::task::{SlotTask, TaskSide, TaskState, format_ranges};
use crate::wire::migration::{MigrationId, SlotMessage, SlotSignal};
use crate::wire::replication::Write;
use sim_core::{Millis, NodeIx, Slot, SlotSet};

impl Node {
    /// Handles a message from the destination.
    pub(super) fn handle_destination_message(
        &mut self,
        ctx: &mut Ctx<'_>,
        link: LinkId,
        message: SlotMessage,
    ) {
        let reply = match message {
            SlotMessage::Auth => SlotMessage::Status("OK"),
            SlotMessage::Ack(offset) => {
                self.handle_destination_ack(ctx, link, offset);
                return;
            }

            // The remaining commands are refused during a load.
            _ if self.is_loading() => {
                SlotMessage::Error(LOADING.get(self.config.version.release()).to_owned())
            }

            SlotMessage::NodeId(node) => {
                if self.bus.table.find(node).is_some() {
                    SlotMessage::Status("OK")
                } else {
                    let id = ctx.ids.id(node);
                    SlotMessage::Error(format!("ERR Node {id} not found in cluster"))
                }
            }
            SlotMessage::Sync { id, slots, to } => {
                match self.begin_export(ctx, link, id, &slots, to) {
                    Ok(()) => SlotMessage::Status("RDBCHANNELSYNCSLOTS"),
                    Err(reason) => SlotMessage::Error(format!("ERR {reason}")),
                }
            }
            SlotMessage::RdbChannel(id) => match self.accept_rdb_channel(ctx, link, id) {
                // The reply is sent when the snapshot starts.
                Ok(()) => return,
                Err(reason) => SlotMessage::Error(format!("ERR {reason}")),
            },
            _ => return,
        };
        self.send_slot_message(ctx, link, reply);
    }

    /// Starts an export at the destination's request, or retries one that failed.
    fn begin_export(
        &mut self,
        ctx: &mut Ctx<'_>,
        link: LinkId,
        id: MigrationId,
        slots: &SlotSet,
        destination: NodeIx,
    ) -> Result<(), String> {
        if self.source_of_new_migration(slots)? != self.bus.myself {
            return Err("This node is not the owner of the slots".to_owned());
        }
        let peer = self.bus.table.find(destination);
        let Some(peer) = peer.filter(|&peer| self.bus.table.flags(peer).is_master()) else {
            return Err(format!("Destination node {} is not a master", ctx.ids.id(destination)));
        };
        if slots.iter().any(|slot| self.slot_migration.is_trimming(slot)) {
            return Err("Trim job in progress for the slots".to_owned());
        }

        let now = self.process.cached_time;
        let mut task = self.create_or_retry_export(ctx, id, slots, destination)?;
        task.started.get_or_insert(now);
        task.state = TaskState::WaitRdbchannel;
        task.main_link = Some(link);
        task.last_received = now.0 / 1_000;
        self.begin_backlog(ctx);
        self.begin_task(ctx, task);

        let address = ctx.ids.endpoint(self.bus.table.endpoint(peer));
        let keys: usize = slots.iter().map(|slot| self.keys.count_in_slot(slot)).sum();
        notice!(
            self,
            ctx,
            "Migrate task {id} started for slots: {}, destination address: {}:{}, (number of keys \
             at start: {keys})",
            format_ranges(slots),
            address.ip_text(),
            address.port
        );
        self.propagate_task_state(ctx);
        Ok(())
    }

    /// Returns the task for an export request. A failed task is retried if the request is the same,
    /// and cancelled otherwise.
    fn create_or_retry_export(
        &mut self,
        ctx: &mut Ctx<'_>,
        id: MigrationId,
        slots: &SlotSet,
        destination: NodeIx,
    ) -> Result<SlotTask, String> {
        let now = self.process.cached_time;
        let source = self.bus.table.node(self.bus.myself);

        if let Some(previous) = self.slot_migration.task.as_deref() {
            if previous.state != TaskState::Failed {
                return Err("Another ASM task is already in progress".to_owned());
            }
            let is_same_request = previous.id == id
                && previous.slots == *slots
                && previous.destination == destination;
            if is_same_request {
                return Ok(previous.clone().retry());
            }
            self.cancel_migration(ctx, "new migration requested");
        }

        Ok(SlotTask::new(id, slots.clone(), TaskSide::Source, source, destination, now))
    }

    /// Accepts the RDB channel and starts sending the snapshot on it.
    fn accept_rdb_channel(
        &mut self,
        ctx: &mut Ctx<'_>,
        link: LinkId,
        id: MigrationId,
    ) -> Result<(), &'static str> {
        let task = self.slot_migration.task.as_mut().ok_or("No slot migration task in progress")?;
        let awaits_channel =
            task.side == TaskSide::Source && task.state == TaskState::WaitRdbchannel;
        if !awaits_channel || task.id != id {
            return Err("Another migration task is already in progress");
        }

        task.rdb_link = Some(link);
        task.channel_state = TaskState::WaitBgsaveStart;
        task.set_state(ctx, TaskState::WaitBgsaveStart);

        // Only one child runs at a time. If there is one, the cron starts the snapshot later.
        if self.server.storage.child.is_some() {
            notice!(self, ctx, "BGSAVE for slots snapshot sync delayed");
        } else {
            self.start_sending_keys(ctx);
        }
        Ok(())
    }

    /// Forks the snapshot child if the task is waiting for it and no other child is running.
    fn start_sending_keys(&mut self, ctx: &mut Ctx<'_>) {
        const SNAPSHOT_TARGET_TEXT: &str = "slot migration destination socket";

        let Some(task) = &mut self.slot_migration.task else { return };
        let Some(link) = task.rdb_link else { return };
        if task.state != TaskState::WaitBgsaveStart || self.server.storage.child.is_some() {
            return;
        }

        task.set_state(ctx, TaskState::SendBulkAndStream);
        task.channel_state = TaskState::RdbchannelTransfer;
        let slots = task.slots.clone();

        notice!(
            self,
            ctx,
            "Starting BGSAVE for SYNC with target: {SNAPSHOT_TARGET_TEXT} (rdb-channel)"
        );
        self.send_slot_message(ctx, link, SlotMessage::Status("SLOTSSNAPSHOT"));
        let pid = self.send_keys(ctx, link, &slots);
        notice!(
            self,
            ctx,
            "Background RDB transfer started by pid {pid} to {SNAPSHOT_TARGET_TEXT}"
        );
    }

    /// Handles the exit of the snapshot child. The destination may already have received the whole
    /// snapshot.
    pub(super) fn task_child_ended(&mut self, ctx: &mut Ctx<'_>, succeeded: bool) {
        if !succeeded {
            warning!(self, ctx, "Background transfer error");
            return;
        }
        notice!(self, ctx, "Background RDB transfer terminated with success");

        let now = self.unix_now();
        if let Some(task) = &mut self.slot_migration.task
            && task.state == TaskState::SendBulkAndStream
        {
            task.set_state(ctx, TaskState::SendStream);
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
        let Some(link) = task.main_link else { return };
        if task.side == TaskSide::Source && task.is_streaming() && task.slots.contains(slot) {
            task.sent += write.wire_bytes();
            self.send_slot_message(ctx, link, SlotMessage::Write(write.clone()));
        }
    }

    /// Records the destination's applied offset, and pauses writes for the handoff once the lag is
    /// small enough.
    pub(super) fn handle_destination_ack(&mut self, ctx: &mut Ctx<'_>, link: LinkId, offset: u64) {
        let now = self.unix_now();
        let Some(task) = &mut self.slot_migration.task else { return };
        if task.main_link != Some(link) {
            return;
        }
        task.last_received = now;
        task.applied = task.applied.max(offset);

        let lag = task.sent.saturating_sub(task.applied);
        let max_lag = self.config.slot_handoff_max_lag();
        if !task.is_streaming() || lag > max_lag {
            return;
        }

        task.set_state(ctx, TaskState::Handoff);
        task.paused_at = Some(self.process.cached_time);
        self.clients.note_pause_start(ctx.now.millis());
        self.clients.paused_for_migration = true;

        let id = task.id;
        let slots = format_ranges(&task.slots);
        notice!(
            self,
            ctx,
            "The applied offset lag {lag} is less than the threshold {max_lag}, pausing writes for \
             slot handoff"
        );
        notice!(self, ctx, "Migrate task {id} preparing to handoff for slots: {slots}");
    }

    /// Sends `STREAM-EOF` once writes are paused, which lets the destination take over the slots.
    pub(super) fn end_stream(&mut self, ctx: &mut Ctx<'_>) {
        let Some(task) = &mut self.slot_migration.task else { return };
        // The destination will now close both connections, and this must not be treated as an
        // error.
        let Some(link) = task.main_link.take() else { return };
        task.rdb_link = None;
        task.channel_state = TaskState::Completed;
        task.set_state(ctx, TaskState::StreamEof);
        notice!(
            self,
            ctx,
            "Slot migration command stream drained, sending STREAM-EOF to the destination"
        );
        self.send_slot_signal(ctx, link, SlotSignal::StreamEof);
    }

    /// Handles a connection closed by the destination. This is expected on the RDB channel once the
    /// snapshot is complete.
    pub(super) fn destination_lost(&mut self, ctx: &mut Ctx<'_>, link: LinkId) {
        let Some(task) = &mut self.slot_migration.task else { return };
        if task.rdb_link == Some(link) {
            task.rdb_link = None;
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

        let Some(task) = &self.slot_migration.task else { return };
        let is_silent = self.unix_now() - task.last_received > self.config.repl_timeout;
        let paused_for = task.paused_at.map_or(Millis(0), |since| self.process.cached_time - since);
        let pause_timeout = self.config.slot_write_pause_timeout();

        match task.state {
            TaskState::SendStream if is_silent => {
                self.fail_migration(ctx, "Main channel - Connection timeout");
            }
            TaskState::Handoff | TaskState::StreamEof if paused_for >= pause_timeout => {
                let reason = format!(
                    "Write pause timeout during slot handoff: destination did not take ownership \
                     within {} ms.",
                    pause_timeout.0
                );
                self.fail_migration(ctx, &reason);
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
