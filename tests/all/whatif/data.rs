//! Predictions, searches and new scenarios for clusters whose data takes time.

use serde_json::Value;

use crate::support::project::{Finished, Project};
use sim_scenario::plan::Plan;

/// One master's INFO shows 20 GB, which took 190 s to save.
const LARGE_MASTER: &str = include_str!("../../data/whatif/large_master.txt");
/// One master's INFO shows 19 GB and 100 kB/s of writes. Each replica is the pod after its master.
const LARGE_PODS: &str = include_str!("../../data/whatif/large_pods.txt");
const RESTART: &str = "restart 10.5.0.1:6379";
const ROLLOUT: &str = "rolling restart prestop failover readiness";
const SECOND: u64 = 1_000_000;

fn without_info(listing: &str) -> &str {
    &listing[..listing.rfind("$ ").unwrap()]
}

fn sim(listing: &str, args: &str) -> Finished {
    let finished = Project::with(&[("nodes.txt", listing)]).sim_quoted(args);
    finished.assert(0, &[]);
    finished
}

/// Returns the text report on one line.
fn report(listing: &str, args: &str) -> String {
    let finished = sim(listing, &format!("whatif nodes.txt {args} --runs 1 --rate 10"));
    finished.stdout.split_whitespace().collect::<Vec<_>>().join(" ")
}

fn record(listing: &str, args: &str) -> Value {
    let args = format!("whatif nodes.txt {args} --runs 1 --rate 10 --format json");
    serde_json::from_str(&sim(listing, &args).stdout).unwrap()
}

fn seconds(times: &Value) -> u64 {
    times["median"].as_u64().unwrap() / SECOND
}

#[track_caller]
fn assert_has(text: &str, present: &[&str], absent: &[&str]) {
    for part in present {
        assert!(text.contains(part), "no `{part}` in:\n{text}");
    }
    for part in absent {
        assert!(!text.contains(part), "`{part}` in:\n{text}");
    }
}

fn printed_plan(listing: &str, args: &str) -> Plan {
    let text = sim(listing, args).stdout;
    sim_scenario::load("", text.as_bytes(), &[]).unwrap_or_else(|it| panic!("{}", it.render()))
}

/// Returns the size in MB and the stated write rate of each master, ordered by address.
fn shard_figures(plan: &Plan) -> Vec<(u64, Option<u64>)> {
    let mut masters = Vec::from_iter(plan.masters.iter().map(|it| &plan.nodes[it.node.index()]));
    masters.sort_by_key(|node| node.address);
    Vec::from_iter(masters.iter().map(|node| (node.data.ballast.bytes >> 20, node.data.writes)))
}

#[test]
#[ignore = "slow"]
fn each_shard_gets_the_figures_of_its_info() {
    // The replica of the second shard has 500 MB. That of the third is still empty.
    let listing = format!(
        "{LARGE_MASTER}$ redis-cli -h 10.5.0.5 info\nrole:slave\nmaster_link_status:up\n\
         used_memory:524288000\ninstantaneous_input_repl_kbps:30.25\nrepl_backlog_size:67108864\n\
         $ redis-cli -h 10.5.0.6 info\nrole:slave\nmaster_link_status:down\nused_memory:2000000\n"
    );
    let rate = Some(30 << 10);
    for args in ["new - --from nodes.txt", "fuzz nodes.txt --survive --show 0"] {
        let plan = printed_plan(&listing, args);
        assert_eq!(shard_figures(&plan), [(20 << 10, rate), (500, rate), (20 << 10, rate)]);
        assert_eq!(plan.nodes[0].data.ballast.save_speed, 108 << 20);
        assert_eq!(plan.nodes[0].config.repl_backlog_size, 64 << 20);
    }

    let plan = printed_plan(&listing, "fuzz nodes.txt --survive --show 0 --set data.size=1gb");
    assert_eq!(shard_figures(&plan), [(1 << 10, rate); 3]);
}

#[test]
fn negligible_or_invalid_figures_are_left_out() {
    for used_memory in ["2000000", "many", "-1"] {
        let listing = LARGE_MASTER.replace("21474836480", used_memory);
        assert_eq!(
            shard_figures(&printed_plan(&listing, "new - --from nodes.txt")),
            [(0, None); 3]
        );
    }
    let listing = LARGE_MASTER.replace("21474836480", &u64::MAX.to_string());
    assert_eq!(shard_figures(&printed_plan(&listing, "new - --from nodes.txt"))[0].0, 4_096 << 10);
}

#[test]
fn a_scenario_takes_data_from_its_listing() {
    let text = format!("cluster.nodes = '''\n{LARGE_MASTER}'''\nscript.steps = ['wait 1s']");
    let plan = sim_scenario::load("", text.as_bytes(), &[]).unwrap();
    assert_eq!(shard_figures(&plan), [(20 << 10, None); 3]);
}

#[test]
#[ignore = "slow"]
fn a_large_master_is_replaced_when_it_restarts() {
    let present = [
        "10.5.0.1:6379 needs about 3 min to save 20 GB and 3 min to load it.",
        "Replica 10.5.0.4:6379 is promoted",
        "108 MB/s (INFO)",
        "an assumed 100 MB/s",
        "50 to 400 MB/s",
        "Flushing a replica's old data adds 82 s",
    ];
    assert_has(&report(LARGE_MASTER, RESTART), &present, &["instantly", "little data"]);

    // Redis 7.4.7 is down for 21 to 22 s, and has a replica again after two saves, two loads and
    // a flush of 82 s.
    let record = record(LARGE_MASTER, RESTART);
    assert!((15..=26).contains(&seconds(&record["outage_us"])), "{record}");
    assert!((822..=902).contains(&seconds(&record["data"]["unsynced_us"])), "{record}");
}

