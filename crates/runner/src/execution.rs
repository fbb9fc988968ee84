//! Runs a [`Plan`] on the simulator, and reports what happens as a stream of records.
//!
//! Steps run sequentially. Virtual time advances only during steps that take time, such as running
//! a program, typing a line, starting a process or waiting.

use crate::interpreter::{CheckedOutput, ReplyTimeout, WatchedCondition};
use crate::options::{Options, Pacer, Reseed, Sampler};
use crate::record::{Silence, Sink, Summary};
use crate::simulator::Runner;
use crate::simulator::query::RunCopy;
use crate::simulator::view::WorldView;
use sim_core::time::Time;
use sim_engine::invariants::Report;
use sim_engine::world::{Observer, World};
use sim_scenario::condition::Condition;
use sim_scenario::plan::Plan;
use sim_scenario::query::ClientQuery;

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
pub fn run_paced(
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
