//! Decides whether a problem that has ended was only a symptom of an incident.

use crate::incident::catalogue::{LogTopic, TopicEndCondition};
use crate::incident::episode::DETECTION_MAX;
use crate::incident::log::NodeLog;
use crate::incident::reader::LogEntry;
use crate::incident::{FailoverOutcome, LoggedIncident};
use sim_analysis::server_log::fact::LogFact;

/// The topics that a master's failure causes on its replicas. Other replication errors, such as a
/// wrong password or a full disk, have a cause of their own.
const REPLICA_TOPICS: [&str; 5] = [
    "master-unreachable",
    "master-not-ready",
    "replication-timeout",
    "sync-handshake",
    "sync-interrupted",
];
/// The time that nodes need to learn of a change, in milliseconds.
const PROPAGATION_MS: i64 = 2_000;

/// A line about a problem, and the time at which its log shows the end of that problem.
pub(super) struct EndedProblem<'l> {
    pub(super) topic: &'l LogTopic,
    pub(super) log: &'l NodeLog,
    pub(super) entry: &'l LogEntry,
    pub(super) ended_at: i64,
}

/// Returns true if `fact` ends the problems of this topic.
pub(super) fn ends_topic(fact: &LogFact, topic: &LogTopic) -> bool {
    match topic.ends_with {
        // A promoted replica no longer needs a link.
        Some(TopicEndCondition::Sync) => {
            matches!(fact, LogFact::Synced | LogFact::ElectionWon(_) | LogFact::Takeover)
        }
        Some(TopicEndCondition::StateOk) => *fact == LogFact::StateOk,
        None => false,
    }
}

impl EndedProblem<'_> {
    pub(super) fn is_symptom_of(&self, incident: &LoggedIncident) -> bool {
        let Some(end) = self.end_of(incident) else { return false };
        let possible_starts = incident.at - DETECTION_MAX..=end + PROPAGATION_MS;
        let possible_ends = incident.at..=end + DETECTION_MAX;
        possible_starts.contains(&self.entry.at)
            && possible_ends.contains(&self.ended_at)
            && self.may_result_from(incident)
    }

    /// Returns the time at which the incident stopped affecting this log's node.
    fn end_of(&self, incident: &LoggedIncident) -> Option<i64> {
        if self.is_on_failed_node(incident) && incident.returned_at.is_some() {
            return incident.returned_at;
        }
        let end = incident.promoted_at.or(incident.recovered_at).or(incident.returned_at);
        if end.is_none() && incident.outcome == FailoverOutcome::Promoted {
            return incident.evidence.last().map(|quote| quote.at);
        }
        end
    }

    fn is_on_failed_node(&self, incident: &LoggedIncident) -> bool {
        incident.node.log.as_ref() == Some(&self.log.name)
    }

    fn may_result_from(&self, incident: &LoggedIncident) -> bool {
        if self.topic.ends_with == Some(TopicEndCondition::StateOk) {
            return incident.is_master != Some(false) || self.is_on_failed_node(incident);
        }
        if !REPLICA_TOPICS.contains(&self.topic.name.as_str()) {
            return false;
        }
        if incident.successor.log.as_ref() == Some(&self.log.name) {
            return true;
        }
        let master = self.log.master_at(self.entry.at);
        master.is_some() && master == incident.node.address.as_deref()
    }
}
