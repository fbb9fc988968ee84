//! Parses and polls `wait` steps for a caller that does the waiting itself, on the wall clock.

use crate::interpreter::SettleDetector;
use crate::record::Silence;
use crate::session::{LiveSession, SessionCondition, StepError};
use sim_core::{Span, Time};
use sim_scenario::condition::Condition;
use sim_scenario::step::Step;

/// A delay, or a condition with an optional timeout.
#[derive(Debug)]
pub struct SessionWait {
    pub condition: Option<SessionCondition>,
    pub within: Option<Span>,
    /// The step in its canonical wording.
    pub text: String,
}

/// A [`SessionWait`] that has begun.
#[derive(Debug)]
pub struct PendingWait {
    wait: SessionWait,
    since: Time,
    /// The progress of `cluster settles`, with the number of the session's next step at its start.
    settling: Option<(u64, SettleDetector)>,
}

/// The state of a [`PendingWait`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum WaitProgress {
    Pending,
    /// The wait is over, after this long.
    Done(Span),
    /// The wait has timed out. Holds its text, and for `cluster settles`, what keeps changing.
    TimedOut(String),
}

impl SessionCondition {
    fn is_settling(&self) -> bool {
        let step = self.0.steps.last().map(|planned| &planned.step);
        step.and_then(Step::condition) == Some(&Condition::Settled)
    }
}

impl LiveSession<'_> {
    #[must_use]
    pub fn begin_wait(&self, wait: SessionWait) -> PendingWait {
        let is_settling = wait.condition.as_ref().is_some_and(SessionCondition::is_settling);
        let settling =
            is_settling.then(|| (self.next_step_number, SettleDetector::new(self.now())));
        PendingWait { wait, since: self.now(), settling }
    }

    /// Checks a wait, without advancing time.
    pub fn poll_wait(&mut self, pending: &mut PendingWait) -> WaitProgress {
        let PendingWait { wait, since, settling } = pending;
        let waited = self.now().since(*since);
        if let Some((number, detector)) = settling {
            // Another client's step may have begun something that shows only later.
            if *number != self.next_step_number {
                *number = self.next_step_number;
                *detector = SettleDetector::new(self.now());
            }
            return self.poll_settling(wait, *since, detector);
        }

        let has_expired = wait.within.is_some_and(|within| waited >= within);
        let is_satisfied = match &wait.condition {
            Some(condition) => self.evaluate(condition),
            // This is a plain delay.
            None => has_expired,
        };
        if is_satisfied {
            WaitProgress::Done(waited)
        } else if has_expired {
            WaitProgress::TimedOut(wait.text.clone())
        } else {
            WaitProgress::Pending
        }
    }

    fn poll_settling(
        &mut self,
        wait: &SessionWait,
        since: Time,
        detector: &mut SettleDetector,
    ) -> WaitProgress {
        if self.is_in_step() || self.now() < detector.next_sample() {
            return WaitProgress::Pending;
        }
        self.with_runner(&mut Silence, |runner| {
            let run = runner.interpreter();
            let has_settled = detector.poll(run);
            if has_settled {
                return WaitProgress::Done(run.now().since(since));
            }
            if wait.within.is_none_or(|within| detector.quiet_since() <= since + within) {
                return WaitProgress::Pending;
            }
            let found = detector.describe(run.plan(), &*run.view(), run.now()).description;
            WaitProgress::TimedOut(format!("{}: {found}", wait.text))
        })
    }

    /// Parses a line. Returns `None` unless it is a single wait for a time, a state or a reply.
    ///
    /// # Errors
    /// Returns an error if the line is invalid.
    pub fn parse_wait(&self, line: &str) -> Result<Option<SessionWait>, StepError> {
        let [line] = &self.split_steps(line)?[..] else { return Ok(None) };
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
