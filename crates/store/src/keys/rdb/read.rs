//! RDB value decoding. The input is untrusted, and anything malformed yields `None`.

use crate::keys::footprint::{ELEMENT_BYTES, Footprint};
use crate::keys::keyspace::Value;
use crate::keys::rdb::format::FIRST_OF_VALKEY;
use crate::keys::rdb::{intset, kind, listpack, lzf, stream, ziplist};
use crate::keys::sorted_set::SortedSet;
use crate::keys::value::{Hash, Set};
use crate::text::{float, number};
use crate::time::Millis;

/// Reads a value of type `kind` from data of the given RDB version.
pub(super) fn value(reader: &mut RdbReader<'_>, kind: u8, version: u16) -> Option<Value> {
    match kind {
        kind::STRING => reader.string().map(Value::String),
        kind::LIST => list(reader.strings(1)?),
        kind::LIST_ZIPLIST => list(reader.ziplist()?),
        kind::LIST_QUICKLIST => {
            let mut elements = Vec::new();
            for _ in 0..reader.plain_length()? {
                elements.append(&mut reader.ziplist()?);
            }
            list(elements)
        }
        kind::LIST_QUICKLIST_2 => {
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
        kind::SET => set(reader.strings(1)?),
        kind::SET_LISTPACK => set(reader.listpack()?),
        kind::SET_INTSET => {
            let integers = intset::read(&reader.packed()?)?;
            set(integers.iter().map(|integer| integer.to_string().into_bytes()).collect())
        }
        kind::SORTED_SET | kind::SORTED_SET_AS_TEXT => {
            let is_text = kind == kind::SORTED_SET_AS_TEXT;
            let members = (0..reader.plain_length()?).map(|_| {
                let member = reader.string()?;
                Some((member, if is_text { reader.text_score()? } else { reader.score()? }))
            });
            sorted_set(members.collect::<Option<_>>()?)
        }
        kind::SORTED_SET_ZIPLIST => packed_sorted_set(&reader.ziplist()?),
        kind::SORTED_SET_LISTPACK => packed_sorted_set(&reader.listpack()?),
        kind::HASH => hash(&reader.strings(2)?),
        kind::HASH_ZIPLIST => hash(&reader.ziplist()?),
        kind::HASH_LISTPACK => hash(&reader.listpack()?),
        kind::HASH_2 if version >= FIRST_OF_VALKEY => {
            let fields = (0..reader.plain_length()?).map(|_| {
                let (field, value) = (reader.string()?, reader.string()?);
                let deadline = i64::from_le_bytes(reader.array()?);
                Some((field, value, (deadline >= 0).then_some(deadline)))
            });
            hash_with_deadlines(fields)
        }
        kind::HASH_WITH_DEADLINES => {
            let first = i64::from_le_bytes(reader.array()?);
            let fields = (0..reader.plain_length()?).map(|_| {
                let deadline = match i64::try_from(reader.plain_length()?).ok()? {
                    0 => None,
                    later => Some(first.checked_add(later - 1)?),
                };
                Some((reader.string()?, reader.string()?, deadline))
            });
            hash_with_deadlines(fields)
        }
        kind::HASH_LISTPACK_WITH_DEADLINES => {
            // The earliest TTL comes first. It is repeated in the listpack.
            reader.array::<8>()?;
            hash_with_deadlines(reader.listpack()?.chunks(3).map(|entry| {
                let [field, value, deadline] = entry else { return None };
                let deadline = number::parse(deadline)?;
                Some((field.clone(), value.clone(), (deadline > 0).then_some(deadline)))
            }))
        }
        kind::STREAM_LISTPACKS
        | kind::STREAM_LISTPACKS_2
        | kind::STREAM_LISTPACKS_3
        | kind::STREAM_LISTPACKS_4
        | kind::STREAM_LISTPACKS_5 => stream::read(reader, kind).map(Box::new).map(Value::Stream),
        _ => None,
    }
}

fn list(elements: Vec<Vec<u8>>) -> Option<Value> {
    (!elements.is_empty()).then(|| Value::List(elements.into()))
}

/// Builds a set. Uses the intset encoding whenever possible, regardless of the encoding in the
/// payload.
fn set(members: Vec<Vec<u8>>) -> Option<Value> {
    let count = members.len();
    let mut set = Set::default();
    for member in members {
        set.insert(&member);
    }
    (count > 0 && set.len() == count).then_some(Value::Set(set))
}

/// Builds a sorted set. Uses the ziplist encoding whenever possible, regardless of the encoding in
/// the payload.
fn sorted_set(members: Vec<(Vec<u8>, f64)>) -> Option<Value> {
    let mut set = SortedSet::default();
    let are_good = members
        .iter()
        .all(|(member, score)| !score.is_nan() && set.insert(member, *score).is_none());
    (are_good && !set.is_empty()).then_some(Value::SortedSet(set))
}

/// Builds a sorted set from alternating members and scores.
fn packed_sorted_set(words: &[Vec<u8>]) -> Option<Value> {
    let pairs = words.chunks(2).map(|pair| {
        let [member, score] = pair else { return None };
        Some((member.clone(), float::parse_lax(score)?))
    });
    sorted_set(pairs.collect::<Option<_>>()?)
}

/// Builds a hash from fields, values and optional TTLs. An item of `None` means malformed input.
fn hash_with_deadlines(
    fields: impl Iterator<Item = Option<(Vec<u8>, Vec<u8>, Option<i64>)>>,
) -> Option<Value> {
    let mut hash = Hash::default();
    for entry in fields {
        let (field, value, deadline) = entry?;
        if !hash.insert(&field, &value) {
            return None;
        }
        if let Some(deadline) = deadline {
            hash.set_deadline(&field, Some(Millis(deadline)));
        }
    }
    (!hash.fields.is_empty()).then_some(Value::Hash(hash))
}

/// Builds a hash. Uses the ziplist encoding whenever possible, regardless of the encoding in the
/// payload.
fn hash(words: &[Vec<u8>]) -> Option<Value> {
    let mut hash = Hash::default();
    for pair in words.chunks(2) {
        let [field, value] = pair else { return None };
        if !hash.insert(field, value) {
            return None;
        }
    }
    (!hash.fields.is_empty()).then_some(Value::Hash(hash))
}

/// A decoded RDB length prefix.
enum Length {
    /// An ordinary length or count.
    Plain(usize),
    /// A marker for an integer-encoded or compressed string.
    Special(u8),
}

pub(super) struct RdbReader<'a> {
    rest: &'a [u8],
    /// The remaining memory budget for decoded data, or `None` once it is exceeded.
    budget: Option<u64>,
}

