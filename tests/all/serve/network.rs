//! Tests for network faults and address changes as the clients of `sim serve` see them.
#![cfg(unix)]
#![allow(clippy::disallowed_methods, reason = "real clients need wall-clock time")]

use std::io::ErrorKind;
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::time::{Duration, Instant};

use redis_cluster_sim::internal::free_port;
use sim_core::Reply;
use sim_runner::Ending;

use crate::common;
use crate::support::served::{Client, assert_error, assert_ok, assert_replays, pong, serve};
use crate::support::size::sample;

#[track_caller]
fn assert_refuses(port: u16) {
    assert_eq!(TcpStream::connect(local(port)).unwrap_err().kind(), ErrorKind::ConnectionRefused);
}

#[cfg(target_os = "linux")]
#[track_caller]
fn assert_silent(port: u16) {
    let outcome = TcpStream::connect_timeout(&local(port), Duration::from_millis(100));
    assert_eq!(outcome.unwrap_err().kind(), ErrorKind::TimedOut, "{port}");
}

fn local(port: u16) -> SocketAddr {
    SocketAddr::from(([127, 0, 0, 1], port))
}

fn established(port: u16) -> Client {
    let mut client = Client::connect(port);
    assert_eq!(client.call(&["PING"]), pong());
    client
}

#[cfg(target_os = "linux")]
#[test]
fn only_a_reachable_machine_acknowledges_segments() {
    let mut served = serve(&[]);
    let faults = ["power-off N", "cut clients <-> N", "drop 100% clients -> N", "pause N"];
    let clients = (served.port..).zip(faults).map(|(port, fault)| {
        let mut client = established(port);
        let socket = socket2::SockRef::from(&client.stream);
        socket.set_tcp_user_timeout(Some(Duration::from_millis(300))).unwrap();
        assert_ok(&served.sim(&fault.replace('N', &port.to_string())));
        client.send(&["PING"]);
        (port, client)
    });
    let mut clients: Vec<(u16, Client)> = clients.collect();
    let (paused, mut patient) = clients.pop().unwrap();
    for (port, mut client) in clients {
        assert_eq!(client.read(&mut [0; 16]).unwrap_err().kind(), ErrorKind::TimedOut, "{port}");
        assert_silent(port);
    }
    assert_ok(&served.sim(&format!("resume {paused}")));
    assert_eq!(patient.receive(), pong());
}

#[test]
fn connections_are_reset_when_the_power_returns() {
    let mut served = serve(&[]);
    let port = served.port;
    // The second outage begins and ends within one jump of virtual time.
    for delay in ["", "after 1s "] {
        let mut client = established(port);
        assert_ok(&served.sim(&format!("{delay}power-off {port} for 1s")));
        assert_ok(&served.sim("wait 3s"));
        assert_eq!(client.read(&mut [0; 16]).unwrap_err().kind(), ErrorKind::ConnectionReset);
    }
}

#[test]
fn a_command_is_executed_when_only_its_reply_is_cut() {
    let mut served = serve(&[]);
    let port = served.port;
    let mut client = established(port);
    assert_ok(&served.sim(&format!("cut {port} -> clients")));
    client.send(&["INCR", "b"]);
    assert_ok(&served.sim(&format!("watch {port} b = 1 within 2m")));
    assert_ok(&served.sim("heal"));
    assert_eq!(client.receive(), Reply::Int(1));
}

#[cfg(target_os = "linux")]
#[test]
fn clients_reach_only_their_side_of_a_partition() {
    let mut served = serve(&["--speed", "step"]);
    let [near, far] = [served.port, served.port + 1];
    assert_ok(&served.sim(&format!("partition {near} clients | rest")));
    established(near);
    assert_silent(far);
    assert_ok(&served.sim(&format!("wait until {far} sees {near} pfail within 30s")));
    assert_ok(&served.sim("heal"));
    assert_ok(&served.sim(&format!("partition {near} | rest clients")));
    established(far);
    assert_silent(near);
    let timeline = served.sim("timeline");
    let words: Vec<&str> = timeline.text().unwrap().split_whitespace().collect();
    assert!(words.join(" ").contains(&format!("{near} and the clients")), "{timeline:?}");
    assert_error(&served.sim(&format!("hold PONG {near} -> clients")), "ERR unknown node");
    assert_replays(&mut served, Ending::Done);
}

