//! The simulated network as external clients find it.

use std::net::SocketAddr;

use crate::session::LiveSession;
use sim_engine::{NodeNo, Site, TcpReachability};

impl LiveSession<'_> {
    /// Returns a node's current address, which steps may have changed.
    #[must_use]
    pub fn address(&self, node: NodeNo) -> SocketAddr {
        self.simulation().world.address(node)
    }

    /// Returns true if a node has left this address and connection attempts time out there.
    #[must_use]
    pub fn is_vacated(&self, address: SocketAddr) -> bool {
        self.simulation().world.is_vacated(address)
    }

    /// Returns true if a node's machine is powered on and is not partitioned from the clients.
    #[must_use]
    pub fn is_reachable(&self, node: NodeNo) -> bool {
        let world = &self.simulation().world;
        let is_cut = |from, to| world.graph().between(from, to).is_closed();
        let is_cut_off =
            is_cut(Site::Clients, Site::Node(node)) || is_cut(Site::Node(node), Site::Clients);
        world.has_power(node) && !is_cut_off
    }

    /// Returns what happens to the segments that a client sends, or `None` if it has no connection.
    #[must_use]
    pub fn tcp_reach(&self, client: u32) -> Option<TcpReachability> {
        let simulation = self.simulation();
        simulation.external.reachability(&simulation.world, client)
    }

    /// Returns true if a path from or to the clients has a delay.
    #[must_use]
    pub fn has_client_delay(&self) -> bool {
        self.simulation()
            .world
            .graph()
            .impaired()
            .any(|(from, to, path)| path.delay.high.0 > 0 && [from, to].contains(&Site::Clients))
    }
}
