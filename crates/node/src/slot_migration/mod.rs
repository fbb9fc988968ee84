//! Atomic slot migration. The source master copies the keys of some slots to the destination while
//! it keeps serving them, and ownership then changes in one step.
//!
//! - In Redis 8.4 and later, the command is sent to the destination, which retries on failure.
//!   `task` holds the state, and `import` and `export` implement the two sides.
//! - In Valkey 9, the command is sent to the source, which tries once. The corresponding modules
//!   are `job`, `job_import`, `job_export`, `job_end` and `job_dataset`.
//! - Both use `keys` to transfer keys and `trim` to delete the keys of slots owned elsewhere.
//!
//! This module knows nothing about elections or how slots are announced. The rest of the node
//! notifies it through `slots_lost`, `cancel_migrations` and `feed_migration`.

mod export;
mod failure;
mod import;
mod job;
mod job_dataset;
mod job_end;
mod job_export;
mod job_import;
mod keys;
mod refusals;
mod takeover;
mod task;
mod trim;

#[cfg(test)]
mod tests;

use crate::Node;
use crate::effect::{Ctx, Effect, Input, LinkId, LinkLoss};
use crate::slot_migration::job::{JobSide, JobState, SlotJob};
use crate::slot_migration::keys::SnapshotTransfer;
use crate::slot_migration::task::{SlotTask, TaskSide, TaskState};
use crate::slot_migration::trim::MasterTask;
use crate::wire::migration::{MigrationId, SlotMessage, SlotSignal};
use crate::wire::replication::ReplMessage;
use sim_core::{NodeIx, Since, Slot, SlotSet};
use sim_store::keys::{Footprint, MemoryUsage};

/// The releases that use Valkey-style migration jobs instead of Redis-style tasks.
const MIGRATES_WITH_JOBS: Since = Since::valkey(9, 0);
const HIDES_UNOWNED_KEYS: Since = Since::redis_only(8, 4);

/// The event that a notice about a migration reports.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum MigrationEvent {
    Started,
    Failed,
}

/// A migration state, identified by its name in `CLUSTER MIGRATION STATUS` or
/// `CLUSTER GETSLOTMIGRATIONS`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Milestone(&'static str);

impl Milestone {
    #[must_use]
    pub const fn name(self) -> &'static str {
        self.0
    }

    /// Returns all Redis task states, followed by the Valkey-only job states.
    #[must_use]
    pub fn all() -> Vec<Milestone> {
        let mut milestones = Vec::new();

        // Skip states that are never reported as the main state on a master.
        for state in TaskState::ALL {
            if !matches!(
                state,
                TaskState::New | TaskState::RdbchannelReply | TaskState::RdbchannelTransfer
            ) {
                milestones.push(Milestone(state.name()));
            }
        }
        for state in JobState::ALL {
            if matches!(state, JobState::OnPrimary | JobState::Authenticating) {
                continue;
            }
            // Tasks and jobs share some names, such as `connecting`.
            let milestone = Milestone(state.name());
            if !milestones.contains(&milestone) {
                milestones.push(milestone);
            }
        }
        milestones
    }
}

/// Reports that a migration has entered `state`.
fn report_milestone(ctx: &mut Ctx<'_>, state: &'static str) {
    ctx.out.effects.push(Effect::MigrationMilestone(Milestone(state)));
}

/// A node's atomic slot migration state.
#[derive(Debug, Clone, Default)]
pub(crate) struct SlotMigrations {
    /// The Redis task that is running or waiting to be retried. There is at most one.
    task: Option<Box<SlotTask>>,
    /// Finished tasks, newest first.
    finished: Vec<SlotTask>,
    /// The snapshot that a child is sending to the destination.
    snapshot_transfer: Option<SnapshotTransfer>,
    /// Slots whose keys are waiting to be deleted. Deletion is deferred while writes are paused.
    pending_trims: Vec<SlotSet>,
    /// On a replica, the last reported state of its master's task.
    master_task: Option<MasterTask>,
    /// Valkey's migration jobs, newest first.
    jobs: Vec<SlotJob>,
    /// The ownership as of the last job check. A change triggers another check.
    checked_ownership: OwnershipVersion,
    /// True if this node has been reset or demoted since the last job check.
    was_reconfigured: bool,
    /// The job that forked the most recent snapshot child.
    snapshot_job: Option<MigrationId>,
    /// True if the node has already logged that an operation is delayed by a pause or a trim.
    has_logged_delay: bool,
    /// The messages of an import that wait for the end of a write pause, with their links.
    postponed: Vec<(LinkId, SlotMessage)>,
}

/// A value that changes whenever a slot changes its owner or this node changes its role.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
struct OwnershipVersion {
    slot_changes: u64,
    is_master: bool,
}

