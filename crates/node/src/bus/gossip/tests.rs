use super::*;
use crate::lab::{Lab, endpoint, id};
use crate::wire::packet::MessageType;
use sim_core::Wall;
use std::collections::BTreeSet;

fn chosen(lab: &mut Lab, at: usize) -> Vec<PeerIx> {
    let mut gossip = GossipSection::default();
    lab.act(at, |node, ctx| node.bus.select_gossip(&mut ctx.out.gossip_scratch, None, &mut gossip));
    let table = &lab.node(at).bus.table;
    gossip.iter().filter_map(|entry| table.find(entry.node)).collect()
}

#[test]
fn later_versions_do_not_gossip_about_the_receiver() {
    for (version, includes) in [("6.2.3", true), ("redis-8.2", false), ("valkey-9.1", false)] {
        let mut lab = Lab::formed(6, 0, 15_000);
        lab.set_version(sim_core::Version::named(version).unwrap());
        lab.run(300);
        let receiver = Some(lab.peer(0, 1));
        let mut seen = BTreeSet::new();
        for _ in 0..100 {
            let mut gossip = GossipSection::default();
            lab.act(0, |node, ctx| {
                node.bus.select_gossip(&mut ctx.out.gossip_scratch, receiver, &mut gossip)
            });
            seen.extend(gossip.iter().map(|entry| lab.node(0).bus.table.find(entry.node)));
        }
        assert_eq!(seen.contains(&receiver), includes, "{version}");
        assert_eq!(seen.len(), 4 + usize::from(includes), "{version}");
    }
}

#[test]
fn valkey_9_1_gossips_about_neighbours_in_the_table() {
    let mut lab = Lab::formed(20, 0, 15_000);
    lab.set_version(sim_core::Version::named("valkey-9.1").unwrap());
    lab.run(300);
    let bus = &lab.node(0).bus;
    let others: Vec<PeerIx> =
        bus.table.order().iter().copied().filter(|&ix| ix != bus.myself).collect();
    for _ in 0..50 {
        let sample = BTreeSet::from_iter(chosen(&mut lab, 0));
        let is_window =
            |first| others.iter().cycle().skip(first).take(3).all(|ix| sample.contains(ix));
        assert!(sample.len() == 3 && (0..others.len()).any(is_window), "{sample:?}");
    }
}

#[test]
fn two_nodes_send_no_gossip_4_4() {
    let mut lab = Lab::formed(2, 0, 15_000);
    lab.run(300);
    assert!((0..50).all(|_| chosen(&mut lab, 0).is_empty()));
}

#[test]
fn three_nodes_gossip_at_most_one_entry_4_4() {
    let mut lab = Lab::formed(3, 0, 15_000);
    lab.run(300);
    let me = lab.node(0).bus.myself;
    let counts: Vec<usize> = (0..200).map(|_| chosen(&mut lab, 0).len()).collect();
    assert_eq!(counts.iter().max(), Some(&1));
    assert!(counts.contains(&0), "all three samples can hit the sender itself");
    assert!((0..50).all(|_| !chosen(&mut lab, 0).contains(&me)));
}

#[test]
fn gossip_covers_a_tenth_but_at_least_three_4_4() {
    for (nodes, wanted) in [(6, 3), (29, 3), (40, 4)] {
        let mut lab = Lab::formed(nodes, 0, 15_000);
        lab.run(300);
        let mut most = 0;
        for _ in 0..50 {
            let chosen = chosen(&mut lab, 0);
            let distinct: BTreeSet<PeerIx> = chosen.iter().copied().collect();
            assert_eq!(distinct.len(), chosen.len(), "entries should be distinct");
            most = most.max(chosen.len());
        }
        assert_eq!(most, wanted);
    }
}

#[test]
fn there_are_three_draws_for_each_wanted_entry_4_4() {
    let mut lab = Lab::formed(3, 0, 15_000);
    lab.run(300);
    let me = lab.node(0).bus.myself;
    let misses = (0..4_000).filter(|_| chosen(&mut lab, 0).is_empty()).count();
    let table = &lab.node(0).bus.table;
    let mut stream = sim_core::Seed(1).stream(sim_core::RngPurpose::Gossip, 9, 9);
    let mut lottery = table.sampler(&mut stream);
    let rng = 40_000_u64;
    let self_hits = (0..rng).filter(|_| lottery.draw() == me).count() as u64;
    let expected = (4_000 * self_hits.pow(3) / rng.pow(3)) as usize;
    assert!(misses.abs_diff(expected) < 60, "{misses} of {expected}");
}

