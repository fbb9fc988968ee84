//! The step `expect always CONDITION`, which is checked while the script continues.

use crate::halt::{Halt, RunResult};
use crate::interpreter::queries::PERIOD;
use crate::interpreter::{Backend, WatchedCondition};
use crate::record::{Ending, RecordEvent};
use sim_core::{Span, Time};
use sim_engine::NEVER;
use sim_scenario::ByteSpan;
use sim_scenario::condition::Condition;
use sim_scenario::diagnostic::Diagnostic;
use sim_scenario::durations::human_readable;

/// The longest time between two checks of an `expect always` step.
pub const ALWAYS_PERIOD: Span = PERIOD;

#[derive(Clone)]
struct AlwaysCheck {
    condition: Condition,
    text: String,
    span: ByteSpan,
}

/// The `expect always` steps that the script has passed.
#[derive(Clone, Default)]
pub(crate) struct AlwaysChecks {
    checks: Vec<AlwaysCheck>,
    last_checked: Time,
}

impl AlwaysChecks {
    pub(crate) fn is_empty(&self) -> bool {
        self.checks.is_empty()
    }

    pub(super) fn conditions(&self) -> impl Iterator<Item = &Condition> {
        self.checks.iter().map(|check| &check.condition)
    }

    pub(super) fn next_check_time(&self) -> Time {
        if self.is_empty() { NEVER } else { self.last_checked + ALWAYS_PERIOD }
    }
}

impl dyn Backend<'_> + '_ {
    pub(super) fn expect_always(&mut self, condition: &Condition, text: &str) -> RunResult {
        let script = self.script_mut();
        let span = script.span.clone();
        script.always_checks.checks.push(AlwaysCheck {
            condition: condition.clone(),
            text: text.to_owned(),
            span,
        });
        self.run_always_checks()
    }

    /// Fails at the first `expect always` step that does not hold now.
    pub(super) fn run_always_checks(&mut self) -> RunResult {
        let now = self.now();
        self.script_mut().always_checks.last_checked = now;

        for index in 0..self.script().always_checks.checks.len() {
            let condition = &self.script().always_checks.checks[index].condition;
            let mut watched = WatchedCondition::new(self.plan(), condition);
            if watched.holds(&*self.view()) {
                continue;
            }
            let observed = watched.observed_state(&*self.view());

            // A live session continues after a failure, which must not recur in every later step.
            let failed = self.script_mut().always_checks.checks.remove(index);
            let message =
                format!("this expectation does not hold at +{}", human_readable(Span(now.0)));
            let failure = Diagnostic::new(message, failed.span, observed.description);
            return Err(Halt::Failed(Ending::Unexpected, failure));
        }
        Ok(())
    }

    /// Reports the `expect always` steps as met, at the end of the script.
    pub(super) fn end_always_checks(&mut self) -> RunResult {
        for check in std::mem::take(&mut self.script_mut().always_checks.checks) {
            self.emit(RecordEvent::Met(check.text))?;
        }
        Ok(())
    }
}
