//! The `-t` option of redis-cli. The expected behaviour is that of redis-cli 7.4.7 and 8.10.2, and
//! of valkey-cli 8.1.8.

use redis_cluster_sim::{load, transcript};

/// Runs a command after a fault, and returns the transcript with the time at which it has ended.
fn run(fault: &str, command: &str) -> String {
    let steps = [fault, command, "wait 1ms"];
    let text = format!(
        "cluster = {{ masters = 3, formed = true, version = 'redis-7.4' }}\n\
         test.ends-before-detection = true\nscript.steps = {steps:?}"
    );
    transcript(&load("a.toml", text.as_bytes(), &[]).unwrap()).unwrap()
}

#[test]
fn an_unanswered_connection_attempt_ends_at_the_timeout() {
    const ERROR: &str = "Could not connect to Redis at 127.0.0.1:7002: Connection timed out";

    // The plain client tries twice, and `--cluster` once for each node.
    let cases = [
        ("redis-cli -t 1.5 -p 7002 ping", "00:00:03.0"),
        ("redis-cli -t 1.5 --cluster info 127.0.0.1:7002", "00:00:01.5"),
        ("redis-cli --cluster info 127.0.0.1:7000 -t 1.5", "00:00:01.5"),
    ];
    for (command, end) in cases {
        let text = run("power-off 7002", command);
        assert!(text.contains(ERROR) && text.contains(end), "{text}");
    }
}

#[test]
fn the_timeout_does_not_apply_to_replies() {
    let text = run("pause 7002 for 3s", "redis-cli -t 1 -p 7002 ping");
    assert!(text.contains("PONG") && text.contains("00:00:03.0"), "{text}");
}
