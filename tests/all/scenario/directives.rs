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
