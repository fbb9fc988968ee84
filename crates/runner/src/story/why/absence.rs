//! Finds the periods in which a node was down, paused or partitioned.

use std::ops::Range;

use crate::story::cuts::Cuts;
use crate::story::{Act, Story};
use sim_engine::network::NodeNo;
use sim_engine::world::Fault;
use sim_node::effect::Notice;
use sim_store::shared_sort::SharedSort;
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
    pub(super) end_event: Option<usize>,
    /// True if the process kept running and only the network was cut.
    pub(super) is_cut: bool,
    /// True if the node continued under a new ID, so that the old ID never returned.
    pub(super) has_new_id: bool,
    /// The index of the event that starts the next `Absence`, or the end of the search range if
    /// there is none.
    pub(super) next_start_event: usize,
}

impl Absence {
    /// Returns the length of the period, ignoring any time after `until`.
    pub(super) fn length(&self, until: Time) -> Span {
        let end = match self.to {
            Some(to) if !self.has_new_id => to.min(until),
            _ => until,
        };
        end.since(self.from)
    }

    /// Returns the period as ended by `event` at time `at`.
    fn ended_by(self, event: usize, at: Time) -> Absence {
        Absence { to: Some(at), end_event: Some(event), ..self }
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
    let mut periods = absences_before(story, node, events.end);
    periods.retain(|absence| absence.end_event.is_none_or(|back| back >= events.start));
    periods.shared_sort_by_key(|absence| absence.start_event);

    // Link each period to the next one that does not overlap it.
    for index in 0..periods.len() {
        if let Some(end) = periods[index].to
            && let Some(next) = periods[index + 1..].iter().find(|later| later.from >= end)
        {
            periods[index].next_start_event = next.start_event;
        }
    }
    periods
}

/// Collects the periods before event `end` in which a node was down, asleep or cut off. The caller
/// sorts them and sets their `next_start_event`.
fn absences_before(story: &Story<'_>, node: NodeNo, end: usize) -> Vec<Absence> {
    let mut periods = Vec::new();
    let mut cuts = Cuts::default();
    let mut id = story.initial_view().node(node).id();
    // The periods that are still open. A node can be down and partitioned at once.
    let mut downtime: Option<Absence> = None;
    let mut partition: Option<Absence> = None;

    for (index, event) in story.turns[..end].iter().enumerate() {
        let starting_now = Absence {
            start_event: index,
            from: event.at,
            to: None,
            end_event: None,
            is_cut: false,
            has_new_id: false,
            next_start_event: end,
        };
        match event.act {
            Act::Ended(actor, _) | Act::Crashed(actor) | Act::Fault(Fault::Pause(actor))
                if actor == node =>
            {
                downtime.get_or_insert(starting_now);
            }
            Act::Started(actor, _) | Act::Fault(Fault::Resume(actor)) if actor == node => {
                if let Some(open) = downtime.take() {
                    periods.push(open.ended_by(index, event.at));
                }
            }
            Act::Notice(actor, Notice::Myself(new_id)) if actor == node => {
                let old_id = id.replace(new_id);
                if old_id.is_none_or(|old_id| old_id == new_id) {
                    continue;
                }
                // CLUSTER RESET HARD changes the ID without a restart.
                if !event.is_found {
                    periods.push(starting_now.ended_by(index, event.at));
                }
                if let Some(last) = periods.iter_mut().rfind(|period| !period.is_cut) {
                    last.has_new_id = true;
                }
            }
            Act::Notice(actor, Notice::Asleep(span)) if actor == node => {
                periods.push(Absence { to: Some(event.at + span), ..starting_now });
            }
            Act::Fault(ref fault) => {
                cuts.apply(fault, story.plan.roster.all());
                if cuts.is_cut_off_from_a_peer(node) {
                    partition.get_or_insert(Absence { is_cut: true, ..starting_now });
                } else if let Some(open) = partition.take() {
                    periods.push(open.ended_by(index, event.at));
                }
            }
            _ => {}
        }
    }

    periods.extend(downtime);
    periods.extend(partition);
    periods
}