#[test]
fn disconnected_node_without_slots_is_not_gossiped_4_4() {
    let mut lab = Lab::formed(4, 0, 15_000);
    lab.run(300);
    let (dead, lost, isolated) = (lab.peer(0, 1), lab.peer(0, 2), lab.peer(0, 3));
    lab.act(0, |node, ctx| {
        node.bus.table.set_flags(dead, Flags::NOADDR);
        node.bus.close_link(ctx, isolated);
    });
    let gossiped: BTreeSet<PeerIx> = (0..100).flat_map(|_| chosen(&mut lab, 0)).collect();
    assert_eq!(
        gossiped,
        [lost, isolated].into(),
        "a slot owner should be gossiped even without a link"
    );
    lab.node(0).bus.del_node_slots(isolated);
    let gossiped: BTreeSet<PeerIx> = (0..100).flat_map(|_| chosen(&mut lab, 0)).collect();
    assert_eq!(gossiped, [lost].into());
}

#[test]
fn fail_is_sampled_and_pfail_always_gossiped_4_4() {
    let mut lab = Lab::formed(8, 0, 15_000);
    lab.run(300);
    let (failing, suspected) = (lab.peer(0, 1), lab.peer(0, 2));
    lab.node(0).bus.table.set_flags(failing, Flags::FAIL);
    lab.node(0).bus.table.set_flags(suspected, Flags::PFAIL);
    let before: Vec<Vec<PeerIx>> = (0..50).map(|_| chosen(&mut lab, 0)).collect();
    assert!(
        before.iter().all(|all| !all.contains(&suspected)),
        "PFAIL should not be gossiped before the next cron run"
    );
    assert!(before.iter().any(|all| all.contains(&failing)));
    assert!(before.iter().any(|all| !all.contains(&failing)));
    lab.node(0).bus.pfail_nodes = 1;
    let after: Vec<Vec<PeerIx>> = (0..50).map(|_| chosen(&mut lab, 0)).collect();
    assert!(after.iter().all(|all| all.last() == Some(&suspected)));
}

#[test]
fn gossip_times_are_whole_seconds_0_3_3() {
    let mut lab = Lab::formed(3, 0, 15_000);
    lab.run(300);
    let peer = lab.peer(0, 1);
    let table = &mut lab.node(0).bus.table;
    table.set_ping_sent(peer, Millis(7_999));
    table.set_pong_received(peer, Millis(5_001));
    let gossip = table.gossip_entry(peer);
    assert_eq!((gossip.ping_sent, gossip.pong_received), (7, 5));
    assert_eq!(gossip.flags, Flags::MASTER);
}

/// Has node 1 gossip to node 0 about node 2. Returns node 0's resulting pong time for node 2.
fn gossip_pong(lab: &mut Lab, flags: Flags, second: i64) -> Millis {
    let mut ping = lab.message(1, MessageType::Ping);
    let entry = lab.gossip(2, flags);
    ping.gossip.push(Gossip { pong_received: second as u32, ..entry });
    lab.deliver(0, 1, &ping);
    let peer = lab.peer(0, 2);
    lab.node(0).bus.table.pong_received(peer)
}

/// Sets up three idle nodes. Returns the lab, node 2's index in node 0's table, and the current
/// Unix time.
fn quiet() -> (Lab, PeerIx, i64) {
    let mut lab = Lab::formed(3, 0, 15_000);
    lab.run(400);
    lab.isolate(2);
    let second = lab.now.secs() + 60;
    lab.now = Wall(second as u64 * 1_000_000);
    lab.node(0).process.cached_time = lab.now.millis();
    let peer = lab.peer(0, 2);
    (lab, peer, second)
}

#[test]
fn gossip_advances_pong_time_5_9_2() {
    let (mut lab, _, now) = quiet();
    assert_eq!(gossip_pong(&mut lab, Flags::MASTER, now - 5), Millis((now - 5) * 1_000));
    assert_eq!(
        gossip_pong(&mut lab, Flags::MASTER, now - 9),
        Millis((now - 5) * 1_000),
        "the pong time should not go backwards"
    );
    assert_eq!(gossip_pong(&mut lab, Flags::MASTER, now), Millis(now * 1_000));
}

#[test]
fn a_pong_from_the_future_does_not_count_5_9_2() {
    let (mut lab, _, now) = quiet();
    let before = gossip_pong(&mut lab, Flags::MASTER, 0);
    assert_eq!(gossip_pong(&mut lab, Flags::MASTER, now + 1), before);
    lab.node(0).process.cached_time = Millis(now * 1_000 + 500);
    assert_eq!(gossip_pong(&mut lab, Flags::MASTER, now + 1), Millis((now + 1) * 1_000));
}

