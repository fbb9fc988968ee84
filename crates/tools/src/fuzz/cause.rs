//! Root cause analysis: finds the version rule that would have prevented a violation.
//!
//! The test case is rerun with one rule changed. If the violation disappears for every seed that
//! triggered it, that rule is the cause. However, any rule change also perturbs the timing of a run
//! and can hide a rare race by chance, so several failing seeds are needed to reach a conclusion.

use std::fmt;

pub use crate::fuzz::change::RuleChange;
use crate::fuzz::change::{
    custom_override_reverts, known_fix_reverts, override_reverts, with_change, with_changes,
    without_defect,
};
use crate::fuzz::divergence::last_that_prevents;
use crate::fuzz::evidence::{Reseed, SAMPLE_SIZE, SeedSample};
use crate::fuzz::find_first::find_first;
use crate::fuzz::known::Weakness;
use crate::fuzz::signature::Signature;
use crate::fuzz::triage::bisect_fixes;
use crate::fuzz::trial;
use rayon::prelude::*;
use sim_scenario::file::ScenarioFile;
use sim_scenario::plan::Plan;
use sim_store::rules::{Defect, Defects, Rule, Version};

/// The maximum number of seeds to try when collecting failing runs.
const SEEDS: u64 = 256;
/// The seed and event budgets for analysing a rare violation once the cheaper methods have failed.
/// Simulating this many events takes a few seconds.
const SEEDS_FOR_RARE: u64 = 4_096;
const EVENTS_FOR_RARE: u64 = 10_000_000;
/// The number of failing runs needed to determine the cause statistically. A rule change counts as
/// the main cause if it fixes at least seven eighths of these runs.
const MANY_VIOLATIONS: usize = 16;
/// The maximum number of seeds to try when collecting `MANY_VIOLATIONS` failing runs.
const MANY_SEEDS: u64 = 1_024;

/// The root cause of a violation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ViolationCause {
    /// An injected defect.
    Defect(Defect),
    /// A rule override in the scenario. The value is the change that reverts it.
    Altered(RuleChange),
    /// A side effect of enabling all known fixes. The value is the change that reverts the
    /// offending fix, or `None` if several must be reverted.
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
pub struct ViolationOrigin {
    pub cause: ViolationCause,
    /// The affected versions. Empty if the violation is too rare to reproduce with other seeds.
    pub versions: Vec<&'static str>,
}

impl ViolationOrigin {
    /// Determines why `file` triggers `target`, and which versions are affected.
    #[must_use]
    pub fn of(file: &ScenarioFile, target: &Signature) -> ViolationOrigin {
        let unknown = |cause| ViolationOrigin { cause, versions: Vec::new() };
        let Ok(plan) = trial::load(file) else { return unknown(ViolationCause::Unknown) };
        let mut evidence =
            SeedSample::gather(&plan, target, Reseed::Throughout, SEEDS, SAMPLE_SIZE);
        if !evidence.is_sufficient() {
            let cause = ViolationCause::of_rare_violation(&plan, target)
                .or_else(|| ViolationCause::limitation(&plan, target, Weakness::limitation_for));
            if let Some(cause) = cause {
                return unknown(cause);
            }
            let seeds = (EVENTS_FOR_RARE / trial::event_count(&plan).max(1)).min(SEEDS_FOR_RARE);
            evidence = SeedSample::gather(&plan, target, Reseed::Throughout, seeds, SAMPLE_SIZE);
        }
        if !evidence.is_sufficient() {
            return unknown(ViolationCause::Unknown);
        }
        let is_affected = |(_, version): &&(&str, Version)| evidence.affects(&plan, *version);
        let affected = Version::ALL.par_iter().filter(is_affected);
        let versions: Vec<&str> = affected.map(|(name, _)| *name).collect();
        ViolationOrigin { cause: evidence.cause(&plan, &versions), versions }
    }
}

impl ViolationCause {
    /// Uses `find` to look up the protocol limitation that explains `target`. Returns `None` if the
    /// violation depends on an injected defect or a disabled rule.
    fn limitation(
        plan: &Plan,
        target: &Signature,
        find: fn(&Signature) -> Option<&'static Weakness>,
    ) -> Option<ViolationCause> {
        find(target).filter(|_| occurs_with_all_rules(plan, target)).map(ViolationCause::Known)
    }

    /// Attributes a rare violation to a rule override or a known weakness. This works by reseeding
    /// the run at the point where a rule first takes effect.
    fn of_rare_violation(plan: &Plan, target: &Signature) -> Option<ViolationCause> {
        if let Some(reverts) = known_fix_reverts(plan) {
            return last_that_prevents(plan, target, &reverts)
                .map(|it| ViolationCause::SideEffect(Some(it)));
        }
        let reverts: Vec<RuleChange> = override_reverts(plan).collect();
        if let Some(change) = last_that_prevents(plan, target, &reverts) {
            return Some(ViolationCause::Altered(change));
        }
        let changes: Vec<RuleChange> = Weakness::fixes_for(target).collect();
        let change = last_that_prevents(plan, target, &changes);
        let change = change.filter(|_| occurs_with_all_rules(plan, target))?;
        Weakness::fixed_by(change).map(ViolationCause::Known)
    }

