//! Decides which master owns a slot that several of them claim.

use std::cmp::Reverse;

use crate::network::NodeNo;
use crate::world::{Program, World};
use sim_node::Node;
use sim_store::id::{NodeId, NodeIx};
use sim_store::slot::SlotSet;
use sim_store::slot::owners::Owners;

/// The strength of a master's slot claims. The higher config epoch wins. In a tie, the smaller ID
/// wins, because that node resolves the collision by taking a new epoch (§5.11).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct ClaimPriority(u64, Reverse<NodeId>);

impl ClaimPriority {
    #[must_use]
    pub fn new(config_epoch: u64, id: NodeId) -> ClaimPriority {
        ClaimPriority(config_epoch, Reverse(id))
    }

    pub(crate) fn config_epoch(self) -> u64 {
        self.0
    }
}

/// A cluster master that has loaded its data.
#[derive(Debug, Clone, Copy)]
#[non_exhaustive]
pub struct Claimant<'w> {
    pub node: NodeNo,
    pub server: &'w Node,
    pub name: NodeIx,
    /// The slots that the master owns in its own view.
    pub slots: &'w SlotSet,
    pub priority: ClaimPriority,
}

/// Returns the master with the strongest claim to each slot.
pub fn slot_owners<'w>(masters: impl IntoIterator<Item = Claimant<'w>>) -> Owners<NodeNo> {
    // Claims with a higher priority come last, and overwrite the others.
    let mut masters: Vec<_> = masters.into_iter().collect();
    masters.sort_by_key(|master| master.priority);

    let mut owners = Owners::new();
    for master in masters {
        let bus = &master.server.bus;
        for (first, last, _) in bus.slots.runs().filter(|&(_, _, owner)| owner == bus.myself) {
            owners.assign(first, last, Some(master.node));
        }
    }
    owners
}

impl<P: Program> World<P> {
    /// Returns the nodes that have a process.
    pub(super) fn servers(&self) -> impl Iterator<Item = (NodeNo, &Node)> {
        let nodes = (0..self.node_count() as u32).map(NodeNo);
        nodes.filter_map(|node| Some((node, self.node(node)?.as_node()?)))
    }

    /// Returns the cluster masters that have loaded their data, in node order.
    pub fn claimants(&self) -> impl Iterator<Item = Claimant<'_>> {
        self.servers().filter_map(|(node, server)| {
            let bus = server.cluster()?;
            if server.is_loading() || bus.table.is_empty() || !bus.is_master() {
                return None;
            }
            let myself = bus.table.peer(bus.myself);
            let priority =
                ClaimPriority::new(myself.config_epoch.0, bus.id_of(self.ids(), bus.myself));
            let name = bus.table.node(bus.myself);
            Some(Claimant { node, server, name, slots: &myself.slots, priority })
        })
    }
}
