//! Generates the steps of a test case.

use std::collections::BTreeSet;

use crate::faults::kind::FaultKind;
use crate::generate::concurrent_elections::RivalPicker;
use crate::generate::moves::MoveCommand;
use crate::generate::nodes::CaseNodes;
use crate::generate::{Upgrade, choose, one_in, pick};
use sim_engine::world::Fault;
use sim_scenario::argv;
use sim_scenario::roster::DEFAULT_IP;
use sim_scenario::step::ProcessAction::{self, Kill, Pause, PowerOff, Segfault};
use sim_scenario::step::{CliRunMode, RedisCli, Step, TimedStep};
use sim_store::rng::SmallRngStream;
use sim_store::time::Span;

/// The delay between consecutive actions of one fault.
pub(super) const ACTION_GAP: Span = Span::millis(20);

/// How long gossip takes to spread a new node or a role change to the whole cluster.
const GOSSIP_TIME: Span = Span::secs(4);

/// The permanent kill of a node.
pub(super) struct Death {
    pub(super) node: u32,
    pub(super) at: Span,
}

/// Collects the steps of a test case.
pub(super) struct ScheduleBuilder<'a> {
    pub(super) nodes: CaseNodes,
    pub(super) timeout: Span,
    pub(super) rng: &'a mut SmallRngStream,
    pub(super) steps: Vec<TimedStep>,
    /// The start time of the most recent fault.
    pub(super) now: Span,
    /// The latest end time of the faults scheduled so far.
    pub(super) end: Span,
    /// The shard targeted by the most recent fault.
    pub(super) shard: u32,
    /// The nodes that were killed permanently.
    pub(super) dead: Vec<Death>,
    pub(super) dead_max: u32,
    /// The nodes that were started or reset, and then asked to join the cluster.
    pub(super) joining: BTreeSet<u32>,
    /// Whether the first permanent kill may take a shard's only node or the majority of masters.
    /// This tests failure detection in generated clusters, but would break a user's promises
    /// trivially.
    pub(super) may_lose_core: bool,
    /// Whether the first permanent kill is injected even if the cluster cannot survive it.
    pub(super) must_kill: bool,
    /// The kinds that have been added so far.
    pub(super) added: Vec<FaultKind>,
    /// The end of the current maintenance operation (adding, removing or restarting nodes).
    maintained_until: Span,
    /// The possible upgrades for this cluster.
    pub(super) upgrades: Vec<Upgrade>,
    /// The selected upgrade. A test case has at most one.
    pub(super) upgrade: Option<Upgrade>,
    /// The command for atomic slot migration, or `None` if the version lacks it.
    pub(super) moves: Option<MoveCommand>,
    /// Whether the test case uses atomic slot migration. If so, it cannot also include an upgrade,
    /// since the older version might not support atomic slot migration.
    pub(super) moves_slots: bool,
    /// Whether a node may crash at a chosen state of an atomic slot migration.
    pub(super) has_crash_points: bool,
    pub(super) rivals: Option<RivalPicker>,
}

