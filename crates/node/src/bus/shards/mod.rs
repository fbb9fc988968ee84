//! Shard IDs, which group a master with its replicas and survive failovers (since Redis 7.2).
//!
//! As on a server, each entry of the node table has a shard ID, which is random until the node
//! announces its own. A replica adopts its master's ID, even a random one. A shard lists its members
//! in the order of their arrival.
//!
//! A shard is represented by an interned node ID, its founder, from which [`ShardId`] derives the
//! printed form. Versions before 7.2 store nothing here.

mod load;
mod update;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::num::NonZeroU32;
use std::sync::Arc;

use crate::bus::{Bus, ShardId, later};
use crate::table::{Listed, PeerIx};
use sim_store::id::{Ids, NodeId, NodeIx};
use sim_store::slot::SlotSet;

/// The shard membership of the known nodes.
#[derive(Debug, Clone, Default)]
pub struct Shards {
    /// Indexed by `PeerIx`.
    members: Vec<Member>,
    /// Nodes that remain in the list of a shard that they have left.
    leftovers: Vec<(PeerIx, Member)>,
    arrivals: u32,
    /// The seed of this process's random shard IDs.
    seed: u64,
    /// The last result of `founder_ids`, and the names that it was computed from.
    founder_ids: RefCell<Option<FounderIds>>,
}

#[derive(Debug, Clone, Copy, Default)]
struct Member {
    /// `None` is a random ID that no other node shares. Most are replaced soon, so they are only
    /// interned on demand.
    founder: Option<NodeIx>,
    /// Orders the members of a shard. It is `None` if the shard's list omits the node.
    arrival: Option<NonZeroU32>,
}

#[derive(Debug, Clone)]
struct FounderIds {
    listed: Arc<[Listed]>,
    ids: Arc<[NodeId]>,
}

impl Shards {
    pub(super) fn new(seed: u64) -> Shards {
        Shards { seed, ..Shards::default() }
    }

    #[inline]
    fn member(&self, ix: PeerIx) -> Member {
        self.members.get(ix.index()).copied().unwrap_or_default()
    }

    fn member_mut(&mut self, ix: PeerIx) -> &mut Member {
        self.founder_ids.take();
        if self.members.len() <= ix.index() {
            self.members.resize(ix.index() + 1, Member::default());
        }
        &mut self.members[ix.index()]
    }

    /// Sets a node's shard, and appends the node to that shard's list.
    pub(super) fn join(&mut self, ix: PeerIx, founder: Option<NodeIx>) {
        self.leftovers.retain(|&(node, old)| node != ix || old.founder != founder);
        self.arrivals += 1;
        *self.member_mut(ix) = Member { founder, arrival: NonZeroU32::new(self.arrivals) };
    }

    pub(super) fn remove(&mut self, ix: PeerIx) {
        self.leftovers.retain(|&(node, _)| node != ix);
        if ix.index() < self.members.len() {
            *self.member_mut(ix) = Member::default();
        }
    }
}

impl Bus {
    /// Returns a node's shard, or `None` if it has a random ID that no other node shares.
    #[must_use]
    #[inline]
    pub fn shard(&self, ix: PeerIx) -> Option<NodeIx> {
        self.shards.member(ix).founder
    }

    /// Returns a node's shard, so that another node can join it.
    fn intern_shard(&mut self, ids: &mut Ids, ix: PeerIx) -> NodeIx {
        if let Some(founder) = self.shard(ix) {
            return founder;
        }
        let founder = ids.intern(self.shard_id(ids, ix).0);
        self.shards.member_mut(ix).founder = Some(founder);
        founder
    }

