//! A task: what one side of a migration remembers of it, in Redis 8.4 and later, and how CLUSTER MIGRATION STATUS
//! shows it.

use crate::effect::{Ctx, LinkId, Notice};
use crate::slot_migration::SlotMigrations;
use crate::slot_migration::reach;
use crate::wire::migration::MigrationId;
use crate::wire::replication::Write;
use sim_store::id::NodeIx;
use sim_store::resp3::Reply;
use sim_store::slot::SlotSet;
use sim_store::time::Millis;

/// Which part in a migration a node has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum TaskSide {
    /// It gets the slots.
    Destination,
    /// It gives them away.
    Source,
}

impl TaskSide {
    /// What the operation is called in STATUS.
    const fn operation(self) -> &'static str {
        match self {
            TaskSide::Destination => "import",
            TaskSide::Source => "migrate",
        }
    }

    /// How log lines about it begin.
    pub(super) const fn title(self) -> &'static str {
        match self {
            TaskSide::Destination => "Import",
            TaskSide::Source => "Migrate",
        }
    }
}

/// States, and the names by which commands and log lines call them.
macro_rules! named_states {
    ($(#[$about:meta])* $states:ident: $($(#[$doc:meta])* $state:ident = $name:literal,)+) => {
        $(#[$about])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub(crate) enum $states {
            $($(#[$doc])* $state,)+
        }

        impl $states {
            /// All of them.
            pub(crate) const ALL: &[$states] = &[$($states::$state),+];

            /// Its name.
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
    /// How far a task, or its second connection, has come. The names are those of STATUS.
    TaskState:
    /// Nothing was done yet.
    New = "none",
    /// The destination opens a connection.
    Connecting = "connecting",
    /// The destination has sent its secret.
    AuthReply = "auth-reply",
    /// The destination has said which node it is.
    HandshakeReply = "handshake-reply",
    /// The destination has asked for the slots.
    SyncslotsReply = "syncslots-reply",
    /// The destination opens a second connection, for the keys.
    InitRdbchannel = "init-rdbchannel",
    /// The destination has asked for the keys on the second connection.
    RdbchannelReply = "rdbchannel-reply",
    /// Keys come on the second connection.
    RdbchannelTransfer = "rdbchannel-transfer",
    /// The destination gets keys, and keeps the writes that come meanwhile.
    AccumulateBuffer = "accumulate-buffer",
    /// The destination has all keys.
    ReadyToStream = "ready-to-stream",
    /// The destination carries out writes as they come.
    WaitStreamEof = "wait-stream-eof",
    /// The destination takes the slots.
    Takeover = "takeover",
    /// The source waits for the second connection.
    WaitRdbchannel = "wait-rdbchannel",
    /// The source waits until a child can be started.
    WaitBgsaveStart = "wait-bgsave-start",
    /// A child of the source sends the keys, and the source itself sends writes.
    SendBulkAndStream = "send-bulk-and-stream",
    /// The source sends writes.
    SendStream = "send-stream",
    /// The source holds writes back.
    Handoff = "handoff",
    /// The source has sent all, and waits to hear of the new owner.
    StreamEof = "stream-eof",
    /// The slots have a new owner.
    Completed = "completed",
    /// It has failed. The destination will try again.
    Failed = "failed",
    /// It was given up.
    Canceled = "canceled",
}

/// What one side remembers of a migration.
#[derive(Debug, Clone)]
pub(crate) struct SlotTask {
    pub(super) id: MigrationId,
    pub(super) slots: SlotSet,
    pub(super) side: TaskSide,
    pub(super) state: TaskState,
    /// How far the second connection is.
    pub(super) channel_state: TaskState,
    pub(super) source: NodeIx,
    pub(super) destination: NodeIx,
    /// Why it failed last.
    pub(super) error: String,
    pub(super) retries: u32,
    pub(super) created: Millis,
    pub(super) started: Option<Millis>,
    pub(super) ended: Option<Millis>,
    /// Since when the source holds writes back.
    pub(super) paused: Option<Millis>,
    /// The connection for writes, and that for keys.
    pub(super) main: Option<LinkId>,
    pub(super) channel: Option<LinkId>,
    /// When the other side was last heard, in Unix seconds.
    pub(super) heard: i64,
    /// How many bytes of writes the source has sent, and how many the destination has carried out.
    pub(super) sent: u64,
    pub(super) applied: u64,
    /// What has come to the destination before it had all keys.
    pub(super) buffer: Vec<Write>,
}

impl SlotTask {
    pub(super) fn new(
        id: MigrationId,
        slots: SlotSet,
        side: TaskSide,
        (source, destination): (NodeIx, NodeIx),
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
            paused: None,
            main: None,
            channel: None,
            heard: now.0 / 1_000,
            sent: 0,
            applied: 0,
            buffer: Vec::new(),
        }
    }

    /// The task is in another state now.
    pub(super) fn enter(&mut self, ctx: &mut Ctx<'_>, state: TaskState) {
        self.state = state;
        reach(ctx, state.name());
    }

    /// The same task, to be tried once more.
    pub(super) fn again(self) -> SlotTask {
        let ends = (self.source, self.destination);
        SlotTask {
            error: self.error,
            retries: self.retries + 1,
            started: self.started,
            ..SlotTask::new(self.id, self.slots, self.side, ends, self.created)
        }
    }

    /// What observers hear when it begins, or when it has failed.
    pub(super) fn notice(&self, begins: bool) -> Notice {
        let (from, to) = (self.source, self.destination);
        Notice::SlotMigration { from, to, slots: self.slots.len(), begins }
    }

    fn reply(&self, ctx: &Ctx<'_>) -> Reply {
        let time = |time: Option<Millis>| Reply::Int(time.map_or(-1, |time| time.0));
        let pause = match (self.state, self.ended, self.paused) {
            (TaskState::Completed, Some(ended), Some(paused)) => (ended - paused).0,
            _ => 0,
        };
        let fields = [
            ("id", Reply::bulk(self.id.to_string())),
            ("slots", Reply::bulk(ranges(&self.slots))),
            ("source", Reply::bulk(ctx.ids.id(self.source).to_string())),
            ("dest", Reply::bulk(ctx.ids.id(self.destination).to_string())),
            ("operation", Reply::bulk(self.side.operation())),
            ("state", Reply::bulk(self.state.name())),
            ("last_error", Reply::bulk(self.error.as_str())),
            ("retries", Reply::Int(self.retries.into())),
            ("create_time", Reply::Int(self.created.0)),
            ("start_time", time(self.started)),
            ("end_time", time(self.ended)),
            ("write_pause_ms", Reply::Int(pause)),
        ];
        Reply::map(fields)
    }
}

/// Runs of slots as they are printed: `0-99 300-300`.
pub(super) fn ranges(slots: &SlotSet) -> String {
    let runs = slots.runs().map(|(first, last)| format!("{first}-{last}"));
    runs.collect::<Vec<_>>().join(" ")
}

impl SlotMigrations {
    /// `CLUSTER MIGRATION STATUS [ID id | ALL]`: the task that runs, and those that are over.
    pub(crate) fn migration_status(&self, ctx: &Ctx<'_>, id: Option<&str>) -> Reply {
        let running = self.task.iter().map(|task| &**task);
        let all = running.chain(&self.over);
        let meant = all.filter(|task| id.is_none_or(|id| task.id.to_string() == id));
        Reply::Array(meant.map(|task| task.reply(ctx)).collect())
    }
}
