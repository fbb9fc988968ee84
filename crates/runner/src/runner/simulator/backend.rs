//! Connects the interpreter to the simulated world.

use crate::runner::interpreter::{
    Backend, CliProgress, ClusterView, MachineSteps, Observed, Patience, QueryVerdict, ScriptEvent,
    ScriptState, TerminalHost, Terminals, WaitGoal,
};
use crate::runner::record::{RecordEvent, Sink};
use crate::runner::simulator::Runner;
use crate::runner::simulator::changes::ChangeDetector;
use crate::runner::simulator::faults::Affected;
use crate::runner::simulator::view::WorldView;
use crate::runner::{Halt, RunResult};
use sim_engine::admin::tools::{CliId, CliProcesses, CliTransport};
use sim_engine::invariants::Invariant;
use sim_engine::network::NodeNo;
use sim_engine::workload::{Transport, WorkloadSummary};
use sim_engine::world::interception::{Interception, MessageFilter};
use sim_engine::world::schedule::FaultPattern;
use sim_engine::world::{Fault, FaultError, ProcessStatus};
use sim_scenario::files::NodeFile;
use sim_scenario::inquiry::ClientQuery;
use sim_scenario::plan::{Plan, PlannedStep};
use sim_scenario::step::{RedisCli, Step};
use sim_store::time::{Span, Time};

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
        let record = self.stamped(what);
        self.terminals.record_between_lines(self.sink, record)
    }

    fn notify(&mut self, event: ScriptEvent<'_>) -> RunResult {
        self.sink.hooks().identify_nodes(&|node| WorldView(&self.stage.world).id(node));
        match event {
            ScriptEvent::Reached(index) => {
                self.allow_early_end(index);
                self.logs.borrow_mut().reach(index);
                self.update_log_subscription(self.script.timers.awaits_processes());
            }
            ScriptEvent::Starting => self.terminal_host().show_background()?,
            ScriptEvent::RedisCli(cli) => {
                self.note_before(cli)?;
                self.expect_listing(cli);
            }
            ScriptEvent::Completed(step) => self.track(step),
            ScriptEvent::Left => {
                self.script.review_differences(self.plan, self.stage.world.known_differences());
                self.check_limits()?;
            }
            ScriptEvent::Undone(held) => self.stop_holding(held)?,
        }
        Ok(())
    }

    fn now(&self) -> Time {
        self.stage.now()
    }

    fn has_virtual_time(&self) -> bool {
        true
    }

    fn sink(&mut self) -> Option<&mut dyn Sink> {
        Some(self.sink)
    }

    fn tick(&mut self, end: Time) -> RunResult<bool> {
        self.next_event(end)
    }

    fn advance(&mut self, time: Time) -> RunResult {
        self.pass_until(time)
    }

    fn wait_for(&mut self, goal: &mut WaitGoal<'_>, deadline: Time) -> RunResult<bool> {
        let mut changes = ChangeDetector::new(self.plan, goal.condition());
        let is_reached = self.advance_until_change(deadline, &mut changes, |simulation| {
            goal.is_reached(&WorldView(&simulation.world))
        })?;
        if changes.poll_services(&self.stage.world) {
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
        self.stage.external.hold_after(end);
    }

    fn next_recorded_action(&self) -> Option<Time> {
        self.stage.external.recorded_times().next()
    }

    fn resume_recording(&mut self, delay: Span) {
        self.stage.external.resume(delay);
    }

    fn status(&self, node: NodeNo) -> ProcessStatus {
        self.stage.world.status(node)
    }

    fn view(&self) -> Box<dyn ClusterView + '_> {
        Box::new(WorldView(&self.stage.world))
    }

    fn expired_failovers(&self, node: NodeNo) -> usize {
        let bus = self.stage.world.node(node).and_then(|node| node.cluster());
        bus.map_or(0, |bus| bus.expired_failovers as usize)
    }

    fn file(&self, node: NodeNo, file: NodeFile) -> Option<String> {
        match file {
            NodeFile::Config => {
                let lines = self.stage.world.config_lines(node);
                Some(lines.iter().map(|line| format!("{line}\n")).collect())
            }
            NodeFile::Nodes => self.stage.world.nodes_conf(node),
            NodeFile::Log => {
                let logs = self.logs.borrow();
                if let Some(files) = &logs.session_files {
                    return files.borrow().text(node);
                }
                let text: String = logs.all_of(node).map(|line| format!("{line}\n")).collect();
                (!text.is_empty()).then_some(text)
            }
        }
    }

    fn keep_last_log_lines(&mut self) {
        self.update_log_subscription(true);
    }

    fn last_log_line(&self, node: NodeNo) -> String {
        self.logs.borrow().last_of(node).to_owned()
    }

    fn show_logs(&mut self, nodes: &[NodeNo]) -> RunResult {
        self.show_new_lines(nodes)
    }

    fn explain_unmet(&self) -> Option<String> {
        self.describe_undetected_fault()
    }

    fn expect_invariants(&mut self, which: &[Invariant], text: &str) -> RunResult {
        self.check_invariants(which, text)
    }

    fn apply(&mut self, fault: &Fault) -> Result<(), FaultError> {
        if let Fault::SlowDisk(node, _) = *fault {
            self.forget_slow_disk(node);
        }
        self.stage.world.apply(fault)
    }

    fn inject(&mut self, faults: &[Fault]) -> RunResult {
        self.inject_tracked(faults)
    }

    fn track_pattern(&mut self, pattern: &FaultPattern, group_of: Vec<usize>) {
        let affected = match pattern.clone().next() {
            Some((_, Fault::Cut(paths))) if group_of.is_empty() => Affected::Paths(paths),
            _ => Affected::Between(group_of),
        };
        self.track_impairment(affected);
    }

    fn is_waiting_to_hold(&self, filter: MessageFilter) -> bool {
        self.stage.world.interception(filter) == Some(Interception::Hold)
    }

    fn start_when_down(&mut self, node: NodeNo) {
        self.stage.start_when_down(node);
    }

    fn change_machine(&mut self, step: &Step, stays_down: bool) -> RunResult {
        let steps = MachineSteps {
            plan: self.plan,
            script: &self.script,
            actions: &mut self.stage.actions,
            machines: &mut self.stage.world,
        };
        match step {
            Step::Process(_, nodes) => steps.begin_reboot(nodes)?,
            Step::RestartAt(node, to) => steps.begin_restart_at(*node, *to, stays_down)?,
            Step::Upgrade(nodes, version) => {
                for &node in nodes {
                    // This cannot fail, because every node in a plan exists.
                    let _ = self.stage.world.upgrade(node, *version);
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn is_shutting_down(&self, node: NodeNo) -> bool {
        self.stage.is_stopping(node)
    }

    fn set_load_time(&mut self, node: NodeNo, time: Span) {
        self.stage.world.set_load_time(node, time);
    }

    fn read_nodes_conf(&self, node: NodeNo) -> Option<String> {
        self.stage.world.nodes_conf(node)
    }

    fn write_nodes_conf(&mut self, node: NodeNo, text: String) {
        // This only fails if the script has started the node already.
        let _ = self.stage.world.write_nodes_conf(node, text);
    }

    fn is_armed(&self, node: NodeNo) -> bool {
        self.stage.world.armed_crash(node).is_some()
    }

    fn transport(&mut self) -> &mut dyn Transport {
        &mut self.stage.world
    }

    fn probe_copy(
        &mut self,
        query: &ClientQuery,
        patience: Patience,
        step_end: Time,
    ) -> Option<RunResult<QueryVerdict>> {
        self.query_copy(query, patience, step_end)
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
        self.terminal_host().start_detached(cli);
        Ok(())
    }

    fn background_is_running(&self) -> Option<bool> {
        (self as &dyn TerminalHost<'_>).background_tool_is_running()
    }

    fn any_redis_cli_is_running(&self) -> bool {
        self.stage.cli.any_running()
    }

    fn describe_background(&self) -> Observed {
        (self as &dyn TerminalHost<'_>).describe_background_tool()
    }

    fn end_background(&mut self) -> RunResult {
        self.terminal_host().conclude_background()
    }

    fn start_workload(&mut self, name: &str) {
        if let Some(workload) = self.stage.workloads.named(name) {
            workload.start(&self.stage.world);
        }
    }

    fn workload_is_running(&mut self, name: &str) -> bool {
        self.stage.workloads.named(name).is_some_and(|workload| workload.is_running())
    }

    fn stop_workload(&mut self, name: &str) -> RunResult {
        if let Some(workload) = self.stage.workloads.named(name) {
            workload.stop();
        }
        while self.stage.workloads.named(name).is_some_and(|workload| !workload.is_idle()) {
            if !self.next_event(self.script.horizon)? {
                return Err(Halt::TimeUp);
            }
        }
        if let Some(workload) = self.stage.workloads.named(name) {
            workload.close(&mut self.stage.world);
        }
        Ok(())
    }

    fn workload_summary(&mut self, name: &str) -> RunResult<Option<WorkloadSummary>> {
        Ok(self.stage.workloads.named(name).map(|workload| workload.summary(&self.stage.world)))
    }

    fn has_reader(&self) -> bool {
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

    fn tools(&self) -> &CliProcesses {
        &self.stage.cli
    }

    fn tools_mut(&mut self) -> (&mut CliProcesses, &mut dyn CliTransport) {
        (&mut self.stage.cli, &mut self.stage.world)
    }

    fn run_tool(&mut self, tool: CliId) -> RunResult {
        self.run_fetching_tool(tool)
    }

    fn hint_for(&self, cli: &RedisCli) -> Option<String> {
        self.unfinished_join(cli)
    }

    fn tool_exited(&mut self, cli: &RedisCli, has_failed: bool, hint: Option<String>) -> RunResult {
        self.review_listing(has_failed);
        self.note_after(cli, has_failed, hint)
    }
}
