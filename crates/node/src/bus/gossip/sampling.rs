//! Draws the random sample of a gossip section (§4.4).
//!
//! Redis draws one node at a time. Three samplers produce the same distribution at a lower cost:
//!
//! - `Table::sample_small` draws the whole sample from a table of up to 64 nodes.
//! - `Sampler::sample_bulk` draws most of a large sample in one pass over the table.
//! - `Sampler::sample_fast_path` draws healthy peers one at a time, as compact entries.
//!
//! They rely on the table's `ELIGIBLE` bit, which caches whether `Bus::suitability` is `Usable`.

use super::Suitability;
use crate::bus::Bus;
use crate::table::{GossipScratch, PeerIx, SampleBudget};
use crate::wire::section::GossipSection;

/// With this many gossip entries or more, it is faster to sample in a single pass over all nodes.
const BULK_SAMPLE_THRESHOLD: usize = 20;

impl Bus {
    /// Draws nodes until the quota of entries or of draws is used up. The `skipped` node is left
    /// out, except that the samplers for large tables may add it as a compact entry.
    pub(super) fn draw_sample(
        &mut self,
        scratch: &mut GossipScratch,
        mut budget: SampleBudget,
        skipped: Option<PeerIx>,
        section: &mut GossipSection,
    ) {
        let max_entries = budget.nodes_needed;
        let mut fresh_nodes = self.fresh_nodes();
        section.reserve(max_entries);
        let is_compact = self.table.prepare_section(section, max_entries);

        // A small table is sampled in one call.
        let small_sample =
            self.table.sample_small(&mut self.gossip_rng, budget, fresh_nodes, skipped);
        if let Some(sample) = small_sample {
            for &peer in sample.peers() {
                self.table.add_to_gossip(peer, section);
            }
            return;
        }

        // In a large table, a single pass over all nodes fills most of the quota.
        scratch.seen.reset(self.table.capacity());
        scratch.slow.clear();
        let mut sampler = self.table.sampler(&mut self.gossip_rng);
        if is_compact && max_entries >= BULK_SAMPLE_THRESHOLD {
            sampler.sample_bulk(&mut section.compact, &mut budget, &mut scratch.slow);
        }

        // Draw until the quota is used up. The sampler adds compact entries itself, and returns
        // only the peers that need a full entry.
        loop {
            let drawn = match scratch.slow.pop() {
                Some(peer) => Some(peer),
                None if is_compact => sampler.sample_fast_path(&mut section.compact, &mut budget),
                None => sampler.draw_within_budget(&mut budget),
            };
            let Some(peer) = drawn else { return };

            match self.suitability(peer) {
                Suitability::Usable if Some(peer) != skipped => {
                    let is_new = scratch.seen.insert(peer);
                    if is_new {
                        section.push(self.table.gossip_entry(peer));
                        budget.nodes_needed = budget.nodes_needed.saturating_sub(1);
                    }
                }
                Suitability::Unusable => {
                    fresh_nodes = fresh_nodes.saturating_sub(1);
                    budget.nodes_needed =
                        max_entries.min(fresh_nodes).saturating_sub(section.len());
                }
                Suitability::Usable | Suitability::Skipped => {}
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::lab::Lab;
    use crate::wire::flags::Flags;

    #[test]
    fn the_eligible_bit_matches_suitability() {
        let mut lab = Lab::formed(2, 1, 15_000);
        lab.run(300);
        let (master, replica) = (lab.peer(0, 1), lab.peer(0, 2));
        let relevant = [Flags::MYSELF, Flags::PFAIL, Flags::FAIL, Flags::HANDSHAKE, Flags::NOADDR];
        for peer in [master, replica] {
            for combination in 0..2 << relevant.len() {
                let mut bus = lab.node(0).bus.clone();
                for (bit, &flag) in relevant.iter().enumerate() {
                    if combination >> bit & 1 == 1 {
                        bus.table.set_flags(peer, flag);
                    }
                }
                if combination >> relevant.len() == 1 {
                    bus.table.set_link(peer, None);
                }

                let suitability = bus.suitability(peer);
                let is_skipped = bus.table.flags(peer).any(Flags::GOSSIP_EXCLUDED);
                assert_eq!(suitability == Suitability::Usable, bus.table.is_eligible(peer));
                assert_eq!(suitability == Suitability::Skipped, is_skipped);
            }
        }
    }
}
