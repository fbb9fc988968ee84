//! Finds the replica that had received a lost write.
//!
//! A replica's data can only be replaced after its replication link has gone down. The values of
//! all keys are therefore recorded at that point, along with what became of that copy.

use std::collections::BTreeSet;

use crate::network::NodeNo;
use crate::workload::event::{WriteLossCause, WriteLossEvent};
use crate::workload::history::ancestry::KeyAncestry;
use crate::workload::history::lineage::LineageNo;
use crate::workload::history::{WriteAudit, WriteHistory, WriteLoss};
use crate::world::World;
use sim_core::Time;
use sim_node::{Bus, Node};

/// The state of a replica's link to its master.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum MasterLink {
    Up,
    Down,
}

/// The data that a replica has received.
#[derive(Debug, Clone)]
pub(super) struct ReplicaCopy {
    node: NodeNo,
    lineage: LineageNo,
    /// The value of each key.
    values: Box<[u32]>,
    offset: u64,
    /// Whether the replica is still receiving its master's writes.
    is_linked: bool,
    /// Whether the replica had also received writes that it never applied (§8.5.3b).
    has_unapplied_writes: bool,
    /// The time of the full resync that the copy stems from, or zero if there was none.
    synced_at: Time,
    /// The time at which a full resync replaced the copy.
    discarded_at: Option<Time>,
    /// The keys whose value that resync lowered, although the replica stayed in their shard.
    wiped: BTreeSet<usize>,
}

/// The position of an acknowledged write in the history.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct WritePosition {
    pub(super) key: usize,
    pub(super) branch: usize,
    pub(super) value: u32,
}

/// The criteria for a replica to count as a holder of a lost write.
struct HolderQuery {
    write: WritePosition,
    /// A replica that left the shard before this time does not count.
    lost_at: Time,
    /// A copy that stems from a full resync after this time does not count.
    synced_by: Time,
    /// The replication offset at which a stale master discarded the keys of the slot.
    discard_offset: Option<u64>,
}

impl WriteHistory {
    /// Takes a snapshot of the workload's keys on a replica.
    fn copy_of(&self, node: NodeNo, server: &Node, link: MasterLink) -> Option<ReplicaCopy> {
        if !self.has_started {
            return None;
        }

        // A partial resync changes a replica's lineage without any notice, so go by replication ID.
        let lineage = self.lineages.lookup(server).or(self.lineages.current(node))?;
        let is_linked = link == MasterLink::Up;
        Some(ReplicaCopy {
            node,
            lineage,
            values: self.keys.iter().map(|key| key.count(server)).collect(),
            offset: server.replication.history.offset,
            is_linked,
            has_unapplied_writes: !is_linked && server.replication.has_dropped_writes,
            synced_at: self.last_resyncs.get(&node).copied().unwrap_or(Time::ZERO),
            discarded_at: None,
            wiped: BTreeSet::new(),
        })
    }

    /// Records a node's data after its replication link has gone down.
    pub(super) fn record_copy(&mut self, node: NodeNo, server: &Node) {
        self.drop_copy(node);
        self.copies.extend(self.copy_of(node, server, MasterLink::Down));
    }

    /// Removes a node's current copy, because its process has ended or a client has flushed it.
    pub(super) fn drop_copy(&mut self, node: NodeNo) {
        self.copies.retain(|copy| copy.node != node || copy.discarded_at.is_some());
    }

    /// Records that a full resync has replaced a node's data.
    pub(super) fn discard_copy(&mut self, node: NodeNo, at: Time, server: &Node, bus: &Bus) {
        self.last_resyncs.insert(node, at);
        for copy in &mut self.copies {
            if copy.node != node || copy.discarded_at.is_some() {
                continue;
            }

            copy.discarded_at = Some(at);
            for (index, key) in self.keys.iter().enumerate() {
                let is_in_shard = bus.slots.owner(key.slot) == bus.my_master();
                if is_in_shard && key.count(server) < copy.values[index] {
                    copy.wiped.insert(index);
                }
            }
        }
    }

    /// For each lost write, returns a surviving replica that had received it.
    pub(crate) fn holders(&self, world: &World, audit: &WriteAudit) -> Vec<Option<NodeNo>> {
        if audit.losses.is_empty() {
            return Vec::new();
        }

        // Copies are only recorded when a link goes down, so add those of the linked replicas.
        let mut linked_copies = Vec::new();
        for node in (0..world.node_count() as u32).map(NodeNo) {
            if let Some(server) = world.node(node)
                && server.replication.upstream.is_connected()
            {
                linked_copies.extend(self.copy_of(node, server, MasterLink::Up));
            }
        }

        let mut scratch = KeyAncestry::default();
        let mut holders = Vec::with_capacity(audit.losses.len());
        for (&write, loss) in audit.positions.iter().zip(&audit.losses) {
            let query = self.holder_query(write, loss, audit.events[loss.event]);
            let mut copies = self.copies.iter().chain(&linked_copies);
            let holder = copies.find(|copy| self.is_holder(world, copy, &query, &mut scratch));
            holders.push(holder.map(|copy| copy.node));
        }
        holders
    }

    fn holder_query(
        &self,
        write: WritePosition,
        loss: &WriteLoss,
        event: WriteLossEvent,
    ) -> HolderQuery {
        let synced_by = event.at;
        let WriteLossCause::StaleMaster { master, .. } = event.cause else {
            return HolderQuery { write, lost_at: event.at, synced_by, discard_offset: None };
        };

        // A stale master's writes are lost from the start, and the event only marks its resync.
        let slot = self.keys[write.key].slot;
        let acked_at = loss.acknowledged.map_or(Time::ZERO, |(at, _)| at);
        let discard_offset = self.handovers.discard_offset(master, slot, acked_at);
        HolderQuery { write, lost_at: Time::ZERO, synced_by, discard_offset }
    }

    /// Returns true if a replica had received a write, and its copy survived until the loss.
    /// `ancestry` is only a reusable buffer.
    fn is_holder(
        &self,
        world: &World,
        copy: &ReplicaCopy,
        query: &HolderQuery,
        ancestry: &mut KeyAncestry,
    ) -> bool {
        let write = query.write;
        let has_survived = match copy.discarded_at {
            // An earlier resync still counts if it rolled the key back within the same shard.
            Some(at) => at >= query.lost_at || copy.wiped.contains(&write.key),
            None => world.node(copy.node).is_some(),
        };
        if !has_survived || copy.synced_at > query.synced_by {
            return false;
        }

        // A migration deletes the key from the source's replicas after the write.
        let key_history = &self.keys[write.key];
        let has_migrated = key_history
            .home_lineage
            .is_some_and(|home| !self.lineages.are_related(home, copy.lineage));
        // A link stays up until `repl-timeout`, even if nothing gets through.
        let has_kept_up =
            copy.is_linked && query.discard_offset.is_none_or(|offset| copy.offset >= offset);
        let has_received = copy.values[write.key] >= write.value
            || copy.has_unapplied_writes
            || (has_kept_up && has_migrated);
        if !has_received {
            return false;
        }

        // The same value on another branch of the history would be a different write.
        ancestry.trace(&self.lineages, key_history, write.key, copy.lineage);
        ancestry.limit(write.branch) >= write.value
    }
}
