//! Runs a scenario on one side of a comparison.

use crate::baseline::replies::{RecordedReplies, ReplyRecorder};
use crate::baseline::symptom::FailureSymptom;
use crate::model_check::outcome::ObservedOutcome;
use crate::real_server::{CaseEnd, FuzzedServer, IncompleteRun};
use crate::trial;
use crate::trial::signature::Signature;
use sim_engine::{Invariant, Report};
use sim_runner::cancellation::CancellationToken;
use sim_runner::{Options, Silence, Sink, Summary};
use sim_scenario::diagnostic::Diagnostic;
use sim_scenario::plan::Plan;

/// The work was stopped by the caller, or by a [problem of the host](BuildPair::host_problem).
#[derive(Debug, Clone, Copy)]
pub(crate) struct Cancelled;

#[derive(Debug)]
pub enum Build {
    Server(FuzzedServer),
    /// The model of this version.
    Model(&'static str),
}

#[derive(Debug)]
pub struct BuildPair {
    pub new: Build,
    pub baseline: Build,
}

impl BuildPair {
    /// Returns true if both builds are programs of one release series, whose outcomes should match.
    #[must_use]
    pub fn is_same_series(&self) -> bool {
        self.baseline.server().is_some() && self.new.version() == self.baseline.version()
    }