    /// Parses the output of [`fmt::Display`].
    #[must_use]
    pub fn named(text: &str) -> Option<ViolationCause> {
        if text == "unknown" {
            return Some(ViolationCause::Unknown);
        }
        let (what, name) = text.split_once(' ')?;
        Some(match what {
            "defect" => ViolationCause::Defect(Defect::named(name)?),
            "altered" => ViolationCause::Altered(RuleChange::named(name)?),
            "side-effect" if name == "several" => ViolationCause::SideEffect(None),
            "side-effect" => ViolationCause::SideEffect(Some(RuleChange::named(name)?)),
            "known" => ViolationCause::Known(Weakness::fixed_by(RuleChange::named(name)?)?),
            "several" => {
                let weakness = |name| Weakness::fixed_by(RuleChange::named(name)?);
                ViolationCause::Several(name.split(' ').map(weakness).collect::<Option<_>>()?)
            }
            "limit" => {
                // Campaigns saved in format version 1 store the weakness's link instead of its ID.
                let is_it =
                    |it: &&Weakness| it.ends.is_none() && (it.id == name || it.link == name);
                ViolationCause::Known(Weakness::all().iter().find(is_it)?)
            }
            "rule" => ViolationCause::Rule(RuleChange::named(name)?),
            _ => return None,
        })
    }

    /// Returns the single rule change that removes the violation, if there is one.
    #[must_use]
    pub fn fix(&self) -> Option<RuleChange> {
        match self {
            ViolationCause::Altered(change) | ViolationCause::Rule(change) => Some(*change),
            ViolationCause::SideEffect(change) => *change,
            ViolationCause::Known(weakness) => weakness.ends,
            ViolationCause::Several(_) | ViolationCause::Defect(_) | ViolationCause::Unknown => {
                None
            }
        }
    }
}

/// Formats the cause as it is stored in `campaign.json`.
impl fmt::Display for ViolationCause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ViolationCause::Defect(defect) => write!(f, "defect {}", defect.name()),
            ViolationCause::Altered(change) => write!(f, "altered {change}"),
            ViolationCause::SideEffect(Some(change)) => write!(f, "side-effect {change}"),
            ViolationCause::SideEffect(None) => write!(f, "side-effect several"),
            ViolationCause::Known(weakness) => match weakness.ends {
                Some(change) => write!(f, "known {change}"),
                None => write!(f, "limit {}", weakness.id),
            },
            ViolationCause::Several(weaknesses) => {
                let ends = weaknesses.iter().filter_map(|weakness| weakness.ends);
                write!(f, "several")?;
                ends.into_iter().try_for_each(|change| write!(f, " {change}"))
            }
            ViolationCause::Rule(change) => write!(f, "rule {change}"),
            ViolationCause::Unknown => write!(f, "unknown"),
        }
    }
}

/// The confidence that a rule change other than a known fix explains a violation.
#[derive(Clone, Copy, PartialEq, Eq)]
enum EvidenceStrength {
    Strong,
    /// The change may only be hiding the violation, so a known limitation takes precedence. A
    /// timing rule can make a race less likely, and an unrelated fix can perturb the run.
    Weak,
}

impl EvidenceStrength {
    fn of(change: RuleChange) -> EvidenceStrength {
        match change.rule.affects_only_timing() || Weakness::fixed_by(change).is_some() {
            true => EvidenceStrength::Weak,
            false => EvidenceStrength::Strong,
        }
    }
}

