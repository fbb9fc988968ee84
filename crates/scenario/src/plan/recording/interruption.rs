//! The comments with which a recording marks a step that did not complete.
//!
//! Such a comment follows its step, and its `at` is the time at which the session gave up.

use crate::plan::{Plan, PlannedStep};
use sim_core::Time;

/// The reason why a step of a session did not complete.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Interruption {
    /// The step timed out, and the session went on.
    Timeout,
    /// Like `Timeout`, but the step is an assertion, so the replay fails.
    FailedAssertion,
    /// The session ended during the step.
    SessionEnd,
}

impl Interruption {
    const ALL: [Interruption; 3] =
        [Interruption::Timeout, Interruption::FailedAssertion, Interruption::SessionEnd];

    /// Returns the step that records this interruption. Stored recordings depend on these texts.
    #[must_use]
    pub fn comment(self) -> &'static str {
        match self {
            Interruption::Timeout => "# the previous step timed out in the session",
            Interruption::FailedAssertion => {
                "# the previous step timed out in the session; a timeout fails the replay"
            }
            Interruption::SessionEnd => "# the end of the session came during the last step",
        }
    }

    /// Returns the reason and the recorded time of the interruption of the step at `index`, if any.
    #[must_use]
    pub fn of_step(plan: &Plan, index: usize) -> Option<(Interruption, Time)> {
        let PlannedStep { text, at, .. } = plan.steps.get(index + 1)?;
        let at = (*at)?;
        let interruption = Interruption::ALL.into_iter().find(|it| it.comment() == text)?;
        Some((interruption, at))
    }
}
