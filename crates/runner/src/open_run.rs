//! A run that stays open after its script, so that a program can continue it.
//!
//! Unlike a [session](crate::session), it has no external clients and is never replayed. It can
//! therefore accept typed faults and every kind of step, including loops and input for redis-cli.

use sim_scenario::Warning;
use std::ops::ControlFlow;

use crate::halt::{Halt, RunResult};
use crate::interpreter::{Backend, ClusterView, describe_status, reasons};
pub(crate) use crate::interpreter::{NoReply, RedirectPolicy};
use crate::options::Options;
use crate::record::{Ending, Job, Record, RecordEvent, Silence, Sink};
use crate::session::affects_parsing;
use crate::simulator::view::WorldView;
use crate::simulator::{Runner, SuspendedRun};
use sim_core::{Args, Reply, Span, Time};
use sim_engine::{Fault, FaultError, NodeNo, Observer, Simulation};
use sim_scenario::diagnostic::Diagnostic;
use sim_scenario::durations::human_readable;
use sim_scenario::plan::continuation::{self, TIME_MAX};
use sim_scenario::plan::{Plan, PlannedStep};
use sim_scenario::step::{AmbiguousWrite, Step};

const IS_SUSPENDED: &str = "the run is only taken for the duration of `with_runner`";

/// A simulated run that its caller drives. It keeps all logs and checks all invariants, because any
/// later step may need them.
pub struct OpenRun {
    /// The scenario. Of the executed steps, it keeps only those that later ones may depend on.
    plan: Plan,
    run: Option<SuspendedRun>,
    /// The number of the next step, which seeds its random choices.
    next_step_number: u64,
    /// The time that a step may take beyond the durations that it states.
    step_limit: Span,
}

impl OpenRun {
    /// Creates the run at time zero.
    ///
    /// # Errors
    /// Fails if the cluster does not fit in memory.
    pub fn new(plan: Plan, observers: Vec<Box<dyn Observer>>) -> RunResult<OpenRun> {
        let options = Options { judged: true, ..Options::default() };
        let mut null_sink = Silence;
        let mut runner = Runner::new(&plan, &options, &mut null_sink);
        runner.script.enable_warnings();
        runner.check_node_tables()?;
        runner.logs.borrow_mut().keep_all();
        for observer in observers {
            runner.simulation.world.observe(observer);
        }

        let run = Some(runner.suspend());
        Ok(OpenRun { step_limit: plan.header.limit, plan, run, next_step_number: 0 })
    }

    /// Starts the plan's workloads and executes its script. Call this once, before any other step.
    ///
    /// # Errors
    /// Fails if a step fails.
    pub fn run_script(&mut self) -> RunResult {
        let horizon = self.simulation().now() + self.step_limit;
        self.with_runner(horizon, &mut Silence, |runner| match runner.start_and_run_script() {
            Err(Halt::TimeLimit) => {
                Err(Halt::Failed(Ending::Limit, runner.script.limit_reached(runner.plan())))
            }
            outcome => outcome,
        })?;

        for step in std::mem::take(&mut self.plan.steps) {
            self.record_step(step);
        }
        Ok(())
    }

    #[must_use]
    pub fn plan(&self) -> &Plan {
        &self.plan
    }

    #[must_use]
    pub fn simulation(&self) -> &Simulation {
        &self.run.as_ref().expect(IS_SUSPENDED).simulation
    }

    pub fn simulation_mut(&mut self) -> &mut Simulation {
        &mut self.run.as_mut().expect(IS_SUSPENDED).simulation
    }

    /// Returns the warnings that the run would have if its script ended now.
    #[must_use]
    pub fn warnings(&self) -> Vec<Warning> {
        let run = self.run.as_ref().expect(IS_SUSPENDED);
        run.script.final_warnings(&self.plan, &WorldView(&run.simulation.world))
    }

    /// Describes each member that is not running or reports `cluster_state:fail`.
    #[must_use]
    pub fn unhealthy_nodes(&self) -> Vec<String> {
        let view = WorldView(&self.simulation().world);
        let mut descriptions = Vec::new();
        for node in self.plan.roster.members() {
            let name = self.plan.name(node);
            if !view.is_up(node) {
                descriptions.push(format!("{name} is {}", describe_status(&view, node)));
            } else if let Some(reason) = reasons::ClusterDownReason::of(&self.plan, &view, node) {
                descriptions.push(format!("{name} reports fail: {}", reason.describe(false)));
            }
        }
        descriptions
    }

    /// Returns a node's log file.
    #[must_use]
    pub fn log(&self, node: NodeNo) -> String {
        let logs = self.run.as_ref().expect(IS_SUSPENDED).logs.borrow();
        logs.lines_of(node).map(|line| format!("{line}\n")).collect()
    }

    /// Parses steps without executing them.
    ///
    /// # Errors
    /// Fails if a line is invalid.
    pub fn parse(&mut self, lines: &[&str]) -> Result<Vec<PlannedStep>, Vec<Diagnostic>> {
        continuation::parse(&mut self.plan, lines)
    }

