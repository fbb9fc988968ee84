//! Distinguishes a change to a pending election from a new election. Both have the same notice.

use std::collections::BTreeMap;

use crate::trace::{EventKind, TraceEvent};
use sim_core::{Span, Time};
use sim_engine::{Fault, NodeNo};
use sim_node::Notice;

/// An election that is due can still move until the next cron run starts it.
const CRON_SLACK: Span = Span::millis(300);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Rescheduling {
    /// The index of the event that first scheduled the election.
    pub(super) original: usize,
    pub(super) is_later: bool,
}

#[derive(Debug, Clone)]
struct PendingElection {
    original: usize,
    due: Time,
}

#[derive(Debug, Clone, Default)]
pub(super) struct Reschedulings {
    pending: BTreeMap<NodeNo, PendingElection>,
    pub(super) by_event: BTreeMap<usize, Rescheduling>,
}

impl Reschedulings {
    pub(super) fn apply(&mut self, index: usize, event: &TraceEvent) {
        match event.kind {
            EventKind::Notice(node, Notice::ElectionScheduled { delay, .. }) => {
                let due = event.at + delay.span();
                if let Some(pending) = self.pending.get_mut(&node)
                    && event.at <= pending.due + CRON_SLACK
                {
                    let is_later = due > pending.due;
                    self.by_event
                        .insert(index, Rescheduling { original: pending.original, is_later });
                    pending.due = due;
                } else {
                    self.pending.insert(node, PendingElection { original: index, due });
                }
            }
            EventKind::Notice(
                node,
                Notice::Election { .. } | Notice::ManualFailover(_) | Notice::MasterSwitched(_),
            )
            | EventKind::Fault(Fault::Clock(node, _) | Fault::ClockJump(node, _))
            | EventKind::Started(node, _) => {
                self.pending.remove(&node);
            }
            _ => {}
        }
    }
}
