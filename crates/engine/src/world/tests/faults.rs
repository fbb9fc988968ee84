//! Tests for power failures, message interception, crash points and slow disks.

use crate::network::{NodeNo, Site};
use crate::world::points::{Armed, DeathKind, Point};
use crate::world::tests::puppet::{Seen, Stage};
use crate::world::traps::{MessageFilter, MessageMatch, Trap};
use crate::world::{Fault, FaultError};
use sim_node::wire::packet::MessageType;
use sim_store::time::Span;

const PING: MessageFilter = (NodeNo(0), NodeNo(1), MessageMatch::Bus(MessageType::Ping));

#[test]
fn nobody_sees_that_a_machine_without_power_is_gone() {
    let mut stage = Stage::new(2);
    stage.link(0, 1);
    stage.order(|world| world.power_off(NodeNo(1)));
    stage.pull(0, "send 1");
    stage.run(Span::secs(3));
    assert_eq!(stage.seen(0), [Seen::Up]);
    stage.pull(0, "connect 17001");
    stage.run(Span::millis(500));
    assert_eq!(stage.seen(0), [Seen::Up], "a powered-off machine should not even refuse the connect");
}

#[test]
fn a_machine_that_is_back_knows_nothing_of_old_connections() {
    let mut stage = Stage::new(2);
    stage.link(0, 1);
    stage.order(|world| world.power_off(NodeNo(1)));
    stage.run(Span::secs(1));
    stage.order(|world| world.start(NodeNo(1)));
    stage.run(Span::secs(1));
    assert_eq!(stage.seen(0), [Seen::Up], "an idle connection should not notice the reboot");
    stage.pull(0, "send 1");
    assert_eq!(stage.seen(0), [Seen::Up, Seen::Reset]);
    assert_eq!(stage.seen(1), []);
}

#[test]
fn what_was_sent_to_a_machine_without_power_finds_out_that_it_is_back() {
    let mut stage = Stage::new(2);
    stage.link(0, 1);
    stage.order(|world| world.power_off(NodeNo(1)));
    stage.pull(0, "send 1");
    stage.run(Span::secs(1));
    stage.order(|world| world.start(NodeNo(1)));
    assert_eq!(stage.seen(0), [Seen::Up]);
    stage.run(Span::secs(2));
    assert_eq!(stage.seen(0), [Seen::Up, Seen::Reset], "the retransmission should trigger a reset");
    assert_eq!(stage.seen(1), []);
}

#[test]
fn what_is_behind_a_held_message_waits_and_the_other_direction_goes_on() {
    let mut stage = Stage::new(2);
    stage.link(0, 1);
    stage.order(|world| world.set_trap(PING, Trap::Hold));
    stage.pull(0, "send 1");
    stage.pull(0, "send 2");
    stage.pull(1, "back 3");
    stage.run(Span::secs(3));
    assert_eq!(stage.seen(0), [Seen::Up, Seen::Packet(3)]);
    assert_eq!(stage.seen(1), [Seen::Accepted]);
    assert_eq!(stage.world.release(NodeNo(1), NodeNo(0)), 0, "nothing should be held in the other direction");
    assert_eq!(stage.world.release(NodeNo(0), NodeNo(1)), 1);
    stage.pull(0, "send 4");
    assert_eq!(
        stage.seen(1),
        [Seen::Accepted, Seen::Packet(1), Seen::Packet(2), Seen::Packet(4)],
        "released packets should arrive in order"
    );
}

#[test]
fn what_is_held_outlives_its_connection_as_a_stale_packet_3_9_2() {
    let mut stage = Stage::new(2);
    stage.link(0, 1);
    stage.order(|world| world.set_trap(PING, Trap::Hold));
    stage.pull(0, "send 1");
    stage.pull(0, "close");
    stage.run(Span::secs(3));
    assert_eq!(stage.seen(1), [Seen::Accepted]);
    stage.world.release(NodeNo(0), NodeNo(1));
    stage.run(Span::millis(10));
    assert_eq!(stage.seen(1), [Seen::Accepted, Seen::Packet(1), Seen::Closed]);
}

#[test]
fn so_many_packets_of_a_type_are_lost_and_the_next_arrives() {
    let mut stage = Stage::new(2);
    stage.link(0, 1);
    stage.order(|world| world.set_trap(PING, Trap::Lose(2)));
    assert_eq!(stage.world.set_trap(PING, Trap::Hold), Err(FaultError::TrapIsSet));
    for label in 1..=3 {
        stage.pull(0, &format!("send {label}"));
    }
    assert_eq!(stage.seen(1), [Seen::Accepted, Seen::Packet(3)]);
    assert_eq!((stage.world.trap(PING), stage.world.stats().lost), (None, 2));
}

#[test]
fn a_process_dies_at_the_point_and_its_disk_holds_what_it_wrote() {
    for (blow, left) in [(DeathKind::Kill, "two"), (DeathKind::PowerOff, "one")] {
        let mut stage = Stage::new(1);
        stage.pull(0, "save one fsync");
        stage.order(|world| world.arm(NodeNo(0), Armed { point: Point::BeforeFsync, blow }));
        stage.tell(0, "save two fsync");
        stage.run(Span::millis(5));
        assert!(stage.world.node(NodeNo(0)).is_none());
        assert_eq!(stage.world.armed(NodeNo(0)), None);
        stage.order(|world| world.start(NodeNo(0)));
        assert_eq!(stage.puppet(0).config_text.as_deref(), Some(left));
    }
}

#[test]
fn a_sync_of_a_slow_disk_blocks_its_process() {
    let mut stage = Stage::new(1);
    stage.order(|world| world.slow_disk(NodeNo(0), Span::millis(300)));
    stage.tell(0, "save one fsync");
    stage.run(Span::millis(290));
    assert_eq!((stage.reply(0), stage.world.was_waited_for(NodeNo(0))), (None, Some(true)));
    stage.run(Span::millis(20));
    assert!(stage.reply(0).is_some());
}

#[test]
fn a_fault_for_a_node_that_does_not_exist_is_an_error() {
    let mut stage = Stage::new(2);
    let ghost = NodeNo(2);
    let before = stage.world.fingerprint();
    for fault in [
        Fault::Kill(ghost),
        Fault::Partition(vec![vec![NodeNo(0)], vec![ghost]]),
        Fault::Cut(vec![(NodeNo(0).into(), ghost.into())]),
        Fault::Loss(ghost.into(), Site::Clients, 10),
        Fault::Release(NodeNo(1), ghost),
    ] {
        assert_eq!(stage.world.apply(&fault), Err(FaultError::NoSuchNode(ghost)), "{fault:?}");
    }
    assert_eq!(stage.world.fingerprint(), before);
}
