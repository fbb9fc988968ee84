//! Selects the known messages to report beside the incidents.

use std::collections::BTreeMap;

use crate::incident::LoggedIncident;
use crate::incident::catalogue::{self, LogSeverity, LogTopic, TopicEndCondition, TopicSubject};
use crate::incident::counts::{LineCounts, LineGroup};
use crate::incident::episode::DETECTION_MAX;
use crate::incident::final_save::{InterruptedSave, LoadedData};
use crate::incident::log::NodeLog;
use crate::incident::reader::LogEntry;
use crate::incident::sequences;
use crate::incident::symptoms::{self, EndedProblem};
use sim_analysis::server_log::fact::{self, LogFact};
use sim_runner::log_line::LogLevel;
use sim_scenario::listing::NodeListing;

/// The lines of one topic.
#[derive(Debug, Clone)]
pub(crate) struct ExplainedLines {
    pub(crate) topic: &'static LogTopic,
    pub(crate) lines: LineCounts,
    /// Explanations of the variants among the lines, such as their error codes.
    pub(crate) details: Vec<&'static str>,
    /// The data that the server loaded after its last interrupted save.
    pub(crate) after_interrupted_save: Option<LoadedData>,
    /// Each log with such a line later shows the event that ends the problem.
    pub(crate) has_ended: bool,
}

/// Returns the topics to report, given the lines that the reader has counted for each.
pub(super) fn explain(
    mut line_counts: BTreeMap<&'static str, LineCounts>,
    logs: &[NodeLog],
    files: &[String],
    incidents: &[LoggedIncident],
    views: &[NodeListing],
) -> Vec<ExplainedLines> {
    // Add the problems that only show in the order of routine lines.
    for log in logs {
        if logs.len() > 1 && is_stray_line(log, files) {
            continue;
        }
        for (name, entry) in sequences::find(log, views) {
            if is_covered(incidents, catalogue::topic(name), log, entry)
                || name == sequences::INTERRUPTED_SAVE && is_quoted(incidents, log, entry)
            {
                continue;
            }
            line_counts
                .entry(name)
                .or_default()
                .add(LineGroup { count: 1, ..group(entry, LogLevel::Notice, files) });
        }
    }

    let mut explained = Vec::new();
    for topic in catalogue::topics() {
        if let Some(lines) = line_counts.remove(topic.name.as_str()) {
            explained.extend(explain_topic(topic, lines, logs, files, incidents));
        }
    }
    explained
}

/// Stray text before a line passes for a prefix, and puts that line in a log of its own.
fn is_stray_line(log: &NodeLog, files: &[String]) -> bool {
    matches!(&log.entries[..], [only] if log.name != files[only.file])
}

/// Explains the lines of a topic, except those that are part of an incident or of a normal startup.
fn explain_topic(
    topic: &'static LogTopic,
    mut lines: LineCounts,
    logs: &[NodeLog],
    files: &[String],
    incidents: &[LoggedIncident],
) -> Option<ExplainedLines> {
    // Lines without a time, and lines that were dropped to save memory, are counted but missing
    // from `logs`. They cannot be checked, so their topic is always reported.
    let entries = logs.iter().flat_map(|log| entries_about(log, topic));
    let are_all_in_logs = entries.map(|entry| entry.count).sum::<u64>() == lines.count();

    let mut has_ended = are_all_in_logs;
    if are_all_in_logs {
        let mut remaining = LineCounts::default();
        for log in logs {
            let entries = unexplained_entries(log, topic, incidents);
            has_ended &= entries.is_empty() || has_ended_in(log, topic);
            for entry in entries {
                remaining.add(group(entry, entry.level, files));
            }
        }
        if remaining.count() == 0 {
            return None;
        }
        // An entry has only the first text of a run, so prefer the reader's tally if it applies.
        if remaining.count() < lines.count() {
            lines = remaining;
        }
    }

    let details = catalogue::details(topic, lines.groups().iter().map(|group| group.text.as_str()));
    let after_interrupted_save = (topic.name == sequences::INTERRUPTED_SAVE)
        .then(|| last_interrupted_save(logs, incidents))
        .flatten();
    Some(ExplainedLines { topic, lines, details, after_interrupted_save, has_ended })
}

