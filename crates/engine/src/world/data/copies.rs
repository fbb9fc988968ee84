//! Finds the copies of a key, and decides whether clients are sent to one of them.

use crate::network::NodeNo;
use crate::world::claims::Claimant;
use crate::world::{Program, World};
use sim_core::{SLOTS, Slot};
use sim_node::Node;
use sim_store::keys::{Key, Keyspace};

impl<P: Program> World<P> {
    /// Returns the dataset of a node's process or, if it is down, the keys on its disk.
    pub(super) fn copy_on(&self, node: NodeNo) -> Option<&Keyspace> {
        match self.node(node) {
            Some(program) => program.as_node().map(Node::dataset),
            None => self.disk(node)?.keys.as_ref(),
        }
    }

    /// Returns the keys of each node: those of its process or, while it is down, those on its disk.
    pub fn copies(&self) -> impl Iterator<Item = (NodeNo, &Keyspace)> {
        let nodes = (0..self.node_count() as u32).map(NodeNo);
        nodes.filter_map(|node| Some((node, self.copy_on(node)?)))
    }
}

/// A set of datasets in which to look for keys.
pub(super) struct CopySearch<'w>(Vec<&'w Keyspace>);

impl<'w> CopySearch<'w> {
    pub(super) fn new<P: Program>(world: &'w World<P>, except: Option<NodeNo>) -> CopySearch<'w> {
        let copies = world.copies().filter(|&(node, _)| Some(node) != except);
        CopySearch(copies.map(|(_, keys)| keys).collect())
    }

    pub(super) fn contains(&mut self, database: u32, key: Key<'_>) -> bool {
        let Some(index) = self.0.iter().position(|keys| keys.get_in(database, key).is_some())
        else {
            return false;
        };
        // The next key is probably on the same node.
        self.0.swap(0, index);
        true
    }
}

/// The datasets that clients are sent to.
pub(super) struct ServedKeys<'w> {
    /// The running masters, strongest claim first.
    masters: Vec<Claimant<'w>>,
    standalone: Vec<&'w Keyspace>,
}

impl<'w> ServedKeys<'w> {
    pub(super) fn new<P: Program>(world: &'w World<P>) -> ServedKeys<'w> {
        let mut masters: Vec<_> = world.claimants().collect();
        masters.sort_by_key(|master| std::cmp::Reverse(master.priority));

        let servers = world.servers().map(|(_, server)| server);
        let standalone = servers.filter(|server| !server.in_cluster_mode() && server.is_master());
        ServedKeys { masters, standalone: standalone.map(|server| &server.keys).collect() }
    }

    pub(super) fn contains(&self, database: u32, key: Key<'_>) -> bool {
        let has_key = |keys: &Keyspace| keys.get_in(database, key).is_some();
        for (rank, master) in self.masters.iter().enumerate() {
            if !master.slots.contains(key.slot) {
                continue;
            }
            let is_found = has_key(&master.server.keys)
                || self.ask_target(master, key.slot).is_some_and(has_key);
            if is_found
                && !self.is_superseded(rank, key.slot)
                && !self.is_detached(master, key.slot)
            {
                return true;
            }
        }
        self.standalone.iter().copied().any(has_key)
    }

    /// Returns true if a peer has a stronger claim. A stranger belongs to another cluster.
    fn is_superseded(&self, rank: usize, slot: Slot) -> bool {
        let table = &self.masters[rank].bus.table;
        let mut rivals = self.masters[..rank].iter();
        rivals.any(|rival| rival.slots.contains(slot) && table.find(rival.name).is_some())
    }

    /// Returns true if `master` is no cluster of its own, and a cluster sends the clients of `slot`
    /// elsewhere. A node that has lost its nodes.conf claims the slots of its keys in this way.
    fn is_detached(&self, master: &Claimant<'_>, slot: Slot) -> bool {
        let own_view = master.bus;
        if own_view.table.len() > 1 || own_view.slots.assigned() == SLOTS {
            return false;
        }
        self.masters.iter().any(|other| {
            let bus = other.bus;
            bus.table.len() > 1
                && bus.slots.owner(slot).is_some_and(|owner| bus.table.node(owner) != master.name)
        })
    }

    /// Returns the keys of the master that accepts the clients which `source` redirects with ASK.
    fn ask_target(&self, source: &Claimant<'_>, slot: Slot) -> Option<&'w Keyspace> {
        let bus = source.bus;
        let name = bus.table.node(*bus.slots.migrating.get(&slot)?);
        let target = self.masters.iter().find(|master| master.name == name)?;
        let accepts = target.slots.contains(slot) || target.bus.slots.importing.contains_key(&slot);
        accepts.then_some(&target.server.keys)
    }
}
