//! Tests that a directive either takes effect or produces a warning, wherever it is set.

use crate::support::project::Project;

const SCENARIO: &str = r#"redis-conf = "redis.conf"
[config]
maxmemory-policy = "allkeys-lru"
tcp-keepalive = 300
io-threads = 4
[cluster]
masters = 3
formed = true
version = "valkey-9.1"
[[node]]
port = 7001
member = true
config = { tcp-keepalive = 60 }
[script]
steps = [
  "send on 7000 config set hz 20 active-expire-effort 5",
  "redis-cli --cluster call 127.0.0.1:7000 config set cluster-ping-interval 100",
  "redis-cli -p 7000 config get shutdown-timeout hz",
]
"#;

const CONF: &str = "shutdown-timeout 77\nmaxmemory 1gb\nlist-max-listpack-size 128\n";

#[test]
fn ignored_directives_are_reported_with_their_location() {
    let project = Project::with(&[("a.toml", SCENARIO), ("redis.conf", CONF)]);
    for command in ["check a.toml", "run a.toml"] {
        let finished = project.sim(command);
        let lines = finished.assert(0, &[]).stderr.lines();
        let places: Vec<&str> = lines.filter_map(|line| line.trim().strip_prefix("--> ")).collect();
        assert_eq!(places, ["a.toml:13:12", "a.toml:16:4", "a.toml:17:4", "redis.conf:2:1"]);
        for name in ["tcp-keepalive", "active-expire-effort", "cluster-ping-interval", "maxmemory"]
        {
            finished.assert(0, &[&format!("warning: `{name}` has no effect")]);
        }
    }
}

#[test]
fn an_override_is_reported_and_newer_directives_of_a_file_take_effect() {
    let project = Project::with(&[("a.toml", SCENARIO), ("redis.conf", CONF)]);
    let finished = project.sim("run a.toml --set config.import-mode=yes");
    finished.assert(0, &["`import-mode` has no effect", "\"77\"", "\"20\""]);
}

#[test]
fn debug_is_refused_only_if_its_directive_says_so() {
    const REFUSAL: &str =
        "ERR DEBUG command not allowed. If the enable-debug-command option is set";
    let steps = "on 7000 debug sleep 0\nsegfault 7001, wait 1s\nexpect 7001 is stopped";
    let project = Project::with(&[("a.txt", steps)]);
    let remote = "--set cluster.addresses=[\"10.0.0.1:7000\",\"10.0.0.2:7001\",\"10.0.0.3:7002\"] \
                  --set cluster.replicas-per-master=0";
    for (options, is_refused) in [
        ("--seed 1".to_owned(), false),
        ("--set config.enable-debug-command=no".to_owned(), true),
        ("--set config.enable-debug-command=yes".to_owned(), false),
        ("--set config.enable-debug-command=local".to_owned(), false),
        (format!("--set config.enable-debug-command=local {remote}"), true),
        (format!("--set config.enable-debug-command=yes {remote}"), false),
    ] {
        let finished = project.sim(&format!("run a.txt --as redis-7.4 {options}"));
        assert_eq!(finished.assert(0, &[]).stdout.contains(REFUSAL), is_refused, "{options}");
    }
}
