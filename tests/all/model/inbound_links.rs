//! The inbound links that CLUSTER LINKS lists after a fault. The expected numbers are those of
//! Redis 8.10.2 and Valkey 9.1.2, under `sim run --server`.

use redis_cluster_sim::{load, transcript};

const COUNT: &str = "on 7001 cluster links | grep -c from";

/// Returns the numbers that `steps` print. Zone `a` has three of the five peers of 7001.
fn counts(version: &str, steps: &[&str]) -> Vec<u32> {
    let text = format!(
        "cluster = {{ masters = 6, formed = true, version = '{version}', zones = ['a', 'b'] }}\n\
         config.cluster-node-timeout = 2000\nscript.steps = {steps:?}"
    );
    let transcript = transcript(&load("a.toml", text.as_bytes(), &[]).unwrap()).unwrap();
    transcript.lines().filter_map(|line| line.parse().ok()).collect()
}

#[test]
fn keepalive_drops_the_link_from_each_machine_without_power() {
    let steps = [
        ["wait 3s", "power-off zone a"].as_slice(),
        &["wait 5s", COUNT],
        &["wait 5s", COUNT],
        &["start zone a", "wait 3s", COUNT],
    ];
    for version in ["redis-8.10", "valkey-9.1"] {
        assert_eq!(counts(version, &steps.concat()), [5, 2, 5], "{version}");
    }
}

#[test]
fn a_paused_peer_keeps_its_link_and_a_killed_one_does_not() {
    let steps = ["wait 3s", "pause 7000", "wait 10s", COUNT, "kill 7000", "wait 4s", COUNT];
    assert_eq!(counts("redis-8.10", &steps), [5, 4]);
}
