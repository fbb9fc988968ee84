//! The true slot owners, shards and clusters.
//!
//! A node's view of its peers can be stale, so only each master's claim to its own slots counts.
//! Conflicting claims are resolved by config epoch (§5.8.3). A dead master keeps its claim.

use std::collections::BTreeMap;

use crate::invariants::per_node::PerNode;
use crate::invariants::state::trigger::NoticeTrigger;
use crate::network::NodeNo;
use crate::world::View;
use crate::world::observe::{Fault, RecordPayload};
use crate::world::view::NodeView;
use sim_core::{NodeIx, Owners, Slot, Time};
use sim_node::config::Config;
use sim_node::{AdminCommand, Epoch, NodeRole, Notice};

/// Identifies a dataset. A promoted replica inherits the number of the master that it replaces.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ShardNo(u32);

/// The slots that a master claims for itself.
#[derive(Debug, Clone, Default)]
pub(crate) struct SlotClaim {
    pub(crate) slots: Vec<(Slot, Slot)>,
    epoch: Epoch,
    /// The time of the last change. Of two claims with the same epoch, the later one wins.
    pub(crate) changed_at: Time,
    /// The last time at which the node lost any slots.
    shrunk_at: Option<Time>,
    /// Whether the node has announced another set of slots as a master, even an empty one.
    pub(crate) was_resized: bool,
}

#[derive(Debug, Clone, Copy, Default)]
struct TrackedDataset {
    id: Option<NodeIx>,
    /// Whether the node's data survives a restart.
    has_aof: bool,
    /// The shard whose data the node holds.
    copy: Option<ShardNo>,
    /// The time at which the node got that data.
    copied_at: Time,
    /// The node's previous shard, and the time at which it migrated to another one (§8.7).
    previous_copy: Option<(ShardNo, Time)>,
    /// Whether an operator has told the node to follow another master since its last sync.
    is_reassigned: bool,
    /// Whether the node was a master without slots at its last change.
    is_empty_master: bool,
    /// Whether the current batch of notices has changed the node's own state.
    is_dirty: bool,
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Ownership {
    claims: BTreeMap<NodeIx, SlotClaim>,
    shards: BTreeMap<NodeIx, ShardNo>,
    shard_count: u32,
    nodes: PerNode<TrackedDataset>,
    /// The last node to claim each slot, except for slots that an operator has unassigned.
    last_claimants: Owners<NodeIx>,
    /// The representative of each node's cluster, indexed by `NodeIx`.
    clusters: Vec<NodeIx>,
    /// The last time at which any node got the data of a shard.
    pub(crate) last_copy_at: Time,
    /// Whether the last record connected two clusters.
    pub(crate) has_merged_clusters: bool,
}

impl Ownership {
    pub(super) fn new<'a>(configs: impl Iterator<Item = &'a Config>) -> Ownership {
        let mut ownership = Ownership::default();
        for (node, config) in (0..).zip(configs) {
            ownership.nodes.of(NodeNo(node)).has_aof = config.appendonly;
        }
        ownership
    }

    /// Applies a record. Returns true if the slots that some node serves may have changed.
    pub(super) fn apply(
        &mut self,
        at: Time,
        payload: &RecordPayload<'_>,
        trigger: NoticeTrigger,
        view: &View,
    ) -> bool {
        match *payload {
            RecordPayload::Notice { node, notice } => {
                self.apply_notice(at, node, notice, trigger, view.node(node))
            }
            RecordPayload::Exited { node, .. } => {
                // Without an AOF, the node's copy of its shard's data ends with the process.
                let dataset = self.nodes.of(node);
                if !dataset.has_aof {
                    dataset.copy = None;
                }
                dataset.previous_copy = None;
                true
            }
            RecordPayload::Fault(&Fault::LoseDisk(node)) => {
                self.nodes.of(node).copy = None;
                false
            }
            RecordPayload::Crashed { .. }
            | RecordPayload::Fault(Fault::Pause(_) | Fault::Resume(_)) => true,
            _ => false,
        }
    }

