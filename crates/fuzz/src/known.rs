//! Matches violations against the variants in the catalogue of root causes.

use std::sync::LazyLock;

use crate::catalogue::{CauseVariant, RootCause, WeaknessKind};
use crate::change::RuleChange;
use crate::signature::{Signature, property};
use crate::trigger::Triggers;
use sim_engine::invariants::Invariant;
use sim_scenario::plan::Plan;
use sim_store::rules::Version;

/// A variant of a [`RootCause`]: the events by which the fuzzer recognises it, and at most one fix.
#[derive(Debug, PartialEq, Eq)]
pub struct Weakness {
    /// A stable identifier, which campaigns store. Variants that differ only in their fix share it.
    pub id: String,
    /// A one-sentence description.
    pub name: String,
    /// The URL of an upstream report, or the path of a scenario or manual page.
    pub link: String,
    /// The rule change that fixes the weakness, or `None` for a protocol limitation.
    pub ends: Option<RuleChange>,
    /// The events that set the weakness off. One of them is enough.
    pub triggers: Triggers,
    /// The classification of the root cause.
    pub kind: WeaknessKind,
    cause: &'static RootCause,
    variant: &'static CauseVariant,
}

/// All known weaknesses in priority order.
static ALL: LazyLock<Vec<Weakness>> = LazyLock::new(|| {
    let mut all = Vec::new();
    for cause in RootCause::all() {
        all.extend(cause.variants.iter().map(|variant| Weakness::new(cause, variant)));
    }
    all.sort_by_key(|weakness| weakness.variant.priority);
    all
});

impl Weakness {
    fn new(cause: &'static RootCause, variant: &'static CauseVariant) -> Weakness {
        Weakness {
            id: variant.id.as_ref().unwrap_or(&cause.id).clone(),
            name: variant.name.as_ref().unwrap_or(&cause.name).clone(),
            link: cause.link(),
            ends: variant.fix,
            triggers: variant.triggers.clone(),
            kind: cause.kind,
            cause,
            variant,
        }
    }

    /// Returns the entry of the catalogue that this weakness is a variant of.
    #[must_use]
    pub fn cause(&self) -> &'static RootCause {
        self.cause
    }

    /// Returns the text that identifies the weakness in a stored campaign.
    pub(crate) fn key(&self) -> String {
        match self.ends {
            Some(fix) => format!("{}:{fix}", self.id),
            None => self.id.clone(),
        }
    }

    /// Looks up a weakness by its stored key. Older campaigns stored only the ID or the fix.
    pub(crate) fn from_key(key: &str) -> Option<&'static Weakness> {
        ALL.iter()
            .find(|weakness| {
                weakness.key() == key || weakness.variant.aliases.iter().any(|alias| alias == key)
            })
            .or_else(|| ALL.iter().find(|weakness| weakness.id == key))
            .or_else(|| Weakness::fixed_by(RuleChange::named(key)?))
    }

    /// Returns all known weaknesses in priority order.
    #[must_use]
    pub fn all() -> &'static [Weakness] {
        &ALL
    }

    /// Returns the weakness that `change` fixes.
    #[must_use]
    pub fn fixed_by(change: RuleChange) -> Option<&'static Weakness> {
        ALL.iter().find(|weakness| weakness.ends == Some(change))
    }

    /// Returns the fixes for all known weaknesses in priority order.
    pub(crate) fn fixes() -> impl Iterator<Item = RuleChange> {
        ALL.iter().filter_map(|weakness| weakness.ends)
    }

    /// Returns the weaknesses that may have caused `signature` in a run of `plan` in which
    /// `triggers` occurred, in priority order.
    ///
    /// A weakness that the release has fixed is left out, so that a regression counts as new.
    pub(crate) fn suspects(
        plan: &Plan,
        signature: &Signature,
        triggers: &Triggers,
    ) -> Vec<&'static Weakness> {
        let property = property(plan, signature);
        let is_suspect = |weakness: &&Weakness| {
            !weakness.triggers.is_disjoint(triggers)
                && weakness.can_cause(signature, property)
                && weakness.ends.is_none_or(|fix| fix.is_missing_from_release(plan))
        };
        ALL.iter().filter(is_suspect).collect()
    }

    /// Returns true if the weakness can cause `signature`, which belongs to `property`.
    pub(crate) fn can_cause(&self, signature: &Signature, property: Option<Invariant>) -> bool {
        if self.variant.violates.is_empty() {
            return signature.promise().is_some() && property == Some(Invariant::Durability);
        }
        let matches = |&listed: &Invariant| {
            listed == signature.invariant
                || Some(listed) == property
                || signature.promise().is_some()
                    && property.is_some()
                    && listed.property() == property
        };
        self.variant.violates.iter().any(matches)
    }
}

