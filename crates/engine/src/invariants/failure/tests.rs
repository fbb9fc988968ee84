use super::*;
use crate::invariants::tale::{Tale, config, moved, state};
use sim_node::config::Config;
use sim_node::effect::notice::{Mandate, Settings, Suspicion};
use sim_node::wire::packet::Epoch;
use sim_store::rules::Version;
use sim_store::time::Millis;

fn suspect(about: u32) -> Notice {
    Notice::Pfail { about: NodeIx(about), why: Suspicion::Inherited }
}

fn fail(tale: &mut Tale, about: u32, reporters: &[u32]) -> Notice {
    let by = FailEvidence::Majority { reporters: tale.group(reporters), needed: 2 };
    Notice::Fail { about: NodeIx(about), by }
}

/// What is wrong if a node counts these reporters, of which the latter have suspected a node and some
/// of them have ceased to so many seconds ago.
fn counted(reporters: &[u32], suspecting: &[u32], ceased: Option<(u32, u64)>) -> Vec<&'static str> {
    let mut tale = Tale::new();
    for &node in suspecting {
        tale.tell(node, suspect(0));
    }
    if let Some((node, seconds)) = ceased {
        tale.tell(node, Notice::PfailCleared(NodeIx(0)));
        tale.pass(Span::secs(seconds));
    }
    let notice = fail(&mut tale, 0, reporters);
    tale.tell(1, notice);
    assert_eq!(tale.count(Invariant::FailNeedsAMajority), 1);
    tale.ways(Invariant::FailNeedsAMajority)
}

#[test]
fn most_masters_have_to_say_that_a_node_fails() {
    assert_eq!(counted(&[1, 2], &[1, 2], None), [""; 0]);
    assert_eq!(counted(&[1], &[1, 2], None), ["fail-by-minority"]);
    // A report counts for two node timeouts.
    assert_eq!(counted(&[1, 2], &[1, 2], Some((2, 1))), [""; 0]);
    let too_old = ["expired-reports-counted"];
    assert_eq!(counted(&[1, 2], &[1, 2], Some((2, 3))), too_old);
    assert_eq!(counted(&[1, 4], &[1, 4], None), ["replica-reports-counted"]);
}

#[test]
fn the_report_that_comes_with_the_first_slots_of_a_master_counts_6_6_4() {
    let way = "non-owner-reports-counted";
    for (is_known, expected) in [(false, &[][..]), (true, &[way])] {
        // Node 4 becomes a fourth master.
        let mut tale = Tale::new();
        let (of, slot) = (NodeIx(4), crate::invariants::tale::share(0).0);
        let slots = Notice::Slots { first: slot, last: slot, from: None, to: Some(of) };
        let role = Notice::Role { of, role: NodeRole::Master };
        let epoch = Notice::ConfigEpoch { of, epoch: Epoch(9) };
        tale.handle(4, [role, epoch, slots]);
        if is_known {
            tale.handle(1, [role, epoch, slots]);
        }
        tale.tell(1, suspect(5));
        tale.tell(4, suspect(5));
        let notice = fail(&mut tale, 5, &[1, 4]);
        tale.tell(1, notice);
        assert_eq!(tale.ways(Invariant::FailNeedsAMajority), expected);
    }
}

#[test]
fn a_new_master_counts_until_it_hears_of_the_next_one_if_votes_are_not_spaced_8_4() {
    let way = "non-owner-reports-counted";
    let mended = Version::default().with(Rule::VotesAreNotSpaced);
    for (version, expected) in [(mended, &[][..]), (Version::default(), &[way])] {
        let mut tale = Tale::new();
        tale.tell(1, Notice::Settings(Settings::from(&Config { version, ..config() })));
        // Nodes 3 and 4 are elected in the place of master 0, and the first one has the older epoch.
        let by = Mandate::Votes { from: tale.group(&[1, 2]), needed: 2 };
        for (heir, epoch) in [(4, 10), (3, 9)] {
            let (of, epoch) = (NodeIx(heir), Epoch(epoch));
            let role = Notice::Role { of, role: NodeRole::Master };
            let promoted = Notice::Promoted { over: NodeIx(0), epoch, by };
            let epoch = Notice::ConfigEpoch { of, epoch };
            tale.handle(heir, [promoted, role, epoch, moved(0, Some(heir))]);
        }
        tale.tell(1, suspect(5));
        tale.tell(3, suspect(5));
        let notice = fail(&mut tale, 5, &[1, 3]);
        tale.tell(1, notice);
        assert_eq!(tale.ways(Invariant::FailNeedsAMajority), expected);
    }
}

