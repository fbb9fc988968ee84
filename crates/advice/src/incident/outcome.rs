//! Decides whether a replica was promoted and, if not, which step of the failover was missing.

use std::collections::BTreeSet;

use crate::incident::cause::{CauseFinding, FailureCause};
use crate::incident::episode::{DETECTION_MAX, ELECTION_DELAY_MAX, EPISODE_MAX, EntryRef, Episode};
use crate::incident::log::NodeLog;
use crate::incident::reader::LogEntry;
use sim_analysis::server_log::fact::LogFact;
use sim_runner::log_line::LogRole;
use sim_scenario::listing::ListedCluster;

/// A replica logs why it cannot fail over only after the node timeout plus this many milliseconds.
const CANT_FAILOVER_LOG_DELAY: i64 = 5_000;
/// The number of lines of one kind that are quoted as evidence.
const QUOTES_MAX: usize = 3;
const DEFAULT_NODE_TIMEOUT: i64 = 15_000;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FailoverOutcome {
    Promoted,
    /// The node was a replica.
    NotNeeded,
    RestartedBeforeFailover,
    /// A node with a new ID took the master's address.
    NewNodeId,
    Forgotten,
    NoQuorum,
    /// The master was not flagged FAIL, for an unknown reason.
    NotFlagged,
    NoReplica,
    NoFailover,
    DataTooOld,
    /// No election appears in the logs, for an unknown reason.
    NoElection,
    VotesDenied,
    NoVotes,
    ManualTimedOut,
    Unknown,
}

pub(super) struct OutcomeFinder<'e, 'l> {
    pub(super) episode: &'e Episode<'l>,
    pub(super) episodes: &'e [Episode<'l>],
    pub(super) cause: &'e CauseFinding<'l>,
    pub(super) logs: &'l [NodeLog],
    pub(super) listing: Option<&'e ListedCluster>,
}

type ExplainedOutcome<'l> = (FailoverOutcome, Vec<EntryRef<'l>>);

