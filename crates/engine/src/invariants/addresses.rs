//! Nodes that have got new addresses at the same time.
//!
//! A node tells its new address by connecting to the others at their old ones (§5.4). Two nodes that have both moved while they were down cannot
//! do that. They need a third node, or CLUSTER MEET.

use std::collections::BTreeSet;

use crate::network::NodeNo;
use crate::world::observe::{Fault, What};
use sim_node::effect::Notice;
use sim_node::effect::notice::Order;

/// Which nodes cannot find each other by themselves.
#[derive(Debug, Default)]
pub(super) struct Addresses {
    /// The nodes that have not been started since they got a new address.
    moving: BTreeSet<NodeNo>,
    /// The nodes that were so together, in both orders.
    lost: BTreeSet<(NodeNo, NodeNo)>,
    /// The nodes that were told to meet another one since they moved.
    introduced: BTreeSet<NodeNo>,
}

impl Addresses {
    pub(super) fn absorb(&mut self, what: &What<'_>) {
        match *what {
            What::Fault(&Fault::Move(node, _)) => {
                self.moving.remove(&node);
                self.lost
                    .extend(self.moving.iter().flat_map(|&other| [(node, other), (other, node)]));
                self.moving.insert(node);
                self.introduced.remove(&node);
            }
            What::Started { node, .. } => {
                self.moving.remove(&node);
            }
            What::Notice { node, notice: Notice::Obeyed(Order::Meet) } => {
                self.introduced.insert(node);
            }
            _ => {}
        }
    }

    /// Whether neither of two nodes can tell the other one its address.
    pub(super) fn are_lost(&self, one: NodeNo, other: NodeNo) -> bool {
        self.lost.contains(&(one, other))
            && ![one, other].iter().any(|it| self.introduced.contains(it))
    }
}
