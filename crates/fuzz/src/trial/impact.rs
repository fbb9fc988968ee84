//! Measures what a fault schedule does to clients, from the records that `sim timeline` uses.

use serde::{Deserialize, Serialize};

use crate::trial::{self, LoggedTrial, promise};
use sim_analysis::trial::RunEnd;
use sim_core::{Span, Time};
use sim_engine::LONG_STALL;
use sim_scenario::plan::Plan;

/// The size of an outage from which the cluster cannot recover by itself.
pub(crate) const ENDLESS: u64 = u64::MAX;
/// The resolution of an outage's size, which keeps the histogram of a long campaign small.
const RESOLUTION_MS: u64 = 100;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ImpactKind {
    /// The size is the number of acknowledged writes that the workloads have lost.
    LostWrites,
    /// The size is the length of the longest outage, in milliseconds.
    Outage,
    /// Some slots are down more than a node timeout after all faults have ended. The size is the time
    /// from that end to the end of the last outage, in milliseconds.
    LingeringOutage,
}

impl ImpactKind {
    pub(crate) const ALL: [ImpactKind; 3] =
        [ImpactKind::LostWrites, ImpactKind::Outage, ImpactKind::LingeringOutage];

    pub(crate) fn name(self) -> &'static str {
        match self {
            ImpactKind::LostWrites => "lost-writes",
            ImpactKind::Outage => "outage",
            ImpactKind::LingeringOutage => "lingering-outage",
        }
    }

    /// Runs `plan` without its `expect` steps, and measures this kind of impact if it occurs.
    pub(crate) fn size_in(self, plan: &Plan, setup_end: Time) -> Option<u64> {
        let plan = &promise::without_checks(plan);
        if self == ImpactKind::LostWrites {
            return lost_writes(&trial::run_case_with_log(plan));
        }
        self.size_in_run(plan, &trial::run_case_with_service(plan), setup_end)
    }

    pub(crate) fn size_in_run(
        self,
        plan: &Plan,
        run: &LoggedTrial,
        setup_end: Time,
    ) -> Option<u64> {
        let impacts = measure(plan, run, setup_end);
        impacts.into_iter().find(|&(kind, _)| kind == self).map(|(_, size)| size)
    }
}

/// Returns each kind of harm in a run of `plan` that has recorded the service, with its size.
/// The caller passes `setup_end`, because a run without delayed faults does not record it.
pub(crate) fn measure(plan: &Plan, trial: &LoggedTrial, setup_end: Time) -> Vec<(ImpactKind, u64)> {
    let mut impacts = Vec::new();
    if let Some(lost) = lost_writes(trial) {
        impacts.push((ImpactKind::LostWrites, lost));
    }

    // The setup steps may have had outages of their own.
    let timeout = plan.longest_node_timeout();
    let downtime = &trial.majority_downtime;
    let mut outages = downtime.intervals();
    outages.retain(|&(from, to)| to > setup_end && to.since(from) >= LONG_STALL);
    let Some(&(_, last_end)) = outages.last() else { return impacts };

    let size = |length: Span| {
        if trial.recovery.end == RunEnd::Stuck {
            return ENDLESS;
        }
        length.as_millis() / RESOLUTION_MS * RESOLUTION_MS
    };
    let longest = outages.iter().map(|&(from, to)| to.since(from)).max().unwrap_or_default();
    impacts.push((ImpactKind::Outage, size(longest)));

    // A filter for messages expires without a record.
    let ends = plan
        .steps
        .iter()
        .filter_map(|planned| Some(setup_end + planned.after? + planned.duration?));
    let faults_end = ends.fold(trial.last_fault_at.max(setup_end), Time::max);
    let is_lingering = downtime.is_ongoing() || last_end > faults_end + timeout;
    if is_lingering && !trial.has_lasting_fault {
        impacts.push((ImpactKind::LingeringOutage, size(last_end.since(faults_end))));
    }
    impacts
}

fn lost_writes(trial: &LoggedTrial) -> Option<u64> {
    Some(trial.result.report.harm().lost_writes).filter(|&lost| lost > 0)
}
