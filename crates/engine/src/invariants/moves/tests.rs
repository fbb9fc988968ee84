//! Slots and places of masters that stay where they were moved to, and those that may go on.

use super::*;
use crate::invariants::mock_cluster::{MockCluster, config, slot_range};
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
fn moved(commanded: &[u32]) -> MockCluster {
    let (mut mock, slot) = (MockCluster::new(), slot_range(0).0);
    mock.order(1, AdminCommand::Import(slot));
    for &node in commanded {
        mock.order(node, AdminCommand::GiveSlot(slot, NodeIx(1)));
    }
    mock.assign_slots((slot, slot), Some(1));
    mock
}

#[test]
fn a_slot_does_not_go_back() {
    assert_eq!(moved(&[1, 0]).final_violations(MOVED), NOTHING);
    let back = "moved-slot-reverted";
    for (commanded, expected) in [(&[1, 0][..], &[back][..]), (&[1], &[])] {
        let mut mock = moved(commanded);
        mock.assign_slots((slot_range(0).0, slot_range(0).0), Some(0));
        assert_eq!(mock.final_violations(MOVED), expected, "{commanded:?}");
    }
}

#[test]
fn a_moved_slot_may_be_claimed_by_none() {
    let reason = "moved-slot-disowned";
    let slot = slot_range(0).0;
    let mut mock = moved(&[1, 0]);
    mock.assign_slots((slot, slot), Some(0));
    mock.emit(0, Notice::Slots { first: slot, last: slot, from: None, to: Some(NodeIx(1)) });
    assert_eq!(mock.final_violations(MOVED), [reason]);
}

#[test]
fn atomically_migrated_slot_stays_moved() {
    let (slot, [from, to]) = (slot_range(0).0, [0, 1].map(NodeIx));
    let migrated = Notice::Slots { first: slot, last: slot, from: Some(from), to: Some(to) };
    let back = "moved-slot-reverted";
    // As long as the old owner has not heard of it, the slot may still be its own.
    for (informed, expected) in [(&[1, 0][..], &[back][..]), (&[1], &[])] {
        let mut mock = MockCluster::new();
        mock.order(1, AdminCommand::ImportSlots);
        mock.emit(1, Notice::SlotMigration { from, to, slots: 1, begins: true });
        informed.iter().for_each(|&node| mock.emit(node, migrated));
        mock.assign_slots((slot, slot), Some(0));
        assert_eq!(mock.final_violations(MOVED), expected, "{informed:?}");
    }
}

#[test]
fn successor_of_old_owner_does_not_get_a_moved_slot() {
    for (needed, reason) in [(2, "slot-reverted-by-failover"), (0, "slot-reverted-by-takeover")] {
        let mut mock = moved(&[1, 0]);
        mock.kill(0);
        let from = mock.group(&[1, 2]);
        let by = if needed > 0 {
            PromotionBasis::Votes { from, needed }
        } else {
            PromotionBasis::Nobody
        };
        mock.promote(3, 0, by);
        assert_eq!(mock.final_violations(MOVED), [reason]);
    }
    // A slot that its new owner has not imported is no safer from a takeover.
    let (mut mock, slot) = (MockCluster::new(), slot_range(0).0);
    [1, 0].iter().for_each(|&node| mock.order(node, AdminCommand::GiveSlot(slot, NodeIx(1))));
    mock.assign_slots((slot, slot), Some(1));
    mock.promote(3, 0, PromotionBasis::Nobody);
    assert_eq!(mock.final_violations(MOVED), ["slot-reverted-by-takeover"]);
    let mut mock = moved(&[1, 0]);
    mock.kill(1);
    mock.promote(4, 1, PromotionBasis::Nobody);
    mock.assign_slots((slot_range(0).0, slot_range(0).0), Some(4));
    assert_eq!(
        mock.final_violations(MOVED),
        NOTHING,
        "it is with who has taken over from its new owner"
    );
}

#[test]
fn accepted_failover_must_complete() {
    let mut mock = MockCluster::new();
    mock.order(3, AdminCommand::FailOver);
    assert_eq!(mock.final_violations(MOVED), ["accepted-failover-missing"]);
}

