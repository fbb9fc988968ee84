//! The write history of a workload.
//!
//! For each key, the history records which writes were acknowledged and which lineage of the
//! dataset they were applied to. Datasets can diverge. A promoted replica continues from the data
//! it had replicated, while its old master may keep accepting writes. A restarted process continues
//! from the data on its disk. A failover can also be undone, so it is not known in advance which
//! lineage will survive. The history therefore stores only what was observed, and the audit is
//! recomputed on demand.
//!
//! For a list, the value is the length of its valid prefix. The prefix ends at the first element
//! that does not match the acknowledged write.

mod ancestry;
mod audit;
mod copies;
mod handovers;
mod key_history;
mod lineage;
mod owners;

use std::collections::BTreeMap;

use crate::network::NodeNo;
use crate::workload::change_log::{DataChange, ImportedRange};
use crate::workload::event::WriteLossCause;
use crate::workload::history::copies::ReplicaCopy;
use crate::workload::history::handovers::OwnershipHistory;
use crate::workload::history::key_history::{
    AckedElement, AckedWrite, BranchTip, KeyForkPoint, KeyHistory,
};
use crate::workload::history::lineage::{DatasetLineages, LineageNo, LineageRole};
use crate::workload::history::owners::{
    claimed_by_newer_masters, find_by_id, importers, imports, own_slots,
};
use crate::workload::settings::{WorkloadSettings, WriteCommand};
use crate::world::World;
use sim_core::{OwnedRun, Owners, Slot, SlotSet, Time};
use sim_node::{Bus, Node};

pub(crate) use audit::WriteAudit;
pub(crate) use key_history::parse_counter;

/// An acknowledged write that was lost.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WriteLoss {
    pub key: String,
    /// The counter value or list length that the write returned.
    pub value: u32,
    /// When the write was acknowledged, and by which node. This is only kept for recent writes.
    pub acknowledged: Option<(Time, NodeNo)>,
    /// The event that caused the loss, as an index into
    /// [`Summary::events`](crate::workload::WorkloadSummary::events).
    pub event: usize,
}

/// The index of a key within its workload.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct KeyNo(pub(crate) u32);

/// The details of an acknowledged write.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct AckedValue {
    /// The value that the write returned, clamped to 0 if another client made the key negative.
    pub(crate) value: u32,
    /// The write's sequence number in the workload, which is also the element that `RPUSH` appends.
    pub(crate) number: u64,
    pub(crate) sent: Time,
}

/// An event that may have caused writes to be lost.
#[derive(Debug, Clone, Copy)]
struct LossCause {
    at: Time,
    cause: WriteLossCause,
}

/// A full resync, in which a node replaced its data with a copy of its master's data.
#[derive(Debug, Clone, Copy)]
struct FullResyncRecord {
    at: Time,
    node: NodeNo,
    master: NodeNo,
    epoch: u64,
}

/// A node whose data has just changed.
#[derive(Clone, Copy)]
struct ChangedNode<'a> {
    world: &'a World,
    at: Time,
    node: NodeNo,
    server: &'a Node,
    bus: &'a Bus,
}

/// The history of a workload's acknowledged writes.
#[derive(Debug, Clone)]
pub(crate) struct WriteHistory {
    keys: Vec<KeyHistory>,
    lineages: DatasetLineages,
    /// The last known owner of each slot.
    last_owners: Owners<NodeNo>,
    handovers: OwnershipHistory,
    incidents: Vec<LossCause>,
    resyncs: Vec<FullResyncRecord>,
    /// The data of replicas that have lost their link, if replicas are being tracked.
    copies: Vec<ReplicaCopy>,
    /// The time of each node's last full resync.
    last_resyncs: BTreeMap<NodeNo, Time>,
    /// The number of data changes seen so far, used to invalidate each key's cached `BranchTip`.
    changes: u32,
    /// Whether the workload has ever been started. Before it starts, the history only tracks
    /// lineages.
    has_started: bool,
    pub(crate) failovers: u64,
}

impl WriteHistory {
    pub(crate) fn new(settings: &WorkloadSettings) -> WriteHistory {
        let keys = (0..settings.clients).flat_map(|client| {
            let prefix = format!("{}:{client}:", settings.prefix);
            (0..settings.keys).map(move |key| [&prefix, itoa::Buffer::new().format(key)].concat())
        });
        WriteHistory {
            keys: keys
                .map(|name| KeyHistory::new(name, settings.command == WriteCommand::Rpush))
                .collect(),
            lineages: DatasetLineages::default(),
            last_owners: Owners::new(),
            handovers: OwnershipHistory::default(),
            incidents: Vec::new(),
            resyncs: Vec::new(),
            copies: Vec::new(),
            last_resyncs: BTreeMap::new(),
            changes: 0,
            has_started: false,
            failovers: 0,
        }
    }

