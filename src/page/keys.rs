//! What nodes have under the keys that were named at the terminal.

use std::collections::BTreeMap;

use crate::page::cast::ShownNodes;
use crate::page::event::{PageEvent, PageEventKind};
use sim_runner::story::Story;
use sim_runner::story::contents::Content;
use sim_store::time::Time;

fn kind(content: &Content) -> PageEventKind {
    let Content { node, key, value, .. } = content.clone();
    PageEventKind::Key { node: node.0, key, value }
}

/// What was there at the beginning.
pub(super) fn opening(story: &Story<'_>, zero: Time, cast: &ShownNodes) -> Vec<PageEventKind> {
    let mut last = BTreeMap::new();
    for content in story.contents.iter().filter(|its| its.at <= zero && cast.has(its.node)) {
        last.insert((content.node, &content.key), content);
    }
    last.into_values().filter(|its| its.value.is_some()).map(kind).collect()
}

/// Adds to the events of a story what has changed since.
pub(super) fn add(story: &Story<'_>, zero: Time, cast: &ShownNodes, events: &mut Vec<PageEvent>) {
    let later = story.contents.iter().filter(|its| its.at > zero && cast.has(its.node));
    let event =
        |its: &Content| PageEvent { at: its.at.0, found: false, sent: None, what: kind(its) };
    events.extend(later.map(event));
    events.sort_by_key(|event| event.at);
}
