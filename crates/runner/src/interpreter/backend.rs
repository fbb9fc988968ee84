//! The interface between the interpreter and the simulated or real nodes.

use crate::halt::RunResult;
use crate::interpreter::{
    CliProgress, ClusterView, LookAhead, ProcessExit, QueryVerdict, RedirectLoop, ReplyTimeout,
    ScriptState, StateAtFailure, WaitGoal,
};
use crate::record::{RecordEvent, Sink};
use sim_core::{Span, Time};
use sim_engine::{
    Counter, Fault, FaultError, FaultPattern, Invariant, MessageFilter, NetworkBaseline, NodeNo,
    ProcessStatus, Transport, WorkloadSummary,
};
use sim_node::WriteLoad;
use sim_node::config_file::ConfigEdit;
use sim_scenario::NodeFile;
use sim_scenario::plan::{Plan, PlannedStep, ShardData};
use sim_scenario::query::ClientQuery;
use sim_scenario::step::{RedisCli, Step, TerminalInput};

/// A notification of the script's progress, for backends that track it.
#[derive(Debug, Clone, Copy)]
pub enum ScriptEvent<'a> {
    /// The step with this index is about to run. This is emitted before waiting for its `at` time.
    StepReached(usize),
    Starting,
    /// redis-cli is about to run in the foreground.
    RedisCli(&'a RedisCli),
    /// An action or wait step has succeeded.
    Completed(&'a PlannedStep),
    /// A step has ended, successfully or not.
    StepEnded,
    /// The cluster has settled after a line, and is about to be listed.
    Listing,
    /// A fault's `for` duration has expired. The backend must stop holding the messages that match
    /// these filters.
    FaultExpired(&'a [MessageFilter]),
}

/// The nodes, network and clock on which a scenario runs. `'p` is the lifetime of the plan.
///
/// The interpreter is implemented as inherent methods of `dyn Backend`, and the backend also calls
/// back into it. While advancing time, a backend must stop at [`ScriptState::next_timer`] and call
/// `run_due_timers`, and it must call `poll_processes` after each event. For this reason, a
/// backend must never block on a node.
///
/// The default implementations assume that the backend cannot see node internals. No default
/// passes an expectation.
pub trait Backend<'p> {
    /// Returns the sink for announcements of steps and commands.
    fn sink(&mut self) -> Option<&mut dyn Sink> {
        None
    }

    /// Like [`Backend::sink`], but returns `None` if the sink discards records. Callers can then skip
    /// building expensive ones.
    fn active_sink(&mut self) -> Option<&mut dyn Sink> {
        self.sink().filter(|sink| sink.reads())
    }

    /// Returns the state of the redis-cli in the foreground, or of the one in the background. Only a
    /// live session needs this.
    fn cli_progress(&self, _in_background: bool) -> CliProgress {
        CliProgress::None
    }

    /// Returns the redirection loop of the redis-cli in the foreground, or of the one in the background.
    fn redirect_loop(&self, _in_background: bool) -> Option<RedirectLoop> {
        None
    }

    /// Returns true if a node is in a state that may end by itself before `latest`, such as a client
    /// pause. Only a live session needs this.
    fn has_node_timer_before(&self, _latest: Time) -> bool {
        false
    }

    fn plan(&self) -> &'p Plan;
    fn script(&self) -> &ScriptState;
    fn script_mut(&mut self) -> &mut ScriptState;
    /// Reports an event.
    fn emit(&mut self, what: RecordEvent) -> RunResult;
    /// Reports an event caused by a timer. This can happen in the middle of a line of program
    /// output.
    fn emit_from_timer(&mut self, what: RecordEvent) -> RunResult {
        self.emit(what)
    }
    /// Notifies the backend of the script's progress.
    fn notify(&mut self, _event: ScriptEvent<'_>) -> RunResult {
        Ok(())
    }

    fn now(&self) -> Time;
    /// Returns true if the backend uses virtual time, which advances only in [`Backend::tick`]. In
    /// that case, a step that misses its scheduled time is a scenario error.
    fn has_virtual_time(&self) -> bool;
    /// Advances time until the state may have changed. Returns false if `end` is reached first.
    fn tick(&mut self, end: Time) -> RunResult<bool>;
    /// Advances the clock to `time`.
    fn advance(&mut self, time: Time) -> RunResult;
    /// Advances time until the goal is reached, or returns false at the deadline. The backend owns
    /// this loop because the simulator checks the goal after every event, while real servers are
    /// polled.
    fn wait_for(&mut self, goal: &mut WaitGoal<'_>, deadline: Time) -> RunResult<bool>;

    /// Holds the recorded client traffic that followed `step`. `next_step` is the recorded start of
    /// the next step.
    fn hold_recording(&mut self, _step: &PlannedStep, _next_step: Time) {}
    /// Returns the recorded time of the next client action, even if it is held.
    fn next_recorded_action(&self) -> Option<Time> {
        None
    }
    /// Replays the remaining client traffic `delay` after its recorded times.
    fn resume_recording(&mut self, _delay: Span) {}

    /// Returns the state of a node's process.
    fn status(&self, node: NodeNo) -> ProcessStatus;
    /// Returns the end of the process of a node that is down, or `None` if it has never run. The
    /// default suits a backend that calls `poll_processes` after each event, and has no crash points.
    fn last_exit(&self, _node: NodeNo) -> Option<ProcessExit> {
        Some(ProcessExit { at: self.now(), is_killed: false })
    }
    /// Returns the current state of the nodes.
    fn view(&self) -> Box<dyn ClusterView + '_>;
    /// Returns the text of a node's file, if it exists.
    fn file(&self, node: NodeNo, file: NodeFile) -> Option<String>;
    /// Returns the number of manual failovers that have timed out on a node while it was a replica.
    /// The count may start again with each process.
    fn expired_failovers(&self, node: NodeNo) -> usize {
        let log = self.file(node, NodeFile::Log).unwrap_or_default();
        let is_of_replica =
            |line: &&str| line.split(' ').next().is_some_and(|pid| pid.ends_with(":S"));
        log.lines()
            .filter(is_of_replica)
            .filter(|line| line.contains("Manual failover timed out"))
            .count()
    }
    /// Returns the reason why a server has exited before it accepted clients.
    fn startup_error(&self, node: NodeNo) -> String {
        self.view().exit_reason(node).unwrap_or_default()
    }
    /// Executes `log NODES`.
    fn show_logs(&mut self, _nodes: &[NodeNo]) -> RunResult {
        Ok(())
    }
    /// Returns a hint for a failed expectation. This hint takes precedence over the condition's
    /// default hint.
    fn failed_expectation_hint(&self) -> Option<String> {
        None
    }
    /// Executes `expect invariants`, which fails unless the backend has a checker.
    fn expect_invariants(&mut self, _which: &[Invariant], _text: &str) -> RunResult {
        self.script().fail_as_unverifiable("this backend cannot check invariants")
    }

    /// Returns the current time and the network paths that are currently cut.
    fn network_state(&self) -> NetworkBaseline {
        NetworkBaseline::from_network(self.view().paths(), self.plan().nodes.len(), self.now())
    }
    /// Applies a fault without waiting for its effect.
    fn apply(&mut self, fault: &Fault) -> Result<(), FaultError>;
    /// Applies the faults of one step. A backend may override this to check later that they had an effect.
    fn inject(&mut self, faults: &[Fault]) -> RunResult {
        faults.iter().try_for_each(|fault| {
            let result = self.apply(fault);
            self.script().check_fault_result(self.plan(), fault.nodes().first().copied(), result)
        })
    }
    /// Announces a pattern, so that the backend can check later that it had an effect. `group_of`
    /// assigns each node to a partition, or is empty if the pattern always cuts the same paths.
    fn track_pattern(&mut self, _pattern: &FaultPattern, _group_of: Vec<usize>) {}
    /// Returns true if a hold is active and has not caught its message yet.
    fn has_pending_hold(&self, _filter: MessageFilter) -> bool {
        false
    }
    /// Starts a node as soon as its current process has exited.
    fn start_when_down(&mut self, node: NodeNo);
    /// Makes the address of a stopped node silent until its next start. A backend whose nodes all
    /// share a host has nothing to do.
    fn withdraw_address(&mut self, _node: NodeNo) {}
    /// Begins a step that needs control of a node's machine: `reboot`, `restart … at` or `upgrade`.
    fn begin_machine_step(&mut self, _step: &Step, _stays_down: bool) -> RunResult {
        self.script().fail_as_invalid("unsupported step", "this step only works in the simulator")
    }
    /// Executes an `upgrade` step. Real servers need its text, which selects a program.
    fn upgrade(&mut self, step: &PlannedStep) -> RunResult {
        self.begin_machine_step(&step.step, false)
    }
    /// Edits a node's redis.conf, without affecting its current process.
    fn edit_config(&mut self, _node: NodeNo, _edit: &ConfigEdit) -> RunResult {
        self.script().fail_as_invalid("unsupported step", "this step only works on virtual time")
    }
    /// Returns true while a `reboot`, `restart … at` or `upgrade` step is still shutting the node
    /// down.
    fn is_shutting_down(&self, _node: NodeNo) -> bool {
        false
    }
    /// Changes the size and the write rate of a node's data. Backends that cannot do so refuse the
    /// `loading` option before the run.
    fn set_data(&mut self, _node: NodeNo, _data: ShardData, _writes: WriteLoad) {}
    /// Returns a stopped node's nodes.conf. Backends that cannot edit this file refuse the pod
    /// options that need it before the run.
    fn read_nodes_conf(&self, _node: NodeNo) -> Option<String> {
        None
    }
    /// Replaces a stopped node's nodes.conf.
    fn write_nodes_conf(&mut self, _node: NodeNo, _text: String) {}
    /// Returns true if a crash point is armed on the node.
    fn has_crash_point(&self, _node: NodeNo) -> bool {
        false
    }

    /// Returns the client transport for steps such as `send` and `listen`. The transport takes node
    /// addresses as they appear in the scenario.
    fn transport(&mut self) -> &mut dyn Transport;
    /// Executes a read-only query on a copy of the run. Returns `None` if the query has to be sent
    /// in the run itself, where it takes time.
    fn query_on_copy(
        &mut self,
        _query: &ClientQuery,
        _: ReplyTimeout,
        _step_end: Time,
    ) -> Option<RunResult<QueryVerdict>> {
        None
    }

    /// Returns true if the output has the log of some node, as it is written.
    fn follows_logs(&self) -> bool {
        false
    }
    /// Returns true if the sink wants the listings of a script that has no output of its own.
    fn sink_lists_cluster(&mut self) -> bool {
        !self.follows_logs() && self.sink().is_some_and(|sink| sink.hooks().lists_cluster())
    }
    /// Returns true if those listings are read. If a node can notice that, it must not depend on the
    /// sink.
    fn reads_listings(&mut self) -> bool {
        self.sink_lists_cluster()
    }
    /// Lets the cluster settle in a copy of the run, which has just executed the step at `index`.
    fn look_ahead(&mut self, _index: usize) -> RunResult<Option<LookAhead>> {
        Ok(None)
    }

    /// Returns the output of `redis-server --version`.
    fn server_version(&self) -> String;
    /// Runs redis-cli until it exits or goes to the background, and sets [`ScriptState::output`].
    fn run_redis_cli(&mut self, cli: &RedisCli) -> RunResult;
    /// Starts redis-cli from a timer and does not wait for it to exit.
    fn spawn_redis_cli(&mut self, cli: &RedisCli) -> RunResult;
    /// Types into the interactive redis-cli.
    fn type_into_redis_cli(&mut self, _input: &TerminalInput) -> RunResult {
        let label = "only a simulated cluster can have an open terminal";
        self.script().fail_as_invalid("nothing reads this input", label)
    }
    /// Returns whether the background redis-cli is still running, or `None` if there is none.
    fn background_is_running(&self) -> Option<bool>;
    /// Returns true if a redis-cli is running in the background, or on behalf of a timer.
    fn any_redis_cli_is_running(&self) -> bool {
        self.background_is_running() == Some(true)
    }
    /// Describes what the background redis-cli is waiting for.
    fn describe_background(&self) -> StateAtFailure {
        "redis-cli is still running".into()
    }
    /// Reports the exit of the background redis-cli and sets [`ScriptState::output`].
    fn end_background(&mut self) -> RunResult;

    /// Starts the clients of a workload.
    fn start_workload(&mut self, name: &str);
    /// Returns true if a workload has been started and not stopped.
    fn workload_is_running(&mut self, name: &str) -> bool;
    /// Stops the clients of a workload, and waits for their pending commands.
    fn stop_workload(&mut self, name: &str) -> RunResult;
    /// Audits the writes of a workload.
    fn workload_summary(&mut self, name: &str) -> RunResult<Option<WorkloadSummary>>;
    /// Returns true if the sink reads the records. Otherwise, stopped workloads are not audited.
    fn has_active_sink(&self) -> bool {
        true
    }
    /// Returns true if this backend can report the given workload statistic. Expectations about
    /// unsupported statistics are reported as skipped. All others are evaluated against
    /// [`Backend::workload_summary`].
    fn supports_counter(&self, _figure: Counter) -> bool {
        true
    }
}
