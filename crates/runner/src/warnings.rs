//! Collects the warnings of a scenario, and decides whether they fail it. The command line and the
//! library both present this verdict.

use std::collections::BTreeMap;
use std::ops::ControlFlow;

use crate::failed_step::FailedStep;
use crate::record::{CliProgress, CliStart, Job, Record, Sink, SinkHooks, StepProgress};
use sim_core::{NodeId, Reply, Seed, Time};
use sim_engine::{NodeNo, WorkloadDriver, World};
use sim_scenario::Warning;
use sim_scenario::diagnostic::{one_line, render_warning};
use sim_scenario::plan::{Plan, PlannedStep};
use sim_scenario::units::plural;

/// The warnings from loading a scenario and from any number of its runs.
#[derive(Debug)]
pub struct ScenarioWarnings {
    from_loading: Vec<Warning>,
    /// The first warning of the lowest seed, for each place. The texts for one step can differ
    /// between seeds and between the rounds of a loop.
    from_runs: BTreeMap<Place, (Seed, Warning)>,
}

/// An offset in the source. Flaws are kept apart, so that no other warning hides one.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Place {
    offset: usize,
    is_script_flaw: bool,
}

/// The use of a run, which decides the warnings that fail it by default.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RunPurpose {
    /// The user reads the output, or continues with the cluster. No warning fails the run.
    Inspection,
    /// The verdict is all that anybody reads, so a flaw of the script fails the run.
    Test,
}

/// The failure of a scenario because of its warnings.
#[derive(Debug, Clone)]
pub struct Denial {
    pub message: String,
    /// One line for each denied warning.
    pub warnings: Vec<String>,
    /// The way to allow the warnings, unless the user has asked to deny them.
    pub hint: Option<&'static str>,
}

impl ScenarioWarnings {
    #[must_use]
    pub fn for_model(plan: &Plan) -> ScenarioWarnings {
        let mut from_loading = [plan.script_warnings(), plan.setting_warnings()].concat();
        from_loading.sort_by_key(|warning| warning.diagnostic.span.start);
        ScenarioWarnings { from_loading, from_runs: BTreeMap::new() }
    }

    #[must_use]
    pub fn for_real_servers(plan: &Plan) -> ScenarioWarnings {
        ScenarioWarnings { from_loading: plan.script_warnings(), from_runs: BTreeMap::new() }
    }

    /// Adds the warnings of a run. The order in which runs are added does not matter.
    pub fn add_run(&mut self, seed: Seed, warnings: Vec<Warning>) {
        for warning in warnings {
            let place = Place {
                offset: warning.diagnostic.span.start,
                is_script_flaw: warning.kind.is_script_flaw(),
            };
            if self.from_runs.get(&place).is_none_or(|(known, _)| seed.0 < known.0) {
                self.from_runs.insert(place, (seed, warning));
            }
        }
    }

    /// Returns the text of each warning, with ANSI colours and a trailing newline.
    #[must_use]
    pub fn render(&self, plan: &Plan) -> Vec<String> {
        let render = |warning: &Warning| render_warning(&plan.source, &warning.diagnostic) + "\n";
        self.all(plan).iter().map(render).collect()
    }

    fn all(&self, plan: &Plan) -> Vec<Warning> {
        let mut warnings = self.from_loading.clone();
        for (seed, warning) in self.from_runs.values() {
            let mut warning = warning.clone();
            if *seed != plan.header.seed {
                warning.diagnostic.message += &format!(" (seed {})", seed.0);
            }
            warnings.push(warning);
        }
        warnings
    }

    /// Returns the failure of the scenario, if it has warnings that are denied. `flag` is an option
    /// that denies all of them, whatever the scenario sets.
    #[must_use]
    pub fn denial(&self, plan: &Plan, purpose: RunPurpose, flag: Option<&str>) -> Option<Denial> {
        let request = if plan.denies_warnings() { Some("test.deny-warnings") } else { flag };
        let mut denied = self.all(plan);
        if request.is_none() {
            let denies_flaws = purpose == RunPurpose::Test && plan.test.deny_warnings.is_none();
            denied.retain(|warning| denies_flaws && warning.kind.is_script_flaw());
        }
        if denied.is_empty() {
            return None;
        }

        let name = &plan.source.file().name;
        let count = plural(denied.len(), "warning");
        let message = match request {
            Some(setting) => format!("{name} has {count}, and `{setting}` is set"),
            None => format!("{name} may not test what it says ({count})"),
        };
        let warnings =
            denied.iter().map(|warning| one_line(&plan.source, &warning.diagnostic)).collect();
        Some(Denial { message, warnings, hint: request.is_none().then(|| allowance_hint(plan)) })
    }
}

fn allowance_hint(plan: &Plan) -> &'static str {
    if plan.source.is_steps_only() {
        "change the steps as each warning suggests. To allow warnings, write the file as TOML \
         (see `sim help scenario`), with `deny-warnings = false` in `[test]`"
    } else {
        "change the script as each warning suggests, or set `deny-warnings = false` in `[test]` to \
         allow warnings"
    }
}

/// Selects the results that [`collect`] gathers besides the warnings.
#[derive(Debug, Clone, Copy, Default)]
pub struct CollectOptions {
    /// Whether to collect the [notes](SinkHooks::notes), which can need replays of the run.
    pub notes: bool,
    /// Whether to collect the [failed steps](SinkHooks::failed_steps).
    pub failed_steps: bool,
}

