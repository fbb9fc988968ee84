//! Process startup and exit.

use std::collections::{BTreeSet, VecDeque};

use crate::network::NodeNo;
use crate::network::message::Message;
use crate::network::ports::PortService;
use crate::world::data::DropCause;
use crate::world::disk::{DiskConfig, DurationModel, VirtualDisk};
use crate::world::event::{Incarnation, ProcessTimer, WorldEvent};
use crate::world::fingerprint::EventTag;
use crate::world::machine::{BusyState, Machine, PendingInput, ProcessInput, RunningProcess};
use crate::world::setup::NodeSetup;
use crate::world::{Program, RecordPayload, World};
use sim_core::{RngPurpose, Seed, Span, Time};
use sim_node::config::{Config, Mode};
use sim_node::{Boot, Ctx, Exit, ExitReason, KeyName, LinkId, Node, Termination};
use sim_store::keys::Keyspace;

/// A tag that gives tick jitter its own random stream, separate from the one used at startup.
const TICK_RNG_TAG: u64 = 1 << 32;

/// How long the kernel takes to close each socket of a killed process.
const SOCKET_CLOSE_TIME: Span = Span::micros(3);

/// The end of a node's most recent process.
#[derive(Debug, Clone)]
pub(super) struct LastExit {
    at: Time,
    /// `None` if the process was killed.
    kind: Option<Exit>,
    reason: Option<ExitReason>,
}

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
            drift_set_at: Time::ZERO,
            incarnations: 0,
            pid_rng: Box::new(seed.stream(RngPurpose::Pid, u64::from(node), 0)),
            running: None,
            has_lingering_ports: false,
            has_parked_peers: false,
            may_have_new_claim: false.into(),
            setup: Box::new(setup),
        }
    }

    /// Keeps the redis.conf of a process that has ended, without undoing a pending upgrade.
    fn keep_config_file(&mut self, config: &Config) {
        let installed = self.setup.config.version;
        self.setup.config.clone_from(config);
        if installed != config.version {
            self.setup.config.upgrade(installed);
        }
    }
}