impl SlotMigrations {
    /// Returns true if there is no task, running job, pending trim or postponed message.
    #[inline(always)]
    pub(crate) fn is_idle(&self) -> bool {
        self.task.is_none()
            && self.pending_trims.is_empty()
            && self.postponed.is_empty()
            && self.jobs.iter().all(|job| job.state.is_finished())
    }

    /// Returns true if writes may have to be forwarded to a destination.
    pub(crate) fn is_exporting(&self) -> bool {
        self.task.as_ref().is_some_and(|task| task.side == TaskSide::Source)
            || self.jobs.iter().any(SlotJob::is_export_in_progress)
    }

    /// Returns true if the keys of this slot are waiting to be deleted.
    pub(crate) fn is_trimming(&self, slot: sim_core::Slot) -> bool {
        self.pending_trims.iter().any(|slots| slots.contains(slot))
    }

    pub(crate) fn trimming_slots(&self) -> impl Iterator<Item = Slot> {
        self.pending_trims.iter().flat_map(SlotSet::iter)
    }

    /// Returns the number of active tasks, for `CLUSTER INFO`.
    pub(crate) fn active_tasks(&self) -> usize {
        let Some(task) = &self.task else { return 0 };
        // A failed import stays active, because the destination retries it.
        let is_failed_export = task.side == TaskSide::Source && task.state == TaskState::Failed;
        usize::from(!is_failed_export)
    }

    pub(crate) fn has_link(&self, link: LinkId) -> bool {
        self.task.as_ref().is_some_and(|task| task.has_link(link))
            || self.job_of(link).is_some()
            || self.has_postponed(link)
    }

    fn has_postponed(&self, link: LinkId) -> bool {
        self.postponed.iter().any(|&(waiting, _)| waiting == link)
    }

    /// Returns true if the source of an import job has opened this link.
    pub(crate) fn is_import_link(&self, link: LinkId) -> bool {
        !link.is_initiator() && self.job_of(link).is_some()
    }

    /// Schedules a check of the running jobs after a reset or a demotion.
    pub(crate) fn note_reconfiguration(&mut self) {
        self.was_reconfigured = self.jobs.iter().any(|job| job.state.is_in_progress());
    }

    fn unfinished_jobs(&self, side: JobSide) -> impl Iterator<Item = &SlotJob> {
        self.jobs.iter().filter(move |job| job.side == side && !job.state.is_finished())
    }

    /// Returns true if a job is importing one of these slots.
    fn imports_any(&self, slots: &SlotSet) -> bool {
        self.unfinished_jobs(JobSide::Import)
            .any(|job| slots.iter().any(|slot| job.slots.contains(slot)))
    }

    /// Returns a slot from `slots` that is being exported, if there is one.
    pub(crate) fn exported_slot(&self, slots: &SlotSet) -> Option<Slot> {
        self.unfinished_jobs(JobSide::Export)
            .find_map(|job| slots.iter().find(|&slot| job.slots.contains(slot)))
    }

    /// Returns the target and slots of each export job that has allowed its target to take over.
    fn granted_slots(&self) -> Vec<(NodeIx, SlotSet)> {
        let mut granted = Vec::new();
        for job in &self.jobs {
            if job.side == JobSide::Export && job.state == JobState::FailoverGranted {
                granted.extend(job.nodes.map(|nodes| (nodes.target, job.slots.clone())));
            }
        }
        granted
    }

    /// Returns true if an export job is waiting for the reply to `AUTH` on this link.
    fn is_authenticating(&self, link: LinkId) -> bool {
        self.job_of(link).is_some_and(|index| self.jobs[index].state == JobState::Authenticating)
    }

    /// Returns the index of the job that owns a connection.
    fn job_of(&self, link: LinkId) -> Option<usize> {
        self.jobs.iter().position(|job| job.link == Some(link))
    }

    fn is_current_transfer(&self, transfer: u32) -> bool {
        self.snapshot_transfer.as_ref().is_some_and(|sending| sending.transfer == transfer)
    }

    fn has_keys_to_send(&self) -> bool {
        self.snapshot_transfer.is_some()
    }

    /// Drops all jobs, because the dataset is being replaced.
    pub(crate) fn forget_slot_jobs(&mut self) {
        self.jobs.clear();
        self.postponed.clear();
        self.master_task = None;
    }
}

impl Node {
    /// Returns true if this release hides the keys of a slot that the node's shard neither owns
    /// nor imports with SETSLOT (`clusterCanAccessKeysInSlot`).
    pub(crate) fn hides_unowned_slot(&self, slot: Slot) -> bool {
        let bus = &self.bus;
        HIDES_UNOWNED_KEYS.is_in(self.config.version.release())
            && self.in_cluster_mode()
            && bus.slots.owner(slot) != Some(bus.top_master(bus.myself))
            && !bus.slots.importing.contains_key(&slot)
    }

