//! Parses `wait` steps for a caller that does the waiting itself, on the wall clock.

use crate::runner::session::{LiveSession, SessionCondition, StepError};
use sim_scenario::step::Step;
use sim_store::time::Span;

/// A delay, or a condition with an optional timeout.
#[derive(Debug)]
pub struct SessionWait {
    pub condition: Option<SessionCondition>,
    pub within: Option<Span>,
    /// The step in its canonical wording.
    pub text: String,
}

impl LiveSession<'_> {
    /// Parses a line. Returns `None` unless it is a single wait for a time, a state or a reply.
    ///
    /// # Errors
    /// Returns an error if the line is invalid.
    pub fn parse_wait(&self, line: &str) -> Result<Option<SessionWait>, StepError> {
        let [line] = &self.steps_in(line)?[..] else { return Ok(None) };
        let mut plan = self.plan_of(&self.with_node_names(line)?)?;
        let Some(planned) = plan.steps.pop().filter(|step| step.at.is_none()) else {
            return Ok(None);
        };
        let mut planned = self.with_variables(&plan, planned)?;

        let text = planned.text.clone();
        let (expectation, within) = match planned.step {
            Step::Wait(range) => {
                return Ok(Some(SessionWait { condition: None, within: Some(range.low), text }));
            }
            Step::WaitUntil(condition, within) => (Step::Expect(condition), within),
            Step::WaitReply(query, within) => (Step::ExpectReply(query), within),
            _ => return Ok(None),
        };
        planned.step = expectation;
        plan.steps.push(planned);
        Ok(Some(SessionWait { condition: Some(SessionCondition(plan)), within, text }))
    }
}
