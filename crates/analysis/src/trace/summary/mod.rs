//! The short account of a run: what broke, what repaired it, and what was lost.
//!
//! The analyses yield typed facts, each with its time. `merge` shortens the list, and `sentences`
//! prints it in time order. A new situation needs a new fact, never a new way to combine sentences.

mod fact;
mod faults;
mod flaps;
mod merge;
mod operations;
mod phrases;
mod remarks;
mod sentences;
mod service;
mod suspicions;
mod tasks;

pub(crate) use remarks::{detection_remark, remarks};
pub use remarks::{final_phase_remark, longest_phase_remark};

use crate::trace::format::DisplayNames;
use crate::trace::operations::ClusterChange;
use crate::trace::operations::NodeChange::{Demoted, Started};
use crate::trace::phases::{Outage, PhaseKind};
use crate::trace::summary::fact::{SummaryFact, TimedFact};
use crate::trace::{FailedSync, FailedSyncEnd, Timeline, Trace, data_loss};
use sim_core::{Defect, SharedSort, Span, Time};
use sim_engine::NodeNo;
use sim_node::SyncFailure;
use sim_scenario::durations::seconds;

/// The range of the number of events in an opening. It has as many as fit into `CHARS_MAX`.
const FACTS_MIN: usize = 4;
const FACTS_MAX: usize = 16;
/// About eleven lines, which leaves room for the phases on the first screen.
const CHARS_MAX: usize = 820;
const UNFINISHED_MAX: usize = 2;
const FAILED_STEPS_MAX: usize = 2;
const EXIT_REASONS_MAX: usize = 2;

/// Formats the length of an outage or a phase. A single unit lets readers add the phases up.
#[must_use]
pub fn format_duration(span: Span) -> String {
    format!("{} s", seconds(span, 2))
}

/// Returns the opening sentences for a run with these outages: what was done, how the cluster
/// responded, what became of the writes, and what is unfinished.
#[must_use]
pub fn opening_sentences(trace: &Trace<'_>, outages: &[Outage], names: &DisplayNames) -> String {
    opening_sentences_since(trace, outages, names, Time::ZERO)
}

/// Like [`opening_sentences`], but leaves out the events before `since`.
#[must_use]
pub fn opening_sentences_since(
    trace: &Trace<'_>,
    outages: &[Outage],
    names: &DisplayNames,
    since: Time,
) -> String {
    print_opening(trace, outages, &sentences::FactPrinter::new(trace, names), since)
}

/// Like [`opening_sentences`], but with the names and the time zero of `timeline`.
#[must_use]
pub fn opening_of_timeline(trace: &Trace<'_>, outages: &[Outage], timeline: &Timeline) -> String {
    let printer = sentences::FactPrinter::with_origin(trace, &timeline.names, timeline.time_origin);
    print_opening(trace, outages, &printer, Time::ZERO)
}

fn print_opening(
    trace: &Trace<'_>,
    outages: &[Outage],
    printer: &sentences::FactPrinter<'_>,
    since: Time,
) -> String {
    let conditions = initial_facts(trace);
    let mut events = timed_facts(trace, outages);
    let results = final_facts(trace, outages, &events);
    events.retain(|timed| timed.at >= since);
    let failures = failed_step_facts(trace);
    let lost_at = data_loss::time_of_losses(trace);

    let mut limit = events.len().clamp(FACTS_MIN, FACTS_MAX);
    loop {
        let mut facts = merge::truncate_facts(&events, limit);
        for failure in &failures {
            merge::add_failure(&mut facts, failure);
        }
        for fact in &results {
            let at =
                lost_at.filter(|_| *fact == SummaryFact::KeyLossSummary).unwrap_or(trace.ended_at);
            let position = facts.iter().rposition(|timed| timed.at <= at).map_or(0, |it| it + 1);
            facts.insert(
                position,
                TimedFact { at, ..TimedFact::new(trace, usize::MAX, fact.clone()) },
            );
        }
        let text = with_differences(printer.print(&conditions, &facts), trace);
        if text.len() <= CHARS_MAX || limit == FACTS_MIN {
            return text;
        }
        limit -= 1;
    }
}

