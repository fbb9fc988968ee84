//! The event queue.
//!
//! Events are ordered by time and then by a unique ID assigned on insertion, so the order is total.
//! A duplicate key is an engine bug and causes a panic.
//!
//! The next few events are kept in a sorted vector, and later events are kept in a hierarchical
//! timing wheel. If too many events fall in the same tick, the excess goes into a binary heap. This
//! happens when real clients pipeline commands.

use std::cmp::{Ordering, Reverse};
use std::collections::BinaryHeap;

pub(crate) use sim_core::EventId;
use sim_core::Time;

/// The sort key of an event.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct EventKey {
    pub at: Time,
    pub id: EventId,
}

impl EventKey {
    /// A key that sorts after every real event.
    pub(crate) const NEVER: EventKey = EventKey { at: Time(u64::MAX), id: EventId(u64::MAX) };
}

/// A tick is 2^6 µs, which is comparable to the minimum network latency.
const TICK_BITS: u32 = 6;

/// Each wheel has 2^6 slots, so its occupancy fits in a `u64` bitmap.
const SLOT_BITS: u32 = 6;
const SLOTS: usize = 1 << SLOT_BITS;

/// The number of wheels needed to cover the full range of `Time`.
const WHEELS: usize = (u64::BITS - TICK_BITS).div_ceil(SLOT_BITS) as usize;

/// The target length of the sorted vector. When the vector grows to twice this length, the later
/// half of its events is evicted.
const SORTED_TARGET: usize = 16;

/// The terminator of a linked list in the slab.
const NIL: u32 = u32::MAX;

/// A priority queue with O(1) push and pop, provided that few events share a tick.
#[derive(Debug, Clone)]
pub struct Queue<T> {
    /// The earliest events, sorted latest first. They precede everything in the heap and the
    /// wheels.
    imminent: Vec<(EventKey, T)>,
    /// The events in the current tick that did not fit in `soon`. They precede everything in the
    /// wheels.
    overflow: OverflowHeap,
    wheels: TimingWheel<T>,
}

/// A heap of slab indices for events that overflowed the sorted vector.
#[derive(Debug, Clone)]
struct OverflowHeap {
    heap: BinaryHeap<Reverse<(EventKey, u32)>>,
    /// An upper bound on the keys in the heap.
    latest: EventKey,
}

/// A hierarchical timing wheel for events after the current tick.
#[derive(Debug, Clone)]
struct TimingWheel<T> {
    /// The current tick. Every event in the wheels is later.
    tick: u64,
    wheels: Box<[Wheel; WHEELS]>,
    /// A bitmap of the non-empty wheels.
    occupied: u16,
    /// The smallest key in the wheels.
    earliest: EventKey,
    /// The slab that stores the items.
    entries: Vec<QueueEntry<T>>,
    /// The head of the slab's free list.
    free: u32,
    /// Scratch space for the [`sort_key`] of each event in a tick.
    due: Vec<u128>,
}

#[derive(Debug, Clone, Copy)]
struct Wheel {
    /// A bitmap of the non-empty slots.
    occupied: u64,
    slots: [QueueSlot; SLOTS],
}

/// A linked list of slab entries.
#[derive(Debug, Clone, Copy)]
struct QueueSlot {
    first: u32,
    earliest: EventKey,
}

#[derive(Debug, Clone)]
struct QueueEntry<T> {
    key: EventKey,
    item: Option<T>,
    next: u32,
}

impl QueueSlot {
    const EMPTY: QueueSlot = QueueSlot { first: NIL, earliest: EventKey::NEVER };
}

impl<T> Default for Queue<T> {
    fn default() -> Queue<T> {
        Queue {
            imminent: Vec::with_capacity(2 * SORTED_TARGET + 1),
            overflow: OverflowHeap { heap: BinaryHeap::new(), latest: EventKey::NEVER },
            wheels: TimingWheel {
                tick: 0,
                wheels: Box::new([Wheel { occupied: 0, slots: [QueueSlot::EMPTY; SLOTS] }; WHEELS]),
                occupied: 0,
                earliest: EventKey::NEVER,
                entries: Vec::new(),
                free: NIL,
                due: Vec::new(),
            },
        }
    }
}

