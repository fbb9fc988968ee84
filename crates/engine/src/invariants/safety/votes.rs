//! Checks votes, quorums and the epochs of election winners (§8.2, §8.4, §8.6).

use std::collections::{BTreeMap, BTreeSet};

use crate::invariants::messages::ViolationKind;
use crate::invariants::per_node::PerNode;
use crate::invariants::safety::EventContext;
use crate::invariants::{Invariant, Report};
use crate::network::NodeNo;
use crate::world::observe::RecordPayload;
use sim_node::effect::notice::{Notice, PromotionBasis};
use sim_node::wire::packet::Epoch;
use sim_store::id::NodeIx;
use sim_store::rules::majority;
use sim_store::slot::owners::OwnedRun;
use sim_store::time::Time;

#[derive(Debug, Default)]
pub(super) struct VoteChecks {
    /// The recipient and arrival time of each master's vote in each epoch. A vote that was never
    /// delivered does not count, so a master that crashed before sending it may vote again.
    votes: BTreeMap<(NodeIx, Epoch), (NodeNo, Time)>,
    elections: PerNode<LastElection>,
    winners: BTreeMap<Epoch, NodeNo>,
    /// The last time at which each node changed its own config epoch.
    bumped: BTreeMap<NodeIx, Time>,
    started: PerNode<Time>,
}

#[derive(Debug, Clone, Copy, Default)]
struct LastElection {
    at: Time,
    epoch: Epoch,
    /// The quorum when the votes were requested.
    quorum: usize,
    has_won: bool,
}

impl VoteChecks {
    pub(super) fn record(&mut self, ctx: &EventContext<'_>, report: &mut Report) {
        let at = ctx.record.at;
        match ctx.record.what {
            RecordPayload::Started { node, .. } => *self.started.of(node) = at,
            RecordPayload::Notice { node, notice } => match notice {
                Notice::Election { epoch, .. } => {
                    let quorum = ctx.quorum(node);
                    *self.elections.of(node) = LastElection { at, epoch, quorum, has_won: false };
                }
                Notice::VoteReceived { from, epoch, .. } => {
                    self.check_vote(ctx, report, node, (from, epoch))
                }
                Notice::ConfigEpoch { of, .. } if ctx.view(node).name() == Some(of) => {
                    self.bumped.insert(of, at);
                }
                Notice::Promoted { over, epoch, by } => {
                    let is_legitimate = match by {
                        PromotionBasis::Votes { from, .. } => {
                            self.check_winner(ctx, report, node, ctx.ids.group(from))
                        }
                        PromotionBasis::Nobody => true,
                    };
                    if is_legitimate {
                        self.check_epoch(ctx, report, node, (over, epoch), by);
                    }
                }
                _ => {}
            },
            _ => {}
        }
    }

    /// Checks that a master votes once per epoch (§8.4.3).
    fn check_vote(
        &mut self,
        ctx: &EventContext<'_>,
        report: &mut Report,
        replica: NodeNo,
        vote: (NodeIx, Epoch),
    ) {
        report.checked(Invariant::OneVotePerEpoch);
        let Some((_, first)) = self.votes.insert(vote, (replica, ctx.record.at)) else { return };
        let voter = ctx.state.view.named(vote.0);
        let has_restarted = voter.is_some_and(|voter| self.started.get(voter) > first);
        let kind = if has_restarted {
            ViolationKind::VoteLostInRestart
        } else {
            ViolationKind::VotedTwice
        };
        report.add_violation(kind, ctx.record, Vec::from_iter(voter));
    }

    /// Checks that a winner has a quorum in this epoch and no rival (§8.2.9). Returns true if so.
    fn check_winner(
        &mut self,
        ctx: &EventContext<'_>,
        report: &mut Report,
        winner: NodeNo,
        voters: &[NodeIx],
    ) -> bool {
        report.checked(Invariant::ElectedByMajority);
        report.checked(Invariant::OneWinnerPerEpoch);
        let election = self.elections.get(winner);
        self.elections.of(winner).has_won = true;
        let previous = self.winners.insert(election.epoch, winner);
        let problem = match previous == Some(winner) {
            true if election.has_won => Some(ViolationKind::WonAgainWithoutRequest),
            true => Some(ViolationKind::WonTwiceInEpoch),
            false => self.quorum_violation(ctx, winner, election, voters),
        };
        if let Some(kind) = problem {
            report.add_violation(kind, ctx.record, vec![winner]);
        }
        let rival = previous.filter(|&it| it != winner);
        if let Some(rival) = rival {
            let has_voted = ctx.view(rival).name().is_some_and(|id| voters.contains(&id));
            let kind = if has_voted {
                ViolationKind::WinnerVotedForRival
            } else {
                ViolationKind::TwoWinners
            };
            report.add_violation(kind, ctx.record, vec![rival, winner]);
        }
        problem.is_none() && rival.is_none()
    }

