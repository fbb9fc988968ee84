//! Tests for the compact per-peer state.

use super::*;
use crate::wire::names::PeerNameTable;
use crate::wire::section::ABSENT;
use proptest::prelude::*;
use sim_core::{EndpointIx, NodeIx};

fn begin(hot_state: &mut HotState, ix: PeerIx) {
    hot_state.reset(ix);
    hot_state.set_flags(ix, Flags::MASTER, true);
}

proptest! {
    #[test]
    fn pong_times_survive_base_changes(
        steps in prop::collection::vec((0..3_u16, prop_oneof![
            0..100_000_u32,
            1_700_000_000..1_700_100_000_u32,
            any::<u32>(),
        ], any::<bool>()), 1..60),
    ) {
        let (mut hot_state, mut model) = (HotState::default(), [0_u32; 3]);
        (0..3).for_each(|at| begin(&mut hot_state, PeerIx(at)));
        for (at, seconds, advance) in steps {
            let ix = PeerIx(at);
            if advance {
                hot_state.advance_pong(ix, seconds);
                model[ix.index()] = model[ix.index()].max(seconds);
            } else {
                hot_state.set_pong(ix, seconds);
                model[ix.index()] = seconds;
            }
            for at in 0..3 {
                prop_assert_eq!(hot_state.pong_secs(PeerIx(at)), model[PeerIx(at).index()]);
                prop_assert_eq!(hot_state.flags(PeerIx(at)), Flags::MASTER);
            }
        }
    }
}

#[test]
fn pong_times_near_the_base_are_exact() {
    let mut hot_state = HotState::default();
    (0..2).for_each(|at| begin(&mut hot_state, PeerIx(at)));
    hot_state.set_pong(PeerIx(0), 100_000);
    let base = hot_state.base;
    hot_state.advance_pong(PeerIx(1), base - 1);
    hot_state.advance_pong(PeerIx(1), base);
    assert_eq!(hot_state.pong_secs(PeerIx(1)), base);
    hot_state.advance_pong(PeerIx(1), base + 1);
    assert_eq!(hot_state.pong_secs(PeerIx(1)), base + 1);
}

#[test]
fn packed_fields_are_independent() {
    let mut hot_state = HotState::default();
    let ix = PeerIx(0);
    begin(&mut hot_state, ix);
    hot_state.set_pong(ix, 255);
    hot_state.set_bucket_len(ix, 3);
    hot_state.set_flags(ix, Flags::REPLICA, true);
    hot_state.set_healthy(ix, true);
    assert_eq!(hot_state.slow_peers, [ix], "an ineligible peer should be on the slow path");
    hot_state.set_eligible(ix, true);
    assert_eq!((hot_state.pong_secs(ix), hot_state.peer_bits[0].bucket_len()), (255, 3));
    assert!(hot_state.peer_bits[0].is_fast_path() && hot_state.slow_peers.is_empty());
    hot_state.set_flags(ix, Flags::REPLICA | Flags::NOFAILOVER, false);
    assert!(!hot_state.peer_bits[0].is_fast_path() && hot_state.is_healthy(ix));
    hot_state.set_flags(ix, Flags::REPLICA, true);
    hot_state.set_healthy(ix, false);
    assert!(!hot_state.peer_bits[0].is_fast_path() && hot_state.is_eligible(ix));
    hot_state.set_bucket_len(ix, 0);
    assert!(hot_state.slow_peers.is_empty(), "a removed peer should leave the slow-path list");
    hot_state.set_healthy(ix, true);
    assert!(!hot_state.peer_bits[0].is_fast_path());
    assert_eq!((hot_state.pong_secs(ix), hot_state.peer_bits[0].bucket_len()), (255, 0));
}

fn plain(peers: u16, seconds: u32) -> HotState {
    let mut hot_state = HotState::default();
    for ix in (0..peers).map(PeerIx) {
        begin(&mut hot_state, ix);
        hot_state.set_bucket_len(ix, 1);
        hot_state.set_eligible(ix, true);
        hot_state.set_healthy(ix, true);
        hot_state.set_pong(ix, seconds);
    }
    hot_state
}

#[test]
fn only_an_old_pong_forces_the_slow_path() {
    let mut hot_state = plain(2, 0);
    assert!(hot_state.slow_peers.is_empty());
    hot_state.set_pong(PeerIx(0), 100_000);
    assert!(hot_state.slow_peers.is_empty());
    hot_state.set_pong(PeerIx(1), 90_000);
    assert_eq!(hot_state.slow_peers, [PeerIx(1)]);
    hot_state.set_pong(PeerIx(1), 100_000);
    assert!(hot_state.slow_peers.is_empty());
}

