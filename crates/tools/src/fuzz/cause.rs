//! Root cause analysis: finds the version rule that would have prevented a violation.
//!
//! The test case is rerun with one rule changed. If the violation disappears for every seed that
//! triggered it, that rule is the cause. Any rule change also perturbs the timing of a run and can
//! hide a rare race by chance, so a verdict requires several failing seeds.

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

/// The maximum number of seeds to try when collecting failing runs.
const SEEDS: u64 = 256;
/// The seed and event budgets for a rare violation that no cheaper method explains. The event
/// budget takes a few seconds to use up.
const SEEDS_FOR_RARE: u64 = 4_096;
const EVENTS_FOR_RARE: u64 = 10_000_000;
/// The sample size for a statistical verdict. A rule change counts as the main cause if it removes
/// at least seven eighths of these violations.
const MANY_BREACHES: usize = 16;
/// The maximum number of seeds to try when collecting `MANY_BREACHES` failing runs.
const MANY_SEEDS: u64 = 1_024;

/// The root cause of a violation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum BreachCause {
    /// An injected defect.
    Defect(Defect),
    /// A rule override in the scenario. Holds the change that reverts the override.
    Altered(RuleChange),
    /// A side effect of enabling the fixes for all known weaknesses. Holds the change that reverts
    /// the responsible fix, or `None` if several fixes must be reverted.
    SideEffect(Option<RuleChange>),
    Known(&'static Weakness),
    /// Several known weaknesses, each of which is enough to cause the violation.
    Several(Vec<&'static Weakness>),
    /// A new weakness: this rule change removes the violation, but no known weakness matches.
    Rule(RuleChange),
    /// No single rule change removes the violation, or it is too rare to analyse.
    Unknown,
}

/// The cause of a violation and the versions that it affects.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BreachOrigin {
    pub cause: BreachCause,
    /// The affected versions. Empty if the violation is too rare to reproduce with other seeds.
    pub versions: Vec<&'static str>,
}

impl BreachOrigin {
    /// Determines why `file` triggers `target`, and which versions are affected.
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
    /// Looks up the protocol limitation for `target` with `find`. Violations that depend on
    /// injected defects or disabled rules do not count as limitations.
    fn limit(
        plan: &Plan,
        target: &Signature,
        find: fn(&Signature) -> Option<&'static Weakness>,
    ) -> Option<BreachCause> {
        find(target).filter(|_| is_broken_with_all_rules(plan, target)).map(BreachCause::Known)
    }

    /// Attributes a rare violation to a rule override or a known weakness by reseeding the run at
    /// the point where a rule first takes effect.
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

    /// Parses the output of [`fmt::Display`].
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
                // Campaigns in format 1 store the link instead of the ID.
                let is_it =
                    |it: &&Weakness| it.ends.is_none() && (it.id == name || it.link == name);
                BreachCause::Known(Weakness::all().iter().find(is_it)?)
            }
            "rule" => BreachCause::Rule(RuleChange::named(name)?),
            _ => return None,
        })
    }

    /// Returns the single rule change that removes the violation, if there is one.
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

