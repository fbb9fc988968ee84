//! Finds the dropped and delayed bus messages that affect failure detection or an election.

use std::collections::BTreeSet;
use std::iter::Peekable;
use std::slice::Iter;

use crate::page::event::{Heartbeat, PageEvent, PageEventKind};
use sim_engine::network::NodeNo;
use sim_engine::world::View;
use sim_node::wire::packet::MessageType;
use sim_runner::story::deliveries::{Half, MissedReport};
use sim_runner::story::{Story, StoryEvent};
use sim_store::id::NodeIx;
use sim_store::time::Time;

/// Replays the nodes' views to decide which undelivered messages matter.
pub(super) struct DeliveryTracker<'a> {
    story: &'a Story<'a>,
    view: View,
    reports: Peekable<Iter<'a, MissedReport>>,
    /// The undelivered failure reports that have already been emitted, as (receiver, reporter,
    /// suspect).
    emitted: BTreeSet<(NodeNo, NodeNo, NodeIx)>,
}

impl<'a> DeliveryTracker<'a> {
    pub(super) fn of(story: &'a Story<'a>) -> DeliveryTracker<'a> {
        let reports = story.deliveries.missed().iter().peekable();
        DeliveryTracker {
            story,
            view: story.initial_view().clone(),
            reports,
            emitted: BTreeSet::new(),
        }
    }

    pub(super) fn view(&self) -> &View {
        &self.view
    }

    /// Applies the next event to the tracked views.
    pub(super) fn apply(&mut self, event: &StoryEvent) {
        event.act.apply_to(&mut self.view);
    }

    /// Returns the undelivered failure reports sent before `until` that would have counted towards
    /// a quorum.
    pub(super) fn undelivered_reports(&mut self, until: Time) -> Vec<PageEvent> {
        let mut unheard = Vec::new();
        while let Some(&report) = self.reports.next_if(|report| report.sent < until) {
            let MissedReport { sent, by, to, about } = report;
            let Some(suspect) = self.story.node(about) else { continue };
            if self.counts(&report) && self.emitted.insert((to, by, about)) {
                let what = PageEventKind::Unheard { node: to.0, about: suspect.0, by: by.0 };
                unheard.push(PageEvent::new(sent.0, what));
            }
        }
        unheard
    }

    /// Returns true if the report would have counted: the receiver has flagged the same node as
    /// PFAIL and has no report from this master yet.
    fn counts(&self, &MissedReport { by, to, about, .. }: &MissedReport) -> bool {
        let receiver = self.view.node(to);
        let is_new = |by: NodeIx| {
            receiver.owns_slots(by) && !receiver.reporters(about).any(|reporter| reporter == by)
        };
        receiver.is_responsive()
            && receiver.suspects(about)
            && self.view.node(by).id().is_some_and(is_new)
    }

    /// Returns the responsive nodes that miss the message sent by this event, or receive it too
    /// late.
    pub(super) fn missed(&self, event: &StoryEvent, kind: MessageType) -> Vec<u32> {
        let Some(node) = event.act.node() else { return Vec::new() };
        let Some(reached) = self.story.deliveries.reached(node, kind, event.at) else {
            return Vec::new();
        };
        let sender = self.view.node(node);

        let mut missed = Vec::new();
        for (peer, peer_view) in self.view.nodes() {
            let Some(id) = peer_view.id() else { continue };
            if peer == node || !peer_view.is_responsive() || !sender.knows(id) {
                continue;
            }
            // A vote request only matters to the masters that can vote.
            let is_recipient = kind != MessageType::AuthRequest || sender.owns_slots(id);
            if is_recipient && !reached.contains(&peer) {
                missed.push(peer.0);
            }
        }
        missed
    }

    /// Returns whether the ping or the pong was blocked, or `None` if the suspected node really is
    /// unresponsive.
    pub(super) fn blocked_direction(&self, event: &StoryEvent, about: NodeIx) -> Option<Heartbeat> {
        let suspect = self.story.node(about)?;
        if !self.view.node(suspect).is_responsive() {
            return None;
        }
        match self.story.deliveries.lost_half(event.event, event.act.node()?, about)? {
            Half::Ping => Some(Heartbeat::Ping),
            Half::Pong => Some(Heartbeat::Pong),
        }
    }

    /// If the event was caused by a delayed message, returns the time that the message was sent.
    pub(super) fn sent_late(&self, event: &StoryEvent, what: &PageEventKind) -> Option<u64> {
        let is_message = match what {
            PageEventKind::Reported { .. }
            | PageEventKind::Vote { .. }
            | PageEventKind::Denied { .. } => true,
            PageEventKind::Fail { by, .. } => by.is_some(),
            _ => false,
        };
        if !is_message {
            return None;
        }
        self.story.deliveries.late(event.event).map(|sent| sent.0)
    }
}
