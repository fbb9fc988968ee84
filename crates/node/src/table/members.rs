//! Adding, renaming and removing nodes (§2.1, §2.5, §3.8.4), and maintaining their iteration order
//! (§0.6).

use std::sync::Arc;

use crate::table::counts::PeerCounts;
use crate::table::marks::PeerMarks;
use crate::table::peer::{Peer, PeerHistories};
use crate::table::{PeerIx, PeerNameTable, Table};
use crate::wire::flags::Flags;
use sim_core::{Endpoint, EndpointIx, Ids, Millis, NodeId, NodeIx, SlotSet};

/// A node's index, ID and address.
#[derive(Debug, Clone, Copy)]
pub(crate) struct NodeEntry {
    pub(crate) ix: PeerIx,
    pub(crate) id: NodeId,
    pub(crate) at: Endpoint,
}

impl Table {
    /// Returns an immutable snapshot of all IDs and addresses, in iteration order.
    pub(crate) fn node_entries(&self, ids: &Ids) -> Arc<[NodeEntry]> {
        let list = |&ix: &PeerIx| NodeEntry {
            ix,
            id: ids.id(self.node(ix)),
            at: ids.endpoint(self.endpoint(ix)),
        };
        Arc::clone(self.node_entries.get_or_init(|| self.order().iter().map(list).collect()))
    }

    /// Adds a new node (§2.1).
    ///
    /// # Panics
    /// Panics if a node with this ID is already in the table.
    pub(crate) fn insert(
        &mut self,
        ids: &Ids,
        node: NodeIx,
        flags: Flags,
        endpoint: EndpointIx,
        now: Millis,
    ) -> PeerIx {
        let ix = self.free_indices.pop().unwrap_or_else(|| PeerIx::nth(self.peers.len()));
        self.names_mut().put(ix, node, endpoint);
        self.init_record(ids, ix, flags, now);
        ix
    }

    /// Fills an empty table with a blank record for each node in `names`.
    ///
    /// # Panics
    /// Panics if the table is not empty.
    pub(crate) fn fill(&mut self, ids: &Ids, names: &Arc<PeerNameTable>, now: Millis) {
        assert!(
            self.is_empty() && self.free_indices.is_empty(),
            "only an empty table can be filled"
        );
        self.names = Arc::clone(names);
        self.node_entries.take();
        self.shares_names = true;
        self.histories = PeerHistories::new(now);
        self.peers.reserve_exact(names.len());
        for at in 0..names.len() {
            self.init_record(ids, PeerIx::nth(at), Flags::NONE, now);
        }
    }

    /// Returns the shared empty slot set.
    #[must_use]
    pub(crate) fn empty_slot_set(&self) -> Arc<SlotSet> {
        Arc::clone(&self.empty_slot_set)
    }

    /// Initialises the record of a node that has already been added to `names`.
    fn init_record(&mut self, ids: &Ids, ix: PeerIx, flags: Flags, now: Millis) {
        let at = ix.index();
        let peer = Peer::new(self.empty_slot_set());
        self.histories.reset(ix, now);
        if at == self.peers.len() {
            self.peers.push(peer);
            self.marks.push(PeerMarks::default());
            self.ping_secs.push(0);
        } else {
            self.peers[at] = peer;
            self.marks[at] = PeerMarks::default();
        }
        self.hot_state.reset(ix);
        self.store_flags(ix, flags);
        self.counts.replace(PeerCounts::default(), PeerCounts::for_peer(flags, false));
        self.topology_revision += 1;
        self.refresh_healthy(ix);
        self.add_to_order(ids, ix);
    }

    fn add_to_order(&mut self, ids: &Ids, ix: PeerIx) {
        let was_rehashed = self.order.insert(ix, ids.id(self.node(ix)));
        if was_rehashed {
            for &other in self.order.sequence() {
                self.hot_state.set_bucket_len(other, self.order.bucket(other).count());
            }
        } else {
            self.refresh_bucket_len(ix);
        }
    }

    fn remove_from_order(&mut self, ix: PeerIx) {
        self.order.remove(ix);
        self.hot_state.set_bucket_len(ix, 0);
        self.refresh_bucket_len(ix);
    }

    /// Updates the cached bucket length of every node in a bucket.
    fn refresh_bucket_len(&mut self, bucket_of: PeerIx) {
        let bucket_len = self.order.bucket(bucket_of).count();
        for ix in self.order.bucket(bucket_of) {
            self.hot_state.set_bucket_len(ix, bucket_len);
        }
    }

    /// Removes a node from the table. The caller must clear any references to it (§2.5).
    pub(crate) fn remove(&mut self, ix: PeerIx) {
        debug_assert!(self.contains(ix), "the node was already removed");
        let counts = PeerCounts::for_peer(self.flags(ix), self.has_ordinary_link(ix));
        self.counts.replace(counts, PeerCounts::default());
        if self.peer(ix).slot_count > 0 {
            self.owners.remove(self.flags(ix));
        }
        self.reports.remove_older(ix, Millis(i64::MAX));
        self.topology_revision += 1;
        self.names_mut().forget(ix);
        self.remove_from_order(ix);
        self.free_indices.push(ix);
    }

    /// Gives a node a new ID (§3.8.4). As in Redis, the node is removed and reinserted, which
    /// changes its position (§0.6.2).
    ///
    /// # Panics
    /// Panics if a node with the new ID is already in the table.
    pub(crate) fn rename(&mut self, ids: &Ids, ix: PeerIx, node: NodeIx) {
        let endpoint = self.endpoint(ix);
        let names = self.names_mut();
        names.forget(ix);
        names.put(ix, node, endpoint);
        self.topology_revision += 1;
        self.remove_from_order(ix);
        self.add_to_order(ids, ix);
    }
}
