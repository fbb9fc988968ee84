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
use sim_core::Reply;
use sim_node::Node;

/// An index into [`EndpointTable`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct EndpointNo(pub(crate) u32);

impl EndpointNo {
    pub(crate) fn index(self) -> usize {
        self.0 as usize
    }
}

#[derive(Debug, Clone)]
struct KnownEndpoint {
    address: SocketAddr,
    /// The node last seen at this address.
    node: Option<NodeNo>,
}

/// The interned server addresses of a workload.
#[derive(Debug, Clone)]
pub(crate) struct EndpointTable {
    known: Vec<KnownEndpoint>,
    indices: BTreeMap<SocketAddr, EndpointNo>,
    /// The cluster members, excluding standalone servers.
    members: Vec<NodeNo>,
}

impl EndpointTable {
    /// Creates the table from the initial address of every node.
    pub(crate) fn new(addresses: &[SocketAddr], members: &[NodeNo]) -> EndpointTable {
        let mut endpoints = EndpointTable {
            known: Vec::new(),
            indices: BTreeMap::new(),
            members: members.to_vec(),
        };
        for &member in members {
            let endpoint = endpoints.intern(addresses[member.index()]);
            endpoints.known[endpoint.index()].node = Some(member);
        }
        endpoints
    }

    pub(crate) fn members(&self) -> &[NodeNo] {
        &self.members
    }

    pub(crate) fn address(&self, endpoint: EndpointNo) -> SocketAddr {
        self.known[endpoint.index()].address
    }

    /// Interns an address and returns its index.
    pub(crate) fn intern(&mut self, address: SocketAddr) -> EndpointNo {
        let EndpointTable { known, indices, .. } = self;
        *indices.entry(address).or_insert_with(|| {
            known.push(KnownEndpoint { address, node: None });
            EndpointNo(known.len() as u32 - 1)
        })
    }

    /// Returns the endpoint at which a node can currently be reached.
    pub(crate) fn of_node(&mut self, net: &impl Transport, node: NodeNo) -> EndpointNo {
        self.intern(net.address(node))
    }

    /// Interns a host and port from a redirection. An empty host means the host of the replying
    /// server.
    pub(crate) fn resolve(&mut self, host: &str, port: u16, by: EndpointNo) -> Option<EndpointNo> {
        let ip = if host.is_empty() { self.address(by).ip() } else { host.parse().ok()? };
        Some(self.intern(SocketAddr::new(ip, port)))
    }

    /// Interns a host and port from a `CLUSTER SLOTS` reply.
    pub(crate) fn resolve_reply(
        &mut self,
        host: &Reply,
        port: &Reply,
        by: EndpointNo,
    ) -> Option<EndpointNo> {
        let Reply::Int(port) = port else { return None };
        self.resolve(host.text()?, u16::try_from(*port).ok()?, by)
    }

    /// Returns the real server that has an endpoint's address, or else the one that last had it.
    pub(crate) fn member_at(&mut self, net: &impl Transport, endpoint: EndpointNo) -> NodeNo {
        let known = &mut self.known[endpoint.index()];
        let current = self.members.iter().find(|&&member| net.address(member) == known.address);
        if let Some(&member) = current {
            known.node = Some(member);
        }
        known.node.unwrap_or(self.members[0])
    }

    /// Returns the node that is running at an endpoint. If there is none, returns the node that
    /// last ran there.
    #[inline]
    pub(crate) fn node_at(&mut self, world: &World, endpoint: EndpointNo) -> Option<NodeNo> {
        let known = &mut self.known[endpoint.index()];
        if known.node.is_some_and(|node| is_running_at(world, node, known.address)) {
            return known.node;
        }

        let mut members = self.members.iter().copied();
        let running = members.clone().find(|&node| is_running_at(world, node, known.address));
        if running.is_some() {
            known.node = running;
        } else if known.node.is_none() {
            known.node = members.find(|&node| world.address(node) == known.address);
        }
        known.node
    }
}

#[inline]
fn is_running_at(world: &World, node: NodeNo, address: SocketAddr) -> bool {
    world.address(node) == address && world.node(node).is_some()
}

/// Returns true if a node can serve a non-empty `CLUSTER SLOTS` reply.
pub(crate) fn knows_slots(node: &Node) -> bool {
    !node.is_loading() && node.cluster().is_some_and(|bus| bus.slots.ranges().next().is_some())
}
