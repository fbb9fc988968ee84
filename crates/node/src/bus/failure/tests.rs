//! Tests for failure detection (§6).

use super::*;
use crate::lab::{Lab, id};
use crate::wire::packet::{MessageType, Packet};
use sim_core::text::Level;
use sim_core::{Defect, Rule, Version};

/// Builds a PING in which node `by` reports node `about` as PFAIL.
fn pfail_gossip(lab: &mut Lab, by: usize, about: usize) -> Box<Packet> {
    let mut ping = lab.message(by, MessageType::Ping);
    let entry = lab.gossip(about, Flags::MASTER | Flags::PFAIL);
    ping.gossip.push(entry);
    ping
}

fn suspect(lab: &mut Lab, at: usize, about: usize) -> PeerIx {
    let peer = lab.peer(at, about);
    lab.node(at).bus.table.set_flags(peer, Flags::PFAIL);
    peer
}

#[test]
fn a_silent_node_is_suspected_after_a_timeout_6_1() {
    let mut lab = Lab::formed(3, 0, 3_000);
    lab.record_debug_lines();
    lab.run(2_000);
    lab.isolate(2);
    let pinged = lab.run_until(3_000, |lab| {
        let peer = lab.peer(0, 2);
        !lab.node(0).bus.table.ping_sent(peer).is_never()
    });
    let waited = lab.run_until(4_000, |lab| {
        let peer = lab.peer(0, 2);
        lab.node(0).bus.table.flags(peer).any(Flags::PFAIL)
    });
    assert!((3_000..=3_101).contains(&waited), "pinged at {pinged}, suspected {waited} later");
    assert!(lab.logged(0, &format!("*** NODE {} possibly failing", id(2))));
}

#[test]
fn inbound_traffic_prevents_pfail_6_1() {
    let mut lab = Lab::formed(3, 0, 1_000);
    lab.run(2_000);
    let peer = lab.peer(0, 2);
    // Drop packets from 0 to 2, but not from 2 to 0.
    lab.cut.insert((0, 2));
    for _ in 0..100 {
        let pong = lab.message(2, MessageType::Pong);
        lab.deliver(0, 1, &pong);
        lab.run(100);
        assert!(!lab.node(0).bus.table.flags(peer).is_failing());
    }
    assert!(!lab.node(0).bus.table.ping_sent(peer).is_never(), "the ping should still be pending");
}

#[test]
fn one_suspicion_is_not_a_quorum_6_3() {
    for inject in [false, true] {
        let mut lab = Lab::formed(3, 0, 3_000);
        lab.run(2_000);
        lab.inject_defects(inject.then_some(Defect::PfailIsFail));
        lab.cut.extend([(0, 2), (2, 0)]);
        lab.run(5_000);
        for (at, suspects) in [(0, true), (1, false)] {
            let peer = lab.peer(at, 2);
            let flags = lab.node(at).bus.table.flags(peer);
            assert_eq!(flags.any(Flags::FAIL), inject, "{at}");
            assert_eq!(flags.any(Flags::PFAIL), suspects && !inject, "{at}");
        }
    }
}

#[test]
fn pfail_becomes_fail_at_quorum_6_3() {
    let mut lab = Lab::formed(5, 0, 15_000);
    lab.run(3_000);
    let peer = suspect(&mut lab, 0, 4);
    lab.clear_records();
    let ping = pfail_gossip(&mut lab, 1, 4);
    lab.deliver(0, 1, &ping);
    assert!(lab.node(0).bus.table.flags(peer).any(Flags::PFAIL), "two of five is not a quorum");
    let ping = pfail_gossip(&mut lab, 2, 4);
    lab.deliver(0, 2, &ping);
    let flags = lab.node(0).bus.table.flags(peer);
    assert!(flags.any(Flags::FAIL) && !flags.any(Flags::PFAIL));
    assert!(lab.logged(0, &format!("Marking node {} as failing (quorum reached).", id(4))));
    for other in 1..5 {
        assert_eq!(
            lab.count(0, other, MessageType::Fail),
            1,
            "FAIL should be broadcast to every node"
        );
    }
    let text = format!("FAIL message received from {} about {}", id(0), id(4));
    assert!(lab.logged(3, &text));
}

#[test]
fn fail_requires_local_pfail_6_3() {
    let mut lab = Lab::formed(3, 0, 15_000);
    lab.run(3_000);
    for by in [0, 1] {
        let ping = pfail_gossip(&mut lab, by, 2);
        if by == 1 {
            lab.deliver(0, by, &ping);
        }
    }
    let peer = lab.peer(0, 2);
    assert!(!lab.node(0).bus.table.flags(peer).is_failing());
}

