//! The audit, which classifies every acknowledged write as kept, lost or unknown.
//!
//! The result is never cached, because a lost write can reappear when a node restarts from a disk
//! that still contains the write.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::network::NodeNo;
use crate::workload::event::{WriteLossCause, WriteLossEvent};
use crate::workload::history::ancestry::{BranchPoint, KeyAncestry};
use crate::workload::history::copies::WritePosition;
use crate::workload::history::key_history::{AckedWrite, KeyHistory, WriteRun};
use crate::workload::history::lineage::LineageNo;
use crate::workload::history::owners::{find_by_id, importers};
use crate::workload::history::{FullResyncRecord, WriteHistory, WriteLoss};
use crate::world::World;
use sim_core::{Owners, SharedSort, Slot, Time};
use sim_node::Node;

/// The result of comparing the write history with the nodes' data.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct WriteAudit {
    /// The number of acknowledged writes that are present.
    pub(crate) kept: u64,
    /// The number of acknowledged writes that a node or a file has, in slots that no node serves.
    pub(crate) unknown: u64,
    /// The unknown writes that only stopped nodes have.
    pub(crate) on_stopped_nodes: u64,
    /// The number of writes that are present but were never acknowledged.
    pub(crate) applied: u64,
    /// All failovers, plus any other events that caused acknowledged writes to be lost.
    pub(crate) events: Vec<WriteLossEvent>,
    /// The lost writes, grouped by event. The writes to each key are ordered from newest to oldest.
    pub(crate) losses: Vec<WriteLoss>,
    /// The position of each lost write in the history, in the same order.
    pub(super) positions: Vec<WritePosition>,
}

/// The cause of a lost write.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum LossAttribution {
    /// An index into [`incidents`](WriteHistory::incidents).
    Incident(usize),
    /// A stale master, the node that replaced it, and that node's config epoch.
    StaleMaster { master: NodeNo, successor: NodeNo, epoch: u64 },
    /// The end of this node's last process, and its time.
    Exit(NodeNo, Time),
    /// The cause is unknown. The write is missing from this node.
    Unknown(NodeNo),
}

impl LossAttribution {
    /// Blames the full resync in which a stale master discarded its data.
    fn resync(resync: &FullResyncRecord) -> LossAttribution {
        LossAttribution::StaleMaster {
            master: resync.node,
            successor: resync.master,
            epoch: resync.epoch,
        }
    }
}

/// The evidence against which the writes to a key are checked.
#[derive(Debug, Clone, Copy)]
enum KeyEvidence {
    /// The value on the master that serves the key.
    Served(u32),
    /// The highest value on any node or in any file, because no master serves the key.
    BestCopy(u32),
}

/// The working state of an audit.
struct WriteAuditor<'a> {
    history: &'a WriteHistory,
    world: &'a World,
    owners: Arc<Owners<NodeNo>>,
    importers: BTreeMap<Slot, Vec<NodeNo>>,
    ancestry: KeyAncestry,
    result: WriteAudit,
    /// The cause of each lost write, in the same order as the losses.
    loss_causes: Vec<LossAttribution>,
    writes_by_cause: BTreeMap<LossAttribution, AttributedWrites>,
}

/// The lost writes that have the same cause.
#[derive(Debug, Clone, Copy)]
struct AttributedWrites {
    /// The time of the earliest write.
    since: Time,
    /// The slot of the earliest write, or `None` for a failover that lost nothing.
    slot: Option<Slot>,
    lost: u64,
}

impl WriteHistory {
    /// Audits the history against the nodes' current data.
    pub(crate) fn audit(&self, world: &World) -> WriteAudit {
        let mut auditor = WriteAuditor {
            history: self,
            world,
            owners: world.slot_owners(),
            importers: importers(world),
            ancestry: KeyAncestry::default(),
            result: WriteAudit::default(),
            loss_causes: Vec::new(),
            writes_by_cause: BTreeMap::new(),
        };
        for (key, key_history) in self.keys.iter().enumerate() {
            auditor.audit_key(key, key_history);
        }
        auditor.finish()
    }
}

