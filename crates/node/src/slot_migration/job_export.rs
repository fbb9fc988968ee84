//! The source's side of a Valkey 9 migration. It sends the snapshot and then the writes over one
//! connection, pauses writes, and lets the target take over the slots. Failed jobs are not retried.

use std::sync::Arc;

use crate::Node;
use crate::effect::{Ctx, Effect, LinkId, LinkLoss};
use crate::slot_migration::job::{JobSide, JobState, SlotJob};
use crate::slot_migration::report_milestone;
use crate::table::PeerIx;
use crate::wire::migration::{MigrationId, SlotMessage, SlotSignal};
use crate::wire::replication::{ReplMessage, Write};
use sim_store::id::Endpoint;
use sim_store::slot::{Slot, SlotSet};
use sim_store::text::log::Level;
use sim_store::time::Millis;

/// The minimum time for which writes stay paused after the slots have been granted to the target.
const TAKEOVER_TIME: Millis = Millis(2_000);

impl Node {
    /// Handles `CLUSTER MIGRATESLOTS` by starting one export job per target.
    pub(crate) fn export_slots(&mut self, ctx: &mut Ctx<'_>, moves: Vec<(SlotSet, PeerIx)>) {
        let (now, me) = (self.unix_now(), self.bus.table.node(self.bus.myself));
        let count = moves.len();
        let jobs = moves.into_iter().map(|(slots, target)| {
            let id = MigrationId::random(&mut self.replication.draws);
            let ends = Some((me, self.bus.table.node(target)));
            SlotJob::new(id, JobSide::Export, slots, JobState::Connecting, ends, now)
        });
        let jobs: Vec<SlotJob> = jobs.collect();
        self.slot_migration.jobs.splice(0..0, jobs);
        let client = self.requester();
        for at in (0..count).rev() {
            let before = "Slot migration initiated through CLUSTER MIGRATESLOTS command:";
            let by = format!(" (user request from '{client}')");
            self.log_job(ctx, at, Level::Notice, (before, &by));
            report_milestone(ctx, JobState::Connecting.name());
            self.dial_target(ctx, at);
        }
    }

    fn dial_target(&mut self, ctx: &mut Ctx<'_>, at: usize) {
        let target = self.slot_migration.jobs[at].ends.map(|(_, target)| target);
        let Some(peer) = target.and_then(|target| self.bus.table.find(target)) else {
            let why = "Unable to connect to target node: target node not found";
            return self.finish_job(ctx, at, JobState::Failed, why);
        };
        let to: Endpoint = ctx.ids.endpoint(self.bus.table.endpoint(peer));
        let address = format!(" (ip: {}, port {})", to.ip_text(), to.port);
        self.log_job(ctx, at, Level::Notice, ("Connecting slot migration", &address));
        let link = ctx.out.new_link();
        self.slot_migration.jobs[at].link = Some(link);
        ctx.out.effects.push(Effect::ReplConnect { link, to });
    }

    /// Sends `AUTH` or `ESTABLISH` once the connection to the target is up.
    pub(super) fn reached_target(&mut self, ctx: &mut Ctx<'_>, link: LinkId) {
        let Some(at) = self.slot_migration.job_of(link) else { return };
        self.log_job(ctx, at, Level::Notice, ("Slot migration", " connection established."));
        match self.master_login() {
            Some(login) => {
                ctx.out.effects.push(Effect::ReplSend(link, login));
                self.set_job_state(ctx, at, JobState::Authenticating);
            }
            None => self.send_establish(ctx, at, link),
        }
    }

    /// Handles the target's reply to `AUTH`.
    pub(super) fn handle_auth_reply(
        &mut self,
        ctx: &mut Ctx<'_>,
        link: LinkId,
        reply: &ReplMessage,
    ) {
        let Some(at) = self.slot_migration.job_of(link) else { return };
        if let ReplMessage::Refused(error) = reply {
            let why = format!("Failed to AUTH to target node: -{error}");
            return self.finish_job(ctx, at, JobState::Failed, &why);
        }
        self.log_job(ctx, at, Level::Notice, ("Successfully authenticated slot migration", ""));
        self.send_establish(ctx, at, link);
    }

    fn send_establish(&mut self, ctx: &mut Ctx<'_>, at: usize, link: LinkId) {
        self.set_job_state(ctx, at, JobState::Establishing);
        let job = &self.slot_migration.jobs[at];
        let Some((from, _)) = job.ends else { return };
        let slots = Arc::new(job.slots.clone());
        self.send_slot_message(ctx, link, SlotMessage::Establish { id: job.id, slots, from });
        self.set_job_state(ctx, at, JobState::Established);
    }

    /// Handles a message from the target.
    pub(super) fn handle_target_message(
        &mut self,
        ctx: &mut Ctx<'_>,
        at: usize,
        message: SlotMessage,
    ) {
        let now = self.unix_now();
        let job = &mut self.slot_migration.jobs[at];
        let (Some(link), state) = (job.link, job.state) else { return };
        match message {
            SlotMessage::Fine(_) if state == JobState::Established => {
                self.set_job_state(ctx, at, JobState::WaitingToSnapshot);
                self.signal_slots(ctx, link, SlotSignal::Alive);
            }
            SlotMessage::Refused(error) => {
                let why = format!("Received error during handshake to target: -{error}\r\n");
                self.finish_job(ctx, at, JobState::Failed, &why);
            }
            SlotMessage::Signal(SlotSignal::Alive) => job.acked = now,
            SlotMessage::Signal(SlotSignal::PausePlease) => {
                if state == JobState::Snapshotting {
                    self.begin_streaming(ctx, at);
                }
                self.pause_for_job(ctx, at, link);
            }
            SlotMessage::Signal(SlotSignal::MayITake) => self.grant_slots(ctx, at, link),
            _ => {}
        }
    }

