use crate::effect::{Exit, Input, LinkId};
use crate::lab::{CLIENT, Lab};
use sim_core::{Reply, Version, args};

const OTHER: LinkId = LinkId(1_000_005);
const FAILED: &str = "ERR Errors trying to SHUTDOWN. Check logs.";

/// Returns a cluster in which node 3 has not yet acknowledged the last write to node 0.
fn lagging(version: &str) -> Lab {
    let mut lab = Lab::formed(3, 1, 5_000);
    lab.set_version(Version::named(version).unwrap());
    lab.run(12_000);
    lab.ask(0, "SET {b} v");
    lab.replies.clear();
    lab
}

fn send(lab: &mut Lab, client: LinkId, words: &str) {
    lab.input(0, Input::Command(client, args(words.split(' ')).into()));
}

#[test]
fn only_a_shutdown_without_now_waits_b_1() {
    for (version, words, waits) in [
        ("6.2.3", "SHUTDOWN", false),
        ("redis-7.0", "SHUTDOWN", true),
        ("redis-7.0", "SHUTDOWN FORCE", true),
        ("redis-7.0", "SHUTDOWN NOW", false),
    ] {
        let mut lab = lagging(version);
        send(&mut lab, CLIENT, words);
        assert_eq!(lab.exits.is_empty(), waits, "{version} {words}");
        lab.run(1_200);
        assert_eq!(lab.exits.first(), Some(&(0, Exit::Shutdown)), "{version} {words}");
    }
}

#[test]
fn abort_fails_the_waiting_client_and_resumes_writes() {
    let mut lab = lagging("redis-8.10");
    send(&mut lab, CLIENT, "SHUTDOWN");
    send(&mut lab, OTHER, "SET {b} w");
    assert!(lab.replies.is_empty(), "both clients are blocked");
    send(&mut lab, LinkId(1_000_007), "SHUTDOWN ABORT");
    let reply_to = |client| lab.replies.iter().find(|(_, to, _)| *to == client)?.2.clone();
    assert_eq!(reply_to(CLIENT), Some(Reply::Error(FAILED.to_owned())));
    assert_eq!(reply_to(OTHER), Some(Reply::ok()));
    lab.run(11_000);
    assert!(lab.exits.is_empty());
}

#[test]
fn force_overrides_safe() {
    let mut lab = lagging("valkey-9.1");
    assert_eq!(lab.ask(0, "SHUTDOWN NOW SAFE").error(), Some(FAILED));
    send(&mut lab, CLIENT, "SHUTDOWN NOW SAFE FORCE");
    assert_eq!(lab.exits, [(0, Exit::Shutdown)]);
}

#[test]
fn the_first_aof_rewrite_prevents_a_shutdown() {
    let mut lab = lagging("6.2.3");
    lab.ask(0, "CONFIG SET appendonly yes");
    assert_eq!(lab.ask(0, "SHUTDOWN").error(), Some(FAILED));
    lab.run(500);
    send(&mut lab, CLIENT, "SHUTDOWN");
    assert_eq!(lab.exits, [(0, Exit::Shutdown)]);
}
