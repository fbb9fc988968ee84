//! Consumer groups. Each entry is delivered to one consumer and stays pending until it is
//! acknowledged.

use std::collections::{BTreeMap, BTreeSet};

use crate::keys::stream::StreamId;
use crate::time::Millis;

#[derive(Debug, Clone, Default)]
pub struct StreamGroup {
    /// The ID of the last entry delivered to any consumer.
    pub last_id: StreamId,
    /// The `entries-read` counter, if it is known.
    pub read: Option<u64>,
    /// The pending entries list: entries that were delivered but not acknowledged.
    pub pending: BTreeMap<StreamId, PendingItem>,
    /// The consumers, by name.
    pub consumers: BTreeMap<Vec<u8>, StreamConsumer>,
}

// Equality ignores state that is not replicated: idle consumers, delivery times and delivery
// counts.
impl PartialEq for StreamGroup {
    fn eq(&self, other: &StreamGroup) -> bool {
        let readers = |group: &StreamGroup| {
            let pending = group.pending.iter().map(|(id, item)| (*id, item.consumer.clone()));
            pending.collect::<Vec<_>>()
        };
        self.last_id == other.last_id && readers(self) == readers(other)
    }
}

impl Eq for StreamGroup {}

/// An entry that was delivered but not yet acknowledged.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PendingItem {
    pub consumer: Vec<u8>,
    /// The time of the last delivery.
    pub delivered: Millis,
    /// The number of times the entry has been delivered.
    pub deliveries: u64,
}

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct StreamConsumer {
    /// The time of the consumer's last read or claim attempt.
    pub seen: Millis,
    /// The time the consumer last received an entry.
    pub active: Option<Millis>,
    /// The IDs of the consumer's pending entries.
    pub pending: BTreeSet<StreamId>,
}

impl StreamGroup {
    /// Updates the time at which a consumer was last seen, creating the consumer if needed. Returns
    /// true if the consumer was created.
    pub fn touch_consumer(&mut self, consumer: &[u8], now: Millis) -> bool {
        let is_new = !self.consumers.contains_key(consumer);
        self.consumers.entry(consumer.to_vec()).or_default().seen = now;
        is_new
    }

    /// Marks an entry as pending for a consumer. If the entry was pending for another consumer, it
    /// is transferred.
    pub fn deliver(&mut self, id: StreamId, item: PendingItem) {
        self.acknowledge(id);
        if let Some(consumer) = self.consumers.get_mut(&item.consumer) {
            consumer.pending.insert(id);
        }
        self.pending.insert(id, item);
    }

    /// Removes an entry from the pending list. Returns true if it was pending.
    pub fn acknowledge(&mut self, id: StreamId) -> bool {
        let Some(item) = self.pending.remove(&id) else { return false };
        if let Some(consumer) = self.consumers.get_mut(&item.consumer) {
            consumer.pending.remove(&id);
        }
        true
    }

    /// Deletes a consumer and returns the number of entries it had pending.
    pub fn delete_consumer(&mut self, consumer: &[u8]) -> Option<usize> {
        let deleted = self.consumers.remove(consumer)?;
        deleted.pending.iter().for_each(|id| drop(self.pending.remove(id)));
        Some(deleted.pending.len())
    }
}