    /// Records the current slot owners when the workload starts.
    pub(crate) fn start(&mut self, world: &World) {
        let owners = world.slot_owners();
        self.last_owners = Owners::clone(&owners);
        self.handovers.update(world.now(), owners);
        self.has_started = true;
    }

    #[inline]
    pub(crate) fn slot(&self, key: KeyNo) -> Slot {
        self.keys[key.0 as usize].slot
    }

    pub(crate) fn name(&self, key: KeyNo) -> &[u8] {
        &self.keys[key.0 as usize].name
    }

    /// Returns the highest value that a key is known to have reached.
    pub(crate) fn value(&self, key: KeyNo) -> u32 {
        self.keys[key.0 as usize].value
    }

    /// Records the last acknowledged value of a key on real servers, to detect stale reads.
    pub(crate) fn set_value(&mut self, key: KeyNo, value: u32) {
        self.keys[key.0 as usize].value = value;
    }

    /// Records a write that the node `node` has acknowledged.
    ///
    /// A lineage is one version of a shard's dataset, and a branch holds a key's writes within a
    /// lineage. The key's `BranchTip` caches the branch of its last write.
    pub(crate) fn record_ack(
        &mut self,
        world: &World,
        key: KeyNo,
        written: AckedValue,
        node: NodeNo,
    ) {
        let AckedValue { value, number, .. } = written;

        // Most writes continue the branch of the key's previous write.
        let cached_tip = self.keys[key.0 as usize].continued_tip(node, self.changes, value);
        let tip = match cached_tip {
            Some(tip) => tip,
            None => self.find_branch(world, key, written, node),
        };
        let branch = tip.branch;

        // A reply can arrive after the node's data has been replaced. Don't cache the `BranchTip` in that
        // case, because the next write will be applied to the new data.
        let key_history = &mut self.keys[key.0 as usize];
        let lineages = &self.lineages;
        let is_current =
            lineages.current(node) == Some(key_history.branches[branch as usize].lineage);
        key_history.tip = if is_current { Some(tip) } else { None };

        if tip.is_owner {
            key_history.value = value.max(key_history.value);
        }
        let write = AckedWrite { at: world.now(), value, node, branch };
        // Old writes are compacted into runs, which must not span a fork of their lineage.
        key_history
            .record(write, |lineage, from, to| lineages[lineage].has_no_fork_between(from, to));
        if let Some(elements) = &mut key_history.elements {
            elements.push(AckedElement { length: value, branch, number });
        }
    }

    /// Finds or creates the branch of the key's history that an acknowledged write belongs to, and
    /// updates the slot's owner and the key's home lineage along the way.
    fn find_branch(
        &mut self,
        world: &World,
        key: KeyNo,
        written: AckedValue,
        node: NodeNo,
    ) -> BranchTip {
        let now = world.now();
        let value = written.value;
        let (lineage, is_lineage_certain) = self.lineage_of(world, key, written, node);

        let slot = self.slot(key);
        let slot_owner = self.refresh_owner(world, slot, node);
        let is_owner = slot_owner == Some(node) || imports(world, node, slot);
        self.update_home_lineage(world, key, value, lineage, is_owner);

        // Find the highest value that the key is known to have had in this lineage.
        let key_history = &mut self.keys[key.0 as usize];
        let mut branch = key_history.get_or_add_branch(lineage);
        let mut highest_value = key_history.branches[branch].last;
        let inherits_from_lineage = key_history.branches[branch].from.is_none();
        if inherits_from_lineage {
            highest_value = highest_value.max(self.lineages[lineage].inherited(key.0 as usize));
        }

        // If the value did not increase, another client must have modified the key. That starts a
        // new branch.
        if value == 0 || (is_lineage_certain && value <= highest_value) {
            let incident = Some(self.incidents.len());
            self.incidents.push(LossCause { at: now, cause: WriteLossCause::Unknown(node) });
            let point =
                KeyForkPoint { branch, inherited: value.saturating_sub(1), at: now, incident };
            branch = key_history.add(lineage, Some(point));
            key_history.value = 0;
        }

        BranchTip { node, changes: self.changes, branch: branch as u32, is_owner }
    }

