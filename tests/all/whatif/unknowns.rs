//! Checks that a fact is inferred where the input proves it, and otherwise tried at both of its ends.

use serde_json::Value;

use crate::support::project::Project;

/// No save in 40 days, despite 912 million changes.
const CACHE: &str = include_str!("../../data/whatif/cache_without_snapshots.txt");
/// One master's INFO shows 3 GB, which took 8 s to save.
const FAST_SERVER: &str = include_str!("../../data/whatif/fast_server.txt");
/// One master's INFO shows 20 GB and 250 kB/s of writes.
const GUESSED_LOOP: &str = include_str!("../../data/whatif/guessed_loop.txt");
/// A real Redis 7.4.7 with 19 MB of data and a full backlog of 1 GB.
const LARGE_BACKLOG: &str = include_str!("../../data/whatif/large_backlog.txt");
const SIX_PODS: &str = include_str!("../../data/whatif/six_pods.txt");
const SAVE_POINTS: &str = "save\n3600 1\n";
const REQUEST: &str = "To find out";

/// Runs a command on the texts, which replace `FILES`. Returns the output on one line.
#[track_caller]
fn sim(texts: &[&str], args: &str, code: i32) -> String {
    let names = ["a.txt", "b.txt", "c.txt"];
    let project = Project::with(&Vec::from_iter(names.into_iter().zip(texts.iter().copied())));
    let finished = project.sim_quoted(&args.replace("FILES", &names[..texts.len()].join(" ")));
    finished.assert(code, &[]);
    Vec::from_iter(finished.stdout.split_whitespace()).join(" ")
}

#[track_caller]
fn predict(texts: &[&str], fault: &str) -> String {
    sim(texts, &format!("whatif FILES {fault} --runs 1"), 0)
}

#[track_caller]
fn assert_has(text: &str, present: &[&str], absent: &[&str]) {
    assert!(present.iter().all(|part| text.contains(part)), "{present:?}:\n{text}");
    assert!(!absent.iter().any(|part| text.contains(part)), "{absent:?}:\n{text}");
}

#[test]
#[ignore = "slow"]
fn info_disproves_save_points() {
    let loss = "ALL keys of slots 0-5460 (1/3 of the slots) are LOST";
    assert_has(&predict(&[CACHE], "kill cache-0"), &[loss], &[REQUEST]);
    assert_has(&predict(&[CACHE, "save 900 1\n"], "kill cache-0"), &[loss], &[REQUEST]);

    // A save point may not be due yet, and an override replaces the evidence.
    let recent = CACHE.replace("rdb_last_save_time:1795957146", "rdb_last_save_time:1799413000");
    assert!(predict(&[&recent], "kill cache-0").starts_with("If the nodes have no save points"));
    assert_has(&predict(&[CACHE], "kill cache-0 --set 'config.save=60 1'"), &[], &[loss]);
}

#[test]
fn the_worse_end_of_an_unknown_leads_until_its_command_settles_it() {
    let restart = "restart kv-0 --rate 10 --set data.size=0";
    let unknown = predict(&[SIX_PODS], restart);
    assert!(
        unknown.starts_with("If the nodes have neither save points nor an AOF, ALL keys"),
        "{unknown}"
    );
    assert_has(&unknown, &["kubectl exec kv-0 -- redis-cli config get save"], &[]);

    assert_has(&predict(&[SIX_PODS, SAVE_POINTS], restart), &[], &["LOST", REQUEST]);
    assert_has(
        &predict(&[SIX_PODS, "save\n\n", "appendonly\nno\n"], restart),
        &["LOST"],
        &[REQUEST],
    );
}

#[test]
fn a_fault_that_reaches_no_unknown_gets_no_further_runs() {
    let record = predict(&[SIX_PODS], "kill host w0 --rate 10 --format json");
    assert_eq!(
        serde_json::from_str::<Value>(&record).unwrap()["unknowns"],
        Value::Array(Vec::new())
    );
}

#[test]
#[ignore = "slow"]
fn a_fast_load_loses_writes_unless_the_log_shows_the_speed() {
    let unknown = predict(&[FAST_SERVER, SAVE_POINTS], "kill kv-0");
    assert!(
        unknown.starts_with("If the load speed is 400 MB/s, every write since the last"),
        "{unknown}"
    );

    let log = "1:M 04 Jan 2027 03:12:21.410 * RDB memory usage when created 3072.00 Mb\n\
               1:M 04 Jan 2027 03:12:33.698 * DB loaded from disk: 12.288 seconds\n";
    let observed = predict(&[FAST_SERVER, SAVE_POINTS, log], "kill kv-0");
    assert_has(
        &observed,
        &["250 MB/s (log)", "LOSES every write since the last snapshot"],
        &[REQUEST],
    );
}

#[test]
#[ignore = "slow"]
fn a_resync_loop_states_its_conditions() {
    let present = [
        "the default output buffer limit (assumed below)",
        "is 400 MB/s, every replica syncs",
        "config get client-output-buffer-limit",
    ];
    assert_has(&predict(&[GUESSED_LOOP], "restart kv-3"), &present, &[]);
}

#[test]
#[ignore = "slow"]
fn the_backlog_is_no_data() {
    let text =
        predict(&[LARGE_BACKLOG, SAVE_POINTS], "kill kv-0 --set config.cluster-node-timeout=5000");
    assert_has(
        &text,
        &["18 MB per shard", "LOSES every write since the last snapshot"],
        &["is promoted"],
    );
}

#[test]
#[ignore = "slow"]
fn lost_writes_are_counted_at_the_observed_rate() {
    let figures = |options: &str| {
        let fault = format!("'partition cache-0 | rest' --set data.size=0 --format json {options}");
        let record: Value = serde_json::from_str(&predict(&[CACHE], &fault)).unwrap();
        let number = |value: &Value| value.as_u64().unwrap();
        [
            &record["writes_per_second"],
            &record["lost_writes"]["max"],
            &record["lost_writes_us"]["max"],
        ]
        .map(number)
    };
    // Each of three masters has made 912,345,678 changes in 3,456,000 s.
    let [rate, scaled_count, time] = figures("");
    assert_eq!(rate, 3 * 263);
    assert!((14_000_000..24_000_000).contains(&time), "{time}");

    let [_, simulated_count, _] = figures("--rate 790");
    assert!(
        scaled_count.abs_diff(simulated_count) < simulated_count / 4,
        "{scaled_count}, {simulated_count}"
    );
}

#[test]
#[ignore = "slow"]
fn a_search_is_undecided_if_only_one_end_fails() {
    let search = "fuzz FILES --survive=node --runs 1";
    let undecided = sim(&[GUESSED_LOOP], search, 4);
    assert!(
        undecided.starts_with("UNDECIDED: with a save and load speed of 100 MB/s"),
        "{undecided}"
    );

    // The question is settled by a redis.conf and a stated speed, and by the defaults of a scenario.
    sim(
        &[GUESSED_LOOP, "save 3600 1\n"],
        &format!("{search} --set data.save-speed=50mb --set data.load-speed=50mb"),
        1,
    );
    let scenario = format!("cluster.nodes = '''\n{GUESSED_LOOP}'''");
    assert_has(&sim(&[&scenario], search, 1), &["its resync looped"], &[REQUEST]);

    // A loss of data fails at no end, so it only leads the headline.
    let passed = sim(&[SIX_PODS], search, 0);
    assert!(
        passed.starts_with("LOSES ALL KEYS of a shard when a master restarts at once, if"),
        "{passed}"
    );
}
