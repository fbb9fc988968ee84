//! An undo log of the changes since the last AOF fsync, used to simulate losing unsynced writes.
//!
//! Only the first change to each key is recorded, so the log never has more entries than there are
//! changed keys.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::keys::ballast::Ballast;
use crate::keys::footprint::{Footprint, MemoryUsage};
use crate::keys::keyspace::{Keyspace, StoredValue};
use sim_core::SlotSet;

/// The previous value of each changed key, or `None` for a key that did not exist. Nothing is
/// recorded until the journal is started.
#[derive(Debug, Clone, Default)]
pub(super) struct Journal {
    entries: Option<BTreeMap<Vec<u8>, Option<StoredValue>>>,
    /// True if a key has changed since the last call to `take_touched`.
    touched: bool,
    /// The flush count when the journal was started.
    flush_count: u32,
    /// The ballast and its slots when the journal was started.
    ballast: Ballast,
    ballast_slots: Option<Arc<SlotSet>>,
    /// True if a slot's share of the ballast has been added or removed.
    has_moved_ballast: bool,
}

impl Journal {
    /// Returns an empty journal for another database, which is active if this one is.
    pub(super) fn for_other_database(&self) -> Journal {
        let entries = self.entries.as_ref().map(|_| BTreeMap::new());
        Journal { entries, touched: false, ballast_slots: self.ballast_slots.clone(), ..*self }
    }

    /// Replaces the ballast that a rollback restores.
    pub(super) fn set_ballast(&mut self, ballast: Ballast, slots: Option<Arc<SlotSet>>) {
        self.ballast = ballast;
        self.ballast_slots = slots;
    }

    pub(super) fn record_ballast_change(&mut self) {
        if self.entries.is_some() {
            self.touched = true;
            self.has_moved_ballast = true;
        }
    }

    /// Returns true if the journal is active and has no entry for `key` yet.
    #[inline]
    pub(super) fn needs_entry(&mut self, key: &[u8]) -> bool {
        let Some(entries) = &self.entries else { return false };
        self.touched = true;
        !entries.contains_key(key)
    }

    /// Records a key's previous value, unless the journal already has an entry for the key.
    #[inline]
    pub(super) fn record(&mut self, key: &[u8], before: Option<&StoredValue>) {
        let Some(entries) = &mut self.entries else { return };
        self.touched = true;
        if !entries.contains_key(key) {
            entries.insert(key.to_vec(), before.cloned());
        }
    }
}

impl Keyspace {
    /// Starts a new, empty journal.
    pub fn begin_journal(&mut self) {
        self.journal = Journal {
            entries: Some(BTreeMap::new()),
            touched: false,
            flush_count: self.flush_count,
            ballast: self.ballast,
            ballast_slots: self.ballast_slots.clone(),
            has_moved_ballast: false,
        };
        for (_, database) in &mut self.other_databases.unselected {
            database.journal = self.journal.for_other_database();
        }
    }

    /// Disables the journal and discards its entries.
    pub fn end_journal(&mut self) {
        self.journal = Journal::default();
        for (_, database) in &mut self.other_databases.unselected {
            database.end_journal();
        }
    }

    /// Returns a copy without the journal, for saving or for sending to another process.
    #[must_use]
    pub fn without_journal(&self) -> Keyspace {
        let mut keys = self.clone();
        keys.end_journal();
        keys.select(0);
        keys
    }

    pub fn has_journal(&self) -> bool {
        self.journal.entries.is_some()
    }

    /// Returns true if the journal has already recorded the key's previous value.
    pub fn is_journaled(&self, key: &[u8]) -> bool {
        self.journal.entries.as_ref().is_some_and(|entries| entries.contains_key(key))
    }

    /// Returns the recorded keys of this database, with their previous values.
    pub fn journal_entries(&self) -> impl Iterator<Item = (&[u8], Option<&StoredValue>)> {
        self.journal.entries.iter().flatten().map(|(key, before)| (key.as_slice(), before.as_ref()))
    }

