//! Explains failures and failovers from the logs of a cluster's nodes.
//!
//! [`LogReader`] streams the files and keeps the relevant lines. [`LogAnalysis::of`] then sorts them
//! into one log per node, aligns the clocks, identifies the nodes, groups the lines into episodes,
//! and derives each episode's cause and outcome. All times are in milliseconds.
//!
//! The absence of a line is weak evidence, because an idle node logs nothing and an excerpt may be
//! incomplete. If the lines fit several causes, the result is one of the undecided causes.
//!
//! Apart from that, each line is routine, belongs to a [`LogTopic`](catalogue::LogTopic), or is reported as not understood.

mod catalogue;
mod cause;
mod chunks;
mod clocks;
mod clusters;
mod counts;
mod creation;
mod elections;
mod episode;
mod final_save;
mod identity;
mod log;
mod messages;
mod order;
mod other_lines;
mod outages;
mod outcome;
mod reader;
mod replay;
mod scan;
mod sequences;
mod stack;
mod symptoms;
#[cfg(test)]
mod tests;
mod unresponsive;

pub(crate) use crate::incident::catalogue::{LogSeverity, TopicEndCondition};
pub(crate) use crate::incident::cause::FailureCause;
pub(crate) use crate::incident::counts::LineCounts;
pub(crate) use crate::incident::final_save::LoadedData;
pub(crate) use crate::incident::messages::ExplainedLines;
pub use crate::incident::outcome::FailoverOutcome;
pub use crate::incident::reader::{LogReader, NonLogText, is_log};
pub use crate::incident::replay::{IncidentScenario, REPLAY_HEADER};
pub(crate) use crate::incident::stack::StackTrace;
pub(crate) use sim_runner::log_line::LogLevel;
pub(crate) use sim_runner::log_line::has_year;

use crate::incident::episode::{EntryRef, Episode, EpisodeFinder};
use crate::incident::identity::{Identities, NodeKey};
use crate::incident::log::NodeLog;
use crate::incident::outcome::OutcomeFinder;
use sim_analysis::server_log::fact::LogFact;
use sim_core::{NodeId, SharedSort};
use sim_scenario::Passwords;
use sim_scenario::listing::{ListedCluster, NodeListing, Origin};

/// Only the latest incidents are reported.
const INCIDENTS_MAX: usize = 50;
const MINORITY_QUOTES_MAX: usize = 6;

#[derive(Debug, thiserror::Error)]
pub enum LogError {
    #[error("{0} is the log of a Sentinel, not of a cluster node")]
    Sentinel(String),
    #[error(
        "{0} is the log of a standalone server, not of a cluster node: it started without `cluster-enabled yes`"
    )]
    Standalone(String),
    #[error("the logs seem to come from two different clusters: {} and {} have no node ID in common", group(.0), group(.1))]
    MultipleClusters(Vec<String>, Vec<String>),
    #[error(
        "the logs and the listing seem to come from two different clusters: they have no node ID in common"
    )]
    ForeignListing,
}

fn group(names: &[String]) -> String {
    let more = if names.len() > 3 { ", …" } else { "" };
    format!("({}{more})", names[..names.len().min(3)].join(", "))
}

/// Returns the item of an iterator that has exactly one.
fn single<T>(mut items: impl Iterator<Item = T>) -> Option<T> {
    let first = items.next()?;
    let second = items.next();
    if second.is_none() { Some(first) } else { None }
}

/// A quoted log line.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct LogQuote {
    /// The time on the common clock.
    pub(crate) at: i64,
    pub(crate) file: String,
    pub(crate) line: u64,
    /// The name of the log.
    pub(crate) log: String,
    pub(crate) text: String,
}

/// A node, as far as the logs identify it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LoggedNode {
    pub id: Option<NodeId>,
    pub address: Option<String>,
    /// The name of its log.
    pub(crate) log: Option<String>,
}