    /// Forks the snapshot child unless another child is running.
    fn begin_snapshot(&mut self, ctx: &mut Ctx<'_>, at: usize) {
        let job = &self.slot_migration.jobs[at];
        let (Some(link), None) = (job.link, &self.server.storage.child) else { return };
        let slots = job.slots.clone();
        self.log_job(ctx, at, Level::Notice, ("Beginning snapshot of slot migration", "."));
        let pid = self.send_keys(ctx, link, &slots);
        let before = format!("Started child process {pid} for slot migration");
        self.log_job(ctx, at, Level::Notice, (&before, ""));
        self.set_job_state(ctx, at, JobState::Snapshotting);
    }

    /// Starts streaming writes once the snapshot has been sent. Buffered writes are sent first.
    pub(super) fn begin_streaming(&mut self, ctx: &mut Ctx<'_>, at: usize) {
        self.set_job_state(ctx, at, JobState::Replicating);
        let after = " snapshot finished, starting streaming.";
        self.log_job(ctx, at, Level::Notice, ("Slot migration", after));
        let job = &mut self.slot_migration.jobs[at];
        let Some(link) = job.link else { return };
        for write in std::mem::take(&mut job.held_back) {
            self.send_slot_message(ctx, link, SlotMessage::Write(write));
        }
    }

    fn pause_for_job(&mut self, ctx: &mut Ctx<'_>, at: usize, link: LinkId) {
        let end = ctx.now.millis() + self.config.slot_export_pause();
        // The simulator has no output buffer, so the remaining size is always 0.
        let before = "Pausing writes (remaining_repl_size is 0) to allow slot migration";
        self.log_job(ctx, at, Level::Notice, (before, " to finalize failover."));
        self.slot_migration.jobs[at].pause_end = Some(end);
        self.clients.paused_for_migration = true;
        self.signal_slots(ctx, link, SlotSignal::Paused);
        self.set_job_state(ctx, at, JobState::FailoverPaused);
    }

    /// Lets the target take over the slots, unless the write pause has expired.
    fn grant_slots(&mut self, ctx: &mut Ctx<'_>, at: usize, link: LinkId) {
        let now = ctx.now.millis();
        let job = &mut self.slot_migration.jobs[at];
        let Some(end) = job.pause_end.filter(|&end| end >= now) else {
            let why = "Unpaused before failover completed";
            return self.finish_job(ctx, at, JobState::Failed, why);
        };
        job.pause_end = Some(end.max(now + TAKEOVER_TIME));
        self.signal_slots(ctx, link, SlotSignal::Granted);
        self.set_job_state(ctx, at, JobState::FailoverGranted);
        self.bus.set_granted_slots(self.slot_migration.granted_slots());
    }

    /// Forwards a write to each job that is exporting its slot. If a job is still sending its
    /// snapshot, the write is buffered instead.
    pub(super) fn feed_jobs(&mut self, ctx: &mut Ctx<'_>, slot: Slot, write: &Write) {
        for at in 0..self.slot_migration.jobs.len() {
            let job = &mut self.slot_migration.jobs[at];
            if job.side != JobSide::Export || !job.slots.contains(slot) {
                continue;
            }
            match (job.state, job.link) {
                (JobState::Snapshotting, _) => job.held_back.push(write.clone()),
                (JobState::Replicating, Some(link)) => {
                    self.send_slot_message(ctx, link, SlotMessage::Write(write.clone()));
                }
                _ => {}
            }
        }
    }

    /// Handles a refused or lost connection to the target. Once the slots have been granted, this
    /// no longer fails the job. The outcome then depends on which node ends up owning them.
    pub(super) fn target_lost(&mut self, ctx: &mut Ctx<'_>, at: usize, loss: LinkLoss) {
        let job = &mut self.slot_migration.jobs[at];
        job.link = None;
        if job.state == JobState::Connecting {
            let why = match loss {
                LinkLoss::Refused => "Connection refused",
                _ => "Connection reset by peer",
            };
            let why = format!("Unable to connect to target node: {why}");
            return self.finish_job(ctx, at, JobState::Failed, &why);
        }
        let is_granted = job.state == JobState::FailoverGranted;
        self.log_job(ctx, at, Level::Notice, ("Slot migration", " connection lost"));
        if !is_granted {
            let why = "Connection lost to target. Check CLUSTER GETSLOTMIGRATIONS on the target node \
                       for more information.";
            self.finish_job(ctx, at, JobState::Failed, why);
        }
        self.drop_target(ctx);
    }

    /// Starts a delayed snapshot, or fails an export whose pause has expired.
    pub(super) fn export_job_cron(&mut self, ctx: &mut Ctx<'_>, at: usize) {
        let job = &self.slot_migration.jobs[at];
        let is_late = job.pause_end.is_some_and(|end| end < ctx.now.millis());
        match job.state {
            JobState::WaitingToSnapshot => self.begin_snapshot(ctx, at),
            JobState::FailoverPaused if is_late => {
                let after = " timed out during slot failover.";
                self.log_job(ctx, at, Level::Warning, ("Slot migration", after));
                let why = "Timed out before streaming completed";
                self.finish_job(ctx, at, JobState::Failed, why);
            }
            JobState::FailoverGranted if is_late => {
                let after = ", new owner did not broadcast ownership before we unpaused ourselves. Any \
                             writes we have recorded since unpausing may be lost!";
                let before = "Write loss risk! During slot migration";
                self.log_job(ctx, at, Level::Warning, (before, after));
                let why = "Unpaused before migration completed (migration may have succeeded with lost \
                           writes)";
                self.finish_job(ctx, at, JobState::Failed, why);
            }
            _ => {}
        }
    }
}
