//! Detects the events after which a condition has to be evaluated again.
//!
//! A condition on the whole cluster scans every node, but an event runs only one node, and most
//! events are heartbeats that change nothing. Comparing that node's change counters is enough.

use crate::runner::interpreter::{ClusterView, Truth, WatchedCondition, long_pause};
use crate::runner::simulator::view::WorldView;
use sim_engine::network::NodeNo;
use sim_engine::stage::NEVER;
use sim_engine::world::activity::{Activity, Touched};
use sim_engine::world::{ProcessStatus, World};
use sim_node::clients::command::AdmissionCache;
use sim_node::effect::admission::Admission;
use sim_scenario::condition::{Condition, PeerStatus};
use sim_scenario::plan::Plan;
use sim_store::time::{Span, Time};

/// A stall or a long pause can begin or end without any [`Activity`], so it takes a scan of all nodes to find.
/// A large cluster has too many events to scan after each.
const STALL_SCAN_INTERVAL: Span = Span::millis(1);

pub(crate) struct ChangeDetector<'a> {
    plan: &'a Plan,
    /// The activity at the last poll, or `None` before the first one.
    activity: Option<Activity>,
    nodes: Vec<WatchedNode<'a>>,
    has_uncounted: bool,
    /// Is `None` unless the condition depends on whether slots are served.
    next_stall_scan: Option<Time>,
}

#[derive(Default)]
struct WatchedNode<'a> {
    stamp: Option<Stamp>,
    admission: Option<Admission>,
    admission_cache: AdmissionCache,
    has_long_pause: bool,
    /// The parts of the condition that read state without a change counter, with their last value.
    uncounted: Vec<(&'a Condition, Truth)>,
}

/// Changes whenever a node's status, node table or slot map does.
#[derive(PartialEq, Eq)]
struct Stamp {
    is_up: bool,
    is_starting: bool,
    is_loading: bool,
    is_stalled: bool,
    state_ok: Option<bool>,
    /// The sum of the change counters of the node table and the slot map.
    changes: u64,
}

impl Stamp {
    fn of(world: &World, node: NodeNo) -> Stamp {
        let bus = world.node(node).and_then(|server| server.cluster());
        Stamp {
            is_up: WorldView(world).is_up(node),
            is_starting: world.status(node) == ProcessStatus::Starting,
            is_loading: WorldView(world).is_loading(node),
            is_stalled: WorldView(world).is_stalled(node),
            state_ok: bus.map(|bus| bus.state_ok),
            changes: bus.map_or(0, |bus| bus.table.revision() + bus.slots.changes()),
        }
    }
}

