//! The per-peer state needed for sampling and merging gossip, packed into one byte.

/// A peer's hash chain length (4 bits) and the flags that determine whether it is on the fast path.
/// See the [table module](super) for the terminology.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct PeerBits(u8);

pub(super) const BUCKET_MAX: u8 = (1 << 4) - 1;
pub(super) const HEALTHY: u8 = 1 << 4;
pub(super) const ELIGIBLE: u8 = 1 << 5;
pub(super) const INITIAL_FLAGS: u8 = 1 << 6;
pub(super) const SLOW_PATH: u8 = 1 << 7;

/// The bits that must all be set for a peer to be on the fast path.
pub(super) const FAST_PATH_BITS: u8 = HEALTHY | ELIGIBLE | INITIAL_FLAGS;

impl PeerBits {
    #[inline]
    pub(super) const fn bucket_len(self) -> u8 {
        self.0 & BUCKET_MAX
    }

    pub(super) const fn set_bucket_len(&mut self, bucket_len: u8) {
        self.0 = self.0 & !BUCKET_MAX | bucket_len;
    }

    #[inline]
    pub(super) const fn has(self, bit: u8) -> bool {
        self.0 & bit != 0
    }

    #[inline]
    pub(super) const fn has_fast_path_bits(self) -> bool {
        self.0 & FAST_PATH_BITS == FAST_PATH_BITS
    }

    /// Returns true if the peer is in the table and not on the slow path.
    #[inline]
    pub(super) const fn is_fast_path(self) -> bool {
        self.bucket_len() > 0 && !self.has(SLOW_PATH)
    }

    #[inline]
    pub(super) const fn set(&mut self, bits: u8, set: bool) {
        self.0 = if set { self.0 | bits } else { self.0 & !bits };
    }
}
