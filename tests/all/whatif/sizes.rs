//! The duration of a procedure, the kind of each resync, and the sizes that `sim whatif` proposes.

use serde_json::{Value, json};

use crate::support::project::{Finished, Project, unwrapped};
use crate::whatif::THREE_HOSTS;

/// Pods with 20 GB per shard, 120 kB/s of writes and a backlog of 1 MB. A save takes 140 s.
const SMALL_BACKLOG: &str = include_str!("../../data/whatif/small_backlog.txt");
/// The same data with 1.5 MB/s of writes.
const RESYNC_LOOP: &str = include_str!("../../data/whatif/resync_loop.txt");
const RESTART: &str = "restart 10.8.0.14";
/// Saving and loading take 10 s each. Stated speeds and save points need no further runs.
const SMALL: &str = "--set data.size=1000mb --set data.save-speed=100mb \
                     --set data.load-speed=100mb --set 'config.save=3600 1'";

fn whatif(capture: &str, args: &str) -> Finished {
    let project = Project::with(&[("cluster.txt", capture)]);
    let finished = project.sim_quoted(&format!("whatif cluster.txt {args} --runs 1 --rate 10"));
    finished.assert(0, &[]);
    finished
}

fn record(capture: &str, args: &str) -> Value {
    serde_json::from_str(&whatif(capture, &format!("{args} --format json")).stdout).unwrap()
}

fn seconds(times: &Value) -> u64 {
    times["median"].as_u64().unwrap() / 1_000_000
}

/// Returns the `config` of each piece of advice that has one.
fn proposals(record: &Value) -> Vec<&Value> {
    record["advice"].as_array().unwrap().iter().filter_map(|item| item.get("config")).collect()
}

fn column<'a>(csv: &'a str, name: &str) -> Vec<&'a str> {
    let mut rows = csv.lines().map(|line| Vec::from_iter(line.split(',')));
    let index = rows.next().unwrap().iter().position(|&heading| heading == name).unwrap();
    rows.map(|row| row[index]).collect()
}

#[test]
fn a_resync_is_full_if_the_replica_misses_more_than_the_backlog() {
    let args = "stop 10.8.0.14 for 3s --set data.size=0 --set data.writes=1mb --set 'config.save=3600 1' \
         --vary config.repl-backlog-size=1mb,8mb --format csv";
    let csv = whatif(SMALL_BACKLOG, args).stdout;
    assert_eq!(column(&csv, "full_resyncs_median"), ["1", "0"]);
    assert_eq!(column(&csv, "partial_resyncs_median"), ["0", "1"]);
}

#[test]
#[ignore = "slow"]
fn varying_the_backlog_shows_the_resync_and_the_unsynced_time() {
    // Each resync follows a save of 140 s and a load of 205 s. A full one repeats both, and flushes for 82 s.
    let args = format!("{RESTART} --vary config.repl-backlog-size=1mb,256mb");
    unwrapped(whatif(SMALL_BACKLOG, &args))
        .assert(0, &["1mb full 13 min 13 min 256mb partial 6 min 6 min"])
        .assert_lacks("other slots");

    let args = format!("{RESTART} {SMALL} --vary config.repl-backlog-size=1mb,256mb --format csv");
    let csv = whatif(SMALL_BACKLOG, &args).stdout;
    let unsynced = column(&csv, "unsynced_us_median").into_iter();
    let seconds = Vec::from_iter(unsynced.map(|cell| cell.parse::<u64>().unwrap() / 1_000_000));
    assert!(matches!(seconds[..], [40..=50, 20..=23]), "{csv}");
}

#[test]
#[ignore = "slow"]
fn a_figure_that_does_not_differ_gets_no_column() {
    let args = format!("{RESTART} {SMALL} --vary config.repl-backlog-size=64mb,256mb");
    let table = whatif(SMALL_BACKLOG, &args);
    table.assert(0, &["other slots"]).assert_lacks("resync").assert_lacks("replica for");
}

#[test]
#[ignore = "slow"]
fn the_proposed_backlog_makes_the_resync_partial() {
    // The replica misses 20 s of 120 kB/s.
    let args = format!("{RESTART} {SMALL}");
    let present =
        ["Full for cache-4, which misses 2.", "`repl-backlog-size 8mb`", "no full resync"];
    unwrapped(whatif(SMALL_BACKLOG, &args)).assert(0, &present);

    let enlarged = record(SMALL_BACKLOG, &format!("{args} --set config.repl-backlog-size=8mb"));
    let [resync] = &enlarged["resyncs"].as_array().unwrap()[..] else { panic!("{enlarged}") };
    assert_eq!((&resync["replica"], &resync["kind"]), (&json!("cache-4"), &json!("partial")));
    assert!((20..=23).contains(&seconds(&enlarged["duration_us"])), "{enlarged}");
    assert!(proposals(&enlarged).is_empty(), "{enlarged}");
}

