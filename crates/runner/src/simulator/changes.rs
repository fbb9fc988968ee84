//! Detects the events after which a condition has to be evaluated again.
//!
//! A condition on the whole cluster scans every node, but an event runs only one node, and most
//! events are heartbeats that change nothing. Comparing that node's change counters is enough.

use std::collections::BTreeSet;

use crate::interpreter::{ClusterView, Truth, WatchedCondition};
use crate::simulator::service_cache::ServiceCache;
use crate::simulator::view::WorldView;
use sim_core::{Span, Time};
use sim_engine::{ActivityCounter, ChangeScope, NEVER, NodeNo, ProcessStatus, World};
use sim_node::Admission;
use sim_node::clients::command::AdmissionCache;
use sim_scenario::condition::{Condition, PeerStatus};
use sim_scenario::plan::Plan;

/// A stall or a pause can become long, or end, without any [`ActivityCounter`]. The nodes that are blocked or
/// paused are therefore checked at this interval.
const STALL_SCAN_INTERVAL: Span = Span::millis(1);
/// With debug assertions, the service caches of clusters up to this size are audited at every change.
const AUDITED_NODES_MAX: usize = 16;

pub struct ChangeDetector<'a> {
    plan: &'a Plan,
    /// The activity at the last poll, or `None` before the first one.
    activity: Option<ActivityCounter>,
    nodes: Vec<WatchedNode<'a>>,
    has_untracked: bool,
    /// One cache for each part of the condition that depends on whether slots are served.
    services: Vec<ServiceCache<'a>>,
    /// True if the condition has no other parts, so that only the caches report changes.
    is_only_service: bool,
    /// The nodes that were blocked or paused their clients at their last poll.
    stalled_nodes: BTreeSet<NodeNo>,
    /// Is `None` if there are no `services`.
    next_stall_scan: Option<Time>,
}

#[derive(Default)]
struct WatchedNode<'a> {
    revision: Option<NodeRevision>,
    admission: Option<Admission>,
    admission_cache: AdmissionCache,
    is_stalling: bool,
    /// The parts of the condition that read state without a change counter, with their last value.
    untracked_parts: Vec<(&'a Condition, Truth)>,
}

/// Changes whenever a node's status, node table or slot map does.
#[derive(Clone, Copy, PartialEq, Eq)]
struct NodeRevision {
    is_up: bool,
    is_starting: bool,
    is_loading: bool,
    is_stalled: bool,
    state_ok: Option<bool>,
    table_changes: u64,
    slot_changes: u64,
}

impl NodeRevision {
    fn of(world: &World, node: NodeNo) -> NodeRevision {
        let bus = world.node(node).and_then(|server| server.cluster());
        NodeRevision {
            is_up: WorldView(world).is_up(node),
            is_starting: world.status(node) == ProcessStatus::Starting,
            is_loading: WorldView(world).is_loading(node),
            is_stalled: WorldView(world).is_stalled(node),
            state_ok: bus.map(|bus| bus.state_ok),
            table_changes: bus.map_or(0, |bus| bus.table.revision()),
            slot_changes: bus.map_or(0, |bus| bus.slots.revision()),
        }
    }
}

impl<'a> ChangeDetector<'a> {
    pub(crate) fn new(plan: &'a Plan, condition: &'a Condition) -> ChangeDetector<'a> {
        let mut nodes: Vec<_> = plan.nodes.iter().map(|_| WatchedNode::default()).collect();
        let mut services = Vec::new();
        let parts = condition.elementary_parts();
        for &part in &parts {
            if let Some(node) = reads_untracked_state(part) {
                nodes[node.index()].untracked_parts.push((part, Truth::Unknown));
            }
            services.extend(ServiceCache::new(plan, part));
        }

