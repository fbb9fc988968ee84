//! Tests of `real::lockstep`, with a small C program and with real servers.
#![cfg(all(feature = "servers", target_os = "linux", target_env = "gnu"))]
#![allow(clippy::disallowed_methods)] // The tests measure wall-clock time.

mod mock;
mod servers;

use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;

use sim_engine::network::NetworkConfig;
use sim_store::rng::Seed;
use sim_store::time::Wall;
use sim_tools::real::lockstep::{LockstepError, NodeSetup, Program, Setup};

const START_SECS: u64 = 1_700_000_000;

fn address(node: u32) -> SocketAddr {
    (Ipv4Addr::LOCALHOST, 7000 + node as u16).into()
}

fn setup(program: &Path, nodes: u32, config: &str, seed: u64) -> Result<Setup, LockstepError> {
    let program = Program::probe(program)?;
    let node = |node| NodeSetup {
        program: program.clone(),
        address: address(node),
        config: config.to_owned(),
        nodes_conf: None,
    };
    Ok(Setup {
        seed: Seed(seed),
        start: Wall(START_SECS * 1_000_000),
        network: NetworkConfig::default(),
        nodes: (0..nodes).map(node).collect(),
    })
}
