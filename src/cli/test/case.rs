//! A single test case. Loads and runs a scenario, then compares or updates its snapshot.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};

use crate::cli::args::version_key;
use crate::cli::error::{CliError, CliResult, ExitStatus};
use crate::cli::load::{load_quietly, print_model_notes, text};
use crate::cli::output::OutputFile;
use crate::cli::servers::RealServers;
use crate::cli::test::discover::display_name;
use crate::cli::test::layout::SnapshotPath;
use crate::cli::test::migrate::{self, is_same_output};
use crate::cli::test::outcome::{CaseOutcome, TestCaseResult};
use crate::cli::test::real;
use crate::cli::test::seeds;
use crate::cli::test::snap_file::{self, StoredSnapshot};
use crate::cli::test::update::UpdateMode;
use crate::cli::warnings::WarningArgs;
use sim_analysis::sweep::Seeds;
use sim_core::Seed;
use sim_runner::report::snapshot::{self, SnapshotRun};
use sim_runner::warnings::{self, CollectOptions, Denial, RunPurpose, ScenarioWarnings};
use sim_runner::{FailedStepStats, Options, Stopwatch};
use sim_scenario::diagnostic::{Rejected, render};
use sim_scenario::plan::Plan;
use sim_scenario::revision::{self, MODEL_REVISION};

/// The options that apply to every case.
#[derive(Debug, Clone, Copy)]
pub(super) struct TestMode<'a> {
    /// The programs of `--server`.
    pub(super) real_servers: Option<&'a RealServers>,
    /// The modelled version that `--as` selects.
    pub(super) version: Option<&'static str>,
    pub(super) seeds: Option<Seeds>,
    /// The overrides of `--set`.
    pub(super) overrides: &'a [String],
    pub(super) update: UpdateMode,
    pub(super) include_ignored: bool,
    pub(super) warnings: WarningArgs,
}

impl TestMode<'_> {
    /// Returns false if the snapshot has the model's exact times, which no real server reproduces.
    fn uses_snapshot(&self, plan: &Plan) -> bool {
        self.real_servers.is_none() || plan.test.is_stable
    }
}

pub(super) struct ScenarioTest<'a> {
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
    /// The file of `stored`, if `--as` has fallen back to the snapshot that all versions share.
    shared_file: Option<PathBuf>,
    /// The snapshot file to write, if the output is to be stored.
    output: Option<OutputFile>,
    /// The warnings so far. Seeds run in parallel.
    warnings: Mutex<ScenarioWarnings>,
    /// The notes about the output that is to be stored.
    notes: OnceLock<Vec<String>>,
    failures: FailedStepStats,
}

