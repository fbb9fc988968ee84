//! The keys of a node, grouped by slot.
//!
//! Keys are listed by slot and then by their bytes, which matches the output of CLUSTER
//! GETKEYSINSLOT in Redis 6.2. The simulator uses the same order for KEYS, whereas Redis returns
//! those keys in hash table order.

mod audit;
mod databases;
mod journal;
mod key;
mod listing;
mod prefetch;
mod slot_keys;
mod slot_share;
mod slot_table;

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::keys::ballast::Ballast;
use crate::keys::dump::SlotImport;
use crate::keys::footprint::{self, Footprint, MemoryUsage};
use crate::keys::keyspace::databases::OtherDatabases;
use crate::keys::keyspace::journal::Journal;
use crate::keys::keyspace::slot_keys::SlotKeys;
use crate::keys::keyspace::slot_table::SlotKeyTable;
use crate::keys::library::Libraries;
use crate::keys::position::ReplicationId;
use crate::keys::position::ReplicationPosition;
use crate::keys::rdb::RdbFormat;
use sim_core::{Millis, Release, Slot, SlotSet};

pub use crate::keys::keyspace::databases::CLUSTER_HAS_DATABASES;
pub use crate::keys::keyspace::key::Key;
pub(crate) use crate::keys::keyspace::listing::KeyCursor;
pub use crate::keys::keyspace::slot_share::SlotShare;
pub use crate::keys::value::Value;

/// A key's value and expiry time.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredValue {
    pub value: Value,
    /// The wall-clock time at which the key expires.
    pub expires_at: Option<Millis>,
    /// True for a string that was modified in place, which Redis stores with the `raw` encoding.
    pub is_raw: bool,
}

impl StoredValue {
    #[must_use]
    pub fn has_expired(&self, now: Millis) -> bool {
        self.expires_at.is_some_and(|deadline| deadline < now)
    }

    /// Returns the OBJECT ENCODING name in Redis 6.2.
    #[must_use]
    pub fn encoding(&self) -> &'static str {
        if self.is_raw { "raw" } else { self.value.encoding() }
    }

    /// Returns the OBJECT ENCODING name in `release`.
    #[must_use]
    pub(crate) fn encoding_for_release(&self, release: Release) -> &'static str {
        if self.is_raw { "raw" } else { self.value.encoding_for_release(release) }
    }
}

/// A dataset. Unless stated otherwise, its methods apply to the [selected](Keyspace::select)
/// database.
#[derive(Debug, Clone, Default)]
pub struct Keyspace {
    table: SlotKeyTable,
    len: usize,
    deadlines: BTreeSet<(Millis, Vec<u8>)>,
    /// An index of the hashes that have field TTLs. The deadline recorded for a hash is never later
    /// than the expiry time of its earliest field. The index may contain stale entries.
    field_deadlines: BTreeSet<(Millis, Vec<u8>)>,
    /// The sum of all key deadlines, for computing the average TTL.
    deadline_sum: i128,
    other_databases: OtherDatabases,
    /// The data that has a size but no keys. It counts as part of database 0.
    pub ballast: Ballast,
    /// The slots over which the ballast is spread.
    ballast_slots: Option<Arc<SlotSet>>,
    /// The snapshot's save time, in Unix seconds.
    pub saved_at: Option<i64>,
    /// The format of the snapshot, or of the base of the append-only file. An append-only file that
    /// consists only of commands has none.
    pub format: Option<RdbFormat>,
    /// True for an append-only file in the directory layout of Redis 7.0 and later.
    pub is_multi_part: bool,
    /// The replication offset in the manifest of an append-only file, or 0 if it has none.
    pub aof_offset: u64,
    /// The snapshot's replication ID and offset, if known.
    pub position: Option<ReplicationPosition>,
    /// The atomic slot imports that were running at the time of the snapshot.
    pub imports: Vec<SlotImport>,
    /// The replication ID at the time of the snapshot. Unlike [`Keyspace::position`], this is
    /// recorded for every snapshot. Real RDB files do not contain it, so only observers may use it.
    pub snapshot_replid: Option<ReplicationId>,
    /// The number of times the keyspace has been flushed. Observers need this to detect a flush,
    /// which does not change the replication ID. Nodes never read it.
    pub flush_count: u32,
    /// The undo log of changes since the last AOF fsync.
    journal: Journal,
    /// The loaded function libraries, which are saved and replicated along with the keys.
    pub libraries: Arc<Libraries>,
}

