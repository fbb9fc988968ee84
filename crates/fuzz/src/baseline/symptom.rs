//! The ways in which a run fails, in a form that can be compared across seeds and builds.

use std::fmt;

use crate::baseline::observation::ObservedDifference;
use crate::baseline::replies::ChangedReply;
use crate::trial::signature::Signature;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum FailureSymptom {
    Crash(Signature),
    /// A violated invariant or a broken promise. The run continues after it.
    Violation(Signature),
    /// A reply, a final state or a time that may differ between the builds.
    Outcome(ObservedDifference),
    /// A reply in a scenario of the suite is not the one that the baseline always gives.
    Reply(ChangedReply),
    /// The script stopped at the step with this text.
    Step(String),
    /// The script stopped with this message, for example because a server did not start.
    Aborted(String),
    /// A server hung or stopped replying.
    Unresponsive(String),
    /// The driver cannot run the scenario, which is no evidence against the build.
    Untestable(String),
}

impl FailureSymptom {
    pub(super) fn of(signature: Signature) -> FailureSymptom {
        if signature.is_crash() {
            FailureSymptom::Crash(signature)
        } else {
            FailureSymptom::Violation(signature)
        }
    }

    pub(crate) fn signature(&self) -> Option<&Signature> {
        match self {
            FailureSymptom::Crash(signature) | FailureSymptom::Violation(signature) => {
                Some(signature)
            }
            _ => None,
        }
    }

    /// Returns true if `other`, from another run of the same build, counts as this failure.
    pub(super) fn matches_rerun(&self, other: &FailureSymptom) -> bool {
        // Messages contain times and nodes, and one bug can stop a script at different steps.
        std::mem::discriminant(self) == std::mem::discriminant(other)
            && self.signature() == other.signature()
    }

    /// Returns true if `other`, from a run of the baseline, shows that this failure is not new.
    pub(super) fn matches_baseline(&self, other: &FailureSymptom) -> bool {
        match (self, other) {
            (FailureSymptom::Crash(new), FailureSymptom::Crash(old)) => {
                without_line_numbers(new.message()) == without_line_numbers(old.message())
            }
            // The reproducer's `expect invariant` step has to pass on the baseline.
            (FailureSymptom::Violation(new), FailureSymptom::Violation(old))
                if new.promise().is_none() =>
            {
                old.violates(new.invariant)
            }
            (FailureSymptom::Step(new), FailureSymptom::Step(old)) => new == old,
            _ => self.matches_rerun(other),
        }
    }

    /// Returns true for a change of behaviour, which no check reports as a failure.
    pub(crate) fn is_outcome(&self) -> bool {
        matches!(self, FailureSymptom::Outcome(_) | FailureSymptom::Reply(_))
    }

    pub(crate) fn is_reply(&self) -> bool {
        matches!(self, FailureSymptom::Reply(_))
    }

    /// Returns true if a server crashed, or may have failed to start.
    pub(crate) fn is_process_failure(&self) -> bool {
        matches!(self, FailureSymptom::Crash(_) | FailureSymptom::Aborted(_))
    }

    /// Returns true if the run was cut short, and so may hide other failures.
    pub(crate) fn ends_run(&self) -> bool {
        !matches!(
            self,
            FailureSymptom::Violation(_) | FailureSymptom::Outcome(_) | FailureSymptom::Reply(_)
        )
    }
}

/// Removes the digits after each colon, since a patch moves the lines below it.
fn without_line_numbers(site: &str) -> String {
    site.split(':').map(|part| part.trim_start_matches(|c: char| c.is_ascii_digit())).collect()
}

impl fmt::Display for FailureSymptom {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            FailureSymptom::Crash(signature) => f.write_str(signature.message()),
            FailureSymptom::Violation(signature) => match signature.promise() {
                Some(step) => write!(f, "`{step}` fails"),
                None => signature.fmt(f),
            },
            FailureSymptom::Outcome(difference) => difference.fmt(f),
            FailureSymptom::Reply(change) => change.fmt(f),
            FailureSymptom::Step(step) => write!(f, "`{step}` fails"),
            FailureSymptom::Aborted(message)
            | FailureSymptom::Unresponsive(message)
            | FailureSymptom::Untestable(message) => f.write_str(message),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_crash_is_shared_although_its_line_has_moved() {
        let crash = |site| FailureSymptom::of(Signature::of_crash(site));
        assert!(
            crash("db.c:5 'x' is not true").matches_baseline(&crash("db.c:17 'x' is not true"))
        );
        assert!(
            !crash("db.c:5 'x' is not true").matches_baseline(&crash("db.c:5 'y' is not true"))
        );
        assert!(!crash("signal 6").matches_baseline(&crash("signal 11")));
    }
}
