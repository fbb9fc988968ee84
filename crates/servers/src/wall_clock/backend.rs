//! The interpreter [`Backend`] that runs scenarios on real servers in wall-clock time.

use std::process::Command;
use std::time::Instant;

use crate::process::RealServerError;
use crate::virtual_time::ServerTraceEvent;
use crate::wall_clock::cluster::{RealCluster, wall_time};
use crate::wall_clock::poller::NodePoller;
use crate::wall_clock::sockets::{AddressMode, Sockets};
use crate::wall_clock::terminal::{FinishedCli, RealTerminal};
use crate::wall_clock::view::RealView;
use crate::wall_clock::workload::{RealWorkload, is_counter_supported};
use sim_core::{Seed, Span, Time};
use sim_engine::{
    Counter, Fault, FaultError, Invariant, NodeNo, ProcessStatus, Transport, WorkloadSummary,
};
use sim_runner::interpreter::{Backend, ClusterView, ScriptEvent, ScriptState, WaitGoal};
use sim_runner::{Channel, Ending, Halt, Job, Record, RecordEvent, RunResult, Sink, StepDuration};
use sim_scenario::diagnostic::Diagnostic;
use sim_scenario::plan::Plan;
use sim_scenario::step::RedisCli;
use sim_scenario::{ByteSpan, NodeFile};

/// The interval at which `wait until` queries the nodes.
const WAIT_POLL_INTERVAL: Span = Span::millis(10);
/// The job of every redis-cli that no step waits for.
const DETACHED_JOB: Job = Job::Beside(0);

/// A run of a scenario on real servers.
pub(crate) struct RealRun<'a, 's> {
    plan: &'a Plan,
    pub(crate) cluster: RealCluster<'a>,
    pub(crate) poller: NodePoller,
    pub(crate) started: Instant,
    sink: &'s mut dyn Sink,
    script: ScriptState,
    sockets: Sockets,
    /// The nodes to start as soon as their processes have exited.
    pending_starts: Vec<NodeNo>,
    terminals: Vec<TerminalJob>,
    workloads: Vec<RealWorkload>,
    /// The system error or allow-list refusal that cancelled the run.
    error: Option<RealServerError>,
}

struct TerminalJob {
    job: Job,
    terminal: RealTerminal,
}

impl<'a, 's> RealRun<'a, 's> {
    pub(crate) fn new(cluster: RealCluster<'a>, seed: Seed, sink: &'s mut dyn Sink) -> Self {
        let plan = cluster.plan;
        let started = Instant::now();
        let ports = plan.roster.all().map(|node| cluster.direct_port(node));
        let poller = NodePoller::start(started, ports);
        let sockets = Sockets::new(
            started,
            cluster.addresses.clone(),
            cluster.allowlist.clone(),
            AddressMode::Scenario,
        );

        RealRun {
            plan,
            poller,
            started,
            sink,
            script: ScriptState::new(plan, seed, None),
            sockets,
            pending_starts: Vec::new(),
            terminals: Vec::new(),
            workloads: RealWorkload::create_all(&cluster, seed),
            error: None,
            cluster,
        }
    }

    /// Executes the script, and returns how it ended along with the failure, if any.
    pub(crate) fn run(&mut self) -> Result<(Ending, Option<Diagnostic>), RealServerError> {
        // In a trace, every process begins with a start, even if it was running before the script.
        let nodes = self.plan.roster.all();
        let running: Vec<NodeNo> =
            nodes.filter(|&node| self.status(node) == ProcessStatus::Running).collect();
        self.poller.wait_for_first_polls(running.len());
        for node in running {
            self.poller.add_at(Time::ZERO, ServerTraceEvent::Fault(Fault::Start(node)));
        }

        let result = self.interpreter().run_script().and_then(|()| self.interpreter().end_script());
        let result = self.check().and(result);
        self.terminals.clear();
        self.workloads.clear();

        match self.error.take() {
            Some(error) => Err(error),
            None => Ok(self.script.run_outcome(self.plan, result)),
        }
    }

    fn interpreter(&mut self) -> &mut (dyn Backend<'a> + '_) {
        self
    }

    /// Cancels the run because of the step at `span`.
    fn cancel(&mut self, error: impl Into<RealServerError>, span: ByteSpan) -> Halt {
        self.error.get_or_insert(match error.into() {
            RealServerError::NotAllowed(reason) => {
                let step = self.plan.steps.iter().find(|step| step.span == span);
                let step = step.map(|step| step.text.clone()).unwrap_or_default();
                RealServerError::StepNotAllowed { step, span, reason }
            }
            other => other,
        });
        Halt::Cancelled
    }

