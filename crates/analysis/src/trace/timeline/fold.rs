//! Merges rows in which several nodes take the same action.

use crate::trace::Observation;
use crate::trace::row::RowContent;
use sim_engine::NodeNo;
use sim_node::Coverage;

impl RowContent {
    /// Merges `new` into this row. If the two cannot be merged, `new` is returned as the error.
    ///
    /// Rows merge if they are of the same kind, and agree on the details that their sentence states
    /// only once.
    pub(super) fn try_merge(&mut self, new: RowContent) -> Result<(), RowContent> {
        match (self, new) {
            (
                RowContent::AdminCommand(nodes, command),
                RowContent::AdminCommand(more, new_command),
            ) if *command == new_command => {
                extend_unique(nodes, more);
            }
            (RowContent::Fault(faults), RowContent::Fault(more)) => faults.extend(more),
            (RowContent::ProcessDown(cause, nodes), RowContent::ProcessDown(new_cause, more))
                if *cause == new_cause =>
            {
                nodes.extend(more)
            }
            (RowContent::ProcessUp(kind, nodes), RowContent::ProcessUp(new_kind, more))
                if *kind == new_kind =>
            {
                extend_unique(nodes, more)
            }
            (
                RowContent::PfailSet { pairs, node_timeout },
                RowContent::PfailSet { pairs: more, node_timeout: new_allowed },
            ) if *node_timeout == new_allowed
                || (new_allowed.is_none() && have_same_observer(pairs, &more)) =>
            {
                extend_unique(pairs, more);
            }
            (RowContent::PeersForgotten(pairs), RowContent::PeersForgotten(more))
            | (RowContent::NewId(pairs), RowContent::NewId(more))
                if have_same_observer(pairs, &more) || have_same_peer(pairs, &more) =>
            {
                extend_unique(pairs, more);
            }
            (RowContent::PfailCleared { pairs }, RowContent::PfailCleared { pairs: more })
            | (RowContent::PeersAdded(pairs), RowContent::PeersAdded(more)) => {
                extend_unique(pairs, more)
            }
            (
                RowContent::FailureReports { to, reporters: last_reporter, peers, count },
                RowContent::FailureReports {
                    to: new_to,
                    reporters: new_by,
                    peers: new_peers,
                    count: new_count,
                },
            ) if *to == new_to && (*peers == new_peers || *last_reporter == new_by) => {
                extend_unique(last_reporter, new_by);
                extend_unique(peers, new_peers);
                *count = new_count;
            }
            (
                RowContent::QuorumReached { node, last_reporter, peers, is_cluster_down, .. },
                RowContent::QuorumReached {
                    node: new_node,
                    last_reporter: new_by,
                    peers: new_peers,
                    is_cluster_down: new_refuses,
                    ..
                },
            ) if *node == new_node && *last_reporter == new_by => {
                extend_unique(peers, new_peers);
                *is_cluster_down |= new_refuses;
            }
            (
                RowContent::FailReceived { nodes, peers, down_nodes },
                RowContent::FailReceived {
                    nodes: new_nodes,
                    peers: new_peers,
                    down_nodes: new_refusing,
                },
            ) => {
                extend_unique(nodes, new_nodes);
                extend_unique(peers, new_peers);
                extend_unique(down_nodes, new_refusing);
            }
            (RowContent::ClusterDown(nodes, reason), RowContent::ClusterDown(more, new_reason))
                if is_same_kind(*reason, new_reason) =>
            {
                extend_unique(nodes, more);
            }
            (RowContent::ClusterOk(nodes), RowContent::ClusterOk(more))
            | (RowContent::FirstOk(nodes), RowContent::FirstOk(more))
            | (RowContent::Flushed(nodes), RowContent::Flushed(more))
            | (
                RowContent::ElectionExpired { nodes, .. },
                RowContent::ElectionExpired { nodes: more, .. },
            ) => {
                extend_unique(nodes, more);
            }
            (
                RowContent::VotesGranted { to, epoch, from, .. },
                RowContent::VotesGranted { to: new_to, epoch: new_epoch, from: more, .. },
            ) if (*to, *epoch) == (new_to, new_epoch) => extend_unique(from, more),
            (
                RowContent::VotesDenied { to, epoch, from, reason, voted_for },
                RowContent::VotesDenied {
                    to: new_to,
                    epoch: new_epoch,
                    from: more,
                    reason: new_reason,
                    voted_for: new_rival,
                },
            ) if (*to, *epoch, *voted_for) == (new_to, new_epoch, new_rival)
                && std::mem::discriminant(reason) == std::mem::discriminant(&new_reason) =>
            {
                extend_unique(from, more);
            }
            (
                RowContent::StaleAddresses { pairs, occupant },
                RowContent::StaleAddresses { pairs: more, occupant: new_occupant },
            ) if *occupant == new_occupant => {
                extend_unique(pairs, more);
            }
            (
                RowContent::MasterChanged(nodes, master),
                RowContent::MasterChanged(more, new_master),
            ) if *master == new_master => {
                extend_unique(nodes, more);
            }
            (RowContent::SyncFailed(nodes, failure), RowContent::SyncFailed(more, new_failure))
                if *failure == new_failure =>
            {
                extend_unique(nodes, more);
            }
            (
                RowContent::FailCleared { nodes, peers },
                RowContent::FailCleared { nodes: new_nodes, peers: new_peers },
            ) => {
                extend_unique(nodes, new_nodes);
                extend_unique(peers, new_peers);
            }
            (
                RowContent::SlotsMoved { from, to, slots },
                RowContent::SlotsMoved { from: new_from, to: new_to, slots: more },
            ) if (*from, *to) == (new_from, new_to) => slots.union_with(&more),
            (_, new) => return Err(new),
        }
        Ok(())
    }

