//! Extracts the facts from which incidents are reconstructed, in the wording of Redis 3 to 8 and
//! of Valkey. Whether a message is harmless is decided by the catalogue, not here.

use crate::incident::line::Writer;
use sim_store::id::NodeId;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum LogFact {
    /// Any other line. It only proves that the process was running.
    Other,
    Starting,
    Standalone,
    Port(u16),
    Myself {
        id: NodeId,
        is_new: bool,
    },
    Loaded,
    Ready,
    /// The node got its first configEpoch from the tool that creates the cluster.
    EpochAssigned,
    Signal,
    Shutdown,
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
    Uncovered,
    Forgot(NodeId),
    ElectionScheduled,
    ElectionStarted(u64),
    Won(u64),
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
    Follows(NodeId),
    OldMaster(NodeId),
    FailedOver {
        old: NodeId,
        new: NodeId,
    },
    Connecting(String),
    MasterLost,
    MasterTimeout,
    Refused,
    /// A replica's request for a resync, with the replication ID and offset.
    SyncRequest {
        history: NodeId,
        offset: u64,
    },
    FullSync,
    Synced,
    ReplicaAsks(String),
    /// The master's reply to a request with this replication ID.
    SyncMismatch(NodeId),
    SyncContinued(u64),
    ReplicaLost,
}

type FactParser = fn(&str) -> Option<LogFact>;

