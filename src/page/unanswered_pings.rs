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
    // The record is in the order of the ends, which must not decide between simultaneous starts.
    let mut periods = trace.deliveries.unanswered_periods().to_vec();
    periods.shared_sort_by_key(|period| (period.from, period.node, period.peer));
    for silence in periods {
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
    events.shared_sort_by_key(|event| event.at);
}
