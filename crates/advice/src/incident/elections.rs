//! Adds elections, votes and promotions to the episodes. These lines name the candidate at most, so
//! the failed master has to be inferred.

use crate::incident::episode::{DETECTION_MAX, Episode, EpisodeFinder, Sign};
use crate::incident::fact::LogFact;
use crate::incident::identity::NodeKey;
use crate::incident::reader::LogEntry;
use sim_store::id::NodeId;

impl<'l> EpisodeFinder<'l> {
    /// Returns the episode of the failed master that an election at `at` is about.
    fn contested(&self, master: &NodeKey, candidate: Option<usize>, at: i64) -> Option<usize> {
        let is_open = |it: &Episode<'_>| {
            it.promotion.is_none()
                && it.at <= at + 200
                && at < it.cleared_at()
                && !it.fails.is_empty()
        };
        let is_possible = |it: &Episode<'_>| {
            let is_own = candidate.is_some() && it.node.log == candidate;
            is_open(it)
                && !is_own
                && it.node.same(master) != Some(false)
                && it.is_master(self.logs) != Some(false)
        };
        self.only(|it| is_open(it) && it.node.same(master) == Some(true))
            .or_else(|| {
                self.only(|it| {
                    is_open(it) && candidate.is_some_and(|log| it.replicas.contains(&log))
                })
            })
            .or_else(|| self.only(|it| is_possible(it) && at - it.at < 3_000))
            .or_else(|| {
                self.only(|it| is_possible(it) && at - it.at < 3_000 && !it.returned_as_replica())
            })
            .or_else(|| self.only(|it| is_possible(it) && at - it.at < DETECTION_MAX))
    }

    pub(super) fn add_elections(&mut self) {
        use LogFact::{
            DataTooOld, ElectionScheduled, ElectionStarted, ManualAccepted, ManualTimedOut,
        };
        use LogFact::{Takeover, TooFewVotes, Won};
        let signs = self.signs(|it| {
            matches!(
                it.fact,
                ElectionScheduled | ElectionStarted(_) | Won(0) | TooFewVotes | DataTooOld
            ) || matches!(it.fact, ManualAccepted | Takeover | ManualTimedOut)
        });
        for sign in signs {
            let (log, at) = (&self.logs[sign.log], sign.entry.at);
            let old_master = log.between(at, at + 5_000).iter().find_map(|it| match it.fact {
                LogFact::OldMaster(id) => Some(id),
                _ => None,
            });
            let master = NodeKey { id: old_master, ..NodeKey::of_address(log.master_at(at - 1)) };
            let master = self.identities.complete(master);
            let continued = self.episodes.iter().rposition(|it| {
                let last = it.election.iter().rfind(|it| it.log == sign.log);
                let is_recent = |last: &Sign<'_>| {
                    last.entry.fact != ManualTimedOut && at - last.entry.until < DETECTION_MAX
                };
                it.fails.is_empty() && it.promotion.is_none() && last.is_some_and(is_recent)
            });
            let found = self.contested(&master, Some(sign.log), at).or(continued);
            let index = found.unwrap_or_else(|| self.begin(master.clone(), at));
            self.identify(index, &master);
            let episode = &mut self.episodes[index];
            episode.replicas.extend((!episode.replicas.contains(&sign.log)).then_some(sign.log));
            episode.election.push(sign);
            if matches!(sign.entry.fact, Won(_) | Takeover) {
                episode.promotion = Some(sign);
                episode.successor = self.identities.complete(NodeKey::of_log(sign.log));
            }
        }
    }

    /// Adds the voters' lines, which also reveal elections by replicas whose logs are missing.
    pub(super) fn add_votes(&mut self) {
        let signs = self.signs(|it| {
            matches!(
                it.fact,
                LogFact::Vote { .. } | LogFact::VoteDenied { .. } | LogFact::FailedOver { .. }
            )
        });
        for sign in signs {
            let at = sign.entry.at;
            let (LogFact::Vote { to, .. }
            | LogFact::VoteDenied { to, .. }
            | LogFact::FailedOver { new: to, .. }) = sign.entry.fact
            else {
                continue;
            };
            if self.is_belated(sign) {
                continue;
            }
            let candidate = self.identities.complete(NodeKey::of_id(to));
            let known = self.only(|episode| {
                let is_near = |it: &Sign<'_>| (at - it.entry.at).abs() < 1_000;
                episode.election.iter().filter(|it| is_near(it)).any(|it| {
                    match (&it.entry.fact, &sign.entry.fact) {
                        (LogFact::ElectionStarted(own), LogFact::Vote { epoch, .. }) => {
                            own == epoch && candidate.log.is_none_or(|log| log == it.log)
                        }
                        (LogFact::Vote { to: other, .. }, _) => *other == to,
                        (LogFact::ElectionStarted(_), _) => candidate.log == Some(it.log),
                        _ => false,
                    }
                })
            });
            let index = match sign.entry.fact {
                LogFact::FailedOver { old, .. } => {
                    self.episodes.iter().rposition(|it| it.node.id == Some(old) && it.at <= at)
                }
                LogFact::Vote { .. } => {
                    let found =
                        known.or_else(|| self.contested(&NodeKey::default(), candidate.log, at));
                    let is_ambiguous = self.episodes.iter().any(|it| {
                        it.at <= at
                            && at < it.cleared_at()
                            && at - it.at < DETECTION_MAX
                            && it.promotion.is_none()
                    });
                    found.or_else(|| (!is_ambiguous).then(|| self.begin(NodeKey::default(), at)))
                }
                _ => known,
            };
            let Some(index) = index else { continue };
            let is_confirmed = self.is_promotion(sign, to);
            let episode = &mut self.episodes[index];
            if !matches!(sign.entry.fact, LogFact::FailedOver { .. }) {
                episode.election.push(sign);
            }
            if episode.promotion.is_none() && candidate.log.is_none() {
                episode.promotion = is_confirmed;
                episode.successor = candidate;
            } else if episode.successor.log.is_some()
                && episode.successor.same(&candidate) == Some(true)
            {
                episode.successor.id = Some(to);
            }
        }
    }

    /// Returns true for a vote in an earlier election. A stalled Valkey master grants one to its own
    /// replica when it resumes.
    fn is_belated(&self, vote: Sign<'_>) -> bool {
        let LogFact::Vote { epoch, .. } = vote.entry.fact else { return false };
        let mut earlier = self.episodes.iter().flat_map(|it| &it.election).map(|it| it.entry);
        let has_followed = |it: &LogEntry| matches!(it.fact, LogFact::Follows(_));
        self.logs[vote.log].between(vote.entry.at, vote.entry.at + 25).iter().any(has_followed)
            || earlier.any(|it| {
                let is_same = matches!(it.fact, LogFact::ElectionStarted(other) | LogFact::Vote { epoch: other, .. } if other == epoch);
                is_same && it.at < vote.entry.at - 900
            })
    }

    /// Returns a line that shows that the candidate in `sign` became a master.
    fn is_promotion(&self, sign: Sign<'l>, candidate: NodeId) -> Option<Sign<'l>> {
        let at = sign.entry.at;
        match sign.entry.fact {
            LogFact::FailedOver { .. } => Some(sign),
            LogFact::Vote { .. } => self.logs.iter().enumerate().find_map(|(log, lines)| {
                let later = lines.between(at, at + DETECTION_MAX).iter();
                let mut later = later.filter(|it| {
                    it.fact == LogFact::Follows(candidate)
                        || (log == sign.log && it.fact == LogFact::StateOk && it.at < at + 500)
                });
                later.next().map(|entry| Sign { log, entry })
            }),
            _ => None,
        }
    }
}