impl<'l> OutcomeFinder<'_, 'l> {
    pub(super) fn find(&self) -> ExplainedOutcome<'l> {
        let episode = self.episode;
        if let Some(promotion) = episode.promotion {
            return (FailoverOutcome::Promoted, vec![promotion]);
        }
        if !episode.may_be_master(self.logs) {
            return (FailoverOutcome::NotNeeded, Vec::new());
        }

        self.failed_election()
            .or_else(|| self.explain_forgotten())
            .or_else(|| {
                if episode.is_flagged() {
                    self.explain_no_election()
                } else {
                    self.explain_not_flagged()
                }
            })
            .or_else(|| episode.fail_flags.iter().find_map(|fail| self.slots_taken_over(fail)))
            .unwrap_or((FailoverOutcome::Unknown, Vec::new()))
    }

    fn explain_forgotten(&self) -> Option<ExplainedOutcome<'l>> {
        let id = self.episode.node.id?;
        let sign = self
            .first_line_in(0..self.logs.len(), |entry| entry.fact == LogFact::NodeForgotten(id))?;
        Some((FailoverOutcome::Forgotten, vec![sign]))
    }

    /// Recognises a promotion in the log of a third node: a vote or an outage shows that the failed
    /// node had slots, and it then returns without them.
    fn slots_taken_over(&self, fail: &EntryRef<'l>) -> Option<ExplainedOutcome<'l>> {
        let clear = self.episode.fail_clears.iter().find(|clear| clear.log == fail.log)?;
        let LogFact::FailCleared { kept_slots: false, is_replica, .. } = clear.entry.fact else {
            return None;
        };

        let vote = self.episode.votes().find(|vote| vote.entry.at <= clear.entry.at);
        let evidence = if is_replica {
            // The node may have been a replica all along, and the vote about another master.
            vote.filter(|vote| self.is_sole_reason_for(vote.entry))?
        } else {
            self.recovery(fail).or(vote)?
        };
        Some((FailoverOutcome::Promoted, vec![evidence, *clear]))
    }

    /// Returns true if the vote directly follows this FAIL flag, and no other node was flagged.
    fn is_sole_reason_for(&self, vote: &LogEntry) -> bool {
        let flagged = self.episodes.iter().filter(|other| {
            other.is_flagged() && (other.at..other.cleared_at()).contains(&vote.at)
        });
        vote.at - self.episode.at < ELECTION_DELAY_MAX && flagged.count() == 1
    }

    /// Returns the change to the state `ok` if the cluster went down after this FAIL flag, and
    /// recovered while the flag was still set.
    pub(super) fn recovery(&self, fail: &EntryRef<'l>) -> Option<EntryRef<'l>> {
        use LogFact::{Fail, StateFail, StateOk};

        let mut end = fail.entry.at + DETECTION_MAX;
        if let Some(clear) = self.episode.fail_clears.iter().find(|clear| clear.log == fail.log) {
            end = end.min(clear.entry.at - 1);
        }

        let while_flagged = self.logs[fail.log].entries_between(fail.entry.at, end);
        let changes: Vec<&LogEntry> = while_flagged
            .iter()
            .filter(|entry| matches!(entry.fact, Fail(_) | StateFail | StateOk))
            .collect();
        let [_flag, down, up, ..] = changes[..] else { return None };

        let has_recovered = down.fact == StateFail && up.fact == StateOk;
        has_recovered.then_some(EntryRef { log: fail.log, entry: up })
    }

    /// Returns the first matching line of these logs during the episode.
    fn first_line_in(
        &self,
        logs: impl IntoIterator<Item = usize>,
        test: impl Fn(&LogEntry) -> bool,
    ) -> Option<EntryRef<'l>> {
        let from = self.episode.start_time();
        let to = self.episode.at + EPISODE_MAX;
        let first_of_each = logs.into_iter().filter_map(|log| {
            let entry =
                self.logs[log].entries_between(from, to).iter().find(|entry| test(entry))?;
            Some(EntryRef { log, entry })
        });
        first_of_each.min_by_key(|sign| sign.entry.at)
    }

    /// Returns the line in which a replica resumes replication from the master's address.
    fn resync(&self) -> Option<EntryRef<'l>> {
        use LogFact::{BecameReplica, ElectionWon, FullSync, Synced};

        let replicas = self.episode.replicas.iter().copied();
        let sign = self.first_line_in(replicas, |entry| {
            matches!(entry.fact, Synced | FullSync | BecameReplica(_) | ElectionWon(_))
        })?;
        if matches!(sign.entry.fact, BecameReplica(_) | ElectionWon(_)) {
            return None;
        }

        let source = self.logs[sign.log].master_at(sign.entry.at);
        let is_same_master = source == self.episode.node.address.as_deref();
        is_same_master.then_some(sign)
    }

    /// Returns a replica's full resync, if the master had restarted without loading any data.
    pub(super) fn resync_from_empty_master(&self) -> Option<EntryRef<'l>> {
        let has_loaded_data = self.find_in_restart(|fact| *fact == LogFact::DataLoaded).is_some();
        if self.ready_after_restart().is_none() || has_loaded_data {
            return None;
        }
        self.resync().filter(|sign| sign.entry.fact == LogFact::FullSync)
    }

    /// Returns the time at which the failed node was available again.
    pub(super) fn returned_at(&self) -> Option<i64> {
        let sign = self
            .ready_after_restart()
            .filter(|ready| self.logs[ready.log].is_aligned)
            .or(self.episode.fail_clears.first().copied())
            .or_else(|| self.resync())?;
        Some(sign.entry.at)
    }

    fn ready_after_restart(&self) -> Option<EntryRef<'l>> {
        self.find_in_restart(|fact| *fact == LogFact::Ready)
    }

    /// Returns the line of the restarted master that matches, up to its first `Ready`.
    fn find_in_restart(&self, test: impl Fn(&LogFact) -> bool) -> Option<EntryRef<'l>> {
        let startup =
            self.cause.restart.split_inclusive(|entry| entry.fact == LogFact::Ready).next()?;
        let entry = startup.iter().find(|entry| test(&entry.fact))?;
        Some(EntryRef { log: self.episode.node.log?, entry })
    }

    /// Explains why a replica that tried to fail over was not promoted.
    fn failed_election(&self) -> Option<ExplainedOutcome<'l>> {
        let timed_out = self.election_quotes(|fact| *fact == LogFact::ManualTimedOut);
        if !timed_out.is_empty() && !self.episode.is_flagged() {
            return Some((FailoverOutcome::ManualTimedOut, timed_out));
        }

        let started = self.election_quotes(LogFact::is_election_start);
        if started.first().is_some_and(|start| self.is_election_over(start)) {
            let denied = self.election_quotes(|fact| matches!(fact, LogFact::VoteDenied { .. }));
            if !denied.is_empty() {
                return Some((FailoverOutcome::VotesDenied, denied));
            }
            let too_few_votes_lines = self.election_quotes(|fact| *fact == LogFact::TooFewVotes);
            return Some((FailoverOutcome::NoVotes, [started, too_few_votes_lines].concat()));
        }

        let too_old = self.election_quotes(|fact| *fact == LogFact::DataTooOld);
        if !too_old.is_empty() {
            return Some((FailoverOutcome::DataTooOld, too_old));
        }

        let scheduled = self.election_quotes(|fact| *fact == LogFact::ElectionScheduled);
        let is_master_back = !self.episode.fail_clears.is_empty();
        if !scheduled.is_empty() && started.is_empty() && is_master_back {
            return Some((FailoverOutcome::RestartedBeforeFailover, scheduled));
        }
        None
    }

    fn election_quotes(&self, is_wanted: fn(&LogFact) -> bool) -> Vec<EntryRef<'l>> {
        self.episode.election_lines(is_wanted).take(QUOTES_MAX).collect()
    }

    /// Returns true if the candidate's log continues for long enough to have shown a win.
    fn is_election_over(&self, start: &EntryRef<'_>) -> bool {
        !self.logs[start.log].entries_between(start.entry.at + 1_000, i64::MAX).is_empty()
    }

    /// Explains why a master that went down was never flagged as FAIL. Returns the outcome with the
    /// lines that show it, or `None` if the logs do not decide it.
    fn explain_not_flagged(&self) -> Option<ExplainedOutcome<'l>> {
        if !self.episode.election.is_empty() || self.cause.cause == FailureCause::Manual {
            return None;
        }
        let new_id =
            self.find_in_restart(|fact| matches!(fact, LogFact::OwnId { is_new: true, .. }));
        if let Some(new_id) = new_id {
            return Some((FailoverOutcome::NewNodeId, vec![new_id]));
        }

        // The master could only have been flagged until it came back.
        let master_ready = self.ready_after_restart();
        let replica_resync = self.resync();
        let mut flag_deadline = self.episode.at + DETECTION_MAX;
        if let Some(back) = master_ready.or(replica_resync) {
            flag_deadline = flag_deadline.min(back.entry.at);
        }
        if self.may_be_flagged_in_other_episode(flag_deadline) {
            return None;
        }
        if let Some(explained) = self.explain_no_quorum(flag_deadline) {
            return Some(explained);
        }

        // A replica that resyncs was running, so it would normally have logged the FAIL flag.
        let Some(replica_resync) = replica_resync else { return self.explain_overdue_flag() };
        Some(match master_ready {
            Some(master_ready) => {
                (FailoverOutcome::RestartedBeforeFailover, vec![master_ready, replica_resync])
            }
            None if replica_resync.entry.fact == LogFact::Synced => {
                (FailoverOutcome::RestartedBeforeFailover, vec![replica_resync])
            }
            None => (FailoverOutcome::NotFlagged, vec![replica_resync]),
        })
    }

    /// A replica that missed the FAIL message has no event to align its clock by, so the same
    /// failure may be in another episode.
    fn may_be_flagged_in_other_episode(&self, deadline: i64) -> bool {
        let episode = self.episode;
        let tolerance =
            episode.replicas.iter().map(|&log| self.logs[log].clock_tolerance()).max().unwrap_or(0);
        let period = episode.start_time() - tolerance..deadline + tolerance;
        self.episodes.iter().any(|other| {
            other.is_flagged()
                && other.node.may_be_same_node(&episode.node)
                && period.contains(&other.at)
        })
    }

    /// Explains a missing FAIL flag by peers that lost the majority before `deadline`.
    fn explain_no_quorum(&self, deadline: i64) -> Option<ExplainedOutcome<'l>> {
        let period = self.episode.start_time()..deadline;
        let evidence: Vec<EntryRef<'l>> = self
            .episodes
            .iter()
            .flat_map(|episode| &episode.minority)
            .filter(|sign| {
                Some(sign.log) != self.episode.node.log && period.contains(&sign.entry.at)
            })
            .take(QUOTES_MAX)
            .copied()
            .collect();
        let first_loss = evidence.first()?;

        // In Redis, the state also changes to `fail` when CLUSTER FORGET leaves slots without an
        // owner, so a lost quorum needs further proof.
        let has_logged_minority =
            self.first_line_in([first_loss.log], |entry| entry.fact == LogFact::Minority).is_some();
        if has_logged_minority || self.is_other_master_down(first_loss.entry.at) {
            Some((FailoverOutcome::NoQuorum, evidence))
        } else {
            Some((FailoverOutcome::NotFlagged, evidence))
        }
    }

    /// Returns true if another master failed at about the same time, and was not replaced by `at`.
    fn is_other_master_down(&self, at: i64) -> bool {
        let mut others = self.episodes.iter().filter(|&other| !std::ptr::eq(other, self.episode));
        others.any(|other| {
            let is_concurrent =
                (other.start_time() - self.episode.start_time()).abs() < DETECTION_MAX;
            let is_replaced = other.promotion.is_some_and(|sign| sign.entry.at <= at + 1_000);
            is_concurrent && !is_replaced && other.is_known_master(self.logs)
        })
    }

    /// Recognises a replica that was still being refused long after the FAIL flag was due.
    fn explain_overdue_flag(&self) -> Option<ExplainedOutcome<'l>> {
        let due = self.episode.at + 2 * DEFAULT_NODE_TIMEOUT;
        let replicas = self.episode.replicas.iter().copied();
        let refusal = self.first_line_in(replicas, |entry| {
            entry.fact == LogFact::SyncConnectionRefused && entry.last_repeated_at > due
        })?;
        Some((FailoverOutcome::NotFlagged, vec![refusal]))
    }

    /// Explains why no replica started an election, although the master was flagged as FAIL.
    fn explain_no_election(&self) -> Option<ExplainedOutcome<'l>> {
        let episode = self.episode;
        if !episode.election.is_empty() || !episode.has_known_role(self.logs) {
            return None;
        }

        // A replica that logged the flag was running, so it could have started one.
        let replica_flags: Vec<&EntryRef<'l>> =
            episode.fail_flags.iter().filter(|fail| episode.replicas.contains(&fail.log)).collect();
        for &fail in &replica_flags {
            if self.has_failover_disabled(fail.log) && self.had_slots() {
                return Some((FailoverOutcome::NoFailover, vec![*fail]));
            }
        }
        if replica_flags.is_empty()
            && let Some(evidence) = self.lost_replicas()
        {
            return Some((FailoverOutcome::NoReplica, evidence));
        }

        if self.are_all_replicas_listed_as_nofailover() {
            return Some((FailoverOutcome::NoFailover, Vec::new()));
        }
        if self.kept_slots() {
            return Some((FailoverOutcome::NoElection, Vec::new()));
        }
        None
    }

    /// Infers `cluster-replica-no-failover` by elimination: returns true if the log with the index
    /// `replica` rules out the other reasons for not starting an election.
    fn has_failover_disabled(&self, replica: usize) -> bool {
        const MARGIN_MS: i64 = 200;
        const REACTION_TIME_MS: i64 = 1_000;

        let episode = self.episode;
        let while_flagged = self.logs[replica]
            .entries_between(episode.at, episode.cleared_at().saturating_add(MARGIN_MS));
        let restart = while_flagged.iter().position(|entry| entry.fact == LogFact::Starting);
        let same_process = &while_flagged[..restart.unwrap_or(while_flagged.len())];
        let Some(running_until) = same_process.iter().map(|entry| entry.last_repeated_at).max()
        else {
            return false;
        };

        // By this time, the replica would have logged any other reason.
        let reason_due =
            episode.at + self.estimated_node_timeout() + CANT_FAILOVER_LOG_DELAY + MARGIN_MS;
        if running_until > reason_due {
            return true;
        }

        // A replica's data cannot be too old if its link was up until the failure.
        let had_time_to_react = restart.is_none() && running_until > episode.at + REACTION_TIME_MS;
        had_time_to_react && self.was_in_sync(replica)
    }

    fn estimated_node_timeout(&self) -> i64 {
        match self.episode.link_loss {
            // The timeout is at most the time from the loss of the link to the FAIL flag.
            Some(_) => self.episode.at - self.episode.start_time(),
            None => DEFAULT_NODE_TIMEOUT,
        }
    }

    fn was_in_sync(&self, replica: usize) -> bool {
        if self.episode.link_loss.is_some_and(|link| link.lost.log == replica) {
            return true;
        }
        let last_change =
            self.logs[replica].entries_before(self.episode.start_time() - 1).find(|entry| {
                matches!(entry.fact, LogFact::Synced | LogFact::MasterLost | LogFact::Ready)
            });
        last_change.is_some_and(|entry| entry.fact == LogFact::Synced)
    }

    fn are_all_replicas_listed_as_nofailover(&self) -> bool {
        let Some(listing) = self.listing else { return false };
        let Some(id) = self.episode.node.id else { return false };
        let mut replicas = listing.nodes.iter().filter(|node| node.master() == Some(id)).peekable();
        replicas.peek().is_some() && replicas.all(|replica| replica.nofailover)
    }

    fn had_slots(&self) -> bool {
        let cluster_down =
            self.first_line_in(0..self.logs.len(), |entry| entry.fact == LogFact::StateFail);
        cluster_down.is_some() || self.kept_slots()
    }

    fn kept_slots(&self) -> bool {
        self.episode
            .fail_clears
            .iter()
            .any(|clear| matches!(clear.entry.fact, LogFact::FailCleared { kept_slots: true, .. }))
    }

    /// Returns the lines in which the master lost each of its replicas before it failed. Returns
    /// `None` unless its log goes back to its startup and shows that no replica was left.
    fn lost_replicas(&self) -> Option<Vec<EntryRef<'l>>> {
        /// Lines this close to the failure may be part of it.
        const MARGIN_MS: i64 = 400;

        let log = self.episode.node.log?;

        // Take the lines from just before the failure back to the startup, the latest first.
        let mut lines: Vec<&LogEntry> =
            self.logs[log].entries_before(self.episode.start_time() - MARGIN_MS).collect();
        let startup = lines.iter().position(|entry| entry.fact == LogFact::Ready)?;
        lines.truncate(startup);
        if lines.iter().any(|entry| entry.role != LogRole::Master) {
            return None;
        }

        let mut replicas = BTreeSet::new();
        for entry in &lines {
            if let LogFact::ReplicaRequestedSync(address) = &entry.fact {
                replicas.insert(address);
            }
        }

        // The latest line about each replica must be the loss of its connection.
        let mut evidence = Vec::new();
        for address in replicas {
            let latest = lines.iter().find(|entry| is_about_replica(entry, address))?;
            if latest.fact != LogFact::ReplicaLost {
                return None;
            }
            evidence.push(EntryRef { log, entry: latest });
        }
        Some(evidence)
    }
}

fn is_about_replica(entry: &LogEntry, address: &str) -> bool {
    entry.text.contains(&format!("replica {address} "))
        || entry.text.contains(&format!("slave {address} "))
        || matches!(&entry.fact, LogFact::ReplicaRequestedSync(replica) if replica == address)
}
