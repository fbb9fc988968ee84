//! Collects the warnings of a scenario, and decides whether they fail it. The command line and the
//! library both present this verdict.

use std::collections::BTreeMap;
use std::ops::ControlFlow;

use crate::failed_step::FailedStep;
use crate::interpreter::UNDETECTED_FAULT_WARNING;
use crate::record::{CliStart, Record, Sink, SinkHooks, StepProgress};
use sim_core::{NodeId, Reply, Seed, Time};
use sim_engine::{NodeNo, WorkloadDriver, World};
use sim_scenario::diagnostic::{Diagnostic, render_warning};
use sim_scenario::plan::{Plan, PlannedStep};
use sim_scenario::units::plural;

/// The warnings from loading a scenario and from any number of its runs.
#[derive(Debug)]
pub struct ScenarioWarnings {
    from_loading: Vec<Diagnostic>,
    /// The first warning of the lowest seed, for each offset in the source. The texts for one step
    /// can differ between seeds and between the rounds of a loop.
    from_runs: BTreeMap<usize, (Seed, Diagnostic)>,
}

impl ScenarioWarnings {
    #[must_use]
    pub fn for_model(plan: &Plan) -> ScenarioWarnings {
        let mut from_loading = [plan.warnings(), plan.model_warnings()].concat();
        from_loading.sort_by_key(|warning| warning.span.start);
        ScenarioWarnings { from_loading, from_runs: BTreeMap::new() }
    }

    #[must_use]
    pub fn for_real_servers(plan: &Plan) -> ScenarioWarnings {
        ScenarioWarnings { from_loading: plan.warnings(), from_runs: BTreeMap::new() }
    }

    /// Adds the warnings of a run. The order in which runs are added does not matter.
    pub fn add_run(&mut self, seed: Seed, warnings: Vec<Diagnostic>) {
        for warning in warnings {
            let place = warning.span.start;
            if self.from_runs.get(&place).is_none_or(|(known, _)| seed.0 < known.0) {
                self.from_runs.insert(place, (seed, warning));
            }
        }
    }

    #[must_use]
    pub fn count(&self) -> usize {
        self.from_loading.len() + self.from_runs.len()
    }

    /// Returns the text of each warning, with ANSI colours and a trailing newline.
    #[must_use]
    pub fn render(&self, plan: &Plan) -> Vec<String> {
        self.all(plan).iter().map(|warning| render_warning(&plan.source, warning) + "\n").collect()
    }

    #[must_use]
    pub fn all(&self, plan: &Plan) -> Vec<Diagnostic> {
        let mut warnings = self.from_loading.clone();
        for (seed, warning) in self.from_runs.values() {
            let mut warning = warning.clone();
            if *seed != plan.header.seed {
                warning.message += &format!(" (seed {})", seed.0);
            }
            warnings.push(warning);
        }
        warnings
    }

    /// Returns the number of warnings that the script ends before a fault is detected.
    #[must_use]
    pub fn undetected_fault_count(&self) -> usize {
        self.from_runs
            .values()
            .filter(|(_, warning)| warning.message == UNDETECTED_FAULT_WARNING)
            .count()
    }

    /// Returns the message with which the scenario fails, if it has warnings and they are denied.
    /// `flag` is an option that denies them even if the scenario does not.
    #[must_use]
    pub fn failure_message(&self, plan: &Plan, flag: Option<&str>) -> Option<String> {
        if self.count() == 0 {
            return None;
        }
        let setting = if plan.denies_warnings() { "test.deny-warnings" } else { flag? };
        let name = &plan.source.file().name;
        Some(format!("{name} has {}, and `{setting}` is set", plural(self.count(), "warning")))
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
    pub warnings: Vec<Diagnostic>,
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
    fn warnings(&mut self) -> Option<&mut Vec<Diagnostic>> {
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

    #[test]
    fn each_place_keeps_the_warning_of_the_lowest_seed() {
        let text = b"cluster = { masters = 3, formed = true }\nscript.steps = ['wait 1s']";
        let plan = sim_scenario::load("a.toml", text, &[]).unwrap();
        for seeds in [[5, 6, 7], [7, 5, 6]] {
            let mut warnings = ScenarioWarnings::for_model(&plan);
            for seed in seeds {
                let run = [("late", 9), ("again", 9), ("early", 0)]
                    .map(|(message, start)| Diagnostic::new(message, start..start + 1, ""));
                warnings.add_run(Seed(seed), run.to_vec());
            }

            let [first, second] = warnings.render(&plan).try_into().unwrap();
            assert!(first.contains("early (seed 5)") && second.contains("late (seed 5)"));
        }
    }
}
