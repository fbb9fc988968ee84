//! Groups of readers that share a stream: each item goes to one of them, which says when it is done with it.

use std::collections::{BTreeMap, BTreeSet};

use crate::keys::stream::StreamId;
use crate::time::Millis;

/// A group.
#[derive(Debug, Clone, Default)]
pub struct StreamGroup {
    /// The last item that was given to any reader.
    pub last_id: StreamId,
    /// How many items there had ever been up to that one, if that is known.
    pub read: Option<u64>,
    /// The items that were given to a reader which has not acknowledged them.
    pub pending: BTreeMap<StreamId, PendingItem>,
    /// The readers, by name.
    pub consumers: BTreeMap<Vec<u8>, StreamConsumer>,
}

// Replicas do not hear of a reader that has got nothing, nor when and how often one has asked for the same items again.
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

/// An item that waits to be acknowledged.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PendingItem {
    /// The reader.
    pub consumer: Vec<u8>,
    /// When it was given to it.
    pub delivered: Millis,
    /// How often it was given to any.
    pub deliveries: u64,
}

/// A reader.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct StreamConsumer {
    /// When it last said anything.
    pub seen: Millis,
    /// When it last got anything.
    pub active: Option<Millis>,
    /// What waits to be acknowledged by it.
    pub pending: BTreeSet<StreamId>,
}

impl StreamGroup {
    /// A reader that says something now; says whether it is new.
    pub fn see(&mut self, consumer: &[u8], now: Millis) -> bool {
        let is_new = !self.consumers.contains_key(consumer);
        self.consumers.entry(consumer.to_vec()).or_default().seen = now;
        is_new
    }

    /// Gives an item to a reader, and takes it from another that had it.
    pub fn deliver(&mut self, id: StreamId, item: PendingItem) {
        self.acknowledge(id);
        if let Some(consumer) = self.consumers.get_mut(&item.consumer) {
            consumer.pending.insert(id);
        }
        self.pending.insert(id, item);
    }

    /// An item is done with; says whether it was waited for.
    pub fn acknowledge(&mut self, id: StreamId) -> bool {
        let Some(item) = self.pending.remove(&id) else { return false };
        if let Some(consumer) = self.consumers.get_mut(&item.consumer) {
            consumer.pending.remove(&id);
        }
        true
    }

    /// Deletes a reader; returns how many items waited to be acknowledged by it.
    pub fn delete_consumer(&mut self, consumer: &[u8]) -> Option<usize> {
        let deleted = self.consumers.remove(consumer)?;
        deleted.pending.iter().for_each(|id| drop(self.pending.remove(id)));
        Some(deleted.pending.len())
    }
}
