//! A run warns when it reaches a known difference from real servers, and only then.

use crate::model::observed::scenario;
use crate::support::project::{Finished, Project, unwrapped};
use crate::support::size::sample;

const WARNING: &str = "can differ from a real server";

/// Checks that `text` warns about `name`, but not if it is listed, or after `from` becomes `to`.
fn assert_warns(name: &str, text: &str, [from, to]: [&str; 2]) {
    assert!(text.contains(from), "{name}: {from}");
    let project = Project::with(&[("a.toml", text), ("b.toml", &text.replace(from, to))]);
    let run = |file, listed| project.sim(&format!("run {file} --set test.unmodelled=[{listed}]"));

    run("a.toml", String::new()).assert(0, &[WARNING, name]);
    run("a.toml", format!("\"{name}\"")).assert(0, &[]).assert_lacks(WARNING);
    run("b.toml", String::new()).assert(0, &[]).assert_lacks(WARNING);
}

#[test]
#[ignore = "slow"]
fn server_bugs_that_the_model_lacks() {
    let read = |path: &str| std::fs::read_to_string(path).unwrap();
    for (name, file, change) in sample(
        1,
        [
            (
                "crash-during-import",
                "takeover_during_import",
                ["failover takeover", "failover force"],
            ),
            ("migrated-database", "migration_forgets_database", ["-n 1", "-n 0"]),
            ("early-waitaof", "waitaof_before_fsync", ["valkey-9.1", "redis-8.10"]),
            ("resumed-database", "restarted_replica_forgets_database", ["select 1", "select 0"]),
        ],
    ) {
        assert_warns(
            name,
            &read(&format!("tests/data/conformance/valkey_bugs/{file}.toml")),
            change,
        );
    }
}

#[test]
fn reloads_and_loads() {
    let slow_load =
        "on 7001 config set key-load-delay 1000; send 3 times on 7000 setrange {b}{n} 1500000 x;
        on 7000 debug change-repl-id; on 7001 client kill type master; wait 3s";
    for (name, script, change) in sample(
        1,
        [
            (
                "reload-syncs-aof",
                "set b 1; on 7000 debug reload; power-off 7000",
                ["power-off", "kill"],
            ),
            ("reads-during-load", slow_load, ["swapdb", "disabled"]),
        ],
    ) {
        let settings = "config.appendonly = true\nconfig.repl-diskless-load = 'swapdb'\nconfig.rdbcompression = false";
        let text =
            scenario(settings, [1, 1], script).replace("formed", "version = 'redis-7.0', formed");
        assert_warns(name, &text, change);
    }
}

#[test]
fn replica_cycles_and_mixed_versions() {
    let cycle = "cluster = { masters = 3, formed = true, version = 'redis-8.10' }
        config.cluster-node-timeout = 3000
        node = [{ port = 7003 }, { port = 7004 }]
        script.steps = [
            'start 7003 7004', 'on 7003 7004 cluster meet 127.0.0.1 7000', 'wait 8s',
            'cut 7003 <-> 7004', 'on 7003 cluster replicate {7004.id}',
            'on 7004 cluster replicate {7003.id}', 'wait 5s', 'on 7000 cluster shards',
        ]";
    for change in
        sample(1, [["redis-8.10", "valkey-9.1"], ["shards", "nodes"], ["7003.id", "7000.id"]])
    {
        assert_warns("hang-in-replica-cycle", cycle, change);
    }

    let mixed = scenario("", [3, 1], "upgrade 7003 to 7.2.0; restart 7003; wait 5s")
        .replace("formed", "version = 'redis-7.0', formed");
    assert_warns("crash-in-mixed-cluster", &mixed, ["7.2.0", "7.2.4"]);

    let mixed = mixed.replace("redis-7.0", "valkey-8.1").replace("7.2.0", "redis-8.2");
    assert_warns("secret-as-address", &mixed, ["redis-8.2", "redis-7.4"]);
}

