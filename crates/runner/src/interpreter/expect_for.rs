//! The step `expect CONDITION for DURATION`.

use crate::halt::{Halt, RunResult};
use crate::interpreter::queries::{PERIOD, ReplyTimeout};
use crate::interpreter::{Backend, StateAtFailure, WaitGoal, WatchedCondition};
use crate::record::{Ending, RecordEvent};
use sim_core::{Span, Time};
use sim_scenario::condition::Condition;
use sim_scenario::diagnostic::Diagnostic;
use sim_scenario::durations::human_readable;
use sim_scenario::query::ClientQuery;

impl dyn Backend<'_> + '_ {
    /// Advances time by `period`, and fails at the first instant at which the condition does not hold.
    pub(super) fn expect_for_duration(
        &mut self,
        condition: &Condition,
        period: Span,
        text: &str,
    ) -> RunResult {
        let plan = self.plan();
        let begin = self.now();
        let is_violated = self.wait_for(&mut WaitGoal::end_of(plan, condition), begin + period)?;
        if is_violated {
            let failure = WatchedCondition::new(plan, condition).observed_state(&*self.view());
            return Err(self.condition_lapsed_error(
                self.now().elapsed_since(begin),
                period,
                failure,
            ));
        }
        self.report_condition_held(begin, text)
    }

    /// Repeats a query for `period`, and fails at the first reply that is unexpected or late.
    pub(super) fn expect_reply_for_duration(
        &mut self,
        query: &ClientQuery,
        period: Span,
        text: &str,
    ) -> RunResult {
        let begin = self.now();
        let end = begin + period;
        let mut held_for = Span::ZERO;
        loop {
            if let Err(unexpected_reply) = self.check_reply(query, ReplyTimeout::Probe, end)? {
                return Err(self.condition_lapsed_error(
                    held_for,
                    period,
                    StateAtFailure::description(&unexpected_reply),
                ));
            }
            if self.now() >= end {
                return self.report_condition_held(begin, text);
            }

            // A read takes no time on a copy of the run. A fixed schedule makes all backends send
            // their reads at the same moments.
            let last_probe = if query.is_read_only() { begin + held_for } else { self.now() };
            self.advance(end.min(last_probe + PERIOD).max(self.now()))?;
            held_for = self.now().elapsed_since(begin);
        }
    }

    /// Unlike other assertions, this step appears in the transcript, because it takes time.
    fn report_condition_held(&mut self, begin: Time, text: &str) -> RunResult {
        self.emit(RecordEvent::Step(text.to_owned(), self.now().elapsed_since(begin).into()))?;
        self.emit(RecordEvent::Met(text.to_owned()))
    }

    fn condition_lapsed_error(&self, held: Span, period: Span, observed: StateAtFailure) -> Halt {
        if held == Span::ZERO {
            return self.expectation_error(observed);
        }
        let message = format!(
            "this expectation stopped holding after {} of {}, at +{}",
            human_readable(held),
            human_readable(period),
            human_readable(Span(self.now().0))
        );
        let failure = Diagnostic::new(message, self.script().span.clone(), observed.description);
        Halt::Failed(Ending::Unexpected, failure)
    }
}
