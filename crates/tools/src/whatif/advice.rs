//! What to do about a fault. Nothing is advised that was not carried out before, with success in every run.

mod before;
mod later;
mod now;

pub use crate::whatif::advice::later::rebalance;
pub use crate::whatif::names::command_to;

use std::cell::RefCell;
use std::net::IpAddr;

use crate::whatif::question::ExtraSteps;
use crate::whatif::{Answer, Bench, FaultOutcome, Reason, Spread, Trial, WhatifQuestion};
use sim_engine::network::NodeNo;
use sim_engine::world::FormedMaster;
use sim_scenario::diagnostic::Rejected;
use sim_scenario::plan::Plan;
use sim_scenario::step::{ProcessAction, RedisCli, Step};
use sim_store::time::Span;

/// How often each is tried.
const RUNS: u32 = 10;

/// Something to do, or not to do, and what came of it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Advice {
    /// CLUSTER FAILOVER TAKEOVER on these replicas; the others follow.
    TakeOver {
        /// The replicas to type it to.
        replicas: Vec<NodeNo>,
        /// After what time all slots are served.
        served_after: Spread<Span>,
        /// How many acknowledged writes are lost.
        lost: Spread<u64>,
    },
    /// CLUSTER FAILOVER FORCE on these replicas: they are configured not to take over by themselves.
    Force {
        /// The replicas to type it to.
        replicas: Vec<NodeNo>,
        /// After what time all slots are served.
        served_after: Spread<Span>,
        /// How many acknowledged writes are lost.
        lost: Spread<u64>,
    },
    /// Not to start the dead masters first: they come back with old data.
    DoNotStart {
        /// How many acknowledged writes are lost if they are.
        lost: Spread<u64>,
        /// Whether none are if they write an append-only file.
        is_fine_with_aof: bool,
    },
    /// To start the nodes that are down.
    Start {
        /// After what time all slots are served.
        served_after: Spread<Span>,
        /// How many acknowledged writes are lost.
        lost: Spread<u64>,
        /// Whether none are if they write an append-only file.
        is_fine_with_aof: bool,
    },
    /// `cluster-require-full-coverage no`, so that the other slots are served.
    ServeTheRest {
        /// After what time they are.
        served_after: Spread<Span>,
    },
    /// To start the nodes that are down soon, as these masters have no replica until then.
    StartSoon(Vec<NodeNo>),
    /// Before a planned stop: CLUSTER FAILOVER on these replicas, so that no master is stopped.
    FailOverFirst {
        /// The replicas.
        replicas: Vec<NodeNo>,
        /// For how long clients then miss some slots.
        outage: Spread<Span>,
        /// How many acknowledged writes are lost then.
        lost: Spread<u64>,
    },
    /// Before it happens: to give slots to the masters that have none, and no vote. `redis-cli --cluster rebalance`
    /// asks this node.
    SpreadSlots(NodeNo),
    /// Before it happens: CLUSTER FAILOVER on these replicas, which moves masters to other hosts.
    MoveMasters(Vec<NodeNo>),
    /// Before it happens: to move a replica to another host.
    MoveReplica(NodeNo, IpAddr),
    /// Before it happens: to give a master a replica on another host.
    AddReplica(NodeNo, IpAddr),
    /// Before it happens: `appendonly yes`, so that a master that starts again has its last writes.
    AppendOnly {
        /// How many acknowledged writes are lost then.
        lost: Spread<u64>,
    },
    /// Before it happens: `min-replicas-to-write 1` and `min-replicas-max-lag 2`.
    MinReplicas {
        /// How many acknowledged writes are lost then.
        lost: Spread<u64>,
    },
}

/// What is left to try things on.
struct Advisor<'a> {
    question: &'a WhatifQuestion<'a>,
    bench: &'a Bench<'a>,
    answer: &'a Answer,
    untested: RefCell<Vec<Rejected>>,
}

/// Returns the advice in reading order, and the errors of the mitigations that could not be tested.
pub(super) fn of(
    question: &WhatifQuestion<'_>,
    bench: &Bench<'_>,
    answer: &Answer,
) -> (Vec<Advice>, Vec<Rejected>) {
    let advisor = Advisor { question, bench, answer, untested: RefCell::default() };
    let first = || advisor.fail_over_first();
    let advice = match &answer.verdict {
        FaultOutcome::Stuck(Reason::NoMajority { left, of }) => {
            let take_over = advisor.take_over(*left, *of);
            let start = if take_over.is_some() { advisor.do_not_start() } else { advisor.start() };
            // Where a single master has all slots, any other in its place would be missed as much.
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
                advisor.heirs_elsewhere(masters),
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

    /// Every master with slots, by its place in the plan.
    fn shards(&self) -> Vec<usize> {
        self.answer.hit.iter().chain(&self.answer.others).copied().collect()
    }

    fn is_down(&self, node: NodeNo) -> bool {
        self.answer.down.contains(&node)
    }

    fn may_take_over(&self, node: NodeNo) -> bool {
        !self.is_down(node) && !self.plan().nodes[node.index()].config.replica_no_failover
    }

    /// The replica of a master that an operator would promote: one that may take over by itself, if there is any.
    fn heir_of(&self, master: &FormedMaster) -> Option<NodeNo> {
        let mut left = master.replicas.iter().copied().filter(|&replica| !self.is_down(replica));
        left.clone().find(|&replica| self.may_take_over(replica)).or_else(|| left.next())
    }

    /// Runs the fault with a mitigation. Returns `None` if a run fails, or the scenario is invalid, which is recorded.
    fn attempt(&self, change: &ExtraSteps) -> Option<Trial> {
        self.attempt_on(self.question, change)
    }

    fn attempt_on(&self, question: &WhatifQuestion<'_>, change: &ExtraSteps) -> Option<Trial> {
        let plan = question.changed(change);
        let plan = plan.map_err(|rejected| self.untested.borrow_mut().push(*rejected)).ok()?;
        let trial = self.bench.run(&plan, RUNS.min(self.question.runs));
        trial.failure().is_none().then_some(trial)
    }

    /// Runs the fault, and these steps once the cluster has had time to recover.
    fn attempt_after(&self, after: Vec<Step>) -> Option<Trial> {
        self.attempt(&ExtraSteps { after, ..ExtraSteps::default() })
    }

    /// `CLUSTER FAILOVER [OPTION]` on a replica.
    fn failover(&self, replica: NodeNo, option: Option<&str>) -> Step {
        let command = ["cluster", "failover"].into_iter().chain(option).map(str::to_owned);
        RedisCli::to(self.plan().roster.address(replica), command.collect()).into()
    }

    /// Restarts the nodes that the fault has taken down.
    fn start_all(&self) -> Option<Vec<Step>> {
        let (mut dead, absent) = (self.answer.down.clone(), self.plan().absent());
        dead.retain(|node| !absent.contains(node));
        (!dead.is_empty()).then(|| vec![Step::Process(ProcessAction::Restart, dead)])
    }
}
