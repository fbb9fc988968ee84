//! The simulator as a [`Backend`] of the interpreter.

mod backend;
pub(super) mod changes;
mod copy;
mod early_exit;
pub(super) mod failure;
mod faults;
mod host_memory;
pub(super) mod invariants;
mod logs;
mod memory;
mod notes;
mod output;
pub(super) mod paused;
mod pending_faults;
mod progress;
pub(super) mod query;
mod replay;
mod service_cache;
mod time;
pub(super) mod timing;
pub(super) mod view;

use std::cell::RefCell;
use std::rc::Rc;

pub(crate) use invariants::describe_violation;

use crate::runner::cancellation::RunCancellation;
use crate::runner::interpreter::{Backend, ScriptState, TerminalHost, Terminals};
use crate::runner::record::{Ending, RecordEvent, Sink, Summary};
use crate::runner::{Finished, Halt, LiveLogs, Options, Pacer, RunResult, Sampler, setup};
use early_exit::EarlyEnd;
use faults::TrackedFaults;
use logs::{LogStore, SharedLogStore};
use notes::RecentChanges;
use sim_engine::invariants::{InvariantChecker, Report};
use sim_engine::network::NodeNo;
use sim_engine::stage::Simulation;
use sim_engine::stage::external::ExternalClients;
use sim_engine::workload::ClientGroups;
use sim_scenario::diagnostic::Diagnostic;
use sim_scenario::files::NodeFile;
use sim_scenario::plan::Plan;
use sim_scenario::step::{Command, Step};
use sim_store::time::{Span, Time};
use timing::listings::ListingReview;

/// A simulated run.
pub(super) struct Runner<'a> {
    plan: &'a Plan,
    options: &'a Options,
    sink: &'a mut dyn Sink,
    /// The sink's answer to `may_look`, which keeps calls of its hooks out of the event loop.
    sink_may_look: bool,
    pub(super) stage: Simulation,
    pub(super) script: ScriptState,
    pub(super) logs: SharedLogStore,
    /// The time at which the script started.
    began: Time,
    terminals: Terminals,
    early_end: EarlyEnd,
    /// The time of the next progress report.
    progress: Time,
    /// The event count at which the host's memory is checked next, or `None` in a small cluster.
    next_host_check: Option<u64>,
    /// The error once the host's memory has run out. Even a script that is not strict must end.
    host_memory_error: Option<Diagnostic>,
    faults: TrackedFaults,
    recent: RecentChanges,
    listings: ListingReview,
    /// The invariant checker, if checking is enabled.
    judge: Option<Rc<RefCell<InvariantChecker>>>,
    /// Decides whether to end the run, given the violations found so far.
    pub(super) is_enough: Option<&'a dyn Fn(&Report) -> bool>,
    pub(super) pacer: Option<Pacer<'a>>,
    /// The most virtual time that may pass between two calls of the pacer, if it is limited.
    pub(super) pace: Option<Span>,
    pub(super) sampler: Option<&'a mut dyn Sampler>,
    cancellation: Option<RunCancellation>,
}

/// The state of a run between two steps, detached from its plan.
pub(super) struct Suspended {
    pub(super) stage: Simulation,
    pub(super) script: ScriptState,
    pub(super) logs: SharedLogStore,
    began: Time,
    terminals: Terminals,
    faults: TrackedFaults,
    judge: Option<Rc<RefCell<InvariantChecker>>>,
}

impl Suspended {
    pub(super) fn resume<'a>(
        self,
        plan: &'a Plan,
        options: &'a Options,
        sink: &'a mut dyn Sink,
    ) -> Runner<'a> {
        let Suspended { stage: simulation, script, logs, began, terminals, faults, judge } = self;
        Runner {
            logs,
            began,
            terminals,
            faults,
            judge,
            ..Runner::on(simulation, script, plan, options, sink)
        }
    }

    /// Returns true if no timer or redis-cli process is pending. In that case, time can be advanced
    /// without a `Runner`.
    pub(super) fn is_idle(&self) -> bool {
        let Terminals { background, detached, .. } = &self.terminals;
        background.is_none()
            && detached.is_empty()
            && self.script.timers.is_empty()
            && self.script.standing.is_empty()
    }
}

