//! Byte streams over the simulated network, for programs that do their own framing.
//!
//! `World` carries typed messages between model nodes. [`Streams`] drives the same [`Network`] with
//! opaque bytes, so real servers get the same latency, cuts, loss and retransmission.
//! Half-closed connections are not modelled.

mod hosts;
mod options;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::net::SocketAddr;

pub use options::{DRAIN_STEP, KeepaliveSettings};

use crate::network::connection::EndState;
use crate::network::graph::Paths;
use crate::network::message::{LinkKind, Message};
use crate::network::nagle::LoopIteration;
use crate::network::ports::PortService;
use crate::network::streams::options::Flow;
use crate::network::{
    ConnectOutcome, ConnectRequest, Network, NetworkConfig, NodeNo, Retransmission, SendOutcome,
    Site,
};
use sim_core::{EventId, Seed, Time};
use sim_node::LinkId;

/// An event at one end of a connection.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum StreamEvent {
    /// The handshake completed at the listening end.
    Accepted,
    /// The handshake completed at the connecting end.
    Connected,
    Refused,
    /// Every SYN was lost, or every keepalive probe.
    TimedOut,
    Data(Vec<u8>),
    /// The peer has read this many more bytes, which makes room in the send buffer.
    Drained(usize),
    /// The peer closed the connection with a FIN.
    Closed,
    Reset,
}

/// A segment in flight or a kernel timer.
#[derive(Debug)]
enum QueuedEvent {
    Syn,
    SynRetry(u32),
    SynAck,
    /// The reply to a SYN that was sent while the port was closed.
    NoListener,
    Failure(StreamEvent),
    Arrival(Message),
    /// A retransmission of the data that has been buffered since the given time.
    Resend(Time),
    OrphanTimeout,
    Drained(usize),
    Keepalive,
}

/// A network of TCP connections with its own event queue.
#[derive(Debug)]
pub struct Streams {
    network: Network,
    /// Keyed by time and then by insertion order.
    queue: BTreeMap<(Time, u64), (LinkId, QueuedEvent)>,
    next_sequence: u64,
    /// Indexed by link, for every connection ID that has ever been allocated.
    flows: Vec<Flow>,
    /// The client address of each node.
    nodes: Vec<SocketAddr>,
    /// Distinguishes writes at the same instant, which Nagle's algorithm does not merge.
    write_number: u8,
    free: Vec<LinkId>,
}

impl Streams {
    /// Creates a healthy network. Each node is given by its client address.
    #[must_use]
    pub fn new(config: NetworkConfig, seed: Seed, nodes: &[SocketAddr]) -> Streams {
        let mut network = Network::new(config, seed, nodes.iter().map(SocketAddr::ip));

        // Client ports are claimed first, so they win a collision with another node's bus port.
        for (address, node) in nodes.iter().zip(0..) {
            network.ports_mut().claim(address.ip(), address.port(), NodeNo(node));
        }
        for (address, node) in nodes.iter().zip(0..) {
            network.ports_mut().claim(address.ip(), hosts::bus_port(*address), NodeNo(node));
        }

        Streams {
            network,
            queue: BTreeMap::new(),
            next_sequence: 0,
            flows: Vec::new(),
            nodes: nodes.to_vec(),
            write_number: 0,
            free: Vec::new(),
        }
    }

    #[must_use]
    pub fn paths(&self) -> &Paths {
        self.network.paths()
    }

    /// Modifies the paths, and schedules retransmissions on those that have reopened.
    pub fn change_paths(&mut self, now: Time, change: impl FnOnce(&mut Paths)) {
        for Retransmission { link, at, since } in self.network.change_paths(now, change) {
            self.schedule(at, link, QueuedEvent::Resend(since));
        }
    }

    /// Starts accepting connections. Returns false if the port belongs to another node.
    pub fn listen(&mut self, now: Time, node: NodeNo, address: SocketAddr) -> bool {
        let ports = self.network.ports_mut();
        ports.claim(address.ip(), address.port(), node);
        if !ports.belongs_to(address.ip(), address.port(), node) {
            return false;
        }

        ports.listen(now, address.ip(), address.port(), node, PortService::Clients);
        true
    }

    pub fn stop_listening(&mut self, address: SocketAddr) {
        self.network.ports_mut().close(address.ip(), address.port());
    }

    /// Starts a handshake and returns the connecting end. The caller must eventually pass it to
    /// [`Streams::close`], as it must every end for which it receives `Accepted`.
    pub fn connect(&mut self, now: Time, from: Site, to: SocketAddr) -> LinkId {
        let link = self.allocate_link();
        let request =
            ConnectRequest { link, kind: LinkKind::Call, from, to_ip: to.ip(), to_port: to.port() };
        self.network.dial(now, request);
        // The caller holds this reference until it closes the link.
        self.network.connection_mut(link).references += 1;

        self.choose_segments(link, to);
        self.send_syn(now, link, 0);
        link
    }

