//! The simulated world: nodes with their disks and clocks, the network, client connections and
//! virtual time.
//!
//! [`World::step_until`] pops the earliest event, delivers it to a process and executes the
//! resulting effects, most of which schedule further events. A run is therefore fully determined by
//! its [`Setup`] and the external actions applied to it.
//!
//! *Architecture invariant:* the world does no formatting and does not depend on scenarios. Its
//! activity is only visible through [`observe`], [`stats`] and the [`fingerprint`].

pub(crate) mod activity;
mod addresses;
mod audit;
mod box_pool;
mod calendar;
mod calls;
pub(crate) mod claims;
mod clients;
mod converged;
pub(crate) mod crash_points;
pub(crate) mod data;
pub(crate) mod disk;
mod effects;
mod error;
mod event;
mod fault;
mod faults;
pub(crate) mod fingerprint;
pub(crate) mod id_map;
mod initial_topology;
mod inputs;
pub(crate) mod interception;
mod keepalive;
mod lifecycle;
mod links;
mod loading;
mod machine;
mod memory;
pub(crate) mod observe;
mod parking;
mod program;
pub(crate) mod queue;
mod read_order;
pub(crate) mod record_log;
mod refusals;
pub(crate) mod remote;
pub(crate) mod schedule;
pub(crate) mod served;
mod setup;
mod stats;
mod storage;
pub(crate) mod tick_queue;
pub(crate) mod traffic;
pub(crate) mod view;

#[cfg(test)]
mod tests;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

pub(crate) use crate::network::NodeNo;
pub(crate) use crate::world::clients::ClientNo;
pub use crate::world::clients::{
    CliId, ClientEvent, ClientNotification, ClientOwner, WorkloadClient,
};
pub use crate::world::error::{BudgetSpent, FaultError};
pub use crate::world::fault::Fault;
pub use crate::world::initial_topology::{InitialMaster, InitialTopology, StartState};
pub use crate::world::machine::ProcessStatus;
pub use crate::world::observe::{Observer, RecordPayload, Subscription, WorldRecord};
pub use crate::world::program::Program;
pub use crate::world::setup::{NodeSetup, Setup};
pub use crate::world::stats::Stats;
pub use crate::world::view::View;

use crate::network::Network;
use crate::network::graph::Paths;
use crate::world::activity::ActivityCounter;
use crate::world::audit::AuditSchedule;
use crate::world::box_pool::BoxPool;
use crate::world::claims::OwnerCache;
use crate::world::clients::OpenClients;
use crate::world::crash_points::Armed;
use crate::world::disk::DiskConfig;
use crate::world::event::{Incarnation, LinkEvent, ScheduledEvent, WorldEvent};
use crate::world::fingerprint::{ExternalTag, Fingerprint};
use crate::world::interception::{HeldMessages, Interceptors};
use crate::world::machine::Machine;
use crate::world::memory::OverrunPolicy;
use crate::world::observe::Observers;
use crate::world::queue::{EventId, EventKey, Queue};
use crate::world::refusals::Refusals;
use crate::world::remote::RemoteServers;
use crate::world::storage::{SlowDisk, Snapshot};
use crate::world::tick_queue::TickQueue;
use sim_core::{Ids, NodeId, Reply, RngPurpose, Seed, Span, Time, Wall};
use sim_node::{Disk, LinkId, MemoryLedger, Node, Outbox, ReplMessage};

/// The complete state of a simulation.
#[derive(Debug, Clone)]
pub struct World<P: Program = Node> {
    //
    // Settings
    //
    seed: Seed,
    start: Wall,
    crash_report: Span,
    input_cost: Span,
    event_budget: u64,
    overrun: OverrunPolicy,
    disk_config: DiskConfig,

    //
    // Virtual time and events
    //
    now: Time,
    last_id: EventId,
    /// The ID of the event being processed.
    current_event: EventId,
    cause: EventId,
    /// Of the events at the current time, those up to this ID have run.
    last_run_id: EventId,
    /// The index of the event loop iteration within the current batch of effects. A process can run
    /// several iterations at the same instant.
    iteration: u8,
    queue: Queue<ScheduledEvent>,
    ticks: TickQueue<NextTick>,
    refusals: Refusals,
    last_resend_at: Time,
    parking: parking::ParkingState,

    //
    // Machines and the network
    //
    machines: Vec<Machine<P>>,
    ids: Ids,
    network: Network,
    /// The inbound bus links that have a keepalive timer.
    keepalive_links: BTreeSet<LinkId>,
    /// The number of events that had run when all links were last checked for that timer.
    events_at_keepalive_scan: Option<u64>,
    clients: OpenClients,
    remote: RemoteServers,

