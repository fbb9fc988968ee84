//! Numbered databases.
//!
//! A [`Keyspace`] holds the keys of the selected database, and owns the other databases. Selecting
//! one swaps it into place, so that commands need not know about databases and a server that only
//! uses database 0 pays nothing. Database 0 is selected between commands and in every snapshot.

use std::mem::swap;

use crate::keys::keyspace::{Key, Keyspace, StoredValue};
use sim_core::{Since, Slot, SlotSet};

/// The releases that allow databases other than 0 in cluster mode.
pub const CLUSTER_HAS_DATABASES: Since = Since::valkey(9, 0);

#[derive(Debug, Clone, Default)]
pub(super) struct OtherDatabases {
    selected: u32,
    /// The databases that are not selected, in ascending order. Only their keys and journals are
    /// meaningful. An empty database may be missing.
    pub(super) unselected: Vec<(u32, Keyspace)>,
}

impl Keyspace {
    /// Returns the number of the selected database.
    #[must_use]
    #[inline]
    pub fn selected(&self) -> u32 {
        self.other_databases.selected
    }

    /// Returns true if a database other than 0 is selected or in use.
    #[must_use]
    #[inline]
    pub fn uses_databases(&self) -> bool {
        !self.other_databases.unselected.is_empty()
    }

    /// Selects a database, and returns the number of the previous one.
    #[inline]
    pub fn select(&mut self, number: u32) -> u32 {
        let previous = self.selected();
        if number != previous {
            self.swap_in(number);
        }
        previous
    }

    /// Selects database `number` by moving its contents into this keyspace's own fields. The
    /// previous database moves to `unselected`, the sorted list of unselected databases.
    #[cold]
    fn swap_in(&mut self, number: u32) {
        let OtherDatabases { selected: previous, mut unselected } =
            std::mem::take(&mut self.other_databases);
        let mut other = match unselected.iter().position(|(database, _)| *database == number) {
            Some(index) => unselected.remove(index).1,
            None => Keyspace { journal: self.journal.for_other_database(), ..Keyspace::default() },
        };

        swap(&mut self.table, &mut other.table);
        swap(&mut self.len, &mut other.len);
        swap(&mut self.deadlines, &mut other.deadlines);
        swap(&mut self.field_deadlines, &mut other.field_deadlines);
        swap(&mut self.deadline_sum, &mut other.deadline_sum);
        swap(&mut self.journal, &mut other.journal);

        // `other` now holds the previous database. Even without keys, its journal may be needed.
        let is_in_use = previous == 0 || !other.is_empty() || other.is_changed();
        if is_in_use {
            let index = unselected.partition_point(|(database, _)| *database < previous);
            unselected.insert(index, (previous, other));
        }
        self.other_databases = OtherDatabases { selected: number, unselected };
    }

    /// Iterates over the databases in use in ascending order. Some of them may be empty.
    pub fn databases(&self) -> impl Iterator<Item = (u32, &Keyspace)> {
        let OtherDatabases { selected, unselected } = &self.other_databases;
        let selected_rank = unselected.partition_point(|(number, _)| number < selected);

        (0..=unselected.len()).map(move |rank| {
            if rank == selected_rank {
                return (*selected, self);
            }
            let index = if rank < selected_rank { rank } else { rank - 1 };
            let (number, keys) = &unselected[index];
            (*number, keys)
        })
    }

    /// Returns a database, or `None` if it is not in use.
    #[must_use]
    pub fn database(&self, number: u32) -> Option<&Keyspace> {
        self.databases().find(|(database, _)| *database == number).map(|(_, keys)| keys)
    }

    /// Like [`Keyspace::get`], for any database.
    #[must_use]
    pub fn get_in(&self, database: u32, key: Key<'_>) -> Option<&StoredValue> {
        if database == self.selected() {
            return self.get(key);
        }
        self.database(database)?.get(key)
    }

    /// Returns the number of keys in all databases.
    #[must_use]
    pub fn total_len(&self) -> usize {
        self.databases().map(|(_, keys)| keys.len()).sum()
    }

    /// Returns the number of keys that a slot has in all databases.
    #[must_use]
    pub fn total_in_slot(&self, slot: Slot) -> usize {
        self.databases().map(|(_, keys)| keys.count_in_slot(slot)).sum()
    }

    /// Returns the slots that have keys in any database, in ascending order.
    #[must_use]
    pub fn occupied_slots(&self) -> Vec<Slot> {
        let slots: SlotSet = self.databases().flat_map(|(_, keys)| keys.slots()).collect();
        slots.iter().collect()
    }

    /// Iterates over the keys of all databases in snapshot order, starting at index `first`.
    pub fn entries_from(
        &self,
        mut first: usize,
    ) -> impl Iterator<Item = (u32, &[u8], &StoredValue)> {
        self.databases().flat_map(move |(number, keys)| {
            let skipped = first;
            first = first.saturating_sub(keys.len());
            keys.iter_from(skipped).map(move |(key, entry)| (number, key, entry))
        })
    }

    /// Deletes the keys of all databases but keeps the function libraries. Returns the number of
    /// keys deleted.
    pub fn clear(&mut self) -> usize {
        let mut deleted = 0;
        for (_, database) in &mut self.other_databases.unselected {
            deleted += database.clear_selected();
        }

        // `clear_selected` only does this if database 0 is selected.
        if self.selected() != 0 {
            self.flush_count += 1;
            self.clear_ballast();
        }
        deleted += self.clear_selected();
        deleted
    }

    /// Exchanges the keys of two databases.
    pub fn swap_databases(&mut self, first: u32, second: u32) {
        let snapshot = self.clone();
        let selected = self.selected();

        // The keys are copied instead of moved, so that the journals record the change.
        for (from, to) in [(first, second), (second, first)] {
            self.select(to);
            self.clear_selected();
            let Some(source) = snapshot.database(from) else { continue };
            for (key, entry) in source.iter_unordered() {
                self.insert_entry(key, entry.clone());
            }
        }
        self.select(selected);
        self.ballast = snapshot.ballast;
        self.ballast_slots = snapshot.ballast_slots;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a keyspace with one key in each of the databases 0, 2 and 7.
    fn three() -> Keyspace {
        let mut keys = Keyspace::default();
        for number in [7, 2, 0] {
            keys.select(number);
            keys.insert_string(format!("{{t}}{number}").as_bytes(), b"v");
        }
        keys
    }

    fn numbers(keys: &Keyspace, first: usize) -> Vec<u32> {
        keys.entries_from(first).map(|(number, ..)| number).collect()
    }

    #[test]
    fn whole_dataset_operations_do_not_depend_on_the_selection() {
        for selected in [0, 2, 5, 7, 9] {
            let mut keys = three();
            keys.select(selected);
            assert_eq!((numbers(&keys, 0), numbers(&keys, 2)), (vec![0, 2, 7], vec![7]));
            assert_eq!(keys.without_journal().selected(), 0);
            assert!(keys.after_load() == three() && keys.after_load() != Keyspace::default());
            assert_eq!(keys.clone().delete_slot(Slot::of_key(b"t")), 3);
            assert_eq!((keys.clear(), keys.total_len(), keys.flush_count), (3, 0, 1));
        }
    }

    #[test]
    fn a_rollback_restores_every_database() {
        let mut keys = three();
        keys.begin_journal();
        keys.swap_databases(2, 3);
        assert_eq!(numbers(&keys, 0), [0, 3, 7]);
        keys.select(7);
        keys.clear_selected();
        keys.select(0);
        assert!(keys.is_changed() && keys.take_touched() && !keys.take_touched());
        assert!(keys.rolled_back() == three());
    }
}
