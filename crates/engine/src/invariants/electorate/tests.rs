//! Which masters count, as nodes hear of each other.

use super::*;
use crate::invariants::mock_cluster::{MockCluster, config, moved, slot_range};
use crate::world::Fault;
use sim_node::config::Config;
use sim_node::effect::notice::Settings;
use sim_store::rules::Version;

fn names(nodes: &[u32]) -> Vec<NodeIx> {
    nodes.iter().copied().map(NodeIx).collect()
}

/// The masters in the cluster of a node.
fn masters(mock: &MockCluster, node: u32) -> Vec<NodeIx> {
    mock.electorate().members(mock.view(), NodeNo(node)).collect()
}

fn is_majority(mock: &MockCluster, node: u32, nodes: &[u32]) -> bool {
    mock.electorate().is_majority(mock.view(), NodeNo(node), |name| names(nodes).contains(&name))
}

/// A replica takes over from a master, and no other node hears of that.
fn promote_silently(mock: &mut MockCluster) {
    let (me, epoch) = (NodeIx(3), Epoch(9));
    let by = PromotionBasis::Votes { from: mock.group(&[1, 2]), needed: 2 };
    let promoted = Notice::Promoted { over: NodeIx(0), epoch, by };
    let role = Notice::Role { of: me, role: NodeRole::Master };
    mock.emit_batch(3, [promoted, role, Notice::ConfigEpoch { of: me, epoch }, moved(0, Some(3))]);
}

#[test]
fn newer_of_two_owners_is_counted() {
    let mut mock = MockCluster::new();
    assert_eq!(masters(&mock, 5), names(&[0, 1, 2]));
    promote_silently(&mut mock);
    assert_eq!(masters(&mock, 5), names(&[1, 2, 3]));
    assert_eq!(mock.electorate().lost_last_slot(NodeIx(0)), Some(mock.now()));
    assert!(is_majority(&mock, 5, &[1, 3]) && !is_majority(&mock, 5, &[0, 1]));
}

#[test]
fn a_master_that_has_lost_some_slots_still_counts() {
    let mut mock = MockCluster::new();
    let (first, last) = (slot_range(0).0, slot_range(0).0);
    let epoch = Notice::ConfigEpoch { of: NodeIx(1), epoch: Epoch(9) };
    mock.emit_batch(1, [epoch, Notice::Slots { first, last, from: None, to: Some(NodeIx(1)) }]);
    assert_eq!(masters(&mock, 5), names(&[0, 1, 2]));
}

#[test]
fn a_dead_master_counts_until_all_masters_have_forgotten_it() {
    let mut mock = MockCluster::new();
    mock.exit_process(0);
    for node in [1, 2] {
        assert_eq!(masters(&mock, 5), names(&[0, 1, 2]), "{node} has not forgotten it");
        mock.emit_batch(node, [moved(0, None), Notice::Forgotten(NodeIx(0))]);
    }
    assert_eq!(masters(&mock, 5), names(&[1, 2]));
}

#[test]
fn assigning_slots_in_a_partition_makes_no_majority() {
    for (is_cut, expected) in [(true, true), (false, false)] {
        let mut mock = MockCluster::new();
        if is_cut {
            mock.fault(&Fault::Partition(vec![vec![NodeNo(0), NodeNo(4), NodeNo(5)]]));
        }
        for node in [4, 5] {
            let (of, slot) = (NodeIx(node), slot_range(0).0);
            let slot = Slot::new(slot.number() + node as u16).unwrap();
            let slots = Notice::Slots { first: slot, last: slot, from: None, to: Some(of) };
            let role = Notice::Role { of, role: NodeRole::Master };
            mock.emit_batch(node, [role, Notice::ConfigEpoch { of, epoch: Epoch(9) }, slots]);
        }
        assert_eq!(masters(&mock, 1), names(&[0, 1, 2, 4, 5]));
        mock.advance(Span::secs(5));
        assert_eq!(is_majority(&mock, 1, &[1, 2]), expected);
    }
}

