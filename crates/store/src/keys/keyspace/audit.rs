//! Checks a keyspace's counters and indexes against its keys.

use crate::keys::keyspace::{Keyspace, Value};
use sim_core::Slot;

impl Keyspace {
    /// Panics if the bookkeeping of any database is inconsistent.
    pub fn audit(&self) {
        for (_, database) in self.databases() {
            database.audit_selected();
        }
    }

    /// Panics if the counters and indexes of the selected database do not match its keys.
    fn audit_selected(&self) {
        let mut len = 0;
        let mut expiring = 0;
        self.table.audit(|slot, keys| {
            for (key, entry) in keys.iter_unordered() {
                assert_eq!(Slot::of_key(key).index(), slot, "a key is stored in the wrong slot");
                len += 1;
                expiring += usize::from(entry.expires_at.is_some());
                match &entry.value {
                    Value::SortedSet(set) => set.audit(),
                    Value::Stream(stream) => stream.audit(),
                    _ => {}
                }
            }
        });
        assert_eq!(self.len, len, "wrong key count");
        assert_eq!(self.deadlines.len(), expiring, "wrong size of the expiry index");

        let mut sum = 0;
        for (deadline, key) in self.deadlines() {
            let expires = self.get(key).and_then(|entry| entry.expires_at);
            assert_eq!(expires, Some(deadline), "stale entry in the expiry index");
            sum += i128::from(deadline.0);
        }
        assert_eq!(self.deadline_sum, sum, "wrong sum of expiry times");
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::keys::keyspace::Key;
    use sim_core::Millis;

    fn one_expiring_key() -> Keyspace {
        let mut keys = Keyspace::default();
        keys.insert_string(b"key", b"value");
        keys.set_expiry(b"key", Some(Millis(5)));
        keys
    }

    #[test]
    #[should_panic(expected = "wrong key count")]
    fn detects_a_wrong_count_in_another_database() {
        let mut keys = one_expiring_key();
        keys.len += 1;
        keys.select(1);
        keys.audit();
    }

    #[test]
    #[should_panic(expected = "wrong slot")]
    fn detects_a_key_in_the_wrong_slot() {
        let mut keys = one_expiring_key();
        keys.insert_string(Key { bytes: b"other", slot: Slot::LAST }, b"value");
        keys.audit();
    }

    #[test]
    #[should_panic(expected = "wrong size of the expiry index")]
    fn detects_an_unindexed_ttl() {
        let mut keys = one_expiring_key();
        keys.deadlines.clear();
        keys.audit();
    }

    #[test]
    #[should_panic(expected = "stale entry")]
    fn detects_a_changed_ttl() {
        let mut keys = one_expiring_key();
        keys.entry_mut(b"key").unwrap().expires_at = Some(Millis(6));
        keys.audit();
    }

    #[test]
    #[should_panic(expected = "wrong sum")]
    fn detects_a_wrong_sum() {
        let mut keys = one_expiring_key();
        keys.deadline_sum += 1;
        keys.audit();
    }
}
