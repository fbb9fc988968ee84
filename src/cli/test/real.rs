//! Test cases on real servers. A case passes if it ends with the expected exit code, no server
//! crashes, and its snapshot matches. Only stable snapshots are compared, and none is written.

use std::path::Path;

use crate::cli::load::text;
use crate::cli::servers::{RealServers, run_error};
use crate::cli::test::case::{TestMode, check_applies_to};
use crate::cli::test::layout::SnapshotPath;
use crate::cli::test::outcome::CaseOutcome;
use sim_runner::{Options, Sink, Summary};
use sim_scenario::diagnostic::render;
use sim_scenario::plan::Plan;
use sim_servers::virtual_time::{RunError, ServerRun, preflight};

/// Loads a scenario. One that real servers cannot run is an error if the command line names it, and
/// is reported as ignored if it was found in a directory.
pub(super) fn load(
    real: &RealServers,
    path: &Path,
    is_named: bool,
    mode: TestMode<'_>,
) -> Result<Plan, CaseOutcome> {
    let text = text(path)?;
    check_applies_to(real.servers().version(), &text, mode.overrides)?;

    let plan = real.load_unchecked(path, &text, mode.overrides)?;
    if let Some(reason) = plan.test.ignore.as_ref().or(plan.test.model_only.as_ref())
        && !mode.include_ignored
    {
        return Err(CaseOutcome::Ignored(reason.clone()));
    }

    let Err(refusals) = preflight(&plan, real.servers()) else { return Ok(plan) };
    if !is_named && let Some(first) = refusals.first() {
        let line = plan.source.location(first.span.start).line;
        return Err(CaseOutcome::Ignored(format!("line {line}: {}", first.message)));
    }
    Err(run_error(&plan, RunError::Unsupported(refusals)).into())
}

/// Runs a scenario, and fails if a server crashes.
pub(super) fn run(
    real: &RealServers,
    plan: &Plan,
    options: &Options,
    sink: &mut dyn Sink,
) -> Result<Summary, CaseOutcome> {
    let ServerRun { summary, crashed, .. } = real.run(plan, options, sink)?;
    if let Some(failure) = &summary.failure
        && !crashed.is_empty()
    {
        return Err(CaseOutcome::Crashed(render(&plan.source, failure) + "\n"));
    }
    Ok(summary)
}

/// Returns the modelled version that is nearest to the server, if the scenario has a snapshot for
/// that version.
pub(super) fn snapshot_version(real: &RealServers, path: &Path) -> Option<&'static str> {
    let version = real.servers().version();
    SnapshotPath::of(path, Some(version)).file.exists().then_some(version)
}
