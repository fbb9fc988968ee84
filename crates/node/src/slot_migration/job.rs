//! The state of a Valkey 9 migration job, and its representation in `CLUSTER GETSLOTMIGRATIONS` and
//! the log.

use crate::Node;
use crate::effect::{Ctx, LinkId, Notice};
use crate::slot_migration::report_milestone;
use crate::slot_migration::task::{named_states, ranges};
use crate::wire::migration::MigrationId;
use crate::wire::replication::Write;
use sim_store::id::NodeIx;
use sim_store::resp3::Reply;
use sim_store::slot::SlotSet;
use sim_store::text::log::Level;
use sim_store::time::Millis;

/// A node's role in a migration job.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum JobSide {
    /// The node is the source of the slots.
    Export,
    /// The node is the target.
    Import,
}

named_states! {
    /// The state of a migration job.
    JobState:
    /// The source is connecting to the target.
    Connecting = "connecting",
    /// The source is waiting for the reply to `AUTH`.
    Authenticating = "reading-auth-response",
    /// The source is sending `ESTABLISH`.
    Establishing = "sending-establish-command",
    /// The source is waiting for the reply to `ESTABLISH`.
    Established = "reading-establish-response",
    /// The source is waiting to fork the snapshot child.
    WaitingToSnapshot = "waiting-to-snapshot",
    /// A child of the source is sending the snapshot.
    Snapshotting = "snapshotting",
    /// The source is streaming writes.
    Replicating = "replicating",
    /// The source has paused writes.
    FailoverPaused = "failover-paused",
    /// The target has accepted the job and is waiting for the source's first ACK.
    WaitingForAck = "waiting-for-ack",
    /// The target is receiving the snapshot.
    ReceivingSnapshot = "receiving-snapshot",
    /// The target has the snapshot and has requested a pause.
    WaitingForPaused = "waiting-for-paused",
    /// The target has all writes and has requested the slots.
    FailoverRequested = "failover-requested",
    /// The source has allowed the target to take over the slots.
    FailoverGranted = "failover-granted",
    /// The target is deleting the keys of a failed import.
    CleaningUp = "cleaning-up",
    /// The node is a replica whose master is importing the slots.
    OnPrimary = "occurring-on-primary",
    /// The target owns the slots.
    Success = "success",
    /// The job failed and will not be retried.
    Failed = "failed",
    /// An operator cancelled the job.
    Cancelled = "cancelled",
}

impl JobState {
    /// Returns true for a terminal state.
    pub(super) const fn is_over(self) -> bool {
        matches!(self, JobState::Success | JobState::Failed | JobState::Cancelled)
    }

    /// Returns true if the job can still succeed.
    pub(super) const fn is_in_progress(self) -> bool {
        !self.is_over() && !matches!(self, JobState::CleaningUp)
    }
}

/// A Valkey slot migration job.
#[derive(Debug, Clone)]
pub(crate) struct SlotJob {
    pub(super) id: MigrationId,
    pub(super) side: JobSide,
    pub(super) slots: SlotSet,
    pub(super) state: JobState,
    /// The source and target nodes, or `None` on a replica that only tracks its master's job.
    pub(super) ends: Option<(NodeIx, NodeIx)>,
    /// The creation time. All times in a job except `pause_end` are Unix times in seconds.
    pub(super) created: i64,
    pub(super) updated: i64,
    pub(super) acked: i64,
    /// The time of the last message from the other side.
    pub(super) last_received: i64,
    pub(super) link: Option<LinkId>,
    /// The failure reason, or empty if there is none.
    pub(super) message: String,
    /// The time at which the source's write pause for this job ends.
    pub(super) pause_end: Option<Millis>,
    /// Writes that are held back until the snapshot has been sent.
    pub(super) held_back: Vec<Write>,
}

impl SlotJob {
    pub(super) fn new(
        id: MigrationId,
        side: JobSide,
        slots: SlotSet,
        state: JobState,
        ends: Option<(NodeIx, NodeIx)>,
        now: i64,
    ) -> SlotJob {
        SlotJob {
            id,
            side,
            slots,
            state,
            ends,
            created: now,
            updated: now,
            acked: now,
            last_received: now,
            link: None,
            message: String::new(),
            pause_end: None,
            held_back: Vec::new(),
        }
    }

    /// Returns the description that identifies the job in log lines.
    pub(super) fn describe(&self, ctx: &Ctx<'_>) -> String {
        let (operation, other, node) = match self.side {
            JobSide::Export => ("export", "target", self.ends.map(|(_, target)| target)),
            JobSide::Import => ("import", "source", self.ends.map(|(source, _)| source)),
        };
        let node = node.map_or_else(|| "unknown".to_owned(), |node| ctx.ids.id(node).to_string());
        let (id, slots) = (self.id, ranges(&self.slots));
        format!("{{name: {id}, operation: {operation}, {other}_node_id: {node}, slots: {slots}}}")
    }

    /// Returns the notice for the job's start or failure, or `None` on a replica.
    pub(super) fn notice(&self, begins: bool) -> Option<Notice> {
        let slots = self.slots.len();
        self.ends.map(|(from, to)| Notice::SlotMigration { from, to, slots, begins })
    }

    fn reply(&self, ctx: &Ctx<'_>) -> Reply {
        let operation = match self.side {
            JobSide::Export => "EXPORT",
            JobSide::Import => "IMPORT",
        };
        let mut fields = vec![
            ("name", Reply::bulk(self.id.to_string())),
            ("operation", Reply::bulk(operation)),
            ("slot_ranges", Reply::bulk(ranges(&self.slots))),
        ];
        if let Some((source, target)) = self.ends {
            fields.push(("target_node", Reply::bulk(ctx.ids.id(target).to_string())));
            fields.push(("source_node", Reply::bulk(ctx.ids.id(source).to_string())));
        }
        fields.extend([
            ("create_time", Reply::Int(self.created)),
            ("last_update_time", Reply::Int(self.updated)),
            ("last_ack_time", Reply::Int(self.acked)),
            ("state", Reply::bulk(self.state.name())),
            ("message", Reply::bulk(self.message.as_str())),
            ("cow_size", Reply::Int(0)),
            ("remaining_repl_size", Reply::Int(0)),
        ]);
        Reply::map(fields)
    }
}

impl Node {
    /// Builds the reply to `CLUSTER GETSLOTMIGRATIONS`, with the newest job first.
    pub(crate) fn slot_jobs(&self, ctx: &Ctx<'_>) -> Reply {
        Reply::Array(self.slot_migration.jobs.iter().map(|job| job.reply(ctx)).collect())
    }

    /// Logs the description of job `at`, with `before` as a prefix and `after` as a suffix.
    pub(super) fn log_job(
        &self,
        ctx: &mut Ctx<'_>,
        at: usize,
        level: Level,
        (before, after): (&str, &str),
    ) {
        let Some(job) = self.slot_migration.jobs.get(at) else { return };
        let text = format!("{before} {}{after}", job.describe(ctx));
        self.log(ctx, level, format_args!("{text}"));
    }

    /// Moves a job to a new state and logs the transition.
    pub(super) fn set_job_state(&mut self, ctx: &mut Ctx<'_>, at: usize, state: JobState) {
        let now = self.unix_now();
        let Some(job) = self.slot_migration.jobs.get_mut(at) else { return };
        job.updated = now;
        let before = std::mem::replace(&mut job.state, state).name();
        report_milestone(ctx, state.name());
        let change = format!(" state transition: {before} -> {}", state.name());
        self.log_job(ctx, at, Level::Notice, ("Slot migration", &change));
    }
}
