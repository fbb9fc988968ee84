//! A cluster that is only told of, for tests: its nodes believe what a test says they do.

use crate::invariants::copies::Copies;
use crate::invariants::electorate::Electorate;
use crate::invariants::handled::Handled;
use crate::invariants::situation::Situation;
use crate::invariants::{Invariant, InvariantCheck, Judge, Report, Scene};
use crate::network::NodeNo;
use crate::world::observe::{Observer as _, Record, What};
use crate::world::{Fault, Setup, View, World};
use sim_node::config::{Config, Mode};
use sim_node::effect::Notice;
use sim_node::effect::notice::{Coverage, FailEvidence, Mandate, NodeRole, Order, Settings};
use sim_node::wire::packet::Epoch;
use sim_store::id::{Ids, NodeId, NodeIx};
use sim_store::rng::Seed;
use sim_store::slot::Slot;
use sim_store::time::{EventId, Millis, Span, Time, Wall};

/// Three masters, 0 to 2, with a replica each, 3 to 5. The node timeout is a second.
pub(super) struct Tale {
    judge: Judge,
    ids: Ids,
    now: Time,
    events: u64,
}

const MASTERS: u32 = 3;
const NODES: u32 = 6;

/// The slots of a master.
pub(super) fn share(master: u32) -> (Slot, Slot) {
    let slot = |number: u32| Slot::new(number as u16).unwrap();
    let ends = [0, 5_000, 10_000, 16_384];
    (slot(ends[master as usize]), slot(ends[master as usize + 1] - 1))
}

/// The state of a cluster that is ok, or is not.
pub(super) fn state(ok: bool) -> Notice {
    Notice::State { ok, why: Coverage::Served { reachable: 3, masters: 3 } }
}

/// Slots of a master get another owner, or none.
pub(super) fn moved(master: u32, to: Option<u32>) -> Notice {
    let (first, last) = share(master);
    Notice::Slots { first, last, from: Some(NodeIx(master)), to: to.map(NodeIx) }
}

pub(super) fn config() -> Config {
    Config { port: 7000, node_timeout: Millis(1_000), ..Config::default() }
}

impl Tale {
    /// All nodes believe what is so, and the cluster was left alone for a minute.
    pub(super) fn new() -> Tale {
        let mut ids = Ids::new();
        for node in 0..NODES {
            let id: NodeId = format!("{:040x}", node + 1).parse().unwrap();
            assert_eq!(ids.intern(id), NodeIx(node));
        }
        let world: World = World::new(Setup::cluster(Seed(1), MASTERS as u16, 1, &config()));
        let mut tale = Tale { judge: Judge::new(&world), ids, now: Time::ZERO, events: 0 };
        for node in 0..NODES {
            tale.begin(node);
        }
        tale.pass(Span::secs(2));
        for node in 0..NODES {
            tale.tell(node, state(true));
        }
        tale.pass(Span::secs(60));
        assert_eq!(tale.broken(), []);
        tale
    }

    /// A process begins, and serves as soon as it may.
    pub(super) fn start(&mut self, node: u32) {
        self.begin(node);
        self.pass(Span::secs(2));
        self.tell(node, state(true));
    }

    /// A process begins, and has not loaded anything yet.
    pub(super) fn launch(&mut self, node: u32) {
        let (no, mode) = (NodeNo(node), Mode::Cluster);
        self.happen(What::Started { node: no, mode, pid: 1, incarnation: 0 });
    }