#[test]
fn pending_ping_or_report_blocks_gossiped_pong_5_9_2() {
    let (mut lab, peer, now) = quiet();
    let before = gossip_pong(&mut lab, Flags::MASTER, 0);
    assert_eq!(gossip_pong(&mut lab, Flags::MASTER | Flags::FAIL, now), before);
    let third = lab.node(0).bus.myself;
    lab.on_bus(0, |bus, ctx| bus.update_failure_report(ctx, third, peer, true));
    assert_eq!(gossip_pong(&mut lab, Flags::MASTER, now), before);
    lab.on_bus(0, |bus, ctx| bus.update_failure_report(ctx, third, peer, false));
    lab.node(0).bus.table.set_ping_sent(peer, Millis(1));
    assert_eq!(gossip_pong(&mut lab, Flags::MASTER, now), before);
}

#[test]
fn gossip_sets_own_pong_time_5_9_2() {
    let mut lab = Lab::formed(4, 0, 3_000);
    lab.run(6_000);
    let me = lab.node(0).bus.myself;
    let pong = lab.node(0).bus.table.pong_received(me);
    assert!(pong.0 > 0 && pong.0 % 1_000 == 0, "{pong}");
}

#[test]
fn an_unknown_node_is_added_as_it_is_described_5_9_3() {
    let mut lab = Lab::formed(3, 0, 15_000);
    lab.run(400);
    lab.clear_records();
    let mut ping = lab.message(1, MessageType::Ping);
    let entry = lab.gossip(9, Flags::REPLICA | Flags::FAIL);
    ping.gossip.push(entry);
    lab.deliver(0, 1, &ping);
    assert_eq!(lab.find(0, 9).map(|ix| lab.node(0).bus.table.flags(ix)), Some(entry.flags));
    assert!(lab.line(0, 9).contains(" 10.0.0.10:7000@17000 slave,fail - 0 0 0 disconnected"));
    assert!(lab.saves.is_empty(), "adding a gossiped node should not trigger a save");
}

#[test]
fn untrusted_noaddr_and_blacklisted_nodes_are_not_added_5_9_3() {
    let mut lab = Lab::formed(3, 0, 15_000);
    lab.run(400);
    let mut ping = lab.message(1, MessageType::Ping);
    let entry = lab.gossip(9, Flags::MASTER | Flags::NOADDR);
    ping.gossip.push(entry);
    lab.deliver(0, 1, &ping);
    assert_eq!(lab.find(0, 9), None);
    ping.gossip = [Gossip { flags: Flags::MASTER, ..entry }].into_iter().collect();
    ping.sender = lab.ids.intern(id(8));
    lab.deliver(0, 1, &ping);
    assert_eq!(lab.find(0, 9), None);
    ping.sender = lab.ids.intern(id(1));
    lab.deliver(0, 1, &ping);
    let added = lab.peer(0, 9);
    lab.on_bus(0, |bus, ctx| bus.forget(ctx, added, ""));
    lab.deliver(0, 1, &ping);
    assert_eq!(lab.find(0, 9), None);
}

#[test]
fn failing_node_takes_gossiped_address_5_9_2() {
    let mut lab = Lab::formed(3, 0, 15_000);
    lab.run(400);
    let peer = lab.peer(0, 2);
    for (flags, moves) in [(Flags::NONE, false), (Flags::PFAIL, true)] {
        lab.node(0).bus.table.set_flags(peer, flags);
        let mut ping = lab.message(1, MessageType::Ping);
        let mut entry = lab.gossip(2, Flags::MASTER);
        entry.endpoint = lab.ids.intern_endpoint(sim_core::Endpoint { port: 9_000, ..endpoint(2) });
        ping.gossip.push(entry);
        lab.deliver(0, 1, &ping);
        assert_eq!(lab.line(0, 2).contains(":9000@17000 "), moves);
        assert_eq!(lab.node(0).bus.table.link(peer).is_none(), moves);
    }
}

#[test]
fn gossip_is_logged_at_debug_level_5_9_1() {
    let mut lab = Lab::formed(3, 0, 15_000);
    lab.record_debug_lines();
    lab.run(400);
    let mut ping = lab.message(1, MessageType::Ping);
    let entry = lab.gossip(2, Flags::MASTER);
    ping.gossip.push(entry);
    lab.deliver(0, 1, &ping);
    assert!(lab.logged(0, &format!("GOSSIP {} 10.0.0.3:7000@17000 master", id(2))));
}
