//! Real servers that take part in a simulation as nodes.
//!
//! A remote node has a site in the simulated network, so it can be partitioned like any other node.
//! Traffic that reaches the node is passed to the caller as a [`RemoteEvent`]. The server's output
//! is injected into the simulation as a [`RemoteAction`]. Both types carry data in the real wire
//! format.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::SocketAddr;

use crate::codec::{ReplyDecoder, bus, write_command};
use crate::network::connection::EndState;
use crate::network::message::{LinkKind, Message};
use crate::network::ports::PortService;
use crate::network::{ConnectRequest, NodeNo, Site};
use crate::world::event::LinkEvent;
use crate::world::fingerprint::ExternalTag;
use crate::world::machine::ProcessInput;
use crate::world::{Program, World};
use sim_core::NodeIx;
use sim_node::{LinkId, PeerIx};

/// The ID of a connection to or from a real server.
pub type RemoteLink = u32;

/// An action performed by a real server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RemoteAction {
    /// The server opens a bus connection. The fields are the server's own address and the address
    /// of the destination bus port.
    Connect(SocketAddr, SocketAddr),
    /// The server accepts a connection.
    Accept,
    /// Sends one complete bus packet or reply from the server.
    Send(Vec<u8>),
    /// The server closes or refuses a connection.
    Close,
}

/// An event to forward to a real server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RemoteEvent {
    /// A node or client is connecting to this address.
    Connecting(SocketAddr),
    /// Received data: one complete bus packet or command.
    Received(Vec<u8>),
    /// The connection was closed.
    Closed,
}

/// The remote nodes and their connections.
#[derive(Debug, Clone, Default)]
pub(crate) struct RemoteServers {
    nodes: BTreeSet<NodeNo>,
    /// The remote nodes that have advertised support for ping extensions.
    supports_extensions: BTreeSet<NodeNo>,
    /// The node ID that each server has announced.
    names: BTreeMap<NodeNo, NodeIx>,
    /// The server's end of each open connection.
    open: BTreeMap<RemoteLink, LinkId>,
    link_ids: BTreeMap<LinkId, RemoteLink>,
    /// The next connection ID to allocate.
    next_link_id: RemoteLink,
    events: VecDeque<(RemoteLink, RemoteEvent)>,
    collects_events: bool,
}

impl RemoteServers {
    pub(super) fn contains(&self, node: NodeNo) -> bool {
        !self.nodes.is_empty() && self.nodes.contains(&node)
    }

    fn push_event(&mut self, link: RemoteLink, event: RemoteEvent) {
        if self.collects_events {
            self.events.push_back((link, event));
        }
    }

    /// Iterates over the servers' ends of the open connections. Each holds a reference.
    pub(super) fn links(&self) -> impl Iterator<Item = LinkId> {
        self.open.values().copied()
    }
}

impl<P: Program> World<P> {
    /// Marks a node as a real server that listens on the node's address. The node must never have
    /// been started.
    pub fn make_remote(&mut self, node: NodeNo) {
        self.materialise_all();
        let Some(machine) = self.machines.get(node.index()) else { return };
        let setup = &machine.setup;

        let ports = self.network.ports_mut();
        ports.listen(self.now, setup.ip, setup.config.port, node, PortService::Clients);
        ports.listen(self.now, setup.ip, setup.bus_port(), node, PortService::Bus);
        self.remote.nodes.insert(node);
    }

    /// Returns a real server's node ID, once it has sent a bus packet.
    #[must_use]
    pub fn remote_name(&self, node: NodeNo) -> Option<NodeIx> {
        self.remote.names.get(&node).copied()
    }

    /// Starts queueing events for real servers, to be read with [`World::take_remote_event`].
    pub fn collect_remote_events(&mut self) {
        self.remote.collects_events = true;
    }

    /// Removes and returns the next event for a real server.
    pub fn take_remote_event(&mut self) -> Option<(RemoteLink, RemoteEvent)> {
        self.remote.events.pop_front()
    }

    /// Returns the ID that the next remote connection will get.
    #[must_use]
    pub fn next_remote_link(&self) -> RemoteLink {
        self.remote.next_link_id
    }

    /// Applies an action from a real server. Actions on closed connections are ignored.
    pub(crate) fn apply_remote_action(&mut self, link: RemoteLink, action: RemoteAction) {
        self.begin_external(ExternalTag::Remote, link);
        if let RemoteAction::Connect(from, to) = action {
            self.on_remote_connect(from, to);
            return;
        }

        // The other actions apply to the server's end of an existing connection.
        let Some(&server_end) = self.remote.open.get(&link) else { return };
        let socket = *self.network.connection(server_end).end(server_end);
        let Some(node) = socket.site().and_then(Site::node) else { return };
        if matches!(socket.state, EndState::Closed | EndState::PoweredOff) {
            self.end_remote(server_end);
            return;
        }

        match action {
            RemoteAction::Connect(..) => unreachable!("handled above"),
            RemoteAction::Accept => self.on_remote_accept(node, server_end),
            RemoteAction::Send(bytes) => self.on_remote_send(node, server_end, &bytes),
            RemoteAction::Close => self.on_remote_close(server_end),
        }
    }

