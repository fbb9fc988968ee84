//! What a cluster owes when nodes die, and what it may do instead.

use super::*;
use crate::invariants::mock_cluster::{MockCluster, config, slot_range};
use crate::world::Fault;
use sim_node::config::Config;
use sim_node::effect::notice::{FailEvidence, PromotionBasis, Settings, Suspicion};
use sim_store::time::Millis;

#[test]
fn dead_node_is_marked_fail() {
    let mut mock = MockCluster::new();
    mock.exit_process(5);
    let reason = "never-pfail";
    assert_eq!(mock.final_violations(Invariant::DeadNodesAreDetected), [reason]);
    let mut mock = MockCluster::new();
    mock.kill(5);
    assert_eq!(mock.final_violations(Invariant::DeadNodesAreDetected), [""; 0]);
}

/// Master 0 dies, and this comes of it.
fn after_master_dies(then: impl FnOnce(&mut MockCluster)) -> Vec<&'static str> {
    let mut mock = MockCluster::new();
    mock.kill(0);
    then(&mut mock);
    mock.final_violations(Invariant::ShardsGetNewMasters)
}

#[test]
fn a_replica_takes_over_from_a_dead_master() {
    assert_eq!(after_master_dies(|_| {}), ["no-election"]);
    assert_eq!(after_master_dies(|mock| mock.promote(3, 0, PromotionBasis::Nobody)), [""; 0]);
    let refused = |mock: &mut MockCluster| {
        let (to, epoch) = (NodeIx(3), sim_node::wire::packet::Epoch(9));
        mock.emit(3, Notice::Election { epoch, rank: 0, delay: Millis(500), offset: 0 });
        mock.emit(1, Notice::VoteRefused { to, epoch, why: Denial::AlreadyVoted });
    };
    assert_eq!(after_master_dies(refused), ["denied-already-voted"]);
}

#[test]
fn voter_may_miss_fail_message_after_fault_3_7() {
    let reason = "denied-master-up";
    for (after, expected) in [(Span::ZERO, &[][..]), (Span::secs(1), &[reason])] {
        let mut mock = MockCluster::new();
        mock.exit_process(0);
        mock.fault(&Fault::Heal);
        mock.advance(after);
        let by = FailEvidence::Inherited;
        mock.emit(3, Notice::Fail { about: NodeIx(0), by });
        let (to, epoch) = (NodeIx(3), Epoch(9));
        mock.emit(3, Notice::Election { epoch, rank: 0, delay: Millis(0), offset: 0 });
        mock.emit(1, Notice::VoteRefused { to, epoch, why: Denial::MasterUp });
        // The election is repeated after four node timeouts.
        mock.advance(Span::secs(5));
        mock.promote(3, 0, PromotionBasis::Nobody);
        assert_eq!(mock.final_violations(Invariant::ShardsGetNewMasters), expected);
    }
}

#[test]
fn requests_in_different_epochs_split_votes_8_4_2() {
    let reason = "denied-old-epoch";
    for (other, expected) in [(Epoch(10), &[][..]), (Epoch(8), &[reason])] {
        // Master 0 has replicas 3 and 4.
        let mut mock = MockCluster::new();
        let role = NodeRole::Replica(Some(NodeIx(0)));
        mock.emit_all(Notice::Role { of: NodeIx(4), role });
        mock.emit(4, Notice::MasterLink { up: true });
        mock.kill(0);
        let (to, epoch) = (NodeIx(3), Epoch(9));
        for (node, epoch) in [(3, epoch), (4, other)] {
            mock.emit(node, Notice::Election { epoch, rank: 0, delay: Millis(0), offset: 0 });
        }
        mock.emit(1, Notice::VoteRefused { to, epoch, why: Denial::OldRequest(epoch) });
        // The election is repeated after four node timeouts.
        mock.advance(Span::secs(5));
        mock.promote(3, 0, PromotionBasis::Nobody);
        assert_eq!(mock.final_violations(Invariant::ShardsGetNewMasters), expected);
    }
}

