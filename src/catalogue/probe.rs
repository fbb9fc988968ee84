//! Builds the scenario that tests a server for a finding, and classifies its runs.

use std::ops::ControlFlow;

use toml_edit::{Array, DocumentMut, Value};

use crate::catalogue::CatalogueFinding;
use sim_core::{Seed, fnv1a_32};
use sim_runner::{Ending, Options, Record, RecordEvent, Sink, Summary};
use sim_scenario::condition::Condition;
use sim_scenario::diagnostic::{Diagnostic, Rejected};
use sim_scenario::plan::{Plan, PlannedStep};
use sim_scenario::step::Step;
use sim_servers::virtual_time::{self, RunError, Servers};

/// A scenario that passes if a finding's symptom appears.
///
/// The `expect` steps are the symptom. All other steps are the trigger, so a run in which one of
/// them fails is no evidence for or against the finding.
#[derive(Debug)]
pub struct FindingProbe {
    name: String,
    /// The modelled version that the probe runs on, or that is closest to the real server.
    version: String,
    document: DocumentMut,
}

/// The result of running a probe with one seed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ReproductionOutcome {
    Reproduced,
    NotReproduced,
    /// The trigger could not be completed, for the given reason.
    NotRun(String),
}

impl FindingProbe {
    /// Builds the probe for a modelled version, or for the scenario's own version.
    ///
    /// # Panics
    /// Panics if the finding does not match its scenario, which the tests rule out.
    #[must_use]
    pub fn new(finding: &CatalogueFinding, version: Option<&str>) -> FindingProbe {
        let text = String::from_utf8_lossy(finding.scenario().text());
        let mut document: DocumentMut = text.parse().expect("built-in scenarios are valid TOML");
        let scenario_version = document["cluster"].get("version").and_then(|item| item.as_str());
        let version = version.or(scenario_version).unwrap_or("6.2.3").to_owned();

        // A probe runs the steps that trigger the bug, and then checks for its symptom.
        let script = document["script"]["steps"].as_array().expect("a scenario has steps");
        let mut steps = trigger_steps(finding, script, &version);
        steps.extend(finding.details.symptom_steps.iter().map(String::as_str));

        // Write one step per line.
        let mut array: Array =
            steps.into_iter().map(|step| Value::from(step).decorated("\n  ", "")).collect();
        array.set_trailing_comma(true);
        array.set_trailing("\n");

        document["script"]["steps"] = toml_edit::value(array);
        document["cluster"]["version"] = toml_edit::value(&version);
        document.remove("test");
        FindingProbe { name: finding.name.clone(), version, document }
    }

    /// Returns the probe as a scenario file.
    #[must_use]
    pub fn text(&self) -> String {
        self.document.to_string()
    }

    /// Returns a hash of the settings and steps, which identifies outdated measurements. Comments,
    /// the title and the default seed do not count.
    ///
    /// # Panics
    /// Panics if the probe is not valid TOML, which `toml_edit` rules out.
    #[must_use]
    pub fn digest(&self) -> String {
        let mut table: toml::Table = self.text().parse().expect("toml_edit writes valid TOML");
        table.retain(|key, _| key != "title" && key != "seed");
        format!("{:08x}", fnv1a_32(table.to_string().as_bytes()))
    }

    /// Validates the probe, with overrides as for `--set`.
    pub fn plan(&self, overrides: &[String]) -> Result<Plan, Box<Rejected>> {
        let name = format!("the probe of {} for {}", self.name, self.version);
        sim_scenario::load(&name, self.text().as_bytes(), overrides)
    }
}

impl ReproductionOutcome {
    /// Runs a probe's plan on the model.
    #[must_use]
    pub fn run_on_model(plan: &Plan, seed: Seed) -> ReproductionOutcome {
        let mut sink = UnknownCommands::default();
        let summary = sim_runner::run(plan, &options(seed), &mut sink).summary;
        ReproductionOutcome::of(plan, &summary, sink)
    }

