//! The simulated world: nodes with their disks and clocks, the network, client connections and
//! virtual time.
//!
//! [`World::step_until`] pops the earliest event, delivers it to a process and executes the
//! resulting effects, most of which schedule further events. A run is therefore fully determined by
//! its [`Setup`] and the external actions applied to it.
//!
//! *Architecture invariant:* the world does no formatting and does not depend on scenarios. Its
//! activity is only visible through [`observe`], [`stats`] and the [`fingerprint`].

mod addresses;
mod calls;
pub mod clients;
pub mod disk;
mod effects;
pub mod error;
mod event;
pub mod fault;
mod faults;
pub mod fingerprint;
pub mod formation;
mod inputs;
pub mod lane;
mod lifecycle;
mod links;
mod loading;
pub mod machine;
mod memory;
pub mod observe;
pub mod points;
pub mod program;
pub mod queue;
pub mod remote;
pub mod schedule;
pub mod served;
mod settled;
pub mod setup;
mod spare;
pub mod stats;
mod storage;
pub mod traps;
pub mod view;

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

pub use crate::network::graph;
pub use crate::network::{NodeNo, Site};
pub use crate::world::clients::{ClientEvent, ClientNo, ClientOwner, News, ToolNo, WorkloadClient};
pub use crate::world::error::{BudgetSpent, FaultError};
pub use crate::world::fault::Fault;
pub use crate::world::formation::{Formation, FormedMaster, Start};
pub use crate::world::machine::ProcessStatus;
pub use crate::world::observe::{Observer, Record, Wants, What};
pub use crate::world::program::Program;
pub use crate::world::setup::{NodeSetup, Setup};
pub use crate::world::stats::Stats;
pub use crate::world::view::View;

use crate::network::Network;
use crate::network::graph::Paths;
use crate::world::clients::OpenClients;
use crate::world::disk::DiskConfig;
use crate::world::event::{Happening, Incarnation, LinkEvent, QueuedEvent};
use crate::world::fingerprint::{Fingerprint, OutsideTag};
use crate::world::lane::Lane;
use crate::world::machine::Machine;
use crate::world::memory::OverrunPolicy;
use crate::world::observe::Observers;
use crate::world::points::Armed;
use crate::world::queue::{EventId, EventKey, Queue};
use crate::world::remote::RemoteServers;
use crate::world::spare::Spare;
use crate::world::storage::{SlowDisk, Snapshot};
use crate::world::traps::Traps;
use sim_node::Node;
use sim_node::effect::memory::MemoryLedger;
use sim_node::effect::{LinkId, Outbox};
use sim_node::process::Disk;
use sim_node::wire::replication::ReplMessage;
use sim_store::id::{Endpoint, Ids, NodeId};
use sim_store::resp::Reply;
use sim_store::rng::{Purpose, Seed};
use sim_store::time::{Span, Time, Wall};

/// The complete state of a simulation.
#[derive(Debug, Clone)]
pub struct World<P: Program = Node> {
    seed: Seed,
    start: Wall,
    crash_report: Span,
    input_takes: Span,
    event_budget: u64,
    overrun: OverrunPolicy,
    now: Time,
    last_id: EventId,
    /// The ID of the event being processed.
    current: EventId,
    cause: EventId,
    queue: Queue<QueuedEvent>,
    ticks: Lane<NextTick>,
    network: Network,
    machines: Vec<Machine<P>>,
    clients: OpenClients,
    remote: RemoteServers,
    ids: Ids,
    out: Outbox,
    spare_messages: Spare<ReplMessage>,
    spare_replies: Spare<Reply>,
    traps: Traps,
    /// The crash point armed on each node.
    armed: BTreeMap<NodeNo, Armed>,
    disk_config: DiskConfig,
    slow_disks: BTreeMap<NodeNo, SlowDisk>,
    /// The index of the current event loop iteration, among those a process runs at one instant.
    pass: u8,
    /// The saved disk snapshot of each node.
    snapshots: BTreeMap<NodeNo, Snapshot>,
    observers: Observers,
    stats: Stats,
    fingerprint: Fingerprint,
    /// The number of notices emitted so far, excluding view changes.
    notices: u64,
}

