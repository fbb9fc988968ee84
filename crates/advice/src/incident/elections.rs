//! Adds elections, votes and promotions to the episodes. These lines name the candidate at most, so
//! the failed master has to be inferred.

use crate::incident::episode::{
    DETECTION_MAX, ELECTION_DELAY_MAX, EntryRef, Episode, EpisodeFinder,
};
use crate::incident::identity::NodeKey;
use sim_analysis::server_log::fact::LogFact;
use sim_core::NodeId;

/// An election may seem to precede the FAIL flag by this many milliseconds.
const CLOCK_ERROR: i64 = 200;
/// The lines of one round of votes are less than this many milliseconds apart.
const ROUND_MAX: i64 = 1_000;

impl<'l> Episode<'l> {
    /// Returns true if the node is flagged as FAIL at `at`, and has not been replaced.
    fn awaits_election(&self, at: i64) -> bool {
        self.is_flagged()
            && self.promotion.is_none()
            && self.at <= at + CLOCK_ERROR
            && at < self.cleared_at()
    }

    /// Returns true if the episode began shortly before `at`, and has not ended by then.
    fn is_ongoing(&self, at: i64) -> bool {
        self.promotion.is_none()
            && (self.at..self.cleared_at()).contains(&at)
            && at - self.at < DETECTION_MAX
    }

    /// Returns true if `sign` continues a replica's recent attempt to fail over without a FAIL flag.
    fn is_continued_by(&self, sign: EntryRef<'_>) -> bool {
        if self.is_flagged() || self.promotion.is_some() {
            return false;
        }
        let Some(last) = self.election.iter().rfind(|line| line.log == sign.log) else {
            return false;
        };
        last.entry.fact != LogFact::ManualTimedOut
            && sign.entry.at - last.entry.last_repeated_at < DETECTION_MAX
    }

    /// Returns true if the episode has a line from the round in which a master sent `reply`.
    fn has_same_vote_round(&self, reply: EntryRef<'_>, candidate: &NodeKey) -> bool {
        let mut nearby =
            self.election.iter().filter(|line| (reply.entry.at - line.entry.at).abs() < ROUND_MAX);
        nearby.any(|line| match (&line.entry.fact, &reply.entry.fact) {
            (LogFact::ElectionStarted(requested), LogFact::Vote { epoch, .. }) => {
                requested == epoch && candidate.log.is_none_or(|log| log == line.log)
            }
            (LogFact::ElectionStarted(_), _) => candidate.log == Some(line.log),
            (LogFact::Vote { to, .. }, _) => candidate.id == Some(*to),
            _ => false,
        })
    }

    /// Records a candidate that a third node's log names, with any line that shows its promotion.
    fn add_candidate(&mut self, candidate: NodeKey, promotion: Option<EntryRef<'l>>) {
        // If the candidate has a log, only that log decides whether it won.
        if self.promotion.is_none() && candidate.log.is_none() {
            self.promotion = promotion;
            self.successor = candidate;
        } else if self.successor.log.is_some() && self.successor.is_same_node(&candidate) {
            self.successor.id = candidate.id;
        }
    }
}

/// Returns true for the lines that a replica logs about its own attempt to fail over.
fn is_candidate_line(fact: &LogFact) -> bool {
    use LogFact::{DataTooOld, ElectionScheduled, ElectionStarted, ElectionWon, TooFewVotes};
    // A win is logged twice. Only the first line, which has no epoch, is used.
    matches!(
        fact,
        ElectionScheduled | ElectionStarted(_) | ElectionWon(0) | TooFewVotes | DataTooOld
    ) || fact.is_manual_failover()
}

/// Returns the candidate that a line of a voter or of another third node is about.
fn named_candidate(fact: &LogFact) -> Option<NodeId> {
    match *fact {
        LogFact::Vote { to, .. } | LogFact::VoteDenied { to, .. } => Some(to),
        LogFact::FailedOver { new, .. } => Some(new),
        _ => None,
    }
}

