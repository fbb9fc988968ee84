//! Slots and places of masters that stay where they were moved to, and those that may go on.

use super::*;
use crate::invariants::tale::{Tale, config, share};
use sim_node::config::Config;
use sim_node::effect::notice::Settings;
use sim_store::rules::Version;

const MOVED: Invariant = Invariant::MovedSlotsStayMoved;
const NOTHING: [&str; 0] = [];

fn follows(replica: u32, master: u32) -> Notice {
    let role = NodeRole::Replica(Some(NodeIx(master)));
    Notice::Role { of: NodeIx(replica), role }
}

/// Master 1 imports the first slot of master 0, and those say that it has it now that are told so.
fn moved(told: &[u32]) -> Tale {
    let (mut tale, slot) = (Tale::new(), share(0).0);
    tale.order(1, Order::Import(slot));
    for &node in told {
        tale.order(node, Order::GiveSlot(slot, NodeIx(1)));
    }
    tale.deal((slot, slot), Some(1));
    tale
}

#[test]
fn a_slot_does_not_go_back() {
    assert_eq!(moved(&[1, 0]).comes_out(MOVED), NOTHING);
    let back = "moved-slot-reverted";
    for (told, expected) in [(&[1, 0][..], &[back][..]), (&[1], &[])] {
        let mut tale = moved(told);
        tale.deal((share(0).0, share(0).0), Some(0));
        assert_eq!(tale.comes_out(MOVED), expected, "{told:?}");
    }
}

#[test]
fn a_moved_slot_may_be_claimed_by_none() {
    let way = "moved-slot-disowned";
    let slot = share(0).0;
    let mut tale = moved(&[1, 0]);
    tale.deal((slot, slot), Some(0));
    tale.tell(0, Notice::Slots { first: slot, last: slot, from: None, to: Some(NodeIx(1)) });
    assert_eq!(tale.comes_out(MOVED), [way]);
}

#[test]
fn a_slot_that_has_moved_with_all_its_keys_does_not_go_back() {
    let (slot, [from, to]) = (share(0).0, [0, 1].map(NodeIx));
    let gone = Notice::Slots { first: slot, last: slot, from: Some(from), to: Some(to) };
    let back = "moved-slot-reverted";
    // As long as the old owner has not heard of it, the slot may still be its own.
    for (hear, expected) in [(&[1, 0][..], &[back][..]), (&[1], &[])] {
        let mut tale = Tale::new();
        tale.order(1, Order::ImportSlots);
        tale.tell(1, Notice::SlotMigration { from, to, slots: 1, begins: true });
        hear.iter().for_each(|&node| tale.tell(node, gone));
        tale.deal((slot, slot), Some(0));
        assert_eq!(tale.comes_out(MOVED), expected, "{hear:?}");
    }
}

#[test]
fn who_takes_over_from_the_old_owner_does_not_get_a_moved_slot() {
    for (needed, way) in [
        (2, "slot-reverted-by-failover"),
        (0, "slot-reverted-by-takeover"),
    ] {
        let mut tale = moved(&[1, 0]);
        tale.kill(0);
        let from = tale.group(&[1, 2]);
        let by = if needed > 0 { Mandate::Votes { from, needed } } else { Mandate::Nobody };
        tale.promote(3, 0, by);
        assert_eq!(tale.comes_out(MOVED), [way]);
    }
    // A slot that its new owner has not imported is no safer from a takeover.
    let (mut tale, slot) = (Tale::new(), share(0).0);
    [1, 0].iter().for_each(|&node| tale.order(node, Order::GiveSlot(slot, NodeIx(1))));
    tale.deal((slot, slot), Some(1));
    tale.promote(3, 0, Mandate::Nobody);
    assert_eq!(tale.comes_out(MOVED), ["slot-reverted-by-takeover"]);
    let mut tale = moved(&[1, 0]);
    tale.kill(1);
    tale.promote(4, 1, Mandate::Nobody);
    tale.deal((share(0).0, share(0).0), Some(4));
    assert_eq!(tale.comes_out(MOVED), NOTHING, "it is with who has taken over from its new owner");
}

