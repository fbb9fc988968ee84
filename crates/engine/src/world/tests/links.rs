//! Tests for TCP connections between nodes.

use crate::network::NodeNo;
use crate::world::tests::harness::{Seen, WorldHarness};
use sim_core::Span;

#[test]
fn connect_takes_a_round_trip() {
    let mut harness = WorldHarness::new(2);
    let before = harness.world.now();
    harness.link(0, 1);
    let up = harness.seen_after(0, Seen::Up, before);
    let accepted = harness.seen_after(1, Seen::Accepted, before);
    assert!(up >= Span::micros(600) && accepted >= up + Span::micros(200), "{up} {accepted}");
}

#[test]
fn connect_to_closed_port_is_refused() {
    let mut harness = WorldHarness::new(1);
    harness.exec(0, "connect 17001");
    assert_eq!(harness.seen(0), [Seen::Refused]);
    harness.exec(0, "connect 7000");
    assert_eq!(
        harness.seen(0),
        [Seen::Refused, Seen::Refused],
        "the client port should refuse bus links"
    );
}

#[test]
fn connect_succeeds_if_listener_starts_before_syn_arrives() {
    for (starts_after, seen) in [(5, Seen::Up), (40, Seen::Refused)] {
        let mut harness = WorldHarness::new(2);
        harness.apply(|world| world.kill(NodeNo(1)));
        harness.world.set_delay(NodeNo(0), NodeNo(1), Span::millis(30));
        harness.world.set_delay(NodeNo(1), NodeNo(0), Span::millis(30));
        let dialled = harness.world.now();
        harness.exec(0, "connect 17001");
        harness
            .world
            .run_until(dialled + Span::millis(starts_after))
            .expect("no event budget is set");
        harness.apply(|world| world.start(NodeNo(1)));
        harness.run(Span::millis(100));
        assert_eq!(harness.seen(0), [seen]);
        let after = harness.seen_after(0, seen, dialled).as_millis();
        assert!((60..64).contains(&after), "expected one round trip, got {after}");
        let accepted = harness.seen(1);
        assert_eq!(accepted, [Seen::Accepted][..usize::from(seen == Seen::Up)]);
    }
}

#[test]
fn messages_arrive_in_order() {
    let mut harness = WorldHarness::new(2);
    harness.link(0, 1);
    for label in 0..50 {
        harness.send(0, &format!("send {label}"));
    }
    harness.run(Span::millis(10));
    let expected: Vec<Seen> =
        std::iter::once(Seen::Accepted).chain((0..50).map(Seen::Packet)).collect();
    assert_eq!(harness.seen(1), expected);
}

#[test]
fn data_sent_while_connecting_is_delivered_3_1_3() {
    let mut harness = WorldHarness::new(2);
    harness.send(0, "connect 17001");
    harness.send(0, "send 1");
    harness.send(0, "send 2");
    harness.run(Span::millis(10));
    assert_eq!(harness.seen(1), [Seen::Accepted, Seen::Packet(1), Seen::Packet(2)]);
}

#[test]
fn data_sent_before_close_is_delivered() {
    let mut harness = WorldHarness::new(2);
    harness.link(0, 1);
    harness.send(0, "send 1");
    harness.send(0, "close");
    harness.run(Span::millis(10));
    assert_eq!(harness.seen(1), [Seen::Accepted, Seen::Packet(1), Seen::Closed]);
}

#[test]
fn data_in_flight_to_closed_socket_is_lost() {
    let mut harness = WorldHarness::new(2);
    harness.link(0, 1);
    harness.world.set_delay(NodeNo(1), NodeNo(0), Span::millis(20));
    harness.exec(1, "back 1");
    harness.exec(0, "close");
    harness.run(Span::millis(50));
    assert_eq!(harness.seen(0), [Seen::Up]);
    assert_eq!(harness.world.stats().lost, 1);
}

#[test]
fn connection_ids_are_reused() {
    let mut harness = WorldHarness::new(2);
    for _ in 0..10 {
        harness.link(0, 1);
        harness.exec(0, "close");
    }
    assert!(harness.world.outbox.next_connection <= 4, "{}", harness.world.outbox.next_connection);
}

#[test]
fn aborted_connect_is_cleaned_up() {
    let mut harness = WorldHarness::new(2);
    harness.world.set_delay(NodeNo(1), NodeNo(0), Span::millis(20));
    harness.exec(0, "connect 17001");
    harness.exec(0, "close");
    harness.run(Span::millis(50));
    assert_eq!((harness.seen(0), harness.seen(1)), (vec![], vec![]));
    assert_eq!(harness.world.outbox.free_connections.len(), 1);
}

#[test]
fn cut_path_delivers_buffered_data_after_heal_3_9() {
    let mut harness = WorldHarness::new(2);
    harness.link(0, 1);
    harness.world.partition(&[vec![NodeNo(0)]]);
    let sent = harness.world.now();
    harness.exec(0, "send 1");
    harness.exec(0, "send 2");
    harness.run(Span::secs(1));
    assert_eq!(harness.seen(1), [Seen::Accepted]);
    harness.world.heal();
    harness.exec(0, "send 3");
    harness.run(Span::secs(1));
    assert_eq!(
        harness.seen(1),
        [Seen::Accepted, Seen::Packet(1), Seen::Packet(2), Seen::Packet(3)]
    );
    for label in 1..=3 {
        let after = harness.seen_after(1, Seen::Packet(label), sent).as_millis();
        assert!(
            (1_640..1_700).contains(&after),
            "expected the retransmission at about 1.6 s, got {after}"
        );
    }
}

