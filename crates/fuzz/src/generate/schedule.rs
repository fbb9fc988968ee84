//! Generates the steps of a test case.

use std::num::NonZeroU32;

use crate::generate::concurrent_elections::RivalPicker;
use crate::generate::moves::MoveCommand;
use crate::generate::nodes::CaseNodes;
use crate::generate::{Upgrade, pick};
use crate::kind::FaultKind;
use sim_engine::network::NodeNo;
use sim_engine::network::graph::Delay;
use sim_engine::world::Fault;
use sim_engine::world::interception::Interception;
use sim_engine::world::points::{Armed, DeathKind, Point};
use sim_node::wire::packet::MessageType::{
    self, AuthAck, AuthRequest, Fail, MfStart, Ping, Pong, Update,
};
use sim_scenario::argv;
use sim_scenario::roster::DEFAULT_IP;
use sim_scenario::step::ProcessAction::{self, Kill, Pause, PowerOff, Restart, Segfault, Start};
use sim_scenario::step::{CliRunMode, Pattern, RedisCli, Step, TimedStep};
use sim_store::rng::SmallStream;
use sim_store::rules::majority;
use sim_store::time::Span;

/// The message types that can be dropped or held. PONG is listed twice because it matters most.
const TYPES: [MessageType; 8] = [Ping, Pong, Pong, Fail, AuthRequest, AuthAck, Update, MfStart];

/// The delay between consecutive actions of one fault.
pub(super) const ACTION_GAP: Span = Span::millis(20);

/// How long gossip takes to spread a new node or a role change to the whole cluster.
const GOSSIP_TIME: Span = Span::secs(4);

/// Returns the number of requests that `redis-cli` sends before a reshard opens its first slot: one
/// INFO to the entry node, and two CLUSTER NODES to every node.
pub(crate) fn requests_before_a_move(nodes: u32) -> u32 {
    1 + 2 * nodes
}