/// Returns the outcome of the last interrupted save that no incident describes.
fn last_interrupted_save(logs: &[NodeLog], incidents: &[LoggedIncident]) -> Option<LoadedData> {
    let mut saves = Vec::new();
    for log in logs {
        for end in log.process_ends() {
            if !is_quoted(incidents, log, end.last_entry) {
                saves
                    .extend(InterruptedSave::of(&end).map(|save| (end.last_entry.at, save.loaded)));
            }
        }
    }
    saves.into_iter().max_by_key(|&(at, _)| at).map(|(_, loaded)| loaded)
}

fn is_quoted(incidents: &[LoggedIncident], log: &NodeLog, entry: &LogEntry) -> bool {
    let mut quotes = incidents.iter().flat_map(|incident| &incident.evidence);
    quotes.any(|quote| quote.log == log.name && quote.line == entry.line && quote.at == entry.at)
}

fn group(entry: &LogEntry, level: LogLevel, files: &[String]) -> LineGroup {
    LineGroup {
        file: files[entry.file].clone(),
        line: entry.line,
        level,
        text: entry.text.clone(),
        count: entry.count,
    }
}

/// Returns the entries about a topic that neither an incident nor a startup accounts for.
fn unexplained_entries<'l>(
    log: &'l NodeLog,
    topic: &LogTopic,
    incidents: &[LoggedIncident],
) -> Vec<&'l LogEntry> {
    let mut unexplained = Vec::new();
    for period in log.entries.split_inclusive(|entry| symptoms::ends_topic(&entry.fact, topic)) {
        let end = period.last().filter(|last| symptoms::ends_topic(&last.fact, topic));
        let mut is_joining = false;
        for entry in period {
            is_joining |= entry.fact == LogFact::Ready;
            if !entry.is_about(topic) || is_covered(incidents, topic, log, entry) {
                continue;
            }
            if let Some(end) = end {
                // Valkey warns that a starting node is not serving yet.
                let is_startup =
                    is_joining && matches!(entry.fact, LogFact::Minority | LogFact::SlotsUncovered);
                let problem = EndedProblem { topic, log, entry, ended_at: end.at };
                if is_startup || incidents.iter().any(|incident| problem.is_symptom_of(incident)) {
                    continue;
                }
            }
            unexplained.push(entry);
        }
    }
    unexplained
}

fn entries_about<'l>(log: &'l NodeLog, topic: &LogTopic) -> impl Iterator<Item = &'l LogEntry> {
    log.entries.iter().filter(|entry| entry.is_about(topic))
}

fn is_covered(
    incidents: &[LoggedIncident],
    topic: &LogTopic,
    log: &NodeLog,
    entry: &LogEntry,
) -> bool {
    incidents.iter().any(|incident| covers(incident, topic, log, entry))
}

/// Returns true if `entry` is a usual step of this incident.
fn covers(incident: &LoggedIncident, topic: &LogTopic, log: &NodeLog, entry: &LogEntry) -> bool {
    let end = incident.evidence.last().map_or(incident.at, |quote| quote.at.max(incident.at));
    let is_near =
        entry.at >= incident.at - DETECTION_MAX && entry.last_repeated_at <= end + DETECTION_MAX;
    if topic.weight != LogSeverity::Failover || !is_near {
        return false;
    }
    match topic.subject {
        Some(TopicSubject::Writer) => {
            incident.evidence.iter().any(|quote| quote.log == log.name)
                && incident.node.log.as_ref() == Some(&log.name)
                && !is_later_shutdown(incident, topic, log, entry)
        }
        Some(TopicSubject::NamedNode) => {
            fact::ids(&entry.text).last().is_some_and(|id| incident.node.id == Some(id))
        }
        None => true,
    }
}

/// Returns true if `entry` belongs to the shutdown of a process that started after the incident.
fn is_later_shutdown(
    incident: &LoggedIncident,
    topic: &LogTopic,
    log: &NodeLog,
    entry: &LogEntry,
) -> bool {
    if topic.name != "shutdown" {
        return false;
    }
    let mut starts = log.entries.iter().filter(|other| other.fact == LogFact::Starting);
    starts.any(|start| (incident.at..entry.at).contains(&start.at))
}

fn has_ended_in(log: &NodeLog, topic: &LogTopic) -> bool {
    let Some(last) = log.entries.iter().rposition(|entry| entry.is_about(topic)) else {
        return true;
    };
    let end = match topic.ends_with {
        Some(TopicEndCondition::Sync) => LogFact::Synced,
        Some(TopicEndCondition::StateOk) => LogFact::StateOk,
        None => return false,
    };
    log.entries[last..].iter().any(|entry| entry.fact == end)
}
