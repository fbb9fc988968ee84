//! The kernel's side of a node's sockets: maps the library's socket IDs to connections, and queues
//! events until the node's next turn.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::{IpAddr, SocketAddr};

use rustix::io::Errno;

use crate::real::lockstep::protocol::{Input, MAX_SOCKETS, SocketCall, WINDOW};
use sim_engine::network::streams::{StreamEvent, Streams};
use sim_engine::network::{NodeNo, Site};
use sim_node::effect::LinkId;
use sim_store::time::Time;

/// A socket call that the driver cannot execute.
#[derive(Debug)]
pub(super) enum CallError {
    /// The call contradicts the state of the socket.
    Invalid,
    /// The address belongs to another node.
    AddressInUse(SocketAddr),
}

#[derive(Debug)]
struct Connection {
    /// `None` after `shutdown`.
    link: Option<LinkId>,
    /// Data that has arrived but has not been passed to the library.
    inbox: VecDeque<u8>,
    /// The number of unread bytes in the library's receive buffer.
    buffered: usize,
    /// The end of the stream and its error, if any. It is passed on after the inbox.
    end: Option<Option<Errno>>,
}

impl Connection {
    fn new(link: LinkId) -> Connection {
        Connection { link: Some(link), inbox: VecDeque::new(), buffered: 0, end: None }
    }

    fn has_input(&self) -> bool {
        if self.inbox.is_empty() { self.end.is_some() } else { self.buffered < WINDOW }
    }
}

#[derive(Debug)]
pub(super) struct Sockets {
    node: NodeNo,
    ip: IpAddr,
    listeners: BTreeMap<u32, SocketAddr>,
    connections: BTreeMap<u32, Connection>,
    by_link: BTreeMap<LinkId, u32>,
    /// Encoded `Accepted` and `Connected` records, in the order in which they occurred.
    handshakes: Vec<u8>,
    /// The connections for which `has_input` is true.
    ready: BTreeSet<u32>,
}

impl Sockets {
    pub(super) fn new(node: NodeNo, ip: IpAddr) -> Sockets {
        Sockets {
            node,
            ip,
            listeners: BTreeMap::new(),
            connections: BTreeMap::new(),
            by_link: BTreeMap::new(),
            handshakes: Vec::new(),
            ready: BTreeSet::new(),
        }
    }

    pub(super) fn has_input(&self) -> bool {
        !self.handshakes.is_empty() || !self.ready.is_empty()
    }

    /// Encodes the queued events, with as much data as fits into the library's buffers.
    pub(super) fn write_input(&mut self, out: &mut Vec<u8>) {
        out.append(&mut self.handshakes);
        while let Some(socket) = self.ready.pop_first() {
            let Some(connection) = self.connections.get_mut(&socket) else { continue };
            while !connection.inbox.is_empty() && connection.buffered < WINDOW {
                let front = connection.inbox.as_slices().0;
                let count = front.len().min(WINDOW - connection.buffered);
                Input::Data { socket, bytes: &front[..count] }.write(out);
                connection.inbox.drain(..count);
                connection.buffered += count;
            }
            if connection.inbox.is_empty()
                && let Some(error) = connection.end.take()
            {
                Input::Ended { socket, error }.write(out);
            }
        }
    }

    /// Handles an event from the network.
    pub(super) fn deliver(
        &mut self,
        now: Time,
        net: &mut Streams,
        link: LinkId,
        event: StreamEvent,
    ) {
        if event == StreamEvent::Accepted {
            return self.accept(now, net, link);
        }
        let Some(&socket) = self.by_link.get(&link) else { return };
        let Some(connection) = self.connections.get_mut(&socket) else { return };
        match event {
            StreamEvent::Accepted => {}
            StreamEvent::Connected => {
                Input::Connected { socket, local: net.addresses(link).0 }
                    .write(&mut self.handshakes);
            }
            StreamEvent::Data(bytes) => connection.inbox.extend(&bytes),
            StreamEvent::Closed => connection.end = Some(None),
            StreamEvent::Reset => connection.end = Some(Some(Errno::CONNRESET)),
            StreamEvent::Refused => connection.end = Some(Some(Errno::CONNREFUSED)),
            StreamEvent::TimedOut => connection.end = Some(Some(Errno::TIMEDOUT)),
        }
        if connection.has_input() {
            self.ready.insert(socket);
        }
    }

    fn accept(&mut self, now: Time, net: &mut Streams, link: LinkId) {
        let (local, peer) = net.addresses(link);
        let listener = self.listeners.iter().find(|(_, address)| **address == local);
        // The library allocates the even IDs.
        let free = (1..MAX_SOCKETS).step_by(2).find(|id| !self.connections.contains_key(id));
        let (Some((&listener, _)), Some(socket)) = (listener, free) else {
            return net.close(now, link, true);
        };
        self.connections.insert(socket, Connection::new(link));
        self.by_link.insert(link, socket);
        Input::Accepted { socket, peer, listener }.write(&mut self.handshakes);
    }

    /// Executes a call that the server has made.
    pub(super) fn call(
        &mut self,
        now: Time,
        net: &mut Streams,
        socket: u32,
        call: SocketCall,
    ) -> Result<(), CallError> {
        match (call, self.connections.get_mut(&socket)) {
            (SocketCall::Listen(port), None) => {
                let address = SocketAddr::new(self.ip, port);
                if !net.listen(now, self.node, address) {
                    return Err(CallError::AddressInUse(address));
                }
                self.listeners.insert(socket, address);
            }
            (SocketCall::Connect(to), None) => {
                let link = net.connect(now, Site::Node(self.node), to);
                self.connections.insert(socket, Connection::new(link));
                self.by_link.insert(link, socket);
            }
            (SocketCall::Send(bytes), Some(connection)) => {
                if let Some(link) = connection.link {
                    net.send(now, link, bytes);
                }
            }
            (SocketCall::Consumed(count), Some(connection)) => {
                let left = connection.buffered.checked_sub(count);
                connection.buffered = left.ok_or(CallError::Invalid)?;
                if connection.has_input() {
                    self.ready.insert(socket);
                }
            }
            (SocketCall::Shutdown, Some(_)) => self.disconnect(now, net, socket),
            (SocketCall::Close, _) => self.close(now, net, socket),
            _ => return Err(CallError::Invalid),
        }
        Ok(())
    }

    /// Closes every socket, as the kernel does when a process exits.
    pub(super) fn close_all(&mut self, now: Time, net: &mut Streams) {
        let all: Vec<u32> = self.listeners.keys().chain(self.connections.keys()).copied().collect();
        all.into_iter().for_each(|socket| self.close(now, net, socket));
    }

    fn close(&mut self, now: Time, net: &mut Streams, socket: u32) {
        if let Some(address) = self.listeners.remove(&socket) {
            net.stop_listening(address);
        }
        self.disconnect(now, net, socket);
        self.connections.remove(&socket);
    }

    fn disconnect(&mut self, now: Time, net: &mut Streams, socket: u32) {
        let Some(connection) = self.connections.get_mut(&socket) else { return };
        let Some(link) = connection.link.take() else { return };
        net.close(now, link, connection.buffered + connection.inbox.len() > 0);
        (connection.inbox, connection.end) = (VecDeque::new(), None);
        self.by_link.remove(&link);
        self.ready.remove(&socket);
    }
}
