//! One byte of derived state for each peer. During a failure, the cron and gossip read this instead
//! of the records, which do not fit into the CPU cache.

#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Marks(u8);

/// The cron has to open an outbound link to the peer (§3.1).
pub(super) const NEEDS_LINK: u8 = 1;
pub(super) const HAS_SLOTS: u8 = 1 << 1;
pub(super) const PING_PENDING: u8 = 1 << 2;
/// There are failure reports about the peer.
pub(super) const REPORTED: u8 = 1 << 3;

impl Marks {
    #[inline]
    pub(super) const fn has(self, mark: u8) -> bool {
        self.0 & mark != 0
    }

    #[inline]
    pub(super) const fn set(&mut self, mark: u8, is_set: bool) {
        self.0 = if is_set { self.0 | mark } else { self.0 & !mark };
    }
}
