//! The iteration order of redis-cli's hash tables.
//!
//! redis-cli iterates over a `dict` when it lists open slots, assigns uncovered slots and looks for
//! badly placed replicas. A `dict` rehashes incrementally. The hash function is SipHash-1-2 with an
//! all-zero key, so the iteration order depends only on the sequence of operations (Appendix B of
//! the reference).

use std::collections::BTreeMap;

/// The maximum number of empty buckets that one rehash step visits.
const EMPTY_VISITS_MAX: usize = 10;

const END_OF_CHAIN: u32 = u32::MAX;

/// A string-keyed map that iterates in the same order as redis-cli's `dict`.
#[derive(Debug)]
pub(super) struct HashOrderedMap<V> {
    entries: Vec<(String, V)>,
    index: BTreeMap<String, usize>,
    order: HashOrder,
}

/// The bucket layout of a `dict`. Keys are identified by their insertion index.
#[derive(Debug, Default)]
pub(super) struct HashOrder {
    hashes: Vec<u64>,
    /// For each key, the next key in the same bucket.
    next: Vec<u32>,
    table: ChainTable,
    /// During a rehash, the new table and the index of the next bucket to move.
    rehashing: Option<(ChainTable, usize)>,
}

/// A hash table with separate chaining. New keys are inserted at the front of their bucket.
#[derive(Debug, Default)]
struct ChainTable {
    heads: Vec<u32>,
    used: usize,
}

impl ChainTable {
    fn with_buckets(count: usize) -> ChainTable {
        ChainTable { heads: vec![END_OF_CHAIN; count], used: 0 }
    }

    fn push(&mut self, next: &mut [u32], hash: u64, key: u32) {
        let mask = self.heads.len() as u64 - 1;
        let head = &mut self.heads[(hash & mask) as usize];
        next[key as usize] = std::mem::replace(head, key);
        self.used += 1;
    }
}

impl HashOrder {
    /// Records a lookup, which advances any rehash in progress by one step.
    pub(super) fn look_up(&mut self) {
        self.rehash_step();
    }

    /// Records an update to an existing key.
    pub(super) fn replace(&mut self) {
        self.rehash_step();
        self.grow_if_full();
    }

    /// Inserts a new key with the given hash.
    pub(super) fn add(&mut self, hash: u64) {
        self.replace();
        let key = self.hashes.len() as u32;
        self.hashes.push(hash);
        self.next.push(END_OF_CHAIN);
        let table = self.rehashing.as_mut().map_or(&mut self.table, |(bigger, _)| bigger);
        table.push(&mut self.next, hash, key);
    }

    /// Returns the key indices in iteration order.
    pub(super) fn iter(&self) -> impl Iterator<Item = usize> {
        let bigger = self.rehashing.iter().flat_map(|(table, _)| &table.heads);
        self.table.heads.iter().chain(bigger).flat_map(|&head| self.bucket_keys(head))
    }

    fn bucket_keys(&self, head: u32) -> impl Iterator<Item = usize> {
        std::iter::successors(Some(head), |&key| self.next.get(key as usize).copied())
            .take_while(|&key| key != END_OF_CHAIN)
            .map(|key| key as usize)
    }

    fn grow_if_full(&mut self) {
        if self.rehashing.is_some() {
            return;
        }
        if self.table.heads.is_empty() {
            self.table = ChainTable::with_buckets(4);
        } else if self.table.used >= self.table.heads.len() {
            let count = (self.table.used + 1).next_power_of_two().max(4);
            self.rehashing = Some((ChainTable::with_buckets(count), 0));
        }
    }

    /// Moves one bucket to the new table if a rehash is in progress.
    fn rehash_step(&mut self) {
        let Some((new_table, bucket)) = &mut self.rehashing else { return };

        // Find the next bucket that has keys.
        let mut empty_visits = 0;
        while self.table.heads[*bucket] == END_OF_CHAIN {
            *bucket += 1;
            empty_visits += 1;
            if empty_visits == EMPTY_VISITS_MAX {
                return;
            }
        }

        // Move its whole chain.
        let mut key = std::mem::replace(&mut self.table.heads[*bucket], END_OF_CHAIN);
        while key != END_OF_CHAIN {
            let next = self.next[key as usize];
            new_table.push(&mut self.next, self.hashes[key as usize], key);
            self.table.used -= 1;
            key = next;
        }
        *bucket += 1;

        if self.table.used == 0 {
            self.table = std::mem::take(new_table);
            self.rehashing = None;
        }
    }
}

