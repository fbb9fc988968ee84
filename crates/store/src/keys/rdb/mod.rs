//! RDB serialisation, for DUMP, RESTORE and whole files.
//!
//! The output matches that of each release with `rdbcompression no`. The reader also accepts
//! compressed input, but only supports the modelled types.

mod file;
mod format;
mod intset;
mod library;
mod listpack;
mod lzf;
mod read;
mod stream;
mod write;
mod ziplist;

use crc::{CRC_64_REDIS, Crc};

use crate::keys::keyspace::Value;

pub(crate) use file::file;
pub use format::{LoadError, RdbFormat, RdbLoader};
pub use library::dump_libraries;
pub use library::restore_libraries_with_limit;
pub(crate) use stream::{entry_bytes, node_bytes};
pub use write::encode_value;
pub(crate) use write::{length_bytes, string_bytes, value_bytes};

/// The size of the footer of a DUMP payload, which holds the version and the checksum.
const FOOTER_BYTES: usize = 10;

static CHECKSUM: Crc<u64> = Crc::<u64>::new(&CRC_64_REDIS);

/// RDB value type codes.
mod kind {
    pub(super) const STRING: u8 = 0;
    pub(super) const LIST: u8 = 1;
    pub(super) const SET: u8 = 2;
    pub(super) const SORTED_SET_AS_TEXT: u8 = 3;
    pub(super) const HASH: u8 = 4;
    pub(super) const SORTED_SET: u8 = 5;
    pub(super) const LIST_ZIPLIST: u8 = 10;
    pub(super) const SET_INTSET: u8 = 11;
    pub(super) const SORTED_SET_ZIPLIST: u8 = 12;
    pub(super) const HASH_ZIPLIST: u8 = 13;
    pub(super) const LIST_QUICKLIST: u8 = 14;
    pub(super) const STREAM_LISTPACKS: u8 = 15;
    pub(super) const HASH_LISTPACK: u8 = 16;
    pub(super) const SORTED_SET_LISTPACK: u8 = 17;
    pub(super) const LIST_QUICKLIST_2: u8 = 18;
    pub(super) const STREAM_LISTPACKS_2: u8 = 19;
    pub(super) const SET_LISTPACK: u8 = 20;
    pub(super) const STREAM_LISTPACKS_3: u8 = 21;
    /// The last type that has the same meaning in Redis and Valkey.
    pub(super) const LAST_SHARED_TYPE: u8 = STREAM_LISTPACKS_3;
    /// Valkey's hash with field TTLs.
    pub(super) const HASH_2: u8 = 22;
    pub(super) const HASH_WITH_DEADLINES: u8 = 24;
    pub(super) const HASH_LISTPACK_WITH_DEADLINES: u8 = 25;
    pub(super) const STREAM_LISTPACKS_4: u8 = 26;
    pub(super) const STREAM_LISTPACKS_5: u8 = 27;

    /// The container type of a quicklist node that holds one large element.
    pub(super) const PLAIN_NODE: usize = 1;
    /// The container type of a quicklist node that holds a listpack.
    pub(super) const PACKED_NODE: usize = 2;
}

/// The reason a payload cannot be restored.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RestoreError {
    /// The RDB version is too new or the checksum is wrong.
    Footer,
    /// The value is malformed or has an unsupported type.
    Value,
}

/// Serialises a value as a DUMP payload of Redis 6.2.
#[must_use]
pub fn dump(value: &Value) -> Vec<u8> {
    dump_with_format(value, RdbFormat::BASELINE)
}

/// Serialises a value as a DUMP payload in the given format.
#[must_use]
pub fn dump_with_format(value: &Value, format: RdbFormat) -> Vec<u8> {
    with_footer(write::value_with_format(value, format), format.version)
}

fn with_footer(mut bytes: Vec<u8>, version: u16) -> Vec<u8> {
    bytes.extend(version.to_le_bytes());
    let checksum = CHECKSUM.checksum(&bytes);
    bytes.extend(checksum.to_le_bytes());
    bytes
}

/// Deserialises a DUMP payload as Redis 6.2 does.
///
/// # Errors
/// Fails if the version is too new, the checksum is wrong or the value is malformed.
#[cfg(test)]
fn restore(bytes: &[u8]) -> Result<Value, RestoreError> {
    let loader = RdbLoader { release: RdbFormat::BASELINE.release, is_relaxed: false };
    restore_with_limit(bytes, loader, u64::MAX).unwrap_or(Err(RestoreError::Value))
}

/// Deserialises a DUMP payload as `loader` does. Stops and returns `None` as soon as the decoded
/// value exceeds `limit` bytes.
pub fn restore_with_limit(
    bytes: &[u8],
    loader: RdbLoader,
    limit: u64,
) -> Option<Result<Value, RestoreError>> {
    let accepts = |version| loader.accepts(version);
    decode(bytes, accepts, limit, |reader, version| {
        let [kind] = reader.array()?;
        if kind > kind::LAST_SHARED_TYPE && !loader.supports_all_types(version) {
            return None;
        }
        read::value(reader, kind, version)
    })
}

