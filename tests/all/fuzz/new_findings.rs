//! A search fails only for something new and true: the checks are fair, and known causes are named.

use crate::support::project::{Finished, Project, unwrapped};

const RESHARD: &str = "redis-cli --cluster reshard 127.0.0.1:7001 --cluster-from {7002.id} \
                       --cluster-to {7001.id} --cluster-slots 1 --cluster-yes";

/// A scenario that ends by checking one invariant.
struct Case<'a> {
    seed: u64,
    timeout_ms: u32,
    /// The keys of `[cluster]` besides `formed`.
    cluster: &'a str,
    /// Further top-level keys.
    settings: &'a str,
    steps: &'a [&'a str],
    invariant: &'a str,
}

const BASE: Case<'static> = Case {
    seed: 1,
    timeout_ms: 2_000,
    cluster: "masters = 3, replicas-per-master = 1",
    settings: "",
    steps: &[],
    invariant: "",
};

impl Case<'_> {
    fn sim(&self, args: &str) -> Finished {
        let Case { seed, timeout_ms, cluster, settings, steps, invariant } = self;
        let text = format!(
            "seed = {seed}\ncluster = {{ formed = true, {cluster} }}\n\
             config.cluster-node-timeout = {timeout_ms}\n{settings}\nscript.strict = false\n\
             script.steps = '''\n{}\nexpect invariant {invariant} holds\n'''",
            steps.join("\n")
        );
        unwrapped(Project::with(&[("a.toml", &text)]).sim(args))
    }

    #[track_caller]
    fn assert_holds(&self) {
        self.sim("run --quiet a.toml").assert(0, &[]);
    }

    #[track_caller]
    fn assert_violated(&self) {
        self.sim("run --quiet a.toml").assert(1, &["was violated"]);
    }

    /// Checks the cause that a search gives for the violation in the script itself.
    #[track_caller]
    fn assert_cause(&self, id: &str) {
        self.sim("fuzz a.toml --seeds 0..0 --fail-on promises").assert(1, &[&format!("`{id}`")]);
    }
}

#[test]
#[ignore = "slow"]
fn a_node_need_not_know_an_owner_that_it_cannot_hear() {
    let cluster = "masters = 3, replicas-per-master = 2";
    let steps = &["cut 7001 <-> 7002 7005", RESHARD, "wait 40s"];
    let case = Case { cluster, steps, invariant: "slot-maps-converge", ..BASE };
    case.assert_holds();

    // The new owner dies before it has announced its claim.
    let steps = &[
        "after 1s redis-cli -p 7000 cluster setslot 4096 node {7001.id}",
        "after 1500ms redis-cli -p 7001 cluster setslot 4096 node {7001.id}",
        "after 1800ms kill 7001",
        "wait 40s",
    ];
    let without_replicas = "masters = 3, version = 'redis-7.2'";
    Case { seed: 5, timeout_ms: 1_000, cluster: without_replicas, steps, ..case }.assert_holds();

    let cluster = &format!("{cluster}, defects = ['imports-keep-the-epoch']");
    Case { cluster, steps: &["cut 7000 <-> 7005", RESHARD, "wait 40s"], ..case }.assert_violated();
}

#[test]
#[ignore = "slow"]
fn a_new_node_need_not_serve_without_a_master_that_it_has_never_reached() {
    let join = ["start 7012", "cut 7002 <-> 7012", "on 7012 cluster meet 127.0.0.1 7001"];
    let case = Case {
        cluster: "masters = 3",
        settings: "node = [{ port = 7012 }]",
        steps: &[&join[..], &["wait 5s", "kill 7001 for 10s", "wait 60s"]].concat(),
        invariant: "cluster-state-recovers",
        ..BASE
    };
    case.assert_holds();
    Case { cluster: "masters = 3, defects = ['fail-never-ends']", ..case }.assert_violated();
}

