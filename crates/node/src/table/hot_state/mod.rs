//! Compact parallel arrays for the per-peer state that is read during gossip and cron runs.
//!
//! In a 1,000-node cluster, every packet describes 100 peers and every node checks all its peers
//! ten times a second. Simulation speed therefore depends on keeping this state small and scanning
//! it sequentially.
//!
//! Almost all peers are on the fast path: gossip can only advance their pong time, and the cron
//! only has to ping them. These are processed in bulk. The remaining peers are kept in a list and
//! processed one at a time.

use std::collections::BTreeMap;

use smallvec::SmallVec;
use wide::u8x16;

use crate::table::PeerIx;
use crate::table::peer_bits::{
    BUCKET_MAX, ELIGIBLE, FAST_PATH_BITS, HEALTHY, INITIAL_FLAGS, PeerBits, SLOW_PATH,
};
use crate::table::probabilities::{Probabilities, Probability};
use crate::wire::flags::Flags;
use crate::wire::section::{ABSENT, CompactGossip, Gossip, NEVER_SEEN};

/// The granularity of the base time for pong offsets. When an offset overflows a byte, the base is
/// set to the current time rounded down to this step, minus one step. As a result, nodes with
/// similar clocks almost always have the same base time.
const BASE_STEP: u32 = 128;

/// The hot state of all peers in a table.
#[derive(Debug, Clone, Default)]
pub(super) struct HotState {
    peer_bits: Vec<PeerBits>,
    /// The time of each peer's last pong, in seconds after `base`. A value of [`NEVER_SEEN`] or
    /// less means that the peer last replied before `base`, or never.
    pong_offsets: Vec<u8>,
    /// The Unix time, in seconds, that pong offsets are relative to.
    base: u32,
    flags: Vec<Flags>,
    /// Pong times from before `base`, in seconds. This is almost always empty.
    old_pongs: BTreeMap<PeerIx, u32>,
    /// The peers on the slow path. A peer that was added because of an old pong time may stay in
    /// the list after a newer pong arrives.
    slow_peers: Vec<PeerIx>,
    /// Each slow-path peer's position in the slow-path list.
    slow_positions: Vec<u16>,
    /// A lower bound on the pong times of all fast-path peers, in seconds.
    earliest_pong: u32,
    /// Scratch space for saving and restoring pong offsets around a bulk operation.
    saved_offsets: Vec<u8>,
    /// The probability of each fast-path peer being selected in the bulk pass.
    probabilities: Probabilities,
}

/// A copy of the flags and pong times in a [`HotState`].
#[derive(Debug)]
pub(super) struct HotSnapshot {
    pub(super) flags: SmallVec<[Flags; 16]>,
    pong_offsets: SmallVec<[u8; 16]>,
    base: u32,
    old_pongs: BTreeMap<PeerIx, u32>,
}

impl HotSnapshot {
    pub(super) fn pong_secs(&self, ix: PeerIx) -> u32 {
        decode_pong(ix, self.pong_offsets[ix.index()], self.base, &self.old_pongs)
    }
}

/// Converts a peer's pong offset to a Unix time.
#[inline(always)]
fn decode_pong(ix: PeerIx, offset: u8, base: u32, old: &BTreeMap<PeerIx, u32>) -> u32 {
    if offset > NEVER_SEEN { base + u32::from(offset) } else { old_pong(ix, old) }
}

#[inline(never)]
fn old_pong(ix: PeerIx, old: &BTreeMap<PeerIx, u32>) -> u32 {
    old.get(&ix).copied().unwrap_or(0)
}

impl HotState {
    pub(super) fn snapshot(&self) -> HotSnapshot {
        HotSnapshot {
            flags: SmallVec::from_slice(&self.flags),
            pong_offsets: SmallVec::from_slice(&self.pong_offsets),
            base: self.base,
            old_pongs: self.old_pongs.clone(),
        }
    }

