//! The value types and their encodings.
//!
//! Clients can observe the element order of Redis's compact encodings: intsets are sorted
//! numerically, and ziplist hashes keep insertion order. In Redis, hash tables have a random order.
//! To keep runs deterministic, the simulator uses byte order for sets and insertion order for
//! hashes.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasherDefault, DefaultHasher};

use indexmap::IndexMap;

use crate::keys::footprint;
use crate::keys::list::List;
use crate::keys::sorted_set::SortedSet;
use crate::keys::stream::Stream;
use crate::rules::Since;
use crate::rules::version::Release;
use crate::text::number;
use crate::time::Millis;

const LISTPACK_REPLACES_ZIPLIST: Since = Since::redis(7, 0);
const SMALL_COLLECTIONS_ARE_LISTPACKS: Since = Since::redis(7, 2);
const HAS_LISTPACKEX: Since = Since::REDIS;

/// The maximum size of an intset (`set-max-intset-entries`).
pub const INTSET_ENTRIES: usize = 512;
/// The maximum number of fields in a ziplist hash (`hash-max-ziplist-entries`).
pub const ZIPLIST_ENTRIES: usize = 512;
/// The maximum field or value length in a ziplist hash (`hash-max-ziplist-value`).
pub const ZIPLIST_VALUE: usize = 64;

/// The fields of a hash. The hasher uses fixed keys to keep runs deterministic.
pub type Fields = IndexMap<Vec<u8>, Vec<u8>, BuildHasherDefault<DefaultHasher>>;

/// The value stored at a key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Value {
    String(Vec<u8>),
    List(List),
    Set(Set),
    SortedSet(SortedSet),
    Hash(Hash),
    Stream(Stream),
}

/// A set. An intset is converted to a hash table when a non-integer member is added or when it
/// grows too large. It is never converted back.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Set {
    Integers(BTreeSet<i64>),
    Members(BTreeSet<Vec<u8>>),
}

/// A hash. Once it has outgrown the ziplist encoding, it is never converted back.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Hash {
    /// The fields in insertion order.
    pub fields: Fields,
    /// True if the hash has outgrown the ziplist encoding.
    pub table: bool,
    /// The expiry times of fields, or `None` if no field has ever had a TTL. The map is boxed
    /// because few hashes need it.
    #[expect(clippy::box_collection, reason = "boxing keeps hashes without field TTLs small")]
    deadlines: Option<Box<BTreeMap<Vec<u8>, Millis>>>,
}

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
    pub fn encoding(&self) -> &'static str {
        /// The maximum length of an `embstr` string.
        const EMBEDDED: usize = 44;
        match self {
            Value::String(bytes) if number::parse(bytes).is_some() => "int",
            Value::String(bytes) if bytes.len() <= EMBEDDED => "embstr",
            Value::String(_) => "raw",
            Value::List(_) => "quicklist",
            Value::Stream(_) => "stream",
            Value::Set(Set::Integers(_)) => "intset",
            Value::Hash(hash) if !hash.table => "ziplist",
            Value::SortedSet(set) if !set.is_large => "ziplist",
            Value::SortedSet(_) => "skiplist",
            Value::Set(Set::Members(_)) | Value::Hash(_) => "hashtable",
        }
    }
}

impl Value {
    /// Returns the OBJECT ENCODING name in `release`. Redis 7.0 replaced ziplists with listpacks,
    /// and 7.2 also uses listpacks for small sets and lists.
    #[must_use]
    pub fn encoding_in(&self, release: Release) -> &'static str {
        /// The maximum size of a listpack set (`set-max-listpack-entries`).
        const SMALL_SET: usize = 128;
        /// The maximum size of a listpack list in bytes (`list-max-listpack-size`).
        const SMALL_LIST: usize = 8_192;
        /// The approximate per-element overhead of a listpack.
        const FRAME: usize = 2;
        let is_small = match self {
            _ if !SMALL_COLLECTIONS_ARE_LISTPACKS.is_in(release) => false,
            Value::Set(Set::Members(members)) => {
                members.len() <= SMALL_SET && members.iter().all(|it| it.len() <= ZIPLIST_VALUE)
            }
            Value::List(list) => {
                list.len() <= SMALL_LIST
                    && list.iter().map(|it| it.len() + FRAME).sum::<usize>() <= SMALL_LIST
            }
            _ => false,
        };
        // A hash keeps this encoding even after its field TTLs are removed.
        if let Value::Hash(hash) = self
            && hash.deadlines.is_some()
        {
            let is_small = !hash.table && HAS_LISTPACKEX.is_in(release);
            return if is_small { "listpackex" } else { "hashtable" };
        }
        match self.encoding() {
            "ziplist" if LISTPACK_REPLACES_ZIPLIST.is_in(release) => "listpack",
            _ if is_small => "listpack",
            encoding => encoding,
        }
    }
}

impl Default for Set {
    fn default() -> Set {
        Set::Integers(BTreeSet::new())
    }
}

