//! The audit, which classifies every acknowledged write as kept, lost or unknown.
//!
//! The result is never cached, because a lost write can reappear when a node restarts from a disk
//! that has it.

use std::collections::BTreeMap;

use crate::network::NodeNo;
use crate::workload::books::owners::{bus_of, importers, named, owners};
use crate::workload::books::page::{AckedWrite, WritePage, WriteRun};
use crate::workload::books::trail::{BranchPoint, Trail};
use crate::workload::books::{Load, Loss, WriteBooks};
use crate::workload::event::{Cause, Event};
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
    /// Every failover, plus any other event that lost acknowledged writes.
    pub(crate) events: Vec<Event>,
    /// The lost writes, grouped by event and newest first within each key.
    pub(crate) losses: Vec<Loss>,
}

/// The cause to which a lost write is attributed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Blame {
    /// An index into [`incidents`](WriteBooks::incidents).
    Incident(usize),
    /// A stale master, the node that replaced it, and that node's config epoch.
    Merge(NodeNo, NodeNo, u64),
    /// An unknown cause, with the node that should have had the write.
    Unseen(NodeNo),
}

/// The working state of an audit.
struct BookAudit<'a> {
    books: &'a WriteBooks,
    world: &'a World,
    owners: Owners<NodeNo>,
    importers: BTreeMap<Slot, Vec<NodeNo>>,
    trail: Trail,
    verdict: WriteAudit,
    /// The cause of each lost write, in the same order as the losses.
    blamed: Vec<Blame>,
    /// For each cause, the time of the earliest write it lost and the number of writes.
    blames: BTreeMap<Blame, (Time, u64)>,
}

impl WriteBooks {
    /// Audits the history against the nodes' current data.
    pub(crate) fn verdict(&self, world: &World) -> WriteAudit {
        let mut judge = BookAudit {
            books: self,
            world,
            owners: owners(world),
            importers: importers(world),
            trail: Trail::default(),
            verdict: WriteAudit::default(),
            blamed: Vec::new(),
            blames: BTreeMap::new(),
        };
        for (key, page) in self.pages.iter().enumerate() {
            judge.judge(key, page);
        }
        judge.conclude()
    }
}

impl<'a> BookAudit<'a> {
    fn judge(&mut self, key: usize, page: &WritePage) {
        let holder = self.holder(page);
        let lines = &self.books.lines;
        let last_holder = || {
            self.books
                .holders
                .owner(page.slot)
                .filter(|&node| !self.has_given_away(node, page.slot))
        };
        let node = holder.map(|(node, _)| node).or_else(last_holder);
        let line = node.and_then(|node| lines.present(node));
        // A migrated key may not have been written since it moved, so fall back to its last
        // lineage.
        let is_home = |line| page.home.is_none_or(|home| lines[home].root == lines[line].root);
        let Some(line) = line.filter(|&line| is_home(line)).or(page.home).or(line) else { return };
        self.trail.follow(lines, page, key, line);
        let count = holder.map(|(_, its)| page.in_place(its, |branch| self.trail.limit(branch)));
        let mut there = 0;
        for entry in page.recent.iter().rev() {
            let run = WriteRun { first: entry.value, last: *entry };
            there += self.weigh(page, run, count, node, Some((entry.at, entry.by)));
        }
        for run in page.older.iter().rev() {
            there += self.weigh(page, *run, count, node, None);
        }
        match count {
            None => self.verdict.unknown += there,
            Some(count) => {
                self.verdict.kept += there;
                self.verdict.applied += u64::from(count).saturating_sub(there);
            }
        }
    }

    /// Returns true if a node maps the slot to another shard, in which case its own data is
    /// irrelevant to the slot's keys.
    fn has_given_away(&self, node: NodeNo, slot: Slot) -> bool {
        self.world.node(node).and_then(bus_of).is_some_and(|bus| {
            let master = bus.my_master().unwrap_or(bus.myself);
            bus.slots.owner(slot).is_some_and(|owner| owner != master)
        })
    }