    /// Returns the slots whose keys are hidden from commands that list keys.
    pub(crate) fn hidden_slots(&self) -> SlotSet {
        let mut hidden = SlotSet::default();
        for slots in self.incoming_slots() {
            hidden.union_with(slots);
        }

        if HIDES_UNOWNED_KEYS.is_in(self.config.version.release()) {
            for slot in self.keys.slots().filter(|&slot| self.hides_unowned_slot(slot)) {
                hidden.insert(slot);
            }
        }
        hidden
    }

    /// Returns true if the keys of `slot` are hidden from commands that list keys.
    pub(crate) fn is_hidden(&self, slot: Slot) -> bool {
        self.hides_unowned_slot(slot) || self.is_incoming(slot)
    }

    /// Returns true if this shard is importing `slot` atomically. Its keys do not expire here,
    /// because the source can still change their TTLs.
    pub(crate) fn is_incoming(&self, slot: Slot) -> bool {
        self.incoming_slots().any(|slots| slots.contains(slot))
    }

    /// Returns true if DBSIZE includes hidden keys. Redis skips the check on a master that is neither
    /// importing nor trimming (`dbSize`).
    pub(crate) fn counts_hidden_keys(&self) -> bool {
        let SlotMigrations { task, pending_trims, .. } = &self.slot_migration;
        HIDES_UNOWNED_KEYS.is_in(self.config.version.release())
            && (!self.in_cluster_mode() || self.bus.is_master())
            && task.as_ref().is_none_or(|task| task.side != TaskSide::Destination)
            && pending_trims.is_empty()
    }

    /// Returns the slots that this node or its master is importing atomically.
    fn incoming_slots(&self) -> impl Iterator<Item = &SlotSet> {
        let migrations = &self.slot_migration;
        let task_slots = migrations
            .task
            .iter()
            .filter(|task| task.side == TaskSide::Destination)
            .map(|task| &task.slots);
        let master_task_slots = migrations.master_task.as_ref().and_then(MasterTask::incoming);
        let job_slots = migrations.unfinished_jobs(JobSide::Import).map(|job| &job.slots);
        task_slots.chain(master_task_slots).chain(job_slots)
    }