#[test]
fn replica_counts_reports_but_not_itself_6_3() {
    let mut lab = Lab::formed(3, 1, 15_000);
    lab.run(3_000);
    let peer = suspect(&mut lab, 3, 2);
    let ping = pfail_gossip(&mut lab, 0, 2);
    lab.deliver(3, 0, &ping);
    assert!(lab.node(3).bus.table.flags(peer).any(Flags::PFAIL), "one of three is not a quorum");
    let ping = pfail_gossip(&mut lab, 1, 2);
    lab.deliver(3, 1, &ping);
    assert!(lab.node(3).bus.table.flags(peer).any(Flags::FAIL));
}

#[test]
fn reports_from_replicas_are_ignored_5_9_2() {
    for inject in [false, true] {
        let mut lab = Lab::formed(3, 1, 15_000);
        lab.run(3_000);
        lab.inject_defects(inject.then_some(Defect::ReplicasReportFailures));
        let peer = suspect(&mut lab, 0, 2);
        let ping = pfail_gossip(&mut lab, 3, 2);
        lab.deliver(0, 3, &ping);
        assert_eq!(lab.node(0).bus.table.fail_reports(peer).len(), usize::from(inject));
        assert_eq!(lab.node(0).bus.table.flags(peer).any(Flags::FAIL), inject);
    }
}

/// After a takeover, the demoted master repeats the failure report that it sent while it was a
/// master. This was observed on Valkey 8.1.8 and 9.1.2.
#[test]
fn replica_report_triggers_quorum_check_since_valkey_9() {
    for (version, fails) in [("valkey-8.1", false), ("valkey-9.1", true)] {
        let mut lab = Lab::formed(3, 1, 3_000);
        lab.set_version(Version::named(version).unwrap());
        lab.run(300);
        let peer = suspect(&mut lab, 3, 1);
        suspect(&mut lab, 0, 1);
        let from_master = pfail_gossip(&mut lab, 0, 1);
        lab.deliver(3, 0, &from_master);
        assert!(!lab.node(3).bus.table.flags(peer).any(Flags::FAIL), "a replica has no vote");
        lab.ask(3, "CLUSTER FAILOVER TAKEOVER");
        lab.run(1);
        suspect(&mut lab, 3, 1);
        let from_replica = pfail_gossip(&mut lab, 0, 1);
        lab.deliver(3, 0, &from_replica);
        assert_eq!(lab.node(3).bus.table.flags(peer).any(Flags::FAIL), fails, "{version}");
    }
}

#[test]
fn fail_is_broadcast_at_quorum_6_3() {
    let cases = [(None, [true, true]), (Some(Defect::FailIsNotTold), [false, false])];
    for (defect, expected) in cases {
        let broadcasts = [0, 5].map(|finder| {
            let mut lab = Lab::formed(4, 4, 15_000);
            lab.run(3_000);
            lab.inject_defects(defect);
            let peer = suspect(&mut lab, finder, 3);
            for by in [1, 2, 0].into_iter().filter(|&by| by != finder) {
                let ping = pfail_gossip(&mut lab, by, 3);
                lab.deliver(finder, by, &ping);
            }
            assert!(lab.node(finder).bus.table.flags(peer).any(Flags::FAIL));
            lab.count(finder, 1, MessageType::Fail) == 1
        });
        assert_eq!(broadcasts, expected, "{defect:?}");
    }
}

#[test]
fn reports_are_refreshed_removed_and_expired_6_4() {
    let mut lab = Lab::formed(5, 0, 3_000);
    lab.run(3_000);
    let (peer, a, b) = (lab.peer(0, 4), lab.peer(0, 1), lab.peer(0, 2));
    lab.clear_records();
    let reports = |lab: &mut Lab| lab.on_bus(0, |bus, ctx| bus.failure_report_count(ctx, peer));
    lab.on_bus(0, |bus, ctx| bus.update_failure_report(ctx, a, peer, true));
    lab.on_bus(0, |bus, ctx| bus.update_failure_report(ctx, b, peer, true));
    let text = format!("Node {} reported node {} as not reachable.", id(1), id(4));
    assert!(lab.logged(0, &text));
    lab.isolate(0);
    lab.now = sim_core::Wall(lab.now.0 + 6_000_000);
    lab.on_bus(0, |bus, ctx| bus.update_failure_report(ctx, a, peer, true));
    assert_eq!(reports(&mut lab), 2, "a report should still be valid at exactly two timeouts");
    lab.now = sim_core::Wall(lab.now.0 + 1_000);
    assert_eq!(reports(&mut lab), 1);
    lab.on_bus(0, |bus, ctx| bus.update_failure_report(ctx, a, peer, false));
    assert_eq!(reports(&mut lab), 0);
    assert!(lab.logged(0, &format!("Node {} reported node {} is back online.", id(1), id(4))));
}

