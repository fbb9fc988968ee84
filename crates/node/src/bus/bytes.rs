//! How many bytes of messages a node has queued and received: CLUSTER INFO tells it since Valkey 9.1.

use std::fmt::{self, Write as _};

use crate::wire::packet::{MessageType, Packet};
use sim_store::rules::Since;

pub(super) const COUNTS_BYTES: Since = Since::valkey(9, 1);

/// The bytes of both directions.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct BusBytes {
    pub(crate) sent: BytesOneWay,
    pub(crate) received: BytesOneWay,
}

/// The bytes of one direction.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct BytesOneWay {
    all: u64,
    /// Those of published messages.
    published: u64,
}

impl BytesOneWay {
    /// Counts a message.
    #[inline]
    pub(super) fn add(&mut self, packet: &Packet) {
        let bytes = u64::from(packet.wire_bytes());
        self.all += bytes;
        if matches!(packet.kind, MessageType::Publish | MessageType::Module) {
            self.published += bytes;
        }
    }
}

impl BusBytes {
    /// Writes the lines of CLUSTER INFO.
    pub(super) fn write_to(&self, out: &mut String) -> fmt::Result {
        let (sent, received) = (self.sent, self.received);
        for (kind, sent, received) in [
            ("", sent.all, received.all),
            ("pubsub_", sent.published, received.published),
            ("module_", 0, 0),
        ] {
            write!(out, "cluster_stats_{kind}bytes_sent:{sent}\r\n")?;
            write!(out, "cluster_stats_{kind}bytes_received:{received}\r\n")?;
        }
        Ok(())
    }
}
