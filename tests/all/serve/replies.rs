//! Tests for replies of `sim serve` that involve several nodes, and for its list of unmodelled
//! requests. The expected replies were measured on real servers.
#![cfg(unix)]

use std::io::{BufRead as _, BufReader, Read};
use std::process::Stdio;

use sim_core::Reply;

use crate::support::process::sim_command;
use crate::support::served::{Client, Served, serve};
use crate::support::size::sample;

const LATER: [&str; 5] = ["redis-7.0", "redis-8.2", "redis-8.10", "valkey-8.1", "valkey-9.1"];

/// Serves three masters and their replicas. The first shard has `b`, and the third has `a`.
fn cluster(version: &str) -> Served {
    serve(&["--as", version, "--speed", "step"])
}

/// Flattens a reply into its values, separated by spaces.
fn flat(reply: &Reply) -> String {
    match reply {
        Reply::Array(items) => items.iter().map(flat).collect::<Vec<_>>().join(" "),
        Reply::Int(number) => number.to_string(),
        other => other.text().or(other.error()).unwrap_or("nil").to_owned(),
    }
}

fn ask(client: &mut Client, command: &str) -> String {
    flat(&client.call(&command.split(' ').collect::<Vec<_>>()))
}

#[test]
fn a_settled_cluster_lists_its_replicas_at_once() {
    for version in sample(1, LATER.into_iter().chain(["6.2.3", "redis-7.2"])) {
        let served = cluster(version);
        for node in 0..6 {
            let mut client = Client::connect(served.port + node);
            let slots = ask(&mut client, "CLUSTER SLOTS");
            for replica in 3..6 {
                let address = format!("127.0.0.1 {}", served.port + replica);
                assert!(slots.contains(&address), "{version}: {slots}");
            }
            if version != "6.2.3" {
                let shards = ask(&mut client, "CLUSTER SHARDS");
                assert_eq!(shards.matches("health online").count(), 6, "{version}: {shards}");
            }
        }
    }
}

#[test]
fn shard_channel_commands_are_routed_as_in_each_version() {
    for version in sample(1, LATER) {
        let served = cluster(version);
        let moved = |slot, node| format!("MOVED {slot} 127.0.0.1:{}", served.port + node);
        let mut replica = Client::connect(served.port + 3);
        let foreign = ask(&mut replica, "SUNSUBSCRIBE a");
        let confirms = version == "redis-8.10";
        assert_eq!(
            foreign,
            if confirms { "sunsubscribe a 0".to_owned() } else { moved(15_495, 2) }
        );
        let own = ask(&mut replica, "SUNSUBSCRIBE b");
        let confirms = version != "redis-8.2";
        assert_eq!(own, if confirms { "sunsubscribe b 0".to_owned() } else { moved(3_300, 0) });
        ask(&mut replica, "MULTI");
        assert_eq!(ask(&mut replica, "SPUBLISH b message"), "QUEUED");
        let expected = if version == "redis-7.0" { moved(3_300, 0) } else { "0".to_owned() };
        assert_eq!(ask(&mut replica, "EXEC"), expected, "{version}");
    }
}

#[test]
fn a_keyword_ends_at_a_zero_byte() {
    let mut served = cluster("valkey-9.1");
    let mut source = Client::connect(served.port);
    let target = ask(&mut Client::connect(served.port + 1), "CLUSTER MYID");
    assert_eq!(ask(&mut source, "SET b 1 NX\0ignored"), "OK");
    let migrate = format!("CLUSTER MIGRATESLOTS SLOTSRANGE\0 3300 3300 NODE {target}");
    assert_eq!(ask(&mut source, &migrate), "OK");
    served.sim("wait 5s");
    assert_eq!(ask(&mut source, "GET b"), format!("MOVED 3300 127.0.0.1:{}", served.port + 1));
}

#[test]
#[ignore = "slow"]
fn a_watched_key_that_expires_aborts_the_transaction() {
    for (version, aborts) in [("6.2.3", false), ("redis-7.0", true), ("valkey-9.1", true)] {
        let mut served = cluster(version);
        let mut client = Client::connect(served.port);
        let exec = |client: &mut Client| ["MULTI", "PING", "EXEC"].map(|it| ask(client, it));
        for command in ["DEBUG SET-ACTIVE-EXPIRE 0", "SET b 1 EX 60", "WATCH b"] {
            assert_eq!(ask(&mut client, command), "OK");
        }
        served.sim("wait 61s");
        assert_eq!(exec(&mut client)[2], if aborts { "nil" } else { "PONG" }, "{version}");

        ask(&mut client, "SET b 1 EX 1");
        served.sim("wait 2s");
        ask(&mut client, "WATCH b");
        ask(&mut client, "GET b");
        assert_eq!(exec(&mut client)[2], if aborts { "PONG" } else { "nil" }, "{version}");
    }
}

