//! The structured content of a timeline row, before it is turned into text.

use crate::trace::{Observation, TaskPeriod};
use sim_core::{Millis, SlotSet};
use sim_engine::{Fault, NodeNo};
use sim_node::{AdminCommand, Coverage, DataTask, Epoch, ExceededLimit, SyncFailure, VoteDenial};

/// The content of a timeline row. Nodes are listed in the order in which they acted.
#[derive(Debug, Clone, PartialEq)]
pub enum RowContent {
    /// A script command that changed the cluster.
    Input(String),
    /// Nodes receive an admin command that did not come from the script's current redis-cli.
    AdminCommand(Vec<NodeNo>, AdminCommand),
    /// Network, disk or clock faults.
    Fault(Vec<Fault>),
    /// Processes exit or are paused. Each node is paired with the slots that it owned.
    ProcessDown(StopCause, Vec<(NodeNo, SlotSet)>),
    /// Processes start, restart or resume.
    ProcessUp(StartKind, Vec<NodeNo>),
    /// Nodes flag peers as PFAIL.
    PfailSet {
        /// `(node, peer)` pairs, one for each PFAIL flag.
        pairs: Vec<(NodeNo, NodeNo)>,
        /// The node timeout. Only set on the row where the failure is first detected.
        node_timeout: Option<Millis>,
    },
    /// Nodes clear PFAIL before any node has marked the peer as FAIL.
    PfailCleared {
        /// `(node, peer)` pairs, one for each cleared flag.
        pairs: Vec<(NodeNo, NodeNo)>,
    },
    /// Masters send failure reports to the first node to reach the quorum.
    FailureReports {
        /// The receiver of the reports.
        to: NodeNo,
        /// The reporting masters.
        reporters: Vec<NodeNo>,
        /// The nodes that are reported as failing.
        peers: Vec<NodeNo>,
        /// The number of failure reports that the receiver has counted so far.
        count: MasterCount,
    },
    /// A node reaches the quorum and marks peers as FAIL.
    QuorumReached {
        node: NodeNo,
        /// The sender of the report that completed the quorum.
        last_reporter: Option<NodeNo>,
        peers: Vec<NodeNo>,
        count: MasterCount,
        /// True if the deciding report was a duplicate, and the node has flagged the peer as PFAIL
        /// since the original report.
        is_duplicate_report: bool,
        /// True if the node is a master with slots and now refuses clients.
        is_cluster_down: bool,
    },
    /// Other nodes also mark the peers as FAIL, usually after receiving a FAIL message.
    FailReceived {
        nodes: Vec<NodeNo>,
        peers: Vec<NodeNo>,
        /// The nodes that enter `cluster_state:fail` as a result.
        down_nodes: Vec<NodeNo>,
    },
    /// Masters enter `cluster_state:fail`.
    ClusterDown(Vec<NodeNo>, Coverage),
    /// Masters return to `cluster_state:ok`.
    ClusterOk(Vec<NodeNo>),
    /// Masters reach `cluster_state:ok` for the first time.
    FirstOk(Vec<NodeNo>),
    /// A replica schedules an election.
    ElectionScheduled {
        node: NodeNo,
        /// The delay before the replica requests votes.
        delay: Millis,
        /// The number of other replicas with a higher replication offset.
        rank: u32,
    },
    /// A replica cannot start an election because its data is too old.
    DataTooOld {
        node: NodeNo,
        /// The age of the replica's data.
        age: Millis,
        /// The maximum age allowed.
        max_age: Millis,
    },
    /// A replica requests votes.
    VotesRequested(NodeNo, Epoch),
    /// Masters vote for a replica.
    VotesGranted {
        to: NodeNo,
        epoch: Epoch,
        from: Vec<NodeNo>,
        /// The number of votes needed to win.
        needed: u32,
    },
    /// Masters refuse to vote for a replica.
    VotesDenied {
        to: NodeNo,
        epoch: Epoch,
        from: Vec<NodeNo>,
        reason: VoteDenial,
        /// The replica that the masters had already voted for, if that is why they refused.
        voted_for: Option<NodeNo>,
    },
    /// Elections time out without a majority.
    ElectionExpired {
        nodes: Vec<NodeNo>,
        /// The number of votes received by the first replica in `nodes`.
        votes: u32,
        /// The number of votes needed to win.
        needed: u32,
    },
    /// A replica is promoted to master.
    Promoted {
        node: NodeNo,
        /// The slots that the replica takes over.
        slots: Box<SlotSet>,
        epoch: Epoch,
        /// False for a takeover without an election.
        is_elected: bool,
    },
    /// Nodes start replicating a different master.
    MasterChanged(Vec<NodeNo>, NodeNo),
    /// The syncs of replicas start to fail.
    SyncFailed(Vec<NodeNo>, SyncFailure),
    /// A node starts a long save, load or full resync.
    TaskStarted(TaskPeriod),
    /// A node finishes or abandons such a task.
    TaskEnded(TaskPeriod),
    /// A master disconnects a replica whose output buffer has exceeded a limit.
    ReplicaDropped {
        master: NodeNo,
        replica: Option<NodeNo>,
        limit: ExceededLimit,
        /// The index of the first such event since the replica was last synced.
        first_drop: usize,
    },
    /// A replica migrates to an orphaned master.
    ReplicaMigrated {
        node: NodeNo,
        /// The replica's previous master.
        from: NodeNo,
        to: NodeNo,
    },
    /// Nodes clear the FAIL flag of peers.
    FailCleared { nodes: Vec<NodeNo>, peers: Vec<NodeNo> },
    /// A master pauses writes for a manual failover to the given replica.
    WritesPaused(NodeNo, NodeNo),
    /// Slots change owner. `None` means unassigned.
    SlotsMoved { from: Option<NodeNo>, to: Option<NodeNo>, slots: Box<SlotSet> },
    /// An atomic slot migration starts or fails.
    AtomicMigration {
        /// The source master.
        from: NodeNo,
        /// The target master.
        to: NodeNo,
        /// The number of slots.
        slots: u16,
        /// True when the migration starts, false when it fails.
        is_start: bool,
    },
    /// A master gets a new config epoch.
    EpochChanged(NodeNo, Epoch),
    /// Nodes add peers to their node tables.
    PeersAdded(Vec<(NodeNo, NodeNo)>),
    /// Nodes remove peers from their node tables.
    PeersForgotten(Vec<(NodeNo, NodeNo)>),
    /// Nodes flag a peer `noaddr` because it replies with a new ID. Contains `(node, peer)` pairs.
    NewId(Vec<(NodeNo, NodeNo)>),
    /// A node rejects a command. Contains the command and the error.
    CommandRejected(NodeNo, String, String),
    /// Nodes delete all their keys.
    Flushed(Vec<NodeNo>),
    /// Nodes try to reach peers at stale addresses.
    StaleAddresses {
        pairs: Vec<(NodeNo, NodeNo)>,
        /// The current occupant of the stale address.
        occupant: Occupant,
    },
    /// A real server logs an event, or exits abnormally.
    Observed(NodeNo, Observation),
    /// Real clients do or receive something. Contains the row's kind and its description.
    Clients(&'static str, String),
}

/// The current occupant of a peer's old address.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Occupant {
    Nothing,
    /// The connecting node now has the address, so it connects to itself.
    Itself,
    /// A third node has that address.
    Other(NodeNo),
}

