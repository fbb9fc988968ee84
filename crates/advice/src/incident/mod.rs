//! Explains failures and failovers from the logs of a cluster's nodes.
//!
//! [`LogReader`] streams the files and keeps the relevant lines. [`LogAnalysis::of`] then sorts them
//! into one log per node, aligns the clocks, identifies the nodes, groups the lines into episodes,
//! and derives each episode's cause and outcome. All times are in milliseconds.
//!
//! The absence of a line is weak evidence, because an idle node logs nothing and an excerpt may be
//! incomplete. If the lines fit several causes, the result is one of the undecided causes.
//!
//! Apart from that, each line is routine, belongs to a [`LogTopic`], or is reported as not understood.

mod catalogue;
mod cause;
mod chunks;
mod clocks;
mod clusters;
mod creation;
mod elections;
mod episode;
mod fact;
mod identity;
mod line;
mod log;
mod messages;
mod order;
mod outages;
mod outcome;
mod reader;
mod replay;
mod scan;
mod sequences;
mod silence;
mod stack;
mod surroundings;
mod tally;

pub use crate::incident::catalogue::{LogTopic, TopicEnd, TopicWeight};
pub use crate::incident::cause::FailureCause;
pub use crate::incident::line::LogLevel;
pub(crate) use crate::incident::line::has_year;
pub use crate::incident::messages::ExplainedLines;
pub use crate::incident::outcome::FailoverOutcome;
pub use crate::incident::reader::{LogReader, Remainder, is_log};
pub use crate::incident::replay::{REPLAY_HEADER, Reenactment};
pub use crate::incident::stack::StackTrace;
pub use crate::incident::tally::{LineGroup, LineTally};

use crate::incident::episode::{Episode, EpisodeFinder, Sign};
use crate::incident::fact::LogFact;
use crate::incident::identity::{Identities, NodeKey};
use crate::incident::log::NodeLog;
use crate::incident::outcome::OutcomeFinder;
use sim_scenario::listing::{ListedCluster, NodeListing, Origin};
use sim_store::id::NodeId;

/// Only the latest incidents are reported.
const INCIDENTS_MAX: usize = 50;

#[derive(Debug, thiserror::Error)]
pub enum LogError {
    #[error("{0} is the log of a Sentinel, not of a cluster node")]
    Sentinel(String),
    #[error(
        "{0} is the log of a standalone server, not of a cluster node: it started without `cluster-enabled yes`"
    )]
    Standalone(String),
    #[error("the logs seem to come from two different clusters: {} and {} have no node ID in common", group(.0), group(.1))]
    TwoClusters(Vec<String>, Vec<String>),
    #[error(
        "the logs and the listing seem to come from two different clusters: they have no node ID in common"
    )]
    ForeignListing,
}

fn group(names: &[String]) -> String {
    let more = if names.len() > 3 { ", …" } else { "" };
    format!("({}{more})", names[..names.len().min(3)].join(", "))
}

/// A quoted log line.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct LogQuote {
    /// The time on the common clock.
    pub at: i64,
    pub file: String,
    pub line: u64,
    /// The name of the log.
    pub log: String,
    pub text: String,
}

/// A node, as far as the logs identify it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LoggedNode {
    pub id: Option<NodeId>,
    pub address: Option<String>,
    /// The name of its log.
    pub log: Option<String>,
}

/// A failure or a failover of one node.
#[derive(Debug, Clone)]
pub struct LoggedIncident {
    pub node: LoggedNode,
    pub is_master: Option<bool>,
    pub cause: FailureCause,
    pub outcome: FailoverOutcome,
    pub successor: LoggedNode,
    /// The time of the first sign of the incident.
    pub at: i64,
    /// The time at which the process exited, if a line shows it.
    pub exited_at: Option<i64>,
    pub flagged_at: Option<i64>,
    pub promoted_at: Option<i64>,
    pub back_at: Option<i64>,
    /// The time at which a peer's cluster state returned to `ok` before it cleared the FAIL flag.
    pub recovered_at: Option<i64>,
    pub has_returned_as_replica: bool,
    /// The master restarted without data, and a replica then copied it.
    pub wiped_replica: bool,
    /// No particular node is known to have failed, but some nodes lost the majority.
    pub is_majority_loss: bool,
    /// The node's log begins after the failure, as that of a restarted container does.
    pub lacks_earlier_lines: bool,
    pub is_matched_by_time: bool,
    /// The cause assumes that the node's log has not been cut short.
    pub needs_whole_log: bool,
    /// The same process continued, so a [`FailureCause::Silent`] node stalled or was cut off.
    pub has_survived: bool,
    pub evidence: Vec<LogQuote>,
}

