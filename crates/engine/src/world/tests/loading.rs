//! Tests for input handling while a process is loading.

use crate::network::NodeNo;
use crate::world::{ClientEvent, ProcessStatus};
use sim_core::{Reply, Span};

use crate::world::tests::harness::{Seen, WorldHarness};

#[test]
fn loading_defers_input_and_cron_15_37() {
    let mut harness = WorldHarness::new(2);
    harness.link(1, 0);
    let (ticks, since) = (harness.program(0).ticks.len(), harness.world.now());
    harness.send(0, "load 350");
    harness.run(Span::millis(1));
    harness.send(1, "send 5");
    harness.run(Span::millis(340));
    assert_eq!(harness.world.status(NodeNo(0)), ProcessStatus::Blocked);
    assert!(
        !harness.seen(0).contains(&Seen::Packet(5)),
        "the packet should not be read during the load step"
    );
    assert_eq!(harness.program(0).ticks.len(), ticks);
    harness.run(Span::millis(20));
    let seen = harness.seen(0);
    assert_eq!(
        seen[seen.len() - 2..],
        [Seen::Packet(5), Seen::LoadStep],
        "queued input should precede the next load step"
    );
    assert!(harness.seen_after(0, Seen::LoadStep, since) >= Span::millis(350));
    assert_eq!(harness.reply(0), Some(ClientEvent::Reply(Reply::ok())));
    assert_eq!(harness.program(0).ticks.len(), ticks + 1, "the overdue cron should run once");
}

#[test]
fn blocking_read_ignores_other_connections() {
    let mut harness = WorldHarness::new(3);
    harness.link(0, 1);
    harness.link(2, 0);
    harness.send(0, "read 1000");
    harness.run(Span::millis(1));
    harness.send(2, "send 5");
    harness.run(Span::millis(100));
    assert!(!harness.seen(0).contains(&Seen::Packet(5)));
    harness.send(1, "back 6");
    harness.run(Span::millis(5));
    let seen = harness.seen(0);
    assert_eq!(seen[seen.len() - 2..], [Seen::Packet(6), Seen::Packet(5)]);
    harness.run(Span::secs(2));
    assert!(
        !harness.seen(0).contains(&Seen::ReadTimeout),
        "the completed read should not time out"
    );
}

#[test]
fn blocking_read_ends_on_close_or_timeout() {
    let mut harness = WorldHarness::new(2);
    harness.link(0, 1);
    let since = harness.world.now();
    harness.send(0, "read 300");
    harness.run(Span::millis(400));
    assert!(harness.seen_after(0, Seen::ReadTimeout, since) >= Span::millis(300));
    assert_eq!(harness.world.status(NodeNo(0)), ProcessStatus::Running);
    harness.send(0, "read 300");
    harness.run(Span::millis(10));
    harness.apply(|world| world.kill(NodeNo(1)));
    harness.run(Span::millis(10));
    assert_eq!(harness.seen(0).last(), Some(&Seen::Closed));
    assert_eq!(harness.world.status(NodeNo(0)), ProcessStatus::Running);
}

#[test]
fn blocking_read_completes_after_resume() {
    let mut harness = WorldHarness::new(2);
    harness.link(0, 1);
    harness.send(0, "read 300");
    harness.run(Span::millis(5));
    harness.apply(|world| world.pause(NodeNo(0)));
    harness.send(1, "back 6");
    harness.run(Span::millis(400));
    assert!(!harness.seen(0).contains(&Seen::Packet(6)));
    harness.apply(|world| world.resume(NodeNo(0)));
    harness.run(Span::millis(5));
    assert_eq!(harness.seen(0).iter().filter(|seen| **seen == Seen::Packet(6)).count(), 1);
    assert_eq!(harness.world.status(NodeNo(0)), ProcessStatus::Running);
}

#[test]
fn sigterm_interrupts_loading() {
    let mut harness = WorldHarness::new(1);
    harness.send(0, "load 500");
    harness.run(Span::millis(5));
    harness.apply(|world| world.terminate(NodeNo(0)));
    harness.run(Span::millis(1));
    assert!(harness.seen(0).contains(&Seen::Terminate));
}
