//! The messages exchanged between a replica and its master (Appendix A).
//!
//! A connection starts with the handshake (PING, REPLCONF and PSYNC), continues with an RDB if a
//! full resync is needed, and then carries the replication stream. Offsets count the bytes of that
//! stream and determine replica ranks, so the lengths must match Redis exactly.

use std::sync::Arc;

use crate::wire::migration::SlotMessage;
use sim_core::{Args, NodeIx, Release, Slot};
use sim_store::keys::{Dump, Footprint, MemoryUsage, ReplicationId};

pub(crate) use sim_store::keys::ReplicationPosition;

/// The length of a node ID, a replication ID or an EOF mark.
const ID_LEN: usize = 40;

/// A message on a replication link.
#[derive(Debug, Clone)]
pub enum ReplMessage {
    /// The replica's `PING`, which starts the handshake.
    Ping,
    /// The replica's `AUTH`, with an optional user name and a password.
    Auth(Option<Arc<str>>, Arc<str>),
    /// The replica's `REPLCONF listening-port`.
    ListeningPort(u16),
    /// The replica's `REPLCONF ip-address`.
    Address(Arc<str>),
    /// The replica's `REPLCONF capa eof capa psync2`.
    Capabilities,
    /// Like `Capabilities`, but also names the master that the replica expects
    /// (`verify-master-id-on-sync`).
    CapabilitiesAndMasterId(NodeIx),
    /// Like `Capabilities` or `CapabilitiesAndMasterId`, from a replica that also sends `REPLCONF version`.
    /// Both commands are in the same pipeline, so they are modelled as one message.
    CapabilitiesAndVersion(Release, Option<NodeIx>),
    /// The replica's `PSYNC`. `None` requests a full resync.
    Psync(Option<ReplicationPosition>),
    /// The replica's `REPLCONF ACK`, with its offset.
    Ack(u64),
    /// `REPLCONF ACK` from a replica with an append-only file, with the fsynced offset (`FACK`).
    AckAndFsync(u64, u64),
    /// A keepalive newline from either side, which does not count towards the offset.
    Newline,
    /// A status reply from the master, such as `+PONG` or `+OK`.
    Status(&'static str),
    /// An error reply from the master, including its code but not the leading `-`.
    Error(&'static str),
    /// The master's `+FULLRESYNC`, with the position of the RDB that follows.
    FullResync {
        position: ReplicationPosition,
        /// True if the replica should report the resync to observers. This is not on a real wire.
        is_long: bool,
    },
    /// The master's `+CONTINUE`, with its current replication ID.
    Continue(ReplicationId),
    /// The length of the RDB that follows, in bytes.
    RdbSize(u64),
    /// The start of a diskless RDB transfer, which ends with an EOF mark.
    RdbStart(Arc<Dump>),
    /// One part of the RDB, by index.
    RdbChunk(Arc<Dump>, usize),
    /// A command in the replication stream.
    Command(StreamCommand),
    /// An atomic slot migration message between two masters.
    Slots(Box<SlotMessage>),
}

/// A command in the replication stream.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum StreamCommand {
    /// `PING`, which keeps the link alive.
    Ping,
    /// `SELECT 0`, sent before the first write after a full resync or a promotion.
    Select,
    /// `REPLCONF GETACK *`, which requests an immediate acknowledgement.
    GetAck,
    Write(Write),
    /// This many bytes of writes that change none of the simulated keys.
    Background(u64),
    /// The deletion of a slot's share of the ballast.
    RemoveShare(Slot),
}

/// A propagated write command, with its encoded length and slot cached.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Write {
    args: Arc<Args>,
    wire_bytes: u64,
    slot: Option<Slot>,
    /// The database that the preceding `SELECT` of the stream has selected.
    database: u32,
    /// The release of the master that added the command to the stream.
    origin: Option<Release>,
}

impl Write {
    /// Creates a write. `slot` is the slot of all its keys, if known.
    #[must_use]
    pub fn new(args: impl Into<Arc<Args>>, slot: Option<Slot>) -> Write {
        let args = args.into();
        let wire_bytes = command_bytes(args.iter().map(Vec::len));
        Write { args, wire_bytes, slot, database: 0, origin: None }
    }

    /// Makes the write apply to a database other than 0.
    #[must_use]
    pub(crate) fn in_database(self, database: u32) -> Write {
        Write { database, ..self }
    }

    #[must_use]
    pub(crate) fn database(&self) -> u32 {
        self.database
    }

