//! A table of interned `(address, port)` pairs. For each pair, it records which node owns the port
//! and which process is listening on it.

use std::hash::BuildHasherDefault;
use std::net::IpAddr;

use indexmap::IndexSet;

use crate::network::NodeNo;
use crate::network::addresses::address_bits;
use crate::network::graph::SiteHasher;
use crate::network::message::LinkKind;
use sim_core::Time;

/// An index into `Ports`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct PortIx(pub(crate) u32);

/// The protocol served on a port.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum PortService {
    Clients,
    Bus,
}

impl PortService {
    /// Returns the service that a connection of this kind expects.
    pub(crate) const fn of(kind: LinkKind) -> PortService {
        match kind {
            LinkKind::Bus(_) => PortService::Bus,
            LinkKind::Client(_) | LinkKind::Call | LinkKind::Replication => PortService::Clients,
        }
    }
}

#[derive(Debug, Clone)]
pub(crate) struct Port {
    pub(crate) ip: IpAddr,
    pub(crate) number: u16,
    /// The node that owns this port, whether or not a process is listening.
    pub(crate) owner: Option<NodeNo>,
    listener: Option<PortListener>,
    /// True if no machine has this address any more, so that connections are not even refused.
    pub(crate) is_silent: bool,
}

/// The process listening on a port.
#[derive(Debug, Clone, Copy)]
pub(crate) struct PortListener {
    pub(crate) node: NodeNo,
    pub(crate) since: Time,
    service: PortService,
}

impl Port {
    /// Returns the port's owner if it answers connection attempts with RST.
    #[inline]
    pub(crate) fn refusing_node(&self) -> Option<NodeNo> {
        if self.listener.is_some() || self.is_silent { None } else { self.owner }
    }

    /// Returns the port's listener if it accepts this kind of connection.
    #[inline]
    pub(crate) fn listener(&self, kind: LinkKind) -> Option<PortListener> {
        self.listener.filter(|listener| listener.service == PortService::of(kind))
    }
}

/// All ports that belong to a node or have been the destination of a connection.
#[derive(Debug, Clone, Default)]
pub(crate) struct Ports {
    all: Vec<Port>,
    /// The lookup index for `all`. Addresses are stored as integers because they are faster to
    /// compare.
    indices: IndexSet<(u128, u16), BuildHasherDefault<SiteHasher>>,
    /// A direct-mapped cache of lookups, because nodes retry the ports of dead peers repeatedly. Its
    /// length is zero or a power of two.
    cache: Vec<PortIx>,
}

impl Ports {
    /// Interns an address and port and returns the index.
    #[inline(always)]
    pub(crate) fn index(&mut self, ip: IpAddr, port: u16) -> PortIx {
        if let Some(&cached) = self.cache.get(self.cache_slot(ip, port))
            && self.get(cached).number == port
            && self.get(cached).ip == ip
        {
            return cached;
        }
        self.find(ip, port)
    }

    /// Nodes usually have consecutive addresses or ports, whose sums do not collide.
    #[inline(always)]
    fn cache_slot(&self, ip: IpAddr, port: u16) -> usize {
        (address_bits(ip) as usize).wrapping_add(port.into()) & self.cache.len().wrapping_sub(1)
    }

    /// The slow path of `index`.
    #[inline(never)]
    fn find(&mut self, ip: IpAddr, port: u16) -> PortIx {
        let (position, is_new) = self.indices.insert_full((address_bits(ip), port));
        let index = PortIx(position as u32);
        if is_new {
            self.all.push(Port { ip, number: port, owner: None, listener: None, is_silent: false });
            self.cache.resize(self.all.len().next_power_of_two(), index);
        }

        let slot = self.cache_slot(ip, port);
        self.cache[slot] = index;
        index
    }

    #[inline]
    pub(crate) fn get(&self, index: PortIx) -> &Port {
        &self.all[index.0 as usize]
    }

    fn port_mut(&mut self, ip: IpAddr, port: u16) -> &mut Port {
        let number = self.index(ip, port);
        &mut self.all[number.0 as usize]
    }

    /// Assigns a port to a node unless it already has an owner.
    pub(crate) fn claim(&mut self, ip: IpAddr, port: u16, node: NodeNo) {
        self.port_mut(ip, port).owner.get_or_insert(node);
    }