impl<T> Queue<T> {
    /// Inserts an event. The nearest events are kept in the sorted vector `soon`, and later ones in
    /// timer wheels.
    #[inline]
    pub fn push(&mut self, key: EventKey, item: T) {
        if !self.overflow.heap.is_empty() {
            self.push_with_overflow(key, item);
            return;
        }

        // An event that precedes the wheels goes into the sorted vector if there is room, or if a
        // later event is already there. The vector is sorted latest first.
        let latest_sorted = self.imminent.first().map_or(EventKey::NEVER, |(latest, _)| *latest);
        let is_imminent = key < self.wheels.earliest
            && (self.imminent.len() < SORTED_TARGET || key < latest_sorted);

        // The wheels only hold events after the current tick.
        if is_imminent || tick_of(key) <= self.wheels.tick {
            self.insert_sorted(key, item);
            if self.imminent.len() > 2 * SORTED_TARGET {
                self.evict();
            }
        } else {
            self.wheels.put(key, item);
        }
    }

    /// Removes and returns the earliest item.
    #[inline(always)]
    pub fn pop(&mut self) -> Option<(EventKey, T)> {
        if self.imminent.is_empty() {
            self.refill();
        }
        self.imminent.pop()
    }

    /// Returns the earliest key, or [`EventKey::NEVER`] if the queue is empty.
    #[must_use]
    #[inline]
    pub(crate) fn peek(&self) -> EventKey {
        match self.imminent[..] {
            [.., (key, _)] => key,
            [] => match self.overflow.heap.peek() {
                Some(Reverse((key, _))) => *key,
                None => self.wheels.earliest,
            },
        }
    }

    /// Refills the sorted vector from the heap or the wheels.
    fn refill(&mut self) {
        while let Some(Reverse((key, index))) = self.overflow.heap.pop() {
            if let Some(item) = self.wheels.take(index) {
                self.imminent.push((key, item));
            }
            if self.imminent.len() == SORTED_TARGET {
                break;
            }
        }
        // The heap yields the earliest event first, but `soon` is sorted latest first.
        self.imminent.reverse();

        while self.imminent.is_empty() && self.wheels.occupied != 0 {
            self.wheels.advance(&mut self.imminent);
        }
    }

    /// The slow path of `push`, used while the overflow heap is not empty.
    #[cold]
    fn push_with_overflow(&mut self, key: EventKey, item: T) {
        if self.imminent.first().is_some_and(|(last, _)| key < *last) {
            self.insert_sorted(key, item);
            if self.imminent.len() > 2 * SORTED_TARGET {
                self.evict();
            }
        } else if key < self.overflow.latest || tick_of(key) <= self.wheels.tick {
            let index = self.wheels.store(key, item);
            self.overflow.push(key, index);
        } else {
            self.wheels.put(key, item);
        }
    }

    #[inline]
    fn insert_sorted(&mut self, key: EventKey, item: T) {
        let earlier = self.imminent.iter().rev().take_while(|(other, _)| is_earlier(*other, key));
        let index = self.imminent.len() - earlier.count();
        self.imminent.insert(index, (key, item));
    }

    /// Evicts the latest events from the sorted vector. They go into the wheels if possible, and
    /// otherwise into the overflow heap.
    #[cold]
    fn evict(&mut self) {
        // The events in the heap must precede everything in the wheels.
        if self.overflow.heap.is_empty() {
            let moved = self.put_into_wheels();
            if moved > 0 {
                return;
            }
        }

        let excess = self.imminent.len() - SORTED_TARGET;
        for (key, item) in self.imminent.drain(..excess) {
            let index = self.wheels.store(key, item);
            self.overflow.push(key, index);
        }
    }

    /// Moves events that are past the current tick into the wheels, and returns how many were
    /// moved.
    fn put_into_wheels(&mut self) -> usize {
        // Empty wheels can skip ahead to the tick of the next event.
        let wheels = &mut self.wheels;
        if wheels.occupied == 0 {
            let next_tick = self.imminent.last().map_or(0, |(next, _)| tick_of(*next));
            wheels.tick = wheels.tick.max(next_tick);
        }

        let latest_events = self.imminent.iter().take(SORTED_TARGET);
        let count = latest_events.take_while(|(key, _)| tick_of(*key) > wheels.tick).count();
        for (key, item) in self.imminent.drain(..count) {
            wheels.put(key, item);
        }
        count
    }
}

impl OverflowHeap {
    fn push(&mut self, key: EventKey, index: u32) {
        self.latest = if self.heap.is_empty() { key } else { self.latest.max(key) };
        self.heap.push(Reverse((key, index)));
    }
}

impl<T> TimingWheel<T> {
    /// Inserts an item that is due after the current tick.
    #[inline]
    fn put(&mut self, key: EventKey, item: T) {
        let index = self.store(key, item);
        self.put_into_slot(key, index);
    }

