//! Makes faults that are given together happen at the same time.
//!
//! A script waits for a step such as `stop` or `restart` to complete before it starts the next one.
//! A node that restarts in that way is back before its peers go down, which hides the worst effects.

use crate::whatif::faults::FAULT;
use sim_engine::network::NodeNo;
use sim_scenario::plan::{Plan, PlannedStep};
use sim_scenario::step::{Pattern, ProcessAction, Step};
use sim_store::time::Span;

/// The downtime of nodes that move at the same time. It ensures that all of them have exited before
/// the first one announces its new address.
const MOVE_TAKES: Span = Span::secs(1);

/// Turns the user's blocking faults into timers that fire at once. A fault stays as it is if a later
/// one depends on its completion, as `lose disk 7000` depends on `stop 7000`.
pub(super) fn make_simultaneous(plan: &mut Plan) {
    let is_fault = |step: &PlannedStep| plan.source.piece(step.span.start).name == FAULT;
    let faults: Vec<usize> =
        (0..plan.steps.len()).filter(|&at| is_fault(&plan.steps[at])).collect();
    let moves = faults.iter().map(|&at| &plan.steps[at]);
    let moves = moves.filter(|step| matches!(step.step, Step::RestartAt(..)));
    let move_times: Vec<Option<Span>> = moves.map(|step| step.after).collect();
    // The nodes that later undelayed faults act on, or `None` if they may depend on any node.
    let mut needed = Some(Vec::new());
    for &at in faults.iter().rev() {
        let step = &mut plan.steps[at];
        let is_shared = move_times.iter().filter(|&&after| after == step.after).count() > 1;
        if matches!(step.step, Step::RestartAt(..)) && is_shared {
            step.lasts.get_or_insert(MOVE_TAKES);
        }
        if step.after.is_some() {
            continue;
        }
        let Some((needed, nodes)) = needed.as_mut().zip(targets(step)) else {
            needed = None;
            continue;
        };
        if blocks(&step.step) && !nodes.iter().any(|node| needed.contains(node)) {
            step.after = Some(Span::ZERO);
        }
        needed.extend(nodes);
    }
}

/// Returns the nodes that a fault acts on, or `None` for other kinds of steps.
fn targets(step: &PlannedStep) -> Option<Vec<NodeNo>> {
    match &step.step {
        _ if step.has_names || step.at.is_some() => None,
        Step::Process(_, nodes) => Some(nodes.clone()),
        Step::RestartAt(node, _) => Some(vec![*node]),
        Step::Disturb(faults) => Some(faults.iter().flat_map(|fault| fault.nodes()).collect()),
        Step::Pods(pods) => Some(pods.nodes.clone()),
        Step::Pattern(_) => Some(Vec::new()),
        _ => None,
    }
}

fn blocks(step: &Step) -> bool {
    use ProcessAction::{Reboot, Restart, Stop};
    matches!(
        step,
        Step::Process(Stop | Restart | Reboot, _)
            | Step::RestartAt(..)
            | Step::Pattern(
                Pattern::Flap { .. } | Pattern::FlapPaths { .. } | Pattern::Swizzle { .. }
            )
    )
}
