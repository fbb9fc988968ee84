//! Test cases on real servers. Snapshots record the model's output, so they are neither compared
//! nor written. A case passes if it ends with the expected exit code and no server crashes.

use std::path::Path;

use crate::cli::error::{CliResult, ExitStatus};
use crate::cli::load::text;
use crate::cli::servers::{RealServers, run_error};
use crate::cli::test::case::{CaseOutcome, TestMode};
use sim_runner::runner::Options;
use sim_runner::runner::record::Silence;
use sim_scenario::diagnostic::render;
use sim_scenario::plan::Plan;
use sim_tools::real_runner::{RealFinished, RunError, preflight};

/// Loads a scenario. One that real servers cannot run is an error if the command line names it, and
/// is reported as ignored if it was found in a directory.
pub(super) fn load(
    real: &RealServers,
    path: &Path,
    is_named: bool,
    mode: TestMode<'_>,
) -> Result<Plan, CaseOutcome> {
    let plan = real.load_unchecked(path, &text(path)?, &[])?;
    if let Some(reason) = plan.test.ignore.as_ref().filter(|_| !mode.include_ignored) {
        return Err(CaseOutcome::Ignored(reason.clone()));
    }
    let Err(refusals) = preflight(&plan, real.servers()) else { return Ok(plan) };
    Err(match refusals.first().filter(|_| !is_named) {
        Some(first) => {
            let line = plan.source.location(first.span.start).line;
            CaseOutcome::Ignored(format!("line {line}: {}", first.message))
        }
        None => run_error(&plan, RunError::Refused(refusals)).into(),
    })
}

pub(super) fn check(real: &RealServers, path: &Path, plan: &Plan) -> CliResult<CaseOutcome> {
    let RealFinished { summary, crashed, .. } =
        real.run(plan, &Options::default(), &mut Silence)?;
    let (expected, actual) = (plan.test.exit_code, ExitStatus::from(summary.ending));
    let replay = real.replay_hint(path, plan.header.seed);
    let error = summary
        .failure
        .map(|failure| format!("{}\nTo replay the run: {replay}", render(&plan.source, &failure)));
    Ok(match error {
        Some(error) if !crashed.is_empty() => CaseOutcome::Crashed(error + "\n"),
        error if actual as u8 != expected => CaseOutcome::WrongExit { expected, actual, error },
        _ => CaseOutcome::Passed,
    })
}
