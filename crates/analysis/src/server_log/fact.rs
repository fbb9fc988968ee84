//! The facts from which `sim diagnose` reconstructs incidents. Whether a message is harmless is
//! decided by that command's catalogue, not here.

use crate::server_log::messages;
use sim_core::NodeId;
use sim_runner::log_line::LogRole;

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LogFact {
    /// Any other line. It only proves that the process was running.
    Other,
    Starting,
    Standalone,
    Port(u16),
    OwnId {
        id: NodeId,
        is_new: bool,
    },
    /// The age in seconds of the RDB file that is being loaded, or of the base of an AOF.
    SnapshotAge(u64),
    DataLoaded,
    Ready,
    /// The node got its first configEpoch from the tool that creates the cluster.
    EpochAssigned,
    Signal,
    Shutdown,
    /// A shutdown has begun to write its RDB file.
    FinalSave,
    ShutdownAborted,
    Exit,
    Crash,
    Fail(NodeId),
    FailCleared {
        id: NodeId,
        kept_slots: bool,
        is_replica: bool,
    },
    StateFail,
    StateOk,
    Minority,
    SlotsUncovered,
    NodeForgotten(NodeId),
    ElectionScheduled,
    ElectionStarted(u64),
    ElectionWon(u64),
    TooFewVotes,
    DataTooOld,
    Vote {
        to: NodeId,
        epoch: u64,
    },
    VoteDenied {
        to: NodeId,
        master_is_up: bool,
    },
    ManualAccepted,
    Takeover,
    ManualRequested(NodeId),
    ManualTimedOut,
    /// The node became a replica of this node.
    BecameReplica(NodeId),
    OldMaster(NodeId),
    FailedOver {
        old_master: NodeId,
        new: NodeId,
    },
    Connecting(String),
    MasterLost,
    MasterTimeout,
    SyncConnectionRefused,
    /// A replica's request for a resync, with the replication ID and offset.
    SyncRequest {
        replid: NodeId,
        offset: u64,
    },
    FullSync,
    Synced,
    ReplicaRequestedSync(String),
    /// The master's reply to a request with this replication ID.
    SyncMismatch(NodeId),
    SyncContinued(u64),
    ReplicaLost,
}

impl LogFact {
    #[must_use]
    pub fn of(message: &str) -> LogFact {
        messages::parse_fact(message).unwrap_or(LogFact::Other)
    }

    /// Returns the role that this fact implies, for a format that does not state it.
    #[must_use]
    pub fn implied_role(&self) -> LogRole {
        match self {
            LogFact::Connecting(_)
            | LogFact::MasterLost
            | LogFact::SyncConnectionRefused
            | LogFact::Synced => LogRole::Replica,
            LogFact::Vote { .. } | LogFact::VoteDenied { .. } | LogFact::ElectionWon(_) => {
                LogRole::Master
            }
            _ => LogRole::Unspecified,
        }
    }

    #[must_use]
    pub fn is_vote(&self) -> bool {
        matches!(self, LogFact::Vote { .. })
    }

    #[must_use]
    pub fn is_election_start(&self) -> bool {
        matches!(self, LogFact::ElectionStarted(_))
    }

    /// Returns true for a replica's lines about CLUSTER FAILOVER.
    #[must_use]
    pub fn is_manual_failover(&self) -> bool {
        matches!(self, LogFact::ManualAccepted | LogFact::Takeover | LogFact::ManualTimedOut)
    }

    #[must_use]
    pub fn announces_exit(&self) -> bool {
        matches!(self, LogFact::Signal | LogFact::Shutdown | LogFact::Crash | LogFact::Exit)
    }

    /// Returns true if a server can log this line many times in a row.
    #[must_use]
    pub fn can_repeat(&self) -> bool {
        use LogFact::{Connecting, DataTooOld, Other, SyncConnectionRefused, TooFewVotes};
        matches!(self, Other | Connecting(_) | SyncConnectionRefused | DataTooOld | TooFewVotes)
    }
}

/// Accepts only the characters of `HOST:PORT`, because addresses end up in reports.
#[must_use]
pub fn address(text: &str) -> Option<String> {
    let is_plain = text.chars().all(|c| c.is_ascii_alphanumeric() || ".:-_[]".contains(c));
    let has_port = text.rsplit_once(':')?.1.parse::<u16>().is_ok();
    (is_plain && has_port && text.len() < 260).then(|| text.replace(['[', ']'], ""))
}

/// Returns all node, shard and replication IDs in `text`.
pub fn ids(text: &str) -> impl Iterator<Item = NodeId> {
    let words = text.split(|c: char| !c.is_ascii_hexdigit()).filter(|word| word.len() == 40);
    words
        .filter(|word| word.bytes().any(|digit| digit != b'0'))
        .filter_map(|word| word.parse().ok())
}