impl PartialEq for Keyspace {
    fn eq(&self, other: &Keyspace) -> bool {
        let same_metadata = self.saved_at == other.saved_at
            && self.position == other.position
            && self.libraries == other.libraries;
        if !same_metadata || self.total_len() != other.total_len() {
            return false;
        }

        self.databases().all(|(number, keys)| match other.database(number) {
            Some(other_keys) => keys.iter_unordered().eq(other_keys.iter_unordered()),
            None => keys.is_empty(),
        })
    }
}

impl Eq for Keyspace {}

impl Keyspace {
    #[must_use]
    pub fn len(&self) -> usize {
        self.len
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Looks up a key without checking whether it has expired.
    #[must_use]
    pub fn get<'k>(&self, key: impl Into<Key<'k>>) -> Option<&StoredValue> {
        let key = key.into();
        self.table.slot(key.slot)?.get(&key)
    }

    /// Returns a key's entry for modification. Use [`Keyspace::set_expiry`] to change its TTL.
    pub(crate) fn entry_mut<'k>(&mut self, key: impl Into<Key<'k>>) -> Option<&mut StoredValue> {
        let key = key.into();
        let has_journal = self.has_journal();
        let keys = self.table.slot_mut(key.slot)?;
        // Check that the key exists first, to avoid cloning a shared slot unnecessarily.
        if has_journal || Arc::strong_count(keys) > 1 {
            let before = keys.get(&key)?;
            if self.journal.needs_entry(&key) {
                self.journal.record(&key, Some(before));
            }
        }
        Arc::make_mut(keys).get_mut(&key)
    }

    /// Records a key's current state in the journal before it is modified.
    fn record_in_journal(&mut self, key: Key<'_>) {
        if self.journal.needs_entry(&key) {
            let before = self.get(key).cloned();
            self.journal.record(&key, before.as_ref());
        }
    }

    pub fn value_mut<'k>(&mut self, key: impl Into<Key<'k>>) -> Option<&mut Value> {
        self.entry_mut(key).map(|entry| &mut entry.value)
    }

    /// Sets a key's value. An existing key keeps its TTL.
    pub fn insert<'k>(&mut self, key: impl Into<Key<'k>>, value: Value) {
        let key = key.into();
        self.record_in_journal(key);

        // A hash with field TTLs is indexed by the earliest of them.
        if let Value::Hash(hash) = &value
            && let Some(deadline) = hash.first_deadline()
        {
            self.field_deadlines.insert((deadline, key.to_vec()));
        }

        if let Some(keys) = self.table.slot_mut(key.slot)
            && let Some(entry) = Arc::make_mut(keys).get_mut(&key)
        {
            entry.value = value;
            entry.is_raw = false;
        } else {
            self.table.insert(
                key.slot,
                &key,
                StoredValue { value, expires_at: None, is_raw: false },
            );
            self.len += 1;
        }
    }

    /// Inserts an entry, preserving its TTL and encoding.
    pub(crate) fn insert_entry(&mut self, key: &[u8], entry: StoredValue) {
        self.insert(key, entry.value);
        self.set_expiry(key, entry.expires_at);
        if entry.is_raw {
            self.make_raw(key);
        }
    }

    /// Sets a key to a string, reusing the old string's allocation if possible.
    pub fn insert_string<'k>(&mut self, key: impl Into<Key<'k>>, string: &[u8]) {
        let key = key.into();
        match self.entry_mut(key) {
            Some(StoredValue { value: Value::String(old), is_raw, .. }) => {
                footprint::overwrite(old, string);
                *is_raw = false;
            }
            _ => self.insert(key, Value::String(string.to_vec())),
        }
    }

    /// Marks a string as modified in place, which gives it the `raw` encoding.
    pub(crate) fn make_raw<'k>(&mut self, key: impl Into<Key<'k>>) {
        if let Some(entry) = self.entry_mut(key) {
            entry.is_raw = true;
        }
    }

    /// Returns the keyspace that results from loading this snapshot. Loading resets string
    /// encodings.
    #[must_use]
    pub fn after_load(&self) -> Keyspace {
        let mut loaded = self.after_aof_replay();
        for (_, database) in &mut loaded.other_databases.unselected {
            *database = database.after_load();
        }

        for keys in loaded.table.occupied_mut() {
            // A slot without raw strings stays shared with the snapshot.
            if keys.iter_unordered().any(|(_, entry)| entry.is_raw) {
                for entry in Arc::make_mut(keys).values_mut() {
                    entry.is_raw = false;
                }
            }
        }
        loaded
    }

    /// Returns the keyspace as if it had been rebuilt by replaying commands, which preserves string
    /// encodings.
    #[must_use]
    pub fn after_aof_replay(&self) -> Keyspace {
        let mut keys = Keyspace {
            saved_at: None,
            format: None,
            is_multi_part: false,
            aof_offset: 0,
            position: None,
            imports: Vec::new(),
            ..self.clone()
        };
        keys.select(0);
        keys
    }

    /// Returns a copy that contains only the keys in `slots`, and no ballast.
    #[must_use]
    pub fn filter_slots(&self, slots: &SlotSet) -> Keyspace {
        let mut copy = self.after_aof_replay();
        copy.clear_ballast();
        for slot in self.occupied_slots() {
            if !slots.contains(slot) {
                copy.delete_slot(slot);
            }
        }
        copy
    }

    /// Loads `count` keys from a snapshot, starting at index `from`.
    pub fn load_part(&mut self, copy: &Keyspace, from: usize, count: usize) {
        for (database, key, entry) in copy.entries_from(from).take(count) {
            self.select(database);
            self.insert(key, entry.value.clone());
            self.set_expiry(key, entry.expires_at);
        }
        self.select(0);
    }

    pub fn remove<'k>(&mut self, key: impl Into<Key<'k>>) -> Option<StoredValue> {
        let key = key.into();
        let entry = self.table.remove(key.slot, &key)?;
        self.journal.record(&key, Some(&entry));
        self.len -= 1;
        if let Some(deadline) = entry.expires_at {
            self.drop_deadline(deadline, key.to_vec());
        }
        Some(entry)
    }

    /// Sets or clears a key's expiry time, and returns the previous expiry time.
    pub fn set_expiry<'k>(
        &mut self,
        key: impl Into<Key<'k>>,
        expires: Option<Millis>,
    ) -> Option<Millis> {
        let key = key.into();
        let entry = self.entry_mut(key)?;
        let previous = std::mem::replace(&mut entry.expires_at, expires);
        if previous == expires {
            return previous;
        }

        if let Some(deadline) = previous {
            self.drop_deadline(deadline, key.to_vec());
        }
        if let Some(deadline) = expires {
            self.deadlines.insert((deadline, key.to_vec()));
            self.deadline_sum += i128::from(deadline.0);
        }
        previous
    }

    /// Deletes the keys of the selected database, and returns how many there were.
    pub fn clear_selected(&mut self) -> usize {
        let deleted = self.len;
        // Observers use this counter to detect a flush of database 0.
        if self.selected() == 0 {
            self.flush_count += 1;
            self.clear_ballast();
        }

        let mut journal = std::mem::take(&mut self.journal);
        for (key, entry) in self.iter_unordered() {
            journal.record(key, Some(entry));
        }

        *self = Keyspace {
            other_databases: std::mem::take(&mut self.other_databases),
            libraries: std::mem::take(&mut self.libraries),
            journal,
            ballast: self.ballast,
            ballast_slots: self.ballast_slots.take(),
            snapshot_replid: self.snapshot_replid,
            flush_count: self.flush_count,
            ..Keyspace::default()
        };
        deleted
    }

    /// Adds a hash to the field expiry index. Call this after setting a field's TTL.
    pub fn note_field_deadline<'k>(&mut self, key: impl Into<Key<'k>>) {
        let key = key.into();
        let Some(StoredValue { value: Value::Hash(hash), .. }) = self.get(key) else { return };
        if let Some(first) = hash.first_deadline() {
            self.field_deadlines.insert((first, key.to_vec()));
        }
    }

    /// Returns true if any hash field may have a TTL.
    #[inline]
    pub fn has_field_deadlines(&self) -> bool {
        !self.field_deadlines.is_empty()
    }

    /// Returns true if any hash may have expired fields.
    #[inline]
    pub fn has_expired_fields(&self, now: Millis) -> bool {
        self.field_deadlines.first().is_some_and(|(first, _)| *first < now)
    }

    /// Pops the next hash from the field expiry index and returns its expired fields. The caller
    /// must [re-index](Keyspace::note_field_deadline) the hash afterwards.
    pub fn take_expired_fields(&mut self, now: Millis) -> Option<(Vec<u8>, Vec<Vec<u8>>)> {
        if !self.has_expired_fields(now) {
            return None;
        }
        let (_, key) = self.field_deadlines.pop_first()?;
        let fields = match self.get(&key).map(|entry| &entry.value) {
            Some(Value::Hash(hash)) => {
                let expired = hash.expiring_fields().take_while(|(_, deadline)| *deadline < now);
                expired.map(|(field, _)| field.to_vec()).collect()
            }
            _ => Vec::new(),
        };
        Some((key, fields))
    }

    /// Returns the number of hashes that have a field with a TTL.
    pub fn hashes_with_deadlines(&self) -> usize {
        // The index can list a key several times, and can contain stale entries.
        let keys: BTreeSet<&[u8]> =
            self.field_deadlines.iter().map(|(_, key)| key.as_slice()).collect();
        keys.into_iter().filter(|key| self.has_field_deadline(key)).count()
    }

    fn has_field_deadline(&self, key: &[u8]) -> bool {
        let Some(StoredValue { value: Value::Hash(hash), .. }) = self.get(key) else {
            return false;
        };
        hash.first_deadline().is_some()
    }

    /// Returns the number of keys with a TTL.
    #[must_use]
    pub fn expiring_count(&self) -> usize {
        self.deadlines.len()
    }

    /// Iterates over the keys with a TTL, earliest deadline first.
    pub fn deadlines(&self) -> impl Iterator<Item = (Millis, &[u8])> {
        self.deadlines.iter().map(|(deadline, key)| (*deadline, key.as_slice()))
    }

    fn drop_deadline(&mut self, deadline: Millis, key: Vec<u8>) {
        let was_indexed = self.deadlines.remove(&(deadline, key));
        debug_assert!(was_indexed, "a TTL is missing from the expiry index");
        self.deadline_sum -= i128::from(deadline.0);
    }

    /// Returns the mean expiry time, or `None` if no key has a TTL.
    #[must_use]
    pub fn mean_deadline(&self) -> Option<Millis> {
        let mean = self.deadline_sum.checked_div(self.deadlines.len() as i128)?;
        i64::try_from(mean).ok().map(Millis)
    }

    /// Returns the number of keys in a slot (§9.13).
    #[must_use]
    pub fn count_in_slot(&self, slot: Slot) -> usize {
        self.table.slot(slot).map_or(0, SlotKeys::len)
    }

    /// Deletes a slot's data from all databases, and returns how many keys it had (§5.8.6).
    pub fn delete_slot(&mut self, slot: Slot) -> usize {
        self.remove_share(slot);
        let mut deleted = 0;
        for (_, database) in &mut self.other_databases.unselected {
            deleted += database.delete_slot(slot);
        }

        let Some(keys) = self.table.take_slot(slot) else { return deleted };
        self.len -= keys.len();
        for (key, entry) in keys.iter_unordered() {
            self.journal.record(key, Some(entry));
            if let Some(deadline) = entry.expires_at {
                self.drop_deadline(deadline, key.to_vec());
            }
        }
        deleted + keys.len()
    }
}

