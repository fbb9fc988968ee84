//! Finds the periods in which a node was down, paused or partitioned.

use std::ops::Range;

use crate::story::timeline::cuts::Cuts;
use crate::story::{Act, Story};
use sim_engine::network::NodeNo;
use sim_engine::world::Fault;
use sim_node::effect::Notice;
use sim_store::time::{Span, Time};

/// A period in which a node could not reply to some or all of its peers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Absence {
    /// The index of the event at the start of the period.
    pub(super) start_event: usize,
    pub(super) from: Time,
    /// The end time, if the period ended.
    pub(super) to: Option<Time>,
    /// The event that ended the period, if any.
    pub(super) back: Option<usize>,
    /// True if the process kept running and only the network was cut.
    pub(super) is_cut: bool,
    /// True if the node continued under a new ID, so that the old ID never returned.
    pub(super) has_new_id: bool,
    /// The index of the event that starts the next `Absence`, or the end of the search range if
    /// there is none.
    pub(super) next: usize,
}

impl Absence {
    /// Returns the length of the period, ignoring any time after `until`.
    pub(super) fn length(&self, until: Time) -> Span {
        self.to.filter(|_| !self.has_new_id).unwrap_or(until).min(until).since(self.from)
    }

    /// Returns the length of the period, or `None` if it had not ended by `until`.
    pub(super) fn lasted(&self, until: Time) -> Option<Span> {
        self.to.filter(|&to| to <= until).map(|to| to.since(self.from))
    }

    /// Returns true if `other` started no later than `since` and spans the end of this period.
    pub(super) fn is_covered_by(&self, other: &Absence, since: Time) -> bool {
        if other.from > since {
            return false;
        }
        match self.to {
            Some(back) if !self.has_new_id => {
                other.from <= back && other.to.is_none_or(|to| to >= back)
            }
            _ => other.to.is_none(),
        }
    }
}

/// Returns the periods in which a node was unavailable, within a range of events.
pub(super) fn absences(story: &Story<'_>, node: NodeNo, events: Range<usize>) -> Vec<Absence> {
    let (mut found, mut cuts) = (Vec::<Absence>::new(), Cuts::default());
    let mut id = story.initial_view().node(node).name();
    let (mut away, mut cut): (Option<Absence>, Option<Absence>) = (None, None);
    let end = events.end;
    for (at, event) in story.turns[..end].iter().enumerate() {
        let begin = |is_cut| Absence {
            start_event: at,
            from: event.at,
            to: None,
            back: None,
            is_cut,
            has_new_id: false,
            next: end,
        };
        let over = |absence| Absence { to: Some(event.at), back: Some(at), ..absence };
        match event.act {
            Act::Ended(affected, _)
            | Act::Crashed(affected)
            | Act::Fault(Fault::Pause(affected))
                if affected == node =>
            {
                away = away.or_else(|| Some(begin(false)));
            }
            Act::Started(who, _) | Act::Fault(Fault::Resume(who)) if who == node => {
                found.extend(away.take().map(over));
            }
            Act::Notice(who, Notice::Myself(new)) if who == node => {
                let old = id.replace(new);
                if old.is_some_and(|old| old != new) {
                    // CLUSTER RESET HARD changes the ID without a restart.
                    found.extend((!event.is_found).then(|| over(begin(false))));
                    if let Some(last) = found.iter_mut().rfind(|it| !it.is_cut) {
                        last.has_new_id = true;
                    }
                }
            }
            Act::Notice(who, Notice::Asleep(span)) if who == node => {
                found.push(Absence { to: Some(event.at + span), ..begin(false) });
            }
            Act::Fault(ref fault) => {
                cuts.apply(fault, story.plan.roster.all());
                match cuts.is_cut_off_from_a_peer(node) {
                    true => cut = cut.or_else(|| Some(begin(true))),
                    false => found.extend(cut.take().map(over)),
                }
            }
            _ => {}
        }
    }
    found.extend(away.into_iter().chain(cut));
    found.retain(|absence| absence.back.is_none_or(|back| back >= events.start));
    found.sort_by_key(|absence| absence.start_event);
    for at in 0..found.len() {
        let is_later = |later: &&Absence| found[at].to.is_some_and(|to| later.from >= to);
        if let Some(next) = found[at + 1..].iter().find(is_later).map(|later| later.start_event) {
            found[at].next = next;
        }
    }
    found
}
