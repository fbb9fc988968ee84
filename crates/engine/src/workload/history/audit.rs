//! The audit, which classifies every acknowledged write as kept, lost or unknown.
//!
//! The result is never cached, because a lost write can reappear when a node restarts from a disk
//! that still contains the write.

use std::collections::BTreeMap;

use crate::network::NodeNo;
use crate::workload::event::{Cause, Event};
use crate::workload::history::ancestry::{BranchPoint, KeyAncestry};
use crate::workload::history::copies::WritePosition;
use crate::workload::history::key_history::{AckedWrite, KeyHistory, WriteRun};
use crate::workload::history::owners::{bus_of, find_by_id, importers, owners};
use crate::workload::history::{FullResyncRecord, Loss, WriteHistory};
use crate::world::World;
use sim_node::Node;
use sim_store::slot::Slot;
use sim_store::slot::owners::Owners;
use sim_store::time::Time;

/// The result of comparing the write history with the nodes' data.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct WriteAudit {
    /// The number of acknowledged writes that are present.
    pub(crate) kept: u64,
    /// The number of acknowledged writes in slots that no node currently serves.
    pub(crate) unknown: u64,
    /// The number of writes that are present but were never acknowledged.
    pub(crate) applied: u64,
    /// All failovers, plus any other events that caused acknowledged writes to be lost.
    pub(crate) events: Vec<Event>,
    /// The lost writes, grouped by event. The writes to each key are ordered from newest to oldest.
    pub(crate) losses: Vec<Loss>,
    /// The position of each lost write in the history, in the same order.
    pub(super) positions: Vec<WritePosition>,
}

/// The cause of a lost write.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Blame {
    /// An index into [`incidents`](WriteHistory::incidents).
    Incident(usize),
    /// A stale master, the node that replaced it, and that node's config epoch.
    Merge(NodeNo, NodeNo, u64),
    /// The cause is unknown. The write is missing from this node.
    Unseen(NodeNo),
}

/// The working state of an audit.
struct WriteAuditor<'a> {
    history: &'a WriteHistory,
    world: &'a World,
    owners: Owners<NodeNo>,
    importers: BTreeMap<Slot, Vec<NodeNo>>,
    ancestry: KeyAncestry,
    result: WriteAudit,
    /// The cause of each lost write, in the same order as the losses.
    blamed: Vec<Blame>,
    blames: BTreeMap<Blame, BlamedWrites>,
}

/// The lost writes that have the same cause.
#[derive(Debug, Clone, Copy)]
struct BlamedWrites {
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
            owners: owners(world),
            importers: importers(world),
            ancestry: KeyAncestry::default(),
            result: WriteAudit::default(),
            blamed: Vec::new(),
            blames: BTreeMap::new(),
        };
        for (key, key_history) in self.keys.iter().enumerate() {
            auditor.audit_key(key, key_history);
        }
        auditor.finish()
    }
}

impl<'a> WriteAuditor<'a> {
    fn audit_key(&mut self, key: usize, key_history: &KeyHistory) {
        let holder = self.holder(key_history);
        let lineages = &self.history.lineages;
        let last_holder = || {
            self.history
                .last_owners
                .owner(key_history.slot)
                .filter(|&node| !self.has_migrated_away(node, key_history.slot))
        };
        let node = holder.map(|(node, _)| node).or_else(last_holder);
        let lineage = node.and_then(|node| lineages.current(node));
        // A migrated key may not have been written since it moved, so fall back to the last lineage
        // that held the key.
        let is_home = |lineage| {
            key_history.home.is_none_or(|home| lineages[home].root == lineages[lineage].root)
        };
        let Some(lineage) =
            lineage.filter(|&lineage| is_home(lineage)).or(key_history.home).or(lineage)
        else {
            return;
        };
        self.ancestry.trace(lineages, key_history, key, lineage);
        let count = holder.map(|(_, server)| {
            key_history.valid_prefix_len(server, |branch| self.ancestry.limit(branch))
        });
        let mut present = 0;
        for entry in key_history.recent.iter().rev() {
            let run = WriteRun { first: entry.value, last: *entry };
            present += self.audit_run(key, run, count, node, Some((entry.at, entry.by)));
        }
        for run in key_history.older.iter().rev() {
            present += self.audit_run(key, *run, count, node, None);
        }
        match count {
            None => self.result.unknown += present,
            Some(count) => {
                self.result.kept += present;
                self.result.applied += u64::from(count).saturating_sub(present);
            }
        }
    }

