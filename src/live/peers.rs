//! Connects real servers to the virtual nodes of a mixed cluster.
//!
//! Each virtual node gets a real bus port, and messages addressed to a real server are written to
//! its socket. This module only frames the byte streams; the session interprets the messages.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, ErrorKind, Read as _, Write as _};
use std::net::SocketAddr;

use mio::net::{TcpListener, TcpStream};
use mio::{Interest, Registry, Token};

use crate::live::LiveSession;
use crate::live::outbound::OutboundCheck;
use crate::live::ports::{PortState, RealPort};
use crate::live::server::ServerError;
use sim_core::{Args, Endpoint, NodeId};
use sim_engine::codec::{ReplyDecoder, bus, write_reply};
use sim_engine::{NodeNo, ProcessStatus, RemoteAction, RemoteEvent, RemoteLink};

/// The maximum size of an input or output buffer. A server that exceeds it is disconnected.
const BUFFER_MAX: usize = 64 << 20;
/// The maximum number of bytes read from one server per turn of the event loop.
const BYTES_PER_READ_MAX: usize = 1 << 20;

/// The port of a node that a connection leads to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum PeerPort {
    Bus,
    Client,
}

/// The real servers in the cluster and their connections to virtual nodes.
#[derive(Debug, Default)]
pub(super) struct RealPeers {
    servers: Vec<(NodeNo, SocketAddr)>,
    /// The bus ports of the virtual nodes.
    ports: BTreeMap<Token, (NodeNo, RealPort)>,
    connections: BTreeMap<Token, PeerConnection>,
    tokens: BTreeMap<RemoteLink, Token>,
    /// Connections that may still have data to read.
    unread: BTreeSet<Token>,
    outbound: OutboundCheck,
}

#[derive(Debug)]
struct PeerConnection {
    stream: TcpStream,
    state: PeerState,
    decoder: InputDecoder,
    out: Vec<u8>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum PeerState {
    /// Accepted on this node's bus port. The sender is unknown until its first packet arrives.
    Unidentified(NodeNo),
    /// Connecting to a real server.
    Connecting(RemoteLink),
    Open(RemoteLink),
}

/// The buffer for a partially received message.
#[derive(Debug)]
enum InputDecoder {
    Packets(Vec<u8>),
    Replies(Box<ReplyDecoder>),
}

impl InputDecoder {
    /// Buffers `bytes` and moves complete messages to `messages`. Returns false if the stream is
    /// malformed.
    fn push(&mut self, bytes: &[u8], messages: &mut Vec<Vec<u8>>) -> bool {
        match self {
            InputDecoder::Packets(buffer) => {
                buffer.extend_from_slice(bytes);
                Self::take_packets(buffer, messages)
            }
            InputDecoder::Replies(decoder) => {
                decoder.push(bytes);
                Self::take_replies(decoder, messages)
            }
        }
    }

    fn take_packets(buffer: &mut Vec<u8>, messages: &mut Vec<Vec<u8>>) -> bool {
        let mut consumed = 0;
        loop {
            let rest = &buffer[consumed..];
            match bus::length(rest) {
                Ok(Some(length)) if length <= rest.len() => {
                    messages.push(rest[..length].to_vec());
                    consumed += length;
                }
                // The next packet is incomplete.
                Ok(_) => break,
                Err(_) => return false,
            }
        }
        buffer.drain(..consumed);
        buffer.len() <= BUFFER_MAX
    }

    fn take_replies(decoder: &mut ReplyDecoder, messages: &mut Vec<Vec<u8>>) -> bool {
        loop {
            let reply = match decoder.take() {
                Ok(Some(reply)) => reply,
                Ok(None) => return true,
                Err(_) => return false,
            };
            let mut message = Vec::new();
            write_reply(&reply, &mut message);
            messages.push(message);
        }
    }
}

impl PeerConnection {
    fn new(stream: TcpStream, state: PeerState, port: PeerPort) -> PeerConnection {
        let decoder = match port {
            PeerPort::Bus => InputDecoder::Packets(Vec::new()),
            PeerPort::Client => InputDecoder::Replies(Box::default()),
        };
        PeerConnection { stream, state, decoder, out: Vec::new() }
    }

    fn is_bus(&self) -> bool {
        matches!(self.decoder, InputDecoder::Packets(_))
    }

    fn link(&self) -> Option<RemoteLink> {
        match self.state {
            PeerState::Unidentified(_) => None,
            PeerState::Connecting(link) | PeerState::Open(link) => Some(link),
        }
    }

    /// Reads the available messages. Returns true if the socket may have more data.
    ///
    /// # Errors
    /// Returns an error if the connection is closed or the stream is malformed.
    fn read(&mut self, messages: &mut Vec<Vec<u8>>) -> io::Result<bool> {
        let mut buffer = [0; 16 << 10];
        let mut taken = 0;
        while taken < BYTES_PER_READ_MAX {
            match self.stream.read(&mut buffer) {
                Ok(0) => return Err(ErrorKind::UnexpectedEof.into()),
                Ok(count) => {
                    let is_valid = self.decoder.push(&buffer[..count], messages);
                    if !is_valid {
                        return Err(ErrorKind::InvalidData.into());
                    }
                    taken += count;
                }
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) if error.kind() == ErrorKind::WouldBlock => return Ok(false),
                Err(error) => return Err(error),
            }
        }
        Ok(true)
    }