#[test]
fn a_fail_message_comes_from_somebody_who_has_counted() {
    for (has_counted, expected) in
        [(true, None), (false, Some("fail-message-without-quorum"))]
    {
        let mut tale = Tale::new();
        tale.tell(1, suspect(0));
        tale.tell(2, suspect(0));
        if has_counted {
            let notice = fail(&mut tale, 0, &[1, 2]);
            tale.tell(1, notice);
        }
        let by = FailEvidence::Message(NodeIx(1));
        tale.tell(4, Notice::Fail { about: NodeIx(0), by });
        assert_eq!(tale.ways(Invariant::FailNeedsAMajority), Vec::from_iter(expected));
    }
}

#[test]
fn who_does_not_reach_most_masters_refuses_commands() {
    let way = "serves-in-minority";
    for (node, notices, expected) in [
        (0, vec![suspect(1)], None),
        (0, vec![suspect(1), suspect(2)], Some(way)),
        (0, vec![suspect(1), suspect(2), state(false)], None),
        (0, vec![suspect(4), suspect(5)], None),
        (3, vec![suspect(1), suspect(2)], None),
    ] {
        let mut tale = Tale::new();
        tale.handle(node, notices);
        assert_eq!(tale.ways(Invariant::MinoritiesStopServing), Vec::from_iter(expected));
    }
}

#[test]
fn a_master_that_imports_slots_looks_at_its_state_in_its_next_pass_6_6() {
    let way = "serves-in-minority";
    let valkey = Version::named("valkey-9.1").unwrap();
    let role = NodeRole::Replica(Some(NodeIx(0)));
    let follows = Notice::Role { of: NodeIx(4), role };
    for (version, next, expected) in [
        (valkey, state(false), None),
        (valkey, follows, Some(way)),
        (Version::default(), follows, None),
        (Version::default(), suspect(4), Some(way)),
    ] {
        let mut tale = Tale::new();
        tale.tell(0, Notice::Settings(Settings::from(&Config { version, ..config() })));
        tale.handle(0, [suspect(1)]);
        (1..6).for_each(|other| tale.tell(other, moved(2, Some(0))));
        tale.pass(Span::secs(5));
        let (from, to) = (NodeIx(2), NodeIx(0));
        tale.tell(0, Notice::SlotMigration { from, to, slots: 5_461, begins: true });
        tale.handle(0, [moved(2, Some(0))]);
        assert_eq!(tale.ways(Invariant::MinoritiesStopServing), [""; 0]);
        tale.handle(0, [next]);
        assert_eq!(tale.ways(Invariant::MinoritiesStopServing), Vec::from_iter(expected));
    }
}

/// What is wrong if a master that was in a minority serves so many milliseconds after it is in a
/// majority.
fn rejoined(after: u64, stalled: Option<Notice>) -> Vec<&'static str> {
    let mut tale = Tale::new();
    tale.handle(0, [suspect(1), suspect(2), state(false)]);
    tale.pass(Span::secs(5));
    tale.handle(0, stalled.into_iter().chain([Notice::PfailCleared(NodeIx(1))]));
    tale.pass(Span::millis(after));
    tale.tell(0, state(true));
    assert!(tale.count(Invariant::RejoiningMastersWait) > 0);
    tale.ways(Invariant::RejoiningMastersWait)
}