#[test]
fn a_confirmed_failover_comes() {
    let mut tale = Tale::new();
    tale.order(3, Order::FailOver);
    assert_eq!(tale.comes_out(MOVED), ["accepted-failover-missing"]);
}

#[test]
fn a_replica_that_the_others_were_told_to_forget_gets_no_votes_5_1() {
    for (forgotten, expected) in
        [(true, &[][..]), (false, &["accepted-failover-missing"])]
    {
        let mut tale = Tale::new();
        if forgotten {
            tale.tell(1, Notice::Forgotten(NodeIx(3)));
        }
        tale.order(3, Order::FailOver);
        assert_eq!(tale.comes_out(MOVED), expected);
    }
}

#[test]
fn a_replica_is_refused_votes_while_a_slot_is_given_away_8_4_6() {
    let slot = share(0).0;
    let late = "accepted-failover-missing";
    // Master 1 gets a slot of master 0, whose replica is told to take over.
    for (told, is_late) in [(&[2][..], false), (&[2, 0], false), (&[2, 0, 1], true)] {
        let mut tale = Tale::new();
        told.iter().for_each(|&node| tale.order(node, Order::GiveSlot(slot, NodeIx(1))));
        tale.order(3, Order::FailOver);
        assert_eq!(tale.comes_out(MOVED).contains(&late), is_late, "{told:?}");
    }
}

#[test]
fn a_failover_needs_connections_that_are_made_anew_after_a_fault_3_7() {
    let late = "accepted-failover-missing";
    let pause = [Fault::Pause(NodeNo(3)), Fault::Resume(NodeNo(3))];
    let cut = [Fault::Partition(vec![vec![NodeNo(3)]]), Fault::Heal];
    for (after, expected) in [(Span::ZERO, &[][..]), (Span::secs(2), &[late][..])] {
        let mut tale = Tale::new();
        tale.die(3);
        tale.pass(Span::secs(1));
        tale.begin(3);
        tale.pass(after);
        tale.order(3, Order::ForceFailOver);
        assert_eq!(tale.comes_out(MOVED), expected);
    }
    for [begin, end] in [pause, cut] {
        for (after, expected) in [(Span::ZERO, &[][..]), (Span::secs(2), &[late][..])] {
            let mut tale = Tale::new();
            tale.fault(&begin);
            tale.fault(&end);
            tale.pass(after);
            tale.order(3, Order::FailOver);
            assert_eq!(tale.comes_out(MOVED), expected);
        }
    }
}

#[test]
fn of_two_orders_about_a_shard_the_last_one_counts() {
    let undone = "failover-reverted";
    for (is_ordered, again, expected) in
        [(true, false, &[][..]), (true, true, &[]), (false, false, &[undone])]
    {
        // Master 0 has replicas 3 and 4.
        let mut tale = Tale::new();
        tale.tell_all(follows(4, 0));
        let by = Mandate::Votes { from: tale.group(&[1, 2]), needed: 2 };
        tale.order(3, Order::FailOver);
        tale.promote(3, 0, by);
        tale.pass(Span::secs(1));
        if is_ordered {
            tale.order(4, Order::ForceFailOver);
        }
        tale.promote(4, 0, by);
        tale.tell_all(follows(0, 4));
        tale.tell_all(follows(3, 4));
        if again {
            // It is a master by now, and refuses that.
            tale.tell(4, Notice::Ordered(Order::FailOver));
        }
        assert_eq!(tale.comes_out(MOVED), expected);
    }
}

#[test]
fn when_a_master_has_failed_any_replica_may_be_elected_8_2() {
    for (order, expected) in
        [(Order::FailOver, &[][..]), (Order::ForceFailOver, &["forced-failover-reverted"])]
    {
        let mut tale = Tale::new();
        tale.tell_all(follows(4, 0));
        let by = Mandate::Votes { from: tale.group(&[1, 2]), needed: 2 };
        tale.order(3, order);
        tale.kill(0);
        tale.promote(3, 0, by);
        tale.promote(4, 0, by);
        tale.tell_all(follows(3, 4));
        assert_eq!(tale.comes_out(MOVED), expected);
    }
}