    //
    // Injected faults
    //
    interceptors: Interceptors,
    held_messages: HeldMessages,
    /// The crash point armed on each node.
    armed_crashes: BTreeMap<NodeNo, Armed>,
    /// The time and the kind of each node's latest exit. `None` stands for a kill.
    exits: BTreeMap<NodeNo, lifecycle::LastExit>,
    latest_exit_time: Option<Time>,
    slow_disks: BTreeMap<NodeNo, SlowDisk>,
    /// The saved disk snapshot of each node.
    snapshots: BTreeMap<NodeNo, Snapshot>,

    //
    // Buffers that are reused between events
    //
    outbox: Outbox,
    spare_messages: BoxPool<ReplMessage>,
    spare_replies: BoxPool<Reply>,

    //
    // Observation
    //
    observers: Observers,
    stats: Stats,
    fingerprint: Fingerprint,
    /// The number of notices emitted so far, excluding view changes.
    notice_count: u64,
    activity: ActivityCounter,
    owner_cache: RefCell<OwnerCache>,
    audits: AuditSchedule,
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
        let formed = setup.initial_topology.take();
        let mut ids = Ids::new();
        if let Some(topology) = &formed {
            topology.write_disks(seed, &mut ids, &mut setup.nodes);
        }

        let ips = setup.nodes.iter().map(|node_setup| node_setup.ip);
        let mut network = Network::new(setup.network, seed, ips);

        let disk_config = setup.disks;
        let mut machines = Vec::with_capacity(setup.nodes.len());
        for (number, node_setup) in (0..).zip(setup.nodes) {
            for port in [node_setup.config.port, node_setup.bus_port()] {
                network.ports_mut().claim(node_setup.ip, port, NodeNo(number));
            }
            machines.push(Machine::new(seed, number, node_setup, disk_config));
        }

        let mut world = World {
            seed,
            start: setup.start,
            crash_report: setup.crash_report,
            input_cost: setup.input_cost,
            event_budget: setup.event_budget,
            overrun: OverrunPolicy::Continue,
            now: Time::ZERO,
            last_id: EventId(0),
            current_event: EventId(0),
            cause: EventId(0),
            last_run_id: EventId(0),
            queue: Queue::default(),
            ticks: TickQueue::default(),
            refusals: Refusals::default(),
            last_resend_at: Time::ZERO,
            parking: parking::ParkingState::Off,
            network,
            machines,
            clients: OpenClients::default(),
            remote: RemoteServers::default(),
            keepalive_links: BTreeSet::new(),
            events_at_keepalive_scan: None,
            ids,
            outbox: Outbox { memory: MemoryLedger::new(setup.memory_budget), ..Outbox::default() },
            spare_messages: BoxPool::default(),
            spare_replies: BoxPool::default(),
            interceptors: Interceptors::new(),
            held_messages: HeldMessages::new(),
            armed_crashes: BTreeMap::new(),
            exits: BTreeMap::new(),
            latest_exit_time: None,
            disk_config,
            slow_disks: BTreeMap::new(),
            iteration: 0,
            snapshots: BTreeMap::new(),
            observers: Observers::default(),
            stats: Stats::default(),
            fingerprint: Fingerprint::default(),
            notice_count: 0,
            activity: ActivityCounter::START,
            owner_cache: RefCell::default(),
            audits: AuditSchedule::default(),
        };

