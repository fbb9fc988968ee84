//! The steps `wait until`, `wait for redis-cli` and `expect`.

use crate::halt::{Halt, RunResult};
use crate::interpreter::{Backend, ClusterView, StateAtFailure, StepRemark, WatchedCondition};
use crate::record::{Ending, RecordEvent};
use sim_core::{Span, Time};
use sim_engine::NEVER;
use sim_scenario::condition::{ClusterInfoState, Condition, PeerStatus};
use sim_scenario::diagnostic::Diagnostic;
use sim_scenario::durations::human_readable;
use sim_scenario::plan::Plan;

/// How many node timeouts a cluster gets to detect nodes that are down at startup and fail over.
const STARTUP_NODE_TIMEOUTS: u64 = 4;

/// The condition that ends a `wait until` step.
pub struct WaitGoal<'a> {
    condition: WatchedCondition<'a>,
    /// The matching FAIL condition, if this is a wait for PFAIL. Either condition ends the wait,
    /// because a node can go straight to FAIL.
    fail_condition: Option<WatchedCondition<'a>>,
    /// True if the wait ends when the condition is no longer known to hold.
    is_inverted: bool,
}

impl<'a> WaitGoal<'a> {
    pub(super) fn new(plan: &'a Plan, condition: &'a Condition) -> WaitGoal<'a> {
        WaitGoal {
            condition: WatchedCondition::new(plan, condition),
            fail_condition: None,
            is_inverted: false,
        }
    }

    /// Returns a goal that is reached once the condition is false or unanswered.
    pub(super) fn end_of(plan: &'a Plan, condition: &'a Condition) -> WaitGoal<'a> {
        WaitGoal { is_inverted: true, ..WaitGoal::new(plan, condition) }
    }

    pub(crate) fn condition(&self) -> &'a Condition {
        self.condition.condition
    }

    /// Returns true if the wait is over.
    pub fn is_reached<V: ClusterView + ?Sized>(&mut self, view: &V) -> bool {
        if self.is_inverted {
            return !self.condition.holds(view);
        }
        self.condition.holds(view)
            || self.fail_condition.as_mut().is_some_and(|failed| failed.holds(view))
    }
}

impl dyn Backend<'_> + '_ {
    /// Advances time until `is_done` returns true. Returns false if the deadline is reached first.
    pub fn advance_until(
        &mut self,
        deadline: Time,
        is_done: &mut dyn FnMut(&mut Self) -> bool,
    ) -> RunResult<bool> {
        let horizon = self.script().time_limit;
        while !is_done(self) {
            if !self.tick(deadline.min(horizon))? {
                return if deadline > horizon { Err(Halt::TimeLimit) } else { Ok(false) };
            }
        }
        Ok(true)
    }

    /// Waits until a pre-formed cluster serves. If some members are down from the start, waits a
    /// limited time for the others to mark them as FAIL and to fail over.
    pub fn wait_until_serving(&mut self, node_timeout: Span) -> RunResult {
        let plan = self.plan();
        let absent = plan.absent();

        let mut deadline = NEVER;
        if !absent.is_empty() {
            let mut detections = Vec::new();
            for node in plan.roster.members() {
                for &down in &absent {
                    detections.push((node, Condition::PeerStatus(node, down, PeerStatus::Fail)));
                }
            }
            deadline = self.now() + node_timeout.times(STARTUP_NODE_TIMEOUTS);
            self.wait_for(&mut WaitGoal::new(plan, &Condition::EachRunning(detections)), deadline)?;
        }

        self.wait_for(
            &mut WaitGoal::new(plan, &Condition::Cluster(ClusterInfoState::Ok)),
            deadline,
        )?;
        Ok(())
    }

    pub(super) fn begin_wait(&self, within: Option<Span>) -> (Time, Time) {
        let begin = self.now();
        (begin, within.map_or(NEVER, |within| begin + within))
    }

    /// Converts the outcome of a wait into a step result. `describe` is called to explain a
    /// timeout.
    pub(super) fn end_wait(
        &mut self,
        begin: Time,
        outcome: RunResult<bool>,
        describe: &dyn Fn(&mut Self) -> StateAtFailure,
    ) -> RunResult {
        let at_limit = match outcome {
            Ok(true) => return Ok(()),
            Ok(false) => false,
            Err(Halt::TimeLimit) if !self.script().has_requested_stop() => true,
            Err(halt) => return Err(halt),
        };
        let found = describe(self);
        Err(self.timeout_error(begin, at_limit, found))
    }

