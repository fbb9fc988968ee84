//! Logical sizes for the memory budget.
//!
//! Sizes depend only on the content, never on the allocator or the platform. Copy-on-write clones
//! are counted at full size, because any write can force a real copy.

use std::sync::Arc;

use crate::keys::keyspace::StoredValue;
use crate::keys::stream::Stream;
use crate::keys::value::{Set, Value};
use sim_core::{Reply, resp3};

/// The overhead of a string, or of an element of a collection.
pub const ELEMENT_BYTES: u64 = 64;

/// A running total of logical sizes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct MemoryUsage {
    pub bytes: u64,
    /// The number of objects, which bounds the cost of counting them again.
    pub objects: u64,
}

impl MemoryUsage {
    /// Adds one object with a payload of `length` bytes.
    #[inline]
    pub fn add_object(&mut self, length: usize) {
        self.bytes += ELEMENT_BYTES + length as u64;
        self.objects += 1;
    }

    #[inline]
    pub fn add_all<'a, T: Footprint + ?Sized + 'a>(
        &mut self,
        items: impl IntoIterator<Item = &'a T>,
    ) {
        for item in items {
            item.add_usage_to(self);
        }
    }

    #[inline]
    pub fn merge(&mut self, other: MemoryUsage) {
        self.bytes += other.bytes;
        self.objects += other.objects;
    }

    /// Subtracts an item that was added earlier.
    #[inline]
    pub fn remove(&mut self, item: &impl Footprint) {
        let mut removed = MemoryUsage::default();
        item.add_usage_to(&mut removed);
        self.bytes -= removed.bytes;
        self.objects -= removed.objects;
    }
}

/// Data that counts against the memory budget.
pub trait Footprint {
    /// Adds this value to `usage`.
    fn add_usage_to(&self, usage: &mut MemoryUsage);

    /// Returns the logical size in bytes.
    #[inline]
    fn footprint(&self) -> u64 {
        let mut usage = MemoryUsage::default();
        self.add_usage_to(&mut usage);
        usage.bytes
    }
}

impl Footprint for [u8] {
    #[inline]
    fn add_usage_to(&self, usage: &mut MemoryUsage) {
        usage.add_object(self.len());
    }
}

impl Footprint for Vec<u8> {
    #[inline]
    fn add_usage_to(&self, usage: &mut MemoryUsage) {
        usage.add_object(self.len());
    }
}

impl Footprint for Vec<Vec<u8>> {
    #[inline]
    fn add_usage_to(&self, usage: &mut MemoryUsage) {
        usage.add_all(self);
    }
}

impl<T: Footprint + ?Sized> Footprint for Arc<T> {
    #[inline]
    fn add_usage_to(&self, usage: &mut MemoryUsage) {
        T::add_usage_to(self, usage);
    }
}

impl Footprint for Reply {
    #[inline]
    fn add_usage_to(&self, usage: &mut MemoryUsage) {
        match self {
            Reply::Status(text) | Reply::Error(text) => usage.add_object(text.len()),
            Reply::Bulk(bytes) => usage.add_object(bytes.len()),
            Reply::Int(_) | Reply::Nil | Reply::NilArray => usage.add_object(0),
            Reply::Array(elements) => {
                usage.add_object(0);
                usage.add_all(elements);
            }
        }
    }
}

impl Footprint for resp3::Reply {
    #[inline]
    fn add_usage_to(&self, usage: &mut MemoryUsage) {
        use resp3::Reply::*;
        match self {
            Status(text) | Error(text) | Double(text) | BigNumber(text) => {
                usage.add_object(text.len())
            }
            Bulk(bytes) | Verbatim(_, bytes) => usage.add_object(bytes.len()),
            Int(_) | Nil | NilArray | Boolean(_) => usage.add_object(0),
            Array(items) | Pairs(items) | Set(items) | Push(items) | Map(items)
            | PairedMap(items) => {
                usage.add_object(0);
                usage.add_all(items);
            }
        }
    }
}

impl Footprint for StoredValue {
    fn add_usage_to(&self, usage: &mut MemoryUsage) {
        self.value.add_usage_to(usage);
    }
}

impl Footprint for Value {
    fn add_usage_to(&self, usage: &mut MemoryUsage) {
        // The value itself has a fixed overhead and no payload, as does each integer in a set.
        usage.add_object(0);
        match self {
            Value::String(bytes) => bytes.add_usage_to(usage),
            Value::List(list) => usage.add_all(list.iter()),
            Value::Set(Set::Integers(integers)) => {
                for _ in integers {
                    usage.add_object(0);
                }
            }
            Value::Set(Set::Members(members)) => usage.add_all(members.iter()),
            Value::SortedSet(set) => usage.add_all(set.iter().map(|scored| &scored.member)),
            Value::Hash(hash) => {
                for (field, value) in hash.fields.iter_unordered() {
                    field.add_usage_to(usage);
                    value.add_usage_to(usage);
                }
                usage.add_all(hash.expiring_fields().map(|(field, _)| field));
            }
            Value::Stream(stream) => add_stream_usage(stream, usage),
        }
    }
}

fn add_stream_usage(stream: &Stream, usage: &mut MemoryUsage) {
    usage.add_all(stream.iter().map(|entry| &entry.fields));
    usage.add_all(stream.nodes().map(|(node, _)| &node.master_entry.fields));

    for (producer, log) in &stream.idempotency.producers {
        producer.add_usage_to(usage);
        // Each name is stored twice: in the records and in their index.
        usage.add_all(log.records.iter().flat_map(|(name, _)| [name, name]));
    }

    for (name, group) in &stream.groups {
        name.add_usage_to(usage);
        usage.add_all(group.consumers.keys());
        usage.add_all(group.pending.values().map(|entry| &entry.consumer));
    }
}

/// Strings up to this length use the default `Vec` growth strategy.
const SMALL_STRING: usize = 1 << 12;

/// Reserves capacity for `length` bytes. Large strings grow by 12.5% instead of doubling, which
/// keeps the allocation close to the logical size.
pub(crate) fn reserve_capacity(string: &mut Vec<u8>, length: usize) {
    if length > string.capacity().max(SMALL_STRING) {
        string.reserve_exact(length.max(string.len() + string.len() / 8) - string.len());
    }
}

/// Pads a string with zeros to `length`.
pub(crate) fn zero_extend(string: &mut Vec<u8>, length: usize) {
    const ZEROS: [u8; SMALL_STRING] = [0; SMALL_STRING];
    reserve_capacity(string, length);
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
