//! The clock and the connections of redis-cli processes.

use std::net::SocketAddr;

use crate::network::{ClientNo, NodeNo, ProbeOutcome, Site};
use crate::redis_cli::DebugAccess;
use crate::world::{CliId, ClientOwner, Program, World};
use sim_core::{Args, EventId, Release, Time, Version, Wall};

/// Connects [`CliProcesses`](super::CliProcesses) to simulated nodes, or to real servers on virtual time. The
/// caller passes the events of these connections to [`CliProcesses::deliver`](super::CliProcesses::deliver).
pub trait CliTransport {
    fn now(&self) -> Time;
    fn wall(&self) -> Wall;
    /// Returns the release of the server at an address, falling back to the first node.
    fn release_at(&self, address: Option<SocketAddr>) -> Release;
    /// Returns the highest number of databases that a node has in cluster mode.
    fn cluster_databases(&self) -> u32 {
        1
    }
    /// Returns false if the configuration of the server at an address refuses DEBUG.
    fn allows_debug(&self, _address: SocketAddr) -> bool {
        true
    }

    fn connect(&mut self, tool: CliId, from: Site, to: SocketAddr) -> ClientNo;
    fn send(&mut self, client: ClientNo, command: Args);
    /// Returns the outcome of a TCP keepalive probe.
    fn probe(&self, client: ClientNo) -> ProbeOutcome;
    fn close(&mut self, client: ClientNo);
    /// Drops a connection whose keepalive has failed.
    fn abort(&mut self, client: ClientNo);

    /// Returns the event recorded as the cause of a client's next action. See [`World::current_cause`].
    fn current_cause(&self) -> EventId {
        EventId::EXTERNAL
    }
    /// Sets the event recorded as the cause of a client's next action.
    fn set_cause(&mut self, _event: EventId) {}
}

impl<P: Program> CliTransport for World<P> {
    fn now(&self) -> Time {
        World::now(self)
    }

    fn wall(&self) -> Wall {
        World::wall(self)
    }

    fn release_at(&self, address: Option<SocketAddr>) -> Release {
        let mut nodes = (0..self.node_count() as u32).map(NodeNo);
        let node = nodes.find(|node| address == Some(self.address(*node))).unwrap_or(NodeNo(0));
        self.node_setup(node).map_or(Version::default(), |setup| setup.config.version).release()
    }

    fn cluster_databases(&self) -> u32 {
        let setups = (0..self.node_count() as u32).filter_map(|node| self.node_setup(NodeNo(node)));
        let counts = setups.filter_map(|setup| setup.config.untyped.get("cluster-databases"));
        counts.filter_map(|count| count.parse().ok()).max().unwrap_or(1)
    }

    fn allows_debug(&self, address: SocketAddr) -> bool {
        let mut nodes = (0..self.node_count() as u32).map(NodeNo);
        let node = nodes.find(|node| address == self.address(*node));
        let Some(setup) = node.and_then(|node| self.node_setup(node)) else { return true };
        DebugAccess::of(&setup.config).allows(setup.config.version.release(), address)
    }

    fn connect(&mut self, tool: CliId, from: Site, to: SocketAddr) -> ClientNo {
        self.client_connect_from(from, to, ClientOwner::Cli(tool))
    }

    fn send(&mut self, client: ClientNo, command: Args) {
        self.client_send(client, command);
    }

    fn probe(&self, client: ClientNo) -> ProbeOutcome {
        self.client_probe(client)
    }

    fn close(&mut self, client: ClientNo) {
        self.client_close(client);
    }

    fn abort(&mut self, client: ClientNo) {
        self.client_abort(client);
    }

    fn current_cause(&self) -> EventId {
        World::current_cause(self)
    }

    fn set_cause(&mut self, event: EventId) {
        World::set_cause(self, event);
    }
}