    /// Executes `wait until CONDITION`. Returns a note if the condition held from the start, and
    /// `None` if it became true later.
    pub(crate) fn wait_until(
        &mut self,
        condition: &Condition,
        within: Option<Span>,
    ) -> RunResult<StepRemark> {
        if *condition == Condition::Settled {
            return self.wait_until_settled(within);
        }
        let plan = self.plan();
        let (begin, deadline) = self.begin_wait(within);

        // A node can skip PFAIL, so FAIL also ends a wait for PFAIL, unless it is set already.
        let fail_condition = condition.with_pfail_as_fail();
        let mut goal = WaitGoal::new(plan, condition);
        if let Some(failed) = &fail_condition {
            let has_failed_already = WatchedCondition::new(plan, failed).holds(&*self.view());
            if !has_failed_already {
                goal.fail_condition = Some(WatchedCondition::new(plan, failed));
            }
        }

        let outcome = self.wait_for(&mut goal, deadline);
        self.end_wait(begin, outcome, &|run| goal.condition.observed_state(&*run.view()))?;

        if self.now() == begin {
            return Ok(Some(goal.condition.already_true_remark(&*self.view())));
        }
        Ok(None)
    }

    /// Executes `wait for redis-cli`.
    pub(super) fn wait_for_background(&mut self, within: Option<Span>) -> RunResult<StepRemark> {
        let (begin, deadline) = self.begin_wait(within);
        if self.background_is_running().is_none() {
            return Ok(None);
        }
        let outcome = self.advance_until_background_exits(deadline);
        self.end_wait(begin, outcome, &|run| run.describe_background())?;
        self.end_background()?;
        Ok((self.now() == begin).then(|| "already exited".to_owned()))
    }

    fn advance_until_background_exits(&mut self, deadline: Time) -> RunResult<bool> {
        let has_exited = |run: &Self| run.background_is_running() != Some(true);
        if deadline != NEVER {
            return self.advance_until(deadline, &mut |run| has_exited(run));
        }
        while !has_exited(self) {
            self.advance_until(NEVER, &mut |run| {
                has_exited(run) || run.redirect_loop(true).is_some()
            })?;
            self.follow_redirect_loop(true)?;
        }
        Ok(true)
    }

    /// Builds the error for a wait that has timed out or has reached the run's time limit.
    pub(super) fn timeout_error(&self, begin: Time, at_limit: bool, found: StateAtFailure) -> Halt {
        let waited = human_readable(self.now().elapsed_since(begin));
        let span = self.script().span.clone();
        let StateAtFailure { description, hint } = found;
        if !at_limit {
            let failure = Diagnostic::new(format!("timed out after {waited}"), span, description);
            return Halt::Failed(Ending::InVain, failure.maybe_hint(hint));
        }

        let limit = human_readable(self.plan().header.limit);
        let message = format!("the run reached its time limit of {limit} after waiting {waited}");
        let hint = hint.or_else(|| self.script().limit_hint(self.plan()));
        Halt::Failed(Ending::Limit, Diagnostic::new(message, span, description).maybe_hint(hint))
    }

    /// Executes `expect CONDITION`.
    pub(super) fn expect(&mut self, condition: &Condition, text: &str) -> RunResult {
        let mut watched = WatchedCondition::new(self.plan(), condition)
            .with_output(self.script().checked_output());
        let view = self.view();
        if !watched.holds(&*view) {
            return Err(self.expectation_error(watched.observed_state(&*view)));
        }
        drop(view);

        for part in condition.elementary_parts() {
            if let Condition::Output(expected) = part {
                self.script_mut().accept_output(expected);
            }
        }
        self.emit(RecordEvent::Met(text.to_owned()))
    }

    /// Builds the error for a failed expectation.
    pub(super) fn expectation_error(
        &self,
        StateAtFailure { description, hint }: StateAtFailure,
    ) -> Halt {
        let span = self.script().span.clone();
        let failure = Diagnostic::new("this expectation is not met", span, description);
        Halt::Failed(
            Ending::Unexpected,
            failure.maybe_hint(self.failed_expectation_hint().or(hint)),
        )
    }
}