#[test]
fn forgotten_replica_gets_no_votes_5_1() {
    for (forgotten, expected) in [(true, &[][..]), (false, &["accepted-failover-missing"])] {
        let mut mock = MockCluster::new();
        if forgotten {
            mock.emit(1, Notice::Forgotten(NodeIx(3)));
        }
        mock.order(3, AdminCommand::FailOver);
        assert_eq!(mock.final_violations(MOVED), expected);
    }
}

#[test]
fn a_replica_is_refused_votes_while_a_slot_is_given_away_8_4_6() {
    let slot = slot_range(0).0;
    let late = "accepted-failover-missing";
    // Master 1 gets a slot of master 0, whose replica is told to take over.
    for (commanded, is_late) in [(&[2][..], false), (&[2, 0], false), (&[2, 0, 1], true)] {
        let mut mock = MockCluster::new();
        commanded
            .iter()
            .for_each(|&node| mock.order(node, AdminCommand::GiveSlot(slot, NodeIx(1))));
        mock.order(3, AdminCommand::FailOver);
        assert_eq!(mock.final_violations(MOVED).contains(&late), is_late, "{commanded:?}");
    }
}

#[test]
fn failover_is_exempt_while_links_reconnect_3_7() {
    let late = "accepted-failover-missing";
    let pause = [Fault::Pause(NodeNo(3)), Fault::Resume(NodeNo(3))];
    let cut = [Fault::Partition(vec![vec![NodeNo(3)]]), Fault::Heal];
    for (after, expected) in [(Span::ZERO, &[][..]), (Span::secs(2), &[late][..])] {
        let mut mock = MockCluster::new();
        mock.exit_process(3);
        mock.advance(Span::secs(1));
        mock.boot(3);
        mock.advance(after);
        mock.order(3, AdminCommand::ForceFailOver);
        assert_eq!(mock.final_violations(MOVED), expected);
    }
    for [begin, end] in [pause, cut] {
        for (after, expected) in [(Span::ZERO, &[][..]), (Span::secs(2), &[late][..])] {
            let mut mock = MockCluster::new();
            mock.fault(&begin);
            mock.fault(&end);
            mock.advance(after);
            mock.order(3, AdminCommand::FailOver);
            assert_eq!(mock.final_violations(MOVED), expected);
        }
    }
}

#[test]
fn last_failover_command_wins() {
    let undone = "failover-reverted";
    for (is_ordered, again, expected) in
        [(true, false, &[][..]), (true, true, &[]), (false, false, &[undone])]
    {
        // Master 0 has replicas 3 and 4.
        let mut mock = MockCluster::new();
        mock.emit_all(follows(4, 0));
        let by = PromotionBasis::Votes { from: mock.group(&[1, 2]), needed: 2 };
        mock.order(3, AdminCommand::FailOver);
        mock.promote(3, 0, by);
        mock.advance(Span::secs(1));
        if is_ordered {
            mock.order(4, AdminCommand::ForceFailOver);
        }
        mock.promote(4, 0, by);
        mock.emit_all(follows(0, 4));
        mock.emit_all(follows(3, 4));
        if again {
            // It is a master by now, and refuses that.
            mock.emit(4, Notice::Ordered(AdminCommand::FailOver));
        }
        assert_eq!(mock.final_violations(MOVED), expected);
    }
}

#[test]
fn when_a_master_has_failed_any_replica_may_be_elected_8_2() {
    for (order, expected) in [
        (AdminCommand::FailOver, &[][..]),
        (AdminCommand::ForceFailOver, &["forced-failover-reverted"]),
    ] {
        let mut mock = MockCluster::new();
        mock.emit_all(follows(4, 0));
        let by = PromotionBasis::Votes { from: mock.group(&[1, 2]), needed: 2 };
        mock.order(3, order);
        mock.kill(0);
        mock.promote(3, 0, by);
        mock.promote(4, 0, by);
        mock.emit_all(follows(3, 4));
        assert_eq!(mock.final_violations(MOVED), expected);
    }
}

