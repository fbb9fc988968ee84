//! One byte of derived state for each peer. During a failure, the cron and gossip read this instead
//! of the records, which do not fit into the CPU cache.

use wide::u8x16;

/// The number of marks that one SIMD instruction tests.
pub(super) const MARKS_PER_VECTOR: usize = 16;

#[derive(Debug, Clone, Copy, Default)]
pub(super) struct PeerMarks(u8);

/// The cron has to open an outbound link to the peer (§3.1).
pub(super) const NEEDS_LINK: u8 = 1;
pub(super) const HAS_SLOTS: u8 = 1 << 1;
pub(super) const PING_PENDING: u8 = 1 << 2;
/// There are failure reports about the peer.
pub(super) const REPORTED: u8 = 1 << 3;
/// The record has not changed since the baseline of the table's snapshots was taken.
pub(super) const IN_BASELINE: u8 = 1 << 4;
/// The peer is [parked](super::parked). It counts as unlinked, although its record has a link ID.
pub(super) const PARKED: u8 = 1 << 5;
/// The peer is parked, and a connection attempt is in flight.
pub(super) const DIALLING: u8 = 1 << 6;
/// The peer is parked, and the cron need not check it until its ping times out.
pub(super) const AWAITS_TIMEOUT: u8 = 1 << 7;

impl PeerMarks {
    /// Returns a bitmask of the entries without `mark`. `group` has at most [`MARKS_PER_VECTOR`] entries.
    #[inline]
    pub(super) fn mask_without(group: &[PeerMarks], mark: u8) -> u32 {
        let Some(group) = group.first_chunk::<MARKS_PER_VECTOR>() else {
            return group.iter().rfold(0, |mask, marks| mask << 1 | u32::from(!marks.has(mark)));
        };
        let bytes = u8x16::from_array(group.map(|marks| marks.0));
        (bytes & u8x16::splat(mark)).simd_eq(u8x16::splat(0)).to_bitmask()
    }

    #[inline]
    pub(super) const fn has(self, mark: u8) -> bool {
        self.0 & mark != 0
    }

    #[inline]
    pub(super) const fn has_all(self, marks: u8) -> bool {
        self.0 & marks == marks
    }

    #[inline]
    pub(super) const fn set(&mut self, mark: u8, is_set: bool) {
        self.0 = if is_set { self.0 | mark } else { self.0 & !mark };
    }
}
