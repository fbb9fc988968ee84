//! A job: what a node remembers of a migration in Valkey 9, and how CLUSTER GETSLOTMIGRATIONS and log lines show it.

use crate::Node;
use crate::effect::{Ctx, LinkId, Notice};
use crate::slot_migration::reach;
use crate::slot_migration::task::{named_states, ranges};
use crate::wire::migration::MigrationId;
use crate::wire::replication::Write;
use sim_store::id::NodeIx;
use sim_store::resp3::Reply;
use sim_store::slot::SlotSet;
use sim_store::text::log::Level;
use sim_store::time::Millis;

/// Which part in a migration a node has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum JobSide {
    /// It gives slots away.
    Export,
    /// It gets them.
    Import,
}

named_states! {
    /// How far a job has come.
    JobState:
    /// The source opens a connection.
    Connecting = "connecting",
    /// The connection is there.
    Establishing = "sending-establish-command",
    /// The source waits for the consent of the target.
    Established = "reading-establish-response",
    /// The source waits until a child can be started.
    WaitingToSnapshot = "waiting-to-snapshot",
    /// A child sends the keys.
    Snapshotting = "snapshotting",
    /// Writes are sent.
    Replicating = "replicating",
    /// The source holds writes back.
    FailoverPaused = "failover-paused",
    /// The target has agreed, and waits for the first sign of the source.
    WaitingForAck = "waiting-for-ack",
    /// The target gets keys.
    ReceivingSnapshot = "receiving-snapshot",
    /// The target has all keys, and has asked for a pause.
    WaitingForPaused = "waiting-for-paused",
    /// The target has all writes, and has asked for the slots.
    FailoverRequested = "failover-requested",
    /// The target may take the slots.
    FailoverGranted = "failover-granted",
    /// The target deletes what it got.
    CleaningUp = "cleaning-up",
    /// A replica knows that its master gets slots.
    OnPrimary = "occurring-on-primary",
    /// The slots have a new owner.
    Success = "success",
    /// It has failed. It is not tried again.
    Failed = "failed",
    /// An operator has given it up.
    Cancelled = "cancelled",
}

impl JobState {
    /// Whether only the memory of it is left.
    pub(super) const fn is_over(self) -> bool {
        matches!(self, JobState::Success | JobState::Failed | JobState::Cancelled)
    }

    /// Whether the slots may still get to the target.
    pub(super) const fn is_under_way(self) -> bool {
        !self.is_over() && !matches!(self, JobState::CleaningUp)
    }
}

/// What a node remembers of a migration.
#[derive(Debug, Clone)]
pub(crate) struct SlotJob {
    pub(super) id: MigrationId,
    pub(super) side: JobSide,
    pub(super) slots: SlotSet,
    pub(super) state: JobState,
    /// Source and target. A replica that only knows of the job of its master does not know them.
    pub(super) ends: Option<(NodeIx, NodeIx)>,
    /// In Unix seconds, as are the next three.
    pub(super) created: i64,
    pub(super) updated: i64,
    pub(super) acked: i64,
    /// When the other side was last heard.
    pub(super) heard: i64,
    pub(super) link: Option<LinkId>,
    /// Why it is as it is.
    pub(super) message: String,
    /// Until when the source holds writes back for it.
    pub(super) pause_end: Option<Millis>,
    /// Writes that wait until all keys are sent.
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
            heard: now,
            link: None,
            message: String::new(),
            pause_end: None,
            held_back: Vec::new(),
        }
    }

    /// How log lines name it.
    pub(super) fn describe(&self, ctx: &Ctx<'_>) -> String {
        let (operation, other, node) = match self.side {
            JobSide::Export => ("export", "target", self.ends.map(|(_, target)| target)),
            JobSide::Import => ("import", "source", self.ends.map(|(source, _)| source)),
        };
        let node = node.map_or_else(|| "unknown".to_owned(), |node| ctx.ids.id(node).to_string());
        let (id, slots) = (self.id, ranges(&self.slots));
        format!("{{name: {id}, operation: {operation}, {other}_node_id: {node}, slots: {slots}}}")
    }

    /// What observers hear when it begins, or when it has failed. A replica tells nothing.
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
    /// `CLUSTER GETSLOTMIGRATIONS`: the newest first.
    pub(crate) fn slot_jobs(&self, ctx: &Ctx<'_>) -> Reply {
        Reply::Array(self.slot_migration.jobs.iter().map(|job| job.reply(ctx)).collect())
    }

    /// Logs something about a job, with its description between two texts.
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

    /// The job is in another state now.
    pub(super) fn move_job(&mut self, ctx: &mut Ctx<'_>, at: usize, state: JobState) {
        let now = self.unix_now();
        let Some(job) = self.slot_migration.jobs.get_mut(at) else { return };
        job.updated = now;
        let before = std::mem::replace(&mut job.state, state).name();
        reach(ctx, state.name());
        let change = format!(" state transition: {before} -> {}", state.name());
        self.log_job(ctx, at, Level::Notice, ("Slot migration", &change));
    }
}
