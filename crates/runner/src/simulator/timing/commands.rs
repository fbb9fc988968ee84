//! Finds a command that directly followed a fault or an operation, and that needed a wait.

use super::AUTO_WAIT_HINT;
use super::replay::{Replay, ReplayOutcome, StepResults, enable_auto_wait};
use crate::interpreter::{RunNote, short_name};
use crate::record::Silence;
use crate::simulator::Runner;
use sim_scenario::plan::checks_output;
use sim_scenario::step::{CliRunMode, Command, Step};

impl Runner<'_> {
    /// Returns a note about the first of `early_steps` whose result `auto-wait` improves.
    pub(super) fn early_command_note(
        &self,
        early_steps: &[usize],
        results: &StepResults,
    ) -> Option<RunNote> {
        let steps = &self.plan.steps;
        let mut suspects = Vec::new();
        for &index in early_steps {
            if let Step::Command(Command::RedisCli(cli)) = &steps[index].step
                && cli.mode != CliRunMode::Background
                && results
                    .get(&index)
                    .is_some_and(|result| result.outcome != ReplayOutcome::Succeeded)
                && !checks_output(&steps[index + 1..])
            {
                suspects.push((index, cli));
            }
        }
        let &(last, _) = suspects.last().filter(|_| !self.plan.auto_wait)?;

        let mut plan = self.plan.clone();
        let positions = enable_auto_wait(&mut plan);
        let replay = Replay::new(&plan, self.script.seed, positions[last], &[]);
        let (_, replayed) = replay.run(&mut Silence);

        for (index, cli) in suspects {
            let before = &results[&index].outcome;
            let after = &replayed.get(&positions[index])?.outcome;
            let effect = match before {
                _ if after == before || *after == ReplayOutcome::Failed => continue,
                ReplayOutcome::Rebalanced(_) => "includes other nodes",
                _ => "failed, but succeeds",
            };
            // The plan has only stand-ins for the values of placeholders.
            let step = &steps[index];
            let quotes_value = step.has_runtime_placeholders && !cli.is_cluster_manager();
            let name = if quotes_value { step.text.clone() } else { short_name(cli) };
            let text = format!(
                "`{name}` came too early: it {effect} once the cluster has settled.\n{AUTO_WAIT_HINT}."
            );
            return Some(RunNote { span: step.span.clone(), text });
        }
        None
    }
}