#[test]
fn second_replica_may_win_if_votes_are_not_spaced() {
    let undone = &["forced-failover-reverted"][..];
    for (is_spaced, has_heard, expected) in
        [(false, false, &[][..]), (false, true, undone), (true, false, undone)]
    {
        let mut mock = MockCluster::new();
        let baseline = Version::default();
        let version = if is_spaced { baseline } else { baseline.with(Rule::VotesAreNotSpaced) };
        mock.emit(4, Notice::Settings(Settings::from(&Config { version, ..config() })));
        mock.emit_all(follows(4, 0));
        let by = PromotionBasis::Votes { from: mock.group(&[1, 2]), needed: 2 };
        mock.order(3, AdminCommand::ForceFailOver);
        mock.kill(0);
        mock.emit(3, Notice::Promoted { over: NodeIx(0), epoch: Epoch(99), by });
        if has_heard {
            mock.emit(4, Notice::Role { of: NodeIx(3), role: NodeRole::Master });
        }
        mock.promote(4, 0, by);
        mock.emit_all(follows(3, 4));
        assert_eq!(mock.final_violations(MOVED), expected);
    }
}

#[test]
fn first_replica_may_win_late_if_votes_are_not_spaced() {
    let undone = &["forced-failover-reverted"][..];
    for (has_heard, expected) in [(false, &[][..]), (true, undone)] {
        let mut mock = MockCluster::new();
        let version = Version::default().with(Rule::VotesAreNotSpaced);
        mock.emit(4, Notice::Settings(Settings::from(&Config { version, ..config() })));
        mock.emit_all(follows(4, 0));
        let by = PromotionBasis::Votes { from: mock.group(&[1, 2]), needed: 2 };
        mock.order(4, AdminCommand::ForceFailOver);
        mock.kill(0);
        mock.emit(3, Notice::Promoted { over: NodeIx(0), epoch: Epoch(101), by });
        if has_heard {
            mock.emit(4, Notice::Role { of: NodeIx(3), role: NodeRole::Master });
        }
        mock.emit(4, Notice::Promoted { over: NodeIx(0), epoch: Epoch(100), by });
        mock.promote(3, 0, by);
        mock.emit_all(follows(4, 3));
        assert_eq!(mock.final_violations(MOVED), expected);
    }
}

#[test]
fn later_takeover_supersedes_earlier_failover() {
    // Master 0 has replicas 3 and 4. Replica 4 asks for votes, and replica 3 is told to take over before it has got them.
    let mut mock = MockCluster::new();
    let version = Version::default().with(Rule::VotesAreNotSpaced);
    mock.emit(4, Notice::Settings(Settings::from(&Config { version, ..config() })));
    mock.emit_all(follows(4, 0));
    mock.order(4, AdminCommand::FailOver);
    mock.advance(Span::millis(100));
    mock.order(3, AdminCommand::TakeOver);
    let epoch = Notice::ConfigEpoch { of: NodeIx(3), epoch: Epoch(99) };
    mock.emit_batch(
        3,
        [Notice::Promoted { over: NodeIx(0), epoch: Epoch(99), by: PromotionBasis::Nobody }, epoch],
    );
    let by = PromotionBasis::Votes { from: mock.group(&[1, 2]), needed: 2 };
    mock.promote(4, 0, by);
    mock.emit_all(follows(4, 3));
    assert_eq!(mock.final_violations(MOVED), [""; 0]);
}

#[test]
fn concurrent_failovers_may_finish_in_any_order_8_4() {
    for (is_spaced, has_heard, expected) in [
        (false, false, &[][..]),
        (false, true, &["failover-reverted"]),
        (true, false, &["failover-reverted"]),
    ] {
        // Master 0 has replicas 3 and 4, and replica 4 is told first.
        let mut mock = MockCluster::new();
        let baseline = Version::default();
        let version = if is_spaced { baseline } else { baseline.with(Rule::VotesAreNotSpaced) };
        mock.emit(4, Notice::Settings(Settings::from(&Config { version, ..config() })));
        mock.emit_all(follows(4, 0));
        mock.order(4, AdminCommand::ForceFailOver);
        mock.order(3, AdminCommand::FailOver);
        let by = PromotionBasis::Votes { from: mock.group(&[1, 2]), needed: 2 };
        mock.emit(3, Notice::Promoted { over: NodeIx(0), epoch: Epoch(99), by });
        if has_heard {
            mock.emit(4, Notice::Role { of: NodeIx(3), role: NodeRole::Master });
        }
        mock.promote(4, 0, by);
        mock.emit_all(follows(3, 4));
        assert_eq!(mock.final_violations(MOVED), expected);
    }
}

