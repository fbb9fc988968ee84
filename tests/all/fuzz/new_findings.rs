//! A search fails only for something new and true: the checks are fair, and known causes are named.

use crate::support::project::{Finished, Project, unwrapped};

const RESHARD: &str = "redis-cli --cluster reshard 127.0.0.1:7001 --cluster-from {7002.id} \
                       --cluster-to {7001.id} --cluster-slots 1 --cluster-yes";

const WRITERS: &str =
    "workload = [{ name = 'writers', clients = 2, rate = 10, keys = 100, started = true }]";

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
fn a_node_that_drops_an_owner_behind_a_cut_link_is_known() {
    let steps = &["cut 7000 <-> 7005", "redis-cli -p 7005 cluster failover", "wait 60s"];
    let case = Case { steps, invariant: "cluster-state-recovers", ..BASE };
    case.assert_violated();
    case.assert_cause("demotion-unassigns-slots");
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
        settings: &format!("network.latency = '1ms..5ms'\n{WRITERS}"),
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

#[test]
#[ignore = "slow"]
fn the_replica_of_a_forced_failover_need_not_be_the_best() {
    let case = Case {
        seed: 501_535,
        timeout_ms: 1_000,
        cluster: "masters = 3, replicas-per-master = 2, start = 'cold'",
        settings: &format!("config.appendonly = true\nnetwork.latency = '200us..1ms'\n{WRITERS}"),
        steps: &[
            "after 1483ms segfault 7007 for 1455ms",
            "after 1561ms power-off 7004 for 476ms",
            "after 2688ms cut 7001 -> 7000 for 3548ms",
            "after 3424ms partition 7000 7001 7004 7005 | 7002 7006 7007 7008 | 7003 for 1944ms",
            "after 5846ms redis-cli -p 7007 cluster failover force",
            "wait 18s",
        ],
        invariant: "best-replica-wins",
    };
    case.assert_holds();

    // Without an operator, a replica with less data must still not win.
    let clock_jump = Case {
        seed: 501_639,
        timeout_ms: 2_000,
        cluster: "masters = 3, replicas-per-master = 2",
        settings: WRITERS,
        steps: &[
            "after 1300ms partition 7007 | rest for 500ms",
            "after 1700ms partition 7001 | rest for 7900ms",
            "after 2400ms clock 7007 -2s for 5200ms",
            "after 2800ms partition 7004 7007 | rest for 3800ms",
            "wait 9s",
            "stop workload writers",
            "wait 20s",
        ],
        ..case
    };
    clock_jump.assert_violated();
}

#[test]
#[ignore = "slow"]
fn a_window_says_that_the_new_replica_has_migrated() {
    let text = "cluster = { masters = 10, replicas-per-master = 1, formed = true, version = 'redis-7.2' }
        node = [{ port = 7100, id = '0000000000000000000000000000000000000001' }]
        script.steps = [
          'start 7100',
          'redis-cli --cluster add-node 127.0.0.1:7100 127.0.0.1:7001 --cluster-slave --cluster-master-id {7000.id}',
          'wait 25s',
          'redis-cli --cluster del-node 127.0.0.1:7001 {7010.id}',
          'wait 5s',
          'expect slots are served',
        ]";
    let finished = unwrapped(Project::with(&[("a.toml", text)]).sim("fuzz a.toml --survive"));
    assert!(finished.stdout.contains("7100 has migrated to"), "{finished:?}");
}

/// In a build with assertions, this checks the order of the effects of one packet.
#[test]
fn a_sub_replica_switches_its_master_before_it_saves_the_shard_of_a_peer() {
    let case = Case {
        seed: 961,
        timeout_ms: 1_000,
        cluster: "masters = 3, replicas-per-master = 2",
        settings: &format!(
            "config.repl-diskless-sync = true\nnetwork.latency = '200us..1ms'\n{WRITERS}"
        ),
        steps: &[
            "upgrade 7000 7001 7002 7003 7004 7005 7006 7007 7008 to valkey-9.1",
            "after 1947ms redis-cli -p 7006 cluster failover",
            "after 2421ms redis-cli -p 7003 cluster failover",
            "after 2572ms redis-cli -p 7000 cluster bumpepoch",
            "after 2927ms restart 7003",
            "after 2977ms restart 7004",
            "after 3027ms restart 7005",
            "after 3077ms restart 7006",
            "after 3127ms restart 7007",
            "after 3177ms restart 7008",
            "after 3227ms redis-cli -p 7003 cluster failover",
            "after 3277ms restart 7000",
            "after 3327ms redis-cli -p 7004 cluster failover",
            "wait 3376ms",
            "log 7003 | grep sub-replica",
        ],
        invariant: "one-vote-per-epoch",
    };
    case.sim("run a.toml").assert(0, &["I'm a sub-replica!"]);
}

#[test]
fn a_manual_failover_is_not_blamed_for_the_restart_before_it() {
    let case = Case {
        cluster: "masters = 4, replicas-per-master = 1, version = 'redis-7.0'",
        settings: &format!("config.repl-diskless-sync-delay = 0\n{WRITERS}"),
        // The old replica cannot load the RDB file of its master, but does so after its upgrade.
        steps: &[
            "upgrade 7002 7006 to redis-8.10",
            "after 1900ms kill 7002 for 300ms",
            "after 3500ms kill 7006 for 700ms",
            "after 6300ms redis-cli -p 7006 cluster failover",
            "wait 7s",
            "stop workload writers",
            "expect 7006 is master",
            "expect workload writers lost > 0",
            "expect workload writers lost-by-failover = 0",
        ],
        invariant: "lossless-manual-failover",
        ..BASE
    };
    case.assert_holds();
}

#[test]
#[ignore = "slow"]
fn a_refuted_finding_is_new_in_every_form_of_the_report() {
    // The catalogue has no variant for this violation, and the clock plays no part in it.
    let case = Case {
        cluster: "masters = 3, replicas-per-master = 1, version = 'valkey-9.1'",
        settings: "config.cluster-allow-replica-migration = false\n\
                   config.repl-diskless-sync-delay = 0\nnode = [{ port = 7006 }]",
        steps: &[
            "clock 7004 +1s",
            "kill 7000",
            "wait 6s",
            "start 7006",
            "on 7006 cluster meet 127.0.0.1 7001",
            "wait 4s",
            "on 7006 cluster replicate {7003.id}",
            "wait 4s",
            "kill 7003",
            "wait 6s",
            "start 7000",
            "wait 60s",
        ],
        invariant: "convergence",
        ..BASE
    };
    let fuzz = |form| case.sim(&format!("fuzz a.toml --seeds 0..0 --fail-on promises {form}"));
    let refutation = "It has the trigger of `clock-jumps`, but recurs with that fix.";
    for form in ["", "--full", "--out campaign"] {
        fuzz(form).assert(1, &[refutation, "1 finding: 1 new, 0 known"]).assert_lacks("Resembles");
    }
    fuzz("--format json").assert(1, &[r#""new":true"#, r#""new":1"#, r#""known":[]"#]);
}

#[test]
#[ignore = "slow"]
fn a_wrong_reply_is_attributed_like_the_harm_that_it_shows() {
    let fuzz = |faults: &str| {
        let text = format!(
            "cluster = {{ masters = 3, formed = true }}\nconfig.cluster-node-timeout = 3000\n\
             script.strict = false\nscript.steps = ['set foo bar', {faults}, 'wait 20s', \
             'redis-cli -c -p 7000 get foo', 'expect output contains bar']"
        );
        let project = Project::with(&[("a.toml", &text)]);
        unwrapped(project.sim("fuzz a.toml --seeds 0..0 --fail-on promises"))
    };
    let restart = "'segfault 7002 for 1s'";
    let cause = "`quick-restart-loses-data`";
    fuzz(restart).assert(1, &[cause, "0 new"]);

    // Here the read fails because the cluster is down. The restart is in another shard.
    fuzz("'segfault 7001 for 1s', 'wait 5s', 'kill 7002'").assert(1, &[]).assert_lacks(cause);
}

#[test]
#[ignore = "slow"]
fn a_restart_after_a_lost_election_is_known_although_its_fix_does_not_help() {
    // The replicas of 7004 cannot win an election without 7002, so it returns empty.
    let case = Case {
        seed: 4283,
        timeout_ms: 1_000,
        cluster: "masters = 3, replicas-per-master = 2, version = 'redis-8.10'",
        settings: WRITERS,
        steps: &[
            "after 1s redis-cli -p 7007 cluster failover",
            "after 2s redis-cli -p 7004 cluster failover",
            "after 3s power-off 7004 for 3s",
            "after 5s kill 7002 for 4s",
            "after 6s cut 7004 -> 7001",
            "wait 9s",
            "stop workload writers",
            "wait 10s",
        ],
        invariant: "durability",
    };
    case.sim("fuzz a.toml --seeds 0..0 --fail-on promises")
        .assert(1, &["Resembles `quick-restart-loses-data`", "0 new"]);
}
