//! Matches violations against the variants in the catalogue of root causes.

use std::sync::LazyLock;

use crate::causes::bounds::Bound;
use crate::causes::catalogue::{CauseVariant, RootCause, RootCauseKind};
use crate::trial::change::{RuleChange, with_changes};
use crate::trial::signature::Signature;
use crate::trigger::Triggers;
use sim_core::{SharedSort, Version};
use sim_engine::Invariant;
use sim_scenario::plan::Plan;

/// A variant of a [`RootCause`]: the events by which the fuzzer recognises it, and at most one fix.
#[derive(Debug, PartialEq, Eq)]
pub struct KnownIssue {
    /// A stable identifier, which campaigns store. Variants that differ only in their fix share it.
    pub id: String,
    /// A one-sentence description.
    pub name: String,
    /// The URL of an upstream report, or the path of a scenario or manual page.
    pub(crate) link: String,
    /// The rule change that fixes the weakness, or `None` for a protocol limitation.
    pub fix: Option<RuleChange>,
    /// The events that set the weakness off. One of them is enough.
    pub(crate) triggers: Triggers,
    /// The classification of the root cause.
    pub(crate) kind: RootCauseKind,
    cause: &'static RootCause,
    variant: &'static CauseVariant,
}

/// All known weaknesses in priority order.
static ALL: LazyLock<Vec<KnownIssue>> = LazyLock::new(|| {
    let mut all = Vec::new();
    for cause in RootCause::all() {
        all.extend(cause.variants.iter().map(|variant| KnownIssue::new(cause, variant)));
    }
    all.shared_sort_by_key(|weakness| weakness.variant.priority);
    all
});

impl KnownIssue {
    fn new(cause: &'static RootCause, variant: &'static CauseVariant) -> KnownIssue {
        KnownIssue {
            id: variant.id.as_ref().unwrap_or(&cause.id).clone(),
            name: variant.name.as_ref().unwrap_or(&cause.name).clone(),
            link: cause.link(),
            fix: variant.fix,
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

    pub(super) fn bounds(&self) -> &[Bound] {
        &self.variant.bounds
    }

    /// Returns the text that identifies the weakness in a stored campaign.
    pub(crate) fn key(&self) -> String {
        match self.fix {
            Some(fix) => format!("{}:{fix}", self.id),
            None => self.id.clone(),
        }
    }

    /// Looks up a weakness by its stored key. Older campaigns stored only the ID or the fix.
    pub(crate) fn from_key(key: &str) -> Option<&'static KnownIssue> {
        ALL.iter()
            .find(|issue| {
                issue.key() == key || issue.variant.aliases.iter().any(|alias| alias == key)
            })
            .or_else(|| ALL.iter().find(|issue| issue.id == key))
            .or_else(|| KnownIssue::fixed_by(RuleChange::named(key)?))
    }

    /// Returns all known weaknesses in priority order.
    #[must_use]
    pub fn all() -> &'static [KnownIssue] {
        &ALL
    }

    /// Returns the weakness that `change` fixes.
    #[must_use]
    pub(crate) fn fixed_by(change: RuleChange) -> Option<&'static KnownIssue> {
        ALL.iter().find(|issue| issue.fix == Some(change))
    }

    /// Returns the fixes for all known weaknesses in priority order.
    pub(crate) fn fixes() -> impl Iterator<Item = RuleChange> {
        ALL.iter().filter_map(|issue| issue.fix)
    }

    /// Returns the weaknesses that may have caused `signature`, which belongs to `property`, in a run
    /// of `plan` in which `triggers` occurred. They are in priority order.
    ///
    /// A weakness that the release has fixed is left out, so that a regression counts as new.
    pub(crate) fn suspects(
        plan: &Plan,
        signature: &Signature,
        property: Option<Invariant>,
        triggers: &Triggers,
    ) -> Vec<&'static KnownIssue> {
        let is_suspect = |issue: &&KnownIssue| {
            !issue.triggers.is_disjoint(triggers)
                && issue.can_cause(signature, property)
                && issue.fix.is_none_or(|fix| fix.is_missing_from_release(plan))
        };
        ALL.iter().filter(is_suspect).collect()
    }

    /// Returns the fixable weaknesses that would be [suspects](KnownIssue::suspects) but for either their
    /// triggers or their invariants. Those that were triggered come first.
    pub(crate) fn partial_matches(
        plan: &Plan,
        signature: &Signature,
        property: Option<Invariant>,
        triggers: &Triggers,
    ) -> Vec<&'static KnownIssue> {
        let is_triggered = |issue: &KnownIssue| !issue.triggers.is_disjoint(triggers);
        // A timing rule can only make a violation rarer.
        let is_testable =
            |fix: RuleChange| fix.is_missing_from_release(plan) && !fix.rule.affects_only_timing();

        let mut issues = Vec::from_iter(ALL.iter().filter(|issue| {
            issue.fix.is_some_and(is_testable)
                && is_triggered(issue) != issue.can_cause(signature, property)
        }));
        issues.shared_sort_by_key(|issue| !is_triggered(issue));
        issues
    }

    /// Returns true if the weakness can cause `signature`, which belongs to `property`.
    pub(crate) fn can_cause(&self, signature: &Signature, property: Option<Invariant>) -> bool {
        let violated = &self.variant.violates;
        let is_promise = signature.promise().is_some();

        // A weakness that violates no invariant can still lose writes that a user expects to keep.
        if violated.is_empty() {
            return is_promise && property == Some(Invariant::Durability);
        }
        if violated.contains(&signature.invariant) {
            return true;
        }

        let Some(property) = property else { return false };
        if violated.contains(&property) {
            return true;
        }
        is_promise && violated.iter().any(|invariant| invariant.property() == Some(property))
    }
}

