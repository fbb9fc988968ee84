//! Tests for multiple actors sharing a stage.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use super::*;
use crate::admin::ExitCode;
use crate::admin::tools::{Invocation, Status};
use crate::workload::{Settings, Workload};
use sim_node::config::Config;

const MINUTE: Span = Span::secs(60);

/// Returns a converged cluster with a running workload.
fn stage_with_workload() -> Stage {
    let config = Config { port: 7000, ..Config::default() };
    let mut stage = Stage::new(Setup::cluster(Seed(1), 3, 0, &config));
    assert_eq!(stage.run_until_quiescent(stage.now() + MINUTE), Ok(true));
    let address = |port| SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), port);
    let addresses: Vec<SocketAddr> = (7000..7003).map(address).collect();
    let members: Vec<NodeNo> = (0..3).map(NodeNo).collect();
    let workload = Workload::new(Seed(1), 0, Settings::new("w"), &addresses, &members);
    stage.crew = ClientGroups::new(vec![workload], &mut stage.world);
    stage.crew.named("w").unwrap().start(&stage.world);
    stage
}

fn redis_cli(stage: &mut Stage, words: &str) -> Status {
    let words = words.split(' ').map(str::to_owned).collect();
    let invocation = Invocation { words, ..Invocation::default() };
    let tool = stage.tools.start(&mut stage.world, invocation);
    let ends = |stage: &Stage| !stage.tools.status(tool).is_alive();
    stage.run_until_condition(stage.now() + MINUTE, ends).unwrap();
    stage.tools.status(tool)
}

#[test]
fn tools_and_workloads_receive_only_their_own_events() {
    let mut stage = stage_with_workload();
    let ended = redis_cli(&mut stage, "-p 7000 -r 100 -i 0.01 cluster myid");
    assert_eq!(ended, Status::Ended(ExitCode(0)));
    let summary = stage.crew.named("w").unwrap().summary(&stage.world);
    assert!(summary.acknowledged > 0);
    assert!(summary.writes - summary.acknowledged <= 1, "at most one write should be in flight");
}

#[test]
fn cloned_world_ignores_original_clients() {
    let mut stage = stage_with_workload();
    stage.run_until(stage.now() + Span::secs(1)).unwrap();
    let mut copy = Stage::from_world(stage.world.clone(), Seed(1));
    let ended = redis_cli(&mut copy, "-p 7000 -r 10 -i 0.01 cluster myid");
    assert_eq!(ended, Status::Ended(ExitCode(0)));
}

#[test]
fn forgotten_node_returns_only_through_gossip_2_9() {
    let mut stage = stage_with_workload();
    let id = stage.world.first_id(NodeNo(2)).expect("preformed nodes have an ID");
    let may_come_back = |stage: &Stage| stage.world.has_blacklisted_members();
    redis_cli(&mut stage, &format!("-p 7000 cluster forget {id}"));
    assert!(may_come_back(&stage), "7001 should still gossip about the node");
    redis_cli(&mut stage, &format!("-p 7001 cluster forget {id}"));
    assert!(!may_come_back(&stage), "no node should know the forgotten node");
}
