//! Failure and cancellation of Redis migration tasks.

use crate::Node;
use crate::effect::{Ctx, LinkId};
use crate::slot_migration::MigrationEvent;
use crate::slot_migration::job::JobSide;
use crate::slot_migration::task::{TaskSide, TaskState, format_ranges};
use sim_core::{NodeIx, Slot, SlotSet};

/// The number of finished tasks to keep for `CLUSTER MIGRATION STATUS`.
const MAX_FINISHED_TASKS: usize = 32;

impl Node {
    /// Fails the current task with the given reason. The destination will retry it.
    pub(super) fn fail_migration(&mut self, ctx: &mut Ctx<'_>, reason: &str) {
        let Some(task) = &mut self.slot_migration.task else { return };
        let had_already_failed = task.state == TaskState::Failed;

        // The error records the states in which the failure occurred.
        task.error = format!(
            "{reason} (state: {}, rdb_channel_state: {})",
            task.state.name(),
            task.channel_state.name()
        );
        task.state = TaskState::Failed;
        task.buffer.clear();
        let links = [task.main_link.take(), task.rdb_link.take()];

        let title = task.side.log_prefix();
        let slots = format_ranges(&task.slots);
        let line = format!("{title} task {} failed: slots={slots}, err={}", task.id, task.error);
        warning!(self, ctx, "{line}");

        if !had_already_failed {
            self.clean_up_failed_task(ctx, links);
        }
    }

    /// Closes the links of a task that has just failed, and undoes its partial work.
    fn clean_up_failed_task(&mut self, ctx: &mut Ctx<'_>, links: [Option<LinkId>; 2]) {
        let Some(task) = &self.slot_migration.task else { return };
        let id = task.id;
        let side = task.side;
        let slots = task.slots.clone();

        // Only notify observers of the first failure, not of every retry.
        if task.retries == 0 {
            ctx.out.notice(task.notice(MigrationEvent::Failed));
        }

        for link in links.into_iter().flatten() {
            self.close_migration_link(ctx, link);
        }
        if side == TaskSide::Source {
            self.stop_sending_keys();
            self.clients.paused_for_migration = false;
        }

        // A node that has become a replica leaves the cleanup to its master.
        if !self.bus.is_master() {
            return;
        }
        notice!(
            self,
            ctx,
            "{} task {id} failed for slots: {}",
            side.log_prefix(),
            format_ranges(&slots)
        );
        self.propagate_task_state(ctx);
        if side == TaskSide::Destination {
            // Delete the keys that were imported so far.
            self.slot_migration.pending_trims.push(slots);
        }
    }

    /// Cancels the current task, if any, so that it is not retried.
    pub(crate) fn cancel_migration(&mut self, ctx: &mut Ctx<'_>, reason: &str) {
        if self.slot_migration.task.is_none() {
            return;
        }
        self.fail_migration(ctx, &format!("Cancelled due to {reason}"));
        if let Some(task) = &mut self.slot_migration.task {
            task.set_state(ctx, TaskState::Canceled);
        }
        self.archive_task();
    }

    /// Handles `CLUSTER MIGRATION CANCEL [ID id | ALL]` and returns the number of tasks cancelled.
    pub(crate) fn cancel_migrations(&mut self, ctx: &mut Ctx<'_>, id: Option<&str>) -> i64 {
        let Some(task) = &self.slot_migration.task else { return 0 };
        if id.is_some_and(|id| task.id.to_string() != id) {
            return 0;
        }

        self.cancel_migration(ctx, "user request");
        1
    }

    pub(crate) fn has_import_job(&self) -> bool {
        self.slot_migration.unfinished_jobs(JobSide::Import).next().is_some()
    }

    /// Returns the error for `CLUSTER SETSLOT` while a Valkey job is running. A job blocks the
    /// command for every slot, not only for its own.
    pub(crate) fn setslot_job_conflict(&self) -> Option<&'static str> {
        if self.has_import_job() {
            return Some("Slot import in progress.");
        }
        if self.slot_migration.unfinished_jobs(JobSide::Export).next().is_some() {
            return Some("Slot export in progress.");
        }
        None
    }

    /// Returns the error for `CLUSTER SETSLOT` if the slot is being migrated or trimmed.
    pub(crate) fn setslot_conflict(&self, slot: Slot) -> Option<String> {
        if self.slot_migration.task.as_ref().is_some_and(|task| task.slots.contains(slot)) {
            return Some(format!(
                "Slot {slot} is currently in an active atomic slot migration. CLUSTER SETSLOT cannot be \
                 used at this time. To perform a legacy slot migration instead, first cancel the ongoing \
                 task with CLUSTER MIGRATION CANCEL"
            ));
        }
        if self.slot_migration.is_trimming(slot) {
            return Some(format!(
                "There is a pending trim job for slot {slot}. Most probably, this is due to a failed \
                 atomic slot migration. CLUSTER SETSLOT cannot be used at this time. Please retry later \
                 once the trim job is completed."
            ));
        }
        None
    }

    /// Cancels the current task if it includes any of `slots`. Called when an operator changes the
    /// owner of those slots.
    pub(crate) fn cancel_migration_of_slots(&mut self, ctx: &mut Ctx<'_>, slots: &SlotSet) {
        let task = self.slot_migration.task.as_ref();
        if task.is_some_and(|task| slots.iter().any(|slot| task.slots.contains(slot))) {
            self.cancel_migration(ctx, "slots configuration updated");
        }
    }

    /// Cancels the current task if it involves a node that is being forgotten.
    pub(crate) fn cancel_migration_with_node(&mut self, ctx: &mut Ctx<'_>, node: NodeIx) {
        let task = self.slot_migration.task.as_ref();
        if task.is_some_and(|task| [task.source, task.destination].contains(&node)) {
            self.cancel_migration(ctx, "node deleted");
        }
    }

    /// Aborts all migrations because the dataset is being flushed.
    pub(crate) fn abort_migrations_on_flush(&mut self, ctx: &mut Ctx<'_>) {
        self.cancel_migration(ctx, "flush");
        self.fail_jobs(ctx, None, "Data was flushed");
    }

    /// Moves the current task to the list of finished tasks.
    pub(super) fn archive_task(&mut self) {
        let Some(mut task) = self.slot_migration.task.take() else { return };
        task.ended = Some(self.process.cached_time);
        self.slot_migration.finished.insert(0, *task);
        self.slot_migration.finished.truncate(MAX_FINISHED_TASKS);
    }
}
