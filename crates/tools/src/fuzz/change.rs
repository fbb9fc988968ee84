//! A change of one rule, and plans whose nodes follow other rules.

use std::fmt;

use crate::fuzz::known::Weakness;
use sim_scenario::plan::Plan;
use sim_scenario::step::Step;
use sim_store::rng::Seed;
use sim_store::rules::{Defect, Defects, Rule, Version};

/// A rule that nodes follow from now on, or not any more.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RuleChange {
    /// The rule.
    pub rule: Rule,
    /// Whether nodes follow it.
    pub has: bool,
}

impl RuleChange {
    /// Every rule, once followed and once not.
    pub fn all() -> impl Iterator<Item = RuleChange> {
        Rule::ALL.iter().flat_map(|&rule| [true, false].map(|has| RuleChange { rule, has }))
    }

    /// What ends all known weaknesses of a version, as far as it does not have that already. If one weakness ends with a
    /// rule and another one without it, the first counts.
    #[must_use]
    pub fn remedies(version: Version) -> Vec<RuleChange> {
        let (mut changed, mut remedies) = (version, Vec::<RuleChange>::new());
        for change in Weakness::remedies() {
            let is_taken = remedies.iter().any(|earlier| earlier.rule == change.rule);
            if let Some(version) = change.of(changed).filter(|_| !is_taken) {
                let rival = change.rule.rival().filter(|&rival| changed.has(rival));
                remedies.extend(rival.map(|rule| RuleChange { rule, has: false }));
                changed = version;
                remedies.push(change);
            }
        }
        remedies
    }

    /// What is said like this: `+votes-are-not-spaced`.
    #[must_use]
    pub fn named(text: &str) -> Option<RuleChange> {
        let change = |name, has| Rule::named(name).map(|rule| RuleChange { rule, has });
        text.strip_prefix('+')
            .and_then(|name| change(name, true))
            .or_else(|| text.strip_prefix('-').and_then(|name| change(name, false)))
    }

    /// A version with this change. None, if it changes nothing. Of two rules that exclude each other one takes the place of the
    /// other, and gives it back when it is taken away.
    fn of(self, version: Version) -> Option<Version> {
        if version.has(self.rule) == self.has {
            return None;
        }
        let changed = if self.has { version.with(self.rule) } else { version.without(self.rule) };
        Some(match self.rule.rival() {
            Some(rival) if self.has => changed.without(rival),
            Some(rival) if version.changes().any(|it| it == (rival, false)) => changed.with(rival),
            _ => changed,
        })
    }

    /// The versions that have it.
    #[must_use]
    pub fn versions(self) -> Vec<&'static str> {
        let having = Version::ALL.iter().filter(|(_, version)| version.has(self.rule) == self.has);
        having.map(|(name, _)| *name).collect()
    }

    /// Whether some versions have it, and just these do not.
    pub(super) fn is_in_all_but(self, versions: &[&str]) -> bool {
        let names = Version::ALL.iter().map(|(name, _)| *name);
        let others: Vec<&str> = names.filter(|name| !versions.contains(name)).collect();
        !others.is_empty() && self.versions() == others
    }
}

impl fmt::Display for RuleChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", if self.has { '+' } else { '-' }, self.rule.name())
    }
}

/// What takes back that the nodes of a plan were told to change rules of their versions.
pub(super) fn taken_back(plan: &Plan) -> impl Iterator<Item = RuleChange> {
    let changes = || plan.nodes.iter().flat_map(|node| node.config.version.changes());
    let changed = move |&rule: &Rule| changes().find(|(it, _)| *it == rule);
    Rule::ALL.iter().filter_map(changed).map(|(rule, has)| RuleChange { rule, has: !has })
}

/// The same, but for the remedies of known weaknesses if the nodes follow all of them.
pub(super) fn alterations(plan: &Plan) -> Vec<RuleChange> {
    // Each plan of a search that breaks anything is asked, and most have no changes.
    if plan.nodes.iter().all(|node| node.config.version.changes().next().is_none()) {
        return Vec::new();
    }
    let remedies = without_remedies(plan).unwrap_or_default();
    taken_back(plan).filter(|it| !remedies.contains(it)).collect()
}

