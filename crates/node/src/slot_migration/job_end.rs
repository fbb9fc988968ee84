//! Completion, cleanup and periodic work for Valkey 9 migration jobs.

use crate::Node;
use crate::clients::client::KeyChange;
use crate::effect::Ctx;
use crate::effect::end::CrashCause;
use crate::persistence::child::ChildTask;
use crate::slot_migration::job::{JobSide, JobState, SlotJob};
use crate::slot_migration::{MigrationEvent, OwnershipVersion};
use crate::wire::migration::SlotSignal;
use sim_core::text::Level;
use sim_core::{ByRelease, NodeIx, Rule, Since, Slot, args};

/// The number of cron runs between keepalive ACKs.
const KEEPALIVE_INTERVAL_TICKS: u64 = 10;
/// The assertion of `propagateNow`, which does not exempt the end of an import.
const PAUSE_ASSERTION: &str = "!isPausedActions(PAUSE_ACTION_REPLICA) || \
    server.client_pause_in_transaction || server.server_del_keys_in_slot";
const PAUSE_ASSERTION_LINE: ByRelease<&str> =
    ByRelease("server.c:3570", &[(Since::valkey(9, 1), "server.c:3605")]);

impl Node {
    /// Finishes a job. A failed import on a master first goes through `CleaningUp` to delete the
    /// imported keys.
    pub(super) fn finish_job(
        &mut self,
        ctx: &mut Ctx<'_>,
        index: usize,
        outcome: JobState,
        message: &str,
    ) {
        let job = &mut self.slot_migration.jobs[index];
        message.clone_into(&mut job.message);
        job.pause_end = None;
        job.buffered_writes.clear();
        let link = job.link.take();

        let side = job.side;
        let is_failed_import = side == JobSide::Import && outcome != JobState::Success;
        let needs_cleanup =
            is_failed_import && job.state != JobState::CleaningUp && self.bus.is_master();

        // Writes stay paused for as long as any other job needs the pause.
        if self.slot_migration.jobs.iter().all(|job| job.pause_end.is_none()) {
            self.clients.paused_for_migration = false;
        }

        let state = if needs_cleanup { JobState::CleaningUp } else { outcome };
        self.set_job_state(ctx, index, state);
        self.bus.set_granted_slots(self.slot_migration.granted_slots());
        if let Some(link) = link {
            self.close_migration_link(ctx, link);
        }
        if needs_cleanup {
            // `clean_up_job` deletes the keys and then calls this function again.
            return;
        }

        self.report_job_outcome(ctx, index, message);
        if link.is_some() && side == JobSide::Export {
            self.kill_snapshot_child(ctx, index);
        }
    }

    /// Reports a finished job to observers, to the log and, for an import, to the replicas.
    fn report_job_outcome(&mut self, ctx: &mut Ctx<'_>, index: usize, message: &str) {
        let job = &self.slot_migration.jobs[index];
        let succeeded = job.state == JobState::Success;
        if !succeeded && let Some(failure) = job.notice(MigrationEvent::Failed) {
            ctx.out.notice(failure);
        }

        let level = if job.state == JobState::Failed { Level::Warning } else { Level::Notice };
        let label = job.describe(ctx);
        let state = job.state.name();
        self.log(
            ctx,
            level,
            format_args!("Slot migration {label} finished. State: {state}, Message: {message}"),
        );

        if job.side == JobSide::Import && self.bus.is_master() {
            let asserts_no_pause = !self.config.version.has(Rule::ImportEndsDuringPause);
            if asserts_no_pause && self.clients.effective_pause().is_some() && self.must_propagate()
            {
                let location = PAUSE_ASSERTION_LINE.get(self.config.version.release());
                self.crash(ctx, CrashCause::Assertion(PAUSE_ASSERTION, location));
                return;
            }

            let outcome = if succeeded { "success" } else { "failed" };
            let id = job.id.to_string();
            let words = ["CLUSTER", "SYNCSLOTS", "FINISH", "STATE", outcome, "NAME", &id];
            self.propagate_to_replicas(ctx, args(words.into_iter().chain(["MESSAGE", message])));
        }
    }

    /// Kills a job's snapshot child, if any, after its target has disconnected.
    pub(super) fn kill_snapshot_child(&mut self, ctx: &mut Ctx<'_>, index: usize) {
        let Some(child) = &self.server.storage.child else { return };
        let id = self.slot_migration.jobs[index].id;
        if child.task != ChildTask::Slots || self.slot_migration.snapshot_job != Some(id) {
            return;
        }

        let pid = child.pid();
        notice!(self, ctx, "Slot migration target dropped, killing fork child.");
        if self.slot_migration.has_keys_to_send() {
            self.stop_sending_keys();
            notice!(self, ctx, "Killing running slot migration child: {pid}");
        } else {
            notice!(self, ctx, "Slot migration child {pid} is already exiting, not killing.");
        }
    }

