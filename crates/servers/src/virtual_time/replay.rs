//! Replays a [`ServerTrace`] to the consumers of simulated runs, so that measures, timelines and pages
//! are defined once for real and simulated nodes.

use std::collections::BTreeSet;
use std::ops::DerefMut;

use crate::virtual_time::events::{self, BUG_REPORT_START, EventSink};
use crate::virtual_time::{ServerTrace, ServerTraceEvent};
use sim_analysis::trace::{EventKind, ObservedTrace};
use sim_core::{EventId, Ids, Span, Time, Wall};
use sim_engine::{
    Fault, LinkKind, NodeNo, Observer, RecordPayload, ServiceUpdate, Subscription, WorldRecord,
};
use sim_node::{LinkId, Notice};
use sim_scenario::plan::Plan;

impl ServerTrace {
    /// Sends `observer` the [records](sim_engine) of faults, commands and notices.
    pub fn replay(&self, plan: &Plan, observer: &mut dyn Observer) {
        events::derive_events(plan, self, ObserverSink::new(plan, observer));
    }

    /// Adds the events of the run to a story.
    pub fn add_to(&self, plan: &Plan, trace: &mut ObservedTrace<'_>) {
        trace.data = self.data_record();
        events::derive_events(plan, self, TraceSink { trace, is_in_script: false });
    }
}

/// Converts events into the records of an observer, which `O` owns or borrows.
pub(super) struct ObserverSink<O> {
    pub(super) observer: O,
    subscription: Subscription,
    start: Wall,
    now: Time,
    /// The nodes that have crashed since they last started.
    crashed: BTreeSet<NodeNo>,
}

impl<O: DerefMut<Target: Observer>> ObserverSink<O> {
    pub(super) fn new(plan: &Plan, observer: O) -> Self {
        ObserverSink {
            subscription: observer.subscription(),
            observer,
            start: plan.header.start,
            now: Time::ZERO,
            crashed: BTreeSet::new(),
        }
    }

    fn record(&mut self, payload: RecordPayload<'_>, ids: &Ids) {
        // The fault, the bug report and the exit can all announce one crash. Only the first counts.
        match payload {
            RecordPayload::Crashed { node } if self.crashed.contains(&node) => return,
            RecordPayload::Crashed { node } => {
                self.crashed.insert(node);
            }
            RecordPayload::Started { node, .. } => {
                self.crashed.remove(&node);
            }
            _ => {}
        }

        if self.subscription.covers(&payload) {
            let record = WorldRecord {
                at: self.now,
                wall: self.start + Span(self.now.0),
                event: EventId::EXTERNAL,
                cause: EventId::EXTERNAL,
                payload,
            };
            self.observer.record(&record, ids);
        }
    }
}

impl<O: DerefMut<Target: Observer>> EventSink for ObserverSink<O> {
    fn begin(&mut self, at: Time, event: &ServerTraceEvent, ids: &Ids) {
        self.now = at;
        let what = match *event {
            ServerTraceEvent::Command(node, ref args) => {
                RecordPayload::Command { node, client: LinkId(0), kind: LinkKind::Call, args }
            }
            // A measurement starts when the crash does. The exit follows the bug report, and it is
            // not traced on the wall clock.
            ServerTraceEvent::Fault(Fault::Crash(node)) => RecordPayload::Crashed { node },
            ServerTraceEvent::Log(node, ref line) if line.contains(BUG_REPORT_START) => {
                RecordPayload::Crashed { node }
            }
            _ => return,
        };
        self.record(what, ids);
    }

    fn update_service(&mut self, node: NodeNo, update: ServiceUpdate<'_>, ids: &Ids) {
        self.record(RecordPayload::Service(node, update), ids);
    }

    fn push(&mut self, kind: EventKind, _: bool, ids: &Ids) {
        if let Some(what) = kind.payload() {
            self.record(what, ids);
        }
    }
}

struct TraceSink<'s, 'p> {
    trace: &'s mut ObservedTrace<'p>,
    is_in_script: bool,
}

impl EventSink for TraceSink<'_, '_> {
    fn begin(&mut self, at: Time, event: &ServerTraceEvent, _: &Ids) {
        self.is_in_script |= matches!(event, ServerTraceEvent::Step(_));
        self.trace.begin_event(at, matches!(event, ServerTraceEvent::Command(..)));
    }

    fn update_service(&mut self, node: NodeNo, update: ServiceUpdate<'_>, _: &Ids) {
        self.trace.push_service_change(node, update);
    }

    fn push(&mut self, kind: EventKind, is_initial_state: bool, ids: &Ids) {
        // A timeline begins with the first action, and setting up the cluster does not count.
        let is_action = matches!(
            kind,
            EventKind::Fault(_) | EventKind::Notice(_, Notice::AdminCommandReceived(_))
        );
        if is_action && !self.is_in_script {
            return;
        }

        let is_only_for_checker = matches!(
            kind,
            EventKind::Notice(
                _,
                Notice::AdminCommandSucceeded(_)
                    | Notice::MasterLink { .. }
                    | Notice::SlotsImported { .. }
                    | Notice::Stalled(_)
                    | Notice::Serving
            )
        );
        if !is_only_for_checker {
            self.trace.push(kind, is_initial_state, ids);
        }
    }
}