impl<'a> ScenarioTest<'a> {
    /// Loads every scenario and checks every output path before any scenario runs. `named` holds
    /// the paths on the command line.
    pub(super) fn load_all(
        paths: &[&Path],
        named: &[PathBuf],
        mode: TestMode<'a>,
    ) -> CliResult<Vec<ScenarioTest<'a>>> {
        let mut owners = BTreeMap::new();
        let mut tests = Vec::new();
        for path in paths {
            let name = display_name(path);
            let snapshot = snapshot_path(path, mode);
            let previous_owner = owners.insert(snapshot.file.clone(), name.clone());
            if let Some(other) = previous_owner {
                return Err(shared_snapshot(&name, &other, &snapshot));
            }

            let is_named = named.iter().any(|other| other == path);
            let plan = match mode.real_servers {
                Some(servers) => real::load(servers, path, is_named, mode),
                None => load_for_model(path, is_named, mode),
            };
            let ready = plan.and_then(|plan| ReadyCase::load(plan, path, &snapshot, mode));
            tests.push(ScenarioTest { name, path: path.to_path_buf(), snapshot, mode, ready });
        }
        Ok(tests)
    }

    pub(super) fn run(&self) -> TestCaseResult {
        let stopwatch = Stopwatch::start();
        let outcome = match &self.ready {
            Ok(ready) => self.check(ready).unwrap_or_else(|mut failure| {
                if self.mode.real_servers.is_none() {
                    failure.add_cause(&ready.plan, ready.plan.header.seed);
                    failure.compare_seeds(&ready.plan, self.mode.seeds, ready.output.is_some());
                } else {
                    failure.compare_seeds_of_model(&ready.plan);
                }
                failure
            }),
            Err(outcome) => outcome.clone(),
        };

        let ready = self.ready.as_ref().ok();
        let shared_file = ready.and_then(|ready| ready.shared_file.as_ref());
        TestCaseResult {
            name: self.name.clone(),
            path: self.path.clone(),
            snapshot: display_name(shared_file.unwrap_or(&self.snapshot.file)),
            revision_note: ready.and_then(|ready| ready.revision_note(self.mode)),
            denial: ready
                .filter(|_| outcome.is_snapshot_failure())
                .and_then(|ready| self.denial(ready)),
            outcome,
            warnings: ready.map_or(Vec::new(), |ready| ready.warnings().render(&ready.plan)),
            notes: ready.map(ReadyCase::notes).unwrap_or_default(),
            elapsed: stopwatch.elapsed(),
        }
    }

    fn denial(&self, ready: &ReadyCase) -> Option<Denial> {
        self.mode.warnings.denial(&ready.plan, &ready.warnings(), RunPurpose::Test)
    }

    /// Runs the case. `Err` is the outcome of a failure that ends the check early.
    fn check(&self, ready: &ReadyCase) -> Result<CaseOutcome, CaseOutcome> {
        let own_seed = ready.plan.header.seed;
        if self.mode.real_servers.is_some() {
            return self.check_seeds(ready, self.mode.seeds.unwrap_or(Seeds::from(own_seed)));
        }
        if let Some(seeds) = self.mode.seeds
            && ready.output.is_none()
        {
            return self.check_seeds(ready, seeds);
        }

        if self.mode.overrides.is_empty() {
            snap_file::discard_pending(&self.snapshot.file);
        }
        let text = self.output(ready, own_seed)?;

        // A snapshot that only some of the seeds produce must not be stored.
        if let Some(seeds) = self.mode.seeds {
            seeds::check_each(seeds, |seed| {
                let actual = self.output(ready, seed)?;
                if actual == text {
                    return Ok(());
                }
                Err(CaseOutcome::SeedMismatch { own_seed, expected: text.clone(), actual })
            })?;
        }
        if let Err(denied) = self.check_warnings(ready) {
            // Nothing is stored, but a difference is still shown.
            return Err(match &ready.stored {
                Some(stored) if !is_same_output(&stored.text, &text) => {
                    CaseOutcome::Mismatch { stored: stored.text.clone(), actual: text }
                }
                _ => denied,
            });
        }
        Ok(self.compare_or_store(ready, text)?)
    }

    /// Compares the output of each seed with the stored snapshot, without writing any file.
    fn check_seeds(&self, ready: &ReadyCase, seeds: Seeds) -> Result<CaseOutcome, CaseOutcome> {
        let ReadyCase { plan, stored, .. } = ready;
        if !self.mode.uses_snapshot(plan) {
            seeds::check_each(seeds, |seed| self.output(ready, seed).map(drop))?;
            self.check_warnings(ready)?;
            return Ok(CaseOutcome::ExitCodePassed);
        }
        let Some(stored) = stored else {
            return Err(CaseOutcome::Missing(self.output(ready, plan.header.seed)?));
        };

        seeds::check_each(seeds, |seed| {
            let actual = self.output(ready, seed)?;
            if is_same_output(&stored.text, &actual) {
                return Ok(());
            }
            Err(CaseOutcome::Mismatch { stored: stored.text.clone(), actual })
        })?;
        self.check_warnings(ready)?;
        Ok(CaseOutcome::Passed)
    }

    fn check_warnings(&self, ready: &ReadyCase) -> Result<(), CaseOutcome> {
        match self.denial(ready) {
            Some(denial) => Err(CaseOutcome::WarningsDenied(denial)),
            None => Ok(()),
        }
    }

    /// Runs the scenario and returns the text of its snapshot, provided that it ends as expected.
    fn output(&self, ready: &ReadyCase, seed: Seed) -> Result<String, CaseOutcome> {
        let plan = &ready.plan;
        let options = Options { seed: Some(seed), ..Options::default() };
        let mut notes = Vec::new();
        let mut failures = Vec::new();
        let is_stored =
            seed == plan.header.seed && (ready.output.is_some() || ready.stored.is_none());
        let SnapshotRun { text, summary, unused_phrases } = snapshot::capture(plan, |sink| {
            let wanted = CollectOptions { notes: is_stored, failed_steps: true };
            let (summary, found) =
                warnings::collect(sink, wanted, |sink| match self.mode.real_servers {
                    Some(servers) => real::run(servers, plan, &options, sink),
                    None => Ok(sim_runner::run(plan, &options, sink).summary),
                });
            ready.warnings().add_run(seed, found.warnings);
            notes = found.notes;
            failures = found.failed_steps;
            summary
        })?;
        if is_stored {
            ready.notes.get_or_init(|| notes);
        }
        ready.failures.add_run(seed, failures);

        let expected = plan.test.exit_code;
        let actual = ExitStatus::from(summary.ending);
        if actual as u8 != expected {
            let error = summary.failure.map(|failure| render(&plan.source, &failure));
            return Err(CaseOutcome::WrongExitCode { expected, actual, error });
        }
        if !unused_phrases.is_empty() && self.mode.uses_snapshot(plan) {
            let rejected = Rejected { source: plan.source.clone(), diagnostics: unused_phrases };
            return Err(CliError::InvalidScenario(Box::new(rejected)).into());
        }
        Ok(snap_file::normalise(&text))
    }

    fn compare_or_store(&self, ready: &ReadyCase, text: String) -> CliResult<CaseOutcome> {
        let ReadyCase { stored, output, .. } = ready;
        let new = StoredSnapshot {
            source: self.snapshot.source.clone(),
            revision: Some(MODEL_REVISION),
            text,
        };
        let is_same = stored.as_ref().is_some_and(|stored| is_same_output(&stored.text, &new.text));

        // A matching snapshot keeps its revision, so that an upgrade does not touch every file.
        let is_renamed = stored.as_ref().is_some_and(|stored| stored.source != new.source);
        if let Some(output) = output
            && (!is_same || is_renamed || self.mode.update == UpdateMode::Force)
        {
            snap_file::write(output, &new)?;
        }
        if is_same {
            return Ok(CaseOutcome::Passed);
        }
        if output.is_some() {
            return Ok(if stored.is_some() { CaseOutcome::Updated } else { CaseOutcome::Created });
        }

        if self.mode.update != UpdateMode::No {
            // Ignore write errors, so that the mismatch is still reported in a read-only checkout.
            let pending = snap_file::prepare(&snap_file::pending(&self.snapshot.file));
            let _ = pending.and_then(|pending| snap_file::write(&pending, &new));
        }
        Ok(match stored {
            None => CaseOutcome::Missing(new.text),
            Some(stored) => CaseOutcome::Mismatch { stored: stored.text.clone(), actual: new.text },
        })
    }
}

