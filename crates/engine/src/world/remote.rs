//! Nodes whose processes run outside of the simulation: real servers.
//!
//! Such a node has its place in the network, so that it can be cut off like any other. What reaches it there is told to
//! the program that has the real connections, as [`RemoteEvent`]; what the real server does comes back as
//! [`RemoteAct`]. Both carry the bytes of the real wire.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::SocketAddr;

use crate::codec::{Replies, bus, write_command};
use crate::network::connection::EndState;
use crate::network::message::{Kind, Message};
use crate::network::ports::PortService;
use crate::network::{Dial, NodeNo, Site};
use crate::world::event::LinkEvent;
use crate::world::fingerprint::OutsideTag;
use crate::world::machine::ProcessInput;
use crate::world::{Program, What, World};
use sim_node::effect::LinkId;
use sim_node::table::PeerIx;
use sim_store::id::{Endpoint, NodeIx};

/// The number of a connection that a real server has opened or accepted.
pub type RemoteLink = u32;

/// Something that a real server does.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RemoteAct {
    /// The server at the first address opens a connection to the bus port at the second one.
    Connect(SocketAddr, SocketAddr),
    /// It accepts a connection.
    Accept,
    /// It sends a whole message: a packet of the bus, or a reply to a command.
    Say(Vec<u8>),
    /// It closes a connection, or refuses one.
    Close,
}

/// Something that reaches a real server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RemoteEvent {
    /// A node wants to connect to this address of it.
    Dialled(SocketAddr),
    /// A whole message.
    Said(Vec<u8>),
    /// The connection is over.
    Closed,
}

/// The real servers among the nodes, and their connections.
#[derive(Debug, Clone, Default)]
pub(crate) struct RemoteServers {
    nodes: BTreeSet<NodeNo>,
    /// Those whose packets say that they take extensions.
    extended: BTreeSet<NodeNo>,
    /// The name that each has given itself.
    names: BTreeMap<NodeNo, NodeIx>,
    /// The servers' ends of the connections that are not over.
    open: BTreeMap<RemoteLink, LinkId>,
    numbers: BTreeMap<LinkId, RemoteLink>,
    /// The number of the next connection.
    next: RemoteLink,
    news: VecDeque<(RemoteLink, RemoteEvent)>,
    is_heard: bool,
}

impl RemoteServers {
    pub(super) fn has(&self, node: NodeNo) -> bool {
        !self.nodes.is_empty() && self.nodes.contains(&node)
    }

    fn tell(&mut self, link: RemoteLink, event: RemoteEvent) {
        if self.is_heard {
            self.news.push_back((link, event));
        }
    }
}

impl<P: Program> World<P> {
    /// From now on the process of a node that was never started is a real server, which listens at the node's address.
    pub fn make_remote(&mut self, node: NodeNo) {
        let Some(machine) = self.machines.get(node.index()) else { return };
        let (ip, port) = (machine.setup.ip, machine.setup.config.port);
        let bus_port = port.saturating_add(Endpoint::BUS_PORT_OFFSET);
        let ports = self.network.ports_mut();
        ports.listen(self.now, ip, port, node, PortService::Clients);
        ports.listen(self.now, ip, bus_port, node, PortService::Bus);
        self.remote.nodes.insert(node);
    }

    /// Whether the process of a node is a real server.
    #[must_use]
    pub fn is_remote(&self, node: NodeNo) -> bool {
        self.remote.has(node)
    }

    /// The name that a real server has in the cluster, if it has said anything there.
    #[must_use]
    pub fn remote_name(&self, node: NodeNo) -> Option<NodeIx> {
        self.remote.names.get(&node).copied()
    }

    /// From now on it is kept what reaches real servers, until it is [taken](World::remote_news).
    pub fn hear_for_remote(&mut self) {
        self.remote.is_heard = true;
    }

    /// The next thing that has reached a real server.
    pub fn remote_news(&mut self) -> Option<(RemoteLink, RemoteEvent)> {
        self.remote.news.pop_front()
    }

    /// The number of the next connection that a real server opens.
    #[must_use]
    pub fn next_remote_link(&self) -> RemoteLink {
        self.remote.next
    }

    /// A real server does something. It is nothing if the connection is over.
    pub fn remote_act(&mut self, link: RemoteLink, act: RemoteAct) {
        self.begin_outside(OutsideTag::Remote, link);
        if let RemoteAct::Connect(from, to) = act {
            return self.remote_connects(from, to);
        }
        let Some(&end) = self.remote.open.get(&link) else { return };
        let its = *self.network.connection(end).end(end);
        let Some(node) = its.site().and_then(Site::node) else { return };
        if matches!(its.state, EndState::Closed | EndState::Vanished) {
            return self.end_remote(end);
        }
        match act {
            RemoteAct::Connect(..) => {}
            RemoteAct::Accept => self.remote_accepts(node, end),
            RemoteAct::Say(bytes) => self.remote_says(node, end, &bytes),
            RemoteAct::Close => {
                let opener = end.other();
                if its.state == EndState::Absent {
                    let at = self.network.answer_arrives(self.now, opener);
                    self.schedule_at(opener, at, LinkEvent::Refused);
                } else {
                    self.close(end);
                }
                self.forget_remote(end);
            }
        }
    }