/// Returns the sentences on one outage, and on the events since the previous one.
#[must_use]
pub(crate) fn describe(trace: &Trace<'_>, outage: &Outage, names: &DisplayNames) -> String {
    let all = timed_facts(trace, &Outage::all(trace));
    let mut chapters =
        all.split_inclusive(|timed| matches!(timed.fact, SummaryFact::ServiceState(_)));
    let chapter = chapters.find(|chapter| chapter[chapter.len() - 1].at >= outage.to);
    let mut facts = merge::truncate_facts(chapter.unwrap_or_default(), FACTS_MAX / 2);
    let unannounced = service::unannounced_promotion(trace).filter(|_| outage.is_ongoing);
    facts.extend(unannounced.map(|fact| TimedFact::new(trace, usize::MAX, fact)));
    sentences::FactPrinter::new(trace, names).print(&[], &facts)
}

/// Returns the sentences on the steps that have failed unchecked, and on the known differences from
/// real servers. They are empty if there are none.
#[must_use]
pub fn caveats(trace: &Trace<'_>, names: &DisplayNames) -> String {
    let failures = sentences::FactPrinter::new(trace, names).print(&[], &failed_step_facts(trace));
    with_differences(failures, trace)
}

fn with_differences(mut text: String, trace: &Trace<'_>) -> String {
    for &difference in &trace.differences {
        if !text.is_empty() {
            text.push(' ');
        }
        text += &sim_runner::differences::sentence(difference, "");
    }
    text
}

/// Returns the first few failed steps. No account leaves them out, however long it is.
fn failed_step_facts<'s>(trace: &'s Trace<'_>) -> Vec<TimedFact<'s>> {
    let mut steps = Vec::from_iter(&trace.failed_steps);
    steps.shared_sort_by_key(|step| step.at);
    let timed = |at, fact| TimedFact { at, ..TimedFact::new(trace, usize::MAX, fact) };

    let shown = steps.iter().take(FAILED_STEPS_MAX);
    let mut facts = Vec::from_iter(shown.map(|step| timed(step.at, SummaryFact::StepFailed(step))));
    if let Some(next) = steps.get(FAILED_STEPS_MAX) {
        facts.push(timed(next.at, SummaryFact::MoreStepsFailed(steps.len() - FAILED_STEPS_MAX)));
    }
    facts
}