    /// Resets a peer's state, growing the arrays if the index is new.
    pub(super) fn reset(&mut self, ix: PeerIx) {
        let index = ix.index();
        if index == self.peer_bits.len() {
            self.peer_bits.push(PeerBits::default());
            self.pong_offsets.push(0);
            self.flags.push(Flags::NONE);
            self.slow_positions.push(0);
            self.probabilities.push();
            // Reserve now, so that moving a peer to the slow path never allocates.
            let peers = self.peer_bits.len();
            self.slow_peers.reserve(peers - self.slow_peers.len());
            self.saved_offsets.reserve(peers - self.saved_offsets.len());
        }
        self.pong_offsets[index] = 0;
        self.old_pongs.remove(&ix);
        self.update_bits(ix, |bits| bits.set(FAST_PATH_BITS, false));
    }

    /// Returns the Unix time that pong offsets are relative to.
    #[inline]
    pub(super) fn base(&self) -> u32 {
        self.base
    }

    /// Modifies a peer's bits and moves it between the fast and slow paths as needed. Fast-path
    /// peers are processed in bulk, and slow-path peers one at a time.
    #[inline(always)]
    fn update_bits(&mut self, ix: PeerIx, change: impl FnOnce(&mut PeerBits)) {
        let bits = &mut self.peer_bits[ix.index()];
        let before = *bits;
        change(bits);

        // A peer that stays on the slow path needs no further work.
        let is_in_table = bits.bucket_len() > 0;
        if before.has(SLOW_PATH) && is_in_table && !bits.has_fast_path_bits() {
            return;
        }

        // The fast path also requires a pong time that is not too old for a one-byte offset.
        let has_valid_offset =
            self.pong_offsets[ix.index()] > NEVER_SEEN || !self.old_pongs.contains_key(&ix);
        let fits_fast_path = bits.has_fast_path_bits() && has_valid_offset;
        bits.set(SLOW_PATH, is_in_table && !fits_fast_path);
        let after = *bits;

        // Update the state that depends on the peer's path.
        if before.is_fast_path() != after.is_fast_path() {
            self.probabilities.set(ix, after.is_fast_path().then_some(after.bucket_len()));
            self.earliest_pong = self.earliest_pong.min(self.pong_secs(ix));
        }
        if before.has(SLOW_PATH) != after.has(SLOW_PATH) {
            self.set_slow(ix, after.has(SLOW_PATH));
        }
    }

    /// Adds a peer to the slow-path list or removes it.
    fn set_slow(&mut self, ix: PeerIx, is_slow: bool) {
        if is_slow {
            self.slow_positions[ix.index()] = self.slow_peers.len() as u16;
            self.slow_peers.push(ix);
            return;
        }
        let position = self.slow_positions[ix.index()];
        self.slow_peers.swap_remove(usize::from(position));
        if let Some(moved) = self.slow_peers.get(usize::from(position)) {
            self.slow_positions[moved.index()] = position;
        }
    }

    #[inline]
    pub(super) fn flags(&self, ix: PeerIx) -> Flags {
        self.flags[ix.index()]
    }

    /// Sets a peer's flags. `is_initial` is true if they match its initial flags, as required for
    /// compact gossip entries.
    pub(super) fn set_flags(&mut self, ix: PeerIx, flags: Flags, is_initial: bool) {
        self.flags[ix.index()] = flags;
        self.update_bits(ix, |bits| bits.set(INITIAL_FLAGS, is_initial));
    }

    #[inline]
    pub(super) fn is_healthy(&self, ix: PeerIx) -> bool {
        self.peer_bits[ix.index()].has(HEALTHY)
    }

    #[inline]
    pub(super) fn set_healthy(&mut self, ix: PeerIx, healthy: bool) {
        self.update_bits(ix, |bits| bits.set(HEALTHY, healthy));
    }

    #[inline]
    pub(super) fn is_eligible(&self, ix: PeerIx) -> bool {
        self.peer_bits[ix.index()].has(ELIGIBLE)
    }

    /// Sets a peer's eligible and healthy bits together.
    #[inline]
    pub(super) fn set_status(&mut self, ix: PeerIx, eligible: bool, healthy: bool) {
        self.update_bits(ix, |bits| {
            bits.set(ELIGIBLE, eligible);
            bits.set(HEALTHY, healthy);
        });
    }