    fn quorum_violation(
        &self,
        ctx: &EventContext<'_>,
        winner: NodeNo,
        election: LastElection,
        voters: &[NodeIx],
    ) -> Option<ViolationKind> {
        let quorum = election.quorum.min(ctx.quorum(winner));
        let voters: BTreeSet<NodeIx> = voters.iter().copied().collect();
        // A vote carries the voter's current epoch, which may have advanced since (§5.10).
        let is_current = |&&voter: &&NodeIx| {
            let mut votes = self.votes.range((voter, election.epoch)..=(voter, Epoch(u64::MAX)));
            votes.any(|(_, &(replica, _))| replica == winner)
        };
        if voters.iter().filter(is_current).count() >= quorum {
            None
        } else if voters.len() >= quorum {
            Some(ViolationKind::StaleVotesCounted)
        } else if voters.len() >= majority(ctx.view(winner).voters().len()) {
            Some(ViolationKind::ElectedWithStaleMasterSet)
        } else {
            Some(ViolationKind::ElectedByMinority)
        }
    }

    /// Checks that a new master's epoch exceeds that of every listed owner of its slots (§8.2.8).
    fn check_epoch(
        &self,
        ctx: &EventContext<'_>,
        report: &mut Report,
        winner: NodeNo,
        (over, epoch): (NodeIx, Epoch),
        by: PromotionBasis,
    ) {
        report.checked(Invariant::WinnerIsNewest);
        let is_elected = by != PromotionBasis::Nobody;
        let taken = || ctx.view(winner).slots().runs().iter().filter(|run| run.owner == over);
        let is_taken = |run: &&OwnedRun<NodeIx>| {
            taken().any(|it| it.first <= run.last && run.first <= it.last)
        };
        let owners = ctx.state.view.nodes().flat_map(|(_, view)| {
            view.slots()
                .runs()
                .iter()
                .filter(is_taken)
                .map(|run| (view.config_epoch_of(run.owner), run.owner))
        });
        // A master that imports one of the slots during the election rightly keeps it (§5.8.3).
        let is_importer = |&(its_epoch, owner): &(Epoch, NodeIx)| {
            let is_recent = self.bumped.get(&owner) >= Some(&self.elections.get(winner).at);
            is_elected && owner != over && its_epoch > epoch && is_recent
        };
        let newest = owners.filter(|it| !is_importer(it)).max();
        let Some((_, owner)) = newest.filter(|it| it.0 >= epoch) else { return };
        let kind = match (is_elected, owner == over) {
            (true, true) => ViolationKind::WinnerNotAboveMaster,
            (true, false) => ViolationKind::WinnerNotAboveOwner,
            (false, true) => ViolationKind::TakeoverNotAboveMaster,
            (false, false) => ViolationKind::TakeoverNotAboveOwner,
        };
        report.add_violation(kind, ctx.record, vec![winner]);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invariants::safety::mock_cluster::{MockCluster, moved};
    use sim_store::time::{Millis, Span};

    fn request(mock: &mut MockCluster, replica: u32, epoch: u64) {
        let (epoch, delay) = (Epoch(epoch), Millis(700));
        mock.emit(replica, [Notice::Election { epoch, rank: 0, delay, offset: 0 }]);
        mock.save(replica, Span::ZERO);
    }

    fn vote(mock: &mut MockCluster, by: u32, to: u32, epoch: u64) {
        let (from, epoch) = (NodeIx(by), Epoch(epoch));
        mock.emit(by, [Notice::Vote { to: NodeIx(to), epoch }]);
        mock.save(by, Span::ZERO);
        mock.emit(to, [Notice::VoteReceived { from, epoch, votes: 1, needed: 2 }]);
    }

    fn win(mock: &mut MockCluster, replica: u32, epoch: u64, voters: &[u32]) {
        let by = PromotionBasis::Votes { from: mock.group(voters), needed: 2 };
        mock.emit(
            replica,
            [Notice::Promoted { over: NodeIx(replica - 3), epoch: Epoch(epoch), by }],
        );
    }

    fn elect(mock: &mut MockCluster, replica: u32, epoch: u64, voters: &[u32]) {
        request(mock, replica, epoch);
        voters.iter().for_each(|&by| vote(mock, by, replica, epoch));
        win(mock, replica, epoch, voters);
    }

    #[test]
    fn second_vote_in_an_epoch_is_a_violation() {
        for (epoch, restarts, expected) in [
            (8, false, None),
            (7, false, Some("voted-twice")),
            (7, true, Some("vote-lost-in-restart")),
        ] {
            let mut mock = MockCluster::new();
            vote(&mut mock, 1, 3, 7);
            if restarts {
                mock.advance(Span::secs(1));
                mock.start(1);
            }
            vote(&mut mock, 1, 5, epoch);
            assert_eq!(mock.violations(), Vec::from_iter(expected));
        }
    }

    #[test]
    fn winner_needs_a_majority_of_current_votes() {
        for (first_epoch, counted, expected) in [
            (8, &[1, 2][..], None),
            (8, &[1], Some("elected-by-minority")),
            (8, &[1, 1], Some("elected-by-minority")),
            (7, &[1, 2], Some("stale-votes-counted")),
        ] {
            let mut mock = MockCluster::new();
            vote(&mut mock, 1, 3, first_epoch);
            request(&mut mock, 3, 8);
            vote(&mut mock, 2, 3, 8);
            win(&mut mock, 3, 8, counted);
            assert_eq!(mock.violations(), Vec::from_iter(expected), "{first_epoch} {counted:?}");
        }
    }

    #[test]
    fn quorum_includes_masters_that_the_winner_has_lost_track_of() {
        let mut mock = MockCluster::new();
        mock.emit(3, [moved(1, None), moved(2, None)]);
        elect(&mut mock, 3, 8, &[0]);
        assert_eq!(mock.violations(), ["unassigned-while-owned", "elected-with-stale-master-set"]);
    }

    #[test]
    fn epoch_has_one_winner() {
        for (epoch, voters, expected) in
            [(9, [1, 2], None), (8, [3, 2], Some("winner-voted-for-rival"))]
        {
            let mut mock = MockCluster::new();
            elect(&mut mock, 3, 8, &[0, 1]);
            elect(&mut mock, 4, epoch, &voters);
            assert_eq!(mock.violations(), Vec::from_iter(expected));
        }
        let mut mock = MockCluster::new();
        elect(&mut mock, 3, 8, &[1, 2]);
        win(&mut mock, 3, 8, &[1, 2]);
        assert_eq!(mock.violations(), ["won-again-without-request"]);
    }

    #[test]
    fn winner_has_a_higher_epoch_than_every_owner_of_its_slots() {
        for (owner, listed_epoch, expected) in [
            (0, 7, None),
            (0, 8, Some("winner-not-above-master")),
            (1, 7, None),
            (1, 8, Some("winner-not-above-owner")),
        ] {
            let mut mock = MockCluster::new();
            let epoch = Notice::ConfigEpoch { of: NodeIx(owner), epoch: Epoch(listed_epoch) };
            mock.emit(2, [epoch]);
            mock.emit(2, (owner == 1).then(|| moved(0, Some(1))));
            elect(&mut mock, 3, 8, &[1, 2]);
            assert_eq!(mock.violations(), Vec::from_iter(expected));
        }
    }

    #[test]
    fn slot_may_get_a_newer_owner_during_an_election() {
        let mut mock = MockCluster::new();
        request(&mut mock, 3, 8);
        mock.emit(1, [Notice::ConfigEpoch { of: NodeIx(1), epoch: Epoch(9) }, moved(0, Some(1))]);
        [1, 2].into_iter().for_each(|by| vote(&mut mock, by, 3, 8));
        win(&mut mock, 3, 8, &[1, 2]);
        assert_eq!(mock.violations(), [""; 0]);
    }
}
