//! The simulated network: TCP-like connections between sites, over paths that can be cut, slow or
//! lossy.
//!
//! Each direction of a connection delivers messages in order. When one end closes, the data that it
//! has already sent is delivered before the close, and any data still in flight to that end is
//! lost. If a process exits with unread data, its connections are reset instead of closed. No data
//! is lost when a path is cut. The sender's kernel buffers the data, retransmits it with backoff,
//! and delivers it in a burst some time after the path heals (§3.9).
//!
//! *Architecture invariant:* the network never inspects payloads and has no access to processes or
//! the event queue. It only computes arrival times. A message's fate is decided when it is sent, so
//! messages already in flight survive a later cut.
//!
//! Bandwidth, congestion control and receive windows are not modelled. Sending data to a closed
//! socket does not trigger an RST either; the sender sees the earlier close instead.

mod addresses;
pub(crate) mod connection;
mod delivery;
pub(crate) mod graph;
pub(crate) mod kernel;
mod latencies;
pub(crate) mod message;
pub(crate) mod nagle;
pub(crate) mod ports;
mod send_buffers;
pub(crate) mod streams;
mod transport;

use std::net::{IpAddr, Ipv4Addr};

pub(crate) use crate::network::transport::Network;

use crate::network::connection::TcpConnection;
use crate::network::kernel::{Kernel, Segmentation};
use crate::network::message::{LinkKind, Message};
use sim_core::{Span, Time};
use sim_node::LinkId;

/// Identifies a node by its index in the simulation's setup.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[warn(missing_docs)]
pub struct NodeNo(pub u32);

#[warn(missing_docs)]
impl NodeNo {
    /// Returns the node number as a `usize` index.
    #[must_use]
    pub const fn index(self) -> usize {
        self.0 as usize
    }
}

/// Identifies one client connection for its whole lifetime.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ClientNo(pub u32);

/// A location on the network. Each node is its own site, even if nodes share an IP address.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Site {
    /// A node. `Site::from(node)` also creates this.
    Node(NodeNo),
    /// The default location of clients.
    Clients,
    /// Colocated clients, which are affected by the same partitions as the given node.
    Beside(NodeNo),
}

impl Site {
    /// Returns the node at this site, if any.
    #[must_use]
    pub const fn node(self) -> Option<NodeNo> {
        match self {
            Site::Node(node) => Some(node),
            Site::Clients | Site::Beside(_) => None,
        }
    }

    /// Returns the site used for routing. Colocated clients use the paths of their node.
    #[doc(hidden)]
    #[must_use]
    pub const fn routing_site(self) -> Site {
        match self {
            Site::Beside(node) => Site::Node(node),
            other => other,
        }
    }
}

impl From<NodeNo> for Site {
    fn from(node: NodeNo) -> Site {
        Site::Node(node)
    }
}

/// The parameters of the network in the absence of faults.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NetworkConfig {
    /// The minimum one-way latency between processes.
    pub latency_low: Span,
    /// The maximum one-way latency between processes.
    pub latency_high: Span,
    /// The latency bounds for TCP handshake segments, or `None` to use the message latency. On a
    /// single host, handshake segments are faster than messages because no process has to wake up.
    pub handshake: Option<(Span, Span)>,
    /// The latency bounds for everything between a client and a node, or `None` to use the above.
    pub client_latency: Option<(Span, Span)>,
    /// How long the kernel keeps retransmitting data after the process has closed the socket
    /// (§3.9.2).
    pub orphan_timeout: Span,
    /// The source address of client connections.
    pub client_ip: IpAddr,
    /// Whether to model Nagle's algorithm and delayed ACKs on bus links within one host (§3.9.3).
    /// Between hosts, a bus message spans several segments and is acknowledged immediately.
    pub nagle: bool,
    /// Whether unsent data is still delivered after the socket is closed (§3.9.2).
    pub delivers_orphaned_data: bool,
    /// The Linux version whose TCP timers are modelled.
    pub kernel: Kernel,
    /// Whether SYN retries back off exponentially (§3.9.1). If false, a SYN is sent every second.
    pub syn_back_off: bool,
    /// Whether retransmissions back off exponentially. If false, they occur every 200 ms.
    pub back_off: bool,
}

impl NetworkConfig {
    /// Returns the maximum one-way latency of any message, including those of clients.
    #[must_use]
    pub fn highest_latency(&self) -> Span {
        self.client_latency.map_or(self.latency_high, |(_, high)| high.max(self.latency_high))
    }