#[test]
fn master_without_slots_is_not_counted() {
    let own = |of, epoch| {
        let of = NodeIx(of);
        let role = Notice::Role { of, role: NodeRole::Master };
        [role, Notice::ConfigEpoch { of, epoch: Epoch(epoch) }]
    };
    for (knows, is_taken) in [(true, false), (false, false), (true, true), (false, true)] {
        // Node 5 is a fourth master. Then replica 4 is cut off and told to take the place of master 1, which gives all its
        // slots to master 0.
        let mut mock = MockCluster::new();
        let slot = slot_range(2).0;
        let given = Notice::Slots { first: slot, last: slot, from: None, to: Some(NodeIx(5)) };
        mock.emit_batch(5, own(5, 8).into_iter().chain([given]));
        mock.advance(Span::secs(5));
        mock.fault(&Fault::Partition(vec![vec![NodeNo(4)]]));
        mock.emit_batch(4, own(4, 9).into_iter().chain([moved(1, Some(4))]));
        for node in [0, 1].into_iter().chain(knows.then_some(2)) {
            mock.emit_batch(node, own(0, 9).into_iter().chain([moved(1, Some(0))]));
        }
        if is_taken {
            // Master 0 hears of node 4, and node 2 does not.
            mock.emit_batch(4, own(4, 10));
            mock.emit_batch(0, own(4, 10).into_iter().chain([moved(1, Some(4))]));
        }
        mock.advance(Span::secs(60));
        let (now, nodes) = (mock.now(), names(&[0, 2]));
        let was_majority = mock.electorate().was_majority(mock.view(), NodeNo(2), now, &nodes);
        assert_eq!(was_majority, knows, "two of three, or two of four");
    }
}

#[test]
fn winner_inherits_slots_assigned_to_its_master() {
    let mut mock = MockCluster::new();
    mock.fault(&Fault::Partition(vec![vec![NodeNo(5)]]));
    let epoch = Notice::ConfigEpoch { of: NodeIx(0), epoch: Epoch(9) };
    for node in [0, 1, 2, 3] {
        mock.emit_batch(node, [epoch, moved(1, Some(0))]);
    }
    let by = PromotionBasis::Votes { from: mock.group(&[1, 2]), needed: 2 };
    mock.emit(3, Notice::Promoted { over: NodeIx(0), epoch: Epoch(10), by });
    let node_view = mock.view().node(NodeNo(3));
    assert_eq!(mock.electorate().settled_for(node_view).to_vec(), names(&[2, 3]), "not master 1");
}

#[test]
fn startup_masters_are_known_to_all() {
    // The cluster is started, and master 0 gets all slots of master 1 and dies before another node hears of it.
    for (is_first, expected) in [(true, true), (false, false)] {
        let (mut electorate, mock) = (Electorate::default(), MockCluster::new());
        let trigger = NoticeTrigger { is_start: is_first, order: None };
        let fault_state = mock.fault_state();
        for node in 0..6 {
            for notice in
                [Notice::ConfigEpoch { of: NodeIx(node), epoch: Epoch(1) }, Notice::AllTold]
            {
                let what = RecordPayload::Notice { node: NodeNo(node), notice };
                electorate.absorb(mock.now(), &what, trigger, mock.view(), fault_state);
            }
        }
        assert_eq!(electorate.settled.len() == 3, expected);
    }
}

#[test]
fn takeover_reports_in_place_of_old_master() {
    let mut mock = MockCluster::new();
    mock.fault(&Fault::Partition(vec![vec![NodeNo(0)]]));
    let took_over = [
        Notice::Promoted { over: NodeIx(0), epoch: Epoch(9), by: PromotionBasis::Nobody },
        Notice::Role { of: NodeIx(3), role: NodeRole::Master },
        Notice::ConfigEpoch { of: NodeIx(3), epoch: Epoch(9) },
        moved(0, Some(3)),
    ];
    // The old master is given a slot before it hears of that.
    let slot = slot_range(2).0;
    let given = Notice::Slots { first: slot, last: slot, from: None, to: Some(NodeIx(0)) };
    mock.emit_batch(0, [Notice::ConfigEpoch { of: NodeIx(0), epoch: Epoch(8) }, given]);
    mock.emit_batch(3, took_over);
    assert_eq!(masters(&mock, 3), names(&[0, 1, 2, 3]));
    let was_majority = |nodes: &[u32]| {
        mock.electorate().was_majority(mock.view(), NodeNo(3), Time::ZERO, &names(nodes))
    };
    assert!(was_majority(&[2, 3]));
    assert!(!was_majority(&[0, 3]), "a master and its successor are one");
}

/// Node 5 becomes a fourth master, and only master 2 has heard of it.
fn with_a_fourth_master() -> MockCluster {
    let mut mock = MockCluster::new();
    let (of, slot) = (NodeIx(5), slot_range(0).0);
    let slots = Notice::Slots { first: slot, last: slot, from: None, to: Some(of) };
    let role = Notice::Role { of, role: NodeRole::Master };
    mock.emit_batch(5, [role, Notice::ConfigEpoch { of, epoch: Epoch(9) }, slots]);
    mock.emit(2, slots);
    mock
}