    /// Returns true if the command comes from a master that runs a release other than `release`.
    #[inline]
    pub(crate) fn is_from_other_release(&self, release: Release) -> bool {
        self.origin.is_some_and(|origin| origin != release)
    }

    #[must_use]
    pub fn args(&self) -> &Arc<Args> {
        &self.args
    }

    /// Returns the encoded length in the replication stream and the append-only file.
    #[must_use]
    pub(crate) fn wire_bytes(&self) -> u64 {
        self.wire_bytes
    }

    /// Returns the slot of the command's keys, if known.
    #[must_use]
    pub(crate) fn slot(&self) -> Option<Slot> {
        self.slot
    }
}

impl ReplMessage {
    /// Returns the length on the wire in bytes.
    #[must_use]
    pub fn wire_bytes(&self) -> u64 {
        match self {
            ReplMessage::Ping => StreamCommand::Ping.wire_bytes(),
            ReplMessage::Auth(None, password) => command_bytes(["AUTH".len(), password.len()]),
            ReplMessage::Auth(Some(user), password) => {
                command_bytes(["AUTH".len(), user.len(), password.len()])
            }
            ReplMessage::ListeningPort(port) => {
                command_bytes(["REPLCONF".len(), "listening-port".len(), digits((*port).into())])
            }
            ReplMessage::Address(address) => {
                command_bytes(["REPLCONF".len(), "ip-address".len(), address.len()])
            }
            ReplMessage::Capabilities | ReplMessage::CapabilitiesAndVersion(_, None) => {
                command_bytes(["REPLCONF", "capa", "eof", "capa", "psync2"].map(str::len))
            }
            ReplMessage::CapabilitiesAndMasterId(_)
            | ReplMessage::CapabilitiesAndVersion(_, Some(_)) => command_bytes([
                "REPLCONF".len(),
                "capa".len(),
                "eof".len(),
                "capa".len(),
                "psync2".len(),
                "cluster-master".len(),
                ID_LEN,
            ]),
            ReplMessage::Psync(None) => command_bytes(["PSYNC".len(), "?".len(), "-1".len()]),
            ReplMessage::Psync(Some(known)) => {
                command_bytes(["PSYNC".len(), ID_LEN, digits(known.offset + 1)])
            }
            ReplMessage::Ack(offset) => {
                command_bytes(["REPLCONF".len(), "ACK".len(), digits(*offset)])
            }
            ReplMessage::AckAndFsync(offset, fsynced) => {
                let offset = digits(*offset);
                let fsynced = digits(*fsynced);
                command_bytes(["REPLCONF".len(), "ACK".len(), offset, "FACK".len(), fsynced])
            }
            ReplMessage::Newline => 1,
            ReplMessage::Status(text) | ReplMessage::Error(text) => line_bytes(text.len()),
            ReplMessage::FullResync { position: at, .. } => {
                line_bytes("FULLRESYNC ".len() + ID_LEN + 1 + digits(at.offset))
            }
            ReplMessage::Continue(_) => line_bytes("CONTINUE ".len() + ID_LEN),
            ReplMessage::RdbSize(bytes) => line_bytes(digits(*bytes)),
            ReplMessage::RdbStart(_) => line_bytes("EOF:".len() + ID_LEN),
            ReplMessage::RdbChunk(dump, part) => dump.part_size(*part).bytes,
            ReplMessage::Command(command) => command.wire_bytes(),
            ReplMessage::Slots(message) => message.wire_bytes(),
        }
    }
}

impl StreamCommand {
    /// Creates a write whose slot is unknown.
    #[must_use]
    pub fn write(args: impl Into<Arc<Args>>) -> StreamCommand {
        StreamCommand::Write(Write::new(args, None))
    }

    /// Creates the `SELECT` for a database.
    pub(crate) fn select(database: u32) -> StreamCommand {
        match database {
            0 => StreamCommand::Select,
            _ => StreamCommand::write(vec![b"SELECT".to_vec(), database.to_string().into_bytes()]),
        }
    }

    /// Records the release of the master that sends the command.
    #[inline]
    pub(crate) fn with_origin(mut self, release: Release) -> StreamCommand {
        if let StreamCommand::Write(write) = &mut self {
            write.origin = Some(release);
        }
        self
    }

    /// Returns the number of bytes by which the command advances the replication offset (A.3).
    #[must_use]
    pub fn wire_bytes(&self) -> u64 {
        match self {
            StreamCommand::Ping => 14,
            StreamCommand::Select => 23,
            StreamCommand::GetAck => 37,
            StreamCommand::Write(write) => write.wire_bytes,
            StreamCommand::Background(bytes) => *bytes,
            // This is a DEL of the share's name.
            StreamCommand::RemoveShare(_) => 36,
        }
    }
}

