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
use sim_engine::codec::{Replies, bus, write_reply};
use sim_engine::network::NodeNo;
use sim_engine::world::ProcessStatus;
use sim_engine::world::remote::{RemoteAction, RemoteEvent, RemoteLink};
use sim_store::id::{Endpoint, NodeId};
use sim_store::resp::Args;

/// The maximum size of an input or output buffer. A server that exceeds it is disconnected.
const UNREAD_MAX: usize = 64 << 20;
/// The maximum number of bytes read from one server per turn of the event loop.
const INPUT_TURN: usize = 1 << 20;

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
    stream_in: StreamIn,
    out: Vec<u8>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum PeerState {
    /// Accepted on this node's bus port. The sender is unknown until its first packet arrives.
    Unknown(NodeNo),
    /// Connecting to a real server.
    Dialling(RemoteLink),
    Open(RemoteLink),
}

/// The buffer for a partially received message.
#[derive(Debug)]
enum StreamIn {
    Packets(Vec<u8>),
    Replies(Box<Replies>),
}

impl StreamIn {
    /// Buffers `bytes` and moves complete messages to `messages`. Returns false if the stream is
    /// malformed.
    fn push(&mut self, bytes: &[u8], messages: &mut Vec<Vec<u8>>) -> bool {
        match self {
            StreamIn::Packets(buffer) => {
                buffer.extend_from_slice(bytes);
                let mut begin = 0;
                loop {
                    match bus::length(&buffer[begin..]) {
                        Ok(Some(length)) if length <= buffer.len() - begin => {
                            messages.push(buffer[begin..begin + length].to_vec());
                            begin += length;
                        }
                        Ok(_) => break,
                        Err(_) => return false,
                    }
                }
                buffer.drain(..begin);
                buffer.len() <= UNREAD_MAX
            }
            StreamIn::Replies(replies) => {
                replies.push(bytes);
                while let Ok(reply) = replies.take() {
                    let Some(reply) = reply else { return true };
                    let mut message = Vec::new();
                    write_reply(&reply, &mut message);
                    messages.push(message);
                }
                false
            }
        }
    }
}

impl PeerConnection {
    fn new(stream: TcpStream, state: PeerState, is_bus: bool) -> PeerConnection {
        let stream_in = match is_bus {
            true => StreamIn::Packets(Vec::new()),
            false => StreamIn::Replies(Box::default()),
        };
        PeerConnection { stream, state, stream_in, out: Vec::new() }
    }

    fn is_bus(&self) -> bool {
        matches!(self.stream_in, StreamIn::Packets(_))
    }

    fn link(&self) -> Option<RemoteLink> {
        match self.state {
            PeerState::Unknown(_) => None,
            PeerState::Dialling(link) | PeerState::Open(link) => Some(link),
        }
    }