impl Footprint for Keyspace {
    fn add_usage_to(&self, usage: &mut MemoryUsage) {
        for (key, entry) in self.iter_unordered() {
            key.add_usage_to(usage);
            entry.add_usage_to(usage);
        }
        usage.add_all(self.deadlines.iter().chain(&self.field_deadlines).map(|(_, key)| key));
        usage.add_all(self.libraries.0.values().map(|library| &library.code));
        self.journal.add_usage_to(usage);
        for (_, database) in &self.other_databases.unselected {
            database.add_usage_to(usage);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use std::collections::BTreeMap;

    #[derive(Debug, Clone)]
    enum Step {
        Insert(u8, u8),
        Remove(u8),
        Expire(u8, Option<i64>),
        DeleteSlot(u8),
    }

    fn step() -> impl Strategy<Value = Step> {
        prop_oneof![
            (0..20_u8, any::<u8>()).prop_map(|(key, value)| Step::Insert(key, value)),
            (0..20_u8).prop_map(Step::Remove),
            (0..20_u8, prop::option::of(0..5_i64)).prop_map(|(key, at)| Step::Expire(key, at)),
            (0..20_u8).prop_map(Step::DeleteSlot),
        ]
    }

    fn key(number: u8) -> Vec<u8> {
        format!("{{{}}}{number}", number / 3).into_bytes()
    }

    proptest! {
        #[test]
        fn counts_and_deadlines_follow_the_keys(steps in prop::collection::vec(step(), 0..80)) {
            let mut keys = Keyspace::default();
            let mut model: BTreeMap<Vec<u8>, (u8, Option<i64>)> = BTreeMap::new();
            for step in steps {
                match step {
                    Step::Insert(number, value) => {
                        keys.insert_string(&key(number), &[value]);
                        model.entry(key(number)).or_default().0 = value;
                    }
                    Step::Remove(number) => {
                        let removed = keys.remove(&key(number)).is_some();
                        prop_assert_eq!(removed, model.remove(&key(number)).is_some());
                    }
                    Step::Expire(number, at) => {
                        keys.set_expiry(&key(number), at.map(Millis));
                        if let Some((_, expires)) = model.get_mut(&key(number)) {
                            *expires = at;
                        }
                    }
                    Step::DeleteSlot(number) => {
                        let slot = Slot::of_key(&key(number));
                        let before = model.len();
                        model.retain(|key, _| Slot::of_key(key) != slot);
                        prop_assert_eq!(keys.delete_slot(slot), before - model.len());
                    }
                }
            }
            prop_assert_eq!(keys.len(), model.len());
            let shown: BTreeMap<Vec<u8>, (u8, Option<i64>)> = keys
                .iter()
                .map(|(key, entry)| {
                    let Value::String(bytes) = &entry.value else { unreachable!() };
                    (key.to_vec(), (bytes[0], entry.expires_at.map(|at| at.0)))
                })
                .collect();
            prop_assert_eq!(&shown, &model);
            let expiring = model.values().filter(|(_, expires)| expires.is_some()).count();
            prop_assert_eq!(keys.expiring_count(), expiring);
            prop_assert_eq!(keys.deadlines().count(), expiring);
            let sum: i64 = keys.deadlines().map(|(deadline, _)| deadline.0).sum();
            prop_assert_eq!(keys.mean_deadline(), sum.checked_div(expiring as i64).map(Millis));
            let counted: usize = keys.slots().map(|slot| keys.count_in_slot(slot)).sum();
            prop_assert_eq!(counted, model.len());
            let indexed: BTreeSet<&[u8]> = (0..=counted).filter_map(|at| keys.key_at(at)).collect();
            prop_assert!(indexed.into_iter().eq(model.keys()));
            prop_assert!(keys.iter_from(counted / 2).eq(keys.iter().skip(counted / 2)));
        }
    }

    #[test]
    fn clone_is_unaffected_by_later_writes() {
        let mut keys = Keyspace::default();
        keys.insert_string(b"{t}a", b"1");
        keys.insert_string(b"{t}b", b"1");
        let copy = keys.clone();
        keys.insert_string(b"{t}a", b"2");
        keys.remove(b"{t}b");
        keys.insert_string(b"other", b"3");
        let shown = |keys: &Keyspace| {
            let entries = keys.iter().map(|(key, entry)| (key.to_vec(), entry.value.clone()));
            entries.collect::<Vec<_>>()
        };
        let one = |key: &str, value: &str| (key.into(), Value::String(value.into()));
        assert_eq!(shown(&copy), [one("{t}a", "1"), one("{t}b", "1")]);
        assert_eq!((copy.len(), keys.len()), (2, 2));
        assert!(keys != copy);
        keys.remove(b"other");
        keys.insert_string(b"{t}b", b"1");
        keys.insert_string(b"{t}a", b"1");
        assert!(keys == copy);
    }

    #[test]
    fn the_keys_of_a_slot_come_in_byte_order_9_14() {
        let mut keys = Keyspace::default();
        for key in ["{t}b", "{t}a", "{t}", "other"] {
            keys.insert_string(key.as_bytes(), b"");
        }
        let slot = Slot::of_key(b"{t}");
        let shown: Vec<&[u8]> = keys.keys_in_slot(slot).collect();
        assert_eq!(shown, [b"{t}".as_slice(), b"{t}a", b"{t}b"]);
    }
}
