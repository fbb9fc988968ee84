//! Finds mitigations for a fault. A mitigation is only suggested if it succeeded in every simulated
//! run.

mod immediate;
mod long_term;
mod preventive;

pub use crate::whatif::advice::long_term::rebalance;
pub use crate::whatif::names::command_to;

use std::cell::RefCell;
use std::net::IpAddr;

use crate::whatif::question::Mitigation;
use crate::whatif::{
    Answer, FaultOutcome, Reason, SortedSample, Trial, TrialRunner, WhatifQuestion,
};
use sim_engine::network::NodeNo;
use sim_engine::world::FormedMaster;
use sim_scenario::diagnostic::Rejected;
use sim_scenario::plan::Plan;
use sim_scenario::step::{ProcessAction, RedisCli, Step};
use sim_store::time::Span;

/// The maximum number of runs per mitigation.
const RUNS: u32 = 10;

/// A recommendation or warning, with its simulated outcome.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Advice {
    /// Run CLUSTER FAILOVER TAKEOVER on enough replicas to restore the quorum.
    TakeOver {
        replicas: Vec<NodeNo>,
        /// The time from the takeover until all slots are available.
        served_after: SortedSample<Span>,
        lost: SortedSample<u64>,
    },
    /// Run CLUSTER FAILOVER FORCE on replicas that have automatic failover disabled.
    Force {
        replicas: Vec<NodeNo>,
        /// The recovery time, measured from the CLUSTER FAILOVER FORCE command.
        served_after: SortedSample<Span>,
        lost: SortedSample<u64>,
    },
    /// Do not restart the failed masters first, because they would come back with stale data.
    DoNotStart {
        /// The number of acknowledged writes lost if the masters are restarted first.
        lost: SortedSample<u64>,
        /// Whether enabling AOF prevents the loss.
        is_fine_with_aof: bool,
    },
    /// Restart the failed nodes.
    Start {
        /// The recovery time, measured from the restart.
        served_after: SortedSample<Span>,
        lost: SortedSample<u64>,
        /// Whether enabling AOF prevents the restart from losing writes.
        is_fine_with_aof: bool,
    },
    /// Set `cluster-require-full-coverage no`, so that the unaffected slots stay available.
    ServeTheRest {
        /// How long the unaffected slots take to come back after the setting is changed.
        served_after: SortedSample<Span>,
    },
    /// Restart the failed nodes soon, because these masters have no replica until then.
    StartSoon(Vec<NodeNo>),
    /// Before planned maintenance, run CLUSTER FAILOVER on these replicas so that no master is
    /// stopped.
    FailOverFirst {
        replicas: Vec<NodeNo>,
        /// The remaining downtime with this mitigation applied.
        outage: SortedSample<Span>,
        lost: SortedSample<u64>,
    },
    /// Rebalance slots onto the empty masters so that they can vote. The value is the node to pass
    /// to `redis-cli --cluster rebalance`.
    SpreadSlots(NodeNo),
    /// Run CLUSTER FAILOVER on these replicas in advance, to spread the masters over more hosts.
    MoveMasters(Vec<NodeNo>),
    /// Move this replica to the given host in advance.
    MoveReplica(NodeNo, IpAddr),
    /// Add a replica for this master on the given host in advance.
    AddReplica(NodeNo, IpAddr),
    /// Set `appendonly yes`, so that a restarted master keeps its recent writes.
    AppendOnly {
        /// The number of acknowledged writes that are lost even with AOF enabled.
        lost: SortedSample<u64>,
    },
    /// Set `min-replicas-to-write 1` and `min-replicas-max-lag 2`.
    MinReplicas {
        /// The number of acknowledged writes that are lost even with these settings.
        lost: SortedSample<u64>,
    },
}

/// Simulates candidate mitigations for one fault.
struct Advisor<'a> {
    question: &'a WhatifQuestion<'a>,
    bench: &'a TrialRunner<'a>,
    answer: &'a Answer,
    untested: RefCell<Vec<Rejected>>,
}

