//! Groups the lines of all logs into episodes, one for each failure or failover of a node.

use crate::incident::fact::LogFact;
use crate::incident::identity::{Identities, NodeKey};
use crate::incident::log::NodeLog;
use crate::incident::reader::LogEntry;

/// Only this many of the latest signs of each kind are examined.
pub(super) const SIGNS_MAX: usize = 300;
/// The longest plausible time from a failure to its detection, in milliseconds.
pub(super) const DETECTION_MAX: i64 = 120_000;

/// An entry and the index of its log.
#[derive(Debug, Clone, Copy)]
pub(super) struct Sign<'l> {
    pub(super) log: usize,
    pub(super) entry: &'l LogEntry,
}

#[derive(Debug, Default)]
pub(super) struct Episode<'l> {
    pub(super) node: NodeKey,
    /// The time of the FAIL flag or, without one, of the first sign.
    pub(super) at: i64,
    /// The first line of each log that flags the node as FAIL.
    pub(super) fails: Vec<Sign<'l>>,
    pub(super) clears: Vec<Sign<'l>>,
    /// A replica's loss of its link, and the refusal that followed.
    pub(super) link_loss: Option<(Sign<'l>, Sign<'l>)>,
    /// The logs of the node's replicas.
    pub(super) replicas: Vec<usize>,
    /// The lines about elections, votes and promotions.
    pub(super) election: Vec<Sign<'l>>,
    pub(super) promotion: Option<Sign<'l>>,
    pub(super) successor: NodeKey,
    /// The node's own log was identified only by the time of its outage.
    pub(super) is_matched_by_time: bool,
    /// Nodes that lost the majority when no particular node is known to have failed.
    pub(super) minority: Vec<Sign<'l>>,
}

impl Episode<'_> {
    pub(super) fn onset(&self) -> i64 {
        self.link_loss.map_or(self.at, |(lost, _)| lost.entry.at.min(self.at))
    }

    pub(super) fn cleared_at(&self) -> i64 {
        self.clears.first().map_or(i64::MAX, |it| it.entry.at)
    }

    /// Returns true if this log cannot be the failed node's own.
    pub(super) fn has_witness(&self, log: usize) -> bool {
        let votes = self.election.iter().filter(|it| matches!(it.entry.fact, LogFact::Vote { .. }));
        self.replicas.contains(&log)
            || self.fails.iter().chain(&self.clears).chain(votes).any(|it| it.log == log)
    }

    /// Returns whether the node was a master, if the logs show it.
    pub(super) fn is_master(&self, logs: &[NodeLog]) -> Option<bool> {
        let as_master =
            |it: &Sign<'_>| matches!(it.entry.fact, LogFact::FailCleared { is_replica: false, .. });
        if !self.replicas.is_empty()
            || !self.election.is_empty()
            || self.promotion.is_some()
            || self.clears.iter().any(as_master)
        {
            return Some(true);
        }
        // "Replica is reachable again" proves nothing: an old master may have been demoted by then.
        let own =
            self.node.log.map(|log| &logs[log]).filter(|it| it.is_aligned || self.fails.is_empty());
        own?.is_master_at(self.onset())
    }

    pub(super) fn returned_as_replica(&self) -> bool {
        let as_replica =
            |it: &Sign<'_>| matches!(it.entry.fact, LogFact::FailCleared { is_replica: true, .. });
        !self.clears.is_empty() && self.clears.iter().all(as_replica)
    }
}

pub(super) struct EpisodeFinder<'l> {
    pub(super) logs: &'l [NodeLog],
    pub(super) identities: &'l Identities,
    pub(super) episodes: Vec<Episode<'l>>,
    /// True if there were more signs than are examined.
    pub(super) has_skipped: bool,
}

impl<'l> EpisodeFinder<'l> {
    pub(super) fn run(logs: &'l [NodeLog], identities: &'l Identities) -> EpisodeFinder<'l> {
        let mut finder =
            EpisodeFinder { logs, identities, episodes: Vec::new(), has_skipped: false };
        finder.add_fail_flags();
        finder.add_elections();
        finder.add_votes();
        finder.add_link_losses();
        finder.add_own_outages();
        finder.episodes.sort_by_key(Episode::onset);
        finder
    }

    /// Returns the matching entries of all logs in order of time.
    pub(super) fn signs(&mut self, is_wanted: impl Fn(&LogEntry) -> bool) -> Vec<Sign<'l>> {
        let mut signs = Vec::new();
        for (log, NodeLog { entries, .. }) in self.logs.iter().enumerate() {
            let wanted = entries.iter().filter(|it| is_wanted(it)).map(|entry| Sign { log, entry });
            let skipped = wanted.clone().count().saturating_sub(SIGNS_MAX);
            self.has_skipped |= skipped > 0;
            signs.extend(wanted.skip(skipped));
        }
        signs.sort_by_key(|it| it.entry.at);
        signs
    }

    pub(super) fn begin(&mut self, node: NodeKey, at: i64) -> usize {
        let node = self.identities.complete(node);
        self.episodes.push(Episode { node, at, ..Episode::default() });
        self.episodes.len() - 1
    }

    pub(super) fn identify(&mut self, index: usize, key: &NodeKey) {
        let episode = &mut self.episodes[index];
        episode.node = self.identities.complete(episode.node.clone().or(key));
    }

    /// Returns the only episode that passes `test`.
    pub(super) fn only(&self, test: impl Fn(&Episode<'l>) -> bool) -> Option<usize> {
        let mut found = (0..self.episodes.len()).filter(|index| test(&self.episodes[*index]));
        found.next().filter(|_| found.next().is_none())
    }

    fn add_fail_flags(&mut self) {
        for sign in
            self.signs(|it| matches!(it.fact, LogFact::Fail(_) | LogFact::FailCleared { .. }))
        {
            let (LogFact::Fail(id) | LogFact::FailCleared { id, .. }) = sign.entry.fact else {
                continue;
            };
            let latest = self.episodes.iter().rposition(|it| it.node.id == Some(id));
            if sign.entry.fact != LogFact::Fail(id) {
                latest.into_iter().for_each(|index| self.episodes[index].clears.push(sign));
                continue;
            }
            // A node that was itself unreachable may get an old FAIL message after the recovery.
            let current = latest.filter(|index| {
                let episode = &self.episodes[*index];
                let is_repeated = episode.fails.iter().any(|it| it.log == sign.log);
                let patience = if is_repeated { 0 } else { 900 };
                sign.entry.at < episode.cleared_at().saturating_add(patience)
                    && !(is_repeated && sign.entry.at > episode.at + 5 * DETECTION_MAX)
            });
            let index = current.unwrap_or_else(|| self.begin(NodeKey::of_id(id), sign.entry.at));
            let fails = &mut self.episodes[index].fails;
            fails.extend(fails.iter().all(|it| it.log != sign.log).then_some(sign));
        }
    }
}
