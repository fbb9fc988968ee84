//! The write history of a workload.
//!
//! For each key, the history records which writes were acknowledged and in which lineage of the
//! dataset. Datasets diverge: a promoted replica continues from what it had replicated while its
//! old master may keep going, and a restarted process continues from its disk. A failover can be
//! undone, so the surviving lineage is not known in advance. The history therefore stores only
//! facts, and the audit is recomputed from them on demand.
//!
//! The value of a list is its length, up to the first element that differs from the acknowledged
//! one.

mod lines;
mod owners;
mod page;
mod trail;
mod verdict;

use crate::network::NodeNo;
use crate::workload::books::lines::{DataLines, LineNo};
use crate::workload::books::owners::{
    bus_of, claimed_later, importers, imports, named, own_slots, owner, owners,
};
use crate::workload::books::page::{AckedWrite, Element, Origin, Tip, WritePage};
use crate::workload::chronicle::{DataChange, SlotImport};
use crate::workload::event::Cause;
use crate::workload::settings::{Settings, Write};
use crate::world::World;
use sim_node::Node;
use sim_node::bus::Bus;
use sim_store::slot::owners::{OwnedRun, Owners};
use sim_store::slot::{Slot, SlotSet};
use sim_store::time::Time;

pub(crate) use page::counted;
pub(crate) use verdict::WriteAudit;

/// An acknowledged write that was lost.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Loss {
    pub key: String,
    /// The counter value or list length that the write returned.
    pub value: u32,
    /// The time of the acknowledgement and the node that sent it. This is only kept for recent
    /// writes.
    pub acknowledged: Option<(Time, NodeNo)>,
    /// The index in [`Summary::events`](crate::workload::Summary::events) of the event that lost
    /// the write.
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

/// An event that may have lost writes.
#[derive(Debug, Clone, Copy)]
struct LossCause {
    at: Time,
    cause: Cause,
}

/// A full resync, in which a node replaced its data with its master's.
#[derive(Debug, Clone, Copy)]
struct Load {
    at: Time,
    node: NodeNo,
    master: NodeNo,
    epoch: u64,
}

/// The history of a workload's acknowledged writes.
#[derive(Debug)]
pub(crate) struct WriteBooks {
    pages: Vec<WritePage>,
    lines: DataLines,
    /// The last known owner of each slot.
    holders: Owners<NodeNo>,
    incidents: Vec<LossCause>,
    loads: Vec<Load>,
    /// The number of data changes seen so far, used to invalidate each key's cached `Tip`.
    turns: u32,
    /// Whether the workload has ever started. Until then, only lineages are tracked.
    has_begun: bool,
    pub(crate) failovers: u64,
}

impl WriteBooks {
    pub(crate) fn new(settings: &Settings) -> WriteBooks {
        let keys = (0..settings.clients).flat_map(|client| {
            let prefix = format!("{}:{client}:", settings.prefix);
            (0..settings.keys).map(move |key| [&prefix, itoa::Buffer::new().format(key)].concat())
        });
        WriteBooks {
            pages: keys.map(|name| WritePage::new(name, settings.command == Write::Push)).collect(),
            lines: DataLines::default(),
            holders: Owners::new(),
            incidents: Vec::new(),
            loads: Vec::new(),
            turns: 0,
            has_begun: false,
            failovers: 0,
        }
    }

    /// Records the current slot owners when the workload starts.
    pub(crate) fn look_around(&mut self, world: &World) {
        self.holders = owners(world);
        self.has_begun = true;
    }

    #[inline]
    pub(crate) fn slot(&self, key: KeyNo) -> Slot {
        self.pages[key.0 as usize].slot
    }

    pub(crate) fn name(&self, key: KeyNo) -> &[u8] {
        &self.pages[key.0 as usize].name
    }

    /// Returns the highest value that a key is known to have reached.
    pub(crate) fn value(&self, key: KeyNo) -> u32 {
        self.pages[key.0 as usize].value
    }

    pub(crate) fn acknowledged(
        &mut self,
        world: &World,
        key: KeyNo,
        written: AckedValue,
        by: NodeNo,
    ) {
        let AckedValue { value, number, .. } = written;
        let page = &self.pages[key.0 as usize];
        let goes_on = |tip: &Tip| {
            (tip.by, tip.turns) == (by, self.turns)
                && value > page.branches[tip.branch as usize].last
        };
        let tip = match page.tip.filter(goes_on) {
            Some(tip) => tip,
            None => self.place(world, key, written, by),
        };
        let (page, lines) = (&mut self.pages[key.0 as usize], &self.lines);
        // A reply can arrive after the node's data has been replaced. Don't cache the tip in that
        // case, because the next write goes to the new data.
        let is_present = lines.present(by) == Some(page.branches[tip.branch as usize].line);
        page.tip = Some(tip).filter(|_| is_present);
        if tip.is_rightful {
            page.value = value.max(page.value);
        }
        let branch = tip.branch;
        let entry = AckedWrite { at: world.now(), value, by, branch };
        page.note(entry, |line, from, to| lines[line].is_calm(from, to));
        if let Some(elements) = &mut page.elements {
            elements.push(Element { length: value, branch, number });
        }
    }

