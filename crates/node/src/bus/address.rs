//! Node addresses: announcing and detecting the local address, and tracking address changes of
//! peers (§1.2.1, §5.3.1, §5.4).

use std::net::IpAddr;

use crate::bus::{Bus, BusCtx, BusLine, Decision, Todo, later};
use crate::config::Config;
use crate::effect::LinkEnd;
use crate::table::PeerIx;
use crate::wire::flags::Flags;
use crate::wire::packet::{MessageType, Packet};
use sim_core::{Endpoint, EndpointIx, Ids};

/// The announced endpoint and its interned index, cached to avoid a lookup for every header
/// (§1.2.2).
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct AnnouncedEndpoint(Option<(Endpoint, EndpointIx)>);

/// Derives the announced address and ports from the configuration (§1.2.1).
pub(super) fn announced_endpoint(config: &Config) -> Endpoint {
    let port = match config.announce_port {
        0 => config.port,
        announced => announced,
    };
    let cport = match config.announce_bus_port {
        0 => config.port.saturating_add(Endpoint::BUS_PORT_OFFSET),
        announced => announced,
    };
    Endpoint { ip: config.announce_ip, port, cport, pport: 0 }
}

impl Bus {
    /// Returns the endpoint to put in outgoing headers (§1.2.2).
    pub(super) fn header_endpoint(&mut self, ids: &mut Ids, config: &Config) -> EndpointIx {
        let wanted = announced_endpoint(config);
        match self.announced_endpoint.0 {
            Some((endpoint, ix)) if endpoint == wanted => ix,
            _ => {
                let ix = ids.intern_endpoint(wanted);
                self.announced_endpoint = AnnouncedEndpoint(Some((wanted, ix)));
                ix
            }
        }
    }

    fn my_endpoint(&self, ids: &Ids) -> Endpoint {
        ids.endpoint(self.table.endpoint(self.myself))
    }

    fn set_my_ip(&mut self, ids: &mut Ids, ip: Option<IpAddr>) {
        let endpoint = Endpoint { ip, ..self.my_endpoint(ids) };
        let endpoint = ids.intern_endpoint(endpoint);
        self.table.set_endpoint(self.myself, endpoint);
    }

    /// Returns the sender's announced address, falling back to the peer address of the connection.
    pub(super) fn sender_endpoint(ids: &Ids, end: &LinkEnd, packet: &Packet) -> Endpoint {
        let header = ids.endpoint(packet.endpoint);
        Endpoint { ip: header.ip.or(Some(end.remote_ip)), ..header }
    }

    /// Sets this node's IP to the local address of the connection. A MEET always updates the IP,
    /// while a PING sets it only if it is still unknown (§5.3.1).
    pub(super) fn learn_my_address(
        &mut self,
        ctx: &mut BusCtx<'_>,
        end: &LinkEnd,
        kind: MessageType,
    ) {
        if ctx.config.announce_ip.is_some() {
            return;
        }
        let my_ip = self.my_endpoint(ctx.ids).ip;
        if my_ip == Some(end.local_ip) || (kind != MessageType::Meet && my_ip.is_some()) {
            return;
        }
        self.set_my_ip(ctx.ids, Some(end.local_ip));
        self.todo.add(Todo::SAVE);
        self.log(ctx, BusLine::MyAddress { ip: end.local_ip });
    }

    /// Applies a change to `cluster-announce-ip` (§7.1).
    pub(super) fn sync_announced_ip(&mut self, ctx: &mut BusCtx<'_>) {
        if self.last_announce_ip != ctx.config.announce_ip {
            self.last_announce_ip = ctx.config.announce_ip;
            self.set_my_ip(ctx.ids, self.last_announce_ip);
        }
    }

    /// Applies the changes that CONFIG SET has made to this node's announced address and names.
    pub(crate) fn sync_announcements(&mut self, ctx: &mut BusCtx<'_>, old: &Config) {
        self.sync_announced_ip(ctx);
        later::sync_announced_names(self, ctx.config);
        later::apply_changed_settings(self, old, ctx.config);
        if announced_endpoint(old) != announced_endpoint(ctx.config) {
            self.apply_configured_ports(ctx);
        }
    }

