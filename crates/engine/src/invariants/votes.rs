//! Elections: which master votes for which replica, which one wins, and with which epoch (§8.2, §8.4, §8.6).

use std::collections::{BTreeMap, BTreeSet};

use crate::invariants::per_node::PerNode;
use crate::invariants::{EventContext, Invariant, InvariantCheck, Report};
use crate::network::NodeNo;
use crate::world::observe::RecordPayload;
use sim_node::effect::notice::{Notice, PromotionBasis};
use sim_node::wire::packet::Epoch;
use sim_store::id::{GroupIx, NodeIx};
use sim_store::rules::majority;
use sim_store::slot::owners::OwnedRun;
use sim_store::time::Time;

/// All votes that have arrived, and all winners.
///
/// A vote counts when it arrives: one that a master has decided on and did not live to send was never
/// given, and it may vote again.
#[derive(Debug, Default)]
pub(super) struct Votes {
    /// Which replica has got the vote of a master in an epoch, and when.
    votes: BTreeMap<(NodeIx, Epoch), (NodeNo, Time)>,
    /// How a replica has last asked for votes.
    last_request: PerNode<LastRequest>,
    /// The winner of the election of each epoch, and whether it had the votes of most masters.
    winners: BTreeMap<Epoch, (NodeNo, bool)>,
    /// The masters that took their epoch without votes, as they were told to take over.
    unelected: BTreeSet<NodeIx>,
    /// By node, when it has last taken an epoch of its own.
    renewed: BTreeMap<NodeIx, Time>,
    /// When a process was started.
    started: PerNode<Time>,
}

/// How a replica has last asked for votes.
#[derive(Debug, Clone, Copy, Default)]
struct LastRequest {
    at: Time,
    epoch: Epoch,
    /// Whether it has won since.
    has_won: bool,
}

impl InvariantCheck for Votes {
    fn record(&mut self, ctx: &EventContext<'_>, report: &mut Report) {
        match ctx.record.what {
            RecordPayload::Started { node, .. } => *self.started.of(node) = ctx.record.at,
            RecordPayload::Notice { node, notice } => match notice {
                Notice::Election { epoch, .. } => {
                    let at = ctx.record.at;
                    *self.last_request.of(node) = LastRequest { at, epoch, has_won: false };
                }
                Notice::VoteReceived { from, epoch, .. } => {
                    self.vote(ctx, report, node, (from, epoch));
                }
                Notice::ConfigEpoch { of, .. } if ctx.view.node(node).name() == Some(of) => {
                    self.renewed.insert(of, ctx.record.at);
                }
                Notice::Promoted { over, epoch, by } => {
                    let is_elected = match by {
                        PromotionBasis::Votes { from, .. } => self.elected(ctx, report, node, from),
                        PromotionBasis::Nobody => true,
                    };
                    if is_elected {
                        self.is_newest(ctx, report, node, (over, epoch), by);
                    }
                    if let Some(name) = ctx.view.node(node).name() {
                        match by {
                            PromotionBasis::Nobody => self.unelected.insert(name),
                            PromotionBasis::Votes { .. } => self.unelected.remove(&name),
                        };
                    }
                }
                _ => {}
            },
            _ => {}
        }
    }
}

impl Votes {
    /// A master has one vote in an epoch (§8.4.3).
    fn vote(
        &mut self,
        ctx: &EventContext<'_>,
        report: &mut Report,
        replica: NodeNo,
        vote: (NodeIx, Epoch),
    ) {
        report.checked(Invariant::OneVotePerEpoch);
        let Some((_, first)) = self.votes.insert(vote, (replica, ctx.record.at)) else { return };
        let voter = ctx.view.named(vote.0);
        let has_forgotten = voter.is_some_and(|voter| *self.started.of(voter) > first);
        let reason = match has_forgotten {
            true => "vote-lost-in-restart",
            false => "voted-twice",
        };
        report.add_violation(Invariant::OneVotePerEpoch, reason, ctx.record, Vec::from_iter(voter));
    }