        ChangeDetector {
            plan,
            activity: None,
            has_untracked: nodes.iter().any(|node| !node.untracked_parts.is_empty()),
            nodes,
            is_only_service: services.len() == parts.len(),
            stalled_nodes: BTreeSet::new(),
            next_stall_scan: (!services.is_empty()).then_some(Time::ZERO),
            services,
        }
    }

    /// Returns a detector if it notices every change of `condition` in the event that causes it.
    pub fn new_if_exact(plan: &'a Plan, condition: &'a Condition) -> Option<ChangeDetector<'a>> {
        if condition.contains(&|part| {
            matches!(part, Condition::Healthy | Condition::Served | Condition::Output(_))
        }) {
            return None;
        }
        Some(ChangeDetector::new(plan, condition))
    }

    /// Returns true if the condition's value may have changed since the last call.
    pub fn poll(&mut self, world: &World) -> bool {
        let has_changed = self.poll_activity(world);
        let Some(next_scan) = self.next_stall_scan else { return has_changed };

        let is_scan_due = next_scan <= world.now();
        if is_scan_due {
            self.next_stall_scan = Some(world.now() + STALL_SCAN_INTERVAL);
        }
        let needs_scan = is_scan_due && !self.stalled_nodes.is_empty();
        if !has_changed && !needs_scan {
            return false;
        }

        let has_flipped = self.poll_services(world);
        has_flipped || (has_changed && !self.is_only_service)
    }

    /// Returns true if the condition may depend on whether a bus link exists.
    pub fn reads_links(&self) -> bool {
        self.has_untracked
    }

    /// Returns the time from which `poll` has work to do even without any activity.
    pub(super) fn next_scan(&self) -> Time {
        self.next_stall_scan.unwrap_or(NEVER)
    }

    /// Catches up with stalls and pauses. Returns true if a condition on the service has changed its
    /// value.
    pub(super) fn poll_services(&mut self, world: &World) -> bool {
        for node in Vec::from_iter(self.stalled_nodes.iter().copied()) {
            self.poll_node(world, node);
        }

        let mut has_flipped = false;
        for service in &mut self.services {
            has_flipped |= service.has_value_changed(&WorldView(world));
            if cfg!(debug_assertions) && self.nodes.len() <= AUDITED_NODES_MAX {
                service.assert_consistent(&WorldView(world));
            }
        }
        has_flipped
    }

    fn poll_activity(&mut self, world: &World) -> bool {
        let activity = world.activity();
        let earlier = self.activity.replace(activity);
        match earlier.map_or(ChangeScope::All, |earlier| activity.changes_since(earlier)) {
            ChangeScope::None => false,
            ChangeScope::Node(node) => self.poll_node(world, node),
            ChangeScope::AnyNode => self.poll_all(world),
            ChangeScope::All => {
                // A new process starts its counters again, so the stamps cannot be compared.
                for watched in &mut self.nodes {
                    watched.revision = None;
                    watched.admission_cache = AdmissionCache::default();
                }
                for service in &mut self.services {
                    service.clear();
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
        let revision = NodeRevision::of(world, node);
        let earlier = self.nodes[node.index()].revision.replace(revision);
        let mut has_changed = earlier != Some(revision);
        if !self.services.is_empty() {
            has_changed |= self.poll_service_of(world, node, earlier, revision);
        }

        for (part, last_value) in &mut self.nodes[node.index()].untracked_parts {
            let value = WatchedCondition::new(self.plan, part).value(&WorldView(world));
            has_changed |= value != *last_value;
            *last_value = value;
        }
        has_changed
    }

    /// Passes a node to the service caches if it may have changed. Returns true if its admission has.
    fn poll_service_of(
        &mut self,
        world: &World,
        node: NodeNo,
        earlier: Option<NodeRevision>,
        revision: NodeRevision,
    ) -> bool {
        let watched = &mut self.nodes[node.index()];
        let admission = world
            .node(node)
            .and_then(|server| server.current_admission(world.ids(), &mut watched.admission_cache));
        let has_new_admission = watched.admission != admission;
        watched.admission = admission;

        let is_stalling = self.track_stalling(world, node);
        if has_new_admission || is_stalling || earlier != Some(revision) {
            let has_new_slot_map =
                earlier.is_none_or(|old| old.slot_changes != revision.slot_changes);
            let admission = self.nodes[node.index()].admission.as_ref();
            for service in &mut self.services {
                service.update_node(&WorldView(world), node, admission, has_new_slot_map);
            }
        }
        has_new_admission
    }

    /// Updates a node's membership of `stalled_nodes`, and returns true if it is a member.
    fn track_stalling(&mut self, world: &World, node: NodeNo) -> bool {
        let watched = &mut self.nodes[node.index()];
        let is_stalling = world.status(node) == ProcessStatus::Blocked
            || watched.admission.as_ref().is_some_and(|admission| admission.has_postponed_writes);
        if is_stalling == watched.is_stalling {
            return is_stalling;
        }

        watched.is_stalling = is_stalling;
        if is_stalling {
            self.stalled_nodes.insert(node);
        } else {
            self.stalled_nodes.remove(&node);
        }
        is_stalling
    }
}

/// Returns the node on which an elementary condition reads state that a [`NodeRevision`] does not cover.
fn reads_untracked_state(condition: &Condition) -> Option<NodeNo> {
    use PeerStatus::{Connected, Disconnected, ReplicaOf};

    match *condition {
        Condition::Field(node, ..)
        | Condition::Key(node, ..)
        | Condition::PeerStatus(node, _, Connected | Disconnected | ReplicaOf(_)) => Some(node),

        Condition::PeerStatus(..)
        | Condition::Cluster(_)
        | Condition::Healthy
        | Condition::Served
        | Condition::Settled
        | Condition::NodesAgree
        | Condition::EpochsDiffer
        | Condition::SlotOwner(..)
        | Condition::RangeOwner(..)
        | Condition::SlotCount(..)
        | Condition::Running(..)
        | Condition::State(..)
        | Condition::KnownNodes(..)
        | Condition::Output(_) => None,

        Condition::Not(_) | Condition::EachRunning(_) | Condition::Each(_) | Condition::All(_) => {
            unreachable!("the condition is elementary")
        }
    }
}