/// Returns the advice in display order, and the errors from any mitigations that could not be
/// tested.
pub(super) fn of(
    question: &WhatifQuestion<'_>,
    bench: &TrialRunner<'_>,
    answer: &Answer,
) -> (Vec<Advice>, Vec<Rejected>) {
    let advisor = Advisor { question, bench, answer, untested: RefCell::default() };
    let first = || advisor.fail_over_first();
    let advice = match &answer.verdict {
        FaultOutcome::Stuck(Reason::NoMajority { left, of }) => {
            let take_over = advisor.take_over(*left, *of);
            let start = if take_over.is_some() { advisor.do_not_start() } else { advisor.start() };
            // If some masters are empty, suggest rebalancing. A failover would only move the single
            // point of failure elsewhere.
            match advisor.spread_slots() {
                Some(spread) => vec![take_over, start, Some(spread)],
                None => vec![take_over, start, first(), advisor.move_masters(*of)],
            }
        }
        FaultOutcome::Stuck(Reason::NoHeir(masters)) => {
            vec![
                advisor.force(masters),
                advisor.start(),
                advisor.serve_the_rest(),
                first(),
                advisor.relocate_replica(masters),
            ]
        }
        FaultOutcome::Stuck(Reason::Unclear) | FaultOutcome::Sometimes(_) => {
            vec![advisor.start(), first()]
        }
        FaultOutcome::Recovers => {
            let keep = advisor.append_only().or_else(|| advisor.min_replicas());
            vec![first(), advisor.start_soon(), keep]
        }
        FaultOutcome::Unnoticed => vec![advisor.start_soon()],
        FaultOutcome::DownAlready => Vec::new(),
    };
    (advice.into_iter().flatten().collect(), advisor.untested.into_inner())
}

impl Advisor<'_> {
    fn plan(&self) -> &Plan {
        &self.answer.plan
    }

    /// Returns the indices of all masters that own slots.
    fn shards(&self) -> Vec<usize> {
        self.answer.hit.iter().chain(&self.answer.others).copied().collect()
    }

    fn is_down(&self, node: NodeNo) -> bool {
        self.answer.down.contains(&node)
    }

    fn may_take_over(&self, node: NodeNo) -> bool {
        !self.is_down(node) && !self.plan().nodes[node.index()].config.replica_no_failover
    }

    /// Returns the best running replica to promote. Replicas with automatic failover enabled are
    /// preferred.
    fn promotion_candidate(&self, master: &FormedMaster) -> Option<NodeNo> {
        let mut left = master.replicas.iter().copied().filter(|&replica| !self.is_down(replica));
        left.clone().find(|&replica| self.may_take_over(replica)).or_else(|| left.next())
    }

    /// Simulates the fault with a mitigation. Returns `None` if a run fails or the scenario is
    /// invalid. Validation errors are recorded in `untested`.
    fn attempt(&self, change: &Mitigation) -> Option<Trial> {
        self.attempt_on(self.question, change)
    }

    fn attempt_on(&self, question: &WhatifQuestion<'_>, change: &Mitigation) -> Option<Trial> {
        let plan = question.plan_with(change);
        let plan = plan.map_err(|rejected| self.untested.borrow_mut().push(*rejected)).ok()?;
        let trial = self.bench.run(&plan, RUNS.min(self.question.runs));
        trial.failure().is_none().then_some(trial)
    }

    /// Simulates the fault, then runs `after` once the cluster has had time to recover on its own.
    fn attempt_after(&self, after: Vec<Step>) -> Option<Trial> {
        self.attempt(&Mitigation { after, ..Mitigation::default() })
    }

    /// Returns a step that sends `CLUSTER FAILOVER [OPTION]` to a replica.
    fn failover(&self, replica: NodeNo, option: Option<&str>) -> Step {
        let command = ["cluster", "failover"].into_iter().chain(option).map(str::to_owned);
        RedisCli::to(self.plan().roster.address(replica), command.collect()).into()
    }

    /// Returns the steps that restart the nodes taken down by the fault, or `None` if there are no
    /// such nodes.
    fn start_all(&self) -> Option<Vec<Step>> {
        let (mut dead, absent) = (self.answer.down.clone(), self.plan().absent());
        dead.retain(|node| !absent.contains(node));
        (!dead.is_empty()).then(|| vec![Step::Process(ProcessAction::Restart, dead)])
    }
}