    /// Returns the node that holds a key. This is the slot's owner, or the importing node if the
    /// key has already been migrated.
    fn holder(&self, page: &WritePage) -> Option<(NodeNo, &'a Node)> {
        let world = self.world;
        let owner = self.owners.owner(page.slot)?;
        let Some(importers) = self.importers.get(&page.slot) else {
            return Some((owner, world.node(owner)?));
        };
        let candidates = importers.iter().rev().chain([&owner]);
        let running = candidates.filter_map(|&node| Some((node, world.node(node)?)));
        running.max_by_key(|(_, its)| page.count(its))
    }

    /// Returns the number of writes in a range that survive, and records the rest as losses.
    fn weigh(
        &mut self,
        page: &WritePage,
        WriteRun { first, last }: WriteRun,
        count: Option<u32>,
        holder: Option<NodeNo>,
        acknowledged: Option<(Time, NodeNo)>,
    ) -> u64 {
        let limit = self.trail.limit(last.branch as usize).min(count.unwrap_or(u32::MAX));
        // A write that returned 0 ran on a key that another client had overwritten, so it never
        // counts as kept.
        let kept = if last.value == 0 { None } else { Some(limit.min(last.value)) };
        let lost = kept.map_or(0, |kept| first.max(kept.saturating_add(1)));
        let is_kept = kept.is_some_and(|kept| kept == last.value);
        for value in (lost..=last.value).rev().filter(|_| !is_kept) {
            let blame = self.blame(page, value, &last, holder.unwrap_or(last.by));
            let (since, count) = self.blames.entry(blame).or_insert((last.at, 0));
            *since = last.at.min(*since);
            *count += 1;
            let key = String::from_utf8_lossy(&page.name).into_owned();
            self.verdict.losses.push(Loss { key, value, acknowledged, event: 0 });
            self.blamed.push(blame);
        }
        kept.map_or(0, |kept| (u64::from(kept) + 1).saturating_sub(first.into()))
    }

    fn blame(&self, page: &WritePage, value: u32, its: &AckedWrite, holder: NodeNo) -> Blame {
        let branch = its.branch as usize;
        if value == 0 {
            let incident = page.branches[branch].from.as_ref().and_then(|origin| origin.incident);
            return incident.map_or(Blame::Unseen(its.by), Blame::Incident);
        }
        // The acknowledging node may have diverged until its next full resync.
        let loads = &self.books.loads;
        let load = loads.iter().find(|load| load.node == its.by && load.at >= its.at);
        let merged = || match load {
            Some(load) => Blame::Merge(its.by, load.master, load.epoch),
            None if holder == its.by => self.migrated(page, its).unwrap_or(Blame::Unseen(holder)),
            None => Blame::Merge(its.by, holder, self.epoch(holder)),
        };
        if self.trail.passes(branch) {
            let cuts = self.trail.cuts_from(branch, value);
            let mut cuts = cuts.filter(|&cut| !self.was_over(page, cut, its));
            return cuts.find_map(|cut| self.replaced(cut, its)).unwrap_or_else(merged);
        }
        let mut cuts = self.trail.cuts_since(&self.books.lines, page.branches[branch].line);
        let its_own = |cause| match cause {
            Cause::Restart(node) | Cause::Flush(node) | Cause::Unseen(node) => node == its.by,
            Cause::Failover { .. } | Cause::Merge { .. } => true,
        };
        let taken = cuts.find_map(|cut| {
            let is_to_blame = its_own(self.books.incidents[cut.incident?].cause);
            let is_in_time = load.is_none_or(|load| cut.at <= load.at);
            let is_to_blame = is_to_blame && is_in_time && !self.was_over(page, cut, its);
            if is_to_blame { self.replaced(cut, its) } else { None }
        });
        taken.unwrap_or_else(merged)
    }