impl RuleChange {
    /// Returns the changes that fix all known weaknesses of `version`. If one fix enables a rule
    /// and another fix disables it, the fix that comes first in priority order wins.
    #[must_use]
    pub fn fixes(mut version: Version) -> Vec<RuleChange> {
        let mut changes: Vec<RuleChange> = Vec::new();
        for fix in KnownIssue::fixes() {
            if changes.iter().any(|earlier| earlier.rule == fix.rule) {
                continue;
            }
            let Some(fixed) = fix.apply(version) else { continue };

            if let Some(rival) = fix.rule.conflicting_rule()
                && version.has(rival)
            {
                changes.push(RuleChange { rule: rival, enabled: false });
            }
            changes.push(fix);
            version = fixed;
        }
        changes
    }
}

/// Returns `version` without its rule overrides.
pub(super) fn release_of(version: Version) -> Version {
    let mut release = version;
    for (rule, is_enabled) in version.overrides() {
        release = if is_enabled { release.without(rule) } else { release.with(rule) };
    }
    release
}

/// Returns the changes that revert the known fixes. Returns `None` unless the plan enables every
/// known fix.
pub(crate) fn known_fix_reverts(plan: &Plan) -> Option<Vec<RuleChange>> {
    let version = plan.nodes.first()?.config.version;

    let fixes = RuleChange::fixes(release_of(version));
    let has_all_fixes = fixes.iter().all(|fix| version.has(fix.rule) == fix.enabled);
    if fixes.is_empty() || !has_all_fixes {
        return None;
    }
    Some(
        fixes
            .iter()
            .rev()
            .map(|fix| RuleChange { rule: fix.rule, enabled: !fix.enabled })
            .collect(),
    )
}

/// Returns a copy of `plan` with the fixes for those `issues` that have one.
pub(crate) fn with_fixes(plan: &Plan, issues: &[&KnownIssue]) -> Plan {
    with_changes(plan, issues.iter().filter_map(|issue| issue.fix))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::campaign::Campaign;
    use crate::profile::Profile;
    use crate::trial;
    use sim_core::Seed;

    fn plan_with(version: &'static str, rules: Vec<RuleChange>) -> Plan {
        let mut profile = Profile::default();
        (profile.version, profile.rules) = (Some(version), rules);
        trial::load(&Campaign { profile, base: None }.generate_case(Seed(1))).unwrap()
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
        for issue in KnownIssue::all() {
            let KnownIssue { id, name, fix: ends, triggers, .. } = issue;
            assert!(id.bytes().all(|byte| byte.is_ascii_lowercase() || byte == b'-'), "{id}");
            assert!(ALL.iter().all(|other| (other.id == *id) == (other.name == *name)), "{id}");
            assert!(!triggers.is_empty() && ends.is_none_or(|fix| !fix.rule.is_retired()), "{id}");
            assert_eq!(RootCause::named(id), Some(issue.cause), "{id} is ambiguous");

            for key in issue.variant.aliases.iter().chain([&issue.key()]) {
                assert_eq!(KnownIssue::from_key(key), Some(issue), "{key} is ambiguous");
            }
        }
    }

    #[test]
    fn no_variant_is_a_duplicate() {
        for (index, one) in ALL.iter().enumerate() {
            for other in &ALL[..index] {
                let is_duplicate =
                    one.fix == other.fix && !one.triggers.is_disjoint(&other.triggers);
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
            let apply = |version: Version, change: &RuleChange| {
                if change.enabled {
                    version.with(change.rule)
                } else {
                    version.without(change.rule)
                }
            };
            let fixed = fixes.iter().fold(version, apply);
            assert!(fixed.conflicting_rules().is_none(), "{name}");
        }
    }
}
