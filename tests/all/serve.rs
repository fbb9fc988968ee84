//! Tests for `sim serve`, which exposes a simulated cluster to real clients.
#![allow(clippy::disallowed_methods, reason = "real clients need wall-clock time")]

use std::io::{ErrorKind, Write as _};
use std::net::TcpStream;
use std::process::Command;
use std::time::{Duration, Instant};

use redis_cluster_sim::codec::write_command;
use redis_cluster_sim::real::ports;
use redis_cluster_sim::resp::{Reply, args};

use crate::support::served::{Client, serve, serve_at};

#[test]
fn a_client_writes_on_after_a_failover_that_takes_no_time() {
    let mut served = serve(&[]);
    let [master, replica] = [served.port, served.port + 3];
    let mut client = Client::connect(master);
    // The key `b` hashes to a slot of the first master.
    assert_eq!(client.says(&["SET", "b", "apples"]), Reply::ok());
    let begun = Instant::now();
    assert_eq!(served.sim(&format!("kill {master} for 30s")), Reply::ok());
    assert!(client.is_closed());
    let refused = TcpStream::connect(("127.0.0.1", master)).map(drop);
    assert_eq!(refused.map_err(|error| error.kind()), Err(ErrorKind::ConnectionRefused));
    let waited = served.sim(&format!("wait until {replica} sees {replica} master within 20s"));
    assert!(matches!(&waited, Reply::Status(text) if text.starts_with("OK after ")), "{waited:?}");
    let mut client = Client::connect(replica);
    assert_eq!(client.says(&["GET", "b"]), Reply::bulk("apples"));
    assert!(begun.elapsed() < Duration::from_secs(5), "{:?}", begun.elapsed());
    // Resetting discards the data and closes client connections.
    assert_eq!(served.sim("reset"), Reply::ok());
    assert!(client.is_closed());
    assert_eq!(Client::connect(master).says(&["GET", "b"]), Reply::Nil);
}

#[test]
fn a_command_behind_two_dashes_is_told_the_ports_and_its_exit_code_is_passed_on() {
    let script = "test redis://127.0.0.1:$((SIM_PORT+1)) = $REDIS_URL && exit 7";
    let mut command = Command::new(env!("CARGO_BIN_EXE_sim"));
    let output = command.args(["serve", "--port", "0", "--", "sh", "-c", script]).output().unwrap();
    assert_eq!(output.status.code(), Some(7), "{output:?}");
}

#[test]
fn a_port_that_is_taken_is_named_with_the_option_that_helps() {
    let served = serve(&[]);
    let mut command = Command::new(env!("CARGO_BIN_EXE_sim"));
    let output = command.args(["serve", "--port", &served.port.to_string()]).output().unwrap();
    let said = String::from_utf8(output.stderr).unwrap();
    assert_eq!(output.status.code(), Some(2), "{said}");
    assert!(said.contains(&format!("port {} of 127.0.0.1", served.port - 1)), "{said}");
    assert!(said.contains("--port 0"), "{said}");
}

#[test]
fn what_is_wrong_on_the_control_port_says_why() {
    let mut served = serve(&[]);
    let error = |reply: Reply| reply.error().unwrap_or_else(|| panic!("{reply:?}")).to_owned();
    assert!(error(served.sim("kill 9")).contains("unknown node"), "kill 9");
    let port = served.port;
    let unmet = error(served.sim(&format!("expect {} sees {port} fail", port + 1)));
    assert!(unmet.starts_with("UNMET "), "{unmet}");
    assert!(error(served.control.says(&["SET", "a", "b"])).contains("SIM HELP"), "SET");
}

#[test]
fn a_web_page_is_cut_off() {
    let served = serve(&[]);
    for port in [served.port, served.port - 1] {
        let mut browser = Client::connect(port);
        let request = b"POST / HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\nSIM shutdown\r\nFLUSHALL\r\n";
        browser.stream.write_all(request).unwrap();
        assert!(browser.is_closed());
    }
    assert_eq!(Client::connect(served.port).says(&["PING"]), Reply::Status("PONG".to_owned()));
}

#[test]
fn a_client_that_reads_nothing_holds_up_no_other() {
    let served = serve(&[]);
    let mut client = Client::connect(served.port);
    let long = "x".repeat(100_000);
    assert_eq!(client.says(&["SET", "b", &long]), Reply::ok());
    let mut greedy = Client::connect(served.port);
    greedy.stream.set_write_timeout(Some(Duration::from_millis(200))).unwrap();
    let mut bytes = Vec::new();
    write_command(&args(["GET", "b"]), &mut bytes);
    // Request 200 MB of replies and never read them.
    let _ = greedy.stream.write_all(&bytes.repeat(2_000));
    let begun = Instant::now();
    assert_eq!(client.says(&["PING"]), Reply::Status("PONG".to_owned()));
    assert!(begun.elapsed() < Duration::from_secs(1), "{:?}", begun.elapsed());
}

#[test]
fn a_command_without_an_end_is_cut_off() {
    let served = serve(&[]);
    let mut endless = Client::connect(served.port);
    endless.stream.write_all(b"*3\r\n$3\r\nSET\r\n$1\r\nb\r\n$500000000\r\n").unwrap();
    let piece = vec![b'x'; 1 << 20];
    let sent = (0..200).take_while(|_| endless.stream.write_all(&piece).is_ok()).count();
    assert!((60..150).contains(&sent), "{sent} MB");
    let mut client = Client::connect(served.port);
    assert_eq!(client.says(&["PING"]), Reply::Status("PONG".to_owned()));
}