    /// Determines the branch that an acknowledged write belongs to.
    fn place(&mut self, world: &World, key: KeyNo, written: AckedValue, by: NodeNo) -> Tip {
        let (now, value) = (world.now(), written.value);
        let (line, is_certain) = self.line_of(world, key, written, by);
        let slot = self.slot(key);
        let mut holder = self.holders.owner(slot);
        if holder != Some(by) {
            holder = owner(world, slot).or(holder);
            self.holders.assign(slot, slot, holder);
        }
        let is_rightful = holder == Some(by) || imports(world, by, slot);
        let page = &mut self.pages[key.0 as usize];
        if is_rightful {
            let home = page.home.filter(|&home| self.lines[home].root != self.lines[line].root);
            match home {
                Some(_) => page.move_to(line, value.saturating_sub(1), now, None),
                None => page.home = Some(line),
            }
        }
        let branch = page.branch_in(line, page.branches.len());
        let mut branch = branch.unwrap_or_else(|| page.add(line, None));
        let inherited = match page.branches[branch].from {
            Some(_) => 0,
            None => self.lines[line].inherited(key.0 as usize),
        };
        let floor = inherited.max(page.branches[branch].last);
        if value == 0 || is_certain && value <= floor {
            // The value did not increase, so another client must have modified the key.
            self.incidents.push(LossCause { at: now, cause: Cause::Unseen(by) });
            let incident = Some(self.incidents.len() - 1);
            let inherited = value.saturating_sub(1);
            branch = page.add(line, Some(Origin { branch, inherited, at: now, incident }));
            page.value = 0;
        }
        Tip { by, turns: self.turns, branch: branch as u32, is_rightful }
    }

    /// Returns the lineage in which a node executed a write, and whether that is certain. It may be
    /// ambiguous if the data changed while the command was in flight.
    fn line_of(
        &mut self,
        world: &World,
        key: KeyNo,
        written: AckedValue,
        by: NodeNo,
    ) -> (LineNo, bool) {
        let page = &self.pages[key.0 as usize];
        let count = || world.node(by).map_or(0, |its| page.count(its));
        let mut candidates = self.lines.candidates(by, written.sent);
        let found = candidates.find(|&(line, is_certain)| {
            let begins_at = self.lines[line].inherited(key.0 as usize);
            is_certain || written.value > begins_at && written.value <= count()
        });
        drop(candidates);
        found.unwrap_or_else(|| (self.lines.present_or_new(by), false))
    }

    /// Records a change to a node's data. This must be called as soon as the change happens,
    /// because it reads the node's current keys.
    pub(crate) fn turn(&mut self, world: &World, at: Time, node: NodeNo, turn: DataChange) {
        self.turns += 1;
        let Some(its) = world.node(node) else { return };
        let Some(bus) = bus_of(its) else { return };
        match turn {
            DataChange::Promoted => self.promoted(world, at, node, its, bus),
            DataChange::Loaded => self.loaded(world, at, node, its, bus),
            DataChange::Imported(import) => self.imported(world, (node, its), import),
            DataChange::Flushed => {
                let before = self.lines.present(node);
                self.data_changed(world, at, (node, its, bus), before, Cause::Flush(node));
            }
            DataChange::Serving => {
                let before = self.lines.on_disk(its).or(self.lines.present(node));
                self.data_changed(world, at, (node, its, bus), before, Cause::Restart(node));
            }
        }
    }

    fn promoted(&mut self, world: &World, at: Time, heir: NodeNo, its: &Node, bus: &Bus) {
        self.failovers += 1;
        let slots = own_slots(bus).without(&claimed_later(world, bus));
        let is_taken = |run: &&OwnedRun<NodeNo>| slots.touches(run.first, run.last);
        let before = self.holders.runs().iter().filter(is_taken).map(|run| run.owner);
        let master = before.filter(|&holder| holder != heir).min();
        let epoch = bus.table.peer(bus.myself).config_epoch.0;
        let line = self.lines.former(its).or(self.lines.present(heir));
        let cause = Cause::Failover { heir, master, epoch };
        self.branch_off(world, at, (heir, its), line, Some(cause), &slots);
    }

