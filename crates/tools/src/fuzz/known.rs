//! The catalogue of known weaknesses, loaded from `known.toml`.

use std::sync::LazyLock;

use serde::Deserialize;

use crate::fuzz::campaign::Finding;
use crate::fuzz::cause::{RuleChange, ViolationCause};
use crate::fuzz::signature::Signature;
use crate::fuzz::triage::property;
use crate::fuzz::trigger::Triggers;
use sim_engine::invariants::Invariant;
use sim_scenario::plan::Plan;

/// A weakness of the real protocol that has been reported upstream or analysed here.
#[derive(Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Weakness {
    /// A stable identifier. Entries for alternative fixes of one weakness share an ID.
    pub id: String,
    /// A one-sentence description.
    pub name: String,
    /// The URL of an upstream report, or the path of a scenario or manual page.
    pub link: String,
    /// The rule change that fixes the weakness, or `None` for a protocol limitation.
    pub ends: Option<RuleChange>,
    /// The events that set the weakness off. One of them is enough.
    pub triggers: Triggers,
    /// The invariants and properties that the weakness can violate.
    violates: Vec<Invariant>,
}

/// All known weaknesses in priority order.
static ALL: LazyLock<Vec<Weakness>> = LazyLock::new(|| {
    #[derive(Deserialize)]
    struct KnownFile {
        weakness: Vec<Weakness>,
    }
    let file: Result<KnownFile, _> = toml::from_str(include_str!("known.toml"));
    file.expect("a test checks that known.toml is valid").weakness
});

impl Weakness {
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
    pub(super) fn fixes() -> impl Iterator<Item = RuleChange> {
        ALL.iter().filter_map(|weakness| weakness.ends)
    }

    /// Returns the weaknesses that may have caused `signature` in a run of `plan` in which
    /// `triggers` occurred, in priority order.
    ///
    /// A weakness that the release has fixed is left out, so that a regression counts as new.
    pub(super) fn suspects(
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
        if self.violates.is_empty() {
            return signature.promise().is_some() && property == Some(Invariant::Durability);
        }
        let matches = |&listed: &Invariant| {
            listed == signature.invariant
                || Some(listed) == property
                || signature.promise().is_some()
                    && property.is_some()
                    && listed.property() == property
        };
        self.violates.iter().any(matches)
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
    fn known_toml_is_valid() {
        let root = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
        for (index, Weakness { id, name, link, ends, triggers, .. }) in ALL.iter().enumerate() {
            assert!(id.bytes().all(|byte| byte.is_ascii_lowercase() || byte == b'-'), "{id}");
            assert!(ALL.iter().all(|other| (other.id == *id) == (other.name == *name)), "{id}");
            assert!(link.starts_with("https://") || root.join(link).exists(), "{link}");
            assert!(!triggers.is_empty() && ends.is_none_or(|fix| !fix.rule.is_retired()), "{id}");
            let is_same = |other: &Weakness| (&other.id, other.ends) == (id, *ends);
            assert!(!ALL[..index].iter().any(is_same), "{id} is listed twice");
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
