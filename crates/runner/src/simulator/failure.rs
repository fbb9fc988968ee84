//! Examines the assertion that has ended a run, and continues the run to see if waiting would help.

use std::cell::RefCell;
use std::ops::ControlFlow;
use std::rc::Rc;

use crate::halt::Halt;
use crate::interpreter::{Backend, ClusterView, WatchedCondition};
use crate::options::Options;
use crate::record::{Ending, Silence, Sink, Summary};
use crate::simulator::timing::assertions::{EarlyStep, TransientFailureLog};
use crate::simulator::view::WorldView;
use crate::simulator::{Runner, SuspendedRun};
use sim_core::{NodeId, Seed, Slot, Span, Time};
use sim_engine::{NodeNo, Report, Simulation, World};
use sim_node::SyncFailure;
use sim_scenario::condition::{ClusterInfoState, Condition};
use sim_scenario::diagnostic::Diagnostic;
use sim_scenario::plan::recording::is_recorded_session;
use sim_scenario::plan::{Plan, PlannedStep};
use sim_scenario::query::{ClientQuery, QueryTarget};
use sim_scenario::step::Step;

/// The look-ahead in node timeouts, which covers failure detection and a second election.
const LOOK_AHEAD_TIMEOUTS: u64 = 8;
/// The minimum look-ahead, which exceeds the 60 s for which CLUSTER FORGET bans a node.
const LOOK_AHEAD_MIN: Span = Span::secs(90);
/// The maximum look-ahead, including the quiet period of `cluster settles`.
const LOOK_AHEAD_MAX: Span = Span::secs(30 * 60);
/// The look-ahead may execute as many events as the run, and this many more.
const BASE_EVENT_BUDGET: u64 = 2_000_000;

/// An `expect` or `wait until` step that has ended a run.
#[derive(Debug)]
pub struct FailedAssertion {
    /// The position in the plan's steps.
    pub index: usize,
    /// The step, with its variables resolved.
    pub step: PlannedStep,
    pub ending: Ending,
    pub started_at: Time,
    pub failed_at: Time,
    /// An elementary condition that is false, and that the step depends on.
    pub blocking_condition: Option<Condition>,
    /// The result of waiting longer, if the step's condition can be awaited with limited work.
    pub late_result: Option<LateResult>,
    /// The steps that may have run before the cluster had settled.
    pub early_steps: Vec<EarlyStep>,
    /// The ID of each node at the time of the failure.
    pub ids: Vec<Option<NodeId>>,
    /// The running replicas whose syncs were failing at that time.
    pub sync_failures: Vec<(NodeNo, SyncFailure)>,
}

/// The result of waiting for a condition after its step has failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LateResult {
    HoldsAfter(Span),
    StillFalseAfter(Span),
}

/// A finished run that keeps its state, so that its failure can be examined without a replay.
pub struct EndedRun {
    pub summary: Summary,
    /// The invariant report, if invariants were checked.
    pub report: Option<Report>,
    run: SuspendedRun,
    failure_log: Rc<RefCell<TransientFailureLog>>,
}

impl EndedRun {
    /// Runs a plan like [`run`](crate::run). The final world also has the
    /// [lost keys](World::key_losses).
    pub fn of(plan: &Plan, options: &Options, sink: &mut dyn Sink) -> EndedRun {
        let mut runner = Runner::new(plan, options, sink);
        runner.simulation.world.keep_data_record();
        let failure_log = runner.log_transient_failures();

        runner.plan_parking();
        let result = runner.start_and_run_script().and_then(|()| runner.end_script());
        let (summary, report) = runner.conclude(result);
        EndedRun { summary, report, run: runner.suspend(), failure_log }
    }

    #[must_use]
    pub fn world(&self) -> &World {
        &self.run.simulation.world
    }

    /// Returns `None` unless an assertion has ended the run. `sink` only serves to show progress.
    pub fn into_failed_assertion(
        self,
        plan: &Plan,
        sink: &mut dyn Sink,
    ) -> Option<FailedAssertion> {
        // The replay of a session goes on after a timeout, so it has left that state behind.
        if is_recorded_session(plan) {
            return FailedAssertion::find(plan, self.run.script.seed);
        }

        let Summary { ending, failure, .. } = self.summary;
        FailedAssertion::examine(plan, self.run, ending, &failure?, &self.failure_log, sink)
    }
}

