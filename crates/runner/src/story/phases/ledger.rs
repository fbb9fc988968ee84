//! The state of a recorded run at one time, with an index of its earlier and later decisions.

use std::collections::BTreeMap;

use crate::story::{Act, Story, StoryEvent};
use sim_engine::network::graph::Paths;
use sim_engine::network::{NodeNo, Site};
use sim_engine::world::{Fault, View};
use sim_node::effect::Notice;
use sim_store::id::NodeIx;
use sim_store::time::Time;

/// A series of related events.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Series {
    /// Faults, and the starts and exits of processes.
    Disturbances,
    /// The steps of a replica's elections, and the starts of its process, which reset them.
    Elections(NodeNo),
    /// The promotions that replace a master.
    Replacements(NodeIx),
    Promotions(NodeNo),
    ClockSteps(NodeNo),
    Sleeps(NodeNo),
    /// A node's process starts, or finishes loading.
    Starts(NodeNo),
    /// A node's process starts or is resumed.
    Returns(NodeNo),
    /// Any node marks this one as FAIL.
    Detections(NodeIx),
    /// A replica requests votes in this epoch.
    Ballots(u64),
    /// The first node marks the second as FAIL.
    Failures(NodeNo, NodeIx),
    /// The first node clears FAIL for the second, or reassigns its slots.
    Recoveries(NodeNo, NodeIx),
}

pub(super) struct Ledger<'s> {
    pub(super) story: &'s Story<'s>,
    pub(super) now: Time,
    pub(super) view: View,
    paths: Paths,
    /// The events without the failure reports, which are most of a large story.
    events: Vec<&'s StoryEvent>,
    applied: usize,
    index: BTreeMap<Series, Vec<&'s StoryEvent>>,
}

impl<'s> Ledger<'s> {
    pub(super) fn new(story: &'s Story<'s>) -> Ledger<'s> {
        let events: Vec<_> =
            story.turns.iter().filter(|event| !event.act.is_about_report()).collect();
        let mut index: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for &event in &events {
            for series in series_of(&event.act) {
                index.entry(series).or_default().push(event);
            }
        }

        let view = story.initial_view().clone();
        let paths = Paths::new(story.plan.nodes.len() as u32);
        Ledger { story, now: Time::ZERO, view, paths, events, applied: 0, index }
    }

    /// Moves forward to the state after all events up to `now`.
    pub(super) fn seek(&mut self, now: Time) {
        self.now = now;
        while let Some(event) = self.events.get(self.applied)
            && event.at <= now
        {
            event.act.apply_to(&mut self.view);
            if let Act::Fault(fault) = &event.act {
                fault.change_paths(&mut self.paths);
            }
            self.applied += 1;
        }
    }

    /// Returns the time of the next event that can change what `node` waits for, or else `end`.
    pub(super) fn next_change(
        &self,
        node: Option<NodeNo>,
        master: Option<NodeIx>,
        end: Time,
    ) -> Time {
        let mut upcoming = self.events[self.applied..].iter().take_while(|event| event.at < end);
        let next = upcoming.find(|event| match event.act {
            Act::Notice(observer, _) if Some(observer) == node => true,
            Act::Notice(
                _,
                Notice::Pfail { about, .. }
                | Notice::Fail { about, .. }
                | Notice::PfailCleared(about)
                | Notice::FailCleared(about),
            ) => Some(about) == master,
            Act::Notice(observer, Notice::Role { of, .. }) => {
                self.view.node(observer).id() == Some(of)
            }
            Act::Notice(_, Notice::Settings(_) | Notice::Asleep(_) | Notice::Stalled(_)) => true,
            Act::Notice(
                _,
                Notice::Vote { .. }
                | Notice::VoteReceived { .. }
                | Notice::VoteRefused { .. }
                | Notice::State { .. },
            ) => false,
            _ => event.matters(),
        });
        next.map_or(end, |event| event.at)
    }

    /// Returns the events of a series up to now, and the later ones.
    fn split(&self, series: Series) -> (&[&'s StoryEvent], &[&'s StoryEvent]) {
        let events = self.index.get(&series).map_or(&[][..], Vec::as_slice);
        events.split_at(events.partition_point(|event| event.at <= self.now))
    }

    /// Returns the number of events of a series in the whole run.
    pub(super) fn count(&self, series: Series) -> usize {
        self.index.get(&series).map_or(0, Vec::len)
    }

    pub(super) fn last(&self, series: Series) -> Option<&'s StoryEvent> {
        self.split(series).0.last().copied()
    }

    pub(super) fn next(&self, series: Series) -> Option<&'s StoryEvent> {
        self.split(series).1.first().copied()
    }

    /// Returns the node that has this ID, if it is running and neither paused nor asleep.
    pub(super) fn responsive(&self, id: NodeIx) -> Option<NodeNo> {
        self.view
            .named(id)
            .filter(|&node| self.view.node(node).is_responsive() && !self.is_asleep(node))
    }

    fn is_asleep(&self, node: NodeNo) -> bool {
        let Some(&StoryEvent { at, act: Act::Notice(_, Notice::Asleep(span)), .. }) =
            self.last(Series::Sleeps(node))
        else {
            return false;
        };
        self.now < at + span && !self.happened_since(Series::Starts(node), at)
    }

    pub(super) fn happened_since(&self, series: Series, since: Time) -> bool {
        self.last(series).is_some_and(|event| event.at >= since)
    }

    /// Returns true if the peer is responsive, and no path between it and `node` is cut.
    pub(super) fn reaches(&self, node: NodeNo, peer: NodeIx) -> bool {
        let is_open = |from, to| !self.paths.between(Site::Node(from), Site::Node(to)).is_closed();
        self.responsive(peer)
            .is_some_and(|peer| peer == node || is_open(node, peer) && is_open(peer, node))
    }
}

fn series_of(act: &Act) -> Vec<Series> {
    match *act {
        Act::Started(node, _) => {
            vec![
                Series::Disturbances,
                Series::Elections(node),
                Series::Starts(node),
                Series::Returns(node),
            ]
        }
        Act::Fault(Fault::Clock(node, _) | Fault::ClockJump(node, _)) => {
            vec![Series::Disturbances, Series::ClockSteps(node)]
        }
        Act::Fault(Fault::Resume(node)) => vec![Series::Disturbances, Series::Returns(node)],
        Act::Fault(_) | Act::Crashed(_) | Act::Ended(..) => vec![Series::Disturbances],
        Act::Notice(node, notice) => match notice {
            Notice::Election { epoch, .. } => {
                vec![Series::Elections(node), Series::Ballots(epoch.0)]
            }
            Notice::Candidate { .. } | Notice::DataTooOld { .. } => {
                vec![Series::Elections(node)]
            }
            Notice::Promoted { over, .. } => {
                vec![Series::Elections(node), Series::Replacements(over), Series::Promotions(node)]
            }
            Notice::Asleep(_) => vec![Series::Disturbances, Series::Sleeps(node)],
            Notice::Stalled(_) => vec![Series::Disturbances],
            Notice::Serving => vec![Series::Starts(node)],
            Notice::Fail { about, .. } => {
                vec![Series::Failures(node, about), Series::Detections(about)]
            }
            Notice::FailCleared(about) | Notice::Slots { from: Some(about), .. } => {
                vec![Series::Recoveries(node, about)]
            }
            _ => Vec::new(),
        },
        _ => Vec::new(),
    }
}