    /// Handles the exit of the snapshot child. `succeeded` is true if it sent the whole snapshot.
    pub(super) fn job_child_ended(&mut self, ctx: &mut Ctx<'_>, succeeded: bool) {
        if succeeded {
            notice!(self, ctx, "Background SLOT MIGRATION transfer terminated with success");
        } else {
            warning!(self, ctx, "Background SLOT MIGRATION transfer terminated by signal 10");
        }

        let jobs = &self.slot_migration.jobs;
        let Some(index) = jobs.iter().position(|job| job.state == JobState::Snapshotting) else {
            return;
        };
        if succeeded {
            self.begin_streaming(ctx, index);
        } else {
            self.finish_job(ctx, index, JobState::Failed, "Failed to perform snapshot");
        }
    }

    /// Rechecks running jobs if slot ownership has changed, and cleans up failed imports.
    pub(super) fn jobs_step(&mut self, ctx: &mut Ctx<'_>) {
        let ownership = OwnershipVersion {
            slot_changes: self.bus.slots.revision(),
            is_master: self.bus.is_master(),
        };
        let ownership_changed = ownership != self.slot_migration.checked_ownership;
        self.slot_migration.checked_ownership = ownership;
        let was_reconfigured = std::mem::take(&mut self.slot_migration.was_reconfigured);

        if ownership_changed {
            self.complete_transferred_exports(ctx);
        }
        for index in 0..self.slot_migration.jobs.len() {
            let job = &self.slot_migration.jobs[index];
            if job.state.is_in_progress()
                && (was_reconfigured || (ownership_changed && self.is_claimed_by_peer(job)))
            {
                self.check_owner(ctx, index);
            }
            if self.slot_migration.jobs[index].state == JobState::CleaningUp {
                self.clean_up_job(ctx, index);
            }
        }
    }

    /// Returns true if a peer other than the source owns one of the job's slots. Valkey rechecks a
    /// job after such a claim, but not after a local change such as DELSLOTS or FORGET.
    fn is_claimed_by_peer(&self, job: &SlotJob) -> bool {
        let source = job.nodes.and_then(|nodes| self.bus.table.find(nodes.source));
        let mut owners = job.slots.iter().filter_map(|slot| self.bus.slots.owner(slot));
        owners.any(|owner| owner != self.bus.myself && Some(owner) != source)
    }

    /// Returns true if `node` is known and owns all of the job's slots.
    fn is_owned_by(&self, job: &SlotJob, node: NodeIx) -> bool {
        let Some(peer) = self.bus.table.find(node) else { return false };
        job.slots.iter().all(|slot| self.bus.slots.owner(slot) == Some(peer))
    }

    /// Deletes the keys that a failed import has received, and finishes the job.
    fn clean_up_job(&mut self, ctx: &mut Ctx<'_>, index: usize) {
        let job = &self.slot_migration.jobs[index];
        let label = job.describe(ctx);
        notice!(self, ctx, "Cleaning up slot migration {label} after failed");

        let message = job.message.clone();
        let unowned = job.slots.without(&self.bus.table.peer(self.bus.myself).slots);
        for slot in unowned.iter() {
            self.delete_keys_of(ctx, slot);
        }
        self.finish_job(ctx, index, JobState::Failed, &message);
    }

    /// Fails a job if the source no longer owns all of its slots. If this node is now a replica,
    /// its import is left to the new master instead.
    pub(super) fn check_owner(&mut self, ctx: &mut Ctx<'_>, index: usize) {
        let job = &self.slot_migration.jobs[index];
        let Some(nodes) = job.nodes else { return };
        if job.side == JobSide::Import && !self.bus.is_master() {
            self.transfer_job_to_master(ctx, index);
            return;
        }

        if self.is_owned_by(job, nodes.source) {
            return;
        }

        let reason = match job.side {
            JobSide::Import => "Slots are no longer owned by source node",
            JobSide::Export => {
                let label = job.describe(ctx);
                warning!(
                    self,
                    ctx,
                    "Slot migration {label} contains slots that are no longer all owned by myself"
                );
                "Slots are no longer owned by myself"
            }
        };
        self.finish_job(ctx, index, JobState::Failed, reason);
    }

