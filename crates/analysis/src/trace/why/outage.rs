//! Explains why an outage lasts until the end of the run, and suggests a fix.

use crate::trace::EventKind;
use crate::trace::shard::{PhaseKind, TraceCursor};
use crate::trace::why::Explainer;
use crate::trace::why::target::ConditionInterval;
use sim_core::NodeIx;
use sim_engine::NodeNo;
use sim_node::Notice;
use sim_scenario::durations::offset;

/// The maximum number of "no failover" notes.
const NOTES_MAX: usize = 2;

impl Explainer<'_> {
    /// Returns notes on why an outage never ends: no replica takes over, a node missed the
    /// failover, or nodes have stale addresses.
    pub(super) fn outage_notes(
        &self,
        targets: &[usize],
        interval: &ConditionInterval,
    ) -> Vec<String> {
        let Some(&target) = targets.last() else { return Vec::new() };
        let kind = &self.trace.events[target].kind;
        let is_outage = matches!(
            kind,
            EventKind::Notice(_, Notice::State { ok: false, .. })
                | EventKind::StaleAddresses { .. }
        );
        if !is_outage || interval.to.is_some() {
            return Vec::new();
        }

        if let Some(hint) = self.stale_address_hint(self.causes.transitive_causes([target])) {
            return vec![hint];
        }

        // The first node to refuse clients may have recovered while others have not.
        let EventKind::Notice(first_to_refuse, _) = *kind else { return Vec::new() };
        let end = self.trace.events.len();
        let cursor = TraceCursor::before(self.trace, end);
        let view = &cursor.view;
        let mut candidates = [first_to_refuse].into_iter().chain(self.trace.plan.roster.members());
        let observer = candidates
            .find(|&node| view.node(node).is_responsive() && !view.node(node).state_ok())
            .unwrap_or(first_to_refuse);

        let observer_view = view.node(observer);
        let failed =
            observer_view.voters().into_iter().filter(|&id| observer_view.marks_failed(id));
        failed
            .take(NOTES_MAX)
            .filter_map(|id| self.note_on_failed_master(&cursor, observer, id))
            .collect()
    }

    /// Explains why `observer` still assigns slots to a failed master at the end of the run.
    fn note_on_failed_master(
        &self,
        cursor: &TraceCursor<'_>,
        observer: NodeNo,
        id: NodeIx,
    ) -> Option<String> {
        if let Some((successor, promoted)) = cursor.successor(id) {
            let kind = cursor.explain_fail_flag(observer, id, self.trace.ended_at).kind;
            if kind == PhaseKind::Unexplained {
                return None;
            }
            return Some(format!(
                "{} took over from {} at {}, but {}",
                self.names.name(successor),
                self.name_of(id),
                offset(promoted, self.time_origin),
                kind.reason(&self.names)
            ));
        }

        let (claim, obstacle) = self.explain_not_replaced(self.trace.node(id)?, cursor.position());
        let because =
            obstacle.reason.or_else(|| self.recorded_obstacle(&claim, &obstacle.events))?;
        Some(format!("{claim}, because {because}"))
    }
}