/// Collects the steps of a test case.
pub(super) struct ScheduleBuilder<'a> {
    pub(super) nodes: CaseNodes,
    pub(super) timeout: Span,
    pub(super) rng: &'a mut SmallStream,
    pub(super) steps: Vec<TimedStep>,
    /// The start time of the most recent fault.
    now: Span,
    /// The latest end time of the faults scheduled so far.
    pub(super) end: Span,
    /// The shard targeted by the most recent fault.
    pub(super) shard: u32,
    /// The nodes that were killed permanently, and the time at which each was killed.
    dead: Vec<(u32, Span)>,
    dead_max: u32,
    /// Whether the first permanent kill may take a shard's only node or the majority of masters.
    /// This tests failure detection in generated clusters, but would break a user's promises
    /// trivially.
    pub(super) may_lose_core: bool,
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
        rng: &mut SmallStream,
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
            dead_max,
            may_lose_core: false,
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
        let follows = !self.steps.is_empty() && self.rng.below(2) == 0;
        let pause = if follows { Span::secs(1) } else { self.timeout.times(2) };
        self.now = self.now + self.time(Span::millis(1), pause);
        if !follows {
            self.shard = self.rng.below(self.nodes.masters);
        }
        let kind = kinds[pick(self.rng, kinds.len())];
        let lasts = self.duration();
        self.end = self.end.max(self.now + lasts);
        self.step(kind, lasts);
    }

    /// Returns a random duration, truncated to whole milliseconds for readability.
    pub(super) fn time(&mut self, low: Span, high: Span) -> Span {
        Span::millis(self.rng.span(low, high).as_micros() / 1_000)
    }

    /// Returns a roughly log-uniform duration between 1/8 and 4 node timeouts.
    pub(super) fn duration(&mut self) -> Span {
        let longest = Span((self.timeout.0 / 4) << self.rng.below(5));
        self.time(Span(longest.0 / 2), longest).max(Span::millis(1))
    }

    /// Picks a node in the current shard.
    fn member(&mut self) -> u32 {
        let nodes = self.nodes.shard(self.shard);
        let index = pick(self.rng, nodes.len().max(1));
        nodes.get(index).copied().unwrap_or(self.shard)
    }

    /// Picks a node in the current shard, avoiding the original master if possible.
    pub(super) fn replica(&mut self) -> u32 {
        let nodes = self.nodes.shard(self.shard);
        let index = 1 + pick(self.rng, nodes.len().saturating_sub(1).max(1));
        nodes.get(index).copied().unwrap_or(self.shard)
    }

    /// Picks any node except `except`.
    fn other(&mut self, except: u32) -> u32 {
        (except + 1 + self.rng.below(self.nodes.count() - 1)) % self.nodes.count()
    }

    /// Picks a random peer of `node` as the other end of a network fault.
    fn peer(&mut self, node: u32) -> NodeNo {
        let other = self.other(node);
        self.nodes.number(other)
    }

    /// Picks the original master of a different shard.
    pub(super) fn other_master(&mut self) -> u32 {
        (self.shard + 1 + self.rng.below((self.nodes.masters - 1).max(1))) % self.nodes.masters
    }

    /// Picks a random proper subset of the nodes. The subset always contains `with`.
    fn subset(&mut self, with: u32) -> Vec<u32> {
        let all = self.nodes.members();
        let count = all.len();
        let mut subset = all;
        subset.retain(|&node| node == with || self.rng.below(3) == 0);
        if subset.len() == count { vec![with] } else { subset }
    }

    pub(super) fn emit(&mut self, step: impl Into<TimedStep>) {
        self.emit_later(Span::ZERO, step);
    }

    pub(super) fn emit_later(&mut self, later: Span, step: impl Into<TimedStep>) {
        let at = self.now + later;
        self.end = self.end.max(at);
        self.steps.push(TimedStep { after: Some(at), ..step.into() });
    }

    /// Emits a temporary fault that ends after `lasts`.
    pub(super) fn emit_for(&mut self, lasts: Span, fault: impl Into<Step>) {
        self.emit(fault.into().lasting(lasts));
    }

    pub(super) fn process(&self, action: ProcessAction, node: u32) -> Step {
        Step::Process(action, vec![self.nodes.number(node)])
    }

    /// Builds a `redis-cli -p PORT ...` invocation for `node`.
    pub(super) fn command(&self, node: u32, command: Vec<String>) -> RedisCli {
        let address = self.nodes.address(node);
        if address.ip() != DEFAULT_IP {
            return RedisCli::to(address, command);
        }
        RedisCli::new([argv!["-p", address.port()], command].concat(), CliRunMode::Whole)
    }

    fn meet(&self, node: u32, other: u32) -> RedisCli {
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

    fn step(&mut self, kind: FaultKind, lasts: Span) {
        let node = self.member();
        let number = self.nodes.number(node);
        match kind {
            FaultKind::Partition => {
                let subset = self.subset(node);
                self.emit_for(lasts, Fault::Partition(vec![self.nodes.numbers(&subset)]));
            }
            FaultKind::Split => self.split(lasts),
            FaultKind::Isolate => self.emit_for(lasts, Fault::Partition(vec![vec![number]])),
            FaultKind::OneWay => {
                let mut others = self.subset(node);
                others.retain(|&other| other != node);
                if others.is_empty() {
                    others.push(self.other(node));
                }
                let paths = others.iter().map(|&to| (number.into(), self.nodes.number(to).into()));
                self.emit_for(lasts, Fault::Cut(paths.collect()));
            }
            FaultKind::Flap => {
                let subset = self.subset(node);
                let every = Span::millis((lasts.as_micros() / 4_000).max(50));
                let groups = vec![self.nodes.numbers(&subset)];
                self.emit(Step::Pattern(Pattern::Flap { groups, every, lasts }));
            }
            FaultKind::Swizzle => self.swizzle(node, lasts),
            FaultKind::LoseMessage => {
                let (count, kind) = (1 + self.rng.below(3), TYPES[pick(self.rng, TYPES.len())]);
                let to = self.peer(node);
                self.emit(Fault::Trap((number, to, kind.into()), Interception::Lose(count)));
            }
            FaultKind::HoldMessage => {
                let (kind, to) = (TYPES[pick(self.rng, TYPES.len())], self.peer(node));
                self.emit_for(lasts, Fault::Trap((number, to, kind.into()), Interception::Hold));
            }
            FaultKind::SlowPath => {
                let (to, slow) = (self.peer(node), Span::millis(20 << self.rng.below(5)));
                let delay = Delay { low: slow, high: slow };
                self.emit_for(lasts, Fault::Delay(number.into(), to.into(), delay));
            }
            FaultKind::LossyPath => {
                let (to, percent) = (self.peer(node), 10 + self.rng.below(40) as u16);
                self.emit_for(lasts, Fault::Loss(number.into(), to.into(), 10 * percent));
            }
            FaultKind::Kill => self.emit_for(lasts, self.process(Kill, node)),
            FaultKind::KillForGood => self.kill_permanently(node),
            FaultKind::Segfault => self.emit_for(lasts, self.process(Segfault, node)),
            FaultKind::Power => self.emit_for(lasts, self.process(PowerOff, node)),
            FaultKind::CrashPoint => self.crash_point(node, lasts),
            FaultKind::Pause => self.emit_for(lasts, self.process(Pause, node)),
            FaultKind::SlowDisk => {
                let takes = Span::millis(20 << self.rng.below(6));
                self.emit_for(lasts, Fault::SlowDisk(number, takes));
            }
            FaultKind::LoseDisk | FaultKind::LoseConfig => {
                self.emit_for(lasts + ACTION_GAP + ACTION_GAP, self.process(Kill, node));
                let lose =
                    if kind == FaultKind::LoseDisk { Fault::LoseDisk } else { Fault::LoseConfig };
                self.emit_later(ACTION_GAP, lose(number));
            }
            FaultKind::TearConfig => self.tear_config(node, lasts),
            FaultKind::ReuseAddress => self.reuse_address(node, lasts),
            FaultKind::Clock => {
                let sign = if self.rng.below(2) == 0 { 1 } else { -1 };
                let by = Span::secs(1 << self.rng.below(10));
                self.emit_for(lasts, Fault::ClockJump(number, sign * by.0 as i64));
            }
            FaultKind::Failover => self.election(argv!["cluster", "failover"]),
            FaultKind::Force => self.election(argv!["cluster", "failover", "force"]),
            FaultKind::Takeover => {
                let replica = self.replica();
                self.emit(self.command(replica, argv!["cluster", "failover", "takeover"]));
            }
            FaultKind::BumpEpoch => self.emit(self.command(node, argv!["cluster", "bumpepoch"])),
            FaultKind::Reshard => self.reshard(),
            FaultKind::AbortReshard => self.abort_reshard(),
            FaultKind::SetSlot => self.set_slot(),
            FaultKind::Replicate => {
                let (replica, master) = (self.replica(), self.other_master());
                let replicate = argv!["cluster", "replicate", self.nodes.id_of(master)];
                self.emit(self.command(replica, replicate));
            }
            FaultKind::Forget => self.forget(node),
            FaultKind::Meet => {
                let other = self.other(node);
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

    fn split(&mut self, lasts: Span) {
        let mut groups = vec![Vec::new(); 3];
        for node in self.nodes.members() {
            groups[pick(self.rng, 3)].push(self.nodes.number(node));
        }
        groups.retain(|group| !group.is_empty());
        if groups.len() > 1 {
            self.emit_for(lasts, Fault::Partition(groups));
        }
    }

    fn swizzle(&mut self, node: u32, lasts: Span) {
        let mut subset = self.subset(node);
        if subset.len() < 2 {
            subset.push(self.other(node));
        }
        let every = Span::millis((lasts.as_micros() / 4_000).max(50));
        self.end = self.end.max(self.now + every.times(2 * subset.len() as u64));
        self.emit(Step::Pattern(Pattern::Swizzle { nodes: self.nodes.numbers(&subset), every }));
    }

    fn kill_permanently(&mut self, node: u32) {
        if self.may_die(node) {
            self.dead.push((node, self.now));
            self.emit(self.process(Kill, node));
            // A rolling restart must not bring the node back.
            let (now, restart) = (Some(self.now), self.process(Restart, node));
            self.steps.retain(|timed| timed.after < now || timed.step != restart);
        }
    }

    /// Returns true if the cluster can survive losing `node` permanently. Checking liveness
    /// invariants is pointless if the cluster cannot recover.
    fn may_die(&self, node: u32) -> bool {
        if self.dead.len() >= self.dead_max as usize || self.is_dead(node) {
            return false;
        }
        let shard = self.nodes.shard_of(node);
        if self.may_lose_core && self.dead.is_empty() && self.nodes.is_complete(shard) {
            return true;
        }
        let shard = self.nodes.shard(shard);
        let has_survivor = shard.iter().any(|&other| other != node && !self.is_dead(other));
        // A failover needs votes from a majority of masters.
        let replaced_after = self.timeout.times(3) + Span::secs(2);
        let is_unreplaced = |&&(dead, at): &&(u32, Span)| {
            dead < self.nodes.masters && self.now < at + replaced_after
        };
        let unreplaced = self.dead.iter().filter(is_unreplaced).count() as u32;
        let size = (0..self.nodes.masters).filter_map(|it| self.nodes.slots(it)).count() as u32;
        let voters = size.saturating_sub(unreplaced + 1);
        has_survivor && (node >= self.nodes.masters || voters >= majority(size))
    }

    pub(super) fn is_dead(&self, node: u32) -> bool {
        self.dead.iter().any(|(dead, _)| *dead == node)
    }

    /// Arms a crash point. Most crash points are only reached during a failover, so this also kills
    /// the shard's master. The crash point is disarmed later in case it is never reached.
    fn crash_point(&mut self, node: u32, lasts: Span) {
        let (node, point) = match self.rng.below(7) {
            0 => (self.other_master(), Point::AfterVote),
            1 => (self.other_master(), Point::BeforeSend(Some(AuthAck))),
            2 => (self.other_master(), Point::BeforeSend(Some(Fail))),
            3 => (self.replica(), Point::BeforeSend(Some(AuthRequest))),
            4 => (node, Point::BeforeSave),
            5 => (node, Point::AfterSave),
            _ => (node, Point::BeforeFsync),
        };
        let number = self.nodes.number(node);
        let blow = if self.rng.below(2) == 0 { DeathKind::Kill } else { DeathKind::PowerOff };
        self.emit_for(lasts, Fault::Arm(number, Armed { point, blow }));
        let armed_for = self.timeout.times(4);
        if node != self.shard {
            self.emit_for(armed_for, self.process(Kill, self.shard));
        }
        self.emit_later(armed_for, Fault::Disarm(number));
        self.end = self.end.max(self.now + armed_for + lasts);
    }

    /// Corrupts nodes.conf, which prevents the node from starting. The file is then deleted and the
    /// node rejoins with CLUSTER MEET.
    fn tear_config(&mut self, node: u32, lasts: Span) {
        let (number, other) = (self.nodes.number(node), self.other(node));
        self.emit_for(lasts + ACTION_GAP + ACTION_GAP, self.process(PowerOff, node));
        self.emit_later(ACTION_GAP, Fault::TearConfig(number));
        let noticed = lasts + self.duration();
        self.emit_later(noticed, Fault::LoseConfig(number));
        self.emit_later(noticed + ACTION_GAP, self.process(Start, node));
        self.emit_later(noticed + Span::secs(1), self.meet(node, other));
    }

    /// Restarts another node at the address of `node`. Meanwhile, `node` either moves to the other
    /// node's old address or stays down.
    fn reuse_address(&mut self, node: u32, lasts: Span) {
        let other = self.other(node);
        let is_replaced = self.may_die(node) && self.rng.below(2) == 0;
        let lasts = lasts + ACTION_GAP + ACTION_GAP;
        if is_replaced {
            self.kill_permanently(node);
        } else {
            self.emit_for(lasts, self.process(Kill, node));
        }
        self.emit_for(lasts, self.process(Kill, other));
        self.emit_later(
            ACTION_GAP,
            Fault::Move(self.nodes.number(other), self.nodes.address(node)),
        );
        if !is_replaced {
            self.emit_later(
                ACTION_GAP,
                Fault::Move(self.nodes.number(node), self.nodes.address(other)),
            );
        }
    }

    fn election(&mut self, command: Vec<String>) {
        let replica = self.replica();
        let rival = self.rivals.as_mut().and_then(|rivals| rivals.pick(&self.nodes, self.shard));
        for node in std::iter::once(replica).chain(rival) {
            self.emit(self.command(node, command.clone()));
        }
    }

    fn reshard(&mut self) {
        let slots = [1, 5, 20, 100][pick(self.rng, 4)];
        let to = self.other_master();
        self.emit(self.reshard_from_to(self.shard, to, slots));
        // Allow for a few round trips per slot.
        self.end = self.end.max(self.now + Span::secs(2 + u64::from(slots) / 10));
    }

    pub(super) fn reshard_from_to(&self, from: u32, to: u32, slots: u32) -> RedisCli {
        let mut command = argv!["reshard", self.nodes.address(to)];
        let [from, to] = [from, to].map(|node| self.nodes.id_of(node));
        command.extend(argv!["--cluster-from", from, "--cluster-to", to]);
        command.extend(argv!["--cluster-slots", slots, "--cluster-yes"]);
        RedisCli::cluster_manager(command)
    }

    /// Starts a reshard and kills `redis-cli` after a random number of requests. Half of the time,
    /// `--cluster fix` is run afterwards.
    fn abort_reshard(&mut self) {
        let (to, slots) = (self.other_master(), 1 + self.rng.below(3));
        // Moving a slot takes two SETSLOT requests to open it, one GETKEYSINSLOT, and one SETSLOT
        // NODE per master.
        let moving = slots * (3 + self.nodes.masters);
        let answered =
            requests_before_a_move(self.nodes.members().len() as u32) + self.rng.below(moving);
        let manner = CliRunMode::Aborted(NonZeroU32::MIN.saturating_add(answered));
        self.emit(RedisCli { manner, ..self.reshard_from_to(self.shard, to, slots) });
        if self.rng.below(2) == 0 {
            let later = Span::secs(1) + self.duration();
            self.emit_later(later, RedisCli::cluster_manager(argv!["fix", self.nodes.address(to)]));
            self.end = self.end.max(self.now + later + Span::secs(2));
        }
    }

    /// Sends CLUSTER SETSLOT NODE in the order that the Redis documentation recommends: the target,
    /// the source, then the other masters.
    fn set_slot(&mut self) {
        let (from, to) = (self.shard, self.other_master());
        let slot = self.nodes.slots(from).map_or(0, |(first, _)| first);
        let others = (0..self.nodes.masters).filter(|&other| other != from && other != to);
        for (index, node) in [to, from].into_iter().chain(others).enumerate() {
            let assign = argv!["cluster", "setslot", slot, "node", self.nodes.id_of(to)];
            self.emit_later(ACTION_GAP.times(index as u64), self.command(node, assign));
        }
    }

    /// Kills a node permanently and sends CLUSTER FORGET to all other nodes.
    fn forget(&mut self, node: u32) {
        self.kill_permanently(node);
        let victim = match self.dead.last() {
            Some(&(last, _)) if !self.is_dead(node) => last,
            Some(_) => node,
            None => return,
        };
        for other in self.nodes.members().into_iter().filter(|&other| other != victim) {
            let forget = argv!["cluster", "forget", self.nodes.id_of(victim)];
            self.emit_later(ACTION_GAP, self.command(other, forget));
        }
    }

    /// Resets a replica and adds it back with CLUSTER MEET.
    fn reset(&mut self) {
        let (replica, master) = (self.replica(), self.other_master());
        self.emit(self.command(replica, argv!["cluster", "reset", "hard"]));
        self.emit_later(ACTION_GAP, self.meet(replica, master));
    }
}
