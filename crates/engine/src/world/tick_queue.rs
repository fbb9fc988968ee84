//! A separate queue for cron ticks.
//!
//! Most events in an idle cluster are cron ticks, and they are very regular: a process that has
//! just ticked is not due again until nearly every other process has ticked. A new tick therefore
//! belongs near the back of a sorted list, and inserting it only moves the few entries
//! within the jitter window.
//!
//! Entries use the same keys as the main queue, so events from both queues can be merged into a
//! single total order.

use crate::world::queue::EventKey;

/// A sorted list of periodic events. Its front moves through the vector, which is cheaper than a ring.
#[derive(Debug, Clone)]
pub struct TickQueue<T> {
    items: Vec<(EventKey, T)>,
    /// The number of items that have been removed from the front.
    first: usize,
}

impl<T> Default for TickQueue<T> {
    fn default() -> TickQueue<T> {
        TickQueue { items: Vec::new(), first: 0 }
    }
}

impl<T: Copy> TickQueue<T> {
    /// Inserts an item. This takes constant time if the item belongs near the back.
    #[inline(always)]
    pub fn push(&mut self, key: EventKey, item: T) {
        if self.items.len() == self.items.capacity() {
            self.make_room();
        }
        let is_in_order = self.items.last().is_some_and(|(last, _)| last.at < key.at);
        self.items.push((key, item));
        if !is_in_order {
            self.move_last_into_place();
        }
    }

    #[cold]
    fn make_room(&mut self) {
        const SPARE_MIN: usize = 64;

        self.items.drain(..std::mem::take(&mut self.first));
        self.items.reserve(self.items.len().max(SPARE_MIN));
    }

    fn move_last_into_place(&mut self) {
        let mut index = self.items.len() - 1;
        while index > self.first && self.items[index - 1].0 > self.items[index].0 {
            self.items.swap(index - 1, index);
            index -= 1;
        }
    }

    /// Removes and returns the earliest item.
    #[inline(always)]
    pub fn pop(&mut self) -> Option<(EventKey, T)> {
        let first = *self.items.get(self.first)?;
        self.first += 1;
        Some(first)
    }

    /// Returns the earliest key, or [`EventKey::NEVER`] if the queue is empty.
    #[must_use]
    #[inline(always)]
    pub(crate) fn peek(&self) -> EventKey {
        self.items.get(self.first).map_or(EventKey::NEVER, |(key, _)| *key)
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
