//! Groups the lines of all logs into episodes, one for each failure or failover of a node.

use crate::incident::identity::{Identities, NodeKey};
use crate::incident::log::NodeLog;
use crate::incident::reader::LogEntry;
use crate::incident::single;
use sim_analysis::server_log::fact::LogFact;
use sim_core::{NodeId, SharedSort};

/// Only this many of the latest signs of each kind are examined.
pub(super) const ENTRIES_PER_KIND_MAX: usize = 300;
/// The longest plausible time from a failure to its detection, in milliseconds.
pub(super) const DETECTION_MAX: i64 = 120_000;
/// The longest time after its detection that lines are attributed to a failure.
pub(super) const EPISODE_MAX: i64 = 5 * DETECTION_MAX;
/// The first replica normally requests votes within this time of the FAIL flag.
pub(super) const ELECTION_DELAY_MAX: i64 = 3_000;

/// An entry and the index of its log.
#[derive(Debug, Clone, Copy)]
pub(super) struct EntryRef<'l> {
    pub(super) log: usize,
    pub(super) entry: &'l LogEntry,
}

/// A replica's loss of its link, and the refusal that followed.
#[derive(Debug, Clone, Copy)]
pub(super) struct LoggedLinkLoss<'l> {
    pub(super) lost: EntryRef<'l>,
    pub(super) refused: EntryRef<'l>,
}

#[derive(Debug, Default)]
pub(super) struct Episode<'l> {
    pub(super) node: NodeKey,
    /// The time of the FAIL flag or, without one, of the first sign.
    pub(super) at: i64,
    /// The first line of each log that flags the node as FAIL.
    pub(super) fail_flags: Vec<EntryRef<'l>>,
    pub(super) fail_clears: Vec<EntryRef<'l>>,
    pub(super) link_loss: Option<LoggedLinkLoss<'l>>,
    /// The logs of the node's replicas.
    pub(super) replicas: Vec<usize>,
    /// The lines about elections, votes and promotions.
    pub(super) election: Vec<EntryRef<'l>>,
    pub(super) promotion: Option<EntryRef<'l>>,
    pub(super) successor: NodeKey,
    /// The node's own log was identified only by the time of its outage.
    pub(super) is_matched_by_time: bool,
    /// Nodes that lost the majority when no particular node is known to have failed.
    pub(super) minority: Vec<EntryRef<'l>>,
}

impl<'l> Episode<'l> {
    pub(super) fn start_time(&self) -> i64 {
        self.link_loss.map_or(self.at, |link| link.lost.entry.at.min(self.at))
    }

    pub(super) fn cleared_at(&self) -> i64 {
        self.fail_clears.first().map_or(i64::MAX, |clear| clear.entry.at)
    }

    /// Returns true if any log flags the node as FAIL.
    pub(super) fn is_flagged(&self) -> bool {
        !self.fail_flags.is_empty()
    }

    pub(super) fn is_flagged_by(&self, log: usize) -> bool {
        self.fail_flags.iter().any(|fail| fail.log == log)
    }

    /// Returns true if nodes lost the majority, but no particular node is known to have failed.
    pub(super) fn is_majority_loss(&self) -> bool {
        self.node == NodeKey::default() && self.election.is_empty() && self.link_loss.is_none()
    }