impl<'a> RdbReader<'a> {
    pub(super) fn new(rest: &'a [u8], limit: u64) -> RdbReader<'a> {
        RdbReader { rest, budget: Some(limit) }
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
    pub(super) fn packed(&mut self) -> Option<Vec<u8>> {
        let room = self.budget;
        let packed = self.string()?;
        self.allocate(packed.len() as u64 / 2 * ELEMENT_BYTES)?;
        self.budget = room;
        Some(packed)
    }

    fn ziplist(&mut self) -> Option<Vec<Vec<u8>>> {
        let elements = ziplist::read(&self.packed()?)?;
        self.allocate(elements.footprint()).map(|()| elements)
    }

    fn listpack(&mut self) -> Option<Vec<Vec<u8>>> {
        let elements = listpack::read(&self.packed()?)?;
        self.allocate(elements.footprint()).map(|()| elements)
    }

    pub(super) fn take(&mut self, count: usize) -> Option<&'a [u8]> {
        let (taken, rest) = self.rest.split_at_checked(count)?;
        self.rest = rest;
        Some(taken)
    }

    pub(super) fn array<const N: usize>(&mut self) -> Option<[u8; N]> {
        self.take(N)?.try_into().ok()
    }

    fn length(&mut self) -> Option<Length> {
        let [first] = self.array()?;
        let plain = match (first >> 6, first) {
            (0, _) => usize::from(first),
            (1, _) => {
                let [second] = self.array()?;
                usize::from(u16::from_be_bytes([first & 0x3f, second]))
            }
            (2, 0x80) => u32::from_be_bytes(self.array()?) as usize,
            (2, 0x81) => usize::try_from(u64::from_be_bytes(self.array()?)).ok()?,
            (3, _) => return Some(Length::Special(first & 0x3f)),
            _ => return None,
        };
        Some(Length::Plain(plain))
    }

    pub(super) fn plain_length(&mut self) -> Option<usize> {
        match self.length()? {
            Length::Plain(length) => Some(length),
            Length::Special(_) => None,
        }
    }

    /// Reads a number in the length encoding. Unlike a length, it may exceed `usize`.
    pub(super) fn number(&mut self) -> Option<u64> {
        match self.rest.first()? {
            0x81 => self.take(1).and_then(|_| self.array()).map(u64::from_be_bytes),
            _ => self.plain_length().map(|number| number as u64),
        }
    }

    pub(super) fn string(&mut self) -> Option<Vec<u8>> {
        self.allocate(ELEMENT_BYTES)?;
        let number = match self.length()? {
            Length::Plain(length) => {
                let string = self.take(length)?;
                return self.allocate(length as u64).map(|()| string.to_vec());
            }
            Length::Special(0) => i64::from(i8::from_le_bytes(self.array()?)),
            Length::Special(1) => i64::from(i16::from_le_bytes(self.array()?)),
            Length::Special(2) => i64::from(i32::from_le_bytes(self.array()?)),
            Length::Special(3) => {
                let (packed, length) = (self.plain_length()?, self.plain_length()?);
                let packed = self.take(packed)?;
                // Check the maximum LZF ratio first, so that an impossible length is reported as
                // corruption and not as running out of memory.
                (length <= packed.len().saturating_mul(lzf::RATIO_MAX)).then_some(())?;
                self.allocate(length as u64)?;
                return lzf::unpack(packed, length);
            }
            Length::Special(_) => return None,
        };
        Some(number.to_string().into_bytes())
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

    /// Reads a count `n`, then `n * group` strings.
    fn strings(&mut self, group: usize) -> Option<Vec<Vec<u8>>> {
        let count = self.plain_length()?.checked_mul(group)?;
        (0..count).map(|_| self.string()).collect()
    }
}
