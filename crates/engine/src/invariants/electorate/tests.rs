//! Which masters count, as nodes hear of each other.

use super::*;
use crate::invariants::tale::{Tale, config, moved, share};
use crate::world::Fault;
use sim_node::config::Config;
use sim_node::effect::notice::Settings;
use sim_store::rules::Version;

fn names(nodes: &[u32]) -> Vec<NodeIx> {
    nodes.iter().copied().map(NodeIx).collect()
}

/// The masters in the cluster of a node.
fn masters(tale: &Tale, node: u32) -> Vec<NodeIx> {
    tale.electorate().members(tale.view(), NodeNo(node)).collect()
}

fn are_most(tale: &Tale, node: u32, some: &[u32]) -> bool {
    tale.electorate().are_most(tale.view(), NodeNo(node), |name| names(some).contains(&name))
}

/// A replica takes over from a master, and no other node hears of that.
fn promote_silently(tale: &mut Tale) {
    let (me, epoch) = (NodeIx(3), Epoch(9));
    let by = Mandate::Votes { from: tale.group(&[1, 2]), needed: 2 };
    let promoted = Notice::Promoted { over: NodeIx(0), epoch, by };
    let role = Notice::Role { of: me, role: NodeRole::Master };
    tale.handle(3, [promoted, role, Notice::ConfigEpoch { of: me, epoch }, moved(0, Some(3))]);
}

#[test]
fn the_newer_of_two_owners_is_counted_whatever_others_believe() {
    let mut tale = Tale::new();
    assert_eq!(masters(&tale, 5), names(&[0, 1, 2]));
    promote_silently(&mut tale);
    assert_eq!(masters(&tale, 5), names(&[1, 2, 3]));
    assert_eq!(tale.electorate().ceased(NodeIx(0)), Some(tale.now()));
    assert!(are_most(&tale, 5, &[1, 3]) && !are_most(&tale, 5, &[0, 1]));
}

#[test]
fn a_master_that_has_lost_some_slots_still_counts() {
    let mut tale = Tale::new();
    let (first, last) = (share(0).0, share(0).0);
    let epoch = Notice::ConfigEpoch { of: NodeIx(1), epoch: Epoch(9) };
    tale.handle(1, [epoch, Notice::Slots { first, last, from: None, to: Some(NodeIx(1)) }]);
    assert_eq!(masters(&tale, 5), names(&[0, 1, 2]));
}

#[test]
fn a_dead_master_counts_until_all_masters_have_forgotten_it() {
    let mut tale = Tale::new();
    tale.die(0);
    for node in [1, 2] {
        assert_eq!(masters(&tale, 5), names(&[0, 1, 2]), "{node} has not forgotten it");
        tale.handle(node, [moved(0, None), Notice::Forgotten(NodeIx(0))]);
    }
    assert_eq!(masters(&tale, 5), names(&[1, 2]));
}

#[test]
fn a_majority_is_not_made_by_giving_slots_away_behind_a_partition() {
    for (is_cut, expected) in [(true, true), (false, false)] {
        let mut tale = Tale::new();
        if is_cut {
            tale.fault(&Fault::Partition(vec![vec![NodeNo(0), NodeNo(4), NodeNo(5)]]));
        }
        for node in [4, 5] {
            let (of, slot) = (NodeIx(node), share(0).0);
            let slot = Slot::new(slot.number() + node as u16).unwrap();
            let slots = Notice::Slots { first: slot, last: slot, from: None, to: Some(of) };
            let role = Notice::Role { of, role: NodeRole::Master };
            tale.handle(node, [role, Notice::ConfigEpoch { of, epoch: Epoch(9) }, slots]);
        }
        assert_eq!(masters(&tale, 1), names(&[0, 1, 2, 4, 5]));
        tale.pass(Span::secs(5));
        assert_eq!(are_most(&tale, 1, &[1, 2]), expected);
    }
}