impl<'a> WriteAuditor<'a> {
    /// Classifies each acknowledged write to one key as kept, lost or unknown.
    fn audit_key(&mut self, key: usize, key_history: &KeyHistory) {
        // Trace the key's data back from the node that holds it, or last held it.
        let running_holder = self.holder(key_history);
        let node = match running_holder {
            Some((node, _)) => Some(node),
            None => self.last_owner(key_history.slot),
        };
        let Some(lineage) = self.current_lineage(key_history, node) else { return };
        self.ancestry.trace(&self.history.lineages, key_history, key, lineage);
        let evidence = match running_holder {
            Some((_, server)) => KeyEvidence::Served(
                key_history.valid_prefix_len(server, |branch| self.ancestry.limit(branch)),
            ),
            None => {
                let values = self.world.copies().map(|(_, keys)| key_history.count_in(keys));
                KeyEvidence::BestCopy(values.max().unwrap_or(0))
            }
        };

        // Audit the writes from newest to oldest.
        let mut surviving = 0;
        for write in key_history.recent.iter().rev() {
            let run = WriteRun { first: write.value, last: *write };
            let acknowledged = Some((write.at, write.node));
            surviving += self.audit_run(key, run, evidence, node, acknowledged);
        }
        // Older writes have been compacted into runs, without their individual acknowledgements.
        for run in key_history.compacted.iter().rev() {
            surviving += self.audit_run(key, *run, evidence, node, None);
        }

        // Only a running holder can confirm that the remaining writes are present.
        match evidence {
            KeyEvidence::Served(value) => {
                self.result.kept += surviving;
                // The rest of the value comes from writes that were never acknowledged.
                self.result.applied += u64::from(value).saturating_sub(surviving);
            }
            KeyEvidence::BestCopy(value) => {
                self.result.unknown += surviving;
                self.result.on_stopped_nodes += self.count_on_stopped_nodes(key_history, value);
            }
        }
    }

    /// Counts the surviving writes to a key that no process has. `best_copy` is its highest value.
    fn count_on_stopped_nodes(&self, key_history: &KeyHistory, best_copy: u32) -> u64 {
        let running = self.world.copies().filter(|&(node, _)| self.world.node(node).is_some());
        let best_running = running.map(|(_, keys)| key_history.count_in(keys)).max().unwrap_or(0);

        let recent = key_history.recent.iter().map(|&last| WriteRun { first: last.value, last });
        let mut count = 0;
        for WriteRun { first, last } in recent.chain(key_history.compacted.iter().copied()) {
            let highest_kept =
                last.value.min(self.ancestry.limit(last.branch as usize)).min(best_copy);
            let highest_uncounted = best_running.max(first.saturating_sub(1));
            count += u64::from(highest_kept.saturating_sub(highest_uncounted));
        }
        count
    }

    /// Returns the last known owner of a slot, unless the slot has left its shard.
    fn last_owner(&self, slot: Slot) -> Option<NodeNo> {
        self.history.last_owners.owner(slot).filter(|&node| !self.has_migrated_away(node, slot))
    }

    /// Returns the lineage from which a key's ancestry is traced.
    fn current_lineage(
        &self,
        key_history: &KeyHistory,
        holder: Option<NodeNo>,
    ) -> Option<LineageNo> {
        let lineages = &self.history.lineages;
        let Some(current) = holder.and_then(|node| lineages.current(node)) else {
            return key_history.home_lineage;
        };

        // A migrated key may not have been written since it moved, so fall back to the last lineage
        // that held the key.
        match key_history.home_lineage {
            Some(home) if !lineages.are_related(home, current) => Some(home),
            _ => Some(current),
        }
    }

    /// Returns true if the node believes that the slot belongs to another shard. If so, the node's
    /// data is not authoritative for that slot.
    fn has_migrated_away(&self, node: NodeNo, slot: Slot) -> bool {
        self.world.node(node).and_then(Node::cluster).is_some_and(|bus| {
            let master = bus.my_master().unwrap_or(bus.myself);
            bus.slots.owner(slot).is_some_and(|owner| owner != master)
        })
    }

    /// Returns the node that holds a key. This is the slot's owner, or the importing node if the
    /// key has already been migrated.
    fn holder(&self, key_history: &KeyHistory) -> Option<(NodeNo, &'a Node)> {
        let world = self.world;
        let owner = self.owners.owner(key_history.slot)?;
        let Some(importers) = self.importers.get(&key_history.slot) else {
            return Some((owner, world.node(owner)?));
        };

        // The owner comes last, so that it wins a tie.
        let candidates = importers.iter().rev().chain([&owner]);
        let running = candidates.filter_map(|&node| Some((node, world.node(node)?)));
        running.max_by_key(|(_, server)| key_history.count(server))
    }