/// The next cron tick of a process.
#[derive(Debug, Clone, Copy)]
struct NextTick {
    node: NodeNo,
    incarnation: Incarnation,
    cause: EventId,
}

impl<P: Program> World<P> {
    /// Creates a world at time zero. No process is running yet, but the members of a preformed
    /// cluster are scheduled to start.
    #[must_use]
    pub fn new(mut setup: Setup) -> World<P> {
        let seed = setup.seed;
        let formed = setup.formed.take();
        let mut ids = Ids::new();
        if let Some(formation) = &formed {
            formation.write_disks(seed, &mut ids, &mut setup.nodes);
        }
        let count = u32::try_from(setup.nodes.len()).unwrap_or(u32::MAX);
        let ips = setup.nodes.iter().map(|its| its.ip);
        let mut network = Network::new(setup.network, seed, ips);
        for (node, its) in (0..count).map(NodeNo).zip(&setup.nodes) {
            for port in [its.config.port, its.config.port.saturating_add(Endpoint::BUS_PORT_OFFSET)]
            {
                network.ports_mut().claim(its.ip, port, node);
            }
        }
        let disk_config = setup.disks;
        let machines = (0..).zip(setup.nodes);
        let machines = machines.map(|(node, its)| Machine::new(seed, node, its, disk_config));
        let mut world = World {
            seed,
            start: setup.start,
            crash_report: setup.crash_report,
            input_takes: setup.input_takes,
            event_budget: setup.event_budget,
            overrun: OverrunPolicy::Continue,
            now: Time::ZERO,
            last_id: EventId(0),
            current: EventId(0),
            cause: EventId(0),
            queue: Queue::default(),
            ticks: Lane::default(),
            network,
            machines: machines.collect(),
            clients: OpenClients::default(),
            remote: RemoteServers::default(),
            ids,
            out: Outbox {
                memory: MemoryLedger::new(setup.memory_budget),
                frames: true,
                ..Outbox::default()
            },
            spare_messages: Spare::default(),
            spare_replies: Spare::default(),
            traps: Traps::new(),
            armed: BTreeMap::new(),
            disk_config,
            slow_disks: BTreeMap::new(),
            pass: 0,
            snapshots: BTreeMap::new(),
            observers: Observers::default(),
            stats: Stats::default(),
            fingerprint: Fingerprint::default(),
            notices: 0,
        };
        if let Some(formation) = formed {
            world.schedule_start(formation);
        }
        world
    }

    fn schedule_start(&mut self, formation: Formation) {
        if formation.start == Start::Settled {
            return self.schedule(self.now, Happening::Settled(Box::new(formation)));
        }
        for node in formation.members().filter(|&node| formation.is_present(node)) {
            let mut draws = self.seed.stream(Purpose::Loop, u64::from(node.0), u64::MAX);
            let at = self.now + draws.span(Span::ZERO, formation.spread);
            self.schedule(at, Happening::Start(node));
        }
    }

    #[must_use]
    pub fn now(&self) -> Time {
        self.now
    }

    /// Returns the true wall-clock time.
    #[must_use]
    pub fn wall(&self) -> Wall {
        self.start + Span(self.now.0)
    }

    /// Returns a node's local wall-clock time, including offset and drift.
    #[must_use]
    pub fn clock(&self, node: NodeNo) -> Wall {
        self.machines[node.index()].clock(self.start, self.now)
    }

    /// Returns the number of nodes, including those that are down.
    #[must_use]
    pub fn node_count(&self) -> usize {
        self.machines.len()
    }

    /// Returns a node's program state, or `None` if the node is down.
    #[must_use]
    pub fn node(&self, node: NodeNo) -> Option<&P> {
        let running = self.machines.get(node.index())?.running.as_ref()?;
        Some(&running.program)
    }