    /// Applies a notice. Returns true if it has refreshed the node's claim (its slots and config
    /// epoch). A refresh normally waits for `EndOfBatch`, which ends a batch of notices.
    fn apply_notice(
        &mut self,
        at: Time,
        node: NodeNo,
        notice: Notice,
        trigger: NoticeTrigger,
        view: &NodeView,
    ) -> bool {
        let Some(id) = view.id() else { return false };
        if changes_own_state(notice, id) {
            // The nodes of a formed cluster report their initial state outside of any batch.
            if at == Time::ZERO && matches!(notice, Notice::State { .. }) {
                self.refresh(at, node, id, trigger, view);
                return true;
            }
            self.nodes.of(node).is_dirty = true;
        }

        match notice {
            Notice::EndOfBatch if self.nodes.get(node).is_dirty => {
                self.nodes.of(node).is_dirty = false;
                self.refresh(at, node, id, trigger, view);
                return true;
            }
            Notice::NodeAdded(peer) => self.merge_clusters(id, peer),
            Notice::Promoted { old_master, .. } => {
                let shard = self.get_or_create_shard(old_master);
                self.shards.insert(id, shard);
            }
            Notice::AdminCommandSucceeded(AdminCommand::Reset) => {
                self.shards.remove(&id);
                self.nodes.of(node).copy = None;
            }
            Notice::AdminCommandSucceeded(AdminCommand::Replicate) => {
                self.nodes.of(node).is_reassigned = true
            }
            _ => {}
        }
        false
    }

    /// Updates a node's claim (its slots and config epoch) and the shard whose data it holds.
    fn refresh(
        &mut self,
        at: Time,
        node: NodeNo,
        id: NodeIx,
        trigger: NoticeTrigger,
        view: &NodeView,
    ) {
        let is_master = view.role() == NodeRole::Master;
        let mut slots = Vec::new();
        if is_master {
            let owned = view.slots().runs().iter().filter(|run| run.owner == id);
            slots.extend(owned.map(|run| (run.first, run.last)));
        }

        // A node with a new ID no longer counts as a copy of its shard.
        let dataset = self.nodes.of(node);
        let old_id = dataset.id.unwrap_or(id);
        dataset.id = Some(id);
        if old_id != id {
            dataset.copy = None;
        }

        let was_empty_master = dataset.is_empty_master;
        dataset.is_empty_master = is_master && slots.is_empty();

        // Slots that an operator has removed need not be served. The rest are claimed again below.
        if matches!(trigger.command, Some(AdminCommand::ChangeSlots | AdminCommand::Reset)) {
            let old_claim = self.claims.remove(&old_id).unwrap_or_default();
            for (first, last) in old_claim.slots {
                self.last_claimants.assign(first, last, None);
            }
        }

        let has_slots = !slots.is_empty();
        self.update_copy(at, node, id, has_slots, view);
        self.update_claim(at, id, slots, view.config_epoch(), was_empty_master);
    }

    /// Records which shard's data a node holds: that of its master once the link is up, or its own
    /// once it serves slots.
    fn update_copy(
        &mut self,
        at: Time,
        node: NodeNo,
        id: NodeIx,
        has_slots: bool,
        view: &NodeView,
    ) {
        let master = match view.role() {
            NodeRole::Replica(Some(master)) if view.master_link() => master,
            NodeRole::Master if has_slots => id,
            _ => return,
        };
        let shard = self.get_or_create_shard(master);

        let dataset = self.nodes.of(node);
        let is_master_down = view.role() == NodeRole::Master && !view.state_ok();
        if is_master_down || dataset.copy == Some(shard) {
            return;
        }

        // The old shard is only remembered if the node has left it without an operator's command.
        dataset.previous_copy = match dataset.copy {
            Some(old_shard) if !dataset.is_reassigned => Some((old_shard, at)),
            _ => None,
        };
        dataset.copy = Some(shard);
        dataset.copied_at = at;
        dataset.is_reassigned = false;
        self.last_copy_at = at;
    }

    /// Replaces a node's claim if its slots or its config epoch have changed.
    fn update_claim(
        &mut self,
        at: Time,
        id: NodeIx,
        slots: Vec<(Slot, Slot)>,
        epoch: Epoch,
        was_empty_master: bool,
    ) {
        if slots.is_empty() && !self.claims.contains_key(&id) {
            return;
        }
        let claim = self.claims.entry(id).or_default();
        if claim.slots == slots && claim.epoch == epoch {
            return;
        }

        // The slots that a replica gains by promotion do not count as a resize.
        let was_master = was_empty_master || !claim.slots.is_empty();
        if was_master && claim.slots != slots {
            claim.was_resized = true;
        }
        let keeps_all_slots = claim.slots.iter().all(|&(old_first, old_last)| {
            slots.iter().any(|&(first, last)| first <= old_first && old_last <= last)
        });
        if !keeps_all_slots {
            claim.shrunk_at = Some(at);
        }

        for &(first, last) in &slots {
            self.last_claimants.assign(first, last, Some(id));
        }
        claim.slots = slots;
        claim.epoch = epoch;
        claim.changed_at = at;
    }

    fn get_or_create_shard(&mut self, id: NodeIx) -> ShardNo {
        *self.shards.entry(id).or_insert_with(|| {
            self.shard_count += 1;
            ShardNo(self.shard_count)
        })
    }

