//! `[test] stable` and `sim test --seeds`.

use sim_runner::report::snapshot::migrate_stable_form;

use crate::support::project::Project;
use crate::support::size::scaled;

const NOISY: &str = include_str!("../../data/confusing_scenarios/snapshot_noise.toml");
const SNAPSHOT: &str = "snapshots/a.snap";

fn with_steps(steps: &[&str]) -> Project {
    let text = format!(
        "cluster = {{ masters = 3, replicas-per-master = 1, formed = true }}\n\
         config.cluster-node-timeout = 1000\ntest.stable = true\nscript.steps = {steps:?}\n"
    );
    Project::with(&[("a.toml", &text)])
}

/// Checks that several seeds share a snapshot that contains all of `parts`.
#[track_caller]
fn assert_shared(project: &Project, parts: &[&str]) {
    project.sim("test a.toml --update --seeds 2..4").assert(0, &["created"]);
    let snapshot = project.read(SNAPSHOT);
    for part in parts {
        assert!(snapshot.contains(part), "`{part}` is missing from:\n{snapshot}");
    }
}

fn with_first_step(scenario: &str, step: &str) -> String {
    scenario.replace("steps = [", &format!("steps = ['{step}',"))
}

#[test]
#[ignore = "slow"]
fn a_diff_shows_only_what_changed_in_the_cluster() {
    let scenario = format!("{NOISY}test.stable = true\n");
    let project = Project::with(&[("a.toml", &scenario), ("exact.toml", NOISY)]);
    project.sim("test a.toml --update").assert(0, &[]);
    assert_eq!(project.sim("run a.toml").stdout, project.sim("run exact.toml").stdout);

    project.write("a.toml", &with_first_step(&scenario, "wait 1s"));
    project.sim("test a.toml").assert(0, &[]);

    project.write("a.toml", &with_first_step(&scenario, "kill 7004"));
    let failed = project.sim("test a.toml");
    let lines = failed.assert(1, &[]).stdout.lines();
    let changed: Vec<&str> =
        lines.filter(|line| line.starts_with(['+', '-']) && !line.starts_with("----")).collect();
    let expected = [
        "-7004 127.0.0.1:7004@17004 slave 7001 epoch=2 connected",
        "+7004 127.0.0.1:7004@17004 slave,fail 7001 epoch=2",
    ];
    assert_eq!(changed, expected);
}

#[test]
#[ignore = "slow"]
fn an_exact_snapshot_reports_a_diff_that_is_only_noise() {
    let project = Project::with(&[("a.toml", NOISY)]);
    project.sim("test a.toml --update").assert(0, &[]);
    project.write("a.toml", &with_first_step(NOISY, "wait 1s"));
    project.sim("test a.toml").assert(1, &["Only details", "stable = true"]);
    project.write("a.toml", &with_first_step(NOISY, "kill 7004"));
    project.sim("test a.toml").assert(1, &[]).assert_lacks("Only details");
}

#[test]
fn the_template_passes_with_many_seeds() {
    let project = Project::with(&[]);
    project.sim("new a.toml").assert(0, &[]);
    project.sim("test a.toml --seeds 0..1").assert(1, &["does not exist"]);
    project.sim("test a.toml --update").assert(0, &[]);
    let seeds = scaled(2, 50);
    let finished = project.sim(&format!("test a.toml --seeds 0..{}", seeds - 1));
    finished.assert(0, &[&format!("with {seeds} seeds"), "1 passed"]);
}

#[test]
#[ignore = "slow"]
fn a_failure_names_the_seed_and_stores_nothing() {
    let project = with_steps(&["kill 7002", "wait 2200ms", "cluster nodes on 7005 | grep myself"]);
    let is_promoted =
        |seed: u32| project.sim(&format!("run a.toml --seed {seed}")).stdout.contains(",master");
    let stored = is_promoted(1);
    let others: Vec<String> =
        (0..10).filter(|&seed| is_promoted(seed) != stored).map(|seed| seed.to_string()).collect();
    let first = format!("seed {}: the output (+) differs", others[0]);
    let all = format!("{} of 10 seeds failed: {}\n", others.len(), others.join(", "));
    let replay = format!("sim run a.toml --seed {}\n", others[0]);

    project.sim("test a.toml --update --seeds 0..9").assert(1, &[&first, &all, "not stored"]);
    assert!(!project.has(SNAPSHOT));

    project.sim("test a.toml --update").assert(0, &[]);
    project.sim("test a.toml --seeds 0..9 --junit a.xml").assert(1, &[&first, &all, &replay]);
    assert!(project.read("a.xml").contains(&first));
    assert!(!project.has("snapshots/a.snap.new"));
}

#[test]
fn seeds_need_a_stable_snapshot() {
    let project = Project::with(&[("a.toml", NOISY)]);
    project.sim("test a.toml --seeds 0..1").assert(2, &["set `stable = true`"]);
    project.sim("test . --seeds 0..1").assert(2, &["ignored, `--seeds` needs", "0 passed"]);
    project.write("a.toml", &format!("test.stable = 'very'\n{NOISY}"));
    project.sim("test a.toml").assert(2, &["a.toml:1:"]);
}

