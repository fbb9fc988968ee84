//! RDB snapshots, as saved to disk or sent to a replica in a full resync (A.9).
//!
//! A snapshot is written, transferred and loaded in parts. While loading, the server pauses after
//! each part to process pending events. The parts of any [ballast](Ballast) come before the keys.

use crate::keys::ballast::Ballast;
use crate::keys::keyspace::{Keyspace, StoredValue};
use crate::keys::rdb;
use sim_core::{NodeId, NodeIx, Slot, SlotSet, Span};

/// A snapshot of the keyspace, with the size and layout of its RDB file.
#[derive(Debug, Clone)]
pub struct Dump {
    /// The keyspace, which also holds the save time and the replication position.
    pub keys: Keyspace,
    /// The master's migrating and importing slots, if the file includes them.
    pub open_slots: OpenSlots,
    /// The ballast at the time of the snapshot, which also determines how long the parts take.
    pub ballast: Ballast,
    /// The number of leading parts that contain only ballast.
    ballast_parts: usize,
    /// The end of each later part.
    key_part_ends: Vec<DumpOffset>,
}

/// The migrating and importing slots that a master sends with a snapshot.
#[derive(Debug, Clone, Default)]
pub struct OpenSlots {
    /// Migrating slots and their target nodes.
    pub migrating: Vec<(Slot, NodeIx)>,
    /// Importing slots and their source nodes.
    pub importing: Vec<(Slot, NodeIx)>,
}

/// An atomic slot import that was running when Valkey saved a snapshot.
#[derive(Debug, Clone)]
pub struct SlotImport {
    /// The name of the job, which has the format of a node ID.
    pub name: NodeId,
    pub slots: SlotSet,
}

/// A position between two keys in an RDB file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DumpOffset {
    /// The number of bytes before this position.
    pub bytes: u64,
    /// The number of keys before this position.
    pub keys: usize,
}

/// The number of bytes that the child process buffers before writing.
const BLOCK_BYTES: u64 = 16 << 10;
/// The size of a snapshot part. While loading, the server handles client requests between parts
/// (`loading-process-events-interval-bytes`).
const PART_BYTES: u64 = 2 << 20;
/// Operations that take less time than this complete immediately, without scheduling an event.
pub const MIN_SCHEDULED_DURATION: Span = Span::millis(1);

/// The `used-mem` field of an RDB file, which Redis logs as 2.58 Mb.
pub const USED_MEM_AT_CREATION: u64 = 2_705_326;

/// The size of an empty Redis 6.2.3 RDB file without replication info: header, AUX fields, EOF
/// marker and checksum.
const EMPTY_BYTES: u64 = 92;
/// The size of the replication AUX fields, excluding the offset. With these fields, an empty file
/// saved at offset 0 is 175 bytes long (A.9).
const REPLICATION_BYTES: u64 = 81;
/// The size of the expiry opcode and its timestamp.
const EXPIRY_BYTES: u64 = 9;

impl Dump {
    #[must_use]
    pub fn new(keys: Keyspace) -> Dump {
        let ballast = keys.ballast;
        let head =
            EMPTY_BYTES + replication_bytes(&keys) + head_bytes(&keys) + ballast.file_bytes();
        Dump {
            ballast,
            ballast_parts: (ballast.file_bytes() / ballast.part_bytes()) as usize,
            key_part_ends: split_into_parts(&keys, head),
            keys,
            open_slots: OpenSlots::default(),
        }
    }

    /// Serialises the keys in RDB format.
    #[must_use]
    pub fn to_rdb(&self) -> Vec<u8> {
        rdb::file(&self.keys)
    }

    /// Returns the file size in bytes.
    #[must_use]
    pub fn file_size(&self) -> u64 {
        self.end().bytes
    }

    /// Returns the size as an AOF preamble, which omits the replication fields.
    #[must_use]
    pub fn bytes_of_keys(&self) -> u64 {
        self.file_size() - replication_bytes(&self.keys)
    }

    #[must_use]
    pub fn part_count(&self) -> usize {
        self.ballast_parts + self.key_part_ends.len()
    }

    /// Returns the end offset of the first block that the child process writes, or the end of the
    /// file if it is smaller than one block.
    #[must_use]
    pub fn first_block(&self) -> DumpOffset {
        let mut block = DumpOffset { bytes: self.end().bytes.min(EMPTY_BYTES), keys: 0 };
        for (_, key, entry) in self.keys.entries_from(0).take(self.part_size(0).keys) {
            if block.bytes >= BLOCK_BYTES {
                break;
            }
            block =
                DumpOffset { bytes: block.bytes + entry_bytes(key, entry), keys: block.keys + 1 };
        }
        block
    }

    fn end(&self) -> DumpOffset {
        self.key_part_ends.last().copied().unwrap_or(DumpOffset { bytes: EMPTY_BYTES, keys: 0 })
    }

    /// Returns the start offset of a part.
    #[must_use]
    pub fn part_start(&self, part: usize) -> DumpOffset {
        if part <= self.ballast_parts {
            return DumpOffset { bytes: part as u64 * self.ballast.part_bytes(), keys: 0 };
        }
        self.key_part_ends[part - self.ballast_parts - 1]
    }