/// The start of each message, and the parser for the rest of it. The first match wins.
const MESSAGES: &[(&str, FactParser)] = &[
    ("oO0OoO0OoO0Oo ", |_| Some(LogFact::Starting)),
    ("Redis version=", |_| Some(LogFact::Starting)),
    ("Valkey version=", |_| Some(LogFact::Starting)),
    ("Running mode=standalone", |_| Some(LogFact::Standalone)),
    ("Running mode=cluster, port=", |rest| Some(LogFact::Port(number(rest)?))),
    ("Node configuration loaded, I'm ", |rest| {
        Some(LogFact::Myself { id: id(rest)?, is_new: false })
    }),
    ("No cluster configuration found, I'm ", |rest| {
        Some(LogFact::Myself { id: id(rest)?, is_new: true })
    }),
    ("DB loaded from ", |_| Some(LogFact::Loaded)),
    ("Ready to accept connections", |_| Some(LogFact::Ready)),
    ("The server is now ready to accept", |_| Some(LogFact::Ready)),
    ("Received SIGTERM", |_| Some(LogFact::Signal)),
    ("Received SIGINT", |_| Some(LogFact::Signal)),
    ("Received shutdown signal", |_| Some(LogFact::Signal)),
    ("User requested shutdown", |_| Some(LogFact::Shutdown)),
    ("Errors trying to shut down", |_| Some(LogFact::ShutdownAborted)),
    ("SIGTERM received but errors", |_| Some(LogFact::ShutdownAborted)),
    ("Error trying to save the DB, can't exit", |_| Some(LogFact::ShutdownAborted)),
    ("Shutdown manually aborted", |_| Some(LogFact::ShutdownAborted)),
    ("Redis ", last_words),
    ("Valkey ", last_words),
    ("valkey ", last_words),
    ("=== ASSERTION FAILED", |_| Some(LogFact::Crash)),
    ("Guru Meditation", |_| Some(LogFact::Crash)),
    ("Out Of Memory allocating", |_| Some(LogFact::Crash)),
    ("Marking node ", |rest| id(rest).filter(|_| rest.contains("as failing")).map(LogFact::Fail)),
    ("FAIL message received from ", |rest| id(after(rest, " about ")?).map(LogFact::Fail)),
    ("Clear FAIL state for node ", |rest| {
        let kept_slots = rest.contains("nobody is");
        let is_replica = rest.contains("replica is") || rest.contains("slave is");
        // A line that was cut short must not pass for that of a master without slots.
        if !kept_slots && !is_replica && !rest.contains("without slots") {
            return None;
        }
        Some(LogFact::FailCleared { id: id(rest)?, kept_slots, is_replica })
    }),
    ("Cluster state changed: fail", |_| Some(LogFact::StateFail)),
    ("Cluster state changed: ok", |_| Some(LogFact::StateOk)),
    ("Cluster is currently down: I am part of a minority", |_| Some(LogFact::Minority)),
    ("Cluster is currently down: At least one hash slot", |_| Some(LogFact::Uncovered)),
    ("Cluster forget ", |rest| id(rest).map(LogFact::Forgot)),
    ("Start of election delayed", |_| Some(LogFact::ElectionScheduled)),
    ("Starting a failover election for epoch ", |rest| number(rest).map(LogFact::ElectionStarted)),
    ("Failover election won", |_| Some(LogFact::Won(0))),
    ("configEpoch set to ", |rest| {
        if rest.contains("SET-CONFIG-EPOCH") {
            return Some(LogFact::EpochAssigned);
        }
        number(rest).filter(|_| rest.contains("after successful failover")).map(LogFact::Won)
    }),
    ("Currently unable to failover: Disconnected from ", |_| Some(LogFact::DataTooOld)),
    ("Currently unable to failover: Failover attempt expired", |_| Some(LogFact::TooFewVotes)),
    ("Currently unable to failover: Waiting for votes", |_| Some(LogFact::TooFewVotes)),
    ("Failover auth granted to ", |rest| {
        Some(LogFact::Vote { to: id(rest)?, epoch: number(after(rest, " for epoch ")?)? })
    }),
    ("Failover auth denied to ", |rest| {
        Some(LogFact::VoteDenied { to: id(rest)?, master_is_up: rest.ends_with(" is up") })
    }),
    ("Manual failover user request accepted", |_| Some(LogFact::ManualAccepted)),
    ("Forced failover ", |_| Some(LogFact::ManualAccepted)),
    ("Taking over the ", |_| Some(LogFact::Takeover)),
    ("Manual failover requested by replica ", |rest| id(rest).map(LogFact::ManualRequested)),
    ("Manual failover requested by slave ", |rest| id(rest).map(LogFact::ManualRequested)),
    ("Manual failover timed out", |_| Some(LogFact::ManualTimedOut)),
    ("Configuration change detected. ", |rest| ids(rest).next().map(LogFact::Follows)),
    ("Setting myself to primary in shard ", |rest| {
        id(after(rest, "my old primary is ")?).map(LogFact::OldMaster)
    }),
    ("A failover occurred in shard ", |rest| {
        let old = id(after(rest, "; node ")?)?;
        let new = id(after(rest, " to node ")?)?;
        Some(LogFact::FailedOver { old, new })
    }),
    ("Connecting to ", connecting),
    ("Reconnecting to ", connecting),
    ("Connection with master lost", |_| Some(LogFact::MasterLost)),
    ("Connection with primary lost", |_| Some(LogFact::MasterLost)),
    ("MASTER timeout: no data", |_| Some(LogFact::MasterTimeout)),
    ("PRIMARY timeout: no data", |_| Some(LogFact::MasterTimeout)),
    ("Error condition on socket for SYNC: Connection refused", |_| Some(LogFact::Refused)),
    ("Trying a partial resynchronization (request ", |rest| {
        Some(LogFact::SyncRequest { history: id(rest)?, offset: number(after(rest, ":")?)? })
    }),
    ("Full resync from ", |_| Some(LogFact::FullSync)),
    // Redis 8 logs this instead when it uses a second connection for the RDB.
    ("PSYNC is not possible", |_| Some(LogFact::FullSync)),
    ("MASTER <-> REPLICA sync: Loading DB", |_| Some(LogFact::FullSync)),
    ("PRIMARY <-> REPLICA sync: Loading DB", |_| Some(LogFact::FullSync)),
    ("Successful partial resynchronization", |_| Some(LogFact::Synced)),
    ("MASTER <-> REPLICA sync: Finished with success", |_| Some(LogFact::Synced)),
    ("PRIMARY <-> REPLICA sync: Finished with success", |_| Some(LogFact::Synced)),
    ("Replica ", |rest| Some(LogFact::ReplicaAsks(address(rest.split_once(" asks for sync")?.0)?))),
    ("Partial resynchronization not accepted: ", |rest| {
        ids(rest).next().map(LogFact::SyncMismatch)
    }),
    ("Partial resynchronization request from ", |rest| {
        number(after(rest, "starting from offset ")?).map(LogFact::SyncContinued)
    }),
    // The second connection of a full resync is closed after every transfer.
    ("Connection with replica (rdbchannel)", |_| Some(LogFact::Other)),
    ("Connection with replica ", |_| Some(LogFact::ReplicaLost)),
    ("Connection with slave ", |_| Some(LogFact::ReplicaLost)),
    ("Slave ", |rest| Some(LogFact::ReplicaAsks(address(rest.split_once(" asks for sync")?.0)?))),
    ("MASTER <-> SLAVE sync: Loading DB", |_| Some(LogFact::FullSync)),
    ("MASTER <-> SLAVE sync: Finished with success", |_| Some(LogFact::Synced)),
];

