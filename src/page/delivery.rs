//! Finds the dropped and delayed bus messages that affect failure detection or an election.

use std::collections::BTreeSet;
use std::iter::Peekable;
use std::slice::Iter;

use crate::page::event::{Heartbeat, PageEvent, PageEventKind};
use sim_analysis::trace::{MissedReport, PingOrPong, Trace, TraceEvent};
use sim_core::{NodeIx, Time};
use sim_engine::{NodeNo, View};
use sim_node::MessageType;

/// Replays the nodes' views to decide which undelivered messages matter.
pub(super) struct DeliveryTracker<'a> {
    trace: &'a Trace<'a>,
    view: View,
    reports: Peekable<Iter<'a, MissedReport>>,
    /// The undelivered failure reports that have already been emitted, as (receiver, reporter,
    /// suspect).
    emitted: BTreeSet<(NodeNo, NodeNo, NodeIx)>,
}

impl<'a> DeliveryTracker<'a> {
    pub(super) fn of(trace: &'a Trace<'a>) -> DeliveryTracker<'a> {
        let reports = trace.deliveries.missed_reports().iter().peekable();
        DeliveryTracker {
            trace,
            view: trace.initial_view().clone(),
            reports,
            emitted: BTreeSet::new(),
        }
    }

    pub(super) fn view(&self) -> &View {
        &self.view
    }

    /// Applies the next event to the tracked views.
    pub(super) fn apply(&mut self, event: &TraceEvent) {
        event.kind.apply_to(&mut self.view);
    }

    /// Returns the undelivered failure reports sent before `until` that would have counted towards
    /// a quorum.
    pub(super) fn undelivered_reports(&mut self, until: Time) -> Vec<PageEvent> {
        let mut undelivered = Vec::new();
        while let Some(&report) = self.reports.next_if(|report| report.sent_at < until) {
            let MissedReport { sent_at, reporter, to, suspect: about } = report;
            let Some(suspect) = self.trace.node(about) else { continue };
            if self.would_count(&report) && self.emitted.insert((to, reporter, about)) {
                let what = PageEventKind::Unheard { node: to.0, about: suspect.0, by: reporter.0 };
                undelivered.push(PageEvent::new(sent_at.0, what));
            }
        }
        undelivered
    }

    /// Returns true if the report would have counted: the receiver has flagged the same node as
    /// PFAIL and has no report from this master yet.
    fn would_count(&self, &MissedReport { reporter: by, to, suspect, .. }: &MissedReport) -> bool {
        let receiver = self.view.node(to);
        let is_new = |by: NodeIx| {
            receiver.owns_slots(by) && !receiver.reporters(suspect).any(|reporter| reporter == by)
        };
        receiver.is_responsive()
            && receiver.suspects(suspect)
            && self.view.node(by).id().is_some_and(is_new)
    }

    /// Returns the responsive nodes that miss the message sent by this event, or receive it too
    /// late.
    pub(super) fn missed_by(&self, event: &TraceEvent, kind: MessageType) -> Vec<u32> {
        let Some(node) = event.kind.node() else { return Vec::new() };
        let Some(reached) = self.trace.deliveries.timely_receivers(node, kind, event.at) else {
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
    pub(super) fn blocked_direction(&self, event: &TraceEvent, about: NodeIx) -> Option<Heartbeat> {
        let suspect = self.trace.node(about)?;
        if !self.view.node(suspect).is_responsive() {
            return None;
        }
        match self.trace.deliveries.lost_heartbeat(event.event, event.kind.node()?, about)? {
            PingOrPong::Ping => Some(Heartbeat::Ping),
            PingOrPong::Pong => Some(Heartbeat::Pong),
        }
    }

    /// If the event was caused by a delayed message, returns the time that the message was sent.
    pub(super) fn sent_late(&self, event: &TraceEvent, what: &PageEventKind) -> Option<u64> {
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
        self.trace.deliveries.late_send_time(event.event).map(|sent| sent.0)
    }
}
