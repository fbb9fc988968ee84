//! Adds events for lost acknowledged writes, which workloads detect in their final check.

use std::collections::BTreeMap;

use crate::page::event::{PageEvent, PageEventKind};
use sim_engine::network::NodeNo;
use sim_engine::workload::Cause;
use sim_runner::story::Story;
use sim_store::time::Time;

/// How long a promotion or startup may take, in microseconds. Lost writes are shown after the
/// node's last change in this window.
const SETTLED: u64 = 50_000;

/// Adds one event for each cause of lost writes, summed over all workloads.
pub(super) fn add(story: &Story<'_>, zero: Time, events: &mut Vec<PageEvent>) {
    let mut found: Vec<(Time, Cause, BTreeMap<String, u64>)> = Vec::new();
    for workload in &story.workloads {
        for event in workload.events.iter().filter(|event| event.lost > 0) {
            let name = workload.name.clone();
            match found.iter_mut().find(|(at, cause, _)| (*at, *cause) == (event.at, event.cause)) {
                Some((_, _, writes)) => *writes.entry(name).or_default() += event.lost,
                None => found.push((event.at, event.cause, BTreeMap::from([(name, event.lost)]))),
            }
        }
    }
    let lost: Vec<PageEvent> = found
        .into_iter()
        .map(|(at, cause, writes)| {
            let what = lost(cause, writes);
            let at = settled(events, at.max(zero).0, &what);
            PageEvent { at, found: false, sent: None, what }
        })
        .collect();
    events.extend(lost);
    events.sort_by_key(|event| event.at);
}

fn lost(cause: Cause, workloads: BTreeMap<String, u64>) -> PageEventKind {
    let (node, other) = match cause {
        Cause::Failover { heir, master, .. } => (heir, master),
        Cause::Merge { master, heir, .. } => (master, Some(heir)),
        Cause::Restart(node) | Cause::Flush(node) | Cause::Unseen(node) => (node, None),
    };
    let how = match cause {
        Cause::Merge { over: false, .. } => "deserted",
        _ => cause.word(),
    };
    PageEventKind::Lost {
        node: node.0,
        writes: workloads.values().sum(),
        workloads,
        how,
        other: other.map(|NodeNo(other)| other),
    }
}

/// Returns the time of the node's last role, slot or state change within `SETTLED` of `at`.
fn settled(events: &[PageEvent], at: u64, what: &PageEventKind) -> u64 {
    let &PageEventKind::Lost { node: loser, .. } = what else { return at };
    let is_part = |event: &&PageEvent| match event.what {
        PageEventKind::Role { node, .. }
        | PageEventKind::Slots { node, .. }
        | PageEventKind::State { node, .. } => {
            node == loser && (at..at + SETTLED).contains(&event.at)
        }
        _ => false,
    };
    events.iter().filter(is_part).map(|event| event.at).max().unwrap_or(at)
}
