//! A run warns when it reaches a known difference from real servers, and only then.

use crate::model::observed::scenario;
use crate::support::project::Project;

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
fn server_bugs_that_the_model_lacks() {
    let read = |path: &str| std::fs::read_to_string(path).unwrap();
    for (name, file, change) in [
        ("crash-during-import", "takeover_during_import", ["failover takeover", "failover force"]),
        ("early-waitaof", "waitaof_before_fsync", ["valkey-9.1", "redis-8.10"]),
        ("resumed-database", "restarted_replica_forgets_database", ["select 1", "select 0"]),
    ] {
        assert_warns(
            name,
            &read(&format!("tests/data/conformance/valkey_bugs/{file}.toml")),
            change,
        );
    }

    let paused = read("scenarios/later/paused_master_loses_a_slot.toml");
    assert_warns("crash-during-pause", &paused, ["redis-8.10", "valkey-9.1"]);
}

#[test]
fn disks_and_loads() {
    let slow_disk = "set b 1; wait 2s; slow disk 7000 1s; set b 2; wait 3s";
    let slow_load =
        "on 7001 config set key-load-delay 1000; send 3 times on 7000 setrange {b}{n} 1500000 x;
        on 7000 debug change-repl-id; on 7001 client kill type master; wait 3s";
    for (name, script, change) in [
        ("slow-save", format!("{slow_disk}; on 7000 save"), ["7000 save", "7001 save"]),
        ("slow-rewrite", format!("{slow_disk}; on 7000 bgrewriteaof"), ["redis-7.0", "6.2.3"]),
        (
            "reload-syncs-aof",
            "set b 1; on 7000 debug reload; power-off 7000".into(),
            ["power-off", "kill"],
        ),
        ("reads-during-load", slow_load.into(), ["swapdb", "disabled"]),
    ] {
        let settings = "config.appendonly = true\nconfig.repl-diskless-load = 'swapdb'\nconfig.rdbcompression = false";
        let text =
            scenario(settings, [1, 1], &script).replace("formed", "version = 'redis-7.0', formed");
        assert_warns(name, &text, change);
    }
}