#[test]
#[ignore = "slow"]
fn the_time_for_a_failover_counts_from_the_copy() {
    let late_copy = Case {
        seed: 4912,
        timeout_ms: 1_000,
        cluster: "masters = 4, replicas-per-master = 1, start = 'cold'",
        settings: "config.cluster-require-full-coverage = false\nconfig.appendonly = true\n\
                   config.repl-diskless-sync = true\nnetwork.latency = '1ms..5ms'",
        steps: &["after 1s partition 7006 | rest for 29s", "after 31s kill 7002", "wait 70s"],
        invariant: "failover-completes",
    };
    late_copy.assert_holds();

    // This replica also gets its copy after the fault, but never holds an election.
    let no_election = Case {
        seed: 4,
        cluster: "masters = 3, replicas-per-master = 1, start = 'cold', version = 'valkey-9.1'",
        settings: "",
        steps: &["after 1s cut 7000 <-> 7001 7002", "wait 40s"],
        ..late_copy
    };
    no_election.assert_violated();
    no_election.assert_cause("replica-clears-fail");
}

#[test]
#[ignore = "slow"]
fn an_update_can_free_only_a_slot_that_an_operator_has_reassigned() {
    let cluster = "masters = 3, replicas-per-master = 1, version = 'valkey-9.1'";
    let steps = &[
        "after 2300ms flap 7001 7004 7005 | rest every 1869ms for 7500ms",
        "after 5800ms cut 7001 -> 7004",
        "after 5800ms redis-cli -p 7001 cluster bumpepoch",
        "after 6100ms redis-cli -p 7000 cluster setslot 5461 node {7000.id}",
        "after 7800ms partition 7001 | rest",
        "wait 30s",
    ];
    let case = Case { seed: 5237, cluster, steps, invariant: "higher-epoch-wins-slot", ..BASE };
    case.assert_holds();

    let cluster = &format!("{cluster}, defects = ['claims-ignore-epochs']");
    let steps =
        &["on 7001 cluster setslot 5460 node {7001.id}", "isolate 7002 for 10s", "wait 20s"];
    Case { cluster, steps, ..case }.assert_violated();
}

#[test]
#[ignore = "slow"]
fn a_missed_fail_message_is_known_after_the_failover_too() {
    let cluster = "masters = 4, replicas-per-master = 1, version = 'valkey-9.1'";
    let steps = &["kill 7007 for 30s", "kill 7002", "wait 150s"];
    Case { timeout_ms: 15_000, cluster, steps, invariant: "failure-detection", ..BASE }
        .assert_cause("missed-fail-message");
}

#[test]
#[ignore = "slow"]
fn a_reset_node_that_hears_itself_is_known() {
    let cluster = "masters = 3, replicas-per-master = 1, version = 'redis-8.10'";
    let steps = &[
        "after 3877ms redis-cli -p 7004 cluster reset hard",
        "after 3897ms redis-cli -p 7004 cluster meet 127.0.0.1 7000",
        "after 4020ms redis-cli -p 7004 cluster replicate {7000.id}",
        "wait 20s",
    ];
    Case { seed: 9065, cluster, steps, invariant: "persist-before-send", ..BASE }
        .assert_cause("node-receives-own-message");
}

#[test]
#[ignore = "slow"]
fn writes_that_reach_a_replica_after_the_failover_are_known() {
    let case = Case {
        seed: 4899,
        cluster: "masters = 3, replicas-per-master = 2",
        settings: "network.latency = '1ms..5ms'\n\
                   workload = [{ name = 'writers', clients = 2, rate = 10, keys = 100, started = true }]",
        steps: &[
            "after 1s swizzle 7000 7005 7006 7008 every 1591ms",
            "wait 8s",
            "stop workload writers",
            "wait 40s",
        ],
        invariant: "durability",
        ..BASE
    };
    case.assert_cause("replaced-master-diverges");
}

#[test]
#[ignore = "slow"]
fn shrinking_keeps_a_stale_import() {
    let project = Project::with(&[]);
    project.sim("fuzz shrink @found/stale_import_takes_a_slot").assert(0, &["`stale-import`"]);
}

#[test]
#[ignore = "slow"]
fn a_search_announces_itself_and_shows_the_losses_that_redis_allows() {
    let finished = Project::with(&[]).sim("fuzz --as valkey-9.1 --seeds 352..352");
    let announcement = "running 1 random test case on the model of valkey-9.1";
    assert!(finished.stderr.starts_with(announcement), "{finished:?}");

    // The only violation of this seed does not replay.
    finished.assert(0, &["write loss that Redis allows: 1 case"]);
    finished.assert_lacks("not shrunk").assert_lacks("only known weaknesses");
}
