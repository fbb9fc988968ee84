//! Runs a whole scenario as a test.

use crate::api::error::{Error, ErrorKind, Result};
use sim_runner::report::snapshot;
use sim_runner::runner::Halt;
use sim_scenario::plan::Plan;

/// Runs a scenario and returns its transcript, as `sim test` stores it in a snapshot.
///
/// The scenario's keys `test.only` and `test.stable` apply.
///
/// # Errors
/// Fails if a step fails, or if a phrase of `test.only` selects nothing. To inspect a run that is
/// meant to fail, use [`run`](crate::run()).
pub fn transcript(plan: &Plan) -> Result<String> {
    let run = snapshot::run(plan);
    if let Some(failure) = run.summary.failure {
        return Err(Error::from_halt(Halt::Failed(run.summary.ending, failure), &plan.source));
    }
    if !run.unused_phrases.is_empty() {
        return Err(Error::located(ErrorKind::InvalidInput, &plan.source, run.unused_phrases));
    }
    Ok(run.text)
}
