//! Runs one scenario on the model and on the reference.

use crate::model_check::outcome::ObservedOutcome;
use crate::model_check::{probes, timing};
use crate::trial;
use sim_core::{Seed, Span};
use sim_runner::log_line::{self, LogLevel};
use sim_runner::{Ending, Options, Silence, Sink};
use sim_scenario::diagnostic::Rejected;
use sim_scenario::plan::Plan;
use sim_scenario::{Located, ScenarioFile};
use sim_servers::virtual_time::{self, RunError, ServerRun, ServerTraceEvent, Servers};

/// The implementation that the model is compared with.
#[derive(Debug, Clone, Copy)]
pub enum Reference<'a> {
    Binary(&'a Servers),
    /// The unmodified model of this version, on other seeds. It measures how often the comparison
    /// raises a false alarm, and how often it detects a known difference.
    Model(&'static str),
}

impl Reference<'_> {
    pub(super) fn version(self) -> &'static str {
        match self {
            Reference::Binary(servers) => servers.version(),
            Reference::Model(version) => version,
        }
    }
}

/// The reason why a run on the reference has no outcome.
#[derive(Debug)]
pub(super) enum ReferenceFailure {
    /// A server crashed. The text names the node and the failed assertion or the signal.
    Crash(String),
    Error(RunError),
}

/// A scenario, loaded once for each side.
pub(super) struct ScenarioPair<'a> {
    reference: Reference<'a>,
    model_plan: Plan,
    reference_plan: Plan,
    /// Whether a run on a binary must be the one that `sim run --server` gives for its seed. Other
    /// runs are cheaper, and equally good as samples.
    is_replayable: bool,
}

impl<'a> ScenarioPair<'a> {
    /// Loads a generated scenario, with the commands that observe it.
    pub(super) fn of(
        case: &ScenarioFile,
        reference: Reference<'a>,
    ) -> Result<ScenarioPair<'a>, Box<Rejected>> {
        let pair = ScenarioPair::as_written(&probes::instrument(case)?, reference)?;
        Ok(ScenarioPair { is_replayable: false, ..pair })
    }

    /// Loads a scenario to run it exactly as `sim run` does.
    pub(super) fn as_written(
        file: &ScenarioFile,
        reference: Reference<'a>,
    ) -> Result<ScenarioPair<'a>, Box<Rejected>> {
        let mut unmodified = file.clone();
        if let Some(Located { value: cluster, .. }) = &mut unmodified.cluster {
            cluster.version = Some(Located::new(reference.version().to_owned()));
            (cluster.rules, cluster.defects) = (None, None);
        }
        let (model_plan, reference_plan) = (trial::load(file)?, trial::load(&unmodified)?);
        Ok(ScenarioPair { reference, model_plan, reference_plan, is_replayable: true })
    }

    pub(super) fn model_label(&self) -> String {
        self.model_plan.servers()
    }

    pub(super) fn reference_label(&self) -> String {
        match self.reference {
            Reference::Binary(servers) => servers.title(&self.reference_plan),
            Reference::Model(_) => self.reference_plan.servers(),
        }
    }

    /// Fails if the scenario has a step or setting that real servers do not support.
    pub(super) fn preflight(&self) -> Result<(), Box<Rejected>> {
        let Reference::Binary(servers) = self.reference else { return Ok(()) };
        let plan = &self.reference_plan;
        virtual_time::preflight(plan, servers)
            .or_else(|refusals| sim_scenario::reject(plan.source.clone(), refusals))
    }

    /// Fails if the reference cannot run the scenario at all. A crash is left for the campaign to
    /// report.
    pub(super) fn check_reference(&self) -> Result<(), RunError> {
        match self.run_reference(Seed(1), &mut Silence) {
            Err(ReferenceFailure::Error(error)) => Err(error),
            Ok(_) | Err(ReferenceFailure::Crash(_)) => Ok(()),
        }
    }

    pub(super) fn tolerance(&self) -> Span {
        timing::tolerance(&self.model_plan)
    }

    pub(super) fn model_outcome(&self, seed: Seed) -> ObservedOutcome {
        ObservedOutcome::of_model(&self.model_plan, &options(seed))
    }

    pub(super) fn reference_outcome(
        &self,
        seed: Seed,
    ) -> Result<ObservedOutcome, ReferenceFailure> {
        let plan = &self.reference_plan;
        let Reference::Binary(servers) = self.reference else {
            return Ok(ObservedOutcome::of_model(plan, &options(Seed(!seed.0))));
        };
        let (outcome, run) = ObservedOutcome::of_servers(plan, servers, &options(seed))
            .map_err(ReferenceFailure::Error)?;
        match first_crash(plan, &run) {
            Some(crash) => Err(ReferenceFailure::Crash(crash)),
            None => Ok(outcome),
        }
    }

    pub(super) fn run_model(&self, seed: Seed, sink: &mut dyn Sink) -> Ending {
        sim_runner::run(&self.model_plan, &options(seed), sink).summary.ending
    }

    pub(super) fn run_reference(
        &self,
        seed: Seed,
        sink: &mut dyn Sink,
    ) -> Result<Ending, ReferenceFailure> {
        let plan = &self.reference_plan;
        let Reference::Binary(servers) = self.reference else {
            return Ok(sim_runner::run(plan, &options(Seed(!seed.0)), sink).summary.ending);
        };
        let run = if self.is_replayable { virtual_time::run } else { virtual_time::run_unchecked };
        let finished = run(plan, servers, &options(seed), sink).map_err(ReferenceFailure::Error)?;
        match first_crash(plan, &finished) {
            Some(crash) => Err(ReferenceFailure::Crash(crash)),
            None => Ok(finished.summary.ending),
        }
    }
}

fn options(seed: Seed) -> Options {
    Options { seed: Some(seed), without_logs: true, ..Options::default() }
}

/// Describes the first crash of a run. Generated scenarios never crash a server on purpose.
fn first_crash(plan: &Plan, run: &ServerRun) -> Option<String> {
    // The log comes first, because a server can hang in its crash handler and never exit.
    for (_, event) in &run.trace.events {
        if let ServerTraceEvent::Log(node, text) = event
            && let Some(cause) = crash_cause(text)
        {
            return Some(format!("{} crashed: {cause}", plan.name(*node)));
        }
    }

    let node = *run.crashed.first()?;
    Some(format!("{} crashed: it exited without a crash report", plan.name(node)))
}

/// Returns the failed assertion, the panic or the signal that a log line reports.
fn crash_cause(text: &str) -> Option<String> {
    const CRASH_MARKERS: [&str; 3] = ["' is not true", "Guru Meditation", " crashed by signal"];
    if !CRASH_MARKERS.iter().any(|cause| text.contains(cause)) {
        return None;
    }

    let record = log_line::parse(text).filter(|record| record.level == LogLevel::Warning)?;
    Some(record.message.trim_start_matches("==> ").to_owned())
}

#[cfg(test)]
mod tests {
    use super::crash_cause;

    #[test]
    fn the_cause_of_a_crash_does_not_depend_on_the_log_format() {
        let time = "04 May 2026 03:12:21.410";
        let cause = "db.c:5 'x' is not true";
        for text in [
            format!("1:M {time} # ==> {cause}"),
            format!(r#"pid=1 role=primary timestamp="{time}" level=warning message="==> {cause}""#),
        ] {
            assert_eq!(crash_cause(&text).as_deref(), Some(cause));
        }
        assert_eq!(crash_cause(&format!("1:M {time} * a script logs # {cause}")), None);
    }
}
