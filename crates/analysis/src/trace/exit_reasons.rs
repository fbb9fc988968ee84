//! The reasons for the exits that no fault or command has asked for.

use std::collections::BTreeMap;

use crate::trace::TraceEvent;
use sim_core::Time;
use sim_engine::NodeNo;
use sim_node::ExitReason;

/// The reason for each such exit, by its time and its node.
#[derive(Debug, Clone, Default)]
pub(super) struct ExitReasons(BTreeMap<(Time, NodeNo), ExitReason>);

impl ExitReasons {
    pub(super) fn record(&mut self, at: Time, node: NodeNo, reason: &ExitReason) {
        self.0.insert((at, node), reason.clone());
    }

    /// Returns the reason for these exits, if they all have the same one.
    pub(super) fn common<'e>(
        &self,
        exits: impl Iterator<Item = &'e TraceEvent>,
    ) -> Option<&ExitReason> {
        let mut reasons = exits.map(|exit| self.0.get(&(exit.at, exit.kind.node()?)));
        let first = reasons.next()??;
        reasons.all(|other| other == Some(first)).then_some(first)
    }

    /// Returns each distinct reason with its nodes, in the order of their first exits.
    pub(super) fn groups(&self) -> Vec<(Vec<NodeNo>, &ExitReason)> {
        let mut groups: Vec<(Vec<NodeNo>, &ExitReason)> = Vec::new();
        for (&(_, node), reason) in &self.0 {
            match groups.iter_mut().find(|(_, other)| *other == reason) {
                Some((nodes, _)) if nodes.contains(&node) => {}
                Some((nodes, _)) => nodes.push(node),
                None => groups.push((vec![node], reason)),
            }
        }
        groups
    }
}
