//! Nodes that have lost each other because they were moved, and what brings them together again.

use crate::story::Act;
use crate::story::why::Inquirer;
use crate::story::why::no_failover::Hindrance;
use crate::story::why::subject::Subject;
use crate::story::why::target::Spell;
use sim_engine::network::NodeNo;
use sim_scenario::inquiry::{Asked, Inquiry};

/// The line of INFO that says whether a replica gets its master's data.
pub(super) const MASTER_LINK: &str = "master_link_status";

impl Inquirer<'_> {
    /// Why a replica does not get its master's data, if it looks for its master in a wrong place.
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
                format!("it has the old address of its master, {called}, and dials itself")
            }
            Some(other) => {
                let other = self.names.of_node(other);
                format!("it looks for its master, {called}, at its old address, where {other} is")
            }
            None => format!("it looks for its master, {called}, at its old address"),
        };
        Some(Hindrance::new(because, vec![at]))
    }

    /// Whether a node looks for others in wrong places, in some of the turns.
    pub(super) fn is_astray(&self, node: NodeNo, turns: impl IntoIterator<Item = usize>) -> bool {
        let is_it = |at: usize| matches!(self.story.turns[at].act, Act::Astray { node: it, .. } if it == node);
        turns.into_iter().any(is_it)
    }

    /// What helps nodes that have lost each other, if some of these turns say that they have.
    pub(super) fn reunion(&self, turns: impl IntoIterator<Item = usize>) -> Option<String> {
        let mut turns = turns.into_iter();
        turns.find(|&at| matches!(self.story.turns[at].act, Act::Astray { .. })).map(|_| {
            "CLUSTER MEET with the new address of a node lets another one find it again".to_owned()
        })
    }
}
