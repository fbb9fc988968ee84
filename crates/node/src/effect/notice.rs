//! Structured notices that tell observers what a node decided and why.
//!
//! A notice carries the evidence behind a decision, which Redis's log often omits. There are two
//! kinds:
//!
//! - *Event notices* mark rare occurrences such as failures, elections and promotions.
//! - *View notices* report changes in a node's view: roles, slot owners, epochs and failure
//!   reports. A large cluster produces very many of them.
//!
//! Notices are emitted only if an observer is attached.

use std::net::IpAddr;

use crate::config::Config;
use crate::wire::packet::Epoch;
use sim_core::text::number;
use sim_core::{GroupIx, Millis, NodeId, NodeIx, Slot, Span, Timing, Version};

/// A notification that a node has made a decision or changed its view of the cluster. Each variant
/// is described from the perspective of the node that emits it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Notice {
    /// A peer was flagged as PFAIL (§6.1).
    Pfail { peer: NodeIx, reason: PfailReason },
    /// A PFAIL peer replied before it was marked as FAIL.
    PfailCleared(NodeIx),
    /// A peer was marked as FAIL (§6.3, §5.10).
    Fail { peer: NodeIx, evidence: FailEvidence },
    /// A peer's FAIL flag was cleared (§6.5).
    FailCleared(NodeIx),
    /// The cluster state changed (§6.6).
    State {
        /// True if the new state is `ok`.
        ok: bool,
        reason: Coverage,
    },
    /// This replica scheduled or postponed an election (§8.2.4, §8.2.5).
    ElectionScheduled {
        /// The time remaining until the election starts.
        delay: Millis,
        /// The number of sibling replicas known to have a higher offset.
        rank: u32,
        /// This replica's replication offset.
        offset: u64,
    },
    /// This replica cannot start an election because its data is too old (§8.2.2).
    DataTooOld {
        /// The age of the data, minus one node timeout.
        age: Millis,
        /// The maximum age allowed by the validity factor.
        max_age: Millis,
    },
    /// This replica started an election and requested votes (§8.2.8).
    Election {
        epoch: Epoch,
        /// The number of sibling replicas known to have a higher offset.
        rank: u32,
        /// The delay before the election started.
        delay: Millis,
        /// This replica's replication offset.
        offset: u64,
    },
    /// The election timed out without a majority (§8.3b).
    ElectionExpired {
        epoch: Epoch,
        /// The number of votes received.
        votes: u32,
        /// The quorum.
        needed: u32,
    },
    /// This master granted its vote to a replica (§8.4).
    Vote { to: NodeIx, epoch: Epoch },
    /// This master refused to vote for a replica (§8.4).
    VoteRefused {
        to: NodeIx,
        /// The epoch of the request.
        epoch: Epoch,
        reason: VoteDenial,
    },
    /// This replica received a vote (§5.10).
    VoteReceived {
        from: NodeIx,
        epoch: Epoch,
        /// The number of votes received so far.
        votes: u32,
        /// The quorum.
        needed: u32,
    },
    /// This replica was promoted and took over its master's slots (§8.6).
    Promoted {
        /// The old master.
        old_master: NodeIx,
        /// The new master's config epoch.
        epoch: Epoch,
        basis: PromotionBasis,
    },
    /// This replica accepted a request for a manual failover that needs an election (§9.15).
    ManualFailover(ManualFailoverKind),
    /// The election that this replica starts next belongs to a manual failover (§8.5.6). All other
    /// elections are automatic.
    ManualElection,
    /// This replica's manual failover timed out (§7.6).
    ManualFailoverExpired(ManualFailoverStage),
    /// This node decided to replicate another master. The [`Notice::Role`] change follows.
    MasterSwitched(SwitchCause),
    /// Another ID replied at a peer's address. The peer was flagged `noaddr` and is no longer
    /// pinged (§5.5.4).
    AddressLost {
        peer: NodeIx,
        /// The ID that replied.
        responder: NodeIx,
    },
    /// Writes paused: the given replica requested a manual failover from this master (§8.5.4).
    WritesPaused(NodeIx),
    /// This replica migrated to an orphaned master (§8.7).
    ReplicaMigrated {
        /// The previous master.
        from: NodeIx,
        /// The new master.
        to: NodeIx,
    },
    /// An atomic slot migration involving this node started or failed. Success shows up as a
    /// [`Notice::Slots`] change.
    SlotMigration {
        /// The source node.
        from: NodeIx,
        /// The target node.
        to: NodeIx,
        /// The number of slots.
        slots: u16,
        /// True if the migration started, or false if it failed.
        is_start: bool,
    },
    /// This node took ownership of a slot range through an atomic migration.
    SlotsImported {
        /// The source node.
        from: NodeIx,
        first: Slot,
        last: Slot,
    },
    /// The dataset was replaced with the master's in a full resync (A.9).
    Loaded,
    /// This master disconnected the replica that listens at this address, because its output buffer
    /// exceeded a limit.
    OutputLimitExceeded { ip: IpAddr, port: u16, limit: ExceededLimit },
    /// The process finished loading and now accepts commands.
    Serving,
    /// All keys were flushed.
    Flushed,
    /// A command may have changed the node's own slots or config epoch. The view notices have the
    /// details, but are too expensive for observers that run all the time.
    ClaimChanged,
    /// The node lost a range of slots to a newer claim, and discards any keys in them.
    SlotsDiscarded { first: Slot, last: Slot },
    /// This node's own ID, emitted at startup and after a hard reset (§9.21.5).
    OwnId(NodeIx),
    /// Handshake started: a node was added under this temporary ID (§3.8).
    HandshakeStarted(NodeIx),
    /// A node was added to the table under its real ID.
    NodeAdded(NodeIx),
    /// A node was removed from the table (§2.5).
    Forgotten(NodeIx),
    /// The master `by` filed a new failure report about a node (§6.4).
    ReportAdded { suspect: NodeIx, reporter: NodeIx },
    /// A failure report was withdrawn or expired (§6.4).
    ReportRemoved { suspect: NodeIx, reporter: NodeIx },
    /// A node's role changed.
    Role {
        /// The node whose role changed. This may be the local node.
        node: NodeIx,
        role: NodeRole,
    },
    /// The owner of an inclusive slot range changed.
    Slots {
        first: Slot,
        last: Slot,
        /// The previous owner, or `None` if the slots were unassigned.
        from: Option<NodeIx>,
        /// The new owner, or `None` if the slots are now unassigned.
        to: Option<NodeIx>,
    },
    /// A node's config epoch changed (§2.8).
    ConfigEpoch {
        /// The node whose epoch changed. This may be the local node.
        node: NodeIx,
        epoch: Epoch,
    },
    /// `currentEpoch` changed (§2.8).
    CurrentEpoch(Epoch),
    /// The replication link to the master went up or down (`master_link_status`, A.1).
    MasterLink { up: bool },
    /// The reason why this replica's syncs fail has changed. `None` means that an attempt has got
    /// past the earlier failure, or that the node no longer replicates that master.
    SyncFailure(Option<SyncFailure>),
    /// The cluster-related configuration changed.
    Settings(ClusterSettings),
    /// The process was stopped or blocked for this long.
    Stalled(Millis),
    /// The process is about to block for this long because of `DEBUG SLEEP`.
    DebugSleep(Span),
    /// A save, a load or a full resync has reached a stage. Tasks under a second are not reported.
    Task(DataTask, TaskStage),
    /// Admin command received. The notices that follow describe its effects.
    AdminCommandReceived(AdminCommand),
    /// Admin command succeeded.
    AdminCommandSucceeded(AdminCommand),
    /// The end of a batch of notices. The published view may be inconsistent before this point.
    EndOfBatch,
}

