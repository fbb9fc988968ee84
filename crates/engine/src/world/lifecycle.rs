//! Process startup and exit.

use std::collections::BTreeSet;

use crate::network::message::Message;
use crate::network::ports::PortService;
use crate::network::{NodeNo, Site};
use crate::world::LinkEvent;
use crate::world::data::DropCause;
use crate::world::disk::{DiskConfig, DurationModel, VirtualDisk};
use crate::world::event::{Incarnation, ProcessTimer, WorldEvent};
use crate::world::fingerprint::EventTag;
use crate::world::machine::{Busy, Machine, ProcessInput, RunningProcess};
use crate::world::setup::NodeSetup;
use crate::world::{Program, RecordPayload, World};
use sim_node::config::Mode;
use sim_node::effect::{Ctx, Exit};
use sim_node::process::{Boot, Death};
use sim_store::id::Endpoint;
use sim_store::rng::{Purpose, Seed};
use sim_store::time::{Span, Time};

/// A tag that gives tick jitter its own random stream, separate from the one used at startup.
const TICKS: u64 = 1 << 32;

/// How long the kernel takes to close each socket of a killed process.
const SOCKET_CLOSE_TIME: Span = Span::micros(3);

impl<P: Program> Machine<P> {
    pub(super) fn new(
        seed: Seed,
        node: u32,
        setup: NodeSetup,
        disk_config: DiskConfig,
    ) -> Machine<P> {
        Machine {
            disk: Box::new(VirtualDisk::new(setup.disk.clone(), disk_config)),
            clock_offset: setup.clock_offset,
            drift: 0,
            drifts_since: Time::ZERO,
            incarnations: 0,
            pid_rng: Box::new(seed.stream(Purpose::Pid, u64::from(node), 0)),
            running: None,
            ports_linger: false,
            setup: Box::new(setup),
        }
    }
}

impl<P: Program> World<P> {
    /// Starts a process on a machine that is not running one, and executes the process's initial
    /// effects.
    pub(super) fn spawn(&mut self, node: NodeNo) {
        self.boot(node);
        self.execute_effects(node);
    }

    /// Creates a process on a machine that is not running one. The process's initial effects are
    /// left in the outbox.
    pub(super) fn boot(&mut self, node: NodeNo) {
        let subject = u64::from(node.0);
        self.close_ports(node);
        for (link, at, since) in self.network.power_on(self.now, node) {
            self.schedule_at(link, at, LinkEvent::Resend(since));
        }
        self.claim_address(node);
        let machine = &mut self.machines[node.index()];
        debug_assert!(machine.running.is_none(), "the machine already has a process");
        let pid = machine.next_pid();
        let incarnation = machine.incarnations;
        machine.incarnations += 1;
        let boot = Boot {
            config: machine.setup.config.clone(),
            ip: machine.setup.ip,
            pid,
            id: machine.setup.id,
            seed: self.seed,
            subject,
            incarnation: u64::from(incarnation),
            disk: machine.disk.files().clone(),
            host: machine.setup.host.clone(),
        };
        let now = machine.clock(self.start, self.now);
        let mut ctx = Ctx { now, ids: &mut self.ids, out: &mut self.out };
        let program = P::start(boot, &mut ctx);
        machine.running = Some(Box::new(RunningProcess {
            program,
            pid,
            incarnation,
            listening: false,
            paused: false,
            busy: Busy::No,
            is_stalled: false,
            deferred: Vec::new(),
            inbox: Default::default(),
            before_sleep_pending: false,
            tick_overdue: false,
            loop_rng: self.seed.stream(Purpose::Loop, subject | TICKS, u64::from(incarnation)),
            call_timeouts: 0,
            load_step_due: false,
            read_timeouts: 0,
        }));
        if self.observers.wants.faults {
            let mode = self.machines[node.index()].setup.config.mode;
            self.record(RecordPayload::Started { node, mode, pid, incarnation });
        }
    }

    /// Schedules a switch to a new seed, so that the run diverges from that time on.
    pub fn reseed_at(&mut self, at: Time, seed: Seed) {
        self.schedule(at, WorldEvent::Reseed(seed));
    }

    pub(super) fn reseed(&mut self, seed: Seed) {
        self.seed = seed;
        for (subject, machine) in (0..).zip(&mut self.machines) {
            let Some(running) = &mut machine.running else { continue };
            let incarnation = u64::from(running.incarnation);
            running.loop_rng = seed.stream(Purpose::Loop, subject | TICKS, incarnation);
            running.program.reseed(&|purpose| seed.stream(purpose, subject, incarnation));
        }
    }