#[test]
fn a_scenario_may_still_list_a_difference_that_is_now_modelled() {
    let listed = "test.deny-warnings = true
        test.unmodelled = ['refused-import', 'restricted-import', 'slow-save', 'slow-rewrite',
        'crash-during-pause', 'crash-in-paused-import', 'crash-on-leftover-keys']";
    let text = scenario(listed, [1, 0], "set b 1; expect get b = 1");
    Project::with(&[("a.toml", &text)]).sim("run -q a.toml").assert(0, &[]);
}

/// Returns a project whose `differs.toml` reaches `early-waitaof`, unlike the other two files.
fn waitaof_project() -> Project {
    let text = |settings: &str, version: &str| {
        let settings =
            format!("config.appendonly = true\nconfig.cluster-node-timeout = 1000\n{settings}");
        scenario(
            &settings,
            [3, 1],
            "redis-cli -p 7000; > set b 1; > set b 1; > waitaof 1 0 2000; expect get b = 1",
        )
        .replace("formed", &format!("version = '{version}', formed"))
    };
    Project::with(&[
        ("differs.toml", &text("", "valkey-9.1")),
        ("accepted.toml", &text("test.unmodelled = ['early-waitaof']", "valkey-9.1")),
        ("same.toml", &text("", "redis-8.10")),
    ])
}

/// Checks that a command reports `early-waitaof` for only one file, and passes for all.
fn assert_reported(project: &Project, command: &str, sentence: &str) {
    let run = |file: &str| unwrapped(project.sim(&command.replace("FILE", file)));
    run("differs.toml").assert(0, &[sentence, "early-waitaof"]);
    run("accepted.toml").assert(0, &[]).assert_lacks(WARNING);
    run("same.toml").assert(0, &[]).assert_lacks(WARNING);
}

#[test]
fn explanations_and_sweeps_report_a_difference() {
    let project = waitaof_project();
    for (command, sentence) in sample(
        1,
        [
            ("timeline FILE", "The model can differ from a real server: with"),
            ("watch FILE --at end", "The model can differ from a real server"),
            ("why FILE", "The model can differ from a real server: with"),
            (
                "sweep FILE --seeds 1..3 --measure lost-keys",
                "a real server with 3 of 3 seeds: with",
            ),
        ],
    ) {
        assert_reported(&project, command, sentence);
    }

    for (name, is_reported) in [("differs", true), ("same", false)] {
        project.sim(&format!("page {name}.toml -o {name}.html")).assert(0, &[]);
        assert_eq!(project.read(&format!("{name}.html")).contains(WARNING), is_reported);
    }
}

#[test]
#[ignore = "slow"]
fn searches_report_a_difference() {
    let project = waitaof_project();
    let sentence = "a real server in this search: with";
    unwrapped(project.sim("fuzz differs.toml --survive")).assert(0, &[sentence]);
    assert_reported(&project, "fuzz FILE --seeds 1..3", sentence);
    assert_reported(&project, "fuzz FILE --seeds 1..3 --format json", "\"known_differences\"");
}

#[test]
fn a_prediction_reports_a_difference() {
    let [a, b, c, d] = ['a', 'b', 'c', 'd'].map(|digit| digit.to_string().repeat(40));
    let listing = format!(
        "{a} 10.0.0.1:6379@16379 myself,master - 0 0 1 connected 0-5460\n\
         {b} 10.0.0.2:6379@16379 master - 0 0 2 connected 5461-10922\n\
         {c} 10.0.0.3:6379@16379 master - 0 0 3 connected 10923-16383\n\
         {d} 10.0.0.4:6379@16379 slave {a} 0 0 1 connected\n"
    );
    let project = Project::with(&[("nodes.txt", &listing)]);
    let upgrade_to = |release: &str, format: &str| {
        let mut command =
            project.command(&format!("whatif nodes.txt --as redis-7.0 --runs 1 {format}"));
        command.args([&format!("upgrade 10.0.0.4:6379 to {release}"), "restart 10.0.0.4:6379"]);
        unwrapped(Finished::of(&mut command))
    };
    upgrade_to("7.2.0", "").assert(0, &[WARNING, "crash-in-mixed-cluster"]);
    upgrade_to("7.2.0", "--format json").assert(0, &["[\"crash-in-mixed-cluster\"]"]);
    upgrade_to("7.2.4", "").assert(0, &[]).assert_lacks(WARNING);
}