/// Returns the facts that hold from the start of the run.
fn initial_facts(trace: &Trace<'_>) -> Vec<SummaryFact<'static>> {
    let mut facts = Vec::new();
    for &defect in Defect::ALL.iter() {
        if trace.plan.nodes.iter().any(|node| node.config.defects.has(defect)) {
            facts.push(SummaryFact::Defect(defect));
        }
    }
    facts.extend(suspicions::short_timeout(trace));
    facts
}

/// Returns the facts that have a time, in that order. Neighbours of one kind are merged.
fn timed_facts<'s>(trace: &'s Trace<'_>, outages: &[Outage]) -> Vec<TimedFact<'s>> {
    let faults = faults::collect(trace);
    // Facts that precede an event come before the facts of that event.
    let mut facts: Vec<TimedFact<'s>> = service::collect(trace, outages, &faults);
    facts.extend(operations::collect(trace, outages));
    facts.extend(flaps::merge(faults));
    facts.extend(service::failovers(trace));
    facts.extend(tasks::collect(trace, outages));

    // Real servers do not log all of their flags.
    if outages.is_empty() && trace.failures.failovers.is_empty() && !trace.is_real() {
        facts.extend(suspicions::collect(trace));
        facts.extend(suspicions::stalled_replica(trace));
    }
    facts.shared_sort_by_key(|timed| timed.event);
    facts.dedup_by(|next, earlier| merge::try_merge(earlier, next));
    facts
}

/// Returns the facts about the run as a whole, and about its final state.
fn final_facts<'s>(
    trace: &'s Trace<'_>,
    outages: &[Outage],
    events: &[TimedFact<'_>],
) -> Vec<SummaryFact<'s>> {
    let mut facts = Vec::new();
    for (nodes, reason) in trace.exit_reasons.groups().into_iter().take(EXIT_REASONS_MAX) {
        // A failed step is stated in any case, and may have the reason already.
        let text = reason.to_string();
        if trace.failed_steps.iter().all(|step| !step.sentence("").contains(&text)) {
            facts.push(SummaryFact::FatalExit(nodes, reason));
        }
    }
    facts.extend(failed_sync_facts(trace, events));
    facts.extend(tasks::final_facts(trace));
    if outages.last().is_some_and(|outage| outage.is_ongoing) {
        facts.extend(service::unannounced_promotion(trace));
    }
    if !outages.is_empty() {
        facts.extend(service::unaffected_slots(trace));
    }

    let was_flagged =
        trace.failures.episodes.iter().any(|episode| !episode.pfail_events.is_empty());
    let lacks_replica = events
        .iter()
        .any(|timed| matches!(timed.fact, SummaryFact::Obstacle(PhaseKind::NoReplica { .. })));
    let had_fault = was_flagged || events.iter().any(|timed| timed.fact.is_fault());
    if trace.failures.failovers.is_empty() && had_fault && !lacks_replica && !trace.is_real() {
        if !was_flagged && outages.is_empty() {
            facts.push(SummaryFact::NoTimeout);
        }
        facts.push(SummaryFact::NoFailover);
    }
    if outages.is_empty() {
        facts.push(SummaryFact::BriefDowntime);
    }
    facts.extend(trace.longest_wait_outage(Time::ZERO).map(SummaryFact::WaitOutage));
    if has_several_clusters(trace) {
        facts.push(SummaryFact::SeveralClusters);
    }
    facts.push(SummaryFact::SplitBrain);

    // After a procedure, the fate of writes matters more than that of keys.
    let operations = trace.operations();
    let has_procedure = operations
        .completed
        .iter()
        .any(|operation| !matches!(operation.change, ClusterChange::Node(_, Started(_) | Demoted)));
    let is_kept = has_procedure && data_loss::has_kept_every_write(trace);
    facts.push(if is_kept { SummaryFact::NoWritesLost } else { SummaryFact::KeyLossSummary });

    facts.extend(operations.unfinished.iter().take(UNFINISHED_MAX).map(SummaryFact::Unfinished));
    if operations.unfinished.len() > UNFINISHED_MAX {
        facts.push(SummaryFact::MoreUnfinished(operations.unfinished.len() - UNFINISHED_MAX));
    }
    if !trace.open_slots.is_empty() {
        facts.push(SummaryFact::OpenSlots);
    }
    facts
}

/// Returns a fact for each reason why replicas never synced again, unless an obstacle states it.
fn failed_sync_facts(trace: &Trace<'_>, events: &[TimedFact<'_>]) -> Vec<SummaryFact<'static>> {
    let mut groups: Vec<(Vec<NodeNo>, SyncFailure)> = Vec::new();
    for FailedSync { replica, failure, end, .. } in trace.failed_syncs() {
        let is_obstacle = events.iter().any(|timed| match timed.fact {
            SummaryFact::Obstacle(PhaseKind::DataTooOld {
                replica: other, sync_failure, ..
            }) => other == replica && sync_failure == Some(failure),
            _ => false,
        });
        if is_obstacle || matches!(end, FailedSyncEnd::Ended(_)) {
            continue;
        }
        match groups.iter_mut().find(|(_, other)| *other == failure) {
            Some((replicas, _)) if replicas.contains(&replica) => {}
            Some((replicas, _)) => replicas.push(replica),
            None => groups.push((vec![replica], failure)),
        }
    }
    let facts = groups.into_iter();
    facts.map(|(replicas, failure)| SummaryFact::SyncFailed(replicas, failure)).collect()
}

fn has_several_clusters(trace: &Trace<'_>) -> bool {
    let mut changes = trace.operations().completed.iter().map(|operation| &operation.change);
    let created = changes.clone().filter(|change| matches!(change, ClusterChange::Created { .. }));
    created.count() + usize::from(trace.plan.initial_cluster.is_some()) > 1
        || changes.any(|change| matches!(change, ClusterChange::Merged(..)))
}
