//! Opening, accepting and closing bus links (§3).

use crate::bus::{Bus, BusCtx, BusLine, later};
use crate::effect::{Ctx, Effect, LinkEnd, LinkLoss};
use crate::table::PeerIx;
use crate::wire::flags::Flags;
use crate::wire::packet::MessageType;
use sim_core::text::Level;
use sim_core::{Endpoint, Millis, NodeId};

impl Bus {
    /// Closes the outbound link to a node, if there is one (§3.6).
    pub(super) fn close_link(&mut self, ctx: &mut Ctx<'_>, ix: PeerIx) {
        if let Some(link) = self.table.link(ix) {
            self.table.set_link(ix, None);
            ctx.out.effects.push(Effect::Close(link));
        }
    }

    /// Starts connecting to every node that has no outbound link (§3.1).
    pub(super) fn connect_missing(&mut self, ctx: &mut BusCtx<'_>) {
        // The list is borrowed from the outbox, so that the cron does not allocate.
        let mut unlinked = std::mem::take(&mut ctx.out.cron_scratch);
        self.table.collect_unlinked(&mut unlinked);

        let mut throttle = later::ReconnectThrottle::of(self, ctx.config, ctx.now.millis());
        for &peer in &unlinked {
            if throttle.admits(self.table.link_ctime(peer), self.inbound_links.has_link(peer)) {
                self.connect(ctx, peer);
            }
        }
        ctx.out.cron_scratch = unlinked;
    }

    /// Starts a non-blocking connect. As in Redis, the link exists before the connection is
    /// established (§3.1.3).
    fn connect(&mut self, ctx: &mut BusCtx<'_>, ix: PeerIx) {
        let now = ctx.now.millis();
        let to = ctx.ids.endpoint(self.table.endpoint(ix));
        if to.ip.is_none() {
            // No ping can be sent, but the failure timer must start anyway (§3.1.2).
            if self.table.ping_sent(ix).is_never() {
                self.table.set_ping_sent(ix, now);
            }
            return self.log(ctx, BusLine::NoAddress { cport: to.cport });
        }
        debug_assert!(self.table.link(ix).is_none(), "the peer already has a link");
        let link = ctx.out.new_link();
        self.table.set_link(ix, Some(link));
        self.table.set_link_ctime(ix, now);
        ctx.out.effects.push(Effect::Connect { link, peer: ix, to });
    }

    /// Handles an established outbound connection by sending the first PING or MEET
    /// (`clusterLinkConnectHandler`, §3.2).
    ///
    /// # Panics
    /// Panics if `end` is not the current outbound link to its peer.
    pub(crate) fn link_up(&mut self, ctx: &mut BusCtx<'_>, end: &LinkEnd) {
        // The accepting side receives `Input::Accepted` instead.
        let peer = end.peer.expect("LinkUp should only be delivered for outbound links");
        assert_eq!(self.table.link(peer), Some(end.id), "LinkUp was delivered for a closed link");

        // Reconnecting must not restart the failure timer, so a pending ping keeps its time.
        let pending_ping = self.table.ping_sent(peer);
        let meet = self.table.flags(peer).any(Flags::MEET);
        let kind = if meet { MessageType::Meet } else { MessageType::Ping };
        self.send_heartbeat(ctx, end.id, Some(peer), kind);
        if pending_ping != Millis::NEVER {
            self.table.set_ping_sent(peer, pending_ping);
        }

        // Valkey keeps the flag until the peer has answered, so a lost MEET is repeated.
        if !later::keeps_meet_flag(self) {
            self.table.clear_flags(peer, Flags::MEET);
        } else if meet {
            self.inbound_links.note_meet(peer, ctx.now.millis());
        }
        let (node, to) = self.name_and_address(ctx, peer);
        self.log(ctx, BusLine::Connecting { node, to });
    }

    /// Handles a connection that failed or was closed by the peer (§3.2, §3.6).
    pub(crate) fn link_lost(&mut self, ctx: &mut BusCtx<'_>, end: &LinkEnd, loss: LinkLoss) {
        match (loss, end.peer) {
            // Each dead peer refuses a connection in every cron run, so avoid looking up its name.
            (LinkLoss::Refused, Some(_)) if !ctx.is_log_enabled(Level::Verbose) => {}
            (LinkLoss::Refused, Some(peer)) => {
                let (node, to) = self.name_and_address(ctx, peer);
                self.log(ctx, BusLine::Refused { node, to });
            }
            (LinkLoss::Reset, _) => self.log(ctx, BusLine::LinkReset),
            _ => self.log(ctx, BusLine::LinkClosed),
        }
        match end.peer {
            Some(peer) => {
                debug_assert_eq!(self.table.link(peer), Some(end.id), "a closed link was lost");
                self.table.set_link(peer, None);
            }
            None => later::note_lost_inbound_link(self, end.id, ctx.now.millis()),
        }
    }

