//! Runs a [`Plan`] and reports what happens as a stream of [records](record).
//!
//! The [`interpreter`] executes the steps on a backend. The functions here use the simulator as that backend.
//!
//! Steps run sequentially. Virtual time advances only during steps that take time, such as running
//! a program, typing a line, starting a process or waiting.

pub mod cancellation;
pub mod failed_step;
pub mod interpreter;
pub mod open_run;
pub mod record;
pub mod session;
pub mod setup;
mod simulator;
pub mod stopwatch;
pub mod warnings;

#[cfg(test)]
mod tests;

use std::ops::ControlFlow;

pub(crate) use crate::runner::simulator::changes::ChangeDetector;
pub(crate) use crate::runner::simulator::describe_violation;
pub use crate::runner::simulator::failure::{FailedAssertion, LateResult};
pub use crate::runner::simulator::invariants::invariant_failure;
pub use crate::runner::simulator::paused::{PausedRun, ResumedRunResult};
pub(crate) use crate::runner::simulator::timing::assertions::{EarlyStep, TransientFailure};
pub use crate::runner::simulator::timing::seeds::{SeedDifference, SnapshotFn};
pub use crate::runner::simulator::view::WorldView;

use crate::runner::interpreter::{CheckedOutput, ReplyTimeout, WatchedCondition};
use crate::runner::record::{Ending, Silence, Sink, Summary};
use crate::runner::simulator::query::RunCopy;
use crate::runner::simulator::{Runner, SuspendedRun};
use sim_engine::invariants::Report;
use sim_engine::network::NodeNo;
use sim_engine::simulation::Simulation;
use sim_engine::world::{Observer, World};
use sim_scenario::condition::Condition;
use sim_scenario::diagnostic::Diagnostic;
use sim_scenario::plan::Plan;
use sim_scenario::query::ClientQuery;
use sim_store::rng::Seed;
use sim_store::time::{Span, Time};

/// Options for running a plan.
#[derive(Debug, Clone, Default)]
#[warn(missing_docs)]
pub struct Options {
    /// Stops the run at this virtual time if it has not ended earlier.
    pub until: Option<Time>,
    /// The nodes whose log lines are reported as they are written.
    pub live_logs: LiveLogs,
    /// Overrides the plan's seed.
    pub seed: Option<Seed>,
    /// Skips formatting log lines, unless a step shows a log file.
    pub without_logs: bool,
    /// Checks all invariants during the run. An `expect invariants` step
    /// also enables this.
    pub judged: bool,
    /// Ends the run early once the cluster is quiescent. The remaining steps
    /// must all be waits or expectations that are already satisfied.
    pub ends_at_rest: bool,
    /// Allows the run to end early even while workloads are running. The cluster must have been
    /// quiescent long enough for all clients to catch up with its state.
    pub ends_despite_clients: bool,
}

impl Options {
    /// Enables [`judged`](Options::judged), so that the run reports [`Finished::violations`].
    #[must_use]
    pub fn check_invariants(self) -> Options {
        Options { judged: true, ..self }
    }

    /// Enables [`ends_at_rest`](Options::ends_at_rest).
    #[must_use]
    pub fn stop_when_quiescent(self) -> Options {
        Options { ends_at_rest: true, ..self }
    }
}

/// A seed that replaces the plan's seed partway through a run.
#[derive(Debug, Clone, Copy)]
pub struct Reseed {
    /// The time at which the new seed takes effect.
    pub from: Time,
    pub seed: Seed,
}

/// A callback that is invoked between events while a step advances virtual time. Returning `Break`
/// cancels the step.
pub type Pacer<'a> = &'a mut dyn FnMut(&mut Simulation) -> ControlFlow<()>;

/// Selects the nodes whose log lines are reported as they are written.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum LiveLogs {
    /// No nodes.
    #[default]
    None,
    /// The given nodes.
    Of(Vec<NodeNo>),
    /// All nodes.
    All,
}

impl LiveLogs {
    /// Returns true if the node's lines are reported.
    #[must_use]
    pub fn includes(&self, node: NodeNo) -> bool {
        match self {
            LiveLogs::None => false,
            LiveLogs::All => true,
            LiveLogs::Of(nodes) => nodes.contains(&node),
        }
    }

    /// Returns true if the lines of several nodes are shown, in a run with `nodes` nodes.
    #[doc(hidden)]
    #[must_use]
    pub fn is_interleaved(&self, nodes: usize) -> bool {
        match self {
            LiveLogs::None => false,
            LiveLogs::All => nodes > 1,
            LiveLogs::Of(nodes) => nodes.len() > 1,
        }
    }
}