    /// Returns the owner of a slot. It is only looked up if `writer` is not the last known owner.
    fn refresh_owner(&mut self, world: &World, slot: Slot, writer: NodeNo) -> Option<NodeNo> {
        let last_owner = self.last_owners.owner(slot);
        if last_owner == Some(writer) {
            return last_owner;
        }

        let current = world.slot_owners().owner(slot).or(last_owner);
        self.last_owners.assign(slot, slot, current);
        current
    }

    /// Makes `lineage` the home of a key after a write that returned `value`, unless a stale master
    /// executed the write.
    ///
    /// A key's home is the version of the dataset in which it was last seen on the slot's owner.
    /// `is_owner` is true if the writing node owned the slot or was importing it.
    fn update_home_lineage(
        &mut self,
        world: &World,
        key: KeyNo,
        value: u32,
        lineage: LineageNo,
        is_owner: bool,
    ) {
        // Unrelated lineages belong to different shards.
        let has_migrated = if is_owner {
            let home = self.keys[key.0 as usize].home_lineage;
            home.is_some_and(|home| !self.lineages.are_related(home, lineage))
        } else {
            self.migrated_before_reply(world, key, value, lineage)
        };

        let key_history = &mut self.keys[key.0 as usize];
        if has_migrated {
            let value_before_write = value.saturating_sub(1);
            key_history.move_to(lineage, value_before_write, world.now(), None);
        } else if is_owner {
            key_history.home_lineage = Some(lineage);
        }
    }

    /// Returns true if a shard's first write to a key was migrated to another shard while the reply
    /// was in flight. The new owner then has a value that no owner has acknowledged.
    fn migrated_before_reply(
        &self,
        world: &World,
        key: KeyNo,
        value: u32,
        source: LineageNo,
    ) -> bool {
        let lineages = &self.lineages;
        let key_history = &self.keys[key.0 as usize];
        let Some(owner) = self.last_owners.owner(key_history.slot) else { return false };

        let was_key_in_shard =
            key_history.home_lineage.is_some_and(|home| lineages.are_related(home, source));
        let is_owner_in_shard =
            lineages.current(owner).is_some_and(|current| lineages.are_related(current, source));
        if was_key_in_shard || is_owner_in_shard {
            return false;
        }

        let Some(server) = world.node(owner) else { return false };
        let is_unacknowledged_by_owner = value > key_history.value;
        is_unacknowledged_by_owner && key_history.count(server) >= value
    }

    /// Returns the lineage in which a node executed a write, and whether it is known for certain.
    /// It can be ambiguous if the node's data changed while the command was in flight.
    fn lineage_of(
        &mut self,
        world: &World,
        key: KeyNo,
        written: AckedValue,
        writer: NodeNo,
    ) -> (LineageNo, bool) {
        let key_history = &self.keys[key.0 as usize];
        // Search the datasets that the node has held since the command was sent, newest first.
        for period in self.lineages.periods_since(writer, written.sent).iter().rev() {
            if period.role == LineageRole::Replica {
                continue;
            }
            if period.since <= written.sent {
                return (period.lineage, true);
            }

            // This lineage began while the command was in flight. It is a match if the key has
            // reached the returned value since then.
            let initial_value = self.lineages[period.lineage].inherited(key.0 as usize);
            if written.value > initial_value
                && let Some(server) = world.node(writer)
                && written.value <= key_history.count(server)
            {
                return (period.lineage, false);
            }
        }

        (self.lineages.current_or_new(writer), false)
    }