/// A failure or a failover of one node.
#[derive(Debug, Clone)]
pub struct LoggedIncident {
    pub node: LoggedNode,
    pub(crate) is_master: Option<bool>,
    pub(crate) cause: FailureCause,
    pub outcome: FailoverOutcome,
    pub(crate) successor: LoggedNode,
    /// The time of the first sign of the incident.
    pub(crate) at: i64,
    /// The time at which the process exited, if a line shows it.
    pub(crate) exited_at: Option<i64>,
    pub(crate) flagged_at: Option<i64>,
    pub(crate) promoted_at: Option<i64>,
    pub returned_at: Option<i64>,
    /// The time at which a peer's cluster state returned to `ok` before it cleared the FAIL flag.
    /// After a loss of the majority, the time at which the last node's state did.
    pub(crate) recovered_at: Option<i64>,
    pub(crate) has_returned_as_replica: bool,
    /// The master restarted without data, and a replica then copied it.
    pub wiped_replica: bool,
    /// The data that the node has loaded, if it was killed during its final save.
    pub(crate) after_interrupted_save: Option<LoadedData>,
    /// No particular node is known to have failed, but some nodes lost the majority.
    pub(crate) is_majority_loss: bool,
    /// The node's log begins after the failure, as that of a restarted container does.
    pub(crate) lacks_earlier_lines: bool,
    pub(crate) is_matched_by_time: bool,
    /// The cause assumes that the node's log has not been cut short.
    pub(crate) assumes_complete_log: bool,
    /// The same process continued, so a [`FailureCause::Unresponsive`] node stalled or was cut off.
    pub(crate) has_survived: bool,
    pub(crate) evidence: Vec<LogQuote>,
}

/// A node's log and the correction of its clock.
#[derive(Debug, Clone)]
pub(crate) struct LogSummary {
    pub(crate) name: String,
    pub(crate) shift: i64,
    pub(crate) is_aligned: bool,
    /// The log shares no ID with the others and shows no sign of their failures.
    pub(crate) is_unrelated: bool,
    pub(crate) is_mixed: bool,
}

#[derive(Debug, Clone)]
pub struct LogAnalysis {
    pub incidents: Vec<LoggedIncident>,
    pub(crate) logs: Vec<LogSummary>,
    pub(crate) lines: u64,
    pub origin: Option<Origin>,
    /// Older lines or incidents were left out to bound the memory and the report.
    pub(crate) is_partial: bool,
    pub(crate) notes: Vec<String>,
    /// The known messages that the incidents do not cover.
    pub(crate) explained: Vec<ExplainedLines>,
    pub(crate) stack_traces: Vec<StackTrace>,
    pub(crate) unrecognised: LineCounts,
}

impl LogAnalysis {
    /// Analyses the logs. A listing of the same cluster helps to identify nodes, and the logs'
    /// own IDs are looked up in the `views` that it was merged from.
    ///
    /// # Errors
    /// Fails if the logs do not come from the nodes of one cluster.
    pub fn of(
        reader: LogReader,
        listing: Option<&ListedCluster>,
        views: &[NodeListing],
    ) -> Result<LogAnalysis, LogError> {
        let mut passwords = reader.passwords();
        passwords.merge(&reader.other_passwords);
        let LogReader { files, mut sources, mut notes, origin, lines, has_dropped, .. } = reader;
        let mut unrecognised = reader.unknown;
        for counts in reader.other_text.into_values() {
            unrecognised.merge(counts);
        }

        // Build one log per cluster node, on a common clock.
        order::normalise(&mut sources);
        let (standalone, mut logs): (Vec<_>, Vec<_>) =
            log::assemble(sources).into_iter().partition(clusters::is_standalone);
        let unrelated = clusters::check(&logs, listing)?;
        clocks::align(&mut logs);

        // Reconstruct the incidents.
        let identities = Identities::of(&logs, listing);
        let finder = EpisodeFinder::run(&logs, &identities);
        let context =
            IncidentContext { files: &files, logs: &logs, episodes: &finder.episodes, listing };
        let incidents = context.latest_incidents();
        let summaries = context.summaries(&unrelated);
        let is_partial = has_dropped || finder.has_skipped || finder.episodes.len() > INCIDENTS_MAX;

        // Explain the remaining messages, including those of standalone servers.
        let standalone_name = standalone.first().map(|log| log.name.clone());
        for log in standalone {
            notes.push(format!("{}.", LogError::Standalone(log.name.clone())));
            logs.push(log);
        }
        let explained = messages::explain(reader.known, &logs, &files, &incidents, views);

        let mut analysis = LogAnalysis {
            incidents,
            logs: summaries,
            lines,
            origin,
            is_partial,
            notes,
            explained,
            stack_traces: reader.stack_traces,
            unrecognised,
        };
        analysis.hide(&passwords);
        match standalone_name {
            // A standalone server must not pass for a healthy cluster.
            Some(name) if analysis.is_all_clear() => Err(LogError::Standalone(name)),
            _ => Ok(analysis),
        }
    }

