//! Describes the same action of many nodes, without the details in which they differ.

use std::collections::BTreeSet;

use crate::trace::format::{DisplayNames, duration, verb};
use sim_core::Span;
use sim_engine::NodeNo;

/// An action that can be summarised.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum SummaryAction {
    FlagPfail,
    ClearPfail,
    ReceiveReports,
    MissReports,
    MarkFail,
    MarkFailFirst,
    AlsoMarkFail,
    ClearFail,
    RefuseClients,
    StartServing,
    ResumeServing,
    ScheduleElection,
    DataTooOld,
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

impl SummaryAction {
    /// Describes the action as a clause.
    #[must_use]
    pub fn describe(self, participants: &Participants, names: &DisplayNames) -> String {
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

    /// Like [`SummaryAction::describe`], with the time from the first event to the last.
    #[must_use]
    pub fn describe_over_period(
        self,
        period: Span,
        participants: &Participants,
        names: &DisplayNames,
    ) -> String {
        let clause = self.describe(participants, names);
        if period == Span::ZERO {
            return clause;
        }
        format!("{clause} (over {})", duration(period))
    }

    /// Returns the verb in the singular and the plural, and the rest with `{}` for the peers.
    fn predicate(self) -> (&'static str, &'static str, &'static str) {
        match self {
            SummaryAction::FlagPfail => ("flags", "flag", "{} as PFAIL"),
            SummaryAction::ClearPfail => ("reaches", "reach", "{} again"),
            SummaryAction::ReceiveReports => ("gets", "get", "failure reports for {}"),
            SummaryAction::MissReports => ("misses", "miss", "failure reports for {}"),
            SummaryAction::MarkFail => ("marks", "mark", "{} as FAIL"),
            SummaryAction::MarkFailFirst => ("is", "are", "first to mark {} as FAIL"),
            SummaryAction::AlsoMarkFail => ("also marks", "also mark", "{} as FAIL"),
            SummaryAction::ClearFail => ("clears", "clear", "FAIL for {}"),
            SummaryAction::RefuseClients => ("refuses", "refuse", "clients"),
            SummaryAction::StartServing => ("starts", "start", "serving clients"),
            SummaryAction::ResumeServing => ("serves", "serve", "clients again"),
            SummaryAction::ScheduleElection => ("schedules", "schedule", "elections"),
            SummaryAction::DataTooOld => ("has", "have", "data too old for an election"),
            SummaryAction::RequestVotes => ("requests", "request", "votes"),
            SummaryAction::Vote => ("votes", "vote", "for {}"),
            SummaryAction::DenyVote => ("denies", "deny", "votes to {}"),
            SummaryAction::LoseElection => ("loses", "lose", "elections for lack of votes"),
            SummaryAction::BecomeMaster => ("is", "are", "promoted to master"),
            SummaryAction::Replicate => ("starts", "start", "replicating {}"),
            SummaryAction::ChangeEpoch => ("gets", "get", "new config epochs"),
            SummaryAction::Discover => ("learns", "learn", "of {}"),
            SummaryAction::Forget => ("forgets", "forget", "{}"),
        }
    }

    /// Returns the rule of the protocol behind the action, if it needs explaining.
    #[must_use]
    pub fn rule(self) -> Option<&'static str> {
        Some(match self {
            SummaryAction::FlagPfail => {
                "PFAIL is one node's own suspicion. FAIL requires a quorum of masters."
            }
            SummaryAction::ClearPfail => {
                "A node clears its PFAIL flag when the peer replies to it."
            }
            SummaryAction::ReceiveReports | SummaryAction::MissReports => {
                "Reports are gossiped in pings and pongs. A node counts only those that reach it."
            }
            SummaryAction::MarkFail
            | SummaryAction::MarkFailFirst
            | SummaryAction::AlsoMarkFail => {
                "A node that counts a quorum broadcasts FAIL, and the receivers adopt the flag."
            }
            SummaryAction::ClearFail => {
                "A master with slots stays marked for at least twice the node timeout."
            }
            SummaryAction::RefuseClients
            | SummaryAction::StartServing
            | SummaryAction::ResumeServing => {
                "Each node derives the cluster state from its own view."
            }
            SummaryAction::ScheduleElection => "Each replica chooses its own delay.",
            SummaryAction::DataTooOld => "A replica needs recent data to start an election.",
            SummaryAction::RequestVotes => {
                "Each master has one vote per epoch, so simultaneous elections compete."
            }
            SummaryAction::Vote => "A candidate needs the votes of a majority of the masters.",
            SummaryAction::DenyVote => {
                "Each master checks a request against its own view and its earlier votes."
            }
            SummaryAction::LoseElection => "Another attempt needs a new epoch.",
            SummaryAction::BecomeMaster => {
                "Other nodes update their views when a new master's claim reaches them."
            }
            SummaryAction::Replicate
            | SummaryAction::ChangeEpoch
            | SummaryAction::Discover
            | SummaryAction::Forget => {
                return None;
            }
        })
    }
}