    /// Records a change to a node's data. This must be called as soon as the change happens,
    /// because it reads the node's current keys.
    pub(crate) fn record_change(
        &mut self,
        world: &World,
        at: Time,
        node: NodeNo,
        change: DataChange,
    ) {
        let keeps_lineages = matches!(
            change,
            DataChange::MasterLinkLost { .. }
                | DataChange::ClaimChanged
                | DataChange::SlotsDiscarded { .. }
        );
        if !keeps_lineages {
            // This invalidates each key's cached `BranchTip`.
            self.changes += 1;
        }

        // `MasterLinkLost` is only reported while invariants are checked. It is skipped here, so that a
        // loss gets the same time with and without the checks.
        if self.has_started && !matches!(change, DataChange::MasterLinkLost { .. }) {
            self.handovers.update(at, world.slot_owners());
        }

        let Some(server) = world.node(node) else { return };
        let Some(bus) = server.cluster() else { return };
        let changed = ChangedNode { world, at, node, server, bus };
        match change {
            DataChange::Promoted => self.record_promotion(changed),
            DataChange::ClaimChanged => {}
            DataChange::SlotsDiscarded { first, last } => {
                let slots = OwnedRun { first, last, owner: node };
                self.handovers.record_discard(at, slots, server.replication.history.offset);
            }
            DataChange::FullResync => {
                self.discard_copy(node, at, server, bus);
                self.record_full_resync(changed);
            }
            // A master that restarts holds only its own writes.
            DataChange::MasterLinkLost { is_start: true } if bus.is_master() => {}
            DataChange::MasterLinkLost { .. } => self.record_copy(node, server),
            DataChange::Imported(range) => self.record_import(changed, range),
            DataChange::Flushed => {
                self.drop_copy(node);
                let parent = self.lineages.current(node);
                self.record_replaced_data(changed, parent, WriteLossCause::Flush(node));
            }
            // The process has started with the data on its disk.
            DataChange::StartedServing => {
                self.drop_copy(node);
                self.register_id_from_master(changed);
                let parent = self.lineages.on_disk(server).or(self.lineages.current(node));
                self.record_replaced_data(changed, parent, WriteLossCause::Restart(node));
            }
        }
    }

    /// Handles a replica that starts with its master's replication ID, although no resync has
    /// registered that ID. A replica stores the RDB file of a full resync even if it cannot load it.
    fn register_id_from_master(&mut self, replica: ChangedNode<'_>) {
        let ChangedNode { world, server, bus, .. } = replica;
        let Some(peer) = bus.my_master() else { return };
        let Some((master, master_server)) = find_by_id(world, bus.table.node(peer)) else { return };

        let has_same_id = server.replication.history.id == master_server.replication.history.id;
        if has_same_id && self.lineages.lookup(master_server).is_none() {
            let lineage = self.lineages.current_or_new(master);
            self.lineages.register(master_server, lineage);
        }
    }

    /// Starts a new lineage for a promoted replica.
    fn record_promotion(&mut self, changed: ChangedNode<'_>) {
        let ChangedNode { world, node, server, bus, .. } = changed;
        let slots = own_slots(bus).without(&claimed_by_newer_masters(world, bus));

        // A failover before the start of the workload cannot lose any of its writes.
        let mut cause = None;
        if self.has_started {
            self.failovers += 1;
            let runs = self.last_owners.runs().iter();
            let taken =
                runs.filter(|run| run.owner != node && slots.overlaps_range(run.first, run.last));
            let old_master = taken.map(|run| run.owner).min();
            let epoch = bus.table.peer(bus.myself).config_epoch.0;
            cause = Some(WriteLossCause::Failover { successor: node, master: old_master, epoch });
        }

        let parent = self.lineages.before_promotion(server).or(self.lineages.current(node));
        self.fork_lineage(changed, parent, cause, &slots);
    }

    /// Handles a restart or flush that replaced a node's data. Slots that have already migrated or
    /// failed over are not affected.
    fn record_replaced_data(
        &mut self,
        changed: ChangedNode<'_>,
        parent: Option<LineageNo>,
        cause: WriteLossCause,
    ) {
        let ChangedNode { world, at, node, server, bus } = changed;
        if let Some(lineage) = self.lineages.lookup(server) {
            // The lineage is already known, so this must be a replica that is resuming replication
            // or applying a flush from its master.
            let role = if bus.is_master() { LineageRole::Master } else { LineageRole::Replica };
            self.lineages.enter(node, at, lineage, role);
            return;
        }

        let mut owned_slots = SlotSet::default();
        if bus.is_master() && self.has_started {
            for run in world.slot_owners().runs().iter().filter(|run| run.owner == node) {
                owned_slots.insert_run(run.first, run.last);
            }
        }

        // Only a change on a master can be blamed for lost writes.
        let cause = if bus.is_master() { Some(cause) } else { None };
        self.fork_lineage(changed, parent, cause, &owned_slots);
    }

