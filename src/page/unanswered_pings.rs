//! Adds events for unanswered pings, including those that are answered before the node timeout.

use crate::page::event::{PageEvent, PageEventKind};
use crate::page::selection::ShownNodes;
use sim_runner::story::Story;
use sim_store::time::Time;

/// Adds a start event and an end event for each unanswered ping.
pub(super) fn add(
    story: &Story<'_>,
    zero: Time,
    selected: &ShownNodes,
    events: &mut Vec<PageEvent>,
) {
    let silences = story.deliveries.silences().iter();
    for silence in silences.filter(|silence| silence.to.is_none_or(|to| to > zero)) {
        let (node, about) = (silence.node.0, silence.about.0);
        let event = |at: Time, what| PageEvent { at: at.0, found: false, sent: None, what };
        let from = event(silence.from.max(zero), PageEventKind::Silent { node, about });
        let to = silence.to.map(|to| event(to, PageEventKind::Answered { node, about }));
        events.extend([from].into_iter().chain(to).filter(|event| event.what.is_visible(selected)));
    }
    events.sort_by_key(|event| event.at);
}
