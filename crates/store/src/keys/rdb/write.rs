//! RDB value encoding and size computation.

use crate::keys::keyspace::Value;
use crate::keys::rdb::format::FIRST_VALKEY_VERSION;
use crate::keys::rdb::listpack::{self, ListpackWriter};
use crate::keys::rdb::{RdbFormat, intset, kind, stream, ziplist};
use crate::keys::sorted_set::{SortedSet, format_score};
use crate::keys::value::{Hash, Set};
use sim_core::text::number;

/// The maximum size of a quicklist node (`list-max-ziplist-size -2`).
const QUICKLIST_NODE_BYTES: usize = 8_192;

/// Encodes a value as Redis 6.2 does, with its type byte but without a DUMP footer.
#[must_use]
pub fn encode_value(value: &Value) -> Vec<u8> {
    value_with_format(value, RdbFormat::BASELINE)
}

/// Returns the type code under which `format` stores a value (`rdbSaveObjectType`).
pub(super) fn type_code(value: &Value, format: RdbFormat) -> u8 {
    let RdbFormat { release, version } = format;
    let uses_ziplists = version < 10;
    let has_listpack_sets = version >= 11;

    match value {
        Value::String(_) => kind::STRING,

        Value::List(_) if uses_ziplists => kind::LIST_QUICKLIST,
        Value::List(_) => kind::LIST_QUICKLIST_2,

        Value::Set(Set::Integers(_)) => kind::SET_INTSET,
        Value::Set(Set::Members(members)) if has_listpack_sets && members.is_listpack(release) => {
            kind::SET_LISTPACK
        }
        Value::Set(_) => kind::SET,

        Value::SortedSet(set) if set.is_skiplist => kind::SORTED_SET,
        Value::SortedSet(_) if uses_ziplists => kind::SORTED_SET_ZIPLIST,
        Value::SortedSet(_) => kind::SORTED_SET_LISTPACK,

        Value::Hash(hash) if hash.first_deadline().is_some() => match version {
            FIRST_VALKEY_VERSION.. => kind::HASH_2,
            12.. if !hash.is_hash_table => kind::HASH_LISTPACK_WITH_DEADLINES,
            _ => kind::HASH_WITH_DEADLINES,
        },
        Value::Hash(hash) if hash.is_hash_table => kind::HASH,
        Value::Hash(_) if uses_ziplists => kind::HASH_ZIPLIST,
        Value::Hash(_) => kind::HASH_LISTPACK,

        Value::Stream(_) => match version {
            ..10 => kind::STREAM_LISTPACKS,
            10 => kind::STREAM_LISTPACKS_2,
            11 | 12 | FIRST_VALKEY_VERSION.. => kind::STREAM_LISTPACKS_3,
            _ => kind::STREAM_LISTPACKS_5,
        },
    }
}

/// Encodes a value in the given format, with its type byte but without a DUMP footer.
pub(super) fn value_with_format(value: &Value, format: RdbFormat) -> Vec<u8> {
    let kind = type_code(value, format);
    let mut out = vec![kind];
    match value {
        Value::String(bytes) => string(&mut out, bytes),
        Value::List(elements) => write_list(&mut out, elements.iter(), kind),
        Value::Set(set) => write_set(&mut out, set, kind),
        Value::SortedSet(set) => write_sorted_set(&mut out, set, kind, format),
        Value::Hash(hash) => write_hash(&mut out, hash, kind),
        Value::Stream(stream) => stream::write(&mut out, stream, kind),
    }
    out
}

fn write_list<'a>(out: &mut Vec<u8>, elements: impl Iterator<Item = &'a Vec<u8>>, kind: u8) {
    let has_listpacks = kind == kind::LIST_QUICKLIST_2;
    let nodes = if has_listpacks { listpack_nodes(elements) } else { quicklist(elements) };
    length(out, nodes.len());
    for node in nodes {
        if has_listpacks {
            length(out, kind::PACKED_NODE);
        }
        string(out, &node);
    }
}

fn write_set(out: &mut Vec<u8>, set: &Set, kind: u8) {
    match set {
        Set::Integers(integers) => string(out, &intset::write(integers)),
        Set::Members(members) if kind == kind::SET_LISTPACK => {
            string(out, &listpack::write(members.ordered(true)));
        }
        Set::Members(members) => {
            length(out, members.len());
            for member in members.ordered(false) {
                string(out, member);
            }
        }
    }
}

/// Writes a sorted set. Like Redis, this writes a skiplist in reverse so that loading always
/// inserts at the head.
fn write_sorted_set(out: &mut Vec<u8>, set: &SortedSet, kind: u8, format: RdbFormat) {
    if kind == kind::SORTED_SET {
        length(out, set.len());
        for scored in set.iter().rev() {
            string(out, &scored.member);
            out.extend(scored.score.to_le_bytes());
        }
        return;
    }

    let words = set.iter().flat_map(|scored| {
        let score = format_score(scored.score, format.release);
        [scored.member.to_vec(), score.into_bytes()]
    });
    match kind {
        kind::SORTED_SET_LISTPACK => string(out, &listpack::write(words)),
        _ => string(out, &ziplist::write(words)),
    }
}

