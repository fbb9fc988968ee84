//! Finds the intervals in which a condition held, the events that changed its value, and the events
//! that kept it false.

use crate::story::why::Explainer;
use crate::story::why::subject::Subject;
use crate::story::{Act, Story, StoryEvent};
use sim_engine::network::NodeNo;
use sim_engine::world::Fault;
use sim_node::effect::Notice;
use sim_node::effect::notice::NodeRole;
use sim_scenario::condition::{Condition, PeerStatus, State};
use sim_store::id::NodeIx;
use sim_store::time::{Span, Time};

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
    pub(super) fn lasts_at(&self, at: Time) -> bool {
        self.from <= at && self.to.is_none_or(|to| at < to)
    }
}

/// Splits a run into the intervals in which the watched condition was true or false.
pub(super) fn intervals(story: &Story<'_>) -> Vec<ConditionInterval> {
    let changes = &story.changes;
    let interval = |(index, change): (usize, &super::super::Change)| ConditionInterval {
        holds: change.holds,
        from: change.at,
        to: changes.get(index + 1).map(|next| next.at),
        events_before: (index > 0).then_some(change.turns),
    };
    changes.iter().enumerate().map(interval).collect()
}

/// Returns the event that made the subject true or false at the start of `interval`.
pub(super) fn triggering_event(
    explainer: &Explainer<'_>,
    subject: &Subject,
    interval: &ConditionInterval,
    events: usize,
) -> Option<usize> {
    let story = explainer.story;
    let fits = |at: &usize| match subject {
        Subject::Condition(condition) => {
            could_cause(story, condition, interval.holds, &story.turns[*at])
        }
        Subject::Reply(inquiry) => explainer.may_change(inquiry, &story.turns[*at]),
    };
    let at = |event: &usize| story.turns[*event].at;
    let now = (0..events).rev().take_while(|event| at(event) == interval.from).find(fits);
    let may_lag = matches!(subject, Subject::Condition(_));
    let soon = || {
        let mut soon =
            (events..story.turns.len()).take_while(|it| at(it) <= interval.from + MAX_SAVE_DELAY);
        soon.find(|event| may_lag && fits(event))
    };
    // A process that starts or ends changes its whole view without a notice.
    let process = || {
        let mut simultaneous = (0..events).rev().take_while(|event| at(event) == interval.from);
        simultaneous.find(|&event| story.turns[event].act.ends_or_begins())
    };
    // An older event did not change the subject when it happened, so to name it would be a guess.
    let recent = (0..events).rev().take_while(|event| at(event) + MAX_SAVE_DELAY >= interval.from);
    now.or_else(process)
        .or_else(soon)
        .or_else(|| recent.clone().find(fits))
        .or_else(|| recent.clone().find(|&event| story.turns[event].is_external()))
}