#[test]
fn concurrent_elections_count_as_one_round() {
    let reason = "denied-already-voted";
    for (pauses, expected) in [([100, 2_100, 5_800], None), ([2_100, 2_100, 5_800], Some(reason))] {
        let mut mock = MockCluster::new();
        let settings = Settings { replica_validity_factor: 0, ..Settings::from(&config()) };
        mock.emit(3, Notice::Settings(settings));
        mock.kill(0);
        for (epoch, pause) in (9..).map(Epoch).zip(pauses) {
            mock.emit(3, Notice::Election { epoch, rank: 0, delay: Millis(0), offset: 0 });
            mock.emit(1, Notice::VoteRefused { to: NodeIx(3), epoch, why: Denial::AlreadyVoted });
            mock.advance(Span::millis(pause));
        }
        mock.promote(3, 0, PromotionBasis::Nobody);
        assert_eq!(mock.final_violations(Invariant::ShardsGetNewMasters), Vec::from_iter(expected));
    }
}

#[test]
fn replica_must_reach_successor_of_voter() {
    for (is_replaced, expected) in [(false, Some("no-election")), (true, None)] {
        let mut mock = MockCluster::new();
        mock.fault(&Fault::Cut(vec![(NodeNo(3).into(), NodeNo(4).into())]));
        mock.exit_process(0);
        if is_replaced {
            let from = mock.group(&[1, 2]);
            mock.promote(4, 1, PromotionBasis::Votes { from, needed: 2 });
        }
        mock.emit(3, Notice::Fail { about: NodeIx(0), by: FailEvidence::Inherited });
        mock.advance(Span::secs(60));
        mock.emit(3, Notice::AllTold);
        assert_eq!(mock.reasons(Invariant::ShardsGetNewMasters), Vec::from_iter(expected));
    }
}

#[test]
fn failed_manual_failover_delays_election_8_2_4() {
    let reason = "election-retry-pending";
    for (was_commanded, has_won, expected) in
        [(true, false, &[][..]), (false, false, &[reason]), (true, true, &[reason])]
    {
        let mut mock = MockCluster::new();
        if was_commanded {
            mock.order(3, AdminCommand::ForceFailOver);
        }
        mock.emit(3, Notice::Candidate { delay: Millis(0), rank: 0, offset: 0 });
        if has_won {
            let by = PromotionBasis::Nobody;
            mock.emit(3, Notice::Promoted { over: NodeIx(0), epoch: Epoch(9), by });
            mock.emit(0, Notice::Promoted { over: NodeIx(3), epoch: Epoch(10), by });
        }
        mock.kill(0);
        // Four node timeouts after it has asked, it asks again.
        mock.advance(Span::secs(4));
        mock.promote(3, 0, PromotionBasis::Nobody);
        assert_eq!(
            mock.final_violations(Invariant::ShardsGetNewMasters),
            expected,
            "{was_commanded}"
        );
    }
}

#[test]
fn a_replica_that_masters_have_forgotten_is_not_elected() {
    let mut mock = MockCluster::new();
    mock.emit(1, Notice::Forgotten(NodeIx(3)));
    // Of three masters one is dead, so the votes of both others are needed.
    mock.kill(0);
    assert_eq!(mock.final_violations(Invariant::ShardsGetNewMasters), [""; 0]);
}

#[test]
fn replica_that_counts_extra_master_needs_more_votes() {
    let slot = slot_range(0).0;
    let given = Notice::Slots { first: slot, last: slot, from: None, to: Some(NodeIx(1)) };
    for (was_commanded, expected) in [(false, &["no-election"][..]), (true, &[])] {
        let mut mock = MockCluster::new();
        mock.kill(1);
        mock.promote(4, 1, PromotionBasis::Nobody);
        // A slot is given to a dead master, and not all nodes hear of it.
        mock.order(2, AdminCommand::GiveSlot(slot, NodeIx(1)));
        if was_commanded {
            mock.emit(5, given);
        }
        mock.kill(2);
        assert_eq!(
            mock.final_violations(Invariant::ShardsGetNewMasters),
            expected,
            "{was_commanded}"
        );
    }
}

