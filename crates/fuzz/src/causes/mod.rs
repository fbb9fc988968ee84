//! Attributes a violation to a planted bug, a known weakness or a version rule.
//!
//! A violation *resembles* a weakness of the [`catalogue`] if the weakness's trigger occurs in its
//! run. Only an experiment (`attribution`) makes that weakness, or anything else, *the cause*.
//! [`Evidence`] holds the counts.

mod attribution;
pub mod catalogue;
mod evidence;
mod fix_effect;
pub(crate) mod hits;
pub mod known;
pub(crate) mod layout;
pub(crate) mod planted;
pub mod triage;

use std::fmt;

pub(crate) use crate::causes::attribution::{TestedChange, name};
pub use crate::causes::evidence::{Evidence, EvidenceDepth};
pub use crate::causes::fix_effect::{FixEffect, fix_effect};
use crate::causes::known::Weakness;
pub use crate::trial::change::RuleChange;
use crate::trial::names::serde_by_name;
use crate::trial::signature::Signature;
use sim_scenario::file::ScenarioFile;
use sim_store::rules::Defect;

/// The root cause of a violation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ViolationCause {
    /// An injected defect.
    Defect(Defect),
    /// A rule override, given as the change that reverts it.
    Altered(RuleChange),
    /// A side effect of enabling all known fixes. The value is the change that reverts the
    /// offending fix, or `None` if several must be reverted.
    SideEffect(Option<RuleChange>),
    /// The run has the trigger of this weakness. Only its [`Evidence`] can confirm it as the cause.
    Known(&'static Weakness),
    /// Several known weaknesses, whose fixes end the violation only together.
    Several(Vec<&'static Weakness>),
    /// No known weakness matches, but this rule change ends the violation.
    Rule(RuleChange),
    /// No known weakness matches, and no single rule change could be shown to end the violation.
    Unknown,
}

/// The cause of a violation and the versions that it affects.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ViolationOrigin {
    pub cause: ViolationCause,
    /// The affected versions. Empty if the violation is too rare to reproduce with other seeds.
    pub versions: Vec<&'static str>,
}

impl ViolationOrigin {
    /// Determines why `file` triggers `target`, and which versions are affected.
    #[must_use]
    pub fn of(file: &ScenarioFile, target: &Signature) -> ViolationOrigin {
        match Evidence::gather(file, target, EvidenceDepth::Full) {
            Some(evidence) => {
                ViolationOrigin { versions: evidence.affected_versions(), cause: evidence.cause }
            }
            None => ViolationOrigin { cause: ViolationCause::Unknown, versions: Vec::new() },
        }
    }
}

impl ViolationCause {
    /// Parses the output of [`fmt::Display`].
    #[must_use]
    pub fn named(text: &str) -> Option<ViolationCause> {
        if text == "unknown" {
            return Some(ViolationCause::Unknown);
        }
        let (tag, name) = text.split_once(' ')?;
        Some(match tag {
            "defect" => ViolationCause::Defect(Defect::named(name)?),
            "altered" => ViolationCause::Altered(RuleChange::named(name)?),
            "side-effect" if name == "several" => ViolationCause::SideEffect(None),
            "side-effect" => ViolationCause::SideEffect(Some(RuleChange::named(name)?)),
            "known" | "limit" => ViolationCause::Known(Weakness::from_key(name)?),
            "several" => ViolationCause::Several(
                name.split(' ').map(Weakness::from_key).collect::<Option<_>>()?,
            ),
            "rule" => ViolationCause::Rule(RuleChange::named(name)?),
            _ => return None,
        })
    }

    /// Returns false for a known weakness, and for a side effect of the known fixes.
    #[must_use]
    pub fn is_new(&self) -> bool {
        self.is_planted() || matches!(self, ViolationCause::Rule(_) | ViolationCause::Unknown)
    }

    pub(crate) fn is_planted(&self) -> bool {
        matches!(self, ViolationCause::Defect(_) | ViolationCause::Altered(_))
    }

    /// Returns the known weaknesses that make up the cause.
    #[must_use]
    pub fn weaknesses(&self) -> &[&'static Weakness] {
        match self {
            ViolationCause::Known(weakness) => std::slice::from_ref(weakness),
            ViolationCause::Several(weaknesses) => weaknesses,
            _ => &[],
        }
    }

    /// Returns the single rule change that removes the violation, if there is one.
    #[must_use]
    pub fn fix(&self) -> Option<RuleChange> {
        match self {
            ViolationCause::Altered(change) | ViolationCause::Rule(change) => Some(*change),
            ViolationCause::SideEffect(change) => *change,
            ViolationCause::Known(weakness) => weakness.ends,
            ViolationCause::Several(_) | ViolationCause::Defect(_) | ViolationCause::Unknown => {
                None
            }
        }
    }
}

/// Formats the cause as it is stored in `campaign.json`.
impl fmt::Display for ViolationCause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ViolationCause::Defect(defect) => write!(f, "defect {}", defect.name()),
            ViolationCause::Altered(change) => write!(f, "altered {change}"),
            ViolationCause::SideEffect(Some(change)) => write!(f, "side-effect {change}"),
            ViolationCause::SideEffect(None) => write!(f, "side-effect several"),
            ViolationCause::Known(weakness) if weakness.ends.is_none() => {
                write!(f, "limit {}", weakness.key())
            }
            ViolationCause::Known(weakness) => write!(f, "known {}", weakness.key()),
            ViolationCause::Several(weaknesses) => {
                write!(f, "several")?;
                weaknesses.iter().try_for_each(|weakness| write!(f, " {}", weakness.key()))
            }
            ViolationCause::Rule(change) => write!(f, "rule {change}"),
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
            ViolationCause::Altered(change),
            ViolationCause::SideEffect(Some(change)),
            ViolationCause::SideEffect(None),
            ViolationCause::Several(Weakness::all()[..2].iter().collect()),
            ViolationCause::Rule(change),
            ViolationCause::Unknown,
        ];
        for cause in Weakness::all().iter().map(ViolationCause::Known).chain(others) {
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
            assert!(matches!(cause, Some(ViolationCause::Known(it)) if it.id == id), "{stored}");
        }
    }
}
