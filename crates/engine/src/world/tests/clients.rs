//! Tests for client connections.

use crate::network::{NodeNo, Site};
use crate::world::ClientEvent;
use crate::world::tests::harness::{LOCALHOST, Seen, WorldHarness, setup, words};
use sim_core::{Reply, Span, Time};

#[test]
fn connect_to_closed_port_is_refused() {
    let mut harness = WorldHarness::new(1);
    let client = harness.world.client_connect(LOCALHOST, 7009);
    assert_eq!(harness.next_event(client, Time(u64::MAX)), Some(ClientEvent::Refused));
    assert_eq!(harness.world.take_client_event(client), None);
}

#[test]
fn handshake_uses_its_own_latency() {
    let mut setup = setup(1);
    setup.network.handshake = Some((Span::micros(6), Span::micros(14)));
    let mut harness = WorldHarness::with(setup);
    let begin = harness.world.now();
    let client = harness.world.client_connect(LOCALHOST, 7000);
    assert!(harness.next_event(client, Time(u64::MAX)).is_some());
    let elapsed = harness.world.now().since(begin);
    assert!((Span::micros(12)..=Span::micros(28)).contains(&elapsed), "{elapsed}");
}

#[test]
fn commands_can_be_sent_while_connecting() {
    let mut harness = WorldHarness::new(1);
    let client = harness.world.client_connect(LOCALHOST, 7000);
    harness.world.client_send(client, words("ping"));
    harness.run(Span::millis(5));
    assert_eq!(harness.world.take_client_event(client), Some(ClientEvent::Connected));
    assert_eq!(harness.world.take_client_event(client), Some(ClientEvent::Reply(Reply::ok())));
}

#[test]
fn either_side_can_close() {
    let mut harness = WorldHarness::new(1);
    let client = harness.world.client_connect(LOCALHOST, 7000);
    harness.world.client_send(client, words("hang-up"));
    harness.run(Span::millis(5));
    assert_eq!(harness.world.take_client_event(client), Some(ClientEvent::Connected));
    assert_eq!(harness.world.take_client_event(client), Some(ClientEvent::Closed));
    harness.world.client_send(client, words("ping"));
    let other = harness.world.client_connect(LOCALHOST, 7000);
    harness.run(Span::millis(5));
    harness.world.client_close(other);
    harness.run(Span::millis(5));
    assert_eq!(harness.seen(0), [Seen::ClientGone]);
}

#[test]
fn partitions_between_nodes_do_not_separate_clients() {
    let mut harness = WorldHarness::new(2);
    harness.world.partition(&[vec![NodeNo(0)], vec![NodeNo(1)]]);
    harness.exec(0, "ping");
    harness.exec(1, "ping");
    harness.world.cut(Site::Clients, NodeNo(0));
    harness.send(0, "ping");
    harness.run(Span::secs(1));
    assert_eq!(harness.reply(0), None);
    harness.world.heal();
    harness.run(Span::secs(1));
    assert_eq!(harness.reply(0), Some(ClientEvent::Reply(Reply::ok())));
}

#[test]
fn waiting_for_an_idle_client_stops_at_limit() {
    let mut harness = WorldHarness::new(1);
    let client = harness.world.client_connect(LOCALHOST, 7000);
    assert!(harness.next_event(client, Time(u64::MAX)).is_some());
    let limit = harness.world.now() + Span::secs(2);
    assert_eq!(harness.next_event(client, limit), None);
    assert_eq!(harness.world.now(), limit);
}