/// Returns the reason why the end of a process loses those keys in `at_risk` that it does lose.
fn drop_cause(
    program: &impl Program,
    termination: Termination,
    unselected: Option<&Keyspace>,
    at_risk: &[KeyName],
) -> DropCause {
    if let Some(node) = program.as_node()
        && let Some(cause) = node.data_file_switch()
        && let Some(file) = unselected
        && at_risk.iter().all(|name| file.get_in(name.database, name.key()).is_some())
    {
        return cause;
    }
    match termination {
        Termination::PowerFailure(_) => DropCause::PowerLoss,
        Termination::Killed | Termination::Shutdown => DropCause::Exit,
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
        self.prepare_network_for_boot(node);

        let machine = &mut self.machines[node.index()];
        debug_assert!(machine.running.is_none(), "the machine already has a process");
        let pid = machine.next_pid();
        let incarnation = machine.incarnations;
        machine.incarnations += 1;

        // The node's number and its incarnation select the process's random streams.
        let node_index = u64::from(node.0);
        let loop_rng = self.seed.stream(
            RngPurpose::EventLoop,
            node_index | TICK_RNG_TAG,
            u64::from(incarnation),
        );
        let boot = Boot {
            config: machine.setup.config.clone(),
            ip: machine.setup.ip,
            pid,
            id: machine.setup.id,
            seed: self.seed,
            node_index,
            incarnation: u64::from(incarnation),
            disk: machine.disk.files().clone(),
            host: machine.setup.host.clone(),
        };

        let now = machine.clock(self.start, self.now);
        let mut ctx = Ctx { now, ids: &mut self.ids, out: &mut self.outbox };
        let mut program = P::start(boot, &mut ctx);
        if let Some(disk) = self.slow_disks.get(&node) {
            program.set_slow_fsync(disk.sync_latency);
        }
        machine.running = Some(Box::new(RunningProcess::new(program, pid, incarnation, loop_rng)));
        self.activity.touch_all();

        if self.observers.subscription.faults {
            let mode = machine.setup.config.mode;
            self.record(RecordPayload::Started { node, mode, pid, incarnation });
        }
    }

    /// Closes the ports of the previous process, powers the machine on and claims its address.
    fn prepare_network_for_boot(&mut self, node: NodeNo) {
        self.close_ports(node);
        let resends = self.network.power_on(self.now, node);
        self.schedule_resends(resends);
        self.claim_address(node);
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
            running.loop_rng =
                seed.stream(RngPurpose::EventLoop, subject | TICK_RNG_TAG, incarnation);
            running.program.reseed(&|purpose| seed.stream(purpose, subject, incarnation));
        }
    }

    /// Starts a member of a preformed cluster unless it is already running.
    pub(super) fn start_preformed(&mut self, node: NodeNo) {
        self.fingerprint.mix_event(EventTag::PreformedStart, node.0);
        if self.machines[node.index()].running.is_none() {
            self.spawn(node);
        }
    }

    pub(super) fn open_ports(&mut self, node: NodeNo) {
        self.materialise_all();
        let machine = &mut self.machines[node.index()];
        let Some(running) = &mut machine.running else { return };
        running.listening = true;
        self.activity.touch(node);

        let setup = &machine.setup;
        if !setup.config.binds(setup.ip) {
            return;
        }

        let ports = self.network.ports_mut();
        ports.listen(self.now, setup.ip, setup.config.port, node, PortService::Clients);
        if setup.config.mode == Mode::Cluster {
            ports.listen(self.now, setup.ip, setup.bus_port(), node, PortService::Bus);
        }
    }

    /// Starts a crash. The process handles no input while it writes its crash report.
    pub(super) fn begin_crash(&mut self, node: NodeNo) {
        if self.observers.subscription.faults {
            self.record(RecordPayload::Crashed { node });
        }
        self.make_busy(node, BusyState::Crashing);
        self.set_timer(node, self.crash_report, ProcessTimer::CrashExit);
    }

    pub(super) fn end_crash(&mut self, node: NodeNo) {
        self.fingerprint.mix_event(EventTag::CrashEnd, node.0);
        self.end_process(node, Some(Exit::Crash));
    }

    /// Ends a process, closing its sockets and discarding unread input.
    pub(super) fn end_process(&mut self, node: NodeNo, exit: Option<Exit>) {
        let termination = match exit {
            Some(Exit::Shutdown) => Termination::Shutdown,
            Some(Exit::Crash | Exit::Fatal) | None => Termination::Killed,
        };
        self.reap(node, exit, termination);
    }

    /// Returns the time and the kind of a node's latest exit. A killed process has no kind.
    #[must_use]
    pub fn last_exit(&self, node: NodeNo) -> Option<(Time, Option<Exit>)> {
        self.exits.get(&node).map(|exit| (exit.at, exit.kind))
    }

    /// Returns the reason why a node is down, if its process has ended with an error.
    #[must_use]
    pub fn exit_reason(&self, node: NodeNo) -> Option<&ExitReason> {
        let is_down = self.machines[node.index()].running.is_none();
        self.exits.get(&node).filter(|_| is_down)?.reason.as_ref()
    }

    /// Returns the time at which any process has last ended.
    #[must_use]
    pub fn latest_exit_time(&self) -> Option<Time> {
        self.latest_exit_time
    }

    /// Removes a process and cleans up after it. `termination` determines what survives on disk.
    pub(super) fn reap(&mut self, node: NodeNo, exit: Option<Exit>, termination: Termination) {
        self.unpark_peers(node);

        // Find the keys that have no other copy while the process still exists.
        let at_risk = self.keys_only_on(node);
        let machine = &mut self.machines[node.index()];
        let Some(running) = machine.running.take() else { return };
        self.activity.touch_all();
        // A crash point can kill the process just before its own exit.
        let reason = exit.and(running.program.as_node()).and_then(Node::exit_reason);
        self.exits.insert(node, LastExit { at: self.now, kind: exit, reason: reason.clone() });
        self.latest_exit_time = Some(self.now);

        // Keep the files that survive, and record the keys that do not.
        if let Some(config) = running.program.config_file() {
            machine.keep_config_file(config);
        }
        let unselected = running.program.unselected_keys(termination);
        let cause = drop_cause(&running.program, termination, unselected.as_ref(), &at_risk);
        machine.disk.write_keys(running.program.surviving_keys(termination), unselected);
        self.record_replaced_copy(node, at_risk, cause);

        // The kernel closes the sockets, and resets those with unread data.
        let unread = self.discard_inbox(running.inbox);
        let sockets = self.sockets_of(node);
        if termination == Termination::Killed {
            self.close_ports_later(node, running.incarnation, sockets.len());
        } else {
            self.network.ports_mut().stop_listening(node);
        }
        for link in sockets {
            let fin_or_rst = if unread.contains(&link) { Message::Reset } else { Message::Close };
            self.close_with(link, fin_or_rst);
        }

        if self.observers.subscription.faults {
            self.record(RecordPayload::Exited {
                node,
                pid: running.pid,
                exit,
                reason: reason.as_ref(),
            });
        }
        self.recount_memory_if_significant();
    }

    /// Discards the inputs of a process that has ended, and returns the links with unread data.
    fn discard_inbox(&mut self, inbox: VecDeque<PendingInput>) -> BTreeSet<LinkId> {
        let mut unread = BTreeSet::new();
        for pending in inbox {
            let Some(link) = pending.input.link() else { continue };
            if let ProcessInput::Message(_, message) = pending.input {
                if !matches!(message, Message::Close | Message::Reset) {
                    unread.insert(link);
                }
                self.discard_message(link.other(), message);
            }
            self.drop_reference(link);
        }
        unread
    }

    /// Keeps the ports of a killed process open while the kernel closes its other sockets.
    fn close_ports_later(&mut self, node: NodeNo, incarnation: Incarnation, socket_count: usize) {
        self.machines[node.index()].has_lingering_ports = true;

        let typical_delay = Span(SOCKET_CLOSE_TIME.0 * socket_count as u64);
        let rng = self.seed.small_stream(RngPurpose::EventLoop, u64::from(node.0), self.now.0);
        let delay = DurationModel::Jittered(typical_delay).sample(rng);
        self.schedule(self.now + delay, WorldEvent::ClosePorts(node, incarnation));
    }

    /// Closes the listening sockets of a killed process. The kernel closes these after the
    /// process's other sockets, so a connection that arrives in between is accepted and then reset.
    pub(super) fn close_ports(&mut self, node: NodeNo) {
        let machine = &mut self.machines[node.index()];
        if !machine.has_lingering_ports {
            return;
        }
        machine.has_lingering_ports = false;

        self.network.ports_mut().stop_listening(node);
        for link in self.sockets_of(node) {
            self.close_with(link, Message::Reset);
        }
    }

    pub(super) fn on_close_ports_timer(&mut self, node: NodeNo, incarnation: Incarnation) {
        self.fingerprint.mix_event(EventTag::ClosePorts, node.0);
        let has_restarted = self.machines[node.index()].incarnations != incarnation + 1;
        if !has_restarted {
            self.close_ports(node);
        }
    }
}
