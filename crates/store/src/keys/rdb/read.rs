//! RDB value decoding. The input is untrusted, and anything malformed yields `None`.

use crate::keys::footprint::{ELEMENT_BYTES, Footprint};
use crate::keys::keyspace::Value;
use crate::keys::rdb::format::FIRST_VALKEY_VERSION;
use crate::keys::rdb::{intset, kind, listpack, lzf, stream, ziplist};
use crate::keys::sorted_set::SortedSet;
use crate::keys::value::{Hash, Set};
use sim_core::Millis;
use sim_core::text::{float, number};

/// Reads a value of type `kind` from data of the given RDB version.
pub(super) fn value(reader: &mut RdbReader<'_>, kind: u8, version: u16) -> Option<Value> {
    match kind {
        kind::STRING => reader.string().map(Value::String),

        kind::LIST => list(reader.strings()?),
        kind::LIST_ZIPLIST => list(reader.ziplist()?),
        kind::LIST_QUICKLIST => read_ziplist_nodes(reader),
        kind::LIST_QUICKLIST_2 => read_listpack_nodes(reader),

        kind::SET => set(reader.strings()?),
        kind::SET_LISTPACK => set(reader.listpack()?),
        kind::SET_INTSET => read_intset(reader),

        kind::SORTED_SET | kind::SORTED_SET_AS_TEXT => read_skiplist(reader, kind),
        kind::SORTED_SET_ZIPLIST => packed_sorted_set(&reader.ziplist()?),
        kind::SORTED_SET_LISTPACK => packed_sorted_set(&reader.listpack()?),

        kind::HASH => hash(&reader.string_pairs()?),
        kind::HASH_ZIPLIST => hash(&reader.ziplist()?),
        kind::HASH_LISTPACK => hash(&reader.listpack()?),
        kind::HASH_2 if version >= FIRST_VALKEY_VERSION => read_valkey_hash_with_deadlines(reader),
        kind::HASH_WITH_DEADLINES => read_hash_with_deadlines(reader),
        kind::HASH_LISTPACK_WITH_DEADLINES => read_listpack_with_deadlines(reader),

        kind::STREAM_LISTPACKS
        | kind::STREAM_LISTPACKS_2
        | kind::STREAM_LISTPACKS_3
        | kind::STREAM_LISTPACKS_4
        | kind::STREAM_LISTPACKS_5 => stream::read(reader, kind).map(Box::new).map(Value::Stream),
        _ => None,
    }
}

fn read_ziplist_nodes(reader: &mut RdbReader<'_>) -> Option<Value> {
    let mut elements = Vec::new();
    for _ in 0..reader.plain_length()? {
        elements.append(&mut reader.ziplist()?);
    }
    list(elements)
}

fn read_listpack_nodes(reader: &mut RdbReader<'_>) -> Option<Value> {
    let mut elements = Vec::new();
    for _ in 0..reader.plain_length()? {
        match reader.plain_length()? {
            kind::PLAIN_NODE => elements.push(reader.string()?),
            kind::PACKED_NODE => elements.append(&mut reader.listpack()?),
            _ => return None,
        }
    }
    list(elements)
}

fn read_intset(reader: &mut RdbReader<'_>) -> Option<Value> {
    let integers = intset::read(&reader.read_packed()?)?;
    set(integers.iter().map(|integer| integer.to_string().into_bytes()).collect())
}

fn read_skiplist(reader: &mut RdbReader<'_>, kind: u8) -> Option<Value> {
    let has_text_scores = kind == kind::SORTED_SET_AS_TEXT;
    let mut members = Vec::new();
    for _ in 0..reader.plain_length()? {
        let member = reader.string()?;
        let score = if has_text_scores { reader.text_score()? } else { reader.score()? };
        members.push((member, score));
    }
    sorted_set(members)
}

/// Reads a hash in which each value is followed by its expiry time, or by -1.
fn read_valkey_hash_with_deadlines(reader: &mut RdbReader<'_>) -> Option<Value> {
    let mut hash = Hash::default();
    for _ in 0..reader.plain_length()? {
        let field = reader.string()?;
        let value = reader.string()?;
        let time = i64::from_le_bytes(reader.array()?);
        let deadline = (time >= 0).then_some(Millis(time));
        add_field(&mut hash, &field, &value, deadline)?;
    }
    non_empty_hash(hash)
}

/// Reads a hash in which each expiry time is stored as its offset from the earliest one, plus 1.
fn read_hash_with_deadlines(reader: &mut RdbReader<'_>) -> Option<Value> {
    let earliest = i64::from_le_bytes(reader.array()?);

    let mut hash = Hash::default();
    for _ in 0..reader.plain_length()? {
        let deadline = match i64::try_from(reader.plain_length()?).ok()? {
            0 => None,
            offset => Some(Millis(earliest.checked_add(offset - 1)?)),
        };
        let field = reader.string()?;
        let value = reader.string()?;
        add_field(&mut hash, &field, &value, deadline)?;
    }
    non_empty_hash(hash)
}

