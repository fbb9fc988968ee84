//! Connects the interpreter to real servers on virtual time.

use crate::virtual_time::ServerTraceEvent;
use crate::virtual_time::run::VirtualRun;
use crate::virtual_time::view::{NodeSource as _, RealView};
use sim_core::Time;
use sim_engine::redis_cli::{CliProcesses, CliTransport};
use sim_engine::{Fault, FaultError, Invariant, NodeNo, ProcessStatus, Transport, WorkloadSummary};
use sim_node::config_file::ConfigEdit;
use sim_runner::interpreter::{
    Backend, ClusterListing, ClusterView, LookAhead, RedirectLoop, ScriptEvent, ScriptState,
    StateAtFailure, TerminalHost, Terminals, WaitGoal,
};
use sim_runner::{Ending, Halt, Options, RecordEvent, RunResult, Silence, Sink};
use sim_scenario::NodeFile;
use sim_scenario::plan::{Plan, PlannedStep};
use sim_scenario::step::{RedisCli, Step};

impl<'a> Backend<'a> for VirtualRun<'a> {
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
        if let RecordEvent::Workload(outcome) = &what {
            self.net.nodes.record(ServerTraceEvent::WorkloadAudited(outcome.clone()));
        }
        let record = self.make_record(what);
        self.terminals.record(self.sink, &record)
    }

    fn emit_from_timer(&mut self, what: RecordEvent) -> RunResult {
        let record = self.make_record(what);
        self.terminals.record_between_lines(self.sink, record)
    }

    fn notify(&mut self, event: ScriptEvent<'_>) -> RunResult {
        // Reading nodes.conf does not affect a server, whereas a query could.
        self.sink.hooks().identify_nodes(&|node| self.net.nodes.saved_id(node));
        match event {
            ScriptEvent::StepReached(index) => {
                self.net.nodes.refresh();
                self.net.nodes.record(ServerTraceEvent::Step(index));
                if let Some(checks) = &mut self.properties {
                    checks.note_step(&self.plan.steps[index..]);
                }
            }
            ScriptEvent::Starting => self.terminal_host().show_background()?,
            _ => {}
        }
        self.check()
    }

    fn now(&self) -> Time {
        self.net.nodes.now()
    }

    fn has_virtual_time(&self) -> bool {
        true
    }

    fn sink(&mut self) -> Option<&mut dyn Sink> {
        Some(self.sink)
    }

    fn follows_logs(&self) -> bool {
        self.logs.is_live()
    }

    fn tick(&mut self, end: Time) -> RunResult<bool> {
        self.next_event(end)
    }

    fn advance(&mut self, time: Time) -> RunResult {
        let horizon = self.script.time_limit;
        while !self.can_end_early() {
            if !self.next_event(time.min(horizon))? {
                if time > horizon {
                    return Err(Halt::TimeLimit);
                }
                break;
            }
        }
        self.net.nodes.refresh();
        Ok(())
    }

    /// Runs until `goal` is reached, and returns false if `deadline` comes first. Halts the run if
    /// its overall time limit comes before both.
    fn wait_for(&mut self, goal: &mut WaitGoal<'_>, deadline: Time) -> RunResult<bool> {
        let run_time_limit = self.script.time_limit;
        let mut evaluated_version = None;
        loop {
            self.net.nodes.start_fast_polling();

            // The goal only needs another look if the state of the nodes may have changed.
            let version = Some(self.net.nodes.version());
            if evaluated_version != version && goal.is_reached(&RealView::new(&self.net.nodes)) {
                self.net.nodes.stop_fast_polling();
                return Ok(true);
            }
            evaluated_version = version;

            let had_event = self.next_event(deadline.min(run_time_limit))?;
            if !had_event {
                break;
            }
        }

        // The time is up, but the goal may have been reached since the last poll.
        self.net.nodes.stop_fast_polling();
        self.net.nodes.refresh();
        let is_reached = goal.is_reached(&RealView::new(&self.net.nodes));
        if !is_reached && deadline > run_time_limit {
            return Err(Halt::TimeLimit);
        }
        Ok(is_reached)
    }

    fn status(&self, node: NodeNo) -> ProcessStatus {
        self.net.nodes.status(node)
    }

    fn view(&self) -> Box<dyn ClusterView + '_> {
        Box::new(RealView::new(&self.net.nodes))
    }

    fn file(&self, node: NodeNo, file: NodeFile) -> Option<String> {
        self.net.nodes.file(node, file)
    }

    fn startup_error(&self, node: NodeNo) -> String {
        self.net.nodes.last_output(node, 1)
    }

    fn show_logs(&mut self, nodes: &[NodeNo]) -> RunResult {
        self.show_new_lines(nodes)
    }

    fn expect_invariants(&mut self, invariants: &[Invariant], text: &str) -> RunResult {
        self.expect_properties(invariants, text)
    }

    fn apply(&mut self, fault: &Fault) -> Result<(), FaultError> {
        self.net.nodes.apply(fault)
    }

    fn inject(&mut self, faults: &[Fault]) -> RunResult {
        for fault in faults {
            if let Fault::ClockJump(node, by) = *fault {
                let wall = self.net.nodes.with_cluster(|cluster| cluster.wall_time(node));
                self.script.check_clock_jump(wall, by)?;
            }
            let result = self.apply(fault);
            self.script.check_fault_result(self.plan, fault.nodes().first().copied(), result)?;
        }
        Ok(())
    }

    fn start_when_down(&mut self, node: NodeNo) {
        self.actions.start_when_down(&mut self.net.nodes, node);
    }

    fn begin_machine_step(&mut self, step: &Step, stays_down: bool) -> RunResult {
        self.begin_machine_step(step, stays_down)
    }

    fn upgrade(&mut self, step: &PlannedStep) -> RunResult {
        let Step::Upgrade(targets, _) = &step.step else { return Ok(()) };
        let program = self.servers.for_upgrade(step).expect("preflight has found a program");
        for &node in targets {
            self.net.nodes.cluster().set_program(node, program.clone());
        }
        Ok(())
    }

    fn edit_config(&mut self, node: NodeNo, edit: &ConfigEdit) -> RunResult {
        self.net.nodes.edit_config(node, edit);
        self.check()
    }

    fn withdraw_address(&mut self, node: NodeNo) {
        self.net.nodes.withdraw_address(node);
    }

    fn is_shutting_down(&self, node: NodeNo) -> bool {
        self.actions.is_shutting_down(node)
    }

    fn transport(&mut self) -> &mut dyn Transport {
        &mut self.net
    }

    fn reads_listings(&mut self) -> bool {
        true
    }

    /// A process cannot be copied, so the script runs again up to `index`.
    fn look_ahead(&mut self, index: usize) -> RunResult<Option<LookAhead>> {
        let mut plan = self.plan.clone();
        plan.steps.truncate(index + 1);
        plan.steps.push(self.plan.steps[index].settling_wait());

        let options = Options { seed: Some(self.script.seed), ..Options::default() };
        let finished = match super::run(&plan, self.servers, &options, &mut Silence) {
            Ok(finished) => finished,
            Err(error) => {
                self.error = Some(error);
                return Err(Halt::Cancelled);
            }
        };
        if finished.script_outcome == Ending::CANCELLED {
            return Err(Halt::Cancelled);
        }
        Ok(Some(LookAhead {
            listing: ClusterListing::read(&plan, &finished.view()),
            has_settled: finished.script_outcome == Ending::Done,
        }))
    }

    fn server_version(&self) -> String {
        self.net
            .nodes
            .with_cluster(|cluster| format!("{}\n", cluster.program(NodeNo(0)).version_line()))
    }

    fn run_redis_cli(&mut self, cli: &RedisCli) -> RunResult {
        self.terminal_host().redis_cli(cli)
    }

    fn spawn_redis_cli(&mut self, cli: &RedisCli) -> RunResult {
        self.terminal_host().start_detached(cli)
    }

    fn background_is_running(&self) -> Option<bool> {
        (self as &dyn TerminalHost<'_>).is_background_cli_running()
    }

    fn any_redis_cli_is_running(&self) -> bool {
        self.cli_processes().any_running()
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
        let now = self.now();
        self.workloads.start(name, now);
    }

    fn workload_is_running(&mut self, name: &str) -> bool {
        self.workloads.named(name).is_some_and(|workload| workload.is_running())
    }

    fn stop_workload(&mut self, name: &str) -> RunResult {
        if let Some(workload) = self.workloads.named(name) {
            workload.stop();
        }
        while self.workloads.named(name).is_some_and(|workload| !workload.is_idle()) {
            if !self.next_event(self.script.time_limit)? {
                return Err(Halt::TimeLimit);
            }
        }
        if let Some(workload) = self.workloads.named(name) {
            workload.close_with(&mut self.net);
        }
        Ok(())
    }

    fn workload_summary(&mut self, name: &str) -> RunResult<Option<WorkloadSummary>> {
        self.net.nodes.refresh();
        self.workloads.record_divergences(&mut self.net.nodes);
        let summary = self.workloads.audit(name, &self.net.nodes);
        self.check()?;
        Ok(summary)
    }
}

impl<'a> TerminalHost<'a> for VirtualRun<'a> {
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
        &self.cli_processes
    }

    fn cli_processes_mut(&mut self) -> (&mut CliProcesses, &mut dyn CliTransport) {
        (&mut self.cli_processes, &mut self.net)
    }
}