    #[must_use]
    pub fn status(&self, node: NodeNo) -> ProcessStatus {
        self.machines.get(node.index()).map_or(ProcessStatus::Down, Machine::status)
    }

    /// Returns a node's process ID, or `None` if the node is down.
    #[must_use]
    pub fn pid(&self, node: NodeNo) -> Option<u32> {
        Some(self.machines.get(node.index())?.running.as_ref()?.pid)
    }

    /// Returns the setup of a node.
    #[must_use]
    pub fn node_setup(&self, node: NodeNo) -> Option<&NodeSetup> {
        self.machines.get(node.index()).map(|machine| &*machine.setup)
    }

    /// Returns the files that a node would find if it started now.
    #[must_use]
    pub fn disk(&self, node: NodeNo) -> Option<&Disk> {
        self.machines.get(node.index()).map(|machine| machine.disk.files())
    }

    /// Returns the contents of a node's nodes.conf, if it has one. Members of a preformed cluster
    /// start with one.
    #[must_use]
    pub fn nodes_conf(&self, node: NodeNo) -> Option<String> {
        let Disk { nodes_conf, formed, .. } = self.disk(node)?;
        let begun = || formed.as_ref()?.config_text(self.first_id(node)?, self.start.millis());
        nodes_conf.as_deref().map(str::to_owned).or_else(begun)
    }

    /// Returns the lines of a node's redis.conf.
    #[must_use]
    pub fn config_lines(&self, node: NodeNo) -> &[String] {
        let Some(machine) = self.machines.get(node.index()) else { return &[] };
        let running = machine.running.as_ref();
        let written = running.and_then(|running| running.program.config_file());
        &written.unwrap_or(&machine.setup.config).lines
    }

    /// Returns a node's preassigned ID, or `None` if its first process generates one.
    #[must_use]
    pub fn first_id(&self, node: NodeNo) -> Option<NodeId> {
        self.machines.get(node.index()).and_then(|machine| machine.setup.id)
    }

    /// Returns the table of interned node IDs and addresses.
    #[must_use]
    pub fn ids(&self) -> &Ids {
        &self.ids
    }

    /// Returns the network paths and their impairments.
    #[must_use]
    pub fn graph(&self) -> &Paths {
        self.network.paths()
    }

    #[must_use]
    pub fn stats(&self) -> Stats {
        Stats { time: self.now, ..self.stats }
    }

    /// Returns the fingerprint of all events processed so far.
    #[must_use]
    pub fn fingerprint(&self) -> u64 {
        self.fingerprint.value()
    }

    /// Registers an observer for all subsequent events.
    pub fn observe(&mut self, observer: Box<dyn Observer>) {
        self.out.audience += u32::from(observer.wants().beliefs);
        self.observers.add(observer);
        self.out.log_level = self.observers.wants.log;
        self.out.notices = self.observers.wants.notices;
        self.out.beliefs = self.observers.wants.beliefs;
    }

    /// Returns the time of the next event.
    #[must_use]
    #[inline]
    pub fn next_event(&self) -> Option<Time> {
        let next = self.queue.peek().min(self.ticks.peek());
        (next != EventKey::NEVER).then_some(next.at)
    }

    /// Processes the next event if it is due by `limit`. Returns false if there is none.
    ///
    /// # Errors
    /// Returns an error if the event budget is exhausted.
    #[inline]
    pub fn step_until(&mut self, limit: Time) -> Result<bool, BudgetSpent> {
        let (event, tick) = (self.queue.peek(), self.ticks.peek());
        let tick_is_first = tick < event;
        let next = if tick_is_first { tick } else { event };
        if next.at > limit || next == EventKey::NEVER {
            return Ok(false);
        }
        if self.stats.events >= self.event_budget {
            return Err(BudgetSpent { budget: self.event_budget });
        }
        if tick_is_first {
            if let Some((key, tick)) = self.ticks.pop() {
                self.begin(key, tick.cause);
                self.tick_due(tick);
            }
        } else if let Some((key, event)) = self.queue.pop() {
            self.begin(key, event.cause);
            self.happen(event.what);
        }
        Ok(true)
    }

