//! The table of known nodes (§2.1), including the order in which Redis's `dict` iterates over and
//! samples them (§0.6).
//!
//! Each node has a [`PeerIx`] that stays the same for as long as the node is known, even when a
//! handshake replaces its ID. The state is split by how often it is accessed: `hot_state` holds a few
//! bytes per node for gossip, [`Peer`] holds the fields used once per packet, and [`PeerHistory`]
//! holds the rest.
//!
//! Ping and pong times, flags, links and failure reports can only be changed through the table,
//! which keeps its counters ([`PeerCounts`]) and fast-path bits up to date. The table contains no
//! protocol logic.
//!
//! # Terminology
//!
//! The gossip fast path uses these terms:
//! - *pong offset*: the time of a peer's last pong, stored in one byte as seconds after a base
//!   time.
//! - *healthy*: the peer has no pending ping, no failure reports and no PFAIL or FAIL flag, so
//!   gossip that does not report a failure can only advance its pong time.
//! - *eligible*: the peer can be included in gossip (§4.4). It has a link or slots, and none of the
//!   flags MYSELF, PFAIL, HANDSHAKE and NOADDR.
//! - *fast-path peer*: a healthy, eligible peer that still has its initial flags and whose pong
//!   time fits in an offset. These peers are processed in bulk.
//! - *slow-path peer*: any other peer in the table. These are kept in a list and processed one at a
//!   time.
//! - *bucket length*: the length of the peer's hash chain, or 0 if the peer is not in the table.
//! - *compact entry*: a gossip entry that consists only of a pong offset. A receiver that shares
//!   the sender's [`PeerNameTable`] can merge these in bulk.

mod audit;
mod counts;
mod due_peers;
mod hot_state;
mod marks;
mod members;
mod order;
pub(crate) mod parked;
pub(crate) mod peer;
mod peer_bits;
mod peer_map;
mod peer_set;
mod prefetch;
mod probabilities;
pub(crate) mod reports;
mod sampler;
pub(crate) mod scratch;
mod silence;
mod small_sample;
mod snapshot;
mod suspects;

use std::cell::OnceCell;
use std::sync::Arc;

use crate::table::marks::{DIALLING, IN_BASELINE, NEEDS_LINK, PARKED, PING_PENDING, PeerMarks};
use crate::table::reports::FailureReports;
use crate::wire::flags::Flags;
use crate::wire::link::LinkId;
use crate::wire::packet::Epoch;
use crate::wire::section::{Gossip, GossipSection};
use sim_core::{EndpointIx, Ids, Millis, NodeId, NodeIx, RngStream, SlotSet};

pub use crate::wire::names::PeerIx;
pub(crate) use crate::wire::names::PeerNameTable;
pub(crate) use counts::OwnerCounts;
pub(crate) use counts::PeerCounts;
use hot_state::HotState;
pub(crate) use members::NodeEntry;
use order::BucketOrder;
use peer::PeerHistories;
pub(crate) use peer::{Peer, PeerHistory};
pub(crate) use peer_set::PeerSet;
pub(crate) use reports::FailReport;
pub(crate) use sampler::{PeerSampler, SampleBudget};
pub(crate) use scratch::GossipScratch;
pub(crate) use small_sample::SmallSample;
pub(crate) use snapshot::TableSnapshot;

/// The nodes that one process knows, including itself.
#[derive(Debug, Clone)]
pub struct Table {
    hot_state: HotState,
    names: Arc<PeerNameTable>,
    /// The IDs and addresses of all nodes, cached on first use.
    node_entries: OnceCell<Arc<[NodeEntry]>>,
    peers: Vec<Peer>,
    histories: PeerHistories,
    reports: FailureReports,
    marks: Vec<PeerMarks>,
    /// The time of each pending ping in whole seconds, as gossip needs it.
    ping_secs: Vec<u32>,
    parked: parked::ParkedPeers,
    silence: silence::SilenceBound,
    suspects: suspects::SuspectCache,
    baseline: snapshot::Baseline,
    /// The share of `topology` that is due to PFAIL and FAIL flags alone.
    failure_changes: u64,
    owners: OwnerCounts,
    free_indices: Vec<PeerIx>,
    order: BucketOrder,
    counts: PeerCounts,
    /// The empty slot set, shared by all nodes without slots.
    empty_slot_set: Arc<SlotSet>,
    /// The total length of all replica lists.
    replicas: u32,
    /// True while `names` is still shared with other nodes, which allows compact gossip entries.
    shares_names: bool,
    /// The change counter returned by [`topology_revision`](Table::topology_revision).
    topology_revision: u64,
    /// The number of changes to addresses and config epochs.
    edit_count: u64,
}