/// Formats the cause as it is stored in `campaign.json`.
impl fmt::Display for BreachCause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            BreachCause::Defect(defect) => write!(f, "defect {}", defect.name()),
            BreachCause::Altered(change) => write!(f, "altered {change}"),
            BreachCause::SideEffect(Some(change)) => write!(f, "side-effect {change}"),
            BreachCause::SideEffect(None) => write!(f, "side-effect several"),
            BreachCause::Known(weakness) => match weakness.ends {
                Some(change) => write!(f, "known {change}"),
                None => write!(f, "limit {}", weakness.id),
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

/// The strength of the evidence when a rule change that is not a known fix removes a violation.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Telling {
    Much,
    /// A known limitation is a better explanation. A timing rule may only make a race less likely,
    /// and the fix for an unrelated weakness may only perturb the run.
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
    /// Tries each kind of explanation in order of reliability. `versions` lists the affected
    /// versions.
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

    /// Returns the fixes for the known weaknesses that can cause the target violation.
    fn remedies(&self) -> impl Iterator<Item = RuleChange> {
        Weakness::remedies_for(self.target)
    }

    /// Returns the injected defect that causes the violation.
    fn defect(&self, plan: &Plan) -> Option<Defect> {
        let is_followed =
            |defect: &Defect| plan.nodes.iter().any(|node| node.config.defects.has(*defect));
        let followed: Vec<Defect> = Defect::ALL.iter().copied().filter(is_followed).collect();
        match followed[..] {
            [only] => Some(only),
            _ => followed.into_iter().find(|defect| self.ends(&without(plan, *defect))),
        }
    }

    /// Checks for a side effect of enabling all known fixes. If the violation also occurs without
    /// the fixes, returns its cause in that configuration, provided that the cause is known.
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

    /// Looks for a known weakness that requires a rare event. Such weaknesses take priority.
    fn special(&self, plan: &Plan) -> Option<&'static Weakness> {
        let changes: Vec<RuleChange> = Weakness::special_remedies_for(self.target).collect();
        self.first(plan, &changes).and_then(Weakness::that_ends)
    }

    /// Looks for a known weakness whose fix is present in exactly the unaffected versions. Other
    /// fixes may also work, but would not explain the difference between versions.
    fn mended(&self, plan: &Plan, versions: &[&str]) -> Option<&'static Weakness> {
        let changes: Vec<RuleChange> =
            self.remedies().filter(|it| it.is_in_all_but(versions)).collect();
        self.first(plan, &changes).and_then(Weakness::that_ends)
    }

    /// Looks for a known weakness whose fix alone removes the violation. Fixes that an affected
    /// version already has are tried last, because they probably only change the timing.
    fn known(&self, plan: &Plan, versions: &[&str]) -> Option<&'static Weakness> {
        let mut changes: Vec<RuleChange> = self.remedies().collect();
        changes.sort_by_key(|change| change.versions().iter().any(|it| versions.contains(it)));
        let with = |count: usize| with_changes(plan, changes[..count].iter().copied());
        // Bisect with a single failing seed to find the most likely fix, and try that fix first.
        let likely = first_end(changes.len(), |count| !self.breaks(&with(count), self.broken[0]));
        likely
            .and_then(|at| self.first(plan, &changes[at..=at]))
            .or_else(|| self.first(plan, &changes))
            .and_then(Weakness::that_ends)
    }

    /// Looks for a better explanation if the fix for `weakness` is a timing rule that only makes
    /// the violation rarer.
    fn surer_than(&self, plan: &Plan, weakness: &Weakness) -> Option<&'static Weakness> {
        let changed = with_change(plan, weakness.ends.filter(|it| it.rule.is_about_time())?)?;
        let others: Vec<RuleChange> =
            self.remedies().filter(|it| !it.rule.is_about_time()).collect();
        let other = self.first(plan, &others)?;
        let is_left = (0..MANY_SEEDS).into_par_iter().any(|seed| self.breaks(&changed, seed));
        Weakness::that_ends(other).filter(|_| is_left)
    }

    /// Looks for a known weakness that explains most failing seeds. A few seeds may trigger the
    /// same violation for a different reason.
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

    /// Looks for a small set of known weaknesses whose fixes remove the violation only in
    /// combination.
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
            // Bisect for the next fix that is still required when all earlier ones are applied.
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

    /// Looks for any other rule change that removes the violation, skipping changes that one of the
    /// affected `versions` already has.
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

    /// Returns true if the violation also occurs when the nodes run `version`.
    fn is_in(&self, plan: &Plan, version: Version) -> bool {
        let mut other = plan.clone();
        other.nodes.iter_mut().for_each(|node| node.config.upgrade(version));
        self.broken.iter().any(|&seed| self.breaks(&other, seed))
    }

    /// Returns the first of `changes` that removes the violation.
    fn first(&self, plan: &Plan, changes: &[RuleChange]) -> Option<RuleChange> {
        find_first(changes, |&change| {
            with_change(plan, change).is_some_and(|changed| self.ends(&changed)).then_some(change)
        })
    }
}

/// Returns true if the violation needs neither an injected defect nor a disabled version rule.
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

    #[test]
    fn limitations_can_be_identified_by_link() {
        for weakness in Weakness::all().iter().filter(|weakness| weakness.ends.is_none()) {
            let stored = format!("limit {}", weakness.link);
            assert_eq!(BreachCause::named(&stored), Some(BreachCause::Known(weakness)));
        }
    }
}
