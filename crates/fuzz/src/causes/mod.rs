//! Names a violation after a known weakness, or finds the version rule that ends it.
//!
//! A name needs two kinds of evidence: the weakness's trigger occurs in the run, and its fix, if it
//! has one, ends the violation. A fix alone is not enough, because any rule change shifts the
//! timing of a run. Injected defects and removed rules are never looked up, so they are named, or
//! reported as new, exactly as a real bug would be.

pub mod catalogue;
pub(crate) mod evidence;
pub(crate) mod hits;
pub mod known;
pub(crate) mod related;
pub mod triage;

use std::fmt;

use rayon::prelude::*;

pub use crate::causes::evidence::FixEffect;
use crate::causes::evidence::SeedSample;
use crate::causes::known::{Weakness, known_fix_reverts, with_fixes};
use crate::trial;
pub use crate::trial::change::RuleChange;
use crate::trial::change::{with_change, with_changes};
use crate::trial::find_first::find_first;
use crate::trial::names::serde_by_name;
use crate::trial::signature::{Signature, property};
use sim_engine::invariants::Invariant;
use sim_scenario::file::ScenarioFile;
use sim_scenario::plan::Plan;
use sim_store::rules::{Defect, Version};
use sim_store::shared_sort::SharedSort;

/// The root cause of a violation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ViolationCause {
    /// An injected defect. Only older campaigns contain this cause.
    Defect(Defect),
    /// A rule override, given as the change that reverts it. Only older campaigns contain this cause.
    Altered(RuleChange),
    /// A side effect of enabling all known fixes. The value is the change that reverts the
    /// offending fix, or `None` if several must be reverted.
    SideEffect(Option<RuleChange>),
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
        let Ok(plan) = trial::load(file) else {
            return ViolationOrigin { cause: ViolationCause::Unknown, versions: Vec::new() };
        };
        ViolationOrigin::complete(&plan, target, name(&plan, target))
    }

    /// Adds the results that take hundreds of runs to a cause from [`name`].
    pub(crate) fn complete(
        plan: &Plan,
        target: &Signature,
        mut cause: ViolationCause,
    ) -> ViolationOrigin {
        let Some(sample) = SeedSample::gather(plan, target) else {
            return ViolationOrigin { cause, versions: Vec::new() };
        };
        if cause == ViolationCause::Unknown
            && let Some(change) = ending_rule(&sample)
        {
            cause = ViolationCause::Rule(change);
        }
        ViolationOrigin { cause, versions: affected_versions(&sample) }
    }
}

/// Returns the known cause of a violation, or else [`ViolationCause::Unknown`].
pub(crate) fn name(plan: &Plan, target: &Signature) -> ViolationCause {
    let Some(sample) = SeedSample::gather(plan, target) else { return ViolationCause::Unknown };
    let suspects = Weakness::suspects(plan, target, &sample.triggers);
    if let Some(cause) = confirmed(&sample, &suspects) {
        return cause;
    }
    if let Some(limitation) = suspects.iter().find(|weakness| weakness.ends.is_none()) {
        return ViolationCause::Known(limitation);
    }
    side_effect(&sample).unwrap_or(ViolationCause::Unknown)
}

/// Returns the suspect whose fix ends the violation most reliably or, failing that, the suspects
/// whose fixes end it together.
fn confirmed(sample: &SeedSample<'_>, suspects: &[&'static Weakness]) -> Option<ViolationCause> {
    let mut fixable = suspects.to_vec();
    fixable.retain(|weakness| weakness.ends.is_some());

    // Try each fix alone. A fix that leaves no seed failing beats one that leaves some.
    let mut nearly_fixed = None;
    for &weakness in &fixable {
        match sample.failures_left(&with_fixes(&sample.plan, &[weakness])) {
            Some(0) => return Some(ViolationCause::Known(weakness)),
            Some(_) if nearly_fixed.is_none() => nearly_fixed = Some(weakness),
            _ => {}
        }
    }
    if let Some(weakness) = nearly_fixed {
        return Some(ViolationCause::Known(weakness));
    }

    // Try all fixes together, and then drop those that are not needed.
    if fixable.len() < 2 || !fixes_suffice(sample, &fixable) {
        return None;
    }
    for index in (0..fixable.len()).rev() {
        let removed = fixable.remove(index);
        if !fixes_suffice(sample, &fixable) {
            fixable.insert(index, removed);
        }
    }
    Some(ViolationCause::Several(fixable))
}