    /// Flushes as much output as the socket accepts. Returns false if the connection should be
    /// closed.
    fn write(&mut self) -> bool {
        while !self.out.is_empty() {
            match self.stream.write(&self.out) {
                Ok(0) => return false,
                Ok(count) => drop(self.out.drain(..count)),
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) if error.kind() == ErrorKind::WouldBlock => break,
                Err(_) => return false,
            }
        }
        self.out.len() <= BUFFER_MAX
    }
}

impl RealPeers {
    /// Collects the real servers of a session. Bus ports are assigned poll tokens starting at
    /// `first_token`.
    pub(super) fn of(session: &LiveSession<'_>, first_token: usize) -> RealPeers {
        let nodes = &session.plan().nodes;
        // Simulated nodes only need real bus ports if a real server can connect to them.
        let needs_bus_ports = nodes.iter().any(|planned| planned.real);

        let mut servers = Vec::new();
        let mut ports = BTreeMap::new();
        for (node, planned) in (0..).map(NodeNo).zip(nodes) {
            if planned.real {
                servers.push((node, planned.address));
            } else if needs_bus_ports {
                let token = Token(first_token + node.index());
                let port = planned.address.port().saturating_add(Endpoint::BUS_PORT_OFFSET);
                let address = SocketAddr::new(planned.address.ip(), port);
                ports.insert(token, (node, RealPort::closed(address, token)));
            }
        }

        let outbound = OutboundCheck::new(nodes.iter().map(|planned| planned.address));
        RealPeers { servers, ports, outbound, ..RealPeers::default() }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.servers.is_empty()
    }

    /// Returns true if `node` is a real server.
    pub(super) fn contains(&self, node: NodeNo) -> bool {
        self.servers.iter().any(|(server, _)| *server == node)
    }

    /// Returns an error message if `command` would make a virtual node replicate a real server,
    /// which is not modelled.
    pub(super) fn rejection_message(
        &self,
        session: &LiveSession<'_>,
        command: &Args,
    ) -> Option<String> {
        let [cluster, replicate, master] = command.as_slice() else { return None };
        let is_replicate = cluster.eq_ignore_ascii_case(b"cluster")
            && replicate.eq_ignore_ascii_case(b"replicate");
        if !is_replicate {
            return None;
        }
        let master = NodeId::from_argument(master)?;
        let is_target =
            |(node, _): &&(NodeNo, SocketAddr)| session.id_of_server(*node) == Some(master);
        let (_, address) = self.servers.iter().find(is_target)?;
        Some(format!("{address} is a real server, and replicating from one is not modelled"))
    }

    /// Updates each real bus port to match the state of its virtual node.
    pub(super) fn set_ports(
        &mut self,
        session: &LiveSession<'_>,
        registry: &Registry,
    ) -> Result<(), ServerError> {
        for (node, port) in self.ports.values_mut() {
            let state = match session.status(*node) {
                _ if !session.has_power(*node) => PortState::Silent,
                ProcessStatus::Down | ProcessStatus::Starting => PortState::Refusing,
                _ => PortState::Open,
            };
            port.set(state, registry)
                .map_err(|source| ServerError::Bind { address: port.address, source })?;
        }
        Ok(())
    }

    /// Handles a readiness event. Returns false if the token does not belong to a real server.
    pub(super) fn handle(
        &mut self,
        token: Token,
        session: &mut LiveSession<'_>,
        registry: &Registry,
        next_token: &mut usize,
    ) -> io::Result<bool> {
        if !self.ports.contains_key(&token) && !self.connections.contains_key(&token) {
            return Ok(false);
        }

        if session.is_in_step() {
            // Defer reads from real servers while a step is fast-forwarding virtual time.
            self.unread.insert(token);
        } else if let Some((node, port)) = self.ports.get(&token) {
            while let Some(Ok((stream, _))) = port.listener().map(TcpListener::accept) {
                let connection =
                    PeerConnection::new(stream, PeerState::Unidentified(*node), PeerPort::Bus);
                register(connection, next_token, registry, &mut self.connections)?;
            }
        } else {
            self.serve_connection(token, session, registry);
        }
        Ok(true)
    }

