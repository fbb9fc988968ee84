//! What is done in a plan, as lines of its script.

use crate::fuzz::draw::cast::PlanNodes;
use crate::fuzz::draw::moves::MoveCommand;
use crate::fuzz::draw::rivals::Rivals;
use crate::fuzz::draw::{Upgrade, pick};
use crate::fuzz::kind::FaultKind;
use sim_store::rng::SmallStream;
use sim_store::time::Span;

/// The types of messages that can be lost or held, the more often the more they decide.
const TYPES: [&str; 8] =
    ["PING", "PONG", "PONG", "FAIL", "AUTH-REQ", "AUTH-ACK", "UPDATE", "MFSTART"];

/// How long after one thing the next one of the same step is done, where that has to come behind.
pub(super) const SHORTLY: Span = Span::millis(20);

/// How long gossip takes to tell all nodes of a new one, or of another role.
const SPREAD: Span = Span::secs(4);

/// How many requests a reshard sends to a cluster of so many nodes before it opens the first slot: it asks the node
/// that it was given for INFO, and all nodes for their lists, twice.
pub(in crate::fuzz) fn requests_before_a_move(nodes: u32) -> u32 {
    1 + 2 * nodes
}

/// The lines of a plan, as they come about.
pub(super) struct PlanWriter<'a> {
    pub(super) cast: PlanNodes,
    pub(super) timeout: Span,
    pub(super) draws: &'a mut SmallStream,
    lines: Vec<(Span, String)>,
    /// When the last step is done.
    now: Span,
    /// When the last effect of any step is over.
    end: Span,
    /// The shard that the last step was about.
    pub(super) shard: u32,
    /// The nodes that are dead for good, and when they died.
    dead: Vec<(u32, Span)>,
    /// How many may be.
    dead_max: u32,
    /// Until when an administrator adds, removes or restarts nodes.
    maintained_until: Span,
    /// The versions that the nodes can be upgraded from and to.
    pub(super) upgrades: Vec<Upgrade>,
    /// The one that was chosen.
    pub(super) upgrade: Option<Upgrade>,
    /// How slots are moved at once, if the nodes can do that.
    pub(super) moves: Option<MoveCommand>,
    /// Whether they are: then no node may be of an earlier version.
    pub(super) moves_slots: bool,
    /// The replicas that are told to be elected together with another one.
    pub(super) rivals: Option<Rivals>,
}

/// What a plan does.
pub(super) struct WrittenPlan {
    /// The lines, in the order of their times.
    pub(super) lines: Vec<String>,
    /// When the last effect is over.
    pub(super) end: Span,
    /// The nodes, with those that were added.
    pub(super) cast: PlanNodes,
    /// The versions that the nodes are upgraded from and to.
    pub(super) upgrade: Option<Upgrade>,
}