#[test]
fn a_second_replica_may_win_before_it_hears_of_the_first_if_votes_are_not_spaced() {
    let undone = &["forced-failover-reverted"][..];
    for (is_spaced, has_heard, expected) in
        [(false, false, &[][..]), (false, true, undone), (true, false, undone)]
    {
        let mut tale = Tale::new();
        let usual = Version::default();
        let version = if is_spaced { usual } else { usual.with(Rule::VotesAreNotSpaced) };
        tale.tell(4, Notice::Settings(Settings::from(&Config { version, ..config() })));
        tale.tell_all(follows(4, 0));
        let by = Mandate::Votes { from: tale.group(&[1, 2]), needed: 2 };
        tale.order(3, Order::ForceFailOver);
        tale.kill(0);
        tale.tell(3, Notice::Promoted { over: NodeIx(0), epoch: Epoch(99), by });
        if has_heard {
            tale.tell(4, Notice::Role { of: NodeIx(3), role: NodeRole::Master });
        }
        tale.promote(4, 0, by);
        tale.tell_all(follows(3, 4));
        assert_eq!(tale.comes_out(MOVED), expected);
    }
}

#[test]
fn the_first_replica_may_get_its_last_vote_when_the_second_has_won_if_votes_are_not_spaced() {
    let undone = &["forced-failover-reverted"][..];
    for (has_heard, expected) in [(false, &[][..]), (true, undone)] {
        let mut tale = Tale::new();
        let version = Version::default().with(Rule::VotesAreNotSpaced);
        tale.tell(4, Notice::Settings(Settings::from(&Config { version, ..config() })));
        tale.tell_all(follows(4, 0));
        let by = Mandate::Votes { from: tale.group(&[1, 2]), needed: 2 };
        tale.order(4, Order::ForceFailOver);
        tale.kill(0);
        tale.tell(3, Notice::Promoted { over: NodeIx(0), epoch: Epoch(101), by });
        if has_heard {
            tale.tell(4, Notice::Role { of: NodeIx(3), role: NodeRole::Master });
        }
        tale.tell(4, Notice::Promoted { over: NodeIx(0), epoch: Epoch(100), by });
        tale.promote(3, 0, by);
        tale.tell_all(follows(4, 3));
        assert_eq!(tale.comes_out(MOVED), expected);
    }
}

#[test]
fn of_two_orders_a_takeover_counts_that_came_later_though_the_first_replica_wins_last() {
    // Master 0 has replicas 3 and 4. Replica 4 asks for votes, and replica 3 is told to take over before it has got them.
    let mut tale = Tale::new();
    let version = Version::default().with(Rule::VotesAreNotSpaced);
    tale.tell(4, Notice::Settings(Settings::from(&Config { version, ..config() })));
    tale.tell_all(follows(4, 0));
    tale.order(4, Order::FailOver);
    tale.pass(Span::millis(100));
    tale.order(3, Order::TakeOver);
    let epoch = Notice::ConfigEpoch { of: NodeIx(3), epoch: Epoch(99) };
    tale.handle(
        3,
        [Notice::Promoted { over: NodeIx(0), epoch: Epoch(99), by: Mandate::Nobody }, epoch],
    );
    let by = Mandate::Votes { from: tale.group(&[1, 2]), needed: 2 };
    tale.promote(4, 0, by);
    tale.tell_all(follows(4, 3));
    assert_eq!(tale.comes_out(MOVED), [""; 0]);
}

