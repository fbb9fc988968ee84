//! Where nodes are, and what happens when one gets another address.

use std::net::{IpAddr, SocketAddr};

use crate::network::NodeNo;
use crate::world::{Fault, FaultError, Program, World};
use sim_store::id::Endpoint;

impl<P: Program> World<P> {
    /// Gives another address to a node that does not run. The node that had the address before has it no more.
    ///
    /// # Errors
    /// If it runs, or a node that runs has the address.
    pub fn move_node(&mut self, node: NodeNo, ip: IpAddr, port: u16) -> Result<(), FaultError> {
        self.check_node(node)?;
        if self.machines[node.index()].running.is_some() {
            return Err(FaultError::AlreadyRunning);
        }
        self.check_address(node, SocketAddr::new(ip, port))?;
        self.interfere(&Fault::Move(node, SocketAddr::new(ip, port)));
        let setup = &mut self.machines[node.index()].setup;
        setup.ip = ip;
        setup.config.port = port;
        setup.config.edit("port", &port.to_string());
        self.claim_address(node);
        Ok(())
    }

    /// What is sent to a node's address comes to this node from now on. Another node may have had the
    /// address meanwhile.
    pub(super) fn claim_address(&mut self, node: NodeNo) {
        let address = self.address(node);
        let (ip, port) = (address.ip(), address.port());
        self.network.set_address(node, ip);
        let ports = self.network.ports_mut();
        if !ports.belongs_to(ip, port, node) {
            let bus_port = port.saturating_add(Endpoint::BUS_PORT_OFFSET);
            ports.move_to(ip, [port, bus_port], node);
        }
    }

    /// Where a node is: the address and the port for clients.
    #[must_use]
    pub fn address(&self, node: NodeNo) -> SocketAddr {
        let setup = &self.machines[node.index()].setup;
        SocketAddr::new(setup.ip, setup.config.port)
    }

    /// Makes sure that no other node that runs has an address.
    ///
    /// # Errors
    /// If one has.
    pub fn check_address(&self, node: NodeNo, address: SocketAddr) -> Result<(), FaultError> {
        // A node that runs gets what is sent to its address.
        let owner = self.network.ports().owner(address.ip(), address.port());
        let runs = |other: NodeNo| self.machines[other.index()].running.is_some();
        match owner.is_some_and(|other| other != node && runs(other)) {
            true => Err(FaultError::AddressInUse),
            false => Ok(()),
        }
    }
}
