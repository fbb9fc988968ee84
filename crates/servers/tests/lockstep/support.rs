//! Helpers for the tests and the benchmark. REAL_SERVERS lists servers, separated by colons.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};

use sim_core::{Reply, Seed, Span, Wall, args};
use sim_engine::{NetworkConfig, NodeNo};
use sim_servers::process::{
    LockstepCluster, LockstepError, LockstepNodeSetup, LockstepSetup, ProbedProgram,
};

pub(crate) const START_SECS: u64 = 1_700_000_000;

pub(crate) fn address(node: u32) -> SocketAddr {
    (Ipv4Addr::LOCALHOST, 7000 + node as u16).into()
}

pub(crate) fn setup(
    program: &Path,
    nodes: u32,
    config: &str,
    seed: u64,
) -> Result<LockstepSetup, LockstepError> {
    let program = ProbedProgram::probe(program)?;
    let node = |node| LockstepNodeSetup {
        program: program.clone(),
        address: address(node),
        config: config.to_owned(),
        nodes_conf: None,
        is_bus_exempt: false,
    };
    Ok(LockstepSetup {
        seed: Seed(seed),
        start: Wall(START_SECS * 1_000_000),
        network: NetworkConfig::default(),
        nodes: (0..nodes).map(node).collect(),
    })
}

pub(crate) const CLUSTER: &str = "cluster-enabled yes\ncluster-node-timeout 2000\n";
pub(crate) const TIMEOUT: Span = Span::secs(5);

pub(crate) fn for_each_server(test: impl Fn(&Path)) {
    let list = std::env::var_os("REAL_SERVERS")
        .expect("set REAL_SERVERS to the paths of servers, separated by colons");
    for server in std::env::split_paths(&list).collect::<Vec<PathBuf>>() {
        eprintln!("{}", server.display());
        test(&server);
    }
}

pub(crate) fn call(cluster: &mut LockstepCluster, node: u32, line: &str) -> Reply {
    let reply = cluster.call(address(node), &args(line.split(' ')), TIMEOUT);
    reply.unwrap_or_else(|error| {
        panic!("{line:.40}: {error}\n{}\n{:?}", cluster.log(NodeNo(node)), cluster.exits())
    })
}

pub(crate) fn text(cluster: &mut LockstepCluster, node: u32, line: &str) -> String {
    let reply = call(cluster, node, line);
    reply.text().unwrap_or_else(|| panic!("{line:.40}: {reply:?}")).to_owned()
}

pub(crate) fn wait_for(cluster: &mut LockstepCluster, node: u32, line: &str, expected: &str) {
    let until = cluster.now() + Span::secs(60);
    while !text(cluster, node, line).contains(expected) {
        assert!(cluster.now() < until, "no `{expected}`:\n{}", cluster.log(NodeNo(node)));
        cluster.run_for(Span::millis(200)).unwrap();
    }
}

pub(crate) fn start(cluster: &mut LockstepCluster, node: u32) {
    cluster.start(NodeNo(node)).unwrap();
    cluster.run_for(Span::millis(37)).unwrap();
}

pub(crate) fn standalone(server: &Path, nodes: u32, config: &str) -> LockstepCluster {
    let mut cluster = LockstepCluster::new(&setup(server, nodes, config, 1).unwrap()).unwrap();
    for node in 0..nodes {
        start(&mut cluster, node);
    }
    cluster
}

/// Forms a cluster in which nodes 3 to 5 replicate nodes 0 to 2.
pub(crate) fn form(server: &Path, config: &str, seed: u64) -> LockstepCluster {
    let mut cluster = LockstepCluster::new(&setup(server, 6, config, seed).unwrap()).unwrap();
    let c = &mut cluster;
    for node in 0..6 {
        start(c, node);
        assert_eq!(text(c, node, &format!("CLUSTER SET-CONFIG-EPOCH {}", node + 1)), "OK");
    }
    for node in 0..3 {
        let slots: Vec<_> =
            (16384 * node / 3..16384 * (node + 1) / 3).map(|n| n.to_string()).collect();
        assert_eq!(text(c, node, &format!("CLUSTER ADDSLOTS {}", slots.join(" "))), "OK");
    }
    for node in 1..6 {
        assert_eq!(text(c, node, "CLUSTER MEET 127.0.0.1 7000"), "OK");
    }
    for node in 0..6 {
        wait_for(c, node, "CLUSTER INFO", "cluster_state:ok");
    }
    for node in 3..6 {
        let master = text(c, node - 3, "CLUSTER MYID");
        assert_eq!(text(c, node, &format!("CLUSTER REPLICATE {master}")), "OK");
    }
    for node in 3..6 {
        wait_for(c, node, "INFO replication", "master_link_status:up");
    }
    c.run_for(Span::secs(3)).unwrap();
    cluster
}