#[test]
fn master_that_dies_unannounced_may_be_unknown() {
    for (lives_for, is_known) in [(Span::ZERO, false), (Span::secs(2), true)] {
        let mut mock = with_a_fourth_master();
        mock.advance(lives_for);
        mock.exit_process(5);
        mock.advance(Span::secs(60));
        // Two of the three that were there before are a majority for a node that has not heard of the fourth.
        assert_eq!(is_majority(&mock, 1, &[1, 2]), !is_known);
    }
}

#[test]
fn restarted_master_is_silent_while_loading() {
    for has_loaded in [false, true] {
        let mut mock = with_a_fourth_master();
        mock.exit_process(5);
        mock.launch(5);
        if has_loaded {
            mock.emit(5, Notice::Serving);
        }
        mock.advance(Span::secs(60));
        assert_eq!(is_majority(&mock, 1, &[1, 2]), !has_loaded);
    }
}

#[test]
fn master_that_dies_after_propagation_is_known() {
    for informed in [&[0, 1][..], &[0, 1, 2]] {
        // Master 1 gives all its slots to master 0, which dies at once.
        let mut mock = MockCluster::new();
        let epoch = Notice::ConfigEpoch { of: NodeIx(0), epoch: Epoch(9) };
        for &node in informed {
            mock.emit_batch(node, [epoch, moved(1, Some(0))]);
        }
        mock.exit_process(0);
        mock.advance(Span::secs(60));
        assert_eq!(is_majority(&mock, 2, &[1, 2]), informed.len() < 3);
    }
}

#[test]
fn replica_may_miss_last_slots_of_dead_master_5_8() {
    for (lives_for, has_heard, expected) in
        [(Span::ZERO, false, true), (Span::ZERO, true, false), (Span::secs(2), false, false)]
    {
        // All masters have heard of the fourth one.
        let mut mock = with_a_fourth_master();
        let (of, slot) = (NodeIx(5), slot_range(0).0);
        let slots = Notice::Slots { first: slot, last: slot, from: None, to: Some(of) };
        [0, 1].into_iter().chain(has_heard.then_some(4)).for_each(|node| mock.emit(node, slots));
        mock.advance(lives_for);
        mock.exit_process(5);
        mock.advance(Span::secs(60));
        let (now, nodes) = (mock.now(), names(&[1, 2]));
        assert_eq!(mock.electorate().was_majority(mock.view(), NodeNo(4), now, &nodes), expected);
    }
}

#[test]
fn forgotten_node_takes_no_slots_5_1() {
    for (forget, expected) in [(&[0, 1, 2, 4, 5][..], [0, 1, 2]), (&[0, 1, 2, 4], [1, 2, 3])] {
        let mut mock = MockCluster::new();
        promote_silently(&mut mock);
        forget.iter().for_each(|&node| mock.emit(node, Notice::Forgotten(NodeIx(3))));
        assert_eq!(masters(&mock, 5), names(&expected));
    }
}

#[test]
fn either_of_two_masters_with_the_same_slots_and_epoch_counts_5_8_3() {
    for (epoch, expected) in [(9, true), (10, false)] {
        // Replica 3 has taken over from master 0, and so has replica 4, which was cut off.
        let mut mock = MockCluster::new();
        promote_silently(&mut mock);
        let of = NodeIx(4);
        let role = Notice::Role { of, role: NodeRole::Master };
        let epoch = Notice::ConfigEpoch { of, epoch: Epoch(epoch) };
        mock.emit_batch(4, [role, epoch, moved(1, Some(1)), moved(0, Some(4))]);
        mock.advance(Span::secs(60));
        let was_majority = |nodes: &[u32]| {
            mock.electorate().was_majority(mock.view(), NodeNo(5), mock.now(), &names(nodes))
        };
        assert!(was_majority(&[2, 4]));
        assert_eq!(was_majority(&[2, 3]), expected);
        assert!(!was_majority(&[3, 4]), "they are one");
    }
}

#[test]
fn master_votes_until_it_learns_of_successor_5_8_5() {
    for (seconds, is_cut, expected) in [(0, false, true), (0, true, false), (5, false, false)] {
        let mut mock = MockCluster::new();
        promote_silently(&mut mock);
        if is_cut {
            mock.fault(&Fault::Partition(vec![vec![NodeNo(0)]]));
        }
        mock.advance(Span::secs(seconds) + Span::millis(1));
        let was_majority = |nodes: &[u32]| {
            mock.electorate().was_majority(mock.view(), NodeNo(4), mock.now(), &names(nodes))
        };
        assert_eq!(was_majority(&[0, 2]), expected, "{seconds} {is_cut}");
        assert!(!was_majority(&[0, 3]), "a master and its successor are one");
    }
}

