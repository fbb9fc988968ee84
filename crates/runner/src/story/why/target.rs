//! Finds when a condition held, which event changed it, and what blocked it.

use crate::story::why::Inquirer;
use crate::story::why::subject::Subject;
use crate::story::{Act, Story, Turn};
use sim_engine::network::NodeNo;
use sim_engine::world::Fault;
use sim_node::effect::Notice;
use sim_node::effect::notice::NodeRole;
use sim_scenario::condition::{Condition, Sight, State};
use sim_store::id::NodeIx;
use sim_store::time::{Span, Time};

/// The maximum delay between a change and its notice, which may wait for nodes.conf to be saved.
const SAVING: Span = Span::secs(1);

/// A period during which a condition had a constant value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Spell {
    pub(super) holds: bool,
    pub(super) from: Time,
    pub(super) to: Option<Time>,
    /// The number of events recorded before the interval, or `None` for the first interval.
    pub(super) turn: Option<usize>,
}

impl Spell {
    pub(super) fn lasts_at(&self, at: Time) -> bool {
        self.from <= at && self.to.is_none_or(|to| at < to)
    }
}

/// Splits a run into the intervals in which the watched condition was true or false.
pub(super) fn spells(story: &Story<'_>) -> Vec<Spell> {
    let changes = &story.changes;
    let spell = |(place, change): (usize, &super::super::Change)| Spell {
        holds: change.holds,
        from: change.at,
        to: changes.get(place + 1).map(|next| next.at),
        turn: (place > 0).then_some(change.turns),
    };
    changes.iter().enumerate().map(spell).collect()
}

/// Returns the event that started an interval.
pub(super) fn turn_of(
    inquirer: &Inquirer<'_>,
    subject: &Subject,
    spell: &Spell,
    turns: usize,
) -> Option<usize> {
    let story = inquirer.story;
    let fits = |at: &usize| match subject {
        Subject::Condition(condition) => makes(story, condition, spell.holds, &story.turns[*at]),
        Subject::Reply(inquiry) => inquirer.may_change(inquiry, &story.turns[*at]),
    };
    let at = |turn: &usize| story.turns[*turn].at;
    let now = (0..turns).rev().take_while(|turn| at(turn) == spell.from).find(fits);
    let is_told_later = matches!(subject, Subject::Condition(_));
    let soon = || {
        let mut soon = (turns..story.turns.len()).take_while(|it| at(it) <= spell.from + SAVING);
        soon.find(|turn| is_told_later && fits(turn))
    };
    let before = || (0..turns).rev().find(fits);
    let is_deed = |turn: &usize| story.turns[*turn].is_deed();
    now.or_else(soon).or_else(before).or_else(|| (0..turns).rev().find(is_deed))
}

