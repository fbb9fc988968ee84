//! Finds checks of the role of a master that has returned, but has yet to learn of its replacement.
//!
//! Such a check is only reported if no assertion follows once the node has caught up.

use crate::interpreter::conditions::is_cut_from_majority;
use crate::interpreter::warnings::PendingWarning;
use crate::interpreter::{Backend, ClusterView};
use sim_engine::NodeNo;
use sim_scenario::condition::{Condition, PeerStatus};
use sim_scenario::plan::{Plan, PlannedStep};
use sim_scenario::step::Step;
use sim_scenario::{Warning, WarningKind};

pub(super) struct StaleRole {
    node: NodeNo,
    pub(super) warning: Warning,
}

impl dyn Backend<'_> + '_ {
    pub(super) fn review_roles(&mut self, step: &PlannedStep) {
        let plan = self.plan();
        let mut checks = std::mem::take(&mut self.script_mut().warnings.stale_roles);
        checks.retain(|check| successor(plan, &*self.view(), check.node).is_some());

        for node in nodes_with_checked_role(step) {
            if checks.iter().any(|check| check.node == node) {
                continue;
            }
            let Some(successor) = successor(plan, &*self.view(), node) else { continue };
            let name = plan.name(node);
            let warning = self.script().locate(PendingWarning {
                kind: WarningKind::EarlyCheck,
                message: "this check passes on a role that is out of date",
                label: format!(
                    "{name} has yet to learn that {} has replaced it",
                    plan.name(successor)
                ),
                hint: "put `wait until nodes agree` before this step".to_owned(),
            });
            checks.push(StaleRole { node, warning });
        }
        self.script_mut().warnings.stale_roles = checks;
    }
}

/// Returns the nodes whose own view of their role an assertion reads at a single instant.
fn nodes_with_checked_role(step: &PlannedStep) -> Vec<NodeNo> {
    if step.duration.is_some() {
        return Vec::new();
    }
    let condition = match &step.step {
        Step::ExpectReply(query) | Step::WaitReply(query, _) => query.role_condition(),
        other => other.condition().cloned(),
    };

    let mut nodes = Vec::new();
    for part in condition.iter().flat_map(Condition::elementary_parts) {
        if let Condition::PeerStatus(observer, node, PeerStatus::Master | PeerStatus::Replica) =
            *part
            && observer == node
        {
            nodes.push(node);
        }
    }
    nodes
}

/// Returns the reachable master that has taken over the slots that `node` still claims.
fn successor(plan: &Plan, view: &dyn ClusterView, node: NodeNo) -> Option<NodeNo> {
    let myself = view.myself(node)?;
    let (slot, ..) = view.slot_ranges(node).into_iter().find(|&(.., id)| id == myself.id)?;
    plan.roster.members().filter(|&other| view.is_up(other)).find(|&other| {
        let Some(rival) = view.myself(other) else { return false };
        rival.config_epoch > myself.config_epoch
            && view.owner(other, slot) == Some(rival.id)
            && view
                .find(other, myself.id)
                .is_some_and(|entry| entry.slot_count == 0 && entry.flags.is_failing())
            && !is_cut_from_majority(view, node, &[other])
    })
}
