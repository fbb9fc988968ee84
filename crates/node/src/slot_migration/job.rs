//! The state of a Valkey 9 migration job, and its representation in `CLUSTER GETSLOTMIGRATIONS` and
//! the log.

use crate::Node;
use crate::effect::{Ctx, LinkId, Notice};
use crate::slot_migration::task::{format_ranges, named_states};
use crate::slot_migration::{MigrationEvent, report_milestone};
use crate::wire::migration::MigrationId;
use crate::wire::replication::Write;
use sim_core::resp3::Reply;
use sim_core::{Millis, NodeIx, SlotSet};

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
    pub(super) const fn is_finished(self) -> bool {
        matches!(self, JobState::Success | JobState::Failed | JobState::Cancelled)
    }

    /// Returns true if the job fails when the other side stays silent for `repl-timeout`.
    pub(super) const fn can_time_out(self) -> bool {
        self.is_in_progress() && !matches!(self, JobState::FailoverGranted | JobState::OnPrimary)
    }

    /// Returns false during the handshake, and while the snapshot child uses the connection.
    pub(super) const fn allows_keepalive(self) -> bool {
        !matches!(
            self,
            JobState::Connecting
                | JobState::Authenticating
                | JobState::Establishing
                | JobState::Established
                | JobState::WaitingForAck
                | JobState::Snapshotting
        )
    }

    /// Returns true if the job can still succeed.
    pub(super) const fn is_in_progress(self) -> bool {
        !self.is_finished() && !matches!(self, JobState::CleaningUp)
    }
}

/// The two nodes that take part in a job.
#[derive(Debug, Clone, Copy)]
pub(super) struct JobNodes {
    pub(super) source: NodeIx,
    pub(super) target: NodeIx,
}

/// A Valkey slot migration job.
#[derive(Debug, Clone)]
pub(crate) struct SlotJob {
    pub(super) id: MigrationId,
    pub(super) side: JobSide,
    pub(super) slots: SlotSet,
    pub(super) state: JobState,
    /// The source and target nodes, or `None` on a replica that only tracks its master's job.
    pub(super) nodes: Option<JobNodes>,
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
    pub(super) buffered_writes: Vec<Write>,
    /// True if the snapshot has left another database than 0 selected, and no write has followed.
    /// A real source then omits the SELECT before a write to database 0.
    pub(super) has_stale_database: bool,
}

impl SlotJob {
    pub(super) fn new(
        id: MigrationId,
        side: JobSide,
        slots: SlotSet,
        state: JobState,
        nodes: Option<JobNodes>,
        now: i64,
    ) -> SlotJob {
        SlotJob {
            id,
            side,
            slots,
            state,
            nodes,
            created: now,
            updated: now,
            acked: now,
            last_received: now,
            link: None,
            message: String::new(),
            pause_end: None,
            buffered_writes: Vec::new(),
            has_stale_database: false,
        }
    }

    /// Returns the description that identifies the job in log lines.
    pub(super) fn describe(&self, ctx: &Ctx<'_>) -> String {
        let (operation, peer_role, peer) = match self.side {
            JobSide::Export => ("export", "target", self.nodes.map(|nodes| nodes.target)),
            JobSide::Import => ("import", "source", self.nodes.map(|nodes| nodes.source)),
        };
        let peer_id = match peer {
            Some(peer) => ctx.ids.id(peer).to_string(),
            None => "unknown".to_owned(),
        };

        format!(
            "{{name: {}, operation: {operation}, {peer_role}_node_id: {peer_id}, slots: {}}}",
            self.id,
            format_ranges(&self.slots)
        )
    }

    pub(super) fn is_export_in_progress(&self) -> bool {
        self.side == JobSide::Export && self.state.is_in_progress()
    }

    /// Returns the notice for the job's start or failure, or `None` on a replica.
    pub(super) fn notice(&self, event: MigrationEvent) -> Option<Notice> {
        let is_start = event == MigrationEvent::Started;
        let JobNodes { source, target } = self.nodes?;
        Some(Notice::SlotMigration { from: source, to: target, slots: self.slots.len(), is_start })
    }

    /// Builds this job's entry in the reply to `CLUSTER GETSLOTMIGRATIONS`.
    fn reply(&self, ctx: &Ctx<'_>) -> Reply {
        let operation = match self.side {
            JobSide::Export => "EXPORT",
            JobSide::Import => "IMPORT",
        };

        let mut fields = vec![
            ("name", Reply::bulk(self.id.to_string())),
            ("operation", Reply::bulk(operation)),
            ("slot_ranges", Reply::bulk(format_ranges(&self.slots))),
        ];
        if let Some(JobNodes { source, target }) = self.nodes {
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

    /// Returns the text that identifies a job in log lines.
    pub(super) fn job_label(&self, ctx: &Ctx<'_>, index: usize) -> String {
        self.slot_migration.jobs[index].describe(ctx)
    }

    /// Moves a job to a new state and logs the transition.
    pub(super) fn set_job_state(&mut self, ctx: &mut Ctx<'_>, index: usize, state: JobState) {
        let now = self.unix_now();
        let Some(job) = self.slot_migration.jobs.get_mut(index) else { return };
        let previous = job.state.name();
        job.state = state;
        job.updated = now;

        report_milestone(ctx, state.name());
        let label = job.describe(ctx);
        notice!(
            self,
            ctx,
            "Slot migration {label} state transition: {previous} -> {}",
            state.name()
        );
    }
}