/// What takes the remedies of all known weaknesses back. None, if the nodes of a plan do not follow all of them.
pub(super) fn without_remedies(plan: &Plan) -> Option<Vec<RuleChange>> {
    let version = plan.nodes.first()?.config.version;
    let usual = version.changes().fold(version, |usual, (rule, has)| match has {
        true => usual.without(rule),
        false => usual.with(rule),
    });
    let remedies = RuleChange::remedies(usual);
    let follows = |it: &RuleChange| version.has(it.rule) == it.has;
    let back = |it: &RuleChange| RuleChange { has: !it.has, ..*it };
    (!remedies.is_empty() && remedies.iter().all(follows))
        .then(|| remedies.iter().rev().map(back).collect())
}

/// The same plan with another seed.
pub(super) fn with_seed(mut plan: Plan, seed: u64) -> Plan {
    plan.header.seed = Seed(seed);
    plan
}

/// The same plan with a change of a rule, for all nodes and what they are upgraded to. None, if that changes nothing.
pub(super) fn with_change(plan: &Plan, change: RuleChange) -> Option<Plan> {
    let mut changed = plan.clone();
    make(&mut changed, change).then_some(changed)
}

/// The same plan with some changes of rules, as far as they change anything.
pub(super) fn with_changes(plan: &Plan, changes: impl Iterator<Item = RuleChange>) -> Plan {
    let mut changed = plan.clone();
    for change in changes {
        make(&mut changed, change);
    }
    changed
}

/// Makes a change of a rule in a plan. Says whether that changes anything.
fn make(plan: &mut Plan, change: RuleChange) -> bool {
    let mut is_changed = false;
    for node in &mut plan.nodes {
        if let Some(version) = change.of(node.config.version) {
            node.config.upgrade(version);
            is_changed = true;
        }
    }
    for planned in &mut plan.steps {
        if let Step::Upgrade(_, to) = &mut planned.step
            && let Some(version) = change.of(*to)
        {
            *to = version;
            is_changed = true;
        }
    }
    is_changed
}

/// The same plan without a wrong rule.
pub(super) fn without(plan: &Plan, defect: Defect) -> Plan {
    let mut sound = plan.clone();
    for node in &mut sound.nodes {
        let others = Defect::ALL.iter().copied();
        let others = others.filter(|other| *other != defect && node.config.defects.has(*other));
        node.config.defects = others.collect::<Defects>();
    }
    sound
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fuzz::campaign::Campaign;
    use crate::fuzz::profile::Profile;
    use crate::fuzz::trial;

    fn plan_with(version: &'static str, rules: Vec<RuleChange>) -> Plan {
        let mut profile = Profile::default();
        (profile.version, profile.rules) = (Some(version), rules);
        trial::load(&Campaign { profile, ground: None }.plan(Seed(1))).unwrap()
    }

    #[test]
    fn remedies_have_side_effects_only_if_all_are_followed() {
        for (name, version) in Version::ALL {
            let mut remedies = RuleChange::remedies(version);
            let plan = plan_with(name, remedies.clone());
            let back = without_remedies(&plan).expect("all are followed");
            let usual = with_changes(&plan, back.into_iter());
            assert!(usual.nodes.iter().all(|node| node.config.version == version), "{name}");
            remedies.pop();
            assert_eq!(without_remedies(&plan_with(name, remedies)), None, "{name}");
        }
    }

    #[test]
    fn one_of_two_rules_that_exclude_each_other_takes_the_place_of_the_other() {
        let version = Version::named("valkey-8.1").unwrap();
        let change = RuleChange::named("+slots-are-handed-over").unwrap();
        let changed = change.of(version).unwrap();
        assert!(changed.has(change.rule) && changed.contradiction().is_none());
        assert_eq!(RuleChange { has: false, ..change }.of(changed), Some(version));
    }
}