    /// Hands an import job over to the new master after this node has become a replica.
    fn transfer_job_to_master(&mut self, ctx: &mut Ctx<'_>, index: usize) {
        self.set_job_state(ctx, index, JobState::OnPrimary);
        let job = &mut self.slot_migration.jobs[index];
        job.nodes = None;
        if let Some(link) = job.link.take() {
            self.close_migration_link(ctx, link);
        }
    }

    /// Completes each export job whose target now owns the slots.
    pub(super) fn complete_transferred_exports(&mut self, ctx: &mut Ctx<'_>) {
        for index in 0..self.slot_migration.jobs.len() {
            let job = &self.slot_migration.jobs[index];
            if !job.is_export_in_progress() {
                continue;
            }

            if job.nodes.is_some_and(|nodes| self.is_owned_by(job, nodes.target)) {
                let label = job.describe(ctx);
                notice!(self, ctx, "Slot migration {label} slots are now owned by target node.");
                self.finish_job(ctx, index, JobState::Success, "");
            }
        }
    }

    /// Deletes the keys of a slot and propagates the deletions.
    pub(crate) fn delete_keys_of(&mut self, ctx: &mut Ctx<'_>, slot: Slot) {
        self.in_each_database(&mut |node| {
            for key in node.keys.keys_in_slot(slot).map(<[u8]>::to_vec).collect::<Vec<_>>() {
                node.clients.signal_change(&key, KeyChange::Deletion);
                node.server.storage.dirty += 1;
                node.propagate_in(ctx, Some(slot), args([b"DEL".to_vec(), key]));
            }
        });
        self.remove_share(ctx, slot);
        self.drop_slot(ctx, slot);
    }

    /// Fails all running jobs. If `side` is set, only the jobs on that side are affected.
    pub(super) fn fail_jobs(&mut self, ctx: &mut Ctx<'_>, side: Option<JobSide>, reason: &str) {
        for index in 0..self.slot_migration.jobs.len() {
            let job = &self.slot_migration.jobs[index];
            if job.state.is_in_progress() && side.is_none_or(|side| job.side == side) {
                self.finish_job(ctx, index, JobState::Failed, reason);
            }
        }
    }

    /// Handles `CLUSTER CANCELSLOTMIGRATIONS` by cancelling all exports. Returns true if any were
    /// cancelled.
    pub(crate) fn cancel_jobs(&mut self, ctx: &mut Ctx<'_>) -> bool {
        let mut cancelled_any = false;
        for index in 0..self.slot_migration.jobs.len() {
            let job = &self.slot_migration.jobs[index];
            if job.side == JobSide::Export && !job.state.is_finished() {
                self.finish_job(ctx, index, JobState::Cancelled, "");
                cancelled_any = true;
            }
        }

        if cancelled_any {
            let client = self.describe_current_client();
            notice!(
                self,
                ctx,
                "Canceled all in progress slot migrations (user request from '{client}')"
            );
        }
        cancelled_any
    }

    /// Times out unresponsive jobs, advances exports and sends keepalives.
    pub(super) fn jobs_cron(&mut self, ctx: &mut Ctx<'_>) {
        let now = self.unix_now();
        let keepalive_due = self.bus.cron_iteration.is_multiple_of(KEEPALIVE_INTERVAL_TICKS);

        for index in 0..self.slot_migration.jobs.len() {
            let job = &self.slot_migration.jobs[index];
            let can_time_out = job.state.can_time_out();
            let last_seen = match job.side {
                JobSide::Export => job.acked,
                JobSide::Import => job.last_received,
            };
            if can_time_out && now - last_seen > self.config.repl_timeout {
                self.time_out_job(ctx, index);
                continue;
            }

            if job.side == JobSide::Export {
                self.export_job_cron(ctx, index);
            }

            // The export may have just changed its state or closed its link.
            let job = &self.slot_migration.jobs[index];
            let sends_keepalive = keepalive_due && can_time_out && job.state.allows_keepalive();
            if sends_keepalive && let Some(link) = job.link {
                self.send_slot_signal(ctx, link, SlotSignal::Keepalive);
            }
        }
    }

    fn time_out_job(&mut self, ctx: &mut Ctx<'_>, index: usize) {
        let label = self.job_label(ctx, index);
        warning!(
            self,
            ctx,
            "Timing out slot migration {label} after not receiving ack for too long"
        );
        let reason = "Timed out after too long with no interaction";
        self.finish_job(ctx, index, JobState::Failed, reason);
    }
}
