//! Decides which crashes of a what-if question the kubelet undoes.

use std::collections::BTreeMap;

use crate::whatif::faults::{self, FAULT_SOURCE_NAME};
use crate::whatif::pods;
use sim_core::Span;
use sim_engine::NodeNo;
use sim_scenario::plan::Plan;
use sim_scenario::step::{BackOff, ProcessAction, Step};

/// Returns true if the input or a fault shows that the nodes are pods.
pub(crate) fn has_pods(plan: &Plan) -> bool {
    plan.roster.has_pods || pods::steps(plan).next().is_some()
}

/// Leaves the crashed pods to the kubelet, unless the faults say when they return.
pub(super) fn supervise_crashes(plan: &mut Plan) {
    if !has_pods(plan) {
        return;
    }

    // Walk backwards, collecting the nodes that later faults start.
    let mut started_later: Vec<NodeNo> = Vec::new();
    for planned in plan.steps.iter_mut().rev() {
        let Step::Process(action, nodes) = &planned.step else { continue };
        if plan.source.piece(planned.span.start).name != FAULT_SOURCE_NAME {
            continue;
        }
        match action {
            ProcessAction::Start | ProcessAction::Restart => started_later.extend(nodes),
            ProcessAction::Kill | ProcessAction::Segfault => {
                let mut pods = nodes.iter().filter(|&&node| !planned.hits_domain_of(node));
                planned.is_pod_crash = planned.duration.is_none()
                    && planned.container_rules.is_none()
                    && pods.any(|node| !started_later.contains(node));
            }
            _ => {}
        }
    }
}

/// Returns the nodes that the kubelet restarts, each with its back-off after the last crash.
pub(crate) fn restarted_nodes(plan: &Plan) -> BTreeMap<NodeNo, BackOff> {
    let mut restarted: BTreeMap<NodeNo, BackOff> = BTreeMap::new();
    for planned in faults::steps(plan).filter(|planned| planned.is_pod_crash) {
        let Step::Process(_, nodes) = &planned.step else { continue };
        for &node in nodes.iter().filter(|&&node| !planned.hits_domain_of(node)) {
            restarted.entry(node).or_default().record_exit(Span::ZERO);
        }
    }
    restarted
}

/// Returns an upper bound for the time from a crash to its restart.
pub(super) fn longest_delay(plan: &Plan) -> Span {
    restarted_nodes(plan).into_values().map(BackOff::delay).max().unwrap_or_default()
}
