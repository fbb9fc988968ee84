//! Detects nodes that have a stale address for a peer.
//!
//! When a node moves, its peers learn the new address from its next connection. This does not work
//! if all nodes move or if two swap addresses, so the nodes may never find each other again.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use crate::trace::EventKind;
use sim_core::{Span, Time};
use sim_engine::{Fault, NodeNo, World};

/// Stale addresses are usually corrected within this time, so they are only reported if they
/// persist for longer.
const GRACE_PERIOD: Span = Span::secs(1);
/// The interval between scans of the node tables.
const PERIOD: Span = Span::millis(100);

/// The node that now occupies a peer's old address, if any.
type AddressOccupant = Option<NodeNo>;

/// Scans node tables for stale peer addresses.
#[derive(Debug, Clone, Default)]
pub(super) struct AddressWatch {
    /// The initial address of each node.
    initial_addresses: Vec<SocketAddr>,
    /// The address history of each node that has moved.
    former_addresses: BTreeMap<NodeNo, BTreeSet<SocketAddr>>,
    /// The stale addresses, keyed by `(node, peer)`.
    stale: BTreeMap<(NodeNo, NodeNo), StaleAddress>,
    last_scan: Time,
}

#[derive(Debug, Clone)]
struct StaleAddress {
    since: Time,
    occupant: AddressOccupant,
    is_reported: bool,
}

impl AddressWatch {
    pub(super) fn new(first: impl Iterator<Item = SocketAddr>) -> AddressWatch {
        AddressWatch { initial_addresses: first.collect(), ..AddressWatch::default() }
    }

    /// Records the addresses of a node that is being moved.
    pub(super) fn record_move(&mut self, kind: &EventKind) {
        if let EventKind::Fault(Fault::Move(node, to)) = kind {
            let first = self.initial_addresses.get(node.index()).copied();
            self.former_addresses.entry(*node).or_default().extend(first.into_iter().chain([*to]));
        }
    }

    /// Returns true if any node has been moved.
    pub(super) fn is_needed(&self) -> bool {
        !self.former_addresses.is_empty()
    }

    /// Scans the node tables and returns an event for each newly confirmed stale address.
    ///
    /// An address is confirmed as stale once a node has kept it for `GRACE_PERIOD`.
    pub(super) fn scan(&mut self, world: &World) -> Vec<EventKind> {
        let now = world.now();
        if !self.is_needed() || now < self.last_scan + PERIOD {
            return Vec::new();
        }
        self.last_scan = now;

        let nodes = (0..world.node_count() as u32).map(NodeNo);
        let running: Vec<NodeNo> = nodes.filter(|&node| world.node(node).is_some()).collect();
        let mut confirmed: BTreeMap<(NodeNo, AddressOccupant), Vec<NodeNo>> = BTreeMap::new();
        for &node in &running {
            for (&peer, old_addresses) in &self.former_addresses {
                if peer == node {
                    continue;
                }
                if !has_stale_address(world, node, peer, old_addresses) {
                    self.stale.remove(&(node, peer));
                    continue;
                }

                // The node itself takes precedence as the occupant of an old address.
                let mut candidates = [node].into_iter().chain(running.iter().copied());
                let occupant = candidates
                    .find(|&other| other != peer && old_addresses.contains(&world.address(other)));

                let stale = self.stale.entry((node, peer)).or_insert(StaleAddress {
                    since: now,
                    occupant,
                    is_reported: false,
                });
                if !stale.is_reported && now >= stale.since + GRACE_PERIOD {
                    stale.is_reported = true;
                    confirmed.entry((node, stale.occupant)).or_default().push(peer);
                }
            }
        }

        confirmed
            .into_iter()
            .map(|((node, occupant), peers)| EventKind::StaleAddresses { node, peers, occupant })
            .collect()
    }
}

/// Returns true if a node has an outdated address, or no address, for a running peer. A node clears
/// a peer's address when it finds a different node there.
fn has_stale_address(
    world: &World,
    node: NodeNo,
    peer: NodeNo,
    old_addresses: &BTreeSet<SocketAddr>,
) -> bool {
    let bus_of = |node| world.node(node)?.cluster();
    let Some(bus) = bus_of(node) else { return false };
    let Some(peer_bus) = bus_of(peer) else { return false };

    let peer_id = peer_bus.id_of(world.ids(), peer_bus.myself);
    let Some(entry) = bus.table.find_id(world.ids(), peer_id) else { return false };
    let endpoint = world.ids().endpoint(bus.table.endpoint(entry));
    let Some(ip) = endpoint.ip else { return true };

    let address = SocketAddr::new(ip, endpoint.port);
    address != world.address(peer) && old_addresses.contains(&address)
}
