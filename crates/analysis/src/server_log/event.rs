//! The failures, elections and resyncs that a real server logs during a run.

use crate::server_log::messages;
use sim_core::{Millis, NodeId};
use sim_node::{Epoch, VoteDenial};
use sim_runner::log_line;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LogEvent {
    QuorumReached(NodeId),
    FailReceived { from: NodeId, peer: NodeId },
    FailCleared(NodeId),
    ElectionScheduled { delay: Millis, rank: u32, offset: u64 },
    RankRaised { rank: u32, added: Millis },
    ElectionStarted(Epoch),
    ElectionWon,
    ElectionExpired,
    DataTooOld,
    Vote { to: NodeId, epoch: Epoch },
    VoteDenied { to: NodeId, reason: VoteDenial },
    FailoverRequested(NodeId),
    FailoverTimedOut,
    Takeover,
    Migrating(NodeId),
    Imported,
    FullResync,
    PartialResync,
}

impl LogEvent {
    /// Parses a whole log line, in any `log-format` and `log-timestamp-format`.
    #[must_use]
    pub fn parse(line: &str) -> Option<LogEvent> {
        messages::parse_event(&log_line::parse(line)?.message)
    }
}