    /// Runs a probe's plan on real servers. The trace is not needed, so the nodes are polled rarely.
    pub(crate) fn run_on_servers(
        plan: &Plan,
        servers: &Servers,
        seed: Seed,
    ) -> Result<ReproductionOutcome, RunError> {
        let mut sink = UnknownCommands::default();
        let run =
            match virtual_time::run_with_coarse_polling(plan, servers, &options(seed), &mut sink) {
                Ok(run) => run,
                Err(RunError::Unsupported(refusals)) if !refusals.is_empty() => {
                    return Ok(ReproductionOutcome::not_run(plan, &refusals[0]));
                }
                Err(error) => return Err(error),
            };

        // A crash is either the symptom, or it invalidates whatever the run has shown.
        if !run.crashed.is_empty()
            && let Some(crash) = &run.summary.failure
        {
            let expects_exit = plan
                .steps
                .iter()
                .any(|step| matches!(step.step, Step::Expect(Condition::Running(_, false))));
            if expects_exit && run.script_outcome == Ending::Done {
                return Ok(ReproductionOutcome::Reproduced);
            }
            return Ok(ReproductionOutcome::not_run(plan, crash));
        }

        Ok(ReproductionOutcome::of(plan, &run.summary, sink))
    }

    fn of(plan: &Plan, summary: &Summary, sink: UnknownCommands) -> ReproductionOutcome {
        if let Some(command) = sink.rejected {
            return ReproductionOutcome::NotRun(format!(
                "this version lacks the command `{command}`"
            ));
        }
        let Some(failure) = &summary.failure else { return ReproductionOutcome::Reproduced };
        let is_symptom = failed_step(plan, failure).is_some_and(|step| is_expectation(&step.text));
        match summary.ending {
            Ending::Unexpected if is_symptom => ReproductionOutcome::NotReproduced,
            _ => ReproductionOutcome::not_run(plan, failure),
        }
    }

    fn not_run(plan: &Plan, failure: &Diagnostic) -> ReproductionOutcome {
        let cause = format!("{} ({})", failure.message, failure.label.lines().next().unwrap_or(""));
        ReproductionOutcome::NotRun(match failed_step(plan, failure) {
            Some(step) => format!("`{}`: {cause}", step.text),
            None => cause,
        })
    }
}

/// Returns the steps of `script` without its assertions, and with the finding's replacements.
fn trigger_steps<'a>(finding: &CatalogueFinding, script: &'a Array, version: &str) -> Vec<&'a str> {
    let originals: Vec<&str> = script
        .iter()
        .map(|step| step.as_str().expect("findings have no loops"))
        .filter(|step| !is_expectation(step))
        .collect();

    let mut replacements = Vec::from_iter(&finding.details.replacements);
    if !version.starts_with("valkey") {
        replacements.extend(&finding.details.redis_replacements);
    }

    // A step can be replaced by any number of steps.
    let mut steps_per_original: Vec<Vec<&str>> = originals.iter().map(|&step| vec![step]).collect();
    for (prefix, steps) in replacements {
        let matching: Vec<usize> =
            (0..originals.len()).filter(|&index| originals[index].starts_with(prefix)).collect();
        let [index] = matching[..] else {
            panic!("`{prefix}` must match exactly one step of {}", finding.name);
        };
        steps_per_original[index] = steps.iter().map(String::as_str).collect();
    }
    steps_per_original.concat()
}

fn options(seed: Seed) -> Options {
    Options { seed: Some(seed), ..Options::default() }
}

fn is_expectation(step: &str) -> bool {
    step.starts_with("expect ")
}

fn failed_step<'p>(plan: &'p Plan, failure: &Diagnostic) -> Option<&'p PlannedStep> {
    plan.steps.iter().find(|step| step.span.contains(&failure.span.start))
}

/// Cancels the run if a server does not know a command. A script continues after an error reply,
/// so the symptom would otherwise count as absent.
#[derive(Default)]
struct UnknownCommands {
    /// The quoted name from the error reply, such as `migration`.
    rejected: Option<String>,
}

impl Sink for UnknownCommands {
    fn record(&mut self, record: &Record) -> ControlFlow<()> {
        let RecordEvent::Output(_, _, text) = &record.what else {
            return ControlFlow::Continue(());
        };
        let text = text.to_ascii_lowercase();
        let error =
            text.split_once("err unknown command").or(text.split_once("err unknown subcommand"));
        let Some((_, rest)) = error else { return ControlFlow::Continue(()) };
        self.rejected = Some(rest.split(['\'', '`']).nth(1).unwrap_or_default().to_owned());
        ControlFlow::Break(())
    }
}