    /// Stores an item in the slab and returns its index.
    #[inline]
    fn store(&mut self, key: EventKey, item: T) -> u32 {
        let entry = QueueEntry { key, item: Some(item), next: NIL };

        // The head of an empty free list is `NIL`, which is out of bounds.
        let index = self.free;
        if let Some(vacant) = self.entries.get_mut(index as usize) {
            self.free = vacant.next;
            *vacant = entry;
            return index;
        }

        self.entries.push(entry);
        self.entries.len() as u32 - 1
    }

    /// Removes an item from the slab.
    #[inline]
    fn take(&mut self, index: u32) -> Option<T> {
        let entry = self.entries.get_mut(index as usize)?;
        entry.next = self.free;
        self.free = index;
        entry.item.take()
    }

    /// Links an entry into a wheel. The wheel is chosen by the highest bit in which the entry's
    /// tick differs from the current tick.
    #[inline]
    fn put_into_slot(&mut self, key: EventKey, index: u32) {
        let tick = tick_of(key);
        let level = (tick ^ self.tick).ilog2() / SLOT_BITS;
        let slot_number = (tick >> (level * SLOT_BITS)) as usize % SLOTS;

        self.occupied |= 1 << level;
        let wheel = &mut self.wheels[level as usize];
        wheel.occupied |= 1 << slot_number;

        let slot = &mut wheel.slots[slot_number];
        slot.earliest = slot.earliest.min(key);
        self.earliest = self.earliest.min(key);

        self.entries[index as usize].next = slot.first;
        slot.first = index;
    }

    /// Advances to the next occupied slot. Events in its earliest tick move to `soon`, and the rest
    /// cascade into finer wheels.
    fn advance(&mut self, soon: &mut Vec<(EventKey, T)>) {
        let slot = self.take_earliest_slot();
        self.tick = tick_of(slot.earliest);
        self.earliest = self.earliest_in_wheels();

        // Walk the slot's linked list. Its terminator, `NIL`, is out of bounds.
        let mut index = slot.first;
        while let Some(&QueueEntry { key, next, .. }) = self.entries.get(index as usize) {
            if tick_of(key) > self.tick {
                self.put_into_slot(key, index);
            } else {
                self.due.push(sort_key(key, index));
            }
            index = next;
        }

        // Sort latest first, so that the next event can be popped from the back.
        self.due.sort_unstable();
        while let Some(sort_key) = self.due.pop() {
            let index = sort_key as u32;
            let key = self.entries[index as usize].key;
            assert!(soon.last().is_none_or(|(later, _)| is_earlier(key, *later)));
            soon.extend(self.take(index).map(|item| (key, item)));
        }
    }

    /// Empties the first occupied slot of the finest occupied wheel, and returns its contents.
    #[inline(always)]
    fn take_earliest_slot(&mut self) -> QueueSlot {
        let level = self.occupied.trailing_zeros() as usize;
        let wheel = &mut self.wheels[level];
        let slot_number = wheel.occupied.trailing_zeros() as usize;

        // `bits & (bits - 1)` clears the lowest set bit.
        wheel.occupied &= wheel.occupied - 1;
        if wheel.occupied == 0 {
            self.occupied &= self.occupied - 1;
        }
        std::mem::replace(&mut wheel.slots[slot_number], QueueSlot::EMPTY)
    }

    fn earliest_in_wheels(&self) -> EventKey {
        match self.wheels.get(self.occupied.trailing_zeros() as usize) {
            Some(wheel) => wheel.slots[wheel.occupied.trailing_zeros() as usize].earliest,
            None => EventKey::NEVER,
        }
    }
}

#[inline]
const fn tick_of(key: EventKey) -> u64 {
    key.at.0 >> TICK_BITS
}

/// Packs the order of an event within its tick and its slab index. Integers sort several times
/// faster than events.
#[inline]
fn sort_key(key: EventKey, index: u32) -> u128 {
    let offset = key.at.0 % (1 << TICK_BITS);
    u128::from(offset) << 96 | u128::from(key.id.0) << 32 | u128::from(index)
}

/// Compares two keys.
///
/// # Panics
/// Panics if the keys are equal.
#[inline]
fn order(a: EventKey, b: EventKey) -> Ordering {
    match a.cmp(&b) {
        Ordering::Equal => panic!("duplicate event ID {}", a.id.0),
        order => order,
    }
}

#[inline]
fn is_earlier(a: EventKey, b: EventKey) -> bool {
    order(a, b) == Ordering::Less
}

