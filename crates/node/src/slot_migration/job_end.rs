//! Completion, cleanup and periodic work for Valkey 9 migration jobs.

use crate::Node;
use crate::effect::{Ctx, Effect};
use crate::persistence::child::ChildTask;
use crate::slot_migration::job::{JobSide, JobState};
use crate::wire::migration::SlotSignal;
use sim_store::resp::args;
use sim_store::slot::Slot;
use sim_store::text::log::Level;

/// The number of cron runs between keepalive ACKs.
const ALIVE_RUNS: u64 = 10;

impl Node {
    /// Finishes a job. A failed import on a master first goes through `CleaningUp` to delete the
    /// imported keys.
    pub(super) fn finish_job(
        &mut self,
        ctx: &mut Ctx<'_>,
        at: usize,
        end: JobState,
        message: &str,
    ) {
        let job = &mut self.slot_migration.jobs[at];
        message.clone_into(&mut job.message);
        job.pause_end = None;
        job.held_back.clear();
        let (side, id) = (job.side, job.id);
        let cleans = side == JobSide::Import
            && end != JobState::Success
            && job.state != JobState::CleaningUp
            && self.bus.is_master();
        let link = job.link.take();
        self.clients.paused_for_migration &=
            self.slot_migration.jobs.iter().any(|job| job.pause_end.is_some());
        self.set_job_state(ctx, at, if cleans { JobState::CleaningUp } else { end });
        self.bus.set_granted_slots(self.slot_migration.granted_slots());
        if let Some(link) = link {
            ctx.out.effects.push(Effect::ReplClose(link));
            self.replication.callers.remove(&link);
        }
        if cleans {
            return;
        }
        let failure = self.slot_migration.jobs[at].notice(false);
        failure.filter(|_| end != JobState::Success).into_iter().for_each(|it| ctx.out.notice(it));
        let level = if end == JobState::Failed { Level::Warning } else { Level::Notice };
        let after = format!(" finished. State: {}, Message: {message}", end.name());
        self.log_job(ctx, at, level, ("Slot migration", &after));
        if side == JobSide::Import && self.bus.is_master() {
            let state = if end == JobState::Success { "success" } else { "failed" };
            let id = id.to_string();
            let words = ["CLUSTER", "SYNCSLOTS", "FINISH", "STATE", state, "NAME", &id];
            self.propagate_to_replicas(ctx, args(words.into_iter().chain(["MESSAGE", message])));
        }
        if link.is_some() && side == JobSide::Export {
            self.drop_target(ctx);
        }
    }

    /// Kills the snapshot child, if any, after the target has disconnected.
    pub(super) fn drop_target(&mut self, ctx: &mut Ctx<'_>) {
        let child = self.server.storage.child.as_ref();
        let Some(pid) = child.filter(|child| child.task == ChildTask::Slots).map(|it| it.pid())
        else {
            return;
        };
        notice!(self, ctx, "Slot migration target dropped, killing fork child.");
        let text = match self.slot_migration.has_keys_to_send() {
            true => format!("Killing running slot migration child: {pid}"),
            false => format!("Slot migration child {pid} is already exiting, not killing."),
        };
        self.stop_sending_keys();
        notice!(self, ctx, "{text}");
    }

    /// Handles the exit of the snapshot child. `all` is true if it sent the whole snapshot.
    pub(super) fn job_child_ended(&mut self, ctx: &mut Ctx<'_>, all: bool) {
        let begins = "Background SLOT MIGRATION transfer terminated";
        match all {
            true => notice!(self, ctx, "{begins} with success"),
            false => warning!(self, ctx, "{begins} by signal 10"),
        }
        let jobs = self.slot_migration.jobs.iter();
        let waits = jobs.enumerate().find(|(_, job)| job.state == JobState::Snapshotting);
        match waits.map(|(at, _)| at) {
            Some(at) if all => self.begin_streaming(ctx, at),
            Some(at) => self.finish_job(ctx, at, JobState::Failed, "Failed to perform snapshot"),
            None => {}
        }
    }

    /// Rechecks running jobs if slot ownership has changed, and cleans up failed imports.
    pub(super) fn jobs_step(&mut self, ctx: &mut Ctx<'_>) {
        let owners = (self.bus.slots.changes(), self.bus.is_master());
        let have_changed = std::mem::replace(&mut self.slot_migration.owners, owners) != owners;
        for at in 0..self.slot_migration.jobs.len() {
            if have_changed && self.slot_migration.jobs[at].state.is_in_progress() {
                self.check_owner(ctx, at);
            }
            let job = &self.slot_migration.jobs[at];
            if job.state == JobState::CleaningUp {
                let (slots, message) = (job.slots.clone(), job.message.clone());
                let before = "Cleaning up slot migration";
                self.log_job(ctx, at, Level::Notice, (before, " after failed"));
                let foreign = slots.without(&self.bus.table.peer(self.bus.myself).slots);
                foreign.iter().for_each(|slot| self.delete_keys_of(ctx, slot));
                self.finish_job(ctx, at, JobState::Failed, &message);
            }
        }
    }