#[test]
fn replica_waits_for_backlog_after_long_cut_3_9_2() {
    let late = "accepted-failover-missing";
    for (after, expected) in [(5, &[][..]), (25, &[late])] {
        let mut mock = MockCluster::new();
        mock.fault(&Fault::Partition(vec![vec![NodeNo(3)]]));
        mock.advance(Span::secs(20));
        mock.fault(&Fault::Heal);
        mock.advance(Span::secs(after));
        mock.order(3, AdminCommand::FailOver);
        assert_eq!(mock.final_violations(MOVED), expected, "{after}");
    }
}

#[test]
fn a_replica_does_not_take_over_when_all_slots_of_its_master_have_moved_8_4_6() {
    let late = "accepted-failover-missing";
    let (first, last) = slot_range(0);
    let (from, to) = (NodeIx(0), NodeIx(1));
    for (has_moved, expected) in [(true, &[][..]), (false, &[late])] {
        let mut mock = MockCluster::new();
        mock.emit(1, Notice::SlotMigration { from, to, slots: 5_000, begins: true });
        mock.order(3, AdminCommand::ForceFailOver);
        if has_moved {
            mock.emit(1, Notice::Slots { first, last, from: Some(from), to: Some(to) });
            mock.emit(3, follows(3, 1));
        }
        assert_eq!(mock.final_violations(MOVED), expected);
    }
}

#[test]
fn failover_request_ends_when_node_is_replaced() {
    for (is_replaced, expected) in [(true, &[][..]), (false, &["takeover-reverted"])] {
        let mut mock = MockCluster::new();
        mock.order(3, AdminCommand::TakeOver);
        mock.promote(3, 0, PromotionBasis::Nobody);
        let by = PromotionBasis::Votes { from: mock.group(&[1, 2]), needed: 2 };
        if is_replaced {
            // Node 4 takes its place, and node 3 is elected when that one has failed.
            for (successor, over) in [(4, 3), (3, 4)] {
                let over = NodeIx(over);
                mock.emit(successor, Notice::Promoted { over, epoch: Epoch(101), by });
            }
        }
        mock.emit_all(follows(3, 0));
        assert_eq!(mock.final_violations(MOVED), expected);
    }
}

#[test]
fn one_of_two_requested_failovers_is_enough() {
    let mut mock = MockCluster::new();
    mock.order(3, AdminCommand::ForceFailOver);
    let from = mock.group(&[1, 2]);
    mock.promote(4, 0, PromotionBasis::Votes { from, needed: 2 });
    assert_eq!(mock.final_violations(MOVED), NOTHING);
}

#[test]
fn a_moved_slot_may_be_with_any_successor_of_its_owner() {
    let elsewhere = "moved-slot-elsewhere";
    for (has_other_place, expected) in [(false, &[][..]), (true, &[elsewhere])] {
        let (mut mock, slot) = (moved(&[1, 0]), slot_range(0).0);
        mock.promote(4, 1, PromotionBasis::Nobody);
        mock.assign_slots((slot, slot), Some(4));
        // It did not know of that slot.
        mock.promote(5, 1, PromotionBasis::Nobody);
        if has_other_place {
            let by = PromotionBasis::Votes { from: mock.group(&[0, 2]), needed: 2 };
            mock.promote(4, 2, by);
        }
        assert_eq!(mock.final_violations(MOVED), expected);
    }
}

