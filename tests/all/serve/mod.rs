//! Tests for `sim serve`, which exposes a simulated cluster to real clients.
#![cfg(unix)]
#![allow(clippy::disallowed_methods, reason = "real clients need wall-clock time")]

mod client_audit;
mod control;
mod deadlines;
mod failed_operations;
#[cfg(unix)]
mod faults;
mod large_recordings;
mod network;
mod replies;
mod steps;
mod tls;
mod unresponsive;

use std::io::{ErrorKind, Write as _};
use std::net::TcpStream;
use std::time::{Duration, Instant};

use sim_core::{Reply, args};
use sim_engine::codec::write_command;
use sim_servers::process::ports;

use crate::support::process::sim_command;
use crate::support::served::{Client, serve, serve_at};

#[test]
fn client_survives_a_fast_forwarded_failover() {
    assert_client_survives_a_failover("step");
}

/// Returns the wall-clock time that the failover took.
fn assert_client_survives_a_failover(speed: &str) -> Duration {
    let mut served = serve(&["--speed", speed]);
    let [master, replica] = [served.port, served.port + 3];
    let mut client = Client::connect(master);
    // The key `b` hashes to a slot of the first master.
    assert_eq!(client.call(&["SET", "b", "apples"]), Reply::ok());
    let begun = Instant::now();
    assert_eq!(served.sim(&format!("kill {master} for 30s")), Reply::ok());
    // The close reaches the client after the network delay.
    assert_eq!(served.sim("wait 10ms").error(), None);
    assert!(client.is_closed());
    let refused = TcpStream::connect(("127.0.0.1", master)).map(drop);
    assert_eq!(refused.map_err(|error| error.kind()), Err(ErrorKind::ConnectionRefused));
    let waited = served.sim(&format!("wait until {replica} sees {replica} master within 20s"));
    std::assert_matches!(&waited, Reply::Status(text) if text.starts_with("OK after "));
    let mut client = Client::connect(replica);
    assert_eq!(client.call(&["GET", "b"]), Reply::bulk("apples"));
    let elapsed = begun.elapsed();
    // Resetting discards the data and closes client connections.
    assert_eq!(served.sim("reset"), Reply::ok());
    assert!(client.is_closed());
    assert_eq!(Client::connect(master).call(&["GET", "b"]), Reply::Nil);
    elapsed
}

#[test]
fn wrapped_command_gets_ports_and_sets_the_exit_code() {
    let script = "test redis://127.0.0.1:$((SIM_PORT+1)) = $REDIS_URL && exit 7";
    let mut command = sim_command();
    let output = command.args(["serve", "--port", "0", "--", "sh", "-c", script]).output().unwrap();
    assert_eq!(output.status.code(), Some(7), "{output:?}");
}

#[test]
fn port_in_use_suggests_port_0() {
    let served = serve(&[]);
    let mut command = sim_command();
    let output = command.args(["serve", "--port", &served.port.to_string()]).output().unwrap();
    let stderr = String::from_utf8(output.stderr).unwrap();
    assert_eq!(output.status.code(), Some(2), "{stderr}");
    assert!(stderr.contains(&format!("port {} of 127.0.0.1", served.port - 1)), "{stderr}");
    assert!(stderr.contains("--port 0"), "{stderr}");
}

#[test]
fn the_port_of_a_killed_node_stays_reserved() {
    let mut served = serve(&["--speed", "step"]);
    assert_eq!(served.sim(&format!("kill {}", served.port)), Reply::ok());
    assert!(!ports::reserve(served.port));
}

#[test]
fn control_port_errors_explain_the_problem() {
    let mut served = serve(&[]);
    let error = |reply: Reply| reply.error().unwrap_or_else(|| panic!("{reply:?}")).to_owned();
    assert!(error(served.sim("kill 9")).contains("unknown node"), "kill 9");
    let port = served.port;
    let unmet = error(served.sim(&format!("expect {} sees {port} fail", port + 1)));
    assert!(unmet.starts_with("UNMET "), "{unmet}");
    assert!(error(served.control.call(&["SET", "a", "b"])).contains("SIM HELP"), "SET");
}

#[test]
fn http_request_is_disconnected() {
    let served = serve(&[]);
    for port in [served.port, served.port - 1] {
        let mut browser = Client::connect(port);
        let request = b"POST / HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\nSIM shutdown\r\nFLUSHALL\r\n";
        browser.stream.write_all(request).unwrap();
        assert!(browser.is_closed());
    }
    assert_eq!(Client::connect(served.port).call(&["PING"]), Reply::Status("PONG".to_owned()));
}