impl ReadyCase {
    fn load(
        plan: Plan,
        scenario: &Path,
        snapshot: &SnapshotPath,
        mode: TestMode<'_>,
    ) -> Result<ReadyCase, CaseOutcome> {
        let warnings = Mutex::new(match mode.real_servers {
            Some(_) => ScenarioWarnings::for_real_servers(&plan),
            None => ScenarioWarnings::for_model(&plan),
        });
        let mut ready = ReadyCase {
            plan,
            stored: None,
            shared_file: None,
            output: None,
            warnings,
            notes: OnceLock::new(),
            failures: FailedStepStats::default(),
        };
        if !mode.uses_snapshot(&ready.plan) {
            return Ok(ready);
        }
        ready.stored = read_snapshot(&ready.plan, snapshot, mode)?;

        // An exact snapshot names its version, so only a stable one can be shared.
        let may_share = mode.version.is_some() && ready.plan.test.is_stable;
        if ready.stored.is_none() && may_share && !mode.update.replaces() {
            let shared = SnapshotPath::of(scenario, None);
            ready.stored = read_snapshot(&ready.plan, &shared, TestMode { version: None, ..mode })?;
            if ready.stored.is_some() {
                ready.shared_file = Some(shared.file);
            }
        }

        if mode.update.replaces() || (mode.update == UpdateMode::Unseen && ready.stored.is_none()) {
            ready.output = Some(snap_file::prepare(&snapshot.file)?);
        }
        Ok(ready)
    }

