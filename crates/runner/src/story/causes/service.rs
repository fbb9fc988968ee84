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
        let (view, memory) = (self.view.node(node), &self.facts);
        let found = match why {
            Coverage::OwnerFailed(owner) => memory.each_of([Fact::Failure(node, owner)]),
            Coverage::Minority { .. } => {
                let lost = view.known().filter(|&other| {
                    view.role_of(other) == NodeRole::Master
                        && (view.suspects(other) || view.marks_failed(other))
                });
                lost.flat_map(|other| {
                    memory.latest_of([Fact::Suspicion(node, other), Fact::Failure(node, other)])
                })
                .collect()
            }
            Coverage::Unassigned(_) | Coverage::Served { .. } => {
                memory.each_of([Fact::Slots(node)])
            }
        };
        if !found.is_empty() {
            return found;
        }
        // Otherwise the node's view changed for another reason, possibly a message from a peer.
        let members = event.heard_from.into_iter().chain([node]);
        memory.latest_of(
            members.flat_map(|it| [Fact::AdminCommand(it), Fact::Back(it), Fact::Own(it)]),
        )
    }

    /// Returns the event that let a node return to `cluster_state:ok`. If there is none, the node
    /// was only waiting for a delay to expire, so this returns its previous state change.
    pub(super) fn cause_of_state_ok(&self, node: NodeNo) -> Vec<usize> {
        let memory = &self.facts;
        let before = memory.last(Fact::State(node));
        let found = match before.map(|at| &self.story.turns[at].act) {
            Some(Act::Notice(_, Notice::State { why: Coverage::OwnerFailed(owner), .. })) => memory
                .latest_of([
                    Fact::Replaced(*owner),
                    Fact::Cleared(node, *owner),
                    Fact::Slots(node),
                ]),
            Some(Act::Notice(_, Notice::State { why: Coverage::Minority { .. }, .. })) => {
                memory.latest_of([Fact::AnyCleared(node), Fact::Slots(node)])
            }
            _ => memory.latest_of([Fact::Slots(node), Fact::Back(node), Fact::AdminCommand(node)]),
        };
        let is_later = |found: &usize| before.is_none_or(|before| before < *found);
        match found.iter().any(is_later) {
            true => found,
            false => before.into_iter().chain(found).max().into_iter().collect(),
        }
    }
}