/// Reads a hash from a listpack in which each value is followed by its expiry time, or by 0.
fn read_listpack_with_deadlines(reader: &mut RdbReader<'_>) -> Option<Value> {
    // The earliest TTL comes first. It is repeated in the listpack.
    reader.array::<8>()?;

    let mut hash = Hash::default();
    for entry in reader.listpack()?.chunks(3) {
        let [field, value, time] = entry else { return None };
        let time = number::parse(time)?;
        let deadline = (time > 0).then_some(Millis(time));
        add_field(&mut hash, field, value, deadline)?;
    }
    non_empty_hash(hash)
}

fn list(elements: Vec<Vec<u8>>) -> Option<Value> {
    if elements.is_empty() {
        return None;
    }
    Some(Value::List(elements.into()))
}

/// Builds a set. Uses the intset encoding whenever possible, regardless of the encoding in the
/// payload.
fn set(members: Vec<Vec<u8>>) -> Option<Value> {
    if members.is_empty() {
        return None;
    }

    let mut set = Set::default();
    for member in members {
        let is_new = set.insert(&member);
        if !is_new {
            return None;
        }
    }
    Some(Value::Set(set))
}

/// Builds a sorted set. Uses the ziplist encoding whenever possible, regardless of the encoding in
/// the payload.
fn sorted_set(members: Vec<(Vec<u8>, f64)>) -> Option<Value> {
    if members.is_empty() {
        return None;
    }

    let mut set = SortedSet::default();
    for (member, score) in members {
        if score.is_nan() {
            return None;
        }
        let previous_score = set.insert(&member, score);
        if previous_score.is_some() {
            return None;
        }
    }
    Some(Value::SortedSet(set))
}

/// Builds a sorted set from alternating members and scores.
fn packed_sorted_set(words: &[Vec<u8>]) -> Option<Value> {
    let pairs = words.chunks(2).map(|pair| {
        let [member, score] = pair else { return None };
        Some((member.clone(), float::parse_lax(score)?))
    });
    sorted_set(pairs.collect::<Option<_>>()?)
}

/// Adds a field to a hash. Returns `None` if the field is a duplicate.
fn add_field(hash: &mut Hash, field: &[u8], value: &[u8], deadline: Option<Millis>) -> Option<()> {
    let is_new = hash.insert(field, value);
    if !is_new {
        return None;
    }
    if deadline.is_some() {
        hash.set_deadline(field, deadline);
    }
    Some(())
}

fn non_empty_hash(hash: Hash) -> Option<Value> {
    if hash.fields.is_empty() {
        return None;
    }
    Some(Value::Hash(hash))
}

/// Builds a hash. Uses the ziplist encoding whenever possible, regardless of the encoding in the
/// payload.
fn hash(words: &[Vec<u8>]) -> Option<Value> {
    let mut hash = Hash::default();
    for pair in words.chunks(2) {
        let [field, value] = pair else { return None };
        add_field(&mut hash, field, value, None)?;
    }
    non_empty_hash(hash)
}

// The first byte of a long length prefix.
const LENGTH_32_BIT: u8 = 0x80;
const LENGTH_64_BIT: u8 = 0x81;

// The markers of `Length::Encoded`.
const ENCODED_INT8: u8 = 0;
const ENCODED_INT16: u8 = 1;
const ENCODED_INT32: u8 = 2;
const ENCODED_LZF: u8 = 3;

/// A decoded RDB length prefix.
enum Length {
    /// An ordinary length or count.
    Plain(usize),
    /// A marker for an integer-encoded or compressed string.
    Encoded(u8),
}

pub(super) struct RdbReader<'a> {
    remaining: &'a [u8],
    /// The remaining memory budget for decoded data, or `None` once it is exceeded.
    budget: Option<u64>,
}

