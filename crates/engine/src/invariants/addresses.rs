//! Nodes that have got new addresses at the same time.
//!
//! A node tells its new address by connecting to the others at their old ones (§5.4). Two nodes that have both moved while they were down cannot
//! do that. They need a third node, or CLUSTER MEET.

use std::collections::BTreeSet;

use crate::network::NodeNo;
use crate::world::observe::{Fault, RecordPayload};
use sim_node::effect::Notice;
use sim_node::effect::notice::AdminCommand;

/// Which nodes cannot find each other by themselves.
#[derive(Debug, Default)]
pub(super) struct Addresses {
    /// The nodes that have not been started since they got a new address.
    moving: BTreeSet<NodeNo>,
    /// The nodes that were so together, in both orders.
    mutually_stale: BTreeSet<(NodeNo, NodeNo)>,
    /// The nodes that were told to meet another one since they moved.
    introduced: BTreeSet<NodeNo>,
}

impl Addresses {
    pub(super) fn absorb(&mut self, what: &RecordPayload<'_>) {
        match *what {
            RecordPayload::Fault(&Fault::Move(node, _)) => {
                self.moving.remove(&node);
                self.mutually_stale
                    .extend(self.moving.iter().flat_map(|&other| [(node, other), (other, node)]));
                self.moving.insert(node);
                self.introduced.remove(&node);
            }
            RecordPayload::Started { node, .. } => {
                self.moving.remove(&node);
            }
            RecordPayload::Notice { node, notice: Notice::Obeyed(AdminCommand::Meet) } => {
                self.introduced.insert(node);
            }
            _ => {}
        }
    }

    /// Whether neither of two nodes can tell the other one its address.
    pub(super) fn are_mutually_stale(&self, one: NodeNo, other: NodeNo) -> bool {
        self.mutually_stale.contains(&(one, other))
            && ![one, other].iter().any(|it| self.introduced.contains(it))
    }
}