/// Truncates a time to the 32-bit seconds used in gossip entries (§0.3.3).
#[inline]
fn whole_seconds(time: Millis) -> u32 {
    (time.0 as u64 / 1_000) as u32
}

/// Returns the time of a node's last pong, which is exact unless gossip has advanced it.
#[inline]
fn pong_time(direct_pong: Millis, seconds: u32) -> Millis {
    if whole_seconds(direct_pong) == seconds {
        direct_pong
    } else {
        Millis(i64::from(seconds) * 1_000)
    }
}

impl Table {
    /// Creates an empty table. `seed` determines the iteration order and differs for each process
    /// (§0.6).
    #[must_use]
    pub fn new(seed: u64) -> Table {
        Table {
            hot_state: HotState::default(),
            names: Arc::default(),
            node_entries: OnceCell::new(),
            peers: Vec::new(),
            histories: PeerHistories::new(Millis::NEVER),
            reports: FailureReports::default(),
            marks: Vec::new(),
            ping_secs: Vec::new(),
            parked: parked::ParkedPeers::default(),
            silence: silence::SilenceBound::UNKNOWN,
            suspects: suspects::SuspectCache::default(),
            baseline: snapshot::Baseline::default(),
            failure_changes: 0,
            owners: OwnerCounts::default(),
            free_indices: Vec::new(),
            order: BucketOrder::new(seed),
            counts: PeerCounts::default(),
            empty_slot_set: Arc::default(),
            replicas: 0,
            shares_names: false,
            topology_revision: 0,
            edit_count: 0,
        }
    }

