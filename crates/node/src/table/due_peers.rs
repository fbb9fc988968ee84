//! Finds the peers that the cron has to check, without scanning every record (§7.4).

use crate::table::{PeerIx, Table, whole_seconds};
use sim_core::Millis;

/// Up to this many nodes, an ordered scan is cheaper than sorting the results.
pub(super) const SMALL_TABLE: usize = 64;
/// Up to this many peers, a plain filter is faster than a bitmask.
const MAX_SCALAR_PEERS: usize = 16;

/// Replaces `selected` with the peers that match. The matches are scattered at random, so they
/// are collected in a bitmask to avoid mispredicted branches.
#[inline(always)]
pub(super) fn select(
    peers: &[PeerIx],
    selected: &mut Vec<PeerIx>,
    mut matches: impl FnMut(PeerIx) -> bool,
) {
    selected.clear();
    if peers.len() <= MAX_SCALAR_PEERS {
        selected.extend(peers.iter().copied().filter(|&peer| matches(peer)));
        return;
    }
    for group in peers.chunks(64) {
        let mut mask = 0_u64;
        for &peer in group {
            mask = mask << 1 | u64::from(matches(peer));
        }

        // Move the group's first peer to the lowest bit.
        mask = mask.reverse_bits() >> (64 - group.len());
        selected.extend((0..mask.count_ones()).map(|_| {
            let position = mask.trailing_zeros() as usize;
            mask &= mask.wrapping_sub(1);
            group[position]
        }));
    }
}

impl Table {
    /// Collects the nodes that match, in iteration order.
    #[inline(always)]
    pub(crate) fn collect(&self, peers: &mut Vec<PeerIx>, matches: impl FnMut(PeerIx) -> bool) {
        select(self.order(), peers, matches);
    }

    /// Collects the nodes that need an outbound link, in iteration order (§3.1).
    #[inline]
    pub(crate) fn collect_unlinked(&self, unlinked: &mut Vec<PeerIx>) {
        self.collect(unlinked, |ix| self.needs_link(ix));
        self.prefetch(unlinked);
    }

    /// Collects the slow-path peers and every peer that may not have replied since `pong_cutoff`, in
    /// iteration order. Parked peers may be left out unless their ping is from before `ping_cutoff`.
    #[inline]
    pub(crate) fn collect_silent_peers(
        &mut self,
        pong_cutoff: Millis,
        ping_cutoff: Millis,
        silent: &mut Vec<PeerIx>,
    ) {
        let cutoff_secs = whole_seconds(pong_cutoff);
        let many = (self.len() / 16).max(16) + self.parked.len();
        let has_many_slow = self.hot_state.slow_peers().len() > many;
        if self.hot_state.all_replied_after(cutoff_secs) && !has_many_slow {
            // Every fast-path peer has replied, which leaves only the slow-path peers.
            silent.clear();
            silent.extend_from_slice(self.hot_state.slow_peers());
        } else if self.len() <= SMALL_TABLE || has_many_slow {
            // Scan in iteration order, so that the result needs no sorting.
            let max_offset = self.hot_state.max_offset(cutoff_secs);
            self.collect(silent, |ix| self.hot_state.is_silent(ix, max_offset));
            self.remove_waiting_peers(ping_cutoff, silent);
            self.prefetch(silent);
            return;
        } else {
            self.hot_state.collect_silent_peers(cutoff_secs, silent);
        }

        if self.parked.len() > 0 {
            self.remove_waiting_peers(ping_cutoff, silent);
            self.prefetch(silent);
        }
        if silent.len() > 1 {
            self.sort_in_order(silent);
        }
    }

    pub(crate) fn sort_in_order(&self, peers: &mut [PeerIx]) {
        peers.sort_unstable_by_key(|&ix| self.rank(ix));
    }

    /// Inserts `peer` into a list that is in iteration order, unless it is already listed or is no
    /// longer in the table.
    pub(crate) fn insert_in_order(&self, peers: &mut Vec<PeerIx>, peer: PeerIx) {
        let rank = self.rank(peer);
        let position = peers.partition_point(|&other| self.rank(other) < rank);
        let is_in_table = self.order().get(rank) == Some(&peer);
        if is_in_table && peers.get(position) != Some(&peer) {
            peers.insert(position, peer);
        }
    }

    /// Notes the silence of the peers that [`collect_silent_peers`](Table::collect_silent_peers) has left
    /// out for this cutoff.
    #[inline]
    pub(crate) fn note_silence_of_others(&mut self, pong_cutoff: Millis) {
        if self.parked.len() > 0 {
            return self.require_peer_checks();
        }
        let after_cutoff = i64::from(whole_seconds(pong_cutoff)) + 1;
        let earliest = i64::from(self.hot_state.earliest_pong()).max(after_cutoff);
        self.note_silence(Millis(earliest * 1_000));
    }

    /// Returns true if every other peer is on the fast path and has replied since `cutoff`. The
    /// check is conservative, so false negatives are possible.
    #[inline]
    pub(crate) fn all_replied_since(&self, cutoff: Millis) -> bool {
        self.all_peers_on_fast_path() && self.hot_state.all_replied_after(whole_seconds(cutoff))
    }

    /// Returns true if the only slow-path node is `myself`.
    #[inline]
    pub(crate) fn all_peers_on_fast_path(&self) -> bool {
        self.hot_state.slow_peers().len() <= 1
    }

    /// Recomputes the lower bound on pong times if it is at or before `cutoff`.
    #[inline]
    pub(crate) fn refresh_earliest_pong(&mut self, cutoff: Millis) {
        if self.all_peers_on_fast_path() && !self.hot_state.all_replied_after(whole_seconds(cutoff))
        {
            self.hot_state.recompute_earliest();
        }
    }
}