    #[inline]
    pub(super) fn set_eligible(&mut self, ix: PeerIx, eligible: bool) {
        self.update_bits(ix, |bits| bits.set(ELIGIBLE, eligible));
    }

    /// Sets the length of a peer's hash chain. A length of 0 means that the peer is not in the
    /// table. The value saturates at 15, but chains never get that long in practice because the
    /// load factor is at most 1.
    pub(super) fn set_bucket_len(&mut self, ix: PeerIx, bucket_len: usize) {
        debug_assert!(bucket_len <= usize::from(BUCKET_MAX), "the hash chain is too long");
        let bucket_len = u8::try_from(bucket_len).unwrap_or(BUCKET_MAX).min(BUCKET_MAX);
        self.probabilities.invalidate();
        self.update_bits(ix, |bits| bits.set_bucket_len(bucket_len));
    }

    /// Returns the time of a peer's last pong in whole seconds.
    #[inline]
    pub(super) fn pong_secs(&self, ix: PeerIx) -> u32 {
        decode_pong(ix, self.pong_offsets[ix.index()], self.base, &self.old_pongs)
    }

    /// Converts a Unix time to a pong offset, or returns `None` if it is out of range.
    #[inline]
    fn offset_of(&self, seconds: u32) -> Option<u8> {
        u8::try_from(seconds.wrapping_sub(self.base)).ok().filter(|&offset| offset > NEVER_SEEN)
    }

    pub(super) fn set_pong(&mut self, ix: PeerIx, seconds: u32) {
        if seconds > self.base.saturating_add(u32::from(u8::MAX)) {
            self.rebase((seconds & !(BASE_STEP - 1)).saturating_sub(BASE_STEP));
        }
        self.store_pong(ix, seconds);
    }

    #[inline(always)]
    fn store_pong(&mut self, ix: PeerIx, seconds: u32) {
        let offset = self.offset_of(seconds);
        self.earliest_pong = self.earliest_pong.min(seconds);
        self.pong_offsets[ix.index()] = offset.unwrap_or(0);
        if offset.is_none() && seconds > 0 {
            self.old_pongs.insert(ix, seconds);
        } else if !self.old_pongs.is_empty() {
            self.old_pongs.remove(&ix);
        }

        // The new time may move the peer between the fast and slow paths.
        self.update_bits(ix, |_| {});
    }

    /// Advances a peer's pong time. Earlier times are ignored.
    #[inline]
    pub(super) fn advance_pong(&mut self, ix: PeerIx, seconds: u32) {
        if let Some(offset) = self.offset_of(seconds) {
            let stored = &mut self.pong_offsets[ix.index()];
            *stored = offset.max(*stored);
        } else if seconds > self.pong_secs(ix) {
            self.set_pong(ix, seconds);
        }
    }

    #[cold]
    fn rebase(&mut self, base: u32) {
        let before = std::mem::replace(&mut self.base, base);
        for index in 0..self.pong_offsets.len() {
            let ix = PeerIx(index as u16);
            self.store_pong(ix, decode_pong(ix, self.pong_offsets[index], before, &self.old_pongs));
        }
    }

    /// Returns the bits and pong offsets of all peers, for sampling.
    #[inline]
    pub(super) fn sampling_arrays(&self) -> (&[PeerBits], &[u8]) {
        (&self.peer_bits, &self.pong_offsets)
    }

    #[inline]
    pub(super) fn all_flags(&self) -> &[Flags] {
        &self.flags
    }

    /// Returns a peer's pong offset, or `None` if it is on the slow path.
    #[inline]
    pub(super) fn fast_path_offset(&self, ix: PeerIx) -> Option<u8> {
        self.peer_bits[ix.index()].is_fast_path().then(|| self.pong_offsets[ix.index()])
    }

    /// Computes the selection probabilities for a sample of `wanted` peers, unless they are cached.
    #[inline]
    pub(super) fn prepare_probabilities(&mut self, wanted: usize) {
        if !self.probabilities.is_valid_for(wanted) {
            self.probabilities.recompute(wanted, &self.peer_bits);
        }
    }

    /// Returns the selection probability of each peer. The probability is zero for slow-path peers.
    #[inline]
    pub(super) fn probabilities(&self) -> &[Probability] {
        self.probabilities.all()
    }

