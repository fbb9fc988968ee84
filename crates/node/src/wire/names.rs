//! The mapping between table indices, node IDs and addresses.
//!
//! Members of a pre-formed cluster share one copy-on-write mapping. This is purely an optimisation
//! and never leaks information between nodes.

use std::sync::Arc;

use crate::wire::flags::Flags;
use sim_core::{EndpointIx, NodeIx};

/// A node's index in one process's table.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PeerIx(pub u16);

impl PeerIx {
    #[must_use]
    #[inline]
    pub const fn index(self) -> usize {
        self.0 as usize
    }

    /// Returns the index of the next node to be added to a table with `count` entries.
    ///
    /// # Panics
    /// Panics if `count` is 65,535 or more.
    #[must_use]
    pub fn nth(count: usize) -> PeerIx {
        let index = u16::try_from(count).ok().filter(|&index| index < u16::MAX);
        // Memory use grows quadratically with the number of nodes, so a run would exhaust memory
        // long before reaching this limit.
        PeerIx(index.expect("the table should have fewer than 65,535 nodes"))
    }
}

/// Node IDs, addresses and initial flags by index, with a reverse lookup by ID.
#[derive(Debug, Clone, Default)]
pub(crate) struct PeerNameTable {
    nodes: Vec<NodeIx>,
    endpoints: Vec<EndpointIx>,
    /// The initial flags of the members of a pre-formed cluster.
    flags: Vec<Flags>,
    /// Maps each interned ID to its table index, or to `UNKNOWN` if it is not in the table.
    by_node: Vec<u16>,
}

const UNKNOWN: u16 = u16::MAX;

impl PeerNameTable {
    /// Builds the mapping for the members of a pre-formed cluster.
    ///
    /// # Panics
    /// Panics if a node appears twice.
    #[must_use]
    pub(crate) fn for_members(
        members: impl IntoIterator<Item = (NodeIx, EndpointIx, Flags)>,
    ) -> Arc<PeerNameTable> {
        let mut names = PeerNameTable::default();
        for (at, (node, endpoint, flags)) in members.into_iter().enumerate() {
            names.put(PeerIx::nth(at), node, endpoint);
            names.flags.push(flags);
        }
        Arc::new(names)
    }

    #[must_use]
    pub(crate) fn len(&self) -> usize {
        self.nodes.len()
    }

    #[inline]
    pub(crate) fn node(&self, ix: PeerIx) -> NodeIx {
        self.nodes[ix.index()]
    }

    #[inline]
    pub(crate) fn endpoint(&self, ix: PeerIx) -> EndpointIx {
        self.endpoints[ix.index()]
    }

    /// Returns the initial flags of a member of a pre-formed cluster.
    #[inline]
    pub(crate) fn initial_flags(&self, ix: PeerIx) -> Option<Flags> {
        self.flags.get(ix.index()).copied()
    }

    #[inline]
    pub(crate) fn find(&self, node: NodeIx) -> Option<PeerIx> {
        match self.by_node.get(node.0 as usize) {
            Some(&at) if at != UNKNOWN => Some(PeerIx(at)),
            _ => None,
        }
    }

    /// Returns the map from interned ID to table index. Unknown nodes map to an out-of-range index.
    #[inline]
    pub(crate) fn by_node(&self) -> &[u16] {
        &self.by_node
    }

    pub(crate) fn set_endpoint(&mut self, ix: PeerIx, endpoint: EndpointIx) {
        self.endpoints[ix.index()] = endpoint;
    }

    /// Assigns an ID and address to an index. The index must be either the next unused index or one
    /// that has been freed.
    pub(crate) fn put(&mut self, ix: PeerIx, node: NodeIx, endpoint: EndpointIx) {
        let at = ix.index();
        if at == self.nodes.len() {
            self.nodes.push(node);
            self.endpoints.push(endpoint);
        } else {
            self.nodes[at] = node;
            self.endpoints[at] = endpoint;
        }
        let key = node.0 as usize;
        if self.by_node.len() <= key {
            self.by_node.resize(key + 1, UNKNOWN);
        }
        assert_eq!(self.by_node[key], UNKNOWN, "the node is already in the table");
        self.by_node[key] = ix.0;
    }

    pub(crate) fn forget(&mut self, ix: PeerIx) {
        let key = self.node(ix).0 as usize;
        self.by_node[key] = UNKNOWN;
    }
}
