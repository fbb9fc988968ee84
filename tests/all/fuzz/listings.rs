//! A listing starts from the same state as in `sim whatif`.

use crate::support::project::{Finished, Project};
use crate::support::size::sample;
use crate::textbook::oracle::Layout;

const AOF_ON: &str = include_str!("../../data/listings/aof-on.txt");
const SUSPECTED: &str = include_str!("../../data/listings/suspected-master.txt");
const QUORUM_LOST: &str = include_str!("../../data/listings/quorum-lost.txt");
const TRUNCATED: &str = include_str!("../../data/listings/truncated.txt");
const PODS: &str = include_str!("../../../examples/kubernetes/cluster.txt");
const SHORT_TIMEOUT: &str = "--set config.cluster-node-timeout=500";
const DOWN: &str = "is already down before any fault";

fn fuzz(listing: &str, options: &str) -> Finished {
    Project::with(&[("nodes.txt", listing)]).sim(&format!("fuzz nodes.txt {options}"))
}

/// Returns a directive of each node in the first test case, ordered by address.
fn values(listing: &str, options: &str, directive: &str) -> String {
    let shown = fuzz(listing, &format!("--survive --show 0 {options}"));
    let mut plan = sim_scenario::load("", shown.assert(0, &[]).stdout.as_bytes(), &[]).unwrap();
    plan.nodes.sort_by_key(|node| node.address);
    Vec::from_iter(plan.nodes.iter().map(|node| node.config.get(directive).unwrap())).join(" ")
}

#[test]
#[ignore = "slow"]
fn nodes_have_the_aof_that_info_shows_unless_an_override_replaces_it() {
    assert_eq!(values(AOF_ON, "", "appendonly"), "yes yes yes yes yes yes");
    assert_eq!(values(AOF_ON, "--set config.appendonly=no", "appendonly"), "no no no no no no");
}

#[test]
#[ignore = "slow"]
fn a_setting_of_single_nodes_keeps_their_flags() {
    let mixed = AOF_ON.replacen("aof_enabled:1", "aof_enabled:0", 2).replacen(
        " slave ",
        " slave,nofailover ",
        1,
    );
    assert_eq!(values(&mixed, "", "appendonly"), "no no yes yes yes yes");
    assert_eq!(values(&mixed, "", "cluster-replica-no-failover"), "no no no yes no no");
}

#[test]
fn a_spare_replica_stays_with_its_master() {
    let healthy = SUSPECTED.replace(",fail?", "");
    let ids = Vec::from_iter(healthy.lines().map(|line| &line[..40]));
    let uneven = healthy.replace(&format!("slave {}", ids[2]), &format!("slave {}", ids[1]));
    assert_eq!(values(&uneven, "", "cluster-migration-barrier"), "1 1 1 1 6 6");
}

#[test]
#[ignore = "slow"]
fn a_restart_with_an_observed_aof_is_the_same_as_with_a_configured_one() {
    let table = |options: &str| {
        let finished = fuzz(AOF_ON, &format!("--survive --runs 1 {options}"));
        finished.stdout.split("Wider search").next().unwrap().to_owned()
    };
    assert_eq!(table(""), table("--set config.appendonly=yes"));
    assert_ne!(table(""), table("--set config.appendonly=no"));
}

#[test]
fn a_suspected_master_is_running() {
    let healthy = SUSPECTED.replace(",fail?", "");
    for options in sample(1, ["--survive --show 2", "--show 2"]) {
        let shown = fuzz(SUSPECTED, options);
        assert_eq!(shown.assert(0, &["fail?"]).stdout, fuzz(&healthy, options).stdout);
    }
}

#[test]
fn a_cluster_that_is_already_down_is_not_searched() {
    let failed_master = SUSPECTED.replace("fail?", "fail");
    let unowned_slots = SUSPECTED.replace(",fail?", "").replace(" 10923-16383", "");
    for search in sample(1, ["--survive", "--seeds 0..9", "--exhaustive 1"]) {
        fuzz(&failed_master, search).assert(2, &[DOWN, "10.0.0.3:6379", "sim diagnose nodes.txt"]);
        fuzz(&unowned_slots, search).assert(2, &[DOWN, "10923-16383"]);
    }
    let options = "--survive --set config.min-replicas-to-write=2";
    fuzz(SUSPECTED, options).assert(2, &[DOWN, "min-replicas-to-write"]);
}

