//! Tests for real-time steps, node references, watches and resets in `sim serve`.
#![cfg(unix)]
#![allow(clippy::disallowed_methods, reason = "real clients need wall-clock time")]

use std::thread::sleep;
use std::time::{Duration, Instant};

use sim_core::Reply;
use sim_runner::Ending;

use crate::support::project::Project;
use crate::support::served::{Client, assert_error, assert_ok, assert_replays, pong, serve};

/// Returns a step that moves the first `slots` slots to the second master.
fn reshard(port: u16, slots: u16) -> String {
    format!(
        "redis-cli --cluster reshard 127.0.0.1:{port} --cluster-from {{{port}.id}} \
         --cluster-to {{{}.id}} --cluster-slots {slots} --cluster-yes",
        port + 1
    )
}

#[test]
fn a_watch_accepts_the_spellings_of_a_wait() {
    let mut served = serve(&["--speed", "step"]);
    for timeout in ["within 5s", "within 5 seconds", "timeout 5s"] {
        assert_ok(&served.sim(&format!("watch cluster is ok {timeout}")));
    }
}

#[test]
#[ignore = "slow"]
fn a_settled_cluster_can_be_awaited_and_watched() {
    let mut served = serve(&["--speed", "step"]);
    let port = served.port;
    assert_ok(&served.sim(&format!("kill {port}")));
    assert_error(&served.sim("wait until cluster settles within 1ms"), "UNMET");
    assert_ok(&served.sim("wait until cluster settles"));
    assert_ok(&served.sim(&format!("expect all see {} master", port + 3)));

    let mut served = serve(&["--speed", "max"]);
    let port = served.port;
    assert_ok(&served.sim(&format!("pause {port} for 1000h")));
    let reply = served.sim("watch cluster settles within 1ms");
    assert_error(&reply, "TIMEOUT");
    assert!(reply.error().unwrap().contains("for 1000h` is not over"), "{reply:?}");
    assert_ok(&served.sim("reset"));
    assert_ok(&served.sim(&format!("kill {port}")));
    assert_ok(&served.sim("watch cluster settles"));
    assert_ok(&served.sim(&format!("expect all see {} master", port + 3)));
}

#[test]
#[ignore = "slow"]
fn no_spelling_fast_forwards_past_a_real_server() {
    let real = serve(&[]);
    let mut served = serve(&["--real", &format!("127.0.0.1:{}", real.port)]);
    let port = served.port;
    for line in [
        format!("flap {port} | rest every 1s for 12s"),
        format!("valkey-cli -p {port} debug sleep 12"),
        format!("delete pod {port}"),
        "assert cluster is ok for 12s".to_owned(),
    ] {
        assert_error(&served.sim(&line), "ERR this step fast-forwards");
    }
    assert_error(&served.sim(&format!("pause {port}, sleep 12")), "ERR with a real server");

    let start = Instant::now();
    assert_ok(&served.sim("sleep 400ms"));
    assert!(start.elapsed() >= Duration::from_millis(200));
}

#[test]
fn port_0_leaves_a_port_of_the_scenario_to_a_real_server() {
    let real = serve(&[]);
    let cluster = format!(
        "cluster = {{ masters = 3, formed = true, first-port = {} }}\nscript.steps = ['wait 1s']",
        real.port
    );
    let project = Project::with(&[("a.toml", &cluster)]);
    let file = project.path("a.toml");
    let served = serve(&[file.to_str().unwrap(), "--real", &format!("127.0.0.1:{}", real.port)]);
    assert_ne!(served.port, real.port);
}

#[test]
#[ignore = "slow"]
fn a_background_redis_cli_can_be_awaited_and_replays() {
    let mut served = serve(&["--speed", "step"]);
    let port = served.port;
    assert_error(&served.sim("wait for redis-cli"), "ERR no redis-cli is running");
    assert_ok(&served.sim(&format!("in background: {}", reshard(port, 5))));
    assert_replays(&mut served, Ending::Done);
    assert_error(&served.sim("wait for redis-cli within 1us"), "UNMET");
    assert_ok(&served.sim("wait 5ms"));
    let output = served.sim("wait for redis-cli");
    let text = output.text().unwrap();
    assert!(text.starts_with(">>> Performing") && text.contains("Moving slot 4 from"), "{text}");
    assert_eq!(served.sim("node master of slot 4"), Reply::bulk(format!("127.0.0.1:{}", port + 1)));
    assert_eq!(served.sim("timeline").error(), None);
}

#[test]
fn nodes_are_named_by_key_and_role() {
    let mut served = serve(&["--speed", "step"]);
    let [master, replica] = [2, 5].map(|it| Reply::bulk(format!("127.0.0.1:{}", served.port + it)));
    assert_eq!(served.sim("node master of key cart:2"), master);
    assert_eq!(served.sim("node master of slot 16383"), master);
    assert_eq!(served.sim("node replica of key '{cart:2} a'"), replica);
    assert_ok(&served.sim("let standby = replica of key cart:2"));
    assert_ok(&served.sim("watch {standby} is replica of key cart:2 within 0s"));
    assert_ok(&served.sim("kill master of key cart:2"));
    // A dead master keeps its slots until the failover.
    assert_eq!(served.sim("node master of key cart:2"), master);
    assert_ok(&served.sim("wait until replica of key cart:2 is master of key cart:2 within 30s"));
    assert_eq!(served.sim("node master of key cart:2"), replica);
    assert_eq!(served.sim("node {standby}"), replica);
    assert_error(&served.sim("kill replica of slot 16383"), "ERR slot 16383 has no replica");
    assert_error(&served.sim("kill master of slot 16384"), "ERR expected a slot");
    assert_error(&served.sim("node master of key"), "ERR incomplete step");
    assert!(served.sim("log master of key cart:2").text().unwrap().contains("election won"));
    assert_eq!(served.sim("set b 'master of key a'"), Reply::bulk("OK\n"));
    assert_eq!(served.sim("on master of key b get b"), Reply::bulk("\"master of key a\"\n"));
    assert_replays(&mut served, Ending::Done);
}