    /// A process begins, and finds on its disk what all nodes knew at first.
    pub(super) fn begin(&mut self, node: u32) {
        self.launch(node);
        let mut told =
            vec![Notice::Myself(NodeIx(node)), Notice::Settings(Settings::from(&config()))];
        for other in 0..NODES {
            let of = NodeIx(other);
            let role = match other {
                0..MASTERS => NodeRole::Master,
                _ => NodeRole::Replica(Some(NodeIx(other - MASTERS))),
            };
            told.extend((node != other).then_some(Notice::Known(of)));
            told.push(Notice::Role { of, role });
            told.push(Notice::ConfigEpoch { of, epoch: Epoch(u64::from(other) + 1) });
        }
        told.push(Notice::CurrentEpoch(Epoch(u64::from(NODES))));
        for master in 0..MASTERS {
            let (first, last) = share(master);
            told.push(Notice::Slots { first, last, from: None, to: Some(NodeIx(master)) });
        }
        told.push(Notice::MasterLink { up: node >= MASTERS });
        told.push(Notice::Serving);
        self.handle(node, told);
    }

    /// A node handles something, and this comes of it.
    pub(super) fn handle(&mut self, node: u32, notices: impl IntoIterator<Item = Notice>) {
        for notice in notices.into_iter().chain([Notice::AllTold]) {
            self.happen(What::Notice { node: NodeNo(node), notice });
        }
    }

    pub(super) fn tell(&mut self, node: u32, notice: Notice) {
        self.handle(node, [notice]);
    }

    /// A node tells something, and more will follow.
    pub(super) fn say(&mut self, node: u32, notice: Notice) {
        self.happen(What::Notice { node: NodeNo(node), notice });
    }

    /// All nodes that answer come to believe something.
    pub(super) fn tell_all(&mut self, notice: Notice) {
        for node in 0..NODES {
            if self.judge.view.node(NodeNo(node)).answers() {
                self.tell(node, notice);
            }
        }
    }

    /// Slots get another owner, or none, for all nodes that answer.
    pub(super) fn deal(&mut self, (first, last): (Slot, Slot), to: Option<u32>) {
        let from = self.judge.view.node(NodeNo(NODES - 1)).slots().owner(first);
        self.tell_all(Notice::Slots { first, last, from, to: to.map(NodeIx) });
    }

    /// An administrator tells a node something, and it does it.
    pub(super) fn order(&mut self, node: u32, order: Order) {
        self.handle(node, [Notice::Ordered(order), Notice::Obeyed(order)]);
    }

    /// A replica takes over from a master, and all nodes know.
    pub(super) fn promote(&mut self, heir: u32, over: u32, by: Mandate) {
        let (of, epoch) = (NodeIx(heir), Epoch(100));
        self.tell(heir, Notice::Promoted { over: NodeIx(over), epoch, by });
        self.tell_all(Notice::Role { of, role: NodeRole::Master });
        self.tell_all(Notice::ConfigEpoch { of, epoch });
        self.deal(share(over), Some(heir));
    }

    /// A process is killed, and all nodes that are left know soon.
    pub(super) fn kill(&mut self, node: u32) {
        self.die(node);
        self.pass(Span::secs(2));
        self.tell_all(Notice::Fail { about: NodeIx(node), by: FailEvidence::Inherited });
    }

    /// A process has another name from now on.
    pub(super) fn rename(&mut self, node: u32) -> NodeIx {
        let id: NodeId = format!("{:040x}", 100 + node).parse().unwrap();
        let name = self.ids.intern(id);
        self.tell(node, Notice::Myself(name));
        name
    }

    /// A process is started again, and learns what another one knows.
    pub(super) fn come_back(&mut self, node: u32, from: u32) {
        self.start(node);
        let its = self.judge.view.node(NodeNo(from)).clone();
        for of in (0..NODES).map(NodeIx) {
            self.tell(node, Notice::Role { of, role: its.role_of(of) });
            self.tell(node, Notice::ConfigEpoch { of, epoch: its.config_epoch_of(of) });
        }
        for run in its.slots().runs() {
            let (first, last, to) = (run.first, run.last, Some(run.owner));
            self.tell(node, Notice::Slots { first, last, from: None, to });
        }
        self.tell_all(Notice::FailCleared(NodeIx(node)));
    }