    /// Returns the number of known nodes, including `myself` and nodes in handshake.
    #[must_use]
    pub fn len(&self) -> usize {
        self.order.len()
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns one more than the highest index ever used.
    #[must_use]
    pub(crate) fn capacity(&self) -> usize {
        self.peers.len()
    }

    #[must_use]
    #[inline]
    pub fn peer(&self, ix: PeerIx) -> &Peer {
        &self.peers[ix.index()]
    }

    #[inline]
    pub(crate) fn peer_mut(&mut self, ix: PeerIx) -> &mut Peer {
        self.marks[ix.index()].set(IN_BASELINE, false);
        &mut self.peers[ix.index()]
    }

    // `nodes.conf` does not contain the next three fields, so their setters need not mark the
    // record as modified for the next snapshot.

    #[inline]
    pub(crate) fn set_data_received(&mut self, ix: PeerIx, time: Millis) {
        self.peers[ix.index()].data_received = time;
        self.note_silence(time);
    }

    #[inline]
    pub(crate) fn set_repl_offset(&mut self, ix: PeerIx, offset: u64) {
        self.peers[ix.index()].repl_offset = offset;
    }

    #[inline]
    pub(crate) fn set_link_ctime(&mut self, ix: PeerIx, time: Millis) {
        self.peers[ix.index()].link_ctime = time;
        self.note_silence(time);
    }

    /// Returns a node's rarely used fields.
    #[must_use]
    pub(crate) fn history(&self, ix: PeerIx) -> &PeerHistory {
        self.histories.get(ix)
    }

    /// Returns a mutable reference to a node's rarely used fields, allocating them if necessary.
    pub(crate) fn history_mut(&mut self, ix: PeerIx) -> &mut PeerHistory {
        self.histories.get_mut(ix)
    }

    /// Returns a node's interned ID, which is a random placeholder during the handshake.
    #[must_use]
    #[inline]
    pub fn node(&self, ix: PeerIx) -> NodeIx {
        self.names.node(ix)
    }

    #[must_use]
    #[inline]
    pub fn endpoint(&self, ix: PeerIx) -> EndpointIx {
        self.names.endpoint(ix)
    }

    /// Returns a mutable reference to the `PeerNameTable`. This gives the table its own copy, which
    /// disables compact gossip entries.
    fn names_mut(&mut self) -> &mut PeerNameTable {
        self.shares_names = false;
        self.node_entries.take();
        self.suspects.clear();
        self.parked.invalidate();
        Arc::make_mut(&mut self.names)
    }

    pub(crate) fn set_endpoint(&mut self, ix: PeerIx, endpoint: EndpointIx) {
        if self.endpoint(ix) != endpoint {
            self.names_mut().set_endpoint(ix, endpoint);
            self.edit_count += 1;
        }
    }

    pub fn set_config_epoch(&mut self, ix: PeerIx, epoch: Epoch) {
        self.peer_mut(ix).config_epoch = epoch;
        self.edit_count += 1;
    }

    /// Returns a change counter like [`topology_revision`](Table::topology_revision) that also covers addresses and
    /// config epochs.
    #[must_use]
    pub fn revision(&self) -> u64 {
        self.topology_revision + self.edit_count
    }

    #[must_use]
    #[inline]
    pub fn flags(&self, ix: PeerIx) -> Flags {
        self.hot_state.flags(ix)
    }

    /// Returns the outbound link to a node, even if it is still connecting (§3.1.3).
    #[must_use]
    #[inline]
    pub fn link(&self, ix: PeerIx) -> Option<LinkId> {
        let marks = self.marks[ix.index()];
        if marks.has(PARKED) && !marks.has(DIALLING) { None } else { self.peer(ix).link() }
    }

    /// Returns true if a node has a link and is not parked.
    #[inline]
    fn has_ordinary_link(&self, ix: PeerIx) -> bool {
        !self.marks[ix.index()].has(PARKED) && self.peer(ix).link().is_some()
    }

    #[inline]
    pub(crate) fn needs_link(&self, ix: PeerIx) -> bool {
        self.marks[ix.index()].has(NEEDS_LINK)
    }

    /// Returns the creation time of the outbound link. Without a link, it is that of the last one,
    /// unless the node is parked.
    #[inline]
    pub(crate) fn link_ctime(&self, ix: PeerIx) -> Millis {
        if self.marks[ix.index()].has(DIALLING) {
            self.parked.dialled_at()
        } else {
            self.peer(ix).link_ctime
        }
    }

    /// Returns the time of the pending ping, or `Millis::NEVER` if there is none.
    #[must_use]
    #[inline]
    pub fn ping_sent(&self, ix: PeerIx) -> Millis {
        self.peer(ix).ping_sent
    }

    #[inline]
    pub(crate) fn is_ping_pending(&self, ix: PeerIx) -> bool {
        self.marks[ix.index()].has(PING_PENDING)
    }

    /// Returns the time of a node's last pong. A time learned through gossip has a resolution of
    /// one second (§5.9.2).
    #[must_use]
    #[inline]
    pub(crate) fn pong_received(&self, ix: PeerIx) -> Millis {
        pong_time(self.peer(ix).direct_pong_time, self.pong_secs(ix))
    }

    /// Returns the time of a node's last pong in whole seconds (§0.3.3).
    #[must_use]
    #[inline]
    fn pong_secs(&self, ix: PeerIx) -> u32 {
        self.hot_state.pong_secs(ix)
    }

    /// Returns true if a node has no pending ping, no failure reports and no PFAIL or FAIL flag.
    #[must_use]
    #[inline]
    pub(crate) fn is_healthy(&self, ix: PeerIx) -> bool {
        self.hot_state.is_healthy(ix)
    }

    /// Returns a node's replicas in insertion order (§2.4).
    #[must_use]
    pub fn replicas(&self, ix: PeerIx) -> &[PeerIx] {
        &self.history(ix).replicas
    }

    /// Returns a change counter for use as a cache key. It is incremented on any change to
    /// membership, node flags, replica lists or the set of slot owners.
    #[must_use]
    pub(crate) fn topology_revision(&self) -> u64 {
        self.topology_revision
    }

    /// Like [`topology_revision`](Table::topology_revision), but ignores PFAIL and FAIL flags.
    pub(crate) fn role_revision(&self) -> u64 {
        self.topology_revision - self.failure_changes
    }

    /// Appends a replica to a master's list. Returns false if it was already there (§2.4).
    pub(crate) fn add_replica(&mut self, master: PeerIx, replica: PeerIx) -> bool {
        let replicas = &mut self.history_mut(master).replicas;
        if replicas.contains(&replica) {
            return false;
        }
        replicas.push(replica);
        self.replicas += 1;
        self.topology_revision += 1;
        true
    }

    /// Removes a replica from a master's list. Returns false if it was not there (§2.4).
    pub(crate) fn remove_replica(&mut self, master: PeerIx, replica: PeerIx) -> bool {
        let replicas = self.replicas(master).iter();
        let Some(at) = replicas.copied().position(|other| other == replica) else { return false };
        self.history_mut(master).replicas.remove(at);
        self.replicas -= 1;
        self.topology_revision += 1;
        true
    }

    /// Removes and returns a node's list of replicas.
    pub(crate) fn take_replicas(&mut self, master: PeerIx) -> Vec<PeerIx> {
        let replicas = match self.replicas(master) {
            [] => Vec::new(),
            _ => std::mem::take(&mut self.history_mut(master).replicas),
        };
        self.replicas -= replicas.len() as u32;
        self.topology_revision += 1;
        replicas
    }

    /// Returns true if any non-replica node has replicas (§2.3).
    #[must_use]
    pub(crate) fn masters_have_replicas(&self) -> bool {
        let mut nodes = self.order().iter();
        self.replicas > 0
            && nodes.any(|&ix| !self.flags(ix).is_replica() && !self.replicas(ix).is_empty())
    }

    /// Looks up a node by its interned ID.
    #[must_use]
    #[inline]
    pub fn find(&self, node: NodeIx) -> Option<PeerIx> {
        self.names.find(node)
    }

    /// Looks up a node by its ID.
    #[must_use]
    pub fn find_id(&self, ids: &Ids, id: NodeId) -> Option<PeerIx> {
        self.find(ids.find(id)?)
    }

    /// Returns all nodes in iteration order (§0.6.2).
    #[must_use]
    #[inline]
    pub fn order(&self) -> &[PeerIx] {
        self.order.sequence()
    }

    /// Returns the node at the given position in iteration order.
    #[must_use]
    #[inline]
    pub fn at(&self, position: usize) -> PeerIx {
        self.order()[position]
    }

    /// Returns a node's position in iteration order.
    #[must_use]
    #[inline]
    fn rank(&self, ix: PeerIx) -> usize {
        self.order.rank(ix)
    }

    /// Returns a random sampler for the table. This consumes one value from `stream`.
    #[inline]
    pub(crate) fn sampler(&self, stream: &mut RngStream) -> PeerSampler<'_> {
        PeerSampler::new(&self.hot_state, stream.derive_fast_rng())
    }

