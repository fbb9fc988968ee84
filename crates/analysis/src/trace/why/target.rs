//! Finds the intervals in which a condition held, the events that changed its value, and the events
//! that kept it false.

use crate::trace::why::subject::Subject;
use crate::trace::why::{Explainer, MAX_SUGGESTIONS};
use crate::trace::{EventKind, Trace, TraceEvent};
use sim_core::{SharedSort, Span, Time};
use sim_engine::{Fault, NodeNo};
use sim_node::{NodeRole, Notice};
use sim_scenario::condition::{ClusterInfoState, Condition, PeerStatus};

/// The maximum delay between a change and its notice. A notice may be delayed until nodes.conf is
/// saved.
const MAX_SAVE_DELAY: Span = Span::secs(1);

/// A period during which a condition had a constant value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct ConditionInterval {
    pub(super) holds: bool,
    pub(super) from: Time,
    pub(super) to: Option<Time>,
    /// The number of events recorded before the interval, or `None` for the first interval.
    pub(super) events_before: Option<usize>,
}

impl ConditionInterval {
    pub(super) fn contains(&self, at: Time) -> bool {
        self.from <= at && self.to.is_none_or(|to| at < to)
    }
}

/// Splits a run into the intervals in which the watched condition was true or false.
pub(super) fn intervals(trace: &Trace<'_>) -> Vec<ConditionInterval> {
    let mut intervals = Vec::with_capacity(trace.condition_changes.len());
    for (index, change) in trace.condition_changes.iter().enumerate() {
        intervals.push(ConditionInterval {
            holds: change.holds,
            from: change.at,
            to: trace.condition_changes.get(index + 1).map(|next| next.at),
            events_before: if index == 0 { None } else { Some(change.event_count) },
        });
    }
    intervals
}

/// Returns the event that made the subject true or false at the start of `interval`.
pub(super) fn triggering_event(
    explainer: &Explainer<'_>,
    subject: &Subject,
    interval: &ConditionInterval,
    events_before: usize,
) -> Option<usize> {
    let trace = explainer.trace;
    let events = &trace.events;
    let is_relevant = |&index: &usize| match subject {
        Subject::Condition(condition) => {
            could_cause(trace, condition, interval.holds, &events[index])
        }
        Subject::Reply(query) => explainer.may_change(query, index),
    };

    // Prefer the latest relevant event at the very moment of the change.
    let mut simultaneous =
        (0..events_before).rev().take_while(|&index| events[index].at == interval.from);
    if let Some(trigger) = simultaneous.clone().find(is_relevant) {
        return Some(trigger);
    }

    // A process that starts or ends changes its whole view without a notice.
    if let Some(trigger) = simultaneous.find(|&index| events[index].kind.is_start_or_exit()) {
        return Some(trigger);
    }

    // The notice may have been delayed until nodes.conf was saved.
    if matches!(subject, Subject::Condition(_)) {
        let mut delayed = (events_before..events.len())
            .take_while(|&index| events[index].at <= interval.from + MAX_SAVE_DELAY);
        if let Some(trigger) = delayed.find(is_relevant) {
            return Some(trigger);
        }
    }

    // Finally, look back briefly. Naming any older event would be a guess.
    let mut recent = (0..events_before)
        .rev()
        .take_while(|&index| events[index].at + MAX_SAVE_DELAY >= interval.from);
    recent.clone().find(is_relevant).or_else(|| recent.find(|&index| events[index].is_external()))
}

