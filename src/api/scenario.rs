//! Runs a whole scenario as a test.

use crate::api::error::{Error, ErrorKind, Result};
use sim_analysis::report::cause;
use sim_runner::report::{Width, snapshot};
use sim_runner::warnings::{self, CollectOptions, RunPurpose, ScenarioWarnings};
use sim_runner::{Halt, Options};
use sim_scenario::Warning;
use sim_scenario::plan::Plan;

/// Runs a scenario and returns its transcript, as `sim test` stores it in a snapshot.
///
/// The scenario's keys `test.only`, `test.stable` and `test.deny-warnings` apply.
///
/// # Errors
/// Fails if a step fails, if a phrase of `test.only` selects nothing, or if a warning shows that the
/// script may not test what it says. With `test.deny-warnings = true` every warning is an error, and
/// with `false` none is. To inspect a run that is meant to fail, use [`run`](crate::run()).
pub fn transcript(plan: &Plan) -> Result<String> {
    let run = snapshot::capture(plan, |sink| {
        let (summary, found) = warnings::collect(sink, CollectOptions::default(), |sink| {
            sim_runner::run(plan, &Options::default(), sink).summary
        });
        if let Some(failure) = summary.failure {
            return Err(error_with_cause(plan, Halt::Failed(summary.ending, failure)));
        }
        check_warnings(plan, RunPurpose::Test, found.warnings)?;
        Ok(summary)
    })?;

    if plan.test.exit_code != 0 {
        let message = format!("the run succeeded, but `test.exit-code` is {}", plan.test.exit_code);
        return Err(Error::new(ErrorKind::ExpectationFailed, message));
    }
    if !run.unused_phrases.is_empty() {
        return Err(Error::from_diagnostics(
            ErrorKind::InvalidInput,
            &plan.source,
            run.unused_phrases,
        ));
    }
    Ok(run.text)
}

/// Converts the failure of a plan's script, and adds the cause that `sim run` prints.
pub(super) fn error_with_cause(plan: &Plan, halt: Halt) -> Error {
    let seed = plan.header.seed;
    let cause = match &halt {
        Halt::Failed(_, failure) => cause::describe(plan, seed, failure, Width::default()),
        Halt::TimeLimit | Halt::Cancelled => String::new(),
    };
    Error::from_halt(halt, &plan.source).with_appended_lines(&format!("{cause}seed: {}", seed.0))
}

/// Fails if a plan has warnings that are denied, from loading or from its run.
pub(super) fn check_warnings(plan: &Plan, purpose: RunPurpose, of_run: Vec<Warning>) -> Result {
    let mut warnings = ScenarioWarnings::for_model(plan);
    warnings.add_run(plan.header.seed, of_run);
    let Some(denial) = warnings.denial(plan, purpose, None) else { return Ok(()) };

    let mut lines = denial.warnings;
    lines.extend(denial.hint.map(|hint| format!("hint: {hint}")));
    let error = Error::new(ErrorKind::ExpectationFailed, denial.message);
    Err(error.with_appended_lines(&lines.join("\n")))
}