    fn remote_connects(&mut self, from: SocketAddr, to: SocketAddr) {
        let is_there = |node: &&NodeNo| self.address(**node) == from;
        let Some(node) = self.remote.nodes.iter().find(is_there).copied() else { return };
        let link = self.out.new_link();
        // No table of a virtual node has the opener's peer.
        let (kind, from) = (Kind::Bus(PeerIx(0)), Site::Node(node));
        self.dial(Dial { link, kind, from, to_ip: to.ip(), to_port: to.port() });
        self.number_remote(link);
    }

    fn number_remote(&mut self, end: LinkId) -> RemoteLink {
        let number = self.remote.next;
        self.remote.next += 1;
        self.remote.open.insert(number, end);
        self.remote.numbers.insert(end, number);
        self.network.connection_mut(end).references += 1;
        number
    }

    /// The SYN of a node or client reaches the machine of a real server, which will answer.
    pub(super) fn dial_remote(&mut self, opener: LinkId) {
        let connection = self.network.connection(opener);
        if connection.kind == Kind::Replication {
            let at = self.network.answer_arrives(self.now, opener);
            return self.schedule_for(self.cause, opener, at, LinkEvent::Refused);
        }
        let dialled = self.network.link_end(opener);
        let number = self.number_remote(opener.other());
        let address = SocketAddr::new(dialled.remote_ip, dialled.remote_port);
        self.remote.tell(number, RemoteEvent::Dialled(address));
    }

    fn remote_accepts(&mut self, node: NodeNo, end: LinkId) {
        let opener = end.other();
        if self.network.connection(opener).end(opener).state != EndState::Connecting {
            return self.end_remote(end);
        }
        self.network.accept(opener, Site::Node(node));
        let at = self.network.answer_arrives(self.now, opener);
        self.schedule_at(opener, at, LinkEvent::SynAck);
    }

    fn remote_says(&mut self, node: NodeNo, end: LinkId, bytes: &[u8]) {
        if !matches!(self.network.connection(end).kind, Kind::Bus(_)) {
            let mut replies = Replies::default();
            replies.push(bytes);
            if let Ok(Some(reply)) = replies.take() {
                self.reply(node, end, reply.into());
            }
            return;
        }
        // A node passes over what it does not know.
        let Ok(packet) = bus::decode(bytes, &mut self.ids) else { return };
        if bus::takes_extensions(bytes) {
            self.remote.extended.insert(node);
        }
        self.remote.names.insert(node, packet.sender);
        self.send_packet(node, end, Box::new(packet));
    }

    /// Something arrives at a machine on which no virtual process runs.
    #[cold]
    pub(super) fn reach_remote(&mut self, node: NodeNo, arrived: ProcessInput) {
        if !self.remote.has(node) {
            return;
        }
        match arrived {
            ProcessInput::Connected(link) => self.send_held(link),
            ProcessInput::Lost(link, _)
            | ProcessInput::Message(link, Message::Close | Message::Reset) => {
                self.forget_end(link);
                self.end_remote(link);
            }
            ProcessInput::Message(link, Message::Packet(packet)) => {
                self.absorb_packet(link, &packet);
                self.stats.delivered += 1;
                if self.observers.wants.packets {
                    let from = self.network.connection(link).end(link.other()).site();
                    self.record(What::Delivered { link, from, to: node, packet: &packet });
                }
                let bytes = match self.remote.extended.contains(&node) {
                    true => bus::encode_extended(&packet, &self.ids),
                    false => bus::encode(&packet, &self.ids),
                };
                self.out.packets.give(packet);
                self.tell_remote(link, RemoteEvent::Said(bytes));
            }
            ProcessInput::Message(link, Message::Request(command)) => {
                let mut bytes = Vec::new();
                write_command(&command, &mut bytes);
                self.tell_remote(link, RemoteEvent::Said(bytes));
            }
            _ => {}
        }
    }

    fn tell_remote(&mut self, end: LinkId, event: RemoteEvent) {
        if let Some(&number) = self.remote.numbers.get(&end) {
            self.remote.tell(number, event);
        }
    }

    /// A real server is told that its connection is over, if it is one.
    pub(super) fn end_remote(&mut self, end: LinkId) {
        self.tell_remote(end, RemoteEvent::Closed);
        self.forget_remote(end);
    }

    fn forget_remote(&mut self, end: LinkId) {
        if let Some(number) = self.remote.numbers.remove(&end) {
            self.remote.open.remove(&number);
            self.drop_reference(end);
        }
    }
}
