//! The wording of log messages in Redis 3 to 8 and in Valkey.
//!
//! Later versions add a node's name after its ID, and Valkey writes "primary" for "master". A line
//! that does not match is ignored, so a reworded message loses detail but is never misread.

use std::str::FromStr;

use crate::server_log::event::LogEvent;
use crate::server_log::fact::{LogFact, address, ids};
use sim_core::{Millis, NodeId, Slot};
use sim_node::{Epoch, VoteDenial};

type SuffixParser<T> = fn(&str) -> Option<T>;

/// The start of a message, and the parsers for the rest of it.
struct KnownMessage {
    start: &'static str,
    fact: SuffixParser<LogFact>,
    event: SuffixParser<LogEvent>,
}

const fn fact_and_event(
    start: &'static str,
    fact: SuffixParser<LogFact>,
    event: SuffixParser<LogEvent>,
) -> KnownMessage {
    KnownMessage { start, fact, event }
}

const fn fact(start: &'static str, parse: SuffixParser<LogFact>) -> KnownMessage {
    fact_and_event(start, parse, |_| None)
}

const fn event(start: &'static str, parse: SuffixParser<LogEvent>) -> KnownMessage {
    fact_and_event(start, |_| None, parse)
}

/// The first parser that succeeds wins.
const MESSAGES: &[KnownMessage] = &[
    fact("oO0OoO0OoO0Oo ", |_| Some(LogFact::Starting)),
    fact("Redis version=", |_| Some(LogFact::Starting)),
    fact("Valkey version=", |_| Some(LogFact::Starting)),
    fact("Running mode=standalone", |_| Some(LogFact::Standalone)),
    fact("Running mode=cluster, port=", |rest| Some(LogFact::Port(number(rest)?))),
    fact("Node configuration loaded, I'm ", |rest| {
        Some(LogFact::OwnId { id: id(rest)?, is_new: false })
    }),
    fact("No cluster configuration found, I'm ", |rest| {
        Some(LogFact::OwnId { id: id(rest)?, is_new: true })
    }),
    fact("RDB age ", |rest| number(rest).map(LogFact::SnapshotAge)),
    fact("DB loaded from ", |_| Some(LogFact::DataLoaded)),
    fact("Ready to accept connections", |_| Some(LogFact::Ready)),
    fact("The server is now ready to accept", |_| Some(LogFact::Ready)),
    fact("Received SIGTERM", |_| Some(LogFact::Signal)),
    fact("Received SIGINT", |_| Some(LogFact::Signal)),
    fact("Received shutdown signal", |_| Some(LogFact::Signal)),
    fact("User requested shutdown", |_| Some(LogFact::Shutdown)),
    fact("Saving the final RDB snapshot", |_| Some(LogFact::FinalSave)),
    fact("Errors trying to shut down", |_| Some(LogFact::ShutdownAborted)),
    fact("SIGTERM received but errors", |_| Some(LogFact::ShutdownAborted)),
    fact("Error trying to save the DB, can't exit", |_| Some(LogFact::ShutdownAborted)),
    fact("Shutdown manually aborted", |_| Some(LogFact::ShutdownAborted)),
    fact("Redis ", parse_exit_message),
    fact("Valkey ", parse_exit_message),
    fact("valkey ", parse_exit_message),
    fact("=== ASSERTION FAILED", |_| Some(LogFact::Crash)),
    fact("Guru Meditation", |_| Some(LogFact::Crash)),
    fact("Out Of Memory allocating", |_| Some(LogFact::Crash)),
    fact_and_event(
        "Marking node ",
        |rest| failing_node(rest).map(LogFact::Fail),
        |rest| failing_node(rest).map(LogEvent::QuorumReached),
    ),
    fact_and_event(
        "FAIL message received from ",
        |rest| id(text_after(rest, " about ")?).map(LogFact::Fail),
        |rest| {
            Some(LogEvent::FailReceived {
                from: id(rest)?,
                peer: id(text_after(rest, " about ")?)?,
            })
        },
    ),
    fact_and_event(
        "Clear FAIL state for node ",
        |rest| {
            let kept_slots = rest.contains("nobody is");
            let is_replica = rest.contains("replica is") || rest.contains("slave is");
            // A line that was cut short must not pass for that of a master without slots.
            if !kept_slots && !is_replica && !rest.contains("without slots") {
                return None;
            }
            Some(LogFact::FailCleared { id: id(rest)?, kept_slots, is_replica })
        },
        |rest| id(rest).map(LogEvent::FailCleared),
    ),
    fact("Cluster state changed: fail", |_| Some(LogFact::StateFail)),
    fact("Cluster state changed: ok", |_| Some(LogFact::StateOk)),
    fact("Cluster is currently down: I am part of a minority", |_| Some(LogFact::Minority)),
    fact("Cluster is currently down: At least one hash slot", |_| Some(LogFact::SlotsUncovered)),
    fact("Cluster forget ", |rest| id(rest).map(LogFact::NodeForgotten)),
    fact_and_event(
        "Start of election delayed",
        |_| Some(LogFact::ElectionScheduled),
        election_scheduled,
    ),
    fact_and_event(
        "Starting a failover election for epoch ",
        |rest| number(rest).map(LogFact::ElectionStarted),
        |rest| Some(LogEvent::ElectionStarted(Epoch(number(rest)?))),
    ),
    fact_and_event(
        "Failover election won",
        |_| Some(LogFact::ElectionWon(0)),
        |_| Some(LogEvent::ElectionWon),
    ),
    fact("configEpoch set to ", |rest| {
        if rest.contains("SET-CONFIG-EPOCH") {
            return Some(LogFact::EpochAssigned);
        }
        number(rest)
            .filter(|_| rest.contains("after successful failover"))
            .map(LogFact::ElectionWon)
    }),
    fact_and_event(
        "Currently unable to failover: Disconnected from ",
        |_| Some(LogFact::DataTooOld),
        |_| Some(LogEvent::DataTooOld),
    ),
    fact_and_event(
        "Currently unable to failover: Failover attempt expired",
        |_| Some(LogFact::TooFewVotes),
        |_| Some(LogEvent::ElectionExpired),
    ),
    fact("Currently unable to failover: Waiting for votes", |_| Some(LogFact::TooFewVotes)),
    fact_and_event(
        "Failover auth granted to ",
        |rest| parse_vote(rest).map(|(to, epoch)| LogFact::Vote { to, epoch }),
        |rest| parse_vote(rest).map(|(to, epoch)| LogEvent::Vote { to, epoch: Epoch(epoch) }),
    ),
    fact_and_event(
        "Failover auth denied to ",
        |rest| Some(LogFact::VoteDenied { to: id(rest)?, master_is_up: rest.ends_with(" is up") }),
        |rest| Some(LogEvent::VoteDenied { to: id(rest)?, reason: parse_denial(rest)? }),
    ),
    fact("Manual failover user request accepted", |_| Some(LogFact::ManualAccepted)),
    fact("Forced failover ", |_| Some(LogFact::ManualAccepted)),
    fact_and_event("Taking over the ", |_| Some(LogFact::Takeover), |_| Some(LogEvent::Takeover)),
    fact_and_event(
        "Manual failover requested by replica ",
        |rest| id(rest).map(LogFact::ManualRequested),
        |rest| id(rest).map(LogEvent::FailoverRequested),
    ),
    fact("Manual failover requested by slave ", |rest| id(rest).map(LogFact::ManualRequested)),
    fact_and_event(
        "Manual failover timed out",
        |_| Some(LogFact::ManualTimedOut),
        |_| Some(LogEvent::FailoverTimedOut),
    ),
    fact("Configuration change detected. ", |rest| ids(rest).next().map(LogFact::BecameReplica)),
    fact("Setting myself to primary in shard ", |rest| {
        id(text_after(rest, "my old primary is ")?).map(LogFact::OldMaster)
    }),
    fact("A failover occurred in shard ", |rest| {
        let old = id(text_after(rest, "; node ")?)?;
        let new = id(text_after(rest, " to node ")?)?;
        Some(LogFact::FailedOver { old_master: old, new })
    }),
    fact("Connecting to ", parse_connecting),
    fact("Reconnecting to ", parse_connecting),
    fact("Connection with master lost", |_| Some(LogFact::MasterLost)),
    fact("Connection with primary lost", |_| Some(LogFact::MasterLost)),
    fact("MASTER timeout: no data", |_| Some(LogFact::MasterTimeout)),
    fact("PRIMARY timeout: no data", |_| Some(LogFact::MasterTimeout)),
    fact("Error condition on socket for SYNC: Connection refused", |_| {
        Some(LogFact::SyncConnectionRefused)
    }),
    fact("Trying a partial resynchronization (request ", |rest| {
        Some(LogFact::SyncRequest { replid: id(rest)?, offset: number(text_after(rest, ":")?)? })
    }),
    fact("Full resync from ", |_| Some(LogFact::FullSync)),
    // Redis 8 logs this instead when it uses a second connection for the RDB.
    fact("PSYNC is not possible", |_| Some(LogFact::FullSync)),
    fact("MASTER <-> REPLICA sync: Loading DB", |_| Some(LogFact::FullSync)),
    fact("PRIMARY <-> REPLICA sync: Loading DB", |_| Some(LogFact::FullSync)),
    fact_and_event(
        "Successful partial resynchronization",
        |_| Some(LogFact::Synced),
        |_| Some(LogEvent::PartialResync),
    ),
    fact_and_event(
        "MASTER <-> REPLICA sync: Finished with success",
        |_| Some(LogFact::Synced),
        |_| Some(LogEvent::FullResync),
    ),
    fact_and_event(
        "PRIMARY <-> REPLICA sync: Finished with success",
        |_| Some(LogFact::Synced),
        |_| Some(LogEvent::FullResync),
    ),
    fact("Replica ", |rest| {
        Some(LogFact::ReplicaRequestedSync(address(rest.split_once(" asks for sync")?.0)?))
    }),
    fact("Partial resynchronization not accepted: ", |rest| {
        ids(rest).next().map(LogFact::SyncMismatch)
    }),
    fact("Partial resynchronization request from ", |rest| {
        number(text_after(rest, "starting from offset ")?).map(LogFact::SyncContinued)
    }),
    // The second connection of a full resync is closed after every transfer.
    fact("Connection with replica (rdbchannel)", |_| Some(LogFact::Other)),
    fact("Connection with replica ", |_| Some(LogFact::ReplicaLost)),
    fact("Connection with slave ", |_| Some(LogFact::ReplicaLost)),
    fact("Slave ", |rest| {
        Some(LogFact::ReplicaRequestedSync(address(rest.split_once(" asks for sync")?.0)?))
    }),
    fact("MASTER <-> SLAVE sync: Loading DB", |_| Some(LogFact::FullSync)),
    fact("MASTER <-> SLAVE sync: Finished with success", |_| Some(LogFact::Synced)),
    event("Replica rank updated to #", |rest| {
        let added = Millis(number(text_after(rest, "added ")?)?);
        Some(LogEvent::RankRaised { rank: number(rest)?, added })
    }),
    event("Migrating to orphaned master ", |rest| id(rest).map(LogEvent::Migrating)),
    event("Migrating to orphaned primary ", |rest| id(rest).map(LogEvent::Migrating)),
    event("Import task ", |rest| {
        rest.contains(" is ready to takeover slots: ").then_some(LogEvent::Imported)
    }),
    event("Slot migration ", |rest| {
        rest.contains(" This node is now the owner of the slots").then_some(LogEvent::Imported)
    }),
];

