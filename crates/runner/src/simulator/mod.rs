//! The simulator as a [`Backend`] of the interpreter.

mod backend;
pub(crate) mod changes;
mod copy;
mod early_exit;
pub(crate) mod failure;
mod faults;
mod host_memory;
pub(crate) mod invariants;
mod logs;
mod look_ahead;
mod memory;
mod notes;
mod output;
mod parking;
pub(crate) mod paused;
mod pending_faults;
mod progress;
pub(super) mod query;
mod replay;
mod service_cache;
mod time;
pub(crate) mod timing;
pub(crate) mod view;

use std::cell::RefCell;
use std::rc::Rc;

use crate::cancellation::RunCancellation;
use crate::finished::Finished;
use crate::halt::{Halt, RunResult};
use crate::interpreter::{Backend, ScriptState, TerminalHost, Terminals};
use crate::options::{LiveLogs, Options, Pacer, Sampler};
use crate::record::{Ending, RecordEvent, Sink, Summary};
use crate::setup;
use early_exit::EarlyExitState;
use faults::TrackedFaults;
use logs::{LogStore, SharedLogStore};
use look_ahead::QuickReturn;
use notes::RecentChanges;
use parking::ParkingPermit;
use sim_core::{Span, Time};
use sim_engine::{ClientGroups, ExternalClients, InvariantChecker, NodeNo, Report, Simulation};
use sim_scenario::NodeFile;
use sim_scenario::diagnostic::Diagnostic;
use sim_scenario::plan::Plan;
use sim_scenario::step::{Command, Step};
use timing::assertions::TransientFailureLog;
use timing::listings::ListingReview;

/// A simulated run.
pub(super) struct Runner<'a> {
    plan: &'a Plan,
    options: &'a Options,
    sink: &'a mut dyn Sink,
    /// The sink's answer to `may_inspect`, which keeps calls of its hooks out of the event loop.
    sink_may_inspect: bool,
    pub(super) simulation: Simulation,
    pub(super) script: ScriptState,
    pub(super) logs: SharedLogStore,
    /// The time at which the script started.
    started_at: Time,
    terminals: Terminals,
    early_exit: EarlyExitState,
    /// The time of the next progress report.
    next_progress_time: Time,
    /// The event count at which the host's memory is checked next, or `None` in a small cluster.
    next_host_check: Option<u64>,
    /// The error once the host's memory has run out. Even a script that is not strict must end.
    host_memory_error: Option<Diagnostic>,
    faults: TrackedFaults,
    recent_changes: RecentChanges,
    listings: ListingReview,
    quick_return: Option<QuickReturn>,
    has_watched_return: bool,
    /// The invariant checker, if checking is enabled.
    checker: Option<Rc<RefCell<InvariantChecker>>>,
    failure_log: Option<Rc<RefCell<TransientFailureLog>>>,
    parking: ParkingPermit,
    /// Decides whether to end the run, given the violations found so far.
    pub(super) should_stop: Option<&'a dyn Fn(&Report) -> bool>,
    pub(super) pacer: Option<Pacer<'a>>,
    /// The most virtual time that may pass between two calls of the pacer, if it is limited.
    pub(super) pacer_interval: Option<Span>,
    pub(super) sampler: Option<&'a mut dyn Sampler>,
    cancellation: Option<RunCancellation>,
}

/// The state of a run between two steps, detached from its plan.
pub(super) struct SuspendedRun {
    pub(super) simulation: Simulation,
    pub(super) script: ScriptState,
    pub(super) logs: SharedLogStore,
    started_at: Time,
    terminals: Terminals,
    faults: TrackedFaults,
    checker: Option<Rc<RefCell<InvariantChecker>>>,
}

