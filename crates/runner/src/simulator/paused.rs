//! A run that is paused between two steps, and whose copies can continue with different steps.
//!
//! A copy behaves like a run of its plan from the start, provided that this plan has the same
//! settings and begins with the steps that have been executed. Invariants are checked, and no logs
//! are kept.

use std::cell::RefCell;
use std::ops::Range;
use std::rc::Rc;

use crate::finished::Finished;
use crate::interpreter::{ScriptState, Terminals};
use crate::options::{Options, Sampler};
use crate::record::{Silence, Sink};
use crate::simulator::faults::TrackedFaults;
use crate::simulator::{Runner, early_exit, shows_a_log_file};
use sim_core::Time;
use sim_engine::{InvariantChecker, Observer, Simulation};
use sim_scenario::plan::Plan;
use sim_scenario::plan::recording::is_recorded_session;

pub struct PausedRun {
    simulation: Simulation,
    script: ScriptState,
    started_at: Time,
    terminals: Terminals,
    faults: TrackedFaults,
    checker: Option<Rc<RefCell<InvariantChecker>>>,
}

/// The end of a run that was paused.
pub struct ResumedRunResult {
    pub finished: Finished,
    pub has_running_redis_cli: bool,
}

impl PausedRun {
    /// Returns false if a plan needs logs, recorded clients or real servers, which are not copied.
    #[must_use]
    pub fn supports(plan: &Plan) -> bool {
        !shows_a_log_file(plan)
            && !is_recorded_session(plan)
            && plan.recording.is_empty()
            && plan.nodes.iter().all(|node| !node.real)
    }

    /// Starts the cluster, and pauses before the first step. Returns `None` if that fails.
    #[must_use]
    pub fn start(plan: &Plan, observer: Box<dyn Observer>) -> Option<PausedRun> {
        let options = setup_options();
        let mut sink = Silence;
        let mut runner = Runner::new(plan, &options, &mut sink);
        runner.simulation.world.observe(observer);
        runner.simulation.cli.keep_journals();

        runner.start_cluster().ok()?;
        runner.interpreter().begin_script();
        Some(PausedRun::of(runner))
    }

    #[must_use]
    pub fn simulation(&self) -> &Simulation {
        &self.simulation
    }

    /// Copies the run. `observer` must be a copy of the one that the run was started with.
    #[must_use]
    pub fn fork(&self, observer: Box<dyn Observer>) -> PausedRun {
        let mut simulation = self.simulation.duplicate();
        simulation.world.reattach(observer);
        let checker =
            self.checker.as_ref().map(|checker| Rc::new(RefCell::new(checker.borrow().clone())));
        if let Some(checker) = &checker {
            simulation.world.reattach(Box::new(Rc::clone(checker)));
        }

        PausedRun {
            simulation,
            script: self.script.duplicate(),
            started_at: self.started_at,
            terminals: self.terminals.clone(),
            faults: self.faults.clone(),
            checker,
        }
    }

    /// Executes some steps of `plan`. Returns `None` if one of them fails.
    #[must_use]
    pub fn run_steps(
        self,
        plan: &Plan,
        indices: Range<usize>,
        sink: &mut dyn Sink,
    ) -> Option<PausedRun> {
        let options = setup_options();
        let mut runner = self.resume(plan, &options, sink);
        runner.interpreter().run_steps(indices).ok()?;
        Some(PausedRun::of(runner))
    }

    /// Lets time pass, as a `wait` step does. Returns `None` if a delayed step fails meanwhile.
    #[must_use]
    pub fn wait_until(
        self,
        plan: &Plan,
        time: Time,
        sampler: Option<&mut dyn Sampler>,
    ) -> Option<PausedRun> {
        let options = setup_options();
        let mut sink = Silence;
        let mut runner = self.resume(plan, &options, &mut sink);
        if let Some(sampler) = sampler {
            runner.sampler = Some(sampler);
        }
        runner.advance_to(time).ok()?;
        Some(PausedRun::of(runner))
    }

    /// Executes `plan` from the step at `first` to its end.
    pub fn finish(
        mut self,
        plan: &Plan,
        first: usize,
        options: &Options,
        sink: &mut dyn Sink,
    ) -> ResumedRunResult {
        self.simulation.cli.drop_journals();
        let mut runner = self.resume(plan, options, sink);
        runner.early_exit.first_passive_step = early_exit::first_passive_step(&plan.steps, options);
        runner.plan_parking();

        let steps = runner.interpreter().run_steps(first..plan.steps.len());
        let result = steps.and_then(|()| runner.end_script());
        let has_running_redis_cli = runner.simulation.cli.any_running();
        ResumedRunResult { finished: runner.finish(result), has_running_redis_cli }
    }

    fn of(runner: Runner<'_>) -> PausedRun {
        let Runner { simulation, script, started_at, terminals, faults, checker, .. } = runner;
        PausedRun { simulation, script, started_at, terminals, faults, checker }
    }

    fn resume<'a>(
        self,
        plan: &'a Plan,
        options: &'a Options,
        sink: &'a mut dyn Sink,
    ) -> Runner<'a> {
        let PausedRun { simulation, mut script, started_at, terminals, faults, checker } = self;
        script.time_limit = Time::ZERO + plan.header.limit;
        script.enable_reports_for(sink);
        Runner {
            started_at,
            terminals,
            faults,
            checker,
            ..Runner::with_world(simulation, script, plan, options, sink)
        }
    }
}

fn setup_options() -> Options {
    Options { judged: true, without_logs: true, ..Options::default() }
}