impl Notice {
    /// Returns true for a view notice, and false for an event notice.
    #[must_use]
    pub const fn is_view_notice(&self) -> bool {
        matches!(
            self,
            Notice::ReportAdded { .. }
                | Notice::ReportRemoved { .. }
                | Notice::Role { .. }
                | Notice::Slots { .. }
                | Notice::ConfigEpoch { .. }
                | Notice::CurrentEpoch(_)
                | Notice::MasterLink { .. }
                | Notice::SyncFailure(_)
                | Notice::Settings(_)
                | Notice::Stalled(_)
                | Notice::DebugSleep(_)
                | Notice::Task(..)
                | Notice::AdminCommandReceived(_)
                | Notice::AdminCommandSucceeded(_)
                | Notice::EndOfBatch
        )
    }
}

/// Work on the whole dataset, whose length depends on its size.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DataTask {
    /// A save in the foreground, such as SAVE.
    Save,
    /// The save before a shutdown.
    FinalSave,
    /// A flush that blocks the process.
    Flush,
    StartupLoad,
    /// A full resync on the replica, from the master's fork to the end of the load.
    Resync,
}

/// The progress of a [`DataTask`]. An exit ends a task without a notice.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TaskStage {
    Started,
    /// A resync has begun to load.
    Loading {
        /// True if the RDB is loaded while it arrives.
        is_streamed: bool,
    },
    Finished,
    Aborted,
}

