//! The connections on which other nodes ping me, and nodes that introduce themselves again.
//!
//! Since Redis 7.0 a node has one such connection: a new one ends the one before it. So what a kernel has tried to deliver
//! since before a partition is lost if the node has connected anew by then.
//!
//! In Valkey 8.1 a node minds that it is not pinged.
//! Whichever node knows me pings me. If I reach a node that does not, it has missed my first message, or has forgotten
//! me, and I send MEET once more. A forgotten node is taken in at once then: only gossip minds what was forgotten. The others
//! tell each other of it, and forget it again, until they may add it (§2.9).

use crate::bus::{Bus, BusCtx, BusLine};
use crate::effect::{Effect, LinkEnd, LinkId};
use crate::table::PeerIx;
use crate::wire::flags::Flags;
use crate::wire::packet::MessageType;
use sim_store::rules::Rule;
use sim_store::time::Millis;

/// A node may have no connection to me for a node timeout, but not less than this.
const SHORTEST_SILENCE: Millis = Millis(1_000);

/// The connection on which a node pings me.
#[derive(Debug, Clone, Copy)]
struct Inbound {
    /// The last one, while it is open.
    link: Option<LinkId>,
    /// Since when there is none, or when the node was sent MEET for that.
    missing_since: Millis,
}

/// How each node pings me.
#[derive(Debug, Clone, Default)]
pub struct Introductions {
    /// By place in the table.
    all: Vec<Inbound>,
    /// When I began to mind it. Until then no connection is missing.
    begun: Option<Millis>,
}

impl Introductions {
    fn of(&mut self, ix: PeerIx) -> &mut Inbound {
        let place = usize::from(ix.0);
        if self.all.len() <= place {
            self.all.resize(place + 1, Inbound { link: None, missing_since: Millis::NEVER });
        }
        &mut self.all[place]
    }

    /// A node is not in the table any more. Its place may soon be that of another one.
    pub(crate) fn forget(&mut self, ix: PeerIx) {
        if let Some(inbound) = self.all.get_mut(usize::from(ix.0)) {
            *inbound = Inbound { link: None, missing_since: Millis::NEVER };
        }
    }

    /// A connection that another node has opened is lost.
    pub(super) fn lost(&mut self, link: LinkId, now: Millis) {
        for inbound in self.all.iter_mut().filter(|inbound| inbound.link == Some(link)) {
            *inbound = Inbound { link: None, missing_since: now };
        }
    }
}

impl Bus {
    /// A node that I know has pinged me. If it sends MEET while I wait for an answer, my own connection to it does not work any
    /// more.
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
        // During a planned failover a master pings its replica on the connection that this one has opened.
        if end.peer.is_none() {
            let before = self.introductions.of(sender).link.replace(end.id);
            if let Some(old) = before.filter(|&old| old != end.id)
                && version.has(Rule::OldConnectionsEnd)
            {
                ctx.out.effects.push(Effect::Close(old));
            }
        }
        let waits = !self.table.ping_sent(sender).is_never();
        if kind == MessageType::Meet && waits && version.has(Rule::MeetingsAreRepeated) {
            let node = self.id_of(ctx.ids, sender);
            self.log(ctx, BusLine::LinkIsOld { node });
            self.close_link(ctx, sender);
        }
    }

    /// Sends MEET to nodes that I reach and that have no connection to me.
    pub(super) fn introduce_again(&mut self, ctx: &mut BusCtx<'_>) {
        if !self.rules.version.has(Rule::MeetingsAreRepeated) {
            return;
        }
        let now = ctx.now.millis();
        let patience = ctx.config.node_timeout.max(SHORTEST_SILENCE);
        let begun = *self.introductions.begun.get_or_insert(now);
        for place in 0..self.table.order().len() {
            let ix = self.table.order()[place];
            let Some(link) = self.table.link(ix) else { continue };
            let away = Flags::MYSELF | Flags::NOADDR | Flags::HANDSHAKE;
            if self.table.flags(ix).any(away) {
                continue;
            }
            let reached = self.table.peer(ix).link_ctime.max(begun);
            let inbound = self.introductions.of(ix);
            if inbound.link.is_none() && now - inbound.missing_since.max(reached) > patience {
                inbound.missing_since = now;
                let node = self.id_of(ctx.ids, ix);
                self.log(ctx, BusLine::MeetingRepeated { node });
                if !self.met.contains(&ix) {
                    self.met.push(ix);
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
    fn a_node_that_connects_anew_is_not_heard_on_its_old_connection() {
        for (version, is_closed) in [("6.2.3", false), ("redis-7.0", true), ("valkey-9.1", true)] {
            let mut lab = Lab::formed(2, 0, 2_000);
            lab.follow_version(Version::named(version).unwrap());
            lab.run(1_500);
            lab.forget_records();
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

    /// Seen on Valkey 8.1.8 and 9.1.2.
    #[test]
    fn a_forgotten_node_that_runs_comes_and_goes_for_a_minute_and_stays_then_2_9() {
        let mut lab = Lab::formed(4, 0, 2_000);
        lab.follow_version(Version::named("valkey-9.1").unwrap());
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
