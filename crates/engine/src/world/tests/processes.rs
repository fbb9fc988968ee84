//! Tests for process lifecycle, pausing and blocking calls.

use crate::network::NodeNo;
use crate::world::tests::harness::{Seen, WorldHarness, setup};
use crate::world::{ClientEvent, FaultError, ProcessStatus};
use sim_core::{Reply, Span};
use sim_node::CallError;

#[test]
fn kill_closes_connections_immediately() {
    let mut harness = WorldHarness::new(3);
    harness.link(0, 1);
    harness.link(1, 2);
    harness.apply(|world| world.kill(NodeNo(1)));
    harness.run(Span::millis(3));
    assert_eq!(harness.seen(0), [Seen::Up, Seen::Closed]);
    assert_eq!(harness.seen(2), [Seen::Accepted, Seen::Closed]);
    assert_eq!(harness.reply(1), Some(ClientEvent::Closed));
    assert_eq!(harness.world.status(NodeNo(1)), ProcessStatus::Down);
    harness.exec(0, "connect 17001");
    assert_eq!(harness.seen(0).last(), Some(&Seen::Refused));
}

#[test]
fn start_fails_if_address_is_in_use() {
    let mut harness = WorldHarness::new(2);
    let address = harness.world.address(NodeNo(0));
    harness.apply(|world| world.kill(NodeNo(0)));
    harness.apply(|world| world.kill(NodeNo(1)));
    harness.apply(|world| world.move_node(NodeNo(1), address.ip(), address.port()));
    harness.apply(|world| world.start(NodeNo(1)));
    assert_eq!(harness.world.start(NodeNo(0)), Err(FaultError::AddressInUse));
    harness.apply(|world| world.kill(NodeNo(1)));
    harness.apply(|world| world.start(NodeNo(0)));
}

#[test]
fn crashing_process_keeps_sockets_open() {
    let mut harness = WorldHarness::new(2);
    harness.link(0, 1);
    harness.send(1, "crash");
    harness.run(Span::millis(10));
    assert_eq!(harness.world.status(NodeNo(1)), ProcessStatus::Crashing);
    harness.exec(0, "send 1");
    harness.run(Span::millis(140));
    assert_eq!(harness.seen(0), [Seen::Up], "the sockets should stay open during the crash report");
    harness.run(Span::millis(30));
    assert_eq!(harness.seen(0), [Seen::Up, Seen::Reset], "unread data should cause a reset");
    assert_eq!(harness.world.status(NodeNo(1)), ProcessStatus::Down);
}

#[test]
fn crashing_process_does_not_resume_an_interrupted_operation() {
    let node = NodeNo(0);
    for command in ["sleep 20", "load 20", "call 9 ping"] {
        let mut harness = WorldHarness::new(1);
        harness.send(0, command);
        while harness.world.status(node) != ProcessStatus::Blocked {
            harness.run(Span::micros(10));
        }
        harness.world.crash(node).unwrap();
        harness.world.terminate(node).unwrap();
        harness.run(Span::millis(50));
        assert_eq!(harness.world.status(node), ProcessStatus::Crashing, "{command}");
        assert_eq!(harness.reply(0), None, "{command}");
    }
}

#[test]
fn queued_messages_take_time_to_process() {
    let mut setup = setup(2);
    setup.input_cost = Span::micros(40);
    let mut harness = WorldHarness::with(setup);
    harness.link(0, 1);
    harness.apply(|world| world.pause(NodeNo(1)));
    (1..=5).for_each(|label| harness.exec(0, &format!("send {label}")));
    let resumed = harness.world.now();
    harness.apply(|world| world.resume(NodeNo(1)));
    harness.run(Span::millis(1));
    let after = |label| harness.seen_after(1, Seen::Packet(label), resumed).0;
    assert_eq!([1, 2, 5].map(after), [0, 40, 160]);
}

#[test]
fn resumed_process_reads_queued_input_in_order() {
    let mut harness = WorldHarness::new(2);
    harness.link(0, 1);
    harness.apply(|world| world.pause(NodeNo(1)));
    let ticks = harness.program(1).ticks.len();
    harness.exec(0, "send 1");
    harness.exec(0, "close");
    harness.send(0, "connect 17001");
    harness.send(0, "send 2");
    harness.run(Span::secs(5));
    assert_eq!(
        harness.seen(0),
        [Seen::Up, Seen::Up],
        "the kernel should accept while the process is paused"
    );
    assert_eq!(harness.seen(1), [Seen::Accepted]);
    harness.apply(|world| world.resume(NodeNo(1)));
    assert_eq!(
        harness.seen(1),
        [Seen::Accepted, Seen::Packet(1), Seen::Closed, Seen::Accepted, Seen::Packet(2)]
    );
    assert_eq!(harness.program(1).ticks.len(), ticks + 1, "missed ticks should collapse into one");
    assert_eq!(
        harness.program(1).seen_before_tick,
        1,
        "the overdue tick should run before queued input"
    );
    harness.run(Span::millis(99));
    assert_eq!(harness.program(1).ticks.len(), ticks + 1);
}

