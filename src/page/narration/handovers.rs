//! Finds the periods in which redis-cli moves slots one by one. A slot can be unserved for a moment while
//! it changes owner, and these gaps are described together instead of as separate outages.

use std::collections::BTreeSet;

use serde::Serialize;

use crate::page::event::PageEventKind;
use crate::page::narration::NarrationInput;
use sim_analysis::trace::{EventKind, Trace};
use sim_core::Span;
use sim_node::Notice;

/// A gap that exceeds two round trips of redis-cli by this many microseconds becomes an outage of its own.
const GAP_MAX: u64 = 50_000;
/// A reshard that has moved no slot for this long is no longer described as moving them.
const PAUSE_MAX: u64 = 1_000_000;

#[derive(Serialize)]
pub(super) struct MigrationPeriods {
    pub(super) from: u64,
    pub(super) to: u64,
    /// The end and the length of each gap that is longer than all earlier ones.
    #[serde(skip)]
    longest_gaps: Vec<(u64, Span)>,
}

impl MigrationPeriods {
    /// Returns the longest of the gaps that are over at a time.
    pub(super) fn longest_gap_until(&self, at: u64) -> Option<Span> {
        self.longest_gaps.iter().rfind(|&&(end, _)| end <= at).map(|&(_, length)| length)
    }

    fn add_gap(&mut self, from: u64, to: u64) {
        let length = Span(to - from);
        if self.longest_gap_until(to) < Some(length) {
            self.longest_gaps.push((to, length));
        }
    }
}

pub(super) fn find(input: &NarrationInput<'_>) -> Vec<MigrationPeriods> {
    let trace = input.trace;
    let releases = release_times(trace);
    let reshards = trace.reshard_periods();
    let network = &trace.plan.header.network;
    let client_latency = network.client_latency.map_or(network.latency_high, |(_, high)| high);
    let round_trip = 2 * client_latency.0;
    // A slot with keys also takes the round trips of MIGRATE.
    let pause_max = PAUSE_MAX + 8 * round_trip + 4 * network.latency_high.0;

    let mut periods: Vec<MigrationPeriods> = Vec::new();
    let mut had_outage = input.service.texts.has_outage;
    let mut gap_start = None;
    for event in input.events.iter().filter(|event| !event.found) {
        let PageEventKind::Service(service) = &event.what else { continue };
        let at = event.at;
        let has_outage = service.texts.has_outage;
        let is_new_outage = has_outage && !had_outage;
        had_outage = has_outage;
        let gap = gap_start.take();
        let current = periods.last_mut().filter(|period| at <= period.to);

        // The time until which some redis-cli that has started by now goes on moving slots.
        let started = reshards.iter().filter(|(start, _)| start.0 <= at);
        let exit = started.map(|(_, exit)| exit.map_or(u64::MAX, |exit| exit.0)).max().unwrap_or(0);

        // A failover interrupts a shard, whereas a slot between two owners belongs to none.
        if is_new_outage && at < exit && !service.has_affected_shard() && releases.contains(&at) {
            let to = at + GAP_MAX + 2 * round_trip;
            match current {
                Some(period) => period.to = to,
                None => periods.push(MigrationPeriods { from: at, to, longest_gaps: Vec::new() }),
            }
            gap_start = Some(at);
            continue;
        }

        let Some(period) = current else { continue };
        match gap {
            Some(from) if !has_outage => {
                period.add_gap(from, at);
                period.to = exit.clamp(at, at + pause_max);
            }
            _ => period.to = at - 1,
        }
    }
    periods
}

/// Returns the times at which a master assigns one of its own slots to another.
fn release_times(trace: &Trace<'_>) -> BTreeSet<u64> {
    let mut times = BTreeSet::new();
    for event in &trace.events {
        if let EventKind::Notice(node, Notice::Slots { from: Some(from), to: Some(_), .. }) =
            event.kind
            && trace.node(from) == Some(node)
        {
            times.insert(event.at.0);
        }
    }
    times
}