    /// Executes a step and returns the text that it prints.
    ///
    /// # Errors
    /// Fails if the step fails, or a scheduled step that becomes due meanwhile.
    pub fn execute(&mut self, step: PlannedStep) -> RunResult<String> {
        let begin = self.simulation().now();
        let deadline = continuation::latest_explicit_end(&step, begin) + self.step_limit;
        let index = self.plan.steps.len();
        let number = self.next_step_number;
        let mut printed = StepOutput::default();
        let outcome = self.with_runner(deadline, &mut printed, |runner| {
            let outcome = runner.interpreter().run_step(index, number, &step);
            runner.terminal_host().kill_abandoned_cli();
            outcome
        });

        // The limit applies to this step alone, so the usual message about the run would be wrong.
        let timed_out = |label: String| {
            let message =
                format!("timed out after {}", human_readable(self.simulation().now().since(begin)));
            Err(Halt::Failed(Ending::Limit, Diagnostic::new(message, step.span.clone(), label)))
        };
        match outcome {
            Err(Halt::TimeLimit) => return timed_out("during this step".to_owned()),
            Err(Halt::Failed(Ending::Limit, failure)) => return timed_out(failure.label),
            outcome => outcome?,
        }

        let StepOutput(mut output) = printed;
        // A background redis-cli also prints between steps, when no sink collects its output.
        if matches!(step.step, Step::WaitForCli(_)) {
            output.clone_from(&self.run.as_ref().expect(IS_SUSPENDED).script.output);
        }
        self.record_step(step);
        Ok(output)
    }

    /// Applies a fault that lasts until it is repaired.
    ///
    /// # Errors
    /// Fails if the fault is not applicable.
    pub fn apply(&mut self, fault: &Fault) -> Result<(), FaultError> {
        self.with_runner(TIME_MAX, &mut Silence, |runner| {
            runner.interpreter().apply_permanently(fault)
        })
    }

    /// Advances virtual time to `time`.
    ///
    /// # Errors
    /// Fails if a scheduled step fails.
    pub fn advance_to(&mut self, time: Time) -> RunResult {
        self.with_runner(TIME_MAX, &mut Silence, |runner| runner.advance_to(time))
    }

    /// Advances time until `done` returns true. Returns false if `deadline` is reached first.
    ///
    /// # Errors
    /// Fails if a scheduled step fails.
    pub fn advance_until(
        &mut self,
        deadline: Time,
        done: &dyn Fn(&Simulation) -> bool,
    ) -> RunResult<bool> {
        self.with_runner(TIME_MAX, &mut Silence, |runner| runner.advance_until(deadline, done))
    }

    /// Sends a command on a new connection, and advances time until it completes.
    ///
    /// # Errors
    /// Fails if a scheduled step fails.
    pub fn request(
        &mut self,
        node: NodeNo,
        policy: RedirectPolicy,
        command: Args,
        deadline: Time,
    ) -> RunResult<Result<Reply, NoReply>> {
        self.with_runner(TIME_MAX, &mut Silence, |runner| {
            runner.interpreter().request(node, policy, command, deadline)
        })
    }

    fn record_step(&mut self, step: PlannedStep) {
        if !step.step.is_assertion() {
            self.next_step_number += 1;
        }
        if affects_parsing(&step.step) || !AmbiguousWrite::find_all(&step.text).is_empty() {
            self.plan.steps.push(step);
        }
    }

    fn with_runner<T>(
        &mut self,
        horizon: Time,
        sink: &mut dyn Sink,
        action: impl FnOnce(&mut Runner<'_>) -> T,
    ) -> T {
        let mut run = self.run.take().expect(IS_SUSPENDED);
        run.script.time_limit = horizon.min(TIME_MAX);
        // A query on a copy of the world takes its horizon from the plan.
        self.plan.header.limit = run.script.time_limit.since(Time::ZERO);

        let options = Options::default();
        let mut runner = run.resume(&self.plan, &options, sink);
        let outcome = action(&mut runner);
        runner.script.review_differences(&self.plan, runner.simulation.world.known_differences());
        self.run = Some(runner.suspend());
        outcome
    }
}

/// Collects the text that the current step prints.
#[derive(Debug, Default)]
struct StepOutput(String);

impl Sink for StepOutput {
    fn record(&mut self, record: &Record) -> ControlFlow<()> {
        match &record.what {
            RecordEvent::Output(Job::Foreground | Job::Beside(_), _, text) => self.0 += text,
            RecordEvent::Typed(line) => self.0 += &format!("{line}\n"),
            RecordEvent::Pod(event) => self.0 += &format!("{}\n", event.text),
            RecordEvent::Log { line, node: None } => self.0 += &format!("{line}\n"),
            RecordEvent::Log { line, node: Some(node) } => self.0 += &format!("{node} | {line}\n"),
            _ => {}
        }
        ControlFlow::Continue(())
    }
}
