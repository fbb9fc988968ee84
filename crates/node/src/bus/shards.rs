//! Shard IDs, which group a master with its replicas and survive failovers (since Redis 7.2).
//!
//! Internally, a shard is identified by the node that created it. Each node announces its shard in
//! its packets, and a replica adopts its master's. Versions before 7.2 store nothing here.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::sync::Arc;

use crate::bus::nodes_conf::NodesConf;
use crate::bus::{Bus, ShardId, Todo, later};
use crate::table::{Listed, PeerIx};
use crate::wire::packet::Packet;
use sim_store::id::{Ids, NodeId, NodeIx};
use sim_store::rules::Since;
use sim_store::slot::SlotSet;

/// The releases that reject a replica's shard ID if it differs from its master's.
const REPLICAS_CANNOT_DIVERGE: Since = Since::redis(8, 0).and_valkey(8, 1);
/// The releases that apply a master's new shard ID to all of its replicas, and not only to the
/// local node.
const UPDATES_ALL_REPLICAS: Since = Since::redis_only(8, 0);
/// The releases that add a master to a shard even if `nodes.conf` has no shard ID for it.
const LISTS_MASTERS_WITHOUT_ID: Since = Since::redis_only(8, 10);
/// The releases that do the same for a replica.
const LISTS_REPLICAS_WITHOUT_ID: Since = Since::redis_only(8, 0);

/// The shard membership of the known nodes.
#[derive(Debug, Clone, Default)]
pub struct Shards {
    /// The shard of each node, indexed by `PeerIx`.
    founders: Vec<Option<NodeIx>>,
    /// The nodes that CLUSTER SHARDS omits.
    unlisted: BTreeSet<PeerIx>,
    /// The last result of `founder_ids`, and the names that it was computed from.
    founder_ids: RefCell<Option<FounderIds>>,
}

#[derive(Debug, Clone)]
struct FounderIds {
    listed: Arc<[Listed]>,
    ids: Arc<[NodeId]>,
}

impl Bus {
    /// Returns a node's shard, or `None` if it has not been announced.
    #[must_use]
    pub fn shard(&self, ix: PeerIx) -> Option<NodeIx> {
        self.shards.founders.get(usize::from(ix.0)).copied().flatten()
    }

    /// Returns the node that identifies the shard of `ix`. A node with no announced shard is
    /// treated as a shard of its own.
    pub(crate) fn shard_founder(&self, ix: PeerIx) -> NodeIx {
        self.shard(ix).unwrap_or(self.table.node(ix))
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
        let ids = peers.map(|ix| ids.id(self.shard_founder(ix))).collect();
        Arc::clone(&cache.insert(FounderIds { listed, ids }).ids)
    }

    /// Returns the shard ID that log lines show for a node.
    pub(crate) fn shard_id(&self, ids: &Ids, ix: PeerIx) -> ShardId {
        ShardId(ids.id(self.shard_founder(ix)))
    }

    pub(super) fn id_and_shard(&self, ids: &Ids, ix: PeerIx) -> (NodeId, ShardId) {
        (self.id_of(ids, ix), self.shard_id(ids, ix))
    }

    pub(super) fn set_shard(&mut self, ix: PeerIx, shard: Option<NodeIx>) {
        if self.shard(ix) != shard {
            self.shards.unlisted.remove(&ix);
            self.shards.founder_ids.take();
        }

        let index = usize::from(ix.0);
        if self.shards.founders.len() <= index {
            if shard.is_none() {
                return;
            }
            self.shards.founders.resize(index + 1, None);
        }
        self.shards.founders[index] = shard;
    }

    /// Returns true if both nodes are known to be in the same shard.
    #[must_use]
    pub(super) fn same_shard(&self, one: PeerIx, other: PeerIx) -> bool {
        later::tracks_shards(self) && self.shard_founder(one) == self.shard_founder(other)
    }

    /// Creates a shard for each master that has none, and assigns each replica to its master's.
    pub(crate) fn init_shards(&mut self) {
        if !later::tracks_shards(self) {
            return;
        }
        for index in 0..self.table.len() {
            let ix = self.table.at(index);
            self.set_shard(ix, Some(self.shard_founder(self.top_master(ix))));
        }
    }

