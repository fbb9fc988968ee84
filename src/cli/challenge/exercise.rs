//! Plays a challenge at the prompt.

use crate::challenge::{AttemptResult, AttemptReview, Challenge};
use crate::cli::challenge::print_verdict;
use crate::cli::error::{CliError, CliResult};
use crate::cli::prompt::{Exercise, STOP_MARKER, StepRejection, current_attempt};
use sim_analysis::lesson::{line, to_toml};
use sim_analysis::report::LessonWriter;
use sim_core::Span;
use sim_scenario::diagnostic::Rejected;
use sim_scenario::plan::Plan;
use sim_scenario::step::detached::wait_duration;
use sim_scenario::{load, parse};

/// The time that passes after each step. A challenge does not wait for a command, so this lets the
/// reply arrive.
const STEP_DURATION: Span = Span::millis(10);

/// Judges the typed lines, and returns the time that they reach.
fn review(challenge: &Challenge, lines: &[String]) -> Result<(AttemptReview, Span), Box<Rejected>> {
    let mut clock = challenge.starts_at.max(Span::millis(1));
    let mut script = vec![format!("wait {}us", clock.as_micros())];
    for typed in current_attempt(lines) {
        script.push(typed.clone());
        if let Some(pause) = wait_duration(typed) {
            clock = clock + pause;
        } else {
            script.push(format!("wait {}us", STEP_DURATION.as_micros()));
            clock = clock + STEP_DURATION;
        }
    }
    Ok((challenge.review_steps("your steps", &script.join("\n"))?, clock))
}

impl Exercise for Challenge {
    fn plan(&self, lines: &[String]) -> Result<Plan, StepRejection> {
        let (review, clock) = review(self, lines)?;
        if let Some((_, reason)) = review.ignored.into_iter().next() {
            return Err(StepRejection::Failed(reason));
        }
        if clock >= self.time_limit {
            return Err(StepRejection::TimeLimit);
        }

        let mut file = parse(&self.name, review.scenario.as_bytes(), &[])?;
        let marker = format!("after {}us note {STOP_MARKER}", clock.as_micros());
        file.script.value.steps.insert(0, line(&marker));
        Ok(load(&self.name, to_toml(&file)?.as_bytes(), &[])?)
    }

    fn has_goal(&self) -> bool {
        true
    }

    fn check(&self, lines: &[String], writer: &mut LessonWriter<'_>) -> CliResult<bool> {
        let (review, _) = review(self, lines).map_err(CliError::InvalidScenario)?;
        print_verdict(self, &review, writer)?;
        Ok(matches!(review.result, AttemptResult::Solved(_)))
    }
}
