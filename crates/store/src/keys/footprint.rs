//! Logical sizes for the memory budget.
//!
//! Sizes depend only on the content, never on the allocator or the platform. Copy-on-write clones
//! are counted at full size, because any write can force a real copy.

use std::sync::Arc;

use crate::keys::keyspace::StoredValue;
use crate::keys::stream::Stream;
use crate::keys::value::{Set, Value};
use crate::resp::Reply;
use crate::resp3;

/// The overhead of a string, or of an element of a collection.
pub const ELEMENT_BYTES: u64 = 64;

/// A running total of logical sizes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct MemoryTally {
    pub bytes: u64,
    /// The number of objects, which bounds the cost of counting them again.
    pub objects: u64,
}

impl MemoryTally {
    /// Adds one object with a payload of `length` bytes.
    #[inline]
    pub fn object(&mut self, length: usize) {
        self.bytes += ELEMENT_BYTES + length as u64;
        self.objects += 1;
    }

    #[inline]
    pub fn all<'a, T: Footprint + ?Sized + 'a>(&mut self, items: impl IntoIterator<Item = &'a T>) {
        for item in items {
            item.tally(self);
        }
    }

    #[inline]
    pub fn merge(&mut self, other: MemoryTally) {
        self.bytes += other.bytes;
        self.objects += other.objects;
    }

    /// Subtracts an item that was added earlier.
    #[inline]
    pub fn remove(&mut self, item: &impl Footprint) {
        let mut removed = MemoryTally::default();
        item.tally(&mut removed);
        self.bytes -= removed.bytes;
        self.objects -= removed.objects;
    }
}

/// Data that counts against the memory budget.
pub trait Footprint {
    /// Adds this value to `tally`.
    fn tally(&self, tally: &mut MemoryTally);

    /// Returns the logical size in bytes.
    #[inline]
    fn footprint(&self) -> u64 {
        let mut tally = MemoryTally::default();
        self.tally(&mut tally);
        tally.bytes
    }
}

impl Footprint for [u8] {
    #[inline]
    fn tally(&self, tally: &mut MemoryTally) {
        tally.object(self.len());
    }
}

impl Footprint for Vec<u8> {
    #[inline]
    fn tally(&self, tally: &mut MemoryTally) {
        tally.object(self.len());
    }
}

impl Footprint for Vec<Vec<u8>> {
    #[inline]
    fn tally(&self, tally: &mut MemoryTally) {
        tally.all(self);
    }
}

impl<T: Footprint + ?Sized> Footprint for Arc<T> {
    #[inline]
    fn tally(&self, tally: &mut MemoryTally) {
        T::tally(self, tally);
    }
}

impl Footprint for Reply {
    #[inline]
    fn tally(&self, tally: &mut MemoryTally) {
        match self {
            Reply::Status(text) | Reply::Error(text) => tally.object(text.len()),
            Reply::Bulk(bytes) => tally.object(bytes.len()),
            Reply::Int(_) | Reply::Nil | Reply::NilArray => tally.object(0),
            Reply::Array(elements) => {
                tally.object(0);
                tally.all(elements);
            }
        }
    }
}

impl Footprint for resp3::Reply {
    #[inline]
    fn tally(&self, tally: &mut MemoryTally) {
        use resp3::Reply::*;
        match self {
            Status(text) | Error(text) | Double(text) | BigNumber(text) => tally.object(text.len()),
            Bulk(bytes) | Verbatim(_, bytes) => tally.object(bytes.len()),
            Int(_) | Nil | NilArray | Boolean(_) => tally.object(0),
            Array(items) | Pairs(items) | Set(items) | Push(items) | Map(items)
            | PairedMap(items) => {
                tally.object(0);
                tally.all(items);
            }
        }
    }
}

impl Footprint for StoredValue {
    fn tally(&self, tally: &mut MemoryTally) {
        self.value.tally(tally);
    }
}

impl Footprint for Value {
    fn tally(&self, tally: &mut MemoryTally) {
        // The value itself has a fixed overhead and no payload, as does each integer in a set.
        tally.object(0);
        match self {
            Value::String(bytes) => bytes.tally(tally),
            Value::List(list) => tally.all(list.iter()),
            Value::Set(Set::Integers(integers)) => {
                for _ in integers {
                    tally.object(0);
                }
            }
            Value::Set(Set::Members(members)) => tally.all(members.iter()),
            Value::SortedSet(set) => tally.all(set.iter().map(|scored| &scored.member)),
            Value::Hash(hash) => {
                for (field, value) in hash.fields.unordered() {
                    field.tally(tally);
                    value.tally(tally);
                }
                tally.all(hash.expiring_fields().map(|(field, _)| field));
            }
            Value::Stream(stream) => tally_stream(stream, tally),
        }
    }
}

fn tally_stream(stream: &Stream, tally: &mut MemoryTally) {
    tally.all(stream.iter().map(|item| &item.words));
    tally.all(stream.nodes().map(|(node, _)| &node.master.words));

    for (producer, log) in &stream.idempotency.producers {
        producer.tally(tally);
        // Each name is stored twice: in the records and in their index.
        tally.all(log.records.iter().flat_map(|(name, _)| [name, name]));
    }

    for (name, group) in &stream.groups {
        name.tally(tally);
        tally.all(group.consumers.keys());
        tally.all(group.pending.values().map(|item| &item.consumer));
    }
}

/// Strings up to this length use the default `Vec` growth strategy.
const SMALL_STRING: usize = 1 << 12;

/// Reserves capacity for `length` bytes. Large strings grow by 12.5% instead of doubling, which
/// keeps the allocation close to the logical size.
pub fn make_room(string: &mut Vec<u8>, length: usize) {
    if length > string.capacity().max(SMALL_STRING) {
        string.reserve_exact(length.max(string.len() + string.len() / 8) - string.len());
    }
}

/// Pads a string with zeros to `length`.
pub fn zero_extend(string: &mut Vec<u8>, length: usize) {
    const ZEROS: [u8; SMALL_STRING] = [0; SMALL_STRING];
    make_room(string, length);
    // Unlike `resize`, this is also fast in debug builds.
    while string.len() < length {
        string.extend_from_slice(&ZEROS[..ZEROS.len().min(length - string.len())]);
    }
}

/// Overwrites a string, and reuses its allocation unless that is much larger than the new content.
#[inline]
pub(crate) fn overwrite(string: &mut Vec<u8>, content: &[u8]) {
    if string.capacity() > 2 * content.len() + ELEMENT_BYTES as usize {
        *string = content.to_vec();
    } else {
        content.clone_into(string);
    }
}
