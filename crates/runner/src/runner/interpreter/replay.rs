//! Delays the rest of a replay when a step takes longer than it did in the recording.
//!
//! Steps and client traffic are recorded with absolute times, but a wait ends when its condition
//! holds. A correction to the model, another seed or another version can make that later. The rest
//! of the session is then delayed by the difference.

use crate::runner::interpreter::{Backend, ScriptState};
use sim_engine::stage::NEVER;
use sim_scenario::plan::recording::SESSION_END;
use sim_scenario::plan::{Plan, PlannedStep};
use sim_store::time::{Span, Time};

/// How long a step that ended within the session's limit may continue past it in a replay.
const OVERTIME: Span = Span::secs(300);

impl ScriptState {
    /// Returns the time in this run that corresponds to a step's `at`.
    pub(crate) fn replay_time(&self, recorded: Time) -> Time {
        recorded + self.replay_delay.unwrap_or(Span::ZERO)
    }

    /// Returns the time limit of a replayed step that had ended by the recorded time `next_step`.
    pub(crate) fn replay_limit(&self, plan: &Plan, next_step: Option<Time>) -> Time {
        // The limit of a session that ended during a step is a recorded time too.
        let mut limit = Time::ZERO + plan.header.limit;
        if let Some(next_step) = next_step.filter(|&time| time <= limit) {
            limit = limit.max(next_step + OVERTIME);
        }
        self.replay_time(limit)
    }

    fn set_replay_horizon(&mut self, plan: &Plan, next_step: Option<Time>) {
        self.horizon = self.replay_limit(plan, next_step).min(self.until.unwrap_or(NEVER));
    }
}

impl dyn Backend<'_> + '_ {
    /// Holds the traffic that followed the step at `index`.
    pub(super) fn begin_replayed_step(&mut self, index: usize, step: &PlannedStep) {
        if self.script().replay_delay.is_some()
            && let Some(next_step) = self.start_of_next_step(index)
        {
            let plan = self.plan();
            self.script_mut().set_replay_horizon(plan, Some(next_step));
            self.hold_recording(step, next_step);
        }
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
        script.horizon = script.horizon.max(now);
    }

    fn start_of_next_step(&self, index: usize) -> Option<Time> {
        self.plan().steps.get(index + 1)?.at
    }
}
