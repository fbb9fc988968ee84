//! A run warns when it reaches a known difference from real servers, and only then.

use crate::model::observed::scenario;
use crate::support::project::Project;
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
            (
                "crash-in-paused-import",
                "import_fails_during_pause",
                ["pause 1000 write", "unpause"],
            ),
            ("crash-on-leftover-keys", "import_over_leftover_keys", ["3300 3300", "0 0"]),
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

    let refused = read("tests/data/conformance/redis_bugs/import_without_good_replicas.toml");
    assert_warns("refused-import", &refused, ["to-write 1", "to-write 0"]);

    let paused = read("scenarios/later/paused_master_loses_a_slot.toml");
    assert_warns("crash-during-pause", &paused, ["redis-8.10", "valkey-9.1"]);
}

#[test]
fn disks_and_loads() {
    let slow_disk = "set b 1; wait 2s; slow disk 7000 1s; set b 2; wait 3s";
    let slow_load =
        "on 7001 config set key-load-delay 1000; send 3 times on 7000 setrange {b}{n} 1500000 x;
        on 7000 debug change-repl-id; on 7001 client kill type master; wait 3s";
    for (name, script, change) in sample(
        1,
        [
            ("slow-save", format!("{slow_disk}; on 7000 save"), ["7000 save", "7001 save"]),
            ("slow-rewrite", format!("{slow_disk}; on 7000 bgrewriteaof"), ["redis-7.0", "6.2.3"]),
            (
                "reload-syncs-aof",
                "set b 1; on 7000 debug reload; power-off 7000".into(),
                ["power-off", "kill"],
            ),
            ("reads-during-load", slow_load.into(), ["swapdb", "disabled"]),
        ],
    ) {
        let settings = "config.appendonly = true\nconfig.repl-diskless-load = 'swapdb'\nconfig.rdbcompression = false";
        let text =
            scenario(settings, [1, 1], &script).replace("formed", "version = 'redis-7.0', formed");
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
fn a_migration_with_a_restricted_user_gets_a_note() {
    let run = |permissions: &str, listed: &str| {
        let text = format!(
            "cluster = {{ version = 'valkey-9.1', masters = 3, formed = true }}\n\
             test = {{ deny-warnings = true, unmodelled = [{listed}] }}\n\
             script.steps = '''\n\
             on all acl setuser repl on '>pw' {permissions}\n\
             on all config set primaryuser repl primaryauth pw\n\
             set b 1\n\
             on 7000 cluster migrateslots slotsrange 3000 3400 node {{7001.id}}\n\
             wait 2s\n'''"
        );
        Project::with(&[("a.toml", &text)]).sim("run a.toml")
    };
    let restricted = "-@all +psync +replconf +ping";
    run(restricted, "").assert(0, &["note:", "NOPERM", "restricted-import"]);
    run(restricted, "'restricted-import'").assert(0, &[]).assert_lacks("NOPERM");
    run("+@all ~*", "").assert(0, &[]).assert_lacks("NOPERM");
}
