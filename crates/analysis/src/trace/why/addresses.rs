//! Explains outages caused by stale addresses after nodes have moved.

use crate::trace::EventKind;
use crate::trace::why::Explainer;
use crate::trace::why::no_failover::Blocker;
use crate::trace::why::subject::Subject;
use crate::trace::why::target::ConditionInterval;
use sim_engine::NodeNo;
use sim_scenario::query::QueryTarget;

/// The INFO field that shows whether a replica is connected to its master.
pub(crate) const MASTER_LINK: &str = "master_link_status";

/// Returns the queried node if the subject is the `master_link_status` of a single node.
pub(super) fn master_link_owner(subject: &Subject) -> Option<NodeNo> {
    let Subject::Reply(query) = subject else { return None };
    let QueryTarget::Nodes(nodes) = &query.target else { return None };
    match (query.field.as_deref(), nodes.as_slice()) {
        (Some(MASTER_LINK), &[node]) => Some(node),
        _ => None,
    }
}

impl Explainer<'_> {
    /// Explains why a replication link is down, if the replica has a stale address for its master.
    pub(super) fn explain_stale_master_link(
        &self,
        subject: &Subject,
        interval: &ConditionInterval,
    ) -> Option<Blocker> {
        let replica = master_link_owner(subject)?;
        let end = self.events_until(interval.to.unwrap_or(self.trace.ended_at));
        let master = self.master_of(replica, end)?;

        // The last record of the stale address must fall within the interval.
        let events = &self.trace.events;
        let (event, occupant) = (0..end).rev().find_map(|event| match events[event].kind {
            EventKind::StaleAddresses { node, ref peers, occupant: node_at_address }
                if node == replica && peers.contains(&master) =>
            {
                Some((event, node_at_address))
            }
            _ => None,
        })?;
        if events[event].at < interval.from {
            return None;
        }

        let master_name = self.names.name(master);
        let because = match occupant {
            Some(node) if node == replica => {
                format!(
                    "it now has the old address of its master {master_name}, and connects to itself"
                )
            }
            Some(other) => {
                let other = self.names.name(other);
                format!(
                    "it tries to reach its master {master_name} at its old address, now used by {other}"
                )
            }
            None => format!("it tries to reach its master {master_name} at its old address"),
        };
        Some(Blocker::new(because, vec![event]))
    }

    /// Returns true if any of the events shows that the node has a stale address.
    pub(super) fn has_stale_address(
        &self,
        node: NodeNo,
        events: impl IntoIterator<Item = usize>,
    ) -> bool {
        events.into_iter().any(|event| match self.trace.events[event].kind {
            EventKind::StaleAddresses { node: affected, .. } => affected == node,
            _ => false,
        })
    }

    /// Returns a suggested fix if any of the events involves a stale address.
    pub(super) fn stale_address_hint(
        &self,
        events: impl IntoIterator<Item = usize>,
    ) -> Option<String> {
        let mut events = events.into_iter();
        events
            .find(|&at| matches!(self.trace.events[at].kind, EventKind::StaleAddresses { .. }))
            .map(|_| "CLUSTER MEET with a node's new address reconnects it".to_owned())
    }
}
