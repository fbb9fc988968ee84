//! Which messages do not arrive, or late, as far as that matters to a node at that moment.

use std::collections::BTreeSet;
use std::iter::Peekable;
use std::slice::Iter;

use crate::page::event::{PageEvent, PageEventKind};
use sim_engine::network::NodeNo;
use sim_engine::world::View;
use sim_node::wire::packet::MessageType;
use sim_runner::story::deliveries::{Half, MissedReport};
use sim_runner::story::{Story, Turn};
use sim_store::id::NodeIx;
use sim_store::time::Time;

/// What became of messages, and the beliefs of all nodes at the moment.
pub(super) struct Fates<'a> {
    story: &'a Story<'a>,
    view: View,
    reports: Peekable<Iter<'a, MissedReport>>,
    /// Undelivered failure reports that are shown already, as (receiver, reporter, suspect).
    told: BTreeSet<(NodeNo, NodeNo, NodeIx)>,
}

impl<'a> Fates<'a> {
    pub(super) fn of(story: &'a Story<'a>) -> Fates<'a> {
        let reports = story.deliveries.missed().iter().peekable();
        Fates { story, view: story.opening().clone(), reports, told: BTreeSet::new() }
    }

    /// The beliefs of all nodes at the moment.
    pub(super) fn view(&self) -> &View {
        &self.view
    }

    /// Takes note of the next turn.
    pub(super) fn pass(&mut self, turn: &Turn) {
        turn.act.show_to(&mut self.view);
    }

    /// The reports that were sent before a time, would count, and do not come.
    pub(super) fn unheard(&mut self, until: Time) -> Vec<PageEvent> {
        let mut unheard = Vec::new();
        while let Some(&report) = self.reports.next_if(|report| report.sent < until) {
            let MissedReport { sent, by, to, about } = report;
            let Some(whom) = self.story.node(about) else { continue };
            if self.counts(&report) && self.told.insert((to, by, about)) {
                let what = PageEventKind::Unheard { node: to.0, about: whom.0, by: by.0 };
                unheard.push(PageEvent { at: sent.0, found: false, sent: None, what });
            }
        }
        unheard
    }

    /// Whether a report would be one more for a node that suspects the same one.
    fn counts(&self, &MissedReport { by, to, about, .. }: &MissedReport) -> bool {
        let its = self.view.node(to);
        let is_news =
            |by: NodeIx| its.owns_slots(by) && !its.reporters(about).any(|reporter| reporter == by);
        its.answers() && its.suspects(about) && self.view.node(by).name().is_some_and(is_news)
    }

    /// The nodes that do not hear in time what a node sends with a turn, although they answer.
    pub(super) fn missed(&self, turn: &Turn, kind: MessageType) -> Vec<u32> {
        let Some(node) = turn.act.node() else { return Vec::new() };
        let Some(reached) = self.story.deliveries.reached(node, kind, turn.at) else {
            return Vec::new();
        };
        let its = self.view.node(node);
        let misses = |other: NodeNo, name: NodeIx| {
            let is_meant = kind != MessageType::AuthRequest || its.owns_slots(name);
            other != node && its.knows(name) && is_meant && !reached.contains(&other)
        };
        let others = self.view.nodes().filter(|(_, other)| other.answers());
        let missed = others.filter(|(no, other)| other.name().is_some_and(|it| misses(*no, it)));
        missed.map(|(no, _)| no.0).collect()
    }

    /// Which half of an exchange does not get through, where a node suspects another one that answers.
    pub(super) fn broken(&self, turn: &Turn, about: NodeIx) -> Option<&'static str> {
        let answers = self.story.node(about).is_some_and(|about| self.view.node(about).answers());
        let half = self.story.deliveries.broken(turn.event, turn.act.node()?, about);
        half.filter(|_| answers).map(|half| match half {
            Half::Ping => "ping",
            Half::Pong => "pong",
        })
    }

    /// When the message was sent of which something comes, if it was late.
    pub(super) fn sent_late(&self, turn: &Turn, what: &PageEventKind) -> Option<u64> {
        let is_message = match what {
            PageEventKind::Reported { .. }
            | PageEventKind::Vote { .. }
            | PageEventKind::Denied { .. } => true,
            PageEventKind::Fail { by, .. } => by.is_some(),
            _ => false,
        };
        let sent = self.story.deliveries.late(turn.event).filter(|_| is_message);
        sent.map(|sent| sent.0)
    }
}