#[test]
fn resumed_process_drains_one_connection_at_a_time() {
    let mut harness = WorldHarness::new(3);
    harness.link(0, 2);
    harness.link(1, 2);
    harness.apply(|world| world.pause(NodeNo(2)));
    for (from, label) in [(1, 1), (0, 2), (1, 3), (0, 4)] {
        harness.exec(from, &format!("send {label}"));
    }
    harness.apply(|world| world.resume(NodeNo(2)));
    let read = [1, 3, 2, 4].map(Seen::Packet);
    assert_eq!(harness.seen(2), [&[Seen::Accepted; 2][..], &read].concat());
}

#[test]
fn killing_paused_process_frees_connections() {
    let mut harness = WorldHarness::new(2);
    harness.link(0, 1);
    harness.apply(|world| world.pause(NodeNo(1)));
    harness.exec(0, "send 1");
    harness.apply(|world| world.kill(NodeNo(1)));
    harness.run(Span::millis(10));
    assert_eq!(harness.seen(0), [Seen::Up, Seen::Reset]);
    assert_eq!(harness.world.stats().lost, 1);
    assert!(harness.world.outbox.free_connections.len() >= 2);
}

#[test]
fn sleep_defers_remaining_effects() {
    let mut harness = WorldHarness::new(1);
    harness.send(0, "sleep 500");
    harness.run(Span::millis(400));
    assert_eq!(harness.reply(0), None);
    assert_eq!(harness.world.status(NodeNo(0)), ProcessStatus::Blocked);
    harness.run(Span::millis(110));
    assert_eq!(harness.reply(0), Some(ClientEvent::Reply(Reply::ok())));
    assert_eq!(harness.world.status(NodeNo(0)), ProcessStatus::Running);
}

#[test]
fn call_blocks_until_replies_arrive() {
    let mut harness = WorldHarness::new(2);
    harness.send(0, "call 7001 ping ping");
    harness.run(Span::millis(10));
    assert_eq!(harness.seen(0), [Seen::Answered(2)]);
    assert_eq!(harness.reply(0), Some(ClientEvent::Reply(Reply::ok())));
    assert_eq!(harness.seen(1), [Seen::ClientGone], "the caller should close the connection");
}

#[test]
fn call_fails_on_refusal_timeout_or_close() {
    let mut harness = WorldHarness::new(2);
    harness.send(0, "call 7009 ping");
    harness.run(Span::millis(10));
    harness.send(0, "call 7001 silence");
    harness.run(Span::millis(120));
    harness.send(0, "call 7001 hang-up");
    harness.run(Span::millis(10));
    harness.send(0, "call 7001 ping exit");
    harness.run(Span::millis(10));
    assert_eq!(
        harness.seen(0),
        [
            Seen::CallFailed(CallError::Refused, 0),
            Seen::CallFailed(CallError::Timeout, 0),
            Seen::CallFailed(CallError::ConnectionLost, 0),
            Seen::CallFailed(CallError::ConnectionLost, 1)
        ]
    );
}

#[test]
fn restart_reads_saved_config() {
    let mut setup = setup(1);
    setup.nodes[0].pids = vec![6653];
    let mut harness = WorldHarness::with(setup);
    assert_eq!((harness.program(0).pid, harness.program(0).config_text.as_deref()), (6653, None));
    harness.exec(0, "save one fsync");
    harness.exec(0, "save two");
    harness.apply(|world| world.kill(NodeNo(0)));
    harness.apply(|world| world.start(NodeNo(0)));
    assert_eq!(harness.program(0).config_text.as_deref(), Some("two"));
    assert_ne!(harness.program(0).pid, 6653);
    harness.apply(|world| world.power_off(NodeNo(0)));
    harness.apply(|world| world.start(NodeNo(0)));
    assert_eq!(harness.program(0).config_text.as_deref(), Some("one"));
}

#[test]
fn sigterm_is_delivered_after_resume() {
    let mut harness = WorldHarness::new(1);
    harness.apply(|world| world.pause(NodeNo(0)));
    harness.apply(|world| world.terminate(NodeNo(0)));
    assert_eq!(harness.seen(0), []);
    harness.apply(|world| world.resume(NodeNo(0)));
    assert_eq!(harness.seen(0), [Seen::Terminate]);
}

#[test]
fn inapplicable_faults_return_errors() {
    let mut harness = WorldHarness::new(1);
    let (node, missing) = (NodeNo(0), NodeNo(9));
    assert_eq!(harness.world.start(node), Err(FaultError::AlreadyRunning));
    assert_eq!(harness.world.kill(missing), Err(FaultError::NoSuchNode(missing)));
    assert_eq!(harness.world.resume(node), Err(FaultError::NotPaused(ProcessStatus::Running)));
    harness.apply(|world| world.pause(node));
    assert_eq!(harness.world.pause(node), Err(FaultError::AlreadyPaused));
    harness.apply(|world| world.crash(node));
    assert_eq!(harness.world.crash(node), Err(FaultError::AlreadyCrashing));
    harness.apply(|world| world.kill(node));
    assert_eq!(harness.world.kill(node), Err(FaultError::NotRunning));
}

#[test]
fn each_node_has_its_own_clock() {
    let mut setup = setup(2);
    setup.nodes[1].clock_offset = -3_000_000;
    let mut harness = WorldHarness::with(setup);
    let behind = harness.world.clock(NodeNo(0)).0 - harness.world.clock(NodeNo(1)).0;
    assert_eq!(behind, 3_000_000);
    harness.apply(|world| world.set_clock(NodeNo(1), 500));
    assert_eq!(harness.world.clock(NodeNo(1)).0, harness.world.wall().0 + 500);
}
