//! A scripted cluster for unit tests, whose nodes emit exactly the notices that a test specifies.

use crate::invariants::{Invariant, InvariantChecker};
use crate::network::NodeNo;
use crate::world::observe::{Observer as _, RecordPayload, WorldRecord};
use crate::world::{Setup, World};
use sim_core::{EventId, GroupIx, Ids, Millis, NodeIx, Seed, Slot, Span, Time, Wall};
use sim_node::config::{Config, Mode};
use sim_node::{ClusterSettings, Coverage, Epoch, NodeRole, Notice};

/// Masters 0 to 2 with replicas 3 to 5, and a node timeout of one second.
pub(super) struct MockCluster {
    checker: InvariantChecker,
    ids: Ids,
    now: Time,
}

fn slot_range(master: u32) -> (Slot, Slot) {
    let ends = [0, 5_000, 10_000, 16_384];
    (Slot::new(ends[master as usize]).unwrap(), Slot::new(ends[master as usize + 1] - 1).unwrap())
}

pub(super) fn state(ok: bool) -> Notice {
    Notice::State { ok, reason: Coverage::Served { reachable: 3, masters: 3 } }
}

/// Returns a notice that reassigns the initial slots of `master`.
pub(super) fn slots_moved_notice(master: u32, to: Option<u32>) -> Notice {
    let (first, last) = slot_range(master);
    Notice::Slots { first, last, from: Some(NodeIx(master)), to: to.map(NodeIx) }
}

fn config() -> Config {
    Config { port: 7000, node_timeout: Millis(1_000), ..Config::default() }
}

impl MockCluster {
    /// Creates a healthy cluster that has been running for a minute.
    pub(super) fn new() -> MockCluster {
        let world: World = World::new(Setup::cluster(Seed(1), 3, 1, &config()));
        let mut mock = MockCluster {
            checker: InvariantChecker::new(&world),
            ids: Ids::new(),
            now: Time::ZERO,
        };
        (0..6).for_each(|node| mock.start(node));
        mock.advance(Span::secs(2));
        (0..6).for_each(|node| mock.emit(node, [state(true)]));
        mock.advance(Span::secs(60));
        mock
    }

    /// Starts a process with the initial configuration of the cluster.
    pub(super) fn start(&mut self, node: u32) {
        let mode = Mode::Cluster;
        self.feed(RecordPayload::Started { node: NodeNo(node), mode, pid: 1, incarnation: 0 });
        let mut notices =
            vec![Notice::OwnId(NodeIx(node)), Notice::Settings(ClusterSettings::from(&config()))];
        for of in (0..6).map(NodeIx) {
            let master = of.0.checked_sub(3).map(NodeIx);
            let role = master.map_or(NodeRole::Master, |it| NodeRole::Replica(Some(it)));
            let epoch = Epoch(u64::from(of.0) + 1);
            notices.extend((node != of.0).then_some(Notice::NodeAdded(of)));
            notices
                .extend([Notice::Role { node: of, role }, Notice::ConfigEpoch { node: of, epoch }]);
        }
        notices.extend((0..3).map(|master| slots_moved_notice(master, Some(master))));
        notices.extend([
            Notice::CurrentEpoch(Epoch(6)),
            Notice::MasterLink { up: node >= 3 },
            Notice::Serving,
        ]);
        self.emit(node, notices);
    }

    pub(super) fn kill(&mut self, node: u32) {
        self.feed(RecordPayload::Exited { node: NodeNo(node), pid: 1, exit: None, reason: None });
    }

    /// Emits one batch of notices.
    pub(super) fn emit(&mut self, node: u32, notices: impl IntoIterator<Item = Notice>) {
        for notice in notices.into_iter().chain([Notice::EndOfBatch]) {
            self.feed(RecordPayload::Notice { node: NodeNo(node), notice });
        }
    }

    /// Writes and syncs a node's nodes.conf.
    pub(super) fn save(&mut self, node: u32, duration: Span) {
        self.feed(RecordPayload::ConfigSaved { node: NodeNo(node), fsync: true, duration });
    }

    pub(super) fn feed(&mut self, payload: RecordPayload<'_>) {
        let (event, cause) = (EventId(1), EventId::EXTERNAL);
        self.checker.record(
            &WorldRecord { at: self.now, wall: Wall(self.now.0), event, cause, payload },
            &self.ids,
        );
    }

    pub(super) fn advance(&mut self, span: Span) {
        self.now += span;
    }

    pub(super) fn group(&mut self, nodes: &[u32]) -> GroupIx {
        self.ids.intern_group(&nodes.iter().copied().map(NodeIx).collect::<Vec<_>>())
    }

    /// Returns the IDs of the safety violations so far.
    pub(super) fn violations(&self) -> Vec<&'static str> {
        self.checker.partial_report().violations().map(|it| it.id()).collect()
    }

    pub(super) fn violations_of(&self, invariant: Invariant) -> Vec<&'static str> {
        let violations = self.checker.partial_report().violations();
        violations.filter(|it| it.violates(invariant)).map(|it| it.id()).collect()
    }
}
