//! Node addresses and address changes.

use std::net::{IpAddr, SocketAddr};

use crate::network::NodeNo;
use crate::world::{Fault, FaultError, Program, World};

impl<P: Program> World<P> {
    /// Changes the address of a stopped node. If another node previously had the address, this node
    /// takes it over.
    ///
    /// # Errors
    /// Returns an error if the node is running or a running node has that address.
    pub(crate) fn move_node(
        &mut self,
        node: NodeNo,
        ip: IpAddr,
        port: u16,
    ) -> Result<(), FaultError> {
        self.check_node(node)?;
        if self.machines[node.index()].running.is_some() {
            return Err(FaultError::AlreadyRunning);
        }
        let address = SocketAddr::new(ip, port);
        self.check_address(node, address)?;

        self.begin_fault(&Fault::Move(node, address));
        let setup = &mut self.machines[node.index()].setup;
        setup.ip = ip;
        setup.config.port = port;
        setup.config.edit("port", &port.to_string());
        self.claim_address(node);
        Ok(())
    }

    /// Routes traffic for a node's address to that node. Another node may have taken over the
    /// address while this node was down.
    pub(super) fn claim_address(&mut self, node: NodeNo) {
        self.materialise_all();
        let setup = &self.machines[node.index()].setup;
        self.network.set_address(node, setup.ip);
        if !self.network.ports_mut().belongs_to(setup.ip, setup.config.port, node) {
            self.network.move_ports(setup.ip, [setup.config.port, setup.bus_port()], node);
        }
    }

    /// Returns a node's IP address and client port.
    #[must_use]
    pub fn address(&self, node: NodeNo) -> SocketAddr {
        let setup = &self.machines[node.index()].setup;
        SocketAddr::new(setup.ip, setup.config.port)
    }

    /// Returns true if a powered-off machine has left this address, as a deleted pod does, so that
    /// connection attempts time out.
    #[must_use]
    pub fn is_vacated(&self, address: SocketAddr) -> bool {
        self.network.ports().is_silent(address.ip(), address.port())
    }

    /// Checks that no other running node is using the address.
    ///
    /// # Errors
    /// Returns an error if the address is in use.
    pub(crate) fn check_address(
        &self,
        node: NodeNo,
        address: SocketAddr,
    ) -> Result<(), FaultError> {
        // A running node always owns its address, so checking the owner is enough.
        if let Some(owner) = self.network.ports().owner(address.ip(), address.port())
            && owner != node
            && self.machines[owner.index()].running.is_some()
        {
            return Err(FaultError::AddressInUse);
        }
        Ok(())
    }
}
