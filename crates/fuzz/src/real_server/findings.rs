//! Shrinks the failures of a search on a real server, and compares them with the model.
//!
//! A real run costs about a hundred simulated ones, so only a few test cases per signature are
//! shrunk, each with a fixed number of runs. The model is the baseline: a violation that it lacks
//! must not shrink to one that it has, and a violation that it shares is shrunk on the model.

use crate::campaign::Finding;
use crate::campaign::dedup::{Postponed, ShrinkAttempt};
use crate::campaign::script::{self, SCRIPT_SEED};
use crate::causes::{ViolationCause, ViolationOrigin};
use crate::real_server::{CaseEnd, FuzzedServer, IncompleteRun, ServerEvidence};
use crate::shrink::{self, Effort, ShrinkScope, ShrunkCase, focused_on, shrink_while};

use crate::trial::signature::Signature;
use crate::trial::{self, TrialResult};
use sim_analysis::report::TimelineReport;
use sim_analysis::trace::{ObservedTrace, ScriptLog, Timeline};
use sim_runner::{Options, Silence, cancellation};
use sim_scenario::{Located, ScenarioFile};
use sim_servers::virtual_time::{self, ServerRun};

/// The maximum number of candidates to run for one test case.
const CANDIDATES_MAX: usize = 60;
/// The numbers of seeds with which the server and the model are compared on a test case.
const SERVER_SEEDS: usize = 4;
const MODEL_SEEDS: usize = 64;
/// The number of failing seeds from which a violation is common in the model.
const COMMON_FAILURE_THRESHOLD: usize = MODEL_SEEDS / 8;

impl FuzzedServer {
    /// Like [`Self::shrink_case`], but postpones the case on cancellation or a host error.
    pub(crate) fn try_shrink(&self, file: &ScenarioFile, target: &Signature) -> ShrinkAttempt {
        let shrunk = if self.should_stop() { None } else { self.shrink_case(file, target) };
        if self.should_stop() { Err(Postponed) } else { Ok(shrunk) }
    }

    /// Runs a script as `sim run --server` does, and returns its failure.
    ///
    /// # Errors
    /// Fails if the run cannot be completed.
    pub fn script_failure(&self, file: &ScenarioFile) -> Result<Option<Finding>, IncompleteRun> {
        let plan = trial::load(file).map_err(|error| IncompleteRun::Script(error.to_string()))?;
        let run = self.run_as_written(&plan, &mut Silence)?;
        let report = run.report.unwrap_or_default();
        let signature = match &run.crash_site {
            Some(site) => Some(Signature::of_crash(site)),
            None => script::signature_of(&plan, &run.summary, &report),
        };
        let Some(signature) = signature else { return Ok(None) };

        let evidence = self.evidence(file).ok_or(IncompleteRun::Cancelled)?;
        let ViolationOrigin { cause, versions } = self.origin(file, &signature, |_| false);
        let shrunk = ShrunkCase {
            cause,
            versions,
            server_evidence: Some(evidence),
            ..script::unshrunk_case(file, &report)
        };
        Ok(Some(Finding::new(&signature, SCRIPT_SEED, &shrunk)))
    }

    fn should_stop(&self) -> bool {
        cancellation::is_cancelled() || self.host_problem().is_some()
    }

    /// Shrinks `file` while it violates `target`. Returns `None` if `sim run` would not show that.
    pub fn shrink_case(&self, file: &ScenarioFile, target: &Signature) -> Option<ShrunkCase> {
        let oracle = ServerOracle { server: self, target };
        let scope = ShrinkScope::of(target);
        if target.is_crash() {
            return oracle.shrink(file, scope, &|_| true);
        }

        let in_model: Vec<_> =
            model_failures(file, target).take(COMMON_FAILURE_THRESHOLD).collect();
        let recurs = |file: ScenarioFile| oracle.violates(&file);
        if in_model.is_empty() && with_next_seeds(file, SERVER_SEEDS).any(recurs) {
            return oracle
                .shrink(file, scope, &|file| model_failures(file, target).next().is_none());
        }

        if target.promise().is_none()
            && let Some(failing) = in_model.first()
            && (in_model.len() == COMMON_FAILURE_THRESHOLD
                || !with_next_seeds(file, SERVER_SEEDS).all(recurs))
            && !self.should_stop()
            && let Some(on_model) = shrink::shrink_and_classify(failing, target, Effort::Campaign)
        {
            return oracle.reuse_model_analysis(on_model.with_analysis(target), file);
        }

        // This leaves promises, and races that are too rare in the model for a comparison. Keeping
        // the cluster and its settings keeps out the weaknesses that those prevent.
        let shrunk = oracle.shrink(file, ShrinkScope::Faults, &|_| true)?;
        let ViolationOrigin { cause, versions } =
            self.origin(&shrunk.file, target, |file| oracle.violates(file));
        Some(ShrunkCase { cause, versions, ..shrunk })
    }