/// The limit of an output buffer that a replica has exceeded.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ExceededLimit {
    /// The hard limit, in bytes.
    Hard(u64),
    /// The soft limit, in bytes, for longer than it allows.
    Soft(u64),
}

/// An administrative `CLUSTER` command that changes a node's view or role (§9).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AdminCommand {
    Meet,
    Forget(NodeIx),
    Reset,
    Replicate,
    FailOver,
    ForceFailOver,
    TakeOver,
    /// `CLUSTER ADDSLOTS`, `DELSLOTS` or `FLUSHSLOTS`.
    ChangeSlots,
    /// `CLUSTER SETSLOT <slot> IMPORTING`.
    Import(Slot),
    /// `CLUSTER SETSLOT <slot> MIGRATING`.
    Migrate(Slot),
    /// `CLUSTER SETSLOT <slot> STABLE`.
    SetSlotStable(Slot),
    /// `CLUSTER SETSLOT <slot> NODE`.
    SetSlotNode(Slot, NodeIx),
    /// `CLUSTER BUMPEPOCH` or `SET-CONFIG-EPOCH`.
    ChangeEpoch,
    /// `CLUSTER MIGRATION IMPORT`.
    ImportSlots,
    /// `CLUSTER MIGRATESLOTS`.
    ExportSlots,
    /// `CLUSTER MIGRATION CANCEL` or `CLUSTER CANCELSLOTMIGRATIONS`.
    CancelMigrations,
}

impl AdminCommand {
    /// Classifies a command line. `find` looks up a node ID in the table of the receiving node.
    pub fn parse(
        args: &[Vec<u8>],
        mut find: impl FnMut(NodeId) -> Option<NodeIx>,
    ) -> Option<AdminCommand> {
        let [name, subcommand, operands @ ..] = args else { return None };
        if !name.eq_ignore_ascii_case(b"cluster") {
            return None;
        }

        let subcommand = subcommand.to_ascii_lowercase();
        let command = match (str::from_utf8(&subcommand).ok()?, operands) {
            ("meet", _) => AdminCommand::Meet,
            ("forget", [id]) => AdminCommand::Forget(find(NodeId::from_argument(id)?)?),
            ("reset", _) => AdminCommand::Reset,
            ("replicate", _) => AdminCommand::Replicate,
            ("failover", [mode]) if mode.eq_ignore_ascii_case(b"force") => {
                AdminCommand::ForceFailOver
            }
            ("failover", [mode]) if mode.eq_ignore_ascii_case(b"takeover") => {
                AdminCommand::TakeOver
            }
            ("failover", _) => AdminCommand::FailOver,
            ("addslots" | "addslotsrange" | "delslots" | "delslotsrange" | "flushslots", _) => {
                AdminCommand::ChangeSlots
            }
            ("setslot", _) => AdminCommand::parse_setslot(operands, find)?,
            ("bumpepoch" | "set-config-epoch", _) => AdminCommand::ChangeEpoch,
            ("migration", [action, ..]) if action.eq_ignore_ascii_case(b"import") => {
                AdminCommand::ImportSlots
            }
            ("migration", [action, ..]) if action.eq_ignore_ascii_case(b"cancel") => {
                AdminCommand::CancelMigrations
            }
            ("migrateslots", _) => AdminCommand::ExportSlots,
            ("cancelslotmigrations", _) => AdminCommand::CancelMigrations,
            _ => return None,
        };
        Some(command)
    }

