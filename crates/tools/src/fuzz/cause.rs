//! Why a plan breaks an invariant: which single rule of its nodes would have prevented it.
//!
//! A breach is run again with one rule changed, everything else being the same. If it is gone with all seeds with which it
//! was there, the rule is its cause. A change of a rule changes the course of a run in other ways, too, and a race that
//! is lost once in ten runs would be gone by chance. So there have to be enough breaches without the change.

use std::fmt;

pub use crate::fuzz::change::RuleChange;
use crate::fuzz::change::{
    alterations, taken_back, with_change, with_changes, without, without_remedies,
};
use crate::fuzz::changed_runs::first_end;
use crate::fuzz::evidence::{BREACHES, BreachRuns, OtherSeeds};
use crate::fuzz::first::find_first;
use crate::fuzz::first_effect::last_that_prevents;
use crate::fuzz::known::Weakness;
use crate::fuzz::signature::Signature;
use crate::fuzz::trial;
use rayon::prelude::*;
use sim_scenario::file::ScenarioFile;
use sim_scenario::plan::Plan;
use sim_store::rules::{Defect, Defects, Rule, Version};

/// How many seeds are tried for enough breaches.
const SEEDS: u64 = 256;
/// How many are tried for a breach that is rarer, if nothing else tells its cause, and how many events they may have together:
/// that takes some seconds.
const SEEDS_FOR_RARE: u64 = 4_096;
const EVENTS_FOR_RARE: u64 = 10_000_000;
/// Of so many breaches the greater part has one cause, if a change leaves no more than an eighth of them.
const MANY_BREACHES: usize = 16;
/// How many seeds are tried for these.
const MANY_SEEDS: u64 = 1_024;

/// Why a plan breaks an invariant.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum BreachCause {
    /// Nodes were told to follow this wrong rule.
    Defect(Defect),
    /// Nodes were told to change this rule of their version, and it ends when that is taken back.
    Altered(RuleChange),
    /// Nodes were told to follow the remedies of all known weaknesses, and it ends when this one is taken back, or only when
    /// several are.
    SideEffect(Option<RuleChange>),
    /// A known weakness.
    Known(&'static Weakness),
    /// Any of several known weaknesses: it ends only if the nodes follow the remedies of all of them.
    Several(Vec<&'static Weakness>),
    /// It ends with this change, and no weakness is known that does and can break this invariant.
    Rule(RuleChange),
    /// No single rule ends it, or it happens too rarely to say.
    Unknown,
}

/// Where a breach comes from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BreachOrigin {
    /// Why there is one.
    pub cause: BreachCause,
    /// The versions that have it.
    pub versions: Vec<&'static str>,
}

impl BreachOrigin {
    /// Why a plan breaks an invariant in this way, and which versions do, too.
    #[must_use]
    pub fn of(file: &ScenarioFile, target: &Signature) -> BreachOrigin {
        let unknown = |cause| BreachOrigin { cause, versions: Vec::new() };
        let Ok(plan) = trial::load(file) else { return unknown(BreachCause::Unknown) };
        let mut evidence =
            BreachRuns::gather(&plan, target, OtherSeeds::Throughout, SEEDS, BREACHES);
        if !evidence.are_enough() {
            let cause = BreachCause::that_acts_there(&plan, target)
                .or_else(|| BreachCause::limit(&plan, target, Weakness::that_breaks));
            if let Some(cause) = cause {
                return unknown(cause);
            }
            let seeds = (EVENTS_FOR_RARE / trial::length(&plan).max(1)).min(SEEDS_FOR_RARE);
            evidence = BreachRuns::gather(&plan, target, OtherSeeds::Throughout, seeds, BREACHES);
        }
        if !evidence.are_enough() {
            return unknown(BreachCause::Unknown);
        }
        let has_it = |(_, version): &&(&str, Version)| evidence.is_in(&plan, *version);
        let having = Version::ALL.par_iter().filter(has_it);
        let versions: Vec<&str> = having.map(|(name, _)| *name).collect();
        BreachOrigin { cause: evidence.cause(&plan, &versions), versions }
    }
}

impl BreachCause {
    /// The limit of the protocol that `find` knows for this. What comes of wrong rules, or of rules that were taken out of a
    /// version, is none.
    fn limit(
        plan: &Plan,
        target: &Signature,
        find: fn(&Signature) -> Option<&'static Weakness>,
    ) -> Option<BreachCause> {
        find(target).filter(|_| is_broken_with_all_rules(plan, target)).map(BreachCause::Known)
    }