#[test]
fn defect_keeps_reports_forever_6_4() {
    let mut lab = Lab::formed(5, 0, 3_000);
    lab.run(3_000);
    lab.inject_defects([Defect::ReportsNeverExpire]);
    let (peer, by) = (lab.peer(0, 4), lab.peer(0, 1));
    lab.isolate(0);
    lab.on_bus(0, |bus, ctx| bus.update_failure_report(ctx, by, peer, true));
    lab.now = sim_core::Wall(lab.now.0 + 3_600_000_000);
    assert_eq!(lab.on_bus(0, |bus, ctx| bus.failure_report_count(ctx, peer)), 1);
}

#[test]
fn fail_message_applies_immediately_5_10() {
    let mut lab = Lab::formed(3, 0, 15_000);
    lab.run(3_000);
    lab.clear_records();
    let mut fail = lab.message(1, MessageType::Fail);
    fail.body = Body::Fail(lab.ids.intern(id(2)));
    lab.deliver(0, 1, &fail);
    let peer = lab.peer(0, 2);
    assert!(lab.node(0).bus.table.flags(peer).any(Flags::FAIL));
    let noticed = lab.notices.iter().filter(|(node, _)| *node == 0);
    assert!(noticed.clone().any(|(_, notice)| matches!(notice, Notice::Fail { .. })));
    lab.clear_records();
    lab.deliver(0, 1, &fail);
    assert!(
        lab.lines.iter().all(|line| line.level < Level::Notice),
        "a repeated FAIL should not be logged"
    );
}

#[test]
fn fail_message_about_myself_is_ignored_5_10() {
    let mut lab = Lab::formed(3, 0, 15_000);
    lab.run(3_000);
    let mut fail = lab.message(1, MessageType::Fail);
    fail.body = Body::Fail(lab.ids.intern(id(0)));
    lab.deliver(0, 1, &fail);
    let me = lab.peer(0, 0);
    assert!(!lab.node(0).bus.table.flags(me).is_failing());
}

#[test]
fn fail_message_from_unknown_node_is_ignored_5_10() {
    let mut lab = Lab::formed(3, 0, 15_000);
    lab.run(3_000);
    let mut fail = lab.message(1, MessageType::Fail);
    fail.sender = lab.ids.intern(id(77));
    fail.body = Body::Fail(lab.ids.intern(id(2)));
    lab.deliver(0, 1, &fail);
    let text = format!("Ignoring FAIL message from unknown node {} about {}", id(77), id(2));
    assert!(lab.logged(0, &text));
    let peer = lab.peer(0, 2);
    assert!(!lab.node(0).bus.table.flags(peer).is_failing());
}

#[test]
fn pong_clears_pfail_silently_5_6_3() {
    let mut lab = Lab::formed(3, 0, 3_000);
    lab.run(3_000);
    let peer = suspect(&mut lab, 0, 2);
    lab.clear_records();
    let pong = lab.message(2, MessageType::Pong);
    lab.deliver(0, 2, &pong);
    assert!(
        lab.node(0).bus.table.flags(peer).any(Flags::PFAIL),
        "only a PONG on the outbound link should clear PFAIL"
    );
    lab.deliver_as_reply(0, 2, &pong);
    assert!(!lab.node(0).bus.table.flags(peer).is_failing());
    assert!(lab.lines.iter().all(|line| line.level < Level::Verbose));
    assert_eq!(lab.saves, [(0, false)]);
}

#[test]
fn fail_clears_immediately_without_slots_6_5_1() {
    let mut lab = Lab::formed(3, 1, 15_000);
    lab.run(3_000);
    let replica = lab.peer(0, 3);
    let slotless = lab.peer(0, 1);
    lab.node(0).bus.del_node_slots(slotless);
    for (ix, node, word) in [(replica, 3, "replica"), (slotless, 1, "master without slots")] {
        lab.node(0).bus.table.set_flags(ix, Flags::FAIL);
        let pong = lab.message(node, MessageType::Pong);
        lab.deliver_as_reply(0, node, &pong);
        let text = format!("Clear FAIL state for node {}: {word} is reachable again.", id(node));
        assert!(lab.logged(0, &text));
        assert!(!lab.node(0).bus.table.flags(ix).is_failing());
    }
}