    /// Returns the connecting end of an unused connection ID, with fresh flows for both ends.
    fn allocate_link(&mut self) -> LinkId {
        if let Some(link) = self.free.pop() {
            *self.flow(link) = Flow::default();
            *self.flow(link.other()) = Flow::default();
            return link;
        }

        let link = LinkId(self.flows.len() as u32);
        self.flows.extend([Flow::default(); 2]);
        link
    }

    /// Returns the site of a connection end, or `None` if no node owns the dialled port.
    #[must_use]
    pub fn site(&self, link: LinkId) -> Option<Site> {
        self.network.connection(link).end(link).site()
    }

    /// Returns the local and the remote address of a connection end.
    #[must_use]
    pub fn addresses(&self, link: LinkId) -> (SocketAddr, SocketAddr) {
        (self.remote_address(link.other()), self.remote_address(link))
    }

    fn remote_address(&self, link: LinkId) -> SocketAddr {
        let end = self.network.link_end(link);
        SocketAddr::new(end.remote_ip, end.remote_port)
    }

    /// Sends bytes. They are discarded if the connection has already ended.
    pub fn send(&mut self, now: Time, from: LinkId, bytes: Vec<u8>) {
        if self.state(from).is_in_use() {
            self.write_number = self.write_number.wrapping_add(1);
            self.transmit(now, from, Message::Bytes(Box::new(bytes.into())));
        }
    }

    /// Closes and releases a connection end. Like Linux, it sends a reset instead of a FIN if
    /// the program has left data unread.
    pub fn close(&mut self, now: Time, link: LinkId, has_unread_data: bool) {
        self.close_with(now, link, if has_unread_data { Message::Reset } else { Message::Close });
        self.release(link);
    }

    /// Returns the time of the next segment arrival or timer.
    #[must_use]
    pub fn next_time(&self) -> Option<Time> {
        self.queue.first_key_value().map(|(&(at, _), _)| at)
    }

    /// Processes the next segment arrival or timer, and returns the resulting event, if any.
    pub fn step(&mut self) -> Option<(LinkId, StreamEvent)> {
        let ((now, _), (link, pending)) = self.queue.pop_first()?;
        let event = self.process(now, link, pending);
        self.release(link);
        Some((link, event?))
    }

    /// Handles a segment or timer, and returns the event that the program sees, if any.
    fn process(&mut self, now: Time, link: LinkId, pending: QueuedEvent) -> Option<StreamEvent> {
        match pending {
            QueuedEvent::Arrival(message) => self.deliver_segment(now, link, message),
            QueuedEvent::Resend(since) => {
                if self.network.should_retransmit(now, link, since) {
                    self.send_held(now, link, None);
                }
                None
            }
            QueuedEvent::OrphanTimeout => {
                if self.network.orphan_deadline(link).is_some_and(|deadline| deadline <= now) {
                    self.drop_silently(link);
                }
                None
            }
            QueuedEvent::Drained(count) => {
                self.network.is_open(link).then_some(StreamEvent::Drained(count))
            }
            QueuedEvent::Keepalive => self.handle_keepalive_timer(now, link),

            // The remaining events belong to a handshake, which the program may have abandoned.
            _ if self.state(link) != EndState::Connecting => None,
            QueuedEvent::SynRetry(attempt) => {
                self.send_syn(now, link, attempt);
                None
            }
            QueuedEvent::Syn => {
                self.answer_syn(now, link);
                None
            }
            QueuedEvent::NoListener => Some(self.syn_without_listener(now, link)),
            QueuedEvent::SynAck => Some(self.establish(now, link)),
            QueuedEvent::Failure(event) => {
                self.forget_end(link);
                Some(event)
            }
        }
    }

    fn answer_syn(&mut self, now: Time, link: LinkId) {
        let reply = match self.network.listener(link) {
            Some(listener) => {
                self.network.accept(link, Site::Node(listener.node));
                QueuedEvent::SynAck
            }
            None => QueuedEvent::Failure(StreamEvent::Refused),
        };
        let arrival = self.network.syn_reply_arrival(now, link);
        self.schedule(arrival, link, reply);
    }

    /// Completes a connection attempt that started while the port was closed. It still succeeds if
    /// a process started listening before the SYN arrived.
    fn syn_without_listener(&mut self, now: Time, link: LinkId) -> StreamEvent {
        let syn_arrival = self.network.connection(link).last_arrival(link);
        if let Some(listener) = self.network.listener(link)
            && listener.since <= syn_arrival
        {
            self.network.accept(link, Site::Node(listener.node));
            return self.establish(now, link);
        }

        self.forget_end(link);
        StreamEvent::Refused
    }

    /// Opens the connecting end and sends the final ACK of the handshake.
    fn establish(&mut self, now: Time, link: LinkId) -> StreamEvent {
        self.network.establish(link);
        self.send_held(now, link, Some(Message::Established));
        StreamEvent::Connected
    }