#[test]
fn network_faults_apply_to_workloads() {
    for (fault, unanswered) in sample(
        2,
        [
            ("delay 7000 -> clients 5ms", "= 0"),
            ("delay 7000 -> clients 600ms", "> 0"),
            ("drop 90% clients -> all", "> 0"),
            ("partition 7000 | rest clients", "> 0"),
            ("isolate clients", "> 0"),
            ("isolate 7000 from clients", "> 0"),
            ("flap 7000 <-> clients every 1s for 2s", "> 0"),
            ("flap clients | rest every 1s for 2s", "> 0"),
        ],
    ) {
        let text = format!(
            "cluster = {{ masters = 3, formed = true }}\n\
             workload = [{{ name = 'shop', clients = 3, rate = 20, retries = 0, started = true }}]\n\
             script.steps = ['wait 1s', '{fault}', 'wait 2s', 'stop workload shop', \
             'expect workload shop unanswered {unanswered}']"
        );
        let plan = sim_scenario::load("a.toml", text.as_bytes(), &[]);
        let summary = common::try_run(&plan.unwrap_or_else(|it| panic!("{}", it.render()))).1;
        assert_eq!(summary.ending, Ending::Done, "{fault}: {:?}", summary.failure);
    }
}

#[test]
fn steps_about_clients_and_keys_are_written_back() {
    for (step, written) in [
        ("delay all -> clients 5ms", "delay 7000 7001 7002 -> clients 5ms"),
        ("drop clients <-> 7001 10%", "drop 10% clients -> 7001 and 7001 -> clients"),
        ("flap 7000 -> clients every 1s for 2s", "flap 7000 -> clients every 1s for 2s"),
        (
            "partition 7000 | rest clients",
            "cut 7000 -> 7001 7002 and 7000 -> clients and 7001 7002 -> 7000 and clients -> 7000",
        ),
        ("let a = replica of key b", "let a = replica of slot 3300"),
    ] {
        let text = format!("cluster = {{ masters = 3, formed = true }}\nscript.steps = ['{step}']");
        let plan = sim_scenario::load("a.toml", text.as_bytes(), &[]).unwrap();
        assert_eq!(plan.steps[0].step.lines(&plan.roster).unwrap(), [written]);
    }
}

#[test]
fn the_port_follows_a_moved_node_and_returns_on_reset() {
    let mut served = serve(&["--speed", "step"]);
    let (old, new) = (served.port + 5, free_port(1).unwrap());
    assert_ok(&served.sim(&format!("restart {old} at {}", local(new))));
    established(new);
    assert_refuses(old);
    assert_eq!(served.sim(&format!("node {old}")), Reply::bulk(local(new).to_string()));
    assert!(served.sim("nodes").text().unwrap().ends_with(&format!("{old} {} up", local(new))));
    assert_replays(&mut served, Ending::Done);
    assert_ok(&served.sim("reset"));
    established(old);
    assert_refuses(new);
}

#[test]
fn a_step_whose_address_cannot_be_served_changes_nothing() {
    let mut served = serve(&["--speed", "step"]);
    let port = served.port;
    let mut client = established(port);
    let taken = TcpListener::bind(local(free_port(1).unwrap())).unwrap();
    for address in [taken.local_addr().unwrap().to_string(), "10.0.0.9".to_owned()] {
        for delay in ["", "after 1s "] {
            let reply = served.sim(&format!("{delay}restart {port} at {address}"));
            assert_error(&reply, &format!("ERR cannot serve node {port} at {address}"));
        }
    }
    assert_eq!(client.call(&["PING"]), pong());
}

/// Other systems do not route all of 127.0.0.0/8 to the loopback interface.
#[cfg(target_os = "linux")]
#[test]
fn a_replaced_pod_is_served_at_its_new_address() {
    let mut served = serve(&["--speed", "step"]);
    let port = served.port + 5;
    assert_ok(&served.sim(&format!("delete pod {port}")));
    let address = SocketAddr::from(([127, 244, 0, 1], port));
    assert_eq!(served.sim(&format!("node {port}")), Reply::bulk(address.to_string()));
    assert_eq!(Client::connect_to(address).call(&["PING"]), pong());
    assert_silent(port);
    assert_replays(&mut served, Ending::Done);
    assert_ok(&served.sim("reset"));
    established(port);
}

mod wall_clock {
    use super::*;

    #[test]
    #[ignore = "wall clock"]
    fn delayed_replies_are_slow_on_the_wall_clock() {
        let mut served = serve(&[]);
        let mut client = established(served.port);
        let port = served.port;
        for (step, millis) in [
            ("delay all -> clients 3ms".to_owned(), 3),
            (format!("delay clients <-> {port} 50ms"), 100),
        ] {
            assert_ok(&served.sim(&step));
            for _ in 0..3 {
                let begun = Instant::now();
                assert_eq!(client.call(&["PING"]), pong());
                assert!(begun.elapsed() >= Duration::from_millis(millis), "{:?}", begun.elapsed());
            }
        }
    }
}