    /// Like `step_until`, but advances the clock to `limit` if no event is due.
    #[inline]
    pub(crate) fn step_or_pass(&mut self, limit: Time) -> Result<bool, BudgetSpent> {
        let happened = self.step_until(limit)?;
        if !happened {
            self.now = self.now.max(limit);
        }
        Ok(happened)
    }

    /// Processes every event up to `time` and advances the clock to it.
    ///
    /// # Errors
    /// Returns an error if the event budget is exhausted.
    pub fn run_until(&mut self, time: Time) -> Result<(), BudgetSpent> {
        while self.step_or_pass(time)? {}
        Ok(())
    }

    #[inline]
    fn begin(&mut self, key: EventKey, cause: EventId) {
        assert!(key.at >= self.now, "virtual time must not go backwards");
        self.now = key.at;
        self.current = key.id;
        self.cause = cause;
        self.stats.events += 1;
        self.fingerprint.absorb(key.at.0);
    }

    /// Starts an event for an external action, which has no cause inside the simulation.
    fn begin_outside(&mut self, tag: OutsideTag, subject: u32) {
        self.current = self.fresh_id();
        self.cause = EventId::OUTSIDE;
        self.fingerprint.absorb(self.now.0);
        self.fingerprint.absorb_outside(tag, subject);
    }

    #[inline]
    fn fresh_id(&mut self) -> EventId {
        self.last_id.0 += 1;
        self.last_id
    }

    /// Schedules a link event caused by the current event.
    #[inline]
    fn schedule_at(&mut self, link: LinkId, at: Time, what: LinkEvent) {
        self.schedule_for(self.current, link, at, what);
    }

    /// Schedules a link event with an explicit cause. Kernel activity is attributed to the process
    /// action that started it.
    #[inline]
    fn schedule_for(&mut self, cause: EventId, link: LinkId, at: Time, what: LinkEvent) {
        self.network.connection_mut(link).references += 1;
        self.put(cause, at, Happening::At(link, what));
    }

    fn schedule(&mut self, at: Time, what: Happening) {
        self.put(self.current, at, what);
    }

    #[inline]
    fn put(&mut self, cause: EventId, at: Time, what: Happening) {
        assert!(at >= self.now, "cannot schedule an event in the past");
        let id = self.fresh_id();
        self.queue.push(EventKey { at, id }, QueuedEvent { cause, what });
    }

    fn happen(&mut self, what: Happening) {
        match what {
            Happening::At(link, what) => {
                self.happen_at(link, what);
                self.drop_reference(link);
            }
            Happening::Start(node) => self.start_formed(node),
            Happening::Settled(formation) => self.begin_settled(&formation),
            Happening::Reseed(seed) => self.reseed(seed),
            Happening::PortsClose(node, incarnation) => self.ports_close(node, incarnation),
            Happening::Due(node, incarnation, due) => self.due(node, incarnation, due),
        }
    }

    #[inline]
    fn happen_at(&mut self, link: LinkId, what: LinkEvent) {
        match what {
            LinkEvent::Syn => self.syn(link),
            LinkEvent::SynAck => self.syn_ack(link),
            LinkEvent::Unheard => self.unheard(link),
            LinkEvent::Refused => self.refused(link),
            LinkEvent::Retry(attempt) => self.retry(link, attempt),
            LinkEvent::Arrival(message) => self.arrival(link, message),
            LinkEvent::Resend(since) => self.resend(link, since),
            LinkEvent::Orphan => self.orphan(link),
        }
    }

    #[inline]
    fn drop_reference(&mut self, link: LinkId) {
        self.network.connection_mut(link).references -= 1;
        self.reuse_if_over(link);
    }

    /// Sends a record to the observers.
    #[inline]
    fn record(&mut self, what: What<'_>) {
        let record = Record {
            at: self.now,
            wall: self.wall(),
            event: self.current,
            cause: self.cause,
            what,
        };
        self.observers.record(&record, &self.ids);
    }
}
