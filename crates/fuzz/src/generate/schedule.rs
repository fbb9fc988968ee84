//! Generates the steps of a test case.

use std::collections::BTreeSet;

use crate::faults::kind::FaultKind;
use crate::generate::atomic_migrations::MigrationCommand;
use crate::generate::concurrent_elections::ConcurrentReplicaPicker;
use crate::generate::nodes::CaseNodes;
use crate::generate::{Upgrade, choose, one_in, pick};
use sim_core::{SmallRngStream, Span};
use sim_engine::Fault;
use sim_scenario::step::ProcessAction::{Kill, Pause, PowerOff, Segfault};
use sim_scenario::step::{CliRunMode, ProcessAction, RedisCli, Step, TimedStep};
use sim_scenario::{DEFAULT_IP, argv};

/// The delay between consecutive actions of one fault.
pub(super) const ACTION_GAP: Span = Span::millis(20);

/// How long gossip takes to spread a new node or a role change to the whole cluster.
const GOSSIP_TIME: Span = Span::secs(4);

/// The permanent kill of a node.
pub(super) struct PermanentKill {
    pub(super) node: u32,
    pub(super) at: Span,
}

/// The times on which a schedule is based.
#[derive(Clone, Copy)]
pub(super) struct TimeScale {
    /// The faults and the gaps between them are multiples of this.
    pub(super) unit: Span,
    /// The longest node timeout for which the schedule leaves time to react to a permanent fault.
    pub(super) longest_timeout: Span,
}

/// Collects the steps of a test case.
pub(super) struct ScheduleBuilder<'a> {
    pub(super) nodes: CaseNodes,
    pub(super) scale: TimeScale,
    pub(super) rng: &'a mut SmallRngStream,
    pub(super) steps: Vec<TimedStep>,
    /// The start time of the most recent fault.
    pub(super) now: Span,
    /// The latest end time of the faults scheduled so far.
    pub(super) end: Span,
    /// The shard targeted by the most recent fault.
    pub(super) shard: u32,
    /// The nodes that were killed permanently.
    pub(super) permanent_kills: Vec<PermanentKill>,
    pub(super) max_permanent_kills: u32,
    /// The nodes that were started or reset, and then asked to join the cluster.
    pub(super) joining: BTreeSet<u32>,
    /// Whether the first permanent kill may take a shard's only node or the majority of masters.
    /// This tests failure detection in generated clusters, but would break a user's promises
    /// trivially.
    pub(super) allows_fatal_kill: bool,
    /// Whether the first permanent kill is injected even if the cluster cannot survive it.
    pub(super) forces_first_kill: bool,
    /// The kinds that have been added so far.
    pub(super) added_kinds: Vec<FaultKind>,
    /// The end of the current maintenance operation (adding, removing or restarting nodes).
    maintenance_end: Span,
    /// The possible upgrades for this cluster.
    pub(super) upgrades: Vec<Upgrade>,
    /// The selected upgrade. A test case has at most one.
    pub(super) upgrade: Option<Upgrade>,
    /// The command for atomic slot migration, or `None` if the version lacks it.
    pub(super) migration_command: Option<MigrationCommand>,
    /// Whether the test case uses atomic slot migration. If so, it cannot also include an upgrade,
    /// since the older version might not support atomic slot migration.
    pub(super) uses_atomic_migration: bool,
    /// Whether a node may crash at a chosen state of an atomic slot migration.
    pub(super) has_crash_points: bool,
    pub(super) concurrent_replicas: Option<ConcurrentReplicaPicker>,
}

