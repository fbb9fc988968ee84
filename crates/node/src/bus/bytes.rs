//! Bus traffic counters, which `CLUSTER INFO` reports since Valkey 9.1.

use std::fmt::{self, Write as _};

use crate::wire::packet::{Body, Packet};
use sim_core::Since;

pub(super) const COUNTS_BYTES: Since = Since::valkey(9, 1);

#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct BusBytes {
    pub(crate) sent: ByteCounts,
    pub(crate) received: ByteCounts,
}

/// Byte counts for one direction of traffic.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct ByteCounts {
    total: u64,
    /// Bytes in pub/sub messages.
    pubsub: u64,
}

impl ByteCounts {
    #[inline]
    pub(super) fn add(&mut self, packet: &Packet) {
        let bytes = u64::from(packet.wire_bytes());
        self.total += bytes;
        if matches!(packet.body, Body::Publish { .. }) {
            self.pubsub += bytes;
        }
    }
}

impl BusBytes {
    /// Appends the byte counters to `CLUSTER INFO` output.
    pub(super) fn write_to(&self, out: &mut String) -> fmt::Result {
        let BusBytes { sent, received } = self;
        for (kind, sent, received) in [
            ("", sent.total, received.total),
            ("pubsub_", sent.pubsub, received.pubsub),
            ("module_", 0, 0),
        ] {
            write!(out, "cluster_stats_{kind}bytes_sent:{sent}\r\n")?;
            write!(out, "cluster_stats_{kind}bytes_received:{received}\r\n")?;
        }
        Ok(())
    }
}
