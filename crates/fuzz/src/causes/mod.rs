//! Attributes a violation to a planted bug, a known weakness or a version rule.
//!
//! A violation *resembles* a weakness of the [`catalogue`] if the weakness's trigger occurs in its
//! run. Only an experiment (`attribution`) makes that weakness, or anything else, *the cause*.
//! [`ExperimentResults`] holds the counts.

mod attribution;
mod bounds;
pub(crate) mod catalogue;
mod evidence;
pub(crate) mod failing_cases;
mod fix_effect;
pub(crate) mod injected;
pub(crate) mod known;
pub(crate) mod shortage;
pub(crate) mod triage;

use std::fmt;

pub(crate) use crate::causes::attribution::{
    TestedChange, classify, classify_unavoidable, classify_with,
};
pub use crate::causes::evidence::{EvidenceDepth, ExperimentResults};
pub use crate::causes::fix_effect::{FixEffect, fix_effect};
use crate::causes::known::KnownIssue;
pub use crate::trial::change::RuleChange;
use crate::trial::names::serde_by_name;
use crate::trial::signature::Signature;
use sim_core::Defect;
use sim_scenario::ScenarioFile;

/// The root cause of a violation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ViolationCause {
    /// An injected defect.
    Defect(Defect),
    /// A rule override, given as the change that reverts it.
    RuleOverride(RuleChange),
    /// A side effect of enabling all known fixes. The value is the change that reverts the
    /// offending fix, or `None` if several must be reverted.
    SideEffect(Option<RuleChange>),
    /// The run has the trigger of this weakness. Only its [`ExperimentResults`] can confirm it as the cause.
    KnownIssue(&'static KnownIssue),
    /// Several known weaknesses, whose fixes end the violation only together.
    MultipleIssues(Vec<&'static KnownIssue>),
    /// No known weakness matches, but this rule change ends the violation.
    FixedByRule(RuleChange),
    /// No known weakness matches, and no single rule change could be shown to end the violation.
    Unknown,
}

/// The cause of a violation and the versions that it affects.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ViolationOrigin {
    pub cause: ViolationCause,
    /// The affected versions. Empty if the violation is too rare to reproduce with other seeds.
    pub(crate) versions: Vec<&'static str>,
}

impl ViolationOrigin {
    /// Determines why `file` triggers `target`, and which versions are affected.
    #[must_use]
    pub fn of(file: &ScenarioFile, target: &Signature) -> ViolationOrigin {
        match ExperimentResults::gather(file, target, EvidenceDepth::Full) {
            Some(results) => {
                ViolationOrigin { versions: results.affected_versions(), cause: results.cause }
            }
            None => ViolationOrigin { cause: ViolationCause::Unknown, versions: Vec::new() },
        }
    }
}

impl ViolationCause {
    /// Parses the output of [`fmt::Display`].
    #[must_use]
    fn named(text: &str) -> Option<ViolationCause> {
        if text == "unknown" {
            return Some(ViolationCause::Unknown);
        }
        let (tag, name) = text.split_once(' ')?;
        Some(match tag {
            "defect" => ViolationCause::Defect(Defect::named(name)?),
            "altered" => ViolationCause::RuleOverride(RuleChange::named(name)?),
            "side-effect" if name == "several" => ViolationCause::SideEffect(None),
            "side-effect" => ViolationCause::SideEffect(Some(RuleChange::named(name)?)),
            "known" | "limit" => ViolationCause::KnownIssue(KnownIssue::from_key(name)?),
            "several" => ViolationCause::MultipleIssues(
                name.split(' ').map(KnownIssue::from_key).collect::<Option<_>>()?,
            ),
            "rule" => ViolationCause::FixedByRule(RuleChange::named(name)?),
            _ => return None,
        })
    }

    /// Returns false for a known weakness, and for a side effect of the known fixes.
    #[must_use]
    pub(crate) fn is_new(&self) -> bool {
        self.is_injected()
            || matches!(self, ViolationCause::FixedByRule(_) | ViolationCause::Unknown)
    }

    pub(crate) fn is_injected(&self) -> bool {
        matches!(self, ViolationCause::Defect(_) | ViolationCause::RuleOverride(_))
    }

    /// Returns the known weaknesses that make up the cause.
    #[must_use]
    pub fn known_issues(&self) -> &[&'static KnownIssue] {
        match self {
            ViolationCause::KnownIssue(issue) => std::slice::from_ref(issue),
            ViolationCause::MultipleIssues(issues) => issues,
            _ => &[],
        }
    }
}

/// Formats the cause as it is stored in `campaign.json`.
impl fmt::Display for ViolationCause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ViolationCause::Defect(defect) => write!(f, "defect {}", defect.name()),
            ViolationCause::RuleOverride(change) => write!(f, "altered {change}"),
            ViolationCause::SideEffect(Some(change)) => write!(f, "side-effect {change}"),
            ViolationCause::SideEffect(None) => write!(f, "side-effect several"),
            ViolationCause::KnownIssue(issue) if issue.fix.is_none() => {
                write!(f, "limit {}", issue.key())
            }
            ViolationCause::KnownIssue(issue) => write!(f, "known {}", issue.key()),
            ViolationCause::MultipleIssues(issues) => {
                write!(f, "several")?;
                issues.iter().try_for_each(|issue| write!(f, " {}", issue.key()))
            }
            ViolationCause::FixedByRule(change) => write!(f, "rule {change}"),
            ViolationCause::Unknown => write!(f, "unknown"),
        }
    }
}

serde_by_name!(ViolationCause, ViolationCause::named);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn causes_round_trip_through_strings() {
        let change = RuleChange::named("+votes-are-not-spaced").unwrap();
        let others = [
            ViolationCause::RuleOverride(change),
            ViolationCause::SideEffect(Some(change)),
            ViolationCause::SideEffect(None),
            ViolationCause::MultipleIssues(KnownIssue::all()[..2].iter().collect()),
            ViolationCause::FixedByRule(change),
            ViolationCause::Unknown,
        ];
        for cause in KnownIssue::all().iter().map(ViolationCause::KnownIssue).chain(others) {
            assert_eq!(ViolationCause::named(&cause.to_string()), Some(cause));
        }
    }

    #[test]
    fn causes_of_older_campaigns_are_read() {
        for (stored, id) in [
            ("known +old-roles-are-dropped", "stale-demotion-accepted"),
            ("known +empty-replicas-wait", "empty-replica-takes-over"),
            ("known +imports-are-defended", "imported-slot-reverts"),
            ("limit single-master-no-quorum", "single-master-no-quorum"),
            ("limit force-during-migration", "migration-during-failover"),
            ("limit https://github.com/redis/redis/issues/1547", "epoch-bump-beats-election"),
            ("limit https://redis.io/docs/latest/commands/cluster-failover/", "takeovers-collide"),
        ] {
            let cause = ViolationCause::named(stored);
            assert!(
                matches!(cause, Some(ViolationCause::KnownIssue(it)) if it.id == id),
                "{stored}"
            );
        }
    }
}
