//! Decides whether a replica was promoted and, if not, which step of the failover was missing.

use crate::incident::cause::{CauseFinding, FailureCause};
use crate::incident::episode::{DETECTION_MAX, Episode, Sign};
use crate::incident::fact::LogFact;
use crate::incident::line::Writer;
use crate::incident::log::NodeLog;
use crate::incident::reader::LogEntry;
use sim_scenario::listing::{ListedCluster, ListedNode};

/// A replica logs why it cannot fail over only after the node timeout plus this many milliseconds.
const COMPLAINT_DELAY: i64 = 5_000;
/// The first replica normally requests votes within this time of the FAIL flag.
const ELECTION_DELAY_MAX: i64 = 3_000;
const DEFAULT_NODE_TIMEOUT: i64 = 15_000;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FailoverOutcome {
    Promoted,
    /// The node was a replica.
    NotNeeded,
    BackTooSoon,
    /// A node with a new ID took the master's address.
    Stranger,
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
    pub(super) all: &'e [Episode<'l>],
    pub(super) cause: &'e CauseFinding<'l>,
    pub(super) logs: &'l [NodeLog],
    pub(super) listing: Option<&'e ListedCluster>,
}

type Explained<'l> = (FailoverOutcome, Vec<Sign<'l>>);

impl<'l> OutcomeFinder<'_, 'l> {
    pub(super) fn find(&self) -> Explained<'l> {
        let episode = self.episode;
        if let Some(promotion) = episode.promotion {
            return (FailoverOutcome::Promoted, vec![promotion]);
        }
        if episode.is_master(self.logs) == Some(false) {
            return (FailoverOutcome::NotNeeded, Vec::new());
        }
        let is_forgotten =
            |it: &LogEntry| matches!(it.fact, LogFact::Forgot(id) if episode.node.id == Some(id));
        let forgotten = self
            .first(0..self.logs.len(), is_forgotten)
            .map(|it| (FailoverOutcome::Forgotten, vec![it]));
        let found = self.failed_election().or(forgotten);
        let found = found.or_else(|| {
            if episode.fails.is_empty() { self.not_flagged() } else { self.no_election() }
        });
        found.or_else(|| self.slots_taken_over()).unwrap_or((FailoverOutcome::Unknown, Vec::new()))
    }

    /// Recognises a promotion in the log of a third node: a vote or an outage shows that the failed
    /// node had slots, and it then returns without them.
    fn slots_taken_over(&self) -> Option<Explained<'l>> {
        self.episode.fails.iter().find_map(|fail| {
            let clear = self.episode.clears.iter().find(|it| it.log == fail.log)?;
            let LogFact::FailCleared { kept_slots: false, is_replica, .. } = clear.entry.fact
            else {
                return None;
            };
            let vote = self.episode.election.iter().copied().find(|it| {
                matches!(it.entry.fact, LogFact::Vote { .. }) && it.entry.at <= clear.entry.at
            });

            let evidence = if is_replica {
                // The node may have been a replica all along, and the vote about another master.
                vote.filter(|it| self.is_sole_reason_for(it.entry))
            } else {
                self.recovery(fail).or(vote)
            };
            Some((FailoverOutcome::Promoted, vec![evidence?, *clear]))
        })
    }

    /// Returns true if the vote directly follows this FAIL flag, and no other node was flagged.
    fn is_sole_reason_for(&self, vote: &LogEntry) -> bool {
        let flagged = self
            .all
            .iter()
            .filter(|it| !it.fails.is_empty() && (it.at..it.cleared_at()).contains(&vote.at));
        vote.at - self.episode.at < ELECTION_DELAY_MAX && flagged.count() == 1
    }

    /// Returns the change to the state `ok` if the cluster went down after this FAIL flag, and
    /// recovered while the flag was still set.
    pub(super) fn recovery(&self, fail: &Sign<'l>) -> Option<Sign<'l>> {
        let log = fail.log;
        let clear = self.episode.clears.iter().find(|it| it.log == log);
        let end = clear.map_or(i64::MAX, |it| it.entry.at - 1).min(fail.entry.at + DETECTION_MAX);
        let changes: Vec<&LogEntry> = self.logs[log]
            .between(fail.entry.at, end)
            .iter()
            .filter(|it| {
                matches!(it.fact, LogFact::Fail(_) | LogFact::StateFail | LogFact::StateOk)
            })
            .collect();
        let [_, down, up, ..] = changes[..] else { return None };
        let has_recovered = down.fact == LogFact::StateFail && up.fact == LogFact::StateOk;
        has_recovered.then_some(Sign { log, entry: up })
    }

    /// Returns the first matching line of these logs during the episode.
    fn first(
        &self,
        logs: impl IntoIterator<Item = usize>,
        test: impl Fn(&LogEntry) -> bool,
    ) -> Option<Sign<'l>> {
        let (from, to) = (self.episode.onset(), self.episode.at + 5 * DETECTION_MAX);
        let found = logs.into_iter().filter_map(|log| {
            Some(Sign { log, entry: self.logs[log].between(from, to).iter().find(|it| test(it))? })
        });
        found.min_by_key(|it| it.entry.at)
    }

    /// Returns the line in which a replica resumes replication from the master's address.
    pub(super) fn resync(&self) -> Option<Sign<'l>> {
        let sign = self.first(self.episode.replicas.iter().copied(), |it| {
            matches!(
                it.fact,
                LogFact::Synced | LogFact::FullSync | LogFact::Follows(_) | LogFact::Won(_)
            )
        })?;
        let is_same_master =
            self.logs[sign.log].master_at(sign.entry.at) == self.episode.node.address.as_deref();
        (matches!(sign.entry.fact, LogFact::Synced | LogFact::FullSync) && is_same_master)
            .then_some(sign)
    }

    /// Returns the line of the restarted master that matches, up to its first `Ready`.
    pub(super) fn at_restart(&self, test: impl Fn(&LogFact) -> bool) -> Option<Sign<'l>> {
        let startup = self.cause.restart.split_inclusive(|it| it.fact == LogFact::Ready).next()?;
        Some(Sign { log: self.episode.node.log?, entry: startup.iter().find(|it| test(&it.fact))? })
    }

    fn failed_election(&self) -> Option<Explained<'l>> {
        let lines = |test: fn(&LogFact) -> bool| {
            let lines = self.episode.election.iter().filter(move |it| test(&it.entry.fact));
            lines.copied().take(3).collect::<Vec<_>>()
        };
        let started = lines(|it| matches!(it, LogFact::ElectionStarted(_)));
        let denied = lines(|it| matches!(it, LogFact::VoteDenied { .. }));
        // The election is over if the replica reports so, or if its log continues without a win.
        let is_lost = started
            .first()
            .is_some_and(|it| !self.logs[it.log].between(it.entry.at + 1_000, i64::MAX).is_empty());
        let is_scheduled = !lines(|it| *it == LogFact::ElectionScheduled).is_empty();
        let is_back = started.is_empty() && is_scheduled && !self.episode.clears.is_empty();
        let explanations = [
            (
                FailoverOutcome::ManualTimedOut,
                lines(|it| *it == LogFact::ManualTimedOut),
                self.episode.fails.is_empty(),
            ),
            (FailoverOutcome::VotesDenied, denied, is_lost),
            (
                FailoverOutcome::NoVotes,
                [started, lines(|it| *it == LogFact::TooFewVotes)].concat(),
                is_lost,
            ),
            (FailoverOutcome::DataTooOld, lines(|it| *it == LogFact::DataTooOld), true),
            (FailoverOutcome::BackTooSoon, lines(|it| *it == LogFact::ElectionScheduled), is_back),
        ];
        let mut explanations =
            explanations.into_iter().filter(|(_, lines, applies)| *applies && !lines.is_empty());
        explanations.next().map(|(outcome, lines, _)| (outcome, lines))
    }

    fn not_flagged(&self) -> Option<Explained<'l>> {
        let episode = self.episode;
        if !episode.election.is_empty() || self.cause.cause == FailureCause::Manual {
            return None;
        }
        if let Some(stranger) =
            self.at_restart(|it| matches!(it, LogFact::Myself { is_new: true, .. }))
        {
            return Some((FailoverOutcome::Stranger, vec![stranger]));
        }
        let ready = self.at_restart(|it| *it == LogFact::Ready);
        let back = ready.or(self.resync()).map_or(i64::MAX, |it| it.entry.at);
        // A replica that missed the FAIL message has no event to align its clock by, so the same
        // failure may be in another episode.
        let slack = episode.replicas.iter().map(|log| self.logs[*log].slack()).max().unwrap_or(0);
        let period = episode.onset() - slack..back.min(episode.at + DETECTION_MAX) + slack;
        let is_flagged = |it: &Episode<'_>| {
            !it.fails.is_empty()
                && it.node.same(&episode.node) != Some(false)
                && period.contains(&it.at)
        };
        if self.all.iter().any(is_flagged) {
            return None;
        }
        let minority: Vec<Sign<'l>> = self
            .all
            .iter()
            .flat_map(|it| &it.minority)
            .copied()
            .filter(|it| {
                Some(it.log) != episode.node.log
                    && (episode.onset()..back.min(episode.at + DETECTION_MAX))
                        .contains(&it.entry.at)
            })
            .collect();
        if let Some(first) = minority.first() {
            // In Redis, the same line follows CLUSTER FORGET, which leaves slots without an owner.
            let is_explicit = self.first([first.log], |it| it.fact == LogFact::Minority).is_some();
            let is_rival = |it: &Episode<'_>| {
                !std::ptr::eq(it, episode)
                    && (it.onset() - episode.onset()).abs() < DETECTION_MAX
                    && it.promotion.is_none_or(|it| it.entry.at > first.entry.at + 1_000)
                    && it.is_master(self.logs) == Some(true)
            };
            let is_certain = is_explicit || self.all.iter().any(is_rival);
            let outcome =
                if is_certain { FailoverOutcome::NoQuorum } else { FailoverOutcome::NotFlagged };
            return Some((outcome, minority.into_iter().take(3).collect()));
        }
        // A replica that resyncs was running, so it would normally have logged the FAIL flag.
        match (ready, self.resync()) {
            (Some(ready), Some(resync)) => {
                Some((FailoverOutcome::BackTooSoon, vec![ready, resync]))
            }
            (None, Some(resync)) if resync.entry.fact == LogFact::Synced => {
                Some((FailoverOutcome::BackTooSoon, vec![resync]))
            }
            (None, Some(resync)) => Some((FailoverOutcome::NotFlagged, vec![resync])),
            _ => {
                let is_overdue = |it: &LogEntry| {
                    it.fact == LogFact::Refused && it.until > episode.at + 2 * DEFAULT_NODE_TIMEOUT
                };
                self.first(episode.replicas.iter().copied(), is_overdue)
                    .map(|it| (FailoverOutcome::NotFlagged, vec![it]))
            }
        }
    }

    fn no_election(&self) -> Option<Explained<'l>> {
        let episode = self.episode;
        if !episode.election.is_empty() || episode.is_master(self.logs).is_none() {
            return None;
        }
        // The timeout is at most the time from the loss of the link to the FAIL flag.
        let timeout =
            episode.link_loss.map_or(DEFAULT_NODE_TIMEOUT, |_| episode.at - episode.onset());
        let idle = episode.fails.iter().filter(|it| episode.replicas.contains(&it.log));
        for fail in idle.clone() {
            let later =
                self.logs[fail.log].between(episode.at, episode.cleared_at().saturating_add(200));
            let running = later.iter().take_while(|it| it.fact != LogFact::Starting);
            let has_waited = running
                .map(|it| it.until)
                .max()
                .is_some_and(|it| it > episode.at + timeout + COMPLAINT_DELAY + 200);
            // A replica's data cannot be too old if its link was up until the failure.
            let earlier = self.logs[fail.log].before(episode.onset() - 1).find(|it| {
                matches!(it.fact, LogFact::Synced | LogFact::MasterLost | LogFact::Ready)
            });
            let is_fresh = earlier.is_some_and(|it| it.fact == LogFact::Synced)
                || episode.link_loss.is_some_and(|it| it.0.log == fail.log);
            let has_paused = later.iter().any(|it| it.until > episode.at + 1_000)
                && later.iter().all(|it| it.fact != LogFact::Starting);
            let has_slots =
                self.first(0..self.logs.len(), |it| it.fact == LogFact::StateFail).is_some()
                    || self.kept_slots();
            if has_slots && (has_waited || (is_fresh && has_paused)) {
                return Some((FailoverOutcome::NoFailover, vec![*fail]));
            }
        }
        if let Some(lost) = self.lost_replica().filter(|_| idle.count() == 0) {
            return Some((FailoverOutcome::NoReplica, lost));
        }
        let is_replica = |it: &ListedNode| it.master() == episode.node.id && it.master().is_some();
        let mut listed =
            self.listing.iter().flat_map(|it| &it.nodes).filter(|it| is_replica(it)).peekable();
        if listed.peek().is_some() && listed.all(|it| it.never_takes_over) {
            return Some((FailoverOutcome::NoFailover, Vec::new()));
        }
        self.kept_slots().then(|| (FailoverOutcome::NoElection, Vec::new()))
    }

    fn kept_slots(&self) -> bool {
        self.episode
            .clears
            .iter()
            .any(|it| matches!(it.entry.fact, LogFact::FailCleared { kept_slots: true, .. }))
    }

    /// Returns the evidence if the master's log shows since its start that it had no replica left.
    fn lost_replica(&self) -> Option<Vec<Sign<'l>>> {
        let log = self.episode.node.log?;
        let mut own: Vec<&LogEntry> = self.logs[log].before(self.episode.onset() - 400).collect();
        own.truncate(own.iter().position(|it| it.fact == LogFact::Ready)?);
        let mut replicas: Vec<&String> = own
            .iter()
            .filter_map(|it| match &it.fact {
                LogFact::ReplicaAsks(address) => Some(address),
                _ => None,
            })
            .collect();
        replicas.sort();
        replicas.dedup();
        let last_lines = replicas.into_iter().map(|address| {
            let is_about = |it: &&&LogEntry| {
                it.text.contains(&format!("replica {address} "))
                    || it.text.contains(&format!("slave {address} "))
                    || it.fact == LogFact::ReplicaAsks(address.clone())
            };
            let last = own.iter().find(is_about)?;
            (last.fact == LogFact::ReplicaLost).then_some(Sign { log, entry: last })
        });
        let is_master_throughout = own.iter().all(|it| it.writer == Writer::Master);
        last_lines.collect::<Option<Vec<_>>>().filter(|_| is_master_throughout)
    }
}