impl<'a> ChangeDetector<'a> {
    pub(crate) fn new(plan: &'a Plan, condition: &'a Condition) -> ChangeDetector<'a> {
        let mut nodes: Vec<_> = plan.nodes.iter().map(|_| WatchedNode::default()).collect();
        for part in condition.elementary_parts() {
            if let Some(node) = reads_uncounted_state(part) {
                nodes[node.index()].uncounted.push((part, Truth::Unanswered));
            }
        }
        let reads_stalls =
            condition.contains(&|part| matches!(part, Condition::Healthy | Condition::Served));
        ChangeDetector {
            plan,
            activity: None,
            has_uncounted: nodes.iter().any(|node| !node.uncounted.is_empty()),
            nodes,
            next_stall_scan: reads_stalls.then_some(Time::ZERO),
        }
    }

    /// Returns a detector if it notices every change of `condition` in the event that causes it.
    pub(crate) fn exact(plan: &'a Plan, condition: &'a Condition) -> Option<ChangeDetector<'a>> {
        if condition.contains(&|part| {
            matches!(part, Condition::Healthy | Condition::Served | Condition::Output(_))
        }) {
            return None;
        }
        Some(ChangeDetector::new(plan, condition))
    }

    /// Returns true if the condition's value may have changed since the last call.
    pub(crate) fn poll(&mut self, world: &World) -> bool {
        let mut has_changed = self.poll_activity(world);
        if self.next_stall_scan.is_some_and(|due| due <= world.now()) {
            self.next_stall_scan = Some(world.now() + STALL_SCAN_INTERVAL);
            has_changed |= self.poll_stalls(world);
        }
        has_changed
    }

    /// Returns true if the condition may depend on whether a bus link exists.
    pub(crate) fn reads_links(&self) -> bool {
        self.has_uncounted
    }

    /// Returns the time from which `poll` has work to do even without any activity.
    pub(super) fn next_scan(&self) -> Time {
        self.next_stall_scan.unwrap_or(NEVER)
    }

    /// Returns true if a stall or a long pause has begun or ended unnoticed.
    pub(super) fn poll_stalls(&mut self, world: &World) -> bool {
        let mut has_changed = false;
        for node in self.plan.roster.all() {
            let watched = &mut self.nodes[node.index()];
            let has_long_pause = long_pause(&WorldView(world), node).is_some();
            has_changed |= watched.has_long_pause != has_long_pause;
            watched.has_long_pause = has_long_pause;

            let Some(stamp) = &mut watched.stamp else { continue };
            let is_stalled = WorldView(world).is_stalled(node);
            has_changed |= stamp.is_stalled != is_stalled;
            stamp.is_stalled = is_stalled;
        }
        has_changed
    }

    fn poll_activity(&mut self, world: &World) -> bool {
        let activity = world.activity();
        let earlier = self.activity.replace(activity);
        match earlier.map_or(Touched::Everything, |earlier| activity.since(earlier)) {
            Touched::Nothing => false,
            Touched::Node(node) => self.poll_node(world, node),
            Touched::AnyNode => self.poll_all(world),
            Touched::Everything => {
                for watched in &mut self.nodes {
                    watched.admission_cache = AdmissionCache::default();
                }
                self.poll_all(world);
                true
            }
        }
    }

    fn poll_all(&mut self, world: &World) -> bool {
        let mut has_changed = false;
        for node in self.plan.roster.all() {
            has_changed |= self.poll_node(world, node);
        }
        has_changed
    }

    fn poll_node(&mut self, world: &World, node: NodeNo) -> bool {
        let watched = &mut self.nodes[node.index()];
        let stamp = Some(Stamp::of(world, node));
        let mut has_changed = watched.stamp != stamp;
        watched.stamp = stamp;

        if self.next_stall_scan.is_some()
            && let Some(server) = world.node(node)
        {
            let admission = server.current_admission(world.ids(), &mut watched.admission_cache);
            has_changed |= watched.admission != admission;
            watched.admission = admission;
        }

        for (part, last_value) in &mut watched.uncounted {
            let value = WatchedCondition::new(self.plan, part).value(&WorldView(world));
            has_changed |= value != *last_value;
            *last_value = value;
        }
        has_changed
    }
}

/// Returns the node on which an elementary condition reads state that a [`Stamp`] does not cover.
fn reads_uncounted_state(condition: &Condition) -> Option<NodeNo> {
    use PeerStatus::{Connected, Disconnected, ReplicaOf};

    match *condition {
        Condition::Field(node, ..)
        | Condition::Key(node, ..)
        | Condition::Sees(node, _, Connected | Disconnected | ReplicaOf(_)) => Some(node),

        Condition::Sees(..)
        | Condition::Cluster(_)
        | Condition::Healthy
        | Condition::Served
        | Condition::NodesAgree
        | Condition::EpochsDiffer
        | Condition::SlotOwner(..)
        | Condition::RangeOwner(..)
        | Condition::SlotCount(..)
        | Condition::Running(..)
        | Condition::State(..)
        | Condition::Knows(..)
        | Condition::Output(_) => None,

        Condition::Not(_) | Condition::Every(_) | Condition::Each(_) | Condition::All(_) => {
            unreachable!("the condition is elementary")
        }
    }
}