impl<'a> Runner<'a> {
    pub(super) fn new(plan: &'a Plan, options: &'a Options, sink: &'a mut dyn Sink) -> Runner<'a> {
        let seed = options.seed.unwrap_or(plan.header.seed);
        let simulation = Simulation::new(setup::of(plan, seed));
        let mut script = ScriptState::new(plan, seed, options.until);
        script.enable_reports_for(sink);
        let mut runner = Runner::on(simulation, script, plan, options, sink);

        // Attach the observers.
        let world = &mut runner.stage.world;
        if !options.without_logs || shows_a_log_file(plan) {
            world.observe(Box::new(Rc::clone(&runner.logs)));
        }
        runner.judge = invariants::judge(plan, options, world);
        if let Some(judge) = &runner.judge {
            world.observe(Box::new(Rc::clone(judge)));
        }

        // Add the other participants: real servers, workloads and recorded clients.
        for (number, node) in (0..).zip(&plan.nodes) {
            if node.real {
                world.make_remote(NodeNo(number));
            }
        }
        runner.stage.workloads = ClientGroups::new(setup::workloads(plan, seed), world);
        if runner.judge.is_some() {
            runner.stage.workloads.track_replicas(world);
        }
        runner.stage.external = ExternalClients::from_recording(plan.recording.clone());
        runner
    }

    /// Creates a runner for an existing world.
    fn on(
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
            sink_may_look: sink.hooks().may_look(),
            sink,
            stage: simulation,
            script,
            logs: Rc::new(RefCell::new(logs)),
            began: Time::ZERO,
            terminals: Terminals::default(),
            early_end: EarlyEnd::default(),
            progress: Time::ZERO,
            next_host_check: memory::first_host_check(plan),
            host_memory_error: None,
            faults: TrackedFaults::default(),
            recent: RecentChanges::default(),
            listings: ListingReview::default(),
            judge: None,
            is_enough: None,
            pacer: None,
            pace: None,
            sampler: None,
            cancellation: RunCancellation::of_this_thread(),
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

    fn update_log_subscription(&mut self, awaits_start: bool) {
        let has_changed = self.logs.borrow_mut().update_subscription(awaits_start);
        if has_changed {
            self.stage.world.refresh_log_level();
        }
    }

    pub(super) fn interpreter(&mut self) -> &mut (dyn Backend<'a> + 'a) {
        self
    }

    pub(super) fn terminal_host(&mut self) -> &mut (dyn TerminalHost<'a> + 'a) {
        self
    }

    pub(super) fn suspend(self) -> Suspended {
        let Runner { stage: mut simulation, script, logs, began, terminals, faults, judge, .. } =
            self;
        // Exceeding the memory budget does not end a session. Its clients get an error reply
        // instead.
        simulation.world.stop_at_memory_overrun(false);
        Suspended { stage: simulation, script, logs, began, terminals, faults, judge }
    }

    /// Runs the plan to its end.
    pub(super) fn run(mut self) -> Finished {
        let result = self.start_and_run_script().and_then(|()| self.end_script());
        self.finish(result)
    }

    /// Reports the end of the run.
    fn finish(mut self, result: RunResult) -> Finished {
        if !matches!(result, Err(Halt::Cancelled)) {
            self.terminal_host().show_rest_of_background();
            self.interpreter().poll_failovers();
            self.script.report_notes(self.plan, self.sink);
        }
        let (ending, failure) = self.script.ending(self.plan, result);
        self.script.report_warnings(self.sink);

        self.stage.world.publish_pending_views();
        let Simulation { world, workloads, .. } = &self.stage;
        world.audit_at_end();
        for workload in workloads.workloads() {
            if ending == Ending::EXPECTATION_FAILED || !workload.is_running() {
                self.sink.hooks().look_at_unfinished(workload, world);
            }
        }

        let summary =
            Summary { ending, failure, stats: world.stats(), fingerprint: world.fingerprint() };
        let report =
            self.judge.take().map(|judge| judge.borrow_mut().report(world, workloads).clone());

        // Ignore cancellation by the sink, since the run is over anyway.
        let _ = self.emit(RecordEvent::End(Box::new(summary.clone())));
        Finished { summary, world: self.stage.world, began: self.began, report }
    }

    /// Executes the checks that are due at the end of a script.
    fn end_script(&mut self) -> RunResult {
        self.interpreter().end_script()?;
        self.check_all_faults_had_effect()?;
        // Flush the log lines written at the very end of the last step.
        self.show_fresh_logs()
    }

    /// Starts the cluster and executes the steps.
    pub(super) fn start_and_run_script(&mut self) -> RunResult {
        self.start_cluster()?;
        self.early_end.quiet_from = early_exit::quiet_from(&self.plan.steps, self.options);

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
        self.stage.world.stop_at_memory_overrun(true);
        self.settle()?;
        self.began = self.stage.now();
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