    /// The winner has the votes of a majority, all of this epoch, and is the only one (§8.2.9). Says
    /// whether that is so.
    fn elected(
        &mut self,
        ctx: &EventContext<'_>,
        report: &mut Report,
        winner: NodeNo,
        from: GroupIx,
    ) -> bool {
        let last_request = *self.last_request.of(winner);
        self.last_request.of(winner).has_won = true;
        let epoch = last_request.epoch;
        report.checked(Invariant::ElectedByMajority);
        report.checked(Invariant::OneWinnerPerEpoch);
        let quorum_violation =
            self.quorum_violation(ctx, winner, last_request, ctx.ids.group(from));
        let first = self.winners.insert(epoch, (winner, quorum_violation.is_none()));
        let again =
            first.filter(|&(first, _)| first == winner).map(|_| match last_request.has_won {
                // The record of an election that is won is never cleared (15.11).
                true => "won-again-without-request",
                false => "won-twice-in-epoch",
            });
        if let Some(reason) = again.or(quorum_violation) {
            report.add_violation(Invariant::ElectedByMajority, reason, ctx.record, vec![winner]);
        }
        let other_winner = first.filter(|&(first, _)| first != winner);
        if let Some((other_winner, had_majority)) = other_winner {
            let name = ctx.view.node(other_winner).name();
            let has_voted = name.is_some_and(|name| ctx.ids.group(from).contains(&name));
            let reason = match had_majority && quorum_violation.is_none() {
                true if has_voted => "winner-voted-for-rival",
                true => "two-winners",
                false => "two-winners-one-by-minority",
            };
            report.add_violation(
                Invariant::OneWinnerPerEpoch,
                reason,
                ctx.record,
                vec![other_winner, winner],
            );
        }
        again.is_none() && quorum_violation.is_none() && other_winner.is_none()
    }

