//! Collects what an operator did.

use crate::story::account::fact::{Fact, Timed};
use crate::story::operations::{ClusterChange, NodeChange, Operation};
use crate::story::phases::Outage;
use crate::story::{Act, Story};

pub(super) fn collect<'s>(story: &'s Story<'_>, outages: &[Outage]) -> Vec<Timed<'s>> {
    let mut facts = Vec::new();
    for &Operation { event, ref change } in &story.operations().done {
        let mut push = |event, fact| facts.push(Timed::new(story, event, fact));
        let &ClusterChange::Node(node, ref change) = change else {
            push(event, Fact::Cluster(change));
            continue;
        };
        let NodeChange::Restarted(restart) = *change else {
            push(event, Fact::Changed(vec![node], change.clone()));
            continue;
        };

        let stop = event;
        let is_start = |act: &Act| matches!(*act, Act::Started(it, _) if it == node);
        let later = story.turns[stop..].iter().position(|event| is_start(&event.act));
        let start = stop + later.unwrap_or(0);
        let (from, to) = (story.turns[stop].at, story.turns[start].at);

        // A flag or a failover in between makes the stop and the start separate facts.
        let all = &story.failures.episodes;
        let episodes = &all[all.partition_point(|episode| episode.start < stop)..];
        let mut episodes = episodes.iter().take_while(|episode| episode.start < start);
        let was_flagged = episodes.any(|it| it.node == node && !it.suspicions.is_empty());
        if was_flagged
            || story.failovers_in(from, to).iter().any(|it| (stop..start).contains(&it.event))
        {
            push(stop, Fact::Changed(vec![node], NodeChange::Stopped));
            push(start, Fact::Changed(vec![node], NodeChange::Started(restart.comeback)));
            continue;
        }

        let next = outages.get(outages.partition_point(|outage| outage.to < from));
        let event = if next.is_some_and(|outage| outage.to < to) { start } else { stop };
        push(event, Fact::Changed(vec![node], NodeChange::Restarted(restart)));
    }
    facts
}