#[test]
#[ignore = "slow"]
fn no_backlog_is_proposed_for_a_replica_without_an_offset() {
    for setting in ["config.appendonly=yes", "'config.save=\"\"'"] {
        let args =
            format!("{RESTART} {SMALL} --set config.repl-diskless-load=swapdb --set {setting}");
        unwrapped(whatif(SMALL_BACKLOG, &args))
            .assert(0, &["Full for cache-4", "No backlog size changes that"])
            .assert_lacks("repl-backlog-size");
    }
}

#[test]
#[ignore = "slow"]
fn the_proposed_buffer_limit_ends_the_loop() {
    let limit = "replica 2gb 0 0";
    let args = format!("{RESTART} {SMALL} --set data.writes=20mb");
    let looping = record(RESYNC_LOOP, &args);
    assert_eq!(looping["data"]["runs_with_resync_loop"], 1);
    assert_eq!(
        (&looping["duration_us"], &looping["full_resyncs"]["max"]),
        (&json!(null), &json!(1))
    );
    let with_backlog = json!({ "client-output-buffer-limit": limit, "repl-backlog-size": "1gb" });
    assert_eq!(
        proposals(&looping),
        [&json!({ "client-output-buffer-limit": limit }), &with_backlog]
    );

    let raised = format!("{args} --set 'config.client-output-buffer-limit={limit}'");
    unwrapped(whatif(RESYNC_LOOP, &raised))
        .assert(0, &["The restart takes", &format!("client-output-buffer-limit \"{limit}\"")])
        .assert_lacks("loop");
}

#[test]
#[ignore = "slow"]
fn a_rollout_takes_the_sum_of_its_restarts() {
    let rollout = format!("rolling restart prestop failover readiness synced {SMALL}");
    let full = record(SMALL_BACKLOG, &rollout);
    let partial = record(SMALL_BACKLOG, &format!("{rollout} --set config.repl-backlog-size=64mb"));
    assert_eq!(
        (&full["full_resyncs"]["max"], &partial["full_resyncs"]["max"]),
        (&json!(6), &json!(0))
    );

    // Each of six pods saves and loads, and a full resync does both again.
    let [slow, fast] = [&full, &partial].map(|record| seconds(&record["pods_ready_us"]));
    assert!((120..240).contains(&fast) && (120..240).contains(&(slow - fast)), "{slow} and {fast}");
    assert_eq!(seconds(&full["duration_us"]), slow);
}

#[test]
#[ignore = "slow"]
fn a_listing_alone_gives_a_duration_but_no_kind_of_resync() {
    let (listing, _) = RESYNC_LOOP.split_once("$ redis-cli -h 10.8.0.10 info").unwrap();
    let record = record(listing, "stop 10.8.0.14 for 30s");
    assert!((30..=32).contains(&seconds(&record["duration_us"])), "{record}");
    assert!(record["resyncs"].is_null() && record["full_resyncs"].is_null(), "{record}");

    whatif(listing, "stop 10.8.0.14 for 30s")
        .assert(0, &["restart takes 3"])
        .assert_lacks("Resync");
    whatif(listing, "kill 10.8.0.14").assert_lacks("takes");
}

#[test]
fn an_outage_that_never_ends_has_no_length_in_csv() {
    let without_replica =
        Vec::from_iter(THREE_HOSTS.lines().filter(|it| !it.contains("10.0.0.2:6380")));
    let project =
        Project::with(&[("all.txt", THREE_HOSTS), ("fewer.txt", &without_replica.join("\n"))]);
    for (file, verdict, is_endless) in
        [("all.txt", "recovers", false), ("fewer.txt", "no-replica", true)]
    {
        let options = "--runs 1 --set config.cluster-node-timeout=1000 --format csv";
        let csv = project.sim(&format!("whatif {file} kill 10.0.0.1:6379 {options}")).stdout;
        assert_eq!(column(&csv, "verdict"), [verdict]);
        for name in ["outage_us_median", "outage_us_max", "others_outage_us_max"] {
            assert_eq!(column(&csv, name) == [""], is_endless, "{name}: {csv}");
        }
    }
}
