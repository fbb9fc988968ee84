//! Exact checks of individual protocol rules. Each is evaluated at the event that could violate it.

mod candidates;
mod epochs;
mod failure;
mod membership;
#[cfg(test)]
mod mock_cluster;
mod reports;
mod slots;
mod votes;

pub(super) use epochs::epoch_before;
pub(super) use slots::check_key_copies;

use std::collections::BTreeSet;

use crate::invariants::Report;
use crate::invariants::state::ObservedState;
use crate::network::NodeNo;
use crate::world::observe::WorldRecord;
use crate::world::view::NodeView;
use sim_core::{Ids, NodeIx, majority};
use sim_node::Epoch;

/// A record, and the state after it was applied.
pub(super) struct EventContext<'a> {
    pub(super) record: &'a WorldRecord<'a>,
    pub(super) ids: &'a Ids,
    /// The previous value, if the record changes an epoch.
    pub(super) epoch_before: Epoch,
    pub(super) state: &'a ObservedState,
}

impl EventContext<'_> {
    fn view(&self, node: NodeNo) -> &NodeView {
        self.state.view.node(node)
    }

    /// Returns `node`, followed by the node that has the ID `peer` if there is one.
    fn node_and_peer(&self, node: NodeNo, peer: NodeIx) -> Vec<NodeNo> {
        match self.state.view.named(peer) {
            Some(peer_node) => vec![node, peer_node],
            None => vec![node],
        }
    }

    /// Returns the quorum that a node should apply. It counts the masters in the node's view, plus
    /// the true owners of any slots that the node has lost track of.
    fn quorum(&self, node: NodeNo) -> usize {
        let view = self.view(node);
        let mut masters: BTreeSet<NodeIx> = view.voters().into_iter().collect();
        let Some(id) = view.id() else { return majority(masters.len()) };

        let true_owners = self.state.ownership.cluster_owners(id);
        for mismatch in true_owners.changes(view.slots()) {
            let (Some(true_owner), listed_owner) = mismatch.owner else { continue };
            let is_counted = listed_owner.is_some_and(|listed| masters.contains(&listed));
            if !is_counted && !self.state.operator.is_removed(true_owner) {
                masters.insert(true_owner);
            }
        }
        majority(masters.len())
    }
}

#[derive(Debug, Clone, Default)]
pub(super) struct SafetyChecks {
    votes: votes::VoteChecks,
    candidates: candidates::CandidateChecks,
    pub(super) epochs: epochs::EpochChecks,
    slots: slots::SlotChecks,
    failure: failure::FailureChecks,
    membership: membership::MembershipChecks,
}

impl SafetyChecks {
    pub(super) fn record(&mut self, ctx: &EventContext<'_>, report: &mut Report) {
        self.votes.record(ctx, report);
        self.candidates.record(ctx, report);
        self.epochs.record(ctx, report);
        self.slots.record(ctx, report);
        self.failure.record(ctx, report);
        self.membership.record(ctx, report);
    }
}