/// Returns true if an event could have changed the condition's value to `holds`.
fn could_cause(story: &Story<'_>, condition: &Condition, holds: bool, event: &StoryEvent) -> bool {
    let is = |name: NodeIx, node: NodeNo| story.node(name) == Some(node);
    let own = event.act.node();
    match (condition, &event.act) {
        (Condition::Not(inner), _) => could_cause(story, inner, !holds, event),
        (Condition::Every(each) | Condition::Each(each), _) => {
            each.iter().any(|(_, inner)| could_cause(story, inner, holds, event))
        }
        (Condition::All(parts), _) => {
            parts.iter().any(|part| could_cause(story, part, holds, event))
        }
        (Condition::RangeOwner(from, to, _), Act::Notice(_, Notice::Slots { first, last, .. })) => {
            first <= to && from <= last
        }
        (Condition::Running(node, runs), act) => match act {
            Act::Started(actor, _) | Act::Fault(Fault::Resume(actor)) => {
                actor == node && *runs == holds
            }
            Act::Notice(actor, Notice::Serving) => actor == node && *runs == holds,
            Act::Crashed(who) | Act::Ended(who, _) | Act::Fault(Fault::Pause(who)) => {
                who == node && *runs != holds
            }
            _ => false,
        },
        (Condition::State(node, _), Act::Ended(who, _) | Act::Crashed(who)) => {
            !holds && who == node
        }
        (Condition::State(node, state), Act::Notice(who, Notice::State { ok, .. })) => {
            who == node && *ok == ((*state == State::Ok) == holds)
        }
        (Condition::Cluster(state), Act::Notice(_, Notice::State { ok, .. })) => {
            *ok == ((*state == State::Ok) == holds)
        }
        (Condition::Sees(node, ..) | Condition::Knows(node, _) | Condition::Field(node, ..), _)
            if own != Some(*node) =>
        {
            false
        }
        (Condition::Sees(_, whom, status), Act::Notice(_, notice)) => match (notice, status) {
            (Notice::Fail { about, .. }, PeerStatus::Fail) => holds && is(*about, *whom),
            (Notice::FailCleared(about), PeerStatus::Fail) => !holds && is(*about, *whom),
            (Notice::Pfail { about, .. }, PeerStatus::Pfail) => holds && is(*about, *whom),
            (Notice::PfailCleared(about) | Notice::Fail { about, .. }, PeerStatus::Pfail) => {
                !holds && is(*about, *whom)
            }
            (Notice::Pfail { about, .. } | Notice::Fail { about, .. }, PeerStatus::Ok) => {
                !holds && is(*about, *whom)
            }
            (Notice::PfailCleared(about) | Notice::FailCleared(about), PeerStatus::Ok) => {
                holds && is(*about, *whom)
            }
            (Notice::Promoted { .. }, PeerStatus::Master) => holds && own == Some(*whom),
            (Notice::Role { of, role }, PeerStatus::Master | PeerStatus::Replica) => {
                let is_master = *role == NodeRole::Master;
                is(*of, *whom) && is_master == ((*status == PeerStatus::Master) == holds)
            }
            (Notice::Role { of, .. }, PeerStatus::ReplicaOf(_)) => is(*of, *whom),
            (Notice::Known(about) | Notice::Stranger(about), PeerStatus::Unknown) => {
                !holds && is(*about, *whom)
            }
            (
                Notice::Known(about) | Notice::Stranger(about),
                PeerStatus::Ok | PeerStatus::Handshake,
            ) => is(*about, *whom),
            (Notice::Forgotten(about), _) => {
                is(*about, *whom) && holds == (*status == PeerStatus::Unknown)
            }
            _ => false,
        },
        (Condition::SlotOwner(slot, _), Act::Notice(_, Notice::Slots { first, last, .. })) => {
            (first..=last).contains(&slot)
        }
        (Condition::SlotCount(node, ..), Act::Notice(who, Notice::Slots { .. })) => who == node,
        (Condition::NodesAgree, Act::Notice(_, Notice::Slots { .. })) => true,
        (Condition::EpochsDiffer, Act::Notice(_, Notice::ConfigEpoch { .. })) => true,
        (Condition::Knows(..), Act::Notice(_, notice)) => {
            matches!(notice, Notice::Known(_) | Notice::Stranger(_) | Notice::Forgotten(_))
        }
        (Condition::Field(_, field, ..), Act::Notice(_, notice)) => match field.0.as_str() {
            "cluster_known_nodes" => {
                matches!(notice, Notice::Known(_) | Notice::Stranger(_) | Notice::Forgotten(_))
            }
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
        },
        (Condition::Key(..) | Condition::Output(_), Act::Typed(_)) => true,
        _ => false,
    }
}