    /// Closes a real server's end of a connection, or refuses one that it has not accepted.
    fn on_remote_close(&mut self, end: LinkId) {
        if self.network.state(end) == EndState::Absent {
            let opener = end.other();
            let arrival = self.network.syn_reply_arrival(self.now, opener);
            self.schedule_at(opener, arrival, LinkEvent::Refused);
        } else {
            self.close(end);
        }
        self.forget_remote(end);
    }

    fn on_remote_connect(&mut self, from: SocketAddr, to: SocketAddr) {
        let Some(&node) = self.remote.nodes.iter().find(|&&node| self.address(node) == from) else {
            return;
        };

        let link = self.outbox.new_link();
        // The peer index is a placeholder, because a real server has no simulated node table.
        let kind = LinkKind::Bus(PeerIx(0));
        self.dial(ConnectRequest {
            link,
            kind,
            from: Site::Node(node),
            to_ip: to.ip(),
            to_port: to.port(),
        });
        self.allocate_remote_link(link);
    }

    fn allocate_remote_link(&mut self, end: LinkId) -> RemoteLink {
        let number = self.remote.next_link_id;
        self.remote.next_link_id += 1;
        self.remote.open.insert(number, end);
        self.remote.link_ids.insert(end, number);
        self.network.connection_mut(end).references += 1;
        number
    }

    /// Forwards a SYN to a real server, which decides whether to accept. Replication links are
    /// always refused.
    pub(super) fn dial_remote(&mut self, opener: LinkId) {
        let connection = self.network.connection(opener);
        if connection.kind == LinkKind::Replication {
            let at = self.network.syn_reply_arrival(self.now, opener);
            return self.schedule_with_cause(self.cause, opener, at, LinkEvent::Refused);
        }
        let dialled = self.network.link_end(opener);
        let number = self.allocate_remote_link(opener.other());
        let address = SocketAddr::new(dialled.remote_ip, dialled.remote_port);
        self.remote.push_event(number, RemoteEvent::Connecting(address));
    }

    fn on_remote_accept(&mut self, node: NodeNo, end: LinkId) {
        let opener = end.other();
        if self.network.state(opener) != EndState::Connecting {
            return self.end_remote(end);
        }
        self.network.accept(opener, Site::Node(node));
        let at = self.network.syn_reply_arrival(self.now, opener);
        self.schedule_at(opener, at, LinkEvent::SynAck);
    }

    fn on_remote_send(&mut self, node: NodeNo, end: LinkId, bytes: &[u8]) {
        if !matches!(self.network.connection(end).kind, LinkKind::Bus(_)) {
            let mut decoder = ReplyDecoder::default();
            decoder.push(bytes);
            if let Ok(Some(reply)) = decoder.take() {
                self.reply(node, end, reply.into());
            }
            return;
        }

        // Like Redis, ignore packets that cannot be decoded.
        let Ok(packet) = bus::decode(bytes, &mut self.ids) else { return };
        if bus::supports_extensions(bytes) {
            self.remote.supports_extensions.insert(node);
        }
        self.remote.names.insert(node, packet.sender);
        self.send_packet(node, end, Box::new(packet));
    }

    /// Handles an input for a machine that has no simulated process. If the node is a real server,
    /// the input is forwarded to it.
    #[cold]
    pub(super) fn forward_to_remote(&mut self, node: NodeNo, input: ProcessInput) {
        if !self.remote.contains(node) {
            return;
        }

        match input {
            ProcessInput::Connected(link) => self.send_held(link),
            ProcessInput::ConnectionLost(link, _)
            | ProcessInput::Message(link, Message::Close | Message::Reset) => {
                self.forget_end(link);
                self.end_remote(link);
            }
            ProcessInput::Message(link, Message::SharedPacket(packet)) => {
                let copy = Message::Packet(Box::new((*packet).clone()));
                self.forward_to_remote(node, ProcessInput::Message(link, copy));
            }
            ProcessInput::Message(link, Message::Packet(packet)) => {
                self.record_delivery(node, link, &packet);
                let supports_extensions = self.remote.supports_extensions.contains(&node);
                let bytes = if supports_extensions {
                    bus::encode_extended(&packet, &self.ids)
                } else {
                    bus::encode(&packet, &self.ids)
                };
                self.outbox.packets.recycle(packet);
                self.notify_remote(link, RemoteEvent::Received(bytes));
            }
            ProcessInput::Message(link, Message::Request(command)) => {
                let mut bytes = Vec::new();
                write_command(&command, &mut bytes);
                self.notify_remote(link, RemoteEvent::Received(bytes));
            }
            _ => {}
        }
    }

    fn notify_remote(&mut self, end: LinkId, event: RemoteEvent) {
        if let Some(&number) = self.remote.link_ids.get(&end) {
            self.remote.push_event(number, event);
        }
    }

    /// Notifies a real server that one of its connections has closed. Does nothing if the
    /// connection does not belong to a real server.
    pub(super) fn end_remote(&mut self, end: LinkId) {
        self.notify_remote(end, RemoteEvent::Closed);
        self.forget_remote(end);
    }

    fn forget_remote(&mut self, end: LinkId) {
        if let Some(number) = self.remote.link_ids.remove(&end) {
            self.remote.open.remove(&number);
            self.drop_reference(end);
        }
    }
}
