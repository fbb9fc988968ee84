//! The gossip section of a packet (§4.2.1).
//!
//! Most gossip only reports when a node last replied. A sender that still has the cluster's initial
//! [`PeerNameTable`] encodes such entries compactly, as one byte per node in an array indexed like the
//! table. A receiver with the same names merges the array 16 nodes at a time, which is what makes
//! 1,000-node clusters practical. Any other receiver decodes the entries one by one, with the same
//! result.

use std::sync::{Arc, OnceLock};

use crate::wire::capabilities::{Capabilities, PeerCapabilities};
use crate::wire::flags::Flags;
use crate::wire::names::{PeerIx, PeerNameTable};
use sim_core::{EndpointIx, NodeId, NodeIx};

/// One entry of a gossip section (§4.2.1).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Gossip {
    /// The node that the entry describes.
    pub node: NodeIx,
    /// The node's address, as seen by the sender.
    pub endpoint: EndpointIx,
    /// When the sender sent its pending ping to the node, in whole seconds, or 0 if no ping is
    /// pending (§0.3.3).
    pub ping_sent: u32,
    /// When the sender last saw a pong from the node, in whole seconds (§0.3.3).
    pub pong_received: u32,
    /// The node's flags, as seen by the sender.
    pub flags: Flags,
}

/// The gossip section of a packet.
#[derive(Debug, Clone, Default)]
pub struct GossipSection {
    /// The entries that are neither compact nor shared.
    unshared: Vec<Gossip>,
    /// Blocks of entries that other packets carry too. They follow `own`.
    shared: Option<Arc<[Arc<[Gossip]>]>>,
    /// The number of shared entries that belong to this section.
    shared_len: usize,
    /// The result of [`full`](Self::full), if there are shared entries.
    merged_entries: OnceLock<Box<[Gossip]>>,
    pub(crate) compact: CompactGossip,
    /// The ping extensions that follow the gossip entries.
    pub extensions: Extensions,
    pub sender_capabilities: Capabilities,
    /// The capabilities in the flags of the entries.
    pub(crate) peer_capabilities: PeerCapabilities,
}

/// The ping extensions that Redis 7.0 and later append to the gossip section.
#[derive(Debug, Clone, Default)]
pub struct Extensions {
    /// The sender's shard, identified by the node that created it.
    pub shard: Option<NodeIx>,
    /// The nodes on the sender's blacklist, each with its remaining TTL in seconds.
    pub forgotten: Vec<(NodeIx, i64)>,
    /// The sender's announced names, if it has any.
    pub names: Option<Arc<AnnouncedNames>>,
}

impl Extensions {
    #[inline]
    pub(crate) fn is_empty(&self) -> bool {
        self.shard.is_none() && self.forgotten.is_empty() && self.names.is_none()
    }
}

/// A node's announced hostname, human-readable name and availability zone. Each may be empty.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AnnouncedNames {
    /// The value of `cluster-announce-hostname`.
    pub host: String,
    /// The value of `cluster-announce-human-nodename`.
    pub human_nodename: String,
    /// The value of `availability-zone`. It is not sent to real servers.
    pub zone: String,
    /// The value of `cluster-replica-priority`, which travels like the names. The default is 0.
    pub replica_priority: u32,
    /// The internal secret of a Redis 8 peer, which Valkey stores as that peer's `client-ipv4`
    /// because both extensions have type 4.
    pub secret_as_client_ip: Option<NodeId>,
}

/// The compact entries of a gossip section.
#[derive(Debug, Clone, Default)]
pub(crate) struct CompactGossip {
    /// The name table for the indices. Compact entries are only used for nodes that still have
    /// their initial flags.
    names: Arc<PeerNameTable>,
    /// The Unix time, in seconds, that the pong offsets are relative to.
    pub(crate) base: u32,
    /// The highest pong offset.
    pub(crate) max_pong_offset: u8,
    /// The number of nodes included.
    pub(crate) count: usize,
    /// Each node's last pong in seconds after `base`, indexed by `PeerIx`.
    pub(crate) pong_offsets: Vec<u8>,
}