#[test]
fn of_two_orders_at_once_the_first_may_win_last_if_votes_are_not_spaced_8_4() {
    for (is_spaced, has_heard, expected) in [
        (false, false, &[][..]),
        (false, true, &["failover-reverted"]),
        (true, false, &["failover-reverted"]),
    ] {
        // Master 0 has replicas 3 and 4, and replica 4 is told first.
        let mut tale = Tale::new();
        let usual = Version::default();
        let version = if is_spaced { usual } else { usual.with(Rule::VotesAreNotSpaced) };
        tale.tell(4, Notice::Settings(Settings::from(&Config { version, ..config() })));
        tale.tell_all(follows(4, 0));
        tale.order(4, Order::ForceFailOver);
        tale.order(3, Order::FailOver);
        let by = Mandate::Votes { from: tale.group(&[1, 2]), needed: 2 };
        tale.tell(3, Notice::Promoted { over: NodeIx(0), epoch: Epoch(99), by });
        if has_heard {
            tale.tell(4, Notice::Role { of: NodeIx(3), role: NodeRole::Master });
        }
        tale.promote(4, 0, by);
        tale.tell_all(follows(3, 4));
        assert_eq!(tale.comes_out(MOVED), expected);
    }
}

#[test]
fn a_replica_waits_for_what_a_long_cut_has_held_back_3_9_2() {
    let late = "accepted-failover-missing";
    for (after, expected) in [(5, &[][..]), (25, &[late])] {
        let mut tale = Tale::new();
        tale.fault(&Fault::Partition(vec![vec![NodeNo(3)]]));
        tale.pass(Span::secs(20));
        tale.fault(&Fault::Heal);
        tale.pass(Span::secs(after));
        tale.order(3, Order::FailOver);
        assert_eq!(tale.comes_out(MOVED), expected, "{after}");
    }
}

#[test]
fn a_replica_does_not_take_over_when_all_slots_of_its_master_have_moved_8_4_6() {
    let late = "accepted-failover-missing";
    let (first, last) = share(0);
    let (from, to) = (NodeIx(0), NodeIx(1));
    for (has_moved, expected) in [(true, &[][..]), (false, &[late])] {
        let mut tale = Tale::new();
        tale.tell(1, Notice::SlotMigration { from, to, slots: 5_000, begins: true });
        tale.order(3, Order::ForceFailOver);
        if has_moved {
            tale.tell(1, Notice::Slots { first, last, from: Some(from), to: Some(to) });
            tale.tell(3, follows(3, 1));
        }
        assert_eq!(tale.comes_out(MOVED), expected);
    }
}

#[test]
fn an_order_is_over_when_another_node_takes_the_place() {
    for (is_replaced, expected) in [(true, &[][..]), (false, &["takeover-reverted"])] {
        let mut tale = Tale::new();
        tale.order(3, Order::TakeOver);
        tale.promote(3, 0, Mandate::Nobody);
        let by = Mandate::Votes { from: tale.group(&[1, 2]), needed: 2 };
        if is_replaced {
            // Node 4 takes its place, and node 3 is elected when that one has failed.
            for (heir, over) in [(4, 3), (3, 4)] {
                let over = NodeIx(over);
                tale.tell(heir, Notice::Promoted { over, epoch: Epoch(101), by });
            }
        }
        tale.tell_all(follows(3, 0));
        assert_eq!(tale.comes_out(MOVED), expected);
    }
}

#[test]
fn of_two_replicas_that_are_to_take_over_one_is_enough() {
    let mut tale = Tale::new();
    tale.order(3, Order::ForceFailOver);
    let from = tale.group(&[1, 2]);
    tale.promote(4, 0, Mandate::Votes { from, needed: 2 });
    assert_eq!(tale.comes_out(MOVED), NOTHING);
}

#[test]
fn a_moved_slot_may_be_with_any_successor_of_its_owner() {
    let elsewhere = "moved-slot-elsewhere";
    for (has_other_place, expected) in [(false, &[][..]), (true, &[elsewhere])] {
        let (mut tale, slot) = (moved(&[1, 0]), share(0).0);
        tale.promote(4, 1, Mandate::Nobody);
        tale.deal((slot, slot), Some(4));
        // It did not know of that slot.
        tale.promote(5, 1, Mandate::Nobody);
        if has_other_place {
            let by = Mandate::Votes { from: tale.group(&[0, 2]), needed: 2 };
            tale.promote(4, 2, by);
        }
        assert_eq!(tale.comes_out(MOVED), expected);
    }
}

