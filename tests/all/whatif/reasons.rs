//! The end of a run, its reason and its remedies, in each command that reports them.

use crate::support::project::{Finished, Project, unwrapped};

const CLUSTER: &str = "cluster = { masters = 3, replicas-per-master = 1, formed = true }";

fn sim(cluster: &str, args: &str) -> Finished {
    let project = Project::with(&[("c.toml", &format!("{cluster}\nscript.steps = []"))]);
    unwrapped(project.sim_quoted(args))
}

/// Four elections at once split the votes again and again.
#[test]
#[ignore = "slow"]
fn a_cluster_that_needs_a_third_election_recovers() {
    let cluster =
        "cluster = { masters = 9, replicas-per-master = 2, formed = true, version = '8.10' }
        network.latency = '150ms'";
    let args = "whatif c.toml 'kill 7000 7001 7002 7003' --rate 1 --runs 60 --format json";
    let record: serde_json::Value = serde_json::from_str(&sim(cluster, args).stdout).unwrap();
    assert_eq!(record["verdict"], "recovers");
    // The third election comes after more than nine node timeouts.
    assert!(record["outage_us"]["max"].as_u64().unwrap() > 135_000_000, "{record}");
}

#[test]
fn a_replica_that_is_cut_off_from_a_voter_is_not_called_unsynced() {
    sim(CLUSTER, "whatif c.toml 'cut 7003 <-> 7001 for 5m' 'kill 7000' --runs 1 --rate 1")
        .assert(0, &["Data too old: ", "only 1 of 3 masters", "127.0.0.1:7001 is cut off"]);
}

#[test]
#[ignore = "slow"]
fn a_cluster_that_keeps_changing_is_undecided() {
    let args = "whatif c.toml 'drop 45% all <-> all' --set config.cluster-node-timeout=1000 --runs 1 --rate 1";
    sim(CLUSTER, args).assert(0, &["It is undecided whether"]).assert_lacks("NOT recover");
}

/// The replication link looks intact after the heal, but TCP resumes it much later.
#[test]
fn a_cluster_is_not_stuck_while_a_link_backs_off() {
    let cluster =
        format!("{CLUSTER}\nconfig = {{ min-replicas-to-write = 1, cluster-node-timeout = 2000 }}");
    sim(&cluster, "whatif c.toml 'cut 7000 <-> 7003 for 30s' --runs 1 --rate 1")
        .assert(0, &["recovers only once the partition heals", "NOREPLICAS"]);
}

#[test]
#[ignore = "slow"]
fn a_wait_that_never_succeeds_is_no_remedy() {
    let args =
        "whatif c.toml 'isolate 7000' --runs 1 --rate 30 --set config.cluster-node-timeout=5000";
    sim(CLUSTER, args).assert(0, &["`WAIT 1`"]);
    sim(CLUSTER, &format!("{args} --set network.latency=80ms")).assert_lacks("WAIT");
}

#[test]
fn a_shard_with_a_setting_of_its_own_gets_its_own_runs() {
    let node = "node = [{ port = 7005, member = true, config.min-replicas-to-write = 1 }]";
    sim(&format!("{CLUSTER}\n{node}"), "whatif c.toml 'kill each master' --runs 1 --rate 1")
        .assert(0, &["127.0.0.1:7002 NO ", "too few replicas", "2 of 3 were simulated"]);
}

#[test]
#[ignore = "slow"]
fn clients_that_reach_only_a_minority_need_no_bug() {
    let project = Project::with(&[("c.toml", include_str!("../../../examples/two_zones.toml"))]);
    project.sim("fuzz c.toml --survive=zone --full").assert(1, &["2 findings: 0 new"]);
}

