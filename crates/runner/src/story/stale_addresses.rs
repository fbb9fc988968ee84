//! Detects nodes that have a stale address for a peer.
//!
//! When a node moves, its peers learn the new address from its next connection. This does not work
//! if all nodes move or if two swap addresses, so the nodes may never find each other again.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use crate::story::Act;
use sim_engine::network::NodeNo;
use sim_engine::world::{Fault, World};
use sim_store::time::{Span, Time};

/// Stale addresses are usually corrected within this time, so they are only reported if they
/// persist for longer.
const GRACE_PERIOD: Span = Span::secs(1);
/// The interval between scans of the node tables.
const PERIOD: Span = Span::millis(100);

/// The node that now occupies a peer's old address, if any.
type AtOldAddress = Option<NodeNo>;

/// Scans node tables for stale peer addresses.
#[derive(Debug, Default)]
pub(super) struct AddressWatch {
    /// The initial address of each node.
    first: Vec<SocketAddr>,
    /// The address history of each node that has moved.
    former: BTreeMap<NodeNo, BTreeSet<SocketAddr>>,
    /// The stale addresses, keyed by `(node, peer)`. The value is when the address became stale,
    /// which node is there now, and whether it has been reported.
    stale: BTreeMap<(NodeNo, NodeNo), (Time, AtOldAddress, bool)>,
    last_scan: Time,
}

impl AddressWatch {
    pub(super) fn new(first: impl Iterator<Item = SocketAddr>) -> AddressWatch {
        AddressWatch { first: first.collect(), ..AddressWatch::default() }
    }

    /// Records the addresses of a node that is being moved.
    pub(super) fn note(&mut self, act: &Act) {
        if let Act::Fault(Fault::Move(node, to)) = act {
            let first = self.first.get(node.index()).copied();
            self.former.entry(*node).or_default().extend(first.into_iter().chain([*to]));
        }
    }

    /// Returns true if any node has been moved.
    pub(super) fn is_needed(&self) -> bool {
        !self.former.is_empty()
    }

    /// Scans the node tables and returns an event for each newly confirmed stale address.
    pub(super) fn scan(&mut self, world: &World) -> Vec<Act> {
        let now = world.now();
        if !self.is_needed() || now < self.last_scan + PERIOD {
            return Vec::new();
        }
        self.last_scan = now;
        let nodes = (0..world.node_count() as u32).map(NodeNo);
        let running: Vec<NodeNo> = nodes.filter(|&node| world.node(node).is_some()).collect();
        let mut found: BTreeMap<(NodeNo, AtOldAddress), Vec<NodeNo>> = BTreeMap::new();
        for &node in &running {
            for (&about, former) in self.former.iter().filter(|(about, _)| **about != node) {
                let pair = (node, about);
                if !has_stale_address(world, pair, former) {
                    self.stale.remove(&pair);
                    continue;
                }
                let is_occupant =
                    |it: &NodeNo| *it != about && former.contains(&world.address(*it));
                let occupant = [node].into_iter().chain(running.iter().copied()).find(is_occupant);
                let (since, there, is_reported) =
                    self.stale.entry(pair).or_insert((now, occupant, false));
                if !*is_reported && now >= *since + GRACE_PERIOD {
                    *is_reported = true;
                    found.entry((node, *there)).or_default().push(about);
                }
            }
        }
        let act = |((node, there), about)| Act::Astray { node, about, there };
        found.into_iter().map(act).collect()
    }
}

/// Returns true if a node has an outdated address, or no address, for a running peer. A node clears
/// a peer's address when it finds a different node there.
fn has_stale_address(
    world: &World,
    (node, about): (NodeNo, NodeNo),
    former: &BTreeSet<SocketAddr>,
) -> bool {
    let bus = |node| world.node(node)?.cluster().filter(|bus| !bus.table.is_empty());
    let (Some(bus), Some(other)) = (bus(node), bus(about)) else { return false };
    let id = other.id_of(world.ids(), other.myself);
    let Some(peer) = bus.table.find_id(world.ids(), id) else { return false };
    let endpoint = world.ids().endpoint(bus.table.endpoint(peer));
    endpoint.ip.is_none_or(|ip| {
        let address = SocketAddr::new(ip, endpoint.port);
        address != world.address(about) && former.contains(&address)
    })
}