    /// Audits a run of writes that returned consecutive values. Records the lost writes and returns
    /// the number that survived.
    fn audit_run(
        &mut self,
        key: usize,
        run: WriteRun,
        evidence: KeyEvidence,
        holder: Option<NodeNo>,
        acknowledged: Option<(Time, NodeNo)>,
    ) -> u64 {
        let WriteRun { first: first_value, last: last_write } = run;
        let key_history = &self.history.keys[key];
        let holder = holder.unwrap_or(last_write.node);

        // A write only returns 0 if another client overwrote the key. Never count such a write as
        // kept.
        if last_write.value == 0 {
            let attribution = self.attribute_loss(key_history, 0, &last_write, holder);
            self.record_loss(key, 0, &last_write, attribution, acknowledged);
            return 0;
        }

        // A write survives if every later fork has inherited it, and the stored value covers it.
        let highest_inherited =
            last_write.value.min(self.ancestry.limit(last_write.branch as usize));
        let (KeyEvidence::Served(stored_value) | KeyEvidence::BestCopy(stored_value)) = evidence;
        let highest_kept = highest_inherited.min(stored_value);

        if highest_kept < last_write.value {
            let first_lost = first_value.max(highest_kept + 1);
            for value in (first_lost..=last_write.value).rev() {
                let attribution = match evidence {
                    KeyEvidence::BestCopy(_) if value <= highest_inherited => {
                        self.attribute_last_copy(&last_write, holder)
                    }
                    _ => self.attribute_loss(key_history, value, &last_write, holder),
                };
                self.record_loss(key, value, &last_write, attribution, acknowledged);
            }
        }
        // The survivors are `first_value..=highest_kept`, which may be empty.
        (u64::from(highest_kept) + 1).saturating_sub(first_value.into())
    }

    /// Determines why a write has no copy left, although no failover or restart has left it behind.
    fn attribute_last_copy(&self, write: &AckedWrite, holder: NodeNo) -> LossAttribution {
        // The acknowledgement can arrive after the exit, so a node that does not serve yet counts.
        match self.world.last_exit(holder) {
            Some((at, _)) if at >= write.at || !self.is_serving(holder) => {
                LossAttribution::Exit(holder, at)
            }
            _ => LossAttribution::Unknown(holder),
        }
    }

    fn is_serving(&self, node: NodeNo) -> bool {
        self.world.node(node).is_some_and(|server| !server.is_loading())
    }

    /// Records the loss of the write that returned `value`. `write` is the last write of its run.
    fn record_loss(
        &mut self,
        key: usize,
        value: u32,
        write: &AckedWrite,
        attribution: LossAttribution,
        acknowledged: Option<(Time, NodeNo)>,
    ) {
        let key_history = &self.history.keys[key];

        // Each cause keeps the time and slot of its earliest write.
        let slot = Some(key_history.slot);
        let writes = self.writes_by_cause.entry(attribution).or_insert(AttributedWrites {
            since: write.at,
            slot,
            lost: 0,
        });
        if write.at < writes.since {
            writes.since = write.at;
            writes.slot = slot;
        }
        writes.lost += 1;

        // `finish` fills in the index of the event.
        let name = String::from_utf8_lossy(&key_history.name).into_owned();
        self.result.losses.push(WriteLoss { key: name, value, acknowledged, event: 0 });
        self.result.positions.push(WritePosition { key, branch: write.branch as usize, value });
        self.loss_causes.push(attribution);
    }

