//! The state of the cluster just before the first fault or command.
//!
//! In a converged cluster all nodes agree, so the page stores each node's view of itself plus the
//! few places where another node's view differs.

use std::collections::BTreeMap;

use serde::Serialize;

use crate::page::decisions::PageQuorum;
use crate::page::event::{FailBasis, PageEventKind};
use crate::page::impairments;
use crate::page::keys;
use crate::page::selection::ShownNodes;
use sim_analysis::trace::{Trace, TraceEvent};
use sim_core::{NodeIx, OwnedRun, Owners, Time};
use sim_engine::{NodeNo, NodeView, View};
use sim_node::NodeRole;

#[derive(Serialize)]
pub(super) struct InitialPageState {
    /// Each node's view of itself.
    pub(super) nodes: Vec<InitialNodeState>,
    /// The rest of the initial state, expressed as events: differing views, failure flags, keys,
    /// and slow or lossy paths.
    pub(super) otherwise: Vec<PageEventKind>,
}

#[derive(Serialize)]
pub(super) struct InitialNodeState {
    pub(super) up: bool,
    pub(super) ok: bool,
    /// The node's master, or `None` if it is a master itself.
    pub(super) master: Option<u32>,
    pub(super) epoch: u64,
    /// The owned slots as inclusive ranges.
    pub(super) slots: Vec<(u16, u16)>,
    pub(super) quorum: PageQuorum,
}

impl InitialPageState {
    /// Returns the master in whose column each displayed node is drawn.
    pub(super) fn columns(&self, selected: &ShownNodes) -> BTreeMap<NodeNo, u32> {
        let shown = (0..).map(NodeNo).zip(&self.nodes).filter(|&(node, _)| selected.contains(node));
        shown.map(|(node, state)| (node, state.master.unwrap_or(node.0))).collect()
    }
}

/// Returns the index of the first event to display. Events at exactly `zero` are skipped if they
/// precede the fault or command.
pub(super) fn first_shown_index(trace: &Trace<'_>, zero: Time) -> usize {
    let is_action = |event: &TraceEvent| {
        event.is_external() || event.kind.is_start_or_exit() || event.kind.is_about_task()
    };
    let is_first = |event: &TraceEvent| event.at > zero || event.at == zero && is_action(event);
    trace.events.iter().position(is_first).unwrap_or(trace.events.len())
}

/// Returns the state of the cluster at time `zero`.
pub(super) fn initial_state(
    trace: &Trace<'_>,
    zero: Time,
    selected: &ShownNodes,
) -> InitialPageState {
    let mut view = trace.initial_view().clone();
    let first_shown = first_shown_index(trace, zero);
    for event in &trace.events[..first_shown] {
        event.kind.apply_to(&mut view);
    }
    let nodes: Vec<NodeNo> = trace.plan.roster.all().collect();
    let claimed_slots = claimed_slot_map(&view, &nodes);

    // Record where a node's view differs from its peers' views of themselves.
    let mut differences = Vec::new();
    let shown = nodes.iter().copied().filter(|&node| selected.contains(node));
    for node in shown.clone().filter(|&node| view.node(node).is_running()) {
        for peer in shown.clone().filter(|&peer| peer != node) {
            differences.extend(view_differences(trace, &view, node, peer));
        }
        differences.extend(other_owners(trace, &claimed_slots, &view, node));
    }
    differences.extend(keys::initial_keys(trace, zero, selected));

    // A delay or loss may have been set while the cluster was forming.
    let impairments = trace.events[..first_shown].iter().filter_map(impairments::convert);
    differences
        .extend(impairments.map(|event| event.what).filter(|what| what.is_visible(selected)));

    InitialPageState {
        nodes: nodes.iter().map(|&node| node_state(trace, &view, node)).collect(),
        otherwise: differences,
    }
}

/// Builds a slot map from the slots that each node claims for itself.
fn claimed_slot_map(view: &View, nodes: &[NodeNo]) -> Owners<NodeIx> {
    let mut agreed = Owners::new();
    for run in nodes.iter().flat_map(|&node| own_slots(view.node(node))) {
        agreed.assign(run.first, run.last, Some(run.owner));
    }
    agreed
}

fn own_slots(view: &NodeView) -> impl Iterator<Item = &OwnedRun<NodeIx>> {
    view.slots().runs().iter().filter(|run| Some(run.owner) == view.id())
}

fn node_state(trace: &Trace<'_>, view: &View, node: NodeNo) -> InitialNodeState {
    let node_view = view.node(node);
    InitialNodeState {
        up: node_view.is_responsive(),
        ok: node_view.state_ok(),
        quorum: PageQuorum::of(trace, view, node),
        master: master(trace, node_view.role()),
        epoch: node_view.config_epoch().0,
        slots: own_slots(node_view).map(|run| (run.first.number(), run.last.number())).collect(),
    }
}

/// Returns the node's master if the role is replica.
pub(super) fn master(trace: &Trace<'_>, role: NodeRole) -> Option<u32> {
    match role {
        NodeRole::Replica(Some(master)) => trace.node(master).map(|master| master.0),
        _ => None,
    }
}

/// Returns events that describe how `observer` sees `peer`: its failure flags, its failure reports,
/// and anything that differs from the peer's own view.
fn view_differences(
    trace: &Trace<'_>,
    view: &View,
    observer: NodeNo,
    peer: NodeNo,
) -> Vec<PageEventKind> {
    let node = observer.0;
    let about = peer.0;
    let observer_view = view.node(observer);
    let peer_view = view.node(peer);
    let Some(peer_id) = peer_view.id().filter(|&id| observer_view.knows(id)) else {
        return vec![PageEventKind::Forgotten { node, about }];
    };

    let mut events = Vec::new();
    let role = observer_view.role_of(peer_id);
    if role != peer_view.role() {
        let master = master(trace, role);
        let lacks_master = master.is_none() && matches!(role, NodeRole::Replica(_));
        events.push(PageEventKind::Role { node, about, master, lacks_master, cause: None });
    }
    let epoch = observer_view.config_epoch_of(peer_id);
    if epoch != peer_view.config_epoch() {
        events.push(PageEventKind::Epoch { node, about, epoch: epoch.0 });
    }

    if observer_view.suspects(peer_id) {
        events.push(PageEventKind::Suspect { node, about, silent: None, broken: None });
    }
    if observer_view.marks_failed(peer_id) {
        // The view has only the flag, and not the evidence that led to it.
        events.push(PageEventKind::Fail {
            node,
            about,
            basis: FailBasis::Unknown,
            by: None,
            reporters: Vec::new(),
            needed: 0,
            missed: Vec::new(),
        });
    }
    for reporter in observer_view.reporters(peer_id).filter_map(|id| trace.node(id)) {
        events.push(PageEventKind::Reported { node, about, by: reporter.0 });
    }
    events
}

/// Returns the slots for which this node disagrees with `agreed` about the owner.
fn other_owners(
    trace: &Trace<'_>,
    agreed: &Owners<NodeIx>,
    view: &View,
    node: NodeNo,
) -> impl Iterator<Item = PageEventKind> {
    let mut runs: BTreeMap<Option<NodeIx>, Vec<(u16, u16)>> = BTreeMap::new();
    for run in agreed.changes(view.node(node).slots()) {
        let (_, owner) = run.owner;
        runs.entry(owner).or_default().push((run.first.number(), run.last.number()));
    }
    runs.into_iter().map(move |(owner, runs)| {
        let to = owner.and_then(|owner| trace.node(owner)).map(|owner| owner.0);
        PageEventKind::Slots { node: node.0, runs, from: None, to }
    })
}