    /// The cause of a rare breach: a rule that was taken out of a version, or the remedy of a known weakness.
    fn that_acts_there(plan: &Plan, target: &Signature) -> Option<BreachCause> {
        if let Some(back) = without_remedies(plan) {
            return last_that_prevents(plan, target, &back)
                .map(|it| BreachCause::SideEffect(Some(it)));
        }
        let back: Vec<RuleChange> = taken_back(plan).collect();
        if let Some(change) = last_that_prevents(plan, target, &back) {
            return Some(BreachCause::Altered(change));
        }
        let changes: Vec<RuleChange> = Weakness::remedies_for(target).collect();
        let change = last_that_prevents(plan, target, &changes);
        let change = change.filter(|_| is_broken_with_all_rules(plan, target))?;
        Weakness::that_ends(change).map(BreachCause::Known)
    }

    /// What [`fmt::Display`] says.
    #[must_use]
    pub fn named(text: &str) -> Option<BreachCause> {
        if text == "unknown" {
            return Some(BreachCause::Unknown);
        }
        let (what, name) = text.split_once(' ')?;
        Some(match what {
            "defect" => BreachCause::Defect(Defect::named(name)?),
            "altered" => BreachCause::Altered(RuleChange::named(name)?),
            "side-effect" if name == "several" => BreachCause::SideEffect(None),
            "side-effect" => BreachCause::SideEffect(Some(RuleChange::named(name)?)),
            "known" => BreachCause::Known(Weakness::that_ends(RuleChange::named(name)?)?),
            "several" => {
                let weakness = |name| Weakness::that_ends(RuleChange::named(name)?);
                BreachCause::Several(name.split(' ').map(weakness).collect::<Option<_>>()?)
            }
            "limit" => {
                let is_it = |it: &&Weakness| it.ends.is_none() && it.link == name;
                BreachCause::Known(Weakness::all().iter().find(is_it)?)
            }
            "rule" => BreachCause::Rule(RuleChange::named(name)?),
            _ => return None,
        })
    }

    /// The single change that ends it.
    #[must_use]
    pub fn ends(&self) -> Option<RuleChange> {
        match self {
            BreachCause::Altered(change) | BreachCause::Rule(change) => Some(*change),
            BreachCause::SideEffect(change) => *change,
            BreachCause::Known(weakness) => weakness.ends,
            BreachCause::Several(_) | BreachCause::Defect(_) | BreachCause::Unknown => None,
        }
    }
}

/// As the file of a campaign has it.
impl fmt::Display for BreachCause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            BreachCause::Defect(defect) => write!(f, "defect {}", defect.name()),
            BreachCause::Altered(change) => write!(f, "altered {change}"),
            BreachCause::SideEffect(Some(change)) => write!(f, "side-effect {change}"),
            BreachCause::SideEffect(None) => write!(f, "side-effect several"),
            BreachCause::Known(weakness) => match weakness.ends {
                Some(change) => write!(f, "known {change}"),
                None => write!(f, "limit {}", weakness.link),
            },
            BreachCause::Several(weaknesses) => {
                let ends = weaknesses.iter().filter_map(|weakness| weakness.ends);
                write!(f, "several")?;
                ends.into_iter().try_for_each(|change| write!(f, " {change}"))
            }
            BreachCause::Rule(change) => write!(f, "rule {change}"),
            BreachCause::Unknown => write!(f, "unknown"),
        }
    }
}

/// How much it tells if a change ends a breach for which it is no known remedy.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Telling {
    Much,
    /// A known limit explains more. Without a rule about time a race may only be lost less often, and the remedy of another
    /// weakness may only change the course of the run.
    Little,
}

impl Telling {
    fn of(change: RuleChange) -> Telling {
        match change.rule.is_about_time() || Weakness::that_ends(change).is_some() {
            true => Telling::Little,
            false => Telling::Much,
        }
    }
}