impl<'l> EpisodeFinder<'l> {
    /// Returns the episode of the failed master that an election at `at` is about.
    fn episode_of_election(
        &self,
        master: &NodeKey,
        candidate_log: Option<usize>,
        at: i64,
    ) -> Option<usize> {
        let by_name = self.sole_episode(|episode| {
            episode.awaits_election(at) && episode.node.is_same_node(master)
        });
        if by_name.is_some() {
            return by_name;
        }

        if let Some(log) = candidate_log {
            let by_replica = self.sole_episode(|episode| {
                episode.awaits_election(at) && episode.replicas.contains(&log)
            });
            if by_replica.is_some() {
                return by_replica;
            }
        }

        self.episode_of_election_by_time(master, candidate_log, at)
    }

    /// Returns the index of the episode (the failure of one node) that may have caused an election
    /// at `at`, if the timing singles one out.
    fn episode_of_election_by_time(
        &self,
        master: &NodeKey,
        candidate_log: Option<usize>,
        at: i64,
    ) -> Option<usize> {
        let fits_within = |episode: &Episode<'_>, delay_max: i64| {
            let is_candidate_itself = candidate_log.is_some() && episode.node.log == candidate_log;
            episode.awaits_election(at)
                && at - episode.at < delay_max
                && !is_candidate_itself
                && episode.node.may_be_same_node(master)
                && episode.may_be_master(self.logs)
        };

