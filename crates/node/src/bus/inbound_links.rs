//! Tracks inbound bus links, and resends MEET to peers that have not opened one.
//!
//! Since Redis 7.0, a node keeps one inbound link per peer and closes the old link when the peer
//! reconnects. Any packets that the kernel was still retransmitting on the old link after a
//! partition are lost.
//!
//! Since Valkey 8.1, a node resends MEET to any reachable peer that has no inbound link. It assumes
//! that the peer missed the MEET or has forgotten it. The blacklist applies only to gossip, so a
//! forgotten node rejoins immediately. The other nodes then keep removing it until the blacklist
//! entry expires (§2.9).

use crate::bus::{Bus, BusCtx, BusLine};
use crate::effect::{Effect, LinkEnd, LinkId};
use crate::table::PeerIx;
use crate::wire::flags::Flags;
use crate::wire::packet::MessageType;
use sim_store::rules::Rule;
use sim_store::time::Millis;

/// The minimum time to wait for an inbound link before resending MEET, even if the node timeout is
/// shorter.
const MIN_MEET_RETRY_DELAY: Millis = Millis(1_000);

/// The state of one peer's inbound link.
#[derive(Debug, Clone, Copy)]
struct Inbound {
    /// The most recent inbound link, if it is still open.
    link: Option<LinkId>,
    /// The time at which the link was lost or MEET was last repeated.
    missing_since: Millis,
}

/// The inbound link of every peer.
#[derive(Debug, Clone, Default)]
pub struct InboundLinks {
    /// Indexed by `PeerIx`.
    all: Vec<Inbound>,
    /// The time at which tracking started. Missing links are timed from this point at the earliest.
    begun: Option<Millis>,
}

impl InboundLinks {
    fn of(&mut self, ix: PeerIx) -> &mut Inbound {
        let index = usize::from(ix.0);
        if self.all.len() <= index {
            self.all.resize(index + 1, Inbound { link: None, missing_since: Millis::NEVER });
        }
        &mut self.all[index]
    }

    /// Resets the entry of a removed node, because its index may be reused.
    pub(crate) fn forget(&mut self, ix: PeerIx) {
        if let Some(inbound) = self.all.get_mut(usize::from(ix.0)) {
            *inbound = Inbound { link: None, missing_since: Millis::NEVER };
        }
    }

    /// Records the loss of an inbound link.
    pub(super) fn lost(&mut self, link: LinkId, now: Millis) {
        for inbound in self.all.iter_mut().filter(|inbound| inbound.link == Some(link)) {
            *inbound = Inbound { link: None, missing_since: now };
        }
    }
}

impl Bus {
    /// Records the inbound link on which a known node sent a PING or MEET. If a MEET arrives while
    /// a ping is pending, the outbound link is assumed to be broken and is closed.
    pub(super) fn note_ping(
        &mut self,
        ctx: &mut BusCtx<'_>,
        end: &LinkEnd,
        sender: PeerIx,
        kind: MessageType,
    ) {
        let version = self.rules.version;
        if !version.has(Rule::OldConnectionsEnd) && !version.has(Rule::MeetingsAreRepeated) {
            return;
        }
        // During a manual failover, the master sends a PING over the replica's outbound link. Do
        // not record that link as inbound.
        if end.peer.is_none() {
            let before = self.introductions.of(sender).link.replace(end.id);
            if let Some(old) = before.filter(|&old| old != end.id)
                && version.has(Rule::OldConnectionsEnd)
            {
                ctx.out.effects.push(Effect::Close(old));
            }
        }
        let ping_pending = !self.table.ping_sent(sender).is_never();
        if kind == MessageType::Meet && ping_pending && version.has(Rule::MeetingsAreRepeated) {
            let node = self.id_of(ctx.ids, sender);
            self.log(ctx, BusLine::LinkIsOld { node });
            self.close_link(ctx, sender);
        }
    }

    /// Resends MEET to connected peers that have had no inbound link for too long.
    pub(super) fn resend_meets(&mut self, ctx: &mut BusCtx<'_>) {
        if !self.rules.version.has(Rule::MeetingsAreRepeated) {
            return;
        }
        let now = ctx.now.millis();
        let timeout = ctx.config.node_timeout.max(MIN_MEET_RETRY_DELAY);
        let begun = *self.introductions.begun.get_or_insert(now);
        for index in 0..self.table.order().len() {
            let ix = self.table.order()[index];
            let Some(link) = self.table.link(ix) else { continue };
            let skipped = Flags::MYSELF | Flags::NOADDR | Flags::HANDSHAKE;
            if self.table.flags(ix).any(skipped) {
                continue;
            }
            let reached = self.table.peer(ix).link_ctime.max(begun);
            let inbound = self.introductions.of(ix);
            if inbound.link.is_none() && now - inbound.missing_since.max(reached) > timeout {
                inbound.missing_since = now;
                let node = self.id_of(ctx.ids, ix);
                self.log(ctx, BusLine::MeetingRepeated { node });
                if !self.meet_targets.contains(&ix) {
                    self.meet_targets.push(ix);
                }
                self.send_heartbeat(ctx, link, Some(ix), MessageType::Meet);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::effect::{Input, LinkEnd, LinkId};
    use crate::lab::{Lab, id, ip};
    use crate::wire::packet::MessageType;
    use sim_store::rules::Version;

    #[test]
    fn new_inbound_link_closes_the_old_one() {
        for (version, is_closed) in [("6.2.3", false), ("redis-7.0", true), ("valkey-9.1", true)] {
            let mut lab = Lab::formed(2, 0, 2_000);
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
