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
use crate::table::PeerIx;
use sim_core::{Ids, NodeId, NodeIx};

/// The shard membership of the known nodes.
#[derive(Debug, Clone, Default)]
pub(crate) struct Shards {
    /// Indexed by `PeerIx`.
    members: Vec<ShardMembership>,
    /// Nodes that remain in the list of a shard that they have left.
    stale_members: Vec<(PeerIx, ShardMembership)>,
    join_count: u32,
    /// The seed of this process's random shard IDs.
    seed: u64,
    origins: RefCell<OriginCache>,
}

#[derive(Debug, Clone, Copy, Default)]
struct ShardMembership {
    /// `None` is a random ID that no other node shares. Most are replaced soon, so they are only
    /// interned on demand.
    founder: Option<NodeIx>,
    /// Orders the members of a shard. It is `None` if the shard's list omits the node.
    join_order: Option<NonZeroU32>,
}

/// The source of a node's shard ID.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ShardOrigin {
    Founder(NodeId),
    Random { seed: u64 },
}

impl ShardOrigin {
    pub(super) fn shard_id(self, member: NodeId) -> ShardId {
        match self {
            ShardOrigin::Founder(founder) => ShardId(founder),
            ShardOrigin::Random { seed } => ShardId(member.variant(seed)),
        }
    }
}

/// The last result of `shard_origins`, and the entries that have changed since.
#[derive(Debug, Clone, Default)]
struct OriginCache {
    origins: Arc<Vec<ShardOrigin>>,
    stale: Vec<PeerIx>,
}

impl Shards {
    pub(super) fn new(seed: u64) -> Shards {
        Shards { seed, ..Shards::default() }
    }

    #[inline]
    fn member(&self, ix: PeerIx) -> ShardMembership {
        self.members.get(ix.index()).copied().unwrap_or_default()
    }

    fn member_mut(&mut self, ix: PeerIx) -> &mut ShardMembership {
        let cache = self.origins.get_mut();
        if ix.index() < cache.origins.len() {
            cache.stale.push(ix);
        }

        if self.members.len() <= ix.index() {
            self.members.resize(ix.index() + 1, ShardMembership::default());
        }
        &mut self.members[ix.index()]
    }

    fn origin(&self, ids: &Ids, ix: PeerIx) -> ShardOrigin {
        let ShardMembership { founder, join_order } = self.member(ix);
        if let Some(founder) = founder {
            return ShardOrigin::Founder(ids.id(founder));
        }
        // A node that is forgotten and added again gets another ID.
        ShardOrigin::Random { seed: self.seed ^ u64::from(join_order.map_or(0, NonZeroU32::get)) }
    }

    /// Sets a node's shard, and appends the node to that shard's list.
    pub(super) fn join(&mut self, ix: PeerIx, founder: Option<NodeIx>) {
        self.stale_members.retain(|&(node, old)| node != ix || old.founder != founder);
        self.join_count += 1;
        *self.member_mut(ix) =
            ShardMembership { founder, join_order: NonZeroU32::new(self.join_count) };
    }

    pub(super) fn remove(&mut self, ix: PeerIx) {
        self.stale_members.retain(|&(node, _)| node != ix);
        if ix.index() < self.members.len() {
            *self.member_mut(ix) = ShardMembership::default();
        }
    }
}

impl Bus {
    /// Returns a node's shard, or `None` if it has a random ID that no other node shares.
    #[must_use]
    #[inline]
    pub(crate) fn shard(&self, ix: PeerIx) -> Option<NodeIx> {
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

    /// Returns the origin of each node's shard ID, indexed by `PeerIx`.
    pub(super) fn shard_origins(&self, ids: &Ids) -> Arc<Vec<ShardOrigin>> {
        let OriginCache { origins, stale } = &mut *self.shards.origins.borrow_mut();
        for ix in stale.drain(..) {
            Arc::make_mut(origins)[ix.index()] = self.shards.origin(ids, ix);
        }

        let added = origins.len()..self.table.capacity();
        if !added.is_empty() {
            Arc::make_mut(origins)
                .extend(added.map(|index| self.shards.origin(ids, PeerIx::nth(index))));
        }
        Arc::clone(origins)
    }

    /// Asserts that every cached origin is either current or known to be stale.
    pub(super) fn audit_shard_origins(&self, ids: &Ids) {
        let cache = self.shards.origins.borrow();
        for (ix, &cached) in (0..).map(PeerIx).zip(cache.origins.iter()) {
            let is_current = cached == self.shards.origin(ids, ix);
            assert!(is_current || cache.stale.contains(&ix), "stale shard origin");
        }
    }

    pub(crate) fn shard_id(&self, ids: &Ids, ix: PeerIx) -> ShardId {
        self.shards.origin(ids, ix).shard_id(self.id_of(ids, ix))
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
    pub(super) fn add_to_shard_list(&mut self, ix: PeerIx) {
        let ShardMembership { founder, join_order } = self.shards.member(ix);
        if join_order.is_none() {
            self.shards.join(ix, founder);
        }
    }

    /// Returns the list of each shard.
    pub(crate) fn shard_lists(&self, ids: &Ids) -> Vec<Vec<PeerIx>> {
        let current = self.table.order().iter().map(|&ix| (ix, self.shards.member(ix)));
        let mut lists: Vec<(NodeId, BTreeMap<NonZeroU32, PeerIx>)> = Vec::new();
        let mut positions = BTreeMap::new();
        let mut has_stray_replica = false;
        for (ix, ShardMembership { founder, join_order }) in
            current.chain(self.shards.stale_members.iter().copied())
        {
            let Some(arrival) = join_order else { continue };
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

#[cfg(test)]
mod tests {
    use crate::lab::Lab;

    #[test]
    #[should_panic(expected = "stale shard origin")]
    fn the_audit_detects_a_change_that_bypasses_the_cache() {
        Lab::formed(3, 0, 3_000).on_bus(0, |bus, ctx| {
            bus.shards.join(bus.myself, None);
            bus.shard_origins(ctx.ids);
            bus.shards.seed ^= 1;
            bus.audit_shard_origins(ctx.ids);
        });
    }
}
