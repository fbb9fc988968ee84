//! The gossip entries about PFAIL nodes, which every heartbeat carries (§4.4).
//!
//! A partition leaves hundreds of these entries in each of hundreds of thousands of buffered
//! packets. They are therefore built once and shared. The list is divided into blocks, so that a
//! change to one node replaces only its block.

use std::sync::Arc;

use smallvec::SmallVec;

use crate::table::{PeerIx, Table};
use crate::wire::flags::Flags;
use crate::wire::section::{Gossip, GossipSection};

/// The number of consecutive nodes, in iteration order, that a block covers.
const BLOCK_NODES: usize = 64;

#[derive(Debug, Clone, Default)]
pub(super) struct SuspectCache {
    /// `None` if the list has not been built for the current order.
    blocks: Option<Arc<[Arc<[Gossip]>]>>,
    /// The indices of the blocks that are out of date.
    stale: Vec<usize>,
}

impl SuspectCache {
    pub(super) fn clear(&mut self) {
        self.blocks = None;
        self.stale.clear();
    }
}

impl Table {
    /// Appends up to `limit` PFAIL nodes to a gossip section, in iteration order.
    #[inline(never)]
    pub(crate) fn add_suspects(&mut self, limit: usize, section: &mut GossipSection) {
        let mut blocks = self.suspects.blocks.take().unwrap_or_else(|| {
            let indices = 0..self.len().div_ceil(BLOCK_NODES);
            indices.map(|index| self.build_block(index)).collect()
        });
        for &index in &self.suspects.stale {
            Arc::make_mut(&mut blocks)[index] = self.build_block(index);
        }
        self.suspects.stale.clear();

        section.append_shared(Arc::clone(&blocks), limit);
        self.suspects.blocks = Some(blocks);
    }

    fn build_block(&self, index: usize) -> Arc<[Gossip]> {
        let peers: SmallVec<[PeerIx; BLOCK_NODES]> = self.suspects_in(index).collect();
        peers.iter().map(|&ix| self.gossip_entry(ix)).collect()
    }

    fn suspects_in(&self, block: usize) -> impl Iterator<Item = PeerIx> {
        let peers = self.order()[block * BLOCK_NODES..].iter().take(BLOCK_NODES);
        peers.copied().filter(|&ix| {
            let flags = self.flags(ix);
            flags.any(Flags::PFAIL) && !flags.any(Flags::HANDSHAKE | Flags::NOADDR)
        })
    }

    /// Notes a change to a node's ping or pong time.
    #[inline(always)]
    pub(super) fn note_ping_or_pong(&mut self, ix: PeerIx) {
        if self.suspects.blocks.is_some() && self.flags(ix).any(Flags::PFAIL) {
            self.invalidate_suspect(ix);
        }
    }

    /// Notes a change to a node that is or was flagged as PFAIL.
    #[cold]
    pub(super) fn invalidate_suspect(&mut self, ix: PeerIx) {
        if self.suspects.blocks.is_none() {
            return;
        }
        let block = self.rank(ix) / BLOCK_NODES;
        if !self.suspects.stale.contains(&block) {
            self.suspects.stale.push(block);
        }
    }

    /// Asserts that every block either matches the records or is known to be out of date.
    pub(super) fn audit_suspects(&self) {
        let Some(blocks) = &self.suspects.blocks else { return };
        for (index, block) in blocks.iter().enumerate() {
            let entries = self.suspects_in(index).map(|ix| self.gossip_entry(ix));
            let is_current = entries.eq(block.iter().copied());
            assert!(is_current || self.suspects.stale.contains(&index), "stale list of suspects");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use sim_core::{Ids, Millis};

    #[test]
    fn sections_keep_the_suspects_of_their_time_4_4() {
        let mut ids = Ids::new();
        let mut table = Table::new(1);
        let mut sent = Vec::new();
        for round in 0..700 {
            if round < 150 {
                let node = ids.intern(format!("{round:040x}").parse().unwrap());
                table.insert(
                    &ids,
                    node,
                    Flags::MASTER | Flags::PFAIL,
                    Ids::EMPTY_ENDPOINT,
                    Millis(1),
                );
            }
            let ix = PeerIx::nth(round * 7 % 149 % table.len());
            let now = Millis(1_000 * round as i64);
            match round % 5 {
                0 => table.clear_flags(ix, Flags::PFAIL),
                1 => table.set_flags(ix, Flags::PFAIL),
                2 => table.set_ping_sent(ix, now),
                3 => table.set_pong_received(ix, now),
                _ => table.advance_pong(ix, round as u32),
            }

            let limit = round % 200;
            let mut section = GossipSection::default();
            table.add_suspects(limit, &mut section);
            let entries = table.order().iter().map(|&ix| table.gossip_entry(ix));
            let suspects = entries.filter(|entry| entry.flags.any(Flags::PFAIL));
            sent.push((section, suspects.take(limit).collect::<Vec<_>>()));
        }

        for (mut section, mut expected) in sent {
            assert_eq!((section.len(), section.full()), (expected.len(), &expected[..]));
            section.push(table.gossip_entry(PeerIx(0)));
            expected.push(table.gossip_entry(PeerIx(0)));
            assert_eq!(section.full(), expected);
        }
    }
}
