//! Measures what a fault schedule does to clients, from the records that `sim timeline` uses.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::trial::{self, LoggedTrial, promise};
use sim_analysis::trial::RunEnd;
use sim_core::{Span, Time};
use sim_engine::LONG_STALL;
use sim_scenario::plan::Plan;

/// The size of an outage from which the cluster cannot recover by itself.
pub(crate) const ENDLESS: u64 = u64::MAX;
/// The resolution of an outage's size, which is that of a timeline.
const RESOLUTION_MS: u64 = 10;

const ENDLESS_PREFIX: &str = "endless: ";
/// The reason of an outage that never ends although a master serves the slots.
pub(crate) const WAIT_REASON: &str = "too few replicas for WAIT";

/// A kind of harm to clients. The variants are in the order in which their examples are shown.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub enum ImpactKind {
    /// An outage never ends, in the phase that has this name. It also counts as an [`ImpactKind::Outage`].
    Endless(String),
    /// A master keeps dropping a replica that is syncing. The size is the number of such replicas.
    ResyncLoop,
    /// A liveness or startup probe keeps stopping a server. The size is the number of such pods.
    RestartLoop,
    /// The size is the number of acknowledged writes that the workloads have lost.
    LostWrites,
    /// The size is the length of the longest outage, in milliseconds.
    Outage,
    /// Some slots are down more than a node timeout after all faults have ended. The size is the time
    /// from that end to the end of the last outage, in milliseconds.
    LingeringOutage,
}

impl ImpactKind {
    /// The kinds that have no parameter.
    pub(crate) const FIXED: [ImpactKind; 5] = [
        ImpactKind::ResyncLoop,
        ImpactKind::RestartLoop,
        ImpactKind::LostWrites,
        ImpactKind::Outage,
        ImpactKind::LingeringOutage,
    ];

    pub(crate) fn is_loop(&self) -> bool {
        matches!(self, ImpactKind::ResyncLoop | ImpactKind::RestartLoop)
    }

    pub(crate) fn name(&self) -> &'static str {
        match self {
            ImpactKind::Endless(_) => "endless",
            ImpactKind::ResyncLoop => "resync-loop",
            ImpactKind::RestartLoop => "restart-loop",
            ImpactKind::LostWrites => "lost-writes",
            ImpactKind::Outage => "outage",
            ImpactKind::LingeringOutage => "lingering-outage",
        }
    }
}

impl From<ImpactKind> for String {
    fn from(kind: ImpactKind) -> String {
        match kind {
            ImpactKind::Endless(reason) => format!("{ENDLESS_PREFIX}{reason}"),
            _ => kind.name().to_owned(),
        }
    }
}

impl TryFrom<String> for ImpactKind {
    type Error = String;

    fn try_from(text: String) -> Result<ImpactKind, String> {
        if let Some(reason) = text.strip_prefix(ENDLESS_PREFIX) {
            return Ok(ImpactKind::Endless(reason.to_owned()));
        }
        let known = ImpactKind::FIXED.into_iter().find(|kind| kind.name() == text);
        known.ok_or_else(|| format!("unknown kind of harm `{text}`"))
    }
}

/// The size of each kind of harm in one run.
pub(crate) type Impacts = BTreeMap<ImpactKind, u64>;

/// Runs `plan` without its `expect` steps, and measures the harm.
pub(crate) fn run_and_measure(plan: &Plan, setup_end: Time) -> Impacts {
    let plan = &promise::without_checks(plan);
    measure(plan, &trial::run_case_with_service(plan), setup_end)
}

/// Measures the harm in a run of `plan` that has recorded the service. The caller passes `setup_end`,
/// because a run without delayed faults does not record it.
pub(crate) fn measure(plan: &Plan, trial: &LoggedTrial, setup_end: Time) -> Impacts {
    let mut impacts = Impacts::from([
        (ImpactKind::LostWrites, trial.result.report.harm().lost_writes),
        (ImpactKind::ResyncLoop, trial.recovery.resync_loops.len() as u64),
        (ImpactKind::RestartLoop, trial.recovery.restart_loops.len() as u64),
    ]);
    impacts.retain(|_, size| *size > 0);

    // The setup steps may have had outages of their own.
    let timeout = plan.longest_node_timeout();
    let downtime = &trial.majority_downtime;
    let mut outages = downtime.intervals();
    outages.retain(|&(from, to)| to > setup_end && to.since(from) >= LONG_STALL);

    let is_stuck = !outages.is_empty() && trial.recovery.end == RunEnd::Stuck;
    let wait_harm = trial.wait_harm.as_ref();
    let endless_reason = match trial.recovery.reasons.first() {
        Some(reason) if is_stuck => Some(reason.kind.name()),
        _ => wait_harm.filter(|harm| harm.endless_reason.is_some()).map(|_| WAIT_REASON),
    };
    if let Some(reason) = endless_reason {
        impacts.insert(ImpactKind::Endless(reason.to_owned()), ENDLESS);
    }

    let size = |length: Span, is_endless| {
        if is_endless { ENDLESS } else { length.as_millis() / RESOLUTION_MS * RESOLUTION_MS }
    };
    let lengths = outages.iter().map(|&(from, to)| to.since(from));
    if let Some(longest) = lengths.chain(wait_harm.map(|harm| harm.length)).max() {
        impacts.insert(ImpactKind::Outage, size(longest, is_stuck || endless_reason.is_some()));
    }
    let Some(&(_, last_end)) = outages.last() else { return impacts };

    // A filter for messages expires without a record.
    let ends = plan
        .steps
        .iter()
        .filter_map(|planned| Some(setup_end + planned.after? + planned.duration?));
    let faults_end = ends.fold(trial.last_fault_at.max(setup_end), Time::max);
    let is_lingering = downtime.is_ongoing() || last_end > faults_end + timeout;
    if is_lingering && !trial.has_lasting_fault {
        impacts.insert(ImpactKind::LingeringOutage, size(last_end.since(faults_end), is_stuck));
    }
    impacts
}