    /// Starts a member of a preformed cluster unless it is already running.
    pub(super) fn start_formed(&mut self, node: NodeNo) {
        self.fingerprint.absorb_event(EventTag::FormedStart, node.0);
        if self.machines[node.index()].running.is_none() {
            self.spawn(node);
        }
    }

    pub(super) fn open_ports(&mut self, node: NodeNo) {
        let Machine { setup, running: Some(running), .. } = &mut self.machines[node.index()] else {
            return;
        };
        running.listening = true;
        let (ip, port) = (setup.ip, setup.config.port);
        if !setup.config.binds(ip) {
            return;
        }
        let ports = self.network.ports_mut();
        ports.listen(self.now, ip, port, node, PortService::Clients);
        if setup.config.mode == Mode::Cluster {
            let bus_port = port.saturating_add(Endpoint::BUS_PORT_OFFSET);
            ports.listen(self.now, ip, bus_port, node, PortService::Bus);
        }
    }

    /// Starts a crash. The process handles no input while it writes its crash report.
    pub(super) fn begin_crash(&mut self, node: NodeNo) {
        if self.observers.wants.faults {
            self.record(RecordPayload::Crashed { node });
        }
        self.make_busy(node, Busy::Crashing);
        self.set_timer(node, self.crash_report, ProcessTimer::Death);
    }

    pub(super) fn end_crash(&mut self, node: NodeNo) {
        self.fingerprint.absorb_event(EventTag::CrashEnd, node.0);
        self.end_process(node, Some(Exit::Crash));
    }

    /// Ends a process, closing its sockets and discarding unread input.
    pub(super) fn end_process(&mut self, node: NodeNo, exit: Option<Exit>) {
        let death = match exit {
            Some(Exit::Shutdown) => Death::Shutdown,
            Some(Exit::Crash | Exit::Fatal) | None => Death::Killed,
        };
        self.reap(node, exit, death);
    }

    /// Removes a process and cleans up after it. `death` determines what survives on disk.
    pub(super) fn reap(&mut self, node: NodeNo, exit: Option<Exit>, death: Death) {
        let at_risk = self.keys_only_on(node);
        let machine = &mut self.machines[node.index()];
        let Some(running) = machine.running.take() else { return };
        if let Some(config) = running.program.config_file() {
            let installed = machine.setup.config.version;
            machine.setup.config.clone_from(config);
            if installed != config.version {
                machine.setup.config.upgrade(installed);
            }
        }
        machine.disk.write_keys(running.program.surviving_keys(death));
        let cause = match death {
            Death::PowerFailure(_) => DropCause::PowerLoss,
            Death::Killed | Death::Shutdown => DropCause::Exit,
        };
        self.record_replaced_copy(node, at_risk, cause);

        let mut unread = BTreeSet::new();
        for pending in running.inbox {
            if let Some(link) = pending.input.link() {
                if let ProcessInput::Message(link, message) = pending.input {
                    if !matches!(message, Message::Close | Message::Reset) {
                        unread.insert(link);
                    }
                    self.lose(link.other(), message);
                }
                self.drop_reference(link);
            }
        }
        let ends = self.network.ends_at(Site::Node(node));
        if death == Death::Killed {
            self.machines[node.index()].ports_linger = true;
            let takes = DurationModel::About(Span(SOCKET_CLOSE_TIME.0 * ends.len() as u64));
            let rng = self.seed.small_stream(Purpose::Loop, u64::from(node.0), self.now.0);
            let at = self.now + takes.sample(rng);
            self.schedule(at, WorldEvent::PortsClose(node, running.incarnation));
        } else {
            self.network.ports_mut().stop_listening(node);
        }
        for link in ends {
            let last = if unread.contains(&link) { Message::Reset } else { Message::Close };
            self.close_with(link, last);
        }
        if self.observers.wants.faults {
            self.record(RecordPayload::Ended { node, pid: running.pid, exit });
        }
        self.review_bulk_change();
    }

    /// Closes the listening sockets of a killed process. The kernel closes these after the
    /// process's other sockets, so a connection that arrives in between is accepted and then reset.
    pub(super) fn close_ports(&mut self, node: NodeNo) {
        if !std::mem::take(&mut self.machines[node.index()].ports_linger) {
            return;
        }
        self.network.ports_mut().stop_listening(node);
        for link in self.network.ends_at(Site::Node(node)) {
            self.close_with(link, Message::Reset);
        }
    }

    pub(super) fn ports_close(&mut self, node: NodeNo, incarnation: Incarnation) {
        self.fingerprint.absorb_event(EventTag::PortsClose, node.0);
        if self.machines[node.index()].incarnations == incarnation + 1 {
            self.close_ports(node);
        }
    }
}