impl<V> HashOrderedMap<V> {
    pub(super) fn new() -> HashOrderedMap<V> {
        HashOrderedMap { entries: Vec::new(), index: BTreeMap::new(), order: HashOrder::default() }
    }

    pub(super) fn len(&self) -> usize {
        self.entries.len()
    }

    pub(super) fn find(&mut self, key: &str) -> Option<&mut V> {
        self.order.look_up();
        self.index.get(key).map(|&index| &mut self.entries[index].1)
    }

    pub(super) fn insert(&mut self, key: &str, value: V) {
        if let Some(&index) = self.index.get(key) {
            self.order.replace();
            self.entries[index].1 = value;
            return;
        }
        self.order.add(hash(key));
        self.index.insert(key.to_owned(), self.entries.len());
        self.entries.push((key.to_owned(), value));
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&str, &V)> {
        self.order.iter().map(|index| {
            let (key, value) = &self.entries[index];
            (key.as_str(), value)
        })
    }
}

pub(super) fn hash(key: &str) -> u64 {
    siphash_1_2(key.as_bytes())
}

/// Computes SipHash-1-2 with an all-zero key.
fn siphash_1_2(bytes: &[u8]) -> u64 {
    let mut state = [
        0x736f_6d65_7073_6575_u64,
        0x646f_7261_6e64_6f6d,
        0x6c79_6765_6e65_7261,
        0x7465_6462_7974_6573,
    ];

    let (words, rest) = bytes.as_chunks::<8>();
    for word in words {
        compress(&mut state, u64::from_le_bytes(*word));
    }

    // The last word holds the remaining bytes, and the length in its top byte.
    let mut last = [0; 8];
    last[..rest.len()].copy_from_slice(rest);
    last[7] = bytes.len() as u8;
    compress(&mut state, u64::from_le_bytes(last));

    // Finalise with two rounds.
    state[2] ^= 0xff;
    round(&mut state);
    round(&mut state);
    state[0] ^ state[1] ^ state[2] ^ state[3]
}

fn compress(state: &mut [u64; 4], word: u64) {
    state[3] ^= word;
    round(state);
    state[0] ^= word;
}

fn round([a, b, c, d]: &mut [u64; 4]) {
    *a = a.wrapping_add(*b);
    *c = c.wrapping_add(*d);
    *b = b.rotate_left(13) ^ *a;
    *d = d.rotate_left(16) ^ *c;
    *a = a.rotate_left(32);
    *c = c.wrapping_add(*b);
    *a = a.wrapping_add(*d);
    *b = b.rotate_left(17) ^ *c;
    *d = d.rotate_left(21) ^ *a;
    *c = c.rotate_left(32);
}

#[cfg(test)]
mod tests {
    use super::*;

    fn order(keys: &[u16]) -> Vec<u16> {
        let mut table = HashOrderedMap::new();
        for key in keys {
            table.insert(&key.to_string(), ());
        }
        table.iter().map(|(key, ())| key.parse().unwrap()).collect()
    }

    #[test]
    fn iteration_order_matches_redis_appendix_b() {
        let open = [7, 9, 10, 12, 55, 300, 1234, 4000];
        assert_eq!(order(&[open, open].concat()), [10, 1234, 12, 55, 4000, 7, 300, 9]);
        assert_eq!(order(&[500, 501, 502, 3000, 15000]), [501, 500, 3000, 502, 15000]);
        assert_eq!(order(&[600, 601, 602, 603, 604, 605]), [603, 601, 600, 602, 604, 605]);
        assert_eq!(order(&[5, 6, 5]), [6, 5]);
    }

    #[test]
    fn insert_replaces_existing_value() {
        let mut table = HashOrderedMap::new();
        table.insert("a", 1);
        table.insert("a", 2);
        assert_eq!(table.len(), 1);
        assert_eq!(table.find("a"), Some(&mut 2));
        assert_eq!(table.find("b"), None);
    }
}
