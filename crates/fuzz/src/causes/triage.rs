//! Triage: groups failing test cases by the known triggers that occur in them.
//!
//! Test cases with the same signature can have different causes. The groups only serve to choose a
//! varied sample for shrinking.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::causes::failing_cases::FailingCases;
use crate::causes::known::KnownIssue;
use crate::faults::kind::FaultKindSet;
use crate::trial::signature::{Signature, property_in_run};
use crate::trigger::{EventLog, Triggers};
use sim_core::Seed;
use sim_engine::{Invariant, Report};
use sim_scenario::plan::Plan;

/// The features by which failures with the same signature are told apart.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct FailureClass {
    /// The triggers of the known weaknesses that may have caused the failure.
    pub(crate) triggers: Triggers,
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
        let property = property_in_run(plan, signature, report);

        // Look for triggers in the shards of the nodes that the violation names. If those nodes
        // merely observe the problem, it may be in any shard, which an empty list stands for.
        let names_observers = property == Some(Invariant::Convergence)
            || signature.invariant == Invariant::ClusterStateRecovers;
        let nodes = match violation {
            Some(violation) if !names_observers => &violation.nodes[..],
            _ => &[],
        };
        let until = violation.map(|violation| violation.at);
        let mut triggers = log.triggers(plan.nodes.len(), until, nodes);

        // Keep only the triggers of weaknesses that can cause this violation.
        let suspects = KnownIssue::suspects(plan, signature, property, &triggers);
        triggers
            .retain(|trigger| suspects.iter().any(|suspect| suspect.triggers.contains(trigger)));

        FailureClass { triggers }
    }
}

/// The failing test cases of a campaign, grouped by signature and class.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "Vec<FailureGroup>", into = "Vec<FailureGroup>")]
pub struct FailureIndex(pub(crate) BTreeMap<(Signature, FailureClass), FailingCases>);

type FailureGroup = ((Signature, FailureClass), FailingCases);

impl FailureIndex {
    pub(crate) fn add(
        &mut self,
        signature: Signature,
        class: FailureClass,
        kinds: FaultKindSet,
        seed: Seed,
    ) {
        self.0.entry((signature, class)).or_default().record_case(kinds, seed);
    }

    pub(crate) fn merge(&mut self, other: &FailureIndex) {
        for (group, cases) in &other.0 {
            self.0.entry(group.clone()).or_default().merge(cases);
        }
    }
}

impl From<Vec<FailureGroup>> for FailureIndex {
    fn from(groups: Vec<FailureGroup>) -> FailureIndex {
        // Older campaigns also divided the groups by their harm.
        let mut index = FailureIndex::default();
        for (group, cases) in groups {
            index.0.entry(group).or_default().merge(&cases);
        }
        index
    }
}

impl From<FailureIndex> for Vec<FailureGroup> {
    fn from(index: FailureIndex) -> Vec<FailureGroup> {
        index.0.into_iter().collect()
    }
}