    /// Fails a job if the source no longer owns all of its slots.
    fn check_owner(&mut self, ctx: &mut Ctx<'_>, at: usize) {
        let job = &self.slot_migration.jobs[at];
        let Some((source, _)) = job.ends else { return };
        let source = self.bus.table.find(source);
        if job.slots.iter().all(|slot| self.bus.slots.owner(slot) == source) {
            if job.side == JobSide::Import && !self.bus.is_master() {
                self.hand_job_to_master(ctx, at);
            }
            return;
        }
        let why = match job.side {
            JobSide::Import if !self.bus.is_master() => return self.hand_job_to_master(ctx, at),
            JobSide::Import => "Slots are no longer owned by source node",
            JobSide::Export => {
                let after = " contains slots that are no longer all owned by myself";
                self.log_job(ctx, at, Level::Warning, ("Slot migration", after));
                "Slots are no longer owned by myself"
            }
        };
        self.finish_job(ctx, at, JobState::Failed, why);
    }

    /// Hands an import job over to the new master after this node has become a replica.
    fn hand_job_to_master(&mut self, ctx: &mut Ctx<'_>, at: usize) {
        self.set_job_state(ctx, at, JobState::OnPrimary);
        let job = &mut self.slot_migration.jobs[at];
        job.ends = None;
        if let Some(link) = job.link.take() {
            ctx.out.effects.push(Effect::ReplClose(link));
            self.replication.callers.remove(&link);
        }
    }

    /// Completes each export job whose target now owns the slots.
    pub(super) fn end_jobs_by_owner(&mut self, ctx: &mut Ctx<'_>) {
        for at in 0..self.slot_migration.jobs.len() {
            let job = &self.slot_migration.jobs[at];
            let target = job.ends.and_then(|(_, target)| self.bus.table.find(target));
            if job.side == JobSide::Export
                && job.state.is_in_progress()
                && job.slots.iter().all(|slot| self.bus.slots.owner(slot) == target)
            {
                let after = " slots are now owned by target node.";
                self.log_job(ctx, at, Level::Notice, ("Slot migration", after));
                self.finish_job(ctx, at, JobState::Success, "");
            }
        }
    }

    /// Deletes the keys of a slot and propagates the deletions.
    pub(crate) fn delete_keys_of(&mut self, ctx: &mut Ctx<'_>, slot: Slot) {
        self.in_each_database(&mut |node| {
            for key in node.keys.keys_in_slot(slot).map(<[u8]>::to_vec).collect::<Vec<_>>() {
                node.propagate_in(ctx, Some(slot), args([b"DEL".to_vec(), key]));
            }
        });
        self.drop_slot(ctx, slot);
    }

    /// Fails all running jobs. If `of` is set, only the jobs on that side are affected.
    pub(super) fn fail_jobs(&mut self, ctx: &mut Ctx<'_>, of: Option<JobSide>, why: &str) {
        for at in 0..self.slot_migration.jobs.len() {
            let job = &self.slot_migration.jobs[at];
            if job.state.is_in_progress() && of.is_none_or(|side| job.side == side) {
                self.finish_job(ctx, at, JobState::Failed, why);
            }
        }
    }

    /// Handles `CLUSTER CANCELSLOTMIGRATIONS` by cancelling all exports. Returns true if any were
    /// cancelled.
    pub(crate) fn cancel_jobs(&mut self, ctx: &mut Ctx<'_>) -> bool {
        let jobs = self.slot_migration.jobs.iter().enumerate();
        let exports = jobs.filter(|(_, job)| job.side == JobSide::Export && !job.state.is_over());
        let exports: Vec<usize> = exports.map(|(at, _)| at).collect();
        for &at in &exports {
            self.finish_job(ctx, at, JobState::Cancelled, "");
        }
        if !exports.is_empty() {
            let client = self.requester();
            notice!(
                self,
                ctx,
                "Canceled all in progress slot migrations (user request from '{client}')"
            );
        }
        !exports.is_empty()
    }

    /// Times out unresponsive jobs, advances exports and sends keepalives.
    pub(super) fn jobs_cron(&mut self, ctx: &mut Ctx<'_>) {
        let (now, timeout) = (self.unix_now(), self.config.repl_timeout);
        let keepalive_due = self.bus.cron_iteration.is_multiple_of(ALIVE_RUNS);
        for at in 0..self.slot_migration.jobs.len() {
            let job = &self.slot_migration.jobs[at];
            let is_watched = job.state.is_in_progress()
                && !matches!(job.state, JobState::FailoverGranted | JobState::OnPrimary);
            let last_seen = if job.side == JobSide::Export { job.acked } else { job.last_received };
            if is_watched && now - last_seen > timeout {
                let after = " after not receiving ack for too long";
                self.log_job(ctx, at, Level::Warning, ("Timing out slot migration", after));
                let why = "Timed out after too long with no interaction";
                self.finish_job(ctx, at, JobState::Failed, why);
                continue;
            }
            if job.side == JobSide::Export {
                self.export_job_cron(ctx, at);
            }
            let job = &self.slot_migration.jobs[at];
            let is_silent = matches!(
                job.state,
                JobState::Snapshotting
                    | JobState::WaitingForAck
                    | JobState::Connecting
                    | JobState::Authenticating
                    | JobState::Establishing
                    | JobState::Established
            );
            if let Some(link) = job.link.filter(|_| keepalive_due && is_watched && !is_silent) {
                self.signal_slots(ctx, link, SlotSignal::Alive);
            }
        }
    }
}