    /// Removes the passwords from every quoted line.
    fn hide(&mut self, passwords: &Passwords) {
        let evidence = self.incidents.iter_mut().flat_map(|incident| &mut incident.evidence);
        let explained = self.explained.iter_mut().flat_map(|topic| topic.lines.texts_mut());
        let others = explained.chain(self.unrecognised.texts_mut());
        for text in evidence.map(|quote| &mut quote.text).chain(others) {
            *text = passwords.quote(text);
        }
    }

    /// Returns true if every line is known to be harmless.
    #[must_use]
    pub fn is_all_clear(&self) -> bool {
        self.incidents.is_empty() && self.has_no_other_problems()
    }

    /// Returns true if the logs show no trouble apart from the incidents.
    #[must_use]
    pub fn has_no_other_problems(&self) -> bool {
        self.unrecognised.count() == 0
            && self.explained.iter().all(|lines| lines.topic.weight == LogSeverity::Info)
    }
}

struct IncidentContext<'a> {
    files: &'a [String],
    logs: &'a [NodeLog],
    episodes: &'a [Episode<'a>],
    listing: Option<&'a ListedCluster>,
}

impl<'a> IncidentContext<'a> {
    fn latest_incidents(&self) -> Vec<LoggedIncident> {
        let skipped = self.episodes.len().saturating_sub(INCIDENTS_MAX);
        self.episodes[skipped..].iter().filter_map(|episode| self.incident(episode)).collect()
    }

    fn summaries(&self, unrelated: &[usize]) -> Vec<LogSummary> {
        let summaries = self.logs.iter().enumerate().map(|(index, log)| LogSummary {
            name: log.name.clone(),
            shift: log.shift,
            is_aligned: log.is_aligned,
            is_unrelated: unrelated.contains(&index)
                && self.episodes.iter().all(|episode| episode.node.log != Some(index)),
            is_mixed: log.is_mixed(),
        });
        summaries.collect()
    }

    /// Derives the cause and the outcome of an episode. Returns `None` if it shows no failure.
    fn incident(&self, episode: &Episode<'a>) -> Option<LoggedIncident> {
        let IncidentContext { logs, episodes, listing, .. } = *self;
        let finding = cause::find(episode, logs);

        // A master also steps down when its last slot is migrated, so that alone shows no failover.
        let has_failover = episode.is_flagged() || !episode.election.is_empty();
        if finding.cause == FailureCause::Unknown && !has_failover && !episode.is_majority_loss() {
            return None;
        }

        let finder = OutcomeFinder { episode, episodes, cause: &finding, logs, listing };
        let (outcome, mut evidence) = finder.find();
        let wipe = finder.resync_from_empty_master();
        let recovery = episode.fail_flags.iter().find_map(|fail| finder.recovery(fail));

        evidence.extend(&finding.evidence);
        evidence.extend(milestone_entries(episode));
        evidence.extend(wipe);
        if outcome == FailoverOutcome::Unknown {
            evidence.extend(recovery);
        }

        // One vote does not show which replica won.
        let is_winner_unknown = outcome == FailoverOutcome::Promoted && episode.promotion.is_none();
        let successor =
            if is_winner_unknown { LoggedNode::default() } else { self.node(&episode.successor) };

        Some(LoggedIncident {
            node: self.node(&episode.node),
            is_master: episode.is_master(logs),
            cause: finding.cause,
            outcome,
            successor,
            at: episode.start_time(),
            exited_at: exited_at(&finding.evidence),
            flagged_at: episode.fail_flags.first().map(|sign| sign.entry.at),
            promoted_at: promoted_at(episode),
            returned_at: finder.returned_at(),
            recovered_at: recovery
                .map(|sign| sign.entry.at)
                .or_else(|| self.majority_regained_at(episode)),
            has_returned_as_replica: episode.returned_as_replica(),
            wiped_replica: wipe.is_some(),
            after_interrupted_save: finding.after_interrupted_save,
            is_majority_loss: episode.is_majority_loss(),
            lacks_earlier_lines: self.lacks_earlier_lines(episode),
            is_matched_by_time: episode.is_matched_by_time,
            assumes_complete_log: finding.assumes_complete_log,
            has_survived: finding.has_survived,
            evidence: self.sorted_quotes(evidence),
        })
    }