/// Returns true if an event could have changed the condition's value to `holds`.
fn could_cause(trace: &Trace<'_>, condition: &Condition, holds: bool, event: &TraceEvent) -> bool {
    match (condition, &event.kind) {
        // Compound conditions.
        (Condition::Not(inner), _) => could_cause(trace, inner, !holds, event),
        (Condition::EachRunning(per_node) | Condition::Each(per_node), _) => {
            per_node.iter().any(|(_, inner)| could_cause(trace, inner, holds, event))
        }
        (Condition::All(parts), _) => {
            parts.iter().any(|part| could_cause(trace, part, holds, event))
        }

        // The state of a process or of the cluster.
        (Condition::Running(node, expects_running), kind) => match kind {
            EventKind::Started(actor, _) | EventKind::Fault(Fault::Resume(actor)) => {
                actor == node && *expects_running == holds
            }
            EventKind::Notice(actor, Notice::Serving) => actor == node && *expects_running == holds,
            EventKind::Crashed(stopped)
            | EventKind::Exited(stopped, _)
            | EventKind::Fault(Fault::Pause(stopped)) => {
                stopped == node && *expects_running != holds
            }
            _ => false,
        },
        (
            Condition::State(node, _),
            EventKind::Exited(stopped, _) | EventKind::Crashed(stopped),
        ) => !holds && stopped == node,
        (Condition::State(node, state), EventKind::Notice(actor, Notice::State { ok, .. })) => {
            let is_in_state = *ok == (*state == ClusterInfoState::Ok);
            actor == node && is_in_state == holds
        }
        (Condition::Cluster(state), EventKind::Notice(_, Notice::State { ok, .. })) => {
            let is_in_state = *ok == (*state == ClusterInfoState::Ok);
            is_in_state == holds
        }
        (Condition::Healthy | Condition::Served, kind) => match kind {
            EventKind::Notice(_, Notice::State { ok, .. }) => *ok == holds,
            EventKind::Notice(_, Notice::Slots { .. }) | EventKind::Fault(_) => true,
            EventKind::Notice(_, Notice::Serving) => holds,
            EventKind::Crashed(_) | EventKind::Exited(..) => !holds,
            _ => false,
        },

        // One node's view, which only its own notices change.
        (Condition::PeerStatus(observer, peer, status), EventKind::Notice(actor, notice)) => {
            actor == observer
                && affected_peer(trace, *observer, *notice, status, holds) == Some(*peer)
        }
        (Condition::KnownNodes(node, _), EventKind::Notice(actor, notice)) => {
            actor == node && changes_membership(*notice)
        }
        (Condition::Field(node, field, ..), EventKind::Notice(actor, notice)) => {
            actor == node && changes_info_field(*notice, field.0.as_str())
        }
        (Condition::SlotCount(node, ..), EventKind::Notice(actor, Notice::Slots { .. })) => {
            actor == node
        }

        // Slots, epochs and data.
        (
            Condition::RangeOwner(from, to, _),
            EventKind::Notice(_, Notice::Slots { first, last, .. }),
        ) => first <= to && from <= last,
        (
            Condition::SlotOwner(slot, _),
            EventKind::Notice(_, Notice::Slots { first, last, .. }),
        ) => (first..=last).contains(&slot),
        (Condition::NodesAgree, EventKind::Notice(_, Notice::Slots { .. })) => true,
        (Condition::EpochsDiffer, EventKind::Notice(_, Notice::ConfigEpoch { .. })) => true,
        (Condition::Key(..) | Condition::Output(_), EventKind::Input(_)) => true,
        _ => false,
    }
}

/// Returns the peer that may have gained `status` through a notice of `observer`, or lost it if
/// `gained` is false.
fn affected_peer(
    trace: &Trace<'_>,
    observer: NodeNo,
    notice: Notice,
    status: &PeerStatus,
    gained: bool,
) -> Option<NodeNo> {
    use Notice::{
        Fail, FailCleared, Forgotten, HandshakeStarted, NodeAdded, Pfail, PfailCleared, Promoted,
        Role,
    };

    let id = match (status, notice) {
        // Failure flags. FAIL replaces PFAIL.
        (PeerStatus::Fail, Fail { peer, .. }) if gained => peer,
        (PeerStatus::Fail, FailCleared(peer)) if !gained => peer,
        (PeerStatus::Pfail, Pfail { peer, .. }) if gained => peer,
        (PeerStatus::Pfail, PfailCleared(peer) | Fail { peer, .. }) if !gained => peer,
        (PeerStatus::Ok, PfailCleared(peer) | FailCleared(peer)) if gained => peer,
        (PeerStatus::Ok, Pfail { peer, .. } | Fail { peer, .. }) if !gained => peer,

        // Roles.
        (PeerStatus::Master, Promoted { .. }) if gained => return Some(observer),
        (PeerStatus::Master, Role { node, role }) if gained == (role == NodeRole::Master) => node,
        (PeerStatus::Replica, Role { node, role }) if gained == (role != NodeRole::Master) => node,
        (PeerStatus::ReplicaOf(_), Role { node, .. }) => node,

        // Membership. A forgotten peer becomes unknown and loses every other status.
        (PeerStatus::Unknown, NodeAdded(peer) | HandshakeStarted(peer)) if !gained => peer,
        (PeerStatus::Ok | PeerStatus::Handshake, NodeAdded(peer) | HandshakeStarted(peer)) => peer,
        (_, Forgotten(peer)) if gained == (*status == PeerStatus::Unknown) => peer,
        _ => return None,
    };
    trace.node(id)
}

fn changes_membership(notice: Notice) -> bool {
    matches!(notice, Notice::NodeAdded(_) | Notice::HandshakeStarted(_) | Notice::Forgotten(_))
}

