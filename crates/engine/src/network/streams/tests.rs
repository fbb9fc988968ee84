//! Tests of byte streams.

use super::*;
use StreamEvent::{Accepted, Closed, Connected, Data, Refused, Reset, TimedOut};
use sim_core::Span;

const LATER: Time = Time(1_000_000);

fn address(node: u16) -> SocketAddr {
    ([127, 0, 0, 1], 7000 + node).into()
}

/// Returns a network of two nodes, of which node 1 is listening.
fn network() -> Streams {
    let mut net = Streams::new(NetworkConfig::default(), Seed(1), &[address(0), address(1)]);
    assert!(net.listen(Time::ZERO, NodeNo(1), address(1)));
    net
}

fn drain(net: &mut Streams) -> Vec<StreamEvent> {
    let mut events = Vec::new();
    while net.next_time().is_some() {
        events.extend(net.step().map(|(_, event)| event));
    }
    events
}

#[test]
fn cut_delays_data_and_close_until_healed() {
    let mut net = network();
    let link = net.connect(Time::ZERO, NodeNo(0).into(), address(1));
    net.send(Time::ZERO, link, vec![1]);
    assert_eq!(drain(&mut net), [Connected, Accepted, Data(vec![1])]);
    net.change_paths(LATER, |paths| paths.partition(&[vec![NodeNo(0)]]));
    net.send(LATER, link, vec![2]);
    assert_eq!(net.next_time(), None);
    net.close(LATER, link, false);
    net.change_paths(Time(2_000_000), Paths::heal);
    assert_eq!(drain(&mut net), [Data(vec![2]), Closed]);
}

#[test]
fn close_with_unread_data_resets() {
    let mut net = network();
    let link = net.connect(Time::ZERO, Site::Clients, address(1));
    drain(&mut net);
    net.close(LATER, link.other(), true);
    assert_eq!(drain(&mut net), [Reset]);
}

#[test]
fn failed_connections_are_reported_and_their_ids_reused() {
    let mut net = network();
    let link = net.connect(Time::ZERO, NodeNo(1).into(), address(0));
    assert_eq!(drain(&mut net), [Refused]);
    net.close(LATER, link, false);
    net.change_paths(LATER, |paths| paths.partition(&[vec![NodeNo(0)]]));
    assert_eq!(net.connect(LATER, NodeNo(0).into(), address(1)), link);
    assert_eq!(drain(&mut net), [TimedOut]);
}

/// Returns an established connection from node 0 to a port of node 1.
fn connected(port: u16) -> (Streams, LinkId) {
    let (mut net, to) = (network(), ([127, 0, 0, 1], port).into());
    assert!(net.listen(Time::ZERO, NodeNo(1), to));
    let link = net.connect(Time::ZERO, NodeNo(0).into(), to);
    assert_eq!(drain(&mut net), [Connected, Accepted]);
    (net, link)
}

/// Returns the time and the contents of the next event.
fn next_event(net: &mut Streams) -> (Time, StreamEvent) {
    loop {
        let at = net.next_time().unwrap();
        if let Some((_, event)) = net.step() {
            return (at, event);
        }
    }
}

#[test]
fn power_failure_is_silent_until_the_machine_returns() {
    let (mut net, link) = connected(7001);
    net.power_off(NodeNo(1));
    net.close(LATER, link.other(), false);
    net.send(LATER, link, vec![1]);
    assert_eq!(drain(&mut net), []);
    net.power_on(Time(5_000_000), NodeNo(1));
    assert_eq!(drain(&mut net), [Reset]);
}

#[test]
fn keepalive_detects_a_dead_peer() {
    let (mut net, link) = connected(7001);
    let keepalive = KeepaliveSettings { idle: Span::secs(30), interval: Span::secs(10), probes: 3 };
    net.set_keepalive(LATER, link, keepalive);
    net.power_off(NodeNo(1));
    assert_eq!(next_event(&mut net), (LATER + Span::secs(60), TimedOut));
}

#[test]
fn reading_makes_room_for_the_sender() {
    let (mut net, link) = connected(7001);
    net.consume(LATER, link.other(), DRAIN_STEP - 1);
    assert_eq!(drain(&mut net), []);
    net.consume(LATER, link.other(), 2);
    assert_eq!(drain(&mut net), [StreamEvent::Drained(DRAIN_STEP + 1)]);
}

#[test]
fn nagle_delays_a_bus_packet_until_the_delayed_ack() {
    let delay = |has_no_delay| {
        let (mut net, link) = connected(17001);
        if has_no_delay {
            net.set_no_delay(link);
        }
        // A prompt reply makes the accepting side delay its next ACK.
        net.send(LATER, link, vec![1]);
        let (arrival, _) = next_event(&mut net);
        net.send(arrival, link.other(), vec![2]);
        drain(&mut net);
        let now = Time(2_000_000);
        net.send(now, link, vec![3]);
        net.send(now, link, vec![4]);
        assert_eq!(next_event(&mut net).1, Data(vec![3]));
        next_event(&mut net).0.since(now).as_millis()
    };
    assert!(delay(false) >= 40 && delay(true) <= 1);
}