    fn warnings(&self) -> MutexGuard<'_, ScenarioWarnings> {
        self.warnings.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the notes of the stored run. Without any, returns those about failed steps.
    fn notes(&self) -> Vec<String> {
        let stored = self.notes.get().filter(|notes| !notes.is_empty());
        stored.cloned().unwrap_or_else(|| self.failures.notes(&self.plan))
    }

    fn revision_note(&self, mode: TestMode<'_>) -> Option<String> {
        // A change of the model cannot explain the result of a real server.
        if mode.real_servers.is_some() {
            return None;
        }
        revision::describe_difference("The snapshot", self.stored.as_ref()?.revision)
    }
}

/// Reads a scenario's snapshot, in the form that this release would store.
fn read_snapshot(
    plan: &Plan,
    path: &SnapshotPath,
    mode: TestMode<'_>,
) -> CliResult<Option<StoredSnapshot>> {
    let Some(mut stored) = snap_file::read(&path.file)? else { return Ok(None) };

    // The header may name another scenario, which is harmless if that one has been renamed.
    if stored.source != path.source && is_owner(&path.root.join(&stored.source), path, mode) {
        return Err(shared_snapshot(&path.source, &stored.source, path));
    }

    stored.text = migrate::current_text(&stored, plan);
    Ok(Some(stored))
}

/// Loads a scenario for the model. One that `--seeds` cannot check is an error if the command line
/// names it, and is reported as ignored if it was found in a directory.
fn load_for_model(path: &Path, is_named: bool, mode: TestMode<'_>) -> Result<Plan, CaseOutcome> {
    let text = text(path)?;
    if let Some(version) = mode.version {
        check_applies_to(version, &text, mode.overrides)?;
    }

    let mut overrides = mode.overrides.to_vec();
    overrides.extend(mode.version.map(version_key));
    let plan = load_quietly(path, &text, &overrides)?;
    print_model_notes(&plan);
    if let Some(reason) = &plan.test.ignore
        && !mode.include_ignored
    {
        return Err(CaseOutcome::Ignored(reason.clone()));
    }
    if mode.seeds.is_none() || plan.test.is_stable {
        return Ok(plan);
    }

    let reason = "`--seeds` needs a stable snapshot";
    if !is_named {
        return Err(CaseOutcome::Ignored(reason.to_owned()));
    }
    let hint = "set `stable = true` in `[test]`, then store the snapshot with `--update`";
    Err(CliError::usage(format!("{}: {reason}", display_name(path)), hint).into())
}

/// Skips a scenario whose `test.versions` excludes `version`.
pub(super) fn check_applies_to(
    version: &str,
    text: &[u8],
    overrides: &[String],
) -> Result<(), CaseOutcome> {
    // Syntax errors are reported when the scenario is loaded.
    let file = sim_scenario::parse("", text, overrides).unwrap_or_default();
    match file.test.and_then(|test| test.reason_to_skip(version)) {
        Some(reason) => Err(CaseOutcome::Ignored(reason)),
        None => Ok(()),
    }
}

fn snapshot_path(scenario: &Path, mode: TestMode<'_>) -> SnapshotPath {
    let version = match mode.real_servers {
        Some(servers) => real::snapshot_version(servers, scenario),
        None => mode.version,
    };
    SnapshotPath::of(scenario, version)
}

/// Returns true if `scenario` exists and this is its snapshot.
fn is_owner(scenario: &Path, snapshot: &SnapshotPath, mode: TestMode<'_>) -> bool {
    scenario.is_file() && snapshot_path(scenario, mode).file == snapshot.file
}

fn shared_snapshot(one: &str, other: &str, snapshot: &SnapshotPath) -> CliError {
    let file = display_name(&snapshot.file);
    let message = format!("{one} and {other} would share the snapshot {file}");
    CliError::usage(message, "rename one of them")
}
