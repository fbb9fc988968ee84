//! Selects the known messages to report beside the incidents.

use std::collections::BTreeMap;

use crate::incident::LoggedIncident;
use crate::incident::catalogue::{self, LogTopic, TopicEnd, TopicSubject, TopicWeight};
use crate::incident::episode::DETECTION_MAX;
use crate::incident::fact::{self, LogFact};
use crate::incident::line::LogLevel;
use crate::incident::log::NodeLog;
use crate::incident::reader::LogEntry;
use crate::incident::sequences;
use crate::incident::tally::{LineGroup, LineTally};
use sim_scenario::listing::NodeListing;

/// The lines of one topic.
#[derive(Debug, Clone)]
pub struct ExplainedLines {
    pub topic: &'static LogTopic,
    pub lines: LineTally,
    /// Explanations of the variants among the lines, such as their error codes.
    pub details: Vec<&'static str>,
    /// Each log with such a line later shows the event that ends the problem.
    pub has_ended: bool,
}

pub(super) fn explain(
    mut tallies: BTreeMap<&'static str, LineTally>,
    logs: &[NodeLog],
    files: &[String],
    incidents: &[LoggedIncident],
    views: &[NodeListing],
) -> Vec<ExplainedLines> {
    // Stray text before a line passes for a prefix, and puts that line in a log of its own.
    for log in logs.iter().filter(|it| {
        it.entries.len() > 1 || logs.len() == 1 || it.name == files[it.entries[0].file]
    }) {
        for (name, entry) in sequences::find(log, views) {
            if incidents.iter().any(|it| covers(it, catalogue::topic(name), log, entry)) {
                continue;
            }
            tallies.entry(name).or_default().add(LineGroup {
                file: files[entry.file].clone(),
                line: entry.line,
                level: LogLevel::Notice,
                text: entry.text.clone(),
                count: 1,
            });
        }
    }

    let mut explained = Vec::new();
    for topic in catalogue::topics() {
        let Some(lines) = tallies.remove(topic.name.as_str()) else { continue };
        let entries = logs.iter().flat_map(|log| &log.entries).filter(|it| it.is_about(topic));
        // Lines without a time, and lines that were dropped to save memory, have no context.
        let has_context = entries.map(|it| it.count).sum::<u64>() == lines.count();
        let has_ended = has_context && logs.iter().all(|log| has_ended(log, topic));

        let is_covered = logs.iter().all(|log| {
            let mut own = log.entries.iter().filter(|it| it.is_about(topic));
            own.all(|entry| incidents.iter().any(|it| covers(it, topic, log, entry)))
        });
        if has_context && is_covered {
            continue;
        }
        if has_ended && logs.iter().all(|log| is_only_joining(log, topic)) {
            continue;
        }
        let details = catalogue::details(topic, lines.groups().iter().map(|it| it.text.as_str()));
        explained.push(ExplainedLines { topic, lines, details, has_ended });
    }
    explained
}

/// Returns true if `entry` is a usual step of this incident.
fn covers(incident: &LoggedIncident, topic: &LogTopic, log: &NodeLog, entry: &LogEntry) -> bool {
    let end = incident.evidence.last().map_or(incident.at, |it| it.at.max(incident.at));
    let is_near = entry.at >= incident.at - DETECTION_MAX && entry.until <= end + DETECTION_MAX;
    if topic.weight != TopicWeight::Failover || !is_near {
        return false;
    }
    match topic.subject {
        Some(TopicSubject::Writer) => {
            incident.evidence.iter().any(|it| it.log == log.name)
                && incident.node.log.as_ref() == Some(&log.name)
        }
        Some(TopicSubject::NamedNode) => {
            fact::ids(&entry.text).last().is_some_and(|id| incident.node.id == Some(id))
        }
        None => true,
    }
}

fn has_ended(log: &NodeLog, topic: &LogTopic) -> bool {
    let Some(last) = log.entries.iter().rposition(|it| it.is_about(topic)) else { return true };
    let end = match topic.ends_with {
        Some(TopicEnd::Sync) => LogFact::Synced,
        Some(TopicEnd::StateOk) => LogFact::StateOk,
        None => return false,
    };
    log.entries[last..].iter().any(|it| it.fact == end)
}

/// Returns true if the topic's lines only state why a starting node is not serving yet, which
/// Valkey logs as a warning.
fn is_only_joining(log: &NodeLog, topic: &LogTopic) -> bool {
    let mut is_joining = false;
    for entry in &log.entries {
        match entry.fact {
            LogFact::Ready => is_joining = true,
            LogFact::StateOk => is_joining = false,
            LogFact::Minority | LogFact::Uncovered if is_joining => {}
            _ if entry.is_about(topic) => return false,
            _ => {}
        }
    }
    true
}
