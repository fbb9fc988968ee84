//! Adds events for unanswered pings, including those that are answered before the node timeout.

use crate::page::event::{PageEvent, PageEventKind};
use crate::page::selection::ShownNodes;
use sim_analysis::trace::Trace;
use sim_core::{SharedSort, Time};

/// Adds a start event and an end event for each unanswered ping.
pub(super) fn add(
    trace: &Trace<'_>,
    zero: Time,
    selected: &ShownNodes,
    events: &mut Vec<PageEvent>,
) {
    for silence in trace.deliveries.unanswered_periods() {
        let node = silence.node.0;
        let about = silence.peer.0;
        let start = PageEventKind::Silent { node, about };
        if silence.to.is_some_and(|end| end <= zero) || !start.is_visible(selected) {
            continue;
        }

        events.push(PageEvent::new(silence.from.max(zero).0, start));
        if let Some(end) = silence.to {
            events.push(PageEvent::new(end.0, PageEventKind::Answered { node, about }));
        }
    }

    // A failed connection attempt also starts the node timeout. No ping is recorded for it, so take
    // the start time from the PFAIL event.
    let mut implied = Vec::new();
    for event in events.iter() {
        if let PageEventKind::Suspect { node, about, silent: Some(since), .. } = event.what {
            implied.push(PageEvent::new(since.max(zero.0), PageEventKind::Silent { node, about }));
        }
    }
    events.extend(implied);
    events.shared_sort_by_key(|event| event.at);
}
