//! Replaces node IDs with the names that the scenario uses.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use crate::report::masking;
use sim_core::NodeId;
use sim_engine::NodeNo;
use sim_scenario::NodeDirectory;

/// The name for one node ID. Names are ordered by the node's initial address.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct StableName {
    address: SocketAddr,
    /// The position among the node's IDs, from 1. A hard reset or a lost nodes.conf adds an ID, and
    /// peers may then list both.
    generation: usize,
    pub(super) text: String,
}

/// The names of all node IDs that have occurred in a run.
#[derive(Debug, Default)]
pub(in crate::report) struct StableNames(BTreeMap<NodeId, StableName>);

impl StableNames {
    pub(super) fn add(&mut self, directory: &NodeDirectory, node: NodeNo, id: NodeId) {
        if self.0.contains_key(&id) {
            return;
        }

        let address = directory.address(node);
        let generation = 1 + self.0.values().filter(|name| name.address == address).count();
        let mut text = directory.name(node);
        if generation > 1 {
            text += &format!("#{generation}");
        }
        self.0.insert(id, StableName { address, generation, text });
    }

    pub(super) fn get(&self, id: &str) -> Option<&StableName> {
        self.0.get(&id.parse().ok()?)
    }

    /// Replaces the known IDs in a line. Other hexadecimal words, such as a script's SHA-1, stay.
    pub(super) fn replace_ids(&self, line: &str) -> String {
        masking::replace_ids(line, |id| Some(self.get(id)?.text.clone()))
    }
}
