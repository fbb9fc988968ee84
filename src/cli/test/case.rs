//! A single test case. Loads and runs a scenario, then compares or updates its snapshot.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::cli::args::version_key;
use crate::cli::error::{CliError, CliResult, ExitStatus};
use crate::cli::load::load;
use crate::cli::output::OutputFile;
use crate::cli::progress::Stopwatch;
use crate::cli::servers::RealServers;
use crate::cli::test::discover::display_name;
use crate::cli::test::layout::SnapshotPath;
use crate::cli::test::real;
use crate::cli::test::snap_file::{self, StoredSnapshot};
use sim_runner::report::snapshot::{self, SnapshotRun};
use sim_scenario::diagnostic::{Rejected, render};
use sim_scenario::plan::Plan;

/// The options that apply to every case.
#[derive(Debug, Clone, Copy)]
pub(super) struct TestMode<'a> {
    /// The programs of `--server`.
    pub(super) real: Option<&'a RealServers>,
    /// The modelled version that `--as` selects.
    pub(super) version: Option<&'static str>,
    pub(super) update: bool,
    pub(super) include_ignored: bool,
    pub(super) writes_pending: bool,
}

pub(super) struct TestCase<'a> {
    name: String,
    path: PathBuf,
    snapshot: SnapshotPath,
    mode: TestMode<'a>,
    /// The loaded test case, or an early outcome if there is no need to run it.
    ready: Result<ReadyCase, CaseOutcome>,
}

struct ReadyCase {
    plan: Plan,
    stored: Option<StoredSnapshot>,
    /// The snapshot file to write. Only set with `--update`.
    output: Option<OutputFile>,
}

#[derive(Debug, Clone)]
pub(super) enum CaseOutcome {
    Passed,
    /// `--update` created the snapshot.
    Created,
    /// `--update` replaced the snapshot.
    Updated,
    /// The scenario was skipped for the given reason.
    Ignored(String),
    /// No snapshot exists. Holds the actual output.
    Missing(String),
    Mismatch {
        stored: String,
        actual: String,
    },
    /// The exit code differs from the one that the scenario declares. `error` is the rendered
    /// diagnostic.
    WrongExit {
        expected: u8,
        actual: ExitStatus,
        error: Option<String>,
    },
    /// A real server crashed. Holds the rendered diagnostic and the command to replay the run.
    Crashed(String),
    /// The scenario or its snapshot could not be loaded. Holds the rendered error.
    Invalid(String),
}

impl From<CliError> for CaseOutcome {
    fn from(error: CliError) -> CaseOutcome {
        let mut text = Vec::new();
        error.report(&mut text);
        CaseOutcome::Invalid(String::from_utf8_lossy(&text).into_owned())
    }
}

#[derive(Debug)]
pub(super) struct CaseResult {
    pub(super) name: String,
    /// The path of the snapshot, for messages.
    pub(super) snapshot: String,
    pub(super) outcome: CaseOutcome,
    pub(super) elapsed: Duration,
}

impl CaseResult {
    pub(super) fn status(&self) -> ExitStatus {
        match self.outcome {
            CaseOutcome::Passed
            | CaseOutcome::Created
            | CaseOutcome::Updated
            | CaseOutcome::Ignored(_) => ExitStatus::Success,
            CaseOutcome::Missing(_)
            | CaseOutcome::Crashed(_)
            | CaseOutcome::Mismatch { .. }
            | CaseOutcome::WrongExit { actual: ExitStatus::Success, .. } => ExitStatus::Failure,
            CaseOutcome::WrongExit { actual, .. } => actual,
            CaseOutcome::Invalid(_) => ExitStatus::Invalid,
        }
    }
}

