//! Describes the same action of many nodes, without the details in which they differ.

use std::collections::BTreeSet;

use crate::story::narration::{Names, duration, verb};
use sim_engine::network::NodeNo;
use sim_store::time::Span;

/// An action that can be summarised.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Action {
    FlagPfail,
    ClearPfail,
    GetReports,
    MissReports,
    MarkFail,
    MarkFailFirst,
    AlsoMarkFail,
    ClearFail,
    RefuseClients,
    StartServing,
    ServeAgain,
    ScheduleElection,
    FindDataTooOld,
    RequestVotes,
    Vote,
    DenyVote,
    LoseElection,
    BecomeMaster,
    Replicate,
    ChangeEpoch,
    Discover,
    Forget,
}

/// The nodes that take an action, and the peers that they act on.
#[derive(Debug, Clone, Default)]
pub struct Participants {
    pub nodes: BTreeSet<NodeNo>,
    pub peers: BTreeSet<NodeNo>,
    /// True if every node is known to act on every peer.
    pub is_uniform: bool,
}

impl Action {
    /// Describes the action as a clause.
    #[must_use]
    pub fn describe(self, participants: &Participants, names: &Names) -> String {
        let nodes = Vec::from_iter(participants.nodes.iter().copied());
        let peers = Vec::from_iter(participants.peers.iter().copied());
        let is_uniform = participants.is_uniform || nodes.len() == 1 || peers.len() <= 1;

        let (singular, plural, rest) = self.predicate();
        format!(
            "{}{} {} {}",
            if is_uniform { "" } else { "between them, " },
            names.list(&nodes),
            verb(nodes.len(), singular, plural),
            rest.replace("{}", &names.list(&peers))
        )
    }

    /// Like [`Action::describe`], with the time from the first event to the last.
    #[must_use]
    pub fn describe_over(self, period: Span, participants: &Participants, names: &Names) -> String {
        let clause = self.describe(participants, names);
        if period == Span::ZERO {
            return clause;
        }
        format!("{clause} (over {})", duration(period))
    }

    /// Returns the verb in the singular and the plural, and the rest with `{}` for the peers.
    fn predicate(self) -> (&'static str, &'static str, &'static str) {
        match self {
            Action::FlagPfail => ("flags", "flag", "{} as PFAIL"),
            Action::ClearPfail => ("reaches", "reach", "{} again"),
            Action::GetReports => ("gets", "get", "failure reports for {}"),
            Action::MissReports => ("misses", "miss", "failure reports for {}"),
            Action::MarkFail => ("marks", "mark", "{} as FAIL"),
            Action::MarkFailFirst => ("is", "are", "first to mark {} as FAIL"),
            Action::AlsoMarkFail => ("also marks", "also mark", "{} as FAIL"),
            Action::ClearFail => ("clears", "clear", "FAIL for {}"),
            Action::RefuseClients => ("refuses", "refuse", "clients"),
            Action::StartServing => ("starts", "start", "serving clients"),
            Action::ServeAgain => ("serves", "serve", "clients again"),
            Action::ScheduleElection => ("schedules", "schedule", "elections"),
            Action::FindDataTooOld => ("has", "have", "data too old for an election"),
            Action::RequestVotes => ("requests", "request", "votes"),
            Action::Vote => ("votes", "vote", "for {}"),
            Action::DenyVote => ("denies", "deny", "votes to {}"),
            Action::LoseElection => ("loses", "lose", "elections for lack of votes"),
            Action::BecomeMaster => ("is", "are", "promoted to master"),
            Action::Replicate => ("starts", "start", "replicating {}"),
            Action::ChangeEpoch => ("gets", "get", "new config epochs"),
            Action::Discover => ("learns", "learn", "of {}"),
            Action::Forget => ("forgets", "forget", "{}"),
        }
    }

    /// Returns the rule of the protocol behind the action, if it needs explaining.
    #[must_use]
    pub fn rule(self) -> Option<&'static str> {
        Some(match self {
            Action::FlagPfail => {
                "PFAIL is one node's own suspicion. FAIL requires a quorum of masters."
            }
            Action::ClearPfail => "A node clears its PFAIL flag when the peer replies to it.",
            Action::GetReports | Action::MissReports => {
                "Reports are gossiped in pings and pongs. A node counts only those that reach it."
            }
            Action::MarkFail | Action::MarkFailFirst | Action::AlsoMarkFail => {
                "A node that counts a quorum broadcasts FAIL, and the receivers adopt the flag."
            }
            Action::ClearFail => {
                "A master with slots stays marked for at least twice the node timeout."
            }
            Action::RefuseClients | Action::StartServing | Action::ServeAgain => {
                "Each node derives the cluster state from its own view."
            }
            Action::ScheduleElection => "Each replica chooses its own delay.",
            Action::FindDataTooOld => "A replica needs recent data to start an election.",
            Action::RequestVotes => {
                "Each master has one vote per epoch, so simultaneous elections compete."
            }
            Action::Vote => "A candidate needs the votes of a majority of the masters.",
            Action::DenyVote => {
                "Each master checks a request against its own view and its earlier votes."
            }
            Action::LoseElection => "Another attempt needs a new epoch.",
            Action::BecomeMaster => {
                "Other nodes update their views when a new master's claim reaches them."
            }
            Action::Replicate | Action::ChangeEpoch | Action::Discover | Action::Forget => {
                return None;
            }
        })
    }
}
