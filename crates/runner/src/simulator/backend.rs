//! Connects the interpreter to the simulated world.

use crate::halt::{Halt, RunResult};
use crate::interpreter::{
    Backend, CliProgress, ClusterView, LookAhead, MachineSteps, ProcessExit, QueryVerdict,
    RedirectLoop, ReplyTimeout, ScriptEvent, ScriptState, StateAtFailure, TerminalHost, Terminals,
    WaitGoal,
};
use crate::options::LiveLogs;
use crate::record::{RecordEvent, Sink};
use crate::simulator::Runner;
use crate::simulator::changes::ChangeDetector;
use crate::simulator::faults::AffectedPaths;
use crate::simulator::view::WorldView;
use sim_core::{Span, Time};
use sim_engine::redis_cli::{CliProcesses, CliTransport};
use sim_engine::{
    CliId, Fault, FaultError, FaultPattern, Interception, Invariant, MessageFilter, NodeNo,
    ProcessStatus, Transport, WorkloadSummary,
};
use sim_node::WriteLoad;
use sim_node::config_file::ConfigEdit;
use sim_scenario::NodeFile;
use sim_scenario::plan::{Plan, PlannedStep, ShardData};
use sim_scenario::query::ClientQuery;
use sim_scenario::step::{RedisCli, Step, TerminalInput};

