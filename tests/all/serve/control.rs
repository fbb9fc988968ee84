//! Tests for long-running steps on the control port of `sim serve`, and for its file handling and
//! error locations.
#![cfg(unix)]

use std::fs;
use std::path::Path;

use sim_core::Reply;
use sim_runner::Ending;

use crate::support::process::sim_command;
use crate::support::served::{Client, assert_error, assert_replays, pong, serve, wait_until};
use crate::support::size::sample;

#[test]
fn a_blocked_client_that_hangs_up_consumes_nothing() {
    let served = serve(&[]);
    let (mut gone, mut producer) = (Client::connect(served.port), Client::connect(served.port));
    let mut await_blocked = |count: u32| {
        let line = format!("blocked_clients:{count}");
        wait_until(&line, || producer.call(&["INFO", "clients"]).text().unwrap().contains(&line));
    };
    gone.send(&["BLPOP", "b", "0"]);
    await_blocked(1);
    drop(gone);
    await_blocked(0);
    producer.call(&["RPUSH", "b", "job"]);
    assert_eq!(producer.call(&["LLEN", "b"]), Reply::Int(1));
}

#[test]
#[cfg(target_os = "linux")]
fn a_client_that_only_stops_sending_gets_late_replies() {
    let mut served = serve(&[]);
    let mut client = Client::connect(served.port);
    assert_eq!(client.call(&["PING"]), pong());
    served.sim(&format!("pause {} for 400ms", served.port));
    client.send(&["PING"]);
    client.stream.shutdown(std::net::Shutdown::Write).unwrap();
    assert_eq!(client.receive(), pong());
}

#[test]
#[ignore = "slow"]
fn unbounded_wait_times_out_and_replays() {
    let mut served = serve(&["--speed", "step"]);
    assert_error(&served.sim("wait until cluster fail"), "UNMET timed out after 5m");
    assert_replays(&mut served, Ending::InVain);
    assert_eq!(Client::connect(served.port).call(&["PING"]), pong());
}

#[test]
fn clients_are_served_during_long_steps_and_reset_interrupts_them() {
    let mut served = serve(&["--speed", "step", "--set", "network.latency=1ms"]);
    let port = served.port;
    for step in sample(
        1,
        [
            "wait 1000h".to_owned(),
            "wait until cluster fail within 1000h".to_owned(),
            format!("flap {} | rest every 1s for 1000h", port + 5),
            format!("send 1000000 times via {port} incr n"),
            format!("realtime redis-cli -p {port} blpop b 0"),
        ],
    ) {
        let mut requester = served.start_step(&step);
        assert_eq!(Client::connect(port).call(&["PING"]), pong(), "{step}");
        assert_eq!(served.control.call(&["PING"]), pong(), "{step}");
        assert_eq!(served.sim("reset"), Reply::ok());
        assert_error(&requester.receive(), "ERR the step was interrupted");
    }
}

#[test]
#[ignore = "slow"]
fn a_read_only_expectation_does_not_block_clients() {
    let mut served = serve(&[]);
    let mut requester =
        served.start_step(&format!("expect 1000000 times on {} ping = PONG", served.port));
    assert_eq!(Client::connect(served.port).call(&["PING"]), pong());
    assert_eq!(served.sim("reset"), Reply::ok());
    // In an optimised build, the step may finish before the reset.
    let reply = requester.receive();
    assert!([Reply::ok(), Reply::err("the step was interrupted")].contains(&reply), "{reply:?}");
}

#[test]
#[ignore = "slow"]
fn a_second_step_is_busy_until_the_waiting_client_disconnects() {
    let mut served = serve(&["--speed", "step"]);
    let requester = served.start_step("wait 8000h");
    assert_eq!(Client::connect(served.port).call(&["INCR", "b"]), Reply::Int(1));
    assert_error(&served.sim("expect cluster ok"), "BUSY");
    drop(requester);
    wait_until("the wait is cancelled", || served.sim("expect cluster ok") == Reply::ok());
    assert_replays(&mut served, Ending::Done);
}

#[test]
fn a_client_can_end_a_step_and_pipelined_replies_stay_in_order() {
    let mut served = serve(&["--speed", "step"]);
    // Fast-forwarding could reach the deadline before the other client acts.
    let mut requester = Client::connect(served.control_port);
    requester.send(&["SIM", &format!("realtime redis-cli -p {} blpop b 0", served.port)]);
    let mut client = Client::connect(served.port);
    wait_until("redis-cli is blocked", || {
        client.call(&["INFO", "clients"]).text().unwrap().contains("blocked_clients:1")
    });
    requester.send(&["SIM", "timeline"]);
    requester.send(&["PING"]);
    assert_eq!(client.call(&["RPUSH", "b", "apples"]), Reply::Int(1));
    assert_eq!(requester.receive(), Reply::bulk("1) \"b\"\n2) \"apples\"\n"));
    std::assert_matches!(requester.receive(), Reply::Bulk(_));
    assert_eq!(requester.receive(), pong());
    assert_replays(&mut served, Ending::Done);
}