#[test]
fn a_master_that_has_given_all_its_slots_away_is_not_counted_by_nodes_that_know_it() {
    let own = |of, epoch| {
        let of = NodeIx(of);
        let role = Notice::Role { of, role: NodeRole::Master };
        [role, Notice::ConfigEpoch { of, epoch: Epoch(epoch) }]
    };
    for (knows, is_taken) in [(true, false), (false, false), (true, true), (false, true)] {
        // Node 5 is a fourth master. Then replica 4 is cut off and told to take the place of master 1, which gives all its
        // slots to master 0.
        let mut tale = Tale::new();
        let slot = share(2).0;
        let given = Notice::Slots { first: slot, last: slot, from: None, to: Some(NodeIx(5)) };
        tale.handle(5, own(5, 8).into_iter().chain([given]));
        tale.pass(Span::secs(5));
        tale.fault(&Fault::Partition(vec![vec![NodeNo(4)]]));
        tale.handle(4, own(4, 9).into_iter().chain([moved(1, Some(4))]));
        for node in [0, 1].into_iter().chain(knows.then_some(2)) {
            tale.handle(node, own(0, 9).into_iter().chain([moved(1, Some(0))]));
        }
        if is_taken {
            // Master 0 hears of node 4, and node 2 does not.
            tale.handle(4, own(4, 10));
            tale.handle(0, own(4, 10).into_iter().chain([moved(1, Some(4))]));
        }
        tale.pass(Span::secs(60));
        let (now, some) = (tale.now(), names(&[0, 2]));
        let were_most = tale.electorate().were_most(tale.view(), NodeNo(2), now, &some);
        assert_eq!(were_most, knows, "two of three, or two of four");
    }
}

#[test]
fn a_replica_that_wins_has_the_slots_that_its_master_had_been_given() {
    let mut tale = Tale::new();
    tale.fault(&Fault::Partition(vec![vec![NodeNo(5)]]));
    let epoch = Notice::ConfigEpoch { of: NodeIx(0), epoch: Epoch(9) };
    for node in [0, 1, 2, 3] {
        tale.handle(node, [epoch, moved(1, Some(0))]);
    }
    let by = Mandate::Votes { from: tale.group(&[1, 2]), needed: 2 };
    tale.tell(3, Notice::Promoted { over: NodeIx(0), epoch: Epoch(10), by });
    let its = tale.view().node(NodeNo(3));
    assert_eq!(tale.electorate().settled_for(its).to_vec(), names(&[2, 3]), "not master 1");
}

#[test]
fn what_nodes_find_on_their_disks_all_of_them_know() {
    // The cluster is started, and master 0 gets all slots of master 1 and dies before another node hears of it.
    for (is_first, expected) in [(true, true), (false, false)] {
        let (mut electorate, tale) = (Electorate::default(), Tale::new());
        let handled = Handled { is_start: is_first, order: None };
        let situation = tale.situation();
        for node in 0..6 {
            for notice in
                [Notice::ConfigEpoch { of: NodeIx(node), epoch: Epoch(1) }, Notice::AllTold]
            {
                let what = What::Notice { node: NodeNo(node), notice };
                electorate.absorb(tale.now(), &what, handled, tale.view(), situation);
            }
        }
        assert_eq!(electorate.settled.len() == 3, expected);
    }
}

#[test]
fn a_node_that_was_told_to_take_over_reports_in_the_place_of_its_master() {
    let mut tale = Tale::new();
    tale.fault(&Fault::Partition(vec![vec![NodeNo(0)]]));
    let took_over = [
        Notice::Promoted { over: NodeIx(0), epoch: Epoch(9), by: Mandate::Nobody },
        Notice::Role { of: NodeIx(3), role: NodeRole::Master },
        Notice::ConfigEpoch { of: NodeIx(3), epoch: Epoch(9) },
        moved(0, Some(3)),
    ];
    // The old master is given a slot before it hears of that.
    let slot = share(2).0;
    let given = Notice::Slots { first: slot, last: slot, from: None, to: Some(NodeIx(0)) };
    tale.handle(0, [Notice::ConfigEpoch { of: NodeIx(0), epoch: Epoch(8) }, given]);
    tale.handle(3, took_over);
    assert_eq!(masters(&tale, 3), names(&[0, 1, 2, 3]));
    let were_most = |some: &[u32]| {
        tale.electorate().were_most(tale.view(), NodeNo(3), Time::ZERO, &names(some))
    };
    assert!(were_most(&[2, 3]));
    assert!(!were_most(&[0, 3]), "a master and its successor are one");
}

/// Node 5 becomes a fourth master, and only master 2 has heard of it.
fn with_a_fourth_master() -> Tale {
    let mut tale = Tale::new();
    let (of, slot) = (NodeIx(5), share(0).0);
    let slots = Notice::Slots { first: slot, last: slot, from: None, to: Some(of) };
    let role = Notice::Role { of, role: NodeRole::Master };
    tale.handle(5, [role, Notice::ConfigEpoch { of, epoch: Epoch(9) }, slots]);
    tale.tell(2, slots);
    tale
}

#[test]
fn of_a_master_that_dies_with_its_news_not_all_nodes_can_know() {
    for (lives_for, is_known) in [(Span::ZERO, false), (Span::secs(2), true)] {
        let mut tale = with_a_fourth_master();
        tale.pass(lives_for);
        tale.die(5);
        tale.pass(Span::secs(60));
        // Two of the three that were there before are a majority for a node that has not heard of the fourth.
        assert_eq!(are_most(&tale, 1, &[1, 2]), !is_known);
    }
}