    /// Determines why the write that returned `value` is missing from `holder`.
    fn attribute_loss(
        &self,
        key_history: &KeyHistory,
        value: u32,
        write: &AckedWrite,
        holder: NodeNo,
    ) -> LossAttribution {
        let branch = write.branch as usize;
        if value == 0 {
            // Another client overwrote the key, which started this branch.
            let origin = key_history.branches[branch].from.as_ref();
            let incident = origin.and_then(|origin| origin.incident);
            return incident
                .map_or(LossAttribution::Unknown(write.node), LossAttribution::Incident);
        }

        // The node that acknowledged the write may have held divergent data until its next full
        // resync.
        let resync = self.next_resync(write.node, write.at);

        // Look for a failover, restart or flush that left the write behind.
        let fork_blame = if self.ancestry.includes(branch) {
            self.ancestry
                .points_from(branch, value)
                .filter(|&point| !self.predates_write(key_history, point, write))
                .find_map(|point| self.attribute_branch_point(point, write))
        } else {
            self.attribute_abandoned_branch(key_history, write, resync)
        };
        if let Some(attribution) = fork_blame {
            return attribution;
        }

        // Otherwise the writer was a stale master, unless it still holds the key.
        if let Some(resync) = resync {
            LossAttribution::resync(resync)
        } else if holder != write.node {
            LossAttribution::StaleMaster {
                master: write.node,
                successor: holder,
                epoch: self.epoch(holder),
            }
        } else {
            self.attribute_migration(key_history, write).unwrap_or(LossAttribution::Unknown(holder))
        }
    }

    /// Finds the cause of a loss in a branch that the current data does not descend from. `resync`
    /// is the writer's first full resync after the write.
    fn attribute_abandoned_branch(
        &self,
        key_history: &KeyHistory,
        write: &AckedWrite,
        resync: Option<&FullResyncRecord>,
    ) -> Option<LossAttribution> {
        let lineage = key_history.branches[write.branch as usize].lineage;
        for point in self.ancestry.points_since(&self.history.lineages, lineage) {
            let Some(incident) = point.incident else { continue };
            let affects_writer = match self.history.incidents[incident].cause {
                WriteLossCause::Restart(node)
                | WriteLossCause::Exit(node)
                | WriteLossCause::Flush(node)
                | WriteLossCause::Migration(node)
                | WriteLossCause::Unknown(node) => node == write.node,
                WriteLossCause::Failover { .. } | WriteLossCause::StaleMaster { .. } => true,
            };
            let was_already_lost = resync.is_some_and(|resync| resync.at < point.at);
            if !affects_writer || was_already_lost {
                continue;
            }

            if !self.predates_write(key_history, point, write) {
                return self.attribute_branch_point(point, write);
            }
        }
        None
    }

