//! A run of a scenario: the event loop that joins the servers, the script and the clients.

mod backend;
mod connections;
mod copies;
mod crashes;
mod imported_keys;
mod logs;
mod losses;
mod machines;
mod monitoring;
mod nodes;
mod polling;
mod properties;
mod read_back;
pub(crate) mod recording;
mod released_slots;
mod replicas;
mod service;
mod startup;
mod workloads;
mod written_keys;

pub(crate) use recording::TurnRecording;

use crate::process::lockstep::{Breakpoint, LockstepCluster, LockstepError, affinity};
use crate::virtual_time::allowlist_check::not_allowed_error;
use crate::virtual_time::{
    DebuggerStop, ExtraClients, RunError, ServerRun, ServerTraceEvent, Servers, preflight,
};
use connections::Connections;
use logs::LogCursors;
use nodes::RealNodes;
use properties::PropertyChecks;
use sim_core::{Span, Time};
use sim_engine::redis_cli::CliProcesses;
use sim_engine::{ClientOwner, DataRecord, MachineActions, Stats};
use sim_runner::interpreter::{Backend, ScriptState, TerminalHost, Terminals};
use sim_runner::{
    Ending, Halt, Options, Record, RecordEvent, RunResult, Sink, Summary, cancellation,
};
use sim_scenario::ByteSpan;
use sim_scenario::diagnostic::Diagnostic;
use sim_scenario::plan::Plan;
use workloads::WorkloadRuns;

/// How often progress is reported, in virtual time.
const PROGRESS_INTERVAL: Span = Span::millis(500);

/// Runs a plan on real servers and sends its records to `sink`. Of the options, `without_logs` and
/// `ends_despite_clients` do not apply.
///
/// # Errors
/// Fails if the plan does not pass [`preflight()`], or if a server cannot run on virtual time.
pub fn run(
    plan: &Plan,
    servers: &Servers,
    options: &Options,
    sink: &mut dyn Sink,
) -> Result<ServerRun, RunError> {
    run_with_debugger_stop(plan, servers, options, None, sink)
}

/// Like [`run()`], but can wait for a debugger.
///
/// # Errors
/// See [`run()`].
pub fn run_with_debugger_stop(
    plan: &Plan,
    servers: &Servers,
    options: &Options,
    stop: Option<DebuggerStop>,
    sink: &mut dyn Sink,
) -> Result<ServerRun, RunError> {
    run_with_setup(plan, servers, options, sink, None, |nodes| {
        nodes.configure_polling(plan);
        if let Some(DebuggerStop { node, at, on_stop }) = stop {
            let at = Time(at.0.saturating_add(nodes.warm_up.0));
            nodes.cluster().set_breakpoint(Breakpoint { node, at, on_stop });
        }
    })
}

/// Like [`run()`], but faster, because it rarely polls the nodes. The trace can miss changes that are
/// not logged, and the same seed may give a different run than with [`run()`].
///
/// # Errors
/// See [`run()`].
pub fn run_with_coarse_polling(
    plan: &Plan,
    servers: &Servers,
    options: &Options,
    sink: &mut dyn Sink,
) -> Result<ServerRun, RunError> {
    run_with_setup(plan, servers, options, sink, None, RealNodes::use_coarse_polling)
}

/// Like [`run_with_coarse_polling()`], but only for a script's output, the crashes and the logged changes. It
/// collects no evidence for invariants, conditions or the records of service and data.
///
/// # Errors
/// See [`run()`].
pub fn run_unchecked(
    plan: &Plan,
    servers: &Servers,
    options: &Options,
    sink: &mut dyn Sink,
) -> Result<ServerRun, RunError> {
    run_with_setup(plan, servers, options, sink, None, RealNodes::use_minimal_polling)
}

/// Like [`run()`] for a copy of `original` from which expectations have been removed. The nodes are
/// queried as for `original`, so that both give the same run.
///
/// # Errors
/// See [`run()`].
pub fn run_variant(
    plan: &Plan,
    original: &Plan,
    servers: &Servers,
    options: &Options,
    sink: &mut dyn Sink,
) -> Result<ServerRun, RunError> {
    run_with_setup(plan, servers, options, sink, None, |nodes| nodes.configure_polling(original))
}

/// Like [`run()`], with further clients that act from the start of the script.
///
/// # Errors
/// See [`run()`].
pub fn run_with_clients(
    plan: &Plan,
    servers: &Servers,
    options: &Options,
    clients: ExtraClients<'_>,
    sink: &mut dyn Sink,
) -> Result<ServerRun, RunError> {
    run_with_setup(plan, servers, options, sink, Some(clients), |nodes| {
        nodes.configure_polling(plan)
    })
}