    /// Returns the selection probability of a slow-path peer.
    #[inline]
    pub(super) fn slow_probability(&self, bits: PeerBits) -> Probability {
        self.probabilities.for_bucket_len(bits.bucket_len())
    }

    /// Returns the highest pong offset whose time is at or before `second`.
    #[inline]
    pub(super) fn max_offset(&self, second: u32) -> u8 {
        second.saturating_sub(self.base).clamp(u32::from(NEVER_SEEN), 255) as u8
    }

    /// Returns the slow-path peers.
    #[inline]
    pub(super) fn slow_peers(&self) -> &[PeerIx] {
        &self.slow_peers
    }

    /// Returns true if all fast-path peers are known to have replied after `second`.
    #[inline]
    pub(super) fn all_replied_after(&self, second: u32) -> bool {
        second < self.earliest_pong
    }

    /// Returns a lower bound on the pong times of the fast-path peers, in seconds.
    #[inline]
    pub(super) fn earliest_pong(&self) -> u32 {
        self.earliest_pong
    }

    /// Recomputes the oldest pong time among the fast-path peers. The result remains a valid lower
    /// bound afterwards, because pong times only increase.
    pub(super) fn recompute_earliest(&mut self) {
        // Mask the slow-path peers for the duration of the scan, so that it needs no branches.
        self.saved_offsets.clear();
        for &ix in &self.slow_peers {
            self.saved_offsets.push(std::mem::replace(&mut self.pong_offsets[ix.index()], u8::MAX));
        }
        let earliest =
            self.pong_offsets.iter().fold(u8::MAX, |earliest, &offset| earliest.min(offset));
        for (&ix, &kept) in self.slow_peers.iter().zip(&self.saved_offsets) {
            self.pong_offsets[ix.index()] = kept;
        }
        self.earliest_pong = match earliest {
            0..=NEVER_SEEN => 0,
            offset => self.base + u32::from(offset),
        };
    }

    /// Returns true if [`collect_silent_peers`](HotState::collect_silent_peers) would include this peer.
    #[inline]
    pub(super) fn is_silent(&self, ix: PeerIx, latest: u8) -> bool {
        (self.pong_offsets[ix.index()] <= latest) | self.peer_bits[ix.index()].has(SLOW_PATH)
    }

    /// Collects the slow-path peers and the peers whose last pong was at or before `cutoff_secs`.
    /// Pong times are stored as one-byte offsets from a base time.
    #[inline]
    pub(super) fn collect_silent_peers(&mut self, cutoff_secs: u32, silent: &mut Vec<PeerIx>) {
        silent.clear();
        silent.extend_from_slice(&self.slow_peers);
        let max_offset = self.max_offset(cutoff_secs);

        // Compare a group of offsets at a time. The mask has one bit for each peer that is due.
        let (groups, _) = self.pong_offsets.as_chunks::<LANES>();
        for (group, &offsets) in groups.iter().enumerate() {
            let mut due_mask =
                u8x16::from_array(offsets).simd_le(u8x16::splat(max_offset)).to_bitmask();
            while due_mask != 0 {
                let index = group * LANES + due_mask.trailing_zeros() as usize;
                if self.peer_bits[index].is_fast_path() {
                    silent.push(PeerIx(index as u16));
                }
                // Clear the lowest set bit.
                due_mask &= due_mask - 1;
            }
        }

        // Check the peers after the last full group.
        for index in groups.len() * LANES..self.pong_offsets.len() {
            if self.pong_offsets[index] <= max_offset && self.peer_bits[index].is_fast_path() {
                silent.push(PeerIx(index as u16));
            }
        }
    }

    /// Merges gossip entries for healthy peers, and returns the number of entries merged. Stops at
    /// the first entry that needs the slow path. Pong times after `limit` are ignored.
    #[inline]
    pub(super) fn merge(&mut self, by_node: &[u16], gossip: &[Gossip], limit: u32) -> usize {
        for (merged, entry) in gossip.iter().enumerate() {
            if entry.flags.is_failing() {
                return merged;
            }
            let Some(&index) = by_node.get(entry.node.0 as usize) else { return merged };
            let Some(offset) = self.offset_of(entry.pong_received) else { return merged };
            let is_healthy =
                self.peer_bits.get(usize::from(index)).is_some_and(|bits| bits.has(HEALTHY));
            if !is_healthy {
                return merged;
            }

            let stored = &mut self.pong_offsets[usize::from(index)];
            *stored = if entry.pong_received <= limit { offset.max(*stored) } else { *stored };
        }
        gossip.len()
    }