impl ScheduleBuilder<'_> {
    pub(super) fn new(
        nodes: CaseNodes,
        timeout: Span,
        dead_max: u32,
        upgrades: Vec<Upgrade>,
        rng: &mut SmallRngStream,
    ) -> ScheduleBuilder<'_> {
        ScheduleBuilder {
            shard: rng.below(nodes.masters),
            nodes,
            timeout,
            rng,
            steps: Vec::new(),
            now: Span::ZERO,
            end: Span::ZERO,
            dead: Vec::new(),
            joining: BTreeSet::new(),
            dead_max,
            may_lose_core: false,
            must_kill: false,
            added: Vec::new(),
            maintained_until: Span::ZERO,
            upgrades,
            upgrade: None,
            moves: None,
            moves_slots: false,
            has_crash_points: true,
            rivals: None,
        }
    }

    /// Appends a fault whose kind is picked at random from `kinds`.
    pub(super) fn add(&mut self, kinds: &[FaultKind]) {
        // Half of the faults closely follow the previous one, in the same shard.
        let follows_previous = !self.steps.is_empty() && one_in(self.rng, 2);
        let longest_pause = if follows_previous { Span::secs(1) } else { self.timeout.times(2) };
        self.now = self.now + self.pick_time(Span::millis(1), longest_pause);
        if !follows_previous {
            self.shard = self.rng.below(self.nodes.masters);
        }

        let kind = choose(self.rng, kinds);
        let lasts = self.pick_duration();
        self.extend_by(lasts);
        self.emit_fault(kind, lasts);
        self.added.push(kind);
    }

    /// Returns a random duration, truncated to whole milliseconds for readability.
    pub(super) fn pick_time(&mut self, low: Span, high: Span) -> Span {
        Span::millis(self.rng.span(low, high).as_micros() / 1_000)
    }

    /// Returns a roughly log-uniform duration between 1/8 and 4 node timeouts.
    pub(super) fn pick_duration(&mut self) -> Span {
        let longest = Span((self.timeout.0 / 4) << self.rng.below(5));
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

    /// Emits a temporary fault that ends after `lasts`.
    pub(super) fn emit_for(&mut self, lasts: Span, fault: impl Into<Step>) {
        self.emit(fault.into().with_duration(lasts));
    }

    pub(super) fn process(&self, action: ProcessAction, node: u32) -> Step {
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
        self.now < self.maintained_until
    }

    /// Starts a maintenance operation. The next one cannot start until gossip has propagated the
    /// change.
    pub(super) fn start_maintenance(&mut self, time: Span) {
        self.maintained_until = self.now + time + GOSSIP_TIME;
        self.extend_by(time);
    }

    /// Emits the steps for one fault in the current shard.
    fn emit_fault(&mut self, kind: FaultKind, lasts: Span) {
        let node = self.pick_member();
        let number = self.nodes.number(node);
        match kind {
            // Network faults.
            FaultKind::Partition => self.partition(node, lasts),
            FaultKind::Split => self.split(lasts),
            FaultKind::Isolate => self.emit_for(lasts, Fault::Partition(vec![vec![number]])),
            FaultKind::OneWay => self.cut_one_way(node, lasts),
            FaultKind::Flap => self.flap(node, lasts),
            FaultKind::Swizzle => self.swizzle(node, lasts),
            FaultKind::LoseMessage => self.lose_messages(node),
            FaultKind::HoldMessage => self.hold_message(node, lasts),
            FaultKind::SlowPath => self.slow_path(node, lasts),
            FaultKind::LossyPath => self.lossy_path(node, lasts),

            // Process, disk and clock faults.
            FaultKind::Kill => self.emit_for(lasts, self.process(Kill, node)),
            FaultKind::KillForGood => self.kill_permanently(node),
            FaultKind::Segfault => self.emit_for(lasts, self.process(Segfault, node)),
            FaultKind::Power => self.emit_for(lasts, self.process(PowerOff, node)),
            FaultKind::CrashPoint => self.crash_point(node, lasts),
            FaultKind::Pause => self.emit_for(lasts, self.process(Pause, node)),
            FaultKind::SlowDisk => self.slow_disk(node, lasts),
            FaultKind::LoseDisk => self.damage_while_down(node, lasts, Fault::LoseDisk(number)),
            FaultKind::LoseConfig => self.damage_while_down(node, lasts, Fault::LoseConfig(number)),
            FaultKind::TearConfig => self.tear_config(node, lasts),
            FaultKind::ReuseAddress => self.reuse_address(node, lasts),
            FaultKind::Clock => self.jump_clock(node, lasts),

            // Administrative commands.
            FaultKind::Failover => self.election(argv!["cluster", "failover"]),
            FaultKind::Force => self.election(argv!["cluster", "failover", "force"]),
            FaultKind::Takeover => self.take_over(),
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
            FaultKind::MoveSlots => self.move_slots(lasts),
        }
    }
}