/// Returns the encoded length of a RESP array of bulk strings with the given lengths.
pub(crate) fn command_bytes<I>(lengths: I) -> u64
where
    I: IntoIterator<Item = usize>,
    I::IntoIter: ExactSizeIterator,
{
    let lengths = lengths.into_iter();
    let head = line_bytes(digits(lengths.len() as u64));
    head + lengths.map(|len| line_bytes(digits(len as u64)) + len as u64 + 2).sum::<u64>()
}

/// Returns the encoded length of a RESP line, including its type byte and CRLF.
pub(crate) const fn line_bytes(text: usize) -> u64 {
    text as u64 + 3
}

/// Returns the number of decimal digits in `number`.
pub(crate) fn digits(number: u64) -> usize {
    match number {
        0..10 => 1,
        10..100 => 2,
        _ => number.ilog10() as usize + 1,
    }
}

impl Footprint for Write {
    fn add_usage_to(&self, usage: &mut MemoryUsage) {
        self.args.add_usage_to(usage);
    }
}

impl Footprint for StreamCommand {
    fn add_usage_to(&self, usage: &mut MemoryUsage) {
        match self {
            StreamCommand::Write(write) => write.add_usage_to(usage),
            _ => usage.add_object(0),
        }
    }
}

/// An RDB in transit is not counted here, because it is already counted for the node that is saving
/// or loading it.
impl Footprint for ReplMessage {
    fn add_usage_to(&self, usage: &mut MemoryUsage) {
        match self {
            ReplMessage::Command(command) => command.add_usage_to(usage),
            _ => usage.add_object(0),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use sim_core::{RngPurpose, Seed, args};

    /// Encodes a command as RESP, as a reference for the computed lengths.
    fn encoded(words: &[Vec<u8>]) -> Vec<u8> {
        let mut bytes = format!("*{}\r\n", words.len()).into_bytes();
        for word in words {
            bytes.extend(format!("${}\r\n", word.len()).into_bytes());
            bytes.extend(word);
            bytes.extend(b"\r\n");
        }
        bytes
    }

    fn length_of(words: &str) -> u64 {
        encoded(&args(words.split(' '))).len() as u64
    }

    #[test]
    fn the_commands_that_a_master_adds_have_their_known_lengths_a3() {
        assert_eq!(StreamCommand::Ping.wire_bytes(), length_of("PING"));
        assert_eq!(StreamCommand::Select.wire_bytes(), length_of("SELECT 0"));
        assert_eq!(StreamCommand::GetAck.wire_bytes(), length_of("REPLCONF GETACK *"));
    }

    #[test]
    fn the_handshake_has_the_lengths_of_its_commands() {
        let id = ReplicationId::random(&mut Seed(1).stream(RngPurpose::Identity, 0, 0));
        let known = ReplicationPosition { id, offset: 99 };
        for (message, words) in [
            (ReplMessage::ListeningPort(7_000), "REPLCONF listening-port 7000".to_owned()),
            (ReplMessage::Address("10.0.0.1".into()), "REPLCONF ip-address 10.0.0.1".to_owned()),
            (ReplMessage::Capabilities, "REPLCONF capa eof capa psync2".to_owned()),
            (ReplMessage::Psync(None), "PSYNC ? -1".to_owned()),
            (ReplMessage::Psync(Some(known)), format!("PSYNC {id} 100")),
            (ReplMessage::Ack(0), "REPLCONF ACK 0".to_owned()),
            (ReplMessage::AckAndFsync(10, 9), "REPLCONF ACK 10 FACK 9".to_owned()),
        ] {
            assert_eq!(message.wire_bytes(), length_of(&words), "{words}");
        }
        let line = format!("+FULLRESYNC {id} 99\r\n");
        assert_eq!(
            ReplMessage::FullResync { position: known, is_long: false }.wire_bytes(),
            line.len() as u64
        );
        assert_eq!(ReplMessage::Status("OK").wire_bytes(), 5);
    }

    proptest! {
        #[test]
        fn a_write_grows_the_offset_by_its_encoded_length_a3(
            words in prop::collection::vec(prop::collection::vec(any::<u8>(), 0..130), 1..12)
        ) {
            let bytes = encoded(&words).len() as u64;
            prop_assert_eq!(StreamCommand::write(words).wire_bytes(), bytes);
        }
    }
}
