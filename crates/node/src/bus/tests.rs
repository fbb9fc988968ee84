//! Tests that span several bus modules: the initial state and the corner cases of failover (§15).

use std::sync::Arc;

use crate::lab::{Lab, START_TIME, id};
use crate::wire::flags::Flags;
use crate::wire::packet::{Body, Epoch, MessageType};

fn flags(lab: &mut Lab, node: usize, about: usize) -> Flags {
    let peer = lab.peer(node, about);
    lab.node(node).bus.table.flags(peer)
}

/// Makes `node` broadcast a FAIL message about `about`, whether or not it has failed.
fn broadcast_fail(lab: &mut Lab, node: usize, about: usize) {
    let peer = lab.peer(node, about);
    lab.act(node, |node, ctx| {
        let body = Body::Fail(node.bus.table.node(peer));
        node.with_bus(ctx, |bus, ctx| bus.broadcast(ctx, MessageType::Fail, &body));
    });
}

#[test]
fn initial_state_is_down_with_size_one_2_6() {
    let mut lab = Lab::alone(1);
    let bus = &lab.node(0).bus;
    assert_eq!((bus.current_epoch, bus.last_vote_epoch), (Epoch(0), Epoch(0)));
    assert_eq!((bus.state_ok, bus.size, bus.pfail_nodes), (false, 1, 0));
    assert_eq!(bus.slots.assigned(), 0);
    assert!(bus.slots.migrating.is_empty() && bus.slots.importing.is_empty());
    assert_eq!((bus.messages_sent, bus.messages_received), ([0; 12], [0; 12]));
    assert!(!bus.manual_failover.in_progress());
    assert!(bus.info_text().contains("cluster_size:1\r\ncluster_current_epoch:0\r\n"));
}

#[test]
fn any_sender_sets_fail_and_pong_clears_it_15_9() {
    let mut lab = Lab::formed(3, 3, 1_000);
    lab.run(4_000);
    // Node 4, a replica, broadcasts FAIL for a healthy replica and a healthy master.
    broadcast_fail(&mut lab, 4, 5);
    broadcast_fail(&mut lab, 4, 0);
    assert!(flags(&mut lab, 1, 5).any(Flags::FAIL), "FAIL should be set immediately");
    assert!(flags(&mut lab, 1, 0).any(Flags::FAIL));
    lab.run(1_500);
    assert!(!flags(&mut lab, 1, 5).any(Flags::FAIL), "a replica is cleared by its next pong");
    let text = format!("Clear FAIL state for node {}: replica is reachable again.", id(5));
    assert!(lab.logged(1, &text));
    // A master with no replicas keeps its slots, so FAIL takes longer to clear.
    let mut lab = Lab::formed(3, 0, 1_000);
    lab.run(4_000);
    broadcast_fail(&mut lab, 2, 0);
    lab.run(1_900);
    assert!(flags(&mut lab, 1, 0).any(Flags::FAIL), "a master with slots has to wait");
    lab.run(1_000);
    assert!(!flags(&mut lab, 1, 0).any(Flags::FAIL), "FAIL should clear after two timeouts");
}

#[test]
fn only_masters_delay_the_ok_state_15_10() {
    let mut lab = Lab::formed(3, 3, 1_000);
    lab.run(500);
    assert!(lab.node(3).bus.state_ok, "a replica should be ok after its first state update");
    assert!(!lab.node(0).bus.state_ok);
    assert_eq!(lab.node(0).bus.size, 1, "a master should not have computed the size yet");
    assert_eq!(lab.node(3).bus.size, 3);
    lab.run_until(3_000, |lab| lab.node(0).bus.state_ok);
    let since_boot = lab.now.0 / 1_000 - START_TIME.0 / 1_000;
    assert!((2_000..=2_250).contains(&since_boot), "{since_boot}");
    // After leaving a minority partition, a master waits for the rejoin delay.
    let mut lab = Lab::formed(3, 0, 1_000);
    lab.run(4_000);
    lab.isolate(0);
    lab.run(2_500);
    assert!(!lab.node(0).bus.state_ok);
    lab.cut.clear();
    lab.run_until(4_000, |lab| lab.node(0).bus.state_ok);
    let waited = (lab.now.millis() - lab.node(0).bus.among_minority_time).0;
    assert!((1_000..1_110).contains(&waited), "{waited}");
}

