//! The actions that make up each piece of advice. The same actions are simulated and printed.

use crate::remedy::{Action, FailoverMode};
use crate::whatif::{Advice, Answer, names};
use sim_engine::network::NodeNo;
use sim_scenario::plan::Plan;

impl Advice {
    /// Returns the actions for which the report prints commands.
    pub(in crate::whatif) fn actions(&self, answer: &Answer) -> Vec<Action> {
        match self {
            Advice::TakeOver { replicas, .. } => promote(answer, replicas, FailoverMode::Takeover),
            Advice::Force { replicas, .. } => promote(answer, replicas, FailoverMode::Force),
            Advice::FailOverFirst { replicas, .. } | Advice::MoveMasters(replicas) => {
                replicas.iter().map(|&replica| switch_over(&answer.plan, replica)).collect()
            }
            Advice::ServeTheRest { .. } => vec![serve_the_rest(answer)],
            Advice::SpreadSlots(node) => vec![Action::Rebalance(answer.plan.roster.address(*node))],
            Advice::Repair { repair, .. } => repair.actions(answer),
            _ => Vec::new(),
        }
    }
}

/// Promotes replicas after the fault.
pub(super) fn promote(answer: &Answer, replicas: &[NodeNo], mode: FailoverMode) -> Vec<Action> {
    replicas.iter().map(|&replica| Action::Failover(answer.address(replica), mode)).collect()
}

/// Promotes a replica before the fault, with the consent of its master.
pub(super) fn switch_over(plan: &Plan, replica: NodeNo) -> Action {
    Action::Failover(plan.roster.address(replica), FailoverMode::Planned)
}

pub(super) fn serve_the_rest(answer: &Answer) -> Action {
    let running = answer.plan.roster.members().filter(|node| !answer.down.contains(node));
    config_set(answer, running, "cluster-require-full-coverage", "no")
}

pub(super) fn config_set(
    answer: &Answer,
    nodes: impl Iterator<Item = NodeNo>,
    name: &'static str,
    value: &'static str,
) -> Action {
    let on = nodes.map(|node| answer.address(node)).collect();
    Action::ConfigSet { on, name, value: value.to_owned() }
}

/// Returns the redis-cli command that spreads the slots evenly over all masters. Reports use
/// [`Answer::commands`], which also handles TLS and Kubernetes.
#[doc(hidden)]
#[must_use]
pub fn rebalance(plan: &Plan, entry_node: NodeNo) -> String {
    let asked = names::node(plan, entry_node);
    format!("redis-cli --cluster rebalance {asked} --cluster-use-empty-masters")
}