    /// Merges compact gossip entries, which must use the same indices as this table. Entries that
    /// need the slow path are appended to `unmerged`. Pong times after `max_pong_secs` are ignored.
    #[inline]
    pub(super) fn merge_compact(
        &mut self,
        compact: &CompactGossip,
        max_pong_secs: u32,
        unmerged: &mut Vec<Gossip>,
    ) {
        // A bulk merge needs offsets from the same base time, none of which exceeds the limit.
        if compact.base != self.base
            || compact.base + u32::from(compact.max_pong_offset) > max_pong_secs
        {
            unmerged.extend(compact.iter());
            return;
        }

        if self.pong_offsets.len() > LANES && self.slow_peers.len() <= IDLE_SLOW_PEER_COUNT {
            return self.merge_fast_path(compact, unmerged);
        }

        // Merge the entries of healthy peers in one branch-free loop.
        let mut skipped = ABSENT;
        let peers = self.pong_offsets.iter_mut().zip(&self.peer_bits);
        for ((stored, bits), &received) in peers.zip(&compact.pong_offsets) {
            let accepted = if bits.has(HEALTHY) { received } else { ABSENT };
            *stored = accepted.max(*stored);
            skipped |= received ^ accepted;
        }
        if skipped == ABSENT {
            return;
        }

        // Leave the other entries to the caller.
        for &ix in &self.slow_peers {
            if compact.pong_offsets[ix.index()] != ABSENT
                && !self.peer_bits[ix.index()].has(HEALTHY)
            {
                unmerged.extend(compact.entry(ix));
            }
        }
    }

    /// Merges every compact entry, and then undoes the few that need the slow path. This avoids
    /// reading the bits of each peer.
    #[inline(never)]
    fn merge_fast_path(&mut self, compact: &CompactGossip, unmerged: &mut Vec<Gossip>) {
        let mut old_offsets = [0; IDLE_SLOW_PEER_COUNT];
        for (old, &ix) in old_offsets.iter_mut().zip(&self.slow_peers) {
            *old = self.pong_offsets[ix.index()];
        }

        for (stored, &received) in self.pong_offsets.iter_mut().zip(&compact.pong_offsets) {
            *stored = received.max(*stored);
        }

        for (&old, &ix) in old_offsets.iter().zip(&self.slow_peers) {
            if compact.pong_offsets[ix.index()] != ABSENT && !self.is_healthy(ix) {
                self.pong_offsets[ix.index()] = old;
                unmerged.extend(compact.entry(ix));
            }
        }
    }

    /// Asserts that the slow-path list, the probabilities and the pong bound match the peers' bits.
    pub(super) fn audit(&self) {
        let mut slow = 0;
        for (index, &bits) in self.peer_bits.iter().enumerate() {
            let ix = PeerIx(index as u16);
            if bits.has(SLOW_PATH) {
                let listed = self.slow_peers.get(usize::from(self.slow_positions[index]));
                assert_eq!(listed, Some(&ix), "a peer is missing from the slow-path list");
                slow += 1;
            } else if bits.is_fast_path() {
                assert!(bits.has_fast_path_bits(), "a peer must leave the fast path");
                assert!(
                    self.earliest_pong <= self.pong_secs(ix),
                    "wrong lower bound on pong times"
                );
            }
            self.probabilities.audit(ix, bits);
        }
        assert_eq!(self.slow_peers.len(), slow, "stale entry in the slow-path list");
    }
}

/// The number of pong offsets that one SIMD instruction compares.
const LANES: usize = 16;

/// The length of the slow-path list in an idle cluster: `myself` and a few pending pings.
const IDLE_SLOW_PEER_COUNT: usize = 4;

#[cfg(test)]
mod tests;
