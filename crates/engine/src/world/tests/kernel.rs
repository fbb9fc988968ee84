//! Tests for the options that disable parts of the TCP model.

use crate::network::{NetworkConfig, NodeNo};
use crate::world::tests::harness::{Seen, WorldHarness, setup};
use sim_core::Span;

fn stage(change: impl FnOnce(&mut NetworkConfig)) -> WorldHarness {
    let mut setup = setup(2);
    change(&mut setup.network);
    WorldHarness::with(setup)
}

#[test]
fn disabling_orphans_drops_stale_packets_3_9_2() {
    for orphans in [true, false] {
        let mut harness = stage(|network| network.delivers_orphaned_data = orphans);
        harness.link(0, 1);
        harness.world.partition(&[vec![NodeNo(1)]]);
        harness.exec(0, "send 1");
        harness.exec(0, "close");
        harness.run(Span::secs(5));
        assert_eq!(harness.world.stats().lost, u64::from(!orphans));
        harness.world.heal();
        harness.run(Span::secs(20));
        assert_eq!(harness.seen(1).contains(&Seen::Packet(1)), orphans);
    }
}

#[test]
fn disabling_syn_backoff_retries_every_second_3_9_1() {
    for (back_off, expected) in [(true, 7_000), (false, 6_000)] {
        let mut harness = stage(|network| network.syn_back_off = back_off);
        harness.world.cut(NodeNo(1), NodeNo(0));
        let dialled = harness.world.now();
        harness.exec(0, "connect 17001");
        harness.run(Span::millis(5_300));
        harness.world.heal();
        harness.run(Span::secs(5));
        let after = harness.seen_after(0, Seen::Up, dialled).as_millis();
        assert!((expected..expected + 200).contains(&after), "{after}");
    }
}

#[test]
fn disabling_backoff_retransmits_within_200_ms() {
    for (back_off, expected) in [(true, 13_200), (false, 10_200)] {
        let mut harness = stage(|network| network.back_off = back_off);
        harness.link(0, 1);
        harness.world.partition(&[vec![NodeNo(1)]]);
        let sent = harness.world.now();
        harness.exec(0, "send 1");
        harness.run(Span::millis(10_050));
        harness.world.heal();
        harness.run(Span::secs(5));
        let after = harness.seen_after(1, Seen::Packet(1), sent).as_millis();
        assert!((expected..expected + 400).contains(&after), "{after}");
    }
}
