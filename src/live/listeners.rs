//! The client ports of the virtual nodes, which follow the nodes' states and addresses.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};

use mio::net::TcpListener;
use mio::{Registry, Token};

use crate::live::LiveSession;
use crate::live::ports::{PortState, RealPort, bound_socket};
use crate::live::server::ServerError;
use sim_engine::{NodeNo, ProcessStatus};

/// The address that a node announces, and how it responds to connection attempts.
type NodePortState = (SocketAddr, PortState);

#[derive(Debug)]
pub(super) struct NodeListeners {
    /// The address that all nodes listen on, instead of their own.
    bind: Option<IpAddr>,
    /// The ports by listening address, each with the address that its node announces.
    ports: BTreeMap<SocketAddr, (SocketAddr, RealPort)>,
    /// The state of the virtual nodes at the last update.
    nodes: Vec<NodePortState>,
    /// All addresses that virtual nodes have had.
    used: BTreeSet<SocketAddr>,
}

impl NodeListeners {
    /// Checks the addresses of a session's nodes. No port is opened before the first update.
    pub(super) fn new(
        bind: Option<IpAddr>,
        session: &LiveSession<'_>,
    ) -> Result<NodeListeners, ServerError> {
        let listeners = NodeListeners {
            bind,
            ports: BTreeMap::new(),
            nodes: Vec::new(),
            used: BTreeSet::new(),
        };
        let mut taken = BTreeSet::new();
        for address in session.plan().roster.all().map(|node| session.address(node)) {
            listeners.check_address(address)?;
            if bind.is_some() && !taken.insert(address.port()) {
                return Err(ServerError::DuplicateAddress(address.port()));
            }
        }
        Ok(listeners)
    }

    /// Returns the address to listen on for a node that announces `address`.
    pub(super) fn listening_address(&self, address: SocketAddr) -> SocketAddr {
        SocketAddr::new(self.bind.unwrap_or(address.ip()), address.port())
    }

    fn check_address(&self, address: SocketAddr) -> Result<(), ServerError> {
        match self.bind {
            _ if address.ip().is_loopback() => Ok(()),
            None => Err(ServerError::Exposed(address)),
            // Clients follow redirections to the announced address, so it must belong to this
            // machine.
            Some(_) if bound_socket((address.ip(), 0).into()).is_ok() => Ok(()),
            Some(_) => Err(ServerError::NonLocalAddress(address)),
        }
    }

    /// Checks that clients could reach `node` after it has moved to `to`.
    pub(super) fn check_move(
        &self,
        session: &LiveSession<'_>,
        node: NodeNo,
        to: SocketAddr,
    ) -> Result<(), String> {
        let from = session.address(node);
        let listening = self.listening_address(to);

        if self.check_address(to).is_err() {
            return Err("use a loopback address, such as 127.0.0.9".to_owned());
        }
        if to.ip().is_loopback() && !from.ip().is_loopback() {
            return Err("clients on other machines cannot reach a loopback address".to_owned());
        }
        let listens_on_new_ip = listening.ip() == to.ip() || listening.ip().is_unspecified();
        if to.ip() != from.ip() && !listens_on_new_ip {
            return Err(format!("`--bind` limits the nodes to {}", listening.ip()));
        }

        // With `--bind`, different cluster addresses can map to the same listening address.
        let others = session.plan().roster.all().filter(|&other| other != node);
        let mut addresses = others.map(|other| session.address(other));
        if addresses.any(|other| other != to && self.listening_address(other) == listening) {
            return Err("with `--bind`, each node needs its own port".to_owned());
        }

        // Unless the port is already ours, test that it can be bound.
        if self.ports.contains_key(&listening) {
            return Ok(());
        }
        bound_socket(listening).map(drop).map_err(|error| error.to_string())
    }

    /// Opens, closes and silences ports to match the virtual nodes. Returns true if a node has
    /// changed. New ports take their tokens from `next_token`.
    pub(super) fn update(
        &mut self,
        session: &LiveSession<'_>,
        registry: &Registry,
        next_token: &mut usize,
    ) -> Result<bool, ServerError> {
        if node_states(session).eq(self.nodes.iter().copied()) {
            return Ok(false);
        }
        self.nodes = node_states(session).collect();
        self.used.extend(self.nodes.iter().map(|(address, _)| *address));

        // Ports are keyed by their listening address, which may differ from the announced one.
        // Dropping a port closes it.
        let wanted = self.wanted_ports(session);
        self.ports.retain(|address, _| wanted.contains_key(address));
        for (address, (announced, state)) in wanted {
            self.check_address(announced)?;
            let (node_address, port) = self.ports.entry(address).or_insert_with(|| {
                let token = Token(*next_token);
                *next_token += 1;
                (announced, RealPort::closed(address, token))
            });
            *node_address = announced;
            port.set(state, registry).map_err(|source| ServerError::Bind { address, source })?;
        }
        Ok(true)
    }

    /// Returns the state that each listening address should have.
    fn wanted_ports(&self, session: &LiveSession<'_>) -> BTreeMap<SocketAddr, NodePortState> {
        let mut wanted = BTreeMap::new();
        for &address in self.used.iter().filter(|address| session.is_vacated(**address)) {
            wanted.insert(self.listening_address(address), (address, PortState::Silent));
        }

        // Later entries win. A stopped node may share its address with the node that took it over.
        let closed = self.nodes.iter().filter(|(_, state)| *state != PortState::Open);
        let open = self.nodes.iter().filter(|(_, state)| *state == PortState::Open);
        for &(address, state) in closed.chain(open) {
            wanted.insert(self.listening_address(address), (address, state));
        }
        wanted
    }

    /// Forgets the past of the nodes when the session is reset.
    pub(super) fn reset(&mut self) {
        self.nodes.clear();
        self.used.clear();
    }

    /// Returns the listener with this token, and the address that its node announces.
    pub(super) fn get(&self, token: Token) -> Option<(&TcpListener, SocketAddr)> {
        let (announced, port) = self.ports.values().find(|(_, port)| port.token == token)?;
        Some((port.listener()?, *announced))
    }

    /// Returns true if a node has or had this address.
    pub(super) fn was_used(&self, address: SocketAddr) -> bool {
        self.used.contains(&address)
    }
}

fn node_states(session: &LiveSession<'_>) -> impl Iterator<Item = NodePortState> {
    let nodes = (0..).map(NodeNo).zip(&session.plan().nodes).filter(|(_, planned)| !planned.real);
    nodes.map(|(node, _)| {
        let state = match session.status(node) {
            _ if !session.is_reachable(node) => PortState::Silent,
            ProcessStatus::Down | ProcessStatus::Starting => PortState::Refusing,
            _ => PortState::Open,
        };
        (session.address(node), state)
    })
}