impl<'a> TestCase<'a> {
    /// Loads every scenario and checks every output path before any scenario runs. `named` holds
    /// the paths on the command line.
    pub(super) fn load_all(
        paths: &[&Path],
        named: &[PathBuf],
        mode: TestMode<'a>,
    ) -> CliResult<Vec<TestCase<'a>>> {
        let mut owners = BTreeMap::new();
        let mut cases = Vec::new();
        for path in paths {
            let (name, snapshot) = (display_name(path), SnapshotPath::of(path, mode.version));
            if let Some(other) = owners.insert(snapshot.file.clone(), name.clone()) {
                return Err(shared_snapshot(&name, &other, &snapshot));
            }
            let ready = match mode.real {
                Some(servers) => real::load(servers, path, named.iter().any(|it| it == path), mode)
                    .map(|plan| ReadyCase { plan, stored: None, output: None }),
                None => ReadyCase::load(path, &snapshot, mode),
            };
            cases.push(TestCase { name, path: path.to_path_buf(), snapshot, mode, ready });
        }
        Ok(cases)
    }

    pub(super) fn run(&self) -> CaseResult {
        let stopwatch = Stopwatch::start();
        let outcome = match &self.ready {
            Ok(ready) => self.check(ready).unwrap_or_else(CaseOutcome::from),
            Err(outcome) => outcome.clone(),
        };
        CaseResult {
            name: self.name.clone(),
            snapshot: display_name(&self.snapshot.file),
            outcome,
            elapsed: stopwatch.elapsed(),
        }
    }

    fn check(&self, ready: &ReadyCase) -> CliResult<CaseOutcome> {
        let ReadyCase { plan, stored, output } = ready;
        if let Some(servers) = self.mode.real {
            return real::check(servers, &self.path, plan);
        }
        let SnapshotRun { text, summary, unused_phrases } = snapshot::run(plan);
        snap_file::discard_pending(&self.snapshot.file);
        let (expected, actual) = (plan.test.exit_code, ExitStatus::from(summary.ending));
        if actual as u8 != expected {
            let error = summary.failure.map(|failure| render(&plan.source, &failure));
            return Ok(CaseOutcome::WrongExit { expected, actual, error });
        }
        if !unused_phrases.is_empty() {
            let rejected = Rejected { source: plan.source.clone(), diagnostics: unused_phrases };
            return Err(CliError::Rejected(Box::new(rejected)));
        }
        let new = StoredSnapshot {
            source: self.snapshot.source.clone(),
            text: snap_file::normalise(&text),
        };
        let is_same = stored.as_ref().is_some_and(|stored| stored.text == new.text);
        // The header is ignored in the comparison, but `--update` still rewrites it if the scenario
        // was renamed.
        if let Some(output) = output.as_ref().filter(|_| stored.as_ref() != Some(&new)) {
            snap_file::write(output, &new)?;
        }
        if !is_same && !self.mode.update && self.mode.writes_pending {
            // Ignore write errors, so that the mismatch is still reported in a read-only checkout.
            let pending = snap_file::prepare(&snap_file::pending(&self.snapshot.file));
            let _ = pending.and_then(|pending| snap_file::write(&pending, &new));
        }
        Ok(match (stored, self.mode.update) {
            _ if is_same => CaseOutcome::Passed,
            (None, true) => CaseOutcome::Created,
            (Some(_), true) => CaseOutcome::Updated,
            (None, false) => CaseOutcome::Missing(new.text),
            (Some(stored), false) => {
                CaseOutcome::Mismatch { stored: stored.text.clone(), actual: new.text }
            }
        })
    }
}

impl ReadyCase {
    fn load(
        path: &Path,
        snapshot: &SnapshotPath,
        mode: TestMode<'_>,
    ) -> Result<ReadyCase, CaseOutcome> {
        let overrides: Vec<String> = mode.version.map(version_key).into_iter().collect();
        let plan = load(path, &overrides)?;
        if let Some(reason) = plan.test.ignore.as_ref().filter(|_| !mode.include_ignored) {
            return Err(CaseOutcome::Ignored(reason.clone()));
        }
        let stored = snap_file::read(&snapshot.file)?;
        if let Some(StoredSnapshot { source, .. }) = &stored
            && *source != snapshot.source
            && is_owner(&snapshot.root.join(source), snapshot, mode)
        {
            return Err(shared_snapshot(&snapshot.source, source, snapshot).into());
        }
        let output = mode.update.then(|| snap_file::prepare(&snapshot.file)).transpose()?;
        Ok(ReadyCase { plan, stored, output })
    }
}

/// Returns true if `scenario` exists and this is its snapshot.
fn is_owner(scenario: &Path, snapshot: &SnapshotPath, mode: TestMode<'_>) -> bool {
    scenario.is_file() && SnapshotPath::of(scenario, mode.version).file == snapshot.file
}

fn shared_snapshot(one: &str, other: &str, snapshot: &SnapshotPath) -> CliError {
    let message = format!("{one} and {other} would share the snapshot {}", snapshot.file.display());
    CliError::usage(message, "rename one of them")
}
