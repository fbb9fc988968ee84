//! The shards with which a node starts.

use crate::bus::nodes_conf::{NodesConf, NodesConfEntry, NodesConfError};
use crate::bus::shards::update::MOVES_WHOLE_SHARD;
use crate::bus::{Bus, later};
use crate::table::PeerIx;
use sim_core::{ByRelease, Ids, Since};

/// Early releases refuse to load a replica whose saved shard ID differs from its master's.
const REJECTS_SHARD_MISMATCH: ByRelease<bool> = ByRelease(
    false,
    &[(Since::redis(7, 2), true), (MOVES_WHOLE_SHARD, false), (Since::valkey(8, 1), false)],
);
/// In other releases, a master without a saved shard ID is in no list until its random ID changes
/// (redis#14495).
const LISTS_MASTERS_WITHOUT_ID: Since = Since::redis_only(8, 6);
/// In earlier releases, a replica stays in the list of its saved shard if its master has another one.
const UNLISTS_MOVED_REPLICAS: Since = Since::redis_only(8, 6);

impl Bus {
    /// Sets up the shards of a new or pre-formed cluster, in which each master has founded one.
    pub(crate) fn init_shards(&mut self) {
        if !later::tracks_shards(self) {
            return;
        }
        let mut nodes = self.table.order().to_vec();
        nodes.sort_by_key(|&ix| self.table.flags(ix).is_replica());
        for ix in nodes {
            self.shards.join(ix, Some(self.table.node(self.top_master(ix))));
        }
    }

    /// Restores the shards from `nodes.conf`. `peers` has the table entry of each line.
    ///
    /// # Errors
    /// Early releases reject a file in which a replica and its master have different shard IDs.
    pub(in crate::bus) fn load_shards(
        &mut self,
        ids: &mut Ids,
        conf: &NodesConf,
        peers: &[PeerIx],
    ) -> Result<(), NodesConfError> {
        // A scenario uses a file with one entry to give a new node its ID.
        let is_new_node = matches!(conf.entries[..], [NodesConfEntry { shard_id: None, .. }]);
        if is_new_node || !later::saves_shard_ids(self.rules.version) {
            self.init_shards();
            return Ok(());
        }

        // This node must have an interned shard to announce, even if the file has none.
        self.shards.member_mut(self.myself).founder = Some(self.table.node(self.myself));

        let release = self.rules.version.release();
        for (entry, &peer) in conf.entries.iter().zip(peers) {
            if let Some(shard_id) = entry.shard_id {
                // `to_shard_id` is its own inverse, so this recovers the founder.
                self.shards.join(peer, Some(ids.intern(shard_id.to_shard_id())));
                for replica in self.table.replicas(peer).to_vec() {
                    self.reconcile_replica(replica)?;
                }
                self.reconcile_replica(peer)?;
            } else if let Some(master) = self.table.peer(peer).replica_of() {
                if MOVES_WHOLE_SHARD.is_in(release) {
                    let shard = self.intern_shard(ids, master);
                    self.shards.join(peer, Some(shard));
                }
            } else if LISTS_MASTERS_WITHOUT_ID.is_in(release) {
                self.add_to_shard_list(peer);
            }
        }
        Ok(())
    }

    /// Moves a replica to its master's shard, once the lines of both have been read.
    fn reconcile_replica(&mut self, replica: PeerIx) -> Result<(), NodesConfError> {
        let Some(master) = self.table.peer(replica).replica_of() else { return Ok(()) };
        let is_read = |ix| self.shards.member(ix).join_order.is_some() && self.shard(ix).is_some();
        if !is_read(replica) || !is_read(master) || self.same_shard(replica, master) {
            return Ok(());
        }

        let release = self.rules.version.release();
        if REJECTS_SHARD_MISMATCH.get(release) {
            return Err(NodesConfError::Corrupted);
        }
        if MOVES_WHOLE_SHARD.is_in(release) && !UNLISTS_MOVED_REPLICAS.is_in(release) {
            self.shards.stale_members.push((replica, self.shards.member(replica)));
        }
        self.shards.join(replica, self.shard(master));
        Ok(())
    }
}