fn write_hash(out: &mut Vec<u8>, hash: &Hash, kind: u8) {
    match kind {
        kind::HASH_ZIPLIST => string(out, &ziplist::write(fields_and_values(hash))),
        kind::HASH_LISTPACK => string(out, &listpack::write(fields_and_values(hash))),
        kind::HASH_2 => write_valkey_hash_with_deadlines(out, hash),
        kind::HASH_WITH_DEADLINES => write_hash_with_deadlines(out, hash),
        kind::HASH_LISTPACK_WITH_DEADLINES => write_listpack_with_deadlines(out, hash),
        _ => {
            length(out, hash.fields.len());
            for word in fields_and_values(hash) {
                string(out, word);
            }
        }
    }
}

fn fields_and_values(hash: &Hash) -> impl Iterator<Item = &[u8]> {
    hash.fields.iter().flat_map(|(field, value)| [field, value])
}

fn write_valkey_hash_with_deadlines(out: &mut Vec<u8>, hash: &Hash) {
    length(out, hash.fields.len());
    for (field, value) in hash.fields.iter() {
        let deadline = hash.deadline(field).map_or(-1, |deadline| deadline.0);
        string(out, field);
        string(out, value);
        out.extend(deadline.to_le_bytes());
    }
}

fn write_hash_with_deadlines(out: &mut Vec<u8>, hash: &Hash) {
    let earliest = hash.first_deadline().map_or(0, |deadline| deadline.0);
    out.extend(earliest.to_le_bytes());

    length(out, hash.fields.len());
    for (field, value) in hash.fields.iter() {
        // Each TTL is stored as its offset from the earliest TTL, plus 1. Zero means that the field
        // has no TTL.
        let offset = hash.deadline(field).map_or(0, |deadline| deadline.0 - earliest + 1);
        length(out, usize::try_from(offset).unwrap_or_default());
        string(out, field);
        string(out, value);
    }
}

fn write_listpack_with_deadlines(out: &mut Vec<u8>, hash: &Hash) {
    let earliest = hash.first_deadline().map_or(0, |deadline| deadline.0);
    out.extend(earliest.to_le_bytes());

    // Redis relies on this order to expire fields: by TTL, then the fields without one.
    let mut entries: Vec<_> =
        hash.fields.iter().map(|(field, value)| (field, value, hash.deadline(field))).collect();
    entries.sort_by_key(|(.., deadline)| deadline.map_or(i64::MAX, |deadline| deadline.0));

    let mut packed = ListpackWriter::default();
    for (field, value, deadline) in entries {
        packed.push_string(field);
        packed.push_string(value);
        packed.push_integer(deadline.map_or(0, |deadline| deadline.0));
    }
    string(out, &packed.finish());
}

/// Splits a list into listpack nodes, filling them from the head.
fn listpack_nodes<'a>(elements: impl Iterator<Item = &'a Vec<u8>>) -> Vec<Vec<u8>> {
    /// The overhead per element that Redis assumes when it checks whether an element fits.
    const OVERHEAD: usize = 8;

    let mut nodes: Vec<ListpackWriter> = Vec::new();
    for element in elements {
        if let Some(node) = nodes.last_mut()
            && node.bytes() + element.len() + OVERHEAD <= QUICKLIST_NODE_BYTES
        {
            node.push_string(element);
        } else {
            let mut node = ListpackWriter::default();
            node.push_string(element);
            nodes.push(node);
        }
    }
    nodes.into_iter().map(ListpackWriter::finish).collect()
}

/// Splits a list into ziplist nodes, filling them from the head.
fn quicklist<'a>(elements: impl Iterator<Item = &'a Vec<u8>>) -> Vec<Vec<u8>> {
    let mut nodes: Vec<Vec<&Vec<u8>>> = Vec::new();
    let mut size = QuicklistNodeSize::default();
    for element in elements {
        let fits = size.add(ziplist::content_bytes(element));
        match nodes.last_mut() {
            Some(node) if fits => node.push(element),
            _ => nodes.push(vec![element]),
        }
    }
    nodes.into_iter().map(ziplist::write).collect()
}