    pub(super) fn election_lines(
        &self,
        is_wanted: fn(&LogFact) -> bool,
    ) -> impl Iterator<Item = EntryRef<'l>> {
        self.election.iter().copied().filter(move |sign| is_wanted(&sign.entry.fact))
    }

    pub(super) fn votes(&self) -> impl Iterator<Item = EntryRef<'l>> {
        self.election_lines(LogFact::is_vote)
    }

    pub(super) fn add_replica(&mut self, log: usize) {
        if !self.replicas.contains(&log) {
            self.replicas.push(log);
        }
    }

    /// Returns true if a FAIL flag for the same node belongs to this episode, not to a new one.
    fn includes_flag(&self, fail: EntryRef<'_>) -> bool {
        let at = fail.entry.at;
        if self.is_flagged_by(fail.log) {
            return at < self.cleared_at() && at <= self.at + EPISODE_MAX;
        }
        // A node that was itself unreachable may get an old FAIL message after the recovery.
        at < self.cleared_at().saturating_add(900)
    }

    /// Returns true if this log cannot be the failed node's own.
    pub(super) fn is_peer_log(&self, log: usize) -> bool {
        self.replicas.contains(&log)
            || self.is_flagged_by(log)
            || self.fail_clears.iter().any(|clear| clear.log == log)
            || self.votes().any(|vote| vote.log == log)
    }

    /// Returns whether the node was a master, if the logs show it.
    pub(super) fn is_master(&self, logs: &[NodeLog]) -> Option<bool> {
        let has_failover = !self.election.is_empty() || self.promotion.is_some();
        if has_failover || !self.replicas.is_empty() || self.returned_as_master() {
            return Some(true);
        }

        // "Replica is reachable again" proves nothing: an old master may have been demoted by then.
        // That leaves the node's own log, if it is on the same clock as the episode.
        let log = &logs[self.node.log?];
        if self.is_flagged() && !log.is_aligned {
            return None;
        }
        log.is_master_at(self.start_time())
    }

    pub(super) fn has_known_role(&self, logs: &[NodeLog]) -> bool {
        self.is_master(logs).is_some()
    }

    pub(super) fn is_known_master(&self, logs: &[NodeLog]) -> bool {
        self.is_master(logs) == Some(true)
    }

    pub(super) fn may_be_master(&self, logs: &[NodeLog]) -> bool {
        self.is_master(logs) != Some(false)
    }

    fn returned_as_master(&self) -> bool {
        self.fail_clears
            .iter()
            .any(|clear| matches!(clear.entry.fact, LogFact::FailCleared { is_replica: false, .. }))
    }

    pub(super) fn returned_as_replica(&self) -> bool {
        !self.fail_clears.is_empty() && !self.returned_as_master()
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
        finder.episodes.shared_sort_by_key(Episode::start_time);
        finder
    }

    /// Returns the matching entries of all logs in order of time.
    pub(super) fn matching_entries(
        &mut self,
        is_wanted: impl Fn(&LogEntry) -> bool,
    ) -> Vec<EntryRef<'l>> {
        let mut refs = Vec::new();
        for (log, NodeLog { entries, .. }) in self.logs.iter().enumerate() {
            let wanted = entries
                .iter()
                .filter(|entry| is_wanted(entry))
                .map(|entry| EntryRef { log, entry });
            let skipped = wanted.clone().count().saturating_sub(ENTRIES_PER_KIND_MAX);
            self.has_skipped |= skipped > 0;
            refs.extend(wanted.skip(skipped));
        }
        refs.shared_sort_by_key(|sign| sign.entry.at);
        refs
    }

    pub(super) fn begin_episode(&mut self, node: NodeKey, at: i64) -> usize {
        let node = self.identities.complete(node);
        self.episodes.push(Episode { node, at, ..Episode::default() });
        self.episodes.len() - 1
    }

    pub(super) fn identify(&mut self, index: usize, key: &NodeKey) {
        let episode = &mut self.episodes[index];
        episode.node = self.identities.complete(episode.node.clone().or(key));
    }

    /// Returns the only episode that passes `test`.
    pub(super) fn sole_episode(&self, test: impl Fn(&Episode<'l>) -> bool) -> Option<usize> {
        single((0..self.episodes.len()).filter(|&index| test(&self.episodes[index])))
    }

    /// Returns the most recently added episode that passes `test`.
    pub(super) fn latest_episode(&self, test: impl Fn(&Episode<'l>) -> bool) -> Option<usize> {
        self.episodes.iter().rposition(test)
    }

    fn add_fail_flags(&mut self) {
        let refs = self.matching_entries(|entry| {
            matches!(entry.fact, LogFact::Fail(_) | LogFact::FailCleared { .. })
        });
        for sign in refs {
            match sign.entry.fact {
                LogFact::Fail(id) => self.add_fail_flag(id, sign),
                LogFact::FailCleared { id, .. } => {
                    if let Some(index) = self.latest_episode(|episode| episode.node.id == Some(id))
                    {
                        self.episodes[index].fail_clears.push(sign);
                    }
                }
                _ => {}
            }
        }
    }

    fn add_fail_flag(&mut self, id: NodeId, fail: EntryRef<'l>) {
        let index = match self.latest_episode(|episode| episode.node.id == Some(id)) {
            Some(index) if self.episodes[index].includes_flag(fail) => index,
            _ => self.begin_episode(NodeKey::of_id(id), fail.entry.at),
        };

        let episode = &mut self.episodes[index];
        if !episode.is_flagged_by(fail.log) {
            episode.fail_flags.push(fail);
        }
    }
}
