//! Keeps a recorded session in order when a step takes longer than it did in the session.
//!
//! Steps and client traffic are recorded with absolute times, but a wait ends when its condition
//! holds. A correction to the model, another seed or another version can make that later. The rest
//! of the session is then delayed by the difference.

use crate::runner::interpreter::{Backend, ScriptState};
use sim_engine::stage::NEVER;
use sim_scenario::plan::PlannedStep;
use sim_scenario::plan::recording::SESSION_END;
use sim_store::time::{Span, Time};

impl ScriptState {
    /// Returns the time in this run that corresponds to a step's `at`.
    pub(crate) fn replay_time(&self, recorded: Time) -> Time {
        recorded + self.replay_delay.unwrap_or(Span::ZERO)
    }
}

impl dyn Backend<'_> + '_ {
    /// Holds the traffic that followed the step at `index`.
    pub(super) fn begin_replayed_step(&mut self, index: usize, step: &PlannedStep) {
        if self.script().replay_delay.is_some()
            && let Some(next_step) = self.start_of_next_step(index)
        {
            self.hold_recording(step, next_step);
        }
    }

    /// Delays the rest of the session if the step at `index` has ended late.
    pub(super) fn end_replayed_step(&mut self, index: usize, step: &PlannedStep) {
        let Some(previous) = self.script().replay_delay else { return };

        // A session that continues a replay has recorded times that already include its delay.
        let mut delay = if step.text.starts_with(SESSION_END) { Span::ZERO } else { previous };
        for due in [self.start_of_next_step(index), self.next_recorded_action()] {
            delay = delay.max(self.now().since(due.unwrap_or(NEVER)));
        }
        self.resume_recording(delay);

        let script = self.script_mut();
        script.replay_delay = Some(delay);
        // The limit of a session that ended during a step is a recorded time too.
        if delay > previous {
            let limit = script.horizon + Span(delay.0 - previous.0);
            script.horizon = limit.min(script.until.unwrap_or(NEVER));
        }
    }

    fn start_of_next_step(&self, index: usize) -> Option<Time> {
        self.plan().steps.get(index + 1)?.at
    }
}
