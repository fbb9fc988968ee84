//! Finds out whether the placement of the nodes explains the outage in a run.

use crate::base::topology::Topology;
use crate::exhaustive::PartitionUnit;
use crate::exhaustive::domains::{FailureDomain, after_losing};
use crate::trial::promise::{failed_step, is_promise};
use crate::trial::{self, LoggedTrial};
use sim_analysis::placement::OutageReason;
use sim_core::{SLOTS, SharedSort, Time};
use sim_engine::{NodeNo, ProcessStatus, Site, World};
use sim_runner::{Options, WorldView};
use sim_scenario::plan::Plan;
use sim_scenario::step::Step;

/// Nodes that are down or cut off, and without which the others cannot serve all slots.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct PlacementProblem {
    pub(crate) lost: LostNodes,
    pub(crate) shortage: OutageReason,
    /// Whether an earlier failover has moved a master to where it then was.
    pub(crate) follows_failover: bool,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum LostNodes {
    Domain(Box<FailureDomain>),
    /// The names of nodes that do not form a domain.
    Other(Vec<String>),
}

impl PlacementProblem {
    /// Examines the outage that breaks `promise`, with the roles that the nodes had when it began.
    /// Returns `None` if some side of the network had all that it needed to recover.
    pub(crate) fn of(plan: &Plan, promise: &str) -> Option<PlacementProblem> {
        let (from, to) = observed_outage(plan, promise)?;
        let plan = &trial::promise::without_checks(plan);

        // The roles are ambiguous while a slot has no running master, or two.
        let before = world_at(plan, Time(from.0.checked_sub(1)?));
        let topology = Topology::from_running_cluster(&WorldView(&before), &plan.roster);
        if !has_one_master_per_slot(&topology) {
            return None;
        }

        let during = world_at(plan, from + to.since(from).half());
        let mut losses = Vec::new();
        for side in reachable_sides(&during) {
            let mut lost = topology.nodes();
            lost.retain(|node| !side.contains(node));
            let reason = after_losing(&lost, &topology, plan)?;
            losses.push((lost, reason));
        }
        losses.shared_sort_by_key(|(lost, _)| lost.len());
        let (lost, reason) = losses.into_iter().find(|(lost, _)| !lost.is_empty())?;

        let was_replica = |node| plan.masters.iter().any(|shard| shard.replicas.contains(node));
        let mut masters = topology.shards.iter().map(|shard| &shard.nodes[0]);
        Some(PlacementProblem {
            follows_failover: matches!(reason, OutageReason::NoMajority { .. })
                && masters.any(|master| lost.contains(master) && was_replica(master)),
            lost: LostNodes::of(&lost, &topology, plan),
            shortage: reason,
        })
    }
}

impl LostNodes {
    fn of(nodes: &[NodeNo], topology: &Topology, plan: &Plan) -> LostNodes {
        for unit in [PartitionUnit::Node, PartitionUnit::Host, PartitionUnit::Zone] {
            let mut domains = FailureDomain::all(unit, topology, plan).into_iter();
            if let Some(domain) = domains.find(|domain| domain.nodes == nodes) {
                return LostNodes::Domain(Box::new(domain));
            }
        }
        LostNodes::Other(nodes.iter().map(|&node| plan.name(node)).collect())
    }
}

/// Returns the start and end of the outage that breaks a promise. This need not be the longest one:
/// a promise ignores an outage that ends before its workload starts, or before it is checked.
fn observed_outage(plan: &Plan, promise: &str) -> Option<(Time, Time)> {
    let mut plan = trial::promise::without_invariant_steps(plan);
    plan.steps.retain(|planned| !is_promise(&planned.step) || planned.text == promise);
    let LoggedTrial { result, summary, workloads, .. } =
        trial::run_and_audit(&plan, &trial::full_run_options());

    let downtime = result.report.downtime();
    let mut outages = downtime.intervals();
    let Step::ExpectWorkload(name, _) = &failed_step(&plan, &summary)?.step else {
        // The run ends at the failed check, so its outage is the one that still lasts.
        return outages.pop().filter(|_| downtime.is_ongoing());
    };

    let workload = workloads.iter().find(|workload| workload.name == *name)?;
    let seen = workload.outages.iter().max_by_key(|outage| outage.to.since(outage.from))?;
    outages.retain(|&(from, to)| from <= seen.to && seen.from <= to);
    outages.into_iter().max_by_key(|&(from, to)| to.since(from))
}

fn world_at(plan: &Plan, time: Time) -> World {
    let options = Options { until: Some(time), without_logs: true, ..Options::default() };
    trial::run_until(plan, &options, &|_| false).world
}

fn has_one_master_per_slot(topology: &Topology) -> bool {
    let mut owners = vec![0_u32; usize::from(SLOTS)];
    for slot in topology.shards.iter().flat_map(|shard| shard.slots.iter()) {
        owners[slot.index()] += 1;
    }
    owners.iter().all(|&count| count == 1)
}

/// Returns the running nodes on each side of the network that the clients reach.
fn reachable_sides(world: &World) -> Vec<Vec<NodeNo>> {
    let paths = world.graph();
    let reaches_clients = |&node: &NodeNo| {
        !paths.between(Site::Clients, node.into()).is_closed()
            && !paths.between(node.into(), Site::Clients).is_closed()
    };

    let mut sides = paths.components();
    for side in &mut sides {
        side.retain(|&node| world.status(node) == ProcessStatus::Running);
    }
    sides.retain(|side| side.iter().any(reaches_clients));
    sides
}
