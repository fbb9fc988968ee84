//! The warnings of a scenario. `check`, `run` and `test` all get them from here.

use std::collections::BTreeMap;
use std::io;

use crate::cli::error::{ExitStatus, print_error};
use crate::cli::input::print_once;
use sim_scenario::diagnostic::{Diagnostic, render_warning};
use sim_scenario::plan::Plan;
use sim_scenario::units::plural;
use sim_store::rng::Seed;

#[derive(Debug, Clone, Copy, clap::Args)]
pub(super) struct WarningArgs {
    /// Exit with 1 if a scenario has warnings, as with `deny-warnings = true` in `[test]`.
    #[arg(long)]
    deny_warnings: bool,
}

impl WarningArgs {
    /// Returns the message with which a scenario fails, if it has warnings and they are denied.
    pub(super) fn denial(self, plan: &Plan, count: usize) -> Option<String> {
        if count == 0 {
            return None;
        }
        let setting = if plan.denies_warnings() {
            "test.deny-warnings"
        } else if self.deny_warnings {
            "--deny-warnings"
        } else {
            return None;
        };
        let name = &plan.source.file().name;
        Some(format!("{name} has {}, and `{setting}` is set", plural(count, "warning")))
    }
}

/// The warnings from loading a scenario and from any number of its runs.
#[derive(Debug)]
pub(super) struct ScenarioWarnings {
    before_run: Vec<Diagnostic>,
    /// The first warning of the lowest seed, for each offset in the source. The texts for one step
    /// can differ between seeds and between the rounds of a loop.
    of_runs: BTreeMap<usize, (Seed, Diagnostic)>,
}

impl ScenarioWarnings {
    pub(super) fn on_model(plan: &Plan) -> ScenarioWarnings {
        let mut before_run = [plan.warnings(), plan.model_warnings()].concat();
        before_run.sort_by_key(|warning| warning.span.start);
        ScenarioWarnings { before_run, of_runs: BTreeMap::new() }
    }

    pub(super) fn on_servers(plan: &Plan) -> ScenarioWarnings {
        ScenarioWarnings { before_run: plan.warnings(), of_runs: BTreeMap::new() }
    }

    /// Adds the warnings of a run. The order in which runs are added does not matter.
    pub(super) fn add_run(&mut self, seed: Seed, warnings: Vec<Diagnostic>) {
        for warning in warnings {
            let place = warning.span.start;
            if self.of_runs.get(&place).is_none_or(|(known, _)| seed.0 < known.0) {
                self.of_runs.insert(place, (seed, warning));
            }
        }
    }

    pub(super) fn count(&self) -> usize {
        self.before_run.len() + self.of_runs.len()
    }

    /// Returns the text of each warning, with ANSI colours and a trailing newline.
    pub(super) fn render(&self, plan: &Plan) -> Vec<String> {
        let mut warnings = self.before_run.clone();
        for (seed, warning) in self.of_runs.values() {
            let mut warning = warning.clone();
            if *seed != plan.header.seed {
                warning.message += &format!(" (seed {})", seed.0);
            }
            warnings.push(warning);
        }
        warnings.iter().map(|warning| render_warning(&plan.source, warning) + "\n").collect()
    }

    /// Prints the warnings that have not been printed yet, on stderr.
    pub(super) fn print(&self, plan: &Plan) {
        for text in self.render(plan) {
            print_once(&text);
        }
    }

    /// Prints the warnings, followed by an error if they are denied.
    pub(super) fn report(
        &self,
        plan: &Plan,
        args: WarningArgs,
        err: &mut dyn io::Write,
    ) -> ExitStatus {
        self.print(plan);
        let Some(message) = args.denial(plan, self.count()) else { return ExitStatus::Success };
        // If stderr is closed, the exit code still reports the failure.
        let _ = print_error(err, &message, "");
        ExitStatus::Failure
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
            let mut warnings = ScenarioWarnings::on_model(&plan);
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
