//! Hashes and the TTLs of their fields.

use std::collections::{BTreeMap, BTreeSet};

use crate::keys::footprint;
use crate::keys::hashed_name::HashedName;
use crate::keys::scan_table::{ScanPage, ScanTable};
use crate::keys::value::{ZIPLIST_ENTRIES_MAX, ZIPLIST_VALUE_MAX};
use sim_core::Millis;

/// A hash. Once it has outgrown the ziplist encoding, it is never converted back.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Hash {
    pub fields: Fields,
    /// True if the hash has outgrown the ziplist encoding.
    pub(crate) is_hash_table: bool,
    /// The expiry times of fields, or `None` if no field has ever had a TTL.
    deadlines: Option<Box<FieldDeadlines>>,
}

/// The fields of a hash and their values. Equality ignores the insertion order.
#[derive(Debug, Clone, Default)]
pub struct Fields(Box<FieldTable>);

#[derive(Debug, Clone, Default)]
struct FieldTable {
    /// The insertion number and the value of each field.
    entries: ScanTable<(u64, Vec<u8>)>,
    insertions: u64,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct FieldDeadlines {
    by_field: BTreeMap<Vec<u8>, Millis>,
    by_time: BTreeSet<(Millis, Vec<u8>)>,
}

impl PartialEq for Fields {
    fn eq(&self, other: &Fields) -> bool {
        self.iter_unordered().eq(other.iter_unordered())
    }
}

impl Eq for Fields {}

impl Fields {
    #[must_use]
    pub fn len(&self) -> usize {
        self.0.entries.len()
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    #[must_use]
    pub(crate) fn get(&self, field: &[u8]) -> Option<&Vec<u8>> {
        self.0.entries.get(field).map(|(_, value)| value)
    }

    #[must_use]
    pub(crate) fn contains_key(&self, field: &[u8]) -> bool {
        self.get(field).is_some()
    }

    /// Returns the field at `index`. The order is arbitrary, but stable until the hash changes.
    #[must_use]
    pub(crate) fn get_index(&self, index: usize) -> Option<(&[u8], &[u8])> {
        self.0.entries.get_index(index).map(|(field, (_, value))| (&**field, value.as_slice()))
    }

    /// Iterates over the fields and values in insertion order.
    pub fn iter(&self) -> impl Iterator<Item = (&[u8], &[u8])> {
        let mut entries: Vec<_> = self.0.entries.iter().collect();
        entries.sort_unstable_by_key(|(_, (number, _))| *number);
        entries.into_iter().map(|(field, (_, value))| (&**field, value.as_slice()))
    }

    /// Iterates over the fields in insertion order.
    #[cfg(test)]
    fn keys(&self) -> impl Iterator<Item = &[u8]> {
        self.iter().map(|(field, _)| field)
    }

    /// Iterates over the fields and values without sorting them.
    pub(crate) fn iter_unordered(&self) -> impl Iterator<Item = (&[u8], &[u8])> {
        self.0.entries.iter().map(|(field, (_, value))| (&**field, value.as_slice()))
    }

    pub(crate) fn scan_page(&self, cursor: u32, count: usize) -> ScanPage<(&[u8], &[u8])> {
        self.0.entries.scan_page(cursor, count).map(|(field, (_, value))| (field, value.as_slice()))
    }

    fn insert(&mut self, field: &[u8], value: &[u8]) -> bool {
        let FieldTable { entries, insertions } = &mut *self.0;
        if let Some((_, old)) = entries.get_mut(field) {
            footprint::overwrite(old, value);
            return false;
        }
        entries.insert(HashedName::new(field), (*insertions, value.to_vec()));
        *insertions += 1;
        true
    }
}

impl Hash {
    /// Returns a field's expiry time, if it has one.
    #[must_use]
    pub fn deadline(&self, field: &[u8]) -> Option<Millis> {
        self.deadlines.as_ref()?.by_field.get(field).copied()
    }

    /// Sets or clears the expiry time of an existing field.
    pub(crate) fn set_deadline(&mut self, field: &[u8], deadline: Option<Millis>) {
        if let Some(deadlines) = &mut self.deadlines
            && let Some((field, before)) = deadlines.by_field.remove_entry(field)
        {
            let was_indexed = deadlines.by_time.remove(&(before, field));
            debug_assert!(was_indexed, "a field's TTL is missing from the expiry index");
        }
        if let Some(deadline) = deadline {
            let deadlines = self.deadlines.get_or_insert_default();
            deadlines.by_field.insert(field.to_vec(), deadline);
            deadlines.by_time.insert((deadline, field.to_vec()));
        }
    }

    /// Iterates over the fields that have a TTL, with their expiry times, earliest first.
    pub(crate) fn expiring_fields(&self) -> impl Iterator<Item = (&[u8], Millis)> {
        let deadlines = self.deadlines.iter().flat_map(|deadlines| &deadlines.by_time);
        deadlines.map(|(deadline, field)| (field.as_slice(), *deadline))
    }

    /// Returns the earliest expiry time of any field.
    pub(crate) fn first_deadline(&self) -> Option<Millis> {
        self.expiring_fields().next().map(|(_, deadline)| deadline)
    }

    /// Returns true if a field has ever had a TTL.
    pub(super) fn has_had_deadlines(&self) -> bool {
        self.deadlines.is_some()
    }

    /// Deletes a field. Returns true if it existed.
    pub fn remove(&mut self, field: &[u8]) -> bool {
        self.set_deadline(field, None);
        self.fields.0.entries.remove(field).is_some()
    }

    /// Sets a field and clears its TTL. Returns true if the field is new.
    pub(crate) fn insert(&mut self, field: &[u8], value: &[u8]) -> bool {
        let new = self.fields.insert(field, value);
        self.set_deadline(field, None);
        let long = field.len() > ZIPLIST_VALUE_MAX || value.len() > ZIPLIST_VALUE_MAX;
        self.is_hash_table |= long || self.fields.len() > ZIPLIST_ENTRIES_MAX;
        new
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_hash_keeps_the_order_of_insertion_and_outgrows_its_ziplist() {
        let mut hash = Hash::default();
        assert!(hash.insert(b"b", b"1"));
        assert!(hash.insert(b"a", b"2"));
        assert!(!hash.insert(b"b", b"3"));
        assert_eq!(hash.fields.keys().collect::<Vec<_>>(), [b"b", b"a"]);
        assert!(!hash.is_hash_table);
        hash.insert(b"a", &[b'x'; 65]);
        assert!(hash.is_hash_table);
    }

    #[test]
    fn a_changed_deadline_replaces_the_old_one() {
        let mut hash = Hash::default();
        for (field, deadline) in [(b"a", 1), (b"b", 2), (b"c", 3)] {
            hash.insert(field, b"");
            hash.set_deadline(field, Some(Millis(deadline)));
        }
        hash.set_deadline(b"a", Some(Millis(4)));
        hash.remove(b"b");
        let expiring: Vec<_> = hash.expiring_fields().collect();
        assert_eq!(expiring, [(&b"c"[..], Millis(3)), (b"a", Millis(4))]);
    }
}
