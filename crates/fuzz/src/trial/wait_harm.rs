//! Measures the outages that WAIT causes in a test case.

use sim_analysis::trace::Trace;
use sim_analysis::trace::format::DisplayNames;
use sim_core::{Span, Time};
use sim_engine::{WorkloadDriver, WorkloadSummary, World};

/// The worst outage that WAIT has caused.
#[derive(Debug, Clone)]
pub(crate) struct WaitHarm {
    pub(crate) length: Span,
    pub(crate) slots: u16,
    /// A sentence on the reason, if the outage never ends.
    pub(crate) endless_reason: Option<String>,
}

impl WaitHarm {
    /// Ignores the outages that were over at `since`.
    pub(crate) fn of(trace: &Trace<'_>, since: Time) -> Option<WaitHarm> {
        let longest = trace.longest_wait_outage(since)?;
        let endless = trace.wait_outages().into_iter().find(|outage| outage.is_endless(trace));
        let names = DisplayNames::with_prefix(&trace.plan.roster);
        Some(WaitHarm {
            length: longest.outage.length(),
            slots: endless.as_ref().unwrap_or(&longest).slots().len(),
            endless_reason: endless.map(|outage| outage.sentence(trace, &names)),
        })
    }
}

/// Returns the outages of a workload that uses WAIT. They need no audit of its writes.
pub(crate) fn summary_if_waiting(
    workload: &WorkloadDriver,
    world: &World,
) -> Option<WorkloadSummary> {
    workload.settings().wait?;
    Some(workload.unaudited_summary(world.now()).0)
}
