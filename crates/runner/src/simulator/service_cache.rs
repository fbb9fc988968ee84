//! Keeps the value of `slots are served` or `cluster is healthy` up to date, as single nodes change.
//!
//! A full evaluation reads the slot map of every node, and a failover changes each of them many
//! times. The cache remembers why the condition is true or false, and repeats the evaluation only
//! after a change that this reason depends on. `conditions/health.rs` has the rules themselves.

use std::collections::BTreeSet;

use crate::interpreter::{
    ClusterView, RedirectScope, ServingTopology, Truth, UnservedReason, WatchedCondition,
    is_unserved, long_pause,
};
use crate::simulator::view::WorldView;
use sim_core::{NodeId, Slot, Span};
use sim_engine::NodeNo;
use sim_node::{Admission, PauseReason};
use sim_scenario::condition::{ClusterInfoState, Condition};
use sim_scenario::plan::Plan;

const CLUSTER_IS_OK: &Condition = &Condition::Cluster(ClusterInfoState::Ok);

pub(super) struct ServiceCache<'a> {
    plan: &'a Plan,
    redirects: RedirectScope,
    nodes: Vec<NodeServiceInputs>,
    /// Whether all nodes report `ok`, which only `cluster is healthy` requires.
    state: WatchedCondition<'a>,
    is_state_ok: Option<bool>,
    reason: CachedReason,
    /// The running nodes that know no peers.
    nodes_without_peers: BTreeSet<NodeNo>,
    last_value: Option<bool>,
}

/// Everything that the condition reads about a node, apart from its view of other nodes' slots.
#[derive(Clone, Default, PartialEq)]
struct NodeServiceInputs {
    is_up: bool,
    is_stalled: bool,
    state_ok: Option<bool>,
    admission: Option<Admission>,
    long_pause: Option<PauseReason>,
    holds_command: bool,
    node_timeout: Option<Span>,
    id: Option<NodeId>,
    config_epoch: u64,
    claims: Vec<(Slot, Slot)>,
}

/// The reason for the cached value.
enum CachedReason {
    Unknown,
    /// This slot is not served. Only its claimants, and any migration of it, can change that.
    Outage {
        slot: Slot,
        claimants: Vec<NodeNo>,
    },
    /// A master is cut off, or a former one holds writes. Only a node with slots or a pause can change that.
    Obstructed,
    /// Every slot is served, so the condition holds unless some nodes redirect clients wrongly.
    Routing {
        serving: ServingTopology,
        misrouting: BTreeSet<NodeNo>,
    },
}

impl NodeServiceInputs {
    fn of(view: &WorldView<'_>, node: NodeNo, admission: Option<&Admission>) -> NodeServiceInputs {
        let myself = view.myself(node);
        let long_pause = long_pause(view, node);
        NodeServiceInputs {
            is_up: view.is_up(node),
            is_stalled: view.is_stalled(node),
            state_ok: view.state_ok(node),
            admission: admission.cloned(),
            long_pause,
            holds_command: long_pause.is_some() && view.holds_client_command(node),
            node_timeout: view.node_timeout(node),
            id: myself.map(|myself| myself.id),
            config_epoch: myself.map_or(0, |myself| myself.config_epoch),
            claims: view.own_slots(node),
        }
    }

    fn claims_slot(&self, slot: Slot) -> bool {
        self.claims.iter().any(|&(first, last)| first <= slot && slot <= last)
    }

    fn has_open_slots(&self) -> bool {
        self.admission.as_ref().is_some_and(|admission| !admission.open_slots.is_empty())
    }

    /// Returns true if the node can only matter by its redirects, or as the target of a redirect.
    fn only_affects_redirects(&self) -> bool {
        self.claims.is_empty() && !self.has_open_slots() && self.long_pause.is_none()
    }
}