    /// Returns the node that owns a port.
    pub(crate) fn owner(&self, ip: IpAddr, port: u16) -> Option<NodeNo> {
        self.all[self.indices.get_index_of(&(address_bits(ip), port))?].owner
    }

    /// Returns true if no machine has this address any more.
    pub(crate) fn is_silent(&self, ip: IpAddr, port: u16) -> bool {
        let index = self.indices.get_index_of(&(address_bits(ip), port));
        index.is_some_and(|index| self.all[index].is_silent)
    }

    /// Returns true if the port routes to `node`.
    pub(crate) fn belongs_to(&mut self, ip: IpAddr, port: u16, node: NodeNo) -> bool {
        self.port_mut(ip, port).owner == Some(node)
    }

    /// Routes the given ports to `node` and releases all of its other ports.
    pub(crate) fn move_to(&mut self, ip: IpAddr, ports: [u16; 2], node: NodeNo) {
        for port in &mut self.all {
            if port.owner == Some(node) {
                port.owner = None;
            }
        }

        for number in ports {
            let port = self.port_mut(ip, number);
            port.owner = Some(node);
            port.is_silent = false;
        }
    }

    /// Makes a node's ports drop connection attempts until they get a new owner.
    pub(crate) fn silence(&mut self, node: NodeNo) {
        for port in &mut self.all {
            if port.owner == Some(node) {
                port.is_silent = true;
            }
        }
    }

    /// Registers a node as the listener on a port.
    pub(crate) fn listen(
        &mut self,
        now: Time,
        ip: IpAddr,
        port: u16,
        node: NodeNo,
        service: PortService,
    ) {
        self.port_mut(ip, port).listener = Some(PortListener { node, since: now, service });
    }

    /// Removes the listener on a port.
    pub(crate) fn close(&mut self, ip: IpAddr, port: u16) {
        self.port_mut(ip, port).listener = None;
    }

    /// Removes all of a node's listeners.
    pub(crate) fn stop_listening(&mut self, node: NodeNo) {
        for port in &mut self.all {
            port.listener.take_if(|listener| listener.node == node);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::network::ClientNo;
    use sim_node::PeerIx;

    const ADDR_A: IpAddr = IpAddr::V4(std::net::Ipv4Addr::new(10, 0, 0, 1));
    const ADDR_B: IpAddr = IpAddr::V6(std::net::Ipv6Addr::LOCALHOST);
    const A: NodeNo = NodeNo(0);
    const B: NodeNo = NodeNo(1);

    #[test]
    fn interning_is_stable() {
        let mut ports = Ports::default();
        let dialled = [(ADDR_A, 1), (ADDR_A, 2), (ADDR_B, 1), (ADDR_A, 1)];
        let numbers = dialled.map(|(ip, port)| ports.index(ip, port));
        assert_eq!(numbers, [0, 1, 2, 0].map(PortIx));
        let back = numbers.map(|number| (ports.get(number).ip, ports.get(number).number));
        assert_eq!(back, dialled);
    }

    #[test]
    fn listener_must_match_service() {
        let mut ports = Ports::default();
        ports.listen(Time(5), ADDR_A, 1, A, PortService::Bus);
        let port = ports.index(ADDR_A, 1);
        let listener = |ports: &Ports, kind| {
            ports.get(port).listener(kind).map(|listener| (listener.node, listener.since))
        };
        assert_eq!(listener(&ports, LinkKind::Bus(PeerIx(3))), Some((A, Time(5))));
        assert_eq!(listener(&ports, LinkKind::Client(ClientNo(0))), None);
        ports.stop_listening(B);
        assert_eq!(listener(&ports, LinkKind::Bus(PeerIx(3))), Some((A, Time(5))));
        ports.stop_listening(A);
        assert_eq!(listener(&ports, LinkKind::Bus(PeerIx(3))), None);
    }

    #[test]
    fn first_claim_wins_until_moved() {
        let mut ports = Ports::default();
        ports.claim(ADDR_A, 1, A);
        ports.claim(ADDR_A, 1, B);
        assert!(ports.belongs_to(ADDR_A, 1, A));
        ports.move_to(ADDR_B, [1, 2], A);
        assert!(!ports.belongs_to(ADDR_A, 1, A) && ports.belongs_to(ADDR_B, 2, A));
        ports.move_to(ADDR_B, [1, 2], B);
        assert!(!ports.belongs_to(ADDR_B, 1, A) && ports.belongs_to(ADDR_B, 1, B));
    }
}
