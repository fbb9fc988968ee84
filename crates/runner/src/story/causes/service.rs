//! Finds the causes of changes in a node's cluster state.

use crate::story::causes::Tracer;
use crate::story::causes::facts::Fact;
use crate::story::{Act, StoryEvent};
use sim_engine::network::NodeNo;
use sim_node::effect::Notice;
use sim_node::effect::notice::{Coverage, NodeRole};

impl Tracer<'_> {
    /// Returns the reason why a node entered `cluster_state:fail`.
    pub(super) fn cause_of_state_fail(
        &self,
        event: &StoryEvent,
        node: NodeNo,
        why: Coverage,
    ) -> Vec<usize> {
        let view = self.view.node(node);
        let facts = &self.facts;
        let direct_causes = match why {
            Coverage::OwnerFailed(owner) => facts.each_of([Fact::Failure(node, owner)]),
            Coverage::Minority { .. } => {
                let failing_masters = view.known().filter(|&peer| {
                    view.role_of(peer) == NodeRole::Master
                        && (view.suspects(peer) || view.marks_failed(peer))
                });
                failing_masters
                    .flat_map(|peer| {
                        facts.latest_of([Fact::Suspicion(node, peer), Fact::Failure(node, peer)])
                    })
                    .collect()
            }
            Coverage::Unassigned(_) | Coverage::Served { .. } => facts.each_of([Fact::Slots(node)]),
        };
        if !direct_causes.is_empty() {
            return direct_causes;
        }

        // Otherwise the node's view changed for another reason, possibly a message from a peer.
        let sender_and_node = event.heard_from.into_iter().chain([node]);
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
        let previous_change = facts.last(Fact::State(node));

        // The events that can end an outage depend on why it began.
        let recovery = match previous_change.map(|event| &self.story.turns[event].act) {
            Some(&Act::Notice(_, Notice::State { reason: Coverage::OwnerFailed(owner), .. })) => {
                facts.latest_of([
                    Fact::Replaced(owner),
                    Fact::Cleared(node, owner),
                    Fact::Slots(node),
                ])
            }
            Some(Act::Notice(_, Notice::State { reason: Coverage::Minority { .. }, .. })) => {
                facts.latest_of([Fact::AnyCleared(node), Fact::Slots(node)])
            }
            _ => facts.latest_of([
                Fact::Slots(node),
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
