//! Sums up whether the runs of a fault recover on their own.

use sim_analysis::trial::{Outcome, Outcomes};
use sim_scenario::plan::Plan;

/// The overall outcome of a fault across all runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FaultOutcome {
    /// Some slots were unavailable before the fault.
    AlreadyDown,
    /// There is no outage, and no data is lost.
    NoImpact,
    /// All slots become available again in every run.
    Recovers,
    /// Some runs recover, and the others are stuck.
    RecoversInSomeRuns,
    /// Some runs are out of time.
    Undecided,
    /// Some slots stay unavailable until an operator intervenes.
    Stuck,
}

impl FaultOutcome {
    #[must_use]
    pub(crate) fn of(trial: &Outcomes) -> FaultOutcome {
        if !trial.started_healthy() {
            FaultOutcome::AlreadyDown
        } else if trial.undecided_runs() > 0 {
            FaultOutcome::Undecided
        } else if trial.recovered_runs() == 0 {
            FaultOutcome::Stuck
        } else if !trial.always_recovered() {
            FaultOutcome::RecoversInSomeRuns
        } else if trial.had_impact() {
            FaultOutcome::Recovers
        } else {
            FaultOutcome::NoImpact
        }
    }
}

/// Returns `plan` with the masters and replicas that `run` ends with.
pub(crate) fn roles_at_end(plan: &Plan, run: &Outcome) -> Plan {
    let mut plan = plan.clone();
    for (master, shard) in plan.masters.iter_mut().zip(&run.shards) {
        let Some(&(_, successor)) = shard.successors.last() else { continue };
        if let Some(replica) = master.replicas.iter_mut().find(|replica| **replica == successor) {
            std::mem::swap(replica, &mut master.node);
        }
    }
    plan
}