    /// Runs a scenario on the real servers, and returns its failure message and its timeline.
    fn evidence(&self, file: &ScenarioFile) -> Option<ServerEvidence> {
        let plan = trial::load(file).ok()?;
        let mut sink = Silence;
        let mut script = ScriptLog::new(&mut sink);
        let ServerRun { summary, started_at, ended, trace, .. } =
            virtual_time::run(&plan, &self.servers, &Options::default(), &mut script)
                .inspect_err(|error| self.record_host_error(error))
                .ok()?;
        if self.should_stop() {
            return None;
        }
        let failure = match &summary.failure {
            Some(failure) => format!("{}: {}", failure.message, failure.label),
            None => String::new(),
        };

        let mut observed = ObservedTrace::with_script(&plan, script.into_script());
        trace.add_to(&plan, &mut observed);
        let story = observed.finish(self.servers.builds(&plan), summary, started_at, ended);

        // Render the timeline without colours.
        let timeline = Timeline::of(&story);
        let report = TimelineReport { trace: &story, timeline: &timeline, from: None, to: None };
        let mut text = anstream::StripStream::new(Vec::new());
        report.text(&mut text).ok()?;

        Some(ServerEvidence {
            server_label: self.identity.label.clone(),
            failure,
            timeline: String::from_utf8_lossy(&text.into_inner()).into_owned(),
        })
    }

    /// Uses the model to find the cause and the affected versions of a violation on a real server.
    /// The versions are empty if the model never shows it.
    fn origin(
        &self,
        file: &ScenarioFile,
        target: &Signature,
        server_violates: impl Fn(&ScenarioFile) -> bool,
    ) -> ViolationOrigin {
        let unknown = ViolationOrigin { cause: ViolationCause::Unknown, versions: Vec::new() };
        let model_failures = model_failures(file, target).take(COMMON_FAILURE_THRESHOLD).count();
        if model_failures == 0 {
            return unknown;
        }

        // A rare race in the model does not explain a violation that the server always has.
        if model_failures < COMMON_FAILURE_THRESHOLD
            && with_next_seeds(file, SERVER_SEEDS).all(|file| server_violates(&file))
        {
            return ViolationOrigin { versions: vec![self.servers.version()], ..unknown };
        }

        let mut origin = ViolationOrigin::of(file, target);
        if origin.versions.is_empty() {
            origin.versions.push(self.servers.version());
        }
        origin
    }
}

/// Decides whether scenarios violate `target` on a real server.
struct ServerOracle<'a> {
    server: &'a FuzzedServer,
    target: &'a Signature,
}

impl ServerOracle<'_> {
    /// Shrinks `file` while it has the violation and `guard` holds. The cause is left unknown.
    fn shrink(
        &self,
        file: &ScenarioFile,
        scope: ShrinkScope,
        guard: &(dyn Fn(&ScenarioFile) -> bool + Sync),
    ) -> Option<ShrunkCase> {
        let accepts = |file: &ScenarioFile| self.violates(file) && guard(file);
        let (smaller, candidates_tried) = shrink_while(file, scope, CANDIDATES_MAX, &accepts);

        // The candidates ended early, so a complete run may lack the violation.
        let shrunk = self.reproducer(&smaller).or_else(|| self.reproducer(file))?;
        Some(ShrunkCase { candidates_tried, ..shrunk })
    }

    /// Takes over the model's analysis of `original`, and its scenario if the server fails that too.
    fn reuse_model_analysis(
        &self,
        on_model: ShrunkCase,
        original: &ScenarioFile,
    ) -> Option<ShrunkCase> {
        let ShrunkCase { file, candidates_tried, cause, mut versions, .. } = on_model;
        if versions.is_empty() {
            versions.push(self.server.servers.version());
        }

        let failing = with_next_seeds(&file, SERVER_SEEDS).find(|file| self.violates(file));
        let shrunk = failing.iter().chain([original]).find_map(|file| self.reproducer(file))?;
        Some(ShrunkCase { candidates_tried, cause, versions, ..shrunk })
    }

    /// Records a complete run of `file`. Returns `None` if it lacks the violation.
    fn reproducer(&self, file: &ScenarioFile) -> Option<ShrunkCase> {
        let file = focused_on(file, self.target);
        let result = self.confirm(&file)?;
        Some(ShrunkCase {
            candidates_tried: 0,
            cause: ViolationCause::Unknown,
            versions: Vec::new(),
            harm: result.report.harm(),
            server_evidence: Some(self.server.evidence(&file)?),
            file,
        })
    }

    /// Runs `file` only until the cluster has settled.
    fn violates(&self, file: &ScenarioFile) -> bool {
        self.failing_run(file, CaseEnd::Quiescent).is_some()
    }

    /// Runs `file` to its end, and returns the result if it has the violation.
    fn confirm(&self, file: &ScenarioFile) -> Option<TrialResult> {
        self.failing_run(file, CaseEnd::AfterScript)
    }

    fn failing_run(&self, file: &ScenarioFile, end: CaseEnd) -> Option<TrialResult> {
        if self.server.should_stop() {
            return None;
        }
        let plan = trial::load(file).ok()?;
        let result = self.server.run_case(&plan, end).ok()?;
        result.violations.contains(self.target).then_some(result)
    }
}

/// Yields `file` with each seed for which the model violates `target`.
fn model_failures(file: &ScenarioFile, target: &Signature) -> impl Iterator<Item = ScenarioFile> {
    with_next_seeds(file, MODEL_SEEDS)
        .filter(|file| trial::load(file).is_ok_and(|plan| trial::violates(&plan, target)))
}

/// Yields copies of `file` with the `count` seeds that follow its own.
fn with_next_seeds(file: &ScenarioFile, count: usize) -> impl Iterator<Item = ScenarioFile> {
    let seed = file.seed.as_ref().map_or(1, |seed| seed.value);
    (1..=count as u64).map(move |offset| ScenarioFile {
        seed: Some(Located::new(seed.wrapping_add(offset))),
        ..file.clone()
    })
}
