//! Matches violations against the variants in the catalogue of root causes.

use std::sync::LazyLock;

use crate::campaign::Finding;
use crate::catalogue::{CauseVariant, RootCause, WeaknessKind};
use crate::cause::{RuleChange, ViolationCause};
use crate::signature::Signature;
use crate::triage::property;
use crate::trigger::Triggers;
use sim_engine::invariants::Invariant;
use sim_scenario::plan::Plan;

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

    /// Returns the known weakness that caused a finding. If there are several, returns the first.
    #[must_use]
    pub fn of(finding: &Finding) -> Option<&'static Weakness> {
        match &finding.cause {
            ViolationCause::Known(weakness) => Some(weakness),
            ViolationCause::Several(weaknesses) => weaknesses.first().copied(),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use sim_store::rules::Version;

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
