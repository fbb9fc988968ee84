//! Adds the facts that the picture shows at each node: its ID, its membership and its activity.

use std::collections::BTreeMap;

use crate::page::event::{PageEvent, PageEventKind};
use crate::page::initial_state::{InitialPageState, first_shown_index};
use crate::page::membership::MembershipTracker;
use crate::page::selection::ShownNodes;
use sim_analysis::trace::{ActivityChange, EventKind, NodeActivity, Trace};
use sim_core::{NodeIx, SharedSort, Time};
use sim_engine::NodeNo;
use sim_node::Notice;

/// The index of each ID among those that its node has had.
pub(super) struct Identities(BTreeMap<NodeIx, usize>);

impl Identities {
    pub(super) fn of(trace: &Trace<'_>) -> Identities {
        let ids = trace.plan.roster.all().flat_map(|node| trace.ids_of(node).enumerate());
        Identities(ids.map(|(index, (id, _))| (id, index)).collect())
    }

    fn index(&self, id: NodeIx) -> usize {
        self.0.get(&id).copied().unwrap_or(0)
    }

    /// Returns the index of the ID whose entry in a node's table an event changes.
    pub(super) fn of_subject(&self, event: &EventKind) -> usize {
        let EventKind::Notice(_, notice) = *event else { return 0 };
        match notice {
            Notice::Pfail { peer: id, .. }
            | Notice::PfailCleared(id)
            | Notice::Fail { peer: id, .. }
            | Notice::FailCleared(id)
            | Notice::NodeAdded(id)
            | Notice::Forgotten(id)
            | Notice::Role { node: id, .. }
            | Notice::ConfigEpoch { node: id, .. }
            | Notice::Slots { to: Some(id), .. } => self.index(id),
            _ => 0,
        }
    }
}

/// Adds the facts before time `zero` to `opening`, and an event for each later change.
pub(super) fn add(
    trace: &Trace<'_>,
    zero: Time,
    selected: &ShownNodes,
    opening: &mut InitialPageState,
    events: &mut Vec<PageEvent>,
) {
    let identities = Identities::of(trace);
    let first_shown = first_shown_index(trace, zero);
    let mut tracker = MembershipTracker::new(trace, selected);

    for event in &trace.events[..first_shown] {
        tracker.apply(event);
    }
    opening.otherwise.extend(tracker.changes());
    let mut ids = BTreeMap::new();
    for node in selected.iter() {
        if let Some(id) = tracker.id(node) {
            ids.insert(node, id);
            opening.otherwise.push(identity(node, identities.index(id)));
        }
    }

    for (index, event) in trace.events.iter().enumerate().skip(first_shown) {
        let mut add = |what| events.push(PageEvent::without_caption(event.at.0, what));
        if let EventKind::Notice(node, Notice::OwnId(id)) = event.kind
            && selected.contains(node)
            && ids.insert(node, id) != Some(id)
        {
            add(identity(node, identities.index(id)));
        }

        // A table may be inconsistent between the notices of one instant.
        tracker.apply(event);
        if trace.events.get(index + 1).is_none_or(|next| next.at > event.at) {
            tracker.changes().into_iter().for_each(add);
        }
    }

    for ActivityChange { at, node, activity } in trace.activity_changes() {
        if !selected.contains(node) {
            continue;
        }
        let what = PageEventKind::Activity { node: node.0, activity: activity.map(activity_name) };
        if at < zero {
            opening.otherwise.push(what);
        } else {
            events.push(PageEvent::without_caption(at.0, what));
        }
    }
    events.shared_sort_by_key(|event| event.at);
}

fn identity(node: NodeNo, index: usize) -> PageEventKind {
    PageEventKind::Identity { node: node.0, index }
}

fn activity_name(activity: NodeActivity) -> &'static str {
    match activity {
        NodeActivity::Saving => "saving",
        NodeActivity::Loading => "loading",
        NodeActivity::LoadingResync => "loading-resync",
        NodeActivity::Blocked => "blocked",
        NodeActivity::ShuttingDown => "shutting-down",
        NodeActivity::Syncing => "syncing",
    }
}
