//! Detects shards that `min-replicas-to-write` makes read-only after a single failure.

use std::collections::BTreeMap;

use crate::diagnosis::{Diagnosis, Problem};
use sim_analysis::placement::{DamagedShard, OutageReason, Survivor};
use sim_core::NodeId;
use sim_scenario::listing::ListedNode;

/// A group of nodes that fail together.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum LossUnit {
    Node,
    Host,
    Zone,
}

impl Diagnosis {
    /// Returns a problem for each unit whose loss is the smallest that some shards do not tolerate.
    pub(super) fn spare_replica_problems(&self) -> Vec<Problem> {
        if self.min_replicas() == 0 {
            return Vec::new();
        }
        // A master that already refuses writes is reported as such.
        let read_only = self.read_only_masters();

        let mut by_unit: BTreeMap<LossUnit, Vec<NodeId>> = BTreeMap::new();
        for master in self.shards().filter(|master| master.is_up && !read_only.contains(&master.id))
        {
            let mut units = [LossUnit::Node, LossUnit::Host, LossUnit::Zone].into_iter();
            if let Some(unit) = units.find(|&unit| self.lacks_spare_replica(master, unit)) {
                by_unit.entry(unit).or_default().push(master.id);
            }
        }
        by_unit.into_iter().map(|(unit, masters)| Problem::NoSpareReplica(unit, masters)).collect()
    }

    fn lacks_spare_replica(&self, master: &ListedNode, unit: LossUnit) -> bool {
        let Some(slots) = master.slots() else { return false };
        let members = Vec::from_iter(std::iter::once(master).chain(self.live_replicas(master.id)));
        let required_replicas = self.min_replicas();

        members.iter().any(|failed| {
            let remaining = members.iter().filter(|node| !self.fails_with(node, failed, unit));
            let survivors =
                remaining.map(|node| Survivor { nofailover: node.nofailover, required_replicas });
            let shard = DamagedShard {
                slots,
                has_lost_master: self.fails_with(master, failed, unit),
                survivors: survivors.collect(),
            };
            matches!(shard.outage_reason(), Some(OutageReason::TooFewReplicas { .. }))
        })
    }

    fn fails_with(&self, node: &ListedNode, failed: &ListedNode, unit: LossUnit) -> bool {
        let shares_unit = match unit {
            LossUnit::Node => false,
            LossUnit::Host => self.has_host(node) && node.machine() == failed.machine(),
            LossUnit::Zone => node.facts.zone.is_some() && node.facts.zone == failed.facts.zone,
        };
        shares_unit || node.id == failed.id
    }
}
