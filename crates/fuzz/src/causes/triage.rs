//! Triage: groups failing test cases by their likely cause, so that few of them need shrinking.
//!
//! Test cases with the same signature can have different causes. They are therefore also grouped
//! by the known triggers that occurred in them. A new bug then shows as a group without triggers,
//! however common the known weaknesses with its signature are.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::causes::hits::Hits;
use crate::causes::known::Weakness;
use crate::faults::kind::Kinds;
use crate::trial;
use crate::trial::change::{RuleChange, with_change};
use crate::trial::harm;
use crate::trial::signature::{Signature, property};
use crate::trigger::{EventLog, Triggers};
use sim_engine::invariants::{Harm, Invariant, Report};
use sim_scenario::plan::Plan;
use sim_store::rng::Seed;

/// A coarse measure of the harm that a violation stands for. Shrinking never lowers it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum HarmClass {
    #[default]
    Minor,
    /// Availability is violated, and slots are still down at the end of the run.
    StaysDown,
    /// Durability is violated, and at least five keys lose writes. The value rises at 30 keys,
    /// which is about one shard of a generated test case, then at 300, and so on.
    LosesKeys(u32),
}

impl HarmClass {
    /// Classifies the part of `harm` that a violation of `property` can account for.
    pub(crate) fn of(harm: Harm, property: Option<Invariant>) -> HarmClass {
        match property {
            Some(Invariant::Durability) if harm.lost_keys >= 5 => {
                HarmClass::LosesKeys((harm.lost_keys / 3).ilog10())
            }
            Some(Invariant::Availability) if harm.is_down => HarmClass::StaysDown,
            _ => HarmClass::Minor,
        }
    }
}

/// The features by which failures with the same signature are told apart.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct FailureClass {
    /// The triggers of the known weaknesses that may have caused the failure.
    pub(crate) triggers: Triggers,
    pub(crate) harm: HarmClass,
}

impl FailureClass {
    /// Classifies the first violation of `signature` in a run. A promise is judged on the whole run.
    pub(crate) fn of_run(
        plan: &Plan,
        signature: &Signature,
        report: &Report,
        log: &EventLog,
    ) -> FailureClass {
        let violation = signature.find_in(report);
        let property = property(plan, signature);

        // Look for triggers in the shards of the nodes that the violation names. If those nodes
        // merely observe the problem, it may be in any shard, which an empty list stands for.
        let names_observers = property == Some(Invariant::Convergence)
            || signature.invariant == Invariant::ClustersComeBack;
        let nodes = match violation {
            Some(violation) if !names_observers => &violation.nodes[..],
            _ => &[],
        };
        let until = violation.map(|violation| violation.at);
        let mut triggers = log.triggers(plan.nodes.len(), until, nodes);

        // Keep only the triggers of weaknesses that can cause this violation.
        let suspects = Weakness::suspects(plan, signature, &triggers);
        triggers
            .retain(|trigger| suspects.iter().any(|suspect| suspect.triggers.contains(trigger)));

        let harm = HarmClass::of(harm::of_failure(report, signature), property);
        FailureClass { triggers, harm }
    }

    /// Returns true if a failure of the class `candidate` may replace one of this class during
    /// shrinking. It must be as harmful, and must not bring in another known weakness with the same
    /// signature.
    pub(crate) fn admits(&self, candidate: &FailureClass) -> bool {
        candidate.harm >= self.harm && candidate.triggers.is_subset(&self.triggers)
    }
}

/// Returns the fix of the first suspect that ends the violation with the test case's own seed.
pub(crate) fn likely_fix(
    plan: &Plan,
    target: &Signature,
    suspects: &[&Weakness],
) -> Option<RuleChange> {
    suspects
        .iter()
        .filter_map(|weakness| weakness.ends)
        .find(|&fix| with_change(plan, fix).is_some_and(|fixed| !trial::violates(&fixed, target)))
}

/// The failing test cases of a campaign, grouped by signature and class.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "Vec<FailureGroup>", into = "Vec<FailureGroup>")]
pub struct FailureIndex(pub(crate) BTreeMap<(Signature, FailureClass), Hits>);

type FailureGroup = ((Signature, FailureClass), Hits);

impl FailureIndex {
    pub(crate) fn add(
        &mut self,
        signature: Signature,
        class: FailureClass,
        kinds: Kinds,
        seed: Seed,
    ) {
        self.0.entry((signature, class)).or_default().count_plan(kinds, seed);
    }

    pub(crate) fn merge(&mut self, other: &FailureIndex) {
        for (group, hits) in &other.0 {
            self.0.entry(group.clone()).or_default().merge(hits);
        }
    }
}

impl From<Vec<FailureGroup>> for FailureIndex {
    fn from(groups: Vec<FailureGroup>) -> FailureIndex {
        FailureIndex(groups.into_iter().collect())
    }
}

impl From<FailureIndex> for Vec<FailureGroup> {
    fn from(index: FailureIndex) -> Vec<FailureGroup> {
        index.0.into_iter().collect()
    }
}
