//! Samples the state that no notice reports: a node's open slots, and a pending shutdown.
//!
//! A node's admission lists only the open slots that redirect clients, so it lacks those of a cluster
//! that is down. To save time, sampling of a node starts at an event that can open a slot or begin a
//! shutdown, and stops once it has neither.

use std::collections::{BTreeMap, BTreeSet};

use sim_core::{NodeIx, Slot, Time};
use sim_engine::{Fault, NodeNo, RecordPayload, ServiceUpdate, World};
use sim_node::{AdminCommand, Admission, Node, Notice, SlotRoute};

/// The mark that CLUSTER NODES shows for an open slot.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum SlotMark {
    Migrating,
    Importing,
}

/// A node sets or clears the mark of a slot.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct OpenSlotChange {
    pub at: Time,
    pub node: NodeNo,
    pub slot: Slot,
    pub mark: SlotMark,
    pub is_open: bool,
    /// The other end of the migration. The source of an import is not recorded for real servers.
    pub peer: Option<NodeIx>,
}

/// A period in which a process has been asked to shut down, but has not exited.
#[derive(Debug, Clone, Copy)]
pub(super) struct PendingShutdown {
    pub(super) node: NodeNo,
    pub(super) from: Time,
    pub(super) to: Option<Time>,
    /// False while a paused or blocked process has not handled its SIGTERM.
    is_handled: bool,
}

type OpenSlots = BTreeMap<(Slot, SlotMark), Option<NodeIx>>;

#[derive(Debug, Clone, Default)]
pub(super) struct NodeSampler {
    watched: BTreeSet<NodeNo>,
    open_slots: BTreeMap<NodeNo, OpenSlots>,
    pub(super) slot_changes: Vec<OpenSlotChange>,
    pub(super) shutdowns: Vec<PendingShutdown>,
}

impl NodeSampler {
    pub(super) fn record(&mut self, at: Time, payload: &RecordPayload<'_>) {
        match *payload {
            RecordPayload::Fault(&Fault::Terminate(node)) => {
                self.begin_shutdown(at, node);
                self.watched.insert(node);
            }
            RecordPayload::Exited { node, .. } => {
                self.end_shutdown(at, node);
                self.set_open_slots(at, node, OpenSlots::new());
                self.watched.remove(&node);
            }
            RecordPayload::Service(node, ServiceUpdate::Admission(_))
            | RecordPayload::Notice {
                node,
                notice:
                    Notice::OwnId(_)
                    | Notice::AdminCommandReceived(AdminCommand::Import(_) | AdminCommand::Migrate(_))
                    | Notice::AdminCommandSucceeded(_),
            } => {
                self.watched.insert(node);
            }
            _ => {}
        }
    }

    /// Takes the open slots of a real server from its admission.
    pub(super) fn record_observed(&mut self, at: Time, node: NodeNo, admission: &Admission) {
        let mut open_slots = OpenSlots::new();
        for &(slot, route) in &admission.open_slots {
            match route {
                SlotRoute::Migrating(target) => {
                    open_slots.insert((slot, SlotMark::Migrating), Some(target.name));
                }
                SlotRoute::Importing => {
                    open_slots.insert((slot, SlotMark::Importing), None);
                }
                SlotRoute::Trimming => {}
            }
        }
        self.set_open_slots(at, node, open_slots);
    }

    pub(super) fn is_needed(&self) -> bool {
        !self.watched.is_empty()
    }

    pub(super) fn sample(&mut self, world: &World) {
        let now = world.now();
        for node in std::mem::take(&mut self.watched) {
            let Some(server) = world.node(node) else { continue };
            self.set_open_slots(now, node, open_slots_of(server));

            if server.is_shutting_down() {
                self.begin_shutdown(now, node).is_handled = true;
            } else if self
                .pending_shutdown(node)
                .is_some_and(|index| self.shutdowns[index].is_handled)
            {
                self.end_shutdown(now, node);
            }

            if self.open_slots.contains_key(&node) || self.pending_shutdown(node).is_some() {
                self.watched.insert(node);
            }
        }
    }

    fn set_open_slots(&mut self, at: Time, node: NodeNo, current: OpenSlots) {
        let previous = self.open_slots.remove(&node).unwrap_or_default();
        for (&(slot, mark), &peer) in &previous {
            if !current.contains_key(&(slot, mark)) {
                self.slot_changes.push(OpenSlotChange {
                    at,
                    node,
                    slot,
                    mark,
                    is_open: false,
                    peer,
                });
            }
        }
        for (&(slot, mark), &peer) in &current {
            if previous.get(&(slot, mark)) != Some(&peer) {
                self.slot_changes.push(OpenSlotChange {
                    at,
                    node,
                    slot,
                    mark,
                    is_open: true,
                    peer,
                });
            }
        }
        if !current.is_empty() {
            self.open_slots.insert(node, current);
        }
    }

    fn pending_shutdown(&self, node: NodeNo) -> Option<usize> {
        let latest = self.shutdowns.iter().rposition(|shutdown| shutdown.node == node)?;
        self.shutdowns[latest].to.is_none().then_some(latest)
    }

    fn begin_shutdown(&mut self, at: Time, node: NodeNo) -> &mut PendingShutdown {
        let index = self.pending_shutdown(node).unwrap_or_else(|| {
            self.shutdowns.push(PendingShutdown { node, from: at, to: None, is_handled: false });
            self.shutdowns.len() - 1
        });
        &mut self.shutdowns[index]
    }

    fn end_shutdown(&mut self, at: Time, node: NodeNo) {
        if let Some(index) = self.pending_shutdown(node) {
            self.shutdowns[index].to = Some(at);
        }
    }
}

fn open_slots_of(server: &Node) -> OpenSlots {
    let mut open_slots = OpenSlots::new();
    let Some(bus) = server.cluster() else { return open_slots };
    for (mark, peers) in
        [(SlotMark::Migrating, &bus.slots.migrating), (SlotMark::Importing, &bus.slots.importing)]
    {
        for (&slot, &peer) in peers {
            open_slots.insert((slot, mark), Some(bus.table.node(peer)));
        }
    }
    open_slots
}
