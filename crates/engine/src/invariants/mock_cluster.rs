//! A cluster that is only told of, for tests: its nodes believe what a test says they do.

use crate::invariants::data_lineage::DataLineage;
use crate::invariants::electorate::Electorate;
use crate::invariants::fault_state::FaultState;
use crate::invariants::trigger::NoticeTrigger;
use crate::invariants::{EventContext, Invariant, InvariantCheck, InvariantChecker, Report};
use crate::network::NodeNo;
use crate::world::observe::{Observer as _, Record, RecordPayload};
use crate::world::{Fault, Setup, View, World};
use sim_node::config::{Config, Mode};
use sim_node::effect::Notice;
use sim_node::effect::notice::{
    AdminCommand, Coverage, FailEvidence, NodeRole, PromotionBasis, Settings,
};
use sim_node::wire::packet::Epoch;
use sim_store::id::{Ids, NodeId, NodeIx};
use sim_store::rng::Seed;
use sim_store::slot::Slot;
use sim_store::time::{EventId, Millis, Span, Time, Wall};

/// Three masters, 0 to 2, with a replica each, 3 to 5. The node timeout is a second.
pub(super) struct MockCluster {
    checker: InvariantChecker,
    ids: Ids,
    now: Time,
    events: u64,
}

const MASTERS: u32 = 3;
const NODES: u32 = 6;

/// The slots of a master.
pub(super) fn slot_range(master: u32) -> (Slot, Slot) {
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
    let (first, last) = slot_range(master);
    Notice::Slots { first, last, from: Some(NodeIx(master)), to: to.map(NodeIx) }
}

pub(super) fn config() -> Config {
    Config { port: 7000, node_timeout: Millis(1_000), ..Config::default() }
}

impl MockCluster {
    /// All nodes believe what is so, and the cluster was left alone for a minute.
    pub(super) fn new() -> MockCluster {
        let mut ids = Ids::new();
        for node in 0..NODES {
            let id: NodeId = format!("{:040x}", node + 1).parse().unwrap();
            assert_eq!(ids.intern(id), NodeIx(node));
        }
        let world: World = World::new(Setup::cluster(Seed(1), MASTERS as u16, 1, &config()));
        let mut mock =
            MockCluster { checker: InvariantChecker::new(&world), ids, now: Time::ZERO, events: 0 };
        for node in 0..NODES {
            mock.boot(node);
        }
        mock.advance(Span::secs(2));
        for node in 0..NODES {
            mock.emit(node, state(true));
        }
        mock.advance(Span::secs(60));
        assert_eq!(mock.violations(), []);
        mock
    }

    /// A process begins, and serves as soon as it may.
    pub(super) fn start(&mut self, node: u32) {
        self.boot(node);
        self.advance(Span::secs(2));
        self.emit(node, state(true));
    }

    /// A process begins, and has not loaded anything yet.
    pub(super) fn launch(&mut self, node: u32) {
        let (no, mode) = (NodeNo(node), Mode::Cluster);
        self.feed(RecordPayload::Started { node: no, mode, pid: 1, incarnation: 0 });
    }

    /// A process begins, and finds on its disk what all nodes knew at first.
    pub(super) fn boot(&mut self, node: u32) {
        self.launch(node);
        let mut notices =
            vec![Notice::Myself(NodeIx(node)), Notice::Settings(Settings::from(&config()))];
        for other in 0..NODES {
            let of = NodeIx(other);
            let role = match other {
                0..MASTERS => NodeRole::Master,
                _ => NodeRole::Replica(Some(NodeIx(other - MASTERS))),
            };
            notices.extend((node != other).then_some(Notice::Known(of)));
            notices.push(Notice::Role { of, role });
            notices.push(Notice::ConfigEpoch { of, epoch: Epoch(u64::from(other) + 1) });
        }
        notices.push(Notice::CurrentEpoch(Epoch(u64::from(NODES))));
        for master in 0..MASTERS {
            let (first, last) = slot_range(master);
            notices.push(Notice::Slots { first, last, from: None, to: Some(NodeIx(master)) });
        }
        notices.push(Notice::MasterLink { up: node >= MASTERS });
        notices.push(Notice::Serving);
        self.emit_batch(node, notices);
    }

    /// A node handles something, and this comes of it.
    pub(super) fn emit_batch(&mut self, node: u32, notices: impl IntoIterator<Item = Notice>) {
        for notice in notices.into_iter().chain([Notice::AllTold]) {
            self.feed(RecordPayload::Notice { node: NodeNo(node), notice });
        }
    }

    pub(super) fn emit(&mut self, node: u32, notice: Notice) {
        self.emit_batch(node, [notice]);
    }

    /// A node tells something, and more will follow.
    pub(super) fn emit_partial(&mut self, node: u32, notice: Notice) {
        self.feed(RecordPayload::Notice { node: NodeNo(node), notice });
    }

    /// All nodes that answer come to believe something.
    pub(super) fn emit_all(&mut self, notice: Notice) {
        for node in 0..NODES {
            if self.checker.view.node(NodeNo(node)).is_responsive() {
                self.emit(node, notice);
            }
        }
    }

    /// Slots get another owner, or none, for all nodes that answer.
    pub(super) fn assign_slots(&mut self, (first, last): (Slot, Slot), to: Option<u32>) {
        let from = self.checker.view.node(NodeNo(NODES - 1)).slots().owner(first);
        self.emit_all(Notice::Slots { first, last, from, to: to.map(NodeIx) });
    }

    /// An administrator tells a node something, and it does it.
    pub(super) fn order(&mut self, node: u32, order: AdminCommand) {
        self.emit_batch(node, [Notice::Ordered(order), Notice::Obeyed(order)]);
    }