#[test]
fn the_control_port_reads_no_file() {
    let dir = tempfile::tempdir().unwrap();
    let path = |name: &str| dir.path().join(name);
    fs::create_dir_all(path("scenario")).unwrap();
    fs::create_dir_all(path("conf.d")).unwrap();
    fs::write(path("conf.d/a.conf"), "hz 17\n").unwrap();
    fs::write(path("redis.conf"), "include ../conf.d/*.conf\n").unwrap();
    let text = "redis-conf = '../redis.conf'\n[cluster]\nmasters = 3\nformed = true\n\
        [script]\nsteps = ['wait 1s']\n";
    fs::write(path("scenario/a.toml"), text).unwrap();
    let mut served = serve(&[path("scenario/a.toml").to_str().unwrap()]);
    for name in ["conf.d/a.conf", "conf.d/b.conf", "redis.conf", "scenario/a.toml"] {
        fs::write(path(name), "{ invalid\n").unwrap();
    }
    let expect = format!("expect on {} config get hz contains 17", served.port);
    for line in [&expect, "reset", &expect] {
        assert_eq!(served.sim(line), Reply::ok(), "{line}");
    }
    assert_eq!(served.sim("timeline").error(), None);
    let injected = served.sim("note a\"]\nredis-conf = \"../redis.conf\"\nx = [\"");
    assert_error(&injected, "ERR a step must be a single line");
}

/// Runs `sim serve WORDS -- true` in a directory and returns its stderr.
#[track_caller]
fn errors(dir: &Path, words: &[&str]) -> String {
    let mut command = sim_command();
    command.current_dir(dir).arg("serve").args(words).args(["--", "true"]);
    let output = command.output().unwrap();
    let errors = String::from_utf8(output.stderr).unwrap();
    assert_eq!(output.status.code(), Some(2), "{errors}");
    errors
}

#[test]
#[ignore = "slow"]
fn port_is_refused_for_a_scenario_that_names_ports() {
    let dir = tempfile::tempdir().unwrap();
    let mut new = sim_command();
    new.current_dir(&dir).args(["new", "first.toml"]).output().unwrap();
    for file in ["@node_down", "first.toml"] {
        for port in ["0", "22900"] {
            let errors = errors(dir.path(), &[file, "--port", port]);
            assert!(errors.starts_with("error: `--port` cannot be combined with"), "{errors}");
            assert_eq!(errors.matches("error: ").count(), 1, "{errors}");
        }
    }
}

#[test]
fn errors_point_at_the_text_that_the_user_wrote() {
    let dir = tempfile::tempdir().unwrap();
    let file = |name: &str, step: &str| {
        let text = format!(
            "# a\n\ncluster = {{ masters = 3, formed = true }}\nscript.steps = ['{step}']\n"
        );
        fs::write(dir.path().join(name), text).unwrap();
    };
    file("typo.toml", "kill 7009");
    file("unmet.toml", "expect cluster fail");
    for (words, part) in [
        (&["typo.toml"][..], "typo.toml:4:23"),
        (&["unmet.toml", "--port", "0"], "unmet.toml:4:18"),
        (&["unmet.toml", "--set", "config.hz=fast"], "--> --set config.hz=fast"),
        (&["--real", "127.0.0.1:7000"], "| --real 127.0.0.1:7000"),
        (&["--port", "65000"], "| --port 65000"),
        (&["--set", "cluster.first-port=55534"], "error: not enough ports for 6 nodes"),
    ] {
        let errors = errors(dir.path(), words);
        assert!(errors.contains(part) && !errors.contains("default cluster"), "{part}: {errors}");
    }
}

#[test]
fn serve_gossips_no_foreign_address_to_a_real_server() {
    let mut command = sim_command();
    command.args(["serve", "--port", "0", "--real", "127.0.0.1:20999"]);
    let output = command.args(["--set", "config.cluster-announce-ip=127.0.0.2", "--", "true"]);
    let output = output.output().unwrap();
    let errors = String::from_utf8(output.stderr).unwrap();
    assert_eq!(output.status.code(), Some(2), "{errors}");
    assert!(errors.contains("the address `127.0.0.2:") && !errors.contains("ready"), "{errors}");
}
