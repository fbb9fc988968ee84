//! Checks votes, quorums and the epochs of election winners (§8.2, §8.4, §8.6).

use std::collections::{BTreeMap, BTreeSet};

use crate::invariants::messages::ViolationKind;
use crate::invariants::per_node::PerNode;
use crate::invariants::safety::EventContext;
use crate::invariants::{Invariant, Report};
use crate::network::NodeNo;
use crate::world::observe::RecordPayload;
use sim_core::{NodeIx, Time, majority};
use sim_node::{Epoch, Notice, PromotionBasis};

#[derive(Debug, Clone, Default)]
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
    /// Tracks elections and votes, and checks each promotion against them.
    pub(super) fn record(&mut self, ctx: &EventContext<'_>, report: &mut Report) {
        let at = ctx.record.at;
        match ctx.record.payload {
            RecordPayload::Started { node, .. } => *self.started.of(node) = at,
            RecordPayload::Notice { node, notice } => match notice {
                Notice::Election { epoch, .. } => {
                    let quorum = ctx.quorum(node);
                    *self.elections.of(node) = LastElection { at, epoch, quorum, has_won: false };
                }
                Notice::VoteReceived { from, epoch, .. } => {
                    self.check_vote(ctx, report, node, from, epoch);
                }
                Notice::ConfigEpoch { node: of, .. } if ctx.view(node).id() == Some(of) => {
                    self.bumped.insert(of, at);
                }
                Notice::Promoted { old_master, epoch, basis } => {
                    let is_legitimate = match basis {
                        PromotionBasis::Votes { from, .. } => {
                            self.check_winner(ctx, report, node, ctx.ids.group(from))
                        }
                        // CLUSTER FAILOVER TAKEOVER needs no votes.
                        PromotionBasis::Takeover => true,
                    };
                    if is_legitimate {
                        self.check_epoch(ctx, report, node, old_master, epoch, basis);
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
        voter_id: NodeIx,
        epoch: Epoch,
    ) {
        report.checked(Invariant::OneVotePerEpoch);
        let earlier_vote = self.votes.insert((voter_id, epoch), (replica, ctx.record.at));
        let Some((_, voted_at)) = earlier_vote else { return };

        let voter = ctx.state.view.named(voter_id);
        let has_restarted = voter.is_some_and(|voter| self.started.get(voter) > voted_at);
        let kind = if has_restarted {
            ViolationKind::VoteLostInRestart
        } else {
            ViolationKind::VotedTwice
        };
        report.add_violation(kind, ctx.record, Vec::from_iter(voter));
    }

    /// Records an election win, and reports it unless the winner has a quorum in this epoch and no
    /// rival (§8.2.9). Returns true if the win is legitimate.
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
        let had_already_won = election.has_won;
        self.elections.of(winner).has_won = true;
        let previous_winner = self.winners.insert(election.epoch, winner);

        if previous_winner == Some(winner) {
            let kind = if had_already_won {
                ViolationKind::WonWithoutNewVoteRequest
            } else {
                ViolationKind::WonTwiceInEpoch
            };
            report.add_violation(kind, ctx.record, vec![winner]);
            return false;
        }

        let mut is_legitimate = true;
        if let Some(kind) = self.quorum_violation(ctx, winner, election, voters) {
            report.add_violation(kind, ctx.record, vec![winner]);
            is_legitimate = false;
        }
        if let Some(rival) = previous_winner {
            let has_rival_voted = ctx.view(rival).id().is_some_and(|id| voters.contains(&id));
            let kind = if has_rival_voted {
                ViolationKind::WinnerVotedForRival
            } else {
                ViolationKind::TwoWinners
            };
            report.add_violation(kind, ctx.record, vec![rival, winner]);
            is_legitimate = false;
        }
        is_legitimate
    }

    /// Returns the reason why a winner lacks a quorum of valid votes, or `None` if it has one.
    fn quorum_violation(
        &self,
        ctx: &EventContext<'_>,
        winner: NodeNo,
        election: LastElection,
        voters: &[NodeIx],
    ) -> Option<ViolationKind> {
        // The number of masters may have changed during the election. Either quorum is enough.
        let quorum = election.quorum.min(ctx.quorum(winner));
        let voters: BTreeSet<NodeIx> = voters.iter().copied().collect();
        let valid_votes = voters
            .iter()
            .filter(|&&voter| self.has_voted_for(voter, winner, election.epoch))
            .count();
        if valid_votes >= quorum {
            return None;
        }

        // Find the mistake that made the winner see a quorum.
        if voters.len() >= quorum {
            Some(ViolationKind::StaleVotesCounted)
        } else if voters.len() >= majority(ctx.view(winner).voters().len()) {
            Some(ViolationKind::ElectedWithStaleMasterSet)
        } else {
            Some(ViolationKind::ElectedByMinority)
        }
    }

    /// Returns true if `voter` has voted for `replica` in `epoch` or later. A vote carries the
    /// voter's current epoch, which may have advanced since the request (§5.10).
    fn has_voted_for(&self, voter: NodeIx, replica: NodeNo, epoch: Epoch) -> bool {
        let mut votes = self.votes.range((voter, epoch)..=(voter, Epoch(u64::MAX)));
        votes.any(|(_, &(recipient, _))| recipient == replica)
    }

    /// Checks that a new master's epoch exceeds that of every listed owner of its slots (§8.2.8).
    fn check_epoch(
        &self,
        ctx: &EventContext<'_>,
        report: &mut Report,
        winner: NodeNo,
        old_master: NodeIx,
        winner_epoch: Epoch,
        basis: PromotionBasis,
    ) {
        report.checked(Invariant::WinnerHasHighestEpoch);
        let is_elected = basis != PromotionBasis::Takeover;

        // The winner's view still lists the slots that it takes under the old master.
        let winner_slots = ctx.view(winner).slots();

        // Find the owner with the highest epoch that any node lists for those slots.
        let mut newest_owner = None;
        for (_, view) in ctx.state.view.nodes() {
            for run in view.slots().runs() {
                let is_taken_over = winner_slots
                    .within(run.first, run.last)
                    .any(|listed| listed.owner == old_master);
                if !is_taken_over {
                    continue;
                }

                // A master that imports a slot during the election rightly keeps it (§5.8.3).
                let owner_epoch = view.config_epoch_of(run.owner);
                let is_importer = is_elected
                    && run.owner != old_master
                    && owner_epoch > winner_epoch
                    && self.has_bumped_during_election(run.owner, winner);
                if !is_importer {
                    newest_owner = newest_owner.max(Some((owner_epoch, run.owner)));
                }
            }
        }

        let Some((owner_epoch, owner)) = newest_owner else { return };
        if winner_epoch > owner_epoch {
            return;
        }
        let kind = match (is_elected, owner == old_master) {
            (true, true) => ViolationKind::WinnerEpochNotAboveMaster,
            (true, false) => ViolationKind::WinnerEpochNotAboveOwner,
            (false, true) => ViolationKind::TakeoverEpochNotAboveMaster,
            (false, false) => ViolationKind::TakeoverEpochNotAboveOwner,
        };
        report.add_violation(kind, ctx.record, vec![winner]);
    }

    /// Returns true if `master` has changed its config epoch since `replica` requested votes.
    fn has_bumped_during_election(&self, master: NodeIx, replica: NodeNo) -> bool {
        let requested_at = self.elections.get(replica).at;
        self.bumped.get(&master).is_some_and(|&bumped_at| bumped_at >= requested_at)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invariants::safety::mock_cluster::{MockCluster, slots_moved_notice};
    use sim_core::{Millis, Span};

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
        let basis = PromotionBasis::Votes { from: mock.group(voters), needed: 2 };
        mock.emit(
            replica,
            [Notice::Promoted { old_master: NodeIx(replica - 3), epoch: Epoch(epoch), basis }],
        );
    }

    fn elect(mock: &mut MockCluster, replica: u32, epoch: u64, voters: &[u32]) {
        request(mock, replica, epoch);
        for &by in voters {
            vote(mock, by, replica, epoch);
        }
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
        mock.emit(3, [slots_moved_notice(1, None), slots_moved_notice(2, None)]);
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
            let epoch = Notice::ConfigEpoch { node: NodeIx(owner), epoch: Epoch(listed_epoch) };
            mock.emit(2, [epoch]);
            mock.emit(2, (owner == 1).then(|| slots_moved_notice(0, Some(1))));
            elect(&mut mock, 3, 8, &[1, 2]);
            assert_eq!(mock.violations(), Vec::from_iter(expected));
        }
    }

    #[test]
    fn slot_may_get_a_newer_owner_during_an_election() {
        let mut mock = MockCluster::new();
        request(&mut mock, 3, 8);
        mock.emit(
            1,
            [
                Notice::ConfigEpoch { node: NodeIx(1), epoch: Epoch(9) },
                slots_moved_notice(0, Some(1)),
            ],
        );
        for by in [1, 2] {
            vote(&mut mock, by, 3, 8);
        }
        win(&mut mock, 3, 8, &[1, 2]);
        assert_eq!(mock.violations(), [""; 0]);
    }
}