    /// The cluster is disturbed, and all has to be well again some time later.
    pub(super) fn disturb(&mut self) {
        self.fault(&Fault::Heal);
    }

    /// In which ways an invariant is broken if the cluster is left alone for two minutes.
    pub(super) fn comes_out(mut self, invariant: Invariant) -> Vec<&'static str> {
        self.pass(Span::secs(120));
        self.ways(invariant)
    }

    /// A process is killed.
    pub(super) fn die(&mut self, node: u32) {
        self.happen(What::Ended { node: NodeNo(node), pid: 1, exit: None });
    }

    /// A node syncs its nodes.conf, which takes so long.
    pub(super) fn save(&mut self, node: u32, takes: Span) {
        self.happen(What::Saved { node: NodeNo(node), fsync: true, takes });
    }

    pub(super) fn fault(&mut self, fault: &Fault) {
        self.happen(What::Fault(fault));
    }

    fn happen(&mut self, what: What<'_>) {
        let record = self.note(what);
        self.judge.record(&record, &self.ids);
    }

    fn note<'a>(&mut self, what: What<'a>) -> Record<'a> {
        self.events += 1;
        let (event, wall) = (EventId(self.events), Wall(self.now.0));
        Record { at: self.now, wall, event, cause: EventId::OUTSIDE, what }
    }

    /// Tells one check alone what a node says.
    pub(super) fn show(&mut self, check: &mut dyn InvariantCheck, node: u32, notice: Notice) {
        let record = self.note(What::Notice { node: NodeNo(node), notice });
        let Judge { view, situation, electorate, copies, dealt, .. } = &self.judge;
        let scene = Scene {
            record: &record,
            view,
            ids: &self.ids,
            handled: Handled::default(),
            epoch_before: Epoch(0),
            situation,
            interferes: false,
            electorate,
            copies,
            dealt,
            masters_changed: false,
        };
        check.record(&scene, &mut Report::default());
    }

    /// Time passes in which nothing happens that matters.
    pub(super) fn pass(&mut self, span: Span) {
        self.now += span;
        self.happen(What::Saved { node: NodeNo(0), fsync: false, takes: Span::ZERO });
    }

    /// Time passes, and nothing at all is recorded.
    pub(super) fn sleep(&mut self, span: Span) {
        self.now += span;
    }

    pub(super) fn group(&mut self, nodes: &[u32]) -> sim_store::id::GroupIx {
        let nodes: Vec<NodeIx> = nodes.iter().copied().map(NodeIx).collect();
        self.ids.intern_group(&nodes)
    }

    /// Whose data each node has.
    pub(super) fn copies(&self) -> &Copies {
        &self.judge.copies
    }

    /// The masters that own slots.
    pub(super) fn electorate(&self) -> &Electorate {
        &self.judge.electorate
    }

    /// What is being done to the cluster.
    pub(super) fn situation(&self) -> &Situation {
        &self.judge.situation
    }

    /// What nodes believe.
    pub(super) fn view(&self) -> &View {
        &self.judge.view
    }

    pub(super) fn now(&self) -> Time {
        self.now
    }

    /// What was found.
    pub(super) fn broken(&self) -> Vec<(Invariant, &'static str)> {
        self.judge.report.breaches().map(|breach| (breach.invariant, breach.id())).collect()
    }

    /// In which ways an invariant was broken.
    pub(super) fn ways(&self, invariant: Invariant) -> Vec<&'static str> {
        let all = self.broken().into_iter();
        all.filter(|&(broken, _)| broken == invariant).map(|(_, way)| way).collect()
    }

    /// The longest time in which two masters served the same slots.
    pub(super) fn served_twice(&self) -> Span {
        self.judge.report.served_twice
    }

    /// How often an invariant had something to be held against.
    pub(super) fn count(&self, invariant: Invariant) -> u64 {
        self.judge.report.count(invariant)
    }
}