/// The spare capacity that is not worth freeing.
const MAX_SPARE_ENTRIES: usize = 8;

/// The pong offset of a node that is not included.
pub(crate) const ABSENT: u8 = 0;

/// The pong offset of a node that has never replied.
pub(crate) const NEVER_SEEN: u8 = 1;

impl GossipSection {
    #[must_use]
    #[inline]
    pub fn len(&self) -> usize {
        self.compact.count + self.unshared.len() + self.shared_len
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Reserves capacity, so that a reused section does not have to allocate later.
    #[inline]
    pub(crate) fn reserve(&mut self, entries: usize) {
        self.unshared.reserve(entries);
    }

    /// Frees the spare capacity of a large section.
    pub fn shrink(&mut self) {
        if self.unshared.capacity() - self.unshared.len() > MAX_SPARE_ENTRIES {
            // `shrink_to_fit` would let the allocator keep the block.
            self.unshared = self.unshared.clone();
        }
    }

    #[inline]
    pub fn push(&mut self, entry: Gossip) {
        if self.shared.is_some() {
            self.unshare();
        }
        self.unshared.push(entry);
    }

    /// Appends up to `limit` entries without copying them.
    pub(crate) fn append_shared(&mut self, blocks: Arc<[Arc<[Gossip]>]>, limit: usize) {
        debug_assert!(self.shared.is_none(), "the section already has shared entries");
        self.shared_len = limit.min(blocks.iter().map(|block| block.len()).sum());
        self.shared = Some(blocks);
    }

    #[cold]
    fn unshare(&mut self) {
        self.unshared = self.full_entries().collect();
        self.remove_shared();
    }

    #[inline(never)]
    fn remove_shared(&mut self) {
        self.shared = None;
        self.shared_len = 0;
        self.merged_entries.take();
    }

    /// Iterates over the compact entries and then the full ones.
    pub fn iter(&self) -> impl Iterator<Item = Gossip> + '_ {
        self.compact.iter().chain(self.full_entries())
    }

    /// Returns the entries that are not in compact form. This may have to copy them, unlike
    /// [`full_entries`](Self::full_entries).
    pub fn full(&self) -> &[Gossip] {
        if self.shared.is_none() {
            return &self.unshared;
        }
        self.merged_entries.get_or_init(|| self.full_entries().collect())
    }

    /// Iterates over the entries that are not in compact form.
    pub fn full_entries(&self) -> impl Iterator<Item = Gossip> + '_ {
        self.unshared.iter().chain(self.shared_blocks().flatten()).copied()
    }

    #[inline]
    pub(crate) fn is_all_compact(&self) -> bool {
        self.unshared.is_empty() && self.shared.is_none()
    }

    /// Returns the full entries that precede the shared ones.
    #[inline]
    pub(crate) fn unshared_entries(&self) -> &[Gossip] {
        &self.unshared
    }

    #[inline]
    pub(crate) fn shared_blocks(&self) -> impl Iterator<Item = &[Gossip]> {
        let mut remaining = self.shared_len;
        self.shared.as_deref().unwrap_or_default().iter().map(move |block| {
            let len = block.len().min(remaining);
            remaining -= len;
            &block[..len]
        })
    }

    /// Loads the shared entries into the CPU cache. In a loop this short, the cache misses overlap.
    #[inline]
    pub(crate) fn prefetch_shared(&self) {
        const PER_CACHE_LINE: usize = 64 / size_of::<Gossip>();
        for block in self.shared_blocks() {
            let entries = block.iter().step_by(PER_CACHE_LINE);
            std::hint::black_box(entries.fold(0, |sum, entry| sum ^ entry.node.0));
        }
    }

    /// Returns true if the heartbeat carries ping extensions.
    #[inline]
    pub(crate) fn has_extensions(&self) -> bool {
        self.sender_capabilities.contains(Capabilities::EXTENSIONS) && !self.extensions.is_empty()
    }

    /// Removes the entries that are flagged as PFAIL.
    pub(crate) fn remove_pfail_entries(&mut self) {
        self.unshared =
            self.full_entries().filter(|gossip| !gossip.flags.any(Flags::PFAIL)).collect();
        self.remove_shared();
    }

    /// Removes all entries, extensions and capabilities.
    #[inline]
    pub(crate) fn clear(&mut self) {
        self.unshared.clear();
        if self.shared.is_some() {
            self.remove_shared();
        }
        self.compact.count = 0;
        self.extensions.shard = None;
        self.extensions.forgotten.clear();
        self.extensions.names = None;
        self.sender_capabilities = Capabilities::empty();
        self.peer_capabilities = PeerCapabilities::default();
    }
}