impl<'a> RdbReader<'a> {
    pub(super) fn new(remaining: &'a [u8], limit: u64) -> RdbReader<'a> {
        RdbReader { remaining, budget: Some(limit) }
    }

    pub(super) fn is_over_limit(&self) -> bool {
        self.budget.is_none()
    }

    /// Deducts `bytes` from the memory budget. Call this before allocating decoded data.
    pub(super) fn allocate(&mut self, bytes: u64) -> Option<()> {
        self.budget = self.budget?.checked_sub(bytes);
        self.budget.map(drop)
    }

    /// Reads a ziplist, listpack or intset, and checks that its decoded form fits in the memory
    /// budget. The check assumes the worst case of one element for every two bytes.
    pub(super) fn read_packed(&mut self) -> Option<Vec<u8>> {
        let room = self.budget;
        let packed = self.string()?;
        self.allocate(packed.len() as u64 / 2 * ELEMENT_BYTES)?;
        self.budget = room;
        Some(packed)
    }

    fn ziplist(&mut self) -> Option<Vec<Vec<u8>>> {
        let elements = ziplist::read(&self.read_packed()?)?;
        self.allocate(elements.footprint())?;
        Some(elements)
    }

    fn listpack(&mut self) -> Option<Vec<Vec<u8>>> {
        let elements = listpack::read(&self.read_packed()?)?;
        self.allocate(elements.footprint())?;
        Some(elements)
    }

    pub(super) fn take(&mut self, count: usize) -> Option<&'a [u8]> {
        let (taken, rest) = self.remaining.split_at_checked(count)?;
        self.remaining = rest;
        Some(taken)
    }

    pub(super) fn array<const N: usize>(&mut self) -> Option<[u8; N]> {
        self.take(N)?.try_into().ok()
    }

    fn length(&mut self) -> Option<Length> {
        let [first] = self.array()?;
        // The top two bits select a 6-bit length, a 14-bit length, a longer one or a marker.
        let length = match first {
            0..0x40 => usize::from(first),
            0x40..0x80 => {
                let [second] = self.array()?;
                usize::from(u16::from_be_bytes([first & 0x3f, second]))
            }
            LENGTH_32_BIT => u32::from_be_bytes(self.array()?) as usize,
            LENGTH_64_BIT => usize::try_from(u64::from_be_bytes(self.array()?)).ok()?,
            0xc0.. => return Some(Length::Encoded(first & 0x3f)),
            _ => return None,
        };
        Some(Length::Plain(length))
    }

    pub(super) fn plain_length(&mut self) -> Option<usize> {
        match self.length()? {
            Length::Plain(length) => Some(length),
            Length::Encoded(_) => None,
        }
    }

    /// Reads a number in the length encoding. Unlike a length, it may exceed `usize`.
    pub(super) fn number(&mut self) -> Option<u64> {
        if let [LENGTH_64_BIT, rest @ ..] = self.remaining {
            self.remaining = rest;
            return self.array().map(u64::from_be_bytes);
        }
        self.plain_length().map(|number| number as u64)
    }

    pub(super) fn string(&mut self) -> Option<Vec<u8>> {
        self.allocate(ELEMENT_BYTES)?;
        match self.length()? {
            Length::Plain(length) => {
                let string = self.take(length)?;
                self.allocate(length as u64)?;
                Some(string.to_vec())
            }
            Length::Encoded(ENCODED_INT8) => self.integer_string(1),
            Length::Encoded(ENCODED_INT16) => self.integer_string(2),
            Length::Encoded(ENCODED_INT32) => self.integer_string(4),
            Length::Encoded(ENCODED_LZF) => self.compressed_string(),
            Length::Encoded(_) => None,
        }
    }

    fn integer_string(&mut self, width: usize) -> Option<Vec<u8>> {
        let number = super::decode_signed(self.take(width)?);
        Some(number.to_string().into_bytes())
    }

    fn compressed_string(&mut self) -> Option<Vec<u8>> {
        let compressed_length = self.plain_length()?;
        let length = self.plain_length()?;
        let compressed = self.take(compressed_length)?;

        // Check the maximum LZF ratio first, so that an impossible length is reported as
        // corruption and not as running out of memory.
        if length > compressed_length.saturating_mul(lzf::RATIO_MAX) {
            return None;
        }
        self.allocate(length as u64)?;
        lzf::decompress(compressed, length)
    }

    fn score(&mut self) -> Option<f64> {
        self.array().map(f64::from_le_bytes)
    }

    /// Reads a score in the old text format, where the lengths 253, 254 and 255 mean NaN, `inf` and
    /// `-inf`.
    fn text_score(&mut self) -> Option<f64> {
        match self.array()? {
            [253] => None,
            [254] => Some(f64::INFINITY),
            [255] => Some(f64::NEG_INFINITY),
            [length] => float::parse_lax(self.take(usize::from(length))?),
        }
    }

    /// Reads a count, then that many strings.
    fn strings(&mut self) -> Option<Vec<Vec<u8>>> {
        self.string_groups(1)
    }

    /// Reads a count, then that many pairs of strings.
    fn string_pairs(&mut self) -> Option<Vec<Vec<u8>>> {
        self.string_groups(2)
    }

    /// Reads a count `n`, then `n * group` strings.
    fn string_groups(&mut self, group: usize) -> Option<Vec<Vec<u8>>> {
        let count = self.plain_length()?.checked_mul(group)?;
        (0..count).map(|_| self.string()).collect()
    }
}