impl SeedSample<'_> {
    /// Tries each kind of explanation in order of reliability. `versions` lists the affected
    /// versions.
    fn cause(&self, plan: &Plan, versions: &[&str]) -> ViolationCause {
        self.defect(plan)
            .map(ViolationCause::Defect)
            .or_else(|| {
                self.first(plan, &custom_override_reverts(plan)).map(ViolationCause::Altered)
            })
            .or_else(|| self.side_effect(plan))
            .or_else(|| self.special(plan).map(ViolationCause::Known))
            .or_else(|| {
                let weakness =
                    self.fixed_upstream(plan, versions).or_else(|| self.known(plan, versions))?;
                Some(ViolationCause::Known(self.better_than(plan, weakness).unwrap_or(weakness)))
            })
            .or_else(|| self.mostly_known(plan).map(ViolationCause::Known))
            .or_else(|| self.several_known(plan).map(ViolationCause::Several))
            .or_else(|| {
                ViolationCause::limitation(plan, self.target, Weakness::certain_limitation_for)
            })
            .or_else(|| {
                self.other(plan, EvidenceStrength::Strong, versions).map(ViolationCause::Rule)
            })
            .or_else(|| ViolationCause::limitation(plan, self.target, Weakness::limitation_for))
            .or_else(|| {
                self.other(plan, EvidenceStrength::Weak, versions).map(ViolationCause::Rule)
            })
            .unwrap_or(ViolationCause::Unknown)
    }

    /// Returns the fixes for the known weaknesses that can cause the target violation.
    fn fixes(&self) -> impl Iterator<Item = RuleChange> {
        Weakness::fixes_for(self.target)
    }

    /// Returns the injected defect that causes the violation.
    fn defect(&self, plan: &Plan) -> Option<Defect> {
        let is_followed =
            |defect: &Defect| plan.nodes.iter().any(|node| node.config.defects.has(*defect));
        let followed: Vec<Defect> = Defect::ALL.iter().copied().filter(is_followed).collect();
        match followed[..] {
            [only] => Some(only),
            _ => {
                followed.into_iter().find(|defect| self.is_fixed_in(&without_defect(plan, *defect)))
            }
        }
    }

    /// Checks whether the violation is a side effect of enabling all known fixes. If it also occurs
    /// without them for a known reason, returns that cause instead.
    fn side_effect(&self, plan: &Plan) -> Option<ViolationCause> {
        let reverts = known_fix_reverts(plan)?;
        if let Some(change) = self.first(plan, &reverts) {
            return Some(ViolationCause::SideEffect(Some(change)));
        }
        let baseline = with_changes(plan, reverts.into_iter());
        let runs =
            SeedSample::gather(&baseline, self.target, Reseed::Throughout, SEEDS, SAMPLE_SIZE);
        if !runs.is_sufficient() {
            return Some(ViolationCause::SideEffect(None));
        }
        let cause = runs.cause(&baseline, &[]);
        matches!(cause, ViolationCause::Known(_) | ViolationCause::Several(_)).then_some(cause)
    }

    /// Looks for a known weakness that is triggered by a rare event. These take priority.
    fn special(&self, plan: &Plan) -> Option<&'static Weakness> {
        let changes: Vec<RuleChange> = Weakness::special_fixes_for(self.target).collect();
        self.first(plan, &changes).and_then(Weakness::fixed_by)
    }

    /// Looks for a known weakness that is fixed in exactly the unaffected versions. Other fixes may
    /// also work, but they would not explain why the versions differ.
    fn fixed_upstream(&self, plan: &Plan, versions: &[&str]) -> Option<&'static Weakness> {
        let changes: Vec<RuleChange> =
            self.fixes().filter(|it| it.is_in_all_but(versions)).collect();
        self.first(plan, &changes).and_then(Weakness::fixed_by)
    }

    /// Looks for a known weakness whose fix is enough to remove the violation. Fixes that are
    /// already present in an affected version are tried last, because they probably only change the
    /// timing.
    fn known(&self, plan: &Plan, versions: &[&str]) -> Option<&'static Weakness> {
        let mut changes: Vec<RuleChange> = self.fixes().collect();
        changes.sort_by_key(|change| change.versions().iter().any(|it| versions.contains(it)));
        let with = |count: usize| with_changes(plan, changes[..count].iter().copied());
        // Bisect on one failing seed to find the most likely fix, then try it first.
        let likely =
            bisect_fixes(changes.len(), |count| !self.violates(&with(count), self.failing[0]));
        likely
            .and_then(|at| self.first(plan, &changes[at..=at]))
            .or_else(|| self.first(plan, &changes))
            .and_then(Weakness::fixed_by)
    }

    /// Looks for a better explanation than `weakness`, in case its fix only changes the timing and
    /// makes the violation rarer.
    fn better_than(&self, plan: &Plan, weakness: &Weakness) -> Option<&'static Weakness> {
        let changed = with_change(plan, weakness.ends.filter(|it| it.rule.affects_only_timing())?)?;
        let others: Vec<RuleChange> =
            self.fixes().filter(|it| !it.rule.affects_only_timing()).collect();
        let other = self.first(plan, &others)?;
        let still_fails = (0..MANY_SEEDS).into_par_iter().any(|seed| self.violates(&changed, seed));
        Weakness::fixed_by(other).filter(|_| still_fails)
    }

    /// Looks for a known weakness that explains most failing seeds. A few seeds may trigger the
    /// same violation for a different reason.
    fn mostly_known(&self, plan: &Plan) -> Option<&'static Weakness> {
        let more =
            SeedSample::gather(plan, self.target, Reseed::Throughout, MANY_SEEDS, MANY_VIOLATIONS);
        if more.failing.len() < MANY_VIOLATIONS {
            return None;
        }
        let own = plan.header.seed.0;
        let changes: Vec<RuleChange> = self.fixes().collect();
        let change = find_first(&changes, |&change| {
            let changed = with_change(plan, change)?;
            let seeds = more.failing.iter().chain(&more.passing);
            let mut left = seeds.filter(|&&seed| more.violates(&changed, seed));
            let is_mostly_fixed =
                left.by_ref().take(MANY_VIOLATIONS / 8 + 1).count() <= MANY_VIOLATIONS / 8;
            (is_mostly_fixed && !more.violates(&changed, own)).then_some(change)
        })?;
        Weakness::fixed_by(change)
    }

    /// Looks for a small set of known weaknesses that must all be fixed to remove the violation.
    fn several_known(&self, plan: &Plan) -> Option<Vec<&'static Weakness>> {
        const FEW: usize = 4;
        let changes: Vec<RuleChange> = self.fixes().collect();
        let mut needed: Vec<RuleChange> = Vec::new();
        let with = |needed: &[RuleChange], count: usize| {
            with_changes(plan, needed.iter().chain(&changes[..count]).copied())
        };
        if !self.is_fixed_in(&with(&[], changes.len())) {
            return None;
        }
        while needed.len() < FEW {
            // Bisect to find the next required fix, with the ones found so far applied.
            let is_fixed = |count| {
                let changed = with(&needed, count);
                !self.failing.iter().any(|&seed| self.violates(&changed, seed))
            };
            needed.push(changes[bisect_fixes(changes.len(), is_fixed)?]);
            if self.is_fixed_in(&with(&needed, 0)) {
                return needed.into_iter().map(Weakness::fixed_by).collect();
            }
        }
        None
    }

    /// Looks for any other rule change that removes the violation. Skips changes that one of the
    /// affected `versions` already includes.
    fn other(
        &self,
        plan: &Plan,
        strength: EvidenceStrength,
        versions: &[&str],
    ) -> Option<RuleChange> {
        let has = |rule: Rule| plan.nodes.iter().any(|node| node.config.version.has(rule));
        let all = Rule::ALL.iter().map(|&rule| RuleChange { rule, has: !has(rule) });
        let others = all.filter(|change| {
            self.fixes().all(|remedy| remedy != *change)
                && EvidenceStrength::of(*change) == strength
                && !(change.has && change.rule.affects_only_timing())
                && !change.versions().iter().any(|it| versions.contains(it))
        });
        let mut others: Vec<RuleChange> = others.collect();
        others.sort_by_key(|change| !change.is_in_all_but(versions));
        self.first(plan, &others)
    }

    /// Returns true if the violation also occurs when the nodes run `version`.
    fn affects(&self, plan: &Plan, version: Version) -> bool {
        let mut other = plan.clone();
        other.nodes.iter_mut().for_each(|node| node.config.upgrade(version));
        self.failing.iter().any(|&seed| self.violates(&other, seed))
    }

    /// Returns the first of `changes` that removes the violation.
    fn first(&self, plan: &Plan, changes: &[RuleChange]) -> Option<RuleChange> {
        find_first(changes, |&change| {
            with_change(plan, change)
                .is_some_and(|changed| self.is_fixed_in(&changed))
                .then_some(change)
        })
    }
}