#[test]
#[ignore = "slow"]
fn a_reshard_collapses_into_ranges() {
    let project = with_steps(&[
        "redis-cli --cluster reshard 127.0.0.1:7000 --cluster-from {7000.id} \
         --cluster-to {7001.id} --cluster-slots 20 --cluster-yes",
        "wait 3s",
        "redis-cli --cluster check 127.0.0.1:7000",
    ]);
    let moves = "plan:\n    Moving slots 0-19 from 7000\n\
        Moving slots 0-19 from 127.0.0.1:7000 to 127.0.0.1:7001\n";
    assert_shared(&project, &[moves, "--cluster-to 7001", "7001 -> 0 keys | 5482 slots"]);
}

#[test]
fn filters_sessions_and_files_are_stable() {
    let project = with_steps(&[
        "wait 1s",
        "cluster nodes on 7000 | grep slave | cut -d ' ' -f 1,4,6",
        // Assertions still receive the real ping times.
        "expect output contains ' 1622'",
        "cat 7000/nodes.conf",
        "redis-cli -p 7001",
        "> cluster nodes",
        "> cluster replicas {7000.id}",
    ]);
    // The check above matches only the start of a timestamp.
    project.write("a.toml", &(project.read("a.toml") + "test.deny-warnings = false"));
    let replicas = "1) \"7003 127.0.0.1:7003@17003 slave 7000 epoch=1 connected\"\n";
    assert_shared(&project, &["7003 7000 0\n7004 7001 0\n7005 7002 0\n", replicas]);
}

#[test]
fn a_new_id_gets_a_new_name() {
    let project =
        with_steps(&["cluster reset hard on 7005", "cluster myid on 7005", "cluster myid on 7004"]);
    assert_shared(&project, &["\"7005#2\"", "\"7004\""]);
}

#[test]
#[ignore = "slow"]
fn workloads_and_errors_have_no_times() {
    let project = with_steps(&["wait 1s..2s", "stop workload shop", "wait until 7003 is master"]);
    let tables = "limit = '5s'\nworkload = [{ name = 'shop', rate = 20, started = true }]\n";
    let scenario = format!("{tables}{}", project.read("a.toml"));
    project.write("a.toml", &format!("{scenario}test.exit-code = 3\n"));
    assert_shared(&project, &["all acknowledged writes were kept", "after waiting [time]"]);

    project.write("a.toml", &scenario);
    project.sim("test a.toml --seeds 7").assert(3, &["seed 7: the run ended with exit code 3"]);
}

#[test]
fn filtered_logs_have_no_process_ids_or_times() {
    let project = with_steps(&[
        "kill 7002",
        "wait until 7005 is master",
        "log 7005 | grep won",
        "cat 7005/redis.log | grep won | grep -n election",
        "log all | grep won",
        // Assertions still receive the whole line.
        "expect output contains 'May 2021'",
    ]);
    assert_shared(&project, &["\nFailover election", "\n1:Failover election", "\n7005: Failover"]);
}

#[test]
#[ignore = "slow"]
fn a_version_uses_the_shared_snapshot_until_it_has_its_own() {
    let project = with_steps(&["cluster nodes"]);
    project.sim("test a.toml --update").assert(0, &[]);
    project.sim("test a.toml --as valkey-9.1").assert(0, &["... ok"]);

    let project = with_steps(&["redis-server --version"]);
    project.sim("test a.toml --update").assert(0, &[]);
    project.sim("test a.toml --as valkey-9.1").assert(1, &["differs from snapshots/a.snap"]);
    assert!(project.has("snapshots/a@valkey-9.1.snap.new") && !project.has("snapshots/a.snap.new"));
    project.sim("test a.toml --as valkey-9.1 -u").assert(0, &["created snapshots/a@valkey-9.1"]);
    project.sim("test a.toml --as valkey-9.1").assert(0, &[]);
    project.sim("test a.toml").assert(0, &[]);
}

#[test]
fn the_replies_of_a_call_are_sorted() {
    let call = "redis-cli --cluster call 127.0.0.1:7000";
    let steps = ["get foo", "cluster info | grep state", "cluster nodes", "ping"];
    let steps = steps.map(|command| format!("{call} {command}"));
    let project = with_steps(&steps.each_ref().map(String::as_str));
    let pongs = |ports: [u16; 6]| ports.map(|port| format!("127.0.0.1:{port}: PONG\n")).concat();
    let sorted = pongs([7000, 7001, 7002, 7003, 7004, 7005]);
    assert_shared(&project, &[&sorted]);

    // Earlier releases stored the order of the run.
    let snapshot = project.read(SNAPSHOT);
    let unsorted = pongs([7000, 7004, 7002, 7005, 7001, 7003]);
    project.write(SNAPSHOT, &snapshot.replace(&sorted, &unsorted));
    project.sim("test a.toml").assert(0, &[]);
    project.write(SNAPSHOT, &snapshot.replace(&sorted, &unsorted.replacen("PONG", "Failed!", 1)));
    project.sim("test a.toml").assert(1, &["-127.0.0.1:7000: Failed!"]);
}

#[test]
fn a_stored_reply_of_several_lines_moves_as_a_whole() {
    let heading = ">>> Calling info\n";
    let reply = |port: u16| format!("h:{port}: # Server\nport:{port}\n\n# CPU\nused:1\n");
    let later = "\n# kill 7000\n\n$ cat notes\nh:2: b\nh:1: a\n";
    let stored = format!("{heading}{}\n{}\n{later}", reply(10), reply(9));
    let current = format!("{heading}{}{}{later}", reply(9), reply(10));
    for text in [&stored, &current] {
        assert_eq!(migrate_stable_form(text, Some(6)), current);
    }
}