    /// What is wrong with the votes that were counted, if they are no majority of the masters that there are.
    fn quorum_violation(
        &self,
        ctx: &EventContext<'_>,
        winner: NodeNo,
        last_request: LastRequest,
        counted: &[NodeIx],
    ) -> Option<&'static str> {
        let mut counted = counted.to_vec();
        counted.sort_unstable();
        counted.dedup();
        let is_own_majority = counted.len() >= majority(ctx.view.node(winner).voters().len());
        // A master may have been replaced since it voted.
        let is_majority = |votes: &[NodeIx]| {
            ctx.electorate.was_majority(ctx.view, winner, last_request.at, votes)
        };
        // A voter may have learnt of a later epoch before its vote left (§5.10).
        let is_for_this = |voter: &NodeIx| {
            let mut votes =
                self.votes.range((*voter, last_request.epoch)..=(*voter, Epoch(u64::MAX)));
            votes.any(|(_, &(replica, _))| replica == winner)
        };
        let current: Vec<NodeIx> = counted.iter().copied().filter(is_for_this).collect();
        if is_majority(&current) {
            return None;
        }
        Some(if is_majority(&counted) {
            "stale-votes-counted"
        } else if is_own_majority {
            "elected-with-stale-master-set"
        } else {
            "elected-by-minority"
        })
    }

    /// A node that takes the place of a master has a greater epoch than any owner of its slots in the view of any node
    /// (§8.2.8, §8.4.6).
    fn is_newest(
        &mut self,
        ctx: &EventContext<'_>,
        report: &mut Report,
        winner: NodeNo,
        (over, epoch): (NodeIx, Epoch),
        by: PromotionBasis,
    ) {
        report.checked(Invariant::WinnerIsNewest);
        let mut taken = ctx.view.node(winner).slots().runs().to_vec();
        taken.retain(|run| run.owner == over);
        let is_taken = |run: &&OwnedRun<NodeIx>| {
            taken.iter().any(|taken| taken.first <= run.last && run.first <= taken.last)
        };
        // The masters cannot know it when they vote, if another one gets a slot only then. It has the greater epoch, so the
        // slot stays with it (§5.8.3).
        let requested_at = self.last_request.of(winner).at;
        let is_later = |&(owner_epoch, owner): &(Epoch, NodeIx)| {
            let is_new = self.renewed.get(&owner).is_some_and(|&at| at >= requested_at);
            by != PromotionBasis::Nobody && owner != over && owner_epoch > epoch && is_new
        };
        let owners = ctx.view.nodes().flat_map(|(_, node_view)| {
            let owners = node_view.slots().runs().iter().filter(is_taken).map(|run| run.owner);
            owners.map(|owner| (node_view.config_epoch_of(owner), owner))
        });
        let owners = owners.filter(|owner| !is_later(owner));
        let Some((greatest, owner)) = owners.max().filter(|&(greatest, _)| greatest >= epoch)
        else {
            return;
        };
        // A replica may have missed that its master was replaced and has taken over again, if one of the two asks no other node.
        let has_missed = (by == PromotionBasis::Nobody || self.unelected.contains(&owner))
            && ctx.view.node(winner).config_epoch_of(over) != greatest;
        let is_same = owner == over && !has_missed;
        let reason = match (by, is_same) {
            (PromotionBasis::Nobody, true) => "takeover-not-above-master",
            (PromotionBasis::Nobody, false) => "takeover-not-above-owner",
            (PromotionBasis::Votes { .. }, true) => "winner-not-above-master",
            (PromotionBasis::Votes { .. }, false) if self.unelected.contains(&owner) => {
                "winner-not-above-takeover"
            }
            (PromotionBasis::Votes { .. }, false) => "winner-not-above-owner",
        };
        report.add_violation(Invariant::WinnerIsNewest, reason, ctx.record, vec![winner]);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invariants::mock_cluster::{MockCluster, moved};
    use crate::world::Fault;
    use sim_node::effect::notice::NodeRole;
    use sim_store::time::{Millis, Span};

    /// A replica asks for votes.
    fn ask(mock: &mut MockCluster, replica: u32, epoch: u64) {
        let (epoch, delay) = (Epoch(epoch), Millis(700));
        mock.emit(replica, Notice::Election { epoch, rank: 0, delay, offset: 0 });
        mock.save(replica, Span::ZERO);
    }

    fn vote(mock: &mut MockCluster, by: u32, to: u32, epoch: u64) {
        let (from, epoch) = (NodeIx(by), Epoch(epoch));
        mock.emit(by, Notice::Vote { to: NodeIx(to), epoch });
        mock.save(by, Span::ZERO);
        mock.emit(to, Notice::VoteReceived { from, epoch, votes: 1, needed: 2 });
    }

    /// A replica takes the place of its master, and these votes were counted for it.
    fn win(mock: &mut MockCluster, replica: u32, epoch: u64, votes: &[u32]) {
        let by = PromotionBasis::Votes { from: mock.group(votes), needed: 2 };
        let (over, epoch) = (NodeIx(replica - 3), Epoch(epoch));
        mock.emit(replica, Notice::Promoted { over, epoch, by });
    }

    #[test]
    fn second_vote_in_an_epoch_is_a_violation() {
        for (epoch, restarts, expected) in [
            (8, false, None),
            (8, true, None),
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
            let expected = expected.map(|reason| (Invariant::OneVotePerEpoch, reason));
            assert_eq!(mock.violations(), Vec::from_iter(expected));
            assert_eq!(mock.count(Invariant::OneVotePerEpoch), 2);
        }
    }

    #[test]
    fn winner_needs_a_majority_of_current_votes() {
        let few = "elected-by-minority";
        let old = "stale-votes-counted";
        // The epochs in which the other two masters have voted, and whose votes were counted.
        for (epochs, counted, expected) in [
            ([8, 8], &[1, 2][..], None),
            ([8, 8], &[1], Some(few)),
            ([8, 8], &[1, 1], Some(few)),
            ([7, 8], &[1, 2], Some(old)),
        ] {
            let mut mock = MockCluster::new();
            vote(&mut mock, 1, 3, epochs[0]);
            ask(&mut mock, 3, 8);
            vote(&mut mock, 2, 3, epochs[1]);
            win(&mut mock, 3, 8, counted);
            let expected = expected.map(|reason| (Invariant::ElectedByMajority, reason));
            assert_eq!(mock.violations(), Vec::from_iter(expected), "{epochs:?} {counted:?}");
            assert_eq!(mock.count(Invariant::ElectedByMajority), 1);
        }
    }

    #[test]
    fn master_votes_until_takeover_propagates() {
        let few = "elected-with-stale-master-set";
        for (is_cut, expected) in [(true, None), (false, Some(few))] {
            let mut mock = MockCluster::new();
            if is_cut {
                mock.fault(&Fault::Partition(vec![vec![NodeNo(4), NodeNo(5)]]));
            }
            // Replica 4 takes the place of master 1, and no other node hears of it.
            let (of, epoch) = (NodeIx(4), Epoch(7));
            let promoted = Notice::Promoted { over: NodeIx(1), epoch, by: PromotionBasis::Nobody };
            let role = Notice::Role { of, role: NodeRole::Master };
            let slots = moved(1, Some(4));
            mock.emit_batch(4, [promoted, role, Notice::ConfigEpoch { of, epoch }, slots]);
            mock.advance(Span::secs(5));
            ask(&mut mock, 3, 8);
            vote(&mut mock, 1, 3, 8);
            vote(&mut mock, 2, 3, 8);
            win(&mut mock, 3, 8, &[1, 2]);
            assert_eq!(mock.reasons(Invariant::ElectedByMajority), Vec::from_iter(expected));
        }
    }

    #[test]
    fn election_has_one_winner() {
        let mut mock = MockCluster::new();
        for (replica, epoch) in [(3, 8), (4, 9)] {
            ask(&mut mock, replica, epoch);
            vote(&mut mock, 1, replica, epoch);
            vote(&mut mock, 2, replica, epoch);
            win(&mut mock, replica, epoch, &[1, 2]);
        }
        assert_eq!(mock.violations(), []);
        assert_eq!(mock.count(Invariant::OneWinnerPerEpoch), 2);

        win(&mut mock, 4, 9, &[1, 2]);
        let again = (Invariant::ElectedByMajority, "won-again-without-request");
        assert_eq!(mock.violations(), [again]);
    }

    #[test]
    fn two_replicas_win_in_one_epoch_if_a_winner_votes_or_a_minority_is_enough() {
        let few = (Invariant::ElectedByMajority, "elected-by-minority");
        let one_way = |reason| (Invariant::OneWinnerPerEpoch, reason);
        for (voters, expected) in [
            (&[3, 2][..], vec![one_way("winner-voted-for-rival")]),
            (&[2], vec![few, one_way("two-winners-one-by-minority")]),
        ] {
            let mut mock = MockCluster::new();
            for (replica, voters) in [(3, &[0, 1][..]), (4, voters)] {
                ask(&mut mock, replica, 9);
                voters.iter().for_each(|&by| vote(&mut mock, by, replica, 9));
                win(&mut mock, replica, 9, voters);
                let (of, epoch) = (NodeIx(replica), Epoch(9));
                let master = Notice::Role { of, role: NodeRole::Master };
                let slots = moved(replica - 3, Some(replica));
                mock.emit_batch(replica, [master, Notice::ConfigEpoch { of, epoch }, slots]);
            }
            let mut broken = mock.violations();
            broken.retain(|(invariant, _)| *invariant != Invariant::SavedBeforeSaid);
            assert_eq!(broken, expected);
        }
    }

    #[test]
    fn winning_an_epoch_twice_is_a_violation() {
        let mut mock = MockCluster::new();
        for _ in 0..2 {
            ask(&mut mock, 3, 9);
            win(&mut mock, 3, 9, &[1, 2]);
        }
        let ways = mock.reasons(Invariant::ElectedByMajority);
        assert_eq!(ways.last(), Some(&"won-twice-in-epoch"));
    }

    #[test]
    fn a_new_master_has_a_greater_epoch_than_any_owner_of_its_slots() {
        let master = "winner-not-above-master";
        let other = "winner-not-above-owner";
        let missed = "takeover-not-above-owner";
        let by_order = "takeover-not-above-master";
        // Node 2 knows an epoch of the owner. The replica has heard of it only in the last case.
        for (owner, known, is_takeover, has_heard, expected) in [
            (0, 7, false, false, None),
            (0, 8, false, false, Some(master)),
            (1, 7, false, false, None),
            (1, 8, false, false, Some(other)),
            (0, 7, true, false, None),
            (0, 8, true, false, Some(missed)),
            (0, 8, true, true, Some(by_order)),
        ] {
            let mut mock = MockCluster::new();
            let epoch = Notice::ConfigEpoch { of: NodeIx(owner), epoch: Epoch(known) };
            mock.emit_batch(2, [epoch, moved(0, Some(owner))]);
            if has_heard {
                mock.emit(3, epoch);
            }
            if is_takeover {
                let (over, epoch) = (NodeIx(0), Epoch(8));
                mock.emit(3, Notice::Promoted { over, epoch, by: PromotionBasis::Nobody });
            } else {
                ask(&mut mock, 3, 8);
                vote(&mut mock, 1, 3, 8);
                vote(&mut mock, 2, 3, 8);
                win(&mut mock, 3, 8, &[1, 2]);
            }
            assert_eq!(mock.reasons(Invariant::WinnerIsNewest), Vec::from_iter(expected));
            assert_eq!(mock.count(Invariant::WinnerIsNewest), 1);
        }
    }

    #[test]
    fn a_slot_may_get_a_newer_owner_while_the_masters_vote() {
        let other = "winner-not-above-owner";
        // The epoch that master 1 takes with the slot, and whether the replica has asked by then.
        for (epoch, has_asked, expected) in
            [(9, true, None), (8, true, Some(other)), (9, false, Some(other))]
        {
            let mut mock = MockCluster::new();
            let import = |mock: &mut MockCluster| {
                let epoch = Notice::ConfigEpoch { of: NodeIx(1), epoch: Epoch(epoch) };
                mock.emit_batch(1, [epoch, moved(0, Some(1))]);
            };
            if has_asked {
                ask(&mut mock, 3, 8);
                import(&mut mock);
            } else {
                import(&mut mock);
                mock.advance(Span::secs(1));
                ask(&mut mock, 3, 8);
            }
            vote(&mut mock, 1, 3, 8);
            vote(&mut mock, 2, 3, 8);
            win(&mut mock, 3, 8, &[1, 2]);
            assert_eq!(mock.reasons(Invariant::WinnerIsNewest), Vec::from_iter(expected));
        }
    }
}