/// Returns true if an event could have changed the condition's value to `holds`.
fn makes(story: &Story<'_>, condition: &Condition, holds: bool, turn: &Turn) -> bool {
    let is = |name: NodeIx, node: NodeNo| story.node(name) == Some(node);
    let own = turn.act.node();
    match (condition, &turn.act) {
        (Condition::Not(inner), _) => makes(story, inner, !holds, turn),
        (Condition::Every(each) | Condition::Each(each), _) => {
            each.iter().any(|(_, inner)| makes(story, inner, holds, turn))
        }
        (Condition::All(parts), _) => parts.iter().any(|part| makes(story, part, holds, turn)),
        (Condition::RangeOwner(from, to, _), Act::Notice(_, Notice::Slots { first, last, .. })) => {
            first <= to && from <= last
        }
        (Condition::Running(node, runs), act) => match act {
            Act::Started(who, _) | Act::Fault(Fault::Resume(who)) => who == node && *runs == holds,
            Act::Notice(who, Notice::Serving) => who == node && *runs == holds,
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
        (Condition::Sees(_, whom, sight), Act::Notice(_, notice)) => match (notice, sight) {
            (Notice::Fail { about, .. }, Sight::Fail) => holds && is(*about, *whom),
            (Notice::FailCleared(about), Sight::Fail) => !holds && is(*about, *whom),
            (Notice::Pfail { about, .. }, Sight::Pfail) => holds && is(*about, *whom),
            (Notice::PfailCleared(about) | Notice::Fail { about, .. }, Sight::Pfail) => {
                !holds && is(*about, *whom)
            }
            (Notice::Pfail { about, .. } | Notice::Fail { about, .. }, Sight::Ok) => {
                !holds && is(*about, *whom)
            }
            (Notice::PfailCleared(about) | Notice::FailCleared(about), Sight::Ok) => {
                holds && is(*about, *whom)
            }
            (Notice::Promoted { .. }, Sight::Master) => holds && own == Some(*whom),
            (Notice::Role { of, role }, Sight::Master | Sight::Replica) => {
                let is_master = *role == NodeRole::Master;
                is(*of, *whom) && is_master == ((*sight == Sight::Master) == holds)
            }
            (Notice::Role { of, .. }, Sight::ReplicaOf(_)) => is(*of, *whom),
            (Notice::Known(about) | Notice::Stranger(about), Sight::Unknown) => {
                !holds && is(*about, *whom)
            }
            (Notice::Known(about) | Notice::Stranger(about), Sight::Ok | Sight::Handshake) => {
                is(*about, *whom)
            }
            (Notice::Forgotten(about), _) => {
                is(*about, *whom) && holds == (*sight == Sight::Unknown)
            }
            _ => false,
        },
        (Condition::SlotOwner(slot, _), Act::Notice(_, Notice::Slots { first, last, .. })) => {
            (first..=last).contains(&slot)
        }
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

/// Returns the events that kept a condition from holding before `until`.
pub(super) fn obstacles(inquirer: &Inquirer<'_>, subject: &Subject, until: Time) -> Vec<usize> {
    let Subject::Condition(condition) = subject else { return Vec::new() };
    let story = inquirer.story;
    let end = story.turns.partition_point(|turn| turn.at < until);
    let begin = inquirer.known.first.min(end);
    let last = |fits: &dyn Fn(NodeNo, Notice) -> bool| {
        story.turns[..end].iter().rposition(|turn| match turn.act {
            Act::Notice(node, notice) => fits(node, notice),
            _ => false,
        })
    };
    let gone = |it: NodeNo| {
        let is_its = |turn: &&Turn| turn.act.node() == Some(it) && turn.act.ends_or_begins();
        let last = story.turns[..end].iter().rfind(is_its);
        last.filter(|turn| !matches!(turn.act, Act::Started(..)))
            .and_then(|gone| story.turns.iter().position(|turn| std::ptr::eq(turn, gone)))
    };
    let suspicions = |whom: NodeNo| -> Vec<usize> {
        let is_one = |turn: &Turn| match turn.act {
            Act::Notice(_, Notice::Pfail { about, .. }) => story.node(about) == Some(whom),
            _ => false,
        };
        (begin..end).filter(|&at| is_one(&story.turns[at])).collect()
    };
    match condition {
        Condition::Sees(_, heir, Sight::Master) | Condition::SlotOwner(_, Some(heir)) => {
            if let Some(gone) = gone(*heir) {
                return vec![gone];
            }
            let own = last(&|node, notice| {
                let matters =
                    matches!(notice, Notice::DataTooOld { .. } | Notice::ElectionExpired { .. });
                node == *heir && matters
            });
            let master = inquirer.master_of(*heir, end);
            let rival = last(&|node, notice| match notice {
                Notice::Promoted { over, .. } => node != *heir && story.node(over) == master,
                _ => false,
            });
            match (own.filter(|&at| at >= begin).or(rival), master) {
                (Some(turn), _) => vec![turn],
                (None, Some(master)) => suspicions(master),
                (None, None) => Vec::new(),
            }
        }
        Condition::Sees(_, whom, Sight::Fail | Sight::Pfail) => suspicions(*whom),
        Condition::State(node, State::Ok) => {
            let down = last(&|who, notice| {
                who == *node && matches!(notice, Notice::State { ok: false, .. })
            });
            down.or_else(|| gone(*node)).into_iter().collect()
        }
        Condition::Cluster(State::Ok) => {
            last(&|_, notice| matches!(notice, Notice::State { ok: false, .. }))
                .into_iter()
                .collect()
        }
        Condition::Running(node, true) => gone(*node).into_iter().collect(),
        _ => Vec::new(),
    }
}

/// Returns similar conditions that did hold, as suggestions.
pub(super) fn similar(inquirer: &Inquirer<'_>, subject: &Subject) -> Vec<String> {
    let Subject::Condition(condition) = subject else { return Vec::new() };
    /// The maximum number of suggestions.
    const MOST: usize = 4;
    let (story, name) = (inquirer.story, |node| inquirer.names.of_node(node));
    let mut found: Vec<String> = Vec::new();
    for turn in story.turns.iter().filter(|turn| !turn.is_found) {
        let Act::Notice(node, notice) = turn.act else { continue };
        let text = match (condition, notice) {
            (Condition::Sees(_, _, Sight::Fail), Notice::Fail { about, .. }) => {
                story.node(about).map(|whom| format!("`{} sees {} fail`", name(node), name(whom)))
            }
            (Condition::Sees(_, _, Sight::Pfail), Notice::Pfail { about, .. }) => {
                story.node(about).map(|whom| format!("`{} sees {} pfail`", name(node), name(whom)))
            }
            (Condition::Sees(_, _, Sight::Master), Notice::Promoted { .. }) => {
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