#[test]
fn a_cluster_that_may_be_down_is_not_searched() {
    for search in sample(2, ["--survive", "--seeds 0..9", "--exhaustive 1"]) {
        let finished = fuzz(QUORUM_LOST, search);
        finished.assert(2, &["redis-cli -h 192.0.2.14 -p 6379 cluster nodes"]);
        let first_line = finished.stderr.lines().next().unwrap();
        assert!(first_line.contains("may already be down"), "{finished:?}");
    }
    fuzz(&format!("{SUSPECTED}cluster_state:fail\n"), "--show 0")
        .assert(2, &["may already be down"]);
    fuzz(&format!("{SUSPECTED}cluster_state:ok\n"), "--show 0").assert(0, &[]);
}

#[test]
fn a_failed_replica_is_no_outage() {
    let listing = SUSPECTED.replace(",fail?", "").replacen(" slave ", " slave,fail ", 1);
    fuzz(&listing, "--show 0").assert(0, &[]).assert_lacks("before any fault");
}

#[test]
fn a_scenario_with_a_stopped_master_gets_a_note() {
    let scenario = format!("[cluster]\nnodes = '''\n{SUSPECTED}'''");
    fuzz(&scenario, "--show 0").assert(0, &["down before any fault, because master 10.0.0.3:6379"]);
}

#[test]
#[ignore = "slow"]
fn a_broken_link_stays_down() {
    let info = "$ redis-cli -h 10.0.0.4 info\n# Replication\nrole:slave\nmaster_link_status:down\n";
    let broken = format!("{SUSPECTED}{info}");
    let search = "--survive=node --runs 1";
    let finished = fuzz(&broken, search);
    finished.assert(1, &["the loss of node 10.0.0.1:6379"]).assert_lacks("masterauth");
    fuzz(&broken.replace("status:down", "status:up"), search).assert(0, &[]);

    // The link is no finding of the search.
    fuzz(&broken, "--seeds 0..19").assert(0, &[]);
}

#[test]
fn a_damaged_listing_gets_the_error_of_whatif() {
    for text in [TRUNCATED, &TRUNCATED[..70], "NOAUTH Authentication required.\n"] {
        let project = Project::with(&[("nodes.txt", text)]);
        let expected = project.sim("whatif nodes.txt kill 10.0.0.1").stderr;
        assert_eq!(
            project.sim("fuzz nodes.txt --survive").assert(2, &["nodes.txt:"]).stderr,
            expected
        );
    }
}

#[test]
fn only_the_keys_of_a_scenario_make_a_listing_one() {
    fuzz(&format!("# The next steps\n{SUSPECTED}"), "--show 0").assert(0, &["a listing has no"]);
    fuzz(&format!("[cluster]\nnodes = '''\n{SUSPECTED}"), "--show 0").assert(2, &["invalid TOML"]);
}

#[test]
#[ignore = "slow"]
fn the_hosts_of_pods_are_their_workers() {
    let search = format!("--survive=host --runs 1 {SHORT_TIMEOUT}");
    fuzz(PODS, &search).assert(1, &["host worker-3", "each of 3 hosts"]);

    // Three hosts can be split in three ways, so each side has whole workers.
    let search = "--exhaustive 1 --between hosts --shapes two-way --durations 5T --runs 1 --show 9";
    fuzz(PODS, search).assert(2, &["the test cases 0 to 2\n"]);
}

#[test]
#[ignore = "slow"]
fn suggested_commands_quote_file_names() {
    let listing = Layout::new(3, 1).listing();
    let down = SUSPECTED.replace("fail?", "fail");
    let project = Project::with(&[("a;b.txt", &listing), ("c;d.txt", &down)]);
    project.sim("run a;b.txt").assert(2, &["--from 'a;b.txt'`", "whatif 'a;b.txt' FAULT"]);
    project.sim("fuzz c;d.txt").assert(2, &["sim diagnose 'c;d.txt'"]);
    project.sim("challenge 1 --export e;f.toml").assert(0, &["--solution 'e;f.toml'"]);

    project.sim("fuzz --for 1us --out g;h").assert(0, &[]);
    project.sim("fuzz --for 1us --out g;h --as 7.0").assert(2, &["--profile 'g;h"]);
}
