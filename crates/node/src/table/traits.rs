//! The per-peer state needed for sampling and merging gossip, packed into one byte.

/// A peer's bucket length (4 bits) and its fast-path bits. See the [table module](super) for the
/// terms.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Trait(u8);

pub(super) const BUCKET_MAX: u8 = (1 << 4) - 1;
pub(super) const CALM: u8 = 1 << 4;
pub(super) const FIT: u8 = 1 << 5;
pub(super) const USUAL: u8 = 1 << 6;
pub(super) const ODD: u8 = 1 << 7;

/// The bits that a peer needs for the fast path.
pub(super) const SETTLED: u8 = CALM | FIT | USUAL;

impl Trait {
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
    pub(super) const fn is_settled(self) -> bool {
        self.0 & SETTLED == SETTLED
    }

    /// Returns true if the peer is in the table and not on the slow path.
    #[inline]
    pub(super) const fn is_plain(self) -> bool {
        self.bucket_len() > 0 && !self.has(ODD)
    }

    #[inline]
    pub(super) const fn set(&mut self, bits: u8, set: bool) {
        self.0 = if set { self.0 | bits } else { self.0 & !bits };
    }
}
