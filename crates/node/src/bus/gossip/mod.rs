//! Gossip: which nodes a heartbeat describes, and what the receiver does with each entry (§4.4,
//! §5.9).
//!
//! Every PING, PONG and MEET has a gossip section. An entry holds a node's ID, address, flags, and
//! last ping and pong times, all as the sender sees them.
//!
//! 1. **The sender samples its table.** It wants a tenth of the known nodes, at least three, but no
//!    more than all but two. It makes up to three random draws per wanted entry, so the sample can
//!    come out short. Only nodes that pass `suitability` are included, each of them once. A FAIL
//!    node is sampled like any other (`select_gossip`, §4.4).
//! 2. **PFAIL nodes are appended** once the cron has counted them. They do not depend on the sample,
//!    so failure reports reach a quorum quickly (§4.4).
//! 3. **An entry about an unknown node adds that node**, without a handshake, if the receiver knows
//!    the sender. This is how one `CLUSTER MEET` introduces a node to a whole cluster
//!    (`merge_entry`, §5.9.3).
//! 4. **A known master's entry about another node is a failure report** if it has the PFAIL or FAIL
//!    flag. Otherwise it withdraws that master's report. The receiver never copies the flags of a
//!    known node; the `failure` module counts the reports instead (§5.9.2).
//! 5. **An entry without those flags passes on its pong time**, which postpones the receiver's own
//!    ping. The time must be newer than the receiver's, and at most 500 ms in the future. The
//!    receiver must have no pending ping to the node and no failure report about it (§5.9.2).
//! 6. **An entry without those flags also corrects the address** of a node that the receiver has
//!    flagged as PFAIL or FAIL (§5.9.2).
//!
//! The submodules only make this fast: `sampling` makes the random draws, and `bulk` merges the
//! entries for which step 5 is all there is to do.
//!
//! This file follows Redis 6.2.3. In that release, every call into `later` (newer releases),
//! `defect` (injected bugs) or `proposed` (unreleased fixes) returns `false` or `None`, or has no
//! effect on the protocol.

mod bulk;
mod sampling;

use crate::bus::{Bus, BusCtx, BusLine, later, proposed};
use crate::table::{GossipScratch, PeerIx, SampleBudget};
use crate::wire::flags::Flags;
use crate::wire::packet::Packet;
use crate::wire::section::{Gossip, GossipSection};
use sim_core::Millis;
use sim_core::text::Level;

/// The number of random draws that are allowed for each wanted gossip entry (§4.4).
const DRAWS_PER_ENTRY: usize = 3;

/// How far a gossiped pong time may be ahead of the cached clock (§5.9.2).
const PONG_TOLERANCE: Millis = Millis(500);

/// The outcome of drawing a node for the sample. Each outcome uses up one draw (§4.4).
#[derive(Debug, PartialEq, Eq)]
enum Suitability {
    /// The node is included, unless it has been drawn before.
    Usable,
    /// The node is left out.
    Skipped,
    /// The node is left out, and the limit from `fresh_nodes` drops by one.
    Unusable,
}

impl Bus {
    /// Fills the gossip section with a random sample of nodes, followed by the PFAIL nodes
    /// (`clusterSendPing`, §4.4).
    pub(super) fn select_gossip(
        &mut self,
        scratch: &mut GossipScratch,
        receiver: Option<PeerIx>,
        section: &mut GossipSection,
    ) {
        let skipped = if later::omits_receiver_from_gossip(self) { receiver } else { None };
        if later::gossips_about_neighbours(self) {
            later::sample_neighbours(self, skipped, section);
        } else {
            let nodes_needed = self.gossip_sample_size();
            let budget =
                SampleBudget { nodes_needed, attempts_left: DRAWS_PER_ENTRY * nodes_needed };
            self.draw_sample(scratch, budget, skipped, section);
        }

        // The number of PFAIL entries is limited to the count of the last cron run. Nodes in
        // handshake or without an address are left out here too.
        if self.pfail_nodes > 0 {
            self.table.add_suspects(self.pfail_nodes as usize, section);
        }
        proposed::gossip_failed_owners(self, section);
    }

    /// Returns the number of entries that the sample should have (§4.4).
    pub(super) fn gossip_sample_size(&self) -> usize {
        (self.table.len() / 10).max(3).min(self.fresh_nodes())
    }

    /// Returns the limit on the sample size, `freshnodes` in Redis. It is meant to exclude the
    /// sender and the receiver, but nothing prevents the receiver from being drawn (§4.4).
    fn fresh_nodes(&self) -> usize {
        self.table.len().saturating_sub(2)
    }

