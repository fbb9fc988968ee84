//! The per-node record, equivalent to `clusterNode` in Redis (§2.1).

use std::sync::Arc;

use crate::table::PeerIx;
use crate::table::peer_map::PeerMap;
use crate::wire::link::LinkId;
use crate::wire::packet::Epoch;
use sim_core::{Millis, SlotSet};

/// The fields of a node that are used on every packet. They fit in one cache line.
#[derive(Debug, Clone)]
#[repr(align(64))]
pub struct Peer {
    /// The time of the pending ping, or `Millis::NEVER` if there is none.
    pub(super) ping_sent: Millis,
    /// The time of the last pong received directly from the node.
    pub(super) direct_pong_time: Millis,
    /// The time of the last packet from the node, on any link (§5.1.4).
    pub(crate) data_received: Millis,
    /// The creation time of the outbound link.
    pub(super) link_ctime: Millis,
    pub config_epoch: Epoch,
    /// The replication offset in the node's latest packet.
    pub(crate) repl_offset: u64,
    /// The slots that the node owns in the local view.
    pub slots: Arc<SlotSet>,
    /// The ID of the outbound link, or `NO_LINK`.
    link: u32,
    /// The index of the node's master, or `NO_MASTER` if it has none or the master is unknown.
    replica_of: u16,
    /// The number of slots owned. Change it only through
    /// [`set_slot_count`](super::Table::set_slot_count).
    pub slot_count: u16,
}

/// The rarely used fields of a node.
#[derive(Debug, Clone)]
pub(crate) struct PeerHistory {
    /// The creation time of the record.
    pub(crate) ctime: Millis,
    /// The time at which the node was marked as FAIL.
    pub(crate) fail_time: Millis,
    /// The time of the last vote for a replica of this master.
    pub(crate) voted_time: Millis,
    /// The time at which this master lost its last working replica (§8.7).
    pub(crate) orphaned_time: Millis,
    /// The node's replicas, in insertion order (§2.4).
    pub(super) replicas: Vec<PeerIx>,
}

/// Sparse storage for [`PeerHistory`], with entries only for nodes that differ from the default.
#[derive(Debug, Clone)]
pub(super) struct PeerHistories {
    /// The default for nodes that have no entry.
    default: PeerHistory,
    entries: PeerMap<PeerHistory>,
}

const NO_LINK: u32 = u32::MAX;
const NO_MASTER: u16 = u16::MAX;

impl Peer {
    pub(super) fn new(no_slots: Arc<SlotSet>) -> Peer {
        Peer {
            ping_sent: Millis::NEVER,
            direct_pong_time: Millis::NEVER,
            data_received: Millis::NEVER,
            link_ctime: Millis::NEVER,
            config_epoch: Epoch(0),
            repl_offset: 0,
            slots: no_slots,
            link: NO_LINK,
            replica_of: NO_MASTER,
            slot_count: 0,
        }
    }

    #[inline]
    pub(super) fn link(&self) -> Option<LinkId> {
        (self.link != NO_LINK).then_some(LinkId(self.link))
    }

    #[inline]
    pub(super) fn set_link(&mut self, link: Option<LinkId>) {
        debug_assert!(link.is_none_or(LinkId::is_initiator), "the link must be outbound");
        self.link = link.map_or(NO_LINK, |link| link.0);
    }

    /// Returns the node's master, if it is a replica and the master is known.
    #[must_use]
    #[inline]
    pub fn replica_of(&self) -> Option<PeerIx> {
        (self.replica_of != NO_MASTER).then_some(PeerIx(self.replica_of))
    }

    pub(crate) fn set_replica_of(&mut self, master: Option<PeerIx>) {
        self.replica_of = master.map_or(NO_MASTER, |ix| ix.0);
    }
}

impl PeerHistory {
    pub(super) fn new(now: Millis) -> PeerHistory {
        PeerHistory {
            ctime: now,
            fail_time: Millis::NEVER,
            voted_time: Millis::NEVER,
            orphaned_time: Millis::NEVER,
            replicas: Vec::new(),
        }
    }
}

impl PeerHistories {
    /// Creates an empty store. `now` is the default creation time.
    pub(super) fn new(now: Millis) -> PeerHistories {
        PeerHistories { default: PeerHistory::new(now), entries: PeerMap::default() }
    }

    /// Resets the entry for a new node.
    pub(super) fn reset(&mut self, ix: PeerIx, now: Millis) {
        if now != self.default.ctime || self.entries.get(ix).is_some() {
            *self.get_mut(ix) = PeerHistory::new(now);
        }
    }

    pub(super) fn get(&self, ix: PeerIx) -> &PeerHistory {
        self.entries.get(ix).unwrap_or(&self.default)
    }

    /// Returns a mutable reference to a node's entry, inserting the default if there is none.
    pub(super) fn get_mut(&mut self, ix: PeerIx) -> &mut PeerHistory {
        self.entries.entry(ix, || self.default.clone()).1
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_peer_fits_into_a_cache_line() {
        assert_eq!(std::mem::size_of::<super::Peer>(), 64);
    }
}
