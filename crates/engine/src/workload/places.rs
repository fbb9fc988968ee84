//! The server addresses known to a workload's clients.
//!
//! Clients track addresses rather than nodes, so a connection reaches whichever node currently
//! listens there. They can also resolve any cluster member to its current address, like a client
//! configured with host names.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use crate::network::NodeNo;
use crate::workload::transport::Transport;
use crate::world::World;
use sim_node::Node;
use sim_store::resp::Reply;

/// An index into [`PlaceBook`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct PlaceNo(pub(crate) u32);

impl PlaceNo {
    pub(crate) fn index(self) -> usize {
        self.0 as usize
    }
}

#[derive(Debug)]
struct KnownPlace {
    address: SocketAddr,
    /// The node last seen at this address.
    node: Option<NodeNo>,
}

/// The interned server addresses of a workload.
#[derive(Debug)]
pub(crate) struct PlaceBook {
    known: Vec<KnownPlace>,
    numbers: BTreeMap<SocketAddr, PlaceNo>,
    /// The cluster members, excluding standalone servers.
    members: Vec<NodeNo>,
}

impl PlaceBook {
    /// Creates the table from the initial address of every node.
    pub(crate) fn new(addresses: &[SocketAddr], members: &[NodeNo]) -> PlaceBook {
        let mut places =
            PlaceBook { known: Vec::new(), numbers: BTreeMap::new(), members: members.to_vec() };
        for &member in members {
            let place = places.at(addresses[member.index()]);
            places.known[place.index()].node = Some(member);
        }
        places
    }

    pub(crate) fn members(&self) -> &[NodeNo] {
        &self.members
    }

    pub(crate) fn address(&self, place: PlaceNo) -> SocketAddr {
        self.known[place.index()].address
    }

    /// Interns an address and returns its index.
    pub(crate) fn at(&mut self, address: SocketAddr) -> PlaceNo {
        let PlaceBook { known, numbers, .. } = self;
        *numbers.entry(address).or_insert_with(|| {
            known.push(KnownPlace { address, node: None });
            PlaceNo(known.len() as u32 - 1)
        })
    }

    /// Returns the endpoint at which a node can currently be reached.
    pub(crate) fn of(&mut self, net: &impl Transport, node: NodeNo) -> PlaceNo {
        self.at(net.address(node))
    }

    /// Interns a host and port from a redirection. An empty host means the host of the replying
    /// server.
    pub(crate) fn named(&mut self, host: &str, port: u16, by: PlaceNo) -> Option<PlaceNo> {
        let ip = if host.is_empty() { self.address(by).ip() } else { host.parse().ok()? };
        Some(self.at(SocketAddr::new(ip, port)))
    }

    /// Interns a host and port from a `CLUSTER SLOTS` reply.
    pub(crate) fn told(&mut self, host: &Reply, port: &Reply, by: PlaceNo) -> Option<PlaceNo> {
        let Reply::Int(port) = port else { return None };
        self.named(host.text()?, u16::try_from(*port).ok()?, by)
    }

    /// Returns the node running at an endpoint, or the last one that did.
    #[inline]
    pub(crate) fn node_at(&mut self, world: &World, place: PlaceNo) -> Option<NodeNo> {
        let KnownPlace { address, node } = &mut self.known[place.index()];
        let has_it = |node: &NodeNo| world.address(*node) == *address;
        let is_there = |node: &NodeNo| has_it(node) && world.node(*node).is_some();
        if !node.as_ref().is_some_and(is_there) {
            let members = || self.members.iter().copied();
            let found = members().find(is_there).or(*node);
            *node = found.or_else(|| members().find(has_it));
        }
        *node
    }
}

/// Returns true if a node can serve a non-empty `CLUSTER SLOTS` reply.
pub(crate) fn knows_slots(node: &Node) -> bool {
    let has_slots = || node.cluster().is_some_and(|bus| bus.slots.runs().next().is_some());
    !node.is_loading() && has_slots()
}
