//! Restarts the nodes of an `upgrade` or a `configure`, unless the faults do.
//!
//! Both steps only take effect at the next start, so on their own they would look harmless.

use std::collections::BTreeSet;

use crate::whatif::faults::{self, RESTART_SOURCE_NAME};
use sim_analysis::trial;
use sim_engine::NodeNo;
use sim_scenario::condition::Condition;
use sim_scenario::plan::{ExtraStep, Plan, PlannedStep, ScriptBuilder, StepOrigin};
use sim_scenario::step::{ProcessAction, Step, TimedStep};

/// Appends the missing restarts, replicas first. Each waits until the cluster has settled, or for the
/// time limit of a trial, because a resync can loop forever.
pub(super) fn add(script: &mut ScriptBuilder) {
    let plan = &script.plan;
    let changes = pending_changes(plan).into_iter().filter(|change| !change.has_restart);
    let nodes = BTreeSet::from_iter(changes.flat_map(|change| change.unchanged_nodes));
    let mut nodes = Vec::from_iter(nodes);
    nodes.sort_by_key(|&node| plan.masters.iter().any(|master| master.node == node));

    let mut is_settled = faults::steps(plan)
        .all(|planned| changed_nodes(&planned.step).is_some() && planned.after.is_none());
    let wait = TimedStep::from(Step::WaitUntil(Condition::Settled, Some(trial::time_limit(plan))));
    let mut lines = Vec::new();
    for node in nodes {
        if !is_settled {
            lines.extend(wait.line(&plan.roster));
        }
        let restart = TimedStep::from(Step::Process(ProcessAction::Restart, vec![node]));
        lines.extend(restart.line(&plan.roster));
        is_settled = false;
    }

    let first_added = plan.steps.len();
    let steps = lines.iter().map(|text| ExtraStep { source_name: RESTART_SOURCE_NAME, text });
    script.parse(&Vec::from_iter(steps));
    for added in script.plan.steps[first_added..].iter_mut().filter(|it| it.step.is_wait()) {
        added.origin = StepOrigin::AutoWait;
    }
}

/// Returns the number of restarts that [`add`] has appended.
pub(crate) fn added_count(plan: &Plan) -> usize {
    let added = plan.steps.iter().filter(|planned| {
        plan.source.piece(planned.span.start).name == RESTART_SOURCE_NAME
            && matches!(planned.step, Step::Process(..))
    });
    added.count()
}

/// Returns the running nodes on which a change never takes effect, because the faults restart others.
pub(crate) fn unchanged_nodes(plan: &Plan) -> BTreeSet<NodeNo> {
    pending_changes(plan).into_iter().flat_map(|change| change.unchanged_nodes).collect()
}

/// An `upgrade` or a `configure` among the faults.
struct PendingChange {
    /// Whether a later fault starts any of its nodes.
    has_restart: bool,
    /// The nodes that keep running without the change.
    unchanged_nodes: Vec<NodeNo>,
}

fn pending_changes(plan: &Plan) -> Vec<PendingChange> {
    let mut steps = Vec::from_iter(faults::steps(plan));
    let is_added =
        |step: &PlannedStep| plan.source.piece(step.span.start).name == RESTART_SOURCE_NAME;
    steps.sort_by_key(|planned| (is_added(planned), planned.after.unwrap_or_default()));

    let mut down = BTreeSet::from_iter(plan.absent());
    for planned in &steps {
        if let Step::Process(action, nodes) = &planned.step {
            let stops = *action != ProcessAction::Resume && planned.duration.is_none();
            for node in nodes {
                down.remove(node);
            }
            down.extend(nodes.iter().filter(|_| stops && started_nodes(planned).is_empty()));
        }
    }

    let mut changes = Vec::new();
    for (index, planned) in steps.iter().enumerate() {
        let Some(nodes) = changed_nodes(&planned.step) else { continue };
        let started = BTreeSet::from_iter(steps[index..].iter().flat_map(|it| started_nodes(it)));
        let unchanged = nodes.iter().filter(|node| !started.contains(node) && !down.contains(node));
        changes.push(PendingChange {
            has_restart: nodes.iter().any(|node| started.contains(node)),
            unchanged_nodes: unchanged.copied().collect(),
        });
    }
    changes
}

fn changed_nodes(step: &Step) -> Option<&[NodeNo]> {
    match step {
        Step::Upgrade(nodes, _) | Step::Configure(nodes, _) => Some(nodes),
        _ => None,
    }
}

/// Returns the nodes that get a new process from a fault, at once or when it ends.
fn started_nodes(planned: &PlannedStep) -> &[NodeNo] {
    use ProcessAction::{Pause, Reboot, Restart, Resume, Start};

    match &planned.step {
        Step::Process(Start | Restart | Reboot, nodes) => nodes,
        Step::Process(Pause | Resume, _) => &[],
        Step::Process(_, nodes) if planned.duration.is_some() || planned.is_pod_crash => nodes,
        Step::RestartAt(node, _) => std::slice::from_ref(node),
        Step::Pods(pods) => &pods.nodes,
        _ => &[],
    }
}
