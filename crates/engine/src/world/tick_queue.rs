//! A separate queue for cron ticks.
//!
//! Most events in an idle cluster are cron ticks, and they are very regular: a process that has
//! just ticked is not due again until nearly every other process has ticked. A new tick therefore
//! belongs near the back of a sorted ring buffer, and inserting it only moves the few entries
//! within the jitter window.
//!
//! Entries use the same keys as the main queue, so events from both queues can be merged into a
//! single total order.

use std::collections::VecDeque;

use crate::world::queue::EventKey;

/// A sorted ring buffer for periodic events.
#[derive(Debug, Clone)]
pub struct TickQueue<T> {
    ring: VecDeque<(EventKey, T)>,
    /// The key of the first item, cached because it is read on every step.
    earliest: EventKey,
}

impl<T> Default for TickQueue<T> {
    fn default() -> TickQueue<T> {
        TickQueue { ring: VecDeque::new(), earliest: EventKey::NEVER }
    }
}

impl<T> TickQueue<T> {
    /// Inserts an item. This takes constant time if the item belongs near the back.
    #[inline(always)]
    pub fn push(&mut self, key: EventKey, item: T) {
        let is_in_order = self.ring.back().is_some_and(|(last, _)| last.at < key.at);
        self.ring.push_back((key, item));
        if !is_in_order {
            self.earliest = self.earliest.min(key);
            self.move_last_into_place();
        }
    }

    fn move_last_into_place(&mut self) {
        let mut index = self.ring.len() - 1;
        while index > 0 && self.ring[index - 1].0 > self.ring[index].0 {
            self.ring.swap(index - 1, index);
            index -= 1;
        }
    }

    /// Removes and returns the earliest item.
    #[inline]
    pub fn pop(&mut self) -> Option<(EventKey, T)> {
        let first = self.ring.pop_front();
        self.earliest = self.ring.front().map_or(EventKey::NEVER, |(key, _)| *key);
        first
    }

    /// Returns the earliest key, or [`EventKey::NEVER`] if the lane is empty.
    #[must_use]
    #[inline]
    pub(crate) fn peek(&self) -> EventKey {
        self.earliest
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::world::queue::{EventId, Queue};
    use proptest::prelude::*;
    use sim_core::Time;

    proptest! {
        #[test]
        fn lane_matches_queue_order(
            steps in prop::collection::vec(prop::option::weighted(0.6, 0_u64..50), 1..300)
        ) {
            let (mut lane, mut queue) = (TickQueue::default(), Queue::default());
            for (id, step) in steps.into_iter().enumerate() {
                match step {
                    Some(at) => {
                        let key = EventKey { at: Time(at), id: EventId(id as u64) };
                        lane.push(key, id);
                        queue.push(key, id);
                    }
                    None => {
                        prop_assert_eq!(lane.peek(), queue.peek());
                        prop_assert_eq!(lane.pop(), queue.pop());
                    }
                }
            }
        }
    }
}