impl SuspendedRun {
    pub(super) fn resume<'a>(
        self,
        plan: &'a Plan,
        options: &'a Options,
        sink: &'a mut dyn Sink,
    ) -> Runner<'a> {
        let SuspendedRun { simulation, script, logs, started_at, terminals, faults, checker } =
            self;
        Runner {
            logs,
            started_at,
            terminals,
            faults,
            checker,
            ..Runner::with_world(simulation, script, plan, options, sink)
        }
    }

    /// Returns true if no timer or redis-cli process is pending, and no exit can set a timer. In that
    /// case, time can be advanced without a `Runner`.
    pub(super) fn is_idle(&self) -> bool {
        let Terminals { background, detached, .. } = &self.terminals;
        background.is_none()
            && detached.is_empty()
            && self.script.timers.is_empty()
            && !self.script.timers.supervision.is_active()
            && self.script.always_checks.is_empty()
    }
}

impl<'a> Runner<'a> {
    pub(super) fn new(plan: &'a Plan, options: &'a Options, sink: &'a mut dyn Sink) -> Runner<'a> {
        let seed = options.seed.unwrap_or(plan.header.seed);
        let simulation = Simulation::new(setup::of(plan, seed));
        let mut script = ScriptState::new(plan, seed, options.until);
        script.enable_reports_for(sink);
        let mut runner = Runner::with_world(simulation, script, plan, options, sink);

        // Attach the observers.
        let world = &mut runner.simulation.world;
        if !options.without_logs || shows_a_log_file(plan) {
            world.observe(Box::new(Rc::clone(&runner.logs)));
        }
        runner.checker = invariants::create_checker(plan, options, world);
        if let Some(judge) = &runner.checker {
            world.observe(Box::new(Rc::clone(judge)));
        }

        // Add the other participants: real servers, workloads and recorded clients.
        for (number, node) in (0..).zip(&plan.nodes) {
            if node.real {
                world.make_remote(NodeNo(number));
            }
        }
        runner.simulation.workloads = ClientGroups::new(setup::workloads(plan, seed), world);
        if runner.checker.is_some() {
            runner.simulation.workloads.track_replicas(world);
        }
        runner.simulation.external = ExternalClients::from_recording(plan.recording.clone());
        runner
    }

    /// Creates a runner for an existing world.
    fn with_world(
        mut simulation: Simulation,
        script: ScriptState,
        plan: &'a Plan,
        options: &'a Options,
        sink: &'a mut dyn Sink,
    ) -> Runner<'a> {
        simulation.ignores_non_members = plan.ignores_non_members;
        let is_live = options.live_logs != LiveLogs::None;
        let logs = LogStore::new(plan.nodes.len(), &plan.steps, is_live);
        Runner {
            plan,
            options,
            sink_may_inspect: sink.hooks().may_inspect(),
            sink,
            simulation,
            script,
            logs: Rc::new(RefCell::new(logs)),
            started_at: Time::ZERO,
            terminals: Terminals::default(),
            early_exit: EarlyExitState::default(),
            next_progress_time: Time::ZERO,
            next_host_check: memory::first_host_check(plan),
            host_memory_error: None,
            faults: TrackedFaults::default(),
            recent_changes: RecentChanges::default(),
            listings: ListingReview::default(),
            quick_return: None,
            has_watched_return: false,
            checker: None,
            failure_log: None,
            parking: ParkingPermit::default(),
            should_stop: None,
            pacer: None,
            pacer_interval: None,
            sampler: None,
            cancellation: RunCancellation::for_current_thread(),
        }
    }

    /// Ends the run if it has been cancelled or is out of memory.
    #[inline(always)]
    fn check_limits(&mut self) -> RunResult {
        if self.cancellation.as_ref().is_some_and(RunCancellation::is_cancelled) {
            return Err(Halt::Cancelled);
        }
        self.check_host_memory()?;
        self.check_memory_budget()
    }

    fn update_log_subscription(&mut self) {
        let has_changed = self.logs.borrow_mut().update_subscription();
        if has_changed {
            self.simulation.world.refresh_log_level();
        }
    }

    pub(super) fn interpreter(&mut self) -> &mut (dyn Backend<'a> + 'a) {
        self
    }

