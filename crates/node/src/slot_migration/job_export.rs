//! The source's side of a Valkey 9 migration. It sends the snapshot and then the writes over one
//! connection, pauses writes, and lets the target take over the slots. Failed jobs are not retried.

use std::sync::Arc;

use crate::Node;
use crate::effect::{Ctx, Effect, KnownDifference, LinkId, LinkLoss};
use crate::slot_migration::job::{JobNodes, JobSide, JobState, SlotJob};
use crate::slot_migration::report_milestone;
use crate::table::PeerIx;
use crate::wire::migration::{MigrationId, SlotMessage, SlotSignal};
use crate::wire::replication::{ReplMessage, Write};
use sim_core::{Millis, Since, Slot, SlotSet};

/// The minimum time for which writes stay paused after the slots have been granted to the target.
const TAKEOVER_TIME: Millis = Millis(2_000);

const SELECTS_AFTER_SNAPSHOT: Since = Since::valkey(9, 2);

impl Node {
    /// Handles `CLUSTER MIGRATESLOTS` by starting one export job per target.
    pub(crate) fn export_slots(&mut self, ctx: &mut Ctx<'_>, moves: Vec<(SlotSet, PeerIx)>) {
        let now = self.unix_now();
        let source = self.bus.table.node(self.bus.myself);

        // The new jobs go to the front of the list, in the order of the command's arguments.
        let new_job_count = moves.len();
        for (index, (slots, target)) in moves.into_iter().enumerate() {
            let id = MigrationId::random(&mut self.replication.rng);
            let nodes = Some(JobNodes { source, target: self.bus.table.node(target) });
            let job = SlotJob::new(id, JobSide::Export, slots, JobState::Connecting, nodes, now);
            self.slot_migration.jobs.insert(index, job);
        }

        let client = self.describe_current_client();
        for index in (0..new_job_count).rev() {
            let label = self.job_label(ctx, index);
            notice!(
                self,
                ctx,
                "Slot migration initiated through CLUSTER MIGRATESLOTS command: {label} (user \
                 request from '{client}')"
            );
            report_milestone(ctx, JobState::Connecting.name());
            self.connect_to_target(ctx, index);
        }
    }

    fn connect_to_target(&mut self, ctx: &mut Ctx<'_>, index: usize) {
        let job = &self.slot_migration.jobs[index];
        let Some(target) = job.nodes.and_then(|nodes| self.bus.table.find(nodes.target)) else {
            let reason = "Unable to connect to target node: target node not found";
            self.finish_job(ctx, index, JobState::Failed, reason);
            return;
        };

        let endpoint = ctx.ids.endpoint(self.bus.table.endpoint(target));
        let label = job.describe(ctx);
        let ip = endpoint.ip_text();
        notice!(self, ctx, "Connecting slot migration {label} (ip: {ip}, port {})", endpoint.port);

        let link = ctx.out.new_link();
        self.slot_migration.jobs[index].link = Some(link);
        ctx.out.effects.push(Effect::ReplConnect { link, to: endpoint });
    }

    /// Sends `AUTH` or `ESTABLISH` once the connection to the target is up.
    pub(super) fn handle_target_connected(&mut self, ctx: &mut Ctx<'_>, link: LinkId) {
        let Some(index) = self.slot_migration.job_of(link) else { return };
        let label = self.job_label(ctx, index);
        notice!(self, ctx, "Slot migration {label} connection established.");

        match self.master_auth_message() {
            Some(auth) => {
                ctx.out.effects.push(Effect::ReplSend(link, auth));
                self.set_job_state(ctx, index, JobState::Authenticating);
            }
            None => self.send_establish(ctx, index, link),
        }
    }

    /// Handles the target's reply to `AUTH`.
    pub(super) fn handle_auth_reply(
        &mut self,
        ctx: &mut Ctx<'_>,
        link: LinkId,
        reply: &ReplMessage,
    ) {
        let Some(index) = self.slot_migration.job_of(link) else { return };
        if let ReplMessage::Error(error) = reply {
            let reason = format!("Failed to AUTH to target node: -{error}");
            return self.finish_job(ctx, index, JobState::Failed, &reason);
        }

        let label = self.job_label(ctx, index);
        notice!(self, ctx, "Successfully authenticated slot migration {label}");
        self.send_establish(ctx, index, link);
    }