impl PlanWriter<'_> {
    pub(super) fn new(
        cast: PlanNodes,
        timeout: Span,
        dead_max: u32,
        upgrades: Vec<Upgrade>,
        draws: &mut SmallStream,
    ) -> PlanWriter<'_> {
        PlanWriter {
            shard: draws.below(cast.masters),
            cast,
            timeout,
            draws,
            lines: Vec::new(),
            now: Span::ZERO,
            end: Span::ZERO,
            dead: Vec::new(),
            dead_max,
            maintained_until: Span::ZERO,
            upgrades,
            upgrade: None,
            moves: None,
            moves_slots: false,
            rivals: None,
        }
    }

    pub(super) fn finish(mut self) -> WrittenPlan {
        self.lines.sort_by_key(|(after, _)| *after);
        let lines = self.lines.iter().map(|(after, words)| format!("after {after} {words}"));
        WrittenPlan {
            lines: lines.collect(),
            end: self.end,
            cast: self.cast,
            upgrade: self.upgrade,
        }
    }

    /// Does something of one of these kinds.
    pub(super) fn add(&mut self, kinds: &[FaultKind]) {
        let follows = !self.lines.is_empty() && self.draws.below(2) == 0;
        let pause = if follows { Span::secs(1) } else { self.timeout.times(2) };
        self.now = self.now + self.time(Span::millis(1), pause);
        if !follows {
            self.shard = self.draws.below(self.cast.masters);
        }
        let kind = kinds[pick(self.draws, kinds.len())];
        let lasts = self.duration();
        self.end = self.end.max(self.now + lasts);
        self.step(kind, lasts);
    }

    /// A time in whole milliseconds, as people write them.
    pub(super) fn time(&mut self, low: Span, high: Span) -> Span {
        Span::millis(self.draws.span(low, high).as_micros() / 1_000)
    }

    /// From an eighth of the node timeout to four of them, short and long ones as often.
    pub(super) fn duration(&mut self) -> Span {
        let longest = Span((self.timeout.0 / 4) << self.draws.below(5));
        self.time(Span(longest.0 / 2), longest).max(Span::millis(1))
    }

    /// A node of the shard that the step is about.
    fn member(&mut self) -> u32 {
        let nodes = self.cast.shard(self.shard);
        let place = pick(self.draws, nodes.len().max(1));
        nodes.get(place).copied().unwrap_or(self.shard)
    }

    /// One that was a replica when all began, if there is any.
    pub(super) fn replica(&mut self) -> u32 {
        let nodes = self.cast.shard(self.shard);
        let place = 1 + pick(self.draws, nodes.len().saturating_sub(1).max(1));
        nodes.get(place).copied().unwrap_or(self.shard)
    }

    /// A node that is not this one.
    fn other(&mut self, than: u32) -> u32 {
        (than + 1 + self.draws.below(self.cast.count() - 1)) % self.cast.count()
    }

    /// A master of another shard, as all began.
    pub(super) fn other_master(&mut self) -> u32 {
        (self.shard + 1 + self.draws.below((self.cast.masters - 1).max(1))) % self.cast.masters
    }

    fn other_port(&mut self, than: u32) -> u32 {
        let other = self.other(than);
        self.cast.port(other)
    }

    pub(super) fn other_masters_port(&mut self) -> u32 {
        let other = self.other_master();
        self.cast.port(other)
    }

    /// Some nodes, this one among them, but never all.
    fn some(&mut self, with: u32) -> Vec<u32> {
        let all = self.cast.members();
        let count = all.len();
        let mut some = all;
        some.retain(|&node| node == with || self.draws.below(3) == 0);
        if some.len() == count { vec![with] } else { some }
    }

    fn some_names(&mut self, with: u32) -> String {
        let some = self.some(with);
        self.cast.names(&some)
    }

    pub(super) fn say(&mut self, words: String) {
        self.say_later(Span::ZERO, words);
    }

    pub(super) fn say_later(&mut self, later: Span, words: String) {
        let at = self.now + later;
        self.end = self.end.max(at);
        self.lines.push((at, words));
    }

    /// Leaves out what was to be done from now on.
    fn unsay(&mut self, words: &str) {
        let now = self.now;
        self.lines.retain(|(at, said)| *at < now || said != words);
    }

    /// So long from now on something may still be under way.
    pub(super) fn takes(&mut self, time: Span) {
        self.end = self.end.max(self.now + time);
    }

    /// Whether an administrator is adding, removing or restarting nodes. The next such work begins when this is done.
    pub(super) fn is_maintained(&self) -> bool {
        self.now < self.maintained_until
    }

    /// Such work begins, and takes this long. The next one waits until all nodes have heard of what has changed.
    pub(super) fn maintain(&mut self, time: Span) {
        self.maintained_until = self.now + time + SPREAD;
        self.takes(time);
    }

    fn order(&mut self, to: u32, command: &str) {
        self.say(format!("redis-cli -p {} {command}", self.cast.port(to)));
    }

    fn step(&mut self, kind: FaultKind, lasts: Span) {
        let node = self.member();
        let name = self.cast.port(node);
        match kind {
            FaultKind::Partition => {
                let some = self.some_names(node);
                self.say(format!("partition {some} | rest for {lasts}"));
            }
            FaultKind::Split => self.split(lasts),
            FaultKind::Isolate => self.say(format!("partition {name} | rest for {lasts}")),
            FaultKind::OneWay => {
                let mut others = self.some(node);
                others.retain(|&other| other != node);
                if others.is_empty() {
                    others.push(self.other(node));
                }
                self.say(format!("cut {name} -> {} for {lasts}", self.cast.names(&others)));
            }
            FaultKind::Flap => {
                let some = self.some_names(node);
                let every = Span::millis((lasts.as_micros() / 4_000).max(50));
                self.say(format!("flap {some} | rest every {every} for {lasts}"));
            }
            FaultKind::Swizzle => self.swizzle(node, lasts),
            FaultKind::LoseMessage => {
                let (count, kind) = (1 + self.draws.below(3), TYPES[pick(self.draws, TYPES.len())]);
                let to = self.other_port(node);
                self.say(format!("drop {count} {kind} {name} -> {to}"));
            }
            FaultKind::HoldMessage => {
                let (kind, to) = (TYPES[pick(self.draws, TYPES.len())], self.other_port(node));
                self.say(format!("hold {kind} {name} -> {to} for {lasts}"));
            }
            FaultKind::SlowPath => {
                let (to, slow) = (self.other_port(node), Span::millis(20 << self.draws.below(5)));
                self.say(format!("delay {name} -> {to} {slow} for {lasts}"));
            }
            FaultKind::LossyPath => {
                let (to, share) = (self.other_port(node), 10 + self.draws.below(40));
                self.say(format!("drop {share}% {name} -> {to} for {lasts}"));
            }
            FaultKind::Kill => self.say(format!("kill {name} for {lasts}")),
            FaultKind::KillForGood => self.kill_for_good(node),
            FaultKind::Segfault => self.say(format!("segfault {name} for {lasts}")),
            FaultKind::Power => self.say(format!("power-off {name} for {lasts}")),
            FaultKind::CrashPoint => self.crash_point(node, lasts),
            FaultKind::Pause => self.say(format!("pause {name} for {lasts}")),
            FaultKind::SlowDisk => {
                let takes = Span::millis(20 << self.draws.below(6));
                self.say(format!("slow disk {name} {takes} for {lasts}"));
            }
            FaultKind::LoseDisk | FaultKind::LoseConfig => {
                self.say(format!("kill {name} for {}", lasts + SHORTLY + SHORTLY));
                let what = if kind == FaultKind::LoseDisk { "disk" } else { "nodes.conf" };
                self.say_later(SHORTLY, format!("lose {what} {name}"));
            }
            FaultKind::TearConfig => self.tear_config(node, lasts),
            FaultKind::ReuseAddress => self.reuse_address(node, lasts),
            FaultKind::Clock => {
                let sign = if self.draws.below(2) == 0 { '+' } else { '-' };
                let by = Span::secs(1 << self.draws.below(10));
                self.say(format!("clock {name} {sign}{by} for {lasts}"));
            }
            FaultKind::Failover => self.election("cluster failover"),
            FaultKind::Force => self.election("cluster failover force"),
            FaultKind::Takeover => {
                let replica = self.replica();
                self.order(replica, "cluster failover takeover");
            }
            FaultKind::BumpEpoch => self.order(node, "cluster bumpepoch"),
            FaultKind::Reshard => self.reshard(),
            FaultKind::AbortReshard => self.abort_reshard(),
            FaultKind::SetSlot => self.set_slot(),
            FaultKind::Replicate => {
                let (replica, master) = (self.replica(), self.other_masters_port());
                self.order(replica, &format!("cluster replicate {{{master}.id}}"));
            }
            FaultKind::Forget => self.forget(node),
            FaultKind::Meet => {
                let to = self.other_port(node);
                self.order(node, &format!("cluster meet 127.0.0.1 {to}"));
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
        let mut groups = [Vec::new(), Vec::new(), Vec::new()];
        for node in self.cast.members() {
            groups[pick(self.draws, 3)].push(node);
        }
        let groups: Vec<String> = groups
            .iter()
            .filter(|group| !group.is_empty())
            .map(|group| self.cast.names(group))
            .collect();
        if groups.len() > 1 {
            self.say(format!("partition {} for {lasts}", groups.join(" | ")));
        }
    }

    fn swizzle(&mut self, node: u32, lasts: Span) {
        let mut some = self.some(node);
        if some.len() < 2 {
            some.push(self.other(node));
        }
        let every = Span::millis((lasts.as_micros() / 4_000).max(50));
        self.end = self.end.max(self.now + every.times(2 * some.len() as u64));
        self.say(format!("swizzle {} every {every}", self.cast.names(&some)));
    }

    fn kill_for_good(&mut self, node: u32) {
        if self.may_die(node) {
            self.dead.push((node, self.now));
            let name = self.cast.port(node);
            self.say(format!("kill {name}"));
            self.unsay(&format!("restart {name}"));
        }
    }

    /// Whether the cluster can do without one more node: one that dies out keeps no promises.
    fn may_die(&self, node: u32) -> bool {
        if self.dead.len() >= self.dead_max as usize || self.is_dead(node) {
            return false;
        }
        let shard = self.cast.shard(self.cast.shard_of(node));
        if self.dead.is_empty() && shard.len() as u32 > self.cast.replicas {
            return true;
        }
        let has_heir = shard.iter().any(|&other| other != node && !self.is_dead(other));
        // Replicas take over only if most masters can vote.
        let replaced_after = self.timeout.times(3) + Span::secs(2);
        let is_missed = |&&(dead, at): &&(u32, Span)| {
            dead < self.cast.masters && self.now < at + replaced_after
        };
        let missed = self.dead.iter().filter(is_missed).count() as u32;
        has_heir && (node >= self.cast.masters || 2 * (missed + 1) < self.cast.masters)
    }

    pub(super) fn is_dead(&self, node: u32) -> bool {
        self.dead.iter().any(|(dead, _)| *dead == node)
    }

    /// Most points lie in a failover, so the master of the shard dies first. What leads to the others may come soon,
    /// or never.
    fn crash_point(&mut self, node: u32, lasts: Span) {
        let (node, point) = match self.draws.below(7) {
            0 => (self.other_master(), "after vote"),
            1 => (self.other_master(), "before send AUTH-ACK"),
            2 => (self.other_master(), "before send FAIL"),
            3 => (self.replica(), "before send AUTH-REQ"),
            4 => (node, "before save"),
            5 => (node, "after save"),
            _ => (node, "before fsync"),
        };
        let name = self.cast.port(node);
        let verb = if self.draws.below(2) == 0 { "crash" } else { "power-off" };
        self.say(format!("{verb} {name} {point} for {lasts}"));
        let patience = self.timeout.times(4);
        if node != self.shard {
            self.say(format!("kill {} for {patience}", self.cast.port(self.shard)));
        }
        self.say_later(patience, format!("disarm {name}"));
        self.end = self.end.max(self.now + patience + lasts);
    }

    /// The node does not start with what is left, until the file is removed and the node is introduced to the others
    /// again.
    fn tear_config(&mut self, node: u32, lasts: Span) {
        let (name, to) = (self.cast.port(node), self.other_port(node));
        self.say(format!("power-off {name} for {}", lasts + SHORTLY + SHORTLY));
        self.say_later(SHORTLY, format!("tear nodes.conf {name}"));
        let noticed = lasts + self.duration();
        self.say_later(noticed, format!("lose nodes.conf {name}"));
        self.say_later(noticed + SHORTLY, format!("start {name}"));
        let meet = format!("redis-cli -p {name} cluster meet 127.0.0.1 {to}");
        self.say_later(noticed + Span::secs(1), meet);
    }

    /// The node that has lost its address comes up at that of the other one, or never.
    fn reuse_address(&mut self, node: u32, lasts: Span) {
        let other = self.other(node);
        let (old, new) = (self.cast.port(node), self.cast.port(other));
        let is_replaced = self.may_die(node) && self.draws.below(2) == 0;
        let lasts = lasts + SHORTLY + SHORTLY;
        if is_replaced {
            self.kill_for_good(node);
        } else {
            self.say(format!("kill {old} for {lasts}"));
        }
        self.say(format!("kill {new} for {lasts}"));
        self.say_later(SHORTLY, format!("move {new} to 127.0.0.1:{old}"));
        if !is_replaced {
            self.say_later(SHORTLY, format!("move {old} to 127.0.0.1:{new}"));
        }
    }

    fn election(&mut self, command: &str) {
        let replica = self.replica();
        self.order(replica, command);
        if let Some(rival) =
            self.rivals.as_mut().and_then(|rivals| rivals.draw(&self.cast, self.shard))
        {
            self.order(rival, command);
        }
    }

    fn reshard(&mut self) {
        let slots = [1, 5, 20, 100][pick(self.draws, 4)];
        let to = self.other_master();
        let command = self.reshard_to(to, slots);
        self.say(command);
        // Each slot is some questions and answers.
        self.end = self.end.max(self.now + Span::secs(2 + u64::from(slots) / 10));
    }

    fn reshard_to(&self, to: u32, slots: u32) -> String {
        self.reshard_from_to(self.shard, to, slots)
    }

    pub(super) fn reshard_from_to(&self, from: u32, to: u32, slots: u32) -> String {
        let (from, to) = (self.cast.port(from), self.cast.port(to));
        format!(
            "redis-cli --cluster reshard 127.0.0.1:{to} --cluster-from {{{from}.id}} \
             --cluster-to {{{to}.id}} --cluster-slots {slots} --cluster-yes"
        )
    }

    /// It dies at any request that changes something, or between two of them. Some administrators repair what
    /// is left.
    fn abort_reshard(&mut self) {
        let (to, slots) = (self.other_master(), 1 + self.draws.below(3));
        // Two for each slot open it, one asks for keys, and each master is told that it has moved.
        let moving = slots * (3 + self.cast.masters);
        let last =
            requests_before_a_move(self.cast.members().len() as u32) + 1 + self.draws.below(moving);
        let command = self.reshard_to(to, slots);
        self.say(format!("abort after {last}: {command}"));
        if self.draws.below(2) == 0 {
            let later = Span::secs(1) + self.duration();
            let fix = format!("redis-cli --cluster fix 127.0.0.1:{}", self.cast.port(to));
            self.say_later(later, fix);
            self.end = self.end.max(self.now + later + Span::secs(2));
        }
    }

    /// As the manual has it: the new owner first, then the old one, then the others.
    fn set_slot(&mut self) {
        let (from, to) = (self.shard, self.other_master());
        let range = sim_store::slot::deal(self.cast.masters as usize).nth(from as usize);
        let slot = range.map_or(0, |range| *range.start());
        let others = (0..self.cast.masters).filter(|&other| other != from && other != to);
        for (place, node) in [to, from].into_iter().chain(others).enumerate() {
            let command = format!("cluster setslot {slot} node {{{}.id}}", self.cast.port(to));
            let later = Span(SHORTLY.0 * place as u64);
            self.say_later(later, format!("redis-cli -p {} {command}", self.cast.port(node)));
        }
    }

    /// A node that is gone for good is taken out of all tables.
    fn forget(&mut self, node: u32) {
        self.kill_for_good(node);
        let gone = match self.dead.last() {
            Some(&(last, _)) if !self.is_dead(node) => last,
            Some(_) => node,
            None => return,
        };
        for other in self.cast.members().into_iter().filter(|&other| other != gone) {
            let command = format!("cluster forget {{{}.id}}", self.cast.port(gone));
            self.say_later(SHORTLY, format!("redis-cli -p {} {command}", self.cast.port(other)));
        }
    }

    /// A replica begins anew, and is brought back.
    fn reset(&mut self) {
        let (replica, master) = (self.replica(), self.other_master());
        self.order(replica, "cluster reset hard");
        let meet = format!(
            "redis-cli -p {} cluster meet 127.0.0.1 {}",
            self.cast.port(replica),
            self.cast.port(master)
        );
        self.say_later(SHORTLY, meet);
    }
}
