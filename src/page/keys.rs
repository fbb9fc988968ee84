//! Tracks the per-node values of keys that were used in redis-cli commands.

use std::collections::BTreeMap;

use crate::page::event::{PageEvent, PageEventKind};
use crate::page::selection::ShownNodes;
use sim_analysis::trace::{KeySample, Trace};
use sim_core::{SharedSort, Time};

fn kind(content: &KeySample) -> PageEventKind {
    let KeySample { node, key, value, .. } = content.clone();
    PageEventKind::Key { node: node.0, key, value }
}

/// Returns the keys that exist at time zero.
pub(super) fn initial_keys(
    trace: &Trace<'_>,
    zero: Time,
    selected: &ShownNodes,
) -> Vec<PageEventKind> {
    let mut last = BTreeMap::new();
    for content in
        trace.key_samples.iter().filter(|entry| entry.at <= zero && selected.contains(entry.node))
    {
        last.insert((content.node, &content.key), content);
    }
    last.into_values().filter(|entry| entry.value.is_some()).map(kind).collect()
}

/// Adds an event for every change to a key after time zero.
pub(super) fn add(
    trace: &Trace<'_>,
    zero: Time,
    selected: &ShownNodes,
    events: &mut Vec<PageEvent>,
) {
    let later =
        trace.key_samples.iter().filter(|entry| entry.at > zero && selected.contains(entry.node));
    events.extend(later.map(|entry| PageEvent::new(entry.at.0, kind(entry))));
    events.shared_sort_by_key(|event| event.at);
}
