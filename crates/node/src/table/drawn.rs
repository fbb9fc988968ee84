//! Working memory for the choice of gossip.

use crate::table::{Marks, PeerIx};
use crate::wire::section::Gossip;

/// Working memory for gossip: it holds nothing in between.
#[derive(Debug, Default)]
pub struct Drawn {
    /// The peers that a packet speaks of in full already.
    pub(crate) seen: Marks,
    /// The peers that were drawn early and need a closer look.
    pub(crate) odd: Vec<PeerIx>,
    /// Nodes in PFAIL.
    pub(crate) failing: Vec<PeerIx>,
    /// Entries that take a closer look.
    pub(crate) rest: Vec<Gossip>,
}