    /// Samples all the nodes for a gossip section in one call. Returns `None` if the table is too
    /// large for this method.
    #[inline]
    pub(crate) fn sample_small(
        &self,
        stream: &mut RngStream,
        budget: SampleBudget,
        fresh_nodes: usize,
        skipped: Option<PeerIx>,
    ) -> Option<SmallSample> {
        if self.capacity() > small_sample::MAX_CAPACITY {
            return None;
        }
        Some(SmallSample::draw(
            &self.hot_state,
            stream.derive_fast_rng(),
            budget,
            fresh_nodes,
            skipped,
        ))
    }

    /// Picks a random bucket, and returns the position in the table order of the first node at or
    /// after it.
    pub(crate) fn random_bucket_rank(&self, stream: &mut RngStream) -> usize {
        self.order
            .first_from_bucket(stream.derive_fast_rng().next_u64() as usize)
            .map_or(0, |ix| self.rank(ix))
    }

    /// Adds a node to a gossip section, as a compact entry if possible.
    #[inline(always)]
    pub(crate) fn add_to_gossip(&self, ix: PeerIx, section: &mut GossipSection) {
        if self.shares_names
            && let Some(offset) = self.hot_state.fast_path_offset(ix)
        {
            section.compact.insert(ix, offset);
        } else {
            section.push(self.gossip_entry(ix));
        }
    }

    /// Prepares a gossip section for `wanted` entries. Returns true if compact entries can be used.
    #[inline(always)]
    pub(crate) fn prepare_section(&mut self, section: &mut GossipSection, wanted: usize) -> bool {
        if self.shares_names {
            self.hot_state.prepare_probabilities(wanted);
            section.compact.reset(&self.names, self.hot_state.base());
        }
        self.shares_names
    }

    /// Builds the gossip entry for a node (§4.2.1).
    #[inline(always)]
    pub(crate) fn gossip_entry(&self, ix: PeerIx) -> Gossip {
        Gossip {
            node: self.node(ix),
            endpoint: self.endpoint(ix),
            ping_sent: if self.is_ping_pending(ix) { self.ping_secs[ix.index()] } else { 0 },
            pong_received: self.pong_secs(ix),
            flags: self.flags(ix),
        }
    }

    /// Merges gossip entries using the fast path, and returns the number of entries merged. Stops
    /// at the first entry that needs the slow path, such as an entry for an unknown or failing
    /// node. Pong times after `limit` are ignored (§5.9.2).
    #[inline]
    pub(crate) fn merge(&mut self, gossip: &[Gossip], limit: u32) -> usize {
        if gossip.first().is_some_and(|entry| entry.flags.is_failing()) {
            return 0;
        }
        self.hot_state.merge(self.names.by_node(), gossip, limit)
    }

