//! Finds out what still prevents a promotion or a FAIL flag at the end of a run.

use crate::trace::EventKind;
use crate::trace::timeline::annotations::slots_of;
use crate::trace::why::no_failover::Blocker;
use crate::trace::why::target::ConditionInterval;
use crate::trace::why::{Explainer, Subject};
use sim_core::Slot;
use sim_engine::NodeNo;
use sim_node::{NodeRole, Notice};
use sim_scenario::condition::{Condition, PeerStatus};

impl Explainer<'_> {
    /// Explains a condition that is false up to event `end`. The change may have happened without
    /// reaching the observer, so that is ruled out first.
    pub(super) fn blocker(&self, condition: &Condition, end: usize) -> Option<Blocker> {
        match *condition {
            Condition::PeerStatus(observer, node, PeerStatus::Master) => {
                let is_observer_behind =
                    observer != node && self.view_before(end).node(node).role() == NodeRole::Master;
                if !is_observer_behind {
                    return self.explain_no_failover(node, end);
                }
                let because = format!("it has not learned that {} is one", self.names.name(node));
                Some(Blocker::new(because, self.last_promotion(node, end)))
            }
            Condition::SlotOwner(slot, Some(node)) => self.explain_not_owner(node, slot, end),
            Condition::PeerStatus(observer, node, PeerStatus::Fail) if observer == node => {
                Some(Blocker::new("a node never flags itself".to_owned(), Vec::new()))
            }
            Condition::PeerStatus(_, node, PeerStatus::Fail) => Some(
                self.fail_on_other_node(node, self.annotations.first_action, end)
                    .unwrap_or_else(|| self.explain_no_fail_flag(node, end)),
            ),
            _ => None,
        }
    }

    /// Explains why a later fault or command has not made the subject true again. Returns the
    /// statement, and a `Blocker` that has a reason.
    pub(super) fn later_blocker(
        &self,
        subject: &Subject,
        interval: &ConditionInterval,
    ) -> Option<(String, Blocker)> {
        let becomes_true_again = interval.to.is_some();
        if becomes_true_again {
            return None;
        }

        let begin = interval.events_before?;
        let end = self.trace.events.len();
        let Subject::Condition(condition) = subject else { return None };
        let (node, outcome, blocker) = match *condition {
            Condition::PeerStatus(_, node, PeerStatus::Master) => {
                (node, "does not take over", self.failover_obstacle(node, end)?)
            }
            Condition::SlotOwner(slot, Some(node))
                if self.replicates_slot_owner(node, slot, end) =>
            {
                (node, "does not take over", self.failover_obstacle(node, end)?)
            }
            Condition::PeerStatus(_, node, PeerStatus::Fail)
                if self.fail_on_other_node(node, begin, end).is_none() =>
            {
                let blocker = self.explain_no_fail_flag_since(node, begin, end)?;
                (node, "is not marked as FAIL again", blocker)
            }
            _ => return None,
        };

        let claim = format!("{} {outcome}", self.names.name(node));
        let Blocker { reason, events } = blocker;
        let because = reason.or_else(|| self.recorded_obstacle(&claim, &events))?;
        Some((claim, Blocker::new(because, events)))
    }

    /// Returns true if `node` replicates the owner of `slot` just before event `end`.
    fn replicates_slot_owner(&self, node: NodeNo, slot: Slot, end: usize) -> bool {
        let view = self.view_before(end);
        let NodeRole::Replica(Some(master)) = view.node(node).role() else { return false };
        slots_of(view.node(node), master).contains(slot)
    }

    /// Explains why not all nodes see `node` as the owner of `slot` before event `end`.
    fn explain_not_owner(&self, node: NodeNo, slot: Slot, end: usize) -> Option<Blocker> {
        let name = self.names.name(node);
        let view = self.view_before(end);
        let own_view = view.node(node);
        if own_view.id().is_some_and(|id| slots_of(own_view, id).contains(slot)) {
            let because = format!("not every node has accepted the claim of {name}");
            return Some(Blocker::new(because, self.last_promotion(node, end)));
        }

        // A failover would only bring the slots of the node's own master.
        let master = self.master_id_of(node, end)?;
        let view_before_faults = self.view_before(self.annotations.first_action.min(end));
        let master_had_slot = [view_before_faults.node(node), own_view]
            .iter()
            .any(|view| slots_of(view, master).contains(slot));
        if master_had_slot {
            return self.explain_no_failover(node, end);
        }
        // No failover could have given the node this slot, so there is no evidence to show.
        Some(Blocker { reason: None, events: Vec::new() })
    }

    /// Returns a `Blocker` if any node marked `node` as FAIL between two events.
    fn fail_on_other_node(&self, node: NodeNo, begin: usize, end: usize) -> Option<Blocker> {
        let (event, marker) =
            (begin..end).find_map(|event| match self.trace.events[event].kind {
                EventKind::Notice(marker, Notice::Fail { peer, .. })
                    if self.trace.node(peer) == Some(node) =>
                {
                    Some((event, marker))
                }
                _ => None,
            })?;
        let because = format!(
            "it has neither counted a quorum itself nor accepted a FAIL message, although {} marked {} as FAIL",
            self.names.name(marker),
            self.names.name(node)
        );
        Some(Blocker::new(because, vec![event]))
    }

    fn last_promotion(&self, node: NodeNo, end: usize) -> Vec<usize> {
        let mut events = self.trace.events[..end].iter();
        let found = events.rposition(
            |it| matches!(it.kind, EventKind::Notice(subject_name, Notice::Promoted { .. }) if subject_name == node),
        );
        found.into_iter().collect()
    }
}
