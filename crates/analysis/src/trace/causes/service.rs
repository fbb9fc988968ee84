//! Finds the causes of changes in a node's cluster state.

use crate::trace::causes::CauseTracer;
use crate::trace::causes::facts::Fact;
use crate::trace::{EventKind, TraceEvent};
use sim_engine::NodeNo;
use sim_node::{Coverage, NodeRole, Notice};

impl CauseTracer<'_> {
    /// Returns the reason why a node entered `cluster_state:fail`.
    pub(super) fn cause_of_state_fail(
        &self,
        event: &TraceEvent,
        node: NodeNo,
        reason: Coverage,
    ) -> Vec<usize> {
        let view = self.view.node(node);
        let facts = &self.facts;
        let direct_causes = match reason {
            Coverage::OwnerFailed(owner) => facts.latest_of_each([Fact::FailSet(node, owner)]),
            Coverage::Minority { .. } => {
                let failing_masters = view.known().filter(|&peer| {
                    view.role_of(peer) == NodeRole::Master
                        && (view.suspects(peer) || view.marks_failed(peer))
                });
                failing_masters
                    .flat_map(|peer| {
                        facts.latest_of([Fact::PfailSet(node, peer), Fact::FailSet(node, peer)])
                    })
                    .collect()
            }
            Coverage::Unassigned(_) | Coverage::Served { .. } => {
                facts.latest_of_each([Fact::SlotOwnerChanged(node)])
            }
        };
        if !direct_causes.is_empty() {
            return direct_causes;
        }

        // Otherwise the node's view changed for another reason, possibly a message from a peer.
        let sender_and_node = event.sender.into_iter().chain([node]);
        facts.latest_of(sender_and_node.flat_map(|member| {
            [
                Fact::AdminCommand(member),
                Fact::StartedOrResumed(member),
                Fact::OwnConfigChanged(member),
            ]
        }))
    }

    /// Returns the event that let a node return to `cluster_state:ok`. If there is none, the node
    /// was only waiting for a delay to expire, so this returns its previous state change.
    pub(super) fn cause_of_state_ok(&self, node: NodeNo) -> Vec<usize> {
        let facts = &self.facts;
        let previous_change = facts.last(Fact::StateChanged(node));

        // The events that can end an outage depend on why it began.
        let recovery = match previous_change.map(|event| &self.trace.events[event].kind) {
            Some(&EventKind::Notice(
                _,
                Notice::State { reason: Coverage::OwnerFailed(owner), .. },
            )) => facts.latest_of([
                Fact::Replaced(owner),
                Fact::FlagCleared(node, owner),
                Fact::SlotOwnerChanged(node),
            ]),
            Some(EventKind::Notice(_, Notice::State { reason: Coverage::Minority { .. }, .. })) => {
                facts.latest_of([Fact::AnyFlagCleared(node), Fact::SlotOwnerChanged(node)])
            }
            _ => facts.latest_of([
                Fact::SlotOwnerChanged(node),
                Fact::StartedOrResumed(node),
                Fact::AdminCommand(node),
            ]),
        };

        match previous_change {
            Some(change) if recovery.iter().all(|&event| event <= change) => vec![change],
            _ => recovery,
        }
    }
}
