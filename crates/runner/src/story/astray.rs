//! Which nodes look for others at addresses that those do not have any more.
//!
//! A node that was moved dials the others, and they learn its new address from that. Where all of them have moved,
//! or two have swapped their addresses, that fails, and none finds the other for as long as it takes.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use crate::story::Act;
use sim_engine::network::NodeNo;
use sim_engine::world::{Fault, World};
use sim_store::time::{Span, Time};

/// A node that was moved is mostly found within this time, and then it is not worth a word.
const PATIENCE: Span = Span::secs(1);
/// How often tables are looked at.
const PERIOD: Span = Span::millis(100);

/// What a node finds where it looks for another one.
type AtOldAddress = Option<NodeNo>;

/// Looks for nodes that look for others in wrong places.
#[derive(Debug, Default)]
pub(super) struct AddressWatch {
    /// Where each node was in the beginning.
    first: Vec<SocketAddr>,
    /// Where nodes that were moved have ever been.
    former: BTreeMap<NodeNo, BTreeSet<SocketAddr>>,
    /// Which node looks for which in a wrong place: since when, what is there, and whether that was told.
    astray: BTreeMap<(NodeNo, NodeNo), (Time, AtOldAddress, bool)>,
    looked: Time,
}

impl AddressWatch {
    pub(super) fn new(first: impl Iterator<Item = SocketAddr>) -> AddressWatch {
        AddressWatch { first: first.collect(), ..AddressWatch::default() }
    }

    /// Takes note of a node that is moved.
    pub(super) fn note(&mut self, act: &Act) {
        if let Act::Fault(Fault::Move(node, to)) = act {
            let first = self.first.get(node.index()).copied();
            self.former.entry(*node).or_default().extend(first.into_iter().chain([*to]));
        }
    }

    /// Whether any node was moved.
    pub(super) fn is_needed(&self) -> bool {
        !self.former.is_empty()
    }

    /// What is to be told now of nodes that look in wrong places.
    pub(super) fn look(&mut self, world: &World) -> Vec<Act> {
        let now = world.now();
        if !self.is_needed() || now < self.looked + PERIOD {
            return Vec::new();
        }
        self.looked = now;
        let nodes = (0..world.node_count() as u32).map(NodeNo);
        let running: Vec<NodeNo> = nodes.filter(|&node| world.node(node).is_some()).collect();
        let mut found: BTreeMap<(NodeNo, AtOldAddress), Vec<NodeNo>> = BTreeMap::new();
        for &node in &running {
            for (&about, former) in self.former.iter().filter(|(about, _)| **about != node) {
                let pair = (node, about);
                if !is_astray(world, pair, former) {
                    self.astray.remove(&pair);
                    continue;
                }
                let is_there = |it: &NodeNo| *it != about && former.contains(&world.address(*it));
                let there = [node].into_iter().chain(running.iter().copied()).find(is_there);
                let (since, there, told) = self.astray.entry(pair).or_insert((now, there, false));
                if !*told && now >= *since + PATIENCE {
                    *told = true;
                    found.entry((node, *there)).or_default().push(about);
                }
            }
        }
        let act = |((node, there), about)| Act::Astray { node, about, there };
        found.into_iter().map(act).collect()
    }
}

/// Whether a node knows a wrong address of another one that runs, or none: it forgets an address where it has found
/// a third node, or itself.
fn is_astray(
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