    /// Omits the nodes that have no shard ID in `nodes.conf` from CLUSTER SHARDS. After an upgrade
    /// from Redis 7.0 or earlier, a server gives each of them a random ID, but only adds the node
    /// to a shard once that ID changes (redis#14495).
    pub(super) fn unlist_nodes_without_shard(&mut self, ids: &mut Ids, conf: &NodesConf) {
        // A scenario uses a file with one entry to give a new node its ID, which is no upgrade.
        if !later::saves_shard_ids(self.rules.version) || conf.entries.len() == 1 {
            return;
        }
        for entry in conf.entries.iter().filter(|entry| entry.shard_id.is_none()) {
            let listed = match entry.master {
                Some(_) => LISTS_REPLICAS_WITHOUT_ID,
                None => LISTS_MASTERS_WITHOUT_ID,
            };
            if !listed.is_in(self.rules.version.release()) {
                self.shards.unlisted.extend(self.table.find(ids.intern(entry.id)));
            }
        }
    }

    /// Returns true if CLUSTER SHARDS includes the node.
    pub(crate) fn is_listed_in_shard(&self, ix: PeerIx) -> bool {
        !self.shards.unlisted.contains(&ix)
    }

    /// Lists the nodes whose random shard ID a heartbeat replaces. Simulated shard IDs are derived
    /// from node IDs, so they already match and `update_shard` would see no change.
    fn list_after_heartbeat(&mut self, sender: PeerIx, announces_shard: bool) {
        let master = self.top_master(sender);
        let is_replaced = if master == sender {
            announces_shard
        } else if announces_shard && REPLICAS_CANNOT_DIVERGE.is_in(self.rules.version.release()) {
            master == self.myself || self.is_listed_in_shard(master)
        } else {
            true
        };

        if is_replaced {
            self.list_in_shard(sender);
        }
        if self.my_master() == Some(sender) {
            self.list_in_shard(self.myself);
        }
    }

    fn list_in_shard(&mut self, ix: PeerIx) {
        let was_unlisted = self.shards.unlisted.remove(&ix);
        if was_unlisted {
            self.todo.add(Todo::SAVE);
        }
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
    /// cycle, so the number of steps is limited.
    pub(crate) fn top_master(&self, ix: PeerIx) -> PeerIx {
        let chain = std::iter::successors(Some(ix), |&ix| self.table.peer(ix).replica_of());
        chain.take(self.table.len()).last().unwrap_or(ix)
    }

    /// Records the shard ID that the sender announces. A sender that announces none runs an older
    /// version, and is placed in its master's shard.
    #[inline]
    pub(super) fn learn_shard(&mut self, sender: PeerIx, packet: &Packet) {
        if !later::tracks_shards(self) {
            return;
        }
        let announced = packet.gossip.extensions.shard;
        if !self.shards.unlisted.is_empty() {
            self.list_after_heartbeat(sender, announced.is_some());
        }
        let shard = announced.unwrap_or_else(|| self.shard_founder(self.top_master(sender)));
        if self.shard(sender) != Some(shard) || self.my_master() == Some(sender) {
            self.update_shard(sender, shard);
        }
    }

    /// Moves a node to a shard, along with the replicas that follow it there (`updateShardId`). A
    /// shard is identified by the node that founded it.
    pub(super) fn update_shard(&mut self, node: PeerIx, shard: NodeIx) {
        let release = self.rules.version.release();
        let updates_all_replicas = UPDATES_ALL_REPLICAS.is_in(release);

        // Some releases reject a replica's shard ID if it differs from its master's.
        if let Some(master) = self.table.peer(node).replica_of() {
            let master = if updates_all_replicas { master } else { self.top_master(master) };
            if REPLICAS_CANNOT_DIVERGE.is_in(release) && self.shard_founder(master) != shard {
                return;
            }
        }

        let has_moved = self.move_to_shard(node, shard, Todo::SAVE);

        // Depending on the release, either only this node follows its master, or all replicas do.
        if !updates_all_replicas && self.my_master() == Some(node) {
            self.move_to_shard(self.myself, shard, Todo::SAVE | Todo::FSYNC);
        } else if updates_all_replicas && has_moved && self.table.peer(node).replica_of().is_none()
        {
            for replica in self.table.replicas(node).to_vec() {
                self.move_to_shard(replica, shard, Todo::SAVE | Todo::FSYNC);
            }
        }
    }

    /// Sets a node's shard. If that is a change, schedules `work` and returns true.
    fn move_to_shard(&mut self, ix: PeerIx, shard: NodeIx, work: Todo) -> bool {
        let changes = self.shard_founder(ix) != shard;
        self.set_shard(ix, Some(shard));
        if changes {
            self.todo.add(work);
        }
        changes
    }
}