#[test]
fn slow_reader_does_not_block_other_clients() {
    assert_ping_beside_a_slow_reader();
}

/// Returns the wall-clock time that the PING took.
fn assert_ping_beside_a_slow_reader() -> Duration {
    let served = serve(&[]);
    let mut client = Client::connect(served.port);
    let long = "x".repeat(100_000);
    assert_eq!(client.call(&["SET", "b", &long]), Reply::ok());
    let mut greedy = Client::connect(served.port);
    greedy.stream.set_write_timeout(Some(Duration::from_millis(200))).unwrap();
    let mut bytes = Vec::new();
    write_command(&args(["GET", "b"]), &mut bytes);
    // Request 200 MB of replies and never read them.
    let _ = greedy.stream.write_all(&bytes.repeat(2_000));
    let begun = Instant::now();
    assert_eq!(client.call(&["PING"]), Reply::Status("PONG".to_owned()));
    begun.elapsed()
}

#[test]
#[ignore = "slow"]
fn oversized_command_is_disconnected() {
    let served = serve(&[]);
    let mut endless = Client::connect(served.port);
    endless.stream.write_all(b"*3\r\n$3\r\nSET\r\n$1\r\nb\r\n$500000000\r\n").unwrap();
    let piece = vec![b'x'; 1 << 20];
    let sent = (0..200).take_while(|_| endless.stream.write_all(&piece).is_ok()).count();
    assert!((60..150).contains(&sent), "{sent} MB");
    let mut client = Client::connect(served.port);
    assert_eq!(client.call(&["PING"]), Reply::Status("PONG".to_owned()));
}

#[cfg(target_os = "linux")]
#[test]
fn client_partition_does_not_affect_the_bus() {
    let mut served = serve(&[]);
    let [port, other] = [served.port, served.port + 1];
    let mut client = Client::connect(port);
    assert_eq!(client.call(&["PING"]), Reply::Status("PONG".to_owned()));
    assert_eq!(served.sim(&format!("cut clients <-> {port}")), Reply::ok());
    client.stream.set_read_timeout(Some(Duration::from_millis(200))).unwrap();
    let mut bytes = Vec::new();
    write_command(&args(["PING"]), &mut bytes);
    client.stream.write_all(&bytes).unwrap();
    let silence = client.read(&mut [0; 16]).unwrap_err().kind();
    std::assert_matches!(silence, ErrorKind::WouldBlock | ErrorKind::TimedOut);
    let address = ([127, 0, 0, 1], port).into();
    let refused = TcpStream::connect_timeout(&address, Duration::from_millis(200)).map(drop);
    assert_eq!(refused.map_err(|error| error.kind()), Err(ErrorKind::TimedOut));
    // The cluster bus is unaffected.
    std::assert_matches!(served.sim("wait 20s"), Reply::Status(_));
    assert_eq!(served.sim(&format!("expect {other} sees {port} connected")), Reply::ok());
    assert_eq!(served.sim(&format!("heal clients <-> {port}")), Reply::ok());
    client.stream.set_read_timeout(Some(crate::support::served::HANG_GUARD)).unwrap();
    assert_eq!(client.receive(), Reply::Status("PONG".to_owned()));
    Client::connect(port);
}

#[test]
fn client_kill_matches_the_real_address() {
    let served = serve(&[]);
    let [mut one, mut other] = [0, 1].map(|_| Client::connect(served.port));
    let address = one.stream.local_addr().unwrap().to_string();
    let line = one.call(&["CLIENT", "INFO"]);
    assert!(line.text().unwrap().contains(&format!(" addr={address} ")), "{line:?}");
    assert_eq!(other.call(&["CLIENT", "KILL", &address]), Reply::ok());
    assert!(one.is_closed());
}

#[test]
fn real_server_requires_real_time_speed() {
    let mut command = sim_command();
    command.args(["serve", "--port", "0", "--real", "127.0.0.1:9", "--speed", "max"]);
    let output = command.output().unwrap();
    let stderr = String::from_utf8(output.stderr).unwrap();
    assert_eq!(output.status.code(), Some(2), "{stderr}");
    assert!(stderr.contains("remove `--speed`"), "{stderr}");
}

mod wall_clock {
    use super::*;

