//! The collection of workloads in a simulation.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::rc::Rc;

use crate::workload::WorkloadDriver;
use crate::workload::change_log::{MasterLinkObserver, SharedChangeLog};
use crate::world::{ClientNotification, WorkloadClient, World};
use sim_core::Time;

/// The workloads of a simulation.
#[derive(Debug, Default)]
pub struct ClientGroups {
    workloads: Vec<WorkloadDriver>,
    changes: SharedChangeLog,
    tracks_replicas: Cell<bool>,
    /// Connection events that have not been delivered to their clients yet.
    unread: VecDeque<(WorkloadClient, ClientNotification)>,
}

impl ClientGroups {
    /// Creates a group from workloads that have not been started. Each workload's number must match
    /// its index in the list. If the list is not empty, this also registers an observer for data
    /// changes.
    pub fn new(workloads: Vec<WorkloadDriver>, world: &mut World) -> ClientGroups {
        let groups = ClientGroups { workloads, ..ClientGroups::default() };
        if !groups.workloads.is_empty() {
            world.observe(Box::new(Rc::clone(&groups.changes)));
        }
        groups
    }

    /// Also records which writes each replica has received, as [`WorkloadDriver::audited_writes`] needs.
    pub fn track_replicas(&self, world: &mut World) {
        if !self.workloads.is_empty() {
            self.tracks_replicas.set(true);
            world.observe(Box::new(MasterLinkObserver(Rc::clone(&self.changes))));
        }
    }

    /// Copies the workloads for `world`, which is a copy of theirs.
    pub(crate) fn duplicate(&self, world: &mut World) -> ClientGroups {
        let changes = Rc::new(RefCell::new(self.changes.borrow().clone()));
        if !self.workloads.is_empty() {
            world.reattach(Box::new(Rc::clone(&changes)));
        }
        if self.tracks_replicas.get() {
            world.reattach(Box::new(MasterLinkObserver(Rc::clone(&changes))));
        }
        ClientGroups {
            workloads: self.workloads.clone(),
            changes,
            tracks_replicas: self.tracks_replicas.clone(),
            unread: self.unread.clone(),
        }
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.workloads.is_empty()
    }

    /// Returns true if every workload is stopped and has no commands in flight.
    #[must_use]
    pub fn is_idle(&self) -> bool {
        self.workloads.iter().all(|workload| !workload.is_running() && workload.is_idle())
    }

    pub fn workloads(&self) -> impl ExactSizeIterator<Item = &WorkloadDriver> {
        self.workloads.iter()
    }

    pub fn named(&mut self, name: &str) -> Option<&mut WorkloadDriver> {
        self.workloads.iter_mut().find(|workload| workload.settings().name == name)
    }

    /// Returns the earliest time at which any workload needs to wake up.
    #[inline]
    #[must_use]
    pub(crate) fn wakes_at(&self) -> Option<Time> {
        self.workloads.iter().filter_map(WorkloadDriver::next_deadline).min()
    }

    /// Queues a connection event for delivery on the next [`ClientGroups::advance`].
    #[inline]
    pub(crate) fn deliver(&mut self, client: WorkloadClient, notification: ClientNotification) {
        self.unread.push_back((client, notification));
    }

    /// Processes data changes, connection events and expired timers, in that order.
    #[inline]
    pub(crate) fn advance(&mut self, world: &mut World) {
        if !self.changes.borrow().0.is_empty() {
            self.process_changes(world);
        }
        while let Some((client, notification)) = self.unread.pop_front() {
            // A cloned world inherits the original's connections but not its workloads.
            if let Some(workload) = self.workloads.get_mut(client.workload as usize) {
                workload.deliver(world, client, notification);
            }
        }
        for workload in &mut self.workloads {
            workload.advance(world);
        }
    }

    fn process_changes(&mut self, world: &World) {
        let changes = std::mem::take(&mut self.changes.borrow_mut().0);
        for (at, node, change) in changes {
            for workload in &mut self.workloads {
                workload.record_change(world, at, node, change);
            }
        }
    }
}
