//! Models the iteration order of Redis's `dict`, a chained hash table that grows by doubling
//! (§0.6.1).
//!
//! All iteration over nodes uses this order. It also affects sampling, because a node that shares
//! its bucket is picked less often (§0.6.4). Redis rehashes incrementally, whereas this table does
//! it in one go, but the final order is the same.
//!
//! Insertions and removals touch only the chains. The flat sequence is built lazily, so loading
//! 1,000 nodes builds it only once.

use std::cell::OnceCell;

use crate::table::PeerIx;
use sim_core::NodeId;

const END_OF_CHAIN: u16 = u16::MAX;

/// A chained hash table of peer indices.
#[derive(Debug, Clone)]
pub(super) struct BucketOrder {
    seed: u64,
    /// The head of each bucket's chain. The number of buckets is a power of two.
    heads: Vec<u16>,
    /// The next entry in each peer's chain.
    next: Vec<u16>,
    /// The low 16 bits of each peer's hash, which are enough to rehash without the IDs.
    hashes: Vec<u16>,
    len: usize,
    /// The iteration order, computed on first use.
    sequence: OnceCell<Vec<PeerIx>>,
    /// Each peer's position in `sequence`, computed on first use.
    ranks: OnceCell<Vec<u16>>,
}

impl BucketOrder {
    pub(super) fn new(seed: u64) -> BucketOrder {
        BucketOrder {
            seed,
            heads: vec![END_OF_CHAIN; 4],
            next: Vec::new(),
            hashes: Vec::new(),
            len: 0,
            sequence: OnceCell::new(),
            ranks: OnceCell::new(),
        }
    }

    pub(super) fn len(&self) -> usize {
        self.len
    }

    fn bucket_of(&self, hash: u16) -> usize {
        usize::from(hash) & (self.heads.len() - 1)
    }

    /// Returns the first node in the given bucket or a later one. The bucket number is reduced
    /// modulo the number of buckets.
    pub(super) fn first_from_bucket(&self, bucket: usize) -> Option<PeerIx> {
        let heads = &self.heads[bucket & (self.heads.len() - 1)..];
        heads.iter().find(|&&head| head != END_OF_CHAIN).map(|&head| PeerIx(head))
    }

    /// Inserts a node. Returns true if the table grew.
    pub(super) fn insert(&mut self, ix: PeerIx, id: NodeId) -> bool {
        let grows = self.len >= self.heads.len();
        if grows {
            self.grow();
        }
        let at = ix.index();
        if self.next.len() <= at {
            self.next.resize(at + 1, END_OF_CHAIN);
            self.hashes.resize(at + 1, 0);
        }
        self.hashes[at] = id.hash64(self.seed) as u16;
        self.push(ix.0);
        self.len += 1;
        self.invalidate_caches();
        grows
    }

    /// Pushes an entry onto the head of its chain.
    fn push(&mut self, entry: u16) {
        let bucket = self.bucket_of(self.hashes[usize::from(entry)]);
        self.next[usize::from(entry)] = std::mem::replace(&mut self.heads[bucket], entry);
    }

    pub(super) fn remove(&mut self, ix: PeerIx) {
        let bucket = self.bucket_of(self.hashes[ix.index()]);
        let after = self.next[ix.index()];
        if self.heads[bucket] == ix.0 {
            self.heads[bucket] = after;
        } else {
            let mut entry = self.heads[bucket];
            while self.next[usize::from(entry)] != ix.0 {
                entry = self.next[usize::from(entry)];
            }
            self.next[usize::from(entry)] = after;
        }
        self.len -= 1;
        self.invalidate_caches();
    }

    fn invalidate_caches(&mut self) {
        self.sequence.take();
        self.ranks.take();
    }

    /// Doubles the table, pushing each entry onto the head of its new chain as Redis does.
    fn grow(&mut self) {
        let size = (self.len + 1).next_power_of_two();
        let entries = self.compute_sequence();
        self.heads = vec![END_OF_CHAIN; size];
        for ix in entries {
            self.push(ix.0);
        }
    }