#[test]
fn a_master_that_is_started_again_says_nothing_before_it_has_loaded_its_data() {
    for has_loaded in [false, true] {
        let mut tale = with_a_fourth_master();
        tale.die(5);
        tale.launch(5);
        if has_loaded {
            tale.tell(5, Notice::Serving);
        }
        tale.pass(Span::secs(60));
        assert_eq!(are_most(&tale, 1, &[1, 2]), !has_loaded);
    }
}

#[test]
fn a_master_that_dies_when_all_have_heard_of_its_slots_is_known() {
    for hears in [&[0, 1][..], &[0, 1, 2]] {
        // Master 1 gives all its slots to master 0, which dies at once.
        let mut tale = Tale::new();
        let epoch = Notice::ConfigEpoch { of: NodeIx(0), epoch: Epoch(9) };
        for &node in hears {
            tale.handle(node, [epoch, moved(1, Some(0))]);
        }
        tale.die(0);
        tale.pass(Span::secs(60));
        assert_eq!(are_most(&tale, 2, &[1, 2]), hears.len() < 3);
    }
}

#[test]
fn what_a_master_has_got_right_before_its_end_a_replica_need_not_know_5_8() {
    for (lives_for, has_heard, expected) in
        [(Span::ZERO, false, true), (Span::ZERO, true, false), (Span::secs(2), false, false)]
    {
        // All masters have heard of the fourth one.
        let mut tale = with_a_fourth_master();
        let (of, slot) = (NodeIx(5), share(0).0);
        let slots = Notice::Slots { first: slot, last: slot, from: None, to: Some(of) };
        [0, 1].into_iter().chain(has_heard.then_some(4)).for_each(|node| tale.tell(node, slots));
        tale.pass(lives_for);
        tale.die(5);
        tale.pass(Span::secs(60));
        let (now, some) = (tale.now(), names(&[1, 2]));
        assert_eq!(tale.electorate().were_most(tale.view(), NodeNo(4), now, &some), expected);
    }
}

#[test]
fn a_node_that_all_others_have_forgotten_takes_no_slots_from_them_5_1() {
    for (forget, expected) in [(&[0, 1, 2, 4, 5][..], [0, 1, 2]), (&[0, 1, 2, 4], [1, 2, 3])] {
        let mut tale = Tale::new();
        promote_silently(&mut tale);
        forget.iter().for_each(|&node| tale.tell(node, Notice::Forgotten(NodeIx(3))));
        assert_eq!(masters(&tale, 5), names(&expected));
    }
}

#[test]
fn either_of_two_masters_with_the_same_slots_and_epoch_counts_5_8_3() {
    for (epoch, expected) in [(9, true), (10, false)] {
        // Replica 3 has taken over from master 0, and so has replica 4, which was cut off.
        let mut tale = Tale::new();
        promote_silently(&mut tale);
        let of = NodeIx(4);
        let role = Notice::Role { of, role: NodeRole::Master };
        let epoch = Notice::ConfigEpoch { of, epoch: Epoch(epoch) };
        tale.handle(4, [role, epoch, moved(1, Some(1)), moved(0, Some(4))]);
        tale.pass(Span::secs(60));
        let were_most = |some: &[u32]| {
            tale.electorate().were_most(tale.view(), NodeNo(5), tale.now(), &names(some))
        };
        assert!(were_most(&[2, 4]));
        assert_eq!(were_most(&[2, 3]), expected);
        assert!(!were_most(&[3, 4]), "they are one");
    }
}

#[test]
fn a_master_votes_until_it_hears_of_its_successor_5_8_5() {
    for (seconds, is_cut, expected) in [(0, false, true), (0, true, false), (5, false, false)] {
        let mut tale = Tale::new();
        promote_silently(&mut tale);
        if is_cut {
            tale.fault(&Fault::Partition(vec![vec![NodeNo(0)]]));
        }
        tale.pass(Span::secs(seconds) + Span::millis(1));
        let were_most = |some: &[u32]| {
            tale.electorate().were_most(tale.view(), NodeNo(4), tale.now(), &names(some))
        };
        assert_eq!(were_most(&[0, 2]), expected, "{seconds} {is_cut}");
        assert!(!were_most(&[0, 3]), "a master and its successor are one");
    }
}

