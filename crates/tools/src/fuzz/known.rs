//! Weaknesses that are known, so that they can be told from new ones.

use std::sync::LazyLock;

use serde::Deserialize;

use crate::fuzz::campaign::Finding;
use crate::fuzz::cause::{BreachCause, RuleChange};
use crate::fuzz::signature::Signature;
use sim_engine::invariants::Invariant;

/// A weakness of the real protocol that has been reported or explained.
#[derive(Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Weakness {
    /// What it is, in a sentence.
    pub name: String,
    /// Where one can read about it: a public report, or the scenario that shows it.
    pub link: String,
    /// What ends it; nothing, for a limit of the protocol.
    pub ends: Option<RuleChange>,
    /// What it can break. If its rule ends another breach, the rule has only changed the course of the run, or there is
    /// something new.
    #[serde(default)]
    can_break: Vec<Breakable>,
    /// Whether it can happen only after a rare event, so that it is looked for before all others.
    #[serde(default)]
    is_special: bool,
    /// By what a limit is recognised.
    #[serde(default)]
    breaks: Vec<Signature>,
    /// By what it is recognised even if a rule ends that.
    #[serde(default)]
    always: Vec<Signature>,
}

/// An invariant that is broken in any way, or in one.
#[derive(Debug, PartialEq, Eq, Deserialize)]
#[serde(untagged)]
enum Breakable {
    AnyWay(Invariant),
    OneWay(Signature),
}

impl Breakable {
    fn includes(&self, signature: &Signature) -> bool {
        match self {
            Breakable::AnyWay(invariant) => *invariant == signature.invariant,
            Breakable::OneWay(own) => own == signature,
        }
    }
}

/// All of them; the first that fits counts.
static ALL: LazyLock<Vec<Weakness>> = LazyLock::new(|| {
    #[derive(Deserialize)]
    struct KnownFile {
        weakness: Vec<Weakness>,
    }
    let file: Result<KnownFile, _> = toml::from_str(include_str!("known.toml"));
    file.map_or_else(|_| Vec::new(), |file| file.weakness)
});

impl Weakness {
    /// All of them, in the order in which they are looked for.
    #[must_use]
    pub fn all() -> &'static [Weakness] {
        &ALL
    }

    /// The one that a change of a rule ends.
    #[must_use]
    pub fn that_ends(change: RuleChange) -> Option<&'static Weakness> {
        ALL.iter().find(|weakness| weakness.ends == Some(change))
    }

    /// The changes of rules that end one, each weakness in its turn.
    pub(super) fn remedies() -> impl Iterator<Item = RuleChange> {
        ALL.iter().filter_map(|weakness| weakness.ends)
    }

    /// Those of them that end a weakness which can break this.
    pub(super) fn remedies_for(signature: &Signature) -> impl Iterator<Item = RuleChange> {
        Weakness::that_can_break(signature).filter_map(|weakness| weakness.ends)
    }

    /// Those of them that are looked for first.
    pub(super) fn special_remedies_for(signature: &Signature) -> impl Iterator<Item = RuleChange> {
        let special = Weakness::that_can_break(signature).filter(|weakness| weakness.is_special);
        special.filter_map(|weakness| weakness.ends)
    }

    fn that_can_break(signature: &Signature) -> impl Iterator<Item = &'static Weakness> {
        ALL.iter().filter(|weakness| weakness.can_break.iter().any(|it| it.includes(signature)))
    }

    /// The limit of the protocol that breaks this.
    #[must_use]
    pub fn that_breaks(signature: &Signature) -> Option<&'static Weakness> {
        let breaks = |it: &&Weakness| it.breaks.contains(signature);
        Weakness::that_always_breaks(signature).or_else(|| ALL.iter().find(breaks))
    }

    /// The limit of the protocol that breaks this whatever rule may end it.
    #[must_use]
    pub fn that_always_breaks(signature: &Signature) -> Option<&'static Weakness> {
        ALL.iter().find(|weakness| weakness.always.contains(signature))
    }

    /// The one that a finding is, if it is known.
    #[must_use]
    pub fn of(finding: &Finding) -> Option<&'static Weakness> {
        match &finding.cause {
            BreachCause::Known(weakness) => Some(weakness),
            BreachCause::Several(weaknesses) => weaknesses.first().copied(),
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
    fn the_list_can_be_read() {
        let file: toml::Table = include_str!("known.toml").parse().unwrap();
        assert_eq!(ALL.len(), file["weakness"].as_array().unwrap().len());
        let root = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
        for (place, weakness) in ALL.iter().enumerate() {
            let Weakness { link, ends, can_break, breaks, always, .. } = weakness;
            assert_eq!(ends.is_some(), !can_break.is_empty(), "{link}");
            assert!(link.starts_with("https://") || root.join(link).exists(), "{link}");
            assert_eq!(ends.is_none(), !breaks.is_empty() || !always.is_empty(), "{link}");
            let is_new = ends.is_none() || ALL[..place].iter().all(|before| before.ends != *ends);
            assert!(is_new, "{ends:?} stands twice");
        }
    }

    #[test]
    fn the_remedies_of_a_version_can_be_followed_together() {
        for (name, version) in Version::ALL {
            let remedies = RuleChange::remedies(version);
            let rules: BTreeSet<&str> = remedies.iter().map(|change| change.rule.name()).collect();
            assert_eq!(rules.len(), remedies.len(), "{name}: a rule is changed twice");
            let apply = |version: Version, change: &RuleChange| match change.has {
                true => version.with(change.rule),
                false => version.without(change.rule),
            };
            let mended = remedies.iter().fold(version, apply);
            assert!(mended.contradiction().is_none(), "{name}");
        }
    }
}
