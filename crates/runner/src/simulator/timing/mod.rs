//! Reviews the timing of a run: whether a step came too early, or an automatic wait decided a result.
//!
//! Each review picks its suspects, and then [replays](replay) them with other waits. Only a
//! difference in that replay is reported, and the run itself is never affected.

pub(crate) mod assertions;
mod auto_waits;
mod commands;
mod hazards;
pub(super) mod listings;
mod replay;
pub(crate) mod seeds;

use crate::halt::{Halt, RunResult};
use crate::interpreter::numbered_steps;
use crate::simulator::Runner;
use auto_waits::PendingWaits;
use replay::StepResults;
use sim_core::Span;
use sim_scenario::condition::Condition;
use sim_scenario::plan::PlannedStep;

const AUTO_WAIT_HINT: &str =
    "Set `auto-wait = true` in `[script]`, to wait after each fault or operation";

impl Runner<'_> {
    /// Executes the script, and adds the notes about its timing.
    pub(super) fn run_reviewed_script(&mut self) -> RunResult {
        let steps = &self.plan.steps;
        let mut results = StepResults::new();
        let mut waits = PendingWaits::default();
        let mut early_steps = Vec::new();
        let mut outcome = Ok(());

        self.interpreter().begin_script();
        for (index, number, step) in numbered_steps(self.plan, 0..steps.len()) {
            if self.listings.last_unsettled_step.as_ref().is_some_and(|lead| !lead.is_wait()) {
                early_steps.push(index);
            }
            waits.begin_step(self, index);
            outcome = self.run_recorded_step(index, number, step, &mut results);
            if matches!(outcome, Err(Halt::Cancelled)) {
                return outcome;
            }
            waits.end_step(self, index, &results, outcome.is_err());
            if outcome.is_err() {
                break;
            }
            self.track_unsettled_step(step, steps.get(index + 1));
        }
        self.interpreter().end_steps();

        // The first early step usually causes the others.
        let early_step =
            self.early_command_note(&early_steps, &results).or_else(|| self.listing_note(&results));
        self.script.add_notes(early_step);
        outcome
    }

    /// Remembers a fault, an operation or a wait, unless the cluster has settled, or the script has
    /// chosen the moment of its next step.
    fn track_unsettled_step(&mut self, planned: &PlannedStep, next: Option<&PlannedStep>) {
        let has_chosen_moment = next.is_some_and(|next| next.at.is_some())
            || planned.step.condition() == Some(&Condition::Settled)
            || planned.step.fixed_wait() == Some(Span::ZERO)
            || (planned.is_waiting_step() && !planned.step.is_wait());
        if planned.after.is_some() {
            return;
        }
        if has_chosen_moment {
            self.listings.last_unsettled_step = None;
        } else if planned.has_runtime_placeholders
            && planned.step.is_assertion()
            && planned.is_waiting_step()
        {
            // An assertion makes no random choices, so its number does not matter.
            self.listings.last_unsettled_step =
                self.interpreter().resolve_step(0, planned).ok().map(|wait| wait.step);
        } else if !planned.is_passive() {
            self.listings.last_unsettled_step = Some(planned.step.clone());
        }
    }
}
