use super::*;
use crate::invariants::mock_cluster::{MockCluster, config, moved, state};
use sim_node::config::Config;
use sim_node::effect::notice::{PromotionBasis, Settings, Suspicion};
use sim_node::wire::packet::Epoch;
use sim_store::rules::Version;
use sim_store::time::Millis;

fn suspect(about: u32) -> Notice {
    Notice::Pfail { about: NodeIx(about), why: Suspicion::Inherited }
}

fn fail(mock: &mut MockCluster, about: u32, reporters: &[u32]) -> Notice {
    let by = FailEvidence::Majority { reporters: mock.group(reporters), needed: 2 };
    Notice::Fail { about: NodeIx(about), by }
}

/// What is wrong if a node counts these reporters, of which the latter have suspected a node and some
/// of them have ceased to so many seconds ago.
fn counted(reporters: &[u32], suspecting: &[u32], ceased: Option<(u32, u64)>) -> Vec<&'static str> {
    let mut mock = MockCluster::new();
    for &node in suspecting {
        mock.emit(node, suspect(0));
    }
    if let Some((node, seconds)) = ceased {
        mock.emit(node, Notice::PfailCleared(NodeIx(0)));
        mock.advance(Span::secs(seconds));
    }
    let notice = fail(&mut mock, 0, reporters);
    mock.emit(1, notice);
    assert_eq!(mock.count(Invariant::FailNeedsAMajority), 1);
    mock.reasons(Invariant::FailNeedsAMajority)
}

#[test]
fn fail_needs_reports_from_a_majority() {
    assert_eq!(counted(&[1, 2], &[1, 2], None), [""; 0]);
    assert_eq!(counted(&[1], &[1, 2], None), ["fail-by-minority"]);
    // A report counts for two node timeouts.
    assert_eq!(counted(&[1, 2], &[1, 2], Some((2, 1))), [""; 0]);
    let too_old = ["expired-reports-counted"];
    assert_eq!(counted(&[1, 2], &[1, 2], Some((2, 3))), too_old);
    assert_eq!(counted(&[1, 4], &[1, 4], None), ["replica-reports-counted"]);
}

#[test]
fn report_with_first_slots_counts_6_6_4() {
    let reason = "non-owner-reports-counted";
    for (is_known, expected) in [(false, &[][..]), (true, &[reason])] {
        // Node 4 becomes a fourth master.
        let mut mock = MockCluster::new();
        let (of, slot) = (NodeIx(4), crate::invariants::mock_cluster::slot_range(0).0);
        let slots = Notice::Slots { first: slot, last: slot, from: None, to: Some(of) };
        let role = Notice::Role { of, role: NodeRole::Master };
        let epoch = Notice::ConfigEpoch { of, epoch: Epoch(9) };
        mock.emit_batch(4, [role, epoch, slots]);
        if is_known {
            mock.emit_batch(1, [role, epoch, slots]);
        }
        mock.emit(1, suspect(5));
        mock.emit(4, suspect(5));
        let notice = fail(&mut mock, 5, &[1, 4]);
        mock.emit(1, notice);
        assert_eq!(mock.reasons(Invariant::FailNeedsAMajority), expected);
    }
}

#[test]
fn first_winner_counts_if_votes_are_not_spaced_8_4() {
    let reason = "non-owner-reports-counted";
    let fixed = Version::default().with(Rule::VotesAreNotSpaced);
    for (version, expected) in [(fixed, &[][..]), (Version::default(), &[reason])] {
        let mut mock = MockCluster::new();
        mock.emit(1, Notice::Settings(Settings::from(&Config { version, ..config() })));
        // Nodes 3 and 4 are elected in the place of master 0, and the first one has the older epoch.
        let by = PromotionBasis::Votes { from: mock.group(&[1, 2]), needed: 2 };
        for (successor, epoch) in [(4, 10), (3, 9)] {
            let (of, epoch) = (NodeIx(successor), Epoch(epoch));
            let role = Notice::Role { of, role: NodeRole::Master };
            let promoted = Notice::Promoted { over: NodeIx(0), epoch, by };
            let epoch = Notice::ConfigEpoch { of, epoch };
            mock.emit_batch(successor, [promoted, role, epoch, moved(0, Some(successor))]);
        }
        mock.emit(1, suspect(5));
        mock.emit(3, suspect(5));
        let notice = fail(&mut mock, 5, &[1, 3]);
        mock.emit(1, notice);
        assert_eq!(mock.reasons(Invariant::FailNeedsAMajority), expected);
    }
}

