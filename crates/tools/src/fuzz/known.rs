//! The catalogue of known weaknesses, loaded from `known.toml`.

use std::sync::LazyLock;

use serde::Deserialize;

use crate::fuzz::campaign::Finding;
use crate::fuzz::cause::{RuleChange, ViolationCause};
use crate::fuzz::signature::Signature;
use sim_engine::invariants::Invariant;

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
    /// The violations that this weakness can cause. Any other violation that its fix removes is
    /// either timing-sensitive or caused by a new weakness.
    #[serde(default)]
    can_break: Vec<SignaturePattern>,
    /// Whether the weakness is only triggered by a rare event. These weaknesses are checked first.
    #[serde(default)]
    is_special: bool,
    /// Signatures to attribute to this protocol limitation when no rule change fixes the violation.
    #[serde(default)]
    breaks: Vec<Signature>,
    /// Signatures to attribute to this protocol limitation even when an unrelated rule change
    /// removes the violation.
    #[serde(default)]
    always: Vec<Signature>,
}

/// Matches either all violations of an invariant or a single signature.
#[derive(Debug, PartialEq, Eq, Deserialize)]
#[serde(untagged)]
enum SignaturePattern {
    AnyWay(Invariant),
    OneWay(Signature),
}

impl SignaturePattern {
    fn includes(&self, signature: &Signature) -> bool {
        match self {
            SignaturePattern::AnyWay(invariant) => *invariant == signature.invariant,
            SignaturePattern::OneWay(own) => own == signature,
        }
    }
}

/// All known weaknesses in priority order.
static ALL: LazyLock<Vec<Weakness>> = LazyLock::new(|| {
    #[derive(Deserialize)]
    struct KnownFile {
        weakness: Vec<Weakness>,
    }
    let file: Result<KnownFile, _> = toml::from_str(include_str!("known.toml"));
    file.map_or_else(|_| Vec::new(), |file| file.weakness)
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

    /// Returns the fixes for the weaknesses that can cause `signature`.
    pub(super) fn fixes_for(signature: &Signature) -> impl Iterator<Item = RuleChange> {
        Weakness::candidates_for(signature).filter_map(|weakness| weakness.ends)
    }

    /// Like `fixes_for`, but limited to weaknesses that are triggered by a rare event.
    pub(super) fn special_fixes_for(signature: &Signature) -> impl Iterator<Item = RuleChange> {
        let special = Weakness::candidates_for(signature).filter(|weakness| weakness.is_special);
        special.filter_map(|weakness| weakness.ends)
    }

    fn candidates_for(signature: &Signature) -> impl Iterator<Item = &'static Weakness> {
        ALL.iter().filter(|weakness| weakness.can_break.iter().any(|it| it.includes(signature)))
    }

    /// Returns the protocol limitation that explains `signature`.
    #[must_use]
    pub fn limitation_for(signature: &Signature) -> Option<&'static Weakness> {
        let breaks = |it: &&Weakness| it.breaks.contains(signature);
        Weakness::certain_limitation_for(signature).or_else(|| ALL.iter().find(breaks))
    }

    /// Returns the protocol limitation that always explains `signature`, even if a rule change
    /// removes the violation.
    #[must_use]
    pub fn certain_limitation_for(signature: &Signature) -> Option<&'static Weakness> {
        ALL.iter().find(|weakness| weakness.always.contains(signature))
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
        let file: toml::Table = include_str!("known.toml").parse().unwrap();
        assert_eq!(ALL.len(), file["weakness"].as_array().unwrap().len());
        let root = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
        for (index, weakness) in ALL.iter().enumerate() {
            let Weakness { link, ends, can_break, breaks, always, .. } = weakness;
            assert_eq!(ends.is_some(), !can_break.is_empty(), "{link}");
            assert!(link.starts_with("https://") || root.join(link).exists(), "{link}");
            assert_eq!(ends.is_none(), !breaks.is_empty() || !always.is_empty(), "{link}");
            let is_new = ends.is_none() || ALL[..index].iter().all(|before| before.ends != *ends);
            assert!(is_new, "{ends:?} is listed twice");
        }
    }

    #[test]
    fn ids_are_consistent() {
        for weakness in Weakness::all() {
            let Weakness { id, name, can_break, breaks, always, .. } = weakness;
            assert!(id.bytes().all(|byte| byte.is_ascii_lowercase() || byte == b'-'), "{id}");
            assert!(ALL.iter().all(|other| (other.id == *id) == (other.name == *name)), "{id}");
            let specific = can_break.iter().filter_map(|breakable| match breakable {
                SignaturePattern::AnyWay(_) => None,
                SignaturePattern::OneWay(signature) => Some(signature),
            });
            for signature in specific.chain(breaks).chain(always) {
                assert_ne!(signature.id(), signature.way, "unknown violation ID in {id}");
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
