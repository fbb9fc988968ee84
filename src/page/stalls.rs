//! Adds events for the replication links that `hold REPLICATION` stalls.

use crate::page::PageRun;
use crate::page::event::{PageEvent, PageEventKind};
use sim_analysis::trace::EventKind;
use sim_core::SharedSort;
use sim_engine::{Fault, Interception, MessageMatch, NodeNo};

/// A hold ends with its connection, and only the replica's log records a lost connection.
const DISCONNECTED: [&str; 2] = ["Connection with master lost", "Connection with primary lost"];

/// Adds an event for the start of each stall, and one for its end.
pub(super) fn add(run: &PageRun<'_>, events: &mut Vec<PageEvent>) {
    for (index, hold) in run.trace.events.iter().enumerate() {
        let EventKind::Fault(Fault::Trap(
            (from, to, MessageMatch::Replication),
            Interception::Hold,
        )) = hold.kind
        else {
            continue;
        };

        let ending =
            run.trace.events[index..].iter().find(|later| ends_stall(&later.kind, from, to));
        let disconnection = run.logs.iter().find(|logged| {
            logged.at > hold.at
                && logged.line.node == to
                && DISCONNECTED.iter().any(|text| logged.line.text.starts_with(text))
        });
        let ends = [ending.map(|event| event.at), disconnection.map(|logged| logged.at)];

        let stall = |begins| PageEventKind::Stall { from: from.0, to: to.0, begins };
        events.push(PageEvent::without_caption(hold.at.0, stall(true)));
        if let Some(end) = ends.into_iter().flatten().min() {
            events.push(PageEvent::without_caption(end.0, stall(false)));
        }
    }
    events.shared_sort_by_key(|event| event.at);
}

fn ends_stall(kind: &EventKind, from: NodeNo, to: NodeNo) -> bool {
    match *kind {
        EventKind::Fault(Fault::Release(sender, receiver)) => sender == from && receiver == to,
        EventKind::Crashed(node)
        | EventKind::Exited(node, _)
        | EventKind::Fault(Fault::PowerOff(node)) => node == from || node == to,
        _ => false,
    }
}
