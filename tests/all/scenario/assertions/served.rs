//! `cluster is healthy` and `slots are served` hold only if clients can write.

use redis_cluster_sim::{Cluster, Seed, Span};
use sim_core::RngPurpose;
use sim_runner::Summary;
use sim_scenario::plan::Plan;

use crate::scenario::assertions::{last_step_passes, plan, run_on_model};
use crate::support::size::{extended, scaled};

const SETTINGS: &str = "config.cluster-node-timeout = 2000";

/// Scripts, each with a part of the error of its last step, or nothing if that step passes.
const CASES: &[(&str, &str)] = &[
    ("on all config set min-replicas-to-write 1; wait 2s; expect cluster is healthy", ""),
    (
        "on all config set min-replicas-to-write 1; kill 7000; wait until cluster recovers within 9s",
        "7003, which replies NOREPLICAS to writes because of min-replicas-to-write",
    ),
    ("set b 1; on 7000 config set maxmemory 1; expect slots are served", "because of maxmemory"),
    ("on 7000 client pause 60000 write; expect cluster is healthy", "7000, which holds writes"),
    ("on 7000 client pause 300 write; expect cluster is healthy for 2s", ""),
    ("on 7003 client pause 60000 write; expect cluster is healthy for 2s", ""),
    (
        "on 7000 cluster setslot 5 migrating {7001.id}; expect cluster is healthy",
        "redirects clients",
    ),
    (
        "partition 7000 | rest clients; wait until cluster recovers within 9s",
        "`slots are served` checks only",
    ),
    ("partition 7000 | rest clients; wait until slots are served; expect 7003 is master", ""),
    ("isolate 7000; expect all slots are served", "cut off from the majority"),
    ("isolate 7000; wait until slots are served; expect via 7001 set b 1 = OK", ""),
    (
        "on 7003 config set min-replicas-to-write 2; pause 7000 for 6s; wait until slots are served within 9s",
        "7003, which replies NOREPLICAS",
    ),
    ("isolate 7003; expect slots are served for 6s", ""),
    ("kill 7000; expect slots are not served", ""),
    (
        "failover 7005; wait until 7005 is master; wait until cluster recovers; \
         expect via 7002 set foo 1 = OK for 2s",
        "",
    ),
    (
        "failover 7005; wait until 7005 is master; wait until slots are served; \
         expect via 7002 set foo 1 = OK for 2s",
        "",
    ),
];

pub fn check_cases(run: &dyn Fn(&Plan) -> Summary) {
    for (script, expected) in CASES {
        let plan = plan(SETTINGS, &Vec::from_iter(script.split("; ")));
        let summary = run(&plan);
        let failure = format!("{:?}", summary.failure);
        assert_eq!(last_step_passes(&plan, &summary), expected.is_empty(), "{script}: {failure}");
        assert!(failure.contains(expected), "{script}: {failure}");
    }
}

#[test]
#[ignore = "slow"]
fn refused_and_held_writes_are_not_healthy() {
    check_cases(&run_on_model);

    // Older servers do not report the reason for a pause.
    let paused = plan(SETTINGS, &["on 7000 client pause 60000 write", "expect cluster is healthy"]);
    assert!(format!("{:?}", run_on_model(&paused).failure).contains("because of CLIENT PAUSE"));
}

#[test]
fn a_manual_failover_is_healthy_unless_the_former_master_holds_a_write() {
    for (version, has_write, is_healthy) in [
        ("6.2.3", false, true),
        ("6.2.3", true, false),
        ("redis-8.10", true, true),
        ("valkey-9.1", true, true),
    ] {
        // The delay stretches the failover, so that the write arrives during it.
        let steps = [
            "delay 7002 -> 7005 300ms for 1s",
            if has_write { "after 200ms on 7002 set foo 1" } else { "# no write" },
            "failover 7005",
            "wait until 7005 is master",
            "wait 2s",
            "send 30 times via 7002 set k{n} v",
            "expect cluster is healthy for 2s",
        ];
        let text = format!(
            "cluster = {{ masters = 3, replicas-per-master = 1, formed = true, version = '{version}' }}\n\
             script.steps = {steps:?}"
        );
        let plan = sim_scenario::load("test.toml", text.as_bytes(), &[]).unwrap();
        let summary = run_on_model(&plan);
        let failure = format!("{:?}", summary.failure);
        assert_eq!(last_step_passes(&plan, &summary), is_healthy, "{version}: {failure}");
        assert!(is_healthy || failure.contains("7002 still holds writes"), "{failure}");
    }
}

