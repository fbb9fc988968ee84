//! Collects what an operator did.

use crate::trace::operations::{ClusterChange, NodeChange, RecordedOperation};
use crate::trace::phases::Outage;
use crate::trace::summary::fact::{SummaryFact, TimedFact};
use crate::trace::{EventKind, Trace};

pub(super) fn collect<'s>(trace: &'s Trace<'_>, outages: &[Outage]) -> Vec<TimedFact<'s>> {
    let mut facts = Vec::new();
    for &RecordedOperation { event, ref change } in &trace.operations().completed {
        let mut push = |event, fact| facts.push(TimedFact::new(trace, event, fact));
        let &ClusterChange::Node(node, ref change) = change else {
            push(event, SummaryFact::ClusterChanged(change));
            continue;
        };
        let NodeChange::Restarted(restart) = *change else {
            push(event, SummaryFact::NodeChanged(vec![node], change.clone()));
            continue;
        };

        let stop = event;
        let is_start = |kind: &EventKind| matches!(*kind, EventKind::Started(it, _) if it == node);
        let later = trace.events[stop..].iter().position(|event| is_start(&event.kind));
        let start = stop + later.unwrap_or(0);
        let (from, to) = (trace.events[stop].at, trace.events[start].at);

        // A flag or a failover in between makes the stop and the start separate facts.
        let all = &trace.failures.episodes;
        let episodes = &all[all.partition_point(|episode| episode.start < stop)..];
        let mut episodes = episodes.iter().take_while(|episode| episode.start < start);
        let was_flagged = episodes.any(|it| it.node == node && !it.pfail_events.is_empty());
        if was_flagged
            || trace.failovers_in(from, to).iter().any(|it| (stop..start).contains(&it.event))
        {
            push(stop, SummaryFact::NodeChanged(vec![node], NodeChange::Stopped));
            push(start, SummaryFact::NodeChanged(vec![node], NodeChange::Started(restart.changes)));
            continue;
        }

        let next = outages.get(outages.partition_point(|outage| outage.to < from));
        let event = if next.is_some_and(|outage| outage.to < to) { start } else { stop };
        push(event, SummaryFact::NodeChanged(vec![node], NodeChange::Restarted(restart)));
    }
    facts
}
