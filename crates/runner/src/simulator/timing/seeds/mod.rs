//! Finds out why the seeds of a scenario give different snapshots, and what makes them agree.
//!
//! Every edit that is promised to make the seeds agree has been replayed with all of them.

mod causes;
mod comparison;
mod waits;

pub(crate) use comparison::SnapshotFn;
use comparison::{SeedComparison, SeedRuns};
use sim_core::Seed;
use sim_scenario::escape::Escaped;
use sim_scenario::plan::auto_wait::{self, WAIT};
use sim_scenario::plan::{Plan, PlannedStep};
use waits::WaitSearchResult;

const AUTO_WAIT: &str = "set `auto-wait = true` in `[script]`";
const OMIT_EPOCHS: &str = "set `test.omit-epochs = true`";

/// The reason why seeds differ.
#[derive(Debug, Clone)]
pub struct SeedDifference {
    /// The scenario with the settings that the finding assumes.
    edited_plan: Plan,
    finding: WaitSearchResult,
}

impl SeedDifference {
    /// Replays a scenario on the model. Returns `None` if all seeds agree.
    #[must_use]
    pub fn find(plan: &Plan, seeds: &[Seed], snapshot: SnapshotFn) -> Option<SeedDifference> {
        let written = SeedRuns { plan, seeds, snapshot };
        if seeds.is_empty() || plan.steps.is_empty() || !differs(written) {
            return None;
        }

        // One key is easier to add than several waits, provided that it helps.
        let mut edited_plan = plan.clone();
        let has_new_waits = !plan.auto_wait && auto_wait::enable(&mut edited_plan);
        let waiting = SeedRuns { plan: &edited_plan, ..written };
        let needs_key = has_new_waits
            && agrees_without_epochs(waiting)
            && !(agrees_without_epochs(written) && differs(waiting));
        if !needs_key {
            edited_plan = plan.clone();
        }

        // Epochs that are about to change are a reason to wait, not to omit them.
        let mut result = waits::search(SeedRuns { plan: &edited_plan, ..written });
        if !matches!(result, WaitSearchResult::SeedsAgree(_)) && !plan.test.omits_epochs {
            edited_plan.test.omits_epochs = true;
            result = waits::search(SeedRuns { plan: &edited_plan, ..written });
        }
        Some(SeedDifference { edited_plan, finding: result })
    }

    /// Returns lines that explain the difference. `seeds` is the number of seeds compared.
    #[must_use]
    pub fn describe(&self, plan: &Plan, seeds: usize) -> String {
        match &self.finding {
            WaitSearchResult::SeedsAgree(steps) => self.describe_fix(plan, steps, seeds),
            WaitSearchResult::Random { step, lines, cause } => {
                let mut text = format!(
                    "The outcome is random: it differs even if the cluster settles before {}.\n",
                    self.step_location(*step)
                );
                for (seed, line) in lines {
                    if let Some(line) = line {
                        text += &format!("seed {} prints: {}\n", seed.0, Escaped(line));
                    }
                }
                let general = "Check what all outcomes share with `expect`, or leave out the rest \
                               with a filter such as `grep` or `cut`.";
                text + &cause.map_or_else(|| general.to_owned(), |cause| cause.describe())
            }
            WaitSearchResult::Unknown { step } => format!(
                "The seeds first differ at {}. It is unknown whether the outcome is random, because \
                 the script does not pass with `{WAIT}` there.",
                self.step_location(*step)
            ),
            WaitSearchResult::TooManyWaits { step } => format!(
                "Waiting removes the differences before {}, where the search stopped. Add `{WAIT}` \
                 before each listing.",
                self.step_location(*step)
            ),
        }
    }

    fn describe_fix(&self, plan: &Plan, steps: &[usize], seeds: usize) -> String {
        let adds_auto_wait = self.edited_plan.auto_wait && !plan.auto_wait;
        let omits_epochs = self.edited_plan.test.omits_epochs && !plan.test.omits_epochs;
        let mut edits = Vec::new();
        if adds_auto_wait {
            edits.push(AUTO_WAIT.to_owned());
        }
        edits.extend(
            steps.iter().map(|&step| format!("add `{WAIT}` before {}", self.step_location(step))),
        );

        let headline = match (edits.is_empty(), omits_epochs) {
            (true, _) => "Only the epochs differ",
            (false, true) => "Waiting removes the difference, except in the epochs",
            (false, false) => "Waiting removes the difference",
        };
        if omits_epochs {
            edits.push(OMIT_EPOCHS.to_owned());
        }
        edits.push("then run `sim test --update`".to_owned());
        let mut text = format!("{headline}. All {seeds} seeds agree if you:\n{}", edits.join("\n"));

        let all_steps = &self.edited_plan.steps;
        if steps.iter().any(|&step| !all_steps[step].is_passive()) {
            text +=
                "\nA wait before a fault or command keeps it from overlapping the earlier ones.";
        }
        if all_steps[..steps.last().copied().unwrap_or(0)].iter().any(is_timed) {
            text += "\nThat wait also lasts until all timed faults are over.";
        }
        text
    }

    fn step_location(&self, index: usize) -> String {
        let step = &self.edited_plan.steps[index];
        let line = self.edited_plan.source.location(step.span.start).line;
        format!("`{}` (line {line})", Escaped(&step.text))
    }
}

fn differs(runs: SeedRuns<'_>) -> bool {
    matches!(runs.compare_whole(&[]), SeedComparison::Differs(_))
}

fn agrees_without_epochs(runs: SeedRuns<'_>) -> bool {
    let mut plan = runs.plan.clone();
    plan.test.omits_epochs = true;
    SeedRuns { plan: &plan, ..runs }.compare_whole(&[]) == SeedComparison::Equal
}

fn is_timed(step: &PlannedStep) -> bool {
    step.after.is_some() || (step.duration.is_some() && !step.step.is_assertion())
}
