//! The state of a Redis 8.4 migration task, and its representation in `CLUSTER MIGRATION STATUS`.

use crate::effect::{Ctx, LinkId, Notice};
use crate::slot_migration::report_milestone;
use crate::slot_migration::{MigrationEvent, SlotMigrations};
use crate::wire::migration::MigrationId;
use crate::wire::replication::Write;
use sim_core::resp3::Reply;
use sim_core::{Millis, NodeIx, SlotSet};

/// A node's role in a migration task.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum TaskSide {
    Destination,
    Source,
}

impl TaskSide {
    /// Returns the operation name for `CLUSTER MIGRATION STATUS`.
    pub(super) const fn operation(self) -> &'static str {
        match self {
            TaskSide::Destination => "import",
            TaskSide::Source => "migrate",
        }
    }

    /// Returns the prefix for the task's log lines.
    pub(super) const fn log_prefix(self) -> &'static str {
        match self {
            TaskSide::Destination => "Import",
            TaskSide::Source => "Migrate",
        }
    }
}

/// Defines a state enum along with the names that replies and log lines use.
macro_rules! named_states {
    ($(#[$about:meta])* $states:ident: $($(#[$doc:meta])* $state:ident = $name:literal,)+) => {
        $(#[$about])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub(crate) enum $states {
            $($(#[$doc])* $state,)+
        }

        impl $states {
            pub(crate) const ALL: &[$states] = &[$($states::$state),+];

            /// Returns the name used in replies and log lines.
            pub(crate) const fn name(self) -> &'static str {
                match self {
                    $($states::$state => $name,)+
                }
            }
        }
    };
}
pub(super) use named_states;

named_states! {
    /// The state of a task or of its RDB channel.
    TaskState:
    /// The task has not started yet.
    New = "none",
    /// The destination is connecting to the source.
    Connecting = "connecting",
    /// The destination is waiting for the reply to `AUTH`.
    AuthReply = "auth-reply",
    /// The destination has sent its node ID and is waiting for the reply.
    HandshakeReply = "handshake-reply",
    /// The destination has requested the slots and is waiting for the reply.
    SyncslotsReply = "syncslots-reply",
    /// The destination is opening the RDB channel.
    InitRdbchannel = "init-rdbchannel",
    /// The destination has requested the snapshot on the RDB channel.
    RdbchannelReply = "rdbchannel-reply",
    /// The snapshot is being transferred on the RDB channel.
    RdbchannelTransfer = "rdbchannel-transfer",
    /// The destination is receiving the snapshot and buffering concurrent writes.
    AccumulateBuffer = "accumulate-buffer",
    /// The destination has the whole snapshot.
    ReadyToStream = "ready-to-stream",
    /// The destination applies writes as they arrive.
    WaitStreamEof = "wait-stream-eof",
    /// The destination is taking over the slots.
    Takeover = "takeover",
    /// The source is waiting for the RDB channel.
    WaitRdbchannel = "wait-rdbchannel",
    /// The source is waiting to fork the snapshot child.
    WaitBgsaveStart = "wait-bgsave-start",
    /// The source is streaming writes while its child sends the snapshot.
    SendBulkAndStream = "send-bulk-and-stream",
    /// The source is streaming writes.
    SendStream = "send-stream",
    /// The source has paused writes.
    Handoff = "handoff",
    /// The source has sent `STREAM-EOF` and is waiting for the destination to claim the slots.
    StreamEof = "stream-eof",
    /// The destination owns the slots.
    Completed = "completed",
    /// The task failed, and the destination will retry it.
    Failed = "failed",
    /// The task was cancelled.
    Canceled = "canceled",
}

/// One side of a Redis slot migration task.
#[derive(Debug, Clone)]
pub(crate) struct SlotTask {
    pub(super) id: MigrationId,
    pub(super) slots: SlotSet,
    pub(super) side: TaskSide,
    pub(super) state: TaskState,
    /// The state of the RDB channel.
    pub(super) channel_state: TaskState,
    pub(super) source: NodeIx,
    pub(super) destination: NodeIx,
    /// The most recent error, or empty if there is none.
    pub(super) error: String,
    pub(super) retries: u32,
    pub(super) created: Millis,
    pub(super) started: Option<Millis>,
    pub(super) ended: Option<Millis>,
    /// The time at which the source paused writes.
    pub(super) paused_at: Option<Millis>,
    /// The main connection, which carries the writes. `channel` carries the snapshot.
    pub(super) main_link: Option<LinkId>,
    pub(super) rdb_link: Option<LinkId>,
    /// The Unix time of the last message from the other side, in seconds.
    pub(super) last_received: i64,
    /// The number of bytes of writes sent by the source. `applied` counts the bytes executed by the
    /// destination.
    pub(super) sent: u64,
    pub(super) applied: u64,
    /// Writes that reached the destination before the snapshot was complete.
    pub(super) buffer: Vec<Write>,
}

impl SlotTask {
    pub(super) fn new(
        id: MigrationId,
        slots: SlotSet,
        side: TaskSide,
        source: NodeIx,
        destination: NodeIx,
        now: Millis,
    ) -> SlotTask {
        SlotTask {
            id,
            slots,
            side,
            state: TaskState::New,
            channel_state: TaskState::New,
            source,
            destination,
            error: String::new(),
            retries: 0,
            created: now,
            started: None,
            ended: None,
            paused_at: None,
            main_link: None,
            rdb_link: None,
            last_received: now.0 / 1_000,
            sent: 0,
            applied: 0,
            buffer: Vec::new(),
        }
    }

    /// Moves the task to a new state.
    pub(super) fn set_state(&mut self, ctx: &mut Ctx<'_>, state: TaskState) {
        self.state = state;
        report_milestone(ctx, state.name());
    }

    /// Resets the task for another attempt.
    pub(super) fn retry(self) -> SlotTask {
        SlotTask {
            error: self.error,
            retries: self.retries + 1,
            started: self.started,
            ..SlotTask::new(
                self.id,
                self.slots,
                self.side,
                self.source,
                self.destination,
                self.created,
            )
        }
    }

    pub(super) fn has_link(&self, link: LinkId) -> bool {
        self.main_link == Some(link) || self.rdb_link == Some(link)
    }

    /// Returns true while the source forwards writes to the destination.
    pub(super) fn is_streaming(&self) -> bool {
        matches!(self.state, TaskState::SendBulkAndStream | TaskState::SendStream)
    }

    /// Returns the notice for the task's start or failure.
    pub(super) fn notice(&self, event: MigrationEvent) -> Notice {
        let is_start = event == MigrationEvent::Started;
        Notice::SlotMigration {
            from: self.source,
            to: self.destination,
            slots: self.slots.len(),
            is_start,
        }
    }

    /// Builds this task's entry in the reply to `CLUSTER MIGRATION STATUS`.
    fn reply(&self, ctx: &Ctx<'_>) -> Reply {
        let write_pause = match (self.state, self.ended, self.paused_at) {
            (TaskState::Completed, Some(ended), Some(paused)) => ended - paused,
            _ => Millis(0),
        };

        Reply::map([
            ("id", Reply::bulk(self.id.to_string())),
            ("slots", Reply::bulk(format_ranges(&self.slots))),
            ("source", Reply::bulk(ctx.ids.id(self.source).to_string())),
            ("dest", Reply::bulk(ctx.ids.id(self.destination).to_string())),
            ("operation", Reply::bulk(self.side.operation())),
            ("state", Reply::bulk(self.state.name())),
            ("last_error", Reply::bulk(self.error.as_str())),
            ("retries", Reply::Int(self.retries.into())),
            ("create_time", Reply::Int(self.created.0)),
            ("start_time", Reply::Int(self.started.map_or(-1, |time| time.0))),
            ("end_time", Reply::Int(self.ended.map_or(-1, |time| time.0))),
            ("write_pause_ms", Reply::Int(write_pause.0)),
        ])
    }
}

/// Formats slots as space-separated ranges, such as `0-99 300-300`.
pub(super) fn format_ranges(slots: &SlotSet) -> String {
    let runs = slots.runs().map(|(first, last)| format!("{first}-{last}"));
    runs.collect::<Vec<_>>().join(" ")
}

impl SlotMigrations {
    /// Builds the reply to `CLUSTER MIGRATION STATUS [ID id | ALL]`, covering the current and
    /// finished tasks.
    pub(crate) fn migration_status(&self, ctx: &Ctx<'_>, id: Option<&str>) -> Reply {
        let running = self.task.iter().map(|task| &**task);
        let all = running.chain(&self.finished);
        let selected = all.filter(|task| id.is_none_or(|id| task.id.to_string() == id));
        Reply::Array(selected.map(|task| task.reply(ctx)).collect())
    }
}