#[test]
fn demoted_master_slots_are_unassigned_until_claimed_15_15() {
    let mut lab = Lab::formed(3, 3, 1_000);
    lab.run(4_000);
    // Node 1 receives the old master's packets but not the new master's claim.
    lab.cut.insert((3, 1));
    let from = lab.lines.len();
    lab.act(3, |node, ctx| {
        node.with_bus(ctx, |bus, ctx| {
            bus.start_manual_failover(ctx, crate::bus::manual_failover::FailoverMode::Takeover, "")
        })
    });
    lab.run_until(1_500, |lab| flags(lab, 1, 0).is_replica());
    lab.run(100);
    let unassigned = crate::lab::slot(0);
    assert_eq!(lab.node(1).bus.slots.owner(unassigned), None);
    assert!(!lab.node(1).bus.state_ok);
    let fail = |lab: &Lab| {
        lab.lines[from..].iter().any(|l| l.node == 1 && l.text == "Cluster state changed: fail")
    };
    assert!(fail(&lab));
    lab.cut.clear();
    lab.run(3_000);
    assert_eq!(lab.node(1).bus.slots.owner(unassigned), lab.find(1, 3));
    assert!(lab.node(1).bus.state_ok);
}

#[test]
fn cron_election_is_saved_before_request_0_4() {
    let mut lab = Lab::formed(3, 3, 1_000);
    lab.run(4_000);
    lab.kill(0);
    lab.run_until(5_000, |lab| lab.node(3).bus.election.auth_sent);
    assert!(lab.saved[3].as_ref().unwrap().contains("vars currentEpoch 4 lastVoteEpoch 0"));
}

#[test]
fn a_failover_passes_on_exactly_the_slots_of_the_old_master_8_6() {
    let mut lab = Lab::formed(3, 3, 1_000);
    lab.run(4_000);
    let before = {
        let master = lab.peer(1, 0);
        Arc::clone(&lab.node(1).bus.table.peer(master).slots)
    };
    lab.kill(0);
    lab.run(5_000);
    for node in 1..6 {
        let (old, new) = (lab.peer(node, 0), lab.peer(node, 3));
        let table = &lab.node(node).bus.table;
        assert_eq!(*table.peer(new).slots, *before);
        assert_eq!(table.peer(old).slot_count, 0);
        assert_eq!(table.peer(new).config_epoch, Epoch(4));
    }
    assert!(!lab.node(3).bus.manual_failover.in_progress());
}

#[test]
fn sibling_replica_follows_winner_5_8_5() {
    let mut lab = Lab::formed(3, 6, 1_000);
    lab.run(4_000);
    lab.kill(0);
    lab.run(6_000);
    let winner = if lab.node(3).bus.is_master() { 3 } else { 6 };
    let other = 9 - winner;
    assert_eq!(lab.node(other).bus.my_master(), lab.find(other, winner));
    let start = "Successful partial resynchronization with master.";
    assert!(lab.logged(other, start), "both replicas should share a replication history");
}

/// Kills a master at various moments and measures the time until a peer flags it as PFAIL.
#[test]
fn detection_takes_one_to_one_and_a_half_timeouts_6_2_1() {
    let times: Vec<u64> = (0..10)
        .map(|moment| {
            let mut lab = Lab::formed(3, 0, 4_000);
            lab.run(6_000 + 210 * moment);
            lab.kill(2);
            lab.run_until(10_000, |lab| flags(lab, 0, 2).any(Flags::PFAIL | Flags::FAIL))
        })
        .collect();
    assert!(times.iter().all(|time| (4_000..=6_200).contains(time)), "{times:?}");
    assert!(times.iter().max().unwrap() - times.iter().min().unwrap() > 300, "{times:?}");
}

#[test]
fn fail_is_cleared_before_role_update_6_5_3() {
    let mut lab = Lab::formed(3, 3, 15_000);
    lab.run(3_000);
    let old = lab.peer(1, 0);
    lab.node(1).bus.del_node_slots(old);
    broadcast_fail(&mut lab, 2, 0);
    assert!(flags(&mut lab, 1, 0).any(Flags::FAIL));
    let mut pong = lab.message(0, MessageType::Pong);
    pong.flags = Flags::MYSELF | Flags::REPLICA;
    pong.replica_of = Some(lab.ids.intern(id(3)));
    lab.deliver_as_reply(1, 0, &pong);
    let cleared = |what: &str| format!("Clear FAIL state for node {}: {what} is reachable", id(0));
    let logged = |text: String| lab.lines.iter().any(|line| line.text.starts_with(&text));
    assert!(logged(cleared("master without slots")));
    assert!(!logged(cleared("replica")));
    assert_eq!(flags(&mut lab, 1, 0), Flags::REPLICA, "the same packet should update the role");
}

#[test]
fn protocol_timestamps_use_uncached_clock_0_3_1() {
    let mut lab = Lab::formed(3, 0, 15_000);
    lab.run(3_050);
    let peer = lab.peer(0, 1);
    let now = lab.now.millis();
    assert!(
        lab.node(0).process.cached_time < now,
        "the cached clock should date from the last cron run"
    );
    lab.node(0).bus.table.set_ping_sent(peer, now);
    let pong = lab.message(1, MessageType::Pong);
    lab.deliver_as_reply(0, 1, &pong);
    assert_eq!(lab.node(0).bus.table.pong_received(peer), now);
    broadcast_fail(&mut lab, 2, 1);
    assert_eq!(lab.node(0).bus.table.history(peer).fail_time, now);
}