#[test]
fn clients_are_filtered_by_age_and_idle_time() {
    let mut served = cluster("valkey-9.1");
    let (mut old, mut idle) = (Client::connect(served.port), Client::connect(served.port));
    ask(&mut old, "PING");
    ask(&mut idle, "CLIENT SETNAME idle");
    served.sim("wait 100s");
    let mut young = Client::connect(served.port);
    ask(&mut old, "PING");
    let listed = ask(&mut young, "CLIENT LIST TYPE normal IDLE 90");
    assert!(listed.lines().count() == 1 && listed.contains(" name=idle "), "{listed}");
    assert_eq!(ask(&mut young, "CLIENT KILL TYPE normal MAXAGE 90 SKIPME no"), "2");
    assert!(old.is_closed() && idle.is_closed());
}

#[test]
fn commandstats_name_subcommands_and_later_commands() {
    let served = cluster("redis-7.0");
    let mut client = Client::connect(served.port);
    for command in ["CONFIG RESETSTAT", "CLIENT GETNAME", "CLIENT ID 1", "CLIENT X", "EXPIRETIME b"]
    {
        ask(&mut client, command);
    }
    let stats = ask(&mut client, "INFO commandstats").replace(",usec=0,usec_per_call=0.00", "");
    let is_own = |line: &&str| line.starts_with("cmdstat_") && !line.contains("replconf");
    let expected = [
        "cmdstat_expiretime:calls=1,rejected_calls=0,failed_calls=0",
        "cmdstat_client|getname:calls=1,rejected_calls=0,failed_calls=0",
        "cmdstat_client|id:calls=0,rejected_calls=1,failed_calls=0",
        "cmdstat_config|resetstat:calls=1,rejected_calls=0,failed_calls=0",
    ];
    assert_eq!(stats.lines().filter(is_own).collect::<Vec<_>>(), expected);
}

/// Starts Redis 8.10, and returns it with the rest of its standard error.
fn serve_with_stderr() -> (Served, impl Read) {
    let mut command = sim_command();
    command.args(["serve", "--port", "0", "--as", "redis-8.10"]).stderr(Stdio::piped());
    let mut program = command.spawn().unwrap();
    let mut stderr = BufReader::new(program.stderr.take().unwrap());
    let mut lines = stderr.by_ref().lines().map(Result::unwrap);
    let ready = lines.find(|line| line.starts_with("ready: ")).unwrap();
    let control_port: u16 = ready.rsplit(' ').next().unwrap().parse().unwrap();
    let port = control_port + 1;
    (Served { program, port, control_port, control: Client::connect(control_port) }, stderr)
}

#[test]
fn a_known_difference_is_noted_once_it_matters() {
    for (fault, notes) in [("power-off", 1), ("kill", 0)] {
        let (mut served, mut stderr) = serve_with_stderr();
        let mut client = Client::connect(served.port);
        for command in ["CONFIG SET appendonly yes", "DEBUG RELOAD", "DEBUG RELOAD"] {
            assert_eq!(ask(&mut client, command), "OK");
        }
        served.sim(&format!("{fault} master of slot 0"));
        served.sim("wait 10ms");
        served.sim("shutdown");

        let mut rest = String::new();
        stderr.read_to_string(&mut rest).unwrap();
        assert_eq!(rest.matches("reload-syncs-aof").count(), notes, "{rest}");
    }
}

#[test]
fn unmodelled_requests_are_listed_on_exit() {
    let (mut served, mut stderr) = serve_with_stderr();
    let port = served.port;

    let mut client = Client::connect(port);
    assert_eq!(ask(&mut client, "VCARD b"), "ERR 'vcard' is not modelled here");
    for command in ["MULTI", "DEBUG RESTART", "EXEC", "NONSENSE", "GET"] {
        ask(&mut client, command);
    }
    served.sim("reset");
    let caught = "redis.pcall('vcard', 'b') redis.pcall('pfselftest') return 1";
    assert_eq!(Client::connect(port).call(&["EVAL", caught, "0"]), Reply::Int(1));
    served.sim("shutdown");

    let mut rest = String::new();
    stderr.read_to_string(&mut rest).unwrap();
    let expected = "note: clients requested features that are not modelled:
  debug restart (1 request)
  pfselftest (1 request)
  vcard (2 requests)
";
    assert!(rest.contains(expected), "{rest}");
}

