//! What the two sides of an atomic slot migration say to each other (`CLUSTER SYNCSLOTS …`), as typed values that know
//! their length on the wire.
//!
//! The node that gives slots away is the source, the one that gets them the destination. Both kinds of servers send
//! the keys of the slots as commands, then the writes since then, then a mark that the source holds writes back.

use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use crate::wire::replication::{Write, command_bytes, digits, line_bytes};
use sim_store::id::{BadNodeId, NodeId, NodeIx};
use sim_store::keys::dump::Dump;
use sim_store::rng::Stream;
use sim_store::slot::SlotSet;

/// The name of a migration: 40 hexadecimal digits. Both sides use the same.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct MigrationId(NodeId);

impl MigrationId {
    /// The name of a migration that begins now.
    #[must_use]
    pub fn random(stream: &mut Stream) -> MigrationId {
        MigrationId(NodeId::random(stream))
    }
}

impl fmt::Display for MigrationId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl FromStr for MigrationId {
    type Err = BadNodeId;

    fn from_str(text: &str) -> Result<MigrationId, BadNodeId> {
        text.parse().map(MigrationId)
    }
}

/// A message on a connection of a migration.
#[derive(Debug, Clone)]
pub enum SlotMessage {
    /// Destination, in Redis: `AUTH`, with the secret that all members of a cluster share.
    Auth,
    /// Destination, in Redis: `CONF NODE-ID`, which node it is.
    Introduce(NodeIx),
    /// Destination, in Redis: `SYNC`, a migration of these slots shall begin.
    Sync {
        /// Its name.
        id: MigrationId,
        /// The slots.
        slots: Arc<SlotSet>,
        /// The node that asks. It is known by what was said before on the connection, and is not sent again.
        to: NodeIx,
    },
    /// Destination, in Redis: `RDBCHANNEL`, the keys shall come on this connection.
    Channel(MigrationId),
    /// Source, in Valkey: `ESTABLISH`, a migration of these slots shall begin.
    Establish {
        /// Its name.
        id: MigrationId,
        /// The slots.
        slots: Arc<SlotSet>,
        /// The source.
        from: NodeIx,
    },
    /// A plain answer, such as `+OK`.
    Fine(&'static str),
    /// An error, with its code, without the dash.
    Refused(String),
    /// Source: some keys of the slots, as commands that create them.
    Keys(KeyBatch),
    /// Source: a write to a key of the slots.
    Write(Write),
    /// Destination, in Redis: `ACK`, how far it has come in the writes.
    Applied(u64),
    /// A word that leads to the next step.
    Signal(SlotSignal),
}

/// Some keys that follow each other in a data set.
#[derive(Debug, Clone)]
pub struct KeyBatch {
    /// All keys of the slots.
    pub dump: Arc<Dump>,
    /// How many of them were sent before.
    pub first: usize,
    /// How many these are.
    pub count: usize,
    /// Their length on the wire.
    pub bytes: u64,
}

/// What one side tells the other by a single word.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SlotSignal {
    /// Source: these were all keys.
    SnapshotEnds,
    /// Source, in Redis: these were all writes, and there will be no more.
    StreamEnds,
    /// Either side, in Valkey: I am still here.
    Alive,
    /// Destination, in Valkey: I have all keys, hold writes back.
    PausePlease,
    /// Source, in Valkey: writes are held back, this was the last one.
    Paused,
    /// Destination, in Valkey: may I take the slots?
    MayITake,
    /// Source, in Valkey: take them.
    Granted,
}

impl SlotSignal {
    /// The word behind `CLUSTER SYNCSLOTS`.
    #[must_use]
    pub const fn word(self) -> &'static str {
        match self {
            SlotSignal::SnapshotEnds => "SNAPSHOT-EOF",
            SlotSignal::StreamEnds => "STREAM-EOF",
            SlotSignal::Alive => "ACK",
            SlotSignal::PausePlease => "REQUEST-PAUSE",
            SlotSignal::Paused => "PAUSED",
            SlotSignal::MayITake => "REQUEST-FAILOVER",
            SlotSignal::Granted => "FAILOVER-GRANTED",
        }
    }
}

const ID: usize = 40;

/// The length of `CLUSTER SYNCSLOTS` with these words and the limits of these slots behind it.
fn syncslots(words: &[usize], slots: &SlotSet) -> u64 {
    let limits = slots.runs().flat_map(|(first, last)| [first, last]);
    let mut lengths = vec!["CLUSTER".len(), "SYNCSLOTS".len()];
    lengths.extend(words);
    lengths.extend(limits.map(|slot| digits(slot.number().into())));
    command_bytes(lengths)
}

impl SlotMessage {
    /// The length on the wire, in bytes. That of keys is their share of the file which all of them would be in.
    #[must_use]
    pub fn wire_bytes(&self) -> u64 {
        let no_slots = SlotSet::default();
        match self {
            SlotMessage::Auth => command_bytes([4, "internal connection".len(), ID]),
            SlotMessage::Introduce(_) => syncslots(&["CONF".len(), "NODE-ID".len(), ID], &no_slots),
            SlotMessage::Sync { slots, .. } => syncslots(&["SYNC".len(), ID], slots),
            SlotMessage::Channel(_) => syncslots(&["RDBCHANNEL".len(), ID], &no_slots),
            SlotMessage::Establish { slots, .. } => {
                let words = ["ESTABLISH", "SOURCE", "NAME", "SLOTSRANGE"].map(str::len);
                syncslots(&[words[0], words[1], ID, words[2], ID, words[3]], slots)
            }
            SlotMessage::Fine(text) => line_bytes(text.len()),
            SlotMessage::Refused(text) => line_bytes(text.len()),
            SlotMessage::Keys(batch) => batch.bytes,
            SlotMessage::Write(write) => write.wire_bytes(),
            SlotMessage::Applied(offset) => {
                let words = ["ACK".len(), "wait-stream-eof".len(), digits(*offset)];
                syncslots(&words, &no_slots)
            }
            SlotMessage::Signal(signal) => syncslots(&[signal.word().len()], &no_slots),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use sim_store::rng::{Purpose, Seed};
    use sim_store::slot::Slot;

    #[test]
    fn messages_have_the_length_of_their_commands() {
        let id = MigrationId::random(&mut Seed(1).stream(Purpose::Replication, 0, 0));
        let slots = Arc::new([5, 6, 100].into_iter().filter_map(Slot::new).collect::<SlotSet>());
        let bytes = |text: &str| command_bytes(text.split(' ').map(str::len).collect::<Vec<_>>());
        let sync = SlotMessage::Sync { id, slots, to: NodeIx(0) };
        assert_eq!(sync.wire_bytes(), bytes(&format!("CLUSTER SYNCSLOTS SYNC {id} 5 6 100 100")));
        let ends = SlotMessage::Signal(SlotSignal::StreamEnds);
        assert_eq!(ends.wire_bytes(), bytes("CLUSTER SYNCSLOTS STREAM-EOF"));
        assert_eq!(id.to_string().parse(), Ok(id));
    }
}
