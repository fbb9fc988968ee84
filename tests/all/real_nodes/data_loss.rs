//! The record of data and the convergence of replicas on real servers.

use std::net::SocketAddr;

use sim_core::{Args, Reply};
use sim_engine::NodeNo;
use sim_fuzz::{FuzzedServer, Profile};
use sim_runner::interpreter::ClusterView as _;
use sim_runner::{Ending, Options};
use sim_servers::virtual_time::{self, ServerRun};

use crate::real_nodes::run::{scenario, with_real_servers};
use crate::real_nodes::servers;
use crate::run::data_loss::closed_loop::{self, Acknowledgements, Comparison, Reader};
use crate::run::data_loss::{DETACH, STEAL_SLOT, WRITE};
use crate::support::project::{Finished, Project, unwrapped};
use crate::support::size::extended;

const CLUSTER: &str = "\
    config = { cluster-node-timeout = 1000, repl-diskless-sync = 'no', repl-timeout = 12, save = '' }\n\
    cluster = { masters = 3, replicas-per-master = 1, formed = true }\n";

struct RealReader {
    run: ServerRun,
    nodes: u32,
}

impl Reader for RealReader {
    fn addresses(&self) -> Vec<SocketAddr> {
        (0..self.nodes).map(|node| self.run.view().address(NodeNo(node))).collect()
    }

    fn call(&mut self, node: NodeNo, commands: &[Args]) -> Option<Reply> {
        self.run.peek(node, commands)?.pop()
    }
}

#[test]
#[ignore = "real servers"]
fn clients_miss_exactly_the_lost_keys() {
    let servers: Vec<_> = servers().iter().map(|path| FuzzedServer::probe(path).unwrap()).collect();
    let mut comparison = Comparison::default();
    for seed in closed_loop::seeds(0..=extended(1, 5)) {
        let server = &servers[seed as usize % servers.len()];
        let mut profile = Profile::default();
        server.restrict_profile(&mut profile);
        let (plan, text) = closed_loop::scenario(seed, profile);

        let mut acks = Acknowledgements::default();
        let run = virtual_time::run_with_coarse_polling(
            &plan,
            server.servers(),
            &Options::default(),
            &mut acks,
        )
        .unwrap();
        assert_eq!(run.script_outcome, Ending::Done, "{:?}\n{text}", run.summary.failure);
        let record = run.trace.data_record();
        comparison.add(
            &text,
            &record,
            &acks,
            &mut RealReader { run, nodes: plan.nodes.len() as u32 },
        );
    }
    comparison.assert_agreement();
}

fn assert_output(command: &str, steps: &[&str], code: i32, text: &str) {
    let (project, servers) = with_real_servers(&scenario(CLUSTER, steps));
    for server in servers.iter().rev().step_by(extended(2, 1)) {
        unwrapped(project.sim(&format!("{command} a.toml --server {server}")))
            .assert(code, &[text]);
    }
}

#[test]
#[ignore = "real servers"]
fn a_report_admits_what_was_not_observed() {
    let write = "send 50 times via 7000 set {a}{n} v";
    let wipe = [write, "wait 100ms", "kill 7002", "start 7002", "wait 3s"];
    assert_output("timeline", &wipe, 0, "50 keys were lost; the time and cause are unknown");
    let on_disk = [write, "send on 7002 save", "kill 7002 7005"];
    assert_output("run --check", &on_disk, 0, "50 keys may have been lost");
}

#[test]
#[ignore = "real servers"]
fn keys_outside_their_slots_shard_are_stranded() {
    let disowned = format!("send on 7002 cluster delslots 15495; {STEAL_SLOT}");
    for (fault, nodes) in [(DETACH, "7005"), (&disowned, "7002 and 7005")] {
        let script = format!("{WRITE}; {fault}");
        let steps: Vec<&str> = script.split("; ").collect();
        let text = format!("5 keys in slot 15495 end up stranded on {nodes},");
        assert_output("run --check", &steps, 0, &text);
    }
}

#[test]
#[ignore = "real servers"]
fn a_stolen_slot_violates_durability_if_its_writes_were_replicated() {
    let cluster = format!("{CLUSTER}workload = [{{ name = 'w', rate = 50, keys = 50 }}]\n");
    for (first_step, code, text) in [
        ("wait 1ms", 1, "that the old owner had replicated (7001, 7003)"),
        ("cut 7000 -> 7003", 0, "exemption unreplicated-write"),
        ("kill 7003", 0, "exemption unreplicated-write"),
    ] {
        let steps = [
            first_step,
            "start workload w",
            "wait 1s",
            "send on 7001 cluster delslots {0..2000}",
            "send on 7001 cluster addslots {0..2000}",
            "send on 7001 cluster bumpepoch",
            "wait 2s",
        ];
        let (project, servers) = with_real_servers(&scenario(&cluster, &steps));
        project.sim("run a.toml --check").assert(code, &[text]);
        for server in servers.iter().step_by(extended(2, 1)) {
            project.sim(&format!("run a.toml --check --server {server}")).assert(code, &[text]);
        }
    }
}

#[test]
#[ignore = "real servers"]
fn a_replica_must_be_linked_and_equal() {
    let equal = [
        "hset h a 1 b 2",
        "sadd s a b",
        "zadd z 0.1 a",
        "rpush l a",
        "xadd x 1 a b",
        "wait 20s",
        "expect invariant convergence holds",
    ];
    assert_output("run --check", &equal, 0, "no invariant was violated");
    let flushed = [
        "set b 1",
        "wait 1s",
        "send on 7003 config set replica-read-only no",
        "send on 7003 flushall",
        "wait 20s",
    ];
    assert_output("run --check", &flushed, 3, "data differs");
    let unlinked = [
        "send on 7003 config set masterauth wrong",
        "send on 7003 client kill type master",
        "wait 40s",
    ];
    assert_output("run --check", &unlinked, 3, "no link to its master");
}

#[test]
#[ignore = "real servers"]
fn a_key_is_read_on_the_wall_clock_while_the_cluster_is_down() {
    let steps = ["set foo bar", "kill 7000", "wait until cluster is down", "expect 7002 foo = bar"];
    let cluster = CLUSTER.replace("replicas-per-master = 1, ", "");
    let project = Project::with(&[("a.toml", &scenario(&cluster, &steps))]);
    let mut command = project.command("verify a.toml --backend wall-clock --server");
    Finished::of(command.arg(&servers()[0])).assert(0, &[]).assert_lacks("has no key");
}