    /// Returns a node's first full resync at or after `since`.
    fn next_resync(&self, node: NodeNo, since: Time) -> Option<&'a FullResyncRecord> {
        self.history.resyncs.iter().find(|resync| resync.node == node && resync.at >= since)
    }

    /// Finds the cause of a write lost during slot migration. This happens when the target fails
    /// over before it has replicated the key. By now, the source may be migrating the slot to the
    /// target's replacement.
    fn attribute_migration(
        &self,
        key_history: &KeyHistory,
        write: &AckedWrite,
    ) -> Option<LossAttribution> {
        let source = self.world.node(write.node).and_then(Node::cluster)?;
        let target_peer = *source.slots.migrating.get(&key_history.slot)?;
        let (target, _) = find_by_id(self.world, source.table.node(target_peer))?;

        let newest_first = self.history.resyncs.iter().rev();
        newest_first
            .take_while(|resync| resync.at >= write.at)
            .find(|resync| resync.node == target || resync.master == target)
            .map(LossAttribution::resync)
    }

    /// Returns true if a branch point can be ruled out as the cause of a loss because it predates
    /// the write.
    ///
    /// An earlier branch point can still be the cause in two cases. Either a stale master
    /// acknowledged the write before it resynced, or the node lost its data while the reply was in
    /// flight.
    fn predates_write(
        &self,
        key_history: &KeyHistory,
        point: BranchPoint,
        write: &AckedWrite,
    ) -> bool {
        if point.at >= write.at {
            return false;
        }
        let Some(incident) = point.incident else { return true };

        match self.history.incidents[incident].cause {
            // A resync between the failover and the write shows that the writer was not stale.
            WriteLossCause::Failover { successor: winner, .. } if winner != write.node => {
                let between = point.at..=write.at;
                let mut resyncs = self.history.resyncs.iter();
                resyncs.any(|resync| resync.node == write.node && between.contains(&resync.at))
            }
            // A write to a dataset that began after the restart or flush cannot have been lost in
            // it.
            WriteLossCause::Restart(node) | WriteLossCause::Flush(node) if node == write.node => {
                let lineage = key_history.branches[write.branch as usize].lineage;
                self.history.lineages[lineage].started_at > point.at
            }
            _ => true,
        }
    }

    /// Determines why a write was lost at a branch point.
    fn attribute_branch_point(
        &self,
        point: BranchPoint,
        write: &AckedWrite,
    ) -> Option<LossAttribution> {
        let incident = point.incident?;
        let cause = self.history.incidents[incident].cause;
        if let WriteLossCause::Failover { successor, epoch, .. } = cause
            && write.at >= point.at
            && write.node != successor
        {
            // A stale master acknowledged the write after the failover.
            return Some(LossAttribution::StaleMaster { master: write.node, successor, epoch });
        }
        Some(LossAttribution::Incident(incident))
    }

    fn epoch(&self, node: NodeNo) -> u64 {
        let bus = self.world.node(node).and_then(Node::cluster);
        bus.map_or(0, |bus| bus.table.peer(bus.myself).config_epoch.0)
    }

    /// Sorts the events and links each loss to its event.
    fn finish(mut self) -> WriteAudit {
        // Every failover is an event, even if it lost nothing.
        for (index, incident) in self.history.incidents.iter().enumerate() {
            if matches!(incident.cause, WriteLossCause::Failover { .. }) {
                let no_writes = AttributedWrites { since: incident.at, slot: None, lost: 0 };
                self.writes_by_cause.entry(LossAttribution::Incident(index)).or_insert(no_writes);
            }
        }

        let mut events = Vec::with_capacity(self.writes_by_cause.len());
        for (&attribution, &writes) in &self.writes_by_cause {
            let (sort_time, event) = self.event(attribution, writes);
            events.push((sort_time, attribution, event));
        }
        events.shared_sort_by_key(|&(sort_time, attribution, _)| (sort_time, attribution));

        let mut audit = self.result;
        let mut event_indices = BTreeMap::new();
        for (_, attribution, event) in events {
            event_indices.insert(attribution, audit.events.len());
            audit.events.push(event);
        }
        for (loss, attribution) in audit.losses.iter_mut().zip(&self.loss_causes) {
            loss.event = event_indices[attribution];
        }

        // Group the losses by event, and keep their positions in the same order.
        let mut pairs: Vec<_> = audit.losses.into_iter().zip(audit.positions).collect();
        pairs.shared_sort_by_key(|(loss, _)| loss.event);
        (audit.losses, audit.positions) = pairs.into_iter().unzip();
        audit
    }

    /// Builds the `WriteLossEvent` for a cause, and returns it along with the timestamp to sort it by.
    fn event(
        &self,
        attribution: LossAttribution,
        writes: AttributedWrites,
    ) -> (Time, WriteLossEvent) {
        let AttributedWrites { since: first_write_at, slot, lost } = writes;
        match attribution {
            LossAttribution::Incident(number) => {
                let incident = &self.history.incidents[number];
                (incident.at, WriteLossEvent { at: incident.at, cause: incident.cause, lost })
            }
            LossAttribution::StaleMaster { master, successor, epoch } => {
                // A stale master discards its writes when it resyncs or loses the slot.
                let handovers = &self.history.handovers;
                let discarded_at = match self.next_resync(master, first_write_at) {
                    Some(resync) => Some(resync.at),
                    None => {
                        slot.and_then(|slot| handovers.discarded_at(master, slot, first_write_at))
                    }
                };

                // Until then, the loss is dated by the successor's claim, which may be much later
                // than the writes.
                let superseded_at =
                    slot.and_then(|slot| handovers.owned_at(successor, slot, first_write_at));
                let at = discarded_at.or(superseded_at).unwrap_or(self.world.now());
                let is_discarded = discarded_at.is_some();
                let cause = WriteLossCause::StaleMaster {
                    master,
                    successor,
                    epoch,
                    is_resolved: is_discarded,
                };
                (first_write_at, WriteLossEvent { at, cause, lost })
            }
            LossAttribution::Exit(node, at) => {
                (at, WriteLossEvent { at, cause: WriteLossCause::Exit(node), lost })
            }
            LossAttribution::Unknown(node) => {
                let at = self.world.now();
                (at, WriteLossEvent { at, cause: WriteLossCause::Unknown(node), lost })
            }
        }
    }
}