impl BreachRuns<'_> {
    /// Why a plan breaks an invariant. `versions` are those that do so, too.
    fn cause(&self, plan: &Plan, versions: &[&str]) -> BreachCause {
        self.defect(plan)
            .map(BreachCause::Defect)
            .or_else(|| self.first(plan, &alterations(plan)).map(BreachCause::Altered))
            .or_else(|| self.side_effect(plan))
            .or_else(|| self.special(plan).map(BreachCause::Known))
            .or_else(|| {
                let weakness =
                    self.mended(plan, versions).or_else(|| self.known(plan, versions))?;
                Some(BreachCause::Known(self.surer_than(plan, weakness).unwrap_or(weakness)))
            })
            .or_else(|| self.mostly_known(plan).map(BreachCause::Known))
            .or_else(|| self.several_known(plan).map(BreachCause::Several))
            .or_else(|| BreachCause::limit(plan, self.target, Weakness::that_always_breaks))
            .or_else(|| self.other(plan, Telling::Much, versions).map(BreachCause::Rule))
            .or_else(|| BreachCause::limit(plan, self.target, Weakness::that_breaks))
            .or_else(|| self.other(plan, Telling::Little, versions).map(BreachCause::Rule))
            .unwrap_or(BreachCause::Unknown)
    }

    /// What ends the known weaknesses that can break this invariant.
    fn remedies(&self) -> impl Iterator<Item = RuleChange> {
        Weakness::remedies_for(self.target)
    }

    /// The wrong rule that nodes were told to follow.
    fn defect(&self, plan: &Plan) -> Option<Defect> {
        let is_followed =
            |defect: &Defect| plan.nodes.iter().any(|node| node.config.defects.has(*defect));
        let followed: Vec<Defect> = Defect::ALL.iter().copied().filter(is_followed).collect();
        match followed[..] {
            [only] => Some(only),
            _ => followed.into_iter().find(|defect| self.ends(&without(plan, *defect))),
        }
    }

    /// What nodes break because they follow the remedies of all known weaknesses. If they break it without them as well, it
    /// counts for what it is there, if that is known.
    fn side_effect(&self, plan: &Plan) -> Option<BreachCause> {
        let back = without_remedies(plan)?;
        if let Some(change) = self.first(plan, &back) {
            return Some(BreachCause::SideEffect(Some(change)));
        }
        let usual = with_changes(plan, back.into_iter());
        let runs = BreachRuns::gather(&usual, self.target, OtherSeeds::Throughout, SEEDS, BREACHES);
        if !runs.are_enough() {
            return Some(BreachCause::SideEffect(None));
        }
        let cause = runs.cause(&usual, &[]);
        matches!(cause, BreachCause::Known(_) | BreachCause::Several(_)).then_some(cause)
    }

    /// The known weakness that can happen only after a rare event of this plan.
    fn special(&self, plan: &Plan) -> Option<&'static Weakness> {
        let changes: Vec<RuleChange> = Weakness::special_remedies_for(self.target).collect();
        self.first(plan, &changes).and_then(Weakness::that_ends)
    }

    /// The known weakness that ends with a rule which just those versions have that do not break the invariant. Another
    /// remedy may end it as well, but does not tell the difference between versions.
    fn mended(&self, plan: &Plan, versions: &[&str]) -> Option<&'static Weakness> {
        let changes: Vec<RuleChange> =
            self.remedies().filter(|it| it.is_in_all_but(versions)).collect();
        self.first(plan, &changes).and_then(Weakness::that_ends)
    }

    /// A known weakness that ends with a single remedy. `versions` are those that break the invariant, too: what they have
    /// although it breaks is not the cause, and may only delay something. So it comes last.
    fn known(&self, plan: &Plan, versions: &[&str]) -> Option<&'static Weakness> {
        let mut changes: Vec<RuleChange> = self.remedies().collect();
        changes.sort_by_key(|change| change.versions().iter().any(|it| versions.contains(it)));
        let with = |count: usize| with_changes(plan, changes[..count].iter().copied());
        // The one with which a single breach ends if all before it are made, too, is mostly the first that ends all of them.
        let likely = first_end(changes.len(), |count| !self.breaks(&with(count), self.broken[0]));
        likely
            .and_then(|at| self.first(plan, &changes[at..=at]))
            .or_else(|| self.first(plan, &changes))
            .and_then(Weakness::that_ends)
    }

    /// Another known weakness whose remedy ends it, if the remedy of this one is about time and only makes it rarer.
    fn surer_than(&self, plan: &Plan, weakness: &Weakness) -> Option<&'static Weakness> {
        let changed = with_change(plan, weakness.ends.filter(|it| it.rule.is_about_time())?)?;
        let others: Vec<RuleChange> =
            self.remedies().filter(|it| !it.rule.is_about_time()).collect();
        let other = self.first(plan, &others)?;
        let is_left = (0..MANY_SEEDS).into_par_iter().any(|seed| self.breaks(&changed, seed));
        Weakness::that_ends(other).filter(|_| is_left)
    }

    /// The known weakness that almost all breaches are. With some seeds the same may have another cause.
    fn mostly_known(&self, plan: &Plan) -> Option<&'static Weakness> {
        let more = BreachRuns::gather(
            plan,
            self.target,
            OtherSeeds::Throughout,
            MANY_SEEDS,
            MANY_BREACHES,
        );
        if more.broken.len() < MANY_BREACHES {
            return None;
        }
        let own = plan.header.seed.0;
        let changes: Vec<RuleChange> = self.remedies().collect();
        let change = find_first(&changes, |&change| {
            let changed = with_change(plan, change)?;
            let seeds = more.broken.iter().chain(&more.held);
            let mut left = seeds.filter(|&&seed| more.breaks(&changed, seed));
            let is_mostly_over =
                left.by_ref().take(MANY_BREACHES / 8 + 1).count() <= MANY_BREACHES / 8;
            (is_mostly_over && !more.breaks(&changed, own)).then_some(change)
        })?;
        Weakness::that_ends(change)
    }

    /// A few known weaknesses, if it ends with the remedies of all of them and not with fewer.
    fn several_known(&self, plan: &Plan) -> Option<Vec<&'static Weakness>> {
        const FEW: usize = 4;
        let changes: Vec<RuleChange> = self.remedies().collect();
        let mut needed: Vec<RuleChange> = Vec::new();
        let with = |needed: &[RuleChange], count: usize| {
            with_changes(plan, needed.iter().chain(&changes[..count]).copied())
        };
        if !self.ends(&with(&[], changes.len())) {
            return None;
        }
        while needed.len() < FEW {
            // Without this one it does not end, even if all before it are made.
            let is_over = |count| {
                let changed = with(&needed, count);
                !self.broken.iter().any(|&seed| self.breaks(&changed, seed))
            };
            needed.push(changes[first_end(changes.len(), is_over)?]);
            if self.ends(&with(&needed, 0)) {
                return needed.into_iter().map(Weakness::that_ends).collect();
            }
        }
        None
    }

    /// Any other change of a rule. What one of the `versions` has so that break the invariant, too, is not the cause.
    fn other(&self, plan: &Plan, telling: Telling, versions: &[&str]) -> Option<RuleChange> {
        let has = |rule: Rule| plan.nodes.iter().any(|node| node.config.version.has(rule));
        let all = Rule::ALL.iter().map(|&rule| RuleChange { rule, has: !has(rule) });
        let others = all.filter(|change| {
            self.remedies().all(|remedy| remedy != *change)
                && Telling::of(*change) == telling
                && !(change.has && change.rule.is_about_time())
                && !change.versions().iter().any(|it| versions.contains(it))
        });
        let mut others: Vec<RuleChange> = others.collect();
        others.sort_by_key(|change| !change.is_in_all_but(versions));
        self.first(plan, &others)
    }

    /// Whether nodes of another version break it, too.
    fn is_in(&self, plan: &Plan, version: Version) -> bool {
        let mut other = plan.clone();
        other.nodes.iter_mut().for_each(|node| node.config.upgrade(version));
        self.broken.iter().any(|&seed| self.breaks(&other, seed))
    }

    /// The first of these changes that ends it.
    fn first(&self, plan: &Plan, changes: &[RuleChange]) -> Option<RuleChange> {
        find_first(changes, |&change| {
            with_change(plan, change).is_some_and(|changed| self.ends(&changed)).then_some(change)
        })
    }
}

/// Whether a breach needs no wrong rule, and is there as well if the nodes follow all rules of their versions.
fn is_broken_with_all_rules(plan: &Plan, target: &Signature) -> bool {
    let missing: Vec<RuleChange> = taken_back(plan).filter(|change| change.has).collect();
    let is_broken = |plan| !trial::broken_of(&plan, &[target]).is_empty();
    plan.nodes.iter().all(|node| node.config.defects == Defects::default())
        && (missing.is_empty() || is_broken(with_changes(plan, missing.into_iter())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn causes_are_read_as_they_are_written() {
        let change = RuleChange::named("+votes-are-not-spaced").unwrap();
        let others = [
            BreachCause::Altered(change),
            BreachCause::SideEffect(Some(change)),
            BreachCause::SideEffect(None),
            BreachCause::Several(Weakness::all()[..2].iter().collect()),
            BreachCause::Rule(change),
            BreachCause::Unknown,
        ];
        for cause in Weakness::all().iter().map(BreachCause::Known).chain(others) {
            assert_eq!(BreachCause::named(&cause.to_string()), Some(cause));
        }
    }
}