/// The number of failure reports counted so far, and the number required.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MasterCount {
    pub count: u32,
    /// The quorum.
    pub needed: u32,
    /// True if the count includes the receiving node itself.
    pub includes_self: bool,
}

/// Why a process stopped running.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StopCause {
    /// Killed by SIGKILL.
    Killed,
    /// Crashed with SIGSEGV.
    Crashed,
    /// The machine lost power.
    PowerLost,
    /// Shut down cleanly.
    ShutDown,
    /// Exited with an error.
    Failed,
    /// Paused by SIGSTOP.
    Paused,
    /// A real server crashed with a signal other than SIGSEGV.
    Aborted,
}

/// How a process was started.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StartKind {
    /// Started for the first time.
    Started,
    Restarted,
    /// Resumed by SIGCONT.
    Resumed,
}

impl RowContent {
    /// Returns the row's kind, as used in JSON output.
    #[must_use]
    pub const fn kind(&self) -> &'static str {
        match self {
            RowContent::Input(_) => "typed",
            RowContent::AdminCommand(..) => "told",
            RowContent::Fault(_) => "disturbed",
            RowContent::ProcessDown(..) => "gone",
            RowContent::ProcessUp(..) => "back",
            RowContent::PfailSet { .. } => "suspects",
            RowContent::PfailCleared { .. } => "hears-again",
            RowContent::FailureReports { .. } => "reports",
            RowContent::QuorumReached { .. } => "marks-failed",
            RowContent::FailReceived { .. } => "hears-of-failure",
            RowContent::ClusterDown(..) => "refuses",
            RowContent::ClusterOk(_) | RowContent::FirstOk(_) => "serves",
            RowContent::ElectionScheduled { .. } => "waits",
            RowContent::DataTooOld { .. } => "too-old",
            RowContent::VotesRequested(..) => "asks",
            RowContent::VotesGranted { .. } => "votes",
            RowContent::VotesDenied { .. } => "denies",
            RowContent::ElectionExpired { .. } => "gives-up",
            RowContent::Promoted { .. } => "takes-over",
            RowContent::MasterChanged(..) => "follows",
            RowContent::SyncFailed(..) => "fails-to-sync",
            RowContent::TaskStarted(period) => match period.task {
                DataTask::Save | DataTask::FinalSave => "saves",
                DataTask::Flush => "flushes",
                DataTask::StartupLoad => "loads",
                DataTask::Resync => "resyncs",
            },
            RowContent::TaskEnded(period) => match period.task {
                DataTask::Save | DataTask::FinalSave => "ends-save",
                DataTask::Flush => "ends-flush",
                DataTask::StartupLoad => "ends-load",
                DataTask::Resync => "ends-resync",
            },
            RowContent::ReplicaDropped { .. } => "drops-replica",
            RowContent::ReplicaMigrated { .. } => "migrates",
            RowContent::FailCleared { .. } => "clears",
            RowContent::WritesPaused(..) => "yields",
            RowContent::SlotsMoved { .. } => "moves-slots",
            RowContent::AtomicMigration { is_start: true, .. } => "begins-to-move-slots",
            RowContent::AtomicMigration { is_start: false, .. } => "fails-to-move-slots",
            RowContent::EpochChanged(..) => "epoch",
            RowContent::PeersAdded(_) => "meets",
            RowContent::PeersForgotten(_) => "forgets",
            RowContent::NewId(_) => "finds-new-id",
            RowContent::CommandRejected(..) => "rejects",
            RowContent::Flushed(_) => "flushes",
            RowContent::StaleAddresses { .. } => "looks-at-old-address",
            RowContent::Observed(_, observation) => observation.kind(),
            RowContent::Clients(kind, _) => kind,
        }
    }

    /// Returns the log lines to show with the row.
    #[must_use]
    pub(crate) fn log(&self) -> &[String] {
        match self {
            RowContent::Observed(_, observation) => observation.log(),
            _ => &[],
        }
    }
}