#[test]
fn waitaof_counts_the_nodes_that_have_fsynced() {
    for version in sample(1, ["redis-7.2", "redis-8.10", "valkey-9.1"]) {
        let served = cluster(version);
        let [mut master, mut replica] = [0, 3].map(|node| Client::connect(served.port + node));
        for (command, expected) in [
            ("WAITAOF 2 0 0", "ERR value is out of range, value must between 0 and 1"),
            ("WAITAOF 0 x 0", "ERR value is out of range, must be positive"),
            ("WAITAOF 0 0 -1", "ERR timeout is negative"),
            (
                "WAITAOF 1 0 0",
                "ERR WAITAOF cannot be used when numlocal is set but appendonly is disabled.",
            ),
            ("SET b 1", "OK"),
            ("WAITAOF 0 1 3000", "0 0"),
        ] {
            assert_eq!(ask(&mut master, command), expected, "{version}: {command}");
        }
        assert!(ask(&mut replica, "WAITAOF 0 0 0").contains("cannot be used with replica"));
        for node in [&mut master, &mut replica] {
            ask(node, "CONFIG SET appendonly yes");
        }
        ask(&mut master, "BLPOP {b}none 2");
        for (policy, expected) in [("always", "1 1"), ("everysec", "1 1"), ("no", "0 0")] {
            for node in [&mut master, &mut replica] {
                ask(node, &format!("CONFIG SET appendfsync {policy}"));
            }
            ask(&mut master, "INCR b");
            ask(&mut master, "INCR b");
            assert_eq!(ask(&mut master, "WAITAOF 1 1 3000"), expected, "{version}: {policy}");
        }
    }
}

#[test]
fn latency_histogram_counts_the_calls_of_the_named_commands() {
    let served = cluster("valkey-9.1");
    let mut client = Client::connect(served.port);
    for command in ["SET b 1", "SET b 2", "GET b", "CONFIG GET timeout"] {
        ask(&mut client, command);
    }
    assert_eq!(ask(&mut client, "LATENCY HISTOGRAM nothing del"), "");
    assert_eq!(
        ask(&mut client, "LATENCY HISTOGRAM SET set config"),
        "set calls 2 histogram_usec 1 2 config|get calls 1 histogram_usec 1 1"
    );
}

#[test]
fn a_read_that_expires_its_key_is_still_tracked() {
    let mut served = cluster("redis-8.10");
    let [mut reader, mut cache] = [(); 2].map(|()| Client::connect(served.port));
    let tracking = format!("CLIENT TRACKING on REDIRECT {}", ask(&mut cache, "CLIENT ID"));
    ask(&mut cache, "SUBSCRIBE __redis__:invalidate");
    for command in [&tracking, "DEBUG SET-ACTIVE-EXPIRE 0", "SET b 1 EX 1"] {
        assert_eq!(ask(&mut reader, command), "OK");
    }
    served.sim("wait 2s");
    assert_eq!(ask(&mut reader, "GET b"), "nil");
    assert!(ask(&mut reader, "INFO stats").contains("tracking_total_keys:1\r"));
    assert_eq!(ask(&mut cache, "PING"), "pong ");
    ask(&mut reader, "SET b 2");
    assert_eq!(ask(&mut cache, "PING"), "message __redis__:invalidate b");
}

#[test]
fn deleting_a_key_that_expired_before_watch_does_not_abort() {
    let mut served = cluster("redis-8.10");
    let mut client = Client::connect(served.port);
    ask(&mut client, "DEBUG SET-ACTIVE-EXPIRE 0");
    for deletion in ["FLUSHDB", "BITOP OR b {b}none", "SORT {b}none STORE b"] {
        ask(&mut client, "SET b 1 EX 1");
        served.sim("wait 2s");
        let replies = ["WATCH b", deletion, "MULTI", "PING", "EXEC"].map(|it| ask(&mut client, it));
        assert_eq!(replies[4], "PONG", "{deletion}");
    }
}

#[test]
fn acl_denials_are_counted_and_logged_with_their_context() {
    let served = cluster("redis-8.10");
    let mut client = Client::connect(served.port);
    ask(&mut client, "ACL SETUSER default -get");
    for command in ["GET b", "MULTI", "GET b", "DISCARD", "EVAL redis.call('get','b') 0"] {
        ask(&mut client, command);
    }
    let log = ask(&mut client, "ACL LOG");
    let contexts = log.split(" context ").skip(1).filter_map(|rest| rest.split(' ').next());
    assert_eq!(contexts.collect::<Vec<_>>(), ["lua", "multi", "toplevel"]);
    assert!(ask(&mut client, "INFO stats").contains("acl_access_denied_cmd:3\r"));
}

#[test]
fn access_statistics_of_keys_are_refused() {
    let served = cluster("redis-8.10");
    let mut client = Client::connect(served.port);
    ask(&mut client, "SET b 1");
    assert_eq!(ask(&mut client, "OBJECT IDLETIME b"), "ERR 'object idletime' is not modelled here");
    assert_eq!(ask(&mut client, "CONFIG SET maxmemory-policy allkeys-lfu"), "OK");
    assert_eq!(ask(&mut client, "OBJECT FREQ b"), "ERR 'object freq' is not modelled here");
}