/// Checks the footer of a payload and decodes its body. Returns `None` if decoding needs more than
/// `limit` bytes of memory.
fn decode<T>(
    bytes: &[u8],
    accepts: impl FnOnce(u16) -> bool,
    limit: u64,
    read: impl FnOnce(&mut read::RdbReader<'_>, u16) -> Option<T>,
) -> Option<Result<T, RestoreError>> {
    let Some((body, version)) = split_footer(bytes).filter(|&(_, version)| accepts(version)) else {
        return Some(Err(RestoreError::Footer));
    };

    let mut reader = read::RdbReader::new(body, limit);
    let decoded = read(&mut reader, version);
    if reader.is_over_limit() {
        return None;
    }
    Some(decoded.ok_or(RestoreError::Value))
}

/// Returns the body and the RDB version of a payload, or `None` if the checksum is wrong.
fn split_footer(bytes: &[u8]) -> Option<(&[u8], u16)> {
    let (body, footer) = bytes.split_at(bytes.len().checked_sub(FOOTER_BYTES)?);
    let (version, checksum) = footer.split_at(2);
    let expected = CHECKSUM.checksum(&bytes[..body.len() + 2]).to_le_bytes();
    if checksum != expected {
        return None;
    }
    Some((body, u16::from_le_bytes([version[0], version[1]])))
}

/// Decodes a little-endian signed integer of one to eight bytes.
fn decode_signed(bytes: &[u8]) -> i64 {
    let sign = if bytes.last().is_some_and(|last| last & 0x80 != 0) { 0xff } else { 0 };
    let mut wide = [sign; 8];
    wide[..bytes.len()].copy_from_slice(bytes);
    i64::from_le_bytes(wide)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::keys::sorted_set::SortedSet;
    use crate::keys::stream::{Stream, StreamId};
    use crate::keys::stream_group::{PendingEntry, StreamGroup};
    use crate::keys::value::{Hash, Set};
    use proptest::prelude::*;
    use sim_core::{Millis, Version};

    #[test]
    fn a_compressed_payload_is_not_expanded_beyond_the_limit() {
        // One literal byte, then a thousand back references of 264 bytes.
        let packed = [&[0, b'x'][..], &[0xE0, 0xFF, 0].repeat(1_000)].concat();
        let mut payload = vec![kind::STRING, 0xC3];
        for length in [packed.len() as u32, 264_001] {
            payload.push(0x80);
            payload.extend(length.to_be_bytes());
        }
        payload.extend(packed);
        let payload = with_footer(payload, 9);
        let restore = |limit| restore_with_limit(&payload, loader(RdbFormat::BASELINE), limit);
        assert_eq!(restore(100_000), None);
        assert_eq!(restore(300_000), Some(Ok(Value::String(vec![b'x'; 264_001]))));
    }

    fn loader(format: RdbFormat) -> RdbLoader {
        RdbLoader { release: format.release, is_relaxed: false }
    }

    /// Each line of the file has a version, a key name and the payload that the real server
    /// returned for DUMP. The values cover all modelled types and encodings.
    #[test]
    fn real_payloads_are_restored_and_dumped_unchanged() {
        for line in include_str!("../../../tests/data/dump_payloads.txt").lines() {
            let [name, key, hex] = line.split(' ').collect::<Vec<_>>()[..] else {
                panic!("{line}")
            };
            let byte = |at| u8::from_str_radix(&hex[at..at + 2], 16).unwrap();
            let payload: Vec<u8> = (0..hex.len()).step_by(2).map(byte).collect();
            let format = RdbFormat::for_release(Version::named(name).unwrap().release());
            let value = restore_with_limit(&payload, loader(format), u64::MAX).unwrap();
            let value = value.unwrap_or_else(|error| panic!("{name} {key}: {error:?}"));
            assert_eq!(dump_with_format(&value, format), payload, "{name} {key}");
        }
    }

    fn word() -> impl Strategy<Value = Vec<u8>> {
        prop_oneof![
            prop::collection::vec(any::<u8>(), 0..80),
            any::<i64>().prop_map(|number| number.to_string().into_bytes()),
            (-200_i64..200).prop_map(|number| number.to_string().into_bytes()),
            prop::collection::vec(any::<u8>(), 60..300),
        ]
    }

    fn value() -> impl Strategy<Value = Value> {
        let words = || prop::collection::vec(word(), 1..60);
        prop_oneof![
            word().prop_map(Value::String),
            words().prop_map(|words| Value::List(words.into())),
            words().prop_map(|words| {
                let mut set = Set::default();
                for word in words {
                    set.insert(&word);
                }
                Value::Set(set)
            }),
            words().prop_map(|words| {
                let mut hash = Hash::default();
                for (at, word) in words.iter().enumerate() {
                    hash.insert(word, word);
                    if at % 5 == 4 {
                        hash.set_deadline(word, Some(Millis(1_800_000_000_000 + at as i64)));
                    }
                }
                Value::Hash(hash)
            }),
            prop::collection::vec((word(), prop::num::f64::NORMAL), 1..200).prop_map(|members| {
                let mut set = SortedSet::default();
                for (member, score) in members {
                    set.insert(&member, score);
                }
                Value::SortedSet(set)
            }),
            prop::collection::vec((words(), 1..3_000_u64), 1..12).prop_map(|items| {
                let mut stream = Stream::default();
                for (words, later) in items {
                    let words = words.iter().chain(&words).take(2 * words.len()).cloned();
                    let ms = stream.last_id.ms + later - 1;
                    let seq = stream.last_id.seq + later;
                    stream.add(StreamId { ms, seq }, words.collect());
                }
                if stream.last_id.ms % 2 == 0 {
                    add_group(&mut stream);
                }
                Value::Stream(Box::new(stream))
            }),
        ]
    }

    /// Adds a group with two consumers. All entries are pending for one of the consumers.
    fn add_group(stream: &mut Stream) {
        let mut group = StreamGroup { last_id: stream.last_id, ..StreamGroup::default() };
        for consumer in [b"busy", b"idle"] {
            group.touch_consumer(consumer, Millis(5));
        }
        for item in stream.iter() {
            let pending = PendingEntry::new(b"busy", Millis(7), 70);
            group.deliver(item.id, pending);
        }
        stream.groups.insert(b"group".to_vec(), group);
    }

    #[test]
    fn restore_picks_compact_encodings() {
        let mut set = Set::default();
        let mut hash = Hash::default();
        for word in [&[b'x'; 100][..], b"1", b"2"] {
            set.insert(word);
            hash.insert(word, b"value");
        }
        set.remove(&[b'x'; 100]);
        hash.remove(&[b'x'; 100]);
        for (value, encoding) in [(Value::Set(set), "intset"), (Value::Hash(hash), "ziplist")] {
            assert_eq!(value.encoding(), "hashtable");
            let read = restore(&dump(&value)).map(|value| value.encoding());
            assert_eq!(read, Ok(encoding));
        }
    }

    #[test]
    fn consumer_groups_survive_dump() {
        let mut stream = Stream::default();
        stream.add(StreamId { ms: 1, seq: 2 }, vec![b"field".to_vec(), b"value".to_vec()]);
        add_group(&mut stream);
        let Ok(Value::Stream(read)) = restore(&dump(&Value::Stream(Box::new(stream.clone()))))
        else {
            panic!("expected a stream");
        };
        let (before, after) = (&stream.groups[&b"group"[..]], &read.groups[&b"group"[..]]);
        // The order of deliveries within a millisecond is not saved.
        let saved = |group: &StreamGroup| -> Vec<_> {
            let entrys = group.pending.iter();
            entrys
                .map(|(id, it)| (*id, it.consumer.clone(), it.delivery_time, it.delivery_count))
                .collect()
        };
        assert_eq!(saved(before), saved(after));
        assert!(before.consumers.keys().eq(after.consumers.keys()));
        assert_eq!(after.consumers[&b"idle"[..]].seen_time, Millis(5));
    }

    proptest! {
        #[test]
        fn dump_round_trips(value in value()) {
            for (_, version) in Version::ALL {
                let format = RdbFormat::for_release(version.release());
                let restored = restore_with_limit(&dump_with_format(&value, format), loader(format), u64::MAX);
                prop_assert_eq!(restored, Some(Ok(value.clone())));
            }
        }

        #[test]
        fn computed_size_matches_encoding(
            value in value(),
            elements in prop::collection::vec(prop::collection::vec(any::<u8>(), 0..300), 0..40),
        ) {
            prop_assert_eq!(value_bytes(&value), encode_value(&value).len() as u64);
            let numbers = (0..3_000_u32).map(|number| (number * 97).to_string().into_bytes());
            let list = Value::List(elements.into_iter().chain(numbers).collect());
            prop_assert_eq!(value_bytes(&list), encode_value(&list).len() as u64);
        }

        #[test]
        fn corruption_fails_the_checksum(value in value(), at in any::<usize>(), flip in 1..=255_u8) {
            let mut bytes = dump(&value);
            let at = at % bytes.len();
            bytes[at] ^= flip;
            prop_assert_eq!(restore(&bytes), Err(RestoreError::Footer));
        }

        #[test]
        fn reading_garbage_never_panics(
            kind in 0..30_u8,
            body in prop::collection::vec(any::<u8>(), 0..60),
        ) {
            // The result does not matter, as long as reading does not panic.
            let _ = read::value(&mut read::RdbReader::new(&body, u64::MAX), kind, 80);
        }
    }
}
