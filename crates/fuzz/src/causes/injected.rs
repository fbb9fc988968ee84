//! The bugs that a test case plants on purpose: injected defects and rule overrides.

use std::collections::{BTreeMap, BTreeSet};

use crate::causes::known::release_of;
use crate::trial;
use crate::trial::change::{RuleChange, seeds_starting_with, with_changes, with_seed};
use crate::trial::signature::Signature;
use sim_core::{Defect, Defects};
use sim_scenario::plan::Plan;

/// The number of other seeds with which a failing test case is screened.
const SCREENING_SEEDS: u64 = 3;

/// Selects whether a search may use its knowledge of the planted bugs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Insight {
    KnowsBugs,
    /// The search treats them like bugs that nobody has found yet, and cannot remove them.
    Blind,
}

impl Insight {
    /// Returns the planted bugs that the search knows of, if there are any.
    pub(crate) fn bugs_in(self, plan: &Plan) -> Option<InjectedBugs> {
        match self {
            Insight::KnowsBugs => InjectedBugs::of(plan),
            Insight::Blind => None,
        }
    }
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct InjectedBugs {
    pub(crate) defects: Vec<Defect>,
    /// The changes that revert the overrides. The fixes of known weaknesses are not bugs.
    pub(crate) reverts: Vec<RuleChange>,
}

impl InjectedBugs {
    /// Returns `None` if `plan` has none.
    fn of(plan: &Plan) -> Option<InjectedBugs> {
        let mut defects = Defect::ALL.to_vec();
        defects.retain(|&defect| plan.nodes.iter().any(|node| node.config.defects.has(defect)));

        let mut versions: Vec<_> = plan.nodes.iter().map(|node| node.config.version).collect();
        versions.dedup();
        versions.retain(|version| version.overrides().next().is_some());
        let mut reverts = Vec::new();
        for version in versions {
            let fixes = RuleChange::fixes(release_of(version));
            for (rule, enabled) in version.overrides() {
                let revert = RuleChange { rule, enabled: !enabled };
                if !fixes.contains(&RuleChange { rule, enabled }) && !reverts.contains(&revert) {
                    reverts.push(revert);
                }
            }
        }

        let bugs = InjectedBugs { defects, reverts };
        (bugs != InjectedBugs::default()).then_some(bugs)
    }

    /// Returns each bug on its own and, if there are several, all of them together.
    pub(super) fn subsets(self) -> Vec<InjectedBugs> {
        let mut subsets = Vec::new();
        for &defect in &self.defects {
            subsets.push(InjectedBugs { defects: vec![defect], reverts: Vec::new() });
        }
        for &revert in &self.reverts {
            subsets.push(InjectedBugs { defects: Vec::new(), reverts: vec![revert] });
        }
        if subsets.len() > 1 {
            subsets.push(self);
        }
        subsets
    }

    pub(crate) fn removed_from(&self, plan: &Plan) -> Plan {
        let mut plan = with_changes(plan, self.reverts.iter().copied());
        for node in &mut plan.nodes {
            let is_kept = |defect: &Defect| {
                node.config.defects.has(*defect) && !self.defects.contains(defect)
            };
            let kept: Defects = Defect::ALL.iter().copied().filter(is_kept).collect();
            node.config.defects = kept;
        }
        plan
    }
}

/// Returns the violations of a run that seem to need its planted bugs, if it has any. This takes only
/// a few runs, and merely decides which test cases are shrunk.
pub(crate) fn likely_injected_violations<'a>(
    plan: &Plan,
    broken: &'a BTreeSet<Signature>,
    insight: Insight,
) -> Vec<&'a Signature> {
    let Some(bugs) = insight.bugs_in(plan) else { return Vec::new() };
    let own = plan.header.seed.0;

    // A violation may occur once without the bugs, for another reason.
    let mut likely = Vec::from_iter(broken);
    let mut control_failures: BTreeMap<Signature, usize> = BTreeMap::new();
    for seed in seeds_starting_with(own, SCREENING_SEEDS) {
        if likely.is_empty() {
            break;
        }
        for signature in
            trial::triggered_violations(&with_seed(bugs.removed_from(plan), seed), &likely)
        {
            *control_failures.entry(signature).or_default() += 1;
        }
        likely.retain(|signature| control_failures.get(signature).is_none_or(|&count| count < 2));
    }

    // It must then need them with another seed.
    likely.retain(|signature| {
        let mut others = seeds_starting_with(own, SCREENING_SEEDS).skip(1);
        let recurs = |seed| {
            trial::violates(&with_seed(plan.clone(), seed), signature)
                && !trial::violates(&with_seed(bugs.removed_from(plan), seed), signature)
        };
        !control_failures.contains_key(signature) || others.any(recurs)
    });
    likely
}