    /// Classifies the operands of `CLUSTER SETSLOT <slot> <action> [<node ID>]`.
    fn parse_setslot(
        operands: &[Vec<u8>],
        mut find: impl FnMut(NodeId) -> Option<NodeIx>,
    ) -> Option<AdminCommand> {
        let [slot, action, remaining @ ..] = operands else { return None };
        let slot_number = u16::try_from(number::parse(slot)?).ok()?;
        let slot = Slot::new(slot_number)?;
        if action.eq_ignore_ascii_case(b"stable") {
            return Some(AdminCommand::SetSlotStable(slot));
        }

        // All other actions require a node ID.
        let id = remaining.first()?;
        if action.eq_ignore_ascii_case(b"importing") {
            Some(AdminCommand::Import(slot))
        } else if action.eq_ignore_ascii_case(b"migrating") {
            Some(AdminCommand::Migrate(slot))
        } else {
            let owner = find(NodeId::from_argument(id)?)?;
            Some(AdminCommand::SetSlotNode(slot, owner))
        }
    }
}

/// The configuration values that affect a node's behaviour in the cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct ClusterSettings {
    pub version: Version,
    pub node_timeout: Millis,
    replica_validity_factor: i64,
    pub replica_no_failover: bool,
    pub migration_barrier: u32,
    pub allow_replica_migration: bool,
    pub require_full_coverage: bool,
    pub timing: Timing,
}

impl From<&Config> for ClusterSettings {
    fn from(config: &Config) -> ClusterSettings {
        ClusterSettings {
            version: config.version,
            node_timeout: config.node_timeout,
            replica_validity_factor: config.replica_validity_factor,
            replica_no_failover: config.replica_no_failover,
            migration_barrier: config.migration_barrier,
            allow_replica_migration: config.allow_replica_migration,
            require_full_coverage: config.require_full_coverage,
            timing: config.timing(),
        }
    }
}

/// The reason why a node was flagged as PFAIL.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PfailReason {
    /// A ping has been pending for longer than the node timeout, and nothing else has arrived from
    /// the peer in that time.
    PingTimeout {
        /// How long the peer has been unresponsive, according to the local clock.
        elapsed: Millis,
        /// The node timeout.
        timeout: Millis,
    },
    /// The node was already flagged when it was added from gossip or `nodes.conf`.
    Inherited,
}

/// The reason why a node was marked as FAIL.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FailEvidence {
    /// This node counted failure reports from a majority of masters.
    Majority {
        /// The reporting masters, including this node if it is a master.
        reporters: GroupIx,
        /// The quorum.
        needed: u32,
    },
    /// The given node sent a FAIL message.
    Message(NodeIx),
    /// The node already had the flag when it was added, from gossip or from `nodes.conf`.
    Inherited,
}

/// The reason why a node's cluster state is `ok` or `fail`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Coverage {
    /// A majority of masters is reachable and the slot coverage requirement is met.
    Served {
        /// The number of reachable masters with slots.
        reachable: u32,
        /// The total number of masters with slots.
        masters: u32,
    },
    /// The node cannot reach a majority of masters.
    Minority { reachable: u32, masters: u32 },
    /// Some slots are unassigned. The value is their count.
    Unassigned(u16),
    /// The given node owns slots and is marked as FAIL.
    OwnerFailed(NodeIx),
}

