//! Finds out whether a promise of service is broken merely because too few nodes are left.

use crate::trial::promise::{failed_step, is_promise};
use crate::trial::{self, LoggedTrial};
use sim_analysis::trace::format::DisplayNames;
use sim_analysis::trace::{OutageReason, Trace};
use sim_core::Time;
use sim_runner::Silence;
use sim_scenario::plan::Plan;
use sim_scenario::step::Step;

/// Returns the reasons of the outage that breaks `promise`, if no side that the clients reach had the nodes
/// that it needed to recover.
pub(crate) fn describe(plan: &Plan, promise: &str) -> Option<String> {
    let (from, to) = observed_outage(plan, promise)?;
    let plan = trial::promise::without_checks(plan);
    let trace = Trace::of(&plan, &trial::full_run_options(), &mut Silence);
    trial::count_events(&trace.summary);

    let time = from + to.since(from).half();
    let mut reasons =
        OutageReason::all_at(&trace, &trace.service.majority_history().downtime(), time);
    if reasons.is_empty() {
        // The clients are cut off from the majority side.
        let unserved = trace.service.clients.downtime().filter(|it| it.service.served_by.is_none());
        reasons = OutageReason::all_at(&trace, &unserved, time);
    }
    reasons.retain(OutageReason::is_shortage);
    let names = DisplayNames::with_prefix(&plan.roster);
    (!reasons.is_empty()).then(|| OutageReason::describe_all(&reasons, &names))
}

/// Returns the start and end of the outage that breaks a promise. This need not be the longest one:
/// a promise ignores an outage that ends before its workload starts, or before it is checked.
fn observed_outage(plan: &Plan, promise: &str) -> Option<(Time, Time)> {
    let mut plan = trial::promise::without_invariant_steps(plan);
    plan.steps.retain(|planned| !is_promise(&planned.step) || planned.text == promise);
    let LoggedTrial { result, summary, workloads, .. } =
        trial::run_and_audit(&plan, &trial::full_run_options());

    let downtime = result.report.downtime();
    let mut outages = downtime.intervals();
    let Step::ExpectWorkload(name, _) = &failed_step(&plan, &summary)?.step else {
        // The run ends at the failed check, so its outage is the one that still lasts.
        return outages.pop().filter(|_| downtime.is_ongoing());
    };

    let workload = workloads.iter().find(|workload| workload.name == *name)?;
    let seen = workload.outages.iter().max_by_key(|outage| outage.to.since(outage.from))?;
    outages.retain(|&(from, to)| from <= seen.to && seen.from <= to);
    outages.into_iter().max_by_key(|&(from, to)| to.since(from))
}