impl ScheduleBuilder<'_> {
    pub(super) fn new(
        nodes: CaseNodes,
        scale: TimeScale,
        max_permanent_kills: u32,
        upgrades: Vec<Upgrade>,
        rng: &mut SmallRngStream,
    ) -> ScheduleBuilder<'_> {
        ScheduleBuilder {
            shard: rng.below(nodes.masters),
            nodes,
            scale,
            rng,
            steps: Vec::new(),
            now: Span::ZERO,
            end: Span::ZERO,
            permanent_kills: Vec::new(),
            joining: BTreeSet::new(),
            max_permanent_kills,
            allows_fatal_kill: false,
            forces_first_kill: false,
            added_kinds: Vec::new(),
            maintenance_end: Span::ZERO,
            upgrades,
            upgrade: None,
            migration_command: None,
            uses_atomic_migration: false,
            has_crash_points: true,
            concurrent_replicas: None,
        }
    }

    /// Appends a fault whose kind is picked at random from `kinds`.
    pub(super) fn add(&mut self, kinds: &[FaultKind]) {
        // Half of the faults closely follow the previous one, in the same shard.
        let follows_previous = !self.steps.is_empty() && one_in(self.rng, 2);
        let longest_pause = if follows_previous { Span::secs(1) } else { self.scale.unit.times(2) };
        self.now = self.now + self.pick_time(Span::millis(1), longest_pause);
        if !follows_previous {
            self.shard = self.rng.below(self.nodes.masters);
        }

        let kind = choose(self.rng, kinds);
        let duration = self.pick_duration();
        self.extend_by(duration);
        self.emit_fault(kind, duration);
        self.added_kinds.push(kind);
    }

    /// Returns a random duration, truncated to whole milliseconds for readability.
    pub(super) fn pick_time(&mut self, low: Span, high: Span) -> Span {
        Span::millis(self.rng.span(low, high).as_micros() / 1_000)
    }

    /// Returns a roughly log-uniform duration between 1/8 and 4 units of the time scale.
    pub(super) fn pick_duration(&mut self) -> Span {
        let longest = Span((self.scale.unit.0 / 4) << self.rng.below(5));
        self.pick_time(Span(longest.0 / 2), longest).max(Span::millis(1))
    }

    /// Picks a node in the current shard.
    fn pick_member(&mut self) -> u32 {
        let nodes = self.nodes.shard(self.shard);
        let index = pick(self.rng, nodes.len().max(1));
        nodes.get(index).copied().unwrap_or(self.shard)
    }

    /// Picks a node in the current shard, avoiding the original master if possible.
    pub(super) fn pick_replica(&mut self) -> u32 {
        let nodes = self.nodes.shard(self.shard);
        let index = 1 + pick(self.rng, nodes.len().saturating_sub(1).max(1));
        nodes.get(index).copied().unwrap_or(self.shard)
    }

    /// Picks any node except `except`.
    pub(super) fn pick_other(&mut self, except: u32) -> u32 {
        (except + 1 + self.rng.below(self.nodes.count() - 1)) % self.nodes.count()
    }

    /// Picks the original master of a different shard.
    pub(super) fn pick_other_master(&mut self) -> u32 {
        (self.shard + 1 + self.rng.below((self.nodes.masters - 1).max(1))) % self.nodes.masters
    }

    pub(super) fn emit(&mut self, step: impl Into<TimedStep>) {
        self.emit_later(Span::ZERO, step);
    }

    pub(super) fn emit_later(&mut self, delay: Span, step: impl Into<TimedStep>) {
        let at = self.now + delay;
        self.end = self.end.max(at);
        self.steps.push(TimedStep { after: Some(at), ..step.into() });
    }

    /// Emits a temporary fault that ends after `duration`.
    pub(super) fn emit_for(&mut self, duration: Span, fault: impl Into<Step>) {
        self.emit(fault.into().with_duration(duration));
    }

    pub(super) fn process_step(&self, action: ProcessAction, node: u32) -> Step {
        Step::Process(action, vec![self.nodes.number(node)])
    }

    /// Builds a `redis-cli -p PORT ...` invocation for `node`.
    pub(super) fn command(&self, node: u32, command: Vec<String>) -> RedisCli {
        let address = self.nodes.address(node);
        if address.ip() != DEFAULT_IP {
            return RedisCli::for_address(address, command);
        }
        RedisCli::new([argv!["-p", address.port()], command].concat(), CliRunMode::Foreground)
    }

    pub(super) fn meet(&self, node: u32, other: u32) -> RedisCli {
        let address = self.nodes.address(other);
        self.command(node, argv!["cluster", "meet", address.ip(), address.port()])
    }

    /// Extends the schedule to at least `time` after the start of the current fault.
    pub(super) fn extend_by(&mut self, time: Span) {
        self.end = self.end.max(self.now + time);
    }

    /// Returns true if a maintenance operation is in progress. Such operations never overlap.
    pub(super) fn in_maintenance(&self) -> bool {
        self.now < self.maintenance_end
    }

    /// Starts a maintenance operation. The next one cannot start until gossip has propagated the
    /// change.
    pub(super) fn start_maintenance(&mut self, time: Span) {
        self.maintenance_end = self.now + time + GOSSIP_TIME;
        self.extend_by(time);
    }

    /// Emits the steps for one fault in the current shard.
    fn emit_fault(&mut self, kind: FaultKind, duration: Span) {
        let node = self.pick_member();
        let number = self.nodes.number(node);
        match kind {
            // Network faults.
            FaultKind::Partition => self.partition(node, duration),
            FaultKind::Split => self.split_three_ways(duration),
            FaultKind::Isolate => self.emit_for(duration, Fault::Partition(vec![vec![number]])),
            FaultKind::OneWay => self.cut_one_way(node, duration),
            FaultKind::Flap => self.flap(node, duration),
            FaultKind::Swizzle => self.staggered_disconnect(node, duration),
            FaultKind::LoseMessage => self.drop_messages(node),
            FaultKind::HoldMessage => self.hold_message(node, duration),
            FaultKind::SlowPath => self.slow_path(node, duration),
            FaultKind::LossyPath => self.lossy_path(node, duration),

            // Process, disk and clock faults.
            FaultKind::Kill => self.emit_for(duration, self.process_step(Kill, node)),
            FaultKind::KillForGood => self.kill_permanently(node),
            FaultKind::Segfault => self.emit_for(duration, self.process_step(Segfault, node)),
            FaultKind::Power => self.emit_for(duration, self.process_step(PowerOff, node)),
            FaultKind::CrashPoint => self.crash_point(node, duration),
            FaultKind::Pause => self.emit_for(duration, self.process_step(Pause, node)),
            FaultKind::SlowDisk => self.slow_disk(node, duration),
            FaultKind::LoseDisk => self.corrupt_while_down(node, duration, Fault::LoseDisk(number)),
            FaultKind::LoseConfig => {
                self.corrupt_while_down(node, duration, Fault::LoseConfig(number))
            }
            FaultKind::TearConfig => self.corrupt_nodes_conf(node, duration),
            FaultKind::ReuseAddress => self.reuse_address(node, duration),
            FaultKind::Clock => self.jump_clock(node, duration),

            // Administrative commands.
            FaultKind::Failover => self.manual_failover(argv!["cluster", "failover"]),
            FaultKind::Force => self.manual_failover(argv!["cluster", "failover", "force"]),
            FaultKind::Takeover => self.takeover(),
            FaultKind::BumpEpoch => self.emit(self.command(node, argv!["cluster", "bumpepoch"])),
            FaultKind::Reshard => self.reshard(),
            FaultKind::AbortReshard => self.abort_reshard(),
            FaultKind::SetSlot => self.set_slot(),
            FaultKind::Replicate => self.replicate(),
            FaultKind::Forget => self.forget(node),
            FaultKind::Meet => {
                let other = self.pick_other(node);
                self.emit(self.meet(node, other));
            }
            FaultKind::Reset => self.reset(),
            FaultKind::AddReplica => self.add_replica(),
            FaultKind::AddMaster => self.add_master(),
            FaultKind::RemoveNode => self.remove_node(),
            FaultKind::RollingRestart => self.rolling_restart(),
            FaultKind::Upgrade => self.upgrade(),
            FaultKind::MoveSlots => self.move_slots(duration),
        }
    }
}
