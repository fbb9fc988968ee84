//! Detects layouts that cannot tolerate the loss of a zone.

use crate::diagnosis::layout::MIN_MASTERS;
use crate::diagnosis::{Diagnosis, Problem};
use sim_scenario::listing::ListedNode;
use sim_store::id::NodeId;
use sim_store::rules::majority;

/// A zone whose loss would make slots unavailable.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ZoneProblem {
    pub kind: ZoneRisk,
    pub zone: String,
    /// The masters in the zone that the problem concerns.
    pub masters: Vec<NodeId>,
}

/// The reason why the cluster depends on a zone.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ZoneRisk {
    /// All nodes are in the zone.
    AllNodes,
    /// At least half of the masters with slots are in the zone.
    Quorum,
    /// Some masters and all of their replicas are in the zone.
    WholeShards,
}

impl Diagnosis {
    pub(super) fn zone_problems(&self) -> Vec<Problem> {
        let count = self.shards().count();
        let mut problems = Vec::new();
        for zone in self.cluster().zones() {
            let is_inside = |node: &ListedNode| node.facts.zone.as_ref() == Some(&zone);
            let masters: Vec<&ListedNode> = self.shards().filter(|it| is_inside(it)).collect();
            let mut report = |kind, masters: &[&ListedNode]| {
                let masters = masters.iter().map(|node| node.id).collect();
                problems.push(Problem::Zone(ZoneProblem { kind, zone: zone.clone(), masters }));
            };
            if self.cluster().nodes.iter().all(is_inside) {
                report(ZoneRisk::AllNodes, &masters);
                continue;
            }
            if count >= MIN_MASTERS && count - masters.len() < majority(count) {
                report(ZoneRisk::Quorum, &masters);
            }
            // A shard on a single machine, or without replicas, is already reported as such.
            let is_confined = |master: &&ListedNode| {
                let mut replicas = self.replicas(master.id);
                replicas.clone().all(is_inside)
                    && replicas.any(|it| it.machine() != master.machine())
            };
            let confined: Vec<&ListedNode> = masters.into_iter().filter(is_confined).collect();
            if !confined.is_empty() {
                report(ZoneRisk::WholeShards, &confined);
            }
        }
        problems
    }
}
