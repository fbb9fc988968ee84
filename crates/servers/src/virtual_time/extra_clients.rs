//! Clients that are not part of the scenario, and work alike on real and simulated nodes.

use std::net::SocketAddr;

use sim_core::Time;
use sim_engine::{ClientNo, Paths, Site, Transport, World};

/// A callback that acts for the clients, and returns the later time at which to call it again.
pub(crate) type ExtraClients<'a> = &'a mut dyn FnMut(&mut dyn ClientNetwork) -> Time;

/// A transport whose clients can be anywhere in the network.
pub trait ClientNetwork: Transport {
    /// Like [`Transport::connect`], for a client at `from`.
    fn connect_from(&mut self, from: Site, to: SocketAddr) -> ClientNo;

    fn current_paths(&self) -> Paths;
}

impl ClientNetwork for World {
    fn connect_from(&mut self, from: Site, to: SocketAddr) -> ClientNo {
        self.client_connect_at(from, to.ip(), to.port())
    }

    fn current_paths(&self) -> Paths {
        self.graph().clone()
    }
}