#[test]
fn silent_and_slow_path_peers_are_found() {
    let mut hot_state = plain(200, 100_000);
    hot_state.set_pong(PeerIx(70), 99_990);
    hot_state.set_healthy(PeerIx(150), false);
    let mut silent = Vec::new();
    let mut since = |second| {
        hot_state.collect_silent_peers(second, &mut silent);
        silent.sort_unstable();
        let latest = hot_state.max_offset(second);
        let each = (0..200).map(PeerIx).filter(|&ix| hot_state.is_silent(ix, latest));
        assert_eq!(silent, each.collect::<Vec<_>>());
        silent.clone()
    };
    assert_eq!(since(99_989), [150].map(PeerIx));
    assert_eq!(since(99_990), [70, 150].map(PeerIx));
    assert_eq!(since(50), [150].map(PeerIx));
    assert_eq!(since(100_000).len(), 200);
    assert_eq!(since(u32::MAX).len(), 200);
}

#[test]
fn clocks_that_agree_have_the_same_base() {
    let (mut early, mut late) = (HotState::default(), HotState::default());
    for hot_state in [&mut early, &mut late] {
        (0..2).for_each(|at| begin(hot_state, PeerIx(at)));
    }
    early.set_pong(PeerIx(0), 1_700_000_100);
    late.set_pong(PeerIx(0), 1_700_000_110);
    assert_eq!(early.base, late.base);
    early.set_pong(PeerIx(1), 1_700_000_400);
    late.advance_pong(PeerIx(1), 1_700_000_402);
    assert_eq!(early.base, late.base);
    assert_eq!(early.pong_secs(PeerIx(0)), 1_700_000_100);
}

fn pong_times(hot_state: &HotState, peers: u16) -> Vec<u32> {
    (0..peers).map(|at| hot_state.pong_secs(PeerIx(at))).collect()
}

proptest! {
    #[test]
    fn compact_gossip_merges_like_full_gossip_5_9_2(
        sent in prop::collection::vec((0..300_u32, any::<bool>()), 40),
        known in prop::collection::vec((0..300_u32, prop::bool::weighted(0.9)), 40),
        limit in 0..400_u32,
    ) {
        const START: u32 = 1_700_000_000;
        let mut briefs = CompactGossip::default();
        let names = (0..40).map(|at| (NodeIx(at), EndpointIx(at), Flags::MASTER));
        let by_node: Vec<u16> = (0..40).collect();
        let load = |all: &[(u32, bool)]| {
            let mut hot_state = HotState::default();
            for (at, &(seconds, is_healthy)) in all.iter().enumerate() {
                let ix = PeerIx(at as u16);
                begin(&mut hot_state, ix);
                hot_state.set_bucket_len(ix, 1);
                hot_state.set_healthy(ix, is_healthy);
                hot_state.set_pong(ix, START + seconds);
            }
            hot_state
        };
        let sender = load(&sent);
        briefs.reset(&PeerNameTable::for_members(names), sender.base);
        for (at, &(_, included)) in sent.iter().enumerate() {
            if included {
                briefs.pong_offsets[at] = sender.pong_offsets[at].max(NEVER_SEEN);
                briefs.max_pong_offset = briefs.max_pong_offset.max(briefs.pong_offsets[at]);
                briefs.count += 1;
            }
        }
        prop_assert_eq!(briefs.count, briefs.pong_offsets.iter().filter(|&&p| p != ABSENT).count());
        let (mut one_by_one, mut at_once) = (load(&known), load(&known));
        let limit = START + limit;
        for entry in briefs.iter() {
            let ix = PeerIx(entry.node.0 as u16);
            if one_by_one.is_healthy(ix) && entry.pong_received <= limit {
                one_by_one.advance_pong(ix, entry.pong_received);
            }
        }
        let mut rest = Vec::new();
        at_once.merge_compact(&briefs, limit, &mut rest);
        for entry in &rest {
            let ix = PeerIx(entry.node.0 as u16);
            if at_once.merge(&by_node, &[*entry], limit) == 0
                && at_once.is_healthy(ix) && entry.pong_received <= limit
            {
                at_once.advance_pong(ix, entry.pong_received);
            }
        }
        prop_assert_eq!(pong_times(&at_once, 40), pong_times(&one_by_one, 40));
        let is_unhealthy = |entry: &&Gossip| !at_once.is_healthy(PeerIx(entry.node.0 as u16));
        let (left, entries) = (rest.iter().filter(is_unhealthy).count(), briefs.iter());
        prop_assert_eq!(left, entries.filter(|entry| is_unhealthy(&entry)).count());
    }
}

#[test]
#[should_panic(expected = "missing from the slow-path list")]
fn audit_detects_an_unlisted_peer() {
    let mut lab = crate::lab::Lab::converged();
    let state = &mut lab.node(0).bus.table.hot_state;
    state.slow_peers.clear();
    state.audit();
}

#[test]
#[should_panic(expected = "wrong lower bound")]
fn audit_detects_a_wrong_pong_bound() {
    let mut lab = crate::lab::Lab::converged();
    let state = &mut lab.node(0).bus.table.hot_state;
    state.earliest_pong = u32::MAX;
    state.audit();
}

#[test]
#[should_panic(expected = "stale gossip probability")]
fn audit_detects_a_stale_probability() {
    let mut lab = crate::lab::Lab::converged();
    let state = &mut lab.node(0).bus.table.hot_state;
    state.prepare_probabilities(3);
    state.probabilities.set(PeerIx(0), Some(1));
    state.audit();
}
