//! Enables and disables version rules in a plan.

use std::fmt;

use crate::trial::names::serde_by_name;
use sim_core::{Rule, Seed, Version};
use sim_scenario::plan::Plan;
use sim_scenario::step::Step;
use sim_scenario::{Located, ScenarioFile};

/// An override that enables or disables one version rule.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RuleChange {
    pub rule: Rule,
    /// True to enable the rule, false to disable it.
    pub(crate) enabled: bool,
}

impl RuleChange {
    /// Returns two changes for every rule: one that enables it and one that disables it.
    pub(crate) fn all() -> impl Iterator<Item = RuleChange> {
        let rules = Rule::ALL.iter().filter(|rule| !rule.is_retired());
        rules.flat_map(|&rule| [true, false].map(|enabled| RuleChange { rule, enabled }))
    }

    /// Parses a change such as `+no-vote-rate-limit`.
    #[must_use]
    pub fn named(text: &str) -> Option<RuleChange> {
        let name = text.strip_prefix(['+', '-'])?;
        Some(RuleChange { rule: Rule::named(name)?, enabled: text.starts_with('+') })
    }

    /// Applies the change to `version`, or returns `None` if the change has no effect. If two rules
    /// are mutually exclusive, enabling one disables the other. Reverting the change enables the
    /// other rule again.
    pub(crate) fn apply(self, version: Version) -> Option<Version> {
        if version.has(self.rule) == self.enabled {
            return None;
        }

        let mut changed =
            if self.enabled { version.with(self.rule) } else { version.without(self.rule) };
        if let Some(rival) = self.rule.conflicting_rule() {
            if self.enabled {
                changed = changed.without(rival);
            } else if version.overrides().any(|(rule, is_enabled)| rule == rival && !is_enabled) {
                changed = changed.with(rival);
            }
        }
        Some(changed)
    }

    /// Returns true if a release that the nodes of `plan` run, or are upgraded to, lacks this change.
    /// Rule overrides are not taken into account.
    pub(crate) fn is_missing_from_release(self, plan: &Plan) -> bool {
        versions_in(plan).any(|version| self.rule.is_in(version.release()) != self.enabled)
    }

    /// Returns the names of the versions that already include this change.
    #[must_use]
    pub(crate) fn versions(self) -> Vec<&'static str> {
        let matching =
            Version::ALL.iter().filter(|(_, version)| version.has(self.rule) == self.enabled);
        matching.map(|(name, _)| *name).collect()
    }

    /// Returns the sign and the rule's display name, for use in reports.
    #[must_use]
    pub(crate) fn display_name(self) -> String {
        format!("{}{}", if self.enabled { '+' } else { '-' }, self.rule.display_name())
    }
}

/// Formats the change with the rule's stable name, as campaigns store it.
impl fmt::Display for RuleChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", if self.enabled { '+' } else { '-' }, self.rule.name())
    }
}

/// Yields `own` first, then the remaining seeds in `1..=others`.
pub(crate) fn seeds_starting_with(own: u64, others: u64) -> impl Iterator<Item = u64> {
    std::iter::once(own).chain((1..=others).filter(move |&seed| seed != own))
}

pub(crate) fn with_version(mut file: ScenarioFile, version: &str) -> ScenarioFile {
    file.cluster.get_or_insert_default().value.version = Some(Located::new(version.to_owned()));
    file
}

pub(crate) fn with_seed(mut plan: Plan, seed: u64) -> Plan {
    plan.header.seed = Seed(seed);
    plan
}

/// Returns a copy of `plan` with `change` applied to all nodes and upgrade targets, or `None` if
/// the change has no effect.
pub(crate) fn with_change(plan: &Plan, change: RuleChange) -> Option<Plan> {
    let mut changed = plan.clone();
    let has_effect = apply_change(&mut changed, change);
    has_effect.then_some(changed)
}

/// Returns a copy of `plan` with all `changes` applied.
pub(crate) fn with_changes(plan: &Plan, changes: impl Iterator<Item = RuleChange>) -> Plan {
    let mut changed = plan.clone();
    for change in changes {
        apply_change(&mut changed, change);
    }
    changed
}

/// Returns the changes that turn the rules of `plan` into those of `changed`. Unlike the changes
/// that were applied, they include the rules that conflict with those.
pub(crate) fn changes_between(plan: &Plan, changed: &Plan) -> Vec<RuleChange> {
    let mut changes: Vec<RuleChange> = RuleChange::all().collect();
    changes.retain(|&RuleChange { rule, enabled }| {
        let mut versions = versions_in(plan).zip(versions_in(changed));
        versions.any(|(old, new)| old.has(rule) != enabled && new.has(rule) == enabled)
    });
    changes
}

/// Returns the version of each node, followed by the target of each upgrade.
fn versions_in(plan: &Plan) -> impl Iterator<Item = Version> {
    let upgrades = plan.steps.iter().filter_map(|planned| match planned.step {
        Step::Upgrade(_, version) => Some(version),
        _ => None,
    });
    plan.nodes.iter().map(|node| node.config.version).chain(upgrades)
}

/// Applies `change` in place. Returns true if the plan was modified.
fn apply_change(plan: &mut Plan, change: RuleChange) -> bool {
    let mut is_changed = false;
    for node in &mut plan.nodes {
        if let Some(version) = change.apply(node.config.version) {
            node.config.upgrade(version);
            is_changed = true;
        }
    }
    for planned in &mut plan.steps {
        if let Step::Upgrade(_, to) = &mut planned.step
            && let Some(version) = change.apply(*to)
        {
            *to = version;
            is_changed = true;
        }
    }
    is_changed
}

serde_by_name!(RuleChange, RuleChange::named);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_that_only_affects_an_upgrade_is_listed() {
        let text = "cluster = { masters = 3, formed = true }
                    script.steps = ['upgrade 7000 to valkey-9.1']";
        let plan = sim_scenario::load("a.toml", text.as_bytes(), &[]).unwrap();
        let change = RuleChange::named("-repoint-on-master-demotion").unwrap();
        assert_eq!(changes_between(&plan, &with_change(&plan, change).unwrap()), [change]);
    }

    #[test]
    fn enabling_a_rule_disables_its_rival() {
        let version = Version::named("valkey-8.1").unwrap();
        let change = RuleChange::named("+slots-are-handed-over").unwrap();
        let changed = change.apply(version).unwrap();
        assert!(changed.has(change.rule) && changed.conflicting_rules().is_none());
        assert_eq!(RuleChange { enabled: false, ..change }.apply(changed), Some(version));
    }
}
