//! Explains outages caused by stale addresses after nodes have moved.

use crate::story::Act;
use crate::story::why::Explainer;
use crate::story::why::no_failover::Blocker;
use crate::story::why::subject::Subject;
use crate::story::why::target::ConditionInterval;
use sim_engine::network::NodeNo;
use sim_scenario::inquiry::{ClientQuery, QueryTarget};

/// The INFO field that shows whether a replica is connected to its master.
pub(super) const MASTER_LINK: &str = "master_link_status";

impl Explainer<'_> {
    /// Explains why a replication link is down, if the replica has a stale address for its master.
    pub(super) fn lost_master(
        &self,
        subject: &Subject,
        interval: &ConditionInterval,
    ) -> Option<Blocker> {
        let Subject::Reply(ClientQuery {
            field: Some(field),
            asked: QueryTarget::Nodes(nodes),
            ..
        }) = subject
        else {
            return None;
        };
        let [replica] = nodes.as_slice() else { return None };
        let until = interval.to.unwrap_or(self.story.ended);
        let end = self.story.turns.partition_point(|event| event.at <= until);
        let master = self.master_of(*replica, end).filter(|_| field == MASTER_LINK)?;
        let (at, occupant) = (0..end).rev().find_map(|at| match self.story.turns[at].act {
            Act::Astray { node, ref about, there }
                if node == *replica && about.contains(&master) =>
            {
                Some((at, there))
            }
            _ => None,
        })?;
        if self.story.turns[at].at < interval.from {
            return None;
        }
        let master_name = self.names.of_node(master);
        let because = match occupant {
            Some(it) if it == *replica => {
                format!(
                    "it now has the old address of its master {master_name}, and connects to itself"
                )
            }
            Some(other) => {
                let other = self.names.of_node(other);
                format!(
                    "it tries to reach its master {master_name} at its old address, now used by {other}"
                )
            }
            None => format!("it tries to reach its master {master_name} at its old address"),
        };
        Some(Blocker::new(because, vec![at]))
    }

    /// Returns true if any of the events shows that the node has a stale address.
    pub(super) fn has_stale_address(
        &self,
        node: NodeNo,
        events: impl IntoIterator<Item = usize>,
    ) -> bool {
        let is_match = |at: usize| matches!(self.story.turns[at].act, Act::Astray { node: it, .. } if it == node);
        events.into_iter().any(is_match)
    }

    /// Returns a suggested fix if any of the events involves a stale address.
    pub(super) fn stale_address_hint(
        &self,
        events: impl IntoIterator<Item = usize>,
    ) -> Option<String> {
        let mut events = events.into_iter();
        events
            .find(|&at| matches!(self.story.turns[at].act, Act::Astray { .. }))
            .map(|_| "CLUSTER MEET with a node's new address reconnects it".to_owned())
    }
}
