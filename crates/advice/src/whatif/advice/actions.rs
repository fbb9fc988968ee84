//! The actions that make up each piece of advice. The same actions are simulated and printed.

use crate::remedy::{Action, FailoverOption};
use crate::whatif::{Advice, Prediction};
use sim_engine::NodeNo;
use sim_scenario::plan::Plan;

impl Advice {
    /// Returns true if the advice follows the fault and can make a node discard the best copy of a
    /// shard, should the real state differ from the simulated one.
    pub(crate) fn needs_diagnosis(&self, prediction: &Prediction) -> bool {
        match self {
            Advice::TakeOver { .. } | Advice::ForceFailover { .. } => true,
            Advice::Start { .. } => !prediction.paused_and_stopped().1.is_empty(),
            Advice::Repair { repair, .. } => !repair.meet.is_empty() || !repair.promote.is_empty(),
            // A replaced master resyncs from its successor, which may lack some of its writes.
            Advice::RestartSoon(_) => prediction.trial.runs_with_failover() > 0,

            // These erase nothing.
            Advice::DisableFullCoverage { .. }
            | Advice::AvoidRestart { .. }
            | Advice::LosesKeys(_) => false,

            // These precede the fault.
            Advice::FailOverFirst { .. }
            | Advice::SpreadSlots(_)
            | Advice::MoveMasters(_)
            | Advice::MoveReplica(..)
            | Advice::AddReplica(..)
            | Advice::RaiseBufferLimit(_)
            | Advice::SatisfyProbes { .. }
            | Advice::EnlargeBacklog { .. }
            | Advice::Reconfigure { .. } => false,
        }
    }

    /// Returns the actions for which the report prints commands.
    pub(in crate::whatif) fn actions(&self, prediction: &Prediction) -> Vec<Action> {
        match self {
            Advice::TakeOver { replicas, .. } => {
                promote(prediction, replicas, FailoverOption::Takeover)
            }
            Advice::ForceFailover { replicas, .. } => {
                promote(prediction, replicas, FailoverOption::Force)
            }
            Advice::FailOverFirst { replicas, .. } | Advice::MoveMasters(replicas) => {
                replicas.iter().map(|&replica| switch_over(&prediction.plan, replica)).collect()
            }
            Advice::DisableFullCoverage { .. } => vec![disable_full_coverage(prediction)],
            Advice::SpreadSlots(node) => {
                vec![Action::Rebalance(prediction.plan.roster.address(*node))]
            }
            Advice::Repair { repair, .. } => repair.actions(prediction),
            _ => Vec::new(),
        }
    }
}

/// Promotes replicas after the fault.
pub(super) fn promote(
    prediction: &Prediction,
    replicas: &[NodeNo],
    option: FailoverOption,
) -> Vec<Action> {
    replicas.iter().map(|&replica| Action::Failover(prediction.address(replica), option)).collect()
}

/// Promotes a replica before the fault, with the consent of its master.
pub(super) fn switch_over(plan: &Plan, replica: NodeNo) -> Action {
    Action::Failover(plan.roster.address(replica), FailoverOption::Planned)
}

pub(super) fn disable_full_coverage(prediction: &Prediction) -> Action {
    let running = prediction.plan.roster.members().filter(|node| !prediction.down.contains(node));
    config_set(prediction, running, "cluster-require-full-coverage", "no")
}

pub(super) fn config_set(
    prediction: &Prediction,
    nodes: impl Iterator<Item = NodeNo>,
    name: &'static str,
    value: &'static str,
) -> Action {
    let on = nodes.map(|node| prediction.address(node)).collect();
    Action::ConfigSet { on, name, value: value.to_owned() }
}
