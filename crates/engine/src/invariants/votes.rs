//! Elections: which master votes for which replica, which one wins, and with which epoch (§8.2, §8.4, §8.6).

use std::collections::{BTreeMap, BTreeSet};

use crate::invariants::per_node::PerNode;
use crate::invariants::{Invariant, InvariantCheck, Report, Scene};
use crate::network::NodeNo;
use crate::world::observe::What;
use sim_node::effect::notice::{Mandate, Notice};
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
    asked: PerNode<LastRequest>,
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
    fn record(&mut self, scene: &Scene<'_>, report: &mut Report) {
        match scene.record.what {
            What::Started { node, .. } => *self.started.of(node) = scene.record.at,
            What::Notice { node, notice } => match notice {
                Notice::Election { epoch, .. } => {
                    let at = scene.record.at;
                    *self.asked.of(node) = LastRequest { at, epoch, has_won: false };
                }
                Notice::VoteReceived { from, epoch, .. } => {
                    self.vote(scene, report, node, (from, epoch));
                }
                Notice::ConfigEpoch { of, .. } if scene.view.node(node).name() == Some(of) => {
                    self.renewed.insert(of, scene.record.at);
                }
                Notice::Promoted { over, epoch, by } => {
                    let is_elected = match by {
                        Mandate::Votes { from, .. } => self.elected(scene, report, node, from),
                        Mandate::Nobody => true,
                    };
                    if is_elected {
                        self.is_newest(scene, report, node, (over, epoch), by);
                    }
                    if let Some(name) = scene.view.node(node).name() {
                        match by {
                            Mandate::Nobody => self.unelected.insert(name),
                            Mandate::Votes { .. } => self.unelected.remove(&name),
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
        scene: &Scene<'_>,
        report: &mut Report,
        replica: NodeNo,
        vote: (NodeIx, Epoch),
    ) {
        report.examined(Invariant::OneVotePerEpoch);
        let Some((_, first)) = self.votes.insert(vote, (replica, scene.record.at)) else { return };
        let voter = scene.view.named(vote.0);
        let has_forgotten = voter.is_some_and(|voter| *self.started.of(voter) > first);
        let way = match has_forgotten {
            true => "vote-lost-in-restart",
            false => "voted-twice",
        };
        report.broken(Invariant::OneVotePerEpoch, way, scene.record, Vec::from_iter(voter));
    }

    /// The winner has the votes of a majority, all of this epoch, and is the only one (§8.2.9). Says
    /// whether that is so.
    fn elected(
        &mut self,
        scene: &Scene<'_>,
        report: &mut Report,
        winner: NodeNo,
        from: GroupIx,
    ) -> bool {
        let asked = *self.asked.of(winner);
        self.asked.of(winner).has_won = true;
        let epoch = asked.epoch;
        report.examined(Invariant::ElectedByMajority);
        report.examined(Invariant::OneWinnerPerEpoch);
        let minority = self.minority(scene, winner, asked, scene.ids.group(from));
        let first = self.winners.insert(epoch, (winner, minority.is_none()));
        let again = first.filter(|&(first, _)| first == winner).map(|_| match asked.has_won {
            // The record of an election that is won is never cleared (15.11).
            true => "won-again-without-request",
            false => "won-twice-in-epoch",
        });
        if let Some(way) = again.or(minority) {
            report.broken(Invariant::ElectedByMajority, way, scene.record, vec![winner]);
        }
        let rival = first.filter(|&(first, _)| first != winner);
        if let Some((rival, had_majority)) = rival {
            let name = scene.view.node(rival).name();
            let has_voted = name.is_some_and(|name| scene.ids.group(from).contains(&name));
            let way = match had_majority && minority.is_none() {
                true if has_voted => "winner-voted-for-rival",
                true => "two-winners",
                false => "two-winners-one-by-minority",
            };
            report.broken(Invariant::OneWinnerPerEpoch, way, scene.record, vec![rival, winner]);
        }
        again.is_none() && minority.is_none() && rival.is_none()
    }

    /// What is wrong with the votes that were counted, if they are no majority of the masters that there are.
    fn minority(
        &self,
        scene: &Scene<'_>,
        winner: NodeNo,
        asked: LastRequest,
        counted: &[NodeIx],
    ) -> Option<&'static str> {
        let mut counted = counted.to_vec();
        counted.sort_unstable();
        counted.dedup();
        let is_own_majority = counted.len() >= majority(scene.view.node(winner).voters().len());
        // A master may have been replaced since it voted.
        let are_most =
            |votes: &[NodeIx]| scene.electorate.were_most(scene.view, winner, asked.at, votes);
        // A voter may have learnt of a later epoch before its vote left (§5.10).
        let is_for_this = |voter: &NodeIx| {
            let mut votes = self.votes.range((*voter, asked.epoch)..=(*voter, Epoch(u64::MAX)));
            votes.any(|(_, &(replica, _))| replica == winner)
        };
        let current: Vec<NodeIx> = counted.iter().copied().filter(is_for_this).collect();
        if are_most(&current) {
            return None;
        }
        Some(if are_most(&counted) {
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
        scene: &Scene<'_>,
        report: &mut Report,
        winner: NodeNo,
        (over, epoch): (NodeIx, Epoch),
        by: Mandate,
    ) {
        report.examined(Invariant::WinnerIsNewest);
        let mut taken = scene.view.node(winner).slots().runs().to_vec();
        taken.retain(|run| run.owner == over);
        let is_taken = |run: &&OwnedRun<NodeIx>| {
            taken.iter().any(|taken| taken.first <= run.last && run.first <= taken.last)
        };
        // The masters cannot know it when they vote, if another one gets a slot only then. It has the greater epoch, so the
        // slot stays with it (§5.8.3).
        let asked = self.asked.of(winner).at;
        let is_later = |&(its, owner): &(Epoch, NodeIx)| {
            let is_new = self.renewed.get(&owner).is_some_and(|&at| at >= asked);
            by != Mandate::Nobody && owner != over && its > epoch && is_new
        };
        let owners = scene.view.nodes().flat_map(|(_, its)| {
            let owners = its.slots().runs().iter().filter(is_taken).map(|run| run.owner);
            owners.map(|owner| (its.config_epoch_of(owner), owner))
        });
        let owners = owners.filter(|owner| !is_later(owner));
        let Some((greatest, owner)) = owners.max().filter(|&(greatest, _)| greatest >= epoch)
        else {
            return;
        };
        // A replica may have missed that its master was replaced and has taken over again, if one of the two asks no other node.
        let has_missed = (by == Mandate::Nobody || self.unelected.contains(&owner))
            && scene.view.node(winner).config_epoch_of(over) != greatest;
        let is_same = owner == over && !has_missed;
        let way = match (by, is_same) {
            (Mandate::Nobody, true) => {
                "takeover-not-above-master"
            }
            (Mandate::Nobody, false) => {
                "takeover-not-above-owner"
            }
            (Mandate::Votes { .. }, true) => "winner-not-above-master",
            (Mandate::Votes { .. }, false) if self.unelected.contains(&owner) => {
                "winner-not-above-takeover"
            }
            (Mandate::Votes { .. }, false) => "winner-not-above-owner",
        };
        report.broken(Invariant::WinnerIsNewest, way, scene.record, vec![winner]);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invariants::tale::{Tale, moved};
    use crate::world::Fault;
    use sim_node::effect::notice::NodeRole;
    use sim_store::time::{Millis, Span};

    /// A replica asks for votes.
    fn ask(tale: &mut Tale, replica: u32, epoch: u64) {
        let (epoch, delay) = (Epoch(epoch), Millis(700));
        tale.tell(replica, Notice::Election { epoch, rank: 0, delay, offset: 0 });
        tale.save(replica, Span::ZERO);
    }

    fn vote(tale: &mut Tale, by: u32, to: u32, epoch: u64) {
        let (from, epoch) = (NodeIx(by), Epoch(epoch));
        tale.tell(by, Notice::Vote { to: NodeIx(to), epoch });
        tale.save(by, Span::ZERO);
        tale.tell(to, Notice::VoteReceived { from, epoch, votes: 1, needed: 2 });
    }

    /// A replica takes the place of its master, and these votes were counted for it.
    fn win(tale: &mut Tale, replica: u32, epoch: u64, votes: &[u32]) {
        let by = Mandate::Votes { from: tale.group(votes), needed: 2 };
        let (over, epoch) = (NodeIx(replica - 3), Epoch(epoch));
        tale.tell(replica, Notice::Promoted { over, epoch, by });
    }

    #[test]
    fn a_second_vote_in_an_epoch_is_a_breach() {
        for (epoch, restarts, expected) in [
            (8, false, None),
            (8, true, None),
            (7, false, Some("voted-twice")),
            (7, true, Some("vote-lost-in-restart")),
        ] {
            let mut tale = Tale::new();
            vote(&mut tale, 1, 3, 7);
            if restarts {
                tale.pass(Span::secs(1));
                tale.start(1);
            }
            vote(&mut tale, 1, 5, epoch);
            let expected = expected.map(|way| (Invariant::OneVotePerEpoch, way));
            assert_eq!(tale.broken(), Vec::from_iter(expected));
            assert_eq!(tale.count(Invariant::OneVotePerEpoch), 2);
        }
    }

    #[test]
    fn who_wins_has_the_votes_of_most_masters_and_all_are_new() {
        let few = "elected-by-minority";
        let old = "stale-votes-counted";
        // The epochs in which the other two masters have voted, and whose votes were counted.
        for (epochs, counted, expected) in [
            ([8, 8], &[1, 2][..], None),
            ([8, 8], &[1], Some(few)),
            ([8, 8], &[1, 1], Some(few)),
            ([7, 8], &[1, 2], Some(old)),
        ] {
            let mut tale = Tale::new();
            vote(&mut tale, 1, 3, epochs[0]);
            ask(&mut tale, 3, 8);
            vote(&mut tale, 2, 3, epochs[1]);
            win(&mut tale, 3, 8, counted);
            let expected = expected.map(|way| (Invariant::ElectedByMajority, way));
            assert_eq!(tale.broken(), Vec::from_iter(expected), "{epochs:?} {counted:?}");
            assert_eq!(tale.count(Invariant::ElectedByMajority), 1);
        }
    }

    #[test]
    fn a_master_has_its_vote_until_all_can_know_who_was_told_to_take_over() {
        let few = "elected-with-stale-master-set";
        for (is_cut, expected) in [(true, None), (false, Some(few))] {
            let mut tale = Tale::new();
            if is_cut {
                tale.fault(&Fault::Partition(vec![vec![NodeNo(4), NodeNo(5)]]));
            }
            // Replica 4 takes the place of master 1, and no other node hears of it.
            let (of, epoch) = (NodeIx(4), Epoch(7));
            let promoted = Notice::Promoted { over: NodeIx(1), epoch, by: Mandate::Nobody };
            let role = Notice::Role { of, role: NodeRole::Master };
            let slots = moved(1, Some(4));
            tale.handle(4, [promoted, role, Notice::ConfigEpoch { of, epoch }, slots]);
            tale.pass(Span::secs(5));
            ask(&mut tale, 3, 8);
            vote(&mut tale, 1, 3, 8);
            vote(&mut tale, 2, 3, 8);
            win(&mut tale, 3, 8, &[1, 2]);
            assert_eq!(tale.ways(Invariant::ElectedByMajority), Vec::from_iter(expected));
        }
    }

    #[test]
    fn an_election_is_won_once_and_by_one() {
        let mut tale = Tale::new();
        for (replica, epoch) in [(3, 8), (4, 9)] {
            ask(&mut tale, replica, epoch);
            vote(&mut tale, 1, replica, epoch);
            vote(&mut tale, 2, replica, epoch);
            win(&mut tale, replica, epoch, &[1, 2]);
        }
        assert_eq!(tale.broken(), []);
        assert_eq!(tale.count(Invariant::OneWinnerPerEpoch), 2);

        win(&mut tale, 4, 9, &[1, 2]);
        let again = (Invariant::ElectedByMajority, "won-again-without-request");
        assert_eq!(tale.broken(), [again]);
    }

    #[test]
    fn two_replicas_win_in_one_epoch_if_a_winner_votes_or_a_minority_is_enough() {
        let few = (Invariant::ElectedByMajority, "elected-by-minority");
        let one_way = |way| (Invariant::OneWinnerPerEpoch, way);
        for (voters, expected) in [
            (&[3, 2][..], vec![one_way("winner-voted-for-rival")]),
            (&[2], vec![few, one_way("two-winners-one-by-minority")]),
        ] {
            let mut tale = Tale::new();
            for (replica, voters) in [(3, &[0, 1][..]), (4, voters)] {
                ask(&mut tale, replica, 9);
                voters.iter().for_each(|&by| vote(&mut tale, by, replica, 9));
                win(&mut tale, replica, 9, voters);
                let (of, epoch) = (NodeIx(replica), Epoch(9));
                let master = Notice::Role { of, role: NodeRole::Master };
                let slots = moved(replica - 3, Some(replica));
                tale.handle(replica, [master, Notice::ConfigEpoch { of, epoch }, slots]);
            }
            let mut broken = tale.broken();
            broken.retain(|(invariant, _)| *invariant != Invariant::SavedBeforeSaid);
            assert_eq!(broken, expected);
        }
    }

    #[test]
    fn an_election_in_an_epoch_that_was_won_before_is_a_breach() {
        let mut tale = Tale::new();
        for _ in 0..2 {
            ask(&mut tale, 3, 9);
            win(&mut tale, 3, 9, &[1, 2]);
        }
        let ways = tale.ways(Invariant::ElectedByMajority);
        assert_eq!(ways.last(), Some(&"won-twice-in-epoch"));
    }

    #[test]
    fn a_new_master_has_a_greater_epoch_than_any_owner_of_its_slots() {
        let master = "winner-not-above-master";
        let other = "winner-not-above-owner";
        let missed = "takeover-not-above-owner";
        let by_order = "takeover-not-above-master";
        // Node 2 knows an epoch of the owner. The replica has heard of it only in the last case.
        for (owner, known, has_order, has_heard, expected) in [
            (0, 7, false, false, None),
            (0, 8, false, false, Some(master)),
            (1, 7, false, false, None),
            (1, 8, false, false, Some(other)),
            (0, 7, true, false, None),
            (0, 8, true, false, Some(missed)),
            (0, 8, true, true, Some(by_order)),
        ] {
            let mut tale = Tale::new();
            let epoch = Notice::ConfigEpoch { of: NodeIx(owner), epoch: Epoch(known) };
            tale.handle(2, [epoch, moved(0, Some(owner))]);
            if has_heard {
                tale.tell(3, epoch);
            }
            if has_order {
                let (over, epoch) = (NodeIx(0), Epoch(8));
                tale.tell(3, Notice::Promoted { over, epoch, by: Mandate::Nobody });
            } else {
                ask(&mut tale, 3, 8);
                vote(&mut tale, 1, 3, 8);
                vote(&mut tale, 2, 3, 8);
                win(&mut tale, 3, 8, &[1, 2]);
            }
            assert_eq!(tale.ways(Invariant::WinnerIsNewest), Vec::from_iter(expected));
            assert_eq!(tale.count(Invariant::WinnerIsNewest), 1);
        }
    }

    #[test]
    fn a_slot_may_get_a_newer_owner_while_the_masters_vote() {
        let other = "winner-not-above-owner";
        // The epoch that master 1 takes with the slot, and whether the replica has asked by then.
        for (epoch, has_asked, expected) in
            [(9, true, None), (8, true, Some(other)), (9, false, Some(other))]
        {
            let mut tale = Tale::new();
            let import = |tale: &mut Tale| {
                let epoch = Notice::ConfigEpoch { of: NodeIx(1), epoch: Epoch(epoch) };
                tale.handle(1, [epoch, moved(0, Some(1))]);
            };
            if has_asked {
                ask(&mut tale, 3, 8);
                import(&mut tale);
            } else {
                import(&mut tale);
                tale.pass(Span::secs(1));
                ask(&mut tale, 3, 8);
            }
            vote(&mut tale, 1, 3, 8);
            vote(&mut tale, 2, 3, 8);
            win(&mut tale, 3, 8, &[1, 2]);
            assert_eq!(tale.ways(Invariant::WinnerIsNewest), Vec::from_iter(expected));
        }
    }
}