/// Redis 6.2.3 holds the old master's clients until its pause expires.
#[test]
#[ignore = "slow"]
fn a_manual_failover_has_the_same_outage_in_each_command() {
    let script = "script.steps = ['on 7003 cluster failover', 'wait 15s']";
    let project = Project::with(&[("c.toml", &format!("{CLUSTER}\n{script}"))]);
    let sim = |args| unwrapped(project.sim_quoted(args));
    sim("timeline c.toml").assert(0, &["ended at 10."]);
    sim("whatif c.toml 'on 7003 cluster failover' --runs 1").assert(0, &["within 10 s"]);
    sim("fuzz c.toml --survive --runs 1").assert(0, &["causes an outage of up to 10"]);

    let records = project.sim("fuzz c.toml --survive --runs 1 --format json").stdout;
    let summary: serde_json::Value = serde_json::from_str(records.lines().last().unwrap()).unwrap();
    assert!(summary["procedure"]["longest_outage_ms"].as_u64().unwrap() < 100, "{summary}");
}

#[test]
fn the_headline_is_about_the_majority_side() {
    sim(CLUSTER, "whatif c.toml 'isolate 7000 for 60s' --runs 1 --rate 1").assert(
        0,
        &["recovers on its own, within 19 s", "That is on the majority side. Clients that stay with their master have an outage of up to 4"],
    );
}

#[test]
#[ignore = "slow"]
fn a_resync_loop_names_the_buffer_limit() {
    let cluster = format!(
        "{CLUSTER}\ndata = {{ size = '2gb', writes = '50mb' }}\nconfig.cluster-node-timeout = 2000"
    );
    let reason = ["its resync looped", "the hard limit of 256mb (client-output-buffer-limit)"];
    sim(&cluster, "whatif c.toml restart 7003 --runs 1 --rate 1").assert(0, &reason);
    sim(&cluster, "fuzz c.toml --survive --runs 1").assert(1, &reason).assert(1, &["6 fail"]);
}

#[test]
#[ignore = "slow"]
fn survive_offers_a_change_of_the_placement() {
    let project = Project::with(&[("nodes.txt", super::NODES)]);
    let args = "fuzz nodes.txt --survive=host --runs 1 --set config.cluster-node-timeout=1000";
    unwrapped(project.sim(args)).assert(
        1,
        &["Remedy: a manual failover to 10.0.0.", "moving the replica 10.0.0.4:6380 to host"],
    );
}

#[test]
#[ignore = "slow"]
fn both_commands_offer_to_allow_a_failover() {
    let cluster = format!(
        "{CLUSTER}\nconfig = {{ cluster-replica-no-failover = true, cluster-node-timeout = 1000 }}"
    );
    let remedy = ["`cluster-replica-no-failover no` on every node"];
    sim(&cluster, "whatif c.toml kill 7000 --runs 1 --rate 1").assert(0, &remedy);
    sim(&cluster, "fuzz c.toml --survive --runs 1").assert(1, &remedy);
}

#[test]
fn a_diagnosis_finds_a_shard_whose_only_eligible_replica_shares_its_host() {
    let line =
        |id: u32, address: &str, role: &str| format!("{id:040x} 10.0.0.{address}@16379 {role}\n");
    let replica_of =
        |master: u32, flag: &str| format!("slave{flag} {master:040x} 0 0 {master} connected");
    let listing = |flag| {
        [
            line(1, "1:6379", "myself,master - 0 0 1 connected 0-5460"),
            line(2, "2:6379", "master - 0 0 2 connected 5461-10922"),
            line(3, "3:6379", "master - 0 0 3 connected 10923-16383"),
            line(4, "1:6380", &replica_of(1, "")),
            line(5, "2:6380", &replica_of(1, flag)),
            line(6, "3:6380", &replica_of(2, "")),
            line(7, "2:6381", &replica_of(3, "")),
        ]
        .concat()
    };
    let project =
        Project::with(&[("weak.txt", &listing(",nofailover")), ("sound.txt", &listing(""))]);
    unwrapped(project.sim("diagnose weak.txt"))
        .assert(1, &["if the host or the zone of 10.0.0.1:6379"]);
    project.sim("diagnose sound.txt").assert(0, &[]);
}