    /// Delivers a segment to the end `link`, and returns the event that the program sees, if any.
    fn deliver_segment(
        &mut self,
        now: Time,
        link: LinkId,
        message: Message,
    ) -> Option<StreamEvent> {
        if self.state(link) != EndState::Open {
            return None;
        }

        self.flow(link).last_received = now;
        // The message may carry the ACK that Nagle's algorithm is waiting for.
        if link.is_initiator() {
            self.flush_acknowledged(now, link);
        }

        match message {
            // The listener closed during the handshake.
            Message::Established if self.network.listener(link).is_none() => {
                self.close_with(now, link, Message::Reset);
                None
            }
            Message::Established => {
                // The program holds this reference until it closes the link.
                self.network.connection_mut(link).references += 1;
                Some(StreamEvent::Accepted)
            }
            Message::Bytes(bytes) => Some(StreamEvent::Data(bytes.into_vec())),
            Message::Close => {
                self.forget_end(link);
                Some(StreamEvent::Closed)
            }
            Message::Reset => {
                self.forget_end(link);
                Some(StreamEvent::Reset)
            }
            typed => unreachable!("a byte stream carried {typed:?}"),
        }
    }

    fn send_syn(&mut self, now: Time, link: LinkId, attempt: u32) {
        let (at, pending) = match self.network.attempt_connect(now, link, attempt) {
            ConnectOutcome::Arrives(at) => (at, QueuedEvent::Syn),
            ConnectOutcome::Refused(at) => (at, QueuedEvent::NoListener),
            ConnectOutcome::RetryAt(at) => (at, QueuedEvent::SynRetry(attempt + 1)),
            ConnectOutcome::FailsAt(at) => (at, QueuedEvent::Failure(StreamEvent::TimedOut)),
        };
        self.schedule(at, link, pending);
    }

    fn transmit(&mut self, now: Time, from: LinkId, message: Message) {
        match self.network.send(self.loop_iteration(now), EventId::EXTERNAL, from, message) {
            SendOutcome::Arrives(at, message) => {
                self.schedule(at, from.other(), QueuedEvent::Arrival(message));
            }
            SendOutcome::HeldUntil(at) => self.schedule(at, from, QueuedEvent::Resend(now)),
            SendOutcome::Rejected(at, _) => {
                self.schedule(at, from, QueuedEvent::Arrival(Message::Reset))
            }
            SendOutcome::Held | SendOutcome::Lost(_) => {}
        }
    }

    fn loop_iteration(&self, now: Time) -> LoopIteration {
        LoopIteration { at: now, number: self.write_number }
    }

    /// Flushes the send buffer, with `first` ahead of its contents.
    fn send_held(&mut self, now: Time, from: LinkId, first: Option<Message>) {
        let mut held = self.network.take_held(from);
        if let Some(first) = first {
            self.transmit(now, from, first);
        }
        while let Some((_, message)) = self.network.next_held(&mut held) {
            self.transmit(now, from, message);
        }
    }

    /// Closes one end of a connection, sending `fin_or_rst` if the connection is established.
    fn close_with(&mut self, now: Time, link: LinkId, fin_or_rst: Message) {
        let state = self.state(link);
        if !state.is_in_use() {
            return;
        }
        // There is no peer to notify, so both ends are dropped at once.
        if state == EndState::Connecting || !self.state(link.other()).is_in_use() {
            self.forget_end(link);
            self.forget_end(link.other());
            return;
        }

        self.network.connection_mut(link).end_mut(link).state = EndState::Closed;
        // Closing flushes any data delayed by Nagle's algorithm.
        if link.is_initiator() {
            self.network.connection_mut(link).nagle.acknowledge(now);
            self.flush_acknowledged(now, link);
        }
        self.transmit(now, link, fin_or_rst);

        // The kernel retransmits the unsent data of a closed socket for a limited time.
        if let Some(deadline) = self.network.orphan_deadline(link) {
            self.schedule(deadline.max(now), link, QueuedEvent::OrphanTimeout);
        }
    }

    fn forget_end(&mut self, link: LinkId) {
        self.network.connection_mut(link).end_mut(link).state = EndState::Closed;
        self.drop_held(link);
    }

    fn drop_held(&mut self, link: LinkId) {
        let mut held = self.network.take_held(link);
        while self.network.next_held(&mut held).is_some() {}
    }

    fn state(&self, link: LinkId) -> EndState {
        self.network.connection(link).end(link).state
    }

    fn schedule(&mut self, at: Time, link: LinkId, pending: QueuedEvent) {
        self.network.connection_mut(link).references += 1;
        self.next_sequence += 1;
        self.queue.insert((at, self.next_sequence), (link, pending));
    }

    /// Drops a reference. IDs are reused because nodes redial a dead peer ten times a second.
    fn release(&mut self, link: LinkId) {
        let connection = self.network.connection_mut(link);
        connection.references -= 1;
        if connection.is_finished() {
            connection.retired = true;
            self.free.push(if link.is_initiator() { link } else { link.other() });
        }
    }
}