#[test]
fn a_node_that_is_cut_off_from_clients_is_silent_for_them_alone() {
    let mut served = serve(&[]);
    let [port, other] = [served.port, served.port + 1];
    let mut client = Client::connect(port);
    assert_eq!(client.says(&["PING"]), Reply::Status("PONG".to_owned()));
    assert_eq!(served.sim(&format!("cut clients <-> {port}")), Reply::ok());
    client.stream.set_read_timeout(Some(Duration::from_millis(200))).unwrap();
    let mut bytes = Vec::new();
    write_command(&args(["PING"]), &mut bytes);
    client.stream.write_all(&bytes).unwrap();
    let silence = client.read(&mut [0; 16]).unwrap_err().kind();
    assert!(matches!(silence, ErrorKind::WouldBlock | ErrorKind::TimedOut), "{silence:?}");
    let address = ([127, 0, 0, 1], port).into();
    let refused = TcpStream::connect_timeout(&address, Duration::from_millis(200)).map(drop);
    assert_eq!(refused.map_err(|error| error.kind()), Err(ErrorKind::TimedOut));
    // The cluster bus is unaffected.
    assert!(matches!(served.sim("wait 20s"), Reply::Status(_)));
    assert_eq!(served.sim(&format!("expect {other} sees {port} connected")), Reply::ok());
    assert_eq!(served.sim(&format!("heal clients <-> {port}")), Reply::ok());
    client.stream.set_read_timeout(Some(Duration::from_secs(20))).unwrap();
    assert_eq!(client.hears(), Reply::Status("PONG".to_owned()));
    Client::connect(port);
}

#[test]
fn a_client_is_killed_by_its_own_port() {
    let served = serve(&[]);
    let [mut one, mut other] = [0, 1].map(|_| Client::connect(served.port));
    let address = one.stream.local_addr().unwrap().to_string();
    let line = one.says(&["CLIENT", "INFO"]);
    assert!(line.text().unwrap().contains(&format!(" addr={address} ")), "{line:?}");
    assert_eq!(other.says(&["CLIENT", "KILL", &address]), Reply::ok());
    assert!(one.is_closed());
}

/// Runs two simulators, each of which treats the other's node as a real server. They communicate
/// only over the cluster bus.
#[test]
fn a_server_outside_joins_takes_slots_and_is_missed_when_it_dies() {
    let clusters = |count| {
        let ports = ports::free(count).unwrap();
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
    let folder = tempfile::tempdir().unwrap();
    let [one_file, other_file] = ["one.toml", "other.toml"].map(|name| folder.path().join(name));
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
    assert_eq!(client.says(&["CLUSTER", "MEET", "127.0.0.1", &outside]), Reply::ok());
    let is_well = |reply: Reply| {
        assert!(matches!(&reply, Reply::Status(text) if text.starts_with("OK")), "{reply:?}");
    };
    is_well(one.sim(&format!("wait until {first} sees {outside} master within 20s")));
    is_well(other.sim(&format!("wait until {outside} state ok within 20s")));
    // The new node redirects clients to the slot owner.
    let mut client_outside = Client::connect(outside_port);
    let moved = client_outside.says(&["GET", "b"]);
    assert_eq!(moved.error(), Some(format!("MOVED 3300 127.0.0.1:{first}").as_str()));
    let id = client_outside.says(&["CLUSTER", "MYID"]).text().unwrap().to_owned();
    // Migrate a slot and its key to the new node.
    let own_id = client.says(&["CLUSTER", "MYID"]).text().unwrap().to_owned();
    assert_eq!(client.says(&["SET", "b", "apples"]), Reply::ok());
    for (at, words) in [
        (&mut client_outside, ["IMPORTING", own_id.as_str()]),
        (&mut client, ["MIGRATING", id.as_str()]),
    ] {
        assert_eq!(at.says(&["CLUSTER", "SETSLOT", "3300", words[0], words[1]]), Reply::ok());
    }
    assert_eq!(client.says(&["MIGRATE", "127.0.0.1", &outside, "b", "0", "5000"]), Reply::ok());
    for at in [&mut client_outside, &mut client] {
        assert_eq!(at.says(&["CLUSTER", "SETSLOT", "3300", "NODE", &id]), Reply::ok());
    }
    assert_eq!(client_outside.says(&["GET", "b"]), Reply::bulk("apples"));

    let refused = client.says(&["CLUSTER", "REPLICATE", &id]);
    assert!(refused.error().unwrap().contains("is a real server"), "{refused:?}");
    let jump = one.sim("redis-cli cluster nodes");
    assert!(jump.error().unwrap().contains("cannot follow"), "{jump:?}");
    is_well(one.sim("wait 100ms"));
    is_well(other.sim(&format!("kill {outside}")));
    is_well(one.sim(&format!("wait until {first} sees {outside} pfail within 30s")));
}

#[test]
fn a_real_server_wants_time_as_on_the_wall() {
    let mut command = Command::new(env!("CARGO_BIN_EXE_sim"));
    command.args(["serve", "--port", "0", "--real", "127.0.0.1:9", "--speed", "max"]);
    let output = command.output().unwrap();
    let said = String::from_utf8(output.stderr).unwrap();
    assert_eq!(output.status.code(), Some(2), "{said}");
    assert!(said.contains("remove `--speed`"), "{said}");
}