    /// Starts a new lineage from a node's current data, and makes the node the owner of `slots`.
    ///
    /// A lineage is one version of a shard's dataset. `cause` is blamed for the writes of `parent`
    /// that the new lineage lacks.
    fn fork_lineage(
        &mut self,
        changed: ChangedNode<'_>,
        parent: Option<LineageNo>,
        cause: Option<WriteLossCause>,
        slots: &SlotSet,
    ) {
        let ChangedNode { world, at, node, server, .. } = changed;
        let mut incident = None;
        if let Some(cause) = cause {
            incident = Some(self.incidents.len());
            self.incidents.push(LossCause { at, cause });
        }

        // The keys' current values determine which writes the new lineage inherits.
        let inherited: Box<[u32]> = if server.keys.is_empty() || !self.has_started {
            Box::default()
        } else {
            self.keys.iter().map(|key_history| key_history.count(server)).collect()
        };
        let lineage = self.lineages.begin(parent, at, incident, inherited);
        self.lineages.register(server, lineage);
        self.lineages.enter(node, at, lineage, LineageRole::Master);

        for (first, last) in slots.runs() {
            self.last_owners.assign(first, last, Some(node));
        }
        if self.has_started {
            self.adopt_keys(world, at, lineage, slots);
        }
    }

    /// Records that the keys in `slots` now live in a new lineage, with the values that it
    /// inherited.
    fn adopt_keys(&mut self, world: &World, at: Time, lineage: LineageNo, slots: &SlotSet) {
        let importers = importers(world);
        let fork = &self.lineages[lineage];
        for (key, key_history) in self.keys.iter_mut().enumerate() {
            if !slots.contains(key_history.slot) {
                continue;
            }
            // A key that is missing from a migrating slot may already be on the target.
            let inherited_value = fork.inherited(key);
            if inherited_value == 0 && importers.contains_key(&key_history.slot) {
                continue;
            }

            if let Some(parent) = fork.parent
                && let Some(home) = key_history.home_lineage
                && !self.lineages.are_related(home, parent)
            {
                // The key arrived through a slot migration and has not been written since. It
                // brought all its writes along.
                let all_writes = u32::MAX;
                key_history.move_to(parent, all_writes, at, None);
            }
            key_history.home_lineage = Some(lineage);
            key_history.value = inherited_value;
        }
    }

    /// Transfers the slots of a demoted master to the master it now replicates.
    fn transfer_slots(&mut self, from: NodeNo, to: NodeNo, server: &Node) {
        let held = self.last_owners.runs().iter().filter(|run| run.owner == from);
        let held: Vec<OwnedRun<NodeNo>> = held.copied().collect();
        if held.is_empty() {
            return;
        }

        for key_history in &mut self.keys {
            if self.last_owners.owner(key_history.slot) == Some(from) {
                key_history.value = key_history.count(server);
            }
        }
        for run in held {
            self.last_owners.assign(run.first, run.last, Some(to));
        }
    }

    /// Handles an atomic slot migration. If the source was a stale master, the imported keys lack
    /// any writes that its replacement accepted.
    fn record_import(&mut self, target: ChangedNode<'_>, range: ImportedRange) {
        let Some((source, _)) = find_by_id(target.world, range.from) else { return };
        let lineage = self.lineages.current_or_new(source);

        for key_history in &mut self.keys {
            if !(range.first..=range.last).contains(&key_history.slot) {
                continue;
            }
            let last_owner = self.last_owners.owner(key_history.slot);
            let is_source_stale = last_owner.is_some_and(|owner| owner != source);
            if is_source_stale {
                key_history.home_lineage = Some(lineage);
                key_history.tip = None;
                key_history.value = key_history.count(target.server);
            }
        }

        self.last_owners.assign(range.first, range.last, Some(target.node));
    }

    /// Moves a replica that has completed a full resync to the lineage of its new data.
    fn record_full_resync(&mut self, replica: ChangedNode<'_>) {
        let ChangedNode { world, at, node, server, bus } = replica;

        let mut master_lineage = None;
        if let Some(peer) = bus.my_master()
            && let Some((master, master_server)) = find_by_id(world, bus.table.node(peer))
        {
            let lineage = self.lineages.current_or_new(master);
            if self.lineages.lookup(master_server).is_none() {
                // A master changes its replication ID when its first replica syncs.
                self.lineages.register(master_server, lineage);
            }
            master_lineage = Some(lineage);

            let epoch = bus.table.peer(peer).config_epoch.0;
            self.resyncs.push(FullResyncRecord { at, node, master, epoch });
            self.transfer_slots(node, master, master_server);
        }

        // Go by the replication ID if it is known, or else by the master if it is still running.
        let lineage = match self.lineages.lookup(server).or(master_lineage) {
            Some(lineage) => lineage,
            None => self.lineages.current_or_new(node),
        };
        self.lineages.enter(node, at, lineage, LineageRole::Replica);
    }
}

#[cfg(test)]
mod audit_proptest;
#[cfg(test)]
mod tests;