    /// Returns the latency bounds between two nodes.
    #[inline(always)]
    fn node_latency(&self) -> (Span, Span) {
        (self.latency_low, self.latency_high)
    }

    /// Returns the latency bounds of a connection, if it has a client with a latency of its own.
    #[inline(always)]
    fn client_latency_of(&self, connection: &TcpConnection, link: LinkId) -> Option<(Span, Span)> {
        let latency = self.client_latency?;
        let is_client =
            |end| matches!(connection.end(end).site(), Some(Site::Clients | Site::Beside(_)));
        (is_client(link) || is_client(link.other())).then_some(latency)
    }

    /// Returns the latency bounds of a connection's messages.
    #[inline(always)]
    fn message_latency(&self, connection: &TcpConnection, link: LinkId) -> (Span, Span) {
        self.client_latency_of(connection, link).unwrap_or(self.node_latency())
    }

    /// Returns the latency bounds of the handshake segments between two nodes.
    #[inline(always)]
    fn handshake_latency(&self) -> (Span, Span) {
        self.handshake.unwrap_or(self.node_latency())
    }

    /// Returns how bus packets are split into segments. A packet exceeds the MTU between hosts,
    /// and on one host it is small enough for Nagle's algorithm to delay it.
    #[inline]
    fn bus_segments(&self, is_same_host: bool) -> Segmentation {
        if !is_same_host {
            Segmentation::Multiple
        } else if self.nagle {
            Segmentation::SingleWithNagle
        } else {
            Segmentation::Single
        }
    }
}

impl Default for NetworkConfig {
    fn default() -> NetworkConfig {
        NetworkConfig {
            latency_low: Span::micros(200),
            latency_high: Span::millis(1),
            handshake: None,
            client_latency: None,
            orphan_timeout: kernel::ORPHAN_TIMEOUT,
            client_ip: IpAddr::V4(Ipv4Addr::LOCALHOST),
            nagle: true,
            delivers_orphaned_data: true,
            kernel: Kernel::default(),
            syn_back_off: true,
            back_off: true,
        }
    }
}

/// The outcome of sending a message.
#[derive(Debug)]
pub(crate) enum SendOutcome {
    /// The message arrives at the given time.
    Arrives(Time, Message),
    /// The message is buffered in the sender's kernel.
    Held,
    /// The message is buffered until an ACK arrives, at the given time or earlier.
    HeldUntil(Time),
    /// The message is dropped.
    Lost(Message),
    /// The message is dropped, and the sender gets a reset at the given time.
    Rejected(Time, Message),
}

/// A pending retransmission of the data in a send buffer.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Retransmission {
    /// The sending end.
    pub(crate) link: LinkId,
    pub(crate) at: Time,
    /// The send time of the oldest buffered message.
    pub(crate) since: Time,
}

/// The outcome of a TCP keepalive probe.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ProbeOutcome {
    /// The peer acknowledged the probe.
    Answered,
    /// The peer is powered off, or the path is blocked in at least one direction.
    Unanswered,
    /// The peer has no such connection and replied with RST.
    Reset,
}

/// The state of a connection as the TCP stack of one of its ends would find it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TcpReachability {
    /// Segments are acknowledged.
    Acknowledged,
    /// Segments arrive, but the path back is closed.
    OneWay,
    /// Segments do not arrive.
    Dropped,
    /// The peer no longer has the connection, and answers with RST.
    Reset,
}

/// The outcome of sending a SYN.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ConnectOutcome {
    /// A process is listening, and the SYN arrives at the given time.
    Arrives(Time),
    /// Connection refused: no process is listening, and the refusal arrives at the given time.
    Refused(Time),
    /// The SYN was lost and is retried at the given time.
    RetryAt(Time),
    /// The final SYN was lost, and the connect fails at the given time.
    FailsAt(Time),
}

/// The parameters of an outgoing connection.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ConnectRequest {
    /// The initiator's end of the link.
    pub(crate) link: LinkId,
    pub(crate) kind: LinkKind,
    pub(crate) from: Site,
    pub(crate) to_ip: IpAddr,
    pub(crate) to_port: u16,
}

/// The course of a connection attempt to a closed port.
#[derive(Debug, Clone, Copy)]
pub(crate) struct RefusedConnect {
    port: ports::PortIx,
    /// The delays of the SYN and the RST, in microseconds.
    syn_delay: u16,
    rst_delay: u16,
}

impl RefusedConnect {
    #[inline]
    pub(crate) fn round_trip(self) -> Span {
        Span(u64::from(self.syn_delay) + u64::from(self.rst_delay))
    }
}
