//! The IDs that a stream remembers to detect duplicates of `XADD … IDMP`.

use std::collections::{BTreeMap, VecDeque};

use super::StreamId;
use sim_core::Millis;

/// The idempotent IDs of a stream's producers.
#[derive(Debug, Clone)]
pub(crate) struct IdempotencyLog {
    /// The number of seconds for which an ID is remembered.
    pub(crate) duration: u64,
    /// The number of IDs remembered for each producer.
    pub(crate) max_size: u64,
    pub(crate) producers: BTreeMap<Vec<u8>, ProducerLog>,
    /// The total number of IDs ever recorded.
    pub(crate) added: u64,
    /// The total number of duplicates detected.
    pub(crate) duplicates: u64,
}

#[derive(Debug, Clone, Default)]
pub(crate) struct ProducerLog {
    /// Each idempotent ID with the entry that it added, oldest first.
    pub(crate) records: VecDeque<(Vec<u8>, StreamId)>,
    index: BTreeMap<Vec<u8>, StreamId>,
}

impl Default for IdempotencyLog {
    fn default() -> IdempotencyLog {
        let producers = BTreeMap::new();
        IdempotencyLog { duration: 100, max_size: 100, producers, added: 0, duplicates: 0 }
    }
}

impl ProducerLog {
    fn evict_oldest(&mut self) {
        if let Some((name, _)) = self.records.pop_front() {
            self.index.remove(&name);
        }
    }
}

impl IdempotencyLog {
    /// Returns the number of a producer's oldest records that have expired. A real server removes
    /// them in its cron, up to a second later.
    fn expired_count(&self, producer: &ProducerLog, now: Millis) -> usize {
        let limit = now.0.unsigned_abs().saturating_sub(self.duration.saturating_mul(1_000));
        producer.records.iter().take_while(|(_, id)| id.ms <= limit).count()
    }

    /// Returns the entry that `producer` has already added under the idempotent ID `name`.
    pub(crate) fn find(&mut self, producer: &[u8], name: &[u8], now: Millis) -> Option<StreamId> {
        let expired = self.expired_count(self.producers.get(producer)?, now);
        let log = self.producers.get_mut(producer)?;
        for _ in 0..expired {
            log.evict_oldest();
        }
        log.index.get(name).copied()
    }

    /// Remembers an ID, and forgets the producer's oldest one if there are too many.
    pub(crate) fn record(&mut self, producer: &[u8], name: Vec<u8>, id: StreamId) {
        let log = self.producers.entry(producer.to_vec()).or_default();
        if log.index.insert(name.clone(), id).is_some() {
            log.records.retain(|(other, _)| *other != name);
        }
        log.records.push_back((name, id));
        if log.records.len() as u64 > self.max_size {
            log.evict_oldest();
        }
        self.added += 1;
    }

    /// Returns the number of producers and the number of IDs that have not expired.
    pub(crate) fn tracked_counts(&self, now: Millis) -> (usize, usize) {
        let mut producers = 0;
        let mut ids = 0;
        for log in self.producers.values() {
            let live = log.records.len() - self.expired_count(log, now);
            if live > 0 {
                producers += 1;
                ids += live;
            }
        }
        (producers, ids)
    }
}