#[test]
fn a_master_votes_while_its_successor_is_dead() {
    for is_dead in [false, true] {
        let mut mock = MockCluster::new();
        promote_silently(&mut mock);
        if is_dead {
            mock.exit_process(3);
        }
        mock.advance(Span::secs(10));
        let voters = names(&[0, 1]);
        assert_eq!(
            mock.electorate().was_majority(mock.view(), NodeNo(5), mock.now(), &voters),
            is_dead
        );
    }
}

#[test]
fn a_master_votes_while_its_successor_is_cut_off_with_a_minority() {
    for (side, expected) in [(&[3][..], true), (&[3, 1], false), (&[3, 0], false)] {
        let mut mock = MockCluster::new();
        promote_silently(&mut mock);
        let side = side.iter().copied().map(NodeNo).collect();
        mock.fault(&Fault::Partition(vec![side]));
        mock.advance(Span::secs(60));
        let was_majority = |mock: &MockCluster| {
            mock.electorate().was_majority(mock.view(), NodeNo(4), mock.now(), &names(&[0, 2]))
        };
        assert_eq!(was_majority(&mock), expected);
        mock.fault(&Fault::Heal);
        mock.advance(Span::secs(1));
        assert_eq!(was_majority(&mock), expected);
        mock.advance(Span::secs(5));
        assert!(!was_majority(&mock), "it has heard of its successor by now");
    }
}

#[test]
fn demoted_master_has_no_vote_in_a_partition() {
    for follows in [true, false] {
        let mut mock = MockCluster::new();
        let by = PromotionBasis::Nobody;
        mock.emit(3, Notice::Promoted { over: NodeIx(0), epoch: Epoch(9), by });
        let role = Notice::Role { of: NodeIx(3), role: NodeRole::Master };
        mock.emit_batch(3, [role, moved(0, Some(3))]);
        if follows {
            let role = NodeRole::Replica(Some(NodeIx(3)));
            mock.emit_batch(0, [moved(0, Some(3)), Notice::Role { of: NodeIx(0), role }]);
        }
        mock.fault(&Fault::Partition(vec![vec![NodeNo(0), NodeNo(1)]]));
        mock.advance(Span::secs(60));
        assert_eq!(is_majority(&mock, 1, &[0, 1]), !follows);
    }
}

#[test]
fn manual_failover_may_leave_vote_with_old_master() {
    for (has_rule, expected) in [(false, [false, true]), (true, [true, false])] {
        let mut mock = MockCluster::new();
        if has_rule {
            let version = Version::default().with(Rule::TakeoversHaveNoVote);
            mock.emit(3, Notice::Settings(Settings::from(&Config { version, ..config() })));
        }
        mock.order(3, AdminCommand::ForceFailOver);
        mock.fault(&Fault::Partition(vec![vec![NodeNo(0), NodeNo(1)]]));
        promote_silently(&mut mock);
        mock.advance(Span::secs(1));
        let (now, nodes) = (mock.now(), names(&[0, 1]));
        let was_majority = mock.electorate().was_majority(mock.view(), NodeNo(4), now, &nodes);
        let has_vote = mock.electorate().has_vote(mock.view(), NodeIx(3));
        assert_eq!([was_majority, has_vote], expected);
    }
}

#[test]
fn master_may_vote_for_a_second_replica() {
    let mut mock = MockCluster::new();
    promote_silently(&mut mock);
    let by = PromotionBasis::Votes { from: mock.group(&[0, 1]), needed: 2 };
    mock.emit(4, Notice::Promoted { over: NodeIx(0), epoch: Epoch(10), by });
    let (now, nodes) = (mock.now(), names(&[0, 1]));
    assert!(mock.electorate().was_majority(mock.view(), NodeNo(4), now, &nodes));
}

#[test]
fn replaced_master_counts_until_it_steps_down() {
    let mut mock = MockCluster::new();
    promote_silently(&mut mock);
    let replaced = mock.now();
    mock.advance(Span::secs(3));
    let since = mock.now();
    let was_majority = |mock: &MockCluster| {
        mock.electorate().was_majority(mock.view(), NodeNo(1), since, &names(&[0, 1]))
    };
    assert!(replaced < since && !was_majority(&mock));
    mock.emit(0, moved(0, Some(3)));
    assert!(was_majority(&mock), "it has only just ceased to claim any slots");
}

#[test]
fn a_run_is_covered_by_neighbours_without_a_gap() {
    let run = |first, last| (Slot::new(first).unwrap(), Slot::new(last).unwrap());
    assert!(is_covered(run(5, 9), &[run(0, 6), run(7, 12)]));
    assert!(!is_covered(run(5, 9), &[run(0, 6), run(8, 12)]));
    assert!(!is_covered(run(5, 9), &[run(0, 8)]) && !is_covered(run(5, 9), &[]));
}
