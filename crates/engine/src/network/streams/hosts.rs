//! Power failures and address changes of the machines that nodes run on.

use std::net::SocketAddr;

use crate::network::connection::EndState;
use crate::network::streams::{QueuedEvent, Streams};
use crate::network::{NodeNo, Retransmission, Site};
use sim_core::{Endpoint, Time};
use sim_node::LinkId;

pub(super) fn bus_port(address: SocketAddr) -> u16 {
    address.port().saturating_add(Endpoint::BUS_PORT_OFFSET)
}

impl Streams {
    /// Drops a machine's connections and unsent data without notifying its peers. The caller must
    /// still close the ends that it holds.
    pub fn power_off(&mut self, node: NodeNo) {
        for link in (0..self.flows.len() as u32).map(LinkId) {
            let connection = self.network.connection(link);
            // A closed socket may still be retransmitting.
            let is_live = self.state(link).is_in_use() || !connection.held(link).is_empty();
            if is_live && self.site(link) == Some(Site::Node(node)) {
                self.drop_silently(link);
            }
        }
        self.network.power_off(node);
    }

    /// Restores power. Peers get a reset when they next send on an old connection.
    pub fn power_on(&mut self, now: Time, node: NodeNo) {
        for Retransmission { link, at, since } in self.network.power_on(now, node) {
            self.schedule(at, link, QueuedEvent::Resend(since));
        }
    }

    #[must_use]
    pub fn has_power(&self, node: NodeNo) -> bool {
        self.network.has_power(node)
    }

    /// Routes a client address and its bus port to a node, in place of any previous owner.
    pub fn assign(&mut self, node: NodeNo, address: SocketAddr) {
        let ip = address.ip();
        let port = address.port();
        self.nodes[node.index()] = address;
        self.network.set_address(node, ip);

        let ports = self.network.ports_mut();
        if !ports.belongs_to(ip, port, node) {
            self.network.move_ports(ip, [port, bus_port(address)], node);
        }
    }

    /// Drops one end of a connection without notifying the peer.
    pub(super) fn drop_silently(&mut self, link: LinkId) {
        if self.state(link) == EndState::Connecting {
            self.forget_end(link.other());
        }
        self.network.connection_mut(link).end_mut(link).state = EndState::PoweredOff;
        self.drop_held(link);
    }
}
