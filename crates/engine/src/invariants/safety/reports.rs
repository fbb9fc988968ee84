//! Tracks the age of failure reports (§6.4).
//!
//! A report has no timestamp, so its validity starts when the receiver reads it. After a pause or a
//! partition, that can be long after the reporter has cleared its flag or lost its slots.

use std::collections::BTreeMap;

use crate::invariants::per_node::PerNode;
use crate::invariants::safety::EventContext;
use crate::network::NodeNo;
use crate::world::observe::{Fault, RecordPayload};
use sim_core::{NodeIx, Time};
use sim_node::Notice;

/// The time of the last event of some kind for each pair of nodes.
type PairTimes = BTreeMap<(NodeIx, NodeIx), Time>;

#[derive(Debug, Clone, Default)]
pub(super) struct ReportHistory {
    /// The time at which each reporter stopped flagging each peer.
    cleared_at: PairTimes,
    /// The time at which each node filed a new report, by reporter and peer.
    filed_at: BTreeMap<NodeNo, PairTimes>,
    /// The time at which each node saw each peer lose slots.
    slots_lost_at: PairTimes,
    /// The time at which each node read a backlog of messages. These can renew a report, which
    /// causes no notice.
    backlog_read_at: PerNode<Option<Time>>,
}

impl ReportHistory {
    /// Records the times that later determine whether a failure report was still valid.
    pub(super) fn record(&mut self, ctx: &EventContext<'_>) {
        let at = ctx.record.at;
        match ctx.record.payload {
            // The node now reads delayed messages, which can renew a report without a notice.
            RecordPayload::Fault(&(Fault::Resume(node) | Fault::Release(_, node))) => {
                *self.backlog_read_at.of(node) = Some(at);
            }
            RecordPayload::Notice { node, notice } => {
                let Some(id) = ctx.view(node).id() else { return };
                match notice {
                    Notice::PfailCleared(suspect) | Notice::FailCleared(suspect) => {
                        self.cleared_at.insert((id, suspect), at);
                    }
                    // Otherwise the reporter can only clear its flag later, and that time is used.
                    Notice::ReportAdded { suspect, reporter }
                        if self.cleared_at.contains_key(&(reporter, suspect)) =>
                    {
                        self.filed_at.entry(node).or_default().insert((reporter, suspect), at);
                    }
                    Notice::Slots { from: Some(owner), .. } => {
                        self.slots_lost_at.insert((id, owner), at);
                    }
                    Notice::DebugSleep(span) => *self.backlog_read_at.of(node) = Some(at + span),
                    _ => {}
                }
            }
            _ => {}
        }
    }

    /// Returns true if `node` may have read a report from `reporter` at or after `since`.
    ///
    /// Missing evidence counts as fresh, so that it cannot cause a false violation.
    pub(super) fn is_fresh(
        &self,
        ctx: &EventContext<'_>,
        node: NodeNo,
        reporter: NodeIx,
        about: NodeIx,
        since: Time,
    ) -> bool {
        let filed_at = self.filed_at.get(&node).and_then(|reports| reports.get(&(reporter, about)));
        // Reading a backlog of messages can renew a report without a notice.
        let last_read = filed_at.copied().max(self.backlog_read_at.get(node));
        if last_read.is_some_and(|at| at >= since) {
            return true;
        }

        // Gossip renews a report for as long as the reporter keeps its flag.
        let Some(sender) = ctx.state.view.named(reporter) else { return true };
        let view = ctx.view(sender);
        view.suspects(about)
            || view.marks_failed(about)
            || self.cleared_at.get(&(reporter, about)).is_none_or(|&at| at >= since)
    }

    /// Returns true if `reporter` has owned slots at or after `since`, in its own view or in that
    /// of `node`.
    pub(super) fn is_from_owner(
        &self,
        ctx: &EventContext<'_>,
        node: NodeNo,
        reporter: NodeIx,
        since: Time,
    ) -> bool {
        let view = ctx.view(node);
        let lost_slots = view.id().and_then(|id| self.slots_lost_at.get(&(id, reporter)));
        view.owns_slots(reporter)
            || lost_slots.is_some_and(|&at| at >= since)
            || ctx.state.ownership.had_slots_since(reporter, since)
    }
}
