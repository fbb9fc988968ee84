//! Tests for multiple actors sharing a stage.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use super::*;
use crate::redis_cli::ExitCode;
use crate::redis_cli::processes::{CliStatus, Invocation};
use crate::workload::{WorkloadDriver, WorkloadSettings};
use sim_node::config::Config;

const MINUTE: Span = Span::secs(60);

/// Returns a converged cluster with a running workload.
fn stage_with_workload() -> Simulation {
    let config = Config { port: 7000, ..Config::default() };
    let mut simulation = Simulation::new(Setup::cluster(Seed(1), 3, 0, &config));
    assert_eq!(simulation.run_until_quiescent(simulation.now() + MINUTE), Ok(true));
    let address = |port| SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), port);
    let addresses: Vec<SocketAddr> = (7000..7003).map(address).collect();
    let members: Vec<NodeNo> = (0..3).map(NodeNo).collect();
    let workload =
        WorkloadDriver::new(Seed(1), 0, WorkloadSettings::new("w"), &addresses, &members);
    simulation.workloads = ClientGroups::new(vec![workload], &mut simulation.world);
    simulation.workloads.named("w").unwrap().start(&simulation.world);
    simulation
}

fn redis_cli(simulation: &mut Simulation, words: &str) -> CliStatus {
    let args = words.split(' ').map(str::to_owned).collect();
    let invocation = Invocation { args, ..Invocation::default() };
    let tool = simulation.cli.start(&mut simulation.world, invocation);
    let ends = |simulation: &Simulation| !simulation.cli.status(tool).is_alive();
    simulation.run_until_condition(simulation.now() + MINUTE, ends).unwrap();
    simulation.cli.status(tool)
}

#[test]
fn tools_and_workloads_receive_only_their_own_events() {
    let mut simulation = stage_with_workload();
    let ended = redis_cli(&mut simulation, "-p 7000 -r 100 -i 0.01 cluster myid");
    assert_eq!(ended, CliStatus::Exited(ExitCode(0)));
    let summary = simulation.workloads.named("w").unwrap().summary(&simulation.world);
    assert!(summary.acknowledged > 0);
    assert!(summary.writes - summary.acknowledged <= 1, "at most one write should be in flight");
}

#[test]
fn cloned_world_ignores_original_clients() {
    let mut simulation = stage_with_workload();
    simulation.run_until(simulation.now() + Span::secs(1)).unwrap();
    let mut copy = Simulation::from_world(simulation.world.clone(), Seed(1));
    let ended = redis_cli(&mut copy, "-p 7000 -r 10 -i 0.01 cluster myid");
    assert_eq!(ended, CliStatus::Exited(ExitCode(0)));
}

#[test]
fn forgotten_node_returns_only_through_gossip_2_9() {
    let mut simulation = stage_with_workload();
    let id = simulation.world.first_id(NodeNo(2)).expect("preformed nodes have an ID");
    let may_come_back = |simulation: &Simulation| simulation.world.has_blacklisted_members();
    redis_cli(&mut simulation, &format!("-p 7000 cluster forget {id}"));
    assert!(may_come_back(&simulation), "7001 should still gossip about the node");
    redis_cli(&mut simulation, &format!("-p 7001 cluster forget {id}"));
    assert!(!may_come_back(&simulation), "no node should know the forgotten node");
}
