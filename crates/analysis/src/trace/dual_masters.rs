//! Finds the masters that claimed the same slots, and the config epochs that decided between them.

use crate::trace::{EventKind, Trace};
use sim_core::{Slot, SlotSet, Span, Time};
use sim_engine::{NodeNo, NodeView, StaleMasterPeriod, View};
use sim_node::Notice;

/// A period of [doomed writes](StaleMasterPeriod), seen from both masters.
#[derive(Debug, Clone)]
pub(super) struct DualMasterPeriod {
    pub(super) loser: NodeNo,
    pub(super) winner: NodeNo,
    pub(super) slots: SlotSet,
    pub(super) from: Time,
    to: Time,
    /// The time for which both masters served the slots.
    pub(super) overlap: Span,
    /// True if both still serve them at the end of the run.
    pub(super) is_ongoing: bool,
    /// The time at which the loser gave up the slots.
    pub(super) decided_at: Option<Time>,
    /// The config epochs at that time, or at the end of the run.
    winner_epoch: u64,
    loser_epoch: u64,
}

impl DualMasterPeriod {
    /// Returns the contests in the order in which they began.
    pub(super) fn all(trace: &Trace<'_>) -> Vec<DualMasterPeriod> {
        let mut dual_periods =
            Vec::from_iter(trace.service.stale_periods.iter().map(DualMasterPeriod::new));
        if dual_periods.is_empty() {
            return dual_periods;
        }

        let mut view = trace.initial_view().clone();
        let mut now = Time::ZERO;
        let mut undecided: Vec<usize> = Vec::new();
        let mut begun = 0;
        for event in &trace.events {
            // Only these events change what a node serves.
            let is_relevant = match event.kind {
                EventKind::Notice(node, Notice::Slots { from, to, .. }) => {
                    [from, to].contains(&view.node(node).id())
                }
                EventKind::Notice(_, notice) => matches!(notice, Notice::State { .. }),
                _ => true,
            };
            if is_relevant {
                while dual_periods
                    .get(begun)
                    .is_some_and(|dual_period| dual_period.from <= event.at)
                {
                    undecided.push(begun);
                    begun += 1;
                }
                for &index in &undecided {
                    dual_periods[index].advance(now, event.at, &view);
                    dual_periods[index].check_decision(event.at, &event.kind, &view);
                }
                undecided.retain(|&index| dual_periods[index].decided_at.is_none());
                now = event.at;
            }
            event.kind.apply_except_reports(&mut view);
        }

        for index in undecided.into_iter().chain(begun..dual_periods.len()) {
            let dual_period = &mut dual_periods[index];
            dual_period.advance(now, trace.ended_at, &view);
            dual_period.is_ongoing =
                dual_period.to == trace.ended_at && dual_period.is_served_by_winner(&view);
        }
        dual_periods
    }

    fn new(period: &StaleMasterPeriod) -> DualMasterPeriod {
        DualMasterPeriod {
            loser: period.node,
            winner: period.successor,
            slots: period.slots.clone(),
            from: period.from,
            to: period.to,
            overlap: Span::ZERO,
            is_ongoing: false,
            decided_at: None,
            winner_epoch: 0,
            loser_epoch: 0,
        }
    }

    /// Returns the epochs of the winner and of the loser, if they explain the result.
    pub(super) fn deciding_epochs(&self) -> Option<(u64, u64)> {
        Some((self.winner_epoch, self.loser_epoch)).filter(|(winning, losing)| winning > losing)
    }

    /// Accounts for an interval in which the nodes' state is `view`.
    fn advance(&mut self, from: Time, to: Time, view: &View) {
        let (from, to) = (from.max(self.from), to.min(self.to));
        if from < to && self.is_served_by_winner(view) {
            self.overlap = self.overlap + to.since(from);
        }

        // A node that is down or starting has no epoch.
        if self.is_claimed(view.node(self.winner)) {
            self.winner_epoch = view.node(self.winner).config_epoch().0;
        }
        if self.is_claimed(view.node(self.loser)) {
            self.loser_epoch = view.node(self.loser).config_epoch().0;
        }
    }

    fn check_decision(&mut self, at: Time, kind: &EventKind, view: &View) {
        if let EventKind::Notice(node, Notice::Slots { first, last, from: Some(from), .. }) = *kind
            && node == self.loser
            && view.node(node).id() == Some(from)
            && self.slots.overlaps_range(first, last)
            && at > self.from
        {
            self.decided_at = Some(at);
        }
    }

    fn is_served_by_winner(&self, view: &View) -> bool {
        let winner = view.node(self.winner);
        winner.is_responsive() && winner.state_ok() && self.is_claimed(winner)
    }

    fn is_claimed(&self, view: &NodeView) -> bool {
        let first = self.slots.first_from(0).unwrap_or(Slot::FIRST);
        view.id().is_some() && view.slots().owner(first) == view.id()
    }
}
