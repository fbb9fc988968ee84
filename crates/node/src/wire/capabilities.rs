//! The optional features of the bus protocol that a node announces in its heartbeats.

use std::sync::Arc;

use sim_core::NodeIx;

bitflags::bitflags! {
    #[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
    pub struct Capabilities: u8 {
        /// The node can parse ping extensions (`CLUSTERMSG_FLAG0_EXT_DATA`).
        const EXTENSIONS = 1;
        /// The node handles a repeated MEET (`CLUSTER_NODE_MULTI_MEET_SUPPORTED`).
        const MULTI_MEET = 1 << 1;
        /// The node's extensions include the internal secret of Redis 8.
        const INTERNAL_SECRET = 1 << 2;
    }
}

/// The capabilities that a node has learned of its peers.
///
/// A server keeps them in each peer's flags, so they spread through gossip. Here they are separate,
/// because a compact gossip entry requires unchanged flags. Clones share their storage.
#[derive(Debug, Clone, Default)]
pub(crate) struct PeerCapabilities(Option<Arc<Vec<Capabilities>>>);

impl PeerCapabilities {
    #[inline]
    pub(crate) fn get(&self, node: NodeIx) -> Capabilities {
        self.0.as_ref().and_then(|all| all.get(node.0 as usize)).copied().unwrap_or_default()
    }

    #[inline]
    pub(crate) fn set(&mut self, node: NodeIx, capabilities: Capabilities) {
        if self.get(node) == capabilities {
            return;
        }
        let all = Arc::make_mut(self.0.get_or_insert_default());
        if all.len() <= node.0 as usize {
            all.resize(node.0 as usize + 1, Capabilities::empty());
        }
        all[node.0 as usize] = capabilities;
    }
}