#[test]
fn a_paused_master_counts_until_it_has_stepped_down() {
    let steps = ["failover 7005", "wait until 7005 is master", "expect slots are served"];
    let failure = format!("{:?}", run_on_model(&plan(SETTINGS, &steps)).failure);
    assert!(failure.contains("7002 has been replaced, but still claims its slots"), "{failure}");

    for seed in 0..scaled(1, 30) {
        let steps = [
            "start workload w",
            "failover 7005",
            "wait until 7005 is master",
            "wait until cluster recovers",
            "expect cluster is healthy for 5s",
        ];
        let summary = run_on_model(&plan(&format!("seed = {seed}\n{SETTINGS}"), &steps));
        assert!(summary.failure.is_none(), "seed {seed}: {:?}", summary.failure);
    }
}

#[test]
fn a_redirect_to_a_former_address_is_not_healthy() {
    let moved = ["cut 7002 <-> 7003", "restart 7002 at 10.0.0.9", "wait until slots are served"];
    let summary = run_on_model(&plan("", &[&moved[..], &["expect cluster is healthy"]].concat()));
    let failure = format!("{:?}", summary.failure);
    assert!(failure.contains("7003 redirects clients to a former address of 7002"), "{failure}");

    let healed =
        ["heal", "wait until cluster recovers within 1m", "expect via 7003 set a 1 = OK for 1s"];
    assert!(run_on_model(&plan("", &[moved, healed].concat())).failure.is_none());
}

/// `N` and `M` stand for random nodes.
const DISTURBANCES: [&str; 16] = [
    "kill N",
    "kill N for 3s",
    "stop N for 1s",
    "pause N for 5s",
    "power-off N for 6s",
    "restart N at 10.0.0.9",
    "isolate N for 6s",
    "partition N | rest clients for 4s",
    "cut N <-> M for 5s",
    "slow disk N 2s for 5s",
    "after 1ms on N cluster failover",
    "after 1ms on N cluster failover takeover",
    "after 1ms on N client pause 4000 write",
    "after 1ms on N config set min-replicas-to-write 1",
    "after 1ms on N config set maxmemory 1",
    "after 1ms on N debug sleep 2",
];

/// Runs a random script. Returns the number of healthy moments, and those at which a write fails.
fn write_when_healthy(seed: u64) -> (u32, Vec<String>) {
    let mut random = Seed(seed).small_stream(RngPurpose::Fault, 0, 0);
    let mut steps = vec!["set b 1".to_owned()];
    let mut healthy = 0;
    let mut exceptions = Vec::new();
    for _ in 0..3 {
        let node = random.below(6);
        let other = (node + 1 + random.below(5)) % 6;
        let step = DISTURBANCES[random.below(16) as usize];
        steps.push(step.replace('N', &format!("700{node}")).replace('M', &format!("700{other}")));
        steps.push(format!("wait {}ms", 5 + random.below(4000)));

        let version = ["6.2.3", "redis-8.10", "valkey-9.1"][seed as usize % 3];
        let text = format!(
            "seed = {seed}\n{SETTINGS}\nscript = {{ strict = false, steps = {steps:?} }}\n\
             cluster = {{ masters = 3, replicas-per-master = 1, formed = true, version = '{version}' }}"
        );
        let plan = sim_scenario::load("a.toml", text.as_bytes(), &[]).unwrap();
        let mut cluster = Cluster::from_plan(&plan).unwrap();
        if cluster.wait_until(Span::secs(15), "cluster is healthy").is_err() {
            continue;
        }

        healthy += 1;
        // These keys belong to the three shards. `for` applies the probe deadline.
        let mut ports = (7000..7006).filter(|port| {
            !steps.iter().any(|step| step.starts_with(&format!("partition {port}")))
        });
        let via =
            ports.find(|port| cluster.step(&format!("expect {port} running")).is_ok()).unwrap();
        for key in ["b", "c", "a"] {
            let write = cluster.step(&format!("expect via {via} set {key} 2 = OK for 1us"));
            let Err(error) = write else { continue };

            // No check can foresee the next slow fsync, or that a manual failover will get stuck.
            let may_stall = steps
                .iter()
                .any(|step| step.starts_with("slow disk") || step.ends_with("failover"));
            if !(may_stall && error.to_string().contains("found: no reply")) {
                exceptions.push(format!("{text}\n{error}"));
            }
            break;
        }
    }
    (healthy, exceptions)
}

#[test]
#[ignore = "slow"]
fn a_healthy_cluster_accepts_a_write_to_every_shard() {
    let seeds = extended(60, 1_000);
    let (counts, exceptions): (Vec<_>, Vec<_>) = (0..seeds).map(write_when_healthy).unzip();
    let healthy: u32 = counts.iter().sum();
    let exceptions = exceptions.concat();
    assert!(u64::from(healthy) > seeds, "only {healthy} healthy moments");
    assert!(exceptions.is_empty(), "of {healthy} moments:\n{}", exceptions.join("\n\n"));
}
