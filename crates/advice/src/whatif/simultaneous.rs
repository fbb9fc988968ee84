//! Makes faults that are given together happen at the same time.
//!
//! A script waits for a step such as `stop` or `restart` to complete before it starts the next one.
//! A node that restarts in that way is back before its peers go down, which hides the worst effects.

use crate::whatif::faults::FAULT_SOURCE_NAME;
use sim_core::Span;
use sim_engine::NodeNo;
use sim_scenario::plan::{Plan, PlannedStep};
use sim_scenario::step::{Pattern, ProcessAction, Step};

/// The downtime of nodes that move at the same time. It ensures that all of them have exited before
/// the first one announces its new address.
const MOVE_DOWNTIME: Span = Span::secs(1);

/// Turns the user's blocking faults into timers that fire at once. A fault stays as it is if a later
/// one depends on its completion, as `lose disk 7000` depends on `stop 7000`.
pub(super) fn make_simultaneous(plan: &mut Plan) {
    let mut faults: Vec<&mut PlannedStep> = plan
        .steps
        .iter_mut()
        .filter(|step| plan.source.piece(step.span.start).name == FAULT_SOURCE_NAME)
        .collect();
    overlap_moves(&mut faults);

    // Walk backwards, collecting the nodes that later undelayed faults act on.
    let mut needed_later = Vec::new();
    for step in faults.into_iter().rev() {
        if step.after.is_some() {
            continue;
        }
        // A step with unknown targets may depend on any earlier fault.
        let Some(nodes) = targets(step) else { break };
        if is_blocking(&step.step) && !nodes.iter().any(|node| needed_later.contains(node)) {
            step.after = Some(Span::ZERO);
        }
        needed_later.extend(nodes);
    }
}

/// Gives a downtime to the nodes that move at the same time, unless they already have one.
fn overlap_moves(faults: &mut [&mut PlannedStep]) {
    let moves: Vec<_> =
        faults.iter_mut().filter(|step| matches!(step.step, Step::RestartAt(..))).collect();
    let delays: Vec<Option<Span>> = moves.iter().map(|step| step.after).collect();
    for step in moves {
        let simultaneous = delays.iter().filter(|&&delay| delay == step.after).count();
        if simultaneous > 1 {
            step.duration.get_or_insert(MOVE_DOWNTIME);
        }
    }
}

/// Returns the nodes that a fault acts on, or `None` for other kinds of steps.
fn targets(step: &PlannedStep) -> Option<Vec<NodeNo>> {
    if step.has_runtime_placeholders || step.at.is_some() {
        return None;
    }
    match &step.step {
        Step::Process(_, nodes) => Some(nodes.clone()),
        Step::RestartAt(node, _) => Some(vec![*node]),
        Step::Faults(faults) => Some(faults.iter().flat_map(|fault| fault.nodes()).collect()),
        Step::Pods(pods) => Some(pods.nodes.clone()),
        Step::Pattern(_) => Some(Vec::new()),
        _ => None,
    }
}

fn is_blocking(step: &Step) -> bool {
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