#[test]
fn a_takeover_may_take_a_slot_from_a_shard_that_it_never_belonged_to() {
    let (mut mock, slot) = (moved(&[1, 0]), slot_range(0).0);
    mock.promote(5, 2, PromotionBasis::Nobody);
    mock.assign_slots((slot, slot), Some(5));
    assert_eq!(mock.final_violations(MOVED), ["slot-reverted-by-takeover"]);
}

#[test]
fn refused_command_keeps_earlier_request() {
    let reason = "accepted-failover-missing";
    for (is_obeyed, expected) in [(false, Some(reason)), (true, None)] {
        let mut mock = MockCluster::new();
        mock.order(3, AdminCommand::FailOver);
        mock.emit_partial(3, Notice::Ordered(AdminCommand::Replicate));
        if is_obeyed {
            mock.emit_partial(3, Notice::Obeyed(AdminCommand::Replicate));
        }
        mock.advance(Span::secs(10));
        assert_eq!(mock.reasons(MOVED), Vec::from_iter(expected));
    }
}

#[test]
fn takeover_is_blamed_even_after_replacement() {
    let (back, taken) = ("unimported-slot-reverted", "slot-reverted-by-takeover");
    // The third node is told to take over while the slot is given away, before that, or not at all.
    for (at, expected) in [(1, taken), (0, taken), (2, back)] {
        let (mut mock, slot) = (MockCluster::new(), slot_range(0).0);
        let epoch = Epoch(9);
        for (step, node) in [1, 0].into_iter().enumerate() {
            if step == at {
                let by = PromotionBasis::Nobody;
                mock.emit(3, Notice::Promoted { over: NodeIx(0), epoch, by });
            }
            mock.order(node, AdminCommand::GiveSlot(slot, NodeIx(1)));
        }
        let by = PromotionBasis::Votes { from: mock.group(&[1, 2]), needed: 2 };
        mock.emit(0, Notice::Promoted { over: NodeIx(3), epoch, by });
        assert_eq!(mock.final_violations(MOVED), [expected]);
    }
}

#[test]
fn master_may_assign_slots_lost_to_failover_8_5_1() {
    let ([from, to], slot) = ([0, 1].map(NodeIx), slot_range(0).0);
    let by = |mock: &mut MockCluster, needed| match needed {
        0 => PromotionBasis::Nobody,
        _ => PromotionBasis::Votes { from: mock.group(&[1, 2]), needed },
    };
    for (order, needed, reason) in [
        (Some(AdminCommand::TakeOver), 0, "slot-reverted-by-takeover"),
        (Some(AdminCommand::ForceFailOver), 2, "slot-reverted-by-force"),
        (Some(AdminCommand::FailOver), 2, "atomic-migration-reverted"),
        (None, 2, "slot-moved-by-replaced-master"),
    ] {
        let mut mock = MockCluster::new();
        mock.order(1, AdminCommand::ImportSlots);
        mock.emit(1, Notice::SlotMigration { from, to, slots: 1, begins: true });
        order.into_iter().for_each(|order| mock.order(3, order));
        let by = by(&mut mock, needed);
        mock.promote(3, 0, by);
        let migrated = Notice::Slots { first: slot, last: slot, from: Some(from), to: Some(to) };
        [1, 0].into_iter().for_each(|node| mock.emit(node, migrated));
        mock.assign_slots((slot, slot), Some(3));
        assert_eq!(mock.final_violations(MOVED), [reason]);
    }
}

#[test]
fn takeover_must_persist() {
    let taken_over = || {
        let mut mock = MockCluster::new();
        mock.emit(3, Notice::Ordered(AdminCommand::TakeOver));
        mock.promote(3, 0, PromotionBasis::Nobody);
        mock.emit_all(follows(0, 3));
        mock
    };
    assert_eq!(taken_over().final_violations(MOVED), NOTHING);
    let mut mock = taken_over();
    mock.emit_all(Notice::Role { of: NodeIx(0), role: NodeRole::Master });
    mock.emit_all(follows(3, 0));
    mock.assign_slots(slot_range(0), Some(0));
    assert_eq!(mock.final_violations(MOVED), ["takeover-reverted"]);
}