    /// A replica takes over from a master, and all nodes know.
    pub(super) fn promote(&mut self, successor: u32, over: u32, by: PromotionBasis) {
        let (of, epoch) = (NodeIx(successor), Epoch(100));
        self.emit(successor, Notice::Promoted { over: NodeIx(over), epoch, by });
        self.emit_all(Notice::Role { of, role: NodeRole::Master });
        self.emit_all(Notice::ConfigEpoch { of, epoch });
        self.assign_slots(slot_range(over), Some(successor));
    }

    /// A process is killed, and all nodes that are left know soon.
    pub(super) fn kill(&mut self, node: u32) {
        self.exit_process(node);
        self.advance(Span::secs(2));
        self.emit_all(Notice::Fail { about: NodeIx(node), by: FailEvidence::Inherited });
    }

    /// A process has another name from now on.
    pub(super) fn rename(&mut self, node: u32) -> NodeIx {
        let id: NodeId = format!("{:040x}", 100 + node).parse().unwrap();
        let name = self.ids.intern(id);
        self.emit(node, Notice::Myself(name));
        name
    }

    /// A process is started again, and learns what another one knows.
    pub(super) fn rejoin(&mut self, node: u32, from: u32) {
        self.start(node);
        let node_view = self.checker.view.node(NodeNo(from)).clone();
        for of in (0..NODES).map(NodeIx) {
            self.emit(node, Notice::Role { of, role: node_view.role_of(of) });
            self.emit(node, Notice::ConfigEpoch { of, epoch: node_view.config_epoch_of(of) });
        }
        for run in node_view.slots().runs() {
            let (first, last, to) = (run.first, run.last, Some(run.owner));
            self.emit(node, Notice::Slots { first, last, from: None, to });
        }
        self.emit_all(Notice::FailCleared(NodeIx(node)));
    }

    /// The cluster is disturbed, and all has to be well again some time later.
    pub(super) fn disturb(&mut self) {
        self.fault(&Fault::Heal);
    }

    /// In which ways an invariant is broken if the cluster is left alone for two minutes.
    pub(super) fn final_violations(mut self, invariant: Invariant) -> Vec<&'static str> {
        self.advance(Span::secs(120));
        self.reasons(invariant)
    }

    /// A process is killed.
    pub(super) fn exit_process(&mut self, node: u32) {
        self.feed(RecordPayload::Ended { node: NodeNo(node), pid: 1, exit: None });
    }

    /// A node syncs its nodes.conf, which takes so long.
    pub(super) fn save(&mut self, node: u32, takes: Span) {
        self.feed(RecordPayload::Saved { node: NodeNo(node), fsync: true, takes });
    }

    pub(super) fn fault(&mut self, fault: &Fault) {
        self.feed(RecordPayload::Fault(fault));
    }

    fn feed(&mut self, what: RecordPayload<'_>) {
        let record = self.make_record(what);
        self.checker.record(&record, &self.ids);
    }

    fn make_record<'a>(&mut self, what: RecordPayload<'a>) -> Record<'a> {
        self.events += 1;
        let (event, wall) = (EventId(self.events), Wall(self.now.0));
        Record { at: self.now, wall, event, cause: EventId::OUTSIDE, what }
    }

    /// Tells one check alone what a node says.
    pub(super) fn feed_check(&mut self, check: &mut dyn InvariantCheck, node: u32, notice: Notice) {
        let record = self.make_record(RecordPayload::Notice { node: NodeNo(node), notice });
        let InvariantChecker { view, fault_state, electorate, lineage, slot_commands, .. } =
            &self.checker;
        let ctx = EventContext {
            record: &record,
            view,
            ids: &self.ids,
            trigger: NoticeTrigger::default(),
            epoch_before: Epoch(0),
            fault_state,
            is_disturbance: false,
            electorate,
            lineage,
            slot_commands,
            masters_changed: false,
        };
        check.record(&ctx, &mut Report::default());
    }

    /// Time passes in which nothing happens that matters.
    pub(super) fn advance(&mut self, span: Span) {
        self.now += span;
        self.feed(RecordPayload::Saved { node: NodeNo(0), fsync: false, takes: Span::ZERO });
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
    pub(super) fn lineage(&self) -> &DataLineage {
        &self.checker.lineage
    }

    /// The masters that own slots.
    pub(super) fn electorate(&self) -> &Electorate {
        &self.checker.electorate
    }

    /// What is being done to the cluster.
    pub(super) fn fault_state(&self) -> &FaultState {
        &self.checker.fault_state
    }

    /// What nodes believe.
    pub(super) fn view(&self) -> &View {
        &self.checker.view
    }

    pub(super) fn now(&self) -> Time {
        self.now
    }

    /// What was found.
    pub(super) fn violations(&self) -> Vec<(Invariant, &'static str)> {
        self.checker
            .report
            .violations()
            .map(|violation| (violation.invariant, violation.id()))
            .collect()
    }

    /// In which ways an invariant was broken.
    pub(super) fn reasons(&self, invariant: Invariant) -> Vec<&'static str> {
        let all = self.violations().into_iter();
        all.filter(|&(broken, _)| broken == invariant).map(|(_, reason)| reason).collect()
    }

    /// The longest time in which two masters served the same slots.
    pub(super) fn served_twice(&self) -> Span {
        self.checker.report.served_twice
    }

    /// How often an invariant had something to be held against.
    pub(super) fn count(&self, invariant: Invariant) -> u64 {
        self.checker.report.count(invariant)
    }
}