    /// Returns true if the node believes that the slot belongs to another shard. If so, the node's
    /// data is not authoritative for that slot.
    fn has_migrated_away(&self, node: NodeNo, slot: Slot) -> bool {
        self.world.node(node).and_then(bus_of).is_some_and(|bus| {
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
        let candidates = importers.iter().rev().chain([&owner]);
        let running = candidates.filter_map(|&node| Some((node, world.node(node)?)));
        running.max_by_key(|(_, server)| key_history.count(server))
    }

    /// Audits a `WriteRun`. Records the lost writes and returns the number that survived.
    fn audit_run(
        &mut self,
        key: usize,
        WriteRun { first, last }: WriteRun,
        count: Option<u32>,
        holder: Option<NodeNo>,
        acknowledged: Option<(Time, NodeNo)>,
    ) -> u64 {
        let key_history = &self.history.keys[key];
        let limit = self.ancestry.limit(last.branch as usize).min(count.unwrap_or(u32::MAX));
        // A write only returns 0 if another client overwrote the key. Never count such a write as
        // kept.
        let kept = if last.value == 0 { None } else { Some(limit.min(last.value)) };
        let lost = kept.map_or(0, |kept| first.max(kept.saturating_add(1)));
        let is_kept = kept.is_some_and(|kept| kept == last.value);
        for value in (lost..=last.value).rev().filter(|_| !is_kept) {
            let blame = self.blame(key_history, value, &last, holder.unwrap_or(last.by));
            let first = BlamedWrites { since: last.at, slot: Some(key_history.slot), lost: 0 };
            let writes = self.blames.entry(blame).or_insert(first);
            if first.since < writes.since {
                *writes = BlamedWrites { lost: writes.lost, ..first };
            }
            writes.lost += 1;
            self.result.positions.push(WritePosition { key, branch: last.branch as usize, value });
            let key = String::from_utf8_lossy(&key_history.name).into_owned();
            self.result.losses.push(Loss { key, value, acknowledged, event: 0 });
            self.blamed.push(blame);
        }
        kept.map_or(0, |kept| (u64::from(kept) + 1).saturating_sub(first.into()))
    }

    fn blame(
        &self,
        key_history: &KeyHistory,
        value: u32,
        write: &AckedWrite,
        holder: NodeNo,
    ) -> Blame {
        let branch = write.branch as usize;
        if value == 0 {
            let incident =
                key_history.branches[branch].from.as_ref().and_then(|origin| origin.incident);
            return incident.map_or(Blame::Unseen(write.by), Blame::Incident);
        }
        // The node that acknowledged the write may have held divergent data until its next full
        // resync.
        let loads = &self.history.resyncs;
        let load = loads.iter().find(|load| load.node == write.by && load.at >= write.at);
        let merged = || match load {
            Some(load) => Blame::Merge(write.by, load.master, load.epoch),
            None if holder == write.by => {
                self.migrated(key_history, write).unwrap_or(Blame::Unseen(holder))
            }
            None => Blame::Merge(write.by, holder, self.epoch(holder)),
        };
        if self.ancestry.includes(branch) {
            let points = self.ancestry.points_from(branch, value);
            let mut points =
                points.filter(|&point| !self.predates_write(key_history, point, write));
            return points
                .find_map(|point| self.blame_branch_point(point, write))
                .unwrap_or_else(merged);
        }
        let mut points = self
            .ancestry
            .points_since(&self.history.lineages, key_history.branches[branch].lineage);
        let affects_writer = |cause| match cause {
            Cause::Restart(node) | Cause::Flush(node) | Cause::Unseen(node) => node == write.by,
            Cause::Failover { .. } | Cause::Merge { .. } => true,
        };
        let taken = points.find_map(|point| {
            let is_to_blame = affects_writer(self.history.incidents[point.incident?].cause);
            let is_in_time = load.is_none_or(|load| point.at <= load.at);
            let is_to_blame =
                is_to_blame && is_in_time && !self.predates_write(key_history, point, write);
            if is_to_blame { self.blame_branch_point(point, write) } else { None }
        });
        taken.unwrap_or_else(merged)
    }

    /// Finds the cause of a write lost during slot migration. This happens when the target fails
    /// over before it has replicated the key. By now, the source may be migrating the slot to the
    /// target's replacement.
    fn migrated(&self, key_history: &KeyHistory, write: &AckedWrite) -> Option<Blame> {
        let bus = self.world.node(write.by).and_then(bus_of)?;
        let target = bus.table.node(*bus.slots.migrating.get(&key_history.slot)?);
        let (target, _) = find_by_id(self.world, target)?;
        let mut loads = self.history.resyncs.iter().rev().take_while(|load| load.at >= write.at);
        let load = loads.find(|load| [load.node, load.master].contains(&target))?;
        Some(Blame::Merge(load.node, load.master, load.epoch))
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
        let cause = point.incident.map(|incident| self.history.incidents[incident].cause);
        let began =
            self.history.lineages[key_history.branches[write.branch as usize].lineage].began;
        let is_resync_between = |load: &FullResyncRecord| {
            load.node == write.by && (point.at..=write.at).contains(&load.at)
        };
        point.at < write.at
            && match cause {
                Some(Cause::Failover { heir, .. }) if heir != write.by => {
                    self.history.resyncs.iter().any(is_resync_between)
                }
                Some(Cause::Restart(node) | Cause::Flush(node)) if node == write.by => {
                    began > point.at
                }
                _ => true,
            }
    }

    /// Determines why a write was lost at a branch point.
    fn blame_branch_point(&self, point: BranchPoint, write: &AckedWrite) -> Option<Blame> {
        let incident = point.incident?;
        Some(match self.history.incidents[incident].cause {
            Cause::Failover { heir: successor, epoch, .. }
                if write.at >= point.at && write.by != successor =>
            {
                Blame::Merge(write.by, successor, epoch)
            }
            _ => Blame::Incident(incident),
        })
    }

    fn epoch(&self, node: NodeNo) -> u64 {
        let bus = self.world.node(node).and_then(bus_of);
        bus.map_or(0, |bus| bus.table.peer(bus.myself).config_epoch.0)
    }

    /// Sorts the events and links each loss to its event.
    fn finish(mut self) -> WriteAudit {
        for (number, incident) in self.history.incidents.iter().enumerate() {
            if matches!(incident.cause, Cause::Failover { .. }) {
                let none = BlamedWrites { since: incident.at, slot: None, lost: 0 };
                self.blames.entry(Blame::Incident(number)).or_insert(none);
            }
        }
        let events = self.blames.iter().map(|(&blame, &writes)| {
            let (noticed, event) = self.event(blame, writes);
            (noticed, blame, event)
        });
        let mut events: Vec<(Time, Blame, Event)> = events.collect();
        events.sort_by_key(|&(noticed, blame, _)| (noticed, blame));
        let indices: BTreeMap<Blame, usize> =
            events.iter().enumerate().map(|(index, &(_, blame, _))| (blame, index)).collect();
        for (loss, blame) in self.result.losses.iter_mut().zip(&self.blamed) {
            loss.event = indices[blame];
        }
        let WriteAudit { losses, positions, .. } = &mut self.result;
        let mut sorted: Vec<_> = losses.drain(..).zip(positions.drain(..)).collect();
        sorted.sort_by_key(|(loss, _)| loss.event);
        (*losses, *positions) = sorted.into_iter().unzip();
        self.result.events = events.into_iter().map(|(_, _, event)| event).collect();
        self.result
    }

    /// Builds the `Event` for a cause, and returns it along with the timestamp to sort it by.
    fn event(&self, blame: Blame, writes: BlamedWrites) -> (Time, Event) {
        let BlamedWrites { since, slot, lost } = writes;
        match blame {
            Blame::Incident(number) => {
                let incident = &self.history.incidents[number];
                (incident.at, Event { at: incident.at, cause: incident.cause, lost })
            }
            Blame::Merge(master, successor, epoch) => {
                let mut loads = self.history.resyncs.iter();
                let load = loads.find(|load| load.node == master && load.at >= since);
                let handovers = &self.history.handovers;
                let discarded = match load {
                    Some(load) => Some(load.at),
                    None => slot.and_then(|slot| handovers.discarded_at(master, slot, since)),
                };

                // The writes may be much older than the claim that superseded them.
                let superseded = slot.and_then(|slot| handovers.owned_at(successor, slot, since));
                let at = discarded.or(superseded).unwrap_or(self.world.now());
                let over = discarded.is_some();
                let cause = Cause::Merge { master, heir: successor, epoch, over };
                (since, Event { at, cause, lost })
            }
            Blame::Unseen(node) => {
                let at = self.world.now();
                (at, Event { at, cause: Cause::Unseen(node), lost })
            }
        }
    }
}