    /// Runs two simulators, each of which treats the other's node as a real server. They communicate
    /// only over the cluster bus.
    #[test]
    #[ignore = "wall clock"]
    fn external_server_joins_takes_a_slot_and_fails() {
        let clusters = |count| {
            let ports = ports::find_free(count).unwrap();
            ports.iter().map(u16::to_string).collect::<Vec<String>>()
        };
        let [control, first, other_control, outside] = clusters(4).try_into().unwrap();
        let first: u16 = first.parse().unwrap();
        let outside_port: u16 = outside.parse().unwrap();
        let timeout = "config.cluster-node-timeout=4000";
        let one = format!(
            "[cluster]\nmasters = 1\nformed = true\nfirst-port = {first}\n[script]\nsteps = [\"wait 1s\"]\n"
        );
        let mut other = String::from("[config]\n");
        other += &format!("[[node]]\nport = {outside}\n[[node]]\nport = {first}\nreal = true\n");
        other += &format!("[script]\nsteps = [\"start {outside}\"]\n");
        let dir = tempfile::tempdir().unwrap();
        let [one_file, other_file] = ["one.toml", "other.toml"].map(|name| dir.path().join(name));
        std::fs::write(&one_file, one).unwrap();
        std::fs::write(&other_file, other).unwrap();
        let address = format!("127.0.0.1:{outside}");
        let [one_file, other_file] = [&one_file, &other_file].map(|file| file.to_str().unwrap());
        let mut one =
            serve_at(&[one_file, "--control", &control, "--real", &address, "--set", timeout]);
        // Use a different seed, or both nodes would get the same ID.
        let mut other =
            serve_at(&[other_file, "--control", &other_control, "--seed", "2", "--set", timeout]);

        let mut client = Client::connect(first);
        assert_eq!(client.call(&["CLUSTER", "MEET", "127.0.0.1", &outside]), Reply::ok());
        let assert_ok = |reply: Reply| {
            std::assert_matches!(&reply, Reply::Status(text) if text.starts_with("OK"));
        };
        assert_ok(one.sim(&format!("wait until {first} sees {outside} master within 20s")));
        assert_ok(other.sim(&format!("wait until {outside} state ok within 20s")));
        // The new node redirects clients to the slot owner.
        let mut client_outside = Client::connect(outside_port);
        let moved = client_outside.call(&["GET", "b"]);
        assert_eq!(moved.error(), Some(format!("MOVED 3300 127.0.0.1:{first}").as_str()));
        let id = client_outside.call(&["CLUSTER", "MYID"]).text().unwrap().to_owned();
        // Migrate a slot and its key to the new node.
        let own_id = client.call(&["CLUSTER", "MYID"]).text().unwrap().to_owned();
        assert_eq!(client.call(&["SET", "b", "apples"]), Reply::ok());
        for (at, words) in [
            (&mut client_outside, ["IMPORTING", own_id.as_str()]),
            (&mut client, ["MIGRATING", id.as_str()]),
        ] {
            assert_eq!(at.call(&["CLUSTER", "SETSLOT", "3300", words[0], words[1]]), Reply::ok());
        }
        assert_eq!(client.call(&["MIGRATE", "127.0.0.1", &outside, "b", "0", "5000"]), Reply::ok());
        for at in [&mut client_outside, &mut client] {
            assert_eq!(at.call(&["CLUSTER", "SETSLOT", "3300", "NODE", &id]), Reply::ok());
        }
        assert_eq!(client_outside.call(&["GET", "b"]), Reply::bulk("apples"));

        let refused = client.call(&["CLUSTER", "REPLICATE", &id]);
        assert!(refused.error().unwrap().contains("is a real server"), "{refused:?}");
        let jump = one.sim(&format!("redis-cli -p {first} cluster nodes"));
        assert!(jump.error().unwrap().contains("cannot follow"), "{jump:?}");
        assert_ok(one.sim("wait 100ms"));
        assert_ok(other.sim(&format!("kill {outside}")));
        assert_ok(one.sim(&format!("wait until {first} sees {outside} pfail within 30s")));
    }

    #[test]
    #[ignore = "wall clock"]
    fn a_fast_forwarded_failover_takes_less_than_the_node_timeout() {
        let elapsed = assert_client_survives_a_failover("1x");
        assert!(elapsed < Duration::from_secs(5), "{elapsed:?}");
    }

    #[test]
    #[ignore = "wall clock"]
    fn slow_reader_does_not_delay_other_clients() {
        let elapsed = assert_ping_beside_a_slow_reader();
        assert!(elapsed < Duration::from_secs(1), "{elapsed:?}");
    }
}