/// A node's log and the correction of its clock.
#[derive(Debug, Clone)]
pub struct LogSummary {
    pub name: String,
    pub shift: i64,
    pub is_aligned: bool,
    /// The log shares no ID with the others and shows no sign of their failures.
    pub is_unrelated: bool,
    pub is_mixed: bool,
}

#[derive(Debug, Clone)]
pub struct LogAnalysis {
    pub incidents: Vec<LoggedIncident>,
    pub logs: Vec<LogSummary>,
    pub lines: u64,
    pub origin: Option<Origin>,
    /// Older lines or incidents were left out to bound the memory and the report.
    pub is_partial: bool,
    pub notes: Vec<String>,
    /// The known messages that the incidents do not cover.
    pub explained: Vec<ExplainedLines>,
    pub stack_traces: Vec<StackTrace>,
    pub not_understood: LineTally,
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
        let LogReader { files, mut sources, mut notes, origin, lines, has_dropped, .. } = reader;
        let mut not_understood = reader.unknown;
        for tally in reader.other_text.into_values() {
            not_understood.merge(tally);
        }

        order::normalise(&mut sources);
        let (standalone, mut logs): (Vec<_>, Vec<_>) =
            log::assemble(sources).into_iter().partition(clusters::is_standalone);
        let unrelated = clusters::check(&logs, listing)?;
        clocks::align(&mut logs);
        let identities = Identities::of(&logs, listing);
        let finder = EpisodeFinder::run(&logs, &identities);
        let skipped = finder.episodes.len().saturating_sub(INCIDENTS_MAX);
        let context =
            IncidentContext { files: &files, logs: &logs, all: &finder.episodes, listing };
        let incidents: Vec<LoggedIncident> =
            finder.episodes[skipped..].iter().filter_map(|it| context.incident(it)).collect();
        let summaries = logs.iter().enumerate().map(|(index, log)| LogSummary {
            name: log.name.clone(),
            shift: log.shift,
            is_aligned: log.is_aligned,
            is_unrelated: unrelated.contains(&index)
                && finder.episodes.iter().all(|it| it.node.log != Some(index)),
            is_mixed: log.is_mixed(),
        });
        let is_partial = has_dropped || finder.has_skipped || skipped > 0;
        let summaries = summaries.collect();

        let standalone_name = standalone.first().map(|log| log.name.clone());
        for log in standalone {
            notes.push(format!("{}.", LogError::Standalone(log.name.clone())));
            logs.push(log);
        }
        let explained = messages::explain(reader.known, &logs, &files, &incidents, views);
        let analysis = LogAnalysis {
            incidents,
            logs: summaries,
            lines,
            origin,
            is_partial,
            notes,
            explained,
            stack_traces: reader.stack_traces,
            not_understood,
        };
        match standalone_name {
            Some(name) if analysis.is_all_clear() => Err(LogError::Standalone(name)),
            _ => Ok(analysis),
        }
    }

    /// Returns true if every line is known to be harmless.
    #[must_use]
    pub fn is_all_clear(&self) -> bool {
        self.incidents.is_empty() && self.is_otherwise_clear()
    }

    /// Returns true if the logs show no trouble apart from the incidents.
    #[must_use]
    pub fn is_otherwise_clear(&self) -> bool {
        self.not_understood.count() == 0
            && self.explained.iter().all(|it| it.topic.weight == TopicWeight::Remark)
    }
}

struct IncidentContext<'a> {
    files: &'a [String],
    logs: &'a [NodeLog],
    all: &'a [Episode<'a>],
    listing: Option<&'a ListedCluster>,
}