    /// Halts the run if an earlier operation recorded an error that it could not return.
    fn check(&mut self) -> RunResult {
        match self.sockets.last_rejection.take() {
            Some(refusal) => Err(self.cancel(refusal, self.script.span.clone())),
            None if self.error.is_some() => Err(Halt::Cancelled),
            None => Ok(()),
        }
    }

    /// Updates the process states and services the terminals.
    fn poll(&mut self) -> RunResult {
        let whole_file = 0..0;
        self.cluster.poll().map_err(|error| self.cancel(error, whole_file))?;
        for node in std::mem::take(&mut self.pending_starts) {
            self.start_when_down(node);
        }

        let now = self.now();
        for TerminalJob { terminal, .. } in &mut self.terminals {
            if let Err(refusal) = terminal.poll(now) {
                let span = terminal.span.clone();
                return Err(self.cancel(refusal, span));
            }
        }

        // No step waits for a detached redis-cli, so its output is reported here.
        while self.find_terminal(DETACHED_JOB, |terminal| !terminal.is_running).is_some() {
            self.finish_terminal(DETACHED_JOB)?;
        }
        self.check()
    }

    fn find_terminal(&self, job: Job, is_wanted: impl Fn(&RealTerminal) -> bool) -> Option<usize> {
        self.terminals.iter().position(|entry| entry.job == job && is_wanted(&entry.terminal))
    }

    fn start_terminal(&mut self, job: Job, cli: &RedisCli, typing_delay: Span) -> RunResult {
        let span = self.script.span.clone();
        let terminal = RealTerminal::start(&self.cluster, cli, span.clone(), typing_delay);
        let terminal = terminal.map_err(|error| self.cancel(error, span))?;
        self.terminals.push(TerminalJob { job, terminal });
        Ok(())
    }

    /// Reports the output of a redis-cli that has exited.
    fn finish_terminal(&mut self, job: Job) -> RunResult {
        let Some(index) = self.find_terminal(job, |terminal| !terminal.is_running) else {
            return Ok(());
        };
        let terminal = self.terminals.remove(index).terminal;
        let span = terminal.span.clone();
        let FinishedCli { cli, text, piped_output, exit_code } =
            terminal.finish(&self.cluster.addresses)?;

        if matches!(job, Job::Beside(_)) {
            let now = self.now();
            self.script.record_unawaited_cli(
                now,
                span,
                cli,
                text.clone(),
                &piped_output,
                exit_code,
            );
        } else {
            self.script.set_cli_output(cli, text.clone(), &piped_output, exit_code);
        }
        self.emit(RecordEvent::Output(job, Channel::Stdout, text))?;
        self.emit(RecordEvent::Exited(job, exit_code))
    }

    fn workload(&mut self, name: &str) -> Option<&mut RealWorkload> {
        self.workloads.iter_mut().find(|workload| workload.name == name)
    }

    /// Runs the event loop until `is_done` returns true.
    fn run_until(&mut self, is_done: impl Fn(&mut Self) -> bool) -> RunResult {
        while !is_done(self) {
            if !self.tick(self.script.time_limit)? {
                return Err(Halt::TimeLimit);
            }
        }
        Ok(())
    }
}