#[test]
fn a_master_votes_while_its_successor_is_dead() {
    for is_dead in [false, true] {
        let mut tale = Tale::new();
        promote_silently(&mut tale);
        if is_dead {
            tale.die(3);
        }
        tale.pass(Span::secs(10));
        let voters = names(&[0, 1]);
        assert_eq!(
            tale.electorate().were_most(tale.view(), NodeNo(5), tale.now(), &voters),
            is_dead
        );
    }
}

#[test]
fn a_master_votes_while_its_successor_is_cut_off_with_a_minority() {
    for (side, expected) in [(&[3][..], true), (&[3, 1], false), (&[3, 0], false)] {
        let mut tale = Tale::new();
        promote_silently(&mut tale);
        let side = side.iter().copied().map(NodeNo).collect();
        tale.fault(&Fault::Partition(vec![side]));
        tale.pass(Span::secs(60));
        let were_most = |tale: &Tale| {
            tale.electorate().were_most(tale.view(), NodeNo(4), tale.now(), &names(&[0, 2]))
        };
        assert_eq!(were_most(&tale), expected);
        tale.fault(&Fault::Heal);
        tale.pass(Span::secs(1));
        assert_eq!(were_most(&tale), expected);
        tale.pass(Span::secs(5));
        assert!(!were_most(&tale), "it has heard of its successor by now");
    }
}

#[test]
fn a_master_that_follows_its_successor_has_no_vote_left_behind_a_partition() {
    for follows in [true, false] {
        let mut tale = Tale::new();
        let by = Mandate::Nobody;
        tale.tell(3, Notice::Promoted { over: NodeIx(0), epoch: Epoch(9), by });
        let role = Notice::Role { of: NodeIx(3), role: NodeRole::Master };
        tale.handle(3, [role, moved(0, Some(3))]);
        if follows {
            let role = NodeRole::Replica(Some(NodeIx(3)));
            tale.handle(0, [moved(0, Some(3)), Notice::Role { of: NodeIx(0), role }]);
        }
        tale.fault(&Fault::Partition(vec![vec![NodeNo(0), NodeNo(1)]]));
        tale.pass(Span::secs(60));
        assert_eq!(are_most(&tale, 1, &[0, 1]), !follows);
    }
}

#[test]
fn a_replica_that_wins_by_order_may_leave_the_vote_to_its_master() {
    for (has_rule, expected) in [(false, [false, true]), (true, [true, false])] {
        let mut tale = Tale::new();
        if has_rule {
            let version = Version::default().with(Rule::TakeoversHaveNoVote);
            tale.tell(3, Notice::Settings(Settings::from(&Config { version, ..config() })));
        }
        tale.order(3, Order::ForceFailOver);
        tale.fault(&Fault::Partition(vec![vec![NodeNo(0), NodeNo(1)]]));
        promote_silently(&mut tale);
        tale.pass(Span::secs(1));
        let (now, some) = (tale.now(), names(&[0, 1]));
        let were_most = tale.electorate().were_most(tale.view(), NodeNo(4), now, &some);
        let has_vote = tale.electorate().has_vote(tale.view(), NodeIx(3));
        assert_eq!([were_most, has_vote], expected);
    }
}

#[test]
fn a_master_votes_for_a_second_replica_before_it_hears_of_the_first() {
    let mut tale = Tale::new();
    promote_silently(&mut tale);
    let by = Mandate::Votes { from: tale.group(&[0, 1]), needed: 2 };
    tale.tell(4, Notice::Promoted { over: NodeIx(0), epoch: Epoch(10), by });
    let (now, some) = (tale.now(), names(&[0, 1]));
    assert!(tale.electorate().were_most(tale.view(), NodeNo(4), now, &some));
}

#[test]
fn a_master_that_hears_late_of_its_successor_has_been_a_witness_until_then() {
    let mut tale = Tale::new();
    promote_silently(&mut tale);
    let replaced = tale.now();
    tale.pass(Span::secs(3));
    let since = tale.now();
    let were_most =
        |tale: &Tale| tale.electorate().were_most(tale.view(), NodeNo(1), since, &names(&[0, 1]));
    assert!(replaced < since && !were_most(&tale));
    tale.tell(0, moved(0, Some(3)));
    assert!(were_most(&tale), "it has only just ceased to claim any slots");
}

#[test]
fn a_run_is_covered_by_neighbours_without_a_gap() {
    let run = |first, last| (Slot::new(first).unwrap(), Slot::new(last).unwrap());
    assert!(is_covered(run(5, 9), &[run(0, 6), run(7, 12)]));
    assert!(!is_covered(run(5, 9), &[run(0, 6), run(8, 12)]));
    assert!(!is_covered(run(5, 9), &[run(0, 8)]) && !is_covered(run(5, 9), &[]));
}
