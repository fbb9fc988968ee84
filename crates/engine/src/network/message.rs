//! The messages carried by simulated connections.

use std::sync::Arc;

use crate::network::ClientNo;
use sim_core::resp3::Frame;
use sim_core::{Args, Reply};
use sim_node::{Packet, PeerIx, ReplMessage};

/// A message sent over a connection.
///
/// Large payloads are boxed to keep a message down to two words in the event queue.
#[derive(Debug, Clone)]
pub(crate) enum Message {
    /// The final ACK of the three-way handshake, which makes the connection visible to the
    /// accepting process.
    Established,
    Packet(Box<Packet>),
    /// A bus packet that other connections carry too.
    SharedPacket(Arc<Packet>),
    Replication(Box<ReplMessage>),
    Request(Arc<Args>),
    Reply(Box<Reply>),
    /// A RESP3 reply or an out-of-band message. This is only sent to clients that distinguish these
    /// from RESP2 replies.
    Frame(Box<Frame>),
    /// Opaque bytes. Only [`Streams`](crate::network::streams::Streams) sends these.
    Bytes(Box<Box<[u8]>>),
    /// An orderly close (FIN).
    Close,
    /// A reset (RST), sent when a socket is closed with unread data.
    Reset,
}

impl Message {
    #[inline]
    pub(crate) fn packet(&self) -> Option<&Packet> {
        match self {
            Message::Packet(packet) => Some(packet),
            Message::SharedPacket(packet) => Some(packet),
            _ => None,
        }
    }
}

/// The type of a connection. Some variants carry the connecting side's handle for it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LinkKind {
    /// A cluster bus link (§3), with the peer's index in the connecting node's table.
    Bus(PeerIx),
    /// A replica's link to its master (Appendix A).
    Replication,
    Client(ClientNo),
    /// A client connection from one node to another, as used by `MIGRATE` (§11.16).
    Call,
}