    /// Returns the number of bytes and keys in a part.
    #[must_use]
    pub fn part_size(&self, part: usize) -> DumpOffset {
        let start = self.part_start(part);
        let end = self.part_start(part + 1);
        DumpOffset { bytes: end.bytes - start.bytes, keys: end.keys - start.keys }
    }

    #[must_use]
    pub fn is_last(&self, part: usize) -> bool {
        part + 1 == self.part_count()
    }
}

fn replication_bytes(keys: &Keyspace) -> u64 {
    keys.position.map_or(0, |position| {
        REPLICATION_BYTES + rdb::string_bytes(position.offset.to_string().as_bytes())
    })
}

/// Returns the size of the function libraries, plus the SELECTDB and RESIZEDB opcodes of each
/// database that has keys.
fn head_bytes(keys: &Keyspace) -> u64 {
    const OPCODE_BYTES: u64 = 1;

    let mut bytes = 0;
    for library in keys.libraries.0.values() {
        bytes += OPCODE_BYTES + rdb::string_bytes(&library.code);
    }
    for (number, database) in keys.databases() {
        if database.is_empty() {
            continue;
        }
        let select_db = OPCODE_BYTES + rdb::length_bytes(number as usize);
        let resize_db = OPCODE_BYTES
            + rdb::length_bytes(database.len())
            + rdb::length_bytes(database.expiring_count());
        bytes += select_db + resize_db;
    }
    bytes
}

/// Splits a file into parts, assuming that strings are not compressed. `head` is the number of
/// bytes in the file excluding the keys.
fn split_into_parts(keys: &Keyspace, head: u64) -> Vec<DumpOffset> {
    let mut marks = Vec::new();
    let mut offset = DumpOffset { bytes: head, keys: 0 };
    for (_, key, entry) in keys.entries_from(0) {
        let entry_end = offset.bytes + entry_bytes(key, entry);
        let crosses_boundary = entry_end / PART_BYTES > offset.bytes / PART_BYTES;
        if crosses_boundary && offset.keys > 0 {
            marks.push(offset);
        }
        offset = DumpOffset { bytes: entry_end, keys: offset.keys + 1 };
    }
    marks.push(offset);
    marks
}

fn entry_bytes(key: &[u8], entry: &StoredValue) -> u64 {
    let expiry = if entry.expires_at.is_some() { EXPIRY_BYTES } else { 0 };
    expiry + rdb::string_bytes(key) + rdb::value_bytes(&entry.value)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::keys::keyspace::Value;
    use crate::keys::library::FunctionLibrary;
    use crate::keys::position::ReplicationPosition;

    fn at(offset: u64) -> Keyspace {
        let id = "84609572bdf7fb686177b648515ed3b9103ad7df".parse().unwrap();
        let mut keys = Keyspace::default();
        keys.position = Some(ReplicationPosition { id, offset });
        keys
    }

    #[test]
    fn an_empty_data_set_has_175_bytes_a9() {
        assert_eq!(Dump::new(at(0)).file_size(), 175);
        assert_eq!(Dump::new(at(541)).file_size(), 176);
    }

    #[test]
    fn ballast_comes_first_in_parts_of_100_ms() {
        let mut keys = at(0);
        keys.insert(b"key", Value::String(b"v".to_vec()));
        let bare = Dump::new(keys.clone());
        keys.ballast = Ballast {
            bytes: 2_500_000,
            save_speed: 10_000_000,
            load_speed: 20_000_000,
            is_nominal: false,
        };
        let dump = Dump::new(keys);

        assert_eq!(dump.file_size(), bare.file_size() + 1_000_000);
        let parts: Vec<_> = (0..dump.part_count()).map(|part| dump.part_size(part)).collect();
        let full = DumpOffset { bytes: 400_000, keys: 0 };
        assert_eq!(parts, [full, full, DumpOffset { bytes: 200_000 + bare.file_size(), keys: 1 }]);
        assert_eq!(dump.ballast.time_to_save(full.bytes), Span::millis(100));
    }

    #[test]
    fn size_matches_recorded_rdb() {
        // A real server wrote a 304-byte file for 18 keys at offset 541. The key names totalled 50
        // bytes and every value was `v`. That server's version string was one byte longer than
        // ours.
        let mut keys = at(541);
        for number in (2..6).chain(10..24) {
            keys.insert(format!("k{number}").as_bytes(), Value::String(b"v".to_vec()));
        }
        assert_eq!(Dump::new(keys).file_size() + 1, 304);
    }

    #[test]
    fn computed_size_matches_serialised_size() {
        let mut keys = at(541);
        keys.saved_at = Some(1_622_073_600);
        assert_eq!(Dump::new(keys.clone()).to_rdb().len(), 176);
        keys.insert(b"mortal", Value::String(b"12".to_vec()));
        keys.set_expiry(b"mortal", Some(sim_core::Millis(1_622_073_700_000)));
        keys.insert(b"long", Value::String(vec![b'x'; 70_000]));
        keys.insert(b"list", Value::List(vec![b"one".to_vec(), b"2".to_vec()].into()));
        let library =
            FunctionLibrary { code: b"#!lua name=a\n".as_slice().into(), functions: Vec::new() };
        Arc::make_mut(&mut keys.libraries).insert("a".to_owned(), library).unwrap();
        let dump = Dump::new(keys);
        assert_eq!(dump.to_rdb().len() as u64, dump.file_size());
    }
}