impl<'a> IncidentContext<'a> {
    fn incident(&self, episode: &Episode<'a>) -> Option<LoggedIncident> {
        let IncidentContext { logs, all, listing, .. } = *self;
        let cause = cause::find(episode, logs);
        let finder = OutcomeFinder { episode, all, cause: &cause, logs, listing };
        let (outcome, reasons) = finder.find();
        let ready = finder.at_restart(|it| *it == LogFact::Ready);
        let is_empty = ready.is_some() && finder.at_restart(|it| *it == LogFact::Loaded).is_none();
        let wipe = finder.resync().filter(|it| is_empty && it.entry.fact == LogFact::FullSync);
        let is_majority_loss = episode.node == NodeKey::default()
            && episode.election.is_empty()
            && episode.link_loss.is_none();
        // A master also steps down when its last slot is migrated, so that alone shows no failover.
        let has_failover = !episode.fails.is_empty() || !episode.election.is_empty();
        if cause.cause == FailureCause::Unknown && !has_failover && !is_majority_loss {
            return None;
        }

        let mut signs = [&cause.evidence[..], &reasons].concat();
        let marked = episode.fails.iter().find(|it| it.entry.text.starts_with("Marking"));
        signs.extend(
            marked.or(episode.fails.first()).into_iter().chain(episode.clears.first()).chain(&wipe),
        );
        let first =
            |test: fn(&LogFact) -> bool| episode.election.iter().find(|it| test(&it.entry.fact));
        signs.extend(first(|it| matches!(it, LogFact::ElectionStarted(_))));
        signs.extend(first(|it| matches!(it, LogFact::Vote { .. })));
        signs.extend(first(|it| matches!(it, LogFact::ManualAccepted)));
        signs.extend(episode.minority.iter().take(if is_majority_loss { 6 } else { 0 }));
        let recovery = episode.fails.iter().find_map(|fail| finder.recovery(fail));
        if outcome == FailoverOutcome::Unknown {
            signs.extend(recovery);
        }
        let mut evidence: Vec<LogQuote> = signs.into_iter().map(|it| self.quote(it)).collect();
        evidence.sort();
        evidence.dedup();

        let is_exit = |it: &&Sign<'_>| {
            matches!(it.entry.fact, LogFact::Exit | LogFact::Crash | LogFact::MasterLost)
        };
        let back = ready
            .filter(|it| logs[it.log].is_aligned)
            .or(episode.clears.first().copied())
            .or(finder.resync());
        // One vote does not show which replica won.
        let is_winner_unknown = outcome == FailoverOutcome::Promoted && episode.promotion.is_none();
        Some(LoggedIncident {
            node: self.node(&episode.node),
            is_master: episode.is_master(logs),
            cause: cause.cause,
            outcome,
            successor: if is_winner_unknown {
                LoggedNode::default()
            } else {
                self.node(&episode.successor)
            },
            at: episode.onset(),
            exited_at: cause.evidence.iter().rfind(is_exit).map(|it| it.entry.at),
            flagged_at: episode.fails.first().map(|it| it.entry.at),
            promoted_at: episode
                .promotion
                .filter(|it| {
                    !matches!(it.entry.fact, LogFact::Follows(_) | LogFact::FailedOver { .. })
                })
                .map(|it| it.entry.at),
            back_at: back.map(|it| it.entry.at),
            recovered_at: recovery.map(|it| it.entry.at),
            has_returned_as_replica: episode.returned_as_replica(),
            wiped_replica: wipe.is_some(),
            is_majority_loss,
            lacks_earlier_lines: episode.node.log.is_some_and(|log| {
                let first = &logs[log].entries[0];
                first.fact == LogFact::Starting && first.at > episode.onset()
            }),
            is_matched_by_time: episode.is_matched_by_time,
            needs_whole_log: cause.needs_whole_log,
            has_survived: cause.has_survived,
            evidence,
        })
    }

    fn node(&self, key: &NodeKey) -> LoggedNode {
        let log = key.log.map(|log| self.logs[log].name.clone());
        LoggedNode { id: key.id, address: key.address.clone(), log }
    }

    fn quote(&self, Sign { log, entry }: Sign<'_>) -> LogQuote {
        let (file, log) = (self.files[entry.file].clone(), self.logs[log].name.clone());
        LogQuote { at: entry.at, file, line: entry.line, log, text: entry.text.clone() }
    }
}
