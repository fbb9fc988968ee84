//! Finds the part of a condition that keeps it from holding, and suggests a remedy.

use crate::interpreter::conditions::health::{RedirectScope, UnservedReason};
use crate::interpreter::conditions::{WatchedCondition, is_active, subconditions};
use crate::interpreter::reasons::{self, ClusterDownReason, StateAtFailure};
use crate::interpreter::truth::Truth;
use crate::interpreter::view::ClusterView;
use sim_core::Slot;
use sim_engine::NodeNo;
use sim_scenario::condition::{ClusterInfoState, Condition, PeerStatus};

impl WatchedCondition<'_> {
    /// Describes the actual state for an error message, and adds a hint if one applies.
    pub(crate) fn observed_state(&self, view: &dyn ClusterView) -> StateAtFailure {
        let hint = self.advice(view, self.condition);
        StateAtFailure { hint, ..StateAtFailure::description(&self.describe(view, self.condition)) }
    }

    /// Explains why a wait returned immediately. Adds a warning if the cluster looks healthy only
    /// because a failure has not been detected yet.
    pub(crate) fn already_true_remark(&self, view: &dyn ClusterView) -> String {
        let is_about_health = match self.condition {
            Condition::Healthy
            | Condition::Cluster(ClusterInfoState::Ok)
            | Condition::State(_, ClusterInfoState::Ok) => true,
            Condition::EachRunning(each) => each
                .iter()
                .any(|(_, inner)| matches!(inner, Condition::State(_, ClusterInfoState::Ok))),
            _ => false,
        };

        if is_about_health
            && let Some(warning) = reasons::describe_undetected_fault(self.plan, view)
        {
            return format!("already true: {warning}");
        }
        "already true".to_owned()
    }

    /// Returns a running node that keeps a condition on the slot map false, because it has not
    /// joined the cluster that the others form.
    pub(crate) fn find_non_member(
        &self,
        view: &dyn ClusterView,
        condition: &Condition,
    ) -> Option<NodeNo> {
        if !matches!(
            condition,
            Condition::NodesAgree
                | Condition::SlotOwner(_, Some(_))
                | Condition::RangeOwner(_, _, Some(_))
        ) {
            return None;
        }

        let active: Vec<NodeNo> =
            self.plan.roster.members().filter(|&node| is_active(self.plan, view, node)).collect();
        if !active.iter().any(|&node| view.known_nodes(node) > Some(1)) {
            return None;
        }
        active.into_iter().find(|&node| view.known_nodes(node) == Some(1))
    }

    /// Returns a hint for a condition that does not hold.
    fn advice(&self, view: &dyn ClusterView, condition: &Condition) -> Option<String> {
        if let Some(node) = self.find_non_member(view, condition) {
            let name = self.plan.name(node);
            return Some(format!(
                "this condition includes {name}, which is running but has not joined the cluster"
            ));
        }

        if let Some(hint) = self.cluster_down_join_hint(view, condition) {
            return Some(hint);
        }

        match condition {
            Condition::Not(inner) if self.value_of(view, inner) == Truth::Unknown => {
                Some("a check that gets no answer fails even with `not`".to_owned())
            }
            Condition::Healthy if self.value_of(view, &Condition::Served) == Truth::True => {
                let hint = "this condition includes every running node; `slots are served` checks \
                            only the service to clients, and holds now";
                Some(hint.to_owned())
            }
            Condition::Cluster(ClusterInfoState::Ok) | Condition::Healthy => {
                let node =
                    self.plan.roster.members().find(|&node| self.reports_fail(view, node))?;
                ClusterDownReason::of(self.plan, view, node)?.hint(self.plan, view)
            }
            Condition::State(node, ClusterInfoState::Ok) if self.reports_fail(view, *node) => {
                ClusterDownReason::of(self.plan, view, *node)?.hint(self.plan, view)
            }
            Condition::KnownNodes(node, _) | Condition::PeerStatus(node, ..)
                if view.known_nodes(*node) == Some(1) =>
            {
                ClusterDownReason::NoPeers.hint(self.plan, view)
            }
            Condition::PeerStatus(node, subject, PeerStatus::Pfail | PeerStatus::Fail)
                if node == subject =>
            {
                let name = self.plan.name(*node);
                Some(format!(
                    "a node never flags itself; `{name} is fail` checks only the other nodes"
                ))
            }
            Condition::State(node, ClusterInfoState::Fail)
            | Condition::PeerStatus(node, _, PeerStatus::Pfail | PeerStatus::Fail) => {
                // Waiting longer only helps if there is a failure left to detect.
                reasons::describe_undetected_fault(self.plan, view)?;
                reasons::detection_hint(view, *node)
            }
            Condition::EachRunning(_) | Condition::Each(_) | Condition::All(_) => {
                self.first_false_part(view, condition).and_then(|inner| self.advice(view, inner))
            }
            _ => None,
        }
    }

    /// Returns a hint if the condition is `NODE joined`, and only the node's state keeps it false.
    fn cluster_down_join_hint(
        &self,
        view: &dyn ClusterView,
        condition: &Condition,
    ) -> Option<String> {
        let &Condition::State(node, ClusterInfoState::Ok) =
            self.first_false_part(view, condition)?
        else {
            return None;
        };
        if *condition != Condition::joined(node, &self.plan.roster) {
            return None;
        }

        // `joined` ignores other new nodes that have no peers, but `all` includes them.
        let (aware, unaware): (Vec<NodeNo>, Vec<NodeNo>) = self
            .plan
            .roster
            .members()
            .filter(|&peer| peer != node && is_active(self.plan, view, peer))
            .partition(|&peer| {
                self.value_of(view, &Condition::PeerStatus(peer, node, PeerStatus::Ok))
                    == Truth::True
            });
        let first_aware = self.plan.name(*aware.first()?);
        let observers =
            if unaware.is_empty() { "all see".to_owned() } else { format!("{first_aware} sees") };

        let name = self.plan.name(node);
        Some(format!(
            "the handshakes of {name} are complete, but `joined` also needs its cluster state to \
             be ok; `{observers} {name} ok` holds now"
        ))
    }

    /// Narrows a false condition down to an elementary one that makes it false.
    pub(crate) fn blocking_condition(
        &self,
        view: &dyn ClusterView,
        condition: &Condition,
    ) -> Condition {
        if let Some(part) = self.first_false_part(view, condition) {
            return self.blocking_condition(view, part);
        }

        match condition {
            // A node that is down fails every condition on its state.
            Condition::PeerStatus(node, ..)
            | Condition::State(node, _)
            | Condition::KnownNodes(node, _)
            | Condition::SlotCount(node, ..)
            | Condition::Field(node, ..)
            | Condition::Key(node, ..)
                if !view.is_up(*node) =>
            {
                Condition::Running(*node, true)
            }
            Condition::RangeOwner(first, last, owner) => {
                match self.first_slot_not_owned_by(view, *first, *last, *owner) {
                    Some(slot) => Condition::SlotOwner(slot, *owner),
                    None => condition.clone(),
                }
            }
            Condition::Healthy => {
                let is_ok = Condition::Cluster(ClusterInfoState::Ok);
                if self.value_of(view, &is_ok) != Truth::True {
                    return is_ok;
                }
                self.unserved_slot_condition(view).unwrap_or(Condition::Healthy)
            }
            Condition::Served => self.unserved_slot_condition(view).unwrap_or(Condition::Served),
            Condition::Not(inner) if self.value_of(view, inner) == Truth::Unknown => {
                self.blocking_condition(view, inner)
            }
            Condition::Not(inner) => match subconditions(self.plan, view, inner).next() {
                // `not (not a and not b)` stands for `a or b`. Both are false, so explain `a`.
                Some(Condition::Not(alternative)) => self.blocking_condition(view, alternative),
                Some(part) => Condition::Not(Box::new(part.clone())),
                None => condition.clone(),
            },
            _ => condition.clone(),
        }
    }

    /// Returns a false condition on the owner of the first slot that is not served.
    fn unserved_slot_condition(&self, view: &dyn ClusterView) -> Option<Condition> {
        let unserved = UnservedReason::find(self.plan, view, RedirectScope::ServingMasters)?;
        if let Some(owner) = unserved.absent_owner(self.plan, view) {
            return Some(Condition::Running(owner, true));
        }
        let UnservedReason::Outage(_, service) = unserved else { return None };
        let owner = service.node.filter(|&owner| self.reports_fail(view, owner))?;
        Some(Condition::State(owner, ClusterInfoState::Ok))
    }

    /// Returns the first slot of a range that some running member does not assign to `owner`.
    pub(super) fn first_slot_not_owned_by(
        &self,
        view: &dyn ClusterView,
        first: Slot,
        last: Slot,
        owner: Option<NodeNo>,
    ) -> Option<Slot> {
        first.up_to(last).find(|&slot| {
            let is_owned = Condition::SlotOwner(slot, owner);
            self.value_of(view, &is_owned) != Truth::True
        })
    }

    fn reports_fail(&self, view: &dyn ClusterView, node: NodeNo) -> bool {
        is_active(self.plan, view, node) && view.state_ok(node) == Some(false)
    }

    /// Returns the first subcondition that is false.
    pub(super) fn first_false_part<'c>(
        &self,
        view: &dyn ClusterView,
        condition: &'c Condition,
    ) -> Option<&'c Condition> {
        subconditions(self.plan, view, condition)
            .find(|part| self.value_of(view, part) != Truth::True)
    }
}
