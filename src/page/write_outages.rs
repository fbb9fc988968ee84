//! The periods in which workloads could not write to some slots.

use crate::page::event::{PageEvent, PageEventKind};
use sim_analysis::trace::Trace;
use sim_core::Time;
use sim_engine::WorkloadSummary;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct WriteOutage {
    pub(super) from: u64,
    pub(super) to: u64,
    pub(super) is_over: bool,
}

/// Merges overlapping outages. The one that ends last determines whether writes recovered.
pub(super) fn merged(workloads: &[WorkloadSummary]) -> Vec<WriteOutage> {
    let mut all: Vec<WriteOutage> = workloads
        .iter()
        .flat_map(|workload| &workload.outages)
        .map(|outage| WriteOutage {
            from: outage.from.0,
            to: outage.to.0,
            is_over: outage.recovered,
        })
        .collect();
    all.sort_unstable();

    let mut merged: Vec<WriteOutage> = Vec::new();
    for outage in all {
        match merged.last_mut() {
            Some(last) if outage.to < last.to => {}
            Some(last) if outage.from <= last.to => {
                *last = WriteOutage { from: last.from, ..outage }
            }
            _ => merged.push(outage),
        }
    }
    merged
}

/// Adds an event for each recovery after `zero`, and returns the outages of all workloads.
pub(super) fn add(trace: &Trace<'_>, zero: Time, events: &mut Vec<PageEvent>) -> Vec<WriteOutage> {
    let mut outages = merged(&trace.workloads);
    outages.retain(|outage| outage.to > zero.0);
    for outage in outages.iter().filter(|outage| outage.is_over) {
        events.push(PageEvent::new(outage.to, PageEventKind::Writable { since: outage.from }));
    }
    outages
}
