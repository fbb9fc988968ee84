//! What a cluster owes when nodes die, and what it may do instead.

use super::*;
use crate::invariants::tale::{Tale, config, share};
use crate::world::Fault;
use sim_node::config::Config;
use sim_node::effect::notice::{FailEvidence, Mandate, Settings, Suspicion};
use sim_store::time::Millis;

#[test]
fn a_dead_node_comes_to_be_in_fail() {
    let mut tale = Tale::new();
    tale.die(5);
    let way = "never-pfail";
    assert_eq!(tale.comes_out(Invariant::DeadNodesAreDetected), [way]);
    let mut tale = Tale::new();
    tale.kill(5);
    assert_eq!(tale.comes_out(Invariant::DeadNodesAreDetected), [""; 0]);
}

/// Master 0 dies, and this comes of it.
fn bereft(then: impl FnOnce(&mut Tale)) -> Vec<&'static str> {
    let mut tale = Tale::new();
    tale.kill(0);
    then(&mut tale);
    tale.comes_out(Invariant::ShardsGetNewMasters)
}

#[test]
fn a_replica_takes_over_from_a_dead_master() {
    assert_eq!(bereft(|_| {}), ["no-election"]);
    assert_eq!(bereft(|tale| tale.promote(3, 0, Mandate::Nobody)), [""; 0]);
    let refused = |tale: &mut Tale| {
        let (to, epoch) = (NodeIx(3), sim_node::wire::packet::Epoch(9));
        tale.tell(3, Notice::Election { epoch, rank: 0, delay: Millis(500), offset: 0 });
        tale.tell(1, Notice::VoteRefused { to, epoch, why: Denial::AlreadyVoted });
    };
    assert_eq!(bereft(refused), ["denied-already-voted"]);
}

#[test]
fn a_voter_may_miss_the_news_of_a_failure_right_after_a_fault_3_7() {
    let way = "denied-master-up";
    for (after, expected) in [(Span::ZERO, &[][..]), (Span::secs(1), &[way])] {
        let mut tale = Tale::new();
        tale.die(0);
        tale.fault(&Fault::Heal);
        tale.pass(after);
        let by = FailEvidence::Inherited;
        tale.tell(3, Notice::Fail { about: NodeIx(0), by });
        let (to, epoch) = (NodeIx(3), Epoch(9));
        tale.tell(3, Notice::Election { epoch, rank: 0, delay: Millis(0), offset: 0 });
        tale.tell(1, Notice::VoteRefused { to, epoch, why: Denial::MasterUp });
        // The election is repeated after four node timeouts.
        tale.pass(Span::secs(5));
        tale.promote(3, 0, Mandate::Nobody);
        assert_eq!(tale.comes_out(Invariant::ShardsGetNewMasters), expected);
    }
}

#[test]
fn two_replicas_that_ask_in_different_epochs_split_the_votes_8_4_2() {
    let way = "denied-old-epoch";
    for (other, expected) in [(Epoch(10), &[][..]), (Epoch(8), &[way])] {
        // Master 0 has replicas 3 and 4.
        let mut tale = Tale::new();
        let role = NodeRole::Replica(Some(NodeIx(0)));
        tale.tell_all(Notice::Role { of: NodeIx(4), role });
        tale.tell(4, Notice::MasterLink { up: true });
        tale.kill(0);
        let (to, epoch) = (NodeIx(3), Epoch(9));
        for (node, epoch) in [(3, epoch), (4, other)] {
            tale.tell(node, Notice::Election { epoch, rank: 0, delay: Millis(0), offset: 0 });
        }
        tale.tell(1, Notice::VoteRefused { to, epoch, why: Denial::OldRequest(epoch) });
        // The election is repeated after four node timeouts.
        tale.pass(Span::secs(5));
        tale.promote(3, 0, Mandate::Nobody);
        assert_eq!(tale.comes_out(Invariant::ShardsGetNewMasters), expected);
    }
}