pub(super) fn parse_fact(message: &str) -> Option<LogFact> {
    candidates(message).find_map(|(known, rest)| (known.fact)(rest))
}

pub(super) fn parse_event(message: &str) -> Option<LogEvent> {
    candidates(message).find_map(|(known, rest)| (known.event)(rest))
}

/// Returns the entries with which `message` starts, each with the rest of the message.
fn candidates(message: &str) -> impl Iterator<Item = (&'static KnownMessage, &str)> {
    let first = message.as_bytes().first();
    MESSAGES
        .iter()
        .filter(move |known| known.start.as_bytes().first() == first)
        .filter_map(|known| Some((known, message.strip_prefix(known.start)?)))
}

fn parse_exit_message(rest: &str) -> Option<LogFact> {
    if rest.starts_with("is now ready to exit") {
        return Some(LogFact::Exit);
    }
    rest.contains(" crashed by signal").then_some(LogFact::Crash)
}

fn parse_connecting(rest: &str) -> Option<LogFact> {
    let rest = rest.strip_prefix("MASTER ").or_else(|| rest.strip_prefix("PRIMARY "))?;
    address(rest.split(' ').next()?).map(LogFact::Connecting)
}

fn failing_node(rest: &str) -> Option<NodeId> {
    if rest.contains("as failing") { id(rest) } else { None }
}

