//! Tests for replication links and child processes.

use crate::network::NodeNo;
use crate::world::tests::harness::{Seen, WorldHarness};
use sim_core::Span;

#[test]
fn replication_link_uses_client_port() {
    let mut harness = WorldHarness::new(2);
    harness.exec(0, "follow 7001");
    assert_eq!(harness.seen(0), [Seen::ReplUp]);
    assert_eq!(harness.seen(1), [Seen::ReplAccepted]);
    harness.send(0, "tell 5");
    harness.send(0, "tell 6");
    harness.send(0, "unfollow");
    harness.run(Span::millis(10));
    assert_eq!(
        harness.seen(1),
        [Seen::ReplAccepted, Seen::ReplAck(5), Seen::ReplAck(6), Seen::Closed]
    );
    assert_eq!(harness.seen(0), [Seen::ReplUp], "the closing side should get no further events");
}

#[test]
fn replication_link_to_bus_port_is_refused() {
    let mut harness = WorldHarness::new(2);
    harness.exec(0, "follow 17001");
    assert_eq!(harness.seen(0), [Seen::Refused]);
}

#[test]
fn replica_detects_killed_master() {
    let mut harness = WorldHarness::new(2);
    harness.exec(0, "follow 7001");
    harness.apply(|world| world.kill(NodeNo(1)));
    harness.run(Span::millis(5));
    assert_eq!(harness.seen(0), [Seen::ReplUp, Seen::Closed]);
}

#[test]
fn child_exit_is_dropped_after_parent_restart() {
    let mut harness = WorldHarness::new(2);
    harness.exec(0, "fork 50");
    harness.exec(1, "fork 50");
    harness.apply(|world| world.kill(NodeNo(1)));
    harness.apply(|world| world.start(NodeNo(1)));
    harness.run(Span::millis(100));
    assert_eq!(harness.seen(0), [Seen::Child(77)]);
    assert_eq!(harness.seen(1), []);
}