impl FailedAssertion {
    /// Runs a plan. Returns `None` unless an assertion ends the run.
    #[must_use]
    pub fn find(plan: &Plan, seed: Seed) -> Option<FailedAssertion> {
        let options = Options { seed: Some(seed), ..Options::default() };
        let mut sink = Silence;
        let mut runner = Runner::new(plan, &options, &mut sink);
        let failure_log = runner.log_transient_failures();

        let outcome = runner.start_cluster().and_then(|()| runner.interpreter().run_script());
        let Err(Halt::Failed(ending, failure)) = outcome else { return None };
        FailedAssertion::examine(
            plan,
            runner.suspend(),
            ending,
            &failure,
            &failure_log,
            &mut Silence,
        )
    }

    fn examine(
        plan: &Plan,
        run: SuspendedRun,
        ending: Ending,
        failure: &Diagnostic,
        failure_log: &RefCell<TransientFailureLog>,
        sink: &mut dyn Sink,
    ) -> Option<FailedAssertion> {
        let last_event = 2 * run.simulation.world.stats().events + BASE_EVENT_BUDGET;
        let mut stop_after_last_event = |simulation: &mut Simulation| {
            let is_over_budget = simulation.world.stats().events > last_event;
            if is_over_budget { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        };
        let options = Options { seed: Some(run.script.seed), ..Options::default() };
        let mut runner = run.resume(plan, &options, sink);
        runner.simulation.world.stop_at_memory_overrun(true);
        runner.pacer = Some(&mut stop_after_last_event);

        let (index, started_at) = runner.script.current_step?;
        let mut step = plan.steps[index].clone();
        let is_unmet = matches!(ending, Ending::Unexpected | Ending::InVain | Ending::Limit);
        // A timer or the memory budget can also end the run during an assertion.
        let is_caused_by_step =
            failure.span == step.span && runner.simulation.world.memory_overrun().is_none();
        if !is_unmet || !is_caused_by_step || !step.step.is_assertion() {
            return None;
        }
        if step.has_runtime_placeholders {
            // An assertion makes no random choices, so its number does not matter.
            step = runner.interpreter().resolve_step(0, &step).ok()?;
        }

        let failed_at = runner.simulation.now();
        let blocking_condition = runner.blocking_condition(&step.step);
        let ids =
            plan.roster.all().map(|node| WorldView(&runner.simulation.world).id(node)).collect();

        let mut sync_failures = Vec::new();
        for node in plan.roster.all() {
            let Some(running) = runner.simulation.world.node(node) else { continue };
            if let Some(failure) = running.replication.sync_failure {
                sync_failures.push((node, failure));
            }
        }

        // Waiting longer is pointless for an `expect … for` that held at first.
        let has_held = step.duration.is_some() && failed_at > started_at;
        let late_result = if has_held { None } else { runner.look_ahead(&step.step) };

        let early_steps = EarlyStep::candidates(plan, &failure_log.borrow());
        Some(FailedAssertion {
            index,
            step,
            ending,
            started_at,
            failed_at,
            blocking_condition,
            late_result,
            early_steps,
            ids,
            sync_failures,
        })
    }
}

impl Runner<'_> {
    fn log_transient_failures(&mut self) -> Rc<RefCell<TransientFailureLog>> {
        let log = Rc::clone(self.failure_log.insert(Rc::default()));
        self.simulation.world.observe(Box::new(Rc::clone(&log)));
        log
    }

    fn blocking_condition(&self, step: &Step) -> Option<Condition> {
        let condition = match step {
            Step::ExpectReply(query) | Step::WaitReply(query, _) => self.precondition(query)?,
            // The error itself names what keeps changing.
            Step::WaitUntil(Condition::Settled, _) => return None,
            other => other.condition()?.clone(),
        };
        let view = WorldView(&self.simulation.world);
        let mut watched =
            WatchedCondition::new(self.plan, &condition).with_output(self.script.checked_output());
        if watched.holds(&view) {
            return None;
        }

        // No event explains why a node was never added, and the error's hint already names it.
        let obstacle = watched.blocking_condition(&view, &condition);
        if watched.find_non_member(&view, &obstacle).is_some() {
            return None;
        }
        Some(obstacle)
    }

