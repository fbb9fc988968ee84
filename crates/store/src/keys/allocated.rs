//! Estimates of the memory that a real server allocates for a key, for `used_memory`.
//!
//! Unlike a [footprint](crate::keys::footprint), which bounds the simulator's own memory, an
//! estimate takes constant time: the elements of a large collection are sampled.

use crate::keys::keyspace::StoredValue;
use crate::keys::stream::StreamEntry;
use crate::keys::value::{Set, Value};

/// The hash table entry, the object header and the string headers of a key.
const KEY_OVERHEAD: u64 = 64;
/// The entry in the table of keys with a TTL.
const EXPIRY_OVERHEAD: u64 = 32;
/// The overhead of an element in a listpack.
const LISTPACK_OVERHEAD: u64 = 4;
/// The overhead of an element in a hash table.
const HASH_TABLE_OVERHEAD: u64 = 48;
/// The number of elements that are measured. Up to this size, a collection counts as a listpack.
const SAMPLE_SIZE: usize = 128;

/// Returns the estimated size of a key and its value, in bytes.
#[must_use]
pub fn allocated_bytes(key: &[u8], entry: &StoredValue) -> u64 {
    let expiry = entry.expires_at.map_or(0, |_| EXPIRY_OVERHEAD);
    KEY_OVERHEAD + key.len() as u64 + value_bytes(&entry.value) + expiry
}

/// Returns the estimated size of a value, in bytes.
#[must_use]
pub fn value_bytes(value: &Value) -> u64 {
    match value {
        Value::String(bytes) => bytes.len() as u64,
        Value::List(list) => {
            collection_bytes(list.len(), LISTPACK_OVERHEAD, &mut list.iter().map(Vec::len))
        }
        Value::Set(set @ Set::Integers(_)) => set.len() as u64 * LISTPACK_OVERHEAD,
        Value::Set(Set::Members(members)) => {
            let mut lengths = members.iter().map(|member| member.len());
            collection_bytes(members.len(), HASH_TABLE_OVERHEAD, &mut lengths)
        }
        Value::SortedSet(set) => {
            let mut lengths = set.iter().map(|scored| scored.member.len());
            // A member is in both the hash table and the skip list.
            collection_bytes(set.len(), 2 * HASH_TABLE_OVERHEAD, &mut lengths)
        }
        Value::Hash(hash) => {
            let mut lengths =
                hash.fields.iter_unordered().map(|(field, value)| field.len() + value.len());
            collection_bytes(hash.fields.len(), HASH_TABLE_OVERHEAD, &mut lengths)
        }
        Value::Stream(stream) => {
            let mut lengths = stream.iter().map(stream_entry_bytes);
            collection_bytes(stream.len(), 2 * LISTPACK_OVERHEAD, &mut lengths)
        }
    }
}

fn stream_entry_bytes(entry: &StreamEntry) -> usize {
    const WORD_OVERHEAD: usize = 2;
    entry.fields.iter().map(|word| word.len() + WORD_OVERHEAD).sum()
}

/// Returns the size of `count` elements. `overhead` applies to those of a large collection.
fn collection_bytes(count: usize, overhead: u64, lengths: &mut dyn Iterator<Item = usize>) -> u64 {
    let sampled: u64 = lengths.take(SAMPLE_SIZE).map(|length| length as u64).sum();
    if count <= SAMPLE_SIZE {
        return sampled + count as u64 * LISTPACK_OVERHEAD;
    }

    let extrapolated = sampled * count as u64 / SAMPLE_SIZE as u64;
    extrapolated + count as u64 * overhead
}
