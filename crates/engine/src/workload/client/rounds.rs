//! Extra writes that reach every shard at regular intervals, however low the client's rate is.
//!
//! A client only notices that an outage has begun or ended when it writes to the affected slots.
//! With random keys alone, the measured outages would depend on the rate and on chance.

use std::collections::BTreeSet;

use crate::workload::client::VirtualClient;
use crate::workload::history::KeyNo;
use crate::workload::shared::SharedClientState;
use sim_core::{Span, Time};

#[derive(Debug, Clone, Default)]
pub(super) struct ShardRounds {
    /// The slot ranges for which `keys` were chosen.
    ranges: Vec<(u16, u16)>,
    /// One key of the client in each range that has any.
    keys: Vec<KeyNo>,
    /// The keys that the current round has yet to write.
    pending: Vec<KeyNo>,
    next_round: Time,
}

impl ShardRounds {
    /// Returns the time of the next write, or `None` if the client makes no rounds.
    #[inline]
    pub(super) fn due(&self) -> Option<Time> {
        if self.keys.is_empty() {
            return None;
        }
        Some(if self.pending.is_empty() { self.next_round } else { Time::ZERO })
    }
}

impl VirtualClient {
    /// Chooses a key in each range of a new slot map.
    pub(super) fn plan_rounds(&mut self, shared: &SharedClientState) {
        if shared.settings.shard_interval.is_none() || shared.settings.is_read_only() {
            return;
        }
        let ranges = self.slot_map.runs();
        if ranges == self.rounds.ranges {
            return;
        }

        let mut keys = Vec::new();
        let mut has_key = vec![false; ranges.len()];
        let first_key = self.number * shared.settings.keys;
        for key in (first_key..first_key + shared.settings.keys).map(KeyNo) {
            let slot = shared.history.slot(key).number();
            let index = ranges.partition_point(|&(_, last)| last < slot);
            if !has_key[index] {
                has_key[index] = true;
                keys.push(key);
            }
            if keys.len() == ranges.len() {
                break;
            }
        }
        self.rounds.ranges = ranges;
        self.rounds.keys = keys;
    }

    /// Removes and returns the next key of the current round, after starting a round if one is due.
    pub(super) fn take_round_key(
        &mut self,
        now: Time,
        shared: &SharedClientState,
    ) -> Option<KeyNo> {
        let interval = shared.settings.shard_interval?;
        if self.rounds.pending.is_empty() && self.rounds.next_round <= now {
            self.rounds.pending = self.overdue_keys(now, interval, shared);
            self.rounds.next_round = now + interval;
        }

        while let Some(key) = self.rounds.pending.pop() {
            if !self.is_in_flight(key) {
                return Some(key);
            }
        }
        None
    }

    /// Returns a key for each range that has an outage, and for each other master that has not
    /// confirmed a write within `interval`.
    fn overdue_keys(&self, now: Time, interval: Span, shared: &SharedClientState) -> Vec<KeyNo> {
        let slots = self.rounds.keys.iter().map(|&key| (key, shared.history.slot(key)));

        let mut covered_masters = BTreeSet::new();
        for (_, slot) in slots.clone() {
            if shared.outages.last_success(slot).is_some_and(|time| now.since(time) < interval) {
                covered_masters.insert(self.slot_map.get(slot));
            }
        }

        let mut overdue = Vec::new();
        for (key, slot) in slots {
            let is_first_of_master = covered_masters.insert(self.slot_map.get(slot));
            if is_first_of_master || shared.outages.is_failing(slot) {
                overdue.push(key);
            }
        }
        overdue
    }
}