    /// Merges the compact entries of a gossip section. Entries that need the slow path are appended
    /// to `unmerged`.
    #[inline]
    pub(crate) fn merge_compact(
        &mut self,
        section: &GossipSection,
        limit: u32,
        unmerged: &mut Vec<Gossip>,
    ) {
        let compact = &section.compact;
        if compact.count == 0 {
            return;
        }

        if compact.uses_names(&self.names) {
            self.hot_state.merge_compact(compact, limit, unmerged);
        } else {
            unmerged.extend(compact.iter());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use sim_core::{RngPurpose, Seed};
    use std::collections::BTreeSet;

    pub(super) fn filled(count: u64, seed: u64) -> (Table, Ids, Vec<PeerIx>) {
        let mut ids = Ids::new();
        let mut table = Table::new(seed);
        let mut stream = Seed(count).stream(RngPurpose::Identity, 0, 0);
        let peers = (0..count)
            .map(|_| {
                let node = ids.intern(NodeId::random(&mut stream));
                table.insert(&ids, node, Flags::MASTER, Ids::EMPTY_ENDPOINT, Millis(1))
            })
            .collect();
        (table, ids, peers)
    }

    #[test]
    fn the_order_holds_every_node_once_0_6_2() {
        let (table, _, peers) = filled(100, 1);
        let all: BTreeSet<PeerIx> = table.order().iter().copied().collect();
        assert_eq!(all, peers.into_iter().collect());
        assert_eq!(table.order().len(), 100);
    }

    #[test]
    fn removed_node_index_is_reused() {
        let (mut table, mut ids, peers) = filled(5, 1);
        let node = table.node(peers[2]);
        table.remove(peers[2]);
        assert_eq!(table.find(node), None);
        assert_eq!(table.len(), 4);
        let fresh = ids.intern(NodeId::random(&mut Seed(99).stream(RngPurpose::Identity, 0, 0)));
        let again = table.insert(&ids, fresh, Flags::NONE, Ids::EMPTY_ENDPOINT, Millis(2));
        assert_eq!(again, peers[2]);
        assert_eq!(table.find(fresh), Some(again));
    }

    #[test]
    fn a_renamed_node_keeps_its_index_3_8_4() {
        let (mut table, mut ids, peers) = filled(3, 1);
        let old = table.node(peers[1]);
        let real = ids.intern(NodeId::random(&mut Seed(99).stream(RngPurpose::Identity, 0, 0)));
        table.rename(&ids, peers[1], real);
        assert_eq!(table.find(old), None);
        assert_eq!(table.find(real), Some(peers[1]));
        assert_eq!(table.len(), 3);
    }

    #[test]
    fn a_draw_favours_nodes_alone_in_their_bucket_0_6_4() {
        let (mut table, _, peers) = filled(7, 5);
        table.remove(peers[3]);
        let mut stream = Seed(1).stream(RngPurpose::Gossip, 0, 0);
        let mut lottery = table.sampler(&mut stream);
        let mut counts = [0_u32; 7];
        while counts.iter().sum::<u32>() < 30_000 {
            counts[lottery.draw().index()] += 1;
        }
        let bucket_lens: Vec<u32> =
            table.order().iter().map(|&ix| bucket_len(&table, ix)).collect();
        assert!(
            bucket_lens.iter().any(|&bucket_len| bucket_len > 1),
            "the sample must show a collision"
        );
        let buckets: f64 = bucket_lens.iter().map(|&bucket_len| 1.0 / f64::from(bucket_len)).sum();
        for &ix in table.order() {
            let expected = (30_000.0 / buckets) as u32 / bucket_len(&table, ix);
            let count = counts[ix.index()];
            assert!(count.abs_diff(expected) < 400, "{count} of {expected}");
        }
        assert_eq!(counts[3], 0, "a removed node should never be sampled");
    }

    fn bucket_len(table: &Table, ix: PeerIx) -> u32 {
        table.order.bucket(ix).count() as u32
    }

    #[test]
    fn names_are_copied_on_write() {
        let (table, mut ids, peers) = filled(3, 1);
        let names = Arc::clone(&table.names);
        let mut copies = [Table::new(7), Table::new(8)];
        for copy in &mut copies {
            copy.fill(&ids, &names, Millis(1));
        }
        assert!(Arc::ptr_eq(&copies[0].names, &copies[1].names));
        let elsewhere = ids.intern_endpoint(sim_core::Endpoint { port: 7, ..Default::default() });
        copies[0].set_endpoint(peers[1], elsewhere);
        assert_eq!(copies[0].endpoint(peers[1]), elsewhere);
        assert_eq!(copies[1].endpoint(peers[1]), Ids::EMPTY_ENDPOINT);
        assert_eq!(copies[1].find(table.node(peers[2])), Some(peers[2]));
    }
}