/// The diagnostics of a run. The lists that were not requested are empty.
#[derive(Debug, Default)]
pub struct RunDiagnostics {
    pub warnings: Vec<Warning>,
    pub notes: Vec<String>,
    pub failed_steps: Vec<FailedStep>,
}

/// Calls `run` with a sink that behaves like `sink`. Returns the result and the run's diagnostics.
pub fn collect<T>(
    sink: &mut dyn Sink,
    options: CollectOptions,
    run: impl FnOnce(&mut dyn Sink) -> T,
) -> (T, RunDiagnostics) {
    let mut collector = WarningCollector { sink, options, diagnostics: RunDiagnostics::default() };
    let result = run(&mut collector);
    (result, collector.diagnostics)
}

struct WarningCollector<'a> {
    sink: &'a mut dyn Sink,
    options: CollectOptions,
    diagnostics: RunDiagnostics,
}

#[warn(clippy::missing_trait_methods, reason = "every method must be forwarded")]
impl Sink for WarningCollector<'_> {
    fn record(&mut self, record: &Record) -> ControlFlow<()> {
        self.sink.record(record)
    }

    fn reads(&self) -> bool {
        self.sink.reads()
    }

    fn progress(&mut self, now: Time) {
        self.sink.progress(now);
    }

    fn hooks(&mut self) -> &mut dyn SinkHooks {
        self
    }
}

#[warn(clippy::missing_trait_methods, reason = "every method must be forwarded")]
impl SinkHooks for WarningCollector<'_> {
    fn warnings(&mut self) -> Option<&mut Vec<Warning>> {
        Some(&mut self.diagnostics.warnings)
    }

    fn notes(&mut self) -> Option<&mut Vec<String>> {
        self.options.notes.then_some(&mut self.diagnostics.notes)
    }

    fn failed_steps(&mut self) -> Option<&mut Vec<FailedStep>> {
        if self.options.failed_steps {
            Some(&mut self.diagnostics.failed_steps)
        } else {
            self.sink.hooks().failed_steps()
        }
    }

    fn lists_cluster(&mut self) -> bool {
        self.sink.hooks().lists_cluster()
    }

    fn inspects_links(&mut self) -> bool {
        self.sink.hooks().inspects_links()
    }

    fn may_inspect(&mut self) -> bool {
        self.sink.hooks().may_inspect()
    }

    fn wants_inspection(&mut self) -> bool {
        self.sink.hooks().wants_inspection()
    }

    fn inspect(&mut self, world: &World, output: &str) {
        self.sink.hooks().inspect(world, output);
    }

    fn inspect_unfinished_workload(&mut self, workload: &WorkloadDriver, world: &World) {
        self.sink.hooks().inspect_unfinished_workload(workload, world);
    }

    fn step_progress(&mut self, at: Time, step: &PlannedStep, progress: StepProgress) {
        self.sink.hooks().step_progress(at, step, progress);
    }

    fn step_reply(&mut self, node: &str, reply: &Reply) {
        self.sink.hooks().step_reply(node, reply);
    }

    fn cli_started(&mut self, start: &CliStart) {
        self.sink.hooks().cli_started(start);
    }

    fn cli_progress(&mut self, at: Time, job: Job, progress: CliProgress<'_>) {
        self.sink.hooks().cli_progress(at, job, progress);
    }

    fn identify_nodes(&mut self, id_of: &dyn Fn(NodeNo) -> Option<NodeId>) {
        self.sink.hooks().identify_nodes(id_of);
    }

    fn pipe_input(&mut self, output: &[u8]) -> Option<Vec<u8>> {
        self.sink.hooks().pipe_input(output)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use sim_scenario::WarningKind;
    use sim_scenario::diagnostic::Diagnostic;

    #[test]
    fn each_place_keeps_the_warning_of_the_lowest_seed() {
        let text = b"cluster = { masters = 3, formed = true }\nscript.steps = ['wait 1s']";
        let plan = sim_scenario::load("a.toml", text, &[]).unwrap();
        for seeds in [[5, 6, 7], [7, 5, 6]] {
            let mut warnings = ScenarioWarnings::for_model(&plan);
            for seed in seeds {
                let run = [("late", 9), ("again", 9), ("early", 0)]
                    .map(|(message, start)| Diagnostic::new(message, start..start + 1, ""))
                    .map(|diagnostic| WarningKind::WeakCheck.warning(diagnostic));
                warnings.add_run(Seed(seed), run.to_vec());
            }

            let [first, second] = warnings.render(&plan).try_into().unwrap();
            assert!(first.contains("early (seed 5)") && second.contains("late (seed 5)"));
        }
    }

    #[test]
    fn a_known_difference_does_not_hide_a_flaw_of_the_same_step() {
        let plan = sim_scenario::load("a.txt", b"wait 1s", &[]).unwrap();
        let run = |kind: WarningKind| vec![kind.warning(Diagnostic::new("a warning", 0..4, ""))];
        let mut warnings = ScenarioWarnings::for_model(&plan);

        warnings.add_run(Seed(1), run(WarningKind::KnownDifference));
        assert!(warnings.denial(&plan, RunPurpose::Test, None).is_none());
        warnings.add_run(Seed(2), run(WarningKind::WeakCheck));
        assert_eq!(warnings.denial(&plan, RunPurpose::Test, None).unwrap().warnings.len(), 1);
    }
}
