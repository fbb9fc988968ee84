//! Consumer groups. Each entry is delivered to one consumer and stays pending until it is
//! acknowledged.

use std::collections::{BTreeMap, BTreeSet};

use crate::keys::stream::StreamId;
use sim_core::Millis;

/// The highest delivery count, which `XNACK … FATAL` sets.
pub(crate) const DELIVERIES_MAX: u64 = i64::MAX as u64;

#[derive(Debug, Clone, Default)]
pub struct StreamGroup {
    /// The ID of the last entry delivered to any consumer.
    pub last_id: StreamId,
    /// The `entries-read` counter, if it is known.
    pub(crate) entries_read: Option<u64>,
    /// The pending entries list: entries that were delivered but not acknowledged.
    pub(crate) pending: BTreeMap<StreamId, PendingEntry>,
    /// The consumers, by name.
    pub(crate) consumers: BTreeMap<Vec<u8>, StreamConsumer>,
    /// The next value of [`PendingEntry::sequence`].
    pub(crate) next_sequence: u64,
}

// Equality ignores state that is not replicated: idle consumers, delivery times and delivery
// counts.
impl PartialEq for StreamGroup {
    fn eq(&self, other: &StreamGroup) -> bool {
        let owners = self.pending.iter().map(|(id, entry)| (id, &entry.consumer));
        let other_owners = other.pending.iter().map(|(id, entry)| (id, &entry.consumer));
        self.last_id == other.last_id && owners.eq(other_owners)
    }
}

impl Eq for StreamGroup {}

/// An entry that was delivered but not yet acknowledged.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct PendingEntry {
    pub(crate) consumer: Vec<u8>,
    /// The time of the last delivery.
    pub(crate) delivery_time: Millis,
    /// The number of times the entry has been delivered.
    pub(crate) delivery_count: u64,
    /// True if XNACK has released the entry, which then has no consumer and no delivery time.
    pub(crate) is_released: bool,
    /// Orders the entries that have the same delivery time. [`StreamGroup::deliver`] assigns it.
    pub(crate) sequence: u64,
}

impl PendingEntry {
    pub(crate) fn new(consumer: &[u8], delivery_time: Millis, deliveries: u64) -> PendingEntry {
        PendingEntry {
            consumer: consumer.to_vec(),
            delivery_time,
            delivery_count: deliveries.min(DELIVERIES_MAX),
            is_released: false,
            sequence: 0,
        }
    }

    pub(crate) fn released(deliveries: u64) -> PendingEntry {
        PendingEntry { is_released: true, ..PendingEntry::new(b"", Millis(0), deliveries) }
    }

    /// Returns true if the entry meets the `min-idle-time` of a claim.
    pub(crate) fn is_idle_for(&self, min_idle: i64, now: Millis) -> bool {
        self.is_released || min_idle == 0 || (now - self.delivery_time).0 >= min_idle
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct StreamConsumer {
    /// The time of the consumer's last read or claim attempt.
    pub(crate) seen_time: Millis,
    /// The time the consumer last received an entry.
    pub(crate) active_time: Option<Millis>,
    /// The IDs of the consumer's pending entries.
    pub(crate) pending: BTreeSet<StreamId>,
}

impl StreamGroup {
    /// Updates the time at which a consumer was last seen, creating the consumer if needed. Returns
    /// true if the consumer was created.
    pub(crate) fn touch_consumer(&mut self, consumer: &[u8], now: Millis) -> bool {
        let is_new = !self.consumers.contains_key(consumer);
        self.consumers.entry(consumer.to_vec()).or_default().seen_time = now;
        is_new
    }

    /// Marks an entry as pending for a consumer. If the entry was pending for another consumer, it
    /// is transferred.
    pub(crate) fn deliver(&mut self, id: StreamId, entry: PendingEntry) {
        self.acknowledge(id);
        if !entry.is_released
            && let Some(consumer) = self.consumers.get_mut(&entry.consumer)
        {
            consumer.pending.insert(id);
        }
        self.next_sequence += 1;
        self.pending.insert(id, PendingEntry { sequence: self.next_sequence, ..entry });
    }

    /// Returns the selected pending entries in the order in which XREADGROUP claims them: released
    /// entries first, then by delivery time.
    pub(crate) fn claim_order(&self, select: &dyn Fn(&PendingEntry) -> bool) -> Vec<StreamId> {
        let selected = self.pending.iter().filter(|(_, entry)| select(entry));
        let mut ranked: Vec<_> = selected
            .map(|(id, entry)| (!entry.is_released, entry.delivery_time, entry.sequence, *id))
            .collect();
        ranked.sort_unstable();
        ranked.into_iter().map(|(.., id)| id).collect()
    }

    /// Removes an entry from the pending list. Returns true if it was pending.
    pub(crate) fn acknowledge(&mut self, id: StreamId) -> bool {
        let Some(entry) = self.pending.remove(&id) else { return false };
        if let Some(consumer) = self.consumers.get_mut(&entry.consumer) {
            consumer.pending.remove(&id);
        }
        true
    }

    /// Deletes a consumer and returns the number of entries it had pending.
    pub(crate) fn delete_consumer(&mut self, consumer: &[u8]) -> Option<usize> {
        let deleted = self.consumers.remove(consumer)?;
        for id in &deleted.pending {
            self.pending.remove(id);
        }
        Some(deleted.pending.len())
    }
}