#[test]
fn fail_of_a_master_with_slots_lasts_two_timeouts_6_5_2() {
    let mut lab = Lab::formed(3, 0, 3_000);
    lab.run(3_000);
    let peer = lab.peer(0, 2);
    let fail_time = lab.now.millis();
    lab.act(0, |node, ctx| node.bus.set_fail(ctx, peer));
    let cleared = lab.run_until(20_000, |lab| !lab.node(0).bus.table.flags(peer).any(Flags::FAIL));
    assert!((6_001..9_000).contains(&cleared), "{cleared} ms after {fail_time}");
    let text = format!(
        "Clear FAIL state for node {}: is reachable again and nobody is serving its slots \
         after some time.",
        id(2)
    );
    assert!(lab.logged(0, &text));
}

#[test]
fn defect_keeps_master_in_fail_6_5_2() {
    for inject in [false, true] {
        let mut lab = Lab::formed(3, 0, 3_000);
        lab.run(3_000);
        lab.inject_defects(inject.then_some(Defect::FailNeverEnds));
        let peer = lab.peer(0, 2);
        lab.act(0, |node, ctx| node.bus.set_fail(ctx, peer));
        lab.run(20_000);
        assert_eq!(lab.node(0).bus.table.flags(peer).any(Flags::FAIL), inject);
    }
}

#[test]
fn a_single_master_never_marks_its_replica_6_3_1() {
    let mut lab = Lab::formed(1, 1, 1_000);
    lab.run(3_000);
    lab.kill(1);
    lab.run(10_000);
    let peer = lab.peer(0, 1);
    assert!(
        lab.node(0).bus.table.flags(peer).any(Flags::PFAIL),
        "the replica should stay in PFAIL"
    );
}

#[test]
fn a_surviving_replica_marks_its_sibling_6_3_1() {
    let mut lab = Lab::formed(1, 2, 1_000);
    lab.run(3_000);
    lab.kill(2);
    lab.run(5_000);
    assert!(lab.logged(1, &format!("Marking node {} as failing (quorum reached).", id(2))));
    let text = format!("FAIL message received from {} about {}", id(1), id(2));
    assert!(lab.logged(0, &text));
}

#[test]
fn replicas_of_the_only_master_never_mark_it_6_3_1() {
    let mut lab = Lab::formed(1, 2, 1_000);
    lab.run(3_000);
    lab.kill(0);
    lab.run(8_000);
    for replica in [1, 2] {
        let peer = lab.peer(replica, 0);
        assert!(lab.node(replica).bus.table.flags(peer).any(Flags::PFAIL));
        assert!(lab.logged(replica, "Cluster state changed: fail"));
    }
}

#[test]
fn clearing_fail_does_not_restore_pfail_2_2_4() {
    let mut lab = Lab::formed(3, 1, 15_000);
    lab.run(3_000);
    let replica = lab.peer(0, 3);
    lab.node(0).bus.table.set_flags(replica, Flags::PFAIL);
    lab.act(0, |node, ctx| node.bus.set_fail(ctx, replica));
    assert_eq!(lab.node(0).bus.table.flags(replica), Flags::REPLICA | Flags::FAIL);
    let pong = lab.message(3, MessageType::Pong);
    lab.deliver_as_reply(0, 3, &pong);
    assert_eq!(lab.node(0).bus.table.flags(replica), Flags::REPLICA);
}

#[test]
fn recently_isolated_node_gossips_no_pfail() {
    for (version, reports) in [
        (Version::default(), true),
        (Version::default().with(Rule::NoFailReportsAfterRejoin), false),
    ] {
        let mut lab = Lab::formed(3, 0, 1_000);
        lab.run(4_000);
        lab.set_version(version);
        let (suspect, other) = (lab.peer(0, 1), lab.peer(0, 2));
        lab.node(0).bus.table.set_flags(suspect, Flags::PFAIL);
        (lab.node(0).bus.pfail_nodes, lab.node(0).bus.among_minority_time) = (1, lab.now.millis());
        lab.clear_records();
        let link = lab.node(0).bus.table.link(other).unwrap();
        lab.on_bus(0, |bus, ctx| bus.send_heartbeat(ctx, link, Some(other), MessageType::Ping));
        let packets = lab.sent.iter().filter(|sent| (sent.from, sent.to) == (0, 2));
        let mut entries = packets.flat_map(|sent| sent.packet.gossip.full());
        assert_eq!(entries.any(|gossip| gossip.flags.any(Flags::PFAIL)), reports);
    }
}
