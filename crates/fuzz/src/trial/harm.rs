//! Ranks test cases by the harm that clients see.

use std::cmp::Reverse;

use serde::{Deserialize, Serialize};

use crate::trial;
use crate::trial::signature::Signature;
use sim_core::Span;
use sim_engine::{Harm, Invariant, Report};
use sim_scenario::ScenarioFile;

/// Returns the harm of running `file` on the model to the end of its script, as `sim run` does.
#[must_use]
pub(crate) fn of_scenario(file: &ScenarioFile) -> Harm {
    let run = trial::load(file).map(|plan| trial::run_case_to_end(&plan));
    run.map(|run| run.report.harm()).unwrap_or_default()
}

/// Returns the harm that belongs to `target` in a run. A promise is about the whole run.
pub(crate) fn of_failure(report: &Report, target: &Signature) -> Harm {
    target.find_in(report).map_or(report.harm(), |violation| report.harm_of(violation))
}

/// The one figure that stands for the harm of a run. A greater value is worse.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum HarmMetric {
    DualMasters(Span),
    Downtime(Span),
    /// The downtime of a run that ends during an outage.
    OngoingOutage(Span),
    LostWrites(u64),
}

impl HarmMetric {
    /// Returns the figure that measures the violated property, or else the worst one.
    pub(crate) fn of(harm: Harm, violation: &Signature) -> Option<HarmMetric> {
        let lost = (harm.lost_writes > 0).then_some(HarmMetric::LostWrites(harm.lost_writes));
        let two_masters =
            (harm.dual_master_time.0 > 0).then_some(HarmMetric::DualMasters(harm.dual_master_time));
        let outage = if harm.is_down { HarmMetric::OngoingOutage } else { HarmMetric::Downtime };
        let down = (harm.downtime.0 > 0).then_some(outage(harm.downtime));

        if violation.violates(Invariant::Availability) && down.is_some() {
            return down;
        }
        if violation.violates(Invariant::SingleOwner) && two_masters.is_some() {
            return two_masters;
        }
        lost.or(down).or(two_masters)
    }
}

/// The harm of one test case.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct CaseHarm {
    pub seed: u64,
    pub harm: Harm,
}

impl CaseHarm {
    /// Returns the worse test case, or the one with the lower seed if they are equally bad.
    pub(crate) fn worse(cases: [Option<CaseHarm>; 2]) -> Option<CaseHarm> {
        cases.into_iter().flatten().max_by_key(|case| (case.harm, Reverse(case.seed)))
    }
}

/// An outcome that is counted in every test case, whether or not it violates an invariant.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum HarmKind {
    /// Acknowledged writes are lost without a violation of durability. Measured in writes.
    AllowedLoss,
    /// Two masters serve the same slot. Measured in microseconds.
    #[serde(rename = "two-masters")]
    DualMasters,
    /// Some slots are not served when the run ends. Measured in microseconds of downtime.
    #[serde(rename = "ended-down")]
    OngoingOutage,
    /// Keys lose their last copy. Measured in keys.
    LostKeys,
    /// Keys end up where clients cannot read them. Measured in keys.
    #[serde(rename = "stranded-keys")]
    UnreachableKeys,
}

impl HarmKind {
    /// Returns the outcomes of a run, each with its size.
    pub(crate) fn of(report: &Report) -> impl Iterator<Item = (HarmKind, u64)> {
        let Harm { lost_writes, downtime, is_down, dual_master_time, .. } = report.harm();
        let is_allowed =
            !report.violations().any(|violation| violation.violates(Invariant::Durability));
        let lost = report.data.lost().len() as u64;
        let stranded = report.data.stranded.len() as u64;
        let outcomes = [
            (lost_writes > 0 && is_allowed).then_some((HarmKind::AllowedLoss, lost_writes)),
            (dual_master_time.0 > 0).then_some((HarmKind::DualMasters, dual_master_time.0)),
            is_down.then_some((HarmKind::OngoingOutage, downtime.0)),
            (lost > 0).then_some((HarmKind::LostKeys, lost)),
            (stranded > 0).then_some((HarmKind::UnreachableKeys, stranded)),
        ];
        outcomes.into_iter().flatten()
    }
}

/// The number of test cases with one kind of harm, and the worst of them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct HarmCount {
    pub cases: u64,
    /// The greatest size, in the unit of the [`HarmKind`].
    pub max: u64,
    /// The lowest seed that reaches `max`.
    #[serde(rename = "seed")]
    pub worst_seed: u64,
}

impl HarmCount {
    pub(crate) fn merge(&mut self, other: HarmCount) {
        let worse =
            std::cmp::max_by_key(*self, other, |count| (count.max, Reverse(count.worst_seed)));
        *self = HarmCount { cases: self.cases + other.cases, ..worse };
    }
}