/// Returns the encoded size of a quicklist without building it.
fn quicklist_bytes<'a>(elements: impl Iterator<Item = &'a Vec<u8>>) -> u64 {
    let mut total = 0;
    let mut node_count = 0;
    // `size` is the estimate that decides where a node ends. `node_bytes` is the exact size.
    let mut size = QuicklistNodeSize::default();
    let mut node_bytes = 0;
    let mut previous_entry_bytes = 0;

    for element in elements {
        let content_bytes = ziplist::content_bytes(element);
        let fits = size.add(content_bytes);
        if !fits {
            // Finish the current node, if there is one, and start the next.
            if node_count > 0 {
                total += length_bytes(node_bytes) + node_bytes as u64;
            }
            node_count += 1;
            node_bytes = ziplist::EMPTY_BYTES;
            previous_entry_bytes = 0;
        }

        let entry_bytes = ziplist::prevlen_bytes(previous_entry_bytes) + content_bytes;
        node_bytes += entry_bytes;
        previous_entry_bytes = entry_bytes;
    }

    if node_count > 0 {
        total += length_bytes(node_bytes) + node_bytes as u64;
    }
    length_bytes(node_count) + total
}

/// The estimated size of the quicklist node being filled.
#[derive(Default)]
struct QuicklistNodeSize {
    used: Option<usize>,
}

impl QuicklistNodeSize {
    /// Adds an element. Returns true if the element fits in the current node, or false if it starts
    /// a new node.
    fn add(&mut self, content_bytes: usize) -> bool {
        let entry_bytes = content_bytes + ziplist::prevlen_bytes(content_bytes);
        if let Some(used) = &mut self.used
            && *used + entry_bytes <= QUICKLIST_NODE_BYTES
        {
            *used += entry_bytes;
            return true;
        }

        self.used = Some(ziplist::EMPTY_BYTES + entry_bytes);
        false
    }
}

/// Returns the size of the output of [`encode_value`].
#[must_use]
pub(crate) fn value_bytes(value: &Value) -> u64 {
    match value {
        Value::String(bytes) => 1 + string_bytes(bytes),
        Value::List(elements) => 1 + quicklist_bytes(elements.iter()),
        _ => self::encode_value(value).len() as u64,
    }
}

/// Returns the encoded size of a length prefix.
#[must_use]
pub(crate) const fn length_bytes(length: usize) -> u64 {
    match length {
        0..0x40 => 1,
        0x40..0x4000 => 2,
        0x4000..=0xffff_ffff => 5,
        _ => 9,
    }
}

/// Returns the encoded size of a string.
#[must_use]
pub(crate) fn string_bytes(bytes: &[u8]) -> u64 {
    match number::parse(bytes) {
        Some(-0x80..0x80) => 2,
        Some(-0x8000..0x8000) => 3,
        Some(-0x8000_0000..0x8000_0000) => 5,
        _ => length_bytes(bytes.len()) + bytes.len() as u64,
    }
}

/// Writes a length prefix in its shortest form.
pub(super) fn length(out: &mut Vec<u8>, length: usize) {
    write_unsigned(out, length as u64);
}

/// Writes a number in the length encoding.
pub(super) fn write_unsigned(out: &mut Vec<u8>, length: u64) {
    match length {
        0..0x40 => out.push(length as u8),
        0x40..0x4000 => out.extend((0x4000 | length as u16).to_be_bytes()),
        0x4000..=0xffff_ffff => {
            out.push(0x80);
            out.extend((length as u32).to_be_bytes());
        }
        _ => {
            out.push(0x81);
            out.extend(length.to_be_bytes());
        }
    }
}

/// Writes a string, encoding it as an integer if possible.
pub(super) fn string(out: &mut Vec<u8>, bytes: &[u8]) {
    let number = number::parse(bytes);
    if let Some(small) = number.and_then(|number| i8::try_from(number).ok()) {
        out.push(0xc0);
        out.extend(small.to_le_bytes());
    } else if let Some(middle) = number.and_then(|number| i16::try_from(number).ok()) {
        out.push(0xc1);
        out.extend(middle.to_le_bytes());
    } else if let Some(large) = number.and_then(|number| i32::try_from(number).ok()) {
        out.push(0xc2);
        out.extend(large.to_le_bytes());
    } else {
        length(out, bytes.len());
        out.extend_from_slice(bytes);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn written(bytes: &[u8]) -> u64 {
        let mut out = Vec::new();
        string(&mut out, bytes);
        out.len() as u64
    }

    proptest! {
        #[test]
        fn string_bytes_matches_encoding(
            bytes in prop::collection::vec(any::<u8>(), 0..20_000),
            number in any::<i64>(),
            shift in 0..64_u32,
        ) {
            prop_assert_eq!(string_bytes(&bytes), written(&bytes));
            let spelt = (number >> shift).to_string().into_bytes();
            prop_assert_eq!(string_bytes(&spelt), written(&spelt));
            let value = Value::String(spelt);
            prop_assert_eq!(value_bytes(&value), self::encode_value(&value).len() as u64);
        }
    }

    #[test]
    fn length_bytes_matches_encoding() {
        for bits in 0..33 {
            for number in [(1_usize << bits) - 1, 1 << bits] {
                let mut out = Vec::new();
                length(&mut out, number);
                assert_eq!(length_bytes(number), out.len() as u64, "{number}");
            }
        }
    }
}
