//! Scratch space for selecting and merging gossip.

use crate::table::{PeerIx, PeerSet};
use crate::wire::section::Gossip;

/// Reusable buffers for gossip, which hold no state between calls.
#[derive(Debug, Default)]
pub struct GossipScratch {
    /// The peers that already have a non-compact entry in the packet.
    pub(crate) seen: PeerSet,
    /// The slow-path peers selected by the bulk pass.
    pub(crate) slow: Vec<PeerIx>,
    /// Received entries that need the slow path.
    pub(crate) unmerged: Vec<Gossip>,
}
