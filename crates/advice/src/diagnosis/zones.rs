//! Detects layouts that cannot tolerate the loss of a zone.

use crate::diagnosis::layout::MIN_MASTERS;
use crate::diagnosis::{Diagnosis, Problem};
use sim_analysis::domains::DomainKind;
use sim_analysis::placement::Shortage;
use sim_core::{NodeId, majority};
use sim_scenario::listing::ListedNode;

/// A zone whose loss would make slots unavailable.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ZoneProblem {
    pub(crate) kind: ZoneRisk,
    pub(crate) zone: String,
    /// The masters in the zone that the problem concerns.
    pub(crate) masters: Vec<NodeId>,
}

/// The reason why the cluster depends on a zone.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ZoneRisk {
    /// All nodes are in the zone.
    AllNodes,
    /// At least half of the masters with slots are in the zone.
    Quorum,
    /// Some masters and all of their replicas are in the zone.
    WholeShards,
}

impl Diagnosis {
    /// Finds the zones whose failure would take down all nodes, the quorum or a whole shard.
    pub(super) fn zone_problems(&self) -> Vec<Problem> {
        let total = self.shards().count();
        let mut problems = Vec::new();
        for zone in self.cluster().zones() {
            let mut masters: Vec<_> = self.shards().filter(|node| is_in(node, &zone)).collect();
            if self.cluster().nodes.iter().all(|node| is_in(node, &zone)) {
                problems.push(zone_problem(ZoneRisk::AllNodes, &zone, &masters));
                continue;
            }

            let survivors = total - masters.len();
            if total >= MIN_MASTERS && survivors < majority(total) {
                problems.push(zone_problem(ZoneRisk::Quorum, &zone, &masters));
            }

            masters.retain(|master| self.is_confined_to_zone(master));
            if !masters.is_empty() {
                problems.push(zone_problem(ZoneRisk::WholeShards, &zone, &masters));
            }
        }
        problems
    }

    /// Returns true if all replicas of `master` are in its zone. A shard on a single machine, or
    /// without replicas, does not count, because it is already reported as such.
    fn is_confined_to_zone(&self, master: &ListedNode) -> bool {
        self.shortage_without(master, DomainKind::Zone) == Some(Shortage::NoCopy)
            && self.replicas(master.id).any(|replica| replica.machine() != master.machine())
    }
}

fn is_in(node: &ListedNode, zone: &str) -> bool {
    node.facts.zone.as_deref() == Some(zone)
}

fn zone_problem(kind: ZoneRisk, zone: &str, masters: &[&ListedNode]) -> Problem {
    let masters = masters.iter().map(|master| master.id).collect();
    Problem::ZoneRisk(ZoneProblem { kind, zone: zone.to_owned(), masters })
}