    fn majority_regained_at(&self, episode: &Episode<'_>) -> Option<i64> {
        if !episode.is_majority_loss() {
            return None;
        }
        let mut latest = None;
        for loss in &episode.minority {
            let later = self.logs[loss.log].entries_between(loss.entry.at + 1, i64::MAX);
            let recovery = later.iter().find(|entry| entry.fact == LogFact::StateOk)?;
            latest = latest.max(Some(recovery.at));
        }
        latest
    }

    fn lacks_earlier_lines(&self, episode: &Episode<'_>) -> bool {
        let Some(log) = episode.node.log else { return false };
        let first = &self.logs[log].entries[0];
        first.fact == LogFact::Starting && first.at > episode.start_time()
    }

    fn node(&self, key: &NodeKey) -> LoggedNode {
        let log = key.log.map(|log| self.logs[log].name.clone());
        LoggedNode { id: key.id, address: key.address.clone(), log }
    }

    fn sorted_quotes(&self, refs: Vec<EntryRef<'_>>) -> Vec<LogQuote> {
        let mut quotes = Vec::new();
        for EntryRef { log, entry } in refs {
            quotes.push(LogQuote {
                at: entry.at,
                file: self.files[entry.file].clone(),
                line: entry.line,
                log: self.logs[log].name.clone(),
                text: entry.text.clone(),
            });
        }
        quotes.shared_sort();
        quotes.dedup();
        quotes
    }
}

/// Returns one line to quote for each stage of an episode.
fn milestone_entries<'l>(episode: &Episode<'l>) -> Vec<EntryRef<'l>> {
    let mut refs = Vec::new();

    // Prefer the node that reached the quorum to those that received its FAIL message.
    let marked = episode.fail_flags.iter().find(|fail| fail.entry.text.starts_with("Marking"));
    refs.extend(marked.or(episode.fail_flags.first()));
    refs.extend(episode.fail_clears.first());

    refs.extend(episode.election_lines(|fact| *fact == LogFact::ManualAccepted).next());
    refs.extend(episode.election_lines(LogFact::is_election_start).next());
    refs.extend(episode.votes().next());
    if episode.is_majority_loss() {
        refs.extend(episode.minority.iter().take(MINORITY_QUOTES_MAX));
    }
    refs
}

fn exited_at(evidence: &[EntryRef<'_>]) -> Option<i64> {
    let exit = evidence.iter().rfind(|sign| {
        matches!(sign.entry.fact, LogFact::Exit | LogFact::Crash | LogFact::MasterLost)
    })?;
    Some(exit.entry.at)
}

fn promoted_at(episode: &Episode<'_>) -> Option<i64> {
    let entry = episode.promotion?.entry;
    match entry.fact {
        // Other nodes may log these long after the promotion.
        LogFact::BecameReplica(_) | LogFact::FailedOver { .. } => None,
        _ => Some(entry.at),
    }
}