#[test]
fn elections_at_about_the_same_time_are_one_round_that_may_be_lost() {
    let way = "denied-already-voted";
    for (pauses, expected) in [([100, 2_100, 5_800], None), ([2_100, 2_100, 5_800], Some(way))] {
        let mut tale = Tale::new();
        let settings = Settings { replica_validity_factor: 0, ..Settings::from(&config()) };
        tale.tell(3, Notice::Settings(settings));
        tale.kill(0);
        for (epoch, pause) in (9..).map(Epoch).zip(pauses) {
            tale.tell(3, Notice::Election { epoch, rank: 0, delay: Millis(0), offset: 0 });
            tale.tell(1, Notice::VoteRefused { to: NodeIx(3), epoch, why: Denial::AlreadyVoted });
            tale.pass(Span::millis(pause));
        }
        tale.promote(3, 0, Mandate::Nobody);
        assert_eq!(tale.comes_out(Invariant::ShardsGetNewMasters), Vec::from_iter(expected));
    }
}

#[test]
fn a_replica_is_not_elected_if_it_does_not_reach_the_successor_of_a_voter() {
    for (is_replaced, expected) in [(false, Some("no-election")), (true, None)] {
        let mut tale = Tale::new();
        tale.fault(&Fault::Cut(vec![(NodeNo(3).into(), NodeNo(4).into())]));
        tale.die(0);
        if is_replaced {
            let from = tale.group(&[1, 2]);
            tale.promote(4, 1, Mandate::Votes { from, needed: 2 });
        }
        tale.tell(3, Notice::Fail { about: NodeIx(0), by: FailEvidence::Inherited });
        tale.pass(Span::secs(60));
        tale.tell(3, Notice::AllTold);
        assert_eq!(tale.ways(Invariant::ShardsGetNewMasters), Vec::from_iter(expected));
    }
}

#[test]
fn a_replica_that_was_told_to_ask_in_vain_has_to_wait_8_2_4() {
    let way = "election-retry-pending";
    for (is_told, has_won, expected) in
        [(true, false, &[][..]), (false, false, &[way]), (true, true, &[way])]
    {
        let mut tale = Tale::new();
        if is_told {
            tale.order(3, Order::ForceFailOver);
        }
        tale.tell(3, Notice::Candidate { delay: Millis(0), rank: 0, offset: 0 });
        if has_won {
            let by = Mandate::Nobody;
            tale.tell(3, Notice::Promoted { over: NodeIx(0), epoch: Epoch(9), by });
            tale.tell(0, Notice::Promoted { over: NodeIx(3), epoch: Epoch(10), by });
        }
        tale.kill(0);
        // Four node timeouts after it has asked, it asks again.
        tale.pass(Span::secs(4));
        tale.promote(3, 0, Mandate::Nobody);
        assert_eq!(tale.comes_out(Invariant::ShardsGetNewMasters), expected, "{is_told}");
    }
}

#[test]
fn a_replica_that_masters_have_forgotten_is_not_elected() {
    let mut tale = Tale::new();
    tale.tell(1, Notice::Forgotten(NodeIx(3)));
    // Of three masters one is dead, so the votes of both others are needed.
    tale.kill(0);
    assert_eq!(tale.comes_out(Invariant::ShardsGetNewMasters), [""; 0]);
}

#[test]
fn a_replica_that_was_told_of_one_master_more_needs_more_votes() {
    let slot = share(0).0;
    let given = Notice::Slots { first: slot, last: slot, from: None, to: Some(NodeIx(1)) };
    for (is_told, expected) in [(false, &["no-election"][..]), (true, &[])] {
        let mut tale = Tale::new();
        tale.kill(1);
        tale.promote(4, 1, Mandate::Nobody);
        // A slot is given to a dead master, and not all nodes hear of it.
        tale.order(2, Order::GiveSlot(slot, NodeIx(1)));
        if is_told {
            tale.tell(5, given);
        }
        tale.kill(2);
        assert_eq!(tale.comes_out(Invariant::ShardsGetNewMasters), expected, "{is_told}");
    }
}

