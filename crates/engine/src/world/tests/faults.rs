//! Tests for power failures, message interception, crash points and slow disks.

use crate::network::{NodeNo, Site};
use crate::world::crash_points::{Armed, DeathKind, Point};
use crate::world::interception::{Interception, MessageFilter, MessageMatch};
use crate::world::tests::harness::{Seen, WorldHarness};
use crate::world::{Fault, FaultError};
use sim_core::Span;
use sim_node::MessageType;

const PING: MessageFilter = (NodeNo(0), NodeNo(1), MessageMatch::Bus(MessageType::Ping));

#[test]
fn power_failure_is_invisible_to_peers() {
    let mut harness = WorldHarness::new(2);
    harness.link(0, 1);
    harness.apply(|world| world.power_off(NodeNo(1)));
    harness.exec(0, "send 1");
    harness.run(Span::secs(3));
    assert_eq!(harness.seen(0), [Seen::Up]);
    harness.exec(0, "connect 17001");
    harness.run(Span::millis(500));
    assert_eq!(
        harness.seen(0),
        [Seen::Up],
        "a powered-off machine should not even refuse the connect"
    );
}

#[test]
fn rebooted_machine_resets_old_connections() {
    let mut harness = WorldHarness::new(2);
    harness.link(0, 1);
    harness.apply(|world| world.power_off(NodeNo(1)));
    harness.run(Span::secs(1));
    harness.apply(|world| world.start(NodeNo(1)));
    harness.run(Span::secs(1));
    assert_eq!(harness.seen(0), [Seen::Up], "an idle connection should not notice the reboot");
    harness.exec(0, "send 1");
    assert_eq!(harness.seen(0), [Seen::Up, Seen::Reset]);
    assert_eq!(harness.seen(1), []);
}

#[test]
fn retransmission_detects_reboot() {
    let mut harness = WorldHarness::new(2);
    harness.link(0, 1);
    harness.apply(|world| world.power_off(NodeNo(1)));
    harness.exec(0, "send 1");
    harness.run(Span::secs(1));
    harness.apply(|world| world.start(NodeNo(1)));
    assert_eq!(harness.seen(0), [Seen::Up]);
    harness.run(Span::secs(2));
    assert_eq!(
        harness.seen(0),
        [Seen::Up, Seen::Reset],
        "the retransmission should trigger a reset"
    );
    assert_eq!(harness.seen(1), []);
}

#[test]
fn held_message_blocks_only_its_direction() {
    let mut harness = WorldHarness::new(2);
    harness.link(0, 1);
    harness.apply(|world| world.intercept(PING, Interception::Hold));
    harness.exec(0, "send 1");
    harness.exec(0, "send 2");
    harness.exec(1, "back 3");
    harness.run(Span::secs(3));
    assert_eq!(harness.seen(0), [Seen::Up, Seen::Packet(3)]);
    assert_eq!(harness.seen(1), [Seen::Accepted]);
    assert_eq!(
        harness.world.release(NodeNo(1), NodeNo(0)),
        0,
        "nothing should be held in the other direction"
    );
    assert_eq!(harness.world.release(NodeNo(0), NodeNo(1)), 1);
    harness.exec(0, "send 4");
    assert_eq!(
        harness.seen(1),
        [Seen::Accepted, Seen::Packet(1), Seen::Packet(2), Seen::Packet(4)],
        "released packets should arrive in order"
    );
}

#[test]
fn held_packet_is_delivered_after_close_3_9_2() {
    let mut harness = WorldHarness::new(2);
    harness.link(0, 1);
    harness.apply(|world| world.intercept(PING, Interception::Hold));
    harness.exec(0, "send 1");
    harness.exec(0, "close");
    harness.run(Span::secs(3));
    assert_eq!(harness.seen(1), [Seen::Accepted]);
    harness.world.release(NodeNo(0), NodeNo(1));
    harness.run(Span::millis(10));
    assert_eq!(harness.seen(1), [Seen::Accepted, Seen::Packet(1), Seen::Closed]);
}

#[test]
fn drop_rule_expires_after_its_count() {
    let mut harness = WorldHarness::new(2);
    harness.link(0, 1);
    harness.apply(|world| world.intercept(PING, Interception::Lose(2)));
    assert_eq!(harness.world.intercept(PING, Interception::Hold), Err(FaultError::TrapIsSet));
    for label in 1..=3 {
        harness.exec(0, &format!("send {label}"));
    }
    assert_eq!(harness.seen(1), [Seen::Accepted, Seen::Packet(3)]);
    assert_eq!((harness.world.interception(PING), harness.world.stats().lost), (None, 2));
}

#[test]
fn crash_point_keeps_unsynced_write_unless_power_fails() {
    for (death, left) in [(DeathKind::Kill, "two"), (DeathKind::PowerOff, "one")] {
        let mut harness = WorldHarness::new(1);
        harness.exec(0, "save one fsync");
        harness.apply(|world| {
            world.arm_crash(NodeNo(0), Armed { point: Point::BeforeFsync, blow: death })
        });
        harness.send(0, "save two fsync");
        harness.run(Span::millis(5));
        assert!(harness.world.node(NodeNo(0)).is_none());
        assert_eq!(harness.world.armed_crash(NodeNo(0)), None);
        harness.apply(|world| world.start(NodeNo(0)));
        assert_eq!(harness.program(0).config_text.as_deref(), Some(left));
    }
}

#[test]
fn slow_fsync_blocks_process() {
    let mut harness = WorldHarness::new(1);
    harness.apply(|world| world.slow_disk(NodeNo(0), Span::millis(300)));
    harness.send(0, "save one fsync");
    harness.run(Span::millis(290));
    assert_eq!(
        (harness.reply(0), harness.world.slow_disk_has_blocked(NodeNo(0))),
        (None, Some(true))
    );
    harness.run(Span::millis(20));
    assert!(harness.reply(0).is_some());
}

#[test]
fn fault_on_unknown_node_is_an_error() {
    let mut harness = WorldHarness::new(2);
    let missing = NodeNo(2);
    let before = harness.world.fingerprint();
    for fault in [
        Fault::Kill(missing),
        Fault::Partition(vec![vec![NodeNo(0)], vec![missing]]),
        Fault::Cut(vec![(NodeNo(0).into(), missing.into())]),
        Fault::Loss(missing.into(), Site::Clients, 10),
        Fault::Release(NodeNo(1), missing),
    ] {
        assert_eq!(harness.world.apply(&fault), Err(FaultError::NoSuchNode(missing)), "{fault:?}");
    }
    assert_eq!(harness.world.fingerprint(), before);
}