    /// Reads the available messages. Returns true if the socket may have more data.
    ///
    /// # Errors
    /// Returns an error if the connection is closed or the stream is malformed.
    fn read(&mut self, messages: &mut Vec<Vec<u8>>) -> io::Result<bool> {
        let (mut buffer, mut taken) = ([0; 16 << 10], 0);
        while taken < INPUT_TURN {
            match self.stream.read(&mut buffer) {
                Ok(0) => return Err(ErrorKind::UnexpectedEof.into()),
                Ok(count) if self.stream_in.push(&buffer[..count], messages) => taken += count,
                Ok(_) => return Err(ErrorKind::InvalidData.into()),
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
        self.out.len() <= UNREAD_MAX
    }
}

impl RealPeers {
    /// Collects the real servers of a session. Bus ports are assigned poll tokens starting at
    /// `first`.
    pub(super) fn of(session: &LiveSession<'_>, first: usize) -> RealPeers {
        let nodes = || (0..).map(NodeNo).zip(&session.plan().nodes);
        let servers: Vec<(NodeNo, SocketAddr)> = nodes()
            .filter(|(_, planned)| planned.real)
            .map(|(node, planned)| (node, planned.address))
            .collect();
        let mut ports = BTreeMap::new();
        if !servers.is_empty() {
            for (token, (node, planned)) in (first..).map(Token).zip(nodes()) {
                let port = planned.address.port().saturating_add(Endpoint::BUS_PORT_OFFSET);
                let address = SocketAddr::new(planned.address.ip(), port);
                if !planned.real {
                    ports.insert(token, (node, RealPort::closed(address, token)));
                }
            }
        }
        let outbound = OutboundCheck::new(nodes().map(|(_, node)| node.address));
        RealPeers { servers, ports, outbound, ..RealPeers::default() }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.servers.is_empty()
    }

    /// Returns true if `node` is a real server.
    pub(super) fn has(&self, node: NodeNo) -> bool {
        self.servers.iter().any(|(server, _)| *server == node)
    }

    /// Returns an error message if `command` would make a virtual node replicate a real server,
    /// which is not modelled.
    pub(super) fn refusal(&self, session: &LiveSession<'_>, command: &Args) -> Option<String> {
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
                .map_err(|source| ServerError::Port { address: port.address, source })?;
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
        if session.is_in_step() {
            // Defer reads from real servers while a step is fast-forwarding virtual time.
            let is_peer = self.ports.contains_key(&token) || self.connections.contains_key(&token);
            self.unread.extend(is_peer.then_some(token));
            return Ok(is_peer);
        }
        if let Some((node, port)) = self.ports.get(&token) {
            while let Some(Ok((stream, _))) = port.listener().map(TcpListener::accept) {
                let connection = PeerConnection::new(stream, PeerState::Unknown(*node), true);
                register(connection, next_token, registry, &mut self.connections)?;
            }
            return Ok(true);
        }
        let Some(connection) = self.connections.get_mut(&token) else { return Ok(false) };
        if let PeerState::Dialling(link) = connection.state {
            let is_refused = !matches!(connection.stream.take_error(), Ok(None));
            match connection.stream.peer_addr() {
                _ if is_refused => {
                    self.end(token, session, registry);
                    return Ok(true);
                }
                Ok(_) => {
                    connection.state = PeerState::Open(link);
                    session.act_as_server(link, RemoteAction::Accept);
                }
                Err(_) => return Ok(true),
            }
        }
        let mut messages = Vec::new();
        let has_more = connection.read(&mut messages);
        let mut is_open = connection.write();
        let is_bus = connection.is_bus();
        for message in messages {
            if is_bus {
                self.outbound.learn(&message);
            }
            match self.link_of(token, &message, session) {
                Some(link) => session.act_as_server(link, RemoteAction::Say(message)),
                None => is_open = false,
            }
        }
        match has_more {
            Ok(has_more) if is_open => {
                if has_more {
                    self.unread.insert(token);
                }
            }
            _ => self.end(token, session, registry),
        }
        Ok(true)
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
        let PeerState::Unknown(node) = connection.state else { return connection.link() };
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
                RemoteEvent::Dialled(to) => match TcpStream::connect(to) {
                    Ok(stream) => {
                        let is_bus = !self.servers.iter().any(|(_, server)| *server == to);
                        let connection =
                            PeerConnection::new(stream, PeerState::Dialling(link), is_bus);
                        let token =
                            register(connection, next_token, registry, &mut self.connections)?;
                        self.tokens.insert(link, token);
                    }
                    Err(_) => session.act_as_server(link, RemoteAction::Close),
                },
                RemoteEvent::Said(bytes) => {
                    let Some(&token) = self.tokens.get(&link) else { continue };
                    let Some(connection) = self.connections.get_mut(&token) else { continue };
                    match connection.is_bus() {
                        true => self.outbound.packet(&bytes)?,
                        false => self.outbound.command(&bytes)?,
                    }
                    connection.out.extend_from_slice(&bytes);
                    if !connection.write() {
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
            session.act_as_server(link, RemoteAction::Close);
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
