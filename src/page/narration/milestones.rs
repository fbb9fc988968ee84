//! Takes the milestones of the time bar from the timeline, and finds the step that shows each one.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use crate::page::event::PageEventKind as Kind;
use crate::page::narration::steps::NarrationStep;
use crate::page::narration::{NarrationContext, NarrationInput};
use sim_analysis::trace::RowContent;
use sim_analysis::trace::data_loss::LOST_WRITES_KIND;
use sim_analysis::trace::formatter::milestones::{
    self, ALL_SERVED, FIRST_SUSPICION, MARKED_FAIL, SERVICE_RETURNS, SLOTS_ASSIGNED, SLOTS_MOVE,
    WRITES_LOST, WRITES_MISSING,
};
use sim_core::SharedSort;

/// A row of the timeline that the time bar names.
pub(super) struct Milestone {
    at: u64,
    text: String,
}

#[derive(Serialize)]
pub(super) struct TimeBarLabel {
    /// The step can end later, because it includes the consequences.
    at: u64,
    step: usize,
    text: String,
}

/// Returns the milestones of the timeline, by the index of their first event on the page.
pub(super) fn of_timeline(input: &NarrationInput<'_>) -> BTreeMap<usize, Milestone> {
    let mut shown = BTreeMap::new();
    for (index, event) in input.events.iter().enumerate() {
        if let Some(source) = event.source {
            shown.entry(source).or_insert(index);
        }
    }

    let mut all = BTreeMap::new();
    let mut seen = BTreeSet::new();
    for row in &input.timeline.rows {
        let Some(label) = milestones::label(&row.content) else { continue };
        // These labels appear only once after each fault or command.
        if [FIRST_SUSPICION, MARKED_FAIL, SLOTS_ASSIGNED, SLOTS_MOVE].contains(&label)
            && !seen.insert(label)
        {
            continue;
        }
        if let RowContent::Input(_) | RowContent::Fault(_) | RowContent::ProcessDown(..) =
            row.content
        {
            seen.clear();
        }

        let mut sources = row.described_events.iter();
        let found = sources.find_map(|source| Some((*source, *shown.get(source)?)));
        let Some((source, index)) = found else { continue };
        let manager = input.trace.cli(source).and_then(|cli| cli.cluster_command());
        all.insert(index, Milestone { at: row.at.0, text: manager.unwrap_or(label).to_owned() });
    }
    all
}

/// Returns the labels in the order of their steps. `stages` includes the interim ones.
pub(super) fn labels(
    context: &NarrationContext<'_>,
    stages: &[NarrationStep],
) -> Vec<TimeBarLabel> {
    let mut labels = Vec::new();
    let mut labelled = BTreeSet::new();
    for (index, stage) in stages.iter().enumerate() {
        if let Some(event) = stage.events.iter().find(|it| context.milestones.contains_key(it))
            && labelled.insert(*event)
        {
            let Milestone { at, text } = &context.milestones[event];
            labels.push(TimeBarLabel { at: *at, step: index, text: text.clone() });
        }

        // The rows about losses describe no event of the trace.
        let mut events = stage.events.iter().map(|&event| (event, &context.events[event]));
        let loss = events.find_map(|(number, event)| match event.what {
            Kind::Missing(_) => Some((number, event.at, WRITES_MISSING)),
            Kind::Lost { .. } | Kind::Observed { kind: LOST_WRITES_KIND, .. } => {
                Some((number, event.at, WRITES_LOST))
            }
            _ => None,
        });
        if let Some((event, at, text)) = loss
            && labelled.insert(event)
        {
            labels.push(TimeBarLabel { at, step: index, text: text.to_owned() });
        }
    }

    let first = labels.first().map_or(stages.len(), |label| label.step);
    let mut recoveries = recoveries(context, stages);
    recoveries.extend(majority_recoveries(context, stages, &recoveries));
    labels.extend(recoveries.into_iter().filter(|label| label.step > first));
    labels.shared_sort_by_key(|label| (label.step, label.at));

    // An interim stage is shown by the next step, which completes it.
    let steps = Vec::from_iter((0..stages.len()).filter(|&index| !stages[index].is_interim));
    for label in &mut labels {
        label.step = steps.partition_point(|&step| step < label.step);
    }
    labels
}

/// Returns a label for each recovery of the outcome that is not among those of all `clients`. It
/// belongs to the nearest stage, because the clients that stay behind may notice nothing.
fn majority_recoveries(
    context: &NarrationContext<'_>,
    stages: &[NarrationStep],
    clients: &[TimeBarLabel],
) -> Vec<TimeBarLabel> {
    let trace = context.source.trace;
    if trace.service.majority.is_none() {
        return Vec::new();
    }

    let mut labels = Vec::new();
    for outage in context.source.outages.iter().filter(|outage| !outage.is_ongoing()) {
        let at = outage.to.0;
        let nearest = (0..stages.len()).rev().min_by_key(|&index| stages[index].at.abs_diff(at));
        if let Some(step) = nearest
            && clients.iter().all(|label| label.at != at)
        {
            labels.push(TimeBarLabel { at, step, text: SERVICE_RETURNS.to_owned() });
        }
    }
    labels
}

/// Returns a label for the end of each outage.
fn recoveries(context: &NarrationContext<'_>, steps: &[NarrationStep]) -> Vec<TimeBarLabel> {
    // Clients may still be unable to write for a while after the masters have recovered.
    let mut waits = Vec::new();
    for step in steps {
        if let Kind::Writable { since } = context.first_event(step).what {
            waits.push(since..step.at);
        }
    }
    let endless_wait = context.source.write_outages.iter().find(|outage| !outage.is_over);

    let mut labels = Vec::new();
    let mut was_available = true;
    for (index, step) in steps.iter().enumerate() {
        let next_wait = waits.get(waits.partition_point(|wait| wait.end <= step.at));
        let is_available = !step.has_outage
            && next_wait.is_none_or(|wait| step.at < wait.start)
            && endless_wait.is_none_or(|wait| step.at < wait.from);
        if is_available && !was_available {
            let at = end_of_outage(context, &steps[index - 1], step);
            labels.push(TimeBarLabel { at, step: index, text: ALL_SERVED.to_owned() });
        }
        was_available = is_available;
    }
    labels
}

/// Returns the time at which the record of service has no more outage. `step` can go on after that.
fn end_of_outage(
    context: &NarrationContext<'_>,
    previous: &NarrationStep,
    step: &NarrationStep,
) -> u64 {
    let mut end = step.at;
    if previous.has_outage {
        for event in context.events[previous.end.min(step.end)..step.end].iter().rev() {
            match &event.what {
                Kind::Service(service) if service.texts.has_outage => break,
                Kind::Service(_) => end = event.at,
                _ => {}
            }
        }
    }
    end
}
