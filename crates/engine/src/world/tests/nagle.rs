//! Tests for Nagle's algorithm and delayed ACKs on bus links.

use crate::world::tests::harness::{Seen, WorldHarness, setup};
use sim_core::Span;

/// Sets up a link from node 0 to node 1. Node 1 has replied promptly to the last message, so it is
/// now delaying its ACKs.
fn link() -> WorldHarness {
    let mut setup = setup(2);
    setup.network.nagle = true;
    let mut harness = WorldHarness::with(setup);
    harness.link(0, 1);
    harness.exec(0, "send 0");
    harness.exec(1, "back 0");
    harness.run(Span::millis(100));
    harness
}

#[test]
fn delayed_ack_timeout_restores_immediate_acks_15_25() {
    let mut harness = link();
    harness.exec(0, "send 1");
    harness.run(Span::millis(60));
    let start = harness.world.now();
    harness.exec(0, "send 2");
    harness.exec(0, "send 3");
    let third = harness.seen_after(1, Seen::Packet(3), start);
    assert!(third < Span::millis(8), "{third}");
}

#[test]
fn second_message_waits_for_delayed_ack_15_25() {
    let mut harness = link();
    let start = harness.world.now();
    harness.exec(0, "send 1");
    harness.exec(0, "send 2");
    harness.run(Span::millis(60));
    let first = harness.seen_after(1, Seen::Packet(1), start);
    let second = harness.seen_after(1, Seen::Packet(2), start);
    assert!(first < Span::millis(3), "{first}");
    assert!((Span::millis(40)..Span::millis(48)).contains(&second), "{second}");
}

#[test]
fn reply_piggybacks_ack_15_25() {
    let mut harness = link();
    let start = harness.world.now();
    harness.exec(0, "send 1");
    harness.exec(1, "back 9");
    harness.exec(0, "send 2");
    let second = harness.seen_after(1, Seen::Packet(2), start);
    assert!(second < Span::millis(14), "{second}");
}

#[test]
fn accepting_side_does_not_use_nagle_3_3() {
    let mut harness = link();
    let start = harness.world.now();
    harness.exec(1, "back 1");
    harness.exec(1, "back 2");
    let second = harness.seen_after(0, Seen::Packet(2), start);
    assert!(second < Span::millis(9), "{second}");
}

#[test]
fn close_flushes_delayed_data() {
    let mut harness = link();
    harness.exec(0, "send 1");
    harness.exec(0, "send 2");
    harness.exec(0, "close");
    assert_eq!(
        harness.seen(1),
        [Seen::Accepted, Seen::Packet(0), Seen::Packet(1), Seen::Packet(2), Seen::Closed]
    );
}
