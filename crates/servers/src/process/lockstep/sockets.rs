//! The kernel's side of a node's sockets: maps the library's socket IDs to connections, and queues
//! events until the node's next turn.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::{IpAddr, SocketAddr};

use rustix::io::Errno;

use crate::process::lockstep::ServerWrites;
use crate::process::lockstep::protocol::{DriverRecord, MAX_SOCKETS, RECEIVE_WINDOW, SocketCall};
use crate::process::lockstep::tap::{PacketSplitter, TappedEventKind};
use sim_core::Time;
use sim_engine::{DRAIN_STEP, NodeNo, Site, StreamEvent, Streams};
use sim_node::LinkId;

/// The source port of the hidden connection, which identifies it in CLIENT LIST.
const HIDDEN_PORT: u16 = 1;

/// A socket call that the driver cannot execute.
#[derive(Debug)]
pub(super) enum SocketCallError {
    /// The call contradicts the state of the socket.
    Invalid,
    /// The address belongs to another node.
    AddressInUse(SocketAddr),
}

#[derive(Debug, Default)]
struct NodeConnection {
    writes: ServerWrites,
    /// `None` after `shutdown`, and for the hidden connection.
    link: Option<LinkId>,
    /// Data that has arrived but has not been passed to the library.
    inbox: VecDeque<u8>,
    /// The number of unread bytes in the library's receive buffer.
    buffered: usize,
    /// How the stream has ended, if it has. This is passed on after the inbox.
    end: Option<Result<(), Errno>>,
    incoming: PacketSplitter,
    outgoing: PacketSplitter,
}

impl NodeConnection {
    fn new(link: Option<LinkId>) -> NodeConnection {
        NodeConnection { link, ..NodeConnection::default() }
    }

    fn has_input(&self) -> bool {
        if self.inbox.is_empty() { self.end.is_some() } else { self.buffered < RECEIVE_WINDOW }
    }
}

/// The connection that [`Cluster::peek`](super::LockstepCluster::peek) uses. It bypasses the network.
#[derive(Debug, Default)]
struct HiddenConnection {
    /// `None` if there is no connection, or if the server has closed it.
    socket: Option<u32>,
    received: Vec<u8>,
    undrained_bytes: usize,
}

/// The input for a node's next turn, in the order of arrival, which epoll preserves.
#[derive(Debug, Default)]
struct InputQueue {
    queue: Vec<QueuedInput>,
    /// The sockets that have an `Readable` in the queue.
    readable: BTreeSet<u32>,
}

#[derive(Debug)]
enum QueuedInput {
    Record(DriverRecord<'static>),
    /// This socket has data, or has reached the end of its stream.
    Readable(u32),
}

impl InputQueue {
    fn add_record(&mut self, record: DriverRecord<'static>) {
        self.queue.push(QueuedInput::Record(record));
    }

    fn add_input(&mut self, socket: u32) {
        let is_new = self.readable.insert(socket);
        if is_new {
            self.queue.push(QueuedInput::Readable(socket));
        }
    }

    fn remove_input(&mut self, socket: u32) {
        let was_queued = self.readable.remove(&socket);
        if was_queued {
            self.queue
                .retain(|queued| !matches!(queued, QueuedInput::Readable(id) if *id == socket));
        }
    }
}

#[derive(Debug)]
pub(super) struct NodeSockets {
    node: NodeNo,
    ip: IpAddr,
    listeners: BTreeMap<u32, SocketAddr>,
    connections: BTreeMap<u32, NodeConnection>,
    by_link: BTreeMap<LinkId, u32>,
    input_queue: InputQueue,
    hidden: HiddenConnection,
    /// The bus packets of the current turn.
    pub(super) tapped_packets: Vec<TappedEventKind>,
}

impl NodeSockets {
    pub(super) fn new(node: NodeNo, ip: IpAddr) -> NodeSockets {
        NodeSockets {
            node,
            ip,
            listeners: BTreeMap::new(),
            connections: BTreeMap::new(),
            by_link: BTreeMap::new(),
            input_queue: InputQueue::default(),
            hidden: HiddenConnection::default(),
            tapped_packets: Vec::new(),
        }
    }

