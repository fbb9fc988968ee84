//! Runs a [`Plan`] and reports what happens as a stream of [records](record).
//!
//! The [`interpreter`] executes the steps on a backend. The functions here use the simulator as that backend.
//!
//! Steps run one after another. Virtual time passes only while a step takes time: while a program runs, a line is
//! typed, a process starts or something is waited for.

pub mod interpreter;
pub mod record;
pub mod session;
pub mod setup;
mod simulator;

#[cfg(test)]
mod tests;

use std::ops::ControlFlow;

pub(crate) use crate::runner::simulator::told;
pub use crate::runner::simulator::view::WorldView;

use crate::runner::interpreter::WatchedCondition;
use crate::runner::record::{Ending, Silence, Sink, Summary};
use crate::runner::simulator::{Runner, Suspended, ask};
use sim_engine::invariants::Report;
use sim_engine::network::NodeNo;
use sim_engine::stage::Stage;
use sim_engine::world::{Observer, World};
use sim_scenario::condition::Condition;
use sim_scenario::diagnostic::Diagnostic;
use sim_scenario::inquiry::Inquiry;
use sim_scenario::plan::Plan;
use sim_store::rng::Seed;
use sim_store::time::{Span, Time};

/// How a plan is run.
#[derive(Debug, Clone, Default)]
pub struct Options {
    /// Stop at this time, if not before.
    pub until: Option<Time>,
    /// Show these nodes' log lines as they are written.
    pub live_logs: LiveLogs,
    /// The seed, if it is to be another one than the plan's.
    pub seed: Option<Seed>,
    /// Logs are not read: what nodes would write is not even put together, unless a step shows a log file.
    pub without_logs: bool,
    /// Hold all [invariants](sim_engine::invariants) against the run. They are, too, if a step expects it.
    pub judged: bool,
    /// The end of the run does not matter: it ends as soon as the cluster is [at rest](Stage::is_at_rest) and the
    /// rest of the script only lets time pass and expects what is so then.
    pub ends_at_rest: bool,
    /// The same, although clients go on: as soon as the cluster has been at rest for so long that all of them
    /// have noticed.
    pub ends_despite_clients: bool,
}

/// A seed that takes the place of that of a plan in the middle of its run.
#[derive(Debug, Clone, Copy)]
pub struct LateSeed {
    /// When the new seed takes effect.
    pub from: Time,
    /// The new seed.
    pub seed: Seed,
}

/// A callback that runs between events, whenever a step lets virtual time pass. `Break` cancels the step.
pub type Pacer<'a> = &'a mut dyn FnMut(&mut Stage) -> ControlFlow<()>;

/// Whose log lines are shown as they are written.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum LiveLogs {
    /// None.
    #[default]
    None,
    /// These nodes'.
    Of(Vec<NodeNo>),
    /// Those of all nodes.
    All,
}

/// A run that is over.
#[derive(Debug)]
pub struct Finished {
    /// How it went.
    pub summary: Summary,
    /// The world as it was left.
    pub world: World,
    /// When the script began.
    pub began: Time,
    /// What was found of invariants, if they were held against the run.
    pub report: Option<Report>,
}

/// Carries out a plan.
pub fn run(plan: &Plan, options: &Options, sink: &mut dyn Sink) -> Finished {
    run_watched(plan, options, sink, None)
}

/// Carries out a plan while an observer watches the world.
pub fn run_watched(
    plan: &Plan,
    options: &Options,
    sink: &mut dyn Sink,
    observer: Option<Box<dyn Observer>>,
) -> Finished {
    run_paced(plan, options, sink, observer, None)
}

/// Runs a plan like [`run_watched`]. If the pacer cancels it, it ends as unheard.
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
        runner.stage.world.observe(observer);
    }
    runner.run()
}

/// Carries out a plan until invariants are broken that it is only run for. Then it ends as unheard.
pub fn run_until_broken(
    plan: &Plan,
    options: &Options,
    late_seed: Option<LateSeed>,
    is_enough: &dyn Fn(&Report) -> bool,
) -> Finished {
    let mut sink = Silence;
    let mut runner = Runner::new(plan, options, &mut sink);
    runner.is_enough = Some(is_enough);
    if let Some(LateSeed { from, seed }) = late_seed {
        runner.stage.world.reseed_at(from, seed);
    }
    runner.run()
}

/// Whether a condition is met now. `output` is what the last command has printed.
#[must_use]
pub fn holds(plan: &Plan, condition: &Condition, output: &str, world: &World) -> bool {
    WatchedCondition::new(plan, condition, output).holds(&WorldView(world))
}

/// Whether the reply to an inquiry would be so now, if it came within a second. It is asked in a copy of the
/// world.
#[must_use]
pub fn would_answer(plan: &Plan, inquiry: &Inquiry, world: &World) -> bool {
    let within = world.now() + Span::secs(1);
    let verdict = ask::in_copy(plan, plan.header.seed, inquiry, world.clone(), Some(within), None);
    matches!(verdict, Ok(Some(Ok(()))))
}

/// The reason why a run ends early.
#[derive(Debug)]
pub enum Halt {
    /// A step has failed.
    Failed(Ending, Diagnostic),
    /// The run has reached its horizon.
    TimeUp,
    /// The sink, the pacer or the backend has cancelled the run.
    Unheard,
}

/// The result of anything that can end a run.
pub type RunResult<T = ()> = Result<T, Halt>;