#[test]
fn a_takeover_may_take_a_slot_from_a_shard_that_it_never_belonged_to() {
    let (mut tale, slot) = (moved(&[1, 0]), share(0).0);
    tale.promote(5, 2, Mandate::Nobody);
    tale.deal((slot, slot), Some(5));
    assert_eq!(tale.comes_out(MOVED), ["slot-reverted-by-takeover"]);
}

#[test]
fn an_order_that_is_refused_does_not_end_an_earlier_one() {
    let way = "accepted-failover-missing";
    for (is_obeyed, expected) in [(false, Some(way)), (true, None)] {
        let mut tale = Tale::new();
        tale.order(3, Order::FailOver);
        tale.say(3, Notice::Ordered(Order::Replicate));
        if is_obeyed {
            tale.say(3, Notice::Obeyed(Order::Replicate));
        }
        tale.pass(Span::secs(10));
        assert_eq!(tale.ways(MOVED), Vec::from_iter(expected));
    }
}

#[test]
fn a_takeover_has_taken_a_slot_back_though_it_was_replaced_since() {
    let (back, taken) = (
        "unimported-slot-reverted",
        "slot-reverted-by-takeover",
    );
    // The third node is told to take over while the slot is given away, before that, or not at all.
    for (at, expected) in [(1, taken), (0, taken), (2, back)] {
        let (mut tale, slot) = (Tale::new(), share(0).0);
        let epoch = Epoch(9);
        for (step, node) in [1, 0].into_iter().enumerate() {
            if step == at {
                let by = Mandate::Nobody;
                tale.tell(3, Notice::Promoted { over: NodeIx(0), epoch, by });
            }
            tale.order(node, Order::GiveSlot(slot, NodeIx(1)));
        }
        let by = Mandate::Votes { from: tale.group(&[1, 2]), needed: 2 };
        tale.tell(0, Notice::Promoted { over: NodeIx(3), epoch, by });
        assert_eq!(tale.comes_out(MOVED), [expected]);
    }
}

#[test]
fn a_master_may_give_slots_away_that_an_order_has_just_taken_8_5_1() {
    let ([from, to], slot) = ([0, 1].map(NodeIx), share(0).0);
    let by = |tale: &mut Tale, needed| match needed {
        0 => Mandate::Nobody,
        _ => Mandate::Votes { from: tale.group(&[1, 2]), needed },
    };
    for (order, needed, way) in [
        (Some(Order::TakeOver), 0, "slot-reverted-by-takeover"),
        (Some(Order::ForceFailOver), 2, "slot-reverted-by-force"),
        (Some(Order::FailOver), 2, "atomic-migration-reverted"),
        (None, 2, "slot-moved-by-replaced-master"),
    ] {
        let mut tale = Tale::new();
        tale.order(1, Order::ImportSlots);
        tale.tell(1, Notice::SlotMigration { from, to, slots: 1, begins: true });
        order.into_iter().for_each(|order| tale.order(3, order));
        let by = by(&mut tale, needed);
        tale.promote(3, 0, by);
        let gone = Notice::Slots { first: slot, last: slot, from: Some(from), to: Some(to) };
        [1, 0].into_iter().for_each(|node| tale.tell(node, gone));
        tale.deal((slot, slot), Some(3));
        assert_eq!(tale.comes_out(MOVED), [way]);
    }
}

#[test]
fn a_takeover_stays() {
    let taken_over = || {
        let mut tale = Tale::new();
        tale.tell(3, Notice::Ordered(Order::TakeOver));
        tale.promote(3, 0, Mandate::Nobody);
        tale.tell_all(follows(0, 3));
        tale
    };
    assert_eq!(taken_over().comes_out(MOVED), NOTHING);
    let mut tale = taken_over();
    tale.tell_all(Notice::Role { of: NodeIx(0), role: NodeRole::Master });
    tale.tell_all(follows(3, 0));
    tale.deal(share(0), Some(0));
    assert_eq!(tale.comes_out(MOVED), ["takeover-reverted"]);
}