/// The result of a finished run.
#[derive(Debug)]
pub struct Finished {
    /// The outcome of the run.
    pub summary: Summary,
    /// The final state of the simulation.
    #[doc(hidden)]
    pub world: World,
    /// The time at which the script started.
    pub began: Time,
    /// The invariant report, if invariants were checked.
    #[doc(hidden)]
    pub report: Option<Report>,
}

impl Finished {
    /// Returns the name of the invariant for each violation, or `None` if the run did not
    /// [check invariants](Options::check_invariants).
    #[must_use]
    pub fn violations(&self) -> Option<Vec<&'static str>> {
        let violations = self.report.as_ref()?.violations();
        Some(violations.map(|violation| violation.invariant.name()).collect())
    }
}

/// Runs a plan in the simulator and sends its records to `sink`.
#[warn(missing_docs)]
pub fn run(plan: &Plan, options: &Options, sink: &mut dyn Sink) -> Finished {
    run_watched(plan, options, sink, None)
}

/// Runs a plan with an observer attached to the simulation.
pub fn run_watched(
    plan: &Plan,
    options: &Options,
    sink: &mut dyn Sink,
    observer: Option<Box<dyn Observer>>,
) -> Finished {
    run_paced(plan, options, sink, observer, None)
}

/// Runs a plan like [`run_watched`]. If the pacer cancels the run, it ends with
/// [`Ending::Unheard`].
pub(crate) fn run_paced(
    plan: &Plan,
    options: &Options,
    sink: &mut dyn Sink,
    observer: Option<Box<dyn Observer>>,
    pacer: Option<Pacer<'_>>,
) -> Finished {
    let mut runner = Runner::new(plan, options, sink);
    if let Some(pacer) = pacer {
        runner.pacer = Some(pacer);
    }
    if let Some(observer) = observer {
        runner.simulation.world.observe(observer);
    }
    runner.run()
}

/// Inspects a run at regular intervals of virtual time. See [`run_sampled`].
pub trait Sampler {
    /// Returns the longest interval between two samples, unless no event occurs in it.
    fn interval(&self) -> Span;

    /// Takes a sample. `is_idle` is true if no delayed step or temporary fault is pending.
    /// Returning `Break` ends the run with [`Ending::Unheard`].
    fn sample(&mut self, simulation: &mut Simulation, is_idle: bool) -> ControlFlow<()>;
}

/// Runs a plan like [`run_watched`], and passes the simulation to `sampler` as time advances.
pub fn run_sampled(
    plan: &Plan,
    options: &Options,
    sink: &mut dyn Sink,
    observer: Box<dyn Observer>,
    sampler: &mut dyn Sampler,
) -> Finished {
    let mut runner = Runner::new(plan, options, sink);
    runner.sampler = Some(sampler);
    runner.simulation.world.observe(observer);
    runner.run()
}

/// Runs a plan until `should_stop` returns true for the violations found so far. The run then ends
/// with [`Ending::Unheard`].
pub fn run_until_violation(
    plan: &Plan,
    options: &Options,
    late_seed: Option<Reseed>,
    should_stop: &dyn Fn(&Report) -> bool,
) -> Finished {
    let mut sink = Silence;
    let mut runner = Runner::new(plan, options, &mut sink);
    runner.should_stop = Some(should_stop);
    if let Some(Reseed { from, seed }) = late_seed {
        runner.simulation.world.reseed_at(from, seed);
    }
    runner.run()
}

/// Returns true if a condition currently holds. `output` is the output of the last command.
#[must_use]
pub fn condition_holds(plan: &Plan, condition: &Condition, output: &str, world: &World) -> bool {
    WatchedCondition::new(plan, condition)
        .with_output(CheckedOutput::from_text(output))
        .for_observer()
        .holds(&WorldView(world))
}

/// Returns true if a query would get the expected reply within one second. The command is executed
/// on a clone of the `World`, so the run is not affected.
#[must_use]
pub fn query_would_pass(plan: &Plan, query: &ClientQuery, world: &World) -> bool {
    let verdict = RunCopy::from_world(plan, world).probe(plan, query, ReplyTimeout::Probe, None);
    matches!(verdict, Ok(Ok(_)))
}

/// The reason why a run ends early.
#[derive(Debug)]
pub enum Halt {
    /// A step has failed.
    Failed(Ending, Diagnostic),
    /// The run reached its time limit or its requested stop time.
    TimeLimit,
    /// The sink, the pacer or the backend has cancelled the run.
    Cancelled,
}

/// The result of an operation that can end the run.
pub type RunResult<T = ()> = Result<T, Halt>;
