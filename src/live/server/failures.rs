//! Reports failed steps: an operation in its reply, and any other failure in a note.

use crate::live::server::LiveCluster;
use sim_core::Reply;
use sim_runner::{FailedStep, ResolvedStep, StepFailureCause, differences};
use sim_scenario::ByteSpan;
use sim_scenario::escape::Escaped;
use sim_scenario::step::Step;

/// The failures that belong to a step. Those of scheduled steps can also occur while it runs.
pub(super) enum FailureScope {
    /// The step runs or awaits a command, or replaces pods.
    Own(ByteSpan),
    /// The step awaits the pods that an earlier step replaces.
    Pods,
    Nothing,
}

impl FailureScope {
    pub(super) fn of(step: &ResolvedStep) -> FailureScope {
        match step.step() {
            Step::Command(_) | Step::WaitForCli(_) | Step::Pods(_) => {
                FailureScope::Own(step.span())
            }
            Step::WaitForPods => FailureScope::Pods,
            _ => FailureScope::Nothing,
        }
    }

    fn contains(&self, failure: &FailedStep) -> bool {
        match self {
            // A failover expires seconds after its own step has replied.
            FailureScope::Own(span) => {
                failure.span == *span && failure.cause != StepFailureCause::FailoverExpired
            }
            FailureScope::Pods => failure.cause == StepFailureCause::Stalled,
            FailureScope::Nothing => false,
        }
    }
}

impl LiveCluster<'_> {
    /// Returns the failure of the step that has just ended, if the step was meant to change the
    /// cluster. Notes all other failures.
    pub(super) fn take_failed_operation(&mut self, scope: &FailureScope) -> Option<FailedStep> {
        let mut failures = self.session.take_failed_steps();
        let own = failures.iter().position(|it| it.kind.changes_cluster() && scope.contains(it));
        let operation = own.map(|index| failures.remove(index));
        self.note_failures(&failures);
        operation
    }

    /// Notes the failures for which no request is waiting, and the known differences from real servers.
    pub(super) fn note_failed_steps(&mut self) {
        let failures = self.session.take_failed_steps();
        self.note_failures(&failures);

        let Some(report) = self.on_note else { return };
        for difference in self.session.take_differences() {
            report(&differences::sentence(difference, ""));
        }
    }

    fn note_failures(&self, failures: &[FailedStep]) {
        let Some(report) = self.on_note else { return };
        for failure in failures {
            report(&describe(failure));
        }
    }
}

pub(super) fn failure_reply(failure: &FailedStep) -> Reply {
    Reply::Error(format!("FAILED {}", describe(failure)))
}

/// Describes a failure on one line.
fn describe(failure: &FailedStep) -> String {
    let text = format!("the step `{}` failed. {}", failure.name, failure.evidence());
    Escaped(&text).to_string()
}
