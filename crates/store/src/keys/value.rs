//! The value types and their encodings.
//!
//! Clients can observe the element order of Redis's compact encodings: intsets are sorted
//! numerically, and ziplists and listpacks keep insertion order. In Redis, hash tables have a random
//! order. To keep runs deterministic, the simulator lists large sets in byte order and large hashes
//! in insertion order.

use crate::keys::list::List;
use crate::keys::sorted_set::SortedSet;
use crate::keys::stream::Stream;
use sim_core::text::number;
use sim_core::{Release, Since};

pub(crate) use crate::keys::hash::Hash;
pub(crate) use crate::keys::set::Set;

const LISTPACK_REPLACES_ZIPLIST: Since = Since::redis(7, 0);
pub(super) const SMALL_COLLECTIONS_ARE_LISTPACKS: Since = Since::redis(7, 2);
const HAS_LISTPACKEX: Since = Since::REDIS;

/// The maximum size of an intset (`set-max-intset-entries`).
pub(crate) const INTSET_ENTRIES_MAX: usize = 512;
/// The maximum number of fields in a ziplist hash (`hash-max-ziplist-entries`).
pub(crate) const ZIPLIST_ENTRIES_MAX: usize = 512;
/// The maximum field or value length in a ziplist hash (`hash-max-ziplist-value`).
pub(crate) const ZIPLIST_VALUE_MAX: usize = 64;

/// The value stored at a key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Value {
    String(Vec<u8>),
    List(List),
    Set(Set),
    SortedSet(SortedSet),
    Hash(Hash),
    /// Boxed to keep the other values small.
    Stream(Box<Stream>),
}

// Every key pays for the largest variant, so the collections keep their contents behind a pointer.
const _: () = assert!(size_of::<Value>() <= 32);

impl Value {
    /// Returns the type name reported by TYPE.
    #[must_use]
    pub const fn type_name(&self) -> &'static str {
        match self {
            Value::String(_) => "string",
            Value::List(_) => "list",
            Value::Set(_) => "set",
            Value::SortedSet(_) => "zset",
            Value::Hash(_) => "hash",
            Value::Stream(_) => "stream",
        }
    }

    /// Returns the OBJECT ENCODING name in Redis 6.2.
    #[must_use]
    pub(crate) fn encoding(&self) -> &'static str {
        /// The maximum length of an `embstr` string.
        const EMBSTR_MAX: usize = 44;
        match self {
            Value::String(bytes) if number::parse(bytes).is_some() => "int",
            Value::String(bytes) if bytes.len() <= EMBSTR_MAX => "embstr",
            Value::String(_) => "raw",
            Value::List(_) => "quicklist",
            Value::Stream(_) => "stream",
            Value::Set(Set::Integers(_)) => "intset",
            Value::Hash(hash) if !hash.is_hash_table => "ziplist",
            Value::SortedSet(set) if !set.is_skiplist => "ziplist",
            Value::SortedSet(_) => "skiplist",
            Value::Set(Set::Members(_)) | Value::Hash(_) => "hashtable",
        }
    }

    /// Returns the OBJECT ENCODING name in `release`. Redis 7.0 replaced ziplists with listpacks,
    /// and 7.2 also uses listpacks for small sets and lists.
    #[must_use]
    pub(crate) fn encoding_for_release(&self, release: Release) -> &'static str {
        match self {
            // A hash keeps this encoding even after its field TTLs are removed.
            Value::Hash(hash) if hash.has_had_deadlines() => {
                if !hash.is_hash_table && HAS_LISTPACKEX.is_in(release) {
                    "listpackex"
                } else {
                    "hashtable"
                }
            }
            Value::Set(Set::Members(members)) if members.is_listpack(release) => "listpack",
            Value::List(list) if is_listpack(list, release) => "listpack",
            _ => match self.encoding() {
                "ziplist" if LISTPACK_REPLACES_ZIPLIST.is_in(release) => "listpack",
                encoding => encoding,
            },
        }
    }
}

/// Returns true if `release` stores the list as a single listpack.
fn is_listpack(list: &List, release: Release) -> bool {
    /// The maximum size of a listpack list in bytes (`list-max-listpack-size`).
    const BYTES_MAX: usize = 8_192;
    /// The approximate per-element overhead of a listpack.
    const OVERHEAD: usize = 2;

    if !SMALL_COLLECTIONS_ARE_LISTPACKS.is_in(release) || list.len() > BYTES_MAX {
        return false;
    }
    let bytes: usize = list.iter().map(|element| element.len() + OVERHEAD).sum();
    bytes <= BYTES_MAX
}