#[test]
fn fail_message_needs_a_sender_with_quorum() {
    for (has_counted, expected) in [(true, None), (false, Some("fail-message-without-quorum"))] {
        let mut mock = MockCluster::new();
        mock.emit(1, suspect(0));
        mock.emit(2, suspect(0));
        if has_counted {
            let notice = fail(&mut mock, 0, &[1, 2]);
            mock.emit(1, notice);
        }
        let by = FailEvidence::Message(NodeIx(1));
        mock.emit(4, Notice::Fail { about: NodeIx(0), by });
        assert_eq!(mock.reasons(Invariant::FailNeedsAMajority), Vec::from_iter(expected));
    }
}

#[test]
fn master_in_minority_stops_serving() {
    let reason = "serves-in-minority";
    for (node, notices, expected) in [
        (0, vec![suspect(1)], None),
        (0, vec![suspect(1), suspect(2)], Some(reason)),
        (0, vec![suspect(1), suspect(2), state(false)], None),
        (0, vec![suspect(4), suspect(5)], None),
        (3, vec![suspect(1), suspect(2)], None),
    ] {
        let mut mock = MockCluster::new();
        mock.emit_batch(node, notices);
        assert_eq!(mock.reasons(Invariant::MinoritiesStopServing), Vec::from_iter(expected));
    }
}

#[test]
fn import_updates_state_in_next_iteration_6_6() {
    let reason = "serves-in-minority";
    let valkey = Version::named("valkey-9.1").unwrap();
    let role = NodeRole::Replica(Some(NodeIx(0)));
    let follows = Notice::Role { of: NodeIx(4), role };
    for (version, next, expected) in [
        (valkey, state(false), None),
        (valkey, follows, Some(reason)),
        (Version::default(), follows, None),
        (Version::default(), suspect(4), Some(reason)),
    ] {
        let mut mock = MockCluster::new();
        mock.emit(0, Notice::Settings(Settings::from(&Config { version, ..config() })));
        mock.emit_batch(0, [suspect(1)]);
        (1..6).for_each(|other| mock.emit(other, moved(2, Some(0))));
        mock.advance(Span::secs(5));
        let (from, to) = (NodeIx(2), NodeIx(0));
        mock.emit(0, Notice::SlotMigration { from, to, slots: 5_461, begins: true });
        mock.emit_batch(0, [moved(2, Some(0))]);
        assert_eq!(mock.reasons(Invariant::MinoritiesStopServing), [""; 0]);
        mock.emit_batch(0, [next]);
        assert_eq!(mock.reasons(Invariant::MinoritiesStopServing), Vec::from_iter(expected));
    }
}

/// What is wrong if a master that was in a minority serves so many milliseconds after it is in a
/// majority.
fn rejoined(after: u64, stalled: Option<Notice>) -> Vec<&'static str> {
    let mut mock = MockCluster::new();
    mock.emit_batch(0, [suspect(1), suspect(2), state(false)]);
    mock.advance(Span::secs(5));
    mock.emit_batch(0, stalled.into_iter().chain([Notice::PfailCleared(NodeIx(1))]));
    mock.advance(Span::millis(after));
    mock.emit(0, state(true));
    assert!(mock.count(Invariant::RejoiningMastersWait) > 0);
    mock.reasons(Invariant::RejoiningMastersWait)
}

#[test]
fn a_master_waits_before_it_serves_again() {
    assert_eq!(rejoined(950, None), [""; 0]);
    assert_eq!(rejoined(850, None), ["served-early-after-minority"]);
    let stalled = Some(Notice::Stalled(Millis(5_000)));
    assert_eq!(rejoined(850, stalled), ["served-early-after-stall"]);
}