#[test]
#[ignore = "slow"]
fn a_reset_starts_at_the_present_date_unless_the_scenario_has_one() {
    let micros = |client: &mut Client| {
        let Reply::Array(time) = client.call(&["TIME"]) else { panic!("TIME") };
        let [seconds, micros] = [0, 1].map(|at| time[at].text().unwrap().parse::<i64>().unwrap());
        seconds * 1_000_000 + micros
    };
    let mut served = serve(&["--speed", "step"]);
    sleep(Duration::from_millis(300));
    let before = jiff::Timestamp::now().as_microsecond();
    assert_ok(&served.sim("reset"));
    let mut client = Client::connect(served.port);
    assert!(micros(&mut client) >= before);
    assert_replays(&mut served, Ending::Done);
    let mut served = serve(&["--speed", "step", "--set", "start=2001-09-09T01:46:40Z"]);
    assert_ok(&served.sim("reset"));
    assert_eq!(micros(&mut Client::connect(served.port)) / 10_000_000, 100_000_000);
}

#[test]
fn a_sequence_gets_one_reply_and_replays() {
    let mut served = serve(&["--speed", "step"]);
    let port = served.port;
    let reply = served.sim(&format!("pause {port}, wait 1s, resume, expect cluster ok for 2s"));
    assert_eq!(reply, Reply::Status("OK after 3.000s".to_owned()));
    assert_replays(&mut served, Ending::Done);
    assert_error(&served.sim(&format!("kill {port}, expect cluster ok for 1m")), "UNMET");
    assert_error(&served.sim("repeat 2 times: wait 1s"), "ERR `repeat` only works");
}

mod wall_clock {
    use super::*;

    #[test]
    #[ignore = "wall clock"]
    fn a_client_is_redirected_with_ask_during_a_reshard() {
        for prefix in ["", "in background: "] {
            // With this latency, slot 0 stays open for about a second.
            let mut served = serve(&["--set", "network.latency=1ms"]);
            let port = served.port;
            let mut client = Client::connect(port);
            let keys: Vec<String> = (0..1_500).map(|number| format!("{{06S}}{number}")).collect();
            let pairs = keys.iter().flat_map(|key| [key.as_str(), "x"]);
            assert_ok(&client.call(&["MSET"].into_iter().chain(pairs).collect::<Vec<_>>()));
            served.control.send(&["SIM", &format!("{prefix}{}", reshard(port, 1))]);
            let mut replies = std::iter::repeat_with(|| client.call(&["GET", "{06S}missing"]));
            assert_error(&replies.find(|reply| *reply != Reply::Nil).unwrap(), "ASK 0 ");
        }
    }

    #[test]
    #[ignore = "wall clock"]
    fn a_real_time_step_follows_the_wall_clock_and_replays() {
        let mut served = serve(&["--speed", "step"]);
        let mut client = Client::connect(served.port);
        let begun = Instant::now();
        served.control.send(&["SIM", "realtime wait 300ms"]);
        for count in 1..=20 {
            assert_eq!(client.call(&["INCR", "b"]), Reply::Int(count));
        }
        assert_eq!(served.control.receive(), Reply::Status("OK after 0.300s".to_owned()));
        assert!(begun.elapsed() >= Duration::from_millis(290), "{:?}", begun.elapsed());
        assert_replays(&mut served, Ending::Done);
        let mut requester = Client::connect(served.control_port);
        requester.send(&["SIM", "realtime wait 1h"]);
        assert_eq!(client.call(&["PING"]), pong());
        assert_ok(&served.sim("reset"));
    }

    #[test]
    #[ignore = "wall clock"]
    fn a_retry_continues_an_abandoned_watch() {
        let mut served = serve(&["--speed", "step"]);
        let watch = ["SIM", &format!("watch {} stopped within 8s", served.port)];
        let mut impatient = Client::connect(served.control_port);
        impatient.send(&watch);
        // Each round trip ensures that the server has read the earlier request.
        assert_eq!(Client::connect(served.control_port).call(&["PING"]), pong());
        assert_ok(&served.sim("wait 5s"));
        sleep(Duration::from_millis(150));
        drop(impatient);
        let mut retry = Client::connect(served.control_port);
        assert_eq!(retry.call(&["PING"]), pong());
        retry.send(&watch);
        assert_eq!(Client::connect(served.control_port).call(&["PING"]), pong());
        assert_ok(&served.sim("wait 3s"));
        assert_error(&retry.receive(), "TIMEOUT");
        retry.send(&watch);
        assert_eq!(Client::connect(served.control_port).call(&["PING"]), pong());
        assert_ok(&served.sim("reset"));
        assert_error(&retry.receive(), "ERR the watch was interrupted");
    }
}

#[test]
fn steps_read_the_log_files() {
    let mut served = serve(&["--speed", "step"]);
    let port = served.port;
    for command in [format!("docker logs {port}"), format!("cat {port}/redis.log")] {
        let reply = served.sim(&format!("{command} | grep Ready"));
        assert!(reply.text().unwrap().contains("Ready to accept connections"), "{reply:?}");
    }
    assert_replays(&mut served, Ending::Done);
}