    /// Handles a restart or flush that replaced a node's data. Slots that have already migrated or
    /// failed over are not affected.
    fn data_changed(
        &mut self,
        world: &World,
        at: Time,
        (node, its, bus): (NodeNo, &Node, &Bus),
        before: Option<LineNo>,
        cause: Cause,
    ) {
        if let Some(line) = self.lines.named(its) {
            // The lineage is already known, so this is a replica resuming or applying its master's
            // flush.
            return self.lines.enter(node, at, line, !bus.is_master());
        }
        let mut slots = SlotSet::default();
        if bus.is_master() && self.has_begun {
            let owners = owners(world);
            let held = owners.runs().iter().filter(|run| run.owner == node);
            held.for_each(|run| slots.insert_run(run.first, run.last));
        }
        let cause = Some(cause).filter(|_| bus.is_master());
        self.branch_off(world, at, (node, its), before, cause, &slots);
    }

    /// Starts a new lineage from a node's current data, and makes the node the owner of `slots`.
    fn branch_off(
        &mut self,
        world: &World,
        at: Time,
        (node, its): (NodeNo, &Node),
        before: Option<LineNo>,
        cause: Option<Cause>,
        slots: &SlotSet,
    ) {
        let incident = cause.map(|cause| {
            self.incidents.push(LossCause { at, cause });
            self.incidents.len() - 1
        });
        let inherited: Box<[u32]> = match its.keys.is_empty() || !self.has_begun {
            true => Box::default(),
            false => self.pages.iter().map(|page| page.count(its)).collect(),
        };
        let root = before.map(|before| self.lines[before].root);
        let line = self.lines.begin(before, at, incident, inherited);
        self.lines.christen(its, line);
        self.lines.enter(node, at, line, false);
        for (first, last) in slots.runs() {
            self.holders.assign(first, last, Some(node));
        }
        if !self.has_begun {
            return;
        }
        let importers = importers(world);
        for (key, page) in self.pages.iter_mut().enumerate() {
            let inherited = self.lines[line].inherited(key);
            let has_left = inherited == 0 && importers.contains_key(&page.slot);
            if !slots.contains(page.slot) || has_left {
                continue;
            }
            if let (Some(before), Some(home)) = (before, page.home)
                && Some(self.lines[home].root) != root
            {
                // The key arrived through a slot migration and has not been written since.
                page.move_to(before, u32::MAX, at, None);
            }
            page.home = Some(line);
            page.value = inherited;
        }
    }

    /// Transfers the slots of a demoted master to the master it now replicates.
    fn give_back(&mut self, from: NodeNo, to: NodeNo, its: &Node) {
        let held = self.holders.runs().iter().filter(|run| run.owner == from);
        let held: Vec<OwnedRun<NodeNo>> = held.copied().collect();
        if held.is_empty() {
            return;
        }
        for page in &mut self.pages {
            if self.holders.owner(page.slot) == Some(from) {
                page.value = page.count(its);
            }
        }
        held.iter().for_each(|run| self.holders.assign(run.first, run.last, Some(to)));
    }

    /// Handles an atomic slot migration. If the source had already been failed over, the imported
    /// keys lack its successor's writes.
    fn imported(&mut self, world: &World, (node, its): (NodeNo, &Node), import: SlotImport) {
        let Some((source, _)) = named(world, import.from) else { return };
        let line = self.lines.present_or_new(source);
        for page in &mut self.pages {
            let is_imported = (import.first..=import.last).contains(&page.slot);
            if is_imported && self.holders.owner(page.slot).is_some_and(|holder| holder != source) {
                (page.home, page.tip, page.value) = (Some(line), None, page.count(its));
            }
        }
        self.holders.assign(import.first, import.last, Some(node));
    }

    /// Handles a replica completing a full resync.
    fn loaded(&mut self, world: &World, at: Time, node: NodeNo, its: &Node, bus: &Bus) {
        let name = bus.my_master().map(|master| bus.table.node(master));
        let master = name.and_then(|name| named(world, name));
        if let Some((master, its_master)) = master {
            let line = self.lines.present_or_new(master);
            if self.lines.named(its_master).is_none() {
                // A master changes its replication ID when its first replica syncs.
                self.lines.christen(its_master, line);
            }
            let epoch = bus.my_master().map_or(0, |ix| bus.table.peer(ix).config_epoch.0);
            self.loads.push(Load { at, node, master, epoch });
            self.give_back(node, master, its_master);
        }
        let line = self.lines.named(its).or(master.and_then(|(no, _)| self.lines.present(no)));
        let line = line.unwrap_or_else(|| self.lines.present_or_new(node));
        self.lines.enter(node, at, line, true);
    }
}

#[cfg(test)]
mod histories;
#[cfg(test)]
mod tests;
