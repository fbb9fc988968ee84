//! Tracks inbound bus links, and resends MEET to peers that have not opened one.
//!
//! Since Redis 7.0, a node keeps one inbound link per peer and closes the old link when the peer
//! reconnects. Any packets that the kernel was still retransmitting on the old link after a
//! partition are lost.
//!
//! Since Valkey 8.1, a node resends MEET to a reachable Valkey peer with no inbound link. It assumes
//! that the peer missed the MEET or has forgotten it. The blacklist applies only to gossip, so a
//! forgotten node rejoins immediately. The other nodes then keep removing it until the blacklist
//! entry expires (§2.9).

use fixedbitset::FixedBitSet;

use crate::bus::handshake::handshake_timeout;
use crate::bus::{Bus, BusCtx, BusLine, later};
use crate::config::Config;
use crate::effect::{Ctx, Effect, LinkEnd, LinkId};
use crate::table::PeerIx;
use crate::wire::flags::Flags;
use crate::wire::packet::MessageType;
use sim_core::Millis;

/// The longest time between two scans for missing links. It does not exceed the handshake timeout,
/// so a link that is lost after one scan is noticed in time by the next.
const SCAN_INTERVAL: Millis = Millis(1_000);

const NO_LINK: u32 = u32::MAX;

/// The inbound link of every peer.
///
/// A link is bound to its peer by the first packet on it.
#[derive(Debug, Clone, Default)]
pub(crate) struct InboundLinks {
    /// The ID of each peer's most recent inbound link if it is still open, and otherwise `NO_LINK`.
    links: Vec<u32>,
    /// The peers that have a link. The cron reads this for each dead peer, so it has to be small.
    linked_peers: FixedBitSet,
    /// The time at which each peer's link was lost or MEET was last sent to it.
    missing_since: Vec<Millis>,
    /// No MEET is due before this time, so the cron need not scan the peers.
    next_scan: Millis,
}

impl InboundLinks {
    fn ensure_capacity(&mut self, ix: PeerIx) {
        if self.links.len() <= ix.index() {
            self.links.resize(ix.index() + 1, NO_LINK);
            self.missing_since.resize(ix.index() + 1, Millis::NEVER);
            self.linked_peers.grow(ix.index() + 1);
        }
    }

    #[inline]
    fn link(&self, ix: PeerIx) -> Option<LinkId> {
        self.links.get(ix.index()).copied().filter(|&link| link != NO_LINK).map(LinkId)
    }

    #[inline]
    pub(super) fn has_link(&self, ix: PeerIx) -> bool {
        self.linked_peers.contains(ix.index())
    }

    /// Makes the scan due in the next cron run instead of this one.
    pub(super) fn postpone_scan(&mut self, now: Millis) {
        self.next_scan = now + Millis(1);
    }

    /// Records a MEET, which gives the peer another handshake timeout to connect back.
    pub(super) fn note_meet(&mut self, ix: PeerIx, now: Millis) {
        self.ensure_capacity(ix);
        self.missing_since[ix.index()] = now;
    }

    /// Binds a link to a peer, and returns the peer's previous link.
    pub(super) fn bind(&mut self, ix: PeerIx, link: LinkId) -> Option<LinkId> {
        self.ensure_capacity(ix);
        let previous = self.link(ix);
        if previous != Some(link) {
            self.links[ix.index()] = link.0;
            self.linked_peers.set(ix.index(), link.0 != NO_LINK);
        }
        previous
    }

    /// Resets a peer's entry, and returns its link.
    fn remove(&mut self, ix: PeerIx) -> Option<LinkId> {
        let link = self.bind(ix, LinkId(NO_LINK));
        self.missing_since[ix.index()] = Millis::NEVER;
        link
    }

    /// Returns the peer that a link is bound to.
    pub(super) fn peer_of(&self, link: LinkId) -> Option<PeerIx> {
        link.position_in(&self.links).map(PeerIx::nth)
    }