impl CompactGossip {
    /// Clears the entries and sets the name table and base time.
    #[inline]
    pub(crate) fn reset(&mut self, names: &Arc<PeerNameTable>, base: u32) {
        if !Arc::ptr_eq(&self.names, names) {
            self.names = Arc::clone(names);
            self.pong_offsets.resize(names.len(), ABSENT);
        }
        self.base = base;
        self.clear();
    }

    /// Removes all entries.
    #[inline]
    pub(crate) fn clear(&mut self) {
        self.max_pong_offset = 0;
        self.count = 0;
        self.pong_offsets.fill(ABSENT);
    }

    /// Adds a node, which must not already be present.
    #[inline]
    pub(crate) fn insert(&mut self, ix: PeerIx, offset: u8) {
        let offset = offset.max(NEVER_SEEN);
        self.pong_offsets[ix.index()] = offset;
        self.max_pong_offset = self.max_pong_offset.max(offset);
        self.count += 1;
    }

    /// Returns true if the indices refer to `names`.
    #[inline]
    pub(crate) fn uses_names(&self, names: &Arc<PeerNameTable>) -> bool {
        Arc::ptr_eq(&self.names, names)
    }

    /// Decodes the entry for a node, or returns `None` if it is not included.
    pub(crate) fn entry(&self, ix: PeerIx) -> Option<Gossip> {
        // Clearing a section only resets the count, so the offsets of an empty one may be stale.
        let offset = *self.pong_offsets.get(ix.index())?;
        if self.count == 0 || offset == ABSENT {
            return None;
        }

        let flags = self.names.initial_flags(ix)?;
        Some(Gossip {
            node: self.names.node(ix),
            endpoint: self.names.endpoint(ix),
            ping_sent: 0,
            pong_received: if offset == NEVER_SEEN { 0 } else { self.base + u32::from(offset) },
            flags,
        })
    }

    /// Iterates over the decoded entries.
    pub(crate) fn iter(&self) -> impl Iterator<Item = Gossip> + '_ {
        let nodes = if self.count > 0 { self.pong_offsets.len() } else { 0 };
        (0..nodes).filter_map(|at| self.entry(PeerIx(at as u16)))
    }
}

impl PartialEq for GossipSection {
    fn eq(&self, other: &GossipSection) -> bool {
        self.iter().eq(other.iter())
    }
}

impl FromIterator<Gossip> for GossipSection {
    fn from_iter<I: IntoIterator<Item = Gossip>>(entries: I) -> GossipSection {
        GossipSection { unshared: entries.into_iter().collect(), ..GossipSection::default() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn compact_entries_decode_to_full_entries_4_2_1() {
        let named =
            [(NodeIx(4), EndpointIx(7), Flags::MASTER), (NodeIx(5), EndpointIx(8), Flags::REPLICA)];
        let names = PeerNameTable::for_members(named);
        let mut section = GossipSection::default();
        section.compact.reset(&names, 1_000);
        (section.compact.pong_offsets[1], section.compact.count) = (25, 1);
        let entry = Gossip {
            node: NodeIx(5),
            endpoint: EndpointIx(8),
            ping_sent: 0,
            pong_received: 1_025,
            flags: Flags::REPLICA,
        };
        assert_eq!(section, [entry].into_iter().collect());
        section.compact.pong_offsets[1] = NEVER_SEEN;
        let never = Gossip { pong_received: 0, ..entry };
        assert_eq!(section, [never].into_iter().collect());
        section.clear();
        assert!(section.is_empty());
    }
}