#[test]
#[ignore = "slow"]
fn an_unknown_size_is_tried_both_ways() {
    let listing = without_info(LARGE_MASTER);
    let both =
        ["little data (assumed below): Redis recovers", "If each shard has 5.9 GB, the outage"];
    assert_has(&report(listing, RESTART), &both, &[]);
    let record = record(listing, RESTART);
    assert!(seconds(&record["outage_us"]) < 5 && seconds(&record["slow_load"]["outage_us"]) >= 15);

    let cases =
        ["little data (assumed below): Redis survives", "If each shard has 5.9 GB, the outage"];
    assert_has(&report(listing, "restart each master"), &cases, &[]);

    // For a replica, the size only affects the duration. It is known if INFO or an override gives it.
    assert_has(
        &report(listing, "restart 10.5.0.4:6379"),
        &["little data", "If each shard has 5.9 GB, it takes"],
        &["assumed below", "To find out"],
    );
    let small = LARGE_MASTER.replace("21474836480", "2000000");
    assert_has(&report(&small, RESTART), &["instantly"], &["little data"]);
    let stated = report(listing, &format!("{RESTART} --set data.size=2gb"));
    assert_has(&stated, &["to save 2 GB"], &["little data", "instantly"]);
}

#[test]
#[ignore = "slow"]
fn a_ping_probe_does_not_protect_a_rollout_of_large_pods() {
    let present = ["LOSES every write since the last snapshot", "probe does not wait"];
    assert_has(&report(LARGE_PODS, &format!("{ROLLOUT} ping")), &present, &["No impact"]);
    assert_has(&report(LARGE_PODS, &format!("{ROLLOUT} synced")), &["No impact"], &[]);
}

#[test]
#[ignore = "slow"]
fn a_large_master_that_crashes_is_replaced_only_if_it_has_a_file_to_load() {
    let crash = "kill cache-0 for 2s";
    let present =
        ["3 min to load 19 GB", "cache-1 is promoted", "no synced replica for about 11 min"];
    let with_file = report(LARGE_PODS, &format!("{crash} --set 'config.save=3600 1'"));
    assert_has(&with_file, &present, &["LOST"]);
    let without_file = report(LARGE_PODS, &format!("{crash} --set 'config.save=\"\"'"));
    assert_has(&without_file, &["ALL keys of slots 0-5460"], &["cache-1 is promoted"]);
}

#[test]
#[ignore = "slow"]
fn a_load_that_outlasts_every_election_still_recovers() {
    // The master has no replica that could replace it.
    let listing = without_info(LARGE_PODS).replacen(" slave ", " slave,nofailover ", 1);
    let record = record(&listing, "delete pod cache-0 loading 200s");
    assert_eq!(record["verdict"], "recovers");
    assert!(seconds(&record["outage_us"]) >= 200, "{record}");

    let replaced = report(without_info(LARGE_PODS), "delete pod cache-0 loading 200s");
    assert_has(&replaced, &["recovers on its own", "cache-1 is promoted"], &["NOT"]);
}

#[test]
#[ignore = "slow"]
fn delays_per_key_neither_stop_the_warm_up_nor_count_as_instant() {
    let listing = without_info(LARGE_MASTER);
    let options = "--set data.size=0gb --set config.cluster-node-timeout=2000 --set config";
    let saving = report(listing, &format!("{RESTART} {options}.rdb-key-save-delay=10000000"));
    assert_has(&saving, &["recovers on its own"], &["already down", "saves instantly"]);
    let loading = report(listing, &format!("{RESTART} {options}.key-load-delay=1000000"));
    assert_has(&loading, &["recovers on its own", "data saves instantly"], &["loads and"]);
}

#[test]
#[ignore = "slow"]
fn a_resync_that_loops_ends_the_trial_and_names_the_limit() {
    let restart = "restart 10.5.0.4:6379 --set data.size=2gb --set data.writes";
    let present = ["never syncs again", "hard limit of 256mb (client-output-buffer-limit)"];
    assert_has(&report(LARGE_MASTER, &format!("{restart}=20mb")), &present, &[]);
    assert_has(&report(LARGE_MASTER, &format!("{restart}=1mb")), &["Risk"], &["never"]);
}

#[test]
#[ignore = "slow"]
fn a_search_waits_for_a_master_that_loads() {
    // Without a replica, the slots are only served again after the load.
    let scenario = "cluster = { masters = 3, formed = true }\ndata.size = '30gb'\n\
                    config.cluster-node-timeout = 1000\nscript.steps = ['expect slots are served']";
    let project = Project::with(&[("large.toml", scenario)]);
    let finished = project.sim("fuzz large.toml --survive");
    let row = finished.stdout.lines().find(|line| line.contains("restarted at once"));
    assert!(
        row.is_some_and(|row| row.contains(" ok ") && row.contains("outage 309")),
        "{}{}",
        finished.stdout,
        finished.stderr
    );
}