    /// Records the loss of an inbound link.
    pub(super) fn record_loss(&mut self, link: LinkId, now: Millis) {
        while let Some(ix) = self.peer_of(link) {
            self.bind(ix, LinkId(NO_LINK));
            self.missing_since[ix.index()] = now;
        }
    }

    /// Returns the time at which a peer's link was lost or MEET was last sent, if either happened.
    fn missing_since(&self, ix: PeerIx) -> Option<Millis> {
        self.missing_since.get(ix.index()).copied().filter(|since| !since.is_never())
    }
}

impl Bus {
    /// Returns true if a peer has an open link to this node. If no rule tracks inbound links, this
    /// falls back to the state of the outbound link.
    pub(crate) fn has_inbound_link(&self, peer: PeerIx) -> bool {
        if later::tracks_inbound_links(self) {
            self.inbound_links.has_link(peer)
        } else {
            self.table.link(peer).is_some()
        }
    }

    /// Binds an inbound link of a settled cluster, which has already carried packets.
    pub(crate) fn init_inbound_link(&mut self, peer: PeerIx, link: LinkId) {
        if later::tracks_inbound_links(self) {
            self.inbound_links.bind(peer, link);
        }
    }

    /// Binds an inbound link to the known node that sent a packet on it, and closes that node's
    /// previous inbound link (`setClusterNodeToInboundClusterLink`).
    #[inline]
    pub(super) fn note_inbound_link(&mut self, ctx: &mut Ctx<'_>, end: &LinkEnd, sender: PeerIx) {
        let is_outbound = end.peer.is_some();
        if is_outbound {
            return;
        }

        let previous = self.inbound_links.bind(sender, end.id);
        if let Some(previous) = previous
            && previous != end.id
            && later::closes_old_inbound_links(self)
        {
            self.close_inbound_link(ctx, previous);
        }
    }

    /// Resets the entry of a removed node, because its index may be reused. Since Redis 7.0, the
    /// node's inbound link is closed as well.
    pub(super) fn forget_inbound_link(&mut self, ctx: &mut Ctx<'_>, ix: PeerIx) {
        let removed = self.inbound_links.remove(ix);
        if let Some(link) = removed
            && later::closes_old_inbound_links(self)
        {
            self.close_inbound_link(ctx, link);
        }
    }

    fn close_inbound_link(&mut self, ctx: &mut Ctx<'_>, link: LinkId) {
        // During a handshake, a link can be bound to both the temporary and the real ID.
        self.inbound_links.record_loss(link, ctx.now.millis());
        ctx.out.effects.push(Effect::Close(link));
    }

    /// Handles a MEET from a known node. Unless the node was added only recently, it sent the MEET
    /// because it has no inbound link, so the outbound link is closed and later reopened.
    pub(super) fn receive_repeated_meet(&mut self, ctx: &mut BusCtx<'_>, sender: PeerIx) {
        let age = ctx.now.millis() - self.table.history(sender).ctime;
        if self.table.link(sender).is_some() && age > handshake_timeout(ctx.config) {
            let node = self.id_of(ctx.ids, sender);
            self.log(ctx, BusLine::LinkIsOld { node });
            self.close_link(ctx, sender);
        }
    }

    /// Resends MEET to healthy, connected peers that have had no inbound link for too long.
    pub(super) fn resend_meets(&mut self, ctx: &mut BusCtx<'_>) {
        let now = ctx.now.millis();
        for peer in self.peers_to_meet_again(ctx.config, now) {
            let Some(outbound) = self.table.link(peer) else { continue };
            self.inbound_links.note_meet(peer, now);
            self.table.set_flags(peer, Flags::MEET);
            self.log(ctx, BusLine::MeetingRepeated { node: self.id_of(ctx.ids, peer) });
            self.send_heartbeat(ctx, outbound, Some(peer), MessageType::Meet);
        }
    }

