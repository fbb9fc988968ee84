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

pub use remarks::{detection_remark, longest_phase, remarks};

use crate::story::account::fact::{Fact, Timed};
use crate::story::narration::Names;
use crate::story::operations::ClusterChange;
use crate::story::operations::NodeChange::{Demoted, Started};
use crate::story::phases::{Outage, Wait};
use crate::story::{Story, data_loss};
use sim_scenario::durations::seconds;
use sim_store::rules::Defect;
use sim_store::shared_sort::SharedSort;
use sim_store::time::Span;

/// The range of the number of events in an opening. It has as many as fit into `CHARS_MAX`.
const FACTS_MIN: usize = 4;
const FACTS_MAX: usize = 16;
/// About eleven lines, which leaves room for the phases on the first screen.
const CHARS_MAX: usize = 820;
const UNFINISHED_MAX: usize = 2;
const FAILED_STEPS_MAX: usize = 2;

/// Formats the length of an outage or a phase. A single unit lets readers add the phases up.
#[must_use]
pub fn length(span: Span) -> String {
    format!("{} s", seconds(span, 2))
}

/// Returns the opening sentences for a run with these outages: what was done, how the cluster
/// responded, what became of the writes, and what is unfinished.
#[must_use]
pub fn opening(story: &Story<'_>, outages: &[Outage], names: &Names) -> String {
    let conditions = conditions(story);
    let events = events(story, outages);
    let results = results(story, outages, &events);
    let failures = failures(story);
    let lost_at = data_loss::time_of_losses(story);

    let printer = sentences::Printer::new(story, names);
    let mut limit = events.len().clamp(FACTS_MIN, FACTS_MAX);
    loop {
        let mut facts = merge::abridge(&events, limit);
        for failure in &failures {
            merge::add_failure(&mut facts, failure);
        }
        for fact in &results {
            let at = lost_at.filter(|_| *fact == Fact::FateOfKeys).unwrap_or(story.ended);
            let position = facts.iter().rposition(|timed| timed.at <= at).map_or(0, |it| it + 1);
            facts.insert(position, Timed { at, ..Timed::new(story, usize::MAX, fact.clone()) });
        }
        let text = printer.print(&conditions, &facts);
        if text.len() <= CHARS_MAX || limit == FACTS_MIN {
            return text;
        }
        limit -= 1;
    }
}

/// Returns the sentences on one outage, and on the events since the previous one.
#[must_use]
pub fn describe(story: &Story<'_>, outage: &Outage, names: &Names) -> String {
    let all = events(story, &Outage::all(story));
    let mut chapters = all.split_inclusive(|timed| matches!(timed.fact, Fact::Service(_)));
    let chapter = chapters.find(|chapter| chapter[chapter.len() - 1].at >= outage.to);
    let mut facts = merge::abridge(chapter.unwrap_or_default(), FACTS_MAX / 2);
    let unheard = service::unheard_promotion(story).filter(|_| outage.is_ongoing);
    facts.extend(unheard.map(|fact| Timed::new(story, usize::MAX, fact)));
    sentences::Printer::new(story, names).print(&[], &facts)
}

/// Returns the sentences on the steps that have failed unchecked. They are empty if there are none.
#[must_use]
pub fn failed_steps(story: &Story<'_>, names: &Names) -> String {
    sentences::Printer::new(story, names).print(&[], &failures(story))
}

/// Returns the first few failed steps. No account leaves them out, however long it is.
fn failures<'s>(story: &'s Story<'_>) -> Vec<Timed<'s>> {
    let mut steps = Vec::from_iter(&story.failed_steps);
    steps.shared_sort_by_key(|step| step.at);
    let timed = |at, fact| Timed { at, ..Timed::new(story, usize::MAX, fact) };

    let shown = steps.iter().take(FAILED_STEPS_MAX);
    let mut facts = Vec::from_iter(shown.map(|step| timed(step.at, Fact::StepFailed(step))));
    if let Some(next) = steps.get(FAILED_STEPS_MAX) {
        facts.push(timed(next.at, Fact::MoreStepsFailed(steps.len() - FAILED_STEPS_MAX)));
    }
    facts
}

