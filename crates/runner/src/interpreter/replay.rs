//! Keeps the replay of a session in step with its recording.
//!
//! Steps and client traffic are recorded with absolute times, but a wait ends when its condition
//! holds. A correction to the model, another seed or another version can make that later. The rest
//! of the session is then delayed by the difference.
//!
//! A step that the session has interrupted gets the same time in the replay, which then goes on.

use crate::halt::{Halt, RunResult};
use crate::interpreter::deadline::Deadline;
use crate::interpreter::{Backend, ScriptState};
use crate::record::{Ending, RecordEvent, StepDuration};
use sim_core::{Span, Time};
use sim_engine::NEVER;
use sim_scenario::diagnostic::Diagnostic;
use sim_scenario::durations::human_readable;
use sim_scenario::plan::recording::{Interruption, SESSION_END};
use sim_scenario::plan::{Plan, PlannedStep};

/// How long a step that ended within the session's limit may continue past it in a replay.
const LIMIT_GRACE_PERIOD: Span = Span::secs(300);

/// The treatment of an assertion that times out in a replay, as it did in the session.
#[derive(Debug, Clone)]
pub(super) enum FailedAssertions {
    EndRun,
    /// The later steps still run. Holds the first failure.
    Deferred(Option<Diagnostic>),
}

impl ScriptState {
    /// Lets a replay continue after an assertion has timed out. The result of the script must then
    /// be passed to [`ScriptState::with_deferred_failure`].
    pub(crate) fn defer_failed_assertions(&mut self) {
        self.failed_assertions = FailedAssertions::Deferred(None);
    }

    /// Returns the first failure of a script that has ended with `result`.
    pub(crate) fn with_deferred_failure(&mut self, result: RunResult) -> RunResult {
        let deferred = std::mem::replace(&mut self.failed_assertions, FailedAssertions::EndRun);
        match (deferred, result) {
            (_, Err(Halt::Cancelled)) => Err(Halt::Cancelled),
            (FailedAssertions::Deferred(Some(failure)), _) => {
                Err(Halt::Failed(Ending::InVain, failure))
            }
            (_, result) => result,
        }
    }

    /// Returns the time in this run that corresponds to a step's `at`.
    pub(crate) fn replay_time(&self, recorded: Time) -> Time {
        recorded + self.replay_delay.unwrap_or(Span::ZERO)
    }

    /// Returns the time limit of a replayed step that had ended by the recorded time `next_step`.
    pub(crate) fn replay_limit(&self, plan: &Plan, next_step: Option<Time>) -> Time {
        // The limit of a session that ended during a step is a recorded time too.
        let mut limit = Time::ZERO + plan.header.limit;
        if let Some(next_step) = next_step.filter(|&time| time <= limit) {
            limit = limit.max(next_step + LIMIT_GRACE_PERIOD);
        }
        self.replay_time(limit)
    }

    fn set_replay_horizon(&mut self, plan: &Plan, next_step: Option<Time>) {
        self.time_limit = self.replay_limit(plan, next_step).min(self.stop_time.unwrap_or(NEVER));
    }
}

impl dyn Backend<'_> + '_ {
    /// Holds the traffic that followed the step at `index`, and sets the step's recorded deadline.
    pub(super) fn begin_replayed_step(&mut self, index: usize, step: &PlannedStep) {
        if self.script().replay_delay.is_some()
            && let Some(next_step) = self.start_of_next_step(index)
        {
            let plan = self.plan();
            self.script_mut().set_replay_horizon(plan, Some(next_step));
            self.hold_recording(step, next_step);
        }

        let Some((interruption, end)) = Interruption::of_step(self.plan(), index) else { return };
        // A wait with `within` times out by itself.
        if interruption == Interruption::SessionEnd || step.step.deadline().is_none() {
            let deadline = self.now() + end.since(step.at.unwrap_or(self.now()));
            self.script_mut().deadline = Deadline::Fixed(deadline);
        }
    }

    /// Reports a step that has timed out as it did in the session, so that the replay can go on.
    pub(super) fn end_interrupted_step(
        &mut self,
        index: usize,
        step: &PlannedStep,
        mut outcome: RunResult,
    ) -> RunResult {
        let Some((interruption, _)) = Interruption::of_step(self.plan(), index) else {
            return outcome;
        };
        let now = self.now();
        let script = self.script_mut();
        let elapsed = script.current_step.map_or(Span::ZERO, |(_, began)| now.since(began));
        script.clear_deadline(elapsed, &mut outcome);
        let Err(Halt::Failed(Ending::InVain, failure)) = outcome else { return outcome };

        let remark = match interruption {
            Interruption::SessionEnd => format!("interrupted after {}", human_readable(elapsed)),
            Interruption::Timeout | Interruption::FailedAssertion => {
                format!("{}: {}", failure.message, failure.label)
            }
        };
        if interruption == Interruption::FailedAssertion {
            let FailedAssertions::Deferred(first) = &mut script.failed_assertions else {
                return Err(Halt::Failed(Ending::InVain, failure));
            };
            first.get_or_insert(failure);
        }
        let elapsed = StepDuration { time: elapsed, already: Some(remark) };
        self.emit(RecordEvent::Step(step.text.clone(), elapsed))
    }

    /// Delays the rest of the session if the step at `index` has ended late.
    pub(super) fn end_replayed_step(&mut self, index: usize, step: &PlannedStep) {
        let Some(previous) = self.script().replay_delay else { return };

        // A session that continues a replay has recorded times that already include its delay.
        let is_continued =
            step.text.starts_with(SESSION_END) && index + 1 < self.plan().steps.len();
        let mut delay = if is_continued { Span::ZERO } else { previous };
        for due in [self.start_of_next_step(index), self.next_recorded_action()] {
            delay = delay.max(self.now().since(due.unwrap_or(NEVER)));
        }
        self.resume_recording(delay);

        let plan = self.plan();
        let now = self.now();
        let script = self.script_mut();
        script.replay_delay = Some(delay);
        script.set_replay_horizon(plan, None);
        script.time_limit = script.time_limit.max(now);
    }

    fn start_of_next_step(&self, index: usize) -> Option<Time> {
        self.plan().steps.get(index + 1)?.at
    }
}