    /// Attributes a loss during slot migration, where the target failed over before replicating the
    /// key. The source may since have switched to the target's successor.
    fn migrated(&self, page: &WritePage, its: &AckedWrite) -> Option<Blame> {
        let bus = self.world.node(its.by).and_then(bus_of)?;
        let target = bus.table.node(*bus.slots.migrating.get(&page.slot)?);
        let (target, _) = named(self.world, target)?;
        let mut loads = self.books.loads.iter().rev().take_while(|load| load.at >= its.at);
        let load = loads.find(|load| [load.node, load.master].contains(&target))?;
        Some(Blame::Merge(load.node, load.master, load.epoch))
    }

    /// Returns true if a branch point came too early to have lost a write.
    ///
    /// An earlier branch point still counts if the acknowledging node was a stale master that had
    /// not resynced yet, or if the reply was in flight while the node lost its data.
    fn was_over(&self, page: &WritePage, cut: BranchPoint, its: &AckedWrite) -> bool {
        let cause = cut.incident.map(|incident| self.books.incidents[incident].cause);
        let began = self.books.lines[page.branches[its.branch as usize].line].began;
        let has_followed =
            |load: &Load| load.node == its.by && (cut.at..=its.at).contains(&load.at);
        cut.at < its.at
            && match cause {
                Some(Cause::Failover { heir, .. }) if heir != its.by => {
                    self.books.loads.iter().any(has_followed)
                }
                Some(Cause::Restart(node) | Cause::Flush(node)) if node == its.by => began > cut.at,
                _ => true,
            }
    }

    /// Returns the cause for a write that did not survive a branch point.
    fn replaced(&self, cut: BranchPoint, its: &AckedWrite) -> Option<Blame> {
        let incident = cut.incident?;
        Some(match self.books.incidents[incident].cause {
            Cause::Failover { heir, epoch, .. } if its.at >= cut.at && its.by != heir => {
                Blame::Merge(its.by, heir, epoch)
            }
            _ => Blame::Incident(incident),
        })
    }

    fn epoch(&self, node: NodeNo) -> u64 {
        let bus = self.world.node(node).and_then(bus_of);
        bus.map_or(0, |bus| bus.table.peer(bus.myself).config_epoch.0)
    }

    /// Sorts the events and links each loss to its event.
    fn conclude(mut self) -> WriteAudit {
        for (number, incident) in self.books.incidents.iter().enumerate() {
            if matches!(incident.cause, Cause::Failover { .. }) {
                self.blames.entry(Blame::Incident(number)).or_insert((incident.at, 0));
            }
        }
        let events = self.blames.iter().map(|(&blame, &(since, lost))| {
            let (noticed, event) = self.event(blame, since, lost);
            (noticed, blame, event)
        });
        let mut events: Vec<(Time, Blame, Event)> = events.collect();
        events.sort_by_key(|&(noticed, blame, _)| (noticed, blame));
        let places: BTreeMap<Blame, usize> =
            events.iter().enumerate().map(|(place, &(_, blame, _))| (blame, place)).collect();
        for (loss, blame) in self.verdict.losses.iter_mut().zip(&self.blamed) {
            loss.event = places[blame];
        }
        self.verdict.losses.sort_by_key(|loss| loss.event);
        self.verdict.events = events.into_iter().map(|(_, _, event)| event).collect();
        self.verdict
    }

    /// Builds the event for a cause, along with the time used to order it.
    fn event(&self, blame: Blame, since: Time, lost: u64) -> (Time, Event) {
        match blame {
            Blame::Incident(number) => {
                let incident = &self.books.incidents[number];
                (incident.at, Event { at: incident.at, cause: incident.cause, lost })
            }
            Blame::Merge(master, heir, epoch) => {
                let mut loads = self.books.loads.iter();
                let load = loads.find(|load| load.node == master && load.at >= since);
                let cause = Cause::Merge { master, heir, epoch, over: load.is_some() };
                (since, Event { at: load.map_or(since, |load| load.at), cause, lost })
            }
            Blame::Unseen(node) => {
                let at = self.world.now();
                (at, Event { at, cause: Cause::Unseen(node), lost })
            }
        }
    }
}