#[test]
fn a_takeover_that_came_before_a_failover_undoes_it() {
    for (is_voted, expected) in
        [(false, "slot-reverted-by-takeover"), (true, "failover-reverted")]
    {
        let mut tale = Tale::new();
        let from = tale.group(&[1, 2]);
        let votes = Mandate::Votes { from, needed: 2 };
        tale.promote(4, 0, if is_voted { votes } else { Mandate::Nobody });
        tale.tell(3, Notice::Ordered(Order::FailOver));
        tale.promote(3, 0, votes);
        for of in [0, 3] {
            tale.tell_all(follows(of, 4));
        }
        tale.deal(share(0), Some(4));
        assert_eq!(tale.comes_out(MOVED), [expected]);
    }
}

#[test]
fn a_master_whose_slots_have_all_moved_may_follow_their_new_owner() {
    let ([from, to], (first, last)) = ([3, 1].map(NodeIx), share(0));
    for (is_ordered, expected) in [(true, vec![]), (false, vec!["takeover-reverted"])] {
        let mut tale = Tale::new();
        tale.tell(3, Notice::Ordered(Order::TakeOver));
        tale.promote(3, 0, Mandate::Nobody);
        if is_ordered {
            tale.order(1, Order::ImportSlots);
            tale.tell(1, Notice::SlotMigration { from, to, slots: 5_000, begins: true });
            // It goes on if another node loses its disk.
            tale.fault(&Fault::LoseConfig(NodeNo(5)));
        }
        tale.tell_all(Notice::Slots { first, last, from: Some(from), to: Some(to) });
        for of in [NodeIx(0), from] {
            tale.tell_all(Notice::Role { of, role: NodeRole::Replica(Some(to)) });
        }
        assert_eq!(tale.comes_out(MOVED), expected);
    }
}

#[test]
fn slots_that_have_moved_on_leave_their_first_owner_behind_all_the_same() {
    // Master 0 gives all its slots to master 1, and follows it. Then master 2 gets them, or a node loses its disk, or
    // its replica goes to master 2.
    let (first, last) = share(0);
    let passes = |tale: &mut Tale, [from, to]: [u32; 2]| {
        let (begins, [old, new]) = (true, [from, to].map(NodeIx));
        tale.tell(to, Notice::SlotMigration { from: old, to: new, slots: 5_000, begins });
        tale.tell_all(Notice::Slots { first, last, from: Some(old), to: Some(new) });
    };
    for then in 0..3 {
        let mut tale = Tale::new();
        tale.order(3, Order::ForceFailOver);
        let from = tale.group(&[1, 2]);
        tale.promote(3, 0, Mandate::Votes { from, needed: 2 });
        passes(&mut tale, [3, 1]);
        for of in [0, 3] {
            tale.tell_all(follows(of, 1));
        }
        match then {
            0 => passes(&mut tale, [1, 2]),
            1 => tale.fault(&Fault::LoseConfig(NodeNo(2))),
            _ => {
                tale.tell(3, Notice::Migrated { from: NodeIx(1), to: NodeIx(2) });
                tale.tell_all(follows(3, 2));
            }
        }
        assert_eq!(tale.comes_out(MOVED), NOTHING, "{then}");
    }
}

#[test]
fn a_takeover_that_was_never_saved_or_heard_is_not_missed() {
    for (is_saved, is_heard, expected) in
        [(true, true, vec!["takeover-reverted"]), (false, true, vec![]), (true, false, vec![])]
    {
        let mut tale = Tale::new();
        tale.tell(3, Notice::Ordered(Order::TakeOver));
        tale.tell(3, Notice::Promoted { over: NodeIx(0), epoch: Epoch(9), by: Mandate::Nobody });
        if is_saved {
            tale.save(3, Span::ZERO);
        }
        if is_heard {
            tale.tell(1, Notice::Role { of: NodeIx(3), role: NodeRole::Master });
        }
        tale.die(3);
        tale.start(3);
        assert_eq!(tale.comes_out(MOVED), expected);
    }
}