/// How a replica was promoted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PromotionBasis {
    /// A majority of masters voted for the replica.
    Votes {
        from: GroupIx,
        /// The quorum.
        needed: u32,
    },
    /// Takeover: `CLUSTER FAILOVER TAKEOVER` needs no votes (§9.15).
    Takeover,
}

/// How a manual failover was requested.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ManualFailoverKind {
    /// `CLUSTER FAILOVER`, which is coordinated with the master.
    Coordinated,
    /// `CLUSTER FAILOVER FORCE`.
    Forced,
    /// The master requested the failover while shutting down (since Valkey 9.0).
    MasterShutdown,
}

/// The stage that a manual failover had reached when it timed out.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ManualFailoverStage {
    /// The master had not sent its replication offset.
    AwaitingOffset,
    /// The replica had not reached the master's offset.
    CatchingUp,
    /// The replica had not won the election.
    Election,
}

/// A reason why a sync fails, and will fail again until an operator intervenes. It never contains a
/// password.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SyncFailure {
    /// The master requires authentication, and `masterauth` is not set.
    PasswordMissing,
    /// The master rejects `masterauth` for its default user.
    PasswordRejected,
    /// The master rejects `masteruser` with `masterauth`.
    UserRejected,
    /// `masterauth` is set, but the master's default user has no password.
    PasswordNotWanted,
    /// `masterauth` is [`SyncFailure::HELD_DOWN_PASSWORD`].
    HeldDown,
    /// The replica does not accept the version of the master's RDB.
    RdbVersion(u16),
    /// The replica does not know the `VALKEY` signature of the master's RDB.
    RdbSignature,
    /// The master's RDB, which has this version, contains a type that the replica does not know.
    RdbType(u16),
}

impl SyncFailure {
    /// The `masterauth` of a replica whose real link is down for an unknown reason. Every master rejects
    /// it, which keeps the link down without affecting the cluster bus.
    pub const HELD_DOWN_PASSWORD: &str = "link-is-down";

    /// Returns true if the replica's credentials do not fit its master.
    #[must_use]
    pub const fn is_authentication(self) -> bool {
        matches!(
            self,
            SyncFailure::PasswordMissing
                | SyncFailure::PasswordRejected
                | SyncFailure::UserRejected
                | SyncFailure::PasswordNotWanted
                | SyncFailure::HeldDown
        )
    }
}

/// The reason why a node switches to another master. In Valkey, it determines whether the node
/// keeps its open slots and its replication history.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SwitchCause {
    /// The new master has claimed this shard's slots. Within a shard, both are kept.
    Claim,
    /// This node's master has become a replica. Within a shard, the history is kept.
    SubReplica,
    /// A command or replica migration has reassigned this node. Neither is kept.
    Reassigned,
}

/// The reason why a master refused a vote (§8.4).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum VoteDenial {
    /// The request's epoch is lower than the voter's `currentEpoch`. The value is the request's
    /// epoch.
    StaleEpoch(Epoch),
    /// The voter has already voted in this epoch.
    AlreadyVoted,
    /// The requester is a master.
    IsMaster,
    /// The voter does not know the requester's master.
    MasterUnknown,
    /// The requester's master is not marked as FAIL.
    MasterUp,
    /// The voter has just started and its cluster state is not `ok` yet (Valkey 9.1).
    JustStarted,
    /// The voter recently voted for a replica of the same master. The value is the time left until
    /// it can vote again.
    VotedRecently(Millis),
    /// A requested slot is owned by a node with a higher config epoch. The values are the slot and
    /// the owner's epoch.
    StaleSlotEpoch(Slot, Epoch),
}

/// A node's role in the cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum NodeRole {
    #[default]
    Unknown,
    /// A master, with or without slots.
    Master,
    /// A replica, with its master if that is known.
    Replica(Option<NodeIx>),
}