impl LogFact {
    pub(super) fn of(message: &str) -> LogFact {
        let first = message.as_bytes().first();
        let mut candidates = MESSAGES.iter().filter(|(start, _)| start.as_bytes().first() == first);
        let fact = candidates.find_map(|(start, parse)| parse(message.strip_prefix(start)?));
        fact.unwrap_or(LogFact::Other)
    }

    /// Returns the role that this fact implies, for a format that does not state it.
    pub(super) fn writer(&self) -> Writer {
        match self {
            LogFact::Connecting(_) | LogFact::MasterLost | LogFact::Refused | LogFact::Synced => {
                Writer::Replica
            }
            LogFact::Vote { .. } | LogFact::VoteDenied { .. } | LogFact::Won(_) => Writer::Master,
            _ => Writer::Unstated,
        }
    }

    pub(super) fn is_vote(&self) -> bool {
        matches!(self, LogFact::Vote { .. })
    }

    pub(super) fn is_election_start(&self) -> bool {
        matches!(self, LogFact::ElectionStarted(_))
    }

    /// Returns true for a replica's lines about CLUSTER FAILOVER.
    pub(super) fn is_manual_failover(&self) -> bool {
        matches!(self, LogFact::ManualAccepted | LogFact::Takeover | LogFact::ManualTimedOut)
    }

    pub(super) fn announces_exit(&self) -> bool {
        matches!(self, LogFact::Signal | LogFact::Shutdown | LogFact::Crash | LogFact::Exit)
    }

    /// Returns true if a server can log this line many times in a row.
    pub(super) fn repeats(&self) -> bool {
        use LogFact::{Connecting, DataTooOld, Other, Refused, TooFewVotes};
        matches!(self, Other | Connecting(_) | Refused | DataTooOld | TooFewVotes)
    }
}

fn last_words(rest: &str) -> Option<LogFact> {
    if rest.starts_with("is now ready to exit") {
        return Some(LogFact::Exit);
    }
    rest.contains(" crashed by signal").then_some(LogFact::Crash)
}

fn connecting(rest: &str) -> Option<LogFact> {
    let rest = rest.strip_prefix("MASTER ").or_else(|| rest.strip_prefix("PRIMARY "))?;
    address(rest.split(' ').next()?).map(LogFact::Connecting)
}

/// Accepts only the characters of `HOST:PORT`, because addresses end up in reports.
pub(super) fn address(text: &str) -> Option<String> {
    let is_plain = text.chars().all(|c| c.is_ascii_alphanumeric() || ".:-_[]".contains(c));
    let has_port = text.rsplit_once(':')?.1.parse::<u16>().is_ok();
    (is_plain && has_port && text.len() < 260).then(|| text.replace(['[', ']'], ""))
}

fn after<'t>(text: &'t str, marker: &str) -> Option<&'t str> {
    text.split_once(marker).map(|(_, rest)| rest)
}

fn id(text: &str) -> Option<NodeId> {
    text.get(..40)?.parse().ok()
}

/// Returns all node, shard and replication IDs in `text`.
pub(super) fn ids(text: &str) -> impl Iterator<Item = NodeId> {
    let words = text.split(|c: char| !c.is_ascii_hexdigit()).filter(|word| word.len() == 40);
    words.filter(|word| word.bytes().any(|digit| digit != b'0')).filter_map(id)
}

fn number<T: std::str::FromStr>(text: &str) -> Option<T> {
    text.split(|c: char| !c.is_ascii_digit()).next()?.parse().ok()
}