    /// Handles a new inbound link, which is not associated with any node (§3.3).
    pub(crate) fn link_accepted(&mut self, ctx: &mut BusCtx<'_>, end: &LinkEnd) {
        self.log(ctx, BusLine::Accepting { ip: end.remote_ip, port: end.remote_port });
    }

    fn name_and_address(&self, ctx: &BusCtx<'_>, peer: PeerIx) -> (NodeId, Endpoint) {
        (self.id_of(ctx.ids, peer), ctx.ids.endpoint(self.table.endpoint(peer)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::effect::Input;
    use crate::lab::{Lab, endpoint, id};
    use sim_core::{Endpoint, Ids};

    #[test]
    fn link_exists_while_connecting_3_1_3() {
        let mut lab = Lab::formed(2, 0, 3_000);
        lab.isolate(0);
        assert!(lab.line(0, 1).contains(" disconnected "));
        lab.run(100);
        assert!(lab.line(0, 1).contains(" connected "));
        lab.run(1_600);
        let peer = lab.peer(0, 1);
        assert!(
            !lab.node(0).bus.table.ping_sent(peer).is_never(),
            "a connecting link should be pinged (15.2)"
        );
    }

    #[test]
    fn missing_address_counts_as_pending_ping_3_1_2() {
        let mut lab = Lab::formed(2, 0, 3_000);
        lab.record_debug_lines();
        let peer = lab.peer(0, 1);
        lab.node(0).bus.table.set_endpoint(peer, Ids::EMPTY_ENDPOINT);
        lab.run(100);
        assert!(!lab.node(0).bus.table.ping_sent(peer).is_never());
        assert!(lab.node(0).bus.table.link(peer).is_none());
        assert!(lab.lines.iter().any(|line| line.text.starts_with("Unable to connect to Cluster")));
    }

    #[test]
    fn a_refused_connection_frees_the_link_3_2() {
        let mut lab = Lab::formed(2, 0, 3_000);
        lab.kill(1);
        lab.run(100);
        let text =
            format!("Connection with Node {} at 10.0.0.2:17000 failed: Connection refused", id(1));
        assert!(lab.logged(0, &text));
        assert!(lab.line(0, 1).contains(" disconnected "));
    }

    #[test]
    fn a_lost_link_is_opened_again_by_the_next_cron_3_6() {
        let mut lab = Lab::formed(2, 0, 3_000);
        lab.record_debug_lines();
        lab.run(300);
        let peer = lab.peer(0, 1);
        let end = lab.outbound(0, peer, 1);
        lab.input(0, Input::LinkLost(end, LinkLoss::Closed));
        assert!(lab.line(0, 1).contains(" disconnected "));
        assert!(lab.logged(0, "I/O error reading from node link: connection closed"));
        lab.run(101);
        assert!(lab.line(0, 1).contains(" connected "));
    }

    #[test]
    fn a_fresh_link_carries_a_ping_at_once_3_2() {
        let mut lab = Lab::formed(2, 0, 3_000);
        lab.record_debug_lines();
        lab.run(101);
        assert!(lab.count(0, 1, MessageType::Ping) >= 1);
        assert!(lab.logged(0, &format!("Connecting with Node {} at 10.0.0.2:17000", id(1))));
        assert!(lab.logged(1, "Accepting cluster node connection from 10.0.0.1:40000"));
    }

    #[test]
    fn reconnect_keeps_old_ping_time_3_2() {
        let mut lab = Lab::formed(2, 0, 3_000);
        lab.isolate(0);
        lab.run(101);
        let peer = lab.peer(0, 1);
        lab.node(0).bus.table.set_ping_sent(peer, Millis(77));
        let end = lab.outbound(0, peer, 1);
        lab.input(0, Input::LinkUp(end));
        assert_eq!(lab.node(0).bus.table.ping_sent(peer), Millis(77));
    }

    #[test]
    fn a_meet_is_not_a_pending_ping_3_2() {
        let mut lab = Lab::alone(2);
        lab.isolate(0);
        lab.act(0, |node, ctx| node.bus.start_handshake(ctx, endpoint(1)));
        lab.run(101);
        let peer = lab.handshakes(0)[0];
        let end = lab.outbound(0, peer, 1);
        lab.input(0, Input::LinkUp(end));
        assert!(lab.node(0).bus.table.ping_sent(peer).is_never());
        assert!(!lab.node(0).bus.table.flags(peer).any(Flags::MEET));
    }

    #[test]
    fn connect_uses_bus_port_3_1_1() {
        let mut lab = Lab::formed(2, 0, 3_000);
        let peer = lab.peer(0, 1);
        let elsewhere = lab.ids.intern_endpoint(Endpoint { cport: 4, ..endpoint(1) });
        lab.node(0).bus.table.set_endpoint(peer, elsewhere);
        lab.run(101);
        assert!(lab.lines.iter().any(|line| line.text.contains("at 10.0.0.2:4 failed")));
    }
}
