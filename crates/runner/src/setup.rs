//! Converts a plan into the initial setup of a simulated world.

use std::net::SocketAddr;

use sim_core::Seed;
use sim_engine::{InitialTopology, NodeNo, NodeSetup, Setup, WorkloadDriver};
use sim_node::{Disk, HostProperties};
use sim_scenario::plan::{NodePlan, Plan};

/// Returns the world setup for running `plan` with `seed`.
pub fn of(plan: &Plan, seed: Seed) -> Setup {
    let host = HostProperties { writes: plan.write_load(None), ..plan.header.host.clone() };
    let mut nodes: Vec<NodeSetup> = plan.nodes.iter().map(|node| node_setup(node, &host)).collect();
    for shard in &plan.masters {
        let dataset = plan.nodes[shard.node.index()].data.dataset(&shard.slots);
        for member in shard.members() {
            nodes[member.index()].dataset.clone_from(&dataset);
        }
    }

    let initial_topology = plan.initial_cluster.map(|planned| InitialTopology {
        masters: plan.masters.clone(),
        absent: plan.absent(),
        current_epoch: planned.current_epoch,
        start: planned.start,
        start_window: planned.start_spread,
    });

    let header = &plan.header;
    Setup {
        start: header.start,
        network: header.network.clone(),
        disks: header.disks,
        initial_topology,
        crash_report: header.crash_report,
        input_cost: header.input_cost,
        memory_budget: header.memory_budget,
        ..Setup::new(seed, nodes)
    }
}

fn node_setup(node: &NodePlan, host: &HostProperties) -> NodeSetup {
    NodeSetup {
        ip: node.address.ip(),
        config: node.config.clone(),
        id: node.id,
        pids: node.pids.clone(),
        disk: Disk { nodes_conf: node.nodes_conf.as_deref().map(Into::into), ..Disk::default() },
        dataset: None,
        host: host.clone(),
        clock_offset: node.clock_offset,
    }
}

/// Creates the plan's workloads without starting them.
#[must_use]
pub fn workloads(plan: &Plan, seed: Seed) -> Vec<WorkloadDriver> {
    let addresses: Vec<SocketAddr> = plan.nodes.iter().map(|node| node.address).collect();
    let members: Vec<NodeNo> = plan.roster.members().collect();
    let workloads = (0..).zip(&plan.workloads).map(|(number, workload)| {
        WorkloadDriver::new(seed, number, workload.settings.clone(), &addresses, &members)
    });
    workloads.collect()
}
