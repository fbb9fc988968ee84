//! Loads parts of a large table into the CPU cache before they are needed. This has no effect on
//! the results.
//!
//! The tables of 1,000 nodes take far more memory than the cache, so a node's table has been
//! evicted by the time the node runs again. Requesting several cache lines at once lets the misses
//! overlap.

use std::sync::Arc;

use crate::table::due_peers::SMALL_TABLE;
use crate::table::{PeerIx, Table};

/// The tables of a smaller cluster mostly stay in the cache.
const LARGE_TABLE: usize = 200;

const CACHE_LINE: usize = 64;

impl Table {
    /// Prefetches the records of some peers.
    #[inline]
    pub(super) fn prefetch(&self, peers: &[PeerIx]) {
        if self.len() > SMALL_TABLE {
            for &ix in peers {
                prefetch(&self.peer(ix).slot_count);
            }
        }
    }

    /// Returns true if [`prefetch_heartbeat`](Self::prefetch_heartbeat) is worth its cost.
    #[inline]
    pub(crate) fn is_large(&self) -> bool {
        self.capacity() >= LARGE_TABLE
    }

    /// Prefetches the marks, flags and bits of all peers.
    #[inline]
    pub(super) fn prefetch_peer_states(&self) {
        prefetch_slice(&self.marks);
        prefetch_slice(self.hot_state.all_flags());
        prefetch_slice(self.hot_state.sampling_arrays().0);
    }

    /// Prefetches the state that `myself` needs to send a heartbeat to `peer`.
    #[inline(never)]
    pub(crate) fn prefetch_heartbeat(&self, myself: PeerIx, peer: PeerIx) {
        for ix in [peer, myself] {
            prefetch(&self.peer(ix).slot_count);
            prefetch(&self.marks[ix.index()]);
            prefetch(&self.hot_state.all_flags()[ix.index()]);
        }
        prefetch(&self.ping_secs[peer.index()]);

        let (peer_bits, pong_offsets) = self.hot_state.sampling_arrays();
        prefetch_slice(peer_bits);
        prefetch_slice(pong_offsets);
        prefetch_slice(self.hot_state.probabilities());

        // The header takes a reference to the slot bitmap.
        std::hint::black_box(Arc::strong_count(&self.peer(myself).slots));
    }
}

#[inline]
pub(super) fn prefetch_slice<T: Copy>(values: &[T]) {
    for line in values.chunks_exact(CACHE_LINE / size_of::<T>()) {
        prefetch(&line[0]);
    }
}

/// Starts loading a value into the cache. Targets other than x86-64 have no safe prefetch
/// instruction, so they read the value instead.
#[inline]
fn prefetch<T: Copy>(value: &T) {
    #[cfg(all(target_arch = "x86_64", target_feature = "sse"))]
    safe_arch::prefetch_t0(value);
    #[cfg(not(all(target_arch = "x86_64", target_feature = "sse")))]
    std::hint::black_box(*value);
}
