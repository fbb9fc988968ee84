//! Slot handoff at the end of a Redis migration task, for both the source and the destination.

use crate::Node;
use crate::bus::{Bus, Todo};
use crate::effect::{Ctx, Effect, Notice};
use crate::slot_migration::task::{TaskSide, TaskState, format_ranges};
use sim_core::SlotSet;

impl Node {
    /// Takes ownership of the imported slots after `STREAM-EOF`, with a new config epoch, and
    /// broadcasts the change.
    pub(super) fn take_over_slots(&mut self, ctx: &mut Ctx<'_>) {
        let Some(task) = &mut self.slot_migration.task else { return };
        let id = task.id;
        let slots = task.slots.clone();
        let source = task.source;

        task.set_state(ctx, TaskState::Takeover);
        if let Some(link) = task.main_link.take() {
            ctx.out.effects.push(Effect::ReplClose(link));
        }
        notice!(
            self,
            ctx,
            "Import task {id} is ready to takeover slots: {}",
            format_ranges(&slots)
        );

        self.bus.take_slots(&slots, self.bus.myself);
        for (first, last) in slots.runs() {
            ctx.out.notice(Notice::SlotsImported { from: source, first, last });
        }
        self.with_bus(ctx, Bus::bump_epoch_without_consensus);
        self.bus.save_and_sync_config(ctx);

        // The cluster state is not updated here, so `cluster_size` stays stale until the next
        // update.
        self.bus.defer(Todo::TELL_ALL);
        self.complete_migration(ctx);
    }

    /// Handles the loss of slots to another node. Returns true if the slots were part of a
    /// Redis migration task, in which case the task is responsible for deleting their keys.
    pub(crate) fn slots_lost(&mut self, ctx: &mut Ctx<'_>, lost: &SlotSet) -> bool {
        let Some(task) = &self.slot_migration.task else {
            self.complete_transferred_exports(ctx);
            return false;
        };

        // Only the loss of exactly the task's slots can be its handoff. An overlap cancels it.
        if task.slots != *lost {
            if lost.iter().any(|slot| task.slots.contains(slot)) {
                self.cancel_migration(ctx, "slots configuration updated");
            }
            return false;
        }

        let awaits_takeover = task.side == TaskSide::Source && task.state == TaskState::StreamEof;
        if awaits_takeover {
            self.complete_migration(ctx);
            self.slot_migration.pending_trims.push(lost.clone());
        } else {
            let state = task.state.name();
            self.cancel_migration(ctx, "slots configuration updated");
            warning!(
                self,
                ctx,
                "ASM config update failed: ASM task is not in the correct state for config update: \
                 {state}"
            );
        }
        true
    }

    /// Marks the current task as completed and archives it.
    fn complete_migration(&mut self, ctx: &mut Ctx<'_>) {
        let Some(task) = &mut self.slot_migration.task else { return };
        task.error.clear();
        task.set_state(ctx, TaskState::Completed);
        if task.side == TaskSide::Source {
            self.clients.paused_for_migration = false;
        }

        let title = task.side.log_prefix();
        let id = task.id;
        let slots = format_ranges(&task.slots);
        let keys: usize = task.slots.iter().map(|slot| self.keys.count_in_slot(slot)).sum();
        let verb = match task.side {
            TaskSide::Destination => "imported",
            TaskSide::Source => "migrated",
        };
        notice!(self, ctx, "{title} task {id} completed for slots: {slots} ({verb} {keys} keys)");

        self.propagate_task_state(ctx);
        self.archive_task();
    }
}