#[test]
fn state_is_not_updated_during_save() {
    for (pause, expected) in [(0, None), (500, Some("served-early-after-minority"))] {
        let mut mock = MockCluster::new();
        mock.emit_batch(0, [suspect(1), suspect(2), state(false)]);
        mock.advance(Span::secs(5));
        mock.save(0, Span::millis(200));
        mock.advance(Span::millis(200 + pause));
        mock.emit(0, Notice::PfailCleared(NodeIx(1)));
        mock.advance(Span::millis(750));
        mock.emit(0, state(true));
        assert_eq!(mock.reasons(Invariant::RejoiningMastersWait), Vec::from_iter(expected));
    }
}

#[test]
fn minority_between_state_checks_is_ignored() {
    let mut mock = MockCluster::new();
    mock.emit_batch(0, [suspect(1), suspect(2), state(false)]);
    mock.advance(Span::secs(5));
    mock.emit(0, Notice::PfailCleared(NodeIx(1)));
    mock.advance(Span::millis(500));
    mock.emit(0, suspect(1));
    mock.advance(Span::millis(50));
    mock.emit(0, Notice::PfailCleared(NodeIx(1)));
    mock.advance(Span::millis(450));
    mock.emit(0, state(true));
    assert_eq!(mock.reasons(Invariant::RejoiningMastersWait), [""; 0]);
}

#[test]
fn a_replica_does_not_wait_and_may_take_over_at_once_6_6_6() {
    let reason = "served-early-after-minority";
    let promoted =
        Notice::Promoted { over: NodeIx(0), epoch: Epoch(8), by: PromotionBasis::Nobody };
    let role = Notice::Role { of: NodeIx(3), role: NodeRole::Master };
    for (notices, expected) in
        [([state(true), promoted, role], None), ([promoted, state(true), role], Some(reason))]
    {
        let mut mock = MockCluster::new();
        mock.emit_batch(3, [suspect(1), suspect(2), state(false)]);
        mock.advance(Span::secs(5));
        mock.emit(3, Notice::PfailCleared(NodeIx(1)));
        mock.advance(Span::millis(500));
        mock.emit_batch(3, notices);
        assert_eq!(mock.reasons(Invariant::RejoiningMastersWait), Vec::from_iter(expected));
    }
}

#[test]
fn a_slow_disk_does_not_keep_a_new_master_from_counting_the_others() {
    let reason = "served-early-after-minority";
    for (after, expected) in [(1_000, None), (800, Some(reason))] {
        // Node 3 reaches master 2 alone, and with that one it is a majority when it takes the place of master 0.
        let mut mock = MockCluster::new();
        mock.emit_batch(3, [suspect(0), suspect(1), state(false)]);
        mock.advance(Span::secs(5));
        mock.emit_partial(
            3,
            Notice::Promoted { over: NodeIx(0), epoch: Epoch(8), by: PromotionBasis::Nobody },
        );
        mock.advance(Span::millis(300));
        let role = Notice::Role { of: NodeIx(3), role: NodeRole::Master };
        mock.emit_batch(3, [role, moved(0, Some(3))]);
        mock.advance(Span::millis(after - 300));
        mock.emit(3, state(true));
        assert_eq!(mock.reasons(Invariant::RejoiningMastersWait), Vec::from_iter(expected));
    }
}

#[test]
fn a_master_waits_after_its_start() {
    let reason = "served-early-after-start";
    for (loads, after, expected) in
        [(0, 2_000, None), (0, 1_900, Some(reason)), (10, 2_000, None), (10, 1_900, Some(reason))]
    {
        let mut mock = MockCluster::new();
        mock.exit_process(0);
        mock.boot(0);
        mock.advance(Span::secs(loads));
        mock.emit(0, Notice::Serving);
        mock.advance(Span::millis(after));
        mock.emit(0, state(true));
        assert_eq!(mock.reasons(Invariant::RejoiningMastersWait), Vec::from_iter(expected));
    }
}
