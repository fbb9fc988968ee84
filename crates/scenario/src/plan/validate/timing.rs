//! Static checks on the times of steps: their order, and the time limit.

use crate::diagnostic::Diagnostic;
use crate::plan::PlannedStep;
use crate::plan::validate::{ScriptCheck, latest_end};
use crate::step::{Pattern, Step};
use crate::units::human_readable;
use sim_core::{Span, Time};

/// Formats the time since the start of the run.
fn elapsed(time: Time) -> String {
    human_readable(Span(time.0))
}

pub(super) const RAISE_LIMIT_HINT: &str = "raise `limit` at the top of the file";

impl ScriptCheck<'_> {
    /// Advances the earliest possible time past a step, and checks it against the time limit.
    pub(super) fn check_timing(&mut self, step: &PlannedStep) {
        // Once one step has exceeded the limit, no further timing errors are reported.
        let deadline = Time::ZERO + self.limit;
        let was_within_limit = self.earliest <= deadline;

        if let Some(scheduled) = step.at {
            if was_within_limit && scheduled < self.earliest {
                let label =
                    format!("the script cannot reach it before +{}", elapsed(self.earliest));
                self.report("this step is scheduled in the past", step, label);
            }
            self.earliest = self.earliest.max(scheduled);
            if self.is_recorded && self.earliest <= deadline {
                return;
            }
        }

        // `for DURATION` delays the script after an assertion, but not after a fault.
        let assertion_period = match step.duration {
            Some(period) if step.step.is_assertion() => period,
            _ => Span::ZERO,
        };
        let may_end_at = latest_end(&step.step, self.earliest) + assertion_period;

        match &step.step {
            Step::Wait(range) => self.earliest += range.low,
            Step::Pattern(Pattern::Random(partitions)) => {
                if was_within_limit && partitions.until <= self.earliest {
                    let earliest = elapsed(self.earliest);
                    let label = format!("the script cannot reach this step before +{earliest}");
                    self.report("the random partitions end before they start", step, label);
                }
                // A step with `after` runs in the background, so the script does not wait for it.
                if step.after.is_none() {
                    self.earliest = self.earliest.max(partitions.until);
                }
            }
            _ => {}
        }

        if was_within_limit {
            if self.earliest > deadline {
                self.errors.push(self.starts_too_late(step, self.earliest).hint(RAISE_LIMIT_HINT));
            } else if step.after.is_none() && may_end_at > deadline {
                self.report_possible_overrun(step, may_end_at);
            }
        }
        // This is added last, so that a long assertion is not reported as starting too late.
        self.earliest += assertion_period;
    }

    pub(super) fn starts_too_late(&self, step: &PlannedStep, start: Time) -> Diagnostic {
        let limit = human_readable(self.limit);
        let label = format!("starts at +{} or later, but the limit is {limit}", elapsed(start));
        Diagnostic::new("this step would run after the time limit", step.span.clone(), label)
    }

    pub(super) fn report_possible_overrun(&mut self, step: &PlannedStep, latest: Time) {
        let latest = elapsed(latest);
        let limit = human_readable(self.limit);
        let label = format!("may run until +{latest}, but the limit is {limit}");
        let message = "this step could run past the time limit";
        let error = Diagnostic::new(message, step.span.clone(), label);
        self.errors.push(error.hint(RAISE_LIMIT_HINT));
    }
}