/// Returns true if the violation does not depend on an injected defect or a disabled version rule.
fn occurs_with_all_rules(plan: &Plan, target: &Signature) -> bool {
    let missing: Vec<RuleChange> = override_reverts(plan).filter(|change| change.has).collect();
    let is_broken = |plan| !trial::triggered(&plan, &[target]).is_empty();
    plan.nodes.iter().all(|node| node.config.defects == Defects::default())
        && (missing.is_empty() || is_broken(with_changes(plan, missing.into_iter())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn causes_round_trip_through_strings() {
        let change = RuleChange::named("+votes-are-not-spaced").unwrap();
        let others = [
            ViolationCause::Altered(change),
            ViolationCause::SideEffect(Some(change)),
            ViolationCause::SideEffect(None),
            ViolationCause::Several(Weakness::all()[..2].iter().collect()),
            ViolationCause::Rule(change),
            ViolationCause::Unknown,
        ];
        for cause in Weakness::all().iter().map(ViolationCause::Known).chain(others) {
            assert_eq!(ViolationCause::named(&cause.to_string()), Some(cause));
        }
    }

    #[test]
    fn limitations_can_be_identified_by_link() {
        for weakness in Weakness::all().iter().filter(|weakness| weakness.ends.is_none()) {
            let stored = format!("limit {}", weakness.link);
            assert_eq!(ViolationCause::named(&stored), Some(ViolationCause::Known(weakness)));
        }
    }
}
