//! Runs a [`Plan`] on the simulator, and reports what happens as a stream of records.
//!
//! Steps run sequentially. Virtual time advances only during steps that take time, such as running
//! a program, typing a line, starting a process or waiting.

use crate::finished::Finished;
use crate::interpreter::{CheckedOutput, WatchedCondition};
use crate::options::{Options, Pacer, Reseed, Sampler};
use crate::record::{Silence, Sink};
use crate::simulator::Runner;
use crate::simulator::view::WorldView;
use sim_engine::{Observer, Report, World};
use sim_scenario::condition::Condition;
use sim_scenario::plan::Plan;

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
/// [`Ending::Unheard`](crate::Ending::Unheard).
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
/// with [`Ending::Unheard`](crate::Ending::Unheard).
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