#[test]
fn a_master_waits_before_it_serves_again() {
    assert_eq!(rejoined(950, None), [""; 0]);
    assert_eq!(rejoined(850, None), ["served-early-after-minority"]);
    let stalled = Some(Notice::Stalled(Millis(5_000)));
    assert_eq!(rejoined(850, stalled), ["served-early-after-stall"]);
}

#[test]
fn a_master_does_not_look_at_its_state_while_it_saves() {
    for (pause, expected) in [(0, None), (500, Some("served-early-after-minority"))] {
        let mut tale = Tale::new();
        tale.handle(0, [suspect(1), suspect(2), state(false)]);
        tale.pass(Span::secs(5));
        tale.save(0, Span::millis(200));
        tale.pass(Span::millis(200 + pause));
        tale.tell(0, Notice::PfailCleared(NodeIx(1)));
        tale.pass(Span::millis(750));
        tale.tell(0, state(true));
        assert_eq!(tale.ways(Invariant::RejoiningMastersWait), Vec::from_iter(expected));
    }
}

#[test]
fn a_master_does_not_notice_a_minority_that_ends_before_it_looks() {
    let mut tale = Tale::new();
    tale.handle(0, [suspect(1), suspect(2), state(false)]);
    tale.pass(Span::secs(5));
    tale.tell(0, Notice::PfailCleared(NodeIx(1)));
    tale.pass(Span::millis(500));
    tale.tell(0, suspect(1));
    tale.pass(Span::millis(50));
    tale.tell(0, Notice::PfailCleared(NodeIx(1)));
    tale.pass(Span::millis(450));
    tale.tell(0, state(true));
    assert_eq!(tale.ways(Invariant::RejoiningMastersWait), [""; 0]);
}

#[test]
fn a_replica_does_not_wait_and_may_take_over_at_once_6_6_6() {
    let way = "served-early-after-minority";
    let promoted = Notice::Promoted { over: NodeIx(0), epoch: Epoch(8), by: Mandate::Nobody };
    let role = Notice::Role { of: NodeIx(3), role: NodeRole::Master };
    for (notices, expected) in
        [([state(true), promoted, role], None), ([promoted, state(true), role], Some(way))]
    {
        let mut tale = Tale::new();
        tale.handle(3, [suspect(1), suspect(2), state(false)]);
        tale.pass(Span::secs(5));
        tale.tell(3, Notice::PfailCleared(NodeIx(1)));
        tale.pass(Span::millis(500));
        tale.handle(3, notices);
        assert_eq!(tale.ways(Invariant::RejoiningMastersWait), Vec::from_iter(expected));
    }
}

#[test]
fn a_slow_disk_does_not_keep_a_new_master_from_counting_the_others() {
    let way = "served-early-after-minority";
    for (after, expected) in [(1_000, None), (800, Some(way))] {
        // Node 3 reaches master 2 alone, and with that one it is a majority when it takes the place of master 0.
        let mut tale = Tale::new();
        tale.handle(3, [suspect(0), suspect(1), state(false)]);
        tale.pass(Span::secs(5));
        tale.say(3, Notice::Promoted { over: NodeIx(0), epoch: Epoch(8), by: Mandate::Nobody });
        tale.pass(Span::millis(300));
        let role = Notice::Role { of: NodeIx(3), role: NodeRole::Master };
        tale.handle(3, [role, moved(0, Some(3))]);
        tale.pass(Span::millis(after - 300));
        tale.tell(3, state(true));
        assert_eq!(tale.ways(Invariant::RejoiningMastersWait), Vec::from_iter(expected));
    }
}

#[test]
fn a_master_waits_after_its_start() {
    let way = "served-early-after-start";
    for (loads, after, expected) in
        [(0, 2_000, None), (0, 1_900, Some(way)), (10, 2_000, None), (10, 1_900, Some(way))]
    {
        let mut tale = Tale::new();
        tale.die(0);
        tale.begin(0);
        tale.pass(Span::secs(loads));
        tale.tell(0, Notice::Serving);
        tale.pass(Span::millis(after));
        tale.tell(0, state(true));
        assert_eq!(tale.ways(Invariant::RejoiningMastersWait), Vec::from_iter(expected));
    }
}