/// Returns the facts that hold from the start of the run.
fn conditions(story: &Story<'_>) -> Vec<Fact<'static>> {
    let mut facts = Vec::new();
    for &defect in Defect::ALL.iter() {
        if story.plan.nodes.iter().any(|node| node.config.defects.has(defect)) {
            facts.push(Fact::Defect(defect));
        }
    }
    facts.extend(suspicions::short_timeout(story));
    facts
}

/// Returns the facts that have a time, in that order. Neighbours of one kind are merged.
fn events<'s>(story: &'s Story<'_>, outages: &[Outage]) -> Vec<Timed<'s>> {
    let faults = faults::collect(story);
    // Facts that precede an event come before the facts of that event.
    let mut facts: Vec<Timed<'s>> = service::collect(story, outages, &faults);
    facts.extend(operations::collect(story, outages));
    facts.extend(flaps::merge(faults));
    facts.extend(service::failovers(story));

    // Real servers do not log all of their flags.
    if outages.is_empty() && story.failures.failovers.is_empty() && !story.is_real() {
        facts.extend(suspicions::collect(story));
        facts.extend(suspicions::stalled_replica(story));
    }
    facts.shared_sort_by_key(|timed| timed.event);
    facts.dedup_by(|next, earlier| merge::absorb(earlier, next));
    facts
}

/// Returns the facts about the run as a whole, and about its final state.
fn results<'s>(story: &'s Story<'_>, outages: &[Outage], events: &[Timed<'_>]) -> Vec<Fact<'s>> {
    let mut facts = Vec::new();
    if outages.last().is_some_and(|outage| outage.is_ongoing) {
        facts.extend(service::unheard_promotion(story));
    }
    if !outages.is_empty() {
        facts.extend(service::spared_slots(story));
    }

    let was_flagged = story.failures.episodes.iter().any(|episode| !episode.suspicions.is_empty());
    let lacks_replica =
        events.iter().any(|timed| matches!(timed.fact, Fact::Obstacle(Wait::NoReplica { .. })));
    let was_disturbed = was_flagged || events.iter().any(|timed| timed.fact.is_fault());
    if story.failures.failovers.is_empty() && was_disturbed && !lacks_replica && !story.is_real() {
        if !was_flagged && outages.is_empty() {
            facts.push(Fact::NoTimeout);
        }
        facts.push(Fact::NoFailover);
    }
    if outages.is_empty() {
        facts.push(Fact::BriefDowntime);
    }
    if has_several_clusters(story) {
        facts.push(Fact::SeveralClusters);
    }
    facts.push(Fact::SplitBrain);

    // After a procedure, the fate of writes matters more than that of keys.
    let operations = story.operations();
    let has_procedure = operations
        .done
        .iter()
        .any(|operation| !matches!(operation.change, ClusterChange::Node(_, Started(_) | Demoted)));
    let is_kept = has_procedure && data_loss::has_kept_every_write(story);
    facts.push(if is_kept { Fact::WritesKept } else { Fact::FateOfKeys });

    facts.extend(operations.unfinished.iter().take(UNFINISHED_MAX).map(Fact::Unfinished));
    if operations.unfinished.len() > UNFINISHED_MAX {
        facts.push(Fact::MoreUnfinished(operations.unfinished.len() - UNFINISHED_MAX));
    }
    if !story.open_slots.is_empty() {
        facts.push(Fact::OpenSlots);
    }
    facts
}

fn has_several_clusters(story: &Story<'_>) -> bool {
    let mut changes = story.operations().done.iter().map(|operation| &operation.change);
    let created = changes.clone().filter(|change| matches!(change, ClusterChange::Created { .. }));
    created.count() + usize::from(story.plan.initial_cluster.is_some()) > 1
        || changes.any(|change| matches!(change, ClusterChange::Merged(..)))
}