impl<T> Queue<T> {
    /// Returns all items, in no particular order.
    pub(super) fn items(&self) -> impl Iterator<Item = &T> {
        let later = self.wheels.entries.iter().filter_map(|entry| entry.item.as_ref());
        self.imminent.iter().map(|(_, item)| item).chain(later)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use std::collections::BTreeSet;

    #[test]
    #[should_panic(expected = "duplicate event ID 7")]
    fn duplicate_keys_panic() {
        let mut queue = Queue::default();
        let key = EventKey { at: Time(1), id: EventId(7) };
        queue.push(key, ());
        queue.push(key, ());
        queue.pop();
    }

    #[test]
    fn extreme_times_are_ordered() {
        let mut queue = Queue::default();
        let times = [u64::MAX, 0, 1 << 63, 1, u64::MAX - 1];
        for (id, at) in (0..).zip(times) {
            queue.push(EventKey { at: Time(at), id: EventId(id) }, at);
        }
        let order: Vec<u64> = std::iter::from_fn(|| queue.pop()).map(|(_, at)| at).collect();
        assert_eq!(order, [0, 1, 1 << 63, u64::MAX - 1, u64::MAX]);
    }

    #[test]
    fn slab_entries_are_reused() {
        let mut queue = Queue::default();
        for id in 0..10_000 {
            queue.push(EventKey { at: Time(id * 700), id: EventId(id) }, id);
            if id >= 100 {
                assert_eq!(queue.pop().map(|(_, item)| item), Some(id - 100));
            }
        }
        let places = queue.wheels.entries.len();
        assert!((1..=101).contains(&places), "{places}");
    }

    #[test]
    fn sorted_vector_stays_small() {
        let mut queue = Queue::default();
        for id in 0..1_000 {
            queue.push(EventKey { at: Time(id * 1_000_000), id: EventId(id) }, id);
        }
        assert!(queue.imminent.len() <= 2 * SORTED_TARGET, "{}", queue.imminent.len());
        for id in 1_000..2_000 {
            queue.push(EventKey { at: Time(id * 7), id: EventId(id) }, id);
        }
        assert!(queue.imminent.len() <= 2 * SORTED_TARGET, "{}", queue.imminent.len());
        let mut order: Vec<EventKey> =
            std::iter::from_fn(|| queue.pop()).map(|(key, _)| key).collect();
        assert!(order.is_sorted());
        order.dedup();
        assert_eq!(order.len(), 2_000);
    }

    proptest! {
        /// Puts many events in each tick, which is what happens when real clients pipeline
        /// commands.
        #[test]
        fn dense_events_pop_in_order(
            steps in prop::collection::vec((0_u64..70, 0_usize..4), 1..600)
        ) {
            let (mut queue, mut model) = (Queue::default(), BTreeSet::new());
            let mut now = 0_u64;
            for (id, (ahead, taken)) in steps.into_iter().enumerate() {
                let key = EventKey { at: Time(now + ahead), id: EventId(id as u64) };
                queue.push(key, id);
                model.insert(key);
                for _ in 0..taken / 2 {
                    let next = model.pop_first();
                    prop_assert_eq!(queue.peek(), next.unwrap_or(EventKey::NEVER));
                    prop_assert_eq!(queue.pop().map(|(key, _)| key), next);
                    now = next.map_or(now, |key| key.at.0);
                }
            }
            let rest = std::iter::from_fn(|| queue.pop()).map(|(key, _)| key);
            prop_assert!(rest.eq(model));
        }

        /// Events are pushed at arbitrary times after the last popped event, and occasionally
        /// before it.
        #[test]
        fn items_pop_by_time_then_id(
            steps in prop::collection::vec(
                prop::option::weighted(0.6, (0_u32..40, any::<u64>())), 1..400
            )
        ) {
            let (mut queue, mut model) = (Queue::default(), BTreeSet::new());
            let mut now = 0_u64;
            for (id, step) in steps.into_iter().enumerate() {
                match step {
                    Some((magnitude, draw)) => {
                        let ahead = draw % (1 << magnitude);
                        let at = if draw % 50 == 7 { now / 2 } else { now + ahead };
                        let key = EventKey { at: Time(at), id: EventId(id as u64) };
                        queue.push(key, id);
                        model.insert(key);
                    }
                    None => {
                        let next = model.pop_first();
                        prop_assert_eq!(queue.peek(), next.unwrap_or(EventKey::NEVER));
                        prop_assert_eq!(queue.pop().map(|(key, _)| key), next);
                        now = next.map_or(now, |key| key.at.0.max(now));
                    }
                }
            }
            let rest = std::iter::from_fn(|| queue.pop()).map(|(key, _)| key);
            prop_assert!(rest.eq(model));
        }
    }
}
