//! Explains outages caused by stale addresses after nodes have moved.

use crate::story::Act;
use crate::story::why::Inquirer;
use crate::story::why::no_failover::Hindrance;
use crate::story::why::subject::Subject;
use crate::story::why::target::Spell;
use sim_engine::network::NodeNo;
use sim_scenario::inquiry::{Asked, Inquiry};

/// The INFO field that shows whether a replica is connected to its master.
pub(super) const MASTER_LINK: &str = "master_link_status";

impl Inquirer<'_> {
    /// Explains why a replication link is down, if the replica has a stale address for its master.
    pub(super) fn lost_master(&self, subject: &Subject, spell: &Spell) -> Option<Hindrance> {
        let Subject::Reply(Inquiry { field: Some(field), asked: Asked::Nodes(nodes), .. }) =
            subject
        else {
            return None;
        };
        let [replica] = nodes.as_slice() else { return None };
        let until = spell.to.unwrap_or(self.story.ended);
        let end = self.story.turns.partition_point(|turn| turn.at <= until);
        let master = self.master_of(*replica, end).filter(|_| field == MASTER_LINK)?;
        let (at, there) = (0..end).rev().find_map(|at| match self.story.turns[at].act {
            Act::Astray { node, ref about, there }
                if node == *replica && about.contains(&master) =>
            {
                Some((at, there))
            }
            _ => None,
        })?;
        if self.story.turns[at].at < spell.from {
            return None;
        }
        let called = self.names.of_node(master);
        let because = match there {
            Some(it) if it == *replica => {
                format!("it now has the old address of its master {called}, and connects to itself")
            }
            Some(other) => {
                let other = self.names.of_node(other);
                format!("it tries to reach its master {called} at its old address, now used by {other}")
            }
            None => format!("it tries to reach its master {called} at its old address"),
        };
        Some(Hindrance::new(because, vec![at]))
    }

    /// Returns true if any of the events shows that the node has a stale address.
    pub(super) fn is_astray(&self, node: NodeNo, turns: impl IntoIterator<Item = usize>) -> bool {
        let is_it = |at: usize| matches!(self.story.turns[at].act, Act::Astray { node: it, .. } if it == node);
        turns.into_iter().any(is_it)
    }

    /// Returns a suggested fix if any of the events involves a stale address.
    pub(super) fn reunion(&self, turns: impl IntoIterator<Item = usize>) -> Option<String> {
        let mut turns = turns.into_iter();
        turns.find(|&at| matches!(self.story.turns[at].act, Act::Astray { .. })).map(|_| {
            "CLUSTER MEET with a node's new address reconnects it".to_owned()
        })
    }
}