    /// Returns true if the journal has recorded a change in any database.
    pub fn is_changed(&self) -> bool {
        self.journal.entries.as_ref().is_some_and(|entries| !entries.is_empty())
            || self.journal.has_moved_ballast
            || self.other_databases.unselected.iter().any(|(_, keys)| keys.is_changed())
    }

    /// Returns true if any key was accessed for writing since the last call.
    pub fn take_touched(&mut self) -> bool {
        let mut touched = std::mem::take(&mut self.journal.touched);
        for (_, database) in &mut self.other_databases.unselected {
            touched |= database.take_touched();
        }
        touched
    }

    /// Undoes every change made since the journal was started.
    #[must_use]
    pub fn rolled_back(mut self) -> Keyspace {
        self.select(0);
        for (_, keys) in &mut self.other_databases.unselected {
            *keys = std::mem::take(keys).rolled_back();
        }

        // Taking the entries disables the journal, so the rollback itself is not recorded.
        let Some(entries) = self.journal.entries.take() else { return self };
        self.flush_count = self.journal.flush_count;
        self.ballast = self.journal.ballast;
        self.ballast_slots = self.journal.ballast_slots.take();
        self.journal.has_moved_ballast = false;
        for (key, before) in entries {
            self.remove(&key);
            if let Some(entry) = before {
                self.insert_entry(&key, entry);
            }
        }
        self
    }
}

impl Footprint for Journal {
    fn add_usage_to(&self, usage: &mut MemoryUsage) {
        for (key, before) in self.entries.iter().flatten() {
            key.add_usage_to(usage);
            usage.add_all(before);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::keys::value::Value;
    use sim_core::{Millis, Slot};

    fn some_keys() -> Keyspace {
        let mut keys = Keyspace::default();
        for key in ["a", "b", "c", "d"] {
            keys.insert_string(key.as_bytes(), b"1");
        }
        keys.set_expiry(b"b", Some(Millis(7)));
        keys
    }

    #[test]
    fn rollback_undoes_any_pair_of_changes() {
        let changes: [fn(&mut Keyspace); 9] = [
            |keys| keys.insert(b"a", Value::String(b"2".to_vec())),
            |keys| keys.insert_string(b"a", b"3"),
            |keys| keys.insert_string(b"new", b"2"),
            |keys| keys.remove(b"b").map_or((), drop),
            |keys| assert!(keys.set_expiry(b"b", Some(Millis(9))).is_none_or(|was| was.0 > 6)),
            |keys| assert!(keys.clear() > 0),
            |keys| assert!(keys.delete_slot(Slot::of_key(b"c")) < 2),
            |keys| keys.make_raw(b"d"),
            |keys| keys.value_mut(b"d").into_iter().for_each(|v| *v = Value::String(vec![4])),
        ];
        for (number, first) in changes.iter().enumerate() {
            for second in &changes {
                let mut keys = some_keys();
                keys.begin_journal();
                first(&mut keys);
                assert!(keys != some_keys() && keys.is_changed(), "change {number}");
                keys.insert_string(b"z", b"so that there are keys");
                second(&mut keys);
                assert_eq!(keys.rolled_back(), some_keys(), "change {number}");
            }
        }
    }

    #[test]
    fn rollback_keeps_earlier_changes() {
        let mut keys = some_keys();
        keys.begin_journal();
        keys.insert_string(b"a", b"2");
        keys.begin_journal();
        assert!(!keys.is_changed());
        keys.insert_string(b"b", b"2");
        let back = keys.rolled_back();
        assert_eq!(back.get(b"a").unwrap().value, Value::String(b"2".to_vec()));
        assert_eq!(back.get(b"b").unwrap().value, Value::String(b"1".to_vec()));
        assert_eq!((back.len(), back.expiring_count()), (4, 1));
    }
}
