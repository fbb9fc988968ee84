//! The client transport, which lets the same client code run against simulated and real servers.

use std::net::SocketAddr;
use std::sync::Arc;

use crate::network::{ClientNo, NodeNo, Site};
use crate::world::{ClientEvent, ClientOwner, WorkloadClient, World};
use sim_core::{Args, EventId, Time};

/// Provides a clock and non-blocking client connections.
pub trait Transport {
    /// Returns the current time.
    fn now(&self) -> Time;

    /// Returns the address at which clients reach a node.
    fn address(&self, node: NodeNo) -> SocketAddr;

    /// Opens a connection whose events are queued for [`Transport::take`].
    fn connect(&mut self, to: SocketAddr) -> ClientNo;

    /// Opens a connection whose events are delivered to a workload client.
    fn connect_for(&mut self, owner: WorkloadClient, from: Site, to: SocketAddr) -> ClientNo;

    /// Sends a command. The connection need not be established yet.
    fn send(&mut self, client: ClientNo, command: Arc<Args>);

    /// Returns the next queued event of a connection.
    fn take(&mut self, client: ClientNo) -> Option<ClientEvent>;

    /// Closes a connection.
    fn close(&mut self, client: ClientNo);

    /// Returns the event recorded as the cause of a client's next action. See [`World::current_cause`].
    fn current_cause(&self) -> EventId {
        EventId::EXTERNAL
    }

    /// Sets the event recorded as the cause of a client's next action.
    fn set_cause(&mut self, _event: EventId) {}

    /// Returns the simulated world, or `None` if the servers are real.
    fn world(&self) -> Option<&World> {
        None
    }
}

impl Transport for World {
    fn now(&self) -> Time {
        World::now(self)
    }

    fn address(&self, node: NodeNo) -> SocketAddr {
        World::address(self, node)
    }

    fn connect(&mut self, to: SocketAddr) -> ClientNo {
        self.client_connect(to.ip(), to.port())
    }

    fn connect_for(&mut self, owner: WorkloadClient, from: Site, to: SocketAddr) -> ClientNo {
        self.client_connect_from(from, to, ClientOwner::Workload(owner))
    }

    fn send(&mut self, client: ClientNo, command: Arc<Args>) {
        self.client_send(client, command);
    }

    fn take(&mut self, client: ClientNo) -> Option<ClientEvent> {
        self.take_client_event(client)
    }

    fn close(&mut self, client: ClientNo) {
        self.client_close(client);
    }

    fn current_cause(&self) -> EventId {
        World::current_cause(self)
    }

    fn set_cause(&mut self, event: EventId) {
        World::set_cause(self, event);
    }

    fn world(&self) -> Option<&World> {
        Some(self)
    }
}