    fn chain(&self, head: u16) -> impl Iterator<Item = PeerIx> + '_ {
        let start = (head != END_OF_CHAIN).then_some(head);
        std::iter::successors(start, |&entry| {
            let next = self.next[usize::from(entry)];
            (next != END_OF_CHAIN).then_some(next)
        })
        .map(PeerIx)
    }

    fn compute_sequence(&self) -> Vec<PeerIx> {
        let mut sequence = Vec::with_capacity(self.len);
        sequence.extend(self.heads.iter().flat_map(|&head| self.chain(head)));
        sequence
    }

    /// Returns all nodes in iteration order (§0.6.2).
    #[inline]
    pub(super) fn sequence(&self) -> &[PeerIx] {
        self.sequence.get_or_init(|| self.compute_sequence())
    }

    /// Returns a peer's position in iteration order.
    #[inline]
    pub(super) fn rank(&self, ix: PeerIx) -> usize {
        let ranks = self.ranks.get_or_init(|| {
            let mut ranks = vec![0; self.next.len()];
            for (rank, ix) in self.sequence().iter().enumerate() {
                ranks[ix.index()] = rank as u16;
            }
            ranks
        });
        usize::from(ranks[ix.index()])
    }

    /// Iterates over the nodes in the same bucket as `ix`, including `ix`.
    pub(super) fn bucket(&self, ix: PeerIx) -> impl Iterator<Item = PeerIx> + '_ {
        self.chain(self.heads[self.bucket_of(self.hashes[ix.index()])])
    }

    /// Asserts that the length, the sequence and the ranks match the chains.
    pub(super) fn audit(&self) {
        let mut rank = 0;
        for &head in &self.heads {
            for ix in self.chain(head) {
                assert_eq!(self.sequence().get(rank), Some(&ix), "stale iteration order");
                if let Some(ranks) = self.ranks.get() {
                    assert_eq!(usize::from(ranks[ix.index()]), rank, "stale rank");
                }
                rank += 1;
            }
        }
        assert_eq!(self.len, rank, "wrong node count");
        assert_eq!(self.sequence().len(), rank, "stale iteration order");
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use sim_core::{RngPurpose, Seed};

    fn ids(count: u64) -> Vec<NodeId> {
        let mut stream = Seed(count).stream(RngPurpose::Identity, 0, 0);
        (0..count).map(|_| NodeId::random(&mut stream)).collect()
    }

    /// A straightforward reference implementation of the hash table in §0.6.1.
    struct Naive {
        seed: u64,
        buckets: Vec<Vec<(PeerIx, NodeId)>>,
    }

    impl Naive {
        fn push(buckets: &mut [Vec<(PeerIx, NodeId)>], seed: u64, entry: (PeerIx, NodeId)) {
            let bucket = entry.1.hash64(seed) as usize % buckets.len();
            buckets[bucket].insert(0, entry);
        }

        fn insert(&mut self, entry: (PeerIx, NodeId)) {
            let used = self.sequence().len();
            if used >= self.buckets.len() {
                let mut grown = vec![Vec::new(); (used + 1).next_power_of_two()];
                for old in self.buckets.drain(..).flatten() {
                    Naive::push(&mut grown, self.seed, old);
                }
                self.buckets = grown;
            }
            Naive::push(&mut self.buckets, self.seed, entry);
        }

        fn sequence(&self) -> Vec<PeerIx> {
            self.buckets.iter().flatten().map(|entry| entry.0).collect()
        }
    }

    proptest! {
        #[test]
        fn the_order_is_that_of_a_chained_hash_table_0_6_1(
            seed: u64,
            steps in prop::collection::vec((0..60_u16, any::<bool>()), 1..200),
        ) {
            let ids = ids(60);
            let mut order = BucketOrder::new(seed);
            let mut naive = Naive { seed, buckets: vec![Vec::new(); 4] };
            let mut present = std::collections::BTreeSet::new();
            for (number, add) in steps {
                let ix = PeerIx(number);
                if add && present.insert(ix) {
                    order.insert(ix, ids[usize::from(number)]);
                    naive.insert((ix, ids[usize::from(number)]));
                } else if !add && present.remove(&ix) {
                    order.remove(ix);
                    naive.buckets.iter_mut().for_each(|chain| chain.retain(|e| e.0 != ix));
                }
                prop_assert_eq!(order.sequence(), naive.sequence());
                let mut ranks = order.sequence().iter().map(|&ix| order.rank(ix)).enumerate();
                prop_assert!(ranks.all(|(at, rank)| at == rank));
                prop_assert_eq!(order.len(), present.len());
            }
        }
    }

    #[test]
    fn the_order_depends_on_the_process_0_6_3() {
        let (mut a, mut b) = (BucketOrder::new(1), BucketOrder::new(2));
        for (number, id) in ids(100).into_iter().enumerate() {
            a.insert(PeerIx(number as u16), id);
            b.insert(PeerIx(number as u16), id);
        }
        assert_ne!(a.sequence(), b.sequence());
    }

    #[test]
    #[should_panic(expected = "stale iteration order")]
    fn audit_detects_a_stale_sequence() {
        let mut order = BucketOrder::new(1);
        order.insert(PeerIx(0), crate::lab::id(0));
        order.sequence = OnceCell::from(Vec::new());
        order.audit();
    }
}