    pub(super) fn listens_on(&self, address: SocketAddr) -> bool {
        self.listeners.values().any(|listening| *listening == address)
    }

    pub(super) fn has_input(&self) -> bool {
        !self.input_queue.queue.is_empty()
    }

    /// Encodes the queued events, with as much data as fits into the library's buffers.
    pub(super) fn write_input(&mut self, out: &mut Vec<u8>) {
        for queued in std::mem::take(&mut self.input_queue).queue {
            let socket = match queued {
                QueuedInput::Record(record) => {
                    record.write(out);
                    continue;
                }
                QueuedInput::Readable(socket) => socket,
            };
            let Some(connection) = self.connections.get_mut(&socket) else { continue };
            while !connection.inbox.is_empty() && connection.buffered < RECEIVE_WINDOW {
                let (front, _) = connection.inbox.as_slices();
                let count = front.len().min(RECEIVE_WINDOW - connection.buffered);
                DriverRecord::Data { socket, bytes: &front[..count] }.write(out);
                connection.incoming.push(&front[..count]);
                connection.inbox.drain(..count);
                connection.buffered += count;
            }

            // The end of the stream must not overtake its data.
            if connection.inbox.is_empty()
                && let Some(end) = connection.end.take()
            {
                DriverRecord::ConnectionEnded { socket, error: end.err() }.write(out);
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
            self.accept(now, net, link);
            return;
        }

        let Some(&socket) = self.by_link.get(&link) else { return };
        let Some(connection) = self.connections.get_mut(&socket) else { return };
        match event {
            StreamEvent::Accepted => unreachable!("handled above"),
            StreamEvent::Connected => {
                let (local, _peer) = net.addresses(link);
                self.input_queue.add_record(DriverRecord::Connected { socket, local });
            }
            StreamEvent::Data(bytes) => connection.inbox.extend(&bytes),
            StreamEvent::Drained(count) => {
                self.input_queue.add_record(DriverRecord::Drained { socket, count });
            }
            StreamEvent::Closed => connection.end = Some(Ok(())),
            StreamEvent::Reset => connection.end = Some(Err(Errno::CONNRESET)),
            StreamEvent::Refused => connection.end = Some(Err(Errno::CONNREFUSED)),
            StreamEvent::TimedOut => connection.end = Some(Err(Errno::TIMEDOUT)),
        }

        if connection.has_input() {
            self.input_queue.add_input(socket);
        }
    }

    fn accept(&mut self, now: Time, net: &mut Streams, link: LinkId) {
        let (local, peer) = net.addresses(link);
        match self.enqueue(local, peer, Some(link)) {
            Some(socket) => {
                self.by_link.insert(link, socket);
            }
            None => net.close(now, link, true),
        }
    }

    /// Adds a connection to a listener's queue, and returns its socket ID.
    fn enqueue(&mut self, to: SocketAddr, peer: SocketAddr, link: Option<LinkId>) -> Option<u32> {
        let (&listener, _) = self.listeners.iter().find(|(_, address)| **address == to)?;
        // The library allocates the even IDs.
        let socket = (1..MAX_SOCKETS).step_by(2).find(|id| !self.connections.contains_key(id))?;
        self.connections.insert(socket, NodeConnection::new(link));
        self.input_queue.add_record(DriverRecord::Accepted { socket, peer, listener });
        Some(socket)
    }

    pub(super) fn has_hidden(&self) -> bool {
        self.hidden.socket.is_some()
    }

    pub(super) fn hidden_socket(&self) -> Option<u32> {
        self.hidden.socket
    }

    /// Opens the hidden connection. Returns false if the server is not listening.
    pub(super) fn connect_hidden(&mut self, to: SocketAddr) -> bool {
        let socket = self.enqueue(to, SocketAddr::new(self.ip, HIDDEN_PORT), None);
        self.hidden = HiddenConnection { socket, ..HiddenConnection::default() };
        socket.is_some()
    }

    pub(super) fn send_hidden(&mut self, bytes: &[u8]) {
        let Some(socket) = self.hidden.socket else { return };
        let Some(connection) = self.connections.get_mut(&socket) else { return };
        connection.inbox.extend(bytes);
        if connection.has_input() {
            self.input_queue.add_input(socket);
        }
    }

    /// Takes the bytes that the server has written to the hidden connection.
    pub(super) fn read_hidden(&mut self) -> Vec<u8> {
        self.hidden.undrained_bytes += self.hidden.received.len();
        if let Some(socket) = self.hidden.socket
            && self.hidden.undrained_bytes >= DRAIN_STEP
        {
            let count = std::mem::take(&mut self.hidden.undrained_bytes);
            self.input_queue.add_record(DriverRecord::Drained { socket, count });
        }
        std::mem::take(&mut self.hidden.received)
    }

    pub(super) fn writes(&self, link: LinkId) -> Option<ServerWrites> {
        Some(self.connections.get(self.by_link.get(&link)?)?.writes)
    }

    /// Executes a call that the server has made.
    pub(super) fn execute_call(
        &mut self,
        now: Time,
        net: &mut Streams,
        socket: u32,
        call: SocketCall,
    ) -> Result<(), SocketCallError> {
        // `Listen` and `Connect` need an unconnected socket, and most other calls a connected one.
        // A connection has no link if it is the hidden one, or after `Shutdown`.
        let connection = self.connections.get_mut(&socket);
        match (call, connection) {
            (SocketCall::Listen(port), None) => {
                let address = SocketAddr::new(self.ip, port);
                let is_bound = net.listen(now, self.node, address);
                if !is_bound {
                    return Err(SocketCallError::AddressInUse(address));
                }
                self.listeners.insert(socket, address);
            }
            (SocketCall::Connect(to), None) => {
                let link = net.connect(now, Site::Node(self.node), to);
                self.connections.insert(socket, NodeConnection::new(Some(link)));
                self.by_link.insert(link, socket);
            }
            (SocketCall::Send(bytes), Some(connection)) => {
                if let Some(link) = connection.link {
                    connection.writes.count += 1;
                    connection.writes.last_was_error = bytes.starts_with(b"-");
                    connection.outgoing.push(&bytes);
                    connection.outgoing.advance(bytes.len(), |packet| {
                        self.tapped_packets.push(TappedEventKind::Sent(packet))
                    });
                    net.send(now, link, bytes);
                } else if self.hidden.socket == Some(socket) {
                    self.hidden.received.extend(bytes);
                }
            }
            (SocketCall::NoDelay, Some(connection)) => {
                if let Some(link) = connection.link {
                    net.set_no_delay(link);
                }
            }
            (SocketCall::Keepalive(keepalive), Some(connection)) => {
                if let Some(link) = connection.link {
                    net.set_keepalive(now, link, keepalive);
                }
            }
            (SocketCall::Consumed(count), Some(connection)) => {
                let left = connection.buffered.checked_sub(count);
                connection.buffered = left.ok_or(SocketCallError::Invalid)?;
                connection.incoming.advance(count, |packet| {
                    self.tapped_packets.push(TappedEventKind::Read(packet))
                });
                if let Some(link) = connection.link {
                    net.consume(now, link, count);
                }
                if connection.has_input() {
                    self.input_queue.add_input(socket);
                }
            }
            (SocketCall::Shutdown, Some(_)) => self.disconnect(now, net, socket),
            (SocketCall::Close, _) => self.close(now, net, socket),
            _ => return Err(SocketCallError::Invalid),
        }
        Ok(())
    }

    /// Closes every socket, as the kernel does when a process exits.
    pub(super) fn close_all(&mut self, now: Time, net: &mut Streams) {
        let all: Vec<u32> = self.listeners.keys().chain(self.connections.keys()).copied().collect();
        for socket in all {
            self.close(now, net, socket);
        }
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
        if let Some(link) = connection.link.take() {
            let has_unread_data = connection.buffered > 0 || !connection.inbox.is_empty();
            net.close(now, link, has_unread_data);
            self.by_link.remove(&link);
        }

        connection.inbox = VecDeque::new();
        connection.end = None;
        self.input_queue.remove_input(socket);
        if self.hidden.socket == Some(socket) {
            self.hidden.socket = None;
        }
    }
}