    /// Returns a condition that must hold for a query to get a regular reply. Returns `None` for a
    /// query to all running nodes, which requires no particular node.
    fn precondition(&self, query: &ClientQuery) -> Option<Condition> {
        if query.target == QueryTarget::Running {
            return None;
        }
        if !query.negated
            && let Some(role) = query.role_condition()
        {
            return Some(role);
        }

        let view = WorldView(&self.simulation.world);
        let mut requirements = Vec::new();
        for node in (self as &dyn Backend<'_>).target_nodes(&query.target) {
            requirements.push(Condition::Running(node, true));

            // A node in state `fail` refuses commands with keys, unless configured otherwise.
            let config = &self.plan.nodes[node.index()].config;
            let reads_when_down =
                config.get("cluster-allow-reads-when-down").is_some_and(|value| value == "yes");
            let is_cluster_node = view.state_ok(node).is_some();
            if query.key().is_some() && is_cluster_node && !reads_when_down {
                requirements.push(Condition::State(node, ClusterInfoState::Ok));
            }

            if let Some(owner) = self.redirection_target(query, node) {
                requirements.push(Condition::Running(owner, true));
            }
        }
        Some(Condition::All(requirements))
    }

    /// Returns the node to which `node` redirects a query, if the query follows redirections.
    fn redirection_target(&self, query: &ClientQuery, node: NodeNo) -> Option<NodeNo> {
        if matches!(query.target, QueryTarget::Nodes(_)) {
            return None;
        }
        let view = WorldView(&self.simulation.world);
        let owner = view.owner(node, Slot::of_key(query.key()?.as_bytes()))?;
        self.plan.roster.members().find(|&other| view.id(other) == Some(owner))
    }

    /// Continues the run past a failed assertion and past its time limit, to find out whether
    /// waiting would have helped. Returns `None` if the step cannot be retried or the run halts.
    fn look_ahead(&mut self, step: &Step) -> Option<LateResult> {
        let begin = self.simulation.now();
        let period = self.simulation.node_timeout().times(LOOK_AHEAD_TIMEOUTS);
        let period = period.clamp(LOOK_AHEAD_MIN, LOOK_AHEAD_MAX);
        if let Step::WaitUntil(Condition::Settled, within) = *step {
            return self.look_ahead_until_settled(within, period);
        }
        self.script.time_limit = begin + period;

        let interpreter = self.interpreter();
        let outcome = match step {
            Step::Expect(condition) | Step::WaitUntil(condition, _)
                if !condition.reads_output() =>
            {
                interpreter.wait_until(condition, Some(period))
            }
            Step::ExpectReply(query) if query.is_read_only() => {
                interpreter.wait_reply(query, Some(period))
            }
            Step::WaitReply(query, _) => interpreter.wait_reply(query, Some(period)),
            Step::ExpectMessage(text) | Step::WaitMessage(text, _) => {
                interpreter.wait_for_message(text, Some(period))
            }
            _ => return None,
        };
        match outcome {
            Ok(_) => Some(LateResult::HoldsAfter(self.simulation.now().elapsed_since(begin))),
            Err(Halt::Failed(Ending::InVain, _)) => Some(LateResult::StillFalseAfter(period)),
            Err(_) => None,
        }
    }

    /// Continues a failed `wait until cluster settles`. The delay is the amount by which the limit that
    /// has ended the step falls short.
    fn look_ahead_until_settled(
        &mut self,
        within: Option<Span>,
        period: Span,
    ) -> Option<LateResult> {
        let mut detector = self.script.failed_settle_wait.take()?;
        let (_, began) = self.script.current_step?;
        let failed = self.simulation.now();
        let missed_deadline =
            within.map(|within| began + within).filter(|&end| end < detector.quiet_since());

        // The watch ends once the cluster is quiet or has changed after the period.
        self.script.time_limit = failed + LOOK_AHEAD_MAX;
        let has_settled =
            self.interpreter().advance_until_settled(&mut detector, failed + period).ok()?;
        if !has_settled {
            return Some(LateResult::StillFalseAfter(period));
        }
        Some(LateResult::HoldsAfter(match missed_deadline {
            Some(deadline) => detector.quiet_since().since(deadline),
            None => self.simulation.now().since(failed),
        }))
    }
}