impl<'a> Backend<'a> for Runner<'a> {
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
        self.record(what)
    }

    fn emit_from_timer(&mut self, what: RecordEvent) -> RunResult {
        let record = self.timestamped(what);
        self.terminals.record_between_lines(self.sink, record)
    }

    fn notify(&mut self, event: ScriptEvent<'_>) -> RunResult {
        self.sink.hooks().identify_nodes(&|node| WorldView(&self.simulation.world).id(node));
        match event {
            ScriptEvent::StepReached(index) => {
                self.review_parking_at_step(index);
                self.allow_early_exit(index);
                self.watch_quick_return(index)?;
                self.logs.borrow_mut().set_current_step(index);
                self.update_log_subscription();
            }
            ScriptEvent::Starting => self.terminal_host().show_background()?,
            ScriptEvent::RedisCli(cli) => {
                self.note_before_command(cli)?;
                self.expect_listing(cli);
            }
            ScriptEvent::Completed(step) => self.track_recent_fault(step),
            ScriptEvent::StepEnded => {
                if let Some(log) = &self.failure_log {
                    log.borrow_mut().step_starts.extend(self.script.current_step);
                }
                self.script
                    .review_differences(self.plan, self.simulation.world.known_differences());
                self.check_limits()?;
            }
            ScriptEvent::Listing => self.note_quick_return()?,
            ScriptEvent::FaultExpired(held) => self.end_hold(held)?,
        }
        Ok(())
    }

    fn now(&self) -> Time {
        self.simulation.now()
    }

    fn has_virtual_time(&self) -> bool {
        true
    }

    fn sink(&mut self) -> Option<&mut dyn Sink> {
        Some(self.sink)
    }

    fn follows_logs(&self) -> bool {
        self.options.live_logs != LiveLogs::None
    }

    fn tick(&mut self, end: Time) -> RunResult<bool> {
        self.next_event(end)
    }

    fn advance(&mut self, time: Time) -> RunResult {
        self.advance_to(time)
    }

    fn wait_for(&mut self, goal: &mut WaitGoal<'_>, deadline: Time) -> RunResult<bool> {
        let mut changes = ChangeDetector::new(self.plan, goal.condition());
        let is_reached = self.advance_until_change(deadline, &mut changes, |simulation| {
            goal.is_reached(&WorldView(&simulation.world))
        })?;
        if changes.poll_services(&self.simulation.world) {
            return Ok(goal.is_reached(&*self.view()));
        }
        debug_assert_eq!(is_reached, goal.is_reached(&*self.view()), "a change went unnoticed");
        Ok(is_reached)
    }

    fn cli_progress(&self, in_background: bool) -> CliProgress {
        self.progress_of_cli(in_background)
    }

    fn has_node_timer_before(&self, latest: Time) -> bool {
        self.plan.roster.all().any(|node| self.is_in_timed_state(node, latest))
    }

    fn hold_recording(&mut self, step: &PlannedStep, next_step: Time) {
        let end = self.end_of_overlap(step, next_step);
        self.simulation.external.hold_after(end);
    }

    fn next_recorded_action(&self) -> Option<Time> {
        self.simulation.external.recorded_times().next()
    }

    fn resume_recording(&mut self, delay: Span) {
        self.simulation.external.resume(delay);
    }

    fn status(&self, node: NodeNo) -> ProcessStatus {
        self.simulation.world.status(node)
    }

    fn last_exit(&self, node: NodeNo) -> Option<ProcessExit> {
        let (at, exit) = self.simulation.world.last_exit(node)?;
        Some(ProcessExit { at, is_killed: exit.is_none() })
    }

    fn view(&self) -> Box<dyn ClusterView + '_> {
        Box::new(WorldView(&self.simulation.world))
    }

    fn expired_failovers(&self, node: NodeNo) -> usize {
        let bus = self.simulation.world.node(node).and_then(|node| node.cluster());
        bus.map_or(0, |bus| bus.expired_failovers as usize)
    }

    fn file(&self, node: NodeNo, file: NodeFile) -> Option<String> {
        match file {
            NodeFile::Config => {
                let lines = self.simulation.world.config_lines(node);
                Some(lines.iter().map(|line| format!("{line}\n")).collect())
            }
            NodeFile::Nodes => self.simulation.world.nodes_conf(node),
            NodeFile::Log => {
                let logs = self.logs.borrow();
                if let Some(files) = &logs.session_files {
                    return files.borrow().text(node);
                }
                let text: String = logs.lines_of(node).map(|line| format!("{line}\n")).collect();
                (!text.is_empty()).then_some(text)
            }
        }
    }

    fn show_logs(&mut self, nodes: &[NodeNo]) -> RunResult {
        self.show_new_lines(nodes)
    }

    fn failed_expectation_hint(&self) -> Option<String> {
        self.describe_undetected_fault()
    }

    fn expect_invariants(&mut self, invariants: &[Invariant], text: &str) -> RunResult {
        self.check_invariants(invariants, text)
    }

    fn apply(&mut self, fault: &Fault) -> Result<(), FaultError> {
        if let Fault::SlowDisk(node, _) = *fault {
            self.untrack_slow_disk(node);
        }
        self.simulation.world.apply(fault)
    }

    fn inject(&mut self, faults: &[Fault]) -> RunResult {
        self.inject_tracked(faults)
    }

    fn track_pattern(&mut self, pattern: &FaultPattern, group_of: Vec<usize>) {
        let affected = match pattern.clone().next() {
            Some((_, Fault::Cut(paths))) if group_of.is_empty() => AffectedPaths::Paths(paths),
            _ => AffectedPaths::BetweenGroups(group_of),
        };
        self.track_impairment(affected);
    }

    fn has_pending_hold(&self, filter: MessageFilter) -> bool {
        self.simulation.world.interception(filter) == Some(Interception::Hold)
    }

    fn start_when_down(&mut self, node: NodeNo) {
        self.simulation.start_when_down(node);
    }

    fn withdraw_address(&mut self, node: NodeNo) {
        self.simulation.world.withdraw_address(node);
    }

    fn begin_machine_step(&mut self, step: &Step, stays_down: bool) -> RunResult {
        let steps = MachineSteps {
            plan: self.plan,
            script: &self.script,
            actions: &mut self.simulation.actions,
            machines: &mut self.simulation.world,
        };
        match step {
            Step::Process(_, nodes) => steps.begin_reboot(nodes)?,
            Step::RestartAt(node, to) => steps.begin_restart_at(*node, *to, stays_down)?,
            Step::Upgrade(nodes, version) => {
                for &node in nodes {
                    // This cannot fail, because every node in a plan exists.
                    let _ = self.simulation.world.upgrade(node, *version);
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn edit_config(&mut self, node: NodeNo, edit: &ConfigEdit) -> RunResult {
        // The plan has only checked a placeholder with a sample value.
        let result = self.simulation.world.edit_config(node, edit);
        result.or_else(|error| self.script.fail_as_invalid("invalid setting", error.to_string()))
    }

    fn is_shutting_down(&self, node: NodeNo) -> bool {
        self.simulation.is_stopping(node)
    }

    fn set_data(&mut self, node: NodeNo, data: ShardData, writes: WriteLoad) {
        self.simulation.world.set_data(node, data.ballast, writes);
    }

    fn read_nodes_conf(&self, node: NodeNo) -> Option<String> {
        self.simulation.world.nodes_conf(node)
    }

    fn write_nodes_conf(&mut self, node: NodeNo, text: String) {
        // This only fails if the script has started the node already.
        let _ = self.simulation.world.write_nodes_conf(node, text);
    }

    fn has_crash_point(&self, node: NodeNo) -> bool {
        self.simulation.world.armed_crash(node).is_some()
    }

    fn transport(&mut self) -> &mut dyn Transport {
        &mut self.simulation.world
    }

    fn query_on_copy(
        &mut self,
        query: &ClientQuery,
        reply_timeout: ReplyTimeout,
        step_end: Time,
    ) -> Option<RunResult<QueryVerdict>> {
        self.query_copy(query, reply_timeout, step_end)
    }

    fn look_ahead(&mut self, index: usize) -> RunResult<Option<LookAhead>> {
        self.look_ahead_after(index)
    }

    fn server_version(&self) -> String {
        let version = self.plan.version();
        let product = version.product();
        format!(
            "{product} server v={version} sha=00000000:0 malloc=jemalloc-5.1.0 bits=64 \
             build=a0976c4a01bcd8ee\n"
        )
    }

    fn run_redis_cli(&mut self, cli: &RedisCli) -> RunResult {
        self.terminal_host().redis_cli(cli)
    }

    fn spawn_redis_cli(&mut self, cli: &RedisCli) -> RunResult {
        self.terminal_host().start_detached(cli)
    }

    fn type_into_redis_cli(&mut self, input: &TerminalInput) -> RunResult {
        self.terminal_host().type_input(input)
    }

    fn background_is_running(&self) -> Option<bool> {
        (self as &dyn TerminalHost<'_>).is_background_cli_running()
    }

    fn any_redis_cli_is_running(&self) -> bool {
        self.simulation.cli.running().iter().any(|&tool| !self.terminals.is_idle(tool))
    }

    fn redirect_loop(&self, in_background: bool) -> Option<RedirectLoop> {
        (self as &dyn TerminalHost<'_>).awaited_redirect_loop(in_background)
    }

    fn describe_background(&self) -> StateAtFailure {
        (self as &dyn TerminalHost<'_>).describe_background_cli()
    }

    fn end_background(&mut self) -> RunResult {
        self.terminal_host().finish_background_cli()
    }

    fn start_workload(&mut self, name: &str) {
        if let Some(workload) = self.simulation.workloads.named(name) {
            workload.start(&self.simulation.world);
        }
    }

    fn workload_is_running(&mut self, name: &str) -> bool {
        self.simulation.workloads.named(name).is_some_and(|workload| workload.is_running())
    }

    fn stop_workload(&mut self, name: &str) -> RunResult {
        if let Some(workload) = self.simulation.workloads.named(name) {
            workload.stop();
        }
        while self.simulation.workloads.named(name).is_some_and(|workload| !workload.is_idle()) {
            if !self.next_event(self.script.time_limit)? {
                return Err(Halt::TimeLimit);
            }
        }
        if let Some(workload) = self.simulation.workloads.named(name) {
            workload.close(&mut self.simulation.world);
        }
        Ok(())
    }

    fn workload_summary(&mut self, name: &str) -> RunResult<Option<WorkloadSummary>> {
        Ok(self
            .simulation
            .workloads
            .named(name)
            .map(|workload| workload.summary(&self.simulation.world)))
    }

    fn has_active_sink(&self) -> bool {
        self.sink.reads()
    }
}

impl<'a> TerminalHost<'a> for Runner<'a> {
    fn terminals(&self) -> &Terminals {
        &self.terminals
    }

    fn terminals_mut(&mut self) -> &mut Terminals {
        &mut self.terminals
    }

    fn pipe_input(&mut self, output: &[u8]) -> Option<Vec<u8>> {
        self.sink.hooks().pipe_input(output)
    }

    fn cli_processes(&self) -> &CliProcesses {
        &self.simulation.cli
    }

    fn cli_processes_mut(&mut self) -> (&mut CliProcesses, &mut dyn CliTransport) {
        (&mut self.simulation.cli, &mut self.simulation.world)
    }

    fn run_cli(&mut self, tool: CliId) -> RunResult {
        self.run_listing_cli(tool)
    }

    fn failure_hint_for(&self, cli: &RedisCli) -> Option<String> {
        self.unfinished_join_note(cli)
    }

    fn on_cli_exit(&mut self, cli: &RedisCli, has_failed: bool, hint: Option<String>) -> RunResult {
        self.review_listing(has_failed);
        self.note_after_command(cli, has_failed, hint)
    }
}