    /// Returns true if this row can be merged into an earlier row even though the row `between`
    /// separates them.
    ///
    /// The events of one protocol phase interleave across nodes, and would otherwise form many
    /// rows.
    pub(super) fn can_merge_across(&self, between: &RowContent) -> bool {
        match self {
            RowContent::PfailSet { .. } => {
                matches!(
                    between,
                    RowContent::FailureReports { .. }
                        | RowContent::QuorumReached { .. }
                        | RowContent::FailReceived { .. }
                )
            }
            RowContent::FailureReports { .. } => matches!(between, RowContent::PfailSet { .. }),
            RowContent::FailReceived { .. } => {
                matches!(
                    between,
                    RowContent::ElectionScheduled { .. } | RowContent::PfailSet { .. }
                )
            }
            RowContent::VotesGranted { .. } => {
                matches!(
                    between,
                    RowContent::VotesDenied { .. }
                        | RowContent::VotesGranted { .. }
                        | RowContent::Promoted { .. }
                )
            }
            RowContent::VotesDenied { .. } => {
                matches!(between, RowContent::VotesDenied { .. } | RowContent::VotesGranted { .. })
            }
            RowContent::ClusterOk(_)
            | RowContent::FirstOk(_)
            | RowContent::FailCleared { .. }
            | RowContent::MasterChanged(..)
            | RowContent::PfailCleared { .. } => {
                matches!(
                    between,
                    RowContent::ClusterOk(_)
                        | RowContent::FailCleared { .. }
                        | RowContent::MasterChanged(..)
                        | RowContent::PfailCleared { .. }
                        | RowContent::FailReceived { .. }
                        | RowContent::Observed(
                            _,
                            Observation::FullResync | Observation::PartialResync
                        )
                )
            }
            RowContent::NewId(_) => {
                matches!(
                    between,
                    RowContent::QuorumReached { .. } | RowContent::FailReceived { .. }
                )
            }
            RowContent::SlotsMoved { .. } => matches!(between, RowContent::SlotsMoved { .. }),
            _ => false,
        }
    }
}

/// Appends the items that are not already present.
fn extend_unique<T: PartialEq>(all: &mut Vec<T>, more: Vec<T>) {
    for one in more {
        if !all.contains(&one) {
            all.push(one);
        }
    }
}

/// Returns true if all pairs have the same first node.
fn have_same_observer(pairs: &[(NodeNo, NodeNo)], more: &[(NodeNo, NodeNo)]) -> bool {
    pairs.iter().chain(more).all(|pair| pair.0 == pairs[0].0)
}

/// Returns true if all pairs have the same second node.
fn have_same_peer(pairs: &[(NodeNo, NodeNo)], more: &[(NodeNo, NodeNo)]) -> bool {
    pairs.iter().chain(more).all(|pair| pair.1 == pairs[0].1)
}

/// Returns true if two reasons are of the same kind, ignoring their details.
fn is_same_kind(one: Coverage, other: Coverage) -> bool {
    std::mem::discriminant(&one) == std::mem::discriminant(&other)
}