    pub(super) fn terminal_host(&mut self) -> &mut (dyn TerminalHost<'a> + 'a) {
        self
    }

    pub(super) fn suspend(self) -> SuspendedRun {
        let Runner { mut simulation, script, logs, started_at, terminals, faults, checker, .. } =
            self;
        // Exceeding the memory budget does not end a session. Its clients get an error reply
        // instead.
        simulation.world.stop_at_memory_overrun(false);
        SuspendedRun { simulation, script, logs, started_at, terminals, faults, checker }
    }

    /// Runs the plan to its end.
    pub(super) fn run(mut self) -> Finished {
        self.plan_parking();
        let result = self.start_and_run_script().and_then(|()| self.end_script());
        self.finish(result)
    }

    fn finish(mut self, result: RunResult) -> Finished {
        let (summary, report) = self.conclude(result);
        let restart_loops = self.script.timers.supervision.probers.restart_loops();
        Finished {
            summary,
            world: self.simulation.world,
            began: self.started_at,
            report,
            restart_loops,
        }
    }

    /// Reports the end of the run, and returns its outcome and the report on its invariants.
    fn conclude(&mut self, result: RunResult) -> (Summary, Option<Report>) {
        if !matches!(result, Err(Halt::Cancelled)) {
            self.terminal_host().flush_background_output();
            self.interpreter().poll_failovers();
            self.script.review_differences(self.plan, self.simulation.world.known_differences());
            self.script.report_notes(self.plan, self.sink);
        }
        let (ending, failure) = self.script.run_outcome(self.plan, result);
        self.script.report_warnings(self.sink);

        self.simulation.world.publish_pending_views();
        let Simulation { world, workloads, .. } = &self.simulation;
        world.audit_at_end();
        for workload in workloads.workloads() {
            if ending == Ending::EXPECTATION_FAILED || !workload.is_running() {
                self.sink.hooks().inspect_unfinished_workload(workload, world);
            }
        }

        let summary =
            Summary { ending, failure, stats: world.stats(), fingerprint: world.fingerprint() };
        let report =
            self.checker.take().map(|judge| judge.borrow_mut().report(world, workloads).clone());

        // Ignore cancellation by the sink, since the run is over anyway.
        let _ = self.emit(RecordEvent::End(Box::new(summary.clone())));
        (summary, report)
    }

    /// Executes the checks that are due at the end of a script.
    fn end_script(&mut self) -> RunResult {
        self.interpreter().end_script()?;
        self.check_all_faults_had_effect()?;
        // Flush the log lines written at the very end of the last step.
        self.show_live_logs()
    }

    /// Starts the cluster and executes the steps.
    pub(super) fn start_and_run_script(&mut self) -> RunResult {
        self.start_cluster()?;
        self.early_exit.first_passive_step =
            early_exit::first_passive_step(&self.plan.steps, self.options);

        self.script.defer_failed_assertions();
        let result = if self.sink.hooks().notes().is_some() {
            self.run_reviewed_script()
        } else {
            self.interpreter().run_script()
        };
        self.script.with_deferred_failure(result)
    }

    fn start_cluster(&mut self) -> RunResult {
        self.emit(RecordEvent::Begin {
            title: self.plan.header.title.clone(),
            servers: self.plan.servers(),
            seed: self.script.seed,
            nodes: self.plan.nodes.len(),
        })?;
        self.check_node_tables()?;
        self.simulation.world.stop_at_memory_overrun(true);
        self.wait_for_startup()?;
        self.started_at = self.simulation.now();
        Ok(())
    }
}

/// Returns true if a step prints a node's log file. A later step may check that output, so logs
/// must be collected.
fn shows_a_log_file(plan: &Plan) -> bool {
    plan.steps.iter().any(|planned| shows_log_file(&planned.step))
}

pub(super) fn shows_log_file(step: &Step) -> bool {
    match step {
        Step::Command(Command::Cat(document)) => document.file == NodeFile::Log,
        Step::Command(Command::PipedLogs(..)) => true,
        _ => false,
    }
}
