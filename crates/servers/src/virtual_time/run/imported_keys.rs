//! Looks for keys that exist on both ends of an open slot migration.

use std::collections::BTreeSet;

use crate::virtual_time::run::nodes::RealNodes;
use crate::virtual_time::view::NodeSource as _;
use sim_core::{Reply, Slot, args};
use sim_engine::{NodeNo, Report};

/// The number of keys that are read per slot. A longer reply would make the node look blocked.
const MAX_KEYS: &str = "10000";

impl RealNodes {
    /// A key exists twice during MIGRATE, but then the source does not reply, and is skipped.
    pub(super) fn check_imported_keys(&self, report: &mut Report) {
        for target in self.all() {
            let Some(snapshot) = self.snapshot(target) else { continue };
            for (slot, source_id) in snapshot.imports() {
                let source =
                    self.all().find(|node| self.states[node.index()].id == Some(source_id));
                let Some(source) = source else { continue };
                let Some(on_target) = self.master_keys(target, slot) else { continue };
                let Some(on_source) = self.master_keys(source, slot) else { continue };

                for key in &on_target {
                    report.check_imported_key(self.now(), source, target, on_source.contains(key));
                }
            }
        }
    }

    /// Returns a node's keys in a slot, or `None` unless it is a master that replies.
    fn master_keys(&self, node: NodeNo, slot: Slot) -> Option<BTreeSet<Vec<u8>>> {
        if self.is_replica(node) {
            return None;
        }
        let command = args(["CLUSTER", "GETKEYSINSLOT", &slot.number().to_string(), MAX_KEYS]);
        let Reply::Array(replies) = self.call(node, &[command])?.pop()? else { return None };

        let mut keys = BTreeSet::new();
        for reply in replies {
            let Reply::Bulk(key) = reply else { return None };
            keys.insert(key);
        }
        Some(keys)
    }
}