    fn merge_clusters(&mut self, id: NodeIx, peer: NodeIx) {
        // Each new ID starts as a cluster of its own.
        let known = self.clusters.len() as u32;
        self.clusters.extend((known..=id.max(peer).0).map(NodeIx));

        let kept = self.cluster(id);
        let merged = self.cluster(peer);
        self.has_merged_clusters = kept != merged;
        if kept == merged {
            return;
        }
        for representative in &mut self.clusters {
            if *representative == merged {
                *representative = kept;
            }
        }
    }

    /// Returns the representative of the cluster that a node has ever been part of.
    pub(crate) fn cluster(&self, id: NodeIx) -> NodeIx {
        self.clusters.get(id.0 as usize).copied().unwrap_or(id)
    }

    /// Returns a node's claim, or `None` if it has never owned slots.
    pub(crate) fn claim(&self, id: NodeIx) -> Option<&SlotClaim> {
        self.claims.get(&id)
    }

    pub(crate) fn slots_of(&self, id: NodeIx) -> &[(Slot, Slot)] {
        self.claim(id).map_or(&[], |claim| &claim.slots)
    }

    /// Returns true if a node has claimed slots at any time since `since`.
    pub(crate) fn had_slots_since(&self, id: NodeIx, since: Time) -> bool {
        let Some(claim) = self.claim(id) else { return false };
        !claim.slots.is_empty() || claim.shrunk_at.is_some_and(|at| at >= since)
    }

    /// Returns the owner of each slot among the nodes that `includes` selects.
    pub(crate) fn owners(&self, includes: impl Fn(NodeIx) -> bool) -> Owners<NodeIx> {
        let mut claims: Vec<_> = self.claims.iter().filter(|(id, _)| includes(**id)).collect();
        claims.sort_by_key(|(_, claim)| (claim.epoch, claim.changed_at));

        // Newer claims overwrite older ones.
        let mut owners = Owners::new();
        for (&id, claim) in claims {
            for &(first, last) in &claim.slots {
                owners.assign(first, last, Some(id));
            }
        }
        owners
    }

    /// Returns the owner of each slot in the cluster of `member`. An owner may be down.
    pub(crate) fn cluster_owners(&self, member: NodeIx) -> Owners<NodeIx> {
        self.owners(|id| self.cluster(id) == self.cluster(member))
    }

    /// Returns the slots that should be served, with the last node that claimed each.
    pub(crate) fn assigned(&self) -> &Owners<NodeIx> {
        &self.last_claimants
    }

    /// Returns the shard that a node is or was the master of.
    pub(crate) fn shard(&self, id: NodeIx) -> Option<ShardNo> {
        self.shards.get(&id).copied()
    }

    pub(crate) fn is_same_shard(&self, id: NodeIx, peer: NodeIx) -> bool {
        self.shard(id) == self.shard(peer)
    }

    /// Returns true if a node holds a shard's data, or migrated away after `since`.
    pub(crate) fn has_copy(&self, node: NodeNo, shard: ShardNo, since: Time) -> bool {
        let dataset = self.nodes.get(node);
        dataset.copy == Some(shard)
            || dataset.previous_copy.is_some_and(|(old, left_at)| old == shard && left_at > since)
    }

    /// Returns the time at which a node got the data of its present shard, or zero for an earlier shard.
    pub(crate) fn copied_at(&self, node: NodeNo, shard: ShardNo) -> Time {
        let dataset = self.nodes.get(node);
        if dataset.copy == Some(shard) { dataset.copied_at } else { Time::ZERO }
    }

    /// Returns true if `winner` replaces `master` without its data, although a running node has it.
    pub(crate) fn lacks_data(&self, winner: NodeNo, master: NodeIx, view: &View) -> bool {
        let Some(shard) = self.shard(master) else { return false };
        if self.nodes.get(winner).copy == Some(shard) {
            return false;
        }
        view.nodes()
            .any(|(node, view)| view.is_running() && self.nodes.get(node).copy == Some(shard))
    }
}

/// Returns true if a notice from the node with the given ID concerns that node, not a peer.
fn changes_own_state(notice: Notice, id: NodeIx) -> bool {
    match notice {
        Notice::Slots { from, to, .. } => from == Some(id) || to == Some(id),
        Notice::Role { node, .. } | Notice::ConfigEpoch { node, .. } => node == id,
        Notice::OwnId(_)
        | Notice::State { .. }
        | Notice::MasterLink { .. }
        | Notice::Promoted { .. }
        | Notice::AdminCommandSucceeded(AdminCommand::Reset) => true,
        _ => false,
    }
}