/// Returns the events that kept a condition false before `until`.
pub(super) fn obstacles(explainer: &Explainer<'_>, subject: &Subject, until: Time) -> Vec<usize> {
    let Subject::Condition(condition) = subject else { return Vec::new() };
    let story = explainer.story;
    let end = story.turns.partition_point(|event| event.at < until);
    let begin = explainer.hindsight.first.min(end);
    let last = |fits: &dyn Fn(NodeNo, Notice) -> bool| {
        story.turns[..end].iter().rposition(|event| match event.act {
            Act::Notice(node, notice) => fits(node, notice),
            _ => false,
        })
    };
    let down_event = |it: NodeNo| {
        let is_process_event =
            |event: &&StoryEvent| event.act.node() == Some(it) && event.act.ends_or_begins();
        let last = story.turns[..end].iter().rfind(is_process_event);
        last.filter(|event| !matches!(event.act, Act::Started(..)))
            .and_then(|gone| story.turns.iter().position(|event| std::ptr::eq(event, gone)))
    };
    let suspicions = |peer: NodeNo| -> Vec<usize> {
        let is_match = |event: &StoryEvent| match event.act {
            Act::Notice(_, Notice::Pfail { about, .. }) => story.node(about) == Some(peer),
            _ => false,
        };
        (begin..end).filter(|&at| is_match(&story.turns[at])).collect()
    };
    match condition {
        Condition::Sees(_, successor, PeerStatus::Master)
        | Condition::SlotOwner(_, Some(successor)) => {
            if let Some(gone) = down_event(*successor) {
                return vec![gone];
            }
            let own = last(&|node, notice| {
                let matters =
                    matches!(notice, Notice::DataTooOld { .. } | Notice::ElectionExpired { .. });
                node == *successor && matters
            });
            let master = explainer.master_of(*successor, end);
            let rival = last(&|node, notice| match notice {
                Notice::Promoted { over, .. } => node != *successor && story.node(over) == master,
                _ => false,
            });
            match (own.filter(|&at| at >= begin).or(rival), master) {
                (Some(turn), _) => vec![turn],
                (None, Some(master)) => suspicions(master),
                (None, None) => Vec::new(),
            }
        }
        Condition::Sees(_, whom, PeerStatus::Fail | PeerStatus::Pfail) => suspicions(*whom),
        Condition::State(node, State::Ok) => {
            let down = last(&|actor, notice| {
                actor == *node && matches!(notice, Notice::State { ok: false, .. })
            });
            down.or_else(|| down_event(*node)).into_iter().collect()
        }
        Condition::Cluster(State::Ok) => {
            last(&|_, notice| matches!(notice, Notice::State { ok: false, .. }))
                .into_iter()
                .collect()
        }
        Condition::Running(node, true) => down_event(*node).into_iter().collect(),
        _ => Vec::new(),
    }
}

/// Suggests similar conditions that were true at some point in the run.
pub(super) fn similar(explainer: &Explainer<'_>, subject: &Subject) -> Vec<String> {
    let Subject::Condition(condition) = subject else { return Vec::new() };
    /// The maximum number of suggestions.
    const MOST: usize = 4;
    let (story, name) = (explainer.story, |node| explainer.names.of_node(node));
    let mut found: Vec<String> = Vec::new();
    for event in story.turns.iter().filter(|event| !event.is_found) {
        let Act::Notice(node, notice) = event.act else { continue };
        let text = match (condition, notice) {
            (Condition::Sees(_, _, PeerStatus::Fail), Notice::Fail { about, .. }) => {
                story.node(about).map(|peer| format!("`{} sees {} fail`", name(node), name(peer)))
            }
            (Condition::Sees(_, _, PeerStatus::Pfail), Notice::Pfail { about, .. }) => {
                story.node(about).map(|peer| format!("`{} sees {} pfail`", name(node), name(peer)))
            }
            (Condition::Sees(_, _, PeerStatus::Master), Notice::Promoted { .. }) => {
                Some(format!("`{0} sees {0} master`", name(node)))
            }
            (Condition::State(..) | Condition::Cluster(_), Notice::State { ok: false, .. }) => {
                Some(format!("`{} state fail`", name(node)))
            }
            _ => None,
        };
        found.extend(text.filter(|text| !found.contains(text)));
    }
    // List suggestions about the same node first.
    let own = match condition {
        Condition::Sees(node, ..) | Condition::State(node, _) => format!("`{} ", name(*node)),
        _ => String::new(),
    };
    found.sort_by_key(|text| !text.starts_with(&own));
    found.truncate(MOST);
    found
}
