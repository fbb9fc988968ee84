//! RDB version 9 serialisation, for DUMP, RESTORE and whole files.
//!
//! The output matches Redis 6.2 with `rdbcompression no`. The reader also accepts compressed input,
//! but only supports the modelled types.

mod file;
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

pub use file::file;
pub use library::restore_libraries_within;
pub use library::{dump_libraries, restore_libraries};
pub(crate) use stream::{item_bytes, node_bytes};
pub use write::{length_bytes, string_bytes, value as encode_value, value_bytes};

/// The RDB version of Redis 6.2.
const VERSION: u16 = 9;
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
    /// Added in Redis 7.4.
    pub(super) const HASH_WITH_DEADLINES: u8 = 24;
}

/// The reason a payload cannot be restored.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RestoreError {
    /// The RDB version is too new or the checksum is wrong.
    Footer,
    /// The value is malformed or has an unsupported type.
    Value,
}

/// Serialises a value as a DUMP payload.
#[must_use]
pub fn dump(value: &Value) -> Vec<u8> {
    let mut bytes = encode_value(value);
    bytes.extend(VERSION.to_le_bytes());
    let checksum = CHECKSUM.checksum(&bytes);
    bytes.extend(checksum.to_le_bytes());
    bytes
}

/// Deserialises a DUMP payload.
///
/// # Errors
/// Fails if the version is too new, the checksum is wrong or the value is malformed.
pub fn restore(bytes: &[u8]) -> Result<Value, RestoreError> {
    restore_within(bytes, u64::MAX).unwrap_or(Err(RestoreError::Value))
}

/// Like [`restore`], but stops and returns `None` as soon as the decoded value exceeds `limit`
/// bytes.
pub fn restore_within(bytes: &[u8], limit: u64) -> Option<Result<Value, RestoreError>> {
    decode(bytes, VERSION, limit, read::value)
}

/// Checks the footer of a payload and decodes its body. Returns `None` if decoding needs more than
/// `limit` bytes of memory.
fn decode<T>(
    bytes: &[u8],
    newest: u16,
    limit: u64,
    read: impl FnOnce(&mut read::RdbReader<'_>) -> Option<T>,
) -> Option<Result<T, RestoreError>> {
    let mut reader = match split_footer(bytes, newest) {
        Ok(body) => read::RdbReader::new(body, limit),
        Err(unreadable) => return Some(Err(unreadable)),
    };
    let decoded = read(&mut reader).ok_or(RestoreError::Value);
    (!reader.is_over_limit()).then_some(decoded)
}

/// Checks that the checksum is correct and that the version is at most `newest`. Returns the
/// payload without its footer.
fn split_footer(bytes: &[u8], newest: u16) -> Result<&[u8], RestoreError> {
    let body = bytes.len().checked_sub(FOOTER_BYTES).ok_or(RestoreError::Footer)?;
    let (body, footer) = bytes.split_at(body);
    let (version, checksum) = footer.split_at(2);
    let version = u16::from_le_bytes([version[0], version[1]]);
    let expected = CHECKSUM.checksum(&bytes[..body.len() + 2]).to_le_bytes();
    if version > newest || checksum != expected {
        return Err(RestoreError::Footer);
    }
    Ok(body)
}

/// Decodes a little-endian signed integer of one to eight bytes.
fn signed(bytes: &[u8]) -> i64 {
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
    use crate::keys::stream_group::{PendingItem, StreamGroup};
    use crate::keys::value::{Hash, Set};
    use crate::time::Millis;
    use proptest::prelude::*;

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
        payload.extend(VERSION.to_le_bytes());
        payload.extend(CHECKSUM.checksum(&payload).to_le_bytes());
        assert_eq!(restore_within(&payload, 100_000), None);
        assert_eq!(restore_within(&payload, 300_000), Some(Ok(Value::String(vec![b'x'; 264_001]))));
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
                Value::Stream(stream)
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
            let pending =
                PendingItem { consumer: b"busy".to_vec(), delivered: Millis(7), deliveries: 70 };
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
        hash.fields.shift_remove(&[b'x'; 100][..]);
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
        let Ok(Value::Stream(read)) = restore(&dump(&Value::Stream(stream.clone()))) else {
            panic!("expected a stream");
        };
        let (before, after) = (&stream.groups[&b"group"[..]], &read.groups[&b"group"[..]]);
        assert_eq!(before.pending, after.pending);
        assert!(before.consumers.keys().eq(after.consumers.keys()));
        assert_eq!(after.consumers[&b"idle"[..]].seen, Millis(5));
    }

    proptest! {
        #[test]
        fn dump_round_trips(value in value()) {
            prop_assert_eq!(restore(&dump(&value)), Ok(value));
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
        fn reading_garbage_never_panics(body in prop::collection::vec(any::<u8>(), 0..60)) {
            // The result does not matter, as long as reading does not panic.
            let _ = read::value(&mut read::RdbReader::new(&body, u64::MAX));
        }
    }
}