    fn send_establish(&mut self, ctx: &mut Ctx<'_>, index: usize, link: LinkId) {
        self.set_job_state(ctx, index, JobState::Establishing);

        let job = &self.slot_migration.jobs[index];
        let Some(nodes) = job.nodes else { return };
        let slots = Arc::new(job.slots.clone());
        let request = SlotMessage::Establish { id: job.id, slots, from: nodes.source };
        self.send_slot_message(ctx, link, request);
        self.set_job_state(ctx, index, JobState::Established);
    }

    /// Handles a message from the target.
    pub(super) fn handle_target_message(
        &mut self,
        ctx: &mut Ctx<'_>,
        index: usize,
        message: SlotMessage,
    ) {
        let now = self.unix_now();
        let job = &mut self.slot_migration.jobs[index];
        let Some(link) = job.link else { return };

        match message {
            SlotMessage::Status(_) if job.state == JobState::Established => {
                self.set_job_state(ctx, index, JobState::WaitingToSnapshot);
                self.send_slot_signal(ctx, link, SlotSignal::Keepalive);
            }
            SlotMessage::Error(error) => {
                let reason = format!("Received error during handshake to target: -{error}\r\n");
                self.finish_job(ctx, index, JobState::Failed, &reason);
            }
            SlotMessage::Signal(SlotSignal::Keepalive) => job.acked = now,
            SlotMessage::Signal(SlotSignal::RequestPause) => {
                // The target can have the whole snapshot before the child has been reaped.
                if job.state == JobState::Snapshotting {
                    self.begin_streaming(ctx, index);
                }
                self.pause_for_job(ctx, index, link);
            }
            SlotMessage::Signal(SlotSignal::RequestFailover) => self.grant_slots(ctx, index, link),
            _ => {}
        }
    }

    /// Forks the snapshot child unless another child is running.
    fn begin_snapshot(&mut self, ctx: &mut Ctx<'_>, index: usize) {
        let job = &self.slot_migration.jobs[index];
        let Some(link) = job.link else { return };
        if self.server.storage.child.is_some() {
            return;
        }

        let slots = job.slots.clone();
        let label = job.describe(ctx);
        self.slot_migration.snapshot_job = Some(job.id);
        self.slot_migration.jobs[index].has_stale_database = !SELECTS_AFTER_SNAPSHOT
            .is_in(self.config.version.release())
            && self.keys.databases().any(|(number, keys)| {
                number != 0 && slots.iter().any(|slot| keys.count_in_slot(slot) > 0)
            });

        notice!(self, ctx, "Beginning snapshot of slot migration {label}.");
        let pid = self.send_keys(ctx, link, &slots);
        notice!(self, ctx, "Started child process {pid} for slot migration {label}");
        self.set_job_state(ctx, index, JobState::Snapshotting);
    }

    /// Starts streaming writes once the snapshot has been sent. Buffered writes are sent first.
    pub(super) fn begin_streaming(&mut self, ctx: &mut Ctx<'_>, index: usize) {
        self.set_job_state(ctx, index, JobState::Replicating);
        let label = self.job_label(ctx, index);
        notice!(self, ctx, "Slot migration {label} snapshot finished, starting streaming.");

        let job = &mut self.slot_migration.jobs[index];
        let Some(link) = job.link else { return };
        for write in std::mem::take(&mut job.buffered_writes) {
            self.send_slot_message(ctx, link, SlotMessage::Write(write));
        }
    }

    fn pause_for_job(&mut self, ctx: &mut Ctx<'_>, index: usize, link: LinkId) {
        // The simulator has no output buffer, so the remaining size is always 0.
        let label = self.job_label(ctx, index);
        notice!(
            self,
            ctx,
            "Pausing writes (remaining_repl_size is 0) to allow slot migration {label} to finalize \
             failover."
        );

        let pause_end = ctx.now.millis() + self.config.slot_export_pause();
        self.slot_migration.jobs[index].pause_end = Some(pause_end);
        self.clients.note_pause_start(ctx.now.millis());
        self.clients.paused_for_migration = true;
        self.send_slot_signal(ctx, link, SlotSignal::Paused);
        self.set_job_state(ctx, index, JobState::FailoverPaused);
    }

