//! The interface between the interpreter and the nodes that it runs a scenario on.

use crate::runner::RunResult;
use crate::runner::interpreter::{ClusterView, InquiryResult, Observed, ScriptState, WaitGoal};
use crate::runner::record::What;
use sim_engine::invariants::Invariant;
use sim_engine::network::NodeNo;
use sim_engine::workload::{Figure, Summary, Transport};
use sim_engine::world::schedule::{Ground, Turns};
use sim_engine::world::traps::MessageFilter;
use sim_engine::world::{Fault, FaultError, ProcessStatus};
use sim_scenario::files::DocumentFile;
use sim_scenario::inquiry::Inquiry;
use sim_scenario::plan::{Plan, PlannedStep};
use sim_scenario::step::{RedisCli, Step};
use sim_store::time::Time;

/// A point in the execution of a script, for backends that keep state of their own about it.
#[derive(Debug, Clone, Copy)]
pub enum ScriptEvent<'a> {
    /// The step with this index is next. Its `at` has not been waited for yet.
    Reached(usize),
    /// A step starts.
    Starting,
    /// redis-cli is about to run in the foreground.
    RedisCli(&'a RedisCli),
    /// A step that acts on the cluster or waits has succeeded.
    Completed(&'a PlannedStep),
    /// A step is over, whether or not it has succeeded.
    Left,
    /// The `for` of a fault has expired. It was holding these messages.
    Undone(&'a [MessageFilter]),
}

/// Nodes, a network and a clock that can run a scenario. `'p` is the lifetime of the plan.
///
/// The interpreter is the set of inherent methods of `dyn Backend`. Calls go both ways: whenever a backend lets time
/// pass, it must stop at [`ScriptState::next_timer`] and call `run_due_timers`. So it must never block on a node.
///
/// The provided methods suit a backend that sees nodes only from outside.
pub trait Backend<'p> {
    /// Returns the scenario.
    fn plan(&self) -> &'p Plan;
    /// Returns the state of the interpreter.
    fn script(&self) -> &ScriptState;
    /// Returns the state of the interpreter.
    fn script_mut(&mut self) -> &mut ScriptState;
    /// Reports an event of the run.
    fn emit(&mut self, what: What) -> RunResult;
    /// Reports the action of a timer, which can fire in the middle of a program's line of output.
    fn emit_from_timer(&mut self, what: What) -> RunResult {
        self.emit(what)
    }
    /// Announces the progress of the script.
    fn notify(&mut self, _event: ScriptEvent<'_>) -> RunResult {
        Ok(())
    }

    /// Returns the current time.
    fn now(&self) -> Time;
    /// Returns true if time passes only in [`Backend::tick`], so that a late step is an error of the scenario.
    fn has_virtual_time(&self) -> bool;
    /// Lets time pass until something may have changed. Returns false if `end` came first.
    fn tick(&mut self, end: Time) -> RunResult<bool>;
    /// Lets time pass until `time`.
    fn advance(&mut self, time: Time) -> RunResult;
    /// Lets time pass until the goal is reached, or returns false at the deadline. The backend owns this loop because
    /// the simulator checks the goal after every event, while real servers are polled.
    fn wait_for(&mut self, goal: &mut WaitGoal<'_>, deadline: Time) -> RunResult<bool>;

    /// Returns the state of a node's process.
    fn status(&self, node: NodeNo) -> ProcessStatus;
    /// Returns the current state of the nodes.
    fn view(&self) -> Box<dyn ClusterView + '_>;
    /// Returns the text of a node's file, if it exists.
    fn file(&self, node: NodeNo, file: DocumentFile) -> Option<String>;
    /// Returns the last line that a node has logged.
    fn last_log_line(&self, node: NodeNo) -> String;
    /// Executes `log NODES`.
    fn show_logs(&mut self, _nodes: &[NodeNo]) -> RunResult {
        Ok(())
    }
    /// Returns a hint for an unmet expectation that takes precedence over the condition's own.
    fn explain_unmet(&self) -> Option<String> {
        None
    }
    /// Executes `expect invariants`, which needs to observe the inside of nodes.
    fn expect_invariants(&mut self, _which: &[Invariant], _text: &str) -> RunResult {
        Ok(())
    }

    /// Returns the current time and the paths that are cut.
    fn ground(&self) -> Ground {
        Ground::on(self.view().paths(), self.plan().nodes.len(), self.now())
    }
    /// Applies a fault without waiting for its effect.
    fn apply(&mut self, fault: &Fault) -> Result<(), FaultError>;
    /// Applies the faults of one step. A backend may override this to check later that they had an effect.
    fn inject(&mut self, faults: &[Fault]) -> RunResult {
        faults.iter().try_for_each(|fault| {
            let result = self.apply(fault);
            self.script().accept(self.plan(), fault.nodes().first().copied(), result)
        })
    }
    /// Applies the faults of a pattern at their times. It separates nodes whose numbers in `group_of` differ.
    fn follow(&mut self, turns: Turns, group_of: Vec<usize>);
    /// Starts a node as soon as it has no process.
    fn start_when_down(&mut self, node: NodeNo);
    /// Begins a step that needs control of a node's machine: `reboot`, `restart … at` or `upgrade`.
    fn change_machine(&mut self, _step: &Step, _stays_down: bool) -> RunResult {
        self.script().impossible("unsupported step", "only the simulator can do this")
    }
    /// Returns true while such a step is still shutting a node down.
    fn is_shutting_down(&self, _node: NodeNo) -> bool {
        false
    }
    /// Returns true if a node will crash when it reaches a point in its code.
    fn is_armed(&self, _node: NodeNo) -> bool {
        false
    }

    /// Returns the connections for `send`, `listen` and the like. They use the addresses of the scenario.
    fn transport(&mut self) -> &mut dyn Transport;
    /// Executes an inquiry that only reads, if possible without disturbing the run.
    fn query(&mut self, inquiry: &Inquiry) -> RunResult<InquiryResult>;

    /// Returns the output of `redis-server --version`.
    fn server_version(&self) -> String;
    /// Runs redis-cli until it exits or goes to the background, and sets [`ScriptState::output`].
    fn run_redis_cli(&mut self, cli: &RedisCli) -> RunResult;
    /// Starts redis-cli for a timer, without waiting for it.
    fn spawn_redis_cli(&mut self, cli: &RedisCli) -> RunResult;
    /// Returns whether the redis-cli in the background is still running, if there is one.
    fn background_is_running(&self) -> Option<bool>;
    /// Describes what it is waiting for.
    fn describe_background(&self) -> Observed {
        "redis-cli is still running".into()
    }
    /// Reports how it has exited, and sets [`ScriptState::output`].
    fn end_background(&mut self) -> RunResult;

    /// Starts the clients of a workload.
    fn start_workload(&mut self, name: &str);
    /// Returns true if a workload has been started and not stopped.
    fn workload_is_running(&mut self, name: &str) -> bool;
    /// Stops the clients of a workload, and waits for their pending commands.
    fn stop_workload(&mut self, name: &str) -> RunResult;
    /// Audits the writes of a workload.
    fn workload_summary(&mut self, name: &str) -> RunResult<Option<Summary>>;
    /// Returns true if the records are read, so that a stopped workload is worth an audit.
    fn has_reader(&self) -> bool {
        true
    }
    /// Returns true if summaries contain this figure. Expectations about the others are skipped.
    fn can_count(&self, _figure: Figure) -> bool {
        true
    }
}
