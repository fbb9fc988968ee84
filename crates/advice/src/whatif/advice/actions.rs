//! The actions that make up each piece of advice. The same actions are simulated and printed.

use crate::remedy::{Action, FailoverMode};
use crate::whatif::{Advice, Answer};
use sim_engine::network::NodeNo;
use sim_scenario::plan::Plan;

impl Advice {
    /// Returns true if the advice follows the fault and can make a node discard the best copy of a
    /// shard, should the real state differ from the simulated one.
    pub(crate) fn needs_diagnosis(&self, answer: &Answer) -> bool {
        match self {
            Advice::TakeOver { .. } | Advice::Force { .. } => true,
            Advice::Start { .. } => !answer.paused_and_stopped().1.is_empty(),
            Advice::Repair { repair, .. } => !repair.meet.is_empty() || !repair.promote.is_empty(),
            // A replaced master resyncs from its successor, which may lack some of its writes.
            Advice::StartSoon(_) => answer.trial.replaced() > 0,

            // These erase nothing.
            Advice::ServeTheRest { .. } | Advice::DoNotStart { .. } | Advice::LosesKeys(_) => false,

            // These precede the fault.
            Advice::FailOverFirst { .. }
            | Advice::SpreadSlots(_)
            | Advice::MoveMasters(_)
            | Advice::MoveReplica(..)
            | Advice::AddReplica(..)
            | Advice::AppendOnly { .. }
            | Advice::MinReplicas { .. } => false,
        }
    }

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