        // An election normally follows within seconds. If several failures fit, rule out the nodes
        // that may have been replicas all along. If none fits, look further back.
        self.sole_episode(|episode| fits_within(episode, ELECTION_DELAY_MAX))
            .or_else(|| {
                self.sole_episode(|episode| {
                    fits_within(episode, ELECTION_DELAY_MAX) && !episode.returned_as_replica()
                })
            })
            .or_else(|| self.sole_episode(|episode| fits_within(episode, DETECTION_MAX)))
    }

    /// Adds each line that an election candidate logged to the episode of its master's failure,
    /// starting an episode if necessary.
    pub(super) fn add_elections(&mut self) {
        for line in self.matching_entries(|entry| is_candidate_line(&entry.fact)) {
            let master = self.master_of_candidate(line);
            let existing = self
                .episode_of_election(&master, Some(line.log), line.entry.at)
                .or_else(|| self.latest_episode(|episode| episode.is_continued_by(line)));
            let index = match existing {
                Some(index) => index,
                None => self.begin_episode(master.clone(), line.entry.at),
            };
            self.identify(index, &master);

            let episode = &mut self.episodes[index];
            episode.add_replica(line.log);
            episode.election.push(line);
            if matches!(line.entry.fact, LogFact::ElectionWon(_) | LogFact::Takeover) {
                episode.promotion = Some(line);
                episode.successor = self.identities.complete(NodeKey::of_log(line.log));
            }
        }
    }

    fn master_of_candidate(&self, sign: EntryRef<'_>) -> NodeKey {
        let log = &self.logs[sign.log];
        let at = sign.entry.at;

        // A Valkey replica logs the ID of its old master once it has won.
        let id = log.entries_between(at, at + 5_000).iter().find_map(|entry| match entry.fact {
            LogFact::OldMaster(id) => Some(id),
            _ => None,
        });
        self.identities.complete(NodeKey { id, ..NodeKey::of_address(log.master_at(at - 1)) })
    }

    /// Adds the voters' lines, which also reveal elections by replicas whose logs are missing.
    pub(super) fn add_votes(&mut self) {
        for sign in self.matching_entries(|entry| named_candidate(&entry.fact).is_some()) {
            let Some(id) = named_candidate(&sign.entry.fact) else { continue };
            if self.is_stale_vote(sign) || self.is_vote_of_old_master(sign) {
                continue;
            }

            let candidate = self.identities.complete(NodeKey::of_id(id));
            let Some(index) = self.find_or_begin_election(sign, &candidate) else { continue };
            let promotion = self.promotion_evidence(sign, id);

            let episode = &mut self.episodes[index];
            if !matches!(sign.entry.fact, LogFact::FailedOver { .. }) {
                episode.election.push(sign);
            }
            episode.add_candidate(candidate, promotion);
        }
    }

    /// Returns the index of the episode that `line`, which another node logged about `candidate`,
    /// belongs to. A granted vote that fits no known failure starts a new episode.
    fn find_or_begin_election(&mut self, line: EntryRef<'l>, candidate: &NodeKey) -> Option<usize> {
        let at = line.entry.at;
        if let LogFact::FailedOver { old_master, .. } = line.entry.fact {
            return self
                .latest_episode(|episode| episode.node.id == Some(old_master) && episode.at <= at);
        }
        if let Some(index) =
            self.sole_episode(|episode| episode.has_same_vote_round(line, candidate))
        {
            return Some(index);
        }

        // A denied vote is only added to an election that is already known.
        if !line.entry.fact.is_vote() {
            return None;
        }
        let unknown_master = NodeKey::default();
        if let Some(index) = self.episode_of_election(&unknown_master, candidate.log, at) {
            return Some(index);
        }

        // The vote only reveals a new episode if it cannot be about an existing one.
        if self.episodes.iter().any(|episode| episode.is_ongoing(at)) {
            return None;
        }
        Some(self.begin_episode(unknown_master, at))
    }

    /// Returns true if the voter then steps down for the candidate. In a manual failover, the old
    /// master votes too, and must not be taken for a bystander.
    fn is_vote_of_old_master(&self, vote: EntryRef<'_>) -> bool {
        const STEP_DOWN_MAX_MS: i64 = 5_000;

        let LogFact::Vote { to, .. } = vote.entry.fact else { return false };
        let at = vote.entry.at;
        let following = self.logs[vote.log].entries_between(at, at + STEP_DOWN_MAX_MS);
        following.iter().any(|entry| entry.fact == LogFact::BecameReplica(to))
    }

    /// Returns true for a vote in an earlier election. A stalled Valkey master grants one to its own
    /// replica when it resumes.
    fn is_stale_vote(&self, vote: EntryRef<'_>) -> bool {
        let LogFact::Vote { epoch: vote_epoch, .. } = vote.entry.fact else { return false };
        let at = vote.entry.at;

        // The voter steps down right afterwards.
        let following = self.logs[vote.log].entries_between(at, at + 25);
        if following.iter().any(|entry| matches!(entry.fact, LogFact::BecameReplica(_))) {
            return true;
        }

        // The election for the same epoch took place well before.
        let lines = self.episodes.iter().flat_map(|episode| &episode.election);
        lines.filter(|line| line.entry.at < at - 900).any(|line| match line.entry.fact {
            LogFact::ElectionStarted(epoch) | LogFact::Vote { epoch, .. } => epoch == vote_epoch,
            _ => false,
        })
    }

    /// Returns a line that shows that the candidate in `sign` became a master.
    fn promotion_evidence(&self, sign: EntryRef<'l>, candidate: NodeId) -> Option<EntryRef<'l>> {
        const RECOVERY_DELAY_MAX_MS: i64 = 500;

        if matches!(sign.entry.fact, LogFact::FailedOver { .. }) {
            return Some(sign);
        }
        if !sign.entry.fact.is_vote() {
            return None;
        }

        // A vote alone does not show that the candidate won. Either a node then replicates from it,
        // or the voter's cluster state returns to `ok` right after the vote.
        let voted_at = sign.entry.at;
        for (index, log) in self.logs.iter().enumerate() {
            for entry in log.entries_between(voted_at, voted_at + DETECTION_MAX) {
                let follows_candidate = entry.fact == LogFact::BecameReplica(candidate);
                let voter_recovers = index == sign.log
                    && entry.fact == LogFact::StateOk
                    && entry.at < voted_at + RECOVERY_DELAY_MAX_MS;
                if follows_candidate || voter_recovers {
                    return Some(EntryRef { log: index, entry });
                }
            }
        }
        None
    }
}