fn fixes_suffice(sample: &SeedSample<'_>, weaknesses: &[&Weakness]) -> bool {
    sample.failures_left(&with_fixes(&sample.plan, weaknesses)).is_some()
}

/// Checks whether the violation occurs only because all known fixes are enabled.
fn side_effect(sample: &SeedSample<'_>) -> Option<ViolationCause> {
    let reverts = known_fix_reverts(&sample.plan)?;
    if !sample.is_ruled_out_in(&with_changes(&sample.plan, reverts.iter().copied())) {
        return None;
    }
    let culprit = find_first(&reverts, |&change| {
        sample.is_ruled_out_in(&with_change(&sample.plan, change)?).then_some(change)
    });
    Some(ViolationCause::SideEffect(culprit))
}

/// Returns a rule change that ends the violation and its harm, preferring the rules of real releases.
fn ending_rule(sample: &SeedSample<'_>) -> Option<RuleChange> {
    // Give up if the violation is too rare to tell a fix from chance.
    sample.seeds_to_rule_out()?;

    let property = property(&sample.plan, sample.target);
    let mut changes: Vec<RuleChange> = RuleChange::all()
        .filter(|&change| is_plausible_fix(change, sample.target, property))
        .collect();
    // `false` sorts first: try enabling before disabling, and released rules before the others.
    changes.shared_sort_by_key(|change| {
        let disables_rule = !change.has;
        let is_unreleased = change.rule.versions().is_empty();
        (disables_rule, is_unreleased)
    });

    find_first(&changes, |&change| {
        let changed = with_change(&sample.plan, change)?;
        let is_fixed =
            sample.effect_of(&changed) == FixEffect::Fixed && sample.is_ruled_out_in(&changed);
        is_fixed.then_some(change)
    })
}

fn is_plausible_fix(change: RuleChange, target: &Signature, property: Option<Invariant>) -> bool {
    // A timing rule can only make the violation rarer.
    if change.rule.affects_only_timing() {
        return false;
    }
    if Weakness::fixed_by(change).is_none() {
        return true;
    }

    // The fix for an unrelated weakness can only remove the occasion for the violation, such as the
    // election in which it shows.
    Weakness::all()
        .iter()
        .any(|weakness| weakness.ends == Some(change) && weakness.can_cause(target, property))
}

/// Runs `file` with and without `changes`, and returns their weakest effect over a few seeds.
#[must_use]
pub fn fix_effect(file: &ScenarioFile, target: &Signature, changes: &[RuleChange]) -> FixEffect {
    let Ok(plan) = trial::load(file) else { return FixEffect::Untested };
    let Some(sample) = SeedSample::gather(&plan, target) else { return FixEffect::Untested };
    sample.effect_of(&with_changes(&sample.plan, changes.iter().copied()))
}

fn affected_versions(sample: &SeedSample<'_>) -> Vec<&'static str> {
    if !sample.is_reproducible() {
        return Vec::new();
    }
    Version::ALL
        .par_iter()
        .filter(|(_, version)| recurs_on(sample, *version))
        .map(|(name, _)| *name)
        .collect()
}

fn recurs_on(sample: &SeedSample<'_>, version: Version) -> bool {
    let mut plan = sample.plan.clone();
    for node in &mut plan.nodes {
        node.config.upgrade(version);
    }
    sample.recurs_in(&plan)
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