    #[must_use]
    pub(crate) fn host_problem(&self) -> Option<&str> {
        [&self.new, &self.baseline].into_iter().find_map(|build| build.server()?.host_problem())
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum RunMode {
    /// The run is that of `sim run --check`.
    AsWritten,
    /// Like `AsWritten`, but the run also records its replies.
    Replies,
    /// The run ends once the cluster has settled, and continues after a failed `expect` step.
    Search,
    /// The run records its outcome, and checks no invariants.
    Outcome,
}

#[derive(Debug, Default)]
pub(super) struct RunOutcome {
    pub(super) symptoms: Vec<FailureSymptom>,
    /// The invariants that the run exercised.
    pub(super) checked_invariants: Vec<Invariant>,
    /// The error that `sim run` prints. A search does not record it.
    pub(super) failure: Option<Diagnostic>,
    /// The outcome of a random scenario that ran to its end.
    pub(super) observed: Option<ObservedOutcome>,
    pub(super) replies: RecordedReplies,
}

impl RunOutcome {
    pub(super) fn from_symptom(symptom: FailureSymptom) -> RunOutcome {
        RunOutcome { symptoms: vec![symptom], ..RunOutcome::default() }
    }

    pub(super) fn has_symptom(&self, symptom: &FailureSymptom) -> bool {
        match symptom {
            FailureSymptom::Outcome(observation) => {
                self.observed.as_ref().is_some_and(|outcome| observation.holds_in(outcome))
            }
            FailureSymptom::Reply(change) => change.occurs_in(&self.replies),
            _ => self.symptoms.iter().any(|other| symptom.matches_rerun(other)),
        }
    }

    pub(super) fn shares_symptom(&self, symptom: &FailureSymptom) -> bool {
        match symptom {
            FailureSymptom::Outcome(_) => self.has_symptom(symptom),
            FailureSymptom::Reply(change) => !change.has_baseline_reply(&self.replies),
            _ => self.symptoms.iter().any(|other| symptom.matches_baseline(other)),
        }
    }

    /// Returns the failure that cut the run short.
    pub(super) fn abort_reason(&self) -> Option<&FailureSymptom> {
        self.symptoms.iter().find(|symptom| symptom.ends_run())
    }

    fn of_script(
        plan: &Plan,
        summary: Summary,
        report: &Report,
        crash_site: Option<&str>,
    ) -> RunOutcome {
        let symptoms = if let Some(site) = crash_site {
            vec![FailureSymptom::Crash(Signature::of_crash(site))]
        } else if let Some(failure) = &summary.failure {
            match plan.steps.iter().find(|step| step.span.contains(&failure.span.start)) {
                Some(step) => vec![FailureSymptom::Step(step.text.clone())],
                None => vec![FailureSymptom::Aborted(failure.message.clone())],
            }
        } else {
            report.violations().map(Signature::of).map(FailureSymptom::Violation).collect()
        };
        RunOutcome {
            symptoms,
            checked_invariants: checked_invariants(report),
            failure: summary.failure,
            ..RunOutcome::default()
        }
    }
}

fn checked_invariants(report: &Report) -> Vec<Invariant> {
    Invariant::ALL.into_iter().filter(|&invariant| report.count(invariant) > 0).collect()
}

impl Build {
    #[must_use]
    pub fn server(&self) -> Option<&FuzzedServer> {
        match self {
            Build::Server(server) => Some(server),
            Build::Model(_) => None,
        }
    }

    /// Returns the name of the nearest modelled version.
    #[must_use]
    pub fn version(&self) -> &'static str {
        match self {
            Build::Server(server) => server.servers().version(),
            Build::Model(version) => version,
        }
    }

    pub(super) fn run(
        &self,
        plan: &Plan,
        mode: RunMode,
        token: &CancellationToken,
    ) -> Result<RunOutcome, Cancelled> {
        if token.is_cancelled() {
            return Err(Cancelled);
        }
        let result = token.apply(|| match mode {
            RunMode::AsWritten => self.run_as_written(plan, &mut Silence),
            RunMode::Replies => self.record_replies(plan),
            RunMode::Search => self.search(plan),
            RunMode::Outcome => self.observe(plan),
        });
        // Only a real server's run reports its cancellation as an error.
        if self.server().is_none() && token.is_cancelled() {
            return Err(Cancelled);
        }
        // A problem that one run has reported may also have broken the concurrent ones.
        if self.server().is_some_and(|server| server.host_problem().is_some()) {
            return Err(Cancelled);
        }

        let symptom = match result {
            Ok(outcome) => return Ok(outcome),
            Err(IncompleteRun::Cancelled) => return Err(Cancelled),
            Err(IncompleteRun::Script(message)) => FailureSymptom::Aborted(message),
            Err(IncompleteRun::Driver(error)) if error.is_unresponsive_server() => {
                FailureSymptom::Unresponsive(error.to_string())
            }
            Err(IncompleteRun::Driver(error)) => FailureSymptom::Untestable(error.to_string()),
        };
        Ok(RunOutcome::from_symptom(symptom))
    }

    fn run_as_written(
        &self,
        plan: &Plan,
        sink: &mut dyn Sink,
    ) -> Result<RunOutcome, IncompleteRun> {
        let Some(server) = self.server() else {
            let run = sim_runner::run(plan, &Options { judged: true, ..Options::default() }, sink);
            return Ok(RunOutcome::of_script(
                plan,
                run.summary,
                &run.report.unwrap_or_default(),
                None,
            ));
        };

        let run = server.run_as_written(plan, sink)?;
        let report = run.report.unwrap_or_default();
        Ok(RunOutcome::of_script(plan, run.summary, &report, run.crash_site.as_deref()))
    }

    fn record_replies(&self, plan: &Plan) -> Result<RunOutcome, IncompleteRun> {
        let mut recorder = ReplyRecorder::default();
        let outcome = self.run_as_written(plan, &mut recorder)?;
        Ok(RunOutcome { replies: recorder.into_replies(), ..outcome })
    }

    fn observe(&self, plan: &Plan) -> Result<RunOutcome, IncompleteRun> {
        let Some(server) = self.server() else {
            let observed = Some(ObservedOutcome::of_model(plan, &Options::default()));
            return Ok(RunOutcome { observed, ..RunOutcome::default() });
        };

        let (outcome, run) = server.outcome(plan)?;
        let mut result =
            RunOutcome::of_script(plan, run.summary, &Report::default(), run.crash_site.as_deref());
        if result.symptoms.is_empty() {
            result.observed = Some(outcome);
        }
        Ok(result)
    }

    fn search(&self, plan: &Plan) -> Result<RunOutcome, IncompleteRun> {
        let result = match self.server() {
            Some(server) => server.run_case(plan, CaseEnd::Quiescent)?,
            None => trial::run_case_with_promises(plan),
        };
        if result.is_aborted() {
            return Err(IncompleteRun::Script("the script did not finish".to_owned()));
        }

        let symptoms = result.violations.into_iter().map(FailureSymptom::of).collect();
        Ok(RunOutcome {
            symptoms,
            checked_invariants: checked_invariants(&result.report),
            ..RunOutcome::default()
        })
    }
}
