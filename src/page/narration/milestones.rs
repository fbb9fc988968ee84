//! Selects the steps that the time bar names.

use std::collections::BTreeSet;

use serde::Serialize;

use crate::page::event::PageEventKind as Kind;
use crate::page::narration::NarrationContext;
use crate::page::narration::steps::NarrationStep;
use sim_analysis::trace::formatter::milestones::{
    ALL_SERVED, FIRST_SUSPICION, MARKED_FAIL, SLOTS_MOVE,
};

#[derive(Serialize)]
pub(super) struct TimeBarLabel {
    step: usize,
    text: String,
}

pub(super) fn find(context: &NarrationContext<'_>, steps: &[NarrationStep]) -> Vec<TimeBarLabel> {
    // Clients may still be unable to write for a while after the masters have recovered.
    let mut waits = Vec::new();
    for step in steps {
        if let Kind::Writable { since } = context.first_event(step).what {
            waits.push(since..step.at);
        }
    }
    let endless_wait = context.source.write_outages.iter().find(|outage| !outage.is_over);

    let mut labels = Vec::new();
    let mut seen = BTreeSet::new();
    let mut was_available = true;
    for (index, step) in steps.iter().enumerate() {
        let has_begun = !labels.is_empty();
        let event = context.first_event(step);
        if let Some(label) = step.caption.label
            && !seen.contains(label)
        {
            // These labels appear only once after each fault or command.
            if [FIRST_SUSPICION, MARKED_FAIL, SLOTS_MOVE].contains(&label) {
                seen.insert(label);
            } else if context.row(event).is_some() || matches!(event.what, Kind::Down { .. }) {
                seen.clear();
            }

            let manager =
                event.source.and_then(|source| context.source.trace.cli(source)?.cluster_command());
            labels.push(TimeBarLabel { step: index, text: manager.unwrap_or(label).to_owned() });
        }

        let next_wait = waits.get(waits.partition_point(|wait| wait.end <= step.at));
        let is_available = !step.has_outage
            && next_wait.is_none_or(|wait| step.at < wait.start)
            && endless_wait.is_none_or(|wait| step.at < wait.from);
        if has_begun && is_available && !was_available {
            labels.push(TimeBarLabel { step: index, text: ALL_SERVED.to_owned() });
        }
        was_available = is_available;
    }
    labels
}