#[test]
fn late_node_learns_failure_by_gossip_4_4() {
    let reason = "stuck-in-pfail";
    for (is_known, learns_after, expected) in
        [(true, 12, &[][..]), (true, 60, &[reason]), (false, 12, &[reason])]
    {
        // Master 0 is dead. Node 4 was away, and suspects it.
        let mut mock = MockCluster::new();
        mock.exit_process(0);
        mock.advance(Span::secs(2));
        let fail = Notice::Fail { about: NodeIx(0), by: FailEvidence::Inherited };
        let suspects = Notice::Pfail { about: NodeIx(0), why: Suspicion::Inherited };
        for node in [1, 2, 3, 5] {
            mock.emit(node, if is_known { fail } else { suspects });
        }
        mock.emit(4, suspects);
        mock.advance(Span::secs(learns_after));
        [1, 2, 3, 4, 5].into_iter().for_each(|node| mock.emit(node, fail));
        assert_eq!(mock.final_violations(Invariant::DeadNodesAreDetected), expected);
    }
}

#[test]
fn masters_ignore_node_forgotten_as_replica_2_9() {
    let reason = "replicas-unaware-of-failure";
    for (forgets_first, expected) in [(true, &[][..]), (false, &[reason])] {
        // Replica 3 takes over from master 0, which follows it, and dies.
        let mut mock = MockCluster::new();
        let forgotten = Notice::Forgotten(NodeIx(3));
        if forgets_first {
            mock.emit(1, forgotten);
        }
        mock.promote(3, 0, PromotionBasis::Nobody);
        mock.emit_all(Notice::Role { of: NodeIx(0), role: NodeRole::Replica(Some(NodeIx(3))) });
        mock.emit(0, Notice::MasterLink { up: true });
        if !forgets_first {
            mock.emit(1, forgotten);
        }
        mock.advance(Span::secs(20));
        mock.exit_process(3);
        assert_eq!(mock.final_violations(Invariant::ShardsGetNewMasters), expected);
    }
}

#[test]
fn repeated_split_votes_are_reported() {
    let split = "repeated-split-vote";
    let refused = "denied-already-voted";
    for (is_rival, reason) in [(true, split), (false, refused)] {
        // Master 0 has replicas 3 and 4, and their data are never too old.
        let mut mock = MockCluster::new();
        let settings = Config { replica_validity_factor: 0, ..config() };
        mock.emit(3, Notice::Settings(Settings::from(&settings)));
        mock.emit_all(Notice::Role { of: NodeIx(4), role: NodeRole::Replica(Some(NodeIx(0))) });
        mock.emit(4, Notice::MasterLink { up: true });
        mock.kill(0);
        for epoch in [9, 10, 11].map(Epoch) {
            let ask = Notice::Election { epoch, rank: 0, delay: Millis(0), offset: 0 };
            let why = Denial::AlreadyVoted;
            mock.emit(3, ask);
            if is_rival {
                mock.emit(4, ask);
            }
            mock.emit(1, Notice::VoteRefused { to: NodeIx(3), epoch, why });
            mock.advance(Span::secs(1));
        }
        assert_eq!(mock.final_violations(Invariant::ShardsGetNewMasters), [reason]);
    }
}

#[test]
fn one_master_of_two_cannot_replace_the_other() {
    let give_all_away = |mock: &mut MockCluster| {
        mock.assign_slots(slot_range(2), Some(1));
        mock.emit_all(Notice::Role { of: NodeIx(2), role: NodeRole::Replica(Some(NodeIx(1))) });
    };
    assert_eq!(after_master_dies(give_all_away), [""; 0]);
}

#[test]
fn replica_must_learn_of_master_failure() {
    let mut mock = MockCluster::new();
    mock.exit_process(0);
    let reason = "replicas-unaware-of-failure";
    assert_eq!(mock.final_violations(Invariant::ShardsGetNewMasters), [reason]);
}

#[test]
fn a_replica_takes_over_unless_its_data_are_too_old_8_2_2() {
    for (seconds, expected) in [(1, &["no-election"][..]), (60, &[])] {
        let mut mock = MockCluster::new();
        mock.emit(3, Notice::MasterLink { up: false });
        mock.advance(Span::secs(seconds));
        mock.kill(0);
        assert_eq!(mock.final_violations(Invariant::ShardsGetNewMasters), expected);
    }
}
