//! Replays a failed run to examine its failed assertion, so that other runs record nothing for this.

use std::cell::{Cell, RefCell};
use std::ops::ControlFlow;
use std::rc::Rc;

use crate::halt::Halt;
use crate::interpreter::{Backend, ClusterView, WatchedCondition};
use crate::options::Options;
use crate::record::{Ending, Silence};
use crate::simulator::Runner;
use crate::simulator::timing::assertions::{EarlyStep, TransientFailureLog};
use crate::simulator::timing::{StepResults, WaitEdits};
use crate::simulator::view::WorldView;
use sim_core::{NodeId, Seed, Slot, Span, Time};
use sim_engine::{NodeNo, Simulation};
use sim_node::SyncFailure;
use sim_scenario::condition::{ClusterInfoState, Condition};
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

impl FailedAssertion {
    /// Runs a plan. Returns `None` unless an assertion ends the run.
    #[must_use]
    pub fn find(plan: &Plan, seed: Seed) -> Option<FailedAssertion> {
        let options = Options { seed: Some(seed), ..Options::default() };
        let mut null_sink = Silence;
        let transient_failures = Rc::new(RefCell::new(TransientFailureLog::default()));
        let last_event = Cell::new(0);
        let mut stop_after_last_event = |simulation: &mut Simulation| {
            let is_over_budget = simulation.world.stats().events > last_event.get();
            if is_over_budget { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        };
        let mut runner = Runner::new(plan, &options, &mut null_sink);
        runner.simulation.world.observe(Box::new(Rc::clone(&transient_failures)));
        let mut results = StepResults::new();
        let outcome = runner.run_from_start(plan.steps.len(), &WaitEdits::default(), &mut results);
        let Err(Halt::Failed(ending, failure)) = outcome else { return None };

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

        last_event.set(2 * runner.simulation.world.stats().events + BASE_EVENT_BUDGET);
        runner.pacer = Some(&mut stop_after_last_event);
        // Waiting longer is pointless for an `expect … for` that held at first.
        let has_held = step.duration.is_some() && failed_at > started_at;
        let late_result = if has_held { None } else { runner.look_ahead(&step.step) };

        let early_steps = EarlyStep::candidates(plan, &transient_failures.borrow(), &results);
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