#[test]
fn path_cut_again_keeps_buffering() {
    let mut harness = WorldHarness::new(2);
    harness.link(0, 1);
    let sent = harness.world.now();
    harness.world.cut(NodeNo(0), NodeNo(1));
    harness.exec(0, "send 1");
    harness.run(Span::millis(250));
    harness.world.heal();
    harness.run(Span::millis(50));
    harness.world.cut(NodeNo(0), NodeNo(1));
    harness.run(Span::millis(400));
    assert_eq!(harness.seen(1), [Seen::Accepted]);
    harness.world.restore_path(NodeNo(0), NodeNo(1));
    harness.run(Span::secs(1));
    let after = harness.seen_after(1, Seen::Packet(1), sent).as_millis();
    assert!((820..870).contains(&after), "{after}");
}

#[test]
fn syn_is_retried_every_second_3_9_1() {
    let mut harness = WorldHarness::new(2);
    harness.world.cut(NodeNo(1), NodeNo(0));
    let dialled = harness.world.now();
    harness.exec(0, "connect 17001");
    harness.run(Span::millis(1_500));
    assert_eq!(harness.seen(0), []);
    harness.world.heal();
    harness.run(Span::secs(3));
    let after = harness.seen_after(0, Seen::Up, dialled).as_millis();
    assert!((2_000..2_070).contains(&after), "{after}");
}

#[test]
fn unanswered_connect_fails_after_131_seconds() {
    let mut harness = WorldHarness::new(2);
    harness.world.partition(&[vec![NodeNo(0)]]);
    harness.exec(0, "connect 17001");
    harness.run(Span::secs(130));
    assert_eq!(harness.seen(0), []);
    harness.run(Span::secs(8));
    assert_eq!(harness.seen(0), [Seen::Refused]);
}

#[test]
fn close_is_delayed_until_heal() {
    let mut harness = WorldHarness::new(2);
    harness.link(0, 1);
    harness.world.partition(&[vec![NodeNo(1)]]);
    harness.exec(0, "close");
    harness.run(Span::secs(5));
    assert_eq!(harness.seen(1), [Seen::Accepted]);
    harness.world.heal();
    harness.run(Span::secs(5));
    assert_eq!(harness.seen(1), [Seen::Accepted, Seen::Closed]);
}

#[test]
fn data_sent_before_close_arrives_after_heal_3_9_2() {
    let mut harness = WorldHarness::new(2);
    harness.link(0, 1);
    harness.world.partition(&[vec![NodeNo(1)]]);
    harness.exec(0, "send 1");
    harness.exec(0, "close");
    harness.run(Span::secs(20));
    harness.world.heal();
    harness.run(Span::secs(20));
    assert_eq!(harness.seen(1), [Seen::Accepted, Seen::Packet(1), Seen::Closed]);
}

#[test]
fn orphans_expire_after_107_seconds() {
    let mut harness = WorldHarness::new(2);
    harness.link(0, 1);
    harness.world.partition(&[vec![NodeNo(1)]]);
    harness.exec(0, "send 1");
    harness.exec(0, "close");
    harness.run(Span::secs(108));
    assert_eq!(harness.world.stats().lost, 1);
    harness.world.heal();
    harness.run(Span::secs(300));
    assert_eq!(harness.seen(1), [Seen::Accepted], "the peer should never see the close");
}

#[test]
fn one_way_cut_stalls_reverse_direction_at_first_timeout() {
    let mut harness = WorldHarness::new(2);
    harness.link(0, 1);
    harness.world.cut(NodeNo(1), NodeNo(0));
    let cut = harness.world.now();
    for label in 0..12 {
        harness.exec(0, &format!("send {label}"));
        harness.run(Span::millis(45));
    }
    let arrived = |harness: &WorldHarness| harness.seen(1).len() - 1;
    assert_eq!(arrived(&harness), 9, "packets sent in the first 400 ms should arrive");
    harness.world.heal();
    harness.run(Span::secs(1));
    assert_eq!(arrived(&harness), 12);
    let after = harness.seen_after(1, Seen::Packet(11), cut).as_millis();
    assert!((820..870).contains(&after), "{after}");
    harness.exec(0, "send 12");
    assert_eq!(arrived(&harness), 13);
}

#[test]
fn delay_and_loss_affect_one_direction() {
    let mut harness = WorldHarness::new(2);
    harness.link(0, 1);
    harness.world.set_delay(NodeNo(0), NodeNo(1), Span::millis(30));
    let sent = harness.world.now();
    harness.send(0, "send 1");
    harness.send(1, "back 2");
    harness.run(Span::millis(50));
    assert!(harness.seen_after(1, Seen::Packet(1), sent) >= Span::millis(30));
    assert!(harness.seen_after(0, Seen::Packet(2), sent) <= Span::millis(3));
    harness.world.set_delay(NodeNo(0), NodeNo(1), Span::ZERO);
    harness.world.set_loss(NodeNo(0), NodeNo(1), 1_000);
    let sent = harness.world.now();
    harness.exec(0, "send 3");
    harness.run(Span::secs(300));
    assert!(!harness.seen(1).contains(&Seen::Packet(3)), "total loss should block the packet");
    harness.world.set_loss(NodeNo(0), NodeNo(1), 0);
    harness.run(Span::secs(300));
    assert!(harness.seen_after(1, Seen::Packet(3), sent) >= Span::secs(300));
}