    /// Returns true if the cron has to look for missing inbound links.
    #[inline(always)]
    pub(crate) fn is_meet_scan_due(&self, now: Millis) -> bool {
        // The wait is longer than the interval only after the clock has been set back.
        let next_scan = self.inbound_links.next_scan;
        later::repeats_meet(self) && (next_scan <= now || next_scan > now + SCAN_INTERVAL)
    }

    /// Returns the connected peers that have had no inbound link for longer than the handshake timeout, in
    /// table order. Also schedules the next scan.
    pub(super) fn peers_to_meet_again(&mut self, config: &Config, now: Millis) -> Vec<PeerIx> {
        let timeout = handshake_timeout(config);
        let ignored_flags = Flags::MYSELF
            | Flags::NOADDR
            | Flags::HANDSHAKE
            | Flags::MEET
            | Flags::PFAIL
            | Flags::FAIL;
        let mut next_scan = now + SCAN_INTERVAL;
        let mut overdue = Vec::new();

        for peer in (0..self.table.capacity()).map(PeerIx::nth) {
            if self.inbound_links.has_link(peer) || self.table.flags(peer).any(ignored_flags) {
                continue;
            }

            // A peer that cannot be sent a MEET only affects the time of the next scan.
            let is_connected = self.table.link(peer).is_some();
            if (!is_connected && next_scan <= now) || !self.table.contains(peer) {
                continue;
            }

            let missing_since = self
                .inbound_links
                .missing_since(peer)
                .unwrap_or_else(|| self.table.history(peer).ctime);
            next_scan = next_scan.min(missing_since + timeout);
            if now - missing_since > timeout && is_connected && self.may_repeat_meet(peer) {
                overdue.push(peer);
            }
        }

        // An overdue peer forces a scan in the next cron run, even if the clock jumps backwards.
        self.inbound_links.next_scan = if next_scan <= now { Millis::NEVER } else { next_scan };
        self.table.sort_in_order(&mut overdue);
        overdue
    }
}

#[cfg(test)]
mod tests {
    use crate::effect::{Input, LinkEnd, LinkId};
    use crate::lab::{Lab, id, ip};
    use crate::wire::packet::MessageType;
    use sim_core::Version;

    #[test]
    fn new_inbound_link_closes_the_old_one() {
        for (version, is_closed) in [("6.2.3", false), ("redis-7.0", true), ("valkey-9.1", true)] {
            let mut lab = Lab::formed(2, 0, 2_000);
            lab.record_debug_lines();
            lab.set_version(Version::named(version).unwrap());
            lab.run(1_500);
            lab.clear_records();
            let ping = lab.message(1, MessageType::Ping);
            let (local_ip, remote_ip) = (ip(0), ip(1));
            let id = LinkId(9_001);
            let end = LinkEnd { id, peer: None, local_ip, remote_ip, remote_port: 40_000 };
            lab.input(0, Input::Packet(end, &ping));
            lab.run(100);
            let text = "I/O error reading from node link: connection closed";
            assert_eq!(lab.logged(1, text), is_closed, "{version}");
        }
    }

    /// Observed on Valkey 8.1.8 and 9.1.2.
    #[test]
    fn forgotten_live_node_flaps_until_ban_expires_2_9() {
        let mut lab = Lab::formed(4, 0, 2_000);
        lab.record_debug_lines();
        lab.set_version(Version::named("valkey-9.1").unwrap());
        lab.run(4_000);
        lab.ask(0, &format!("CLUSTER FORGET {}", id(3)));
        assert_eq!(lab.find(0, 3), None);
        lab.run(58_000);
        let met = format!("Handshake with node {} (10.0.0.4:7000) completed.", id(3));
        let returns = lab.lines.iter().filter(|line| line.node == 0 && line.text == met).count();
        assert!((15..30).contains(&returns), "{returns}");
        lab.run(8_000);
        assert!((0..3).all(|node| lab.find(node, 3).is_some()));
        let (node, at) = (id(0), "10.0.0.1:7000");
        let line = format!(
            "Sending MEET packet to node {node} ({at}) because there is no inbound link for it"
        );
        assert!(lab.logged(3, &line));
    }
}
