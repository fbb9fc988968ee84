//! Tests that Valkey's databases survive replication, restarts and slot migrations. The replies of
//! a single node are compared with recordings in `replies`.
#![cfg(unix)]

use sim_core::Reply;

use crate::support::served::{Client, Served, serve};
use crate::support::size::sample;

/// A key of slot 0, which the first master owns.
const KEY: &str = "{06S}";

/// Serves three masters and their replicas, and sets [`KEY`] to its database number in the
/// databases 0, 3 and 15.
fn cluster(settings: &[&str]) -> Served {
    let mut words = vec!["--as", "valkey-9.1", "--speed", "step"];
    for setting in ["config.cluster-databases=16"].iter().chain(settings) {
        words.extend(["--set", setting]);
    }
    let mut served = serve(&words);
    let mut master = Client::connect(served.port);
    for database in [3, 0, 15] {
        ask(&mut master, &format!("SELECT {database}"));
        assert_eq!(ask(&mut master, &format!("SET {KEY} {database} EX 1000")), Reply::ok());
    }
    step(&mut served, "wait 2s");
    served
}

fn ask(client: &mut Client, command: &str) -> Reply {
    client.call(&command.split(' ').collect::<Vec<_>>())
}

fn step(served: &mut Served, step: &str) {
    let reply = served.sim(step);
    assert_eq!(reply.error(), None, "{step}");
}

/// Returns the number of each database of a node that has keys, and the value of [`KEY`] in it.
fn contents(port: u16) -> Vec<String> {
    let mut client = Client::connect(port);
    ask(&mut client, "READONLY");
    let info = ask(&mut client, "INFO keyspace");
    let databases = info.text().unwrap().lines().filter_map(|line| line.strip_prefix("db"));
    let value = |line: &str| {
        let (database, counts) = line.split_once(':').unwrap();
        assert!(counts.starts_with("keys=1,expires=1,"), "{line}");
        ask(&mut client, &format!("SELECT {database}"));
        format!("{database}={}", ask(&mut client, &format!("GET {KEY}")).text().unwrap())
    };
    databases.map(value).collect()
}

const ALL: [&str; 3] = ["0=0", "3=3", "15=15"];

#[test]
fn replicas_get_every_database_from_the_stream_and_from_a_snapshot() {
    let mut served = cluster(&[]);
    let (first, replica) = (served.port, served.port + 3);
    assert_eq!(contents(replica), ALL);
    let mut master = Client::connect(first);
    for command in ["MULTI", "SELECT 3", "MOVE {06S} 4", "SELECT 15", "FLUSHDB", "EXEC"] {
        assert_eq!(ask(&mut master, command).error(), None);
    }
    ask(&mut master, "SET {06S} short PX 10");
    step(&mut served, "wait 2s");
    assert_eq!(contents(replica), ["0=0", "4=3"]);
    let other = first + 4;
    step(&mut served, &format!("send on {other} cluster replicate {{{first}.id}}"));
    step(&mut served, "wait 10s");
    assert!(ask(&mut master, "INFO stats").text().unwrap().contains("sync_full:2"));
    assert_eq!(contents(other), ["0=0", "4=3"]);
}

#[test]
fn every_database_is_loaded_after_a_restart() {
    for (setting, stop) in [("config.appendonly=no", "stop"), ("config.appendonly=yes", "kill")] {
        let mut served = cluster(&[setting]);
        let master = served.port;
        for text in [&format!("{stop} {master}"), "wait 1s", &format!("start {master}"), "wait 4s"]
        {
            step(&mut served, text);
        }
        assert_eq!(contents(master), ALL, "{setting}");
    }
}

#[test]
fn a_slot_moves_with_all_its_databases() {
    for option in sample(1, ["", "--cluster-use-atomic-slot-migration"]) {
        let mut served = cluster(&[]);
        let (from, to) = (served.port, served.port + 1);
        step(
            &mut served,
            &format!(
                "redis-cli --cluster reshard 127.0.0.1:{from} --cluster-from {{{from}.id}} \
                 --cluster-to {{{to}.id}} --cluster-slots 1 --cluster-yes {option}"
            ),
        );
        step(&mut served, "wait 2s");
        for (port, expected) in [(to, &ALL[..]), (to + 3, &ALL), (from, &[]), (from + 3, &[])] {
            assert_eq!(contents(port), expected, "{port} {option}");
        }
    }
}

#[test]
fn an_open_slot_is_checked_in_the_selected_database() {
    let mut served = cluster(&[]);
    let (from, to) = (served.port, served.port + 1);
    step(&mut served, &format!("send on {from} cluster setslot 0 migrating {{{to}.id}}"));
    let mut client = Client::connect(from);
    let mut code = |command: &str| {
        let reply = ask(&mut client, command);
        reply.error().map_or("", |error| error.split(' ').next().unwrap()).to_owned()
    };
    for (command, expected) in [
        ("SELECT 1", ""),
        ("GET {06S}", "ASK"),
        ("SELECT 3", ""),
        ("GET {06S}", ""),
        ("MOVE {06S} 5", "TRYAGAIN"),
        ("COPY {06S} {06S} DB 5", "TRYAGAIN"),
        ("MULTI", ""),
        ("SELECT 1", ""),
        ("GET {06S}", ""),
        ("EXEC", "ASK"),
        ("GET {06S}", ""),
    ] {
        assert_eq!(code(command), expected, "{command}");
    }
}