impl RuleChange {
    /// Returns the changes that fix all known weaknesses of `version`. If one fix enables a rule
    /// and another fix disables it, the fix that comes first in priority order wins.
    #[must_use]
    pub fn fixes(version: Version) -> Vec<RuleChange> {
        let (mut changed, mut remedies) = (version, Vec::<RuleChange>::new());
        for change in Weakness::fixes() {
            let is_taken = remedies.iter().any(|earlier| earlier.rule == change.rule);
            if let Some(version) = change.apply(changed).filter(|_| !is_taken) {
                let rival = change.rule.conflicting_rule().filter(|&rival| changed.has(rival));
                remedies.extend(rival.map(|rule| RuleChange { rule, has: false }));
                changed = version;
                remedies.push(change);
            }
        }
        remedies
    }
}

/// Returns the changes that revert the known fixes. Returns `None` unless the plan enables every
/// known fix.
pub(crate) fn known_fix_reverts(plan: &Plan) -> Option<Vec<RuleChange>> {
    let version = plan.nodes.first()?.config.version;
    let baseline = version.changes().fold(version, |baseline, (rule, has)| match has {
        true => baseline.without(rule),
        false => baseline.with(rule),
    });
    let fixes = RuleChange::fixes(baseline);
    let follows = |it: &RuleChange| version.has(it.rule) == it.has;
    let revert = |it: &RuleChange| RuleChange { has: !it.has, ..*it };
    (!fixes.is_empty() && fixes.iter().all(follows))
        .then(|| fixes.iter().rev().map(revert).collect())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::campaign::Campaign;
    use crate::change::with_changes;
    use crate::profile::Profile;
    use crate::trial;
    use sim_store::rng::Seed;

    fn plan_with(version: &'static str, rules: Vec<RuleChange>) -> Plan {
        let mut profile = Profile::default();
        (profile.version, profile.rules) = (Some(version), rules);
        trial::load(&Campaign { profile, ground: None }.plan(Seed(1))).unwrap()
    }

    #[test]
    fn known_fixes_are_reverted_only_if_all_are_enabled() {
        for (name, version) in Version::ALL {
            let mut remedies = RuleChange::fixes(version);
            let plan = plan_with(name, remedies.clone());
            let back = known_fix_reverts(&plan).expect("all fixes are enabled");
            let usual = with_changes(&plan, back.into_iter());
            assert!(usual.nodes.iter().all(|node| node.config.version == version), "{name}");
            remedies.pop();
            assert_eq!(known_fix_reverts(&plan_with(name, remedies)), None, "{name}");
        }
    }

    #[test]
    fn variants_are_valid() {
        for weakness in Weakness::all() {
            let Weakness { id, name, ends, triggers, .. } = weakness;
            assert!(id.bytes().all(|byte| byte.is_ascii_lowercase() || byte == b'-'), "{id}");
            assert!(ALL.iter().all(|other| (other.id == *id) == (other.name == *name)), "{id}");
            assert!(!triggers.is_empty() && ends.is_none_or(|fix| !fix.rule.is_retired()), "{id}");
            assert_eq!(RootCause::named(id), Some(weakness.cause), "{id} is ambiguous");

            for key in weakness.variant.aliases.iter().chain([&weakness.key()]) {
                assert_eq!(Weakness::from_key(key), Some(weakness), "{key} is ambiguous");
            }
        }
    }

    #[test]
    fn no_variant_is_a_duplicate() {
        for (index, one) in ALL.iter().enumerate() {
            for other in &ALL[..index] {
                let is_duplicate =
                    one.ends == other.ends && !one.triggers.is_disjoint(&other.triggers);
                assert!(!is_duplicate, "{} and {} share a trigger and a fix", one.id, other.id);
                assert_ne!(one.variant.priority, other.variant.priority);
            }
        }
    }

    #[test]
    fn fixes_for_a_version_are_compatible() {
        for (name, version) in Version::ALL {
            let fixes = RuleChange::fixes(version);
            let rules: BTreeSet<&str> = fixes.iter().map(|change| change.rule.name()).collect();
            assert_eq!(rules.len(), fixes.len(), "{name}: a rule is changed twice");
            let apply = |version: Version, change: &RuleChange| match change.has {
                true => version.with(change.rule),
                false => version.without(change.rule),
            };
            let fixed = fixes.iter().fold(version, apply);
            assert!(fixed.contradiction().is_none(), "{name}");
        }
    }
}