    /// Completes a pending connect, then flushes the output and passes the input to the session.
    fn serve_connection(
        &mut self,
        token: Token,
        session: &mut LiveSession<'_>,
        registry: &Registry,
    ) {
        let Some(connection) = self.connections.get_mut(&token) else { return };

        if let PeerState::Connecting(link) = connection.state {
            let is_refused = !matches!(connection.stream.take_error(), Ok(None));
            if is_refused {
                self.end(token, session, registry);
                return;
            }
            // A socket has no peer address until it is connected.
            if connection.stream.peer_addr().is_err() {
                return;
            }
            connection.state = PeerState::Open(link);
            session.apply_server_action(link, RemoteAction::Accept);
        }

        let mut messages = Vec::new();
        let read_result = connection.read(&mut messages);
        let mut is_open = connection.write();
        let is_bus = connection.is_bus();

        // Messages that arrived before an error are still delivered.
        for message in messages {
            if is_bus {
                self.outbound.learn(&message);
            }
            match self.link_of(token, &message, session) {
                Some(link) => session.apply_server_action(link, RemoteAction::Send(message)),
                // The sender is not one of the cluster's real servers.
                None => is_open = false,
            }
        }

        if !is_open || read_result.is_err() {
            self.end(token, session, registry);
        } else if read_result.is_ok_and(|has_more| has_more) {
            self.unread.insert(token);
        }
    }

    /// Resumes reading from connections that reached their per-turn limit.
    pub(super) fn resume_reads(
        &mut self,
        session: &mut LiveSession<'_>,
        registry: &Registry,
        next_token: &mut usize,
    ) -> io::Result<()> {
        for token in std::mem::take(&mut self.unread) {
            self.handle(token, session, registry, next_token)?;
        }
        Ok(())
    }

    /// Returns true if any connection may still have data to read.
    pub(super) fn has_unread(&self) -> bool {
        !self.unread.is_empty()
    }

    /// Returns the simulated link for a connection. The link is opened when the first packet
    /// arrives, because the sender is unknown until then.
    fn link_of(
        &mut self,
        token: Token,
        message: &[u8],
        session: &mut LiveSession<'_>,
    ) -> Option<RemoteLink> {
        let connection = self.connections.get_mut(&token)?;
        let PeerState::Unidentified(node) = connection.state else { return connection.link() };
        let port = bus::sender_port(message)?;
        let (_, from) = self.servers.iter().find(|(_, server)| server.port() == port)?;
        let mut to = session.plan().nodes[node.index()].address;
        to.set_port(to.port().saturating_add(Endpoint::BUS_PORT_OFFSET));
        let link = session.connect_as_server(*from, to);
        connection.state = PeerState::Open(link);
        self.tokens.insert(link, token);
        Some(link)
    }

    /// Forwards the output of virtual nodes to the real servers.
    pub(super) fn forward(
        &mut self,
        session: &mut LiveSession<'_>,
        registry: &Registry,
        next_token: &mut usize,
    ) -> Result<(), ServerError> {
        while let Some((link, event)) = session.take_server_event() {
            match event {
                RemoteEvent::Connecting(to) => match TcpStream::connect(to) {
                    Ok(stream) => {
                        // `servers` holds the client ports, so any other port is a bus port.
                        let is_client_port = self.servers.iter().any(|(_, server)| *server == to);
                        let port = if is_client_port { PeerPort::Client } else { PeerPort::Bus };
                        let connection =
                            PeerConnection::new(stream, PeerState::Connecting(link), port);
                        let token =
                            register(connection, next_token, registry, &mut self.connections)?;
                        self.tokens.insert(link, token);
                    }
                    Err(_) => session.apply_server_action(link, RemoteAction::Close),
                },
                RemoteEvent::Received(bytes) => {
                    let Some(&token) = self.tokens.get(&link) else { continue };
                    let Some(connection) = self.connections.get_mut(&token) else { continue };
                    // Only messages on the allowlist may reach a real server.
                    if connection.is_bus() {
                        self.outbound.packet(&bytes)?;
                    } else {
                        self.outbound.command(&bytes)?;
                    }

                    connection.out.extend_from_slice(&bytes);
                    let is_open = connection.write();
                    if !is_open {
                        self.end(token, session, registry);
                    }
                }
                RemoteEvent::Closed => {
                    if let Some(token) = self.tokens.remove(&link) {
                        self.forget(token, registry);
                    }
                }
            }
        }
        Ok(())
    }

    /// Closes the simulated link after a real server has closed or refused a connection.
    fn end(&mut self, token: Token, session: &mut LiveSession<'_>, registry: &Registry) {
        if let Some(link) = self.connections.get(&token).and_then(PeerConnection::link) {
            self.tokens.remove(&link);
            session.apply_server_action(link, RemoteAction::Close);
        }
        self.forget(token, registry);
    }

    fn forget(&mut self, token: Token, registry: &Registry) {
        if let Some(mut connection) = self.connections.remove(&token) {
            // Closing the socket deregisters it anyway.
            let _ = registry.deregister(&mut connection.stream);
        }
    }

    /// Drops all connections when the session is reset.
    pub(super) fn reset(&mut self) {
        self.connections.clear();
        self.tokens.clear();
        self.unread.clear();
    }
}

fn register(
    mut connection: PeerConnection,
    next_token: &mut usize,
    registry: &Registry,
    connections: &mut BTreeMap<Token, PeerConnection>,
) -> io::Result<Token> {
    let token = Token(*next_token);
    *next_token += 1;
    registry.register(&mut connection.stream, token, Interest::READABLE | Interest::WRITABLE)?;
    connections.insert(token, connection);
    Ok(token)
}
