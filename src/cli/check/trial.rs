//! The silent run in which `sim check` looks for warnings. Its budget counts simulated work, so it
//! stops at the same event on every machine.

use sim_scenario::Warning;
use std::cell::Cell;
use std::ops::ControlFlow;

use crate::cli::error::ExitStatus;
use sim_core::{Ids, Span, Time};
use sim_engine::{Observer, Simulation, Subscription, WorldRecord};
use sim_runner::warnings::{self, CollectOptions, RunDiagnostics};
use sim_runner::{Ending, Finished, Options, Record, Sampler, ScriptStatus, Sink};
use sim_scenario::diagnostic::Diagnostic;
use sim_scenario::plan::Plan;

/// The budget, in events. An optimised build needs about a second for it.
pub(super) const WORK_MAX: u64 = 1_500_000;
/// Building a cluster takes quadratic time, and cannot be interrupted.
pub(super) const NODES_MAX: usize = 200;
/// Limits a single command that creates much data, which counts as one event.
const MEMORY_MAX: u64 = 128 << 20;

// The approximate cost of other work.
const GOSSIP_ENTRIES_PER_EVENT: u64 = 3;
const EVENTS_PER_COMMAND: u64 = 10;
/// A step can copy or scan the whole cluster without causing an event.
const EVENTS_PER_RECORD_AND_NODE: u64 = 10;

/// The reason why later steps may have warnings that the trial has not seen.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum EarlyStop {
    TooManyNodes,
    /// Holds the virtual time that was simulated.
    OverBudget(Span),
    /// The run failed, and `test.exit-code` does not expect that.
    Failed(Diagnostic),
}

/// Runs a plan on the model for at most `work_max` events, and returns its warnings.
pub(super) fn run(plan: &Plan, work_max: u64) -> (Option<EarlyStop>, Vec<Warning>) {
    if plan.nodes.len() > NODES_MAX {
        return (Some(EarlyStop::TooManyNodes), Vec::new());
    }
    let mut limited = plan.clone();
    limited.header.memory_budget = plan.header.memory_budget.min(MEMORY_MAX);

    let budget = WorkBudget {
        max: work_max,
        record_cost: EVENTS_PER_RECORD_AND_NODE * plan.nodes.len() as u64,
        script_work: Cell::new(0),
        cluster_work: Cell::new(0),
    };
    let (Finished { summary, world, .. }, RunDiagnostics { warnings, .. }) =
        warnings::collect(&mut &budget, CollectOptions::default(), |sink| {
            sim_runner::run_sampled(
                &limited,
                &Options::default(),
                sink,
                Box::new(NoopObserver),
                &mut &budget,
            )
        });

    let lacks_memory = world.memory_overrun().is_some() && plan.header.memory_budget > MEMORY_MAX;
    let stop = if summary.ending == Ending::CANCELLED || lacks_memory {
        Some(EarlyStop::OverBudget(world.now().since(Time::ZERO)))
    } else if ExitStatus::from(summary.ending) as u8 == plan.test.exit_code {
        None
    } else {
        summary.failure.map(EarlyStop::Failed)
    };
    (stop, warnings)
}

/// Counts the script's work as a sink, and the cluster's work as a sampler.
struct WorkBudget {
    max: u64,
    record_cost: u64,
    script_work: Cell<u64>,
    cluster_work: Cell<u64>,
}

impl WorkBudget {
    fn check(&self) -> ControlFlow<()> {
        if self.script_work.get() + self.cluster_work.get() > self.max {
            return ControlFlow::Break(());
        }
        ControlFlow::Continue(())
    }
}

impl Sink for &WorkBudget {
    fn record(&mut self, _: &Record) -> ControlFlow<()> {
        self.script_work.set(self.script_work.get() + self.record_cost);
        self.check()
    }

    fn reads(&self) -> bool {
        false
    }
}

impl Sampler for &WorkBudget {
    fn interval(&self) -> Span {
        Span::millis(100)
    }

    fn sample(&mut self, simulation: &mut Simulation, _: &dyn ScriptStatus) -> ControlFlow<()> {
        let stats = simulation.world.stats();
        let gossip = stats.gossip_entries / GOSSIP_ENTRIES_PER_EVENT;
        self.cluster_work.set(stats.events + gossip + stats.commands * EVENTS_PER_COMMAND);
        self.check()
    }
}

struct NoopObserver;

impl Observer for NoopObserver {
    fn subscription(&self) -> Subscription {
        Subscription::default()
    }

    fn record(&mut self, _: &WorldRecord<'_>, _: &Ids) {}
}

#[cfg(test)]
mod tests {
    use super::*;

    fn stop(step: &str) -> Option<EarlyStop> {
        let text = format!(
            "limit = '48h'\ncluster = {{ masters = 3, formed = true }}\nscript.steps = ['{step}']"
        );
        run(&sim_scenario::load("a.toml", text.as_bytes(), &[]).unwrap(), 2_000).0
    }

    #[test]
    fn only_long_scripts_exceed_the_budget() {
        assert_eq!(stop("wait 1s"), None);
        for step in [
            "wait 24h",
            "wait until cluster fail within 24h",
            "repeat 100 times: expect cluster ok",
            "setrange key 200000000 x",
        ] {
            std::assert_matches!(stop(step), Some(EarlyStop::OverBudget(_)), "{step}");
        }
    }
}