        if let Some(topology) = formed {
            world.schedule_start(topology);
        }
        world
    }

    fn schedule_start(&mut self, topology: InitialTopology) {
        if topology.start == StartState::Converged {
            return self.schedule(self.now, WorldEvent::StartConverged(Box::new(topology)));
        }
        for node in topology.members().filter(|&node| topology.is_present(node)) {
            let mut rng = self.seed.stream(RngPurpose::EventLoop, u64::from(node.0), u64::MAX);
            let at = self.now + rng.span(Span::ZERO, topology.start_window);
            self.schedule(at, WorldEvent::Start(node));
        }
    }

    #[must_use]
    pub fn now(&self) -> Time {
        self.now
    }

    /// Returns the wall-clock time, without any clock skew.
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
        let disk = self.disk(node)?;
        if let Some(text) = disk.nodes_conf.as_deref() {
            return Some(text.to_owned());
        }

        // A preformed node has no file until its first save, so generate the text.
        let formed = disk.formed.as_ref()?;
        let setup = &self.machines[node.index()].setup;
        formed.config_text_of(setup.config.version, setup.id?, self.start.millis())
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

    #[must_use]
    #[inline]
    pub fn activity(&self) -> ActivityCounter {
        self.activity
    }

    /// Returns the fingerprint of all events processed so far.
    #[must_use]
    pub fn fingerprint(&self) -> u64 {
        self.fingerprint.value()
    }

    /// Returns the known differences from real servers that any node has reached, oldest first.
    #[must_use]
    pub fn known_differences(&self) -> &[sim_node::KnownDifference] {
        self.outbox.known_differences.as_slice()
    }

    /// Returns the unmodelled features that clients have requested from any node.
    #[must_use]
    pub fn unmodelled(&self) -> &sim_node::UnmodelledRequests {
        &self.outbox.unmodelled
    }

    /// Registers an observer for all subsequent events.
    pub fn observe(&mut self, observer: Box<dyn Observer>) {
        if observer.subscription().links {
            self.stop_parking();
        }
        self.materialise_refusals();
        self.outbox.view_observers += u32::from(observer.subscription().views);
        self.reattach(observer);
    }

    /// Like `clone`, but keeps the record of data for the observers that are then
    /// [reattached](World::reattach).
    pub(crate) fn duplicate(&self) -> World<P>
    where
        World<P>: Clone,
    {
        let mut copy = self.clone();
        copy.observers.ledger.clone_from(&self.observers.ledger);
        copy
    }

    /// Registers the copy of an observer with the copy of its world. The nodes do not repeat the
    /// views that the original has already seen.
    pub fn reattach(&mut self, observer: Box<dyn Observer>) {
        self.observers.add(observer);
        self.outbox.key_log.is_enabled = self.observers.ledger.is_some();
        self.outbox.key_log.wants_writes |= self.observers.subscription.keys;
        self.outbox.log_level = self.observers.subscription.log;
        self.outbox.wants_notices = self.observers.subscription.notices;
        self.outbox.wants_views = self.observers.subscription.views;
        self.outbox.wants_writes = self.observers.subscription.commands;
    }

    /// Starts the [record of data](crate::world::data) without an observer, which would make the
    /// world create all of its links.
    pub fn keep_data_record(&mut self) {
        self.observers.ledger.get_or_insert_default();
        self.outbox.key_log.is_enabled = true;
    }

    /// Asks the observers again for the log level that they want.
    pub fn refresh_log_level(&mut self) {
        self.observers.refresh_log_level();
        self.outbox.log_level = self.observers.subscription.log;
    }

    /// Returns the time of the next event.
    #[must_use]
    #[inline]
    pub(crate) fn next_event(&self) -> Option<Time> {
        let next = self.queue.peek().min(self.ticks.peek()).min(self.refusals.peek());
        (next != EventKey::NEVER).then_some(next.at)
    }

    /// Processes the next event if it is due at or before `limit`. Returns false if no event is
    /// due.
    ///
    /// # Errors
    /// Returns an error if the event budget is exhausted.
    #[inline(always)]
    pub fn step_until(&mut self, limit: Time) -> Result<bool, BudgetSpent> {
        // Cron ticks and refusals have queues of their own, so take the earliest of the heads.
        let next_event = self.queue.peek();
        let next_tick = self.ticks.peek();
        let tick_is_first = next_tick < next_event;
        let next = if tick_is_first { next_tick } else { next_event };
        if self.has_refusals() && self.refusals.peek() < next {
            return self.step_refusal(limit);
        }

        if next.at > limit || next == EventKey::NEVER {
            return Ok(false);
        }
        if self.stats.events >= self.event_budget {
            return Err(BudgetSpent { budget: self.event_budget });
        }

        if tick_is_first {
            if let Some((key, tick)) = self.ticks.pop() {
                debug_assert!(key.id.0 == next.id.0, "the lane cached the wrong first tick");
                self.begin_event(key, tick.cause);
                self.on_tick_due(tick);
            }
        } else if let Some((key, event)) = self.queue.pop() {
            debug_assert!(key.id.0 == next.id.0, "the queue cached the wrong first event");
            self.begin_event(key, event.cause);
            self.dispatch(event.kind);
        }

        if cfg!(debug_assertions) && self.stats.events >= self.audits.due {
            self.audit_next_part();
        }
        Ok(true)
    }

    /// Like `step_until`, but advances the clock to `limit` if no event is due.
    #[inline(never)]
    pub(crate) fn step_or_advance(&mut self, limit: Time) -> Result<bool, BudgetSpent> {
        let had_event = self.step_until(limit)?;
        if !had_event {
            self.advance_clock(limit);
        }
        Ok(had_event)
    }

    /// Advances the clock to `time`. All events up to that time must have run.
    #[inline]
    fn advance_clock(&mut self, time: Time) {
        if time >= self.now {
            self.now = time;
            self.last_run_id = self.last_id;
        }
    }

    /// Processes every event up to `time` and advances the clock to it.
    ///
    /// # Errors
    /// Returns an error if the event budget is exhausted.
    pub fn run_until(&mut self, time: Time) -> Result<(), BudgetSpent> {
        while self.run_until_notification(time)? {}
        Ok(())
    }

    #[inline(always)]
    fn begin_event(&mut self, key: EventKey, cause: EventId) {
        assert!(key.at >= self.now, "virtual time must not go backwards");
        debug_assert!(cause.0 < key.id.0, "a cause must precede its effects");
        self.now = key.at;
        self.current_event = key.id;
        self.last_run_id = key.id;
        self.cause = cause;
        self.stats.events += 1;
        self.fingerprint.mix(key.at.0);
    }

    /// Starts an event for an external action, which has no cause inside the simulation.
    fn begin_external(&mut self, tag: ExternalTag, subject: u32) {
        self.current_event = self.next_event_id();
        self.cause = EventId::EXTERNAL;
        self.fingerprint.mix(self.now.0);
        self.fingerprint.mix_external(tag, subject);
    }

    #[inline]
    fn next_event_id(&mut self) -> EventId {
        self.last_id.0 += 1;
        self.last_id
    }

    /// Schedules a link event caused by the current event.
    #[inline]
    fn schedule_at(&mut self, link: LinkId, at: Time, event: LinkEvent) {
        self.schedule_with_cause(self.current_event, link, at, event);
    }

    /// Schedules a link event with an explicit cause. Kernel activity is attributed to the process
    /// action that started it.
    #[inline]
    fn schedule_with_cause(&mut self, cause: EventId, link: LinkId, at: Time, event: LinkEvent) {
        let connection = self.network.connection_mut(link);
        debug_assert!(!connection.retired, "event for a released connection");
        connection.references += 1;
        self.enqueue(cause, at, WorldEvent::Link(link, event));
    }

    fn schedule(&mut self, at: Time, event: WorldEvent) {
        self.enqueue(self.current_event, at, event);
    }

    #[inline]
    fn enqueue(&mut self, cause: EventId, at: Time, event: WorldEvent) {
        assert!(at >= self.now, "cannot schedule an event in the past");
        let id = self.next_event_id();
        self.queue.push(EventKey { at, id }, ScheduledEvent { cause, kind: event });
    }

    #[inline(always)]
    fn dispatch(&mut self, event: WorldEvent) {
        match event {
            WorldEvent::Link(link, event) => {
                self.dispatch_link_event(link, event);
                self.drop_reference(link);
            }
            WorldEvent::Start(node) => self.start_preformed(node),
            WorldEvent::StartConverged(topology) => self.start_converged(&topology),
            WorldEvent::EndRedials(node) => self.end_refused_redials(node),
            WorldEvent::Reseed(seed) => self.reseed(seed),
            WorldEvent::ClosePorts(node, incarnation) => {
                self.on_close_ports_timer(node, incarnation)
            }
            WorldEvent::Timer(node, incarnation, timer) => {
                self.fire_timer(node, incarnation, timer)
            }
        }
    }

    #[inline(always)]
    fn dispatch_link_event(&mut self, link: LinkId, event: LinkEvent) {
        match event {
            LinkEvent::Syn => self.on_syn(link),
            LinkEvent::SynAck => self.on_syn_ack(link),
            LinkEvent::NoListener => self.syn_without_listener(link),
            LinkEvent::Refused => self.on_refused(link),
            LinkEvent::Retry(attempt) => self.retry(link, attempt),
            LinkEvent::Arrival(message) => self.on_arrival(link, message),
            LinkEvent::Resend(since) => self.resend(link, since),
            LinkEvent::OrphanTimeout => self.on_orphan_timeout(link),
            LinkEvent::Keepalive(unanswered) => self.on_keepalive_timer(link, unanswered),
        }
    }

    #[inline(always)]
    fn drop_reference(&mut self, link: LinkId) {
        self.network.connection_mut(link).references -= 1;
        self.release_if_finished(link);
    }

    /// Sends a record to the observers.
    #[inline]
    fn record(&mut self, payload: RecordPayload<'_>) {
        let record = WorldRecord {
            at: self.now,
            wall: self.wall(),
            event: self.current_event,
            cause: self.cause,
            payload,
        };
        self.observers.record(&record, &self.ids);
    }
}
