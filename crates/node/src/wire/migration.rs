//! The messages of an atomic slot migration (`CLUSTER SYNCSLOTS …`).
//!
//! In both Redis and Valkey, the source sends the keys as commands, then the writes made since the
//! snapshot, and finally a signal that it has paused writes.

use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use crate::wire::replication::{Write, command_bytes, digits, line_bytes};
use sim_core::{NodeId, NodeIx, ParseNodeIdError, RngStream, SlotSet};
use sim_store::keys::{Dump, SlotShare};

/// The ID of a migration, which is 40 hex digits and the same on both sides.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct MigrationId(pub(crate) NodeId);

impl MigrationId {
    /// Generates the ID for a new migration.
    #[must_use]
    pub(crate) fn random(stream: &mut RngStream) -> MigrationId {
        MigrationId(NodeId::random(stream))
    }
}

impl fmt::Display for MigrationId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl FromStr for MigrationId {
    type Err = ParseNodeIdError;

    fn from_str(text: &str) -> Result<MigrationId, ParseNodeIdError> {
        text.parse().map(MigrationId)
    }
}

/// A message on a slot migration connection.
#[derive(Debug, Clone)]
pub enum SlotMessage {
    /// `AUTH` with the cluster's internal secret, sent by a Redis destination.
    Auth,
    /// `CONF NODE-ID`, sent by a Redis destination to identify itself.
    NodeId(NodeIx),
    /// `SYNC`, sent by a Redis destination to request a migration.
    Sync {
        id: MigrationId,
        slots: Arc<SlotSet>,
        /// The requesting node. This field is not sent on the wire, because the node has already
        /// identified itself with `CONF NODE-ID`.
        to: NodeIx,
    },
    /// `RDBCHANNEL`, sent by a Redis destination to request the snapshot on this connection.
    RdbChannel(MigrationId),
    /// `ESTABLISH`, sent by a Valkey source to start a migration.
    Establish {
        id: MigrationId,
        slots: Arc<SlotSet>,
        /// The source node.
        from: NodeIx,
    },
    /// A status reply, such as `+OK`.
    Status(&'static str),
    /// An error reply, including its code but not the leading `-`.
    Error(String),
    /// A batch of snapshot keys from the source.
    Keys(KeyBatch),
    /// A write to a migrating slot, forwarded by the source.
    Write(Write),
    /// `ACK`, sent by a Redis destination to report how many bytes of the stream it has applied.
    Ack(u64),
    /// A subcommand without arguments.
    Signal(SlotSignal),
}

/// A range of consecutive keys in a snapshot.
#[derive(Debug, Clone)]
pub struct KeyBatch {
    /// The whole snapshot.
    pub(crate) dump: Arc<Dump>,
    /// The index of the first key in the batch.
    pub(crate) first: usize,
    /// The number of keys in the batch.
    pub(crate) count: usize,
    /// The length of the batch on the wire, in bytes.
    pub(crate) bytes: u64,
    /// The slots' shares of the ballast. Only the first batch has them.
    pub(crate) shares: Vec<SlotShare>,
}

/// A `CLUSTER SYNCSLOTS` subcommand that takes no arguments.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SlotSignal {
    /// The source has sent the whole snapshot.
    SnapshotEof,
    /// A Redis source has paused writes and flushed its write stream.
    StreamEof,
    /// A keepalive from either side of a Valkey migration.
    Keepalive,
    /// A request to pause writes, from a Valkey target that has the snapshot.
    RequestPause,
    /// A Valkey source has paused writes and flushed its write stream.
    Paused,
    /// A request to take over the slots, from a Valkey target.
    RequestFailover,
    /// A Valkey source allows the target to take over the slots.
    FailoverGranted,
}

impl SlotSignal {
    /// Returns the subcommand's name on the wire.
    #[must_use]
    const fn wire_name(self) -> &'static str {
        match self {
            SlotSignal::SnapshotEof => "SNAPSHOT-EOF",
            SlotSignal::StreamEof => "STREAM-EOF",
            SlotSignal::Keepalive => "ACK",
            SlotSignal::RequestPause => "REQUEST-PAUSE",
            SlotSignal::Paused => "PAUSED",
            SlotSignal::RequestFailover => "REQUEST-FAILOVER",
            SlotSignal::FailoverGranted => "FAILOVER-GRANTED",
        }
    }
}

const ID_LEN: usize = 40;

/// Returns the encoded length of a `CLUSTER SYNCSLOTS` command. `words` holds the lengths of the
/// arguments that precede the slot ranges.
fn syncslots_bytes(words: &[usize], slots: &SlotSet) -> u64 {
    let limits = slots.runs().flat_map(|(first, last)| [first, last]);
    let mut lengths = vec!["CLUSTER".len(), "SYNCSLOTS".len()];
    lengths.extend(words);
    lengths.extend(limits.map(|slot| digits(slot.number().into())));
    command_bytes(lengths)
}

impl SlotMessage {
    /// Returns the length on the wire in bytes. The length of a key batch is its share of the
    /// snapshot's RDB size.
    #[must_use]
    pub(crate) fn wire_bytes(&self) -> u64 {
        let no_slots = SlotSet::default();
        match self {
            SlotMessage::Auth => command_bytes(["AUTH".len(), "internal connection".len(), ID_LEN]),
            SlotMessage::NodeId(_) => {
                syncslots_bytes(&["CONF".len(), "NODE-ID".len(), ID_LEN], &no_slots)
            }
            SlotMessage::Sync { slots, .. } => syncslots_bytes(&["SYNC".len(), ID_LEN], slots),
            SlotMessage::RdbChannel(_) => syncslots_bytes(&["RDBCHANNEL".len(), ID_LEN], &no_slots),
            SlotMessage::Establish { slots, .. } => {
                let words = [
                    "ESTABLISH".len(),
                    "SOURCE".len(),
                    ID_LEN,
                    "NAME".len(),
                    ID_LEN,
                    "SLOTSRANGE".len(),
                ];
                syncslots_bytes(&words, slots)
            }
            SlotMessage::Status(text) => line_bytes(text.len()),
            SlotMessage::Error(text) => line_bytes(text.len()),
            SlotMessage::Keys(batch) => batch.bytes,
            SlotMessage::Write(write) => write.wire_bytes(),
            SlotMessage::Ack(offset) => {
                let words = ["ACK".len(), "wait-stream-eof".len(), digits(*offset)];
                syncslots_bytes(&words, &no_slots)
            }
            SlotMessage::Signal(signal) => syncslots_bytes(&[signal.wire_name().len()], &no_slots),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use sim_core::{RngPurpose, Seed, Slot};

    #[test]
    fn messages_have_the_length_of_their_commands() {
        let id = MigrationId::random(&mut Seed(1).stream(RngPurpose::Replication, 0, 0));
        let slots = Arc::new([5, 6, 100].into_iter().filter_map(Slot::new).collect::<SlotSet>());
        let bytes = |text: &str| command_bytes(text.split(' ').map(str::len).collect::<Vec<_>>());
        let sync = SlotMessage::Sync { id, slots, to: NodeIx(0) };
        assert_eq!(sync.wire_bytes(), bytes(&format!("CLUSTER SYNCSLOTS SYNC {id} 5 6 100 100")));
        let ends = SlotMessage::Signal(SlotSignal::StreamEof);
        assert_eq!(ends.wire_bytes(), bytes("CLUSTER SYNCSLOTS STREAM-EOF"));
        assert_eq!(id.to_string().parse(), Ok(id));
    }
}