#[test]
fn a_node_that_hears_late_of_a_failure_finds_it_by_gossip_4_4() {
    let way = "stuck-in-pfail";
    for (is_known, learns_after, expected) in
        [(true, 12, &[][..]), (true, 60, &[way]), (false, 12, &[way])]
    {
        // Master 0 is dead. Node 4 was away, and suspects it.
        let mut tale = Tale::new();
        tale.die(0);
        tale.pass(Span::secs(2));
        let fail = Notice::Fail { about: NodeIx(0), by: FailEvidence::Inherited };
        let suspects = Notice::Pfail { about: NodeIx(0), why: Suspicion::Inherited };
        for node in [1, 2, 3, 5] {
            tale.tell(node, if is_known { fail } else { suspects });
        }
        tale.tell(4, suspects);
        tale.pass(Span::secs(learns_after));
        [1, 2, 3, 4, 5].into_iter().for_each(|node| tale.tell(node, fail));
        assert_eq!(tale.comes_out(Invariant::DeadNodesAreDetected), expected);
    }
}

#[test]
fn masters_do_not_notice_a_node_that_they_have_forgotten_as_a_replica_2_9() {
    let way = "replicas-unaware-of-failure";
    for (forgets_first, expected) in [(true, &[][..]), (false, &[way])] {
        // Replica 3 takes over from master 0, which follows it, and dies.
        let mut tale = Tale::new();
        let forgotten = Notice::Forgotten(NodeIx(3));
        if forgets_first {
            tale.tell(1, forgotten);
        }
        tale.promote(3, 0, Mandate::Nobody);
        tale.tell_all(Notice::Role { of: NodeIx(0), role: NodeRole::Replica(Some(NodeIx(3))) });
        tale.tell(0, Notice::MasterLink { up: true });
        if !forgets_first {
            tale.tell(1, forgotten);
        }
        tale.pass(Span::secs(20));
        tale.die(3);
        assert_eq!(tale.comes_out(Invariant::ShardsGetNewMasters), expected);
    }
}

#[test]
fn two_replicas_may_split_the_votes_again_and_again() {
    let split = "repeated-split-vote";
    let refused = "denied-already-voted";
    for (is_rival, way) in [(true, split), (false, refused)] {
        // Master 0 has replicas 3 and 4, and their data are never too old.
        let mut tale = Tale::new();
        let settings = Config { replica_validity_factor: 0, ..config() };
        tale.tell(3, Notice::Settings(Settings::from(&settings)));
        tale.tell_all(Notice::Role { of: NodeIx(4), role: NodeRole::Replica(Some(NodeIx(0))) });
        tale.tell(4, Notice::MasterLink { up: true });
        tale.kill(0);
        for epoch in [9, 10, 11].map(Epoch) {
            let ask = Notice::Election { epoch, rank: 0, delay: Millis(0), offset: 0 };
            let why = Denial::AlreadyVoted;
            tale.tell(3, ask);
            if is_rival {
                tale.tell(4, ask);
            }
            tale.tell(1, Notice::VoteRefused { to: NodeIx(3), epoch, why });
            tale.pass(Span::secs(1));
        }
        assert_eq!(tale.comes_out(Invariant::ShardsGetNewMasters), [way]);
    }
}

#[test]
fn one_master_of_two_cannot_replace_the_other() {
    let give_all_away = |tale: &mut Tale| {
        tale.deal(share(2), Some(1));
        tale.tell_all(Notice::Role { of: NodeIx(2), role: NodeRole::Replica(Some(NodeIx(1))) });
    };
    assert_eq!(bereft(give_all_away), [""; 0]);
}

#[test]
fn a_replica_has_to_hear_that_its_master_is_dead() {
    let mut tale = Tale::new();
    tale.die(0);
    let way = "replicas-unaware-of-failure";
    assert_eq!(tale.comes_out(Invariant::ShardsGetNewMasters), [way]);
}

#[test]
fn a_replica_takes_over_unless_its_data_are_too_old_8_2_2() {
    for (seconds, expected) in [(1, &["no-election"][..]), (60, &[])] {
        let mut tale = Tale::new();
        tale.tell(3, Notice::MasterLink { up: false });
        tale.pass(Span::secs(seconds));
        tale.kill(0);
        assert_eq!(tale.comes_out(Invariant::ShardsGetNewMasters), expected);
    }
}
