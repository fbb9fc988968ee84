//! The service at one instant, for a client that finds the best master of a slot at once.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use crate::network::NodeNo;
use crate::service::SlotService;
use crate::service::cluster::ServingNodes;
use crate::service::log::NodeServiceChange;
use sim_core::{NodeIx, Slot};
use sim_node::{Admission, Epoch};

/// The state of a running node, as far as it matters to clients.
#[derive(Debug, Clone)]
pub struct NodeService {
    pub node: NodeNo,
    /// The ID by which ASK redirects refer to the node.
    pub name: NodeIx,
    pub admission: Admission,
    pub epoch: Epoch,
    /// The slot ranges that the node considers its own.
    pub claims: Vec<(Slot, Slot)>,
    /// The address, if the node has left its original one.
    pub moved_to: Option<SocketAddr>,
    pub is_blocked: bool,
    pub is_reachable: bool,
}

/// Returns the first slot of a range that is not served, and its state. The masters that serve the
/// preceding slots are added to `serving`, each with its first slot.
pub fn first_unserved(
    nodes: &[NodeService],
    (from, to): (Slot, Slot),
    serving: &mut BTreeMap<NodeNo, Slot>,
) -> Option<(Slot, SlotService)> {
    let names = nodes.iter().map(|state| (state.name, state.node)).collect();
    let count = nodes.iter().map(|state| state.node.index() + 1).max().unwrap_or(0);
    let mut cluster = ServingNodes::new(count, &names);
    let mut reach = vec![false; count];
    for state in nodes {
        state.add_to(&mut cluster);
        reach[state.node.index()] = state.is_reachable;
    }

    let mut next = Some(from);
    while let Some(first) = next {
        let (claimants, last) = cluster.claimants(first, to);

        // A replaced master accepts writes until it learns of its successor, but they are doomed.
        let epoch = |node: &NodeNo| cluster.nodes[node.index()].epoch;
        let newest = claimants.iter().filter(|node| reach[node.index()]).map(epoch).max();
        let current =
            Vec::from_iter(claimants.iter().copied().filter(|node| Some(epoch(node)) >= newest));

        let (master, service) = cluster.best_service(first, &current, &reach);
        let Some(master) = master else { return Some((first, service)) };
        serving.entry(master).or_insert(first);
        next = Slot::new(last.number() + 1).filter(|&slot| slot <= to);
    }
    None
}

impl NodeService {
    fn add_to(&self, cluster: &mut ServingNodes<'_>) {
        let Admission { access, has_postponed_writes: pauses_writes, ref open_slots } =
            self.admission;
        let state = &mut cluster.nodes[self.node.index()];
        state.apply(NodeServiceChange::Admission { access, pauses_writes });
        state.apply(NodeServiceChange::Epoch(self.epoch));
        state.apply(NodeServiceChange::Blocked(self.is_blocked));
        if let Some(address) = self.moved_to {
            state.apply(NodeServiceChange::AddressChanged(address));
        }

        for &(first, last) in &self.claims {
            cluster.claim(self.node, first, last, true);
        }
        cluster.routes.extend(open_slots.iter().map(|&(slot, route)| ((slot, self.node), route)));
    }
}
