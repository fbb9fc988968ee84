//! The addresses that clients have heard of.
//!
//! Clients know addresses, not nodes: a redirection names one, and a connection leads to whatever listens
//! there. The nodes of the cluster are known to them by name, too, as those of a client that is configured
//! with host names: such a name leads to the present address of its node.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use crate::network::NodeNo;
use crate::workload::transport::Transport;
use crate::world::World;
use sim_node::Node;
use sim_store::resp::Reply;

/// An address, by the number that it has among [`PlaceBook`].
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
    /// The node that was last found there.
    node: Option<NodeNo>,
}

/// All addresses that any client of a workload has heard of.
#[derive(Debug)]
pub(crate) struct PlaceBook {
    known: Vec<KnownPlace>,
    numbers: BTreeMap<SocketAddr, PlaceNo>,
    /// The nodes of the cluster. Plain servers are none.
    members: Vec<NodeNo>,
}

impl PlaceBook {
    /// `addresses` are those of all nodes of the run when it begins.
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

    /// The number of an address.
    pub(crate) fn at(&mut self, address: SocketAddr) -> PlaceNo {
        let PlaceBook { known, numbers, .. } = self;
        *numbers.entry(address).or_insert_with(|| {
            known.push(KnownPlace { address, node: None });
            PlaceNo(known.len() as u32 - 1)
        })
    }

    /// Where a node is to be found now.
    pub(crate) fn of(&mut self, net: &impl Transport, node: NodeNo) -> PlaceNo {
        self.at(net.address(node))
    }

    /// The place that a host and a port name. Without a host, it is that of the server that names them.
    pub(crate) fn named(&mut self, host: &str, port: u16, by: PlaceNo) -> Option<PlaceNo> {
        let ip = if host.is_empty() { self.address(by).ip() } else { host.parse().ok()? };
        Some(self.at(SocketAddr::new(ip, port)))
    }

    /// The place that a server names in a reply.
    pub(crate) fn told(&mut self, host: &Reply, port: &Reply, by: PlaceNo) -> Option<PlaceNo> {
        let Reply::Int(port) = port else { return None };
        self.named(host.text()?, u16::try_from(*port).ok()?, by)
    }

    /// The node that runs at a place, or was the last to do so.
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

/// Whether a node could tell clients where slots are.
pub(crate) fn knows_slots(node: &Node) -> bool {
    let has_slots = || node.cluster().is_some_and(|bus| bus.slots.runs().next().is_some());
    !node.is_loading() && has_slots()
}
