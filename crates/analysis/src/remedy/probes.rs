//! Proposes changes with which no liveness or startup probe stops a server that is busy with its data.

use crate::remedy::{Change, Remedy, sizes};
use sim_core::Span;
use sim_scenario::plan::Plan;
use sim_scenario::step::{Probe, ProbeKind};

/// Returns the remedies to try, least disruptive first.
#[must_use]
pub fn remedies(plan: &Plan) -> Vec<Remedy> {
    let mut changes = changes(plan);
    let mut remedies = Vec::from_iter(changes.iter().map(|change| Remedy(vec![change.clone()])));

    // The startup probe covers the first load, and the liveness probe a full resync.
    changes.retain(|change| *change != Change::LazyFlush);
    if changes.len() > 1 {
        remedies.push(Remedy(changes));
    }
    remedies
}

/// Returns the single changes. There are none without a probe and a size.
pub(super) fn changes(plan: &Plan) -> Vec<Change> {
    let busy_times =
        sizes::shards(plan).map(|data| data.ballast.flush_time() + data.ballast.load_time());
    let busy_time = busy_times.max().unwrap_or_default().times(sizes::MARGIN);
    if busy_time == Span::ZERO {
        return Vec::new();
    }

    let mut changes = Vec::new();
    for kind in ProbeKind::ALL {
        let probes = plan.pod_options().map(|options| options.probe(kind));
        let needed = probes.filter(|it| it.exists()).map(|it| failures_for(it, busy_time)).max();
        changes.extend(needed.map(|failures| Change::ProbeFailures(kind, failures)));
    }
    if !changes.is_empty() {
        changes.insert(0, Change::LazyFlush);
    }
    changes.retain(|change| !change.is_in_effect(plan));
    changes
}

/// Returns a multiple of ten for a `failureThreshold` that tolerates `busy_time`.
fn failures_for(probe: Probe, busy_time: Span) -> u32 {
    let failures = (busy_time.0.div_ceil(probe.period.0) + 1).next_multiple_of(10);
    failures.min(Probe::FAILURES_MAX.into()) as u32
}
