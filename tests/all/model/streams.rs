//! Tests of streams and scripts that need a replica, the passage of time or many commands.
#![cfg(unix)]

use crate::support::project::Project;
use crate::support::served::{Client, Served, assert_error, assert_ok, serve, wait_until};
use crate::support::size::sample;
use sim_core::Reply;

/// Serves two shards and their replicas. The first one owns the key `b`, and its
/// replica is on the third port.
fn serve_shards(version: &str, speed: &str) -> Served {
    let scenario =
        "cluster = { masters = 2, replicas = 1, formed = true }\nscript.steps = [\"wait 1s\"]";
    let project = Project::with(&[("shards.toml", scenario)]);
    serve(&[project.path("shards.toml").to_str().unwrap(), "--as", version, "--speed", speed])
}

fn call(client: &mut Client, line: &str) -> Reply {
    client.call(&line.split(' ').collect::<Vec<_>>())
}

fn run_all(client: &mut Client, lines: &[&str]) {
    for line in lines {
        assert_eq!(call(client, line).error(), None, "{line}");
    }
}

/// Connects a client that blocks in `line`, and returns once the node has blocked it.
fn block(port: u16, line: &str) -> Client {
    let (mut reader, mut observer) = (Client::connect(port), Client::connect(port));
    reader.send(&line.split(' ').collect::<Vec<_>>());
    wait_until("the client to block", || {
        call(&mut observer, "INFO clients").text().unwrap().contains("blocked_clients:1")
    });
    reader
}

/// Follows the given indices into nested arrays.
fn element<'a>(reply: &'a Reply, path: &[usize]) -> &'a Reply {
    path.iter().fold(reply, |reply, &at| match reply {
        Reply::Array(items) => &items[at],
        other => panic!("expected an array, got {other:?}"),
    })
}

#[test]
fn released_entries_and_idempotent_ids_survive_replication_and_restore() {
    let mut served = serve_shards("redis-8.10", "step");
    let (mut master, mut replica) =
        (Client::connect(served.port), Client::connect(served.port + 2));
    run_all(
        &mut master,
        &[
            "XADD b 1 f v",
            "XADD b 2 f v",
            "XADD b 3 f v",
            "XADD b 4 f v",
            "XCFGSET b IDMP-MAXSIZE 5",
            "XGROUP CREATE b g 0",
            "XREADGROUP GROUP g c STREAMS b >",
            "XNACK b g FATAL IDS 2 3 2",
            "XACKDEL b g ACKED IDS 1 1",
            "XDELEX b DELREF IDS 1 4",
        ],
    );
    let id = call(&mut master, "XADD b IDMP p one * f v");
    assert_eq!(call(&mut master, "XADD b IDMP p one * f v"), id);
    served.sim("wait 1s");
    run_all(&mut replica, &["READONLY"]);
    for line in ["XRANGE b - +", "XPENDING b g - + 10", "XINFO STREAM b", "XINFO GROUPS b"] {
        assert_eq!(call(&mut replica, line), call(&mut master, line), "{line}");
    }
    run_all(&mut replica, &["CLUSTER FAILOVER TAKEOVER"]);
    served.sim("wait 2s");
    assert_eq!(call(&mut replica, "XADD b IDMP p one * f v"), id, "after a failover");
    let migrate = format!("MIGRATE 127.0.0.1 {} b 0 5000", served.port + 1);
    let mut target = Client::connect(served.port + 1);
    let source = call(&mut replica, "CLUSTER MYID");
    run_all(&mut target, &[&format!("CLUSTER SETSLOT 3300 IMPORTING {}", source.text().unwrap())]);
    assert_ok(&call(&mut replica, &migrate));
    let mut ask = |line: &str| {
        call(&mut target, "ASKING");
        call(&mut target, line)
    };
    assert_eq!(ask("XADD b IDMP p one * f v"), id);
    let claimed = ask("XREADGROUP GROUP g d CLAIM 99999999 COUNT 2 STREAMS b >");
    let ids = [0, 1].map(|at| element(&claimed, &[0, 1, at, 0]).text().unwrap().to_owned());
    assert_eq!(ids, ["3-0", "2-0"], "entries are claimed in the order of their release");
    served.sim("wait 101s");
    assert_ne!(ask("XADD b IDMP p one * f v"), id, "the ID has expired");
}

#[test]
#[ignore = "slow"]
fn a_blocked_reader_claims_an_entry_once_it_is_idle() {
    let mut served = serve_shards("redis-8.10", "1x");
    let setup = ["XADD b 1 f v", "XGROUP CREATE b g 0", "XREADGROUP GROUP g c STREAMS b >"];
    run_all(&mut Client::connect(served.port), &setup);
    let mut reader = block(served.port, "XREADGROUP GROUP g d CLAIM 500000 BLOCK 0 STREAMS b >");
    served.sim("wait 501s");
    let reply = reader.receive();
    let entry = element(&reply, &[0, 1, 0]);
    std::assert_matches!(element(entry, &[2]), Reply::Int(500_000..=500_200), "{entry:?}");
    assert_eq!(element(entry, &[3]), &Reply::Int(1));
}

#[test]
fn a_blocked_reader_is_redirected_when_its_stream_migrates() {
    let served = serve_shards("valkey-9.1", "1x");
    let (mut source, mut target) = (Client::connect(served.port), Client::connect(served.port + 1));
    let [from, to] = [&mut source, &mut target]
        .map(|client| call(client, "CLUSTER MYID").text().unwrap().to_owned());
    run_all(&mut source, &["XGROUP CREATE b g 0 MKSTREAM"]);
    let mut reader = block(served.port, "XREADGROUP GROUP g c BLOCK 0 STREAMS b >");
    run_all(&mut target, &[&format!("CLUSTER SETSLOT 3300 IMPORTING {from}")]);
    let migrate = format!("MIGRATE 127.0.0.1 {} b 0 5000", served.port + 1);
    run_all(&mut source, &[&format!("CLUSTER SETSLOT 3300 MIGRATING {to}"), &migrate]);
    assert_error(&reader.receive(), "ASK 3300");
}

/// The expected values come from Redis 7.0.15 and 8.10.2, and from Valkey 9.1.2.
#[test]
#[ignore = "slow"]
fn eval_keeps_the_500_most_recently_used_scripts() {
    let cases = [
        ("redis-7.0", [1, 1, 1, 1, 1]),
        ("redis-8.10", [0, 1, 0, 0, 1]),
        ("valkey-9.1", [1, 1, 0, 0, 1]),
    ];
    for (version, expected) in sample(1, cases) {
        let served = serve_shards(version, "step");
        let mut client = Client::connect(served.port);
        let text = |number: usize| format!("return {number}");
        let digests = [0, 1, 2, 3, 4].map(|number| client.call(&["SCRIPT", "LOAD", &text(number)]));
        let digests = digests.each_ref().map(|digest| digest.text().unwrap());
        client.call(&["SCRIPT", "FLUSH"]);
        for number in 0..503 {
            if number == 500 {
                client.call(&["SCRIPT", "LOAD", &text(0)]);
                client.call(&["EVALSHA", digests[1], "0"]);
            }
            client.call(&["EVAL", &text(number), "0"]);
        }
        let exist = client.call(&[&["SCRIPT", "EXISTS"][..], &digests].concat());
        assert_eq!(exist, Reply::Array(expected.map(Reply::Int).to_vec()), "{version}");
    }
}