    /// Decides whether a drawn node belongs in the sample (§4.4).
    fn suitability(&self, peer: PeerIx) -> Suitability {
        // The header describes this node, and PFAIL nodes follow the sample anyway.
        let flags = self.table.flags(peer);
        if flags.any(Flags::MYSELF | Flags::PFAIL) {
            return Suitability::Skipped;
        }

        if flags.any(Flags::HANDSHAKE | Flags::NOADDR) {
            return Suitability::Unusable;
        }
        if !self.table.has_slots(peer) && self.table.link(peer).is_none() {
            return Suitability::Unusable;
        }
        Suitability::Usable
    }

    /// Merges a received gossip section (`clusterProcessGossipSection`, §5.9). `sender` is `None`
    /// for a MEET from an unknown node. The gossip in such a node's PING or PONG is ignored
    /// (§5.3.2).
    pub(super) fn merge_gossip(
        &mut self,
        ctx: &mut BusCtx<'_>,
        sender: Option<PeerIx>,
        packet: &Packet,
    ) {
        self.log_gossip(ctx, packet);
        self.merge_each_entry(ctx, packet, move |bus, ctx, packet, gossip| {
            bus.merge_entry(ctx, sender, packet, gossip)
        });
    }

    /// Merges one gossip entry (§5.9.2, §5.9.3).
    #[inline]
    fn merge_entry(
        &mut self,
        ctx: &mut BusCtx<'_>,
        sender: Option<PeerIx>,
        packet: &Packet,
        gossip: &Gossip,
    ) {
        // Only a known sender can introduce a node.
        let Some(peer) = self.table.find(gossip.node) else {
            if sender.is_some() {
                self.add_gossiped_node(ctx, gossip, packet);
            }
            return;
        };

        // A replica makes no failure reports, and the receiver stores none about itself.
        if let Some(sender) = sender {
            self.update_failure_report(ctx, sender, peer, gossip.flags.is_failing());
        }
        if gossip.flags.is_failing() {
            return;
        }

        // Adopt the sender's pong time if it is newer, unless there is doubt about the peer.
        if !self.table.is_ping_pending(peer) && !later::freezes_pong_time(self, peer) {
            self.purge_reports(ctx, peer);
            if !self.table.is_reported(peer) && gossip.pong_received <= max_pong_secs(ctx) {
                self.table.advance_pong(peer, gossip.pong_received);
            }
        }

        // A peer that is failing here but not at the sender may have moved.
        if self.table.flags(peer).is_failing() && !gossip.flags.any(Flags::NOADDR) {
            self.adopt_gossiped_address(ctx, peer, gossip);
        }
    }

    /// Switches a failing node to its gossiped address, if that differs (§5.9.2).
    fn adopt_gossiped_address(&mut self, ctx: &mut BusCtx<'_>, peer: PeerIx, gossip: &Gossip) {
        let stored = ctx.ids.endpoint(self.table.endpoint(peer));
        let gossiped = ctx.ids.endpoint(gossip.endpoint);
        if (stored.ip, stored.port, stored.cport) == (gossiped.ip, gossiped.port, gossiped.cport) {
            return;
        }

        self.close_link(ctx, peer);
        self.set_peer_endpoint(peer, gossip.endpoint);
        self.table.clear_flags(peer, Flags::NOADDR);
        later::follow_moved_peer(self, ctx, peer, gossiped);
    }

    /// Adds a node discovered through gossip, with the flags and address in its entry (§5.9.3).
    #[cold]
    fn add_gossiped_node(&mut self, ctx: &mut BusCtx<'_>, gossip: &Gossip, packet: &Packet) {
        let cached_seconds = ctx.cached_time.0 / 1_000;
        if gossip.flags.any(Flags::NOADDR) || self.blacklisted(gossip.node, cached_seconds) {
            return;
        }

        let now = ctx.now.millis();
        let peer = self.table.insert(ctx.ids, gossip.node, gossip.flags, gossip.endpoint, now);
        later::note_new_peer(self, peer, packet.gossip.peer_capabilities.get(gossip.node));
        self.announce(ctx, peer);
    }

    fn log_gossip(&self, ctx: &mut BusCtx<'_>, packet: &Packet) {
        if !ctx.is_log_enabled(Level::Debug) {
            return;
        }
        for gossip in packet.gossip.iter() {
            let about = ctx.ids.id(gossip.node);
            let at = ctx.ids.endpoint(gossip.endpoint);
            self.log(ctx, BusLine::Gossip { about, at, flags: gossip.flags });
        }
    }
}

/// Returns the latest gossiped pong time that is believed, in seconds. A later one shows that the
/// sender's clock is ahead (§5.9.2).
fn max_pong_secs(ctx: &BusCtx<'_>) -> u32 {
    ((ctx.cached_time + PONG_TOLERANCE).0 as u64 / 1_000) as u32
}

#[cfg(test)]
mod tests;