impl<'a> ServiceCache<'a> {
    /// Returns a cache for an elementary condition, if it is about the service.
    pub(super) fn new(plan: &'a Plan, condition: &Condition) -> Option<ServiceCache<'a>> {
        let redirects = match condition {
            Condition::Served => RedirectScope::ServingMasters,
            Condition::Healthy => RedirectScope::AllNodes,
            _ => return None,
        };
        Some(ServiceCache {
            plan,
            redirects,
            nodes: vec![NodeServiceInputs::default(); plan.nodes.len()],
            state: WatchedCondition::new(plan, CLUSTER_IS_OK),
            is_state_ok: None,
            reason: CachedReason::Unknown,
            nodes_without_peers: BTreeSet::new(),
            last_value: None,
        })
    }

    /// Discards the cached value, after a change to the processes or the network.
    pub(super) fn clear(&mut self) {
        self.is_state_ok = None;
        self.reason = CachedReason::Unknown;
    }

    /// Takes note of a node that may have changed in any way.
    pub(super) fn update_node(
        &mut self,
        view: &WorldView<'_>,
        node: NodeNo,
        admission: Option<&Admission>,
        has_new_slot_map: bool,
    ) {
        let inputs = NodeServiceInputs::of(view, node, admission);
        let has_new_inputs = inputs != self.nodes[node.index()];
        if has_new_inputs {
            let before = std::mem::replace(&mut self.nodes[node.index()], inputs);
            self.is_state_ok = None;
            let is_kept = self.update_reason(view, node, &before);
            if !is_kept {
                self.reason = CachedReason::Unknown;
            }
        }

        if has_new_inputs || has_new_slot_map || self.depends_on_addresses() {
            self.check_redirects(view, node);
        }
        if self.redirects == RedirectScope::AllNodes {
            self.check_removed_nodes(view, node);
        }
    }

    fn depends_on_addresses(&self) -> bool {
        let CachedReason::Routing { serving, .. } = &self.reason else { return false };
        serving.depends_on_addresses(self.redirects)
    }

    fn check_redirects(&mut self, view: &WorldView<'_>, node: NodeNo) {
        let CachedReason::Routing { serving, misrouting } = &mut self.reason else { return };
        if serving.find_bad_redirect(self.plan, view, self.redirects, node).is_some() {
            misrouting.insert(node);
        } else {
            misrouting.remove(&node);
        }
    }

    /// Checks the nodes without peers again, after a change to any node. They count only for as long
    /// as another node knows them.
    fn check_removed_nodes(&mut self, view: &WorldView<'_>, changed: NodeNo) {
        if view.known_nodes(changed) == Some(1) {
            self.nodes_without_peers.insert(changed);
        }
        for node in std::mem::take(&mut self.nodes_without_peers) {
            self.is_state_ok = None;
            self.check_redirects(view, node);
            if view.known_nodes(node) == Some(1) {
                self.nodes_without_peers.insert(node);
            }
        }
    }

    /// Adapts the reason to a node's new offer. Returns false if that takes a full evaluation.
    fn update_reason(
        &mut self,
        view: &WorldView<'_>,
        node: NodeNo,
        before: &NodeServiceInputs,
    ) -> bool {
        let after = &self.nodes[node.index()];
        let is_bystander = before.only_affects_redirects()
            && after.only_affects_redirects()
            && before.id == after.id;
        match &mut self.reason {
            CachedReason::Unknown => false,
            CachedReason::Obstructed => is_bystander,
            CachedReason::Outage { slot, claimants } => {
                let may_be_migrating =
                    claimants.iter().any(|claimant| self.nodes[claimant.index()].has_open_slots());
                if !may_be_migrating && !claimants.contains(&node) && !after.claims_slot(*slot) {
                    return true;
                }
                *claimants = claimants_of(self.plan, &self.nodes, *slot);
                is_unserved(self.plan, view, *slot)
            }
            CachedReason::Routing { serving, .. } => {
                if !is_bystander || after.id.is_some_and(|id| is_redirected_to(self.plan, view, id))
                {
                    return false;
                }
                serving.update_target(view, node);
                true
            }
        }
    }

    /// Returns true if the condition's value differs from that at the previous call.
    pub(super) fn has_value_changed(&mut self, view: &WorldView<'_>) -> bool {
        let value = Some(self.holds(view));
        std::mem::replace(&mut self.last_value, value) != value
    }

    fn holds(&mut self, view: &WorldView<'_>) -> bool {
        if self.redirects == RedirectScope::AllNodes {
            let is_ok = *self.is_state_ok.get_or_insert_with(|| self.state.holds(view));
            if !is_ok {
                return false;
            }
        }
        if matches!(self.reason, CachedReason::Unknown) {
            self.reason = self.find_reason(view);
        }
        matches!(&self.reason, CachedReason::Routing { misrouting, .. } if misrouting.is_empty())
    }

    fn find_reason(&self, view: &WorldView<'_>) -> CachedReason {
        let serving = match ServingTopology::find(self.plan, view) {
            Ok(serving) => serving,
            Err(UnservedReason::Outage(slot, _)) => {
                return CachedReason::Outage {
                    slot,
                    claimants: claimants_of(self.plan, &self.nodes, slot),
                };
            }
            Err(_) => return CachedReason::Obstructed,
        };

        let mut misrouting = BTreeSet::new();
        for node in self.plan.roster.members() {
            if serving.find_bad_redirect(self.plan, view, self.redirects, node).is_some() {
                misrouting.insert(node);
            }
        }
        CachedReason::Routing { serving, misrouting }
    }

    /// Asserts that the value at the last call of `has_value_changed` equals a full evaluation.
    pub(super) fn assert_consistent(&self, view: &WorldView<'_>) {
        let is_healthy = self.redirects == RedirectScope::AllNodes;
        let condition = if is_healthy { Condition::Healthy } else { Condition::Served };
        let value = WatchedCondition::new(self.plan, &condition).value(view);
        assert_eq!(self.last_value, Some(value == Truth::True), "stale {condition:?}");
    }
}

fn claimants_of(plan: &Plan, nodes: &[NodeServiceInputs], slot: Slot) -> Vec<NodeNo> {
    plan.roster.members().filter(|node| nodes[node.index()].claims_slot(slot)).collect()
}

/// Returns true if any node lists a slot under this ID.
fn is_redirected_to(plan: &Plan, view: &WorldView<'_>, id: NodeId) -> bool {
    let mut nodes = plan.roster.members().filter(|&node| view.is_up(node));
    nodes.any(|node| view.find(node, id).is_some_and(|entry| entry.slot_count > 0))
}