    /// Updates a known sender's address if it has changed, like `nodeUpdateAddressIfNeeded` (§5.4).
    #[inline]
    pub(super) fn update_address(
        &mut self,
        ctx: &mut BusCtx<'_>,
        peer: PeerIx,
        end: &LinkEnd,
        packet: &Packet,
    ) {
        // A packet on the outbound link shows that the stored address works.
        if self.table.link(peer) == Some(end.id) {
            return;
        }
        let endpoint = Bus::sender_endpoint(ctx.ids, end, packet);
        if endpoint == ctx.ids.endpoint(self.table.endpoint(peer)) {
            return;
        }

        // Close the link to the old address. The next cron run connects to the new one.
        self.set_peer_endpoint(peer, ctx.ids.intern_endpoint(endpoint));
        self.close_link(ctx, peer);
        self.table.clear_flags(peer, Flags::NOADDR);
        self.todo.add(Todo::SAVE | Todo::UPDATE);
        let node = self.id_of(ctx.ids, peer);
        self.log(ctx, BusLine::NewAddress { node, at: endpoint });

        // Replication must move too if the peer is this node's master.
        if !self.is_master() && self.my_master() == Some(peer) {
            ctx.push_decision(Decision::UpdateMasterAddress(endpoint));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::lab::{Lab, endpoint, id, ip};

    #[test]
    fn announced_ports_replace_the_real_ones_1_2_1() {
        let config = Config { port: 7_000, ..Config::default() };
        let plain = Endpoint { ip: None, port: 7_000, cport: 17_000, pport: 0 };
        assert_eq!(announced_endpoint(&config), plain);
        let config = Config { announce_port: 9_000, announce_ip: Some(ip(5)), ..config };
        let announced = Endpoint { ip: Some(ip(5)), port: 9_000, ..plain };
        assert_eq!(announced_endpoint(&config), announced, "the bus port follows the real port");
        let config = Config { announce_bus_port: 9_999, ..config };
        assert_eq!(announced_endpoint(&config), Endpoint { cport: 9_999, ..announced });
    }

    #[test]
    fn headers_reflect_config_changes_immediately_1_2_2() {
        let mut lab = Lab::formed(2, 0, 3_000);
        lab.node(0).config.announce_port = 9_000;
        let ping = lab.message(0, MessageType::Ping);
        assert_eq!(lab.ids.endpoint(ping.endpoint).port, 9_000);
        assert!(
            lab.line(0, 0).contains(":7000@17000"),
            "the node's own listing entry should not change"
        );
    }

    #[test]
    fn ping_sets_own_ip_only_if_unknown_5_3_1() {
        let mut lab = Lab::alone(1);
        let end = LinkEnd {
            id: crate::effect::LinkId(1),
            peer: None,
            local_ip: ip(3),
            remote_ip: ip(4),
            remote_port: 40_000,
        };
        lab.on_bus(0, |bus, ctx| bus.learn_my_address(ctx, &end, MessageType::Ping));
        assert!(lab.logged(0, "IP address for this node updated to 10.0.0.4"));
        let elsewhere = LinkEnd { local_ip: ip(8), ..end };
        lab.on_bus(0, |bus, ctx| bus.learn_my_address(ctx, &elsewhere, MessageType::Ping));
        assert!(lab.line(0, 0).contains(" 10.0.0.4:"));
        lab.clear_records();
        lab.on_bus(0, |bus, ctx| bus.learn_my_address(ctx, &elsewhere, MessageType::Meet));
        assert!(lab.line(0, 0).contains(" 10.0.0.9:"), "MEET should always update the address");
        assert_eq!(lab.saves, [(0, false)]);
    }

    #[test]
    fn announced_ip_disables_detection_5_3_1() {
        let mut lab = Lab::alone(2);
        lab.node(1).config.announce_ip = Some(ip(9));
        lab.run(100);
        assert!(
            lab.line(1, 1).contains(" 10.0.0.10:7000@17000 "),
            "the first cron run should apply it (§7.1)"
        );
        lab.act(0, |node, ctx| node.bus.start_handshake(ctx, endpoint(1)));
        lab.run(100);
        assert!(lab.line(1, 1).contains(" 10.0.0.10:7000@17000 "));
        lab.node(1).config.announce_ip = None;
        lab.run(100);
        assert!(
            lab.line(1, 1).contains(" :7000@17000 "),
            "the address should be unknown again (§7.1)"
        );
    }

    #[test]
    fn ping_updates_peer_address_5_4() {
        let mut lab = Lab::formed(2, 0, 3_000);
        lab.run(300);
        lab.clear_records();
        let peer = lab.peer(0, 1);
        let link = lab.node(0).bus.table.link(peer);
        let mut ping = lab.message(1, MessageType::Ping);
        ping.endpoint = lab.ids.intern_endpoint(Endpoint { port: 9_000, ..endpoint(1) });
        lab.deliver(0, 1, &ping);
        assert!(link.is_some() && lab.node(0).bus.table.link(peer).is_none());
        assert!(lab.logged(0, &format!("Address updated for node {}, now 10.0.0.2:9000", id(1))));
        assert_eq!(lab.saves, [(0, false)]);
    }

    #[test]
    fn only_inbound_ping_updates_peer_address_5_4_5_6_2() {
        let mut lab = Lab::formed(2, 0, 3_000);
        lab.run(300);
        let mut packet = lab.message(1, MessageType::Meet);
        packet.endpoint = lab.ids.intern_endpoint(Endpoint { port: 9_000, ..endpoint(1) });
        lab.deliver(0, 1, &packet);
        packet.kind = MessageType::Pong;
        lab.deliver(0, 1, &packet);
        packet.kind = MessageType::Ping;
        lab.deliver_as_reply(0, 1, &packet);
        assert!(lab.line(0, 1).contains(" 10.0.0.2:7000@17000 "));
    }

    #[test]
    fn replication_follows_a_master_that_moved_5_4() {
        let mut lab = Lab::formed(1, 1, 3_000);
        lab.run(300);
        let mut ping = lab.message(0, MessageType::Ping);
        ping.endpoint = lab.ids.intern_endpoint(Endpoint { port: 9_000, ..endpoint(0) });
        lab.deliver(1, 0, &ping);
        assert_eq!(lab.node(1).replication.master.map(|master| master.port), Some(9_000));
    }
}
