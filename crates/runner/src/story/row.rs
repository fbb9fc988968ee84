//! The structured content of a timeline row, before it is turned into text.

use crate::story::Observation;
use sim_engine::network::NodeNo;
use sim_engine::world::Fault;
use sim_node::effect::notice::{AdminCommand, Coverage, VoteDenial};
use sim_node::wire::packet::Epoch;
use sim_store::slot::SlotSet;
use sim_store::time::Millis;

/// The content of a timeline row. Nodes are listed in the order in which they acted.
#[derive(Debug, Clone, PartialEq)]
pub enum RowContent {
    /// A script command that changed the cluster.
    Typed(String),
    /// Nodes receive an admin command that did not come from the script's current redis-cli.
    Told(Vec<NodeNo>, AdminCommand),
    /// Network, disk or clock faults.
    Disturbed(Vec<Fault>),
    /// Processes exit or are paused. Each node is paired with the slots that it owned.
    Gone(StopCause, Vec<(NodeNo, SlotSet)>),
    /// Processes start, restart or resume.
    Back(StartKind, Vec<NodeNo>),
    /// Nodes flag peers as PFAIL.
    Suspects {
        /// `(node, peer)` pairs, one for each PFAIL flag.
        pairs: Vec<(NodeNo, NodeNo)>,
        /// The node timeout. Only set on the row where the failure is first detected.
        allowed: Option<Millis>,
    },
    /// Nodes clear PFAIL before any node has marked the peer as FAIL.
    Relieved {
        /// `(node, peer)` pairs, one for each cleared flag.
        pairs: Vec<(NodeNo, NodeNo)>,
    },
    /// Masters send failure reports to the first node to reach the quorum.
    Tells {
        /// The receiver of the reports.
        to: NodeNo,
        /// The reporting masters.
        by: Vec<NodeNo>,
        /// The nodes that are reported as failing.
        about: Vec<NodeNo>,
        /// The number of failure reports that the receiver has counted so far.
        tally: MasterCount,
    },
    /// A node reaches the quorum and marks peers as FAIL.
    Decides {
        node: NodeNo,
        /// The sender of the report that completed the quorum.
        by: Option<NodeNo>,
        about: Vec<NodeNo>,
        tally: MasterCount,
        /// True if the deciding report was a duplicate, and the node has flagged the peer as PFAIL
        /// since the original report.
        again: bool,
        /// True if the node is a master with slots and now refuses clients.
        refuses: bool,
    },
    /// Other nodes also mark the peers as FAIL, usually after receiving a FAIL message.
    Hears {
        nodes: Vec<NodeNo>,
        about: Vec<NodeNo>,
        /// The nodes that enter `cluster_state:fail` as a result.
        refusing: Vec<NodeNo>,
    },
    /// Masters enter `cluster_state:fail`.
    Refuses(Vec<NodeNo>, Coverage),
    /// Masters return to `cluster_state:ok`.
    Serves(Vec<NodeNo>),
    /// Masters reach `cluster_state:ok` for the first time.
    Begins(Vec<NodeNo>),
    /// A replica schedules an election.
    Waits {
        node: NodeNo,
        /// The delay before the replica requests votes.
        delay: Millis,
        /// The number of other replicas with a higher replication offset.
        rank: u32,
    },
    /// A replica cannot start an election because its data is too old.
    TooOld {
        node: NodeNo,
        /// The age of the replica's data.
        age: Millis,
        /// The maximum age allowed.
        allowed: Millis,
    },
    /// A replica requests votes.
    Asks(NodeNo, Epoch),
    /// Masters vote for a replica.
    Votes {
        to: NodeNo,
        epoch: Epoch,
        from: Vec<NodeNo>,
        /// The number of votes needed to win.
        needed: u32,
    },
    /// Masters refuse to vote for a replica.
    Denies {
        to: NodeNo,
        epoch: Epoch,
        from: Vec<NodeNo>,
        why: VoteDenial,
        /// The replica that the masters had already voted for, if that is why they refused.
        rival: Option<NodeNo>,
    },
    /// Elections time out without a majority.
    GivesUp {
        nodes: Vec<NodeNo>,
        /// The number of votes received by the first replica in `nodes`.
        votes: u32,
        /// The number of votes needed to win.
        needed: u32,
    },
    /// A replica is promoted to master.
    Wins {
        node: NodeNo,
        /// The slots that the replica takes over.
        slots: Box<SlotSet>,
        epoch: Epoch,
        /// False for a takeover without an election.
        elected: bool,
    },
    /// Nodes start replicating a different master.
    Follows(Vec<NodeNo>, NodeNo),
    /// A replica migrates to an orphaned master.
    Migrates {
        node: NodeNo,
        /// The replica's previous master.
        from: NodeNo,
        to: NodeNo,
    },
    /// Nodes clear the FAIL flag of peers.
    Clears { nodes: Vec<NodeNo>, about: Vec<NodeNo> },
    /// A master pauses writes for a manual failover to the given replica.
    Yields(NodeNo, NodeNo),
    /// Slots change owner. `None` means unassigned.
    Moves { from: Option<NodeNo>, to: Option<NodeNo>, slots: Box<SlotSet> },
    /// An atomic slot migration starts or fails.
    MovesAtOnce {
        /// The source master.
        from: NodeNo,
        /// The target master.
        to: NodeNo,
        /// The number of slots.
        slots: u16,
        /// True when the migration starts, false when it fails.
        begins: bool,
    },
    /// A master gets a new config epoch.
    Epoch(NodeNo, Epoch),
    /// Nodes add peers to their node tables.
    Meets(Vec<(NodeNo, NodeNo)>),
    /// Nodes remove peers from their node tables.
    Forgets(Vec<(NodeNo, NodeNo)>),
    /// Nodes flag a peer `noaddr` because it replies with a new ID. Contains `(node, peer)` pairs.
    NewId(Vec<(NodeNo, NodeNo)>),
    /// A node rejects a command. Contains the command and the error.
    Rejects(NodeNo, String, String),
    /// Nodes delete all their keys.
    Flushes(Vec<NodeNo>),
    /// Nodes try to reach peers at stale addresses.
    Astray {
        pairs: Vec<(NodeNo, NodeNo)>,
        /// The current occupant of the stale address.
        finds: Occupant,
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
    pub with_itself: bool,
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
            RowContent::Typed(_) => "typed",
            RowContent::Told(..) => "told",
            RowContent::Disturbed(_) => "disturbed",
            RowContent::Gone(..) => "gone",
            RowContent::Back(..) => "back",
            RowContent::Suspects { .. } => "suspects",
            RowContent::Relieved { .. } => "hears-again",
            RowContent::Tells { .. } => "reports",
            RowContent::Decides { .. } => "marks-failed",
            RowContent::Hears { .. } => "hears-of-failure",
            RowContent::Refuses(..) => "refuses",
            RowContent::Serves(_) | RowContent::Begins(_) => "serves",
            RowContent::Waits { .. } => "waits",
            RowContent::TooOld { .. } => "too-old",
            RowContent::Asks(..) => "asks",
            RowContent::Votes { .. } => "votes",
            RowContent::Denies { .. } => "denies",
            RowContent::GivesUp { .. } => "gives-up",
            RowContent::Wins { .. } => "takes-over",
            RowContent::Follows(..) => "follows",
            RowContent::Migrates { .. } => "migrates",
            RowContent::Clears { .. } => "clears",
            RowContent::Yields(..) => "yields",
            RowContent::Moves { .. } => "moves-slots",
            RowContent::MovesAtOnce { begins: true, .. } => "begins-to-move-slots",
            RowContent::MovesAtOnce { begins: false, .. } => "fails-to-move-slots",
            RowContent::Epoch(..) => "epoch",
            RowContent::Meets(_) => "meets",
            RowContent::Forgets(_) => "forgets",
            RowContent::NewId(_) => "finds-new-id",
            RowContent::Rejects(..) => "rejects",
            RowContent::Flushes(_) => "flushes",
            RowContent::Astray { .. } => "looks-at-old-address",
            RowContent::Observed(_, observation) => observation.kind(),
            RowContent::Clients(kind, _) => kind,
        }
    }

    /// Returns the log lines to show with the row.
    #[must_use]
    pub fn log(&self) -> &[String] {
        match self {
            RowContent::Observed(_, observation) => observation.log(),
            _ => &[],
        }
    }
}