    /// Handles an input that belongs to a slot migration. Returns the input if the replication code
    /// also needs to handle it.
    pub(crate) fn slot_migration_input<'i>(
        &mut self,
        ctx: &mut Ctx<'_>,
        input: Input<'i>,
    ) -> Option<Input<'i>> {
        match input {
            Input::ReplMessage(end, ReplMessage::Slots(message)) => {
                self.slot_message(ctx, end.id, *message);
                None
            }
            Input::ReplMessage(end, reply) if self.slot_migration.is_authenticating(end.id) => {
                self.handle_auth_reply(ctx, end.id, &reply);
                None
            }
            Input::ReplUp(end) if self.slot_migration.has_link(end.id) => {
                self.migration_link_up(ctx, end.id);
                None
            }
            Input::ReplLost(end, loss) if self.slot_migration.has_link(end.id) => {
                self.migration_link_lost(ctx, end.id, loss);
                // Replication tracks every inbound link, so it has to see the loss too.
                Some(input)
            }
            Input::TransferDone(number) if self.slot_migration.is_current_transfer(number) => {
                self.send_more_keys(ctx);
                None
            }
            input => Some(input),
        }
    }

    /// Handles an established outbound link. In a Valkey job the source opens the link, and in a
    /// Redis task the destination does.
    fn migration_link_up(&mut self, ctx: &mut Ctx<'_>, link: LinkId) {
        if self.slot_migration.job_of(link).is_some() {
            self.handle_target_connected(ctx, link);
        } else {
            self.handle_source_connected(ctx, link);
        }
    }

    fn migration_link_lost(&mut self, ctx: &mut Ctx<'_>, link: LinkId, loss: LinkLoss) {
        self.slot_migration.postponed.retain(|&(waiting, _)| waiting != link);
        match self.slot_migration.job_of(link) {
            Some(index) if link.is_initiator() => self.target_lost(ctx, index, loss),
            Some(index) => self.exporter_lost(ctx, index),
            None if link.is_initiator() => self.source_lost(ctx, link, loss),
            None => self.destination_lost(ctx, link),
        }
    }

    /// Closes an inbound link for CLIENT KILL, which fails its migration.
    pub(crate) fn kill_migration_link(&mut self, ctx: &mut Ctx<'_>, link: LinkId) {
        // A failing task closes its main channel itself.
        if self.slot_migration.task.as_ref().is_none_or(|task| task.main_link != Some(link)) {
            self.close_migration_link(ctx, link);
        }
        self.migration_link_lost(ctx, link, LinkLoss::Closed);
    }

    fn close_migration_link(&mut self, ctx: &mut Ctx<'_>, link: LinkId) {
        ctx.out.effects.push(Effect::ReplClose(link));
        self.replication.pending_replicas.remove(&link);
        self.slot_migration.postponed.retain(|&(waiting, _)| waiting != link);
    }

    /// Returns true if a write pause holds a message. The source is a client like any other.
    fn must_postpone(&mut self, link: LinkId, message: &SlotMessage) -> bool {
        let migrations = &self.slot_migration;
        if migrations.has_postponed(link) {
            return true;
        }
        if matches!(message, SlotMessage::Establish { .. }) {
            return MIGRATES_WITH_JOBS.is_in(self.config.version.release())
                && self.clients_paused();
        }
        let is_write = migrations.is_import_link(link) || matches!(message, SlotMessage::Keys(_));
        is_write && migrations.has_link(link) && self.clients_paused()
    }

    fn resume_postponed(&mut self, ctx: &mut Ctx<'_>) {
        if self.slot_migration.postponed.is_empty() || self.clients_paused() {
            return;
        }
        for (link, message) in std::mem::take(&mut self.slot_migration.postponed) {
            // An earlier message may have ended the import.
            let starts_import = matches!(message, SlotMessage::Establish { .. });
            if starts_import || self.slot_migration.has_link(link) {
                self.slot_message(ctx, link, message);
            }
        }
    }

    /// Dispatches a message from the other side of a migration.
    fn slot_message(&mut self, ctx: &mut Ctx<'_>, link: LinkId, message: SlotMessage) {
        if self.must_postpone(link, &message) {
            // A paused server still reads the socket, so the job does not time out.
            if let Some(index) = self.slot_migration.job_of(link) {
                self.slot_migration.jobs[index].last_received = self.unix_now();
            }
            self.slot_migration.postponed.push((link, message));
            return;
        }

        // The link of a Valkey job is opened by the source, which starts with ESTABLISH.
        if let Some(index) = self.slot_migration.job_of(link) {
            if link.is_initiator() {
                self.handle_target_message(ctx, index, message);
            } else {
                self.handle_exporter_message(ctx, index, message);
            }
            return;
        }
        if let SlotMessage::Establish { id, slots, from } = message {
            self.establish_import(ctx, link, id, from, &slots);
            return;
        }

        // The links of a Redis task are opened by the destination.
        if link.is_initiator() {
            self.handle_source_message(ctx, link, message);
        } else {
            self.handle_destination_message(ctx, link, message);
        }
    }

    /// Performs the migration work in `beforeSleep`. This runs pending trims, starts an import,
    /// applies buffered writes and ends the stream, as needed.
    #[inline(always)]
    pub(crate) fn slot_migration_step(&mut self, ctx: &mut Ctx<'_>) {
        if !self.slot_migration.is_idle() {
            self.advance_migrations(ctx);
        }
    }

    fn advance_migrations(&mut self, ctx: &mut Ctx<'_>) {
        self.jobs_step(ctx);
        self.resume_postponed(ctx);
        self.trim_pending(ctx);

        let Some(task) = &self.slot_migration.task else { return };
        match (task.side, task.state) {
            (TaskSide::Destination, TaskState::New) => self.start_import(ctx),
            (TaskSide::Destination, TaskState::ReadyToStream) => self.apply_buffer(ctx),
            (TaskSide::Source, TaskState::Handoff) => self.end_stream(ctx),
            _ => {}
        }
    }

    /// Runs the periodic migration work, every 100 ms.
    pub(crate) fn slot_migration_cron(&mut self, ctx: &mut Ctx<'_>) {
        self.jobs_cron(ctx);
        match self.slot_migration.task.as_ref().map(|task| task.side) {
            Some(TaskSide::Destination) => self.import_cron(ctx),
            Some(TaskSide::Source) => self.export_cron(ctx),
            None => {}
        }
    }

    fn send_slot_message(&self, ctx: &mut Ctx<'_>, link: LinkId, message: SlotMessage) {
        let message = ReplMessage::Slots(Box::new(message));
        ctx.out.effects.push(Effect::ReplSend(link, message));
    }

    fn send_slot_signal(&self, ctx: &mut Ctx<'_>, link: LinkId, signal: SlotSignal) {
        self.send_slot_message(ctx, link, SlotMessage::Signal(signal));
    }
}

impl Footprint for SlotMigrations {
    fn add_usage_to(&self, usage: &mut MemoryUsage) {
        usage.add_all(self.task.iter().flat_map(|task| &task.buffer));
        usage.add_all(self.jobs.iter().flat_map(|job| &job.buffered_writes));
    }
}
