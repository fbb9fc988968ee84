//! Several workloads at once.

use std::rc::Rc;

use crate::workload::Workload;
use crate::workload::chronicle::SharedChronicle;
use crate::world::{News, WorkloadClient, World};
use sim_store::time::Time;

/// All workloads of a run.
#[derive(Debug, Default)]
pub struct ClientGroups {
    workloads: Vec<Workload>,
    chronicle: SharedChronicle,
    /// What clients have experienced and have yet to act on.
    unread: Vec<(WorkloadClient, News)>,
}

impl ClientGroups {
    /// These workloads, numbered as they stand here, of which none has begun. If there are any, the world is watched
    /// for them from now on.
    pub fn new(workloads: Vec<Workload>, world: &mut World) -> ClientGroups {
        let crew = ClientGroups { workloads, ..ClientGroups::default() };
        if !crew.workloads.is_empty() {
            world.observe(Box::new(Rc::clone(&crew.chronicle)));
        }
        crew
    }

    /// Whether there are none.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.workloads.is_empty()
    }

    /// Whether no client has anything to do any more, or yet.
    #[must_use]
    pub fn is_idle(&self) -> bool {
        self.workloads.iter().all(|workload| !workload.is_running() && workload.is_idle())
    }

    /// All workloads.
    pub fn workloads(&self) -> impl ExactSizeIterator<Item = &Workload> {
        self.workloads.iter()
    }

    /// The workload with this name.
    pub fn named(&mut self, name: &str) -> Option<&mut Workload> {
        self.workloads.iter_mut().find(|workload| workload.settings().name == name)
    }

    /// When it has to be advanced again, whatever else happens.
    #[inline]
    #[must_use]
    pub fn wakes_at(&self) -> Option<Time> {
        self.workloads.iter().filter_map(Workload::alarm).min()
    }

    /// Tells a client what it has experienced. It acts on that as soon as all [go on](ClientGroups::advance).
    #[inline]
    pub(crate) fn hear(&mut self, client: WorkloadClient, news: News) {
        self.unread.push((client, news));
    }

    /// Goes on with whatever has happened.
    #[inline]
    pub fn advance(&mut self, world: &mut World) {
        if !self.chronicle.borrow().0.is_empty() {
            self.look_at_turns(world);
        }
        for (client, news) in self.unread.drain(..) {
            // A copy of a world has the clients of its original, too, and none of their workloads.
            if let Some(workload) = self.workloads.get_mut(client.workload as usize) {
                workload.hear(world, client, news);
            }
        }
        for workload in &mut self.workloads {
            workload.advance(world);
        }
    }

    fn look_at_turns(&mut self, world: &World) {
        let turns = std::mem::take(&mut self.chronicle.borrow_mut().0);
        for (at, node, turn) in turns {
            for workload in &mut self.workloads {
                workload.turn(world, at, node, turn);
            }
        }
    }
}