    /// Lets the target take over the slots, unless the write pause has expired.
    fn grant_slots(&mut self, ctx: &mut Ctx<'_>, index: usize, link: LinkId) {
        let now = ctx.now.millis();
        let job = &mut self.slot_migration.jobs[index];
        let Some(end) = job.pause_end.filter(|&end| end >= now) else {
            let reason = "Unpaused before failover completed";
            return self.finish_job(ctx, index, JobState::Failed, reason);
        };
        job.pause_end = Some(end.max(now + TAKEOVER_TIME));
        self.send_slot_signal(ctx, link, SlotSignal::FailoverGranted);
        self.set_job_state(ctx, index, JobState::FailoverGranted);
        self.bus.set_granted_slots(self.slot_migration.granted_slots());
    }

    /// Forwards a write to each job that is exporting its slot. If a job is still sending its
    /// snapshot, the write is buffered instead.
    pub(super) fn feed_jobs(&mut self, ctx: &mut Ctx<'_>, slot: Slot, write: &Write) {
        for index in 0..self.slot_migration.jobs.len() {
            let job = &mut self.slot_migration.jobs[index];
            if job.side != JobSide::Export || !job.slots.contains(slot) {
                continue;
            }
            if job.has_stale_database && job.state.is_in_progress() && write.database() == 0 {
                ctx.out.known_differences.note(KnownDifference::MigratedDatabase);
            }
            job.has_stale_database = false;

            match (job.state, job.link) {
                (JobState::Snapshotting, _) => job.buffered_writes.push(write.clone()),
                (JobState::Replicating, Some(link)) => {
                    self.send_slot_message(ctx, link, SlotMessage::Write(write.clone()));
                }
                _ => {}
            }
        }
    }

    /// Handles a refused or lost connection to the target. Once the slots have been granted, this
    /// no longer fails the job. The outcome then depends on which node ends up owning them.
    pub(super) fn target_lost(&mut self, ctx: &mut Ctx<'_>, index: usize, loss: LinkLoss) {
        self.slot_migration.jobs[index].link = None;
        let state = self.slot_migration.jobs[index].state;

        if state == JobState::Connecting {
            let error = match loss {
                LinkLoss::Refused => "Connection refused",
                LinkLoss::Closed | LinkLoss::Reset => "Connection reset by peer",
            };
            let reason = format!("Unable to connect to target node: {error}");
            self.finish_job(ctx, index, JobState::Failed, &reason);
            return;
        }
        if state == JobState::Authenticating {
            let reason = "Target node did not respond to AUTH command";
            self.finish_job(ctx, index, JobState::Failed, reason);
            return;
        }

        let label = self.job_label(ctx, index);
        notice!(self, ctx, "Slot migration {label} connection lost");
        if state != JobState::FailoverGranted {
            let reason = "Connection lost to target. Check CLUSTER GETSLOTMIGRATIONS on the target \
                          node for more information.";
            self.finish_job(ctx, index, JobState::Failed, reason);
        }
        self.kill_snapshot_child(ctx, index);
    }

    /// Starts a delayed snapshot, or fails an export whose pause has expired or whose granted
    /// slots are unassigned.
    pub(super) fn export_job_cron(&mut self, ctx: &mut Ctx<'_>, index: usize) {
        let job = &self.slot_migration.jobs[index];
        let pause_expired = job.pause_end.is_some_and(|end| end < ctx.now.millis());

        match job.state {
            JobState::WaitingToSnapshot => self.begin_snapshot(ctx, index),
            JobState::FailoverPaused if pause_expired => {
                let label = job.describe(ctx);
                warning!(self, ctx, "Slot migration {label} timed out during slot failover.");
                let reason = "Timed out before streaming completed";
                self.finish_job(ctx, index, JobState::Failed, reason);
            }
            JobState::FailoverGranted if pause_expired => {
                let label = job.describe(ctx);
                warning!(
                    self,
                    ctx,
                    "Write loss risk! During slot migration {label}, new owner did not broadcast \
                     ownership before we unpaused ourselves. Any writes we have recorded since \
                     unpausing may be lost!"
                );
                let reason = "Unpaused before migration completed (migration may have succeeded \
                              with lost writes)";
                self.finish_job(ctx, index, JobState::Failed, reason);
            }
            JobState::FailoverGranted => self.check_owner(ctx, index),
            _ => {}
        }
    }
}