/// Runs a plan. `adjust` can change the polling or set a breakpoint before any node starts.
fn run_with_setup(
    plan: &Plan,
    servers: &Servers,
    options: &Options,
    sink: &mut dyn Sink,
    extra_clients: Option<ExtraClients<'_>>,
    adjust: impl FnOnce(&mut RealNodes),
) -> Result<ServerRun, RunError> {
    preflight(plan, servers).map_err(RunError::Unsupported)?;

    let seed = options.seed.unwrap_or(plan.header.seed);
    let mut nodes = startup::prepare(plan, servers, seed)?;
    adjust(&mut nodes);

    let paths = nodes.with_cluster(|cluster| cluster.paths().clone());
    let run = VirtualRun {
        plan,
        servers,
        sink,
        script: ScriptState::new(plan, seed, options.until),
        net: Connections::new(nodes),
        cli_processes: CliProcesses::new(seed),
        terminals: Terminals::default(),
        workloads: WorkloadRuns::new(plan, seed),
        actions: MachineActions::default(),
        logs: LogCursors::new(plan, options.live_logs.clone()),
        properties: PropertyChecks::new(plan, options, paths),
        extra_clients: extra_clients.map(|clients| clients as ExtraClients<'_>),
        extra_clients_due: None,
        crash_step: None,
        started_at: Time::ZERO,
        next_progress: Time::ZERO,
        error: None,
    };
    let result = run.execute();
    affinity::release_thread();
    result
}

struct VirtualRun<'a> {
    plan: &'a Plan,
    servers: &'a Servers,
    sink: &'a mut dyn Sink,
    script: ScriptState,
    net: Connections,
    cli_processes: CliProcesses,
    terminals: Terminals,
    workloads: WorkloadRuns,
    actions: MachineActions,
    logs: LogCursors,
    properties: Option<PropertyChecks<'a>>,
    extra_clients: Option<ExtraClients<'a>>,
    extra_clients_due: Option<Time>,
    /// The step during which the first crash began.
    crash_step: Option<ByteSpan>,
    started_at: Time,
    next_progress: Time,
    /// The error that cancelled the run.
    error: Option<RunError>,
}

impl<'a> VirtualRun<'a> {
    fn interpreter(&mut self) -> &mut (dyn Backend<'a> + 'a) {
        self
    }

    fn terminal_host(&mut self) -> &mut (dyn TerminalHost<'a> + 'a) {
        self
    }

    /// Runs the script to its end, and collects the results.
    fn execute(mut self) -> Result<ServerRun, RunError> {
        // Looking for warnings can query the servers, so it must not depend on the sink.
        self.script.enable_warnings();
        let result = self.run_script();
        self.interpreter().poll_failovers();
        self.script.report_notes(self.plan, self.sink);
        self.script.report_warnings(self.sink);

        // The final view must be current however the script ended.
        self.net.nodes.refresh();
        // A problem that the final check finds takes precedence over the script's result.
        let result = self.check().and(result);
        if let Some(error) = self.error.take() {
            return Err(error);
        }

        // From here on, ignore cancellation by the sink, since the run is over anyway.
        if !matches!(result, Err(Halt::Cancelled)) {
            let _ = self.show_live_logs();
            self.terminal_host().flush_background_output();
        }
        let (script_ending, failure) = self.script.run_outcome(self.plan, result);
        let summary = self.summary(script_ending, failure);
        self.into_result(summary, script_ending)
    }

    fn summary(&self, script_ending: Ending, script_failure: Option<Diagnostic>) -> Summary {
        let (ending, failure) =
            crashes::outcome(self.describe_first_crash(), script_ending, script_failure);

        let (connection_count, commands) = self.net.counts();
        let events = self.net.nodes.with_cluster(LockstepCluster::turn_count);
        let stats = Stats {
            time: self.now(),
            events,
            dialled: connection_count,
            commands,
            ..Stats::default()
        };
        Summary {
            ending,
            failure,
            stats,
            fingerprint: self.net.nodes.with_cluster(LockstepCluster::fingerprint),
        }
    }

    fn describe_first_crash(&self) -> Option<Diagnostic> {
        let step = self.crash_step.clone()?;
        let crash = self.net.nodes.crashes.first()?;
        Some(crashes::describe(self.plan, self.script.seed, step, crash))
    }

    /// Fails the run if its first crash or sanitizer report came from the queries after the script.
    fn add_late_crash(&mut self, summary: &mut Summary) {
        self.net.nodes.collect_logs_and_exits();
        if self.crash_step.is_some() {
            return;
        }

        self.crash_step = Some(self.script.span.clone());
        let Some(mut crash) = self.describe_first_crash() else { return };
        crash.label = "after the script, while the final state was read".into();
        (summary.ending, summary.failure) =
            crashes::outcome(Some(crash), summary.ending, summary.failure.take());
    }