/// Returns true if a notice could change a field of CLUSTER INFO.
fn changes_info_field(notice: Notice, field: &str) -> bool {
    match field {
        "cluster_known_nodes" => changes_membership(notice),
        "cluster_current_epoch" => matches!(notice, Notice::CurrentEpoch(_)),
        "cluster_my_epoch" => matches!(notice, Notice::ConfigEpoch { .. }),
        "cluster_slots_fail" | "cluster_slots_pfail" | "cluster_slots_ok" => matches!(
            notice,
            Notice::Slots { .. }
                | Notice::Pfail { .. }
                | Notice::PfailCleared(_)
                | Notice::Fail { .. }
                | Notice::FailCleared(_)
        ),
        _ => matches!(notice, Notice::Slots { .. } | Notice::Role { .. }),
    }
}

/// Returns the events that kept a condition false before `until`.
pub(super) fn blocking_events(
    explainer: &Explainer<'_>,
    subject: &Subject,
    until: Time,
) -> Vec<usize> {
    let Subject::Condition(condition) = subject else { return Vec::new() };
    let end = explainer.trace.events.partition_point(|event| event.at < until);
    let earlier = &explainer.trace.events[..end];

    match *condition {
        Condition::State(node, ClusterInfoState::Ok) => {
            let down = last_notice(earlier, |actor, notice| {
                actor == node && matches!(notice, Notice::State { ok: false, .. })
            });
            down.or_else(|| final_exit(earlier, node)).into_iter().collect()
        }
        Condition::Cluster(ClusterInfoState::Ok) | Condition::Healthy | Condition::Served => {
            let down =
                last_notice(earlier, |_, notice| matches!(notice, Notice::State { ok: false, .. }));
            down.into_iter().collect()
        }
        Condition::Running(node, true)
        | Condition::PeerStatus(_, node, PeerStatus::Master)
        | Condition::SlotOwner(_, Some(node)) => final_exit(earlier, node).into_iter().collect(),
        _ => Vec::new(),
    }
}

/// Returns the index of the last matching notice.
pub(super) fn last_notice(
    events: &[TraceEvent],
    is_match: impl Fn(NodeNo, Notice) -> bool,
) -> Option<usize> {
    events.iter().rposition(|event| match event.kind {
        EventKind::Notice(node, notice) => is_match(node, notice),
        _ => false,
    })
}

/// Returns the index of a node's last exit, unless it has started again since.
fn final_exit(events: &[TraceEvent], node: NodeNo) -> Option<usize> {
    let last = events
        .iter()
        .rposition(|event| event.kind.node() == Some(node) && event.kind.is_start_or_exit())?;
    if matches!(events[last].kind, EventKind::Started(..)) { None } else { Some(last) }
}

/// Suggests similar conditions that were true at some point in the run.
pub(super) fn similar_conditions(explainer: &Explainer<'_>, subject: &Subject) -> Vec<String> {
    let Subject::Condition(condition) = subject else { return Vec::new() };
    let trace = explainer.trace;
    let name = |node| explainer.names.name(node);

    // Each notice of the kind that the question is about yields a suggestion.
    let mut suggestions: Vec<String> = Vec::new();
    for event in trace.events.iter().filter(|event| !event.is_loaded_state) {
        let EventKind::Notice(node, notice) = event.kind else { continue };
        let text = match (condition, notice) {
            (Condition::PeerStatus(_, _, PeerStatus::Fail), Notice::Fail { peer: about, .. }) => {
                trace.node(about).map(|peer| format!("`{} sees {} fail`", name(node), name(peer)))
            }
            (Condition::PeerStatus(_, _, PeerStatus::Pfail), Notice::Pfail { peer: about, .. }) => {
                trace.node(about).map(|peer| format!("`{} sees {} pfail`", name(node), name(peer)))
            }
            (Condition::PeerStatus(_, _, PeerStatus::Master), Notice::Promoted { .. }) => {
                Some(format!("`{0} sees {0} master`", name(node)))
            }
            (Condition::State(..) | Condition::Cluster(_), Notice::State { ok: false, .. }) => {
                Some(format!("`{} state fail`", name(node)))
            }
            _ => None,
        };
        if let Some(text) = text
            && !suggestions.contains(&text)
        {
            suggestions.push(text);
        }
    }

    // List suggestions about the same node first.
    let prefix = match condition {
        Condition::PeerStatus(node, ..) | Condition::State(node, _) => format!("`{} ", name(*node)),
        _ => String::new(),
    };
    suggestions.shared_sort_by_key(|text| !text.starts_with(&prefix));
    suggestions.truncate(MAX_SUGGESTIONS);
    suggestions
}