    /// Returns the ID of the founder of each node's shard, indexed by `PeerIx`.
    pub(super) fn founder_ids(&self, ids: &Ids) -> Arc<[NodeId]> {
        let listed = self.table.listed(ids);
        let mut cache = self.shards.founder_ids.borrow_mut();
        if let Some(cached) = &*cache
            && Arc::ptr_eq(&cached.listed, &listed)
        {
            return Arc::clone(&cached.ids);
        }

        let peers = (0..self.table.capacity()).map(PeerIx::nth);
        let ids = peers.map(|ix| self.shard_id(ids, ix).0).collect();
        Arc::clone(&cache.insert(FounderIds { listed, ids }).ids)
    }

    pub(crate) fn shard_id(&self, ids: &Ids, ix: PeerIx) -> ShardId {
        ShardId(match self.shard(ix) {
            Some(founder) => ids.id(founder),
            None => {
                // A node that is forgotten and added again gets another ID.
                let arrival = self.shards.member(ix).arrival.map_or(0, NonZeroU32::get);
                self.id_of(ids, ix).variant(self.shards.seed ^ u64::from(arrival))
            }
        })
    }

    pub(super) fn id_and_shard(&self, ids: &Ids, ix: PeerIx) -> (NodeId, ShardId) {
        (self.id_of(ids, ix), self.shard_id(ids, ix))
    }

    /// Returns true if both nodes are known to be in the same shard.
    #[must_use]
    pub(super) fn same_shard(&self, one: PeerIx, other: PeerIx) -> bool {
        match self.shard(one) {
            Some(founder) => self.shard(other) == Some(founder),
            None => one == other && later::tracks_shards(self),
        }
    }

    /// Adds a node to the list of its shard (`clusterAddNodeToShard`).
    pub(super) fn list_in_shard(&mut self, ix: PeerIx) {
        let Member { founder, arrival } = self.shards.member(ix);
        if arrival.is_none() && later::tracks_shards(self) {
            self.shards.join(ix, founder);
        }
    }

    /// Returns the list of each shard.
    pub(crate) fn shard_lists(&self, ids: &Ids) -> Vec<Vec<PeerIx>> {
        let current = self.table.order().iter().map(|&ix| (ix, self.shards.member(ix)));
        let mut lists: Vec<(NodeId, BTreeMap<NonZeroU32, PeerIx>)> = Vec::new();
        let mut positions = BTreeMap::new();
        let mut has_stray_replica = false;
        for (ix, Member { founder, arrival }) in
            current.chain(self.shards.leftovers.iter().copied())
        {
            let Some(arrival) = arrival else { continue };
            let shard = founder.map_or_else(|| self.shard_id(ids, ix).0, |founder| ids.id(founder));
            let position = *positions.entry(shard).or_insert(lists.len());
            if position == lists.len() {
                lists.push((shard, BTreeMap::new()));
            }
            lists[position].1.insert(arrival, ix);
            has_stray_replica |= founder != self.shard(self.top_master(ix));
        }

        // A server lists the shards in hash order. The order of the node table serves as well, unless
        // it decides which shard shows a master's slots, because it favours large shards.
        if has_stray_replica {
            lists.sort_by_key(|(shard, _)| shard.hash64(self.shards.seed));
        }
        lists.into_iter().map(|(_, list)| list.into_values().collect()).collect()
    }

    /// Lets `remove` take slots out of the unclaimed set, which is `None` whenever it is empty.
    pub(super) fn remove_from_unclaimed(&mut self, remove: impl FnOnce(&mut SlotSet)) {
        let Some(unclaimed) = &mut self.unclaimed else { return };
        remove(unclaimed);
        if unclaimed.is_empty() {
            self.unclaimed = None;
        }
    }

    /// Follows a chain of replicas to its end (`clusterNodeGetMaster`). Stale views can contain a
    /// cycle. The result is then a node of the cycle, and `ix` itself if it is one.
    #[inline]
    pub(crate) fn top_master(&self, ix: PeerIx) -> PeerIx {
        let mut top = ix;
        for _ in 0..self.table.len() {
            let Some(master) = self.table.peer(top).replica_of() else { break };
            top = master;
            if top == ix {
                break;
            }
        }
        top
    }
}