#[test]
fn a_takeover_that_came_before_a_failover_undoes_it() {
    for (is_voted, expected) in [(false, "slot-reverted-by-takeover"), (true, "failover-reverted")]
    {
        let mut mock = MockCluster::new();
        let from = mock.group(&[1, 2]);
        let votes = PromotionBasis::Votes { from, needed: 2 };
        mock.promote(4, 0, if is_voted { votes } else { PromotionBasis::Nobody });
        mock.emit(3, Notice::Ordered(AdminCommand::FailOver));
        mock.promote(3, 0, votes);
        for of in [0, 3] {
            mock.emit_all(follows(of, 4));
        }
        mock.assign_slots(slot_range(0), Some(4));
        assert_eq!(mock.final_violations(MOVED), [expected]);
    }
}

#[test]
fn a_master_whose_slots_have_all_moved_may_follow_their_new_owner() {
    let ([from, to], (first, last)) = ([3, 1].map(NodeIx), slot_range(0));
    for (is_ordered, expected) in [(true, vec![]), (false, vec!["takeover-reverted"])] {
        let mut mock = MockCluster::new();
        mock.emit(3, Notice::Ordered(AdminCommand::TakeOver));
        mock.promote(3, 0, PromotionBasis::Nobody);
        if is_ordered {
            mock.order(1, AdminCommand::ImportSlots);
            mock.emit(1, Notice::SlotMigration { from, to, slots: 5_000, begins: true });
            // It goes on if another node loses its disk.
            mock.fault(&Fault::LoseConfig(NodeNo(5)));
        }
        mock.emit_all(Notice::Slots { first, last, from: Some(from), to: Some(to) });
        for of in [NodeIx(0), from] {
            mock.emit_all(Notice::Role { of, role: NodeRole::Replica(Some(to)) });
        }
        assert_eq!(mock.final_violations(MOVED), expected);
    }
}

#[test]
fn emptied_master_stays_exempt_when_slots_move_again() {
    // Master 0 gives all its slots to master 1, and follows it. Then master 2 gets them, or a node loses its disk, or
    // its replica goes to master 2.
    let (first, last) = slot_range(0);
    let passes = |mock: &mut MockCluster, [from, to]: [u32; 2]| {
        let (begins, [old, new]) = (true, [from, to].map(NodeIx));
        mock.emit(to, Notice::SlotMigration { from: old, to: new, slots: 5_000, begins });
        mock.emit_all(Notice::Slots { first, last, from: Some(old), to: Some(new) });
    };
    for then in 0..3 {
        let mut mock = MockCluster::new();
        mock.order(3, AdminCommand::ForceFailOver);
        let from = mock.group(&[1, 2]);
        mock.promote(3, 0, PromotionBasis::Votes { from, needed: 2 });
        passes(&mut mock, [3, 1]);
        for of in [0, 3] {
            mock.emit_all(follows(of, 1));
        }
        match then {
            0 => passes(&mut mock, [1, 2]),
            1 => mock.fault(&Fault::LoseConfig(NodeNo(2))),
            _ => {
                mock.emit(3, Notice::Migrated { from: NodeIx(1), to: NodeIx(2) });
                mock.emit_all(follows(3, 2));
            }
        }
        assert_eq!(mock.final_violations(MOVED), NOTHING, "{then}");
    }
}

#[test]
fn unsaved_or_unannounced_takeover_is_exempt() {
    for (is_saved, is_heard, expected) in
        [(true, true, vec!["takeover-reverted"]), (false, true, vec![]), (true, false, vec![])]
    {
        let mut mock = MockCluster::new();
        mock.emit(3, Notice::Ordered(AdminCommand::TakeOver));
        mock.emit(
            3,
            Notice::Promoted { over: NodeIx(0), epoch: Epoch(9), by: PromotionBasis::Nobody },
        );
        if is_saved {
            mock.save(3, Span::ZERO);
        }
        if is_heard {
            mock.emit(1, Notice::Role { of: NodeIx(3), role: NodeRole::Master });
        }
        mock.exit_process(3);
        mock.start(3);
        assert_eq!(mock.final_violations(MOVED), expected);
    }
}