impl Set {
    #[must_use]
    pub fn len(&self) -> usize {
        match self {
            Set::Integers(integers) => integers.len(),
            Set::Members(members) => members.len(),
        }
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    #[must_use]
    pub fn contains(&self, member: &[u8]) -> bool {
        match self {
            Set::Integers(integers) => number::parse(member).is_some_and(|n| integers.contains(&n)),
            Set::Members(members) => members.contains(member),
        }
    }

    /// Adds a member. Returns true if it was not already present.
    pub fn insert(&mut self, member: &[u8]) -> bool {
        if let Set::Integers(integers) = self {
            if let Some(integer) = number::parse(member) {
                let new = integers.insert(integer);
                if integers.len() > INTSET_ENTRIES {
                    self.become_table();
                }
                return new;
            }
            self.become_table();
        }
        match self {
            Set::Members(members) => members.insert(member.to_vec()),
            Set::Integers(_) => false,
        }
    }

    /// Removes a member. Returns true if it was present.
    pub fn remove(&mut self, member: &[u8]) -> bool {
        match self {
            Set::Integers(integers) => number::parse(member).is_some_and(|n| integers.remove(&n)),
            Set::Members(members) => members.remove(member),
        }
    }

    /// Returns the members in iteration order.
    #[must_use]
    pub fn members(&self) -> Vec<Vec<u8>> {
        match self {
            Set::Integers(integers) => {
                integers.iter().map(|integer| integer.to_string().into_bytes()).collect()
            }
            Set::Members(members) => members.iter().cloned().collect(),
        }
    }

    fn become_table(&mut self) {
        *self = Set::Members(self.members().into_iter().collect());
    }
}

impl Hash {
    /// Returns a field's expiry time, if it has one.
    #[must_use]
    pub fn deadline(&self, field: &[u8]) -> Option<Millis> {
        self.deadlines.as_ref()?.get(field).copied()
    }

    /// Sets or clears the expiry time of an existing field.
    pub fn set_deadline(&mut self, field: &[u8], deadline: Option<Millis>) {
        match (deadline, &mut self.deadlines) {
            (Some(deadline), deadlines) => {
                deadlines.get_or_insert_default().insert(field.to_vec(), deadline);
            }
            (None, Some(deadlines)) => drop(deadlines.remove(field)),
            (None, None) => {}
        }
    }

    /// Iterates over the fields that have a TTL, with their expiry times.
    pub fn expiring_fields(&self) -> impl Iterator<Item = (&[u8], Millis)> {
        let deadlines = self.deadlines.iter().flat_map(|deadlines| deadlines.iter());
        deadlines.map(|(field, deadline)| (field.as_slice(), *deadline))
    }

    /// Deletes a field. Returns true if it existed.
    pub fn remove(&mut self, field: &[u8]) -> bool {
        self.set_deadline(field, None);
        self.fields.shift_remove(field).is_some()
    }

    /// Sets a field and clears its TTL. Returns true if the field is new.
    pub fn insert(&mut self, field: &[u8], value: &[u8]) -> bool {
        let new = match self.fields.get_mut(field) {
            Some(old) => {
                footprint::overwrite(old, value);
                false
            }
            None => self.fields.insert(field.to_vec(), value.to_vec()).is_none(),
        };
        self.set_deadline(field, None);
        let long = field.len() > ZIPLIST_VALUE || value.len() > ZIPLIST_VALUE;
        self.table |= long || self.fields.len() > ZIPLIST_ENTRIES;
        new
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn set(members: &[&str]) -> Set {
        let mut set = Set::default();
        for member in members {
            set.insert(member.as_bytes());
        }
        set
    }

    #[test]
    fn an_intset_is_sorted_by_number() {
        assert_eq!(
            set(&["10", "9", "-1"]).members(),
            [b"-1".to_vec(), b"9".to_vec(), b"10".to_vec()]
        );
    }

    #[test]
    fn non_integer_member_converts_set_permanently() {
        let mut words = set(&["1", "a", "2"]);
        assert_eq!(words.members(), [b"1".to_vec(), b"2".to_vec(), b"a".to_vec()]);
        assert!(words.remove(b"a"));
        assert_eq!(Value::Set(words).encoding(), "hashtable");
        assert_eq!(Value::Set(set(&["1"])).encoding(), "intset");
    }

    #[test]
    fn leading_zero_is_not_an_integer() {
        assert_eq!(Value::Set(set(&["01"])).encoding(), "hashtable");
        assert!(!set(&["1"]).contains(b"01"));
    }

    #[test]
    fn a_hash_keeps_the_order_of_insertion_and_outgrows_its_ziplist() {
        let mut hash = Hash::default();
        assert!(hash.insert(b"b", b"1"));
        assert!(hash.insert(b"a", b"2"));
        assert!(!hash.insert(b"b", b"3"));
        assert_eq!(hash.fields.keys().collect::<Vec<_>>(), [&b"b".to_vec(), &b"a".to_vec()]);
        assert!(!hash.table);
        hash.insert(b"a", &[b'x'; 65]);
        assert!(hash.table);
    }
}