fn election_scheduled(rest: &str) -> Option<LogEvent> {
    let delay = Millis(number(rest.strip_prefix(" for ")?)?);
    let rank = number(text_after(rest, "(rank #")?)?;
    let offset = number(text_after(rest, "offset ")?)?;
    Some(LogEvent::ElectionScheduled { delay, rank, offset })
}

/// Parses the candidate and the epoch of a vote.
fn parse_vote(rest: &str) -> Option<(NodeId, u64)> {
    Some((id(rest)?, number(text_after(rest, " for epoch ")?)?))
}

/// The reasons for denying a vote that have no parameters, with their phrases in the log.
const PLAIN_DENIALS: [(&str, VoteDenial); 7] = [
    (": already voted for epoch ", VoteDenial::AlreadyVoted),
    (": it is a master node", VoteDenial::IsMaster),
    (": it is a primary node", VoteDenial::IsMaster),
    (": I don't know its ", VoteDenial::MasterUnknown),
    (": its master is up", VoteDenial::MasterUp),
    (": its primary is up", VoteDenial::MasterUp),
    (": it is not safe to vote", VoteDenial::JustStarted),
];

/// Parses the reason in a "Failover auth denied" message.
fn parse_denial(text: &str) -> Option<VoteDenial> {
    if let Some(rest) = text_after(text, ": reqEpoch (") {
        return Some(VoteDenial::StaleEpoch(Epoch(number(rest)?)));
    }
    if let Some(rest) = text_after(text, ": can't vote about this master before ") {
        return Some(VoteDenial::VotedRecently(Millis(number(rest)?)));
    }
    if let Some(rest) = text_after(text, ": slot ") {
        let slot = Slot::new(number(rest)?)?;
        let epoch = Epoch(number(text_after(rest, " epoch (")?)?);
        return Some(VoteDenial::StaleSlotEpoch(slot, epoch));
    }

    let (_, denial) = PLAIN_DENIALS.iter().find(|(phrase, _)| text.contains(phrase))?;
    Some(*denial)
}

fn text_after<'t>(text: &'t str, marker: &str) -> Option<&'t str> {
    text.split_once(marker).map(|(_, rest)| rest)
}

/// Parses the node ID at the start of `text`.
fn id(text: &str) -> Option<NodeId> {
    text.get(..40)?.parse().ok()
}

/// Parses the integer at the start of `text`.
fn number<T: FromStr>(text: &str) -> Option<T> {
    let unsigned = text.strip_prefix('-').unwrap_or(text);
    let rest = unsigned.trim_start_matches(|c: char| c.is_ascii_digit());
    text[..text.len() - rest.len()].parse().ok()
}