impl<'a> Backend<'a> for RealRun<'a, '_> {
    fn plan(&self) -> &'a Plan {
        self.plan
    }

    fn script(&self) -> &ScriptState {
        &self.script
    }

    fn script_mut(&mut self) -> &mut ScriptState {
        &mut self.script
    }

    fn emit(&mut self, what: RecordEvent) -> RunResult {
        // The collector never cancels a run, so the result can be ignored.
        let _ = self.sink.record(&Record { at: self.sockets.now(), wall: wall_time(), what });
        self.check()
    }

    fn notify(&mut self, event: ScriptEvent<'_>) -> RunResult {
        if matches!(event, ScriptEvent::Starting) { self.poll() } else { self.check() }
    }

    fn now(&self) -> Time {
        self.sockets.now()
    }

    fn has_virtual_time(&self) -> bool {
        false
    }

    fn tick(&mut self, end: Time) -> RunResult<bool> {
        // Check for errors first, so that they are attributed to the current step and not to a
        // timer.
        self.check()?;
        let has_time = self.now() < end;
        self.sockets.poll(end.min(self.script.next_timer()));
        self.poll()?;
        self.interpreter().poll_processes()?;
        self.interpreter().run_due_timers()?;
        Ok(has_time)
    }

    fn advance(&mut self, time: Time) -> RunResult {
        self.interpreter().advance_until(time, &mut |_| false).map(drop)
    }

    fn wait_for(&mut self, goal: &mut WaitGoal<'_>, deadline: Time) -> RunResult<bool> {
        while !goal.is_reached(&*self.view()) {
            if self.now() >= deadline {
                return Ok(false);
            }
            self.advance(deadline.min(self.now() + WAIT_POLL_INTERVAL))?;
        }
        Ok(true)
    }

    fn status(&self, node: NodeNo) -> ProcessStatus {
        match self.cluster.status(node) {
            ProcessStatus::Crashing if self.pending_starts.contains(&node) => {
                ProcessStatus::Starting
            }
            status => status,
        }
    }

    fn view(&self) -> Box<dyn ClusterView + '_> {
        Box::new(RealView::new(&self.cluster))
    }

    fn file(&self, node: NodeNo, file: NodeFile) -> Option<String> {
        self.cluster.file(node, file)
    }

    fn startup_error(&self, node: NodeNo) -> String {
        self.cluster.last_log_line(node)
    }

    /// This backend is only used for comparisons, which leave out the invariants.
    fn expect_invariants(&mut self, _: &[Invariant], text: &str) -> RunResult {
        let remark =
            Some(StepDuration::skip_note("invariants cannot be checked on the wall clock"));
        self.emit(RecordEvent::Step(
            text.to_owned(),
            StepDuration { time: Span::ZERO, already: remark },
        ))
    }

    fn apply(&mut self, fault: &Fault) -> Result<(), FaultError> {
        if let Fault::Start(node) = *fault
            && self.cluster.is_exiting(node)
        {
            self.start_when_down(node);
            return Ok(());
        }
        self.cluster.check(fault)?;
        if let Err(error) = self.cluster.apply(fault, &self.poller) {
            self.cancel(error, 0..0);
        }
        Ok(())
    }

    fn start_when_down(&mut self, node: NodeNo) {
        match self.cluster.status(node) {
            ProcessStatus::Down => drop(self.apply(&Fault::Start(node))),
            _ => self.pending_starts.push(node),
        }
    }

    fn transport(&mut self) -> &mut dyn Transport {
        &mut self.sockets
    }

    fn server_version(&self) -> String {
        let output = Command::new(&self.cluster.program.path).arg("--version").output();
        let Ok(output) = output else { return String::new() };
        String::from_utf8_lossy(&output.stdout).into_owned()
    }

    fn run_redis_cli(&mut self, cli: &RedisCli) -> RunResult {
        self.start_terminal(Job::Foreground, cli, self.plan.header.typing_delay)?;

        // A background job stays in the foreground until all its input has been typed.
        self.run_until(|run| {
            let released = run.find_terminal(Job::Foreground, |terminal| {
                !terminal.is_running || terminal.can_move_to_background()
            });
            released.is_some()
        })?;
        if let Some(index) =
            self.find_terminal(Job::Foreground, RealTerminal::can_move_to_background)
        {
            self.terminals[index].job = Job::Background;
        }
        self.finish_terminal(Job::Foreground)
    }

    fn spawn_redis_cli(&mut self, cli: &RedisCli) -> RunResult {
        self.start_terminal(DETACHED_JOB, cli, Span::ZERO)
    }

    fn background_is_running(&self) -> Option<bool> {
        let background = self.terminals.iter().find(|entry| entry.job == Job::Background)?;
        Some(background.terminal.is_running)
    }

    fn any_redis_cli_is_running(&self) -> bool {
        self.terminals.iter().any(|entry| entry.terminal.is_running)
    }

    fn end_background(&mut self) -> RunResult {
        self.finish_terminal(Job::Background)
    }

    fn start_workload(&mut self, name: &str) {
        let RealCluster { addresses, allowlist, .. } = &self.cluster;
        let sockets =
            Sockets::new(self.started, addresses.clone(), allowlist.clone(), AddressMode::Real);
        if let Some(workload) = self.workload(name) {
            workload.start(sockets);
        }
    }

    fn workload_is_running(&mut self, name: &str) -> bool {
        self.workload(name).is_some_and(|workload| workload.is_running())
    }

    fn stop_workload(&mut self, name: &str) -> RunResult {
        if let Some(workload) = self.workload(name) {
            workload.stop();
        }
        self.run_until(|run| !run.workload_is_running(name))
    }

    fn workload_summary(&mut self, name: &str) -> RunResult<Option<WorkloadSummary>> {
        let now = self.now();
        let Some(workload) = self.workload(name) else { return Ok(None) };
        let audit = workload.audit(now);
        self.run_until(|_| audit.is_finished())?;
        Ok(Some(audit.join().unwrap_or_else(|payload| std::panic::resume_unwind(payload))))
    }

    fn supports_counter(&self, counter: Counter) -> bool {
        is_counter_supported(counter)
    }
}