    /// Checks the properties and reads the keys back, after the script has ended.
    fn into_result(
        mut self,
        mut summary: Summary,
        script_outcome: Ending,
    ) -> Result<ServerRun, RunError> {
        // Take the recording first, because the queries below must not count towards it.
        let recording = TurnRecording::capture(&self.net.nodes);

        let mut report = self.property_report();
        let data = if self.net.nodes.needs_evidence {
            read_back::data_record(&self.net.nodes, &self.net.written_keys)
        } else {
            DataRecord::default()
        };
        if let Some(report) = &mut report {
            report.data = data.clone();
        }
        self.add_late_crash(&mut summary);
        self.net.nodes.record(ServerTraceEvent::KeysReadBack(Box::new(data)));

        let _ = self.emit(RecordEvent::End(Box::new(summary.clone())));
        if let Some(error) = self.net.nodes.take_error() {
            return Err(error.into());
        }

        let mut nodes = Box::new(self.net.nodes);
        Ok(ServerRun {
            started_at: self.started_at,
            ended: summary.stats.time,
            summary,
            trace: std::mem::take(&mut nodes.trace),
            crashed: nodes.crashes.iter().map(|crash| crash.node).collect(),
            crash_site: nodes.crashes.first().map(crashes::Crash::site),
            report,
            decisions: nodes.protocol.take_decisions(),
            script_outcome,
            recording,
            nodes,
        })
    }

    fn run_script(&mut self) -> RunResult {
        self.emit(RecordEvent::Begin {
            title: self.plan.header.title.clone(),
            servers: self.servers.title(self.plan),
            seed: self.script.seed,
            nodes: self.plan.nodes.len(),
        })?;
        self.start_cluster()?;

        self.started_at = self.now();
        if self.extra_clients.is_some() {
            self.extra_clients_due = Some(self.started_at);
        }
        self.interpreter().run_script()?;
        self.interpreter().end_script()
    }

    /// Processes the next event. Returns false if there is none by `deadline`.
    fn next_event(&mut self, deadline: Time) -> RunResult<bool> {
        // Check first, so that an error is attributed to the current step and not to a timer.
        self.check()?;

        // An alarm only fires once the servers and the network have nothing left to do by its time.
        let alarm = self.next_deadline();
        let has_stepped = self.net.step(deadline.min(alarm));
        let is_alarm_due = !has_stepped && alarm <= deadline;

        if is_alarm_due {
            self.net.nodes.poll_due_nodes();
            self.apply_due_faults();
        }
        self.actions.handle_exits(&mut self.net.nodes);
        self.advance_clients();
        self.check()?;

        self.interpreter().poll_processes()?;
        if is_alarm_due {
            self.interpreter().run_due_timers()?;
        }

        self.show_live_logs()?;
        self.terminal_host().show_background()?;
        self.terminal_host().show_detached()?;
        self.report_progress()?;
        Ok(has_stepped || is_alarm_due)
    }

    /// Returns the earliest time at which a client, a fault, a poll or a script timer is due.
    fn next_deadline(&self) -> Time {
        let alarms = [
            self.cli_processes.next_wake(),
            self.workloads.next_deadline(),
            self.actions.next_fault(),
            self.net.nodes.next_poll(),
            self.extra_clients_due,
        ];
        alarms.into_iter().flatten().fold(self.script.next_timer(), Time::min)
    }

    /// Reports the time to the sink at regular intervals, and lets the sink cancel the run.
    fn report_progress(&mut self) -> RunResult {
        let now = self.now();
        if now < self.next_progress {
            return Ok(());
        }

        self.next_progress = now + PROGRESS_INTERVAL;
        self.sink.progress(now);
        if cancellation::is_cancelled() {
            return Err(Halt::Cancelled);
        }
        Ok(())
    }

    fn advance_clients(&mut self) {
        while let Some((owner, notification)) = self.net.take_notification() {
            match owner {
                ClientOwner::Cli(tool) => self.cli_processes.deliver(tool, notification),
                ClientOwner::Workload(client) => {
                    self.workloads.deliver(&mut self.net, client, notification);
                }
                ClientOwner::External(_) => {}
            }
        }

        self.cli_processes.advance(&mut self.net);
        self.workloads.advance(&mut self.net);
        if self.extra_clients_due.is_some_and(|due| due <= self.now())
            && let Some(clients) = &mut self.extra_clients
        {
            self.extra_clients_due = Some(clients(&mut self.net));
        }
    }

    /// Notes the first crash, and halts the run if the driver has reported an error.
    fn check(&mut self) -> RunResult {
        if !self.net.nodes.crashes.is_empty() {
            self.crash_step.get_or_insert_with(|| self.script.span.clone());
        }
        if let Some(error) = self.net.nodes.take_error() {
            self.error.get_or_insert(match error {
                LockstepError::NotAllowed(refusal) => {
                    RunError::Unsupported(vec![not_allowed_error(
                        refusal,
                        self.script.span.clone(),
                    )])
                }
                other => other.into(),
            });
        }
        if self.error.is_some() { Err(Halt::Cancelled) } else { Ok(()) }
    }

    fn make_record(&self, what: RecordEvent) -> Record {
        Record { at: self.now(), wall: self.net.nodes.wall_time(), what }
    }
}
